#include "base/headroom.h"

#include "base/memory.h"
#include "base/numbers.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <unistd.h>

/* The reserve is this part of the limit, up to a maximum. */
#define RESERVE_PART 32
#define RESERVE_BYTES_MAX ((uint64_t)64 * 1024 * 1024)
/* A growing buffer leaves its earlier addresses behind, and the allocator unmaps them late. */
#define ADDRESSES_PER_BYTE 6

/* The first fields of /proc/self/statm. */
enum usage { USAGE_MAPPED, USAGE_RESIDENT, USAGE_FILES, USAGE_FIELDS };

static atomic_uint_least64_t resident_limit;
static atomic_uint_least64_t address_limit;

void headroom_set_limits(const struct headroom_limits *limits) {
    atomic_store(&resident_limit, limits->resident_bytes);
    atomic_store(&address_limit, limits->address_bytes);
}

uint64_t headroom_resident_limit(void) {
    return atomic_load(&resident_limit);
}

/* Reads the memory usage of the process in bytes. Without /proc or a free file descriptor, the
 * allocator's statistics are used. */
static void read_usage(uint64_t usage[USAGE_FIELDS]) {
    char text[128];
    const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    const ssize_t length = fd < 0 ? 0 : read(fd, text, sizeof(text));
    if (fd >= 0) {
        close(fd);
    }
    struct span rest = span_of(text, length < 0 ? 0 : (size_t)length);
    struct span field;
    size_t count = 0;
    while (count < USAGE_FIELDS && span_take_until(&rest, ' ', &field) &&
           number_parse_unsigned(field, &usage[count])) {
        usage[count++] *= memory_page_bytes();
    }
    if (count < USAGE_FIELDS) {
        struct memory_totals totals;
        memory_totals_read(&totals);
        usage[USAGE_MAPPED] = totals.resident + totals.retained;
        usage[USAGE_RESIDENT] = totals.resident;
        usage[USAGE_FILES] = 0;
    }
}

/* Returns the difference, or 0 if it would be negative. */
static uint64_t minus(uint64_t bytes, uint64_t taken) {
    return bytes > taken ? bytes - taken : 0;
}

/* Returns how much of a limit is neither used nor reserved. */
static uint64_t left_of(uint64_t limit, uint64_t used) {
    const uint64_t part = limit / RESERVE_PART;
    return limit == 0 ? UINT64_MAX
                      : minus(limit, used + (part < RESERVE_BYTES_MAX ? part : RESERVE_BYTES_MAX));
}

/* Whether the bytes would fit even at the peak of resident memory so far. The peak is an upper
 * bound for the current usage, and is much cheaper to read than /proc. */
static bool fits_at_peak(size_t bytes, uint64_t resident_max) {
    struct rusage usage;
    return getrusage(RUSAGE_SELF, &usage) == 0 && usage.ru_maxrss > 0 &&
           bytes <= left_of(resident_max, (uint64_t)usage.ru_maxrss * 1024);
}

/* Whether the bytes fit the limit on resident memory, and this limit on the address space. */
static bool fits(size_t bytes, uint64_t address_max) {
    const uint64_t resident_max = atomic_load(&resident_limit);
    if (bytes <= HEADROOM_SMALL_BYTES || (resident_max == 0 && address_max == 0)) {
        return true;
    }
    if (address_max == 0 && fits_at_peak(bytes, resident_max)) {
        return true;
    }
    uint64_t usage[USAGE_FIELDS];
    read_usage(usage);
    const uint64_t anonymous = minus(usage[USAGE_RESIDENT], usage[USAGE_FILES]);
    const bool has_pages = bytes <= left_of(resident_max, anonymous);
    if (has_pages && bytes <= left_of(address_max, usage[USAGE_MAPPED]) / ADDRESSES_PER_BYTE) {
        return true;
    }
    /* The allocator may still hold enough that has been freed. */
    struct memory_totals totals;
    memory_totals_read(&totals);
    const uint64_t freed = minus(totals.resident, totals.active);
    const uint64_t mapped = minus(usage[USAGE_MAPPED], totals.retained + freed);
    if (bytes > left_of(address_max, mapped) / ADDRESSES_PER_BYTE ||
        bytes > left_of(resident_max, minus(anonymous, freed))) {
        /* The buffers of clients that are disconnected for this shortage must not stay resident. */
        if (!has_pages && totals.dirty > HEADROOM_SMALL_BYTES) {
            memory_purge();
        }
        return false;
    }
    const uint64_t unpurged = minus(usage[USAGE_MAPPED], totals.retained);
    if (!has_pages || bytes > left_of(address_max, unpurged) / ADDRESSES_PER_BYTE) {
        memory_purge();
        read_usage(usage);
    }
    return bytes <= left_of(resident_max, minus(usage[USAGE_RESIDENT], usage[USAGE_FILES]));
}

bool headroom_fits(size_t bytes) {
    return fits(bytes, atomic_load(&address_limit));
}

bool headroom_fits_with_spare(size_t bytes, size_t spare_address_bytes) {
    return headroom_fits(bytes + spare_address_bytes / ADDRESSES_PER_BYTE);
}

bool headroom_has_pages(size_t bytes) {
    return fits(bytes, 0);
}

bool headroom_fits_append(const struct buffer *buffer, size_t bytes) {
    return buffer->capacity - buffer->length >= bytes || headroom_fits(buffer->length + bytes);
}
