/* Pending lists: the ids that a group has delivered and nobody has acknowledged yet, with what the
 * group knows of each; and for a consumer the same ids alone. So a group finds an id, a consumer
 * its own ids, and both in order, without a search through all.
 *
 * Ids stand in runs (stream_runs.h) as records of one size, of which a run has one form:
 *
 *   FORM             BYTES  RECORD
 *   ids              8      ms since the base (4), sequence (4)
 *   ids, wide        16     ms (8), sequence (8)
 *   deliveries       16     as ids; ms since the run's earliest time (4), consumer (2), count (2)
 *   deliveries, wide 40     ms (8), sequence (8), time (8), count (8), consumer (4), unused (4)
 *
 * A run becomes wide when a number does not fit. Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_PENDING_H
#define TARN_STORE_STREAM_PENDING_H

#include "core/store/stream/stream_runs.h"

struct pending {
    struct stream_id id;
    /* Of a group's list alone. */
    int64_t time_ms;   /* of the last delivery, not below 0 */
    uint64_t count;    /* of deliveries */
    uint32_t consumer; /* number of the one who has it */
};

/* XNACK took it from its consumer. Then time_ms is its place in the order of releases: a small
 * number, so the entry has been idle for longer than any other. */
static inline bool pending_is_released(const struct pending *pending) {
    return pending->consumer == 0;
}

/* The time of the last delivery as clients and files see it: 0 for a released id. */
static inline int64_t pending_delivered_ms(const struct pending *pending) {
    return pending_is_released(pending) ? 0 : pending->time_ms;
}

/* Entries with a lower rank are claimed first. */
static inline uint64_t pending_rank(const struct pending *pending) {
    return (uint64_t)pending->time_ms | (uint64_t)!pending_is_released(pending) << 63;
}

/* For qsort(): the order in which entries are claimed. Released ones come first, then the one that
 * has been idle longest. */
int pending_compare_idle(const void *lhs, const void *rhs);

struct pending_list {
    struct runs runs;
    struct sequence idle; /* the runs in idle order: stream_idle.h */
    bool has_deliveries;  /* a group's list, not a consumer's */
};

static inline uint64_t pending_count(const struct pending_list *list) {
    return list->runs.count;
}

bool pending_find(const struct pending_list *list, struct stream_id id, struct pending *found);
/* Adds the id, or changes what is known of it. True: it is new. */
bool pending_put(struct pending_list *list, struct sequence_context *context,
                 const struct pending *pending);
/* Returns whether the ID was there. If so, sets *removed, unless that is NULL. */
bool pending_remove(struct pending_list *list, struct sequence_context *context,
                    struct stream_id id, struct pending *removed);

/* Removes all ids that this consumer has, in one pass: quicker than one by one if they are a good
 * part of the list. */
void pending_remove_consumer(struct pending_list *list, struct sequence_context *context,
                             uint32_t consumer);

/* Frees about *left runs, and counts them down. Returns true when the list is empty. */
bool pending_free(struct pending_list *list, struct heap *heap, size_t *left);

/* Goes through ids in their order. Lives no longer than the list stays as it is. */
struct pending_reader {
    const struct pending_list *list;
    uint64_t run;
    uint32_t index;
    struct run_reference reference;
};

/* first: the smallest id to come. */
void pending_open(struct pending_reader *reader, const struct pending_list *list,
                  struct stream_id first);
/* From that run on. */
void pending_open_run(struct pending_reader *reader, const struct pending_list *list, uint64_t run);
bool pending_next(struct pending_reader *reader, struct pending *pending);
/* The same, but runs of deliveries that are all later than that time are left out. */
bool pending_next_before(struct pending_reader *reader, int64_t time_ms, struct pending *pending);
/* The largest id. The list has one. */
struct stream_id pending_last(const struct pending_list *list);

/* Reads one run of a group's list in the order of rank and ID. */
struct pending_cursor {
    struct run_reference reference;
    uint64_t rank; /* of the current entry */
    uint32_t index;
};

struct pending_cursor pending_cursor_open(const struct pending_list *list, uint64_t run);
/* Reads the current entry, and advances. Returns false if that entry was the last one. */
bool pending_cursor_take(struct pending_cursor *cursor, struct pending *pending);

#endif
