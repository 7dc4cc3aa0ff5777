/* Connection: one client. Its socket belongs to its home worker for life; the connection itself
 * can travel. If its next request finds a store busy, the connection goes to that store's worker,
 * with the requests that were parsed and the replies so far. So nothing is copied, and the pipeline
 * stays in order. Only home reads and writes the socket.
 *
 * connection_state.h has the states of a connection and their diagram.
 *
 * Invariants
 *  1. Requests run in the order in which they arrived; the next one starts when the one before is
 *     done.
 *  2. Arguments point into `input.bytes` (or into blocks), which does not move while a request is
 *     running.
 *  3. While is_away, home touches only: link, transport, is_away, client.is_mute, closes, deferred,
 *     has_missed_push, and what nobody else changes: the subscriptions, and a direct client's rate,
 *     user and names. Under a stop of all workers nobody has it, and all of it may be touched.
 *  4. A connection is freed by home only, when it is at home.
 */
#ifndef TARN_WORKER_CONNECTION_H
#define TARN_WORKER_CONNECTION_H

#include "base/io/mailbox.h"
#include "base/io/transport.h"
#include "base/list.h"
#include "base/protocol/parser.h"
#include "base/protocol/reply.h"
#include "base/units.h"
#include "core/commands/long_read/long_read.h"
#include "core/execute/transaction.h"
#include "node/worker/state/connection_parts.h"
#include "node/worker/state/long_command.h"
#include "node/worker/state/remote.h"
#include "node/worker/state/schedule.h"
#include "node/worker/state/worker_options.h"

#define REQUESTS_MAX 32 /* that are parsed, prefetched and run at a time */

/* Input: bytes read and not yet taken. */
#define INPUT_BYTES ((size_t)32 * 1024)
/* Bytes that a connection may read and write in one tick; more waits for the next. */
#define CONNECTION_READ_BYTES_MAX ((size_t)512 * 1024)
#define CONNECTION_WRITE_BYTES_MAX ((size_t)256 * 1024)
/* The limit for large values in bulk mode: worker_is_in_bulk_mode(). */
#define CONNECTION_BULK_WRITE_BYTES_MAX (5 * CONNECTION_WRITE_BYTES_MAX)
/* To be told again of input whose turn has not come costs less than to say so, unless it is long in
 * coming. */
#define CONNECTION_TOLD_MAX 8
/* Runs of bytes that one write gathers: replies hold large values by reference. */
#define CONNECTION_WRITE_PARTS_MAX 32
/* A reply of so many bytes that was not written at once is put aside as it is. */
#define OUTPUT_PIECE_BYTES_MIN ((size_t)64 * 1024)
/* A large value's block has its final size at once as long as all that clients of this worker have
 * announced and not sent stays below LARGE_ANNOUNCED_BYTES_MAX: nothing is copied, and announcing
 * without sending cannot take more. Beyond that it starts small and grows fourfold as bytes
 * arrive. */
#define LARGE_ANNOUNCED_BYTES_MAX ((size_t)64 * 1024 * 1024)
#define LARGE_FIRST_BYTES ((size_t)128 * 1024)
#define LARGE_GROWTH 4
/* Reply room that an idle connection keeps. */
#define REPLY_KEPT_BYTES ((size_t)16 * 1024)

struct user;
struct worker;
struct subscriptions;
struct blocked;
struct long_read;
struct quorum_gate;
struct tracker;
struct forwarder;
struct outlet;

struct request {
    const struct command_entry *command;   /* NULL: no such command */
    const struct command_entry *container; /* of an unknown subcommand */
    uint32_t args_at;                      /* index into spans */
    uint32_t args_count;
    uint32_t first_key; /* index of the first key argument, or 0 */
    uint16_t first_slot;
    bool has_blocks;
    bool is_known;     /* looked ahead: command, first_key, first_slot and first_hash are set */
    bool is_held;      /* has waited for room in an image */
    bool is_late;      /* has waited for room in the log */
    bool awaits_store; /* has waited for a busy store */
    bool is_for_node;  /* its client sees one server, and it needs no shard: forwarding.h */
    bool is_step;      /* it is EXEC now, but came as a step of a transaction over shards */
    bool is_trusted;   /* the front has checked the user for it */
    bool awaits_pins;  /* has waited for one: pin_waits.h */
    /* The request's script may use any slot of the shard, or the request changes functions. It
     * waits until no slot is locked, and runs while the other workers are stopped: pin_waits.h. */
    bool needs_shard : 1;
    bool is_rejected : 1; /* this node has counted the request as rejected */
    bool is_delayed : 1;  /* the request has had to wait, and connection.delay is valid for it */
    bool is_counted : 1;  /* PUBLISH: remote_receivers is set, and the request may run here */
    bool is_withheld : 1; /* admission has kept at least one retry from being forwarded */
    bool is_heavy : 1;    /* connection.pacing is valid for the request: write_pacing.h */
    bool was_behind : 1;  /* it has waited for a long command to release a key */
    uint8_t copies : 2;   /* how often it has begun to copy a value in steps: long_copy.h */
    uint8_t tries;        /* how often it has failed to get all its stores: route.h */
    uint32_t remote_receivers; /* subscribers on other nodes */
    uint64_t first_hash;
    size_t bytes; /* of the request on the wire */
};

