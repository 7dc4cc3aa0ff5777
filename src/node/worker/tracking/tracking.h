/* Tracking: tells clients which keys to drop from their caches. docs/tracking.md has the promises.
 *
 *   a read looks a key up -> the store notes the reader (core/store/tracked_keys.h)
 *   an effect on the key  -> the store forgets the key, and its readers are told (invalidation.h)
 *                         -> clients with BCAST are told (broadcast.h)
 *
 * Invariants
 *  1. A reader is noted while the store is held for its read. So each later change finds it.
 *  2. A key is never forgotten without telling its readers, unless none of them is connected.
 *  3. A write's invalidations are on their way to other workers before its store is released. A
 *     worker takes them in after it has read requests. So a request that was sent after the write's
 *     reply is answered behind the invalidation.
 *  4. A tracking client's request runs only when the stores of its keys are locked and all earlier
 *     invalidations are in its output. So a reply that shows a write follows the invalidations of
 *     earlier writes.
 *
 * trackers.h has the clients' options, tracking_commands.h the commands that set them. freshness.h
 * invalidates all caches of a node that is cut off.
 */
#ifndef TARN_WORKER_TRACKING_H
#define TARN_WORKER_TRACKING_H

#include "core/store/slot_set.h"
#include "node/worker/state/trackers.h"

/* Keys of one store that a tick invalidates for the limits or for lost slots, and keys that it
 * frees after a flush. */
#define TICK_TRACKED_KEYS_MAX 1024

struct effect_record;

/* Has the calls of all workers report reads and changes. Under a stop of all workers. */
void tracking_observe(const struct node *node);

/* The id under which the keys of this command are noted, or 0. As in Redis, only read-only commands
 * count. CLIENT CACHING turns the rule of OPTIN and OPTOUT around. A part of a transaction over
 * shards that runs at its own front reads under the client's id, so the client is told only
 * once. */
static inline uint64_t tracking_reader(const struct connection *connection,
                                       const struct command *command) {
    const struct tracker *tracker = tracker_if_on(connection);
    if (LIKELY(tracker == NULL) || (command->flags & COMMAND_READONLY) == 0 ||
        command->keys[0].flags == 0) {
        return 0;
    }
    const bool is_exception = (connection->flags & CONNECTION_CACHING) != 0;
    const unsigned excluded = TRACKER_BCAST | (is_exception ? TRACKER_OPTOUT : TRACKER_OPTIN);
    if ((tracker->modes & excluded) != 0) {
        return 0;
    }
    return remote_step_of(connection).is_running ? tracker->author_id : tracker->id;
}

/* Whether the client must receive the invalidations of earlier writes before each reply. As in
 * Redis, clients that use BCAST or REDIRECT have no such guarantee. */
static inline bool tracking_is_ordered(const struct connection *connection) {
    const struct tracker *tracker = tracker_if_on(connection);
    return tracker != NULL && (tracker->modes & TRACKER_BCAST) == 0 && tracker->redirect_id == 0;
}

/* Whether an invalidation may be waiting at the home of a connection that is on another worker.
 * Call this after locking the stores of its request. */
bool tracking_may_have_missed(const struct connection *connection);
/* Moves all pending invalidations to the output of a tracking client, before its request runs under
 * a stop of all workers. */
void tracking_catch_up(struct connection *connection);

/* A request has been answered. CLIENT CACHING holds for one command or transaction, and through
 * other CLIENT commands. */
void tracking_end_request(struct connection *connection);
/* A blocked command has been answered, at home. A read that another write has served was not noted,
 * so its client is told at once not to keep the reply. */
void tracking_end_wait(struct connection *connection, const struct queued_command *command,
                       uint64_t reader);

/* ---- writes of blocked commands ---- */

/* A blocked command runs without its connection, possibly on another worker. Its client must still
 * get the reply before the invalidations of the command's own writes, or none with NOLOOP. */
struct tracked_wait {
    uint64_t author;    /* the client that NOLOOP spares, or 0 */
    uint64_t reader;    /* the client whose invalidations are postponed, or 0 */
    struct buffer keys; /* the postponed keys, each preceded by its length as a varint */
};

/* Returns the state for a command that blocks now. The caller frees its `keys`. */
struct tracked_wait tracking_wait_of(const struct connection *connection);
/* Attributes the worker's next writes to this blocked command, or to none if `wait` is NULL. */
void tracking_set_wait(const struct worker *worker, struct tracked_wait *wait);
/* Sends the postponed invalidations: after the reply, or when the command continues to wait. */
void tracking_send_postponed(struct worker *worker, struct tracked_wait *wait);

/* ---- changes that no call makes ---- */

/* The worker has applied an effect of the primary's log to the store. An effect of node scope is
 * reported for each store. */
void tracking_applied(struct worker *worker, struct store *store,
                      const struct effect_record *record);
/* An image has replaced the slot. The worker holds its store. */
void tracking_slot_replaced(struct worker *worker, uint16_t slot);
/* From now on, keys of these slots may change on another node. Under a stop of all workers. */
void tracking_slots_lost(const struct node *node, const struct slot_set *slots);
/* The same for all slots, and BCAST drops everything: another node has become the primary, or this
 * node may not hear of changes any more. */
void tracking_role_lost(const struct node *node);
/* Any key may have changed: all clients drop everything. Under a stop of all workers. */
void tracking_flushed(const struct node *node);

/* ---- the tick ---- */

/* Pushes all invalidations that are due at this worker. A tick calls it after it has read requests,
 * before it writes replies, and after its housekeeping. */
void tracking_deliver(struct worker *worker);
/* Housekeeping of a store that the worker holds: the limits of the table, and lost slots. */
void tracking_step(struct worker *worker, struct store *store);

#endif
