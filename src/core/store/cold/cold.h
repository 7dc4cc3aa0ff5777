/* Cold values: a store's values that are on disk. README.md has the design. Compressed values
 * (core/store/compression/) are cold too, but have no record.
 *
 *            cold_spill()                 cold_warm()                 the visit ends
 *   warm  ---------------->  cold  <------------------->  visiting  ----------------->  warm
 *                                   unchanged, unwanted
 *
 * A visiting value is an ordinary warm one whose record is kept for a moment (cold_visits.h).
 *
 * Invariants
 *  1. Spilling and warming change nothing that a client can see. They move the entry, and keep its
 *     cell. They raise no version, touch no watch, and leave the access data as it is.
 *  2. A file's live bytes are the sum of the records that entries and visits refer to. The store
 *     releases the file when they reach 0.
 *  3. Nothing is spilled inside a command, because the command may hold pointers to entries.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_H
#define TARN_STORE_COLD_H

#include "core/store/cold/cold_record.h"
#include "core/store/place.h"

/* From now on the store's values can go to this space, which must outlive the store. */
void cold_attach(struct store *store, struct cold_space *space);
/* For store_free(): the store has no entries, and no job of the store is pending. */
void cold_detach(struct store *store);

/* ---- to disk ---- */

/* Whether MIGRATE, undo or a blocked command needs the value to stay as it is. */
static inline bool cold_is_kept_warm(const struct store *store, uint32_t database,
                                     const struct entry *entry) {
    return watch_table_is_used(&store->watches) &&
           watch_is_kept_warm(&store->watches, database, entry_key(entry));
}

/* The bytes that spilling this entry would free, roughly. 0: the value is on disk, or must stay. */
size_t cold_spillable_bytes(const struct store *store, uint32_t database,
                            const struct entry *entry);
/* Spills a spillable value. The caller has asked cold_space_room(). */
void cold_spill(struct store *store, uint16_t slot, struct table_cell *cell);

/* ---- back to memory ---- */

static inline bool place_is_cold(const struct place *place) {
    return place->cell != NULL && UNLIKELY(entry_is_cold(table_cell_element(*place->cell)));
}

static inline bool place_is_on_disk(const struct place *place) {
    return place->cell != NULL && UNLIKELY(entry_is_on_disk(table_cell_element(*place->cell)));
}

/* Warms the cold value at the place. Waits if the value is on disk. */
void cold_warm(const struct place *place);

/* The record of a value on disk. A reader that goes on without the store has to hold the file. */
struct cold_record cold_record_of(const struct store *store, const struct entry *entry);
/* Whether the value at the place is on disk, and still has this record. */
bool cold_is_at(const struct place *place, const struct cold_record *record);
/* cold_warm() with the bytes of a checked read. The caller has asked cold_is_at(). */
void cold_warm_with(const struct place *place, struct span value);

/* ---- reading without warming ---- */

/* Returns a warm entry itself. For a cold entry it waits for the disk, and returns a warm copy. */
const struct entry *cold_borrow(struct store *store, const struct entry *entry);
/* Frees the result of cold_borrow() or cold_codec_decode() for `entry`, if that is a copy. */
void cold_give_back(struct store *store, const struct entry *entry, const struct entry *borrowed);

/* ---- counting ---- */

/* For value_free() and its like: the cold entry gives up its record or dictionary. */
void cold_forget(struct store *store, const struct entry *entry);
/* The bytes of the slot's cold values, in all databases. 0 for a store without a space. */
uint64_t cold_slot_bytes(const struct store *store, uint16_t slot);

#endif
