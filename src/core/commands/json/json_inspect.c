#include "core/commands/json/json.h"

#include "core/commands/arguments.h"
#include "core/commands/command_help.h"
#include "core/commands/json/json_request.h"
#include "core/store/json/json_number.h"

/* A command that replies with one fact about each match, or about the first match of a legacy path.
 * Redis treats missing things differently in each command. An error that is NULL means a null. */
struct inspector {
    enum json_kind kind;  /* matches of other kinds get null; JSON_NULL: all kinds are fine */
    bool replies_content; /* the reply grows with the size of the matches */
    const char *no_key;
    const char *legacy_no_key;
    const char *legacy_no_match;
    const char *legacy_wrong_kind;
    void (*reply)(struct json_request *request, const struct json_value *value,
                  const void *context);
    const void *context;
};

static void reply_missing(struct json_request *request, const char *error) {
    if (error == NULL) {
        reply_null(request->call->reply);
    } else {
        json_request_fail(request, error);
    }
}

static void inspect_matches(struct json_request *request, const struct inspector *inspector) {
    const bool is_legacy = request->path.is_legacy;
    if (!is_legacy) {
        reply_array(request->call->reply, json_request_count(request));
    } else if (json_request_count(request) == 0) {
        reply_missing(request, inspector->legacy_no_match);
    } else {
        request->selection.matches.count = 1;
    }
    if (inspector->replies_content) {
        json_reply_grant_matches(request);
    }
    for (size_t i = 0; i < json_request_count(request) && !request->has_failed; i++) {
        const struct json_value *value = json_request_value(request, i);
        if (inspector->kind == JSON_NULL || inspector->kind == value->kind) {
            inspector->reply(request, value, inspector->context);
        } else {
            reply_missing(request, is_legacy ? inspector->legacy_wrong_kind : NULL);
        }
    }
}

/* The request has read its key. */
static void inspect_document(struct json_request *request, struct span path,
                             const struct inspector *inspector) {
    if (!request->has_document) {
        reply_missing(request,
                      json_path_is_legacy(path) ? inspector->legacy_no_key : inspector->no_key);
    } else if (json_request_compile(request, path) && json_request_select(request)) {
        inspect_matches(request, inspector);
    }
}

/* Runs a command of the form "key [path]". Returns false after an error. */
static bool inspect(struct call *call, const struct inspector *inspector) {
    struct json_request request;
    json_request_begin(&request, call);
    if (json_request_read(&request, call->args[1])) {
        inspect_document(&request, json_path_argument(call, 2), inspector);
    }
    json_request_end(&request);
    return !request.has_failed;
}

/* ---- types, lengths and names ---- */

static void reply_type(struct json_request *request, const struct json_value *value,
                       const void *context) {
    static const char *const names[] = {"null",   "boolean", "boolean", "number",
                                        "string", "array",   "object"};
    (void)context;
    const bool is_integer = value->kind == JSON_NUMBER && json_number_is_integer(value->content);
    reply_bulk_string(request->call->reply, is_integer ? "integer" : names[value->kind]);
}

/* In RESP3, Redis wraps this reply in one more array. */
static void type(struct call *call) {
    const struct reply_mark start = reply_mark_here(call->reply);
    if (inspect(call, &(struct inspector){.reply = reply_type}) && call->reply->protocol == 3) {
        reply_array_at(call->reply, start, 1);
    }
}

static void reply_length(struct json_request *request, const struct json_value *value,
                         const void *context) {
    (void)context;
    reply_integer(request->call->reply, (int64_t)json_length(value));
}

static void string_length(struct call *call) {
    inspect(call, &(struct inspector){.kind = JSON_STRING,
                                      .no_key = JSON_ERROR_NO_KEY,
                                      .legacy_no_match = JSON_ERROR_NO_PATH,
                                      .legacy_wrong_kind = JSON_ERROR_EXPECTED "string",
                                      .reply = reply_length});
}

static void arrlen(struct call *call) {
    inspect(call, &(struct inspector){.kind = JSON_ARRAY,
                                      .no_key = JSON_ERROR_NO_KEY,
                                      .legacy_no_match = JSON_ERROR_NO_PATH,
                                      .legacy_wrong_kind = JSON_ERROR_NO_PATH " or not an array",
                                      .reply = reply_length});
}

static void objlen(struct call *call) {
    inspect(call, &(struct inspector){.kind = JSON_OBJECT,
                                      .no_key = JSON_ERROR_NO_PATH " or not an object",
                                      .legacy_wrong_kind = JSON_ERROR_EXPECTED "object",
                                      .reply = reply_length});
}

