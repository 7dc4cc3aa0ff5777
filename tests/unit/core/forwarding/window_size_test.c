#include "core/forwarding/window_size.h"

#include "tests/unit/unit.h"

#define BUDGET_BYTES ((size_t)512 * 1024)

/* Returns the size after a full window whose replies have `bytes` each. */
static uint32_t after_success(uint32_t size, size_t bytes) {
    const struct window_result result = {
        .sent = size, .answered = size, .reply_bytes = size * bytes};
    return window_size_after(size, &result, BUDGET_BYTES);
}

START_TEST(the_size_follows_the_size_of_replies) {
    ck_assert_uint_eq(after_success(WINDOW_REQUESTS_MIN, BUDGET_BYTES), WINDOW_REQUESTS_MIN);
    ck_assert_uint_lt(after_success(500, 1024), BUDGET_BYTES / 1024);
    ck_assert_uint_gt(after_success(500, 1024), BUDGET_BYTES / 2048);
    uint32_t size = WINDOW_REQUESTS_MIN;
    for (int i = 0; i < 4; i++) {
        size = after_success(size, 5);
    }
    ck_assert_uint_eq(size, WINDOW_REQUESTS_MAX);
}
END_TEST

START_TEST(a_single_large_reply_or_refusal_does_not_shrink_the_window) {
    for (uint32_t answered = 0; answered < 2; answered++) {
        const struct window_result result = {
            .sent = 1, .answered = answered, .reply_bytes = BUDGET_BYTES};
        ck_assert_uint_eq(window_size_after(WINDOW_REQUESTS_MAX, &result, BUDGET_BYTES),
                          WINDOW_REQUESTS_MAX);
    }
}
END_TEST

START_TEST(periodic_refusals_waste_a_linear_number_of_requests) {
    enum { REFUSALS = 50 };
    for (uint32_t period = 1; period < 2 * WINDOW_REQUESTS_MAX; period += 7) {
        uint32_t size = WINDOW_REQUESTS_MAX;
        uint32_t wasted = 0;
        for (uint32_t done = 0; done < REFUSALS * period;) {
            const uint32_t left = period - done % period;
            const struct window_result result = {.sent = size,
                                                 .answered = left < size ? left : size};
            wasted += result.sent - result.answered;
            done += result.answered;
            size = window_size_after(size, &result, BUDGET_BYTES);
        }
        ck_assert_uint_le(wasted, WINDOW_REQUESTS_MAX +
                                      REFUSALS * (WINDOW_GROWTH * period + WINDOW_REQUESTS_MIN));
    }
}
END_TEST

START_TEST(short_windows_of_large_replies_waste_few_requests) {
    uint32_t size = WINDOW_REQUESTS_MAX;
    uint32_t wasted = 0;
    for (int i = 0; i < 100; i++) {
        const struct window_result result = {
            .sent = size < 30 ? size : 30, .answered = 2, .reply_bytes = 2 * BUDGET_BYTES};
        wasted += result.sent - result.answered;
        size = window_size_after(size, &result, BUDGET_BYTES);
    }
    ck_assert_uint_le(wasted, 100);
    for (int i = 0; i < 40; i++) {
        size = after_success(size, 10);
    }
    ck_assert_uint_eq(size, WINDOW_REQUESTS_MAX);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_size_follows_the_size_of_replies,
        a_single_large_reply_or_refusal_does_not_shrink_the_window,
        periodic_refusals_waste_a_linear_number_of_requests,
        short_windows_of_large_replies_waste_few_requests,
    };
    return unit_run(unit_suite("window_size", tests, UNIT_COUNT(tests)));
}
