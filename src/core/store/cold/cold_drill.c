#include "core/store/cold/cold_drill.h"

#include "base/memory.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression.h"
#include "core/store/value.h"

/* Values up to this size need no allowance. */
#define SMALL_BYTES 1024
/* One element of a large collection counts as so many bytes. */
#define ELEMENT_BYTES 64

struct note {
    uint64_t hash;
    uint32_t database;
    uint32_t slot;
};

struct cold_drill {
    struct buffer notes;
    struct buffer postponed; /* notes for the next period */
    size_t spent_bytes;
    unsigned flushes;
};

void cold_drill_begin(struct store *store) {
    ASSERT(TARN_CHECKS);
    store->cold->drill = memory_alloc_zeroed(sizeof(struct cold_drill));
}

void cold_drill_compress(struct store *store) {
    if (store->compression == NULL) {
        compression_attach(store);
    }
    store->compression->is_drilled = true;
    store->compression->dictionaries.is_restless = true;
}

/* Whether the drill compresses values now. Like spilling, that rests while the space has no
 * room. */
static bool compresses(const struct store *store) {
    return store->compression != NULL && store->compression->is_drilled &&
           cold_space_room(store->cold->space) != COLD_NO_ROOM;
}

void cold_drill_end(struct store *store) {
    struct cold_drill *drill = store->cold->drill;
    if (drill != NULL) {
        buffer_free(&drill->notes);
        buffer_free(&drill->postponed);
        memory_free(drill);
        store->cold->drill = NULL;
    }
}

/* Appends the note, unless the note repeats the last one. */
static void note_append(struct buffer *notes, const struct note *note) {
    if (notes->length == 0 ||
        memcmp(notes->bytes + notes->length - sizeof(*note), note, sizeof(*note)) != 0) {
        buffer_append(notes, note, sizeof(*note));
    }
}

void cold_drill_add(struct store *store, uint32_t database, uint16_t slot, uint64_t hash) {
    if (store->cold->drill != NULL) {
        note_append(&store->cold->drill->notes,
                    &(struct note){.hash = hash, .database = database, .slot = slot});
    }
}

/* The cell of the noted key, or NULL. Follows a key that has left its incoming database. */
static struct table_cell *note_find(const struct store *store, struct note *note) {
    const uint16_t slot = (uint16_t)note->slot;
    struct table_cell *cell = cold_find_hash(store, note->database, slot, note->hash);
    if (cell != NULL || note->database < store->database_count) {
        return cell;
    }
    note->database -= store->database_count;
    return cold_find_hash(store, note->database, slot, note->hash);
}

/* The part of the allowance that spilling and warming this value take. Walks no collection. */
static size_t cost_of(const struct entry *entry) {
    size_t bytes;
    if (entry_is_cold(entry)) {
        const struct cold_locator locator = entry_locator(entry);
        bytes = locator.length +
                (entry_kind_is_large(locator.kind) ? (size_t)locator.elements * ELEMENT_BYTES : 0);
    } else if (!entry_kind_is_large(entry_kind(entry)) || value_type_of(entry) == VALUE_JSON) {
        bytes = cold_codec_bytes(entry);
    } else {
        const size_t elements = value_elements(entry);
        bytes = elements > COLD_ELEMENTS_MAX ? 0 : elements * ELEMENT_BYTES;
    }
    return bytes <= SMALL_BYTES ? 0 : bytes;
}

/* Spills the noted key or postpones it. Returns whether the key got a new record. The drill ignores
 * the length of the space's queue, so that the speed of the disk does not decide what is cold. */
static bool note_spill(struct store *store, struct note *note) {
    struct cold_drill *drill = store->cold->drill;
    struct table_cell *cell = note_find(store, note);
    if (cell == NULL) {
        return false;
    }
    const struct entry *entry = table_cell_element(*cell);
    const size_t cost = cost_of(entry);
    if (cost > COLD_DRILL_VALUE_BYTES_MAX) {
        return false;
    }
    if (cost > 0 && drill->spent_bytes >= COLD_DRILL_BYTES && !entry_is_cold(entry)) {
        note_append(&drill->postponed, note);
        return false;
    }
    drill->spent_bytes += cost;
    if (compresses(store) && compression_candidate_bytes(store, note->database, entry) > 0) {
        compression_try(&(struct place){.store = store,
                                        .cell = cell,
                                        .database = note->database,
                                        .slot = (uint16_t)note->slot},
                        0);
        return false;
    }
    if (entry_is_cold(entry) || cold_spillable_bytes(store, note->database, entry) == 0 ||
        cold_space_room(store->cold->space) == COLD_NO_ROOM) {
        return false;
    }
    cold_spill(store, (uint16_t)note->slot, cell);
    return true;
}

/* Fills the open buffer with a dead record, and writes the first buffers of the queue. The dead
 * records keep compaction busy, too. */
static void flush(struct cold_store *cold) {
    static const char zeros[COLD_BLOCK_BYTES];
    if (cold->has_open_file) {
        const struct cold_file_row *row = &cold->rows[cold->open_row];
        const size_t used = (row->file->end + COLD_CHECKSUM_BYTES) % sizeof(zeros);
        struct cold_locator filler = {0};
        cold_record_add(cold, row->slot_min, span_of(zeros, sizeof(zeros) - used), &filler);
        cold_record_drop(cold, &filler);
    }
    for (unsigned i = 0; i < COLD_QUEUED_BUFFERS_MAX && cold_space_write(cold->space); i++) {
    }
}

void cold_drill_step(struct store *store) {
    struct cold_drill *drill = store->cold == NULL ? NULL : store->cold->drill;
    if (drill == NULL || drill->notes.length == 0) {
        return;
    }
    const bool has_allowance = drill->spent_bytes < COLD_DRILL_BYTES;
    cold_visits_end(store, has_allowance ? COLD_MEMORY_IS_EXCEEDED : COLD_MEMORY_IS_FREE, 0);
    while (compresses(store) && store->compression->visits.count > 0) {
        compression_visit_end(store, has_allowance);
    }
    bool has_spilled = false;
    for (size_t at = 0; at < drill->notes.length; at += sizeof(struct note)) {
        struct note note;
        memcpy(&note, drill->notes.bytes + at, sizeof(note));
        has_spilled |= note_spill(store, &note);
    }
    buffer_free(&drill->notes);
    if (has_spilled && drill->flushes < COLD_DRILL_FLUSHES) {
        drill->flushes++;
        flush(store->cold);
    }
}

void cold_drill_renew(struct store *store) {
    struct cold_drill *drill = store->cold == NULL ? NULL : store->cold->drill;
    if (drill == NULL) {
        return;
    }
    drill->spent_bytes = 0;
    drill->flushes = 0;
    if (compresses(store)) {
        compression_sweep_step(store, &(struct compression_progress){0}); /* Frees dictionaries. */
    }
    if (drill->postponed.length > 0) {
        buffer_append_span(&drill->notes, buffer_span(&drill->postponed));
        buffer_free(&drill->postponed);
    }
    cold_drill_step(store);
}
