/* The inside of a member (member.h): what its parts share. Only member*.c include this.
 *
 * Each event ends with member_settle(), which lets each part look at what has changed until none
 * has anything more to do: the parts hold no queue of their own but proposals and wishes.
 */
#ifndef TARN_MEMBER_MEMBER_CORE_H
#define TARN_MEMBER_MEMBER_CORE_H

#include "core/cluster/map/map_change.h"
#include "core/cluster/member/balance/member_balance.h"
#include "core/cluster/member/identity/member_identity.h"
#include "core/cluster/member/member.h"
#include "core/cluster/member/member_bus.h"
#include "core/cluster/member/member_deletions.h"
#include "core/cluster/member/member_file.h"
#include "core/cluster/member/member_overrides.h"
#include "core/cluster/member/member_scripts.h"
#include "core/cluster/member/peers/member_peers.h"
#include "core/cluster/member/sites/member_sites.h"
#include "core/cluster/member/weakness.h"
#include "core/cluster/raft/raft_member.h"

#define MEMBER_PEERS_MAX 2048
#define MEMBER_ASKS_MAX 256
/* Wishes that nobody answers end after so long, or after five times the node timeout. */
#define MEMBER_WISH_MS 5000
/* A node that is down for this long is no longer expected back soon. */
#define MEMBER_LOST_MS 60000
#define MEMBER_IS_LEAVING "ERR The node is currently joining another cluster"

#define MEMBER_PROBES_SEEN 256

/* How messages get to a node: member_routes.c. */
struct member_route {
    uint64_t heard_ms;    /* a message came over the direct link, or the link went down */
    uint64_t expected_ms; /* last heartbeat at which the node was to send pulses to this one */
    uint64_t seeks_ms;    /* the direct link is in doubt since then; 0: it is not */
    uint64_t sought_ms;   /* a probe of the node came through relays; 0: none did */
    uint64_t probed_ms;   /* probes were sent last; 0: the next heartbeat sends them */
    uint64_t found_ms;    /* a probe came back on `path`; 0: none did */
    uint32_t unanswered;  /* rounds of probes since then */
    bool has_own_doubt;   /* false: this node only reacts to probes of the other one */
    bool is_used;         /* messages take `path` */
    struct member_path path;
};

struct member_routes {
    bool has_work;                       /* the next heartbeat looks at all nodes */
    uint64_t map_index;                  /* of the last heartbeat */
    size_t next_helper;                  /* place in member.nodes of the relay to try next */
    uint64_t spread[MEMBER_PROBES_SEEN]; /* hashes of probes that this node has spread */
    /* The messages that this node's probes may still cause: in its own searches, and in those of
     * other nodes. These are separate, so that neither kind can starve the other. */
    uint32_t own_budget;
    uint32_t relay_budget;
    uint64_t late_answer_ms; /* when a probe last came back late; 0: never */
};

/* A replica's progress, as its primary sees it: member_progress.c. */
struct member_progress {
    uint64_t written;
    uint64_t written_ms; /* when `written` last advanced, or was at the end of the WAL */
    /* The most partial bytes since `written` advanced. A link that keeps breaking within one write
     * does not exceed them. */
    uint64_t partial_bytes;
    uint64_t partial_ms; /* when they last grew */
    uint64_t applied;
    uint64_t applied_ms; /* when `applied` last advanced, or was level with `written` */
    uint64_t owed;       /* an offset that a transaction needed and the replica lacks; 0: none */
    uint64_t owed_ms;    /* when that wait began */
    uint64_t excused_ms; /* earlier time is not held against the replica */
};

