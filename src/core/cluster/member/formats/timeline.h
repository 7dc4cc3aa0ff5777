/* A timeline shows whether two Raft logs of one group have the same history.
 *
 * A node that is the only voter by its own files commits entries alone. If those files are old, its
 * entries reuse the indexes and terms of others, so Raft cannot tell them apart. Such a node
 * therefore begins with a unique entry, a mark. Two logs have diverged if one has a mark that the
 * other lacks, although that log is long enough to have it.
 *
 *   current log    1 ........ 50  51 .............. 100
 *   restored log   1 ........ 50  mark 51 ... 60            diverged at 51, and must yield
 * Several restored voters write no mark, but elect their leader in a term from the clock. Two logs
 * have also diverged if one is still in a lower term where the other has begun a higher one. The
 * first is the trunk, and the second is the branch.
 *
 * Encoding: position 8, count 1; for each mark: index 8, time 8; count 1; for each term: number 8,
 * index 8; voters 1, flags 1 (1: has a leader, 2: wants a reply).
 *
 * Pure functions.
 */
#ifndef TARN_IDENTITY_TIMELINE_H
#define TARN_IDENTITY_TIMELINE_H

#include "core/cluster/raft/fields.h"

/* Permanent. A further mark replaces the oldest one. */
#define TIMELINE_MARKS_MAX 32

struct timeline_mark {
    uint64_t index;
    uint64_t wall_ms;
};

/* Permanent. With several terms, later elections do not hide where two logs have diverged. */
#define TIMELINE_TERMS_MAX 8

struct timeline_term {
    uint64_t number;
    uint64_t index; /* of its first entry that the log still has */
};

/* A history with this many voters is a cluster of its own. Old disks must not take it down. */
#define TIMELINE_ESTABLISHED_VOTERS 3

/* All zero: the log is empty, or nothing is known about it. */
struct timeline {
    uint64_t position; /* the log is applied up to this index, and has all marks up to there */
    struct timeline_mark marks[TIMELINE_MARKS_MAX]; /* in no order */
    size_t count;
    struct timeline_term terms[TIMELINE_TERMS_MAX]; /* of the applied entries, latest first */
    size_t term_count;
    uint8_t voters;
    bool has_leader;  /* of the latest of these terms */
    bool wants_reply; /* the sender ignores the receiver until it gets its timeline */
};

enum timeline_order {
    TIMELINE_SAME,     /* one log continues the other */
    TIMELINE_PREVAILS, /* the other log began from an old disk */
    TIMELINE_YIELDS,   /* this log did */
};

/* Compares two logs. The one that branched off at the lower index yields. If both started from the
 * same files, the one that started later yields. */
enum timeline_order timeline_compare(const struct timeline *own, const struct timeline *other);

/* Compares two logs by their terms. Raft would let the branch depose the leader of the trunk.
 * Instead, the trunk prevails, if it is established and has at least as many voters. In all other
 * cases the result is TIMELINE_SAME. The caller must find out whether the trunk still works. */
enum timeline_order timeline_compare_terms(const struct timeline *own,
                                           const struct timeline *other);

void timeline_write(const struct timeline *timeline, struct buffer *out);
/* Sets fields->is_bad if the bytes are invalid. */
void timeline_take(struct fields *fields, struct timeline *timeline);

#endif
