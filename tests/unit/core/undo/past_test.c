/* The parts of a past, and its export, against the data that the node had at that moment.
 * TARN_PAST_SEEDS=1000 runs more histories. */
#define _GNU_SOURCE 1 /* memmem() */

#include "core/undo/past_export.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/snapshot/snapshot_walk.h"
#include "core/store/image/digest.h"
#include "core/transactions/promise.h"
#include "tests/simulation/random_commands.h"
#include "tests/simulation/seeds.h"
#include "tests/unit/core/undo/written_node.h"
#include "tests/unit/unit.h"

#include <errno.h>

#define SEEDS SEEDS_OF(12)
#define COMMANDS 700
#define SEGMENT_BYTES ((uint64_t)256 * 1024)
#define SECRET 77
#define NAME_BYTES 32
#define TAGGED_KEYS 3000

struct key {
    char name[NAME_BYTES];
    uint32_t database;
    uint64_t digest;
    int64_t expiry_ms;
    unsigned covered; /* by so many parts */
};

struct fixture {
    struct written_node *node;
    struct random random;
    struct moment_wish wish;
    struct buffer keys; /* struct key: those of the moment, and some names that it did not have */
    uint32_t libraries;
    struct moment moment;
    struct key_choice choice;
    struct store *names;
    struct past_plan plan;
    uint64_t paces_left;
};

/* What the parts were like. */
struct outcome {
    size_t parts;
    size_t largest_bytes;
    uint32_t chain_max; /* of the keys in one bucket of a table */
    bool needed_log;
};

static struct fixture *fixture_new(uint64_t seed) {
    struct fixture *fixture = memory_alloc_zeroed(sizeof(*fixture));
    fixture->node = written_node_new(seed, SEGMENT_BYTES);
    random_seed(&fixture->random, seed);
    fixture->choice.database = KEY_CHOICE_ANY_DATABASE;
    slot_set_fill(&fixture->choice.slots);
    fixture->plan = (struct past_plan){.moment = &fixture->moment,
                                       .log = &fixture->node->log,
                                       .choice = &fixture->choice,
                                       .options = &fixture->node->dataset->store_options,
                                       .secret = SECRET,
                                       .databases = WRITTEN_DATABASES,
                                       .scratch = &fixture->node->home,
                                       .scratch_name = "scratch",
                                       .report = &fixture->node->report};
    fixture->names = store_new(&(struct store_plan){.options = fixture->plan.options,
                                                    .secret = SECRET,
                                                    .slot_count = SLOTS,
                                                    .database_count = 1});
    return fixture;
}

static void fixture_free(struct fixture *fixture) {
    moment_close(&fixture->moment);
    store_free(fixture->names);
    buffer_free(&fixture->keys);
    written_node_free(fixture->node);
    memory_free(fixture);
}

static uint64_t below(struct fixture *fixture, uint64_t bound) {
    return random_below(&fixture->random, bound);
}

/* ---- what is expected ---- */

struct key_visit {
    void (*key)(struct key_visit *visit, const struct entry *entry);
    struct fixture *fixture;
    const struct past_part *part;
    uint32_t database;
    uint64_t sum;
};

static void visit_entry(void *element, void *context) {
    struct key_visit *visit = context;
    visit->key(visit, element);
}

static void visit_store(const struct store *store, struct key_visit *visit) {
    for (visit->database = 0; visit->database < store->database_count; visit->database++) {
        for (uint32_t slot = store_next_slot(store, visit->database, 0); slot < SLOTS;
             slot = store_next_slot(store, visit->database, slot + 1)) {
            const struct table *table = store_table(store, visit->database, (uint16_t)slot);
            for (uint32_t i = 0; i < table->bucket_count; i++) {
                table_visit_bucket(table, i, visit_entry, visit);
            }
        }
    }
}

static struct key *keys_of(const struct fixture *fixture, size_t *count) {
    *count = fixture->keys.length / sizeof(struct key);
    return (struct key *)(void *)fixture->keys.bytes;
}

