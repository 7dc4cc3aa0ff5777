/* Worker parts: the state that each part of node/worker keeps in a worker.
 *
 * Any file may read a part. Only its owner changes it, which tests/structure checks. The owner's
 * header states the part's invariants. The fields belong to the worker's thread, or to the holder
 * of the stop, unless they are atomic.
 */
#ifndef TARN_WORKER_WORKER_PARTS_H
#define TARN_WORKER_WORKER_PARTS_H

#include "base/histogram.h"
#include "base/io/loop.h"
#include "base/io/mailbox.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "core/commands/call.h"
#include "core/commands/key_tally.h"
#include "core/store/keyspace.h"
#include "node/worker/state/lease.h"

#define SPARE_INPUTS_MAX 64
#define SPARE_LISTS_MAX 64

/* The work of one tick, or the maximum over all ticks. */
struct tick_work {
    uint64_t accepts;
    uint64_t requests;
    uint64_t command_us; /* the cost of timed commands: schedule_command_us() */
    uint64_t reads;      /* connections that were read from */
    uint64_t read_bytes;
    uint64_t writes; /* connections that were written to */
    uint64_t written_bytes;
    uint64_t written_block_bytes; /* of those, in writes of large values */
    uint64_t expire_us;           /* time that active expiry took */
    uint64_t buckets;             /* split, merged, searched for expired keys */
    uint64_t buried;
    uint64_t evictions;
    uint64_t sweeps;       /* steps that compress or spill values: cold/ */
    uint64_t exempt_bytes; /* of writes that did not wait for compression */
    uint64_t cut_bytes;    /* serialised for images, digests and MIGRATE */
};

#define PACING_HEAVY_BYTES ((uint64_t)64 * 1024)

/* A round lasts until a tick starts without parked heavy writes, because all are being retried.
 * Owner: write_pacing. */
struct worker_pacing {
    /* Ticks check the backlog once worker.gate.appended reaches this offset. */
    uint64_t check_position;
    uint64_t held_bytes;      /* the size of the writes that were held in this round */
    uint64_t last_held_bytes; /* the same for the previous round, during the first tick */
    uint64_t log_bytes;       /* the size of the round's first write that waits for the WAL, or 0 */
    bool awaits_sync;         /* only a sync can admit that write */
    uint32_t lagging_members; /* the quorum for which a write was held in this round, or 0 */
    uint64_t quorum_bytes;    /* the size of the first such write */
    uint32_t ignored_members; /* the quorum that rule 4 ignores, or 0 */
    uint64_t due_position;    /* the earliest of the round's writes */
    int64_t quorum_due_us;    /* likewise */
    uint64_t writes_held;     /* for the WAL, since startup */
};

/* The slots that a worker's parked requests wait for, so it can renew their marks without a
 * retry. Owner: pin_waits. */
struct pin_claims {
    struct buffer claims; /* an array of struct claim */
    int64_t due_us;       /* of the next renewal */
};

/* The notices that the worker sends to other workers, and receives from them. Owner: notices. */
struct notices {
    struct notices_post *posts[KEYSPACE_STORES_MAX]; /* by target; NULL: nothing to tell */
    bool has_closed;                                 /* some of them are closed */
    /* The sending workers write the remaining fields. */
    struct mailbox arrivals;
    atomic_size_t arriving_bytes; /* collected for it, not arrived */
    atomic_uint lost;             /* bits: kinds it was not told of */
};

/* The mailboxes through which other threads reach the worker. Owner: worker, mail. */
struct worker_mail {
    struct mailbox posts;
    struct mailbox store_posts; /* posts that need the worker's store */
    struct mailbox travellers;  /* connections */
    struct mailbox newcomers;   /* posts that bring accepted sockets */
};

/* The queues of connections, which connection_state.h explains. Only connection_transition()
 * changes them. Owner: connection_state. */
struct worker_queues {
    struct list readable;
    struct list read_backlog; /* the heavy connections of `readable` */
    struct list runnable;
    struct list run_backlog; /* those of `runnable`, and pipelines that have had a turn */
    struct list group;
    struct list suspended;
    struct list blocked;
    struct list lookers;  /* wait for a job, which each tick tests */
    struct list awaiting; /* wait for the WAL or for replicas */
    struct list overdue;
    struct list stopping;
    struct list leaving[KEYSPACE_STORES_MAX]; /* by the worker that they go to */
};

