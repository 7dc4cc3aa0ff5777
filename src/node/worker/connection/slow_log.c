#include "node/worker/connection/slow_log.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/units.h"
#include "core/execute/secrets.h"
#include "node/worker/connection/slow_commands.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/session.h"

#include <string.h>

/* The node's own log has what the node has executed. The cluster-wide log has whole requests in
 * place of their parts. Both share one list. */
enum view { VIEW_NODE = 1 << 0, VIEW_CLUSTER = 1 << 1 };

struct slow_entry {
    struct list link;
    int64_t id;
    int64_t time_us; /* wall clock; distinct within a list, and the ID in the cluster-wide log */
    int64_t amount;
    unsigned views;
    size_t length;
    char rest[]; /* of the reply: arguments, address, name: the same bytes in RESP2 and RESP3 */
};

void slow_log_init(struct slow_log *log) {
    mutex_init(&log->mutex, MUTEX_SLOW_LOG);
    for (int kind = 0; kind < SLOW_KINDS; kind++) {
        log->lists[kind] = (struct slow_list){.count = 0};
        list_init(&log->lists[kind].entries);
    }
}

/* Drops the oldest entries until so many are left. */
static void trim(struct slow_list *list, int64_t count_max) {
    for (; list->count > count_max; list->count--) {
        struct list *link = list->entries.previous;
        list_remove(link);
        memory_free(LIST_ENTRY(link, struct slow_entry, link));
    }
}

void slow_log_free(struct slow_log *log) {
    for (int kind = 0; kind < SLOW_KINDS; kind++) {
        trim(&log->lists[kind], 0);
    }
    mutex_destroy(&log->mutex);
}

static void write_argument(struct reply *reply, struct span argument) {
    if (argument.length <= SLOW_LOG_ARGUMENT_BYTES_MAX) {
        reply_bulk(reply, argument);
        return;
    }
    struct buffer text = BUFFER_EMPTY;
    buffer_append(&text, argument.bytes, SLOW_LOG_ARGUMENT_BYTES_MAX);
    buffer_format(&text, "... (%zu more bytes)", argument.length - SLOW_LOG_ARGUMENT_BYTES_MAX);
    reply_bulk(reply, buffer_span(&text));
    buffer_free(&text);
}

static void write_arguments(struct reply *reply, const struct queued_command *command,
                            uint64_t redacted) {
    uint32_t count = command->args_count;
    uint32_t shown = count > SLOW_LOG_ARGUMENTS_MAX ? SLOW_LOG_ARGUMENTS_MAX - 1 : count;
    reply_array(reply, shown == count ? count : shown + 1);
    for (uint32_t i = 0; i < shown; i++) {
        write_argument(reply, argument_is_redacted(redacted, i) ? span_of_string(REDACTED_TEXT)
                                                                : command->args[i]);
    }
    if (shown < count) {
        struct buffer text = BUFFER_EMPTY;
        buffer_format(&text, "... (%u more arguments)", count - shown);
        reply_bulk(reply, buffer_span(&text));
        buffer_free(&text);
    }
}

static struct slow_entry *slow_entry_new(const struct connection *connection,
                                         const struct queued_command *command, uint64_t redacted) {
    struct reply rest;
    reply_init(&rest, 2);
    write_arguments(&rest, command, redacted);
    reply_bulk_string(&rest, connection->origin.peer);
    reply_bulk_string(&rest, connection->client.name == NULL ? "" : connection->client.name);
    struct slow_entry *entry = memory_alloc(sizeof(*entry) + rest.buffer.length);
    list_init(&entry->link);
    entry->length = rest.buffer.length;
    memcpy(entry->rest, rest.buffer.bytes, rest.buffer.length);
    reply_free(&rest);
    return entry;
}

/* Whether the command is an internal step that the cluster-wide log must not show. */
static bool is_internal(const struct connection *connection, const struct queued_command *command) {
    const struct command_entry *entry = command->command;
    if (!client_counts_are_remote(connection)) {
        return entry != NULL && strcmp(entry->full_name, "replconf") == 0;
    }
    return connection->remote.skips_slow_log || connection->remote.only_counts ||
           (entry != NULL && client_counts_is_helper(connection, command));
}

