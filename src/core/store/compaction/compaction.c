#include "core/store/compaction/compaction.h"

#include "core/store/compaction/sweep.h"
#include "core/store/compaction/waste_budget.h"
#include "core/store/compression/compression.h"
#include "core/store/open_reads.h"

/* A run ends when the waste has fallen to this fraction of the threshold. */
#define END_SHARE 4
/* Less than this fraction of the threshold is not worth a pass. */
#define NEGLIGIBLE_SHARE 16
/* Slabs are chosen during the first pass, so only the second one is certain to empty them. */
#define FORCED_PASSES 2
#define TOLERANCE_MIN_MS INT64_C(1000)
#define TOLERANCE_MAX_MS INT64_C(256000)
/* A pass costs the same whatever it frees. So while writes pay, moderate waste is left to them. */
#define THRESHOLDS_PER_EFFORT 5
#define UNPAID_MS 500
#define EFFORT_MAX 16
/* Choosing slabs uses at most half of a step. */
#define CHOICE_WORK ((size_t)4 * HEAP_DRAIN_SAMPLES)
#define CHOICES_MAX (COMPACTION_STEP_WORK / 2 / CHOICE_WORK)
#define BURIED_ELEMENTS (COMPACTION_STEP_WORK / 4)
#define READ_STEP_BYTES ((uint64_t)256 * 1024)
/* A payment covers this fraction of the debt, and all debt beyond this fraction of a pass. */
#define PAYMENT_SHARE 16
/* The slack of all heaps together. Up to two workers never need short slabs. */
#define SLACK_BYTES (2 * HEAP_SLACK_BYTES_MAX)

/* Returns the slots by which the store shares in the node's fixed allowances. */
static uint32_t share_of(const struct store *store) {
    const bool is_thrifty =
        store->compression != NULL && store->compression->dictionaries.count > 0;
    return is_thrifty ? store->slot_count / WASTE_THRIFT : store->slot_count;
}

/* Sets how much unused memory the store's heap may keep. */
static void set_slack(struct store *store) {
    store->heap.slack_bytes = SLACK_BYTES * share_of(store) / SLOTS;
    store->heap.regions.spare_pieces = (REGION_PIECES * share_of(store) + SLOTS - 1) / SLOTS;
}

void compaction_init(struct compaction *compaction, struct store *store) {
    *compaction = (struct compaction){.store = store, .tolerance_ms = TOLERANCE_MIN_MS};
    relocation_init(&compaction->relocation, &store->heap);
    set_slack(store);
}

