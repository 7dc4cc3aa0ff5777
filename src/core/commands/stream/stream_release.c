/* XNACK: a consumer gives entries back to its group. They stay pending without a consumer, and any
 * claim takes them, however long an idle time it asks for. XREADGROUP with CLAIM takes them first,
 * in the order of their release.
 */
#include "core/commands/stream/stream.h"

/* The mode of XNACK decides how an entry's delivery count changes. */
enum mode { MODE_SILENT, MODE_FAIL, MODE_FATAL, MODES };

struct release {
    enum mode mode;
    int64_t count; /* RETRYCOUNT, which overrules the mode; -1: not given */
    bool is_forced;
    uint32_t first_id; /* arguments */
    uint32_t ids_count;
};

/* IDS numids id ..., with *i at numids. False: the reply says what is wrong. */
static bool parse_ids(struct call *call, uint32_t *i, struct release *release) {
    int64_t count;
    if (!number_parse(call->args[*i], &count) || count < 1) {
        reply_error(call->reply, "ERR numids must be a positive integer");
        return false;
    }
    if (count >= call->args_count - *i) {
        reply_error(call->reply, "ERR number of IDs doesn't match numids");
        return false;
    }
    release->first_id = *i + 1;
    release->ids_count = (uint32_t)count;
    *i += release->ids_count;
    return true;
}

/* Takes the option at argument *i, with its values. False: the reply says what is wrong. */
static bool parse_option(struct call *call, uint32_t *i, struct release *release) {
    struct span option = call->args[*i];
    bool has_more = *i + 1 < call->args_count;
    if (span_is(option, "force")) {
        release->is_forced = true;
        return true;
    }
    ++*i;
    if (has_more && span_is(option, "ids")) {
        return parse_ids(call, i, release);
    }
    if (!has_more || !span_is(option, "retrycount")) {
        reply_error_format(call->reply, "ERR Unrecognized XNACK option '%.*s'", (int)option.length,
                           option.bytes);
        return false;
    }
    if (!call_integer(call, *i, &release->count, NULL)) {
        return false;
    }
    if (release->count < 0) {
        reply_error(call->reply, "ERR Invalid RETRYCOUNT value, must be >= 0");
    }
    return release->count >= 0;
}

/* All behind the group. False: the reply says what is wrong. */
static bool parse_release(struct call *call, struct release *release) {
    static const char *const modes[MODES] = {"silent", "fail", "fatal"};
    *release = (struct release){.mode = MODE_SILENT, .count = -1};
    while (release->mode < MODES && !span_is(call->args[3], modes[release->mode])) {
        release->mode++;
    }
    if (release->mode == MODES) {
        reply_error(call->reply, "ERR mode must be SILENT, FAIL, or FATAL");
        return false;
    }
    for (uint32_t i = 4; i < call->args_count; i++) {
        if (!parse_option(call, &i, release)) {
            return false;
        }
    }
    if (release->ids_count == 0) {
        reply_error(call->reply, "ERR syntax error, expected IDS keyword");
        return false;
    }
    for (uint32_t i = 0; i < release->ids_count; i++) {
        if (!stream_argument_id(call, release->first_id + i, 0, &(struct stream_id){0, 0})) {
            return false;
        }
    }
    return true;
}

static uint64_t count_after(const struct release *release, uint64_t count) {
    if (release->count >= 0) {
        return (uint64_t)release->count;
    }
    return release->mode == MODE_FATAL ? INT64_MAX
                                       : count - (release->mode == MODE_SILENT && count > 0);
}

/* An id is an effect of its own: an id that comes twice finds what the first one left. */
static void xnack(struct call *call) {
    struct place place;
    struct release release;
    const struct stream_group *group = stream_find_group_at(call, &place);
    if (group == NULL || !parse_release(call, &release)) {
        return;
    }
    int64_t released = 0;
    for (uint32_t i = 0; i < release.ids_count; i++) {
        struct stream_id id;
        struct pending pending;
        stream_parse_id(call->args[release.first_id + i], 0, &id);
        bool is_pending = pending_find(&group->pending, id, &pending);
        if (!is_pending &&
            !(release.is_forced && entries_has(&stream_at_place(&place)->entries, id))) {
            continue;
        }
        char value[STREAM_ID_BYTES_MAX];
        uint64_t count = count_after(&release, is_pending ? pending.count : 0);
        call_emit(call, &place,
                  &(struct effect){.kind = EFFECT_STREAM_RELEASE,
                                   .field = call->args[2],
                                   .value = stream_effect_id(value, id),
                                   .number = (int64_t)count});
        released++;
    }
    reply_integer(call->reply, released);
}

const struct command stream_release_commands[] = {
    {
        .name = "xnack",
        .arity = -7,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xnack,
        .group = "stream",
        .since = "8.8.0",
        .complexity = "O(log N) for each id where N is the number of pending entries.",
        .summary = "Releases pending entries so that other consumers can claim them immediately.",
        .syntax = "key group <mode=SILENT|FAIL|FATAL> <ids=IDS numids(integer) id [id ...]> "
                  "[RETRYCOUNT count(integer)] [FORCE]",
    },
    {.name = NULL},
};
