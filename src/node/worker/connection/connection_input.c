/* Input of connections: reading, and parsing ahead. */
#include "base/headroom.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/protocol/http.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/link_candidate.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/transit.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/look_ahead.h"
#include "node/worker/slots/long_restore.h"
#include "node/worker/state/worker.h"

/* Reads of a disconnected client that are skipped for one batch of requests. */
#define SKIPPED_READS_MAX (8 * REQUESTS_MAX)

/* ---- request lists ---- */

/* Sets the fields of a list that has not been extended. */
static void use_own_items(struct request_list *list) {
    list->items = list->own_items;
    list->capacity = REQUESTS_MAX;
    list->extension_bytes = 0;
    list->extension_total = NULL;
}

/* Frees the items of an extended list, and takes it out of the total. */
static void end_extension(struct request_list *list) {
    *list->extension_total -= list->extension_bytes;
    memory_free(list->items);
    use_own_items(list);
}

/* Forgets the requests, and frees what they hold. */
void request_list_clear(struct request_list *list) {
    if (UNLIKELY(list->fetch != NULL)) {
        fetching_drop(list);
    }
    if (UNLIKELY(list->restore != NULL)) {
        long_restore_drop(list->restore);
        list->restore = NULL;
    }
    if (list->count > 0 && list->items[list->count - 1].has_blocks) {
        for (uint32_t i = 0; i < list->items[list->count - 1].args_count; i++) {
            block_release(list->blocks[i]);
        }
        memory_free(list->blocks);
        list->blocks = NULL;
    }
    if (UNLIKELY(list->extension_total != NULL)) {
        end_extension(list);
    }
    list->count = 0;
    list->next = 0;
    list->spans_count = 0;
}

void request_list_free(struct request_list *list) {
    request_list_clear(list);
    memory_free(list->spans);
    memory_free(list);
}

/* ---- spare room of the worker ---- */

char *worker_borrow_input(struct worker *worker) {
    return worker->spare_inputs_count > 0 ? worker->spare_inputs[--worker->spare_inputs_count]
                                          : memory_alloc(INPUT_BYTES);
}

void worker_return_input(struct worker *worker, char *input) {
    if (worker->spare_inputs_count < SPARE_INPUTS_MAX) {
        worker->spare_inputs[worker->spare_inputs_count++] = input;
    } else {
        memory_free(input);
    }
}

struct request_list *worker_borrow_list(struct worker *worker) {
    struct list *link = list_pop_front(&worker->spare_lists);
    if (link != NULL) {
        worker->spare_lists_count--;
        return LIST_ENTRY(link, struct request_list, link);
    }
    struct request_list *list = memory_alloc(sizeof(*list));
    list_init(&list->link);
    list->count = 0;
    list->next = 0;
    list->spans_count = 0;
    list->spans_capacity = 0;
    list->spans = NULL;
    list->blocks = NULL;
    list->restore = NULL;
    list->fetch = NULL;
    use_own_items(list);
    return list;
}

void worker_return_list(struct worker *worker, struct request_list *list) {
    request_list_clear(list);
    if (worker->spare_lists_count < SPARE_LISTS_MAX && list->spans_capacity <= ARGUMENTS_KEPT_MAX) {
        list_push_front(&worker->spare_lists, &list->link);
        worker->spare_lists_count++;
    } else {
        request_list_free(list);
    }
}

/* ---- room ---- */

/* The large value is complete, or given up. */
static void large_end(struct connection *connection) {
    connection->home->announced_bytes -= connection->large_announced;
    connection->large_announced = 0;
    connection->large = NULL;
}

static void input_release(struct connection *connection) {
    if (connection->input != NULL && connection->input_capacity == INPUT_BYTES) {
        worker_return_input(connection->home, connection->input);
    } else {
        memory_free(connection->input);
    }
    connection->input = NULL;
    connection->input_capacity = 0;
    connection->input_length = 0;
    connection->parsed = 0;
}

void connection_input_free(struct connection *connection) {
    if (connection->requests != NULL) {
        worker_return_list(connection->home, connection->requests);
        connection->requests = NULL;
    }
    input_release(connection);
    parser_free(&connection->parser);
    block_release(connection->large);
    large_end(connection);
}

