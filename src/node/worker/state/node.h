/* Node: what the threads of one process share. Each field follows one rule of access.
 *
 *  1. Constant: written only while no worker runs. Test builds compare a checksum at each stop.
 *  2. State, such as role, log and users: written only by the thread that holds the stop (stop.h).
 *     node_state() gives readers a const pointer. node_state_writable() asserts the stop.
 *  3. Flags that refuse requests: any thread, by node_set_flag().
 *  4. Counters: atomic, any thread.
 *  5. Parts that synchronise themselves.
 *  6. Figures of a slot: for the thread that has locked the slot's store (locks.h). node_slot()
 *     asserts the lock in test builds.
 *
 * tests/layers refuses the node's private_* fields outside of this header and node.c.
 */
#ifndef TARN_WORKER_NODE_H
#define TARN_WORKER_NODE_H

#include "base/assertion.h"
#include "base/io/background.h"
#include "base/io/mutex.h"
#include "base/memory.h"
#include "core/access/permit.h"
#include "core/access/users.h"
#include "core/commands/command.h"
#include "core/oplog/oplog.h"
#include "core/replication/quorum.h"
#include "core/store/keyspace.h"
#include "node/worker/state/client_links.h"
#include "node/worker/state/features.h"
#include "node/worker/state/lock_state.h"
#include "node/worker/state/remote.h"
#include "node/worker/state/stop.h"
#include "node/worker/state/work_shares.h"
#include "node/worker/state/worker_options.h"
#include "node/worker/state/write_token.h"

#include <stdatomic.h>

struct command;
struct connection;
struct server;
struct worker;
struct disk;
struct oplog;
struct cluster;
struct cold_space;
struct scripts;
struct cutting;
struct error_samples;
struct flush_report;
struct loading;
struct applying;
struct digesting;
struct hot_keys;
struct hot_tracking;
struct key_holds;
struct pacer;
struct slot_load;
struct tls;
struct tls_options;
struct trackers;
struct transport;
struct queued_command;
struct replica_identity;

/* Room for a word, the longest name of a host, and a port. */
#define NODE_REDIRECTION_BYTES 288

/* CLIENT PAUSE. */
enum pause_mode { PAUSE_NONE, PAUSE_WRITE, PAUSE_ALL };

/* What CLIENT PAUSE has asked for. The server's own pause can apply at the same time. */
struct client_pause {
    enum pause_mode mode;
    int64_t until_ms;    /* clock_monotonic_us() / 1000; the pause is over from then on */
    bool covers_cluster; /* it came from an entry node, for all nodes */
};

/* One image at a time: whose turn it is; cutting.h. */
struct cutting_turn {
    struct mutex mutex;
    pthread_cond_t changed;
    bool is_taken;
    uint32_t waiting;
};

struct node;

struct script_traits;

/* The result of looking up the script or function that a command calls. */
enum script_lookup {
    SCRIPT_IS_FOUND,
    SCRIPT_IS_MISSING,
    SCRIPT_NEEDS_STOP, /* function libraries must be loaded first, with the other workers stopped */
};

/* Access to the source code of cached scripts, for request forwarding and admission. Any worker may
 * call these functions. Except for traits(), they accept any command. */
struct script_texts {
    /* Whether the command is EVALSHA of a script that the node lacks. */
    bool (*is_missing)(const struct node *node, const struct queued_command *command);
    /* Appends the text, if the command is EVALSHA of a script that the node has. */
    bool (*find)(const struct node *node, const struct queued_command *command,
                 struct buffer *text);
    /* Keeps the text, as EVAL does. */
    void (*keep)(const struct node *node, struct span text);
    /* Another node has run the command. If that is EVAL, this node keeps the text, too. */
    void (*note_run)(const struct node *node, const struct queued_command *command);
    /* Looks up the command's script. If it is found, *traits gets what its source code may do:
     * core/execute/script_traits.h. The command must have RULE_RUNS_SCRIPT. */
    enum script_lookup (*traits)(struct worker *worker, const struct queued_command *command,
                                 struct script_traits *traits);
    /* Loads the function libraries on all workers, so that admission knows the flags of each
     * function before its first call. Under a stop. */
    void (*load_libraries)(const struct node *node);
};

