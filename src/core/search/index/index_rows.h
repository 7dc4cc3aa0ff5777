/* Index rows: creates, finds and frees the rows of an index, and keeps them in their queues. The
 * content of a row is the indexer's job (indexer.h).
 *
 * A function that changes a row is called between index_charge_begin() and index_charge_end().
 */
#ifndef TARN_SEARCH_INDEX_ROWS_H
#define TARN_SEARCH_INDEX_ROWS_H

#include "core/search/index/index_parts.h"
#include "core/store/place.h"
#include "core/store/slot_memory.h"

/* Counts the heap's changes toward the index, until index_charge_end(). */
static inline void index_charge_begin(struct search_index *index) {
    index->heap_began_bytes = index->store->heap.used_bytes;
}

static inline void index_charge_end(struct search_index *index) {
    const size_t grown_bytes = index->store->heap.used_bytes - index->heap_began_bytes;
    index->heap_bytes += grown_bytes;
    store_exempt(index->store, (int64_t)grown_bytes);
}

/* Sets the memory that the row's slot is charged for it. */
static inline void index_row_charge(struct search_index *index, struct index_row *row,
                                    uint64_t bytes) {
    const uint32_t share_bytes = bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
    store_charge_share(index->store, row->slot, (int64_t)share_bytes - row->share_bytes);
    row->share_bytes = share_bytes;
}

/* Returns the key in search_index.places. The keys of a slot are adjacent. */
static inline uint64_t index_place_key(uint32_t slot, uint64_t hash) {
    return (uint64_t)slot << 48 | hash >> 16;
}

/* Returns the place of a key in the index's database, without its cell. */
struct place index_place_of(const struct search_index *index, uint16_t slot, struct span key);
/* Returns the entry at the place, or NULL if there is none, or it has another type. */
const struct entry *index_entry_at(const struct search_index *index, const struct place *place);
const struct entry *index_entry_of_row(const struct search_index *index, uint32_t id);

/* Returns the row of the place's key in any state, or ID_NONE. */
uint32_t index_row_find(const struct search_index *index, const struct place *place);
/* Queues the row of the place's key as MARKED, and creates the row if id is ID_NONE. The function
 * charges its allocations to the index, so the caller need not. */
void index_row_mark(struct search_index *index, const struct place *place, uint32_t id);
/* Ends a row that is not indexed, because its key is gone. It is freed, or queued as GONE. */
void index_row_end(struct search_index *index, uint32_t id);
/* Frees the oldest GONE row if its number is no longer reserved, and returns whether it did. It
 * charges the index itself. */
bool index_row_free_gone(struct search_index *index);

/* Gives the row a new version. */
void index_row_touch(struct search_index *index, uint32_t id);
/* A row's words_weight must not change while the row is indexed. */
void index_row_set_state(struct search_index *index, uint32_t id, enum row_state state);
/* Hides or shows the row, as the store does with its slot. */
void index_row_follow_hiding(struct search_index *index, uint32_t id);
/* Moves the row to a queue other than ROWS_DUE and ROWS_GONE. */
void index_row_queue(struct search_index *index, uint32_t id, enum row_queue queue);
/* Moves the row to ROWS_DUE, or with ENTRY_NO_EXPIRY to no queue. */
void index_row_schedule(struct search_index *index, uint32_t id, int64_t due_ms);
/* Replaces the row's cells. The row may move. */
void index_row_put_cells(struct search_index *index, uint32_t id, struct cell_run cells);

#endif