/* ---- reading ---- */

static void close_without_memory(struct connection *connection, size_t bytes) {
    log_warning("Closing client id=%llu addr=%s: no memory for a request of %zu bytes",
                (unsigned long long)connection->id, connection->peer, bytes);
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
    char *old_start = connection->input + connection->parsed;
    size_t left = connection->input_length - connection->parsed;
    if (connection->parsed > 0) {
        memmove(connection->input, old_start, left);
    } else if (connection->input_length == connection->input_capacity) {
        size_t limit = (size_t)connection->home->node->options->client_query_buffer_limit;
        if (connection->input_capacity >= limit) {
            close_over_query_limit(connection);
            return false;
        }
        size_t doubled = connection->input_capacity * 2;
        size_t capacity = doubled < limit ? doubled : limit;
        transit_declare(connection, capacity);
        char *grown =
            headroom_has_pages(connection->input_length) ? memory_try_alloc(capacity) : NULL;
        if (grown == NULL) {
            close_without_memory(connection, capacity);
            return false;
        }
        memcpy(grown, connection->input, connection->input_length);
        input_release(connection);
        connection->input = grown;
        connection->input_capacity = capacity;
    }
    parser_rebase(&connection->parser, old_start, connection->input);
    connection->input_length = left;
    connection->parsed = 0;
    return true;
}

/* Counts input for the statistics, the limits of the tick, and the schedule. */
static inline void count_read(struct connection *connection, size_t bytes) {
    connection->read_bytes += bytes;
    connection->home->work.read_bytes += bytes;
    schedule_charge_bytes(&connection->account, bytes, transport_is_tls(&connection->transport));
}

/* Whether a client's replies wait for their turn to be written, or for space in the socket. */
static bool is_sending(const struct connection *connection) {
    return connection->face != FACE_TUNNEL && connection_output_bytes(connection) != 0 &&
           (list_is_linked(&connection->write_link) || !connection->is_writable);
}

/* Handles the end of the input, or a read that would block. After a half-close, the client still
 * gets the replies that are being sent or that wait for the WAL, a quorum or a read lease. */
static void end_input(struct connection *connection, enum network_status status) {
    if (status == NETWORK_CLOSED &&
        (quorum_gate_is_empty(connection) ? connection->is_gated || is_sending(connection)
                                          : delay_try_linger(connection))) {
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
    } else if (status != NETWORK_WOULD_BLOCK) {
        connection_close(connection);
    }
}

void connection_end_wait_if_left(struct connection *connection) {
    tls_transport_read_ahead(&connection->transport);
    if (connection->closes || !transport_peer_has_left(&connection->transport)) {
        return;
    }
    /* Only closing cancels an operation on several nodes, or a remote wait that is overdue. */
    const bool waits_remotely = connection->remote.is_blocked;
    if (connection->face == FACE_TUNNEL || connection->remote.operation != NULL ||
        (waits_remotely && connection_state(connection) != CONNECTION_REMOTE_BLOCKED)) {
        connection_close(connection);
        return;
    }
    end_input(connection, NETWORK_CLOSED);
    if (connection->closes) {
        return;
    }
    /* The run stage discards the remaining requests. Neither caller runs while this thread serves a
     * key's queue, so a waiter can leave its queues here. */
    connection_end_suspension(connection);
    if (connection->blocked != NULL) {
        blocking_forget(connection);
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->runnable);
    } else if (waits_remotely) {
        /* Closing the tunnels ends the wait on the owner. */
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_CLOSED});
        connection_move(connection, CONNECTION_RUNNABLE, &connection->home->runnable);
    }
}

/* Whether the client's first bytes begin a TLS handshake: a record of type 22, version 3. */
static bool begins_with_tls(const struct connection *connection, size_t length) {
    return connection->read_bytes == 0 && length >= 2 &&
           memcmp(connection->input, "\x16\x03", 2) == 0;
}

