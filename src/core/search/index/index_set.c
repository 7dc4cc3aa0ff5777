/* The indexes of one store, and the hooks through which the store reaches them.
 *
 * Only search_indexes_adopt() changes which indexes a database has. A flush empties them. A swap
 * empties them too, but keeps the old ones as spares in their keys' new database until the next
 * step, because the definitions usually follow the keys.
 *
 * A write, a search and a step of housekeeping visit only the indexes that they concern.
 */
#include "base/compare.h"
#include "core/search/index/index_group.h"
#include "core/search/index/index_life.h"
#include "core/search/index/index_upkeep.h"
#include "core/search/index/indexer.h"

#include <stdlib.h>

struct index_set {
    struct store_indexes base;
    struct index_shared shared;
    struct indexer *indexer;
    struct index_group **groups; /* sorted by database */
    size_t count;
    bool has_spares;
    struct list timed; /* the indexes that are not awake, but have rows that will be due */
    int64_t due_ms;    /* none of these rows is due before this time */
};

static struct index_set *set_of(const struct store *store) {
    return (struct index_set *)store->indexes;
}

/* ---- groups ---- */

/* Returns the position of the first group whose database is not less than this one. */
static size_t group_position(const struct index_set *set, uint32_t database) {
    size_t low = 0;
    for (size_t high = set->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (set->groups[middle]->database < database) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct index_group *find_group(const struct index_set *set, uint32_t database) {
    const size_t position = group_position(set, database);
    return position < set->count && set->groups[position]->database == database
               ? set->groups[position]
               : nullptr;
}

static struct index_group *obtain_group(struct store *store, uint32_t database) {
    struct index_set *set = set_of(store);
    const size_t position = group_position(set, database);
    if (find_group(set, database) == nullptr) {
        constexpr size_t cell_bytes = sizeof(struct index_group *);
        set->groups = memory_realloc(set->groups, (set->count + 1) * cell_bytes);
        memmove(&set->groups[position + 1], &set->groups[position],
                (set->count++ - position) * cell_bytes);
        set->groups[position] = index_group_new(store, database);
    }
    return set->groups[position];
}

static void free_empty_groups(struct index_set *set) {
    size_t kept = 0;
    for (size_t i = 0; i < set->count; i++) {
        if (set->groups[i]->count == 0) {
            index_group_free(set->groups[i]);
        } else {
            set->groups[kept++] = set->groups[i];
        }
    }
    set->count = kept;
}

/* Returns a new index, which the caller adds to the group. */
static struct search_index *create(struct index_group *group, struct index_definition *definition) {
    struct index_set *set = set_of(group->store);
    struct search_index *index = index_new(group, definition);
    index->indexer = set->indexer;
    index->shared = &set->shared;
    index->serial = random_next(&group->store->random);
    index_group_fill(group, index);
    return index;
}

/* Buries the group's indexes from this position on, except for those that have been taken. */
static void bury_from(struct index_group *group, size_t first) {
    for (size_t i = first; i < group->count; i++) {
        if (group->indexes[i] != nullptr) {
            index_bury(group->indexes[i]);
        }
    }
    group->count = first;
    group->named_count = SMALLER(group->named_count, first);
}

static void drop_spares(struct index_set *set) {
    if (!set->has_spares) {
        return;
    }
    set->has_spares = false;
    for (size_t i = 0; i < set->count; i++) {
        bury_from(set->groups[i], set->groups[i]->named_count);
        index_group_note_members(set->groups[i]);
    }
    free_empty_groups(set);
}

/* ---- hooks ---- */

static void after_key(const struct place *place, const struct key_change *change) {
    struct index_group *group = find_group(set_of(place->store), place->database);
    if (group == nullptr) {
        return;
    }
    for (const struct prefix_entry *entry = index_group_covering(group, place->key);
         entry != nullptr; entry = entry->next) {
        index_note_key(entry->index, place, change);
    }
}

static void after_slot(struct store *store, uint32_t database, uint16_t slot) {
    struct index_group *group = find_group(set_of(store), database);
    if (group != nullptr) {
        index_group_note_slot(group, slot);
    }
}

static void after_flush(struct store *store, uint32_t database) {
    struct index_group *group = find_group(set_of(store), database);
    if (group == nullptr) {
        return;
    }
    for (size_t i = 0; i < group->count; i++) {
        struct search_index *old = group->indexes[i];
        group->indexes[i] = create(group, old->definition);
        index_bury(old);
    }
    index_group_note_members(group);
}

/* Makes the group's indexes spares, and gives it new ones with the definitions of `others`. */
static void replace_named(struct index_group *group, struct search_index *const *others,
                          size_t count) {
    struct search_index **indexes =
        memory_alloc((count + group->count + 1) * sizeof(struct search_index *));
    for (size_t i = 0; i < count; i++) {
        indexes[i] = create(group, others[i]->definition);
    }
    for (size_t i = 0; i < group->count; i++) {
        indexes[count + i] = group->indexes[i];
        indexes[count + i]->database = group->database;
    }
    group->indexes = indexes;
    group->named_count = count;
    group->count += count;
    index_group_note_members(group);
    index_group_follow_hiding(group);
}

static void after_swap(struct store *store, uint32_t first, uint32_t second) {
    struct index_set *set = set_of(store);
    if (first == second) {
        return;
    }
    drop_spares(set);
    struct index_group *one = obtain_group(store, first);
    struct index_group *other = obtain_group(store, second);
    const size_t positions[] = {group_position(set, first), group_position(set, second)};
    set->groups[positions[0]] = other;
    set->groups[positions[1]] = one;
    one->database = second;
    other->database = first;
    struct search_index **old[] = {one->indexes, other->indexes};
    const size_t counts[] = {one->count, other->count};
    replace_named(one, old[1], counts[1]);
    replace_named(other, old[0], counts[0]);
    memory_free(old[0]);
    memory_free(old[1]);
    set->has_spares = true;
}

static void after_hiding(struct store *store) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; i < set->count; i++) {
        index_group_follow_hiding(set->groups[i]);
    }
}

