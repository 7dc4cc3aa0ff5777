#include "core/commands/stream/stream.h"

#include "base/memory.h"
#include "core/store/value.h"

/* ---- ids in arguments ---- */

/* Digits up to a byte that is none. */
static bool take_digits(const char **at, const char *end, uint64_t *number) {
    /* As strtoull() does, which Redis calls. */
    *at += *at < end && **at == '+';
    const char *begin = *at;
    *number = 0;
    while (*at < end && **at >= '0' && **at <= '9') {
        uint64_t digit = (uint64_t)(*(*at)++ - '0');
        if (*number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        *number = *number * 10 + digit;
    }
    return *at != begin;
}

bool stream_parse_id(struct span text, uint64_t missing, struct stream_id *id) {
    const char *at = text.bytes;
    const char *end = text.bytes + text.length;
    if (!take_digits(&at, end, &id->ms)) {
        return false;
    }
    if (at == end) {
        id->sequence = missing;
        return true;
    }
    return *at++ == '-' && take_digits(&at, end, &id->sequence) && at == end;
}

void stream_reply_bad_id(struct call *call) {
    reply_error(call->reply, "ERR Invalid stream ID specified as stream command argument");
}

bool stream_argument_id(struct call *call, uint32_t i, uint64_t missing, struct stream_id *id) {
    if (!stream_parse_id(call->args[i], missing, id)) {
        stream_reply_bad_id(call);
        return false;
    }
    return true;
}

/* An end of a range. */
static bool parse_end(struct call *call, uint32_t i, uint64_t missing, struct stream_id *id,
                      bool *is_open) {
    struct span text = call->args[i];
    *is_open = text.length > 1 && text.bytes[0] == '(';
    if (*is_open) {
        text = span_of(text.bytes + 1, text.length - 1);
    } else if (text.length == 1 && (text.bytes[0] == '-' || text.bytes[0] == '+')) {
        *id = text.bytes[0] == '-' ? STREAM_ID_MIN : STREAM_ID_MAX;
        return true;
    }
    if (!stream_parse_id(text, missing, id)) {
        stream_reply_bad_id(call);
        return false;
    }
    return true;
}

bool stream_argument_first(struct call *call, uint32_t i, struct stream_id *first) {
    bool is_open;
    if (!parse_end(call, i, 0, first, &is_open)) {
        return false;
    }
    if (is_open && !stream_id_increment(first)) {
        reply_error(call->reply, "ERR invalid start ID for the interval");
        return false;
    }
    return true;
}

bool stream_arguments_range(struct call *call, uint32_t first, uint32_t last,
                            struct stream_range *range) {
    bool is_open;
    if (!stream_argument_first(call, first, &range->first)) {
        return false;
    }
    if (!parse_end(call, last, UINT64_MAX, &range->last, &is_open)) {
        return false;
    }
    if (is_open && !stream_id_decrement(&range->last)) {
        reply_error(call->reply, "ERR invalid end ID for the interval");
        return false;
    }
    return true;
}

/* ---- finding ---- */

bool stream_read_at(struct call *call, struct span key, const struct stream_value **stream) {
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, key, VALUE_STREAM, &is_wrong);
    *stream = entry == NULL ? NULL : stream_of(entry);
    return !is_wrong;
}

void stream_reply_no_group(struct call *call) {
    reply_error_format(call->reply, "NOGROUP No such key '%.*s' or consumer group '%.*s'",
                       (int)call->args[1].length, call->args[1].bytes, (int)call->args[2].length,
                       call->args[2].bytes);
}

struct stream_group *stream_find_group_at(struct call *call, struct place *place) {
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, place)) {
        return NULL;
    }
    const struct stream_value *stream = stream_at_place(place);
    struct stream_group *group = stream == NULL ? NULL : stream_find_group(stream, call->args[2]);
    if (group == NULL) {
        stream_reply_no_group(call);
    }
    return group;
}

/* ---- replies ---- */

void stream_reply_id(struct reply *reply, struct stream_id id) {
    char text[STREAM_ID_TEXT_BYTES_MAX];
    reply_bulk(reply, span_of(text, stream_id_format(text, id)));
}

void stream_reply_entry(struct reply *reply, struct entries_reader *reader) {
    struct span name;
    struct span value;
    if (reply_is_full(reply)) {
        return;
    }
    reply_array(reply, 2);
    stream_reply_id(reply, reader->id);
    reply_array(reply, 2 * reader->fields_count);
    while (entries_field(reader, &name, &value)) {
        reply_bulk(reply, name);
        reply_bulk(reply, value);
    }
}

