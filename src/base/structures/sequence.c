#include "base/structures/sequence_node.h"

#include "base/structures/sorted_search.h"
#include "base/units.h"

/* ---- references ---- */

void sequence_blocks_hold(const char *from, const char *to,
                          const struct sequence_context *context) {
    const struct sequence_kind *kind = context->kind;
    while (from < to) {
        struct sequence_element element = {.block = NULL};
        from = element_read(from, kind->element_bytes, &element);
        if (kind->hold != NULL) {
            kind->hold(element.bytes);
        } else if (element.block != NULL) {
            block_hold(element.block);
            heap_account(context->heap, block_occupied_bytes(element.block));
        }
    }
}

void sequence_blocks_release(const char *from, const char *to,
                             const struct sequence_context *context) {
    const struct sequence_kind *kind = context->kind;
    while (from < to) {
        struct sequence_element element = {.block = NULL};
        from = element_read(from, kind->element_bytes, &element);
        if (kind->release != NULL) {
            kind->release(element.bytes, context->heap);
        } else if (element.block != NULL) {
            heap_unaccount(context->heap, block_occupied_bytes(element.block));
            block_release(element.block);
        }
    }
}

void sequence_node_release(struct sequence_node *node, const struct sequence_context *context) {
    if (--node->references != 0) {
        return;
    }
    if (node->level != 0) {
        for (uint16_t i = 0; i < node->count; i++) {
            sequence_node_release(node_children(node)[i].node, context);
        }
    } else if (node->has_blocks) {
        sequence_blocks_release(node->bytes, node->bytes + node->used, context);
    }
    heap_free(context->heap, node, node_bytes(node));
}

struct sequence sequence_hold(const struct sequence *sequence) {
    if (sequence->root != NULL) {
        node_hold(sequence->root);
    }
    return *sequence;
}

/* A node is fetched into the cache this many siblings before it is freed. */
#define FREE_AHEAD_NODES 4

/* The last leaf, or the last node that others refer to as well, goes; and nodes above that have
 * become empty. */
static void free_last(struct sequence *sequence, const struct sequence_context *context,
                      size_t *elements) {
    struct sequence_node *path[SEQUENCE_LEVELS_MAX];
    unsigned depth = 0;
    struct sequence_node *node = sequence->root;
    while (node->references == 1 && node->level != 0) {
        path[depth++] = node;
        if (node->count > FREE_AHEAD_NODES) {
            __builtin_prefetch(node_children(node)[node->count - 1 - FREE_AHEAD_NODES].node, 1);
        }
        node = node_children(node)[node->count - 1].node;
    }
    size_t freed = node->references == 1 ? node->count : 1;
    sequence_node_release(node, context);
    *elements = *elements > freed ? *elements - freed : 0;
    while (depth > 0) {
        node = path[--depth];
        if (--node->count != 0) {
            return;
        }
        heap_free(context->heap, node, node_bytes(node));
    }
    *sequence = SEQUENCE_EMPTY;
}

bool sequence_free(struct sequence *sequence, struct sequence_context *context, size_t *elements) {
    while (sequence->root != NULL && *elements > 0) {
        free_last(sequence, context, elements);
    }
    return sequence->root == NULL;
}

/* ---- reading ---- */

/* The leaf that holds the element; *index becomes that in the leaf. */
static struct sequence_node *find_leaf(const struct sequence *sequence, uint64_t *index) {
    ASSERT(*index < sequence->count);
    struct sequence_node *node = sequence->root;
    uint64_t count = sequence->count;
    while (node->level != 0) {
        const struct sequence_child *child = &node_children(node)[node_find(node, count, index)];
        count = child->count;
        node = child->node;
    }
    return node;
}

void sequence_read(const struct sequence *sequence, const struct sequence_kind *kind,
                   uint64_t index, struct sequence_run *run) {
    uint64_t in_leaf = index;
    const struct sequence_node *leaf = find_leaf(sequence, &in_leaf);
    run->first = index - in_leaf;
    run->count = leaf->count;
    run->element_bytes = kind->element_bytes;
    run->bytes = leaf->bytes;
    const char *at = leaf->bytes;
    struct sequence_element element;
    for (uint16_t i = 0; kind->element_bytes == 0 && i < leaf->count; i++) {
        run->offsets[i] = (uint16_t)(at - leaf->bytes);
        at = element_read(at, 0, &element);
    }
}

struct sequence_element sequence_run_element(const struct sequence_run *run, uint64_t index) {
    ASSERT(index >= run->first && index - run->first < run->count);
    uint64_t in_run = index - run->first;
    size_t offset =
        run->element_bytes != 0 ? in_run * run->element_bytes : (size_t)run->offsets[in_run];
    struct sequence_element element;
    element_read(run->bytes + offset, run->element_bytes, &element);
    return element;
}

