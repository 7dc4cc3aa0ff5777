/* The notes that servers write into their logs, and the times of frames. */
#include "core/commands/log_export.h"
#include "core/commands/note.h"
#include "core/oplog/segments.h"
#include "core/undo/log_time.h"
#include "node/worker/store/notes.h"
#include "tests/integration/move_load.h"
#include "tests/integration/redis.h"
#include "tests/integration/replicas.h"

#define KEPT "--appendonly yes --auto-aof-rewrite-percentage 0"
/* A busy machine is not to cause a failover, or to make a side give up. */
#define NODE                                                                                       \
    "--cluster-enabled yes --cluster-node-timeout 10000 --cluster-allow-replica-migration no"
#define WITHOUT_SLOT "0-15890,15892-16383" /* all but MOVE_SLOT */
#define SET_KEYS "for i = 1, ARGV[1] do redis.call('SET', i % ARGV[2], i) end"

/* ---- reading a log ---- */

struct seen {
    /* A note as "[COMMAND|arguments|keys]" or "[slots]", a run of other effects as a dot. A plus
     * stands before a note that is joined. Equal notes in a row stand once. */
    char notes[1024];
    unsigned count;      /* of notes */
    char last_note[512]; /* as tarn-log shows it */
    int64_t last_ms;     /* of the last frame */
    uint64_t last_position;
};

static void see(struct seen *seen, const struct effect_record *record) {
    struct buffer text = BUFFER_EMPTY;
    struct note note;
    if (note_read(&record->effect, &note) && note.kind == NOTE_TRANSFER) {
        return;
    }
    if (note_read(&record->effect, &note)) {
        seen->count++;
        log_export_line(record, &text);
        snprintf(seen->last_note, sizeof(seen->last_note), "%.*s", (int)text.length, text.bytes);
        buffer_clear(&text);
        const struct note_change *change = &note.change;
        const char *slots = strchr(seen->last_note, '=') + 1;
        if (note.kind == NOTE_SLOTS) {
            buffer_format(&text, "[%.*s]", (int)strcspn(slots, " "), slots);
        } else {
            buffer_format(&text, "%s[%.*s|%.*s|%llu]", record->is_joined ? "+" : "",
                          (int)change->command.length, change->command.bytes,
                          (int)change->arguments.length, change->arguments.bytes,
                          (unsigned long long)change->keys);
        }
    } else if (effect_changes_data(record->effect.kind)) {
        buffer_append_byte(&text, '.');
    }
    const size_t length = strlen(seen->notes);
    if (text.length > length ||
        !span_equal(span_of(seen->notes + length - text.length, text.length), buffer_span(&text))) {
        snprintf(seen->notes + length, sizeof(seen->notes) - length, "%.*s", (int)text.length,
                 text.bytes);
    }
    buffer_free(&text);
}

static void open_log(const struct server *server, struct disk *disk) {
    char folder[2 * UNIT_FOLDER_BYTES];
    snprintf(folder, sizeof(folder), "%s/log", server->folder);
    ck_assert_int_eq(disk_open(disk, folder), 0);
}

/* The position is in the last segment, and the server has ended. */
static void cut_log(const struct server *server, uint64_t position) {
    struct disk disk;
    struct segments segments = SEGMENTS_EMPTY;
    open_log(server, &disk);
    ck_assert_int_eq(segments_read(&segments, &disk), 0);
    ck_assert_int_eq(segment_cut(&segments.found[segments.count - 1], position, &disk), 0);
    segments_free(&segments);
    disk_close(&disk);
}

static void read_log(const struct server *server, struct seen *seen) {
    struct disk disk;
    struct buffer report = BUFFER_EMPTY;
    struct log_cursor cursor;
    struct oplog_frame frame;
    struct effect_record record;
    const struct past_pace pace = {.goes_on = NULL};
    *seen = (struct seen){.last_ms = 0};
    open_log(server, &disk);
    log_cursor_open(&cursor,
                    &(struct log_cursor_plan){
                        .log = &disk, .to = OPLOG_READ_ALL, .pace = &pace, .report = &report});
    while (log_cursor_next(&cursor, &frame)) {
        seen->last_ms = frame.time_ms;
        seen->last_position = frame.position;
        while (effect_read(&frame.content, &record) == EFFECT_READ_DONE) {
            see(seen, &record);
        }
    }
    ck_assert_msg(log_cursor_close(&cursor), "%.*s", (int)report.length, report.bytes);
    buffer_free(&report);
    disk_close(&disk);
}

