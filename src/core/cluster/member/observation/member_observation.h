/* A member's observations of the nodes: liveness, disk health, replication progress, and
 * differences in users or options. This layer proposes nothing. */
#ifndef TARN_MEMBER_MEMBER_OBSERVATION_H
#define TARN_MEMBER_MEMBER_OBSERVATION_H

#include "core/cluster/member/common/member_core.h"

/* This node's disk. */
struct disk_state {
    bool is_disk_stalled; /* an operation is overdue */
    bool is_disk_hung;    /* and it blocks requests */
};

/* A replica's progress, as its primary sees it: member_progress.c. */
struct member_progress {
    bool is_heir; /* it is in the in-sync set, or on its way there */
    uint64_t synced;
    uint64_t written;
    uint64_t written_ms; /* when `written` last advanced, or was at the end of the WAL */
    /* The most partial bytes since `written` advanced. A link that keeps breaking within one write
     * does not exceed them, so only its first few restarts lower them. */
    uint64_t partial_bytes;
    unsigned restarts;
    uint64_t partial_ms; /* when they last grew */
    uint64_t applied;
    uint64_t applied_ms; /* when `applied` last advanced, or was level with `written` */
    uint64_t owed;       /* an offset that a transaction needed and the replica lacks; 0: none */
    uint64_t owed_ms;    /* when that wait began */
    uint64_t excused_ms; /* earlier time is not held against the replica */
};

/* A replica's lag under write-quorum auto: member_lag.h. */
struct replica_lag {
    uint64_t stored;      /* the offset that counted for replies at the last reading */
    uint64_t advanced_ms; /* when it last received something, or lacked nothing */
    const char *fault;    /* why it must not be in the in-sync set, or nullptr */
    uint64_t mark;        /* the end of the WAL at mark_ms */
    uint64_t mark_ms;
    bool is_close;       /* it reaches such marks quickly */
    bool delays_writes;  /* it did so at its last reading as an heir */
    unsigned failures;   /* how often it has delayed writes and then left */
    uint64_t failed_ms;  /* when it last did so */
    uint64_t trouble_ms; /* when it last had a fault or no link */
};

/* A replica, while this node is its primary. */
struct replica_peer {
    bool is_follower;
    uint64_t position; /* it has reported as a follower in this epoch */
    uint64_t moved_ms; /* it has come to hold more, or held all, last */
    struct member_progress progress;
    struct replica_lag lag;
};

struct member_profiles {
    struct raft_id receiver; /* the leader that was sent this node's profile */
    bool is_compared;        /* this node leads, and the verdicts are of the newest profiles ... */
    uint64_t map_index;      /* ... and of this map */
};

/* ---- member_detector.c ---- */

bool member_is_silent(const struct member *member, const struct member_node *node,
                      uint64_t limit_ms);
/* Neither this node nor the leader has heard it for cluster-node-timeout. */
bool member_is_suspected(const struct member *member, const struct member_node *node);
/* A message came just now. So a new leader, or a node that did not run, hears nobody yet. */
bool member_is_heard(const struct member *member, const struct member_node *node);
/* Whether the node was heard recently and is still connected. A recent message alone is not enough,
 * because it may be the last one from a process that has exited. */
bool member_is_up(const struct member *member, const struct member_node *node);
/* State of the node's disk, as the node or the leader told it last. */
enum member_disk member_disk_of(const struct member_node *node);
bool member_disk_is_low(const struct member_node *node);
void member_census_received(struct member *member, const struct member_message *message);
/* A worker of this node has not been seen to run for a while. */
bool member_is_busy(const struct member *member);
/* At the begin of an event. */
void member_detector_run(struct member *member);
/* Records a pulse that has just arrived. */
void member_pulse_note(struct member *member, struct member_node *node,
                       const struct member_pulse *pulse);
/* Sends the census to the nodes whose turn it is. */
void member_census_send(struct member *member);
/* Forgets all pulses and verdicts, when this node changes its group. */
void member_observations_forget(struct member *member);
/* This node has heard the leader just now, or as the leader most of the voters. */
bool member_hears_voters(const struct member *member);
/* Whether this node leads, but no majority of the voters has been heard for two heartbeats. Unlike
 * member_hears_voters(), this gives a new leader time for the first pulses to arrive. */
bool member_is_deaf_leader(const struct member *member);
/* Too few voters are alive for a majority. */
bool member_lacks_votes(const struct member *member);
/* Most of the voters are other nodes, and linked. */
bool member_has_votes_without(const struct member *member);

/* ---- member_progress.c ---- */

/* Decides from a new reading whether this node's disk hangs. Such a disk counts as failing. */
void member_progress_judge_disk(struct member *member);
/* Whether this node's disk has blocked requests for half the limit. */
bool member_disk_is_suspect(const struct member *member);
/* Whether the node's last pulse reported a disk that blocks requests. */
bool member_disk_hangs(const struct member_node *node);
/* Returns why the replica counts as stalled, for the server log, or NULL if it makes progress. */
const char *member_stall_of(const struct member *member, const struct member_node *node);
/* On a primary: notes which replicas follow the WAL, and their offsets. */
void member_replicas_note(struct member *member);
/* Then updates the progress of one replica. Cross-shard transactions wait for an heir. */
void member_progress_follow(struct member *member, struct member_node *node, bool is_heir);
/* Forgets the replica at the start of an epoch. */
void member_replica_forget(const struct member *member, struct member_node *node);
/* Notes that the replica has left the shard. */
void member_replica_left(struct member_node *node);
/* Notes that the replica gets a new link, on which a large write starts again. */
void member_replica_relinked(struct member_node *node);

/* ---- member_profiles.c ---- */

/* With each heartbeat, before the weaknesses and the balancer read the verdicts. */
void member_profiles_beat(struct member *member);
/* Sends this node's profile to the leader. */
void member_profile_send(struct member *member);
void member_profile_received(struct member *member, struct member_node *node, struct span bytes);

#endif