struct sequence_rest sequence_read_rest(const struct sequence *sequence,
                                        const struct sequence_kind *kind, uint64_t index) {
    const struct sequence_node *leaf = find_leaf(sequence, &index);
    return (struct sequence_rest){
        .count = leaf->count - index,
        .bytes = leaf_at(leaf, kind->element_bytes, index),
    };
}

void sequence_rest_next(struct sequence_rest *rest, struct sequence_element *element) {
    rest->bytes = element_read(rest->bytes, 0, element);
    rest->count--;
}

struct sequence_element sequence_get(const struct sequence *sequence,
                                     const struct sequence_kind *kind, uint64_t index) {
    struct sequence_node *leaf = find_leaf(sequence, &index);
    const char *at = leaf_at(leaf, kind->element_bytes, index);
    if (kind->element_bytes == 0 && index + 1 == leaf->count) {
        leaf->last = (uint16_t)(at - leaf->bytes);
    }
    struct sequence_element element;
    element_read(at, kind->element_bytes, &element);
    return element;
}

/* ---- finding ---- */

/* The node's first element is before what is sought, or is the very element. */
static bool is_before(const struct sequence_node *node, const struct sequence_kind *kind,
                      const struct sequence_sought *sought) {
    while (node->level != 0) {
        node = node_children(node)[0].node;
    }
    struct sequence_element first;
    element_read(node->bytes, kind->element_bytes, &first);
    int order = sought->compare(sought->context, first.bytes);
    return order > 0 || (order == 0 && sought->element != NULL);
}

static uint64_t hint_of_child(const void *child) {
    return ((const struct sequence_child *)child)->hint;
}

/* Returns the last child with a lower hint, or the first one. */
static inline unsigned find_hint(const struct sequence_node *node, uint64_t hint) {
    const struct sorted_records others = {.first = node_children(node) + 1,
                                          .count = node->count - 1U,
                                          .record_bytes = sizeof(struct sequence_child)};
    return (unsigned)sorted_search(others, hint_of_child, hint);
}

/* The last child whose first element is before what is sought, or the first one: there, or at its
 * end, stands the element. Elements are compared only where hints are equal. */
