/* Shaped hashes: small hashes whose field names are in a shape (shapes.h). The entry's kind is
 * ENTRY_HASH_PACK, but it holds this in place of a list pack:
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     the shape's address without its low 16 bits
 *   4       2     these 16 bits, plus SHAPED_MARK
 *   6       ...   the values in the order of the shape's names, as bodies
 *                 (base/structures/listpack.h)
 *
 * A list pack has its count at offset 4. The count of a hash is even or 65535, so its low two bits
 * are never SHAPED_MARK.
 *
 * Invariants
 *  1. The form exists only in the entries of a store. Images, DUMP and RDB files get the list pack
 *     that the hash would be without a shape.
 *  2. The entry has one reference to its shape.
 *  3. A hash whose next names have no shape becomes a list pack. It can get a shape again when it
 *     is loaded or restored, or when its fields stop expiring.
 *
 * Functions that take a cell keep it true. One thread: the store's.
 */
#ifndef TARN_STORE_SHAPED_HASH_H
#define TARN_STORE_SHAPED_HASH_H

#include "base/bytes.h"
#include "core/store/fields.h"
#include "core/store/place.h"

#define SHAPED_MARK 1U
#define SHAPED_MARK_MASK 3U
#define SHAPED_MARK_AT 4

static inline bool entry_is_shaped_hash(const struct entry *entry) {
    return entry_kind(entry) == ENTRY_HASH_PACK &&
           (bytes_load_u16(entry_content(entry).bytes + SHAPED_MARK_AT) & SHAPED_MARK_MASK) ==
               SHAPED_MARK;
}

/* ---- getting a shape, and losing it ---- */

/* Adds the key as a hash of one field. False: it gets no shape, and nothing was added. */
bool shaped_hash_add(struct place *place, const struct field *field);
/* Gives a hash that is a list pack the shape of its names, if there is one. Does nothing to other
 * entries. */
void shaped_hash_enter(struct store *store, struct table_cell *cell);
/* Makes a list pack of a shaped hash. Does nothing to other entries. */
void shaped_hash_leave(struct store *store, struct table_cell *cell);

/* All functions below take a shaped hash. */

struct shape *shaped_hash_shape(const struct entry *entry);

/* ---- changes: as in hash_value.h ---- */

enum shaped_change {
    SHAPED_FIELD_FOUND,   /* the field was there, and is replaced or deleted */
    SHAPED_FIELD_MISSING, /* it was not there; a put has added it */
    SHAPED_REFUSED,       /* unchanged: the hash has to leave its shape first */
};

enum shaped_change shaped_hash_put(struct store *store, struct table_cell *cell,
                                   const struct field *field);
enum shaped_change shaped_hash_delete(struct store *store, struct table_cell *cell,
                                      struct span name);

/* ---- reading: likewise ---- */

bool shaped_hash_get(const struct entry *entry, struct span name, char *scratch,
                     struct span *value);
void shaped_hash_each(const struct entry *entry, element_visit *visit, void *context);
void shaped_hash_random(const struct entry *entry, struct random *random, struct element *element);

/* The size of the hash as a list pack, and that pack. */
size_t shaped_hash_pack_bytes(const struct entry *entry);
void shaped_hash_append_pack(const struct entry *entry, struct buffer *target);

#endif
