/* /metrics by HTTP: its figures, who may ask, and that a scrape waits for no worker. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* unshare */
#endif

#include "tests/integration/networks.h"
#include "tests/integration/process.h"
#include "tests/integration/tls.h"

#include <math.h>
#include <sysexits.h>

#define RESPONSE_BYTES_MAX ((size_t)256 * 1024)
/* As the server has them. */
#define CONNECTIONS_MAX 64
#define HEAD_BYTES_MAX (16 * 1024)

#define REQUEST(headers) "GET /metrics HTTP/1.1\r\nHost: localhost\r\n" headers "\r\n"
#define LOGIN(base64) REQUEST("Authorization: Basic " base64 "\r\n")
#define HEALTH(check) "GET /health/" check " HTTP/1.0\r\n\r\n"
#define AS_DEFAULT LOGIN("ZGVmYXVsdDpzZWNyZXQ=") /* default:secret */
#define AS_NOBODY LOGIN("OnNlY3JldA==")          /* :secret */
#define AS_WATCHER LOGIN("d2F0Y2hlcjpleWVz")     /* watcher:eyes */

/* The last response. */
static char response[RESPONSE_BYTES_MAX];

struct watched {
    struct server server;
    int port; /* metrics-port */
    redisContext *client;
};

static struct watched watched_start(int loop, const char *options) {
    struct watched watched = {.port = server_free_port()};
    watched.server =
        server_start(server_worker_options[loop],
                     tls_format("--metrics-port %d", watched.port).text, options, NULL);
    watched.client = server_connect(&watched.server);
    EXPECT(watched.client, "+PONG", "PING");
    return watched;
}

static void watched_stop(struct watched *watched) {
    redisFree(watched->client);
    server_stop(&watched->server);
}

static redisContext *connect_to(int port) {
    return server_connect(&(struct server){.port = port});
}

