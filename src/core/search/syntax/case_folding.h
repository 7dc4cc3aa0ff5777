/* Case folding: the form of a text in which upper and lower case are equal.
 *
 * Each character becomes one character, so "ß" and "ss" stay different, as in RediSearch. Bytes
 * that are not valid UTF-8 stay as they are.
 */
#ifndef TARN_SEARCH_CASE_FOLDING_H
#define TARN_SEARCH_CASE_FOLDING_H

#include "base/buffer.h"

/* Appends the folded text, which must not lie in `target`. */
void case_fold_append(struct buffer *target, struct span text);
/* Returns the folded text. That is `text` itself, or the new content of `scratch`. */
struct span case_fold(struct buffer *scratch, struct span text);

#endif
