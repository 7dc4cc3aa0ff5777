/* Runs every command that can pause against every rule for long commands, on one server and at the
 * standalone port. DEBUG PAUSE-LONG-READS keeps the commands unfinished after their first run. */
#include "core/commands/families.h"
#include "core/search/commands/search_define.h"
#include "core/search/commands/search_read.h"
#include "tests/integration/faces.h"
#include "tests/integration/process.h"
#include "tests/integration/replicas.h"

constexpr long long MIB = 1024LL * 1024;
constexpr int ELEMENTS = 10000;
constexpr int CLIENTS_PER_ROW = 6;
constexpr size_t LINE_BYTES = 256;
/* The beginning of each element. */
#define PREFIX "eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee"

/* How a command differs from a long read. */
enum trait : uint8_t {
    READS,
    CANCELS,  /* it ends when its client leaves, and at its TIMEOUT */
    MOVES,    /* it takes {a}source<n> to {d}target<n> */
    COPIES,   /* it replaces {d}target<n> */
    RESTORES, /* the same, with a payload after the key and the TTL */
    DELETES,  /* it deletes the documents of the index gone<n> */
    IS_BRIEF, /* it pauses only while an index is being built, or in another topology */
};

/* In a command, # stands for a number that each client has for itself. */
static const struct row {
    const char *command;
    enum trait trait;
} rows[] = {
    {"KEYS {a}doc:*", READS},
    {"HGETALL {a}hash", READS},
    {"HKEYS {a}hash", READS},
    {"HVALS {a}hash", READS},
    {"SMEMBERS {a}set", READS},
    {"LRANGE {a}list 0 -1", READS},
    {"ZRANGE {a}zset 0 -1", READS},
    {"ZRANGEBYLEX {a}zset - +", READS},
    {"ZRANGEBYSCORE {a}zset 0 0", READS},
    {"ZREVRANGE {a}zset 0 -1", READS},
    {"ZREVRANGEBYLEX {a}zset + -", READS},
    {"ZREVRANGEBYSCORE {a}zset 0 0", READS},
    {"XRANGE {a}stream - +", READS},
    {"XREVRANGE {a}stream + -", READS},
    {"XREAD STREAMS {a}stream 0", READS},
    {"FT.SEARCH docs * LIMIT 0 10000", CANCELS},
    {"FT.AGGREGATE docs * LOAD *", CANCELS},
    {"FT.INFO docs", IS_BRIEF},
    {"FT.CREATE new# PREFIX 1 new: SCHEMA n NUMERIC", IS_BRIEF},
    {"FT.DROPINDEX gone# DD", DELETES},
    {"RENAME {a}source# {d}target#", MOVES},
    {"RENAMENX {a}source# {d}target#", MOVES},
    {"MOVE {a}source# 1", IS_BRIEF},
    {"COPY {a}source# {d}target# REPLACE", COPIES},
    {"RESTORE {d}target#", RESTORES},
    {"RESTORE-ASKING {d}target#", RESTORES},
};

constexpr int ROWS = (int)UNIT_COUNT(rows);

START_TEST(the_table_has_every_command_that_can_pause) {
    static const struct command *const families[] = {DATA_COMMAND_FAMILIES, search_define_commands,
                                                     search_read_commands, search_info_commands};
    struct command_table *table = command_table_new(families, UNIT_COUNT(families));
    int found = 0;
    for (size_t i = 0; i < command_table_count(table); i++) {
        const struct command *command = command_table_at(table, i)->command;
        const unsigned rules = RULE_READS_LONG | RULE_SEARCHES | RULE_COPIES_VALUE | RULE_RESTORES;
        const size_t length = strlen(command->name);
        bool is_listed = false;
        for (int row = 0; row < ROWS; row++) {
            is_listed |= strncasecmp(rows[row].command, command->name, length) == 0 &&
                         rows[row].command[length] == ' ';
        }
        ck_assert_msg(is_listed || (command->rules & rules) == 0, "%s is missing", command->name);
        found += (command->rules & rules) != 0 ? 1 : 0;
    }
    ck_assert_int_eq(found, ROWS);
    command_table_free(table);
}
END_TEST

