#include "core/commands/json/json.h"

#include "core/commands/json/json_update.h"
#include "core/commands/note.h"
#include "core/store/json/json_number.h"

/* The arguments "key path value". */
#define TRIPLE 3

enum condition { ALWAYS, IF_MISSING, IF_PRESENT };

/* ---- planning ---- */

/* Plans to set the member that the path's last step names, in each object that the steps before it
 * select. */
static bool plan_members(struct json_update *update) {
    struct json_request *request = &update->request;
    const struct json_instruction *last =
        json_path_at(&request->path, --request->path.instructions.count);
    if (last->opcode != JSON_OP_NAME) {
        return json_request_fail(request, "ERR array index out of range");
    }
    if (!json_request_select(request)) {
        return false;
    }
    const struct json_step step = {.name = json_path_operand(&request->path, last)};
    for (size_t i = 0; i < json_request_count(request); i++) {
        const struct json_intent intent = {.kind = JSON_EDIT_PUT,
                                           .match = json_selection_at(&request->selection, i),
                                           .step = &step};
        if (intent.match->value.kind == JSON_OBJECT && !json_update_plan(update, &intent)) {
            return false;
        }
    }
    return true;
}

/* Plans a new member for a path without a match. Only the path's last step may be missing. For
 * Valkey, a wildcard or filter without a match is no error. */
static bool plan_new_member(struct json_update *update) {
    struct json_request *request = &update->request;
    if (request->path.is_static) {
        return plan_members(update);
    }
    return request->path.is_of_valkey || json_request_fail(request, "Err wrong static path");
}

/* Valkey also adds members behind wildcards and filters, if the path ends with a single name and
 * has no `..`. */
static bool adds_to_each_object(const struct json_path *path) {
    if (!path->is_of_valkey || path->is_static) {
        return false;
    }
    const size_t count = path->instructions.count;
    for (size_t i = 0; i < count; i++) {
        if (json_path_at(path, i)->opcode == JSON_OP_DESCEND) {
            return false;
        }
    }
    return json_path_at(path, count - 1)->opcode == JSON_OP_NAME &&
           !json_path_at(path, count - 2)->joins_next;
}

/* Plans the same edit for all matches. */
static bool plan_matches(struct json_update *update, enum json_edit_kind kind) {
    const size_t first = update->edits.count;
    for (size_t i = 0; i < json_request_count(&update->request); i++) {
        const struct json_intent intent = {.kind = kind,
                                           .match =
                                               json_selection_at(&update->request.selection, i),
                                           .number = kind == JSON_EDIT_REMOVE};
        if (!json_update_plan(update, &intent)) {
            return false;
        }
    }
    json_update_order(update, first, kind != JSON_EDIT_MERGE);
    return true;
}

/* Plans to put or merge the value of "key path value". Plans nothing if the condition fails. */
static bool plan_triple(struct json_update *update, const struct span *triple,
                        enum json_edit_kind kind, enum condition condition) {
    struct json_request *request = &update->request;
    if (!json_update_open(update, triple[0]) || !json_update_parse(update, triple[2]) ||
        !json_request_compile(request, triple[1])) {
        return false;
    }
    if (json_path_is_root(&request->path) && (kind == JSON_EDIT_PUT || !request->has_document)) {
        /* Another server sends only writes that it has done, perhaps over a root that stayed
         * here. */
        condition = request->call->is_of_primary ? ALWAYS : condition;
        return condition == (request->has_document ? IF_MISSING : IF_PRESENT) ||
               json_update_plan(update, &(struct json_intent){.kind = JSON_EDIT_PUT});
    }
    if (!request->has_document) {
        return condition == IF_PRESENT ||
               json_request_fail(request, "ERR new objects must be created at the root");
    }
    if (kind == JSON_EDIT_PUT && adds_to_each_object(&request->path)) {
        return plan_members(update);
    }
    if (!json_request_select(request)) {
        return false;
    }
    if (json_request_count(request) == 0 || (condition == IF_MISSING && !request->path.is_static)) {
        return condition == IF_PRESENT || plan_new_member(update);
    }
    return condition == IF_MISSING || plan_matches(update, kind);
}

