#include "core/commands/stream/stream_effects.h"

#include "base/memory.h"
#include "base/option.h"
#include "base/protocol/resp_command.h"
#include "base/varint.h"
#include "core/store/stream/stream_type.h"

/* ---- commands for redis-server ---- */

static void add_word(struct buffer *commands, const char *word) {
    resp_command_argument(commands, span_of_string(word));
}

static void add_number(struct buffer *commands, int64_t number) {
    char text[NUMBER_TEXT_BYTES_MAX];
    resp_command_argument(commands, span_of(text, number_format(text, number)));
}

static void add_id(struct buffer *commands, struct stream_id id) {
    char text[STREAM_ID_TEXT_BYTES_MAX];
    resp_command_argument(commands, span_of(text, stream_id_format(text, id)));
}

static bool take_id(struct span *rest, struct stream_id *id) {
    return varint_read(rest, &id->ms) && varint_read(rest, &id->sequence);
}

static size_t count_ids(struct span value) {
    struct stream_effect_ids ids = {.rest = value};
    struct stream_id id;
    size_t count = 0;
    while (stream_effect_ids_next(&ids, &id)) {
        count++;
    }
    return count;
}

static void add_ids(struct buffer *commands, struct span value) {
    struct stream_effect_ids ids = {.rest = value};
    struct stream_id id;
    while (stream_effect_ids_next(&ids, &id)) {
        add_id(commands, id);
    }
}

static void write_add(const struct effect_record *record, struct buffer *commands) {
    struct span field = record->effect.field;
    struct span fields = record->effect.value;
    struct span text;
    struct stream_id id = STREAM_ID_MIN;
    uint64_t count = 0;
    take_id(&field, &id);
    varint_read(&fields, &count);
    resp_command_begin(commands, 3 + 2 * (size_t)count);
    add_word(commands, "XADD");
    resp_command_argument(commands, record->key);
    add_id(commands, id);
    while (varint_read_span(&fields, &text)) {
        resp_command_argument(commands, text);
    }
}

static void write_set(const struct effect_record *record, struct buffer *commands) {
    struct span value = record->effect.value;
    struct stream_id last = STREAM_ID_MIN;
    struct stream_id deleted = STREAM_ID_MIN;
    uint64_t added = 0;
    take_id(&value, &last);
    take_id(&value, &deleted);
    varint_read(&value, &added);
    resp_command_begin(commands, 7);
    add_word(commands, "XSETID");
    resp_command_argument(commands, record->key);
    add_id(commands, last);
    add_word(commands, "ENTRIESADDED");
    add_number(commands, (int64_t)added);
    add_word(commands, "MAXDELETEDID");
    add_id(commands, deleted);
}

static void write_group(const struct effect_record *record, struct buffer *commands) {
    bool is_new = record->effect.kind == EFFECT_STREAM_GROUP_CREATE;
    struct span value = record->effect.value;
    struct stream_id last = STREAM_ID_MIN;
    uint64_t entries_read = 0;
    take_id(&value, &last);
    varint_read(&value, &entries_read);
    resp_command_begin(commands, is_new ? 8 : 7);
    add_word(commands, "XGROUP");
    add_word(commands, is_new ? "CREATE" : "SETID");
    resp_command_argument(commands, record->key);
    resp_command_argument(commands, record->effect.field);
    add_id(commands, last);
    if (is_new) {
        add_word(commands, "MKSTREAM");
    }
    add_word(commands, "ENTRIESREAD");
    add_number(commands, varint_unzigzag(entries_read));
}

static void write_deliver(const struct effect_record *record, struct buffer *commands) {
    struct span value = record->effect.value;
    struct stream_delivery delivery = {.count = 0};
    stream_effect_delivery_read(&value, &delivery);
    resp_command_begin(commands, 11 + count_ids(value));
    add_word(commands, "XCLAIM");
    resp_command_argument(commands, record->key);
    resp_command_argument(commands, record->effect.field);
    resp_command_argument(commands, delivery.consumer);
    add_word(commands, "0");
    add_ids(commands, value);
    add_word(commands, "TIME");
    add_number(commands, record->effect.number);
    add_word(commands, "RETRYCOUNT");
    add_number(commands, (int64_t)delivery.count);
    add_word(commands, "FORCE");
    add_word(commands, "JUSTID");
}

