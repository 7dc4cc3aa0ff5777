#include "base/heap.h"

#include "base/memory.h"
#include "base/units.h"

#include <string.h>

_Static_assert(sizeof(struct heap_slab) <= CACHE_LINE_BYTES, "the slab header fits one cache line");

#define SLAB_HEADER_BYTES ((size_t)CACHE_LINE_BYTES)

struct size_class {
    uint32_t number;
    uint32_t object_bytes;
};

/* The class for a size beyond that of `base`, where classes are step_bytes apart. */
static inline struct size_class class_behind(struct size_class base, size_t step_bytes,
                                             size_t size_bytes) {
    size_t steps = (size_bytes - base.object_bytes + step_bytes - 1) / step_bytes;
    return (struct size_class){base.number + (uint32_t)steps,
                               base.object_bytes + (uint32_t)(steps * step_bytes)};
}

/* The smallest class that holds a small size. A free object needs room for an address. */
static inline struct size_class class_of(size_t size_bytes) {
    if (size_bytes <= HEAP_EXACT_BYTES_MAX) {
        uint32_t exact = (uint32_t)(size_bytes < sizeof(void *) ? sizeof(void *) : size_bytes);
        return (struct size_class){exact, exact};
    }
    if (size_bytes <= HEAP_CLOSE_BYTES_MAX) {
        return class_behind((struct size_class){HEAP_EXACT_BYTES_MAX, HEAP_EXACT_BYTES_MAX},
                            HEAP_CLOSE_STEP_BYTES, size_bytes);
    }
    if (size_bytes <= HEAP_FINE_BYTES_MAX) {
        return class_behind((struct size_class){HEAP_CLOSE_CLASS_MAX, HEAP_CLOSE_BYTES_MAX},
                            HEAP_FINE_STEP_BYTES, size_bytes);
    }
    return class_behind((struct size_class){HEAP_FINE_CLASS_MAX, HEAP_FINE_BYTES_MAX},
                        HEAP_COARSE_STEP_BYTES, size_bytes);
}

void heap_init(struct heap *heap) {
    memset(heap, 0, sizeof(*heap));
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        list_init(&heap->classes[i].open);
        list_init(&heap->draining[i]);
    }
    regions_init(&heap->regions);
}

/* Starts to drain a slab that is in no list. */
static void drain_begin(struct heap *heap, struct heap_slab *slab) {
    if (heap->drain_filter == NULL) {
        heap->drain_filter = memory_map(HEAP_DRAIN_FILTER_BYTES);
    }
    slab->is_draining = true;
    heap->drain_filter[heap_drain_index(slab)]++;
    heap->classes[slab->class].draining_count++;
    list_push_front(&heap->draining[slab->class], &slab->link);
}

/* Stops draining a slab that has left its list. */
static void drain_end(struct heap *heap, struct heap_slab *slab) {
    if (slab->is_draining) {
        slab->is_draining = false;
        heap->drain_filter[heap_drain_index(slab)]--;
        heap->classes[slab->class].draining_count--;
    }
}

/* Returns an empty slab, which is in no list, to its region. */
static void slab_free(struct heap *heap, struct heap_slab *slab) {
    struct heap_class *class = &heap->classes[slab->class];
    ASSERT(slab->used == 0);
    ASSERT(class->free_objects >= class->slab_objects);
    class->free_objects -= class->slab_objects;
    drain_end(heap, slab);
    heap->held_bytes -= HEAP_SLAB_BYTES;
    regions_give(&heap->regions, slab->region, slab);
}

void heap_free_all(struct heap *heap) {
    ASSERT(heap->used_bytes == 0);
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        for (struct list *link; (link = list_pop_front(&heap->classes[i].open)) != NULL;) {
            slab_free(heap, LIST_ENTRY(link, struct heap_slab, link));
        }
    }
    if (heap->drain_filter != NULL) {
        memory_unmap(heap->drain_filter, HEAP_DRAIN_FILTER_BYTES);
        heap->drain_filter = NULL;
    }
    regions_free_all(&heap->regions);
    ASSERT(heap->held_bytes == 0);
}

