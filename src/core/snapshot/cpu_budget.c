#include "core/snapshot/cpu_budget.h"

#include "base/assertion.h"
#include "base/units.h"

/* The rest of the capacity absorbs bursts of requests within one period of a quota. */
#define USABLE_PERCENT 85
/* After a stall, the limit is this part of what the work has used. */
#define SHRINK_PERCENT 85
/* Without a stall, the limit grows by this part of itself. A limit that grows slowly exceeds a
 * hidden quota only slightly, so the next stall is short. */
#define GROWTH_PERCENT_PER_SECOND 30
/* Background work always gets 1/8 of a core (of the quota, if that is less), or 1/16 of all the
 * CPU time that the process may use, whichever is more. */
#define FLOOR_CORE_PARTS 8
#define FLOOR_CAPACITY_PARTS 16

static const char *const exemption_names[CPU_EXEMPTIONS] = {
    [CPU_EXEMPT_SHUTDOWN] = "shutdown",
    [CPU_EXEMPT_NO_REQUESTS] = "no-requests",
    [CPU_EXEMPT_CUTOVER] = "cutover",
    [CPU_EXEMPT_WRITES_WAIT] = "writes-wait",
    [CPU_EXEMPT_QUORUM_WAITS] = "quorum-waits",
    [CPU_EXEMPT_NO_SUCCESSOR] = "no-failover-candidate",
    [CPU_EXEMPT_SNAPSHOT_MEMORY] = "snapshot-memory",
    [CPU_EXEMPT_RECEIVER_LAG] = "receiver-lag",
    [CPU_EXEMPT_WAL_SIZE] = "wal-size",
};

const char *cpu_budget_exemption_name(enum cpu_exemption exemption) {
    ASSERT(exemption < CPU_EXEMPTIONS);
    return exemption_names[exemption];
}

unsigned cpu_budget_exemptions(const struct cpu_budget_facts *facts) {
    const bool applies[CPU_EXEMPTIONS] = {
        [CPU_EXEMPT_SHUTDOWN] = facts->is_shutting_down,
        [CPU_EXEMPT_NO_REQUESTS] = !facts->has_requests,
        [CPU_EXEMPT_CUTOVER] = facts->is_in_cutover,
        [CPU_EXEMPT_WRITES_WAIT] = facts->do_writes_wait,
        /* Faster work restores a quorum or a failover candidate only during a full sync. */
        [CPU_EXEMPT_QUORUM_WAITS] = (facts->lacks_quorum && facts->is_syncing) || facts->lacks_base,
        [CPU_EXEMPT_NO_SUCCESSOR] = facts->lacks_successor && facts->is_syncing,
        [CPU_EXEMPT_RECEIVER_LAG] = cpu_budget_is_half_used(facts->lag_bytes, facts->lag_bytes_max),
        [CPU_EXEMPT_WAL_SIZE] = cpu_budget_is_half_used(facts->wal_bytes, facts->wal_bytes_max),
    };
    unsigned bits = 0;
    for (unsigned i = 0; i < CPU_EXEMPTIONS; i++) {
        bits |= applies[i] ? CPU_EXEMPTION_BIT(i) : 0;
    }
    return bits;
}

static int64_t lower(int64_t one, int64_t other) {
    return one < other ? one : other;
}

static int64_t higher(int64_t one, int64_t other) {
    return one > other ? one : other;
}

uint32_t cpu_budget_floor(uint32_t capacity) {
    const int64_t of_core = lower(capacity, CPU_BUDGET_CORE) / FLOOR_CORE_PARTS;
    return (uint32_t)higher(higher(of_core, capacity / FLOOR_CAPACITY_PARTS), 1);
}

static int64_t usable(uint32_t capacity) {
    return (int64_t)capacity * USABLE_PERCENT / 100;
}

void cpu_budget_init(struct cpu_budget *budget, uint32_t capacity) {
    const uint32_t share = (uint32_t)higher(usable(capacity), cpu_budget_floor(capacity));
    *budget = (struct cpu_budget){.share = share, .limit = share};
}

int64_t cpu_budget_charge(struct cpu_budget *budget, const struct cpu_slice *slice) {
    ASSERT(budget->share > 0);
    ASSERT(slice->cpu_us >= 0);
    const int64_t now_us = slice->now_us;
    budget->charged_us += slice->cpu_us;
    if (slice->is_exempt) {
        budget->due_us = now_us;
        return now_us;
    }
    /* Unused budget is limited as of the slice's start, so that the time that the slice took counts
     * toward its pause. */
    const int64_t from_us = higher(budget->due_us, now_us - slice->cpu_us - CPU_BUDGET_BURST_US);
    budget->due_us = lower(from_us + slice->cpu_us * CPU_BUDGET_CORE / budget->share,
                           now_us + CPU_BUDGET_PAUSE_US_MAX);
    budget->paused_us += (uint64_t)higher(budget->due_us - higher(from_us, now_us), 0);
    return higher(budget->due_us, now_us);
}

void cpu_budget_note_stall(struct cpu_budget *budget) {
    budget->has_stalled = true;
}

void cpu_budget_review(struct cpu_budget *budget, const struct cpu_period *period) {
    ASSERT(period->duration_us > 0);
    const int64_t floor = cpu_budget_floor(period->capacity);
    const int64_t used = budget->charged_us * CPU_BUDGET_CORE / period->duration_us;
    const int64_t others =
        higher(period->process_cpu_us * CPU_BUDGET_CORE / period->duration_us - used, 0);
    int64_t limit = budget->limit;
    if (budget->has_stalled && budget->charged_us > 0) {
        /* Work that has just begun, or that waits for a disk, uses far less than the quota allows.
         * So its use counts as at least half of the share. */
        limit = higher(lower(used, budget->share), budget->share / 2) * SHRINK_PERCENT / 100;
        budget->slowdowns++;
    } else {
        limit += 1 + limit * GROWTH_PERCENT_PER_SECOND * period->duration_us / US_PER_SECOND / 100;
    }
    budget->limit = (uint32_t)higher(lower(limit, usable(period->capacity)), floor);
    budget->share =
        (uint32_t)higher(lower(budget->limit, usable(period->capacity) - others), floor);
    budget->charged_us = 0;
    budget->has_stalled = false;
}
