#include "core/commands/json/json.h"

#include "core/commands/arguments.h"
#include "core/commands/json/json_update.h"
#include "core/commands/result_size.h"

/* Changes the arrays among the matches of the path in argument i. */
static void change_arrays(struct json_update *update, uint32_t i, struct json_changer changer) {
    changer.kinds = JSON_KIND_BIT(JSON_ARRAY);
    changer.no_match = JSON_ERROR_NO_PATH " or not an array";
    json_update_each(update, json_path_argument(update->request.call, i), &changer);
}

/* ---- adding ---- */

struct addition {
    enum json_edit_kind kind;
    uint32_t first_argument; /* of the new elements */
    int64_t index;           /* 0 for an append */
};

static bool add_to_match(struct json_update *update, const struct json_match *match,
                         const void *context) {
    const struct addition *addition = context;
    const struct call *call = update->request.call;
    const int64_t length = (int64_t)json_length(&match->value);
    int64_t index = addition->index < 0 ? length + addition->index : addition->index;
    if (call->dialect == DIALECT_VALKEY && length == 0 && index < 0) {
        index = 0;
    }
    if (index < 0 || index > length) {
        return json_request_fail(&update->request, "ERR index out of bounds");
    }
    reply_integer(call->reply, length + call->args_count - addition->first_argument);
    return json_update_plan(
        update,
        &(struct json_intent){.kind = addition->kind, .match = match, .number = (size_t)index});
}

static void add_elements(struct call *call, const struct addition *addition, enum event event) {
    struct json_update update;
    json_update_begin(&update, call);
    if (json_update_parse_elements(&update, addition->first_argument)) {
        change_arrays(
            &update, 2,
            (struct json_changer){.event = event, .change = add_to_match, .context = addition});
    }
    json_update_end(&update);
}

static void arrappend(struct call *call) {
    add_elements(call, &(struct addition){.kind = JSON_EDIT_APPEND, .first_argument = 3},
                 EVENT_JSON_ARRAPPEND_ID);
}

static void arrinsert(struct call *call) {
    struct addition addition = {.kind = JSON_EDIT_INSERT, .first_argument = 4};
    if (call_integer(call, 3, &addition.index, JSON_ERROR_NO_INTEGER)) {
        add_elements(call, &addition, EVENT_JSON_ARRINSERT_ID);
    }
}

/* ---- removing ---- */

/* Plans to remove the elements of a range, which may be empty. */
static bool plan_removal(struct json_update *update, const struct json_match *array,
                         struct range range) {
    const struct json_step first = {.index = (size_t)range.start};
    return range.start > range.end ||
           json_update_plan(update,
                            &(struct json_intent){.kind = JSON_EDIT_REMOVE,
                                                  .match = array,
                                                  .step = &first,
                                                  .number = (size_t)(range.end - range.start + 1)});
}

/* An index outside the array means the nearer end. */
static bool pop_from_match(struct json_update *update, const struct json_match *match,
                           const void *context) {
    const int64_t wanted = *(const int64_t *)context;
    const int64_t length = (int64_t)json_length(&match->value);
    const int64_t index = range_place(wanted < length ? wanted : -1, length);
    struct json_value element;
    if (!json_child(&match->value, &(struct json_step){.index = (size_t)index}, &element)) {
        reply_null(update->request.call->reply);
        return true;
    }
    if (!json_reply_grant(&update->request, &element)) {
        return false;
    }
    json_reply_value(&update->request, &element);
    if (!result_reply_check(update->request.call, update->request.start)) {
        update->request.has_failed = true;
        return false;
    }
    return plan_removal(update, match, (struct range){.start = index, .end = index});
}

static bool read_pop_format(struct json_request *request) {
    return json_request_set_format(request, request->call->args[3], JSON_FORMAT_STRING) &&
           (request->format == JSON_FORMAT_STRINGS ||
            !json_path_is_legacy(json_path_argument(request->call, 4)) ||
            json_request_fail(request, "Legacy paths are supported only with FORMAT STRINGS"));
}

