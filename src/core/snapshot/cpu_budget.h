/* CPU budget: how much CPU time background work may use, and when it may continue. Pure: readings
 * and the time go in, times come out. node/snapshot/README.md has the design.
 *
 * The budget is a share of CPU time, in thousandths of a core. It is the lower of two values, but
 * at least the floor:
 *
 *   spare   the capacity of the process, less a margin, less what all other work uses
 *   limit   learned: it falls below the recent use after a stall, and grows with time otherwise
 *
 * Each slice of work is charged afterwards, and moves the due time forward by its CPU time divided
 * by the share. Its thread pauses until that time. So the threads take turns in one budget.
 *
 * Invariants
 *  1. The share is never below the floor, and no pause exceeds CPU_BUDGET_PAUSE_US_MAX.
 *  2. Unused budget is saved up for at most CPU_BUDGET_BURST_US.
 *  3. Exempt work never pauses, and leaves no debt.
 *
 * One owner. Calls do not overlap.
 */
#ifndef TARN_SNAPSHOT_CPU_BUDGET_H
#define TARN_SNAPSHOT_CPU_BUDGET_H

#include <stdint.h>

#define CPU_BUDGET_CORE 1000 /* the share of one whole core */
#define CPU_BUDGET_BURST_US 10000
#define CPU_BUDGET_PAUSE_US_MAX 500000

/* Why background work is not paced. INFO shows the first one that applies. */
enum cpu_exemption {
    CPU_EXEMPT_SHUTDOWN,
    CPU_EXEMPT_NO_REQUESTS,
    CPU_EXEMPT_CUTOVER,
    CPU_EXEMPT_WRITES_WAIT,
    CPU_EXEMPT_QUORUM_WAITS,
    CPU_EXEMPT_NO_SUCCESSOR,
    CPU_EXEMPT_SNAPSHOT_MEMORY,
    CPU_EXEMPT_RECEIVER_LAG,
    CPU_EXEMPT_WAL_SIZE,
    CPU_EXEMPTIONS,
};

#define CPU_EXEMPTION_BIT(exemption) (1U << (exemption))

/* The state of the node, as far as it decides on exemptions. */
struct cpu_budget_facts {
    bool is_shutting_down;
    bool has_requests;
    bool is_in_cutover;     /* a slot migration holds or slows writes */
    bool do_writes_wait;    /* or they are refused, until a snapshot is complete */
    bool lacks_quorum;      /* too few replicas are connected for writes, or for WAIT */
    bool is_syncing;        /* this node sends a full sync to a replica */
    bool lacks_base;        /* this replica counts for nothing until it has a snapshot */
    bool lacks_successor;   /* in a cluster: no replica of the shard could take over */
    uint64_t lag_bytes;     /* of the WAL that the slowest receiver still needs */
    uint64_t lag_bytes_max; /* at which a receiver is disconnected */
    uint64_t wal_bytes;
    uint64_t wal_bytes_max;
};

/* Returns the bits of the exemptions that apply. The snapshot's memory changes too fast for a
 * periodic look, so its owner calls cpu_budget_is_half_used() instead. */
unsigned cpu_budget_exemptions(const struct cpu_budget_facts *facts);
/* Whether so much of a limit is used that the work must not be paced. */
static inline bool cpu_budget_is_half_used(uint64_t bytes, uint64_t bytes_max) {
    return bytes > 0 && bytes >= bytes_max / 2;
}
/* The word for INFO. */
const char *cpu_budget_exemption_name(enum cpu_exemption exemption);

struct cpu_budget {
    uint32_t share;
    uint32_t limit;
    int64_t due_us;     /* when the work so far is paid for */
    int64_t charged_us; /* CPU time, since the last review */
    bool has_stalled;   /* likewise */
    uint64_t paused_us; /* total time in which some work was waiting for the budget */
    uint64_t slowdowns; /* reviews that found a stall */
};

/* CAPACITY is the share that the cgroup's quota and the CPU affinity allow the process. */
void cpu_budget_init(struct cpu_budget *budget, uint32_t capacity);

/* A piece of background work that has just ended. */
struct cpu_slice {
    int64_t now_us;
    int64_t cpu_us;
    bool is_exempt;
};

/* Charges the slice. Returns the time at which its thread may continue, which is now or later. */
int64_t cpu_budget_charge(struct cpu_budget *budget, const struct cpu_slice *slice);
/* The process was throttled, or a thread woke late. */
void cpu_budget_note_stall(struct cpu_budget *budget);

/* The period since the last review. */
struct cpu_period {
    int64_t duration_us;
    int64_t process_cpu_us; /* of all threads, including the charged slices */
    uint32_t capacity;
};

/* Sets the share for the next period. */
void cpu_budget_review(struct cpu_budget *budget, const struct cpu_period *period);
/* The least share, with which background work still ends. */
uint32_t cpu_budget_floor(uint32_t capacity);

#endif
