#include "core/commands/image_effects.h"

#include "core/commands/families.h"
#include "core/commands/log_export.h"
#include "core/store/image/cut.h"
#include "core/store/image/digest.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <stdarg.h>

#define MANY 3000
#define SEED 7

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};

/* The source's image becomes effects at the target, whose log a replica replays. */
struct fixture {
    struct call_harness source;
    struct call_harness target;
    struct call_harness replica;
    struct buffer commands; /* the log, for a redis-server */
    size_t record_bytes;    /* of the log, for the record that is being loaded */
    size_t record_bytes_max;
};

static void log_effect(void *context, const struct call *call, const struct place *place,
                       const struct effect *effect) {
    struct fixture *fixture = context;
    struct buffer entry = BUFFER_EMPTY;
    struct effect_record record = {.effect = *effect, .key = place->key, .slot = place->slot};
    (void)call;
    effect_write(&entry, &record);
    fixture->record_bytes += entry.length;
    struct span content = buffer_span(&entry);
    ck_assert_int_eq(effect_read(&content, &record), EFFECT_READ_DONE);
    ck_assert_int_eq(record.effect.event, EVENT_NONE);
    ck_assert_int_eq(effect_replay(fixture->replica.keyspace, &record), EFFECT_REPLAY_DONE);
    log_export_commands(&(struct log_export){.database = 0}, &record, &fixture->commands);
    buffer_free(&entry);
}

static void open_fixture(struct fixture *fixture) {
    memset(fixture, 0, sizeof(*fixture));
    call_harness_open(&fixture->source, families, 1);
    call_harness_open(&fixture->target, families, 3);
    call_harness_open(&fixture->replica, families, 1);
    fixture->target.environment.observer =
        (struct call_observer){.context = fixture, .effect = log_effect};
}

/* The harnesses' twins have seen none of the effects, so their keys go first. */
static void close_fixture(struct fixture *fixture) {
    const struct effect_record flush = {.effect = {.kind = EFFECT_DATABASE_FLUSH},
                                        .slot = EFFECT_NODE_SLOT};
    effect_replay(fixture->target.keyspace, &flush);
    effect_replay(fixture->replica.keyspace, &flush);
    call_harness_close(&fixture->source);
    call_harness_close(&fixture->target);
    call_harness_close(&fixture->replica);
    buffer_free(&fixture->commands);
}

__attribute__((format(printf, 2, 3))) static void run(struct fixture *fixture, const char *format,
                                                      ...) {
    char line[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    const char *reply = call_harness_line(&fixture->source, line);
    ck_assert_msg(reply[0] != '-' && reply[0] != '<', "%s: %s", line, reply);
}

static void load_chunk(void *context, struct image_chunk *chunk) {
    struct fixture *fixture = context;
    struct call call = {.environment = &fixture->target.environment};
    struct buffer bytes = BUFFER_EMPTY;
    struct image_reader reader;
    struct image_record record;
    image_chunk_join(chunk, &bytes);
    image_chunk_free(chunk);
    image_reader_init(&reader, buffer_span(&bytes));
    while (image_read(&reader, &record) == IMAGE_DONE) {
        fixture->record_bytes = 0;
        ck_assert_int_eq(image_effects_load(&call, &record), EFFECT_REPLAY_DONE);
        if (fixture->record_bytes > fixture->record_bytes_max) {
            fixture->record_bytes_max = fixture->record_bytes;
        }
    }
    buffer_free(&bytes);
}

static uint64_t no_position(void *context) {
    (void)context;
    return 0;
}

static void ignore_slot(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    (void)context;
    (void)slot;
    (void)position;
    (void)keys;
}

static uint64_t digest_of(const struct call_harness *harness) {
    uint64_t sum = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        sum += digest_slot(keyspace_store(harness->keyspace, slot), slot, SEED);
    }
    return sum;
}

static void move_all(struct fixture *fixture) {
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = fixture->source.keyspace->stores[0],
        .target = {.context = fixture,
                   .position = no_position,
                   .chunk = load_chunk,
                   .slot_done = ignore_slot},
        .slot_count = SLOTS,
        .step_bytes = CUT_STEP_BYTES,
        .has_access = true,
    });
    while (!cut_step(cut, &(struct cut_work){0})) {
    }
    cut_free(cut);
    ck_assert_uint_eq(call_harness_keys(&fixture->target), call_harness_keys(&fixture->source));
    ck_assert_uint_eq(digest_of(&fixture->target), digest_of(&fixture->source));
    ck_assert_uint_eq(digest_of(&fixture->replica), digest_of(&fixture->source));
}

static void expect_same_reply(struct fixture *fixture, const char *line) {
    ck_assert_str_eq(call_harness_line(&fixture->target, line),
                     call_harness_line(&fixture->source, line));
}

static void add_elements(struct fixture *fixture, const char *size, int count) {
    for (int i = 0; i < count; i++) {
        run(fixture, "HSET hash-%s field%d value%d", size, i, i);
        run(fixture, "HSET timed-%s field%d value%d", size, i, i);
        run(fixture, "RPUSH list-%s element%d", size, i);
        run(fixture, "SADD set-%s member%d %d", size, i, i);
        run(fixture, "SADD integers-%s %d", size, i);
        run(fixture, "ZADD sorted-%s %d.5 member%d", size, -i, i);
        run(fixture, "XADD stream-%s %d-1 field value%d", size, i + 1, i);
        if (i % 2 == 1) {
            run(fixture, "HPEXPIRE timed-%s %d FIELDS 1 field%d", size, 1000 + i, i);
        }
    }
}

