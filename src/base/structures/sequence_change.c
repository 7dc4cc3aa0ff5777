#include "base/structures/sequence_node.h"

#include "base/assertion.h"
#include "base/bytes.h"

/* A leaf that has become emptier than a quarter joins a neighbour, if both leave a quarter free. */
#define SPARSE_PARTS 4
#define JOINED_PARTS 3
/* Room that a growing leaf gets beyond what it needs: a part of it, and at least so many bytes.
 * Elements of a fixed size need no more than room for a few. */
#define SLACK_PARTS 8
#define SLACK_BYTES_MIN 48
#define SLACK_ELEMENTS 4
#define CHILDREN_MIN 4
#define HEAD_BYTES sizeof(struct sequence_node)
/* Of an element, with its length: half of a leaf. So a leaf that is too full always makes two. */
#define ENCODED_BYTES_MAX (SEQUENCE_LEAF_BYTES_MAX / 2)
#define LENGTH_BYTES_MAX 2

/* ---- nodes ---- */

static struct sequence_node *node_new(const struct sequence_context *context, unsigned level,
                                      size_t capacity) {
    struct sequence_node node = {
        .references = 1,
        .last = SEQUENCE_LAST_UNKNOWN,
        .level = (uint8_t)level,
        .capacity = (uint16_t)capacity,
    };
    struct sequence_node *made = heap_alloc(context->heap, node_bytes(&node));
    memcpy(made, &node, HEAD_BYTES);
    return made;
}

/* What a leaf of so many bytes has room for. */
static size_t leaf_room(const struct sequence_context *context, size_t used) {
    size_t slack = used / SLACK_PARTS;
    size_t few = SLACK_ELEMENTS * (size_t)context->kind->element_bytes;
    size_t least = few != 0 && few < SLACK_BYTES_MIN ? few : SLACK_BYTES_MIN;
    slack = slack > least ? slack : least;
    size_t room = heap_class_bytes(HEAD_BYTES + used + slack) - HEAD_BYTES;
    return room < context->kind->leaf_bytes ? room : context->kind->leaf_bytes;
}

static struct sequence_node *node_resize(const struct sequence_context *context,
                                         struct sequence_node *node, size_t capacity) {
    struct sequence_node resized = *node;
    resized.capacity = (uint16_t)capacity;
    node = heap_realloc(context->heap, node, node_bytes(node), node_bytes(&resized));
    node->capacity = (uint16_t)capacity;
    return node;
}

/* The child's node, which nobody else refers to. */
static struct sequence_node *own(struct sequence_context *context, struct sequence_child *child) {
    struct sequence_node *node = child->node;
    if (LIKELY(node->references == 1)) {
        return node;
    }
    size_t bytes = node_bytes(node);
    struct sequence_node *copy = heap_alloc(context->heap, bytes);
    memcpy(copy, node, bytes);
    copy->references = 1;
    node->references--;
    for (uint16_t i = 0; node->level != 0 && i < node->count; i++) {
        node_hold(node_children(node)[i].node);
    }
    if (node->has_blocks) {
        sequence_blocks_hold(node->bytes, node->bytes + node->used, context);
    }
    context->copied_bytes += bytes;
    child->node = copy;
    return copy;
}

/* What the parent keeps of a node. */
static void describe(const struct sequence_kind *kind, struct sequence_child *child) {
    const struct sequence_node *node = child->node;
    child->hint = 0;
    if (node->level != 0) {
        const struct sequence_child *children = node_children(node);
        child->hint = children[0].hint;
        child->count = 0;
        for (uint16_t i = 0; i < node->count; i++) {
            child->count += children[i].count;
        }
        return;
    }
    child->count = node->count;
    if (kind->hint != NULL) {
        struct sequence_element first;
        element_read(node->bytes, kind->element_bytes, &first);
        child->hint = kind->hint(first.bytes);
    }
}

/* ---- inserting ---- */

enum { EDGE_FIRST = 1, EDGE_LAST = 2 }; /* of the whole sequence */

/* An element as it stands in a leaf. */
struct encoded {
    size_t length;
    bool has_block;
    char bytes[ENCODED_BYTES_MAX];
};

