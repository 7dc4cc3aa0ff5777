/* base/io/tls/: both ends of a connection in one process, over a pair of sockets. */
#define _GNU_SOURCE 1
#include "base/io/tls/tls.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/tls/handshakes.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"
#include "tests/unit/base/io/certificates.h"

#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>

#define MUCH ((size_t)600 * 1000)
#define PATIENCE_MS 180000

static struct certificates all;
static struct tls_options options;
static struct buffer error;

static void set(const char *name, const char *value) {
    for (size_t i = 1; i < tls_option_table.count; i++) {
        const struct option *row = &tls_option_table.rows[i];
        if (option_is_named(row, span_of_string(name))) {
            ck_assert(
                option_parse_text(row, option_place(row, &options), span_of_string(value), &error));
            return;
        }
    }
    ck_abort_msg("there is no option %s", name);
}

static void set_identity(const char *name) {
    set("tls-cert-file", certificates_path(&all, name, "crt").text);
    set("tls-key-file", certificates_path(&all, name, "key").text);
}

/* The tests run in the folder of the certificates. */
static void begin(void) {
    all = certificates_make();
    ck_assert_int_eq(chdir(all.folder), 0);
    ck_assert(logger_configure(&(struct logger_options){.level = LOG_NOTICE, .file = "test.log"}));
    option_table_init(&tls_option_table, &options);
    set("tls-port", "1");
    set("tls-ca-cert-file", "ca.crt");
    set_identity("good");
}

static void end(void) {
    option_table_clear(&tls_option_table, &options);
    buffer_free(&error);
    certificates_remove(&all);
}

static const char *text_of(struct buffer *buffer) {
    *buffer_reserve(buffer, 1) = '\0';
    return buffer->bytes;
}

static void expect_part(const char *text, const char *part) {
    ck_assert_msg(text != NULL && strstr(text, part) != NULL, "'%s' is not in '%s'", part, text);
}

static struct tls *configured(void) {
    struct tls *tls = tls_new();
    ck_assert_msg(tls_configure(tls, &options, &error), "%s", text_of(&error));
    return tls;
}

struct pair {
    struct transport server;
    struct transport client;
};

struct identities {
    const char *server;
    const char *client;
};

static void open_end(struct transport *transport, int fd, const char *identity,
                     enum tls_side side) {
    set_identity(identity);
    struct tls *tls = configured();
    transport_open(transport, fd);
    tls_begin(tls, transport, side);
    tls_free(tls); /* The connection keeps what it needs. */
}

/* Both ends, after as much of the handshake as they get through. */
static struct pair pair_open(struct identities identities) {
    int fds[2];
    struct pair pair;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    open_end(&pair.server, fds[0], identities.server, TLS_ACCEPTS_NODE);
    open_end(&pair.client, fds[1], identities.client, TLS_CONNECTS);
    for (int flight = 0; flight < 3; flight++) {
        tls_transport_shake_hands(&pair.client);
        tls_transport_shake_hands(&pair.server);
    }
    return pair;
}

static void pair_close(struct pair *pair) {
    transport_close(&pair->server);
    transport_close(&pair->client);
}

/* ---- bytes ---- */

/* Writes from a copy, since the owner's bytes may move between two tries. */
static size_t write_in_parts(struct transport *transport, const char *bytes, size_t length) {
    static const size_t sizes[] = {5, 0, 70000, 1, 16384, 200000};
    struct iovec parts[UNIT_COUNT(sizes)];
    size_t taken = 0;
    for (size_t i = 0; i < UNIT_COUNT(sizes); i++) {
        size_t size = sizes[i] < length - taken ? sizes[i] : length - taken;
        parts[i] = (struct iovec){.iov_base = memory_alloc(size + 1), .iov_len = size};
        memcpy(parts[i].iov_base, bytes + taken, size);
        taken += size;
    }
    struct network_result result = transport_write_parts(transport, parts, UNIT_COUNT(parts));
    ck_assert_int_ne(result.status, NETWORK_ERROR);
    for (size_t i = 0; i < UNIT_COUNT(parts); i++) {
        memory_free(parts[i].iov_base);
    }
    return result.bytes;
}