/* Requests parsed ahead. Lent from the worker's pool while there are any. */
struct request_list {
    struct list link;
    uint32_t count;
    uint32_t next; /* the first that has not run */
    uint32_t spans_count;
    uint32_t spans_capacity;
    struct span *spans;
    struct block **blocks;             /* parallel to the last request's args, if it has_blocks */
    struct long_command *long_command; /* the next request has begun to run; or NULL */
    struct fetch *fetch;   /* cold values for these requests, or NULL: cold/fetching.h */
    struct request *items; /* `own_items`, unless the list has been extended */
    /* For connection_extend_requests(). */
    uint32_t capacity;       /* of `items` */
    size_t extension_bytes;  /* the added requests, on the wire and in parsed form */
    size_t *extension_total; /* the sum that includes extension_bytes; NULL: not extended */
    struct request own_items[REQUESTS_MAX];
};

/* Returns the index after the requests that a worker prefetches or runs at a time. */
static inline uint32_t request_list_batch_end(const struct request_list *list) {
    return list->count - list->next > REQUESTS_MAX ? list->next + REQUESTS_MAX : list->count;
}

enum connection_flag {
    CONNECTION_AUTHENTICATED = 1 << 0,
    CONNECTION_CLOSE_AFTER_REPLY = 1 << 1,
    CONNECTION_MONITOR = 1 << 2,
    CONNECTION_NO_EVICT = 1 << 3,
    CONNECTION_NO_TOUCH = 1 << 4,
    CONNECTION_UNIX = 1 << 5,
    CONNECTION_REPLY_OFF = 1 << 6,
    CONNECTION_REPLY_SKIP_NEXT = 1 << 7,
    CONNECTION_REPLY_SKIP = 1 << 8,
    CONNECTION_PARSE_FAILED =
        1 << 9, /* an error follows the pending requests; nothing is read any more */
    CONNECTION_LOCAL = 1 << 10,       /* the peer is on this machine */
    CONNECTION_INPUT_LEFT = 1 << 11,  /* there may be a complete request in the input */
    CONNECTION_PUSHED = 1 << 12,      /* pushes wait in `deferred` for the command's end */
    CONNECTION_IN_EXEC = 1 << 13,     /* its queued commands run */
    CONNECTION_HAS_WRITTEN = 1 << 14, /* its output answers changes that may not be safe: gate.h */
    CONNECTION_FOLLOWS = 1 << 15,     /* its output may show any change of the worker: gate.h */
    CONNECTION_REPLY_SETTLED = 1 << 16, /* EXEC has taken back what REPLY_OFF and SKIP say */
    CONNECTION_QUORUM = 1 << 17,        /* its output goes through the quorum gate: quorum_gate.h */
    CONNECTION_SHOWS_DATA = 1 << 18,    /* and what the running request answers waits for others */
    CONNECTION_WROTE = 1 << 19,         /* the tick's append will be its last change: WAIT */
    CONNECTION_READS = 1 << 20,         /* what it answers is a read, whatever it has changed */
    CONNECTION_IN_SCRIPT = 1 << 21,     /* a script of its runs */
    CONNECTION_IMPORTS = 1 << 22,       /* it runs scripts of a redis-server: imported_scripts.h */
    CONNECTION_RESTRICTED = 1 << 23,    /* its user has rules that must be checked: login.h */
    CONNECTION_ASKING = 1 << 24,        /* the next command was sent here by ASK */
    CONNECTION_READONLY = 1 << 25,      /* it reads from replicas of a cluster, too */
    CONNECTION_SERVED = 1 << 26, /* its output answers as a primary: the lease is to be checked */
    CONNECTION_WAITED = 1 << 27, /* its next request has been held: waits.h */
    CONNECTION_OPTIMISTIC = 1 << 28, /* a tunnel whose reads will be validated: remote.h */
    CONNECTION_CACHING = 1 << 29,    /* CLIENT CACHING holds for the next command */
    /* The request is this shard's part of a large cross-shard write by a CLIENT RELAXED client. It
     * is marked in the WAL even if this part is small, so that `undo` finds all parts: notes.h. */
    CONNECTION_BULK_SHARE = 1 << 30,
};

