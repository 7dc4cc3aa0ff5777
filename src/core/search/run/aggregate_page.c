#include "core/search/run/aggregate_page.h"

#include "base/compare.h"
#include "base/memory.h"

/* No search has this many matches. The limit keeps sums of ranks from overflowing. */
constexpr uint64_t RANKS_MAX = SIZE_MAX / 256;

struct aggregate_page {
    struct search_request ranking; /* the request, with selectors for only the values that rank */
    struct buffer sort_key;
    struct property values[];
};

static bool selects_text(const struct value_selector *selector) {
    return selector->kind == SELECT_VALUE || selector->kind == SELECT_ALL ||
           selector->kind == SELECT_SORT_TEXT;
}

bool aggregate_page_plan(struct search_request *request) {
    uint64_t first;
    uint64_t end;
    if (!search_request_streams(request) || !pipeline_page(request->pipeline, &first, &end)) {
        return false;
    }
    bool saves_texts = false;
    for (uint32_t i = 0; i < request->selectors_count && !saves_texts; i++) {
        /* A hash's number counts as a text, because its spelling may come from the document. */
        saves_texts =
            (selects_text(&request->selectors[i]) && !pipeline_ranks_by(request->pipeline, i)) ||
            (request->selectors[i].kind == SELECT_NUMBER && !request->definition->is_on_json);
    }
    if (saves_texts) {
        request->selection = request->order = (struct hit_order){.criterion = HITS_BY_VALUE};
        request->limit = SMALLER(end - first, RANKS_MAX);
        request->offset = request->limit == 0 ? 0 : SMALLER(first, RANKS_MAX);
        request->capacity = request->offset + request->limit;
    }
    return saves_texts;
}

struct aggregate_page *aggregate_page_new(const struct search_request *request) {
    const size_t count = request->selectors_count;
    struct aggregate_page *page = memory_alloc(sizeof(*page) + count * sizeof(*page->values));
    *page = (struct aggregate_page){.ranking = *request};
    page->ranking.selectors = memory_copy(request->selectors, count * sizeof(*request->selectors));
    for (uint32_t i = 0; i < count; i++) {
        page->ranking.selectors[i].number_form = NUMBER_COMPUTED;
        if (!pipeline_ranks_by(request->pipeline, i)) {
            page->ranking.selectors[i].kind = SELECT_NOTHING;
        }
    }
    return page;
}

void aggregate_page_free(struct aggregate_page *page) {
    if (page != nullptr) {
        buffer_free(&page->sort_key);
        memory_free(page->ranking.selectors);
        memory_free(page);
    }
}

size_t aggregate_page_bytes(const struct aggregate_page *page) {
    return page == nullptr ? 0
                           : memory_block_bytes(page) + page->sort_key.capacity +
                                 memory_block_bytes(page->ranking.selectors);
}

bool aggregate_page_rank(struct aggregate_page *page, struct row_reader *reader,
                         struct rank *rank) {
    const struct search_request *request = reader->request;
    reader->request = &page->ranking;
    struct span content = row_reader_content(reader, rank);
    reader->request = request;
    if (reader->status != ROW_READ) {
        return false;
    }
    for (size_t i = 0; i < request->selectors_count; i++) {
        const bool is_valid = property_read(&content, &page->values[i]);
        ASSERT(is_valid);
    }
    buffer_clear(&page->sort_key);
    const bool is_accepted = pipeline_rank(request->pipeline, page->values, &page->sort_key);
    rank->value = property_of_text(buffer_span(&page->sort_key));
    return is_accepted;
}
