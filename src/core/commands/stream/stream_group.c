#include "core/commands/stream/stream.h"

#include "core/commands/arguments.h"
#include "core/commands/command_help.h"

/* ---- XGROUP ---- */

enum { KEY = 2, GROUP = 3, CONSUMER = 4, ID = 4 };

/* [MKSTREAM] [ENTRIESREAD entries-read], from argument 5 on. */
static bool parse_options(struct call *call, bool *makes_stream, int64_t *entries_read) {
    *entries_read = ENTRIES_READ_UNKNOWN;
    for (uint32_t i = 5; i < call->args_count; i++) {
        if (makes_stream != NULL && span_is(call->args[i], "mkstream")) {
            *makes_stream = true;
        } else if (span_is(call->args[i], "entriesread") && i + 1 < call->args_count) {
            if (!call_integer(call, ++i, entries_read, NULL)) {
                return false;
            }
            if (*entries_read < 0 && *entries_read != ENTRIES_READ_UNKNOWN) {
                reply_error(call->reply, "ERR value for ENTRIESREAD must be positive or -1");
                return false;
            }
        } else {
            reply_error_format(call->reply,
                               "ERR unknown subcommand or wrong number of arguments for '%.*s'. "
                               "Try XGROUP HELP.",
                               (int)call->args[1].length, call->args[1].bytes);
            return false;
        }
    }
    return true;
}

/* The stream of a subcommand that needs one. False: the reply is an error. */
static bool find_stream(struct call *call, struct place *place) {
    if (!call_write_typed(call, call->args[KEY], VALUE_STREAM, place)) {
        return false;
    }
    if (place->cell == NULL) {
        reply_error(call->reply,
                    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you "
                    "may want to use the MKSTREAM option to create an empty stream automatically.");
        return false;
    }
    return true;
}

/* The same with its group. NULL: the reply is an error. */
static struct stream_group *find_group(struct call *call, struct place *place) {
    if (!find_stream(call, place)) {
        return NULL;
    }
    struct stream_group *group = stream_find_group(stream_at_place(place), call->args[GROUP]);
    if (group == NULL) {
        reply_error_format(call->reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                           (int)call->args[GROUP].length, call->args[GROUP].bytes,
                           (int)call->args[KEY].length, call->args[KEY].bytes);
    }
    return group;
}

/* "$" is the last id. */
static bool parse_last_id(struct call *call, const struct stream_value *stream,
                          struct stream_id *id) {
    if (span_equal(call->args[ID], span_of("$", 1))) {
        *id = stream == NULL ? STREAM_ID_MIN : stream->last_id;
        return true;
    }
    return stream_argument_id(call, ID, 0, id);
}

/* SETID also takes "-" and "+", the smallest and the largest id: CREATE refuses them, as in
 * Redis. */
static bool parse_set_id(struct call *call, const struct stream_value *stream,
                         struct stream_id *id) {
    if (span_equal(call->args[ID], span_of("-", 1))) {
        *id = STREAM_ID_MIN;
        return true;
    }
    if (span_equal(call->args[ID], span_of("+", 1))) {
        *id = STREAM_ID_MAX;
        return true;
    }
    return parse_last_id(call, stream, id);
}

/* Limits ENTRIESREAD to the number of entries that the stream ever had, so that the lag of the
 * group is never negative. A NULL stream is a new one. */
static int64_t limit_entries_read(const struct stream_value *stream, int64_t entries_read) {
    uint64_t added = stream == NULL ? 0 : stream->entries_added;
    return entries_read > 0 && (uint64_t)entries_read > added ? (int64_t)added : entries_read;
}

