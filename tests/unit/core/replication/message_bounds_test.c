/* Messages of a link under right checksums: each length, count and position at its bound. */
#include "core/replication/message.h"
#include "core/store/image/digest_keys.h"

#include "tests/unit/bounds.h"

#define SEED 42
#define HISTORY_BYTES (8 + HISTORY_ID_BYTES)
#define HELLO_BYTES 32
#define PART_BYTES (HISTORY_BYTES + 8) /* of a lineage */

/* The body of the only message that was written. */
static struct span body_of(const struct buffer *message) {
    return span_of(message->bytes + MESSAGE_HEADER_BYTES, message->length - MESSAGE_HEADER_BYTES);
}

static enum message_status read_header(size_t length, unsigned kind) {
    struct buffer message = BUFFER_EMPTY;
    message_write(&message, SEED, (enum message_kind)kind, span_of("", 0));
    bytes_store_u32(message.bytes, (uint32_t)length);
    struct span rest = buffer_span(&message);
    enum message_kind found;
    struct span body;
    enum message_status status = message_read(&rest, SEED, &found, &body);
    buffer_free(&message);
    return status;
}

START_TEST(a_header_has_a_possible_length_and_kind) {
    ck_assert_int_eq(read_header(MESSAGE_BODY_BYTES_MAX, MESSAGE_BEAT), MESSAGE_PARTIAL);
    ck_assert_int_eq(read_header(MESSAGE_BODY_BYTES_MAX + 1, MESSAGE_BEAT), MESSAGE_DAMAGED);
    ck_assert_int_eq(read_header(0, MESSAGE_HELLO - 1), MESSAGE_DAMAGED);
    ck_assert_int_eq(read_header(0, MESSAGE_HELLO), MESSAGE_DONE);
    ck_assert_int_eq(read_header(0, MESSAGE_KINDS - 1), MESSAGE_DONE);
    ck_assert_int_eq(read_header(0, MESSAGE_KINDS), MESSAGE_DAMAGED);
}
END_TEST

/* ---- hello and plan ---- */

static bool takes_hello(char *bytes, size_t length) {
    struct message_hello *hello = memory_alloc(sizeof(*hello));
    bool is_taken = message_read_hello(span_of(bytes, length), hello);
    memory_free(hello);
    return is_taken;
}

START_TEST(the_histories_of_a_hello_begin_in_order_and_within_its_log) {
    static const struct bound bounds[] = {
        {"first begin", HELLO_BYTES + HISTORY_BYTES, 8, 20, 21},
        {"last begin", HELLO_BYTES + PART_BYTES + HISTORY_BYTES, 8, 10, 9},
        {"last begin", HELLO_BYTES + PART_BYTES + HISTORY_BYTES, 8, 30, 31},
        {"end of the log", HELLO_BYTES - 8, 8, 20, 19},
    };
    struct message_hello *hello = memory_alloc_zeroed(sizeof(*hello));
    hello->position = 30;
    lineage_add(&hello->lineage, &(struct history){.epoch = 1}, 10);
    lineage_add(&hello->lineage, &(struct history){.epoch = 2}, 20);
    struct buffer message = BUFFER_EMPTY;
    message_write_hello(&message, SEED, hello);
    bounds_check(body_of(&message), bounds, UNIT_COUNT(bounds), takes_hello);
    buffer_free(&message);
    memory_free(hello);
}
END_TEST

START_TEST(a_lineage_has_at_most_as_many_histories_as_there_is_room_for) {
    size_t length = HELLO_BYTES + (LINEAGE_PARTS_MAX + 1) * PART_BYTES;
    char *bytes = memory_alloc_zeroed(length);
    ck_assert(takes_hello(bytes, length - PART_BYTES));
    ck_assert(!takes_hello(bytes, length));
    ck_assert(takes_hello(bytes, HELLO_BYTES));
    ck_assert(!takes_hello(bytes, HELLO_BYTES - 1));
    memory_free(bytes);
}
END_TEST

