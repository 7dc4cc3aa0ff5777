#include "core/store/json/json_node.h"

#include "core/store/type.h"

/* A tree with more memory goes to the store's graveyard. */
#define FREE_AT_ONCE_BYTES_MAX ((size_t)256 * 1024)

/* ---- sizes ---- */

struct json_size json_tree_size(const struct json_tree *tree) {
    const bool counts_closer = tree->kind != JSON_STRING && tree->root.count > 0;
    return (struct json_size){.text_bytes =
                                  (int64_t)tree->root.text_bytes + (counts_closer ? 1 : 2),
                              .memory_bytes = (int64_t)tree->memory_bytes};
}

struct json_size json_items_size(struct span items) {
    static const uint8_t beyond_content[] = {
        [JSON_NULL] = 5, [JSON_FALSE] = 6, [JSON_TRUE] = 5, [JSON_NUMBER] = 1, [JSON_STRING] = 3};
    struct json_size size = {0};
    for (const char *at = items.bytes; (size_t)(at - items.bytes) < items.length;) {
        struct json_value item;
        at = json_pack_read(at, &item);
        if (item.tree != NULL) {
            size.text_bytes += json_tree_size(item.tree).text_bytes + 1;
            size.memory_bytes += (int64_t)item.tree->memory_bytes;
        } else if (json_is_container(item.kind)) {
            size.text_bytes += item.content.length == 0 ? 3 : 2;
            at = item.content.bytes;
        } else {
            size.text_bytes += (int64_t)item.content.length + beyond_content[item.kind];
        }
    }
    return size;
}

/* ---- finding children ---- */

struct span json_tree_at(const struct json_tree *tree, size_t index) {
    ASSERT(index < tree->root.count);
    struct json_node *node = tree->root.node;
    while (!node->is_leaf) {
        node = node_branch_at(node, &index)->node;
    }
    struct span rest = node_content(node);
    tree_skip(tree, &rest, index);
    return rest;
}

size_t json_tree_seek(const struct json_tree *tree, size_t *offset) {
    ASSERT(*offset < tree->root.text_bytes);
    const struct json_branch *branch = &tree->root;
    size_t index = 0;
    while (!branch->node->is_leaf) {
        for (branch = node_branches(branch->node); *offset >= branch->text_bytes; branch++) {
            *offset -= branch->text_bytes;
            index += branch->count;
        }
    }
    for (struct span rest = node_content(branch->node);; index++) {
        const size_t bytes =
            (size_t)tree_children_size(tree, tree_skip(tree, &rest, 1), 1).text_bytes;
        if (*offset < bytes) {
            return index;
        }
        *offset -= bytes;
    }
}

static uint64_t key_of(struct span element) {
    return bytes_load_u64(element.bytes);
}

const struct sequence_kind json_names_kind = {
    .leaf_bytes = 496, .element_bytes = sizeof(uint64_t), .hint = key_of};

static int compare_keys(const void *sought, struct span element) {
    return *(const uint64_t *)sought > key_of(element) ? 1 : -1;
}

uint64_t json_tree_name_key(const struct json_tree *tree, struct span name, uint64_t serial) {
    return (hash_bytes(name, tree->secret) & ~JSON_SERIAL_MASK) | (serial & JSON_SERIAL_MASK);
}

uint64_t json_tree_name_index(const struct json_tree *tree, uint64_t key) {
    return sequence_find(
        &tree->names, &json_names_kind,
        &(struct sequence_sought){.hint = key, .compare = compare_keys, .context = &key});
}

/* Returns the members of the leaf with this serial number. *index becomes that of the first one. */
static struct span find_leaf(const struct json_tree *tree, uint64_t serial, size_t *index) {
    struct json_node *node = tree->root.node;
    size_t passed = 0;
    while (!node->is_leaf) {
        const struct json_branch *branch = node_branches(node);
        const struct json_branch *last = branch + node_branch_count(node) - 1;
        for (; branch < last && branch[1].serial <= serial; branch++) {
            passed += branch->count;
        }
        node = branch->node;
    }
    *index = passed;
    return node_content(node);
}

