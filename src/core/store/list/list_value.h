/* Lists: a list pack in the entry up to list-max-listpack-size, then a sequence of elements
 * (base/structures/sequence.h), so that a place in the middle is found as quickly as an end.
 *
 * The functions that change take the cell, since the entry may move. A list without elements does
 * not exist: whoever removes the last one removes the key. One thread: the store's.
 */
#ifndef TARN_STORE_LIST_VALUE_H
#define TARN_STORE_LIST_VALUE_H

#include "base/structures/sequence.h"
#include "core/store/type.h"

size_t list_value_length(const struct entry *entry);
/* Returns at least the size of all elements as the list stores them, without visiting each. */
size_t list_value_bytes(const struct entry *entry);

/* Before the element that has this index; at the end with the length. The element must not point
 * into the list. */
void list_value_insert(struct store *store, struct table_cell *cell, uint64_t index,
                       const struct sequence_element *element);
/* Inserts strings at the end. They must not point into the list. */
void list_value_append(struct store *store, struct table_cell *cell, const struct span *strings,
                       size_t count);
void list_value_replace(struct store *store, struct table_cell *cell, uint64_t index,
                        const struct sequence_element *element);
/* What is removed of a large list is freed by and by. With half of what a pack may have, the list
 * is one again. */
void list_value_remove(struct store *store, struct table_cell *cell, uint64_t index,
                       uint64_t count);

/* Elements with a value: as many as LREM removes for this count. */
struct list_matches {
    struct span value; /* not of the list */
    int64_t count;     /* from the front, or from the back if it is negative; 0: all */
    uint64_t skipped;  /* so many of the first ones to look at are known to be others */
};
/* Answers how many went. */
uint64_t list_value_remove_matches(struct store *store, struct table_cell *cell,
                                   const struct list_matches *matches);
/* So many elements, in a pack of so many bytes, may be one by the limits of now. */
bool list_value_fits_pack(const struct store_options *options, size_t count, size_t bytes);
/* Makes a pack large. */
void list_value_unpack(struct store *store, struct table_cell *cell);

/* ---- reading ---- */

/* The element of this index, which there is, good until the list changes. */
void list_value_get(const struct entry *entry, uint64_t index, char scratch[ELEMENT_SCRATCH_BYTES],
                    struct sequence_element *element);

/* Goes through elements in either direction. Lives no longer than the list stays as it is. */
struct list_reader {
    const struct entry *entry;
    uint64_t index;            /* of the next element */
    uint64_t length;           /* of the list */
    int step;                  /* 1 or -1 */
    size_t position;           /* of the next element in a pack */
    struct sequence_rest rest; /* of a large list: what follows in the leaf ... */
    struct sequence_run run;   /* ... or, of who goes back, the leaf */
    char scratch[ELEMENT_SCRATCH_BYTES];
};

/* index: of the first element to come; beyond either end there is none. */
void list_reader_open(struct list_reader *reader, const struct entry *entry, uint64_t index,
                      bool goes_back);
/* The next element, good until the next call; false at the end. */
bool list_reader_next(struct list_reader *reader, struct sequence_element *element);
/* The index of the element that came last. */
static inline uint64_t list_reader_last(const struct list_reader *reader) {
    return reader->index - (uint64_t)(int64_t)reader->step;
}

/* ---- functions of struct type ---- */

uint64_t list_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                         void *context);
size_t list_value_memory_bytes(const struct store *store, const struct entry *entry,
                               size_t samples);
void list_value_clone(struct cloning *cloning, const struct entry *entry);
bool list_value_free(struct store *store, void *large, size_t *elements);
bool list_value_relocate(struct store *store, void **large, struct relocation *relocation);
void *list_value_hold(struct store *store, const struct entry *entry);

#endif
