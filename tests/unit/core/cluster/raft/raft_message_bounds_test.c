/* Messages of a consensus group under right checksums: each length and number at its bound. */
#include "core/cluster/raft/raft_message.h"

#include "base/hash/hash.h"

#include "tests/unit/bounds.h"

#define SEED 42
#define TERM 9
#define ENVELOPE_BYTES (3 * RAFT_ID_BYTES + 8)
#define TERM_AT (RAFT_MESSAGE_HEADER_BYTES + ENVELOPE_BYTES - 8)
#define CONTENT_AT (RAFT_MESSAGE_HEADER_BYTES + ENVELOPE_BYTES)
#define ENTRIES_AT (CONTENT_AT + 32)
#define ENTRY_HEAD_BYTES 13

static struct raft_message message_of(enum raft_message_kind kind) {
    return (struct raft_message){.kind = kind, .term = TERM};
}

/* Makes header and checksum fit the bytes, and reads them. */
static bool takes(char *bytes, size_t length) {
    if (length < RAFT_MESSAGE_HEADER_BYTES) {
        return false;
    }
    size_t body_length = length - RAFT_MESSAGE_HEADER_BYTES;
    bytes_store_u32(bytes, (uint32_t)body_length);
    bytes_store_u64(bytes + 8, XXH3_64bits_withSeed(bytes + RAFT_MESSAGE_HEADER_BYTES, body_length,
                                                    SEED ^ bytes_load_u64(bytes)));
    struct span rest = span_of(bytes, length);
    struct raft_message message;
    struct raft_message_entries entries;
    enum raft_message_status status = raft_message_read(&rest, SEED, &message, &entries);
    ck_assert(status == RAFT_MESSAGE_DONE || status == RAFT_MESSAGE_DAMAGED);
    return status == RAFT_MESSAGE_DONE;
}

static void check(const struct raft_message *message, const struct bound *bounds, size_t count) {
    struct buffer bytes = BUFFER_EMPTY;
    raft_message_write(message, SEED, &bytes);
    bounds_check(buffer_span(&bytes), bounds, count, takes);
    buffer_free(&bytes);
}

static void check_length(const struct raft_message *message) {
    struct buffer bytes = BUFFER_EMPTY;
    raft_message_write(message, SEED, &bytes);
    bounds_check_length(buffer_span(&bytes), takes);
    buffer_free(&bytes);
}

START_TEST(a_header_has_a_possible_length_and_term) {
    static const struct bound bounds[] = {
        {"term", TERM_AT, 8, RAFT_NUMBER_MAX - 1, RAFT_NUMBER_MAX},
        {"zero", 6, 2, 0, 1},
        {"zero", 6, 2, 0, 0x100},
    };
    struct raft_message message = message_of(RAFT_TAKE_OVER);
    check(&message, bounds, UNIT_COUNT(bounds));
    struct raft_message_entries entries;
    char header[RAFT_MESSAGE_HEADER_BYTES] = {0};
    struct span rest = span_of(header, sizeof(header));
    bytes_store_u32(header, (uint32_t)RAFT_MESSAGE_BODY_BYTES_MAX);
    ck_assert_int_eq(raft_message_read(&rest, SEED, &message, &entries), RAFT_MESSAGE_PARTIAL);
    bytes_store_u32(header, (uint32_t)RAFT_MESSAGE_BODY_BYTES_MAX + 1);
    ck_assert_int_eq(raft_message_read(&rest, SEED, &message, &entries), RAFT_MESSAGE_DAMAGED);
}
END_TEST

START_TEST(messages_of_a_fixed_length_have_no_other) {
    static const enum raft_message_kind kinds[] = {
        RAFT_VOTE,      RAFT_VOTE_ANSWER, RAFT_APPEND_ANSWER,
        RAFT_TAKE_OVER, RAFT_READ,        RAFT_READ_ANSWER,
    };
    for (size_t i = 0; i < UNIT_COUNT(kinds); i++) {
        struct raft_message message = message_of(kinds[i]);
        check_length(&message);
    }
    struct raft_message message = message_of(RAFT_PIECE_ANSWER);
    message.piece_answer.snapshot = (struct raft_snapshot_name){.index = 1, .term = 1, .size = 1};
    check_length(&message);
}
END_TEST

START_TEST(a_vote_is_of_an_earlier_term_and_has_known_flags) {
    static const struct bound vote[] = {
        {"last term", CONTENT_AT + 9, 8, TERM - 1, TERM},
        {"flags", CONTENT_AT, 1, 2, 3}, /* A pre-vote that the leader asked for. */
    };
    static const struct bound answer[] = {{"flags", CONTENT_AT, 1, 3, 4}};
    struct raft_message message = message_of(RAFT_VOTE);
    check(&message, vote, UNIT_COUNT(vote));
    message = message_of(RAFT_VOTE_ANSWER);
    check(&message, answer, UNIT_COUNT(answer));
}
END_TEST

