/* JSON: a writer for the page's data. Commas come by themselves.
 *
 * Each value takes its name in an object, or NULL in an array and at the top.
 *
 * Names of keys and clients are bytes, not UTF-8. So a text has one character for each byte, U+0000
 * to U+00FF, and the output is ASCII without line breaks. files/format.js decodes it.
 */
#ifndef TARN_SERVER_JSON_H
#define TARN_SERVER_JSON_H

#include "base/buffer.h"

/* bracket: '{' or '['. */
void json_open(struct buffer *out, const char *name, char bracket);
/* bracket: '}' or ']'. */
void json_close(struct buffer *out, char bracket);

void json_number(struct buffer *out, const char *name, uint64_t number);
void json_bool(struct buffer *out, const char *name, bool value);
void json_bytes(struct buffer *out, const char *name, struct span bytes);
void json_text(struct buffer *out, const char *name, const char *text);

#endif
