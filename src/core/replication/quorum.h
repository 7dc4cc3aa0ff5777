/* Quorum: what a node's replicas hold of its log, so that anybody may ask at any time.
 *
 *   replica's link --report--> quorum --position--> gate, WAIT, WAITAOF, min-replicas-to-write
 *
 * For each count n it keeps the position that n replicas hold at least: of all members' positions,
 * sorted downwards, the n-th. So the question "do n replicas hold this?" is one load and one
 * compare. The node itself is no member: with write-quorum W, W - 1 replicas are asked for.
 *
 *   written 300 200 100 -> 1 replica holds 300, 2 hold 200, 3 hold 100, 4 hold nothing
 *
 *  1. A member counts while it is connected and its positions are of the node's own history: a link
 *     reports is_connected only once its replica follows the log, with all images that it needed.
 *  2. Positions may go back: a replica that leaves takes with it what only it held. What passed
 *     before has passed.
 *  3. On a node that is a replica itself nothing is held back: is_primary.
 *  4. Where the log begins anew, the links end, and with each of them its member.
 *  5. In a cluster, replies wait for the in-sync set alone: of the members only the peers count for
 *     quorum_position(). WAIT counts all but the remote copies.
 *  6. For WAIT and WAITAOF a member must also have applied the write. Clients of Redis rely on that
 *     when they read from a replica afterwards. A write quorum needs only the member's log.
 *  7. For write-quorum auto, the count QUORUM_HEIRS stands for all heirs in the primary's site. Its
 *     position does not go back within one log, because a later heir must catch up before it can
 *     be elected. It advances only while the node is its shard's primary, and is unlimited only
 *     while that primary has no heir.
 *
 * Whether members still follow this node is asked by questions, numbered upwards: links put the
 * last one to their replicas, and tell which each has answered. So what was asked after a read and
 * is answered shows that the replica followed this node when the read ran.
 *
 * Threads: any, at any time; reports of one member come one after the other. Each count is exact by
 * itself; two counts read one after the other may be of different reports.
 */
#ifndef TARN_REPLICATION_QUORUM_H
#define TARN_REPLICATION_QUORUM_H

#include "base/io/mutex.h"
#include "core/replication/standby_progress.h"

#include <stdatomic.h>
#include <stdint.h>

/* Links to replicas at one time; more are to be refused. */
#define QUORUM_MEMBERS_MAX 32
/* In place of a number of peers: see rule 7. */
constexpr uint32_t QUORUM_HEIRS = QUORUM_MEMBERS_MAX + 1;
/* quorum_heard_ms() of a count that is not there. */
#define QUORUM_NEVER_HEARD INT64_MIN
/* quorum_lacking_ms() of a count that is there. */
#define QUORUM_NOT_LACKING INT64_MAX
#define QUORUM_NODE_ID_BYTES 20

struct quorum_member {
    bool is_connected;   /* and follows the log; else the rest means nothing */
    bool is_remote_copy; /* in the other site, and not in the in-sync set */
    uint64_t written;    /* position up to which it holds the log */
    uint64_t synced;     /* and up to which it is on its disk; 0 where it has none */
    uint64_t applied;    /* position up to which its clients see the log's changes */
    uint64_t answered;   /* the last question that it has answered; 0: none */
    int64_t heard_ms;    /* when it was last heard, by clock_monotonic_us() / 1000 */
    unsigned char node_id[QUORUM_NODE_ID_BYTES];
    uint64_t transit_bytes; /* the bandwidth-delay product of its link; 0: unknown */
    uint64_t save_id;       /* the last snapshot request that it has answered */
    bool has_save_failed;
    bool lacks_space; /* it has reported a lack of disk space; valid even if it does not follow */
};

/* What n of some members hold: [n - 1]. */
struct quorum_columns {
    atomic_uint_least64_t written[QUORUM_MEMBERS_MAX];
    atomic_uint_least64_t synced[QUORUM_MEMBERS_MAX];
    atomic_uint_least64_t answered[QUORUM_MEMBERS_MAX];
};

