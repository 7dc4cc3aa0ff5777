/* Replica: what a node is while it copies another one.
 *
 *   REPLICAOF, option -> replica_follow() --- the link comes and goes (primary_link.h) ---
 *   REPLICAOF NO ONE  -> replica_promote_if_complete(): a new history begins, where the log ends
 *   a cluster         -> replica_wait(): it follows nobody, until it is told whom, or promoted
 *   CLUSTER FOLLOW    -> replica_import_begin(): the link runs, but the node stays a primary
 *
 * The data is whole once no slot is missing and the log has come to where the last image was taken;
 * until then clients are told LOADING, no snapshot is taken, and nobody copies this node.
 *
 * What is on disk is a base and the log behind it. Where a log had to begin anew, there is no base
 * before a snapshot has been taken of the whole data: until then the node reports to its primary
 * that it has written nothing, and a crash would have all slots copied again.
 *
 * Thread: any, unless a function says otherwise; all is behind the mutex. It is held by the
 * replicator during each step of the link, in which nothing waits; so who holds all workers still
 * may take it. While the node is a replica, node_state.log changes under a stop and with the mutex.
 *
 * The replicator releases the mutex while it writes the WAL, so that a hung disk does not block
 * INFO. Its step is unfinished then. Other threads therefore need replica_lock_for_change() to
 * change the role, the WAL or the state of the sync.
 */
#ifndef TARN_REPLICATOR_REPLICA_H
#define TARN_REPLICATOR_REPLICA_H

#include "base/io/mutex.h"
#include "core/cluster/raft/raft_id.h"
#include "core/oplog/oplog.h"
#include "core/replication/follower.h"
#include "core/replication/handshake.h"
#include "core/replication/redis_follower.h"
#include "node/dial/node_dial.h"
#include "node/replication/following/replica_copy.h"
#include "node/replication/following/replica_heal.h"
#include "node/snapshot/saving_change.h"
#include "node/worker/state/client_links.h"
#include "node/worker/state/stop.h"

#define REPLICA_HOST_BYTES 256
#define REPLICA_REASON_BYTES 512

struct server;

enum replica_state {
    REPLICA_OFF,        /* the node is a primary */
    REPLICA_WAITING,    /* to connect, again */
    REPLICA_CONNECTING, /* until the handshake is through */
    REPLICA_SYNCING,    /* images are missing or not applied yet, or the log is being changed */
    REPLICA_CONNECTED,
};

/* What became of what the node's log held and a primary's did not. */
struct replica_divergence {
    uint64_t count; /* logs that were cut */
    uint64_t bytes; /* of effects, over all; kept in files */
    uint64_t effects;
    uint64_t keys;
    uint64_t slots;    /* that were touched */
    uint64_t unlisted; /* logs of which it could not be told what of them was lost */
};

/* Of a primary that becomes the replica of one of its own (failover.h). */
enum replica_hand_over {
    HAND_OVER_NONE,
    HAND_OVER_ASKED, /* the link is to say so, until it is answered */
    HAND_OVER_DONE,
    HAND_OVER_REFUSED,
};

/* Where a primary listens; 0 is none. REPLICAOF names one port, which stands for both. */
struct replica_ports {
    uint16_t plain;
    uint16_t tls;
};

/* The links to the current primary, for INFO. */
struct replica_attempts {
    uint64_t total;      /* attempts to connect */
    uint64_t current;    /* of those, since a link was last lost */
    int64_t up_since_ms; /* monotonic; of the last link that came up; 0: none has */
    int64_t down_ms;     /* the time between lost links and their successors */
};

/* The redis-server that a primary of a cluster is to follow. */
struct replica_import {
    char host[REPLICA_HOST_BYTES];
    struct replica_ports ports; /* one of the two is 0 */
    struct span user;           /* empty: no login */
    struct span password;
};

