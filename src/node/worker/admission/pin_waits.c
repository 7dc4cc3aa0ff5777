#include "node/worker/admission/pin_waits.h"

#include "base/io/clock.h"
#include "core/store/pinned_slots.h"
#include "core/transactions/wait_mark.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"

#include <string.h>

/* ---- the slots of a request ---- */

struct walk {
    const struct connection *connection;
    bool pins; /* the commands are a part of a transaction over shards */
    bool has_slots;
    void (*visit)(void *context, uint16_t slot);
    void *context;
};

static void visit_slot(void *context, uint16_t slot) {
    struct walk *walk = context;
    walk->has_slots = true;
    walk->visit(walk->context, slot);
}

/* Visits the slots of one command. A command that changes or reads keys which it does not name
 * needs all slots of the shard. Outside of a transaction over shards, KEYS and its like need
 * none. */
static void walk_command(struct walk *walk, uint32_t database,
                         const struct queued_command *command) {
    const struct cluster *cluster = walk->connection->home->node->cluster;
    const struct command *row = command->command->command;
    if (!needs_data(row)) {
        return;
    }
    const bool writes = (row->flags & COMMAND_WRITE) != 0;
    const bool is_swap = writes && row->keys[0].flags == 0 && row->databases.first != 0;
    const bool needs_all =
        is_swap || (needs_whole_database(row) && (writes || walk->pins)) ||
        (writes && search_reach_applies(row)) ||
        (row->reads_any_key != NULL && row->reads_any_key(command->args, command->args_count));
    walk->has_slots = false;
    if (!needs_all) {
        cluster_each_owning_slot(walk->connection, database, command, visit_slot, walk);
    } else if (is_swap || (row->rules & RULE_FLUSHES_ALL) != 0 ||
               !cluster_keeps_whole(cluster, database)) {
        const uint16_t shard = cluster->map->nodes[cluster->myself].shard;
        for (uint16_t slot = 0; slot < SLOTS; slot++) {
            if (cluster->map->slots[slot].owner == shard) {
                visit_slot(walk, slot);
            }
        }
        return;
    }
    if (!walk->has_slots && (needs_all || walk->pins)) {
        visit_slot(walk, SLOT_ANCHOR);
    }
}

/* Visits the slots of the connection's queue, and of its watched keys. */
static void walk_transaction(struct walk *walk) {
    const struct connection *connection = walk->connection;
    const struct cluster *cluster = connection->home->node->cluster;
    const struct transaction *transaction = connection->transaction;
    for (struct request_walk queue = databases_walk_queue(connection); request_walk_next(&queue);) {
        walk_command(walk, queue.database, queue.command);
    }
    for (uint32_t i = 0; i < transaction->watched_count; i++) {
        const struct watched_key *watched = &transaction->watched[i];
        visit_slot(walk, cluster_owning_slot(cluster, watched->database, watched->slot));
    }
}

void pin_waits_each_slot(const struct connection *connection,
                         void (*visit)(void *context, uint16_t slot), void *context) {
    walk_transaction(
        &(struct walk){.connection = connection, .pins = true, .visit = visit, .context = context});
}

struct slot_check {
    const struct cluster *cluster;
    struct pin_slots found;
};

/* Adds the state of one slot to the result of pin_waits_check_slots(). */
static void check_slot(void *context, uint16_t slot) {
    struct slot_check *check = context;
    const struct cluster *cluster = check->cluster;
    check->found.is_held |= cluster->holds.levels[slot] >= SLOT_HOLD_WRITES;
    check->found.is_marked |=
        !slot_set_has(&cluster->plain, slot) ||
        (atomic_load(&cluster->has_pending_release) && slot_set_has(&cluster->released, slot));
    check->found.has_anchor |= slot == SLOT_ANCHOR;
}

struct pin_slots pin_waits_check_slots(const struct connection *connection) {
    struct slot_check check = {.cluster = connection->home->node->cluster};
    pin_waits_each_slot(connection, check_slot, &check);
    return check.found;
}

/* Visits the slots of a request that runs now. */
static void walk_request(struct walk *walk, const struct request *request) {
    const struct connection *connection = walk->connection;
    if ((request->command->command->rules & RULE_RUNS_QUEUE) == 0) {
        const struct queued_command command = request_command(connection, request);
        walk_command(walk, connection->database, &command);
    } else if (connection_in_multi(connection)) {
        walk_transaction(walk);
    }
}

