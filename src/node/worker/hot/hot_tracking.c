#include "node/worker/hot/hot_tracking.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/hot/hot_keys.h"

#include <sys/resource.h>

/* "$", and CR LF behind both the length and the bytes. */
#define BULK_FRAME_BYTES 5
/* "*" and CR LF. */
#define ARRAY_FRAME_BYTES 3

struct hot_counts {
    alignas(CACHE_LINE_BYTES) struct hot_sums sums[HOT_METRICS];
    struct top_keys *keys[HOT_METRICS]; /* NULL: the metric is not tracked */
    int64_t own_us;                     /* that counting has taken */
};

/* ---- begin and end ---- */

static int64_t ms_of(struct timeval time) {
    return (int64_t)time.tv_sec * 1000 + time.tv_usec / 1000;
}

static struct hot_times times_now(void) {
    struct rusage usage = {0};
    getrusage(RUSAGE_SELF, &usage);
    return (struct hot_times){
        .steady_ms = clock_monotonic_us() / 1000,
        .user_ms = ms_of(usage.ru_utime),
        .system_ms = ms_of(usage.ru_stime),
    };
}

void hot_tracking_begin(struct node *node, const struct hot_plan *plan) {
    hot_tracking_free(node);
    struct hot_tracking *tracking = memory_alloc_zeroed(sizeof(*tracking));
    tracking->plan = *plan;
    atomic_init(&tracking->is_active, true);
    tracking->began_wall_ms = clock_wall_ms();
    tracking->began = times_now();
    tracking->counts =
        memory_alloc_aligned(CACHE_LINE_BYTES, node->worker_count * sizeof(*tracking->counts));
    node_state_writable(node)->hot_tracking = tracking;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        tracking->counts[i] = (struct hot_counts){.keys = {NULL}};
        for (size_t metric = 0; metric < HOT_METRICS; metric++) {
            if (plan->tracks[metric]) {
                tracking->counts[i].keys[metric] =
                    top_keys_new(HOT_TRACKING_ROWS, HOT_TRACKING_NAME_BYTES_MAX);
            }
        }
        hot_tracking_configure(node->workers[i]);
        hot_keys_configure(node->workers[i]);
    }
}

void hot_tracking_end(struct node *node) {
    node_state(node)->hot_tracking->ended = times_now();
    atomic_store(&node_state(node)->hot_tracking->is_active, false);
}

void hot_tracking_expire(struct node *node) {
    const struct hot_tracking *tracking = node_state(node)->hot_tracking;
    if (hot_tracking_is_active(node) && tracking->plan.duration_ms != 0 &&
        clock_monotonic_us() / 1000 - tracking->began.steady_ms >= tracking->plan.duration_ms) {
        hot_tracking_end(node);
    }
}

void hot_tracking_configure(struct worker *worker) {
    const struct worker_options *options = worker->node->options;
    const int64_t slower_than_us = options->slowlog_log_slower_than;
    worker->executor.times_all = options->latency_monitor_threshold > 0 ||
                                 hot_tracking_is_active(worker->node) ||
                                 (slower_than_us >= 0 && slower_than_us < EXECUTOR_EXACT_BELOW_US);
}

void hot_tracking_cron(struct worker *worker) {
    if (worker->index == 0) {
        hot_tracking_expire(worker->node);
    }
    if (worker->executor.times_all) {
        hot_tracking_configure(worker); /* The run that asked for it may have ended. */
    }
}

void hot_tracking_free(struct node *node) {
    struct hot_tracking *tracking = node_state(node)->hot_tracking;
    if (tracking == NULL) {
        return;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        for (size_t metric = 0; metric < HOT_METRICS; metric++) {
            top_keys_free(tracking->counts[i].keys[metric]);
        }
    }
    memory_free(tracking->counts);
    memory_free(tracking);
    node_state_writable(node)->hot_tracking = NULL;
}