/* False: there is no memory for a block. */
static bool encode(const struct sequence_context *context, const struct sequence_element *element,
                   struct encoded *encoded) {
    const struct sequence_kind *kind = context->kind;
    struct span bytes = element->bytes;
    bool is_long = bytes.length + LENGTH_BYTES_MAX > (size_t)kind->leaf_bytes / 2;
    encoded->has_block = kind->hold != NULL;
    char *at = encoded->bytes;
    if (kind->element_bytes != 0) {
        ASSERT(bytes.length == kind->element_bytes);
    } else if (!is_long && bytes.length <= SEQUENCE_SHORT_MAX) {
        *at++ = (char)bytes.length;
    } else if (!is_long) {
        size_t beyond = bytes.length - SEQUENCE_SHORT_MAX - 1;
        *at++ = (char)(SEQUENCE_SHORT_MAX + 1 + (beyond >> 8));
        *at++ = (char)(beyond & 0xff);
    } else {
        struct block *block = element->block;
        if (block == NULL && (block = block_try_new(bytes.length)) != NULL) {
            memcpy(block->bytes, bytes.bytes, bytes.length);
            block->length = bytes.length;
        } else if (block != NULL) {
            block_hold(block);
        } else {
            return false;
        }
        heap_account(context->heap, block_occupied_bytes(block));
        *at++ = (char)SEQUENCE_BLOCK;
        memcpy(at, &block, sizeof(block));
        encoded->has_block = true;
        encoded->length = 1 + sizeof(block);
        return true;
    }
    memcpy(at, bytes.bytes, bytes.length);
    encoded->length = (size_t)(at - encoded->bytes) + bytes.length;
    return true;
}

static struct sequence_node *leaf_new(const struct sequence_context *context, const char *bytes,
                                      size_t length, uint64_t count, bool has_blocks) {
    struct sequence_node *leaf = node_new(context, 0, leaf_room(context, length));
    ASSERT(length <= leaf->capacity);
    memcpy(leaf->bytes, bytes, length);
    leaf->used = (uint16_t)length;
    leaf->count = (uint16_t)count;
    leaf->has_blocks = has_blocks;
    return leaf;
}

/* Where a full leaf is divided: behind the element with which it has half of the bytes, or before
 * it, if that is too much for a leaf. */
static size_t middle_of(const struct sequence_kind *kind, const char *bytes, size_t length,
                        uint64_t *count) {
    const char *at = bytes;
    *count = 0;
    while ((size_t)(at - bytes) < length / 2) {
        struct sequence_element element;
        const char *next = element_read(at, kind->element_bytes, &element);
        if ((size_t)(next - bytes) > kind->leaf_bytes) {
            break;
        }
        at = next;
        (*count)++;
    }
    return (size_t)(at - bytes);
}

/* A leaf that is full to the brim grows no more: it gives back its slack. */
static struct sequence_node *leaf_close(const struct sequence_context *context,
                                        struct sequence_node *leaf) {
    size_t room = heap_class_bytes(HEAD_BYTES + leaf->used) - HEAD_BYTES;
    return leaf->capacity > room ? node_resize(context, leaf, room) : leaf;
}

/* The leaf has no room for the element, which belongs at that byte: it becomes two. Answers the
 * second one. */
static struct sequence_child divide_leaf(const struct sequence_context *context,
                                         struct sequence_child *child, size_t offset,
                                         const struct encoded *element, unsigned edges) {
    struct sequence_node *leaf = child->node;
    struct sequence_child second = {.node = NULL};
    if ((edges & EDGE_LAST) != 0 && offset == leaf->used) {
        child->node = leaf_close(context, leaf);
        second.node = leaf_new(context, element->bytes, element->length, 1, element->has_block);
    } else if ((edges & EDGE_FIRST) != 0 && offset == 0) {
        second.node = leaf_close(context, leaf);
        child->node = leaf_new(context, element->bytes, element->length, 1, element->has_block);
    } else {
        char bytes[SEQUENCE_LEAF_BYTES_MAX + ENCODED_BYTES_MAX];
        size_t length = leaf->used + element->length;
        memcpy(bytes, leaf->bytes, offset);
        memcpy(bytes + offset, element->bytes, element->length);
        memcpy(bytes + offset + element->length, leaf->bytes + offset, leaf->used - offset);
        uint64_t count;
        size_t middle = middle_of(context->kind, bytes, length, &count);
        bool has_blocks = leaf->has_blocks || element->has_block;
        second.node =
            leaf_new(context, bytes + middle, length - middle, leaf->count + 1 - count, has_blocks);
        child->node = leaf_new(context, bytes, middle, count, has_blocks);
        heap_free(context->heap, leaf, node_bytes(leaf));
    }
    describe(context->kind, child);
    describe(context->kind, &second);
    return second;
}

