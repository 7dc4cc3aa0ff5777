/* Users: their file, databases, blocked commands, replicas and nodes of a cluster. The replies of
 * ACL itself are compared with redis-server's in redis-compat/scripts/acl.txt. */
#include "core/commands/families.h"
#include "tests/integration/nodes.h"
#include "tests/integration/process.h"
#include "tests/integration/replicas.h"

#include <sysexits.h>

#define NO_KEY "-NOPERM No permissions to access a key"
#define NO_DATABASE "-NOPERM No permissions to access database"
#define WRONG_PASSWORD "-WRONGPASS invalid username-password pair or user is disabled."
#define SECRET "--cluster-secret 0123456789abcdef0123456789abcdef"

static redisContext *connect_as(const struct server *server, const char *login) {
    redisContext *client = server_connect(server);
    EXPECT(client, "+OK", login);
    return client;
}

/* ---- the file ---- */

static struct server start_with_users(const char *text, const char *option) {
    struct server server = {.port = server_free_port()};
    unit_folder_make(server.folder);
    file_write(server.folder, "users.acl", text);
    server_restart(&server, "--aclfile users.acl", option, NULL);
    return server;
}

static void stop_with_users(struct server *server) {
    file_remove(server->folder, "users.acl");
    server_stop(server);
}

START_TEST(saved_users_are_there_after_a_crash) {
    struct server server = start_with_users(
        "\xef\xbb\xbfuser ann on >a ~a* +get\r\n\r\n# Bob\r\n  user bob\ton  >b (+get ~b*)",
        server_worker_options[_i]);
    redisContext *admin = server_connect(&server);
    EXPECT(admin, "[ann bob default]", "ACL USERS");
    EXPECT(admin, "+OK", "ACL SETUSER \"cy' on >c %R~* %W~* ~x db=1,3 +select|1 (&[)] +get)");
    struct reply_text before = client_ask(admin, "ACL LIST");
    EXPECT(admin, "+OK", "ACL SAVE");
    redisFree(admin);
    server_kill(&server);
    server_restart(&server, "--aclfile users.acl", NULL);
    admin = server_connect(&server);
    EXPECT(admin, before.bytes, "ACL LIST");
    EXPECT(admin, "+OK", "AUTH bob b");
    EXPECT(admin, "nil", "GET b1");
    EXPECT(admin, NO_KEY, "GET a1");
    redisFree(admin);
    stop_with_users(&server);
}
END_TEST

START_TEST(a_load_changes_the_users_that_stay_and_disconnects_the_others) {
    struct server server = start_with_users("user ann on >a ~* +@all\nuser bob on >b ~* +@all\n",
                                            server_worker_options[_i]);
    redisContext *ann = connect_as(&server, "AUTH ann a");
    redisContext *bob = connect_as(&server, "AUTH bob b");
    redisContext *waiting = connect_as(&server, "AUTH bob b");
    client_send(waiting, "BLPOP a 0");
    expect_waiting(ann, 1);
    file_write(server.folder, "users.acl", "user ann on >a ~a +@all\n");
    EXPECT(bob, "+OK", "ACL LOAD");
    expect_closed(bob);
    expect_closed(waiting);
    EXPECT(ann, NO_KEY, "GET b");
    EXPECT(ann, ":1", "RPUSH a x");
    EXPECT(ann, ":1", "LLEN a");
    redisFree(ann);
    redisFree(bob);
    redisFree(waiting);
    stop_with_users(&server);
}
END_TEST

