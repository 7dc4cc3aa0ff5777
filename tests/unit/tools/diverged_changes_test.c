#include "tools/diverged_parts.h"
#include "tools/diverged_report.h"

#include "core/commands/effect_codec.h"
#include "core/store/slot.h"

#include "tests/unit/unit.h"

#include <stdio.h>

static const struct diverged_limits any_slots = {.groups_max = SIZE_MAX};
static const struct diverged_limits one_slot = {.groups_max = SIZE_MAX, .is_one_slot = true};

struct fixture {
    struct diverged_changes *changes;
    struct buffer content;
    struct buffer report;
    struct buffer commands;
};

static void open_fixture(struct fixture *fixture) {
    *fixture = (struct fixture){.changes = diverged_changes_new()};
}

static void close_fixture(struct fixture *fixture) {
    diverged_changes_free(fixture->changes);
    buffer_free(&fixture->content);
    buffer_free(&fixture->report);
    buffer_free(&fixture->commands);
}

static struct effect_record effect_on(enum effect_kind kind, const char *key, const char *value) {
    struct span name = span_of_string(key);
    bool is_node =
        kind == EFFECT_DATABASE_FLUSH || kind == EFFECT_DATABASE_SWAP || kind == EFFECT_MESSAGE;
    return (struct effect_record){
        .effect = {.kind = kind,
                   .field = span_of_string(value),
                   .value = span_of_string(value),
                   .expiry_ms = ENTRY_NO_EXPIRY},
        .key = name,
        .slot = is_node ? EFFECT_NODE_SLOT : slot_of_key(name),
    };
}

static struct diverged_frame frame_of(struct fixture *fixture, const struct effect_record *record,
                                      int64_t time_ms) {
    buffer_clear(&fixture->content);
    effect_write(&fixture->content, record);
    return (struct diverged_frame){.content = buffer_span(&fixture->content), .time_ms = time_ms};
}

static void diverged(struct fixture *fixture, int64_t time_ms, enum effect_kind kind,
                     const char *key, const char *value) {
    struct effect_record record = effect_on(kind, key, value);
    struct diverged_frame frame = frame_of(fixture, &record, time_ms);
    ck_assert(diverged_changes_add(fixture->changes, &frame, &fixture->report));
}

static void seen(struct fixture *fixture, int64_t time_ms, enum effect_kind kind, const char *key) {
    struct effect_record record = effect_on(kind, key, "of the primary");
    struct diverged_frame frame = frame_of(fixture, &record, time_ms);
    ck_assert(diverged_changes_seen(fixture->changes, &frame, &fixture->report));
}

/* In the log of a primary that did not take over. */
static void seen_elsewhere(struct fixture *fixture, int64_t time_ms, enum effect_kind kind,
                           const char *key) {
    struct effect_record record = effect_on(kind, key, "elsewhere");
    struct diverged_frame frame = frame_of(fixture, &record, time_ms);
    frame.is_elsewhere = true;
    ck_assert(diverged_changes_seen(fixture->changes, &frame, &fixture->report));
}

static struct diverged_key key_of(const struct fixture *fixture, const char *name) {
    struct diverged_key key = {.choice = DIVERGED_CHOICES};
    for (size_t i = 0; i < diverged_changes_keys(fixture->changes); i++) {
        diverged_changes_key(fixture->changes, i, &key);
        if (span_is(key.key, name)) {
            return key;
        }
    }
    ck_abort_msg("no key %s", name);
}

