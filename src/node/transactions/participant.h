/* Participant: a shard's side of transactions over shards, in one tunnel. It runs the steps of
 * step_words.h. Each step is an EXEC, so it has the locks of its stores and passes the gates.
 * core/transactions/participation.h makes the decisions.
 *
 *   pin -> [look ...] -> run
 *                     -> decide -> keep
 *                     -> prepare -> keep -> commit
 *
 * Invariants
 *  1. PIN does all of EXEC's admission. The later steps wait for a busy script, and for a pause of
 *     this node alone. They are refused only where the node may not serve as a primary.
 *  2. A pin ends with its tunnel, at `unpin`, when the shard's epoch changes, when another shard
 *     asks for its decision, or after cluster-node-timeout without a step. A record's pins end only
 *     with the record. A front that has been silent for so long gets no further pin.
 *  3. A part runs at the time of its pin, and in one group with its record's deletion, or with its
 *     decision.
 *
 * Thread: the worker that has the connection, unless a function says otherwise.
 */
#ifndef TARN_TRANSACTIONS_PARTICIPANT_H
#define TARN_TRANSACTIONS_PARTICIPANT_H

#include "core/transactions/participation.h"
#include "node/forwarding/forwarding.h"
#include "node/transactions/part_rights.h"
#include "node/transactions/step_words.h"

/* For so long the waiters behind a wait over several shards let that wait's front go first. */
#define PARTICIPANT_PLACES_MS 1000

struct waiter;

/* An outlet has one from its first step on. */
struct participant {
    bool uses_watches;         /* the part has the client's own watched keys */
    struct transaction *aside; /* else these, or NULL */
    enum step step;            /* that the next EXEC runs */
    struct buffer first;       /* its arguments */
    struct buffer second;
    const struct command_entry *origin; /* the client's command if PIN has named it, or NULL */

    struct participation core;
    struct part_rights rights;
    struct buffer scripts; /* texts from the queue of PIN, if another queue has replaced that one */
    int64_t stepped_ms;    /* monotonic: the last step */
    /* Home writes this, also while PIN waits on another worker. */
    atomic_bool has_silent_front;

    bool is_stepping; /* a step runs now */
    bool is_running;  /* its queue runs now, under a pin */

    struct waiter *woken; /* carry-await, which keeps its places in the queues; or NULL */
    int64_t woken_ms;     /* monotonic */

    /* Of `keep`. */
    bool awaits_reports; /* replicas have been asked to report at once, for the tunnel's life */
    const struct oplog *kept_log;
    uint64_t kept_position;
    struct list link; /* in forwarding.participants. Home's */
    struct connection *connection;
};

/* ---- the words, at home ---- */

/* Begins an empty queue. If slots are locked, the previous queue's scripts remain available. */
void participant_begin_part(struct connection *connection, bool uses_watches);
/* Acts on the word `as`. */
void participant_take_user(struct connection *connection, struct span argument);
/* Adds a command to the part. Any worker. */
void participant_queue(struct connection *connection, const struct request *request);
/* Notes the step, and turns its request into EXEC. False: the word makes no sense. */
bool participant_take_step(struct connection *connection, struct request *request);
/* Turns the word carry-await into the command of that name. */
void participant_take_await(struct connection *connection, struct request *request);
/* Takes over the waiter of a carry-await that has been answered. The waiter keeps its places until
 * the tunnel's next transaction has ended, and for at most PARTICIPANT_PLACES_MS. */
void participant_keep_places(struct connection *connection, struct waiter *waiter);
enum participant_keeping { PARTICIPANT_KEPT, PARTICIPANT_WAITS, PARTICIPANT_NOT_PRIMARY };
/* `keep`. While the answer is WAITS, the worker is woken when it may be another one. */
enum participant_keeping participant_keep(struct connection *connection);
/* The tunnel is freed. */
void participant_free(struct connection *connection);
/* Ends the pins of this worker's tunnels that have had no step for too long, or whose front is
 * silent. Gives up the places that have been kept for too long. */
void participants_cron(struct forwarding *forwarding);

/* ---- for the steps ---- */

/* `unpin`. Ends the transaction in this tunnel: its queue, its watched keys, its pin, and the
 * places that were kept for it. */
void participant_finish(struct worker *worker, struct connection *connection);
/* Returns the map as the pure steps see it. The result points into the map. */
struct step_topology participant_topology(const struct map *map);

static inline const struct map_shard *participant_shard(const struct node *node) {
    const struct cluster *cluster = node->cluster;
    return &cluster->map->shards[cluster->map->nodes[cluster->myself].shard];
}

/* ---- EXEC of a part ---- */

/* The stores (bits) that the step needs beside those of its queue and watched keys. */
uint64_t participant_stores(const struct connection *connection);
/* Runs the step, in place of EXEC. */
void participant_run(struct session *session);
/* Whether the connection runs a part of a two-phase commit whose outcome is "commit". */
bool participant_runs_commit(const struct connection *connection);
/* Whether the slot is one of the part that the connection runs. */
bool participant_has_slot(const struct connection *connection, uint16_t slot);

#endif
