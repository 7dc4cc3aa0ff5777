#include "base/structures/table.h"

#include "base/memory.h"
#include "base/relocation.h"
#include "base/structures/table_order.h"
#include "base/units.h"

#include <string.h>

#define BUCKET_BYTES sizeof(struct table_bucket)
#define SEGMENT_BUCKETS (UINT32_C(1) << TABLE_SEGMENT_BITS)
#define SEGMENT_STEP_BUCKETS (SEGMENT_BUCKETS / 4)
#define GROUP_SEGMENTS (UINT32_C(1) << TABLE_GROUP_BITS)
#define CHILD_CELLS_MIN 2

static_assert(sizeof(struct table_bucket) == CACHE_LINE_BYTES, "a bucket is a cache line");
static_assert(TABLE_SHORT_BUCKET_BYTES == 16, "table_matches() reads this much");
static_assert(sizeof(struct table) == 16, "slot headers are small");

struct group {
    void *segments[GROUP_SEGMENTS];
};

struct directory {
    uint32_t groups_capacity;
    struct group *groups[];
};

/* ---- where buckets are ---- */

struct table_bucket *table_directory_bucket(const struct table *table, uint32_t index) {
    const struct directory *directory = table->root;
    const struct group *group = directory->groups[index >> (TABLE_SEGMENT_BITS + TABLE_GROUP_BITS)];
    struct table_bucket *segment =
        group->segments[(index >> TABLE_SEGMENT_BITS) & (GROUP_SEGMENTS - 1)];
    return segment + (index & (SEGMENT_BUCKETS - 1));
}

static size_t directory_bytes(uint32_t groups) {
    return sizeof(struct directory) + groups * sizeof(struct group *);
}

static void directory_begin(struct table *table, struct heap *heap) {
    struct group *group = heap_alloc(heap, sizeof(struct group));
    group->segments[0] = table->root;
    struct directory *directory = heap_alloc(heap, directory_bytes(1));
    directory->groups_capacity = 1;
    directory->groups[0] = group;
    table->root = directory;
}

static void directory_end(struct table *table, struct heap *heap) {
    struct directory *directory = table->root;
    struct group *group = directory->groups[0];
    table->root = group->segments[0];
    heap_free(heap, group, sizeof(struct group));
    heap_free(heap, directory, directory_bytes(directory->groups_capacity));
}

/* Begins the segment whose first bucket has number `index`, without room for a bucket yet. */
static void segment_add(struct table *table, struct heap *heap, uint32_t index) {
    struct directory *directory = table->root;
    uint32_t group_index = index >> (TABLE_SEGMENT_BITS + TABLE_GROUP_BITS);
    if (group_index == directory->groups_capacity) {
        uint32_t capacity = directory->groups_capacity * 2;
        directory = heap_realloc(heap, directory, directory_bytes(directory->groups_capacity),
                                 directory_bytes(capacity));
        directory->groups_capacity = capacity;
        table->root = directory;
    }
    uint32_t segment_index = (index >> TABLE_SEGMENT_BITS) & (GROUP_SEGMENTS - 1);
    if (segment_index == 0) {
        directory->groups[group_index] = heap_alloc(heap, sizeof(struct group));
    }
    directory->groups[group_index]->segments[segment_index] = NULL;
}

/* Where the address of the array is kept that has bucket number `index`. */
static void **segment_of(struct table *table, uint32_t index) {
    if (index < TABLE_FLAT_BUCKETS) {
        return &table->root;
    }
    struct directory *directory = table->root;
    struct group *group = directory->groups[index >> (TABLE_SEGMENT_BITS + TABLE_GROUP_BITS)];
    return &group->segments[(index >> TABLE_SEGMENT_BITS) & (GROUP_SEGMENTS - 1)];
}

/* Returns the size that the table's last array has with so many buckets. Beyond the flat array, it
 * changes in a few large steps, which waste little compared with the full segments. */
