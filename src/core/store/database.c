#include "core/store/database.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/units.h"

#define NO_SLOT_EXPIRY ((struct slot_expiry){.earliest_ms = STORE_NO_EARLIEST})

static_assert(2 * SLOTS - 1 < DATABASE_NO_INDEX, "hash_mask and the references have 16 bits");

/* ---- layout ---- */

static uint32_t group_count(const struct database *database) {
    return (database->slot_count + STORE_GROUP_SLOTS - 1U) / STORE_GROUP_SLOTS;
}

static size_t groups_bytes(const struct database *database) {
    const size_t words = database_is_dense(database) ? (database->slot_count + 63U) / 64 : 0;
    return sizeof(struct slot_groups) + words * sizeof(uint64_t);
}

/* Returns the number of elements in the arrays of tables and of expiry bounds. */
static uint32_t array_length(const struct database *database) {
    return database_is_dense(database) ? database->slot_count : database->sparse_capacity;
}

static size_t dense_bytes(const struct database *database) {
    return memory_round_up(database->slot_count * sizeof(struct table), CACHE_LINE_BYTES);
}

static size_t sparse_bytes(const struct database *database) {
    const size_t references = database->hash_mask + 1U + database->sparse_capacity;
    return database->sparse_capacity * sizeof(struct table) +
           references * sizeof(struct slot_reference);
}

