#include "core/commands/long_read/reads.h"
#include "core/commands/result_size.h"
#include "core/commands/stream/stream.h"
#include "core/commands/wait.h"
#include "core/store/access.h"
#include "core/store/stream/stream_idle.h"

/* Arguments of XREAD and XREADGROUP. */
struct read {
    uint64_t count;       /* entries of each stream at most */
    uint64_t total_count; /* MAXCOUNT: entries of all streams at most */
    uint64_t size_bytes;  /* MAXSIZE: a reply of this size gets no further entry */
    int64_t timeout_ms;
    bool waits;
    bool has_no_acknowledge;
    bool claims;
    uint64_t idle_ms;   /* CLAIM: entries that are pending for so long */
    uint32_t group;     /* argument with the group's name, before the consumer's; 0: none */
    uint32_t first_key; /* arguments */
    uint32_t keys_count;
};

/* ---- arguments ---- */

/* XREADGROUP, not XREAD. */
static bool is_of_group(const struct call *call) {
    return call->command->name[sizeof("xread") - 1] != '\0';
}

/* Returns true for XREADGROUP. For XREAD, replies that the option is not supported. */
static bool allow_group_option(struct call *call, const char *option) {
    if (!is_of_group(call)) {
        reply_error_format(call->reply,
                           "ERR The %s option is only supported by XREADGROUP. You called XREAD "
                           "instead.",
                           option);
    }
    return is_of_group(call);
}

/* Takes GROUP, NOACK or CLAIM at argument *i. False: the reply says what is wrong. */
static bool parse_group_option(struct call *call, uint32_t *i, struct read *read) {
    struct span option = call->args[*i];
    uint32_t more = call->args_count - *i - 1;
    if (span_is(option, "group") && more >= 2) {
        if (!allow_group_option(call, "GROUP")) {
            return false;
        }
        read->group = *i + 1;
        *i += 2;
    } else if (span_is(option, "noack")) {
        if (!allow_group_option(call, "NOACK")) {
            return false;
        }
        read->has_no_acknowledge = true;
    } else if (span_is(option, "claim") && more >= 1) {
        int64_t idle_ms;
        if (!allow_group_option(call, "CLAIM") ||
            !call_integer(call, ++*i, &idle_ms,
                          "ERR min-idle-time is not an integer or out of range")) {
            return false;
        }
        if (idle_ms < 0) {
            reply_error(call->reply, "ERR min-idle-time must be a positive integer");
            return false;
        }
        read->claims = true;
        read->idle_ms = (uint64_t)idle_ms;
    } else {
        call_reply_syntax_error(call);
        return false;
    }
    return true;
}

/* STREAMS key ... id ..., from argument i on. */
static bool parse_streams(struct call *call, uint32_t i, struct read *read) {
    uint32_t streams = call->args_count - i;
    if (streams % 2 != 0) {
        reply_error_format(call->reply,
                           "ERR Unbalanced '%s' list of streams: for each stream key an %s "
                           "must be specified.",
                           call->command->name,
                           is_of_group(call) ? "ID or '>'" : "ID, '+', or '$'");
        return false;
    }
    read->first_key = i;
    read->keys_count = streams / 2;
    return true;
}

/* The value of MAXCOUNT or MAXSIZE in argument i. False: the reply says what is wrong. */
static bool parse_cap(struct call *call, uint32_t i, const char *option, uint64_t *cap) {
    int64_t number;
    if (!call_integer(call, i, &number, NULL)) {
        return false;
    }
    if (number < 1) {
        reply_error_format(call->reply, "ERR %s must be a positive integer", option);
        return false;
    }
    *cap = (uint64_t)number;
    return true;
}

/* Takes the option at argument *i, with its values. False: the reply says what is wrong. */
static bool parse_option(struct call *call, uint32_t *i, struct read *read) {
    struct span option = call->args[*i];
    bool has_more = *i + 1 < call->args_count;
    int64_t count;
    if (has_more && span_is(option, "block")) {
        read->waits = true;
        return call_timeout_ms(call, ++*i, &read->timeout_ms);
    }
    if (has_more && span_is(option, "count")) {
        bool is_number = call_integer(call, ++*i, &count, NULL);
        read->count = is_number && count > 0 ? (uint64_t)count : UINT64_MAX;
        return is_number;
    }
    if (has_more && span_is(option, "streams")) {
        return parse_streams(call, *i + 1, read);
    }
    if (has_more && span_is(option, "maxcount")) {
        return parse_cap(call, ++*i, "MAXCOUNT", &read->total_count);
    }
    if (has_more && span_is(option, "maxsize")) {
        return parse_cap(call, ++*i, "MAXSIZE", &read->size_bytes);
    }
    return parse_group_option(call, i, read);
}

