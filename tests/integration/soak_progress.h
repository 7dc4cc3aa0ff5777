/* Checks that the cluster makes progress while a round's clients run. Only requests that were sent
 * after a check began count. The checks run in the test's main thread.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_PROGRESS_H
#define TARN_TESTS_INTEGRATION_SOAK_PROGRESS_H

#include "tests/integration/soak_round.h"

/* Three node timeouts, so that every failure detector has had time to act. */
#define SOAK_LASTING_MS 6000

/* The state of one check. */
struct soak_progress {
    const struct soak_round *round;
    const char *when; /* for messages */
    int64_t began_ns;
    struct patience patience;
};

/* Ends an unsuccessful attempt. After the deadline, fails the test with the problem. */
static inline void soak_progress_wait(struct soak_progress *progress, struct soak_text problem) {
    soak_poll(progress->round->fleet, &progress->patience,
              soak_format("%s, %s", progress->when, problem.text).text);
}

/* Waits until a write to each register has been acknowledged. */
static inline void soak_expect_writes(struct soak_progress *progress) {
    const struct soak_round *round = progress->round;
    for (int key = 0; key < SOAK_REGISTERS; key++) {
        while (round->written_ns[key] < progress->began_ns) {
            soak_progress_wait(progress, soak_format("no node acknowledges a write to %s",
                                                     soak_register_name(round, key).text));
        }
    }
}

/* Returns whether a hung disk keeps the node from answering its cache. As with a frozen node, an
 * application would time out and discard the cache. */
static inline bool soak_cache_has_timed_out(const struct soak_round *round, int node) {
    return injection_of(&round->fleet->nodes[node])->calls[INJECTION_SYNC].stall &&
           soak_now_ns() - round->cache_asked_ns[node] > SOAK_PROBE_TIMEOUT_MS * SOAK_NS_PER_MS;
}

/* Waits until the node's cache has dropped the values that those writes have replaced. */
static inline void soak_expect_invalidations(struct soak_progress *progress, int node) {
    const struct soak_round *round = progress->round;
    for (int key = 0; key < SOAK_REGISTERS; key++) {
        for (int64_t cached_ns = round->cached_ns[node][key];
             cached_ns != 0 && cached_ns < progress->began_ns &&
             !soak_cache_has_timed_out(round, node);
             cached_ns = round->cached_ns[node][key]) {
            soak_progress_wait(progress,
                               soak_format("node %d does not invalidate %s, which was read at %.3f",
                                           node, soak_register_name(round, key).text,
                                           soak_seconds(&round->fleet->journal, cached_ns)));
        }
    }
}

/* Returns whether the node has served the step. In a brief round, any transaction is enough. */
static inline bool soak_has_served(const struct soak_progress *progress, int node,
                                   enum soak_step step) {
    const _Atomic int64_t *served_ns = progress->round->served_ns[node];
    return progress->round->plan.is_brief
               ? served_ns[SOAK_TRANSACTION] >= progress->began_ns ||
                     served_ns[SOAK_SCRIPTED_TRANSACTION] >= progress->began_ns
               : served_ns[step] >= progress->began_ns;
}

/* Waits until the node's standalone port has served each kind of request. A node that is directly
 * affected by a fault may instead fail its readiness check. */
static inline void soak_expect_service(struct soak_progress *progress, int node) {
    const struct soak_round *round = progress->round;
    const bool is_impaired = round->fleet->is_impaired[node];
    for (enum soak_step step = 0; step < SOAK_STEPS; step++) {
        while (!soak_has_served(progress, node, step)) {
            if (is_impaired && !soak_is_ready(node)) {
                return;
            }
            soak_progress_wait(progress,
                               soak_format("node %d %s, but completes no %s", node,
                                           is_impaired ? "reports that it is ready" : "is healthy",
                                           soak_step_name(step)));
        }
    }
}

/* Runs all checks once, and returns the milliseconds that they took. */
static inline int64_t soak_progress_check(const struct soak_round *round, const char *when) {
    const struct soak_plan *plan = &round->plan;
    struct soak_progress progress = {
        .round = round,
        .when = when,
        .began_ns = soak_now_ns(),
        .patience = PATIENCE_WITH(.timeout_ms = round->stall_ms_max, .interval_ms = SOAK_POLL_MS)};
    /* A fault can interrupt MIGRATE between the two keys of an account. */
    const bool may_be_split =
        plan->migrates_accounts && plan->move == SOAK_KEY_BY_KEY && !round->is_healed;
    soak_expect_writes(&progress);
    for (int node = 0; node < SOAK_NODES; node++) {
        if (!soak_is_running(round->fleet, node)) {
            continue;
        }
        /* Without read leases, a replica may serve stale data. */
        if (plan->quorum != SOAK_DEFAULTS || !round->fleet->is_impaired[node]) {
            soak_expect_invalidations(&progress, node);
        }
        if (soak_has_teller(round, node) && !may_be_split) {
            soak_expect_service(&progress, node);
        }
    }
    return (soak_now_ns() - progress.began_ns) / SOAK_NS_PER_MS;
}

/* Repeats the checks until one has begun after the duration. A single success proves too little,
 * because buffers can hide a fault at first. */
static inline void soak_expect_progress(const struct soak_round *round, const char *when,
                                        int64_t duration_ms) {
    const int64_t end_ns = soak_now_ns() + duration_ms * SOAK_NS_PER_MS;
    int64_t longest_ms = 0;
    for (bool is_last = false; !is_last;) {
        is_last = soak_now_ns() >= end_ns;
        const int64_t took_ms = soak_progress_check(round, when);
        longest_ms = took_ms > longest_ms ? took_ms : longest_ms;
    }
    soak_note(&round->fleet->journal, "%s, all clients make progress within %" PRId64 " ms", when,
              longest_ms);
}

#endif
