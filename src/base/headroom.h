/* Headroom: decides whether the process can afford a large allocation before it is made.
 *
 * A successful allocation proves little: the kernel kills a process that exceeds its cgroup limit
 * only when the pages are touched. So code that can turn a small request into a large buffer or
 * value asks here first.
 *
 * The limits belong to the process, like the allocator. They are unset in tools and simulations,
 * where every answer is yes. A question about more than HEADROOM_SMALL_BYTES takes a system
 * call. Near a limit it also reads /proc, which takes some microseconds. Any thread.
 */
#ifndef TARN_BASE_HEADROOM_H
#define TARN_BASE_HEADROOM_H

#include "base/buffer.h"

/* Allocations up to this size are always allowed. */
#define HEADROOM_SMALL_BYTES ((size_t)4 * 1024 * 1024)

/* In each field, 0 means no limit. */
struct headroom_limits {
    uint64_t resident_bytes; /* the cgroup limit, or the machine's memory, plus free swap space */
    uint64_t address_bytes;  /* RLIMIT_AS or RLIMIT_DATA */
};

void headroom_set_limits(const struct headroom_limits *limits);
/* Returns the current headroom_limits.resident_bytes. */
uint64_t headroom_resident_limit(void);

/* Whether the process can take this much more memory, and keep a reserve for small allocations. */
bool headroom_fits(size_t bytes);
/* Like headroom_fits(), but also requires this much address space to remain free. */
bool headroom_fits_with_spare(size_t bytes, size_t spare_address_bytes);
/* Like headroom_fits(), but ignores the address space. For an allocation that may fail. */
bool headroom_has_pages(size_t bytes);
/* Whether this many bytes can be appended to the buffer. A buffer that grows may be copied. */
bool headroom_fits_append(const struct buffer *buffer, size_t bytes);

/* Returns the size at which a growing result that has `bytes` now must be checked again. */
static inline size_t headroom_next_check(size_t bytes) {
    return bytes + bytes / 8 + HEADROOM_SMALL_BYTES / 16;
}

#endif