/* The worker's memory, published for node_used_memory() and its like. Owner: worker,
 * batch_memory. */
struct worker_usage {
    /* Written by the worker that has locked the store. */
    alignas(CACHE_LINE_BYTES) atomic_uint_least64_t heap_bytes;
    atomic_uint_least64_t heap_held_bytes;
    alignas(CACHE_LINE_BYTES) atomic_uint_least64_t batch_bytes; /* the memory of the batch */
    atomic_int_least64_t thread_bytes;                           /* memory_thread_bytes() */
    atomic_bool has_undeclared_transit;
    struct memory_thread thread; /* valid once the thread runs */
};

/* The log records of one request, or of one expired or evicted key. */
struct record_group {
    bool is_open;    /* the next record joins the last one */
    bool is_watched; /* it may need a change note */
};

/* Changes that are not in the WAL yet, and replies that wait for it. Owner: gate. */
struct worker_gate {
    struct record_group group;
    bool has_changed_all; /* the batch has a record of node scope */
    bool may_go;          /* some of `gated` may leave, but the tick had no writes left */
    uint32_t changed_count;
    uint64_t appended;             /* the log position that this worker's replies wait for */
    struct list gated;             /* connections, by write_link */
    int64_t due_us;                /* monotonic: when they get the error of a failing WAL */
    uint16_t changed_slots[SLOTS]; /* by the records of the batch */
};

/* Wake-ups by the WAL and by replicas. Owner: progress. */
struct worker_progress {
    atomic_bool awaits_log;
    atomic_bool awaits_quorum;
    atomic_bool has_advanced; /* since the last progress_begin_tick() */
    bool is_new;              /* the result of that call */
    uint64_t safe_position;   /* of the WAL at that call */
};

/* The limit on the log records of the running request. Owner: batch_memory. */
struct worker_batch_memory {
    size_t allowed_bytes; /* 0 while the checks are off */
    bool is_refused;      /* a check of this request has failed */
};

/* A reading of both clocks. */
struct clock_check {
    int64_t wall_ms;
    int64_t boot_ms;
    uint64_t position; /* the end of the WAL, or 0 if this node was not writing it */
};

/* The changes of the running script, EXEC or large command, for its note. Owner: notes. */
struct worker_notes {
    struct key_tally group_keys;
    enum databases_change databases_change;
    uint64_t databases_keys;
    uint32_t flushed_database;      /* by FLUSHDB; of several, the last one that had keys */
    bool command_is_marked;         /* the running command gets a note of its own ... */
    uint64_t marked_keys;           /* ... with so many keys */
    struct clock_check clock_check; /* the last one */
};

/* The measurements for maxmemory-clients. Owner: client_eviction. */
struct worker_client_eviction {
    int64_t due_bytes;   /* the memory_thread_bytes() at which clients are measured early */
    int64_t step_bytes;  /* the growth between two such measurements */
    size_t pushed_bytes; /* since the last measurement */
    atomic_uint_least64_t connections_bytes; /* of all connections that are at home */
    atomic_uint_least64_t evictable_bytes;   /* of the largest one that may be evicted */
};

/* Client buffers beyond maxmemory. Owner: overflow. */
struct worker_overflow {
    bool is_on;                    /* at the last review */
    atomic_bool has_large_buffers; /* the worker's clients use much memory */
    uint64_t sender_id;            /* the held client that may continue to send, or 0 */
    atomic_size_t spared_bytes;    /* the largest unfinished request during an overflow, or 0 */
    atomic_uint_least64_t settled_bytes; /* a decaying peak of the memory without shared pushes */
};

/* Buffers that connections borrow. Owner: connection_input, parsing. */
struct worker_spares {
    size_t announced_bytes; /* allocated for large arguments that have not arrived yet */
    /* About the size of the standard input buffers, lent or spare. They do not count toward
     * maxmemory, because every request that waits keeps one, however short it is. */
    atomic_size_t inputs_bytes;
    uint32_t inputs_count;
    uint32_t lists_count;
    struct list lists;
    char *inputs[SPARE_INPUTS_MAX];
};

