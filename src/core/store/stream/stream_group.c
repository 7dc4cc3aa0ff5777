#include "core/store/stream/stream_group.h"

#include "base/assertion.h"
#include "base/compare.h"

#include <stdlib.h>

static void hold_consumer(struct span element) {
    struct stream_consumer *consumer = stream_index_object(element);
    consumer->references++;
}

/* The group frees a consumer's pending list before it releases the consumer. */
static void release_consumer(struct span element, struct heap *heap) {
    struct stream_consumer *consumer = stream_index_object(element);
    if (--consumer->references == 0) {
        ASSERT(runs_length(&consumer->pending.runs) == 0);
        heap_free(heap, consumer, sizeof(*consumer) + consumer->name_length);
    }
}

static const struct sequence_kind consumers_kind = {STREAM_INDEX_LAYOUT, .hold = hold_consumer,
                                                    .release = release_consumer};

struct stream_group *group_new(struct heap *heap, struct span name) {
    struct stream_group *group = heap_alloc(heap, sizeof(*group) + name.length);
    *group = (struct stream_group){
        .entries_read = ENTRIES_READ_UNKNOWN,
        .pending = {.runs = RUNS_EMPTY, .has_deliveries = true},
        .name_length = (uint32_t)name.length,
    };
    memcpy(group->name, name.bytes, name.length);
    return group;
}

static struct stream_consumer *consumer_new(struct heap *heap, struct span name) {
    struct stream_consumer *consumer = heap_alloc(heap, sizeof(*consumer) + name.length);
    *consumer = (struct stream_consumer){
        .pending = {.runs = RUNS_EMPTY},
        .active_ms = -1,
        .references = 1,
        .name_length = (uint32_t)name.length,
    };
    memcpy(consumer->name, name.bytes, name.length);
    return consumer;
}

bool group_free(struct stream_group *group, struct heap *heap, size_t *left) {
    struct sequence_context by_name = {.kind = &consumers_kind, .heap = heap};
    struct sequence_context by_number = {.kind = &stream_index_plain_kind, .heap = heap};
    for (; group->freed_lists < group_consumer_count(group); group->freed_lists++) {
        if (*left == 0 ||
            !pending_free(&group_consumer_at(group, group->freed_lists)->pending, heap, left)) {
            return false;
        }
        *left -= *left > 0;
    }
    if (!pending_free(&group->pending, heap, left) ||
        !sequence_free(&group->numbered, &by_number, left) ||
        !sequence_free(&group->consumers, &by_name, left)) {
        return false;
    }
    heap_free(heap, group, sizeof(*group) + group->name_length);
    return true;
}

struct stream_group *group_hold(const struct stream_group *group, struct heap *heap) {
    size_t size = sizeof(*group) + group->name_length;
    struct stream_group *held = heap_alloc(heap, size);
    memcpy(held, group, size);
    held->pending.runs = runs_hold(&group->pending.runs);
    held->pending.idle = SEQUENCE_EMPTY;
    held->consumers = sequence_hold(&group->consumers);
    held->numbered = sequence_hold(&group->numbered);
    held->freed_lists = group_consumer_count(group); /* They belong to the live group. */
    return held;
}

/* ---- consumers ---- */

static int compare_name(const void *name, struct span element) {
    return span_compare(*(const struct span *)name, consumer_name(stream_index_object(element)));
}

/* Compares the number in `key` with that of an element's consumer. */
static int compare_number(const void *key, struct span element) {
    const struct stream_consumer *consumer = stream_index_object(element);
    const uint32_t number = *(const uint32_t *)key;
    return COMPARE(number, consumer->number);
}

struct stream_consumer *group_find(const struct stream_group *group, struct span name) {
    uint64_t position;
    return stream_index_find(&group->consumers, compare_name, &name, &position);
}

/* Returns the consumer with this number if all lower numbers are in use too, and otherwise NULL. */
static struct stream_consumer *find_dense(const struct stream_group *group, uint32_t number) {
    struct stream_consumer *consumer =
        number > group->numbered.count ? NULL : stream_index_at(&group->numbered, number - 1);
    return consumer != NULL && consumer->number == number ? consumer : NULL;
}

struct stream_consumer *group_numbered(const struct stream_group *group, uint32_t number) {
    uint64_t position;
    struct stream_consumer *consumer = find_dense(group, number);
    if (consumer == NULL) {
        consumer = stream_index_find(&group->numbered, compare_number, &number, &position);
    }
    ASSERT(consumer != NULL);
    return consumer;
}

uint64_t group_numbered_position(const struct stream_group *group,
                                 const struct stream_consumer *consumer) {
    uint64_t position;
    const void *found =
        stream_index_find(&group->numbered, compare_number, &consumer->number, &position);
    ASSERT(found == consumer);
    return position;
}

