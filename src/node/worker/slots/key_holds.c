#include "node/worker/slots/key_holds.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "node/worker/cluster.h"
#include "node/worker/route.h"
#include "node/worker/session/transactions.h"
#include "node/worker/worker.h"

#define KEYS_AT_ONCE 64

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
    }
    mutex_unlock(&holds->mutex);
}

void key_holds_wake(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        loop_wake(node->workers[i]->loop);
    }
}

/* ---- who has to wait ---- */

static bool has_any(const struct node *node, const struct span *args, const uint32_t *indexes,
                    int count) {
    struct key_holds *holds = node->key_holds;
    bool is_held = false;
    mutex_lock(&holds->mutex);
    for (int i = 0; i < count && !is_held; i++) {
        struct span key = args[indexes[i]];
        is_held = find(holds, hash_of(node, key), key) != NULL;
    }
    mutex_unlock(&holds->mutex);
    return is_held;
}

/* Scripts may write keys that they do not name, of any slot that this node serves. */
static bool has_served(const struct node *node) {
    struct key_holds *holds = node->key_holds;
    const struct cluster *cluster = node->cluster;
    if (cluster == NULL) {
        return key_holds_any(node);
    }
    bool is_held = false;
    mutex_lock(&holds->mutex);
    for (size_t i = 0; i < KEY_HOLDS_BUCKETS && !is_held; i++) {
        LIST_FOR_EACH(link, &holds->buckets[i]) {
            const struct key_hold *hold = LIST_ENTRY(link, struct key_hold, link);
            const uint16_t slot = hold->is_unsharded ? SLOT_ANCHOR : slot_of_key(hold->key);
            is_held |= map_slot_owner(cluster->map, slot) == cluster->myself ||
                       cluster->map->slots[slot].importer == cluster->myself;
        }
    }
    mutex_unlock(&holds->mutex);
    return is_held;
}

bool key_holds_has_key(const struct node *node, struct span key) {
    uint32_t index = 0;
    return has_any(node, &key, &index, 1);
}

/* PFCOUNT keeps its result in the key, and scripts may write their keys. */
static bool may_write(const struct command *command) {
    return (command->flags & COMMAND_WRITE) != 0 || (command->keys[0].flags & KEY_RW) != 0;
}

/* Whether the command may use a held key. */
static bool uses_held_key(const struct node *node, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    const struct span *args = queued->args;
    if ((command->rules & RULE_RUNS_SCRIPT) != 0) {
        return has_served(node);
    }
    uint32_t at_once[KEYS_AT_ONCE];
    int count = command_keys(command, args, queued->args_count, at_once, KEYS_AT_ONCE);
    if (count == 0) {
        return command->keys[0].flags == 0;
    }
    if (LIKELY(count <= KEYS_AT_ONCE)) {
        return has_any(node, args, at_once, count);
    }
    uint32_t *indexes = memory_alloc((size_t)count * sizeof(*indexes));
    command_keys(command, args, queued->args_count, indexes, count);
    bool waits = has_any(node, args, indexes, count);
    memory_free(indexes);
    return waits;
}

bool key_holds_has(const struct node *node, const struct queued_command *queued) {
    return may_write(queued->command->command) && uses_held_key(node, queued);
}

/* Whether a part of a cross-shard transaction reads, writes or watches a held key. */
static bool part_uses_held_key(const struct node *node, const struct transaction *part) {
    bool uses = false;
    for (uint32_t i = 0; i < part->commands_count && !uses; i++) {
        uses = route_is_about_data(part->commands[i].command->command) &&
               uses_held_key(node, &part->commands[i]);
    }
    for (uint32_t i = 0; i < part->watched_count && !uses; i++) {
        uses = key_holds_has_key(node, part->watched[i].key);
    }
    return uses;
}

bool key_holds_wait(const struct node *node, const struct connection *connection,
                    const struct request *request) {
    const struct command *command = request->command->command;
    if (!key_holds_any(node)) {
        return false;
    }
    if ((command->rules & RULE_RUNS_QUEUE) == 0) {
        bool is_queued =
            connection_in_multi(connection) && (command->rules & RULE_NEVER_QUEUED) == 0;
        const struct queued_command asked = {
            .command = request->command,
            .args = request_args(connection, request),
            .args_count = request->args_count,
        };
        return !is_queued && key_holds_has(node, &asked);
    }
    const struct transaction *transaction = connection->transaction;
    if (request->is_step && remote_step_of(connection).will_pin) {
        return part_uses_held_key(node, transaction);
    }
    for (uint32_t i = 0; transaction != NULL && i < transaction->commands_count; i++) {
        if (key_holds_has(node, &transaction->commands[i])) {
            return true;
        }
    }
    return false;
}
