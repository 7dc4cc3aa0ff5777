#include "node/worker/running/parsing.h"

#include "node/worker/cold/fetching.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/link_candidate.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/running/look_ahead.h"
#include "node/worker/state/worker.h"

#include <string.h>

/* Reads of a disconnected client that are skipped for one batch of requests. */
#define SKIPPED_READS_MAX (8 * REQUESTS_MAX)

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
static void request_list_clear(struct request_list *list) {
    if (UNLIKELY(list->fetch != NULL)) {
        fetching_drop(list);
    }
    if (UNLIKELY(list->long_command != NULL)) {
        long_commands_drop(long_commands_take(list));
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

struct request_list *worker_borrow_list(struct worker *worker) {
    struct list *link = list_pop_front(&worker->spares.lists);
    if (link != NULL) {
        worker->spares.lists_count--;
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
    list->long_command = NULL;
    list->fetch = NULL;
    use_own_items(list);
    return list;
}

static void return_list(struct worker *worker, struct request_list *list) {
    request_list_clear(list);
    if (worker->spares.lists_count < SPARE_LISTS_MAX &&
        list->spans_capacity <= ARGUMENTS_KEPT_MAX) {
        list_push_front(&worker->spares.lists, &list->link);
        worker->spares.lists_count++;
    } else {
        request_list_free(list);
    }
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
    struct arguments *arguments = &connection->input.parser.arguments;
    if (list->spans_capacity - list->spans_count < arguments->count &&
        !spans_grow(list, arguments->count)) {
        return NULL;
    }
    struct request *request = &list->items[list->count++];
    *request = (struct request){
        .args_at = list->spans_count,
        .args_count = arguments->count,
        .bytes = connection->input.parser.consumed,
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
    const char *next = connection->input.bytes + connection->input.parsed;
    const char *end = connection->input.bytes + connection->input.length;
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
    connection->input.parsed = (size_t)(next - connection->input.bytes);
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
    struct parser *parser = &connection->input.parser;
    for (;;) {
        if (LIKELY(parser_is_idle(parser))) {
            add_short_requests(connection, most);
        }
        if (list->count == most) {
            break;
        }
        enum parser_status status =
            parser_next(parser, connection->input.bytes + connection->input.parsed,
                        connection->input.length - connection->input.parsed, &limits);
        if (status == PARSER_READY) {
            connection->input.parsed += parser->consumed;
            connection->input.large_bytes = 0;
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
            if (!connection_begin_large(connection)) {
                connection->flags &= ~(unsigned)CONNECTION_INPUT_LEFT;
                connection_close_without_memory(connection, parser->large_length);
                return false;
            }
            if (connection->input.large != NULL) {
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
        if (list->count == count || request->has_blocks ||
            connection->input.parser.unquoted.length > 0) {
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
    return UNLIKELY(connection->output.has_departed) ? parse_without_reads(connection, most)
                                                     : parse_requests(connection, most);
}

bool connection_parse(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    ASSERT_IN_TESTS(!connection->is_away);
    struct request_list *list = connection->requests;
    if (list != NULL && list->next < list->count) {
        return true;
    }
    if ((connection->flags & CONNECTION_INPUT_LEFT) == 0 || connection->input.large != NULL) {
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
           !connection->closes && connection->candidate == NULL &&
           connection->input.large == NULL && connection->input.parser.unquoted.length == 0 &&
           !list->items[list->count - 1].has_blocks;
}

/* Appends up to REQUESTS_MAX requests from the input that has been read, and accounts for them. */
static void parse_extension(struct connection *connection, size_t *total_bytes) {
    struct request_list *list = connection->requests;
    if ((connection->flags & CONNECTION_INPUT_LEFT) == 0 ||
        connection->input.parsed == connection->input.length) {
        return;
    }
    const uint32_t count = list->count;
    const uint32_t spans_count = list->spans_count;
    const size_t parsed = connection->input.parsed;
    if (list->extension_total == NULL) {
        list->extension_total = total_bytes;
        list->items = memory_copy(list->own_items, sizeof(list->own_items));
    }
    if (list->capacity - count < REQUESTS_MAX) {
        list->capacity *= 2;
        list->items = memory_realloc(list->items, list->capacity * sizeof(struct request));
    }
    parse_batch(connection, count + REQUESTS_MAX);
    const size_t bytes = connection->input.parsed - parsed +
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
        return_list(connection->home, connection->requests);
        connection->requests = NULL;
    }
    if (connection->input.parsed == connection->input.length && connection->input.bytes != NULL) {
        connection_release_input(connection);
    }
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
    connection_move_input(connection, first,
                          connection->input.length - (size_t)(first - connection->input.bytes));
}

void connection_shrink_input(struct connection *connection) {
    if (connection->requests != NULL && connection->requests->extension_total != NULL) {
        drop_finished(connection);
    }
    const size_t length = connection->input.length;
    if (connection->input.capacity != INPUT_BYTES || length == 0 || length > INPUT_BYTES / 2) {
        return;
    }
    connection_move_input(connection, connection->input.bytes, length);
}
