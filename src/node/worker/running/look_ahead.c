#include "node/worker/running/look_ahead.h"

#include "base/units.h"
#include "core/store/bloom/bloom_value.h"
#include "core/store/fields.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/state/worker.h"
#include "node/worker/store/locks.h"

static inline void know_key(const struct worker *worker, const struct span *args, uint32_t index,
                            struct request *request) {
    request->first_key = index;
    request->first_slot = slot_of_key(args[index]);
    request->first_hash = hash_bytes(args[index], worker->node->keyspace->secret);
}

/* The script's commands will most likely look at its first key. */
static void know_script(const struct worker *worker, const struct span *args,
                        struct request *request) {
    const struct key_spec *spec = &request->command->command->keys[0];
    uint32_t count_at = (uint32_t)(spec->begin + spec->keynum_index);
    uint32_t first = (uint32_t)(spec->begin + spec->keynum_first);
    if (first < request->args_count && !span_equal(args[count_at], span_of("0", 1))) {
        know_key(worker, args, first, request);
    }
}

/* Finds the request's command and its first key. */
__attribute__((always_inline)) static inline void
know(const struct worker *worker, const struct connection *connection, struct request *request) {
    const struct span *args = connection->requests->spans + request->args_at;
    const struct command_table *table = worker->node->commands;
    const struct command_entry *found =
        UNLIKELY(connection->face == FACE_SENTINEL)
            ? sentinel_face_resolve(table, args, request->args_count, &request->container)
            : command_table_resolve(table, args, request->args_count, &request->container);
    request->is_known = true;
    request->command = found;
    if (UNLIKELY(found == NULL)) {
        return;
    }
    if (LIKELY(found->first_key != 0 && found->first_key < request->args_count)) {
        know_key(worker, args, found->first_key, request);
    } else if ((found->command->rules & RULE_RUNS_SCRIPT) != 0) {
        know_script(worker, args, request);
    }
}

void look_ahead_know(const struct worker *worker, const struct connection *connection,
                     struct request *request) {
    know(worker, connection, request);
}

/* How much is fetched: of an element of a collection, of an entry before its size is known, and of
 * an entry at most. The processor finds the rest of a longer one by itself. */
#define FETCHED_ELEMENT_BYTES 32
#define FETCHED_HEAD_BYTES 64
#define FETCHED_ENTRY_BYTES_MAX 1280

#define GROUP_MOST (GROUP_REQUESTS_MAX + REQUESTS_MAX)

/* Keys that are fetched for one group: the first of each request, and further ones while there is
 * room. */
#define KEYS_MOST (GROUP_MOST + LOOK_AHEAD_ARGS_MAX * 2)

/* One key of a request. */
struct look {
    const struct connection *connection;
    const struct request *request;
    uint64_t hash;
    uint16_t slot;
    bool has_element; /* the request names an element of its collection */
};

struct looks {
    struct table_prospect prospects[KEYS_MOST];
    struct look elements[GROUP_MOST];
    struct look later[KEYS_MOST]; /* their stores are not locked yet */
    uint32_t prospects_count;
    uint32_t elements_count;
    uint32_t later_count;
    uint32_t further_count; /* keys that are not the first of their request */
    uint64_t later_stores;
};

/* Fetches the header of the key's slot, whose store is usable, and notes its table. */
static inline void look_at_slot(const struct node *node, struct look look, struct looks *looks) {
    node_slot_prefetch(node, look.slot);
    const struct table *table = store_table(keyspace_store(node->keyspace, look.slot),
                                            look.connection->database, look.slot);
    if (table == NULL) {
        return;
    }
    __builtin_prefetch(table);
    looks->prospects[looks->prospects_count++] =
        (struct table_prospect){.table = table, .hash = look.hash};
    if (look.has_element) {
        looks->elements[looks->elements_count++] = look;
    }
}

/* Looks at the key's slot now, or with several workers once its store is locked. */
static inline void look_at_key(const struct node *node, struct look look, struct looks *looks) {
    if (LIKELY(node->worker_count == 1)) {
        look_at_slot(node, look, looks);
    } else {
        looks->later[looks->later_count++] = look;
        looks->later_stores |= node_store_bit(node, look.slot);
    }
}

/* Looks at the keys behind the first one, if they go on to the last argument: MGET, MSET, DEL. */
static void look_at_further_keys(const struct node *node, struct look look, struct looks *looks) {
    const struct request *request = look.request;
    const struct key_spec *spec = &request->command->command->keys[0];
    const struct span *args = request_args(look.connection, request);
    if (spec->last != -1 || spec->step < 1) {
        return;
    }
    for (uint32_t i = request->first_key + (uint32_t)spec->step;
         i < request->args_count && looks->further_count < KEYS_MOST - GROUP_MOST;
         i += (uint32_t)spec->step) {
        look.slot = slot_of_key(args[i]);
        look.hash = hash_bytes(args[i], node->keyspace->secret);
        look.has_element = false;
        looks->further_count++;
        look_at_key(node, look, looks);
    }
}

