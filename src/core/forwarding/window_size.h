/* Window size: how many requests of one client's pipeline may be in flight together.
 *
 * The size starts at its maximum. It shrinks to the answered part of a window that was refused, and
 * grows in proportion to the answered requests. The number of requests that are sent in vain is
 * therefore linear in the length of the pipeline. The size also keeps the expected replies within
 * the reply budget, so that owners rarely have to enforce that budget.
 *
 * A pure step.
 */
#ifndef TARN_FORWARDING_WINDOW_SIZE_H
#define TARN_FORWARDING_WINDOW_SIZE_H

#include <stddef.h>
#include <stdint.h>

/* Owners that enforce no reply budget get windows of at most this size. The size falls below it
 * only if such a short window exceeds its budget, and then grows by one request per window. */
#define WINDOW_REQUESTS_MIN 32U
/* Bounds the time for which one window occupies a worker. */
#define WINDOW_REQUESTS_MAX 2048U
/* Each answered request increases the size by this number. */
#define WINDOW_GROWTH 3U

/* The outcome of one window. */
struct window_result {
    uint32_t sent;      /* requests */
    uint32_t answered;  /* requests before the first one that was refused or lost */
    size_t reply_bytes; /* of all replies that arrived */
};

/* Returns the size of the next window, given the current size and the reply budget. */
uint32_t window_size_after(uint32_t size, const struct window_result *result, size_t budget_bytes);

#endif
