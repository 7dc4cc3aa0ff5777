/* Row set: the row numbers that a matcher has gathered. A few rows are an array, so that their cost
 * does not depend on the size of the index. More rows are a bitmap, with a word for each page.
 *
 * Lifecycle: row_set_begin(); row_set_add() in any order, also repeatedly; row_set_end(); reading;
 * row_set_free(), after which the set may begin again. A zeroed set is free.
 */
#ifndef TARN_SEARCH_ROW_SET_H
#define TARN_SEARCH_ROW_SET_H

#include "base/buffer.h"
#include "core/search/index/id_table.h"

struct row_set {
    uint32_t pages_count; /* later rows are ignored */
    uint32_t listed_max;
    uint64_t added;
    struct buffer listed;
    uint64_t *words; /* NULL while the rows are listed */
};

void row_set_begin(struct row_set *set, uint32_t pages_count);
/* The slow half of row_set_add(). */
void row_set_list(struct row_set *set, uint32_t row);

static inline void row_set_add(struct row_set *set, uint32_t row) {
    if (row / ID_PAGE_IDS >= set->pages_count) {
        return;
    }
    set->added++;
    if (set->words != NULL) {
        set->words[row / ID_PAGE_IDS] |= id_bit(row);
    } else {
        row_set_list(set, row);
    }
}

void row_set_end(struct row_set *set);
/* Returns a bit for each of the set's rows in the page. */
uint64_t row_set_page(const struct row_set *set, uint32_t page);
/* Returns a page from this one on, before which the set has no rows. */
uint32_t row_set_skip(const struct row_set *set, uint32_t page);
void row_set_free(struct row_set *set);

#endif
