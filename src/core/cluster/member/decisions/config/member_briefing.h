/* Briefings: the cluster's overrides, for a node that cannot get them from the Raft log. Without
 * them, that node would accept logins that were revoked after its disk was last written.
 *
 *   removed while down   asks the members, and leaves the group once the leader has answered
 *   outdated             asks the members until its fence is lifted
 *   between two groups   asks the members of the new group until it has their topology
 *   a clone              gets a briefing with each BUS_DUPLICATE
 *   without a leader     asks the members in turn, and passes on what it gets
 *   with a hung disk     likewise
 *
 * Invariants
 *  1. Only a member that is not fenced gives a briefing.
 *  2. The newest briefing counts, whichever member answers first.
 *  3. If an override is gone, the user stays hidden unless the sender has it. So a purged deletion
 *     uncovers no definition in the receiver's files, but a reset does, as on the members.
 *  4. The fork notes let a returning member keep its revocations (member_salvage.h). A clone or a
 *     removed node gets empty notes, because its changes are never salvaged.
 *
 * OVERRIDES_BRIEFING_REQUEST has the lowest version that is wanted (8). A briefing, also the body
 * of OVERRIDES_BRIEFING; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       20    the sender's group
 *   20      1     whether the sender leads
 *   21      ...   overrides_write()
 *   ...     ...   fork_notes_write()
 *   ...     ...   profile_write(), or nothing
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_MEMBER_BRIEFING_H
#define TARN_MEMBER_MEMBER_BRIEFING_H

#include "base/buffer.h"

struct fork_notes;
struct member;
struct member_node;
struct overrides;

/* The longest time for which a node waits for a briefing. */
#define BRIEFING_WAIT_MS 3000

/* A member without a leader asks others at this interval, whatever the size of the cluster. */
#define BRIEFING_POLL_MS 250

/* ---- for the node ---- */

/* Appends a briefing for a clone, or nothing if this node cannot give one. */
void member_briefing_write(const struct member *member, struct buffer *out);
/* Adopts the overrides of a briefing if they are newer. Ignores invalid bytes. */
void member_briefing_take(struct member *member, struct span bytes);

/* ---- for the other parts of the member ---- */

struct briefing_state {
    uint64_t deadline_ms; /* of the wait; 0: this node needs no briefing */
    bool has_answer;
    bool has_leader_answer;
};

struct briefing_peer {
    uint64_t ask_due_ms;
    bool has_answered;
};

/* Asks the members while this node is outdated, is between two groups, lacks a leader, or knows
 * that it was removed. */
void member_briefing_settle(struct member *member, bool is_removed);
/* Whether logins, and the departure of a removed node, must wait for an answer. */
bool member_briefing_is_awaited(const struct member *member);
/* Returns the fork notes to use with the overrides in SET. If SET came from another node in a
 * briefing, these are the notes sent with it. Otherwise they come from the local Raft state. */
struct fork_notes member_briefing_notes(const struct member *member, const struct overrides *set);
/* Logs a warning if a removed node leaves without the briefing that it needed. */
void member_briefing_warn_if_missed(struct member *member);
/* Take the bodies of OVERRIDES_BRIEFING_REQUEST and OVERRIDES_BRIEFING. */
void member_briefing_requested(struct member *member, const struct member_node *node,
                               struct span body);
void member_briefing_received(struct member *member, struct member_node *node, struct span body);

#endif
