/* Idle order: finds the pending entries of a group that have been idle longest, for XREADGROUP
 * CLAIM. Entries are ordered by rank (pending_rank()), and then by ID.
 *
 * An index of all entries would more than double the memory of a pending list. So the index has one
 * key for each run: the run's lowest rank and its base ID. No entry of a run sorts before that key.
 * A reader merges the runs, and opens a run only when its key is next.
 *
 * Invariants, which stream_pending.c maintains through the functions below
 *  1. mark.sequence of each run of a group's list is the lowest rank in that run.
 *  2. list->idle has the keys of all runs. It is empty if the list has only one run.
 *
 * Snapshots of a list have no index. Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_IDLE_H
#define TARN_STORE_STREAM_IDLE_H

#include "base/buffer.h"
#include "core/store/stream/stream_pending.h"

/* The kind of pending_list.idle. Its elements contain no pointers. */
extern const struct sequence_kind idle_index_kind;

/* Add and remove the key of a run. They do nothing for a list that needs no index. */
void idle_index_add(struct pending_list *list, struct heap *heap, uint64_t run);
void idle_index_remove(struct pending_list *list, struct heap *heap, uint64_t run);

/* Reads a group's list in idle order. The list must not change until idle_close(). */
struct idle_reader {
    const struct pending_list *list;
    uint64_t opened_runs;
    struct buffer cursors; /* a binary min-heap with the next entry of each open run */
};

void idle_open(struct idle_reader *reader, const struct pending_list *list);
/* Returns false after the last entry. Takes logarithmic time. */
bool idle_next(struct idle_reader *reader, struct pending *pending);
void idle_close(struct idle_reader *reader);

#endif
