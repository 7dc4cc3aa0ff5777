#include "core/execute/lua_tokens.h"

#include <ctype.h>

/* Returns the byte at the offset, or 0 after the end. */
static unsigned char byte_at(struct span text, size_t at) {
    return at < text.length ? (unsigned char)text.bytes[at] : 0;
}

/* Removes up to `length` bytes from the front, and returns them. */
static struct span take(struct span *rest, size_t length) {
    const struct span taken = span_of(rest->bytes, length < rest->length ? length : rest->length);
    *rest = span_of(rest->bytes + taken.length, rest->length - taken.length);
    return taken;
}

/* Returns the length of a long bracket such as "[==[" at the offset, or 0 if there is none. */
static size_t long_bracket_at(struct span text, size_t at, unsigned char bracket) {
    if (byte_at(text, at) != bracket) {
        return 0;
    }
    size_t length = 1;
    while (byte_at(text, at + length) == '=') {
        length++;
    }
    return byte_at(text, at + length) == bracket ? length + 1 : 0;
}

/* Removes a string in long brackets. Returns false if none comes next. */
static bool take_long_string(struct span *rest, struct span *text) {
    const size_t bracket = long_bracket_at(*rest, 0, '[');
    if (bracket == 0) {
        return false;
    }
    take(rest, bracket);
    size_t length = 0;
    while (length < rest->length && long_bracket_at(*rest, length, ']') != bracket) {
        length++;
    }
    *text = take(rest, length);
    take(rest, bracket);
    return true;
}

/* Removes a string in quotes. Returns false if none comes next. */
static bool take_quoted_string(struct span *rest, struct span *text) {
    const unsigned char quote = byte_at(*rest, 0);
    if (quote != '"' && quote != '\'') {
        return false;
    }
    take(rest, 1);
    size_t length = 0;
    while (length < rest->length && byte_at(*rest, length) != quote) {
        length += byte_at(*rest, length) == '\\' ? 2 : 1;
    }
    *text = take(rest, length);
    take(rest, 1);
    return true;
}

/* Removes a comment or the shebang line. Returns false if neither comes next. */
static bool skip_comment(struct span *rest) {
    if (!span_starts_with(*rest, span_of("--", 2)) && !span_starts_with(*rest, span_of("#!", 2))) {
        return false;
    }
    take(rest, 2);
    struct span ignored;
    if (!take_long_string(rest, &ignored)) {
        while (rest->length != 0 && rest->bytes[0] != '\n' && rest->bytes[0] != '\r') {
            take(rest, 1);
        }
    }
    return true;
}

/* Returns the length of the operator or punctuation mark that comes next. */
static size_t symbol_length(struct span rest) {
    const unsigned char first = byte_at(rest, 0);
    if (first == '.' && byte_at(rest, 1) == '.') {
        return byte_at(rest, 2) == '.' ? 3 : 2;
    }
    const bool may_compare = first == '=' || first == '~' || first == '<' || first == '>';
    return may_compare && byte_at(rest, 1) == '=' ? 2 : 1;
}

enum token_kind lua_tokens_take(struct span *rest, struct span *text) {
    do {
        while (isspace(byte_at(*rest, 0))) {
            take(rest, 1);
        }
    } while (skip_comment(rest));
    if (rest->length == 0) {
        return TOKEN_END;
    }
    if (take_long_string(rest, text) || take_quoted_string(rest, text)) {
        return TOKEN_STRING;
    }
    const bool is_number = isdigit(byte_at(*rest, 0)) != 0;
    size_t length = 0;
    while (isalnum(byte_at(*rest, length)) || byte_at(*rest, length) == '_' ||
           (is_number && byte_at(*rest, length) == '.')) {
        length++;
    }
    *text = take(rest, length != 0 ? length : symbol_length(*rest));
    return length != 0 ? TOKEN_WORD : TOKEN_SYMBOL;
}
