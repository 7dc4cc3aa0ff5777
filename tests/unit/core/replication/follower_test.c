/* What a replica makes of what its primary says: each length and position at its bound, under right
 * checksums. */
#include "core/replication/follower.h"

#include "base/memory.h"
#include "core/store/features.h"
#include "tests/unit/unit.h"

#include <lz4.h>

#define SEED 42
#define END 1000 /* of the replica's log */
#define SLOT 7   /* whose image is missing */
#define REPEATED "abcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabcabc"

static const struct history history = {.epoch = 3, .id = "history"};

struct fixture {
    struct follower *follower;
    struct replica_slots *slots;
    struct buffer image; /* that came last */
};

static void target_log(void *context, struct follower_log *log) {
    (void)context;
    lineage_add(&log->lineage, &history, 0);
    log->end = END;
}

/* It ends when the test says so. */
static enum follower_change target_cut(void *context, const struct message_plan *plan,
                                       struct slot_set *touched, struct buffer *report) {
    (void)context;
    (void)plan;
    (void)report;
    slot_set_add(touched, SLOT + 1);
    return FOLLOWER_CHANGE_LATER;
}

static void target_await(void *context, const struct slot_set *slots) {
    (void)context;
    (void)slots;
}

static bool target_image(void *context, struct span chunk, struct buffer *report) {
    (void)report;
    struct fixture *fixture = context;
    buffer_clear(&fixture->image);
    buffer_append_span(&fixture->image, chunk);
    return true;
}

static bool target_slot(void *context, const struct message_slot *slot, struct buffer *report) {
    (void)context;
    (void)slot;
    (void)report;
    return true;
}

static bool target_complete(void *context, struct buffer *report) {
    (void)context;
    (void)report;
    return true;
}

static bool target_turn(void *context, const struct message_turn *turn, struct buffer *report) {
    (void)context;
    (void)turn;
    (void)report;
    return true;
}

static bool target_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    (void)context;
    (void)frame;
    (void)report;
    return true;
}

/* Replaces the link. The state of the slots stays. */
static void fixture_connect(struct fixture *fixture) {
    follower_free(fixture->follower);
    fixture->follower = follower_new(&(struct follower_plan){
        .target = {.context = fixture,
                   .log = target_log,
                   .cut = target_cut,
                   .await = target_await,
                   .image = target_image,
                   .slot = target_slot,
                   .complete = target_complete,
                   .turn = target_turn,
                   .frame = target_frame},
        .slots = fixture->slots,
        .version = MESSAGE_VERSION,
        .seed = SEED,
    });
}

static void fixture_open(struct fixture *fixture) {
    *fixture = (struct fixture){.slots = memory_alloc_zeroed(sizeof(*fixture->slots))};
    slot_set_add(&fixture->slots->missing, SLOT);
    fixture_connect(fixture);
}

static void fixture_close(struct fixture *fixture) {
    follower_free(fixture->follower);
    buffer_free(&fixture->image);
    memory_free(fixture->slots);
}

/* Gives it what was written, and takes that away. */
static bool takes(struct fixture *fixture, struct buffer *messages) {
    bool goes_on = follower_receive(fixture->follower, buffer_span(messages), 1);
    ck_assert(goes_on == (follower_reason(fixture->follower)[0] == '\0'));
    buffer_free(messages);
    return goes_on;
}

static bool takes_plan_of(struct fixture *fixture, enum plan_mode mode, uint64_t position) {
    struct message_plan *plan = memory_alloc_zeroed(sizeof(*plan));
    *plan = (struct message_plan){
        .version = MESSAGE_VERSION, .mode = mode, .history = history, .position = position};
    lineage_add(&plan->lineage, &history, 0);
    struct buffer messages = BUFFER_EMPTY;
    message_write_plan(&messages, SEED, plan);
    memory_free(plan);
    return takes(fixture, &messages);
}

static bool takes_plan(struct fixture *fixture, uint64_t position) {
    return takes_plan_of(fixture, PLAN_GO_ON, position);
}

static bool takes_slots(struct fixture *fixture, uint16_t slot, uint64_t position, size_t more) {
    struct buffer row = BUFFER_EMPTY;
    struct buffer messages = BUFFER_EMPTY;
    message_write_slots(&row, SEED, &(struct message_slot){.slot = slot, .position = position}, 1);
    buffer_append_byte(&row, 0);
    message_write(
        &messages, SEED, MESSAGE_SLOTS,
        span_of(row.bytes + MESSAGE_HEADER_BYTES, row.length - MESSAGE_HEADER_BYTES - 1 + more));
    buffer_free(&row);
    return takes(fixture, &messages);
}

