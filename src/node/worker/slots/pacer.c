#include "node/worker/slots/pacer.h"

#include "base/io/clock.h"
#include "base/io/control_group.h"
#include "base/io/mutex_ranks.h"
#include "base/io/processors.h"
#include "base/memory.h"
#include "base/units.h"

#include <time.h>

/* A thread that loses this much time has met a quota, or competes with requests for a core. */
#define STALL_US 3000
/* Within the budget, a thread still takes a short sleep after this much CPU time. That shows
 * whether it wakes late, and frees its core for a worker. A sleep after every slice makes a save
 * much slower on a virtual machine, and sched_yield() starves a nice thread on a busy one. */
#define PROBE_PERIOD_NS 1500000
#define PROBE_US 50
#define PROBE_REST_US 50000 /* without probes, after a late wake-up */
/* A sleeping thread looks for exemptions this often. */
#define SLEEP_US_MAX 10000
/* Requests count as arriving for this long. */
#define REQUESTS_MEMORY_US 300000
/* Commands that use no key count only from this many per period on, unlike the polls of INFO. */
#define KEYLESS_COMMANDS_MIN 100

static_assert(CONTROL_GROUP_CORE == CPU_BUDGET_CORE, "quotas and budgets have the same unit");

/* Only the worker's thread uses its part. */
struct worker_part {
    alignas(CACHE_LINE_BYTES) struct pacer_account account;
    uint64_t commands;       /* at the last count */
    uint64_t keyed_commands; /* likewise */
};

struct pacer {
    const struct node *node;
    const char *cgroup_root;
    atomic_uint exemptions;
    atomic_bool is_memory_short;     /* for CPU_EXEMPT_SNAPSHOT_MEMORY */
    atomic_int_least64_t request_us; /* when requests were last counted; 0: never */

    struct mutex mutex; /* of the next two fields */
    struct cpu_budget budget;
    uint64_t slices;

    /* Worker 0's, as of the last review. */
    int64_t reviewed_us; /* 0: there were no requests */
    int64_t process_cpu_us;
    uint32_t capacity;
    bool knows_throttles; /* that review has read the cgroup */
    uint64_t throttles;

    struct worker_part workers[];
};

/* Reads the capacity of the process. Returns whether the cgroup was throttled since the previous
 * period. */
static bool read_cgroup(struct pacer *pacer) {
    struct group_cpu group;
    if (!control_group_cpu(pacer->cgroup_root, &group)) {
        pacer->knows_throttles = false;
        return false;
    }
    const uint32_t cores = processors_allowed() * CPU_BUDGET_CORE;
    const bool was_throttled = pacer->knows_throttles && group.throttles > pacer->throttles;
    pacer->capacity = group.quota < cores ? group.quota : cores;
    pacer->throttles = group.throttles;
    pacer->knows_throttles = true;
    return was_throttled;
}

struct pacer *pacer_new(const struct node *node, const char *cgroup_root) {
    const size_t bytes = sizeof(struct pacer) + node->worker_count * sizeof(struct worker_part);
    struct pacer *pacer = memory_alloc_aligned(CACHE_LINE_BYTES, bytes);
    memset(pacer, 0, bytes);
    pacer->node = node;
    pacer->cgroup_root = cgroup_root;
    pacer->capacity = CPU_BUDGET_CORE;
    atomic_init(&pacer->exemptions, CPU_EXEMPTION_BIT(CPU_EXEMPT_NO_REQUESTS));
    mutex_init(&pacer->mutex, MUTEX_PACER);
    (void)read_cgroup(pacer);
    cpu_budget_init(&pacer->budget, pacer->capacity);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        pacer->workers[i].account.pacer = pacer;
    }
    return pacer;
}

void pacer_free(struct pacer *pacer) {
    mutex_destroy(&pacer->mutex);
    memory_free(pacer);
}

/* ---- the work ---- */

/* The exemptions of the last review, and those that cannot wait for the next one. The server itself
 * pauses writes without a time limit, for a shutdown or a planned failover. */
static unsigned current_exemptions(const struct pacer *pacer) {
    unsigned bits = atomic_load_explicit(&pacer->exemptions, memory_order_relaxed);
    if (atomic_load_explicit(&pacer->is_memory_short, memory_order_relaxed)) {
        bits |= CPU_EXEMPTION_BIT(CPU_EXEMPT_SNAPSHOT_MEMORY);
    }
    if (atomic_load(&node_state(pacer->node)->pause_until_ms) == INT64_MAX) {
        bits |= CPU_EXEMPTION_BIT(CPU_EXEMPT_WRITES_WAIT);
    }
    return bits;
}

bool pacer_applies(const struct pacer *pacer) {
    return pacer != NULL && current_exemptions(pacer) == 0;
}

