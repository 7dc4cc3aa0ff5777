/* Index upkeep: keeps the rows of an index current.
 *
 * A write only marks its key's row, so a document is read once for a series of changes to it. Once
 * INDEX_MARKS_MAX rows are marked, a write to another key first indexes one of them. So writers pay
 * for indexing, even in a long script or a WAL replay, and the index's memory is never far behind.
 * A deletion frees its row at once, and a new row first frees a few expired ones.
 *
 * Replacing or hiding a slot makes it stale. Settling scans a stale slot in steps: first its rows,
 * and if it was replaced, then its keys. For a new index, all slots count as replaced.
 *
 * Thread: the store's.
 */
#ifndef TARN_SEARCH_INDEX_UPKEEP_H
#define TARN_SEARCH_INDEX_UPKEEP_H

#include "core/search/index/index_parts.h"
#include "core/store/store_indexes.h"

#define INDEX_MARKS_MAX 4

/* A key that the index covers has changed. */
void index_note_key(struct search_index *index, const struct place *place,
                    const struct key_change *change);
/* Any keys of the slot may have changed. */
void index_note_slot(struct search_index *index, uint16_t slot);
/* Counts all slots with keys as replaced. */
void index_note_all(struct search_index *index);
/* Makes the slots stale that have been hidden or shown since the last call. */
void index_follow_hiding(struct search_index *index);

/* Returns the store's time from which settling has work that need not wait for the disk. That is
 * INT64_MIN for work that is due now, and INT64_MAX for none. */
int64_t index_next_work_ms(const struct search_index *index);
/* Returns the number of keys that are in replaced slots or wait for the disk. */
uint64_t index_keys_to_scan(const struct search_index *index);

#endif