static size_t last_segment_bytes(const struct table *table, uint32_t bucket_count) {
    if (bucket_count == 1 && table->element_count <= 1) {
        return TABLE_SHORT_BUCKET_BYTES;
    }
    size_t buckets = (bucket_count - 1) % SEGMENT_BUCKETS + 1;
    if (bucket_count > TABLE_FLAT_BUCKETS) {
        buckets =
            (buckets + SEGMENT_STEP_BUCKETS - 1) / SEGMENT_STEP_BUCKETS * SEGMENT_STEP_BUCKETS;
    }
    return buckets * BUCKET_BYTES;
}

/* Sets the element count. A change between 1 and 2 resizes a table's only bucket, which must hold
 * one element at that time. */
static inline void set_element_count(struct table *table, struct heap *heap, uint32_t count) {
    const size_t old_bytes = last_segment_bytes(table, 1);
    table->element_count = count;
    if (table->bucket_count == 1 && old_bytes != last_segment_bytes(table, 1)) {
        table->root = heap_realloc(heap, table->root, old_bytes, last_segment_bytes(table, 1));
    }
}

/* Adds an empty bucket at the end, and returns it. Other buckets of its segment may move. */
static struct table_bucket *bucket_add(struct table *table, struct heap *heap) {
    uint32_t index = table->bucket_count++;
    ASSERT(index < UINT32_C(1) << 31);
    size_t before = index % SEGMENT_BUCKETS;
    if (index == TABLE_FLAT_BUCKETS) {
        directory_begin(table, heap);
    }
    if (index != 0 && before == 0) {
        segment_add(table, heap, index);
    }
    void **segment = segment_of(table, index);
    *segment = heap_realloc(heap, *segment, before == 0 ? 0 : last_segment_bytes(table, index),
                            last_segment_bytes(table, index + 1));
    struct table_bucket *bucket = (struct table_bucket *)*segment + before;
    memset(bucket, 0, index == 0 ? TABLE_SHORT_BUCKET_BYTES : BUCKET_BYTES);
    return bucket;
}

/* Takes the last bucket away, and its segment and group if it is their first. It has no child. */
static void bucket_remove(struct table *table, struct heap *heap) {
    uint32_t index = --table->bucket_count;
    size_t before = index % SEGMENT_BUCKETS;
    void **segment = segment_of(table, index);
    if (before != 0) {
        *segment = heap_realloc(heap, *segment, last_segment_bytes(table, index + 1),
                                last_segment_bytes(table, index));
        return;
    }
    heap_free(heap, *segment, last_segment_bytes(table, index + 1));
    *segment = NULL;
    if (index == TABLE_FLAT_BUCKETS) {
        directory_end(table, heap);
    } else if (index != 0 && index % (SEGMENT_BUCKETS * GROUP_SEGMENTS) == 0) {
        struct directory *directory = table->root;
        heap_free(heap, directory->groups[index / (SEGMENT_BUCKETS * GROUP_SEGMENTS)],
                  sizeof(struct group));
    }
}

/* ---- chains ---- */

/* The size of a child that uses so many cells. */
static size_t child_bytes(unsigned cells) {
    return offsetof(struct table_bucket, cells) + cells * sizeof(struct table_cell);
}

static unsigned used_cells(const struct table_bucket *bucket) {
    return bucket->fill == TABLE_HAS_CHILD ? TABLE_BUCKET_CELLS : bucket->fill;
}

static void child_free(struct heap *heap, struct table_bucket *child) {
    heap_packed_free(heap, child, child_bytes(used_cells(child)));
}

/* A child may lie across two cache lines. */
static void child_prefetch(const struct table_bucket *child) {
    __builtin_prefetch(child);
    __builtin_prefetch((const char *)child + CACHE_LINE_BYTES - 1);
}

/* The last bucket of a chain. */
struct chain_end {
    struct table_bucket *bucket;
    struct table_bucket *parent; /* NULL: the bucket is no child */
};

