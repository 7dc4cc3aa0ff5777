#include "node/worker/pubsub/field_events.h"

#include "node/worker/pubsub/pubsub.h"

#include <string.h>

/* Room that a list keeps for the next command. */
#define KEPT_BYTES_MAX ((size_t)64 * 1024)

static void list_free(struct field_list *list) {
    buffer_free(&list->key);
    buffer_free(&list->fields);
    *list = (struct field_list){.is_told = false};
}

void field_events_free(struct field_events *events) {
    list_free(&events->deleted);
    list_free(&events->changed);
}

void field_events_note(struct field_events *events, const struct effect *effect, struct span key) {
    if (effect->kind == EFFECT_KEY_DELETE) {
        list_free(&events->deleted); /* A primary that tells no fields has expired all at once. */
        return;
    }
    struct field_list *list =
        effect->kind == EFFECT_HASH_DELETE ? &events->deleted : &events->changed;
    if (list->is_told || !span_equal(buffer_span(&list->key), key)) {
        if (list->key.capacity + list->fields.capacity > KEPT_BYTES_MAX) {
            list_free(list);
        }
        buffer_clear(&list->key);
        buffer_clear(&list->fields);
        buffer_append_span(&list->key, key);
    }
    buffer_format(&list->fields, "%s%zu:", list->fields.length == 0 ? "" : ",",
                  effect->field.length);
    buffer_append_span(&list->fields, effect->field);
    list->is_told = effect->event != EVENT_NONE;
}

/* An event on its way to the channels. */
struct notice_of_fields {
    struct worker *worker;
    uint32_t database;
    const char *event;
    struct span key;
    struct span fields;
    struct buffer channel;
    struct buffer text;
};

static void begin(struct notice_of_fields *notice, const char *kind) {
    buffer_clear(&notice->channel);
    buffer_clear(&notice->text);
    buffer_format(&notice->channel, "__subkey%s@%u__:", kind, notice->database);
}

/* The list of fields ends the text. */
static void publish_list(struct notice_of_fields *notice) {
    buffer_append_span(&notice->text, notice->fields);
    pubsub_publish(notice->worker, buffer_span(&notice->channel), buffer_span(&notice->text));
}

/* One message for each field. */
static void publish_items(struct notice_of_fields *notice) {
    begin(notice, "spaceitem");
    buffer_append_span(&notice->channel, notice->key);
    buffer_append_byte(&notice->channel, '\n');
    size_t prefix_length = notice->channel.length;
    for (size_t at = 0; at < notice->fields.length;) {
        size_t length = 0;
        for (; notice->fields.bytes[at] != ':'; at++) {
            length = length * 10 + (size_t)(notice->fields.bytes[at] - '0');
        }
        notice->channel.length = prefix_length;
        buffer_append(&notice->channel, notice->fields.bytes + at + 1, length);
        pubsub_publish(notice->worker, buffer_span(&notice->channel),
                       span_of_string(notice->event));
        at += length + 2;
    }
}

/* The second event of HSETEX, which has no effect of its own, finds the fields of the first. */
void field_events_publish(struct field_events *events, struct worker *worker,
                          const struct call *call, enum event event, struct span key) {
    unsigned classes = call->environment->observer.event_classes;
    const struct field_list *list =
        event == EVENT_HDEL_ID || event == EVENT_HEXPIRED_ID ? &events->deleted : &events->changed;
    if (!list->is_told || !span_equal(buffer_span(&list->key), key)) {
        return;
    }
    struct notice_of_fields notice = {.worker = worker,
                                      .database = call->database,
                                      .event = event_name(event),
                                      .key = key,
                                      .fields = buffer_span(&list->fields)};
    if ((classes & EVENT_SUBKEYSPACE) != 0) {
        begin(&notice, "space");
        buffer_append_span(&notice.channel, key);
        buffer_format(&notice.text, "%s|", notice.event);
        publish_list(&notice);
    }
    if ((classes & EVENT_SUBKEYEVENT) != 0) {
        begin(&notice, "event");
        buffer_append_string(&notice.channel, notice.event);
        buffer_format(&notice.text, "%zu:", key.length);
        buffer_append_span(&notice.text, key);
        buffer_append_byte(&notice.text, '|');
        publish_list(&notice);
    }
    if ((classes & EVENT_SUBKEYSPACEITEM) != 0 && memchr(key.bytes, '\n', key.length) == NULL) {
        publish_items(&notice);
    }
    if ((classes & EVENT_SUBKEYSPACEEVENT) != 0) {
        begin(&notice, "spaceevent");
        buffer_format(&notice.channel, "%s|", notice.event);
        buffer_append_span(&notice.channel, key);
        publish_list(&notice);
    }
    buffer_free(&notice.channel);
    buffer_free(&notice.text);
}
