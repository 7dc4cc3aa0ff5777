#include "core/transactions/resolution.h"

#include "base/bytes.h"
#include "tests/unit/unit.h"

/* The bytes of a string literal, zeros included. */
#define BYTES(literal) span_of((literal), sizeof(literal) - 1)

#define OWN "own-shard-0123456789"
#define FIRST "first-shard-01234567"
#define SECOND "second-shard-0123456"
#define GONE "gone-shard-012345678"
#define GROUP "group-01234567890123"
#define TENURE GROUP "\1\0\0\0\0\0\0\0"
/* An id whose epoch is far above that of the topology. */
#define ID(shard, digit) shard "an epochholder " digit "\5\0"
#define PART BYTES("the time\0\0\0\0\1\0\5\0commands")
#define DECISION(shards) BYTES("the time" shards)

struct scene {
    struct buffer listed;
    struct resolution round;
};

static uint64_t epoch_of(const void *context, const unsigned char *shard) {
    (void)context;
    return memcmp(shard, GONE, PROMISE_SHARD_BYTES) != 0;
}

static void list(struct scene *scene, const char *name, struct span value) {
    char entry[STEP_ENTRY_BYTES] = {0};
    memcpy(entry, name, PROMISE_NAME_BYTES);
    bytes_store_u64(entry + PROMISE_NAME_BYTES + sizeof(uint16_t), value.length);
    buffer_append(&scene->listed, entry, sizeof(entry));
    buffer_append_span(&scene->listed, value);
}

static void begin(struct scene *scene, size_t questions_count) {
    const struct step_topology topology = {.group = (const unsigned char *)GROUP,
                                           .epoch_of = epoch_of};
    resolution_begin(&scene->round, buffer_span(&scene->listed), &topology);
    ck_assert_uint_eq(scene->round.questions_count, questions_count);
}

static void answer(struct scene *scene, size_t index, struct span bytes) {
    resolution_take_answer(&scene->round, index, bytes);
    resolution_take_kept(&scene->round, index);
}

static void expect_action(struct scene *scene, enum step step, const char *id) {
    struct resolution_action action;
    ck_assert(resolution_next(&scene->round, &action));
    ck_assert_int_eq(action.step, step);
    ck_assert(span_equal(action.id, span_of(id, PROMISE_ID_BYTES)));
    ck_assert(step == STEP_FORGET || span_equal(action.part.commands, BYTES("commands")));
}

static void expect_no_action(struct scene *scene) {
    struct resolution_action action;
    ck_assert(!resolution_next(&scene->round, &action));
}

/* Checks that no action is left, and frees the round. */
static void end(struct scene *scene) {
    expect_no_action(scene);
    resolution_end(&scene->round);
    buffer_free(&scene->listed);
}

START_TEST(each_part_ends_once_as_soon_as_its_verdict_is_kept) {
    struct scene scene = {.listed = BUFFER_EMPTY};
    list(&scene, "p" ID(FIRST, "1"), PART);
    list(&scene, "p" ID(SECOND, "2"), PART);
    list(&scene, "p" ID(FIRST, "3"), PART);
    begin(&scene, 2);
    ck_assert(span_equal(buffer_span(&scene.round.questions[0].request),
                         BYTES(ID(FIRST, "1") ID(FIRST, "3") TENURE)));
    resolution_take_answer(&scene.round, 0, BYTES("?c"));
    expect_no_action(&scene);
    resolution_take_kept(&scene.round, 0);
    expect_action(&scene, STEP_COMMIT, ID(FIRST, "3"));
    answer(&scene, 1, BYTES("a"));
    expect_action(&scene, STEP_ABORT, ID(SECOND, "2"));
    end(&scene);
}
END_TEST

START_TEST(a_decision_stays_until_all_of_its_shards_omit_its_part) {
    struct scene scene = {.listed = BUFFER_EMPTY};
    list(&scene, "d" ID(OWN, "1"), DECISION(FIRST SECOND));
    list(&scene, "d" ID(OWN, "2"), DECISION(FIRST SECOND));
    begin(&scene, 2);
    answer(&scene, 0, BYTES(ID(OWN, "9") ID(OWN, "8") ID(OWN, "1")));
    expect_no_action(&scene);
    answer(&scene, 1, BYTES(""));
    expect_action(&scene, STEP_FORGET, ID(OWN, "2"));
    end(&scene);
}
END_TEST

START_TEST(a_shard_that_has_left_has_no_records_in_any_epoch) {
    struct scene scene = {.listed = BUFFER_EMPTY};
    list(&scene, "p" ID(GONE, "1"), PART);
    list(&scene, "d" ID(OWN, "2"), DECISION(GONE));
    begin(&scene, 0);
    expect_action(&scene, STEP_ABORT, ID(GONE, "1"));
    expect_action(&scene, STEP_FORGET, ID(OWN, "2"));
    end(&scene);
}
END_TEST

START_TEST(malformed_records_and_answers_end_nothing) {
    struct scene scene = {.listed = BUFFER_EMPTY};
    list(&scene, "x" ID(GONE, "1"), PART);
    list(&scene, "p" ID(GONE, "2"), BYTES("short"));
    list(&scene, "d" ID(OWN, "3"), DECISION("short"));
    list(&scene, "p" ID(FIRST, "4"), PART);
    list(&scene, "d" ID(OWN, "5"), DECISION(FIRST));
    begin(&scene, 1);
    answer(&scene, 0, BYTES(""));
    answer(&scene, 0, BYTES("c and half an id"));
    end(&scene);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_part_ends_once_as_soon_as_its_verdict_is_kept,
        a_decision_stays_until_all_of_its_shards_omit_its_part,
        a_shard_that_has_left_has_no_records_in_any_epoch,
        malformed_records_and_answers_end_nothing,
    };
    return unit_run(unit_suite("resolution", tests, UNIT_COUNT(tests)));
}
