/* Remote: the worker's only interface to request forwarding and cross-shard transactions. Both are
 * layers above node/worker. They call the worker directly, and the worker reaches them in two ways:
 *
 *   struct remote_functions   routes requests, runs tick stages, and receives connection events
 *   struct remote_client      the state that these layers publish in each connection
 *
 * Invariants
 *  1. The functions are called only in a cluster: for a port other than the main one, for an FT
 *     command, or for a worker that has forwarding state. Otherwise node.remote may be NULL.
 *  2. A simple command on a local key makes no call: see remote_is_needless() in run_stage.c.
 *
 * Thread: the worker that has the connection, or the holder of the stop.
 */
#ifndef TARN_WORKER_REMOTE_H
#define TARN_WORKER_REMOTE_H

#include "base/protocol/reply.h"

#include <stdint.h>

struct command_entry;
struct connection;
struct key_digests;
struct request;
struct session;
struct waiter;
struct worker;

/* Precedes a line of MONITOR in a tunnel, where the line travels as a push. */
#define TUNNEL_RAN ">2\r\n+ran\r\n"

/* ---- state in a connection ---- */

/* The work on a request that needs several nodes. node/forwarding/README.md lists the kinds, each
 * of which embeds this structure. A connection has at most one operation, and begins no other
 * request until the operation has ended. Thread: the connection's home. */
struct remote_operation {
    const struct remote_operation_kind *kind;
};

struct remote_operation_kind {
    /* Takes the next step. The connection is in CONNECTION_SENDING, and is moved to the state in
     * which it waits. The operation may end and be freed. */
    void (*advance)(struct connection *connection);
    /* Ends the operation without a reply, and frees it. */
    void (*release)(struct connection *connection);
    /* Whether the operation is deleting the client's own user, and will close the client after the
     * reply. May be NULL. */
    bool (*deletes_user)(const struct connection *connection);
    /* The client has disconnected during a pause. The operation must not retry, and closes the
     * connection when it ends. NULL if the operation never pauses. */
    void (*abandon)(struct connection *connection);
    /* For transactions: whether no shard can have committed yet. */
    bool (*may_abort)(const struct connection *connection);
    /* For transactions: ends steps that have waited too long. Called regularly during a wait. */
    void (*check_timeout)(struct connection *connection, int64_t now_ms);
    /* Every step waits until the client's output has passed the gates, not only the first one. */
    bool awaits_gates;
    /* The operation is a transaction. Its tunnels stay open, and invalidations wait for its end. */
    bool is_transaction;
    /* The operation delivers replies as they arrive, so a slow client may pause its tunnels. */
    bool may_pause;
};

/* The remainder of a blocking command's wait on another node. */
struct remote_wait {
    int64_t timeout_ms; /* 0: no timeout */
    struct buffer note; /* call_waiting.note */
};

/* Zeroed at first. The layers above write the fields and the worker reads them, except as noted. */
struct remote_client {
    /* On the entry node. These fields belong to the connection's home. */
    struct remote_operation *operation; /* or NULL */
    uint32_t settings_number; /* grows whenever user, database or the like may have changed */
    bool is_blocked;          /* the next request has blocked on another node */
    bool holds_output;        /* other nodes have yet to acknowledge a subscription */
    bool is_killed;           /* its own cluster-wide CLIENT KILL has matched it */

    /* In a tunnel. These fields travel with the connection. */
    bool only_counts;            /* PUBLISH counts subscribers, but delivers nothing */
    bool reports_share;          /* the entry node merges the reply with those of other nodes */
    bool skips_slow_log;         /* the entry node logs the whole request instead */
    struct remote_wait *resumed; /* for the next blocking command, which clears it; or NULL */
    struct buffer *messages;     /* the worker adds returned_messages.h here; NULL: none return */
    uint32_t queue_index;        /* set by the worker: the command of EXEC that is running */
    const struct key_digests *copies; /* imported keys that a search omits, or NULL */

    /* Memory, on both sides. These fields travel with the connection. */
    size_t arriving_bytes;  /* taken from links, and not yet a whole reply or request */
    size_t operation_bytes; /* replies and large requests that the operation keeps */
    struct {
        uint64_t bound;       /* for all buffers */
        uint64_t input_bound; /* for the input of a held client */
    } transit;                /* belongs to node/worker/connection/transit.h */

    /* Set by the home worker when it closes the connection because the node's lease has expired. */
    bool has_lost_lease;
};

/* Attaches an operation to a connection that has none. */
void remote_operation_begin(struct connection *connection, struct remote_operation *operation,
                            const struct remote_operation_kind *kind);
/* Detaches the connection's operation. The caller frees the operation. */
void remote_operation_end(struct connection *connection, const struct remote_operation *operation);
/* Replaces the keys that a tunnel's searches omit, and frees the former ones. Accepts NULL. */
void remote_set_copies(struct connection *connection, const struct key_digests *copies);

