/* Hot tracking: one run of HOTKEYS START. While it is active, every command with keys is timed, and
 * its time and its bytes count for its keys in equal parts. The commands of a script count as the
 * script, for the keys that it declares.
 *
 * Each worker counts in tables of its own, without a lock. node_state.hot_tracking is set, read as
 * a whole and freed under a stop. Worker 0 ends a run whose duration is over.
 */
#ifndef TARN_WORKER_HOT_TRACKING_H
#define TARN_WORKER_HOT_TRACKING_H

#include "core/store/slot_set.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/state/node.h"

#define HOT_TRACKING_COUNT_DEFAULT 10
#define HOT_TRACKING_COUNT_MAX 64
#define HOT_TRACKING_ROWS 512
#define HOT_TRACKING_NAME_BYTES_MAX 512

enum hot_metric { HOT_CPU_US, HOT_NET_BYTES, HOT_METRICS };

/* The arguments of HOTKEYS START. */
struct hot_plan {
    bool tracks[HOT_METRICS];
    int64_t count;       /* of keys to answer */
    int64_t duration_ms; /* 0: until HOTKEYS STOP */
    int64_t ratio;       /* one command in so many counts for its keys */
    bool has_slots;      /* only keys of `slots` count */
    struct slot_set slots;
};

/* The total cost of commands with keys, by one metric. */
struct hot_sums {
    uint64_t all;
    uint64_t selected; /* in the plan's slots */
    uint64_t sampled;  /* of those, what has counted for keys */
};

/* Clocks of the process. */
struct hot_times {
    int64_t steady_ms;
    int64_t user_ms;
    int64_t system_ms;
};

struct hot_tracking {
    struct hot_plan plan;
    atomic_bool is_active;
    int64_t began_wall_ms;
    struct hot_times began;
    struct hot_times ended;
    struct hot_counts *counts; /* one for each worker */
};

static inline bool hot_tracking_is_active(const struct node *node) {
    return node_state(node)->hot_tracking != NULL &&
           atomic_load_explicit(&node_state(node)->hot_tracking->is_active, memory_order_relaxed);
}

/* ---- under a stop ---- */

/* Replaces the last run's results. */
void hot_tracking_begin(struct node *node, const struct hot_plan *plan);
/* Ends the active run. Its results stay. */
void hot_tracking_end(struct node *node);
/* Ends the run if it is active and its duration is over. */
void hot_tracking_expire(struct node *node);
void hot_tracking_free(struct node *node);

/* How much time the run has taken, up to now or to its end. */
struct hot_times hot_tracking_times(const struct hot_tracking *tracking);
struct hot_sums hot_tracking_sums(const struct node *node, enum hot_metric metric);
/* The time that the counting itself has taken. */
int64_t hot_tracking_own_us(const struct node *node);
/* The keys of all workers, by a metric of the plan. The caller frees the table. */
struct top_keys *hot_tracking_keys(const struct node *node, enum hot_metric metric);

/* ---- on a worker's thread, from hot_keys.c ---- */

/* The count of each key tells how many of the command's keys it stands for. */
void hot_tracking_note(struct worker *worker, const struct hot_run *run, const struct top_key *keys,
                       size_t count);
void hot_tracking_cron(struct worker *worker);

/* Makes the worker time every command while HOTKEYS or the options need that, and otherwise only a
 * sample. On the worker's thread, or under a stop. */
void hot_tracking_configure(struct worker *worker);

#endif