/* Offers the socket to the HTTP listener if the client's first line asks for the metrics. The line
 * may have come in pieces. True: the listener has taken the socket. */
static bool is_taken_for_scrape(struct connection *connection, size_t fresh_bytes) {
    struct node *node = connection->home->node;
    const struct span input = span_of(connection->input, connection->input_length + fresh_bytes);
    return connection->input_length == connection->read_bytes && connection->parsed == 0 &&
           node->take_scrape != NULL && http_asks_for_metrics(input) &&
           node->take_scrape(node, &connection->transport, input);
}

/* Reads into the input. Answers the bytes, or 0 when there is nothing more for now. */
static size_t read_input(struct connection *connection) {
    if (connection->input == NULL) {
        connection->input = worker_borrow_input(connection->home);
        connection->input_capacity = INPUT_BYTES;
    } else if (connection->input_length == connection->input_capacity &&
               !input_make_room(connection)) {
        return 0;
    }
    size_t room = connection->input_capacity - connection->input_length;
    struct network_result result =
        transport_read(&connection->transport, connection->input + connection->input_length, room);
    connection->home->reads++;
    if (result.status != NETWORK_MOVED) {
        end_input(connection, result.status);
        return 0;
    }
    if (UNLIKELY(begins_with_tls(connection, result.bytes))) {
        /* As an inline command, the handshake might wait for its line's end for ever. */
        log_notice("Closing a client that speaks TLS at a port without TLS (addr=%s)",
                   connection->peer);
        connection_close(connection);
        return 0;
    }
    if (UNLIKELY(connection->read_bytes < HTTP_METRICS_LINE_BYTES_MAX) &&
        is_taken_for_scrape(connection, result.bytes)) {
        connection_close(connection);
        return 0;
    }
    connection->input_length += result.bytes;
    connection->flags |= CONNECTION_INPUT_LEFT;
    count_read(connection, result.bytes);
    return result.bytes < room ? 0 : result.bytes;
}

/* Whether the request that is being read is RESTORE or RESTORE-ASKING. */
static bool is_reading_restore(const struct connection *connection) {
    const struct arguments *arguments = &connection->parser.arguments;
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
    struct block *block = connection->large;
    if (block->length < block->capacity) {
        return true;
    }
    size_t capacity = block->capacity * LARGE_GROWTH;
    if (capacity > connection->large_length) {
        capacity = connection->large_length;
    }
    return large_reserve(connection, &connection->large, capacity);
}

static size_t read_large(struct connection *connection, size_t budget) {
    if (!large_make_room(connection)) {
        close_without_memory(connection, connection->large_length);
        return 0;
    }
    struct block *block = connection->large;
    size_t end =
        block->capacity < connection->large_length ? block->capacity : connection->large_length;
    size_t room = end - block->length < budget ? end - block->length : budget;
    struct network_result result =
        transport_read(&connection->transport, block->bytes + block->length, room);
    connection->home->reads++;
    if (result.status != NETWORK_MOVED) {
        end_input(connection, result.status);
        return 0;
    }
    block->length += result.bytes;
    if (block->length == connection->large_length) {
        if (!parser_large_done(&connection->parser, block)) {
            close_without_memory(connection, block->length);
            return 0;
        }
        connection->large_bytes += block->length;
        large_end(connection);
        connection->flags |= CONNECTION_INPUT_LEFT;
    }
    count_read(connection, result.bytes);
    return result.bytes < room ? 0 : result.bytes;
}

static void read_all(struct connection *connection) {
    size_t budget = CONNECTION_READ_BYTES_MAX;
    for (;;) {
        size_t got =
            connection->large != NULL ? read_large(connection, budget) : read_input(connection);
        /* A full input is parsed before more is read: what comes may be a large value. */
        if (got == 0 || got >= budget || connection->large == NULL) {
            return;
        }
        budget -= got;
    }
}

/* The size of the block that a large value starts with. */
static size_t large_first_bytes(struct connection *connection, size_t length, size_t taken) {
    struct worker *home = connection->home;
    if (home->announced_bytes + (length - taken) <= LARGE_ANNOUNCED_BYTES_MAX) {
        connection->large_announced = length - taken;
        home->announced_bytes += length - taken;
        return length;
    }
    size_t first = LARGE_FIRST_BYTES > taken ? LARGE_FIRST_BYTES : taken;
    return first < length ? first : length;
}

