#include "core/commands/stream/stream.h"

/* ---- arguments ---- */

bool stream_parse_references(struct span word, enum stream_references *references) {
    if (span_is(word, "keepref")) {
        *references = REFERENCES_KEPT;
    } else if (span_is(word, "delref")) {
        *references = REFERENCES_DELETED;
    } else if (span_is(word, "acked")) {
        *references = REFERENCES_ACKED;
    } else {
        return false;
    }
    return true;
}

/* Parses argument i as a number from 0 on. */
static bool parse_count(struct call *call, uint32_t i, uint64_t *count, const char *error) {
    int64_t number;
    if (!call_integer(call, i, &number, NULL)) {
        return false;
    }
    if (number < 0) {
        reply_error(call->reply, error);
        return false;
    }
    *count = (uint64_t)number;
    return true;
}

/* MAXLEN or MINID, [= or ~], threshold. */
static bool parse_strategy(struct call *call, uint32_t *i, struct stream_trim *trim) {
    bool is_length = span_is(call->args[*i], "maxlen");
    if (trim->strategy != TRIM_NONE) {
        reply_error(call->reply, "ERR syntax error, MAXLEN and MINID options at the same time are "
                                 "not compatible");
        return false;
    }
    trim->strategy = is_length ? TRIM_LENGTH : TRIM_ID;
    struct span next = call->args[*i + 1];
    bool has_operator = *i + 2 < call->args_count && next.length == 1 &&
                        (next.bytes[0] == '~' || next.bytes[0] == '=');
    trim->is_approximate = has_operator && next.bytes[0] == '~';
    *i += has_operator ? 2 : 1;
    return is_length
               ? parse_count(call, *i, &trim->length_max, "ERR The MAXLEN argument must be >= 0.")
               : stream_argument_id(call, *i, 0, &trim->id_min);
}

bool stream_parse_trim(struct call *call, uint32_t *i, struct stream_trim *trim) {
    struct span option = call->args[*i];
    bool has_more = *i + 1 < call->args_count;
    if (has_more && (span_is(option, "maxlen") || span_is(option, "minid"))) {
        return parse_strategy(call, i, trim);
    }
    if (has_more && span_is(option, "limit")) {
        trim->has_limit = true;
        return parse_count(call, ++*i, &trim->limit, "ERR The LIMIT argument must be >= 0.");
    }
    return stream_parse_references(option, &trim->references);
}

bool stream_check_trim(struct call *call, struct stream_trim *trim) {
    const uint64_t limit_default = 10000;
    const uint64_t limit_max = 1000000;
    /* It sends "=" in place of "~", and the limit with it, which has been kept to. */
    if (call->is_of_primary) {
        trim->limit = 0;
        return true;
    }
    if (trim->limit != 0 && trim->strategy == TRIM_NONE) {
        reply_error(call->reply, "ERR syntax error, LIMIT cannot be used without specifying a "
                                 "trimming strategy");
        return false;
    }
    if (trim->has_limit && !trim->is_approximate) {
        reply_error(call->reply,
                    "ERR syntax error, LIMIT cannot be used without the special ~ option");
        return false;
    }
    if (!trim->has_limit && trim->is_approximate) {
        uint64_t entries = (uint64_t)call->environment->options->stream_node_max_entries;
        trim->limit = entries == 0                ? limit_default
                      : entries > limit_max / 100 ? limit_max
                                                  : 100 * entries;
    }
    return true;
}

/* ---- trimming ---- */

/* How many of the first entries are to go, if references do not matter. */
static uint64_t count_wanted(const struct stream_value *stream, const struct stream_trim *trim) {
    uint64_t length = stream_length(stream);
    uint64_t count = 0;
    if (trim->strategy == TRIM_ID) {
        count = stream_count_below(stream, trim->id_min);
    } else if (length > trim->length_max) {
        count = length - trim->length_max;
    }
    if (!trim->is_approximate) {
        return count;
    }
    return stream_whole_runs(stream, trim->limit != 0 && trim->limit < count ? trim->limit : count);
}

/* No group has the first so many entries pending any more. */
static void drop_references(struct call *call, struct place *place, uint64_t count) {
    const struct stream_value *stream = stream_at_place(place);
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        const struct stream_group *group = stream_group_at(stream, i);
        struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
        struct entries_reader reader;
        struct pending pending;
        uint64_t left = pending_count(&group->pending) == 0 ? 0 : count;
        entries_open(&reader, &stream->entries, STREAM_ID_MIN, STREAM_ID_MAX, false);
        for (; left > 0 && entries_next(&reader); left--) {
            if (pending_find(&group->pending, reader.id, &pending)) {
                stream_effect_ids_add(&ids, reader.id);
            }
        }
        stream_emit_acknowledge(call, place, group_name(group), &ids);
    }
}

/* Entries that a group still needs stay, and others may go in their place. */
static uint64_t trim_acknowledged(struct call *call, struct place *place,
                                  const struct stream_trim *trim, uint64_t count) {
    const struct stream_value *stream = stream_at_place(place);
    struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
    struct entries_reader reader;
    struct stream_id last = STREAM_ID_MAX;
    uint64_t gone = 0;
    /* Entries that one group has not read are needed, and all entries behind them. */
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        struct stream_id read = stream_group_at(stream, i)->last_id;
        last = stream_id_compare(read, last) < 0 ? read : last;
    }
    uint64_t looked_at = trim->strategy == TRIM_ID || trim->is_approximate ? count : UINT64_MAX;
    entries_open(&reader, &stream->entries, STREAM_ID_MIN, last, false);
    for (; gone < count && looked_at > 0 && entries_next(&reader); looked_at--) {
        if (!stream_is_needed(stream, reader.id)) {
            stream_effect_ids_add(&ids, reader.id);
            gone++;
        }
    }
    ids.rest = buffer_span(&ids.bytes);
    ids.last = STREAM_ID_MIN;
    while (stream_effect_ids_next(&ids, &last)) {
        stream_run_delete(call, place, last, REFERENCES_KEPT);
    }
    buffer_free(&ids.bytes);
    return gone;
}

uint64_t stream_run_trim(struct call *call, struct place *place, const struct stream_trim *trim) {
    const struct stream_value *stream = stream_at_place(place);
    if (trim->strategy == TRIM_NONE || stream == NULL) {
        return 0;
    }
    uint64_t count = count_wanted(stream, trim);
    if (count == 0) {
        return 0;
    }
    if (stream_group_count(stream) > 0 && trim->references == REFERENCES_ACKED) {
        count = trim_acknowledged(call, place, trim, count);
        if (count > 0) {
            call_notify(call, EVENT_XTRIM_ID, place->key);
        }
        return count;
    }
    if (trim->references == REFERENCES_DELETED) {
        drop_references(call, place, count);
    }
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_TRIM,
                               .event = EVENT_XTRIM_ID,
                               .number = (int64_t)(stream_length(stream) - count)});
    call->changes += count - 1;
    return count;
}
