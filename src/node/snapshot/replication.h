/* Replication: what a node is in replication, and what its log went through. The links themselves
 * are the replicator's (replicator.h).
 *
 * The lineage is that of the node's data, whether a log is on or not: it is taken over from what
 * was recovered, and grows with each history that begins. Changes that no log recorded end it: then
 * it begins anew, and nobody's log can be compared with what was before.
 *
 * Thread: any, but for init and destroy; all is behind the mutex.
 */
#ifndef TARN_SAVING_REPLICATION_H
#define TARN_SAVING_REPLICATION_H

#include "base/io/mutex.h"
#include "base/io/network.h"
#include "core/cluster/map/map_link.h"
#include "core/oplog/retention.h"
#include "core/replication/digest_rounds.h"
#include "core/replication/feed.h"
#include "core/replication/follower.h"
#include "core/replication/quorum.h"
#include "node/worker/state/client_links.h"

/* Links to replicas at one time. */
#define REPLICATION_LINKS_MAX QUORUM_MEMBERS_MAX
/* Replicas that are away and known: the one that left first is forgotten for another. */
#define REPLICATION_ABSENT_MAX 64
/* Replicas that may come after a restart. */
#define REPLICATION_EXPECTED_MAX (REPLICATION_ABSENT_MAX + REPLICATION_LINKS_MAX)

enum replication_role { REPLICATION_PRIMARY, REPLICATION_REPLICA };

/* A link to a replica, as it was when the replicator last looked. */
struct replication_link {
    uint32_t number; /* among REPLICATION_LINKS_MAX: no two have the same at one time */
    char address[NETWORK_HOST_BYTES]; /* where clients find the replica, as it says itself */
    uint16_t port;
    bool waits;          /* for a log to begin */
    bool is_redis;       /* the replica is a redis-server */
    bool is_backup;      /* it takes only an RDB file, and never catches up */
    bool is_remote_copy; /* see struct map_link */
    uint64_t needs;      /* feed_needs() of a remote copy */
    enum feed_stage stage;
    struct feed_figures figures;
    int64_t began_ms;    /* by clock_monotonic_us() / 1000, as figures.heard_ms */
    uint64_t held_bytes; /* of memory, for what is on its way */
};

/* What the options say, for threads that do not stand still while those change. */
struct replication_settings {
    uint64_t backlog_bytes;
    int64_t backlog_ms; /* without a replica; 0: for ever */
    uint64_t absent_bytes;
    int64_t absent_ms;
    uint64_t memory_bytes_max; /* of a log in memory, while it is more than the backlog */
    /* How far behind replicas that are redis-servers may be, client-output-buffer-limit's of
     * replicas: at all, and for so long; UINT64_MAX: as far as they are. */
    uint64_t behind_bytes_max;
    uint64_t behind_bytes_soft;
    int64_t behind_soft_ms;
    int64_t timeout_ms;
    int64_t extra_ms; /* for links within a cluster; see struct member_timing */
    int64_t dial_extra_ms;
    int64_t ping_ms;          /* of replicas that are redis-servers */
    int64_t digest_period_ms; /* 0: off */
    bool is_delayed;          /* the sockets: Nagle's algorithm */
};

/* A replica that was here, or all that may have gone on in a history which this node has left: the
 * log is kept for them for a while. */
struct replication_absent {
    unsigned char node_id[MESSAGE_NODE_ID_BYTES]; /* or the history's */
    uint64_t position;
    int64_t since_ms; /* wall clock */
};

