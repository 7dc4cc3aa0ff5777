#include "core/commands/stream/stream.h"

#include "core/commands/command_help.h"

enum { KEY = 2, GROUP = 3 };

/* The stream of argument 2. NULL: the reply is an error. */
static const struct stream_value *find_stream(struct call *call) {
    const struct stream_value *stream;
    if (!stream_read_at(call, call->args[KEY], &stream)) {
        return NULL;
    }
    if (stream == NULL) {
        reply_error(call->reply, "ERR no such key");
    }
    return stream;
}

static void reply_id_pair(struct reply *reply, const char *name, struct stream_id id) {
    reply_bulk_string(reply, name);
    stream_reply_id(reply, id);
}

static void reply_number_pair(struct reply *reply, const char *name, uint64_t number) {
    reply_bulk_string(reply, name);
    reply_integer(reply, (int64_t)number);
}

/* ---- XINFO GROUPS, CONSUMERS ---- */

/* How many entries were read, or null; and how many are left to read, or null: as in Redis 8.8,
 * where deleted and trimmed entries are not left to read. */
static void reply_progress(struct reply *reply, const struct stream_value *stream,
                           const struct stream_group *group) {
    int64_t read = group->entries_read;
    reply_bulk_string(reply, "entries-read");
    if (read == ENTRIES_READ_UNKNOWN) {
        reply_null(reply);
    } else {
        reply_integer(reply, read);
    }
    reply_bulk_string(reply, "lag");
    if (stream_length(stream) == 0) {
        reply_integer(reply, 0);
        return;
    }
    if (!stream_count_is_good(stream, group->last_id, read)) {
        read = stream_count_up_to(stream, group->last_id);
    }
    if (read == ENTRIES_READ_UNKNOWN) {
        reply_null(reply);
    } else {
        reply_integer(reply, (int64_t)(stream->entries_added - (uint64_t)read));
    }
}

static void xinfo_groups(struct call *call) {
    const struct stream_value *stream = find_stream(call);
    if (stream == NULL) {
        return;
    }
    reply_array(call->reply, stream_group_count(stream));
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        const struct stream_group *group = stream_group_at(stream, i);
        reply_map(call->reply, 6);
        reply_bulk_string(call->reply, "name");
        reply_bulk(call->reply, group_name(group));
        reply_number_pair(call->reply, "consumers", group_consumer_count(group));
        reply_number_pair(call->reply, "pending", pending_count(&group->pending));
        reply_id_pair(call->reply, "last-delivered-id", group->last_id);
        reply_progress(call->reply, stream, group);
    }
}

static uint64_t since(const struct call *call, int64_t time_ms) {
    return time_ms < call->now_ms ? (uint64_t)(call->now_ms - time_ms) : 0;
}

static void xinfo_consumers(struct call *call) {
    const struct stream_value *stream = find_stream(call);
    if (stream == NULL) {
        return;
    }
    const struct stream_group *group = stream_find_group(stream, call->args[GROUP]);
    if (group == NULL) {
        reply_error_format(call->reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                           (int)call->args[GROUP].length, call->args[GROUP].bytes,
                           (int)call->args[KEY].length, call->args[KEY].bytes);
        return;
    }
    reply_array(call->reply, group_consumer_count(group));
    for (uint32_t i = 0; i < group_consumer_count(group); i++) {
        const struct stream_consumer *consumer = group_consumer_at(group, i);
        reply_map(call->reply, 4);
        reply_bulk_string(call->reply, "name");
        reply_bulk(call->reply, consumer_name(consumer));
        reply_number_pair(call->reply, "pending", pending_count(&consumer->pending));
        reply_number_pair(call->reply, "idle", since(call, consumer->seen_ms));
        reply_bulk_string(call->reply, "inactive");
        reply_integer(call->reply,
                      consumer->active_ms < 0 ? -1 : (int64_t)since(call, consumer->active_ms));
    }
}

/* ---- XINFO STREAM ---- */

#define NUMBERS_PAIRS 7U
#define PRODUCERS_PAIRS 6U

