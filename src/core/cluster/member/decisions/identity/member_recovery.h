/* The part of a member that fences the old cluster after CLUSTER OVERRIDE has created a recovered
 * one, so that only one of them serves keys. The old nodes keep their roles and their data.
 *
 *   a node of a recovered cluster
 *     -> sends a report of its members to each old node that it is linked with
 *   an old node
 *     -> warns if the report may come from a drill with cloned disks
 *     -> forwards the report to its leader, or judges it itself if the cluster has none
 *   the judge
 *     -> sends a fence to all old nodes that it reaches, if the former members have really left
 *
 * Invariants
 *  1. A fenced primary has no lease.
 *  2. A report causes a fence only if its cluster serves, if it lists a node of the old topology,
 *     and if all such former members are missing from the old cluster.
 *  3. A node that was heard in the old cluster after it had joined the recovered one was cloned.
 *     The old node then ignores that recovered cluster, even after the original has stopped.
 *  4. A fence expires unless reports renew it. A node that has left the old cluster stays fenced
 *     until it has the topology of its new one.
 *  5. A former member may be a clone, and its report fences nobody, unless it has the address that
 *     the old topology lists, and one of these holds:
 *     - The recovery has a witness: the process that ran CLUSTER OVERRIDE had known the old
 *       cluster's leader, and had not started at a new address.
 *     - The member was lost in an outage of the old cluster: it had not failed when the judge
 *       stopped, and the judge has not heard it since its own restart.
 *  6. An old node joins what may be a drill only after a node timeout without a leader, and only if
 *     it reaches no majority. It does not join at all if it has recognized a clone, has seen its
 *     own cluster work beside the drill, or finds all former members both failed and at new
 *     addresses. CLUSTER MEET overrules all that.
 *  7. A recovered cluster that has caused a fence is exempt from invariant 5 from then on, until a
 *     clone is recognized in it. The old leader records that in a note of its group.
 *
 * The bytes of a MEMBER_RECOVERY message begin with its type (1).
 *   TYPE  NAME    BODY
 *   1     report  flags 1 (1: the cluster serves, 2: it has a witness), old group 20, recovered
 *                 group 20; for each member: ID 20, the milliseconds since the sender first saw it
 *                 in the recovered group 8, and a hash of its address 8
 *   2     fence   remaining milliseconds 4
 */
#ifndef TARN_IDENTITY_MEMBER_RECOVERY_H
#define TARN_IDENTITY_MEMBER_RECOVERY_H

#include "core/cluster/member/formats/member_bus.h"

struct member_node;
struct member_state;

/* When a node was seen in this node's group, and what its last report showed. A time of 0 means
 * never. */
struct recovery_peer {
    uint64_t joined_ms;  /* the first time */
    uint64_t heard_ms;   /* the last time, by this node or by the leader */
    uint64_t streak_ms;  /* since then it has been heard without a gap */
    uint64_t present_ms; /* the end of the last streak that was too long for delayed messages */
    uint64_t linked_ms;  /* the last time that it was linked with this node */
    bool was_working; /* the topology that this node loaded at startup did not list it as failed */
    struct raft_id doubted; /* the reported group if that may be a drill, or none */
    bool is_shunned; /* this node does not join that group even after an election has failed */
};

struct member_recovery {
    struct buffer report; /* the last one, until it has been judged or forwarded */
    uint64_t report_ms;   /* when it arrived */
    uint64_t next_ms;     /* the next report is not forwarded, or its fence sent, before then */
    struct raft_id clone; /* the recovered group of invariant 3, or none */
    uint64_t until_ms;    /* the fence expires then */
    bool is_following;    /* the node has joined the recovered group, and lacks its topology */
    bool is_removed;      /* that topology does not list the node */
    const char *fence;    /* the result of member_recovery_fence() */
    uint64_t doubted_until_ms; /* the warning about a possible drill expires then */
    uint64_t stored_address; /* the hash of this node's address in the topology at startup, or 0 */
};

/* Call after opening an existing Raft log at startup. */
void member_recovery_open(struct member *member);
/* Call when a process that has known a leader runs CLUSTER OVERRIDE. Records in the FIRST state of
 * the recovered group that it has a witness, unless this node has started at a new address. */
void member_recovery_note_witness(const struct member *member, struct member_state *first);
/* Runs with each heartbeat. */
void member_recovery_beat(struct member *member);
/* Call after a hello, and before a welcome. Sends the node a report or the fence at once. */
void member_recovery_greet(struct member *member, const struct member_node *node);
/* Takes in a MEMBER_RECOVERY message of any group. Invalid bytes are ignored. */
void member_recovery_received(struct member *member, const struct member_node *node,
                              const struct member_message *message);
/* Whether invariant 6 lets this node join the recovered group of NODE. CAN_ELECT: this node reaches
 * a majority of its own group's voters. */
bool member_recovery_may_follow(const struct member *member, const struct member_node *node,
                                bool can_elect);
/* Notes that this node is about to join the recovered group, because its own has no leader. */
void member_recovery_follow(struct member *member);
/* Notes that a node of this group has a topology without this node. */
void member_recovery_note_removal(struct member *member);
/* Judges or forwards the last report, and sets or lifts the fence. Runs before the lease is
 * settled. */
void member_recovery_settle(struct member *member);
/* Forgets the observations and the report, when this node changes its group or stops. */
void member_recovery_forget(struct member *member);

/* Returns why a recovery keeps this node from serving keys, as sentences for the operator, or
 * NULL. Unlike member_fence(), this fence affects neither roles nor replication. */
const char *member_recovery_fence(const struct member *member);
/* Returns the text of member_recovery_fence(), or the warning about a possible drill, or NULL.
 * `code` becomes the code of that health rule, or NULL. */
const char *member_recovery_problem(const struct member *member, const char **code);

#endif