/* Waits until the log reads so. */
static struct seen expect_notes(const struct server *server, const char *wanted) {
    struct seen seen;
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        read_log(server, &seen);
        if (strncmp(seen.notes, wanted, strlen(seen.notes)) != 0 ||
            strcmp(seen.notes, wanted) == 0) {
            break;
        }
        patience_wait(&patience, "got '%s', not '%s'", seen.notes, wanted);
    }
    ck_assert_str_eq(seen.notes, wanted);
    return seen;
}

/* ---- change notes ---- */

/* Runs a script with two arguments. */
static void run_script(redisContext *client, const char *script, int first, int second) {
    redisReply *reply = redisCommand(client, "EVAL %s 0 %d %d", script, first, second);
    ck_assert_msg(reply != NULL && reply->type != REDIS_REPLY_ERROR, "the script has failed");
    freeReplyObject(reply);
}

/* Sends the command with the numbers from 0 on as further arguments. */
static void expect_with_numbers(redisContext *client, const char *wanted, const char *command,
                                int count) {
    struct buffer text = BUFFER_EMPTY;
    buffer_append_string(&text, command);
    for (int i = 0; i < count; i++) {
        buffer_format(&text, " %d", i);
    }
    buffer_append_string(&text, "\r\n");
    ck_assert_int_eq(write(client->fd, text.bytes, text.length), (ssize_t)text.length);
    const struct reply_text got = client_read(client);
    ck_assert_str_eq(got.bytes, wanted);
    buffer_free(&text);
}

START_TEST(flushes_and_swaps_are_noted_under_their_own_names) {
    struct server server = server_start(KEPT, server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, "-ERR syntax error", "FLUSHALL NOW");
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3");
    EXPECT(client, "+OK", "SWAPDB 0 1");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "SET d 4");
    EXPECT(client, "+QUEUED", "FLUSHALL");
    EXPECT(client, "+QUEUED", "SWAPDB 0 1");
    EXPECT(client, "+QUEUED", "SET e 5");
    EXPECT(client, "[+OK +OK +OK +OK]", "EXEC");
    EXPECT(client, "nil", "EVAL redis.call('flushdb') 0");
    EXPECT(client, "+OK", "ACL SETUSER alice on nopass +@all ~*");
    EXPECT(client, "+OK", "AUTH alice secret");
    EXPECT(client, "+OK", "CLIENT SETNAME deploy");
    EXPECT(client, "+OK", "SELECT 2");
    EXPECT(client, "+OK", "SET f 6");
    EXPECT(client, "+OK", "flushdb async");
    const struct seen seen = expect_notes(
        &server, "[FLUSHALL||0].+[SWAPDB|0 1|3].+[FLUSHALL|(in EXEC)|4]"
                 ".+[FLUSHDB|(in EVAL redis.call('flushdb') 0)|1].+[FLUSHDB|async (db 2)|1]");
    ck_assert_msg(strstr(seen.last_note, " name=\"deploy\" user=\"alice\" ") != NULL &&
                      strstr(seen.last_note, " client=\"\"") == NULL,
                  "%s", seen.last_note);

    /* A swap or a flush does not hide the other changes of its script. */
    EXPECT(client, "nil",
           "EVAL redis.call('swapdb',0,0)for\ti=1,1001\tdo\tredis.call('incr',i)end 0");
    struct seen both;
    read_log(&server, &both);
    ck_assert_msg(strstr(both.notes, ".+[SWAPDB|(in EVAL") != NULL &&
                      strstr(both.notes, "|0]+[EVAL|") != NULL,
                  "%s", both.notes);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(only_changes_of_more_than_a_thousand_different_keys_are_noted) {
    struct server server =
        server_start(KEPT, server_worker_options[_i], "--enable-debug-command yes", NULL);
    redisContext *client = server_connect(&server);
    expect_with_numbers(client, ":2000", "HSET hash", 4000);
    run_script(client, SET_KEYS, 3000, NOTE_KEYS_MIN);
    run_script(client, SET_KEYS, 3000, NOTE_KEYS_MIN + 1);
    expect_with_numbers(client, ":1001", "DEL", 1500);
    EXPECT(client, "+OK", "DEBUG SET-ACTIVE-EXPIRE 0");
    for (int first = 0; first < 2000; first += 1000) {
        run_script(client, "for i = ARGV[1], ARGV[2] do redis.call('SET', i, 1, 'PX', 1) end",
                   first, first + 999);
    }
    expect_soon(client, "nil", "GET 1999");
    expect_with_numbers(client, ":0", "DEL", 2000);
    expect_notes(&server, ".+[EVAL|\"" SET_KEYS "\" 0 3000 1001|1001]"
                          ".+[DEL|0 1 2 3 4 5 ... (1494 more)|1001].");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replica_keeps_notes_but_publishes_none_and_no_client_forges_one) {
    struct server servers[] = {server_start(KEPT, NULL),
                               server_start(KEPT, server_worker_options[_i], NULL)};
    redisContext *primary = server_connect(&servers[0]);
    redisContext *replica = server_connect(&servers[1]);
    redisContext *listener = server_connect(&servers[1]);
    follow(replica, servers[0].port);
    wait_for_link(replica, true);
    EXPECT(listener, "[ssubscribe " NOTE_CHANNEL " :1]", "SSUBSCRIBE " NOTE_CHANNEL);
    EXPECT(listener, "[subscribe end :1]", "SUBSCRIBE end");
    EXPECT(primary, "+OK", "SET a 1");
    EXPECT(primary, ":1", "WAIT 1 0"); /* Only then are messages logged. */
    EXPECT(primary, ":0", "SPUBLISH " NOTE_CHANNEL " \2\1\1");
    EXPECT(primary, "+OK", "FLUSHALL");
    EXPECT(primary, ":0", "PUBLISH end now");
    const struct reply_text got = client_read(listener);
    ck_assert_str_eq(got.bytes, "[message end now]");
    expect_notes(&servers[0], ".+[FLUSHALL||1]");
    redisFree(listener);
    redisFree(replica);
    redisFree(primary);
    nodes_stop(servers, 2);
}
END_TEST

