/* Past: the data of a moment, rebuilt in parts that fit into bounded memory.
 *
 *   past_new()    one pass over the log, from the base to the moment. It sorts the effects on the
 *                 chosen slots aside, by runs of slots. The log is not needed afterwards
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
 *  4. The first part with slot 0 has the libraries of functions.
 *
 * Thread: one; blocks. Other threads may read a part, which never changes.
 */
#ifndef TARN_PAST_PAST_H
#define TARN_PAST_PAST_H

#include "past/key_choice.h"
#include "past/moment.h"

#define PAST_PART_BYTES_MAX ((size_t)48 * 1024 * 1024)

struct past;

/* What the plan points to must outlive the past. */
struct past_plan {
    const struct moment *moment;
    const struct disk *log; /* NULL: the moment is the end of its base */
    const struct key_choice *choice;
    const struct store_options *options;
    uint64_t secret;            /* of the parts' stores */
    uint32_t databases;         /* of the parts' stores; a key in a later one is a failure */
    const struct disk *scratch; /* for what is sorted aside (snapshot/scratch.h) */
    const char *scratch_name;
    size_t part_bytes_max; /* 0: PAST_PART_BYTES_MAX; less in tests */
    struct past_pace pace;
    struct buffer *report; /* a sentence is appended for a failure */
};

struct past_part {
    struct store *store; /* its slots are the part's; not all of them are chosen */
    /* The covered keys are between these positions of table_scan(). scan_end 0: up to the end. */
    uint64_t scan_first;
    uint64_t scan_end;
    bool is_last; /* no later part has one of its slots */
};

/* NULL: it failed. */
struct past *past_new(const struct past_plan *plan);
/* All of its parts have been freed. NULL is allowed. */
void past_free(struct past *past);

enum past_status { PAST_PART, PAST_END, PAST_FAILED };

/* The caller may keep one earlier part meanwhile. */
enum past_status past_next(struct past *past, struct past_part **part);
void past_part_free(struct past_part *part); /* NULL is allowed */

/* Whether the name is chosen, and this part answers for it. The slot is chosen, and is the part's.
 * hash: store_hash() of the name. Any thread. */
bool past_part_covers(const struct past_part *part, uint16_t slot, struct span name, uint64_t hash);

#endif
