/* JSON parser: turns text (RFC 8259) into a pack, in one pass and without recursion.
 *
 * If an object has a name twice, the member keeps its first place and gets its last value. A byte
 * order mark before the text is ignored. Errors have the words of Redis. No state, any thread.
 */
#ifndef TARN_STORE_JSON_PARSER_H
#define TARN_STORE_JSON_PARSER_H

#include "core/store/json/json_pack.h"

#define JSON_ERROR_TOO_LARGE "ERR JSON document is larger than the limit of 512 MiB"

struct json_parsed {
    const char *error; /* NULL: the text is valid */
    size_t offset;     /* of the error in the text */
    size_t depth;      /* the deepest nesting of arrays and objects */
    bool is_rounded;   /* a number had more digits than its stored form keeps */
};

/* Appends the pack of the text. After an error the buffer has its old length. */
struct json_parsed json_parse(struct span text, struct buffer *pack);
/* Appends the error with its place: "expected value at line 1 column 7". */
void json_parse_explain(struct span text, const struct json_parsed *parsed, struct buffer *message);

/* Whether foreign bytes are a pack that json_parse() could have made, no deeper than depth_max. */
bool json_pack_is_valid(struct span bytes, size_t depth_max);

#endif