/* What waits to become one request, or is queued by MULTI: what client-query-buffer-limit
 * bounds. */
static bool is_over_query_limit(const struct connection *connection) {
    size_t bytes = connection->input_length - connection->parsed + connection->large_bytes;
    if (connection->large != NULL) {
        bytes += connection->large->length;
    }
    if (connection->transaction != NULL) {
        bytes += connection->transaction->queued_bytes;
    }
    return bytes > (size_t)connection->home->node->options->client_query_buffer_limit;
}

void connection_read(struct connection *connection) {
    if ((connection->flags & (CONNECTION_PARSE_FAILED | CONNECTION_CLOSE_AFTER_REPLY)) != 0) {
        return;
    }
    connection->last_active_ms = connection->home->steady_ms;
    read_all(connection);
    if (UNLIKELY(connection->large != NULL || connection->large_bytes != 0 ||
                 connection->transaction != NULL) &&
        !connection->closes && is_over_query_limit(connection)) {
        close_over_query_limit(connection);
    }
}

/* ---- parsing ---- */

/* The parser met a large value: what of it is in the input moves to a block. False: there is no
 * memory for it. */
static bool large_begin(struct connection *connection) {
    char *start = connection->input + connection->parsed + connection->parser.consumed;
    size_t there = connection->input_length - (size_t)(start - connection->input);
    size_t length = connection->parser.large_length;
    size_t taken = there < length ? there : length;
    transit_declare(connection, length);
    struct block *block = NULL;
    if (!large_reserve(connection, &block, large_first_bytes(connection, length, taken))) {
        return false;
    }
    memcpy(block->bytes, start, taken);
    block->length = taken;
    memmove(start, start + taken, there - taken);
    connection->input_length -= taken;
    connection->large_length = length;
    if (taken == length) {
        if (!parser_large_done(&connection->parser, block)) {
            block_release(block);
            large_end(connection);
            return false;
        }
        connection->large_bytes += length;
        large_end(connection);
    } else {
        connection->large = block;
    }
    return true;
}

/* False: there is no memory for so many. */
static bool spans_grow(struct request_list *list, uint32_t count) {
    uint64_t capacity = ((uint64_t)list->spans_count + count) * 2;
    struct span *spans = capacity > UINT32_MAX
                             ? NULL
                             : memory_try_realloc(list->spans, capacity * sizeof(struct span));
    if (spans == NULL) {
        return false;
    }
    list->spans = spans;
    list->spans_capacity = (uint32_t)capacity;
    return true;
}

/* Copies the parsed command's arguments to the list. NULL: there is no memory for them. */
static struct request *request_add(struct connection *connection) {
    struct request_list *list = connection->requests;
    struct arguments *arguments = &connection->parser.arguments;
    if (list->spans_capacity - list->spans_count < arguments->count &&
        !spans_grow(list, arguments->count)) {
        return NULL;
    }
    struct request *request = &list->items[list->count++];
    *request = (struct request){
        .args_at = list->spans_count,
        .args_count = arguments->count,
        .bytes = connection->parser.consumed,
    };
    /* Few as they mostly are, a loop is faster than a call. */
    for (uint32_t i = 0; i < arguments->count; i++) {
        list->spans[list->spans_count + i] = arguments->items[i];
    }
    list->spans_count += arguments->count;
    if (UNLIKELY(arguments->blocks != NULL)) {
        list->blocks = arguments->blocks;
        arguments->blocks = NULL;
        request->has_blocks = true;
        /* Large arguments bypass the input buffer, so the parser has not counted them. */
        for (uint32_t i = 0; i < arguments->count; i++) {
            request->bytes += list->blocks[i] != NULL ? list->blocks[i]->length : 0;
        }
    }
    return request;
}

/* Adds the short commands at the start of the input to the list, up to `most` requests. Their
 * arguments go straight to their place. */
