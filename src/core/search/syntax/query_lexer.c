#include "core/search/syntax/query_lexer.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "core/search/syntax/syntax_error.h"

#include <stdlib.h>

/* ---- bytes ---- */

char lexer_byte(const struct lexer *lexer, size_t offset) {
    return offset < lexer->source->text.length ? lexer->source->text.bytes[offset] : '\0';
}

size_t lexer_skip_space(const struct lexer *lexer, size_t offset) {
    while (byte_is_space(lexer_byte(lexer, offset))) {
        offset++;
    }
    return offset;
}

static struct span slice(const struct lexer *lexer, size_t start, size_t end) {
    return span_of(lexer->source->text.bytes + start, end - start);
}

static bool is_digit(char byte) {
    return byte >= '0' && byte <= '9';
}

static bool is_escape(struct span text, size_t offset) {
    if (offset + 1 >= text.length || text.bytes[offset] != '\\') {
        return false;
    }
    return !analyzer_is_word_byte(text.bytes[offset + 1]) || text.bytes[offset + 1] == '_';
}

void lexer_unescape(struct buffer *target, struct span text) {
    for (size_t at = 0; at < text.length; at++) {
        at += is_escape(text, at);
        buffer_append_byte(target, text.bytes[at]);
    }
}

/* ---- the ends of tokens: each function returns `start` if no such token begins there ---- */

static size_t end_of_word(const struct lexer *lexer, size_t start) {
    for (size_t at = start;; at++) {
        if (is_escape(lexer->source->text, at)) {
            at++;
        } else if (!analyzer_is_word_byte(lexer_byte(lexer, at))) {
            return at;
        }
    }
}

/* LangChain.js has fields such as metadata.price, and does not escape the dot. */
static size_t end_of_field_name(const struct lexer *lexer, size_t start) {
    size_t end = end_of_word(lexer, start);
    while (end > start && lexer_byte(lexer, end) == '.' &&
           analyzer_is_word_byte(lexer_byte(lexer, end + 1))) {
        end = end_of_word(lexer, end + 1);
    }
    return end;
}

static size_t end_of_digits(const struct lexer *lexer, size_t start) {
    while (is_digit(lexer_byte(lexer, start))) {
        start++;
    }
    return start;
}

/* RediSearch takes a number such as -1.5e-3 for one word. */
static size_t end_of_number(const struct lexer *lexer, size_t start) {
    const size_t digits = start + (lexer_byte(lexer, start) == '-');
    size_t end = end_of_digits(lexer, digits);
    if (end == digits) {
        return start;
    }
    if (lexer_byte(lexer, end) == '.' && is_digit(lexer_byte(lexer, end + 1))) {
        end = end_of_digits(lexer, end + 1);
    }
    if ((lexer_byte(lexer, end) | 0x20) == 'e') {
        const char sign = lexer_byte(lexer, end + 1);
        const size_t exponent = end + 1 + (sign == '-' || sign == '+');
        end = is_digit(lexer_byte(lexer, exponent)) ? end_of_digits(lexer, exponent) : end;
    }
    return end;
}

/* A single quote is an apostrophe directly after a word, and always in dialect 1. */
static size_t end_of_quoted(struct lexer *lexer, size_t start) {
    const char quote = lexer_byte(lexer, start);
    const bool is_single = quote == '\'' && lexer->source->dialect >= 2;
    if ((quote != '"' && !is_single) || lexer->has_no_more_quotes[is_single]) {
        return start;
    }
    for (size_t at = start + 1; at < lexer->source->text.length; at++) {
        if (lexer_byte(lexer, at) == quote) {
            return at + 1;
        }
        at += is_escape(lexer->source->text, at);
    }
    lexer->has_no_more_quotes[is_single] = true;
    return start;
}

/* ---- tokens ---- */