size_t heap_packed_bytes(size_t size_bytes) {
#ifdef TARN_SANITIZED
    /* The sanitizer lends no byte more than was asked for. */
    return size_bytes;
#else
    return heap_is_small(size_bytes) ? class_of(size_bytes).object_bytes
                                     : memory_class_bytes(size_bytes);
#endif
}

/* Returns a new, empty slab of the class, which is in no list yet. */
static struct heap_slab *slab_new(struct heap *heap, struct size_class class) {
    struct region *region;
    struct heap_slab *slab = regions_take(&heap->regions, &region);
    size_t count = (HEAP_SLAB_BYTES - SLAB_HEADER_BYTES) / class.object_bytes;
    *slab = (struct heap_slab){
        .fresh = (char *)slab + SLAB_HEADER_BYTES,
        .end = (char *)slab + SLAB_HEADER_BYTES + count * class.object_bytes,
        .class = (uint16_t) class.number,
        .object_bytes = (uint16_t) class.object_bytes,
        .region = region,
    };
    heap->classes[class.number].slab_objects = (uint32_t)count;
    heap->classes[class.number].free_objects += count;
    heap->held_bytes += HEAP_SLAB_BYTES;
    heap->grown_bytes += HEAP_SLAB_BYTES;
    return slab;
}

/* Opens a slab for a class that has none: the one that started to drain last, or else a new one. */
static __attribute__((noinline)) struct heap_slab *slab_open(struct heap *heap,
                                                             struct size_class class) {
    struct list *link = list_pop_front(&heap->draining[class.number]);
    struct heap_slab *slab =
        link == NULL ? slab_new(heap, class) : LIST_ENTRY(link, struct heap_slab, link);
    drain_end(heap, slab);
    list_push_front(&heap->classes[class.number].open, &slab->link);
    return slab;
}

/* Takes an object from the first open slab of the size's class. */
static void *small_alloc(struct heap *heap, size_t size_bytes) {
    struct size_class class = class_of(size_bytes);
    size_t size = class.object_bytes;
    struct list *open = &heap->classes[class.number].open;
    struct heap_slab *slab = list_is_empty(open) ? slab_open(heap, class)
                                                 : LIST_ENTRY(open->next, struct heap_slab, link);
    void *object = slab->free;
    if (object != NULL) {
        memcpy(&slab->free, object, sizeof(slab->free));
    } else {
        object = slab->fresh;
        slab->fresh += size;
    }
    slab->used++;
    heap->classes[class.number].free_objects--;
    if (slab->free == NULL && slab->fresh == slab->end) {
        list_remove(&slab->link);
    }
    heap->used_bytes += size;
    return object;
}

/* Gives the object back to its slab, and an empty slab to its region (invariant 3). */
static void small_free(struct heap *heap, void *object, size_t size_bytes) {
    struct heap_slab *slab = heap_slab_of(object);
    ASSERT(slab->class == class_of(size_bytes).number);
    ASSERT(slab->used > 0);
    struct list *open = &heap->classes[slab->class].open;
    heap->classes[slab->class].free_objects++;
    heap->used_bytes -= slab->object_bytes;
    memcpy(object, &slab->free, sizeof(slab->free));
    slab->free = object;
    slab->used--;
    if (!list_is_linked(&slab->link)) {
        list_push_front(open, &slab->link);
    } else if (slab->used == 0 && (slab->is_draining || open->next != open->previous)) {
        list_remove(&slab->link);
        slab_free(heap, slab);
    }
}

void *heap_packed_alloc(struct heap *heap, size_t size_bytes) {
    if (heap_is_small(size_bytes)) {
        return small_alloc(heap, size_bytes);
    }
    heap_account(heap, memory_class_bytes(size_bytes));
    return memory_unpad(memory_alloc(size_bytes), size_bytes, 0);
}

void heap_packed_free(struct heap *heap, void *object, size_t size_bytes) {
    if (heap_is_small(size_bytes)) {
        small_free(heap, object, size_bytes);
        return;
    }
    heap_unaccount(heap, memory_class_bytes(size_bytes));
    memory_free(object);
}

