/* Access data: what maxmemory-policy records in the 24 access bits of each entry.
 *
 *   POLICY     CONTENT
 *   LFU        the minute of the last use (16 bits), and a logarithmic counter (8 bits)
 *   adaptive   a logical time and a counter: adaptive/usage.h
 *   others     the second of the last use; under LRM, of the last change
 *
 * The caller has the store's lock.
 */
#ifndef TARN_STORE_ACCESS_H
#define TARN_STORE_ACCESS_H

#include "core/store/place.h"

/* The LFU counter of a new key. */
#define ACCESS_FREQUENCY_NEW 5

/* Returns the access bits for a new entry under the current policy. */
uint32_t store_access_new(const struct store *store);
/* Return LRU bits with this idle time, and LFU bits with this counter. */
uint32_t store_access_idle(const struct store *store, uint64_t idle_seconds);
uint32_t store_access_frequency(const struct store *store, uint8_t frequency);

/* Records that a command has used the entry, which is at the place. */
void store_touch(const struct place *place, struct entry *entry);
/* Records that a read has found no key at the place. `touches`: a hit would have been a use. */
void access_note_miss(const struct place *place, bool touches);

/* Reads LRU bits. */
uint32_t access_idle_seconds(const struct store *store, uint32_t access);
/* Read LFU bits. The counter is returned after its decay. */
uint32_t access_idle_minutes(const struct store *store, uint32_t access);
uint8_t access_frequency(const struct store *store, uint32_t access);

static inline uint64_t store_idle_seconds(const struct store *store, const struct entry *entry) {
    return access_idle_seconds(store, entry_access(entry));
}

static inline uint8_t store_frequency(const struct store *store, const struct entry *entry) {
    return access_frequency(store, entry_access(entry));
}

#endif
