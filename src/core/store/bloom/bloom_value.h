/* Bloom value: a Bloom filter in memory. bloom_layout.h explains layers and the two forms.
 *
 * An item has two hashes, a and b. Its i-th bit in a layer is this number modulo the layer's bits:
 *
 *   FORM    HASHES                               NUMBER
 *   Redis   MurmurHash2; a is the seed of b      a + i * b
 *   Valkey  SipHash-1-3 with each half of seed   a, then b, then (a + i * b) modulo (2^64 - 59)
 *
 * Invariants
 *  1. The filter of a key has at least one layer, and only valid numbers.
 *  2. A filter is never a pack, except between value_begin() and the first element.
 *  3. Only the store's open cut reads pages that are shared with a filter.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_BLOOM_VALUE_H
#define TARN_STORE_BLOOM_VALUE_H

#include "core/store/bloom/bloom_layout.h"
#include "core/store/bloom/pages.h"

struct bloom_layer {
    struct bloom_layout layout;
    struct pages pages;
};

struct bloom {
    struct bloom_settings settings;
    uint32_t layers_count;
    struct bloom_layer layers[];
};

static inline struct bloom *bloom_of(const struct entry *entry) {
    return entry_large(entry);
}

static inline struct bloom *bloom_at(const struct table_cell *cell) {
    return bloom_of(table_cell_element(*cell));
}

/* ---- lifecycle ---- */

/* Replaces the cell's pack or filter by a filter without layers. */
void bloom_reset(struct store *store, struct table_cell *cell,
                 const struct bloom_settings *settings);
/* Validates a sub-filter from a payload or the log, and checks that the filter has room for it. */
bool bloom_takes_layer(const struct bloom *bloom, const struct bloom_layout *layout);
/* Appends a layer with all bits 0. The filter may move. */
void bloom_add_layer(struct store *store, struct table_cell *cell,
                     const struct bloom_layout *layout);

/* `hold`, `free`, `relocate` and `memory_bytes` of struct type. */
void *bloom_hold(struct store *store, const struct entry *entry);
bool bloom_free(struct store *store, void *large, size_t *elements);
bool bloom_relocate(struct store *store, void **large, struct relocation *relocation);
size_t bloom_memory_bytes(const struct store *store, const struct entry *entry, size_t samples);

/* ---- figures ---- */

uint64_t bloom_items(const struct bloom *bloom);
struct bloom_growth bloom_growth_of(const struct bloom *bloom);
void bloom_append_header(const struct bloom *bloom, struct buffer *out);
/* Finds a byte by its offset in all layers together, and makes *offset relative to the byte's
 * layer. Returns NULL if the offset is beyond the filter. */
struct bloom_layer *bloom_layer_at(struct bloom *bloom, uint64_t *offset);

/* Whether the next item needs another layer. */
static inline bool bloom_is_full(const struct bloom *bloom) {
    const struct bloom_layout *last = &bloom->layers[bloom->layers_count - 1].layout;
    return last->items >= last->capacity;
}

/* ---- items ---- */

struct bloom_hash {
    uint64_t a;
    uint64_t b;
};

struct bloom_hash bloom_hash(const struct bloom *bloom, struct span item);
/* Starts to fetch an item's bits into the processor's cache. */
void bloom_prefetch(const struct bloom *bloom, struct bloom_hash hash);
bool bloom_has(const struct bloom *bloom, struct bloom_hash hash);
/* Sets an item's bits in the last layer, and counts the item. The filter must not be full. */
void bloom_add(struct store *store, struct bloom *bloom, struct bloom_hash hash);

#endif