/* In Valkey, a document that is set at the path of the root loses its expiry. */
static void drop_expiry_as_valkey(struct json_update *update, struct span path) {
    struct call *call = update->request.call;
    if (call->dialect == DIALECT_VALKEY && (span_is(path, "$") || span_is(path, ".")) &&
        entry_has(place_entry(&update->place), ENTRY_FLAG_EXPIRY)) {
        call_emit(call, &update->place,
                  &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = ENTRY_NO_EXPIRY});
    }
}

static void reply_outcome(struct call *call, bool is_done) {
    (is_done ? reply_ok : reply_null)(call->reply);
}

/* ---- JSON.SET and JSON.MERGE ---- */

/* Checks an option with a value. Both are without effect: FORMAT can only name JSON text, and
 * numbers keep their full precision whatever FPHA allows. */
static bool check_option(struct json_request *request, uint32_t i) {
    const struct call *call = request->call;
    const bool is_format = span_is(call->args[i], "FORMAT");
    if (!is_format && !span_is(call->args[i], "FPHA")) {
        return json_request_fail(request, "ERR syntax error");
    }
    if (i + 1 == call->args_count) {
        return json_request_fail_arity(request);
    }
    const struct span word = call->args[i + 1];
    if (is_format) {
        return span_is(word, "JSON") || span_is(word, "STRING") ||
               json_request_fail(request, "ERR wrong format");
    }
    return span_is(word, "FP16") || span_is(word, "BF16") || span_is(word, "FP32") ||
           span_is(word, "FP64") || json_request_fail(request, "ERR invalid FPHA type");
}

/* `condition` is NULL if the command takes neither NX nor XX. */
static bool read_options(struct json_request *request, enum condition *condition) {
    for (uint32_t i = 1 + TRIPLE; i < request->call->args_count; i++) {
        const struct span word = request->call->args[i];
        if (condition != NULL && *condition == ALWAYS &&
            (span_is(word, "NX") || span_is(word, "XX"))) {
            *condition = span_is(word, "NX") ? IF_MISSING : IF_PRESENT;
        } else if (!check_option(request, i++)) {
            return false;
        }
    }
    return true;
}

static void set(struct call *call) {
    struct json_update update;
    enum condition condition = ALWAYS;
    json_update_begin(&update, call);
    if (read_options(&update.request, &condition) &&
        plan_triple(&update, call->args + 1, JSON_EDIT_PUT, condition)) {
        json_update_emit(&update, EVENT_JSON_SET_ID);
        drop_expiry_as_valkey(&update, call->args[2]);
        reply_outcome(call, update.edits.count > 0);
    }
    json_update_end(&update);
}

/* A merge follows a location from the root for each member of the patch. Charges that work. */
static bool charge_merge(struct json_update *update) {
    const struct json_value patch = json_update_operand(update);
    size_t lengths[JSON_DEPTH_MAX + 1] = {0}; /* of the locations within the patch */
    struct json_tour tour;
    json_tour_begin(&tour, &patch);
    do {
        const size_t length = lengths[tour.depth] + JSON_STEP_HEAD_BYTES + tour.step.name.length;
        const size_t bytes = update->locations.length + length * update->edits.count;
        if (!json_request_spend(&update->request,
                                update->edits.count + bytes / JSON_BYTES_PER_WORK)) {
            return false;
        }
        if (!tour.is_end && tour.value.kind == JSON_OBJECT) {
            json_tour_enter(&tour);
            lengths[tour.depth] = length;
        }
    } while (json_tour_next(&tour));
    return true;
}

static void merge(struct call *call) {
    struct json_update update;
    json_update_begin(&update, call);
    if (read_options(&update.request, NULL) &&
        plan_triple(&update, call->args + 1, JSON_EDIT_MERGE, ALWAYS) && charge_merge(&update)) {
        json_update_emit(&update, EVENT_JSON_MERGE_ID);
        reply_outcome(call, update.edits.count > 0);
    }
    json_update_end(&update);
}

/* ---- JSON.MSET ---- */

/* As in Redis, all paths were resolved before the first change. So an earlier triple of the same
 * key may have taken an edit's location away, or used up the room that the edit was planned
 * with. */
