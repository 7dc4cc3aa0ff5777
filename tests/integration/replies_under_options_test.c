/* Each request gets exactly one reply, in its place, while options change. */
#include "tests/integration/nodes.h"
#include "tests/integration/tracking.h"

#define LINE_BYTES 256
#define UNKNOWN "-NOQUORUM 2 nodes did not acknowledge the write in time"
#define SHORT_WAIT "--write-quorum-timeout 5"
/* Released versions take more options than this. A smaller count means that the test is broken. */
#define CHANGED_OPTIONS_MIN 170

/* ---- clients with a pipeline ---- */

/* A request, and the starts of the replies that it may get. NULL: it gets no reply. */
struct step {
    const char *request;
    const char *replies;
};

/* A reply that shows data may become an error, for want of a quorum or of replicas. */
#define OR_REFUSED "|-NOQUORUM |-NOREPLICAS "

static const struct step data_steps[] = {
    {"INCR {a}count", ":" OR_REFUSED},
    {"GET {b}missing", "nil" OR_REFUSED},
    {"EXISTS {c}1 {c}2", ":0" OR_REFUSED},
    {"CLIENT REPLY SKIP", NULL},
    {"INCR {b}count", NULL},
    {"KEYS {b}missing*", "[]" OR_REFUSED},
    {"MULTI", "+OK"},
    {"GET {a}count", "+QUEUED"},
    {"DBSIZE", "+QUEUED"},
    {"EXEC", "[" OR_REFUSED},
    {"EVAL return(7) 0", ":7" OR_REFUSED},
    {"CONFIG GET databases", "[databases "},
    {"RPUSH {d} x", ":" OR_REFUSED},
    {"BLPOP {d} 0.001", "[{d} x]|nil" OR_REFUSED},
    {"PUBLISH news hello", ":"},
    {"CLIENT REPLY OFF", NULL},
    {"GET {a}count", NULL},
    {"CLIENT REPLY ON", "+OK"},
    {NULL, NULL},
};

static const struct step subscriber_steps[] = {
    {"PING", "[pong ]|+PONG"},
    {"SUBSCRIBE other", "[subscribe other :2]"},
    {"UNSUBSCRIBE other", "[unsubscribe other :1]"},
    {NULL, NULL},
};

static const struct step monitor_steps[] = {{"PING", "+PONG"}, {NULL, NULL}};

static const struct kind {
    const char *setup[3];
    const struct step *steps;
} kinds[] = {
    {{"PING"}, data_steps},
    {{"HELLO 3", "SUBSCRIBE news"}, data_steps},
    {{"HELLO 3", "CLIENT TRACKING on"}, data_steps},
    {{"HELLO 3", "CLIENT TRACKING on BCAST"}, data_steps},
    {{"SUBSCRIBE news"}, subscriber_steps},
    {{"HELLO 3", "SUBSCRIBE news"}, subscriber_steps},
    {{"MONITOR"}, monitor_steps},
};

struct load {
    struct server server;
    redisContext *admin;
    redisContext *clients[UNIT_COUNT(kinds)];
    FILE *inputs[UNIT_COUNT(kinds)];
    unsigned round;
};

static void load_connect(struct load *load) {
    load->admin = server_connect(&load->server);
    for (size_t i = 0; i < UNIT_COUNT(kinds); i++) {
        load->clients[i] = server_connect(&load->server);
        for (const char *const *setup = kinds[i].setup; *setup != NULL; setup++) {
            ck_assert_int_ne(client_ask(load->clients[i], *setup).bytes[0], '-');
        }
        load->inputs[i] = fdopen(dup(load->clients[i]->fd), "r");
        ck_assert_ptr_nonnull(load->inputs[i]);
    }
}

static void load_end(struct load *load) {
    for (size_t i = 0; i < UNIT_COUNT(kinds); i++) {
        ck_assert_int_eq(fclose(load->inputs[i]), 0);
        redisFree(load->clients[i]);
    }
    redisFree(load->admin);
    server_kill(&load->server);
    server_remove_folder(load->server.folder);
}

static void text_add(struct reply_text *text, const char *part) {
    reply_text_append(text, part, strlen(part));
}

/* Reads one line without its end. */
static void read_line(FILE *input, char line[LINE_BYTES]) {
    while (fgets(line, LINE_BYTES, input) == NULL) {
        ck_assert_msg(!feof(input) && errno == EINTR, "a reply is missing");
        clearerr(input);
    }
    line[strcspn(line, "\r")] = '\0';
}

/* As client_read_into(), but buffered, and with one form for all aggregates. No value of the load
 * has a line break. */