/* Its commands run in one go, so none of them can wait. */
#define CONNECTION_IN_GROUP ((unsigned)(CONNECTION_IN_EXEC | CONNECTION_IN_SCRIPT))

/* What a node of a cluster is to a client. The port that the client has chosen decides. */
enum client_face {
    FACE_OWN,        /* `port`, `tls-port`, the unix socket: the node as it is */
    FACE_STANDALONE, /* one standalone primary that has every key */
    FACE_SENTINEL,   /* a Sentinel that watches that primary */
    FACE_TUNNEL,     /* the client of another node's standalone port, at the owner of its keys */
};

/* Takes over the socket of a client that turns out to be a replica: connection_detach(). */
struct detachment {
    /* Takes the transport over, or gets NULL if the client left before. Frees the detachment. Runs
     * on the connection's home. */
    void (*take)(struct detachment *detachment, struct transport *transport);
};

/* What a replica says of itself before its link begins: REPLCONF. */
struct replica_words {
    char address[NETWORK_HOST_BYTES]; /* "": the peer's */
    uint16_t port;                    /* 0: not told */
    bool wants_file;                  /* rdb-only: an RDB file, and nothing else */
    bool without_keys;                /* rdb-filter-only: of all that is in it, no data */
    bool is_valkey;                   /* version: 9 or later */
    bool accepts_stale;               /* capa tarn-stale: a file from a replica without a link */
    bool is_of_cluster;               /* capa tarn-member */
    unsigned features;                /* that it knows: core/store/features.h */
    char nonce[33]; /* of a node of the cluster, and this node's: node_proof.h; "": none */
    char own_nonce[33];
};

/* connection_parts.h defines the parts, and names their owners. */
struct connection {
    /* What travels: the first cache lines, which a worker that runs its requests touches. */
    struct mailbox_node mail;     /* for travelling */
    struct list private_run_link; /* in the queue of its state: connection_state.h */
    struct worker *home;
    struct request_list *requests;
    struct transaction *transaction;     /* NULL until MULTI or WATCH */
    struct subscriptions *subscriptions; /* NULL until the first; see pubsub.h */
    unsigned flags;
    uint32_t database;
    enum client_face face;     /* never changes */
    uint8_t private_run_state; /* enum connection_state */
    /* Of a client that sees one server: remote.h. */
    bool is_diverted; /* its next request needs more than the short check */
    struct reply reply;
    const struct command_entry *last_command;
    const struct user *user; /* login.h */
    uint64_t commands;
    struct schedule_account account;
    struct gather gather;
    struct client_plan plan;
    uint64_t last_change;       /* log position behind the last change of its own */
    struct quorum_gate *quorum; /* NULL until it waits for a quorum; see quorum_gate.h */
    int64_t pin_ticket_us;      /* since when a request with awaits_pins waits */
    struct client_permit permit;
    struct outlet *outlet;   /* with FACE_TUNNEL, else NULL */
    struct tracker *tracker; /* NULL until it takes part in tracking; see trackers.h */
    struct client_standby standby;
    struct client_pacing pacing;
    struct client_replies replies;

    /* What stays at home. */
    alignas(CACHE_LINE_BYTES) struct list link; /* among its home's connections */
    struct list write_link; /* in home's list of those with something to write */
    struct transport transport;
    struct client_watch watch;
    bool is_away;
    bool closes;   /* to be freed when it is at home and the tick's stages are over */
    bool is_gated; /* its output waits for the log, and its requests with it */
    atomic_bool
        has_missed_push; /* a push was deferred since it left home; any worker may read this */
    uint32_t turn;       /* requests parsed since others had their turn */
    uint64_t id;

    /* Set if the connection was accepted beyond maxclients. It is then closed unless it turns out
     * to come from another node: link_candidate.h. Otherwise NULL. */
    struct link_candidate *candidate;
    bool counts_as_blocked; /* while it is suspended: connection_suspend() */

    struct client_input input;
    struct client_output output;
    uint64_t gate; /* log position that the output waits for: gate.h */
    struct push_run push_run;
    struct reply deferred;       /* pushes that arrived while it was busy */
    struct blocked *blocked;     /* its last request waits for others: blocking.h; or NULL */
    struct long_read *long_read; /* what `blocked` waits for, or NULL: long_reads.h */