/* The commands of all that goes, without lengths: "SELECT 0 SET a 1 ". */
static void expect_commands(struct fixture *fixture, const char *expected) {
    struct diverged_commands commands = {.keys = NULL};
    buffer_clear(&fixture->commands);
    for (size_t first = 0; first < diverged_changes_keys(fixture->changes);) {
        struct diverged_batch batch;
        diverged_changes_batch(fixture->changes, first, &any_slots, &batch);
        diverged_changes_commands(fixture->changes, &batch, &commands);
        first = batch.next;
        diverged_batch_free(&batch);
    }
    const struct buffer out = commands.bytes;
    bool is_word = false;
    for (size_t i = 0; i < out.length;) {
        size_t end = i;
        while (out.bytes[end] != '\r') {
            end++;
        }
        if (is_word) {
            buffer_append(&fixture->commands, out.bytes + i, end - i);
            buffer_append_byte(&fixture->commands, ' ');
        }
        is_word = !is_word && out.bytes[i] == '$';
        i = end + 2;
    }
    buffer_append_byte(&fixture->commands, '\0');
    ck_assert_str_eq(fixture->commands.bytes, expected);
    diverged_commands_free(&commands);
}

START_TEST(keys_that_the_primary_has_not_written_go_with_all_their_effects) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 10, EFFECT_HASH_PUT, "h", "x");
    diverged(&fixture, 11, EFFECT_VALUE_PUT, "a", "1");
    diverged(&fixture, 12, EFFECT_HASH_DELETE, "h", "y");
    diverged_changes_finish(fixture.changes);
    seen(&fixture, 5, EFFECT_VALUE_PUT, "a");
    seen(&fixture, 5, EFFECT_VALUE_PUT, "other");
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "a").choice, DIVERGED_WRITTEN);
    ck_assert_int_eq(key_of(&fixture, "h").choice, DIVERGED_UNWRITTEN);
    ck_assert_uint_eq(key_of(&fixture, "h").effects, 2);
    expect_commands(&fixture, "SELECT 0 HSET h x x HDEL h y ");
    close_fixture(&fixture);
}
END_TEST

START_TEST(by_time_the_newer_whole_value_goes) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 9, EFFECT_HASH_PUT, "newer", "lost");
    diverged(&fixture, 10, EFFECT_VALUE_PUT, "newer", "1");
    diverged(&fixture, 30, EFFECT_STRING_PATCH, "newer", "2");
    diverged(&fixture, 10, EFFECT_VALUE_PUT, "older", "1");
    diverged(&fixture, 30, EFFECT_HASH_PUT, "part", "x");
    diverged_changes_finish(fixture.changes);
    seen(&fixture, 20, EFFECT_VALUE_PUT, "newer");
    seen(&fixture, 10, EFFECT_VALUE_PUT, "older");
    seen(&fixture, 20, EFFECT_KEY_DELETE, "part");
    diverged_changes_choose(fixture.changes, true);
    ck_assert_int_eq(key_of(&fixture, "newer").choice, DIVERGED_NEWER);
    ck_assert_int_eq(key_of(&fixture, "older").choice, DIVERGED_OLDER);
    ck_assert_int_eq(key_of(&fixture, "part").choice, DIVERGED_PARTIAL);
    expect_commands(&fixture, "SELECT 0 SET newer 1 SETRANGE newer 0 2 ");
    close_fixture(&fixture);
}
END_TEST

START_TEST(keys_that_were_moved_onto_each_other_go_together_or_not) {
    for (int is_written = 0; is_written < 2; is_written++) {
        struct fixture fixture;
        open_fixture(&fixture);
        diverged(&fixture, 10, EFFECT_VALUE_PUT, "{t}a", "1");
        diverged(&fixture, 11, EFFECT_KEY_MOVE, "{t}a", "{t}b");
        diverged_changes_finish(fixture.changes);
        if (is_written != 0) {
            seen(&fixture, 5, EFFECT_VALUE_PUT, "{t}b");
        }
        diverged_changes_choose(fixture.changes, false);
        ck_assert_int_eq(key_of(&fixture, "{t}a").choice,
                         is_written != 0 ? DIVERGED_LINKED : DIVERGED_UNWRITTEN);
        expect_commands(&fixture, is_written != 0 ? "" : "SELECT 0 SET {t}a 1 RENAME {t}a {t}b ");
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(flush_on_either_side_concerns_the_keys_of_its_database) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 10, EFFECT_HASH_PUT, "a", "1");
    diverged(&fixture, 11, EFFECT_DATABASE_FLUSH, "", "");
    diverged(&fixture, 12, EFFECT_HASH_PUT, "b", "2");
    diverged_changes_finish(fixture.changes);
    ck_assert_uint_eq(diverged_changes_flushes(fixture.changes), 1);
    diverged_changes_choose(fixture.changes, false);
    expect_commands(&fixture, "SELECT 0 DEL a DEL b HSET b 2 2 ");
    seen(&fixture, 20, EFFECT_DATABASE_FLUSH, "");
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "a").choice, DIVERGED_WRITTEN);
    ck_assert_int_eq(key_of(&fixture, "b").choice, DIVERGED_WRITTEN);
    close_fixture(&fixture);
}
END_TEST