/* Returns the lowest unused number. Low numbers keep the records of pending entries narrow. */
static uint32_t free_number(const struct stream_group *group) {
    uint32_t low = 1;
    uint32_t high = (uint32_t)group->numbered.count;
    if (high == 0 || find_dense(group, high) != NULL) {
        return high + 1;
    }
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (find_dense(group, middle) != NULL) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct stream_consumer *group_add(struct stream_group *group, struct heap *heap, struct span name) {
    struct sequence_context by_name = {.kind = &consumers_kind, .heap = heap};
    struct sequence_context by_number = {.kind = &stream_index_plain_kind, .heap = heap};
    uint64_t position;
    const void *existing = stream_index_find(&group->consumers, compare_name, &name, &position);
    ASSERT(existing == NULL);
    ASSERT(group_consumer_count(group) < STREAM_NAMES_MAX);
    struct stream_consumer *consumer = consumer_new(heap, name);
    consumer->number = free_number(group);
    stream_index_insert(&group->numbered, &by_number, consumer->number - 1, consumer);
    stream_index_insert(&group->consumers, &by_name, position, consumer);
    return consumer;
}

/* Removes a consumer from the list of owners. */
static void unlink_owner(struct stream_group *group, const struct stream_consumer *owner) {
    uint32_t *link = owner->previous_owner == 0
                         ? &group->first_owner
                         : &group_numbered(group, owner->previous_owner)->next_owner;
    ASSERT(*link == owner->number);
    *link = owner->next_owner;
    if (owner->next_owner != 0) {
        group_numbered(group, owner->next_owner)->previous_owner = owner->previous_owner;
    }
}

/* Orders pointers to consumers by name, for qsort(). */
static int compare_owners(const void *lhs, const void *rhs) {
    return span_compare(consumer_name(*(const struct stream_consumer *const *)lhs),
                        consumer_name(*(const struct stream_consumer *const *)rhs));
}

void group_list_owners(const struct stream_group *group, struct buffer *owners) {
    for (uint32_t number = group->first_owner; number != 0;) {
        const struct stream_consumer *owner = group_numbered(group, number);
        buffer_append(owners, (const void *)&owner, sizeof(void *));
        number = owner->next_owner;
    }
    if (owners->length != 0) {
        qsort(owners->bytes, owners->length / sizeof(void *), sizeof(void *), compare_owners);
    }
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
        pending_remove(&group->pending, context, pending.id, NULL);
    }
}

void group_remove(struct stream_group *group, struct sequence_context *context,
                  struct stream_consumer *consumer) {
    struct sequence_context by_name = {.kind = &consumers_kind, .heap = context->heap};
    struct sequence_context by_number = {.kind = &stream_index_plain_kind, .heap = context->heap};
    const struct span name = consumer_name(consumer);
    uint64_t position;
    if (pending_count(&consumer->pending) != 0) {
        forget_ids(group, context, consumer);
        unlink_owner(group, consumer);
    }
    pending_free(&consumer->pending, context->heap, &(size_t){SIZE_MAX});
    sequence_remove(&group->numbered, &by_number, group_numbered_position(group, consumer), 1,
                    NULL);
    stream_index_find(&group->consumers, compare_name, &name, &position);
    sequence_remove(&group->consumers, &by_name, position, 1, NULL);
    context->copied_bytes += by_name.copied_bytes + by_number.copied_bytes;
}

/* ---- deliveries ---- */

/* Takes the id from its consumer's list, or from the count of released ones. */
static void disown(struct stream_group *group, struct sequence_context *context,
                   const struct pending *pending) {
    if (pending_is_released(pending)) {
        group->released_count--;
        return;
    }
    struct stream_consumer *owner = group_numbered(group, pending->consumer);
    pending_remove(&owner->pending, context, pending->id, NULL);
    if (pending_count(&owner->pending) == 0) {
        unlink_owner(group, owner);
    }
}

void group_own(struct stream_group *group, struct sequence_context *context,
               const struct pending *pending) {
    struct stream_consumer *owner = group_numbered(group, pending->consumer);
    if (pending_count(&owner->pending) == 0) {
        owner->previous_owner = 0;
        owner->next_owner = group->first_owner;
        if (owner->next_owner != 0) {
            group_numbered(group, owner->next_owner)->previous_owner = owner->number;
        }
        group->first_owner = owner->number;
    }
    pending_put(&owner->pending, context, pending);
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
        group_own(group, context, pending);
    }
}

bool group_acknowledge(struct stream_group *group, struct sequence_context *context,
                       struct stream_id id) {
    struct pending pending;
    if (!pending_remove(&group->pending, context, id, &pending)) {
        return false;
    }
    disown(group, context, &pending);
    return true;
}

static size_t consumer_bytes(const void *object, size_t samples) {
    const struct stream_consumer *consumer = object;
    return heap_class_bytes(sizeof(*consumer) + consumer->name_length) +
           runs_memory_bytes(&consumer->pending.runs, samples);
}

size_t group_memory_bytes(const struct stream_group *group, size_t samples) {
    return heap_class_bytes(sizeof(*group) + group->name_length) +
           runs_memory_bytes(&group->pending.runs, samples) +
           sequence_memory_bytes(&group->pending.idle, samples) +
           sequence_memory_bytes(&group->numbered, samples) +
           stream_index_memory_bytes(&group->consumers, samples, consumer_bytes);
}
