#include "core/forwarding/ordering_losses.h"

#include "tests/unit/unit.h"

/* The tables of two workers, and their last ranking. */
struct fixture {
    struct ordering_losses tables[2];
    struct ordering_loss top[ORDERING_REPORTED_MAX];
    int64_t now_ms;
};

static const struct ordering_cost half = {ORDERING_WAITS_MIN / 2, ORDERING_LOST_US_MIN / 2};

static void add(struct fixture *fixture, size_t table, struct ordering_cost cost, int client) {
    struct ordering_loss loss = {.cost = cost};
    snprintf(loss.client.name, sizeof(loss.client.name), "%d", client);
    ordering_losses_add(&fixture->tables[table], &loss, fixture->now_ms);
}

static size_t rank(struct fixture *fixture) {
    struct buffer rows = BUFFER_EMPTY;
    ordering_losses_collect(&fixture->tables[0], fixture->now_ms, &rows);
    ordering_losses_collect(&fixture->tables[1], fixture->now_ms, &rows);
    const size_t count = ordering_losses_rank(buffer_span(&rows), fixture->top);
    buffer_free(&rows);
    return count;
}

START_TEST(trivial_losses_are_hidden_until_they_add_up) {
    struct fixture fixture = {.now_ms = 0};
    ck_assert_uint_eq(rank(&fixture), 0);
    add(&fixture, 0, half, 1);
    add(&fixture, 0, (struct ordering_cost){1, ORDERING_LOST_US_MIN}, 2);
    add(&fixture, 0, (struct ordering_cost){ORDERING_WAITS_MIN, 1}, 3);
    ck_assert_uint_eq(rank(&fixture), 0);
    add(&fixture, 1, half, 1);
    ck_assert_uint_eq(rank(&fixture), 1);
    ck_assert_uint_eq(fixture.top[0].cost.lost_us, ORDERING_LOST_US_MIN);
}
END_TEST

START_TEST(losses_expire_period_by_period) {
    struct fixture fixture = {.now_ms = 0};
    for (int i = 0; i < 3 * ORDERING_PERIODS; i++) {
        fixture.now_ms += ORDERING_PERIOD_MS;
        add(&fixture, 0, half, 1);
    }
    for (uint64_t left = ORDERING_PERIODS; left > 1; left--) {
        ck_assert_uint_eq(rank(&fixture), 1);
        ck_assert_uint_eq(fixture.top[0].cost.lost_us, left * half.lost_us);
        fixture.now_ms += ORDERING_PERIOD_MS;
    }
    ck_assert_uint_eq(rank(&fixture), 0);
    fixture.now_ms *= 2;
    add(&fixture, 0, half, 1);
    ck_assert_uint_eq(rank(&fixture), 0);
}
END_TEST

START_TEST(unique_names_do_not_hide_a_frequent_client) {
    struct fixture fixture = {.now_ms = 0};
    for (int i = 1; i <= 10000; i++) {
        add(&fixture, 0, (struct ordering_cost){4, 4000}, i);
        add(&fixture, 0, (struct ordering_cost){1, 1000}, i > ORDERING_ROWS_MAX ? 0 : i);
    }
    ck_assert_uint_eq(rank(&fixture), 1);
    ck_assert_str_eq(fixture.top[0].client.name, "0");
}
END_TEST

START_TEST(only_the_largest_losses_are_reported) {
    struct fixture fixture = {.now_ms = 0};
    for (uint64_t i = 1; i <= 9; i++) {
        add(&fixture, 0, (struct ordering_cost){i * half.waits, i * half.lost_us}, (int)i);
    }
    ck_assert_uint_eq(rank(&fixture), ORDERING_REPORTED_MAX);
    for (int i = 0; i < ORDERING_REPORTED_MAX; i++) {
        ck_assert_int_eq(fixture.top[i].client.name[0], '9' - i);
    }
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        trivial_losses_are_hidden_until_they_add_up,
        losses_expire_period_by_period,
        unique_names_do_not_hide_a_frequent_client,
        only_the_largest_losses_are_reported,
    };
    return unit_run(unit_suite("ordering_losses", tests, UNIT_COUNT(tests)));
}
