/* The state of a member (member.h) that every layer may read, and queries about it.
 *
 * Each part keeps the rest of its state in structs that only its own header defines. So a layer
 * cannot reach the state of a higher one. Only the owner changes it, and tests/layers rejects
 * direct assignments elsewhere.
 */
#ifndef TARN_MEMBER_MEMBER_CORE_H
#define TARN_MEMBER_MEMBER_CORE_H

#include "core/cluster/map/map_change.h"
#include "core/cluster/member/common/member_wish.h"
#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/cluster/member/member.h"
#include "core/cluster/raft/raft_member.h"

#define MEMBER_PEERS_MAX 2048
/* A node that is down for this long is no longer expected back soon. */
#define MEMBER_LOST_MS 60000
#define MEMBER_IS_LEAVING "ERR The node is currently joining another cluster"

/* Another node, or this one. */
struct member_node {
    struct raft_id id;
    bool is_linked;
    bool is_dead; /* its process is known to be gone */
    char ip[MAP_IP_BYTES];
    uint16_t bus_port;
    bool is_greeted; /* what follows is of its hello on this link */
    struct raft_id group;
    uint16_t group_nodes;
    uint64_t merge;
    bool is_provisional; /* its cluster: peers_provisional.c */
    bool has_diverged;   /* it has another history of this group, and gets only hellos */
    struct map_facts facts;
    struct member_features features;   /* of its last hello, on whatever link */
    struct member_databases databases; /* likewise */
    uint16_t barrier;                  /* likewise; 0: it has announced none */
    uint32_t memory_mib;               /* likewise */
    struct member_capacity capacity;   /* likewise, also for this node */
    struct member_timeouts timeouts;   /* likewise */
    bool is_move_due;                  /* likewise */
    bool has_current_features;         /* that hello came after its link was last established */
    bool is_reported_outdated;         /* the server log says that its version is too old */
    uint64_t known_ms;                 /* since then it is in the map */
    bool is_heard;                     /* in this group; then: */
    uint64_t heard_ms;
    struct member_pulse pulse;
    bool is_pulse_stale;   /* it is older than the link, so it may come from an earlier process */
    uint64_t started_ms;   /* when its process was first heard */
    uint64_t missed_until; /* the WAL offset that shows that this process replicates; 0: reached */
    struct member_watermark watermark; /* outlasts its process: member_watermarks.h */
    struct member_count census;        /* what the leader told of it */
    uint64_t census_ms;
    struct profile *profile;        /* owned; NULL: the node has sent none */
    struct profile_verdict verdict; /* of the leader */
    uint64_t stops_ms; /* its process is about to end, or has by now, since then; 0: not so */

    /* The state of the parts, from the lowest layer to the highest. */
    struct member_route *route;
    struct replica_peer *replica;
    struct voter_peer *voter;
    struct survey_peer *survey;
    struct peer_contact *contact;
    struct site_copy *copy;
    struct identity_peer *identity;
    struct recovery_peer *recovery;
    struct site_peer *site;
    struct deletions_peer *deletions;
    struct member_scripts_sent *scripts_sent;
    struct config_peer *config;
    struct mate_peer *mate;
    struct election_peer *election;
    struct joining_peer *joining;
    struct node_parts *parts; /* owns that state */
};

/* Events that arise in a lower layer, and that higher layers must handle at once. */
struct member_hooks {
    /* Allocates the parts' state for a new node. */
    void (*node_added)(struct member_node *node);
    /* The node has become reachable through relays. */
    void (*route_opened)(struct member *member, const struct member_node *node);
    /* An entry of the Raft log was applied to the topology `before`, or was refused. */
    void (*entry_applied)(struct member *member, const struct map *before,
                          const struct member_entry *entry, enum member_outcome outcome,
                          const char *error);
    void (*read_confirmed)(struct member *member, uint64_t id);
    /* On the leader: whether an entry that removes the node may be appended now. */
    bool (*may_remove)(struct member *member, const struct raft_id *id);
    /* This node has closed the log of its old group, and is about to open that of another. */
    void (*group_left)(struct member *member);
    void (*group_entered)(struct member *member);
    /* Returns the overrides with which a promotion or recovery continues. */
    const struct overrides *(*latest_overrides)(const struct member *member);
};

