/* The Raft group of a member: its log, proposals and reads, and what the nodes must agree on
 * before they write to it. */
#ifndef TARN_MEMBER_MEMBER_GROUP_H
#define TARN_MEMBER_MEMBER_GROUP_H

#include "core/cluster/member/common/member_core.h"

typedef void (*member_done)(struct member *member, uint64_t ticket, const char *error);

struct member_proposal {
    struct member_proposal *next;
    struct member_entry entry; /* but asker, session, number */
    struct buffer bytes;       /* which it points into */
    member_done done;
    uint64_t ticket;
    uint64_t deadline_ms; /* UINT64_MAX: none */
    uint64_t number;      /* 0: it was not sent yet in this group */
    struct raft_id sent_to;
    uint64_t sent_ms;
};

/* member_group.c, member_backlog.c and member_refresh.c */
struct raft_state {
    uint64_t polled_ms;    /* when that save was last checked */
    struct buffer backlog; /* Raft messages that wait for that save, each after its length */
    uint64_t reopen_ms;
    struct buffer problem;
    uint64_t opens;     /* for seeds */
    bool has_caught_up; /* member_has_caught_up() */
    struct member_wish refresh;
    bool is_refresh_deferred; /* its Raft read waits for a save */
};

/* The waiting proposals. Only the first one has been sent. */
struct queue_state {
    struct member_proposal *proposals;
    size_t proposal_count;
    uint64_t last_number;
    bool is_facts_proposed;
};

/* member_features.c */
struct levels_state {
    uint16_t features_known;  /* the lowest level among the nodes of the map */
    uint64_t features_index;  /* the map index that it was computed for; 0: recompute it */
    uint64_t proposal_due_ms; /* the level is not proposed again before then */
};

/* member_databases.c */
struct databases_state {
    uint32_t least_databases; /* of the map's nodes; renewed with features_known */
    uint16_t poorest_node;    /* that has so few */
    bool is_databases_proposed;
    bool has_offered_spread; /* the option has had its one chance since the start */
    bool has_other_sharded;  /* the cluster's set differs from the option, and that was logged */
    uint64_t filled_ms;      /* when the anchor last had a reason to stay here */
};

/* ---- member_group.c: the log and its disk ---- */

int member_group_enter(struct member *member, struct buffer *report);
void member_group_leave(struct member *member);
/* The next time anything is settled it goes over; state is taken over. */
void member_group_join(struct member *member, const struct raft_id *group);
void member_group_found(struct member *member, const struct raft_id *id, struct buffer *state);
/* The new group begins with the `kept` overrides, so that deleted users do not come back. */
void member_group_found_alone(struct member *member, bool is_new_id, const struct overrides *kept);
/* Returns a topology of this node alone, with index 0, for a node that was stopped before it
 * received its own. */
struct map *member_group_placeholder(const struct member *member);
bool member_group_settle(struct member *member);
void member_group_tick(struct member *member);
/* Since it is in this group, its log has come to where the leader's was. */
bool member_has_caught_up(struct member *member);
/* Whether the member's state includes every entry of its open Raft log. */
bool member_has_applied_log(const struct member *member);

/* ---- member_backlog.c ---- */

/* Passes an encoded message to the consensus, or queues it during a save. */
void member_raft_received(struct member *member, struct span bytes);
/* Completes a save that has finished, and delivers what has waited for it. */
void member_backlog_resume(struct member *member);

/* ---- member_refresh.c ---- */

/* Set in the id of a Raft read for member_refresh(). The ids of lease reads are timestamps. */
#define MEMBER_READ_REFRESH (UINT64_C(1) << 63)

/* Starts the Raft read of a new refresh, unless a save is pending. */
void member_refresh_ask(struct member *member);
/* Notes that a Raft read has succeeded or failed. Ignores the read of an earlier refresh. */
void member_refresh_read_done(struct member *member, uint64_t read_id);
/* Answers the refresh if it has finished or timed out. */
void member_refresh_settle(struct member *member);
/* Starts member_refresh(). */
void member_refresh_begin(struct member *member, uint64_t ticket);

/* ---- member_proposals.c ---- */

/* Takes the entry's bytes over. False: too many wait. */
bool member_propose_entry(struct member *member, const struct member_entry *entry,
                          struct buffer *bytes, member_done done, uint64_t ticket,
                          uint64_t timeout_ms);
/* Internal ones, of changes, which wait for ever. */
void member_propose_changes(struct member *member, struct buffer *changes, member_done done,
                            uint64_t ticket);
/* By the leader, with nobody who waits. */
void member_lead_changes(struct member *member, struct buffer *changes);
/* Appends the entry if this node leads, or else sends it to the leader, where it may be lost.
 * Returns true if it was appended. */
bool member_submit(struct member *member, const struct member_entry *entry);
/* Appends a forwarded entry if this node leads. The sender's topology has at least MAP_INDEX. The
 * sender repeats an entry that is dropped. */
void member_forward_received(struct member *member, struct span bytes, uint64_t map_index);
bool member_proposals_settle(struct member *member);
/* Those that would tell this one are not asked for any more, and tell nobody. */
void member_proposals_withdraw(struct member *member, member_done done);
/* It leaves its cluster, and is alone: what was to change there is not for here. */
void member_proposals_end(struct member *member);
/* It is in another group now. */
void member_proposals_restart(struct member *member);
/* Drops all proposals without answering them. */
void member_proposals_free(struct member *member);

/* ---- member_facts.c ---- */

/* Proposes what the map lacks: this node's facts, and new addresses of nodes that have failed. */
void member_facts_settle(struct member *member);

/* ---- member_features.c ---- */

/* A hello says so. */
void member_features_told(struct member *member, struct member_node *node,
                          const struct member_hello *hello);
/* The node cannot come into this group, nor this one into its: one writes what the other one does
 * not know. */
bool member_features_clash(const struct member *member, const struct member_node *node);
void member_features_settle(struct member *member);
/* Asks the group to agree on the level, if all nodes know it. Call it until the group has
 * agreed. */
void member_features_propose(struct member *member, uint16_t features);

/* ---- member_databases.c ---- */

/* Finds the node of the map with the fewest databases anew. */
void member_databases_count(struct member *member);
/* Whether a node of either group has fewer databases than the other group needs. */
bool member_databases_clash(const struct member *member, const struct member_node *node);
#define MEMBER_DATABASES_CLASH                                                                     \
    "ERR A node has fewer databases than the cluster uses. Restart it with a higher 'databases' "  \
    "setting"
/* Implements member_databases_tell(). Returns true if it has made a proposal. */
bool member_databases_propose(struct member *member, uint32_t filled, uint64_t now_ms);

#endif
