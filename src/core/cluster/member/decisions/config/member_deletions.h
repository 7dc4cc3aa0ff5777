/* Purging deletions from the overrides (overrides.h). A deletion hides a user that a node's files
 * define. If no node defines that user, the deletion only takes space.
 *
 *   entry node             leader                           every member, in both sites
 *   REQUEST -------------> starts a round: QUESTION ------> applies the version, reads its files
 *                          collects all answers <---------- ANSWER: the deletions that it needs
 *   retries <-- FINISHED - resets the other deletions
 *
 * An entry node requests a round when its change does not fit. The leader also starts one when the
 * deletions take a fifth of the space that the other overrides leave.
 *
 * Invariants
 *  1. A deletion is purged only if every member has applied it, and has afterwards found that it
 *     does not define the user. A member that is down prevents that.
 *  2. An answer counts only for its round, which ends with a change of leader or of the members.
 *  3. The leader appends the purge directly after the last entry that it has applied. So no node
 *     can join, and no user can change, between the decision and its effect.
 *
 * MEMBER_DELETIONS on the bus; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       1     enum deletions_step
 *   1       8     number of the request or round
 *   9       8     QUESTION, FINISHED: the leader's version of the overrides
 *   17      20    FINISHED: a node that prevented a purge, or zero
 *   37      ...   ANSWER: the needed deletions, as a batch
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_MEMBER_DELETIONS_H
#define TARN_MEMBER_MEMBER_DELETIONS_H

#include "core/cluster/member/formats/overrides.h"

struct member;
struct member_node;

/* ---- for the node ---- */

/* Returns true if the node must now read its files, and appends the deletions to check as a batch.
 * The node must call member_deletions_checked() before it calls this function again. */
bool member_deletions_take_check(struct member *member, struct buffer *deletions);

/* ---- messages ---- */

/* These values are permanent. */
enum deletions_step {
    DELETIONS_REQUEST = 1,
    DELETIONS_QUESTION = 2,
    DELETIONS_ANSWER = 3,
    DELETIONS_FINISHED = 4,
};

struct deletions_message {
    enum deletions_step step;
    uint64_t number;
    uint64_t version;
    struct raft_id blocker;
    struct span needed;
};

/* Decodes a message, which then points into BYTES. Returns false if it is invalid. */
bool deletions_message_read(struct span bytes, struct deletions_message *message);

/* ---- for the other parts of the member ---- */

/* What the leader knows of one node. */
struct deletions_peer {
    uint64_t answered;  /* the last round that it answered */
    uint64_t requested; /* its last request */
    uint64_t covered;   /* its last request before the latest round started */
};

/* The leader's round. */
struct deletions_round {
    uint64_t number; /* 0: none is running */
    uint64_t nodes;  /* member_state_nodes() at its start */
    uint64_t deadline_ms;
    uint64_t ask_due_ms;
    struct overrides set; /* a copy from its start */
    bool *is_needed;      /* for each item of that set */
    size_t purged_count;  /* 0 until the purge is proposed */
};

/* This node's part in a round. */
struct deletions_check {
    enum { CHECK_NONE, CHECK_DUE, CHECK_RUNNING, CHECK_DONE } phase;
    struct raft_id leader;
    uint64_t number;
    uint64_t version;
    struct buffer needed;
};

/* This node's request for a round. */
struct deletions_request {
    uint64_t number;
    uint64_t send_due_ms;
    bool is_finished;
    uint64_t version; /* of the overrides after the round */
    struct raft_id blocker;
};

struct member_deletions {
    uint32_t numbers_used;
    bool is_requested;      /* a request waits for the next round */
    uint64_t round_due_ms;  /* the earliest start of a round without a request */
    struct raft_id blocker; /* of the latest round */
    struct deletions_round round;
    struct deletions_check check;
    struct deletions_request request;
};

/* Prepares a new request for a round. */
void member_deletions_request(struct member *member);
/* Sends that request when it is due. Returns true once this node has applied the round's result.
 * BLOCKER is then a node that prevented a purge, or none. */
bool member_deletions_await(struct member *member, struct raft_id *blocker);
/* Takes a MEMBER_DELETIONS message. */
void member_deletions_received(struct member *member, struct member_node *node, struct span bytes);
/* Advances the leader's round. Returns true if the other parts must settle again. */
bool member_deletions_settle(struct member *member);
/* Abandons the round and the check, when the member leaves its group or is closed. */
void member_deletions_clear(struct member *member);
/* Implements member_deletions_checked(). */
void member_deletions_end_check(struct member *member, struct span needed);

#endif
