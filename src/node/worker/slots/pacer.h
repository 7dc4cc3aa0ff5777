/* Pacer: makes saves, RDB files, full syncs and slot migrations keep to the node's CPU budget
 * (core/snapshot/cpu_budget.h). It reads the clocks and the cgroup, and shares the budget between
 * threads. node/snapshot/README.md has the design.
 *
 * Work is charged in slices of about PACER_SLICE_US, in one of two ways:
 *
 *   a thread of its own   calls pacer_pause() often, and sleeps there after each slice
 *   an event loop         puts each step between pacer_step_begin() and pacer_step_end(), and
 *                         begins no step while pacer_is_pausing()
 *
 * While no requests arrive, these functions read no clock. A NULL pacer never paces.
 *
 * Lifecycle: pacer_new() before the workers run, pacer_free() after all threads have ended.
 * Threads: any, unless noted. A struct pacer_account belongs to one thread.
 */
#ifndef TARN_WORKER_PACER_H
#define TARN_WORKER_PACER_H

#include "core/snapshot/cpu_budget.h"
#include "node/worker/state/worker.h"

/* A slice ends with the piece of work that reaches this time. */
#define PACER_SLICE_US 750
/* How often an event loop without a timer of its own looks whether its pause is over. */
#define PACER_POLL_MS 2

struct pacer;

/* The current slice of one thread. Zeroed at first, except for the pacer. */
struct pacer_account {
    struct pacer *pacer;
    int64_t began_us;     /* of the running step or slice; 0: none is measured */
    int64_t began_cpu_ns; /* likewise */
    uint64_t switches;    /* the thread's context switches at the start of the slice */
    int64_t used_ns;      /* by the finished steps of the slice */
    int64_t resume_us;    /* when steps resume, or the probes of a thread; 0: now */
};

/* CGROUP_ROOT is as in base/io/control_group.h, and is borrowed. */
struct pacer *pacer_new(const struct node *node, const char *cgroup_root);
void pacer_free(struct pacer *pacer);

/* ---- the work ---- */

/* Whether background work has to keep to the budget now. */
bool pacer_applies(const struct pacer *pacer);
/* Ends the account's slice if it is long enough, and then sleeps. The caller must hold no lock. The
 * argument is a struct pacer_account, so that this function can be a callback. Returns
 * pacer_applies(). */
bool pacer_pause(void *account);

/* A step that runs during the account's pause is not charged, and counts as other work. Otherwise
 * log records, which never wait, could use up the floor and extend the pause indefinitely. */
void pacer_step_begin(struct pacer_account *account);
/* Charges the slice if it is complete. With IS_BAD_MOMENT, the slice may get twice as long. */
void pacer_step_end(struct pacer_account *account, bool is_bad_moment);
/* Whether the slice is complete, so that the next step should end at a good moment. */
bool pacer_slice_is_over(const struct pacer_account *account);
/* Whether the next step must wait. The caller asks again at resume_us, or soon after. */
bool pacer_is_pausing(struct pacer_account *account);
/* The account for all steps of this worker, or NULL without a pacer. On the worker's thread. */
struct pacer_account *pacer_account_of(const struct worker *worker);

/* ---- what decides the budget ---- */

/* Notes whether the worker has served requests. On its thread, once per period of housekeeping. */
void pacer_count_requests(const struct worker *worker);
/* Whether requests have arrived recently. Those of monitoring tools do not count. */
bool pacer_has_requests(const struct pacer *pacer);
/* Reports that a wait with this deadline has just ended. A late wake-up shrinks the budget. */
void pacer_note_wake_up(struct pacer *pacer, int64_t due_us);
/* Reports the memory that the running snapshot capture holds, and its limit. */
void pacer_set_snapshot_memory(struct pacer *pacer, size_t bytes, size_t bytes_max);
/* Replaces all other exemptions, and adapts the budget. By worker 0, once per period. */
void pacer_review(struct pacer *pacer, unsigned exemptions);

struct pacer_status {
    const char *state; /* "paced", or the name of an exemption */
    uint32_t share;    /* in thousandths of a core */
    uint64_t slices;   /* that were charged while the budget applied */
    uint64_t paused_us;
    uint64_t slowdowns;
};

struct pacer_status pacer_status(struct pacer *pacer);

#endif
