/* The indexes of one store, and the hooks through which the store reaches them.
 *
 * Only search_indexes_adopt() changes which indexes a database has. A flush empties them. A swap
 * empties them too, but keeps the old ones as spares in their keys' new database until the next
 * step, because the definitions usually follow the keys.
 */
#include "core/search/index/index_life.h"
#include "core/search/index/index_upkeep.h"
#include "core/search/index/indexer.h"

struct index_set {
    struct store_indexes base;
    struct search_index **indexes;
    size_t count;
    size_t next;     /* the index that the next step begins with */
    int64_t idle_ms; /* a step has nothing to do before this time of the store */
    struct indexer *indexer;
    struct cold_waker waker;
    enum index_memory memory;
};

static struct index_set *set_of(const struct store *store) {
    return (struct index_set *)store->indexes;
}

/* Returns the set after a change that may need a step. */
static struct index_set *set_woken(const struct store *store) {
    set_of(store)->idle_ms = INT64_MIN;
    return set_of(store);
}

static struct search_index *create(struct store *store, const struct index_wanted *wanted) {
    struct search_index *index = index_new(store, wanted);
    index->indexer = set_of(store)->indexer;
    index->waker = set_of(store)->waker;
    index->store_memory = set_of(store)->memory;
    index->serial = random_next(&store->random);
    return index;
}

/* Returns a new index with the same database and definition. */
static struct search_index *create_like(const struct search_index *index) {
    return create(index->store, &(struct index_wanted){.database = index->database,
                                                       .definition = index->definition});
}

static void drop_spares(struct index_set *set) {
    size_t kept = 0;
    for (size_t i = 0; i < set->count; i++) {
        if (set->indexes[i]->is_spare) {
            index_bury(set->indexes[i]);
        } else {
            set->indexes[kept++] = set->indexes[i];
        }
    }
    set->count = kept;
}

/* ---- hooks ---- */

static void after_key(const struct place *place, const struct key_change *change) {
    struct index_set *set = set_of(place->store);
    for (size_t i = 0; i < set->count; i++) {
        struct search_index *index = set->indexes[i];
        if (index->database == place->database &&
            index_definition_covers(index->definition, place->key)) {
            index_note_key(index, place, change);
            set->idle_ms = INT64_MIN;
        }
    }
}

static void after_slot(struct store *store, uint32_t database, uint16_t slot) {
    const struct index_set *set = set_woken(store);
    for (size_t i = 0; i < set->count; i++) {
        if (set->indexes[i]->database == database) {
            index_note_slot(set->indexes[i], slot);
        }
    }
}

static void after_flush(struct store *store, uint32_t database) {
    struct index_set *set = set_woken(store);
    for (size_t i = 0; i < set->count; i++) {
        struct search_index *old = set->indexes[i];
        if (old->database == database) {
            set->indexes[i] = create_like(old);
            set->indexes[i]->is_spare = old->is_spare;
            index_bury(old);
        }
    }
}

static void after_swap(struct store *store, uint32_t first, uint32_t second) {
    if (first == second) {
        return;
    }
    struct index_set *set = set_woken(store);
    drop_spares(set);
    set->indexes = memory_realloc(set->indexes, 2 * set->count * sizeof(struct search_index *));
    for (size_t i = 0, count = set->count; i < count; i++) {
        struct search_index *index = set->indexes[i];
        if (index->database == first || index->database == second) {
            set->indexes[set->count++] = create_like(index);
            index->database = index->database == first ? second : first;
            index->is_spare = true;
            index_follow_hiding(index);
        }
    }
}

static void after_hiding(struct store *store) {
    const struct index_set *set = set_woken(store);
    for (size_t i = 0; i < set->count; i++) {
        index_follow_hiding(set->indexes[i]);
    }
}

