/* Member: one node's part in a cluster. It keeps the map with the others (consensus), tells who is
 * silent, replaces primaries, holds and grants leases, and joins its group to another. A pure step
 * but for the disk behind its interface: time, links, the state of the local replication and wishes
 * go in; messages, a map, a role, a lease and answers come out by callbacks.
 *
 *   member_open(&plan, now_ms, ...)
 *   member_tick() / member_receive() / member_link_up() / member_propose() / ...
 *   member_close()
 *
 * README.md describes the layers of the implementation.
 *
 * Invariants
 *  1. Each acknowledged write is held by at least min(quorum, members) of its shard's in-sync set.
 *     So a member joins the set when it holds what its primary held when it or the set changed
 *     last, and leaves it when those that stay hold what it held. Only members of the set count for
 *     the quorum: role.in_sync.
 *  2. A primary serves while every other member of its set has promised to follow no successor.
 *     Who reports for an election refuses the primary's epoch from then on, also after a restart;
 *     it reports only once its promise is over. A member of which the primary does not know yet
 *     whether it is in the set counts as one.
 *  3. A successor is in the set, and of members - quorum + 1 of the set (of one at least) none
 *     holds more. Who holds less than it is no member any more.
 *  4. A node that has started is no primary before an entry of the log made it one again.
 *     A promise of the process before it holds: its length is on disk.
 *  5. Of two groups one is merged, and stands still from before the other takes its nodes in until
 *     they have gone over.
 *  6. A member that leaves a set which is then too small for the quorum becomes a reserve. No write
 *     is confirmed from then on, so 1 and 3 hold for the set and the reserves together. A reserve
 *     promises nothing: a primary with reserves also needs a lease of the voters.
 *  7. With write-quorum auto, each acknowledged write is held by all members in the primary's site.
 *     Replies wait for a replica from before its last mark is taken until the entry that removes it
 *     is applied: role.heirs.
 *
 * From within a callback the member must not be called. Blocks on the disk. One owner, one thread.
 */
#ifndef TARN_MEMBER_MEMBER_H
#define TARN_MEMBER_MEMBER_H

#include "base/io/disk_watch.h"
#include "core/cluster/map/map.h"
#include "core/cluster/member/formats/balance_settings.h"
#include "core/cluster/member/formats/peer_address.h"
#include "core/cluster/raft/raft_store.h"
#include "core/oplog/history.h"
#include "core/replication/rescue.h"
#include "core/replication/standby_progress.h"
#include "core/store/capacity.h"

struct member;
struct profile;

/* Longest error of an answer, with its zero. */
#define MEMBER_ERROR_BYTES 256
/* Longest text of member_status.waiting_for, with its zero. */
#define MEMBER_WAITING_BYTES 768
/* Of proposals that wait here; one more is answered with an error. */
#define MEMBER_PROPOSALS_MAX 128
/* Of MEETs that wait here, likewise. */
#define MEMBER_MEETS_MAX 128
/* A message for another member is never larger. */
#define MEMBER_MESSAGE_BYTES_MAX (RAFT_MESSAGE_BODY_BYTES_MAX + 1024)
/* Of a frame's body that member_relay() takes. */
#define MEMBER_RELAYED_BYTES_MAX ((size_t)1023 * 1024)
/* Default of cluster-node-timeout where nobody has set it. */
#define MEMBER_NODE_TIMEOUT_MS 1000

/* ---- what it tells ---- */

enum member_role_kind {
    MEMBER_WAITS,   /* serves nothing and follows nobody: it has started, or elects a primary */
    MEMBER_PRIMARY, /* and serves while its lease holds */
    MEMBER_REPLICA,
};

