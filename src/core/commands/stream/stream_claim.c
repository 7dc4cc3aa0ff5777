#include "core/commands/stream/stream.h"

/* ---- XPENDING ---- */

/* Replies with the number and range of pending IDs, and the consumers that have any. */
static void reply_summary(struct reply *reply, const struct stream_group *group) {
    struct pending_reader reader;
    struct pending first;
    reply_array(reply, 4);
    reply_integer(reply, (int64_t)pending_count(&group->pending));
    if (pending_count(&group->pending) == 0) {
        reply_null(reply);
        reply_null(reply);
        reply_null_array(reply);
        return;
    }
    pending_open(&reader, &group->pending, STREAM_ID_MIN);
    pending_next(&reader, &first);
    stream_reply_id(reply, first.id);
    stream_reply_id(reply, pending_last(&group->pending));
    struct buffer owners = BUFFER_EMPTY;
    group_list_owners(group, &owners);
    reply_array(reply, owners.length / sizeof(void *));
    for (size_t at = 0; at < owners.length; at += sizeof(void *)) {
        const struct stream_consumer *owner =
            stream_index_object(span_of(owners.bytes + at, sizeof(void *)));
        reply_array(reply, 2);
        reply_bulk(reply, consumer_name(owner));
        reply_bulk_integer(reply, (int64_t)pending_count(&owner->pending));
    }
    buffer_free(&owners);
}

/* [IDLE min-idle-time] start end count [consumer] */
struct search {
    uint64_t idle_ms;
    struct stream_range range;
    uint64_t count;
    uint32_t consumer; /* argument; 0: all of them */
};

static bool parse_search(struct call *call, struct search *search) {
    uint32_t i = 3;
    int64_t number;
    *search = (struct search){.idle_ms = 0};
    if (call->args_count < 6 || call->args_count > 9) {
        call_reply_syntax_error(call);
        return false;
    }
    if (span_is(call->args[i], "idle")) {
        if (!call_integer(call, i + 1, &number, NULL)) {
            return false;
        }
        search->idle_ms = number < 0 ? 0 : (uint64_t)number;
        i += 2;
        if (call->args_count < 8) {
            call_reply_syntax_error(call);
            return false;
        }
    }
    if (!call_integer(call, i + 2, &number, NULL)) {
        return false;
    }
    search->count = number < 0 ? 0 : (uint64_t)number;
    if (!stream_arguments_range(call, i, i + 1, &search->range)) {
        return false;
    }
    search->consumer = i + 3 < call->args_count ? i + 3 : 0;
    return true;
}

/* In ms; -1 for a released entry. As an unsigned number that is above every minimum. */
static int64_t idle_of(const struct call *call, const struct pending *pending) {
    if (pending_is_released(pending)) {
        return -1;
    }
    return pending->time_ms < call->now_ms ? call->now_ms - pending->time_ms : 0;
}

static void reply_search(struct call *call, const struct stream_group *group,
                         const struct search *search) {
    const struct stream_consumer *consumer =
        search->consumer == 0 ? NULL : group_find(group, call->args[search->consumer]);
    if (search->consumer != 0 && consumer == NULL) {
        reply_array(call->reply, 0);
        return;
    }
    struct reply_mark mark = reply_mark_here(call->reply);
    struct pending_reader reader;
    struct pending pending;
    uint64_t count = 0;
    pending_open(&reader, consumer == NULL ? &group->pending : &consumer->pending,
                 search->range.first);
    while (count < search->count && pending_next(&reader, &pending) &&
           stream_id_compare(pending.id, search->range.last) <= 0) {
        if (consumer != NULL) {
            pending_find(&group->pending, pending.id, &pending);
        }
        int64_t idle_ms = idle_of(call, &pending);
        if ((uint64_t)idle_ms < search->idle_ms) {
            continue;
        }
        if (reply_is_full(call->reply)) {
            break;
        }
        count++;
        reply_array(call->reply, 4);
        stream_reply_id(call->reply, pending.id);
        reply_bulk(call->reply, group_owner_name(group, &pending));
        reply_integer(call->reply, idle_ms);
        reply_integer(call->reply, (int64_t)pending.count);
    }
    reply_array_at(call->reply, mark, count);
}

