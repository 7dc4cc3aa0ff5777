/* Key comparison: whether a live key has the value and the expiry that it had. Large values are
 * compared in steps, between which clients may write.
 *
 *  1. The answer is true of the live key at the last step.
 *  2. If the key is written between two steps, the comparison begins again. After
 *     KEY_COMPARISON_TRIES the key counts as different, so a busy key holds up no undo.
 *  3. Expired fields of a hash do not count, on either side.
 *
 * Lifecycle: key_comparison_begin(), key_comparison_step() until it has an answer,
 * key_comparison_end(). Thread: any that has the live store.
 */
#ifndef TARN_PAST_KEY_COMPARISON_H
#define TARN_PAST_KEY_COMPARISON_H

#include "core/store/place.h"

#define KEY_COMPARISON_TRIES 3

/* The digest of one collection, so far. */
struct key_comparison_side {
    uint64_t position;
    uint64_t sum;
    bool is_done;
};

struct key_comparison {
    const struct entry *past;
    int64_t now_ms; /* fields that expire up to this time are left out */
    uint32_t tries;
    bool is_watching;
    uint64_t writes; /* of the watched key, at the end of the last step */
    size_t offset;   /* of strings: they are equal up to here */
    struct key_comparison_side sides[2];
    /* May be set before a step: the bytes of a cold live value. NULL: the step reads the disk. */
    const char *cold_value;
};

enum key_comparison_answer { KEY_IS_SAME, KEY_DIFFERS, KEY_COMPARISON_GOES_ON };

static inline void key_comparison_begin(struct key_comparison *comparison, const struct entry *past,
                                        int64_t now_ms) {
    *comparison = (struct key_comparison){.past = past, .now_ms = now_ms};
}

/* Whether the comparison of these entries needs a value from the disk. */
bool key_comparison_reads(const struct entry *past, const struct entry *live);
/* Compares the next piece of the live key, which must exist. Subtracts the compared bytes from
 * *work_left, and returns when that is used up. */
enum key_comparison_answer key_comparison_step(struct key_comparison *comparison,
                                               struct place *live, int64_t *work_left);
/* Also before there is an answer. */
void key_comparison_end(struct key_comparison *comparison, const struct place *live);

#endif