struct member {
    struct member_plan plan;
    struct member_timing timing;
    struct member_timing pace; /* of the node with the shortest timeout: for sending heartbeats */
    struct map_facts facts;    /* as announced, with the address that others see */
    uint64_t now_ms;
    uint64_t ran_ms;  /* of the last event: there is one with each heartbeat ... */
    uint64_t woke_ms; /* ... unless the node did not run, last until then */
    /* After cluster-node-timeout is lowered, silence is not a failure until this time. */
    uint64_t grace_until_ms;
    uint64_t beats;
    bool is_beating; /* one is due in this event */
    struct raft_id start;

    /* The group. */
    struct member_file file;
    struct raft_member *log; /* NULL: it failed, and is tried again */
    uint64_t save_began_ms;  /* of its last save */
    struct member_state state;
    struct map *map; /* published; borrowed */
    enum shard_outlook outlook;
    uint64_t map_due_ms;     /* the next one waits for the successor until then; 0: it does not */
    struct member_file next; /* phase not 0: it is to go over */
    uint64_t leads_since_ms; /* 0: it does not lead, or lacks what was committed before */
    uint64_t lost_ms;        /* nobody is known to have led since then; 0: somebody leads */

    struct member_node *nodes; /* by no order; the first is this one */
    size_t node_count;
    struct id_index node_index;

    /* The shard. */
    struct member_replication replication;
    uint64_t readings; /* of it, so far */
    uint64_t epoch;    /* of the shard, as the parts below know it */
    enum member_role_kind role;

    /* The state of the parts, from the lowest layer to the highest. */
    struct member_routes *routes;
    struct search_state *search;
    struct raft_state *raft;
    struct queue_state *queue;
    struct levels_state *levels;
    struct databases_state *databases;
    struct member_profiles *profiles;
    struct disk_state *disk;
    struct lag_state *lag;
    struct watermark_state *watermark;
    struct moves_state *moves;
    struct member_peers *peers;
    struct member_sites *sites;
    struct member_identity *identity;
    struct member_recovery *recovery;
    struct member_overrides *overrides;
    struct member_deletions *deletions;
    struct member_scripts *scripts;
    struct member_balance *balance;
    struct placement_state *placement;
    struct member_yield *yield;
    struct member_step_down *step_down;
    struct port_check *port_check;
    struct told_state *told;
    struct lease_state *lease;
    struct sync_state *sync;
    struct handover_state *handover;
    struct joining_state *joining;
    struct step_state *step;
    struct warnings_state *warnings;
    const struct member_hooks *hooks;
};

/* A sentence for the log. */
void member_say(struct member *member, enum member_weight weight, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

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
/* Returns the generation of this node's group. */
struct map_generation site_generation(const struct member *member);

/* ---- the table of nodes ---- */

/* After ids or places of member->nodes have changed. */
void member_nodes_index(struct member *member);
struct member_node *member_node_find(const struct member *member, const struct raft_id *id);
struct member_node *member_node_get(struct member *member, const struct raft_id *id);
static inline struct member_node *member_self(const struct member *member) {
    return &member->nodes[0];
}

/* Returns this node's maxmemory as a hello announces it, or 0 if it has none. */
static inline uint32_t member_memory_mib(const struct member *member) {
    return (uint32_t)(member->plan.settings.memory.limit_bytes >> 20);
}

/* The node of the map at that place. */
struct member_node *member_node_at(struct member *member, uint16_t node);

/* ---- the Raft group ---- */

/* Whether the consensus waits for a save. */
bool member_is_saving(const struct member *member);
/* Whether that save is so late that the node acts as if it were unreachable. Its topology is stale,
 * and its vote must go to another node. */
bool member_has_withdrawn(const struct member *member);
bool member_leads(const struct member *member);
struct raft_id member_leader(const struct member *member);
/* Returns the voters and learners, or NULL while the log is closed. */
const struct raft_config *member_config(const struct member *member);
bool member_is_voter(const struct member *member, const struct raft_id *id);
/* How many voters there are, if this node is one; else 0. */
size_t member_votes_with(const struct member *member);

#endif
