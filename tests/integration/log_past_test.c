/* tarn-log history, export and cut, on the folder of a real server. */
#include "base/io/clock.h"
#include "tests/integration/server.h"

#include <inttypes.h>
#include <sysexits.h>

#define OUTPUT_BYTES 8192
#define OPTIONS "--appendonly yes --appendfsync always --log-segment-size 4096"
#define LIBRARY "#!lua name=kept\nredis.register_function('answer', function() return 42 end)"
/* Longer than a step of any clock that the server reads. */
#define GAP_MS 20

struct fixture {
    struct server server;
    redisContext *client;
    char output[OUTPUT_BYTES]; /* of the last line of the shell */
    /* Moments, as TIME. */
    char first[32];
    char second[32];
};

/* Runs a line of the shell in the server's folder. $log is tarn-log. Answers the exit code. */
static int shell(struct fixture *fixture, const char *line) {
    char command[2048];
    snprintf(command, sizeof(command),
             "exec 2>&1; bin=$(dirname \"$TARN_SERVER\") log=$bin/tarn-log first=%s second=%s; "
             "cd %s && %s",
             fixture->first, fixture->second, fixture->server.folder, line);
    FILE *pipe = popen(command, "r"); // NOLINT
    ck_assert_ptr_nonnull(pipe);
    fixture->output[fread(fixture->output, 1, OUTPUT_BYTES - 1, pipe)] = '\0';
    return WEXITSTATUS(pclose(pipe));
}

static void expect_shell(struct fixture *fixture, const char *line, int code, const char *text) {
    int got = shell(fixture, line);
    ck_assert_msg(got == code && strstr(fixture->output, text) != NULL, "%s: code %d: %s", line,
                  got, fixture->output);
}

static void mark(char text[32]) {
    int64_t now_ms = clock_wall_ms();
    snprintf(text, 32, "@%" PRId64 ".%03d", now_ms / 1000, (int)(now_ms % 1000));
    server_sleep_ms(GAP_MS);
}

/* A snapshot is kept only if the log before it is larger than it is. */
static void write_much(struct fixture *fixture) {
    ck_assert_str_eq(client_ask_with(fixture->client, "SET pad", 700000).bytes, "+OK");
}

/* The first moment is before any snapshot, and the second behind one. Then comes a mistake, which
 * two more snapshots have. */
static void fixture_open(struct fixture *fixture) {
    fixture->server = server_start(OPTIONS, NULL);
    redisContext *client = fixture->client = server_connect(&fixture->server);
    freeReplyObject(redisCommand(client, "FUNCTION LOAD %s", LIBRARY));
    EXPECT(client, "+OK", "SET key first PXAT 4102444800000");
    mark(fixture->first);
    write_much(fixture);
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SET key second KEEPTTL");
    EXPECT(client, ":1", "COPY key key DB 3");
    mark(fixture->second);
    EXPECT(client, "+OK", "CLIENT SETNAME deployment");
    EXPECT(client, "+OK", "FLUSHALL");
    write_much(fixture);
    EXPECT(client, "+OK", "SAVE");
    EXPECT(client, "+OK", "SET key last");
    EXPECT(client, "+OK", "SAVE");
}

static void stop(struct fixture *fixture) {
    redisFree(fixture->client);
    server_kill(&fixture->server);
}

static void start(struct fixture *fixture) {
    server_restart(&fixture->server, OPTIONS, NULL);
    fixture->client = server_connect(&fixture->server);
}

static void fixture_close(struct fixture *fixture) {
    stop(fixture);
    shell(fixture, "rm -rf before-cut-* aside");
    server_remove_folder(fixture->server.folder);
}

static void expect_second(struct fixture *fixture) {
    EXPECT(fixture->client, "second", "GET key");
    EXPECT(fixture->client, ":4102444800000", "PEXPIRETIME key");
    EXPECT(fixture->client, ":42", "FCALL answer 0");
    EXPECT_PART(fixture->client, "db3:keys=1,", "INFO keyspace");
}