static struct chain_end chain_end(struct table_bucket *bucket) {
    struct chain_end end = {.bucket = bucket};
    while (end.bucket->fill == TABLE_HAS_CHILD) {
        end.parent = end.bucket;
        end.bucket = table_child(end.bucket);
    }
    return end;
}

/* Sets the element count of a chain's last bucket. An overflow bucket is reallocated to fit. */
static inline void chain_end_resize(struct heap *heap, struct chain_end *end, unsigned elements) {
    if (end->parent != NULL) {
        end->bucket = heap_packed_realloc(heap, end->bucket, child_bytes(end->bucket->fill),
                                          child_bytes(elements));
        table_cell_move(&end->parent->cells[TABLE_CHILD_CELL], end->bucket);
    }
    end->bucket->fill = (uint8_t)elements;
}

/* Adds an element at the end of a chain, updates `end`, and answers the element's cell. A full
 * bucket gets a child, and hands its last element down to make room for the child's address. */
static inline struct table_cell *chain_append(struct heap *heap, struct chain_end *end, uint8_t tag,
                                              struct table_cell cell) {
    struct table_bucket *last = end->bucket;
    if (LIKELY(last->fill < TABLE_BUCKET_CELLS)) {
        chain_end_resize(heap, end, last->fill + 1U);
    } else {
        struct table_bucket *child = heap_packed_alloc(heap, child_bytes(CHILD_CELLS_MIN));
        memset(child->tags, last->tags[TABLE_CHILD_CELL], sizeof(child->tags));
        child->cells[0] = last->cells[TABLE_CHILD_CELL];
        child->fill = CHILD_CELLS_MIN;
        table_cell_move(&last->cells[TABLE_CHILD_CELL], child);
        last->fill = TABLE_HAS_CHILD;
        *end = (struct chain_end){.bucket = child, .parent = last};
    }
    unsigned place = end->bucket->fill - 1U;
    end->bucket->tags[place] = tag;
    end->bucket->cells[place] = cell;
    return &end->bucket->cells[place];
}

/* Drops the last element of a chain. A child that would keep only one hands it up, and goes. */
static void chain_shorten(struct heap *heap, struct chain_end end) {
    if (end.parent == NULL || end.bucket->fill > CHILD_CELLS_MIN) {
        chain_end_resize(heap, &end, end.bucket->fill - 1U);
        return;
    }
    end.parent->tags[TABLE_CHILD_CELL] = end.bucket->tags[0];
    end.parent->cells[TABLE_CHILD_CELL] = end.bucket->cells[0];
    end.parent->fill = TABLE_BUCKET_CELLS;
    child_free(heap, end.bucket);
}

/* Frees the children of a bucket, which is of no use afterwards. */
static void chain_free_children(struct heap *heap, const struct table_bucket *bucket) {
    struct table_bucket *child = table_child(bucket);
    while (child != NULL) {
        struct table_bucket *next = table_child(child);
        child_free(heap, child);
        child = next;
    }
}

/* Has so many bytes of each element of the chain fetched into the cache. */
static void chain_prefetch(const struct table_bucket *bucket, size_t element_bytes) {
    for (; bucket != NULL; bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++) {
            const char *element = table_cell_element(bucket->cells[i]);
            for (size_t at = 0; at < element_bytes; at += CACHE_LINE_BYTES) {
                __builtin_prefetch(element + at);
            }
        }
    }
}

static uint32_t chain_count(const struct table_bucket *bucket) {
    uint32_t count = 0;
    for (; bucket != NULL; bucket = table_child(bucket)) {
        count += table_bucket_elements(bucket);
    }
    return count;
}

/* ---- elements come and go ---- */

struct table_cell *table_insert(struct table *table, struct heap *heap, uint64_t hash,
                                void *element) {
    ASSERT(table->element_count < UINT32_MAX && element != NULL);
    if (table->bucket_count == 0) {
        bucket_add(table, heap);
    }
    set_element_count(table, heap, table->element_count + 1);
    struct table_cell cell;
    table_cell_move(&cell, element);
    struct chain_end end = chain_end(table_home(table, hash));
    return chain_append(heap, &end, table_tag(hash), cell);
}