/* A WAL offset that a cross-shard transaction needs on every failover candidate (heir). */
struct quorum_demand {
    uint64_t position; /* 0: no transaction is waiting */
    bool is_synced;    /* the offset must be synced to disk, not only written */
};

/* The replicas that could succeed this node. */
struct quorum_heirs {
    unsigned char ids[QUORUM_MEMBERS_MAX][QUORUM_NODE_ID_BYTES];
    uint32_t count;
    uint32_t local_count; /* the first ones are in this node's site */
    uint32_t unsynced;    /* for QUORUM_HEIRS, a bit for each one whose writes count as synced */
    bool is_of_primary;   /* the cluster has made this node a primary; otherwise there are none */
};

/* What all local heirs have had. */
struct quorum_kept {
    uint64_t highest;               /* so far, in this log */
    atomic_uint_least64_t position; /* the same, or UINT64_MAX on a primary without heirs */
};

struct quorum {
    struct mutex mutex; /* of what is told: members, peers */
    struct quorum_member members[QUORUM_MEMBERS_MAX];
    unsigned char peers[QUORUM_MEMBERS_MAX][QUORUM_NODE_ID_BYTES];
    uint32_t peers_count;
    bool has_peers; /* else all members are */
    struct quorum_heirs heirs;
    struct quorum_kept kept[2]; /* written, synced */
    struct quorum_demand demand;
    struct standby_progress standby;
    atomic_bool is_known;
    struct quorum_columns all; /* for WAIT: no position is beyond its member's applied one */
    struct quorum_columns of_peers;
    atomic_uint_least64_t transit_bytes[QUORUM_MEMBERS_MAX]; /* [n - 1]: for n peers */
    /* [n - 1]: from when on n replicas were heard. */
    atomic_int_least64_t heard_ms[QUORUM_MEMBERS_MAX];
    atomic_uint_least32_t reachable; /* peers that are connected ... */
    atomic_uint_least32_t looked_at; /* ... and how many they were at the last quorum_look() */
    /* [n - 1]: since then fewer than n peers are connected. */
    atomic_int_least64_t lacking_ms[QUORUM_MEMBERS_MAX];
    /* The most peers with disk space that a write can ask for, or UINT32_MAX if none lacks it. */
    atomic_uint_least32_t with_space;
    atomic_uint_least64_t asked; /* the last question */
    atomic_uint_least32_t connected;
    atomic_uint_least32_t waiters; /* who wait for reports: quorum_is_awaited() */
    atomic_bool is_replica;
    /* A position advanced, or a member came or went: wakes who may wait. By the thread that told
     * it; must not wait. Or NULL. */
    void (*progress)(void *context);
    void *context;
};

void quorum_init(struct quorum *quorum, void (*progress)(void *context), void *context);

/* What a link knows of its replica now; `member` is the link's number, below
 * QUORUM_MEMBERS_MAX. */
void quorum_report(struct quorum *quorum, uint32_t member, const struct quorum_member *state);
/* From now on only these nodes count for quorum_position(); of more than QUORUM_MEMBERS_MAX some do
 * not. */
void quorum_set_peers(struct quorum *quorum, const unsigned char (*peers)[QUORUM_NODE_ID_BYTES],
                      uint32_t count);
/* Sets the heirs. For slots that move here, also tells whether the whole cluster knows this node
 * (struct member_role). */
void quorum_set_heirs(struct quorum *quorum, const struct quorum_heirs *heirs, bool is_known);
/* The node has another log, so the position of QUORUM_HEIRS starts again. */
void quorum_forget_kept(struct quorum *quorum);
/* The position that all heirs hold, written or synced: 0 if one of them is not connected,
 * UINT64_MAX if there is none. Takes the mutex. */
uint64_t quorum_kept(struct quorum *quorum, bool is_synced);
/* Returns the WAL offset that all failover candidates have, like quorum_kept(). If that is less
 * than the demand, also records the demand. A transaction calls this repeatedly while it waits. */