/* Figures of a slot that each request needs. */
struct node_slot {
    uint64_t changed; /* log position behind the slot's last change: gate.h */
    /* Of requests and their replies: slot_load.h. */
    uint32_t read_bytes;
    uint32_t written_bytes;
};

/* Rule 2: written only by the thread that holds the stop. A worker reads these fields without a
 * lock. Another thread reads only the atomic fields, unless a mutex of its own covers the write. */
struct node_state {
    /* The role. */
    atomic_bool is_replica; /* the log is another node's */
    /* The data is that of a redis-server, the log its own. Never together with is_replica. */
    atomic_bool follows_redis;
    uint64_t demotions;        /* how often it has become a replica */
    struct applying *applying; /* NULL: it has not been a replica */

    /* The log. */
    struct oplog *log;             /* NULL: nothing reads a log */
    const struct disk *log_memory; /* where the log is if it is in memory, or NULL */
    atomic_bool log_gates;         /* replies wait for the log: appendonly is on */
    uint64_t all_changed;          /* log position behind the last change of node scope */

    _Atomic(struct cold_space *) cold; /* node_cold() */
    atomic_bool compresses;            /* node_compresses() */

    /* Work in all stores. */
    struct loading *loading;           /* what the node begins with, while it is loaded, or NULL */
    int64_t loading_refuses_from_us;   /* monotonic clock: requests wait until then */
    struct cutting *cutting;           /* of the snapshot being taken, or NULL */
    struct digesting *digesting;       /* NULL: nobody compares */
    const struct write_watch *watch;   /* of a running undo (recording.h), or NULL */
    struct hot_tracking *hot_tracking; /* of the last HOTKEYS START, or NULL */
    atomic_bool active_expire_is_off;  /* DEBUG SET-ACTIVE-EXPIRE 0 */

    /* Clients. */
    struct trackers *trackers; /* NULL: no client has tracked */
    struct users users;
    bool protected_mode;
    const char *busy_error;              /* the answer while a script runs long; else NULL */
    atomic_int pause_mode;               /* enum pause_mode */
    atomic_int_least64_t pause_until_ms; /* clock_monotonic_us() / 1000 */
    struct client_pause client_pause;    /* node_apply_pauses() derives the two above from it ... */
    bool has_own_pause;                  /* ... and from this: node/snapshot/write_pause.h */
    /* Of the role, too: the error that names the primary, or "": redirection.h. */
    char redirection[NODE_REDIRECTION_BYTES];
};

/* Rule 3: any thread may set a flag. From its next tick on, each worker then takes the slow path of
 * admission: refusal_refresh() needs no change for a new flag. */
enum node_flag {
    NODE_IS_LOADING = 1 << 0,       /* the data is not whole yet: LOADING */
    NODE_REFUSES_WRITES = 1 << 1,   /* the last snapshot failed: MISCONF */
    NODE_REFUSES_FOR_ROOM = 1 << 2, /* that snapshot lacked room, which deletions give */
    NODE_LACKS_BASE = 1 << 3,       /* a promoted node's copy is not on disk yet: replica_copy.h */
    NODE_IS_CUT_OFF = 1 << 4,       /* a replica whose link is down: perhaps MASTERDOWN */
    NODE_IS_INCOMPLETE = 1 << 5,    /* a replica that waits for images: LOADING */
    NODE_LACKS_USERS = 1 << 6,      /* it has not joined its cluster: startup_logins.h */
    NODE_AWAITS_USERS = 1 << 7,     /* no leader has confirmed its users yet: likewise */
    NODE_DISK_IS_FULL = 1 << 8,     /* log/reserve is not whole */
    NODE_SNAPSHOT_HAS_FAILED = 1 << 9, /* the last save or rewrite */
    NODE_DATA_EXCEEDS_DISK = 1 << 10,  /* that snapshot lacked space, and the data is as large */
};
/* These flags refuse nothing alone, only together with NODE_REFUSES_WRITES or on a replica. */
#define NODE_FLAGS_OF_DETAIL                                                                       \
    (NODE_REFUSES_FOR_ROOM | NODE_LACKS_BASE | NODE_IS_CUT_OFF | NODE_IS_INCOMPLETE |              \
     NODE_DISK_IS_FULL | NODE_SNAPSHOT_HAS_FAILED | NODE_DATA_EXCEEDS_DISK)