START_TEST(a_faulty_file_is_refused_with_its_lines_and_changes_nothing) {
    struct server server = start_with_users("user ann on >a\n", server_worker_options[_i]);
    redisContext *admin = server_connect(&server);
    file_write(server.folder, "users.acl",
               "user bob on\nuser cy +no\x1bsuch\nuser bob\nuser dee on s3cr\nusr\nuser e (+get\n");
    EXPECT(admin,
           "-ERR users.acl:2: Error in applying operation '+no?such': Unknown command or category "
           "name in ACL. users.acl:3: Duplicate user 'bob' found. users.acl:4: Syntax error (rule "
           "2). users.acl:5: The line should start with user keyword followed by the username. "
           "users.acl:6: Unmatched parenthesis in selector definition. WARNING: ACL errors "
           "detected, no change to the previously active ACL rules was performed",
           "ACL LOAD");
    EXPECT(admin, "[ann default]", "ACL USERS");
    struct process_end end =
        process_run("--dir", server.folder, "--aclfile", "users.acl", "--check-config", NULL);
    process_expect(&end, EX_CONFIG, "users.acl:2: ");
    end = process_run("--dir", server.folder, "--aclfile", "absent.acl", "--port", "0", NULL);
    process_expect(&end, EX_CONFIG, "opening file 'absent.acl': No such file or directory");
    redisFree(admin);
    stop_with_users(&server);
}
END_TEST

START_TEST(a_file_without_the_default_user_leaves_requirepass_in_force) {
    struct server server = start_with_users("user ann on >a\n", "--requirepass secret");
    redisContext *admin = connect_as(&server, "AUTH secret");
    EXPECT(admin, "+OK", "ACL LOAD");
    EXPECT(admin, WRONG_PASSWORD, "AUTH default other");
    redisFree(admin);
    stop_with_users(&server);
}
END_TEST

START_TEST(a_load_removes_the_password_only_on_purpose) {
    struct server server = start_with_users("user ann on >a\nuser default on >p ~* &* +@all\n",
                                            server_worker_options[_i]);
    redisContext *admin = connect_as(&server, "AUTH p");
    static const char *const truncated[] = {"", "user ann on >a\n# user default on nopass\n"};
    for (size_t i = 0; i < UNIT_COUNT(truncated); i++) {
        file_write(server.folder, "users.acl", truncated[i]);
        EXPECT_PART(admin, "write 'user default on nopass ~* &* +@all'", "ACL LOAD");
        EXPECT(admin, WRONG_PASSWORD, "AUTH default other");
    }
    server_expect_log(&server, "ACL LOAD failed: The ACL file has no line for the default user");
    file_write(server.folder, "users.acl", " USER  default on nopass ~* &* +@all\n");
    EXPECT(admin, "+OK", "ACL LOAD");
    EXPECT(admin, "+OK", "AUTH default other");

    file_write(server.folder, "users.acl", "");
    EXPECT(admin, "+OK", "CONFIG SET requirepass secret");
    EXPECT(admin, "+OK", "ACL LOAD");
    freeReplyObject(redisCommand(admin, "CONFIG SET requirepass %s", ""));
    EXPECT(admin, "+OK", "ACL LOAD");
    EXPECT(admin, "+OK", "AUTH default other");
    redisFree(admin);
    stop_with_users(&server);
}
END_TEST

START_TEST(a_config_set_that_fails_leaves_the_passwords_alone) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *admin = server_connect(&server);
    EXPECT(admin, "+OK", "ACL SETUSER default >secret");
    EXPECT_PART(admin, "-ERR CONFIG SET failed",
                "CONFIG SET requirepass other maxclients 4000000000");
    EXPECT(admin, WRONG_PASSWORD, "AUTH other");
    EXPECT(admin, "+OK", "AUTH secret");
    redisFree(admin);
    server_stop(&server);
}
END_TEST

START_TEST(the_slow_log_shows_no_password) {
    struct server server = server_start(server_worker_options[_i], "--slowlog-log-slower-than 0",
                                        "--slow-wait-threshold -1", NULL);
    redisContext *admin = server_connect(&server);
    EXPECT(admin, "+OK", "ACL SETUSER ann >secret");
    EXPECT_PART(admin, "[ACL SETUSER (redacted) (redacted)]", "SLOWLOG GET 1");
    redisFree(admin);
    server_stop(&server);
}
END_TEST

/* ---- databases ---- */