static unsigned find_child(const struct sequence_node *node, const struct sequence_kind *kind,
                           const struct sequence_sought *sought) {
    const struct sequence_child *children = node_children(node);
    unsigned low = find_hint(node, sought->hint);
    unsigned high = node->count;
    if (low + 1 == high || children[low + 1].hint != sought->hint) {
        return low;
    }
    while (high - low > 1) {
        unsigned middle = (low + high) / 2;
        if (children[middle].hint == sought->hint &&
            is_before(children[middle].node, kind, sought)) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Elements that are fetched at once. */
#define PROBES 8
/* Most of a leaf, and most of an inner node. */
#define FETCHED_LEAF_BYTES 320
#define FETCHED_INNER_BYTES 1152

/* Answers a child of the node. The two lowest levels are too large for the cache, and a search
 * would wait for their lines one after the other: so these are fetched together. */
static const struct sequence_node *step_down(const struct sequence_node *node, unsigned chosen) {
    const struct sequence_node *child = node_children(node)[chosen].node;
    size_t bytes = node->level == 1   ? FETCHED_LEAF_BYTES
                   : node->level == 2 ? FETCHED_INNER_BYTES
                                      : 0;
    for (size_t at = 0; at < bytes; at += CACHE_LINE_BYTES) {
        __builtin_prefetch((const char *)child + at);
    }
    return child;
}

static struct span leaf_element(const struct sequence_node *leaf, const struct sequence_kind *kind,
                                uint64_t index) {
    return span_of(leaf->bytes + index * kind->element_bytes, kind->element_bytes);
}

/* Evenly spaced elements of a leaf. */
struct probes {
    uint32_t first;
    uint32_t step;
    uint32_t count;
};

/* Returns how many of the probes are before what is sought. No branch depends on the
 * comparisons, because it would be mispredicted half of the time. */
static inline uint32_t count_before(const struct sequence_node *leaf,
                                    const struct sequence_kind *kind,
                                    const struct sequence_sought *sought, struct probes probes) {
    uint32_t before = 0;
    for (uint32_t left = probes.count; left != 0; left /= 2) {
        const uint32_t index = probes.first + (before + left / 2) * probes.step;
        const bool is_earlier =
            sought->compare(sought->context, leaf_element(leaf, kind, index)) > 0;
        before += (left - left / 2) & -(uint32_t)is_earlier;
    }
    return before;
}

/* Searches a leaf with elements of a fixed size. If a comparison may wait for memory, the leaf is
 * divided into several parts at a time, so that the waits for their last elements overlap. */
static uint64_t search_leaf(const struct sequence_node *leaf, const struct sequence_kind *kind,
                            const struct sequence_sought *sought) {
    if (kind->fetch == NULL) {
        return count_before(leaf, kind, sought, (struct probes){.step = 1, .count = leaf->count});
    }
    uint32_t low = 0;
    uint32_t high = leaf->count;
    while (low < high) {
        const uint32_t step = (high - low + PROBES - 1) / PROBES;
        /* A shorter rest may follow the last part. */
        struct probes ends = {.first = low + step - 1, .step = step, .count = 0};
        for (uint32_t i = ends.first; i < high; i += step, ends.count++) {
            kind->fetch(leaf_element(leaf, kind, i));
        }
        low += count_before(leaf, kind, sought, ends) * step;
        high = low + step - 1 < high ? low + step - 1 : high;
    }
    return low;
}

/* The leaf has the element. */
static uint64_t find_bytes(const struct sequence_node *leaf, const struct sequence_kind *kind,
                           const char *element) {
    uint32_t beginning;
    ASSERT(kind->element_bytes >= sizeof(beginning));
    memcpy(&beginning, element, sizeof(beginning));
    for (uint64_t i = 0; i < leaf->count; i++) {
        const char *at = leaf->bytes + i * kind->element_bytes;
        if (memcmp(at, &beginning, sizeof(beginning)) == 0 &&
            memcmp(at, element, kind->element_bytes) == 0) {
            return i;
        }
    }
    ASSERT(false);
    return 0;
}

static uint64_t find_in_leaf(const struct sequence_node *leaf, const struct sequence_kind *kind,
                             const struct sequence_sought *sought) {
    if (sought->element != NULL) {
        return find_bytes(leaf, kind, sought->element);
    }
    if (kind->element_bytes != 0) {
        return search_leaf(leaf, kind, sought);
    }
    const char *at = leaf->bytes;
    struct sequence_element element;
    for (uint64_t i = 0; i < leaf->count; i++) {
        at = element_read(at, 0, &element);
        if (sought->compare(sought->context, element.bytes) <= 0) {
            return i;
        }
    }
    return leaf->count;
}

/* Returns the number of elements in the children before the chosen one, counted from the nearer
 * end. `count` is the number of elements in the node. */
static inline uint64_t count_in_earlier(const struct sequence_node *node, unsigned chosen,
                                        uint64_t count) {
    const struct sequence_child *children = node_children(node);
    const bool is_near_front = chosen <= node->count / 2U;
    const unsigned end = is_near_front ? chosen : node->count;
    uint64_t sum = 0;
    for (unsigned i = is_near_front ? 0 : chosen; i < end; i++) {
        sum += children[i].count;
    }
    return is_near_front ? sum : count - sum;
}

/* Returns the leaf in which the element is, or at whose end it belongs. Sets *before to the number
 * of elements before that leaf. */
static const struct sequence_node *descend(const struct sequence *sequence,
                                           const struct sequence_kind *kind,
                                           const struct sequence_sought *sought, uint64_t *before) {
    const struct sequence_node *node = sequence->root;
    *before = 0;
    for (uint64_t count = sequence->count; node->level != 0;) {
        const unsigned chosen = find_child(node, kind, sought);
        const struct sequence_node *child = step_down(node, chosen);
        *before += count_in_earlier(node, chosen, count);
        count = node_children(node)[chosen].count;
        node = child;
    }
    return node;
}

struct sequence_rest sequence_find_leaf(const struct sequence *sequence, uint64_t hint,
                                        uint64_t *first) {
    const struct sequence_node *node = sequence->root;
    uint64_t before = 0;
    for (uint64_t count = sequence->count; node != NULL && node->level != 0;) {
        const struct sequence_child *children = node_children(node);
        unsigned chosen = find_hint(node, hint);
        chosen += chosen + 1U < node->count && children[chosen + 1].hint == hint;
        before += first != NULL ? count_in_earlier(node, chosen, count) : 0;
        count = children[chosen].count;
        node = step_down(node, chosen);
    }
    if (first != NULL) {
        *first = before;
    }
    return node == NULL ? (struct sequence_rest){.count = 0}
                        : (struct sequence_rest){.count = node->count, .bytes = node->bytes};
}

uint64_t sequence_find(const struct sequence *sequence, const struct sequence_kind *kind,
                       const struct sequence_sought *sought) {
    if (sequence->root == NULL) {
        return 0;
    }
    uint64_t before;
    const struct sequence_node *leaf = descend(sequence, kind, sought, &before);
    return before + find_in_leaf(leaf, kind, sought);
}

bool sequence_find_equal(const struct sequence *sequence, const struct sequence_kind *kind,
                         const struct sequence_sought *sought, uint64_t *index) {
    *index = 0;
    if (sequence->root == NULL) {
        return false;
    }
    uint64_t before;
    const struct sequence_node *leaf = descend(sequence, kind, sought, &before);
    uint64_t place = find_in_leaf(leaf, kind, sought);
    *index = before + place;
    if (*index == sequence->count) {
        return false;
    }
    struct sequence_element element;
    if (place < leaf->count) {
        element_read(leaf_at(leaf, kind->element_bytes, place), kind->element_bytes, &element);
    } else {
        element = sequence_get(sequence, kind, *index);
    }
    return sought->compare(sought->context, element.bytes) == 0;
}

void sequence_fetch(const struct sequence *sequence, uint64_t hint) {
    const struct sequence_node *node = sequence->root;
    /* The leaf itself is not looked at. */
    for (unsigned level = node == NULL ? 0 : node->level; level != 0; level--) {
        node = step_down(node, find_hint(node, hint));
    }
}

/* With those of its blocks. */
static size_t leaf_content_bytes(const struct sequence_node *leaf) {
    size_t bytes = leaf->used;
    const char *end = leaf->bytes + leaf->used;
    for (const char *at = leaf->bytes; leaf->has_blocks && at < end;) {
        struct sequence_element element;
        at = element_read(at, 0, &element);
        bytes += element.block == NULL ? 0 : element.bytes.length;
    }
    return bytes;
}

/* Recursion is as deep as the tree. */
static size_t content_bytes(const struct sequence_node *node) {
    if (node->level == 0) {
        return leaf_content_bytes(node);
    }
    size_t bytes = 0;
    for (uint16_t i = 0; i < node->count; i++) {
        bytes += content_bytes(node_children(node)[i].node);
    }
    return bytes;
}

size_t sequence_bytes(const struct sequence *sequence) {
    return sequence->root == NULL ? 0 : content_bytes(sequence->root);
}

size_t sequence_bytes_within(const struct sequence *sequence, uint16_t leaves) {
    const struct sequence_node *root = sequence->root;
    const bool has_more =
        root != NULL && root->level != 0 && (root->level != 1 || root->count > leaves);
    return has_more ? SIZE_MAX : sequence_bytes(sequence);
}

/* ---- memory ---- */

static size_t leaf_memory(const struct sequence_node *leaf) {
    size_t bytes = heap_class_bytes(node_bytes(leaf));
    const char *end = leaf->bytes + leaf->used;
    for (const char *at = leaf->bytes; leaf->has_blocks && at < end;) {
        struct sequence_element element;
        at = element_read(at, 0, &element);
        bytes += element.block == NULL ? 0 : block_occupied_bytes(element.block);
    }
    return bytes;
}

/* From this many samples on, an estimate also looks beyond the first leaves. */
#define SPREAD_SAMPLES_MIN 16

/* Estimates the memory of the elements from index `first` on, from evenly spaced ones. */
static size_t rest_memory(const struct sequence *sequence, uint64_t first, size_t samples) {
    const double stride = (double)(sequence->count - first) / (double)samples;
    double bytes = 0;
    for (size_t i = 0; i < samples; i++) {
        uint64_t index = first + (uint64_t)(((double)i + 0.5) * stride);
        const struct sequence_node *leaf = find_leaf(sequence, &index);
        bytes += (double)(leaf_memory(leaf) + sizeof(struct sequence_child)) / leaf->count;
    }
    return (size_t)(bytes * stride);
}

/* Measures the first leaves. A thorough estimate samples the rest too, because a queue's newer
 * elements can be much larger than its older ones. */
size_t sequence_memory_bytes(const struct sequence *sequence, size_t samples) {
    uint64_t seen = 0;
    size_t bytes = 0;
    for (size_t i = 0; seen < sequence->count && (samples == 0 || i < samples); i++) {
        uint64_t index = seen;
        const struct sequence_node *leaf = find_leaf(sequence, &index);
        bytes += leaf_memory(leaf) + sizeof(struct sequence_child);
        seen += leaf->count;
    }
    if (seen < sequence->count && samples >= SPREAD_SAMPLES_MIN) {
        return bytes + rest_memory(sequence, seen, samples);
    }
    return seen == 0 ? 0 : (size_t)((double)bytes / (double)seen * (double)sequence->count);
}
