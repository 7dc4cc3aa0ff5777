#include "node/transactions/resolver.h"

#include "base/bytes.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/tunnel_words.h"
#include "node/transactions/step_sending.h"
#include "node/worker/access/login.h"

#include <stdlib.h>

enum stage { STAGE_IDLE, STAGE_LISTING, STAGE_ASKING, STAGE_SETTLING };

/* A record of this shard. */
struct item {
    enum record_kind kind;
    struct promise_id id;
    struct span id_bytes; /* this and the next two point into resolver.listed */
    struct span slot;
    struct span value;
    size_t place; /* of a part: among the ids that its decider is asked for */
};

/* What another shard is asked, and has answered. */
struct question {
    bool is_wanted;
    bool is_answered; /* and the answer is kept */
    uint32_t inlet;
    uint32_t replies;
    struct buffer ids;
    struct buffer answer; /* a verdict for each of the ids, then the ids of the shard's parts */
};

struct resolver {
    struct connection *connection;
    enum stage stage;
    uint32_t flights_count; /* under way */
    struct buffer listed;
    struct buffer items;
    size_t next_item;           /* the first one that is not settled yet */
    struct map *map;            /* borrowed for the questions */
    struct question *questions; /* by shard of that map */
};

/* ---- lifecycle ---- */

static size_t items_count(const struct resolver *resolver) {
    return resolver->items.length / sizeof(struct item);
}

static struct item *item_at(const struct resolver *resolver, size_t index) {
    return (struct item *)(void *)resolver->items.bytes + index;
}

/* Frees what a round has collected. */
static void end_round(struct resolver *resolver) {
    for (uint16_t i = 0; resolver->map != NULL && i < resolver->map->shards_count; i++) {
        buffer_free(&resolver->questions[i].ids);
        buffer_free(&resolver->questions[i].answer);
    }
    memory_free(resolver->questions);
    map_return(resolver->map);
    buffer_free(&resolver->listed);
    buffer_free(&resolver->items);
    *resolver = (struct resolver){.connection = resolver->connection};
}

void resolver_forget(struct connection *connection) {
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding != NULL && forwarding->resolver != NULL &&
        forwarding->resolver->connection == connection) {
        end_round(forwarding->resolver);
        memory_free(forwarding->resolver);
        forwarding->resolver = NULL;
    }
}

/* Makes the resolver, with a connection that may do everything. As a tunnel's, it is no client. */
static void resolver_make(struct forwarding *forwarding) {
    struct worker *worker = forwarding->worker;
    struct connection *connection = connection_new(worker, &(struct transport){.fd = -1}, false);
    connection->face = FACE_TUNNEL;
    connection->name = memory_copy_string("resolver");
    connection->flags |= CONNECTION_NO_EVICT;
    connection_limit_reply(connection);
    login_as(connection, &user_superuser);
    list_push_back(&worker->connections, &connection->link);
    worker->connections_count++;
    forwarding->resolver = memory_alloc_zeroed(sizeof(*forwarding->resolver));
    forwarding->resolver->connection = connection;
}

void resolver_wake(const struct node *node) {
    if (!atomic_exchange(&node->cluster->pin_waits.needs_resolver, true) &&
        node->workers[0] != NULL) {
        loop_wake(node->workers[0]->loop);
    }
}

void resolver_cron(struct worker *worker) {
    const struct resolver *resolver =
        worker->forwarding == NULL ? NULL : worker->forwarding->resolver;
    if (atomic_load(&worker->node->keyspace->pins->records) != 0 && forwarding_is_fit(worker)) {
        forwarding_of(worker);
        resolver_wake(worker->node);
    } else if (resolver != NULL && resolver->stage == STAGE_IDLE) {
        atomic_store(&worker->node->cluster->pin_waits.prepared_count, 0);
        atomic_store(&worker->node->cluster->pin_waits.prepared_age_ms, 0);
        connection_close(resolver->connection);
    }
}

/* ---- flights ---- */

static struct resolver *resolver_of(const struct inlet *inlet) {
    return inlet->connection->home->forwarding->resolver;
}

/* Keeps the reply to `list` or `ask`. The replies of the steps that settle are of no use: a step
 * that has failed is repeated in the next round. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct resolver *resolver = resolver_of(inlet);
    if (resolver->stage == STAGE_LISTING && !is_prelude) {
        buffer_append_span(&resolver->listed, step_bytes_of(reply));
    }
    for (uint16_t i = 0; resolver->stage == STAGE_ASKING && i < resolver->map->shards_count; i++) {
        struct question *question = &resolver->questions[i];
        const char type = reply->buffer.bytes[0];
        if (question->inlet != inlet->number || is_prelude) {
            continue;
        }
        if (question->replies == 0 && type == '$') {
            buffer_append_span(&question->answer, step_bytes_of(reply));
            question->replies++;
        } else {
            question->is_answered = question->replies == 1 && type == '+';
        }
    }
}

static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    (void)refusal;
    resolver_of(inlet)->flights_count--;
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    (void)loss;
    resolver_of(inlet)->flights_count--;
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* Begins a flight to a node. NULL: the node cannot be reached. */
static struct inlet *begin_flight(struct resolver *resolver, uint16_t node) {
    struct connection *connection = resolver->connection;
    forwarder_make(connection);
    struct inlet *inlet = inlet_to(connection, forward_link_to(connection->home->forwarding, node));
    if (inlet != NULL) {
        inlet_begin(inlet, &listener, 0);
        resolver->flights_count++;
    }
    return inlet;
}

