#include "core/commands/json/json_update.h"

#include "base/headroom.h"
#include "core/commands/arguments.h"
#include "core/commands/command.h"
#include "core/commands/json/json_effects.h"
#include "core/store/json/json_import.h"
#include "core/store/json/json_parser.h"

#include <stdlib.h>

/* Locations are kept until the command ends, so their bytes count more than bytes that are read. */
#define LOCATION_BYTES_PER_WORK 2
#define LOCATIONS_BYTES_MAX ((size_t)1024 * 1024 * 1024)
/* The quotes, colon and comma of a new member. */
#define MEMBER_TEXT_BYTES 4

struct planned_edit {
    enum json_edit_kind kind;
    uint32_t number;
    size_t value_offset;
    size_t value_length;
    size_t location_offset;
    struct span location; /* bytes is valid only during json_update_order() */
};

void json_update_begin(struct json_update *update, struct call *call) {
    json_request_begin(&update->request, call);
    update->operand = (struct json_operand){.length = 0};
    update->growth_bytes = 0;
    update->place.key = call->args[1];
    update->values = BUFFER_EMPTY;
    update->locations = BUFFER_EMPTY;
    json_list_init(&update->edits);
}

void json_update_end(struct json_update *update) {
    json_request_end(&update->request);
    buffer_free(&update->values);
    buffer_free(&update->locations);
    json_list_free(&update->edits);
}

bool json_update_open(struct json_update *update, struct span key) {
    update->request.has_failed =
        !call_write_typed(update->request.call, key, VALUE_JSON, &update->place);
    json_request_open(&update->request,
                      update->request.has_failed ? NULL : place_entry(&update->place));
    return !update->request.has_failed;
}

static struct span part_of(const struct buffer *buffer, size_t offset, size_t length) {
    return span_of(length == 0 ? "" : buffer->bytes + offset, length);
}

/* ---- the operand ---- */

/* The operand becomes the end of update->values. */
static void set_operand(struct json_update *update, struct json_operand operand) {
    operand.length = update->values.length - operand.offset;
    update->operand = operand;
    update->operand_text_bytes = 0;
}

/* Names the document in the server log if an imported command's operand was rounded. Redis 8 rounds
 * in the same way, so its data does not differ. */
static void warn_if_rounded(struct json_update *update) {
    const struct call *call = update->request.call;
    if (update->request.is_rounded && call->is_of_primary && call->dialect != DIALECT_REDIS) {
        json_import_warn_rounded(update->place.key, call->database);
    }
    update->request.is_rounded = false;
}

bool json_update_parse(struct json_update *update, struct span text) {
    struct json_operand operand = {.offset = update->values.length};
    const bool is_valid =
        json_request_parse(&update->request, text, &update->values, &operand.depth);
    set_operand(update, operand);
    warn_if_rounded(update);
    return is_valid;
}

bool json_update_parse_elements(struct json_update *update, uint32_t first) {
    const struct call *call = update->request.call;
    struct json_operand operand = {.offset = json_pack_open(&update->values)};
    for (uint32_t i = first; i < call->args_count; i++) {
        if (update->values.length > JSON_TEXT_BYTES_MAX) {
            return json_request_fail(&update->request, JSON_ERROR_TOO_LARGE);
        }
        if (!json_request_parse(&update->request, call->args[i], &update->values, &operand.depth)) {
            return false;
        }
    }
    json_pack_close(&update->values, operand.offset, JSON_ARRAY);
    operand.depth++;
    set_operand(update, operand);
    warn_if_rounded(update);
    return true;
}

void json_update_use(struct json_update *update, enum json_kind kind, struct span content) {
    const struct json_operand operand = {.offset = update->values.length,
                                         .depth = json_is_container(kind)};
    json_pack_append(&update->values, kind, content);
    set_operand(update, operand);
}

struct json_value json_update_operand(const struct json_update *update) {
    ASSERT(update->operand.length > 0);
    return json_pack_value(
        part_of(&update->values, update->operand.offset, update->operand.length));
}

/* ---- planning ---- */

