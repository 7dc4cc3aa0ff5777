/* A feed and a follower, joined by buffers: what each says when, and what it knows of the other.
 * How they do under faults is shown by the simulations. */
#include "tests/unit/core/replication/linked.h"

#include "core/replication/link_compression.h"

START_TEST(a_replica_follows_once_it_has_answered_a_beat_behind_the_images) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, true);
    link_up(&fixture, 1000);
    ck_assert_uint_eq(figures_of(&fixture).images, 1);
    ck_assert_uint_eq(figures_of(&fixture).image_bytes, 8);
    ck_assert(!figures_of(&fixture).follows);
    /* Nothing is said as long as silence may be. */
    ck_assert_uint_eq(primary_speaks(&fixture, 1000 + FEED_BEAT_MS - 1), 0);
    replica_speaks(&fixture, 1000 + FEED_BEAT_MS - 1);
    ck_assert(!figures_of(&fixture).follows);
    ck_assert_uint_gt(primary_speaks(&fixture, 1000 + FEED_BEAT_MS), 0);
    ck_assert_uint_gt(replica_speaks(&fixture, 1000 + FEED_BEAT_MS + 30), 0);
    ck_assert(figures_of(&fixture).follows);
    ck_assert_int_eq(figures_of(&fixture).round_trip_ms, 30);
    ck_assert_int_eq(figures_of(&fixture).heard_ms, 1000 + FEED_BEAT_MS + 30);
    fixture_end(&fixture);
}
END_TEST

START_TEST(a_replica_reports_when_it_is_further_and_from_time_to_time) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    append(&fixture);
    primary_speaks(&fixture, 1010);
    ck_assert_uint_eq(fixture.frames, 1);
    ck_assert_uint_eq(replica_speaks(&fixture, 1020), 0);
    fixture.progress.applied = fixture.end;
    ck_assert_uint_gt(replica_speaks(&fixture, 1020), 0);
    ck_assert_uint_eq(replica_speaks(&fixture, 1020), 0);
    ck_assert_uint_eq(figures_of(&fixture).applied, fixture.end);
    ck_assert_uint_eq(figures_of(&fixture).written, 0);
    ck_assert(!figures_of(&fixture).follows);
    fixture.progress.written = fixture.end;
    ck_assert_uint_gt(replica_speaks(&fixture, 1021), 0);
    ck_assert_uint_eq(figures_of(&fixture).written, fixture.end);
    ck_assert_uint_eq(figures_of(&fixture).synced, 0);
    ck_assert(figures_of(&fixture).follows);
    fixture.progress.synced = fixture.end;
    ck_assert_uint_gt(replica_speaks(&fixture, 1022), 0);
    ck_assert_uint_eq(figures_of(&fixture).synced, fixture.end);
    ck_assert_uint_eq(replica_speaks(&fixture, 1022 + FOLLOWER_REPORT_MS - 1), 0);
    ck_assert_uint_gt(replica_speaks(&fixture, 1022 + FOLLOWER_REPORT_MS), 0);
    fixture_end(&fixture);
}
END_TEST

static struct follower_figures replica_figures(const struct fixture *fixture) {
    struct follower_figures figures;
    follower_figures_read(fixture->follower, &figures);
    return figures;
}

START_TEST(a_replica_knows_how_far_it_is_behind_and_since_when) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    append(&fixture);
    primary_speaks(&fixture, 1010);
    replica_speaks(&fixture, 1020);
    ck_assert_uint_eq(replica_figures(&fixture).primary_end, fixture.end);
    ck_assert_uint_eq(replica_figures(&fixture).applied, 0);
    ck_assert_int_eq(replica_figures(&fixture).behind_ms, 1020);
    uint64_t first = fixture.progress.applied = fixture.end;
    replica_speaks(&fixture, 1030);
    ck_assert_uint_eq(replica_figures(&fixture).applied, first);
    ck_assert_int_eq(replica_figures(&fixture).behind_ms, 0);
    /* A beat tells of what is still on its way; it comes under load, too. */
    message_write_beat(&fixture.down, SEED, &(struct message_beat){.position = first + 500});
    ck_assert(follower_receive(fixture.follower, buffer_span(&fixture.down), 1040));
    buffer_clear(&fixture.down);
    replica_speaks(&fixture, 1040);
    ck_assert_uint_eq(replica_figures(&fixture).primary_end, first + 500);
    ck_assert_int_eq(replica_figures(&fixture).behind_ms, 1040);
    fixture_end(&fixture);
}
END_TEST

