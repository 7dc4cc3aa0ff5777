#include "node/worker/connection/connection_input.h"

#include "base/headroom.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/protocol/http.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/state/worker.h"

#include <string.h>

/* ---- spare room of the worker ---- */

static char *borrow_input(struct worker *worker) {
    if (worker->spares.inputs_count > 0) {
        return worker->spares.inputs[--worker->spares.inputs_count];
    }
    atomic_fetch_add(&worker->spares.inputs_bytes, INPUT_BYTES);
    return memory_alloc(INPUT_BYTES);
}

static void return_input(struct worker *worker, char *input) {
    if (worker->spares.inputs_count < SPARE_INPUTS_MAX) {
        worker->spares.inputs[worker->spares.inputs_count++] = input;
    } else {
        memory_free(input);
        /* Never go below the size of the pool: a buffer that has grown to INPUT_BYTES was never
         * added. */
        if (atomic_load(&worker->spares.inputs_bytes) > SPARE_INPUTS_MAX * INPUT_BYTES) {
            atomic_fetch_sub(&worker->spares.inputs_bytes, INPUT_BYTES);
        }
    }
}

/* ---- room ---- */

/* The large value is complete, or given up. */
static void large_end(struct connection *connection) {
    connection->home->spares.announced_bytes -= connection->input.large_announced;
    connection->input.large_announced = 0;
    connection->input.large = NULL;
}

void connection_release_input(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    if (connection->input.bytes != NULL && connection->input.capacity == INPUT_BYTES) {
        return_input(connection->home, connection->input.bytes);
    } else {
        memory_free(connection->input.bytes);
    }
    connection->input.bytes = NULL;
    connection->input.capacity = 0;
    connection->input.length = 0;
    connection->input.parsed = 0;
}

void connection_input_free(struct connection *connection) {
    connection_release_input(connection);
    parser_free(&connection->input.parser);
    block_release(connection->input.large);
    large_end(connection);
}

/* ---- reading ---- */

void connection_close_without_memory(struct connection *connection, size_t bytes) {
    log_warning("Closing client id=%llu addr=%s: no memory for a request of %zu bytes",
                (unsigned long long)connection->id, connection->origin.peer, bytes);
    connection_close(connection);
}

static void close_over_query_limit(struct connection *connection) {
    atomic_fetch_add(&connection->home->node->counters.clients_over_query, 1);
    client_info_log(LOG_WARNING,
                    "Closing client that reached max query buffer length: ", connection, "");
    connection_close(connection);
}

/* Moves what is not parsed to the start, or makes more room: the input is full. False: there is
 * none, and the connection closes. */
static bool input_make_room(struct connection *connection) {
    ASSERT_IN_TESTS(connection->requests == NULL);
    char *old_start = connection->input.bytes + connection->input.parsed;
    size_t left = connection->input.length - connection->input.parsed;
    if (connection->input.parsed > 0) {
        memmove(connection->input.bytes, old_start, left);
    } else if (connection->input.length == connection->input.capacity) {
        size_t limit = (size_t)connection->home->node->options->client_query_buffer_limit;
        if (connection->input.capacity >= limit) {
            close_over_query_limit(connection);
            return false;
        }
        size_t doubled = connection->input.capacity * 2;
        size_t capacity = doubled < limit ? doubled : limit;
        transit_declare(connection, capacity);
        char *grown =
            headroom_has_pages(connection->input.length) ? memory_try_alloc(capacity) : NULL;
        if (grown == NULL) {
            connection_close_without_memory(connection, capacity);
            return false;
        }
        memcpy(grown, connection->input.bytes, connection->input.length);
        connection_release_input(connection);
        connection->input.bytes = grown;
        connection->input.capacity = capacity;
    }
    parser_rebase(&connection->input.parser, old_start, connection->input.bytes);
    connection->input.length = left;
    connection->input.parsed = 0;
    return true;
}

