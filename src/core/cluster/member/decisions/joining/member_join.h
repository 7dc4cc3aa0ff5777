/* How a node greets others, and joins or leaves a group: MEET, merges, RESET and OVERRIDE. */
#ifndef TARN_MEMBER_MEMBER_JOIN_H
#define TARN_MEMBER_MEMBER_JOIN_H

#include "core/cluster/member/common/member_core.h"

#define MEMBER_ASKS_MAX 256

struct member_meet {
    struct member_meet *next;
    uint64_t ticket;
    bool is_back; /* the other node has asked: it is told what is wrong, no ticket is */
    struct member_contact contact;
    uint64_t deadline_ms;
    uint64_t told_ms; /* when the other node was last asked; 0: never */
    bool is_proposed;
    bool old_data_wins;
    bool is_denied; /* the login has failed: member_login.h */
};

struct member_ask {
    struct raft_id link; /* whom the answer goes to */
    struct raft_id asker;
    struct raft_id group;
    uint64_t merge;
    uint64_t forwarded_ms;
};

struct joining_state {
    bool was_in_map;
    bool has_gone_over;      /* by joining, in this process, and is not in the map yet */
    uint64_t stranger_index; /* of a topology that lacks this node, or 0 */
    uint64_t led_ms;         /* when this process last knew a leader of its group, or 0 */
    struct member_meet *meets;
    size_t meet_count;
    struct member_ask asks[MEMBER_ASKS_MAX];
    size_t ask_count;
    uint64_t adopt_ms;          /* the last request */
    bool is_ending_merge;       /* proposed */
    struct raft_id merge_group; /* that the merge was with ... */
    bool merge_failed;          /* ... which has ended by an error */
    char merge_error[MEMBER_ERROR_BYTES];
    uint64_t merge_seen;    /* number of the merge that waits ... */
    uint64_t merge_seen_ms; /* ... since then */
    struct member_wish reset;
    bool is_reset_hard;
    struct member_wish override;
    uint64_t targets_hash;
    uint64_t hello_hash;
    char hello_ip[MAP_IP_BYTES]; /* the address that all linked nodes were last told */
};

struct joining_peer {
    bool is_anew;     /* its group was founded by an override of this one, which goes on */
    uint64_t told_ms; /* it was last sent a hello, a welcome, MEET_BACK, or that it is a stranger */
};

/* ---- member_hello.c ---- */

void member_hello_send(struct member *member, struct member_node *node);
/* Sends the hello to a node of this group, through relays if its link is broken. */
void member_hello_relay(struct member *member, const struct member_node *node);
/* Sends the hello to every node, so that their planners see this node's current state. */
void member_hello_broadcast(struct member *member);
/* Repeats the hello if it has changed. */
void member_hellos_settle(struct member *member);
/* Takes in a hello that has come over the node's link. */
void member_hello_received(struct member *member, struct member_node *node,
                           const struct member_message *message);
/* Compares the timeline in a hello of this group, and acts on the result. */
void member_history_compare(struct member *member, struct member_node *node,
                            const struct timeline *timeline);
/* Stops serving and distrusts the overrides, after this node has yielded to another history. */
void member_history_yielded(struct member *member);

/* ---- member_join.c ---- */

void member_foreign_received(struct member *member, struct member_node *node,
                             const struct member_message *message);
/* Whether the old cluster runs beside a recovered one: a node of the other cluster is linked, or
 * this node is fenced because of it. */
bool member_is_overridden(const struct member *member);
/* One of the kinds that concern joining. */
void member_join_received(struct member *member, struct member_node *node,
                          const struct member_message *message);
/* An entry about a merge was applied. */
void member_join_applied(struct member *member, const struct member_entry *entry,
                         enum member_outcome outcome, const char *error);
bool member_join_settle(struct member *member);
void member_meets_free(struct member *member);
/* Whether this node has been told of its removal, but has not left the group yet. */
bool member_is_stranger(const struct member *member);
/* Starts member_meet(). */
void member_meet_begin(struct member *member, uint64_t ticket,
                       const struct member_meeting *meeting);
/* Starts member_reset(). Returns false if it was refused. */
bool member_reset_begin(struct member *member, uint64_t ticket, bool is_hard);
/* Starts member_override(). */
void member_override_begin(struct member *member, uint64_t ticket);
/* Call before the node's link is recorded as up. */
void member_join_link_up(struct member_node *node);
/* Tells the MEETs for this address which node has answered there. */
void member_meets_link_up(struct member *member, const struct raft_id *id, const char *ip,
                          uint16_t bus_port);
/* Forgets the merges, when this node changes its group. */
void member_join_forget(struct member *member);

/* ---- member_rejoin.c ---- */

/* Returns false, with an error message, if a merge with GROUP could discard recovered data. A shard
 * with a failed primary gets the old cluster's data. That is known to be safe only if the primary
 * still runs in the old cluster, because it then cannot have accepted writes in this one. */
bool member_rejoin_is_safe(const struct member *member, const struct raft_id *group,
                           char error[MEMBER_ERROR_BYTES]);
/* The state that this group takes over from the one that asks. Only a part of it, if this group was
 * founded from that one by an override. `rest`, an empty buffer, may hold it. The result is empty
 * if that part cannot be computed: the whole state would let the old data win. */
struct span member_rejoin(const struct member *member, const struct member_adopt *adopt,
                          struct buffer *rest);
/* NULL, or why the old cluster's data cannot win by this meeting. */
const char *member_rejoin_refusal(const struct member *member, const struct member_meet *meet);

/* ---- member_targets.c ---- */

/* Tells the outlet if member_targets() has changed. */
void member_targets_settle(struct member *member);

#endif