static void xpending(struct call *call) {
    struct search search = {.count = 0};
    const struct stream_value *stream;
    if ((call->args_count != 3 && !parse_search(call, &search)) ||
        !stream_read_at(call, call->args[1], &stream)) {
        return;
    }
    const struct stream_group *group =
        stream == NULL ? NULL : stream_find_group(stream, call->args[2]);
    if (group == NULL) {
        stream_reply_no_group(call);
    } else if (call->args_count == 3) {
        reply_summary(call->reply, group);
    } else {
        reply_search(call, group, &search);
    }
}

/* ---- XCLAIM, XAUTOCLAIM ---- */

/* key group consumer min-idle-time, and what XCLAIM's options say. */
struct claim {
    struct call *call;
    struct place place;
    const struct stream_value *stream;
    struct stream_group *group;
    struct stream_consumer *consumer;
    uint64_t idle_ms;
    int64_t time_ms; /* that the delivery gets */
    int64_t count;   /* likewise; -1: one more than before */
    bool is_forced;
    bool has_ids_alone;
    bool has_last_id;
    struct stream_id last_id;
    struct buffer delivered; /* struct pending ... */
    struct stream_effect_ids gone;
};

/* Answers the entry and takes it over. False: it has gone from the stream. */
static bool take(struct claim *claim, struct pending *pending) {
    struct reply *reply = claim->call->reply;
    struct entries_reader entry;
    entries_open(&entry, &claim->stream->entries, pending->id, pending->id, false);
    if (!entries_next(&entry)) {
        return false;
    }
    if (claim->has_ids_alone) {
        stream_reply_id(reply, pending->id);
    } else {
        stream_reply_entry(reply, &entry);
    }
    pending->time_ms = claim->time_ms;
    if (claim->count >= 0) {
        pending->count = (uint64_t)claim->count;
    } else if (!claim->has_ids_alone) {
        pending->count = stream_count_delivery(pending->count);
    }
    buffer_append(&claim->delivered, pending, sizeof(*pending));
    return true;
}

static bool is_idle(const struct claim *claim, const struct pending *pending) {
    return claim->idle_ms == 0 || (uint64_t)idle_of(claim->call, pending) >= claim->idle_ms;
}

/* The consumer is there from now on, whether it gets something or not. False: the reply is an
 * error. */
static bool find_consumer(struct claim *claim) {
    struct call *call = claim->call;
    claim->stream = stream_at_place(&claim->place);
    claim->consumer = stream_consumer_for(call, &claim->place, claim->group, call->args[3]);
    return claim->consumer != NULL;
}

/* Applies the decisions, and ends the reply. */
static void finish_claim(struct claim *claim) {
    struct call *call = claim->call;
    struct span consumer = call->args[3];
    struct stream_deliveries deliveries = {
        .call = call, .place = &claim->place, .group = call->args[2], .consumer = consumer};
    for (size_t at = 0; at < claim->delivered.length; at += sizeof(struct pending)) {
        struct pending pending;
        memcpy(&pending, claim->delivered.bytes + at, sizeof(pending));
        stream_deliveries_add(&deliveries, &pending);
    }
    stream_deliveries_end(&deliveries);
    if (claim->delivered.length != 0) {
        stream_consumer_got(call, &claim->place, claim->group, claim->consumer);
    } else {
        stream_consumer_asked(call, &claim->place, claim->group, claim->consumer);
    }
    buffer_free(&claim->delivered);
    stream_emit_acknowledge(call, &claim->place, call->args[2], &claim->gone);
}

static bool parse_idle(struct call *call, uint64_t *idle_ms, const char *error) {
    int64_t number;
    if (!call_integer(call, 4, &number, error)) {
        return false;
    }
    *idle_ms = number < 0 ? 0 : (uint64_t)number;
    return true;
}

