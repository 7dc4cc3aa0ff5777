/* Forwarder: takes the requests of a client at the standalone port to the nodes that run them.
 *
 *   next request -> here: dispatch runs it
 *                -> departing -> [earlier replies have passed the gates] -> a flight -> waiting
 *   waiting -> replies -> next request
 *           -> refused, or a read is lost -> paused -> next request, routed anew
 *           -> a write is lost -> the client gets its earlier replies, and is closed
 *
 * Invariants
 *  1. A request stays in the connection's list until it is answered. So the connection reads
 *     nothing meanwhile, and a request that has not run can be sent again.
 *  2. Requests in a row for one node leave as one flight. The next request begins when all earlier
 *     ones are answered. So a pipeline keeps its order, also through a change of the map.
 *  3. A request runs here directly only if nothing can redirect it, now or while it waits. Any
 *     other request for this node's shard takes a tunnel to this node.
 *
 * Thread: the connection's home. forwarder_take() and forwarder_allows() run on the worker that has
 * the connection.
 */
#ifndef TARN_FORWARDING_FORWARDER_H
#define TARN_FORWARDING_FORWARDER_H

#include "core/transactions/read_stretch.h"
#include "node/forwarding/attempt_queue.h"
#include "node/forwarding/backpressure.h"
#include "node/forwarding/forwarding.h"
#include "node/forwarding/ordering_meter.h"
#include "node/forwarding/written_shards.h"

struct forward_link;
struct inlet;
struct standing;

/* What is known of the client's next request from its earlier tries. */
struct attempt {
    struct attempt_place place;
    struct outage outage;
    struct work_share *share;    /* of a large reply, or NULL: collecting.h */
    size_t discarded_bytes;      /* the estimated size of that reply if it did not fit, or 0 */
    int64_t budget_due_us;       /* monotonic: TIMEOUT of a wait for that share; 0: no wait */
    enum flight_refusal refusal; /* of the last try that did not lack a script */
    bool is_long;                /* with `share`: the request is a long read or a search */
    bool needs_scripts;          /* a node has lacked a script, so each try brings the texts */
    bool needs_pins;             /* a read over shards has seen a key change */
    bool needs_primary;          /* a replica has failed to serve it */
    bool skips_pause;            /* that happened in the last try */
    bool is_withheld;            /* left to admission; after a refusal, all fields are stale */
    bool has_waited;             /* it has blocked at an owner ... */
    int64_t wait_due_ms;         /* ... until this time, monotonic; 0: without end ... */
    struct buffer note;          /* ... and with this call_waiting.note */
    struct buffer marks;         /* ... or, over several shards, with these last ids of streams */
    struct buffer cause;         /* the first error of a command that a forwarded EXEC has queued */
};

/* A client has one from its first forwarded request on, until it has been idle for a while. */
struct forwarder {
    struct list inlets;
    uint32_t inlets_opened;
    uint32_t window_size; /* in requests: window.h */
    bool is_window_full;  /* that pipeline probably continues after the current window */
    struct window_client window;
    struct inlet *blocked_at;        /* the next request waits there, as BLPOP does; or NULL */
    bool is_unblocked;               /* CLIENT UNBLOCK has asked for the end of that wait */
    int64_t due_ms;                  /* monotonic: the end of a pause */
    struct loop_timer timeout_timer; /* of a blocking command: overdue.h */
    struct attempt attempt;
    struct flight_owner owner; /* for flight_note_owner(); a flight can outlast its attempt */
    struct standing *standing; /* standing.h, or NULL */
    bool exec_needs_front;     /* the EXEC in flight has commands for this node, too */
    bool repeats_exec;         /* the front runs its part of an EXEC that the owner has run */
    bool repeats_over_shards;  /* several shards have run that EXEC, unseen by monitors */
    bool is_dismissed;         /* a request has failed, and the client must go: dismissal.h */
    bool delegates_watches;    /* the last WATCH was delegated: delegation.h */
    int64_t delegated_digest;  /* sent with the last delegated request */
    struct stretch_pace pace;
    struct written_shards written;
    int64_t wrote_ms; /* steady_ms of the reply to the last forwarded write */
    struct ordering_meter ordering;
    struct backpressure backpressure;
};

/* Makes the forwarder of a client that has none. */
void forwarder_make(struct connection *connection);

/* As forwarding_take(). The second function tests whether the request may still run here. */
enum remote_outcome forwarder_take(struct worker *worker, struct connection *connection,
                                   struct request *request);
bool forwarder_allows(const struct worker *worker, const struct connection *connection,
                      const struct request *request);
/* Sends the connection's next requests, or lets the connection wait for its gates. */
void forwarder_depart(struct connection *connection);
/* Sends the next request whole to the node that delegation.h has chosen. */
void forwarder_delegate(struct connection *connection, uint16_t node);
/* The connection waits no longer: the worker looks at its next request. */
void forwarder_go_on(struct connection *connection);

/* The client's request waits in this inlet. The client counts as blocked, and may leave. */
void forwarder_block(struct inlet *inlet);

/* How a try of the next request ends. Each lets the connection go on, or pause. */

/* The request has its reply, which begins at the mark. NULL: the worker looks at it again. */
void forwarder_finish(struct connection *connection, const struct reply_mark *mark);
/* Shows the next request, which has run over several shards, to the monitors. A blocking command is
 * shown only for its first try. */
void forwarder_tell_monitors(const struct connection *connection);
/* Answers the request with an error. */
void forwarder_refuse(struct connection *connection, const char *error, bool may_have_run);
/* The client gets its earlier replies, and is closed. is_unknown: a write may have run. */
void forwarder_hang_up(struct connection *connection, bool is_unknown);
/* The request has not run at the node of `link`, which is NULL for a slot without an owner. Routes
 * it anew after a pause, unless it has waited for too long. The client gets its earlier replies
 * meanwhile. */
void forwarder_try_again(struct connection *connection, struct forward_link *link);

/* As forwarder_try_again(), but a request that has waited for too long is left to the caller:
 * false. */
bool forwarder_pause(struct connection *connection, struct forward_link *link);
/* Appends the error for such a request, and a zero. `subject` names what has not run. */
void forwarder_explain(const struct forward_link *link, const char *subject, struct buffer *error);

/* The request has blocked at the owner. The client counts as blocked until forwarder_end_wait(). */
void forwarder_begin_wait(struct inlet *inlet, int64_t timeout_ms, struct span note);
void forwarder_end_wait(struct connection *connection);
/* The next request is over, so what is known of its tries is forgotten. */
void forwarder_end_attempt(struct connection *connection);

/* Whether the client has chosen CLIENT RELAXED, or else the server cluster-relaxed. */
static inline bool connection_is_relaxed(const struct connection *connection) {
    return connection->client.order == ORDER_OF_SERVER
               ? connection->home->node->options->cluster_relaxed
               : connection->client.order == ORDER_RELAXED;
}

/* CLIENT UNBLOCK of a client whose request has blocked on another node. Returns false if an earlier
 * call is ending the wait. May also be called under a stop. */
bool forwarder_unblock(struct connection *connection, bool is_error);

/* Closes idle tunnels, and gives back memory. About once a second. */
void forwarder_sweep(struct connection *connection);
/* Closes the tunnels at once, and frees the forwarding state if there is any. */
void forwarder_free(struct connection *connection);

#endif