/* An upper bound of the text that the edit adds. */
static size_t growth_of(struct json_update *update, const struct json_intent *intent) {
    if (update->operand_text_bytes == 0) {
        const struct json_value operand = json_update_operand(update);
        update->operand_text_bytes = json_text_bytes(&operand);
    }
    const size_t added = update->operand_text_bytes;
    if (intent->step != NULL) {
        return added + intent->step->name.length + MEMBER_TEXT_BYTES;
    }
    const size_t removed =
        intent->kind == JSON_EDIT_PUT ? json_text_bytes(&intent->match->value) : 0;
    return added > removed ? added - removed : 0;
}

/* Whether the edits alone would add more than maxmemory. Admission sees only the request, and a
 * path with many matches multiplies the request's value. */
static bool outgrows_memory(const struct json_update *update) {
    const struct call *call = update->request.call;
    const size_t maxmemory = (size_t)call->environment->options->maxmemory;
    return maxmemory != 0 && update->growth_bytes > maxmemory && !call->is_of_primary &&
           (call->command->flags & COMMAND_DENY_OOM) != 0;
}

/* Whether a lack of memory may fail the command. One shard must not refuse its part of a committed
 * JSON.MSET. */
static bool may_refuse(const struct call *call) {
    return !call->is_of_primary &&
           !(call->environment->is_committed && strcmp(call->command->name, "json.mset") == 0);
}

/* Checks the depth and size that the document will have. */
static bool check_limits(struct json_update *update, const struct json_intent *intent) {
    const struct json_value *root = &update->request.selection.root;
    if (intent->match->depth + (intent->step != NULL) + update->operand.depth > JSON_DEPTH_MAX) {
        return json_request_fail(&update->request, "ERR recursion limit exceeded");
    }
    const size_t steps_before = update->growth_bytes / HEADROOM_SMALL_BYTES;
    update->growth_bytes += growth_of(update, intent);
    if (outgrows_memory(update)) {
        return json_request_fail(&update->request,
                                 "OOM command would add more JSON than 'maxmemory' allows");
    }
    /* The added text goes into both the document and the WAL. */
    if (update->growth_bytes / HEADROOM_SMALL_BYTES != steps_before &&
        update->growth_bytes <= JSON_TEXT_BYTES_MAX && may_refuse(update->request.call) &&
        !headroom_fits(2 * update->growth_bytes)) {
        return json_request_fail(&update->request,
                                 "OOM command would add more JSON than fits in memory");
    }
    const size_t bytes = root->tree != NULL ? json_text_bytes(root)
                                            : JSON_TEXT_PER_BYTE_MAX * json_pack_of(root).length;
    return bytes + update->growth_bytes <= JSON_TEXT_BYTES_MAX ||
           json_request_fail(&update->request, JSON_ERROR_TOO_LARGE);
}

bool json_update_plan(struct json_update *update, const struct json_intent *intent) {
    const bool has_value = intent->kind != JSON_EDIT_REMOVE;
    const size_t offset = update->locations.length;
    if (intent->match != NULL) {
        if (has_value && !check_limits(update, intent)) {
            return false;
        }
        json_selection_locate(&update->request.selection, intent->match, &update->locations);
    }
    if (intent->step != NULL) {
        json_location_append(&update->locations, intent->step);
    }
    struct planned_edit *edit = json_list_push(&update->edits, sizeof(*edit));
    *edit = (struct planned_edit){.kind = intent->kind,
                                  .number = (uint32_t)intent->number,
                                  .value_offset = update->operand.offset,
                                  .value_length = has_value ? update->operand.length : 0,
                                  .location_offset = offset,
                                  .location.length = update->locations.length - offset};
    return offset > LOCATIONS_BYTES_MAX
               ? json_request_fail(&update->request, JSON_ERROR_WORK)
               : json_request_spend(&update->request,
                                    edit->location.length / LOCATION_BYTES_PER_WORK);
}

/* The order of applying. At one location, a removal comes last. */
static int compare_edits(const void *first, const void *second) {
    const struct planned_edit *a = first;
    const struct planned_edit *b = second;
    const int order = span_compare(b->location, a->location);
    return order != 0 ? order : (int)a->kind - (int)b->kind;
}

