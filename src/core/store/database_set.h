/* A set of database numbers, such as the databases that a cluster shards. Zeroed memory is the
 * empty set. A set owns no memory, so assignment copies it.
 *
 *   text   "none", or numbers and ranges separated by commas or spaces: "0,2,5-9"
 *   bytes  the length of the bitmap (2, little endian), then the bitmap without trailing zeros
 *
 * Stored formats encode the sets {0, ..., N - 1} with N >= 1 as the threshold N: see
 * database_set_threshold().
 */
#ifndef TARN_STORE_DATABASE_SET_H
#define TARN_STORE_DATABASE_SET_H

#include "base/buffer.h"

#include <stdint.h>

#define STORE_DATABASES_MAX 65536

/* Describes the text form, for error messages. */
#define DATABASE_SET_SYNTAX "'none', or database numbers and ranges below 65536, such as 0,2,5-9"

struct database_set {
    uint32_t prefix; /* the lowest number that is not a member */
    uint32_t end;    /* the highest member plus 1, or 0 */
    uint8_t bits[STORE_DATABASES_MAX / 8];
};

/* Whether the database is a member. Any number is allowed. */
static inline bool database_set_has(const struct database_set *set, uint32_t database) {
    return LIKELY(database < set->prefix) ||
           (database < set->end && (set->bits[database / 8] >> database % 8 & 1) != 0);
}

/* Returns N if the set is {0, ..., N - 1}. Returns 0 for the empty set and any set with a gap. */
static inline uint32_t database_set_threshold(const struct database_set *set) {
    return set->prefix == set->end ? set->end : 0;
}

/* Replaces the set with {0, ..., count - 1}. */
void database_set_fill(struct database_set *set, uint32_t count);

/* Whether both sets have the same members. */
bool database_set_equal(const struct database_set *one, const struct database_set *other);
/* Whether every member of `subset` is a member of `set`. */
bool database_set_includes(const struct database_set *set, const struct database_set *subset);

/* Parses the text form, which may be split over several arguments. Returns false if it is
 * invalid or empty. */
bool database_set_parse(struct database_set *set, const struct span *args, size_t count);
/* Appends the text form, with commas and in ascending order. */
void database_set_format(const struct database_set *set, struct buffer *text);

/* Appends the byte form. */
void database_set_write(const struct database_set *set, struct buffer *out);
/* Consumes the byte form from the front of `bytes`. Returns false if it is invalid. */
bool database_set_read(struct span *bytes, struct database_set *set);

#endif
