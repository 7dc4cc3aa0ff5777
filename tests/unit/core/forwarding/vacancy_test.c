#include "core/forwarding/vacancy.h"

#include "tests/unit/unit.h"

#define DEPTH 12

/* One direction of a link. */
struct channel {
    enum vacancy_message messages[DEPTH];
    unsigned sent;
    unsigned received;
};

enum end { ENTRY, OTHER };
enum action {
    DELIVER_TO_ENTRY,
    DELIVER_TO_OTHER,
    ASK,
    STEP_VACANT,
    STEP_OCCUPIED,
    TIME_OUT,
    ACTIONS
};

struct world {
    struct vacancy ends[2];
    struct channel to[2];
    unsigned promises;
};

static void transmit(struct channel *channel, enum vacancy_message message) {
    if (message != VACANCY_SILENCE) {
        channel->messages[channel->sent++] = message;
    }
}

/* Takes one action. Returns false if it changes nothing. */
static bool act(struct world *world, enum action action) {
    if (action <= DELIVER_TO_OTHER) {
        struct channel *channel = &world->to[action];
        if (channel->received == channel->sent) {
            return false;
        }
        const enum vacancy_message message = channel->messages[channel->received++];
        world->promises += message == VACANCY_PROMISE;
        transmit(&world->to[!action], vacancy_receive(&world->ends[action], message));
        return true;
    }
    if (action == ASK) {
        transmit(&world->to[OTHER], VACANCY_REQUEST);
        return true;
    }
    struct vacancy *other = &world->ends[OTHER];
    const enum vacancy_state before = other->state;
    const int64_t now_ms = other->revoked_ms + VACANCY_REVOKE_MS - (action != TIME_OUT);
    transmit(&world->to[ENTRY], vacancy_step(other, action == STEP_VACANT, now_ms));
    return other->state != before;
}

/* Checks all schedules of this length. Returns the most promises that any of them has delivered. */
static unsigned explore(const struct world *world, int depth) {
    const struct vacancy *other = &world->ends[OTHER];
    if (world->ends[ENTRY].state == VACANCY_RELIES && other->state != VACANCY_OVERDUE &&
        !vacancy_binds(other)) {
        ck_abort_msg("the entry node relies on a promise that has ended");
    }
    unsigned most = world->promises;
    for (enum action action = 0; depth > 0 && action < ACTIONS; action++) {
        struct world next = *world;
        const unsigned promises = act(&next, action) ? explore(&next, depth - 1) : 0;
        most = promises > most ? promises : most;
    }
    return most;
}

START_TEST(a_promise_binds_for_as_long_as_the_entry_node_relies_on_it) {
    ck_assert_uint_eq(explore(&(struct world){.promises = 0}, DEPTH), 2);
}
END_TEST

START_TEST(an_unanswered_revocation_times_out_and_prevents_new_promises) {
    struct vacancy vacancy = {.state = VACANCY_PROMISED};
    ck_assert_int_eq(vacancy_step(&vacancy, false, 1), VACANCY_REVOKE);
    vacancy_step(&vacancy, false, VACANCY_REVOKE_MS);
    ck_assert(vacancy_binds(&vacancy));
    vacancy_step(&vacancy, false, VACANCY_REVOKE_MS + 1);
    ck_assert(!vacancy_binds(&vacancy));
    vacancy_receive(&vacancy, VACANCY_REQUEST);
    ck_assert_int_eq(vacancy_step(&vacancy, true, VACANCY_REVOKE_MS + 1), VACANCY_SILENCE);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_promise_binds_for_as_long_as_the_entry_node_relies_on_it,
                            an_unanswered_revocation_times_out_and_prevents_new_promises};
    return unit_run(unit_suite("vacancy", tests, UNIT_COUNT(tests)));
}