/* All arguments of XREAD or XREADGROUP. False: the reply says what is wrong. */
static bool parse_read(struct call *call, struct read *read) {
    *read = (struct read){.count = UINT64_MAX, .total_count = UINT64_MAX, .size_bytes = UINT64_MAX};
    for (uint32_t i = 1; i < call->args_count && read->first_key == 0; i++) {
        if (!parse_option(call, &i, read)) {
            return false;
        }
    }
    if (read->first_key == 0) {
        call_reply_syntax_error(call);
        return false;
    }
    if (read->group == 0 && is_of_group(call)) {
        reply_error(call->reply, "ERR Missing GROUP option for XREADGROUP");
        return false;
    }
    if (read->count != UINT64_MAX && read->total_count < read->count) {
        reply_error(call->reply, "ERR MAXCOUNT must be greater than or equal to COUNT");
        return false;
    }
    return true;
}

/* ---- replies ---- */

/* The reply in the making. */
struct answer {
    const struct read *read;
    size_t bytes_before;    /* replies of earlier commands */
    uint64_t entries;       /* of all streams so far */
    struct reply_mark mark; /* of the whole */
    size_t streams;
    struct read_budget budget; /* of XREAD */
    int64_t again_ms; /* CLAIM: until an entry of those that did not answer may be idle, or 0 */
};

static struct answer answer_begin(const struct call *call, const struct read *read) {
    return (struct answer){.read = read,
                           .bytes_before = reply_bytes(call->reply),
                           .budget = read_budget_of(call, NULL)};
}

/* Whether MAXCOUNT and MAXSIZE allow another entry. The first one always comes. */
static bool answer_has_room(const struct call *call, const struct answer *answer) {
    return answer->entries == 0 ||
           (answer->entries < answer->read->total_count &&
            reply_bytes(call->reply) - answer->bytes_before < answer->read->size_bytes);
}

/* The same for a stream that has so many entries in the reply. A stream whose key is in the reply
 * gets at least one. */
static bool answer_takes(const struct call *call, const struct answer *answer, uint64_t count) {
    return count == 0 || (count < answer->read->count && answer_has_room(call, answer));
}

/* One stream more answers: its key, and an array that the caller writes. */
static void answer_key(struct call *call, struct answer *answer, struct span key) {
    if (answer->streams++ == 0) {
        answer->mark = reply_mark_here(call->reply);
    }
    if (call->reply->protocol == 2) {
        reply_array(call->reply, 2);
    }
    reply_bulk(call->reply, key);
}

/* False: no stream has answered. */
static bool answer_end(struct call *call, const struct answer *answer) {
    if (answer->streams == 0) {
        return false;
    }
    if (call->reply->protocol == 2) {
        reply_array_at(call->reply, answer->mark, answer->streams);
    } else {
        reply_map_at(call->reply, answer->mark, answer->streams);
    }
    return true;
}

static void wait_for_entries(struct call *call, const struct read *read,
                             const struct answer *answer) {
    if (!read->waits) {
        reply_null_array(call->reply);
        return;
    }
    call_wait(call, &(struct call_wait){
                        .type = VALUE_STREAM,
                        .minds_removal = read->group != 0,
                        .first_key = read->first_key,
                        .keys_count = read->keys_count,
                        .timeout_ms = read->timeout_ms,
                        .again_ms = answer->again_ms,
                    });
}

/* ---- XREAD ---- */

/* The id before the last entry: "+" asks for that one, or for the next one if there is none. */
static struct stream_id before_last(const struct stream_value *stream) {
    struct stream_id id = STREAM_ID_MIN;
    if (stream != NULL && entries_last(&stream->entries, &id)) {
        stream_id_decrement(&id);
    } else if (stream != NULL) {
        id = stream->last_id;
    }
    return id;
}

