#include "base/heap_slabs.h"

static_assert(sizeof(struct heap_slab) <= SLAB_HEADER_BYTES, "the slab header fits its space");

/* Returns the end of the last object that fits into the first size_bytes of the slab. */
static char *end_within(struct heap_slab *slab, size_t size_bytes) {
    return (char *)slab + SLAB_HEADER_BYTES +
           objects_in(size_bytes, slab->object_bytes) * slab->object_bytes;
}

/* Makes heap_is_draining() look at the slab. */
static void filter_add(struct heap *heap, const struct heap_slab *slab) {
    if (heap->drain_filter == NULL) {
        heap->drain_filter = memory_map(HEAP_DRAIN_FILTER_BYTES);
    }
    heap->drain_filter[heap_drain_index(slab)]++;
}

/* ---- short slabs ---- */

/* Changes the size of a slab to whole pages. The pages that it loses must be unused. */
static void slab_resize(struct heap *heap, struct heap_slab *slab, size_t size_bytes) {
    struct heap_tail *tail = &heap->tails[slab->class];
    const size_t old_bytes = tail_bytes(tail);
    ASSERT(tail->slab == NULL || tail->slab == slab);
    ASSERT(tail->used == 0);
    if (size_bytes < old_bytes) {
        regions_omit(&heap->regions, slab->region, (char *)slab + size_bytes,
                     old_bytes - size_bytes);
    } else {
        regions_restore(&heap->regions, slab->region, size_bytes - old_bytes);
    }
    slab->end = end_within(slab, size_bytes);
    ASSERT(slab->fresh <= slab->end);
    heap->classes[slab->class].free_objects +=
        objects_in(size_bytes, slab->object_bytes) - objects_in(old_bytes, slab->object_bytes);
    heap->held_bytes += size_bytes - old_bytes;
    *tail = (struct heap_tail){.slab = size_bytes < HEAP_SLAB_BYTES ? slab : NULL,
                               .omitted_bytes = (uint32_t)(HEAP_SLAB_BYTES - size_bytes)};
}

/* Releases the pages of a trim after their last object has gone. */
static void trim_finish(struct heap *heap, struct heap_slab *slab) {
    heap->drain_filter[heap_drain_index(slab)]--;
    slab_resize(heap, slab,
                memory_round_up((size_t)(slab->end - (char *)slab), memory_page_bytes()));
}

void heap_trim_begin(struct heap *heap, struct heap_slab *slab, size_t size_bytes) {
    struct heap_tail *tail = &heap->tails[slab->class];
    ASSERT(tail->used == 0 && tail->free == NULL);
    ASSERT(size_bytes < tail_bytes(tail));
    filter_add(heap, slab);
    tail->slab = slab;
    tail->fresh = slab->fresh;
    slab->end = end_within(slab, size_bytes);
    slab->fresh = slab->fresh < slab->end ? slab->fresh : slab->end;
    tail->used = (uint32_t)(tail->fresh - slab->fresh) / slab->object_bytes;
    void *kept = NULL;
    while (slab->free != NULL) {
        char *object = pop_object(&slab->free);
        push_object(object < slab->end ? &kept : &tail->free, object);
        tail->used -= object >= slab->end;
    }
    slab->free = kept;
    if (!is_full(slab)) {
        list_push_back(&heap->classes[slab->class].open, &slab->link);
    }
    if (tail->used == 0) {
        trim_finish(heap, slab);
    }
}

/* Makes the whole slab available again if it is being trimmed. It must be in no list. */
static void trim_cancel(struct heap *heap, struct heap_slab *slab) {
    struct heap_tail *tail = &heap->tails[slab->class];
    if (tail->slab != slab || tail->used == 0) {
        return;
    }
    heap->drain_filter[heap_drain_index(slab)]--;
    while (tail->free != NULL) {
        push_object(&slab->free, pop_object(&tail->free));
    }
    slab->fresh = tail->fresh;
    slab->end = end_within(slab, tail_bytes(tail));
    tail->used = 0;
    tail->slab = tail->omitted_bytes != 0 ? slab : NULL;
}

