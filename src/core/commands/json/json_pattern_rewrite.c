/* The rewriter only finds where items begin and end. PCRE2 interprets them. Source:
 * pcre2pattern(3) and pcre2matching(3). */
#include "core/commands/json/json_pattern_rewrite.h"

#define GROUP_DEPTH_MAX 250 /* PCRE2's default limit */
#define DIGITS "0123456789"
#define CALLOUT "(?C)"

/* The settings in effect inside a group. */
struct scope {
    bool is_multiline;
    bool is_extended;
    bool is_in_lookaround;
    bool is_negated; /* inside any negative lookaround */
};

struct rewriter {
    struct span rest;
    struct buffer *target;
    struct json_rewritten result;
    bool is_quoted; /* between \Q and \E */
    size_t depth;
    struct scope scopes[GROUP_DEPTH_MAX + 1];
};

/* ---- scanning ---- */

/* Removes the prefix if the text starts with it. */
static bool take(struct span *text, const char *prefix) {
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

/* Removes one UTF-8 character, if there is one. */
static void skip_character(struct span *text) {
    size_t count = text->length > 0;
    while (count < text->length && ((unsigned char)text->bytes[count] & 0xc0) == 0x80) {
        count++;
    }
    *text = span_of(text->bytes + count, text->length - count);
}

/* Removes everything up to and including the terminator, or the entire text. */
static void skip_past(struct span *text, char terminator) {
    struct span skipped;
    if (!span_take_until(text, terminator, &skipped)) {
        *text = span_of(text->bytes + text->length, 0);
    }
}

/* Returns the part of the pattern from `start` to the current position. */
static struct span taken_since(const struct rewriter *rewriter, const char *start) {
    return span_of(start, (size_t)(rewriter->rest.bytes - start));
}

/* Removes white space or a comment that (?x) ignores. */
static bool take_layout(struct span *text) {
    if (take(text, "#")) {
        skip_past(text, '\n');
        return true;
    }
    return take_any(text, " \t\n\v\f\r", SIZE_MAX) || take(text, "\xc2\x85") ||
           take(text, "\xe2\x80\x8e") || take(text, "\xe2\x80\x8f") || take(text, "\xe2\x80\xa8") ||
           take(text, "\xe2\x80\xa9");
}

/* Skips comments, layout, \Q and \E. These may even separate an item from its quantifier. */
static void skip_ignored(struct rewriter *rewriter) {
    struct span *rest = &rewriter->rest;
    for (;;) {
        if (take(rest, "\\E")) {
            rewriter->is_quoted = false;
        }
        if (rewriter->is_quoted) {
            return;
        }
        if (take(rest, "\\Q")) {
            rewriter->is_quoted = true;
        } else if (take(rest, "(?#")) {
            skip_past(rest, ')');
        } else if (!take(rest, "\\E") &&
                   !(rewriter->scopes[rewriter->depth].is_extended && take_layout(rest))) {
            return;
        }
    }
}

/* Removes an escape sequence after its backslash. Returns false if it is unsupported. */
static bool take_escape(struct span *text) {
    if (take_any(text, "123456789gkXQE", 1)) {
        return false;
    }
    if (take(text, "x{") || take(text, "o{") || take(text, "p{") || take(text, "P{") ||
        take(text, "N{U+")) {
        skip_past(text, '}');
    } else if (take(text, "x")) {
        take_any(text, DIGITS "abcdefABCDEF", 2);
    } else if (take(text, "0")) {
        take_any(text, "01234567", 2);
    } else {
        take_any(text, "cpP", 1);
        skip_character(text);
    }
    return true;
}

/* Removes a character class after its opening bracket. Returns false if it is unsupported. */
static bool take_class(struct span *text) {
    take(text, "^");
    take(text, "]");
    bool is_supported = true;
    while (is_supported && !take(text, "]")) {
        if (take(text, "\\")) {
            is_supported = take_escape(text);
        } else if (take(text, "[:")) {
            take_any(text, "^abcdefghijklmnopqrstuvwxyz", SIZE_MAX);
            is_supported = take(text, ":]");
        } else {
            is_supported = text->length > 0;
            skip_character(text);
        }
    }
    return is_supported;
}

/* ---- quantifiers ---- */

/* Records that an atomic item became non-atomic. Under negation, that could lose matches. */
static void drop_atomicity(struct rewriter *rewriter) {
    rewriter->result.is_superset = true;
    rewriter->result.is_supported &= !rewriter->scopes[rewriter->depth].is_negated;
}

/* Removes {n}, {n,} or {n,m}. Forms such as {,m} and { n } are unsupported, because their meaning
 * depends on the PCRE2 version. */
static bool take_bounds(struct rewriter *rewriter) {
    struct span text = rewriter->rest;
    if (!take(&text, "{")) {
        return false;
    }
    const bool has_minimum = take_any(&text, DIGITS, SIZE_MAX);
    take(&text, ",");
    take_any(&text, DIGITS, SIZE_MAX);
    if (has_minimum && take(&text, "}")) {
        rewriter->rest = text;
        return true;
    }
    take_any(&text, DIGITS ", \t", SIZE_MAX);
    rewriter->result.is_supported &= !take(&text, "}");
    return false;
}

/* Removes the next quantifier, and returns it without its lazy or possessive suffix. The result is
 * empty if no quantifier follows. */
static struct span take_quantifier(struct rewriter *rewriter) {
    skip_ignored(rewriter);
    const char *start = rewriter->rest.bytes;
    if (rewriter->is_quoted || !(take_any(&rewriter->rest, "*+?", 1) || take_bounds(rewriter))) {
        return span_of(start, 0);
    }
    const struct span quantifier = taken_since(rewriter, start);
    skip_ignored(rewriter);
    if (!rewriter->is_quoted && !take(&rewriter->rest, "?") && take(&rewriter->rest, "+")) {
        drop_atomicity(rewriter);
    }
    return quantifier;
}

/* Appends an item's quantifier, which may be empty, and a callout where one is needed. */
static void end_item(struct rewriter *rewriter, struct span quantifier) {
    buffer_append_span(rewriter->target, quantifier);
    if (quantifier.length > 0 || rewriter->scopes[rewriter->depth].is_in_lookaround) {
        buffer_append_string(rewriter->target, CALLOUT);
    }
}

/* ---- items ---- */

/* Appends an atom. A lone \E has no effect, but keeps the atom from merging with the next one. */
static void append_atom(struct buffer *target, struct span atom, bool is_quoted) {
    buffer_append_string(target, is_quoted ? "\\Q" : "");
    buffer_append_span(target, atom);
    buffer_append_string(target, "\\E");
}

/* Rewrites a character, class, escape sequence or anchor, together with its quantifier. */
static void rewrite_atom(struct rewriter *rewriter) {
    const char *start = rewriter->rest.bytes;
    const bool is_quoted = rewriter->is_quoted;
    if (!is_quoted && take(&rewriter->rest, "\\")) {
        rewriter->result.is_supported &= take_escape(&rewriter->rest);
    } else if (!is_quoted && take(&rewriter->rest, "[")) {
        rewriter->result.is_supported &= take_class(&rewriter->rest);
    } else {
        skip_character(&rewriter->rest);
    }
    const struct span atom = taken_since(rewriter, start);
    struct span quantifier = take_quantifier(rewriter);
    const bool has_open_bound =
        quantifier.length > 2 && quantifier.bytes[quantifier.length - 2] == ',';
    append_atom(rewriter->target, atom, is_quoted);
    if (has_open_bound) {
        buffer_append(rewriter->target, quantifier.bytes, quantifier.length - 2);
        buffer_append_byte(rewriter->target, '}');
    }
    if (has_open_bound || span_is(quantifier, "+")) {
        append_atom(rewriter->target, atom, is_quoted);
        quantifier = span_of_string("*");
    }
    end_item(rewriter, quantifier);
}

/* Removes option letters such as "im-x", and applies them to the scope. Stops at the unsupported
 * option "xx", which changes the syntax of classes. */
static void take_options(struct span *text, struct scope *scope) {
    bool enables = true;
    while (!span_starts_with(*text, span_of_string("xx"))) {
        if (take(text, "^")) {
            scope->is_multiline = false;
            scope->is_extended = false;
        } else if (take(text, "-")) {
            enables = false;
        } else if (take(text, "m")) {
            scope->is_multiline = enables;
        } else if (take(text, "x")) {
            scope->is_extended = enables;
        } else if (!take_any(text, "insJU", 1)) {
            return;
        }
    }
}

/* Rewrites the start of a group, or an option setting, after its opening parenthesis. */
static void open_group(struct rewriter *rewriter) {
    struct span *rest = &rewriter->rest;
    const char *start = rest->bytes - 1;
    struct scope scope = rewriter->scopes[rewriter->depth];
    struct span opener = SPAN_LITERAL("(?:");
    bool nests = true;
    if (rewriter->depth == GROUP_DEPTH_MAX || take(rest, "*") || take(rest, "?<*")) {
        rewriter->result.is_supported = false;
        return;
    }
    if (take(rest, "?=") || take(rest, "?!") || take(rest, "?<=") || take(rest, "?<!")) {
        opener = taken_since(rewriter, start);
        scope.is_negated |= opener.bytes[opener.length - 1] == '!';
        scope.is_in_lookaround = true;
        rewriter->result.has_lookaround = true;
    } else if (take(rest, "?<") || take(rest, "?P<")) {
        skip_past(rest, '>');
    } else if (take(rest, "?'")) {
        skip_past(rest, '\'');
    } else if (take(rest, "?>")) {
        drop_atomicity(rewriter);
    } else if (!take(rest, "?|") && take(rest, "?")) {
        take_options(rest, &scope);
        nests = take(rest, ":");
        rewriter->result.is_supported &= nests || take(rest, ")");
        opener = taken_since(rewriter, start);
    }
    buffer_append_span(rewriter->target, opener);
    rewriter->depth += nests;
    rewriter->scopes[rewriter->depth] = scope;
}

/* Rewrites the next item if it is not an ordinary atom. Otherwise returns false. */
static bool rewrite_special(struct rewriter *rewriter) {
    struct span *rest = &rewriter->rest;
    if (take(rest, "(")) {
        open_group(rewriter);
    } else if (rewriter->depth > 0 && take(rest, ")")) {
        rewriter->depth--;
        buffer_append_byte(rewriter->target, ')');
        end_item(rewriter, take_quantifier(rewriter));
    } else if (take(rest, "|")) {
        buffer_append_byte(rewriter->target, '|');
    } else if (!rewriter->scopes[rewriter->depth].is_multiline && take(rest, "$")) {
        buffer_append_string(rewriter->target, "\\z");
    } else if (take(rest, "\\G")) {
        buffer_append_string(rewriter->target, "\\A");
    } else if (take(rest, "\\R")) {
        drop_atomicity(rewriter);
        buffer_append_string(rewriter->target, "(?:\\r\\n|\\v)");
        end_item(rewriter, take_quantifier(rewriter));
    } else {
        return take(rest, "\\K");
    }
    return true;
}

struct json_rewritten json_pattern_rewrite(struct span pattern, bool is_anchored,
                                           struct buffer *target) {
    struct rewriter rewriter = {.rest = pattern, .target = target, .result.is_supported = true};
    buffer_append_string(target, is_anchored ? "(?:" : "(?s).*(?-s)" CALLOUT "(?:");
    skip_ignored(&rewriter);
    while (rewriter.rest.length > 0 && rewriter.result.is_supported) {
        if (rewriter.is_quoted || !rewrite_special(&rewriter)) {
            rewrite_atom(&rewriter);
        }
        skip_ignored(&rewriter);
    }
    buffer_append_byte(target, ')');
    return rewriter.result;
}
