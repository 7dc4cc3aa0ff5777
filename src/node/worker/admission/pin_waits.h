/* Pin waits: which slots a request needs, and its wait while a transaction over shards has pinned
 * one of them (core/store/pins.h).
 *
 *  1. A request waits for all of its slots at once, and holds nothing meanwhile.
 *  2. A request that waits marks its slots with its ticket, the time at which it began to wait. No
 *     younger transaction pins a marked slot. So nothing starves.
 *  3. A mark lapses unless it is renewed, which a worker does for its parked requests. So a request
 *     that goes elsewhere, or whose client leaves, need not take its marks back.
 *  4. A request that has waited for cluster-forward-timeout gets an error. That happens only while
 *     the shard that decides a transaction is down.
 *  5. A request that may use any slot (script_needs.h) waits until the shard has no slot locks, and
 *     marks the whole shard. It then runs in a stop, so that no PIN can overtake it. It sets no
 *     such mark while a part is orphaned, because one stuck transaction would then stop all others.
 *     A script that only reads stops waiting once a part is stuck, because it cannot be left half
 *     done. It fails only if it reaches a locked slot.
 *  6. PIN takes the write token, so no slot is locked while a script that has written is running.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_PIN_WAITS_H
#define TARN_WORKER_PIN_WAITS_H

#include "base/buffer.h"
#include "core/store/pins.h"

#define PIN_WAITS_LOOK_MS 5  /* the interval at which waits are checked and marks are renewed */
#define PIN_WAITS_MARK_MS 25 /* a mark lapses after this time */

#define PIN_WAITS_STUCK_MS 1000 /* a prepared part counts as stuck at this age */

#define PIN_TIMEOUT_MS_MIN 1000

#define PIN_WAITS_TOO_LONG                                                                         \
    "PINNED The keys are locked by a cross-shard transaction whose deciding shard is not "         \
    "responding. See CLUSTER TRANSACTIONS"

struct connection;
struct node;
struct queued_command;
struct request;
struct slot_set;
struct worker;

/* Calls `visit` with each slot that a transaction over shards pins for the connection's queue and
 * watched keys. A slot may come several times. */
void pin_waits_each_slot(const struct connection *connection,
                         void (*visit)(void *context, uint16_t slot), void *context);

/* Each field is true if it applies to any slot that pin_waits_each_slot() visits. */
struct pin_slots {
    bool is_held;    /* a slot migration holds its writes */
    bool is_marked;  /* CLUSTER SETSLOT has marked it, or its release is pending */
    bool has_anchor; /* it is SLOT_ANCHOR */
};
struct pin_slots pin_waits_check_slots(const struct connection *connection);

enum pin_wait { PIN_WAIT_NONE, PIN_WAIT_GOES_ON, PIN_WAIT_IS_TOO_LONG };

/* Whether the request must wait. `will_pin`: it is a PIN, which also waits behind older marks. */
enum pin_wait pin_waits_admit(struct worker *worker, struct connection *connection,
                              const struct request *request, bool will_pin);
/* Renews the marks of the worker's parked requests if that is due. Returns true if the requests
 * must be retried instead, because one has left, has timed out, or may be able to run. */
bool pin_waits_review(struct worker *worker);
/* Whether another worker has locked a slot that the running request needs, since its admission. The
 * caller holds the write token, so no further slot can be locked. */
bool pin_waits_is_overtaken(struct worker *worker, const struct connection *connection);
/* Whether a job that removes keys from these slots must wait. `ticket_us` is the monotonic time of
 * its first attempt. The job repeats the call every PIN_WAITS_LOOK_MS, with its stores locked. */
enum pin_wait pin_waits_admit_job(const struct node *node, const struct slot_set *slots,
                                  int64_t ticket_us);
/* Whether a command that cannot wait needs a pinned slot that is not the connection's own: a
 * command of a script, or a blocked one. `connection` is NULL for the latter. */
bool pin_waits_bar(const struct node *node, const struct connection *connection, uint32_t database,
                   const struct queued_command *command);
/* Pins have ended: wakes the requests that wait. Any thread. */
void pin_waits_wake(const struct node *node);

#endif
