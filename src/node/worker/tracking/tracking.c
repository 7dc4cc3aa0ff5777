#include "node/worker/tracking/tracking.h"

#include "base/hash/hash.h"
#include "base/headroom.h"
#include "base/varint.h"
#include "core/commands/effect_codec.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/state/shortage.h"
#include "node/worker/tracking/broadcast.h"
#include "node/worker/tracking/invalidation.h"

#include <string.h>

/* Ids of closed connections stay in a key until it changes. A key that has so many readers more
 * than twice the open trackers is invalidated, which clears them out. */
#define SPARE_READERS 64
#define FLUSH_KEYS_MAX 64 /* tracked keys of a store that a flush frees at once */
/* Tracked keys may take this fraction of the node's heaps, plus a constant, even if memory is full.
 * The bound on resident memory must cover that in addition to the allowance of overflow.h. */
#define TABLE_ALLOWANCE_PART 40
#define TABLE_ALLOWANCE_BYTES ((uint64_t)4 * 1024 * 1024)

/* ---- one key ---- */

/* Tells the readers of a key that was taken out of the store, and frees it. `author` is left
 * out. */
static void invalidate(struct worker *worker, struct store *store, struct tracked_key *key,
                       uint64_t author) {
    for (uint32_t i = 0; author != 0 && i < key->readers_count; i++) {
        key->readers[i] = key->readers[i] == author ? 0 : key->readers[i];
    }
    invalidation_send(worker, tracked_key_name(key), key->readers, key->readers_count);
    tracked_key_free(store, key);
}

/* If the client of the blocked command has read the key, moves its invalidation to the wait. */
static void postpone(struct tracked_wait *wait, struct tracked_key *key) {
    for (uint32_t i = 0; i < key->readers_count; i++) {
        if (key->readers[i] == wait->reader) {
            key->readers[i] = 0;
            const struct span name = tracked_key_name(key);
            char length[VARINT_BYTES_MAX];
            buffer_append(&wait->keys, length,
                          (size_t)(varint_write(length, name.length) - length));
            buffer_append_span(&wait->keys, name);
        }
    }
}

/* Returns the tracker of the connection whose command is running, or NULL. A part of a cross-shard
 * transaction has none, because its coordinator defers the client's pushes. */
static const struct tracker *running_tracker(const struct worker *worker) {
    const struct tracked_wait *wait = tracking_home_of(worker)->wait;
    if (wait != NULL) {
        return trackers_find(node_state(worker->node)->trackers, wait->reader);
    }
    const struct connection *running = worker->running;
    return running == NULL || remote_step_of(running).is_running ? NULL : tracker_if_on(running);
}

/* A client of the standalone port reads local keys directly, but sends some writes through a tunnel
 * to this node. Makes that tunnel the reader, so that the invalidation follows the reply in it. */
static void route_through_tunnel(const struct tracker *tunnel, struct tracked_key *key) {
    uint64_t reader = tunnel->id;
    for (uint32_t i = 0; i < key->readers_count; i++) {
        if (key->readers[i] == tunnel->author_id || key->readers[i] == tunnel->id) {
            key->readers[i] = reader;
            reader = 0; /* One invalidation is enough. */
        }
    }
}

/* Tells all clients that may have cached the key at `place`. */
static void key_changed(struct worker *worker, const struct place *place, uint64_t author) {
    struct tracked_key *key = tracked_keys_take(place);
    if (key != NULL) {
        const struct tracker *writer = author == 0 ? running_tracker(worker) : NULL;
        if (writer != NULL && writer->author_id != writer->id) {
            route_through_tunnel(writer, key);
        }
        struct tracked_wait *wait = tracking_home_of(worker)->wait;
        if (wait != NULL && wait->reader != 0 && wait->reader != author) {
            postpone(wait, key);
        }
        invalidate(worker, place->store, key, author);
    }
    if (place->store->tracked.is_broadcast) {
        broadcast_send(worker, place->key,
                       (struct broadcast_origin){.author = author, .database = place->database});
    }
}