START_TEST(a_user_stays_in_its_databases) {
    struct server server =
        server_start(server_worker_options[_i], "--user ann on >a ~* +@all db=2,1", NULL);
    redisContext *ann = connect_as(&server, "AUTH ann a");
    EXPECT_PART(ann, " databases db=1,2 ", "ACL GETUSER ann");
    EXPECT(ann, NO_DATABASE, "GET a");
    EXPECT(ann, NO_DATABASE, "DBSIZE");
    EXPECT(ann, NO_DATABASE, "CLUSTER GETKEYSINSLOT 0 1");
    EXPECT(ann, "+OK", "MULTI");
    EXPECT(ann, "+QUEUED", "SELECT 1");
    EXPECT(ann, "+QUEUED", "SET a 1");
    EXPECT(ann, "[+OK +OK]", "EXEC");
    static const char *const refused[] = {"SELECT 0",   "MOVE a 3", "COPY a b DB 2 DB 3",
                                          "SWAPDB 1 3", "FLUSHALL", "SWAPDB 3 1"};
    for (size_t i = 0; i < UNIT_COUNT(refused); i++) {
        EXPECT(ann, NO_DATABASE, refused[i]);
    }
    EXPECT(ann, "-ERR ACL failure in script: No permissions to access database",
           "EVAL return(redis.pcall('SELECT',0)) 0");
    EXPECT(ann, "-ERR DB index is out of range", "SELECT 99");
    EXPECT(ann, ":1", "COPY a 3 DB 2");
    EXPECT(ann, "+OK", "SWAPDB 1 2");
    EXPECT_PART(ann, " reason database context lua object 0 username ann ", "ACL LOG 1");
    ck_assert_int_eq(info(ann, "acl_access_denied_db"), UNIT_COUNT(refused) + 4);
    EXPECT(ann, "+OK", "CONFIG RESETSTAT");
    ck_assert_int_eq(info(ann, "acl_access_denied_db"), 0);
    redisFree(ann);
    server_stop(&server);
}
END_TEST

/* ---- blocked commands ---- */

static const struct {
    const char *command; /* waits for the key a; the key b is the one that the user loses */
    const char *fill;
} waits[] = {
    {"blpop a b 0", "RPUSH a x"},
    {"brpop a b 0", "RPUSH a x"},
    {"blmove a b left left 0", "RPUSH a x"},
    {"blmovem a b left left 0", "RPUSH a x"},
    {"brpoplpush a b 0", "RPUSH a x"},
    {"blmpop 0 2 a b left", "RPUSH a x"},
    {"bzpopmin a b 0", "ZADD a 1 x"},
    {"bzpopmax a b 0", "ZADD a 1 x"},
    {"bzmpop 0 2 a b min", "ZADD a 1 x"},
    {"xread block 0 streams a b $ $", "XADD a 1 f x"},
    {"xreadgroup group g c block 0 streams a b > >", "XADD a 1 f x"},
};

START_TEST(every_command_that_waits_for_keys_is_in_the_list_above) {
    struct command_table *table =
        command_table_new(data_command_families, data_command_families_count);
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *row = command_table_at(table, i)->command;
        bool is_covered = (row->flags & COMMAND_BLOCKING) == 0 || row->run == NULL;
        for (size_t j = 0; j < UNIT_COUNT(waits); j++) {
            is_covered |=
                span_is(span_of(waits[j].command, strcspn(waits[j].command, " ")), row->name);
        }
        ck_assert_msg(is_covered, "%s is missing", row->name);
    }
    command_table_free(table);
}
END_TEST