START_TEST(a_server_starts_from_what_is_exported_beside_a_running_one) {
    struct fixture fixture;
    fixture_open(&fixture);
    expect_shell(&fixture, "mkdir aside && $log export . aside/dump.snapshot --at $second", EX_OK,
                 " keys=3\n");
    expect_shell(&fixture, "$log export --at=$second log aside/dump.rdb", EX_OK, " keys=3\n");
    expect_shell(&fixture, "$log export . aside/now.rdb && ls aside", EX_OK,
                 " keys=2\ndump.rdb\ndump.snapshot\nnow.rdb\n");
    /* A log behind it must not begin at 0, where it would look whole without the snapshot. */
    expect_shell(&fixture, "$(dirname $log)/tarn-snapshot verify aside/dump.snapshot", EX_OK,
                 "positions 1 to 1");
    for (int i = 0; i < 2; i++) {
        stop(&fixture);
        expect_shell(&fixture, "rm -rf log undo dump.*", 0, "");
        expect_shell(&fixture, i == 0 ? "mv aside/dump.snapshot ." : "mv aside/dump.rdb .", 0, "");
        start(&fixture);
        expect_second(&fixture);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(what_cannot_be_done_is_refused_and_changes_nothing) {
    struct fixture fixture;
    fixture_open(&fixture);
    expect_shell(&fixture, "$log cut . --to $second", EX_UNAVAILABLE, "in use by a server");
    stop(&fixture);
    expect_shell(&fixture, "ls -lR dump.* log undo > aside", 0, "");
    expect_shell(&fixture, "$log cut . --to '1d ago'", EX_DATAERR,
                 "the earliest recoverable point in time");
    expect_shell(&fixture, "$log cut . --to noon", EX_USAGE, "\"noon\" is not a valid time");
    expect_shell(&fixture, "$log cut . 0 --to $first", EX_USAGE, "usage");
    expect_shell(&fixture, "$log cut . --to", EX_USAGE, "usage");
    expect_shell(&fixture, "$log export . dump.rdb", EX_CANTCREAT, "already exists");
    expect_shell(&fixture, "$log export . new.aof", EX_USAGE, "must end in .rdb or .snapshot");
    expect_shell(&fixture, "$log export . new.rdb --at '1d ago'", EX_DATAERR,
                 "earliest recoverable point in time");
    expect_shell(&fixture, "ls -lR dump.* log undo | diff - aside", 0, "");
    start(&fixture);
    fixture_close(&fixture);
}
END_TEST

START_TEST(history_tells_the_time_to_which_a_cut_goes_back_past_snapshots) {
    struct fixture fixture;
    fixture_open(&fixture);
    expect_shell(&fixture, "$log history . | grep 'command=\"FLUSHALL\".* keys=3 '", EX_OK,
                 "name=\"deployment\" user=\"default\" before=");
    expect_shell(&fixture, "$log history . --since $first", EX_OK, "\nminute begin=");
    stop(&fixture);
    expect_shell(&fixture, "$log cut . --to $($log history . | sed -n '/FLUSHALL/s/.* before=//p')",
                 EX_OK, "dump.snapshot is now the earlier snapshot");
    ck_assert(!server_has(&fixture.server, "dump.rdb"));
    expect_shell(&fixture, "$log cut . --to $second && ls -d before-cut-* | wc -l", EX_OK,
                 ", as before\n1\n");
    start(&fixture);
    expect_second(&fixture);
    EXPECT(fixture.client, "+OK", "SET key again");
    EXPECT(fixture.client, "+OK", "SAVE");
    /* The copy has what was cut, whatever the server has done since. */
    stop(&fixture);
    expect_shell(&fixture, "rm -r log undo dump.* && mv before-cut-*/* .", 0, "");
    start(&fixture);
    EXPECT(fixture.client, "last", "GET key");
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_cut_passes_over_a_damaged_snapshot_to_the_empty_start) {
    struct fixture fixture;
    fixture_open(&fixture);
    stop(&fixture);
    expect_shell(&fixture,
                 "printf damage | dd of=undo/$(ls undo | head -n 1) bs=1 seek=170 conv=notrunc && "
                 "mkdir cluster && $log cut log --to $second --no-copy && rmdir cluster",
                 EX_OK, "The WAL contains all data");
    ck_assert_ptr_nonnull(strstr(fixture.output, "chunk checksum"));
    ck_assert_ptr_nonnull(strstr(fixture.output, "tarn-cluster undo"));
    ck_assert_int_ne(shell(&fixture, "ls -d before-cut-*"), 0);
    start(&fixture);
    expect_second(&fixture);
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_later_cut_leaves_the_copy_of_an_earlier_one_whole) {
    struct fixture fixture;
    fixture_open(&fixture);
    stop(&fixture);
    expect_shell(&fixture,
                 "$log cut . --to $second && mv before-cut-* aside && $log cut . --to $first && "
                 "$log verify aside && $log export aside aside/second.rdb --at $second",
                 EX_OK, " keys=3\n");
    expect_shell(&fixture, "find . -name '*.log' -links +1 | wc -l", EX_OK, "0\n");
    start(&fixture);
    EXPECT(fixture.client, "first", "GET key");
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_cut_is_refused_if_two_snapshots_may_be_the_one_that_a_start_loads) {
    struct fixture fixture;
    fixture_open(&fixture);
    stop(&fixture);
    expect_shell(
        &fixture,
        "for end in snapshot rdb rdb.id; do cp dump.$end mine.$end; done; $log cut . --to $second",
        EX_DATAERR, "The next startup would load it");
    expect_shell(&fixture, "rm mine.snapshot mine.rdb mine.rdb.id", EX_OK, "");
    start(&fixture);
    EXPECT(fixture.client, "last", "GET key");
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_cut_at_a_position_replaces_the_snapshot_of_any_dbfilename) {
    struct fixture fixture;
    fixture_open(&fixture);
    stop(&fixture);
    expect_shell(&fixture,
                 "for end in snapshot rdb rdb.id; do mv dump.$end cache.$end; done; "
                 "cp cache.snapshot a.snapshot && cp cache.snapshot z.snapshot && "
                 "$log cut . $($log dump . | grep -m 1 -B 1 database_flush | "
                 "sed -n 's/^frame position=\\([0-9]*\\).*/\\1/p') && "
                 "rm a.snapshot z.snapshot && mv cache.snapshot dump.snapshot",
                 EX_OK, "and cache.rdb was removed");
    start(&fixture);
    expect_second(&fixture);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_server_starts_from_what_is_exported_beside_a_running_one,
        what_cannot_be_done_is_refused_and_changes_nothing,
        history_tells_the_time_to_which_a_cut_goes_back_past_snapshots,
        a_cut_passes_over_a_damaged_snapshot_to_the_empty_start,
        a_later_cut_leaves_the_copy_of_an_earlier_one_whole,
        a_cut_is_refused_if_two_snapshots_may_be_the_one_that_a_start_loads,
        a_cut_at_a_position_replaces_the_snapshot_of_any_dbfilename,
    };
    return unit_run(unit_suite("log_past", tests, UNIT_COUNT(tests)));
}
