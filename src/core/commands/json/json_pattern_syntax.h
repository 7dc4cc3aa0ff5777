/* Finds where the items of a valid regular expression end. PCRE2 interprets them. Each function
 * removes bytes from the start of a text. Source: pcre2pattern(3). No state, any thread.
 */
#ifndef TARN_COMMANDS_JSON_PATTERN_SYNTAX_H
#define TARN_COMMANDS_JSON_PATTERN_SYNTAX_H

#include "base/span.h"

#include <stdint.h>

#define JSON_SYNTAX_UNBOUNDED UINT32_MAX

struct json_bounds {
    uint32_t min;
    uint32_t max;
};

/* Removes the prefix if the text starts with it. */
bool json_syntax_take(struct span *text, const char *prefix);
/* Removes a decimal number. Returns false, and leaves *number unchanged, if there is none. */
bool json_syntax_take_number(struct span *text, uint32_t *number);
/* Removes everything up to and including the terminator, and returns the part before it. */
struct span json_syntax_take_until(struct span *text, char terminator);
/* Removes one UTF-8 character, if there is one. */
void json_syntax_skip_character(struct span *text);
/* Removes comments, \Q, \E, and the layout that (?x) ignores. These may even separate an item from
 * its quantifier. *is_quoted is true between \Q and \E. */
void json_syntax_skip_ignored(struct span *text, bool is_extended, bool *is_quoted);
/* Removes a character, class, escape sequence or anchor. Returns false if it is unsupported. */
bool json_syntax_take_atom(struct span *text);
/* Removes a quantifier, without its lazy or possessive suffix. Returns false if there is none. */
bool json_syntax_take_bounds(struct span *text, struct json_bounds *bounds);
/* Removes option letters such as "im-x", and applies them to PCRE2 option bits. Stops at the
 * unsupported option "xx", which changes the syntax of classes. */
void json_syntax_take_options(struct span *text, uint32_t *options);

#endif
