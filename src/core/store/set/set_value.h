/* Sets. A small one stands in the entry: sorted integers (base/structures/intset.h) as long as all
 * members are such, else a list pack. The first four bytes tell which: a width of 8 at most, or the
 * bytes of the pack, which are more.
 *
 * A large set has its integers in a sequence, eight bytes each, and all other members in a table.
 *
 * The functions that change take the cell, since the entry may move. A set without members does
 * not exist: whoever removes the last one removes the key. One thread: the store's.
 */
#ifndef TARN_STORE_SET_VALUE_H
#define TARN_STORE_SET_VALUE_H

#include "core/store/type.h"

/* An entry's pack that is sorted integers. */
bool set_value_is_integers(const struct entry *entry);

size_t set_value_count(const struct entry *entry);
bool set_value_has(const struct store *store, const struct entry *entry, struct span member);

/* Where the last lookup of an integer in a large set ended. All zero at first, and valid until the
 * set changes. */
struct set_finger {
    const char *leaf;
    size_t count; /* of the leaf's integers */
    size_t index; /* of the first one that is not below `sought` */
    int64_t sought;
};
/* The same as set_value_has(), but faster for rising integers, such as those of a walk. */
bool set_value_has_next(const struct store *store, const struct entry *entry, struct span member,
                        struct set_finger *finger);

/* True: the member is new. It must not point into the set. */
bool set_value_add(struct store *store, struct table_cell *cell, struct span member);
/* True: it was there. */
bool set_value_remove(struct store *store, struct table_cell *cell, struct span member);

/* Returns true if adding the elements of a valid list pack to an empty set gives that pack. */
bool set_value_can_be_pack(const struct store_options *options, const unsigned char *pack);

/* ---- functions of struct type: the name is the member, and there is no value ---- */

uint64_t set_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                        void *context);
uint64_t set_value_scan(const struct store *store, const struct entry *entry, uint64_t position,
                        element_visit *visit, void *context);
void set_value_random(const struct entry *entry, struct random *random, struct element *element);
void set_value_unpack(struct store *store, struct table_cell *cell);
bool set_value_is_pack(struct span bytes);
size_t set_value_memory_bytes(const struct store *store, const struct entry *entry, size_t samples);
bool set_value_free(struct store *store, void *large, size_t *members);
bool set_value_relocate(struct store *store, void **large, struct relocation *relocation);
struct table *set_value_table(const struct entry *entry);
void *set_value_hold(struct store *store, const struct entry *entry);

#endif