/* Takes an option and its value at argument *i. */
static bool parse_claim_option(struct claim *claim, uint32_t *i) {
    struct call *call = claim->call;
    struct span option = call->args[*i];
    bool has_more = *i + 1 < call->args_count;
    if (span_is(option, "force")) {
        claim->is_forced = true;
    } else if (span_is(option, "justid")) {
        claim->has_ids_alone = true;
    } else if (span_is(option, "idle") && has_more) {
        if (!call_integer(call, ++*i, &claim->time_ms,
                          "ERR Invalid IDLE option argument for XCLAIM")) {
            return false;
        }
        claim->time_ms = (int64_t)((uint64_t)call->now_ms - (uint64_t)claim->time_ms);
    } else if (span_is(option, "time") && has_more) {
        return call_integer(call, ++*i, &claim->time_ms,
                            "ERR Invalid TIME option argument for XCLAIM");
    } else if (span_is(option, "retrycount") && has_more) {
        return call_integer(call, ++*i, &claim->count,
                            "ERR Invalid RETRYCOUNT option argument for XCLAIM");
    } else if (span_is(option, "lastid") && has_more) {
        claim->has_last_id = true;
        return stream_argument_id(call, ++*i, 0, &claim->last_id);
    } else {
        reply_error_format(call->reply, "ERR Unrecognized XCLAIM option '%.*s'", (int)option.length,
                           option.bytes);
        return false;
    }
    return true;
}

/* Answers the argument behind the ids; 0: the reply is an error. */
static uint32_t parse_claim(struct claim *claim) {
    struct call *call = claim->call;
    struct stream_id id;
    uint32_t end = 5;
    while (end < call->args_count && stream_parse_id(call->args[end], 0, &id)) {
        end++;
    }
    for (uint32_t i = end; i < call->args_count; i++) {
        if (!parse_claim_option(claim, &i)) {
            return 0;
        }
    }
    if (claim->time_ms < 0 || claim->time_ms > call->now_ms) {
        claim->time_ms = call->now_ms;
    }
    return end;
}

/* Claims one id of XCLAIM. As in Redis, an entry that FORCE makes pending counts as delivered once
 * before the claim. */
static void claim_id(struct claim *claim, struct stream_id id, size_t *count) {
    struct pending pending;
    bool is_pending = pending_find(&claim->group->pending, id, &pending);
    if (!is_pending) {
        pending = (struct pending){.id = id, .time_ms = claim->time_ms, .count = 1};
    }
    if (!entries_has(&claim->stream->entries, id)) {
        if (is_pending) {
            stream_effect_ids_add(&claim->gone, id);
        }
        return;
    }
    if ((is_pending && is_idle(claim, &pending)) || (!is_pending && claim->is_forced)) {
        *count += take(claim, &pending);
    }
}

static void xclaim(struct call *call) {
    struct claim claim = {.call = call, .time_ms = call->now_ms, .count = -1};
    claim.group = stream_find_group_at(call, &claim.place);
    if (claim.group == NULL ||
        !parse_idle(call, &claim.idle_ms, "ERR Invalid min-idle-time argument for XCLAIM")) {
        return;
    }
    uint32_t end = parse_claim(&claim);
    if (end == 0) {
        return;
    }
    if (!find_consumer(&claim)) {
        return;
    }
    if (claim.has_last_id && stream_id_compare(claim.last_id, claim.group->last_id) > 0) {
        stream_emit_group(call, &claim.place, EFFECT_STREAM_GROUP_PUT, EVENT_NONE, call->args[2],
                          claim.last_id, claim.group->entries_read);
    }
    struct reply_mark mark = reply_mark_here(call->reply);
    size_t count = 0;
    for (uint32_t i = 5; i < end; i++) {
        struct stream_id id;
        stream_parse_id(call->args[i], 0, &id);
        claim_id(&claim, id, &count);
    }
    reply_array_at(call->reply, mark, count);
    finish_claim(&claim);
}

/* A call looks at so many pending entries for each that it may answer, as in Redis. */
#define LOOKS_PER_ENTRY 10