/* The id that argument i names: entries behind it are wanted. False: the reply is an error. */
static bool parse_after(struct call *call, uint32_t i, const struct stream_value *stream,
                        struct stream_id *after) {
    if (span_equal(call->args[i], span_of("$", 1))) {
        *after = stream == NULL ? STREAM_ID_MIN : stream->last_id;
        return true;
    }
    if (span_equal(call->args[i], span_of("+", 1))) {
        *after = before_last(stream);
        return true;
    }
    if (span_equal(call->args[i], span_of(">", 1))) {
        reply_error(call->reply, "ERR The > ID can be specified only when calling XREADGROUP using "
                                 "the GROUP <group> <consumer> option.");
        return false;
    }
    return stream_argument_id(call, i, 0, after);
}

/* The ids of all keys: what "$" means stays the same in later runs. */
static bool find_ids(struct call *call, const struct read *read, struct buffer *ids) {
    /* An earlier run has found them, perhaps on another node. */
    if (ids->length == read->keys_count * sizeof(struct stream_id)) {
        return true;
    }
    buffer_clear(ids);
    for (uint32_t i = read->first_key; i < read->first_key + read->keys_count; i++) {
        const struct stream_value *stream;
        struct stream_id after;
        if (!stream_read_at(call, call->args[i], &stream) ||
            !parse_after(call, i + read->keys_count, stream, &after)) {
            return false;
        }
        buffer_append(ids, &after, sizeof(after));
    }
    return true;
}

/* The stream of the key in that argument, or NULL. A key that became something else while the
 * command waits for others has nothing to read. */
static const struct stream_value *stream_to_read(struct call *call, uint32_t key) {
    const struct entry *entry =
        call_can_look_at(call, key) ? call_read(call, call->args[key]) : NULL;
    return entry == NULL || value_type_of(entry) != VALUE_STREAM ? NULL : stream_of(entry);
}

/* Replies with the entries from `first` on of the stream in argument `key`: at least one, and as
 * many as the options allow. With MAXCOUNT or MAXSIZE, each stream depends on the size of the
 * earlier ones, so only the last one can be left to a long read. */
static void answer_range(struct call *call, struct answer *answer, uint32_t key,
                         const struct stream_value *stream, struct stream_id first) {
    const struct read *read = answer->read;
    const uint64_t entries_left = read->total_count - answer->entries;
    const uint64_t bytes = reply_bytes(call->reply) - answer->bytes_before;
    const struct entries_range range = {
        .key = call->args[key],
        .next = first,
        .last = STREAM_ID_MAX,
        .count_max = read->count < entries_left ? read->count : entries_left,
        .bytes_max = bytes < read->size_bytes ? read->size_bytes - bytes : 1,
    };
    const bool may_defer = key + 1 == read->first_key + read->keys_count ||
                           (read->total_count == UINT64_MAX && read->size_bytes == UINT64_MAX);
    answer->entries +=
        entries_reply(call, stream, range, may_defer ? &answer->budget : &READ_BUDGET_UNLIMITED);
}

/* Answers the entries behind the ids, stream by stream, or waits for some. */
static void answer_entries(struct call *call, const struct read *read, const struct buffer *ids) {
    struct answer answer = answer_begin(call, read);
    for (uint32_t i = 0; i < read->keys_count && answer_has_room(call, &answer); i++) {
        uint32_t key = read->first_key + i;
        const struct stream_value *stream = stream_to_read(call, key);
        struct stream_range range = {.last = STREAM_ID_MAX};
        struct stream_id last;
        memcpy(&range.first, ids->bytes + i * sizeof(range.first), sizeof(range.first));
        if (stream == NULL || !entries_last(&stream->entries, &last) ||
            stream_id_compare(last, range.first) <= 0) {
            continue;
        }
        stream_id_increment(&range.first);
        answer_key(call, &answer, call->args[key]);
        answer_range(call, &answer, key, stream, range.first);
    }
    const size_t length = call->reply->buffer.length;
    if (answer_end(call, &answer)) {
        read_parts_shift(call, call->reply->buffer.length - length);
    } else {
        wait_for_entries(call, read, &answer);
    }
}

static void xread(struct call *call) {
    struct read read;
    struct buffer own = BUFFER_EMPTY;
    struct buffer *ids = call->waiting == NULL ? &own : &call->waiting->note;
    if (parse_read(call, &read) && find_ids(call, &read, ids)) {
        answer_entries(call, &read, ids);
    }
    buffer_free(&own);
}

/* ---- XREADGROUP ---- */

