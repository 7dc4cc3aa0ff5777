/* Query lexer: splits a query string into tokens, and replaces the names of parameters.
 *
 * Punctuation without a meaning separates tokens, like white space. Numbers in conditions have
 * other rules than words, so the parser reads those with lexer_read_number().
 *
 * Functions that return bool return false after they have appended the text of an error reply.
 */
#ifndef TARN_SEARCH_QUERY_LEXER_H
#define TARN_SEARCH_QUERY_LEXER_H

#include "core/search/syntax/query.h"

enum token_kind {
    TOKEN_END,
    TOKEN_WORD,      /* also a number such as -1.5 */
    TOKEN_QUOTED,    /* the text is without the quotes */
    TOKEN_PARAMETER, /* the text is without the $ */
    TOKEN_FIELD,     /* the text is without the @ */
    TOKEN_PATTERN,   /* w'...' */
    TOKEN_ARROW,     /* => and the white space after it */
    TOKEN_SYMBOL,    /* one of ( ) [ ] { } | - : ; * ~ % and an unmatched " */
};

struct token {
    enum token_kind kind;
    struct span text;       /* still escaped */
    enum query_affix affix; /* WORD, QUOTED and PARAMETER */
    size_t start;           /* offsets in the query string */
    size_t end;
};

struct lexer {
    const struct query_source *source;
    struct buffer *error;
    struct token token; /* the first token that the parser has not consumed */
    /* What a syntax error shows: the last token's offset, and the text of the last word. */
    size_t error_offset;
    struct span error_text;
    bool has_no_more_quotes[2]; /* no " or ' from here on has a partner */
    struct span *parameters;    /* a sorted copy of the source's, made at the first use */
    size_t substituted_bytes;
};

/* Reads the first token. */
void lexer_init(struct lexer *lexer, const struct query_source *source, struct buffer *error);
void lexer_free(struct lexer *lexer);

void lexer_advance(struct lexer *lexer);
/* Makes the first token at or after an offset the current one. */
void lexer_seek(struct lexer *lexer, size_t offset);
/* Returns the byte at an offset, or 0 beyond the end. */
char lexer_byte(const struct lexer *lexer, size_t offset);
/* Returns the first offset from this one on that has no white space. */
size_t lexer_skip_space(const struct lexer *lexer, size_t offset);

static inline bool lexer_is_at(const struct lexer *lexer, char symbol) {
    return lexer->token.kind == TOKEN_SYMBOL && lexer->token.text.bytes[0] == symbol;
}

/* Consumes the current token if it is this symbol. Returns whether it was. */
bool lexer_accept(struct lexer *lexer, char symbol);
bool lexer_expect(struct lexer *lexer, char symbol);

/* Reports a syntax error at the current token. */
bool lexer_fail(struct lexer *lexer);
/* Reports that Tarn does not implement a feature. */
bool lexer_refuse(struct lexer *lexer, const char *feature);
/* Reports a syntax error in dialect 1. `feature` is a plural. */
bool lexer_require_dialect_2(struct lexer *lexer, const char *feature);

/* Gets the value of the current token, which is a parameter, or else its text. */
bool lexer_value(struct lexer *lexer, struct span *value);
/* Reads a number or a parameter with an optional sign at `*offset`, and advances the offset. The
 * current token is undefined until the next lexer_seek(). */
bool lexer_read_number(struct lexer *lexer, size_t *offset, double *number);

/* Appends the text without the backslashes that escape punctuation or white space. */
void lexer_unescape(struct buffer *target, struct span text);

#endif
