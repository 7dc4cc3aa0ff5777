#include "node/worker/running/serving.h"
#include "core/store/pins.h"

#include "core/commands/keyspace/carriage.h"
#include "node/worker/access/permission.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/waiter.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/slot_load.h"
#include "node/worker/state/cluster.h"

/* Further consumer groups of one stream wake all of their cross-shard readers at once. */
#define SKIPPED_GROUPS_MAX 64

/* ---- one command ---- */

/* Answers a waiting XREADGROUP with ASK if its key has gone while the slot is being moved to
 * another node: MIGRATE may have taken it there. Otherwise false. */
static bool follows_key(const struct worker *worker, struct waiter *waiter,
                        const struct waiter_key *key) {
    const struct node *node = worker->node;
    struct span name = waiter->blocked.command.args[key->argument];
    struct buffer error = BUFFER_EMPTY;
    bool follows = key->place.minds_removal && node->cluster != NULL &&
                   !store_has(keyspace_store(node->keyspace, key->slot), waiter->database, name,
                              worker->now_ms) &&
                   !cluster_keeps_whole(node->cluster, waiter->database) &&
                   cluster_sends_after_key(node->cluster, waiter->is_tls, key->slot, &error);
    if (follows) {
        buffer_append_byte(&error, '\0');
        reply_error(&waiter->reply, error.bytes);
    }
    buffer_free(&error);
    return follows;
}

/* Whether the waiter's user may no longer run the command. The waiter keeps the reason. The user
 * still exists, because deleting a user closes its connections. A cross-shard wait takes nothing,
 * and its entry node checks the user. */
static bool is_denied(struct waiter *waiter) {
    const struct queued_command *command = &waiter->blocked.command;
    if (!carriage_has(command->command->command)) {
        waiter->denial =
            permission_denial(waiter->home->node, waiter->user, command, waiter->database);
    }
    return waiter->denial.reason != DENIED_NOTHING;
}

/* Runs the blocked command for a ready key. Returns true if the command has written its reply. */
static bool run(struct worker *worker, struct waiter *waiter, const struct waiter_key *key) {
    if (is_denied(waiter) || follows_key(worker, waiter, key)) {
        return true;
    }
    const struct queued_command *command = &waiter->blocked.command;
    if (UNLIKELY(worker->is_late)) {
        worker_read_clock(worker);
    }
    waiter->waiting.ready_key = key->argument;
    waiter->waiting.is_wanted = false;
    struct call call = {
        .environment = &worker->executor.environment,
        .command = command->command->command,
        .args = command->args,
        .blocks = command->blocks,
        .args_count = command->args_count,
        .database = waiter->database,
        .reply = &waiter->reply,
        .now_ms = worker->now_ms,
        .no_touch = waiter->no_touch,
        .keeps_expired = worker_keeps_expired(worker, command->command->command),
        .waiting = &waiter->waiting,
    };
    struct connection *running = worker->running;
    worker->running = NULL; /* What it writes is not that connection's. */
    gate_begin_group(worker);
    size_t reply_before = reply_bytes(&waiter->reply);
    int64_t began_us = worker->executor.clock_us();
    tracking_set_wait(worker, &waiter->tracked);
    struct crash_context context;
    crash_context_enter(&context, crash_details_waiter, waiter);
    executor_run(&worker->executor, &call);
    crash_context_leave(&context);
    tracking_set_wait(worker, NULL);
    int64_t duration_us = worker->executor.clock_us() - began_us;
    waiter->blocked.ran_us += duration_us;
    worker->is_late |= duration_us >= WORKER_LATE_US;
    if (!waiter->waiting.is_wanted) {
        slot_load_count(
            worker, &(struct slot_run){.command = command,
                                       .database = waiter->database,
                                       .written_bytes = reply_bytes(&waiter->reply) - reply_before,
                                       .is_timed = true,
                                       .duration_us = duration_us,
                                       .weight = 1});
    }
    worker->running = running;
    worker->work.requests++;
    waiter->has_written |= call.changes > 0 && gate_is_write(&call);
    return !waiter->waiting.is_wanted;
}

/* The value that is there now, or NULL. */
static const struct entry *value_of(const struct worker *worker, const struct store *store,
                                    const struct watch *watch) {
    struct span key = span_of(watch->key, watch->key_length);
    const struct table_cell *cell =
        store_find(store, watch->database, slot_of_key(key), store_hash(store, key), key);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    bool has_expired = entry != NULL && entry_has(entry, ENTRY_FLAG_EXPIRY) &&
                       entry_expiry(entry) <= worker->now_ms;
    return has_expired ? NULL : entry;
}