/* Answers the leaf that has to stand behind it, or none. */
static struct sequence_child insert_in_leaf(const struct sequence_context *context,
                                            struct sequence_child *child, uint64_t index,
                                            const struct encoded *element, unsigned edges) {
    struct sequence_node *leaf = child->node;
    bool is_last = index == leaf->count;
    size_t offset = leaf->used;
    size_t used = leaf->used + element->length;
    if (!is_last) {
        offset = (size_t)(leaf_at(leaf, context->kind->element_bytes, index) - leaf->bytes);
    }
    if (used > context->kind->leaf_bytes) {
        return divide_leaf(context, child, offset, element, edges);
    }
    if (used > leaf->capacity) {
        leaf = node_resize(context, leaf, leaf_room(context, used));
        child->node = leaf;
    }
    memmove(leaf->bytes + offset + element->length, leaf->bytes + offset, leaf->used - offset);
    memcpy(leaf->bytes + offset, element->bytes, element->length);
    leaf->used = (uint16_t)used;
    if (is_last) {
        leaf->last = (uint16_t)offset;
    } else if (leaf->last != SEQUENCE_LAST_UNKNOWN) {
        leaf->last = (uint16_t)(leaf->last + element->length);
    }
    leaf->count++;
    leaf->has_blocks |= element->has_block;
    child->count++;
    if (index == 0) {
        describe(context->kind, child);
    }
    return (struct sequence_child){.node = NULL};
}

static void children_put(const struct sequence_context *context, struct sequence_child *child,
                         unsigned place, const struct sequence_child *more) {
    struct sequence_node *node = child->node;
    if (node->count == node->capacity) {
        node = node_resize(context, node, 2 * (size_t)node->capacity);
        child->node = node;
    }
    struct sequence_child *children = node_children(node);
    memmove(children + place + 1, children + place, (node->count - place) * sizeof(*children));
    children[place] = *more;
    node->count++;
}

/* A full inner node gets one child more, at that place, and becomes two. Answers the second one. */
static struct sequence_child divide_inner(const struct sequence_context *context,
                                          struct sequence_child *child, unsigned place,
                                          const struct sequence_child *more, unsigned edges) {
    struct sequence_node *node = child->node;
    unsigned total = node->count + 1U;
    unsigned first = total / 2;
    if ((edges & EDGE_LAST) != 0 && place == node->count) {
        first = total - 1;
    } else if ((edges & EDGE_FIRST) != 0 && place == 1) {
        first = 1;
    }
    struct sequence_child all[SEQUENCE_CHILDREN_MAX + 1];
    memcpy(all, node_children(node), place * sizeof(all[0]));
    all[place] = *more;
    memcpy(all + place + 1, node_children(node) + place, (node->count - place) * sizeof(all[0]));
    struct sequence_child second = {
        .node = node_new(context, node->level,
                         total - first > CHILDREN_MIN ? SEQUENCE_CHILDREN_MAX : CHILDREN_MIN)};
    memcpy(node_children(second.node), all + first, (total - first) * sizeof(all[0]));
    second.node->count = (uint16_t)(total - first);
    memcpy(node_children(node), all, first * sizeof(all[0]));
    node->count = (uint16_t)first;
    describe(context->kind, child);
    describe(context->kind, &second);
    return second;
}