START_TEST(bytes_arrive_whole_through_a_socket_that_is_full_again_and_again) {
    begin();
    struct pair pair = pair_open((struct identities){"good", "good"});
    int small = 4096;
    setsockopt(pair.server.fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof(small));
    char *sent = memory_alloc(MUCH);
    char *got = memory_alloc(MUCH + 1000);
    for (size_t i = 0; i < MUCH; i++) {
        sent[i] = (char)(i % 251);
    }
    size_t written = 0;
    struct network_result result = {.bytes = 0};
    for (size_t length = 0; length < MUCH;) {
        if (written < MUCH && result.bytes == 0) {
            written += write_in_parts(&pair.server, sent + written, MUCH - written);
        }
        result = transport_read(&pair.client, got + length, 1000);
        ck_assert(result.status == NETWORK_MOVED || result.status == NETWORK_WOULD_BLOCK);
        length += result.bytes;
    }
    ck_assert_uint_eq(written, MUCH);
    ck_assert(memcmp(got, sent, MUCH) == 0);
    ck_assert_int_eq(transport_read(&pair.client, got, 1).status, NETWORK_WOULD_BLOCK);
    memory_free(sent);
    memory_free(got);
    pair_close(&pair);
    end();
}
END_TEST

START_TEST(reading_ahead_stops_at_its_limit_and_loses_no_byte) {
    begin();
    struct pair pair = pair_open((struct identities){"good", "good"});
    char *bytes = memory_alloc_zeroed(TLS_BATCH_BYTES);
    size_t left = 0;
    for (size_t written = 1; written > 0; left += written) {
        ck_assert_uint_lt(left, 2 * TLS_AHEAD_BYTES_MAX);
        tls_transport_read_ahead(&pair.server);
        written = transport_write(&pair.client, bytes, TLS_BATCH_BYTES).bytes;
    }
    ck_assert_uint_ge(tls_transport_ahead_bytes(&pair.server), TLS_AHEAD_BYTES_MAX);
    ck_assert_uint_le(tls_transport_ahead_bytes(&pair.server),
                      TLS_AHEAD_BYTES_MAX + TLS_BATCH_BYTES);
    ck_assert(!transport_peer_has_left(&pair.server));
    while (left > 0) {
        const size_t room = left < TLS_BATCH_BYTES ? left : TLS_BATCH_BYTES;
        ck_assert_uint_eq(transport_read(&pair.server, bytes, room).bytes, room);
        left -= room;
        tls_transport_read_ahead(&pair.server);
    }
    memory_free(bytes);
    pair_close(&pair);
    end();
}
END_TEST

static void note_events(void *context, unsigned events) {
    *(unsigned *)context |= events;
}

/* Reads the rest of "0123456789" and the end, one at a time, each when a new loop tells of it. */
static void *read_rest(void *context) {
    struct transport *transport = context;
    struct loop *loop = loop_new();
    unsigned events = 0;
    transport_watch(transport, loop, LOOP_READ, note_events, &events);
    for (int wanted = '1'; wanted <= '9' + 1; wanted++) {
        char byte = 0;
        events = 0;
        while (events == 0) {
            loop_run(loop, LOOP_WAIT_FOREVER);
        }
        ck_assert_int_eq(transport_read(transport, &byte, 1).status,
                         wanted <= '9' ? NETWORK_MOVED : NETWORK_CLOSED);
        ck_assert_int_eq(byte, wanted <= '9' ? wanted : 0);
    }
    transport_close(transport);
    loop_free(loop);
    return NULL;
}

