/* Expiring hashes: hashes of which at least one field expires. They are a form of their own, beside
 * the plain hashes of core/store/hash/hash_value.h, which know nothing of expiries and pay nothing
 * for them. A hash changes its form with its first such field, and again with its last.
 *
 * A small one is a list pack in the entry: field, stamped value, field, stamped value. A large one
 * has the table of fields that it had as a plain hash, and a sequence of those that expire:
 *
 *   table     field -> allocation: field and value, or field and stamped value with a mark
 *   sequence  expiry and address of each allocation with a mark, the earliest first
 *
 * So a large hash changes its form in constant time. While a cut is open, it does not change back.
 * Digests are the same for both forms.
 *
 * A stamped value is:
 *
 *   OFFSET  SIZE  MEANING
 *   0       1     0xff: the field does not expire
 *   0       6     else its expiry, in ms since the epoch, big endian
 *   ...           the value
 *
 * Elements (core/store/type.h) have stamped values, so images, digests and merges keep the
 * expiries.
 *
 * An expired field stays until an effect removes it. Commands leave it out. One thread: the
 * store's.
 */
#ifndef TARN_STORE_EXPIRING_VALUE_H
#define TARN_STORE_EXPIRING_VALUE_H

#include "core/store/place.h"
#include "core/store/type.h"

#define STAMP_BYTES_MAX 6
/* The last moment at which a field may expire: Redis' limit. */
#define FIELD_EXPIRY_MAX_MS ((INT64_C(1) << 46) - 1)

/* A value with its expiry, or ENTRY_NO_EXPIRY. */
struct timed_value {
    struct span value;
    int64_t expiry_ms;
};

static inline bool timed_value_is_past(const struct timed_value *timed, int64_t now_ms) {
    return timed->expiry_ms != ENTRY_NO_EXPIRY && timed->expiry_ms <= now_ms;
}

/* Takes a stamped value apart. */
struct timed_value stamp_read(struct span stamped);
/* For bytes from outside. */
bool stamp_is_valid(struct span stamped);
/* Appends the stamped value. */
void stamp_append(struct buffer *buffer, const struct timed_value *timed);

static inline bool entry_is_expiring_hash(const struct entry *entry) {
    return entry_is_direct(entry, VALUE_EXPIRING_HASH);
}

/* ---- reading ---- */

/* All fields, expired ones too. */
size_t expiring_value_count(const struct entry *entry);
/* How many fields are past at that time. */
size_t expiring_value_count_past(const struct entry *entry, int64_t now_ms);
/* Whether all of them are: then there is no such key for a client. */
bool expiring_value_is_past(const struct entry *entry, int64_t now_ms);
/* False: there is no such field. The value is good until the next change; numbers are written to
 * scratch[ELEMENT_SCRATCH_BYTES]. */
bool expiring_value_get(const struct store *store, const struct entry *entry, struct span name,
                        char *scratch, struct timed_value *timed);
/* When the first field expires, or ENTRY_NO_EXPIRY. */
int64_t expiring_value_earliest(const struct entry *entry);
/* When the last field expires, or ENTRY_NO_EXPIRY if any field does not. */
int64_t expiring_value_latest(const struct entry *entry);
/* A field that is past at that time; false: there is none. */
bool expiring_value_find_past(const struct entry *entry, int64_t now_ms,
                              char scratch[ELEMENT_SCRATCH_BYTES], struct span *name);
/* Fields that are not past, with their plain values. */
extern const struct type_view expiring_value_view;
/* Like fields_walk() on the table of a large hash, but without stamps and expired fields. */
uint64_t expiring_fields_walk(const struct table *table, uint64_t index, int64_t now_ms,
                              element_visit *visit, void *context);

/* ---- changes ---- */

/* Makes an expiring hash of the hash at place, unless it is one. */
void expiring_value_begin(struct place *place);
/* Makes a plain hash of an expiring one if none of its fields expires. */
void expiring_value_end(struct place *place);
/* Sets a field of an expiring hash with its expiry; true: it is new. Nothing may point into the
 * hash. */
bool expiring_value_put(struct store *store, struct table_cell *cell, struct span name,
                        const struct timed_value *timed);
/* Gives a field another expiry, or none. False: there is no such field. */
bool expiring_value_expire(struct store *store, struct table_cell *cell, struct span name,
                           int64_t expiry_ms);
/* False: there is no such field. The hash may be empty afterwards. */
bool expiring_value_remove(struct store *store, struct table_cell *cell, struct span name);

/* ---- functions of struct type ---- */

uint64_t expiring_value_walk(const struct entry *entry, uint64_t position, element_visit *visit,
                             void *context);
bool expiring_value_add(struct store *store, struct table_cell *cell, struct span name,
                        struct span stamped);
void expiring_value_unpack(struct store *store, struct table_cell *cell);
bool expiring_value_is_pack(struct span bytes);
size_t expiring_value_memory_bytes(const struct store *store, const struct entry *entry,
                                   size_t samples);
bool expiring_value_free(struct store *store, void *large, size_t *fields);
bool expiring_value_relocate(struct store *store, void **large, struct relocation *relocation);
struct table *expiring_value_table(const struct entry *entry);
void expiring_value_leave_table(const struct entry *entry);

#endif