/* The last element of the chain fills the gap. */
void table_remove(struct table *table, struct heap *heap, uint64_t hash, struct table_cell *cell) {
    ASSERT(table->element_count > 0);
    struct table_bucket *bucket = table_home(table, hash);
    struct chain_end end = chain_end(bucket);
    while ((uintptr_t)cell - (uintptr_t)bucket->cells >=
           table_bucket_elements(bucket) * sizeof(*cell)) {
        bucket = table_child(bucket);
        ASSERT(bucket != NULL);
    }
    unsigned last = end.bucket->fill - 1U;
    bucket->tags[cell - bucket->cells] = end.bucket->tags[last];
    *cell = end.bucket->cells[last];
    chain_shorten(heap, end);
    set_element_count(table, heap, table->element_count - 1);
}

/* ---- growth ---- */

/* Adds a bucket, and shares the elements of another between both: its chain is taken apart and two
 * are built. Elements are prefetched, so that the cache misses of their hashes overlap. */
static void split(struct table *table, struct heap *heap, const struct table_elements *elements) {
    uint32_t level_buckets = UINT32_C(1) << (31 - __builtin_clz(table->bucket_count));
    uint32_t source_index = table->bucket_count - level_buckets;
    chain_prefetch(table_bucket(table, source_index), 1);
    struct table_bucket *target = bucket_add(table, heap);
    struct table_bucket *source = table_bucket(table, source_index);
    const struct table_bucket old = *source;
    source->fill = 0;
    struct chain_end ends[] = {{.bucket = source}, {.bucket = target}};
    for (const struct table_bucket *bucket = &old; bucket != NULL; bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++) {
            uint64_t hash = elements->hash(table_cell_element(bucket->cells[i]), elements->context);
            chain_append(heap, &ends[(hash & level_buckets) != 0], bucket->tags[i],
                         bucket->cells[i]);
        }
    }
    chain_free_children(heap, &old);
}

/* Gives the elements of the last bucket back to the one that it was split from, and removes it. */
static void merge(struct table *table, struct heap *heap) {
    uint32_t last = table->bucket_count - 1;
    uint32_t level_buckets = UINT32_C(1) << (31 - __builtin_clz(last));
    struct chain_end end = chain_end(table_bucket(table, last - level_buckets));
    const struct table_bucket *source = table_bucket(table, last);
    for (const struct table_bucket *bucket = source; bucket != NULL; bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++) {
            chain_append(heap, &end, bucket->tags[i], bucket->cells[i]);
        }
    }
    chain_free_children(heap, source);
    bucket_remove(table, heap);
}

void table_step(struct table *table, struct heap *heap, const struct table_elements *elements) {
    uint64_t halves = (uint64_t)table->element_count * 2;
    if (halves > (uint64_t)table->bucket_count * TABLE_GROW_HALVES) {
        split(table, heap, elements);
    } else if (table->bucket_count > 1) {
        merge(table, heap);
    } else if (table->element_count == 0) {
        bucket_remove(table, heap);
    }
}

void table_step_buckets(const struct table *table, uint32_t buckets[2]) {
    uint64_t halves = (uint64_t)table->element_count * 2;
    if (halves > (uint64_t)table->bucket_count * TABLE_GROW_HALVES) {
        uint32_t level_buckets = UINT32_C(1) << (31 - __builtin_clz(table->bucket_count));
        buckets[0] = table->bucket_count - level_buckets;
        buckets[1] = buckets[0];
        return;
    }
    uint32_t last = table->bucket_count - 1;
    buckets[1] = last;
    buckets[0] = last == 0 ? 0 : last - (UINT32_C(1) << (31 - __builtin_clz(last)));
}

