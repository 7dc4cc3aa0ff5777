#include "node/transactions/resolver.h"

#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/transactions/resolution.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/link_watch.h"
#include "node/forwarding/tunnel_words.h"
#include "node/transactions/participant.h"
#include "node/transactions/resolver_relay.h"
#include "node/transactions/step_sending.h"
#include "node/worker/connection/connection_control.h"

enum stage { STAGE_IDLE, STAGE_LISTING, STAGE_ASKING, STAGE_SETTLING };

struct resolver {
    struct connection *connection;
    enum stage stage;
    uint32_t flights_count; /* under way */
    struct buffer listed;
    struct resolution round;
    uint32_t *inlets;  /* by question: the number of its inlet, or 0 */
    uint64_t number;   /* identifies the round on the bus; 0: nothing has been sent there */
    int64_t asked_ms;  /* steady_ms */
    bool awaits_relay; /* an answer may still come over the bus */
};

/* ---- lifecycle ---- */

/* Frees what a round has collected. */
static void end_round(struct resolver *resolver) {
    resolution_end(&resolver->round);
    memory_free(resolver->inlets);
    buffer_free(&resolver->listed);
    *resolver = (struct resolver){.connection = resolver->connection};
}

void resolver_forget(struct connection *connection) {
    resolver_relay_forget(connection);
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding != NULL && forwarding->resolver != NULL &&
        forwarding->resolver->connection == connection) {
        end_round(forwarding->resolver);
        memory_free(forwarding->resolver);
        forwarding->resolver = NULL;
    }
}

struct connection *resolver_connection_new(struct worker *worker) {
    return forwarding_connection_new(worker, "resolver");
}

/* Makes the resolver and its connection. */
static void resolver_make(struct forwarding *forwarding) {
    forwarding->resolver = memory_alloc_zeroed(sizeof(*forwarding->resolver));
    forwarding->resolver->connection = resolver_connection_new(forwarding->worker);
}

void resolver_wake(const struct node *node) {
    if (!atomic_exchange(&node->cluster->pin_waits.needs_resolver, true) &&
        node->workers[0] != NULL) {
        loop_wake(node->workers[0]->loop);
    }
}

/* Returns the link for a question if the shard's primary is alive, but the link does not answer. */
static const struct forward_link *suspect_link(const struct resolver *resolver, size_t index) {
    const struct forwarding *forwarding = resolver->connection->home->forwarding;
    const struct map *map = forwarding->map;
    const uint16_t shard =
        map_find_shard(map, (const void *)resolver->round.questions[index].shard);
    if (shard == MAP_NOBODY || map->nodes[map->shards[shard].primary].has_failed) {
        return NULL;
    }
    const struct forward_link *link = forwarding->by_node[map->shards[shard].primary];
    return link != NULL && link_is_suspect(link) ? link : NULL;
}

/* Stops waiting for the tunnel of a question. */
static void abandon_flight(struct resolver *resolver, size_t index) {
    const uint32_t number = resolver->inlets[index];
    struct inlet *inlet = number == 0 ? NULL : inlet_find(resolver->connection, number);
    if (inlet != NULL && !flight_has_landed(&inlet->flight)) {
        inlet_free(inlet);
        resolver->flights_count--;
    }
}

/* Repeats over the bus the questions whose links do not answer. A question that stays unanswered is
 * left to the next round, so that it does not hold up the parts of other shards. */
static void bypass_links(struct resolver *resolver) {
    const struct worker *worker = resolver->connection->home;
    const int64_t timeout_ms = link_watch_timeout_ms(worker->forwarding);
    const bool is_late = worker->steady_ms - resolver->asked_ms >= timeout_ms;
    resolver_relay_collect(worker, resolver->number, &resolver->round);
    resolver->awaits_relay = false;
    for (size_t i = 0; i < resolver->round.questions_count; i++) {
        const struct resolution_question *question = &resolver->round.questions[i];
        const struct forward_link *link = suspect_link(resolver, i);
        if (question->progress == RESOLUTION_KEPT ||
            (link != NULL && is_late && link->unanswered_ms >= timeout_ms)) {
            abandon_flight(resolver, i);
        } else if (link != NULL) {
            resolver->number = resolver->number != 0 ? resolver->number : random_seed_draw() | 1;
            resolver_relay_ask(worker, resolver->number, question);
            resolver->awaits_relay |= !is_late;
        }
    }
}

