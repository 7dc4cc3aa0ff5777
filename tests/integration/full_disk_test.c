/* A disk without room: data can be deleted, writes go on behind that, and a start finds its way. */
#include "tests/integration/small_disk.h"

/* The rounds of server_worker_options, one with plain and one with direct segments. */
static const char *const log_options[] = {"--workers 1", "--workers 3 " DISK_DIRECT};

/* Room is given by and by: what deletes may be refused for a moment. */
static void expect_deletions(redisContext *client) {
    expect_soon(client, ":1", "DEL key:1");
    EXPECT(client, ":2", "UNLINK key:2 key:3");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "DEL key:4");
    EXPECT(client, "+QUEUED", "EXISTS key:5");
    EXPECT(client, "[:1 :1]", "EXEC");
}

START_TEST(data_that_outgrows_the_disk_can_be_deleted_and_writes_go_on) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, log_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET rdbcompression no");
    write_until_refused(client);
    fill_disk(&place, "others");
    write_until_refused(client);
    expect_deletions(client);
    EXPECT(client, "+OK", "FLUSHALL");
    expect_soon(client, "+OK", "SET key value");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, log_options[_i], place.option, NULL);
    client = server_connect(&server);
    EXPECT(client, ":1", "DBSIZE");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

START_TEST(a_start_on_a_disk_without_a_free_byte_lets_data_be_deleted) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, log_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    for (int i = 0; i < 100; i++) {
        char command[32];
        snprintf(command, sizeof(command), "SET key:%d", i);
        ck_assert_str_eq(client_ask_with(client, command, 10000).bytes, "+OK");
    }
    redisFree(client);
    fill_disk(&place, "others");
    server_kill(&server);
    fill_disk(&place, "more");
    server_restart(&server, log_options[_i], place.option, NULL);
    client = server_connect(&server);
    EXPECT(client, ":100", "DBSIZE");
    write_until_refused(client);
    EXPECT_PART(client, "-MISCONF The disk that holds the append-only log is full.",
                "SET key value");
    expect_deletions(client);
    EXPECT(client, "+OK", "FLUSHALL");
    /* What others wrote is still there; what they take no longer is room again. */
    char path[sizeof(place.path) + 16];
    snprintf(path, sizeof(path), "%s/others", place.path);
    ck_assert_int_eq(unlink(path), 0);
    expect_soon(client, "+OK", "SET key value");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

/* Shortens the file of fill_disk(place, "others") by so many bytes. */
static void free_disk(const struct disk_place *place, off_t free_bytes) {
    char path[sizeof(place->path) + 16];
    struct stat others;
    snprintf(path, sizeof(path), "%s/others", place->path);
    ck_assert_int_eq(stat(path, &others), 0);
    ck_assert_int_eq(truncate(path, others.st_size - free_bytes), 0);
}

START_TEST(what_a_shutdown_leaves_is_enough_to_start_and_delete_on_a_full_disk) {
    struct server server;
    struct disk_place place;
    const char *options = _i == 0 ? "--rdbcompression no" : log_options[_i];
    if (!server_start_on(&server, &place, options)) {
        return;
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET key:1 a key:2 b key:3 c key:4 d key:5 e");
    redisFree(client);
    ck_assert_int_eq(kill(server.pid, SIGTERM), 0);
    ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
    fill_disk(&place, "others");
    server_restart(&server, options, place.option, NULL);
    server_expect_log(&server, "Writes are refused. The disk that holds");
    client = server_connect(&server);
    expect_deletions(client);
    server_expect_log(&server, "Background saving terminated with success");
    expect_soon(client, "+OK", "FLUSHALL");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

/* The data soon calls for a reserve of four times the size, which the disk cannot provide. */
START_TEST(a_disk_that_fills_before_the_reserve_has_grown_lets_data_be_deleted) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, server_worker_options[_i])) {
        return;
    }
    server_kill(&server);
    place_size(&place, MS_REMOUNT, 4 * DISK_BYTES);
    server_restart(&server, server_worker_options[_i], place.option, NULL);
    redisContext *client = server_connect(&server);
    eventually(strstr(client_ask(client, "INFO persistence").bytes,
                      "tarn_disk_reserve_bytes:4194304") != NULL);
    fill_disk(&place, "others");
    free_disk(&place, (off_t)4 << 20);
    client_ask_with(client, "SET large", 5 << 20); /* The reply depends on the timing. */
    server_expect_log(&server, "Writes are refused. The disk that holds");
    expect_soon(client, ":1", "DEL large");
    /* This is enough only once the WAL is trimmed, and only for the reserve of an empty server. */
    free_disk(&place, (off_t)2 << 20);
    expect_soon(client, "+OK", "SET key value");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

/* The server never has enough space again for twice the reserve with which it started. Without
 * compression, even a snapshot without keys fits only if it gets the reserve. */