static void remember_key(struct key_visit *visit, const struct entry *entry) {
    struct key key = {.database = visit->database,
                      .digest = digest_entry(visit->database, entry, 0),
                      .expiry_ms = entry_expiry(entry)};
    ck_assert_uint_lt(entry_key(entry).length, NAME_BYTES);
    memcpy(key.name, entry_key(entry).bytes, entry_key(entry).length);
    buffer_append(&visit->fixture->keys, &key, sizeof(key));
}

/* The moment is now: behind the frames of this millisecond, or in front of the next group. */
static void remember(struct fixture *fixture, bool is_by_position) {
    struct written_node *node = fixture->node;
    for (uint32_t i = 0; i < WRITTEN_WORKERS; i++) {
        visit_store(worker_store(node->dataset->node.workers[i]),
                    &(struct key_visit){.key = remember_key, .fixture = fixture});
    }
    for (int i = 0; i < 50; i++) {
        struct key absent = {.expiry_ms = ENTRY_NO_EXPIRY};
        snprintf(absent.name, NAME_BYTES, "%ss%d", i % 2 == 0 ? "{tag}" : "", i / 2);
        buffer_append(&fixture->keys, &absent, sizeof(absent));
    }
    fixture->libraries = worker_store(node->dataset->node.workers[0])->libraries.count;
    fixture->wish = (struct moment_wish){
        .time_ms = node->now_ms,
        .position = is_by_position ? written_node_group_position(node) : MOMENT_BY_TIME};
    if (!is_by_position) {
        written_node_end_frame(node);
        written_node_set_time(node, node->now_ms + 1);
    }
    written_node_say(node, "set later 1");
    written_node_end_frame(node);
}

static void find_moment(struct fixture *fixture) {
    const struct past_files files = written_node_files(fixture->node);
    enum moment_status status = moment_find(&files, &fixture->wish, &(struct past_pace){0},
                                            &fixture->moment, &fixture->node->report);
    ck_assert_msg(status == MOMENT_FOUND, "%s", written_node_report(fixture->node));
}

static void choose_name(struct fixture *fixture, const char *text) {
    struct span name = span_of_string(text);
    const struct effect_record put = {
        .effect = {.kind = EFFECT_INTEGER_PUT}, .key = name, .slot = slot_of_key(name)};
    ck_assert_int_eq(effect_replay_to_store(fixture->names, &put), EFFECT_REPLAY_DONE);
    fixture->choice.names = fixture->names;
}

/* ---- the parts ---- */

static bool is_chosen(const struct fixture *fixture, struct span name) {
    return slot_set_has(&fixture->choice.slots, slot_of_key(name)) &&
           key_choice_has_name(&fixture->choice, slot_of_key(name), name, hash_bytes(name, SECRET));
}

static bool covers(const struct fixture *fixture, const struct past_part *part, struct span name) {
    uint16_t slot = slot_of_key(name);
    uint64_t hash = hash_bytes(name, SECRET);
    if (!store_owns(part->store, slot) || !slot_set_has(&fixture->choice.slots, slot) ||
        !past_part_covers(part, slot, name, hash)) {
        return false;
    }
    ck_assert_uint_ge(table_scan_position(hash), part->scan_first);
    ck_assert(part->scan_end == 0 || table_scan_position(hash) < part->scan_end);
    return true;
}

static void sum_covered(struct key_visit *visit, const struct entry *entry) {
    const struct key_choice *choice = &visit->fixture->choice;
    bool is_covered = covers(visit->fixture, visit->part, entry_key(entry));
    ck_assert(is_covered || choice->names != NULL || choice->patterns_count != 0);
    visit->sum += is_covered ? digest_entry(visit->database, entry, 0) : 0;
}

static void check_part(struct fixture *fixture, const struct past_part *part) {
    struct key_visit visit = {.key = sum_covered, .fixture = fixture, .part = part};
    visit_store(part->store, &visit);
    size_t count;
    struct key *keys = keys_of(fixture, &count);
    uint64_t expected = 0;
    for (size_t i = 0; i < count; i++) {
        if (covers(fixture, part, span_of_string(keys[i].name))) {
            keys[i].covered++;
            expected += keys[i].digest;
        }
    }
    ck_assert_uint_eq(visit.sum, expected);
}

