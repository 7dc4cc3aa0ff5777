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
#define SPARE_INPUTS_MAX 64
#define SPARE_LISTS_MAX 64
#define HOUSEKEEPING_PERIOD_MS 100

/* One tick in so many is measured. */
#define TICK_SAMPLE 16

/* What a tick did, and the most that one ever did. */
struct tick_work {
    uint64_t accepts;
    uint64_t requests;
    uint64_t command_us; /* the cost of timed commands: schedule_command_us() */
    uint64_t reads;      /* connections that were read from */
    uint64_t read_bytes;
    uint64_t writes; /* connections that were written to */
    uint64_t written_bytes;
    uint64_t written_block_bytes; /* of those, in writes of large values */
    uint64_t buckets;             /* split, merged, searched for expired keys */
    uint64_t buried;
    uint64_t evictions;
    uint64_t sweeps;       /* steps that compress or spill values: cold/ */
    uint64_t exempt_bytes; /* of writes that did not wait for compression */
    uint64_t cut_bytes;    /* serialised for images, digests and MIGRATE */
};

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

struct worker {
    struct mailbox mailbox;     /* of posts */
    struct mailbox store_posts; /* of posts that need the worker's store */
    struct mailbox travellers;  /* of connections */
    struct mailbox newcomers; /* of posts that bring accepted sockets: they are let in even while a
                                * script runs long */
    struct locks locks;

    /* Read by all workers, and seldom written. */
    _Alignas(CACHE_LINE_BYTES) struct node *node;
    struct store *private_store;
    uint32_t index;
    struct loop *loop;

    /* For the thread that has locked the store. */
    struct store_state private_store_state;
    /* The store's, too, published for all. */
    _Alignas(CACHE_LINE_BYTES) atomic_uint_least64_t heap_bytes; /* its used_bytes */
    atomic_uint_least64_t heap_held_bytes;                       /* its held_bytes */
    atomic_uint_least64_t eviction_best;                         /* 1: not known */
    atomic_bool is_asked_for_room; /* another worker is short of memory: evict here */
    atomic_bool has_passed_over;   /* a waiter that may not write now */
    atomic_bool has_chores;        /* the store needs its worker: worker_ask_chores() */

    _Alignas(CACHE_LINE_BYTES) struct executor executor;
    struct random random;
    struct thread thread;
    struct memory_thread memory; /* the thread's, once it runs */
    bool is_stopping;

    struct list connections; /* at home here */
    uint32_t connections_count;
    struct schedule schedule;
    uint64_t tick_requests_max; /* TICK_REQUESTS_MAX, or more under overload: overload.h */
    struct list read_backlog;   /* the heavy connections of `readable` */
    struct list run_backlog;    /* those of `runnable`, and pipelines that have had a turn */
    bool has_write_backlog;     /* the last write stage found heavy connections */
    /* Queues of connections. Unless another link is named, see connection_state.h. */
    struct list readable;  /* input is there, to be read */
    struct list runnable;  /* requests may be there, to be parsed and run */
    struct list group;     /* parsed together, to run one after the other */
    struct list suspended; /* CLIENT PAUSE */
    struct list blocked;   /* for something that others bring: blocking.h */
    struct list lookers;   /* for what is to be looked for: blocking.h */
    struct list overdue;   /* the time of their wait is over */
    struct list writable;  /* by write_link */
    struct list put_aside; /* by write_link: writable once a long script has ended: busy.h */
    struct list closing;   /* by link */
    struct list leaving[KEYSPACE_STORES_MAX]; /* to be sent to that worker */
    bool has_leaving;
    struct list stopping;       /* to wait for a stop, once the tick is appended */
    struct list gated;          /* by write_link: output that waits for the log: gate.h */
    bool gated_may_go;          /* some of them: the tick had no writes left for them */
    enum hold hold_cause;       /* of the request that was last told to wait */
    atomic_uint keys_reads;     /* unfinished KEYS of its own connections: long_reads.h */
    struct list quorum_gates;   /* whose replies wait for others: quorum_gate.h */
    bool is_late;               /* a command took long since the clock was read */
    bool evicts_on;             /* memory is short, and the next tick shall evict more */
    uint64_t memory_ceiling;    /* while evictions go on: commands may take no more */
    int64_t clients_due_bytes;  /* memory_thread_bytes() at which clients are measured early */
    int64_t clients_step_bytes; /* the growth between two such measurements */
    size_t pushed_bytes;        /* for client_eviction_note_pushes() */
    uint64_t sender_id;         /* the held client that may send on, or 0: connection/overflow.h */
    atomic_size_t spared_bytes; /* the largest unfinished request during an overflow, or 0 */
    bool overflows;             /* at the last review: connection/overflow.h */
    bool may_hold;              /* log or image may have no room in this tick */
    bool may_expand;            /* the node has had compressed values lately: cold/expansion.h */
    bool may_fetch;             /* the node had cold values at the tick's begin */
    bool log_has_failed;        /* at the tick's begin: nothing new can be appended for now */
    bool private_may_refuse;    /* refusal_is_possible() */
    struct oplog_batch batch;   /* effects that are not appended yet */
    size_t batch_allowed_bytes; /* for batch_memory.h; 0 while the checks are off */
    size_t expanded_bytes; /* by the running script or EXEC, since cold/expansion.c has checked */
    bool batch_is_refused; /* a memory check of the current request has failed */
    uint16_t changed_slots[SLOTS]; /* by those effects */
    uint32_t changed_count;
    bool has_changed_all;          /* by an effect of node scope */
    bool group_is_open;            /* the next effect is of the same group as the last one */
    bool group_is_watched;         /* it may need a note: notes.h */
    uint64_t appended;             /* log position that the replies of this worker wait for */
    atomic_bool awaits_log;        /* the log's progress is to wake this worker */
    atomic_bool awaits_quorum;     /* what replicas report likewise */
    uint64_t writes_held;          /* for room in the log, so far */
    atomic_bool awaits_room;       /* room for chunks likewise */
    atomic_bool awaits_chunk;      /* a chunk that is stored likewise: for a write that waits */
    bool cut_waits;                /* for room */
    bool cut_is_idle;              /* the last tick in which it took a step had no requests */
    struct list monitors;          /* by monitor_link */
    struct pubsub *pubsub;         /* channels and patterns of this worker's connections */
    struct notices *notices;       /* what other workers are to be told with the tick's mail */
    struct connection *running;    /* of this worker, while its requests run here */
    struct list served;            /* waiters of other homes, served in this tick: serving.h */
    bool serving_needs_stop;       /* no request runs here until that has served ready keys */
    struct forwarding *forwarding; /* NULL until it is needed: node/forwarding/forwarding.h */
    struct fetching *fetching;     /* NULL until a request needs a cold value */
    struct cold_reads *cold_reads; /* NULL until the first read: cold/cold_reads.h */
    bool is_alone;                 /* all others stand still for it: worker_is_alone() */