/* Whether the buckets of these hashes ascend in a table of this size. */
static bool has_order(const struct table *table, const uint64_t *hashes) {
    for (uint32_t i = 1; i < table->element_count; i++) {
        if (table_bucket_index(table, hashes[i - 1]) > table_bucket_index(table, hashes[i])) {
            return false;
        }
    }
    return true;
}

void table_restore_order(struct table *table, struct heap *heap,
                         const struct table_elements *elements, const uint64_t *hashes) {
    struct table wanted = *table;
    while (!has_order(&wanted, hashes)) {
        wanted.bucket_count++;
        if (table_wants_step(&wanted)) {
            return;
        }
    }
    while (table->bucket_count < wanted.bucket_count) {
        split(table, heap, elements);
    }
}

/* ---- walking ---- */

static uint64_t reverse_bits(uint64_t bits) {
    bits = (bits >> 1 & UINT64_C(0x5555555555555555)) | (bits & UINT64_C(0x5555555555555555)) << 1;
    bits = (bits >> 2 & UINT64_C(0x3333333333333333)) | (bits & UINT64_C(0x3333333333333333)) << 2;
    bits = (bits >> 4 & UINT64_C(0x0f0f0f0f0f0f0f0f)) | (bits & UINT64_C(0x0f0f0f0f0f0f0f0f)) << 4;
    return __builtin_bswap64(bits);
}

void table_visit_bucket(const struct table *table, uint32_t index,
                        void (*visit)(void *element, void *context), void *context) {
    for (const struct table_bucket *bucket = table_bucket(table, index); bucket != NULL;
         bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++) {
            visit(table_cell_element(bucket->cells[i]), context);
        }
    }
}

/* Each round looks into the buckets that the round before has fetched. The first element whose tag
 * fits is taken for the one that is sought; without one the next round has the child. */
void table_prefetch(struct table_prospect *prospects, uint32_t count, size_t element_bytes) {
    for (uint32_t i = 0; i < count; i++) {
        prospects[i].element = NULL;
        prospects[i].bucket = table_home(prospects[i].table, prospects[i].hash);
        __builtin_prefetch(prospects[i].bucket);
    }
    /* The unfinished prospects are moved to the front. */
    for (uint32_t left = 0; count != 0; count = left, left = 0) {
        for (uint32_t i = 0; i < count; i++) {
            struct table_prospect *prospect = &prospects[i];
            const struct table_bucket *bucket = prospect->bucket;
            unsigned matches =
                bucket == NULL ? 0 : table_matches(bucket, table_tag(prospect->hash));
            if (matches != 0) {
                const char *element = table_cell_element(bucket->cells[__builtin_ctz(matches)]);
                __builtin_prefetch(element);
                for (size_t at = CACHE_LINE_BYTES; UNLIKELY(at < element_bytes - 1);
                     at += CACHE_LINE_BYTES) {
                    __builtin_prefetch(element + at);
                }
                __builtin_prefetch(element + element_bytes - 1);
                prospect->element = element;
            } else if (bucket != NULL && (prospect->bucket = table_child(bucket)) != NULL) {
                child_prefetch(prospect->bucket);
                const struct table_prospect unfinished = *prospect;
                *prospect = prospects[left];
                prospects[left++] = unfinished;
            }
        }
    }
}

void table_prefetch_bucket(const struct table *table, uint32_t index, size_t element_bytes) {
    const struct table_bucket *child =
        index + 1 < table->bucket_count ? table_child(table_bucket(table, index + 1)) : NULL;
    if (child != NULL) {
        child_prefetch(child);
    }
    chain_prefetch(table_bucket(table, index), element_bytes);
}

/* ---- scanning: an element's place is the low bits of its hash, reversed ---- */

uint64_t table_scan_position(uint64_t hash) {
    return reverse_bits(hash) >> (64 - TABLE_SCAN_BITS);
}

/* A bucket has all elements whose places are in its range. */
struct scan_bucket {
    uint32_t index;
    uint64_t begin;
    uint64_t end;
};