/* ---- the servers ---- */

static const struct {
    const char *workers;
    size_t nodes_count;
} layouts[] = {{"--workers 1", 1}, {"--workers 3", 2}};

/* With two nodes, clients use the first one, and the second one has the slots of {a} and {d}. */
struct scene {
    struct server nodes[2];
    size_t count;
    redisContext *admins[2];
    redisContext *owner;
    redisReply *dump; /* of {a}small */
};

static redisContext *scene_connect(const struct scene *scene) {
    return scene->count == 1 ? server_connect(&scene->nodes[0])
                             : standalone_connect(&scene->nodes[0]);
}

static void ask_all(const struct scene *scene, const char *command) {
    for (size_t i = 0; i < scene->count; i++) {
        EXPECT(scene->admins[i], "+OK", command);
    }
}

/* Sends a command in which # stands for the number. */
static void send_numbered(redisContext *client, const char *pattern, int number) {
    char command[LINE_BYTES];
    size_t length = 0;
    for (const char *at = pattern; *at != '\0'; at++) {
        length += *at == '#' ? (size_t)snprintf(command + length, 16, "%d", number)
                             : (size_t)snprintf(command + length, 2, "%c", *at);
    }
    client_send(client, command);
}

static void expect_numbered(redisContext *client, const char *wanted, const char *pattern,
                            int number) {
    send_numbered(client, pattern, number);
    const struct reply_text got = client_read(client);
    ck_assert_msg(strcmp(got.bytes, wanted) == 0, "%s, with %s: got '%s'", pattern,
                  rows[number % ROWS].command, got.bytes);
}

static void run_script(redisContext *client, const char *script, int argument) {
    redisReply *reply = redisCommand(client, "EVAL %s 1 a %d", script, argument);
    ck_assert_msg(reply->type == REDIS_REPLY_NIL, "%s", reply->str);
    freeReplyObject(reply);
}

/* Creates what the command of client `number` uses up. */
static void prepare(redisContext *client, int number) {
    const struct row *row = &rows[number % ROWS];
    if (strstr(row->command, "source#") != nullptr) {
        expect_numbered(client, ":1", "COPY {a}zset {a}source#", number);
    }
    if (row->trait == COPIES || row->trait == RESTORES) {
        expect_numbered(client, ":1", "COPY {a}zset {d}target#", number);
    } else if (row->trait == DELETES) {
        run_script(client,
                   "for i = 1, 500 do redis.call('HSET', '{a}' .. ARGV[1] .. ':' .. i, 'n', i) end",
                   number);
        expect_numbered(client, "+OK", "FT.CREATE gone# PREFIX 1 {a}#: SCHEMA n NUMERIC", number);
        expect_numbered(client, "[:500]", "FT.SEARCH gone# * LIMIT 0 0", number);
    }
}

/* Starts the servers, with data for `clients` commands. Most replies have about 1 MB. */
static struct scene scene_start(int layout, int clients) {
    struct scene scene = {.count = layouts[layout].nodes_count};
    char options[LINE_BYTES];
    snprintf(options, sizeof(options), "%s --enable-debug-command yes", layouts[layout].workers);
    if (scene.count == 1) {
        scene.nodes[0] = server_start(options, nullptr);
    } else {
        faces_start(scene.nodes, 2, options);
        faces_form(scene.nodes, 2, 2);
    }
    for (size_t i = 0; i < scene.count; i++) {
        scene.owner = scene.admins[i] = server_connect(&scene.nodes[i]);
    }
    run_script(scene.owner,
               "for i = 1, ARGV[1] do local e = '" PREFIX "' .. i "
               "redis.call('HSET', '{a}hash', e, e) redis.call('SADD', '{a}set', e) "
               "redis.call('RPUSH', '{a}list', e) redis.call('ZADD', '{a}zset', 0, e) "
               "redis.call('XADD', '{a}stream', i, 'f', e) redis.call('ZADD', '{a}small', 0, i) "
               "redis.call('HSET', '{a}doc:' .. e, 'n', i) end",
               ELEMENTS);
    scene.dump = redisCommand(scene.owner, "DUMP {a}small");
    redisContext *client = scene_connect(&scene);
    EXPECT(client, "+OK", "FT.CREATE docs PREFIX 1 {a}doc: SCHEMA n NUMERIC");
    EXPECT(client, "[:10000]", "FT.SEARCH docs * LIMIT 0 0");
    for (int i = 0; i < clients; i++) {
        prepare(client, i);
    }
    redisFree(client);
    return scene;
}

