/* JSON printer: appends values as text. Strings and numbers are stored as they are printed, so
 * printing only copies them and adds the punctuation.
 */
#ifndef TARN_STORE_JSON_PRINTER_H
#define TARN_STORE_JSON_PRINTER_H

#include "core/store/json/json_value.h"

/* The white space of JSON.GET. */
struct json_style {
    struct span indent;
    struct span newline;
    struct span space;
    size_t level; /* of the value to print: so many indents stand before its closing bracket */
};

static inline bool json_style_is_plain(const struct json_style *style) {
    return (style->indent.length | style->newline.length | style->space.length) == 0;
}

/* The text of null, false or true, followed by a zero byte. */
static inline struct span json_word(enum json_kind kind) {
    static const char words[][8] = {"null", "false", "true"};
    return span_of(words[kind], kind == JSON_FALSE ? 5 : 4);
}

/* Prints without white space. */
void json_print(const struct json_value *value, struct buffer *text);
void json_print_styled(const struct json_value *value, const struct json_style *style,
                       struct buffer *text);
/* The length of that text. Counting ends early once the length is beyond `enough`. */
size_t json_styled_bytes(const struct json_value *value, const struct json_style *style,
                         size_t enough);

/* For callers that print containers of their own. Prints the comma, line break and name before a
 * child that is `depth` levels inside the style's level. */
void json_print_step(const struct json_step *step, const struct json_style *style, size_t depth,
                     struct buffer *text);
/* Prints only the line break, with its indents. */
void json_print_line(const struct json_style *style, size_t depth, struct buffer *text);

#endif