/* Returns the number of the first sorted reference at or after the slot. */
static uint32_t sorted_seek(const struct database *database, uint32_t index) {
    const struct slot_reference *references = database_sorted(database);
    uint32_t low = 0;
    uint32_t high = database->sparse_count;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (references[middle].index < index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the number of keys in the slot of the sorted reference with this number. */
static uint32_t sorted_keys(const struct database *database, uint32_t number) {
    return database->tables[database_sorted(database)[number].position].element_count;
}

/* Returns that slot's expiry bound. The database must have `expiries`. */
static const struct slot_expiry *sorted_expiry(const struct database *database, uint32_t number) {
    return &database->expiries[database_sorted(database)[number].position];
}

/* ---- lifecycle ---- */

/* Allocates the sparse form. The hash table is at most two thirds full, so every search ends. */
static void allocate_sparse(struct database *database, uint32_t capacity) {
    ASSERT(capacity >= 1 && capacity <= database->slot_count);
    uint32_t cells = 2;
    while (2 * cells < 3 * capacity) {
        cells *= 2;
    }
    database->hash_mask = (uint16_t)(cells - 1);
    database->sparse_capacity = (uint16_t)capacity;
    database->tables = memory_alloc(sparse_bytes(database));
    database->hashed = (struct slot_reference *)&database->tables[capacity];
    memset(database->hashed, UINT8_MAX, cells * sizeof(struct slot_reference));
}

/* Returns an empty database with a capacity as for database_rebuild(). */
static struct database allocate(uint32_t slot_count, uint32_t capacity) {
    ASSERT(slot_count <= SLOTS);
    struct database database = {.slot_count = (uint16_t)slot_count,
                                .earliest_ms = STORE_NO_EARLIEST};
    if (capacity == DATABASE_DENSE) {
        database.tables = memory_alloc_aligned(CACHE_LINE_BYTES, dense_bytes(&database));
        memset(database.tables, 0, dense_bytes(&database));
    } else {
        allocate_sparse(&database, capacity < slot_count ? capacity : slot_count);
    }
    if (database_is_dense(&database) || database.sparse_capacity > STORE_GROUP_SLOTS) {
        database.groups = memory_alloc_zeroed(groups_bytes(&database));
        for (uint32_t i = 0; i < group_count(&database); i++) {
            database.groups->earliest_ms[i] = STORE_NO_EARLIEST;
        }
    }
    return database;
}

static void release(struct database *database) {
    memory_free(database->tables);
    memory_free(database->expiries);
    memory_free(database->groups);
}

struct database *database_new(uint32_t slot_count) {
    struct database *database = memory_alloc(sizeof(*database));
    *database = allocate(slot_count, 1);
    return database;
}

void database_free(struct database *database) {
    release(database);
    memory_free(database);
}

size_t database_bytes(const struct database *database) {
    return sizeof(*database) +
           (database_is_dense(database) ? dense_bytes(database) : sparse_bytes(database)) +
           (database->groups == NULL ? 0 : groups_bytes(database)) +
           (database->expiries == NULL ? 0 : array_length(database) * sizeof(struct slot_expiry));
}

size_t database_tables_bytes(const struct database *database) {
    const size_t by_keys = database->keys * TABLE_ELEMENT_BYTES;
    return database->buckets_bytes > by_keys ? database->buckets_bytes : by_keys;
}

uint32_t database_filled_slots(const struct database *database) {
    uint32_t count = 0;
    for (uint32_t i = 0; database_is_dense(database) && i * 64 < database->slot_count; i++) {
        count += (uint32_t)__builtin_popcountll(database->groups->non_empty[i]);
    }
    for (uint32_t i = 0; i < database->sparse_count; i++) {
        count += sorted_keys(database, i) > 0;
    }
    return count;
}

/* ---- one slot ---- */

/* Gives the slot the next position, and returns that. The sorted references must have a gap for the
 * slot at `number`. */
static uint32_t add_reference(struct database *database, uint32_t index, uint32_t number) {
    ASSERT(database->sparse_count < database->sparse_capacity);
    const struct slot_reference reference = {.index = (uint16_t)index,
                                             .position = database->sparse_count++};
    uint32_t probe = index;
    while (database->hashed[probe & database->hash_mask].index != DATABASE_NO_INDEX) {
        probe = database_next_probe(probe);
    }
    database->hashed[probe & database->hash_mask] = reference;
    database_sorted(database)[number] = reference;
    return reference.position;
}

struct table *database_add_table(struct database *database, uint32_t index) {
    ASSERT(index < database->slot_count);
    ASSERT(database->sparse_count < database->sparse_capacity);
    const uint32_t number = sorted_seek(database, index);
    struct slot_reference *gap = &database_sorted(database)[number];
    ASSERT(number == database->sparse_count || gap->index != index);
    memmove(gap + 1, gap, (database->sparse_count - number) * sizeof(*gap));
    struct table *table = &database->tables[add_reference(database, index, number)];
    *table = TABLE_EMPTY;
    return table;
}

static void allocate_expiries(struct database *database) {
    ASSERT(database->expiries == NULL);
    const uint32_t length = array_length(database);
    database->expiries = memory_alloc(length * sizeof(struct slot_expiry));
    for (uint32_t i = 0; i < length; i++) {
        database->expiries[i] = NO_SLOT_EXPIRY;
    }
}

/* Returns the position of a slot that has a table. */
static uint32_t position_of(const struct database *database, uint32_t index) {
    const struct table *table = database_table(database, index);
    ASSERT(table != NULL);
    return (uint32_t)(table - database->tables);
}

struct slot_expiry *database_add_expiries(struct database *database, uint32_t index) {
    allocate_expiries(database);
    return &database->expiries[position_of(database, index)];
}

static struct slot_content content_at(const struct database *database, uint32_t position) {
    return (struct slot_content){
        .table = database->tables[position],
        .expiry = database->expiries == NULL ? NO_SLOT_EXPIRY : database->expiries[position],
    };
}

/* Adds a whole table to the counts, or subtracts it if `sign` is -1. */
static inline void count_table(struct database *database, uint32_t index, const struct table *table,
                               int sign) {
    database->keys += (uint64_t)sign * table->element_count;
    database->buckets_bytes += (uint64_t)sign * table_buckets_bytes(table);
    if (database->groups == NULL) {
        return;
    }
    database->groups->keys[index / STORE_GROUP_SLOTS] += (uint32_t)sign * table->element_count;
    if (database_is_dense(database)) {
        uint64_t *word = &database->groups->non_empty[index / 64];
        const uint64_t bit = UINT64_C(1) << index % 64;
        *word = sign > 0 ? *word | bit : *word & ~bit;
    }
}

struct slot_content database_take_slot(struct database *database, uint32_t index) {
    const uint32_t position = position_of(database, index);
    const struct slot_content content = content_at(database, position);
    database->tables[position] = TABLE_EMPTY;
    if (database->expiries != NULL) {
        database->expiries[position] = NO_SLOT_EXPIRY;
    }
    count_table(database, index, &content.table, -1);
    database->volatile_keys -= content.expiry.volatile_count;
    database->expiring_hashes -= content.expiry.expiring_hashes;
    return content;
}

/* Copies content that has keys to a slot that has none. */
static inline void fill_slot(struct database *database, struct slot_reference slot,
                             const struct slot_content *content) {
    struct table *table = &database->tables[slot.position];
    *table = content->table;
    count_table(database, slot.index, table, 1);
    if (slot_expiry_is_empty(&content->expiry)) {
        return;
    }
    if (database->expiries == NULL) {
        allocate_expiries(database);
    }
    database->expiries[slot.position] = content->expiry;
    database->volatile_keys += content->expiry.volatile_count;
    database->expiring_hashes += content->expiry.expiring_hashes;
    database_lower_bounds(database, slot.index, content->expiry.earliest_ms);
}

void database_put_slot(struct database *database, uint32_t index,
                       const struct slot_content *content) {
    const struct slot_reference slot = {.index = (uint16_t)index,
                                        .position = (uint16_t)position_of(database, index)};
    ASSERT(database->tables[slot.position].element_count == 0);
    if (content->table.element_count > 0) {
        fill_slot(database, slot, content);
    }
}

/* ---- rebuilding ---- */

/* Copies a slot that has keys. The target must have only earlier slots so far. */
static inline void copy_slot(const struct database *source, struct slot_reference slot,
                             struct database *target) {
    const struct slot_content content = content_at(source, slot.position);
    slot.position = database_is_dense(target)
                        ? slot.index
                        : (uint16_t)add_reference(target, slot.index, target->sparse_count);
    fill_slot(target, slot, &content);
}

void database_rebuild(struct database *database, uint32_t capacity) {
    struct database target = allocate(database->slot_count, capacity);
    for (uint32_t i = 0;
         database_is_dense(database) && (i = database_next_slot(database, i)) < SLOTS; i++) {
        copy_slot(database, (struct slot_reference){.index = (uint16_t)i, .position = (uint16_t)i},
                  &target);
    }
    for (uint32_t i = 0; i < database->sparse_count; i++) {
        if (sorted_keys(database, i) > 0) {
            copy_slot(database, database_sorted(database)[i], &target);
        }
    }
    ASSERT(target.keys == database->keys);
    ASSERT(target.buckets_bytes == database->buckets_bytes);
    ASSERT(target.volatile_keys == database->volatile_keys);
    ASSERT(target.expiring_hashes == database->expiring_hashes);
    release(database);
    *database = target;
}

/* ---- searches ---- */

/* Returns the first slot at or after `index` whose bit is set in both bitmaps. */
static uint32_t next_common_bit(const struct database *database, const uint64_t *one,
                                const uint64_t *other, uint32_t index) {
    for (; index < database->slot_count; index = (index / 64 + 1) * 64) {
        const uint64_t word = (one[index / 64] & other[index / 64]) >> index % 64;
        if (word != 0) {
            return index + (uint32_t)__builtin_ctzll(word);
        }
    }
    return SLOTS;
}

uint32_t database_next_slot(const struct database *database, uint32_t index) {
    if (database_is_dense(database)) {
        const uint64_t *non_empty = database->groups->non_empty;
        return next_common_bit(database, non_empty, non_empty, index);
    }
    for (uint32_t i = sorted_seek(database, index); i < database->sparse_count; i++) {
        if (sorted_keys(database, i) > 0) {
            return database_sorted(database)[i].index;
        }
    }
    return SLOTS;
}

uint32_t database_next_slot_of(const struct database *database, const uint64_t *bitmap,
                               uint32_t index) {
    if (database_is_dense(database)) {
        return next_common_bit(database, database->groups->non_empty, bitmap, index);
    }
    /* The two sets take turns, so that each skips the gaps of the other. */
    while ((index = database_next_slot(database, index)) < SLOTS &&
           (bitmap[index / 64] >> index % 64 & 1) == 0) {
        index = next_common_bit(database, bitmap, bitmap, index);
    }
    return index;
}

void database_mark_filled_slots(const struct database *database, struct slot_set *indexes) {
    for (uint32_t i = 0; database_is_dense(database) && i * 64 < database->slot_count; i++) {
        bytes_store_u64(&indexes->bits[i * sizeof(uint64_t)], database->groups->non_empty[i]);
    }
    for (uint32_t i = 0; i < database->sparse_count; i++) {
        if (sorted_keys(database, i) > 0) {
            slot_set_add(indexes, database_sorted(database)[i].index);
        }
    }
}

/* Returns the first slot with volatile keys from `index` to the end of its group. */
static uint32_t next_volatile_in_group(const struct database *database, uint32_t index) {
    const uint32_t end = database_group_end(database, index);
    if (database_is_dense(database)) {
        while (index < end && database->expiries[index].volatile_count == 0) {
            index++;
        }
        return index < end ? index : SLOTS;
    }
    for (uint32_t i = sorted_seek(database, index);
         i < database->sparse_count && database_sorted(database)[i].index < end; i++) {
        if (sorted_expiry(database, i)->volatile_count > 0) {
            return database_sorted(database)[i].index;
        }
    }
    return SLOTS;
}

uint32_t database_next_volatile_slot(const struct database *database, uint32_t index) {
    uint32_t found = SLOTS;
    for (; database->volatile_keys > 0 && found == SLOTS && index < database->slot_count;
         index = database_group_end(database, index)) {
        if (database_group_earliest_ms(database, index) != STORE_NO_EARLIEST) {
            found = next_volatile_in_group(database, index);
        }
    }
    return found;
}

uint32_t database_slot_of_rank(const struct database *database, uint64_t rank) {
    ASSERT(rank < database->keys);
    uint32_t group = 0;
    while (database->groups != NULL && rank >= database->groups->keys[group]) {
        rank -= database->groups->keys[group++];
    }
    uint32_t index = group * STORE_GROUP_SLOTS;
    if (database_is_dense(database)) {
        struct database_walk walk = {.next = index / 64};
        ASSERT(database->groups != NULL);
        for (;;) {
            const struct table *table = database_walk_next(database, &walk);
            ASSERT(table != NULL);
            if (rank < table->element_count) {
                return walk.index;
            }
            rank -= table->element_count;
        }
    }
    uint32_t number = group == 0 ? 0 : sorted_seek(database, index);
    while (rank >= sorted_keys(database, number)) {
        rank -= sorted_keys(database, number++);
    }
    return database_sorted(database)[number].index;
}

/* ---- groups ---- */

uint32_t database_group_end(const struct database *database, uint32_t index) {
    const uint32_t end = (index / STORE_GROUP_SLOTS + 1) * STORE_GROUP_SLOTS;
    return database->groups != NULL && end < database->slot_count ? end : database->slot_count;
}

uint32_t database_next_due_slot(const struct database *database, uint32_t index, int64_t now_ms) {
    const uint32_t end = database_group_end(database, index);
    if (database->expiries == NULL) {
        return SLOTS;
    }
    if (database_is_dense(database)) {
        for (; index < end; index++) {
            if (database->expiries[index].earliest_ms <= now_ms) {
                return index;
            }
        }
        return SLOTS;
    }
    for (uint32_t i = sorted_seek(database, index);
         i < database->sparse_count && database_sorted(database)[i].index < end; i++) {
        if (sorted_expiry(database, i)->earliest_ms <= now_ms) {
            return database_sorted(database)[i].index;
        }
    }
    return SLOTS;
}

static int64_t earlier(int64_t one_ms, int64_t other_ms) {
    return one_ms < other_ms ? one_ms : other_ms;
}

void database_tighten_group(struct database *database, uint32_t index) {
    const uint32_t first = database->groups == NULL ? 0 : index - index % STORE_GROUP_SLOTS;
    const uint32_t end = database_group_end(database, index);
    int64_t earliest_ms = STORE_NO_EARLIEST;
    if (database_is_dense(database)) {
        for (uint32_t i = first; database->expiries != NULL && i < end; i++) {
            earliest_ms = earlier(earliest_ms, database->expiries[i].earliest_ms);
        }
    } else if (database->expiries != NULL) {
        for (uint32_t i = sorted_seek(database, first);
             i < database->sparse_count && database_sorted(database)[i].index < end; i++) {
            earliest_ms = earlier(earliest_ms, sorted_expiry(database, i)->earliest_ms);
        }
    }
    if (database->groups == NULL) {
        database->earliest_ms = earliest_ms;
    } else {
        database->groups->earliest_ms[index / STORE_GROUP_SLOTS] = earliest_ms;
    }
}

void database_tighten(struct database *database) {
    if (database->groups == NULL) {
        return;
    }
    database->earliest_ms = STORE_NO_EARLIEST;
    for (uint32_t i = 0; i < group_count(database); i++) {
        database->earliest_ms = earlier(database->earliest_ms, database->groups->earliest_ms[i]);
    }
}
