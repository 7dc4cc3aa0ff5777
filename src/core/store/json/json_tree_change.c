#include "core/store/json/json_node.h"

#include "core/store/image/cut.h"
#include "core/store/json/json_string.h"

/* A leaf takes no more children beyond these. Its values may still grow. */
#define LEAF_BYTES ((size_t)2040)
#define LEAF_ITEMS ((size_t)64)
#define BRANCHES_MAX 32
/* Each further level takes BRANCHES_MAX / 2 times as many splits. */
#define LEVELS_MAX 16
#define TREE_ITEM_BYTES (1 + sizeof(void *))
/* The estimated memory of one member name in json_tree.names. */
#define NAME_MEMORY_BYTES 10

/* The branches from the root to a leaf. No node on the way is shared. */
struct way {
    struct store *store;
    struct json_tree *tree;
    size_t last;  /* the level of the leaf */
    size_t index; /* of the sought child in the leaf */
    struct json_branch *branches[LEVELS_MAX];
};

/* Children that follow each other. */
struct run {
    struct span bytes;
    size_t count;
};

/* ---- nodes ---- */

static size_t node_memory_bytes(const struct json_node *node) {
    return heap_class_bytes(sizeof(*node) + node->length);
}

static struct json_node *node_new(const struct way *way, struct span content, bool is_leaf) {
    struct json_node *node = heap_alloc(&way->store->heap, sizeof(*node) + content.length);
    *node =
        (struct json_node){.length = (uint32_t)content.length, .references = 1, .is_leaf = is_leaf};
    memcpy(node->bytes, content.bytes, content.length);
    way->tree->memory_bytes += node_memory_bytes(node);
    return node;
}

static void node_free(const struct way *way, struct json_node *node) {
    way->tree->memory_bytes -= node_memory_bytes(node);
    heap_free(&way->store->heap, node, sizeof(*node) + node->length);
}

/* Replaces the bytes `old` of the branch's node. The node may move. */
static void node_splice(const struct way *way, struct json_branch *branch, struct span old,
                        struct span fresh) {
    struct json_node *node = branch->node;
    ASSERT(node->references == 1);
    const size_t offset = (size_t)(old.bytes - node->bytes);
    const size_t tail = node->length - offset - old.length;
    const size_t length = offset + fresh.length + tail;
    way->tree->memory_bytes -= node_memory_bytes(node);
    if (fresh.length < old.length) {
        memmove(node->bytes + offset + fresh.length, node->bytes + offset + old.length, tail);
    }
    node =
        heap_realloc(&way->store->heap, node, sizeof(*node) + node->length, sizeof(*node) + length);
    if (fresh.length > old.length) {
        memmove(node->bytes + offset + fresh.length, node->bytes + offset + old.length, tail);
    }
    memcpy(node->bytes + offset, fresh.bytes, fresh.length);
    node->length = (uint32_t)length;
    way->tree->memory_bytes += node_memory_bytes(node);
    branch->node = node;
}

/* Gives the branch its own copy of a shared node. */
static void node_unshare(struct store *store, struct json_branch *branch) {
    const size_t bytes = sizeof(struct json_node) + branch->node->length;
    struct json_node *copy = memcpy(heap_alloc(&store->heap, bytes), branch->node, bytes);
    branch->node->references--;
    branch->node = copy;
    copy->references = 1;
    for (size_t i = 0; !copy->is_leaf && i < node_branch_count(copy); i++) {
        node_branches(copy)[i].node->references++;
    }
    for (struct span rest = node_content(copy); copy->has_trees && rest.length > 0;) {
        struct json_tree *child = json_pack_take(&rest).tree;
        if (child != NULL) {
            child->references++;
        }
    }
    cut_after_copy(store, bytes);
}

/* Returns the branch that leads to an inner node. */
static struct json_branch branch_to(struct json_node *node) {
    const struct json_branch *below = node_branches(node);
    struct json_branch branch = {.node = node, .serial = below[0].serial};
    for (size_t i = 0; i < node_branch_count(node); i++) {
        branch.count += below[i].count;
        branch.text_bytes += below[i].text_bytes;
    }
    return branch;
}

/* ---- ways ---- */

/* Finds the leaf of a child, or the last leaf. An empty tree gets a leaf, for the caller to
 * fill. */
static struct json_branch *way_find(struct way *way, struct store *store, struct json_tree *tree,
                                    size_t index) {
    ASSERT(tree->references == 1);
    way->store = store;
    way->tree = tree;
    struct json_branch *branch = &tree->root;
    if (branch->node == NULL) {
        branch->node = node_new(way, span_of("", 0), true);
    }
    for (way->last = 0;; way->last++) {
        ASSERT(way->last < LEVELS_MAX);
        if (branch->node->references > 1) {
            node_unshare(store, branch);
        }
        way->branches[way->last] = branch;
        if (branch->node->is_leaf) {
            way->index = index;
            return branch;
        }
        branch = node_branch_at(branch->node, &index);
    }
}