START_TEST(bytes_that_were_read_ahead_are_told_of_in_any_loop_and_thread) {
    begin();
    struct pair pair = pair_open((struct identities){"good", "good"});
    struct loop *loop = loop_new();
    unsigned events = 0;
    char byte = 0;
    transport_watch(&pair.server, loop, LOOP_READ, note_events, &events);
    ck_assert_uint_eq(transport_write(&pair.client, "0123456789", 10).bytes, 10);
    int kept_open = dup(pair.client.fd); /* So only the alert tells of the end. */
    transport_close(&pair.client);
    ck_assert_uint_eq(transport_read(&pair.server, &byte, 1).bytes, 1);
    ck_assert_int_eq(network_wait(pair.server.fd, POLLIN, 0), 0);
    ck_assert(transport_wait(&pair.server, LOOP_READ, 0));
    transport_watch_change(&pair.server, 0);
    loop_run(loop, 2);
    ck_assert_uint_eq(events, 0);
    transport_watch_change(&pair.server, LOOP_READ);
    struct transport taken = transport_take(&pair.server);
    loop_free(loop);
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, read_rest, &taken), 0);
    pthread_join(thread, NULL);
    close(kept_open);
    end();
}
END_TEST

START_TEST(half_a_record_wakes_nobody_and_a_damaged_one_is_an_error) {
    begin();
    struct pair pair = pair_open((struct identities){"good", "good"});
    char bytes[32] = "\x17\x03\x03\x00\x20";
    network_write(pair.client.fd, bytes, 8);
    ck_assert_int_eq(transport_read(&pair.server, bytes, 1).status, NETWORK_WOULD_BLOCK);
    ck_assert(!transport_wait(&pair.server, LOOP_READ, 0));
    network_write(pair.client.fd, bytes, sizeof(bytes));
    ck_assert_int_eq(transport_read(&pair.server, bytes, 1).status, NETWORK_ERROR);
    expect_part(tls_transport_failure(&pair.server), "bad record mac");
    ck_assert_int_eq(transport_write(&pair.server, "a", 1).status, NETWORK_ERROR);
    pair_close(&pair);
    end();
}
END_TEST

/* ---- certificates of peers ---- */

START_TEST(each_side_refuses_a_bad_certificate_and_says_why) {
    static const char *const rows[][2] = {
        {"expired", "certificate has expired"},
        {"stranger", "unable to get local issuer certificate"},
        {"misnamed", "hostname mismatch"},
    };
    begin();
    set("tls-expected-peer-name", "one.test localhost");
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        struct pair pair = pair_open((struct identities){.server = rows[i][0], .client = "good"});
        expect_part(tls_transport_failure(&pair.client), rows[i][1]);
        pair_close(&pair);
        pair = pair_open((struct identities){.server = "good", .client = rows[i][0]});
        expect_part(tls_transport_failure(&pair.server), rows[i][1]);
        char byte = 0;
        ck_assert_int_eq(transport_read(&pair.client, &byte, 1).status, NETWORK_ERROR);
        expect_part(tls_transport_failure(&pair.client), "alert");
        pair_close(&pair);
    }
    struct pair pair = pair_open((struct identities){"good", "second"});
    ck_assert_int_eq(tls_transport_shake_hands(&pair.server), NETWORK_MOVED);
    pair_close(&pair);
    end();
}
END_TEST

static void keep_outcome(void *context, struct transport *transport) {
    atomic_store((atomic_int *)context, transport == NULL ? -1 : 1);
}

START_TEST(a_client_that_says_nothing_is_closed_when_its_time_is_over) {
    begin();
    struct tls *tls = configured();
    struct handshakes *handshakes = handshakes_new(tls, 1);
    int fds[2];
    atomic_int outcome = 0;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    handshakes_add(handshakes, fds[0], keep_outcome, &outcome);
    ck_assert_int_eq(network_wait(fds[1], POLLIN, PATIENCE_MS), 1);
    ck_assert(network_peer_has_left(fds[1]));
    handshakes_free(handshakes);
    ck_assert_int_eq(atomic_load(&outcome), -1);
    close(fds[1]);
    tls_free(tls);
    end();
}
END_TEST

