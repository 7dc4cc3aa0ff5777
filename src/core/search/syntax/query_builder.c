#include "core/search/syntax/query_builder.h"

#include "base/memory.h"

#define BLOCK_BYTES 480
#define FIRST_NODES_CAPACITY 8

struct query_block {
    struct query_block *older;
    size_t used_bytes;
    size_t size_bytes;
    alignas(double) char bytes[];
};

void query_builder_init(struct query_builder *builder) {
    *builder = (struct query_builder){.query = memory_alloc_zeroed(sizeof(struct query))};
}

void query_free(struct query *query) {
    if (query == NULL) {
        return;
    }
    while (query->blocks != NULL) {
        struct query_block *older = query->blocks->older;
        memory_free(query->blocks);
        query->blocks = older;
    }
    memory_free(query->nodes);
    memory_free(query);
}

void *query_builder_keep(struct query_builder *builder, const void *bytes, size_t length) {
    const size_t needed_bytes = memory_round_up(length, sizeof(double));
    struct query_block *block = builder->query->blocks;
    if (block == NULL || block->size_bytes - block->used_bytes < needed_bytes) {
        const size_t size_bytes = needed_bytes > BLOCK_BYTES ? needed_bytes : BLOCK_BYTES;
        block = memory_alloc(sizeof(*block) + size_bytes);
        *block = (struct query_block){.older = builder->query->blocks, .size_bytes = size_bytes};
        builder->query->blocks = block;
    }
    char *copy = block->bytes + block->used_bytes;
    block->used_bytes += needed_bytes;
    return length == 0 ? copy : memcpy(copy, bytes, length);
}

struct span query_builder_keep_text(struct query_builder *builder, struct span text) {
    return span_of(query_builder_keep(builder, text.bytes, text.length), text.length);
}

static void add_node(struct query_builder *builder, struct query_node node) {
    struct query *query = builder->query;
    if (query->nodes_count == QUERY_NODES_MAX) {
        builder->is_full = true;
        return;
    }
    if (query->nodes_count == builder->nodes_capacity) {
        builder->nodes_capacity =
            query->nodes_count == 0 ? FIRST_NODES_CAPACITY : 2 * query->nodes_count;
        query->nodes = memory_realloc(query->nodes, builder->nodes_capacity * sizeof(node));
    }
    query->nodes[query->nodes_count++] = node;
}

void query_builder_add_leaf(struct query_builder *builder, struct query_node node) {
    node.subtree_count = 1;
    add_node(builder, node);
}

struct query_operands query_builder_begin(const struct query_builder *builder,
                                          enum query_operator op) {
    return (struct query_operands){.op = op, .first = builder->query->nodes_count};
}

void query_builder_add_operand(struct query_builder *builder, struct query_operands *operands) {
    if (builder->is_full) {
        return;
    }
    struct query *query = builder->query;
    ASSERT(query->nodes_count > operands->first);
    const struct query_node *root = &query->nodes[query->nodes_count - 1];
    if (root->op == operands->op && (root->op == QUERY_AND || root->op == QUERY_OR)) {
        operands->count += root->operands_count;
        query->nodes_count--;
    } else {
        operands->count++;
    }
}

bool query_builder_end(struct query_builder *builder, const struct query_operands *operands) {
    if (operands->count > (operands->op == QUERY_NOT ? 0 : 1)) {
        add_node(builder, (struct query_node){.op = operands->op,
                                              .operands_count = operands->count,
                                              .subtree_count = builder->query->nodes_count -
                                                               operands->first + 1});
    }
    return operands->count > 0;
}
