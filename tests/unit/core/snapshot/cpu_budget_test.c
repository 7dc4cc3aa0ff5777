/* The CPU budget of background work, against a model of a machine with a quota. */
#include "core/snapshot/cpu_budget.h"

#include "base/random.h"
#include "tests/unit/unit.h"

#define CORE CPU_BUDGET_CORE
#define PERIOD_US 100000
#define SLICE_US 1000
#define THREADS 3

/* Threads that always have background work, and requests that use a fixed share. */
struct machine {
    struct cpu_budget budget;
    uint32_t capacity;
    uint32_t hidden_quota; /* above this share, the machine stalls; 0: there is none */
    uint32_t requests;
    int64_t now_us;
    int64_t slice_ends_us[THREADS];
    int64_t used_us[THREADS];
};

static struct machine machine_of(uint32_t capacity, uint32_t requests) {
    struct machine machine = {.capacity = capacity, .requests = requests};
    cpu_budget_init(&machine.budget, capacity);
    return machine;
}

/* Runs one period, and returns the share that the background work has used in it. */
static int64_t run_period(struct machine *machine) {
    int64_t used_us = 0;
    for (const int64_t end_us = machine->now_us + PERIOD_US; machine->now_us < end_us;
         machine->now_us += SLICE_US / 10) {
        for (size_t i = 0; i < THREADS; i++) {
            if (machine->slice_ends_us[i] <= machine->now_us) {
                const struct cpu_slice slice = {.now_us = machine->now_us, .cpu_us = SLICE_US};
                machine->slice_ends_us[i] = cpu_budget_charge(&machine->budget, &slice) + SLICE_US;
                machine->used_us[i] += SLICE_US;
                used_us += SLICE_US;
            }
        }
    }
    const int64_t used = used_us * CORE / PERIOD_US;
    if (machine->hidden_quota != 0 && used + machine->requests > machine->hidden_quota) {
        cpu_budget_note_stall(&machine->budget);
    }
    cpu_budget_review(
        &machine->budget,
        &(struct cpu_period){.duration_us = PERIOD_US,
                             .process_cpu_us = used_us + machine->requests * (PERIOD_US / CORE),
                             .capacity = machine->capacity});
    return used;
}

START_TEST(the_threads_share_what_requests_leave_of_the_quota) {
    static const struct {
        uint32_t capacity, requests, share;
    } rows[] = {{1000, 250, 600}, {2000, 1000, 700}, {500, 100, 325}};
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct machine machine = machine_of(rows[i].capacity, rows[i].requests);
        (void)run_period(&machine);
        for (int period = 0; period < 20; period++) {
            const int64_t used = run_period(&machine);
            ck_assert_int_le(llabs(used - rows[i].share), 20);
            ck_assert_int_lt(used + rows[i].requests, rows[i].capacity);
        }
        ck_assert_int_le(llabs(machine.used_us[0] - machine.used_us[THREADS - 1]), SLICE_US);
        ck_assert_uint_eq(machine.budget.slowdowns, 0);
    }
}
END_TEST

START_TEST(work_continues_at_the_floor_when_requests_use_everything) {
    struct machine machine = machine_of(CORE, CORE);
    machine.hidden_quota = CORE / 2;
    for (int period = 0; period < 20; period++) {
        ck_assert_int_ge(run_period(&machine), cpu_budget_floor(CORE) - 10);
    }
    ck_assert_uint_eq(machine.budget.share, CORE / 8);
    ck_assert_uint_eq(cpu_budget_floor(400), 50);
    ck_assert_uint_eq(cpu_budget_floor(32 * CORE), 2 * CORE);
}
END_TEST

START_TEST(the_budget_finds_a_hidden_quota_and_recovers_when_that_is_gone) {
    struct machine machine = machine_of(2 * CORE, 300);
    machine.hidden_quota = CORE;
    for (int period = 0; period < 10; period++) {
        (void)run_period(&machine);
    }
    const uint64_t slowdowns = machine.budget.slowdowns;
    for (int period = 0; period < 100; period++) {
        const int64_t used = run_period(&machine);
        ck_assert_int_ge(used, 550);
        ck_assert_int_le(used + machine.requests, machine.hidden_quota + 50);
    }
    ck_assert_uint_le(machine.budget.slowdowns - slowdowns, 25);
    machine.hidden_quota = 0;
    for (int period = 0; period < 50; period++) {
        (void)run_period(&machine);
    }
    ck_assert_uint_eq(machine.budget.share, 1400);
}
END_TEST

START_TEST(a_stall_without_background_work_does_not_shrink_the_budget) {
    struct machine machine = machine_of(CORE, 0);
    cpu_budget_note_stall(&machine.budget);
    cpu_budget_review(&machine.budget,
                      &(struct cpu_period){.duration_us = PERIOD_US, .capacity = CORE});
    ck_assert_uint_eq(machine.budget.share, 850);
}
END_TEST

