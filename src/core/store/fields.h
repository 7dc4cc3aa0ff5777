/* Fields: a table of names with values, each pair in one allocation. Large hashes, sets and sorted
 * sets stand on it.
 *
 *   an allocation
 *   OFFSET  SIZE    MEANING
 *   0       1       the head: a code for the value (high 2 bits), length of the name (low 6 bits)
 *   ...     0 - 10  length of the name, if the head is FIELD_HEAD_LONG_NAME
 *   ...     0 - 10  length of the value, if the code is FIELD_CODE_LENGTH
 *   ...             the name, the value
 *
 * The codes 0, 1 and 2 stand for values of 0, 4 and 8 bytes. So a short member of a set or of a
 * sorted set needs the head alone. A length behind the head has seven bits a byte, the low ones
 * first, and the top bit set in all bytes but the last.
 *
 * A field may have a mark, whose meaning is its type's. Its value is not empty then, and the length
 * of the value is written out with a byte 0 more.
 *
 * Whoever changes the table does it by these functions: they tell cuts, keep the heap's count true,
 * and grow and shrink the table. One thread: the store's.
 */
#ifndef TARN_STORE_FIELDS_H
#define TARN_STORE_FIELDS_H

#include "core/store/type.h"

#define FIELD_CODE_SHIFT 6
#define FIELD_CODE_LENGTH 3
#define FIELD_CODE_STEP_BYTES 4
#define FIELD_NAME_MASK ((1U << FIELD_CODE_SHIFT) - 1)
#define FIELD_HEAD_LONG_NAME (FIELD_CODE_LENGTH << FIELD_CODE_SHIFT | FIELD_NAME_MASK)
#define FIELD_LENGTH_BITS 7
#define FIELD_LENGTH_MORE 0x80

struct field {
    struct span name;
    struct span value;
};

static inline const char *field_length_read(const char *place, size_t *length) {
    size_t bits = (unsigned char)*place++;
    if (UNLIKELY((bits & FIELD_LENGTH_MORE) != 0)) {
        size_t part;
        bits &= FIELD_LENGTH_MORE - 1;
        for (unsigned shift = FIELD_LENGTH_BITS;; shift += FIELD_LENGTH_BITS) {
            part = (unsigned char)*place++;
            bits |= (part & (FIELD_LENGTH_MORE - 1)) << shift;
            if ((part & FIELD_LENGTH_MORE) == 0) {
                break;
            }
        }
    }
    *length = bits;
    return place;
}

/* What an allocation holds; good until the field changes. */
static inline struct field field_read(const void *element) {
    const char *place = element;
    size_t head = (unsigned char)*place++;
    size_t code = head >> FIELD_CODE_SHIFT;
    struct field field = {.name.length = head & FIELD_NAME_MASK,
                          .value.length = code * FIELD_CODE_STEP_BYTES};
    if (code == FIELD_CODE_LENGTH) {
        if (UNLIKELY(head == FIELD_HEAD_LONG_NAME)) {
            place = field_length_read(place, &field.name.length);
        }
        place = field_length_read(place, &field.value.length);
    }
    field.name.bytes = place;
    field.value.bytes = field.name.bytes + field.name.length;
    return field;
}

static inline bool field_has_name(const void *element, const void *name) {
    return span_equal(field_read(element).name, *(const struct span *)name);
}

static inline bool field_is_marked(const void *element) {
    struct field field = field_read(element);
    return field.value.length != 0 && field.name.bytes[-1] == 0;
}

static inline uint64_t fields_hash(const struct store *store, struct span name) {
    return hash_bytes(name, store->secret);
}

/* Tells a table how to hash its fields, for growing and for scans in pieces. */
struct table_elements fields_elements(const struct store *store);

/* The cell of the field, or NULL. */
static inline struct table_cell *fields_find(const struct table *table, uint64_t hash,
                                             struct span name) {
    return table_find(table, hash, field_has_name, &name);
}

/* Adds a field that is not there; answers its allocation. Cells found before are not good any
 * more. */
void *fields_add(struct store *store, struct table *table, uint64_t hash,
                 const struct field *field);
/* Puts a value in the place of the field's, in the same allocation if its size class allows;
 * answers where it is. value must not point into the field. */
void *fields_replace(struct store *store, struct table *table, uint64_t hash,
                     struct table_cell *cell, struct span value);
/* Puts a field in the place of the cell's; NULL: there is none yet. What `front` has, if anything,
 * stands before the value, and the field is marked. Always a new allocation, which it answers: so
 * the value may point into the old one. */
void *fields_set(struct store *store, struct table *table, uint64_t hash, struct table_cell *cell,
                 const struct field *field, struct span front);
void fields_remove(struct store *store, struct table *table, uint64_t hash,
                   struct table_cell *cell);
/* Both in one: true when the field is new. */
bool fields_put(struct store *store, struct table *table, const struct field *field);

/* Frees about so many fields, which it counts down, and the buckets that they stood in. True: none
 * is left. */
bool fields_drain(struct store *store, struct table *table, size_t *fields);

/* ---- compaction: base/relocation.h ---- */

/* Returns the size of a field's allocation. */
size_t field_bytes(const void *element);
/* Relocates a table whose fields are referenced only by its cells. */
bool fields_relocate(struct table *table, struct relocation *relocation);
/* Returns 2 if a cut or a long read refers to the table and its collection, and otherwise 1. */
uint32_t fields_references(const struct store *store, const struct table *table);

/* ---- reading ---- */

void fields_visit_bucket(const struct table *table, uint32_t index, element_visit *visit,
                         void *context);
/* The same, with the buckets behind it on their way into the cache; answers the next one, or 0. */
uint64_t fields_walk(const struct table *table, uint64_t index, element_visit *visit,
                     void *context);
/* A step of HSCAN and its like: see table_scan_piece(). */
uint64_t fields_scan(const struct store *store, const struct table *table, uint64_t position,
                     element_visit *visit, void *context);
/* Any field with about equal chance; there is one. */
void fields_random(const struct table *table, struct random *random, struct element *element);
/* Estimates the memory of the table and its fields from this many fields, or from all if `samples`
 * is 0. If it exceeds 1, the table's key selects the fields. */
size_t fields_memory_bytes(const struct table *table, size_t samples, struct span key);

#endif
