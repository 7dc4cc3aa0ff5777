/* Where the moment of a wish is, and from which base it is rebuilt. */
#include "core/undo/moment.h"

#include "core/commands/note.h"
#include "core/oplog/segments.h"
#include "core/undo/time_candidates.h"
#include "tests/unit/core/undo/written_node.h"
#include "tests/unit/unit.h"

#include <sys/uio.h>

#define SEGMENT_BYTES 4096
#define SECOND(number) (WRITTEN_BEGIN_MS + (int64_t)(number)*1000)

/* Writes a frame of that time. Answers the position behind it. */
static uint64_t write_at(struct written_node *node, int64_t time_ms) {
    char words[1100];
    snprintf(words, sizeof(words), "set key %01000d", 0);
    written_node_set_time(node, time_ms);
    written_node_say(node, words);
    return written_node_end_frame(node);
}

static void save_at(struct written_node *node, int64_t time_ms) {
    written_node_set_time(node, time_ms);
    written_node_begin_snapshot(node);
    written_node_end_snapshot(node);
}

static struct moment_wish at(int64_t time_ms) {
    return (struct moment_wish){.time_ms = time_ms, .position = MOMENT_BY_TIME};
}

/* The moment is closed already. */
static struct moment find_in(struct written_node *node, const struct past_files *files,
                             struct moment_wish wish) {
    struct moment moment;
    enum moment_status status =
        moment_find(files, &wish, &(struct past_pace){0}, &moment, &node->report);
    ck_assert_msg(status == MOMENT_FOUND, "%s", written_node_report(node));
    ck_assert_uint_eq(node->report.length, 0);
    ck_assert((moment.reader == NULL) == (moment.base.place == BASE_EMPTY));
    moment_close(&moment);
    return moment;
}

static struct moment find(struct written_node *node, struct moment_wish wish) {
    const struct past_files files = written_node_files(node);
    return find_in(node, &files, wish);
}

static void expect_none(struct written_node *node, struct moment_wish wish,
                        enum moment_status status, const char *text) {
    const struct past_files files = written_node_files(node);
    struct moment moment;
    ck_assert_int_eq(moment_find(&files, &wish, &(struct past_pace){0}, &moment, &node->report),
                     status);
    ck_assert_msg(strstr(written_node_report(node), text) != NULL, "%s", node->report.bytes);
    buffer_clear(&node->report);
}

/* Cuts the file of the segment that has the position there. */
static void damage_at(struct written_node *node, uint64_t position) {
    struct segments segments = SEGMENTS_EMPTY;
    ck_assert_int_eq(segments_read(&segments, &node->log), 0);
    const struct segment_found *found = &segments.found[segments.count - 1];
    while (found->name.first > position) {
        found--;
    }
    ck_assert_int_eq(segment_cut(found, position, &node->log), 0);
    segments_free(&segments);
}

static void remove_first_segment(struct written_node *node) {
    struct segments segments = SEGMENTS_EMPTY;
    ck_assert_int_eq(segments_read(&segments, &node->log), 0);
    ck_assert_int_eq(segment_remove(&segments.found[0], &node->log), 0);
    segments_free(&segments);
}

START_TEST(the_moment_is_before_the_first_later_frame_and_has_the_newest_base) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    uint64_t ends[41] = {0};
    for (int i = 1; i <= 40; i++) {
        ends[i] = write_at(node, SECOND(i));
        if (i == 10 || i == 25) {
            save_at(node, SECOND(i));
        }
    }
    for (int i = 0; i <= 40; i++) {
        struct moment moment = find(node, at(SECOND(i)));
        ck_assert_uint_eq(moment.position, ends[i]);
        ck_assert_uint_eq(moment.frame, ends[i]);
        ck_assert_int_eq(moment.base.place, i < 10 ? BASE_EMPTY : i < 25 ? BASE_KEPT : BASE_LAST);
        ck_assert_uint_eq(find(node, at(SECOND(i) + 999)).position, ends[i]);
    }
    expect_none(node, at(SECOND(0) - 1), MOMENT_TOO_EARLY, "is 2023-11-14T22:13:20.000Z");
    remove_first_segment(node);
    expect_none(node, at(SECOND(9)), MOMENT_TOO_EARLY, "is 2023-11-14T22:13:30.000Z");
    written_node_free(node);
}
END_TEST

