#include "core/replication/path_meter.h"
#include "tests/unit/unit.h"

START_TEST(the_estimate_is_the_rate_times_the_shortest_round_trip) {
    struct path_meter meter = {0};
    path_meter_note_round_trip(&meter, 50);
    path_meter_note_round_trip(&meter, 30);
    path_meter_note_round_trip(&meter, 200);
    path_meter_note_position(&meter, 50000, 1000);
    path_meter_note_position(&meter, 53000, 1001);
    ck_assert_uint_eq(meter.transit_bytes, 0);
    path_meter_note_position(&meter, 54000, 1040);
    ck_assert_uint_eq(meter.transit_bytes, 3000);
    path_meter_note_position(&meter, 54000, 1080);
    ck_assert_uint_eq(meter.transit_bytes, 0);
}
END_TEST

START_TEST(a_queue_on_a_local_link_does_not_count) {
    struct path_meter meter = {0};
    path_meter_note_round_trip(&meter, 0);
    path_meter_note_round_trip(&meter, 30);
    path_meter_note_position(&meter, 0, 1000);
    path_meter_note_position(&meter, 1000, 1000);
    path_meter_note_position(&meter, 4000, 1040);
    ck_assert_uint_eq(meter.transit_bytes, 0);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        the_estimate_is_the_rate_times_the_shortest_round_trip,
        a_queue_on_a_local_link_does_not_count,
    };
    return unit_run(unit_suite("path_meter", tests, UNIT_COUNT(tests)));
}