START_TEST(a_client_that_has_left_gets_no_handshake) {
    begin();
    struct tls *tls = configured();
    struct handshakes *handshakes = handshakes_new(tls, PATIENCE_MS);
    int fds[2];
    atomic_int outcome = 0;
    struct transport client;
    unsigned char byte = 0;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    open_end(&client, fds[1], "good", TLS_CONNECTS);
    tls_transport_shake_hands(&client);
    shutdown(fds[1], SHUT_WR);
    handshakes_add(handshakes, fds[0], keep_outcome, &outcome);
    ck_assert_int_eq(network_wait(fds[1], POLLIN, PATIENCE_MS), 1);
    ck_assert_int_ne(network_peek(fds[1], &byte).status, NETWORK_MOVED);
    handshakes_free(handshakes);
    transport_close(&client);
    tls_free(tls);
    end();
}
END_TEST

struct queued_client {
    int fds[2];
    pthread_barrier_t *barrier;
    struct queued_client **served;
};

/* Tells the test whose turn it is, and holds the thread until the test lets it continue. */
static void report_turn(void *context, struct transport *transport) {
    struct queued_client *client = context;
    (void)transport;
    *client->served = client;
    pthread_barrier_wait(client->barrier);
    pthread_barrier_wait(client->barrier);
}

static void keep_priority(void *context, struct transport *transport) {
    (void)transport;
    atomic_store((atomic_int *)context, getpriority(PRIO_PROCESS, 0));
}

static struct handshakes_throttle read_flag(void *context) {
    return (struct handshakes_throttle){.has_low_priority =
                                            atomic_load((const atomic_bool *)context)};
}

/* Returns the nice value of the thread that serves a plaintext client. */
static int probe_priority(struct handshakes *handshakes) {
    atomic_int priority = PRIO_MAX;
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    ck_assert_int_eq(write(fds[1], "PING\r\n", 6), 6);
    handshakes_add(handshakes, fds[0], keep_priority, &priority);
    while (atomic_load(&priority) == PRIO_MAX) {
        sched_yield();
    }
    close(fds[1]);
    return priority;
}

START_TEST(concurrent_handshakes_have_a_low_priority_only_under_overload) {
    const int normal = getpriority(PRIO_PROCESS, 0);
    atomic_bool is_overloaded = true;
    atomic_int unused;
    int silent[2];
    begin();
    struct tls *tls = configured();
    struct handshakes *handshakes = handshakes_new(tls, PATIENCE_MS);
    handshakes_set_overload_check(handshakes, read_flag, &is_overloaded);
    ck_assert_int_eq(probe_priority(handshakes), normal);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, silent), 0);
    handshakes_add(handshakes, silent[0], keep_priority, &unused);
    ck_assert(probe_priority(handshakes) > normal || normal == PRIO_MAX - 1);
    is_overloaded = false;
    ck_assert_int_eq(probe_priority(handshakes), normal);
    handshakes_free(handshakes);
    close(silent[1]);
    tls_free(tls);
    end();
}
END_TEST

#define PAUSED_CHECKS 3

/* Demands an endless pause for the first PAUSED_CHECKS calls, which it counts. */
static struct handshakes_throttle pause_at_first(void *context) {
    const int calls = atomic_fetch_add((atomic_int *)context, 1);
    return (struct handshakes_throttle){.pause_ms = calls < PAUSED_CHECKS ? INT64_MAX : 0};
}

START_TEST(concurrent_handshakes_wait_until_the_pause_is_lifted) {
    atomic_int calls = 0;
    atomic_int unused;
    int silent[2];
    begin();
    struct tls *tls = configured();
    struct handshakes *handshakes = handshakes_new(tls, PATIENCE_MS);
    handshakes_set_overload_check(handshakes, pause_at_first, &calls);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, silent), 0);
    handshakes_add(handshakes, silent[0], keep_priority, &unused);
    probe_priority(handshakes);
    ck_assert_int_gt(atomic_load(&calls), PAUSED_CHECKS);
    handshakes_free(handshakes);
    close(silent[1]);
    tls_free(tls);
    end();
}
END_TEST