struct member_role {
    enum member_role_kind kind;
    uint64_t epoch;              /* of the shard, as the map has it */
    struct raft_id primary;      /* whom a replica follows: map_source_of() ... */
    struct map_facts facts;      /* ... and where that is */
    bool is_paused;              /* writes (not reads) wait: a hand-over is under way */
    bool spares_keys;            /* a new primary must not evict yet: member_memory.c */
    bool has_sites;              /* the cluster has a standby site */
    bool is_remote;              /* the shard's primary is in the other site */
    uint16_t quorum;             /* as the cluster knows it: replies wait for the larger of it and
                                    the local write-quorum */
    const struct raft_id *peers; /* of a primary: others of the in-sync set. The quorum counts only
                                    these */
    size_t peer_count;
    /* Of a primary: replicas that could succeed it. These are its peers, and those that are leaving
     * or joining the in-sync set. All of them must have a slot before it moves here. */
    const struct raft_id *heirs;
    size_t heir_count;
    size_t local_heir_count; /* they come first; write-quorum auto waits only for them */
    uint32_t unsynced_heirs; /* a bit for each of these that member_lag_excuses_sync() */
    /* Of a primary: replicas that must get none of its WAL, because their data may be newer. */
    const struct raft_id *withheld;
    size_t withheld_count;
    /* Every node that has not failed has this one in its map, or its shard has slots already. */
    bool is_known;
    uint64_t epoch_floor; /* of a primary's histories (core/oplog/epoch_floor.h), or 0 */
};

/* Whom this node is to be linked with. */
struct member_target {
    struct raft_id id;         /* none: whoever is there (a MEET) */
    char host[MAP_NAME_BYTES]; /* address or name; "" if it has told none: it comes by itself */
    uint16_t bus_port;
    bool lacks_tls;     /* it is in the map, and has no TLS port there */
    bool is_guess;      /* a second place to look for the node: a refusal there proves nothing */
    uint64_t peer_name; /* of an entry of cluster-peers, for member_peer_found(); or 0 */
};
/* Address and hostname of each node, MEETs, a merge, the voters' new addresses, and the peers. */
#define MEMBER_TARGETS_MAX                                                                         \
    (2 * MAP_NODES_MAX + MEMBER_MEETS_MAX + 1 + RAFT_VOTERS_MAX + 2 * PEER_ADDRESSES_MAX)

enum member_weight { MEMBER_NOTICE, MEMBER_WARNING };

/* Spans, texts and structs are valid during the call. */
struct member_outlet {
    void *context;
    /* To a node that is linked. May be lost; those that arrive keep their order. */
    void (*send)(void *context, const struct raft_id *target, struct span bytes);
    /* What was sent is to leave now: a disk is waited for next. NULL: it has left already. */
    void (*flush)(void *context);
    /* A frame of another kind than BUS_MEMBER has come through relays: member_relay(). NULL: such
     * frames are dropped. */
    void (*relayed)(void *context, const struct raft_id *source, unsigned kind, struct span body);
    /* The map is another one. Borrow it to keep it. */
    void (*map)(void *context, struct map *map);
    /* A ticket's wish is done; or error, with its code word, says what is wrong. */
    void (*answer)(void *context, uint64_t ticket, const char *error);
    /* What the node's replication is to be; told when anything of it changes. */
    void (*role)(void *context, const struct member_role *role);
    /* A primary may serve before this time, on the clock of now_ms: 0: not at all; UINT64_MAX:
     * while the role stays, as it is alone in its set. Never told between the time of a role and
     * that of its lease: a new role begins with none. */
    void (*lease)(void *context, uint64_t until_ms);
    /* Reports a change in the other site's replication progress for this shard. The initial value
     * is STANDBY_PROGRESS_NONE. The callback may be NULL. */
    void (*standby)(void *context, const struct standby_progress *progress);
    /* Reports a change in which losses need a rescue snapshot. The initial value is RESCUE_NEVER.
     * The callback may be NULL. */
    void (*rescue)(void *context, enum rescue_scope scope);
    /* Starts or polls a test write for this attempt of a promotion. Returns 0, a negative errno, or
     * -EINPROGRESS. The callback may be NULL. */
    int (*check_disk)(void *context, uint64_t attempt);
    /* member_targets() has changed. */
    void (*targets)(void *context);
    /* A sentence for the log. */
    void (*say)(void *context, enum member_weight weight, const char *text);
    /* Random bytes for names; those of random_seed_bytes() outside of simulations. */
    void (*draw)(void *context, void *bytes, size_t length);
    /* The balancer wants the figures of this shard's slots: member_figures_tell(). */
    void (*measure)(void *context);
    /* The wall clock, for the times that a move shows. */
    uint64_t (*wall_ms)(void *context);
    /* Starts a job that writes to the disk on another thread. NULL: the member writes itself. */
    void (*offload)(void *context, void (*run)(void *argument), void *argument);
    /* Waits for that job for at most wait_ms, or UINT64_MAX. Returns true if it has finished. */
    bool (*await_offload)(void *context, uint64_t wait_ms);
};

