/* The config files and RDB files of Redis 8 and Valkey 9, and of their official images. */
#include "tests/integration/nodes.h"
#include "tests/integration/process.h"

#include <grp.h>
#include <sys/stat.h>
#include <sysexits.h>

#define PATH_BYTES 256
#define TEXT_BYTES 8192

static struct server new_folder(void) {
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    return server;
}

/* ---- options ---- */

/* Each as CONFIG GET shows it. */
static const char *const settings[][2] = {
    {"primaryauth", "secret"},
    {"primaryuser", "ann"},
    {"dual-channel-replication-enabled", "yes"},
    {"log-timestamp-format", "iso8601"},
    {"hide-user-data-from-log", "yes"},
    {"lua-enable-insecure-api", "yes"},
    {"repl-rdb-channel", "no"},
    {"repl-diskless-load", "flush-before-load"},
    {"repl-diskless-load", "flushdb"},
    {"maxmemory-policy", "volatile-lrm"},
    {"notify-keyspace-events", "aocKE"},
    {"cluster-slot-stats-enabled", "cpu mem"},
    {"shutdown-on-sigint", "safe failover"},
    {"slot-migration-max-failover-repl-bytes", "-1"},
    {"availability-zone", "eu/west (a)"},
    {"cluster-announce-human-nodename",
     "sessions-cluster-0.sessions-cluster-headless.production.svc.cluster.local"},
    {"io-threads", "256"},
    {"save", "9999999999 1"},
};

static void expect_setting(redisContext *client, const char *const setting[2]) {
    redisReply *reply = redisCommand(client, "CONFIG GET %s", setting[0]);
    ck_assert_msg(reply->elements == 2, "%s", setting[0]);
    ck_assert_str_eq(reply->element[1]->str, setting[1]);
    freeReplyObject(reply);
}

START_TEST(later_options_and_values_can_be_set_and_read) {
    struct server server =
        server_start("--cluster-databases 16", "--databases 100000 --save", NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(settings); i++) {
        redisReply *reply =
            redisCommand(client, "CONFIG SET %s %s", settings[i][0], settings[i][1]);
        ck_assert_msg(reply->type == REDIS_REPLY_STATUS, "%s", reply->str);
        freeReplyObject(reply);
        expect_setting(client, settings[i]);
    }
    expect_setting(client, (const char *const[]){"masterauth", "secret"});
    expect_setting(client, (const char *const[]){"databases", "65536"});
    expect_setting(client, (const char *const[]){"cluster-databases", "16"});
    EXPECT_PART(client, "must be one of the following", "CONFIG SET log-format xml");
    server_expect_log(&server, "'databases' is lowered to the maximum");
    ck_assert_uint_eq(server_log_count(&server, "'repl-diskless-load' is accepted for"), 1);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_letter_that_config_get_hides_can_be_added) {
    struct server server = server_start("--notify-keyspace-events AE", NULL);
    redisContext *client = server_connect(&server);
    redisContext *listener = server_connect(&server);
    EXPECT_PART(listener, "subscribe", "SUBSCRIBE __keyevent@0__:new __keyevent@0__:set");
    client_read(listener);
    EXPECT(client, "+OK", "CONFIG SET notify-keyspace-events AEn");
    EXPECT(client, "+OK", "SET a 1");
    ck_assert_ptr_nonnull(strstr(client_read(listener).bytes, ":new"));
    redisFree(listener);
    redisFree(client);
    server_stop(&server);
}
END_TEST

static const char image_lines[] = "loadmodule /usr/local/lib/redis/modules//redisbloom.so\n"
                                  "loadmodule /opt/redis-stack/lib/redisearch.so TIMEOUT 5\n"
                                  "loadmodule /usr/lib/valkey/libvalkey_ldap.so\n"
                                  "search-timeout 500\n"
                                  "search-timeout 600\n"
                                  "ts-compaction-policy \"\"\n"
                                  "json.max-path-limit 128\n"
                                  "ldap.servers \"\"\n"
                                  "rename-command ARSET \"\"\n"
                                  "events-per-io-thread 2\n";

START_TEST(lines_of_the_official_images_get_one_line_in_the_log) {
    struct server server = new_folder();
    file_write(server.folder, "image.conf", image_lines);
    char option[PATH_BYTES];
    snprintf(option, sizeof(option), "--include %s/image.conf", server.folder);
    server_restart(&server, option, "--loadmodule rejson.so", NULL);
    file_write(server.folder, "image.conf", "search-timeout 700\ncf-bucket-size 2\n");
    kill(server.pid, SIGHUP);
    server_expect_log(&server, "'cf-bucket-size' belongs to a module and is ignored");
    ck_assert_uint_eq(server_log_count(&server, "is not loaded"), 4);
    ck_assert_uint_eq(server_log_count(&server, "'search-timeout'"), 1);
    ck_assert_uint_eq(server_log_count(&server, "'ARSET' is not renamed"), 1);
    file_remove(server.folder, "image.conf");
    server_stop(&server);
}
END_TEST

