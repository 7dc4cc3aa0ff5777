/* INFO's fields: each function appends one line, "name:value\r\n". So a field is one call in the
 * function of its section (node/server/info/info.c lists the sections), and that call is the only
 * place to edit.
 */
#ifndef TARN_PROTOCOL_INFO_FIELDS_H
#define TARN_PROTOCOL_INFO_FIELDS_H

#include "base/buffer.h"

#include <stdint.h>

void info_text(struct buffer *info, const char *name, const char *value);
void info_bool(struct buffer *info, const char *name, bool value); /* 0 or 1 */
void info_unsigned(struct buffer *info, const char *name, uint64_t value);
void info_signed(struct buffer *info, const char *name, int64_t value);
void info_size(struct buffer *info, const char *name, uint64_t bytes);    /* 1.50M */
void info_ratio(struct buffer *info, const char *name, double value);     /* 1.50 */
void info_percent(struct buffer *info, const char *name, double value);   /* 1.50% */
void info_seconds(struct buffer *info, const char *name, double seconds); /* 1.500000 */

/* The form of info_size() alone. */
void info_append_size(struct buffer *text, uint64_t bytes);

/* ---- reading ---- */

/* Removes the first line from `rest`. Returns false if there is none. */
bool info_take_line(struct span *rest, struct span *name, struct span *value);
/* Returns the value of the first line with this name. Its bytes are NULL if there is none. */
struct span info_find(struct span info, const char *name);
/* Removes the first pair from a list such as "keys=3,expires=0". Returns false if there is none. */
bool info_take_pair(struct span *rest, struct span *name, struct span *value);
/* Returns the value of the first pair with this name. Its bytes are NULL if there is none. */
struct span info_find_pair(struct span pairs, const char *name);

#endif