START_TEST(terms_of_an_append_never_fall_nor_pass_that_of_its_sender) {
    static const struct bound bounds[] = {
        {"previous index", CONTENT_AT, 8, 1, 0},
        {"previous index", CONTENT_AT, 8, UINT64_MAX - 2, UINT64_MAX - 1},
        {"previous term", CONTENT_AT + 8, 8, 1, 0},
        {"previous term", CONTENT_AT + 8, 8, 5, 6},
        {"first term", ENTRIES_AT, 8, 3, 2},
        {"first term", ENTRIES_AT, 8, 7, 8},
        {"last term", ENTRIES_AT + ENTRY_HEAD_BYTES + 3, 8, TERM, TERM + 1},
        {"first kind", ENTRIES_AT + 8, 1, RAFT_ENTRY_NORMAL, RAFT_ENTRY_NO_OP},
        {"last kind", ENTRIES_AT + ENTRY_HEAD_BYTES + 3 + 8, 1, RAFT_ENTRY_NO_OP, 0},
        {"last length", ENTRIES_AT + ENTRY_HEAD_BYTES + 3 + 9, 4, 0, 1},
    };
    static const struct raft_entry entries[] = {
        {.term = 5, .kind = RAFT_ENTRY_NORMAL, .bytes = SPAN_LITERAL("abc")},
        {.term = 7, .kind = RAFT_ENTRY_NORMAL},
    };
    struct raft_message message = message_of(RAFT_APPEND);
    message.append = (struct raft_append){
        .previous_index = 70, .previous_term = 3, .entries = entries, .count = 2};
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

START_TEST(the_first_entry_of_all_has_a_term) {
    static const struct bound bounds[] = {{"first term", ENTRIES_AT, 8, 1, 0}};
    static const struct raft_entry entry = {.term = 1, .kind = RAFT_ENTRY_NORMAL};
    struct raft_message message = message_of(RAFT_APPEND);
    message.append = (struct raft_append){.entries = &entry, .count = 1};
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

START_TEST(an_answer_to_an_append_is_yes_or_no) {
    static const struct bound bounds[] = {{"flags", CONTENT_AT, 1, 1, 2}};
    struct raft_message message = message_of(RAFT_APPEND_ANSWER);
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

START_TEST(a_piece_lies_within_a_snapshot_that_can_be) {
    static const struct bound bounds[] = {
        {"index", CONTENT_AT, 8, 1, 0},
        {"index", CONTENT_AT, 8, RAFT_NUMBER_MAX - 1, RAFT_NUMBER_MAX},
        {"term", CONTENT_AT + 8, 8, 1, 0},
        {"term", CONTENT_AT + 8, 8, TERM, TERM + 1},
        {"size", CONTENT_AT + 16, 8, 15, 14},
        {"size", CONTENT_AT + 16, 8, RAFT_SNAPSHOT_BYTES_MAX, RAFT_SNAPSHOT_BYTES_MAX + 1},
        {"offset", CONTENT_AT + 32, 8, 95, 96},
        {"offset", CONTENT_AT + 32, 8, 0, UINT64_MAX},
    };
    struct raft_message message = message_of(RAFT_PIECE);
    message.piece = (struct raft_piece){.snapshot = {.index = 5, .term = 4, .size = 100},
                                        .offset = 10,
                                        .bytes = SPAN_LITERAL("12345")};
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

START_TEST(an_answer_to_a_piece_is_of_bytes_of_the_snapshot) {
    static const struct bound bounds[] = {
        {"size", CONTENT_AT + 16, 8, 10, 9},
        {"offset", CONTENT_AT + 32, 8, 100, 101},
    };
    static const struct bound of_nothing[] = {{"size", CONTENT_AT + 16, 8, 1, 0}};
    struct raft_message message = message_of(RAFT_PIECE_ANSWER);
    message.piece_answer =
        (struct raft_piece_answer){.snapshot = {.index = 5, .term = 4, .size = 100}, .offset = 10};
    check(&message, bounds, UNIT_COUNT(bounds));
    message.piece_answer.offset = 0;
    check(&message, of_nothing, UNIT_COUNT(of_nothing));
}
END_TEST

/* Bytes that are too many for the writer stand behind those that it wrote. */
static bool takes_with_more(const struct raft_message *message, size_t length_at, size_t length) {
    struct buffer bytes = BUFFER_EMPTY;
    raft_message_write(message, SEED, &bytes);
    memset(buffer_reserve(&bytes, length), 'x', length);
    buffer_commit(&bytes, length);
    if (length_at != 0) {
        bytes_store_u32(bytes.bytes + length_at, (uint32_t)length);
    }
    bool is_taken = takes(bytes.bytes, bytes.length);
    buffer_free(&bytes);
    return is_taken;
}

START_TEST(entries_and_pieces_have_a_longest_length) {
    static const struct raft_entry entry = {.term = 1, .kind = RAFT_ENTRY_NORMAL};
    const size_t length_at = ENTRIES_AT + 9;
    struct raft_message message = message_of(RAFT_APPEND);
    message.append = (struct raft_append){.entries = &entry, .count = 1};
    ck_assert(takes_with_more(&message, length_at, RAFT_ENTRY_BYTES_MAX));
    ck_assert(!takes_with_more(&message, length_at, RAFT_ENTRY_BYTES_MAX + 1));
    message = message_of(RAFT_PIECE);
    message.piece.snapshot =
        (struct raft_snapshot_name){.index = 5, .term = 4, .size = RAFT_SNAPSHOT_BYTES_MAX};
    ck_assert(takes_with_more(&message, 0, RAFT_PIECE_BYTES_MAX));
    ck_assert(!takes_with_more(&message, 0, RAFT_PIECE_BYTES_MAX + 1));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_header_has_a_possible_length_and_term,
        messages_of_a_fixed_length_have_no_other,
        a_vote_is_of_an_earlier_term_and_has_known_flags,
        terms_of_an_append_never_fall_nor_pass_that_of_its_sender,
        the_first_entry_of_all_has_a_term,
        an_answer_to_an_append_is_yes_or_no,
        a_piece_lies_within_a_snapshot_that_can_be,
        an_answer_to_a_piece_is_of_bytes_of_the_snapshot,
        entries_and_pieces_have_a_longest_length,
    };
    return unit_run(unit_suite("raft_message_bounds", tests, UNIT_COUNT(tests)));
}