/* Another node, or this one. */
struct member_node {
    struct raft_id id;
    bool is_linked;
    struct member_route route;
    bool is_dead; /* its process is known to be gone */
    char ip[MAP_IP_BYTES];
    uint16_t bus_port;
    bool is_greeted; /* what follows is of its hello on this link */
    struct raft_id group;
    uint16_t group_nodes;
    bool is_anew; /* its group was founded by an override of this one, which goes on */
    uint64_t merge;
    struct map_facts facts;
    struct member_features features;   /* of its last hello, on whatever link */
    struct member_databases databases; /* likewise */
    bool has_current_features;         /* that hello came after its link was last established */
    bool is_reported_outdated;         /* the server log says that its version is too old */
    uint64_t told_ms; /* it was last sent a hello, a welcome, MEET_BACK, or that it is a stranger */
    uint64_t known_ms; /* since then it is in the map */
    bool is_heard;     /* in this group; then: */
    uint64_t heard_ms;
    struct member_pulse pulse;
    bool is_pulse_stale; /* it is older than the link, so it may come from an earlier process */
    struct member_count census; /* what the leader told of it */
    uint64_t census_ms;
    struct profile *profile;        /* owned; NULL: the node has sent none */
    struct profile_verdict verdict; /* of the leader */
    uint64_t overrides_applied;     /* the version that the node has reported */
    uint64_t overrides_awaited; /* it waits for this node to apply that version; 0: it does not */
    struct deletions_peer deletions;
    struct peer_contact contact;
    struct identity_peer identity;
    struct member_scripts_sent scripts_sent;
    struct site_message site_answer; /* to this node's promotion */
    /* As a member of the own shard, while this node is its primary. */
    uint64_t granted_until_ms;
    bool is_joining;          /* perhaps it is in the in-sync set: a proposal is on its way */
    bool is_leaving;          /* it does not count for the quorum, and is to be removed */
    uint64_t leaving_ms;      /* when it ceased to count */
    uint64_t leaving_reading; /* of member.readings, at that time */
    uint64_t leaving_mark;    /* where the log ended at the next one, 0: not read yet */
    bool is_follower;
    bool has_mark;
    uint64_t mark;     /* in the set it may be when it holds so much */
    uint64_t position; /* it has reported as a follower in this epoch */
    uint64_t moved_ms; /* it has come to hold more, or held all, last */
    struct member_progress progress;
    struct site_copy copy;
    uint64_t retained_from; /* the WAL offset from which it would resume: site_retention.c */
    /* Of member.readings, when it became an heir on its way into the set; 0: it is not ... */
    uint64_t heir_reading;
    uint64_t heir_mark; /* ... and where the log ended at the next one, 0: not read yet */
    /* As the primary of any shard, while this node is one. */
    uint64_t orphan_ms[2]; /* by site: since then its shard lacks a replica; 0: it does not */
    uint64_t trouble_ms;   /* its disk took no writes, last; 0: it always did */
    /* When its CLUSTER FAILOVER stops waiting for a replication link; 0: it is not waiting. */
    uint64_t reconnect_due_ms;
    uint64_t stops_ms; /* its process is about to end, or has by now, since then; 0: not so */
    /* While this node leads. */
    uint64_t missing_epoch; /* its shard, of that epoch, is without this primary ... */
    uint64_t missing_ms;    /* ... since then */
    uint64_t failed_ms;     /* as a primary the map shows it as failed since then; 0: not */
    uint64_t yielded_ms;    /* it was last heard to yield; 0: never */
    uint64_t proposed_ms;   /* something about it was proposed */
    uint64_t surveyed;      /* the last of member.surveys that found it in the map */
    uint64_t joined_index;  /* maps from this one on have it */
    uint64_t present_ms;    /* it was last heard to serve, or to load */
    uint64_t retires_ms;    /* it was to leave the map, and votes: asked last; 0: never */
};

struct member_profiles {
    struct raft_id receiver; /* the leader that was sent this node's profile */
    bool is_compared;        /* this node leads, and the verdicts are of the newest profiles ... */
    uint64_t map_index;      /* ... and of this map */
};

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