/* An effect has changed the key at `place`. RENAME and MOVE change their target key, too. */
static void effect_changed(struct worker *worker, const struct place *place,
                           const struct effect *effect, uint64_t author) {
    key_changed(worker, place, author);
    if (effect->kind == EFFECT_KEY_MOVE) {
        struct place target = *place;
        target.key = effect->field;
        target.database = (uint32_t)effect->number;
        target.hash = store_hash(target.store, target.key);
        key_changed(worker, &target, author);
    }
}

/* ---- limits of the table ---- */

/* The node has more than tracking-table-max-keys, and this store has more than its share. */
static bool has_too_many(const struct node *node, const struct store *store) {
    const struct keyspace *keyspace = node->keyspace;
    const uint64_t max = (uint64_t)node->options->tracking_table_max_keys;
    if (LIKELY(max == 0 || tracked_keys_count(&store->tracked) * keyspace->store_count <= max)) {
        return false;
    }
    uint64_t count = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        count += tracked_keys_count(&keyspace->stores[i]->tracked);
    }
    return count > max;
}

/* Makes the sizes of a locked store and of its tracked keys visible to takes_too_much(). One script
 * or transaction can fill several stores before its tick publishes them. */
static void publish_sizes(const struct node *node, const struct store *store) {
    struct worker *owner = node->workers[node->keyspace->owners[store->slot_first]];
    worker_publish_heap(owner);
    atomic_store_explicit(&tracking_home_of(owner)->table_bytes, store->tracked.heap_bytes,
                          memory_order_relaxed);
}

/* Returns the memory that data and tracked keys share: maxmemory, or else three quarters of the
 * memory that the process may use. */
static uint64_t memory_limit_of(const struct node *node) {
    const uint64_t maxmemory = (uint64_t)node->store_options->maxmemory;
    return maxmemory != 0 ? maxmemory : headroom_resident_limit() / 4 * 3;
}

/* Whether the store must forget tracked keys to free memory. That is so if it has more than its
 * share of the allowance, and the node's tracked keys either take over half of the memory limit, or
 * exceed it together with the data. `awaits_eviction` leaves the second case to eviction. */
static bool takes_too_much(const struct node *node, const struct store *store,
                           bool awaits_eviction) {
    const uint64_t scaled_bytes = (uint64_t)store->tracked.heap_bytes * node->worker_count;
    if (LIKELY(scaled_bytes <= TABLE_ALLOWANCE_BYTES)) {
        return false;
    }
    const uint64_t limit = memory_limit_of(node);
    const uint64_t heap_bytes = node_heap_bytes(node);
    const uint64_t allowance = heap_bytes / TABLE_ALLOWANCE_PART + TABLE_ALLOWANCE_BYTES;
    if (limit == 0 || scaled_bytes <= allowance) {
        return false;
    }
    uint64_t table_bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        table_bytes += atomic_load_explicit(&tracking_home_of(node->workers[i])->table_bytes,
                                            memory_order_relaxed);
    }
    return table_bytes > limit / 2 || (!awaits_eviction && heap_bytes > limit + allowance);
}

/* Takes back what a read has added to the table since it had `bytes_before`, as far as memory
 * requires. Reads do not wait for eviction, and could otherwise outrun it. */
static void limit_growth(struct worker *worker, struct store *store, size_t bytes_before) {
    while (store->tracked.heap_bytes > bytes_before && tracked_keys_count(&store->tracked) > 0) {
        publish_sizes(worker->node, store);
        if (LIKELY(!takes_too_much(worker->node, store, false))) {
            return;
        }
        invalidate(worker, store, tracked_keys_take_any(store), 0);
    }
}

/* ---- calls ---- */

/* Notes the reader of a key, and keeps the table within its limits. If there is no memory for the
 * note, the reader is told at once. */
static void call_has_read(void *context, const struct call *call, const struct place *place) {
    struct worker *worker = context;
    ASSERT_IN_TESTS(locks_is_held(worker->node, worker->node->keyspace->owners[place->slot]));
    struct store *store = place->store;
    const size_t bytes_before = store->tracked.heap_bytes;
    const uint32_t readers = tracked_keys_add(place, call->reader);
    if (UNLIKELY(readers == 0)) {
        invalidation_send(worker, place->key, &call->reader, 1);
    } else if (UNLIKELY(readers > SPARE_READERS) &&
               readers > SPARE_READERS +
                             2 * atomic_load(&node_state(worker->node)->trackers->open_count)) {
        invalidate(worker, store, tracked_keys_take(place), 0);
    } else if (UNLIKELY(has_too_many(worker->node, store))) {
        invalidate(worker, store, tracked_keys_take_any(store), 0);
    }
    limit_growth(worker, store, bytes_before);
}