static void arrpop(struct call *call) {
    const bool has_format = call->args_count > 3 && span_is(call->args[2], "FORMAT");
    const uint32_t path = has_format ? 4 : 2;
    int64_t index = -1;
    struct json_update update;
    json_update_begin(&update, call);
    /* Redis takes an index that is no integer for -1. Only a Redis primary is followed in that. */
    const bool has_index =
        call->args_count > path + 1 &&
        (!call->is_of_primary || number_parse(call->args[path + 1], &(int64_t){0}));
    if ((!has_format || read_pop_format(&update.request)) &&
        (!has_index || call_integer(call, path + 1, &index, JSON_ERROR_NO_INTEGER))) {
        change_arrays(&update, path,
                      (struct json_changer){.event = EVENT_JSON_ARRPOP_ID,
                                            .change = pop_from_match,
                                            .context = &index});
    }
    json_update_end(&update);
}

static bool trim_match(struct json_update *update, const struct json_match *match,
                       const void *context) {
    const int64_t length = (int64_t)json_length(&match->value);
    struct range kept = *(const struct range *)context;
    /* Valkey counts neither index from the array's end. */
    const bool is_of_valkey = update->request.call->dialect == DIALECT_VALKEY;
    const bool keeps_none = is_of_valkey && kept.end < 0;
    kept.start = is_of_valkey && kept.start < 0 ? 0 : kept.start;
    range_cut(&kept, length);
    const int64_t count = keeps_none || kept.start > kept.end ? 0 : kept.end - kept.start + 1;
    reply_integer(update->request.call->reply, count);
    if (count == 0 || count == length) {
        /* Appending nothing still sends the event and breaks a WATCH, as Redis does. */
        json_update_use(update, JSON_ARRAY, span_of("", 0));
        return json_update_plan(
            update, &(struct json_intent){.kind = count == 0 ? JSON_EDIT_PUT : JSON_EDIT_APPEND,
                                          .match = match});
    }
    return plan_removal(update, match, (struct range){.start = kept.end + 1, .end = length - 1}) &&
           plan_removal(update, match, (struct range){.start = 0, .end = kept.start - 1});
}

static void arrtrim(struct call *call) {
    struct range range;
    if (call_integer(call, 3, &range.start, JSON_ERROR_NO_INTEGER) &&
        call_integer(call, 4, &range.end, JSON_ERROR_NO_INTEGER)) {
        struct json_update update;
        json_update_begin(&update, call);
        change_arrays(&update, 2,
                      (struct json_changer){
                          .event = EVENT_JSON_ARRTRIM_ID, .change = trim_match, .context = &range});
        json_update_end(&update);
    }
}

const struct command json_array_commands[] = {
    {
        .name = "json.arrappend",
        .arity = -4,
        JSON_WRITES(COMMAND_DENY_OOM),
        .run = arrappend,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Appends elements to JSON arrays.",
        .syntax = "key path value [value ...]",
    },
    {
        .name = "json.arrinsert",
        .arity = -5,
        JSON_WRITES(COMMAND_DENY_OOM),
        .run = arrinsert,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Inserts elements into JSON arrays.",
        .syntax = "key path index(integer) value [value ...]",
    },
    {
        .name = "json.arrpop",
        .arity = -2,
        JSON_WRITES(0),
        .rules = RULE_DELETES,
        .run = arrpop,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Removes an element from JSON arrays, and returns it.",
        .syntax = "key [FORMAT format] [element=path [index(integer)]]",
    },
    {
        .name = "json.arrtrim",
        .arity = 5,
        JSON_WRITES(0),
        .rules = RULE_DELETES,
        .run = arrtrim,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Keeps only a range of the elements of JSON arrays.",
        .syntax = "key path start(integer) stop(integer)",
    },
    {.name = NULL},
};