/* ---- lifecycle ---- */

/* Options of the node that concern its part in the cluster. */
struct member_settings {
    uint64_t node_timeout_ms; /* cluster-node-timeout, if somebody has set it, else 0. See below. */
    uint16_t voters;          /* cluster-voters: 3, 5 or 7; 0: as many as can be */
    uint16_t quorum;          /* write-quorum; 1 for auto */
    bool awaits_heirs;        /* write-quorum auto is in effect: member_lag.h */
    bool syncs_always;        /* appendonly yes and appendfsync always */
    uint64_t quorum_timeout_ms; /* write-quorum-timeout */
    uint16_t min_replicas;      /* min-replicas-to-write, if it is in effect */
    bool no_failover;           /* cluster-replica-no-failover */
    bool migrates_replicas;     /* cluster-allow-replica-migration */
    uint16_t migration_barrier;
    struct capacity_options memory;
    struct balance_settings balance;
    struct map_ports ports;    /* as this node announces them */
    char site[MAP_SITE_BYTES]; /* cluster-site: map_site_name_set() */
    /* cluster-require-full-coverage */
    bool requires_full_coverage;
};

struct member_peers_plan {
    char *const *addresses; /* cluster-peers: valid entries that outlive the member */
    size_t count;
    char *const *remote_addresses; /* cluster-remote-peers, likewise */
    size_t remote_count;
    size_t copies;   /* cluster-copies */
    bool may_create; /* cluster-bootstrap */
};

struct member_plan {
    const struct disk *disk; /* of the folder; stays */
    uint64_t seed;           /* another one at each start */
    uint64_t allocate_bytes; /* of the log's file at once; 0: raft_store.h */
    struct map_facts facts;  /* of this node, as it announces them */
    struct member_settings settings;
    uint16_t features;  /* that this node knows (core/store/features.h) */
    uint32_t databases; /* that this node has; 0: it does not tell */
    /* The configured sharded databases, for its own group; or NULL. Must outlive the member. */
    const struct database_set *sharded;
    bool is_sharded_by_count; /* that set comes from a cluster-databases above 1 */
    struct member_peers_plan peers;
    bool shares_config; /* cluster-shared-config */
    struct member_outlet outlet;
};

/* All times come from one: cluster-node-timeout, which is MEMBER_NODE_TIMEOUT_MS where nobody has
 * set it, and at least 200 ms, at most a minute.
 *   heartbeat 1/20, silent 1/4 (no heartbeat for so long), raft election 3/10 to 6/10,
 *   lease 2/5, failed 1/1 (shown as such, where no replica takes over before)
 * A primary is replaced, too, when a worker runs one command for longer than failed, and than
 * MEMBER_HANGING_MS_MIN: it is known to live, so it may take twice the time that Redis gives a node
 * by default. */
#define MEMBER_HANGING_MS_MIN 30000
struct member_timing {
    uint64_t heartbeat_ms;
    uint64_t silent_ms;
    uint64_t lease_ms;
    uint64_t election_ms;
    uint64_t raft_heartbeat_ms;
    uint64_t failed_ms;
    uint64_t hanging_ms;
    uint64_t stall_ms; /* a disk or a replica may make no progress for so long */
    /* The part of the timeout above the default. It extends the deadlines of handshakes between
     * nodes, because a long timeout is chosen for a slow network. */
    uint64_t extra_ms;
    /* A quarter of that time, for a TCP connect. A connect needs one round trip, and must give up a
     * dead address well within the timeout. */
    uint64_t dial_extra_ms;
};
struct member_timing member_timing_of(uint64_t node_timeout_ms);
/* Returns the shortest cluster-node-timeout of this node and its peers. */
uint64_t member_shortest_timeout_ms(const struct member *member);

/* Opens what the folder holds, or founds a group of one there. *member is NULL unless DONE;
 * sentences for the user are appended to report. The callbacks are called from within. */
enum raft_store_status member_open(const struct member_plan *plan, uint64_t now_ms,
                                   struct member **member, struct buffer *report);