static struct past *past_of(struct fixture *fixture) {
    struct past *past = past_new(&fixture->plan);
    ck_assert_msg(past != NULL, "%s", written_node_report(fixture->node));
    return past;
}

/* Each chosen name is covered once, and has the keys that it had. */
static struct outcome check_parts(struct fixture *fixture) {
    struct past *past = past_of(fixture);
    struct outcome outcome = {.needed_log = past_needs_log(past)};
    struct past_part *part;
    uint32_t slot_next = 0;
    enum past_status status;
    ck_assert_uint_eq(past_libraries(past)->count, fixture->libraries);
    while ((status = past_next(past, &part)) == PAST_PART) {
        const struct store *store = part->store;
        ck_assert_uint_eq(store->slot_first, slot_set_next(&fixture->choice.slots, slot_next));
        slot_next = store->slot_first + (part->is_last ? store->slot_count : 0);
        check_part(fixture, part);
        outcome.parts++;
        const struct table *table = store_table(store, 0, (uint16_t)store->slot_first);
        struct table_statistics statistics;
        table_statistics_read(table != NULL ? table : &TABLE_EMPTY, &statistics);
        if (statistics.chain_max > outcome.chain_max) {
            outcome.chain_max = statistics.chain_max;
        }
        if (store->heap.used_bytes > outcome.largest_bytes) {
            outcome.largest_bytes = store->heap.used_bytes;
        }
        past_part_free(part);
    }
    ck_assert_msg(status == PAST_END, "%s", written_node_report(fixture->node));
    ck_assert_uint_eq(slot_set_next(&fixture->choice.slots, slot_next), SLOTS);
    past_free(past);
    size_t count;
    struct key *keys = keys_of(fixture, &count);
    for (size_t i = 0; i < count; i++) {
        ck_assert_uint_eq(keys[i].covered, is_chosen(fixture, span_of_string(keys[i].name)));
        keys[i].covered = 0;
    }
    return outcome;
}

/* ---- the export ---- */

static bool export_as(struct fixture *fixture, const char *name, uint64_t *keys) {
    struct past *past = past_new(&fixture->plan);
    const struct past_export wanted = {.target = &fixture->node->home,
                                       .name = name,
                                       .temporary_name = "unfinished",
                                       .is_rdb = strstr(name, ".rdb") != NULL};
    bool is_done = past != NULL && past_export(past, &fixture->plan, &wanted, keys);
    past_free(past);
    return is_done;
}

static void sum_exported(void *context, const struct snapshot_key *key) {
    *(uint64_t *)context += digest_entry(key->database, key->entry, 0);
}

/* The file is sound, and has the chosen keys that had not expired. */
static void check_export(struct fixture *fixture) {
    struct buffer *report = &fixture->node->report;
    uint64_t exported;
    ck_assert_msg(export_as(fixture, "export", &exported), "%s",
                  written_node_report(fixture->node));
    struct snapshot_reader *reader;
    uint64_t sum = 0;
    ck_assert_int_eq(snapshot_reader_open(&fixture->node->home, "export", &reader, report),
                     SNAPSHOT_READ_DONE);
    ck_assert_msg(snapshot_walk(reader, &(struct snapshot_visitor){&sum, .key = sum_exported},
                                report) == SNAPSHOT_READ_DONE,
                  "%s", written_node_report(fixture->node));
    size_t count;
    const struct key *keys = keys_of(fixture, &count);
    for (size_t i = 0; i < count; i++) {
        if (keys[i].digest != 0 && is_chosen(fixture, span_of_string(keys[i].name)) &&
            (keys[i].expiry_ms == ENTRY_NO_EXPIRY || keys[i].expiry_ms > fixture->wish.time_ms)) {
            sum -= keys[i].digest;
            exported--;
        }
    }
    ck_assert_uint_eq(sum, 0);
    ck_assert_uint_eq(exported, 0);
    ck_assert_uint_eq(reader->slots_count, slot_set_count(&fixture->choice.slots));
    /* As on another node, which is supplied with it. */
    struct past_plan supplied = fixture->plan;
    supplied.moment = &(struct moment){.reader = reader};
    supplied.log = NULL;
    struct past *past = past_new(&supplied);
    ck_assert_uint_eq(past_libraries(past)->count, fixture->libraries);
    past_free(past);
    snapshot_reader_close(reader);
}

