/* JSON numbers in their stored form: the text that Redis prints.
 *
 * An integer from -2^63 to 2^64 - 1 is its digits. Any other number is a double, with the fewest
 * digits that read back as the same double, and always with a point or an exponent: 3.0, 0.00001,
 * 1e-6, 1.5e16. Converting a stored form again does not change it. Packs are checked by this rule,
 * so the form is permanent.
 */
#ifndef TARN_STORE_JSON_NUMBER_H
#define TARN_STORE_JSON_NUMBER_H

#include "base/span.h"

#include <stdint.h>

/* Room for any stored form. */
#define JSON_NUMBER_BYTES_MAX 32

/* Holds signed and unsigned integers of 64 bits. */
__extension__ typedef __int128 json_integer;

struct json_number {
    bool is_integer;
    json_integer integer; /* only with is_integer */
    double real;          /* always */
};

/* Converts the number with which `text` begins, and removes the number. Advances *out. Returns an
 * error, or NULL. Sets *is_rounded if the stored form has a different decimal value. */
const char *json_number_take(struct span *text, char **out, bool *is_rounded);

bool json_number_is_integer(struct span stored);
struct json_number json_number_read(struct span stored);
/* Writes the stored form. Returns its length, or 0 if the number is out of range. */
size_t json_number_write(char *place, const struct json_number *number);

#endif
