/* Messages between nodes of a cluster, and a node's file, under a right checksum: each length and
 * number at its bound. */
#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/store/features.h"

#include "base/hash/hash.h"

#include "tests/unit/bounds.h"

#define KIND_AT 1
#define CONTENT_AT 22

/* ---- messages ---- */

static bool takes_message(char *bytes, size_t length) {
    struct member_message message;
    return member_message_read(span_of(bytes, length), &message);
}

static void check(const struct member_message *message, const struct bound *bounds, size_t count) {
    struct buffer bytes = BUFFER_EMPTY;
    member_message_write(message, &bytes);
    bounds_check(buffer_span(&bytes), bounds, count, takes_message);
    buffer_free(&bytes);
}

START_TEST(a_message_is_whole_and_has_nothing_behind_it) {
    for (int kind = MEMBER_HELLO; kind <= MEMBER_CENSUS; kind++) {
        struct member_message message = {.kind = (enum member_message_kind)kind};
        if (kind == MEMBER_HELLO) {
            message.hello.features.known = FEATURES_OLDEST;
        }
        if (kind == MEMBER_FORWARD || kind == MEMBER_RAFT || kind == MEMBER_CENSUS) {
            message.bytes = span_of_string("123456789");
        }
        struct buffer bytes = BUFFER_EMPTY;
        member_message_write(&message, &bytes);
        bounds_check_length(buffer_span(&bytes), takes_message);
        buffer_append_byte(&bytes, 0);
        /* Later versions may append fields to a hello. */
        ck_assert_msg(takes_message(bytes.bytes, bytes.length) == (kind == MEMBER_HELLO), "kind %d",
                      kind);
        buffer_free(&bytes);
    }
}
END_TEST