/* The clients send plain text, so each handshake ends in its first turn. */
START_TEST(a_backlog_is_served_newest_first_without_starving_the_oldest) {
    static const int order[] = {0,  19, 18, 17, 16, 15, 14, 13, 1, 12,
                                11, 10, 9,  8,  7,  6,  2,  5,  4, 3};
    cpu_set_t allowed;
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET((size_t)sched_getcpu(), &one);
    begin();
    struct tls *tls = configured();
    ck_assert_int_eq(sched_getaffinity(0, sizeof(allowed), &allowed), 0);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(one), &one), 0);
    struct handshakes *handshakes = handshakes_new(tls, PATIENCE_MS);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(allowed), &allowed), 0);
    pthread_barrier_t barrier;
    pthread_barrier_init(&barrier, NULL, 2);
    struct queued_client clients[UNIT_COUNT(order)];
    struct queued_client *served = NULL;
    for (size_t i = 0; i < UNIT_COUNT(order); i++) {
        clients[i] = (struct queued_client){.barrier = &barrier, .served = &served};
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, clients[i].fds), 0);
        ck_assert_int_eq(write(clients[i].fds[1], "PING\r\n", 6), 6);
        handshakes_add(handshakes, clients[i].fds[0], report_turn, &clients[i]);
        if (i == 0) {
            pthread_barrier_wait(&barrier);
        }
    }
    usleep(2 * HANDSHAKES_BACKLOG_MS * 1000);
    for (size_t i = 0; i < UNIT_COUNT(order); i++) {
        if (i > 0) {
            pthread_barrier_wait(&barrier);
        }
        ck_assert_int_eq(served - clients, order[i]);
        close(served->fds[1]);
        pthread_barrier_wait(&barrier);
    }
    handshakes_free(handshakes);
    pthread_barrier_destroy(&barrier);
    tls_free(tls);
    end();
}
END_TEST

/* ---- files ---- */

static void expect_serial(struct tls *tls, const char *serial) {
    struct tls_certificate certificate = tls_certificate(tls, TLS_OF_SERVER);
    ck_assert_str_eq(certificate.serial, serial);
}

START_TEST(a_wrong_option_is_refused_with_its_value_and_the_reason) {
    static const char *const rows[][3] = {
        {"tls-cert-file", "", "tls-cert-file is not set"},
        {"tls-cert-file", "a\nb", "tls-cert-file \"a\\nb\": No such file or directory"},
        {"tls-cert-file", "good.key", "tls-cert-file \"good.key\": no start line"},
        {"tls-cert-file", "pipe.crt", "tls-cert-file \"pipe.crt\": not a regular file"},
        {"tls-key-file", "second.key", "tls-key-file \"second.key\": key values mismatch"},
        {"tls-key-file", "locked.key", "its password is wrong"},
        {"tls-client-cert-file", "good.crt", "tls-client-key-file is not set"},
        {"tls-ca-cert-file", "", "tls-ca-cert-file or tls-ca-cert-dir must be set"},
        {"tls-ca-cert-file", "ca.key", "tls-ca-cert-file \"ca.key\": no certificate or crl found"},
        {"tls-ca-cert-dir", "ca.crt", "tls-ca-cert-dir \"ca.crt\": not a directory"},
        {"tls-dh-params-file", "ca.crt", "tls-dh-params-file \"ca.crt\": "},
        {"tls-protocols", "TLSv1.2 SSLv3", "tls-protocols \"SSLv3\": valid versions are"},
        {"tls-ciphers", "none", "tls-ciphers \"none\": no cipher match"},
        {"tls-ciphersuites", "none", "tls-ciphersuites \"none\": no cipher match"},
    };
    begin();
    certificates_add(
        &all, (struct certificate_plan){.name = "locked", .authority = "ca", .password = "secret"});
    ck_assert_int_eq(mkfifo("pipe.crt", 0600), 0);
    struct tls *tls = configured();
    struct tls_options good = options;
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        tls_options_copy(&options, &good);
        set(rows[i][0], rows[i][1]);
        buffer_clear(&error);
        ck_assert_msg(!tls_configure(tls, &options, &error), "%s is taken", rows[i][1]);
        expect_part(text_of(&error), rows[i][2]);
        expect_serial(tls, "10");
        option_table_clear(&tls_option_table, &options);
    }
    options = good;
    set_identity("expired");
    ck_assert(!tls_configure(tls, &options, &error));
    expect_part(text_of(&error), "expired.crt\": certificate has expired");
    set_identity("early");
    ck_assert(!tls_configure(tls, &options, &error));
    expect_part(text_of(&error), "early.crt\": certificate is not yet valid");
    set_identity("locked");
    set("tls-key-file-pass", "secret");
    ck_assert(tls_configure(tls, &options, &error));
    expect_serial(tls, "01");
    tls_free(tls);
    end();
}
END_TEST

