#include "node/worker/state/connection.h"

#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/state/worker.h"
#include "tests/unit/node/worker/workers.h"
#include "tests/unit/shortage.h"

#define ITEM "$1\r\nx\r\n"
#define ITEM_BYTES (sizeof(ITEM) - 1)

/* Sends bytes while the worker reads them. */
static void pump(struct workers *workers, const struct peer *peer, const char *bytes,
                 size_t length) {
    for (size_t sent = 0; sent < length;) {
        sent += peer_send(peer, bytes + sent, length - sent);
        workers_tick(workers, 0);
    }
    workers_settle(workers);
}

/* Arguments, one after the other; the caller frees them. */
static char *items_new(size_t count) {
    char *text = memory_alloc(count * ITEM_BYTES);
    for (size_t i = 0; i < count; i++) {
        memcpy(text + i * ITEM_BYTES, ITEM, ITEM_BYTES);
    }
    return text;
}

static void pump_items(struct workers *workers, const struct peer *peer, size_t count) {
    char *text = items_new(count);
    pump(workers, peer, text, count * ITEM_BYTES);
    memory_free(text);
}

/* Also when it left bytes unread. */
static bool is_closed(const struct peer *peer) {
    char byte;
    ssize_t length = recv(peer->fd, &byte, 1, MSG_PEEK);
    return length == 0 || (length < 0 && errno == ECONNRESET);
}

#define HELD_MAX 100
#define OUT_OF_MEMORY "-" PARSER_OUT_OF_MEMORY "\r\n"

START_TEST(arguments_that_memory_has_no_room_for_are_answered_an_error_and_the_end) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "PING\r\n*2000000\r\n$4\r\nMGET\r\n");
    pump_items(workers, &peer, 700000);
    peer_expect(&peer, "+PONG\r\n");
    /* The input has room for what follows; the list of arguments has not. */
    ck_assert_uint_ge(connection_memory_bytes(peer.connection), 8 * 1024 * 1024);
    char *text = items_new(400000);
    if (shortage_begin(SHORTAGE_ROOM_BYTES)) {
        pump(workers, &peer, text, 400000 * ITEM_BYTES);
        shortage_end();
        peer_expect(&peer, OUT_OF_MEMORY);
        ck_assert(is_closed(&peer));
    }
    memory_free(text);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(a_request_that_cannot_be_listed_is_answered_an_error_and_the_end) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    peer_say(&peer, "PING\r\n*1000001\r\n$4\r\nMGET\r\n");
    pump_items(workers, &peer, 999999);
    peer_expect(&peer, "+PONG\r\n");
    if (shortage_begin(SHORTAGE_ROOM_BYTES)) {
        pump(workers, &peer, ITEM, ITEM_BYTES);
        shortage_end();
        peer_expect(&peer, OUT_OF_MEMORY);
        ck_assert(is_closed(&peer));
    }
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(an_input_that_cannot_grow_closes_the_connection_alone) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    struct peer other = peer_new(workers, 0);
    peer_say(&peer, "*2000000\r\n$4\r\nMGET\r\n");
    pump_items(workers, &peer, 590000);
    char *text = items_new(60000);
    if (shortage_begin(SHORTAGE_ROOM_BYTES)) {
        /* What the allocator holds of lists and inputs that have grown. */
        char *held[HELD_MAX];
        size_t held_count = 0;
        while ((held[held_count] = memory_try_alloc(8 * SHORTAGE_ROOM_BYTES)) != NULL) {
            ck_assert_uint_lt(++held_count, HELD_MAX);
        }
        pump(workers, &peer, text, 60000 * ITEM_BYTES);
        shortage_end();
        ck_assert(is_closed(&peer));
        while (held_count > 0) {
            memory_free(held[--held_count]);
        }
    }
    memory_free(text);
    pump(workers, &other, "PING\r\n", 6);
    peer_expect(&other, "+PONG\r\n");
    workers_free(workers);
    close(peer.fd);
    close(other.fd);
}
END_TEST

