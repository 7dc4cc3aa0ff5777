/* The parts of the query parser. query.c parses operators and parentheses, and calls the functions
 * here for the conditions between them.
 *
 * Each function begins at the lexer's current token, consumes its condition, and adds at most one
 * subtree to the query. It returns false after it has appended the text of an error reply.
 */
#ifndef TARN_SEARCH_QUERY_PARSER_H
#define TARN_SEARCH_QUERY_PARSER_H

#include "core/search/syntax/query_builder.h"
#include "core/search/syntax/query_lexer.h"

struct query_parser {
    struct lexer lexer;
    struct query_builder builder;
    const struct index_definition *definition;
    struct analyzer *analyzer;
    struct buffer scratch;
    size_t negations_count; /* around the current token */
};

/* Positions in the definition's fields, in memory of the query. */
struct field_set {
    const uint16_t *positions;
    uint32_t count;
};

/* ---- query_conditions.c: a condition on an empty set of fields matches nothing ---- */

/* Finds the field with this type and escaped name, which points into the query string. Sets `field`
 * to nullptr if the condition matches nothing: see query.h. */
[[nodiscard]] bool query_find_field(struct query_parser *parser, struct span name,
                                    enum index_field_type type, const struct index_field **field);
/* A word, a phrase or a parameter. A stop word adds no subtree. */
bool query_parse_text(struct query_parser *parser, struct field_set fields);
/* {a | b} */
bool query_parse_tags(struct query_parser *parser, struct span field_name);
/* [1 (2] */
bool query_parse_range(struct query_parser *parser, struct span field_name);
/* Whether the current token is the field of a comparison, such as @n >= 1. */
bool query_is_at_comparison(const struct query_parser *parser);
bool query_parse_comparison(struct query_parser *parser);

/* ---- query_vector.c: these set the vector clause, and add no subtree ---- */

/* [KNN 10 @v $vector AS distance], and its attributes */
bool query_parse_knn(struct query_parser *parser);
/* Whether the current token is the bracket of [VECTOR_RANGE 0.5 $vector]. */
bool query_is_at_vector_range(const struct query_parser *parser);
bool query_parse_vector_range(struct query_parser *parser, struct span field_name);
/* {$name: value; ...}. Only the attributes of a vector clause are supported. */
bool query_parse_attributes(struct query_parser *parser, bool is_of_vector_clause);

#endif
