#include "core/commands/wait.h"

#include "core/commands/command.h"
#include "tests/unit/unit.h"

#define COUNT 2
#define NOW_MS 1000

static const struct command row = {.name = "wait", .flags = COMMAND_BLOCKING};

static struct call call_of(const struct span *args, struct reply *reply,
                           struct call_waiting *waiting) {
    return (struct call){.command = &row,
                         .args = args,
                         .args_count = COUNT,
                         .reply = reply,
                         .now_ms = NOW_MS,
                         .waiting = waiting};
}

static void expect_reply(struct reply *reply, const char *wanted) {
    buffer_append_byte(&reply->buffer, '\0');
    ck_assert_str_eq(reply->buffer.bytes, wanted);
    reply_clear(reply);
}

/* Each as redis-server 7.2 takes it. */
START_TEST(timeouts_are_seconds_with_a_fraction_rounded_up_to_milliseconds) {
    static const char negative[] = "-ERR timeout is negative\r\n";
    static const char late[] = "-ERR timeout is out of range\r\n";
    static const char invalid[] = "-ERR timeout is not a float or out of range\r\n";
    static const struct {
        const char *text;
        int64_t wanted_ms;
        const char *error;
    } cases[] = {
        {"0", 0, NULL},
        {"1", 1000, NULL},
        {"0.0015", 2, NULL},
        {"0.0000001", 1, NULL},
        {"-0.0001", 0, NULL},
        {"1e3", 1000000, NULL},
        {"0x10", 16000, NULL},
        {"9223372036854774.807", INT64_MAX - NOW_MS, NULL},
        {"9223372036854774.808", 0, late},
        {"9223372036854776", 0, late},
        {"1e400", 0, late},
        {"inf", 0, late},
        {"-1", 0, negative},
        {"-inf", 0, negative},
        {"", 0, invalid},
        {" 1", 0, invalid},
        {"1 ", 0, invalid},
        {"1e", 0, invalid},
        {"nan", 0, invalid},
        {"abc", 0, invalid},
    };
    struct reply reply;
    reply_init(&reply, 2);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct span args[COUNT] = {span_of_string("wait"), span_of_string(cases[i].text)};
        struct call call = call_of(args, &reply, NULL);
        int64_t timeout_ms = 0;
        ck_assert(call_timeout_seconds(&call, 1, &timeout_ms) == (cases[i].error == NULL));
        ck_assert_int_eq(timeout_ms, cases[i].wanted_ms);
        expect_reply(&reply, cases[i].error == NULL ? "" : cases[i].error);
    }
    reply_free(&reply);
}
END_TEST

START_TEST(timeouts_in_milliseconds_are_whole_numbers) {
    static const char late[] = "-ERR timeout is out of range\r\n";
    static const char invalid[] = "-ERR timeout is not an integer or out of range\r\n";
    static const struct {
        const char *text;
        int64_t wanted_ms;
        const char *error;
    } cases[] = {
        {"0", 0, NULL},
        {"9223372036854774807", INT64_MAX - NOW_MS, NULL},
        {"9223372036854774808", 0, late},
        {"9223372036854775808", 0, invalid},
        {"1.5", 0, invalid},
        {"-1", 0, "-ERR timeout is negative\r\n"},
    };
    struct reply reply;
    reply_init(&reply, 2);
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct span args[COUNT] = {span_of_string("wait"), span_of_string(cases[i].text)};
        struct call call = call_of(args, &reply, NULL);
        int64_t timeout_ms = 0;
        ck_assert(call_timeout_ms(&call, 1, &timeout_ms) == (cases[i].error == NULL));
        ck_assert_int_eq(timeout_ms, cases[i].wanted_ms);
        expect_reply(&reply, cases[i].error == NULL ? "" : cases[i].error);
    }
    reply_free(&reply);
}
END_TEST

START_TEST(a_command_that_may_not_wait_answers_as_if_its_time_were_over) {
    struct span args[COUNT] = {span_of_string("wait"), span_of_string("key")};
    const struct call_wait wait = {.type = VALUE_STRING, .first_key = 1, .keys_count = 1};
    struct reply reply;
    reply_init(&reply, 2);
    struct call call = call_of(args, &reply, NULL);
    ck_assert(!call_may_wait(&call));
    ck_assert(call_looks_at(&call, 1));
    call_wait(&call, &wait);
    expect_reply(&reply, "*-1\r\n");
    struct call_waiting waiting = {.note = BUFFER_EMPTY};
    call = call_of(args, &reply, &waiting);
    call_wait(&call, &wait);
    ck_assert(waiting.is_wanted);
    expect_reply(&reply, "");
    reply_free(&reply);
}
END_TEST

START_TEST(a_later_run_looks_at_the_ready_key_only) {
    struct call_waiting waiting = {.ready_key = 2};
    struct call call = call_of(NULL, NULL, &waiting);
    ck_assert(!call_looks_at(&call, 1));
    ck_assert(call_looks_at(&call, 2));
    waiting.ready_key = 0;
    ck_assert(call_looks_at(&call, 1));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        timeouts_are_seconds_with_a_fraction_rounded_up_to_milliseconds,
        timeouts_in_milliseconds_are_whole_numbers,
        a_command_that_may_not_wait_answers_as_if_its_time_were_over,
        a_later_run_looks_at_the_ready_key_only,
    };
    return unit_run(unit_suite("wait", tests, UNIT_COUNT(tests)));
}