/* Messages that are too old do not count, even if no command has forgotten them yet. */
static void reply_producers(const struct call *call, const struct producers *producers) {
    uint64_t active = 0;
    uint64_t messages = 0;
    for (uint32_t i = 0; i < producers_count(producers); i++) {
        const struct producer *producer = producers_at(producers, i);
        uint64_t count =
            producer->messages.element_count - stream_count_old(call, producers, producer);
        active += count != 0;
        messages += count;
    }
    reply_number_pair(call->reply, "idmp-duration", producers->numbers.duration_s);
    reply_number_pair(call->reply, "idmp-maxsize", producers->numbers.messages_max);
    reply_number_pair(call->reply, "pids-tracked", active);
    reply_number_pair(call->reply, "iids-tracked", messages);
    reply_number_pair(call->reply, "iids-added", producers->numbers.added);
    reply_number_pair(call->reply, "iids-duplicates", producers->numbers.duplicates);
}

/* Begins the map of XINFO STREAM, to which the caller adds so many pairs. Only a stream that has
 * producers tells of them, and only a group with released entries of these: libraries that are
 * older than Redis 8.6 refuse fields that they do not know. */
static void reply_numbers(const struct call *call, const struct stream_value *stream, size_t more) {
    struct reply *reply = call->reply;
    struct stream_id first = STREAM_ID_MIN;
    uint64_t runs = runs_length(&stream->entries);
    entries_first(&stream->entries, &first);
    reply_map(reply, NUMBERS_PAIRS + (stream->producers != NULL ? PRODUCERS_PAIRS : 0) + more);
    reply_number_pair(reply, "length", stream_length(stream));
    /* Redis keeps runs in a radix tree. We say how many there are, and one node more. */
    reply_number_pair(reply, "radix-tree-keys", runs);
    reply_number_pair(reply, "radix-tree-nodes", runs + 1);
    reply_id_pair(reply, "last-generated-id", stream->last_id);
    reply_id_pair(reply, "max-deleted-entry-id", stream->max_deleted_id);
    reply_number_pair(reply, "entries-added", stream->entries_added);
    reply_id_pair(reply, "recorded-first-entry-id", first);
    if (stream->producers != NULL) {
        reply_producers(call, stream->producers);
    }
}

static void reply_edge(struct reply *reply, const struct stream_value *stream, bool is_last) {
    struct entries_reader reader;
    entries_open(&reader, &stream->entries, is_last ? STREAM_ID_MAX : STREAM_ID_MIN,
                 is_last ? STREAM_ID_MIN : STREAM_ID_MAX, is_last);
    reply_bulk_string(reply, is_last ? "last-entry" : "first-entry");
    if (entries_next(&reader)) {
        stream_reply_entry(reply, &reader);
    } else {
        reply_null(reply);
    }
}

/* Pending entries: those of a group with their consumers, or a consumer's own. */
static void reply_pending(struct reply *reply, const struct stream_group *group,
                          const struct stream_consumer *consumer, uint64_t count_max) {
    const struct pending_list *list = consumer == NULL ? &group->pending : &consumer->pending;
    uint64_t count = pending_count(list) < count_max ? pending_count(list) : count_max;
    struct pending_reader reader;
    struct pending pending;
    reply_number_pair(reply, "pel-count", pending_count(list));
    if (consumer == NULL && group->released_count != 0) {
        reply_number_pair(reply, "nacked-count", group->released_count);
    }
    reply_bulk_string(reply, "pending");
    reply_array(reply, count);
    pending_open(&reader, list, STREAM_ID_MIN);
    for (; count > 0 && !reply_is_full(reply) && pending_next(&reader, &pending); count--) {
        reply_array(reply, consumer == NULL ? 4 : 3);
        stream_reply_id(reply, pending.id);
        if (consumer == NULL) {
            reply_bulk(reply, group_owner_name(group, &pending));
        } else {
            pending_find(&group->pending, pending.id, &pending);
        }
        reply_integer(reply, pending_delivered_ms(&pending));
        reply_integer(reply, (int64_t)pending.count);
    }
}

