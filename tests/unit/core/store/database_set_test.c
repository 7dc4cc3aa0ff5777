#include "core/store/database_set.h"

#include "tests/unit/unit.h"

/* Parses one argument. */
static bool parse(struct database_set *set, const char *text) {
    const struct span argument = span_of_string(text);
    return database_set_parse(set, &argument, 1);
}

START_TEST(sets_survive_their_text_and_byte_forms) {
    const struct {
        const char *input;
        const char *output;
        uint32_t threshold;
    } cases[] = {
        {"NONE", "none", 0},
        {"0", "0", 1},
        {"1", "1", 0},
        {"2 1, 0", "0-2", 3},
        {"7-8,3-4,15-40,20", "3-4,7-8,15-40", 0},
        {"65535,0", "0,65535", 0},
        {"0-65535", "0-65535", 65536},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct database_set set;
        struct database_set read;
        struct buffer out = BUFFER_EMPTY;
        ck_assert(parse(&set, cases[i].input));
        ck_assert_uint_eq(database_set_threshold(&set), cases[i].threshold);
        ck_assert(!database_set_has(&set, UINT32_MAX));
        database_set_write(&set, &out);
        struct span bytes = span_of(out.bytes, out.length - 1);
        ck_assert(!database_set_read(&bytes, &read));
        bytes = buffer_span(&out);
        ck_assert(database_set_read(&bytes, &read) && bytes.length == 0);
        ck_assert_mem_eq(&read, &set, sizeof(set));
        out.length = 0;
        database_set_format(&read, &out);
        buffer_append_byte(&out, '\0');
        ck_assert_str_eq(out.bytes, cases[i].output);
        buffer_free(&out);
    }
}
END_TEST

START_TEST(invalid_forms_are_rejected) {
    const char *const texts[] = {"",     ",",     "-1",    "1-",     "2-1",
                                 "0--1", "1-2-3", "65536", "none,1", "x"};
    struct database_set set;
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        ck_assert_msg(!parse(&set, texts[i]), "%s", texts[i]);
    }
    struct span padded = span_of("\x02\x00\x01\x00", 4);
    ck_assert(!database_set_read(&padded, &set));
    char oversized[sizeof(set.bits) + 3] = {0x01, 0x20};
    oversized[sizeof(oversized) - 1] = 1;
    struct span bytes = span_of(oversized, sizeof(oversized));
    ck_assert(!database_set_read(&bytes, &set));
}
END_TEST

int main(void) {
    const TTest *tests[] = {sets_survive_their_text_and_byte_forms, invalid_forms_are_rejected};
    return unit_run(unit_suite("database_set", tests, UNIT_COUNT(tests)));
}
