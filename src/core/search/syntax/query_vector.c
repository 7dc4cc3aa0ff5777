/* KNN, VECTOR_RANGE and their attributes. */
#include "base/numbers.h"
#include "core/search/syntax/query_parser.h"
#include "core/search/syntax/syntax_error.h"

#include <math.h>

#define QUERY_ERROR "Error parsing vector similarity query: "
#define OPTION_ERROR "Error parsing vector similarity parameters: "

static struct vector_clause *clause_of(const struct query_parser *parser) {
    return &parser->builder.query->vector;
}

static const struct index_field *field_of(const struct query_parser *parser) {
    return &parser->definition->fields[clause_of(parser)->field];
}

static bool is_at_keyword(const struct lexer *lexer, const char *keyword) {
    return lexer->token.kind == TOKEN_WORD && lexer->token.affix == QUERY_WHOLE &&
           span_is(lexer->token.text, keyword);
}

/* Takes a word, a quoted string or the value of a parameter. */
static bool take_value(struct lexer *lexer, struct span *value) {
    const enum token_kind kind = lexer->token.kind;
    *value = lexer->token.text;
    if ((kind != TOKEN_WORD && kind != TOKEN_QUOTED && kind != TOKEN_PARAMETER) ||
        lexer->token.affix != QUERY_WHOLE) {
        return lexer_fail(lexer);
    }
    if (!lexer_value(lexer, value)) {
        return false;
    }
    lexer_advance(lexer);
    return true;
}

/* ---- the field and the vector ---- */

static bool begin_clause(struct query_parser *parser, enum vector_clause_kind kind,
                         struct span field_name) {
    struct vector_clause *clause = clause_of(parser);
    if (clause->kind != VECTOR_CLAUSE_NONE) {
        return lexer_refuse(&parser->lexer, "More than one KNN or VECTOR_RANGE clause");
    }
    const struct index_field *field;
    if (!query_find_field(parser, field_name, INDEX_VECTOR, &field)) {
        return false;
    }
    clause->kind = kind;
    clause->field = (uint16_t)(field - parser->definition->fields);
    return true;
}

static bool parse_vector(struct query_parser *parser) {
    struct lexer *lexer = &parser->lexer;
    if (lexer->token.kind != TOKEN_PARAMETER) {
        return lexer_fail(lexer);
    }
    struct span blob;
    if (!take_value(lexer, &blob)) {
        return false;
    }
    const size_t dimensions = field_of(parser)->vector.dimensions;
    if (blob.length != dimensions * sizeof(float)) {
        return syntax_error(lexer->error,
                            QUERY_ERROR "query vector blob size (%zu) does not match index's "
                                        "expected size (%zu).",
                            blob.length, dimensions * sizeof(float));
    }
    const float *vector = query_builder_keep(&parser->builder, blob.bytes, blob.length);
    for (size_t i = 0; i < dimensions; i++) {
        if (!isfinite(vector[i])) {
            return syntax_error(
                lexer->error, QUERY_ERROR "element %zu of the query vector is NaN or infinite", i);
        }
    }
    clause_of(parser)->vector = vector;
    return true;
}

/* ---- options and attributes ---- */

static bool set_alias(struct query_parser *parser, struct span alias) {
    struct vector_clause *clause = clause_of(parser);
    struct buffer *error = parser->lexer.error;
    if (alias.length == 0) {
        return syntax_error(error, OPTION_ERROR "the name of the distance is empty");
    }
    if (clause->alias.length > 0) {
        return syntax_error(error,
                            "Distance field was specified twice for vector query: %.*s and %.*s",
                            SYNTAX_SHOWN(clause->alias), SYNTAX_SHOWN(alias));
    }
    if (index_definition_field(parser->definition, alias) != NULL) {
        return syntax_error(error, "Property `%.*s` already exists in schema", SYNTAX_SHOWN(alias));
    }
    clause->alias = query_builder_keep_text(&parser->builder, alias);
    return true;
}

static bool is_tuning_option(struct span name) {
    return span_is(name, "EF_RUNTIME") || span_is(name, "EPSILON") ||
           span_is(name, "HYBRID_POLICY") || span_is(name, "BATCH_SIZE");
}

/* Takes the value of an option that tunes RediSearch's algorithms. It has no effect here. */
static bool parse_tuning(struct query_parser *parser, struct span name) {
    const bool is_knn = clause_of(parser)->kind == VECTOR_CLAUSE_KNN;
    const bool is_hnsw = field_of(parser)->vector.is_approximate;
    const bool applies = span_is(name, "EPSILON")      ? !is_knn && is_hnsw
                         : span_is(name, "EF_RUNTIME") ? is_knn && is_hnsw
                                                       : is_knn && is_tuning_option(name);
    struct span value;
    if (!take_value(&parser->lexer, &value)) {
        return false;
    }
    if (!applies) {
        return syntax_error(parser->lexer.error, OPTION_ERROR "Invalid option %.*s",
                            SYNTAX_SHOWN(name));
    }
    double number;
    const bool is_valid = span_is(name, "HYBRID_POLICY")
                              ? span_is(value, "BATCHES") || span_is(value, "ADHOC_BF")
                              : number_parse_double(value, &number) && number > 0;
    return is_valid ||
           syntax_error(parser->lexer.error, OPTION_ERROR "Invalid value was given for %.*s",
                        SYNTAX_SHOWN(name));
}

