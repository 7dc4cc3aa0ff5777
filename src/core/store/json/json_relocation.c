/* Moves the parts of a JSON document, for compaction. JSON_DEPTH_MAX bounds the recursion. */
#include "base/relocation.h"
#include "core/store/json/json_node.h"

/* NOLINTBEGIN(misc-no-recursion) */

/* Relocates the trees that are children of a leaf. */
static bool children_relocate(struct store *store, struct json_node *leaf,
                              struct relocation *relocation) {
    const uint64_t first = relocation_resume(relocation);
    struct span rest = node_content(leaf);
    for (uint64_t i = 0; rest.length > 0; i++) {
        void *tree = json_pack_take(&rest).tree;
        if (tree == NULL || i < first) {
            continue;
        }
        if (relocation_is_spent(relocation) || !json_tree_relocate(store, &tree, relocation)) {
            return relocation_suspend(relocation, i);
        }
        /* The item ends with the tree's address. */
        memcpy(leaf->bytes + leaf->length - rest.length - sizeof(tree), &tree, sizeof(tree));
    }
    relocation_spend(relocation, RELOCATION_SEARCH_WORK);
    return true;
}

static bool branch_relocate(struct store *store, struct json_branch *branch,
                            struct relocation *relocation) {
    struct json_node *node = branch->node;
    if (!node->is_leaf) {
        for (uint64_t i = relocation_resume(relocation); i < node_branch_count(node); i++) {
            if (relocation_is_spent(relocation) ||
                !branch_relocate(store, &node_branches(node)[i], relocation)) {
                return relocation_suspend(relocation, i);
            }
        }
    } else if (node->has_trees && !children_relocate(store, node, relocation)) {
        return false;
    }
    branch->node =
        relocate_counted(relocation, node, sizeof(*node) + node->length, node->references);
    return true;
}

bool json_tree_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct json_tree *tree = *large;
    if (relocation_resume(relocation) == 0 && tree->root.node != NULL &&
        !branch_relocate(store, &tree->root, relocation)) {
        return relocation_suspend(relocation, 0);
    }
    if (!sequence_relocate(&tree->names, NULL, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    *large = relocate_counted(relocation, tree, sizeof(*tree), tree->references);
    return true;
}

/* NOLINTEND(misc-no-recursion) */
