/* Index fetch: reads the values of an index's COLD rows from disk, many at a time, without warming
 * them. A row whose key has another record after the read stays in its queue for the next fetch.
 *
 * Thread: the store's.
 */
#ifndef TARN_SEARCH_INDEX_FETCH_H
#define TARN_SEARCH_INDEX_FETCH_H

#include "core/search/index/index_parts.h"

#define INDEX_FETCH_ROWS_MAX 256
/* A fetch takes no further value once it has this size. */
#define INDEX_FETCH_BYTES ((size_t)1024 * 1024)

/* Starts a fetch, or indexes one row. There must be a COLD row. Returns the work. Unless a fetch is
 * allowed to block, the caller has checked index_fetch_is_waiting(). */
int64_t index_fetch_step(struct search_index *index, int64_t now_ms, bool may_block);
bool index_fetch_is_waiting(const struct search_index *index);
/* Abandons the fetch, if there is one. */
void index_fetch_drop(struct search_index *index);

#endif
