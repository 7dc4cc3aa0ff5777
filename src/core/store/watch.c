#include "core/store/watch.h"

#include "base/hash/hash.h"
#include "base/relocation.h"

struct sought {
    uint32_t database;
    struct span key;
};

static struct span key_of(const struct watch *watch) {
    return span_of(watch->key, watch->key_length);
}

static bool equal(const void *element, const void *wanted) {
    const struct watch *watch = element;
    const struct sought *sought = wanted;
    return watch->database == sought->database && span_equal(key_of(watch), sought->key);
}

static uint64_t hash_of(uint32_t database, struct span key, uint64_t secret) {
    return hash_bytes(key, secret ^ (uint64_t)database << 32);
}

static uint64_t element_hash(const void *element, const void *context) {
    const struct watch *watch = element;
    const struct watch_table *watches = context;
    return hash_of(watch->database, key_of(watch), watches->secret);
}

static struct table_cell *find(const struct watch_table *watches, uint32_t database,
                               struct span key) {
    struct sought sought = {.database = database, .key = key};
    return table_find(&watches->table, hash_of(database, key, watches->secret), equal, &sought);
}

static void take_steps(struct watch_table *watches, struct heap *heap) {
    struct table_elements elements = {.hash = element_hash, .context = watches};
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(&watches->table); i++) {
        table_step(&watches->table, heap, &elements);
    }
}

void watch_table_init(struct watch_table *watches, uint64_t secret) {
    *watches = (struct watch_table){.table = TABLE_EMPTY, .secret = secret};
    list_init(&watches->ready);
}

static bool leave_in_place(struct table_cell *cell, struct relocation *relocation, void *context) {
    (void)cell;
    (void)context;
    relocation_spend(relocation, 1);
    return true;
}

bool watch_table_relocate(struct watch_table *watches, struct relocation *relocation) {
    return table_relocate(&watches->table, relocation, leave_in_place, NULL);
}

/* Adds a watcher, or returns NULL if there is no memory. Waiting clients point to the watch, so it
 * cannot move. It is allocated outside the heap's slabs, which it would keep from being freed. */
static struct watch *hold(struct watch_table *watches, struct heap *heap, uint32_t database,
                          struct span key) {
    const uint64_t hash = hash_of(database, key, watches->secret);
    const struct table_cell *cell =
        table_find(&watches->table, hash, equal, &(struct sought){database, key});
    if (cell != NULL) {
        struct watch *watch = table_cell_element(*cell);
        watch->watchers++;
        return watch;
    }
    size_t bytes_before = heap->used_bytes;
    struct watch *watch =
        key.length > UINT32_MAX ? NULL : memory_try_alloc(sizeof(*watch) + key.length);
    if (watch == NULL) {
        return NULL;
    }
    heap_account(heap, memory_block_bytes(watch));
    *watch = (struct watch){
        .version = ++watches->last_version,
        .watchers = 1,
        .database = database,
        .key_length = (uint32_t)key.length,
    };
    memcpy(watch->key, key.bytes, key.length);
    list_init(&watch->queue);
    list_init(&watch->ready);
    table_insert(&watches->table, heap, hash, watch);
    take_steps(watches, heap);
    watches->heap_bytes += heap->used_bytes - bytes_before;
    return watch;
}

uint64_t watch_add(struct watch_table *watches, struct heap *heap, uint32_t database,
                   struct span key) {
    struct watch *watch = hold(watches, heap, database, key);
    if (watch == NULL) {
        return WATCH_NO_MEMORY;
    }
    watches->watched_keys += watch->readers++ == 0;
    return watch->version;
}

/* Frees the watch in this cell, which has no watchers left. */
static void remove_watch(struct watch_table *watches, struct heap *heap, uint64_t hash,
                         struct table_cell *cell) {
    struct watch *watch = table_cell_element(*cell);
    ASSERT(watch->watchers == 0);
    size_t bytes_before = heap->used_bytes;
    table_remove(&watches->table, heap, hash, cell);
    list_remove(&watch->ready);
    heap_unaccount(heap, memory_block_bytes(watch));
    memory_free(watch);
    take_steps(watches, heap);
    watches->heap_bytes += heap->used_bytes - bytes_before;
}

void watch_release(struct watch_table *watches, struct heap *heap, struct watch *watch) {
    if (--watch->watchers == 0) {
        const uint64_t hash = element_hash(watch, watches);
        struct sought sought = {.database = watch->database, .key = key_of(watch)};
        remove_watch(watches, heap, hash, table_find(&watches->table, hash, equal, &sought));
    }
}

void watch_drop(struct watch_table *watches, struct heap *heap, uint32_t database,
                struct span key) {
    const uint64_t hash = hash_of(database, key, watches->secret);
    struct table_cell *cell =
        table_find(&watches->table, hash, equal, &(struct sought){database, key});
    ASSERT(cell != NULL);
    struct watch *watch = table_cell_element(*cell);
    ASSERT(watch->readers > 0);
    watches->watched_keys -= --watch->readers == 0;
    if (--watch->watchers == 0) {
        remove_watch(watches, heap, hash, cell);
    }
}