START_TEST(damage_matters_only_around_the_moment) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    uint64_t ends[41] = {0};
    for (int i = 1; i <= 40; i++) {
        ends[i] = write_at(node, SECOND(i));
    }
    char name[DISK_NAME_BYTES_MAX];
    segment_name_write(name, (struct segment_name){.first = 0, .epoch = 1});
    int error;
    struct disk_file *file = node->log.open(node->log.context, name, false, &error);
    ck_assert_int_eq(node->log.write(file, &(struct iovec){name, strlen(name)}, 1, ends[1] + 500),
                     0);
    node->log.close(file);
    ck_assert_uint_eq(find(node, at(SECOND(30))).position, ends[30]);
    expect_none(node, at(SECOND(3)), MOMENT_FAILED, "checksum");
    written_node_free(node);
}
END_TEST

/* The step comes at each place of a segment. */
static void check_step_back(int64_t step_ms) {
    for (int before = 8; before < 13; before++) {
        struct written_node *node = written_node_new(1, SEGMENT_BYTES);
        uint64_t end = 0;
        for (int i = 0; i < before; i++) {
            end = write_at(node, SECOND(90));
        }
        write_at(node, SECOND(100) + 1);
        for (int i = 0; i < 10; i++) {
            write_at(node, SECOND(100) - step_ms);
        }
        if (step_ms < TIME_STEP_IGNORED_MS) {
            ck_assert_uint_eq(find(node, at(SECOND(100))).position, end);
        } else {
            expect_none(node, at(SECOND(100)), MOMENT_FAILED, "is ambiguous");
        }
        written_node_free(node);
    }
}

START_TEST(frames_that_pass_each_other_do_not_hide_a_later_one) {
    check_step_back(5);
}
END_TEST

START_TEST(a_clock_that_steps_back_does_not_hide_a_later_frame) {
    check_step_back(60000);
}
END_TEST

static int64_t second_40(void) {
    return SECOND(40);
}

START_TEST(an_ambiguous_time_lists_offsets_that_select_each_candidate) {
    /* The candidates for second 15 follow the writes with these indexes. It is second 40 now. */
    static const struct {
        int seconds[6];
        int first;
        int last;
    } cases[] = {
        {{10, 99, 11, 12, 20, 21}, 0, 3}, {{10, 97, 98, 99, 20, 21}, 0, 3},
        {{9, 10, 1, 2, 20, 21}, 1, 3},    {{9, 10, 96, 97, 98, 99}, 1, 5},
        {{10, 1, 12, 20, 99, 30}, 2, 2},  {{14, 16, 18, 20, 22, 18}, 0, 2},
        {{14, 40, 41, 42, 43, 44}, 0, 0}, {{14, 16, 17, 22, 23, 19}, 0, 0},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases) * 6; i++) {
        struct written_node *node = written_node_new(1, SEGMENT_BYTES);
        uint64_t ends[6];
        for (size_t j = 0; j < 6; j++) {
            ends[j] = write_at(node, SECOND(cases[i / 6].seconds[j]));
            if (j == i % 6) {
                save_at(node, SECOND(cases[i / 6].seconds[j]));
            }
        }
        const struct moment latest =
            find(node, (struct moment_wish){SECOND(15), .position = MOMENT_LATEST});
        const uint64_t positions[] = {ends[cases[i / 6].first], ends[cases[i / 6].last]};
        ck_assert_uint_eq(latest.position, ends[5]);
        for (size_t j = 0; j < 2; j++) {
            struct moment_wish wish = at(SECOND(15));
            char offset[LOG_OFFSET_TEXT_BYTES];
            snprintf(offset, sizeof(offset), "%.8s:%llu", latest.offset,
                     (unsigned long long)positions[j]);
            wish.read_clock_ms = second_40;
            if (positions[0] != positions[1]) {
                expect_none(node, wish, MOMENT_FAILED, offset);
                wish.offsets = span_of_string(offset);
            }
            ck_assert_uint_eq(find(node, wish).position, positions[j]);
        }
        written_node_free(node);
    }
}
END_TEST

