#include "core/store/cold/cold.h"

#include "base/memory.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression.h"
#include "core/store/slot_memory.h"
#include "core/store/stream/stream_value.h"
#include "core/store/value.h"

/* A new file has this part of the store's live bytes. So a store has a few hundred files at most,
 * and a small store takes little of the disk. */
#define FILE_PART 32
#define FILE_BYTES_MAX ((uint64_t)1 << 31)
#define ROWS_MAX ((uint32_t)1 << COLD_LOCATOR_FILE_BITS)

void cold_attach(struct store *store, struct cold_space *space) {
    ASSERT(store->cold == NULL);
    store->cold = memory_alloc_zeroed(sizeof(*store->cold));
    store->cold->space = space;
    store->cold->slot_bytes = memory_alloc_zeroed(store->slot_count * sizeof(uint64_t));
}

void cold_detach(struct store *store) {
    struct cold_store *cold = store->cold;
    cold_drill_end(store);
    cold_compaction_free(&cold->compaction);
    cold_visits_end(store, COLD_MEMORY_IS_FREE, 0);
    ASSERT(cold->keys == 0 && cold->files_count == 0);
    memory_free(cold->rows);
    memory_free(cold->slot_bytes);
    memory_free(cold);
    store->cold = NULL;
}

/* ---- records ---- */

/* Begins a file in the first free row. */
static void open_file(struct cold_store *cold) {
    uint32_t row = 0;
    while (row < cold->rows_count && cold->rows[row].file != NULL) {
        row++;
    }
    ASSERT(row < ROWS_MAX);
    if (row == cold->rows_count) {
        cold->rows = memory_realloc(cold->rows, ++cold->rows_count * sizeof(*cold->rows));
    }
    const uint64_t size_bytes = cold->space->plan.buffer_bytes + cold->live_bytes / FILE_PART;
    cold->rows[row] = (struct cold_file_row){
        .file =
            cold_file_new(cold->space, size_bytes < FILE_BYTES_MAX ? size_bytes : FILE_BYTES_MAX),
        .slot_min = SLOTS,
    };
    cold->files_count++;
    cold->open_row = row;
    cold->has_open_file = true;
}

void cold_seal(struct cold_store *cold) {
    ASSERT(cold->has_open_file);
    cold_file_seal(cold->rows[cold->open_row].file);
    cold->has_open_file = false;
}

/* Adds the record to the live bytes, or subtracts it if `sign` is -1. */
static void count_live(struct cold_store *cold, const struct cold_locator *locator, int sign) {
    const int64_t change = sign * (int64_t)(locator->length + COLD_CHECKSUM_BYTES);
    cold->rows[locator->file].live_bytes += (uint64_t)change;
    cold->live_bytes += (uint64_t)change;
    cold_count(&cold->space->figures.live_bytes, change);
}

void cold_record_add(struct cold_store *cold, uint16_t slot, struct span value,
                     struct cold_locator *locator) {
    if (!cold->has_open_file) {
        open_file(cold);
    }
    struct cold_file_row *row = &cold->rows[cold->open_row];
    const uint64_t planned_bytes = row->file->size_bytes;
    locator->file = cold->open_row & (ROWS_MAX - 1);
    locator->offset = (uint32_t)row->file->end;
    locator->length = (uint32_t)value.length;
    count_live(cold, locator, 1);
    cold_file_append(row->file, value);
    cold->record_bytes += value.length + COLD_CHECKSUM_BYTES;
    row->slot_min = slot < row->slot_min ? slot : row->slot_min;
    row->slot_max = slot > row->slot_max ? slot : row->slot_max;
    if (row->file->end >= planned_bytes) {
        cold_seal(cold);
    }
}

void cold_record_drop(struct cold_store *cold, const struct cold_locator *locator) {
    struct cold_file_row *row = &cold->rows[locator->file];
    ASSERT(row->live_bytes >= locator->length + COLD_CHECKSUM_BYTES);
    count_live(cold, locator, -1);
    if (row->live_bytes == 0) {
        cold->has_open_file &= cold->open_row != locator->file;
        cold->record_bytes -= row->file->end;
        cold->files_count--;
        cold_file_retire(row->file);
        *row = (struct cold_file_row){0};
    }
}

struct cold_record cold_record_of(const struct store *store, const struct entry *entry) {
    const struct cold_locator locator = entry_locator(entry);
    ASSERT(!locator.is_compressed);
    return (struct cold_record){.file = store->cold->rows[locator.file].file,
                                .offset = locator.offset,
                                .length = locator.length};
}

bool cold_is_at(const struct place *place, const struct cold_record *record) {
    if (!place_is_on_disk(place)) {
        return false;
    }
    const struct cold_record now = cold_record_of(place->store, table_cell_element(*place->cell));
    return now.file == record->file && now.offset == record->offset;
}

/* Reads a cold entry's value on the store's thread. The caller frees the bytes. */
static char *read_now(const struct store *store, const struct entry *entry) {
    char *bytes = memory_alloc(entry_locator(entry).length);
    if (entry_is_compressed(entry)) {
        compression_read(store, entry, bytes);
        return bytes;
    }
    const struct cold_record record = cold_record_of(store, entry);
    if (record.offset < atomic_load(&record.file->written)) {
        cold_count(&store->cold->space->figures.blocking_reads, 1);
    }
    cold_record_read(&record, bytes);
    return bytes;
}

/* ---- counting ---- */