struct member_meet {
    struct member_meet *next;
    uint64_t ticket;
    bool is_back; /* the other node has asked: it is told what is wrong, no ticket is */
    struct member_contact contact;
    uint64_t deadline_ms;
    bool is_proposed;
    bool old_data_wins;
};

struct member_ask {
    struct raft_id link; /* whom the answer goes to */
    struct raft_id asker;
    struct raft_id group;
    uint64_t merge;
    uint64_t forwarded_ms;
};

/* A wish that waits; ticket and deadline count while it is_active. */
struct member_wish {
    bool is_active;
    uint64_t ticket;
    uint64_t deadline_ms;
    bool is_done; /* what was to be done for it has been */
};

/* member_step_down.c: this node waits for a primary to hand over. */
struct member_step_down {
    struct member_wish wish;
    struct raft_id primary;
    uint64_t epoch;    /* of the primary's shard */
    uint64_t asked_ms; /* when the primary was asked last; 0: not yet */
};

/* member_overrides.c */
struct member_overrides {
    struct overrides_view view;
    struct raft_id view_group;      /* the last confirmed group whose overrides the view took */
    struct raft_id confirmed_group; /* the group in which a Raft read last completed */
    uint64_t joined_ms;             /* when the wait for the first such read began */
    uint64_t read_due_ms;
    struct member_wish wish; /* the active change; is_done once it is committed */
    struct buffer changes;   /* its batch */
    bool is_proposed;
    bool lacks_space;       /* it waits for a purge of deletions */
    uint64_t tried_version; /* the last version into which it did not fit */
    uint64_t committed;     /* the version that the nodes must apply */
    uint64_t ask_due_ms;
};

/* member_yield.c */
struct member_yield {
    uint64_t lacks_ms; /* this primary has too few replication links since then; 0: it has enough */
    uint64_t epoch;    /* it has given up this epoch ... */
    uint64_t until_ms; /* ... and is no candidate until then */
    unsigned doublings; /* of its patience: how often it has yielded since a link worked */
    bool is_outside;    /* of the in-sync set, at the last look */
};

struct member {
    struct member_plan plan;
    struct member_timing timing;
    struct map_facts facts; /* as announced, with the address that others see */
    uint64_t now_ms;
    uint64_t ran_ms;  /* of the last event: there is one with each heartbeat ... */
    uint64_t woke_ms; /* ... unless the node did not run, last until then */
    /* After cluster-node-timeout is lowered, silence is not a failure until this time. */
    uint64_t grace_until_ms;
    uint64_t beat_ms; /* of the next heartbeat */
    uint64_t beats;
    bool is_beating;    /* one is due in this event */
    uint64_t settle_ms; /* news that could wait is settled then; 0: there is none */
    struct raft_id start;

    /* The group. */
    struct member_file file;
    struct raft_member *log; /* NULL: it failed, and is tried again */
    uint64_t save_began_ms;  /* of its last save */
    uint64_t polled_ms;      /* when that save was last checked */
    struct buffer backlog;   /* Raft messages that wait for that save, each after its length */
    uint64_t reopen_ms;
    struct buffer problem;
    uint64_t opens; /* for seeds */
    struct member_state state;
    struct map *map;         /* published; borrowed */
    uint64_t map_due_ms;     /* the next one waits for the successor until then; 0: it does not */
    struct member_file next; /* phase not 0: it is to go over */
    bool was_in_map;
    bool has_caught_up;      /* member_has_caught_up() */
    bool has_gone_over;      /* by joining, in this process, and is not in the map yet */
    uint64_t leads_since_ms; /* 0: it does not lead, or lacks what was committed before */
    uint64_t lost_ms;        /* nobody is known to have led since then; 0: somebody leads */

    struct member_node *nodes; /* by no order; the first is this one */
    size_t node_count;
    struct id_index node_index;
    struct member_routes routes;