START_TEST(a_blocked_command_is_checked_again_when_it_wakes) {
    struct server server = server_start(server_worker_options[_i], "--user ann on >a +@all", NULL);
    redisContext *admin = server_connect(&server);
    redisContext *ann = connect_as(&server, "AUTH ann a");
    for (size_t i = 0; i < UNIT_COUNT(waits); i++) {
        client_ask(admin, "DEL a b");
        if (waits[i].command[0] == 'x') {
            EXPECT(admin, "+OK", "XGROUP CREATE a g $ MKSTREAM");
            EXPECT(admin, "+OK", "XGROUP CREATE b g $ MKSTREAM");
        }
        EXPECT(admin, "+OK", "ACL SETUSER ann ~a ~b");
        client_send(ann, waits[i].command);
        expect_waiting(admin, 1);
        EXPECT(admin, "+OK", "ACL SETUSER ann resetkeys ~a");
        ck_assert_int_eq(info(admin, "blocked_clients"), 1);
        client_ask(admin, waits[i].fill);
        EXPECT_NEXT(ann, NO_KEY);
        EXPECT(admin, ":1", "EXISTS a");
    }
    EXPECT_PART(admin, "[[count :11 reason key context toplevel object b username ann ", "ACL LOG");
    redisFree(ann);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

/* ---- other servers ---- */

START_TEST(a_replica_needs_psync_and_replconf_and_goes_with_its_user) {
    struct server primary =
        server_start(server_worker_options[_i], "--user copier on >c +replconf", NULL);
    struct server replica = server_start("--masteruser copier --masterauth c", NULL);
    redisContext *admin = server_connect(&primary);
    redisContext *reader = server_connect(&replica);
    EXPECT(admin, "+OK", "SET a 1");
    follow(reader, primary.port);
    server_expect_log(&replica, "User copier has no permissions to run the 'psync' command");
    EXPECT(admin, "+OK", "ACL SETUSER copier -replconf +psync");
    server_expect_log(&replica, "User copier has no permissions to run the 'replconf' command");
    EXPECT(admin, "+OK", "ACL SETUSER copier +replconf");
    wait_for_link(reader, true);
    expect_soon(reader, "1", "GET a");
    EXPECT(admin, ":1", "ACL DELUSER copier");
    wait_for_link(reader, false);
    redisFree(reader);
    redisFree(admin);
    server_stop(&replica);
    server_stop(&primary);
}
END_TEST

START_TEST(nodes_that_prove_the_secret_are_no_users) {
    struct server nodes[2];
    for (size_t i = 0; i < UNIT_COUNT(nodes); i++) {
        nodes[i] = node_start(SECRET " --masterauth x --user default on nopass ~* +@all -psync "
                                     "-replconf");
    }
    nodes_meet(nodes, UNIT_COUNT(nodes));
    redisContext *primary = server_connect(&nodes[0]);
    redisContext *replica = server_connect(&nodes[1]);
    expect_soon(primary, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    expect_soon(primary, "+OK", "SET a 1");
    char command[2 * SERVER_REPLY_TEXT_BYTES];
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %s", node_id(&nodes[0]).bytes);
    expect_soon(replica, "+OK", command);
    wait_for_link(replica, true);
    node_expect_soon(&nodes[0], " user=(superuser) ", "CLIENT LIST TYPE replica");
    EXPECT(primary, "-NOPERM User default has no permissions to run the 'replconf' command",
           "REPLCONF listening-port 1");
    /* EXEC changes the map before it runs its queue, so it must notice a lost right earlier. */
    redisContext *admin = server_connect(&nodes[0]);
    EXPECT(primary, "+OK", "MULTI");
    EXPECT(primary, "+QUEUED", "CLUSTER DELSLOTS 1");
    EXPECT(admin, "+OK", "ACL SETUSER default -cluster|delslots");
    EXPECT_PART(primary, "-EXECABORT Transaction discarded because of: NOPERM", "EXEC");
    EXPECT_PART(admin, "cluster_slots_assigned:16384", "CLUSTER INFO");
    redisFree(admin);
    redisFree(primary);
    redisFree(replica);
    nodes_stop(nodes, UNIT_COUNT(nodes));
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        saved_users_are_there_after_a_crash,
        a_load_changes_the_users_that_stay_and_disconnects_the_others,
        a_faulty_file_is_refused_with_its_lines_and_changes_nothing,
        a_config_set_that_fails_leaves_the_passwords_alone,
        the_slow_log_shows_no_password,
        a_user_stays_in_its_databases,
        a_blocked_command_is_checked_again_when_it_wakes,
    };
    const TTest *once[] = {
        a_file_without_the_default_user_leaves_requirepass_in_force,
        a_load_removes_the_password_only_on_purpose,
        every_command_that_waits_for_keys_is_in_the_list_above,
        a_replica_needs_psync_and_replconf_and_goes_with_its_user,
        nodes_that_prove_the_secret_are_no_users,
    };
    Suite *suite = server_suite("acl", tests, UNIT_COUNT(tests));
    TCase *tcase = tcase_create("once");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    for (size_t i = 0; i < UNIT_COUNT(once); i++) {
        tcase_add_test(tcase, once[i]);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