__attribute__((always_inline)) static inline void add_short_requests(struct connection *connection,
                                                                     uint32_t most) {
    struct request_list *list = connection->requests;
    const char *next = connection->input + connection->parsed;
    const char *end = connection->input + connection->input_length;
    while (list->count < most && next != end &&
           (LIKELY(list->spans_capacity - list->spans_count >= PARSER_SHORT_ARGUMENTS_MAX) ||
            spans_grow(list, PARSER_SHORT_ARGUMENTS_MAX))) {
        struct short_command command =
            parser_read_short(next, (size_t)(end - next), list->spans + list->spans_count);
        if (command.count == 0) {
            break;
        }
        list->items[list->count++] = (struct request){
            .args_at = list->spans_count, .args_count = command.count, .bytes = command.bytes};
        list->spans_count += command.count;
        next += command.bytes;
    }
    connection->parsed = (size_t)(next - connection->input);
}

/* The parser's error is told when the requests before it have run. */
static void fail_parsing(struct connection *connection) {
    connection->flags &= ~(unsigned)CONNECTION_INPUT_LEFT;
    connection->flags |= CONNECTION_PARSE_FAILED;
}

/* Parses requests until the list has `most`. Returns false if the connection has been closed. */
__attribute__((always_inline)) static inline bool parse_requests(struct connection *connection,
                                                                 uint32_t most) {
    const struct request_list *list = connection->requests;
    bool is_authenticated = (connection->flags & CONNECTION_AUTHENTICATED) != 0;
    struct parser_limits limits = {
        .bulk_bytes_max = (size_t)connection->home->node->store_options->proto_max_bulk_len,
        .authenticated = is_authenticated,
        .take_large = true,
    };
    struct parser *parser = &connection->parser;
    for (;;) {
        if (LIKELY(parser_is_idle(parser))) {
            add_short_requests(connection, most);
        }
        if (list->count == most) {
            break;
        }
        enum parser_status status =
            parser_next(parser, connection->input + connection->parsed,
                        connection->input_length - connection->parsed, &limits);
        if (status == PARSER_READY) {
            connection->parsed += parser->consumed;
            connection->large_bytes = 0;
            if (parser->arguments.count == 0) {
                continue;
            }
            const struct request *request = request_add(connection);
            if (UNLIKELY(request == NULL)) {
                parser->error = PARSER_OUT_OF_MEMORY;
                fail_parsing(connection);
                break;
            }
            if (request->has_blocks || parser->unquoted.length > 0) {
                break; /* Its arguments are the parser's or the list's last: no further for now. */
            }
        } else if (status == PARSER_LARGE) {
            if (!large_begin(connection)) {
                connection->flags &= ~(unsigned)CONNECTION_INPUT_LEFT;
                close_without_memory(connection, parser->large_length);
                return false;
            }
            if (connection->large != NULL) {
                connection->flags &= ~(unsigned)CONNECTION_INPUT_LEFT;
                break;
            }
        } else if (status == PARSER_ERROR) {
            fail_parsing(connection);
            break;
        } else {
            connection->flags &= ~(unsigned)CONNECTION_INPUT_LEFT;
            break;
        }
    }
    return true;
}

/* Whether the request is known to be a data command, which cannot change the session. */
static bool is_data_request(const struct request *request) {
    return request->command != NULL && request->command->first_key != 0;
}

/* Whether clients send this data command only for its reply. PFCOUNT also caches its result. */
static bool only_replies(const struct command *command) {
    return (command->flags & COMMAND_READONLY) != 0 && (command->keys[0].flags & KEY_RO) != 0 &&
           strcmp(command->name, "touch") != 0;
}

/* Whether a read after the parsed requests would have no effect. A read can abort a transaction,
 * use up ASKING, or track a key for another connection. */
static bool may_skip_reads(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    for (uint32_t i = list->next; i < list->count; i++) {
        if (!is_data_request(&list->items[i])) {
            return false;
        }
    }
    return !connection_in_multi(connection) && (connection->flags & CONNECTION_ASKING) == 0 &&
           connection->tracker == NULL;
}

