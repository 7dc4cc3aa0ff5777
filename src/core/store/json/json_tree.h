/* JSON tree: one large array, object or string, as a B+ tree of its children. A child is an
 * element, a member, or a part of the string. Leaves hold children as a pack does (json_pack.h),
 * but a large child is the address of a tree of its own.
 *
 *   tree -> inner node: [node | children | text bytes | serial] ...
 *                         \-> leaf: "id" 7 "tags" ["a" "b"] "rows" <address> ...
 *
 * Invariants
 *  1. A branch counts the children and the bytes of text below it. So a child is found by its index
 *     and by its offset in the text.
 *  2. A tree or node with several references never changes. A change copies its way there first.
 *  3. A member never leaves its leaf, and the leaves of an object have rising serial numbers.
 *     `names` leads from the hash of each name to the serial number.
 *  4. No node is empty. Nodes are not merged.
 *
 * json_tree.c reads and frees, json_tree_change.c changes. One thread: the store's.
 */
#ifndef TARN_STORE_JSON_TREE_H
#define TARN_STORE_JSON_TREE_H

#include "base/structures/sequence.h"
#include "core/store/json/json_pack.h"

struct store;
struct json_node;

struct json_branch {
    struct json_node *node;
    uint64_t serial; /* no leaf below has a lower one */
    uint32_t count;
    uint32_t text_bytes;
};

struct json_tree {
    enum json_kind kind;
    uint32_t references;
    struct json_branch root; /* without a node if there are no children */
    size_t memory_bytes;     /* with the trees inside */
    size_t string_length;    /* of a string: json_string_length() of all parts */
    struct sequence names;
    uint64_t secret;          /* seeds the hashes of names */
    struct json_tree *doomed; /* while the tree is freed: the next tree to free */
};

static_assert(offsetof(struct json_tree, kind) == 0, "json_pack_read() reads the kind");

/* A size, or the difference of two sizes. */
struct json_size {
    int64_t text_bytes;
    int64_t memory_bytes; /* of trees */
};

/* ---- reading ---- */

/* Each item counts with the comma, colon or bracket that follows it in the text. */
struct json_size json_items_size(struct span items);
struct json_size json_tree_size(const struct json_tree *tree);

/* Returns the rest of a leaf, from the child with this index on. The child must exist. */
struct span json_tree_at(const struct json_tree *tree, size_t index);
/* The same for a member's name, and sets *index. Returns an empty span if there is none. */
struct span json_tree_find(const struct json_tree *tree, struct span name, size_t *index);
/* Returns the index of the child at this offset in the text of all children. *offset becomes the
 * offset within that child. */
size_t json_tree_seek(const struct json_tree *tree, size_t *offset);

/* ---- changing: the tree has one reference, and new values are packs of any size ---- */

struct json_tree *json_tree_new(struct store *store, const struct json_value *value);
/* Inserts the content of a pack of the tree's kind. Objects and strings grow only at their end, and
 * the names must be new. */
void json_tree_insert(struct store *store, struct json_tree *tree, size_t index,
                      struct span content);
/* Replaces an element, or the value of a member. */
void json_tree_replace(struct store *store, struct json_tree *tree, size_t index, struct span pack);
void json_tree_remove(struct store *store, struct json_tree *tree, size_t index, size_t count);
/* Returns the value of a child, which the caller may then change in place. json_tree_resized() must
 * follow with the change of the value's size. */
struct json_value json_tree_open(struct store *store, struct json_tree *tree, size_t index);
void json_tree_resized(struct store *store, struct json_tree *tree, size_t index,
                       struct json_size growth);

/* ---- sharing and freeing ---- */

/* Returns a new tree that shares all nodes with this one. */
struct json_tree *json_tree_share(struct store *store, const struct json_tree *tree);
/* Drops a reference. The store frees a very large tree in steps. */
void json_tree_release(struct store *store, struct json_tree *tree);
/* Frees up to *nodes nodes, and counts them down. Returns true once the whole tree is freed. */
bool json_tree_free(struct store *store, void *tree, size_t *nodes);
/* `relocate` of struct type. */
bool json_tree_relocate(struct store *store, void **large, struct relocation *relocation);

#endif
