/* A written window has its margin as a varint, and then the two bounds. Each is a varint, 0 or 1,
 * and that many hits without contents. */
#include "core/search/run/page_window.h"

#include "base/compare.h"
#include "base/varint.h"

/* The first margin is this many hits, plus a fraction of the page. */
constexpr size_t MARGIN_MIN = 16;
constexpr size_t MARGIN_PART = 16;
constexpr size_t MARGIN_FACTOR = 8;
/* Loading this many hits costs less than the risk of a third scan. */
constexpr size_t FEW_HITS = 64;

void page_window_free(struct page_window *window) {
    buffer_free(&window->bounds);
}

static void write_bound(struct buffer *bytes, const struct hit *hit) {
    varint_append(bytes, hit != nullptr);
    if (hit != nullptr) {
        hit_write(bytes, &hit->rank, nullptr);
    }
}

static bool read_bound(struct span *rest, bool *exists, struct rank *rank) {
    uint64_t count;
    if (!varint_read(rest, &count) || count > 1) {
        return false;
    }
    *exists = count == 1;
    return !*exists || hit_read(rest, rank, &(struct property){});
}

static bool read_bounds(struct page_window *window) {
    struct span rest = buffer_span(&window->bounds);
    return read_bound(&rest, &window->has_first, &window->first) &&
           read_bound(&rest, &window->has_last, &window->last) && rest.length == 0;
}

static size_t next_margin(const struct page_window *window, size_t page_count) {
    return window->margin == 0 ? MARGIN_MIN + page_count / MARGIN_PART
                               : window->margin * MARGIN_FACTOR;
}

size_t page_window_spare_count(const struct page_window *window,
                               const struct search_request *request) {
    if (request->capacity <= FEW_HITS || page_window_is_last(window) ||
        window->margin >= request->capacity / MARGIN_FACTOR) {
        return 0;
    }
    return next_margin(window, SMALLER(request->limit, request->capacity));
}

void page_window_widen(struct page_window *window, const struct search_request *request,
                       const struct page_place *page) {
    const struct hits *hits = page->hits;
    ASSERT(hits->count != 0 && !page_window_is_last(window));
    const bool is_bounded = page_window_spare_count(window, request) != 0;
    const size_t first = SMALLER(page->first, page->end);
    const size_t margin = next_margin(window, page->end - first);
    const size_t end = SMALLER(page->end + margin, hits->count);
    window->margin = margin;
    buffer_clear(&window->bounds);
    write_bound(&window->bounds,
                is_bounded && first > margin ? hits->items[first - margin] : nullptr);
    write_bound(&window->bounds, is_bounded && (end < hits->count || !page->has_all)
                                     ? hits->items[end - 1]
                                     : nullptr);
    const bool is_valid = read_bounds(window);
    ASSERT(is_valid);
}

void page_window_write(const struct page_window *window, struct buffer *bytes) {
    ASSERT(window->margin != 0);
    varint_append(bytes, window->margin);
    buffer_append_span(bytes, buffer_span(&window->bounds));
}

bool page_window_read(struct page_window *window, struct span bytes) {
    if (!varint_read(&bytes, &window->margin) || window->margin == 0) {
        return false;
    }
    buffer_clear(&window->bounds);
    buffer_append_span(&window->bounds, bytes);
    return read_bounds(window);
}