START_TEST(idle_time_buys_only_a_short_burst_and_pauses_are_counted) {
    struct cpu_budget budget = {.share = CORE / 2};
    int64_t now_us = 1000 * (int64_t)PERIOD_US;
    int slices = 0;
    int64_t resume_us;
    do {
        now_us += SLICE_US;
        resume_us = cpu_budget_charge(&budget, &(struct cpu_slice){now_us, SLICE_US, false});
        slices++;
    } while (resume_us == now_us);
    ck_assert_int_eq(slices, CPU_BUDGET_BURST_US / SLICE_US + 1);
    ck_assert_int_eq(resume_us, now_us + SLICE_US);
    ck_assert_uint_eq(budget.paused_us, SLICE_US);
}
END_TEST

START_TEST(any_sequence_keeps_the_floor_the_longest_pause_and_the_exemptions) {
    struct random random;
    random_seed(&random, (uint64_t)_i);
    uint32_t capacity = 1 + (uint32_t)random_below(&random, 4 * CORE);
    struct cpu_budget budget;
    cpu_budget_init(&budget, capacity);
    int64_t now_us = 0;
    for (int step = 0; step < 5000; step++) {
        const int64_t cpu_us = (int64_t)random_below(&random, 1U << random_below(&random, 22));
        const struct cpu_slice slice = {now_us += cpu_us, cpu_us, random_below(&random, 8) == 0};
        const int64_t pause_us = cpu_budget_charge(&budget, &slice) - now_us;
        ck_assert_int_ge(pause_us, 0);
        ck_assert_int_le(pause_us, slice.is_exempt ? 0 : CPU_BUDGET_PAUSE_US_MAX);
        ck_assert(!slice.is_exempt || budget.due_us == now_us);
        now_us += pause_us;
        ck_assert_int_le((int64_t)budget.paused_us, now_us);
        if (random_below(&random, 4) == 0) {
            cpu_budget_note_stall(&budget);
        }
        if (random_below(&random, 4) == 0) {
            capacity = 1 + (uint32_t)random_below(&random, 1U << random_below(&random, 20));
            const struct cpu_period period = {1 + (int64_t)random_below(&random, 10 * PERIOD_US),
                                              (int64_t)random_below(&random, 10 * PERIOD_US),
                                              capacity};
            cpu_budget_review(&budget, &period);
        }
        ck_assert_uint_ge(budget.share, cpu_budget_floor(capacity));
        ck_assert_uint_le(budget.share, capacity);
    }
}
END_TEST

START_TEST(each_exemption_has_its_own_cause) {
    static const struct {
        struct cpu_budget_facts facts;
        const char *name; /* NULL: the work is paced */
    } rows[] = {
        {{.is_syncing = true}, NULL},
        {{.is_shutting_down = true}, "shutdown"},
        {{.is_in_cutover = true}, "cutover"},
        {{.do_writes_wait = true}, "writes-wait"},
        {{.lacks_quorum = true}, NULL},
        {{.lacks_quorum = true, .is_syncing = true}, "quorum-waits"},
        {{.lacks_base = true}, "quorum-waits"},
        {{.lacks_successor = true}, NULL},
        {{.lacks_successor = true, .is_syncing = true}, "no-failover-candidate"},
        {{.lag_bytes = 49, .lag_bytes_max = 100}, NULL},
        {{.lag_bytes = 50, .lag_bytes_max = 100}, "receiver-lag"},
        {{.wal_bytes = 49, .wal_bytes_max = 100}, NULL},
        {{.wal_bytes = 50, .wal_bytes_max = 100}, "wal-size"},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct cpu_budget_facts facts = rows[i].facts;
        ck_assert(cpu_budget_exemptions(&facts) & CPU_EXEMPTION_BIT(CPU_EXEMPT_NO_REQUESTS));
        facts.has_requests = true;
        const unsigned bits = cpu_budget_exemptions(&facts);
        ck_assert_msg(__builtin_popcount(bits) == (rows[i].name != NULL), "row %zu: %x", i, bits);
        if (bits != 0) {
            ck_assert_str_eq(cpu_budget_exemption_name((enum cpu_exemption)__builtin_ctz(bits)),
                             rows[i].name);
        }
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_threads_share_what_requests_leave_of_the_quota,
        work_continues_at_the_floor_when_requests_use_everything,
        the_budget_finds_a_hidden_quota_and_recovers_when_that_is_gone,
        a_stall_without_background_work_does_not_shrink_the_budget,
        idle_time_buys_only_a_short_burst_and_pauses_are_counted,
        each_exemption_has_its_own_cause,
    };
    Suite *suite = unit_suite("cpu_budget", tests, UNIT_COUNT(tests));
    TCase *tcase = tcase_create("properties");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(tcase, any_sequence_keeps_the_floor_the_longest_pause_and_the_exemptions, 0,
                        4);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
