#include "tests/unit/node/worker/queue_commands.h"

#include "base/memory.h"
#include "core/commands/wait.h"

/* The first word of the key, copied, without its comma. False: there is none, or the reply says
 * that the key is no queue. */
static bool take_word(struct call *call, struct span key, struct buffer *word) {
    struct place place;
    if (!call_write_typed(call, key, VALUE_STRING, &place) || place.cell == NULL) {
        return false;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    const struct entry *entry = place_entry(&place);
    struct buffer text = BUFFER_EMPTY;
    buffer_append_span(&text, value_string(entry, scratch));
    size_t length = (size_t)((char *)memchr(text.bytes, ',', text.length) - text.bytes);
    buffer_append(word, text.bytes, length);
    buffer_consume(&text, length + 1);
    if (text.length == 0) {
        call_emit(call, &place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    } else {
        call_emit(call, &place,
                  &(struct effect){.kind = EFFECT_VALUE_PUT,
                                   .event = EVENT_SET_ID,
                                   .value = buffer_span(&text),
                                   .expiry_ms = entry_expiry(entry)});
    }
    buffer_free(&text);
    return true;
}

static void take_command(struct call *call) {
    uint32_t keys = call->args_count - 2;
    int64_t timeout_ms = 0;
    struct buffer word = BUFFER_EMPTY;
    size_t reply_at = call->reply->buffer.length;
    if (!call_timeout_seconds(call, keys + 1, &timeout_ms)) {
        return;
    }
    for (uint32_t i = 1; i <= keys; i++) {
        if (call_looks_at(call, i) && take_word(call, call->args[i], &word)) {
            reply_array(call->reply, 2);
            reply_bulk(call->reply, call->args[i]);
            reply_bulk(call->reply, buffer_span(&word));
        }
        if (call->reply->buffer.length > reply_at) {
            buffer_free(&word);
            return;
        }
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_STRING,
                        .first_key = 1,
                        .keys_count = keys,
                        .timeout_ms = timeout_ms,
                    });
}

static void pass_command(struct call *call) {
    struct place target;
    int64_t timeout_ms = 0;
    struct buffer word = BUFFER_EMPTY;
    size_t reply_at = call->reply->buffer.length;
    if (!call_timeout_seconds(call, 3, &timeout_ms) ||
        !call_write_typed(call, call->args[2], VALUE_STRING, &target)) {
        return;
    }
    if (take_word(call, call->args[1], &word)) {
        const struct entry *entry = place_entry(&target);
        size_t end = entry == NULL ? 0 : value_string_length(entry);
        reply_bulk(call->reply, buffer_span(&word));
        buffer_append_byte(&word, ',');
        call_emit(call, &target,
                  &(struct effect){.kind = EFFECT_STRING_PATCH,
                                   .event = EVENT_APPEND_ID,
                                   .value = buffer_span(&word),
                                   .number = (int64_t)end});
        buffer_free(&word);
    } else if (call->reply->buffer.length == reply_at) {
        call_wait(call, &(struct call_wait){
                            .type = VALUE_STRING,
                            .first_key = 1,
                            .keys_count = 1,
                            .timeout_ms = timeout_ms,
                        });
    }
}

static void follow_command(struct call *call) {
    int64_t timeout_ms = 0;
    bool is_wrong = false;
    if (!call_timeout_ms(call, 2, &timeout_ms)) {
        return;
    }
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
    if (is_wrong) {
        return;
    }
    bool is_first = !call_may_wait(call) || call->waiting->ready_key == 0;
    size_t length = entry == NULL ? 0 : value_string_length(entry);
    size_t seen = length;
    if (entry == NULL && !is_first) {
        reply_error(call->reply, "GONE the key that was followed");
        return;
    }
    if (!is_first) {
        memcpy(&seen, call->waiting->note.bytes, sizeof(seen));
    } else if (call_may_wait(call)) {
        buffer_append(&call->waiting->note, &seen, sizeof(seen));
    }
    if (length > seen) {
        char scratch[NUMBER_TEXT_BYTES_MAX];
        struct span text = value_string(entry, scratch);
        reply_bulk(call->reply, span_of(text.bytes + seen, length - seen));
        return;
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_STRING,
                        .minds_removal = true,
                        .first_key = 1,
                        .keys_count = 1,
                        .timeout_ms = timeout_ms,
                    });
}

static void again_command(struct call *call) {
    int64_t runs = 0;
    if (!call_integer(call, 2, &runs, NULL)) {
        return;
    }
    buffer_append_byte(&call->waiting->note, 'x');
    if ((int64_t)call->waiting->note.length == runs) {
        reply_integer(call->reply, runs);
        return;
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_STRING, .first_key = 1, .keys_count = 1, .again_ms = 1});
}

const struct command queue_commands[] = {
    {
        .name = "again",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_BLOCKING,
        .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 1, .step = 1}},
        .run = again_command,
        .group = "string",
        .since = "7.2.4",
    },
    {
        .name = "take",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_NO_SCRIPT | COMMAND_BLOCKING,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .last = -2, .step = 1}},
        .run = take_command,
        .group = "string",
        .since = "7.2.4",
    },
    {
        .name = "pass",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_NO_SCRIPT | COMMAND_BLOCKING,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .step = 1},
                 {.flags = KEY_RW | KEY_INSERT, .begin = 2, .step = 1}},
        .run = pass_command,
        .group = "string",
        .since = "7.2.4",
    },
    {
        .name = "follow",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_BLOCKING,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = follow_command,
        .group = "string",
        .since = "7.2.4",
    },
    {0},
};