/* Counts input for the statistics, the limits of the tick, and the schedule. */
static inline void count_read(struct connection *connection, size_t bytes) {
    connection->input.read_bytes += bytes;
    connection->home->work.read_bytes += bytes;
    schedule_charge_bytes(&connection->account, bytes, transport_is_tls(&connection->transport));
}

void connection_count_bypass(struct connection *connection, size_t bytes) {
    connection->last_active_ms = connection->home->steady_ms;
    connection->input.read_bytes += bytes;
    connection->home->traffic.read_bytes += bytes;
    schedule_charge_bytes(&connection->account, bytes, false);
}

/* Whether a client's replies wait for their turn to be written, or for space in the socket. */
static bool is_sending(const struct connection *connection) {
    return connection->face != FACE_TUNNEL && connection_output_bytes(connection) != 0 &&
           (list_is_linked(&connection->write_link) || !connection->watch.is_writable);
}

/* Lets the connection linger, as in rule 4 of running/delays.h. Returns false if it must be closed
 * instead. A tunnel never lingers, because it closes in both directions at once. A connection over
 * the limit is counted too, until the caller's connection_close() subtracts it. */
static bool try_linger(struct connection *connection) {
    if (connection->face == FACE_TUNNEL) {
        return false;
    }
    if (connection->input.is_lingering) {
        return true;
    }
    struct node *node = connection->home->node;
    const int64_t others = atomic_fetch_add(&node->counters.lingering_clients, 1);
    connection->input.is_lingering = true;
    return others < DELAY_LINGERING_MAX && 8 * others < node->options->maxclients;
}

void connection_end_input(struct connection *connection, enum network_status status) {
    if (status == NETWORK_CLOSED &&
        (quorum_gate_is_empty(connection) ? connection->is_gated || is_sending(connection)
                                          : try_linger(connection))) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    } else if (status != NETWORK_WOULD_BLOCK) {
        connection_close(connection);
    }
}

/* Whether the client's first bytes begin a TLS handshake: a record of type 22, version 3. */
static bool begins_with_tls(const struct connection *connection, size_t length) {
    return connection->input.read_bytes == 0 && length >= 2 &&
           memcmp(connection->input.bytes, "\x16\x03", 2) == 0;
}

/* Offers the socket to the HTTP listener if the client's first line asks for the metrics. The line
 * may have come in pieces. True: the listener has taken the socket. */
static bool is_taken_for_scrape(struct connection *connection, size_t fresh_bytes) {
    struct node *node = connection->home->node;
    const struct span input =
        span_of(connection->input.bytes, connection->input.length + fresh_bytes);
    return connection->input.length == connection->input.read_bytes &&
           connection->input.parsed == 0 && node->take_scrape != NULL &&
           http_asks_for_metrics(input) && node->take_scrape(node, &connection->transport, input);
}

/* Reads into the input. Answers the bytes, or 0 when there is nothing more for now. */
static size_t read_input(struct connection *connection) {
    if (connection->input.bytes == NULL) {
        connection->input.bytes = borrow_input(connection->home);
        connection->input.capacity = INPUT_BYTES;
    } else if (connection->input.length == connection->input.capacity &&
               !input_make_room(connection)) {
        return 0;
    }
    size_t room = connection->input.capacity - connection->input.length;
    struct network_result result = transport_read(
        &connection->transport, connection->input.bytes + connection->input.length, room);
    connection->home->traffic.reads++;
    if (result.status != NETWORK_MOVED) {
        connection_end_input(connection, result.status);
        return 0;
    }
    if (UNLIKELY(begins_with_tls(connection, result.bytes))) {
        /* As an inline command, the handshake might wait for its line's end for ever. */
        log_notice("Closing a client that speaks TLS at a port without TLS (addr=%s)",
                   connection->origin.peer);
        connection_close(connection);
        return 0;
    }
    if (UNLIKELY(connection->input.read_bytes < HTTP_METRICS_LINE_BYTES_MAX) &&
        is_taken_for_scrape(connection, result.bytes)) {
        connection_close(connection);
        return 0;
    }
    connection->input.length += result.bytes;
    connection->flags |= CONNECTION_INPUT_LEFT;
    count_read(connection, result.bytes);
    return result.bytes < room ? 0 : result.bytes;
}