/* ---- waiting ---- */

struct wait {
    const struct node *node;
    uint64_t mark; /* the request's own */
    bool will_pin;
    bool needs_shard;
    bool is_barred;
    bool is_too_long;
    bool has_unmarked;    /* a mark was removed, so a younger PIN may proceed */
    uint16_t locked_slot; /* a slot of the request that is locked, or SLOTS */
};

/* Begins one attempt of a request that has waited since `ticket_us`. */
static struct wait wait_of(const struct node *node, int64_t ticket_us, int64_t now_us) {
    return (struct wait){
        .node = node,
        .mark = wait_mark_of(ticket_us, now_us),
        .locked_slot = SLOTS,
        .is_too_long = (now_us - ticket_us) / US_PER_MS >= node->options->cluster_forward_timeout,
    };
}

/* Whether the place has a mark in force that is older than the request's own. */
static bool has_older_mark(const struct wait *wait, const atomic_uint_least64_t *place) {
    const uint64_t mark = atomic_load_explicit(place, memory_order_relaxed);
    const struct wait_mark_limits limits = {
        .lead_ms = PIN_WAITS_LOOK_MS,
        .lapse_ms = PIN_WAITS_MARK_MS,
        .wait_ms_max = (uint64_t)wait->node->options->cluster_forward_timeout,
    };
    return mark != 0 && wait_mark_precedes(mark, wait->mark, limits);
}

/* Returns the result of the attempt. */
static enum pin_wait result_of(const struct wait *wait) {
    return !wait->is_barred    ? PIN_WAIT_NONE
           : wait->is_too_long ? PIN_WAIT_IS_TOO_LONG
                               : PIN_WAIT_GOES_ON;
}

/* Sets or renews the request's mark while the wait goes on, and removes the mark afterwards. */
static void update_mark(struct wait *wait, atomic_uint_least64_t *place) {
    if (result_of(wait) == PIN_WAIT_GOES_ON) {
        if (!has_older_mark(wait, place)) {
            atomic_store_explicit(place, wait->mark, memory_order_relaxed);
        }
    } else if (wait_mark_ticket(atomic_load_explicit(place, memory_order_relaxed)) ==
               wait_mark_ticket(wait->mark)) {
        atomic_store_explicit(place, 0, memory_order_relaxed);
        wait->has_unmarked = true;
    }
}

/* Bars the request if the slot is locked, or a PIN if an older request waits for the slot. */
static void look_at_slot(void *context, uint16_t slot) {
    struct wait *wait = context;
    const bool is_locked = pins_has(wait->node->keyspace->pins, slot);
    wait->locked_slot = is_locked ? slot : wait->locked_slot;
    wait->is_barred |=
        is_locked ||
        (wait->will_pin && has_older_mark(wait, &wait->node->cluster->pin_waits.marks[slot]));
}

/* Applies update_mark() to one slot. */
static void mark_slot(void *context, uint16_t slot) {
    struct wait *wait = context;
    update_mark(wait, &wait->node->cluster->pin_waits.marks[slot]);
}

/* Bars the request for the reasons that do not depend on its slots. */
static void look_at_shard(struct wait *wait, bool is_step) {
    const struct pins *pins = wait->node->keyspace->pins;
    const struct pin_waits *waits = &wait->node->cluster->pin_waits;
    wait->is_barred |= wait->needs_shard ? pins_any(pins) : is_step && pins_is_reserved(pins);
    wait->is_barred |=
        wait->will_pin &&
        has_older_mark(wait, wait->needs_shard ? &waits->oldest_mark : &waits->shard_mark);
}

/* Applies update_mark() to the marks of the whole shard. */
static void mark_shard(struct wait *wait) {
    struct pin_waits *waits = &wait->node->cluster->pin_waits;
    update_mark(wait, &waits->oldest_mark);
    if (wait->needs_shard && !pins_has_orphan(wait->node->keyspace->pins)) {
        update_mark(wait, &waits->shard_mark);
    }
}

/* Whether a prepared part counts as stuck: rule 5 in pin_waits.h. */
static bool has_stuck_part(const struct node *node) {
    return atomic_load(&node->cluster->pin_waits.prepared_age_ms) >= PIN_WAITS_STUCK_MS;
}