/* Returns the serial number of the last leaf. The tree must have children. */
static uint64_t last_serial(const struct json_tree *tree) {
    const struct json_branch *branch = &tree->root;
    while (!branch->node->is_leaf) {
        branch = node_branches(branch->node) + node_branch_count(branch->node) - 1;
    }
    return branch->serial;
}

struct span json_tree_find(const struct json_tree *tree, struct span name, size_t *index) {
    ASSERT(tree->kind == JSON_OBJECT);
    if (tree->root.node != NULL && tree->root.node->is_leaf) {
        return json_pack_find(find_leaf(tree, 0, index), name, index);
    }
    const uint64_t hash = json_tree_name_key(tree, name, 0);
    struct span found = span_of("", 0);
    for (uint64_t i = json_tree_name_index(tree, hash); i < tree->names.count && found.length == 0;
         i++) {
        const uint64_t key = key_of(sequence_get(&tree->names, &json_names_kind, i).bytes);
        if ((key & ~JSON_SERIAL_MASK) != hash) {
            break;
        }
        /* In an object that has changed for years, the key lacks the serial number's high bits. */
        uint64_t serial = key & JSON_SERIAL_MASK;
        do {
            found = json_pack_find(find_leaf(tree, serial, index), name, index);
            serial += JSON_SERIAL_MASK + 1;
        } while (found.length == 0 && serial <= last_serial(tree));
    }
    return found;
}

/* ---- sharing and freeing ---- */

struct json_tree *json_tree_share(struct store *store, const struct json_tree *tree) {
    struct json_tree *copy = heap_alloc(&store->heap, sizeof(*copy));
    *copy = *tree;
    copy->references = 1;
    copy->names = sequence_hold(&tree->names);
    if (copy->root.node != NULL) {
        ASSERT(copy->root.node->references < UINT16_MAX);
        copy->root.node->references++;
    }
    return copy;
}

/* Drops the leaf's references to trees. Trees without references join the list of `first`. */
static void doom_children(struct json_tree *first, const struct json_node *leaf) {
    for (struct span rest = node_content(leaf); leaf->has_trees && rest.length > 0;) {
        struct json_tree *child = json_pack_take(&rest).tree;
        if (child != NULL && --child->references == 0) {
            child->doomed = first->doomed;
            first->doomed = child;
        }
    }
}

/* Returns the first branch that freeing has left in the node, or NULL. */
static struct json_branch *first_left(struct json_node *node) {
    for (size_t i = 0; !node->is_leaf && i < node_branch_count(node); i++) {
        if (node_branches(node)[i].node != NULL) {
            return &node_branches(node)[i];
        }
    }
    return NULL;
}

/* Drops one node at or below the branch: a shared node, or one with nothing below it. */
static void drop_node(struct store *store, struct json_tree *first, struct json_branch *branch) {
    struct json_branch *below;
    while (branch->node->references == 1 && (below = first_left(branch->node)) != NULL) {
        branch = below;
    }
    struct json_node *node = branch->node;
    branch->node = NULL;
    if (--node->references == 0) {
        doom_children(first, node);
        heap_free(&store->heap, node, sizeof(*node) + node->length);
    }
}

bool json_tree_free(struct store *store, void *tree, size_t *nodes) {
    struct sequence_context context = {.kind = &json_names_kind, .heap = &store->heap};
    struct json_tree *first = tree;
    while (*nodes > 0) {
        struct json_tree *next = first->doomed != NULL ? first->doomed : first;
        if (next->root.node != NULL) {
            drop_node(store, first, &next->root);
            --*nodes;
        } else if (sequence_free(&next->names, &context, nodes)) {
            const bool is_last = next == first;
            first->doomed = next->doomed;
            heap_free(&store->heap, next, sizeof(*next));
            if (is_last) {
                return true;
            }
        }
    }
    return false;
}

void json_tree_release(struct store *store, struct json_tree *tree) {
    size_t nodes = SIZE_MAX;
    if (--tree->references > 0) {
        return;
    }
    if (tree->memory_bytes > FREE_AT_ONCE_BYTES_MAX) {
        store_bury_large(store, value_types[VALUE_JSON], tree);
    } else {
        json_tree_free(store, tree, &nodes);
    }
}