/* One stream that is read as a group. */
struct group_read {
    const struct read *read;
    struct answer *answer;
    struct place place;
    const struct stream_value *stream;
    struct stream_group *group;
    struct span group_name;
    struct span consumer;
    struct stream_id after; /* of "0" and other ids: the consumer's own entries behind it */
    bool wants_new;         /* ">" */
};

static void reply_no_group(struct call *call, struct span key, struct span group) {
    reply_error_format(call->reply,
                       "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with "
                       "GROUP option",
                       (int)key.length, key.bytes, (int)group.length, group.bytes);
}

/* Finds the stream of a key, its group, and the id that is asked for. False: the reply is an error.
 * A client that waited hears the same errors as one that asks now: libraries make the group anew
 * when they hear NOGROUP. */
static bool open_group(struct call *call, const struct read *read, uint32_t key,
                       struct group_read *group) {
    struct span id = call->args[key + read->keys_count];
    *group = (struct group_read){
        .read = read,
        .group_name = call->args[read->group],
        .consumer = call->args[read->group + 1],
        .wants_new = span_equal(id, span_of(">", 1)),
    };
    call_place(call, call->args[key], &group->place);
    struct entry *entry = place_entry(&group->place);
    if (entry != NULL && value_type_of(entry) != VALUE_STREAM) {
        call_reply_wrong_type(call);
        return false;
    }
    if (entry != NULL && !call->no_touch) {
        store_touch(&group->place, entry);
    }
    group->stream = entry == NULL ? NULL : stream_of(entry);
    group->group =
        group->stream == NULL ? NULL : stream_find_group(group->stream, group->group_name);
    if (group->group == NULL) {
        reply_no_group(call, call->args[key], group->group_name);
        return false;
    }
    if (span_is(id, "$") || span_is(id, "+")) {
        reply_error_format(
            call->reply,
            "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read "
            "the history of this consumer by specifying a proper ID, or use the > ID to "
            "get new messages. The %c ID would just return an empty result set.",
            id.bytes[0], id.bytes[0]);
        return false;
    }
    return group->wants_new || stream_argument_id(call, key + read->keys_count, 0, &group->after);
}

/* Deliveries that take effect when the reply is written: before, readers are open. */
static void collect(struct buffer *delivered, const struct pending *pending) {
    buffer_append(delivered, pending, sizeof(*pending));
}

static void emit_deliveries(struct call *call, struct group_read *group, struct buffer *delivered) {
    struct stream_deliveries deliveries = {.call = call,
                                           .place = &group->place,
                                           .group = group->group_name,
                                           .consumer = group->consumer};
    for (size_t at = 0; at < delivered->length; at += sizeof(struct pending)) {
        struct pending pending;
        memcpy(&pending, delivered->bytes + at, sizeof(pending));
        stream_deliveries_add(&deliveries, &pending);
    }
    stream_deliveries_end(&deliveries);
    buffer_free(delivered);
}

/* The consumer's own pending entries behind an id, or the ids alone of those that have gone. */
static void answer_history(struct call *call, struct group_read *group,
                           const struct stream_consumer *consumer) {
    struct reply_mark mark = reply_mark_here(call->reply);
    struct buffer delivered = BUFFER_EMPTY;
    struct pending_reader reader;
    struct pending pending;
    uint64_t count = 0;
    bool has_next = stream_id_increment(&group->after);
    pending_open(&reader, &consumer->pending, group->after);
    for (; has_next && answer_takes(call, group->answer, count) && pending_next(&reader, &pending);
         count++) {
        struct entries_reader entry;
        group->answer->entries++;
        entries_open(&entry, &group->stream->entries, pending.id, pending.id, false);
        if (!entries_next(&entry)) {
            reply_array(call->reply, 2);
            stream_reply_id(call->reply, pending.id);
            reply_null_array(call->reply);
            continue;
        }
        stream_reply_entry(call->reply, &entry);
        pending_find(&group->group->pending, pending.id, &pending);
        pending.time_ms = call->now_ms;
        pending.count = stream_count_delivery(pending.count);
        collect(&delivered, &pending);
    }
    reply_array_at(call->reply, mark, count);
    emit_deliveries(call, group, &delivered);
}

/* ---- CLAIM: entries that are pending for long come first ---- */

/* The most pending entries of a stream that one command claims, and the most IDs of deleted
 * entries that it removes. A list can have millions. */