/* ---- random histories ---- */

/* What random_command_make() has too seldom, or not at all. */
static void change_specially(struct fixture *fixture) {
    char words[128];
    unsigned one = (unsigned)below(fixture, 12);
    unsigned other = (unsigned)below(fixture, 12);
    uint64_t kind = below(fixture, 8);
    if (kind == 0) {
        snprintf(words, sizeof(words), "library%u", one % 4);
        written_node_add(fixture->node, &(struct effect){.kind = other < 8 ? EFFECT_LIBRARY_PUT
                                                                           : EFFECT_LIBRARY_DELETE,
                                                         .field = span_of_string(words),
                                                         .value = SPAN_LITERAL("source"),
                                                         .expiry_ms = ENTRY_NO_EXPIRY});
        return;
    }
    if (kind < 3) {
        snprintf(words, sizeof(words), "hpexpire {tag}h%u 500 fields 1 field:%u", one, other);
    } else if (kind < 5) {
        snprintf(words, sizeof(words), "rename {tag}s%u {tag}s%u", one, other);
    } else {
        snprintf(words, sizeof(words), "append {tag}s%u %u", one, other);
    }
    written_node_say(fixture->node, words);
}

static void change(struct fixture *fixture) {
    struct written_node *node = fixture->node;
    if (below(fixture, 4) == 0) {
        change_specially(fixture);
    } else {
        struct dataset_command command = {0};
        random_command_make(&command, &fixture->random, node->now_ms);
        written_node_run(node, &command);
        dataset_command_clear(&command);
    }
    if (below(fixture, 3) == 0) {
        written_node_end_frame(node);
        written_node_set_time(node, node->now_ms + (int64_t)below(fixture, 30));
    }
    if (node->writer == NULL) {
        if (below(fixture, 150) == 0) {
            written_node_begin_snapshot(node);
        }
    } else if (below(fixture, 60) == 0) {
        written_node_end_snapshot(node);
    } else {
        written_node_step_snapshot(node, (uint32_t)below(fixture, WRITTEN_WORKERS));
    }
}

static void write_history(struct fixture *fixture) {
    uint64_t moment = COMMANDS / 4 + below(fixture, COMMANDS * 3 / 4);
    for (uint64_t i = 0; i < COMMANDS; i++) {
        if (i == moment) {
            remember(fixture, below(fixture, 2) == 0);
        }
        change(fixture);
    }
    if (fixture->node->writer != NULL) {
        written_node_end_snapshot(fixture->node);
    }
    find_moment(fixture);
}

static void draw_limits(struct fixture *fixture) {
    fixture->plan.part_bytes_max = (size_t)2048 << below(fixture, 8);
    fixture->plan.databases = below(fixture, 2) == 0 ? 0 : WRITTEN_DATABASES;
}

START_TEST(parts_and_exports_have_the_data_of_the_moment) {
    struct fixture *fixture = fixture_new((uint64_t)_i);
    write_history(fixture);
    draw_limits(fixture);
    check_parts(fixture);
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (below(fixture, 3) == 0) {
            slot_set_remove(&fixture->choice.slots, (uint16_t)slot);
        }
    }
    draw_limits(fixture);
    check_export(fixture);
    slot_set_add(&fixture->choice.slots, slot_of_key(span_of_string("tag")));
    fixture->choice.patterns_count = 1;
    fixture->choice.patterns[0] = span_of_string("*[1-5]");
    draw_limits(fixture);
    check_parts(fixture);
    size_t count;
    const struct key *keys = keys_of(fixture, &count);
    for (int i = 0; i < 20; i++) {
        choose_name(fixture, keys[below(fixture, count)].name);
    }
    fixture->choice.patterns_count = 0;
    draw_limits(fixture);
    check_parts(fixture);
    fixture_free(fixture);
}
END_TEST

