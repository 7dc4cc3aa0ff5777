#include "core/commands/json/json_pattern_syntax.h"

#include "core/commands/json/json_pattern_atom.h"

#define DIGITS "0123456789"
#define NUMBER_MAX 1000000 /* above every count and group number that PCRE2 accepts */

bool json_syntax_take(struct span *text, const char *prefix) {
    const size_t length = strlen(prefix);
    if (!span_starts_with(*text, span_of(prefix, length))) {
        return false;
    }
    *text = span_of(text->bytes + length, text->length - length);
    return true;
}

/* Removes up to `max` leading bytes that are in the set. Returns false if there were none. */
static bool take_any(struct span *text, const char *set, size_t max) {
    size_t count = 0;
    while (count < max && count < text->length && text->bytes[count] != '\0' &&
           strchr(set, text->bytes[count]) != NULL) {
        count++;
    }
    *text = span_of(text->bytes + count, text->length - count);
    return count > 0;
}

bool json_syntax_take_number(struct span *text, uint32_t *number) {
    const char *digit = text->bytes;
    if (!take_any(text, DIGITS, SIZE_MAX)) {
        return false;
    }
    for (*number = 0; digit < text->bytes && *number < NUMBER_MAX; digit++) {
        *number = *number * 10 + (uint32_t)(*digit - '0');
    }
    return true;
}

struct span json_syntax_take_until(struct span *text, char terminator) {
    struct span piece = *text;
    if (!span_take_until(text, terminator, &piece)) {
        *text = span_of(text->bytes + text->length, 0);
    }
    return piece;
}

void json_syntax_skip_character(struct span *text) {
    size_t count = text->length > 0;
    while (count < text->length && ((unsigned char)text->bytes[count] & 0xc0) == 0x80) {
        count++;
    }
    *text = span_of(text->bytes + count, text->length - count);
}

/* Removes white space or a comment that (?x) ignores. */
static bool take_layout(struct span *text) {
    static const char *const spaces[] = {"\xc2\x85", "\xe2\x80\x8e", "\xe2\x80\x8f", "\xe2\x80\xa8",
                                         "\xe2\x80\xa9"};
    if (json_syntax_take(text, "#")) {
        json_syntax_take_until(text, '\n');
        return true;
    }
    for (size_t i = 0; i < sizeof(spaces) / sizeof(spaces[0]); i++) {
        if (json_syntax_take(text, spaces[i])) {
            return true;
        }
    }
    return take_any(text, " \t\n\v\f\r", SIZE_MAX);
}

void json_syntax_skip_ignored(struct span *text, bool is_extended, bool *is_quoted) {
    for (;;) {
        if (json_syntax_take(text, "\\E")) {
            *is_quoted = false;
        } else if (!*is_quoted && json_syntax_take(text, "\\Q")) {
            *is_quoted = true;
        } else if (!*is_quoted && json_syntax_take(text, "(?#")) {
            json_syntax_take_until(text, ')');
        } else if (*is_quoted || !is_extended || !take_layout(text)) {
            return;
        }
    }
}

/* Removes an escape sequence after its backslash. Returns false if it is unsupported. */
static bool take_escape(struct span *text) {
    if (take_any(text, "123456789gkQE", 1)) {
        return false;
    }
    if (json_syntax_take(text, "x{") || json_syntax_take(text, "o{") ||
        json_syntax_take(text, "p{") || json_syntax_take(text, "P{") ||
        json_syntax_take(text, "N{U+")) {
        json_syntax_take_until(text, '}');
    } else if (json_syntax_take(text, "x")) {
        take_any(text, DIGITS "abcdefABCDEF", 2);
    } else if (json_syntax_take(text, "0")) {
        take_any(text, "01234567", 2);
    } else {
        take_any(text, "cpP", 1);
        json_syntax_skip_character(text);
    }
    return true;
}

/* Removes a character class after its opening bracket. Returns false if it is unsupported. */
static bool take_class(struct span *text) {
    json_syntax_take(text, "^");
    json_syntax_take(text, "]");
    bool is_supported = true;
    while (is_supported && !json_syntax_take(text, "]")) {
        if (json_syntax_take(text, "\\")) {
            is_supported = take_any(text, DIGITS, 1) || take_escape(text);
        } else if (json_syntax_take(text, "[:")) {
            /* Without a class name and its terminator, these two characters are literal. */
            struct span rest = *text;
            const bool is_word_boundary = take_any(&rest, "<>", 1);
            take_any(&rest, "^abcdefghijklmnopqrstuvwxyz", SIZE_MAX);
            if (json_syntax_take(&rest, ":]")) {
                *text = rest;
                is_supported = !is_word_boundary;
            }
        } else {
            is_supported = text->length > 0;
            json_syntax_skip_character(text);
        }
    }
    return is_supported;
}

bool json_syntax_take_atom(struct span *text) {
    if (json_syntax_take(text, "\\")) {
        return take_escape(text);
    }
    if (json_syntax_take(text, "[")) {
        return take_class(text);
    }
    /* Whether {,m} and { n } are quantifiers or text depends on the PCRE2 version. */
    struct span braces = *text;
    json_syntax_skip_character(text);
    return !(json_syntax_take(&braces, "{") && take_any(&braces, DIGITS ", \t", SIZE_MAX) &&
             json_syntax_take(&braces, "}"));
}

bool json_syntax_take_bounds(struct span *text, struct json_bounds *bounds) {
    struct span rest = *text;
    if (take_any(text, "*+?", 1)) {
        bounds->min = rest.bytes[0] == '+';
        bounds->max = rest.bytes[0] == '?' ? 1 : JSON_SYNTAX_UNBOUNDED;
        return true;
    }
    if (!json_syntax_take(&rest, "{") || !json_syntax_take_number(&rest, &bounds->min)) {
        return false;
    }
    bounds->max = json_syntax_take(&rest, ",") ? JSON_SYNTAX_UNBOUNDED : bounds->min;
    json_syntax_take_number(&rest, &bounds->max);
    if (!json_syntax_take(&rest, "}")) {
        return false;
    }
    *text = rest;
    return true;
}

void json_syntax_take_options(struct span *text, uint32_t *options) {
    static const char letters[] = "imnsxJU";
    static const uint32_t bits[] = {PCRE2_CASELESS, PCRE2_MULTILINE, PCRE2_NO_AUTO_CAPTURE,
                                    PCRE2_DOTALL,   PCRE2_EXTENDED,  PCRE2_DUPNAMES,
                                    PCRE2_UNGREEDY};
    bool enables = true;
    if (json_syntax_take(text, "^")) {
        *options &= PCRE2_DUPNAMES | PCRE2_UNGREEDY;
    }
    while (!span_starts_with(*text, span_of_string("xx"))) {
        if (json_syntax_take(text, "-")) {
            enables = false;
        } else if (take_any(text, letters, 1)) {
            const uint32_t bit = bits[strchr(letters, text->bytes[-1]) - letters];
            *options = enables ? *options | bit : *options & ~bit;
        } else {
            return;
        }
    }
}