/* Reads a word, a quoted string or a parameter. Returns false if there is none at `start`. */
static bool read_term(struct lexer *lexer, size_t start, struct token *token) {
    const char first = lexer_byte(lexer, start);
    if (first == '"' || first == '\'') {
        const bool is_apostrophe =
            first == '\'' && start > 0 && analyzer_is_word_byte(lexer_byte(lexer, start - 1));
        token->kind = TOKEN_QUOTED;
        token->end = is_apostrophe ? start : end_of_quoted(lexer, start);
        token->text = slice(lexer, start + 1, token->end > start ? token->end - 1 : start + 1);
        return token->end > start;
    }
    if (first == '$') {
        token->kind = TOKEN_PARAMETER;
        token->end = end_of_word(lexer, start + 1);
        token->text = slice(lexer, start + 1, token->end);
        return token->text.length > 0;
    }
    const size_t word_end = end_of_word(lexer, start);
    const size_t number_end = end_of_number(lexer, start);
    token->kind = TOKEN_WORD;
    token->end = word_end > number_end ? word_end : number_end;
    token->text = slice(lexer, start, token->end);
    return token->end > start;
}

/* Reads a term with the stars before and after it. */
static bool read_affixed_term(struct lexer *lexer, size_t start, struct token *token) {
    const bool is_suffix = lexer_byte(lexer, start) == '*';
    if (!read_term(lexer, start + is_suffix, token)) {
        return false;
    }
    const bool is_prefix = lexer_byte(lexer, token->end) == '*';
    token->end += is_prefix;
    token->affix = is_suffix ? (is_prefix ? QUERY_INFIX : QUERY_SUFFIX)
                             : (is_prefix ? QUERY_PREFIX : QUERY_WHOLE);
    return true;
}

/* Returns false if the byte at `start` only separates tokens. */
static bool read_token(struct lexer *lexer, size_t start, struct token *token) {
    const char first = lexer_byte(lexer, start);
    const char second = lexer_byte(lexer, start + 1);
    *token = (struct token){.start = start};
    if (first == 'w' && second == '\'' && end_of_quoted(lexer, start + 1) > start + 1) {
        token->kind = TOKEN_PATTERN;
        token->end = end_of_quoted(lexer, start + 1);
    } else if (read_affixed_term(lexer, start, token)) {
        return true;
    } else if (first == '@') {
        token->kind = TOKEN_FIELD;
        token->end = end_of_field_name(lexer, start + 1);
        token->text = slice(lexer, start + 1, token->end);
        return token->text.length > 0;
    } else if (first == '=' && second == '>') {
        token->kind = TOKEN_ARROW;
        token->end = lexer_skip_space(lexer, start + 2);
    } else if (first != '\0' && strchr("()[]{}|-:;*~%\"", first) != NULL) {
        token->kind = TOKEN_SYMBOL;
        token->end = start + 1;
    } else {
        return false;
    }
    token->text = slice(lexer, start, token->end);
    return true;
}

void lexer_seek(struct lexer *lexer, size_t offset) {
    const size_t length = lexer->source->text.length;
    struct token *token = &lexer->token;
    for (; offset < length; offset++) {
        if (read_token(lexer, offset, token)) {
            const bool has_text = token->kind != TOKEN_SYMBOL && token->kind != TOKEN_ARROW;
            lexer->error_offset = offset;
            lexer->error_text = has_text ? token->text : lexer->error_text;
            return;
        }
    }
    *token = (struct token){.kind = TOKEN_END, .start = length, .end = length};
}

void lexer_init(struct lexer *lexer, const struct query_source *source, struct buffer *error) {
    *lexer = (struct lexer){.source = source, .error = error};
    lexer_seek(lexer, 0);
}

void lexer_free(struct lexer *lexer) {
    memory_free(lexer->parameters);
}

void lexer_advance(struct lexer *lexer) {
    lexer_seek(lexer, lexer->token.end);
}

bool lexer_accept(struct lexer *lexer, char symbol) {
    const bool is_there = lexer_is_at(lexer, symbol);
    if (is_there) {
        lexer_advance(lexer);
    }
    return is_there;
}

bool lexer_expect(struct lexer *lexer, char symbol) {
    return lexer_accept(lexer, symbol) || lexer_fail(lexer);
}

/* ---- errors ---- */

bool lexer_fail(struct lexer *lexer) {
    return syntax_error(lexer->error, "Syntax error at offset %zu near %.*s", lexer->error_offset,
                        SYNTAX_SHOWN(lexer->error_text));
}