uint64_t quorum_demand_kept(struct quorum *quorum, struct quorum_demand demand);
/* Returns and clears the highest recorded demand. The cluster thread uses it to remove replicas
 * that delay transactions from the in-sync set. */
struct quorum_demand quorum_take_demand(struct quorum *quorum);
enum quorum_save { QUORUM_SAVE_PENDING, QUORUM_SAVE_DONE, QUORUM_SAVE_FAILED };
/* Returns whether all failover candidates have saved the snapshot with this request ID. */
enum quorum_save quorum_saved(struct quorum *quorum, uint64_t id);
bool quorum_is_known(const struct quorum *quorum);
/* Publishes what the other site has, and wakes those who may wait for it. */
void quorum_set_standby(struct quorum *quorum, const struct standby_progress *progress);
/* Returns what was published last. Takes the mutex. */
struct standby_progress quorum_standby(struct quorum *quorum);
/* The node became a primary, as it is at first, or a replica. */
void quorum_set_primary(struct quorum *quorum, bool is_primary);
bool quorum_is_primary(const struct quorum *quorum);

/* What so many peers, or QUORUM_HEIRS, hold at least, written or synced; with 0 peers,
 * everything. */
uint64_t quorum_position(const struct quorum *quorum, uint32_t peers, bool is_synced);
/* Estimates by how much distance alone holds back quorum_position(), for at least one peer. */
uint64_t quorum_transit_bytes(const struct quorum *quorum, uint32_t peers);
/* How many peers are connected. */
uint32_t quorum_reachable(const struct quorum *quorum);
/* Whether so many peers are connected. QUORUM_HEIRS count as connected, because an heir without a
 * link soon leaves the in-sync set. */
bool quorum_is_in_reach(const struct quorum *quorum, uint32_t peers);
/* Notes the time if peers came or went: to be called when progress() is, and before a reply begins
 * to wait. Cheap if there is no news. */
void quorum_look(struct quorum *quorum, int64_t now_ms);
/* Since when fewer than so many peers are connected, by the clock of quorum_look(); or
 * QUORUM_NOT_LACKING. */
int64_t quorum_lacking_ms(const struct quorum *quorum, uint32_t peers);
/* Begins a question: its number. Links are to be woken then. */
uint64_t quorum_ask(struct quorum *quorum);
/* The last that was begun, for links. */
uint64_t quorum_asked(const struct quorum *quorum);
/* The last question that so many peers have answered, it or a later one; with 0 peers, all. */
uint64_t quorum_answered(const struct quorum *quorum, uint32_t peers);
/* The count that WAIT reports: replicas that have logged and applied all changes before the
 * position. With is_synced, for WAITAOF, a replica must also have synced these changes. */
uint32_t quorum_count(const struct quorum *quorum, uint64_t position, bool is_synced);
/* How many follow the log. */
uint32_t quorum_connected(const struct quorum *quorum);
/* How many of them were heard at that time or later: what min_slaves_good_slaves shows. */
uint32_t quorum_heard_since(const struct quorum *quorum, int64_t since_ms);
/* The time at which or after which so many were heard last; or QUORUM_NEVER_HEARD. */
int64_t quorum_heard_ms(const struct quorum *quorum, uint32_t replicas);

/* Whether a peer lacks disk space, and fewer than `peers` others are connected. QUORUM_HEIRS
 * never lack space, because a full replica leaves the in-sync set. */
static inline bool quorum_lacks_space(const struct quorum *quorum, uint32_t peers) {
    return peers != QUORUM_HEIRS &&
           atomic_load_explicit(&quorum->with_space, memory_order_relaxed) < peers;
}

/* Somebody waits for reports: links whose replicas report only when asked are to ask them. */
static inline bool quorum_is_awaited(const struct quorum *quorum) {
    return atomic_load_explicit(&quorum->waiters, memory_order_relaxed) != 0;
}
void quorum_await_begin(struct quorum *quorum);
void quorum_await_end(struct quorum *quorum);

#endif
