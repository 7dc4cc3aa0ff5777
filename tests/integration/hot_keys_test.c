/* Hot keys: the samples in INFO and OBJECT FREQ, and HOTKEYS. */
#include "tests/integration/nodes.h"

#define CLIENTS 3

/* Sends the commands in turn, in one pipeline. */
static void repeat(redisContext *client, int rounds, const char *const *commands, size_t count) {
    for (size_t i = 0; i < (size_t)rounds * count; i++) {
        ck_assert_int_eq(redisAppendCommand(client, commands[i % count]), REDIS_OK);
    }
    for (size_t i = 0; i < (size_t)rounds * count; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
}

static long frequency(redisContext *client, const char *command) {
    const struct reply_text got = client_ask(client, command);
    ck_assert_msg(got.bytes[0] == ':', "%s: %s", command, got.bytes);
    return strtol(got.bytes + 1, NULL, 10);
}

static void expect_hottest(redisContext *client, const char *end) {
    struct reply_text got = client_ask(client, "INFO hotkeys");
    char *second = strstr(got.bytes, "tarn_hotkey_1");
    if (second != NULL) {
        *second = '\0';
    }
    ck_assert_msg(strstr(got.bytes, end) != NULL, "'%s' lacks '%s'", got.bytes, end);
}

/* The rounds have 16 commands: a sampler with a fixed gap would see one key alone. */
START_TEST(samples_show_the_hottest_key_of_all_workers) {
    struct server server = server_start(server_worker_options[_i], NULL);
    const char *commands[16] = {"GET warm", "GET warm", "GET warm", "PING"};
    for (size_t i = 4; i < UNIT_COUNT(commands); i++) {
        commands[i] = i % 2 == 0 ? "MGET x hot,=\r" : "INCR hot,=\r";
    }
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET warm 1 cold 1");
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    for (int i = 0; i < CLIENTS; i++) {
        redisContext *other = server_connect(&server);
        repeat(other, 200, commands, UNIT_COUNT(commands));
        redisFree(other);
    }
    expect_hottest(client, ",key=hot\\x2c\\x3d\\x0d\r\n");
    ck_assert_int_gt(frequency(client, "OBJECT FREQ hot,=\r"),
                     frequency(client, "OBJECT FREQ warm"));
    ck_assert_int_gt(frequency(client, "OBJECT FREQ warm"), 0);
    repeat(client, 500, (const char *[]){"OBJECT FREQ cold"}, 1);
    EXPECT(client, ":0", "OBJECT FREQ cold");
    EXPECT(client, "+OK", "CONFIG RESETSTAT");
    EXPECT(client, "# Hotkeys\r\n", "INFO hotkeys");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(only_info_hotkeys_names_keys_and_only_to_their_readers) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    repeat(client, 5000, (const char *[]){"GET a"}, 1);
    expect_hottest(client, "share=1.000,db=0,slot=15495,key=a\r\n");
    static const char *const of_agents[] = {"INFO", "INFO default", "INFO all", "INFO everything"};
    for (size_t i = 0; i < UNIT_COUNT(of_agents); i++) {
        redisReply *info = redisCommand(client, of_agents[i]);
        ck_assert_ptr_nonnull(strstr(info->str, "slot=15495\r\n"));
        freeReplyObject(info);
    }
    EXPECT(client, "+OK", "ACL SETUSER watcher on nopass +info ~b");
    EXPECT(client, "+OK", "AUTH watcher x");
    expect_hottest(client, "slot=15495\r\n");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(a_shortened_name_is_only_for_users_who_may_read_every_key) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    char command[256];
    snprintf(command, sizeof(command), "GET %0200d:secret", 0);
    repeat(client, 5000, (const char *[]){command}, 1);
    expect_hottest(client, "000...\r\n");
    EXPECT(client, "+OK", "ACL SETUSER watcher on nopass +info ~*0");
    EXPECT(client, "+OK", "AUTH watcher x");
    redisReply *info = redisCommand(client, "INFO hotkeys");
    ck_assert_ptr_nonnull(strstr(info->str, "tarn_hotkey_0:"));
    ck_assert_ptr_null(strstr(info->str, ",key="));
    freeReplyObject(info);
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(redis_cli_finds_the_hot_key_without_an_lfu_policy) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "MSET a 1 b 1 c 1");
    repeat(client, 2000, (const char *[]){"GET b"}, 1);
    char command[64];
    snprintf(command, sizeof(command), "redis-cli -p %d --hotkeys", server.port);
    FILE *pipe = popen(command, "r"); /* NOLINT(cert-env33-c): a fixed text and a number */
    char output[4096] = {0};
    ck_assert_uint_gt(fread(output, 1, sizeof(output) - 1, pipe), 0);
    ck_assert_int_eq(pclose(pipe), 0);
    const char *first = strstr(output, "keyname: ");
    ck_assert_msg(first != NULL && strpbrk(first + strlen("keyname: "), "abc")[0] == 'b', "%s",
                  output);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* GET a takes 20 bytes, its nil 5. The MGET takes 29 and 14. */
START_TEST(hotkeys_sums_the_bytes_of_all_workers) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "HOTKEYS START METRICS 2 NET CPU COUNT 3");
    for (int i = 0; i < CLIENTS; i++) {
        redisContext *other = server_connect(&server);
        repeat(other, 10, (const char *[]){"GET a", "MGET a bb"}, 2);
        redisFree(other);
    }
    EXPECT(client, "nil", "EVAL return(redis.call('get','in'))or(nil) 1 s");
    EXPECT(client, "+OK", "HOTKEYS STOP");
    EXPECT(client, "nil", "GET a");
    EXPECT_PART(client, "by-net-bytes [a :1395 bb :645 s :", "HOTKEYS GET");
    EXPECT_PART(client, "hotkeys-tracking-active:0", "INFO hotkeys");
    EXPECT(client, "+OK", "HOTKEYS START METRICS 1 CPU DURATION 1");
    node_expect_soon(&server, "tracking-active :0", "HOTKEYS GET");
    EXPECT(client, "+OK", "HOTKEYS START METRICS 1 NET");
    EXPECT(client, ":100000", "SETRANGE large 99999 x");
    repeat(client, 1, (const char *[]){"GET large"}, 1);
    EXPECT_PART(client, "by-net-bytes [large :1000", "HOTKEYS GET");
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(hotkeys_counts_only_the_chosen_slots_of_the_node) {
    struct server node = node_start(server_worker_options[_i]);
    redisContext *client = server_connect(&node);
    EXPECT(client, "-ERR slot 1 not handled by this node", "HOTKEYS START METRICS 1 NET SLOTS 1 1");
    EXPECT(client, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    expect_soon(client, "nil", "GET a");
    EXPECT(client, "-ERR duplicate slot number", "HOTKEYS START METRICS 1 NET SLOTS 2 1 1");
    EXPECT(client, "-ERR not enough slot numbers provided",
           "HOTKEYS START METRICS 1 NET SLOTS 2 1");
    EXPECT(client, "+OK", "HOTKEYS START METRICS 1 NET SLOTS 4 15495 3 1 2");
    EXPECT(client, "nil", "GET a");
    EXPECT(client, "nil", "GET b");
    EXPECT_PART(client, "selected-slots [[:1 :3] [:15495]]", "HOTKEYS GET");
    EXPECT_PART(client, "selected-slots :25 net-bytes-all-commands-all-slots :50", "HOTKEYS GET");
    EXPECT_PART(client, "by-net-bytes [a :25]", "HOTKEYS GET");
    redisFree(client);
    server_stop(&node);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        samples_show_the_hottest_key_of_all_workers,
        only_info_hotkeys_names_keys_and_only_to_their_readers,
        a_shortened_name_is_only_for_users_who_may_read_every_key,
        redis_cli_finds_the_hot_key_without_an_lfu_policy,
        hotkeys_sums_the_bytes_of_all_workers,
        hotkeys_counts_only_the_chosen_slots_of_the_node,
    };
    return unit_run(server_suite("hot_keys", tests, UNIT_COUNT(tests)));
}