static inline bool remote_is_in_transaction(const struct remote_client *client) {
    return client->operation != NULL && client->operation->kind->is_transaction;
}

/* ---- the functions of the layers above ---- */

enum remote_outcome {
    REMOTE_RUNS_HERE, /* the worker dispatches the request */
    REMOTE_DONE,      /* the request is complete */
    REMOTE_TAKEN,     /* the request continues later, or on another worker */
};

/* Points in the life of a worker that has forwarding state. */
enum remote_stage {
    REMOTE_RECEIVE, /* each tick, before connections are read */
    REMOTE_DEPART,  /* each tick, after the append and the lease check */
    REMOTE_FLUSH,   /* each tick, after connections are written */
    REMOTE_CRON,    /* each housekeeping period */
    REMOTE_END,     /* at shutdown, before connections are closed; possibly several times */
    REMOTE_FREE,    /* at shutdown, after connections are freed */
    REMOTE_STAGES,
};

enum remote_event_kind {
    REMOTE_CLOSED,          /* the connection is freed or half-closed; may occur twice */
    REMOTE_SWEPT,           /* about once a second: idle resources can be released */
    REMOTE_USER_CHANGED,    /* the connection is getting another user */
    REMOTE_OPTIONS_CHANGED, /* CLIENT TRACKING, MONITOR or RESET has run */
    REMOTE_TOPIC_CHANGED,   /* a subscription begins or ends: `topic` */
    REMOTE_DEMOTED,         /* the node is a replica now, and forgets connection.last_change */
    /* Only in a tunnel. remote_notify() relies on these being last. */
    REMOTE_BLOCKED,  /* the request has blocked */
    REMOTE_ANSWERED, /* admission or the end of a wait has replied, maybe with a redirect: `mark` */
    REMOTE_WOKEN,    /* the receiver takes over a `waiter` that keeps its places in the queues */
};

struct remote_event {
    enum remote_event_kind kind;
    union {
        struct {
            struct span name;
            unsigned kind; /* enum pubsub_kind */
            bool is_added;
        } topic;
        struct reply_mark mark;
        struct waiter *waiter;
    };
};

/* Describes the step of a cross-shard transaction that a tunnel runs in place of EXEC. */
struct remote_step {
    struct span transaction; /* its ID if the step commits it on this shard, else empty */
    bool needs_admission;    /* is admitted like any EXEC. Later steps are never refused */
    bool will_pin;           /* takes slot locks */
    bool runs_queue;         /* executes the queued commands */
    bool writes_records;     /* may write to the WAL, whatever is queued */
    bool is_running;         /* is being executed now */
    bool runs_part;          /* is running a queue that PIN has admitted */
};

struct remote_functions {
    /* Decides where the connection's next request runs. With REMOTE_TAKEN, and only then, the
     * connection has been moved out of CONNECTION_RUNNING. */
    enum remote_outcome (*route)(struct worker *worker, struct connection *connection,
                                 struct request *request);
    /* Decides again after the request has waited for a stop. Does not move the connection. With
     * REMOTE_TAKEN, the worker sends the connection home, where route() is called again. */
    enum remote_outcome (*route_stopped)(struct worker *worker, struct connection *connection,
                                         const struct request *request);
    void (*stages[REMOTE_STAGES])(struct worker *worker);
    void (*notify)(struct connection *connection, const struct remote_event *event);
    /* CLIENT UNBLOCK of a client with `is_blocked`. Returns false if the wait is already ending. */
    bool (*unblock)(struct connection *connection, bool is_error);
    /* Whether MONITOR omits the command, because another node shows it. */
    bool (*hides_command)(const struct connection *connection, const struct command_entry *entry);

    /* Steps of cross-shard transactions. Only for tunnels. */
    struct remote_step (*describe_step)(const struct connection *connection);
    /* The stores (bits) that the step needs in addition to those of its queue and watched keys. */
    uint64_t (*step_stores)(const struct connection *connection);
    /* Whether a step is running that holds the lock of the slot. */
    bool (*step_has_slot)(const struct connection *connection, uint16_t slot);
    void (*run_step)(struct session *session);

    /* With CONNECTION_OPTIMISTIC: called before a request is dispatched, and when its reply is
     * complete. The second function may replace the reply. */
    void (*begin_read)(struct worker *worker, struct connection *connection);
    void (*end_read)(struct worker *worker, struct connection *connection, struct reply_mark mark);
};

/* ---- for the worker ---- */

/* Reports an event of a tunnel or a client of the standalone port, or REMOTE_SWEPT of a Sentinel
 * client. Of other connections, only those that have forwarded report their sweep and close. */
void remote_notify(struct connection *connection, const struct remote_event *event);
/* Reports REMOTE_ANSWERED. A separate function keeps the event off the stack of dispatch. */
void remote_notify_answer(struct connection *connection, struct reply_mark mark);

/* Describes the connection's current step. All fields are false if it has never had a step. */
struct remote_step remote_step_of(const struct connection *connection);

#endif
