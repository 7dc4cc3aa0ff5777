/* The lifecycle and the memory of one index. Thread: the store's. */
#ifndef TARN_SEARCH_INDEX_LIFE_H
#define TARN_SEARCH_INDEX_LIFE_H

#include "core/search/index/index_group.h"

/* Returns an empty index, with its own reference to the definition. The caller sets `indexer`,
 * `shared` and `serial`, and adds it to the group. */
struct search_index *index_new(struct index_group *group, struct index_definition *definition);
/* Moves the index to the store's graveyard, which frees it in steps. */
void index_bury(struct search_index *index);
bool index_relocate(struct search_index *index, struct relocation *relocation);

#endif