/* Begins a flight to this node. NULL: its link is full. */
static struct inlet *begin_own_flight(struct resolver *resolver) {
    return begin_flight(resolver, resolver->connection->home->node->cluster->myself);
}

/* Adds a step that has no queue. */
static void add_step(struct inlet *inlet, enum step step, struct span first, struct span second) {
    step_begin_part(inlet, false);
    step_add(inlet, step, first, second);
}

/* ---- asking ---- */

/* Reads the entries of the list. */
static void read_items(struct resolver *resolver) {
    struct span rest = buffer_span(&resolver->listed);
    while (rest.length >= STEP_ENTRY_BYTES) {
        const char *slot = rest.bytes + PROMISE_NAME_BYTES;
        const uint64_t length = bytes_load_u64(slot + sizeof(uint16_t));
        ASSERT(length <= rest.length - STEP_ENTRY_BYTES);
        struct item item = {.id_bytes = span_of(rest.bytes + 1, PROMISE_ID_BYTES),
                            .slot = span_of(slot, sizeof(uint16_t)),
                            .value = span_of(rest.bytes + STEP_ENTRY_BYTES, length)};
        if (promise_name_read(span_of(rest.bytes, PROMISE_NAME_BYTES), &item.kind, &item.id)) {
            buffer_append(&resolver->items, &item, sizeof(item));
        }
        rest = span_of(item.value.bytes + length, rest.length - STEP_ENTRY_BYTES - length);
    }
}

/* The question for the shard with this id, or NULL if the map has no such shard. */
static struct question *question_of(const struct resolver *resolver, const void *id) {
    const uint16_t shard = map_find_shard(resolver->map, id);
    return shard == MAP_NOBODY ? NULL : &resolver->questions[shard];
}

/* Notes which shards an item needs to hear from. */
static void want_answers(const struct resolver *resolver, struct item *item) {
    struct promise_decision decision = {.shards = span_of("", 0)};
    struct question *question =
        item->kind == RECORD_PART ? question_of(resolver, item->id.shard) : NULL;
    if (question != NULL) {
        question->is_wanted = true;
        item->place = question->ids.length / PROMISE_ID_BYTES;
        buffer_append_span(&question->ids, item->id_bytes);
    } else if (item->kind == RECORD_DECISION && promise_decision_read(item->value, &decision)) {
        for (size_t at = 0; at < decision.shards.length; at += PROMISE_SHARD_BYTES) {
            if ((question = question_of(resolver, decision.shards.bytes + at)) != NULL) {
                question->is_wanted = true;
            }
        }
    }
}

/* Sends one question to each shard that a record concerns. */
static void ask(struct resolver *resolver) {
    const struct map *map = resolver->map = map_borrow(resolver->connection->home->forwarding->map);
    resolver->questions = memory_alloc_zeroed(map->shards_count * sizeof(*resolver->questions));
    read_items(resolver);
    for (size_t i = 0; i < items_count(resolver); i++) {
        want_answers(resolver, item_at(resolver, i));
    }
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        struct question *question = &resolver->questions[shard];
        struct inlet *inlet =
            question->is_wanted ? begin_flight(resolver, map->shards[shard].primary) : NULL;
        if (inlet != NULL) {
            question->inlet = inlet->number;
            const void *id = map->shards[shard].id;
            add_step(inlet, STEP_ASK, buffer_span(&question->ids), span_of(id, MAP_ID_BYTES));
            step_add_keep(inlet);
            inlet_send(inlet);
        }
    }
}

/* ---- settling ---- */

static int compare_ids(const void *one, const void *other) {
    return memcmp(one, other, PROMISE_ID_BYTES);
}

/* The ids of the shard's parts in an answer. */
static struct span open_parts_of(const struct question *question) {
    const size_t verdicts = question->ids.length / PROMISE_ID_BYTES;
    return span_of(question->answer.bytes + verdicts, question->answer.length - verdicts);
}

/* Sorts the ids in each answer. An answer of the wrong length counts as none. */
static void sort_answers(const struct resolver *resolver) {
    for (uint16_t i = 0; i < resolver->map->shards_count; i++) {
        struct question *question = &resolver->questions[i];
        question->is_answered &= question->answer.length >= question->ids.length / PROMISE_ID_BYTES;
        if (question->is_answered && open_parts_of(question).length != 0) {
            const struct span ids = open_parts_of(question);
            qsort((void *)(uintptr_t)ids.bytes, ids.length / PROMISE_ID_BYTES, PROMISE_ID_BYTES,
                  compare_ids);
        }
    }
}