/* Finds command and keys of the connection's parsed requests, and looks at their slots. */
static void look_at_requests(const struct worker *worker, const struct connection *connection,
                             struct looks *looks) {
    struct request_list *list = connection->requests;
    const uint32_t end = request_list_batch_end(list);
    for (uint32_t i = list->next; i < end; i++) {
        struct request *request = &list->items[i];
        if (!request->is_known) {
            know(worker, connection, request);
        }
        if (request->first_key == 0) {
            continue;
        }
        const struct look look = {
            .connection = connection,
            .request = request,
            .hash = request->first_hash,
            .slot = request->first_slot,
            .has_element = request->command->command->element != 0,
        };
        look_at_key(worker->node, look, looks);
        if (UNLIKELY(!request->command->has_one_key)) {
            look_at_further_keys(worker->node, look, looks);
        }
    }
}

/* ---- elements ---- */

static bool have_one_key(const struct look *one, const struct look *other) {
    return one->request->first_hash == other->request->first_hash &&
           one->connection->database == other->connection->database;
}

/* Returns the entry of the request's key if the key has a large collection, otherwise NULL. */
static const struct entry *collection_of(const struct worker *worker, const struct look *look) {
    const struct request *request = look->request;
    struct span key = request_args(look->connection, request)[request->first_key];
    const struct store *store = keyspace_store(worker->node->keyspace, request->first_slot);
    const struct table_cell *cell = store_find(store, look->connection->database,
                                               request->first_slot, request->first_hash, key);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    return entry == NULL || !entry_kind_is_large(entry_kind(entry)) ? NULL : entry;
}

/* Prefetches the elements of collections, and the bits of Bloom filters. Only neighbouring requests
 * with the same key take part: for a single request, the key lookup costs what it saves. */
static void look_at_elements(const struct worker *worker, struct looks *looks) {
    const struct table *table = NULL;
    const struct bloom *bloom = NULL;
    looks->prospects_count = 0;
    for (uint32_t i = 0; i < looks->elements_count; i++) {
        const struct look *look = &looks->elements[i];
        if (i == 0 || !have_one_key(look - 1, look)) {
            bool has_next = i + 1 < looks->elements_count && have_one_key(look, look + 1);
            const struct entry *entry = has_next ? collection_of(worker, look) : NULL;
            table = entry == NULL ? NULL : type_of(entry)->table(entry);
            bloom = entry != NULL && value_type_of(entry) == VALUE_BLOOM ? bloom_of(entry) : NULL;
        }
        uint32_t index = look->request->command->command->element;
        if (table != NULL && index < look->request->args_count) {
            struct span name = request_args(look->connection, look->request)[index];
            looks->prospects[looks->prospects_count++] = (struct table_prospect){
                .table = table,
                .hash = fields_hash(
                    keyspace_store(worker->node->keyspace, look->request->first_slot), name)};
        } else if (bloom != NULL && index < look->request->args_count) {
            bloom_prefetch(bloom,
                           bloom_hash(bloom, request_args(look->connection, look->request)[index]));
        }
    }
    table_prefetch(looks->prospects, looks->prospects_count, FETCHED_ELEMENT_BYTES);
}

/* ---- the group ---- */

/* The heads of the entries are on their way, and tell how long each is. */
static void fetch_rest_of_entries(const struct looks *looks) {
    for (uint32_t i = 0; i < looks->prospects_count; i++) {
        const char *entry = looks->prospects[i].element;
        size_t bytes = entry == NULL ? 0 : entry_bytes(looks->prospects[i].element);
        bytes = bytes < FETCHED_ENTRY_BYTES_MAX ? bytes : FETCHED_ENTRY_BYTES_MAX;
        for (size_t end = bytes; end > FETCHED_HEAD_BYTES; end -= CACHE_LINE_BYTES) {
            __builtin_prefetch(entry + end - 1);
        }
    }
}

/* Fetches the buckets, entries and elements that were noted, and forgets them. */
static void fetch(const struct worker *worker, struct looks *looks) {
    table_prefetch(looks->prospects, looks->prospects_count, FETCHED_HEAD_BYTES);
    fetch_rest_of_entries(looks);
    if (looks->elements_count > 1) {
        look_at_elements(worker, looks);
    }
    looks->prospects_count = 0;
    looks->elements_count = 0;
}

/* Fetches for the requests whose stores are usable now. The others stay for later. */
static void fetch_usable(const struct worker *worker, struct looks *looks) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < looks->later_count; i++) {
        struct look look = looks->later[i];
        if (worker_has_slot(worker, look.slot)) {
            look_at_slot(worker->node, look, looks);
        } else {
            looks->later[kept++] = look;
        }
    }
    looks->later_count = kept;
    fetch(worker, looks);
}

/* Tables may be read only with the lock of their store. Takes the locks all together while no other
 * worker wants them, and otherwise one after the other. A busy store is left out. */
static void fetch_with_locks(struct worker *worker, struct looks *looks) {
    for (uint64_t left = looks->later_stores; left != 0; left &= left - 1) {
        if (locks_are_wanted(&worker->locks)) {
            fetch_usable(worker, looks);
            locks_release(worker);
        }
        locks_try(worker, UINT64_C(1) << locks_first(left));
    }
    fetch_usable(worker, looks);
}

void look_ahead(struct worker *worker, struct connection *const *group, uint32_t count) {
    struct looks looks;
    looks.prospects_count = 0;
    looks.elements_count = 0;
    looks.later_count = 0;
    looks.further_count = 0;
    looks.later_stores = 0;
    for (uint32_t i = 0; i < count; i++) {
        look_at_requests(worker, group[i], &looks);
    }
    if (LIKELY(looks.later_count == 0)) {
        fetch(worker, &looks);
    } else {
        fetch_with_locks(worker, &looks);
    }
}