struct replication {
    struct mutex mutex;
    enum replication_role role;
    bool has_synced; /* this replica has synced since it became one, so its primary has its WAL */
    struct lineage lineage;
    uint64_t lineage_changes; /* so far */
    struct replication_settings settings;
    struct digest_figures digests;
    uint64_t healed; /* slots of replicas, by an image */
    /* Replicas. */
    struct replication_link links[REPLICATION_LINKS_MAX];
    uint32_t links_count;
    struct client_link clients[REPLICATION_LINKS_MAX];        /* by their links' number */
    struct replication_absent absent[REPLICATION_ABSENT_MAX]; /* who left first comes first */
    uint32_t absent_count;
    /* By link number: the link was killed. Written with the mutex, and also read without it. */
    atomic_bool is_killed[REPLICATION_LINKS_MAX];
    bool has_backlog;  /* there was a replica, not too long ago */
    uint64_t needs;    /* from where on they need the log, or RETENTION_NOBODY */
    uint64_t reserved; /* the same of one that is being told whether it may go on */
    uint64_t trimmed;  /* what was before may be gone */
    bool is_short;     /* of room for the log, when it was last trimmed */
    uint64_t full_syncs;
    uint64_t partial_syncs;
    uint64_t partial_syncs_refused;
    /* Drawn, or recovered from the log or else the snapshot; constant once the node serves. */
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
    /* In a cluster, the node's name there, by which its links know it. */
    unsigned char cluster_id[MESSAGE_NODE_ID_BYTES];
    bool is_in_cluster;
    struct map *topology;   /* the cluster thread's latest; or NULL */
    struct buffer withheld; /* see replication_withhold() */
    /* Output to the other site, before and after compression. Used without the mutex. */
    atomic_uint_least64_t site_plain_bytes;
    atomic_uint_least64_t site_sent_bytes;
    /* Of this node's last term as a primary (core/oplog/epoch_floor.h). Used without the mutex. */
    atomic_uint_least64_t epoch_floor;
    /* The cluster gives this node no role, so no member may begin to follow it. The replicator
     * takes the node for a primary until the workers have stopped. Used without the mutex. */
    atomic_bool lacks_role;
    const struct oplog *log; /* node_state.log, for threads that do not stand still; or NULL */
};

void replication_init(struct replication *replication);
void replication_destroy(struct replication *replication);

enum replication_role replication_role(struct replication *replication);
void replication_set_role(struct replication *replication, enum replication_role role);
/* Records that the link to the primary is up. Any divergent writes have been saved by then. */
void replication_mark_synced(struct replication *replication);

/* What the node says of itself on its links. */
void replication_name(struct replication *replication, unsigned char id[MESSAGE_NODE_ID_BYTES]);
void replication_set_cluster_id(struct replication *replication,
                                const unsigned char id[MESSAGE_NODE_ID_BYTES]);

/* Borrows the topology. The cluster thread calls this before anything else acts on it. */
void replication_set_topology(struct replication *replication, struct map *map);
/* Forbids links to these nodes, in place of those of the last call. The bytes are their IDs. */
void replication_withhold(struct replication *replication, struct span node_ids);
/* Classifies a link from this node to the given one, by the latest topology. */
struct map_link replication_link_to(struct replication *replication,
                                    const unsigned char node_id[MESSAGE_NODE_ID_BYTES]);

/* Copies the lineage if it has changed since *changes, which is updated. True: it has. */
bool replication_lineage_read(struct replication *replication, struct lineage *lineage,
                              uint64_t *changes);
/* Updates *changes alike. True: it has changed. */
bool replication_lineage_changes(struct replication *replication, uint64_t *changes);
void replication_lineage_set(struct replication *replication, const struct lineage *lineage);
/* This history goes on from there. */
void replication_lineage_turn(struct replication *replication, const struct history *history,
                              uint64_t begin);
/* It begins there, and what was before cannot be compared with anything. */
void replication_lineage_begin(struct replication *replication, const struct history *history,
                               uint64_t begin);
/* What came after this history, which is one of them, is taken back. */
void replication_lineage_cut(struct replication *replication, const struct history *history);
/* The history that holds now; none before the first. */
struct history replication_history(struct replication *replication);

/* What was found by comparing the copies of slots. */
void replication_digests_publish(struct replication *replication,
                                 const struct digest_figures *figures, uint64_t healed);
struct digest_figures replication_digests(struct replication *replication);
/* How many syncs this node's replicas have had from it. */
struct replication_syncs {
    uint64_t full;
    uint64_t partial;
    uint64_t refused; /* full ones that were to be partial */
    uint64_t healed;  /* slots */
};
struct replication_syncs replication_syncs(struct replication *replication);

void replication_settings_set(struct replication *replication,
                              const struct replication_settings *settings);
struct replication_settings replication_settings(struct replication *replication);

/* ---- the replicas of this node ---- */