    /* Session. */
    struct detachment *detachment;       /* who takes the socket once the output is out, or NULL */
    struct replica_words *replica_words; /* or NULL */
    struct forwarder *forwarder;         /* of a client whose requests are forwarded, or NULL */
    struct list monitor_link;
    struct client_origin origin;
    struct client_choices client;
    struct client_maintenance maintenance;
    bool poses_as_replica;      /* of FACE_STANDALONE: the client of a sentinel-replica-port */
    bool has_sentinel_password; /* it has given sentinel-requirepass: sentinel_face.h */
    int64_t last_active_ms;     /* worker.steady_ms */
    struct client_survey survey;
    struct remote_client remote;
    struct delay delay; /* how long the next request has waited, and its timeout: delays.h */

    /* Travels, too. It stands last because a request touches little of it. */
    struct client_waits waits;
};

/* Counts a command of the connection, and leaves it in the trail: waits.h. */
static inline void connection_count_command(struct connection *connection,
                                            const struct command_entry *command) {
    connection->waits.trail.rows[connection->commands++ % WAITS_TRAIL_COMMANDS] =
        (uint16_t)command->number;
}

/* Returns the memory of the connection's unfinished reply. */
static inline size_t long_reads_bytes(const struct connection *connection) {
    return connection->long_read == NULL ? 0 : long_read_bytes(connection->long_read);
}

/* Returns true if the next request is a long command that paused and kept its state. */
static inline bool long_command_has_begun(const struct connection *connection) {
    const struct long_command *command = connection->requests->long_command;
    return command != NULL && command->state != NULL;
}

/* Bytes that are to be sent. */
static inline size_t connection_output_bytes(const struct connection *connection) {
    return connection->output.pieces_bytes + reply_bytes(&connection->reply) -
           connection->output.sent_bytes;
}

/* Returns the request that is running or will run next. It must exist. */
static inline struct request *connection_next_request(const struct connection *connection) {
    ASSERT_IN_TESTS(connection->requests->next < connection->requests->count);
    return &connection->requests->items[connection->requests->next];
}

static inline struct span *request_args(const struct connection *connection,
                                        const struct request *request) {
    return connection->requests->spans + request->args_at;
}

/* The request as a command with its arguments. They stay the request's. */
static inline struct queued_command request_command(const struct connection *connection,
                                                    const struct request *request) {
    return (struct queued_command){
        .command = request->command,
        .args = request_args(connection, request),
        .blocks = request->has_blocks ? connection->requests->blocks : NULL,
        .args_count = request->args_count,
    };
}

/* Whether the client takes the cluster for one server. Such a client may use every database, and
 * keys of several slots in one request. */
static inline bool connection_sees_one_server(const struct connection *connection) {
    return connection->face == FACE_STANDALONE || connection->face == FACE_TUNNEL;
}

/* Whether the client may name the databases that a cluster keeps whole. Tools ask for this at the
 * cluster's own port. */
static inline bool connection_sees_all_databases(const struct connection *connection) {
    return connection_sees_one_server(connection) || connection->client.asks_for_databases;
}

static inline bool connection_in_multi(const struct connection *connection) {
    return connection->transaction != NULL && connection->transaction->is_open;
}

/* Whether the command is KEYS, the only long read that visits the keys of every store. */
static inline bool command_is_keys(const struct command_entry *entry) {
    return entry != NULL && (entry->command->rules & RULE_READS_LONG) != 0 &&
           (entry->command->flags & COMMAND_GATHERS) != 0;
}

/* The request's only key is the first one: first_key, first_slot. */
static inline bool request_has_one_key(const struct request *request) {
    return request->first_key != 0 && request->command->has_one_key;
}

/* Whether the request, whose command is known, joins the queue of MULTI instead of running. */
static inline bool request_is_queued(const struct connection *connection,
                                     const struct request *request) {
    return connection_in_multi(connection) &&
           (request->command->command->rules & RULE_NEVER_QUEUED) == 0;
}

/* Whether the owner has answered the client's EXEC, and the front is still to run its own part. */
static inline bool connection_has_exec_answers(const struct connection *connection) {
    return connection->transaction != NULL && connection->transaction->answers != NULL;
}

/* Whether the connection's queue is part of a cross-shard transaction, so that EXEC is a step. */
static inline bool connection_has_part(const struct connection *connection) {
    return connection->transaction != NULL && UNLIKELY(connection->transaction->is_part);
}

/* Nothing stands behind the request that runs, nor is it one of a transaction. */
static inline bool connection_is_at_last_request(const struct connection *connection) {
    return (connection->flags & CONNECTION_IN_EXEC) == 0 &&
           connection->requests->next + 1 == connection->requests->count &&
           connection->input.parsed == connection->input.length;
}

/* CLIENT REPLY: what the running command answers is not sent. */
static inline bool connection_is_silent(const struct connection *connection) {
    return (connection->flags & (CONNECTION_REPLY_OFF | CONNECTION_REPLY_SKIP)) != 0;
}

#endif
