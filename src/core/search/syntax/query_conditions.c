/* The conditions on TEXT, TAG and NUMERIC fields. */
#include "core/search/syntax/query_parser.h"
#include "core/search/syntax/syntax_error.h"

#include <math.h>

/* ---- fields ---- */

static struct span unescape(struct query_parser *parser, struct span text) {
    buffer_clear(&parser->scratch);
    lexer_unescape(&parser->scratch, text);
    return buffer_span(&parser->scratch);
}

/* Reports why a condition of this type cannot use the field, which may be nullptr. The texts begin
 * like those of Redis 8, which applications match. */
static bool fail_field(struct query_parser *parser, struct span name, enum index_field_type type,
                       const struct index_field *field) {
    static const char *const types[] = {[INDEX_TAG] = "TAG",
                                        [INDEX_NUMERIC] = "NUMERIC",
                                        [INDEX_TEXT] = "TEXT",
                                        [INDEX_VECTOR] = "VECTOR"};
    struct buffer *error = parser->lexer.error;
    const size_t offset =
        (size_t)(name.bytes - parser->lexer.source->text.bytes) - (name.bytes[-1] == '@');
    if (field == nullptr) {
        return syntax_error(error, "Unknown field at offset %zu near %.*s", offset,
                            SYNTAX_SHOWN(name));
    }
    if (field->type != type) {
        return syntax_error(error,
                            "Expected a %s field at offset %zu near %.*s, which is a %s field",
                            types[type], offset, SYNTAX_SHOWN(name), types[field->type]);
    }
    return syntax_error(error, "Unsearchable field at offset %zu near %.*s: it has NOINDEX", offset,
                        SYNTAX_SHOWN(name));
}

bool query_find_field(struct query_parser *parser, struct span name, enum index_field_type type,
                      const struct index_field **field) {
    const struct index_field *named =
        index_definition_field(parser->definition, unescape(parser, name));
    const bool has_type = named != nullptr && named->type == type;
    *field = has_type && !named->is_unsearchable ? named : nullptr;
    const bool may_match_nothing = parser->negations_count == 0 && type != INDEX_VECTOR &&
                                   (has_type || parser->lexer.source->dialect == 1);
    return *field != nullptr || may_match_nothing || fail_field(parser, name, type, named);
}

/* Appends a value of the current token. Only the query string has escapes, and a parameter has
 * none. */
static void append_value(struct query_parser *parser, struct span value) {
    if (parser->lexer.token.kind == TOKEN_PARAMETER) {
        buffer_append_span(&parser->scratch, value);
    } else {
        lexer_unescape(&parser->scratch, value);
    }
}

/* Returns the set of a field, which may be NULL. */
static struct field_set set_of(struct query_parser *parser, const struct index_field *field) {
    if (field == NULL) {
        return (struct field_set){.count = 0};
    }
    const uint16_t position = (uint16_t)(field - parser->definition->fields);
    return (struct field_set){
        .positions = query_builder_keep(&parser->builder, &position, sizeof(position)), .count = 1};
}

static void add_none(struct query_parser *parser) {
    query_builder_add_leaf(&parser->builder, (struct query_node){.op = QUERY_NONE});
}

/* Adds a leaf with its own copies of the node's texts. */
static void add_condition(struct query_parser *parser, struct field_set fields,
                          struct query_node node) {
    if (fields.count == 0) {
        add_none(parser);
    } else if (!parser->builder.is_full) {
        node.fields = fields.positions;
        node.fields_count = fields.count;
        node.text = query_builder_keep_text(&parser->builder, node.text);
        node.stem = query_builder_keep_text(&parser->builder, node.stem);
        query_builder_add_leaf(&parser->builder, node);
    }
}

static bool fail_empty(struct query_parser *parser) {
    return syntax_error(parser->lexer.error,
                        "Searching for an empty string (INDEXEMPTY) is not supported");
}

/* ---- text ---- */

