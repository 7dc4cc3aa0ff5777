#include "core/execute/import.h"

#include "base/protocol/resp_command.h"
#include "core/commands/bitmap/bitmap.h"
#include "core/commands/hash/hash.h"
#include "core/commands/hyperloglog/hyperloglog.h"
#include "core/commands/keyspace/dump.h"
#include "core/commands/keyspace/expire.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/keyspace/keyspace_commands.h"
#include "core/commands/stream/stream.h"
#include "core/commands/string/string.h"

#include "base/protocol/resp_command.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/core/snapshot/memory_disk.h"
#include "tests/unit/unit.h"

static const struct command *const families[] = {dump_commands,
                                                 string_commands,
                                                 string_number_commands,
                                                 hash_commands,
                                                 object_commands,
                                                 expire_commands,
                                                 bitmap_commands,
                                                 generic_commands,
                                                 keyspace_commands,
                                                 stream_commands,
                                                 stream_idempotence_commands,
                                                 stream_range_commands,
                                                 hyperloglog_commands,
                                                 string_part_commands,
                                                 NULL};

/* A keyspace whose twin is given the effects alone: what is imported is in them. */
struct fixture {
    struct call_harness harness;
    struct memory_disk memory;
    struct command_table *commands;
    struct import_result result;
    struct buffer report;
    bool skips;
    struct skipped skipped;
    unsigned scripts; /* that ran */
};

static void open_fixture(struct fixture *fixture) {
    *fixture = (struct fixture){.report = BUFFER_EMPTY};
    call_harness_open(&fixture->harness, families, 3);
    memory_disk_init(&fixture->memory);
    fixture->commands = command_table_new(families, UNIT_COUNT(families) - 1);
}

static void close_fixture(struct fixture *fixture) {
    command_table_free(fixture->commands);
    memory_disk_free(&fixture->memory);
    buffer_free(&fixture->report);
    skipped_clear(&fixture->skipped);
    call_harness_close(&fixture->harness);
}

static void put_file(struct fixture *fixture, const char *name, struct span bytes) {
    memory_disk_remove(&fixture->memory, name);
    struct memory_file *file = memory_disk_find(&fixture->memory, "");
    memory_disk_name(file, name);
    buffer_append_span(&file->content, bytes);
}

static struct import_plan plan_of(struct fixture *fixture) {
    buffer_clear(&fixture->report);
    return (struct import_plan){
        .environment = &fixture->harness.environment,
        .commands = fixture->commands,
        .disk = &fixture->memory.disk,
        .now_ms = fixture->harness.now_ms,
        .takes_truncated = true,
        .skipped = fixture->skips ? &fixture->skipped : NULL,
    };
}

static enum import_status import_rdb_of(struct fixture *fixture, struct span bytes) {
    put_file(fixture, "dump.rdb", bytes);
    struct import_plan plan = plan_of(fixture);
    return import_rdb(&plan, "dump.rdb", &fixture->result, &fixture->report);
}

static enum import_status import_aof_of(struct fixture *fixture, struct span bytes) {
    put_file(fixture, "appendonly.aof", bytes);
    struct import_plan plan = plan_of(fixture);
    return import_aof(&plan, "appendonly.aof", &fixture->result, &fixture->report);
}

static void expect(struct fixture *fixture, const char *line, const char *reply) {
    ck_assert_str_eq(call_harness_line(&fixture->harness, line), reply);
}

static void expect_report(struct fixture *fixture, const char *part) {
    buffer_append_byte(&fixture->report, '\0');
    ck_assert_msg(strstr(fixture->report.bytes, part) != NULL, "%s", fixture->report.bytes);
}

#define BYTES(text) span_of(text, sizeof(text) - 1)
#define RDB_START "REDIS0010"
#define RDB_END "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
#define SET_A "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
#define INCR_A "*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"