/* ---- limits ---- */

/* Half of the keys of one slot are in a snapshot, and half in the log behind it. */
static struct fixture *fixture_of_one_slot(void) {
    struct fixture *fixture = fixture_new(1);
    for (int i = 0; i < TAGGED_KEYS; i++) {
        char words[256];
        snprintf(words, sizeof(words), "set {tag}%d %0200d", i, i);
        written_node_say(fixture->node, words);
        if (i == TAGGED_KEYS / 2) {
            written_node_begin_snapshot(fixture->node);
            written_node_end_snapshot(fixture->node);
        }
    }
    written_node_say(fixture->node, "rename {tag}1 {tag}renamed");
    remember(fixture, false);
    find_moment(fixture);
    fixture->plan.part_bytes_max = (size_t)32 * 1024;
    return fixture;
}

START_TEST(a_slot_that_is_too_large_comes_in_parts_that_fit) {
    struct fixture *fixture = fixture_of_one_slot();
    struct outcome outcome = check_parts(fixture);
    ck_assert_uint_le(outcome.largest_bytes, fixture->plan.part_bytes_max);
    ck_assert(!outcome.needed_log);
    ck_assert_uint_lt(outcome.chain_max, TAGGED_KEYS / 64);
    check_export(fixture);
    fixture_free(fixture);
}
END_TEST

START_TEST(one_large_key_causes_no_split) {
    struct fixture *fixture = fixture_new(1);
    written_node_say(fixture->node, "mset {tag}a 1 {tag}b 2");
    for (int i = 0; i < 1000; i++) {
        char words[256];
        snprintf(words, sizeof(words), "hset {tag}large %d %0200d", i, i);
        written_node_say(fixture->node, words);
    }
    remember(fixture, false);
    find_moment(fixture);
    fixture->plan.part_bytes_max = (size_t)32 * 1024;
    slot_set_clear(&fixture->choice.slots);
    slot_set_add(&fixture->choice.slots, slot_of_key(span_of_string("tag")));
    ck_assert_uint_eq(check_parts(fixture).parts, 1);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_small_job_is_one_part_and_writes_no_file) {
    struct fixture *fixture = fixture_of_one_slot();
    uint64_t calls = simulated_disk_calls(fixture->node->simulated);
    fixture->plan.part_bytes_max = 0;
    ck_assert_uint_eq(check_parts(fixture).parts, 1);
    ck_assert_uint_eq(simulated_disk_calls(fixture->node->simulated), calls);
    fixture_free(fixture);
}
END_TEST

START_TEST(an_export_of_no_slot_still_has_the_libraries) {
    struct fixture *fixture = fixture_new(1);
    written_node_say(fixture->node, "set key value");
    written_node_add(fixture->node, &(struct effect){.kind = EFFECT_LIBRARY_PUT,
                                                     .field = SPAN_LITERAL("name"),
                                                     .value = SPAN_LITERAL("the source"),
                                                     .expiry_ms = ENTRY_NO_EXPIRY});
    remember(fixture, false);
    find_moment(fixture);
    slot_set_clear(&fixture->choice.slots);
    ck_assert_uint_eq(check_parts(fixture).parts, 0);
    check_export(fixture);
    uint64_t keys;
    ck_assert(export_as(fixture, "export.rdb", &keys));
    const struct disk *home = &fixture->node->home;
    char bytes[1024];
    int error;
    struct disk_file *file = home->open(home->context, "export.rdb", false, &error);
    int64_t length = home->read(file, bytes, sizeof(bytes), 0);
    home->close(file);
    ck_assert_ptr_nonnull(memmem(bytes, (size_t)length, "the source", strlen("the source")));
    fixture_free(fixture);
}
END_TEST