#define NODE_LARGE_KINDS 61

/* The state of connection/denial_log.h. */
struct denial_log {
    struct mutex mutex;
    struct list entries; /* newest first */
    int64_t count;
    int64_t next_id;
    atomic_uint_least64_t totals[DENIAL_REASONS];
};

enum slow_kind { SLOW_DURATION, SLOW_LARGE_REQUEST, SLOW_LARGE_REPLY, SLOW_KINDS };

/* The state of connection/slow_log.h. */
struct slow_log {
    struct mutex mutex;
    struct slow_list {
        struct list entries; /* newest first */
        int64_t count;
        int64_t next_id;
    } lists[SLOW_KINDS];
};

constexpr size_t NODE_KEYS_PATTERNS = 64;

/* The state of connection/large_replies.h. */
struct large_replies {
    atomic_uint_least64_t awaited_id;    /* of the connection whose reply is awaited, or 0 */
    atomic_uint_least64_t awaited_bytes; /* of that reply */
    atomic_uint_least64_t smaller_bytes; /* of the large replies that have passed it */
    atomic_int_least64_t end_us;         /* of the wait, on the monotonic clock */
    /* A hash table of the kinds of requests that have had a large reply, with its size. */
    struct {
        atomic_uint_least64_t hash;
        atomic_uint_least64_t bytes;
    } kinds[NODE_LARGE_KINDS];
};

