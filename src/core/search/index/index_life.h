/* The lifecycle and the memory of one index. Thread: the store's. */
#ifndef TARN_SEARCH_INDEX_LIFE_H
#define TARN_SEARCH_INDEX_LIFE_H

#include "core/search/index/index_parts.h"

/* Returns an index whose slots with keys are stale. It takes its own reference to the definition.
 * The caller sets `indexer` and `serial`. */
struct search_index *index_new(struct store *store, const struct index_wanted *wanted);
/* Moves the index to the store's graveyard, which frees it in steps. */
void index_bury(struct search_index *index);
bool index_relocate(struct search_index *index, struct relocation *relocation);

#endif
