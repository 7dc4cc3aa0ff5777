/* A heap: small allocations of one worker, packed into slabs.
 *
 * Entries are millions, and most are smaller than a hundred bytes. The allocator's size classes
 * there are sixteen and more bytes apart. These are closer, most of all for packed objects: bytes
 * that need no alignment, such as entries and fields.
 *
 *   SIZES UP TO            DISTANCE OF THE CLASSES: packed   aligned
 *   HEAP_EXACT_BYTES_MAX                            1        8
 *   HEAP_CLOSE_BYTES_MAX                            4        8
 *   HEAP_FINE_BYTES_MAX                             8        8
 *   HEAP_SMALL_BYTES_MAX                            64       64
 *
 * Larger sizes go to memory.h. Each class in use has a slab that is partly empty, so more classes
 * would cost a small data set more than they save.
 *
 *   slab: HEAP_SLAB_BYTES, aligned to its size, a piece of a region (regions.h)
 *   +--------+----------+----------+----------+---
 *   | header | object 0 | object 1 | object 2 | ...
 *   +--------+----------+----------+----------+---
 *
 * Invariants
 *  1. All objects of a slab have one class; a free one holds the address of the next free one.
 *  2. A slab with a free object before its `end` is either open or draining. New objects go to open
 *     slabs, and compaction moves the objects of draining slabs there too (relocation.h). A class
 *     reopens its draining slabs before it takes a new one, so draining never costs another slab.
 *  3. A slab that becomes empty goes back to its region, unless it is the only open one of its
 *     class. An empty short slab can also stay until compaction frees it.
 *  4. used_bytes is the sum of the class sizes of the live objects; held_bytes what slabs and large
 *     allocations take.
 *  5. At most one slab of a class is short: it lacks its last pages. Only a heap that cannot afford
 *     a partly empty slab for each class makes one (slack_bytes). It grows a page at a time, and
 *     compaction trims it by moving the objects out of its last pages. A class cancels the trim
 *     before it grows, so trimming costs no memory.
 *
 * Freeing needs the size that was asked for: callers know it, and nothing is stored for it.
 * One thread at a time. In sanitizer builds every object is an allocation of its own.
 */
#ifndef TARN_BASE_HEAP_H
#define TARN_BASE_HEAP_H

#include "base/assertion.h"
#include "base/list.h"
#include "base/regions.h"

#include <stddef.h>
#include <stdint.h>

#define HEAP_SLAB_BYTES REGION_PIECE_BYTES
#define HEAP_EXACT_BYTES_MAX ((size_t)32)
#define HEAP_CLOSE_BYTES_MAX ((size_t)256)
#define HEAP_FINE_BYTES_MAX ((size_t)512)
#define HEAP_SMALL_BYTES_MAX ((size_t)2048)
#define HEAP_CLOSE_STEP_BYTES ((size_t)4)
#define HEAP_FINE_STEP_BYTES ((size_t)8)
#define HEAP_COARSE_STEP_BYTES ((size_t)64)
/* Numbers of the largest class with each distance. */
#define HEAP_CLOSE_CLASS_MAX                                                                       \
    (HEAP_EXACT_BYTES_MAX + (HEAP_CLOSE_BYTES_MAX - HEAP_EXACT_BYTES_MAX) / HEAP_CLOSE_STEP_BYTES)
#define HEAP_FINE_CLASS_MAX                                                                        \
    (HEAP_CLOSE_CLASS_MAX + (HEAP_FINE_BYTES_MAX - HEAP_CLOSE_BYTES_MAX) / HEAP_FINE_STEP_BYTES)
#define HEAP_CLASSES                                                                               \
    (HEAP_FINE_CLASS_MAX + (HEAP_SMALL_BYTES_MAX - HEAP_FINE_BYTES_MAX) / HEAP_COARSE_STEP_BYTES + \
     1)

#define HEAP_SLACK_BYTES_MAX (HEAP_CLASSES * HEAP_SLAB_BYTES)
#define HEAP_SLACK_SHARE 32

struct heap_slab {
    struct list link; /* among the open or the draining slabs of its class */
    void *free;       /* first free object that was used before */
    char *fresh;      /* first object that was never used */
    char *end;        /* new objects must lie before this address */
    uint32_t used;    /* live objects */
    uint16_t class;
    uint16_t object_bytes;
    struct region *region;
    bool is_draining;
};

struct heap_class {
    struct list open;
    size_t free_objects; /* in all its slabs */
    /* Both are 0 until the class is first used. */
    uint16_t slab_objects; /* the capacity of a whole slab */
    uint16_t object_bytes;
    uint32_t draining_count;
};

/* The one slab of a class that may be shorter than HEAP_SLAB_BYTES (invariant 5). A trim shortens
 * it in two steps: it lowers slab->end at once, and releases the pages after that address when
 * their last object has been moved or freed. */
