#include "core/forwarding/window_size.h"

uint32_t window_size_after(uint32_t size, const struct window_result *result, size_t budget_bytes) {
    const uint64_t answered = result->answered;
    const bool is_refused = answered < result->sent;
    if (is_refused && result->sent <= WINDOW_REQUESTS_MIN && result->reply_bytes > budget_bytes) {
        return result->answered > 2 ? result->answered : 2;
    }
    if (size < WINDOW_REQUESTS_MIN) {
        return is_refused ? size : size + 1;
    }
    uint64_t next = size + answered * WINDOW_GROWTH;
    if (result->sent > WINDOW_REQUESTS_MIN && is_refused) {
        next = answered;
    }
    /* A few replies say little about a long pipeline. A quarter of the budget is left for
     * variation. */
    if (answered >= WINDOW_REQUESTS_MIN) {
        const uint64_t fitting = answered * (budget_bytes / 4 * 3) / (result->reply_bytes + 1);
        next = fitting < next ? fitting : next;
    }
    next = next < WINDOW_REQUESTS_MAX ? next : WINDOW_REQUESTS_MAX;
    return next > WINDOW_REQUESTS_MIN ? (uint32_t)next : WINDOW_REQUESTS_MIN;
}