__attribute__((noinline)) void heap_trim_free(struct heap *heap, struct heap_slab *slab,
                                              void *object) {
    struct heap_tail *tail = &heap->tails[slab->class];
    ASSERT(tail->slab == slab && tail->used > 0);
    push_object(&tail->free, object);
    if (--tail->used == 0) {
        trim_finish(heap, slab);
    }
}

/* Makes room in the slab of a tail whose class has no open or draining slab. Returns NULL if that
 * is not possible. */
static struct heap_slab *tail_extend(struct heap *heap, const struct heap_tail *tail) {
    struct heap_slab *slab = tail->slab;
    if (slab == NULL) {
        return NULL;
    }
    trim_cancel(heap, slab);
    if (is_full(slab)) {
        if (tail->omitted_bytes == 0) {
            return NULL;
        }
        slab_resize(heap, slab, memory_round_up(tail_bytes(tail) + 1, growth_of(heap)));
    }
    return slab;
}

/* ---- slabs ---- */

void heap_drain_begin(struct heap *heap, struct heap_slab *slab) {
    trim_cancel(heap, slab);
    filter_add(heap, slab);
    slab->is_draining = true;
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

/* Stops draining the latest slabs of a class until one has a free object, and returns that one or
 * NULL. Only a short slab can be drained while it is full. */
static struct heap_slab *drain_cancel(struct heap *heap, size_t class) {
    for (struct list *link; (link = list_pop_front(&heap->draining[class])) != NULL;) {
        struct heap_slab *slab = LIST_ENTRY(link, struct heap_slab, link);
        drain_end(heap, slab);
        if (!is_full(slab)) {
            return slab;
        }
    }
    return NULL;
}

void heap_slab_free(struct heap *heap, struct heap_slab *slab) {
    struct heap_class *class = &heap->classes[slab->class];
    ASSERT(slab->used == 0);
    if (heap->tails[slab->class].slab == slab) {
        slab_resize(heap, slab, HEAP_SLAB_BYTES);
    }
    ASSERT(class->free_objects >= class->slab_objects);
    class->free_objects -= class->slab_objects;
    drain_end(heap, slab);
    heap->held_bytes -= HEAP_SLAB_BYTES;
    regions_give(&heap->regions, slab->region, slab);
}

/* Returns a new, empty slab of the class, which is in no list yet. */
static struct heap_slab *slab_new(struct heap *heap, struct size_class class) {
    struct region *region;
    struct heap_slab *slab = regions_take(&heap->regions, &region);
    size_t count = objects_in(HEAP_SLAB_BYTES, class.object_bytes);
    *slab = (struct heap_slab){
        .fresh = (char *)slab + SLAB_HEADER_BYTES,
        .end = (char *)slab + SLAB_HEADER_BYTES + count * class.object_bytes,
        .class = (uint16_t) class.number,
        .object_bytes = (uint16_t) class.object_bytes,
        .region = region,
    };
    heap->classes[class.number].slab_objects = (uint16_t)count;
    heap->classes[class.number].object_bytes = (uint16_t) class.object_bytes;
    heap->classes[class.number].free_objects += count;
    heap->held_bytes += HEAP_SLAB_BYTES;
    const size_t size_bytes = growth_of(heap);
    if (size_bytes < HEAP_SLAB_BYTES) {
        slab_resize(heap, slab, size_bytes);
    }
    return slab;
}

__attribute__((noinline)) struct heap_slab *heap_slab_open(struct heap *heap,
                                                           struct size_class class) {
    const size_t held_bytes = heap->held_bytes;
    struct heap_slab *slab = drain_cancel(heap, class.number);
    slab = slab != NULL ? slab : tail_extend(heap, &heap->tails[class.number]);
    slab = slab != NULL ? slab : slab_new(heap, class);
    heap->grown_bytes += heap->held_bytes - held_bytes;
    list_push_front(&heap->classes[class.number].open, &slab->link);
    return slab;
}