START_TEST(swap_of_databases_in_the_files_is_told_of) {
    struct fixture fixture;
    open_fixture(&fixture);
    struct effect_record record = effect_on(EFFECT_DATABASE_SWAP, "", "");
    struct diverged_frame frame = frame_of(&fixture, &record, 1);
    ck_assert(!diverged_changes_has_swap(fixture.changes));
    ck_assert(diverged_changes_add(fixture.changes, &frame, &fixture.report));
    ck_assert(diverged_changes_has_swap(fixture.changes));
    frame = (struct diverged_frame){.content = span_of("no effect", 9)};
    ck_assert(!diverged_changes_add(fixture.changes, &frame, &fixture.report));
    ck_assert_uint_gt(fixture.report.length, 0);
    close_fixture(&fixture);
}
END_TEST

START_TEST(own_writes_are_no_others_writes) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 10, EFFECT_VALUE_PUT, "a", "1");
    diverged(&fixture, 10, EFFECT_MESSAGE, "", "text"); /* Changes nothing. */
    diverged_changes_finish(fixture.changes);
    diverged_changes_choose(fixture.changes, false);
    struct diverged_batch batch;
    diverged_changes_batch(fixture.changes, 0, &any_slots, &batch);
    ck_assert_uint_eq(batch.count, 1);
    diverged_changes_settle(fixture.changes, &batch);
    diverged_batch_free(&batch);
    seen(&fixture, 20, EFFECT_VALUE_PUT, "a");
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "a").choice, DIVERGED_UNWRITTEN);
    close_fixture(&fixture);
}
END_TEST

START_TEST(batches_hold_no_more_than_their_maximum_and_all_keys_in_all) {
    struct fixture fixture;
    open_fixture(&fixture);
    for (int i = 0; i < 3 * DIVERGED_BATCH_KEYS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "k%d", i);
        diverged(&fixture, 10, EFFECT_VALUE_PUT, name, "1");
    }
    diverged_changes_finish(fixture.changes);
    diverged_changes_choose(fixture.changes, false);
    size_t keys = 0;
    for (size_t first = 0; first < diverged_changes_keys(fixture.changes);) {
        struct diverged_batch batch;
        diverged_changes_batch(fixture.changes, first, &any_slots, &batch);
        ck_assert_uint_le(batch.count, DIVERGED_BATCH_KEYS);
        keys += batch.count;
        first = batch.next;
        diverged_batch_free(&batch);
    }
    ck_assert_uint_eq(keys, 3 * DIVERGED_BATCH_KEYS);
    close_fixture(&fixture);
}
END_TEST

