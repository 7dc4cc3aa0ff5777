/* Indexer: reads a document into its row. Only the postings and numbers that differ from the row's
 * old content are changed.
 *
 * An indexer has only scratch memory, so all indexes of a store share one. Thread: the store's.
 */
#ifndef TARN_SEARCH_INDEXER_H
#define TARN_SEARCH_INDEXER_H

#include "core/search/index/index_parts.h"

/* A document that needs more cells is unsuitable. */
#define INDEXER_CELLS_MAX ((size_t)64 * 1024 * 1024)

struct indexer *indexer_new(void);
void indexer_free(struct indexer *indexer);

struct indexer_input {
    const struct entry *entry;
    const struct span *fetched; /* the value of a cold entry, or NULL */
    int64_t now_ms;
};

/* Makes the row current, or removes it if the document has expired. Returns the work. */
int64_t indexer_read(struct search_index *index, uint32_t id, const struct indexer_input *source);
/* Removes the row's content, and ends the row (index_row_end()). Returns the work. */
int64_t indexer_remove(struct search_index *index, uint32_t id);

#endif
