/* A work queue as people build it: producers push to "jobs", a worker moves each job to a list of
 * its own (BLMOVE), and from there to "done". Workers are killed at any moment. */
#include "tests/integration/replicas.h"

#include <sys/resource.h>

#define COMMAND_BYTES 128

static redisContext *connect_and_say(const struct server *server, const char *command) {
    redisContext *client = server_connect(server);
    client_send(client, command);
    return client;
}

/* ---- workers that are killed ---- */

#define WORKERS 6
#define LOTS 60
#define JOBS_OF_LOT 50
#define JOBS (LOTS * JOBS_OF_LOT)

/* Finishes what is in the worker's own list, its predecessor's jobs too, and then takes the next
 * job; until it is killed. */
[[noreturn]] static void work(const struct server *server, int number) {
    redisContext *client = redisConnect("127.0.0.1", server->port);
    for (;;) {
        redisReply *reply = redisCommand(client, "LMOVE working:%d done LEFT RIGHT", number);
        bool has_finished = reply != NULL && reply->type == REDIS_REPLY_STRING;
        if (reply == NULL) {
            _exit(1);
        }
        freeReplyObject(reply);
        if (!has_finished) {
            freeReplyObject(redisCommand(client, "BLMOVE jobs working:%d LEFT RIGHT 0", number));
        }
    }
}

static pid_t worker_start(const struct server *server, int number) {
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        work(server, number);
    }
    return pid;
}

static void worker_kill(pid_t pid) {
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
}

static void push_lot(redisContext *client, int lot) {
    for (int i = 0; i < JOBS_OF_LOT; i++) {
        redisReply *reply = redisCommand(client, "RPUSH jobs %d", lot * JOBS_OF_LOT + i);
        ck_assert_ptr_nonnull(reply);
        ck_assert_int_eq(reply->type, REDIS_REPLY_INTEGER);
        freeReplyObject(reply);
    }
}

/* What the last workers have not finished. */
static void finish_rest(redisContext *client) {
    for (int i = 0; i < WORKERS; i++) {
        char command[COMMAND_BYTES];
        snprintf(command, sizeof(command), "LMOVE working:%d done LEFT RIGHT", i);
        while (strcmp(client_ask(client, command).bytes, "nil") != 0) {
        }
    }
}

static void expect_each_job_once(redisContext *client) {
    static int done[JOBS];
    redisReply *reply = redisCommand(client, "LRANGE done 0 -1");
    ck_assert_ptr_nonnull(reply);
    for (size_t i = 0; i < reply->elements; i++) {
        done[atoi(reply->element[i]->str)]++;
    }
    freeReplyObject(reply);
    for (int i = 0; i < JOBS; i++) {
        ck_assert_msg(done[i] == 1, "job %d was done %d times", i, done[i]);
    }
}

START_TEST(each_job_is_done_once_though_workers_are_killed) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    pid_t workers[WORKERS];
    for (int i = 0; i < WORKERS; i++) {
        workers[i] = worker_start(&server, i);
    }
    for (int i = 0; i < LOTS; i++) {
        push_lot(client, i);
        worker_kill(workers[i % WORKERS]);
        workers[i % WORKERS] = worker_start(&server, i % WORKERS);
    }
    expect_soon(client, "nil", "LINDEX jobs 0");
    for (int i = 0; i < WORKERS; i++) {
        worker_kill(workers[i]);
    }
    expect_waiting(client, 0);
    finish_rest(client);
    expect_each_job_once(client);
    EXPECT(client, ":1", "DBSIZE");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- who is served ---- */

#define TAKERS 20