static void send_text(const redisContext *client, const char *text) {
    ck_assert_int_eq(send(client->fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

/* Sends the text and reads to the end of the connection. Returns the status, or 0 without one. */
static long exchange(const redisContext *client, const char *text) {
    send_text(client, text);
    size_t length = 0;
    for (ssize_t got = 1; got > 0 || (got < 0 && errno == EINTR);) {
        got = recv(client->fd, response + length, sizeof(response) - 1 - length, 0);
        ck_assert_msg(got >= 0 || errno != EAGAIN, "the connection does not end");
        length += got > 0 ? (size_t)got : 0;
    }
    response[length] = '\0';
    return strncmp(response, "HTTP/1.1 ", 9) == 0 ? strtol(response + 9, NULL, 10) : 0;
}

static long ask(int port, const char *text) {
    redisContext *client = connect_to(port);
    const long status = exchange(client, text);
    redisFree(client);
    return status;
}

/* The value of a sample of the last response; NAN if there is none. */
static double value_of(const char *sample) {
    const struct tls_text begin = tls_format("\n%s ", sample);
    const char *found = strstr(response, begin.text);
    return found == NULL ? NAN : strtod(found + strlen(begin.text), NULL);
}

/* On a busy machine a worker may miss a survey, so figures are asked for until they are there. */
static void scrape_until(int port, const char *request, const char *part) {
    for (struct patience patience = PATIENCE_WITH(.interval_ms = 50);;) {
        ck_assert_int_eq(ask(port, request), 200);
        if (strstr(response, part) != NULL) {
            return;
        }
        patience_wait(&patience, "the metrics never have %s", part);
    }
}

static void expect_sample(int port, const char *line) {
    scrape_until(port, REQUEST(""), tls_format("\n%s\n", line).text);
}

static double number_in(const struct reply_text *info, const char *field) {
    const char *found = strstr(info->bytes, field);
    ck_assert_msg(found != NULL, "INFO has no %s", field);
    return strtod(found + strlen(field), NULL);
}

static void repeat(redisContext *client, int count, const char *format) {
    for (int i = 0; i < count; i++) {
        redisAppendCommand(client, format, i);
    }
    for (int i = 0; i < count; i++) {
        void *reply = NULL;
        ck_assert_int_eq(redisGetReply(client, &reply), REDIS_OK);
        freeReplyObject(reply);
    }
}

/* ---- figures ---- */

START_TEST(figures_are_sums_over_all_workers) {
    struct watched watched = watched_start(_i, NULL);
    expect_sample(watched.port, "redis_db_keys{db=\"db0\"} 0");
    redisContext *other = server_connect(&watched.server);
    repeat(watched.client, 9000, "SET key:%d value"); /* More tables than one step looks at. */
    EXPECT(other, "+OK", "SELECT 3");
    repeat(other, 40, "SET key:%d value EX 100000");
    repeat(other, 50, "GET key:%d");
    repeat(other, 2, "LPUSH key:%d x");
    repeat(watched.client, 3, "LPUSH key:%d x");
    expect_sample(watched.port, "redis_db_keys{db=\"db0\"} 9000");
    expect_sample(watched.port, "redis_db_keys{db=\"db3\"} 40");
    expect_sample(watched.port, "redis_db_keys_expiring{db=\"db3\"} 40");
    expect_sample(watched.port, "redis_commands_total{cmd=\"set\"} 9040");
    expect_sample(watched.port, "redis_keyspace_hits_total 40");
    expect_sample(watched.port, "redis_keyspace_misses_total 10");
    expect_sample(watched.port, "redis_errors_total{err=\"WRONGTYPE\"} 5");
    expect_sample(watched.port, "redis_commands_failed_calls_total{cmd=\"lpush\"} 5");
    ck_assert(fabs(value_of("redis_db_avg_ttl_seconds{db=\"db3\"}") - 100000) < 10000);
    ck_assert(value_of("redis_commands_latencies_usec_bucket{cmd=\"set\",le=\"+Inf\"}") ==
              value_of("redis_commands_latencies_usec_count{cmd=\"set\"}"));

    /* Without the clients, the overhead is that of the start and of the tables. */
    for (double in_info = NAN;
         value_of("redis_memory_used_overhead_bytes") - value_of("redis_mem_clients_normal") !=
         in_info;) {
        const struct reply_text memory = client_ask(watched.client, "INFO memory");
        in_info =
            number_in(&memory, "used_memory_overhead:") - number_in(&memory, "mem_clients_normal:");
        expect_sample(watched.port, "redis_up 1");
    }
    redisFree(other);
    watched_stop(&watched);
}
END_TEST

START_TEST(a_large_buffer_is_found_among_more_clients_than_one_step_looks_at) {
    struct watched watched = watched_start(_i, NULL);
    redisContext *clients[420];
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        clients[i] = server_connect(&watched.server);
    }
    char line[60000];
    memset(line, 'x', sizeof(line) - 1);
    line[sizeof(line) - 1] = '\0';
    send_text(clients[UNIT_COUNT(clients) - 1], line);
    do {
        expect_sample(watched.port, "redis_connected_clients 421");
    } while (value_of("redis_client_recent_max_input_buffer_bytes") < (double)strlen(line));
    for (size_t i = 0; i < UNIT_COUNT(clients); i++) {
        redisFree(clients[i]);
    }
    watched_stop(&watched);
}
END_TEST

START_TEST(waits_are_told_by_cause_and_by_command) {
    struct watched watched = watched_start(_i, NULL);
    redisContext *writer = server_connect(&watched.server);
    EXPECT(watched.client, "+OK", "CLIENT PAUSE 1000000 WRITE");
    client_send(writer, "SET a 1");
    expect_sample(watched.port, "redis_blocked_clients 1");
    server_sleep_ms(20);
    EXPECT(watched.client, "+OK", "CLIENT UNPAUSE");
    EXPECT_NEXT(writer, "+OK");
    expect_sample(watched.port, "tarn_wait_seconds_count{cause=\"pause\"} 1");
    const double seconds = value_of("tarn_wait_seconds_sum{cause=\"pause\"}");
    ck_assert(seconds > 0);
    ck_assert(seconds == value_of("tarn_command_wait_seconds_total{cmd=\"set\",cause=\"pause\"}"));
    redisFree(writer);
    watched_stop(&watched);
}
END_TEST

/* ---- no pause ---- */

/* Returns the number of stops, as a survey has it that began after this call. */
static double scrape_stops(const struct watched *watched, int *echoes) {
    EXPECT(watched->client, "x", "ECHO x");
    expect_sample(watched->port,
                  tls_format("redis_commands_total{cmd=\"echo\"} %d", ++*echoes).text);
    return value_of("tarn_stops_total");
}

START_TEST(scrapes_cause_no_stop_where_info_does) {
    struct watched watched = watched_start(1, "--save \"\"");
    int echoes = 0;
    double stops = scrape_stops(&watched, &echoes);
    /* The last stops of the start may come late, so the row of quiet scrapes may begin anew. */
    for (int quiet = 0; quiet < 10;) {
        const double before = stops;
        stops = scrape_stops(&watched, &echoes);
        quiet = stops == before ? quiet + 1 : 0;
        ck_assert_int_lt(echoes, 60);
    }
    EXPECT_PART(watched.client, "tarn_stops:", "INFO stats");
    ck_assert(scrape_stops(&watched, &echoes) > stops);
    watched_stop(&watched);
}
END_TEST

static int silent_workers(void) {
    int count = 0;
    for (int i = 0; i < value_of("tarn_workers"); i++) {
        count += value_of(tls_format("tarn_worker_silent_seconds{worker=\"%d\"}", i).text) > 0;
    }
    return count;
}

static void scrape_until_silent(const struct watched *watched, int min, int max) {
    do {
        expect_sample(watched->port, "redis_up 1");
    } while (silent_workers() < min || silent_workers() > max);
}

START_TEST(the_last_figures_are_served_while_a_script_holds_all_workers) {
    struct watched watched =
        watched_start(_i, "--busy-reply-threshold 10 --metrics-allow 127.0.0.1");
    redisContext *runner = server_connect(&watched.server);
    EXPECT(runner, "+OK", "SET a 1");
    expect_sample(watched.port, "redis_db_keys{db=\"db0\"} 1");
    const int workers = (int)value_of("tarn_workers");
    client_send(runner, "EVAL while(true)do--\nend 0");
    server_expect_log(&watched.server, "A script runs for");
    scrape_until_silent(&watched, workers, workers);
    ck_assert(value_of("redis_db_keys{db=\"db0\"}") == 1);
    ck_assert(value_of("tarn_figures_age_seconds") > 0);
    ck_assert_int_eq(ask(watched.server.port, REQUEST("")), 200);
    EXPECT(watched.client, "+OK", "SCRIPT KILL");
    ck_assert_ptr_nonnull(strstr(client_read(runner).bytes, "killed"));
    scrape_until_silent(&watched, 0, 0);
    redisFree(runner);
    watched_stop(&watched);
}
END_TEST

START_TEST(the_other_workers_report_while_a_script_holds_one) {
    struct watched watched = watched_start(1, "--busy-reply-threshold 1000000");
    /* A stop of the start would wait for the script, and hold all workers. */
    server_expect_log(&watched.server, "Ready to accept connections");
    redisContext *runner = server_connect(&watched.server); /* The workers take turns. */
    EXPECT(runner, "+PONG", "PING");
    expect_sample(watched.port, "redis_connected_clients 2");
    client_send(runner, "EVAL while(true)do--\nend 0");
    do {
        scrape_until_silent(&watched, 1, 2);
        EXPECT(watched.client, "x", "ECHO x");
        scrape_until(watched.port, REQUEST(""), "redis_commands_total{cmd=\"echo\"}");
    } while (strcmp(client_ask(watched.client, "SCRIPT KILL").bytes, "+OK") != 0);
    ck_assert_ptr_nonnull(strstr(client_read(runner).bytes, "killed"));
    redisFree(runner);
    watched_stop(&watched);
}
END_TEST

/* The survey waits for the worker of the first script. Meanwhile a second script takes a worker
 * that has answered, and that the survey may ask for the node's state. */
START_TEST(a_script_that_begins_during_a_survey_holds_up_no_later_survey) {
    struct watched watched = watched_start(1, "--busy-reply-threshold 1000000");
    server_expect_log(&watched.server, "Ready to accept connections");
    redisContext *runners[2];
    for (size_t i = 0; i < UNIT_COUNT(runners); i++) {
        runners[i] = server_connect(&watched.server);
        EXPECT(runners[i], "+PONG", "PING");
    }
    redisContext *scraper = connect_to(watched.port);
    client_send(runners[0], "EVAL while(true)do--\nend 0");
    server_sleep_ms(100);
    send_text(scraper, REQUEST(""));
    server_sleep_ms(200);
    client_send(runners[1], "EVAL while(true)do--\nend 0");
    ck_assert_int_eq(exchange(scraper, ""), 200);
    EXPECT(watched.client, "x", "ECHO x");
    expect_sample(watched.port, "redis_commands_total{cmd=\"echo\"} 1");
    server_kill(&watched.server);
    server_remove_folder(watched.server.folder);
    redisFree(runners[0]);
    redisFree(runners[1]);
    redisFree(scraper);
    redisFree(watched.client);
}
END_TEST

/* Keys "0000" and so on, with empty strings. A checksum of 0 is not checked. */
static void write_rdb(const char *folder, int keys) {
    FILE *file = fopen(tls_format("%s/dump.rdb", folder).text, "w");
    ck_assert_ptr_nonnull(file);
    fputs("REDIS0009", file);
    for (int i = 0; i < keys; i++) {
        fprintf(file, "%c%c%04d%c", 0, 4, i, 0);
    }
    fwrite("\xff\0\0\0\0\0\0\0\0", 1, 9, file);
    fclose(file);
}

START_TEST(a_node_that_loads_is_scraped_and_ends_in_order) {
    struct server server = {.port = server_free_port()};
    const int port = server_free_port();
    unit_folder_make(server.folder);
    write_rdb(server.folder, 9000);
    file_write(server.folder, "server.log", "");
    server_launch_in_place(&server, server_worker_options[_i], "--key-load-delay 50000",
                           tls_format("--metrics-port %d", port).text, NULL);
    server_expect_log(&server, "Serving HTTP");
    expect_sample(port, "redis_loading_dump_file 1");
    ck_assert_int_eq(ask(port, HEALTH("alive")), 200);
    ck_assert_int_eq(ask(port, HEALTH("ready")), 503);
    ck_assert_int_eq(ask(port, HEALTH("primary")), 503);
    redisContext *client = server_connect(&server);
    EXPECT(client, "+OK", "CONFIG SET key-load-delay 0");
    expect_sample(port, "redis_loading_dump_file 0");
    expect_sample(port, "redis_db_keys{db=\"db0\"} 9000");
    server_expect_log(&server, "Ready to accept connections");
    redisContext *scraper = connect_to(port);
    send_text(scraper, REQUEST(""));
    server_stop(&server);
    redisFree(scraper);
    redisFree(client);
}
END_TEST

/* ---- who may ask ---- */

START_TEST(a_scraper_logs_in_as_a_user_who_may_run_info) {
    struct watched watched = watched_start(_i, NULL);
    EXPECT(watched.client, "+OK", "CONFIG SET requirepass secret");
    ck_assert_int_eq(ask(watched.port, REQUEST("")), 401);
    ck_assert_ptr_nonnull(strstr(response, "\r\nWWW-Authenticate: Basic "));
    ck_assert_int_eq(ask(watched.port, AS_DEFAULT), 200);
    ck_assert_int_eq(ask(watched.port, AS_NOBODY), 200);
    ck_assert_int_eq(ask(watched.port, AS_WATCHER), 401);
    ck_assert_int_eq(ask(watched.port, LOGIN("ZGVmYXVsdDpzZWNyZQ==")), 401); /* default:secre */
    ck_assert_int_eq(ask(watched.port, REQUEST("Authorization: Bearer secret\r\n")), 401);
    scrape_until(watched.port, AS_DEFAULT, "\nredis_acl_access_denied_auth_total 3\n");
    EXPECT_PART(watched.client, "object HTTP username watcher", "ACL LOG");

    EXPECT(watched.client, "+OK", "ACL SETUSER watcher on >eyes +@all -info");
    ck_assert_int_eq(ask(watched.port, AS_WATCHER), 401);
    ck_assert_ptr_nonnull(strstr(response, "may not run INFO"));
    EXPECT(watched.client, "+OK", "ACL SETUSER watcher -@all +info");
    ck_assert_int_eq(ask(watched.port, AS_WATCHER), 200);
    EXPECT(watched.client, "+OK", "ACL SETUSER watcher off");
    ck_assert_int_eq(ask(watched.port, AS_WATCHER), 401);
    EXPECT(watched.client, "+OK", "ACL SETUSER watcher on");
    EXPECT(watched.client, ":1", "ACL DELUSER watcher");
    ck_assert_int_eq(ask(watched.port, AS_WATCHER), 401);
    watched_stop(&watched);
}
END_TEST

/* Keeps the key hot until a response to the request has it. */
static void heat_until_listed(const struct watched *watched, const char *request) {
    do {
        repeat(watched->client, 500, "GET private\"\n\\\xff\xc3\xa9");
        ck_assert_int_eq(ask(watched->port, request), 200);
    } while (strstr(response, "tarn_hot_key_share{") == NULL);
}

START_TEST(no_label_has_the_name_of_a_key_or_an_index) {
    struct watched watched = watched_start(_i, NULL);
    EXPECT(watched.client, "+OK", "ACL SETUSER watcher on >eyes +@all ~*");
    EXPECT_PART(watched.client, "no such index", "FT.SEARCH private-index *");
    heat_until_listed(&watched, AS_WATCHER);
    ck_assert_ptr_null(strstr(response, "private"));
    watched_stop(&watched);
}
END_TEST

START_TEST(protected_mode_refuses_the_name_of_a_stranger) {
    static const char *const stranger = "GET /metrics HTTP/1.1\r\nHost: tarn.example:80\r\n\r\n";
    struct watched watched = watched_start(_i, NULL);
    ck_assert_int_eq(ask(watched.port, stranger), 403);
    ck_assert_int_eq(ask(watched.port, "GET /metrics HTTP/1.1\r\nHost: [::1]:80\r\n\r\n"), 200);
    EXPECT(watched.client, "+OK", "CONFIG SET protected-mode no");
    ck_assert_int_eq(ask(watched.port, stranger), 403);
    watched_stop(&watched);
}
END_TEST

static long ask_at(int port, const char *path, const char *host) {
    return ask(port, tls_format("GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, host).text);
}

/* The status of each route under this host name, which must be the same for all. */
static long ask_under(int port, const char *host) {
    static const char *const paths[] = {"/", "/data", "/health/alive", "/metrics"};
    long statuses[UNIT_COUNT(paths)];
    for (size_t i = 0; i < UNIT_COUNT(paths); i++) {
        statuses[i] = ask_at(port, paths[i], host);
        ck_assert_msg((statuses[i] == 403) == (statuses[0] == 403), "%s differs", paths[i]);
    }
    return statuses[0];
}

START_TEST(metrics_hosts_limits_the_names_of_all_routes) {
    static const char *const taken[] = {"tarn.example:80", "TARN.Example.", "a.b.nodes.example",
                                        "localhost",       "10.1.2.3:9",    "[::1]"};
    static const char *const refused[] = {"stranger.example", "tarn.example.stranger.example",
                                          "xtarn.example",    "nodes.example",
                                          "xnodes.example",   "10.1.2.3.stranger.example"};
    struct watched watched = watched_start(_i, "--protected-mode no");
    freeReplyObject(redisCommand(watched.client, "CONFIG SET metrics-hosts %s",
                                 "tarn.example *.nodes.example"));
    for (size_t i = 0; i < UNIT_COUNT(taken); i++) {
        ck_assert_msg(ask_under(watched.port, taken[i]) == 200, "%s is refused", taken[i]);
        ck_assert_msg(ask_under(watched.port, refused[i]) == 403, "%s is taken", refused[i]);
    }
    ck_assert_ptr_nonnull(strstr(response, "is not in the option metrics-hosts"));
    EXPECT(watched.client, "+OK", "CONFIG SET protected-mode yes");
    ck_assert_int_eq(ask_under(watched.port, taken[0]), 200);
    ck_assert_int_eq(ask_under(watched.port, refused[0]), 403);
    EXPECT_PART(watched.client, "is not a host name", "CONFIG SET metrics-hosts tarn.example:80");
    EXPECT_PART(watched.client, "is not a host name", "CONFIG SET metrics-hosts *");
    watched_stop(&watched);
}
END_TEST

START_TEST(a_request_without_a_password_needs_a_known_or_private_name) {
    static const char *const taken[] = {"tarn:9121",     "tarn.shop.svc.cluster.local.",
                                        "tarn.shop.svc", "host.docker.internal",
                                        "10.1.2.3",      "node.example"};
    static const char *const refused[] = {"stranger.example", "tarn.local.example",
                                          "x.notlocal",       "10.1.2.3.example",
                                          "a.node.example",   "localhost.example"};
    static const char *const stranger = "GET /data HTTP/1.1\r\nHost: stranger.example\r\n%s\r\n";
    struct watched watched = watched_start(_i, "--protected-mode no");
    EXPECT(watched.client, "+OK", "CONFIG SET cluster-announce-hostname node.example");
    for (size_t i = 0; i < UNIT_COUNT(taken); i++) {
        ck_assert_msg(ask_under(watched.port, taken[i]) == 200, "%s is refused", taken[i]);
        ck_assert_int_eq(ask_at(watched.port, "/", refused[i]), 403);
        ck_assert_int_eq(ask_at(watched.port, "/data", refused[i]), 403);
        ck_assert_int_eq(ask_at(watched.port, "/metrics", refused[i]), 403);
        ck_assert_int_eq(ask_at(watched.port, "/health/alive", refused[i]), 200);
    }
    EXPECT(watched.client, "+OK", "ACL SETUSER open on nopass +info");
    EXPECT(watched.client, "+OK", "CONFIG SET requirepass secret");
    const char *as_default = "Authorization: Basic ZGVmYXVsdDpzZWNyZXQ=\r\n";
    const char *as_open = "Authorization: Basic b3Blbjp4\r\n";
    ck_assert_int_eq(ask(watched.port, tls_format(stranger, "").text), 401);
    ck_assert_int_eq(ask(watched.port, tls_format(stranger, as_default).text), 200);
    ck_assert_int_eq(ask(watched.port, tls_format(stranger, as_open).text), 403);
    watched_stop(&watched);
}
END_TEST

/* Returns -1 if the connection is refused. */
static long ask_from_outside(int port, const char *text) {
    redisContext *client = redisConnect("10.123.0.1", port);
    const long status = client->err != 0 ? -1 : exchange(client, text);
    redisFree(client);
    return status;
}

START_TEST(bind_and_protected_mode_hold_as_for_clients) {
    const int network = networks_begin();
    if (network < 0) {
        unit_skip("no network of its own is allowed here");
        return;
    }
    networks_ip("addr add 10.123.0.1/32 dev lo");
    struct watched watched = watched_start(_i, "--bind 127.0.0.1");
    ck_assert_int_eq(ask_from_outside(watched.port, REQUEST("")), -1);
    EXPECT(watched.client, "+OK", "CONFIG SET bind *");
    ck_assert_int_eq(ask_from_outside(watched.port, REQUEST("")), 403);
    ck_assert_ptr_nonnull(strstr(response, "only local requests"));
    EXPECT(watched.client, "+OK", "CONFIG SET requirepass secret");
    ck_assert_int_eq(ask_from_outside(watched.port, AS_DEFAULT), 200);
    watched_stop(&watched);
    close(network);
}
END_TEST

static long ask_by_tls(const struct tls_server *server, const char *name, const char *text) {
    struct tls_client *client = tls_connect(server, name);
    const long status = exchange(client->redis, text);
    tls_disconnect(client);
    return status;
}

START_TEST(tls_is_spoken_at_the_same_port_and_needed_if_clients_need_it) {
    struct certificates all = certificates_make();
    const struct tls_server clients = {.port = server_free_port(), .certificates = &all};
    struct watched watched = watched_start(_i, tls_arguments(&all, clients.port, "good").text);
    const struct tls_server metrics = {.port = watched.port, .certificates = &all};
    scrape_until(watched.port, REQUEST(""), "tarn_certificate_expires_in_seconds{use=\"server\"}");
    ck_assert_int_eq(ask_by_tls(&metrics, "good", REQUEST("")), 200);
    EXPECT(watched.client, "+OK", "CONFIG SET port 0 requirepass secret metrics-allow 127.0.0.1");
    ck_assert_int_eq(ask(watched.port, AS_DEFAULT), 403);
    server_expect_log(&watched.server, "Ready to accept connections");
    ck_assert_int_eq(ask(watched.port, HEALTH("primary")), 200);
    ck_assert_int_eq(ask_by_tls(&metrics, "good", HEALTH("primary")), 200);
    ck_assert_int_eq(ask_by_tls(&metrics, "good", REQUEST("")), 401);
    ck_assert_int_eq(ask_by_tls(&metrics, "good", AS_DEFAULT), 200);
    ck_assert_int_eq(ask_by_tls(&clients, "good", AS_DEFAULT), 200);
    EXPECT(watched.client, "+OK", "ACL SETUSER good on +info");
    EXPECT(watched.client, "+OK", "CONFIG SET tls-auth-clients-user CN");
    ck_assert_int_eq(ask_by_tls(&metrics, "good", REQUEST("")), 200);
    watched_stop(&watched);
    certificates_remove(&all);
}
END_TEST

/* ---- the clients' port ---- */

static void expect_command(int port, const char *line, const char *reply) {
    redisContext *client = connect_to(port);
    send_text(client, line);
    EXPECT_NEXT(client, reply);
    redisFree(client);
}

START_TEST(only_a_first_line_from_an_allowed_address_is_a_scrape) {
    static const char *const arity = "-ERR wrong number of arguments for 'get' command";
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    expect_command(server.port, "GET /metrics HTTP/1.1\r\n", arity);
    EXPECT(client, "+OK", "CONFIG SET metrics-allow 127.0.0.2/31");
    ck_assert_int_eq(ask(server.port, REQUEST("")), 0);
    server_expect_log(&server, "Possible SECURITY ATTACK");

    EXPECT_PART(client, "'localhost' is neither an IP address",
                "CONFIG SET metrics-allow localhost");
    EXPECT(client, "+OK", "CONFIG SET metrics-allow 127.0.0.0/8");
    expect_sample(server.port, "redis_connected_clients 1");
    expect_command(server.port, "GET /metrics\r\n", "nil");
    expect_command(server.port, "GET / HTTP/1.1\r\n", arity);
    expect_command(server.port, "GET /metrics?a HTTP/1.1\r\n", arity);
    expect_command(server.port, "GET /metrics HTTP/2.0\r\n", arity);
    ck_assert_int_eq(ask(server.port, "POST /metrics HTTP/1.1\r\n\r\nSET a 1\r\n"), 0);
    ck_assert_int_eq(ask(server.port, REQUEST("") "SET a 1\r\n"), 200);
    EXPECT(client, "nil", "GET a");

    redisContext *later = server_connect(&server);
    send_text(later, "PING\r\n");
    EXPECT_NEXT(later, "+PONG");
    send_text(later, "GET /metrics HTTP/1.1\r\n");
    EXPECT_NEXT(later, arity);
    redisFree(later);

    redisContext *slow = server_connect(&server);
    send_text(slow, "GET /met");
    server_sleep_ms(30);
    send_text(slow, "rics HTTP/1.0\r\n");
    server_sleep_ms(30);
    ck_assert_int_eq(exchange(slow, "\r\n"), 200);
    redisFree(slow);

    EXPECT(client, "+OK", "CONFIG SET requirepass secret");
    ck_assert_int_eq(ask(server.port, REQUEST("")), 401);
    redisFree(client);
    server_stop(&server);
}
END_TEST

/* ---- the listener ---- */

START_TEST(bad_requests_are_told_why_and_head_has_no_body) {
    struct watched watched = watched_start(_i, NULL);
    ck_assert_int_eq(ask(watched.port, "*1\r\n$4\r\nPING\r\n"), 400);
    ck_assert_ptr_nonnull(strstr(response, "This is the HTTP port"));
    ck_assert_int_eq(ask(watched.port, "POST /metrics HTTP/1.1\r\n\r\n"), 405);
    ck_assert_int_eq(ask(watched.port, "GET /nothing HTTP/1.1\r\n\r\n"), 404);
    ck_assert_int_eq(ask(watched.port, "HEAD /metrics?a=b HTTP/1.1\r\n\r\n"), 200);
    ck_assert_str_eq(strstr(response, "\r\n\r\n"), "\r\n\r\n");
    char large[2 * HEAD_BYTES_MAX] = "GET /";
    memset(large + 5, 'x', sizeof(large) - 6);
    ck_assert_int_eq(ask(watched.port, large), 431);
    watched_stop(&watched);
}
END_TEST

START_TEST(idle_connections_make_way_and_are_closed_in_the_end) {
    struct watched watched = watched_start(0, NULL);
    redisContext *idle[CONNECTIONS_MAX + 1];
    for (size_t i = 0; i < UNIT_COUNT(idle); i++) {
        idle[i] = connect_to(watched.port);
    }
    expect_sample(watched.port, "redis_up 1");
    for (size_t i = 0; i < UNIT_COUNT(idle); i++) {
        expect_closed(idle[i]);
        redisFree(idle[i]);
    }
    watched_stop(&watched);
}
END_TEST

START_TEST(the_port_is_changed_while_the_server_runs) {
    struct server server = server_start(server_worker_options[_i], NULL);
    redisContext *client = server_connect(&server);
    const int ports[] = {server_free_port(), server_free_port()};
    EXPECT(client, "+OK", tls_format("CONFIG SET metrics-port %d", ports[0]).text);
    expect_sample(ports[0], "redis_connected_clients 1");
    EXPECT_PART(client, "Unable to listen on metrics-port",
                tls_format("CONFIG SET metrics-port %d", server.port).text);
    expect_sample(ports[0], "redis_up 1");
    EXPECT(client, "+OK", tls_format("CONFIG SET metrics-port %d", ports[1]).text);
    expect_sample(ports[1], "redis_up 1");
    EXPECT(client, "+OK", "CONFIG SET metrics-port 0");
    for (size_t i = 0; i < UNIT_COUNT(ports); i++) {
        redisContext *refused = server_try_connect(&(struct server){.port = ports[i]});
        ck_assert_int_ne(refused->err, 0);
        redisFree(refused);
    }

    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    const struct process_end end =
        process_run("--port", tls_format("%d", ports[0]).text, "--dir", folder, "--metrics-port",
                    tls_format("%d", server.port).text, NULL);
    process_expect(&end, EX_UNAVAILABLE, "(metrics-port)");
    server_remove_folder(folder);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        figures_are_sums_over_all_workers,
        a_large_buffer_is_found_among_more_clients_than_one_step_looks_at,
        waits_are_told_by_cause_and_by_command,
        the_last_figures_are_served_while_a_script_holds_all_workers,
        a_node_that_loads_is_scraped_and_ends_in_order,
        a_scraper_logs_in_as_a_user_who_may_run_info,
        no_label_has_the_name_of_a_key_or_an_index,
        protected_mode_refuses_the_name_of_a_stranger,
        metrics_hosts_limits_the_names_of_all_routes,
        a_request_without_a_password_needs_a_known_or_private_name,
        bind_and_protected_mode_hold_as_for_clients,
        tls_is_spoken_at_the_same_port_and_needed_if_clients_need_it,
        only_a_first_line_from_an_allowed_address_is_a_scrape,
        bad_requests_are_told_why_and_head_has_no_body,
        the_port_is_changed_while_the_server_runs,
    };
    Suite *suite = server_suite("metrics", tests, UNIT_COUNT(tests));
    TCase *once = tcase_create("once");
    tcase_set_timeout(once, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(once, scrapes_cause_no_stop_where_info_does);
    tcase_add_test(once, the_other_workers_report_while_a_script_holds_one);
    tcase_add_test(once, a_script_that_begins_during_a_survey_holds_up_no_later_survey);
    tcase_add_test(once, idle_connections_make_way_and_are_closed_in_the_end);
    suite_add_tcase(suite, once);
    return unit_run(suite);
}