/* Like parse_requests(), but omits the reads of a disconnected client. Under overload, they would
 * compete with the client's own retries. */
__attribute__((noinline)) static bool parse_without_reads(struct connection *connection,
                                                          uint32_t most) {
    struct request_list *list = connection->requests;
    bool may_skip = may_skip_reads(connection);
    for (uint32_t skipped = 0; list->count < most;) {
        const uint32_t count = list->count;
        if (!parse_requests(connection, count + 1)) {
            return false;
        }
        struct request *request = &list->items[count];
        if (list->count == count || request->has_blocks || connection->parser.unquoted.length > 0) {
            break;
        }
        look_ahead_know(connection->home, connection, request);
        may_skip = may_skip && is_data_request(request);
        if (may_skip && only_replies(request->command->command)) {
            if (++skipped > SKIPPED_READS_MAX) {
                break;
            }
            list->count = count;
            list->spans_count = request->args_at;
        }
    }
    return true;
}

/* Parses the next batch of requests. Returns false if the connection has been closed. */
__attribute__((always_inline)) static inline bool parse_batch(struct connection *connection,
                                                              uint32_t most) {
    return UNLIKELY(connection->has_departed) ? parse_without_reads(connection, most)
                                              : parse_requests(connection, most);
}

bool connection_parse(struct connection *connection) {
    struct request_list *list = connection->requests;
    if (list != NULL && list->next < list->count) {
        return true;
    }
    if ((connection->flags & CONNECTION_INPUT_LEFT) == 0 || connection->large != NULL) {
        return false;
    }
    if (list == NULL) {
        list = worker_borrow_list(connection->home);
        connection->requests = list;
    } else {
        request_list_clear(list);
    }
    /* Before authentication the next command's limits depend on this one. */
    const uint32_t most = (connection->flags & CONNECTION_AUTHENTICATED) != 0 ? REQUESTS_MAX : 1;
    if (!parse_batch(connection, most)) {
        return false;
    }
    connection->turn += list->count;
    connection->account.used_us += list->count;
    return list->count > 0 &&
           (LIKELY(connection->candidate == NULL) || link_candidate_screen(connection));
}

/* Whether more requests may follow in the list. Only the last request can have arguments outside of
 * the input. */
static bool may_extend(const struct connection *connection) {
    const struct request_list *list = connection->requests;
    const unsigned ended = CONNECTION_PARSE_FAILED | CONNECTION_CLOSE_AFTER_REPLY;
    return (connection->flags & (ended | CONNECTION_AUTHENTICATED)) == CONNECTION_AUTHENTICATED &&
           !connection->closes && connection->candidate == NULL && connection->large == NULL &&
           connection->parser.unquoted.length == 0 && list->restore == NULL &&
           !list->items[list->count - 1].has_blocks;
}

/* Appends up to REQUESTS_MAX requests from the input that has been read, and accounts for them. */
static void parse_extension(struct connection *connection, size_t *total_bytes) {
    struct request_list *list = connection->requests;
    if ((connection->flags & CONNECTION_INPUT_LEFT) == 0 ||
        connection->parsed == connection->input_length) {
        return;
    }
    const uint32_t count = list->count;
    const uint32_t spans_count = list->spans_count;
    const size_t parsed = connection->parsed;
    if (list->extension_total == NULL) {
        list->extension_total = total_bytes;
        list->items = memory_copy(list->own_items, sizeof(list->own_items));
    }
    if (list->capacity - count < REQUESTS_MAX) {
        list->capacity *= 2;
        list->items = memory_realloc(list->items, list->capacity * sizeof(struct request));
    }
    parse_batch(connection, count + REQUESTS_MAX);
    const size_t bytes = connection->parsed - parsed +
                         (list->count - count) * sizeof(struct request) +
                         (list->spans_count - spans_count) * sizeof(struct span);
    connection->account.used_us += list->count - count;
    list->extension_bytes += bytes;
    *total_bytes += bytes;
}

