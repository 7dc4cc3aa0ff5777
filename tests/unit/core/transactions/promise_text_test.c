#include "core/transactions/promise_text.h"

#include "tests/unit/unit.h"

/* The bytes of a string literal, zeros included. */
#define BYTES(literal) span_of((literal), sizeof(literal) - 1)

#define ID_TEXT "transaction=0aff0001-7-42"
#define SHOWN_BYTES 120

/* Checks the text, and frees it. */
static void expect_text(struct buffer *text, const char *expected) {
    buffer_append_byte(text, '\0');
    ck_assert_str_eq(text->bytes, expected);
    buffer_free(text);
}

/* The text of a record. A record that has no valid form must give none. */
static struct buffer text_of(enum record_kind kind, const struct buffer *value) {
    const struct promise_id id = {.shard = {0x0a, 0xff, 0, 1, 2}, .epoch = 7, .holder = 42};
    const struct span bytes = value == NULL ? BYTES("") : buffer_span(value);
    char name[PROMISE_NAME_BYTES];
    struct buffer text = BUFFER_EMPTY;
    const bool is_valid =
        promise_record_format(promise_name(kind, &id, name), value == NULL ? NULL : &bytes, &text);
    ck_assert(is_valid == (text.length != 0));
    return text;
}

static void expect_record(enum record_kind kind, const struct buffer *value, const char *expected) {
    struct buffer text = text_of(kind, value);
    expect_text(&text, expected);
}

START_TEST(slots_in_a_row_are_one_range) {
    struct buffer text = BUFFER_EMPTY;
    promise_slots_format(BYTES("\0\0\2\0\3\0\4\0\6\0\xfe\x3f\xff\x3f"), &text);
    expect_text(&text, "0,2-4,6,16382-16383");
}
END_TEST

START_TEST(a_deleted_record_shows_its_kind_and_its_transaction) {
    expect_record(RECORD_PART, NULL, " kind=part " ID_TEXT);
    expect_record(RECORD_PIN, NULL, " kind=pin " ID_TEXT);
    expect_record(RECORD_DECISION, NULL, " kind=decision " ID_TEXT);
}
END_TEST

START_TEST(a_part_shows_its_fields_and_quotes_its_commands) {
    struct buffer value = BUFFER_EMPTY;
    promise_part_write(&(struct promise_part){.time_ms = 9, .database = 3, .slots = BYTES("\5\0")},
                       &value);
    buffer_append_string(&value, "*1\r\n");
    expect_record(RECORD_PART, &value,
                  " kind=part " ID_TEXT " time_ms=9 database=3 slots=5 commands=\"*1\\r\\n\"");
    buffer_free(&value);
}
END_TEST

START_TEST(long_commands_are_cut_and_their_size_is_shown) {
    struct buffer value = BUFFER_EMPTY;
    promise_part_write(&(struct promise_part){.slots = BYTES("\5\0")}, &value);
    for (size_t length = 1; length <= SHOWN_BYTES + 1; length++) {
        buffer_append_byte(&value, length <= SHOWN_BYTES ? 'x' : 'Z');
        struct buffer text = text_of(RECORD_PART, &value);
        buffer_append_byte(&text, '\0');
        ck_assert((strstr(text.bytes, "...(") != NULL) == (length > SHOWN_BYTES));
        ck_assert((strstr(text.bytes, "...(121 bytes)") != NULL) == (length > SHOWN_BYTES));
        ck_assert_ptr_null(strchr(text.bytes, 'Z'));
        buffer_free(&text);
    }
    buffer_free(&value);
}
END_TEST

START_TEST(a_decision_shows_each_other_shard) {
    const char shards[2 * PROMISE_SHARD_BYTES] = {'\xfe', [PROMISE_SHARD_BYTES] = 1};
    struct buffer value = BUFFER_EMPTY;
    promise_decision_write(
        &(struct promise_decision){.time_ms = 9, .shards = span_of(shards, sizeof(shards))},
        &value);
    expect_record(RECORD_DECISION, &value,
                  " kind=decision " ID_TEXT " time_ms=9 shards="
                  "fe00000000000000000000000000000000000000,"
                  "0100000000000000000000000000000000000000");
    buffer_free(&value);
}
END_TEST

START_TEST(a_damaged_record_gives_no_text) {
    struct buffer value = BUFFER_EMPTY;
    buffer_append_string(&value, "short");
    expect_record(RECORD_PART, &value, "");
    expect_record(RECORD_DECISION, &value, "");
    expect_record((enum record_kind)'x', NULL, "");
    buffer_free(&value);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        slots_in_a_row_are_one_range,
        a_deleted_record_shows_its_kind_and_its_transaction,
        a_part_shows_its_fields_and_quotes_its_commands,
        long_commands_are_cut_and_their_size_is_shown,
        a_decision_shows_each_other_shard,
        a_damaged_record_gives_no_text,
    };
    return unit_run(unit_suite("promise_text", tests, UNIT_COUNT(tests)));
}
