/* Failover step: when a primary hands its role over to one of its replicas, and when that takes
 * over. Pure: what is known of the links, positions and times go in, actions come out. failover.c
 * carries them out; tests/simulation/shard_simulation does so on simulated nodes.
 *
 *   NONE -> WAITING     FAILOVER: writes are held                      [failover_step_begin]
 *   NONE -> COPYING     FAILOVER, and the target does not follow the log yet: writes go on
 *                                                                      [failover_step_begin]
 *   COPYING -> WAITING  it does: writes are held                       [HOLDS_WRITES]
 *   COPYING -> NONE     the time is over                               [ABORTS]
 *   WAITING -> RUNNING  a replica has applied all of the log, and written it to its own; or with
 *                       FORCE the time is over: the node becomes its replica
 *                                                                      [HANDS_OVER, may_hand_over]
 *   WAITING -> NONE     the time is over                               [ABORTS]
 *   RUNNING -> NONE     the target has become a primary                [ENDS]
 *   RUNNING -> NONE     the target refuses: the node is a primary again [ABORTS]
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_REPLICATOR_FAILOVER_STEP_H
#define TARN_REPLICATOR_FAILOVER_STEP_H

#include "node/snapshot/replication.h"

#define FAILOVER_HOST_BYTES 256

enum failover_state { FAILOVER_NONE, FAILOVER_COPYING, FAILOVER_WAITING, FAILOVER_RUNNING };

struct failover_plan {
    char host[FAILOVER_HOST_BYTES]; /* of the target; empty: whoever has all first */
    uint16_t port;
    bool is_forced;   /* when the time is over, to a target that does not have all */
    int64_t until_ms; /* monotonic; 0: no limit */
};

struct failover_step {
    enum failover_state state;
    uint64_t number; /* of the failover, so that one that was aborted is told from the next */
    struct failover_plan plan;
};

/* What became of the target's part, as the node hears on its link to it. */
enum failover_answer {
    FAILOVER_UNANSWERED,
    FAILOVER_ACCEPTED,
    FAILOVER_REFUSED,
};

struct failover_view {
    const struct replication_link *links; /* to the node's replicas */
    uint32_t links_count;
    bool has_log;
    uint64_t log_end;
    int64_t now_ms;
    enum failover_answer answer;
};

enum failover_action {
    FAILOVER_RESTS,
    FAILOVER_HOLDS_WRITES,
    FAILOVER_HANDS_OVER, /* under a stop, if failover_step_may_hand_over() */
    FAILOVER_ENDS,
    FAILOVER_ABORTS, /* reason */
};

/* What is to be done, unless the step is another one meanwhile. */
struct failover_move {
    enum failover_action action;
    enum failover_state state; /* in which it was decided ... */
    uint64_t number;           /* ... of that failover */
    bool is_forced;
    const char *host; /* of the target: the plan's, or the link's */
    uint16_t port;
    uint64_t held; /* by the target: applied, and written to its log */
    const char *reason;
};

/* Whether one of these links leads to a target of the plan that follows the log. */
bool failover_step_has_target(const struct failover_plan *plan,
                              const struct replication_link *links, uint32_t count);
/* The state is NONE. It is WAITING then, or COPYING without a target. */
void failover_step_begin(struct failover_step *step, const struct failover_plan *plan,
                         bool has_target);
/* Points into the step and the view. */
struct failover_move failover_step_look(const struct failover_step *step,
                                        const struct failover_view *view);
/* The move is still of this failover, and of this state. */
bool failover_step_is_due(const struct failover_step *step, const struct failover_move *move);
/* No write is under way any more, and this is where the log ends. */
bool failover_step_may_hand_over(const struct failover_move *move, uint64_t log_end);

/* ---- the target ---- */

/* NULL if a node takes over from a primary whose history that is (history_format()); else why not,
 * for an error reply. is_whole: it has all data. */
const char *failover_step_refusal(const struct lineage *lineage, enum replication_role role,
                                  bool is_whole, struct span history);

#endif
