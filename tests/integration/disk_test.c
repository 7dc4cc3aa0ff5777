/* log-size-max: what the log and what is kept beside it may take on disk. */
#include "base/io/files.h"
#include "tests/integration/faults.h"
#include "tests/integration/replicas.h"

#include <errno.h>
#include <sys/stat.h>
#include <sys/wait.h>

static void wait_for(redisContext *client, const char *name, long long least, long long most) {
    eventually_msg(info(client, name) >= least && info(client, name) <= most,
                   "%s does not come to %lld to %lld", name, least, most);
}

/* Begins as a segment does. */
static void make_file(const struct server *server, const char *name, size_t length) {
    char path[256];
    snprintf(path, sizeof(path), "%s/%s", server->folder, name);
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    for (size_t i = fwrite("TARNLOG", 1, 7, file); i < length; i++) {
        fputc('x', file);
    }
    ck_assert_int_eq(fclose(file), 0);
}

static void make_folder(const struct server *server, const char *name) {
    char path[256];
    snprintf(path, sizeof(path), "%s/%s", server->folder, name);
    ck_assert_int_eq(mkdir(path, 0700), 0);
}

/* No snapshot can be taken while there is a folder of its name. */
static void hinder_snapshots(const struct server *server) {
    char path[256];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server->folder);
    while (mkdir(path, 0700) != 0) {
        ck_assert_int_eq(errno, EEXIST);
        unlink(path);
    }
}

static void let_snapshots(const struct server *server) {
    char path[256];
    snprintf(path, sizeof(path), "%s/dump.snapshot", server->folder);
    ck_assert_int_eq(rmdir(path), 0);
}

static void write_until_refused(redisContext *client) {
    struct reply_text text;
    do {
        text = client_ask_with(client, "SET key", 100000);
    } while (strcmp(text.bytes, "+OK") == 0);
    ck_assert_msg(
        strstr(text.bytes, "-MISCONF The append-only log and related files use") != NULL &&
            strstr(text.bytes, "that log-size-max allows. Only commands that delete") != NULL,
        "%s", text.bytes);
}

