/* A consumer group of a stream, and its consumers.
 *
 *   group -> pending: what was delivered and not acknowledged, by id
 *         -> consumers, by name -> pending: their own ids
 *
 * An id in a consumer's list is in the group's, with the consumer's number, and the other way
 * round. Numbers are of this process: they become free when a consumer goes. 0 is nobody's: an id
 * with it was released (XNACK).
 * Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_GROUP_H
#define TARN_STORE_STREAM_GROUP_H

#include "core/store/stream/stream_pending.h"

/* Positions of a walk name groups and consumers in so many bits (stream_type.c). */
#define STREAM_GROUPS_MAX ((uint32_t)1 << 18)
#define GROUP_CONSUMERS_MAX ((uint32_t)1 << 20)

/* How many entries a group has read, when that is not known. */
#define ENTRIES_READ_UNKNOWN ((int64_t)-1)

struct stream_consumer {
    struct pending_list pending;
    int64_t seen_ms;   /* when it last asked */
    int64_t active_ms; /* when it last got something; -1: never */
    uint32_t number;
    uint32_t name_length;
    char name[];
};

struct stream_group {
    struct stream_id last_id; /* the last one delivered */
    int64_t entries_read;     /* or ENTRIES_READ_UNKNOWN */
    struct pending_list pending;
    uint64_t released_count;            /* of the pending ids */
    int64_t last_release;               /* the latest place in the order of releases */
    struct stream_consumer **consumers; /* by name */
    struct stream_consumer **numbered;  /* by number, from 1 on; NULL: the number is free */
    uint32_t consumers_count;
    uint32_t numbers_count; /* above all that were given */
    uint32_t capacity;      /* of both arrays */
    uint32_t name_length;
    char name[];
};

static inline struct span consumer_name(const struct stream_consumer *consumer) {
    return span_of(consumer->name, consumer->name_length);
}

static inline struct span group_name(const struct stream_group *group) {
    return span_of(group->name, group->name_length);
}

/* Of the consumer that has a pending id of the group; empty if the id was released. */
static inline struct span group_owner_name(const struct stream_group *group,
                                           const struct pending *pending) {
    return pending_is_released(pending) ? span_of("", 0)
                                        : consumer_name(group->numbered[pending->consumer]);
}

struct stream_group *group_new(struct heap *heap, struct span name);
/* Frees about so many runs, which it counts down. True: the group has gone. */
bool group_free(struct stream_group *group, struct heap *heap, size_t *left);
/* A group with the same pending ids under one more reference, and copies of the consumers, which
 * have no lists. */
struct stream_group *group_hold(const struct stream_group *group, struct heap *heap);

/* The index of the first consumer whose name is not before that one. */
uint32_t group_find_place(const struct stream_group *group, struct span name);
/* NULL: there is none. */
struct stream_consumer *group_find(const struct stream_group *group, struct span name);
/* There is none of this name, and fewer than GROUP_CONSUMERS_MAX. */
struct stream_consumer *group_add(struct stream_group *group, struct heap *heap, struct span name);
/* The consumer goes with all that it has pending. */
void group_remove(struct stream_group *group, struct sequence_context *context,
                  struct stream_consumer *consumer);

/* The entry is pending from now on, for this consumer or released; from another one it is taken
 * away. */
void group_deliver(struct stream_group *group, struct sequence_context *context,
                   const struct pending *pending);
/* True: it was pending. */
bool group_acknowledge(struct stream_group *group, struct sequence_context *context,
                       struct stream_id id);

size_t group_memory_bytes(const struct stream_group *group, size_t samples);

#endif
