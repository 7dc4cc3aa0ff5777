#include "core/store/stream/stream_runs.h"

#include "base/assertion.h"
#include "base/relocation.h"

/* How a reference stands in the sequence: base, address of the run (48 bits), count (16 bits). */
#define REFERENCE_BYTES 24
#define LEAF_REFERENCES 42
#define ADDRESS_BITS 48

static void write_reference(char place[REFERENCE_BYTES], const struct run_reference *reference) {
    uint64_t run = (uint64_t)(uintptr_t)reference->run | (uint64_t)reference->count << ADDRESS_BITS;
    ASSERT(reference->count <= RUN_COUNT_MAX);
    memcpy(place, &reference->base, sizeof(reference->base));
    memcpy(place + sizeof(reference->base), &run, sizeof(run));
}

static void read_reference(const char *place, struct run_reference *reference) {
    uint64_t run;
    memcpy(&reference->base, place, sizeof(reference->base));
    memcpy(&run, place + sizeof(reference->base), sizeof(run));
    reference->count = (uint32_t)(run >> ADDRESS_BITS);
    reference->run = (struct run *)(uintptr_t)(run & (((uint64_t)1 << ADDRESS_BITS) - 1)); // NOLINT
}

static uint64_t hint(struct span element) {
    struct run_reference reference;
    read_reference(element.bytes, &reference);
    return reference.base.ms;
}

static void hold(struct span element) {
    struct run_reference reference;
    read_reference(element.bytes, &reference);
    reference.run->references++;
}

static void release(struct span element, struct heap *heap) {
    struct run_reference reference;
    read_reference(element.bytes, &reference);
    run_release(heap, reference.run);
}

static const struct sequence_kind references_kind = {
    .leaf_bytes = LEAF_REFERENCES * REFERENCE_BYTES,
    .element_bytes = REFERENCE_BYTES,
    .hint = hint,
    .hold = hold,
    .release = release,
};

struct sequence_context runs_context(struct heap *heap) {
    return (struct sequence_context){.kind = &references_kind, .heap = heap};
}

/* ---- runs ---- */

struct run *run_new(struct heap *heap, size_t capacity) {
    struct run *run = heap_alloc(heap, sizeof(*run) + capacity);
    *run = (struct run){.references = 1, .capacity = (uint32_t)capacity};
    return run;
}

struct run *run_clone(struct heap *heap, const struct run *run, size_t capacity) {
    ASSERT(run->used <= capacity);
    struct run *copy = heap_alloc(heap, sizeof(*run) + capacity);
    memcpy(copy, run, sizeof(*run) + run->used);
    copy->references = 1;
    copy->capacity = (uint32_t)capacity;
    return copy;
}

struct run *run_resize(struct heap *heap, struct run *run, size_t capacity) {
    ASSERT(run->references == 1 && run->used <= capacity);
    run = heap_realloc(heap, run, sizeof(*run) + run->capacity, sizeof(*run) + capacity);
    run->capacity = (uint32_t)capacity;
    return run;
}

void run_release(struct heap *heap, struct run *run) {
    if (--run->references == 0) {
        heap_free(heap, run, sizeof(*run) + run->capacity);
    }
}

/* ---- reading ---- */

void runs_get(const struct runs *runs, uint64_t index, struct run_reference *reference) {
    if (index == runs->full.count) {
        ASSERT(runs->last.run != NULL);
        *reference = runs->last;
    } else {
        read_reference(sequence_get(&runs->full, &references_kind, index).bytes.bytes, reference);
    }
}

/* A base that is not above the id stands before what is sought: the first one above it. */
static int compare_base(const void *sought, struct span element) {
    struct run_reference reference;
    read_reference(element.bytes, &reference);
    return stream_id_compare(reference.base, *(const struct stream_id *)sought) <= 0 ? 1 : -1;
}

uint64_t runs_find(const struct runs *runs, struct stream_id id) {
    if (runs->last.run != NULL && stream_id_compare(runs->last.base, id) <= 0) {
        return runs->full.count;
    }
    uint64_t behind = sequence_find(
        &runs->full, &references_kind,
        &(struct sequence_sought){.hint = id.ms, .compare = compare_base, .context = &id});
    return behind == 0 ? 0 : behind - 1;
}

uint64_t runs_within(const struct runs *runs, uint64_t count, uint64_t *skipped) {
    uint64_t index = 0;
    *skipped = 0;
    while (index < runs->full.count) {
        struct sequence_run leaf;
        sequence_read(&runs->full, &references_kind, index, &leaf);
        for (; index < leaf.first + leaf.count; index++) {
            struct run_reference reference;
            read_reference(sequence_run_element(&leaf, index).bytes.bytes, &reference);
            if (reference.count > count - *skipped) {
                return index;
            }
            *skipped += reference.count;
        }
    }
    if (runs->last.run != NULL && runs->last.count <= count - *skipped) {
        *skipped += runs->last.count;
        index++;
    }
    return index;
}

/* Counts the elements of `length` runs from that index on. */
static uint64_t count_in(const struct runs *runs, uint64_t index, uint64_t length) {
    uint64_t count = 0;
    while (length > 0) {
        struct sequence_run leaf;
        sequence_read(&runs->full, &references_kind, index, &leaf);
        for (; length > 0 && index < leaf.first + leaf.count; index++, length--) {
            struct run_reference reference;
            read_reference(sequence_run_element(&leaf, index).bytes.bytes, &reference);
            count += reference.count;
        }
    }
    return count;
}