void member_close(struct member *member);

/* ---- events; now_ms is the machine clock, the same one everywhere ---- */

void member_tick(struct member *member, uint64_t now_ms);
/* The next time at which member_tick() is needed. */
uint64_t member_tick_ms(const struct member *member);

/* The link to a node that has proved the secret came (its first message must not be received
 * before), or went; is_dead: so that its process is known to be gone (the connection was
 * refused). */
void member_link_up(struct member *member, const struct raft_id *id, const char *ip,
                    uint16_t bus_port, uint64_t now_ms);
void member_link_down(struct member *member, const struct raft_id *id, bool is_dead,
                      uint64_t now_ms);

/* Takes the flags of a BUS_DUPLICATE (duplicate.h). Returns true if this process must leave the bus
 * until it is restarted. If each process is linked with some members, the younger one leaves. */
bool member_duplicate_told(struct member *member, unsigned flags);
/* Whether the link with this node gives way to another process with the same ID. That is so if the
 * linked process has left for a recovered cluster: a drill must not lock out the original node. */
bool member_link_yields(const struct member *member, const struct raft_id *id);

/* The node, which may be this one, has answered at the target with this peer_name. Precedes
 * member_link_up(). */
void member_peer_found(struct member *member, uint64_t name, const struct raft_id *id);

/* A message of the node at the other end of a link. One of a kind that only a later version knows
 * is counted and skipped. False: it is no message; the link is to be closed. */
bool member_receive(struct member *member, const struct raft_id *source, struct span bytes,
                    uint64_t now_ms);

/* Whether the link to the node is broken, and messages for it go through other nodes. */
bool member_is_relayed(const struct member *member, const struct raft_id *target);
/* Has the next heartbeat test the link to the node, and seek a path through relays. */
void member_doubt_link(struct member *member, const struct raft_id *target);
/* Sends a frame of this enum bus_kind to such a node. The frame may be lost, and may overtake
 * earlier ones when the route changes. */
void member_relay(struct member *member, const struct raft_id *target, unsigned kind,
                  struct span body);

/* Of a replica, as its primary knows it. */
struct member_follower {
    struct raft_id id;
    uint64_t position; /* up to where it holds the log in the current history */
    uint64_t synced;
    uint64_t applied;
    uint64_t partial_bytes; /* that it has received after `position`, of an incomplete write */
    uint64_t heard_ms;
};

/* Whether a node keeps what is written to it. Nodes tell each other with each heartbeat. */
enum member_disk {
    MEMBER_DISK_WRITES,
    MEMBER_DISK_FULL,  /* there is no room, or the log has reached log-size-max */
    MEMBER_DISK_FAILS, /* writing or syncing ends with another error, or hangs */
};

/* Measurements that decide whether a node could join another shard. All zero means unknown. */
struct member_capacity {
    uint32_t data_mib;
    uint32_t free_disk_mib; /* at least 1; 0 if the node needs no disk for a full sync */
    bool lacks_shard;       /* the node cannot connect to a primary that other nodes reach */
};

/* The local replication. Told when its role is reached, when positions advance (at each heartbeat
 * is enough; at once while a hand-over is under way), and when a follower comes or goes. */
struct member_replication {
    bool is_loaded;         /* recovery is over: what follows is true */
    bool is_empty;          /* as a primary, it has neither slots nor keys */
    bool is_whole;          /* no image is missing, so it could become a primary */
    bool is_paused;         /* writes wait, as its role says: position does not grow */
    bool is_stopped;        /* follows nobody: what it holds does not grow. True within a role
                               that waits once the link is closed and all of it applied */
    uint64_t role_epoch;    /* of the role that it has taken last */
    struct history history; /* its log's current one */
    uint64_t position;      /* and where it ends */
    uint64_t durable;       /* the offset that survives a power failure; 0: none does */
    uint64_t workers_ms;    /* when all workers were last seen to run */
    uint64_t awaited;       /* a transaction waits until all heirs hold this position; 0: none */
    bool awaits_sync;       /* the last such transaction needed them to sync it */
    struct member_capacity capacity;
    struct disk_stall disk_stall;
    enum member_disk disk;
    struct capacity_usage usage;
    bool is_disk_low;                        /* health_disk_is_low(): only people act on it */
    const struct member_follower *followers; /* linked, following the log, without missing images */
    size_t follower_count;
    bool is_copying;        /* a replica of this site is linked, and still lacks images */
    bool is_copying_remote; /* likewise in the other site */
    /* For the reports of a node whose primary is in the other site. */
    bool awaits_rescue; /* it stays in an abandoned history until its rescue snapshot is saved */
    bool lacks_base;    /* its data is not on disk yet after a sync */
    uint64_t written;   /* WAL offset */
    uint64_t synced;    /* WAL offset; without appendonly, the same as written */
};
/* Returns the longest allowed interval between two calls of member_replication_set(). */
uint64_t member_reading_period_ms(const struct member *member);
void member_replication_set(struct member *member, const struct member_replication *replication,
                            uint64_t now_ms);

