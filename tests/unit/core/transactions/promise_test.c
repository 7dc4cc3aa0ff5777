#include "core/transactions/promise.h"

#include "base/bytes.h"
#include "core/store/slot.h"
#include "tests/unit/unit.h"

/* The bytes of a string literal, zeros included. */
#define BYTES(literal) span_of((literal), sizeof(literal) - 1)

/* The forms are permanent, so these bytes must never change. */
#define SHARD "ABCDEFGHIJKLMNOPQRST"
#define ID                                                                                         \
    SHARD "\1\2\3\4\5\6\7\x80"                                                                     \
          "\x11\x12\x13\x14\x15\x16\x17\x18"                                                       \
          "\xff\x3f"
#define TIME "\1\0\0\0\0\2\0\0"
#define TIME_MS INT64_C(0x20000000001)
#define PART_HEAD                                                                                  \
    TIME "\3\0\0\1"                                                                                \
         "\2\0"                                                                                    \
         "\5\0\0\1"

START_TEST(a_name_is_the_kind_and_the_id_in_their_permanent_form) {
    struct promise_id id;
    ck_assert(promise_id_read(BYTES(ID), &id));
    ck_assert_mem_eq(id.shard, SHARD, PROMISE_SHARD_BYTES);
    ck_assert_uint_eq(id.epoch, UINT64_C(0x8007060504030201));
    ck_assert_uint_eq(id.holder, UINT64_C(0x1817161514131211));
    ck_assert_uint_eq(id.slot, SLOTS - 1);
    char name[PROMISE_NAME_BYTES];
    ck_assert(span_equal(promise_name(RECORD_PART, &id, name), BYTES("p" ID)));
    ck_assert(span_equal(promise_name(RECORD_PIN, &id, name), BYTES("s" ID)));
    ck_assert(span_equal(promise_name(RECORD_DECISION, &id, name), BYTES("d" ID)));
}
END_TEST

START_TEST(a_name_needs_its_length_a_known_kind_and_a_slot_that_exists) {
    char name[] = "p" ID;
    enum record_kind kind;
    struct promise_id id;
    for (size_t length = 0; length <= sizeof(name); length++) {
        ck_assert(promise_name_read(span_of(name, length), &kind, &id) ==
                  (length == PROMISE_NAME_BYTES));
        ck_assert(promise_id_read(span_of(name + 1, length), &id) == (length == PROMISE_ID_BYTES));
    }
    for (int byte = 0; byte <= UINT8_MAX; byte++) {
        name[0] = (char)byte;
        const bool is_kind = byte == 'p' || byte == 's' || byte == 'd';
        ck_assert(promise_name_read(span_of(name, PROMISE_NAME_BYTES), &kind, &id) == is_kind);
        ck_assert(!is_kind || (int)kind == byte);
    }
    name[0] = RECORD_PART;
    bytes_store_u16(name + PROMISE_NAME_BYTES - sizeof(uint16_t), SLOTS);
    ck_assert(!promise_name_read(span_of(name, PROMISE_NAME_BYTES), &kind, &id));
}
END_TEST

START_TEST(a_part_has_its_permanent_form) {
    struct promise_part part;
    ck_assert(promise_part_read(BYTES(PART_HEAD "commands"), &part));
    ck_assert_int_eq(part.time_ms, TIME_MS);
    ck_assert_uint_eq(part.database, 0x1000003);
    ck_assert(span_equal(part.slots, BYTES("\5\0\0\1")));
    ck_assert(span_equal(part.commands, BYTES("commands")));
    struct buffer value = BUFFER_EMPTY;
    promise_part_write(&part, &value);
    ck_assert(span_equal(buffer_span(&value), BYTES(PART_HEAD)));
    buffer_free(&value);
}
END_TEST

START_TEST(a_part_needs_its_whole_head_and_valid_slots) {
    const struct span head = BYTES(PART_HEAD);
    struct promise_part part;
    for (size_t length = 0; length <= head.length; length++) {
        ck_assert(promise_part_read(span_of(head.bytes, length), &part) == (length == head.length));
    }
    ck_assert(!promise_part_read(BYTES(TIME "\0\0\0\0\0\0commands"), &part));
    ck_assert(!promise_part_read(BYTES(TIME "\0\0\0\0\2\0\5\0\4\0"), &part));
}
END_TEST

START_TEST(a_part_can_pin_all_slots) {
    static char slots[SLOTS * sizeof(uint16_t)];
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        bytes_store_u16(slots + slot * sizeof(uint16_t), slot);
    }
    struct promise_part part = {.slots = span_of(slots, sizeof(slots))};
    struct buffer value = BUFFER_EMPTY;
    promise_part_write(&part, &value);
    ck_assert(promise_part_read(buffer_span(&value), &part));
    ck_assert(span_equal(part.slots, span_of(slots, sizeof(slots))));
    ck_assert_uint_eq(part.commands.length, 0);
    buffer_free(&value);
}
END_TEST

START_TEST(slots_are_whole_ascending_and_at_least_one) {
    ck_assert(promise_slots_are_valid(BYTES("\0\0\1\0\xff\x3f")));
    ck_assert(!promise_slots_are_valid(BYTES("")));
    ck_assert(!promise_slots_are_valid(BYTES("\1\0\2")));
    ck_assert(!promise_slots_are_valid(BYTES("\1\0\1\0")));
    ck_assert(!promise_slots_are_valid(BYTES("\0\1\1\0")));
    ck_assert(!promise_slots_are_valid(BYTES("\0\x40")));
}
END_TEST

START_TEST(a_decision_has_its_permanent_form_and_whole_shards) {
    const struct span whole = BYTES(TIME SHARD SHARD);
    const size_t head = BYTES(TIME).length;
    struct promise_decision decision;
    for (size_t length = 0; length <= whole.length; length++) {
        ck_assert(promise_decision_read(span_of(whole.bytes, length), &decision) ==
                  (length >= head && (length - head) % PROMISE_SHARD_BYTES == 0));
    }
    ck_assert_int_eq(decision.time_ms, TIME_MS);
    ck_assert(span_equal(decision.shards, BYTES(SHARD SHARD)));
    struct buffer value = BUFFER_EMPTY;
    promise_decision_write(&decision, &value);
    ck_assert(span_equal(buffer_span(&value), whole));
    buffer_free(&value);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_name_is_the_kind_and_the_id_in_their_permanent_form,
        a_name_needs_its_length_a_known_kind_and_a_slot_that_exists,
        a_part_has_its_permanent_form,
        a_part_needs_its_whole_head_and_valid_slots,
        a_part_can_pin_all_slots,
        slots_are_whole_ascending_and_at_least_one,
        a_decision_has_its_permanent_form_and_whole_shards,
    };
    return unit_run(unit_suite("promise", tests, UNIT_COUNT(tests)));
}
