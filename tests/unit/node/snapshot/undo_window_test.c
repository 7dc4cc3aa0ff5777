/* Which bases and how much log the undo window keeps. */
#include "node/snapshot/undo_window.h"

#include "base/random.h"
#include "tests/unit/unit.h"

#define SEGMENT_BYTES UINT64_C(100)
#define SEGMENTS 1000
#define BASES_MAX 64
#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)

struct bench {
    struct oplog_segment segments[SEGMENTS];
    struct base list[BASES_MAX];
    struct bases bases;
    struct undo_window window;
};

struct taken {
    int64_t minute;
    uint64_t end;
    uint64_t size_bytes; /* 0: BASE_EMPTY */
};

static void bench_init(struct bench *bench) {
    for (size_t i = 0; i < SEGMENTS; i++) {
        bench->segments[i] = (struct oplog_segment){.first = i * SEGMENT_BYTES};
    }
    bench->bases = (struct bases){.list = bench->list};
    bench->window = (struct undo_window){.window_ms = HOUR_MS,
                                         .bytes_max = UINT64_MAX,
                                         .segments = bench->segments,
                                         .segments_count = SEGMENTS};
}

/* The snapshot becomes the last one, and its time is now. */
static void take(struct bench *bench, struct taken taken) {
    struct bases *bases = &bench->bases;
    ck_assert_uint_lt(bases->count, BASES_MAX);
    if (bases->count > 0 && bases->list[bases->count - 1].place == BASE_LAST) {
        bases->list[bases->count - 1].place = BASE_KEPT;
    }
    bases->list[bases->count++] = (struct base){
        .place = taken.size_bytes == 0 ? BASE_EMPTY : BASE_LAST,
        .end = taken.end,
        .end_ms = taken.minute * MINUTE_MS,
        .size_bytes = taken.size_bytes,
    };
    bench->window.now_ms = taken.minute * MINUTE_MS;
    bench->window.needed = taken.end;
}

static void bench_begin(struct bench *bench, const struct taken *taken, size_t count) {
    bench_init(bench);
    for (size_t i = 0; i < count; i++) {
        take(bench, taken[i]);
    }
}

/* `minutes`: of the bases that stay. */
static struct undo_kept expect_fit(struct bench *bench, const char *minutes) {
    struct undo_kept kept = undo_window_fit(&bench->window, &bench->bases);
    struct buffer text = BUFFER_EMPTY;
    for (size_t i = 0; i < bench->bases.count; i++) {
        buffer_format(&text, "%s%d", i == 0 ? "" : " ", (int)(bench->list[i].end_ms / MINUTE_MS));
    }
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, minutes);
    buffer_free(&text);
    return kept;
}

/* Each snapshot is smaller than the log before it. */
static const struct taken busy[] = {
    {0, 0, 0}, {30, 1050, 500}, {40, 2050, 500}, {50, 3050, 500}, {100, 4050, 500}};
/* Each snapshot is larger than all of the log. */
static const struct taken large[] = {
    {0, 100, 5000}, {20, 200, 5000}, {40, 300, 5000}, {60, 400, 5000}};

START_TEST(the_newest_base_that_is_as_old_as_the_window_is_the_first) {
    struct bench bench;
    bench_begin(&bench, busy, UNIT_COUNT(busy));
    bench.window.now_ms -= 1;
    expect_fit(&bench, "30 40 50 100");
    bench.window.now_ms += 1;
    struct undo_kept kept = expect_fit(&bench, "40 50 100");
    ck_assert_uint_eq(kept.log_from, 2050);
    ck_assert_uint_eq(kept.log_bytes, 2000);
    ck_assert(!kept.is_cut_short);
    bench.window.now_ms += HOUR_MS;
    kept = expect_fit(&bench, "100");
    ck_assert_uint_eq(kept.log_from, 4050);
    ck_assert_uint_eq(kept.log_bytes, 0);
}
END_TEST

START_TEST(a_base_from_before_the_other_sites_offset_stays_within_the_limit) {
    struct bench bench;
    bench_begin(&bench, busy, UNIT_COUNT(busy));
    bench.window.window_ms = 0;
    bench.window.may_rewind = true;
    expect_fit(&bench, "0 30 40 50 100");
    bench.window.fork_min = 2050;
    ck_assert_uint_eq(expect_fit(&bench, "30 40 50 100").log_from, 1050);
    bench.window.bytes_max = 0;
    ck_assert(expect_fit(&bench, "100").is_cut_short);
}
END_TEST

START_TEST(a_window_of_0_keeps_nothing_even_if_the_clock_went_back) {
    struct bench bench;
    bench_begin(&bench, busy, UNIT_COUNT(busy));
    bench.window.window_ms = 0;
    bench.window.now_ms = 0;
    struct undo_kept kept = expect_fit(&bench, "100");
    ck_assert_uint_eq(kept.log_from, 4050);
    ck_assert(!kept.is_cut_short);
}
END_TEST