/* Whether the request that is being read is RESTORE or RESTORE-ASKING. */
static bool is_reading_restore(const struct connection *connection) {
    const struct arguments *arguments = &connection->input.parser.arguments;
    return arguments->count > 0 && (span_is(arguments->items[0], "restore") ||
                                    span_is(arguments->items[0], "restore-asking"));
}

/* Creates or grows the block of a large argument. The payload of RESTORE is decoded into a second
 * copy, and never becomes live data itself, so it is paged. Returns false if there is no memory. */
static bool large_reserve(const struct connection *connection, struct block **block,
                          size_t capacity) {
    if (capacity >= PAGING_BUFFER_BYTES_MIN && is_reading_restore(connection)) {
        const bool is_new = *block == NULL;
        return paging_try_reserve_block(block, capacity) &&
               (is_new || file_heap_find(*block) != NULL || headroom_has_pages(capacity));
    }
    if (*block != NULL) {
        return headroom_has_pages(capacity) && block_try_reserve(block, capacity);
    }
    *block = block_try_new(capacity);
    return *block != NULL;
}

/* Room in the large value's block for what comes next. */
static bool large_make_room(struct connection *connection) {
    struct block *block = connection->input.large;
    if (block->length < block->capacity) {
        return true;
    }
    size_t capacity = block->capacity * LARGE_GROWTH;
    if (capacity > connection->input.large_length) {
        capacity = connection->input.large_length;
    }
    return large_reserve(connection, &connection->input.large, capacity);
}

static size_t read_large(struct connection *connection, size_t budget) {
    if (!large_make_room(connection)) {
        connection_close_without_memory(connection, connection->input.large_length);
        return 0;
    }
    struct block *block = connection->input.large;
    size_t end = block->capacity < connection->input.large_length ? block->capacity
                                                                  : connection->input.large_length;
    size_t room = end - block->length < budget ? end - block->length : budget;
    struct network_result result =
        transport_read(&connection->transport, block->bytes + block->length, room);
    connection->home->traffic.reads++;
    if (result.status != NETWORK_MOVED) {
        connection_end_input(connection, result.status);
        return 0;
    }
    block->length += result.bytes;
    if (block->length == connection->input.large_length) {
        if (!parser_large_done(&connection->input.parser, block)) {
            connection_close_without_memory(connection, block->length);
            return 0;
        }
        connection->input.large_bytes += block->length;
        large_end(connection);
        connection->flags |= CONNECTION_INPUT_LEFT;
    }
    count_read(connection, result.bytes);
    return result.bytes < room ? 0 : result.bytes;
}

static void read_all(struct connection *connection) {
    size_t budget = CONNECTION_READ_BYTES_MAX;
    for (;;) {
        size_t got = connection->input.large != NULL ? read_large(connection, budget)
                                                     : read_input(connection);
        /* A full input is parsed before more is read: what comes may be a large value. */
        if (got == 0 || got >= budget || connection->input.large == NULL) {
            return;
        }
        budget -= got;
    }
}

/* The size of the block that a large value starts with. */
static size_t large_first_bytes(struct connection *connection, size_t length, size_t taken) {
    struct worker *home = connection->home;
    if (home->spares.announced_bytes + (length - taken) <= LARGE_ANNOUNCED_BYTES_MAX) {
        connection->input.large_announced = length - taken;
        home->spares.announced_bytes += length - taken;
        return length;
    }
    size_t first = LARGE_FIRST_BYTES > taken ? LARGE_FIRST_BYTES : taken;
    return first < length ? first : length;
}

/* What waits to become one request, or is queued by MULTI: what client-query-buffer-limit
 * bounds. */