    struct worker_pacing pacing;
    struct pin_claims pin_claims;
    struct parking parking;

    /* The changes of the running script, EXEC or large command, for its note: notes.h. */
    struct key_tally group_keys;
    enum databases_change databases_change;
    uint64_t databases_keys;
    uint32_t flushed_database; /* by FLUSHDB; of several, the last one that had keys */
    bool command_is_marked;    /* the running command gets a note of its own ... */
    uint64_t marked_keys;      /* ... with so many keys */

    /* Commands that take so long are told to the slow log, the latency monitor, monitors. */
    int64_t note_from_us;
    uint32_t hot_countdown; /* commands until one is sampled: hot/hot_keys.h */
    uint64_t redacted_args; /* bits: arguments of the running command that nobody may see */
    bool is_paused;         /* CLIENT PAUSE is on; then nothing expires */

    size_t announced_bytes; /* room of large values on their way, given before their bytes came */
    char *spare_inputs[SPARE_INPUTS_MAX];
    uint32_t spare_inputs_count;
    struct list spare_lists;
    uint32_t spare_lists_count;

    /* In a cluster: cluster.h. */
    uint64_t boot_ms;              /* of the tick */
    struct lease lease;            /* at the tick's begin */
    bool lacks_lease;              /* then: requests that need it do not run */
    bool lease_holds;              /* since the tick has run: its answers may leave */
    atomic_uint_least64_t seen_ms; /* boot_ms, for others */

    int64_t now_ms;    /* of the tick, or of its last command that took long */
    int64_t steady_ms; /* the monotonic clock at the last cron: for times without requests */
    int64_t time_us;   /* what TIME answered in the EXEC or script that runs; 0: it was not asked */
    struct clock_check {
        int64_t wall_ms;
        int64_t boot_ms;
        uint64_t position; /* the end of the WAL, or 0 if this node was not writing it */
    } clock_check;         /* the last one: notes_check_clock() */
    struct loop_timer cron;
    struct loop_timer slow_timer; /* wakes it for writes that are slowed: slot_holds.h */
    uint64_t slow_window_ms;      /* boot_ms at which those last ran */
    uint64_t drop_due_ms; /* when to look for keys of moved slots; 0: never. moved_slots.h */
    struct loop_timer removal_timer;    /* wakes the worker for the next piece: removal.h */
    struct loop_timer cold_timer;       /* likewise: cold/spilling.h */
    struct loop_timer compaction_timer; /* likewise: slots/compacting.h */
    size_t grown_bytes; /* allocated in stores that it has released, and not paid for yet */
    struct loop_timer deadline_timer; /* wakes it when something is due: deadlines.h */
    int64_t deadline_us;
    bool deadline_is_over;
    int64_t gated_due_us; /* monotonic: who waits for a log that fails is told */
    bool cron_is_due;
    uint64_t cron_runs;
    bool rests; /* no command came between the last two of them */

