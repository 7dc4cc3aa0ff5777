#include "node/forwarding/adopter.h"

#include "base/logger.h"
#include "base/memory.h"
#include "core/store/index_catalog.h"
#include "node/forwarding/catalog_words.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"

/* How the last flight of a fetch has ended. */
enum outcome { OUTCOME_FAILED, OUTCOME_FETCHED, OUTCOME_DONE };

struct adopter {
    struct adoption adoption;
    struct connection *connection; /* NULL until it is needed */
    struct buffer fetched;         /* the deciding shard's catalog, until it is sent to this node */
    enum outcome outcome;
    bool is_in_flight;
    bool is_due;     /* adoption_step() may have something to do */
    bool has_warned; /* since the last success */
};

/* ---- lifecycle ---- */

static struct adopter *adopter_of(struct worker *worker) {
    struct forwarding *forwarding = forwarding_of(worker);
    ASSERT(worker->index == 0);
    if (forwarding->adopter == NULL) {
        forwarding->adopter = memory_alloc_zeroed(sizeof(*forwarding->adopter));
    }
    return forwarding->adopter;
}

void adopter_forget(const struct connection *connection) {
    const struct forwarding *forwarding = connection->home->forwarding;
    struct adopter *adopter = forwarding == NULL ? NULL : forwarding->adopter;
    if (adopter != NULL && adopter->connection == connection) {
        adopter->connection = NULL;
        adopter->is_in_flight = false;
    }
}

void adopter_free(struct forwarding *forwarding) {
    if (forwarding->adopter != NULL) {
        buffer_free(&forwarding->adopter->fetched);
        memory_free(forwarding->adopter);
    }
}

/* ---- reasons for a step ---- */

static void make_due(struct worker *worker) {
    adopter_of(worker)->is_due = true;
    loop_wake(worker->loop);
}

struct hint {
    struct post post;
    int64_t digest;
};

static void take_hint(struct worker *worker, struct post *post) {
    struct hint *hint = LIST_ENTRY(post, struct hint, post);
    if (worker->forwarding == NULL || !worker->forwarding->is_over) {
        const struct adoption_view view = catalog_words_view(worker);
        adoption_hear(&adopter_of(worker)->adoption, &view, hint->digest);
        make_due(worker);
    }
    memory_free(hint);
}

void adopter_tell(const struct node *node, int64_t digest) {
    struct hint *hint = memory_alloc(sizeof(*hint));
    *hint = (struct hint){.post = {.run = take_hint}, .digest = digest};
    worker_post(node->workers[0], &hint->post);
}

void adopter_cron(struct worker *worker) {
    const bool has_definitions = catalog_words_digest(worker->node) != 0;
    if (has_definitions || (worker->forwarding != NULL && worker->forwarding->adopter != NULL)) {
        make_due(worker);
    }
}

/* ---- flights ---- */

static struct adopter *adopter_in(const struct inlet *inlet) {
    return inlet->to->forwarding->adopter;
}

/* Takes the reply to `fetch-indexes` or `adopt-indexes`. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct adopter *adopter = adopter_in(inlet);
    const struct span text = buffer_span(&reply->buffer);
    ASSERT(!is_prelude);
    if (span_starts_with(text, span_of_string("$-1")) ||
        span_starts_with(text, span_of_string(":1"))) {
        adopter->outcome = OUTCOME_DONE;
        adopter->has_warned = false;
    } else if (text.bytes[0] == '$') {
        adopter->outcome = OUTCOME_FETCHED;
        buffer_append_span(&adopter->fetched,
                           reply_take_string(reply, &(struct reply_mark){.at = 0}));
    } else if (text.bytes[0] == '-' && !adopter->has_warned) {
        adopter->has_warned = true;
        log_warning("Cannot copy the search index definitions from the shard of slot 16383, and "
                    "will keep trying: %.*s",
                    (int)text.length - 3, text.bytes + 1);
    }
}

static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    (void)refusal;
    adopter_in(inlet)->is_in_flight = false;
    make_due(inlet->connection->home);
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    (void)loss;
    landed(inlet, FLIGHT_NOT_HERE);
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* Returns the tunnel to a node, or NULL if the node cannot be reached. */
static struct inlet *tunnel_to(struct forwarding *forwarding, uint16_t node) {
    struct adopter *adopter = forwarding->adopter;
    if (adopter->connection == NULL) {
        adopter->connection = forwarding_connection_new(forwarding->worker, "index-definitions");
    }
    if (adopter->connection->closes || forwarding->map->nodes[node].has_failed) {
        return NULL;
    }
    forwarder_make(adopter->connection);
    return inlet_to(adopter->connection, forward_link_to(forwarding, node));
}

