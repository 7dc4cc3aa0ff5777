/* Index upkeep: keeps the rows of an index current.
 *
 * A write only marks its key's row, so a document is read once for a series of changes to it. Once
 * INDEX_MARKS_MAX rows are marked, a write to another key first indexes one of them. So writers pay
 * for indexing, even in a long script or a WAL replay, and the index's memory is never far behind.
 * A deletion frees the row's content at once. Writes that create or delete a key also free a few
 * GONE rows, and a new row first ends a few expired ones, so neither kind can accumulate.
 *
 * Replacing or hiding a slot makes it stale in the indexes that have rows there. Settling checks
 * those rows in steps, and advances the scans that find keys without marks (index_group.h).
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
/* Does the work of search_indexes_step() for one index. Returns true if the index has nothing more
 * to do until it is woken, or until index_first_due_ms(). */
[[nodiscard]] bool index_maintain(struct search_index *index, int64_t *work_left);
/* Returns the earliest time at which something in a document expires, or INT64_MAX. */
[[nodiscard]] int64_t index_first_due_ms(const struct search_index *index);
/* Returns an estimate of the keys that wait for a scan, for indexing after it, or for the disk. */
uint64_t index_keys_to_scan(const struct search_index *index);

#endif
