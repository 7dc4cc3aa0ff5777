/* Past: the data of a moment, rebuilt in parts that fit into bounded memory.
 *
 *   past_new()    one pass over the log, from the base to the moment. It sorts the effects on the
 *                 chosen slots aside, by runs of slots
 *   past_next()   loads the images of a run into a store of its own, and applies its effects
 *   past_free()
 *
 * A run that does not fit is split into shorter runs, and a single slot by the hashes of its keys.
 *
 *  1. Parts come in the order of their slots.
 *  2. Each chosen name in a chosen slot is covered by exactly one part, whether a key had it or
 *     not.
 *  3. A part's store has the covered keys as they were, expired ones too. It may have other keys,
 *     and these may be wrong. With a choice of all keys it has no others.
 *
 * Memory: two parts, about two thirds of a part's limit for what is sorted aside, and a filter
 * (past_names.h). Two things are never split, whatever their size: one key, and those keys of one
 * slot whose names took part in a rename since the base. A server pages them (base/paging.h).
 *
 * Disk: about the size of the chosen keys' effects. A run that is split takes as much again, and a
 * slot that is split also the size of its image. Without that room the work goes on more slowly:
 * each part then costs a pass over the log.
 *
 * Thread: one; blocks. Other threads may read a part, which never changes.
 */
#ifndef TARN_PAST_PAST_H
#define TARN_PAST_PAST_H

#include "core/undo/key_choice.h"
#include "core/undo/moment.h"

#define PAST_PART_BYTES_MAX ((size_t)48 * 1024 * 1024)

struct past;

/* The plan is copied. The objects that it points to must live until past_free(). */
struct past_plan {
    const struct moment *moment;
    const struct disk *log; /* NULL: the moment is the end of its base */
    const struct key_choice *choice;
    const struct store_options *options;
    uint64_t secret; /* of the hashes of names. A part's store may have another one */
    /* Of the parts' stores; a key in a later one is a failure. 0: as many as the files need. */
    uint32_t databases;
    const struct disk *scratch; /* for what is sorted aside (core/snapshot/scratch.h), or NULL */
    const char *scratch_name;
    uint64_t scratch_bytes_max; /* 0: as much as the disk takes */
    size_t part_bytes_max;      /* 0: PAST_PART_BYTES_MAX; less in tests */
    struct past_pace pace;
    struct buffer *report; /* a sentence is appended for a failure */
};

struct past_part {
    struct store *store; /* its slots are the part's; not all of them are chosen */
    /* In a store with the plan's secret, the covered keys are between these positions of
     * table_scan(). scan_end 0: up to the end. */
    uint64_t scan_first;
    uint64_t scan_end;
    bool is_last; /* no later part has one of its slots */
};

/* NULL: it failed. */
struct past *past_new(const struct past_plan *plan);
/* All of its parts have been freed. NULL is allowed. */
void past_free(struct past *past);

/* Whether later parts will read the log, because there was no room to sort it aside. If not, the
 * log may be removed; a split that finds no room later then fails. */
bool past_needs_log(const struct past *past);
/* How many databases the parts' stores have. */
uint32_t past_databases(const struct past *past);
/* Answers the FUNCTION libraries that the node had at the moment. They are not in the parts. */
const struct libraries *past_libraries(const struct past *past);
/* Appends the definitions of its search indexes, in the form of core/store/index_catalog.h. */
void past_write_catalog(const struct past *past, struct buffer *serialized);
/* Appends the lines of open_parts.h: the transactions over shards that had pinned a chosen slot at
 * the moment. They are complete once past_next() has answered PAST_END. */
void past_format_open_parts(const struct past *past, struct buffer *lines);

enum past_status { PAST_PART, PAST_END, PAST_FAILED };

/* The caller may keep one earlier part meanwhile. After a failure only freeing is allowed. */
enum past_status past_next(struct past *past, struct past_part **part);
/* Calls the pace. NULL is allowed. */
void past_part_free(struct past_part *part);

/* Whether the name is chosen, and this part answers for it. The slot is chosen, and is the part's.
 * hash: of the name, with the plan's secret. Any thread. */
bool past_part_covers(const struct past_part *part, uint16_t slot, struct span name, uint64_t hash);

#endif