static void write_acknowledge(const struct effect_record *record, struct buffer *commands) {
    resp_command_begin(commands, 3 + count_ids(record->effect.value));
    add_word(commands, "XACK");
    resp_command_argument(commands, record->key);
    resp_command_argument(commands, record->effect.field);
    add_ids(commands, record->effect.value);
}

static void write_delete(const struct effect_record *record, struct buffer *commands) {
    struct span field = record->effect.field;
    struct stream_id id = STREAM_ID_MIN;
    take_id(&field, &id);
    resp_command_begin(commands, 3);
    add_word(commands, "XDEL");
    resp_command_argument(commands, record->key);
    add_id(commands, id);
}

static void write_release(const struct effect_record *record, struct buffer *commands) {
    struct span value = record->effect.value;
    struct stream_id id = STREAM_ID_MIN;
    take_id(&value, &id);
    resp_command_begin(commands, 10);
    add_word(commands, "XNACK");
    resp_command_argument(commands, record->key);
    resp_command_argument(commands, record->effect.field);
    add_word(commands, "FAIL");
    add_word(commands, "IDS");
    add_word(commands, "1");
    add_id(commands, id);
    add_word(commands, "RETRYCOUNT");
    add_number(commands, record->effect.number);
    add_word(commands, "FORCE");
}

static void write_producers(const struct effect_record *record, struct buffer *commands) {
    struct producers_numbers numbers = PRODUCERS_NUMBERS_DEFAULT;
    stream_effect_producers_read(record->effect.value, &numbers);
    resp_command_begin(commands, 6);
    add_word(commands, "XCFGSET");
    resp_command_argument(commands, record->key);
    add_word(commands, "IDMP-DURATION");
    add_number(commands, (int64_t)numbers.duration_s);
    add_word(commands, "IDMP-MAXSIZE");
    add_number(commands, (int64_t)numbers.messages_max);
}

static void write_remember(const struct effect_record *record, struct buffer *commands) {
    struct produced produced;
    stream_effect_produced_read(&record->effect, &produced);
    resp_command_begin(commands, 5);
    add_word(commands, "XIDMPRECORD");
    resp_command_argument(commands, record->key);
    resp_command_argument(commands, produced.producer);
    resp_command_argument(commands, produced.name);
    add_id(commands, produced.id);
}

void stream_effect_commands(const struct effect_record *record, struct buffer *commands) {
    switch (record->effect.kind) {
    case EFFECT_STREAM_ADD:
        write_add(record, commands);
        break;
    case EFFECT_STREAM_DELETE:
        write_delete(record, commands);
        break;
    case EFFECT_STREAM_PUT:
        write_set(record, commands);
        break;
    case EFFECT_STREAM_GROUP_CREATE:
    case EFFECT_STREAM_GROUP_PUT:
        write_group(record, commands);
        break;
    case EFFECT_STREAM_DELIVER:
        write_deliver(record, commands);
        break;
    case EFFECT_STREAM_RELEASE:
        write_release(record, commands);
        break;
    case EFFECT_STREAM_PRODUCERS_PUT:
        write_producers(record, commands);
        break;
    case EFFECT_STREAM_REMEMBER:
        write_remember(record, commands);
        break;
    default:
        ASSERT(record->effect.kind == EFFECT_STREAM_ACKNOWLEDGE);
        write_acknowledge(record, commands);
    }
}

/* ---- elements: each as the effect that comes nearest to it ---- */

static void write_consumer(const struct effect_record *record, struct buffer *commands) {
    const struct span words[] = {SPAN_LITERAL("XGROUP"), SPAN_LITERAL("CREATECONSUMER"),
                                 record->key, record->effect.field, record->effect.value};
    resp_command_append(commands, words, sizeof(words) / sizeof(words[0]));
}

