/* The slabs of a heap: opening, resizing, draining and freeing them. heap.h has the invariants.
 * Only the heap's own files include this header. */
#ifndef TARN_BASE_HEAP_SLABS_H
#define TARN_BASE_HEAP_SLABS_H

#include "base/heap.h"
#include "base/memory.h"
#include "base/units.h"

#include <string.h>

#define SLAB_HEADER_BYTES ((size_t)CACHE_LINE_BYTES)

struct size_class {
    uint32_t number;
    uint32_t object_bytes;
};

static inline size_t objects_in(size_t slab_bytes, size_t object_bytes) {
    return (uint32_t)(slab_bytes - SLAB_HEADER_BYTES) / (uint32_t)object_bytes;
}

static inline bool is_full(const struct heap_slab *slab) {
    return slab->free == NULL && slab->fresh == slab->end;
}

static inline void push_object(void **list, void *object) {
    memcpy(object, list, sizeof(*list));
    *list = object;
}

static inline void *pop_object(void **list) {
    void *object = *list;
    memcpy(list, object, sizeof(*list));
    return object;
}

/* Returns the free space that the heap's partly empty slabs may keep. */
static inline size_t slack_of(const struct heap *heap) {
    return heap->slack_bytes + heap->held_bytes / HEAP_SLACK_SHARE;
}

/* Returns the smallest unit of a slab's size: a page, or else a whole slab. */
static inline size_t grain_of(const struct heap *heap) {
    return slack_of(heap) < HEAP_SLACK_BYTES_MAX && heap->regions.page_pieces == 1
               ? memory_page_bytes()
               : HEAP_SLAB_BYTES;
}

/* Returns the unit in which slabs grow now. Whole slabs are faster, because idle ones are reused
 * without a page fault. */
static inline size_t growth_of(const struct heap *heap) {
    return heap->held_bytes - heap->used_bytes > slack_of(heap) ? grain_of(heap) : HEAP_SLAB_BYTES;
}

/* Returns the size of a class's short slab, or that of a whole slab if it has none. */
static inline size_t tail_bytes(const struct heap_tail *tail) {
    return HEAP_SLAB_BYTES - tail->omitted_bytes;
}

/* Opens a slab for a class that has none: the one that started to drain last, or the short one,
 * or else a new one. */
struct heap_slab *heap_slab_open(struct heap *heap, struct size_class class);

/* The next three functions take a slab that is in no list. */

/* Returns an empty slab to its region. */
void heap_slab_free(struct heap *heap, struct heap_slab *slab);
/* Closes the slab to new objects, and marks its objects for compaction. */
void heap_drain_begin(struct heap *heap, struct heap_slab *slab);
/* Does the same for the part of the slab after size_bytes. The pages of that part are released as
 * soon as they hold no object. */
void heap_trim_begin(struct heap *heap, struct heap_slab *slab, size_t size_bytes);

/* Frees an object in the part of a slab that is being trimmed. */
void heap_trim_free(struct heap *heap, struct heap_slab *slab, void *object);

#endif
