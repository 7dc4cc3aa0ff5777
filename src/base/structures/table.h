/* Table: a hash table of elements (entries, fields, members) that grows and shrinks by one bucket
 * at a time: linear hashing. No step moves more than the elements of one bucket, nothing ever
 * doubles, and tables of the same load do not grow at the same moment.
 *
 *   a bucket: one cache line
 *   OFFSET  SIZE    MEANING
 *   0       9       a tag for each cell: the highest byte of its element's hash
 *   9       1       the number of elements, which fill the cells from the first one on;
 *                   or TABLE_HAS_CHILD: all cells but the last, which points to a child
 *   10      9 * 6   the cells: addresses of 48 bits
 *
 * A child is an overflow bucket. It has the same layout, but its allocation ends behind its last
 * used cell, and it uses two at least. So overflow wastes no cells, and the table can be fuller
 * than its buckets. A bucket with its children is a chain.
 *
 * In a small database, most slots have at most one key. So the only bucket of a table with at most
 * one element is short: it ends after its first cell.
 *
 *   bucket_count <= TABLE_FLAT_BUCKETS     root -> array of buckets, grown along size classes
 *   beyond                                 root -> directory -> groups -> segments of buckets;
 *                                          the last segment is grown by quarters
 *
 * With n buckets and L = floor(log2(n)), an element stands in bucket hash mod 2^(L+1) if that is
 * below n, else in bucket hash mod 2^L. Growth splits bucket n - 2^L into itself and the new bucket
 * n; shrinking merges the last bucket back.
 *
 * The table does not own its elements. It asks the caller for their hash when it splits a bucket.
 * Cells are found by table_find() and stay valid until the next insertion, removal or step.
 *
 * Scanning goes through the hash space in bit-reversed order (the bits that a split adds become the
 * low ones), so a position means the same whatever the table's size: an element that is there from
 * the first to the last call is visited at least once.
 *
 * One thread at a time. All memory comes from the heap that is passed in; the same one always.
 * Source: W. Litwin, Linear hashing: a new tool for file and table addressing, 1980.
 */
#ifndef TARN_STRUCTURES_TABLE_H
#define TARN_STRUCTURES_TABLE_H

#include "base/assertion.h"
#include "base/heap.h"
#include "base/random.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define TABLE_BUCKET_CELLS 9
#define TABLE_CHILD_CELL (TABLE_BUCKET_CELLS - 1)
#define TABLE_COUNT_MASK 0x0f
#define TABLE_HAS_CHILD (0x80 | TABLE_CHILD_CELL)
#define TABLE_TAG_SHIFT 56
#define TABLE_ADDRESS_BITS 48
#define TABLE_SEGMENT_BITS 8 /* buckets of a segment, as a power of two */
#define TABLE_GROUP_BITS 9   /* segments of a group, as a power of two */
#define TABLE_FLAT_BUCKETS (UINT32_C(1) << TABLE_SEGMENT_BITS)
/* Elements per bucket, as fractions of two, above which a step grows and below which it shrinks. */
#define TABLE_GROW_HALVES 21
#define TABLE_SHRINK_HALVES 8
/* About what a growing table takes for each element. */
#define TABLE_ELEMENT_BYTES 9
#define TABLE_SCAN_BITS 48
#define TABLE_SCAN_END (UINT64_C(1) << TABLE_SCAN_BITS) /* behind the last position */
/* A piece of a scan: so many elements at most, but for those whose places differ in their last
 * TABLE_PIECE_DROPPED_BITS. Positions have zeros there, so that cursors of SCAN stay short. */
#define TABLE_PIECE_ELEMENTS (3 * TABLE_BUCKET_CELLS)
#define TABLE_PIECE_DROPPED_BITS 9
/* Buckets that a draw by chance tries before it walks to the next one with an element. */
#define TABLE_RANDOM_TRIES_MAX 128
/* Splits and merges that one insertion or removal may have to do. */
#define TABLE_STEPS_MAX 2

struct table_cell {
    uint32_t low;
    uint16_t high;
} __attribute__((packed));

struct table_bucket {
    uint8_t tags[TABLE_BUCKET_CELLS];
    uint8_t fill;
    struct table_cell cells[TABLE_BUCKET_CELLS];
};

struct table {
    void *root;
    uint32_t bucket_count; /* primary buckets; 0 only while empty and unallocated */
    uint32_t element_count;
};

