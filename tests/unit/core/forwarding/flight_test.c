#include "core/forwarding/flight.h"

#include "tests/unit/unit.h"

#define TIMEOUT_MS INT64_C(1000)
#define REQUESTS 70

START_TEST(replies_answer_preludes_first_and_nothing_behind_a_refusal) {
    struct flight flight = {.requests = 0};
    flight_add_prelude(&flight);
    for (int i = 0; i < 3; i++) {
        flight_add(&flight, true);
    }
    ck_assert_int_eq(flight_take(&flight, FLIGHT_NOT_REFUSED), FLIGHT_ANSWERS_PRELUDE);
    ck_assert_int_eq(flight_take(&flight, FLIGHT_NOT_REFUSED), FLIGHT_ANSWERS);
    ck_assert_int_eq(flight_take(&flight, FLIGHT_ASK), FLIGHT_IS_REFUSED);
    ck_assert(!flight_has_landed(&flight));
    ck_assert_int_eq(flight_take(&flight, FLIGHT_NOT_REFUSED), FLIGHT_IS_REFUSED);
    ck_assert(flight_has_landed(&flight));
    ck_assert_int_eq(flight.refusal, FLIGHT_ASK);
}
END_TEST

START_TEST(a_lost_flight_is_sent_again_unless_an_unanswered_write_may_have_run) {
    for (uint32_t write = 0; write < REQUESTS; write++) {
        for (uint32_t answered = 0; answered < REQUESTS; answered++) {
            struct flight flight = {.requests = 0};
            for (uint32_t i = 0; i < REQUESTS; i++) {
                flight_add(&flight, i == write);
            }
            for (uint32_t i = 0; i < answered; i++) {
                flight_take(&flight, FLIGHT_NOT_REFUSED);
            }
            ck_assert_int_eq(flight_is_writing(&flight), write == answered);
            struct flight refused = flight;
            flight_take(&refused, FLIGHT_NOT_HERE);
            ck_assert(flight_lose(&refused));
            ck_assert_int_eq(flight_lose(&flight), write < answered);
            ck_assert(flight_has_landed(&flight));
        }
    }
}
END_TEST

/* Returns the pause of a new request whose first try fails at this time. */
static int64_t first_pause_ms(struct outage *of_node, int64_t now_ms) {
    return flight_pause_ms(&(struct flight_failure){.of_request = &(struct outage){.since_ms = 0},
                                                    .of_node = of_node,
                                                    .now_ms = now_ms,
                                                    .timeout_ms = TIMEOUT_MS});
}

START_TEST(one_request_waits_for_the_timeout_and_later_ones_give_up_at_once) {
    struct outage of_node = {.since_ms = 0};
    struct flight_failure failure = {.of_request = &(struct outage){.since_ms = 0},
                                     .of_node = &of_node,
                                     .now_ms = 1,
                                     .timeout_ms = TIMEOUT_MS};
    int64_t last_ms = FLIGHT_PAUSE_MS_MIN;
    for (int64_t pause_ms; (pause_ms = flight_pause_ms(&failure)) != FLIGHT_GIVE_UP;) {
        ck_assert_int_ge(pause_ms, last_ms);
        failure.now_ms += last_ms = pause_ms;
    }
    ck_assert_int_eq(last_ms, FLIGHT_PAUSE_MS_MAX);
    ck_assert_int_gt(failure.now_ms, TIMEOUT_MS);
    ck_assert_int_le(failure.now_ms, TIMEOUT_MS + FLIGHT_PAUSE_MS_MAX);
    for (int64_t i = 1; i <= 4; i++) {
        ck_assert_int_eq(first_pause_ms(&of_node, failure.now_ms + i * TIMEOUT_MS), FLIGHT_GIVE_UP);
    }
    ck_assert_int_eq(first_pause_ms(&of_node, 10 * TIMEOUT_MS), FLIGHT_PAUSE_MS_MIN);
}
END_TEST

START_TEST(short_failures_of_a_node_do_not_add_up) {
    struct outage of_node = {.since_ms = 0};
    for (int64_t now_ms = 1; now_ms < 10 * TIMEOUT_MS; now_ms += TIMEOUT_MS / 2) {
        ck_assert_int_eq(first_pause_ms(&of_node, now_ms), FLIGHT_PAUSE_MS_MIN);
    }
}
END_TEST

START_TEST(an_ask_expires_if_the_slot_has_left_or_may_have_returned) {
    struct flight_owner last = {.config_epoch = 1, .shard = 0};
    struct flight_owner owner = last;
    ck_assert(flight_note_owner(&last, owner));
    owner.config_epoch++;
    ck_assert(!flight_note_owner(&last, owner));
    ck_assert(flight_note_owner(&last, owner));
    owner.shard++;
    ck_assert(!flight_note_owner(&last, owner));
    ck_assert(flight_note_owner(&last, owner));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        replies_answer_preludes_first_and_nothing_behind_a_refusal,
        a_lost_flight_is_sent_again_unless_an_unanswered_write_may_have_run,
        one_request_waits_for_the_timeout_and_later_ones_give_up_at_once,
        short_failures_of_a_node_do_not_add_up,
        an_ask_expires_if_the_slot_has_left_or_may_have_returned,
    };
    return unit_run(unit_suite("flight", tests, UNIT_COUNT(tests)));
}