/* Exempt work is measured, too. It would otherwise count as requests when the exemption ends. */
static bool is_measuring(const struct pacer *pacer) {
    return pacer != NULL && (atomic_load_explicit(&pacer->exemptions, memory_order_relaxed) &
                             CPU_EXEMPTION_BIT(CPU_EXEMPT_NO_REQUESTS)) == 0;
}

static void note_stall(struct pacer *pacer) {
    mutex_lock(&pacer->mutex);
    cpu_budget_note_stall(&pacer->budget);
    mutex_unlock(&pacer->mutex);
}

void pacer_note_wake_up(struct pacer *pacer, int64_t due_us) {
    if (clock_monotonic_us() - due_us > STALL_US) {
        note_stall(pacer);
    }
}

/* Ends the account's slice, and returns when the next one may begin. */
static int64_t charge(struct pacer_account *account, int64_t now_us) {
    struct pacer *pacer = account->pacer;
    const struct cpu_slice slice = {.now_us = now_us,
                                    .cpu_us = account->used_ns / NS_PER_US,
                                    .is_exempt = !pacer_applies(pacer)};
    account->used_ns = 0;
    mutex_lock(&pacer->mutex);
    const int64_t resume_us = cpu_budget_charge(&pacer->budget, &slice);
    pacer->slices += !slice.is_exempt;
    mutex_unlock(&pacer->mutex);
    return resume_us;
}

static void begin_measuring(struct pacer_account *account) {
    account->began_us = clock_monotonic_us();
    account->began_cpu_ns = clock_thread_cpu_ns();
    account->switches = processors_thread_switches();
}

void pacer_step_begin(struct pacer_account *account) {
    if (account != NULL && is_measuring(account->pacer) && !pacer_is_pausing(account)) {
        begin_measuring(account);
    }
}

/* Adds the running step to the slice. Time that passed without a context switch, and is no CPU time
 * either, was taken by a hypervisor. */
static void measure(struct pacer_account *account, int64_t now_us) {
    const int64_t cpu_ns = clock_thread_cpu_ns() - account->began_cpu_ns;
    if (now_us - account->began_us - cpu_ns / NS_PER_US > STALL_US &&
        processors_thread_switches() == account->switches) {
        note_stall(account->pacer);
    }
    account->used_ns += cpu_ns;
    account->began_us = 0;
}

bool pacer_slice_is_over(const struct pacer_account *account) {
    return account != NULL && account->used_ns >= (int64_t)PACER_SLICE_US * NS_PER_US &&
           pacer_applies(account->pacer);
}

void pacer_step_end(struct pacer_account *account, bool is_bad_moment) {
    if (account == NULL || account->began_us == 0) {
        return;
    }
    const int64_t now_us = clock_monotonic_us();
    measure(account, now_us);
    if (account->used_ns >= (int64_t)PACER_SLICE_US * NS_PER_US * (is_bad_moment ? 2 : 1)) {
        account->resume_us = charge(account, now_us);
    }
}

bool pacer_is_pausing(struct pacer_account *account) {
    if (account == NULL || account->resume_us == 0) {
        return false;
    }
    if (!pacer_applies(account->pacer) || clock_monotonic_us() >= account->resume_us) {
        account->resume_us = 0;
    }
    return account->resume_us != 0;
}

/* Sleeps until this time, or until an exemption applies. */
static void sleep_until(struct pacer *pacer, int64_t until_us) {
    for (int64_t now_us = clock_monotonic_us(); now_us < until_us && pacer_applies(pacer);) {
        const int64_t sleep_us =
            until_us - now_us < SLEEP_US_MAX ? until_us - now_us : SLEEP_US_MAX;
        const int64_t wake_us = now_us + sleep_us;
        nanosleep(&(struct timespec){.tv_nsec = (long)sleep_us * NS_PER_US}, NULL);
        pacer_note_wake_up(pacer, wake_us);
        now_us = clock_monotonic_us();
    }
}

/* Charges the slice of a thread, and sleeps if the budget or a probe calls for that. */
static void end_thread_slice(struct pacer_account *account, int64_t now_us) {
    measure(account, now_us);
    const bool is_probe_due =
        now_us >= account->resume_us &&
        account->began_cpu_ns % PROBE_PERIOD_NS + account->used_ns >= PROBE_PERIOD_NS;
    const int64_t resume_us = charge(account, now_us);
    if (resume_us > now_us || is_probe_due) {
        const int64_t earliest_us = clock_monotonic_us() + PROBE_US;
        const int64_t until_us = resume_us > earliest_us ? resume_us : earliest_us;
        sleep_until(account->pacer, until_us);
        /* After a late wake-up, skip the probing sleeps for a while. On a busy machine each one
         * takes milliseconds, and the work would get less than its minimum share of CPU time. */
        const int64_t woke_us = clock_monotonic_us();
        if (woke_us - until_us > STALL_US) {
            account->resume_us = woke_us + PROBE_REST_US;
        }
    }
}

