/* Parts: a server, as its layers know each other: the node and what serves, saves, replicates and
 * configures it. Each part is its layer's; who needs no more than its name includes this file
 * alone.
 *
 * Lifecycle: node/server/server.h makes and frees all of them.
 */
#ifndef TARN_CONFIG_PARTS_H
#define TARN_CONFIG_PARTS_H

#include "base/io/disk.h"
#include "base/io/mutex.h"
#include "node/config/options.h"
#include "node/worker/request/session.h"
#include "node/worker/state/node.h"

#include <stdatomic.h>

#define SERVER_ID_LENGTH 40

struct cluster_seat;
struct cold_setup;
struct config;
struct failover;
struct figures_samples;
struct latency;
struct memory_limit;
struct migrate;
struct persistence;
struct process_title;
struct replica;
struct replication;
struct replicator;
struct saving;
struct shutdown_watchdog;
struct undo;
struct web;
struct write_pause;

/* For replicas, of a server that is to end. */
enum shutdown_wait { SHUTDOWN_WAITS_NOT, SHUTDOWN_WAITS, SHUTDOWN_ABORTED };

struct server {
    struct node node;
    struct options *options;
    struct config *config;
    const struct process_title *title;
    void (*reply_face_role)(struct session *session); /* face_answers_role(), of a later layer */
    char run_id[SERVER_ID_LENGTH + 1];
    char replication_id[SERVER_ID_LENGTH + 1];
    char executable[4096];
    int64_t started_ms; /* wall clock */
    int64_t started_us; /* monotonic */
    char *unix_socket;  /* absolute, since dir may change; NULL: this process has made none */
    ino_t unix_inode;   /* the socket's: somebody may put another file there */
    char *pid_file;     /* likewise */
    /* Set before other threads start: see node/snapshot/directory_claim.h. */
    char file_prefix[DISK_PREFIX_BYTES];
    char temporary_prefix[DISK_PREFIX_BYTES];
    char *followed_requirepass; /* the options as node_state.users has them: server_users.h */
    char *followed_user_lines;
    struct users hidden_users;  /* node/server/overrides/user_overrides.h; has no default_user */
    bool is_applying_overrides; /* the running config_set() comes from the cluster */
    /* Held while node_state.users changes. No stop holds the HTTP and cluster threads still. */
    struct mutex users_mutex;
    struct figures_samples *samples;
    struct latency *latency;
    struct memory_limit *memory_limit;
    struct cold_setup *cold_setup;
    size_t memory_at_start_bytes;
    struct persistence *persistence; /* the main thread's */
    _Atomic(struct saving *) saving; /* NULL until all is loaded */
    struct replication *replication;
    struct replica *replica;
    struct failover *failover;
    struct write_pause *write_pause;
    struct replicator *replicator;
    struct migrate *migrate;
    struct undo *undo;
    struct memory_reports *memory_reports;
    _Atomic(struct block *) command_replies[2]; /* of COMMAND in RESP2 and RESP3, once asked for */
    struct web *web;
    atomic_uint web_changes_queued;  /* flushes and option changes in the HTTP thread's inbox */
    atomic_bool web_users_are_stale; /* users may have changed since the web UI compared them */
    struct cluster_seat *seat;       /* NULL: the node is in no cluster */
    uint64_t loaded_keys;            /* from the snapshot's images, or a file of Redis */
    uint64_t loaded_keys_expired;    /* that such a file held, left out */
    /* SHUTDOWN: see shutdown.h. */
    struct shutdown_watchdog *watchdog; /* borrowed; set before server_start() */
    atomic_bool is_shutting_down;
    atomic_int shutdown_flags;                  /* enum shutdown_flag */
    atomic_int shutdown_wait;                   /* enum shutdown_wait */
    atomic_int_least64_t shutdown_wait_ends_us; /* by clock_monotonic_us(), while it waits */
    atomic_uint_least64_t shutdowns_asked;
    atomic_uint_least64_t shutdowns_refused; /* all up to this one */

    /* For the health checks, which cannot read options: see health_cron(). */
    atomic_uint write_quorum;
    atomic_bool lacks_min_replicas;
};

/* Returns the actual name of one of the server's files in `dir`. */
static inline struct disk_name server_file_name(const struct server *server, const char *usual) {
    return disk_name_with(server->file_prefix, usual);
}

static inline struct server *session_server(const struct session *session) {
    return session_node(session)->server;
}

#endif