#define CLAIMED_MAX 65536

static bool is_idle(const struct call *call, const struct read *read,
                    const struct pending *pending) {
    return pending->time_ms <= call->now_ms &&
           (uint64_t)(call->now_ms - pending->time_ms) >= read->idle_ms;
}

static void reply_delivery(struct reply *reply, int64_t idle_ms, uint64_t count) {
    reply_integer(reply, idle_ms);
    reply_integer(reply, (int64_t)count);
}

/* The entry with its fields, and room for two numbers more. */
static void reply_long_entry(struct reply *reply, struct entries_reader *entry) {
    struct span name;
    struct span value;
    reply_array(reply, 4);
    stream_reply_id(reply, entry->id);
    reply_array(reply, 2 * entry->fields_count);
    const bool is_full = reply_is_full(reply);
    while (!is_full && entries_field(entry, &name, &value)) {
        reply_bulk(reply, name);
        reply_bulk(reply, value);
    }
}

/* Replies with the longest idle entries, and returns their number. Adds the IDs of deleted entries
 * that it passes to `gone`. */
static uint64_t answer_idle(struct call *call, struct group_read *group, struct buffer *delivered,
                            struct stream_effect_ids *gone) {
    struct idle_reader reader;
    struct pending pending;
    uint64_t count = 0;
    uint64_t deleted = 0;
    idle_open(&reader, &group->group->pending);
    while (count < CLAIMED_MAX && answer_takes(call, group->answer, count) &&
           idle_next(&reader, &pending) && is_idle(call, group->read, &pending)) {
        struct entries_reader entry;
        entries_open(&entry, &group->stream->entries, pending.id, pending.id, false);
        if (!entries_next(&entry)) {
            if (deleted++ < CLAIMED_MAX) {
                stream_effect_ids_add(gone, pending.id);
            }
            continue;
        }
        reply_long_entry(call->reply, &entry);
        reply_delivery(call->reply, call->now_ms - pending_delivered_ms(&pending), pending.count);
        pending.time_ms = call->now_ms;
        pending.count = stream_count_delivery(pending.count);
        collect(delivered, &pending);
        group->answer->entries++;
        count++;
    }
    idle_close(&reader);
    return count;
}

/* Removes the idle IDs of deleted entries after a CLAIM that found nothing, as one that finds
 * entries does. Otherwise every later call would pass them again. */
static void forget_deleted(struct call *call, struct group_read *group) {
    struct stream_effect_ids gone = {.bytes = BUFFER_EMPTY};
    struct idle_reader reader;
    struct pending pending;
    uint64_t deleted = 0;
    idle_open(&reader, &group->group->pending);
    while (deleted++ < CLAIMED_MAX && idle_next(&reader, &pending) &&
           is_idle(call, group->read, &pending) &&
           !entries_has(&group->stream->entries, pending.id)) {
        stream_effect_ids_add(&gone, pending.id);
    }
    idle_close(&reader);
    stream_emit_acknowledge(call, &group->place, group->group_name, &gone);
}

/* ---- new entries ---- */

/* Numbers of a group that reading moves on. */
struct progress {
    struct stream_id last_id;
    int64_t entries_read;
    bool is_good; /* entries_read is reliable, and stays so while the group reads on */
};

/* Moves the group's last id and entries-read on to this entry. Adds one to entries-read if that is
 * reliable, and otherwise computes it anew from the stream. */
static void read_one_more(const struct stream_value *stream, struct stream_id id,
                          struct progress *progress) {
    progress->is_good = progress->is_good ||
                        stream_count_is_good(stream, progress->last_id, progress->entries_read);
    if (progress->is_good) {
        /* A client may have set the largest number: then it wraps, as in Redis. */
        progress->entries_read = (int64_t)((uint64_t)progress->entries_read + 1);
    } else if (stream->entries_added != 0) {
        progress->entries_read = stream_count_up_to(stream, id);
    }
    progress->last_id = id;
}

/* Replies with new entries after the claimed ones, and returns their number. Entries for which the
 * reply has no memory stay undelivered, also in a transaction. */
