/* Key marks: a few bits for each key that has been written since a moment.
 *
 * A key is stored as a fingerprint of 60 bits, which is the same on every node. Two keys of one
 * slot with the same fingerprint share their marks. A key takes 11 to 22 bytes.
 *
 * Marks travel between nodes as a row of these records, with little-endian numbers:
 *
 *   OFFSET  SIZE       MEANING
 *   0       2          the slot of the keys' names
 *   2       4          count
 *   6       8 * count  for each key, the fingerprint with the marks in its four lowest bits
 *
 * Lifecycle: key_marks_new(), key_marks_free(). Thread: any, but one at a time for each slot.
 */
#ifndef TARN_PAST_KEY_MARKS_H
#define TARN_PAST_KEY_MARKS_H

#include "base/buffer.h"

#include <stdint.h>

#define KEY_MARKS_MAX 50000000

/* Permanent. */
enum {
    KEY_MARK_DAMAGED = 1 << 0, /* written by the damage */
    KEY_MARK_NEWER = 1 << 1,   /* written by a client after the damage */
    /* Deleted after the damage in a half moved slot: by a client, or by MIGRATE. */
    KEY_MARK_DELETED_IN_MOVE = 1 << 2,
};

struct marked_key {
    uint32_t database;
    uint16_t slot;
    bool is_whole_slot; /* stands for every name of the slot in this database */
    struct span name;
};

struct key_marks;

/* The secret keeps clients from choosing names that crowd one place of a table. */
struct key_marks *key_marks_new(uint64_t secret, size_t keys_max);
void key_marks_free(struct key_marks *marks); /* NULL is allowed */

/* Adds KEY_MARK_* bits to the key. Does nothing once the marks have overflowed. */
void key_marks_add(struct key_marks *marks, const struct marked_key *key, unsigned bits);
/* Returns the bits of the key, together with those of its whole slot. */
unsigned key_marks_find(const struct key_marks *marks, const struct marked_key *key);
/* Whether a key was dropped, because of keys_max or for lack of memory. */
bool key_marks_have_overflowed(const struct key_marks *marks);

/* Appends the record of one slot, unless the slot has no marks. */
void key_marks_encode(const struct key_marks *marks, uint16_t slot, struct buffer *records);
/* Adds the marks that key_marks_encode() wrote. Returns false if the bytes are malformed. */
bool key_marks_decode(struct key_marks *marks, struct span records);

#endif