/* The key that the command takes from. As in Redis since 7.2, this is the first of its keys that
 * has something, not the one that became ready first: EXEC may have filled several. Keys of busy
 * stores are left out, and streams, which may have nothing new. */
static const struct waiter_key *first_filled(const struct worker *worker,
                                             const struct waiter *waiter,
                                             const struct waiter_key *ready) {
    const struct node *node = worker->node;
    for (const struct waiter_key *key = waiter->keys; key < ready && waiter->type != VALUE_STREAM;
         key++) {
        if (!worker_has_slot(worker, key->slot) || key->place.watch == NULL) {
            continue;
        }
        const struct entry *entry =
            value_of(worker, keyspace_store(node->keyspace, key->slot), key->place.watch);
        if (entry != NULL && value_type_of(entry) == waiter->type) {
            return key;
        }
    }
    return ready;
}

/* Runs the waiting command for a ready key, unless another worker does. Returns whether its
 * competitors must wait: it keeps its places, or has found nothing for its consumer group. */
static bool serve(struct worker *worker, struct waiter *waiter, const struct waiter_key *key) {
    bool holds_back = false;
    if (!waiter_take(waiter)) {
        return false;
    }
    waiter->waiting.sees_all = (waiter->owners & ~worker->locks.usable) == 0;
    if (!run(worker, waiter, first_filled(worker, waiter, key))) {
        holds_back = key->group_hash != 0;
        waiter_go_on(worker, waiter);
    } else if (waiter_end(worker, waiter)) {
        waiter->is_served = true;
        holds_back = atomic_load(&waiter->keeps_places);
        if (waiter->home == worker) {
            waiter_give(waiter);
        } else {
            list_push_back(&worker->serving.served, &waiter->link);
        }
    }
    return holds_back;
}

/* ---- one key ---- */

static bool is_ready_for(const struct waiter_key *key, const struct entry *entry) {
    return key->place.minds_removal || (entry != NULL && value_type_of(entry) == key->waiter->type);
}

/* On a replica, XREAD must not get an entry of one stream while an earlier entry of another stream
 * is still to be applied. Locks the stores of the waiter's keys to find out. */
static bool sees_one_moment(struct worker *worker, const struct waiter *waiter) {
    if (LIKELY(!node_state(worker->node)->is_replica) ||
        (waiter->owners & (waiter->owners - 1)) == 0) {
        return true;
    }
    locks_try(worker, waiter->owners);
    return (waiter->owners & ~worker->locks.usable) == 0 &&
           applying_is_caught_up(worker->node, waiter->owners);
}

/* The consumer groups whose cross-shard readers are skipped in the rest of a queue. */
struct skipped_groups {
    uint64_t hashes[SKIPPED_GROUPS_MAX];
    uint32_t count;
};

/* Whether skip_group() has recorded this group. */
static bool is_skipped(const struct skipped_groups *groups, uint64_t hash) {
    for (uint32_t i = 0; i < groups->count; i++) {
        if (groups->hashes[i] == hash) {
            return true;
        }
    }
    return false;
}

/* Skips a group's later readers. Returns false for a waiter without a group, which competes with
 * the whole queue. */
static bool skip_group(struct skipped_groups *groups, uint64_t hash) {
    if (hash != 0 && groups->count < SKIPPED_GROUPS_MAX) {
        groups->hashes[groups->count++] = hash;
    }
    return hash != 0;
}

/* Whether a transaction has locked the key's slot, so that no waiter of its queue can be served. */
static bool is_locked(const struct node *node, const struct waiter_key *key) {
    return node->cluster != NULL && pins_any(node->keyspace->pins) &&
           pins_has(node->keyspace->pins,
                    cluster_owning_slot(node->cluster, key->waiter->database, key->slot));
}