/* ---- counting ---- */

/* The bytes of the request in RESP, and of its reply with the large values in it. */
static uint64_t net_bytes(const struct hot_run *run) {
    const struct queued_command *command = run->command;
    const struct reply *reply = &run->connection->reply;
    uint64_t bytes = ARRAY_FRAME_BYTES + number_decimal_length(command->args_count);
    for (uint32_t i = 0; i < command->args_count; i++) {
        const size_t length = command->args[i].length;
        bytes += BULK_FRAME_BYTES + number_decimal_length((int64_t)length) + length;
    }
    for (uint32_t i = reply->blocks_count; i > 0 && reply->blocks[i - 1].at > run->reply_at; i--) {
        bytes += reply->blocks[i - 1].length;
    }
    return bytes +
           (reply->buffer.length > run->reply_at ? reply->buffer.length - run->reply_at : 0);
}

/* Divides the cost among the keys. HOTKEYS GET names no databases, so all count as one. */
static void charge(struct top_keys *top, uint64_t cost, const struct top_key *keys, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct top_key key = keys[i];
        key.database = 0;
        key.count = (double)cost / (double)count;
        top_keys_add(top, &key);
    }
}

void hot_tracking_note(struct worker *worker, const struct hot_run *run, const struct top_key *keys,
                       size_t count) {
    if (count == 0 || (run->connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        return;
    }
    const struct hot_plan *plan = &node_state(worker->node)->hot_tracking->plan;
    struct hot_counts *counts = &node_state(worker->node)->hot_tracking->counts[worker->index];
    const int64_t began_us = clock_monotonic_us();
    const uint64_t costs[HOT_METRICS] = {
        [HOT_CPU_US] = (uint64_t)run->duration_us,
        [HOT_NET_BYTES] = net_bytes(run),
    };
    const bool is_selected = !plan->has_slots || slot_set_has(&plan->slots, keys[0].slot);
    const bool is_sampled =
        is_selected && random_below(&worker->random, (uint64_t)plan->ratio) == 0;
    for (size_t metric = 0; metric < HOT_METRICS; metric++) {
        struct hot_sums *sums = &counts->sums[metric];
        sums->all += costs[metric];
        sums->selected += is_selected ? costs[metric] : 0;
        sums->sampled += is_sampled ? costs[metric] : 0;
        if (is_sampled && counts->keys[metric] != NULL) {
            charge(counts->keys[metric], costs[metric], keys, count);
        }
    }
    counts->own_us += clock_monotonic_us() - began_us;
}

/* ---- results ---- */

struct hot_times hot_tracking_times(const struct hot_tracking *tracking) {
    const struct hot_times end = atomic_load(&tracking->is_active) ? times_now() : tracking->ended;
    return (struct hot_times){
        .steady_ms = end.steady_ms - tracking->began.steady_ms,
        .user_ms = end.user_ms - tracking->began.user_ms,
        .system_ms = end.system_ms - tracking->began.system_ms,
    };
}

struct hot_sums hot_tracking_sums(const struct node *node, enum hot_metric metric) {
    struct hot_sums total = {0};
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct hot_sums *sums = &node_state(node)->hot_tracking->counts[i].sums[metric];
        total.all += sums->all;
        total.selected += sums->selected;
        total.sampled += sums->sampled;
    }
    return total;
}

int64_t hot_tracking_own_us(const struct node *node) {
    int64_t total_us = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        total_us += node_state(node)->hot_tracking->counts[i].own_us;
    }
    return total_us;
}

struct top_keys *hot_tracking_keys(const struct node *node, enum hot_metric metric) {
    struct top_keys *all =
        top_keys_new(HOT_TRACKING_ROWS * node->worker_count, HOT_TRACKING_NAME_BYTES_MAX);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        top_keys_merge(all, node_state(node)->hot_tracking->counts[i].keys[metric]);
    }
    return all;
}
