#include "node/worker/running/long_reads.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "core/store/open_reads.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/transit.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/slots/slot_load.h"

/* No step begins once the reads of a store have run this long in one tick. */
#define TICK_US 250

/* The sizes are just below size classes of the allocator, because the last element exceeds them. */
#define AT_ONCE_BYTES ((size_t)496 * 1024)
#define STEP_BYTES ((size_t)60 * 1024)
#define READ_LIMITS(at_once_bytes)                                                                 \
    {                                                                                              \
        .at_once = {.elements = 4096, .bytes = (at_once_bytes)},                                   \
        .step = {.elements = 1024, .bytes = STEP_BYTES}, .clock_us = clock_monotonic_us            \
    }

const struct read_limits long_reads_limits = READ_LIMITS(AT_ONCE_BYTES);

/* A read waits with what it has read at once. During an overflow, only so many get the normal
 * limits. */
#define NORMAL_READS_MAX 16
static const struct read_limits tight_limits = READ_LIMITS(STEP_BYTES);

const struct read_limits *long_reads_overflow_limits(const struct connection *connection) {
    const bool is_crowded =
        atomic_load(&connection->home->node->counters.long_reads) >= NORMAL_READS_MAX;
    return is_crowded && overflow_applies_to(connection) ? &tight_limits : &long_reads_limits;
}

struct waiting_read {
    struct blocked blocked;
    struct connection *connection;
    struct long_read *read;
    struct post post;    /* counts `run` in the store of the first key */
    struct slot_run run; /* its command is NULL until the read has been answered */
};

/* Whether the reply is complete. Meanwhile, it may be declared as memory in transit. */
static bool is_there(const struct connection *connection, const struct blocked *blocked) {
    const struct waiting_read *waiting = (const struct waiting_read *)blocked;
    if (transit_covers_replies(connection)) {
        transit_declare_any(waiting->connection, long_reads_limits.at_once.bytes);
    }
    return long_read_is_done(waiting->read);
}

/* Appends the reply. The unread replies of a pipeline add up, so their memory is checked too. */
static void answer(struct connection *connection, const struct blocked *blocked) {
    struct waiting_read *waiting = (struct waiting_read *)connection->blocked;
    struct reply *reply = &connection->reply;
    const bool fits = headroom_fits(connection_pieces_memory(connection) + reply_own_bytes(reply));
    const size_t bytes_before = reply_bytes(reply);
    long_read_answer(waiting->read, reply);
    if (!fits) {
        reply_cut(reply);
    }
    connection->long_read = NULL;
    waiting->run = (struct slot_run){.command = &blocked->command,
                                     .database = connection->database,
                                     .written_bytes = reply_bytes(reply) - bytes_before,
                                     .is_timed = true,
                                     .duration_us = long_read_add_time(waiting->read, 0),
                                     .weight = 1};
}

static void count_load(struct worker *worker, struct post *post) {
    struct waiting_read *waiting = LIST_ENTRY(post, struct waiting_read, post);
    slot_load_count(worker, &waiting->run);
    blocking_free(&waiting->blocked);
}

/* Ends the wait. In a cluster, an answered command is then counted for its slot. */
static void release(struct blocked *blocked) {
    struct waiting_read *waiting = (struct waiting_read *)blocked;
    const struct node *node = waiting->connection->home->node;
    const struct queued_command *command = waiting->run.command;
    uint32_t key;
    waiting->connection->long_read = NULL;
    long_read_release(waiting->read);
    atomic_fetch_sub(&waiting->connection->home->node->counters.long_reads, 1);
    if (command_is_keys(blocked->command.command)) {
        const unsigned count = atomic_fetch_sub(&waiting->connection->home->keys_reads, 1);
        ASSERT(count > 0);
        parking_wake(node, HOLD_KEYS_READ);
    }
    if (node->slot_loads == NULL || command == NULL || command->args_count == 0 ||
        command_keys(command->command->command, command->args, command->args_count, &key, 1) < 1) {
        blocking_free(blocked);
        return;
    }
    waiting->post.run = count_load;
    worker_post_to_store(node->workers[node->keyspace->owners[slot_of_key(command->args[key])]],
                         &waiting->post);
}

static const struct blocking_kind kind = {
    .is_job = true, .is_there = is_there, .answer = answer, .release = release};

static void wake(void *loop) {
    loop_wake(loop);
}

void long_reads_begin(struct worker *worker, struct connection *connection,
                      const struct queued_command *command, struct reply_mark mark) {
    struct waiting_read *waiting = memory_alloc_zeroed(sizeof(*waiting));
    waiting->blocked.kind = &kind;
    waiting->connection = connection;
    waiting->read = connection->long_read;
    if (!queued_command_copy(&waiting->blocked.command, command)) {
        /* Only statistics miss the arguments. */
        waiting->blocked.command = (struct queued_command){.command = command->command};
    }
    if (command_is_keys(command->command)) {
        atomic_fetch_add(&connection->home->keys_reads, 1);
    }
    atomic_fetch_add(&worker->node->counters.long_reads, 1);
    long_read_detach(waiting->read, &connection->reply, mark,
                     (struct read_waker){.wake = wake,
                                         .context = connection->home->loop,
                                         .wants_progress = transit_covers_replies(connection)});
    blocking_begin(connection, &waiting->blocked);
    long_reads_schedule(worker);
}

void long_reads_schedule(const struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        struct worker *owner = worker->node->workers[locks_first(left)];
        if (open_reads_exist(worker_store(owner))) {
            worker_ask_chores(owner);
        }
    }
}

void long_reads_step(struct worker *worker) {
    struct store *store = worker_store(worker);
    if (store->reads_are_paused || large_replies_pause_reads(worker)) {
        return;
    }
    const int64_t end_us = clock_monotonic_us() + TICK_US;
    struct crash_context context;
    crash_context_enter(&context, crash_details_long_reads, worker->node);
    do {
        if (worker->overflow.is_on) {
            open_reads_step_oldest(store);
        } else {
            open_reads_step(store);
        }
    } while (open_reads_exist(store) && clock_monotonic_us() < end_us);
    crash_context_leave(&context);
    if (open_reads_exist(store)) {
        atomic_store(&worker->has_chores, true);
    }
}

void long_reads_pause(const struct worker *worker, bool is_paused) {
    ASSERT(node_is_stopped(worker->node));
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        worker_store(worker->node->workers[i])->reads_are_paused = is_paused;
    }
    long_reads_schedule(worker);
}