/* Serves the key's queue. False: a command in it needs a store that is busy, or behind. */
static bool serve_key(struct worker *worker, struct worker *owner, const struct watch *watch) {
    struct skipped_groups skipped;
    skipped.count = 0;
    for (struct list *link = watch->queue.next; link != &watch->queue;) {
        struct waiter_key *key = LIST_ENTRY(link, struct waiter_key, place.link);
        const uint64_t group_hash = key->group_hash;
        link = link->next;
        if (UNLIKELY(is_skipped(&skipped, group_hash))) {
            continue;
        }
        const struct entry *entry = value_of(worker, worker_store(owner), watch);
        if (entry == NULL && watch->removals == 0) {
            break; /* Nothing is left for those behind. */
        }
        struct waiter *waiter = key->waiter;
        if (!is_ready_for(key, entry)) {
            continue;
        }
        if (UNLIKELY(atomic_load(&waiter->keeps_places))) {
            if (skip_group(&skipped, group_hash)) {
                continue;
            }
            break; /* The key becomes ready again when the waiter gives its places up. */
        }
        if (UNLIKELY(!admission_may_serve(worker, waiter->database, &waiter->blocked.command))) {
            owner->serving.has_passed_over = true;
            if (is_locked(worker->node, key)) {
                break;
            }
            continue;
        }
        locks_try(worker, waiter->others);
        if ((waiter->others & ~worker->locks.usable) != 0 || !sees_one_moment(worker, waiter)) {
            return false;
        }
        /* The command gets the stores of its other keys, too, if they are free. Until they were
         * locked, a transaction over shards could still pin one of their slots. */
        locks_try(worker, waiter->owners);
        if (pins_any(worker->node->keyspace->pins) &&
            !admission_may_serve(worker, waiter->database, &waiter->blocked.command)) {
            owner->serving.has_passed_over = true;
            continue;
        }
        if (UNLIKELY(serve(worker, waiter, key)) && !skip_group(&skipped, group_hash)) {
            break;
        }
    }
    return true;
}

/* ---- all keys ---- */

/* Of the usable stores, the worker of the one whose key became ready first; or NULL. */
static struct worker *next_owner(const struct worker *worker) {
    struct worker *found = NULL;
    uint64_t first = 0;
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        struct worker *owner = worker->node->workers[locks_first(left)];
        const struct list *ready = &worker_store(owner)->watches.ready;
        if (list_is_empty(ready)) {
            continue;
        }
        uint64_t order = LIST_ENTRY(ready->next, struct watch, ready)->order;
        if (found == NULL || order < first) {
            found = owner;
            first = order;
        }
    }
    return found;
}

void serving_step(struct worker *worker) {
    bool is_served = true;
    for (struct worker *owner; is_served && (owner = next_owner(worker)) != NULL;) {
        struct watch_table *watches = &worker_store(owner)->watches;
        struct watch *watch = watch_take_ready(watches);
        is_served = serve_key(worker, owner, watch);
        if (!is_served) {
            watch_return_ready(watches, watch);
        }
        watch_release(watches, &worker_store(owner)->heap, watch);
    }
    worker->serving.needs_stop |= !is_served;
}

void serving_ask_stop(struct worker *worker) {
    stop_ask(worker->node);
    loop_wake(worker->loop); /* Requests are held for it. */
    worker->serving.needs_stop = false;
}

/* During a migration some key may always be held, so a timer limits the rate of retries. */
void serving_look_again(struct worker *worker) {
    const struct cluster *cluster = worker->node->cluster;
    bool is_held = key_holds_any(worker->node) ||
                   (cluster != NULL && cluster->holds.strongest >= SLOT_HOLD_WRITES);
    if (!worker->is_paused && !worker->log_has_failed && !worker->lease.is_lacking &&
        (!is_held || worker->housekeeping.is_due || worker->deadlines.is_over)) {
        worker->serving.has_passed_over = false;
        watch_ready_all(&worker_store(worker)->watches);
    }
}

/* ---- the way home ---- */

/* Gives a blocked client the reply that another worker has produced. Pending invalidations are
 * delivered first, so that the reply cannot overtake them. */
static void arrive(struct worker *worker, struct post *post) {
    notices_receive(worker);
    waiter_give(LIST_ENTRY(post, struct waiter, post));
}

void serving_send(struct worker *worker) {
    for (struct list *link; (link = list_pop_front(&worker->serving.served)) != NULL;) {
        struct waiter *waiter = LIST_ENTRY(link, struct waiter, link);
        waiter->gate = worker->gate.appended;
        waiter->has_lease = worker->lease.holds;
        waiter->post.run = arrive;
        worker_post(waiter->home, &waiter->post);
    }
}
