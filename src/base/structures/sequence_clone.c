#include "base/structures/sequence_clone.h"

#include "base/structures/sequence_node.h"
#include "base/units.h"

/* A leaf is too short for the processor's own prefetching. So it is fetched, and its copy is
 * allocated and fetched, this many leaves before its turn. */
#define AHEAD_LEAVES 2

/* Returns a copy of an inner node that has no children yet. */
static struct sequence_node *inner_copy(const struct sequence_context *context,
                                        const struct sequence_node *node) {
    struct sequence_node *copy = heap_alloc(context->heap, node_bytes(node));
    memcpy(copy, node, sizeof(*node));
    copy->references = 1;
    copy->count = 0;
    return copy;
}

/* Allocates the memory for a copy of the leaf, and has both fetched into the cache. */
static struct sequence_node *leaf_reserve(const struct sequence_context *context,
                                          const struct sequence_node *leaf) {
    struct sequence_node *copy = heap_alloc(context->heap, node_bytes(leaf));
    for (size_t at = 0; at < sizeof(*leaf) + leaf->used; at += CACHE_LINE_BYTES) {
        __builtin_prefetch((const char *)leaf + at);
        __builtin_prefetch((char *)copy + at, 1);
    }
    return copy;
}

/* Fills the reserved copy of a leaf, and returns its size. */
static size_t leaf_fill(const struct sequence_context *context, struct sequence_node *copy,
                        const struct sequence_node *leaf) {
    memcpy(copy, leaf, sizeof(*leaf) + leaf->used);
    copy->references = 1;
    if (leaf->has_blocks) {
        sequence_blocks_hold(leaf->bytes, leaf->bytes + leaf->used, context);
    }
    return node_bytes(leaf);
}

/* Gives the empty copy of a node all its leaves, and returns their size. */
static size_t copy_leaves(const struct sequence_context *context, struct sequence_node *copy,
                          const struct sequence_node *node) {
    const struct sequence_child *leaves = node_children(node);
    struct sequence_child *copies = node_children(copy);
    size_t size_bytes = 0;
    ASSERT(copy->count == 0);
    for (unsigned i = 0; i < node->count; i++) {
        __builtin_prefetch(leaves[i].node);
        copies[i] = leaves[i];
    }
    for (unsigned i = 0; i < node->count + (unsigned)AHEAD_LEAVES; i++) {
        if (i < node->count) {
            copies[i].node = leaf_reserve(context, leaves[i].node);
        }
        if (i >= AHEAD_LEAVES) {
            size_bytes +=
                leaf_fill(context, copies[i - AHEAD_LEAVES].node, leaves[i - AHEAD_LEAVES].node);
        }
    }
    copy->count = node->count;
    return size_bytes;
}

/* Descends both trees together. The clone gets each inner node with the first leaves below it. */
size_t sequence_clone_leaves(struct sequence *clone, const struct sequence_context *context,
                             const struct sequence *source) {
    ASSERT(context->kind->hold == NULL);
    ASSERT(clone->count < source->count);
    const struct sequence_node *node = source->root;
    if (node->level == 0) {
        *clone = (struct sequence){.root = leaf_reserve(context, node), .count = source->count};
        return leaf_fill(context, clone->root, node);
    }
    if (clone->root == NULL) {
        clone->root = inner_copy(context, node);
    }
    struct sequence_node *copy = clone->root;
    uint64_t index = clone->count;
    uint64_t count = source->count;
    while (node->level > 1) {
        const unsigned at = node_find(node, count, &index);
        const struct sequence_child *child = &node_children(node)[at];
        ASSERT(at <= copy->count);
        if (at == copy->count) {
            node_children(copy)[copy->count++] =
                (struct sequence_child){.node = inner_copy(context, child->node),
                                        .count = child->count,
                                        .hint = child->hint};
        }
        copy = node_children(copy)[at].node;
        count = child->count;
        node = child->node;
    }
    ASSERT(index == 0);
    clone->count += count;
    return copy_leaves(context, copy, node);
}