static void read_value(FILE *input, struct reply_text *text) { // NOLINT(misc-no-recursion)
    char line[LINE_BYTES];
    read_line(input, line);
    const long count = strtol(line + 1, NULL, 10);
    if (line[0] == '_' || (strchr("$*", line[0]) != NULL && count < 0)) {
        text_add(text, "nil");
    } else if (strchr("*%>", line[0]) != NULL) {
        text_add(text, "[");
        for (long i = 0; i < (line[0] == '%' ? 2 * count : count); i++) {
            text_add(text, i == 0 ? "" : " ");
            read_value(input, text);
        }
        text_add(text, "]");
    } else {
        if (line[0] == '$') {
            read_line(input, line);
        }
        text_add(text, line);
    }
}

/* Whether the text begins with one of the starts, which have "|" between them. */
static bool starts_with_one(const char *text, const char *starts) {
    for (size_t length = 0; *starts != '\0'; starts += length + (starts[length] == '|')) {
        length = strcspn(starts, "|");
        if (strncmp(text, starts, length) == 0) {
            return true;
        }
    }
    return false;
}

/* The next reply must have one of the starts. Messages, invalidations and lines of MONITOR are
 * skipped. */
static void expect_reply(FILE *input, const struct step *step, const char *change) {
    struct reply_text text;
    do {
        text.length = 0;
        read_value(input, &text);
    } while (starts_with_one(text.bytes, "[message news |[invalidate |+1|+2"));
    if (!starts_with_one(text.bytes, step->replies)) {
        ck_abort_msg("%s: %s got '%s'", change, step->request, text.bytes);
    }
}

/* Each client sends its steps twice, and a numbered PING behind them. */
static void load_send(struct load *load) {
    char last[LINE_BYTES];
    (void)snprintf(last, sizeof(last), "PING round-%u\r\n", ++load->round);
    for (size_t i = 0; i < UNIT_COUNT(kinds); i++) {
        struct reply_text text = {.length = 0};
        for (int turn = 0; turn < 2; turn++) {
            for (const struct step *step = kinds[i].steps; step->request != NULL; step++) {
                text_add(&text, step->request);
                text_add(&text, "\r\n");
            }
        }
        text_add(&text, last);
        ck_assert_int_eq(send(load->clients[i]->fd, text.bytes, text.length, 0),
                         (ssize_t)text.length);
    }
}

static void load_expect(const struct load *load, const char *change) {
    char last[LINE_BYTES];
    (void)snprintf(last, sizeof(last), "round-%u|[pong round-%u]", load->round, load->round);
    for (size_t i = 0; i < UNIT_COUNT(kinds); i++) {
        for (int turn = 0; turn < 2; turn++) {
            for (const struct step *step = kinds[i].steps; step->request != NULL; step++) {
                if (step->replies != NULL) {
                    expect_reply(load->inputs[i], step, change);
                }
            }
        }
        expect_reply(load->inputs[i], &(struct step){"the last PING", last}, change);
    }
}

/* ---- each option ---- */

struct setting {
    const char *name;
    const char *value;
};

static void setting_send(redisContext *admin, struct setting setting) {
    int is_sent = 0;
    ck_assert_int_eq(redisAppendCommand(admin, "CONFIG SET %s %s", setting.name, setting.value), 0);
    while (is_sent == 0) {
        ck_assert_int_eq(redisBufferWrite(admin, &is_sent), REDIS_OK);
    }
}

static struct reply_text setting_ask(redisContext *admin, struct setting setting) {
    setting_send(admin, setting);
    return client_read(admin);
}

/* The server is paused while the requests arrive. So it changes the option in the middle of the
 * pipelines, and a message follows at once. Returns whether it took the value. */
static bool set_under_load(struct load *load, struct setting setting) {
    server_pause(&load->server);
    load_send(load);
    setting_send(load->admin, setting);
    client_send(load->admin, "PUBLISH news hello");
    server_resume(&load->server);
    load_expect(load, setting.name);
    const bool is_taken = client_read(load->admin).bytes[0] == '+';
    ck_assert_int_eq(client_read(load->admin).bytes[0], ':');
    return is_taken;
}

/* Writes values that the option may take, with ", " between them. The list of an enumeration comes
 * from the server's error. */