static bool relocate_all(struct store *store, struct relocation *relocation) {
    const struct index_set *set = set_of(store);
    for (uint64_t i = relocation_resume(relocation); i < set->count; i++) {
        if (!index_relocate(set->indexes[i], relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

static void drop_all(struct store *store) {
    struct index_set *set = set_of(store);
    for (size_t i = 0; i < set->count; i++) {
        index_bury(set->indexes[i]);
    }
    indexer_free(set->indexer);
    memory_free(set->indexes);
    memory_free(set);
    store->indexes = NULL;
}

static const struct index_hooks hooks = {
    .after_key = after_key,
    .after_slot = after_slot,
    .after_flush = after_flush,
    .after_swap = after_swap,
    .after_hiding = after_hiding,
    .relocate = relocate_all,
    .drop_all = drop_all,
};

/* ---- what search_index.h offers ---- */

/* Takes the first index that is as wanted out of the set, and leaves NULL. A spare comes before the
 * index that replaced another one. Returns NULL if there is none. */
static struct search_index *take_equal(struct index_set *set, const struct index_wanted *wanted) {
    for (size_t i = 0; i < set->count; i++) {
        struct search_index *index = set->indexes[i];
        if (index != NULL && index->database == wanted->database &&
            span_equal(index->definition->name, wanted->definition->name) &&
            span_equal(index->definition->source, wanted->definition->source)) {
            set->indexes[i] = NULL;
            index->is_spare = false;
            return index;
        }
    }
    return NULL;
}

void search_indexes_adopt(struct store *store, const struct index_wanted *wanted, size_t count) {
    if (count == 0) {
        if (store->indexes != NULL) {
            drop_all(store);
        }
        return;
    }
    if (store->indexes == NULL) {
        struct index_set *first = memory_alloc_zeroed(sizeof(*first));
        first->base.hooks = &hooks;
        first->indexer = indexer_new();
        store->indexes = &first->base;
    }
    struct index_set *set = set_woken(store);
    struct search_index **indexes = memory_alloc(count * sizeof(struct search_index *));
    for (size_t i = 0; i < count; i++) {
        ASSERT(wanted[i].database < store->database_count);
        indexes[i] = take_equal(set, &wanted[i]);
        indexes[i] = indexes[i] != NULL ? indexes[i] : create(store, &wanted[i]);
    }
    for (size_t i = 0; i < set->count; i++) {
        if (set->indexes[i] != NULL) {
            index_bury(set->indexes[i]);
        }
    }
    memory_free(set->indexes);
    set->indexes = indexes;
    set->count = count;
}

void search_indexes_set_waker(struct store *store, struct cold_waker waker) {
    struct index_set *set = set_of(store);
    if (set != NULL && set->waker.context != waker.context) {
        set->waker = waker;
        for (size_t i = 0; i < set->count; i++) {
            set->indexes[i]->waker = waker;
        }
    }
}

void search_indexes_set_memory(struct store *store, enum index_memory memory) {
    struct index_set *set = set_of(store);
    if (set != NULL && set->memory != memory) {
        set->memory = memory;
        for (size_t i = 0; i < set->count; i++) {
            set->indexes[i]->store_memory = memory;
        }
    }
}

bool search_indexes_step(struct store *store, int64_t *work_left) {
    struct index_set *set = set_of(store);
    if (set == NULL || store->now_ms < set->idle_ms) {
        return false;
    }
    drop_spares(set);
    const size_t first = set->next;
    bool has_work = false;
    set->idle_ms = INT64_MAX;
    for (size_t i = 0; i < set->count; i++) {
        struct search_index *index = set->indexes[(first + i) % set->count];
        bool is_settled = false;
        if (*work_left > 0) {
            is_settled = search_index_settle(index, store->now_ms, work_left);
            set->next = (first + i + 1) % set->count;
        }
        const int64_t work_ms = index_next_work_ms(index);
        has_work |= work_ms <= store->now_ms;
        /* An index that waits for the disk or for memory is looked at in every step. */
        const int64_t idle_ms = is_settled ? work_ms : INT64_MIN;
        set->idle_ms = idle_ms < set->idle_ms ? idle_ms : set->idle_ms;
    }
    return has_work;
}

struct search_index *search_index_find(const struct store *store, uint32_t database,
                                       struct span name) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        struct search_index *index = set->indexes[i];
        if (index->database == database && !index->is_spare &&
            span_equal(index->definition->name, name)) {
            return index;
        }
    }
    return NULL;
}

void search_indexes_count(const struct store *store, struct index_statistics *sum) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        search_index_count(set->indexes[i], sum);
    }
}

void search_indexes_visit(const struct store *store,
                          void (*visit)(void *context, uint32_t database,
                                        const struct search_index *index),
                          void *context) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; set != NULL && i < set->count; i++) {
        if (!set->indexes[i]->is_spare) {
            visit(context, set->indexes[i]->database, set->indexes[i]);
        }
    }
}
