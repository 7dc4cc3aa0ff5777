/* Waiter: a data command that waits for a key (core/commands/wait.h).
 *
 *   run -> [nothing there] -> queues -> [a key is ready] -> run again -> the reply goes home
 *                               \-> [due | CLIENT UNBLOCK | slot or role goes | client leaves]
 *
 * It stands in the queue of each of its keys, in the key's store. Queues are served in
 * the order of arrival (serving.h). Its connection waits at home (blocking.h).
 *
 * Invariants
 *  1. `state` tells who has the waiter. Whoever changes it from WAITER_WAITS is the only one that
 *     runs the command, or that ends it: so one waiter takes one thing, in however many stores its
 *     keys are.
 *  2. The worker that ends it removes it from all queues, by a post for stores it has not locked.
 *  3. It is freed when its connection and all owners of its keys have let go of it.
 *  4. Time alone can make a command ready: XREADGROUP CLAIM. Each run that goes on waiting says
 *     when to run again. Then the timer at home asks the owners of its keys to serve it.
 *  5. A wait over several shards takes nothing itself: its answer tells the front to come for the
 *     element (node/transactions/awaiting.h). Until then the waiter keeps its places in the queues,
 *     and no waiter behind these places is served. In a stream, this holds back only the
 *     cross-shard readers of the same consumer group.
 */
#ifndef TARN_WORKER_WAITER_H
#define TARN_WORKER_WAITER_H

#include "core/commands/wait.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/tracking/tracking.h"

enum waiter_state {
    WAITER_WAITS,
    WAITER_RUNS,
    WAITER_RUNS_ONCE_MORE, /* another of its keys became ready meanwhile */
    WAITER_IS_LEFT,        /* its client has gone, but it stays queued until the close */
    WAITER_IS_OVER,
};

/* A place in the queue of one key. */
struct waiter_key {
    struct watch_place place;
    struct waiter *waiter;
    uint64_t group_hash; /* call_wait.group_hash */
    uint32_t argument;
    uint16_t slot;
};

struct waiter {
    struct blocked blocked;
    struct connection *connection; /* home's; NULL: it has gone */
    struct worker *home;
    atomic_int state; /* enum waiter_state */
    atomic_uint holders;
    const struct user *user;
    uint32_t database;
    bool no_touch;
    bool is_tls;                 /* the connection is: a redirect names the port for that */
    enum value_type type;        /* of a value that makes a key ready */
    uint64_t owners;             /* bits: stores in whose queues it stands */
    uint64_t others;             /* stores of the other keys that the command needs */
    struct call_waiting waiting; /* of who runs it */
    atomic_llong look_us;        /* when it is to run again without a change, or DEADLINE_NEVER */
    atomic_bool may_keep_places; /* invariant 5 holds for this waiter */
    atomic_bool keeps_places;    /* the waiter has been answered, and is still in its queues */

    /* What the last run answered: of who runs it, then home's. */
    struct post post; /* takes it home */
    struct list link; /* in the worker's list of those that were served */
    struct reply reply;
    uint64_t gate;        /* log position that the reply waits for; 0: behind home's next append */
    struct denial denial; /* the user may no longer run it: node/worker/access/permission.h */
    struct tracked_wait tracked;
    bool is_served;
    bool is_answered; /* home has given the reply to the connection */
    bool has_written;
    bool has_lease; /* of a primary, when the tick had run; else home checks it */

    uint32_t keys_count;
    struct waiter_key keys[];
};

/* The command that runs waits, as it said. The stores of its keys are usable for `worker`.
 * Takes over waiting->note. False: no memory, and nothing has changed. */
bool waiter_begin(struct worker *worker, struct connection *connection,
                  const struct queued_command *command, struct call_waiting *waiting);

/* The call_waiting.note of a blocked command. Empty if the command waits for no key. */
struct span waiter_note(const struct blocked *blocked);

/* True: the caller runs it, and calls waiter_go_on() or waiter_end() then. False: somebody else
 * does, or it is over. */
bool waiter_take(struct waiter *waiter);
/* It waits on. */
void waiter_go_on(struct worker *worker, struct waiter *waiter);
/* It has been answered. False: its client has left meanwhile. Otherwise waiter_give() is to be
 * called at home. */
bool waiter_end(struct worker *worker, struct waiter *waiter);
/* Gives the answer to the connection, if it is still there. On its home's thread. */
void waiter_give(struct waiter *waiter);
/* Removes an answered waiter from its queues, so that the next waiters are served. Releases the
 * caller's reference. `is_late` means that the front has not fetched the element in time. The other
 * waiters of these queues then may not keep their places: each waiter of a frozen front would
 * block the queue again. Any thread. */
void waiter_give_up_places(struct waiter *waiter, bool is_late);

#endif