START_TEST(log_that_a_replica_needs_costs_the_window_nothing) {
    struct bench bench;
    bench_begin(&bench, busy, UNIT_COUNT(busy));
    bench.window.needed = 1500;
    bench.window.bytes_max = 1000;
    ck_assert_uint_eq(undo_window_held(&bench.window, &bench.bases), 1500 + 3 * 500);
    struct undo_kept kept = expect_fit(&bench, "40 50 100");
    ck_assert_uint_eq(kept.log_from, 1500);
    ck_assert_uint_eq(kept.log_bytes, 0);
}
END_TEST

START_TEST(a_large_snapshot_each_minute_leaves_five_earlier_ones_at_most) {
    struct bench bench;
    bench_init(&bench);
    for (int64_t minute = 0; minute < 300; minute++) {
        take(&bench, (struct taken){minute, (uint64_t)minute * 10, 5000});
        undo_window_fit(&bench.window, &bench.bases);
        ck_assert_uint_le(bench.bases.count, 6);
        ck_assert_int_le(bench.list[0].end_ms, minute < 60 ? 0 : (minute - 60) * MINUTE_MS);
    }
    expect_fit(&bench, "225 240 255 270 285 299");
}
END_TEST

START_TEST(large_snapshots_in_the_middle_go_before_the_window_gets_shorter) {
    struct bench bench;
    bench_begin(&bench, large, UNIT_COUNT(large));
    bench.window.bytes_max = 3 * 5000 + 300;
    expect_fit(&bench, "0 20 40 60");
    bench.window.bytes_max -= 1;
    ck_assert(!expect_fit(&bench, "0 60").is_cut_short);
}
END_TEST

START_TEST(the_oldest_bases_go_until_the_rest_fits) {
    struct bench bench;
    bench_begin(&bench, large, UNIT_COUNT(large));
    bench.window.bytes_max = 5000 + 299;
    ck_assert(expect_fit(&bench, "20 60").is_cut_short);
    bench.window.bytes_max = 0;
    struct undo_kept kept = expect_fit(&bench, "60");
    ck_assert(kept.is_cut_short);
    ck_assert_uint_eq(kept.log_from, 400);
}
END_TEST

START_TEST(a_reader_keeps_all_bases_unless_room_is_short) {
    struct bench bench;
    bench_begin(&bench, large, UNIT_COUNT(large));
    bench.window.window_ms = 0;
    bench.window.keeps_all = true;
    ck_assert_uint_eq(expect_fit(&bench, "0 20 40 60").log_from, 100);
    bench.window.bytes_max = 0;
    expect_fit(&bench, "60");
}
END_TEST

START_TEST(whatever_the_bases_are_the_limit_holds_and_each_has_its_log) {
    struct random random;
    random_seed(&random, 1);
    for (int round = 0; round < 2000; round++) {
        struct bench bench;
        struct taken taken = {0};
        bench_init(&bench);
        for (uint64_t left = 1 + random_below(&random, 12); left > 0; left--) {
            taken.minute += (int64_t)random_below(&random, 25);
            taken.end += random_below(&random, 1000);
            taken.size_bytes = 1 + random_below(&random, 1500);
            take(&bench, taken);
        }
        bench.window.needed -= random_below(&random, taken.end / 2 + 1);
        bench.window.bytes_max = random_below(&random, 8000);
        struct undo_kept kept = undo_window_fit(&bench.window, &bench.bases);
        uint64_t bytes = kept.log_bytes;
        for (size_t i = 0; i + 1 < bench.bases.count; i++) {
            bytes += bench.list[i].size_bytes;
        }
        ck_assert_uint_le(bytes, bench.window.bytes_max);
        ck_assert_uint_le(kept.log_from, bench.list[0].end);
        ck_assert_uint_le(kept.log_from, bench.window.needed);
        ck_assert_int_eq(bench.list[bench.bases.count - 1].place, BASE_LAST);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_newest_base_that_is_as_old_as_the_window_is_the_first,
        a_base_from_before_the_other_sites_offset_stays_within_the_limit,
        a_window_of_0_keeps_nothing_even_if_the_clock_went_back,
        log_that_a_replica_needs_costs_the_window_nothing,
        a_large_snapshot_each_minute_leaves_five_earlier_ones_at_most,
        large_snapshots_in_the_middle_go_before_the_window_gets_shorter,
        the_oldest_bases_go_until_the_rest_fits,
        a_reader_keeps_all_bases_unless_room_is_short,
        whatever_the_bases_are_the_limit_holds_and_each_has_its_log,
    };
    return unit_run(unit_suite("undo_window", tests, UNIT_COUNT(tests)));
}