/* What a table must know of its elements. context is passed through. */
struct table_elements {
    uint64_t (*hash)(const void *element, const void *context);
    const void *context;
};

#define TABLE_SHORT_BUCKET_BYTES offsetof(struct table_bucket, cells[1])
#define TABLE_EMPTY ((struct table){.root = NULL, .bucket_count = 0, .element_count = 0})

static inline uint8_t table_tag(uint64_t hash) {
    return (uint8_t)(hash >> TABLE_TAG_SHIFT);
}

static inline void *table_cell_element(struct table_cell cell) {
    return (void *)((uintptr_t)cell.high << 32 | cell.low); // NOLINT
}

/* Points the cell at the element's new address. The hash is unchanged. */
static inline void table_cell_move(struct table_cell *cell, const void *element) {
    uint64_t address = (uint64_t)(uintptr_t)element;
    ASSERT(address >> TABLE_ADDRESS_BITS == 0);
    cell->low = (uint32_t)address;
    cell->high = (uint16_t)(address >> 32);
}

/* The slow half of table_bucket(): for tables with a directory. */
struct table_bucket *table_directory_bucket(const struct table *table, uint32_t index);

static inline uint32_t table_bucket_index(const struct table *table, uint64_t hash) {
    uint32_t count = table->bucket_count;
    uint32_t mask = (UINT32_C(2) << (31 - __builtin_clz(count))) - 1;
    uint32_t index = (uint32_t)hash & mask;
    return index < count ? index : index & (mask >> 1);
}

static inline struct table_bucket *table_bucket(const struct table *table, uint32_t index) {
    if (LIKELY(table->bucket_count <= TABLE_FLAT_BUCKETS)) {
        return (struct table_bucket *)table->root + index;
    }
    return table_directory_bucket(table, index);
}

/* The bucket in which an element of that hash stands, or NULL in an empty table. The slots of a
 * small database have one bucket each, so that case computes no index. */
static inline struct table_bucket *table_home(const struct table *table, uint64_t hash) {
    return table->bucket_count <= 1 ? table->root
                                    : table_bucket(table, table_bucket_index(table, hash));
}

/* The overflow bucket behind this one, or NULL. */
static inline struct table_bucket *table_child(const struct table_bucket *bucket) {
    return bucket->fill == TABLE_HAS_CHILD ? table_cell_element(bucket->cells[TABLE_CHILD_CELL])
                                           : NULL;
}

/* The elements in the bucket itself, without those of its children. */
static inline unsigned table_bucket_elements(const struct table_bucket *bucket) {
    return bucket->fill & TABLE_COUNT_MASK;
}

/* A bit for each of these elements that has the tag. */
static inline unsigned table_matches(const struct table_bucket *bucket, uint8_t tag) {
#ifdef __SSE2__
    /* Most files include this header, and <emmintrin.h> would slow down their compilation. */
    char tags __attribute__((vector_size(16)));
    memcpy(&tags, bucket, sizeof(tags)); /* Even a short bucket has this size. */
    unsigned matches = (unsigned)__builtin_ia32_pmovmskb128((typeof(tags))(tags == (char)tag));
#else
    unsigned matches = 0;
    for (unsigned i = 0; i < TABLE_BUCKET_CELLS; i++) {
        matches |= (unsigned)(bucket->tags[i] == tag) << i;
    }
#endif
    return matches & ((1U << table_bucket_elements(bucket)) - 1);
}

/* The cell of the element for which equal(element, sought) holds, or NULL. */
static inline struct table_cell *table_find(const struct table *table, uint64_t hash,
                                            bool (*equal)(const void *element, const void *sought),
                                            const void *sought) {
    for (struct table_bucket *bucket = table_home(table, hash); bucket != NULL;
         bucket = table_child(bucket)) {
        for (unsigned left = table_matches(bucket, table_tag(hash)); left != 0; left &= left - 1) {
            struct table_cell *cell = &bucket->cells[__builtin_ctz(left)];
            if (LIKELY(equal(table_cell_element(*cell), sought))) {
                return cell;
            }
        }
    }
    return NULL;
}

/* Adds an element that is not in the table yet; answers its cell. Does not grow the table. */
struct table_cell *table_insert(struct table *table, struct heap *heap, uint64_t hash,
                                void *element);