static bool still_fits(struct json_update *update, const struct json_edit *edit) {
    if (edit->location.length == 0) {
        return true;
    }
    const struct entry *entry = place_entry(&update->place);
    const struct json_value root = json_root(entry);
    const struct json_value value = json_pack_value(edit->value);
    struct json_value old = root;
    const size_t added = json_text_bytes(&value) + edit->location.length;
    const size_t removed = json_location_follow(edit->location, &old) ? json_text_bytes(&old) : 0;
    return json_edit_fits(edit, entry) &&
           json_text_bytes(&root) + added - removed <= JSON_TEXT_BYTES_MAX;
}

/* Emits the edits from bounds[0] to before bounds[1]. Returns whether the triple was set whole. */
static bool emit_triple(struct json_update *update, struct span key, const size_t *bounds) {
    bool is_whole = bounds[0] < bounds[1];
    enum event event = EVENT_JSON_MSET_ID;
    call_place(update->request.call, key, &update->place);
    for (size_t i = bounds[0]; i < bounds[1]; i++) {
        const struct json_edit edit = json_update_edit(update, i);
        if (still_fits(update, &edit)) {
            json_update_emit_edit(update, &edit, event);
            event = EVENT_NONE;
        } else {
            is_whole = false;
        }
    }
    return is_whole;
}

/* JSON.MSET checks all triples before it writes any. A preview stops after the checks. */
static void mset(struct call *call) {
    const size_t count = (call->args_count - 1) / TRIPLE;
    size_t *bounds = memory_alloc_zeroed((count + 1) * sizeof(*bounds));
    struct json_update update;
    json_update_begin(&update, call);
    bool is_planned =
        call->args_count == 1 + count * TRIPLE || json_request_fail_arity(&update.request);
    for (size_t i = 0; i < count && is_planned; i++) {
        is_planned = plan_triple(&update, call->args + 1 + i * TRIPLE, JSON_EDIT_PUT, ALWAYS);
        bounds[i + 1] = update.edits.count;
    }
    if (is_planned) {
        bool is_whole = true;
        for (size_t i = 0; i < count && !call->is_preview; i++) {
            is_whole &= emit_triple(&update, call->args[1 + i * TRIPLE], bounds + i);
            drop_expiry_as_valkey(&update, call->args[2 + i * TRIPLE]);
        }
        reply_outcome(call, is_whole);
    }
    json_update_end(&update);
    memory_free(bounds);
}

/* ---- JSON.DEL and JSON.CLEAR ---- */

/* Whether the planned removals take the root, or all of its children. */
static bool removes_everything(const struct json_update *update) {
    for (size_t i = 0; i < update->edits.count; i++) {
        struct span location = json_update_edit(update, i).location;
        struct json_step step;
        if (!json_location_take(&location, &step) || location.length > 0) {
            return location.length == 0;
        }
    }
    return update->edits.count > 0 &&
           update->edits.count == json_length(&update->request.selection.root);
}

/* Whether the planned removal takes the root itself. A filter of Valkey can select the root, and
 * then deletes nothing. */
static bool removes_root(const struct json_update *update) {
    return update->edits.count == 1 && json_update_edit(update, 0).location.length == 0;
}

/* Lets the history list a command that removes much of a document. Call this before emitting. */
static void note_large_removal(const struct json_update *update) {
    const struct json_request *request = &update->request;
    const struct call_observer *observer = &request->call->environment->observer;
    if (observer->large_deletion == NULL || request->selection.root.tree == NULL ||
        update->edits.count == 0) {
        return;
    }
    size_t bytes = 0;
    for (size_t i = 0; i < json_request_count(request); i++) {
        bytes += json_text_bytes(json_request_value(request, i));
        if (bytes > NOTE_COLLECTION_BYTES_MIN) {
            observer->large_deletion(observer->context, 1);
            return;
        }
    }
}

/* As in Redis 8, the key goes with the last child of its root. Other servers keep the empty root,
 * and may add to the root later. */
