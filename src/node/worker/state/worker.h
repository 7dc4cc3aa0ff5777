/* Worker: one thread, one event loop, and connections. It runs their requests in any store that is
 * free (locks.h), and does the housekeeping of one store, its own. tick/tick.h runs its thread.
 *
 * Invariants
 *  1. No reply and no connection leaves a worker before the tick's append.
 *  2. What a tick does is bounded by the TICK_* constants, which tests assert through the counters.
 *  3. Other threads touch a worker only by its mailboxes, or while it stands still. The fields that
 *     belong to its store are for the worker that has locked the store: worker_store() and
 *     worker_store_state() assert that in test builds.
 */
#ifndef TARN_WORKER_WORKER_H
#define TARN_WORKER_WORKER_H

#include "base/histogram.h"
#include "base/io/loop.h"
#include "base/io/mailbox.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/commands/key_tally.h"
#include "core/execute/executor.h"
#include "core/oplog/oplog.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/lease.h"
#include "node/worker/state/node.h"
#include "node/worker/state/parking.h"
#include "node/worker/state/worker_parts.h"

/* Work of one tick: no connection or group is begun beyond these. A command that is itself larger
 * (SORT, a huge MGET) counts as one. */
#define TICK_REQUESTS_MAX 256
#define TICK_COMMANDS_US 500 /* no command begins once the timed ones have taken this long */
#define TICK_READS_MAX 256   /* connections that are read from */
#define TICK_READ_BYTES_MAX ((size_t)128 * 1024)
#define TICK_UNPOLLED_MAX 8 /* ticks without asking the loop, while bytes wait to be read */
#define TICK_WRITES_MAX 256 /* connections that are written to */
/* Large values, which no cache holds, count twice. */
#define TICK_WRITE_BYTES_MAX ((size_t)256 * 1024)
#define TICKS_BEFORE_BULK_MODE 16 /* see worker_is_in_bulk_mode() */
/* A tick runs no further connection once its effects have this size. Large writes that a full log
 * has held would otherwise make one frame, too large for the log's tail. */
#define TICK_FRAME_BYTES ((uint64_t)2 * 1024 * 1024)
#define TICK_ACCEPTS_MAX 64
#define TICK_BURIED_ELEMENTS_MAX 512
#define TICK_EXPIRE_BUCKETS_MAX 512
#define TICK_EVICTIONS_MAX 128 /* keys, or pieces of what was dropped: removal.h */
/* A connection gives way to others once it has run so many, though its input has more: until then
 * its replies are gathered, and leave at once. */
#define TURN_REQUESTS_MAX 128
#define GROUP_CONNECTIONS_MAX 32
#define GROUP_REQUESTS_MAX 64
#define HOUSEKEEPING_PERIOD_MS 100

/* One tick in so many is measured. */
#define TICK_SAMPLE 16

/* Counts what a store does between these two calls as work of the tick. */
static inline void tick_work_enter(struct tick_work *work, const struct store *store) {
    work->buckets -= store->table_steps;
    work->buried -= store->buried_elements;
}

static inline void tick_work_leave(struct tick_work *work, const struct store *store) {
    work->buckets += store->table_steps;
    work->buried += store->buried_elements;
}

/* A message between workers that is not a connection. Freed by `run`'s owner: run frees it. */
struct post {
    struct mailbox_node mail;
    void (*run)(struct worker *worker, struct post *post);
};

/* The worker's state for its store. Only the worker's own thread, or the holder of the stop,
 * begins and ends a loader or a cut. */
struct store_state {
    struct store *replica_names; /* NULL until there are any: replica_expiry.h */
    struct loader *loader;       /* the store's part of node_state.loading, until it is done */
    struct cutting *cutting;     /* the image that the store has a part in, until it is done */
    struct cut *cut;             /* that part, or NULL */
    size_t cut_kept;             /* bytes that only the cut still has, as last said */
    bool cut_holds_writes;       /* some wait for the slot that is half done */
    bool wants_cut_gap;          /* a digest waits for the end of that slot: move_digest.h */
};

/* worker_parts.h defines the parts, and names their owners. */
struct worker {
    struct worker_mail mail;
    struct locks locks;

    /* Read by all workers, and seldom written. */
    alignas(CACHE_LINE_BYTES) struct node *node;
    struct store *private_store;
    uint32_t index;
    struct loop *loop;
    struct store_state private_store_state; /* for the thread that has locked the store */

    /* Written by other workers, too. */
    struct worker_usage usage;
    struct worker_removal removal;
    alignas(CACHE_LINE_BYTES) atomic_bool has_chores; /* worker_ask_chores() */
    atomic_uint keys_reads; /* unfinished KEYS of its own connections: long_reads.h */

    /* The running request. */
    alignas(CACHE_LINE_BYTES) struct executor executor;
    struct random random;
    struct connection *running; /* of this worker, while its requests run here */
    enum hold hold_cause;       /* of the request that was last told to wait */
    uint64_t redacted_args;     /* bits: arguments of the running command that nobody may see */
    size_t expanded_bytes;  /* by the running script or EXEC, since cold/expansion.c has checked */
    int64_t note_from_us;   /* commands this slow reach SLOWLOG, LATENCY and monitors */
    uint32_t hot_countdown; /* commands until one is sampled: hot/hot_keys.h */

