/* The part of a member that notices a copied disk. Raft assumes that a disk never goes back in
 * time, but operators restore snapshots. Every hello carries the sender's timeline (timeline.h).
 *
 *   a node that starts as the only voter
 *     -> waits for the hellos of the other members, for up to a node timeout
 *     -> leads, and writes a mark
 *   a node whose timeline yields, then or later, or whose log the leader contradicts at startup
 *     -> is outdated: it stops serving, and joins its group again with an empty Raft log
 *     -> becomes a replica once the leader has refilled the log. Replication saves its own writes
 *        in a divergence file
 *
 * Invariants
 *  1. A starting node elects no log that lacks what a reachable member has applied.
 *  2. Nodes whose timelines have diverged exchange only hellos.
 *  3. A node that started as the only voter feeds a replica only after receiving its hello,
 *     and never once their timelines are known to have diverged.
 *  4. An outdated node gives no promise and reports in no election until it has left the in-sync
 *     set, also after a restart. Its WAL may be longer than the others, and yet lack their writes.
 *  5. A node serves nothing while it hears a leader that contradicts its committed entries.
 *  6. A node of the trunk ignores a branch until the branch has half of the trunk's voters. The
 *     branch yields once the trunk has a leader.
 *  7. A process that has left a branch does not take its new log from that branch.
 */
#ifndef TARN_IDENTITY_MEMBER_IDENTITY_H
#define TARN_IDENTITY_MEMBER_IDENTITY_H

#include "core/cluster/member/formats/timeline.h"

struct member;
struct member_node;

/* The result of another node's last hello in this group. */
struct identity_peer {
    bool has_same_history;
    uint64_t position;            /* of its timeline, if it has the same history */
    enum timeline_order by_terms; /* TIMELINE_PREVAILS: the other node is on a branch */
    bool has_leader;
    bool is_suspect; /* it may be on the branch that this node has left, and must send a hello */
};

struct member_identity {
    uint64_t refused_until_ms; /* the members are linked with another process of this ID */
    bool is_duplicate;         /* that process has proved to be alive */
    bool is_refilled;          /* the log has caught up with a leader since startup */
    bool started_alone;        /* as the only voter */
    bool is_asking;            /* it is waiting for the hellos */
    uint64_t began_ms;         /* of the first heartbeat in this group; 0: there was none */
    bool needs_mark;           /* it has yet to commit its mark */
    bool is_mark_proposed;
    bool has_agreed;                /* it has followed a leader, or led, since startup */
    uint64_t warned_term;           /* whose leader was reported to contradict this log */
    uint64_t contradicted_until_ms; /* such a leader fences this node */
    uint64_t floor;        /* the highest position of a reachable member, until it is refilled */
    bool has_explained;    /* why the floor prevents an election */
    struct timeline trunk; /* to which this node has yielded by terms; position 0: none */
};

enum identity_result {
    IDENTITY_NO_NEWS,
    IDENTITY_YIELDED,    /* this node has become outdated, and its role must end at once */
    IDENTITY_MUST_REPLY, /* the other node has asked for a hello, or the result has changed */
};

/* Call after opening an existing Raft log at startup. */
void member_identity_open(struct member *member);
/* Returns this node's timeline, for a hello. */
struct timeline member_timeline(const struct member *member);
/* Compares the timeline in a hello of this group. This node may become outdated. */
enum identity_result member_identity_compare(struct member *member, struct member_node *node,
                                             const struct timeline *timeline);
/* Runs with each heartbeat. */
void member_identity_beat(struct member *member);
/* Whether the node at this place in member.nodes gets another hello with this heartbeat. That is
 * true for at most two nodes. */
bool member_hello_is_due(const struct member *member, size_t place);
/* Runs before any other part can propose an entry. Returns true if this node has yielded. */
bool member_identity_settle(struct member *member);
/* Forgets the comparison with a node that has left the group. */
void member_identity_forget_node(struct member_node *node);
/* Forgets everything when this node begins a new log, except what invariant 7 needs. */
void member_identity_forget(struct member *member);

/* Implements member_duplicate_told(). */
bool member_duplicate_note(struct member *member, unsigned flags);
/* Call after a hello on a link, which shows that its sender has accepted this process. */
void member_duplicate_review(struct member *member, const struct member_node *node);

/* Whether the primary must not send its WAL to this node yet. */
bool member_withholds_wal(const struct member *member, const struct member_node *node);
/* Returns why this node must serve nothing, as sentences for the operator, or NULL. */
const char *member_fence(const struct member *member);
/* Whether the node is fenced in a way that may hide changes of its cluster's users from it. */
bool member_distrusts_users(const struct member *member);
/* Returns the text of member_fence(), or why this node does not follow the leader, or NULL. */
const char *member_identity_problem(const struct member *member);

#endif
