/* The commands on JSON documents. core/store/json/README.md has the design.
 *
 *   json_get.c      JSON.GET, MGET
 *   json_inspect.c  JSON.TYPE, STRLEN, ARRLEN, OBJLEN, OBJKEYS, ARRINDEX, RESP, DEBUG
 *   json_set.c      JSON.SET, MSET, MERGE, DEL, FORGET, CLEAR
 *   json_scalar.c   JSON.NUMINCRBY, NUMMULTBY, NUMPOWBY, TOGGLE, STRAPPEND
 *   json_array.c    JSON.ARRAPPEND, ARRINSERT, ARRPOP, ARRTRIM
 */
#ifndef TARN_COMMANDS_JSON_H
#define TARN_COMMANDS_JSON_H

#include "core/commands/command.h"

/* The shared fields of the rows with one key. */
#define JSON_READS                                                                                 \
    .flags = COMMAND_READONLY, .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS), .group = "json"
#define JSON_WRITES(more_flags)                                                                    \
    .flags = COMMAND_WRITE | (more_flags),                                                         \
    .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE), .group = "json"

#define JSON_BY_PATH "O(P) where P is the number of values that the path visits."
#define JSON_BY_SIZE                                                                               \
    "O(P+N) where P is the number of values that the path visits, and N is the size of the "       \
    "values that are read or changed."

extern const struct command json_get_commands[];
extern const struct command json_inspect_commands[];
extern const struct command json_set_commands[];
extern const struct command json_scalar_commands[];
extern const struct command json_array_commands[];

#endif
