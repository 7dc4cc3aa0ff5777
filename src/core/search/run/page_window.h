/* Page window: the ranks whose contents a repeated scan loads as soon as it finds them.
 *
 * A search first finds the ranks of its hits, and then loads the contents of its page. If one of
 * those documents has changed its rank by then, the search scans again. That scan loads the hits
 * within a margin around the page's previous place, so they cannot change before they are loaded.
 *
 * The page may have left the window. Its other hits are then loaded afterward, which can fail
 * again. Each failure multiplies the margin, and the last window has no bounds. So the number of
 * scans is logarithmic in the number of hits. A search for a few hits scans at most twice.
 *
 * Lifecycle: zeroed for the first scan, and then contains no rank; page_window_widen() or
 * page_window_read() before each further scan; page_window_free().
 */
#ifndef TARN_SEARCH_PAGE_WINDOW_H
#define TARN_SEARCH_PAGE_WINDOW_H

#include "core/search/run/search_request.h"

struct page_window {
    uint64_t margin; /* in hits */
    bool has_first;
    bool has_last;
    struct rank first; /* both bounds are inside the window */
    struct rank last;
    struct buffer bounds; /* their written form, which has their texts */
};

/* A page among the hits of a scan. */
struct page_place {
    const struct hits *hits; /* sorted, and not empty */
    size_t first;
    size_t end;
    bool has_all; /* the hits are all matches */
};

void page_window_free(struct page_window *window);
void page_window_widen(struct page_window *window, const struct search_request *request,
                       const struct page_place *page);

static inline bool page_window_contains(const struct page_window *window, struct hit_order order,
                                        const struct rank *rank) {
    return window->margin != 0 &&
           (!window->has_first || rank_compare(order, rank, &window->first) >= 0) &&
           (!window->has_last || rank_compare(order, rank, &window->last) <= 0);
}

/* Whether the window contains all ranks. */
static inline bool page_window_is_last(const struct page_window *window) {
    return window->margin != 0 && !window->has_first && !window->has_last;
}

/* Returns the number of hits that the scan must keep after the page, so that they can bound the
 * next window. Returns 0 if that window will have no bounds. */
size_t page_window_spare_count(const struct page_window *window,
                               const struct search_request *request);

/* Appends a window that has been widened. */
void page_window_write(const struct page_window *window, struct buffer *bytes);
/* Replaces the window. Returns false if the bytes are invalid. */
[[nodiscard]] bool page_window_read(struct page_window *window, struct span bytes);

#endif