/* What the decider has said of a part. A decider that has left the map has decided nothing. */
static enum verdict verdict_of(const struct resolver *resolver, const struct item *item) {
    const struct question *question = question_of(resolver, item->id.shard);
    if (question == NULL) {
        return resolver->map->index >= item->id.epoch ? VERDICT_ABORT : VERDICT_NONE;
    }
    return question->is_answered ? (enum verdict)question->answer.bytes[item->place] : VERDICT_NONE;
}

/* Whether no shard has a part of the decided transaction any more. */
static bool is_needless(const struct resolver *resolver, const struct item *item) {
    struct promise_decision decision;
    bool is_done = promise_decision_read(item->value, &decision);
    for (size_t at = 0; is_done && at < decision.shards.length; at += PROMISE_SHARD_BYTES) {
        const struct question *question = question_of(resolver, decision.shards.bytes + at);
        const struct span ids =
            question != NULL && question->is_answered ? open_parts_of(question) : span_of("", 0);
        is_done = question == NULL ||
                  (question->is_answered &&
                   (ids.length == 0 ||
                    bsearch(item->id_bytes.bytes, ids.bytes, ids.length / PROMISE_ID_BYTES,
                            PROMISE_ID_BYTES, compare_ids) == NULL));
    }
    return is_done;
}

/* Adds the step that ends a part, if its decider has spoken. */
static void add_verdict(const struct resolver *resolver, struct inlet *inlet,
                        const struct item *item) {
    const enum verdict verdict = verdict_of(resolver, item);
    struct promise_part part;
    if ((verdict != VERDICT_COMMIT && verdict != VERDICT_ABORT) ||
        !promise_part_read(item->value, &part)) {
        return;
    }
    struct buffer name = BUFFER_EMPTY;
    promise_id_format(&item->id, &name);
    log_verbose("The transaction %.*s has lost its front, and is %s here", (int)name.length,
                name.bytes, verdict == VERDICT_COMMIT ? "committed" : "aborted");
    buffer_free(&name);
    struct reply *commands = step_begin_part(inlet, false);
    if (verdict == VERDICT_COMMIT) {
        /* An earlier part may have named its own user. */
        reply_bulk_string(inlet_add_word(inlet, TUNNEL_AS, 1), TUNNEL_SUPERUSER);
        reply_array(commands, 2);
        reply_bulk_string(commands, "select");
        reply_bulk_integer(commands, part.database);
        buffer_append_span(&commands->buffer, part.commands);
    }
    step_add(inlet, verdict == VERDICT_COMMIT ? STEP_COMMIT : STEP_ABORT, item->id_bytes,
             item->slot);
}

/* Sends the next flight of steps that end parts and decisions. */
static void settle(struct resolver *resolver) {
    struct inlet *inlet = begin_own_flight(resolver);
    struct buffer needless = BUFFER_EMPTY;
    if (inlet == NULL) {
        resolver->next_item = items_count(resolver);
        return;
    }
    while (resolver->next_item < items_count(resolver) &&
           inlet->flight.requests < FLIGHT_REQUESTS_MAX - 1) {
        const struct item *item = item_at(resolver, resolver->next_item++);
        if (item->kind == RECORD_PART) {
            add_verdict(resolver, inlet, item);
        } else if (is_needless(resolver, item)) {
            buffer_append_span(&needless, item->id_bytes);
        }
    }
    add_step(inlet, STEP_FORGET, buffer_span(&needless), span_of("", 0));
    buffer_free(&needless);
    inlet_send(inlet);
}

/* ---- rounds ---- */

/* Goes on with the next stage, when no flight is under way. */
static void advance(struct resolver *resolver) {
    if (resolver->stage == STAGE_LISTING) {
        resolver->stage = STAGE_ASKING;
        ask(resolver);
    } else if (resolver->stage == STAGE_ASKING) {
        resolver->stage = STAGE_SETTLING;
        sort_answers(resolver);
    } else if (resolver->next_item < items_count(resolver)) {
        settle(resolver);
    } else {
        end_round(resolver);
    }
}

void resolver_step(struct forwarding *forwarding) {
    atomic_bool *is_needed = &forwarding->worker->node->cluster->pin_waits.needs_resolver;
    struct resolver *resolver = forwarding->resolver;
    if (resolver != NULL && resolver->connection->closes) {
        return;
    }
    while (resolver != NULL && resolver->stage != STAGE_IDLE && resolver->flights_count == 0) {
        forward_links_follow_map(forwarding);
        advance(resolver);
    }
    if (LIKELY(!atomic_load_explicit(is_needed, memory_order_relaxed)) ||
        forwarding->worker->index != 0 || (resolver != NULL && resolver->stage != STAGE_IDLE)) {
        return;
    }
    atomic_store(is_needed, false);
    if (resolver == NULL) {
        resolver_make(forwarding);
        resolver = forwarding->resolver;
    }
    forward_links_follow_map(forwarding);
    struct inlet *inlet = begin_own_flight(resolver);
    if (inlet != NULL) {
        resolver->stage = STAGE_LISTING;
        add_step(inlet, STEP_LIST, span_of("", 0), span_of("", 0));
        inlet_send(inlet);
    }
}