START_TEST(keys_that_only_moved_with_their_slot_were_not_written) {
    static const struct {
        const char *key;
        enum diverged_choice choice;
    } expected[] = {
        {"moved", DIVERGED_UNWRITTEN},   {"new", DIVERGED_UNWRITTEN},
        {"deleted", DIVERGED_WRITTEN},   {"restored", DIVERGED_WRITTEN},
        {"moved-set", DIVERGED_WRITTEN}, {"moved-deleted", DIVERGED_WRITTEN},
    };
    struct fixture fixture;
    open_fixture(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(expected); i++) {
        diverged(&fixture, 10, EFFECT_VALUE_PUT, expected[i].key, "1");
    }
    diverged_changes_finish(fixture.changes);
    fixture.changes->keys[diverged_find(fixture.changes, 0, span_of_string("restored"))]
        .may_have_left = true;
    static const char *const moved[] = {"moved", "moved-set", "moved-deleted"};
    for (size_t i = 0; i < UNIT_COUNT(moved); i++) {
        seen_elsewhere(&fixture, 20, EFFECT_VALUE_RESTORE, moved[i]);
        seen(&fixture, 21, EFFECT_KEY_DELETE, moved[i]);
    }
    seen(&fixture, 21, EFFECT_KEY_DELETE, "deleted");
    seen_elsewhere(&fixture, 21, EFFECT_VALUE_RESTORE, "restored");
    seen_elsewhere(&fixture, 22, EFFECT_VALUE_PUT, "moved-set");
    seen_elsewhere(&fixture, 22, EFFECT_KEY_DELETE, "moved-deleted");
    diverged_changes_choose(fixture.changes, false);
    for (size_t i = 0; i < UNIT_COUNT(expected); i++) {
        ck_assert_msg(key_of(&fixture, expected[i].key).choice == expected[i].choice, "%s",
                      expected[i].key);
    }
    close_fixture(&fixture);
}
END_TEST

START_TEST(batches_of_a_cluster_are_of_one_slot) {
    struct fixture fixture;
    open_fixture(&fixture);
    for (int i = 0; i < 300; i++) {
        char name[24];
        snprintf(name, sizeof(name), "{%d}%d", i % 7, i);
        diverged(&fixture, 10, EFFECT_VALUE_PUT, name, "1");
    }
    diverged(&fixture, 11, EFFECT_KEY_MOVE, "{0}0", "{1}elsewhere");
    diverged_changes_finish(fixture.changes);
    uint16_t owners[SLOTS] = {0};
    owners[slot_of_key(span_of_string("1"))] = 1;
    diverged_changes_hold_apart(fixture.changes, owners);
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "{0}0").choice, DIVERGED_APART);
    ck_assert_int_eq(key_of(&fixture, "{1}elsewhere").choice, DIVERGED_APART);
    size_t keys = 0;
    size_t batches = 0;
    for (size_t place = 0; place < diverged_changes_keys(fixture.changes); batches++) {
        struct diverged_batch batch;
        struct diverged_key first;
        diverged_changes_batch(fixture.changes, place, &one_slot, &batch);
        diverged_changes_key(fixture.changes, batch.keys[0], &first);
        for (size_t i = 0; i < batch.count; i++) {
            struct diverged_key key;
            diverged_changes_key(fixture.changes, batch.keys[i], &key);
            ck_assert_uint_eq(key.slot, first.slot);
        }
        keys += batch.count;
        place = batch.next;
        diverged_batch_free(&batch);
    }
    ck_assert_uint_eq(batches, 7);
    ck_assert_uint_eq(keys, 299);
    close_fixture(&fixture);
}
END_TEST

/* Logs steps of one transaction: 'p'repare, 'd'ecide, 'c'ommit, 'a'bort, or 'f'orget the decision.
 * Deciding and committing write the key "k", on other shards "other". */
static void log_steps(struct fixture *fixture, enum diverged_origin origin, const char *steps) {
    for (; steps != NULL && *steps != '\0'; steps++) {
        char name[PROMISE_NAME_BYTES];
        const bool is_elsewhere = origin != ORIGIN_FILES && origin != ORIGIN_SUCCESSOR;
        struct effect_record record =
            effect_on(strchr("pd", *steps) ? EFFECT_RECORD_PUT : EFFECT_RECORD_DELETE, "", "");
        record.effect.field = promise_name(strchr("df", *steps) ? RECORD_DECISION : RECORD_PART,
                                           &(struct promise_id){.holder = 1}, name);
        struct diverged_frame frame = frame_of(fixture, &record, 10);
        if (strchr("dc", *steps)) {
            record = effect_on(EFFECT_HASH_PUT, is_elsewhere ? "other" : "k", "x");
            record.is_joined = true;
            effect_write(&fixture->content, &record);
        }
        frame.content = buffer_span(&fixture->content);
        frame.is_elsewhere = is_elsewhere;
        frame.is_current = origin == ORIGIN_OTHER_CURRENT;
        if (origin == ORIGIN_FILES) {
            ck_assert(diverged_changes_add(fixture->changes, &frame, &fixture->report));
        } else if (origin == ORIGIN_OTHER_FILES) {
            diverged_changes_add_evidence(fixture->changes, frame.content);
        } else {
            ck_assert(diverged_changes_seen(fixture->changes, &frame, &fixture->report));
        }
    }
}

