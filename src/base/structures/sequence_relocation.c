/* Moves the nodes and blocks of a sequence, for compaction. */
#include "base/relocation.h"
#include "base/structures/sequence_node.h"

/* Relocates the objects that the elements of a leaf point to. */
static bool pointers_relocate(struct sequence_node *leaf, const struct sequence_pointers *pointers,
                              struct relocation *relocation) {
    for (uint64_t i = relocation_resume(relocation); i < leaf->count; i++) {
        char *element = leaf->bytes + i * pointers->element_bytes;
        if (relocation_is_spent(relocation) ||
            !pointers->relocate(element, relocation, pointers->context)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

/* Relocates the blocks of a leaf's long elements. */
static bool blocks_relocate(struct sequence_node *leaf, struct relocation *relocation) {
    const uint64_t first = relocation_resume(relocation);
    char *end = leaf->bytes;
    for (uint64_t i = 0; i < leaf->count; i++) {
        struct sequence_element element;
        end += element_read(end, 0, &element) - end;
        if (i < first || element.block == NULL) {
            continue;
        }
        if (relocation_is_spent(relocation)) {
            return relocation_suspend(relocation, i);
        }
        const void *block = relocate_block(relocation, element.block);
        memcpy(end - sizeof(block), &block, sizeof(block));
    }
    relocation_spend(relocation, RELOCATION_SEARCH_WORK);
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): the height of the tree bounds the recursion. */
static bool node_relocate(struct sequence_node **place, const struct sequence_pointers *pointers,
                          struct relocation *relocation) {
    struct sequence_node *node = *place;
    if (node->level != 0) {
        for (uint64_t i = relocation_resume(relocation); i < node->count; i++) {
            if (relocation_is_spent(relocation) ||
                !node_relocate(&node_children(node)[i].node, pointers, relocation)) {
                return relocation_suspend(relocation, i);
            }
        }
    } else if (pointers != NULL ? !pointers_relocate(node, pointers, relocation)
                                : node->has_blocks && !blocks_relocate(node, relocation)) {
        return false;
    }
    *place = relocate_counted(relocation, node, node_bytes(node), node->references);
    return true;
}

bool sequence_relocate(struct sequence *sequence, const struct sequence_pointers *pointers,
                       struct relocation *relocation) {
    return sequence->root == NULL || node_relocate(&sequence->root, pointers, relocation);
}
