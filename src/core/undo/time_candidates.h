/* The places in the WAL that a time can mean.
 *
 * While timestamps only grow, there is one: before the first record batch with a later time. After
 * the clock was set back, the WAL does not show whether it was wrong before or after that step.
 * The candidates for the time 15 are marked with "|":
 *
 *   10 12 | 20 30            the clock was never set back
 *   10 | 99 12 | 20          the clock passed 15 twice
 *   10 | 98 99 | 20          98 and 99 may have been written before 15
 *   10 | 1 2 | 20            1 and 2 may have been written after 15
 *   10 1 12 | 20 99 30       both steps are too far from 15 to matter
 *
 * A distant step also matters if no gap since the time is long enough to hide the jump that the
 * step corrects. The clock was then already ahead, and the caller must search for time_ms +
 * lead_ms:
 *
 *   14 | 16 18 | 20 22 24 20   the clock was 4 ahead, so 16 and 18 were written before 15
 *
 * Lifecycle: initialize time_ms; time_candidates_add() for each batch; time_candidates_end(). Pure.
 */
#ifndef TARN_PAST_TIME_CANDIDATES_H
#define TARN_PAST_TIME_CANDIDATES_H

#include <stddef.h>
#include <stdint.h>

/* A further candidate replaces the last one. */
#define TIME_CANDIDATES_MAX 8
/* Smaller steps are ignored. They are normal after a failover, and in WALs of earlier versions. */
#define TIME_STEP_IGNORED_MS 100
/* The same for distant steps. tarn-cluster tolerates as much skew between the current clocks. */
#define TIME_LEAD_IGNORED_MS 1000

struct time_candidate {
    uint64_t position;
    int64_t previous_ms; /* the time of the batch before, or 0 */
    int64_t next_ms;     /* the time of the batch after, or 0 */
    bool is_converted;   /* both times are from clock_steps_convert() */
};

struct time_candidates {
    int64_t time_ms;
    struct time_candidate list[TIME_CANDIDATES_MAX];
    size_t count;
    int64_t lead_ms; /* how far the clock was ahead at time_ms, according to distant steps */

    int64_t previous_ms;
    int64_t passed_ms;  /* the timestamp that has passed time_ms, or 0 while before it */
    int64_t gap_ms_max; /* between two batches since then */
    /* A step back before time_ms that the clock has not made up for, if its previous_ms is not
     * 0. */
    struct time_candidate step;
};

/* Takes the start and the time of the next record batch. */
void time_candidates_add(struct time_candidates *candidates, uint64_t position, int64_t batch_ms);
/* Takes the end of the WAL, and the time that its writer's clock shows now, or 0 if unknown. At
 * least one candidate exists afterwards. */
void time_candidates_end(struct time_candidates *candidates, uint64_t position, int64_t now_ms);
/* Adds the candidates of a search in converted times, and keeps the list in the WAL's order. */
void time_candidates_merge(struct time_candidates *candidates,
                           const struct time_candidates *converted);

#endif
