/* A consumer group of a stream, and its consumers.
 *
 *   group -> pending: what was delivered and not acknowledged, by id
 *         -> consumers, by name -> pending: their own ids
 *
 * An id in a consumer's list is in the group's, with the consumer's number, and the other way
 * round. Numbers are of this process: they become free when a consumer goes. 0 is nobody's: an id
 * with it was released (XNACK).
 *
 * An owner is a consumer with pending entries. Owners are linked by number, in no order, so that
 * XPENDING need not visit the consumers that have left.
 *
 * A snapshot shares the consumers with the group, and never reads their pending lists. It may see
 * newer values of seen_ms and active_ms, which are not equal on all nodes anyway.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_GROUP_H
#define TARN_STORE_STREAM_GROUP_H

#include "base/buffer.h"
#include "core/store/stream/stream_index.h"
#include "core/store/stream/stream_pending.h"

/* How many entries a group has read, when that is not known. */
#define ENTRIES_READ_UNKNOWN ((int64_t)-1)

struct stream_consumer {
    struct pending_list pending;
    int64_t seen_ms;     /* when it last asked */
    int64_t active_ms;   /* when it last got something; -1: never */
    uint32_t references; /* by leaves of stream_group.consumers */
    uint32_t number;
    uint32_t previous_owner; /* of an owner: the numbers of its neighbors, or 0 */
    uint32_t next_owner;
    uint32_t name_length;
    char name[];
};

struct stream_group {
    struct stream_id last_id; /* the last one delivered */
    int64_t entries_read;     /* or ENTRIES_READ_UNKNOWN */
    struct pending_list pending;
    uint64_t released_count;   /* of the pending ids */
    int64_t last_release;      /* the latest place in the order of releases */
    struct sequence consumers; /* an index by name, which owns them */
    struct sequence numbered;  /* a plain index of the same consumers by number */
    uint32_t first_owner;      /* a number, or 0 */
    uint32_t freed_lists;      /* group_free() skips the pending lists of so many consumers */
    uint32_t name_length;
    char name[];
};

static inline struct span consumer_name(const struct stream_consumer *consumer) {
    return span_of(consumer->name, consumer->name_length);
}

static inline struct span group_name(const struct stream_group *group) {
    return span_of(group->name, group->name_length);
}

static inline uint32_t group_consumer_count(const struct stream_group *group) {
    return (uint32_t)group->consumers.count;
}

/* Returns the consumer at this position in the order of names. */
static inline struct stream_consumer *group_consumer_at(const struct stream_group *group,
                                                        uint64_t position) {
    return stream_index_at(&group->consumers, position);
}

/* Returns the consumer with this number, which must exist. */
struct stream_consumer *group_numbered(const struct stream_group *group, uint32_t number);
/* Returns the consumer's position in group->numbered. */
uint64_t group_numbered_position(const struct stream_group *group,
                                 const struct stream_consumer *consumer);

/* Of the consumer that has a pending id of the group; empty if the id was released. */
static inline struct span group_owner_name(const struct stream_group *group,
                                           const struct pending *pending) {
    return pending_is_released(pending) ? span_of("", 0)
                                        : consumer_name(group_numbered(group, pending->consumer));
}

struct stream_group *group_new(struct heap *heap, struct span name);
/* Frees about so many runs, which it counts down. True: the group has gone. */
bool group_free(struct stream_group *group, struct heap *heap, size_t *left);
/* Returns a snapshot of the group, for group_free(). Takes constant time. */
struct stream_group *group_hold(const struct stream_group *group, struct heap *heap);

/* NULL: there is none. */
struct stream_consumer *group_find(const struct stream_group *group, struct span name);
/* There is none of this name, and fewer than STREAM_NAMES_MAX. */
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

/* Fills an empty buffer with pointers to the owners, in the order of names. Not for snapshots. */
void group_list_owners(const struct stream_group *group, struct buffer *owners);
/* Adds the entry to its consumer's list only, which must lack it. For decoders. */
void group_own(struct stream_group *group, struct sequence_context *context,
               const struct pending *pending);

size_t group_memory_bytes(const struct stream_group *group, size_t samples);

#endif