START_TEST(log_at_its_maximum_refuses_writes_until_a_snapshot_makes_room) {
    struct server server =
        server_start(server_worker_options[_i], "--log-size-max 2mb --save", NULL);
    redisContext *client = server_connect(&server);
    hinder_snapshots(&server);
    write_until_refused(client);
    ck_assert_int_eq(info(client, "tarn_log_is_at_max"), 1);
    ck_assert_int_le(info(client, "tarn_disk_log_bytes"), 2 << 20);
    ck_assert_int_eq(info(client, "tarn_disk_max_bytes"), 2 << 20);
    EXPECT(client, ":100000", "STRLEN key");
    EXPECT_PART(client, "errorstat_MISCONF:count=", "INFO errorstats");
    let_snapshots(&server);
    wait_for(client, "tarn_log_is_at_max", 0, 0);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(at_the_maximum_data_can_be_deleted_and_a_snapshot_follows) {
    struct server server =
        server_start(server_worker_options[_i], "--log-size-max 2mb --save", NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, ":2", "HSET hash one 1 two 2");
    EXPECT(client, "+OK", "MSET a 1 b 2 c 3 d 4");
    hinder_snapshots(&server);
    write_until_refused(client);
    EXPECT(client, ":1", "DEL a");
    EXPECT(client, ":1", "UNLINK b");
    EXPECT(client, "3", "GETDEL c");
    EXPECT(client, ":1", "HDEL hash one");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "DEL d");
    EXPECT(client, "+QUEUED", "HGET hash two");
    EXPECT(client, "[:1 2]", "EXEC");
    EXPECT(client, "+OK", "MULTI");
    EXPECT(client, "+QUEUED", "DEL hash");
    EXPECT_PART(client, "-MISCONF The append-only log and related files use", "SET a 1");
    EXPECT_PART(client, "-EXECABORT", "EXEC");
    EXPECT(client, ":1", "EXISTS hash");
    server_expect_log(&server, "Writes are refused. The append-only log and related files use");
    let_snapshots(&server);
    EXPECT(client, "+OK", "FLUSHALL");
    expect_soon(client, "+OK", "SET key value");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* What deletes is in the log, too. */
START_TEST(deletions_at_the_maximum_end_with_the_name_of_the_option) {
    struct server server =
        server_start(server_worker_options[_i], "--log-size-max 1mb --save", NULL);
    redisContext *client = server_connect(&server);
    hinder_snapshots(&server);
    for (size_t i = 0; i < 800; i++) {
        ck_assert_str_eq(client_ask_with(client, "INCR", 100 + i).bytes, ":1");
    }
    write_until_refused(client);
    struct reply_text text;
    int deleted = 0;
    do {
        text = client_ask_with(client, "DEL", 100 + (size_t)deleted++);
    } while (strcmp(text.bytes, ":1") == 0);
    ck_assert_msg(
        strstr(text.bytes, "not enough disk space even for deletions: raise log-size-max.") != NULL,
        "%s", text.bytes);
    EXPECT(client, "+OK", "FLUSHALL");
    EXPECT(client, "+OK", "CONFIG SET log-size-max 8mb");
    expect_soon(client, "+OK", "SET key value");
    let_snapshots(&server);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Nothing that was written behind it makes the segment that it stands in go. */
START_TEST(value_that_is_larger_than_the_maximum_is_let_go_by_itself) {
    struct server server =
        server_start(server_worker_options[_i], "--log-size-max 1mb --save", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET key", 3000000).bytes, "+OK");
    wait_for(client, "tarn_log_is_at_max", 0, 0);
    wait_for(client, "tarn_disk_log_bytes", 1, 1 << 20);
    EXPECT(client, "+OK", "SET another value");
    EXPECT(client, ":3000000", "STRLEN key");
    redisFree(client);
    server_kill(&server);
    server_restart(&server, server_worker_options[_i], "--log-size-max 1mb --save", NULL);
    client = server_connect(&server);
    EXPECT(client, ":3000000", "STRLEN key");
    EXPECT(client, "value", "GET another");
    redisFree(client);
    server_stop(&server);
}
END_TEST

static uint64_t directory_bytes(const struct server *server, const char *name) {
    char path[256];
    uint64_t bytes = 0;
    snprintf(path, sizeof(path), "%s/%s", server->folder, name);
    ck_assert_int_eq(folder_size(path, &bytes), 0);
    return bytes;
}

START_TEST(preallocation_follows_the_data_while_running_and_after_shutdown) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "SET key value");
    wait_for(client, "tarn_disk_reserve_bytes", 4 << 20, 4 << 20);
    ck_assert_uint_lt(directory_bytes(&server, "log"), 5 << 20);
    redisFree(client);
    ck_assert_int_eq(kill(server.pid, SIGTERM), 0);
    ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
    ck_assert_uint_lt(directory_bytes(&server, "log"), 512 << 10);

    server_restart(&server, server_worker_options[_i], NULL);
    client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET key", 5 << 20).bytes, "+OK");
    wait_for(client, "tarn_disk_reserve_bytes", 16 << 20, 16 << 20);
    redisFree(client);
    ck_assert_int_eq(kill(server.pid, SIGTERM), 0);
    ck_assert_int_eq(waitpid(server.pid, NULL, 0), server.pid);
    ck_assert_uint_ge(directory_bytes(&server, "log"), 16 << 20);
    server_remove_folder(server.folder);
}
END_TEST

START_TEST(maximum_that_is_set_later_takes_room_back_that_was_set_aside) {
    struct server server = server_start(server_worker_options[_i], "--log-size-max 0", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET key", 2 << 20).bytes, "+OK");
    wait_for(client, "tarn_disk_log_bytes", 8 << 20, 9 << 20);
    ck_assert_int_eq(info(client, "tarn_disk_max_bytes"), 0);
    EXPECT(client, "+OK", "CONFIG SET log-size-max 8mb");
    wait_for(client, "tarn_disk_log_bytes", 1, 4 << 20);
    wait_for(client, "tarn_log_is_at_max", 0, 0);
    EXPECT(client, "+OK", "SET key another");
    EXPECT(client, "+OK", "CONFIG SET log-size-max 1%");
    wait_for(client, "tarn_disk_max_bytes", 9 << 20, INT64_MAX);
    redisFree(client);
    server_stop(&server);
}
END_TEST

#define OLDEST "divergence/0000000001-0123456789abcdef-00000000000000000100.log"
#define OLDER "divergence/0000000002-0123456789abcdef-00000000000000000100.log"
#define YOUNGEST "divergence/0000000002-0123456789abcdef-00000000000000000200.log"

START_TEST(old_log_goes_first_and_then_the_oldest_divergence_files) {
    struct server server =
        server_start(server_worker_options[_i], "--log-size-max 4mb --save", NULL);
    redisContext *client = server_connect(&server);
    make_folder(&server, "divergence");
    make_folder(&server, "log.old");
    make_file(&server, "log.old/00000000000000000000-0000000001.log", 2 << 20);
    make_file(&server, OLDEST, 1 << 20);
    make_file(&server, OLDER, 1 << 20);
    make_file(&server, YOUNGEST, 100);
    /* What was put there by others is found with the next look. */
    EXPECT(client, "+OK", "CONFIG SET log-size-max 5mb");
    wait_for(client, "tarn_disk_divergence_bytes", (2 << 20) + 100, (2 << 20) + 100);
    wait_for(client, "tarn_disk_old_log_bytes", 0, 0);
    ck_assert(!server_has(&server, "log.old"));
    EXPECT(client, "+OK", "CONFIG SET log-size-max 2mb");
    wait_for(client, "tarn_disk_divergence_bytes", (1 << 20) + 100, (1 << 20) + 100);
    ck_assert(!server_has(&server, OLDEST));
    ck_assert(server_has(&server, OLDER));
    server_expect_log(&server, "Removed 0000000001-0123456789abcdef-00000000000000000100.log");
    expect_soon(client, "+OK", "SET key value");
    EXPECT(client, "+OK", "CONFIG SET divergence-size-max 16kb");
    wait_for(client, "tarn_disk_divergence_bytes", 100, 100);
    ck_assert(server_has(&server, YOUNGEST));
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(replica_at_its_maximum_waits_and_goes_on_when_there_is_room) {
    struct server primary = server_start("--save", NULL);
    struct server replica =
        server_start(server_worker_options[_i], "--log-size-max 2mb --enable-debug-command yes",
                     "--repl-timeout 3", NULL);
    redisContext *to_primary = server_connect(&primary);
    redisContext *to_replica = server_connect(&replica);
    follow(to_replica, primary.port);
    wait_for_link(to_replica, true);
    /* A replica has no limit until the first cron after its full copy. INFO shows the new value
     * after that cron. */
    EXPECT(to_replica, "+OK", "CONFIG SET log-size-max 1mb");
    wait_for(to_replica, "tarn_disk_max_bytes", 1 << 20, 1 << 20);
    hinder_snapshots(&replica);
    for (int i = 0; i < 30; i++) {
        ck_assert_str_eq(client_ask_with(to_primary, "SET key", 100000).bytes, "+OK");
    }
    EXPECT(to_primary, "+OK", "SET last 1");
    wait_for(to_replica, "tarn_log_is_at_max", 1, 1);
    /* What it does not listen to is not silent, however long it takes. */
    server_sleep_ms(4000);
    ck_assert(link_is_up(to_replica));
    ck_assert_int_le(info(to_replica, "tarn_disk_log_bytes"), 3 << 19);
    EXPECT(to_replica, ":0", "EXISTS last");
    let_snapshots(&replica);
    EXPECT(to_replica, "+OK", "SAVE");
    expect_soon(to_replica, "1", "GET last");
    wait_for(to_replica, "tarn_disk_log_bytes", 1, 1 << 20);
    redisFree(to_primary);
    redisFree(to_replica);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

static void write_until_taken(redisContext *client, size_t bytes) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 100);
         strcmp(client_ask_with(client, "SET key", bytes).bytes, "+OK") != 0;) {
        patience_wait(&patience, "writes stay refused");
    }
}

/* It is written more than the log and the sockets hold. */
START_TEST(replica_at_its_maximum_does_not_bring_its_primary_there) {
    struct server primary = server_start("--log-size-max 32mb", "--save", NULL);
    struct server replica = server_start(
        server_worker_options[_i], "--log-size-max 1mb --enable-debug-command yes", "--save", NULL);
    redisContext *to_primary = server_connect(&primary);
    redisContext *to_replica = server_connect(&replica);
    follow(to_replica, primary.port);
    wait_for_link(to_replica, true);
    hinder_snapshots(&replica);
    for (int i = 0; i < 60; i++) {
        write_until_taken(to_primary, 1 << 20);
    }
    write_until_taken(to_primary, 1);
    let_snapshots(&replica);
    expect_soon(to_replica, ":1", "STRLEN key");
    redisFree(to_primary);
    redisFree(to_replica);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

/* Such a replica applies the log, but reports no position as written. */
START_TEST(replica_that_cannot_store_its_copy_does_not_fill_its_primarys_log) {
    struct server primary = server_start("--log-size-max 8mb", "--save", NULL);
    struct server replica = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *to_primary = server_connect(&primary);
    redisContext *to_replica = server_connect(&replica);
    hinder_snapshots(&replica);
    follow(to_replica, primary.port);
    server_expect_log(&replica, "Background saving error");
    for (int i = 0; i < 40; i++) {
        char length[16];
        snprintf(length, sizeof(length), ":%d", (1 << 18) + i);
        write_until_taken(to_primary, (size_t)(1 << 18) + (size_t)i);
        expect_soon(to_replica, length, "STRLEN key"); /* A lag would cost a full sync. */
    }
    write_until_taken(to_primary, 1);
    expect_soon(to_replica, ":1", "STRLEN key");
    EXPECT_PART(to_primary, ",written=0,", "INFO replication");
    let_snapshots(&replica);
    server_expect_log(&replica, "Background saving terminated with success");
    ck_assert_int_eq(info(to_primary, "sync_full"), 1);
    redisFree(to_primary);
    redisFree(to_replica);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

/* What it could not remove itself. */
static void remove_unfinished(const struct server *server) {
    static const char *const patterns[] = {"temp-*", "log.temporary/*", "log.temporary"};
    for (size_t i = 0; i < UNIT_COUNT(patterns); i++) {
        char path[256];
        glob_t found;
        snprintf(path, sizeof(path), "%s/%s", server->folder, patterns[i]);
        if (glob(path, 0, NULL, &found) == 0) {
            for (size_t j = 0; j < found.gl_pathc; j++) {
                remove(found.gl_pathv[j]);
            }
            globfree(&found);
        }
    }
}

/* It has no log then, and tries again with each link. */
START_TEST(replica_that_cannot_begin_its_log_anew_goes_on) {
    struct server primary = server_start("--save", NULL);
    fault_begin(SYS_unlinkat, EIO);
    struct server replica = server_start(server_worker_options[_i], "--save", NULL);
    redisContext *to_replica = server_connect(&replica);
    EXPECT(to_replica, "+OK", "SET key value");
    follow(to_replica, primary.port);
    server_expect_log(&replica, "cannot truncate the append-only log");
    /* What takes room is looked at soon. */
    EXPECT(to_replica, "+OK", "CONFIG SET log-size-max 100mb");
    server_sleep_ms(1500);
    EXPECT(to_replica, "+OK", "REPLICAOF NO ONE");
    EXPECT(to_replica, "+OK", "SET key other");
    EXPECT(to_replica, "other", "GET key");
    redisFree(to_replica);
    server_kill(&replica);
    remove_unfinished(&replica);
    server_remove_folder(replica.folder);
    server_stop(&primary);
}
END_TEST

/* A snapshot without appendonly has a log of its own for as long as it takes: the maximum holds for
 * it too, and what was put away is not the log's. */
START_TEST(without_appendonly_nothing_is_refused_once_there_is_no_log) {
    struct server server =
        server_start(server_worker_options[_i], "--appendonly no --log-size-max 1mb", NULL);
    redisContext *client = server_connect(&server);
    ck_assert_str_eq(client_ask_with(client, "SET key", 3000000).bytes, "+OK");
    EXPECT(client, "+OK", "SAVE");
    wait_for(client, "tarn_disk_log_bytes", 0, 0);
    EXPECT(client, "+OK", "SET key value");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        log_at_its_maximum_refuses_writes_until_a_snapshot_makes_room,
        at_the_maximum_data_can_be_deleted_and_a_snapshot_follows,
        deletions_at_the_maximum_end_with_the_name_of_the_option,
        value_that_is_larger_than_the_maximum_is_let_go_by_itself,
        preallocation_follows_the_data_while_running_and_after_shutdown,
        maximum_that_is_set_later_takes_room_back_that_was_set_aside,
        old_log_goes_first_and_then_the_oldest_divergence_files,
        replica_at_its_maximum_waits_and_goes_on_when_there_is_room,
        replica_at_its_maximum_does_not_bring_its_primary_there,
        replica_that_cannot_store_its_copy_does_not_fill_its_primarys_log,
        replica_that_cannot_begin_its_log_anew_goes_on,
        without_appendonly_nothing_is_refused_once_there_is_no_log,
    };
    return unit_run(server_suite("disk", tests, UNIT_COUNT(tests)));
}