/* Makes the effect the delivery of a pending id. `room` gets its value. */
static void as_delivery(struct effect *effect, struct span id_bytes, struct buffer *room) {
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    struct stream_delivery delivery = {.consumer = effect->value};
    struct stream_id id = STREAM_ID_MIN;
    uint64_t time_ms = 0;
    take_id(&id_bytes, &id);
    varint_read(&delivery.consumer, &time_ms);
    varint_read(&delivery.consumer, &delivery.count);
    stream_effect_delivery_begin(&ids.bytes, &delivery);
    stream_effect_ids_add(&ids, id);
    *room = ids.bytes;
    effect->value = buffer_span(room);
    effect->number = (int64_t)time_ms;
}

/* Writes an element whose name begins with a group or a producer. */
static void write_owned_element(int kind, struct effect_record *nearest, struct buffer *commands) {
    struct effect *effect = &nearest->effect;
    struct span rest = effect->field;
    struct buffer room = BUFFER_EMPTY;
    uint64_t count = 0;
    varint_read_span(&rest, &effect->field);
    switch (kind) {
    case STREAM_ELEMENT_CONSUMER:
        effect->value = rest;
        write_consumer(nearest, commands);
        break;
    case STREAM_ELEMENT_PENDING:
        as_delivery(effect, rest, &room);
        write_deliver(nearest, commands);
        break;
    case STREAM_ELEMENT_RELEASED:
        varint_read(&effect->value, &count);
        effect->number = (int64_t)count;
        effect->value = rest;
        write_release(nearest, commands);
        break;
    default:
        buffer_append_span(&room, effect->value);
        buffer_append_span(&room, rest);
        effect->value = buffer_span(&room);
        write_remember(nearest, commands);
    }
    buffer_free(&room);
}

/* The stream's numbers get no command: a stream_put follows the entries (image_effects.c). */
void stream_element_commands(const struct effect_record *record, struct buffer *commands) {
    const struct span name = record->effect.field;
    if (!stream_type.is_element(name, record->effect.value)) {
        return;
    }
    struct effect_record nearest = *record;
    nearest.effect.field = span_of(name.bytes + 1, name.length - 1);
    switch (name.bytes[0]) {
    case STREAM_ELEMENT_NUMBERS:
    case STREAM_ELEMENT_EXTENDED:
        break;
    case STREAM_ELEMENT_ENTRY:
        write_add(&nearest, commands);
        break;
    case STREAM_ELEMENT_GROUP:
        nearest.effect.kind = EFFECT_STREAM_GROUP_CREATE;
        write_group(&nearest, commands);
        break;
    case STREAM_ELEMENT_PRODUCERS:
        write_producers(&nearest, commands); /* Its first two numbers are those of the effect. */
        break;
    default:
        write_owned_element(name.bytes[0], &nearest, commands);
    }
}

/* ---- text: the command says it best ---- */

#define SHOWN_BYTES_MAX ((size_t)200)

/* The next argument of a command. */
static struct span take_argument(struct span *command) {
    const char *end = memchr(command->bytes, '\n', command->length);
    int64_t length = 0;
    number_parse(span_of(command->bytes + 1, (size_t)(end - command->bytes) - 2), &length);
    struct span argument = span_of(end + 1, (size_t)length);
    const char *next = argument.bytes + length + 2;
    *command = span_of(next, command->length - (size_t)(next - command->bytes));
    return argument;
}

void stream_effect_text(const struct effect_record *record, struct buffer *text) {
    struct buffer commands = BUFFER_EMPTY;
    stream_effect_commands(record, &commands);
    struct span rest = buffer_span(&commands);
    const char *first = memchr(rest.bytes, '\n', rest.length);
    rest = span_of(first + 1, rest.length - (size_t)(first + 1 - rest.bytes));
    size_t begin = text->length;
    buffer_append_string(text, " command=");
    while (rest.length > 0) {
        struct span argument = take_argument(&rest);
        size_t shown = argument.length < SHOWN_BYTES_MAX ? argument.length : SHOWN_BYTES_MAX;
        option_quote(span_of(argument.bytes, shown), text);
        buffer_append_string(text, rest.length == 0 ? "" : " ");
        if (text->length - begin > 2 * SHOWN_BYTES_MAX && rest.length > 0) {
            buffer_append_string(text, "...");
            break;
        }
    }
    buffer_free(&commands);
}