static bool is_over_query_limit(const struct connection *connection) {
    size_t bytes =
        connection->input.length - connection->input.parsed + connection->input.large_bytes;
    if (connection->input.large != NULL) {
        bytes += connection->input.large->length;
    }
    if (connection->transaction != NULL) {
        bytes += connection->transaction->queued_bytes;
    }
    return bytes > (size_t)connection->home->node->options->client_query_buffer_limit;
}

void connection_read(struct connection *connection) {
    ASSERT_IN_TESTS(!connection->is_away);
    ASSERT_IN_TESTS(connection->home->locks.taken == 0 || node_is_stopped(connection->home->node));
    if ((connection->flags & (CONNECTION_PARSE_FAILED | CONNECTION_CLOSE_AFTER_REPLY)) != 0) {
        return;
    }
    connection->last_active_ms = connection->home->steady_ms;
    read_all(connection);
    if (UNLIKELY(connection->input.large != NULL || connection->input.large_bytes != 0 ||
                 connection->transaction != NULL) &&
        !connection->closes && is_over_query_limit(connection)) {
        close_over_query_limit(connection);
    }
}

/* ---- for the parser ---- */

bool connection_begin_large(struct connection *connection) {
    char *start =
        connection->input.bytes + connection->input.parsed + connection->input.parser.consumed;
    size_t there = connection->input.length - (size_t)(start - connection->input.bytes);
    size_t length = connection->input.parser.large_length;
    size_t taken = there < length ? there : length;
    transit_declare(connection, length);
    struct block *block = NULL;
    if (!large_reserve(connection, &block, large_first_bytes(connection, length, taken))) {
        return false;
    }
    memcpy(block->bytes, start, taken);
    block->length = taken;
    memmove(start, start + taken, there - taken);
    connection->input.length -= taken;
    connection->input.large_length = length;
    if (taken == length) {
        if (!parser_large_done(&connection->input.parser, block)) {
            block_release(block);
            large_end(connection);
            return false;
        }
        connection->input.large_bytes += length;
        large_end(connection);
    } else {
        connection->input.large = block;
    }
    return true;
}

void connection_move_input(struct connection *connection, const char *old_input, size_t capacity) {
    const size_t skipped = (size_t)(old_input - connection->input.bytes);
    const size_t length = connection->input.length - skipped;
    const size_t parsed = connection->input.parsed - skipped;
    char *input = memory_alloc(capacity);
    memcpy(input, old_input, length);
    struct request_list *list = connection->requests;
    for (uint32_t i = 0; list != NULL && i < list->spans_count; i++) {
        const uintptr_t offset = (uintptr_t)list->spans[i].bytes - (uintptr_t)old_input;
        list->spans[i].bytes = offset <= length ? input + offset : list->spans[i].bytes;
    }
    parser_rebase(&connection->input.parser, old_input + parsed, input + parsed);
    connection_release_input(connection);
    connection->input.bytes = input;
    connection->input.capacity = capacity;
    connection->input.length = length;
    connection->input.parsed = parsed;
}

bool connection_buffer_input(struct connection *connection, size_t bytes_max, bool is_transit) {
    const size_t length = connection->input.length;
    if (connection->input.bytes == NULL || connection->input.large != NULL || length >= bytes_max ||
        (connection->flags & CONNECTION_PARSE_FAILED) != 0) {
        return false;
    }
    if (length == connection->input.capacity) {
        if (is_transit) {
            transit_declare(connection, 2 * length);
        }
        connection_move_input(connection, connection->input.bytes,
                              2 * length < bytes_max ? 2 * length : bytes_max);
    }
    const struct network_result result =
        transport_read(&connection->transport, connection->input.bytes + length,
                       connection->input.capacity - length);
    if (result.status != NETWORK_MOVED) {
        return result.status == NETWORK_WOULD_BLOCK;
    }
    connection->input.length += result.bytes;
    connection->flags |= CONNECTION_INPUT_LEFT;
    connection->last_active_ms = connection->home->steady_ms;
    count_read(connection, result.bytes);
    return true;
}