    /* Time. */
    int64_t now_ms;    /* of the tick, or of its last command that took long */
    int64_t steady_ms; /* the monotonic clock at the last cron: for times without requests */
    int64_t time_us;   /* what TIME answered in the EXEC or script that runs; 0: it was not asked */
    bool is_late;      /* a command took long since the clock was read */

    /* The conditions of this tick, from which admission derives its activity bits. */
    bool private_may_refuse; /* refusal_is_possible() */
    bool may_hold;           /* log or image may have no room in this tick */
    bool may_expand;         /* the node has had compressed values lately: cold/expansion.h */
    bool may_fetch;          /* the node had cold values at the tick's begin */
    bool log_has_failed;     /* at the tick's begin: nothing new can be appended for now */
    bool is_paused;          /* CLIENT PAUSE is on; then nothing expires */
    bool is_alone;           /* all others stand still for it: worker_is_alone() */
    bool has_leaving;        /* connections or notices wait for the tick's mail */
    struct worker_lease lease;

    /* The tick. */
    struct tick_work work; /* of this one */
    struct schedule schedule;
    struct worker_traffic traffic;
    struct worker_deadlines deadlines;
    struct worker_housekeeping housekeeping;

    /* Connections. */
    struct list connections; /* at home here */
    uint32_t connections_count;
    struct list closing;         /* by link */
    struct list writable;        /* by write_link */
    struct list put_aside;       /* by write_link: writable once a long script has ended: busy.h */
    struct list monitors;        /* by monitor_link */
    struct list quorum_gates;    /* whose replies wait for others: quorum_gate.h */
    struct listeners *listeners; /* worker 0 only: what it accepts from */
    struct worker_queues queues;
    struct worker_spares spares;
    struct worker_client_eviction client_eviction;
    struct worker_overflow overflow;
    struct pubsub *pubsub; /* channels and patterns of this worker's connections */
    struct notices *notices;
    struct forwarding *forwarding; /* NULL until it is needed: node/forwarding/forwarding.h */

    /* Requests that wait. */
    struct parking parking;
    struct worker_serving serving;
    struct worker_pacing pacing;
    struct pin_claims pin_claims;
    struct slow_window slow_window;
    struct fetching *fetching;     /* NULL until a request needs a cold value */
    struct cold_reads *cold_reads; /* NULL until the first read: cold/cold_reads.h */

    /* Services of the store. */
    struct worker_cutting cutting;
    struct worker_compacting compacting;
    struct loop_timer cold_timer; /* for the next step of cold/spilling.h */
    uint64_t drop_due_ms; /* when to look for keys of moved slots; 0: never. moved_slots.h */

    /* The WAL. */
    struct oplog_batch batch; /* effects that are not appended yet */
    struct worker_batch_memory batch_memory;
    struct worker_progress progress;
    struct worker_notes notes;
    struct worker_gate gate;

    struct worker_tick tick; /* last, because its histogram is large */
};

/* Whether the calling thread is the worker's, or holds the stop. For assertions. */
static inline bool worker_may_touch(const struct worker *worker) {
    return locks_is_own_thread(worker) || node_is_stopped(worker->node);
}

/* Runs post->run on that worker's thread. Any thread. */
void worker_post(struct worker *worker, struct post *post);
/* The same, while that worker has locked its own store. */
void worker_post_to_store(struct worker *worker, struct post *post);

/* The same for a post that brings an accepted socket. It runs even while a script is busy. */
void worker_post_newcomer(struct worker *worker, struct post *post);

/* Wakes the worker because its store has work for it. Any thread. */
static inline void worker_ask_chores(struct worker *worker) {
    if (!atomic_exchange(&worker->has_chores, true)) {
        loop_wake(worker->loop);
    }
}

/* Schedules the housekeeping of the worker's store after wait_ms. A running timer keeps its
 * deadline. On the worker's thread. */
void worker_ask_chores_in(struct worker *worker, struct loop_timer *timer, uint64_t wait_ms);

/* The worker's own store. The calling thread, which may be another worker's, has locked it. */
static inline struct store *worker_store(const struct worker *worker) {
    ASSERT_IN_TESTS(locks_is_held(worker->node, worker->index));
    return worker->private_store;
}

/* Likewise. The state belongs to the store, so a const worker does not make it const. */
static inline struct store_state *worker_store_state(const struct worker *worker) {
    ASSERT_IN_TESTS(locks_is_held(worker->node, worker->index));
    return (struct store_state *)(uintptr_t)&worker->private_store_state;
}

/* Whether the worker's store has a part in an image. The worker's own thread needs no lock. */
static inline bool worker_has_cut(const struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    return worker->private_store_state.cut != NULL;
}

/* Whether the worker's store is being loaded. Likewise. */
static inline bool worker_has_loader(const struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    return worker->private_store_state.loader != NULL;
}