START_TEST(a_noted_step_forward_makes_earlier_and_skipped_times_ambiguous) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    uint64_t ends[5];
    ends[0] = write_at(node, SECOND(10));
    ends[1] = write_at(node, SECOND(20));
    ends[2] = write_at(node, SECOND(30));
    ends[3] = write_at(node, SECOND(45)); /* after the step, but before its note */
    struct buffer room = BUFFER_EMPTY;
    const struct effect effect = note_effect(
        &(struct note){.kind = NOTE_CLOCK, .clock = {ends[1], SECOND(30), SECOND(45), 0}}, &room);
    written_node_add(node, &effect);
    buffer_free(&room);
    written_node_end_frame(node);
    ends[4] = write_at(node, SECOND(50));
    /* A second, and the write that one of its candidates follows. */
    static const int cases[][2] = {{26, 0}, {26, 1}, {36, 1}, {36, 2}, {36, 4}};
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        char offset[LOG_OFFSET_TEXT_BYTES];
        snprintf(offset, sizeof(offset), ":%llu (", (unsigned long long)ends[cases[i][1]]);
        expect_none(node, at(SECOND(cases[i][0])), MOMENT_FAILED, offset);
    }
    ck_assert_uint_eq(find(node, at(SECOND(46))).position, ends[3]);
    written_node_free(node);
}
END_TEST

START_TEST(a_late_note_counts_once_and_only_for_earlier_writes) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    const uint64_t first = write_at(node, SECOND(10));
    const uint64_t stop = write_at(node, SECOND(20));
    const uint64_t later = write_at(node, SECOND(40));
    write_at(node, SECOND(50));
    struct buffer room = BUFFER_EMPTY;
    const struct effect effect = note_effect(
        &(struct note){.kind = NOTE_CLOCK, .clock = {stop, SECOND(21), SECOND(26), first}}, &room);
    for (int i = 0; i < 2; i++) {
        written_node_add(node, &effect);
        written_node_end_frame(node);
    }
    buffer_free(&room);
    expect_none(node, at(SECOND(24)), MOMENT_FAILED, "is ambiguous");
    ck_assert_uint_eq(find(node, at(SECOND(27))).position, stop);
    ck_assert_uint_eq(find(node, at(SECOND(41))).position, later);
    written_node_free(node);
}
END_TEST

START_TEST(a_base_of_a_replica_whose_clock_is_behind_is_not_taken_for_older) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    uint64_t end = write_at(node, SECOND(10));
    write_at(node, SECOND(20));
    save_at(node, SECOND(12));
    struct moment moment = find(node, at(SECOND(15)));
    ck_assert_uint_eq(moment.position, end);
    ck_assert_int_eq(moment.base.place, BASE_EMPTY);
    written_node_free(node);
}
END_TEST

START_TEST(the_oldest_base_of_a_replica_that_lagged_serves_times_before_its_own) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    for (int i = 1; i <= 10; i++) {
        write_at(node, SECOND(i));
    }
    save_at(node, SECOND(100));
    remove_first_segment(node);
    uint64_t end = write_at(node, SECOND(11));
    write_at(node, SECOND(12));
    ck_assert_uint_eq(find(node, at(SECOND(11))).position, end);
    expect_none(node, at(SECOND(9)), MOMENT_TOO_EARLY, "the earliest recoverable point in time");
    written_node_free(node);
}
END_TEST

START_TEST(a_damaged_base_gives_way_to_an_older_one) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    write_at(node, SECOND(1));
    save_at(node, SECOND(1));
    uint64_t end = write_at(node, SECOND(2));
    save_at(node, SECOND(2));
    simulated_disk_flip_bit_at(node->simulated, WRITTEN_SNAPSHOT, 80000); /* in its index */
    struct moment moment = find(node, at(SECOND(3)));
    ck_assert_uint_eq(moment.position, end);
    ck_assert_int_eq(moment.base.place, BASE_KEPT);
    written_node_free(node);
}
END_TEST

