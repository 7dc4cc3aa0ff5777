#include "core/replication/handshake.h"

#include "tests/unit/unit.h"

#define ONE "00112233445566778899aabbccddeeff"
#define OTHER "ffeeddccbbaa99887766554433221100"

START_TEST(an_answer_is_read_as_it_was_written) {
    char nonce[HANDSHAKE_NONCE_BYTES];
    handshake_nonce_draw(nonce);
    ck_assert(handshake_nonce_is_valid(span_of_string(nonce)));
    struct buffer text = BUFFER_EMPTY;
    handshake_write_answer(
        &text,
        &(struct handshake_answer){.version = 7, .features = 14, .nonce = span_of_string(nonce)});
    struct handshake_answer read;
    ck_assert(handshake_read_answer(buffer_span(&text), &read));
    ck_assert_uint_eq(read.version, 7);
    ck_assert(span_equal(read.nonce, span_of_string(nonce)));
    buffer_free(&text);
}
END_TEST

START_TEST(what_is_no_answer_is_refused) {
    static const char *const texts[] = {
        "",
        "TARN",
        "TARN 1 ",
        "TARN 0 " ONE,
        "TARN 4294967296 " ONE,
        "TARN -1 " ONE,
        "TARN x " ONE,
        "TARN " ONE,
        "TARN 1 " ONE "0",
        "TARN 1 00112233445566778899AABBCCDDEEFF",
        "tarn 1 " ONE,
        "TARN 1 " ONE " ",
        "TARN 1 " ONE " x",
        "TARN 1 " ONE "012",
    };
    struct handshake_answer nonce;
    ck_assert(handshake_read_answer(span_of_string("TARN 1 " ONE " 12"), &nonce));
    ck_assert(nonce.features == 12 && span_is(nonce.nonce, ONE));
    ck_assert(handshake_read_answer(span_of_string("TARN 1 " ONE), &nonce));
    ck_assert_uint_eq(nonce.features, 0);
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        ck_assert_msg(!handshake_read_answer(span_of_string(texts[i]), &nonce), "%s", texts[i]);
    }
    ck_assert(!handshake_nonce_is_valid(span_of(ONE, HANDSHAKE_NONCE_DIGITS - 1)));
    ck_assert(!handshake_nonce_is_valid(span_of("\0" ONE, HANDSHAKE_NONCE_DIGITS)));
}
END_TEST

static void expect_version(const char *one_text, const char *other_text, uint32_t wanted) {
    struct handshake_versions one;
    struct handshake_versions other;
    ck_assert(handshake_versions_read(span_of_string(one_text), &one));
    ck_assert(handshake_versions_read(span_of_string(other_text), &other));
    ck_assert_uint_eq(handshake_version(&one, &other), wanted);
    ck_assert_uint_eq(handshake_version(&other, &one), wanted);
}

START_TEST(the_highest_version_that_both_speak_is_chosen) {
    expect_version("1", "1", 1);
    expect_version("1-2", "1", 1);
    expect_version("1-2", "2-3", 2);
    expect_version("2-3", "2-3", 3);
    expect_version("1-9", "3-4", 4);
    expect_version("1", "2-3", 0);
    expect_version("1-2", "3-4", 0);
    ck_assert(handshake_speaks(MESSAGE_VERSION));
    ck_assert(!handshake_speaks(MESSAGE_VERSION + 1));
    ck_assert(!handshake_speaks(MESSAGE_VERSION_LOWEST - 1));
}
END_TEST

START_TEST(versions_are_read_as_they_were_written_and_else_refused) {
    static const struct handshake_versions ranges[] = {{1, 1}, {1, 2}, {7, UINT32_MAX}};
    static const char *const texts[] = {"",    "-",     "0",   "0-1", "1-",         "-1",
                                        "2-1", "1-2-3", "1 2", "1-x", "4294967296", "1-1 "};
    struct handshake_versions read;
    for (size_t i = 0; i < UNIT_COUNT(ranges); i++) {
        char text[HANDSHAKE_VERSIONS_BYTES];
        handshake_versions_format(text, &ranges[i]);
        ck_assert(handshake_versions_read(span_of_string(text), &read));
        ck_assert_uint_eq(read.lowest, ranges[i].lowest);
        ck_assert_uint_eq(read.highest, ranges[i].highest);
    }
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        ck_assert_msg(!handshake_versions_read(span_of_string(texts[i]), &read), "%s", texts[i]);
    }
}
END_TEST

START_TEST(the_seed_depends_on_both_nonces_and_whose_they_are) {
    struct span one = span_of_string(ONE);
    struct span other = span_of_string(OTHER);
    uint64_t seed = handshake_seed(one, other);
    ck_assert_uint_eq(seed, handshake_seed(one, other));
    ck_assert_uint_ne(seed, handshake_seed(other, one));
    ck_assert_uint_ne(seed, handshake_seed(one, one));
    ck_assert_uint_ne(seed, handshake_seed(other, other));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        an_answer_is_read_as_it_was_written,
        what_is_no_answer_is_refused,
        the_highest_version_that_both_speak_is_chosen,
        versions_are_read_as_they_were_written_and_else_refused,
        the_seed_depends_on_both_nonces_and_whose_they_are,
    };
    return unit_run(unit_suite("handshake", tests, UNIT_COUNT(tests)));
}
