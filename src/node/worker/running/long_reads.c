#include "node/worker/running/long_reads.h"

#include "base/compare.h"
#include "base/headroom.h"
#include "base/io/clock.h"
#include "core/store/open_reads.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/slots/slot_load.h"
#include "node/worker/state/deadlines.h"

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
const struct read_limits long_reads_tight_limits = READ_LIMITS(STEP_BYTES);

struct waiting_read {
    struct blocked blocked;
    struct connection *connection;
    struct long_read *read;
    atomic_uint *pattern_count; /* of KEYS, in node_counters.keys_patterns; otherwise NULL */
    struct post post;           /* counts `run` in the store of the first key */
    struct slot_run run;        /* its command is NULL until the read has been answered */
};

static bool is_there(const struct connection *, const struct blocked *blocked) {
    return long_read_is_done(((const struct waiting_read *)blocked)->read);
}

/* Appends the reply. The unread replies of a pipeline add up, so their memory is checked too. */
static void answer(struct connection *connection, const struct blocked *blocked) {
    struct waiting_read *waiting = (struct waiting_read *)connection->blocked;
    struct reply *reply = &connection->reply;
    const bool fits = headroom_fits(connection_pieces_memory(connection) + reply_own_bytes(reply));
    const size_t bytes_before = reply_bytes(reply);
    long_read_answer(waiting->read, reply);
    work_budget_add_reply(connection, long_read_bytes(waiting->read));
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
    if (waiting->pattern_count != NULL) {
        atomic_fetch_sub(waiting->pattern_count, 1);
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

/* ---- the share of the work budget ---- */

static const struct long_kind share_kind = {.turn = WORK_TURN_RUN};

/* Returns the long command that has the share of the connection's read. */
static struct long_command *share_of(struct connection *connection) {
    struct long_command *command = connection->requests->long_command;
    if (command == nullptr) {
        command = long_commands_keep(connection, &(struct long_command){.kind = &share_kind});
        command->share.has_large_reply = true;
    }
    return command;
}

bool long_reads_reserve(struct connection *connection, const struct long_read *read) {
    struct long_command *command = share_of(connection);
    if (read != nullptr) {
        /* Any read of the budget's size needs the turn, and a larger estimate may be far off. */
        const size_t bytes = long_read_expected_bytes(read);
        command->expected_bytes = SMALLER(bytes, WORK_BUDGET_BYTES);
    }
    return command->expected_bytes < WORK_BUDGET_FREE_BYTES ||
           work_budget_reserve(command->node, &command->share, command->expected_bytes);
}

/* The waker's functions. Their context is that long command. */
static void wake(void *context) {
    const struct long_command *command = context;
    loop_wake(command->home->loop);
}

static bool admit(void *context, size_t bytes) {
    struct long_command *command = context;
    return work_budget_admit(command->node, &command->share, bytes);
}

static void free_share(void *context) {
    long_commands_drop(context);
}

/* ---- reads ---- */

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
        waiting->pattern_count = node_keys_pattern(worker->node, command->args[1]);
        atomic_fetch_add(waiting->pattern_count, 1);
    }
    struct long_command *share = long_commands_take(connection->requests);
    work_budget_update(worker->node, &share->share, long_read_bytes(waiting->read));
    long_read_detach(
        waiting->read, &connection->reply, mark,
        (struct read_waker){.wake = wake, .admit = admit, .release = free_share, .context = share});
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
    const int64_t end_us = clock_monotonic_us() + TICK_US;
    struct crash_context context;
    crash_context_enter(&context, crash_details_long_reads, worker->node);
    bool has_stepped;
    do {
        has_stepped = open_reads_step(store);
    } while (has_stepped && open_reads_exist(store) && clock_monotonic_us() < end_us);
    crash_context_leave(&context);
    if (!has_stepped) {
        deadlines_add(worker, deadline_us_in(PARKING_CHECK_MS));
    } else if (open_reads_exist(store)) {
        atomic_store(&worker->has_chores, true);
    }
}