void *heap_packed_realloc(struct heap *heap, void *object, size_t old_bytes, size_t new_bytes) {
    if (object == NULL) {
        return heap_packed_alloc(heap, new_bytes);
    }
    if (heap_packed_bytes(old_bytes) == heap_packed_bytes(new_bytes)) {
        return object;
    }
    if (!heap_is_small(old_bytes) && !heap_is_small(new_bytes)) {
        heap_unaccount(heap, memory_class_bytes(old_bytes));
        heap_account(heap, memory_class_bytes(new_bytes));
        return memory_unpad(memory_realloc(object, new_bytes), new_bytes, old_bytes);
    }
    void *moved = heap_packed_alloc(heap, new_bytes);
    memcpy(moved, object, old_bytes < new_bytes ? old_bytes : new_bytes);
    heap_packed_free(heap, object, old_bytes);
    return moved;
}

/* ---- aligned objects ---- */

/* In a class whose size is a multiple of 8, every object is aligned. The allocator aligns all. */
static size_t aligned(size_t size_bytes) {
    return heap_is_small(size_bytes)
               ? (size_bytes + HEAP_FINE_STEP_BYTES - 1) & ~(HEAP_FINE_STEP_BYTES - 1)
               : size_bytes;
}

size_t heap_class_bytes(size_t size_bytes) {
    return heap_packed_bytes(aligned(size_bytes));
}

void *heap_alloc(struct heap *heap, size_t size_bytes) {
    return heap_packed_alloc(heap, aligned(size_bytes));
}

void *heap_try_alloc(struct heap *heap, size_t size_bytes) {
    if (heap_is_small(size_bytes)) {
        return small_alloc(heap, aligned(size_bytes));
    }
    void *object = memory_try_alloc(size_bytes);
    if (object != NULL) {
        heap_account(heap, memory_class_bytes(size_bytes));
    }
    return object;
}

void heap_free(struct heap *heap, void *object, size_t size_bytes) {
    heap_packed_free(heap, object, aligned(size_bytes));
}

void *heap_realloc(struct heap *heap, void *object, size_t old_bytes, size_t new_bytes) {
    return heap_packed_realloc(heap, object, aligned(old_bytes), aligned(new_bytes));
}

/* ---- compaction ---- */

/* Returns the number of slabs that the class would not need if its objects were packed tightly. */
static size_t surplus_slabs(const struct heap_class *class) {
    return class->free_objects < class->slab_objects || class->slab_objects == 0
               ? 0
               : class->free_objects / class->slab_objects;
}

size_t heap_reclaimable_bytes(const struct heap *heap) {
    size_t slabs = 0;
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        slabs += surplus_slabs(&heap->classes[i]);
    }
    return slabs * HEAP_SLAB_BYTES;
}

/* Removes and returns the emptiest of the last open slabs. The fuller ones go to the front, where
 * they receive the next objects. */
static struct heap_slab *take_sparse_slab(struct list *open) {
    ASSERT(!list_is_empty(open));
    struct heap_slab *emptiest = NULL;
    for (int i = 0; i < HEAP_DRAIN_SAMPLES; i++) {
        struct heap_slab *slab = LIST_ENTRY(open->previous, struct heap_slab, link);
        list_remove(&slab->link);
        list_push_front(open, &slab->link);
        emptiest = emptiest == NULL || slab->used < emptiest->used ? slab : emptiest;
    }
    list_remove(&emptiest->link);
    return emptiest;
}

size_t heap_drain_slabs(struct heap *heap, size_t count_max) {
    size_t count = 0;
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        struct heap_class *class = &heap->classes[i];
        for (; count < count_max && surplus_slabs(class) > class->draining_count; count++) {
            struct heap_slab *slab = take_sparse_slab(&class->open);
            if (slab->used == 0) {
                slab_free(heap, slab);
            } else {
                drain_begin(heap, slab);
            }
        }
    }
    return count;
}
