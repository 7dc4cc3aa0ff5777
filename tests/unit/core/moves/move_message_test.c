#include "core/moves/move_message.h"

#include "tests/unit/unit.h"

#define SEED 5

static enum move_message_status read_all(const struct buffer *bytes, uint64_t seed) {
    struct span rest = buffer_span(bytes);
    struct move_message message;
    return move_message_read(&rest, seed, &message);
}

START_TEST(hello_has_the_documented_bytes) {
    struct move_message hello = {.kind = MOVE_HELLO,
                                 .fence = {.attempt = 1, .source_epoch = 2, .target_epoch = 3}};
    memset(hello.id, 'm', MAP_ID_BYTES);
    struct buffer out = BUFFER_EMPTY;
    move_message_write(&out, SEED, &hello);
    static const char body[] = "mmmmmmmmmmmmmmmmmmmm\1\0\0\0\0\0\0\0"
                               "\2\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0";
    ck_assert_uint_eq(out.length, MOVE_HEADER_BYTES + sizeof(body) - 1);
    ck_assert_mem_eq(out.bytes, "\54\0\0\0\1\0\0\0", 8);
    ck_assert_mem_eq(out.bytes + MOVE_HEADER_BYTES, body, sizeof(body) - 1);
    buffer_free(&out);
}
END_TEST

START_TEST(message_is_partial_until_its_last_byte) {
    struct buffer out = BUFFER_EMPTY;
    move_message_write(&out, SEED,
                       &(struct move_message){.kind = MOVE_ACK, .applied_bytes = 7, .number = 9});
    struct move_message message;
    for (size_t length = 0; length < out.length; length++) {
        struct span part = span_of(out.bytes, length);
        ck_assert_int_eq(move_message_read(&part, SEED, &message), MOVE_MESSAGE_PARTIAL);
        ck_assert_uint_eq(part.length, length);
    }
    struct span whole = buffer_span(&out);
    ck_assert_int_eq(move_message_read(&whole, SEED, &message), MOVE_MESSAGE_DONE);
    ck_assert(whole.length == 0 && message.applied_bytes == 7 && message.number == 9);
    buffer_free(&out);
}
END_TEST

START_TEST(changed_bit_or_another_links_seed_is_noticed) {
    struct buffer out = BUFFER_EMPTY;
    move_message_write(&out, SEED, &(struct move_message){.kind = MOVE_MARK, .number = 1});
    ck_assert_int_eq(read_all(&out, SEED + 1), MOVE_MESSAGE_DAMAGED);
    unsigned char *bytes = (unsigned char *)out.bytes;
    for (size_t bit = 0; bit < 8 * out.length; bit++) {
        bytes[bit / 8] ^= (unsigned char)(1U << bit % 8);
        ck_assert_int_ne(read_all(&out, SEED), MOVE_MESSAGE_DONE);
        bytes[bit / 8] ^= (unsigned char)(1U << bit % 8);
    }
    buffer_free(&out);
}
END_TEST

START_TEST(batch_that_is_no_set_of_slots_is_damaged) {
    struct buffer out = BUFFER_EMPTY;
    move_message_write(&out, SEED,
                       &(struct move_message){.kind = MOVE_BATCH, .bytes = span_of("abc", 3)});
    ck_assert_int_eq(read_all(&out, SEED), MOVE_MESSAGE_DAMAGED);
    buffer_free(&out);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        hello_has_the_documented_bytes,
        message_is_partial_until_its_last_byte,
        changed_bit_or_another_links_seed_is_noticed,
        batch_that_is_no_set_of_slots_is_damaged,
    };
    return unit_run(unit_suite("move_message", tests, UNIT_COUNT(tests)));
}
