/* Compaction: decides when one store is swept, and takes the steps. See README.md.
 *
 *   idle -> running      the waste reaches a threshold [compaction_review()], or on request
 *                        [compaction_force()]
 *   running -> idle      little waste is left [compaction_review()], or a whole pass has moved next
 *                        to nothing [compaction_step()]
 *
 * After such a futile pass the remaining waste is tolerated for a time, which doubles with each
 * futile pass. New waste still starts a run.
 *
 * One thread: the store's. No function may be called inside a command.
 */
#ifndef TARN_STORE_COMPACTION_H
#define TARN_STORE_COMPACTION_H

#include "base/relocation.h"
#include "core/store/store.h"

/* The work of one step, in the units of base/relocation.h. */
#define COMPACTION_STEP_WORK 512
/* A run takes a step at least this often, however little writes pay. */
#define COMPACTION_PAUSE_MS_MAX 4

struct compaction {
    struct store *store;
    struct relocation relocation;
    bool is_running;
    uint32_t forced_passes; /* left of those that compaction_force() asked for */
    uint64_t debt_bytes;    /* of objects that writers must still visit */
    int64_t paid_ms;        /* the time of the last payment */
    int64_t stepped_ms;     /* and of the last step */
    /* From the last review. */
    uint64_t waste_bytes;
    uint64_t overhead_bytes; /* free space in slabs that no move can release */
    int64_t now_ms;

    bool pass_is_whole;        /* the current pass began during this run */
    uint32_t deferred_steps;   /* steps of this pass that only chose slabs */
    uint64_t pass_moved_bytes; /* relocation.moved_bytes at its start */
    uint64_t tolerated_bytes;
    int64_t tolerated_until_ms;
    int64_t tolerance_ms;
};

void compaction_init(struct compaction *compaction, struct store *store);
void compaction_free(struct compaction *compaction);

/* Measures the store's waste, and starts or ends a run. allocator_waste is that of struct
 * waste_budget. now_ms is monotonic. */
void compaction_review(struct compaction *compaction, double allocator_waste, int64_t now_ms);
/* Starts a run for waste below the threshold too, and even if activedefrag is off. Follows a
 * review. The request is complete when forced_passes is 0. */
void compaction_force(struct compaction *compaction);

/* Takes one step of a run. */
void compaction_step(struct compaction *compaction);
/* Returns the number of steps in each millisecond that the waste calls for, besides those that
 * writes pay for. */
uint32_t compaction_effort(const struct compaction *compaction);
/* Takes the steps that writes owe for allocating memory: this fraction of a pass. A small part of
 * the debt may be left for later steps, which spreads the cost of a large write. */
void compaction_pay(struct compaction *compaction, double passes);
/* Frees this many bytes of deleted values, if there are any. Without this help from writes,
 * large values could be written and deleted faster than they are freed. */
void compaction_bury(struct store *store, size_t bytes);

/* For tests: takes a step that moves every object, whatever the waste. */
void compaction_drill(struct compaction *compaction);

#endif