/* XGROUP CREATE key group id [MKSTREAM] [ENTRIESREAD count] */
static void xgroup_create(struct call *call) {
    struct place place;
    struct stream_id id;
    int64_t entries_read;
    bool makes_stream = false;
    if (!parse_options(call, &makes_stream, &entries_read)) {
        return;
    }
    if (makes_stream ? !call_write_typed(call, call->args[KEY], VALUE_STREAM, &place)
                     : !find_stream(call, &place)) {
        return;
    }
    const struct stream_value *stream = stream_at_place(&place);
    if (!parse_last_id(call, stream, &id)) {
        return;
    }
    if (stream != NULL && stream_find_group(stream, call->args[GROUP]) != NULL) {
        reply_error(call->reply, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    const uint32_t groups = stream == NULL ? 0 : stream_group_count(stream);
    if (!stream_admits_name(call, groups, "ERR the stream has too many consumer groups")) {
        return;
    }
    arguments_notify_new(call, &place);
    stream_emit_group(call, &place, EFFECT_STREAM_GROUP_CREATE, EVENT_XGROUP_CREATE_ID,
                      call->args[GROUP], id, limit_entries_read(stream, entries_read));
    reply_ok(call->reply);
}

static void xgroup_setid(struct call *call) {
    struct place place;
    struct stream_id id;
    int64_t entries_read;
    if (parse_options(call, NULL, &entries_read) && find_group(call, &place) != NULL &&
        parse_set_id(call, stream_at_place(&place), &id)) {
        stream_emit_group(call, &place, EFFECT_STREAM_GROUP_PUT, EVENT_XGROUP_SETID_ID,
                          call->args[GROUP], id,
                          limit_entries_read(stream_at_place(&place), entries_read));
        reply_ok(call->reply);
    }
}

static void xgroup_destroy(struct call *call) {
    struct place place;
    if (!find_stream(call, &place)) {
        return;
    }
    if (stream_find_group(stream_at_place(&place), call->args[GROUP]) == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    call_emit(call, &place,
              &(struct effect){.kind = EFFECT_STREAM_GROUP_DELETE,
                               .event = EVENT_XGROUP_DESTROY_ID,
                               .field = call->args[GROUP]});
    reply_integer(call->reply, 1);
}

static void xgroup_createconsumer(struct call *call) {
    struct place place;
    struct stream_group *group = find_group(call, &place);
    if (group == NULL) {
        return;
    }
    bool is_new = group_find(group, call->args[CONSUMER]) == NULL;
    if (stream_consumer_for(call, &place, group, call->args[CONSUMER]) != NULL) {
        reply_integer(call->reply, is_new);
    }
}

static void xgroup_delconsumer(struct call *call) {
    struct place place;
    struct stream_group *group = find_group(call, &place);
    if (group == NULL) {
        return;
    }
    if (group_find(group, call->args[CONSUMER]) == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    reply_integer(call->reply, call_emit(call, &place,
                                         &(struct effect){.kind = EFFECT_STREAM_CONSUMER_DELETE,
                                                          .event = EVENT_XGROUP_DELCONSUMER_ID,
                                                          .field = call->args[GROUP],
                                                          .value = call->args[CONSUMER]}));
}

/* ---- XACK ---- */

static void xack(struct call *call) {
    struct place place;
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, &place)) {
        return;
    }
    const struct stream_value *stream = stream_at_place(&place);
    const struct stream_group *group =
        stream == NULL ? NULL : stream_find_group(stream, call->args[2]);
    if (group == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    for (uint32_t i = 3; i < call->args_count; i++) {
        struct stream_id id;
        struct pending pending;
        if (!stream_argument_id(call, i, 0, &id)) {
            buffer_free(&ids.bytes);
            return;
        }
        if (pending_find(&group->pending, id, &pending)) {
            stream_effect_ids_add(&ids, id);
        }
    }
    reply_integer(call->reply, stream_emit_acknowledge(call, &place, call->args[2], &ids));
}

/* ---- rows ---- */

#define SECOND_KEY(flags_of_key)                                                                   \
    {                                                                                              \
        { .flags = (flags_of_key), .begin = 2, .step = 1 }                                         \
    }

static void xgroup_help(struct call *call);

static const struct command xgroup_subcommands[] = {
    {
        .name = "create",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = SECOND_KEY(KEY_RW | KEY_INSERT),
        .run = xgroup_create,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Creates a consumer group.",
        .syntax = "key group <id-selector=id|$> [MKSTREAM] "
                  "[ENTRIESREAD entries-read(integer)]@7.0.0",
    },
    {
        .name = "createconsumer",
        .arity = 5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = SECOND_KEY(KEY_RW | KEY_INSERT),
        .run = xgroup_createconsumer,
        .group = "stream",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Creates a consumer in a group.",
        .syntax = "key group consumer",
    },
    {
        .name = "delconsumer",
        .arity = 5,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = SECOND_KEY(KEY_RW | KEY_DELETE),
        .run = xgroup_delconsumer,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries that the consumer has pending.",
        .summary = "Deletes a consumer and its list of pending entries.",
        .syntax = "key group consumer",
    },
    {
        .name = "destroy",
        .arity = 4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = SECOND_KEY(KEY_RW | KEY_DELETE),
        .run = xgroup_destroy,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1): the pending entries are freed incrementally.",
        .summary = "Deletes a consumer group.",
        .syntax = "key group",
    },
    {COMMAND_HELP, .categories = CATEGORY_STREAM, .run = xgroup_help, .group = "stream",
     .since = "5.0.0"},
    {
        .name = "setid",
        .arity = -5,
        .flags = COMMAND_WRITE,
        .keys = SECOND_KEY(KEY_RW | KEY_UPDATE),
        .run = xgroup_setid,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Sets the ID after which a consumer group continues reading.",
        .syntax = "key group <id-selector=id|$> [ENTRIESREAD entriesread(integer)]@7.0.0",
    },
    {.name = NULL},
};

static void xgroup_help(struct call *call) {
    command_help(call->reply, "XGROUP", xgroup_subcommands);
}

const struct command stream_group_commands[] = {
    {
        .name = "xack",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xack,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1) for each id.",
        .summary = "Acknowledges pending entries of a consumer group and returns their number.",
        .syntax = "key group id [id ...]",
    },
    {
        .name = "xgroup",
        .arity = -2,
        .subcommands = xgroup_subcommands,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Manages consumer groups.",
        .syntax = "",
    },
    {.name = NULL},
};
