/* The server of a node in simulated clusters: a worker with its ticks, a log of numbered writes, a
 * replica that copies its primary's log and applies it late, a gate that acknowledges what enough
 * members hold. What the server does about its role, its lease and promotions is decided by the
 * production code: node/cluster/role_step.h, node/worker/state/lease.h,
 * node/replication/following/replica_copy.h. For write-quorum auto, core/replication/quorum.h
 * decides which writes are acknowledged.
 *
 *   a tick: BEGUN --[requests run, which may take long]--> RAN --[a stop]--> STOPPED --[replies
 *           leave, or not]--> NONE
 *
 * The thread can be held up at each step. Of each reply that leaves it is checked
 *   - a read shows every write that was acknowledged when it ran, except with write-quorum 1
 *   - it does not span a lease that was given up
 */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_SERVER_H
#define TARN_TESTS_SIMULATION_CLUSTER_SERVER_H

#include "core/cluster/member/member.h"
#include "core/replication/quorum.h"
#include "node/cluster/role_step.h"
#include "node/replication/following/replica_copy.h"
#include "tests/simulation/raft_network.h"

/* A model of the log: which writes it holds, in order. */
struct copy {
    uint64_t *writes;
    size_t count;
    size_t capacity;
    size_t applied;  /* of these: the data shows them */
    size_t unsynced; /* of these, at the end: a power loss takes them */
    struct history history;
};

#define PIPE_OFFSETS_MAX 64

/* WAL offsets in transit over one direction of a connection, oldest first. */
struct offset_pipe {
    struct {
        uint64_t due_ms;
        size_t offset;
    } items[PIPE_OFFSETS_MAX];
    size_t sent;
    size_t taken;
};

/* A replica's link with latency: cluster_distance.h. */
struct upstream {
    uint64_t source;   /* identifies the source's process and role; 0: there is no link */
    uint64_t ready_ms; /* the handshake ends then */
    bool is_streaming;
    uint64_t large_ms; /* it has carried the source's large write for so long */
    struct offset_pipe offers;
    struct offset_pipe reports;
};

/* A write of a primary that takes long on some of its links. */
struct large_write {
    size_t offset;
    uint64_t local_ms;
    uint64_t remote_ms;
    unsigned breaks;   /* so many times, a link reconnects before it has carried the write */
    uint64_t break_ms; /* after carrying it for so long */
};

enum tick_stage { TICK_NONE, TICK_BEGUN, TICK_RAN, TICK_STOPPED };

struct tick {
    enum tick_stage stage;
    struct lease lease; /* at its begin */
    bool serves;        /* the lease held then */
    bool has_read;
    bool is_stale;  /* the read lacks an acknowledged write */
    size_t written; /* the log's end before its writes */
    uint64_t given_up;
};

struct server {
    struct role_step role;
    struct lease lease; /* as workers see it */
    struct copy copy;   /* survives the process */
    struct replica_copy state;
    uint64_t changing_until; /* its log is being cut */
    bool promotes;           /* once that is over */
    struct tick tick;
    bool has_visit; /* for the next stop */
    bool has_news;  /* for the member */
    bool is_replica;
    struct raft_id follows; /* of a replica: none while it waits */
    bool holds_writes;
    uint16_t quorum;
    struct raft_id peers[NETWORK_NODES_MAX]; /* others of the in-sync set */
    size_t peer_count;
    struct raft_id heirs[NETWORK_NODES_MAX]; /* for whom a move waits */
    size_t heir_count;
    struct quorum reports; /* of the local heirs */
    uint64_t epoch_floor;
    bool is_known;
    bool withholds[NETWORK_NODES_MAX]; /* its WAL from that node */
    struct standby_progress standby;
    struct upstream upstream;
    struct large_write large;
    uint64_t given_up; /* leases, so far */
    uint64_t stalls_until;
    uint64_t lags_until; /* as a replica it is heard, and takes nothing */
    uint64_t synced_ms;  /* its disk last completed a write to the WAL */
    size_t awaited;      /* a cross-shard write waits until all heirs hold this much; 0: none */
    uint64_t workers_ms; /* on the node's clock: a tick began last */
    uint64_t follower_position[NETWORK_NODES_MAX];
    uint64_t follower_applied[NETWORK_NODES_MAX];
    uint64_t follower_partial[NETWORK_NODES_MAX];
    uint64_t follower_heard[NETWORK_NODES_MAX];
    uint64_t confirmed_ms; /* it last acknowledged a write of its own */
    bool is_new;           /* as a primary: nobody has read yet */
    size_t began;          /* where its log ended when it became a primary */
    size_t acknowledged;   /* of its log, since then */
};

struct node;
struct world;

/* The process begins, with what the copy holds. */
void server_start(struct node *node);
/* The member's outlet. */
void server_take(struct node *node, const struct member_role *role, bool is_new);
void server_lease(struct node *node, uint64_t until_ms, bool is_hand_over);
/* Time has gone on. */
void server_turn(struct node *node);
/* A tick that begins now serves clients. */
bool server_may_serve(const struct node *node);

/* Returns the length of the common prefix of two logs. */
size_t copy_common(const struct copy *copy, const struct copy *from);
void copy_push(struct copy *copy, uint64_t write);
/* Truncates a replica's log. Its data is not whole for a while. */
void server_cut(struct node *node, size_t count);
/* Returns the length of the log that all of a primary's heirs hold, like quorum_kept(). */
size_t server_kept(const struct node *node);
/* Appends a write to the log of a primary, and returns its number. */
uint64_t server_append(struct node *node);
/* Whether the write was acknowledged under a write-quorum other than 1. */
bool server_has_promised(const struct world *world, uint64_t write);
/* Whether every replica that could succeed the primary holds so many writes of its log. */
bool server_heirs_hold(const struct node *node, size_t count);

#endif