START_TEST(jobs_go_to_workers_in_the_order_in_which_these_came) {
    static const char *const commands[] = {"BLPOP urgent jobs 0", "BLMOVE jobs mine LEFT LEFT 0",
                                           "BLMPOP 0 2 jobs urgent LEFT COUNT 1", "BLPOP jobs 0"};
    static const char *const answers[] = {"[jobs %d]", "%d", "[jobs [%d]]", "[jobs %d]"};
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    redisContext *takers[TAKERS];
    char push[COMMAND_BYTES] = "RPUSH jobs";
    for (int i = 0; i < TAKERS; i++) {
        takers[i] = connect_and_say(&server, commands[i % 4]);
        expect_waiting(client, i + 1);
        snprintf(push + strlen(push), sizeof(push) - strlen(push), " %d", i);
    }
    EXPECT(client, ":20", push);
    for (int i = 0; i < TAKERS; i++) {
        char answer[COMMAND_BYTES];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(answer, sizeof(answer), answers[i % 4], i);
#pragma GCC diagnostic pop
        EXPECT_NEXT(takers[i], answer);
        redisFree(takers[i]);
    }
    EXPECT(client, "nil", "LINDEX jobs 0");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- many who wait ---- */

#define WAITERS 10000
#define TICKS 10

static double cpu_seconds(redisContext *client) {
    struct reply_text text = client_ask(client, "INFO cpu");
    const char *system = strstr(text.bytes, "used_cpu_sys:");
    const char *user = strstr(text.bytes, "used_cpu_user:");
    ck_assert(system != NULL && user != NULL);
    return strtod(strchr(system, ':') + 1, NULL) + strtod(strchr(user, ':') + 1, NULL);
}

/* Processor time of a tick in which nothing happens. */
static double idle_tick_seconds(redisContext *client) {
    long long ticks = info(client, "eventloop_cycles");
    double seconds = cpu_seconds(client);
    for (struct patience patience = PATIENCE_WITH(.interval_ms = TICKS * 110);
         info(client, "eventloop_cycles") < ticks + TICKS;) {
        patience_wait(&patience, "the event loop does not run");
    }
    return (cpu_seconds(client) - seconds) / (double)(info(client, "eventloop_cycles") - ticks);
}

/* Of this process and the server that it starts. */
static void allow_files(void) {
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    ck_assert_uint_gt(limit.rlim_max, WAITERS + 100);
    limit.rlim_cur = limit.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* By the unix socket, so that no ports are used up. Its queue may be full for a moment. */
static redisContext *connect_locally(const char *path) {
    redisContext *client = redisConnectUnix(path);
    for (struct patience patience = PATIENCE; client->err != 0;) {
        patience_wait(&patience, "connect: %s", client->errstr);
        redisFree(client);
        client = redisConnectUnix(path);
    }
    return client;
}

START_TEST(ten_thousand_who_wait_cost_no_more_than_others_while_nothing_happens) {
    static redisContext *waiters[WAITERS];
    allow_files();
    struct server server = server_start(server_worker_options[_i], "--maxclients 10050", NULL);
    redisContext *client = server_connect(&server);
    char path[COMMAND_BYTES];
    snprintf(path, sizeof(path), "%s/socket", server.folder);
    for (int i = 0; i < WAITERS; i++) {
        waiters[i] = connect_locally(path);
        EXPECT(waiters[i], "+PONG", "PING");
    }
    double before = idle_tick_seconds(client);
    for (int i = 0; i < 2; i++) {
        double seconds = idle_tick_seconds(client);
        before = seconds < before ? seconds : before;
    }
    for (int i = 0; i < WAITERS; i++) {
        char command[COMMAND_BYTES];
        snprintf(command, sizeof(command), "BLPOP jobs jobs:%d 0", i);
        client_send(waiters[i], command);
    }
    expect_waiting(client, WAITERS);
    /* Others on this machine make a tick take longer, and never less. */
    double seconds = idle_tick_seconds(client);
    for (int i = 0; seconds >= 2.5 * before; i++) {
        ck_assert_msg(i < SERVER_PATIENCE_SECONDS, "a tick takes %.0f us instead of %.0f",
                      seconds * 1e6, before * 1e6);
        seconds = idle_tick_seconds(client);
    }
    EXPECT(client, ":1", "RPUSH jobs:7777 x");
    EXPECT_NEXT(waiters[7777], "[jobs:7777 x]");
    EXPECT(client, ":3", "RPUSH jobs 1 2 3");
    expect_waiting(client, WAITERS - 4);
    EXPECT(client, ":0", "EXISTS jobs");
    for (int i = 0; i < WAITERS; i++) {
        redisFree(waiters[i]);
    }
    expect_waiting(client, 0);
    EXPECT(client, ":1", "RPUSH jobs 1");
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        each_job_is_done_once_though_workers_are_killed,
        jobs_go_to_workers_in_the_order_in_which_these_came,
        ten_thousand_who_wait_cost_no_more_than_others_while_nothing_happens,
    };
    return unit_run(server_suite("work queue", tests, UNIT_COUNT(tests)));
}