START_TEST(a_beat_is_sent_from_time_to_time_whatever_else_is) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    for (int i = 1; i <= 10; i++) {
        append(&fixture);
        primary_speaks(&fixture, 1000 + i * FEED_BEAT_MS / 10);
    }
    ck_assert_uint_eq(fixture.frames, 10);
    ck_assert_int_eq(figures_of(&fixture).round_trip_ms, 0);
    replica_speaks(&fixture, 1000 + FEED_BEAT_MS + 7);
    ck_assert_int_eq(figures_of(&fixture).round_trip_ms, 7);
    fixture_end(&fixture);
}
END_TEST

START_TEST(the_log_is_kept_from_the_applied_position_only_while_none_is_written) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    append(&fixture);
    uint64_t first_end = redis_log_end(&fixture.log);
    append(&fixture);
    link_up(&fixture, 1500);
    fixture.progress = (struct follower_progress){.applied = first_end};
    replica_speaks(&fixture, 5000);
    ck_assert_uint_eq(feed_needs(fixture.feed), first_end);
    fixture.progress = (struct follower_progress){.written = first_end, .applied = fixture.end};
    replica_speaks(&fixture, 9000);
    ck_assert_uint_eq(figures_of(&fixture).applied, fixture.end);
    ck_assert_uint_eq(feed_needs(fixture.feed), first_end);
    fixture_end(&fixture);
}
END_TEST

START_TEST(each_knows_whom_it_speaks_with_and_how_they_go_on) {
    struct fixture fixture;
    struct follower_figures replica;
    fixture_begin(&fixture, 1000, false);
    follower_figures_read(fixture.follower, &replica);
    ck_assert_int_eq(replica.heard_ms, 1000);
    append(&fixture);
    link_up(&fixture, 1500);
    follower_figures_read(fixture.follower, &replica);
    ck_assert_int_eq(replica.node_id[0], 1);
    ck_assert_int_eq(replica.heard_ms, 1500);
    ck_assert_int_eq(replica.mode, PLAN_GO_ON);
    ck_assert_uint_eq(replica.frames, 1);
    ck_assert_int_eq(figures_of(&fixture).node_id[0], 2);
    ck_assert_int_eq(figures_of(&fixture).mode, PLAN_GO_ON);
    ck_assert_uint_eq(figures_of(&fixture).sent, fixture.end);
    ck_assert_uint_eq(feed_needs(fixture.feed), 0);
    fixture.progress = (struct follower_progress){.written = fixture.end, .applied = fixture.end};
    replica_speaks(&fixture, 1500);
    ck_assert_uint_eq(feed_needs(fixture.feed), fixture.end);
    fixture_end(&fixture);
}
END_TEST

START_TEST(both_speak_the_version_that_was_agreed_on_and_no_other) {
    struct fixture fixture;
    fixture_begin_with(&fixture, 1000, true, (uint32_t[]){7, 7});
    link_up(&fixture, 1000);
    fixture_end(&fixture);
    fixture_begin_with(&fixture, 1000, true, (uint32_t[]){7, 6});
    follower_fill(fixture.follower, &fixture.up, &fixture.progress, 1000);
    ck_assert(!feed_receive(fixture.feed, buffer_span(&fixture.up), 1000));
    ck_assert_str_eq(feed_reason(fixture.feed),
                     "the replica sent an invalid handshake for replication protocol version 7");
    fixture_end(&fixture);
}
END_TEST

