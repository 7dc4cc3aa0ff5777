#include "core/undo/clock_steps.h"

#include "base/memory.h"
#include "core/undo/time_candidates.h"

#include <stdlib.h>

/* Adds two times from a WAL. Invalid ones wrap around instead of overflowing. */
static int64_t sum_of(int64_t one_ms, int64_t other_ms) {
    return (int64_t)((uint64_t)one_ms + (uint64_t)other_ms);
}

/* Returns the sum of the steps from a WAL offset on. */
static int64_t sum_since(const struct clock_steps *steps, uint64_t position) {
    for (size_t i = 0; i < steps->count; i++) {
        if (steps->list[i].position >= position) {
            return steps->total_ms - steps->list[i].earlier_ms;
        }
    }
    return 0;
}

/* Inserts the step of the note at a WAL offset. A late note adds only what is not yet known. */
static void insert_step(struct clock_steps *steps, const struct note_clock *note,
                        uint64_t position) {
    int64_t step_ms = note->to_ms - note->from_ms;
    if (note->since != 0) {
        step_ms -= sum_since(steps, note->since);
        position = note->position < position ? note->position : position;
    }
    if (llabs(step_ms) > NOTE_CLOCK_MS_MAX - steps->distance_ms) {
        return;
    }
    const int64_t earlier_ms = steps->total_ms - sum_since(steps, position);
    steps->list = memory_realloc(steps->list, (steps->count + 1) * sizeof(steps->list[0]));
    size_t index = steps->count++;
    for (; index > 0 && steps->list[index - 1].position >= position; index--) {
        steps->list[index] = steps->list[index - 1];
        steps->list[index].earlier_ms += step_ms;
    }
    steps->list[index] =
        (struct clock_step){.note = *note, .position = position, .earlier_ms = earlier_ms};
    steps->list[index].note.to_ms = note->from_ms + step_ms;
    steps->total_ms += step_ms;
    steps->distance_ms += llabs(step_ms);
}

bool clock_steps_add(struct clock_steps *steps, const struct oplog_frame *frame) {
    struct span content = frame->content;
    struct effect_record record;
    struct note note;
    if (effect_read(&content, &record) != EFFECT_READ_DONE || !note_read(&record.effect, &note) ||
        note.kind != NOTE_CLOCK) {
        return false;
    }
    if (frame->position >= steps->read_end) {
        steps->read_end = frame->end;
        insert_step(steps, &note.clock, frame->position);
    }
    return true;
}

/* Whether a record batch was written before a step. A note comes slightly after its step, so the
 * timestamp decides for the last batches before the note. */
static bool precedes(const struct oplog_frame *frame, const struct clock_step *step) {
    const struct note_clock *note = &step->note;
    if (frame->position >= step->position || frame->position < note->position) {
        return frame->position < step->position;
    }
    return note->to_ms > note->from_ms ? frame->time_ms < note->to_ms - TIME_STEP_IGNORED_MS
                                       : frame->time_ms >= note->from_ms - TIME_STEP_IGNORED_MS;
}

int64_t clock_steps_convert(const struct clock_steps *steps, const struct oplog_frame *frame) {
    size_t next = 0;
    for (size_t end = steps->count; next < end;) {
        const size_t middle = (next + end) / 2;
        if (precedes(frame, &steps->list[middle])) {
            end = middle;
        } else {
            next = middle + 1;
        }
    }
    const int64_t later_ms =
        next == steps->count ? 0 : steps->total_ms - steps->list[next].earlier_ms;
    return sum_of(frame->time_ms, llabs(later_ms) > NOTE_CLOCK_STEP_MS_MIN ? later_ms : 0);
}

bool clock_steps_have_skipped(const struct clock_steps *steps, int64_t time_ms) {
    for (size_t i = 0; i < steps->count; i++) {
        if (steps->list[i].note.from_ms < time_ms && time_ms < steps->list[i].note.to_ms) {
            return steps->total_ms > NOTE_CLOCK_STEP_MS_MIN;
        }
    }
    return false;
}

void clock_steps_free(struct clock_steps *steps) {
    memory_free(steps->list);
}
