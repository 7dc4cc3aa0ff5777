/* The stop: one worker, the executor, runs calls while all others stand still. It is for what
 * concerns the whole node, and for requests that could not get the locks of their stores. A worker
 * that stands still has appended its effects, and has no lock. There is one stop at a time, and it
 * serves every call that waits for one.
 *
 * A worker that wants a stop queues its connection with stop_wait(); at the end of its tick's
 * stages it calls stop_serve(), which either becomes the executor or stands still for the one there
 * is. With one worker no request needs a stop.
 *
 * A script that has written cannot wait for a stop, since it is half done. It takes over where it
 * stands: stop_take_over(). Then all other workers stand still, an executor that waits for others
 * included. Its request runs afterwards. running/stop_runner.h declares that function.
 *
 * A thread holds the stop while it is the executor and all others stand still, or has taken over.
 * The thread of a node's only worker always holds it. While no worker runs, every thread does.
 */
#ifndef TARN_WORKER_STOP_H
#define TARN_WORKER_STOP_H

#include "base/io/mutex.h"
#include "base/list.h"
#include "core/store/keyspace.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

struct node;
struct worker;
struct connection;

/* A function that waits for a stop of all workers. */
struct visit {
    struct list link;
    void (*run)(void *context);
    void *context;
    bool waits; /* the stop's own */
    bool is_done;
};

struct stop {
    struct mutex mutex;
    pthread_cond_t changed;   /* a stop or a takeover has ended */
    pthread_cond_t halted;    /* for the executor and the taker, which wait for other workers */
    atomic_bool is_wanted;    /* a look at it per tick is all that a stop costs who has none */
    struct list waiting;      /* in CONNECTION_STOP_QUEUED; with the mutex */
    struct list visits;       /* likewise */
    bool is_asked;            /* there is something to serve: stop_ask(); with the mutex */
    struct worker *executor;  /* NULL: no stop is on */
    uint64_t parked_workers;  /* bits of the workers that stand still for it */
    uint64_t gone_workers;    /* bits of those whose thread has ended: they stand still for good */
    uint64_t resting_workers; /* bits of those that wait inside of stop_serve() */
    struct worker *taker;     /* it has taken over, or is about to; or NULL */
    atomic_bool is_taken;     /* the same, for a look without the mutex */
    uint64_t stops;           /* so far */
    atomic_uintptr_t holder;  /* the thread that holds the stop, or 0 */
    atomic_uint started_workers; /* between worker_start() and the end of worker_join() */
};

void stop_init(struct stop *stop);
void stop_destroy(struct stop *stop);

/* The connection's next request runs at the next stop. From here on the connection belongs to the
 * stop, until it comes home. */
void stop_wait(struct node *node, struct connection *connection);

/* Asks for a stop that serves the clients who wait for ready keys (serving.h). */
void stop_ask(struct node *node);

/* Runs the function while all workers stand still, on one of their threads, and waits for its end.
 * For threads that are no workers, while the workers run. */
void stop_visit(struct node *node, void (*run)(void *context), void *context);

/* The same without waiting, from any thread: the visit is the stop's until its function is called,
 * which may post it again. */
void stop_post(struct node *node, struct visit *visit);

/* Some worker takes over, or has done so. Any thread. */
static inline bool stop_is_taken(const struct stop *stop) {
    return atomic_load_explicit(&stop->is_taken, memory_order_acquire);
}

/* Whether the calling thread holds the stop. For assertions: node_is_stopped(). */
bool stop_is_held(const struct stop *stop);
/* The calling thread holds the stop from now on. Only for a visit that lends its stop to another
 * thread and waits: that thread calls this first, and the visit calls it when the wait is over. */
void stop_hold(struct stop *stop);

/* The number of stops so far. Any thread. */
uint64_t stop_count(struct stop *stop);

/* The worker's thread begins. */
void stop_enter(struct worker *worker);
/* The worker's thread ends: no stop waits for it any more. */
void stop_leave(struct worker *worker);

#endif