/* start [COUNT count] [JUSTID] */
static bool parse_autoclaim(struct claim *claim, struct stream_id *start, uint64_t *count) {
    struct call *call = claim->call;
    *count = 100;
    if (!parse_idle(call, &claim->idle_ms, "ERR Invalid min-idle-time argument for XAUTOCLAIM") ||
        !stream_argument_first(call, 5, start)) {
        return false;
    }
    for (uint32_t i = 6; i < call->args_count; i++) {
        if (span_is(call->args[i], "count") && i + 1 < call->args_count) {
            int64_t number;
            if (!call_integer(call, ++i, &number, "ERR COUNT must be > 0")) {
                return false;
            }
            if (number < 1 || number > INT64_MAX / LOOKS_PER_ENTRY) {
                reply_error(call->reply, "ERR COUNT must be > 0");
                return false;
            }
            *count = (uint64_t)number;
        } else if (span_is(call->args[i], "justid")) {
            claim->has_ids_alone = true;
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

static void reply_gone(struct reply *reply, const struct stream_effect_ids *gone, size_t count) {
    struct stream_effect_ids ids = {.rest = buffer_span(&gone->bytes)};
    struct stream_id id;
    reply_array(reply, count);
    while (stream_effect_ids_next(&ids, &id)) {
        stream_reply_id(reply, id);
    }
}

static void xautoclaim(struct call *call) {
    struct claim claim = {.call = call, .time_ms = call->now_ms, .count = -1};
    struct stream_id start;
    uint64_t count;
    if (!parse_autoclaim(&claim, &start, &count)) {
        return;
    }
    claim.group = stream_find_group_at(call, &claim.place);
    if (claim.group == NULL || !find_consumer(&claim)) {
        return;
    }
    struct pending_reader reader;
    struct pending pending;
    size_t taken = 0;
    size_t gone = 0;
    uint64_t looks = count * LOOKS_PER_ENTRY;
    pending_open(&reader, &claim.group->pending, start);
    bool has_next = pending_next(&reader, &pending);
    /* The cursor stands before the entries, and is known behind them. */
    reply_array(call->reply, 3);
    struct reply entries;
    reply_init(&entries, call->reply->protocol);
    struct reply *whole = call->reply;
    call->reply = &entries;
    for (; has_next && looks > 0 && count > 0; looks--) {
        if (!entries_has(&claim.stream->entries, pending.id)) {
            stream_effect_ids_add(&claim.gone, pending.id);
            gone++;
            count--;
        } else if (is_idle(&claim, &pending)) {
            taken += take(&claim, &pending);
            count--;
        }
        has_next = pending_next(&reader, &pending);
    }
    call->reply = whole;
    stream_reply_id(whole, has_next ? pending.id : STREAM_ID_MIN);
    reply_array(whole, taken);
    reply_append(whole, &entries);
    reply_free(&entries);
    reply_gone(whole, &claim.gone, gone);
    finish_claim(&claim);
}

/* ---- rows ---- */

const struct command stream_claim_commands[] = {
    {
        .name = "xautoclaim",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = xautoclaim,
        .group = "stream",
        .since = "6.2.0",
        .complexity = "O(1) if COUNT is small.",
        .summary = "Transfers pending entries that exceed an idle time to a consumer.",
        .syntax = "key group consumer min-idle-time start(string) [COUNT count(integer)] [JUSTID]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "xclaim",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xclaim,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(log N) for each id where N is the number of pending entries.",
        .summary = "Transfers the given pending entries to a consumer.",
        .syntax = "key group consumer min-idle-time id [id ...] [IDLE ms(integer)] "
                  "[TIME unix-time-milliseconds(unix-time)] [RETRYCOUNT count(integer)] [FORCE] "
                  "[JUSTID] [LASTID lastid]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "xpending",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = xpending,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries examined, or the number of consumers "
                      "for the summary form.",
        .summary = "Returns the entries delivered to a consumer group but not yet acknowledged.",
        .syntax =
            "key group [filters=[IDLE min-idle-time(integer)]@6.2.0 start(string) end(string) "
            "count [consumer]]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {.name = NULL},
};
