/* The nodes of a sequence, for sequence.c (reading, holding, freeing) and sequence_change.c alone.
 */
#ifndef TARN_STRUCTURES_SEQUENCE_NODE_H
#define TARN_STRUCTURES_SEQUENCE_NODE_H

#include "base/assertion.h"
#include "base/structures/sequence.h"

#include <string.h>

/* With at least two children each, more levels than elements can be counted. */
#define SEQUENCE_LEVELS_MAX 64

struct sequence_child {
    struct sequence_node *node;
    uint64_t count; /* of the elements in it */
    uint64_t hint;  /* of the first one */
};

struct sequence_node {
    uint16_t references;
    uint16_t last;     /* offset of a leaf's last element, or SEQUENCE_LAST_UNKNOWN */
    uint8_t level;     /* 0: a leaf */
    bool has_blocks;   /* a leaf with elements that stand in blocks, or refer to something */
    uint16_t count;    /* elements, or children */
    uint16_t used;     /* bytes of a leaf's elements */
    uint16_t capacity; /* bytes, or children, that there is room for */
    char bytes[];
};

/* Leaves of elements without a fixed size are read from the front. So the offset is kept where it
 * is known, and remembered by who finds it: a queue is read and taken from at its end. */
#define SEQUENCE_LAST_UNKNOWN UINT16_MAX

#define SEQUENCE_INNER_HEAD_BYTES ((size_t)16) /* children are aligned */
static_assert(sizeof(struct sequence_node) == 12, "a leaf of 500 bytes fits a class of 512");

static inline struct sequence_child *node_children(const struct sequence_node *node) {
    return (struct sequence_child *)(uintptr_t)((const char *)node + SEQUENCE_INNER_HEAD_BYTES);
}

static inline void node_hold(struct sequence_node *node) {
    ASSERT(node->references != UINT16_MAX);
    node->references++;
}

/* The child that has the element of this index, from the nearer end; *index becomes that in the
 * child. count: the node's elements. */
static inline unsigned node_find(const struct sequence_node *node, uint64_t count,
                                 uint64_t *index) {
    const struct sequence_child *children = node_children(node);
    unsigned at = 0;
    if (*index <= count / 2) {
        while (*index >= children[at].count) {
            *index -= children[at++].count;
        }
        return at;
    }
    uint64_t behind = count - 1 - *index;
    at = node->count - 1U;
    while (behind >= children[at].count) {
        behind -= children[at--].count;
    }
    *index = children[at].count - 1 - behind;
    return at;
}

static inline size_t node_bytes(const struct sequence_node *node) {
    return node->level == 0
               ? sizeof(*node) + node->capacity
               : SEQUENCE_INNER_HEAD_BYTES + node->capacity * sizeof(struct sequence_child);
}

/* The first byte of an element that has no fixed size. */
#define SEQUENCE_SHORT_MAX 0xdf /* its length ... */
#define SEQUENCE_BLOCK 0xff     /* ... or: a block's address follows; or the length's high bits */

/* Takes the element that begins there; answers where the next one does. */
static inline const char *element_read(const char *at, uint16_t element_bytes,
                                       struct sequence_element *element) {
    if (element_bytes != 0) {
        *element = (struct sequence_element){.bytes = span_of(at, element_bytes)};
        return at + element_bytes;
    }
    unsigned char first = (unsigned char)*at++;
    if (LIKELY(first <= SEQUENCE_SHORT_MAX)) {
        *element = (struct sequence_element){.bytes = span_of(at, first)};
        return at + first;
    }
    if (first == SEQUENCE_BLOCK) {
        memcpy(&element->block, at, sizeof(element->block));
        element->bytes = block_span(element->block);
        return at + sizeof(element->block);
    }
    size_t length = ((size_t)(first - SEQUENCE_SHORT_MAX - 1) << 8 | (unsigned char)*at) +
                    SEQUENCE_SHORT_MAX + 1;
    at++;
    *element = (struct sequence_element){.bytes = span_of(at, length)};
    return at + length;
}

/* Where the leaf's element of this index begins. */
static inline const char *leaf_at(const struct sequence_node *leaf, uint16_t element_bytes,
                                  uint64_t index) {
    if (element_bytes != 0) {
        return leaf->bytes + index * element_bytes;
    }
    if (index + 1 == leaf->count && leaf->last != SEQUENCE_LAST_UNKNOWN) {
        return leaf->bytes + leaf->last;
    }
    const char *at = leaf->bytes;
    struct sequence_element element;
    for (uint64_t i = 0; i < index; i++) {
        at = element_read(at, 0, &element);
    }
    return at;
}

/* Takes one reference away, and with the last one what is in the node. */
void sequence_node_release(struct sequence_node *node, const struct sequence_context *context);
/* Of the blocks that a part of a leaf refers to. */
void sequence_blocks_hold(const char *from, const char *to, const struct sequence_context *context);
void sequence_blocks_release(const char *from, const char *to,
                             const struct sequence_context *context);

#endif