/* Adds an entry to the given views if the cost reaches its list's threshold. */
static void add_entry(struct node *node, const struct connection *connection,
                      const struct queued_command *command, uint64_t redacted,
                      struct slow_cost cost, unsigned views) {
    const struct worker_options *options = node->options;
    const struct {
        int64_t threshold;
        int64_t count_max;
    } limits[] = {
        [SLOW_DURATION] = {options->slowlog_log_slower_than, options->slowlog_max_len},
        [SLOW_LARGE_REQUEST] = {options->commandlog_request_larger_than,
                                options->commandlog_large_request_max_len},
        [SLOW_LARGE_REPLY] = {options->commandlog_reply_larger_than,
                              options->commandlog_large_reply_max_len},
    };
    if (limits[cost.kind].threshold < 0 || limits[cost.kind].count_max == 0 ||
        cost.amount < limits[cost.kind].threshold) {
        return;
    }
    struct slow_list *list = &node->slow_log.lists[cost.kind];
    struct slow_entry *entry = slow_entry_new(connection, command, redacted);
    entry->amount = cost.amount;
    entry->views = views;
    mutex_lock(&node->slow_log.mutex);
    entry->id = (views & VIEW_NODE) != 0 ? list->next_id++ : 0;
    entry->time_us = clock_wall_us();
    if (list->count > 0) {
        const int64_t ahead_us =
            LIST_ENTRY(list->entries.next, struct slow_entry, link)->time_us - entry->time_us;
        entry->time_us += ahead_us >= 0 && ahead_us < US_PER_MS ? ahead_us + 1 : 0;
    }
    list_push_front(&list->entries, &entry->link);
    list->count++;
    trim(list, limits[cost.kind].count_max);
    mutex_unlock(&node->slow_log.mutex);
}

void slow_log_note(struct node *node, const struct connection *connection,
                   const struct queued_command *command, uint64_t redacted, struct slow_cost cost) {
    add_entry(node, connection, command, redacted, cost,
              is_internal(connection, command) ? VIEW_NODE : VIEW_NODE | VIEW_CLUSTER);
}

/* Returns the number of entries in a view. The caller holds the mutex. */
static int64_t count_in(const struct slow_list *list, enum view view) {
    int64_t count = 0;
    LIST_FOR_EACH(link, &list->entries) {
        count += (LIST_ENTRY(link, struct slow_entry, link)->views & view) != 0;
    }
    return count;
}

int64_t slow_log_count(struct slow_log *log, enum slow_kind kind) {
    mutex_lock(&log->mutex);
    int64_t count = count_in(&log->lists[kind], VIEW_NODE);
    mutex_unlock(&log->mutex);
    return count;
}

/* ---- slow_commands.h ---- */

void slow_log_note_remote(const struct connection *connection, struct reply_mark mark,
                          int64_t duration_us) {
    const struct request *request = connection_next_request(connection);
    const struct queued_command command = request_command(connection, request);
    const struct reply *reply = &connection->reply;
    size_t written_bytes = reply->buffer.length - mark.at;
    for (uint32_t i = mark.blocks_count; i < reply->blocks_count; i++) {
        written_bytes += reply->blocks[i].length;
    }
    const int64_t amounts[SLOW_KINDS] = {[SLOW_DURATION] = duration_us,
                                         [SLOW_LARGE_REQUEST] = (int64_t)request->bytes,
                                         [SLOW_LARGE_REPLY] = (int64_t)written_bytes};
    for (enum slow_kind kind = 0; kind < SLOW_KINDS; kind++) {
        add_entry(connection->home->node, connection, &command, secrets_find(&command),
                  (struct slow_cost){kind, amounts[kind]}, VIEW_CLUSTER);
    }
}

/* Takes a line such as "*3" or "$5" from an entry's own reply, and returns its number. */
static size_t take_length(struct span *rest) {
    const char *end = memchr(rest->bytes, '\r', rest->length);
    ASSERT(end != NULL);
    const size_t line_bytes = (size_t)(end - rest->bytes);
    uint64_t number = 0;
    const bool is_number = number_parse_unsigned(span_of(rest->bytes + 1, line_bytes - 1), &number);
    ASSERT(is_number);
    *rest = span_of(end + 2, rest->length - line_bytes - 2);
    return number;
}

static struct span take_bulk(struct span *rest) {
    const size_t length = take_length(rest);
    const struct span bulk = span_of(rest->bytes, length);
    *rest = span_of(rest->bytes + length + 2, rest->length - length - 2);
    return bulk;
}