struct replica {
    struct server *server;
    struct mutex mutex;
    atomic_uint signs;         /* of enum replica_sign */
    atomic_bool has_sites;     /* the cluster has a standby site; set with the role */
    atomic_bool is_remote;     /* the shard's primary is in the other site; likewise */
    atomic_uint rescue_scope;  /* enum rescue_scope; set by the cluster thread */
    struct primary_link *link; /* the replicator's */

    bool is_appending; /* replica_append() has released the mutex */
    pthread_cond_t append_ended;
    uint32_t waiting_changes; /* threads in replica_lock_for_change() */

    enum replica_state state;
    uint64_t generation;           /* of whom to follow: a link of an older one ends */
    uint64_t link_generation;      /* of the link that there is, or was last */
    char host[REPLICA_HOST_BYTES]; /* empty: nobody is followed */
    struct replica_ports ports;
    uint16_t port;                     /* the one of them that the link uses */
    char nonce[HANDSHAKE_NONCE_BYTES]; /* of the link's handshake, to know the node itself by */
    struct client_link client;         /* the link, once it is one; id 0: it is not */
    struct raft_id primary;            /* its name in the cluster; none: it is in none */
    bool promotes;                     /* as soon as the log has been changed */
    bool has_others;                   /* who may have the log of the node that is promoted */
    bool began_with_data; /* when the node stopped being a primary, or a replica of Redis */
    enum replica_hand_over hand_over;
    atomic_bool is_untouched; /* a load from Redis has begun, but has changed no data yet */

    bool is_import;               /* see replica_import_begin() */
    struct buffer import_login;   /* the import's AUTH request; empty: none */
    size_t import_password_bytes; /* the length of its last argument */

    struct replica_identity identity;
    bool skips_unsupported;         /* import-skip-unsupported */
    struct redis_stand redis_stand; /* where the stream of a redis-server stands */
    struct replica_slots *slots;    /* NULL until the node copies another one for the first time */
    struct replica_copy copy;
    bool holds_writes;         /* of a promoted node, until what it copied is on disk */
    struct visit writes_visit; /* lets them go ... */
    bool has_writes_visit;     /* ... and is under way */
    struct heal_step heal;
    struct saving_former former; /* of a replica that changes its shard */
    struct saving_change change;

    struct replica_divergence divergence;
    struct follower_figures figures; /* of the link */
    uint64_t full_syncs;
    uint64_t partial_syncs;
    struct replica_attempts attempts;
    int64_t down_since_ms;             /* monotonic; of the link */
    char reason[REPLICA_REASON_BYTES]; /* why it went down */
};

void replica_init(struct replica *replica, struct server *server);
/* For node.read_identity. */
bool replica_lend_identity(const struct node *node, struct replica_identity *identity);
/* All threads have ended. */
void replica_destroy(struct replica *replica);

/* Takes the mutex, and waits until no replica_append() is in progress. */
void replica_lock_for_change(struct replica *replica);

/* Takes over what the options say. Under a stop of all workers, or before they run. */
void replica_configure(struct replica *replica);
/* Whether the link to the primary is to use TLS: with tls-replication, unless the primary is a node
 * of the cluster that has only the other kind of port. With the mutex. */
bool replica_uses_tls(const struct replica *replica);
/* From here on the node copies that one. Under a stop of all workers, or before they serve. */
void replica_follow(struct replica *replica, const char *host, uint16_t port);
/* Likewise, a node of its cluster. */
void replica_follow_node(struct replica *replica, const char *host, struct replica_ports ports,
                         const struct raft_id *id);
/* Likewise, and that one is to be the primary in this node's place. */
void replica_hand_over(struct replica *replica, const char *host, uint16_t port);
/* As replica_follow(), but it copies nobody: nothing is added any more to what it holds. */
void replica_wait(struct replica *replica);
/* It has been told to, and what it holds is not all that it should. */
void replica_lacks(struct replica *replica);
/* Likewise, after a restart with a sync marker (node/snapshot/sync_marker.h). The node saves a
 * snapshot as soon as its data is whole, which removes the marker. */