    /* Proposals: the first is under way. */
    struct member_proposal *proposals;
    size_t proposal_count;
    uint64_t last_number;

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
    bool is_facts_proposed;
    uint16_t features_known; /* by each node of the map ... */
    uint64_t features_index; /* ... of this index; 0: that is to be looked at anew */
    bool is_features_proposed;

    /* member_databases.c */
    uint32_t least_databases; /* of the map's nodes; renewed with features_known */
    uint16_t poorest_node;    /* that has so few */
    bool is_databases_proposed;
    bool has_offered_spread; /* the option has had its one chance since the start */
    bool has_other_sharded;  /* the cluster's set differs from the option, and that was logged */
    uint64_t filled_ms;      /* when the anchor last had a reason to stay here */
    uint64_t surveys;        /* member_moves_beat(), so far */
    uint64_t index_of_all;   /* on the leader: every node that has not failed has this map */
    struct raft_id known_in; /* the group whose nodes all have this one in their maps */
    struct weakness_history weaknesses;
    struct buffer weakness_text;   /* for INFO, with its zero */
    struct buffer weakness_counts; /* likewise */
    struct raft_id unmarked_group; /* the map of this group ... */
    uint64_t unmarked_index;       /* ... and index has no migrating or importing slot */
    struct member_balance balance;
    struct member_profiles profiles;
    struct member_scripts scripts;
    struct member_overrides overrides;
    struct member_deletions deletions;
    struct member_peers peers;
    struct member_identity identity;
    struct member_sites sites;
    struct member_wish promotion;
    /* Shards that have no replica left since one of their nodes was removed, oldest first. */
    unsigned char bereft[MAP_REMOVED_MAX][MAP_ID_BYTES];
    size_t bereft_count;
    struct member_wish reset;
    bool is_reset_hard;
    struct member_wish override;
    struct member_wish refresh;
    bool is_refresh_deferred; /* its Raft read waits for a save */
    uint64_t unknown_messages;
    uint64_t targets_hash;
    struct member_addresses addresses; /* of voters, as another node told them */
    size_t addresses_asked;            /* place in `nodes` of the node that was asked last */
    uint64_t hello_hash;

    /* The shard. */
    struct member_replication replication;
    uint64_t readings;        /* of it, so far */
    uint64_t epoch;           /* of the shard, as the parts below know it */
    uint64_t explained_epoch; /* it was told why this node does not succeed */
    uint64_t promised_until_ms;
    uint64_t promised_epoch;   /* of the last promise of this process */
    uint64_t longest_until_ms; /* until then a promise as long as file.promise_ms may stand */
    uint64_t lease_until_ms;
    uint64_t asks_since_ms;   /* for a lease in this epoch; 0: it does not */
    uint64_t voters_until_ms; /* the lease of the voters, for a shard with reserves */
    uint64_t voters_ask_ms;   /* they are asked again then; 0: their lease is not needed */
    bool is_disk_stalled;     /* an operation is overdue */
    bool is_disk_hung;        /* and it blocks requests */
    struct member_yield yield;
    enum member_role_kind role;
    uint64_t role_hash; /* of what was told last */
    bool is_sync_proposed;
    uint64_t sync_index;     /* of the map whose shard the followers are of */
    uint64_t sync_set_hash;  /* the set that marks are for */
    uint64_t quorum_reading; /* of readings, when the quorum was to change; 0: it is not ... */
    uint64_t quorum_mark;    /* ... and where the log ended at the next one, 0: not read yet */

    struct member_wish fail_over; /* CLUSTER FAILOVER here */
    enum member_failover fail_over_how;
    uint64_t fail_over_epoch;
    uint64_t make_way_ms;    /* it was asked last */
    struct member_wish hand; /* this primary makes way */
    struct raft_id hand_to;
    struct raft_id hand_asker; /* the node that runs SENTINEL FAILOVER, or none */
    struct member_step_down step_down;
    uint64_t hand_linked_ms;   /* its replication link was last seen to work, or the wish began */
    uint64_t trouble_since_ms; /* the disk of this primary takes no writes; 0: it does */
    uint64_t relief_ms;        /* not before then does it hand over by itself again */
    struct member_wish leave;
    uint64_t coming_ms; /* last progress of a replica that `leave` waits for; 0: none */
    bool is_spared;     /* the leader can go on without this node, which is about to stop */
};