/* Adds a cold entry to the counts of its store and slot, or subtracts it if `sign` is -1. */
static void count_entry(struct store *store, uint16_t slot, const struct entry *entry, int sign) {
    store->cold->keys += (uint64_t)(int64_t)sign;
    store->cold->slot_bytes[slot - store->slot_first] +=
        (uint64_t)(sign * (int64_t)entry_locator(entry).length);
    cold_count(&store->cold->space->figures.keys, sign);
}

void cold_forget(struct store *store, const struct entry *entry) {
    if (entry_is_compressed(entry)) {
        compression_forget(store, entry);
        return;
    }
    const struct cold_locator locator = entry_locator(entry);
    count_entry(store, slot_of_key(entry_key(entry)), entry, -1);
    cold_record_drop(store->cold, &locator);
}

uint64_t cold_slot_bytes(const struct store *store, uint16_t slot) {
    return store->cold == NULL ? 0 : store->cold->slot_bytes[slot - store->slot_first];
}

/* ---- to disk ---- */

/* Half of the file rows are reserved for compaction. All elements of a collection are measured,
 * because a sample can miss the long ones. */
size_t cold_spillable_bytes(const struct store *store, uint32_t database,
                            const struct entry *entry) {
    const struct cold_space *space = store->cold->space;
    if (store->cold->files_count >= ROWS_MAX / 2 || entry_is_on_disk(entry)) {
        return 0;
    }
    if (entry_is_compressed(entry)) {
        const size_t bytes = entry_value(entry).length;
        return bytes > 2 * sizeof(struct cold_locator) &&
                       cold_space_fits(space, entry_locator(entry).length)
                   ? bytes
                   : 0;
    }
    const size_t bytes = cold_codec_bytes(entry);
    if (bytes < space->plan.value_bytes_min || cold_arrivals_is_growing(store, entry) ||
        cold_is_kept_warm(store, database, entry)) {
        return 0;
    }
    return entry_kind_is_large(entry_kind(entry)) ? value_memory_bytes(store, entry, 0) : bytes;
}

struct sought {
    const struct store *store;
    uint64_t hash;
};

static bool has_hash(const void *entry, const void *wanted) {
    const struct sought *sought = wanted;
    return store_hash(sought->store, entry_key(entry)) == sought->hash;
}

struct table_cell *cold_find_hash(const struct store *store, uint32_t database, uint16_t slot,
                                  uint64_t hash) {
    const struct table *table = store_table(store, database, slot);
    const struct sought sought = {.store = store, .hash = hash};
    return table == NULL ? NULL : table_find(table, hash, has_hash, &sought);
}

void cold_put_locator(struct store *store, uint16_t slot, struct table_cell *cell,
                      const struct cold_locator *locator) {
    struct entry *warm = table_cell_element(*cell);
    struct entry_plan plan = entry_plan_of(warm);
    plan.kind = ENTRY_COLD;
    plan.value = span_of(locator, sizeof(*locator));
    store_charge(store, slot);
    table_cell_move(cell, entry_new_direct(&store->heap, &plan));
    count_entry(store, slot, table_cell_element(*cell), 1);
    value_free_at_once(store, warm);
}

void cold_spill(struct store *store, uint16_t slot, struct table_cell *cell) {
    const struct entry *entry = table_cell_element(*cell);
    struct cold_locator locator;
    if (entry_is_compressed(entry)) {
        char *bytes = read_now(store, entry);
        locator = entry_locator(entry);
        locator.is_compressed = false;
        cold_record_add(store->cold, slot, span_of(bytes, locator.length), &locator);
        memory_free(bytes);
    } else {
        struct buffer scratch = BUFFER_EMPTY;
        locator = cold_codec_describe(entry);
        cold_record_add(store->cold, slot, cold_codec_encode(entry, &scratch), &locator);
        buffer_free(&scratch);
    }
    cold_put_locator(store, slot, cell, &locator);
    cold_count(&store->cold->space->figures.spills, 1);
}

/* ---- back to memory ---- */

void cold_put_value(const struct place *place, struct span value) {
    struct store *store = place->store;
    struct entry *entry = table_cell_element(*place->cell);
    store_charge(store, place->slot);
    table_cell_move(place->cell, cold_codec_decode(store, entry, value));
    count_entry(store, place->slot, entry, -1);
    cold_drill_note(store, place->database, place->slot, place->hash);
    entry_free(&store->heap, entry);
    if (entry_is_stream(table_cell_element(*place->cell))) {
        store_note_producers(store, place->database, place->slot, table_cell_element(*place->cell));
    }
}

void cold_warm_with(const struct place *place, struct span value) {
    const size_t heap_bytes = place->store->heap.used_bytes;
    cold_visit_begin(place, value);
    cold_put_value(place, value);
    if (place->store->adaptive != NULL) {
        adaptive_note_growth(place->store, heap_bytes);
    }
    cold_count(&place->store->cold->space->figures.warmings, 1);
}

void cold_warm(const struct place *place) {
    const struct entry *entry = table_cell_element(*place->cell);
    if (entry_is_compressed(entry)) {
        compression_visit_begin(place);
        return;
    }
    char *bytes = read_now(place->store, entry);
    cold_warm_with(place, span_of(bytes, entry_locator(entry).length));
    memory_free(bytes);
}

const struct entry *cold_borrow(struct store *store, const struct entry *entry) {
    if (LIKELY(!entry_is_cold(entry))) {
        return entry;
    }
    char *bytes = read_now(store, entry);
    entry = cold_codec_decode(store, entry, span_of(bytes, entry_locator(entry).length));
    memory_free(bytes);
    return entry;
}

void cold_give_back(struct store *store, const struct entry *entry, const struct entry *borrowed) {
    if (borrowed != entry) {
        value_free_at_once(store, (struct entry *)borrowed);
    }
}
