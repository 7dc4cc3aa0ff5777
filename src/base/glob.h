/* Glob patterns with Redis' rules: * ? [abc] [^a] [a-z] \x. Bytes, no locale, no recursion, and
 * work bounded by pattern length x text length. Source: the behaviour of redis-server's KEYS. */
#ifndef TARN_BASE_GLOB_H
#define TARN_BASE_GLOB_H

#include "base/span.h"

#include <stdint.h>

/* Takes linear time, unless a "?", a class or an escape stands between two stars. */
bool glob_match(struct span pattern, struct span text);
bool glob_match_nocase(struct span pattern, struct span text);

/* "*", which matches every text. */
static inline bool glob_is_any(struct span pattern) {
    return pattern.length == 1 && pattern.bytes[0] == '*';
}

/* ---- bounded work, for patterns that clients choose ---- */

/* Shortening a pattern of up to this length gains nothing. */
#define GLOB_SHORT_BYTES 64

struct block;

/* Returns an equivalent pattern for glob_match() in which no element is longer than about 512
 * bytes, or NULL if there is no memory. The time to match it thus has a bound that depends only on
 * the text. The caller releases the block. The result for "**" is "*", so apply glob_is_any() to
 * the original. */
struct block *glob_shorten(struct span pattern);
/* Shortens a long pattern if memory allows. Returns NULL, or the block that now holds *pattern. */
struct block *glob_shorten_if_long(struct span *pattern);

enum glob_result { GLOB_MISMATCH, GLOB_MATCH, GLOB_UNDECIDED };

/* The state of a match between its steps. All zeros at the start. */
struct glob_progress {
    size_t place;         /* in the pattern */
    size_t position;      /* in the text */
    size_t star_place;    /* after the last star, or 0 */
    size_t star_position; /* the first byte that this star has not taken */
};

/* Continues glob_match() while *work is positive, and subtracts the pattern bytes that it has
 * examined. An element is never split. Updates the progress if the result is undecided. */
enum glob_result glob_match_step(struct span pattern, struct span text,
                                 struct glob_progress *progress, int64_t *work);

#endif
