#define _GNU_SOURCE 1 /* memmem() */
#include "core/execute/lua_scopes.h"

#include "core/execute/lua_tokens.h"

/* Lua refuses to compile a source that is nested more deeply. */
#define SCOPES_MAX 512

/* The kind of a list of new names, which determines when the names become visible. */
enum declaration {
    DECLARATION_NONE,
    DECLARATION_LOCAL,     /* after the statement */
    DECLARATION_LOOP,      /* in the body of the loop */
    DECLARATION_IMMEDIATE, /* at once: parameters, and the name of a local function */
};

/* A block, or the inside of a pair of brackets. */
struct scope {
    bool has_local;           /* a local variable hides the global one */
    bool is_in_until;         /* the block ends with the current expression */
    enum declaration pending; /* has declared the name, which is not yet visible */
};

struct token {
    enum token_kind kind;
    struct span text;
};

struct walk {
    struct token previous;
    struct token current;
    enum declaration declaration; /* that the current token belongs to */
    bool is_in_signature;         /* between `function` and the end of its parameters */
    size_t depth;                 /* index of the innermost scope */
    struct scope scopes[SCOPES_MAX];
};

/* Whether the token is this word or symbol. */
static bool is(struct token token, const char *text) {
    return token.kind != TOKEN_STRING && span_equal(token.text, span_of_string(text));
}

/* Whether the token is one of these single-character symbols. */
static bool is_any(struct token token, const char *symbols) {
    return token.kind == TOKEN_SYMBOL && token.text.length == 1 &&
           memchr(symbols, token.text.bytes[0], strlen(symbols)) != NULL;
}

/* Whether the token is a word other than a binary operator. */
static bool is_plain_word(struct token token) {
    return token.kind == TOKEN_WORD && !is(token, "and") && !is(token, "or");
}

/* Whether an expression or a list of names ends before the current token. */
static bool ends_statement(const struct walk *walk) {
    const struct token last = walk->previous;
    const bool follows_operand = last.kind == TOKEN_STRING || is_any(last, ")]}") ||
                                 is(last, "...") ||
                                 (is_plain_word(last) && !is(last, "not") && !is(last, "until"));
    return is(walk->current, ";") || (follows_operand && is_plain_word(walk->current));
}

/* Enters a scope, in which the variables of the enclosing scope are visible. */
static void open_scope(struct walk *walk) {
    if (walk->depth + 1 < SCOPES_MAX) {
        const bool has_local = walk->scopes[walk->depth].has_local;
        walk->scopes[++walk->depth] = (struct scope){.has_local = has_local};
    }
}

/* Leaves the innermost scope. */
static void close_scope(struct walk *walk) {
    if (walk->depth > 0) {
        walk->depth--;
    }
}

/* Completes a `local` or `repeat` statement if it ends before the current token. */
static void finish_statement(struct walk *walk) {
    struct scope *scope = &walk->scopes[walk->depth];
    if (scope->is_in_until && ends_statement(walk)) {
        close_scope(walk);
    } else if (scope->pending == DECLARATION_LOCAL && ends_statement(walk)) {
        *scope = (struct scope){.has_local = true};
    }
}

/* Opens or closes the scope that the current token delimits. The scope of a function begins with
 * its parameters, and includes its body. */
static void track_scopes(struct walk *walk) {
    const struct token token = walk->current;
    struct scope *scope = &walk->scopes[walk->depth];
    if (is(token, "function")) {
        walk->is_in_signature = true;
    } else if (walk->is_in_signature && is(token, ")")) {
        walk->is_in_signature = false;
    } else if (is_any(token, "([{") || is(token, "if") || is(token, "repeat")) {
        open_scope(walk);
    } else if (is(token, "do")) {
        open_scope(walk);
        walk->scopes[walk->depth].has_local |= scope->pending == DECLARATION_LOOP;
        scope->pending = DECLARATION_NONE;
    } else if (is(token, "else") || is(token, "elseif")) {
        close_scope(walk);
        open_scope(walk);
    } else if (is(token, "until")) {
        scope->is_in_until = true;
    } else if (is_any(token, ")]}") || is(token, "end")) {
        close_scope(walk);
    }
}

/* Returns the declaration that the current token begins or continues. */
static enum declaration declaration_of(const struct walk *walk) {
    const struct token last = walk->previous;
    if (is(last, "local")) {
        return is(walk->current, "function") ? DECLARATION_IMMEDIATE : DECLARATION_LOCAL;
    }
    if (is(last, "for")) {
        return DECLARATION_LOOP;
    }
    if (walk->is_in_signature && is(last, "(")) {
        return DECLARATION_IMMEDIATE;
    }
    const bool continues = is(last, ",") || is(walk->current, ",") || is(last, "function");
    return continues ? walk->declaration : DECLARATION_NONE;
}

/* Whether `=` comes next, as after a field name in a table constructor. */
static bool begins_assignment(struct span rest) {
    struct token next = {.kind = TOKEN_END};
    next.kind = lua_tokens_take(&rest, &next.text);
    return is_any(next, "=");
}

bool lua_scopes_reads_global(struct span source, const char *name) {
    /* Most sources do not contain the name, and need no further analysis. */
    if (source.length == 0 || memmem(source.bytes, source.length, name, strlen(name)) == NULL) {
        return false;
    }
    struct walk walk = {.previous = {.kind = TOKEN_SYMBOL, .text = span_of_string(";")}};
    while ((walk.current.kind = lua_tokens_take(&source, &walk.current.text)) != TOKEN_END) {
        finish_statement(&walk);
        track_scopes(&walk);
        walk.declaration = declaration_of(&walk);
        if (is(walk.current, name) && !is_any(walk.previous, ".:")) {
            struct scope *scope = &walk.scopes[walk.depth];
            if (walk.declaration == DECLARATION_IMMEDIATE) {
                scope->has_local = true;
            } else if (walk.declaration != DECLARATION_NONE) {
                scope->pending = walk.declaration;
            } else if (!scope->has_local && !begins_assignment(source)) {
                return true;
            }
        }
        walk.previous = walk.current;
    }
    return false;
}
