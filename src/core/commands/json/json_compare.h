/* Comparing JSON values, for filters and JSON.ARRINDEX. Each function subtracts its work from
 * *work_left. Once that is negative, the result means nothing.
 */
#ifndef TARN_COMMANDS_JSON_COMPARE_H
#define TARN_COMMANDS_JSON_COMPARE_H

#include "core/commands/json/json_path.h"
#include "core/store/json/json_value.h"

/* Reading so many bytes counts as much work as visiting one value. */
#define JSON_BYTES_PER_WORK 16

/* Whether `stored`, a value of a document, has all that `value` has. Two such values are equal if
 * their texts have the same length. Members may have any order, and 1 differs from 1.0. */
bool json_is_contained(const struct json_value *value, const struct json_value *stored);

/* Compares two values. Only numbers, strings and booleans can be less or greater. */
enum json_relation json_relate(const struct json_value *left, const struct json_value *right,
                               int64_t *work_left);

#endif