START_TEST(lines_that_may_guard_the_data_are_refused_with_the_cause) {
    static const char *const lines[][3] = {
        {"--loadmodule", "/opt/login-filter.so", "could leave data unprotected"},
        {"--ldap.servers", "ldap://directory.invalid", "does not support LDAP authentication"},
        {"--ts-port", "6380", "tls-port"},
        {"--rename-command FLUSHAL", "x", "No such command"},
    };
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        struct process_end end = process_run("--print-config", lines[i][0], lines[i][1], NULL);
        process_expect(&end, EX_CONFIG, lines[i][2]);
    }
}
END_TEST

/* ---- options with an effect ---- */

static long long idle_seconds(redisContext *client, const char *key) {
    redisReply *reply = redisCommand(client, "OBJECT IDLETIME %s", key);
    ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
    long long seconds = reply->integer;
    freeReplyObject(reply);
    return seconds;
}

#define OLD_SECONDS 100000

/* Makes a set with the member 1, which nobody has used for OLD_SECONDS. */
static void make_old_set(redisContext *client, const char *key) {
    static const char script[] =
        "redis.call('SADD', KEYS[1], 1) return redis.call('RESTORE', KEYS[1], 0, "
        "redis.call('DUMP', KEYS[1]), 'REPLACE', 'IDLETIME', ARGV[1])";
    redisReply *reply = redisCommand(client, "EVAL %s 1 %s %d", script, key, OLD_SECONDS);
    ck_assert_str_eq(reply->str, "OK");
    freeReplyObject(reply);
}

START_TEST(under_lrm_only_a_change_makes_a_key_young) {
    struct server server = server_start("--maxmemory-policy allkeys-lrm", NULL);
    redisContext *client = server_connect(&server);
    make_old_set(client, "read");
    make_old_set(client, "changed");
    EXPECT(client, ":1", "SCARD read");
    EXPECT(client, ":0", "SADD read 1");
    EXPECT(client, ":1", "SUNIONSTORE copy read");
    EXPECT(client, ":1", "SADD changed 2");
    ck_assert_int_ge(idle_seconds(client, "read"), OLD_SECONDS);
    ck_assert_int_lt(idle_seconds(client, "changed"), OLD_SECONDS);
    EXPECT(client, "+OK", "CONFIG SET maxmemory-policy volatile-lrm");
    EXPECT(client, ":1", "EXPIRE changed 100000");
    EXPECT(client, "+OK", "CONFIG SET maxmemory 1");
    expect_soon(client, ":0", "EXISTS changed");
    EXPECT(client, ":1", "EXISTS read");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* A group that the process may give files to: for root another one than its own. */
static const struct group *usable_group(void) {
    const struct group *group = getgrgid(geteuid() == 0 ? getegid() + 1 : getegid());
    ck_assert_ptr_nonnull(group);
    return group;
}

START_TEST(the_unix_socket_belongs_to_unixsocketgroup) {
    const struct group *group = usable_group();
    char text[PATH_BYTES];
    snprintf(text, sizeof(text), "--unixsocketgroup %s", group->gr_name);
    struct server server = server_start(text, "--unixsocketperm 770", NULL);
    server_expect_log(&server, "Ready to accept connections");
    snprintf(text, sizeof(text), "%s/socket", server.folder);
    struct stat status;
    ck_assert_int_eq(stat(text, &status), 0);
    ck_assert_uint_eq(status.st_gid, group->gr_gid);
    ck_assert_uint_eq(status.st_mode & 07777, 0770);
    snprintf(text, sizeof(text), "%s/other", server.folder);
    struct process_end end =
        process_run("--check-config", "--dir", server.folder, "--port", "0", "--unixsocket", text,
                    "--unixsocketgroup", "no such", NULL);
    process_expect(&end, EX_CONFIG, "unixsocketgroup 'no such' does not exist");
    server_stop(&server);
}
END_TEST

START_TEST(a_safe_shutdown_spares_a_primary_with_slots) {
    struct server node = node_start("--shutdown-on-sigterm safe failover");
    redisContext *client = server_connect(&node);
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    kill(node.pid, SIGTERM);
    server_expect_log(&node, "A safe shutdown is refused");
    expect_soon(client, "+OK", "SET a 1");
    EXPECT(client, "-ERR Errors trying to SHUTDOWN. Check logs.", "SHUTDOWN SAFE NOW");
    client_send(client, "SHUTDOWN SAFE FORCE");
    server_expect_end(&node);
    redisFree(client);
    node = node_start("--shutdown-on-sigterm safe");
    server_stop(&node);
}
END_TEST

/* ---- records of modules ---- */

/* An RDB file without a checksum, with the key k and a record of the search module that counts so
 * many dictionaries. */
#define RDB_WITH_RECORD(count)                                                                     \
    "REDIS0010\xf7\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x01\x02\x01\x02" count "\x00"                   \
    "\xfe\x00\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"

static const char unused_module[] = RDB_WITH_RECORD("\x00");
static const char used_module[] = RDB_WITH_RECORD("\x01");
#define RDB_BYTES (sizeof(unused_module) - 1)

static void write_rdb(const struct server *server, const char *name, const char *bytes,
                      size_t length) {
    char path[PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", server->folder, name);
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(bytes, 1, length, file), length);
    fclose(file);
}

START_TEST(a_start_imports_files_with_an_empty_record_of_a_module) {
    static const char *const names[] = {"dump.rdb", "appendonly.aof"};
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        struct server server = new_folder();
        write_rdb(&server, names[i], used_module, RDB_BYTES);
        char port[16];
        snprintf(port, sizeof(port), "%d", server.port);
        struct process_end end =
            process_run("--dir", server.folder, "--bind", "127.0.0.1", "--port", port, NULL);
        process_expect(&end, EX_SOFTWARE, "data of the module \"scdtype00\"");
        write_rdb(&server, names[i], unused_module, RDB_BYTES);
        server_restart(&server, NULL);
        node_expect_soon(&server, "v", "GET k");
        server_expect_log(&server, "Skipped module records");
        file_remove(server.folder, names[i]);
        server_stop(&server);
    }
}
END_TEST