/* Answers what has to stand behind the child, or none. Recursion is as deep as the tree. */
static struct sequence_child insert_in(struct sequence_context *context,
                                       struct sequence_child *child, uint64_t index,
                                       const struct encoded *element, unsigned edges) {
    struct sequence_node *node = own(context, child);
    if (node->level == 0) {
        return insert_in_leaf(context, child, index, element, edges);
    }
    struct sequence_child *children = node_children(node);
    /* Between two children it belongs to the first one: behind the element before it. */
    unsigned at = 0;
    if (index != 0) {
        index--;
        at = node_find(node, child->count, &index);
        index++;
    }
    unsigned kept = (at == 0 ? EDGE_FIRST : 0U) | (at + 1U == node->count ? EDGE_LAST : 0U);
    struct sequence_child more = insert_in(context, &children[at], index, element, edges & kept);
    child->count++;
    child->hint = children[0].hint;
    if (more.node == NULL) {
        return more;
    }
    if (node->count == SEQUENCE_CHILDREN_MAX) {
        return divide_inner(context, child, at + 1, &more, edges);
    }
    children_put(context, child, at + 1, &more);
    return (struct sequence_child){.node = NULL};
}

bool sequence_insert(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                     const struct sequence_element *element) {
    ASSERT(index <= sequence->count);
    struct encoded encoded;
    if (!encode(context, element, &encoded)) {
        return false;
    }
    sequence->count++;
    if (sequence->root == NULL) {
        sequence->root = leaf_new(context, encoded.bytes, encoded.length, 1, encoded.has_block);
        return true;
    }
    struct sequence_child root = {.node = sequence->root, .count = sequence->count - 1};
    struct sequence_child more = insert_in(context, &root, index, &encoded, EDGE_FIRST | EDGE_LAST);
    sequence->root = root.node;
    if (more.node != NULL) {
        describe(context->kind, &root);
        struct sequence_node *top = node_new(context, root.node->level + 1U, CHILDREN_MIN);
        node_children(top)[0] = root;
        node_children(top)[1] = more;
        top->count = 2;
        sequence->root = top;
    }
    return true;
}

/* Appends short strings to the leaf for as long as they fit. Returns their number. */
static size_t append_to_leaf(const struct sequence_context *context, struct sequence_child *child,
                             const struct span *strings, size_t count) {
    struct sequence_node *leaf = child->node;
    const size_t leaf_bytes = context->kind->leaf_bytes;
    size_t used = leaf->used;
    size_t taken = 0;
    for (; taken < count; taken++) {
        const size_t length = strings[taken].length;
        if (length > SEQUENCE_SHORT_MAX || length + LENGTH_BYTES_MAX > leaf_bytes / 2 ||
            used + 1 + length > leaf_bytes) {
            break;
        }
        used += 1 + length;
    }
    if (used > leaf->capacity) {
        leaf = node_resize(context, leaf, leaf_room(context, used));
        child->node = leaf;
    }
    char *at = leaf->bytes + leaf->used;
    for (size_t i = 0; i < taken; i++) {
        leaf->last = (uint16_t)(at - leaf->bytes);
        *at = (char)strings[i].length;
        bytes_copy_few(at + 1, strings[i].bytes, strings[i].length);
        at += 1 + strings[i].length;
    }
    leaf->used = (uint16_t)used;
    leaf->count = (uint16_t)(leaf->count + taken);
    return taken;
}

/* The same for the last leaf below the child. Recursion is as deep as the tree. */
static size_t append_in(struct sequence_context *context, struct sequence_child *child,
                        const struct span *strings, size_t count) {
    const struct sequence_node *node = own(context, child);
    const size_t taken =
        node->level == 0
            ? append_to_leaf(context, child, strings, count)
            : append_in(context, &node_children(node)[node->count - 1], strings, count);
    child->count += taken;
    return taken;
}

bool sequence_append(struct sequence *sequence, struct sequence_context *context,
                     const struct span *strings, size_t count) {
    ASSERT(context->kind->element_bytes == 0);
    for (size_t done = 0; done < count; done++) {
        if (sequence->root != NULL) {
            struct sequence_child root = {.node = sequence->root, .count = sequence->count};
            done += append_in(context, &root, strings + done, count - done);
            *sequence = (struct sequence){.root = root.node, .count = root.count};
        }
        /* The next string is long, or begins a leaf. */
        if (done < count && !sequence_insert(sequence, context, sequence->count,
                                             &(struct sequence_element){.bytes = strings[done]})) {
            return false;
        }
    }
    return true;
}

