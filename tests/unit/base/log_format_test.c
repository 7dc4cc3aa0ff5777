#include "base/log_format.h"

#include "tests/unit/unit.h"

#include <time.h>

static char bytes[256];

static const char *line_of(enum log_format format, enum log_timestamp timestamp,
                           const char *message) {
    struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
    const struct log_header header = {.format = format,
                                      .timestamp = timestamp,
                                      .level = LOG_VERBOSE,
                                      .role = 'S',
                                      .pid = 7,
                                      .utc_offset_seconds = -12600,
                                      .wall_ms = 1709251200005};
    log_format_line(&text, &header, span_of_string(message));
    return bytes;
}

START_TEST(lines_have_the_fields_of_valkey) {
    ck_assert_str_eq(line_of(LOG_FORMAT_LEGACY, LOG_TIMESTAMP_LEGACY, "a \"b\""),
                     "7:S 29 Feb 2024 20:30:00.005 - a \"b\"\n");
    ck_assert_str_eq(line_of(LOG_FORMAT_LOGFMT, LOG_TIMESTAMP_ISO8601, "a \"b\"\\"),
                     "pid=7 role=replica timestamp=\"2024-02-29T20:30:00.005-03:30\" level=info "
                     "message=\"a 'b'\\\\\"\n");
    ck_assert_str_eq(line_of(LOG_FORMAT_JSON, LOG_TIMESTAMP_MILLISECONDS, "a"),
                     "{\"pid\":7,\"role\":\"replica\",\"timestamp\":\"1709251200005\","
                     "\"level\":\"info\",\"message\":\"a\"}\n");
}
END_TEST

START_TEST(json_stays_valid_with_any_bytes_and_when_truncated) {
    line_of(LOG_FORMAT_JSON, LOG_TIMESTAMP_LEGACY, "\"\\\n\xc2\x9b\xc3\xa9\xff\xe2\x82");
    ck_assert_ptr_nonnull(
        strstr(bytes, ":\"\\\"\\\\\\u000a\\u009b\xc3\xa9\\\\xff\\\\xe2\\\\x82\"}\n"));
    char message[128] = "";
    memset(message, 1, sizeof(message) - 1);
    for (size_t i = 0; i < 6; i++) {
        message[i] = 'x';
        line_of(LOG_FORMAT_JSON, LOG_TIMESTAMP_LEGACY, message);
        ck_assert_ptr_nonnull(strstr(bytes, "\\u0001\"}\n"));
    }
}
END_TEST

START_TEST(dates_agree_with_the_c_library) {
    for (time_t seconds = 0; seconds < 4400000000; seconds += 1000003) {
        struct fixed_text text = {.bytes = bytes, .capacity = sizeof(bytes)};
        struct tm parts;
        char expected[32];
        (void)strftime(expected, sizeof(expected), "%d %b %Y %H:%M:%S.000",
                       gmtime_r(&seconds, &parts));
        log_format_time(&text, &(struct log_header){.wall_ms = seconds * 1000});
        ck_assert_str_eq(bytes, expected);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        lines_have_the_fields_of_valkey,
        json_stays_valid_with_any_bytes_and_when_truncated,
        dates_agree_with_the_c_library,
    };
    return unit_run(unit_suite("log_format", tests, UNIT_COUNT(tests)));
}