/* Totals for INFO. Owner: connection_input, connection_output, tick. */
struct worker_traffic {
    uint64_t reads;
    uint64_t writes;
    uint64_t read_bytes; /* without those of the current tick, like the next field */
    uint64_t written_bytes;
};

/* Eviction and expiry. Owner: removal. */
struct worker_removal {
    /* Written by the worker that has locked the store. */
    alignas(CACHE_LINE_BYTES) atomic_uint_least64_t eviction_best; /* core/store/eviction_offer.h */
    atomic_bool is_asked_for_room;            /* by another worker, which is short of memory */
    alignas(CACHE_LINE_BYTES) bool evicts_on; /* the next tick must evict more */
    uint64_t memory_ceiling; /* while evictions continue, commands may use no more */
    struct loop_timer timer; /* for the next step of expiry */
    atomic_uint_least64_t
        count; /* of the deletions by this worker, which are no client's changes */
};

/* The worker's share in taking a snapshot. Owner: cutting. */
struct worker_cutting {
    atomic_bool awaits_room;  /* free memory for chunks is to wake the worker */
    atomic_bool awaits_chunk; /* a stored chunk is to wake the worker, for a write that waits */
    bool waits;               /* for that memory */
    bool is_idle;             /* the last tick with a step had no requests */
};

/* The worker's share in compaction. Owner: compacting. */
struct worker_compacting {
    size_t grown_bytes;      /* allocated in stores that it has released, and not paid for yet */
    struct loop_timer timer; /* for the next step */
};

/* Blocked commands whose keys are ready. Owner: serving. */
struct worker_serving {
    atomic_bool has_passed_over; /* a command in the worker's store could not write */
    bool needs_stop;             /* no request runs here until a stop has served the ready keys */
    struct list served;          /* waiters of other workers, served in this tick */
};

/* The window in which slowed writes run. Owner: slot_holds. */
struct slow_window {
    uint64_t opened_ms;      /* lease.boot_ms */
    struct loop_timer timer; /* for the next one */
};

/* The lease of a cluster's primary, as this tick sees it. Owner: cluster. */
struct worker_lease {
    uint64_t boot_ms;              /* the machine's clock at the start of the tick */
    struct lease begun;            /* at that time */
    bool is_lacking;               /* at that time: requests that need a lease do not run */
    bool holds;                    /* after the tick has run: its replies may leave */
    atomic_uint_least64_t seen_ms; /* boot_ms, for other threads */
};

/* Owner: deadlines. */
struct worker_deadlines {
    struct loop_timer timer;
    int64_t due_us; /* of the timer */
    bool is_over;   /* the timer has fired before this tick */
};

/* The periodic work, and the counters that it publishes for other threads. Owner: housekeeping. */
struct worker_housekeeping {
    struct loop_timer cron;
    bool is_due;
    bool rests; /* no command came between the last two periods */
    uint64_t runs;
    atomic_uint_least64_t commands_seen;
    atomic_uint_least64_t changes_seen;
    atomic_uint_least64_t read_bytes_seen;
    atomic_uint_least64_t written_bytes_seen;
    atomic_uint_least64_t ticks_seen;
    atomic_uint_least64_t busy_us_seen;
    atomic_uint_least64_t client_commands_seen; /* with corrections, as are the next two */
    atomic_uint_least64_t client_read_bytes_seen;
    atomic_uint_least64_t client_written_bytes_seen;
};

/* The thread, and what lasts from one tick to the next. Owner: tick. */
struct worker_tick {
    uint64_t count;
    uint64_t last_urgent;    /* the last tick with work that a long write would delay */
    uint64_t requests_max;   /* TICK_REQUESTS_MAX, or more under overload: overload.h */
    uint32_t unpolled_count; /* ticks since the loop was polled */
    bool bytes_wait;         /* light connections have more than the last tick could read */
    bool has_write_backlog;  /* the last write stage found heavy connections */
    bool is_stopping;
    uint64_t busy_ns;   /* estimated from the ticks that were measured */
    uint64_t expire_us; /* the sum of tick_work.expire_us */
    struct tick_work work_max;
    struct thread thread;
    struct histogram cpu_ns;
};

#endif