static void visit_entry(const struct slow_entry *entry,
                        void (*visit)(void *context, const struct slow_command *command),
                        void *context) {
    struct span rest = span_of(entry->rest, entry->length);
    struct slow_command command = {.time_s = entry->time_us / US_PER_SECOND,
                                   .duration_us = entry->amount,
                                   .args_count = (uint32_t)take_length(&rest)};
    for (uint32_t i = 0; i < command.args_count; i++) {
        command.args[i] = take_bulk(&rest);
    }
    command.client = take_bulk(&rest);
    command.client_name = take_bulk(&rest);
    visit(context, &command);
}

void slow_log_visit(struct slow_log *log, uint32_t count_max,
                    void (*visit)(void *context, const struct slow_command *command),
                    void *context) {
    mutex_lock(&log->mutex);
    const struct list *entries = &log->lists[SLOW_DURATION].entries;
    struct list *link = entries->next;
    for (uint32_t count = 0; count < count_max && link != entries; link = link->next) {
        const struct slow_entry *entry = LIST_ENTRY(link, struct slow_entry, link);
        if ((entry->views & VIEW_NODE) != 0) {
            count++;
            visit_entry(entry, visit, context);
        }
    }
    mutex_unlock(&log->mutex);
}

void slow_log_visit_slowest(struct slow_log *log, uint32_t count_max,
                            void (*visit)(void *context, const struct slow_command *command),
                            void *context) {
    ASSERT(count_max <= SLOW_LOG_RANKED_MAX);
    /* An insertion sort. The place after the last one takes the entry that drops out. */
    const struct slow_entry *slowest[SLOW_LOG_RANKED_MAX + 1];
    uint32_t count = 0;
    mutex_lock(&log->mutex);
    const struct list *entries = &log->lists[SLOW_DURATION].entries;
    struct list *link = entries->next;
    for (uint32_t i = 0; i < SLOW_LOG_SEARCHED_MAX && link != entries; i++, link = link->next) {
        const struct slow_entry *entry = LIST_ENTRY(link, struct slow_entry, link);
        if ((entry->views & VIEW_NODE) != 0) {
            uint32_t at = count;
            for (; at > 0 && slowest[at - 1]->amount < entry->amount; at--) {
                slowest[at] = slowest[at - 1];
            }
            slowest[at] = entry;
            count += count < count_max;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        visit_entry(slowest[i], visit, context);
    }
    mutex_unlock(&log->mutex);
}

/* ---- SLOWLOG, COMMANDLOG ---- */

/* The list that the command is about: COMMANDLOG names it in its last argument. False: the reply
 * says that there is no such list. */
static bool parse_kind(struct session *session, enum slow_kind *kind) {
    static const char *const names[SLOW_KINDS] = {"slow", "large-request", "large-reply"};
    bool is_named = strcmp(session->command->parent->command->name, "commandlog") == 0;
    for (*kind = SLOW_DURATION; *kind < SLOW_KINDS; ++*kind) {
        if (!is_named || span_is(session->args[session->args_count - 1], names[*kind])) {
            return true;
        }
    }
    reply_error(session->reply,
                "ERR type should be one of the following: slow, large-request, large-reply");
    return false;
}

/* Returns the view that a command reads. */
static enum view view_of(const struct session *session) {
    return session->connection->remote.reports_share ? VIEW_CLUSTER : VIEW_NODE;
}

/* Answers the newest entries: as many as argument 2 says, or all for -1. */
static void get_command(struct session *session) {
    struct slow_log *log = &session_node(session)->slow_log;
    int64_t count = SLOW_LOG_GET_DEFAULT;
    enum slow_kind kind;
    if (session->args_count > 2 && (!number_parse(session->args[2], &count) || count < -1)) {
        reply_error(session->reply, "ERR count should be greater than or equal to -1");
        return;
    }
    if (!parse_kind(session, &kind)) {
        return;
    }
    const struct slow_list *list = &log->lists[kind];
    mutex_lock(&log->mutex);
    const struct reply_mark mark = reply_mark_here(session->reply);
    int64_t taken = 0;
    LIST_FOR_EACH(link, &list->entries) {
        if (taken == count) {
            break;
        }
        const struct slow_entry *entry = LIST_ENTRY(link, struct slow_entry, link);
        if ((entry->views & view_of(session)) == 0) {
            continue;
        }
        taken++;
        reply_array(session->reply, 6);
        reply_integer(session->reply,
                      view_of(session) == VIEW_CLUSTER ? entry->time_us : entry->id);
        reply_integer(session->reply, entry->time_us / US_PER_SECOND);
        reply_integer(session->reply, entry->amount);
        buffer_append(&session->reply->buffer, entry->rest, entry->length);
    }
    mutex_unlock(&log->mutex);
    reply_array_at(session->reply, mark, (size_t)taken);
}

static void slowlog_get_command(struct session *session) {
    if (session->args_count > 3) {
        session_reply_usage_error(session);
    } else {
        get_command(session);
    }
}

/* Replies with the number of entries in the command's view. */
static void len_command(struct session *session) {
    enum slow_kind kind;
    if (parse_kind(session, &kind)) {
        struct slow_log *log = &session_node(session)->slow_log;
        mutex_lock(&log->mutex);
        reply_integer(session->reply, count_in(&log->lists[kind], view_of(session)));
        mutex_unlock(&log->mutex);
    }
}

static void reset_command(struct session *session) {
    struct slow_log *log = &session_node(session)->slow_log;
    enum slow_kind kind;
    if (parse_kind(session, &kind)) {
        mutex_lock(&log->mutex);
        trim(&log->lists[kind], 0);
        mutex_unlock(&log->mutex);
        reply_ok(session->reply);
    }
}

#define KIND_SYNTAX "<type=SLOW|LARGE-REQUEST|LARGE-REPLY>"

static const struct command command_log_subcommands[] = {
    {
        .name = "get",
        .arity = 4,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = get_command,
        .group = "server",
        .since = "8.1.0",
        .complexity = "O(N) where N is the number of entries returned.",
        .summary = "Returns the newest commands that were slow, or had a large request or reply.",
        .syntax = "count " KIND_SYNTAX,
        .tips = COMMAND_TIPS("request_policy:all_nodes", "nondeterministic_output"),
    },
    {COMMAND_HELP, .session = session_help, .group = "server", .since = "8.1.0"},
    {
        .name = "len",
        .arity = 3,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = len_command,
        .group = "server",
        .since = "8.1.0",
        .complexity = "O(1)",
        .summary = "Returns the number of entries in a command log.",
        .syntax = KIND_SYNTAX,
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:agg_sum",
                             "nondeterministic_output"),
    },
    {
        .name = "reset",
        .arity = 3,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = reset_command,
        .group = "server",
        .since = "8.1.0",
        .complexity = "O(N) where N is the number of entries.",
        .summary = "Clears a command log.",
        .syntax = KIND_SYNTAX,
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {0},
};

static const struct command slow_log_subcommands[] = {
    {
        .name = "get",
        .arity = -2,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = slowlog_get_command,
        .group = "server",
        .since = "2.2.12",
        .complexity = "O(N) where N is the number of entries returned",
        .summary = "Returns the newest entries of the slow log.",
        .syntax = "[count]",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "nondeterministic_output"),
    },
    {
        COMMAND_HELP,
        .session = session_help,
        .group = "server",
        .since = "6.2.0",
    },
    {
        .name = "len",
        .arity = 2,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = len_command,
        .group = "server",
        .since = "2.2.12",
        .complexity = "O(1)",
        .summary = "Returns the number of entries in the slow log.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:agg_sum",
                             "nondeterministic_output"),
    },
    {
        .name = "reset",
        .arity = 2,
        .flags = COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE,
        .session = reset_command,
        .group = "server",
        .since = "2.2.12",
        .complexity = "O(N) where N is the number of entries in the slowlog",
        .summary = "Clears the slow log.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_nodes", "response_policy:all_succeeded"),
    },
    {0},
};

const struct command slow_log_commands[] = {
    {
        .name = "commandlog",
        .arity = -2,
        .subcommands = command_log_subcommands,
        .group = "server",
        .since = "8.1.0",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects the logs of slow commands, large requests and large replies.",
        .syntax = "",
    },
    {
        .name = "slowlog",
        .arity = -2,
        .subcommands = slow_log_subcommands,
        .group = "server",
        .since = "2.2.12",
        .complexity = "Depends on subcommand.",
        .summary = "A container for slow log commands.",
        .syntax = "",
    },
    {0},
};