/* Dialect 1 rejects operators in a phrase, and stop words among its first two words. Redis OM for
 * Node.js expects that error. */
static bool check_phrase_of_dialect_1(struct query_parser *parser) {
    struct lexer inside = parser->lexer;
    const size_t closing_quote = inside.token.end - 1;
    if (inside.token.affix != QUERY_WHOLE) {
        return lexer_fail(&inside);
    }
    /* With the query string cut off, the closing quote does not begin another phrase. */
    struct query_source source = *inside.source;
    source.text.length = closing_quote;
    inside.source = &source;
    lexer_seek(&inside, inside.token.start + 1);
    for (size_t count = 0; count == 0 || inside.token.kind != TOKEN_END; count++) {
        if (inside.token.kind != TOKEN_WORD || inside.token.affix != QUERY_WHOLE) {
            return lexer_fail(&inside);
        }
        const struct span word = analyzer_fold(parser->analyzer, inside.token.text);
        if (count < 2 && index_definition_is_stop_word(parser->definition, word)) {
            return lexer_fail(&inside);
        }
        lexer_advance(&inside);
    }
    return true;
}

/* A phrase is split like a document, so it finds the text that it quotes. A phrase of only stop
 * words is not dropped, because the query would then match more than was asked for. */
static void add_phrase(struct query_parser *parser, struct field_set fields, struct span text) {
    struct query_operands words = query_builder_begin(&parser->builder, QUERY_PHRASE);
    struct span word;
    while (fields.count > 0 && !parser->builder.is_full &&
           analyzer_next_word(parser->analyzer, parser->definition, &text, &word)) {
        add_condition(parser, fields, (struct query_node){.op = QUERY_WORD, .text = word});
        query_builder_add_operand(&parser->builder, &words);
    }
    if (!query_builder_end(&parser->builder, &words)) {
        add_none(parser);
    }
}

static void add_word(struct query_parser *parser, struct field_set fields, struct span value) {
    const struct token *token = &parser->lexer.token;
    buffer_clear(&parser->scratch);
    append_value(parser, value);
    struct query_node node = {.op = QUERY_WORD,
                              .text =
                                  analyzer_fold(parser->analyzer, buffer_span(&parser->scratch)),
                              .affix = token->affix};
    if (node.affix == QUERY_WHOLE && index_definition_is_stop_word(parser->definition, node.text)) {
        /* The value of a parameter never changes the structure of the query. */
        if (token->kind == TOKEN_PARAMETER) {
            add_none(parser);
        }
        return;
    }
    if (node.affix == QUERY_WHOLE && !parser->lexer.source->is_verbatim) {
        node.stem = analyzer_stem_query_word(parser->analyzer, node.text);
    }
    add_condition(parser, fields, node);
}

bool query_parse_text(struct query_parser *parser, struct field_set fields) {
    struct lexer *lexer = &parser->lexer;
    const bool is_quoted = lexer->token.kind == TOKEN_QUOTED;
    if (is_quoted && lexer->source->dialect == 1 && !check_phrase_of_dialect_1(parser)) {
        return false;
    }
    struct span text;
    if (!lexer_value(lexer, &text)) {
        return false;
    }
    if (text.length == 0 && is_quoted) {
        return fail_empty(parser);
    }
    if (text.length == 0) {
        add_none(parser);
    } else if (is_quoted && lexer->token.affix == QUERY_WHOLE) {
        add_phrase(parser, fields, text);
    } else {
        add_word(parser, fields, text);
    }
    lexer_advance(lexer);
    return true;
}

/* ---- tags ---- */

static bool is_at_term(const struct lexer *lexer) {
    const enum token_kind kind = lexer->token.kind;
    return kind == TOKEN_WORD || kind == TOKEN_QUOTED || kind == TOKEN_PARAMETER;
}

/* Appends what lies between two tokens of a tag. A run of white space becomes one space, and is
 * dropped at both ends of the tag. RediSearch makes spaces of the other bytes too, so that {a.b}
 * finds "a b" instead of "a.b". */
