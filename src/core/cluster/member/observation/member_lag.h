/* Decides how long a primary with write-quorum auto waits for a replica.
 *
 * Each reply then waits for every failover candidate, so one replica can stop all writes. The
 * primary removes such a replica from the in-sync set (member_sync.c), by these rules:
 *
 *  1. A replica is stalled if it lacks a write, and has received nothing for the time limit. A
 *     large backlog extends the limit, because the replica must store a large value before it
 *     reports it.
 *  2. A replica that makes progress stays, unless it alone is about to make a reply time out.
 *  3. A replica is admitted only when it is close to the end of the WAL, because replies wait for
 *     it from then on.
 *  4. A replica that has delayed writes and left more than once must first keep up for a probation
 *     period, which doubles each time.
 *
 * With any other write-quorum, no replica is late and each may be admitted.
 */
#ifndef TARN_MEMBER_MEMBER_LAG_H
#define TARN_MEMBER_MEMBER_LAG_H

#include "core/cluster/member/common/member_core.h"

constexpr size_t MEMBER_LAG_STEPS = 32;

/* The recent history of this primary's WAL. */
struct lag_state {
    uint64_t reading;    /* the last of member.readings that was evaluated */
    uint64_t reading_ms; /* its time */
    uint64_t end;        /* the end of the WAL at that time */
    /* The end of the WAL at equal intervals, which together are most of write-quorum-timeout. */
    uint64_t ends[MEMBER_LAG_STEPS];
    size_t oldest;       /* the index of the oldest end */
    uint64_t stepped_ms; /* the time of the newest end */
};

/* Whether this node is a primary whose replies wait for all failover candidates. */
bool member_lag_is_limited(const struct member *member);
/* Returns the longest interval between readings that detects a stalled replica in time. */
uint64_t member_lag_reading_ms(const struct member *member);

/* Whether this primary has appendfsync always, and the replica does not. Replies then wait only
 * until that replica has written them, because it may never sync. */
bool member_lag_excuses_sync(const struct member *member, const struct member_node *node);

/* Forgets the history of the WAL at the start of an epoch. */
void member_lag_forget(struct member *member);
/* Evaluates a new reading. Call it after member_progress_follow() has seen each replica. */
void member_lag_follow(struct member *member);
/* Returns why the replica must leave the in-sync set, for the server log, or nullptr. */
const char *member_lag_fault(const struct member *member, const struct member_node *node);
/* Whether replies may begin to wait for the replica. A primary that is shutting down needs a
 * successor, so it passes `skips_probation`. */
bool member_lag_admits(const struct member *member, const struct member_node *node,
                       bool skips_probation);

#endif