static uint64_t answer_new(struct call *call, struct group_read *group, uint64_t claimed,
                           struct buffer *delivered, struct progress *progress) {
    struct entries_reader entry;
    struct stream_id first = group->group->last_id;
    uint64_t count = 0;
    if (!stream_id_increment(&first) ||
        (group->answer->entries != 0 && result_reply_lacks_memory(call))) {
        return 0;
    }
    entries_open(&entry, &group->stream->entries, first, STREAM_ID_MAX, false);
    for (; answer_takes(call, group->answer, claimed + count) && entries_next(&entry); count++) {
        const struct reply_mark mark = reply_mark_here(call->reply);
        const bool may_stop = claimed + count != 0 && !call->reply->is_cut;
        if (group->read->claims) {
            reply_long_entry(call->reply, &entry);
            reply_delivery(call->reply, 0, 0);
        } else {
            stream_reply_entry(call->reply, &entry);
        }
        if (may_stop && UNLIKELY(result_reply_lacks_memory(call))) {
            reply_rewind(call->reply, mark);
            break;
        }
        if (claimed + count == 0) {
            result_reply_keep(call->reply);
        }
        group->answer->entries++;
        read_one_more(group->stream, entry.id, progress);
        if (!group->read->has_no_acknowledge) {
            collect(delivered,
                    &(struct pending){.id = entry.id, .time_ms = call->now_ms, .count = 1});
        }
    }
    return count;
}

/* Answers idle and new entries, of which there are some. */
static void answer_group(struct call *call, struct group_read *group,
                         struct stream_consumer *consumer) {
    struct reply_mark mark = reply_mark_here(call->reply);
    struct buffer delivered = BUFFER_EMPTY;
    struct stream_effect_ids gone = {.bytes = BUFFER_EMPTY};
    struct progress progress = {.last_id = group->group->last_id,
                                .entries_read = group->group->entries_read};
    uint64_t count = group->read->claims ? answer_idle(call, group, &delivered, &gone) : 0;
    uint64_t added = answer_new(call, group, count, &delivered, &progress);
    reply_array_at(call->reply, mark, count + added);
    bool has_got = delivered.length != 0;
    emit_deliveries(call, group, &delivered);
    if (has_got) {
        stream_consumer_got(call, &group->place, group->group, consumer);
    }
    stream_emit_acknowledge(call, &group->place, group->group_name, &gone);
    if (added > 0) {
        stream_emit_group(call, &group->place, EFFECT_STREAM_GROUP_PUT, EVENT_NONE,
                          group->group_name, progress.last_id, progress.entries_read);
    }
}

/* ---- XREADGROUP ---- */

/* Returns whether an entry can be claimed. If not, lowers *again_ms to the time until one may
 * be. */
static bool has_idle(const struct call *call, const struct group_read *group, int64_t *again_ms) {
    struct idle_reader reader;
    struct pending pending;
    int64_t before_ms = call->now_ms - (int64_t)group->read->idle_ms;
    int64_t next_ms = call->now_ms; /* Whatever is delivered while the command waits is later. */
    bool is_found = false;
    idle_open(&reader, &group->group->pending);
    while (!is_found && idle_next(&reader, &pending)) {
        if (pending.time_ms > before_ms) {
            next_ms = pending.time_ms < next_ms ? pending.time_ms : next_ms;
            break;
        }
        is_found = entries_has(&group->stream->entries, pending.id);
    }
    idle_close(&reader);
    if (is_found) {
        return true;
    }
    int64_t wait_ms = next_ms > before_ms ? next_ms - before_ms : 1;
    *again_ms = *again_ms == 0 || wait_ms < *again_ms ? wait_ms : *again_ms;
    return false;
}

static bool has_answer(const struct call *call, const struct group_read *group, int64_t *again_ms) {
    struct stream_id last;
    return !group->wants_new ||
           (entries_last(&group->stream->entries, &last) &&
            stream_id_compare(last, group->group->last_id) > 0) ||
           (group->read->claims && has_idle(call, group, again_ms));
}

/* The consumer is there from the first run on, and has asked, also if there is nothing to read. A
 * later run that goes on waiting changes nothing (core/commands/wait.h). False: the reply is an
 * error. */