/* Takes the element of this cell out. `hash` is its hash. Does not shrink the table. */
void table_remove(struct table *table, struct heap *heap, uint64_t hash, struct table_cell *cell);

/* True when the load calls for table_step(). */
static inline bool table_wants_step(const struct table *table) {
    uint64_t halves = (uint64_t)table->element_count * 2;
    return halves > (uint64_t)table->bucket_count * TABLE_GROW_HALVES ||
           (halves < (uint64_t)table->bucket_count * TABLE_SHRINK_HALVES &&
            table->bucket_count > 1) ||
           (halves == 0 && table->bucket_count == 1);
}

/* Splits or merges one bucket. Call it after table_insert() or table_remove() while
 * table_wants_step(), TABLE_STEPS_MAX times at most. */
void table_step(struct table *table, struct heap *heap, const struct table_elements *elements);

/* The buckets that the next step changes: [0] and [1] (equal when only one). For a cut. */
void table_step_buckets(const struct table *table, uint32_t buckets[2]);

/* Calls visit for each element of the bucket that holds the position (0 first); answers the
 * next position, or 0 after the last. visit must not change the table. */
uint64_t table_scan(const struct table *table, uint64_t position,
                    void (*visit)(void *element, void *context), void *context);

/* The position at which a scan meets the elements of this hash. */
uint64_t table_scan_position(uint64_t hash);

/* The same as table_scan(), but a bucket with many elements is visited in pieces. A client that
 * always removes the first elements of a scan and adds others makes such buckets: the new ones
 * spread evenly, so those in the last buckets are never reached and become more and more. */
uint64_t table_scan_piece(const struct table *table, uint64_t position,
                          const struct table_elements *elements,
                          void (*visit)(void *element, void *context), void *context);

/* Calls visit for each element of the bucket of that number, below bucket_count. visit must not
 * change the table. */
void table_visit_bucket(const struct table *table, uint32_t index,
                        void (*visit)(void *element, void *context), void *context);

/* A lookup that will come soon. */
struct table_prospect {
    const struct table *table;
    uint64_t hash;
    const struct table_bucket *bucket; /* table_prefetch()'s own */
    const void *element;               /* its result: the first one with the tag, or NULL */
};
/* Fetches into the cache what these lookups will touch: buckets, children, and the first
 * element_bytes of the elements. The waits of all lookups overlap, so more are better. The tables
 * themselves should be on their way. The prospects come back in another order. */
void table_prefetch(struct table_prospect *prospects, uint32_t count, size_t element_bytes);

/* For a walk in the order of the buckets. Has the elements of that bucket fetched into the cache,
 * so many bytes of each, and the child of the next bucket. */
void table_prefetch_bucket(const struct table *table, uint32_t index, size_t element_bytes);

/* Any element with about equal chance, or NULL in an empty table. */
void *table_random(const struct table *table, struct random *random);

/* Relocates the element of a cell, and updates the cell. Returns false if it was suspended. */
typedef bool table_element_relocate(struct table_cell *cell, struct relocation *relocation,
                                    void *context);
/* Relocates the elements and the buckets (base/relocation.h). Their order stays the same. */
bool table_relocate(struct table *table, struct relocation *relocation,
                    table_element_relocate *element_relocate, void *context);

/* Frees the buckets, not the elements: what comes after is TABLE_EMPTY. */
void table_free(struct table *table, struct heap *heap);
/* Removes up to count elements, giving each to `drop`, and the buckets they stood in with them: the
 * bounded way to empty a table that nobody looks into any more. True when it is empty and freed. */
bool table_drain(struct table *table, struct heap *heap, size_t count,
                 void (*drop)(void *element, void *context), void *context);

/* Bytes of the buckets and directories, and what HTSTATS tells. */
struct table_statistics {
    size_t size_bytes;
    uint32_t buckets;
    uint32_t children;
    uint32_t used_buckets;
    uint32_t chain_max; /* elements in the fullest bucket and its children */
    uint32_t chains[TABLE_BUCKET_CELLS * 4 + 1]; /* buckets by elements, the last: that or more */
};
void table_statistics_read(const struct table *table, struct table_statistics *statistics);
/* Returns the size of the buckets, without their children. */
size_t table_buckets_bytes(const struct table *table);
/* The bytes alone, without the walk over all buckets. Children are estimated. */
size_t table_bytes(const struct table *table);

#endif
