/* The heap's part in compaction: how much memory it can free, and which slabs to empty. */
#include "base/heap_slabs.h"

/* Starting a trim walks a free list or releases pages. It counts as this many slabs. */
#define TRIM_COUNT 4

/* Returns the number of slabs that the class would not need if its objects were packed tightly. */
static size_t surplus_slabs(const struct heap_class *class) {
    return class->free_objects < class->slab_objects || class->slab_objects == 0
               ? 0
               : class->free_objects / class->slab_objects;
}

/* Returns whether the class has a surplus slab that is not yet draining. Every step of a compaction
 * asks this for all classes, so it avoids a division. */
static bool can_drain(const struct heap_class *class) {
    return class->slab_objects != 0 &&
           class->free_objects >= (class->draining_count + (size_t)1) * class->slab_objects;
}

/* Returns the size of a slab for this many objects, or 0 for none. */
static size_t slab_bytes_for(const struct heap_class *class, size_t objects, size_t grain) {
    return objects == 0 ? 0
                        : memory_round_up(SLAB_HEADER_BYTES + objects * class->object_bytes, grain);
}

/* Returns the bytes that trimming could release after the class has freed its surplus slabs. The
 * remaining free objects can exceed the short slab, which is then freed, and another is trimmed. */
static size_t surplus_page_bytes(const struct heap *heap, size_t number, size_t grain) {
    const struct heap_class *class = &heap->classes[number];
    if (class->free_objects == 0) {
        return 0;
    }
    const size_t spare = class->free_objects - surplus_slabs(class) * class->slab_objects;
    size_t bytes = tail_bytes(&heap->tails[number]);
    size_t objects = objects_in(bytes, class->object_bytes);
    if (spare > objects) {
        bytes += HEAP_SLAB_BYTES;
        objects += class->slab_objects;
    }
    return bytes - slab_bytes_for(class, objects - spare, grain);
}

static size_t surplus_slab_bytes(const struct heap *heap) {
    size_t slabs = 0;
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        slabs += surplus_slabs(&heap->classes[i]);
    }
    return slabs * HEAP_SLAB_BYTES;
}

/* Returns the free space beyond the heap's slack that remains after the surplus slabs are freed.
 * Only trimming can release it. */
static size_t excess_slack_bytes(const struct heap *heap, size_t surplus_bytes) {
    if (growth_of(heap) == HEAP_SLAB_BYTES) {
        return 0;
    }
    const size_t bytes = heap->held_bytes - heap->used_bytes - surplus_bytes;
    return bytes > slack_of(heap) ? bytes - slack_of(heap) : 0;
}

size_t heap_reclaimable_bytes(const struct heap *heap) {
    const size_t surplus = surplus_slab_bytes(heap);
    const size_t excess = excess_slack_bytes(heap, surplus);
    const size_t grain = grain_of(heap);
    size_t in_pages = 0;
    for (size_t i = 0; i < HEAP_CLASSES && in_pages < excess; i++) {
        in_pages += surplus_page_bytes(heap, i, grain);
    }
    return surplus + (in_pages < excess ? in_pages : excess);
}

/* Returns the emptiest of the last open slabs. The fuller ones go to the front, where
 * they receive the next objects. */
static struct heap_slab *choose_sparse_slab(struct list *open) {
    ASSERT(!list_is_empty(open));
    struct heap_slab *emptiest = NULL;
    for (int i = 0; i < HEAP_DRAIN_SAMPLES; i++) {
        struct heap_slab *slab = LIST_ENTRY(open->previous, struct heap_slab, link);
        list_remove(&slab->link);
        list_push_front(open, &slab->link);
        emptiest = emptiest == NULL || slab->used < emptiest->used ? slab : emptiest;
    }
    return emptiest;
}

/* Frees a slab that is in no list, or starts to drain it. */
static void slab_retire(struct heap *heap, struct heap_slab *slab) {
    if (slab->used == 0) {
        heap_slab_free(heap, slab);
    } else {
        heap_drain_begin(heap, slab);
    }
}

/* Starts to shorten one slab of a class by the free space that the objects of its draining slabs
 * will not need. Returns false if no page can be released, or a trim is already running. */
static bool class_trim(struct heap *heap, size_t number, size_t grain) {
    struct heap_class *class = &heap->classes[number];
    const struct heap_tail *tail = &heap->tails[number];
    const size_t promised = (size_t) class->draining_count * class->slab_objects;
    if (class->free_objects <= promised || tail->used != 0) {
        return false;
    }
    const size_t spare = class->free_objects - promised;
    const size_t objects = objects_in(tail_bytes(tail), class->object_bytes);
    const size_t bytes = slab_bytes_for(class, objects > spare ? objects - spare : 0, grain);
    if (bytes == tail_bytes(tail) || (tail->slab != NULL && tail->slab->is_draining)) {
        return false;
    }
    struct heap_slab *slab = tail->slab != NULL ? tail->slab : choose_sparse_slab(&class->open);
    list_remove(&slab->link);
    if (bytes == 0) {
        slab_retire(heap, slab);
    } else {
        heap_trim_begin(heap, slab, bytes);
    }
    return true;
}

size_t heap_drain_slabs(struct heap *heap, size_t count_max) {
    size_t count = 0;
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        struct heap_class *class = &heap->classes[i];
        for (; count < count_max && can_drain(class); count++) {
            /* The free objects of a trim count as surplus, but cannot receive any object. */
            const struct heap_tail *tail = &heap->tails[i];
            struct heap_slab *slab =
                tail->used != 0 ? tail->slab : choose_sparse_slab(&class->open);
            list_remove(&slab->link);
            slab_retire(heap, slab);
        }
    }
    /* Only a heap with short slabs trims. The others need not count their surplus. */
    if (growth_of(heap) < HEAP_SLAB_BYTES &&
        excess_slack_bytes(heap, surplus_slab_bytes(heap)) > 0) {
        const size_t grain = grain_of(heap);
        for (size_t i = 0; i < HEAP_CLASSES && count + TRIM_COUNT <= count_max; i++) {
            count += class_trim(heap, i, grain) ? TRIM_COUNT : 0;
        }
    }
    return count;
}