void json_update_order(struct json_update *update, size_t first, bool drops_inner) {
    struct planned_edit *edits = (struct planned_edit *)update->edits.items + first;
    const size_t count = update->edits.count - first;
    if (count < 2) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        edits[i].location =
            part_of(&update->locations, edits[i].location_offset, edits[i].location.length);
    }
    qsort(edits, count, sizeof(*edits), compare_edits);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        while (kept > 0 &&
               (drops_inner ? span_starts_with(edits[kept - 1].location, edits[i].location)
                            : compare_edits(&edits[kept - 1], &edits[i]) == 0)) {
            kept--;
        }
        edits[kept++] = edits[i];
    }
    update->edits.count = first + kept;
}

/* ---- emitting ---- */

struct json_edit json_update_edit(const struct json_update *update, size_t index) {
    const struct planned_edit *edit = (const struct planned_edit *)update->edits.items + index;
    return (struct json_edit){
        .kind = edit->kind,
        .location = part_of(&update->locations, edit->location_offset, edit->location.length),
        .value = part_of(&update->values, edit->value_offset, edit->value_length),
        .number = edit->number,
    };
}

/* A Valkey replica drops a key's expiry when the root is set. So the log repeats the expiry. */
static void repeat_expiry(struct json_update *update) {
    const struct entry *entry = place_entry(&update->place);
    if (entry_has(entry, ENTRY_FLAG_EXPIRY)) {
        call_emit(update->request.call, &update->place,
                  &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = entry_expiry(entry)});
    }
}

void json_update_emit_edit(struct json_update *update, const struct json_edit *edit,
                           enum event event) {
    ASSERT(!update->request.has_failed);
    struct effect effect = json_effect_of(edit);
    effect.event = event;
    arguments_notify_new(update->request.call, &update->place);
    call_emit(update->request.call, &update->place, &effect);
    if (edit->kind == JSON_EDIT_PUT && edit->location.length == 0) {
        repeat_expiry(update);
    }
}

void json_update_emit(struct json_update *update, enum event event) {
    for (size_t i = 0; i < update->edits.count; i++) {
        const struct json_edit edit = json_update_edit(update, i);
        json_update_emit_edit(update, &edit, i + 1 == update->edits.count ? event : EVENT_NONE);
    }
}

/* ---- each match ---- */

bool json_update_select(struct json_update *update, struct span path) {
    struct json_request *request = &update->request;
    return json_update_open(update, request->call->args[1]) &&
           (request->has_document || json_request_fail(request, JSON_ERROR_NO_KEY)) &&
           json_request_compile(request, path) && json_request_select(request);
}

/* Returns the number of matches that had one of the changer's kinds. */
static size_t change_matches(struct json_update *update, const struct json_changer *changer) {
    struct json_request *request = &update->request;
    struct reply *reply = request->call->reply;
    size_t changed = 0;
    for (size_t i = 0; i < json_request_count(request) && !request->has_failed; i++) {
        const struct json_match *match = json_selection_at(&request->selection, i);
        if ((changer->kinds & JSON_KIND_BIT(match->value.kind)) != 0) {
            if (request->path.is_legacy) {
                reply_rewind(reply, request->start);
            }
            changed += changer->change(update, match, changer->context);
        } else if (!request->path.is_legacy) {
            reply_null(reply);
        }
    }
    return changed;
}

void json_update_each(struct json_update *update, struct span path,
                      const struct json_changer *changer) {
    struct json_request *request = &update->request;
    if (!json_update_select(update, path)) {
        return;
    }
    if (!request->path.is_legacy) {
        reply_array(request->call->reply, json_request_count(request));
    }
    const size_t changed = change_matches(update, changer);
    if (request->has_failed) {
        return;
    }
    if (changed == 0 && request->path.is_legacy) {
        json_request_fail(request, changer->no_match);
        return;
    }
    json_update_order(update, 0, false);
    json_update_emit(update, changer->event);
}
