#include "node/worker/request/key_holds.h"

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
        parking_wake(node, HOLD_KEY);
    }
    mutex_unlock(&holds->mutex);
}

void key_holds_wake(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        loop_wake(node->workers[i]->loop);
    }
}

/* ---- who has to wait ---- */

bool key_holds_has_key(const struct node *node, struct span key) {
    struct key_holds *holds = node->key_holds;
    mutex_lock(&holds->mutex);
    const bool is_held = find(holds, hash_of(node, key), key) != NULL;
    mutex_unlock(&holds->mutex);
    return is_held;
}

/* Whether any hold is not narrow. */
static bool has_wide(const struct node *node) {
    return atomic_load(&node->key_holds->wide_count) != 0;
}

/* Scripts may write keys that they do not name, of any slot that this node serves. */
static bool has_served(const struct node *node) {
    struct key_holds *holds = node->key_holds;
    const struct cluster *cluster = node->cluster;
    if (cluster == NULL || !has_wide(node)) {
        return has_wide(node);
    }
    bool is_held = false;
    mutex_lock(&holds->mutex);
    for (size_t i = 0; i < KEY_HOLDS_BUCKETS && !is_held; i++) {
        LIST_FOR_EACH(link, &holds->buckets[i]) {
            const struct key_hold *hold = LIST_ENTRY(link, struct key_hold, link);
            const uint16_t slot = hold->is_unsharded ? SLOT_ANCHOR : slot_of_key(hold->key);
            is_held |= !hold->is_narrow && (map_slot_owner(cluster->map, slot) == cluster->myself ||
                                            cluster->map->slots[slot].importer == cluster->myself);
        }
    }
    mutex_unlock(&holds->mutex);
    return is_held;
}

/* Whether the command may use a held key. */
static bool uses_held_key(const struct node *node, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    const bool is_script = (command->rules & RULE_RUNS_SCRIPT) != 0;
    if (is_script && has_served(node)) {
        return true;
    }
    bool is_held = false;
    struct key_walk keys;
    for (key_walk_begin(&keys, queued); key_walk_next(&keys);) {
        is_held = is_held || key_holds_has_key(node, keys.key);
    }
    return is_held || keys.is_unknown ||
           (!is_script && keys.count == 0 && command->keys[0].flags == 0 && has_wide(node));
}

bool key_holds_has(const struct node *node, const struct queued_command *queued) {
    const struct command *row = queued->command->command;
    return (needs_access(row, row->flags) & ACCESS_KEYS) != 0 && uses_held_key(node, queued);
}

/* A part of a cross-shard transaction also waits for the keys that it only reads or watches. */
bool key_holds_wait(const struct node *node, const struct connection *connection,
                    const struct request *request) {
    if (!key_holds_any(node) || request_is_queued(connection, request)) {
        return false;
    }
    const bool will_pin = request->is_step && remote_step_of(connection).will_pin;
    bool waits = false;
    for (struct request_walk walk = databases_walk(connection, request);
         !waits && request_walk_next(&walk);) {
        waits = will_pin ? needs_data(walk.command->command->command) &&
                               uses_held_key(node, walk.command)
                         : key_holds_has(node, walk.command);
    }
    for (uint32_t i = 0; will_pin && !waits && i < connection->transaction->watched_count; i++) {
        waits = key_holds_has_key(node, connection->transaction->watched[i].key);
    }
    return waits;
}