void connection_extend_requests(struct connection *connection, size_t input_bytes_max,
                                size_t *total_bytes) {
    const uint32_t count = connection->requests->count;
    ASSERT(connection->requests->next < count);
    if (may_extend(connection)) {
        parse_extension(connection, total_bytes);
    }
    if (connection->requests->count == count && may_extend(connection) &&
        connection_buffer_input(connection, input_bytes_max, true)) {
        parse_extension(connection, total_bytes);
    }
}

void connection_requests_done(struct connection *connection) {
    if (connection->requests != NULL) {
        worker_return_list(connection->home, connection->requests);
        connection->requests = NULL;
    }
    if (connection->parsed == connection->input_length && connection->input != NULL) {
        input_release(connection);
    }
}

/* Moves the input from `old_input` on to a buffer of this capacity. Parsed requests stay valid. */
static void input_move(struct connection *connection, const char *old_input, size_t capacity) {
    const size_t skipped = (size_t)(old_input - connection->input);
    const size_t length = connection->input_length - skipped;
    const size_t parsed = connection->parsed - skipped;
    char *input = memory_alloc(capacity);
    memcpy(input, old_input, length);
    struct request_list *list = connection->requests;
    for (uint32_t i = 0; list != NULL && i < list->spans_count; i++) {
        const uintptr_t offset = (uintptr_t)list->spans[i].bytes - (uintptr_t)old_input;
        list->spans[i].bytes = offset <= length ? input + offset : list->spans[i].bytes;
    }
    parser_rebase(&connection->parser, old_input + parsed, input + parsed);
    input_release(connection);
    connection->input = input;
    connection->input_capacity = capacity;
    connection->input_length = length;
    connection->parsed = parsed;
}

/* Turns an extended list into an ordinary one by dropping the finished requests and their input.
 * Does nothing if too many requests remain, or if anything refers to their indexes. */
static void drop_finished(struct connection *connection) {
    struct request_list *list = connection->requests;
    const uint32_t count = list->count - list->next;
    if (count == 0 || count > REQUESTS_MAX || list->fetch != NULL ||
        connection->remote.operation != NULL || !may_extend(connection)) {
        return;
    }
    const uint32_t first_span = list->items[list->next].args_at;
    for (uint32_t i = 0; i < count; i++) {
        list->own_items[i] = list->items[list->next + i];
        list->own_items[i].args_at -= first_span;
    }
    end_extension(list);
    list->next = 0;
    list->count = count;
    list->spans_count -= first_span;
    list->spans_capacity = list->spans_count;
    memmove(list->spans, list->spans + first_span, list->spans_count * sizeof(struct span));
    list->spans = memory_realloc(list->spans, list->spans_count * sizeof(struct span));
    const char *first = list->spans[0].bytes;
    input_move(connection, first, connection->input_length - (size_t)(first - connection->input));
}

void connection_shrink_input(struct connection *connection) {
    if (connection->requests != NULL && connection->requests->extension_total != NULL) {
        drop_finished(connection);
    }
    const size_t length = connection->input_length;
    if (connection->input_capacity != INPUT_BYTES || length == 0 || length > INPUT_BYTES / 2) {
        return;
    }
    input_move(connection, connection->input, length);
}

bool connection_buffer_input(struct connection *connection, size_t bytes_max, bool is_transit) {
    const size_t length = connection->input_length;
    if (connection->input == NULL || connection->large != NULL || length >= bytes_max ||
        (connection->flags & CONNECTION_PARSE_FAILED) != 0) {
        return false;
    }
    if (length == connection->input_capacity) {
        if (is_transit) {
            transit_declare(connection, 2 * length);
        }
        input_move(connection, connection->input, 2 * length < bytes_max ? 2 * length : bytes_max);
    }
    const struct network_result result = transport_read(
        &connection->transport, connection->input + length, connection->input_capacity - length);
    if (result.status != NETWORK_MOVED) {
        return result.status == NETWORK_WOULD_BLOCK;
    }
    connection->input_length += result.bytes;
    connection->flags |= CONNECTION_INPUT_LEFT;
    connection->last_active_ms = connection->home->steady_ms;
    count_read(connection, result.bytes);
    return true;
}