/* Returns up to `count` children of the leaf, from the sought one on. */
static struct run way_run(const struct way *way, size_t count) {
    const struct json_branch *leaf = way->branches[way->last];
    struct span rest = node_content(leaf->node);
    count = count < leaf->count - way->index ? count : leaf->count - way->index;
    tree_skip(way->tree, &rest, way->index);
    return (struct run){.bytes = tree_skip(way->tree, &rest, count), .count = count};
}

/* Returns the item of the sought child's value. */
static struct span way_value(const struct way *way) {
    struct span child = way_run(way, 1).bytes;
    if (way->tree->kind == JSON_OBJECT) {
        json_pack_take(&child);
    }
    return child;
}

/* Adds to the figures of all branches on the way. */
static void way_count(const struct way *way, int64_t children, struct json_size growth) {
    for (size_t i = 0; i <= way->last; i++) {
        way->branches[i]->count += (uint32_t)children;
        way->branches[i]->text_bytes += (uint32_t)growth.text_bytes;
    }
    way->tree->memory_bytes += (size_t)growth.memory_bytes;
}

/* Splits an inner node, and returns the branch to its second half. */
static struct json_branch split_inner(const struct way *way, struct json_branch *branch) {
    const size_t kept = BRANCHES_MAX / 2 * sizeof(struct json_branch);
    const struct span half = span_of(branch->node->bytes + kept, branch->node->length - kept);
    const struct json_branch second = branch_to(node_new(way, half, false));
    node_splice(way, branch, half, span_of("", 0));
    *branch = branch_to(branch->node);
    return second;
}

/* Adds a leaf behind the way's leaf, whose branch still counts the new leaf's children. The way is
 * not valid afterwards. */
static void way_add_leaf(const struct way *way, struct json_branch added) {
    way->branches[way->last]->count -= added.count;
    way->branches[way->last]->text_bytes -= added.text_bytes;
    for (size_t level = way->last; level > 0; level--) {
        struct json_branch *parent = way->branches[level - 1];
        node_splice(way, parent, span_of(way->branches[level] + 1, 0),
                    span_of(&added, sizeof(added)));
        if (node_branch_count(parent->node) <= BRANCHES_MAX) {
            return;
        }
        added = split_inner(way, parent);
    }
    const struct json_branch both[] = {way->tree->root, added};
    way->tree->root = branch_to(node_new(way, span_of(both, sizeof(both)), false));
}

/* Frees the empty nodes on the way, and a root with one branch. */
static void way_prune(const struct way *way) {
    struct json_branch *root = &way->tree->root;
    for (size_t level = way->last; way->branches[level]->count == 0; level--) {
        node_free(way, way->branches[level]->node);
        if (level == 0) {
            *root = (struct json_branch){.node = NULL};
            return;
        }
        node_splice(way, way->branches[level - 1], span_of(way->branches[level], sizeof(*root)),
                    span_of("", 0));
    }
    struct json_node *top = root->node;
    if (!top->is_leaf && node_branch_count(top) == 1) {
        *root = node_branches(top)[0];
        node_free(way, top);
    }
}

/* ---- names ---- */

/* Adds the names of members in the leaf with this serial number to the index, or removes them. */
static void index_names(const struct way *way, struct span members, uint64_t serial, bool adds) {
    struct json_tree *tree = way->tree;
    struct sequence_context context = {.kind = &json_names_kind, .heap = &way->store->heap};
    while (tree->kind == JSON_OBJECT && members.length > 0) {
        const struct span name = json_pack_value(tree_skip(tree, &members, 1)).content;
        const uint64_t key = json_tree_name_key(tree, name, serial);
        const uint64_t index = json_tree_name_index(tree, key);
        if (adds) {
            char bytes[sizeof(key)];
            bytes_store_u64(bytes, key);
            sequence_insert(&tree->names, &context, index,
                            &(struct sequence_element){.bytes = span_of(bytes, sizeof(bytes))});
            tree->memory_bytes += NAME_MEMORY_BYTES;
        } else {
            sequence_remove(&tree->names, &context, index, 1, NULL);
            tree->memory_bytes -= NAME_MEMORY_BYTES;
        }
    }
    cut_after_copy(way->store, context.copied_bytes);
}

/* ---- inserting ---- */