static void guess_values(redisContext *admin, struct setting now, char values[LINE_BYTES]) {
    static const struct setting known[] = {
        {"save", "900 1"},
        {"notify-keyspace-events", "KEA"},
        {"client-output-buffer-limit", "normal 1gb 0 0"},
        {"latency-tracking-info-percentiles", "75"},
    };
    const char *end = strrchr(now.name, '-');
    char *rest = NULL;
    const long long number = strtoll(now.value, &rest, 10);
    for (size_t i = 0; i < UNIT_COUNT(known); i++) {
        if (strcmp(known[i].name, now.name) == 0) {
            (void)snprintf(values, LINE_BYTES, "%s", known[i].value);
            return;
        }
    }
    if (strcmp(end == NULL ? now.name : end + 1, "port") == 0) {
        (void)snprintf(values, LINE_BYTES, "%d", server_free_port());
    } else if (rest != now.value && number == 0) {
        /* A limit of 1 byte or 1 second would close connections. */
        const bool is_count = strstr(now.name, "-to-write") != NULL;
        (void)snprintf(values, LINE_BYTES, "%s", is_count ? "1" : "1000000000, 3");
    } else if (rest != now.value) {
        (void)snprintf(values, LINE_BYTES, "%lld, %lld", number + 1, number - 1);
    } else {
        const struct reply_text error = setting_ask(admin, (struct setting){now.name, "127.0.0.1"});
        const char *list = strstr(error.bytes, "following: ");
        (void)snprintf(values, LINE_BYTES, "%.200s",
                       list != NULL            ? list + strlen("following: ")
                       : error.bytes[0] == '+' ? "127.0.0.1"
                                               : "yes, no");
        ck_assert_str_eq(setting_ask(admin, now).bytes, "+OK");
    }
}

/* Gives the option another value under load, and then the old one. Returns whether the server took
 * another value. */
static bool change_under_load(struct load *load, struct setting now) {
    char values[LINE_BYTES];
    bool has_changed = false;
    guess_values(load->admin, now, values);
    char *rest = NULL;
    for (char *value = strtok_r(values, ",", &rest); value != NULL && !has_changed;
         value = strtok_r(NULL, ",", &rest)) {
        value += value[0] == ' ';
        has_changed = strcmp(value, now.value) != 0 &&
                      set_under_load(load, (struct setting){now.name, value});
    }
    ck_assert_msg(set_under_load(load, now), "%s does not take its old value", now.name);
    return has_changed;
}

static void change_all_options(struct load *load) {
    redisContext *asker = server_connect(&load->server);
    redisReply *options = redisCommand(asker, "CONFIG GET *");
    ck_assert_ptr_nonnull(options);
    load_connect(load);
    size_t changed_count = 0;
    for (size_t i = 0; i < options->elements; i += 2) {
        const struct setting now = {options->element[i]->str, options->element[i + 1]->str};
        if (setting_ask(load->admin, now).bytes[0] == '+') {
            changed_count += change_under_load(load, now);
        }
    }
    ck_assert_uint_ge(changed_count, CHANGED_OPTIONS_MIN);
    freeReplyObject(options);
    redisFree(asker);
    load_end(load);
}

/* The server with several workers is in a cluster, whose options then have an effect. */
START_TEST(every_option_changes_under_pipelines) {
    struct load load = {.round = 0};
    load.server = server_start(server_worker_options[_i], SHORT_WAIT,
                               _i == 0 ? NULL : "--cluster-enabled yes", NULL);
    if (_i != 0) {
        node_expect_soon(&load.server, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
        node_expect_soon(&load.server, "+OK", "SET ready 1");
    }
    change_all_options(&load);
}
END_TEST

/* ---- output that waits for the socket ---- */

#define LARGE_COUNT 12

/* Connects a client that has asked for more than its socket takes, and reads nothing. */
static redisContext *connect_slow(const struct server *server, redisContext *admin) {
    redisContext *client = server_connect(server);
    EXPECT(admin, ":1000000", "SETRANGE large 999999 x");
    EXPECT_PART(client, "proto :3", "HELLO 3");
    EXPECT(client, ">[subscribe news :1]", "SUBSCRIBE news");
    for (int i = 0; i < LARGE_COUNT; i++) {
        client_send(client, "GET large");
    }
    client_send(client, "SET asked 1");
    expect_soon(admin, "1", "GET asked");
    return client;
}

/* The quorum is 2 now, and out of reach. Only later requests fail for that. */
static void expect_earlier_replies(redisContext *client) {
    client_send(client, "INCR count");
    client_send(client, "PING");
    for (int i = 0; i < LARGE_COUNT; i++) {
        ck_assert_uint_eq(client_read(client).length, SERVER_REPLY_TEXT_BYTES - 1);
    }
    EXPECT_NEXT(client, "+OK");
    ck_assert_ptr_nonnull(strstr(client_read(client).bytes, UNKNOWN));
    EXPECT_NEXT(client, "+PONG");
    redisFree(client);
}

START_TEST(a_message_that_is_dropped_takes_no_earlier_reply_along) {
    struct server server = server_start(server_worker_options[_i], SHORT_WAIT, NULL);
    redisContext *admin = server_connect(&server);
    redisContext *client = connect_slow(&server, admin);
    EXPECT(admin, "+OK", "CONFIG SET write-quorum 2");
    EXPECT(admin, ":1", "PUBLISH news hello");
    expect_info(admin, "quorum_messages_lost", 1);
    expect_earlier_replies(client);
    redisFree(admin);
    server_stop(&server);
}
END_TEST

static void write_file(const char *path, int quorum) {
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_gt(fprintf(file, "write-quorum %d\n", quorum), 0);
    ck_assert_int_eq(fclose(file), 0);
}

START_TEST(a_reload_that_sets_a_quorum_keeps_earlier_replies) {
    char folder[UNIT_FOLDER_BYTES];
    char path[UNIT_FOLDER_BYTES + 8];
    char include[LINE_BYTES];
    unit_folder_make(folder);
    (void)snprintf(path, sizeof(path), "%s/conf", folder);
    (void)snprintf(include, sizeof(include), "--include %s", path);
    write_file(path, 1);
    struct server server = server_start(server_worker_options[_i], SHORT_WAIT, include, NULL);
    redisContext *admin = server_connect(&server);
    redisContext *client = connect_slow(&server, admin);
    write_file(path, 2);
    ck_assert_int_eq(kill(server.pid, SIGHUP), 0);
    expect_soon(admin, "[write-quorum 2]", "CONFIG GET write-quorum");
    expect_earlier_replies(client);
    redisFree(admin);
    server_stop(&server);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(folder), 0);
}
END_TEST