/* ---- member.c ---- */

void member_settle(struct member *member);
/* A sentence for the log. */
void member_say(struct member *member, enum member_weight weight, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Sends over the link to the node, or through relays. Drops the message if there is neither. */
void member_send(struct member *member, const struct raft_id *target,
                 struct member_message *message);
/* Sends over the link to the node, if there is one. */
void member_send_direct(struct member *member, const struct raft_id *target,
                        struct member_message *message);
void member_answer(struct member *member, struct member_wish *wish, const char *error);
void member_wish_begin(struct member *member, struct member_wish *wish, uint64_t ticket,
                       uint64_t timeout_ms);
uint64_t member_wish_ms(const struct member *member);

/* ---- this node in the map; NULL, MAP_NOBODY, 0 where there is none ---- */

uint16_t member_me(const struct member *member);
const struct map_shard *member_shard(const struct member *member);
/* It is in this node's shard, and another one. */
bool member_is_mate(const struct member *member, uint16_t node);
/* The next other node of this node's shard. MAP_NOBODY begins the walk, and ends it. */
uint16_t member_next_mate(const struct member *member, uint16_t node);
#define MEMBER_FOR_MATES(member, node)                                                             \
    for (uint16_t node = member_next_mate((member), MAP_NOBODY); (node) != MAP_NOBODY;             \
         (node) = member_next_mate((member), (node)))

/* ---- member_group.c: the log and its disk ---- */

int member_group_enter(struct member *member, struct buffer *report);
void member_group_leave(struct member *member);
/* The next time anything is settled it goes over; state is taken over. */
void member_group_join(struct member *member, const struct raft_id *group);
void member_group_found(struct member *member, const struct raft_id *id, struct buffer *state);
void member_group_found_alone(struct member *member, bool is_new_id);
/* Returns a topology of this node alone, with index 0, for a node that was stopped before it
 * received its own. */
struct map *member_group_placeholder(const struct member *member);
bool member_group_settle(struct member *member);
void member_group_tick(struct member *member);
/* Since it is in this group, its log has come to where the leader's was. */
bool member_has_caught_up(struct member *member);
bool member_leads(const struct member *member);
struct raft_id member_leader(const struct member *member);

/* ---- member_backlog.c ---- */

/* Whether the consensus waits for a save. */
bool member_is_saving(const struct member *member);
/* Whether that save is so late that the node acts as if it were unreachable. Its topology is stale,
 * and its vote must go to another node. */
bool member_has_withdrawn(const struct member *member);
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
void member_forward_received(struct member *member, struct span bytes);
bool member_proposals_settle(struct member *member);
/* Those that would tell this one are not asked for any more, and tell nobody. */
void member_proposals_withdraw(struct member *member, member_done done);
/* It leaves its cluster, and is alone: what was to change there is not for here. */
void member_proposals_end(struct member *member);
/* It is in another group now. */
void member_proposals_restart(struct member *member);

/* ---- member_detector.c ---- */

/* At the begin of an event: pointers to nodes end. Room for a whole map is left. */
void member_nodes_trim(struct member *member);
/* After ids or places of member->nodes have changed. */
void member_nodes_index(struct member *member);
struct member_node *member_node_find(const struct member *member, const struct raft_id *id);
struct member_node *member_node_get(struct member *member, const struct raft_id *id);
static inline struct member_node *member_self(const struct member *member) {
    return &member->nodes[0];
}
/* The node of the map at that place. */
struct member_node *member_node_at(struct member *member, uint16_t node);
bool member_is_silent(const struct member *member, const struct member_node *node,
                      uint64_t limit_ms);
/* Neither this node nor the leader has heard it for cluster-node-timeout. */
bool member_is_suspected(const struct member *member, const struct member_node *node);
/* A message came just now. So a new leader, or a node that did not run, hears nobody yet. */
bool member_is_heard(const struct member *member, const struct member_node *node);
/* State of the node's disk, as the node or the leader told it last. */
enum member_disk member_disk_of(const struct member_node *node);
bool member_disk_is_low(const struct member_node *node);
void member_pulse_send(struct member *member, const struct member_node *node);
void member_pulse_received(struct member *member, struct member_node *node,
                           const struct member_pulse *pulse);
void member_pulse_own(struct member *member);
void member_census_received(struct member *member, const struct member_message *message);
void member_detector_beat(struct member *member);
/* A worker of this node has not been seen to run for a while. */
bool member_is_busy(const struct member *member);
/* At the begin of an event. */
void member_detector_run(struct member *member);

/* ---- member_routes.c ---- */

/* Whether there is a link to the node, or a path through relays. NULL is allowed. */
bool member_reaches(const struct member_node *node);
/* Messages for the node take the direct link again, and no other path is sought. */
void member_route_end(struct member *member, struct member_node *node);
/* With each heartbeat, before the pulses are sent. */
void member_routes_beat(struct member *member);
/* Takes a probe, its answer, or a relayed frame that has come over the link of `sender`. Returns
 * the source of a frame that is for this node, else NULL. */
struct member_node *member_route_received(struct member *member, const struct member_node *sender,
                                          struct member_message *message);

/* ---- member_lease.c ---- */

/* How long a promise lasts that a primary with the same options asks for. */
uint64_t member_promise_ms(const struct member *member);
/* The process before this one may have promised. */
void member_lease_open(struct member *member);
void member_lease_asked(struct member *member, struct member_node *node,
                        const struct member_pulse *pulse);
void member_lease_granted(struct member *member, struct member_node *node,
                          const struct member_pulse *pulse);
void member_lease_ask(const struct member *member, const struct member_node *node,
                      struct member_pulse *pulse);
/* The node's last pulse is the first one of its epoch. */
void member_lease_epoch_heard(struct member *member, const struct member_node *node);
void member_lease_settle(struct member *member);
/* A read of the group's log, which was asked for at that time, is confirmed. */
void member_lease_confirmed(struct member *member, uint64_t asked_ms);
/* How long a lease of the voters may last, by the clock of another node. */
uint64_t member_voters_promise_ms(void);
/* Of a member of the in-sync set: it is asked, and does not promise any more. */
bool member_holds_up_lease(const struct member *member, const struct member_node *node);
/* A worker of this primary runs one command for so long that the node is to be replaced. */
bool member_hangs(const struct member *member);

/* ---- member_role.c ---- */

/* False: nothing has changed. */
bool member_role_settle(struct member *member);

/* ---- member_progress.c ---- */

/* Decides from a new reading whether this node's disk hangs. Such a disk counts as failing. */
void member_progress_judge_disk(struct member *member);
/* Whether this node's disk has blocked requests for half the limit. */
bool member_disk_is_suspect(const struct member *member);
/* Whether the node's last pulse reported a disk that blocks requests. */
bool member_disk_hangs(const struct member_node *node);
/* On a primary: updates the progress of all replicas. */
void member_progress_follow(struct member *member);
/* Returns why the replica counts as stalled, for the server log, or NULL if it makes progress. */
const char *member_stall_of(const struct member *member, const struct member_node *node);

/* ---- member_sync.c ---- */

bool member_sync_settle(struct member *member);
void member_sync_forget(struct member *member);

/* ---- member_yield.c ---- */

/* True: this primary has given up its epoch. */
bool member_yield_settle(struct member *member);
/* On a primary: the replica runs and is heard on the bus, but not on a replication link. */
bool member_lacks_data_link(const struct member *member, const struct member_node *node);
/* This node is no candidate in the election of its shard. */
bool member_yields(const struct member *member);

/* ---- member_spares.c ---- */

/* Notes the shards that lose a node between these two maps. `before` may be NULL. */
void member_spares_follow(struct member *member, const struct map *before, const struct map *map);
/* On a primary: writes the change that gives one of its replicas to a shard that lacks one. False:
 * there is none to give. */
bool member_spares_give(struct member *member, struct map_change *change);

/* ---- member_failover.c ---- */

/* This node helps no primary of its shard's epoch any more, as the map of that index says. */
void member_refuse_epoch(struct member *member, uint64_t map_index);
/* A node in no in-sync set need not refuse: nobody asks for its promise. */
void member_refusal_settle(struct member *member);
void member_reports_asked(struct member *member, const struct member_pulse *pulse);
/* The leader misses the primary of that node's shard: it is to report. */
uint64_t member_epoch_asked(struct member *member, const struct member_node *node);
/* How many of so many members must report, so that one of them has each confirmed write. */
uint32_t member_reports_needed(const struct map_shard *shard, uint32_t members);
/* Tells once why a replica stays one though its primary has failed. */
void member_failover_explain(struct member *member);
void member_failover_lead(struct member *member);

/* ---- member_handover.c ---- */

void member_make_way_received(struct member *member, struct member_node *node,
                              const struct member_message *message);
bool member_handover_settle(struct member *member);
/* Whether a planned failover away from a full or failing disk has stopped making progress. */
bool member_relief_is_stuck(const struct member *member);
/* Begins a hand-over to the best replica, for the asker. Returns false if no replica is fit. */
bool member_hand_to_best(struct member *member, const struct raft_id *asker);

/* ---- member_step_down.c ---- */

/* Takes a MEMBER_STEP_DOWN, or its answer. */
void member_step_down_received(struct member *member, const struct raft_id *source,
                               const struct member_message *message);
/* Tells the asker, which may be this node, why this primary does not hand over. */
void member_step_down_refuse(struct member *member, const struct raft_id *asker, const char *error);
/* Asks the primary again, or answers the wish. Returns true if something has changed. */
bool member_step_down_settle(struct member *member);

/* ---- member_voters.c ---- */

void member_voters_lead(struct member *member);
/* On the leader: this node may leave the map now, since it does not vote, or is the last one.
 * False: it gives its vote away, if somebody can take it; ask again. */
bool member_retire(struct member *member, const struct raft_id *id);
/* On the leader: somebody else who is there votes, or can. */
bool member_can_retire(struct member *member, const struct raft_id *id);
/* On the leader: the node is about to stop, and the others can decide without it. */
bool member_spares(struct member *member, const struct member_node *node);
bool member_is_voter(const struct member *member, const struct raft_id *id);
/* How many voters there are, if this node is one; else 0. */
size_t member_votes_with(const struct member *member);
/* This node has heard the leader just now, or as the leader most of the voters. */
bool member_hears_voters(const struct member *member);
/* Too few voters are alive for a majority. */
bool member_lacks_votes(const struct member *member);
/* Most of the voters are other nodes, and linked. */
bool member_has_votes_without(const struct member *member);
/* The leader hands over to another voter. False: there is none. */
bool member_transfer(struct member *member);

/* ---- member_addresses.c ---- */

/* Tells the outlet if member_targets() has changed. */
void member_targets_settle(struct member *member);
/* With each heartbeat: a node that knows no leader asks where the voters are. */
void member_addresses_beat(struct member *member);
void member_addresses_received(struct member *member, const struct member_node *node,
                               const struct member_message *message);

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
/* Whether a message from or to the node must be dropped, because the node belongs to this group but
 * runs a version that cannot read what the group writes. */
bool member_features_exclude(const struct member *member, const struct member_node *node,
                             enum member_message_kind kind);
void member_features_settle(struct member *member);
/* Asks the group to agree on the level, if all nodes know it and it is not asked already. */
void member_features_propose(struct member *member, uint16_t features);

/* ---- member_databases.c ---- */

/* Finds the node of the map with the fewest databases anew. */
void member_databases_count(struct member *member);
/* Whether a node of either group has fewer databases than the other group needs. */
bool member_databases_clash(const struct member *member, const struct member_node *node);
#define MEMBER_DATABASES_CLASH                                                                     \
    "ERR A node has fewer databases than the cluster uses. Restart it with a higher 'databases' "  \
    "setting"

/* ---- member_moves.c ---- */

/* The group has agreed on the level that moves of slots need. */
bool member_may_move(const struct member *member);
/* On the leader: every node that has not failed has that one in its map. */
bool member_is_known_by_all(const struct member *member, const struct member_node *node);
/* The leader says so of this node. */
void member_known_told(struct member *member, bool is_known);
/* For member_role.is_known. This node must be in the map. */
bool member_is_known(const struct member *member);
/* With each heartbeat, before the pulses are sent. */
void member_moves_beat(struct member *member);

/* ---- member_rejoin.c ---- */

/* The state that this group takes over from the one that asks. Only a part of it, if this group was
 * founded from that one by an override. `rest` may hold it. */
struct span member_rejoin(const struct member *member, const struct member_adopt *adopt,
                          struct buffer *rest);
/* NULL, or why the old cluster's data cannot win by this meeting. */
const char *member_rejoin_refusal(const struct member *member, const struct member_meet *meet);

/* ---- member_profiles.c ---- */

/* With each heartbeat, before the weaknesses and the balancer read the verdicts. */
void member_profiles_beat(struct member *member);
/* Sends this node's profile to the leader. */
void member_profile_send(struct member *member);
void member_profile_received(struct member *member, struct member_node *node, struct span bytes);

/* ---- member_overrides.c ---- */

/* The id of the Raft read that confirms a node's overrides. */
#define MEMBER_READ_OVERRIDES (UINT64_C(1) << 62)

/* Notes that this read has succeeded. */
void member_overrides_confirmed(struct member *member);
/* Has the next leader confirm the overrides again, even if its version of them is lower. */
void member_overrides_doubt(struct member *member);
/* Whether the node has put this version of its group's overrides, or a later one, into effect. */
bool member_overrides_has_applied(struct member *member, uint64_t version);
/* Takes a MEMBER_OVERRIDES message. */
void member_overrides_received(struct member *member, struct member_node *node, struct span bytes);
/* Updates the view, and advances the active change. */
void member_overrides_settle(struct member *member);
/* Copies the overrides in use into the state of a new group of one, so that leaving a cluster does
 * not bring deleted users back. */
void member_overrides_keep(const struct member *member, struct member_state *state);
void member_overrides_free(struct member *member);

/* ---- member_weakness.c ---- */

/* With each heartbeat. */
void member_weakness_beat(struct member *member);

/* ---- member_join.c ---- */

void member_hello_send(struct member *member, struct member_node *node);
/* Sends the hello to a node of this group, through relays if its link is broken. */
void member_hello_relay(struct member *member, const struct member_node *node);
void member_foreign_received(struct member *member, struct member_node *node,
                             const struct member_message *message);
/* An override founded a cluster anew, and the old one goes on: a node of the other is linked. */
bool member_is_overridden(const struct member *member);
/* One of the kinds that concern joining. */
void member_join_received(struct member *member, struct member_node *node,
                          const struct member_message *message);
/* An entry about a merge was applied. */
void member_join_applied(struct member *member, const struct member_entry *entry,
                         enum member_outcome outcome, const char *error);
bool member_join_settle(struct member *member);
void member_meets_free(struct member *member);

#endif