static bool fits_leaf(const struct json_tree *tree, size_t count, size_t bytes) {
    return count <= 1 || (bytes <= LEAF_BYTES &&
                          count <= (tree->kind == JSON_OBJECT ? LEAF_ITEMS / 2 : LEAF_ITEMS));
}

/* Returns a branch to a new leaf, which is to follow the way's leaf. */
static struct json_branch leaf_new(const struct way *way, struct run run, struct json_size size) {
    struct json_node *node = node_new(way, run.bytes, true);
    node->has_trees = size.memory_bytes != 0;
    return (struct json_branch){.node = node,
                                .serial = way->branches[way->last]->serial + 1,
                                .count = (uint32_t)run.count,
                                .text_bytes = (uint32_t)size.text_bytes};
}

/* Splits the way's leaf if it belongs to an array and has grown too large. */
static void split_if_full(struct way *way) {
    struct json_branch *leaf = way->branches[way->last];
    if (way->tree->kind == JSON_ARRAY && !fits_leaf(way->tree, leaf->count, leaf->node->length)) {
        way->index = leaf->count / 2;
        const struct run half = way_run(way, leaf->count);
        const struct json_branch added = leaf_new(way, half, json_items_size(half.bytes));
        node_splice(way, leaf, half.bytes, span_of("", 0));
        way_add_leaf(way, added);
    }
}

/* Inserts children that fit one leaf. */
static void insert_run(struct store *store, struct json_tree *tree, size_t index, struct run run) {
    ASSERT(tree->kind == JSON_ARRAY ? index <= tree->root.count : index == tree->root.count);
    struct way way;
    struct json_branch *leaf = way_find(&way, store, tree, index);
    const struct json_size size = tree_children_size(tree, run.bytes, run.count);
    const bool needs_leaf =
        way.index == leaf->count &&
        !fits_leaf(tree, leaf->count + run.count, leaf->node->length + run.bytes.length);
    index_names(&way, run.bytes, leaf->serial + needs_leaf, true);
    way_count(&way, (int64_t)run.count, size);
    if (needs_leaf) {
        way_add_leaf(&way, leaf_new(&way, run, size));
        return;
    }
    node_splice(&way, leaf, way_run(&way, 0).bytes, run.bytes);
    leaf->node->has_trees |= size.memory_bytes != 0;
    split_if_full(&way);
}

static struct json_tree *empty_tree(struct store *store, enum json_kind kind) {
    ASSERT(kind >= JSON_STRING);
    struct json_tree *tree = heap_alloc(&store->heap, sizeof(*tree));
    *tree = (struct json_tree){
        .kind = kind, .references = 1, .memory_bytes = sizeof(*tree), .secret = store->secret};
    return tree;
}

static struct span write_tree_item(char *place, const void *tree) {
    place[0] = (char)JSON_TAG_TREE;
    memcpy(place + 1, &tree, sizeof(tree));
    return span_of(place, TREE_ITEM_BYTES);
}

/* A tree that takes the content of a pack. */
struct filling {
    struct json_tree *tree;
    size_t index;
    struct span rest;
    struct span name; /* the item before the tree in its parent, if the parent is an object */
};

static void fill_string_part(struct store *store, struct filling *filling) {
    char item[LEAF_BYTES];
    const struct span part = json_string_prefix(filling->rest, LEAF_BYTES - JSON_HEADER_BYTES_MAX);
    const size_t header = (size_t)(json_header_write(item, JSON_STRING, part.length) - item);
    memcpy(item + header, part.bytes, part.length);
    insert_run(store, filling->tree, filling->index++,
               (struct run){.bytes = span_of(item, header + part.length), .count = 1});
    filling->tree->string_length += json_string_length(part);
    filling->rest = span_of(part.bytes + part.length, filling->rest.length - part.length);
}

/* Inserts up to a leaf of small children. Returns false if the next child is large. */
static bool fill_small_children(struct store *store, struct filling *filling) {
    struct run run = {.bytes = span_of(filling->rest.bytes, 0)};
    for (struct span rest = filling->rest; rest.length > 0; filling->rest = rest) {
        if (filling->tree->kind == JSON_OBJECT) {
            json_pack_take(&rest);
        }
        if (json_pack_take(&rest).content.length > JSON_PACK_BYTES_MAX ||
            !fits_leaf(filling->tree, run.count + 1, (size_t)(rest.bytes - run.bytes.bytes))) {
            break;
        }
        run.bytes.length = (size_t)(rest.bytes - run.bytes.bytes);
        run.count++;
    }
    if (run.count > 0) {
        insert_run(store, filling->tree, filling->index, run);
        filling->index += run.count;
    }
    return run.count > 0;
}

