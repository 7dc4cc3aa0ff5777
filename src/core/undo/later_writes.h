/* Later writes: finds the keys that were written after a moment, and marks them (key_marks.h).
 *
 *        moment            end of the damage                     now
 *   log  --|-- KEY_MARK_DAMAGED --|------- KEY_MARK_NEWER --------|
 *
 * These writes are not a client's, and make no key newer:
 *
 *   expiry, eviction  known by their events
 *   an undo           its writes stand between two notes (core/commands/note.h)
 *   an atomic move    its writes have no event, and the shard does not have their slot whole. The
 *                     writes of clients that a move passes on are in the source's log, too
 *   MIGRATE           RESTORE in a slot that is not whole. See also KEY_MARK_DELETED_IN_MOVE
 *
 * FT.DROPINDEX DD runs in steps. If the damage begins with its first step, the later steps are
 * damage too, but the writes between them are not. Step notes tell them apart.
 *
 * If the damage is one command, exactly the keys that it wrote are marked as damaged. For UNDO,
 * these are the keys that an undo wrote from there on.
 *
 * A flush or a swap counts as a write of every name in its databases.
 *
 * Thread: any. later_writes_read() blocks.
 */
#ifndef TARN_PAST_LATER_WRITES_H
#define TARN_PAST_LATER_WRITES_H

#include "core/commands/effect_codec.h"
#include "core/undo/key_choice.h"
#include "core/undo/key_marks.h"
#include "core/undo/moment.h"

struct later_writes {
    struct key_marks *marks;
    const struct key_choice *choice; /* other keys get no marks */
    struct slot_set whole;           /* the slots that the shard has whole at the next effect */
    bool is_damage;                  /* the next effect belongs to the damage */
    bool is_command;                 /* ... and to the command at the moment */
};

/* Marks the keys that one effect writes. */
void later_writes_mark(const struct later_writes *writes, const struct effect_record *record);

struct later_writes_plan {
    const struct past_files *files;
    const struct moment *moment;
    /* The damage ends before the frame at this position ... */
    uint64_t until;
    bool begins_with_damage; /* ... but includes the command at the moment */
    const struct past_pace *pace;
    struct buffer *report;
};

/* The slots for which a log has all writes of clients. */
struct later_writes_cover {
    struct slot_set always; /* whole from the moment to the end of the log */
    /* A line "TIME RANGES" for each change: the log covers these slots until the next line's time.
     * A slot that arrives counts from the note before, which precedes the end at its source. */
    struct buffer lines;
};

/* Reads the log from the moment to its end. `writes->whole` begins as the slots of the moment. The
 * caller frees the cover's lines. False: a sentence is appended to the report. */
bool later_writes_read(struct later_writes *writes, const struct later_writes_plan *plan,
                       struct later_writes_cover *cover);

#endif