/* ---- a connection's own changes ---- */

static void send_text(const redisContext *client, const char *text) {
    ck_assert_int_eq(send(client->fd, text, strlen(text), 0), (ssize_t)strlen(text));
}

START_TEST(a_quorum_that_is_set_inside_exec_holds_its_later_writes) {
    struct server server = server_start(server_worker_options[_i], SHORT_WAIT, NULL);
    redisContext *client = server_connect(&server);
    send_text(client, "INCR a\r\nMULTI\r\nCLIENT QUORUM WRITE 2\r\nINCR a\r\nEXEC\r\nRESET\r\n"
                      "MULTI\r\nCONFIG SET write-quorum 2\r\nEXEC\r\nPING\r\n");
    static const char *const replies[] = {":1",     "+OK", "+QUEUED", "+QUEUED",         UNKNOWN,
                                          "+RESET", "+OK", "+QUEUED", "[+OK]|-NOQUORUM", "+PONG"};
    for (size_t i = 0; i < UNIT_COUNT(replies); i++) {
        const struct reply_text reply = client_read(client);
        ck_assert_msg(starts_with_one(reply.bytes, replies[i]), "%zu: %s", i, reply.bytes);
    }
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* Under CLIENT REPLY OFF the confirmation travels with the messages. */
START_TEST(a_silent_subscriber_gets_its_confirmation_without_a_quorum) {
    struct server server =
        server_start(server_worker_options[_i], SHORT_WAIT, "--write-quorum 2", NULL);
    redisContext *client = server_connect(&server);
    EXPECT_PART(client, UNKNOWN, "INCR a");
    EXPECT_PART(client, "proto :3", "HELLO 3");
    send_text(client, "CLIENT REPLY OFF\r\nSUBSCRIBE news\r\nCLIENT REPLY ON\r\n");
    EXPECT_NEXT(client, ">[subscribe news :1]");
    EXPECT_NEXT(client, "+OK");
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* BLPOP and the write arrive together, so the invalidation comes while BLPOP begins to wait. */
START_TEST(a_command_that_has_just_blocked_takes_no_invalidation_along) {
    struct server server = server_start(server_worker_options[_i], SHORT_WAIT, NULL);
    redisContext *reader = tracking_connect(&server, "CLIENT TRACKING on BCAST");
    redisContext *writer = server_connect(&server);
    EXPECT(writer, "+OK", "CONFIG SET write-quorum 2");
    server_pause(&server);
    client_send(reader, "BLPOP list 0");
    client_send(writer, "SET key 1");
    server_resume(&server);
    EXPECT_NEXT(reader, ">[invalidate [key]]");
    redisFree(writer);
    redisFree(reader);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        a_message_that_is_dropped_takes_no_earlier_reply_along,
        a_reload_that_sets_a_quorum_keeps_earlier_replies,
        a_quorum_that_is_set_inside_exec_holds_its_later_writes,
        a_silent_subscriber_gets_its_confirmation_without_a_quorum,
        a_command_that_has_just_blocked_takes_no_invalidation_along,
        every_option_changes_under_pipelines,
    };
    return unit_run(server_suite("replies_under_options", tests, UNIT_COUNT(tests)));
}
