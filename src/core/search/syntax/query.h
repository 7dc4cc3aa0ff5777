/* Query: the parsed query string of FT.SEARCH or FT.AGGREGATE, bound to an index definition.
 *
 * The filter is an array of nodes in postfix order, so neither parsing nor matching recurses. The
 * last node is the root.
 *
 *   @color:{red|blue} -@price:[0 10]      TAG red, TAG blue, OR 2, RANGE 0 10, NOT 1, AND 2
 *
 * The dialects differ in how far operators reach. Dialect 1 has no parameters, comparisons or
 * vector clauses. Later dialects are parsed like dialect 2.
 *
 *   QUERY          DIALECT 1        DIALECT 2
 *   (a) (b) | c    a (b | c)        (a b) | c
 *   a b | c        (a b) | c        (a b) | c
 *   -a b           -(a b)           (-a) b
 *   -a -b          (-a) (-b)        (-a) (-b)
 *   @t:a b*        (@t:a) b*        @t:(a b*)
 *   @t:a b | c     @t:(a b | c)     ((@t:a) b) | c
 *
 * Stop words are dropped, and so is an operator that loses all its operands. A field's condition, a
 * whole query or the filter of KNN matches nothing if it has only stop words.
 *
 * As in Redis 8, an unknown field or a field of another type is an error from dialect 2 on. In
 * dialect 1 it matches nothing, and so does a NOINDEX field in all dialects. Negating such a
 * condition is always an error, because the result would be all documents.
 *
 * A query has at most one vector clause, which applies to the documents that pass the filter.
 * Parameters are substituted after the query string has been split into tokens, and their values
 * are literal.
 */
#ifndef TARN_SEARCH_QUERY_H
#define TARN_SEARCH_QUERY_H

#include "core/search/syntax/analyzer.h"

/* The limit for the query string, and also for the sum of the parameters that replace its names. */
#define QUERY_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define QUERY_NODES_MAX 131072
/* The limit for open parentheses, negations and field names. */
#define QUERY_NESTING_MAX 256

enum query_operator {
    QUERY_ALL,
    QUERY_NONE, /* such as a query of only stop words */
    QUERY_TAG,
    QUERY_RANGE,
    QUERY_WORD,
    QUERY_PHRASE, /* its operands are whole words of the same fields, which must be adjacent */
    QUERY_AND,
    QUERY_OR,
    QUERY_NOT,
};

/* Which part of a tag or word must equal the node's text. */
enum query_affix { QUERY_WHOLE, QUERY_PREFIX, QUERY_SUFFIX, QUERY_INFIX };

struct query_node {
    enum query_operator op;
    uint32_t operands_count;
    uint32_t subtree_count; /* the nodes of the subtree that ends here, including this one */
    /* Positions in the definition's fields: one for TAG and RANGE, at least one for WORD. They
     * ascend. */
    const uint16_t *fields;
    uint32_t fields_count;
    /* TAG and WORD, in the form that the analyzer gives. */
    struct span text;
    enum query_affix affix;
    struct span stem; /* WORD: words with this stem match too, except in NOSTEM fields; or empty */
    /* RANGE. Both bounds are inclusive: an exclusive bound becomes the adjacent double. */
    double min;
    double max;
};

enum vector_clause_kind { VECTOR_CLAUSE_NONE, VECTOR_CLAUSE_KNN, VECTOR_CLAUSE_RANGE };

struct vector_clause {
    enum vector_clause_kind kind;
    uint16_t field;
    const float *vector; /* with the field's dimensions */
    uint64_t neighbors;  /* KNN */
    double radius;       /* RANGE; rounded to a float */
    struct span alias;   /* the name of the distance in results; empty: it is not returned */
};

struct query {
    struct query_node *nodes;
    uint32_t nodes_count; /* at least 1 */
    struct vector_clause vector;
    struct query_block *blocks; /* the memory that the nodes and the vector clause point to */
};

struct query_source {
    struct span text;
    const struct span *parameters; /* names and values in turn */
    uint32_t parameters_count;     /* of pairs */
    unsigned dialect;
    bool is_verbatim; /* no stemming */
};

/* Returns a query that refers to nothing in `source`. On failure, returns NULL and appends the text
 * of an error reply. */
struct query *query_parse(const struct query_source *source,
                          const struct index_definition *definition, struct analyzer *analyzer,
                          struct buffer *error);
void query_free(struct query *query);

#endif