void stream_reply_entries(struct reply *reply, const struct stream_value *stream,
                          const struct stream_range *range, uint64_t count, bool goes_back) {
    struct entries_reader reader;
    struct reply_mark mark = reply_mark_here(reply);
    uint64_t done = 0;
    entries_open(&reader, &stream->entries, goes_back ? range->last : range->first,
                 goes_back ? range->first : range->last, goes_back);
    for (; done < count && !reply_is_full(reply) && entries_next(&reader); done++) {
        stream_reply_entry(reply, &reader);
    }
    reply_array_at(reply, mark, done);
}

/* ---- effects ---- */

void stream_emit_group(struct call *call, struct place *place, enum effect_kind kind,
                       enum event event, struct span group, struct stream_id last_id,
                       int64_t entries_read) {
    struct buffer value = BUFFER_EMPTY;
    stream_effect_group(&value, last_id, entries_read);
    call_emit(call, place,
              &(struct effect){
                  .kind = kind, .event = event, .field = group, .value = buffer_span(&value)});
    buffer_free(&value);
}

struct stream_consumer *stream_consumer_for(struct call *call, struct place *place,
                                            struct stream_group *group, struct span name) {
    struct stream_consumer *consumer = group_find(group, name);
    if (consumer != NULL) {
        return consumer;
    }
    if (!stream_admits_name(call, group_consumer_count(group), STREAM_TOO_MANY_CONSUMERS)) {
        return NULL;
    }
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_CONSUMER_CREATE,
                               .event = EVENT_XGROUP_CREATECONSUMER_ID,
                               .field = group_name(group),
                               .value = name,
                               .number = call->now_ms});
    return group_find(group, name);
}

/* Consumers ask again and again while there is nothing to read. So the log gets the time at which
 * one asked once in such a period, and on replicas and after a start a consumer seems idle for at
 * most so much too long. In between only memory has the time, as that of a key's last access. */
#define ASKED_PERIOD_MS ((int64_t)60000)

void stream_consumer_asked(struct call *call, struct place *place, const struct stream_group *group,
                           struct stream_consumer *consumer) {
    if (consumer->seen_ms / ASKED_PERIOD_MS == call->now_ms / ASKED_PERIOD_MS) {
        consumer->seen_ms = call->now_ms;
        return;
    }
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_CONSUMER_CREATE,
                               .field = group_name(group),
                               .value = consumer_name(consumer),
                               .number = call->now_ms});
}

void stream_consumer_got(struct call *call, struct place *place, const struct stream_group *group,
                         const struct stream_consumer *consumer) {
    if (consumer->active_ms >= call->now_ms) {
        return; /* The delivery itself said so. */
    }
    struct buffer value = BUFFER_EMPTY;
    stream_effect_delivery_begin(&value,
                                 &(struct stream_delivery){.consumer = consumer_name(consumer)});
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_DELIVER,
                               .field = group_name(group),
                               .value = buffer_span(&value),
                               .number = call->now_ms});
    buffer_free(&value);
}

void stream_deliveries_end(struct stream_deliveries *deliveries) {
    struct stream_effect_ids *ids = &deliveries->ids;
    if (ids->bytes.length != 0) {
        call_emit(deliveries->call, deliveries->place,
                  &(struct effect){.kind = EFFECT_STREAM_DELIVER,
                                   .field = deliveries->group,
                                   .value = buffer_span(&ids->bytes),
                                   .number = deliveries->time_ms});
    }
    buffer_free(&ids->bytes);
    ids->bytes = BUFFER_EMPTY;
}

void stream_deliveries_add(struct stream_deliveries *deliveries, const struct pending *pending) {
    struct stream_effect_ids *ids = &deliveries->ids;
    if (ids->bytes.length != 0 &&
        (pending->time_ms != deliveries->time_ms || pending->count != deliveries->count)) {
        stream_deliveries_end(deliveries);
    }
    if (ids->bytes.length == 0) {
        deliveries->time_ms = pending->time_ms;
        deliveries->count = pending->count;
        ids->last = STREAM_ID_MIN;
        stream_effect_delivery_begin(&ids->bytes,
                                     &(struct stream_delivery){.consumer = deliveries->consumer,
                                                               .count = deliveries->count});
    }
    stream_effect_ids_add(ids, pending->id);
}

int64_t stream_emit_acknowledge(struct call *call, struct place *place, struct span group,
                                struct stream_effect_ids *ids) {
    int64_t count = 0;
    if (ids->bytes.length != 0) {
        count = call_emit(call, place,
                          &(struct effect){.kind = EFFECT_STREAM_ACKNOWLEDGE,
                                           .field = group,
                                           .value = buffer_span(&ids->bytes)});
    }
    buffer_free(&ids->bytes);
    ids->bytes = BUFFER_EMPTY;
    return count;
}