static void scene_stop(struct scene *scene) {
    freeReplyObject(scene->dump);
    for (size_t i = 0; i < scene->count; i++) {
        redisFree(scene->admins[i]);
    }
    if (scene->count == 1) {
        server_stop(&scene->nodes[0]);
    } else {
        nodes_stop(scene->nodes, scene->count);
    }
}

/* Sends the command of client `number`. */
static void send_row(const struct scene *scene, redisContext *client, int number) {
    const struct row *row = &rows[number % ROWS];
    if (row->trait != RESTORES) {
        send_numbered(client, row->command, number);
        return;
    }
    redisAppendCommand(client, "%b {d}target%d 0 %b REPLACE", row->command,
                       strcspn(row->command, " "), number, scene->dump->str, scene->dump->len);
    for (int is_done = 0; is_done == 0;) {
        ck_assert_int_eq(redisBufferWrite(client, &is_done), REDIS_OK);
    }
}

/* Reads the replies of clients 0, 1, ... at the same time, up to that of a final PING. With
 * `table`, checks that they suit the commands of its rows. */
static void read_up_to_ping(redisContext *const *clients, int count, const struct row *table) {
    static const char end[] = "+PONG\r\n";
    static const struct row pipeline = {.command = "a pipeline", .trait = READS};
    struct pollfd sockets[ROWS * CLIENTS_PER_ROW];
    size_t received[ROWS * CLIENTS_PER_ROW] = {};
    char tails[ROWS * CLIENTS_PER_ROW][sizeof(end)] = {};
    for (int i = 0; i < count; i++) {
        client_send(clients[i], "PING");
        sockets[i] = (struct pollfd){.fd = clients[i]->fd, .events = POLLIN};
    }
    for (int left = count; left > 0;) {
        ck_assert_int_gt(poll(sockets, (nfds_t)count, SERVER_PATIENCE_SECONDS * 1000), 0);
        for (int i = 0; i < count; i++) {
            static char bytes[sizeof(end) + (size_t)256 * 1024];
            const struct row *row = table != nullptr ? &table[i % ROWS] : &pipeline;
            char *fresh = bytes + sizeof(end) - 1;
            if (sockets[i].revents == 0) {
                continue;
            }
            const ssize_t length = recv(sockets[i].fd, fresh, sizeof(bytes) - sizeof(end), 0);
            ck_assert_msg(length > 0, "%s: the connection was closed", row->command);
            if (received[i] == 0 && (fresh[0] == '-' || strncmp(fresh, ":0", 2) == 0)) {
                ck_abort_msg("%s: %.100s", row->command, fresh);
            }
            received[i] += (size_t)length;
            memcpy(bytes, tails[i], sizeof(end) - 1);
            memcpy(tails[i], bytes + length, sizeof(end) - 1);
            if (strcmp(tails[i], end) == 0) {
                ck_assert(row->trait > CANCELS || received[i] > (size_t)ELEMENTS * 10);
                sockets[i].fd = -1;
                left--;
            }
        }
    }
}

/* Waits until the command of this client has had its first run, and has paused. */
static void await_begun(const struct scene *scene, int number) {
    char name[32];
    snprintf(name, sizeof(name), "name=client%d ", number);
    const bool is_read = rows[number % ROWS].trait == READS;
    for (struct patience patience = PATIENCE;;) {
        redisReply *list = redisCommand(scene->owner, "CLIENT LIST");
        char *line = strstr(list->str, name);
        const char *fields = line == nullptr ? "" : strsep(&line, "\n");
        const bool has_begun = is_read ? line != nullptr && strstr(fields, "cmd=client") == nullptr
                                       : strstr(fields, "waiting-for=memory") != nullptr;
        freeReplyObject(list);
        if (has_begun) {
            return;
        }
        patience_wait(&patience, "%s has not begun", rows[number % ROWS].command);
    }
}