START_TEST(keys_of_every_type_and_size_arrive_with_their_expiries_and_encodings) {
    static const char *const types[] = {"hash",     "timed",  "list",  "set",
                                        "integers", "sorted", "stream"};
    struct fixture fixture;
    char line[64];
    open_fixture(&fixture);
    add_elements(&fixture, "small", 3);
    add_elements(&fixture, "large", MANY);
    for (size_t i = 0; i < UNIT_COUNT(types); i++) {
        run(&fixture, "PEXPIRE %s-small 5000", types[i]);
        run(&fixture, "PEXPIRE %s-large 6000", types[i]);
    }
    run(&fixture, "SET integer -17 PX 70");
    run(&fixture, "SET empty \"\"");
    run(&fixture, "SET raw 1");
    run(&fixture, "APPEND raw 2");
    run(&fixture, "SETRANGE long 2000000 end");
    run(&fixture, "PEXPIRE long 80");
    move_all(&fixture);
    for (size_t i = 0; i < 2 * UNIT_COUNT(types); i++) {
        snprintf(line, sizeof(line), "OBJECT ENCODING %s-%s", types[i / 2],
                 i % 2 == 0 ? "small" : "large");
        expect_same_reply(&fixture, line);
    }
    expect_same_reply(&fixture, "OBJECT ENCODING integer");
    expect_same_reply(&fixture, "OBJECT ENCODING raw");
    ck_assert_uint_lt(fixture.record_bytes_max, 4 * CUT_BYTES_AT_ONCE);
    close_fixture(&fixture);
}
END_TEST

START_TEST(stream_arrives_with_its_groups_consumers_and_producers) {
    struct fixture fixture;
    open_fixture(&fixture);
    for (int i = 1; i <= MANY; i++) {
        run(&fixture, "XADD s %d-1 field value", i);
    }
    run(&fixture, "XADD s IDMP producer message * field value");
    run(&fixture, "XGROUP CREATE s group 0");
    run(&fixture, "XGROUP CREATECONSUMER s group idle");
    run(&fixture, "XREADGROUP GROUP group reader COUNT 1000 STREAMS s >");
    run(&fixture, "XNACK s group FAIL IDS 2 9-1 7-1");
    run(&fixture, "XDEL s 5-1");
    run(&fixture, "XGROUP CREATE without-entries group $ MKSTREAM");
    move_all(&fixture);
    expect_same_reply(&fixture, "XINFO GROUPS s");
    expect_same_reply(&fixture, "XINFO CONSUMERS s group");
    expect_same_reply(&fixture, "XPENDING s group - + 20");
    close_fixture(&fixture);
}
END_TEST

/* Runs the commands of the exported log, as a redis-server that follows the target would. */
static void run_commands(struct call_harness *harness, struct buffer *commands) {
    buffer_append_byte(commands, '\0');
    for (const char *at = commands->bytes; *at != '\0';) {
        struct span args[16];
        const uint32_t count = (uint32_t)strtoul(at + 1, NULL, 10);
        at = strchr(at, '\n') + 1;
        for (uint32_t i = 0; i < count; i++) {
            at = call_harness_bulk(at, &args[i]);
        }
        const char *reply = call_harness_run(harness, args, count);
        ck_assert_msg(reply[0] != '-', "%.*s: %s", (int)args[0].length, args[0].bytes, reply);
    }
}

START_TEST(commands_of_the_effects_build_the_same_stream) {
    struct fixture fixture;
    struct call_harness follower;
    open_fixture(&fixture);
    call_harness_open(&follower, families, 1);
    for (int i = 1; i <= MANY; i++) {
        run(&fixture, "XADD s %d-1 field value", i);
    }
    run(&fixture, "XGROUP CREATE s group 0");
    run(&fixture, "XREADGROUP GROUP group reader COUNT 10 STREAMS s >");
    run(&fixture, "XDEL s 20-1 %d-1", MANY);
    move_all(&fixture);
    run_commands(&follower, &fixture.commands);
    ck_assert_uint_eq(digest_of(&follower), digest_of(&fixture.source));
    call_harness_close(&follower);
    close_fixture(&fixture);
}
END_TEST

START_TEST(part_that_does_not_continue_its_string_is_refused) {
    struct fixture fixture;
    open_fixture(&fixture);
    struct call call = {.environment = &fixture.target.environment};
    const struct span key = span_of_string("key");
    const struct image_record record = {.kind = IMAGE_STRING_PART,
                                        .key = {.key = key},
                                        .slot = slot_of_key(key),
                                        .value = span_of_string("part"),
                                        .offset = 1000000};
    ck_assert_int_eq(image_effects_load(&call, &record), EFFECT_REPLAY_DAMAGED_VALUE);
    ck_assert_uint_eq(call_harness_keys(&fixture.target), 0);
    close_fixture(&fixture);
}
END_TEST

START_TEST(effect_that_redis_has_no_command_for_is_exported_as_nothing) {
    struct buffer commands = BUFFER_EMPTY;
    const struct effect_record record = {.effect = {.kind = EFFECT_STREAM_FORGET},
                                         .key = span_of_string("s")};
    log_export_commands(&(struct log_export){.database = 0}, &record, &commands);
    ck_assert_uint_eq(commands.length, 0);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        keys_of_every_type_and_size_arrive_with_their_expiries_and_encodings,
        stream_arrives_with_its_groups_consumers_and_producers,
        commands_of_the_effects_build_the_same_stream,
        part_that_does_not_continue_its_string_is_refused,
        effect_that_redis_has_no_command_for_is_exported_as_nothing,
    };
    return unit_run(unit_suite("image_effects", tests, UNIT_COUNT(tests)));
}