static bool relocate_group(const struct index_group *group, struct relocation *relocation) {
    for (uint64_t i = relocation_resume(relocation); i < group->count; i++) {
        if (!index_relocate(group->indexes[i], relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

static bool relocate_all(struct store *store, struct relocation *relocation) {
    const struct index_set *set = set_of(store);
    for (uint64_t i = relocation_resume(relocation); i < set->count; i++) {
        if (!relocate_group(set->groups[i], relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

static void drop_all(struct store *store) {
    struct index_set *set = set_of(store);
    for (size_t i = 0; i < set->count; i++) {
        bury_from(set->groups[i], 0);
    }
    free_empty_groups(set);
    indexer_free(set->indexer);
    memory_free(set->groups);
    memory_free(set);
    store->indexes = nullptr;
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

/* ---- adoption ---- */

/* Advances through indexes that are sorted by name, up to the position `end`. If one has this
 * definition, takes it out of the group and returns it. Otherwise returns null. */
static struct search_index *take_equal(struct index_group *group, size_t *next, size_t end,
                                       const struct index_definition *definition) {
    for (; *next < end; ++*next) {
        struct search_index *index = group->indexes[*next];
        const bool is_same = index->definition == definition;
        const int order = is_same ? 0 : span_compare(index->definition->name, definition->name);
        if (order > 0) {
            break;
        }
        if (is_same || (order == 0 && span_equal(index->definition->source, definition->source))) {
            group->indexes[(*next)++] = nullptr;
            return index;
        }
    }
    return nullptr;
}

/* A spare is preferred, because it has the rows of the keys that are now in the database. */
static void adopt_in_group(struct index_group *group, const struct index_wanted *wanted,
                           size_t count) {
    struct search_index **indexes = memory_alloc((count + 1) * sizeof(struct search_index *));
    size_t named = 0;
    size_t spare = group->named_count;
    for (size_t i = 0; i < count; i++) {
        struct index_definition *definition = wanted[i].definition;
        ASSERT(i == 0 || span_compare(wanted[i - 1].definition->name, definition->name) < 0);
        indexes[i] = take_equal(group, &spare, group->count, definition);
        if (indexes[i] == nullptr) {
            indexes[i] = take_equal(group, &named, group->named_count, definition);
        }
        if (indexes[i] == nullptr) {
            indexes[i] = create(group, definition);
        }
    }
    bury_from(group, 0);
    memory_free(group->indexes);
    group->indexes = indexes;
    group->count = group->named_count = count;
    index_group_note_members(group);
}

void search_indexes_adopt(struct store *store, const struct index_wanted *wanted, size_t count) {
    if (count == 0) {
        if (store->indexes != nullptr) {
            drop_all(store);
        }
        return;
    }
    if (store->indexes == nullptr) {
        struct index_set *first = memory_alloc(sizeof(*first));
        *first =
            (struct index_set){.base.hooks = &hooks, .indexer = indexer_new(), .due_ms = INT64_MAX};
        list_init(&first->shared.awake);
        list_init(&first->timed);
        store->indexes = &first->base;
    }
    struct index_set *set = set_of(store);
    for (size_t i = 0; i < count; i++) {
        ASSERT(wanted[i].database < store->database_count);
        if (i == 0 || wanted[i].database != wanted[i - 1].database) {
            obtain_group(store, wanted[i].database);
        }
    }
    size_t end = 0;
    for (size_t i = 0; i < set->count; i++) {
        const size_t first = end;
        while (end < count && wanted[end].database == set->groups[i]->database) {
            end++;
        }
        adopt_in_group(set->groups[i], wanted + first, end - first);
    }
    ASSERT(end == count);
    set->has_spares = false;
    free_empty_groups(set);
}

/* ---- housekeeping ---- */

void search_indexes_set_waker(struct store *store, struct cold_waker waker) {
    if (store->indexes != nullptr) {
        set_of(store)->shared.waker = waker;
    }
}

void search_indexes_set_memory(struct store *store, enum index_memory memory) {
    if (store->indexes != nullptr) {
        set_of(store)->shared.memory = memory;
    }
}

static void wake_due(struct index_set *set, int64_t now_ms) {
    set->due_ms = INT64_MAX;
    for (struct list *link = set->timed.next; link != &set->timed;) {
        struct search_index *index = LIST_ENTRY(link, struct search_index, link);
        const int64_t due_ms = index_first_due_ms(index);
        link = link->next;
        if (due_ms <= now_ms) {
            index_wake(index);
        } else {
            set->due_ms = SMALLER(set->due_ms, due_ms);
        }
    }
}

/* Steps ignore an idle index, which is in no list, until it changes or a row is due. */
static void suspend(struct index_set *set, struct search_index *index) {
    const int64_t due_ms = index_first_due_ms(index);
    index->is_awake = false;
    if (due_ms != INT64_MAX) {
        list_push_back(&set->timed, &index->link);
        set->due_ms = SMALLER(set->due_ms, due_ms);
    }
}

/* The indexes take turns. One that waits for the disk or for memory stays awake. */
bool search_indexes_step(struct store *store, int64_t *work_left) {
    struct index_set *set = set_of(store);
    if (set == nullptr) {
        return false;
    }
    set->shared.steps++;
    drop_spares(set);
    if (store->now_ms >= set->due_ms) {
        wake_due(set, store->now_ms);
    }
    struct list waiting;
    list_init(&waiting);
    while (*work_left > 0 && !list_is_empty(&set->shared.awake)) {
        struct search_index *index =
            LIST_ENTRY(list_pop_front(&set->shared.awake), struct search_index, link);
        if (index_maintain(index, work_left)) {
            suspend(set, index);
        } else {
            list_push_back(*work_left > 0 ? &waiting : &set->shared.awake, &index->link);
        }
    }
    const bool has_work = !list_is_empty(&set->shared.awake);
    while (!list_is_empty(&waiting)) {
        list_push_back(&set->shared.awake, list_pop_front(&waiting));
    }
    return has_work;
}

/* ---- lookups ---- */

static int compare_name(const void *name, const void *index) {
    return span_compare(*(const struct span *)name,
                        (*(struct search_index *const *)index)->definition->name);
}

struct search_index *search_index_find(const struct store *store, uint32_t database,
                                       struct span name) {
    const struct index_group *group =
        store->indexes == nullptr ? nullptr : find_group(set_of(store), database);
    if (group == nullptr) {
        return nullptr;
    }
    struct search_index *const *found = bsearch(&name, group->indexes, group->named_count,
                                                sizeof(struct search_index *), compare_name);
    return found == nullptr ? nullptr : *found;
}

void search_indexes_count(const struct store *store, struct index_statistics *sum) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; set != nullptr && i < set->count; i++) {
        for (size_t j = 0; j < set->groups[i]->count; j++) {
            search_index_count(set->groups[i]->indexes[j], sum);
        }
    }
}

void search_indexes_visit(const struct store *store,
                          void (*visit)(void *context, uint32_t database,
                                        const struct search_index *index),
                          void *context) {
    const struct index_set *set = set_of(store);
    for (size_t i = 0; set != nullptr && i < set->count; i++) {
        const struct index_group *group = set->groups[i];
        for (size_t j = 0; j < group->named_count; j++) {
            visit(context, group->database, group->indexes[j]);
        }
    }
}