static const struct watch *watch_of(const struct watch_table *watches, uint32_t database,
                                    struct span key) {
    const struct table_cell *cell = find(watches, database, key);
    ASSERT(cell != NULL);
    return table_cell_element(*cell);
}

uint64_t watch_version(const struct watch_table *watches, uint32_t database, struct span key) {
    return watch_of(watches, database, key)->version;
}

void watch_keep_warm(struct watch_table *watches, uint32_t database, struct span key) {
    const struct table_cell *cell = find(watches, database, key);
    ASSERT(cell != NULL);
    ((struct watch *)table_cell_element(*cell))->keeps_warm = true;
}

bool watch_is_kept_warm(const struct watch_table *watches, uint32_t database, struct span key) {
    const struct table_cell *cell = find(watches, database, key);
    const struct watch *watch = cell == NULL ? NULL : table_cell_element(*cell);
    return watch != NULL && (watch->keeps_warm || !list_is_empty(&watch->queue));
}

uint64_t watch_writes(const struct watch_table *watches, uint32_t database, struct span key) {
    return watch_of(watches, database, key)->touches;
}

static void make_ready(struct watch_table *watches, struct watch *watch) {
    if (list_is_empty(&watch->queue) || list_is_linked(&watch->ready)) {
        return;
    }
    watch->order = watches->counter == NULL ? 0 : atomic_fetch_add(watches->counter, 1);
    list_push_back(&watches->ready, &watch->ready);
    if (watches->alarm != NULL) {
        *watches->alarm = true;
    }
}

/* Counts a write to the watched key, and tells its watchers and its queue as `touch` says. */
static void touch_one(struct watch_table *watches, struct watch *watch, unsigned touch) {
    watch->touches++;
    if ((touch & WATCH_CHANGES) != 0) {
        watch->version = ++watches->last_version;
    }
    if ((touch & WATCH_READIES) != 0) {
        make_ready(watches, watch);
    }
}

void watch_touch(struct watch_table *watches, uint32_t database, struct span key, unsigned touch) {
    const struct table_cell *cell = find(watches, database, key);
    if (cell != NULL) {
        touch_one(watches, table_cell_element(*cell), touch);
    }
}

struct database_touch {
    struct watch_table *watches;
    uint32_t database;
    bool (*is_touched)(uint32_t database, struct span key, void *context);
    void *context;
};

static void touch_visit(void *element, void *context) {
    struct watch *watch = element;
    const struct database_touch *touch = context;
    if (watch->database == touch->database &&
        touch->is_touched(watch->database, key_of(watch), touch->context)) {
        touch_one(touch->watches, watch, WATCH_ALL);
    }
}

void watch_touch_database(struct watch_table *watches, uint32_t database,
                          bool (*is_touched)(uint32_t database, struct span key, void *context),
                          void *context) {
    struct database_touch touch = {
        .watches = watches, .database = database, .is_touched = is_touched, .context = context};
    uint64_t position = 0;
    do {
        position = table_scan(&watches->table, position, touch_visit, &touch);
    } while (position != 0);
}

/* ---- queues ---- */

bool watch_join(struct watch_table *watches, struct heap *heap, uint32_t database, struct span key,
                struct watch_place *place) {
    place->watch = hold(watches, heap, database, key);
    if (place->watch == NULL) {
        return false;
    }
    struct watch *watch = place->watch;
    watches->queues += list_is_empty(&watch->queue);
    watches->removal_queues += place->minds_removal && watch->removals == 0;
    watch->removals += place->minds_removal;
    list_push_back(&watch->queue, &place->link);
    return true;
}

void watch_leave(struct watch_table *watches, struct heap *heap, struct watch_place *place) {
    struct watch *watch = place->watch;
    place->watch = NULL;
    list_remove(&place->link);
    watch->removals -= place->minds_removal;
    watches->removal_queues -= place->minds_removal && watch->removals == 0;
    watches->queues -= list_is_empty(&watch->queue);
    watch_release(watches, heap, watch);
}

struct watch *watch_take_ready(struct watch_table *watches) {
    struct list *link = list_pop_front(&watches->ready);
    if (link == NULL) {
        return NULL;
    }
    struct watch *watch = LIST_ENTRY(link, struct watch, ready);
    watch->watchers++;
    return watch;
}

void watch_return_ready(struct watch_table *watches, struct watch *watch) {
    list_remove(&watch->ready);
    list_push_front(&watches->ready, &watch->ready);
}

static void ready_visit(void *element, void *context) {
    make_ready(context, element);
}

void watch_ready_all(struct watch_table *watches) {
    uint64_t position = 0;
    do {
        position = table_scan(&watches->table, position, ready_visit, watches);
    } while (position != 0);
}