uint64_t runs_count_before(const struct runs *runs, uint64_t index) {
    return count_in(runs, 0, index);
}

/* Samples evenly spaced runs, because the size of entries can change over time. */
size_t runs_memory_bytes(const struct runs *runs, size_t samples) {
    uint64_t length = runs_length(runs);
    const uint64_t seen = samples == 0 || length < samples ? length : samples;
    size_t bytes = 0;
    for (uint64_t i = 0; i < seen; i++) {
        struct run_reference reference;
        runs_get(runs, i * length / seen, &reference);
        bytes += heap_class_bytes(sizeof(struct run) + reference.run->capacity) + REFERENCE_BYTES;
    }
    return seen == 0 ? 0 : (size_t)((double)bytes / (double)seen * (double)length);
}

/* ---- changes ---- */

static void write_full(struct runs *runs, struct sequence_context *context, uint64_t index,
                       const struct run_reference *reference) {
    char bytes[REFERENCE_BYTES];
    write_reference(bytes, reference);
    sequence_replace(&runs->full, context, index,
                     &(struct sequence_element){.bytes = span_of(bytes, sizeof(bytes))});
}

/* Without a change of the count. */
static void write_back(struct runs *runs, struct sequence_context *context, uint64_t index,
                       const struct run_reference *reference) {
    if (index == runs->full.count) {
        runs->last = *reference;
    } else {
        write_full(runs, context, index, reference);
    }
}

void runs_change(struct runs *runs, struct sequence_context *context, uint64_t index,
                 struct run_reference *reference) {
    runs_get(runs, index, reference);
    if (index != runs->full.count) {
        /* The nodes above it become our own: then its references are counted right. */
        write_full(runs, context, index, reference);
    }
    struct run *run = reference->run;
    if (LIKELY(run->references == 1)) {
        return;
    }
    reference->run = run_clone(context->heap, run, run->capacity);
    run->references--;
    context->copied_bytes += sizeof(*run) + run->capacity;
    write_back(runs, context, index, reference);
}

void runs_put(struct runs *runs, struct sequence_context *context, uint64_t index,
              const struct run_reference *reference) {
    struct run_reference before;
    runs_get(runs, index, &before);
    runs->count += (uint64_t)reference->count - before.count;
    write_back(runs, context, index, reference);
}

void runs_replace(struct runs *runs, struct sequence_context *context, uint64_t index,
                  const struct run_reference *reference) {
    struct run_reference before;
    runs_get(runs, index, &before);
    runs_put(runs, context, index, reference);
    run_release(context->heap, before.run);
}

static void insert_full(struct runs *runs, struct sequence_context *context, uint64_t index,
                        const struct run_reference *reference) {
    char bytes[REFERENCE_BYTES];
    write_reference(bytes, reference);
    sequence_insert(&runs->full, context, index,
                    &(struct sequence_element){.bytes = span_of(bytes, sizeof(bytes))});
}

void runs_insert(struct runs *runs, struct sequence_context *context, uint64_t index,
                 const struct run_reference *reference) {
    runs->count += reference->count;
    if (index < runs_length(runs)) {
        insert_full(runs, context, index, reference);
        return;
    }
    if (runs->last.run != NULL) {
        insert_full(runs, context, runs->full.count, &runs->last);
    }
    runs->last = *reference;
}

void runs_remove(struct runs *runs, struct sequence_context *context, uint64_t index,
                 uint64_t length, struct runs *removed) {
    ASSERT(index + length <= runs_length(runs));
    if (length > 0 && index + length > runs->full.count) {
        runs->count -= runs->last.count;
        run_release(context->heap, runs->last.run);
        runs->last.run = NULL;
        length--;
    }
    if (length > 0) {
        uint64_t left = index == 0 && length == runs->full.count
                            ? (runs->last.run == NULL ? 0 : runs->last.count)
                            : runs->count - count_in(runs, index, length);
        sequence_remove(&runs->full, context, index, length,
                        removed == NULL ? NULL : &removed->full);
        runs->count = left;
    }
}

struct runs runs_hold(const struct runs *runs) {
    struct runs held = *runs;
    held.full = sequence_hold(&runs->full);
    if (held.last.run != NULL) {
        held.last.run->references++;
    }
    return held;
}

bool runs_free(struct runs *runs, struct sequence_context *context, size_t *left) {
    if (runs->last.run != NULL && *left > 0) {
        run_release(context->heap, runs->last.run);
        runs->last.run = NULL;
        --*left;
    }
    return runs->last.run == NULL && sequence_free(&runs->full, context, left);
}

/* ---- compaction ---- */

static struct run *run_relocate(struct run *run, struct relocation *relocation) {
    return relocate_counted(relocation, run, sizeof(*run) + run->capacity, run->references);
}

static bool reference_relocate(char *element, struct relocation *relocation, void *context) {
    (void)context;
    struct run_reference reference;
    read_reference(element, &reference);
    reference.run = run_relocate(reference.run, relocation);
    write_reference(element, &reference);
    return true;
}

bool runs_relocate(struct runs *runs, struct relocation *relocation) {
    const struct sequence_pointers references = {REFERENCE_BYTES, reference_relocate, NULL};
    if (!sequence_relocate(&runs->full, &references, relocation)) {
        return false;
    }
    if (runs->last.run != NULL) {
        runs->last.run = run_relocate(runs->last.run, relocation);
    }
    return true;
}