static bool takes_plan(char *bytes, size_t length) {
    struct message_plan *plan = memory_alloc(sizeof(*plan));
    bool is_taken = message_read_plan(span_of(bytes, length), plan);
    memory_free(plan);
    return is_taken;
}

START_TEST(a_plan_has_a_known_mode_and_the_slots_that_belong_to_it) {
    static const struct bound modes[] = {
        {"mode", 24, 1, PLAN_GO_ON, PLAN_GO_ON - 1},
        {"mode without slots", 24, 1, PLAN_RESET, PLAN_CHANGED},
    };
    static const struct bound mode_with_slots = {"mode", 24, 1, PLAN_CHANGED, PLAN_CHANGED + 1};
    struct message_plan *plan = memory_alloc_zeroed(sizeof(*plan));
    struct buffer message = BUFFER_EMPTY;
    plan->mode = PLAN_CUT;
    message_write_plan(&message, SEED, plan);
    bounds_check(body_of(&message), modes, UNIT_COUNT(modes), takes_plan);
    bounds_check_length(body_of(&message), takes_plan);
    buffer_clear(&message);
    plan->mode = PLAN_CHANGED;
    message_write_plan(&message, SEED, plan);
    bounds_check(body_of(&message), &mode_with_slots, 1, takes_plan);
    bounds_check_length(body_of(&message), takes_plan);
    buffer_free(&message);
    memory_free(plan);
}
END_TEST

/* ---- images, slots, frames, digests ---- */

static bool takes_image(char *bytes, size_t length) {
    struct message_image image;
    return message_read_image(span_of(bytes, length), &image);
}

START_TEST(an_image_is_no_longer_than_said_compressed_or_not) {
    static const struct bound bounds[] = {
        {"length", 0, 8, 7, 6},
        {"stored length", 8, 8, 5, 4},
        {"stored length", 8, 8, 10, 11},
    };
    struct buffer message = BUFFER_EMPTY;
    struct message_image image = {.length = 10, .stored = 7, .part = SPAN_LITERAL("12345")};
    message_write_image(&message, SEED, &image);
    bounds_check(body_of(&message), bounds, UNIT_COUNT(bounds), takes_image);
    ck_assert(takes_image(message.bytes + MESSAGE_HEADER_BYTES, 16));
    ck_assert(!takes_image(message.bytes + MESSAGE_HEADER_BYTES, 15));
    buffer_free(&message);
}
END_TEST

static bool takes_slot(char *bytes, size_t length) {
    struct span body = span_of(bytes, length);
    struct message_slot slot;
    return message_read_slot(&body, &slot);
}

START_TEST(a_row_of_a_slot_is_whole_and_the_slot_exists) {
    static const struct bound bounds[] = {{"slot", 0, 2, SLOTS - 1, SLOTS}};
    struct buffer message = BUFFER_EMPTY;
    message_write_slots(&message, SEED, &(struct message_slot){.keys = 1}, 1);
    bounds_check(body_of(&message), bounds, UNIT_COUNT(bounds), takes_slot);
    bounds_check_length(body_of(&message), takes_slot);
    buffer_free(&message);
}
END_TEST

static bool takes_frame(char *bytes, size_t length) {
    struct message_frame frame;
    return message_read_frame(span_of(bytes, length), &frame);
}

START_TEST(a_frame_has_content_and_no_more_than_it_says) {
    static const struct bound with_part[] = {{"length", 16, 8, 5, 4}};
    static const struct bound without_part[] = {{"length", 16, 8, 1, 0}};
    struct buffer message = BUFFER_EMPTY;
    struct message_frame frame = {.length = 9, .part = SPAN_LITERAL("12345")};
    message_write_frame(&message, SEED, &frame);
    bounds_check(body_of(&message), with_part, 1, takes_frame);
    buffer_clear(&message);
    frame.part = span_of("", 0);
    message_write_frame(&message, SEED, &frame);
    bounds_check(body_of(&message), without_part, 1, takes_frame);
    bounds_check_length(body_of(&message), takes_frame);
    buffer_free(&message);
}
END_TEST

