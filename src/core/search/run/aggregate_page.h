/* Aggregate page: lets FT.AGGREGATE select the rows of its first SORTBY or LIMIT as FT.SEARCH
 * selects its hits. A scan then reads only the values that filter and sort. The other values are
 * loaded for the rows of the page, which then enter the pipeline.
 */
#ifndef TARN_SEARCH_AGGREGATE_PAGE_H
#define TARN_SEARCH_AGGREGATE_PAGE_H

#include "core/search/run/row_reader.h"

struct aggregate_page;

/* If the request has such a page, and loads texts that do not affect its order, sets the request's
 * order, capacity, offset and limit, and returns true. All nodes must decide alike. */
[[nodiscard]] bool aggregate_page_plan(struct search_request *request);

/* The request has been planned, and must outlive the page. */
struct aggregate_page *aggregate_page_new(const struct search_request *request);
/* These two accept NULL. */
void aggregate_page_free(struct aggregate_page *page);
size_t aggregate_page_bytes(const struct aggregate_page *page);

/* Sets the value of the rank for the reader's row. It is valid until the next call. Returns false
 * if a filter rejects the row, or the row cannot be read. */
[[nodiscard]] bool aggregate_page_rank(struct aggregate_page *page, struct row_reader *reader,
                                       struct rank *rank);

#endif