START_TEST(a_transaction_is_restored_only_with_evidence_of_its_commit) {
    enum others { UNREAD, SAME_PRIMARIES, FAILED_OVER };
    static const struct {
        const char *steps[ORIGIN_OTHER_CURRENT + 1];
        enum others others;
        enum diverged_outcome outcome;
    } rows[] = {
        {{"pc"}, UNREAD, TRANSACTION_COMMITTED},
        {{"c"}, SAME_PRIMARIES, TRANSACTION_UNKNOWN},
        {{"c", "", "a"}, UNREAD, TRANSACTION_COMMITTED},
        {{"c", "", "c"}, UNREAD, TRANSACTION_REPEATED},
        {{"d"}, UNREAD, TRANSACTION_UNKNOWN},
        {{"d"}, SAME_PRIMARIES, TRANSACTION_UNKNOWN},
        {{"d"}, FAILED_OVER, TRANSACTION_COMMITTED},
        {{"df"}, UNREAD, TRANSACTION_COMMITTED},
        {{"d", "", "", "", "p"}, FAILED_OVER, TRANSACTION_UNKNOWN},
        {{"d", "", "", "", "pa"}, SAME_PRIMARIES, TRANSACTION_ABORTED},
        {{"d", "", "", "pc"}, FAILED_OVER, TRANSACTION_COMMITTED},
        {{"d", "", "", "p", "a"}, FAILED_OVER, TRANSACTION_UNKNOWN},
        {{"d", "c", "", "p", "a"}, FAILED_OVER, TRANSACTION_COMMITTED},
        {{"pa"}, UNREAD, TRANSACTION_ABORTED},
        {{"p"}, SAME_PRIMARIES, TRANSACTION_ABORTED},
        {{"p"}, FAILED_OVER, TRANSACTION_UNKNOWN},
        {{"p", "d"}, FAILED_OVER, TRANSACTION_UNAPPLIED},
        {{"p", "", "", "d"}, FAILED_OVER, TRANSACTION_UNAPPLIED},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        log_steps(&fixture, ORIGIN_FILES, rows[i].steps[ORIGIN_FILES]);
        diverged_changes_finish(fixture.changes);
        for (enum diverged_origin origin = ORIGIN_OTHER_FILES; origin <= ORIGIN_OTHER_CURRENT;
             origin++) {
            log_steps(&fixture, origin, rows[i].steps[origin]);
        }
        struct diverged_transactions *all = &fixture.changes->transactions;
        all->knows_other_shards = rows[i].others != UNREAD;
        all->has_other_failover = rows[i].others == FAILED_OVER;
        ck_assert_uint_eq(all->count, 1);
        ck_assert_msg(diverged_transactions_outcome(all, all->items) == rows[i].outcome, "row %zu",
                      i);
        diverged_changes_choose(fixture.changes, false);
        expect_commands(&fixture,
                        rows[i].outcome == TRANSACTION_COMMITTED ? "SELECT 0 HSET k x x " : "");
        const int code = diverged_report(&(struct diverged_replay_plan){
            .client.report = &fixture.report, .changes = fixture.changes});
        ck_assert_int_eq(code != 0, rows[i].outcome >= TRANSACTION_UNAPPLIED);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(writes_before_an_aborted_transaction_are_restored) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 9, EFFECT_HASH_PUT, "k", "y");
    log_steps(&fixture, ORIGIN_FILES, "d");
    diverged_changes_finish(fixture.changes);
    log_steps(&fixture, ORIGIN_OTHER_CURRENT, "pa");
    diverged_changes_choose(fixture.changes, false);
    expect_commands(&fixture, "SELECT 0 HSET k y y ");
    close_fixture(&fixture);
}
END_TEST