/* ---- the marks of parked requests ---- */

/* A parked request has one claim for each slot that it marks, and then one for the shard. */
struct claim {
    int64_t ticket_us;
    uint16_t slot; /* in the claim for the shard: wait.locked_slot */
    bool is_for_shard;
    bool needs_shard;
    bool was_stuck;
};

struct claiming {
    struct buffer *claims;
    struct wait *wait;
    int64_t ticket_us;
    struct slot_set slots; /* those that have been claimed */
};

/* Marks the slot and adds a claim for it, unless the request has one. */
static void claim_slot(void *context, uint16_t slot) {
    struct claiming *claiming = context;
    if (!slot_set_has(&claiming->slots, slot)) {
        slot_set_add(&claiming->slots, slot);
        mark_slot(claiming->wait, slot);
        const struct claim claim = {.ticket_us = claiming->ticket_us, .slot = slot};
        buffer_append(claiming->claims, &claim, sizeof(claim));
    }
}

/* Marks the slots of a request that is about to be parked, and records its claims. `last` is its
 * claim for the shard. The walk's context is the request's wait. */
static void add_claims(struct worker *worker, struct walk walk, const struct request *request,
                       struct claim last) {
    struct claiming claiming = {
        .claims = &worker->pin_claims.claims, .wait = walk.context, .ticket_us = last.ticket_us};
    if (parking_is_empty(worker, HOLD_PINS)) {
        buffer_clear(claiming.claims);
        worker->pin_claims.due_us = deadline_us_in(PIN_WAITS_LOOK_MS);
    }
    if (!last.needs_shard) {
        walk.visit = claim_slot;
        walk.context = &claiming;
        walk_request(&walk, request);
    }
    buffer_append(claiming.claims, &last, sizeof(last));
    deadlines_add(worker, worker->pin_claims.due_us);
}

/* Renews the claim's mark. Returns false instead if its request may not have to wait any more. That
 * includes a request that is only barred by another mark, since marks lapse without an event. */
static bool renew(const struct node *node, const struct claim *claim, int64_t now_us) {
    const struct pins *pins = node->keyspace->pins;
    struct wait wait = wait_of(node, claim->ticket_us, now_us);
    wait.needs_shard = claim->needs_shard;
    wait.is_barred =
        !claim->is_for_shard ||
        (claim->needs_shard ? pins_any(pins) && claim->was_stuck == has_stuck_part(node)
                            : claim->slot < SLOTS && pins_has(pins, claim->slot));
    if (result_of(&wait) != PIN_WAIT_GOES_ON) {
        return false;
    }
    if (claim->is_for_shard) {
        mark_shard(&wait);
    } else {
        mark_slot(&wait, claim->slot);
    }
    return true;
}

bool pin_waits_review(struct worker *worker) {
    struct pin_claims *state = &worker->pin_claims;
    const int64_t now_us = clock_monotonic_us();
    if (now_us >= state->due_us) {
        uint32_t requests = 0;
        for (size_t at = 0; at < state->claims.length; at += sizeof(struct claim)) {
            struct claim claim;
            memcpy(&claim, state->claims.bytes + at, sizeof(claim));
            if (!renew(worker->node, &claim, now_us)) {
                return true;
            }
            requests += claim.is_for_shard;
        }
        if (requests != parking_count(worker, HOLD_PINS)) {
            return true;
        }
        state->due_us = now_us + PIN_WAITS_LOOK_MS * US_PER_MS;
    }
    deadlines_add(worker, state->due_us);
    return false;
}

/* ---- admission ---- */

/* Whether the request must wait until the shard has no slot locks: rule 5 in pin_waits.h. */
static bool waits_for_shard(struct worker *worker, const struct connection *connection,
                            const struct request *request, bool is_stuck) {
    if (!worker->node->cluster->is_primary) {
        return false;
    }
    if (request->needs_shard && !is_stuck) {
        return true; /* This saves another analysis of the source. */
    }
    const struct script_needs needs = script_needs_of(worker, connection, request);
    return (request->needs_shard || needs.shard) && !(needs.only_reads && is_stuck);
}

