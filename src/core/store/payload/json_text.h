/* JSON text: writes a document whose arrays and objects announce their counts, as in the stored
 * forms of json_translation.h. The caller gives the names and values in order. Commas, colons and
 * closing brackets follow from the counts.
 *
 * Each writing function returns false if the document passes a limit of json_pack.h, or if a name
 * is no string. The text is of no use then. The caller frees `bytes`.
 */
#ifndef TARN_STORE_JSON_TEXT_H
#define TARN_STORE_JSON_TEXT_H

#include "core/store/json/json_number.h"
#include "core/store/json/json_pack.h"

struct json_text {
    struct buffer bytes;
    size_t depth;
    struct json_text_level {
        uint32_t items_left; /* a member is two items */
        bool is_object;
    } levels[JSON_DEPTH_MAX];
};

bool json_text_wants_name(const struct json_text *text);
bool json_text_is_whole(const struct json_text *text);

/* Begins an array of `count` elements, or an object of `count` members. */
bool json_text_open(struct json_text *text, bool is_object, uint64_t count);
/* word: "null", "true" or "false". */
bool json_text_word(struct json_text *text, const char *word);
bool json_text_string(struct json_text *text, struct span unescaped);
bool json_text_integer(struct json_text *text, json_integer number);
/* An infinity or NaN becomes null, as in Redis. */
bool json_text_real(struct json_text *text, double number);

#endif
