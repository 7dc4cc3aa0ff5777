/* Rules from the files of Redis and Valkey: names that this server lacks, and the commands of ours
 * that such rules must not allow by accident. */
#include "tests/integration/process.h"

#define APPLY "UNDO APPLY AT 1"
#define TEXT_BYTES 512

/* Gives the user ann all keys and these rules, and nothing else. */
static void set_rules(redisContext *client, const char *rules) {
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "ACL SETUSER ann reset on >a ~* %s", rules);
    EXPECT(client, "+OK", command);
}

static bool may_run(redisContext *client, const char *command) {
    char question[TEXT_BYTES];
    snprintf(question, sizeof(question), "ACL DRYRUN ann %s", command);
    struct reply_text answer = client_ask(client, question);
    bool is_allowed = strcmp(answer.bytes, "+OK") == 0;
    ck_assert_msg(is_allowed || strstr(answer.bytes, "has no permissions to run") != NULL, "%s: %s",
                  command, answer.bytes);
    return is_allowed;
}

/* Starts a server whose ACL file has TEXT. */
static struct server start_with_file(const char *text) {
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    file_write(server.folder, "users.acl", text);
    server_restart(&server, "--aclfile users.acl", NULL);
    return server;
}

static void stop_with_file(struct server *server) {
    file_remove(server->folder, "users.acl");
    server_stop(server);
}

static const struct {
    const char *rules;
    const char *command;
    bool is_allowed;
} grants[] = {
    {"+@write", APPLY, false},
    {"+@read +@write -flushall -flushdb -swapdb", APPLY, false},
    {"+@slow", APPLY, false},
    {"+@slow", "UNDO HISTORY", false},
    {"+@slow", "UNDO HELP", true},
    {"+@keyspace +@read +@connection +@fast", APPLY, false},
    {"+get (~* +@write)", APPLY, false},
    {"+@all -@write", APPLY, false},
    {"+@all -@write", "UNDO HISTORY", true},
    {"+@all -@admin", APPLY, false},
    {"+@all -@dangerous", APPLY, false},
    {"+@all -@admin +@write", APPLY, false},
    {"+@all -undo +@write", APPLY, false},
    {"+undo -@write", APPLY, false},
    {"+undo|apply -@admin", APPLY, false},
    {"+@all -flushall -replicaof", APPLY, false},
    {"+@admin -replicaof (~* +flushall)", APPLY, false},
    {"+@all", APPLY, true},
    {"+@all -flushall", APPLY, true},
    {"+@admin", APPLY, true},
    {"+@admin +@write", APPLY, true},
    {"+@dangerous", APPLY, true},
    {"+@admin -@write +@write", APPLY, true},
    {"+undo", APPLY, true},
    {"+undo|apply +@write", APPLY, true},
    {"+get (~* +undo|apply)", APPLY, true},
    {"+@read", "CLUSTERSCAN 0", true},
    {"+@read -scan -keys", "CLUSTERSCAN 0", false},
    {"+@all -@dangerous -scan", "CLUSTERSCAN 0", false},
    {"+clusterscan +@read -scan -keys", "CLUSTERSCAN 0", true},
    {"+@all -slowlog -monitor", "COMMANDLOG GET 1 slow", false},
    {"+commandlog", "COMMANDLOG GET 1 slow", true},
    {"+cluster", "CLUSTER OVERRIDE", true},
    {"+cluster -cluster|failover -cluster|reset", "CLUSTER OVERRIDE", false},
    {"+cluster -cluster|failover -cluster|reset", "CLUSTER SITE DETACH", false},
    {"+cluster|override", "CLUSTER OVERRIDE", true},
    {"+cluster -cluster|setslot -cluster|migration", "CLUSTER REBALANCE", false},
    {"+cluster -cluster|replicate", "CLUSTER FOLLOW NO ONE", false},
    {"+cluster -cluster|setslot -cluster|migration", "CLUSTER SET-DATABASES 2", false},
    {"+cluster -cluster|setslot -cluster|migration", "CLUSTER SET-SHARDED-DATABASES 1", false},
    {"+cluster -cluster|set-databases", "CLUSTER SET-SHARDED-DATABASES 1", false},
    {"+cluster", "CLUSTER SET-SHARDED-DATABASES 1", true},
};

START_TEST(a_rule_for_many_commands_grants_no_more_power_than_in_redis) {
    struct server server = start_with_file("");
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(grants); i++) {
        set_rules(client, grants[i].rules);
        ck_assert_msg(may_run(client, grants[i].command) == grants[i].is_allowed, "%s: %s",
                      grants[i].rules, grants[i].command);
        EXPECT(client, "+OK", "ACL SAVE");
        EXPECT(client, "+OK", "ACL LOAD");
        ck_assert_msg(may_run(client, grants[i].command) == grants[i].is_allowed,
                      "%s, saved and loaded: %s", grants[i].rules, grants[i].command);
    }
    set_rules(client, "+@write");
    EXPECT(client, "+OK", "AUTH ann a");
    EXPECT(client, "-NOPERM User ann has no permissions to run the 'undo|apply' command", APPLY);
    redisFree(client);
    stop_with_file(&server);
}
END_TEST

#define ABSENT_RULES                                                                               \
    "+get +cluster|syncslots -module|load +@array -@topk +vadd +topk.add -ft.config|set +arget|a"

START_TEST(rules_for_absent_commands_are_kept_and_allow_nothing) {
    struct server server = start_with_file("user ann on >a ~* " ABSENT_RULES " (+@TDIGEST)\n");
    server_expect_log(&server, "kept but ignored. Found 9, such as '+cluster|syncslots'");
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "ACL SAVE");
    EXPECT(client, "+OK", "ACL LOAD");
    EXPECT_PART(client, "-@all " ABSENT_RULES " (resetchannels -@all +@tdigest)", "ACL LIST");
    ck_assert(may_run(client, "GET a"));
    ck_assert(!may_run(client, "CLUSTER INFO"));
    set_rules(client, "+@all -module|load");
    ck_assert(may_run(client, "MODULE LIST"));
    redisFree(client);
    stop_with_file(&server);
}
END_TEST

START_TEST(a_mistyped_name_is_still_an_error) {
    static const char *const rules[] = {"-flushal", "-@jsno",  "-json.sett", "-module|lod", "-ar",
                                        "+v",       "-vadd|a", "+vadd|",     "-@",          "-"};
    struct server server = server_start(NULL);
    redisContext *client = server_connect(&server);
    for (size_t i = 0; i < UNIT_COUNT(rules); i++) {
        char command[TEXT_BYTES];
        snprintf(command, sizeof(command), "ACL SETUSER ann %s", rules[i]);
        EXPECT_PART(client, "Unknown command or category name in ACL", command);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

START_TEST(rules_for_absent_commands_have_a_limit) {
    struct server server = server_start(NULL);
    redisContext *client = server_connect(&server);
    struct reply_text answer = {.length = 0};
    for (int i = 0; i < 100 && answer.bytes[0] != '-'; i++) {
        char command[TEXT_BYTES];
        snprintf(command, sizeof(command), "ACL SETUSER ann +vadd|%0400d", i);
        answer = client_ask(client, command);
    }
    ck_assert_ptr_nonnull(strstr(answer.bytes, "The ACL command rules are too long"));
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_rule_for_many_commands_grants_no_more_power_than_in_redis,
        rules_for_absent_commands_are_kept_and_allow_nothing,
        a_mistyped_name_is_still_an_error,
        rules_for_absent_commands_have_a_limit,
    };
    return unit_run(unit_suite("acl_files", tests, UNIT_COUNT(tests)));
}
