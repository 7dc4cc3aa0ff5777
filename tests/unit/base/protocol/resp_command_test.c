#include "base/protocol/resp_command.h"

#include "tests/unit/unit.h"

static void expect(struct buffer *buffer, struct span expected) {
    ck_assert(span_equal(buffer_span(buffer), expected));
    buffer_free(buffer);
}

START_TEST(resp_command_writes_an_array_of_bulk_strings_of_any_bytes) {
    struct buffer buffer = BUFFER_EMPTY;
    const struct span args[] = {SPAN_LITERAL("SET"), SPAN_LITERAL("a\r\n\0b"), SPAN_LITERAL(""),
                                SPAN_LITERAL("0123456789")};
    resp_command_append(&buffer, args, 4);
    expect(&buffer, (struct span)SPAN_LITERAL(
                        "*4\r\n$3\r\nSET\r\n$5\r\na\r\n\0b\r\n$0\r\n\r\n$10\r\n0123456789\r\n"));
}
END_TEST

START_TEST(resp_command_takes_arguments_one_by_one_and_from_elsewhere) {
    struct buffer buffer = BUFFER_EMPTY;
    resp_command_begin(&buffer, 120);
    resp_command_argument(&buffer, span_of_string("GET"));
    resp_command_argument_head(&buffer, (size_t)5 << 30);
    expect(&buffer, (struct span)SPAN_LITERAL("*120\r\n$3\r\nGET\r\n$5368709120\r\n"));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        resp_command_writes_an_array_of_bulk_strings_of_any_bytes,
        resp_command_takes_arguments_one_by_one_and_from_elsewhere,
    };
    return unit_run(unit_suite("resp_command", tests, UNIT_COUNT(tests)));
}