START_TEST(plan_of_another_version_than_was_agreed_on_ends_the_link) {
    struct fixture one;
    struct fixture other;
    fixture_begin_with(&one, 1000, true, (uint32_t[]){6, 6});
    fixture_begin_with(&other, 1000, true, (uint32_t[]){7, 7});
    replica_speaks(&one, 1000);
    ck_assert(feed_fill(one.feed, &one.down, 100000, 1000));
    ck_assert(!follower_receive(other.follower, buffer_span(&one.down), 1000));
    ck_assert_str_eq(follower_reason(other.follower),
                     "the primary sent an invalid handshake for replication protocol version 7");
    fixture_end(&other);
    fixture_end(&one);
}
END_TEST

START_TEST(a_question_is_asked_at_once_and_answered) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    ck_assert_uint_eq(primary_speaks(&fixture, 1001), 0);
    feed_ask(fixture.feed, 5);
    ck_assert_uint_gt(primary_speaks(&fixture, 1001), 0);
    ck_assert_uint_eq(figures_of(&fixture).answered, 0);
    ck_assert_uint_gt(replica_speaks(&fixture, 1002), 0);
    ck_assert_uint_eq(figures_of(&fixture).answered, 5);
    /* It is asked once, and what is answered stays so. */
    feed_ask(fixture.feed, 5);
    ck_assert_uint_eq(primary_speaks(&fixture, 1002), 0);
    ck_assert_uint_gt(replica_speaks(&fixture, 1002 + FOLLOWER_REPORT_MS), 0);
    ck_assert_uint_eq(figures_of(&fixture).answered, 5);
    fixture_end(&fixture);
}
END_TEST

START_TEST(an_answer_to_what_was_not_asked_ends_the_link) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    message_write_report(&fixture.up, SEED, &(struct message_report){.question = 1});
    ck_assert(!feed_receive(fixture.feed, buffer_span(&fixture.up), 1000));
    ck_assert_str_eq(feed_reason(fixture.feed), "the replica sent an unsolicited reply");
    fixture_end(&fixture);
}
END_TEST

START_TEST(a_report_of_what_was_never_sent_ends_the_link) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    fixture.progress.written = 1;
    follower_fill(fixture.follower, &fixture.up, &fixture.progress, 1000);
    ck_assert(!feed_receive(fixture.feed, buffer_span(&fixture.up), 1000));
    ck_assert_ptr_nonnull(strstr(feed_reason(fixture.feed), "acknowledged WAL offset 1"));
    ck_assert(!feed_receive(fixture.feed, span_of("", 0), 1000));
    fixture_end(&fixture);
}
END_TEST

/* What the feed says to a report, on a link that was sent one frame and asked question 5. */
static bool takes_report(const struct message_report *added) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    append(&fixture);
    feed_ask(fixture.feed, 5);
    primary_speaks(&fixture, 1001);
    struct message_report report = {
        .written = fixture.end + added->written,
        .synced = fixture.end + added->synced,
        .applied = fixture.end + added->applied,
        .question = 5 + added->question,
    };
    message_write_report(&fixture.up, SEED, &report);
    bool is_taken = feed_receive(fixture.feed, buffer_span(&fixture.up), 1002);
    fixture_end(&fixture);
    return is_taken;
}

START_TEST(a_report_is_of_what_was_sent_and_asked_at_most) {
    ck_assert(takes_report(&(struct message_report){.written = 0}));
    ck_assert(!takes_report(&(struct message_report){.written = 1}));
    ck_assert(!takes_report(&(struct message_report){.synced = 1}));
    ck_assert(!takes_report(&(struct message_report){.applied = 1}));
    ck_assert(!takes_report(&(struct message_report){.question = 1}));
}
END_TEST

START_TEST(a_replica_gets_what_a_failing_disk_does_not_take_and_goes_on_when_it_works_again) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    append(&fixture);
    link_up(&fixture, 1000);
    append(&fixture);
    simulated_disk_fail(fixture.log.simulated, 0, UINT64_MAX, ENOSPC);
    redis_log_set(&fixture.log, 0, "key", "value");
    oplog_append(fixture.log.oplog, &fixture.log.batch, 1234);
    fixture.gives_held = true;
    primary_speaks(&fixture, 1001);
    ck_assert_uint_eq(fixture.frames, 3);
    fixture.gives_held = false;
    simulated_disk_heal(fixture.log.simulated);
    append(&fixture);
    append(&fixture);
    primary_speaks(&fixture, 1002);
    ck_assert_uint_eq(fixture.frames, 5);
    ck_assert_uint_eq(fixture.end, redis_log_end(&fixture.log));
    fixture_end(&fixture);
}
END_TEST