/* The bucket that a scan has reached at this position. The table is not empty. */
static struct scan_bucket scan_bucket(const struct table *table, uint64_t position) {
    uint64_t hash = reverse_bits(position << (64 - TABLE_SCAN_BITS));
    uint32_t index = table_bucket_index(table, hash);
    uint32_t level = (uint32_t)(31 - __builtin_clz(table->bucket_count));
    uint32_t level_buckets = UINT32_C(1) << level;
    bool is_split = index >= level_buckets || index < table->bucket_count - level_buckets;
    uint64_t places = TABLE_SCAN_END >> (level + (is_split ? 1 : 0));
    uint64_t begin = position & ~(places - 1);
    return (struct scan_bucket){.index = index, .begin = begin, .end = begin + places};
}

uint64_t table_scan(const struct table *table, uint64_t position,
                    void (*visit)(void *element, void *context), void *context) {
    if (table->bucket_count == 0 || position >= TABLE_SCAN_END) {
        return 0;
    }
    struct scan_bucket bucket = scan_bucket(table, position);
    table_visit_bucket(table, bucket.index, visit, context);
    return bucket.end == TABLE_SCAN_END ? 0 : bucket.end;
}

/* A part of a full bucket, for a scan that visits it in several steps. The place of an element
 * comes from its hash. */
struct piece {
    const struct table_elements *elements;
    uint64_t begin;
    uint64_t end;
    uint32_t count;                        /* of the bucket's elements from `begin` on */
    uint64_t places[TABLE_PIECE_ELEMENTS]; /* the lowest places of these, sorted */
    void (*visit)(void *element, void *context);
    void *context;
};

static uint64_t place_of(const struct piece *piece, const void *element) {
    return table_scan_position(piece->elements->hash(element, piece->elements->context));
}

/* Keeps the element's place if it is one of the lowest so far. */
static void piece_measure(void *element, void *context) {
    struct piece *piece = context;
    uint64_t place = place_of(piece, element);
    if (place < piece->begin) {
        return;
    }
    uint32_t i = piece->count++;
    if (i >= TABLE_PIECE_ELEMENTS) {
        i = TABLE_PIECE_ELEMENTS - 1;
        if (place >= piece->places[i]) {
            return;
        }
    }
    for (; i > 0 && piece->places[i - 1] > place; i--) {
        piece->places[i] = piece->places[i - 1];
    }
    piece->places[i] = place;
}

static void piece_visit(void *element, void *context) {
    const struct piece *piece = context;
    uint64_t place = place_of(piece, element);
    if (place >= piece->begin && place < piece->end) {
        piece->visit(element, piece->context);
    }
}

uint64_t table_scan_piece(const struct table *table, uint64_t position,
                          const struct table_elements *elements,
                          void (*visit)(void *element, void *context), void *context) {
    if (table->bucket_count == 0 || position >= TABLE_SCAN_END) {
        return 0;
    }
    struct scan_bucket bucket = scan_bucket(table, position);
    if (position == bucket.begin &&
        chain_count(table_bucket(table, bucket.index)) <= TABLE_PIECE_ELEMENTS) {
        return table_scan(table, position, visit, context);
    }
    struct piece piece = {.elements = elements,
                          .begin = position,
                          .end = bucket.end,
                          .visit = visit,
                          .context = context};
    table_visit_bucket(table, bucket.index, piece_measure, &piece);
    if (piece.count > TABLE_PIECE_ELEMENTS) {
        uint64_t last = piece.places[TABLE_PIECE_ELEMENTS - 1];
        piece.end = ((last >> TABLE_PIECE_DROPPED_BITS) + 1) << TABLE_PIECE_DROPPED_BITS;
    }
    table_visit_bucket(table, bucket.index, piece_visit, &piece);
    return piece.end == TABLE_SCAN_END ? 0 : piece.end;
}

/* ---- drawing ---- */