enum pin_wait pin_waits_admit(struct worker *worker, struct connection *connection,
                              const struct request *request, bool will_pin) {
    const struct node *node = worker->node;
    struct request *noted = connection_next_request(connection);
    const int64_t now_us = clock_monotonic_us();
    const int64_t ticket_us = request->awaits_pins ? connection->pin_ticket_us : now_us;
    const bool is_stuck = has_stuck_part(node);
    noted->needs_shard = waits_for_shard(worker, connection, request, is_stuck);
    struct wait wait = wait_of(node, ticket_us, now_us);
    wait.will_pin = will_pin;
    wait.needs_shard = noted->needs_shard;
    struct walk walk = {
        .connection = connection, .pins = will_pin, .visit = look_at_slot, .context = &wait};
    walk_request(&walk, request);
    look_at_shard(&wait, request->is_step);
    /* A request that is on its way to a stop keeps its marks until it is admitted there. */
    const bool keeps_marks = wait.needs_shard && !worker_is_alone(worker);
    if (!wait.is_barred && (!request->awaits_pins || keeps_marks)) {
        return PIN_WAIT_NONE;
    }
    if (!wait.needs_shard && result_of(&wait) != PIN_WAIT_GOES_ON) {
        walk.visit = mark_slot;
        walk_request(&walk, request);
    }
    mark_shard(&wait);
    if (result_of(&wait) != PIN_WAIT_GOES_ON) {
        if (wait.has_unmarked) {
            pin_waits_wake(node);
        }
        return result_of(&wait);
    }
    noted->awaits_pins = true;
    connection->pin_ticket_us = ticket_us;
    add_claims(worker, walk, request,
               (struct claim){.ticket_us = ticket_us,
                              .slot = wait.locked_slot,
                              .is_for_shard = true,
                              .needs_shard = wait.needs_shard,
                              .was_stuck = is_stuck});
    return PIN_WAIT_GOES_ON;
}

bool pin_waits_is_overtaken(struct worker *worker, const struct connection *connection) {
    const struct node *node = worker->node;
    if (!pins_any(node->keyspace->pins) || !node->cluster->is_primary) {
        return false;
    }
    const struct request *request = connection_next_request(connection);
    if (request->is_step || request->is_for_node) {
        return false;
    }
    struct wait wait = {.node = node};
    walk_request(&(struct walk){.connection = connection, .visit = look_at_slot, .context = &wait},
                 request);
    return wait.is_barred || script_needs_of(worker, connection, request).shard;
}

enum pin_wait pin_waits_admit_job(const struct node *node, const struct slot_set *slots,
                                  int64_t ticket_us) {
    struct wait wait = wait_of(node, ticket_us, clock_monotonic_us());
    wait.is_barred = pins_first_needed(node->keyspace->pins, slots) < SLOTS;
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        mark_slot(&wait, (uint16_t)slot);
    }
    mark_shard(&wait);
    return result_of(&wait);
}

void pin_waits_wake(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (worker != NULL &&
            atomic_load_explicit(&worker->serving.has_passed_over, memory_order_relaxed)) {
            loop_wake(worker->loop); /* A blocked command may have its key now. */
        }
    }
    parking_wake(node, HOLD_PINS);
    parking_wake(node, HOLD_VALIDATION);
}

/* ---- commands that cannot wait ---- */

struct bar {
    const struct node *node;
    const struct connection *connection;
    bool is_barred;
};

static void look_at_other_pin(void *context, uint16_t slot) {
    struct bar *bar = context;
    bar->is_barred |= pins_has(bar->node->keyspace->pins, slot) &&
                      (bar->connection == NULL || bar->connection->face != FACE_TUNNEL ||
                       !bar->node->remote->step_has_slot(bar->connection, slot));
}

bool pin_waits_bar(const struct node *node, const struct connection *connection, uint32_t database,
                   const struct queued_command *command) {
    struct bar bar = {.node = node, .connection = connection};
    if (connection != NULL) {
        walk_command(
            &(struct walk){.connection = connection, .visit = look_at_other_pin, .context = &bar},
            database, command);
    } else if (cluster_keeps_whole(node->cluster, database)) {
        look_at_other_pin(&bar, SLOT_ANCHOR);
    } else {
        cluster_each_slot(command, look_at_other_pin, &bar);
    }
    return bar.is_barred;
}