START_TEST(expiration_and_eviction_are_not_newer_writes) {
    static const struct {
        enum effect_kind saved;
        enum event event;
        enum diverged_choice choice;
    } rows[] = {
        {EFFECT_VALUE_PUT, EVENT_EXPIRED_ID, DIVERGED_UNWRITTEN},
        {EFFECT_VALUE_PUT, EVENT_EVICTED_ID, DIVERGED_UNWRITTEN},
        {EFFECT_HASH_PUT, EVENT_EXPIRED_ID, DIVERGED_EXPIRED},
        {EFFECT_HASH_PUT, EVENT_EVICTED_ID, DIVERGED_BASELESS},
        {EFFECT_KEY_EXPIRE_AT, EVENT_EXPIRED_ID, DIVERGED_BASELESS},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        diverged(&fixture, 10, rows[i].saved, "k", "x");
        diverged_changes_finish(fixture.changes);
        struct effect_record record = effect_on(EFFECT_KEY_DELETE, "k", "");
        record.effect.event = rows[i].event;
        const struct diverged_frame frame = frame_of(&fixture, &record, 20);
        ck_assert(diverged_changes_seen(fixture.changes, &frame, &fixture.report));
        diverged_changes_choose(fixture.changes, false);
        ck_assert_int_eq(key_of(&fixture, "k").choice, rows[i].choice);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(copies_and_deletions_of_a_lost_migration_are_not_replayed) {
    struct fixture fixture;
    open_fixture(&fixture);
    diverged(&fixture, 10, EFFECT_LIST_PUSH_LAST, "arrived", "x");
    diverged(&fixture, 10, EFFECT_KEY_DELETE, "left", "");
    diverged_changes_finish(fixture.changes);
    diverged_changes_seen_all(fixture.changes, &(struct diverged_source){.is_successor = true});
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "arrived").choice, DIVERGED_COPIED);
    expect_commands(&fixture, "");
    close_fixture(&fixture);
}
END_TEST

START_TEST(a_deletion_that_may_be_from_a_lost_migrate_is_reported_and_not_replayed) {
    struct fixture fixture;
    open_fixture(&fixture);
    struct effect_record record = effect_on(EFFECT_KEY_DELETE, "k", "");
    record.effect.event = EVENT_DEL_ID;
    slot_set_add(&fixture.changes->departed, record.slot);
    const struct diverged_frame frame = frame_of(&fixture, &record, 10);
    ck_assert(diverged_changes_add(fixture.changes, &frame, &fixture.report));
    diverged_changes_finish(fixture.changes);
    diverged_changes_choose(fixture.changes, false);
    ck_assert_int_eq(key_of(&fixture, "k").choice, DIVERGED_FOREIGN);
    close_fixture(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_transaction_is_restored_only_with_evidence_of_its_commit,
        writes_before_an_aborted_transaction_are_restored,
        expiration_and_eviction_are_not_newer_writes,
        copies_and_deletions_of_a_lost_migration_are_not_replayed,
        a_deletion_that_may_be_from_a_lost_migrate_is_reported_and_not_replayed,
        keys_that_the_primary_has_not_written_go_with_all_their_effects,
        by_time_the_newer_whole_value_goes,
        keys_that_were_moved_onto_each_other_go_together_or_not,
        flush_on_either_side_concerns_the_keys_of_its_database,
        swap_of_databases_in_the_files_is_told_of,
        own_writes_are_no_others_writes,
        batches_hold_no_more_than_their_maximum_and_all_keys_in_all,
        keys_that_only_moved_with_their_slot_were_not_written,
        batches_of_a_cluster_are_of_one_slot,
    };
    return unit_run(unit_suite("diverged_changes", tests, UNIT_COUNT(tests)));
}
