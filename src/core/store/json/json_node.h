/* The nodes of a JSON tree, for json_tree.c and json_tree_change.c alone. */
#ifndef TARN_STORE_JSON_NODE_H
#define TARN_STORE_JSON_NODE_H

#include "core/store/json/json_tree.h"

/* An element of json_tree.names has a leaf's serial number in its low bits, below bits of a
 * hash. */
#define JSON_SERIAL_MASK ((UINT64_C(1) << 40) - 1)

struct json_node {
    uint32_t length; /* of bytes */
    uint16_t references;
    bool is_leaf;
    bool has_trees; /* false: no child of this leaf is a tree */
    char bytes[];   /* children, or branches */
};

static_assert(sizeof(struct json_node) % alignof(struct json_branch) == 0, "branches are aligned");

extern const struct sequence_kind json_names_kind;

static inline struct json_branch *node_branches(struct json_node *node) {
    return (void *)node->bytes;
}

static inline size_t node_branch_count(const struct json_node *node) {
    return node->length / sizeof(struct json_branch);
}

static inline struct span node_content(const struct json_node *node) {
    return span_of(node->bytes, node->length);
}

/* Returns the branch with the child of this index, or the last branch. *index becomes the index
 * within that branch. */
static inline struct json_branch *node_branch_at(struct json_node *node, size_t *index) {
    struct json_branch *branch = node_branches(node);
    const struct json_branch *last = branch + node_branch_count(node) - 1;
    for (; branch < last && *index >= branch->count; branch++) {
        *index -= branch->count;
    }
    return branch;
}

/* Removes up to `count` children from `children`, and returns their bytes. */
static inline struct span tree_skip(const struct json_tree *tree, struct span *children,
                                    size_t count) {
    return json_pack_skip(children, tree->kind == JSON_OBJECT ? 2 * count : count);
}

/* The size of `count` children. The parts of a string have no quotes and no comma. */
static inline struct json_size tree_children_size(const struct json_tree *tree,
                                                  struct span children, size_t count) {
    struct json_size size = json_items_size(children);
    size.text_bytes -= tree->kind == JSON_STRING ? 3 * (int64_t)count : 0;
    return size;
}

uint64_t json_tree_name_key(const struct json_tree *tree, struct span name, uint64_t serial);
/* The index of the first element of tree->names that is not below the key. */
uint64_t json_tree_name_index(const struct json_tree *tree, uint64_t key);

#endif