/* Sends the digest to every other primary, also to those without slots. */
static void announce(struct forwarding *forwarding, int64_t digest) {
    const struct map *map = forwarding->map;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const uint16_t node = map->shards[shard].primary;
        struct inlet *inlet =
            node == forwarding->worker->node->cluster->myself ? NULL : tunnel_to(forwarding, node);
        if (inlet != NULL) {
            inlet_begin_words(inlet);
            reply_bulk_integer(inlet_add_word(inlet, TUNNEL_DECIDED, 1), digest);
            inlet_send_words(inlet);
            inlet->used_ms = forwarding->worker->steady_ms;
        }
    }
}

/* Sends a word with a number and, if it is given, a catalog. The node refuses unless its shard has
 * the epoch and slots of this worker's topology, so it has the role that the sender assumes. */
static void ask(struct forwarding *forwarding, uint16_t node, const char *word, int64_t number,
                const struct buffer *catalog) {
    struct inlet *inlet = tunnel_to(forwarding, node);
    forwarding->adopter->outcome = OUTCOME_FAILED;
    if (inlet == NULL) {
        return;
    }
    inlet_begin(inlet, &listener, TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS);
    reply_bulk_integer(
        inlet_add_word(inlet, TUNNEL_EXPECT, 1),
        destination_shard_digest(forwarding->map, forwarding->map->nodes[node].shard));
    struct reply *request = inlet_begin_request(inlet, catalog == NULL ? 3 : 4, false);
    reply_bulk_string(request, "");
    reply_bulk_string(request, word);
    reply_bulk_integer(request, number);
    if (catalog != NULL) {
        reply_bulk(request, buffer_span(catalog));
    }
    inlet_send(inlet);
    forwarding->adopter->is_in_flight = true;
}

/* Continues a fetch that has no flight: applies its answer, or ends it. */
static void continue_fetch(struct forwarding *forwarding, const struct adoption_view *view) {
    struct adopter *adopter = forwarding->adopter;
    if (adopter->outcome == OUTCOME_FETCHED && view->role == ADOPTION_FOLLOWS) {
        ask(forwarding, forwarding->worker->node->cluster->myself, TUNNEL_ADOPT_INDEXES,
            (int64_t)adopter->adoption.asked_changes, &adopter->fetched);
    }
    buffer_free(&adopter->fetched);
    if (!adopter->is_in_flight) {
        adoption_end_fetch(&adopter->adoption, view->now_ms, adopter->outcome == OUTCOME_DONE);
    }
}

void adopter_step(struct forwarding *forwarding) {
    struct adopter *adopter = forwarding->adopter;
    const struct node *node = forwarding->worker->node;
    const struct adoption_view *last = &adopter->adoption.last;
    if (LIKELY(!adopter->is_due && last->map_version == node->cluster->map_version &&
               last->changes == atomic_load(&keyspace_catalog(node->keyspace)->version)) ||
        forwarding->is_over) {
        return;
    }
    adopter->is_due = false;
    forward_links_follow_map(forwarding);
    const struct adoption_view view = catalog_words_view(forwarding->worker);
    if (adopter->adoption.is_fetching && !adopter->is_in_flight) {
        continue_fetch(forwarding, &view);
    }
    const enum adoption_action action = adoption_step(&adopter->adoption, &view);
    if (action == ADOPTION_ANNOUNCE) {
        announce(forwarding, view.digest);
    } else if (action == ADOPTION_FETCH) {
        ask(forwarding, map_slot_owner(forwarding->map, SLOT_ANCHOR), TUNNEL_FETCH_INDEXES,
            view.digest, NULL);
        adopter->is_due |= !adopter->is_in_flight;
    }
}