static void append_gap(struct query_parser *parser, size_t start) {
    const struct lexer *lexer = &parser->lexer;
    const size_t end = lexer->token.start;
    for (size_t at = start; at < end;) {
        const size_t next = lexer_skip_space(lexer, at);
        if (next == at) {
            buffer_append_byte(&parser->scratch, lexer_byte(lexer, at++));
            continue;
        }
        if (parser->scratch.length > 0 && (next < end || is_at_term(lexer))) {
            buffer_append_byte(&parser->scratch, ' ');
        }
        at = next;
    }
}

/* Reports a syntax error between the braces. Punctuation is the cause, unless the tag is empty or
 * the query ends. */
static bool fail_in_tag(struct lexer *lexer) {
    lexer_fail(lexer);
    if (lexer->token.kind == TOKEN_END || lexer_is_at(lexer, '}')) {
        return false;
    }
    return syntax_error(lexer->error, ": punctuation in a tag needs a backslash, or with DIALECT 2 "
                                      "quotes or a parameter");
}

/* Reads the tag after the current symbol into the scratch buffer. */
static bool read_tag(struct query_parser *parser, enum query_affix *affix) {
    struct lexer *lexer = &parser->lexer;
    buffer_clear(&parser->scratch);
    *affix = QUERY_WHOLE;
    for (size_t terms = 0;; terms++) {
        const size_t gap_start = lexer->token.end;
        lexer_advance(lexer);
        append_gap(parser, gap_start);
        if (lexer->token.kind == TOKEN_PATTERN) {
            return lexer_refuse(lexer, "Wildcard matching with w'...'");
        }
        if (!is_at_term(lexer)) {
            return parser->scratch.length > 0 ||
                   (terms > 0 ? fail_empty(parser) : fail_in_tag(lexer));
        }
        if (terms > 0 && (*affix != QUERY_WHOLE || lexer->token.affix != QUERY_WHOLE)) {
            return fail_in_tag(lexer);
        }
        *affix = lexer->token.affix;
        struct span value;
        if ((lexer->token.kind == TOKEN_QUOTED && !lexer_require_dialect_2(lexer, "quoted tags")) ||
            !lexer_value(lexer, &value)) {
            return false;
        }
        append_value(parser, value);
    }
}

bool query_parse_tags(struct query_parser *parser, struct span field_name) {
    const struct index_field *field;
    if (!query_find_field(parser, field_name, INDEX_TAG, &field)) {
        return false;
    }
    const struct field_set fields = set_of(parser, field);
    struct query_operands tags = query_builder_begin(&parser->builder, QUERY_OR);
    do {
        struct query_node node = {.op = QUERY_TAG};
        if (!read_tag(parser, &node.affix)) {
            return false;
        }
        node.text = buffer_span(&parser->scratch);
        if (field != NULL && !field->is_case_sensitive) {
            node.text = analyzer_fold(parser->analyzer, node.text);
        }
        add_condition(parser, fields, node);
        query_builder_add_operand(&parser->builder, &tags);
    } while (lexer_is_at(&parser->lexer, '|'));
    query_builder_end(&parser->builder, &tags);
    return lexer_accept(&parser->lexer, '}') || fail_in_tag(&parser->lexer);
}

/* ---- numbers ---- */

struct bound {
    double value;
    bool is_exclusive;
};

struct interval {
    struct bound min;
    struct bound max;
};

static bool add_range(struct query_parser *parser, struct span field_name, struct interval range) {
    const struct query_node node = {
        .op = QUERY_RANGE,
        .min = range.min.is_exclusive ? nextafter(range.min.value, INFINITY) : range.min.value,
        .max = range.max.is_exclusive ? nextafter(range.max.value, -INFINITY) : range.max.value};
    /* No double is beyond infinity, so nextafter() cannot exclude it. */
    const bool is_empty = node.min > node.max ||
                          (range.min.is_exclusive && range.min.value == INFINITY) ||
                          (range.max.is_exclusive && range.max.value == -INFINITY);
    const struct index_field *field;
    if (!query_find_field(parser, field_name, INDEX_NUMERIC, &field)) {
        return false;
    }
    add_condition(parser, set_of(parser, is_empty ? NULL : field), node);
    return true;
}

