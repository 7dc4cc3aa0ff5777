/* JSON location: the steps from a document's root to one value. The root's location is empty. The
 * log holds locations, so the form of a step is permanent:
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     big endian: 2 * an element's index, or 2 * the length of a name + 1
 *   4       ...   the name, in stored form (json_string.h)
 *
 * Compared as bytes, a container comes before its children, and elements come in their order.
 */
#ifndef TARN_STORE_JSON_LOCATION_H
#define TARN_STORE_JSON_LOCATION_H

#include "core/store/json/json_value.h"

#define JSON_STEP_HEAD_BYTES 4

void json_location_append(struct buffer *location, const struct json_step *step);
/* Removes the first step. Returns false if no whole step is left. */
bool json_location_take(struct span *location, struct json_step *step);
/* Removes the last step, and returns it. The location must not be the root's. */
struct json_step json_location_take_last(struct span *location);
/* Checks foreign bytes, and counts their steps. */
bool json_location_is_valid(struct span location, size_t *depth);
/* Moves *value along the steps. Returns false if a step leads nowhere. */
bool json_location_follow(struct span location, struct json_value *value);

#endif