/* Rule 4: counters, and figures that one thread publishes for all. Any thread, at any time. */
struct node_counters {
    atomic_uint lock_waiters; /* workers that wait for the end of another one's group: locks.h */
    atomic_uint_least64_t next_client_id;
    /* Each open connection counts in at most one of these three budgets: budgets.h. */
    atomic_uint_least32_t clients;          /* limited by maxclients */
    atomic_uint_least32_t sentinel_clients; /* limited by sentinel-maxclients */
    atomic_uint_least32_t link_candidates;  /* accepted beyond maxclients, as possible node links */
    atomic_uint_least32_t reserved_clients; /* the candidates that administration tools hold */
    atomic_uint_least32_t lingering_clients; /* rule 4 of delays.h */
    atomic_uint_least64_t connections_received;
    atomic_uint_least64_t connections_rejected;
    /* Connections have queued up at the client port. The cluster thread clears this. */
    atomic_bool is_port_crowded;
    atomic_uint_least32_t monitors;             /* connections in MONITOR mode */
    atomic_uint_least64_t monitor_workers;      /* bits of the workers that are their home */
    atomic_uint_least64_t subscriber_workers;   /* bits of the workers with any topic: pubsub.h */
    atomic_uint_least64_t client_topics;        /* topics with clients, summed over the workers */
    atomic_int_least64_t unsubscribed_ms;       /* steady_ms when that count last fell to 0 */
    atomic_uint_least32_t vacancy_promises;     /* links whose peer relies on that count being 0 */
    atomic_uint_least64_t evicted_clients;      /* closed for maxmemory-clients */
    atomic_uint_least64_t clients_over_output;  /* closed for client-output-buffer-limit */
    atomic_uint_least64_t clients_over_query;   /* and for client-query-buffer-limit */
    atomic_uint_least32_t blocked_clients;      /* blocking.h, CLIENT PAUSE */
    atomic_uint_least32_t blocked_with_timeout; /* those of them that do not wait without end */
    atomic_uint_least64_t quorum_timeouts;      /* replies whose outcome was unknown */
    atomic_uint_least64_t dropped_messages;     /* Pub/Sub messages, for any reason */
    atomic_uint_least64_t quorum_messages_lost; /* pushes left out for want of a quorum */
    atomic_uint_least64_t link_read_bytes;      /* from the primary, and ... */
    atomic_uint_least64_t link_written_bytes;   /* ... to replicas */
    /* Replicas that are being sent the log. The quorum counts a replica only after its first
     * acknowledgment, and never counts one that used SYNC, such as redis-cli --replica. */
    atomic_uint_least32_t streaming_replicas;
    /* Of node_measure_memory(). The stores' heaps are not part of these bytes. */
    atomic_uint_least64_t memory_other_bytes;    /* in use */
    atomic_uint_least64_t memory_counted_bytes;  /* of that, what maxmemory limits */
    atomic_uint_least64_t memory_transit_bytes;  /* and what transit.h has exempted */
    atomic_int_least64_t memory_measured_us;     /* when, by the monotonic clock, and ... */
    atomic_int_least64_t memory_measured_thread; /* ... the workers' thread_bytes at that time */
    atomic_uint_least64_t memory_measured_held;  /* node_heap_held_bytes() at that time */
    /* Worker 0 counts the consecutive periods without a command or a notable change of memory. */
    atomic_uint_least64_t idle_periods;
    atomic_uint_least64_t idle_commands; /* of all workers, at the end of the last period */
    /* The warning that the data exceeds maxmemory is suppressed until this time. Index 1 is for a
     * replica that ignores maxmemory, and index 0 for any other node: memory_warning.h. */
    atomic_int_least64_t memory_quiet_ms[2];
    atomic_int_least64_t arrival_quiet_ms;     /* likewise for the warning of a slot migration */
    atomic_bool has_evicted;                   /* a key, since startup */
    atomic_uint_least64_t compression_ceiling; /* cold/compressing.h */
    atomic_uint_least64_t cutting_bytes;       /* of images, until they are stored or sent */
    atomic_uint_least64_t cutting_freed_bytes; /* of those, freed since startup */
    /* The unfinished values of long copies and long restores, which maxmemory ignores. */
    atomic_uint_least64_t copy_payload_bytes; /* outside the heaps */
    atomic_uint_least64_t copy_clone_bytes;   /* in the heaps */
    struct large_replies large_replies;
    /* The unfinished KEYS commands, by the hash of their pattern: long_reads.h. */
    atomic_uint keys_patterns[NODE_KEYS_PATTERNS];
    atomic_int_least64_t last_stall_ms; /* steady_ms when a stalled client was disconnected */
    /* An upper bound on the bytes that forwarded requests and replies occupy: transit.h. */
    atomic_uint_least64_t transit_bound;
    atomic_uint_least64_t former_log_bytes; /* of a replaced log, until it is closed */
    atomic_uint_least64_t leftover_files;   /* in divergence/, with keys of slots that were lost */
    atomic_uint_least64_t leftover_keys;
    atomic_int disk_error; /* node_disk_error() for other threads, which must not look at the log */
    /* Monotonic: the latest time at which this replica knows that it was up to date. */
    atomic_int_least64_t replica_current_ms;
    atomic_int_least64_t overload_ms; /* wall clock: the last overload_note_delay() that counted */
    atomic_int_least64_t backlog_until_ms;   /* wall clock: when overload_pause_ms() reaches 0 */
    atomic_int_least64_t severe_overload_ms; /* wall clock: overload_declare_severe() */
    atomic_int_least64_t connecting_ms;      /* wall clock: several TLS clients were connecting */
};

/* The details of the last node_measure_memory(), for INFO and the metrics. */
struct memory_reading {
    struct memory_totals allocator;
    size_t resident_bytes; /* of the process; 0 until a report needs it */
};