/* Implements tracking_flushed(). The ID is that of invalidation_push_flush(). */
static void flush(const struct node *node, int64_t id) {
    ASSERT(node_is_stopped(node));
    if (LIKELY(node_state(node)->trackers == NULL)) {
        return;
    }
    notices_exchange(node); /* Invalidations of earlier writes come first. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        tracked_keys_drop_all(node->keyspace->stores[i]);
        /* A client that flushes in a loop must not pile up tables between two ticks. */
        tracked_keys_free_step(node->keyspace->stores[i], FLUSH_KEYS_MAX);
    }
    invalidation_push_flush(node, id);
}

/* Returns a positive ID for the running flush. All shards of a cross-shard flush share it. */
static int64_t flush_id_of(struct worker *worker) {
    const struct span transaction =
        worker->running == NULL ? span_of("", 0) : remote_step_of(worker->running).transaction;
    const uint64_t bits = transaction.length > 0 ? hash_bytes(transaction, 0)
                                                 : random_below(&worker->random, UINT64_MAX);
    return (int64_t)(bits >> 1 | 1);
}

/* Returns the client that NOLOOP spares from the connection's writes, or 0. */
static uint64_t author_of(const struct connection *connection) {
    return connection != NULL && tracker_has_mode(connection, TRACKER_NOLOOP)
               ? connection->tracker->author_id
               : 0;
}

/* NOLOOP hides what the client's own command writes, but no key that expires on the way. */
static void call_has_changed(void *context, const struct call *call, const struct place *place,
                             const struct effect *effect) {
    struct worker *worker = context;
    if (place == NULL) {
        flush(worker->node, flush_id_of(worker));
        return;
    }
    const struct tracked_wait *wait = tracking_home_of(worker)->wait;
    const uint64_t author = wait != NULL ? wait->author : author_of(worker->running);
    const bool is_hidden = author != 0 && gate_is_write(call) && effect->event != EVENT_EXPIRED_ID;
    effect_changed(worker, place, effect, is_hidden ? author : 0);
}

void tracking_observe(const struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct call_observer *observer = &node->workers[i]->executor.environment.observer;
        observer->read = call_has_read;
        observer->changed = call_has_changed;
    }
}

bool tracking_may_have_missed(const struct connection *connection) {
    /* The order matters: a notice counts as pending until its push has been deferred. */
    return tracking_is_ordered(connection) &&
           (notices_are_pending(connection->home) || atomic_load(&connection->has_missed_push));
}

void tracking_catch_up(struct connection *connection) {
    if (tracking_is_ordered(connection)) {
        notices_exchange(connection->home->node);
        connection_take_deferred(connection);
    }
}

void tracking_end_request(struct connection *connection) {
    const struct command_entry *last = connection->last_command;
    const bool is_client_command =
        last != NULL && last->parent != NULL && strcmp(last->parent->command->name, "client") == 0;
    if (!is_client_command && !connection_in_multi(connection)) {
        connection->flags &= ~(unsigned)CONNECTION_CACHING;
    }
}

void tracking_end_wait(struct connection *connection, const struct queued_command *command,
                       uint64_t reader) {
    const struct command *row = command->command->command;
    uint32_t *indexes = memory_alloc(command->args_count * sizeof(*indexes));
    const int count =
        command_keys(row, command->args, command->args_count, indexes, (int)command->args_count);
    for (int i = 0; i < count; i++) {
        invalidation_send(connection->home, command->args[indexes[i]], &reader, 1);
    }
    memory_free(indexes);
}

/* ---- writes of blocked commands ---- */

struct tracked_wait tracking_wait_of(const struct connection *connection) {
    return (struct tracked_wait){
        .author = author_of(connection),
        .reader = tracking_is_ordered(connection) ? connection->tracker->id : 0,
        .keys = BUFFER_EMPTY,
    };
}