/* ---- many at once in a full cache ---- */

static long long status_bytes(const struct server *server, const char *field) {
    char directory[32];
    char text[4096];
    snprintf(directory, sizeof(directory), "/proc/%d", (int)server->pid);
    file_read(directory, "status", text, sizeof(text));
    return 1024 * strtoll(strstr(text, field) + strlen(field), nullptr, 10);
}

/* Sets maxmemory just above the node's data and idle clients, and returns it. */
static long long fill_up(redisContext *admin) {
    char command[LINE_BYTES];
    const long long bytes =
        info(admin, "used_memory") - info(admin, "mem_not_counted_for_evict") + 6 * MIB;
    snprintf(command, sizeof(command), "CONFIG SET maxmemory %lld maxmemory-policy allkeys-lru",
             bytes);
    EXPECT(admin, "+OK", command);
    return bytes;
}

/* The manual's bound is 1.15 times maxmemory, 32 MiB, and the work budget. Each client with a
 * pipeline adds 64 KiB and a smaller reply. */
static void expect_within_bound(const struct scene *scene, const long long *limits, int pipelines) {
    for (size_t i = 0; i < scene->count; i++) {
        const struct server *node = &scene->nodes[i];
        ck_assert_int_eq(info(scene->admins[i], "evicted_keys"), 0);
        const long long bound = limits[i] * 115 / 100 + 32 * MIB + 32 * MIB + pipelines * MIB / 8;
        const long long peak = status_bytes(node, "VmHWM:") - status_bytes(node, "RssFile:");
        ck_assert_msg(server_is_sanitized() || peak <= bound, "node %zu: %lld MiB of %lld", i,
                      peak / MIB, bound / MIB);
    }
}