/* Else the replica would take the frame for one of the history before. */
START_TEST(a_history_that_begins_while_the_log_is_read_is_told_before_its_frames) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    append(&fixture);
    primary_speaks(&fixture, 1000);
    ck_assert_uint_eq(fixture.frames, 1);
    fixture.is_promoted_at_frame = true;
    primary_speaks(&fixture, 1000);
    ck_assert_uint_eq(fixture.frames, 2);
    ck_assert_uint_eq(fixture.turns, 1);
    ck_assert_uint_eq(fixture.turned, 1);
    fixture_end(&fixture);
}
END_TEST

/* Else the replica would keep what it wrote alone, as if the primary had it, too. */
START_TEST(a_history_that_begins_while_a_replica_is_compared_with_the_log_counts) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    append(&fixture);
    fixture.end = redis_log_end(&fixture.log) + 1;
    follower_fill(fixture.follower, &fixture.up, &fixture.progress, 1000);
    fixture.is_promoted_at_end = true;
    ck_assert(feed_receive(fixture.feed, buffer_span(&fixture.up), 1000));
    ck_assert_int_eq(figures_of(&fixture).mode, PLAN_CUT);
    ck_assert_uint_eq(figures_of(&fixture).sent, fixture.end - 1);
    fixture_end(&fixture);
}
END_TEST

/* As when a replica is promoted in the middle of a sync. */
START_TEST(a_link_ends_when_the_log_goes_on_with_data_of_another_origin) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, false);
    link_up(&fixture, 1000);
    struct history_origin origin = oplog_part(fixture.log.oplog);
    fixture.lineage->count = 0;
    lineage_add(fixture.lineage, &origin.history, origin.begin);
    append(&fixture);
    ck_assert(!feed_fill(fixture.feed, &fixture.down, 100000, 1000));
    ck_assert(follower_receive(fixture.follower, buffer_span(&fixture.down), 1000));
    ck_assert_uint_eq(fixture.frames, 0);
    fixture_end(&fixture);
}
END_TEST

START_TEST(a_replica_gets_nothing_before_it_is_admitted_or_after_the_limit) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, true);
    fixture.withholds_plan = true;
    replica_speaks(&fixture, 1000);
    ck_assert_uint_eq(primary_speaks(&fixture, 2000), 0);
    fixture.withholds_plan = false;
    link_up(&fixture, 2000);
    append(&fixture);
    feed_limit(fixture.feed, source_end(&fixture));
    append(&fixture);
    primary_speaks(&fixture, 2000);
    ck_assert_uint_eq(fixture.frames, 1);
    feed_limit(fixture.feed, UINT64_MAX);
    primary_speaks(&fixture, 2000);
    ck_assert_uint_eq(fixture.frames, 2);
    fixture_end(&fixture);
}
END_TEST

START_TEST(small_batches_compress_against_earlier_ones_and_large_ones_span_blocks) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, true);
    link_up(&fixture, 1000);
    feed_compress(fixture.feed);
    char *value = memory_alloc_zeroed(5 * LINK_BLOCK_BYTES + 1);
    uint32_t noise = 1;
    for (size_t i = 0; i < 5 * LINK_BLOCK_BYTES; i++) {
        noise = noise * 1664525 + 1013904223;
        value[i] = (char)('0' + (noise >> 26));
    }
    redis_log_set(&fixture.log, 0, "key", value);
    redis_log_frame(&fixture.log);
    link_up(&fixture, 1000);
    value[1000] = '\0';
    size_t sent = 0;
    for (int i = 0; i < 600; i++) {
        redis_log_set(&fixture.log, 0, "key", value);
        redis_log_frame(&fixture.log);
        sent += primary_speaks(&fixture, 1000);
    }
    ck_assert_uint_eq(fixture.frames, 601);
    ck_assert_uint_lt(sent, 600 * 200);
    memory_free(value);
    fixture_end(&fixture);
}
END_TEST

