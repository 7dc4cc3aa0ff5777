#include "core/forwarding/reply_reader.h"

#include "tests/unit/core/forwarding/ends.h"
#include "tests/unit/unit.h"

/* Feeds the reply twice in a row, in pieces of this size, and expects it twice. Returns the number
 * of blocks in the last one. */
static uint32_t expect_twice(struct span reply, size_t piece_bytes) {
    struct reply_reader reader = {.collected = NULL};
    struct buffer stream = BUFFER_EMPTY;
    uint32_t blocks_count = 0;
    size_t count = 0;
    buffer_append_span(&stream, reply);
    buffer_append_span(&stream, reply);
    for (size_t at = 0; at < stream.length; at += piece_bytes) {
        const size_t left = stream.length - at;
        struct span piece = span_of(stream.bytes + at, left < piece_bytes ? left : piece_bytes);
        while (piece.length > 0) {
            struct reply whole;
            const enum reply_reader_status status = reply_reader_take(&reader, &piece, &whole);
            ck_assert_int_ne(status, REPLY_READER_BROKEN);
            reader.may_seal = status == REPLY_READER_INCOMPLETE;
            if (status == REPLY_READER_WHOLE) {
                struct buffer got = BUFFER_EMPTY;
                reply_flatten(&whole, &got);
                ck_assert_msg(span_equal(buffer_span(&got), reply), "%.20s", reply.bytes);
                buffer_free(&got);
                blocks_count = whole.blocks_count;
                count++;
            }
        }
    }
    ck_assert_uint_eq(count, 2);
    reply_reader_trim(&reader);
    ck_assert_uint_eq(reply_reader_bytes(&reader), 0);
    reply_reader_free(&reader);
    buffer_free(&stream);
    return blocks_count;
}

START_TEST(each_kind_of_reply_ends_in_its_place_however_it_is_cut) {
    static const char *const replies[] = {
        "+OK\r\n",
        "-ERR $5 *2\r\n",
        ":-12\r\n",
        "?H\r\n",
        "$-1\r\n",
        "*-1\r\n",
        "*0\r\n",
        "$0\r\n\r\n",
        "$5\r\n\r\n*1\n\r\n",
        "*3\r\n*2\r\n:1\r\n*0\r\n$1\r\nx\r\n_\r\n",
        "%2\r\n+a\r\n,1.5\r\n+b\r\n~2\r\n#t\r\n(123456789012345678901234567890\r\n",
        "=7\r\ntxt:a\nb\r\n",
        "!3\r\nE\nR\r\n",
        ">2\r\n+waits\r\n:0\r\n",
        "|1\r\n+key\r\n:1\r\n$5\r\nvalue\r\n",
    };
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        for (size_t piece_bytes = 1; piece_bytes <= 2 * strlen(replies[i]); piece_bytes++) {
            expect_twice(span_of_string(replies[i]), piece_bytes);
        }
    }
}
END_TEST

START_TEST(a_large_string_that_is_cut_goes_into_a_block) {
    static char value[2 * BLOCK_BYTES_MIN];
    static const size_t pieces[] = {1, 2, 7, BLOCK_BYTES_MIN, sizeof(value)};
    struct reply reply;
    for (size_t i = 0; i < sizeof(value); i++) {
        value[i] = (char)(i % 251);
    }
    reply_init(&reply, 2);
    reply_array(&reply, 3);
    reply_bulk(&reply, span_of(value, sizeof(value)));
    reply_integer(&reply, 1);
    reply_bulk(&reply, span_of(value, sizeof(value)));
    for (size_t i = 0; i < UNIT_COUNT(pieces); i++) {
        ck_assert_uint_eq(expect_twice(buffer_span(&reply.buffer), pieces[i]), 2);
    }
    ck_assert_uint_eq(expect_twice(buffer_span(&reply.buffer), reply.buffer.length), 0);
    reply_free(&reply);
}
END_TEST