/* The element number `place` of a bucket's chain, which has more than so many. */
static void *chain_element(const struct table_bucket *bucket, uint32_t place) {
    while (place >= table_bucket_elements(bucket)) {
        place -= table_bucket_elements(bucket);
        bucket = table_child(bucket);
    }
    return table_cell_element(bucket->cells[place]);
}

/* Most draws take several tries: the waits for their buckets overlap. */
#define RANDOM_TRIES_AT_ONCE 8

/* Draws buckets, and prefetches their children through the last cell. */
static void fetch_any(const struct table *table, struct random *random,
                      const struct table_bucket *buckets[RANDOM_TRIES_AT_ONCE]) {
    for (int i = 0; i < RANDOM_TRIES_AT_ONCE; i++) {
        buckets[i] = table_bucket(table, (uint32_t)random_below(random, table->bucket_count));
        __builtin_prefetch(buckets[i]);
    }
    for (int i = 0; i < RANDOM_TRIES_AT_ONCE; i++) {
        __builtin_prefetch(table_cell_element(buckets[i]->cells[TABLE_CHILD_CELL]));
    }
}

void *table_random(const struct table *table, struct random *random) {
    if (table->element_count == 0) {
        return NULL;
    }
    if (table->bucket_count == 1) {
        return chain_element(table->root, (uint32_t)random_below(random, table->element_count));
    }
    /* A bucket and a place in it, both by chance, until there is an element: each has the same
     * chance, but for those of a chain longer than the places, which have a little less. */
    const uint32_t places = TABLE_BUCKET_CELLS * 3;
    const struct table_bucket *buckets[RANDOM_TRIES_AT_ONCE];
    for (int tries = 0; tries < TABLE_RANDOM_TRIES_MAX; tries++) {
        if (tries % RANDOM_TRIES_AT_ONCE == 0) {
            fetch_any(table, random, buckets);
        }
        const struct table_bucket *bucket = buckets[tries % RANDOM_TRIES_AT_ONCE];
        uint32_t place = (uint32_t)random_below(random, places);
        uint32_t count = chain_count(bucket);
        if (count > places) {
            place = (uint32_t)random_below(random, count);
        }
        if (place < count) {
            return chain_element(bucket, place);
        }
    }
    uint32_t index = (uint32_t)random_below(random, table->bucket_count);
    for (;;) {
        const struct table_bucket *bucket = table_bucket(table, index);
        uint32_t count = chain_count(bucket);
        if (count != 0) {
            return chain_element(bucket, (uint32_t)random_below(random, count));
        }
        index = index + 1 == table->bucket_count ? 0 : index + 1;
    }
}

/* ---- relocating ---- */

/* Relocates the elements and the overflow buckets of a chain. */
static bool chain_relocate(struct table_bucket *bucket, struct relocation *relocation,
                           table_element_relocate *element_relocate, void *context) {
    const uint64_t first = relocation_resume(relocation);
    for (uint64_t place = 0; bucket != NULL; bucket = table_child(bucket)) {
        for (unsigned i = 0; i < table_bucket_elements(bucket); i++, place++) {
            if (place >= first && (relocation_is_spent(relocation) ||
                                   !element_relocate(&bucket->cells[i], relocation, context))) {
                return relocation_suspend(relocation, place);
            }
        }
        struct table_bucket *child = table_child(bucket);
        if (child != NULL && place > first) {
            table_cell_move(&bucket->cells[TABLE_CHILD_CELL],
                            relocate(relocation, child, child_bytes(used_cells(child))));
        }
    }
    relocation_spend(relocation, 1);
    return true;
}