static bool takes_complete(struct fixture *fixture) {
    struct buffer messages = BUFFER_EMPTY;
    message_write(&messages, SEED, MESSAGE_COMPLETE, span_of("", 0));
    return takes(fixture, &messages);
}

START_TEST(a_plan_goes_on_where_the_log_ends) {
    for (uint64_t position = END - 1; position <= END + 1; position++) {
        struct fixture fixture;
        fixture_open(&fixture);
        ck_assert(takes_plan(&fixture, position) == (position == END));
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(an_image_is_of_a_slot_that_is_missing_and_not_before_the_log) {
    static const struct {
        uint16_t slot;
        uint64_t position;
        size_t more;
        bool is_taken;
    } rows[] = {
        {SLOT, END, 0, true},      {SLOT, END - 1, 0, false}, {SLOT - 1, END, 0, false},
        {SLOT + 1, END, 0, false}, {SLOT, END, 1, false},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct fixture fixture;
        fixture_open(&fixture);
        ck_assert(takes_plan(&fixture, END));
        bool is_taken = takes_slots(&fixture, rows[i].slot, rows[i].position, rows[i].more);
        ck_assert_msg(is_taken == rows[i].is_taken, "row %zu", i);
        fixture_close(&fixture);
    }
}
END_TEST

START_TEST(slots_that_a_cut_touched_are_missing_however_late_it_ends) {
    struct fixture fixture;
    fixture_open(&fixture);
    ck_assert(takes_plan_of(&fixture, PLAN_CUT, END));
    ck_assert_int_eq(follower_stage(fixture.follower), FOLLOWER_CHANGE);
    struct slot_set touched = {{0}};
    slot_set_add(&touched, SLOT + 2);
    ck_assert(follower_changed(fixture.follower, true, &touched, span_of("", 0)));
    ck_assert_int_eq(follower_stage(fixture.follower), FOLLOWER_IMAGES);
    ck_assert_uint_eq(slot_set_count(&fixture.slots->missing), 3);
    ck_assert(slot_set_has(&fixture.slots->missing, SLOT + 1));
    ck_assert(slot_set_has(&fixture.slots->missing, SLOT + 2));
    fixture_close(&fixture);
}
END_TEST

/* Connects to a primary whose WAL has `count` histories after the replica's. The one with number n
 * begins at END + 10 * n. The last `foreign_count` of them are from another line of primaries. */
static void connect_after(struct fixture *fixture, uint16_t count, uint16_t foreign_count) {
    struct message_plan *plan = memory_alloc_zeroed(sizeof(*plan));
    *plan = (struct message_plan){
        .version = MESSAGE_VERSION, .mode = PLAN_GO_ON, .history = history, .position = END};
    lineage_add(&plan->lineage, &history, 0);
    for (uint16_t n = 1; n <= count; n++) {
        const struct history next = {.epoch = history.epoch + n,
                                     .id = {n + foreign_count > count ? 'f' : 'h'}};
        lineage_add(&plan->lineage, &next, END + 10U * n);
    }
    struct buffer messages = BUFFER_EMPTY;
    message_write_plan(&messages, SEED, plan);
    memory_free(plan);
    fixture_connect(fixture);
    ck_assert(takes(fixture, &messages));
}

START_TEST(a_slot_is_synced_again_if_its_history_is_lost_or_forgotten) {
    struct fixture fixture;
    fixture_open(&fixture);
    struct slot_set *missing = &fixture.slots->missing;
    slot_set_clear(missing);
    const uint16_t last = REPLICA_SLOTS_HISTORIES + 1;
    for (uint16_t n = 1; n <= last; n++) {
        connect_after(&fixture, n, 0);
        ck_assert(slot_set_is_empty(missing));
        slot_set_add(missing, n);
        ck_assert(takes_slots(&fixture, n, END + 10U * n + 5, 0));
    }
    connect_after(&fixture, last, 0);
    ck_assert_uint_eq(slot_set_count(missing), 1);
    ck_assert(slot_set_has(missing, 1));
    connect_after(&fixture, last, 2);
    ck_assert_uint_eq(slot_set_count(missing), 3);
    ck_assert(slot_set_has(missing, last - 1) && slot_set_has(missing, last));
    fixture_close(&fixture);
}
END_TEST

START_TEST(images_are_complete_once_none_is_missing) {
    for (int sent = 0; sent < 2; sent++) {
        struct fixture fixture;
        fixture_open(&fixture);
        ck_assert(takes_plan(&fixture, END));
        ck_assert(sent == 0 || takes_slots(&fixture, SLOT, END, 0));
        ck_assert(takes_complete(&fixture) == (sent == 1));
        fixture_close(&fixture);
    }
}
END_TEST

/* The first five bytes of an image of ten, then so many. */
static bool takes_more(size_t length) {
    struct fixture fixture;
    struct buffer messages = BUFFER_EMPTY;
    fixture_open(&fixture);
    ck_assert(takes_plan(&fixture, END));
    struct message_image image = {.length = 10, .stored = 10, .part = SPAN_LITERAL("01234")};
    message_write_image(&messages, SEED, &image);
    message_write(&messages, SEED, MESSAGE_MORE, span_of("56789x", length));
    bool is_taken = takes(&fixture, &messages);
    ck_assert(span_is(buffer_span(&fixture.image), length == 5 ? "0123456789" : ""));
    fixture_close(&fixture);
    return is_taken;
}

START_TEST(what_comes_in_parts_is_no_longer_than_said) {
    ck_assert(takes_more(4));
    ck_assert(takes_more(5));
    ck_assert(!takes_more(6));
}
END_TEST

/* An image that was compressed, and is said to be of this length. */
static bool takes_compressed(size_t length) {
    char stored[sizeof(REPEATED)];
    int stored_length =
        LZ4_compress_default(REPEATED, stored, sizeof(REPEATED) - 1, sizeof(stored));
    ck_assert_int_gt(stored_length, 0);
    struct fixture fixture;
    struct buffer messages = BUFFER_EMPTY;
    fixture_open(&fixture);
    ck_assert(takes_plan(&fixture, END));
    message_write_image(&messages, SEED,
                        &(struct message_image){.length = length,
                                                .stored = (size_t)stored_length,
                                                .part = span_of(stored, (size_t)stored_length)});
    bool is_taken = takes(&fixture, &messages);
    ck_assert(!is_taken || span_is(buffer_span(&fixture.image), REPEATED));
    fixture_close(&fixture);
    return is_taken;
}

START_TEST(a_compressed_image_has_the_length_that_was_said) {
    const size_t length = sizeof(REPEATED) - 1;
    ck_assert(takes_compressed(length));
    ck_assert(!takes_compressed(length - 1));
    ck_assert(!takes_compressed(length + 1));
    ck_assert(!takes_compressed(LZ4_MAX_INPUT_SIZE));
    ck_assert(!takes_compressed(SIZE_MAX));
}
END_TEST

/* In the log: a frame, or the turn to a history, at this position. */
static bool takes_at(uint64_t position, bool is_turn) {
    struct fixture fixture;
    struct buffer messages = BUFFER_EMPTY;
    fixture_open(&fixture);
    ck_assert(takes_plan(&fixture, END));
    ck_assert(takes_slots(&fixture, SLOT, END, 0));
    ck_assert(takes_complete(&fixture));
    if (is_turn) {
        message_write_turn(&messages, SEED, &(struct message_turn){.position = position});
    } else {
        message_write_frame(&messages, SEED,
                            &(struct message_frame){
                                .position = position, .length = 5, .part = SPAN_LITERAL("frame")});
    }
    bool is_taken = takes(&fixture, &messages);
    fixture_close(&fixture);
    return is_taken;
}

START_TEST(frames_and_histories_begin_where_the_log_ends) {
    for (int is_turn = 0; is_turn < 2; is_turn++) {
        ck_assert(takes_at(END, is_turn != 0));
        ck_assert(!takes_at(END - 1, is_turn != 0));
        ck_assert(!takes_at(END + 1, is_turn != 0));
    }
}
END_TEST

START_TEST(a_space_report_is_sent_once) {
    struct buffer out = BUFFER_EMPTY;
    const struct message_space space = {.level = SPACE_SHORT};
    struct follower *follower = follower_new(&(struct follower_plan){.version = MESSAGE_VERSION});
    follower_announce_space(follower, &out, &space);
    ck_assert_uint_gt(out.length, 0);
    buffer_free(&out);
    follower_announce_space(follower, &out, &space);
    ck_assert_uint_eq(out.length, 0);
    follower_free(follower);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_plan_goes_on_where_the_log_ends,
        an_image_is_of_a_slot_that_is_missing_and_not_before_the_log,
        slots_that_a_cut_touched_are_missing_however_late_it_ends,
        a_slot_is_synced_again_if_its_history_is_lost_or_forgotten,
        images_are_complete_once_none_is_missing,
        what_comes_in_parts_is_no_longer_than_said,
        a_compressed_image_has_the_length_that_was_said,
        frames_and_histories_begin_where_the_log_ends,
        a_space_report_is_sent_once,
    };
    return unit_run(unit_suite("follower", tests, UNIT_COUNT(tests)));
}