/* The fields that each request reads come first, far from those that are written often. */
struct node {
    /* ---- Rule 1: constant while workers run ---- */
    struct keyspace *keyspace;
    const struct command_table *commands;
    const struct worker_options *options; /* the values of all options follow rule 2 */
    const struct store_options *store_options;
    const struct tls_options *tls_options;
    char *const *availability_zone; /* the option; NULL without a server layer */
    struct tls *tls;                /* base/io/tls/tls.h */
    struct background *background;
    uint32_t worker_count;
    struct worker *workers[KEYSPACE_STORES_MAX];
    struct server *server;         /* for the server layer's session commands */
    struct scripts *scripts;       /* for node/scripts/ */
    struct cluster *cluster;       /* NULL: the node is in none: cluster.h */
    struct hot_keys *hot_keys;     /* NULL: keys are not sampled */
    struct compacting *compacting; /* NULL: memory is not compacted */
    struct pacer *pacer;           /* NULL: background work is not paced */
    struct key_holds *key_holds;   /* keys whose writes wait; NULL: none ever do */
    struct slot_load *slot_loads;  /* what clients cost in each slot; NULL: not counted */
    uint64_t client_id_base;       /* this process's client IDs count up from here: client_ids.h */
    struct shared_blocks *shared_blocks; /* connection/shared_pushes.h */
    struct error_samples *error_samples; /* connection/error_samples.h */
    struct client_links links;           /* without read: there are none */

    /* The server layer's functions. Any worker may call them, unless the comment names one. */
    /* With a cluster: asks for all that the queue's commands with RULE_CHANGES_MAP want, and
     * answers what EXEC waits for before it runs. The worker is woken when that is there. */
    struct blocked *(*plan_queue)(struct worker *worker, struct connection *connection);
    /* With a cluster: commits the overrides that the commands change. Returns what the request must
     * wait for before it runs, or NULL if there is nothing to commit. */
    struct blocked *(*plan_overrides)(struct worker *worker, struct connection *connection,
                                      const struct queued_command *commands, uint32_t count);
    /* Called after FLUSHALL. Returns the wait for a snapshot if the reply needs one, else NULL.
     * The function pointer may be NULL, too. */
    struct blocked *(*save_after_flush)(struct connection *connection);
    /* With a cluster: PUBLISH, or SPUBLISH, tells the other nodes. Returns false if the message was
     * dropped. */
    bool (*publish)(struct worker *worker, bool is_sharded, struct span channel, struct span text);
    /* For LATENCY: an event took long enough for latency-monitor-threshold. May be NULL. */
    void (*latency_event)(struct node *node, const char *event, int64_t duration_ms);
    /* Why the connection may not run this COMMAND_PROTECTED command, or NULL. NULL allows all. */
    const char *(*protected_refusal)(const struct node *node, const struct connection *connection,
                                     const struct command *command);
    /* Appends why the log must not grow now, and what helps: sentences. Called while
     * node_log_is_at_max(). */
    void (*describe_shortage)(struct node *node, struct buffer *text);
    /* Wakes the log's reader: the log has grown or more of it is written, and log_is_awaited was
     * set; or a client begins to wait for what replicas report. The log's threads call it, too.
     * Must not wait. May be NULL. */
    void (*log_grew)(struct node *node);
    /* A client's input begins with a request for the metrics. True: the server layer has taken the
     * transport. Called on the connection's home; NULL: every client speaks RESP. */
    bool (*take_scrape)(struct node *node, struct transport *transport, struct span input);
    /* Reports FLUSHALL or FLUSHDB to the web UI. May be NULL. */
    void (*report_flush)(struct node *node, const struct flush_report *flush);
    /* Lends the options with which this node logs in at others, until the next stop. Returns
     * whether links between nodes are to use TLS. */
    bool (*read_identity)(const struct node *node, struct replica_identity *identity);
    const struct script_texts *script_texts;
    const struct remote_functions *remote;           /* remote.h */
    const struct cross_shard_functions *cross_shard; /* used only by node/forwarding */
    /* Called by worker 0 each HOUSEKEEPING_PERIOD_MS. May be NULL. */
    void (*cron)(struct node *node);
    /* node_measure_memory(), or NULL: the figures of memory stay as they are. */
    void (*measure_memory)(struct node *node);
    /* scripts_release_memory(), or NULL. */
    void (*release_script_memory)(struct worker *worker);

    uint64_t constants_checksum; /* of all fields above, when the workers started */

    /* ---- Rule 2: written only under a stop. node_state(), node_state_writable() ---- */
    struct node_state private_state;