START_TEST(a_start_imports_an_lz4_file_and_a_save_replaces_it) {
    /* The envelope, and an LZ4 frame with one stored block. */
    static const char bytes[] = "VCS\1\1\0\1\x04\x22\x4d\x18\x60\x40\x82\x17\0\0\x80"
                                "VALKEY080\0\1k\1v\xff\0\0\0\0\0\0\0\0\0\0\0\0";
    static const char *const names[] = {"dump.rdb", "appendonly.aof"};
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        struct server server = new_folder();
        write_rdb(&server, names[i], bytes, sizeof(bytes) - 1);
        server_restart(&server, "--rdbcompression lz4", NULL);
        redisContext *client = server_connect(&server);
        expect_setting(client, (const char *const[]){"rdbcompression", "yes"});
        redisFree(client);
        node_expect_soon(&server, "v", "GET k");
        node_expect_soon(&server, "+OK", "SAVE");
        file_remove(server.folder, names[i]);
        server_stop(&server);
    }
}
END_TEST

/* Answers the handshake of one replica as a redis-server does, and sends the file. */
static int serve_full_sync(int listener, const char *rdb) {
    int fd = accept(listener, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    char text[TEXT_BYTES];
    int length = snprintf(text, sizeof(text),
                          "+PONG\r\n+OK\r\n+OK\r\n-ERR Unrecognized REPLCONF option: version\r\n"
                          "-ERR Unrecognized REPLCONF option: tarn-link\r\n"
                          "+FULLRESYNC %040d 0\r\n$%zu\r\n",
                          1, RDB_BYTES);
    ck_assert_int_eq(send(fd, text, (size_t)length, MSG_NOSIGNAL), length);
    ck_assert_int_eq(send(fd, rdb, RDB_BYTES, MSG_NOSIGNAL), RDB_BYTES);
    return fd;
}

START_TEST(a_replica_follows_a_redis_with_an_empty_record_of_a_module) {
    int port = server_free_port();
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    char option[PATH_BYTES];
    snprintf(option, sizeof(option), "--replicaof 127.0.0.1 %d", port);
    struct server server = server_start(option, NULL);
    int fd = serve_full_sync(listener, unused_module);
    server_expect_log(&server, "Finished with success");
    ck_assert_str_eq(node_ask(&server, "GET k").bytes, "v");
    server_expect_log(&server, "Skipped module records");
    server_stop(&server);
    close(fd);
    close(listener);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        later_options_and_values_can_be_set_and_read,
        a_letter_that_config_get_hides_can_be_added,
        lines_of_the_official_images_get_one_line_in_the_log,
        lines_that_may_guard_the_data_are_refused_with_the_cause,
        under_lrm_only_a_change_makes_a_key_young,
        the_unix_socket_belongs_to_unixsocketgroup,
        a_safe_shutdown_spares_a_primary_with_slots,
        a_start_imports_files_with_an_empty_record_of_a_module,
        a_start_imports_an_lz4_file_and_a_save_replaces_it,
        a_replica_follows_a_redis_with_an_empty_record_of_a_module,
    };
    return unit_run(unit_suite("later_files", tests, UNIT_COUNT(tests)));
}