/* The worker, or its store, in a set of them. */
static inline uint64_t worker_bit(const struct worker *worker) {
    return UINT64_C(1) << worker->index;
}

/* Runs a stage of the layers above, if the worker has forwarding state. */
static inline void worker_run_remote(struct worker *worker, enum remote_stage stage) {
    if (UNLIKELY(worker->forwarding != NULL)) {
        worker->node->remote->stages[stage](worker);
    }
}

/* No other worker touches anything: they stand still for this one, or there are none. */
static inline bool worker_is_alone(const struct worker *worker) {
    return worker->is_alone || worker->node->worker_count == 1;
}

/* Whether the worker may touch the slot's data now. */
static inline bool worker_has_slot(const struct worker *worker, uint16_t slot) {
    return (worker->locks.usable & node_store_bit(worker->node, slot)) != 0;
}

/* Whether the worker has recently done nothing but send large replies. It then uses longer writes,
 * which need less CPU time per byte, but would delay short requests and housekeeping. */
static inline bool worker_is_in_bulk_mode(const struct worker *worker) {
    return worker->tick.count - worker->tick.last_urgent > TICKS_BEFORE_BULK_MODE;
}

/* True: what else is to be written waits for the next tick. */
static inline bool worker_has_no_writes_left(const struct worker *worker) {
    return worker->work.writes >= TICK_WRITES_MAX ||
           worker->work.written_bytes + worker->work.written_block_bytes >= TICK_WRITE_BYTES_MAX;
}

/* Keys whose time has come are hidden, not deleted; but for a command that writes, which runs here
 * if the replica may be written to. */
static inline bool worker_keeps_expired(const struct worker *worker,
                                        const struct command *command) {
    return (worker->is_paused || worker->log_has_failed || node_is_led(worker->node)) &&
           (command->flags & COMMAND_WRITE) == 0;
}

/* Finds the allocator's counters of the calling thread, which is the worker's. */
static inline void worker_find_thread_memory(struct worker *worker) {
    worker->usage.thread = memory_thread_find();
}

/* Tells other threads how much memory the worker's store takes now. The store must be usable.
 * Writes only what has changed, since all workers read this cache line. */
static inline void worker_publish_heap(struct worker *worker) {
    const struct heap *heap = &worker_store(worker)->heap;
    if (atomic_load_explicit(&worker->usage.heap_bytes, memory_order_relaxed) != heap->used_bytes ||
        atomic_load_explicit(&worker->usage.heap_held_bytes, memory_order_relaxed) !=
            heap->held_bytes) {
        atomic_store_explicit(&worker->usage.heap_bytes, heap->used_bytes, memory_order_relaxed);
        atomic_store_explicit(&worker->usage.heap_held_bytes, heap->held_bytes,
                              memory_order_relaxed);
    }
}

/* Publishes only the size of the store's slabs, if it has changed. */
static inline void worker_publish_held_heap(struct worker *worker) {
    const size_t held_bytes = worker_store(worker)->heap.held_bytes;
    if (atomic_load_explicit(&worker->usage.heap_held_bytes, memory_order_relaxed) != held_bytes) {
        atomic_store(&worker->usage.heap_held_bytes, held_bytes);
    }
}

/* Publishes the memory of the worker's batch, which does not count toward maxmemory. */
static inline void worker_publish_batch(struct worker *worker) {
    atomic_store_explicit(&worker->usage.batch_bytes, oplog_batch_held_bytes(&worker->batch),
                          memory_order_relaxed);
}

/* Publishes the memory of the worker's usable stores, its batch and its thread. On that thread. */
static inline void worker_publish_memory(struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        worker_publish_heap(worker->node->workers[locks_first(left)]);
    }
    worker_publish_batch(worker);
    atomic_store_explicit(&worker->usage.thread_bytes, memory_thread_bytes(&worker->usage.thread),
                          memory_order_relaxed);
}

/* Brackets code that cannot declare its transit memory (connection/transit.h) in advance. Other
 * workers may measure the memory meanwhile. */
static inline void worker_set_undeclared_transit(struct worker *worker, bool is_undeclared) {
    atomic_store_explicit(&worker->usage.has_undeclared_transit, is_undeclared,
                          memory_order_release);
}

/* The time that commands from here on see. */
void worker_read_clock(struct worker *worker);
/* Behind a command that took so long, what comes next in the tick sees a later time. */
#define WORKER_LATE_US 100

/* Sets note_from_us, after the options or the number of monitors have changed. On the worker's
 * thread, or under a stop. */
void worker_configure_notes(struct worker *worker);

/* Returns the size of the notices that are on their way to the worker. Any thread. */
static inline size_t worker_notice_bytes(const struct worker *worker) {
    return atomic_load(&worker->notices->arriving_bytes);
}

/* Whether the connection must log in before it may run commands. */
static inline bool login_is_missing(const struct connection *connection) {
    return (connection->flags & CONNECTION_AUTHENTICATED) == 0 &&
           users_need_login(&node_state(connection->home->node)->users);
}

#endif
