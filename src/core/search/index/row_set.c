#include "core/search/index/row_set.h"

#include "base/compare.h"
#include "base/structures/sorted_search.h"

#include <stdlib.h>

/* Sorting a row costs as much as clearing and reading this many words. */
#define WORDS_PER_LISTED_ROW 32
#define LISTED_MIN 8
#define LISTED_MAX 2048

static uint64_t row_at(const void *listed) {
    return *(const uint32_t *)listed;
}

static struct sorted_records listed_of(const struct row_set *set) {
    return (struct sorted_records){.first = set->listed.bytes,
                                   .count = set->listed.length / sizeof(uint32_t),
                                   .record_bytes = sizeof(uint32_t)};
}

static uint32_t listed_row(const struct row_set *set, size_t position) {
    return (uint32_t)row_at(set->listed.bytes + position * sizeof(uint32_t));
}

void row_set_begin(struct row_set *set, uint32_t pages_count) {
    ASSERT(set->words == NULL && set->listed.length == 0);
    const uint32_t listed_max = LISTED_MIN + pages_count / WORDS_PER_LISTED_ROW;
    set->pages_count = pages_count;
    set->listed_max = listed_max < LISTED_MAX ? listed_max : LISTED_MAX;
}

void row_set_list(struct row_set *set, uint32_t row) {
    buffer_append(&set->listed, &row, sizeof(row));
    const size_t count = listed_of(set).count;
    if (count > set->listed_max) {
        set->words = memory_alloc_zeroed(set->pages_count * sizeof(*set->words));
        for (size_t i = 0; i < count; i++) {
            set->words[listed_row(set, i) / ID_PAGE_IDS] |= id_bit(listed_row(set, i));
        }
        buffer_free(&set->listed);
    }
}

static int compare_rows(const void *one, const void *other) {
    return COMPARE(row_at(one), row_at(other));
}

void row_set_end(struct row_set *set) {
    if (listed_of(set).count > 1) {
        qsort(set->listed.bytes, listed_of(set).count, sizeof(uint32_t), compare_rows);
    }
}

/* Returns the position of the first listed row in or after the page. */
static size_t find_page(const struct row_set *set, uint32_t page) {
    return sorted_search(listed_of(set), row_at, (uint64_t)page * ID_PAGE_IDS);
}

uint64_t row_set_page(const struct row_set *set, uint32_t page) {
    if (set->words != NULL) {
        return page < set->pages_count ? set->words[page] : 0;
    }
    uint64_t word = 0;
    for (size_t i = find_page(set, page);
         i < listed_of(set).count && listed_row(set, i) / ID_PAGE_IDS == page; i++) {
        word |= id_bit(listed_row(set, i));
    }
    return word;
}

uint32_t row_set_skip(const struct row_set *set, uint32_t page) {
    if (set->words != NULL) {
        return page;
    }
    const size_t position = find_page(set, page);
    return position < listed_of(set).count ? listed_row(set, position) / ID_PAGE_IDS : UINT32_MAX;
}

void row_set_free(struct row_set *set) {
    buffer_free(&set->listed);
    memory_free(set->words);
    *set = (struct row_set){.words = NULL};
}
