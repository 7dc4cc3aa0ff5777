#include "node/worker/slots/pin_waits.h"

#include "base/io/clock.h"
#include "node/worker/cluster.h"
#include "node/worker/databases.h"
#include "node/worker/deadlines.h"
#include "node/worker/route.h"

/* A mark has the ticket, in microseconds, above the low bits of the milliseconds of its renewal. */
#define RENEWAL_BITS 16
#define RENEWAL_MASK ((UINT64_C(1) << RENEWAL_BITS) - 1)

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
    if (!route_is_about_data(row)) {
        return;
    }
    const bool writes = (row->flags & COMMAND_WRITE) != 0;
    const bool is_swap = writes && row->keys[0].flags == 0 && row->databases.first != 0;
    const bool needs_all =
        is_swap || (route_is_about_database(row) && (writes || walk->pins)) ||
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
    uint32_t database = connection->database;
    for (uint32_t i = 0; i < transaction->commands_count; i++) {
        walk_command(walk, database, &transaction->commands[i]);
        database = databases_behind(connection, &transaction->commands[i], database);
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

static void check_slot(void *context, uint16_t slot) {
    struct slot_check *check = context;
    check->found.is_held |= check->cluster->holds.levels[slot] >= SLOT_HOLD_WRITES;
    check->found.is_marked |= !slot_set_has(&check->cluster->plain, slot);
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
    bool is_barred;
};

/* Whether the slot has a mark in force that is older than the request's own. */
static bool has_older_mark(const struct wait *wait, uint16_t slot) {
    const uint64_t mark =
        atomic_load_explicit(&wait->node->cluster->pin_waits.marks[slot], memory_order_relaxed);
    return mark != 0 && mark >> RENEWAL_BITS < wait->mark >> RENEWAL_BITS &&
           ((wait->mark - mark + PIN_WAITS_LOOK_MS) & RENEWAL_MASK) < PIN_WAITS_MARK_MS;
}

static void look_at_slot(void *context, uint16_t slot) {
    struct wait *wait = context;
    wait->is_barred |= pins_has(wait->node->keyspace->pins, slot) ||
                       (wait->will_pin && has_older_mark(wait, slot));
}

static void mark_slot(void *context, uint16_t slot) {
    const struct wait *wait = context;
    if (!has_older_mark(wait, slot)) {
        atomic_store_explicit(&wait->node->cluster->pin_waits.marks[slot], wait->mark,
                              memory_order_relaxed);
    }
}

static void unmark_slot(void *context, uint16_t slot) {
    const struct wait *wait = context;
    atomic_uint_least64_t *mark = &wait->node->cluster->pin_waits.marks[slot];
    if (atomic_load_explicit(mark, memory_order_relaxed) >> RENEWAL_BITS ==
        wait->mark >> RENEWAL_BITS) {
        atomic_store_explicit(mark, 0, memory_order_relaxed);
    }
}

enum pin_wait pin_waits_admit(struct worker *worker, struct connection *connection,
                              const struct request *request, bool will_pin) {
    const struct node *node = worker->node;
    const int64_t now_us = clock_monotonic_us();
    const bool has_waited = request->awaits_pins;
    const int64_t ticket_us = has_waited ? connection->pin_ticket_us : now_us;
    struct wait wait = {
        .node = node,
        .mark =
            (uint64_t)ticket_us << RENEWAL_BITS | ((uint64_t)(now_us / US_PER_MS) & RENEWAL_MASK),
        .will_pin = will_pin,
    };
    struct walk walk = {
        .connection = connection, .pins = will_pin, .visit = look_at_slot, .context = &wait};
    walk_request(&walk, request);
    const bool is_too_long =
        (now_us - ticket_us) / US_PER_MS >= node->options->cluster_forward_timeout;
    if (!wait.is_barred || is_too_long) {
        if (has_waited) {
            walk.visit = unmark_slot;
            walk_request(&walk, request);
            pin_waits_wake(node);
        }
        return wait.is_barred ? PIN_WAIT_IS_TOO_LONG : PIN_WAIT_NONE;
    }
    connection->requests->items[connection->requests->next].awaits_pins = true;
    connection->pin_ticket_us = ticket_us;
    walk.visit = mark_slot;
    walk_request(&walk, request);
    /* A pin that ends just before this is seen at the next look. */
    atomic_fetch_or(&node->cluster->pin_waits.sleepers, worker_bit(worker));
    deadlines_add(worker, now_us + PIN_WAITS_LOOK_MS * US_PER_MS);
    return PIN_WAIT_GOES_ON;
}

void pin_waits_wake(const struct node *node) {
    atomic_uint_least64_t *sleepers = &node->cluster->pin_waits.sleepers;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (worker != NULL &&
            atomic_load_explicit(&worker->has_passed_over, memory_order_relaxed)) {
            loop_wake(worker->loop); /* A blocked command may have its key now. */
        }
    }
    if (atomic_load_explicit(sleepers, memory_order_relaxed) == 0) {
        return;
    }
    for (uint64_t left = atomic_exchange(sleepers, 0); left != 0; left &= left - 1) {
        struct worker *worker = node->workers[locks_first(left)];
        if (worker != NULL) {
            loop_wake(worker->loop);
        }
    }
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
