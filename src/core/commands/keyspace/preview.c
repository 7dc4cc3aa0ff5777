#include "core/commands/keyspace/preview.h"

#include "base/varint.h"
#include "core/commands/arguments.h"
#include "core/commands/geo/geo.h"
#include "core/commands/json/json.h"
#include "core/commands/keyspace/carriage.h"
#include "core/commands/sort/sort.h"
#include "core/commands/sorted_set/sorted.h"
#include "core/store/payload/value_codec.h"

struct preview {
    struct call call;
    const struct place *source;
    struct buffer effect;
    enum event event;
    size_t bytes_max;
    bool is_too_large;
};

static const struct previewed {
    const char *name;
    const struct command *family;
    uint32_t source;   /* index of the argument */
    uint32_t key_step; /* the source key is repeated at this interval, or 0 */
} previewed[] = {
    {"georadius", geo_search_commands, 1, 0},
    {"georadiusbymember", geo_search_commands, 1, 0},
    {"geosearchstore", geo_search_commands, 2, 0},
    {"json.mset", json_set_commands, 1, 3},
    {"sort", sort_commands, 1, 0},
    {"zrangestore", sorted_walk_commands, 2, 0},
};

/* Returns the row of `previewed` for a command name, or NULL. */
static const struct previewed *previewed_named(struct span name) {
    for (size_t i = 0; i < sizeof(previewed) / sizeof(previewed[0]); i++) {
        if (span_is(name, previewed[i].name)) {
            return &previewed[i];
        }
    }
    return NULL;
}

uint32_t preview_source_of(const struct command *row, const struct span *args,
                           uint32_t args_count) {
    const struct previewed *kind = previewed_named(span_of_string(row->name));
    if (kind == NULL || !command_arity_fits(row, args_count) ||
        (kind->key_step != 0 && (args_count - 1) % kind->key_step != 0) ||
        (row->reads_any_key != NULL && row->reads_any_key(args, args_count))) {
        return 0;
    }
    return kind->source;
}

/* ---- on the shard of the source key ---- */

/* Returns the command that the call's arguments name, or NULL unless it reads only this key. */
static const struct command *command_of(const struct call *call, struct span key) {
    const struct previewed *kind = call->args_count == 0 ? NULL : previewed_named(call->args[0]);
    if (kind == NULL) {
        return NULL;
    }
    const struct command *row = kind->family;
    while (strcmp(row->name, kind->name) != 0) {
        row++;
    }
    const uint32_t step = kind->key_step == 0 ? call->args_count : kind->key_step;
    bool is_valid = preview_source_of(row, call->args, call->args_count) != 0;
    for (uint32_t i = kind->source; is_valid && i < call->args_count; i += step) {
        is_valid = span_equal(call->args[i], key);
    }
    return is_valid ? row : NULL;
}

/* Runs a preview whose command is valid, and appends the answer. */
static void run(struct preview *preview, struct buffer *answer) {
    const struct buffer *reply = &preview->call.reply->buffer;
    preview->call.command->run(&preview->call);
    carriage_write_string(answer, reply->bytes[0] == '-' ? buffer_span(reply) : span_of("", 0));
    varint_append(answer, preview->event);
    buffer_append_span(answer, buffer_span(&preview->effect));
}

bool preview_run(const struct call *call, const struct place *source, struct span request,
                 size_t bytes_max, struct buffer *answer) {
    struct buffer args = BUFFER_EMPTY;
    for (struct span arg; varint_read_span(&request, &arg);) {
        buffer_append(&args, &arg, sizeof(arg));
    }
    struct reply reply;
    reply_init(&reply, 2);
    struct preview preview = {.call = *call, .source = source, .bytes_max = bytes_max};
    preview.call.args = (const struct span *)(const void *)args.bytes;
    preview.call.args_count = (uint32_t)(args.length / sizeof(struct span));
    preview.call.blocks = NULL;
    preview.call.first_key = 0;
    preview.call.reply = &reply;
    preview.call.is_preview = true;
    preview.call.command = command_of(&preview.call, source->key);
    if (preview.call.command != NULL) {
        run(&preview, answer);
    }
    buffer_free(&preview.effect);
    reply_free(&reply);
    buffer_free(&args);
    return preview.call.command != NULL && !preview.is_too_large;
}

uint16_t preview_slot(const struct call *call) {
    ASSERT(call->is_preview);
    return LIST_ENTRY(call, struct preview, call)->source->slot;
}

bool preview_check_size(struct call *call, size_t bytes) {
    ASSERT(call->is_preview);
    struct preview *preview = LIST_ENTRY(call, struct preview, call);
    preview->is_too_large = bytes > preview->bytes_max;
    if (preview->is_too_large) {
        reply_error(call->reply, CARRIAGE_TOO_LARGE);
    }
    return !preview->is_too_large;
}

void preview_keep(struct call *call, const struct entry *result, enum event event) {
    ASSERT(call->is_preview);
    struct preview *preview = LIST_ENTRY(call, struct preview, call);
    preview->event = event;
    preview->is_too_large =
        !carriage_write_value(&preview->effect, preview->source, result, preview->bytes_max);
}

/* ---- on the coordinator ---- */

/* Emits the effects and events that collection_put() would have emitted for the result. */
static void store_result(struct call *call) {
    struct place target;
    const struct entry *result = call_read(call, call->args[1]);
    call_place(call, call->args[2], &target);
    reply_integer(call->reply, result == NULL ? 0 : (int64_t)value_elements(result));
    if (result != NULL) {
        struct buffer payload = BUFFER_EMPTY;
        value_encode(result, false, &payload);
        arguments_notify_put(call, &target, value_type_of(result));
        call_emit(call, &target,
                  &(struct effect){.kind = EFFECT_VALUE_RESTORE,
                                   .event = (enum event)(unsigned char)call->args[3].bytes[0],
                                   .is_table = entry_kind_is_large(entry_kind(result)),
                                   .value = buffer_span(&payload),
                                   .number = VALUE_ACCESS_NEW,
                                   .expiry_ms = ENTRY_NO_EXPIRY});
        buffer_free(&payload);
    } else if (target.cell != NULL) {
        call_emit(call, &target,
                  &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
}

const struct command preview_store_command = {
    .name = "preview-store", .arity = 4, .flags = COMMAND_WRITE, .run = store_result};