START_TEST(a_chosen_name_gets_the_value_that_renames_brought) {
    struct fixture *fixture = fixture_new(1);
    written_node_say(fixture->node, "set {tag}first old");
    written_node_begin_snapshot(fixture->node);
    written_node_end_snapshot(fixture->node);
    written_node_say(fixture->node, "append {tag}first er");
    written_node_say(fixture->node, "rename {tag}first {tag}second");
    written_node_say(fixture->node, "rename {tag}second {tag}third");
    written_node_say(fixture->node, "move {tag}third 2");
    remember(fixture, false);
    find_moment(fixture);
    choose_name(fixture, "{tag}third");
    check_parts(fixture);
    fixture_free(fixture);
}
END_TEST

START_TEST(without_room_on_the_disk_the_parts_come_from_the_log) {
    struct fixture *fixture = fixture_of_one_slot();
    if (_i == 0) {
        simulated_disk_fill(fixture->node->simulated, true);
    } else {
        fixture->plan.scratch_bytes_max = 1000;
    }
    struct outcome outcome = check_parts(fixture);
    ck_assert(outcome.needed_log);
    ck_assert_uint_le(outcome.largest_bytes, fixture->plan.part_bytes_max);
    fixture_free(fixture);
}
END_TEST

/* ---- failures ---- */

static void refuse_leftover(void *context, const char *name) {
    (void)context;
    ck_assert_msg(strcmp(name, "log") == 0 || strcmp(name, WRITTEN_SNAPSHOT) == 0, "%s is left",
                  name);
}

static void expect_failure(struct fixture *fixture, const char *text) {
    uint64_t keys;
    ck_assert(!export_as(fixture, "export.rdb", &keys));
    const char *report = written_node_report(fixture->node);
    ck_assert_msg(strstr(report, text) != NULL, "no \"%s\" in: %s", text, report);
    buffer_clear(&fixture->node->report);
    simulated_disk_heal(fixture->node->simulated);
    fixture->node->home.list(fixture->node->home.context, refuse_leftover, NULL);
}

START_TEST(a_failing_disk_is_reported) {
    struct fixture *fixture = fixture_of_one_slot();
    simulated_disk_fail(fixture->node->simulated, 4, 1, EIO);
    expect_failure(fixture, "cannot use the temporary file \"scratch\": Input/output error");
    simulated_disk_flip_bit_at(fixture->node->simulated, WRITTEN_SNAPSHOT, 8000);
    expect_failure(fixture, "chunk checksum");
    fixture_free(fixture);
}
END_TEST

START_TEST(a_key_in_a_database_that_the_node_has_no_more_is_reported) {
    struct fixture *fixture = fixture_new(1);
    written_node_say(fixture->node, "flushall");
    written_node_say(fixture->node, "set key value");
    written_node_say(fixture->node, "copy key key db 3");
    remember(fixture, false);
    find_moment(fixture);
    fixture->plan.databases = 2;
    expect_failure(fixture, "a key in database 3, but 'databases' is set to 2");
    fixture_free(fixture);
}
END_TEST

static bool count_pace(void *context) {
    struct fixture *fixture = context;
    return fixture->paces_left > 0 && --fixture->paces_left > 0;
}

START_TEST(the_pace_can_end_the_work_at_any_stage) {
    struct fixture *fixture = fixture_of_one_slot();
    fixture->plan.pace = (struct past_pace){.goes_on = count_pace, .context = fixture};
    fixture->plan.part_bytes_max = 0;
    fixture->paces_left = UINT64_MAX;
    uint64_t keys;
    ck_assert(export_as(fixture, "export.rdb", &keys));
    ck_assert_uint_eq(keys, TAGGED_KEYS);
    ck_assert_int_eq(fixture->node->home.remove(fixture->node->home.context, "export.rdb"), 0);
    const uint64_t paces = UINT64_MAX - fixture->paces_left;
    /* Each key is read once, and written twice. */
    ck_assert_uint_ge(paces, (size_t)2 * TAGGED_KEYS * 200 / PAST_PACE_BYTES);
    for (uint64_t i = 0; i <= 8; i++) {
        fixture->paces_left = 1 + (paces - 1) * i / 8;
        expect_failure(fixture, PAST_GIVEN_UP);
    }
    fixture_free(fixture);
}
END_TEST

