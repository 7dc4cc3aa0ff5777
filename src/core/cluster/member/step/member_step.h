/* The top layer of a member. It passes each event of member.h to the parts that it concerns.
 *
 * Each event ends with member_settle(), which lets each part look at what has changed until none
 * has anything more to do. The parts keep no queues except proposals and pending requests.
 */
#ifndef TARN_MEMBER_MEMBER_STEP_H
#define TARN_MEMBER_MEMBER_STEP_H

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/safety/weakness.h"

struct step_state {
    uint64_t beat_ms;   /* of the next heartbeat */
    uint64_t settle_ms; /* news that could wait is settled then; 0: there is none */
    uint64_t unknown_messages;
};

/* member_weakness.c */
struct warnings_state {
    struct weakness_history weaknesses;
    struct buffer weakness_text;   /* for INFO, with its zero */
    struct buffer weakness_counts; /* likewise */
    struct raft_id unmarked_group; /* the map of this group ... */
    uint64_t unmarked_index;       /* ... and index has no migrating or importing slot */
};

/* ---- member.c ---- */

void member_settle(struct member *member);

/* ---- member_parts.c ---- */

/* Allocates a member with the zeroed state of all parts, and connects its hooks. */
struct member *member_parts_new(void);
/* Frees that memory, and the table of nodes. */
void member_parts_free(struct member *member);
/* Drops unneeded nodes, so that a whole topology fits. Invalidates all pointers to nodes. */
void member_nodes_trim(struct member *member);

/* ---- member_weakness.c ---- */

/* With each heartbeat. */
void member_weakness_beat(struct member *member);

#endif