START_TEST(a_long_array_is_collected_in_blocks_unless_it_is_a_push) {
    const int64_t count = 30000;
    struct reply reply;
    reply_init(&reply, 3);
    reply_array(&reply, (size_t)count);
    for (int64_t i = 0; i < count; i++) {
        reply_bulk_integer(&reply, i);
    }
    ck_assert_uint_gt(expect_twice(buffer_span(&reply.buffer), 1), 4);
    ck_assert_uint_gt(expect_twice(buffer_span(&reply.buffer), 4099), 4);
    reply.buffer.bytes[0] = '>';
    ck_assert_uint_eq(expect_twice(buffer_span(&reply.buffer), 4099), 0);
    reply_free(&reply);
}
END_TEST

START_TEST(an_unfinished_string_counts_in_full_and_a_whole_reply_is_not_copied) {
    struct reply_reader reader = {.collected = NULL};
    struct reply whole;
    const char *text = "+OK\r\n$1000000\r\nx";
    struct span bytes = span_of_string(text);
    ck_assert_int_eq(reply_reader_take(&reader, &bytes, &whole), REPLY_READER_WHOLE);
    ck_assert_ptr_eq(whole.buffer.bytes, text);
    ck_assert_int_eq(reply_reader_take(&reader, &bytes, &whole), REPLY_READER_INCOMPLETE);
    ck_assert_uint_ge(reply_reader_bytes(&reader), 1000000);
    reply_reader_free(&reader);
}
END_TEST

START_TEST(bytes_that_are_no_reply_are_refused) {
    static const char *const texts[] = {
        "$x\r\n",
        "*1 \r\n",
        "*99999999999999999999\r\n",
        "%1099511627776\r\n",
        "$000000000000000000000000000000000000000000000000000000000000000001\r\n",
    };
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        struct reply_reader reader = {.collected = NULL};
        struct reply whole;
        struct span bytes = span_of_string(texts[i]);
        ck_assert_msg(reply_reader_take(&reader, &bytes, &whole) == REPLY_READER_BROKEN, "%s",
                      texts[i]);
        reply_reader_free(&reader);
    }
}
END_TEST

START_TEST(numbers_and_strings_are_taken_in_order_and_other_elements_are_passed) {
    struct block *block = block_try_new(BLOCK_BYTES_MIN);
    block->length = BLOCK_BYTES_MIN;
    struct reply reply;
    reply_init(&reply, 2);
    reply_array(&reply, 5);
    reply_bulk_block(&reply, block, 0, BLOCK_BYTES_MIN);
    reply_bulk_string(&reply, "a\r\nb");
    reply_array(&reply, 1);
    reply_integer(&reply, 1);
    reply_null(&reply);
    reply_integer(&reply, -7);
    struct reply_mark at = {.at = 0};
    ck_assert_int_eq(reply_take_number(&reply, &at), 5);
    ck_assert_ptr_eq(reply_take_string(&reply, &at).bytes, block->bytes);
    ck_assert(span_equal(reply_take_string(&reply, &at), span_of_string("a\r\nb")));
    ck_assert_uint_eq(reply_take_string(&reply, &at).length, 0);
    ck_assert_uint_eq(reply_take_string(&reply, &at).length, 0);
    ck_assert_int_eq(reply_take_number(&reply, &at), -7);
    ck_assert_int_eq(reply_take_number(&reply, &at), 0);
    reply_free(&reply);
    block_release(block);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_kind_of_reply_ends_in_its_place_however_it_is_cut,
        a_large_string_that_is_cut_goes_into_a_block,
        a_long_array_is_collected_in_blocks_unless_it_is_a_push,
        an_unfinished_string_counts_in_full_and_a_whole_reply_is_not_copied,
        bytes_that_are_no_reply_are_refused,
        numbers_and_strings_are_taken_in_order_and_other_elements_are_passed,
    };
    return unit_run(unit_suite("reply_reader", tests, UNIT_COUNT(tests)));
}