    struct tick_work work; /* of this tick */
    struct tick_work work_max;
    struct histogram tick_cpu_ns;
    uint64_t busy_ns;   /* estimated: of the ticks that were measured, times TICK_SAMPLE */
    uint64_t expire_us; /* time that active expiry took */
    uint64_t ticks;
    uint64_t urgent_tick;    /* the last tick with work that a long write would delay */
    uint32_t unpolled_ticks; /* since the loop was asked */
    bool bytes_wait;         /* light connections have more than the last tick could read */
    uint64_t read_bytes;
    uint64_t written_bytes;
    uint64_t reads; /* from sockets */
    uint64_t writes;
    atomic_bool has_large_buffers; /* its clients use much memory: connection/overflow.c */
    /* For client_eviction.h, published where maxmemory-clients sets a limit. */
    atomic_uint_least64_t connections_bytes; /* of all connections that are at home */
    atomic_uint_least64_t evictable_bytes;   /* of the largest that may be evicted */
    /* For node_used_memory() and its like, published per tick. */
    atomic_uint_least64_t batch_bytes;  /* the room of batch, for the log */
    atomic_int_least64_t thread_bytes;  /* memory_thread_bytes() */
    atomic_bool has_undeclared_transit; /* transit.h */
    /* Counters as others may read them at any time: published per housekeeping period. */
    atomic_uint_least64_t commands_seen;
    atomic_uint_least64_t changes_seen;
    atomic_uint_least64_t read_bytes_seen;
    atomic_uint_least64_t written_bytes_seen;
    atomic_uint_least64_t ticks_seen;
    atomic_uint_least64_t busy_us_seen;
    atomic_uint_least64_t client_commands_seen; /* with corrections, as are the next two */
    atomic_uint_least64_t client_read_bytes_seen;
    atomic_uint_least64_t client_written_bytes_seen;
    struct listeners *listeners; /* worker 0 only: what it accepts from */

    struct shared_blocks *shared_blocks; /* the same for all workers: connection/shared_pushes.h */
    atomic_uint_least64_t settled_bytes; /* a decaying peak of the memory outside those blocks */
};

/* Runs post->run on that worker's thread. Any thread. */
void worker_post(struct worker *worker, struct post *post);
/* The same, while that worker has locked its own store. */
void worker_post_to_store(struct worker *worker, struct post *post);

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
    ASSERT_IN_TESTS(node_is_stopped(worker->node) || locks_is_own_thread(worker));
    return worker->private_store_state.cut != NULL;
}

/* Whether the worker's store is being loaded. Likewise. */
static inline bool worker_has_loader(const struct worker *worker) {
    ASSERT_IN_TESTS(node_is_stopped(worker->node) || locks_is_own_thread(worker));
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
    return worker->ticks - worker->urgent_tick > TICKS_BEFORE_BULK_MODE;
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

/* Tells other threads how much memory the worker's store takes now. The store must be usable.
 * Writes only what has changed, since all workers read this cache line. */
static inline void worker_publish_heap(struct worker *worker) {
    const struct heap *heap = &worker_store(worker)->heap;
    if (atomic_load_explicit(&worker->heap_bytes, memory_order_relaxed) != heap->used_bytes ||
        atomic_load_explicit(&worker->heap_held_bytes, memory_order_relaxed) != heap->held_bytes) {
        atomic_store_explicit(&worker->heap_bytes, heap->used_bytes, memory_order_relaxed);
        atomic_store_explicit(&worker->heap_held_bytes, heap->held_bytes, memory_order_relaxed);
    }
}

/* Publishes the memory of the worker's batch, which does not count toward maxmemory. The allocator
 * may have rounded each block up by a quarter. */
static inline void worker_publish_batch(struct worker *worker) {
    const struct oplog_batch *batch = &worker->batch;
    const size_t bytes = batch->bytes.capacity + batch->blocks_bytes + batch->blocks_bytes / 4;
    atomic_store_explicit(&worker->batch_bytes, bytes, memory_order_relaxed);
}

/* Publishes the memory of the worker's usable stores, its batch and its thread. On that thread. */
static inline void worker_publish_memory(struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        worker_publish_heap(worker->node->workers[locks_first(left)]);
    }
    worker_publish_batch(worker);
    atomic_store_explicit(&worker->thread_bytes, memory_thread_bytes(&worker->memory),
                          memory_order_relaxed);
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