static void reply_names(struct json_request *request, const struct json_value *object,
                        const void *context) {
    (void)context;
    struct reply *reply = request->call->reply;
    struct json_children members = json_children_from(object, 0);
    struct json_step step;
    struct json_value value;
    reply_array(reply, json_length(object));
    while (json_children_next(&members, &step, &value) && !reply_is_full(reply)) {
        json_reply_name(reply, step.name);
    }
}

static void objkeys(struct call *call) {
    inspect(call, &(struct inspector){.kind = JSON_OBJECT,
                                      .replies_content = true,
                                      .no_key = JSON_ERROR_NO_KEY,
                                      .legacy_wrong_kind = JSON_ERROR_NO_PATH " or not an object",
                                      .reply = reply_names});
}

static void reply_as_resp(struct json_request *request, const struct json_value *value,
                          const void *context) {
    (void)context;
    request->format = JSON_FORMAT_RESP;
    json_reply_value(request, value);
}

static void resp(struct call *call) {
    inspect(call, &(struct inspector){.replies_content = true,
                                      .legacy_no_match = JSON_ERROR_NO_PATH,
                                      .reply = reply_as_resp});
}

/* ---- JSON.ARRINDEX ---- */

struct search {
    struct json_value value;
    size_t text_bytes;
    struct range range; /* the end is outside; an end of 0 means the array's end */
};

static void reply_index(struct json_request *request, const struct json_value *array,
                        const void *context) {
    const struct search *search = context;
    const int64_t length = (int64_t)json_length(array);
    /* As in Redis, a start behind the array means the last element. */
    const int64_t start =
        range_place(search->range.start < length ? search->range.start : -1, length);
    const int64_t end = search->range.end == 0 ? length : range_place(search->range.end, length);
    struct json_children elements = json_children_from(array, (size_t)start);
    struct json_step step;
    struct json_value element;
    while (elements.index < (size_t)end && json_children_next(&elements, &step, &element)) {
        const size_t bytes = element.kind == search->value.kind ? json_text_bytes(&element) : 0;
        if (!json_request_spend(request, 1 + bytes / JSON_BYTES_PER_WORK)) {
            return;
        }
        if (bytes == search->text_bytes && json_is_contained(&search->value, &element)) {
            reply_integer(request->call->reply, (int64_t)step.index);
            return;
        }
    }
    reply_integer(request->call->reply, -1);
}

static bool read_search_range(struct json_request *request, struct range *range) {
    struct call *call = request->call;
    return (call->args_count <= 4 || call_integer(call, 4, &range->start, JSON_ERROR_NO_INTEGER)) &&
           (call->args_count <= 5 || call_integer(call, 5, &range->end, JSON_ERROR_NO_INTEGER)) &&
           (call->args_count <= 6 || json_request_fail_arity(request));
}

static void arrindex(struct call *call) {
    struct json_request request;
    struct search search = {.text_bytes = 0};
    struct buffer pack = BUFFER_EMPTY;
    size_t depth = 0;
    json_request_begin(&request, call);
    if (read_search_range(&request, &search.range) &&
        json_request_parse(&request, call->args[3], &pack, &depth) &&
        json_request_read(&request, call->args[1])) {
        search.value = json_pack_value(buffer_span(&pack));
        search.text_bytes = json_text_bytes(&search.value);
        inspect_document(&request, call->args[2],
                         &(struct inspector){.kind = JSON_ARRAY,
                                             .no_key = JSON_ERROR_NO_PATH,
                                             .legacy_no_key = JSON_ERROR_NO_PATH,
                                             .legacy_no_match = JSON_ERROR_NO_PATH,
                                             .legacy_wrong_kind = JSON_ERROR_EXPECTED "array",
                                             .reply = reply_index,
                                             .context = &search});
    }
    buffer_free(&pack);
    json_request_end(&request);
}

/* ---- JSON.DEBUG ---- */

enum measure { MEASURE_MEMORY, MEASURE_FIELDS, MEASURE_DEPTH };