/* Events since the last call of member_check_port() that start or cancel a port check. */
struct member_port_news {
    /* An entry node could not reach this node's client port, so a check starts early. */
    bool is_doubted;
    /* The listen queue may have overflowed. Probes of a healthy port can then fail, so the check is
     * canceled. */
    bool is_crowded;
};
/* Fails over if this primary's client port is unreachable. Call at least once per heartbeat. */
void member_check_port(struct member *member, struct member_port_news news, uint64_t now_ms);
/* Returns a node to whose client port the caller must try to connect, or NULL. Each such probe must
 * be answered with member_port_probed(), within MEMBER_PORT_PROBE_MS plus dial_extra_ms. */
#define MEMBER_PORT_PROBE_MS 2000
const struct map_node *member_take_port_probe(struct member *member);
void member_port_probed(struct member *member, bool is_open);
/* Replaces member_port_probed() after a local failure. The primary's check then times out. */
void member_drop_port_probe(struct member *member);

/* Facts or settings of the plan have changed. */
void member_set_facts(struct member *member, const struct map_facts *facts, uint64_t now_ms);
void member_set_settings(struct member *member, const struct member_settings *settings,
                         uint64_t now_ms);
/* Takes over this node's new profile (profile.h). The leader gets it with the next heartbeat. */
void member_set_profile(struct member *member, struct profile *profile);

/* The address at which the others saw this node is not its own any more. The next hello tells it
 * another one, as after a start. */
void member_forget_address(struct member *member);
/* Returns the configured, suggested or observed address, or "" if there is none yet. */
const char *member_address(const struct member *member);
/* Makes the node announce this address, unless it already has a configured or observed one. */
void member_suggest_address(struct member *member, const char *ip);

/* A peer has found a node at the address of its name, but not at the announced address. */
struct address_correction {
    char unreached[MAP_IP_BYTES];
    char reached[MAP_IP_BYTES];
};
/* These two are only for a node without a configured address. The first gives the local address of
 * a link with another host, and precedes member_link_up(). */
void member_set_outward_address(struct member *member, const char *ip);
void member_correct_address(struct member *member, const struct address_correction *correction);
/* Returns the host under which this node's lists of peers have that node, or "". */
const char *member_listed_host(const struct member *member, const struct map_node *node);

/* ---- wishes: each is answered by its ticket, perhaps before the call returns ---- */

/* The answer to a change that the voters have not acknowledged, but may still commit. */
#define MEMBER_UNKNOWN_OUTCOME                                                                     \
    "CLUSTERDOWN Timed out waiting for a majority of voters. The topology change may or may not "  \
    "take effect. Run tarn-cluster check"

/* Changes of the map: bytes of map_change.h; all of them or none. Answered once they are applied
 * here. */
void member_propose(struct member *member, uint64_t ticket, struct span changes, uint64_t now_ms);

/* Answered once this node has published every topology change committed before the call. If no
 * leader confirms that within a second, the topology may be stale. The answer is never an error.
 * Only one refresh may be active. */
void member_refresh(struct member *member, uint64_t ticket, uint64_t now_ms);

struct member_meeting {
    const char *ip;
    uint16_t bus_port;
    /* The other node is of the cluster that an override founded this one from: what is written here
     * since gives way. Otherwise it stays, and what that cluster took meanwhile gives way. */
    bool old_data_wins;
};
/* Answered when both nodes are in one group; or why they cannot be. */
void member_meet(struct member *member, uint64_t ticket, const struct member_meeting *meeting,
                 uint64_t now_ms);