static void delete_matches(struct json_update *update) {
    struct json_request *request = &update->request;
    if (!json_request_compile(request, json_path_argument(request->call, 2)) ||
        !json_request_select(request) || !plan_matches(update, JSON_EDIT_REMOVE)) {
        return;
    }
    note_large_removal(update);
    if (request->call->dialect == DIALECT_REDIS ? removes_everything(update)
                                                : json_path_is_root(&request->path)) {
        call_emit(request->call, &update->place,
                  &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_JSON_DEL_ID});
    } else if (!removes_root(update)) {
        json_update_emit(update, EVENT_JSON_DEL_ID);
    }
}

static void del(struct call *call) {
    struct json_update update;
    json_update_begin(&update, call);
    if (json_update_open(&update, call->args[1]) && update.request.has_document) {
        delete_matches(&update);
    }
    if (!update.request.has_failed) {
        reply_integer(call->reply, (int64_t)update.edits.count);
    }
    json_update_end(&update);
}

/* Makes the cleared form of the value the operand. Returns false if the value stays. Valkey also
 * clears strings and booleans, and its doubles stay doubles. */
static bool use_cleared(struct json_update *update, const struct json_value *value) {
    const bool is_of_valkey = update->request.call->dialect == DIALECT_VALKEY;
    if (value->kind == JSON_NUMBER) {
        const struct json_number number = json_number_read(value->content);
        json_update_use(update, JSON_NUMBER,
                        span_of_string(is_of_valkey && !number.is_integer ? "0.0" : "0"));
        return number.real != 0;
    }
    json_update_use(update, value->kind == JSON_TRUE ? JSON_FALSE : value->kind, span_of("", 0));
    return json_is_container(value->kind) ? json_length(value) > 0 : is_of_valkey;
}

static bool plan_clearing(struct json_update *update) {
    for (size_t i = 0; i < json_request_count(&update->request); i++) {
        const struct json_match *match = json_selection_at(&update->request.selection, i);
        if (use_cleared(update, &match->value) &&
            !json_update_plan(update,
                              &(struct json_intent){.kind = JSON_EDIT_PUT, .match = match})) {
            return false;
        }
    }
    json_update_order(update, 0, true);
    return true;
}

static void clear(struct call *call) {
    struct json_update update;
    json_update_begin(&update, call);
    if (call->args_count > 3) {
        json_request_fail_arity(&update.request);
    } else if (json_update_select(&update, json_path_argument(call, 2)) && plan_clearing(&update)) {
        note_large_removal(&update);
        json_update_emit(&update, EVENT_JSON_CLEAR_ID);
        reply_integer(call->reply, (int64_t)update.edits.count);
    }
    json_update_end(&update);
}

const struct command json_set_commands[] = {
    {
        .name = "json.set",
        .arity = -4,
        JSON_WRITES(COMMAND_DENY_OOM),
        .run = set,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Creates a JSON document, or sets values in it.",
        .syntax = "key path value [condition=NX|XX] [FPHA precision]",
    },
    {
        .name = "json.mset",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys =
            {{.flags = KEY_RW | KEY_ACCESS | KEY_UPDATE, .begin = 1, .last = -1, .step = TRIPLE}},
        .cross_shard = CROSS_SHARD_EACH_KEY,
        .group = "json",
        .run = mset,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Sets values in several JSON documents atomically.",
        .syntax = "key path value [key path value ...]",
    },
    {
        .name = "json.merge",
        .arity = -4,
        JSON_WRITES(COMMAND_DENY_OOM),
        .run = merge,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Merges a patch into JSON values, as RFC 7386 describes.",
        .syntax = "key path value",
    },
    {
        .name = "json.del",
        .arity = -2,
        JSON_WRITES(0),
        .rules = RULE_DELETES,
        .run = del,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Deletes values of a JSON document.",
        .syntax = "key [path]",
    },
    {
        .name = "json.forget",
        .arity = -2,
        JSON_WRITES(0),
        .rules = RULE_DELETES,
        .run = del,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Deletes values of a JSON document, as JSON.DEL does.",
        .syntax = "key [path]",
    },
    {
        .name = "json.clear",
        .arity = -2,
        JSON_WRITES(0),
        .rules = RULE_DELETES,
        .run = clear,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Empties JSON arrays and objects, and sets numbers to 0.",
        .syntax = "key [path]",
    },
    {.name = NULL},
};
