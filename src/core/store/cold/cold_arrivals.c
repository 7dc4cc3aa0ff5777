#include "core/store/cold/cold_arrivals.h"

#include "core/store/cold/cold_store.h"
#include "core/store/image/image.h"

#include <stdlib.h>

/* A string below this part of maxmemory needs no protection. The sweep frees more than that in
 * other values before it passes the string again. */
#define GROWING_PART 16

/* ---- growing strings ---- */

static bool is_very_long(const struct store *store, const struct entry *entry) {
    return entry_kind(entry) == ENTRY_BLOCK && entry_block(entry)->length > IMAGE_CHUNK_BYTES &&
           entry_block(entry)->length > (uint64_t)store->options->maxmemory / GROWING_PART;
}

/* The row with this hash, or else the row that has not grown for the longest time. */
static struct cold_growing *growing_row(const struct store *store, uint64_t hash) {
    struct cold_growing *rows = store->cold->growing;
    struct cold_growing *oldest = rows;
    for (size_t i = 0; i < COLD_GROWING_MAX; i++) {
        if (rows[i].hash == hash) {
            return &rows[i];
        }
        oldest = rows[i].grown_ms < oldest->grown_ms ? &rows[i] : oldest;
    }
    return oldest;
}

void cold_arrivals_continue(const struct place *place) {
    if (place_is_cold(place)) {
        cold_warm(place);
    }
    if (place->store->cold != NULL && place->cell != NULL &&
        is_very_long(place->store, table_cell_element(*place->cell))) {
        *growing_row(place->store, place->hash) =
            (struct cold_growing){.hash = place->hash, .grown_ms = place->store->now_ms};
    }
}

bool cold_arrivals_is_growing(const struct store *store, const struct entry *entry) {
    if (!is_very_long(store, entry)) {
        return false;
    }
    const uint64_t hash = store_hash(store, entry_key(entry));
    const struct cold_growing *row = growing_row(store, hash);
    return row->hash == hash && llabs(store->now_ms - row->grown_ms) < COLD_GROWING_MS;
}

/* The string with this hash has got its last part. */
static void growing_end(const struct store *store, uint64_t hash) {
    struct cold_growing *row = growing_row(store, hash);
    if (row->hash == hash) {
        *row = (struct cold_growing){0};
    }
}

/* ---- images ---- */

/* Spills the key's value if that is possible. The queue of buffers may grow by one chunk beyond its
 * maximum, because the caller waits only between chunks. */
static void spill(struct place *place) {
    const struct cold_space *space = place->store->cold->space;
    place_find(place);
    if (place->cell == NULL) {
        return;
    }
    const size_t bytes =
        cold_spillable_bytes(place->store, place->database, table_cell_element(*place->cell));
    if (bytes != 0 && cold_space_fits(space, bytes) && cold_space_room(space) != COLD_NO_ROOM) {
        cold_spill(place->store, place->slot, place->cell);
    }
}

void cold_arrivals_note(struct cold_arrivals *arrivals, struct store *store,
                        const struct image_record *record) {
    if (LIKELY(store->cold == NULL)) {
        return;
    }
    const bool is_part = record->kind == IMAGE_STRING_PART;
    const bool is_last_part = is_part && record->offset + record->value.length == record->total;
    if (is_last_part) {
        growing_end(store, store_hash(store, record->key.key));
    }
    if (!arrivals->go_to_disk) {
        return;
    }
    struct place place = {
        .store = store,
        .key = record->key.key,
        .hash = store_hash(store, record->key.key),
        .database =
            arrivals->is_incoming ? store_incoming(store, record->database) : record->database,
        .slot = record->slot,
    };
    if (arrivals->collection.store != NULL && !record->is_more) {
        spill(&arrivals->collection);
        arrivals->collection.store = NULL;
    }
    if (record->kind == IMAGE_ELEMENTS) {
        arrivals->collection = place;
    } else if (!is_part || is_last_part) {
        spill(&place);
    }
}
