/* Past export: writes the data of a moment as a snapshot or as an RDB file. The file is written
 * under a temporary name, and gets its own when it is whole. A snapshot begins a history of its
 * own, and its index lists exactly the chosen slots.
 *
 * Thread: one; blocks.
 */
#ifndef TARN_PAST_PAST_EXPORT_H
#define TARN_PAST_PAST_EXPORT_H

#include "core/undo/past.h"

struct past_export {
    const struct disk *target;
    const char *name;
    const char *temporary_name; /* other temporary files have this name with a suffix */
    bool is_rdb;
    bool compresses;
    /* Called when more slots are written: all before `slot_end`. Or NULL. */
    void (*progress)(void *context, uint32_t slot_end);
    void *context;
};

/* Takes all parts of the past, which was made of `plan`. Keys that had expired at the moment are
 * left out. False: a sentence is appended to the plan's report, and no file is left. */
bool past_export(struct past *past, const struct past_plan *plan, const struct past_export *wanted,
                 uint64_t *keys);

#endif