START_TEST(deleting_the_data_of_a_small_server_ends_each_outage) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, _i == 0 ? "--rdbcompression no" : log_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET large", 300000).bytes, "+OK");
    fill_disk(&place, "others");
    for (int outage = 0; outage < 2; outage++) {
        write_until_refused(client);
        server_expect_log(&server, "Writes are refused. The disk that holds");
        expect_soon(client, "+OK", "FLUSHALL");
        expect_soon(client, "+OK", "SET key value");
    }
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

/* The value exceeds the reserve, so the WAL cannot write anything after it. */
START_TEST(a_repeated_deletion_is_not_acknowledged_before_the_first_one_is_logged) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, server_worker_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    fill_disk(&place, "others");
    ck_assert_ptr_nonnull(strstr(client_ask_with(client, "SET large", 8 << 20).bytes, "unknown"));
    EXPECT_PART(client, "the outcome is unknown", "FLUSHALL");
    EXPECT_PART(client, "the outcome is unknown", "FLUSHALL");
    EXPECT(client, ":0", "DBSIZE");
    free_disk(&place, (off_t)32 << 20);
    expect_soon(client, "+OK", "FLUSHALL");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

static size_t maximum(redisContext *client) {
    struct reply_text text = client_ask(client, "INFO persistence");
    const char *found = strstr(text.bytes, "tarn_disk_max_bytes:");
    ck_assert_ptr_nonnull(found);
    return strtoull(strchr(found, ':') + 1, NULL, 10);
}

START_TEST(half_of_the_disk_is_that_of_the_disk_as_it_is_now) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, server_worker_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    ck_assert_uint_le(maximum(client), DISK_BYTES / 2);
    place_size(&place, MS_REMOUNT, 4 * DISK_BYTES);
    eventually_int(maximum(client), >=, DISK_BYTES);
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

#define VALUE_BYTES ((size_t)1 << 20)
#define VALUES 10
/* For a snapshot of them, and for the log, but not for an RDB file beside the log. */
#define FREE_BYTES ((off_t)12 << 20)

START_TEST(an_rdb_file_that_finds_too_little_room_leaves_what_there_is_to_the_log) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, server_worker_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET rdbcompression no");
    for (int i = 0; i < VALUES; i++) {
        char command[32];
        snprintf(command, sizeof(command), "SET key:%d", i);
        ck_assert_str_eq(client_ask_with(client, command, VALUE_BYTES).bytes, "+OK");
    }
    EXPECT(client, "+OK", "SAVE");
    char path[sizeof(place.path) + 16];
    snprintf(path, sizeof(path), "%s/others", place.path);
    fill_disk(&place, "others");
    free_disk(&place, FREE_BYTES);
    expect_soon(client, "+OK", "SET key value");
    EXPECT(client, "-ERR", "SAVE");
    server_expect_log(&server, "cannot write: No space left on device");
    EXPECT(client, "+OK", "SET key value");
    ck_assert_int_eq(unlink(path), 0);
    EXPECT(client, "+OK", "SAVE");
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

/* Deletions use room that was set aside: the log can be written and cannot, in turn. */
START_TEST(a_full_disk_is_told_once_and_so_is_its_end) {
    struct server server;
    struct disk_place place;
    if (!server_start_on(&server, &place, server_worker_options[_i])) {
        return;
    }
    redisContext *client = server_connect(&server);
    fill_disk(&place, "others");
    write_until_refused(client);
    expect_deletions(client);
    server_expect_log(&server,
                      "Writes are refused. The disk that holds the append-only log is full.");
    char path[sizeof(place.path) + 16];
    snprintf(path, sizeof(path), "%s/others", place.path);
    ck_assert_int_eq(unlink(path), 0);
    expect_soon(client, "+OK", "SET key value");
    server_expect_log(&server, "Writes are accepted again");
    ck_assert_uint_eq(server_log_count(&server, "Writes are"), 2);
    ck_assert_uint_eq(server_log_count(&server, "The log can be written"), 0);
    redisFree(client);
    place_remove(&place, &server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        data_that_outgrows_the_disk_can_be_deleted_and_writes_go_on,
        a_start_on_a_disk_without_a_free_byte_lets_data_be_deleted,
        what_a_shutdown_leaves_is_enough_to_start_and_delete_on_a_full_disk,
        a_disk_that_fills_before_the_reserve_has_grown_lets_data_be_deleted,
        deleting_the_data_of_a_small_server_ends_each_outage,
        a_repeated_deletion_is_not_acknowledged_before_the_first_one_is_logged,
        half_of_the_disk_is_that_of_the_disk_as_it_is_now,
        an_rdb_file_that_finds_too_little_room_leaves_what_there_is_to_the_log,
        a_full_disk_is_told_once_and_so_is_its_end,
    };
    return unit_run(server_suite("full_disk", tests, UNIT_COUNT(tests)));
}