    /* ---- Rule 3: refuses requests. node_has_flag(), node_set_flag() ---- */
    atomic_uint private_flags;
    /* From this position of the log on writes are refused: the disk is full, or log-size-max is
     * reached; 0: nowhere. */
    atomic_uint_least64_t log_end_max;
    /* Up to this position, commands with RULE_DELETES go on then, and a replica may read on. */
    atomic_uint_least64_t deletions_end;

    /* ---- Rule 5: each part has its own mutex or atomics, and its header has the rules ---- */
    struct features features;
    struct cutting_turn cutting_turn;
    struct denial_log denials;
    struct slow_log slow_log;
    struct info_history *info_history; /* node/forwarding/info_history.h */
    struct stop stop;
    struct write_token write_token;
    struct work_budget work_budget;
    struct quorum quorum; /* what the replicas hold of the log; wakes those whose replies wait */
    atomic_bool log_is_awaited; /* progress_tell_reader() is to call log_grew */
    struct mutex memory_mutex;  /* taken by the worker that measures; guards the next field */
    struct memory_reading memory_reading;

    /* ---- Rule 6: for the thread that has locked the slot's store. node_slot() ---- */
    struct node_slot private_slots[SLOTS];

    /* ---- Rule 4: counters ---- */
    struct node_counters counters;
};

/* Whether the calling thread may write what rule 2 guards. For assertions. */
static inline bool node_is_stopped(const struct node *node) {
    return stop_is_held(&node->stop);
}

static inline const struct node_state *node_state(const struct node *node) {
    return &node->private_state;
}

/* The only way to write the state. The pointer must not be kept beyond the stop. */
static inline struct node_state *node_state_writable(struct node *node) {
    ASSERT(node_is_stopped(node));
    return &node->private_state;
}

/* The files of the values on disk, or NULL if cold-size-max has never been set. Any thread. */
static inline struct cold_space *node_cold(const struct node *node) {
    return atomic_load_explicit(&node_state(node)->cold, memory_order_acquire);
}

/* Whether value-compression has ever been on, so that values may be compressed. Any thread. */
static inline bool node_compresses(const struct node *node) {
    return atomic_load_explicit(&node_state(node)->compresses, memory_order_acquire);
}

/* Whether the node may free memory by compressing or spilling values. Any thread. */
static inline bool node_can_shrink(const struct node *node) {
    return node_cold(node) != NULL || node_compresses(node);
}

/* Returns all flags that are set. */
static inline unsigned node_flags(const struct node *node) {
    return atomic_load(&node->private_flags);
}

static inline bool node_has_flag(const struct node *node, enum node_flag flag) {
    return (node_flags(node) & (unsigned)flag) != 0;
}

void node_set_flag(struct node *node, enum node_flag flag, bool is_set);

/* Whether any flag is set that may refuse a request by itself. */
static inline bool node_flags_refuse(const struct node *node) {
    return (atomic_load_explicit(&node->private_flags, memory_order_relaxed) &
            ~(unsigned)NODE_FLAGS_OF_DETAIL) != 0;
}

static inline const struct node_slot *node_slot(const struct node *node, uint16_t slot) {
    ASSERT_IN_TESTS(locks_is_held(node, node->keyspace->owners[slot]));
    return &node->private_slots[slot];
}

static inline struct node_slot *node_slot_writable(struct node *node, uint16_t slot) {
    ASSERT_IN_TESTS(locks_is_held(node, node->keyspace->owners[slot]));
    return &node->private_slots[slot];
}

/* Prefetches the slot's counters if a WAL or a cluster uses them. Needs no lock. */
static inline void node_slot_prefetch(const struct node *node, uint16_t slot) {
    if (node_state(node)->log != NULL || node->slot_loads != NULL) {
        __builtin_prefetch(&node->private_slots[slot]);
    }
}

/* The checksum of the fields of rule 1, as they are now. */
uint64_t node_constants_checksum(const struct node *node);

/* Whether this node is a replica, of Tarn or of a redis-server. Then clients may not change the
 * data, and the node expires no keys by itself. */