static bool read_group(struct call *call, const struct read *read, uint32_t key,
                       struct answer *answer) {
    struct group_read group;
    bool is_first_run = call->waiting == NULL || call->waiting->ready_key == 0;
    if (!open_group(call, read, key, &group)) {
        return false;
    }
    group.answer = answer;
    bool answers = answer_has_room(call, answer) && has_answer(call, &group, &answer->again_ms);
    if (!answers && !is_first_run) {
        return true;
    }
    struct stream_consumer *consumer =
        stream_consumer_for(call, &group.place, group.group, group.consumer);
    if (consumer == NULL) {
        return false;
    }
    if (answers) {
        answer_key(call, answer, call->args[key]);
    }
    if (answers && group.wants_new) {
        answer_group(call, &group, consumer);
    } else if (answers) {
        answer_history(call, &group, consumer);
    } else if (read->claims && group.wants_new) {
        forget_deleted(call, &group);
    }
    stream_consumer_asked(call, &group.place, group.group, consumer);
    return true;
}

/* Returns whether the consumer can read the stream of that key. If not, replies with an error. */
static bool check_group(struct call *call, const struct read *read, uint32_t key) {
    struct group_read group;
    return open_group(call, read, key, &group) &&
           (group_find(group.group, group.consumer) != NULL ||
            stream_admits_name(call, group_consumer_count(group.group), STREAM_TOO_MANY_CONSUMERS));
}

/* XREADGROUP: reads each stream in turn, and blocks if none has entries for the consumer. */
static void xreadgroup(struct call *call) {
    struct read read;
    if (!parse_read(call, &read)) {
        return;
    }
    struct answer answer = answer_begin(call, &read);
    /* All streams are looked at before one is changed. */
    for (uint32_t i = read.first_key; read.keys_count > 1 && i < read.first_key + read.keys_count;
         i++) {
        if (call_can_look_at(call, i) && !check_group(call, &read, i)) {
            return;
        }
    }
    for (uint32_t i = read.first_key; i < read.first_key + read.keys_count; i++) {
        if (call_can_look_at(call, i) && !read_group(call, &read, i, &answer)) {
            return;
        }
    }
    if (!answer_end(call, &answer)) {
        wait_for_entries(call, &read, &answer);
    }
}

/* ---- rows ---- */

/* The keys of XREADGROUP. A search for STREAMS alone would take a group or a consumer of that name
 * for the keyword. */
static int find_group_keys(const struct span *args, uint32_t args_count, uint32_t *indexes,
                           int max) {
    uint32_t at = 1;
    while (at < args_count && !span_is(args[at], "streams")) {
        at += span_is(args[at], "group") ? 3 : 1;
    }
    int count = at < args_count ? (int)(args_count - at - 1) / 2 : 0;
    for (int i = 0; i < count && i < max; i++) {
        indexes[i] = at + 1 + (uint32_t)i;
    }
    return count;
}

#define COUNTS_SYNTAX                                                                              \
    "[COUNT count(integer)] [MAXCOUNT maxcount(integer)]@8.10.0 "                                  \
    "[MAXSIZE maxsize(integer)]@8.10.0 "

const struct command stream_read_commands[] = {
    {
        .name = "xread",
        .arity = -4,
        .flags = COMMAND_READONLY | COMMAND_BLOCKING | COMMAND_MOVABLE_KEYS,
        .rules = RULE_READS_LONG,
        .keys = {{.flags = KEY_RO | KEY_ACCESS,
                  .keyword = "STREAMS",
                  .begin = 1,
                  .last = -1,
                  .step = 1,
                  .limit = 2}},
        .run = xread,
        .cross_shard = CROSS_SHARD_STREAMS,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries returned.",
        .summary = "Reads the entries after the given IDs from streams, optionally blocking.",
        .syntax = COUNTS_SYNTAX "[BLOCK milliseconds(integer)] "
                                "<streams=STREAMS key [key ...] id [id ...]>",
    },
    {
        .name = "xreadgroup",
        .arity = -7,
        .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLE_KEYS,
        .keys = {{.flags = KEY_RO | KEY_ACCESS,
                  .keyword = "STREAMS",
                  .begin = 4,
                  .last = -1,
                  .step = 1,
                  .limit = 2}},
        .find_keys = find_group_keys,
        .run = xreadgroup,
        .cross_shard = CROSS_SHARD_GROUP_STREAMS,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(M) per stream where M is the number of entries returned.",
        .summary = "Reads new entries for a consumer group, or this consumer's pending entries.",
        .syntax = "<group-block=GROUP group consumer> " COUNTS_SYNTAX
                  "[BLOCK milliseconds(integer)] [CLAIM min-idle-time(integer)]@8.4.0 [NOACK] "
                  "<streams=STREAMS key [key ...] id [id ...]>",
    },
    {.name = NULL},
};