START_TEST(a_message_has_a_known_version_and_kind) {
    static const struct bound bounds[] = {
        {"version", 0, 1, MEMBER_BUS_VERSION, MEMBER_BUS_VERSION - 1},
        {"version", 0, 1, MEMBER_BUS_VERSION_HELLO, MEMBER_BUS_VERSION_HELLO + 1},
        {"kind", KIND_AT, 1, MEMBER_MEET_BACK, 0},
        {"kind", KIND_AT, 1, MEMBER_MEET_BACK, MEMBER_CENSUS + 1},
    };
    const struct member_message message = {.kind = MEMBER_MEET_BACK};
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

/* Of the versions that are spoken only. */
START_TEST(a_later_kind_is_skipped_and_a_known_one_that_is_damaged_is_not) {
    struct buffer bytes = BUFFER_EMPTY;
    member_message_write(&(struct member_message){.kind = MEMBER_CENSUS}, &bytes);
    bytes.length = CONTENT_AT;
    ck_assert(!member_message_is_unknown(buffer_span(&bytes)));
    bytes.bytes[KIND_AT]++;
    ck_assert(member_message_is_unknown(buffer_span(&bytes)));
    ck_assert(!member_message_is_unknown(span_of(bytes.bytes, CONTENT_AT - 1)));
    bytes.bytes[0] = MEMBER_BUS_VERSION_HELLO;
    ck_assert(member_message_is_unknown(buffer_span(&bytes)));
    bytes.bytes[0] = MEMBER_BUS_VERSION_HELLO + 1;
    ck_assert(!member_message_is_unknown(buffer_span(&bytes)));
    bytes.bytes[0] = 0;
    ck_assert(!member_message_is_unknown(buffer_span(&bytes)));
    buffer_free(&bytes);
}
END_TEST

START_TEST(a_verdict_is_one_of_two) {
    static const struct bound bounds[] = {
        {"verdict", CONTENT_AT + 48, 1, MEMBER_VERDICTS - 1, MEMBER_VERDICTS},
    };
    const struct member_message message = {.kind = MEMBER_ADOPT_ANSWER};
    check(&message, bounds, UNIT_COUNT(bounds));
}
END_TEST

START_TEST(an_address_fits_its_room_and_a_census_has_whole_rows) {
    static char text[MAP_IP_BYTES + 1];
    struct buffer bytes = BUFFER_EMPTY;
    struct fields fields;
    memset(text, '1', MAP_IP_BYTES);
    for (size_t length = MAP_IP_BYTES - 1; length <= MAP_IP_BYTES; length++) {
        char ip[MAP_IP_BYTES];
        text[length] = '\0';
        buffer_clear(&bytes);
        fields_put_text(&bytes, text);
        fields = (struct fields){.rest = buffer_span(&bytes)};
        fields_take_text(&fields, ip, sizeof(ip));
        ck_assert(fields.is_bad == (length == MAP_IP_BYTES));
        text[length] = '1';
    }
    static const char rows[2 * MEMBER_COUNT_BYTES];
    for (size_t length = 0; length <= sizeof(rows); length++) {
        struct member_message message = {.kind = MEMBER_CENSUS, .bytes = span_of(rows, length)};
        buffer_clear(&bytes);
        member_message_write(&message, &bytes);
        ck_assert(takes_message(bytes.bytes, bytes.length) == (length % MEMBER_COUNT_BYTES == 0));
    }
    buffer_free(&bytes);
}
END_TEST

START_TEST(addresses_are_of_nodes_and_no_more_than_there_are_voters) {
    struct member_message message = {.kind = MEMBER_ADDRESSES, .addresses.count = RAFT_VOTERS_MAX};
    for (size_t i = 0; i < RAFT_VOTERS_MAX; i++) {
        message.addresses.voters[i] = (struct member_contact){.id = {.bytes = {1}}, .ip = "::1"};
    }
    static const struct bound bounds[] = {{"id", CONTENT_AT + 1, 1, 1, 0}};
    check(&message, bounds, UNIT_COUNT(bounds));
    struct buffer bytes = BUFFER_EMPTY;
    member_message_write(&message, &bytes);
    bounds_check_length(buffer_span(&bytes), takes_message);
    member_contact_write(&message.addresses.voters[0], &bytes);
    bytes.bytes[CONTENT_AT]++;
    ck_assert(!takes_message(bytes.bytes, bytes.length));
    ck_assert(!member_message_is_unknown(buffer_span(&bytes)));
    buffer_free(&bytes);
}
END_TEST

START_TEST(a_path_has_two_to_nine_different_nodes) {
    struct member_message message = {.kind = MEMBER_PROBE};
    struct buffer bytes = BUFFER_EMPTY;
    for (uint8_t count = 1; count <= MEMBER_PATH_NODES_MAX; count++) {
        message.relay.path.nodes[count - 1].bytes[0] = count;
        message.relay.path.count = count;
        buffer_clear(&bytes);
        member_message_write(&message, &bytes);
        ck_assert(takes_message(bytes.bytes, bytes.length) == (count >= 2));
    }
    bounds_check_length(buffer_span(&bytes), takes_message);
    bytes.bytes[CONTENT_AT + 1] = 2;
    ck_assert(!takes_message(bytes.bytes, bytes.length));
    bytes.bytes[CONTENT_AT + 1] = 1;
    bytes.bytes[CONTENT_AT]++;
    ck_assert(!takes_message(bytes.bytes, bytes.length));
    buffer_free(&bytes);
}
END_TEST

/* ---- the file ---- */

static bool takes_file(char *bytes, size_t length) {
    struct member_file file = MEMBER_FILE_EMPTY;
    if (length > sizeof(uint64_t)) {
        size_t checksum_at = length - sizeof(uint64_t);
        bytes_store_u64(bytes + checksum_at, XXH3_64bits(bytes, checksum_at));
    }
    bool is_taken = member_file_read(&file, span_of(bytes, length));
    member_file_free(&file);
    return is_taken;
}

START_TEST(a_nodes_file_has_a_possible_phase_and_promise) {
    static const struct bound bounds[] = {
        {"format", 8, 4, MEMBER_FILE_FORMAT, MEMBER_FILE_FORMAT - 1},
        {"format", 8, 4, MEMBER_FILE_FORMAT, MEMBER_FILE_FORMAT + 1},
        {"phase", 12, 4, MEMBER_KEEPS, MEMBER_KEEPS - 1},
        {"phase", 12, 4, MEMBER_JOINS, MEMBER_JOINS + 1},
        {"id", 16, 1, 1, 0},
        {"group", 36, 1, 1, 0},
        {"promise", 64, 8, MEMBER_PROMISE_MS_MAX, MEMBER_PROMISE_MS_MAX + 1},
        {"length of the state", 72, 4, 5, 4},
        {"length of the state", 72, 4, 5, 6},
    };
    struct member_file file = {
        .phase = MEMBER_KEEPS, .id = {.bytes = {1}}, .group = {.bytes = {2}}};
    buffer_append_string(&file.state, "state");
    struct buffer bytes = BUFFER_EMPTY;
    member_file_write(&file, &bytes);
    bounds_check(buffer_span(&bytes), bounds, UNIT_COUNT(bounds), takes_file);
    bounds_check_length(buffer_span(&bytes), takes_file);
    buffer_free(&bytes);
    member_file_free(&file);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_message_is_whole_and_has_nothing_behind_it,
        a_message_has_a_known_version_and_kind,
        a_later_kind_is_skipped_and_a_known_one_that_is_damaged_is_not,
        a_verdict_is_one_of_two,
        an_address_fits_its_room_and_a_census_has_whole_rows,
        addresses_are_of_nodes_and_no_more_than_there_are_voters,
        a_path_has_two_to_nine_different_nodes,
        a_nodes_file_has_a_possible_phase_and_promise,
    };
    return unit_run(unit_suite("member_bounds", tests, UNIT_COUNT(tests)));
}