static inline bool node_is_led(const struct node *node) {
    return node_state(node)->is_replica || node_state(node)->follows_redis;
}

/* Whether the node is a replica that refuses the writes of clients. */
static inline bool node_is_read_only(const struct node *node) {
    return node_is_led(node) && node->options->replica_read_only;
}

/* A replica that must not answer with data that may be old: ADMISSION_CUT_OFF. */
static inline bool node_is_cut_off(const struct node *node) {
    return node_is_led(node) && !node->options->replica_serve_stale_data &&
           node_has_flag(node, NODE_IS_CUT_OFF);
}

/* Whether the node tells clients that it is a replica. A primary in CLUSTER FOLLOW does not. */
static inline bool node_shows_as_replica(const struct node *node) {
    return node->cluster == NULL ? node_is_led(node) : node_state(node)->is_replica;
}

/* The slot's store, in a set of stores. */
static inline uint64_t node_store_bit(const struct node *node, uint16_t slot) {
    return UINT64_C(1) << node->keyspace->owners[slot];
}

/* A bit for each worker, or for each store. */
static inline uint64_t node_all_workers(const struct node *node) {
    return UINT64_MAX >> (KEYSPACE_STORES_MAX - node->worker_count);
}
static_assert(KEYSPACE_STORES_MAX == 64, "sets of workers are 64 bits");

/* Whether the log has reached its limit. Writes are then refused, or they wait. */
static inline bool node_log_is_at_max(const struct node *node) {
    uint64_t max = atomic_load_explicit(&node->log_end_max, memory_order_relaxed);
    return max != 0 && node_state(node)->log != NULL &&
           oplog_end_position(node_state(node)->log) >= max;
}

/* 0, or the errno for which the node keeps no writes now: ENOSPC if its disk is full, or the log
 * has reached log-size-max; else the disk fails. Any thread. */
int node_disk_error(const struct node *node);

/* Bytes that the data takes, as the workers published them last. Any thread. */
uint64_t node_heap_bytes(const struct node *node);
/* The same, including the free space of the heaps' slabs. */
uint64_t node_heap_held_bytes(const struct node *node);
/* Bytes in use: what INFO calls used_memory. */
uint64_t node_used_memory(const struct node *node);
/* Bytes in use for data and clients: what maxmemory limits. What the server needs for itself is not
 * among them: log, images, RDB files, links to other nodes. Redis leaves out its buffers for
 * replicas and for the append only file. */
uint64_t node_counted_memory(const struct node *node);
/* The latter is more than maxmemory, or so many bytes more than that. */
bool node_is_over_memory_by(const struct node *node, int64_t bytes);
static inline bool node_is_over_memory(const struct node *node) {
    return node_is_over_memory_by(node, 0);
}

/* The memory outside the stores' heaps is measured again after this time. Measuring takes some tens
 * of microseconds. */
#define NODE_MEMORY_KEPT_US 2000
/* The memory is measured earlier once the workers have freed this many bytes. */
#define NODE_MEMORY_FREED_BYTES ((int64_t)32 * 1024)

/* Returns the pattern's counter in node_counters.keys_patterns. */
atomic_uint *node_keys_pattern(struct node *node, struct span pattern);

/* Bytes of the log that are in memory because they are not on disk yet, or will be used again. */
uint64_t node_log_memory(const struct node *node);
/* The same, and the log itself if it is a log in memory. */
uint64_t node_log_memory_all(const struct node *node);
/* Returns the workers' net allocations since the last measurement, as far as they have published
 * them. Any thread. */
int64_t node_unmeasured_bytes(const struct node *node);

/* Returns by how much the data is larger in a snapshot than in memory. Any node, and any thread. */
uint64_t node_hidden_bytes(const struct node *node);

/* Returns the net allocations of all workers, as far as they have published them. Any thread. */
int64_t node_thread_bytes(const struct node *node);

/* Whether the fields of rule 1 are as they were when the workers started. For assertions. */
bool node_constants_are_unchanged(const struct node *node);

#endif