void compaction_free(struct compaction *compaction) {
    relocation_free(&compaction->relocation);
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t threshold_of(const struct compaction *compaction) {
    return waste_budget_threshold(compaction->store->heap.used_bytes, share_of(compaction->store));
}

static void end_run(struct compaction *compaction) {
    compaction->is_running = false;
    compaction->pass_is_whole = false;
    compaction->deferred_steps = 0;
    compaction->debt_bytes = 0;
}

void compaction_review(struct compaction *compaction, double allocator_waste, int64_t now_ms) {
    if (compaction->store->compression != NULL) {
        set_slack(compaction->store);
    }
    const struct heap *heap = &compaction->store->heap;
    const uint64_t in_slabs = heap_reclaimable_bytes(heap);
    const uint64_t in_allocator = (uint64_t)(allocator_waste * (double)heap->used_bytes);
    ASSERT(heap->used_bytes + in_slabs <= heap->held_bytes);
    compaction->now_ms = now_ms;
    compaction->waste_bytes = in_slabs + in_allocator;
    compaction->overhead_bytes = heap->held_bytes - heap->used_bytes - in_slabs;
    compaction->tolerated_bytes =
        now_ms < compaction->tolerated_until_ms
            ? smaller(compaction->tolerated_bytes, compaction->waste_bytes)
            : 0;
    if (compaction->forced_passes > 0) {
        return;
    }
    compaction->relocation.scope = in_allocator > 0 ? RELOCATE_ALLOCATOR : RELOCATE_SLABS;
    const uint64_t waste = compaction->waste_bytes - compaction->tolerated_bytes;
    if (!compaction->store->options->activedefrag || waste < threshold_of(compaction) / END_SHARE) {
        end_run(compaction);
    } else if (waste >= threshold_of(compaction)) {
        compaction->is_running = true;
    }
}

void compaction_force(struct compaction *compaction) {
    if (compaction->waste_bytes >= threshold_of(compaction) / NEGLIGIBLE_SHARE ||
        !list_is_empty(&compaction->store->graveyard)) {
        compaction->is_running = true;
        compaction->pass_is_whole = false;
        compaction->forced_passes = FORCED_PASSES;
        compaction->relocation.scope = RELOCATE_ALLOCATOR;
        buffer_clear(&compaction->relocation.path);
    }
}

/* Ends the run if the completed pass was futile. */
static void end_pass(struct compaction *compaction) {
    const uint64_t moved = compaction->relocation.moved_bytes - compaction->pass_moved_bytes;
    const bool was_whole = compaction->pass_is_whole;
    compaction->pass_moved_bytes = compaction->relocation.moved_bytes;
    compaction->pass_is_whole = true;
    compaction->deferred_steps = 0;
    if (compaction->forced_passes > 0) {
        compaction->forced_passes--;
    } else if (moved >= threshold_of(compaction) / NEGLIGIBLE_SHARE) {
        compaction->tolerance_ms = TOLERANCE_MIN_MS;
    } else if (was_whole) {
        compaction->tolerated_bytes = compaction->waste_bytes;
        compaction->tolerated_until_ms = compaction->now_ms + compaction->tolerance_ms;
        compaction->tolerance_ms *= compaction->tolerance_ms < TOLERANCE_MAX_MS ? 2 : 1;
        end_run(compaction);
    }
}

/* Takes a step of the sweep, and counts its objects. Returns true at the end of a pass. */
static bool sweep(struct compaction *compaction, size_t work) {
    struct relocation *relocation = &compaction->relocation;
    struct compaction_statistics *statistics = &compaction->store->statistics.compaction;
    const uint64_t visited = relocation->visited;
    const uint64_t moved = relocation->moved;
    relocation->work_left = (int64_t)work;
    const bool is_at_end = sweep_step(compaction->store, relocation);
    statistics->hits += relocation->moved - moved;
    statistics->misses += (relocation->visited - visited) - (relocation->moved - moved);
    return is_at_end;
}

/* Takes a step of a burial, and returns its progress in bytes. The step may only advance a long
 * read of deleted data. That counts too, or one write would wait for the whole read. */
static uint64_t bury_step(struct store *store) {
    const uint64_t used_bytes = store->heap.used_bytes;
    store_bury_step(store, BURIED_ELEMENTS);
    const uint64_t freed_bytes = used_bytes - smaller(used_bytes, store->heap.used_bytes);
    return freed_bytes == 0 && open_reads_exist(store) ? READ_STEP_BYTES : freed_bytes;
}

/* Takes a step. With may_defer, choosing slabs comes before the sweep: the passes of a small store
 * would otherwise end before all its slabs are chosen. */
static void step(struct compaction *compaction, bool may_defer) {
    ASSERT(compaction->is_running);
    struct store *store = compaction->store;
    const uint64_t visited_bytes = compaction->relocation.visited_bytes;
    uint64_t done_bytes = 0;
    compaction->stepped_ms = compaction->now_ms;
    /* Deleted values cannot move, and keep their slabs in use, so they are freed first. */
    if (!list_is_empty(&store->graveyard)) {
        done_bytes = bury_step(store);
    } else {
        const size_t choices = heap_drain_slabs(&store->heap, CHOICES_MAX);
        if (may_defer && choices > 0) {
            compaction->deferred_steps++;
        } else if (sweep(compaction, COMPACTION_STEP_WORK - choices * CHOICE_WORK)) {
            end_pass(compaction);
        }
        done_bytes = compaction->relocation.visited_bytes - visited_bytes;
    }
    compaction->debt_bytes -= smaller(compaction->debt_bytes, done_bytes);
}

void compaction_step(struct compaction *compaction) {
    step(compaction, compaction->deferred_steps < HEAP_CLASSES);
}

uint32_t compaction_effort(const struct compaction *compaction) {
    const uint64_t thresholds = compaction->waste_bytes / threshold_of(compaction);
    const bool is_due = compaction->forced_passes > 0 ||
                        compaction->now_ms - compaction->paid_ms >= UNPAID_MS ||
                        compaction->now_ms - compaction->stepped_ms >= COMPACTION_PAUSE_MS_MAX;
    return (uint32_t)smaller(is_due + thresholds / THRESHOLDS_PER_EFFORT, EFFORT_MAX);
}

void compaction_pay(struct compaction *compaction, double passes) {
    const uint64_t pass_bytes = compaction->store->heap.used_bytes;
    ASSERT(compaction->is_running);
    compaction->paid_ms = compaction->now_ms;
    compaction->debt_bytes += (uint64_t)((passes < 1 ? passes : 1) * (double)pass_bytes);
    const uint64_t deferred =
        smaller(compaction->debt_bytes - compaction->debt_bytes / PAYMENT_SHARE,
                pass_bytes / PAYMENT_SHARE);
    while (compaction->debt_bytes > deferred) {
        step(compaction, false);
    }
}

void compaction_bury(struct store *store, size_t bytes) {
    for (uint64_t done_bytes = 0; done_bytes < bytes && !list_is_empty(&store->graveyard);) {
        done_bytes += bury_step(store);
    }
}

void compaction_drill(struct compaction *compaction) {
    const enum relocation_scope scope = compaction->relocation.scope;
    compaction->relocation.scope = RELOCATE_ALL;
    if (sweep(compaction, (size_t)4 * COMPACTION_STEP_WORK) && compaction->is_running) {
        end_pass(compaction);
    }
    compaction->relocation.scope = scope;
}
