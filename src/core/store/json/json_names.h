/* Removes repeated names from an object that is being parsed, in linear time. */
#ifndef TARN_STORE_JSON_NAMES_H
#define TARN_STORE_JSON_NAMES_H

#include "base/buffer.h"

/* The pack ends with `count` members, from offset `start` on. A member whose name comes again keeps
 * its place, and gets the last value of that name. */
void json_names_make_unique(struct buffer *pack, size_t start, uint32_t count);

#endif