/* With a byte order mark and CRLF, and without the last line's end. */
static void save_as_on_windows(const char *path) {
    struct buffer clean = BUFFER_EMPTY;
    struct buffer saved = BUFFER_EMPTY;
    ck_assert_int_eq(file_read_whole(path, MUCH, &clean), FILE_DONE);
    buffer_append_string(&saved, "\xef\xbb\xbf");
    for (size_t i = 0; i + 1 < clean.length; i++) {
        buffer_append(&saved, "\r", clean.bytes[i] == '\n');
        buffer_append_byte(&saved, clean.bytes[i]);
    }
    ck_assert_int_eq(file_replace(path, buffer_span(&saved), 0600), 0);
    buffer_free(&clean);
    buffer_free(&saved);
}

START_TEST(files_that_were_saved_on_windows_load) {
    begin();
    save_as_on_windows("ca.crt");
    save_as_on_windows("good.crt");
    save_as_on_windows("good.key");
    struct pair pair = pair_open((struct identities){"good", "good"});
    ck_assert_int_eq(tls_transport_shake_hands(&pair.server), NETWORK_MOVED);
    pair_close(&pair);
    end();
}
END_TEST

static size_t count_in_log(const char *part) {
    struct buffer log = BUFFER_EMPTY;
    size_t count = 0;
    file_read_whole("test.log", MUCH, &log);
    for (const char *at = text_of(&log); (at = strstr(at, part)) != NULL; at++) {
        count++;
    }
    buffer_free(&log);
    return count;
}

static void check_files(struct tls *tls, int times) {
    while (times-- > 0) {
        tls_check_files(tls, clock_wall_ms());
    }
}

START_TEST(changed_files_are_loaded_once_they_stand_still_and_fit_together) {
    begin();
    struct tls *tls = configured();
    ck_assert_int_eq(rename("second.crt", "good.crt"), 0);
    check_files(tls, 5);
    expect_serial(tls, "10");
    ck_assert_uint_eq(count_in_log("the old certificates remain in use: tls-key-file"), 1);
    ck_assert_int_eq(rename("second.key", "good.key"), 0);
    check_files(tls, 1);
    expect_serial(tls, "10");
    check_files(tls, 4);
    expect_serial(tls, "20");
    ck_assert_uint_eq(count_in_log("were reloaded"), 1);

    set("tls-auto-reload-interval", "0");
    ck_assert(tls_configure(tls, &options, &error));
    certificates_add(&all, (struct certificate_plan){.name = "good", .authority = "ca"});
    check_files(tls, 5);
    expect_serial(tls, "20");
    tls_free(tls);
    end();
}
END_TEST

START_TEST(a_certificate_that_is_not_valid_yet_is_loaded_once_it_is) {
    begin();
    struct tls *tls = configured();
    ck_assert_int_eq(rename("early.crt", "good.crt"), 0);
    ck_assert_int_eq(rename("early.key", "good.key"), 0);
    check_files(tls, 5);
    expect_serial(tls, "10");
    ck_assert_uint_eq(count_in_log("not yet valid. Retrying in"), 1);
    for (int i = 0; i < 5; i++) {
        tls_check_files(tls, clock_wall_ms() + CERTIFICATES_DAY_SECONDS * 1000);
    }
    expect_serial(tls, "01");
    ck_assert_uint_eq(count_in_log("were reloaded"), 1);
    tls_free(tls);
    end();
}
END_TEST

