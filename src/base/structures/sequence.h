/* Sequence: byte strings in an order, found by place or by a comparison: what lists, sorted sets
 * and streams stand on. A B+ tree whose leaves hold the elements packed, and whose inner nodes
 * count them.
 *
 *   inner: [child | elements in it | hint of its first] ...       hints only with an order
 *   leaf:  element element element ...
 *
 *   an element of a leaf   fixed size: its bytes
 *                          else, up to half of a leaf: length (1 or 2 bytes), bytes
 *                          longer ones: 0xff, address of a block (8 bytes)
 *
 * Invariants
 *  1. All leaves have one depth. None is empty, and an inner node has a child at least.
 *  2. A node has a count of references. One that has several never changes: whoever changes the
 *     sequence copies the nodes on the way there first. So sequence_hold() is a snapshot that costs
 *     nothing, and each change behind it copies a path.
 *  3. A hint is in the order of the elements: a smaller one is of an earlier element. Equal ones
 *     tell nothing, and elements are compared.
 *
 * Leaves take as much memory as they hold, and an eighth more while they grow. Elements that are
 * added at either end fill leaves to the brim.
 *
 * One thread at a time; all memory comes from the heap of the context, always the same one.
 */
#ifndef TARN_STRUCTURES_SEQUENCE_H
#define TARN_STRUCTURES_SEQUENCE_H

#include "base/block.h"
#include "base/heap.h"
#include "base/span.h"

#define SEQUENCE_LEAF_BYTES_MAX 2032
#define SEQUENCE_CHILDREN_MAX 64

struct sequence_node;

struct sequence {
    struct sequence_node *root; /* NULL: there are no elements */
    uint64_t count;
};

#define SEQUENCE_EMPTY ((struct sequence){.root = NULL, .count = 0})

/* What all sequences of a type have in common. */
struct sequence_kind {
    uint16_t leaf_bytes;    /* of the elements in a leaf: up to SEQUENCE_LEAF_BYTES_MAX */
    uint16_t element_bytes; /* each has so many; 0: any number */
    /* Of sequences with an order: see invariant 3; else NULL. */
    uint64_t (*hint)(struct span element);
    /* Has what a comparison reads beyond the element fetched into the cache; NULL: there is no such
     * thing. */
    void (*fetch)(struct span element);
    /* Of elements of a fixed size that refer to something: take one more reference to it, and give
     * one back. NULL: they refer to nothing. sequence_replace() leaves them to the caller. */
    void (*hold)(struct span element);
    void (*release)(struct span element, struct heap *heap);
};

struct sequence_context {
    const struct sequence_kind *kind;
    struct heap *heap;
    size_t copied_bytes; /* of nodes, since others refer to them: only ever added to */
};

/* Long strings may come as blocks, of which the sequence takes a reference of its own. Those that
 * it answers are good until it changes. */
struct sequence_element {
    struct span bytes;
    struct block *block; /* that holds the bytes, or NULL */
};

/* ---- changes ---- */

/* Before the element that has this index; at the end with the count. False: there is no memory for
 * a long string, and nothing has changed. */
bool sequence_insert(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                     const struct sequence_element *element);
/* Inserts strings at the end, faster than one at a time. The kind has no fixed size. Returns false
 * if there is no memory for a long string; the strings before it are in the sequence then. */
bool sequence_append(struct sequence *sequence, struct sequence_context *context,
                     const struct span *strings, size_t count);
/* Removes so many elements. Nodes of which nothing stays go to `removed`, for sequence_free(), so
 * that this takes the same time for ten million elements as for ten; NULL frees them at once.
 * `removed` is empty before: it has room for what one call removes. */
void sequence_remove(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                     uint64_t count, struct sequence *removed);
/* As sequence_insert(). */
bool sequence_replace(struct sequence *sequence, struct sequence_context *context, uint64_t index,
                      const struct sequence_element *element);
/* Frees about so many elements, which it counts down. True: nothing is left, and the sequence is
 * empty. */
bool sequence_free(struct sequence *sequence, struct sequence_context *context, size_t *elements);
/* The same elements under one more reference, for sequence_free(). */
struct sequence sequence_hold(const struct sequence *sequence);

/* Describes elements of a fixed size that point to objects. */
struct sequence_pointers {
    uint16_t element_bytes;
    /* Relocates the object, and updates the element. Returns false if it was suspended. */
    bool (*relocate)(char *element, struct relocation *relocation, void *context);
    void *context;
};

/* Relocates the nodes, and the blocks of long elements (base/relocation.h). `pointers` may be NULL
 * unless the sequence's kind has `hold`. */
bool sequence_relocate(struct sequence *sequence, const struct sequence_pointers *pointers,
                       struct relocation *relocation);

/* ---- reading ---- */

/* The elements of one leaf, to go through them in either direction. */
struct sequence_run {
    uint64_t first; /* index of the first one */
    uint32_t count;
    uint16_t element_bytes;
    const char *bytes;
    uint16_t offsets[SEQUENCE_LEAF_BYTES_MAX];
};

/* The run with the element of this index, which there must be. */
void sequence_read(const struct sequence *sequence, const struct sequence_kind *kind,
                   uint64_t index, struct sequence_run *run);
/* index: the sequence's, and in the run. */
struct sequence_element sequence_run_element(const struct sequence_run *run, uint64_t index);

/* The elements of a leaf from one on, for who only goes forwards: quicker than a run. */
struct sequence_rest {
    uint64_t count;
    const char *bytes;
};

struct sequence_rest sequence_read_rest(const struct sequence *sequence,
                                        const struct sequence_kind *kind, uint64_t index);
/* Takes the first one. Its elements have any number of bytes. */
void sequence_rest_next(struct sequence_rest *rest, struct sequence_element *element);

/* One element, without the others of its leaf. */
struct sequence_element sequence_get(const struct sequence *sequence,
                                     const struct sequence_kind *kind, uint64_t index);

/* What an element is compared with. */
struct sequence_sought {
    uint64_t hint;
    /* Above 0: the element is before what is sought; 0: it is that; below 0: behind. */
    int (*compare)(const void *context, struct span element);
    const void *context;
    /* The bytes of the element, if it is there and has a fixed size: its leaf is searched for them
     * without comparisons. Else NULL. */
    const char *element;
};

/* The index of the first element that is not before what is sought; the count: there is none. */
uint64_t sequence_find(const struct sequence *sequence, const struct sequence_kind *kind,
                       const struct sequence_sought *sought);
/* The same; true: the element there is what is sought. */
bool sequence_find_equal(const struct sequence *sequence, const struct sequence_kind *kind,
                         const struct sequence_sought *sought, uint64_t *index);
/* For a sequence whose elements all have different hints. Returns the leaf in which the element
 * with this hint is, or would be inserted. Unless `first` is NULL, sets it to the index of the
 * leaf's first element. */
struct sequence_rest sequence_find_leaf(const struct sequence *sequence, uint64_t hint,
                                        uint64_t *first);

/* Has the leaf fetched into the cache where an element with this hint is, or is to be: for a search
 * that comes soon. */
void sequence_fetch(const struct sequence *sequence, uint64_t hint);

/* Returns the size of all elements with their lengths. Visits each leaf. */
size_t sequence_bytes(const struct sequence *sequence);
/* The same, or SIZE_MAX if there are more leaves than so many. */
size_t sequence_bytes_within(const struct sequence *sequence, uint16_t leaves);
/* Memory of all nodes and blocks, estimated from as many leaves; 0: from all. */
size_t sequence_memory_bytes(const struct sequence *sequence, size_t samples);

#endif
