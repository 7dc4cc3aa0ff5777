#include "core/store/cold/cold_visits.h"

#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_store.h"

#include <stdlib.h>

struct visit {
    uint64_t hash; /* of the key */
    uint64_t checksum;
    int64_t began_ms;
    struct cold_locator locator;
    uint32_t database;
    uint16_t slot;
    bool is_wanted; /* the key was used shortly before the visit */
};

static uint64_t checksum_at(const struct store *store, const struct cold_locator *locator,
                            struct span value) {
    return cold_file_checksum(store->cold->rows[locator->file].file, locator->offset, value);
}

void cold_visit_begin(const struct place *place, struct span value) {
    const struct store *store = place->store;
    const struct entry *entry = table_cell_element(*place->cell);
    struct visit visit = {
        .hash = place->hash,
        .began_ms = store->now_ms,
        .locator = entry_locator(entry),
        .database = place->database,
        .slot = place->slot,
        .is_wanted = cold_sweep_wants(store, entry),
    };
    visit.checksum = checksum_at(store, &visit.locator, value);
    buffer_append(&store->cold->visits.queue, &visit, sizeof(visit));
    store->cold->visits.value_bytes += value.length;
}

/* Whether a spillable entry has the value of the visit's record. */
static bool is_unchanged(const struct store *store, const struct visit *visit,
                         const struct entry *entry) {
    if (entry_kind(entry) != visit->locator.kind) {
        return false;
    }
    struct buffer scratch = BUFFER_EMPTY;
    const struct span value = cold_codec_encode(entry, &scratch);
    const bool is_equal = value.length == visit->locator.length &&
                          checksum_at(store, &visit->locator, value) == visit->checksum;
    buffer_free(&scratch);
    return is_equal;
}

/* Returns the value to its record. False: the value has gone, has changed, or has to stay. */
static bool try_return(struct store *store, const struct visit *visit) {
    struct cold_figures *figures = &store->cold->space->figures;
    /* Another key with the same hash does no harm: a value returns only to equal bytes. */
    struct table_cell *cell = cold_find_hash(store, visit->database, visit->slot, visit->hash);
    if (cell == NULL || entry_is_cold(table_cell_element(*cell)) ||
        cold_spillable_bytes(store, visit->database, table_cell_element(*cell)) == 0) {
        return false;
    }
    if (!is_unchanged(store, visit, table_cell_element(*cell))) {
        cold_count(&figures->changes, 1);
        return false;
    }
    cold_put_locator(store, visit->slot, cell, &visit->locator);
    cold_count(&figures->returns, 1);
    return true;
}

/* Ends one visit. A pass of compaction may have missed the visiting value, so a return to a file of
 * the pass would keep that file. */
static void visit_end(struct store *store, const struct visit *visit, enum cold_memory memory) {
    const bool stays = memory == COLD_MEMORY_IS_FREE ||
                       (memory == COLD_MEMORY_IS_FULL &&
                        (visit->is_wanted || store->cold->rows[visit->locator.file].is_compacted));
    if (stays || !try_return(store, visit)) {
        cold_record_drop(store->cold, &visit->locator);
    }
}

void cold_visits_end(struct store *store, enum cold_memory memory, size_t bytes_max) {
    struct cold_visits *visits = &store->cold->visits;
    if (visits->queue.length == 0) {
        return;
    }
    while (visits->ended_bytes < visits->queue.length) {
        struct visit visit;
        memcpy(&visit, visits->queue.bytes + visits->ended_bytes, sizeof(visit));
        /* The clock may have been set back. */
        if (visits->value_bytes <= bytes_max &&
            llabs(store->now_ms - visit.began_ms) < COLD_VISIT_MS) {
            break;
        }
        visits->ended_bytes += sizeof(visit);
        visits->value_bytes -= visit.locator.length;
        visit_end(store, &visit, memory);
    }
    if (visits->ended_bytes > visits->queue.length / 2) {
        buffer_consume(&visits->queue, visits->ended_bytes);
        visits->ended_bytes = 0;
    }
    if (visits->queue.length == 0) {
        buffer_free(&visits->queue);
    }
}