START_TEST(flush_of_a_redis_primary_is_noted) {
    struct redis redis = {.program = NULL};
    redis_make_folder(&redis);
    char option[32];
    const int port = server_free_port();
    snprintf(option, sizeof(option), "--port %d", port);
    redis_start(&redis, option, "--bind 127.0.0.1", "--repl-diskless-sync no", NULL);
    struct server server = server_start(KEPT, NULL);
    redisContext *replica = server_connect(&server);
    follow(replica, port);
    wait_for_link(replica, true);
    redis_expect(&redis, "OK", "SET a 1");
    redis_expect(&redis, "OK", "FLUSHALL");
    expect_notes(&server, ".+[FLUSHALL||1]");
    redisFree(replica);
    server_stop(&server);
    redis_stop(&redis);
    redis_remove_folder(&redis);
}
END_TEST

/* ---- times ---- */

/* The write runs at the end of a tick that began 20 ms earlier. */
START_TEST(frame_is_not_older_than_its_write_nor_younger_than_its_reply) {
    struct server server = server_start(KEPT, server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisReply *reply = redisCommand(
        client, "EVAL %s 0",
        "local function ms() local t = redis.call('INFO', 'server') "
        "return math.floor(t:match('server_time_usec:(%d+)') / 1000) end "
        "local from = ms() + 20 while ms() < from do end redis.call('SET', 'a', 1) return from");
    const long long after_ms = info(client, "server_time_usec") / 1000;
    ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
    const struct seen seen = expect_notes(&server, ".");
    ck_assert_int_ge(seen.last_ms, reply->integer);
    ck_assert_int_le(seen.last_ms, after_ms);
    freeReplyObject(reply);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- slots notes ---- */

/* The command ends with the id of `named`, unless that is NULL. */
static void order(const struct server *node, const char *words, const struct server *named) {
    char command[128];
    snprintf(command, sizeof(command), "%s %.40s", words,
             named == NULL ? "" : node_id(named).bytes);
    node_expect_soon(node, "+OK", command);
}

/* The first node owns all slots, and has a key in MOVE_SLOT. */
static void start_cluster(struct server *nodes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        nodes[i] = server_start(NODE, KEPT, server_worker_options[i % 2], NULL);
    }
    nodes_meet(nodes, count);
    order(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383", NULL);
    barrier_cluster(nodes, count);
    order(&nodes[0], "SET {t}a 1", NULL);
}

START_TEST(both_kinds_of_moves_note_the_slots_from_before) {
    struct server nodes[2];
    char migrate[64];
    start_cluster(nodes, 2);
    const struct reply_text id = move_begin(&nodes[1], MOVE_SLOT " " MOVE_SLOT);
    move_expect_end(&nodes[1], &id, "completed");
    order(&nodes[1], "SET {t}b 1", NULL);
    /* The check before "ready" has left a note in front of the one of the commit. */
    struct seen seen = expect_notes(&nodes[1], ".[none].");
    ck_assert_uint_ge(seen.count, 2);
    expect_notes(&nodes[0], "[none].[0-16383].");

    order(&nodes[0], "CLUSTER SETSLOT " MOVE_SLOT " IMPORTING", &nodes[1]);
    order(&nodes[1], "CLUSTER SETSLOT " MOVE_SLOT " MIGRATING", &nodes[0]);
    snprintf(migrate, sizeof(migrate), "MIGRATE 127.0.0.1 %d {t}a 0 60000", nodes[0].port);
    order(&nodes[1], migrate, NULL);
    order(&nodes[0], "CLUSTER SETSLOT " MOVE_SLOT " NODE", &nodes[0]);
    order(&nodes[0], "SET {t}c 1", NULL);
    expect_notes(&nodes[0], "[none].[0-16383].[" WITHOUT_SLOT "].[" WITHOUT_SLOT "].");
    node_expect_soon(&nodes[1], "MOVED", "GET {t}b");
    read_log(&nodes[1], &seen);
    ck_assert_msg(strstr(seen.notes, ".[none].[" MOVE_SLOT "].") == seen.notes, "%s", seen.notes);
    nodes_stop(nodes, 2);
}
END_TEST

/* The log loses the note of a change that the map has. */
START_TEST(lost_note_is_written_before_the_next_write_and_others_follow_at_a_distance) {
    struct server node;
    start_cluster(&node, 1);
    order(&node, "CLUSTER DELSLOTS 0", NULL);
    order(&node, "CLUSTER ADDSLOTS 0", NULL);
    const struct seen seen = expect_notes(&node, "[none].[0-16383][1-16383]");
    server_kill(&node);
    cut_log(&node, seen.last_position);
    expect_notes(&node, "[none].[0-16383]");
    server_restart(&node, NODE, KEPT, NULL);
    order(&node, "SET {t}b 1", NULL);
    expect_notes(&node, "[none].[0-16383][1-16383].");
    redisContext *client = server_connect(&node);
    client_ask_with(client, "SET {t}c", NOTES_DISTANCE_BYTES);
    expect_notes(&node, "[none].[0-16383][1-16383].[0-16383]");
    redisFree(client);
    server_stop(&node);
}
END_TEST

/* An earlier version leaves a log without notes, and no mark. A snapshot hides the notes from a
 * start, too. */
START_TEST(start_trusts_the_map_unless_an_earlier_version_wrote_the_log) {
    struct server node;
    char mark[2 * UNIT_FOLDER_BYTES];
    start_cluster(&node, 1);
    order(&node, "SAVE", NULL);
    server_kill(&node);
    server_restart(&node, NODE, KEPT, NULL);
    order(&node, "SET {t}b 1", NULL);
    expect_notes(&node, "[none].");
    server_kill(&node);
    snprintf(mark, sizeof(mark), "%s/cluster/slots-noted", node.folder);
    ck_assert_int_eq(remove(mark), 0);
    server_restart(&node, NODE, KEPT, NULL);
    order(&node, "SET {t}c 1", NULL);
    expect_notes(&node, "[none].[none].");
    server_stop(&node);
}
END_TEST

/* The replica was copied behind the last note, and then saw one. A note at its promotion would take
 * slots out of its past. */
START_TEST(successor_writes_no_note_if_the_log_agrees_with_the_map) {
    struct server nodes[2];
    struct seen seen;
    start_cluster(nodes, 2);
    order(&nodes[1], "CLUSTER REPLICATE", &nodes[0]);
    server_expect_log(&nodes[0], "In sync with this primary: 1 replicas.");
    order(&nodes[1], "CLUSTER FAILOVER", NULL);
    order(&nodes[1], "SET {t}b 1", NULL);
    expect_notes(&nodes[1], ".");
    order(&nodes[1], "CLUSTER DELSLOTS 0", NULL);
    order(&nodes[1], "CLUSTER ADDSLOTS 0", NULL);
    expect_notes(&nodes[0], "[none].[0-16383][1-16383]");
    server_expect_log(&nodes[1], "In sync with this primary: 1 replicas.");
    order(&nodes[0], "CLUSTER FAILOVER", NULL);
    order(&nodes[0], "SET {t}c 1", NULL);
    read_log(&nodes[0], &seen);
    ck_assert_str_eq(seen.notes, "[none].[0-16383][1-16383].");
    nodes_stop(nodes, 2);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        flushes_and_swaps_are_noted_under_their_own_names,
        only_changes_of_more_than_a_thousand_different_keys_are_noted,
        replica_keeps_notes_but_publishes_none_and_no_client_forges_one,
        frame_is_not_older_than_its_write_nor_younger_than_its_reply,
    };
    Suite *suite = server_suite("notes", tests, UNIT_COUNT(tests));
    TCase *once = tcase_create("once");
    tcase_set_timeout(once, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(once, flush_of_a_redis_primary_is_noted);
    tcase_add_test(once, both_kinds_of_moves_note_the_slots_from_before);
    tcase_add_test(once,
                   lost_note_is_written_before_the_next_write_and_others_follow_at_a_distance);
    tcase_add_test(once, start_trusts_the_map_unless_an_earlier_version_wrote_the_log);
    tcase_add_test(once, successor_writes_no_note_if_the_log_agrees_with_the_map);
    suite_add_tcase(suite, once);
    return unit_run(suite);
}