bool lexer_refuse(struct lexer *lexer, const char *feature) {
    return syntax_error(lexer->error, "%s is not supported (at offset %zu of the query)", feature,
                        lexer->error_offset);
}

bool lexer_require_dialect_2(struct lexer *lexer, const char *feature) {
    if (lexer->source->dialect >= 2) {
        return true;
    }
    if (lexer->error_text.length == 0) {
        lexer->error_text = lexer->token.text;
    }
    lexer_fail(lexer);
    return syntax_error(lexer->error, ": %s need DIALECT 2", feature);
}

/* ---- values ---- */

static int compare_names(const void *one, const void *other) {
    return span_compare(*(const struct span *)one, *(const struct span *)other);
}

/* Returns the name and the value of a parameter, or NULL. */
static const struct span *find_parameter(struct lexer *lexer, struct span name) {
    const size_t count = lexer->source->parameters_count;
    const size_t pair_bytes = 2 * sizeof(struct span);
    if (count == 0) {
        return NULL;
    }
    if (lexer->parameters == NULL) {
        lexer->parameters = memory_copy(lexer->source->parameters, count * pair_bytes);
        qsort(lexer->parameters, count, pair_bytes, compare_names);
    }
    return bsearch(&name, lexer->parameters, count, pair_bytes, compare_names);
}

bool lexer_value(struct lexer *lexer, struct span *value) {
    *value = lexer->token.text;
    if (lexer->token.kind != TOKEN_PARAMETER) {
        return true;
    }
    if (!lexer_require_dialect_2(lexer, "parameters")) {
        return false;
    }
    const struct span *parameter = find_parameter(lexer, *value);
    if (parameter == NULL) {
        return syntax_error(lexer->error, "No such parameter `%.*s`", SYNTAX_SHOWN(*value));
    }
    *value = parameter[1];
    lexer->substituted_bytes += value->length;
    return lexer->substituted_bytes <= QUERY_BYTES_MAX ||
           syntax_error(lexer->error, "The parameters in a query are limited to %zu bytes in total",
                        QUERY_BYTES_MAX);
}

static bool read_number_parameter(struct lexer *lexer, size_t *offset, double *number) {
    lexer_seek(lexer, *offset);
    const struct token *token = &lexer->token;
    if (token->start != *offset || token->affix != QUERY_WHOLE) {
        return lexer_fail(lexer);
    }
    *offset = token->end;
    struct span value;
    return lexer_value(lexer, &value) &&
           (number_parse_double(value, number) ||
            syntax_error(lexer->error, "Invalid numeric value (%.*s) for parameter `%.*s`",
                         SYNTAX_SHOWN(value), SYNTAX_SHOWN(token->text)));
}

static bool read_number_literal(struct lexer *lexer, size_t *offset, double *number) {
    const size_t start = *offset;
    const char first = lexer_byte(lexer, start);
    size_t end = end_of_word(lexer, start);
    if (!span_is(slice(lexer, start, end), "inf")) {
        /* The digits on one side of the point may be missing. */
        end = first == '-' ? start : end_of_number(lexer, start + (first == '.'));
        end += end > start && first != '.' && lexer_byte(lexer, end) == '.';
    }
    const char next = lexer_byte(lexer, end);
    if (end == start || analyzer_is_word_byte(next) || next == '.' ||
        !number_parse_bound(slice(lexer, start, end), number)) {
        lexer_seek(lexer, start);
        return lexer_fail(lexer);
    }
    lexer->error_offset = start;
    lexer->error_text = slice(lexer, start, end);
    *offset = end;
    return true;
}

bool lexer_read_number(struct lexer *lexer, size_t *offset, double *number) {
    *offset = lexer_skip_space(lexer, *offset);
    const char sign = lexer_byte(lexer, *offset);
    *offset += sign == '-' || sign == '+';
    if (lexer_byte(lexer, *offset) == '$' ? !read_number_parameter(lexer, offset, number)
                                          : !read_number_literal(lexer, offset, number)) {
        return false;
    }
    *number = sign == '-' ? -*number : *number;
    return true;
}