START_TEST(import_takes_the_keys_of_an_rdb_file) {
    struct fixture fixture;
    open_fixture(&fixture);
    /* 0x0000020000000000 ms are far in the future */
    ck_assert_int_eq(
        import_rdb_of(&fixture, BYTES(RDB_START "\xfe\x00\x00\x01s\x05hello"
                                                "\xfc\x00\x00\x00\x00\x00\x02\x00\x00\x00\x01t\x01v"
                                                "\xf8\x40\x80\x04\x01h\x01\x01\x66\x01v"
                                                "\xf5\x0d#!lua name=a\n"
                                                "\xfe\x03\x00\x01s\x05world" RDB_END)),
        IMPORT_DONE);
    ck_assert_uint_eq(fixture.result.keys, 4);
    ck_assert_uint_eq(fixture.result.libraries, 1);
    expect(&fixture, "GET s", "$5\r\nhello\r\n");
    expect(&fixture, "HGET h f", "$1\r\nv\r\n");
    expect(&fixture, "PEXPIRETIME t", ":2199023255552\r\n");
    fixture.harness.database = 3;
    expect(&fixture, "GET s", "$5\r\nworld\r\n");
    fixture.harness.database = 0;
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_keeps_the_access_data_of_keys) {
    struct fixture fixture;
    open_fixture(&fixture);
    struct span file =
        BYTES(RDB_START "\xf8\x40\x80\x00\x01i\x01v\xf9\x64\x00\x01\x66\x01v" RDB_END);
    for (uint32_t i = 0; i < fixture.harness.keyspace->store_count; i++) {
        store_tick(fixture.harness.keyspace->stores[i], fixture.harness.now_ms);
    }
    ck_assert_int_eq(import_rdb_of(&fixture, file), IMPORT_DONE);
    expect(&fixture, "OBJECT IDLETIME i", ":128\r\n");
    expect(&fixture, "FLUSHALL", "+OK\r\n");
    fixture.harness.options.maxmemory_policy = MAXMEMORY_ALLKEYS_LFU;
    ck_assert_int_eq(import_rdb_of(&fixture, file), IMPORT_DONE);
    expect(&fixture, "OBJECT FREQ f", ":100\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_leaves_out_what_has_expired_or_has_no_elements) {
    struct fixture fixture;
    open_fixture(&fixture);
    ck_assert_int_eq(import_rdb_of(&fixture, BYTES(RDB_START "\xfd\x01\x00\x00\x00\x00\x01s\x01v"
                                                             "\x04\x01h\x00" RDB_END)),
                     IMPORT_DONE);
    ck_assert_uint_eq(fixture.result.keys, 0);
    ck_assert_uint_eq(fixture.result.expired_keys, 1);
    ck_assert_uint_eq(fixture.result.empty_keys, 1);
    ck_assert_uint_eq(call_harness_keys(&fixture.harness), 0);
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_refuses_what_this_version_does_not_have) {
    static const struct {
        struct span file;
        enum import_status status;
        const char *report;
    } files[] = {
        {SPAN_LITERAL(RDB_START "\x06\x01l\x01\x01x" RDB_END), IMPORT_REFUSED, "key \"l\""},
        {SPAN_LITERAL(RDB_START "\xfe\x10\x00\x01s\x01v" RDB_END), IMPORT_REFUSED,
         "key \"s\" in database 16: database index is out of range (RDB file \"dump.rdb\", before "
         "byte 16)"},
        {SPAN_LITERAL(RDB_START "\x00\x01s\x01v\x00\x01s\x01w" RDB_END), IMPORT_DAMAGED,
         "duplicate key"},
        {SPAN_LITERAL(RDB_START "\x10\x01h\x07\x08\x00\x00\x00\x00\x00\xff" RDB_END),
         IMPORT_DAMAGED, "the value is corrupt"},
        {SPAN_LITERAL("REDIS0099"), IMPORT_REFUSED, "version"},
        {SPAN_LITERAL("what"), IMPORT_DAMAGED, "REDIS"},
    };
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        ck_assert_int_eq(import_rdb_of(&fixture, files[i].file), files[i].status);
        expect_report(&fixture, files[i].report);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(import_runs_the_commands_of_an_append_only_file) {
    struct fixture fixture;
    open_fixture(&fixture);
    ck_assert_int_eq(
        import_aof_of(&fixture,
                      BYTES(RDB_START
                            "\x00\x01s\x05hello" RDB_END SET_A INCR_A "*1\r\n$5\r\nMULTI\r\n" INCR_A
                            "*4\r\n$4\r\nHSET\r\n$1\r\nh\r\n$1\r\nf\r\n$1\r\nv\r\n"
                            "*1\r\n$4\r\nEXEC\r\n"
                            "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n" SET_A
                            "*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$13\r\n#!lua name=a\n\r\n"
                            "*2\r\n$4\r\nINCR\r\n$1\r\nh\r\n")),
        IMPORT_DONE);
    ck_assert_uint_eq(fixture.result.keys, 1);
    ck_assert_uint_eq(fixture.result.commands, 6);
    ck_assert_uint_eq(fixture.result.failed_commands, 0);
    ck_assert_uint_eq(fixture.result.libraries, 1);
    expect(&fixture, "GET s", "$5\r\nhello\r\n");
    expect(&fixture, "GET a", "$1\r\n3\r\n");
    expect(&fixture, "HGET h f", "$1\r\nv\r\n");
    fixture.harness.database = 3;
    expect(&fixture, "GET a", "$1\r\n1\r\n");
    expect(&fixture, "GET h", "$1\r\n1\r\n");
    fixture.harness.database = 0;
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_lets_nothing_expire_between_commands) {
    struct fixture fixture;
    open_fixture(&fixture);
    /* Expired long ago when the file is read, not so when it was written. */
    ck_assert_int_eq(
        import_aof_of(&fixture,
                      BYTES(SET_A "*3\r\n$9\r\nPEXPIREAT\r\n$1\r\na\r\n$4\r\n1000\r\n" INCR_A
                                  "*2\r\n$7\r\nPERSIST\r\n$1\r\na\r\n")),
        IMPORT_DONE);
    expect(&fixture, "GET a", "$1\r\n2\r\n");
    expect(&fixture, "FLUSHALL", "+OK\r\n");
    /* Nor what the file begins with. */
    ck_assert_int_eq(
        import_aof_of(&fixture, BYTES(RDB_START "\xfd\x01\x00\x00\x00\x00\x01s\x01v" RDB_END
                                                "*2\r\n$7\r\nPERSIST\r\n$1\r\ns\r\n")),
        IMPORT_DONE);
    expect(&fixture, "GET s", "$1\r\nv\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_counts_commands_that_fail) {
    struct fixture fixture;
    open_fixture(&fixture);
    ck_assert_int_eq(
        import_aof_of(&fixture,
                      BYTES("*4\r\n$4\r\nHSET\r\n$1\r\na\r\n$1\r\nf\r\n$1\r\nv\r\n" INCR_A)),
        IMPORT_DONE);
    ck_assert_uint_eq(fixture.result.commands, 2);
    ck_assert_uint_eq(fixture.result.failed_commands, 1);
    close_fixture(&fixture);
}
END_TEST

/* Lines with one blank between two words, as a redis-server writes them into its file. */
static void append_lines(struct buffer *file, const char *const *lines, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct span words[16];
        size_t words_count = 0;
        for (const char *at = lines[i]; *at != '\0'; at += *at == ' ') {
            ck_assert_uint_lt(words_count, UNIT_COUNT(words));
            size_t length = strcspn(at, " ");
            words[words_count++] = span_of(at, length);
            at += length;
        }
        resp_command_append(file, words, words_count);
    }
}

#define IMPORT_LINES(fixture, ...)                                                                 \
    do {                                                                                           \
        static const char *const lines[] = {__VA_ARGS__};                                          \
        struct buffer file = BUFFER_EMPTY;                                                         \
        append_lines(&file, lines, UNIT_COUNT(lines));                                             \
        ck_assert_int_eq(import_aof_of(fixture, buffer_span(&file)), IMPORT_DONE);                 \
        ck_assert_uint_eq((fixture)->result.failed_commands, 0);                                   \
        buffer_free(&file);                                                                        \
    } while (false)

/* What Redis before 4.0 writes. */
START_TEST(import_counts_relative_times_from_the_start_that_reads_the_file) {
    struct fixture fixture;
    open_fixture(&fixture);
    IMPORT_LINES(&fixture, "SET set v EX 100", "SET set-ms v PX 100000", "SETEX setex 100 v",
                 "PSETEX psetex 100000 v", "SET expire v", "EXPIRE expire 100", "SET pexpire v",
                 "PEXPIRE pexpire 100000", "SET absolute v", "PEXPIREAT absolute 4000000000000");
    static const char *const keys[] = {"set", "set-ms", "setex", "psetex", "expire", "pexpire"};
    char expected[32];
    snprintf(expected, sizeof(expected), ":%lld\r\n", (long long)fixture.harness.now_ms + 100000);
    for (size_t i = 0; i < UNIT_COUNT(keys); i++) {
        char question[32];
        snprintf(question, sizeof(question), "PEXPIRETIME %s", keys[i]);
        expect(&fixture, question, expected);
    }
    expect(&fixture, "PEXPIRETIME absolute", ":4000000000000\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_takes_the_count_that_a_server_keeps_in_a_hyperloglog) {
    struct fixture fixture;
    open_fixture(&fixture);
    IMPORT_LINES(&fixture, "PFADD h a b c", "PFCOUNT h");
    /* The count is 3. The highest bit would say that it has to be made anew. */
    expect(&fixture, "BITCOUNT h 8 15", ":2\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_takes_entries_of_streams_with_the_ids_of_their_producers) {
    struct fixture fixture;
    open_fixture(&fixture);
    IMPORT_LINES(&fixture, "XADD x IDMP producer 1 1-1 f a", "XADD x IDMP producer 1 * f a",
                 "XADD x NOMKSTREAM IDMPAUTO producer MAXLEN = 5 2-1 f b",
                 "XADD x IDMPAUTO producer MAXLEN = 1 * f b", "XCFGSET x IDMP-DURATION 200",
                 "XIDMPRECORD x producer 1 9000000000000-1", "XADD x MAXLEN ~ 5 3-1 IDMP c");
    expect(&fixture, "XADD x IDMP producer 1 * f a", "$15\r\n9000000000000-1\r\n");
    expect(&fixture, "XRANGE x - +",
           "*3\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\nf\r\n$1\r\na\r\n"
           "*2\r\n$3\r\n2-1\r\n*2\r\n$1\r\nf\r\n$1\r\nb\r\n"
           "*2\r\n$3\r\n3-1\r\n*2\r\n$4\r\nIDMP\r\n$1\r\nc\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_deletes_the_keys_of_slots_that_a_node_gave_away) {
    struct fixture fixture;
    open_fixture(&fixture);
    /* Slots: a 15495, b 3300, c 7365. */
    IMPORT_LINES(&fixture, "MSET a 1 b 1 c 1 {a}2 1 {a}3 1", "SELECT 2", "SET a 1", "SELECT 0",
                 "TRIMSLOTS RANGES 2 0 100 15494 15496", "CLUSTER FLUSHSLOT 7365 SYNC",
                 "CLUSTER SYNCSLOTS CONF SLOT-INFO 449:1:0");
    ck_assert_uint_eq(call_harness_keys(&fixture.harness), 1);
    expect(&fixture, "GET b", "$1\r\n1\r\n");
    ck_assert_uint_eq(fixture.result.left_out, LEFT_OUT_SLOT_MOVES);
    close_fixture(&fixture);
}
END_TEST

/* Notes which script it is to run, and what the data is then. */
static void note_script(void *context, const struct aof_command *command, struct reply *reply) {
    struct fixture *fixture = context;
    char text[64];
    ck_assert_uint_eq(command->database, 3);
    int length = snprintf(text, sizeof(text), "SETRANGE notes %u %.*s", fixture->scripts++,
                          (int)command->args[1].length, command->args[1].bytes);
    ck_assert_int_lt(length, (int)sizeof(text));
    fixture->harness.database = 3;
    expect(fixture, "GET a", fixture->scripts == 1 ? "$1\r\n1\r\n" : "$1\r\n2\r\n");
    call_harness_line(&fixture->harness, text);
    fixture->harness.database = 0;
    if (fixture->scripts == 3) {
        reply_error(reply, "NOSCRIPT No matching script. Please use EVAL.");
    }
}

START_TEST(import_has_the_server_run_scripts_in_their_turn) {
    struct fixture fixture;
    open_fixture(&fixture);
    static const char *const lines[] = {"SELECT 3", "SET a 1",     "MULTI",
                                        "EVAL x 0", "INCR a",      "EVALSHA y 0",
                                        "EXEC",     "EVALSHA z 0", "INCR a"};
    struct buffer file = BUFFER_EMPTY;
    append_lines(&file, lines, UNIT_COUNT(lines));
    put_file(&fixture, "appendonly.aof", buffer_span(&file));
    struct import_plan plan = plan_of(&fixture);
    plan.scripts = (struct import_scripts){.context = &fixture, .run = note_script};
    ck_assert_int_eq(import_aof(&plan, "appendonly.aof", &fixture.result, &fixture.report),
                     IMPORT_REFUSED);
    expect_report(&fixture, "command \"EVALSHA\" on key \"z\" in database 3: NOSCRIPT");
    fixture.harness.database = 3;
    expect(&fixture, "GET notes", "$3\r\nxyz\r\n");
    expect(&fixture, "GET a", "$1\r\n2\r\n");
    fixture.harness.database = 0;
    buffer_free(&file);
    close_fixture(&fixture);
}
END_TEST

#define FUNCTION_RESTORE(checksum)                                                                 \
    "*3\r\n$8\r\nFUNCTION\r\n$7\r\nRESTORE\r\n$25\r\n\xf5\x0d#!lua name=a\n\x0f\0" checksum "\r\n"

START_TEST(import_restores_libraries_without_a_checksum_and_reports_a_wrong_one) {
    struct fixture fixture;
    open_fixture(&fixture);
    import_aof_of(&fixture,
                  BYTES(FUNCTION_RESTORE("\0\0\0\0\0\0\0\0") FUNCTION_RESTORE("12345678")));
    ck_assert_uint_eq(fixture.result.libraries, 1);
    ck_assert_uint_eq(fixture.result.failed_commands, 1);
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_refuses_commands_that_it_cannot_run) {
    static const struct {
        struct span file;
        const char *report;
    } files[] = {
        {SPAN_LITERAL(SET_A "*3\r\n$5\r\nLPUSH\r\n$1\r\nl\r\n$1\r\nx\r\n"),
         "command \"LPUSH\" on key \"l\" in database 0: this version does not support the command "
         "(AOF file \"appendonly.aof\" at byte 27)"},
        {SPAN_LITERAL("*2\r\n$3\r\nGET\r\n$1\r\nl\r\n"), "expected a write command"},
        {SPAN_LITERAL("*1\r\n$4\r\nINCR\r\n"), "wrong number of arguments"},
        {SPAN_LITERAL("*2\r\n$6\r\nSELECT\r\n$2\r\n16\r\n" SET_A),
         "database index is out of range"},
        {SPAN_LITERAL("*4\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n$3\r\nNEW\r\n"),
         "command \"SET\" on key \"a\" in database 0: ERR syntax error (AOF file "},
        {SPAN_LITERAL("*4\r\n$7\r\nRESTORE\r\n$1\r\na\r\n$1\r\n0\r\n$1\r\nx\r\n"),
         "command \"RESTORE\" on key \"a\" in database 0: ERR DUMP payload version or checksum"},
        {SPAN_LITERAL("*3\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n$1\r\n0\r\n"),
         "only a server can run scripts"},
    };
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        ck_assert_int_eq(import_aof_of(&fixture, files[i].file), IMPORT_REFUSED);
        expect_report(&fixture, files[i].report);
        close_fixture(&fixture);
    }
}
END_TEST

/* Imports an AOF with this RDB preamble and these commands, whose words are separated by spaces. */
static enum import_status import_lines(struct fixture *fixture, struct span preamble,
                                       struct span lines) {
    struct buffer file = BUFFER_EMPTY;
    struct span words[8];
    size_t count = 0;
    buffer_append_span(&file, preamble);
    for (size_t begin = 0, end = 0; end < lines.length; end++) {
        if (lines.bytes[end] == ' ' || lines.bytes[end] == '\n') {
            words[count++] = span_of(lines.bytes + begin, end - begin);
            begin = end + 1;
        }
        if (lines.bytes[end] == '\n') {
            resp_command_append(&file, words, count);
            count = 0;
        }
    }
    const enum import_status status = import_aof_of(fixture, buffer_span(&file));
    buffer_free(&file);
    return status;
}

/* The payload of a sparse array, as Redis 8.8 replicates it. */
#define ARRAY_DUMP "\x1c\1\0\0\3\1v\x0e\0\0\0\0\0\0\0\0\0"

START_TEST(import_skips_commands_of_unsupported_types_only_on_request) {
    static const struct span lines[] = {
        SPAN_LITERAL("FT.SUGADD words\nSET a 1\n"), SPAN_LITERAL("VADD v\nSET a 1\n"),
        SPAN_LITERAL("PHSET p\nSET a 1\n"), SPAN_LITERAL("RESTORE b 0 " ARRAY_DUMP "\nSET a 1\n")};
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        ck_assert_int_eq(import_lines(&fixture, BYTES(""), lines[i]), IMPORT_REFUSED);
        expect_report(&fixture, SKIP_ADVICE);
        fixture.skips = true;
        ck_assert_int_eq(import_lines(&fixture, BYTES(""), lines[i]), IMPORT_DONE);
        ck_assert_uint_eq(fixture.skipped.count, 1);
        expect(&fixture, "GET a", "$1\r\n1\r\n");
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(import_deletes_a_key_that_a_skipped_value_has_overwritten) {
    struct fixture fixture;
    open_fixture(&fixture);
    fixture.skips = true;
    ck_assert_int_eq(import_lines(&fixture, BYTES(""),
                                  BYTES("MSET a 1 b 1 c 1\nSELECT 1\nSET c 1\nSELECT 0\n"
                                        "RESTORE a 0 " ARRAY_DUMP " REPLACE\nRENAME a b\n"
                                        "COPY b c DB 1 REPLACE\nRENAME c kept\n")),
                     IMPORT_DONE);
    ck_assert_uint_eq(fixture.result.failed_commands, 0);
    ck_assert_uint_eq(fixture.skipped.count, 3);
    expect(&fixture, "KEYS *", "*1\r\n$4\r\nkept\r\n");
    expect(&fixture, "COPY kept c DB 1", ":1\r\n");
    close_fixture(&fixture);
}
END_TEST

START_TEST(import_never_skips_a_command_that_would_leave_a_wrong_value) {
    static const struct {
        struct span lines;
        const char *report;
    } files[] = {
        {SPAN_LITERAL("ZMOVE a b\n"), "it cannot be skipped"},
        {SPAN_LITERAL("JSON.NEW a\n"), "it cannot be skipped"},
        {SPAN_LITERAL("KEYDB.HRENAME a f g\n"), "it cannot be skipped"},
        {SPAN_LITERAL("PERSIST bits\nSETBIT other 1 1\nSETBIT bits 1 1\n"),
         "\"SETBIT\" on key \"bits\" in database 0: the command uses a skipped set or bitmap"},
        {SPAN_LITERAL("BITOP OR target other bits\n"), "uses a skipped set or bitmap"},
    };
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        struct fixture fixture;
        open_fixture(&fixture);
        fixture.skips = true;
        ck_assert_int_eq(
            import_lines(&fixture, BYTES("REDIS0017\x21\4bits\1\1x" RDB_END), files[i].lines),
            IMPORT_REFUSED);
        expect_report(&fixture, files[i].report);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(import_takes_the_padding_of_dragonfly_and_no_other_trailing_bytes) {
    static const struct {
        const char *header;
        size_t length;
        enum import_status status;
    } files[] = {{"REDIS0009", 4096, IMPORT_DONE},
                 {"REDIS0009", 4095, IMPORT_DAMAGED},
                 {"REDIS0009", 8192, IMPORT_DAMAGED},
                 {"REDIS0010", 4096, IMPORT_DAMAGED}};
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        struct fixture fixture;
        char bytes[8192] = "123456789\0\1k\1v" RDB_END "stale bytes";
        memcpy(bytes, files[i].header, 9);
        open_fixture(&fixture);
        ck_assert_int_eq(import_rdb_of(&fixture, span_of(bytes, files[i].length)), files[i].status);
        close_fixture(&fixture);
    }
}
END_TEST

START_TEST(import_follows_a_manifest_and_tells_of_a_cut_off_end) {
    struct fixture fixture;
    open_fixture(&fixture);
    put_file(&fixture, "base.rdb", BYTES(RDB_START "\x00\x01s\x05hello" RDB_END));
    put_file(&fixture, "1.aof", BYTES(SET_A INCR_A "*2\r\n$4"));
    put_file(&fixture, "appendonly.aof.manifest",
             BYTES("file base.rdb seq 1 type b\nfile 1.aof seq 1 type i\n"));
    struct import_plan plan = plan_of(&fixture);
    ck_assert_int_eq(import_aof(&plan, "appendonly.aof.manifest", &fixture.result, &fixture.report),
                     IMPORT_TRUNCATED);
    expect_report(&fixture, "AOF file \"1.aof\" at byte 48");
    expect(&fixture, "GET s", "$5\r\nhello\r\n");
    expect(&fixture, "GET a", "$1\r\n2\r\n");
    close_fixture(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        import_takes_the_keys_of_an_rdb_file,
        import_keeps_the_access_data_of_keys,
        import_leaves_out_what_has_expired_or_has_no_elements,
        import_refuses_what_this_version_does_not_have,
        import_runs_the_commands_of_an_append_only_file,
        import_lets_nothing_expire_between_commands,
        import_counts_commands_that_fail,
        import_counts_relative_times_from_the_start_that_reads_the_file,
        import_takes_the_count_that_a_server_keeps_in_a_hyperloglog,
        import_takes_entries_of_streams_with_the_ids_of_their_producers,
        import_deletes_the_keys_of_slots_that_a_node_gave_away,
        import_has_the_server_run_scripts_in_their_turn,
        import_restores_libraries_without_a_checksum_and_reports_a_wrong_one,
        import_refuses_commands_that_it_cannot_run,
        import_skips_commands_of_unsupported_types_only_on_request,
        import_deletes_a_key_that_a_skipped_value_has_overwritten,
        import_never_skips_a_command_that_would_leave_a_wrong_value,
        import_takes_the_padding_of_dragonfly_and_no_other_trailing_bytes,
        import_follows_a_manifest_and_tells_of_a_cut_off_end,
    };
    return unit_run(unit_suite("import", tests, UNIT_COUNT(tests)));
}