void tracking_set_wait(const struct worker *worker, struct tracked_wait *wait) {
    if (UNLIKELY(node_state(worker->node)->trackers != NULL)) {
        tracking_home_of(worker)->wait = wait;
    }
}

void tracking_send_postponed(struct worker *worker, struct tracked_wait *wait) {
    struct span rest = buffer_span(&wait->keys);
    struct span key;
    while (rest.length > 0 && varint_read_span(&rest, &key)) {
        invalidation_send(worker, key, &wait->reader, 1);
    }
    buffer_clear(&wait->keys);
}

/* ---- changes that no call makes ---- */

/* Invalidates keys of lost slots, then keys beyond the limits, as many as a tick may. The
 * store's housekeeping goes on with the rest. */
static void shed_keys(struct worker *worker, struct store *store) {
    const struct node *node = worker->node;
    const bool evicts = shortage_means_of(worker) == REMOVAL_BY_EVICTING;
    for (int i = 0; i < TICK_TRACKED_KEYS_MAX; i++) {
        publish_sizes(node, store);
        struct tracked_key *key = tracked_keys_take_lost(store);
        if (key == NULL && (has_too_many(node, store) || takes_too_much(node, store, evicts))) {
            key = tracked_keys_take_any(store);
        }
        if (key == NULL) {
            return;
        }
        invalidate(worker, store, key, 0);
    }
    worker_ask_chores(node->workers[node->keyspace->owners[store->slot_first]]);
}

void tracking_applied(struct worker *worker, struct store *store,
                      const struct effect_record *record) {
    const struct node *node = worker->node;
    const struct effect *effect = &record->effect;
    if (LIKELY(node_state(node)->trackers == NULL) || !effect_invalidates(effect)) {
        return;
    }
    if (record->slot == EFFECT_NODE_SLOT) {
        if (store_owns(store, 0)) {
            tracking_flushed(node);
        }
        return;
    }
    struct place place = {
        .store = store, .key = record->key, .database = record->database, .slot = record->slot};
    place.hash = store_hash(store, place.key);
    effect_changed(worker, &place, effect, 0);
}

void tracking_slot_replaced(struct worker *worker, uint16_t slot) {
    const struct node *node = worker->node;
    if (LIKELY(node_state(node)->trackers == NULL)) {
        return;
    }
    struct store *store = keyspace_store(node->keyspace, slot);
    struct slot_set slots = {{0}};
    slot_set_add(&slots, slot);
    tracked_keys_lose(store, &slots);
    shed_keys(worker, store);
    broadcast_send_all(node, UINT64_MAX);
}

void tracking_slots_lost(const struct node *node, const struct slot_set *slots) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; node_state(node)->trackers != NULL && i < node->worker_count; i++) {
        tracked_keys_lose(node->keyspace->stores[i], slots);
        shed_keys(node->workers[i], node->keyspace->stores[i]);
    }
}

void tracking_role_lost(const struct node *node) {
    ASSERT(node_is_stopped(node));
    if (node_state(node)->trackers != NULL) {
        struct slot_set all;
        slot_set_fill(&all);
        tracking_slots_lost(node, &all);
        broadcast_send_all(node, UINT64_MAX);
    }
}

void tracking_flushed(const struct node *node) {
    flush(node, 0);
}

/* ---- the tick ---- */

void tracking_deliver(struct worker *worker) {
    if (UNLIKELY(node_state(worker->node)->trackers != NULL)) {
        notices_receive(worker);
        if (broadcast_is_due(worker)) {
            broadcast_flush(worker);
        }
    }
}

void tracking_step(struct worker *worker, struct store *store) {
    const struct trackers *trackers = node_state(worker->node)->trackers;
    if (LIKELY(trackers == NULL)) {
        return;
    }
    if (atomic_load(&trackers->open_count) == 0) {
        tracked_keys_drop_all(store);
    }
    shed_keys(worker, store);
    if (!tracked_keys_free_step(store, TICK_TRACKED_KEYS_MAX)) {
        worker_ask_chores(worker);
    }
    if (worker->housekeeping.is_due) {
        broadcast_flush(worker); /* It finds out whether any client still has BCAST. */
    }
    store->tracked.is_broadcast = atomic_load(&trackers->broadcast_workers) != 0;
}