/* ---- removing ---- */

/* Subtrees that go at once: of each level, those of two nodes at most. */
static_assert(2 * SEQUENCE_CHILDREN_MAX * SEQUENCE_LEVELS_MAX <= UINT16_MAX / 2,
              "the root that takes them counts them in 16 bits, and doubles its room");

/* A node of which nothing stays. Leaves are freed at once: there are few beside those that go with
 * their parents. */
static void drop(const struct sequence_context *context, const struct sequence_child *child,
                 struct sequence *removed) {
    if (removed == NULL || child->node->level == 0) {
        sequence_node_release(child->node, context);
        return;
    }
    struct sequence_child root = {.node = removed->root};
    if (root.node == NULL) {
        root.node = node_new(context, SEQUENCE_LEVELS_MAX, CHILDREN_MIN);
    }
    children_put(context, &root, root.node->count, child);
    removed->root = root.node;
    removed->count += child->count;
}

static void remove_in_leaf(const struct sequence_context *context, struct sequence_child *child,
                           uint64_t index, uint64_t count) {
    struct sequence_node *leaf = child->node;
    const struct sequence_kind *kind = context->kind;
    char *from = leaf->bytes + (leaf_at(leaf, kind->element_bytes, index) - leaf->bytes);
    const char *to = from;
    for (uint64_t i = 0; i < count; i++) {
        struct sequence_element element;
        to = element_read(to, kind->element_bytes, &element);
    }
    if (leaf->has_blocks) {
        sequence_blocks_release(from, to, context);
    }
    size_t removed = (size_t)(to - from);
    if (index + count == leaf->count) {
        leaf->last = SEQUENCE_LAST_UNKNOWN;
    } else if (leaf->last != SEQUENCE_LAST_UNKNOWN) {
        leaf->last = (uint16_t)(leaf->last - removed);
    }
    memmove(from, to, (size_t)(leaf->bytes + leaf->used - to));
    leaf->used = (uint16_t)(leaf->used - removed);
    leaf->count = (uint16_t)(leaf->count - count);
    size_t room = leaf_room(context, leaf->used);
    if (leaf->capacity > 2 * room) {
        child->node = node_resize(context, leaf, room);
    }
    child->count -= count;
    if (index == 0) {
        describe(kind, child);
    }
}

static bool is_sparse(const struct sequence_kind *kind, const struct sequence_node *node) {
    return node->level == 0 ? node->used < kind->leaf_bytes / SPARSE_PARTS
                            : node->count < SEQUENCE_CHILDREN_MAX / SPARSE_PARTS;
}

static bool fit_together(const struct sequence_kind *kind, const struct sequence_node *one,
                         const struct sequence_node *other) {
    return one->level == 0
               ? one->used + other->used <= kind->leaf_bytes * JOINED_PARTS / SPARSE_PARTS
               : one->count + other->count <= SEQUENCE_CHILDREN_MAX * JOINED_PARTS / SPARSE_PARTS;
}

/* The second one's content goes behind that of the first one. */
static void join(struct sequence_context *context, struct sequence_child *one,
                 struct sequence_child *other) {
    struct sequence_node *to = own(context, one);
    struct sequence_node *from = own(context, other);
    if (to->level != 0) {
        for (uint16_t i = 0; i < from->count; i++) {
            children_put(context, one, one->node->count, &node_children(from)[i]);
        }
    } else {
        size_t used = (size_t)to->used + from->used;
        if (used > to->capacity) {
            to = node_resize(context, to, leaf_room(context, used));
            one->node = to;
        }
        memcpy(to->bytes + to->used, from->bytes, from->used);
        to->last = from->last == SEQUENCE_LAST_UNKNOWN ? SEQUENCE_LAST_UNKNOWN
                                                       : (uint16_t)(to->used + from->last);
        to->used = (uint16_t)used;
        to->count = (uint16_t)(to->count + from->count);
        to->has_blocks |= from->has_blocks;
    }
    heap_free(context->heap, from, node_bytes(from));
    one->count += other->count;
}