START_TEST(the_input_never_takes_more_than_the_query_buffer_limit) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    const size_t limit = 1536 * 1024;
    workers->options.client_query_buffer_limit = (int64_t)limit;
    peer_say(&peer, "*2000000\r\n$4\r\nMGET\r\n");
    pump_items(workers, &peer, 200000);
    ck_assert_uint_eq(peer.connection->input.capacity, limit);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients_over_query), 0);
    pump_items(workers, &peer, 100000);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients_over_query), 1);
    ck_assert(is_closed(&peer));
    workers_free(workers);
    close(peer.fd);
}
END_TEST

static struct peer announce(struct workers *workers, size_t bytes) {
    struct peer peer = peer_new(workers, 0);
    char text[64];
    snprintf(text, sizeof(text), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\nx", bytes);
    peer_say(&peer, text);
    workers_settle(workers);
    ck_assert_ptr_nonnull(peer.connection->input.large);
    return peer;
}

START_TEST(announcing_large_values_takes_a_bounded_amount_of_memory) {
    const size_t most = LARGE_ANNOUNCED_BYTES_MAX / 2 + 2; /* One byte comes at once. */
    struct workers *workers = workers_new(1);
    struct worker *worker = workers_at(workers, 0);
    struct peer first = announce(workers, most);
    ck_assert_uint_ge(first.connection->input.large->capacity, most);
    struct peer second = announce(workers, most);
    ck_assert_uint_ge(second.connection->input.large->capacity, LARGE_FIRST_BYTES);
    ck_assert_uint_lt(second.connection->input.large->capacity, 2 * LARGE_FIRST_BYTES);
    ck_assert_uint_lt(worker->spares.announced_bytes, most);
    close(first.fd);
    workers_settle(workers);
    ck_assert_uint_eq(worker->spares.announced_bytes, 0);
    struct peer third = announce(workers, most);
    ck_assert_uint_ge(third.connection->input.large->capacity, most);
    workers_free(workers);
    close(second.fd);
    close(third.fd);
}
END_TEST

#define BLOCKS 40
#define BLOCK_REPLY_BYTES (sizeof("$16384\r\n\r\n") - 1 + BLOCK_BYTES_MIN)

/* Takes in what is there; answers how much. */
static size_t drain(const struct peer *peer) {
    static char bytes[CONNECTION_WRITE_BYTES_MAX];
    size_t sum = 0;
    for (ssize_t got; (got = recv(peer->fd, bytes, sizeof(bytes), 0)) > 0;) {
        sum += (size_t)got;
    }
    return sum;
}

START_TEST(a_write_gathers_a_bounded_number_of_parts) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    struct worker *worker = workers_at(workers, 0);
    ck_assert_uint_eq(BLOCK_BYTES_MIN, 16384);
    int size = WORKERS_SOCKET_BYTES;
    setsockopt(peer.connection->transport.fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
    peer_say(&peer, "SETRANGE k 16383 x\r\n");
    workers_settle(workers);
    peer_expect(&peer, ":16384\r\n");
    for (int i = 0; i < BLOCKS; i++) {
        peer_say(&peer, "GET k\r\n");
    }
    worker->tick.last_urgent = worker->tick.count; /* Ends bulk mode. */
    workers_tick(workers, 0);
    /* Text and block in turn: half the parts are blocks, and the bytes would allow for one more. */
    size_t sent = drain(&peer);
    ck_assert_uint_eq(sent, CONNECTION_WRITE_BYTES_MAX);
    workers_tick(workers, 0);
    size_t next = drain(&peer);
    ck_assert_uint_lt(next, CONNECTION_WRITE_BYTES_MAX);
    ck_assert_uint_le(next, CONNECTION_WRITE_PARTS_MAX / 2 * BLOCK_REPLY_BYTES);
    uint64_t writes = worker->traffic.writes;
    for (sent += next; sent < BLOCKS * BLOCK_REPLY_BYTES; sent += drain(&peer)) {
        workers_tick(workers, 0);
        ck_assert_uint_eq(worker->traffic.writes, ++writes);
    }
    ck_assert_uint_eq(sent, BLOCKS * BLOCK_REPLY_BYTES);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

#define TEXT_BYTES 1000
#define TEXT_REPLIES 16
#define LARGE_BYTES (BLOCK_BYTES_MIN + 1)

/* A connection with a small value and a large one. */
static struct peer reader_new(struct workers *workers) {
    struct peer peer = peer_new(workers, 0);
    char text[128];
    snprintf(text, sizeof(text), "SETRANGE text %d x\r\nSETRANGE large %zu x\r\n", TEXT_BYTES - 1,
             LARGE_BYTES - 1);
    peer_say(&peer, text);
    workers_settle(workers);
    snprintf(text, sizeof(text), ":%d\r\n:%zu\r\n", TEXT_BYTES, LARGE_BYTES);
    peer_expect(&peer, text);
    return peer;
}

static void append_value(struct buffer *wanted, size_t length) {
    buffer_format(wanted, "$%zu\r\n", length);
    memset(buffer_reserve(wanted, length), 0, length);
    buffer_commit(wanted, length);
    wanted->bytes[wanted->length - 1] = 'x';
    buffer_append_string(wanted, "\r\n");
}

/* Asks for small replies, a large one, and one like no other; `wanted` gets what is to come. */
static void ask(struct workers *workers, const struct peer *peer, struct buffer *wanted) {
    for (int i = 0; i < TEXT_REPLIES; i++) {
        peer_say(peer, "GET text\r\n");
        append_value(wanted, TEXT_BYTES);
    }
    char text[64];
    snprintf(text, sizeof(text), "GET large\r\nECHO %08zu\r\n", wanted->length);
    peer_say(peer, text);
    snprintf(text, sizeof(text), "$8\r\n%08zu\r\n", wanted->length);
    append_value(wanted, LARGE_BYTES);
    buffer_append_string(wanted, text);
    workers_tick(workers, 0);
}

/* Reads until no more than so much is to come. */
static void read_up_to(struct workers *workers, const struct peer *peer, struct buffer *wanted,
                       size_t left) {
    while (wanted->length > left) {
        peer_take(peer, wanted);
        workers_tick(workers, 0);
    }
}

START_TEST(what_was_sent_takes_no_memory_however_far_behind_the_reader_stays) {
    const size_t behind = 2 * 1024 * 1024;
    struct workers *workers = workers_new(1);
    struct peer peer = reader_new(workers);
    struct buffer wanted = BUFFER_EMPTY;
    while (peer.connection->output.written_bytes < 10 * behind) {
        ask(workers, &peer, &wanted);
        read_up_to(workers, &peer, &wanted, behind);
        ck_assert_uint_le(connection_memory_bytes(peer.connection), behind + behind / 4);
    }
    ck_assert_uint_gt(connection_output_bytes(peer.connection), behind / 2);
    read_up_to(workers, &peer, &wanted, 0);
    ck_assert_uint_eq(connection_output_bytes(peer.connection), 0);
    buffer_free(&wanted);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(output_that_nobody_reads_grows_without_being_moved) {
    struct workers *workers = workers_new(1);
    struct peer peer = reader_new(workers);
    struct buffer wanted = BUFFER_EMPTY;
    while (connection_output_bytes(peer.connection) < 8 * 1024 * 1024) {
        ask(workers, &peer, &wanted);
        ck_assert_uint_le(peer.connection->reply.buffer.capacity, 4 * OUTPUT_PIECE_BYTES_MIN);
    }
    read_up_to(workers, &peer, &wanted, 0);
    buffer_free(&wanted);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

#define LIMITED_BYTES 50000

START_TEST(a_value_that_the_store_holds_is_counted_once_for_all_who_read_it) {
    struct workers *workers = workers_new(1);
    struct peer peer = peer_new(workers, 0);
    const size_t length = 1024 * 1024;
    char *value = memory_alloc(length + 1);
    memset(value, 'v', length);
    value[length] = '\0';
    peer_say(&peer, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n");
    pump(workers, &peer, value, length);
    peer_say(&peer, "\r\n");
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    for (int i = 0; i < 40; i++) {
        peer_say(&peer, "GET k\r\n");
        workers_settle(workers);
    }
    ck_assert_uint_gt(connection_output_bytes(peer.connection), 20 * length);
    ck_assert_uint_lt(connection_memory_bytes(peer.connection), 2 * length);
    memory_free(value);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

START_TEST(no_command_runs_behind_an_answer_that_exceeds_the_output_limit) {
    struct workers *workers = workers_new(1);
    workers->options.client_output_buffer_limit[CLIENT_CLASS_NORMAL].hard_bytes = LIMITED_BYTES * 4;
    struct peer peer = peer_new(workers, 0);
    char request[LIMITED_BYTES + 64];
    snprintf(request, sizeof(request), "SET k %0*d\r\n", LIMITED_BYTES, 0);
    peer_say(&peer, request);
    workers_settle(workers);
    peer_expect(&peer, "+OK\r\n");
    struct buffer text = BUFFER_EMPTY;
    for (int i = 0; i < 40; i++) {
        buffer_append_span(&text, span_of_string("GET k\r\n"));
    }
    ck_assert_uint_eq(peer_send(&peer, text.bytes, text.length), text.length);
    buffer_free(&text);
    workers_settle(workers);
    ck_assert(is_closed(&peer));
    ck_assert_uint_eq(workers_at(workers, 0)->executor.commands_processed, 1 + 4);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

static size_t figure(const struct buffer *text, const char *name) {
    const char *place = strstr(text->bytes, name);
    ck_assert_ptr_nonnull(place);
    return strtoull(place + strlen(name), NULL, 10);
}

START_TEST(client_list_and_output_limits_count_all_that_is_to_be_sent) {
    struct workers *workers = workers_new(1);
    struct peer peer = reader_new(workers);
    struct buffer wanted = BUFFER_EMPTY;
    while (connection_output_bytes(peer.connection) < 1024 * 1024) {
        ask(workers, &peer, &wanted);
    }
    struct buffer text = BUFFER_EMPTY;
    client_info_append_line(&text, peer.connection, false);
    buffer_append_byte(&text, '\0');
    ck_assert_uint_eq(figure(&text, " obl=") + figure(&text, " omem="),
                      connection_output_bytes(peer.connection));
    ck_assert_uint_gt(figure(&text, " oll="), 1);
    buffer_free(&text);
    workers->options.client_output_buffer_limit[CLIENT_CLASS_NORMAL].hard_bytes = 1024 * 1024;
    ck_assert(!peer.connection->closes);
    ask(workers, &peer, &wanted);
    ck_assert_uint_eq(atomic_load(&workers->node.counters.clients_over_output), 1);
    buffer_free(&wanted);
    workers_free(workers);
    close(peer.fd);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        arguments_that_memory_has_no_room_for_are_answered_an_error_and_the_end,
        a_request_that_cannot_be_listed_is_answered_an_error_and_the_end,
        an_input_that_cannot_grow_closes_the_connection_alone,
        the_input_never_takes_more_than_the_query_buffer_limit,
        announcing_large_values_takes_a_bounded_amount_of_memory,
        a_write_gathers_a_bounded_number_of_parts,
        what_was_sent_takes_no_memory_however_far_behind_the_reader_stays,
        output_that_nobody_reads_grows_without_being_moved,
        a_value_that_the_store_holds_is_counted_once_for_all_who_read_it,
        no_command_runs_behind_an_answer_that_exceeds_the_output_limit,
        client_list_and_output_limits_count_all_that_is_to_be_sent,
    };
    return unit_run(unit_suite("connection", tests, UNIT_COUNT(tests)));
}
