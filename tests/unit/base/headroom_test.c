#include "base/headroom.h"

#include "tests/unit/unit.h"

#include <sys/mman.h>
#include <sys/resource.h>

#define MIB ((size_t)1024 * 1024)
#define TOUCHED_BYTES (64 * MIB)

static size_t peak_bytes(void) {
    struct rusage usage;
    ck_assert_int_eq(getrusage(RUSAGE_SELF, &usage), 0);
    return (size_t)usage.ru_maxrss * 1024;
}

/* Makes memory resident without the allocator, which might keep it after it is freed. */
static void *touch(size_t bytes) {
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ck_assert(memory != MAP_FAILED);
    return memset(memory, 1, bytes);
}

START_TEST(resident_memory_counts_until_it_is_released) {
    /* The reserve of such a large limit is 64 MiB. The limit leaves half of TOUCHED_BYTES over. */
    const size_t wanted = 4096 * MIB;
    const size_t before = peak_bytes();
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = before + wanted + 64 * MIB +
                                                                    TOUCHED_BYTES / 2});
    ck_assert(headroom_fits(wanted));
    void *memory = touch(before + TOUCHED_BYTES);
    ck_assert(!headroom_fits(wanted));
    ck_assert(!headroom_has_pages(wanted));
    ck_assert_int_eq(munmap(memory, before + TOUCHED_BYTES), 0);
    /* The peak stays too high, and must not decide. */
    ck_assert(headroom_fits(wanted));
    headroom_set_limits(&(struct headroom_limits){0});
}
END_TEST

START_TEST(the_address_limit_applies_although_resident_memory_is_free) {
    headroom_set_limits(
        &(struct headroom_limits){.resident_bytes = MIB * MIB, .address_bytes = 64 * MIB});
    ck_assert(!headroom_fits(64 * MIB));
    ck_assert(headroom_has_pages(64 * MIB));
    ck_assert(headroom_fits(HEADROOM_SMALL_BYTES));
    headroom_set_limits(&(struct headroom_limits){0});
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        resident_memory_counts_until_it_is_released,
        the_address_limit_applies_although_resident_memory_is_free,
    };
    return unit_run(unit_suite("headroom", tests, UNIT_COUNT(tests)));
}
