/* JSON strings in their stored form: valid UTF-8 without the quotes, in which only the quote, the
 * backslash and control characters are escaped, each in its shortest way. A string has one stored
 * form, so equal strings have equal bytes.
 */
#ifndef TARN_STORE_JSON_STRING_H
#define TARN_STORE_JSON_STRING_H

#include "base/buffer.h"

/* The longest character in stored form: \u001f. */
#define JSON_CHARACTER_BYTES_MAX 6

/* Converts the first character of `text`, which is inside a string of JSON text, and removes the
 * character. Advances *out, by no more bytes than were removed. Returns an error, or NULL. */
const char *json_character_take(struct span *text, char **out);
/* Writes the stored form of a code point, and returns its end. */
char *json_character_write(char *place, uint32_t code);

/* Appends the bytes that a stored string stands for. */
void json_string_decode(struct span stored, struct buffer *bytes);
/* The number of these bytes. */
size_t json_string_length(struct span stored);
/* The longest prefix of at most bytes_max that ends between two characters. */
struct span json_string_prefix(struct span stored, size_t bytes_max);

#endif