START_TEST(a_torn_end_is_the_end_if_no_server_writes) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    uint64_t end = write_at(node, SECOND(1));
    write_at(node, SECOND(2));
    struct past_files files = written_node_files(node);
    files.log_end = OPLOG_READ_ALL;
    damage_at(node, end + 100);
    ck_assert_uint_eq(find_in(node, &files, at(SECOND(3))).position, end);
    expect_none(node, at(SECOND(3)), MOMENT_FAILED, "torn");
    written_node_free(node);
}
END_TEST

START_TEST(a_position_must_begin_a_group_of_that_time) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    const uint64_t frame = write_at(node, SECOND(1));
    written_node_set_time(node, SECOND(2));
    written_node_say(node, "set a 1");
    const uint64_t second = written_node_group_position(node);
    written_node_say(node, "mset b 2 c 3");
    save_at(node, SECOND(2));
    const uint64_t end = written_node_end_frame(node);
    for (uint64_t position = frame; position <= end; position++) {
        const struct moment_wish wish = {.time_ms = SECOND(2), .position = position};
        if (position == frame || position == frame + OPLOG_FRAME_HEADER_BYTES ||
            position == second) {
            struct moment moment = find(node, wish);
            ck_assert_uint_eq(moment.frame, frame);
            ck_assert_uint_eq(moment.position, position == second ? second : frame);
            ck_assert_int_eq(moment.base.place, BASE_EMPTY);
        } else {
            expect_none(node, wish, MOMENT_FAILED, "no change");
        }
    }
    expect_none(node, (struct moment_wish){.time_ms = SECOND(3), .position = second}, MOMENT_FAILED,
                "was made at 2023-11-14T22:13:22.000Z, not at 2023-11-14T22:13:23.000Z");
    written_node_free(node);
}
END_TEST

static void note_slot(struct written_node *node, uint16_t slot) {
    struct note note = {.kind = NOTE_SLOTS};
    struct buffer room = BUFFER_EMPTY;
    slot_set_add(&note.slots, slot);
    const struct effect effect = note_effect(&note, &room);
    written_node_add(node, &effect);
    buffer_free(&room);
}

static uint32_t slot_at(struct written_node *node, struct moment_wish wish) {
    wish.wants_slots = true;
    struct moment moment = find(node, wish);
    return moment.has_slots ? slot_set_next(&moment.slots, 0) : SLOTS;
}

START_TEST(the_slots_are_those_of_the_first_note_behind_the_moment) {
    struct written_node *node = written_node_new(1, SEGMENT_BYTES);
    for (int i = 1; i < 20; i++) {
        write_at(node, SECOND(i));
    }
    note_slot(node, 7);
    const uint64_t between = written_node_group_position(node);
    note_slot(node, 8);
    write_at(node, SECOND(20));
    ck_assert_uint_eq(slot_at(node, at(SECOND(1))), 7);
    ck_assert_uint_eq(slot_at(node, (struct moment_wish){SECOND(20), .position = between}), 8);
    ck_assert_uint_eq(slot_at(node, at(SECOND(20))), SLOTS);
    written_node_free(node);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        the_moment_is_before_the_first_later_frame_and_has_the_newest_base,
        damage_matters_only_around_the_moment,
        frames_that_pass_each_other_do_not_hide_a_later_one,
        a_clock_that_steps_back_does_not_hide_a_later_frame,
        a_noted_step_forward_makes_earlier_and_skipped_times_ambiguous,
        a_late_note_counts_once_and_only_for_earlier_writes,
        an_ambiguous_time_lists_offsets_that_select_each_candidate,
        a_base_of_a_replica_whose_clock_is_behind_is_not_taken_for_older,
        the_oldest_base_of_a_replica_that_lagged_serves_times_before_its_own,
        a_damaged_base_gives_way_to_an_older_one,
        a_torn_end_is_the_end_if_no_server_writes,
        a_position_must_begin_a_group_of_that_time,
        the_slots_are_those_of_the_first_note_behind_the_moment,
    };
    return unit_run(unit_suite("moment", tests, UNIT_COUNT(tests)));
}
