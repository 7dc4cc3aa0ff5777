#include "core/store/stream/stream_group.h"

#include "base/assertion.h"

#define CONSUMERS_MIN 4

struct stream_group *group_new(struct heap *heap, struct span name) {
    struct stream_group *group = heap_alloc(heap, sizeof(*group) + name.length);
    *group = (struct stream_group){
        .entries_read = ENTRIES_READ_UNKNOWN,
        .pending = {.runs = RUNS_EMPTY, .has_deliveries = true},
        .numbers_count = 1,
        .name_length = (uint32_t)name.length,
    };
    memcpy(group->name, name.bytes, name.length);
    return group;
}

static size_t array_bytes(const struct stream_group *group) {
    return group->capacity * sizeof(struct stream_consumer *);
}

static struct stream_consumer *consumer_new(struct heap *heap, struct span name) {
    struct stream_consumer *consumer = heap_alloc(heap, sizeof(*consumer) + name.length);
    *consumer = (struct stream_consumer){
        .pending = {.runs = RUNS_EMPTY},
        .active_ms = -1,
        .name_length = (uint32_t)name.length,
    };
    memcpy(consumer->name, name.bytes, name.length);
    return consumer;
}

static void consumer_free(struct heap *heap, struct stream_consumer *consumer) {
    heap_free(heap, consumer, sizeof(*consumer) + consumer->name_length);
}

bool group_free(struct stream_group *group, struct heap *heap, size_t *left) {
    struct sequence_context context = runs_context(heap);
    if (!runs_free(&group->pending.runs, &context, left)) {
        return false;
    }
    while (group->consumers_count > 0 && *left > 0) {
        struct stream_consumer *consumer = group->consumers[group->consumers_count - 1];
        if (!runs_free(&consumer->pending.runs, &context, left)) {
            return false;
        }
        consumer_free(heap, consumer);
        group->consumers_count--;
        *left -= *left > 0;
    }
    if (group->consumers_count > 0) {
        return false;
    }
    if (group->capacity > 0) {
        heap_free(heap, (void *)group->consumers, array_bytes(group));
        heap_free(heap, (void *)group->numbered, array_bytes(group));
    }
    heap_free(heap, group, sizeof(*group) + group->name_length);
    return true;
}

struct stream_group *group_hold(const struct stream_group *group, struct heap *heap) {
    size_t size = sizeof(*group) + group->name_length;
    struct stream_group *held = heap_alloc(heap, size);
    memcpy(held, group, size);
    held->pending.runs = runs_hold(&group->pending.runs);
    if (group->capacity == 0) {
        return held;
    }
    held->consumers = heap_alloc(heap, array_bytes(group));
    held->numbered = heap_alloc(heap, array_bytes(group));
    memset((void *)held->numbered, 0, array_bytes(group));
    for (uint32_t i = 0; i < group->consumers_count; i++) {
        const struct stream_consumer *from = group->consumers[i];
        struct stream_consumer *consumer = consumer_new(heap, consumer_name(from));
        consumer->seen_ms = from->seen_ms;
        consumer->active_ms = from->active_ms;
        consumer->number = from->number;
        held->consumers[i] = consumer;
        held->numbered[consumer->number] = consumer;
    }
    return held;
}

/* ---- consumers ---- */

