#include "base/heap.h"

#include "base/memory.h"
#include "base/units.h"

#include <string.h>

_Static_assert(sizeof(struct heap_slab) <= CACHE_LINE_BYTES, "the slab header fits one cache line");

#define SLAB_HEADER_BYTES ((size_t)CACHE_LINE_BYTES)
/* Starting a trim walks a free list or releases pages. It counts as this many slabs. */
#define TRIM_COUNT 4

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
    heap->slack_bytes = HEAP_SLACK_BYTES_MAX;
}

static size_t objects_in(size_t slab_bytes, size_t object_bytes) {
    return (uint32_t)(slab_bytes - SLAB_HEADER_BYTES) / (uint32_t)object_bytes;
}

/* Returns the end of the last object that fits into the first size_bytes of the slab. */
static char *end_within(struct heap_slab *slab, size_t size_bytes) {
    return (char *)slab + SLAB_HEADER_BYTES +
           objects_in(size_bytes, slab->object_bytes) * slab->object_bytes;
}

static bool is_full(const struct heap_slab *slab) {
    return slab->free == NULL && slab->fresh == slab->end;
}

static void push_object(void **list, void *object) {
    memcpy(object, list, sizeof(*list));
    *list = object;
}

static void *pop_object(void **list) {
    void *object = *list;
    memcpy(list, object, sizeof(*list));
    return object;
}

/* Makes heap_is_draining() look at the slab. */
static void filter_add(struct heap *heap, const struct heap_slab *slab) {
    if (heap->drain_filter == NULL) {
        heap->drain_filter = memory_map(HEAP_DRAIN_FILTER_BYTES);
    }
    heap->drain_filter[heap_drain_index(slab)]++;
}

/* ---- short slabs ---- */

static size_t slack_of(const struct heap *heap) {
    return heap->slack_bytes + heap->held_bytes / HEAP_SLACK_SHARE;
}

/* Returns the smallest unit of a slab's size: a page, or else a whole slab. */
static size_t grain_of(const struct heap *heap) {
    return slack_of(heap) < HEAP_SLACK_BYTES_MAX && heap->regions.page_pieces == 1
               ? memory_page_bytes()
               : HEAP_SLAB_BYTES;
}

/* Returns the unit in which slabs grow now. Whole slabs are faster, because idle ones are reused
 * without a page fault. */
static size_t growth_of(const struct heap *heap) {
    return heap->held_bytes - heap->used_bytes > slack_of(heap) ? grain_of(heap) : HEAP_SLAB_BYTES;
}

static size_t round_up(size_t bytes, size_t grain) {
    return (bytes + grain - 1) & ~(grain - 1);
}

static size_t tail_bytes(const struct heap_tail *tail) {
    return HEAP_SLAB_BYTES - tail->omitted_bytes;
}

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
    slab_resize(heap, slab, round_up((size_t)(slab->end - (char *)slab), memory_page_bytes()));
}

/* Starts to trim a slab, which is in no list, to size_bytes. */
static void trim_begin(struct heap *heap, struct heap_slab *slab, size_t size_bytes) {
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

/* Frees an object in the pages of a trim. */
static __attribute__((noinline)) void trim_free(struct heap *heap, struct heap_slab *slab,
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
        slab_resize(heap, slab, round_up(tail_bytes(tail) + 1, growth_of(heap)));
    }
    return slab;
}

/* ---- slabs ---- */

/* Starts to drain a slab that is in no list. */
static void drain_begin(struct heap *heap, struct heap_slab *slab) {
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

/* Returns an empty slab, which is in no list, to its region. */
static void slab_free(struct heap *heap, struct heap_slab *slab) {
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

/* Opens a slab for a class that has none: the one that started to drain last, or the short one,
 * or else a new one. */
static __attribute__((noinline)) struct heap_slab *slab_open(struct heap *heap,
                                                             struct size_class class) {
    const size_t held_bytes = heap->held_bytes;
    struct heap_slab *slab = drain_cancel(heap, class.number);
    slab = slab != NULL ? slab : tail_extend(heap, &heap->tails[class.number]);
    slab = slab != NULL ? slab : slab_new(heap, class);
    heap->grown_bytes += heap->held_bytes - held_bytes;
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
        trim_free(heap, slab, object);
        return;
    }
    push_object(&slab->free, object);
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

/* Returns the size of a slab for this many objects, or 0 for none. */
static size_t slab_bytes_for(const struct heap_class *class, size_t objects, size_t grain) {
    return objects == 0 ? 0 : round_up(SLAB_HEADER_BYTES + objects * class->object_bytes, grain);
}

/* Returns the size of the pages that a class would not need, apart from its surplus slabs. */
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

/* Returns the free space beyond the heap's slack that only trimming can release. */
static size_t excess_slack_bytes(const struct heap *heap) {
    if (growth_of(heap) == HEAP_SLAB_BYTES) {
        return 0;
    }
    const size_t bytes = heap->held_bytes - heap->used_bytes - surplus_slab_bytes(heap);
    return bytes > slack_of(heap) ? bytes - slack_of(heap) : 0;
}

size_t heap_reclaimable_bytes(const struct heap *heap) {
    const size_t excess = excess_slack_bytes(heap);
    const size_t grain = grain_of(heap);
    size_t in_pages = 0;
    for (size_t i = 0; i < HEAP_CLASSES && in_pages < excess; i++) {
        in_pages += surplus_page_bytes(heap, i, grain);
    }
    return surplus_slab_bytes(heap) + (in_pages < excess ? in_pages : excess);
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
        slab_free(heap, slab);
    } else {
        drain_begin(heap, slab);
    }
}

/* Starts to give up the pages of a class whose objects fit into the space that its draining slabs
 * leave. Returns false if there are none. */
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
        trim_begin(heap, slab, bytes);
    }
    return true;
}

size_t heap_drain_slabs(struct heap *heap, size_t count_max) {
    size_t count = 0;
    for (size_t i = 0; i < HEAP_CLASSES; i++) {
        struct heap_class *class = &heap->classes[i];
        for (; count < count_max && surplus_slabs(class) > class->draining_count; count++) {
            /* The free objects of a trim count as surplus, but cannot receive any object. */
            const struct heap_tail *tail = &heap->tails[i];
            struct heap_slab *slab =
                tail->used != 0 ? tail->slab : choose_sparse_slab(&class->open);
            list_remove(&slab->link);
            slab_retire(heap, slab);
        }
    }
    if (excess_slack_bytes(heap) > 0) {
        const size_t grain = grain_of(heap);
        for (size_t i = 0; i < HEAP_CLASSES && count + TRIM_COUNT <= count_max; i++) {
            count += class_trim(heap, i, grain) ? TRIM_COUNT : 0;
        }
    }
    return count;
}