/* What the links are now, and from where on they need the log. By the replicator. */
void replication_links_publish(struct replication *replication,
                               const struct replication_link *links, uint32_t count,
                               uint64_t needs);
/* Copies them; answers how many. */
uint32_t replication_links_read(struct replication *replication,
                                struct replication_link links[REPLICATION_LINKS_MAX]);

/* The demands of replicas and slot migrations on this node, as of the last
 * replication_links_publish(). */
struct replication_demand {
    uint64_t needs;        /* the oldest WAL offset that they need, or RETENTION_NOBODY */
    bool is_syncing;       /* a replica is in a full sync. Backups do not count */
    bool is_syncing_redis; /* such a replica uses the Redis replication protocol */
    bool feeds_site;       /* a replica is in a standby site */
};
struct replication_demand replication_demand(struct replication *replication);

struct server;
/* Whether writes fail until another replica has completed its sync. */
bool replication_lacks_replicas(const struct server *server);

/* The client that this link was. */
void replication_client_set(struct replication *replication, uint32_t number,
                            const struct client_link *client);
/* Marks the replica's link with this client id as killed, if there is one. From now on the link is
 * not listed and sends no new data, even before the replicator has closed it. Any thread. */
void replication_client_kill(struct replication *replication, uint64_t client_id);
/* Whether the link with this number was killed. Does not take the mutex. */
bool replication_link_is_killed(const struct replication *replication, uint32_t number);
/* Those of all links. Answers how many. */
uint32_t replication_clients_read(struct replication *replication,
                                  struct client_link clients[REPLICATION_LINKS_MAX]);

/* Whether one more replica may come, as of the last time that they were published. */
bool replication_has_room(struct replication *replication);

/* A replica has left, and needs the log from there on. */
void replication_absent_add(struct replication *replication,
                            const struct replication_absent *absent);
/* It is back: its link says from now on what it needs. */
void replication_absent_remove(struct replication *replication,
                               const unsigned char node_id[MESSAGE_NODE_ID_BYTES]);
/* Stops retaining the WAL before the offset PASSED for absent nodes, so that its deleted values can
 * be erased. A primary still retains it for a disconnected replica of its shard: that replica may
 * have been promoted, and this WAL is then the only record of the divergent writes. It also retains
 * the WAL since a failover if a site was ever promoted. A cluster node releases nothing until it
 * has loaded the topology, or has synced as a replica. */
void replication_absent_release(struct replication *replication, uint64_t passed, bool is_cluster);

/* Who may come after a restart: those that are away, then those that are linked, with 0 for their
 * position and since_ms. Answers how many. */
uint32_t replication_expected(struct replication *replication,
                              struct replication_absent expected[REPLICATION_EXPECTED_MAX]);

/* Whether the backlog is kept for whoever comes. */
void replication_set_backlog(struct replication *replication, bool has_backlog);

/* node_state.log is another one, or none. With each change of it, before the one that was is
 * closed. */
void replication_set_log(struct replication *replication, const struct oplog *log);
/* Where the log ends; 0: there is none. */
uint64_t replication_log_end(struct replication *replication);
/* How far the log is written and synced. With wants_sync, also starts a sync of the rest. */
struct follower_progress replication_log_progress(struct replication *replication, bool wants_sync);
/* The first position from which a replica can go on. The undo window may keep older segments, but
 * replicas do not get those segments. */
uint64_t replication_backlog_start(struct replication *replication, struct oplog *log);
/* Like replication_backlog_start(). The log from that position on stays until the links are
 * published again. */
uint64_t replication_log_start(struct replication *replication, struct oplog *log);
/* Up to where the log may be trimmed; what is before counts as gone from now on. Of the retention
 * end, snapshot and segments are set. */
uint64_t replication_trim(struct replication *replication, struct retention *retention,
                          bool is_memory);
/* What is before may be gone. */
uint64_t replication_trimmed(struct replication *replication);
/* There is little room for the log, as of the last trim: what is kept for others gives way. */
bool replication_is_short(struct replication *replication);

/* A replica was told to go on so; had_place: it had asked to go on where it was. */
void replication_count_sync(struct replication *replication, enum plan_mode mode, bool had_place);
/* "is starting a full sync", ...; for messages. */
const char *replication_plan_name(enum plan_mode mode);

#endif