uint32_t group_find_place(const struct stream_group *group, struct span name) {
    uint32_t low = 0;
    uint32_t high = group->consumers_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (span_compare(consumer_name(group->consumers[middle]), name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct stream_consumer *group_find(const struct stream_group *group, struct span name) {
    uint32_t place = group_find_place(group, name);
    return place < group->consumers_count &&
                   span_equal(consumer_name(group->consumers[place]), name)
               ? group->consumers[place]
               : NULL;
}

static void grow(struct stream_group *group, struct heap *heap) {
    size_t before = array_bytes(group);
    group->capacity = group->capacity == 0 ? CONSUMERS_MIN : 2 * group->capacity;
    if (before == 0) {
        group->consumers = heap_alloc(heap, array_bytes(group));
        group->numbered = heap_alloc(heap, array_bytes(group));
        group->numbered[0] = NULL;
    } else {
        group->consumers = heap_realloc(heap, (void *)group->consumers, before, array_bytes(group));
        group->numbered = heap_realloc(heap, (void *)group->numbered, before, array_bytes(group));
    }
}

static uint32_t free_number(struct stream_group *group) {
    if (group->numbers_count == group->consumers_count + 1) {
        return group->numbers_count++;
    }
    uint32_t number = 1;
    while (group->numbered[number] != NULL) {
        number++;
    }
    return number;
}

struct stream_consumer *group_add(struct stream_group *group, struct heap *heap, struct span name) {
    ASSERT(group->consumers_count < GROUP_CONSUMERS_MAX);
    if (group->consumers_count + 1 >= group->capacity) {
        grow(group, heap);
    }
    struct stream_consumer *consumer = consumer_new(heap, name);
    consumer->number = free_number(group);
    group->numbered[consumer->number] = consumer;
    uint32_t place = group_find_place(group, name);
    memmove((void *)(group->consumers + place + 1), (void *)(group->consumers + place),
            (group->consumers_count - place) * sizeof(consumer));
    group->consumers[place] = consumer;
    group->consumers_count++;
    return consumer;
}

/* A consumer's ids are looked for one by one if the group has more than this many times as many. */
#define FEW_PARTS 32

static void forget_ids(struct stream_group *group, struct sequence_context *context,
                       const struct stream_consumer *consumer) {
    struct pending_reader reader;
    struct pending pending;
    if (pending_count(&consumer->pending) > pending_count(&group->pending) / FEW_PARTS) {
        pending_remove_consumer(&group->pending, context, consumer->number);
        return;
    }
    pending_open(&reader, &consumer->pending, STREAM_ID_MIN);
    while (pending_next(&reader, &pending)) {
        pending_remove(&group->pending, context, pending.id);
    }
}

void group_remove(struct stream_group *group, struct sequence_context *context,
                  struct stream_consumer *consumer) {
    forget_ids(group, context, consumer);
    size_t left = SIZE_MAX;
    runs_free(&consumer->pending.runs, context, &left);
    uint32_t place = group_find_place(group, consumer_name(consumer));
    group->consumers_count--;
    memmove((void *)(group->consumers + place), (void *)(group->consumers + place + 1),
            (group->consumers_count - place) * sizeof(consumer));
    group->numbered[consumer->number] = NULL;
    consumer_free(context->heap, consumer);
}

/* ---- deliveries ---- */

/* Takes the id from its consumer's list, or from the count of released ones. */
static void disown(struct stream_group *group, struct sequence_context *context,
                   const struct pending *pending) {
    if (pending_is_released(pending)) {
        group->released_count--;
    } else {
        pending_remove(&group->numbered[pending->consumer]->pending, context, pending->id);
    }
}

void group_deliver(struct stream_group *group, struct sequence_context *context,
                   const struct pending *pending) {
    struct pending before;
    bool is_there = pending_find(&group->pending, pending->id, &before);
    bool changes_owner = !is_there || before.consumer != pending->consumer;
    if (is_there && changes_owner) {
        disown(group, context, &before);
    }
    pending_put(&group->pending, context, pending);
    if (pending_is_released(pending)) {
        group->released_count += changes_owner;
        group->last_release =
            pending->time_ms > group->last_release ? pending->time_ms : group->last_release;
    } else if (changes_owner) {
        pending_put(&group->numbered[pending->consumer]->pending, context, pending);
    }
}

bool group_acknowledge(struct stream_group *group, struct sequence_context *context,
                       struct stream_id id) {
    struct pending pending;
    if (!pending_find(&group->pending, id, &pending)) {
        return false;
    }
    pending_remove(&group->pending, context, id);
    disown(group, context, &pending);
    return true;
}

size_t group_memory_bytes(const struct stream_group *group, size_t samples) {
    size_t bytes = heap_class_bytes(sizeof(*group) + group->name_length) +
                   runs_memory_bytes(&group->pending.runs, samples);
    if (group->capacity > 0) {
        bytes += 2 * heap_class_bytes(array_bytes(group));
    }
    for (uint32_t i = 0; i < group->consumers_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        bytes += heap_class_bytes(sizeof(*consumer) + consumer->name_length) +
                 runs_memory_bytes(&consumer->pending.runs, samples);
    }
    return bytes;
}
