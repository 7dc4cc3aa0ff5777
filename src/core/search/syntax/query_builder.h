/* Query builder: collects the nodes of a query, and owns the memory that they point to.
 *
 * Lifecycle: query_builder_init(), then any other functions. The caller owns builder.query.
 */
#ifndef TARN_SEARCH_QUERY_BUILDER_H
#define TARN_SEARCH_QUERY_BUILDER_H

#include "core/search/syntax/query.h"

struct query_builder {
    struct query *query;
    uint32_t nodes_capacity;
    bool is_full; /* nodes beyond QUERY_NODES_MAX were dropped, so the query is invalid */
};

/* The operands of an operator whose node comes later. They are the last subtrees of the query. */
struct query_operands {
    enum query_operator op;
    uint32_t first; /* the position of their first node */
    uint32_t count;
};

void query_builder_init(struct query_builder *builder);
/* Returns a copy that lives as long as the query, and is aligned for any number. */
void *query_builder_keep(struct query_builder *builder, const void *bytes, size_t length);
struct span query_builder_keep_text(struct query_builder *builder, struct span text);
void query_builder_add_leaf(struct query_builder *builder, struct query_node node);

/* Returns an empty list of operands that begins after the existing nodes. */
struct query_operands query_builder_begin(const struct query_builder *builder,
                                          enum query_operator op);
/* Makes the last subtree an operand. An AND in an AND, or an OR in an OR, passes on its
 * operands. */
void query_builder_add_operand(struct query_builder *builder, struct query_operands *operands);
/* Leaves one subtree in place of the operands. Returns false if there are none. */
bool query_builder_end(struct query_builder *builder, const struct query_operands *operands);

#endif