static bool takes_digest(char *bytes, size_t length) {
    struct message_digest digest;
    return message_read_digest(span_of(bytes, length), &digest);
}

START_TEST(a_digest_is_of_a_slot_and_has_known_flags) {
    static const struct bound bounds[] = {
        {"slot", 0, 2, SLOTS - 1, SLOTS},
        {"flags", 2, 1, 7, 8},
    };
    struct buffer message = BUFFER_EMPTY;
    message_write_digest(&message, SEED, &(struct message_digest){.rows = SPAN_LITERAL("")});
    bounds_check(body_of(&message), bounds, UNIT_COUNT(bounds), takes_digest);
    bounds_check_length(body_of(&message), takes_digest);
    buffer_free(&message);
}
END_TEST

static bool takes_heal(char *bytes, size_t length) {
    struct message_heal heal;
    return message_read_heal(span_of(bytes, length), &heal);
}

static bool takes_value(char *bytes, size_t length) {
    struct message_value value;
    return message_read_value(span_of(bytes, length), &value);
}

static bool takes_fetch(char *bytes, size_t length) {
    struct message_fetch fetch;
    return message_read_fetch(span_of(bytes, length), &fetch);
}

START_TEST(what_heals_a_slot_has_known_flags) {
    static const struct bound of_heal[] = {
        {"outvoted", HISTORY_BYTES + SLOT_SET_BYTES, 1, 1, 0},
        {"outvoted", HISTORY_BYTES + SLOT_SET_BYTES, 1, 1, 2},
    };
    static const struct bound of_value[] = {{"flags", 12, 1, 7, 8}};
    struct buffer message = BUFFER_EMPTY;
    message_write_heal(&message, SEED, &(struct message_heal){.is_outvoted = false});
    bounds_check_length(body_of(&message), takes_heal);
    buffer_clear(&message);
    message_write_heal(&message, SEED, &(struct message_heal){.is_outvoted = true});
    bounds_check(body_of(&message), of_heal, UNIT_COUNT(of_heal), takes_heal);
    buffer_clear(&message);
    message_write_value(&message, SEED, &(struct message_value){.part = SPAN_LITERAL("")});
    bounds_check(body_of(&message), of_value, UNIT_COUNT(of_value), takes_value);
    bounds_check_length(body_of(&message), takes_value);
    buffer_clear(&message);
    message_write_fetch(&message, SEED, &(struct message_fetch){.rows = SPAN_LITERAL("")});
    bounds_check_length(body_of(&message), takes_fetch);
    buffer_free(&message);
}
END_TEST

static bool takes_key(char *bytes, size_t length) {
    struct span rows = span_of(bytes, length);
    struct digest_key key;
    return digest_keys_read(&rows, &key);
}

START_TEST(a_row_of_a_key_ends_with_the_digest_at_the_latest) {
    static const struct bound bounds[] = {{"length of the key", 12, 4, 3, 4}};
    struct buffer rows = BUFFER_EMPTY;
    digest_keys_add(&rows, &(struct digest_key){.key = SPAN_LITERAL("key")});
    bounds_check(buffer_span(&rows), bounds, UNIT_COUNT(bounds), takes_key);
    bounds_check_length(buffer_span(&rows), takes_key);
    buffer_free(&rows);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_header_has_a_possible_length_and_kind,
        the_histories_of_a_hello_begin_in_order_and_within_its_log,
        a_lineage_has_at_most_as_many_histories_as_there_is_room_for,
        a_plan_has_a_known_mode_and_the_slots_that_belong_to_it,
        an_image_is_no_longer_than_said_compressed_or_not,
        a_row_of_a_slot_is_whole_and_the_slot_exists,
        a_frame_has_content_and_no_more_than_it_says,
        a_digest_is_of_a_slot_and_has_known_flags,
        what_heals_a_slot_has_known_flags,
        a_row_of_a_key_ends_with_the_digest_at_the_latest,
    };
    return unit_run(unit_suite("message_bounds", tests, UNIT_COUNT(tests)));
}