/* CLUSTER RESET: this node leaves its group, and is one alone, with no slots; hard: under another
 * id. */
void member_reset(struct member *member, uint64_t ticket, bool is_hard, uint64_t now_ms);

enum member_failover {
    MEMBER_HAND_OVER, /* the primary waits until this replica holds all, and makes way */
    MEMBER_FORCE,     /* the primary is not asked; this replica must be in sync */
    MEMBER_TAKEOVER,  /* nor need it be in sync: what it lacks is lost */
};
/* CLUSTER FAILOVER, on a replica. Answered once it is the primary; or why it is not. */
void member_fail_over(struct member *member, uint64_t ticket, enum member_failover how,
                      uint64_t now_ms);
/* SENTINEL FAILOVER, on any node: asks the primary that owns the slot to hand over to its best
 * replica. Answered once this node's map has another primary, or with the reason why not. */
void member_step_down(struct member *member, uint64_t ticket, uint16_t slot, uint64_t now_ms);
/* Before this node stops: its shard goes to a replica, its leadership to another voter, and most of
 * the voters stay. A primary first waits for a replica that is on its way into the in-sync set.
 * Answered when that is done, or cannot be, at the latest after so long. */
void member_leave(struct member *member, uint64_t ticket, uint64_t timeout_ms, uint64_t now_ms);
/* It does not stop after all. A wish to leave ends. */
void member_stay(struct member *member, uint64_t now_ms);

/* The override for when a majority of the voters is lost for good: this node founds a new group
 * that has the map as this node knows it; all nodes of the old one that hear of it go over. What
 * the old group agreed on and this node has not heard is lost. If the old voters do live on, there
 * are two clusters. Refused while the group has a leader. */
void member_override(struct member *member, uint64_t ticket, uint64_t now_ms);

/* CLUSTER SITE PROMOTE: makes this node's site the home site without the other site's consent. Each
 * shard loses the writes that have not arrived. Unless forced, the promotion is rejected if the
 * other site has a leader, or if older data could be lost. */
void member_promote_site(struct member *member, uint64_t ticket, bool is_forced, uint64_t now_ms);

/* Commits a batch of changes to the overrides, and answers the ticket. Only one change may be
 * active. */
void member_overrides_change(struct member *member, uint64_t ticket, struct span changes,
                             uint64_t now_ms);
/* Reports that the node has put this version of the overrides into effect. */
void member_overrides_applied(struct member *member, uint64_t version, uint64_t now_ms);
/* Ends the check of member_deletions_take_check(). NEEDED is the part of the batch whose users the
 * node defines, or may define. */
void member_deletions_checked(struct member *member, struct span needed, uint64_t now_ms);

/* A command needs this level of core/store/features.h: if all nodes of the map know it, the group
 * is asked to agree on it. Ask again until member_features() says that it is used. */
void member_want_features(struct member *member, uint16_t features, uint64_t now_ms);

/* ---- state ---- */

/* How many targets there are; up to room of them. */
size_t member_targets(const struct member *member, struct member_target *targets, size_t room);

enum member_peers_state {
    MEMBER_PEERS_OFF,     /* cluster-peers is not set */
    MEMBER_PEERS_WAITING, /* the node has no cluster yet, or a new one without slots */
    MEMBER_PEERS_MEMBER,
    MEMBER_PEERS_REMOVED, /* it has left its cluster, and does not rejoin by itself */
};

/* The placement planner's forecast for this node's shard. */
enum shard_outlook {
    OUTLOOK_STABLE,
    OUTLOOK_SWAP_PLANNED, /* a swap will begin if the cluster stays calm */
    OUTLOOK_SWAP_DUE,     /* a replica may leave before a stop is noticed */
    OUTLOOK_REPLICA_DUE,  /* the shard lacks a replica, and another shard will give one */
};