/* Relocates the segment that ends with this bucket, and the group and directory if they end too. */
static void segment_relocate(struct table *table, uint32_t index, struct relocation *relocation) {
    const size_t size_bytes = last_segment_bytes(table, index + 1);
    if (table->bucket_count <= TABLE_FLAT_BUCKETS) {
        table->root = relocate(relocation, table->root, size_bytes);
        return;
    }
    const bool is_last = index + 1 == table->bucket_count;
    const uint32_t segment = (index >> TABLE_SEGMENT_BITS) & (GROUP_SEGMENTS - 1);
    struct directory *directory = table->root;
    struct group **group = &directory->groups[index >> (TABLE_SEGMENT_BITS + TABLE_GROUP_BITS)];
    (*group)->segments[segment] = relocate(relocation, (*group)->segments[segment], size_bytes);
    if (is_last || segment == GROUP_SEGMENTS - 1) {
        *group = relocate(relocation, *group, sizeof(**group));
    }
    if (is_last) {
        table->root = relocate(relocation, directory, directory_bytes(directory->groups_capacity));
    }
}

bool table_relocate(struct table *table, struct relocation *relocation,
                    table_element_relocate *element_relocate, void *context) {
    const uint32_t first = (uint32_t)relocation_resume(relocation);
    if (first < table->bucket_count) {
        table_prefetch_bucket(table, first, 1);
    }
    for (uint32_t i = first; i < table->bucket_count; i++) {
        if (i + 1 < table->bucket_count) {
            table_prefetch_bucket(table, i + 1, 1);
        }
        if (relocation_is_spent(relocation) ||
            !chain_relocate(table_bucket(table, i), relocation, element_relocate, context)) {
            return relocation_suspend(relocation, i);
        }
        if ((i + 1) % SEGMENT_BUCKETS == 0 || i + 1 == table->bucket_count) {
            segment_relocate(table, i, relocation);
        }
    }
    return true;
}

/* ---- the end ---- */

void table_free(struct table *table, struct heap *heap) {
    while (table->bucket_count > 0) {
        chain_free_children(heap, table_bucket(table, table->bucket_count - 1));
        bucket_remove(table, heap);
    }
    *table = TABLE_EMPTY;
}

bool table_drain(struct table *table, struct heap *heap, size_t count,
                 void (*drop)(void *element, void *context), void *context) {
    while (table->bucket_count > 0) {
        struct table_bucket *last = table_bucket(table, table->bucket_count - 1);
        if (last->fill == 0) {
            bucket_remove(table, heap);
        } else if (count == 0) {
            return false;
        } else {
            struct chain_end end = chain_end(last);
            void *element = table_cell_element(end.bucket->cells[end.bucket->fill - 1]);
            chain_shorten(heap, end);
            set_element_count(table, heap, table->element_count - 1);
            drop(element, context);
            count--;
        }
    }
    ASSERT(table->element_count == 0);
    return true;
}

/* ---- statistics ---- */

size_t table_buckets_bytes(const struct table *table) {
    return table->bucket_count == 1 ? last_segment_bytes(table, 1)
                                    : table->bucket_count * BUCKET_BYTES;
}

size_t table_bytes(const struct table *table) {
    size_t buckets = table_buckets_bytes(table);
    size_t by_elements = (size_t)table->element_count * TABLE_ELEMENT_BYTES;
    return buckets > by_elements ? buckets : by_elements;
}

void table_statistics_read(const struct table *table, struct table_statistics *statistics) {
    *statistics = (struct table_statistics){.size_bytes = table_buckets_bytes(table),
                                            .buckets = table->bucket_count};
    const uint32_t most = TABLE_BUCKET_CELLS * 4;
    for (uint32_t index = 0; index < table->bucket_count; index++) {
        const struct table_bucket *bucket = table_bucket(table, index);
        uint32_t elements = chain_count(bucket);
        while ((bucket = table_child(bucket)) != NULL) {
            statistics->children++;
            statistics->size_bytes += heap_packed_bytes(child_bytes(used_cells(bucket)));
        }
        statistics->used_buckets += elements != 0;
        statistics->chains[elements < most ? elements : most]++;
        if (elements > statistics->chain_max) {
            statistics->chain_max = elements;
        }
    }
}