/* Reads a bound, and skips the white space and the comma after it. */
static bool read_bound(struct lexer *lexer, size_t *offset, struct bound *bound) {
    bound->is_exclusive = lexer_byte(lexer, *offset) == '(';
    *offset += bound->is_exclusive;
    if (!lexer_read_number(lexer, offset, &bound->value)) {
        return false;
    }
    *offset = lexer_skip_space(lexer, *offset);
    *offset = lexer_skip_space(lexer, *offset + (lexer_byte(lexer, *offset) == ','));
    return true;
}

/* Whether the rest of a range has the form of a radius and a unit. */
static bool is_at_radius(struct lexer *lexer) {
    for (int i = 0; i < 2; i++) {
        if (!is_at_term(lexer)) {
            return false;
        }
        lexer_advance(lexer);
    }
    return lexer_is_at(lexer, ']');
}

bool query_parse_range(struct query_parser *parser, struct span field_name) {
    static const char *const shape_relations[] = {"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"};
    struct lexer *lexer = &parser->lexer;
    size_t offset = lexer_skip_space(lexer, lexer->token.end);
    lexer_advance(lexer);
    for (size_t i = 0; i < sizeof(shape_relations) / sizeof(shape_relations[0]); i++) {
        if (span_is(lexer->token.text, shape_relations[i])) {
            return lexer_refuse(lexer, "A GEOSHAPE condition");
        }
    }
    struct interval range;
    if (!read_bound(lexer, &offset, &range.min)) {
        return false;
    }
    range.max = range.min;
    const bool is_single = lexer_byte(lexer, offset) == ']' && !range.min.is_exclusive;
    if (is_single ? !lexer_require_dialect_2(lexer, "ranges of one number")
                  : !read_bound(lexer, &offset, &range.max)) {
        return false;
    }
    lexer_seek(lexer, offset);
    if (!lexer_accept(lexer, ']')) {
        return is_at_radius(lexer) ? lexer_refuse(lexer, "A GEO condition") : lexer_fail(lexer);
    }
    return add_range(parser, field_name, range);
}

bool query_is_at_comparison(const struct query_parser *parser) {
    const struct lexer *lexer = &parser->lexer;
    const size_t offset = lexer_skip_space(lexer, lexer->token.end);
    const char first = lexer_byte(lexer, offset);
    return first == '<' || first == '>' ||
           ((first == '=' || first == '!') && lexer_byte(lexer, offset + 1) == '=');
}

bool query_parse_comparison(struct query_parser *parser) {
    struct lexer *lexer = &parser->lexer;
    const struct span field_name = lexer->token.text;
    size_t offset = lexer_skip_space(lexer, lexer->token.end);
    const char relation = lexer_byte(lexer, offset++);
    struct bound bound = {.is_exclusive = lexer_byte(lexer, offset) != '='};
    offset += !bound.is_exclusive;
    if (!lexer_require_dialect_2(lexer, "comparisons") ||
        !lexer_read_number(lexer, &offset, &bound.value)) {
        return false;
    }
    lexer_seek(lexer, offset);
    struct query_operands negation = query_builder_begin(&parser->builder, QUERY_NOT);
    const struct interval range = {
        .min = relation == '<' ? (struct bound){.value = -INFINITY} : bound,
        .max = relation == '>' ? (struct bound){.value = INFINITY} : bound};
    const bool is_negated = relation == '!';
    parser->negations_count += is_negated;
    if (!add_range(parser, field_name, range)) {
        return false;
    }
    parser->negations_count -= is_negated;
    if (is_negated) {
        query_builder_add_operand(&parser->builder, &negation);
        query_builder_end(&parser->builder, &negation);
    }
    return true;
}