struct heap_tail {
    struct heap_slab *slab; /* NULL if all slabs are whole and none is being trimmed */
    uint32_t omitted_bytes; /* the size of the released pages */
    /* The state of the part after slab->end, so that a trim can be canceled. */
    uint32_t used; /* live objects; 0 without a trim */
    void *free;    /* first free object */
    char *fresh;   /* slab->fresh before the trim */
};

struct heap {
    struct heap_class classes[HEAP_CLASSES];
    struct list draining[HEAP_CLASSES];
    struct heap_tail tails[HEAP_CLASSES];
    /* The number of draining and trimmed slabs for each heap_drain_index(), or NULL. Compaction
     * looks here first, because reading a slab's header for every object would double its cache and
     * TLB misses. */
    uint8_t *drain_filter;
    struct regions regions;
    size_t used_bytes;
    size_t held_bytes;
    size_t grown_bytes; /* new pages of slabs, and large allocations, since heap_take_growth() */
    /* The free space that partly empty slabs may keep, plus held_bytes / HEAP_SLACK_SHARE.
     * HEAP_SLACK_BYTES_MAX, unless the owner lowers it. */
    size_t slack_bytes;
};

struct relocation;

void heap_init(struct heap *heap);
/* Every object must have been freed. */
void heap_free_all(struct heap *heap);

/* ---- objects that are aligned to 8 bytes ---- */

/* The bytes that an allocation of size_bytes occupies. */
size_t heap_class_bytes(size_t size_bytes);

/* size_bytes > 0. Never NULL: callers bound the size or use heap_try_alloc(). */
void *heap_alloc(struct heap *heap, size_t size_bytes);
/* NULL when size_bytes is large and there is no memory. */
void *heap_try_alloc(struct heap *heap, size_t size_bytes);
/* size_bytes: what was asked for. */
void heap_free(struct heap *heap, void *object, size_t size_bytes);
/* Content is kept up to the smaller size; the object may move. */
void *heap_realloc(struct heap *heap, void *object, size_t old_bytes, size_t new_bytes);

/* ---- the same for packed objects, which may begin at any address ---- */

size_t heap_packed_bytes(size_t size_bytes);
void *heap_packed_alloc(struct heap *heap, size_t size_bytes);
void heap_packed_free(struct heap *heap, void *object, size_t size_bytes);
void *heap_packed_realloc(struct heap *heap, void *object, size_t old_bytes, size_t new_bytes);

/* ---- counting ---- */

/* Memory that an entry holds but that comes from elsewhere (blocks) is counted here. */
static inline void heap_account(struct heap *heap, size_t size_bytes) {
    heap->used_bytes += size_bytes;
    heap->held_bytes += size_bytes;
    heap->grown_bytes += size_bytes;
}

static inline void heap_unaccount(struct heap *heap, size_t size_bytes) {
    ASSERT(heap->used_bytes >= size_bytes);
    heap->used_bytes -= size_bytes;
    heap->held_bytes -= size_bytes;
}

/* ---- compaction ---- */

/* The slab to drain is the emptiest among this many. */
#define HEAP_DRAIN_SAMPLES 8
/* Only the pages of drain_filter that match the heap's addresses become resident. */
#define HEAP_DRAIN_FILTER_BYTES ((size_t)1024 * 1024)

/* Whether an object of this size is in a slab. Other objects come from the allocator. */
static inline bool heap_is_small(size_t size_bytes) {
#ifdef TARN_SANITIZED
    (void)size_bytes;
    return false;
#else
    return size_bytes <= HEAP_SMALL_BYTES_MAX;
#endif
}

/* The slab of a small object. */
static inline struct heap_slab *heap_slab_of(const void *object) {
    return (void *)((uintptr_t)object & ~(uintptr_t)(HEAP_SLAB_BYTES - 1)); // NOLINT
}

static inline size_t heap_drain_index(const void *object) {
    return (uintptr_t)object / HEAP_SLAB_BYTES % HEAP_DRAIN_FILTER_BYTES;
}

/* Whether a small object is in a draining slab, or in pages that are being trimmed. */
static inline bool heap_is_draining(const struct heap *heap, const void *object) {
    const struct heap_slab *slab = heap_slab_of(object);
    return heap->drain_filter != NULL && heap->drain_filter[heap_drain_index(object)] != 0 &&
           (slab->is_draining || (const char *)object >= slab->end);
}

/* Returns grown_bytes, and resets it. */
static inline size_t heap_take_growth(struct heap *heap) {
    const size_t bytes = heap->grown_bytes;
    heap->grown_bytes = 0;
    return bytes;
}

/* Returns the size of the slabs that moving objects could free, and of the pages that it should
 * free because of slack_bytes. */
size_t heap_reclaimable_bytes(const struct heap *heap);
/* Starts to drain up to count_max slabs whose objects fit into the other slabs of their class.
 * Returns their number. A trim counts as several slabs. */
size_t heap_drain_slabs(struct heap *heap, size_t count_max);

#endif