static bool parse_alias(struct query_parser *parser) {
    struct span alias;
    return take_value(&parser->lexer, &alias) && set_alias(parser, alias);
}

static bool parse_attribute(struct query_parser *parser, bool is_of_vector_clause) {
    struct lexer *lexer = &parser->lexer;
    const struct span name = lexer->token.text;
    if (lexer->token.kind != TOKEN_PARAMETER) {
        return lexer_fail(lexer);
    }
    lexer_advance(lexer);
    if (!lexer_expect(lexer, ':')) {
        return false;
    }
    if (is_of_vector_clause && span_is(name, "YIELD_DISTANCE_AS")) {
        return parse_alias(parser);
    }
    if (is_of_vector_clause && is_tuning_option(name)) {
        return parse_tuning(parser, name);
    }
    if (span_is(name, "weight") || span_is(name, "slop") || span_is(name, "inorder") ||
        span_is(name, "phonetic") || span_is(name, "shard_k_ratio")) {
        return syntax_error(lexer->error, "The query attribute $%.*s is not supported",
                            SYNTAX_SHOWN(name));
    }
    return syntax_error(lexer->error, "Invalid attribute %.*s", SYNTAX_SHOWN(name));
}

bool query_parse_attributes(struct query_parser *parser, bool is_of_vector_clause) {
    struct lexer *lexer = &parser->lexer;
    if (!lexer_expect(lexer, '{')) {
        return false;
    }
    while (!lexer_is_at(lexer, '}')) {
        if (!parse_attribute(parser, is_of_vector_clause)) {
            return false;
        }
        if (!lexer_accept(lexer, ';')) {
            break;
        }
    }
    return lexer_expect(lexer, '}');
}

/* ---- KNN ---- */

static bool parse_neighbors(struct query_parser *parser) {
    struct lexer *lexer = &parser->lexer;
    const struct token token = lexer->token;
    uint64_t *neighbors = &clause_of(parser)->neighbors;
    if (token.kind != TOKEN_PARAMETER && !number_parse_unsigned(token.text, neighbors)) {
        return lexer_fail(lexer);
    }
    struct span value;
    return take_value(lexer, &value) &&
           (number_parse_unsigned(value, neighbors) ||
            syntax_error(lexer->error, "Invalid numeric value (%.*s) for parameter `%.*s`",
                         SYNTAX_SHOWN(value), SYNTAX_SHOWN(token.text)));
}

static bool parse_knn_options(struct query_parser *parser) {
    struct lexer *lexer = &parser->lexer;
    while (lexer->token.kind == TOKEN_WORD) {
        const struct span name = lexer->token.text;
        lexer_advance(lexer);
        if (span_is(name, "AS") ? !parse_alias(parser) : !parse_tuning(parser, name)) {
            return false;
        }
    }
    if (!lexer_expect(lexer, ']')) {
        return false;
    }
    if (lexer->token.kind != TOKEN_ARROW) {
        return true;
    }
    lexer_advance(lexer);
    return query_parse_attributes(parser, true);
}

static bool set_default_alias(struct query_parser *parser) {
    buffer_clear(&parser->scratch);
    buffer_append_string(&parser->scratch, "__");
    buffer_append_span(&parser->scratch, field_of(parser)->name);
    buffer_append_string(&parser->scratch, "_score");
    return set_alias(parser, buffer_span(&parser->scratch));
}

bool query_parse_knn(struct query_parser *parser) {
    struct lexer *lexer = &parser->lexer;
    if (!lexer_require_dialect_2(lexer, "vector queries") || !lexer_expect(lexer, '[')) {
        return false;
    }
    if (!is_at_keyword(lexer, "KNN")) {
        return lexer_fail(lexer);
    }
    lexer_advance(lexer);
    if (!parse_neighbors(parser)) {
        return false;
    }
    if (lexer->token.kind != TOKEN_FIELD) {
        return lexer_fail(lexer);
    }
    if (!begin_clause(parser, VECTOR_CLAUSE_KNN, lexer->token.text)) {
        return false;
    }
    lexer_advance(lexer);
    return parse_vector(parser) && parse_knn_options(parser) &&
           (clause_of(parser)->alias.length > 0 || set_default_alias(parser));
}

/* ---- VECTOR_RANGE ---- */

bool query_is_at_vector_range(const struct query_parser *parser) {
    struct lexer ahead = parser->lexer;
    lexer_advance(&ahead);
    return is_at_keyword(&ahead, "VECTOR_RANGE");
}

bool query_parse_vector_range(struct query_parser *parser, struct span field_name) {
    struct lexer *lexer = &parser->lexer;
    lexer_advance(lexer);
    size_t offset = lexer->token.end;
    double *radius = &clause_of(parser)->radius;
    if (!lexer_require_dialect_2(lexer, "vector queries") ||
        !begin_clause(parser, VECTOR_CLAUSE_RANGE, field_name) ||
        !lexer_read_number(lexer, &offset, radius)) {
        return false;
    }
    if (*radius < 0) {
        return syntax_error(lexer->error, QUERY_ERROR "negative radius (%g) given in a range query",
                            *radius);
    }
    /* Distances are floats. So a radius that is copied from a result includes that result. */
    *radius = (float)*radius;
    lexer_seek(lexer, offset);
    return parse_vector(parser) && lexer_expect(lexer, ']');
}