static void reply_full_group(struct reply *reply, const struct stream_value *stream,
                             const struct stream_group *group, uint64_t count) {
    reply_map(reply, group->released_count != 0 ? 8 : 7);
    reply_bulk_string(reply, "name");
    reply_bulk(reply, group_name(group));
    reply_id_pair(reply, "last-delivered-id", group->last_id);
    reply_progress(reply, stream, group);
    reply_pending(reply, group, NULL, count);
    reply_bulk_string(reply, "consumers");
    reply_array(reply, group_consumer_count(group));
    for (uint32_t i = 0; i < group_consumer_count(group); i++) {
        const struct stream_consumer *consumer = group_consumer_at(group, i);
        reply_map(reply, 5);
        reply_bulk_string(reply, "name");
        reply_bulk(reply, consumer_name(consumer));
        reply_number_pair(reply, "seen-time", (uint64_t)consumer->seen_ms);
        reply_number_pair(reply, "active-time", (uint64_t)consumer->active_ms);
        reply_pending(reply, group, consumer, count);
    }
}

static void reply_full(const struct call *call, const struct stream_value *stream, uint64_t count) {
    struct reply *reply = call->reply;
    const struct stream_range all = {.first = STREAM_ID_MIN, .last = STREAM_ID_MAX};
    reply_numbers(call, stream, 2);
    reply_bulk_string(reply, "entries");
    stream_reply_entries(reply, stream, &all, count, false);
    reply_bulk_string(reply, "groups");
    reply_array(reply, stream_group_count(stream));
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        reply_full_group(reply, stream, stream_group_at(stream, i), count);
    }
}

/* [FULL [COUNT count]], from argument 3 on. */
static bool parse_full(struct call *call, uint64_t *count) {
    const int64_t count_default = 10;
    int64_t number = count_default;
    bool has_count = call->args_count == 6;
    if ((call->args_count != 4 && !has_count) || !span_is(call->args[3], "full") ||
        (has_count && !span_is(call->args[4], "count"))) {
        reply_error_format(call->reply,
                           "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try "
                           "XINFO HELP.",
                           (int)call->args[1].length, call->args[1].bytes);
        return false;
    }
    if (has_count && !call_integer(call, 5, &number, NULL)) {
        return false;
    }
    number = number < 0 ? count_default : number;
    *count = number == 0 ? UINT64_MAX : (uint64_t)number;
    return true;
}

static void xinfo_stream(struct call *call) {
    uint64_t count = 0;
    bool is_full = call->args_count > 3;
    const struct stream_value *stream = find_stream(call);
    if (stream == NULL || (is_full && !parse_full(call, &count))) {
        return;
    }
    if (is_full) {
        reply_full(call, stream, count);
        return;
    }
    reply_numbers(call, stream, 3);
    reply_number_pair(call->reply, "groups", stream_group_count(stream));
    reply_edge(call->reply, stream, false);
    reply_edge(call->reply, stream, true);
}

/* ---- rows ---- */

#define READ_KEY                                                                                   \
    {                                                                                              \
        { .flags = KEY_RO | KEY_ACCESS, .begin = 2, .step = 1 }                                    \
    }

static void xinfo_help(struct call *call);

static const struct command xinfo_subcommands[] = {
    {
        .name = "consumers",
        .arity = 4,
        .flags = COMMAND_READONLY,
        .keys = READ_KEY,
        .run = xinfo_consumers,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Returns the consumers of a group.",
        .syntax = "key group",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "groups",
        .arity = 3,
        .flags = COMMAND_READONLY,
        .keys = READ_KEY,
        .run = xinfo_groups,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Returns the consumer groups of a stream.",
        .syntax = "key",
    },
    {COMMAND_HELP, .categories = CATEGORY_STREAM, .run = xinfo_help, .group = "stream",
     .since = "5.0.0"},
    {
        .name = "stream",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = READ_KEY,
        .run = xinfo_stream,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1); with FULL, O(N) where N is the number of entries returned.",
        .summary = "Returns the length, IDs and other details of a stream.",
        .syntax = "key [full-block=FULL [COUNT count(integer)]]",
    },
    {.name = NULL},
};

static void xinfo_help(struct call *call) {
    command_help(call->reply, "XINFO", xinfo_subcommands);
}

const struct command stream_info_commands[] = {
    {
        .name = "xinfo",
        .arity = -2,
        .subcommands = xinfo_subcommands,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects streams and consumer groups.",
        .syntax = "",
    },
    {.name = NULL},
};