void resolver_cron(struct worker *worker) {
    struct resolver *resolver = worker->forwarding == NULL ? NULL : worker->forwarding->resolver;
    resolver_relay_serve(worker);
    if (resolver != NULL && resolver->stage == STAGE_ASKING && !resolver->connection->closes) {
        bypass_links(resolver);
        loop_wake(worker->loop);
    }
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
    for (size_t i = 0; resolver->stage == STAGE_ASKING && i < resolver->round.questions_count;
         i++) {
        if (resolver->inlets[i] != inlet->number || is_prelude) {
            continue;
        }
        if (reply->buffer.bytes[0] == '$') {
            resolution_take_answer(&resolver->round, i, step_bytes_of(reply));
        } else if (reply->buffer.bytes[0] == '+') {
            resolution_take_kept(&resolver->round, i);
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

/* ---- rounds ---- */

/* Sends one question to each shard that a listed record names. */
static void ask(struct resolver *resolver) {
    const struct map *map = resolver->connection->home->forwarding->map;
    const struct step_topology topology = participant_topology(map);
    struct resolution *round = &resolver->round;
    resolver->asked_ms = resolver->connection->home->steady_ms;
    resolution_begin(round, buffer_span(&resolver->listed), &topology);
    resolver->inlets = memory_alloc_zeroed((round->questions_count + 1) * sizeof(uint32_t));
    for (size_t i = 0; i < round->questions_count; i++) {
        const void *id = round->questions[i].shard;
        const uint16_t shard = map_find_shard(map, id);
        ASSERT(shard != MAP_NOBODY);
        struct inlet *inlet = begin_flight(resolver, map->shards[shard].primary);
        const struct forward_link *link = suspect_link(resolver, i);
        resolver->awaits_relay |= link != NULL && link->unanswered_ms > 0;
        if (inlet != NULL) {
            resolver->inlets[i] = inlet->number;
            add_step(inlet, STEP_ASK, buffer_span(&round->questions[i].request),
                     span_of(id, MAP_ID_BYTES));
            step_add_keep(inlet);
            inlet_send(inlet);
        }
    }
}

/* Adds the step that commits or aborts a part. */
static void add_verdict(struct inlet *inlet, const struct resolution_action *action) {
    struct promise_id id;
    const bool is_id = promise_id_read(action->id, &id);
    ASSERT(is_id);
    struct buffer name = BUFFER_EMPTY;
    promise_id_format(&id, &name);
    log_verbose("Cross-shard transaction %.*s lost its coordinator and is being %s on this node",
                (int)name.length, name.bytes,
                action->step == STEP_COMMIT ? "committed" : "aborted");
    buffer_free(&name);
    struct reply *commands = step_begin_part(inlet, false);
    if (action->step == STEP_COMMIT) {
        /* An earlier part may have named its own user. */
        reply_bulk_string(inlet_add_word(inlet, TUNNEL_AS, 1), TUNNEL_SUPERUSER);
        reply_array(commands, 2);
        reply_bulk_string(commands, "select");
        reply_bulk_integer(commands, action->part.database);
        buffer_append_span(&commands->buffer, action->part.commands);
    }
    step_add(inlet, action->step, action->id, action->slot);
}

/* Sends the next flight of steps that end parts and decisions. Returns false if no step is left, or
 * if the link is full. */
static bool settle(struct resolver *resolver) {
    struct resolution_action action;
    struct inlet *inlet =
        resolution_next(&resolver->round, &action) ? begin_own_flight(resolver) : NULL;
    if (inlet == NULL) {
        return false;
    }
    struct buffer needless = BUFFER_EMPTY;
    do {
        if (action.step == STEP_FORGET) {
            buffer_append_span(&needless, action.id);
        } else {
            add_verdict(inlet, &action);
        }
    } while (inlet->flight.requests < REQUESTS_MAX - 1 &&
             resolution_next(&resolver->round, &action));
    add_step(inlet, STEP_FORGET, buffer_span(&needless), span_of("", 0));
    buffer_free(&needless);
    inlet_send(inlet);
    return true;
}

/* Continues with the next stage of the round. */
static void advance(struct resolver *resolver) {
    ASSERT(resolver->flights_count == 0);
    if (resolver->stage == STAGE_LISTING) {
        resolver->stage = STAGE_ASKING;
        ask(resolver);
        return;
    }
    resolver->stage = STAGE_SETTLING;
    if (!settle(resolver)) {
        end_round(resolver);
    }
}

void resolver_step(struct forwarding *forwarding) {
    atomic_bool *is_needed = &forwarding->worker->node->cluster->pin_waits.needs_resolver;
    struct resolver *resolver = forwarding->resolver;
    if (resolver != NULL && resolver->connection->closes) {
        return;
    }
    while (resolver != NULL && resolver->stage != STAGE_IDLE && resolver->flights_count == 0 &&
           !resolver->awaits_relay) {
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
