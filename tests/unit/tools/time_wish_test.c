#include "tools/time_wish.h"

#include "tests/unit/unit.h"

/* 2026-12-26 10:42:05.250 UTC. */
#define NOW_MS INT64_C(1798281725250)
#define HOUR_MS INT64_C(3600000)
/* Central Europe, without a need for the system's files. */
#define ZONE "CET-1CEST,M3.5.0,M10.5.0/3"
/* 2026-10-25 01:00 UTC, when its clocks went from 03:00 to 02:00. */
#define AUTUMN_MS INT64_C(1792890000000)

static int64_t read_at(const char *text, int64_t now_ms) {
    int64_t time_ms;
    setenv("TZ", ZONE, 1);
    const char *problem = time_wish_read(span_of_string(text), now_ms, &time_ms);
    ck_assert_msg(problem == NULL, "\"%s\" %s", text, problem);
    return time_ms;
}

static void expect_problem(const char *text, int64_t now_ms, const char *words) {
    int64_t time_ms;
    setenv("TZ", ZONE, 1);
    const char *problem = time_wish_read(span_of_string(text), now_ms, &time_ms);
    ck_assert_msg(problem != NULL && strstr(problem, words) != NULL, "\"%s\" %s", text,
                  problem == NULL ? "is taken" : problem);
}

START_TEST(each_form_is_read) {
    static const struct {
        const char *text;
        int64_t ago_ms;
    } cases[] = {
        {"11:42", 5250},
        {"11:42:05", 250},
        {"11:42:05.25", 0},
        {"11:42:05.251", 24 * HOUR_MS - 1},
        {"9:42:05.250999", 2 * HOUR_MS},
        {"10:42:05Z", 250},
        {"23:42:05 -12:00", 23 * HOUR_MS + 250},
        {"2026-12-26 11:42:05", 250},
        {"2026-12-26T10:42:05.250Z", 0},
        {"2026-12-26 10:42 UTC", 5250},
        {"2026-12-26 16:12:05+05:30", 250},
        {" 2026-12-26 09:42:05 -0100\r\n", 250},
        {"2026-07-26 12:42:05.250", 153 * 24 * HOUR_MS},
        {"@1798281725", 250},
        {"@1798281725.2", 50},
        {"90s ago", 90000},
        {"10m ago", 600000},
        {"2h ago", 2 * HOUR_MS},
        {"1d ago", 24 * HOUR_MS},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        ck_assert_msg(NOW_MS - read_at(cases[i].text, NOW_MS) == cases[i].ago_ms, "%s",
                      cases[i].text);
    }
}
END_TEST

START_TEST(other_text_is_refused) {
    static const char *const texts[] = {
        "",     "10",        "24:00",   "10:60",   "10:42:60",         "10:42:05.",
        "10:4", "10:42 CET", "10:42+1", "@",       "2026-02-29 10:00", "2026-12-26",
        "@1x",  "10 ago",    "10m",     "-1s ago", "2026-00-10 10:00", "@1798281725250",
    };
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        expect_problem(texts[i], NOW_MS, "is not a valid time");
    }
    expect_problem("@1798281726", NOW_MS, "future");
    expect_problem("99999999999d ago", NOW_MS, "before 1970");
}
END_TEST

START_TEST(a_local_time_that_summer_time_doubles_or_skips_needs_its_offset) {
    expect_problem("2026-03-29 02:30", NOW_MS, "was skipped");
    expect_problem("2026-10-25 02:30", NOW_MS, "occurred twice");
    expect_problem("02:50", AUTUMN_MS, "occurred twice");
    ck_assert_int_eq(read_at("2026-10-25 02:00+01:00", NOW_MS), AUTUMN_MS);
    ck_assert_int_eq(read_at("2026-10-25 03:00", NOW_MS), AUTUMN_MS + HOUR_MS);
    ck_assert_int_eq(read_at("01:00", AUTUMN_MS), AUTUMN_MS - 2 * HOUR_MS);
    ck_assert_int_eq(read_at("03:00", AUTUMN_MS), AUTUMN_MS - 24 * HOUR_MS);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_form_is_read,
        other_text_is_refused,
        a_local_time_that_summer_time_doubles_or_skips_needs_its_offset,
    };
    return unit_run(unit_suite("time_wish", tests, UNIT_COUNT(tests)));
}