static void reply_measure(struct json_request *request, const struct json_value *value,
                          const void *context) {
    const enum measure *measure = context;
    size_t figures[] = {[MEASURE_MEMORY] = json_memory_bytes(value),
                        [MEASURE_FIELDS] = !json_is_container(value->kind),
                        [MEASURE_DEPTH] = 0};
    struct json_tour tour;
    json_tour_begin(&tour, value);
    do {
        figures[MEASURE_FIELDS] += !tour.is_end && tour.depth > 0;
        figures[MEASURE_DEPTH] += tour.depth > figures[MEASURE_DEPTH];
        if (*measure != MEASURE_MEMORY && !tour.is_end && json_is_container(tour.value.kind)) {
            json_tour_enter(&tour);
        }
    } while (json_tour_next(&tour));
    if (json_request_spend(request, figures[MEASURE_FIELDS])) {
        reply_integer(request->call->reply, (int64_t)figures[*measure]);
    }
}

/* MEMORY answers for a missing key as Redis does. The other two exist only in Valkey. */
static void debug(struct call *call, enum measure measure) {
    const struct span path = json_path_argument(call, 3);
    struct json_request request;
    json_request_begin(&request, call);
    const bool is_read = json_request_read(&request, call->args[2]);
    if (is_read && !request.has_document && measure == MEASURE_MEMORY) {
        reply_header(call->reply, json_path_is_legacy(path) ? ':' : '*', 0);
    } else if (is_read) {
        inspect_document(&request, path,
                         &(struct inspector){.legacy_no_match = JSON_ERROR_NO_PATH,
                                             .reply = reply_measure,
                                             .context = &measure});
    }
    json_request_end(&request);
}

static void debug_memory(struct call *call) {
    debug(call, MEASURE_MEMORY);
}

static void debug_fields(struct call *call) {
    debug(call, MEASURE_FIELDS);
}

static void debug_depth(struct call *call) {
    debug(call, MEASURE_DEPTH);
}

static void debug_help(struct call *call);

#define DEBUG_ROW                                                                                  \
    .arity = -3, .flags = COMMAND_READONLY,                                                        \
    .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 2, .step = 1}}, .group = "json",              \
    .since = "8.0.0", .syntax = "key [path]"

static const struct command debug_commands[] = {
    {
        .name = "memory",
        DEBUG_ROW,
        .run = debug_memory,
        .complexity = JSON_BY_PATH,
        .summary = "Returns the memory usage of JSON values in bytes.",
    },
    {
        .name = "fields",
        DEBUG_ROW,
        .run = debug_fields,
        .complexity = JSON_BY_SIZE,
        .summary = "Returns the number of elements and members at all levels of JSON values.",
    },
    {
        .name = "depth",
        DEBUG_ROW,
        .run = debug_depth,
        .complexity = JSON_BY_SIZE,
        .summary = "Returns the maximum nesting depth of JSON values.",
    },
    {COMMAND_HELP, .run = debug_help, .group = "json", .since = "8.0.0"},
    {.name = NULL},
};

static void debug_help(struct call *call) {
    command_help(call->reply, "JSON.DEBUG", debug_commands);
}

const struct command json_inspect_commands[] = {
    {
        .name = "json.type",
        .arity = -2,
        JSON_READS,
        .run = type,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Returns the types of JSON values.",
        .syntax = "key [path]",
    },
    {
        .name = "json.strlen",
        .arity = -2,
        JSON_READS,
        .run = string_length,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Returns the lengths of JSON strings in bytes.",
        .syntax = "key [path]",
    },
    {
        .name = "json.arrlen",
        .arity = -2,
        JSON_READS,
        .run = arrlen,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Returns the lengths of JSON arrays.",
        .syntax = "key [path]",
    },
    {
        .name = "json.objlen",
        .arity = -2,
        JSON_READS,
        .run = objlen,
        .since = "8.0.0",
        .complexity = JSON_BY_PATH,
        .summary = "Returns the numbers of members in JSON objects.",
        .syntax = "key [path]",
    },
    {
        .name = "json.objkeys",
        .arity = -2,
        JSON_READS,
        .run = objkeys,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Returns the member names of JSON objects.",
        .syntax = "key [path]",
    },
    {
        .name = "json.resp",
        .arity = -2,
        JSON_READS,
        .run = resp,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Returns JSON values as nested RESP arrays.",
        .syntax = "key [path]",
    },
    {
        .name = "json.arrindex",
        .arity = -4,
        JSON_READS,
        .run = arrindex,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Returns the first index of a value in JSON arrays.",
        .syntax = "key path value [range=start(integer) [stop(integer)]]",
    },
    {
        .name = "json.debug",
        .arity = -2,
        .subcommands = debug_commands,
        .group = "json",
        .since = "8.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects the size and structure of JSON values.",
    },
    {.name = NULL},
};
