#include "core/undo/time_candidates.h"

/* Appends a candidate to the list. */
static void append(struct time_candidates *candidates, struct time_candidate candidate) {
    candidates->count += candidates->count < TIME_CANDIDATES_MAX;
    candidates->list[candidates->count - 1] = candidate;
}

/* Records a place at which the clock has passed the time, and an open step before it. */
static void pass(struct time_candidates *candidates, struct time_candidate here) {
    if (candidates->step.previous_ms != 0) {
        append(candidates, candidates->step);
        candidates->step.previous_ms = 0;
    }
    append(candidates, here);
    candidates->passed_ms = here.next_ms;
}

/* Whether the clock was set back between two readings. */
static bool went_back(int64_t first_ms, int64_t second_ms) {
    return first_ms > TIME_STEP_IGNORED_MS && second_ms < first_ms - TIME_STEP_IGNORED_MS;
}

/* Takes two consecutive readings that are both after the time. */
static void track_lead(struct time_candidates *candidates, int64_t first_ms, int64_t second_ms) {
    const int64_t step_ms = first_ms - second_ms;
    if (-step_ms > candidates->gap_ms_max) {
        candidates->gap_ms_max = -step_ms;
    } else if (step_ms > candidates->gap_ms_max && step_ms > TIME_LEAD_IGNORED_MS &&
               step_ms > candidates->lead_ms) {
        candidates->lead_ms = step_ms;
    }
}

void time_candidates_add(struct time_candidates *candidates, uint64_t position, int64_t batch_ms) {
    const struct time_candidate here = {position, candidates->previous_ms, batch_ms, false};
    const bool has_passed = candidates->passed_ms != 0;
    candidates->previous_ms = batch_ms;
    if (has_passed && !went_back(candidates->passed_ms, batch_ms)) {
        track_lead(candidates, here.previous_ms, batch_ms);
        return;
    }
    if (batch_ms > candidates->time_ms) {
        pass(candidates, here);
    } else if (has_passed) {
        candidates->passed_ms = 0;
    } else if (batch_ms >= candidates->step.previous_ms) {
        candidates->step =
            went_back(here.previous_ms, batch_ms) ? here : (struct time_candidate){0};
    }
}

void time_candidates_end(struct time_candidates *candidates, uint64_t position, int64_t now_ms) {
    if (candidates->passed_ms == 0 || (now_ms != 0 && went_back(candidates->passed_ms, now_ms))) {
        pass(candidates, (struct time_candidate){position, candidates->previous_ms, 0, false});
    } else if (now_ms != 0) {
        track_lead(candidates, candidates->previous_ms, now_ms);
    }
}

void time_candidates_merge(struct time_candidates *candidates,
                           const struct time_candidates *converted) {
    struct time_candidate *list = candidates->list;
    for (size_t i = 0; i < converted->count; i++) {
        struct time_candidate added = converted->list[i];
        bool is_listed = false;
        for (size_t j = 0; j < candidates->count; j++) {
            is_listed |= list[j].position == added.position;
        }
        if (is_listed) {
            continue;
        }
        added.is_converted = true;
        append(candidates, added);
        for (size_t j = candidates->count - 1; j > 0 && list[j - 1].position > added.position;
             j--) {
            list[j] = list[j - 1];
            list[j - 1] = added;
        }
    }
}
