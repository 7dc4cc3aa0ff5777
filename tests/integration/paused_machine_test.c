/* A primary whose virtual machine was paused, with all clocks of its kernel, serves nobody when it
 * wakes up. The machine is a process that is stopped, and whose clocks lack that time
 * (standing_clock.c). */
#include "base/units.h"
#include "tests/integration/nodes.h"

#include <sys/mman.h>
#include <sys/stat.h>

#define NODES 3
#define LIBRARY "tests/integration/standing_clock.so"
/* To both others. By then it has learned how fast the processor counts. */
#define GAUGED_MESSAGES 60

static int64_t now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * NS_PER_SECOND + time.tv_nsec;
}

static long messages_sent(const struct server *node) {
    struct reply_text text = node_ask(node, "CLUSTER INFO");
    const char *found = strstr(text.bytes, "cluster_stats_messages_sent:");
    ck_assert_ptr_nonnull(found);
    return strtol(strchr(found, ':') + 1, NULL, 10);
}

static void wait_until_gauged(const struct server *node) {
    long first = messages_sent(node);
    eventually_int(messages_sent(node), >=, first + GAUGED_MESSAGES);
}

/* What its clocks lack. */
static volatile int64_t *machine_start(struct server *node, char *path) {
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(ftruncate(fd, sizeof(int64_t)), 0);
    void *lacking = mmap(NULL, sizeof(int64_t), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(lacking, MAP_FAILED);
    close(fd);
    char *library = realpath(LIBRARY, NULL);
    ck_assert_ptr_nonnull(library);
    setenv("STANDING_CLOCK", path, 1);
    setenv("LD_PRELOAD", library, 1);
    *node = node_start(NULL);
    unsetenv("LD_PRELOAD");
    free(library);
    return lacking;
}

static void shard_start(struct server nodes[NODES]) {
    char command[96];
    for (size_t i = 1; i < NODES; i++) {
        nodes[i] = node_start(NULL);
    }
    nodes_meet(nodes, NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    for (size_t i = 1; i < NODES; i++) {
        ck_assert_str_eq(node_ask(&nodes[i], command).bytes, "+OK");
    }
    server_expect_log(&nodes[0], "In sync with this primary: 2 replicas.");
    barrier_cluster(nodes, NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "SET key old").bytes, "+OK");
}

static void expect_successor(const struct server nodes[NODES]) {
    for (struct patience patience = PATIENCE;;) {
        for (size_t j = 1; j < NODES; j++) {
            if (strcmp(node_ask(&nodes[j], "SET key new").bytes, "+OK") == 0) {
                return;
            }
        }
        patience_wait(&patience, "nobody takes over");
    }
}

/* It was sent while the machine stood still. */
static void expect_no_answer(redisContext *client) {
    redisReply *reply = NULL;
    if (redisGetReply(client, (void **)&reply) == REDIS_OK) {
        ck_assert_msg(reply->type == REDIS_REPLY_ERROR, "got '%s'", reply->str);
        freeReplyObject(reply);
    }
}

START_TEST(a_primary_that_was_paused_with_its_clocks_answers_no_stale_read_and_takes_no_write) {
    if (!server_takes_preloads()) {
        unit_skip("the address sanitizer wants to be loaded first");
        return;
    }
    struct server nodes[NODES];
    char path[] = "/tmp/tarn-clock-XXXXXX";
    volatile int64_t *lacking = machine_start(&nodes[0], path);
    shard_start(nodes);
    redisContext *reader = server_connect(&nodes[0]);
    redisContext *writer = server_connect(&nodes[0]);
    EXPECT(reader, "old", "GET key");
    EXPECT(writer, "+OK", "SET other old");
    wait_until_gauged(&nodes[0]);
    ck_assert_int_eq(kill(nodes[0].pid, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(nodes[0].pid, NULL, WUNTRACED), nodes[0].pid);
    int64_t began = now_ns();
    expect_successor(nodes);
    int length = 0;
    redisAppendCommand(reader, "GET key");
    redisAppendCommand(writer, "SET other new");
    redisBufferWrite(reader, &length);
    redisBufferWrite(writer, &length);
    *lacking = now_ns() - began;
    ck_assert_int_eq(kill(nodes[0].pid, SIGCONT), 0);
    expect_no_answer(reader);
    expect_no_answer(writer);
    server_expect_log(&nodes[0], "its clocks did not advance");
    redisFree(reader);
    redisFree(writer);
    nodes_stop(nodes, NODES);
    unlink(path);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_primary_that_was_paused_with_its_clocks_answers_no_stale_read_and_takes_no_write,
    };
    return unit_run(unit_suite("paused_machine", tests, UNIT_COUNT(tests)));
}
