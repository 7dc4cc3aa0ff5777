/* Hashes: a list pack in the entry while small (hash-max-listpack-entries, -value), then a table of
 * fields of its own. Once a table, always a table, as in Redis. A small hash with the same field
 * names as many others keeps only its values (shaped_hash.h); to clients it is a list pack.
 *
 * The functions that change take the cell, since the entry may move; they keep the heap's count and
 * the cell true. A hash without fields does not exist: whoever removes the last one removes the
 * key. One thread: the store's.
 */
#ifndef TARN_STORE_HASH_VALUE_H
#define TARN_STORE_HASH_VALUE_H

#include "core/store/type.h"

#define HASH_SCRATCH_BYTES ELEMENT_SCRATCH_BYTES

size_t hash_value_length(const struct entry *entry);
/* The value of a field; false when there is none. *value points into the hash, or to
 * scratch[HASH_SCRATCH_BYTES] for numbers. Valid until the next change. */
bool hash_value_get(const struct store *store, const struct entry *entry, struct span field,
                    char *scratch, struct span *value);

/* A new entry that holds an empty hash. The next call must be hash_value_put(). */
struct table_cell *hash_value_new(struct store *store, uint32_t database, uint16_t slot,
                                  uint64_t hash, struct span key);
/* Sets a field; true when it is new. field and value must not point into the hash. */
bool hash_value_put(struct store *store, struct table_cell *cell, struct span field,
                    struct span value);
/* Makes a table of a list pack. The hash may be empty; then the next call must be
 * hash_value_put(). */
void hash_value_make_table(struct store *store, struct table_cell *cell);
/* Removes a field; false when there is none. The hash may be empty afterwards. */
bool hash_value_delete(struct store *store, struct table_cell *cell, struct span field);

/* Walks all fields, in the order of HGETALL. visit must not change the hash. */
typedef element_visit hash_visit;
void hash_value_each(const struct entry *entry, hash_visit *visit, void *context);
/* The same bucket by bucket: struct type's `walk`. */
uint64_t hash_value_walk(const struct entry *entry, uint64_t position, hash_visit *visit,
                         void *context);
/* A step of HSCAN: visits the fields at the position, answers the next one, 0 at the end. A list
 * pack is visited whole. */
uint64_t hash_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                         hash_visit *visit, void *context);
/* A field by chance, each with about the same; the hash is not empty. */
void hash_value_random(const struct entry *entry, struct random *random, struct element *element);

/* The table of fields, or NULL for a list pack. */
struct table *hash_value_table(const struct entry *entry);

/* A table of fields that no entry holds yet: what decodes a hash fills one, and makes it the fixed
 * part of an ENTRY_HASH_TABLE, or buries it. */
struct table *hash_fields_new(struct store *store);
/* False: the field is there already, and stays as it is. */
bool hash_fields_add(struct store *store, struct table *table, struct span field,
                     struct span value);
/* Frees a table of fields: struct type's `free`. */
bool hash_fields_free(struct store *store, void *table, size_t *fields);
/* `relocate` of struct type. */
bool hash_fields_relocate(struct store *store, void **large, struct relocation *relocation);

/* Bytes beyond the entry itself, for MEMORY USAGE. */
size_t hash_value_memory_bytes(const struct store *store, const struct entry *entry,
                               size_t samples);

#endif
