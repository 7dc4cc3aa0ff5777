/* The steps of the wall clock that a WAL's clock notes record (core/commands/note.h).
 *
 * Timestamps alone cannot tell a step forward from an idle period. With the notes, each timestamp
 * can be converted to the clock as it was last set.
 *
 * Lifecycle: zero it; clock_steps_add() in the order of the WAL; clock_steps_free(). Pure.
 */
#ifndef TARN_PAST_CLOCK_STEPS_H
#define TARN_PAST_CLOCK_STEPS_H

#include "core/commands/note.h"
#include "core/oplog/reader.h"

struct clock_step {
    struct note_clock note;
    uint64_t position;  /* of the note; for a late note, where its writer stopped */
    int64_t earlier_ms; /* the sum of all earlier steps */
};

struct clock_steps {
    struct clock_step *list;
    size_t count;
    int64_t total_ms;
    int64_t distance_ms; /* the sum of their absolute values; its limit prevents overflows */
    uint64_t read_end;   /* the end of the last note that was added */
};

/* Returns whether the record batch is a clock note, and adds its step unless that is known. */
bool clock_steps_add(struct clock_steps *steps, const struct oplog_frame *frame);
/* Returns the time of a record batch by the clock after the last step. */
int64_t clock_steps_convert(const struct clock_steps *steps, const struct oplog_frame *frame);
/* Whether the clock jumped over this time, and was not set back by as much. */
bool clock_steps_have_skipped(const struct clock_steps *steps, int64_t time_ms);
void clock_steps_free(struct clock_steps *steps);

#endif