/* Delivers so many of the bytes that are on their way, and returns the reported partial bytes. */
static uint64_t trickle(struct fixture *fixture, size_t length, int64_t *now_ms) {
    *now_ms += FOLLOWER_REPORT_MS;
    ck_assert(follower_receive(fixture->follower, span_of(fixture->down.bytes, length), *now_ms));
    buffer_consume(&fixture->down, length);
    replica_speaks(fixture, *now_ms);
    return figures_of(fixture).partial_bytes;
}

START_TEST(a_replica_reports_the_parts_of_a_frame_unless_its_disk_is_behind) {
    struct fixture fixture;
    int64_t now_ms = 1000;
    fixture_begin(&fixture, now_ms, true);
    link_up(&fixture, now_ms);
    const size_t value_bytes = 3 * MESSAGE_PART_BYTES;
    char *value = memset(memory_alloc_zeroed(value_bytes + 1), 'v', value_bytes);
    for (int i = 0; i < 2; i++) {
        redis_log_set(&fixture.log, 0, "key", value);
        redis_log_frame(&fixture.log);
        ck_assert(feed_fill(fixture.feed, &fixture.down, SIZE_MAX, 1000));
        ck_assert(figures_of(&fixture).follows == (i == 1));
        for (uint64_t last = 0; fixture.down.length > 10000;) {
            const uint64_t partial_bytes = trickle(&fixture, 10000, &now_ms);
            /* The first frame is never written. */
            ck_assert(i == 0 ? partial_bytes > last : partial_bytes == 0);
            last = partial_bytes;
        }
        ck_assert_uint_eq(trickle(&fixture, fixture.down.length, &now_ms), 0);
    }
    fixture.progress.written = fixture.end;
    ck_assert_uint_eq(trickle(&fixture, 0, &now_ms), 0);
    memory_free(value);
    fixture_end(&fixture);
}
END_TEST

START_TEST(an_invalid_compressed_block_ends_the_link) {
    struct fixture fixture;
    fixture_begin(&fixture, 1000, true);
    message_write(&fixture.down, SEED, MESSAGE_COMPRESSED, span_of_string("\x1fz\xff\xff"));
    ck_assert(!follower_receive(fixture.follower, buffer_span(&fixture.down), 1000));
    ck_assert_ptr_nonnull(strstr(follower_reason(fixture.follower), "decompressed"));
    fixture_end(&fixture);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_replica_follows_once_it_has_answered_a_beat_behind_the_images,
        a_replica_reports_when_it_is_further_and_from_time_to_time,
        a_replica_knows_how_far_it_is_behind_and_since_when,
        a_beat_is_sent_from_time_to_time_whatever_else_is,
        the_log_is_kept_from_the_applied_position_only_while_none_is_written,
        each_knows_whom_it_speaks_with_and_how_they_go_on,
        both_speak_the_version_that_was_agreed_on_and_no_other,
        plan_of_another_version_than_was_agreed_on_ends_the_link,
        a_question_is_asked_at_once_and_answered,
        an_answer_to_what_was_not_asked_ends_the_link,
        a_report_of_what_was_never_sent_ends_the_link,
        a_report_is_of_what_was_sent_and_asked_at_most,
        a_replica_gets_what_a_failing_disk_does_not_take_and_goes_on_when_it_works_again,
        a_history_that_begins_while_the_log_is_read_is_told_before_its_frames,
        a_history_that_begins_while_a_replica_is_compared_with_the_log_counts,
        a_link_ends_when_the_log_goes_on_with_data_of_another_origin,
        a_replica_gets_nothing_before_it_is_admitted_or_after_the_limit,
        small_batches_compress_against_earlier_ones_and_large_ones_span_blocks,
        a_replica_reports_the_parts_of_a_frame_unless_its_disk_is_behind,
        an_invalid_compressed_block_ends_the_link,
    };
    return unit_run(unit_suite("link", tests, UNIT_COUNT(tests)));
}