/* Puts or deletes a record of the transaction with this holder, in the data and in the log. */
static void change_record(struct fixture *fixture, enum effect_kind kind, enum record_kind what,
                          uint64_t holder, uint16_t slot) {
    const struct promise_id id = {.shard = {0xab}, .epoch = 2, .holder = holder};
    char name[PROMISE_NAME_BYTES];
    const struct effect_record entry = {
        .effect = {.kind = kind, .field = promise_name(what, &id, name)}, .slot = slot};
    ck_assert_int_eq(effect_replay(fixture->node->dataset->node.keyspace, &entry),
                     EFFECT_REPLAY_DONE);
    effect_write(&fixture->node->batch.bytes, &entry);
}

/* Rebuilds all parts, and checks the lines about open transactions. */
static void expect_open_parts(struct fixture *fixture, const char *wanted) {
    struct buffer lines = BUFFER_EMPTY;
    struct past *past = past_new(&fixture->plan);
    struct past_part *part = NULL;
    ck_assert_ptr_nonnull(past);
    while (past_next(past, &part) == PAST_PART) {
        ck_assert(list_is_empty(records_all(part->store)));
        past_part_free(part);
    }
    past_format_open_parts(past, &lines);
    buffer_append_byte(&lines, '\0');
    ck_assert_str_eq(lines.bytes, wanted);
    buffer_free(&lines);
    past_free(past);
}

START_TEST(transactions_that_were_open_at_the_moment_are_named_with_their_chosen_slots) {
    struct fixture *fixture = fixture_new(1);
    written_node_say(fixture->node, "set key value");
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PART, 1, 5);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PIN, 1, 16000);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PART, 2, 6);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_DECISION, 3, 7);
    written_node_begin_snapshot(fixture->node);
    written_node_step_snapshot(fixture->node, 0);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PART, 4, 0); /* in the tail */
    written_node_end_snapshot(fixture->node);
    change_record(fixture, EFFECT_RECORD_DELETE, RECORD_PART, 2, 6);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PART, 5, 8);
    change_record(fixture, EFFECT_RECORD_DELETE, RECORD_PART, 5, 8);
    change_record(fixture, EFFECT_RECORD_PUT, RECORD_PART, 6, 9);
    remember(fixture, false);
    change_record(fixture, EFFECT_RECORD_DELETE, RECORD_PART, 6, 9);
    find_moment(fixture);
    expect_open_parts(fixture, "ab000000-2-1 5,16000\nab000000-2-4 0\nab000000-2-6 9\n");
    check_parts(fixture);
    check_export(fixture);
    slot_set_clear(&fixture->choice.slots);
    slot_set_add(&fixture->choice.slots, 16000);
    expect_open_parts(fixture, "ab000000-2-1 16000\n");
    fixture_free(fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        transactions_that_were_open_at_the_moment_are_named_with_their_chosen_slots,
        a_slot_that_is_too_large_comes_in_parts_that_fit,
        one_large_key_causes_no_split,
        a_small_job_is_one_part_and_writes_no_file,
        an_export_of_no_slot_still_has_the_libraries,
        a_chosen_name_gets_the_value_that_renames_brought,
        a_failing_disk_is_reported,
        a_key_in_a_database_that_the_node_has_no_more_is_reported,
        the_pace_can_end_the_work_at_any_stage,
    };
    const char *seeds = getenv("TARN_PAST_SEEDS");
    Suite *suite = unit_suite("past", tests, UNIT_COUNT(tests));
    TCase *loops = tcase_create("loops");
    tcase_set_timeout(loops, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(loops, without_room_on_the_disk_the_parts_come_from_the_log, 0, 2);
    tcase_add_loop_test(loops, parts_and_exports_have_the_data_of_the_moment, 0,
                        seeds == NULL ? SEEDS : (int)strtol(seeds, NULL, 10));
    suite_add_tcase(suite, loops);
    return unit_run(suite);
}
