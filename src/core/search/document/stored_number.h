/* Stored number: the text of a NUMERIC value. An index has only the nearest double, so a result
 * needs the document unless the text is that double's spelling.
 */
#ifndef TARN_SEARCH_STORED_NUMBER_H
#define TARN_SEARCH_STORED_NUMBER_H

#include "base/numbers.h"

#include <math.h>

/* Returns a whole number's digits, or else the shortest text that reads back as the same double. A
 * JSON document stores a fraction in this form. */
struct span stored_number_spell(char place[static NUMBER_DOUBLE_TEXT_BYTES_MAX], double number);
/* Whether the text is short, and is the spelling of its double, unlike 007 or 2.50. */
bool stored_number_is_plain(struct span text);

/* Whether several integers round to this double. */
static inline bool stored_number_is_ambiguous(double number) {
    return isfinite(number) && fabs(number) >= 0x1p53;
}

/* Whether the text is an integer that differs from the spelling of `number`, its nearest double. */
bool stored_number_is_rounded(struct span text, double number);

#endif