START_TEST(a_crowd_evicts_nothing_and_stays_within_the_bound) {
    constexpr int count = ROWS * CLIENTS_PER_ROW;
    struct scene scene = scene_start(_i, count);
    redisContext *crowd[count];
    for (int i = 0; i < count; i++) {
        crowd[i] = scene_connect(&scene);
        expect_numbered(crowd[i], "+OK", "CLIENT SETNAME client#", i);
        EXPECT(crowd[i], "+OK", "CLIENT NO-EVICT ON"); /* The test may be slow to read. */
    }
    redisContext *other = scene_connect(&scene);
    long long limits[2];
    for (size_t i = 0; i < scene.count; i++) {
        limits[i] = fill_up(scene.admins[i]);
    }
    ask_all(&scene, "DEBUG PAUSE-LONG-READS 1");
    for (int i = 0; i < count; i++) {
        send_row(&scene, crowd[i], i);
    }
    /* A write makes every open read of the hash copy the field. */
    await_begun(&scene, count - ROWS + 1);
    for (int i = 1; i <= ELEMENTS; i++) {
        redisAppendCommand(scene.owner, "HSET {a}hash %s%d %s-%d", PREFIX, i, PREFIX, i);
    }
    for (int i = 1; i <= ELEMENTS; i++) {
        void *reply = nullptr;
        ck_assert_int_eq(redisGetReply(scene.owner, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
    ask_all(&scene, "DEBUG PAUSE-LONG-READS 0");
    server_sleep_ms(300); /* Nobody reads, so the unsent replies use up the budget. */
    EXPECT(other, "[]", "KEYS nothing*");
    EXPECT(other, "[:10000]", "FT.SEARCH docs * LIMIT 0 0");
    read_up_to_ping(crowd, count, rows);
    expect_within_bound(&scene, limits, 0);
    for (int i = 0; i < count; i++) {
        redisFree(crowd[i]);
    }
    redisFree(other);
    scene_stop(&scene);
}
END_TEST

/* The replies of the table fit in the kernel's socket buffers, so they never pile up at the entry
 * node. These have 8 MB each. */
START_TEST(unread_replies_stay_within_the_bound) {
    constexpr int count = 15; /* The first rows are reads, so the table suits them. */
    struct scene scene = scene_start(_i, 0);
    run_script(scene.owner,
               "for i = 1, ARGV[1] do redis.call('RPUSH', '{a}wide', ('w'):rep(4000)) end", 2000);
    EXPECT(scene.owner, ":8000000", "SETRANGE {a}string 7999999 s");
    long long limits[2];
    for (size_t i = 0; i < scene.count; i++) {
        limits[i] = fill_up(scene.admins[i]);
    }
    redisContext *crowd[count];
    for (int i = 0; i < count; i++) {
        crowd[i] = scene_connect(&scene);
        EXPECT(crowd[i], "+OK", "CLIENT NO-EVICT ON");
    }
    static const char *const reads[] = {"LRANGE {a}wide 0 -1", "GET {a}string"};
    for (size_t round = 0; round < UNIT_COUNT(reads); round++) {
        for (int i = 0; i < count; i++) {
            client_send(crowd[i], reads[round]);
        }
        server_sleep_ms(500); /* pacing */
        read_up_to_ping(crowd, count, rows);
    }
    expect_within_bound(&scene, limits, 0);
    for (int i = 0; i < count; i++) {
        redisFree(crowd[i]);
    }
    scene_stop(&scene);
}
END_TEST

/* Each reply is too small to pause its command, but a pipeline has more than a socket can hold.
 * Every other client also writes, which keeps its tunnel from being paused. */
START_TEST(unread_pipelines_stay_within_the_bound) {
    constexpr int count = 120;
    constexpr int depth = 120;
    struct scene scene = scene_start(_i, 0);
    long long limits[2];
    for (size_t i = 0; i < scene.count; i++) {
        limits[i] = fill_up(scene.admins[i]);
    }
    struct buffer pipelines[2] = {};
    for (int i = 0; i < depth; i++) {
        buffer_append_string(&pipelines[0], "LRANGE {a}list 0 499\r\n");
        buffer_append_string(&pipelines[1], "LRANGE {a}list 0 499\r\nINCR {a}writes\r\n");
    }
    /* A single server does not pace the clients that it may not disconnect. */
    const bool stay = scene.count > 1;
    redisContext *crowd[count];
    for (int i = 0; i < count; i++) {
        const struct buffer *pipeline = &pipelines[i % 2];
        crowd[i] = scene_connect(&scene);
        setsockopt(crowd[i]->fd, SOL_SOCKET, SO_RCVBUF, &(int){64 * 1024}, sizeof(int));
        EXPECT(crowd[i], "+OK", stay ? "CLIENT NO-EVICT ON" : "CLIENT NO-EVICT OFF");
        ck_assert(write(crowd[i]->fd, pipeline->bytes, pipeline->length) ==
                  (ssize_t)pipeline->length);
    }
    for (long long before = -1, hits = 0; hits != before;
         hits = info(scene.owner, "keyspace_hits")) {
        before = hits;
        server_sleep_ms(300); /* pacing, until all sockets are full */
    }
    redisContext *other = scene_connect(&scene);
    EXPECT(other, "[]", "KEYS nothing*");
    if (stay) {
        char writes[16];
        read_up_to_ping(crowd, count, nullptr);
        snprintf(writes, sizeof(writes), "%d", count / 2 * depth);
        EXPECT(other, writes, "GET {a}writes");
    }
    expect_within_bound(&scene, limits, count);
    for (int i = 0; i < count; i++) {
        redisFree(crowd[i]);
    }
    buffer_free(&pipelines[0]);
    buffer_free(&pipelines[1]);
    redisFree(other);
    scene_stop(&scene);
}
END_TEST

/* Sends a pipeline whose requests and replies both exceed a socket's buffers, and only then
 * reads. */
static void send_all_then_read(const struct scene *scene) {
    constexpr int depth = 160;
    static const char value[60000];
    redisContext *client = scene_connect(scene);
    for (int i = 0; i < depth; i++) {
        redisAppendCommand(client, "LRANGE {a}list 0 1999");
        redisAppendCommand(client, "SET {a}value %b", value, sizeof(value));
    }
    read_up_to_ping(&client, 1, nullptr);
    redisFree(client);
}

START_TEST(clients_that_send_before_they_read_evict_nothing) {
    constexpr int count = 16;
    struct scene scene = scene_start(_i, 0);
    for (size_t i = 0; i < scene.count; i++) {
        fill_up(scene.admins[i]);
    }
    pid_t children[count];
    for (int i = 0; i < count; i++) {
        if ((children[i] = fork()) == 0) {
            send_all_then_read(&scene);
            _exit(0);
        }
    }
    for (int i = 0; i < count; i++) {
        int status;
        ck_assert(waitpid(children[i], &status, 0) == children[i] && status == 0);
    }
    for (size_t i = 0; i < scene.count; i++) {
        ck_assert_int_eq(info(scene.admins[i], "evicted_keys"), 0);
    }
    scene_stop(&scene);
}
END_TEST

/* The unread replies are between half of the budget and all of it, so their client is paced and
 * becomes the sender, but is not disconnected. */
START_TEST(a_stalled_pipeline_does_not_block_the_others) {
    struct scene scene = scene_start(0, 0);
    run_script(scene.owner,
               "for i = 1, ARGV[1] do redis.call('RPUSH', '{a}wide', ('w'):rep(4000)) end", 7500);
    fill_up(scene.owner);
    redisContext *stalled = scene_connect(&scene);
    redisAppendCommand(stalled, "LRANGE {a}wide 0 -1");
    for (int i = 0; i < 5000; i++) {
        redisAppendCommand(stalled, "SET {a}value " PREFIX);
    }
    client_send(stalled, "PING");
    eventually(info(scene.owner, "mem_not_counted_for_evict") > 24 * MIB);
    send_all_then_read(&scene);
    redisFree(stalled);
    scene_stop(&scene);
}
END_TEST

/* ---- timeouts, clients that leave, and waiters ---- */

/* The list is too large to share the budget, so its paused read has the turn. The parsed query
 * needs the turn too, before its first run. */
START_TEST(a_search_times_out_while_it_waits_for_memory) {
    struct scene scene = scene_start(_i, 0);
    run_script(scene.owner,
               "for i = 1, ARGV[1] do redis.call('RPUSH', '{a}wide', ('w'):rep(4000)) end", 5000);
    ask_all(&scene, "DEBUG PAUSE-LONG-READS 1");
    redisContext *reader = scene_connect(&scene);
    EXPECT(reader, "+OK", "CLIENT SETNAME client1");
    client_send(reader, "LRANGE {a}wide 0 -1");
    await_begun(&scene, 1);
    redisContext *searcher = scene_connect(&scene);
    struct buffer query = BUFFER_EMPTY;
    buffer_format(&query, "*%*s", 500000, "");
    redisReply *reply =
        redisCommand(searcher, "FT.SEARCH docs %b TIMEOUT 20", query.bytes, query.length);
    ck_assert_int_eq(reply->type, REDIS_REPLY_ERROR);
    ck_assert_str_eq(reply->str, "SEARCH_TIMEOUT Timeout limit was reached");
    freeReplyObject(reply);
    buffer_free(&query);
    ask_all(&scene, "DEBUG PAUSE-LONG-READS 0");
    redisFree(searcher);
    redisFree(reader);
    scene_stop(&scene);
}
END_TEST

static bool holds_target(int number) {
    const enum trait trait = rows[number % ROWS].trait;
    return trait == MOVES || trait == COPIES || trait == RESTORES;
}

START_TEST(a_long_command_is_neither_idle_nor_an_outage) {
    struct scene scene = scene_start(_i, 2 * ROWS);
    redisContext *stayers[ROWS];
    redisContext *poppers[ROWS] = {};
    redisContext *observer = scene_connect(&scene);
    ask_all(&scene, "DEBUG PAUSE-LONG-READS 1");
    for (int i = 0; i < ROWS; i++) {
        stayers[i] = scene_connect(&scene);
        expect_numbered(stayers[i], "+OK", "CLIENT SETNAME client#", i);
        send_row(&scene, stayers[i], i);
        if (rows[i].trait == IS_BRIEF) {
            client_send(stayers[i], "KEYS {a}doc:*"); /* Otherwise the client would be idle. */
        }
        redisContext *leaver = scene_connect(&scene);
        send_row(&scene, leaver, ROWS + i);
        send_numbered(leaver, "SET {a}after-own# 1", i);
        redisFree(leaver);
        if (holds_target(i)) {
            await_begun(&scene, i);
            poppers[i] = scene_connect(&scene);
            send_numbered(poppers[i], "BZPOPMIN {d}target# 0.05", i);
            leaver = scene_connect(&scene);
            send_numbered(leaver, "ZADD {d}target# 1 newcomer", i);
            send_numbered(leaver, "SET {a}after-other# 1", i);
            redisFree(leaver);
        } else if (rows[i].trait == CANCELS) {
            char command[LINE_BYTES];
            snprintf(command, sizeof(command), "%s TIMEOUT 20", rows[i].command);
            EXPECT_PART(observer, "Timeout limit was reached", command);
        }
    }

    /* The timeout takes a second, and the sweep of all clients another one. */
    redisContext *idler = scene_connect(&scene);
    EXPECT(scene.admins[0], "+OK", "CONFIG SET timeout 1");
    struct pollfd end = {.fd = idler->fd, .events = POLLIN};
    for (int i = 0; i < 22 || poll(&end, 1, 0) == 0; i++) {
        server_sleep_ms(100); /* pacing */
        EXPECT(scene.admins[0], "+PONG", "PING");
        EXPECT(observer, "+PONG", "PING");
    }
    EXPECT(scene.admins[0], "+OK", "CONFIG SET timeout 0");
    for (int i = 0; i < ROWS; i++) {
        if (rows[i].trait == CANCELS) {
            eventually((send_numbered(observer, "EXISTS {a}after-own#", i),
                        strcmp(client_read(observer).bytes, ":1") == 0));
        } else if (rows[i].trait != IS_BRIEF) {
            expect_numbered(observer, ":0", "EXISTS {a}after-own#", i);
            expect_numbered(observer, ":0", "EXISTS {a}after-other#", i);
        }
    }

    ask_all(&scene, "DEBUG PAUSE-LONG-READS 0");
    read_up_to_ping(stayers, ROWS, rows);
    for (int i = 0; i < ROWS; i++) {
        const char *wanted = holds_target(i) ? ":2" : ":1";
        eventually_msg((send_numbered(observer, "EXISTS {a}after-own# {a}after-other#", i),
                        strcmp(client_read(observer).bytes, wanted) == 0),
                       "%s: a write was dropped", rows[i].command);
        if (holds_target(i)) {
            ck_assert_ptr_nonnull(strstr(client_read(poppers[i]).bytes, "[{d}target"));
            expect_numbered(observer, "1", "ZSCORE {d}target# newcomer", i);
            expect_numbered(observer, ":10000", "ZCARD {d}target#", ROWS + i);
            redisFree(poppers[i]);
        }
        redisFree(stayers[i]);
    }
    redisFree(idler);
    redisFree(observer);
    scene_stop(&scene);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("long_commands");
    TCase *tcase = tcase_create("long_commands");
    const int first = server_is_sanitized() ? 1 : 0;
    tcase_set_timeout(tcase, SERVER_PATIENCE_SECONDS);
    tcase_add_test(tcase, the_table_has_every_command_that_can_pause);
    tcase_add_loop_test(tcase, a_crowd_evicts_nothing_and_stays_within_the_bound, first,
                        UNIT_COUNT(layouts));
    tcase_add_loop_test(tcase, unread_replies_stay_within_the_bound, first, UNIT_COUNT(layouts));
    tcase_add_loop_test(tcase, a_long_command_is_neither_idle_nor_an_outage, first,
                        UNIT_COUNT(layouts));
    tcase_add_loop_test(tcase, unread_pipelines_stay_within_the_bound, first, UNIT_COUNT(layouts));
    tcase_add_loop_test(tcase, a_search_times_out_while_it_waits_for_memory, first,
                        UNIT_COUNT(layouts));
    tcase_add_loop_test(tcase, clients_that_send_before_they_read_evict_nothing, first,
                        UNIT_COUNT(layouts));
    if (!server_is_sanitized()) { /* It reads the allocator's statistics. */
        tcase_add_test(tcase, a_stalled_pipeline_does_not_block_the_others);
    }
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