/* Children from there on that have become sparse join their neighbours. */
static void join_sparse(struct sequence_context *context, struct sequence_node *node,
                        unsigned first, unsigned last) {
    struct sequence_child *children = node_children(node);
    for (unsigned i = first; i <= last && i + 1 < node->count;) {
        const struct sequence_node *one = children[i].node;
        const struct sequence_node *other = children[i + 1].node;
        if (!(is_sparse(context->kind, one) || is_sparse(context->kind, other)) ||
            !fit_together(context->kind, one, other)) {
            i++;
            continue;
        }
        join(context, &children[i], &children[i + 1]);
        node->count--;
        memmove(children + i + 1, children + i + 2, (node->count - i - 1) * sizeof(*children));
    }
}

/* Less than all of the child's elements. */
static void remove_in(struct sequence_context *context, struct sequence_child *child,
                      uint64_t index, uint64_t count, struct sequence *removed) {
    struct sequence_node *node = own(context, child);
    if (node->level == 0) {
        remove_in_leaf(context, child, index, count);
        return;
    }
    struct sequence_child *children = node_children(node);
    const unsigned first = node_find(node, child->count, &index);
    unsigned kept = first;
    unsigned at = first;
    for (uint64_t left = count; left > 0; at++) {
        uint64_t here = children[at].count - index;
        here = here < left ? here : left;
        if (here == children[at].count) {
            drop(context, &children[at], removed);
        } else {
            remove_in(context, &children[at], index, here, removed);
            children[kept++] = children[at];
        }
        left -= here;
        index = 0;
    }
    if (kept != at) {
        memmove(children + kept, children + at, (node->count - at) * sizeof(*children));
        node->count = (uint16_t)(node->count - (at - kept));
    }
    /* Mostly one child has lost little, and its neighbours need not be looked at. */
    if (at != first + 1 || kept != at || is_sparse(context->kind, children[first].node)) {
        join_sparse(context, node, first == 0 ? 0 : first - 1, kept);
    }
    child->count -= count;
    child->hint = children[0].hint;
}

/* An inner node with one child is of no use at the top. */
static void lower(struct sequence *sequence, const struct sequence_context *context) {
    while (sequence->root->level != 0 && sequence->root->count == 1) {
        struct sequence_node *root = sequence->root;
        sequence->root = node_children(root)[0].node;
        node_hold(sequence->root);
        sequence_node_release(root, context);
    }
}

void sequence_remove(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                     uint64_t count, struct sequence *removed) {
    ASSERT(index <= sequence->count && count <= sequence->count - index);
    ASSERT(removed == NULL || removed->root == NULL);
    if (count == 0) {
        return;
    }
    struct sequence_child root = {.node = sequence->root, .count = sequence->count};
    if (count == sequence->count) {
        drop(context, &root, removed);
        *sequence = SEQUENCE_EMPTY;
        return;
    }
    remove_in(context, &root, index, count, removed);
    sequence->root = root.node;
    sequence->count -= count;
    lower(sequence, context);
}

/* Recursion is as deep as the tree. */
static void put_in(struct sequence_context *context, struct sequence_child *child, uint64_t index,
                   struct span bytes) {
    struct sequence_node *node = own(context, child);
    if (node->level == 0) {
        memcpy(node->bytes + index * bytes.length, bytes.bytes, bytes.length);
        if (index == 0) {
            describe(context->kind, child);
        }
        return;
    }
    struct sequence_child *children = node_children(node);
    unsigned at = 0;
    while (index >= children[at].count) {
        index -= children[at++].count;
    }
    put_in(context, &children[at], index, bytes);
    child->hint = children[0].hint;
}

bool sequence_replace(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                      const struct sequence_element *element) {
    if (context->kind->element_bytes != 0) {
        ASSERT(index < sequence->count && element->bytes.length == context->kind->element_bytes);
        struct sequence_child root = {.node = sequence->root, .count = sequence->count};
        put_in(context, &root, index, element->bytes);
        sequence->root = root.node;
        return true;
    }
    if (!sequence_insert(sequence, context, index, element)) {
        return false;
    }
    sequence_remove(sequence, context, index + 1, 1, NULL);
    return true;
}