START_TEST(the_log_warns_once_a_day_from_30_days_before_the_expiry) {
    begin();
    certificates_add(&all,
                     (struct certificate_plan){.name = "good", .authority = "ca", .days = 40});
    struct tls *tls = configured();
    const int64_t hour_ms = CERTIFICATES_DAY_SECONDS * 1000 / 24;
    const int64_t expires_ms = tls_certificate(tls, TLS_OF_SERVER).expires_ms;
    for (int64_t hours = 31 * 24; hours > 28 * 24; hours--) {
        tls_check_files(tls, expires_ms - hours * hour_ms);
    }
    ck_assert_uint_eq(count_in_log("in tls-cert-file expires in 30.0 days"), 1);
    ck_assert_uint_eq(count_in_log("expires in"), 2);
    tls_check_files(tls, expires_ms);
    ck_assert_uint_eq(count_in_log("in tls-cert-file has expired"), 1);
    tls_free(tls);
    end();
}
END_TEST

START_TEST(files_that_other_servers_would_reject_load_with_a_warning) {
    static const struct {
        const char *identity, *ca, *name, *warning;
    } steps[] = {
        {"early", "ca.crt", "", "not yet valid"},
        {"good", "ca.crt", "localhost", NULL},
        {"misnamed", "ca.crt", "localhost", "hostname mismatch"},
        {"stranger", "ca.crt", "", "unable to get local issuer"},
        {"good", "ca.crt", "", NULL},
        {"second", "ca.crt", "", NULL},
        {"stranger", "other-ca.crt", "", "the previous certificates"},
    };
    begin();
    set("tls-replication", "yes");
    struct tls *tls = tls_new();
    size_t warnings = 0;
    for (size_t i = 0; i < UNIT_COUNT(steps); i++) {
        set_identity(steps[i].identity);
        set("tls-ca-cert-file", steps[i].ca);
        set("tls-expected-peer-name", steps[i].name);
        ck_assert(tls_configure(tls, &options, &error));
        warnings += steps[i].warning != NULL;
        ck_assert_uint_eq(count_in_log("cannot link"), warnings);
        ck_assert(steps[i].warning == NULL || count_in_log(steps[i].warning) == 1);
    }
    tls_free(tls);
    end();
}
END_TEST

START_TEST(the_version_changes_with_a_load_and_with_an_expiry) {
    begin();
    struct tls *tls = configured();
    const int64_t expires_ms = tls_certificate(tls, TLS_OF_SERVER).expires_ms;
    const uint64_t version = tls_version(tls, clock_wall_ms());
    ck_assert_uint_eq(tls_version(tls, expires_ms - PATIENCE_MS), version);
    ck_assert_uint_ne(tls_version(tls, expires_ms + 1), version);
    ck_assert(tls_configure(tls, &options, &error));
    ck_assert_uint_ne(tls_version(tls, clock_wall_ms()), version);
    tls_free(tls);
    end();
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        bytes_arrive_whole_through_a_socket_that_is_full_again_and_again,
        reading_ahead_stops_at_its_limit_and_loses_no_byte,
        bytes_that_were_read_ahead_are_told_of_in_any_loop_and_thread,
        half_a_record_wakes_nobody_and_a_damaged_one_is_an_error,
        each_side_refuses_a_bad_certificate_and_says_why,
        a_client_that_says_nothing_is_closed_when_its_time_is_over,
        a_client_that_has_left_gets_no_handshake,
        a_backlog_is_served_newest_first_without_starving_the_oldest,
        concurrent_handshakes_have_a_low_priority_only_under_overload,
        concurrent_handshakes_wait_until_the_pause_is_lifted,
        a_wrong_option_is_refused_with_its_value_and_the_reason,
        files_that_were_saved_on_windows_load,
        changed_files_are_loaded_once_they_stand_still_and_fit_together,
        a_certificate_that_is_not_valid_yet_is_loaded_once_it_is,
        the_log_warns_once_a_day_from_30_days_before_the_expiry,
        files_that_other_servers_would_reject_load_with_a_warning,
        the_version_changes_with_a_load_and_with_an_expiry,
    };
    return unit_run(unit_suite("tls", tests, UNIT_COUNT(tests)));
}