static struct filling begin_large_child(struct store *store, struct filling *parent) {
    const struct span name = json_pack_skip(&parent->rest, parent->tree->kind == JSON_OBJECT);
    const struct json_value value = json_pack_take(&parent->rest);
    return (struct filling){
        .tree = empty_tree(store, value.kind), .rest = value.content, .name = name};
}

static void end_large_child(struct store *store, struct filling *parent,
                            const struct filling *child) {
    char item[TREE_ITEM_BYTES];
    struct buffer bytes = BUFFER_EMPTY;
    buffer_append_span(&bytes, child->name);
    buffer_append_span(&bytes, write_tree_item(item, child->tree));
    insert_run(store, parent->tree, parent->index++,
               (struct run){.bytes = buffer_span(&bytes), .count = 1});
    buffer_free(&bytes);
}

void json_tree_insert(struct store *store, struct json_tree *tree, size_t index,
                      struct span content) {
    struct filling stack[JSON_DEPTH_MAX + 1];
    struct filling *top = stack;
    *top = (struct filling){.tree = tree, .index = index, .rest = content};
    while (top > stack || top->rest.length > 0) {
        if (top->rest.length == 0) {
            end_large_child(store, top - 1, top);
            top--;
        } else if (top->tree->kind == JSON_STRING) {
            fill_string_part(store, top);
        } else if (!fill_small_children(store, top)) {
            ASSERT(top < stack + JSON_DEPTH_MAX);
            top[1] = begin_large_child(store, top);
            top++;
        }
    }
}

struct json_tree *json_tree_new(struct store *store, const struct json_value *value) {
    struct json_tree *tree = empty_tree(store, value->kind);
    json_tree_insert(store, tree, 0, value->content);
    return tree;
}

/* ---- replacing and removing ---- */

/* Replaces items of the way's leaf, and releases the trees among the old items. `removed` children
 * go with the old items. */
static void replace_items(const struct way *way, struct span old, size_t removed,
                          struct span fresh) {
    struct json_branch *leaf = way->branches[way->last];
    const struct json_size before = json_items_size(old);
    const struct json_size after = json_items_size(fresh);
    way_count(way, -(int64_t)removed,
              (struct json_size){.text_bytes = after.text_bytes - before.text_bytes,
                                 .memory_bytes = after.memory_bytes - before.memory_bytes});
    for (struct span rest = old; before.memory_bytes != 0 && rest.length > 0;) {
        struct json_tree *child = json_pack_take(&rest).tree;
        if (child != NULL) {
            cut_after_copy(way->store, child->references > 1 ? child->memory_bytes : 0);
            json_tree_release(way->store, child);
        }
    }
    node_splice(way, leaf, old, fresh);
    leaf->node->has_trees |= after.memory_bytes != 0;
}

void json_tree_replace(struct store *store, struct json_tree *tree, size_t index,
                       struct span pack) {
    ASSERT(json_is_container(tree->kind) && index < tree->root.count);
    char item[TREE_ITEM_BYTES];
    const struct json_value value = json_pack_value(pack);
    if (value.content.length > JSON_PACK_BYTES_MAX) {
        pack = write_tree_item(item, json_tree_new(store, &value));
    }
    struct way way;
    way_find(&way, store, tree, index);
    replace_items(&way, way_value(&way), 0, pack);
    split_if_full(&way);
}

void json_tree_remove(struct store *store, struct json_tree *tree, size_t index, size_t count) {
    ASSERT(json_is_container(tree->kind) && index + count <= tree->root.count);
    while (count > 0) {
        struct way way;
        const struct json_branch *leaf = way_find(&way, store, tree, index);
        const struct run run = way_run(&way, count);
        index_names(&way, run.bytes, leaf->serial, false);
        replace_items(&way, run.bytes, run.count, span_of("", 0));
        way_prune(&way);
        count -= run.count;
    }
}

struct json_value json_tree_open(struct store *store, struct json_tree *tree, size_t index) {
    ASSERT(index < tree->root.count);
    struct way way;
    struct json_node *leaf = way_find(&way, store, tree, index)->node;
    const struct span item = way_value(&way);
    struct json_value value = json_pack_value(item);
    if (value.tree != NULL && value.tree->references > 1) {
        value.tree->references--;
        value.tree = json_tree_share(store, value.tree);
        write_tree_item(leaf->bytes + (item.bytes - leaf->bytes), value.tree);
    }
    return value;
}

void json_tree_resized(struct store *store, struct json_tree *tree, size_t index,
                       struct json_size growth) {
    if (growth.text_bytes != 0 || growth.memory_bytes != 0) {
        struct way way;
        way_find(&way, store, tree, index);
        way_count(&way, 0, growth);
    }
}