void replica_resume_sync(struct replica *replica);
/* What came of it. */
enum replica_hand_over replica_hand_over_answer(struct replica *replica);
/* The node is a primary from here on. As replica_follow(). Others may come back who have its log,
 * or had more of it: unless there are none, the log is kept for them. */
void replica_promote(struct replica *replica, bool has_others);
/* As replica_promote(), unless a sync has begun to replace the data and has not finished. Returns
 * false in that case, and changes nothing. */
[[nodiscard]] bool replica_promote_if_complete(struct replica *replica);
/* The option replicaof, as CONFIG GET shows it and CONFIG REWRITE keeps it: host and port, or "no"
 * and "one". False: they are no host and port. Under a stop of all workers. */
bool replica_set_option(struct server *server, const struct span words[2]);

/* Makes a primary of a cluster follow a redis-server. For its cluster and its replicas the node
 * stays a primary, with its lease and its history. Clients cannot write, and only the redis-server
 * expires keys. The link does not use masterauth or tls-replication, which belong to the links
 * inside the cluster. A restart or another role ends the import. Under a stop. */
void replica_import_begin(struct replica *replica, const struct replica_import *source);
/* Ends the import, if there is one. The data stays. Under a stop. */
void replica_import_end(struct replica *replica);

/* Whether the node is a replica. An import does not count. */
bool replica_is_on(struct replica *replica);
/* Who begins a link with that nonce is this node. */
bool replica_is_itself(struct replica *replica, struct span nonce);
/* The data is whole: it may be copied and saved. True of a primary. */
bool replica_is_whole(struct replica *replica);
/* Where its data stands in the primary's log, or in the stream of a redis-server; -1: not all of it
 * is here, so it must not be taken for more than nothing. */
int64_t replica_offset(struct replica *replica);
/* Limits a received offset to what this replica's clients can read, because applications compare
 * offsets before they read from a replica. While the primary is unreachable the offset is returned
 * unchanged: Sentinel then uses it to choose a successor, and a promotion applies the whole WAL.
 * The caller holds the mutex. */
int64_t replica_visible_offset(const struct replica *replica, int64_t received);
/* Identifies the data for a rescue snapshot where no WAL offset does. The value changes with each
 * REPLICAOF and each full sync. The caller holds the mutex. */
struct lineage_part replica_data_stamp(const struct replica *replica);
/* Records that the link to the primary is up. The caller holds the mutex. */
void replica_mark_connected(struct replica *replica, int64_t now_ms);

/* What can be known without the mutex, which a large frame may hold for a second: how it was when
 * the replicator's last step, or a change of the role, ended. */
enum replica_sign {
    REPLICA_WHOLE = 1, /* replica_is_whole() */
    REPLICA_STILL = 2, /* it follows nobody, the last link has been closed, and all that it brought
                          is applied */
    REPLICA_LACKS_BASE = 4, /* after a sync, its data is not on disk yet */
};
unsigned replica_signs(const struct replica *replica);

/* The saving thread has changed the log as replica.change says. */
void replica_log_changed(struct replica *replica);

/* ---- for the link, with the mutex ---- */

extern const struct follower_target replica_target; /* its context is the replica */

/* Calls oplog_append_frame() on the node's WAL, and lets readers take the mutex meanwhile. */
enum oplog_received replica_append(struct replica *replica,
                                   const struct oplog_received_frame *frame,
                                   struct oplog_batch *batch);
/* Marks all slots as missing if the data is incomplete. Called when the node stops following Redis,
 * whose syncs do not track slots. A Tarn primary could otherwise resume from the partial data. */
void replica_note_missing(struct replica *replica);
/* A step has ended: gives the signs. */
void replica_give_signs(struct replica *replica);
/* What is known to be missing has come: tells clients. */
void replica_settle(struct replica *replica, uint64_t applied, int64_t now_ms);
/* What the node reports. */
void replica_progress(struct replica *replica, uint64_t applied,
                      struct follower_progress *progress);

#endif
