/* Cold store: what the files of this folder share about one store. One thread: the store's. */
#ifndef TARN_STORE_COLD_STORE_H
#define TARN_STORE_COLD_STORE_H

#include "core/store/cold/cold.h"
#include "core/store/cold/cold_arrivals.h"
#include "core/store/cold/cold_compaction.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/cold/cold_visits.h"

/* A file, as its store sees it. */
struct cold_file_row {
    struct cold_file *file; /* NULL: the row is free */
    uint64_t live_bytes;
    uint16_t slot_min; /* of the file's records */
    uint16_t slot_max;
    bool is_compacted; /* by the pass that is under way */
    bool is_overdue;   /* it has dead records that are too old: cold_space.dead_ms_max */
};

struct cold_store {
    struct cold_space *space;
    struct cold_file_row *rows; /* by cold_locator.file */
    uint32_t rows_count;
    uint32_t files_count;
    uint32_t open_row; /* the file that takes new records, if has_open_file */
    bool has_open_file;
    uint64_t keys;
    uint64_t live_bytes;
    uint64_t record_bytes;
    uint64_t *slot_bytes; /* by slot - store.slot_first */
    struct cold_growing growing[COLD_GROWING_MAX];
    struct cold_visits visits;
    struct cold_sweep sweep;
    struct cold_compaction compaction;
    struct cold_drill *drill; /* NULL outside of tests */
};

/* Appends a live record, and sets the locator's file, offset and length. */
void cold_record_add(struct cold_store *cold, uint16_t slot, struct span value,
                     struct cold_locator *locator);
/* Counts the record as dead. The file goes with its last live record. */
void cold_record_drop(struct cold_store *cold, const struct cold_locator *locator);
/* Ends the open file: the next record begins a new one. */
void cold_seal(struct cold_store *cold);

/* The cell of a key with this hash, or NULL. */
struct table_cell *cold_find_hash(const struct store *store, uint32_t database, uint16_t slot,
                                  uint64_t hash);
/* Frees the warm value in the cell, and puts the locator of a live record in its place. */
void cold_put_locator(struct store *store, uint16_t slot, struct table_cell *cell,
                      const struct cold_locator *locator);
/* Puts the value in the place of a cold entry's locator. The record stays live. */
void cold_put_value(const struct place *place, struct span value);

#endif