bool pacer_pause(void *context) {
    struct pacer_account *account = context;
    if (!is_measuring(account->pacer)) {
        account->began_us = 0;
        return false;
    }
    if (account->began_us != 0) {
        const int64_t now_us = clock_monotonic_us();
        if (now_us - account->began_us < PACER_SLICE_US) {
            return pacer_applies(account->pacer);
        }
        end_thread_slice(account, now_us);
    }
    begin_measuring(account);
    return pacer_applies(account->pacer);
}

struct pacer_account *pacer_account_of(const struct worker *worker) {
    struct pacer *pacer = worker->node->pacer;
    return pacer == NULL ? NULL : &pacer->workers[worker->index].account;
}

/* ---- what decides the budget ---- */

/* Returns how many commands with keys the worker has run. Its count of changes would not do,
 * because that includes replication and slot migrations. */
static uint64_t count_keyed_commands(const struct worker *worker) {
    const struct executor *executor = &worker->executor;
    const struct command_table *commands = worker->node->commands;
    uint64_t count = 0;
    for (size_t i = 0; i < executor->statistics_count; i++) {
        const uint64_t calls = executor->statistics[i].calls;
        if (calls != 0 && command_table_at(commands, i)->command->keys[0].flags != 0) {
            count += calls;
        }
    }
    return count;
}

void pacer_count_requests(const struct worker *worker) {
    struct pacer *pacer = worker->node->pacer;
    if (pacer == NULL) {
        return;
    }
    struct worker_part *part = &pacer->workers[worker->index];
    const uint64_t commands = worker->executor.commands_processed - part->commands;
    if (commands == 0) {
        return;
    }
    const uint64_t keyed_commands = count_keyed_commands(worker);
    if (commands >= KEYLESS_COMMANDS_MIN || keyed_commands != part->keyed_commands) {
        atomic_store(&pacer->request_us, clock_monotonic_us());
    }
    part->commands = worker->executor.commands_processed;
    part->keyed_commands = keyed_commands;
}

bool pacer_has_requests(const struct pacer *pacer) {
    const int64_t request_us = atomic_load(&pacer->request_us);
    return request_us != 0 && clock_monotonic_us() - request_us < REQUESTS_MEMORY_US;
}

void pacer_set_snapshot_memory(struct pacer *pacer, size_t bytes, size_t bytes_max) {
    const bool is_short = cpu_budget_is_half_used(bytes, bytes_max);
    if (pacer != NULL && atomic_load(&pacer->is_memory_short) != is_short) {
        atomic_store(&pacer->is_memory_short, is_short);
    }
}

/* Adapts the budget to the period that ends now. Only a period with background work is worth the
 * reading of the cgroup's files. */
static void review_budget(struct pacer *pacer, struct cpu_period *period) {
    mutex_lock(&pacer->mutex);
    const bool has_worked =
        pacer->budget.charged_us > 0 || pacer->budget.due_us > pacer->reviewed_us;
    mutex_unlock(&pacer->mutex);
    pacer->knows_throttles &= has_worked;
    const bool was_throttled = has_worked && read_cgroup(pacer);
    period->capacity = pacer->capacity;
    mutex_lock(&pacer->mutex);
    if (was_throttled) {
        cpu_budget_note_stall(&pacer->budget);
    }
    cpu_budget_review(&pacer->budget, period);
    mutex_unlock(&pacer->mutex);
}

void pacer_review(struct pacer *pacer, unsigned exemptions) {
    atomic_store(&pacer->exemptions, exemptions);
    if (!is_measuring(pacer)) {
        pacer->reviewed_us = 0;
        pacer->knows_throttles = false;
        return;
    }
    const int64_t now_us = clock_monotonic_us();
    const int64_t cpu_us = processors_used_us();
    struct cpu_period period = {.duration_us = now_us - pacer->reviewed_us,
                                .process_cpu_us = cpu_us - pacer->process_cpu_us};
    if (pacer->reviewed_us != 0 && period.duration_us > 0) {
        review_budget(pacer, &period);
    }
    pacer->reviewed_us = now_us;
    pacer->process_cpu_us = cpu_us;
}

struct pacer_status pacer_status(struct pacer *pacer) {
    const unsigned exemptions = current_exemptions(pacer);
    mutex_lock(&pacer->mutex);
    const struct pacer_status status = {
        .state = exemptions == 0
                     ? "paced"
                     : cpu_budget_exemption_name((enum cpu_exemption)__builtin_ctz(exemptions)),
        .share = pacer->budget.share,
        .slices = pacer->slices,
        .paused_us = pacer->budget.paused_us,
        .slowdowns = pacer->budget.slowdowns,
    };
    mutex_unlock(&pacer->mutex);
    return status;
}
