#include "node/worker/request/key_holds.h"

#include "base/compare.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "node/worker/request/databases.h"
#include "node/worker/state/cluster.h"

struct key_holds *key_holds_new(void) {
    struct key_holds *holds = memory_alloc_zeroed(sizeof(*holds));
    mutex_init(&holds->mutex, MUTEX_KEY_HOLDS);
    for (size_t i = 0; i < KEY_HOLDS_BUCKETS; i++) {
        list_init(&holds->buckets[i]);
    }
    return holds;
}

void key_holds_free(struct key_holds *holds) {
    ASSERT(atomic_load(&holds->count) == 0);
    mutex_destroy(&holds->mutex);
    memory_free(holds);
}

/* With the mutex. */
static struct key_hold *find(struct key_holds *holds, uint64_t hash, struct span key) {
    ASSERT_HELD(&holds->mutex);
    LIST_FOR_EACH(link, &holds->buckets[hash % KEY_HOLDS_BUCKETS]) {
        struct key_hold *hold = LIST_ENTRY(link, struct key_hold, link);
        if (hold->hash == hash && span_equal(hold->key, key)) {
            return hold;
        }
    }
    return NULL;
}

static uint64_t hash_of(const struct node *node, struct span key) {
    return store_hash(node->keyspace->stores[0], key);
}

/* ---- holders ---- */

bool key_holds_add(struct node *node, struct key_hold *hold) {
    struct key_holds *holds = node->key_holds;
    list_init(&hold->link);
    hold->hash = hash_of(node, hold->key);
    mutex_lock(&holds->mutex);
    const struct key_hold *found = find(holds, hold->hash, hold->key);
    bool is_ours = found == NULL || found->owner == hold->owner;
    if (found == NULL) {
        list_push_back(&holds->buckets[hold->hash % KEY_HOLDS_BUCKETS], &hold->link);
        atomic_fetch_add(&holds->count, 1);
        atomic_fetch_add(&holds->wide_count, !hold->is_narrow);
        atomic_fetch_add(&holds->transfer_count, !hold->is_command);
    }
    mutex_unlock(&holds->mutex);
    return is_ours;
}

void key_holds_remove(struct node *node, struct key_hold *hold) {
    struct key_holds *holds = node->key_holds;
    mutex_lock(&holds->mutex);
    if (list_is_linked(&hold->link)) {
        list_remove(&hold->link);
        atomic_fetch_sub(&holds->count, 1);
        atomic_fetch_sub(&holds->wide_count, !hold->is_narrow);
        atomic_fetch_sub(&holds->transfer_count, !hold->is_command);
        parking_wake(node, HOLD_KEY);
        parking_wake(node, HOLD_LONG_COMMAND);
    }
    mutex_unlock(&holds->mutex);
}

void key_holds_wake(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        loop_wake(node->workers[i]->loop);
    }
}

/* ---- who has to wait ---- */

static enum key_holder holder_of(const struct key_hold *hold) {
    return hold == NULL       ? KEY_HOLDER_NONE
           : hold->is_command ? KEY_HOLDER_COMMAND
                              : KEY_HOLDER_TRANSFER;
}

static enum key_holder higher(enum key_holder one, enum key_holder other) {
    return LARGER(one, other);
}

static enum key_holder holder_of_key(const struct node *node, struct span key) {
    struct key_holds *holds = node->key_holds;
    mutex_lock(&holds->mutex);
    const enum key_holder holder = holder_of(find(holds, hash_of(node, key), key));
    mutex_unlock(&holds->mutex);
    return holder;
}

bool key_holds_has_key(const struct node *node, struct span key) {
    return holder_of_key(node, key) != KEY_HOLDER_NONE;
}

/* Returns who has the holds that are not narrow. */
static enum key_holder wide_holder(const struct node *node) {
    return atomic_load(&node->key_holds->wide_count) == 0       ? KEY_HOLDER_NONE
           : atomic_load(&node->key_holds->transfer_count) == 0 ? KEY_HOLDER_COMMAND
                                                                : KEY_HOLDER_TRANSFER;
}

/* Scripts may write keys that they do not name, of any slot that this node serves. */
static enum key_holder served_holder(const struct node *node) {
    struct key_holds *holds = node->key_holds;
    const struct cluster *cluster = node->cluster;
    if (cluster == NULL || wide_holder(node) == KEY_HOLDER_NONE) {
        return wide_holder(node);
    }
    enum key_holder holder = KEY_HOLDER_NONE;
    mutex_lock(&holds->mutex);
    for (size_t i = 0; i < KEY_HOLDS_BUCKETS && holder != KEY_HOLDER_TRANSFER; i++) {
        LIST_FOR_EACH(link, &holds->buckets[i]) {
            const struct key_hold *hold = LIST_ENTRY(link, struct key_hold, link);
            const uint16_t slot = hold->is_unsharded ? SLOT_ANCHOR : slot_of_key(hold->key);
            if (!hold->is_narrow && (map_slot_owner(cluster->map, slot) == cluster->myself ||
                                     cluster->map->slots[slot].importer == cluster->myself)) {
                holder = higher(holder, holder_of(hold));
            }
        }
    }
    mutex_unlock(&holds->mutex);
    return holder;
}

/* Returns who holds the keys that the command may use. */
static enum key_holder holder_for(const struct node *node, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    const bool is_script = (command->rules & RULE_RUNS_SCRIPT) != 0;
    enum key_holder holder = is_script ? served_holder(node) : KEY_HOLDER_NONE;
    struct key_walk keys;
    for (key_walk_begin(&keys, queued); key_walk_next(&keys);) {
        holder =
            holder == KEY_HOLDER_TRANSFER ? holder : higher(holder, holder_of_key(node, keys.key));
    }
    if (keys.is_unknown) {
        return higher(KEY_HOLDER_COMMAND, wide_holder(node));
    }
    return !is_script && keys.count == 0 && command->keys[0].flags == 0 ? wide_holder(node)
                                                                        : holder;
}

static bool writes_keys(const struct queued_command *queued) {
    const struct command *row = queued->command->command;
    return (needs_access(row, row->flags) & ACCESS_KEYS) != 0;
}

bool key_holds_has(const struct node *node, const struct queued_command *queued) {
    return writes_keys(queued) && holder_for(node, queued) != KEY_HOLDER_NONE;
}

/* A part of a cross-shard transaction also waits for the keys that it only reads or watches. */
enum key_holder key_holds_wait(const struct node *node, const struct connection *connection,
                               const struct request *request) {
    enum key_holder holder = KEY_HOLDER_NONE;
    if (!key_holds_any(node) || request_is_queued(connection, request)) {
        return holder;
    }
    const bool will_pin = request->is_step && remote_step_of(connection).will_pin;
    for (struct request_walk walk = databases_walk(connection, request);
         holder != KEY_HOLDER_TRANSFER && request_walk_next(&walk);) {
        if (will_pin ? needs_data(walk.command->command->command) : writes_keys(walk.command)) {
            holder = higher(holder, holder_for(node, walk.command));
        }
    }
    for (uint32_t i = 0; will_pin && i < connection->transaction->watched_count; i++) {
        holder = higher(holder, holder_of_key(node, connection->transaction->watched[i].key));
    }
    return holder;
}