struct member_status {
    struct raft_id id;
    struct raft_id group;
    struct raft_id leader; /* none: nobody is known to lead */
    bool is_leader;
    bool is_voter;
    bool is_rolled_back; /* it has restarted with less data than it had synced */
    bool is_refilled;    /* its Raft log has caught up since startup, and agrees with the leader */
    bool lacks_leader;   /* for cluster-node-timeout: this is no election, but a loss ... */
    bool lacks_primary;  /* ... and this replica's primary is silent, too */
    bool lacks_owner;    /* ... and a primary of another shard with slots is */
    bool is_held_up; /* an in-sync member of a shard with slots is suspected, and still is one */
    uint16_t voters;
    uint64_t term;
    uint64_t applied;
    uint64_t lease_until_ms;
    uint64_t unknown_messages; /* of kinds that a later version has: skipped */
    const char *problem;      /* NULL, or why the node's part in the group has failed: a sentence */
    const char *problem_code; /* NULL, or the code of that health rule, which is a literal */
    uint16_t quorum;          /* of this node's shard, as the map has it; 0: there is no map */
    const char *weakness;     /* NULL, or sentences of weakness.h. Valid until the next event */
    const char *weakness_counts;
    bool has_other_config; /* this node's users or options differ from those of most nodes */
    enum shard_outlook outlook;
    enum member_peers_state peers_state;
    bool may_claim;          /* in MEMBER_PEERS_WAITING: the node may claim the slots of its keys */
    const char *waiting_for; /* in MEMBER_PEERS_WAITING. Valid until the next event */
};
void member_status_read(const struct member *member, struct member_status *status);

/* The sites as this node sees them. */
struct member_site_status {
    char site[MAP_SITE_BYTES];    /* this node's */
    char home[MAP_SITE_BYTES];    /* "" while the node has no topology */
    char standby[MAP_SITE_BYTES]; /* "": there is none */
    bool is_switching;
    uint64_t generation;
    bool is_fenced;         /* the node has heard of a promotion, and lacks the new topology */
    bool is_candidate;      /* a promotion of its site could choose it without losing older data */
    bool is_promotable;     /* as far as it knows, each shard has a candidate in the other site */
    bool awaits_other_site; /* elections wait for the other site after a restart */
    int64_t lag_ms; /* of the other site on a primary, and its own on a remote node; -1: unknown */
    int64_t lag_bytes; /* likewise */
};
void member_site_status_read(struct member *member, struct member_site_status *status);

/* The database counts that a node announces in its hello message. */
struct member_databases {
    uint32_t own;    /* the node has so many */
    uint32_t least;  /* so many has each node of its map, as far as it has heard */
    uint32_t needed; /* by its group */
};
struct member_databases member_databases(const struct member *member);
/* Returns the node of the map that has the fewest databases. */
uint16_t member_databases_poorest(const struct member *member);
/* Tells what this node's whole databases need: the number of databases up to the highest one that
 * has keys; 0 if there is none. The anchor's primary then proposes to anchor the map, or to release
 * it after MEMBER_ANCHOR_IDLE_MS. Call it again and again. */
void member_databases_tell(struct member *member, uint32_t filled, uint64_t now_ms);
/* A queue that is empty now and then must not change the map each time. */
#define MEMBER_ANCHOR_IDLE_MS 5000

/* Levels of core/store/features.h. */
struct member_features {
    uint16_t known;          /* by the node */
    uint16_t known_by_group; /* by each node of its map, as far as it has heard */
    uint16_t used;           /* its group may write them */
};
struct member_features member_features(const struct member *member);
/* Whether the group is still below the oldest level. Writes and topology changes then wait. */
bool member_awaits_level(const struct member *member);
/* Appends the addresses of the map's nodes that do not know this level, or have not said so yet. */
void member_features_behind(const struct member *member, uint16_t features, struct buffer *names);

/* Of another node of the map, as far as this one knows. False: nothing is known. */
struct member_peer {
    bool is_linked;
    bool is_dead;      /* it refuses connections */
    bool is_relayed;   /* messages for it go through other nodes */
    bool is_suspected; /* it is silent, and the group has not decided yet */
    bool is_loading;
    bool is_outdated;  /* its version is too old for this cluster */
    uint64_t heard_ms; /* a message of it came, or the leader told that it hears it; 0: never */
    uint64_t position; /* of its log */
    enum member_disk disk;
    struct member_capacity capacity;
};
bool member_peer_read(const struct member *member, const struct raft_id *id,
                      struct member_peer *peer);
/* The map as of now; borrow it to keep it. */
struct map *member_map(const struct member *member);

#endif
