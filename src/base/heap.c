#include "base/heap.h"

#include "base/heap_slabs.h"
#include "base/memory.h"

#include <string.h>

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
    heap->slack_bytes = HEAP_SLACK_BYTES_MAX;
}

void heap_free_all(struct heap *heap) {
    ASSERT(heap->used_bytes == 0);
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        for (struct list *link; (link = list_pop_front(&heap->classes[i].open)) != NULL;) {
            heap_slab_free(heap, LIST_ENTRY(link, struct heap_slab, link));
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

/* Takes an object from the first open slab of the size's class. */
static void *small_alloc(struct heap *heap, size_t size_bytes) {
    struct size_class class = class_of(size_bytes);
    size_t size = class.object_bytes;
    struct list *open = &heap->classes[class.number].open;
    struct heap_slab *slab = list_is_empty(open) ? heap_slab_open(heap, class)
                                                 : LIST_ENTRY(open->next, struct heap_slab, link);
    void *object;
    if (slab->free != NULL) {
        object = pop_object(&slab->free);
    } else {
        object = slab->fresh;
        slab->fresh += size;
    }
    slab->used++;
    heap->classes[class.number].free_objects--;
    if (is_full(slab)) {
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
    slab->used--;
    if (UNLIKELY((char *)object >= slab->end)) {
        heap_trim_free(heap, slab, object);
        return;
    }
    push_object(&slab->free, object);
    if (!list_is_linked(&slab->link)) {
        list_push_front(open, &slab->link);
    } else if (slab->used == 0 && (slab->is_draining || open->next != open->previous)) {
        list_remove(&slab->link);
        heap_slab_free(heap, slab);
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
    return heap_is_small(size_bytes) ? memory_round_up(size_bytes, HEAP_FINE_STEP_BYTES)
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
