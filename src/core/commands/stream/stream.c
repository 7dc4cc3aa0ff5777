#include "core/commands/stream/stream.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/varint.h"
#include "core/commands/arguments.h"

/* ---- XADD ---- */

struct add {
    struct stream_trim trim;
    struct stream_message message;
    bool needs_stream; /* NOMKSTREAM */
    bool has_id;       /* not "*" */
    bool has_sequence; /* not "ms-*" */
    struct stream_id id;
    uint32_t first_field; /* argument */
};

/* "ms-*" or an id. False: the reply says that it is neither. */
static bool parse_new_id(struct call *call, uint32_t i, struct add *add) {
    struct span text = call->args[i];
    add->has_id = true;
    add->has_sequence = true;
    if (text.length > 2 && memcmp(text.bytes + text.length - 2, "-*", 2) == 0) {
        add->has_sequence = false;
        text = span_of(text.bytes, text.length - 2);
        struct stream_id id;
        if (memchr(text.bytes, '-', text.length) == NULL && stream_parse_id(text, 0, &id)) {
            add->id = id;
            return true;
        }
        stream_reply_bad_id(call);
        return false;
    }
    return stream_argument_id(call, i, 0, &add->id);
}

/* Takes the option at argument *i. False: there is none, or the reply says what is wrong. */
static bool parse_add_option(struct call *call, uint32_t *i, struct add *add) {
    size_t written = reply_bytes(call->reply);
    if (span_is(call->args[*i], "nomkstream")) {
        add->needs_stream = true;
        return true;
    }
    return stream_parse_trim(call, i, &add->trim) ||
           (reply_bytes(call->reply) == written && stream_parse_message(call, i, &add->message));
}

/* All arguments behind the key. False: the reply says what is wrong. */
static bool parse_add(struct call *call, struct add *add) {
    uint32_t i = 2;
    *add = (struct add){.has_id = false};
    for (;; i++) {
        if (i == call->args_count) {
            reply_error(call->reply, "ERR wrong number of arguments for 'xadd' command");
            return false;
        }
        size_t written = reply_bytes(call->reply);
        if (span_equal(call->args[i], span_of("*", 1))) {
            break;
        }
        if (!parse_add_option(call, &i, add)) {
            if (reply_bytes(call->reply) != written || !parse_new_id(call, i, add)) {
                return false;
            }
            break;
        }
    }
    add->first_field = i + 1;
    if (add->has_id && add->message.produced.producer.length != 0 && !call->is_of_primary) {
        reply_error(call->reply,
                    "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
        return false;
    }
    if (!stream_check_trim(call, &add->trim)) {
        return false;
    }
    uint32_t fields = call->args_count - add->first_field;
    if (fields < 2 || fields % 2 != 0) {
        reply_error(call->reply, "ERR wrong number of arguments for 'xadd' command");
        return false;
    }
    return true;
}

/* The id that the entry gets. False: the reply says why there is none. */
static bool choose_id(struct call *call, const struct stream_value *stream, struct add *add) {
    struct stream_id last = stream == NULL ? STREAM_ID_MIN : stream->last_id;
    if (stream_id_compare(last, STREAM_ID_MAX) == 0) {
        reply_error(call->reply, "ERR The stream has exhausted the last possible ID, unable to add "
                                 "more items");
        return false;
    }
    if (!add->has_id) {
        add->id = (struct stream_id){.ms = (uint64_t)call->now_ms};
        if (stream_id_compare(add->id, last) <= 0) {
            add->id = last;
            stream_id_increment(&add->id);
        }
    } else if (!add->has_sequence && add->id.ms == last.ms) {
        add->id.sequence = last.sequence + 1;
        if (last.sequence == UINT64_MAX) {
            add->id = STREAM_ID_MIN;
        }
    }
    if (stream_id_compare(add->id, last) <= 0) {
        reply_error(call->reply, "ERR The ID specified in XADD is equal or smaller than the target "
                                 "stream top item");
        return false;
    }
    return true;
}

/* Entries up to this size are put together on the stack. */
#define SMALL_ENTRY_BYTES 1024

static size_t fields_bytes_max(const struct call *call, uint32_t first) {
    size_t size = VARINT_BYTES_MAX;
    for (uint32_t i = first; i < call->args_count; i++) {
        size += VARINT_BYTES_MAX + call->args[i].length;
    }
    return size;
}

/* Answers the length. */
static size_t write_fields(const struct call *call, uint32_t first, char *place) {
    char *at = varint_write(place, (call->args_count - first) / 2);
    for (uint32_t i = first; i < call->args_count; i++) {
        struct span text = call->args[i];
        at = varint_write(at, text.length);
        bytes_copy_few(at, text.bytes, text.length);
        at += text.length;
    }
    return (size_t)(at - place);
}

static bool has_memory(struct call *call, size_t size) {
    if (size > STREAM_ENTRY_BYTES_MAX) {
        reply_error(call->reply, "ERR Elements are too large to be stored");
        return false;
    }
    struct block *block = size < BLOCK_BYTES_MIN ? NULL : block_try_new(2 * size);
    if (size >= BLOCK_BYTES_MIN && block == NULL) {
        reply_error(call->reply, "OOM command not allowed when used memory > 'maxmemory'.");
        return false;
    }
    if (block != NULL) {
        block_release(block);
    }
    return true;
}

/* Adds the entry, whose fields take so many bytes at most. */
static void emit_entry(struct call *call, struct place *place, const struct add *add, size_t size) {
    char small[SMALL_ENTRY_BYTES];
    char *fields = size <= sizeof(small) ? small : memory_alloc(size);
    size_t length = write_fields(call, add->first_field, fields);
    char id[STREAM_ID_BYTES_MAX];
    arguments_notify_new(call, place);
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_ADD,
                               .event = EVENT_XADD_ID,
                               .field = stream_effect_id(id, add->id),
                               .value = span_of(fields, length)});
    if (fields != small) {
        memory_free(fields);
    }
}

/* A repeated message of an idempotent producer adds nothing, and trims nothing. */
static void xadd(struct call *call) {
    struct add add;
    struct place place;
    if (!parse_add(call, &add)) {
        return;
    }
    if (add.has_id && add.has_sequence && stream_id_is_zero(add.id)) {
        reply_error(call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, &place)) {
        return;
    }
    if (place.cell == NULL && add.needs_stream) {
        reply_null(call->reply);
        return;
    }
    const struct stream_value *stream = stream_at_place(&place);
    bool has_producer = add.message.produced.producer.length != 0;
    size_t size = fields_bytes_max(call, add.first_field);
    if (!choose_id(call, stream, &add) || !has_memory(call, size)) {
        return;
    }
    if (stream != NULL && stream->producers != NULL) {
        stream_sweep_producers(call, &place);
    }
    if (has_producer && !stream_admit_message(call, &place, &add.message, add.first_field)) {
        return;
    }
    emit_entry(call, &place, &add, size);
    if (has_producer) {
        add.message.produced.id = add.id;
        stream_remember(call, &place, &add.message.produced);
    }
    if (add.trim.strategy != TRIM_NONE) {
        stream_run_trim(call, &place, &add.trim);
    }
    stream_reply_id(call->reply, add.id);
}

/* ---- XTRIM, XLEN, XSETID ---- */

static void xtrim(struct call *call) {
    struct stream_trim trim = {.strategy = TRIM_NONE};
    struct place place;
    for (uint32_t i = 2; i < call->args_count; i++) {
        size_t written = reply_bytes(call->reply);
        if (!stream_parse_trim(call, &i, &trim)) {
            if (reply_bytes(call->reply) == written) {
                call_reply_syntax_error(call);
            }
            return;
        }
    }
    if (trim.strategy == TRIM_NONE && trim.limit == 0) {
        reply_error(call->reply, "ERR syntax error, XTRIM must be called with a trimming strategy");
        return;
    }
    if (!stream_check_trim(call, &trim)) {
        return;
    }
    if (call_write_typed(call, call->args[1], VALUE_STREAM, &place)) {
        reply_integer(call->reply, (int64_t)stream_run_trim(call, &place, &trim));
    }
}

static void xlen(struct call *call) {
    const struct stream_value *stream;
    if (stream_read_at(call, call->args[1], &stream)) {
        reply_integer(call->reply, stream == NULL ? 0 : (int64_t)stream_length(stream));
    }
}

/* Arguments of XSETID. */
struct numbers {
    struct stream_id last_id;
    struct stream_id max_deleted_id; /* zero: as it is */
    int64_t entries_added;           /* -1: as it is */
};

static bool parse_numbers(struct call *call, struct numbers *numbers) {
    *numbers = (struct numbers){.entries_added = -1};
    if (!stream_argument_id(call, 2, 0, &numbers->last_id)) {
        return false;
    }
    for (uint32_t i = 3; i < call->args_count; i += 2) {
        bool has_more = i + 1 < call->args_count;
        if (has_more && span_is(call->args[i], "entriesadded")) {
            if (!call_integer(call, i + 1, &numbers->entries_added, NULL)) {
                return false;
            }
            if (numbers->entries_added < 0) {
                reply_error(call->reply, "ERR entries_added must be positive");
                return false;
            }
        } else if (has_more && span_is(call->args[i], "maxdeletedid")) {
            if (!stream_argument_id(call, i + 1, 0, &numbers->max_deleted_id)) {
                return false;
            }
            if (stream_id_compare(numbers->last_id, numbers->max_deleted_id) < 0) {
                reply_error(call->reply, "ERR The ID specified in XSETID is smaller than the "
                                         "provided max_deleted_entry_id");
                return false;
            }
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* The stream can have these. False: the reply says why not. A last id below a deleted one would let
 * XADD use that id again, and a redis-server that copies us refuses it. Redis 7.0 did not mind:
 * what it hands on is taken as it is, so that we have the same last id. */
static bool check_numbers(struct call *call, const struct stream_value *stream,
                          const struct numbers *numbers) {
    struct stream_id last;
    if (!call->is_of_primary && stream_id_compare(numbers->last_id, stream->max_deleted_id) < 0) {
        reply_error(call->reply, "ERR The ID specified in XSETID is smaller than current "
                                 "max_deleted_entry_id");
        return false;
    }
    if (!entries_last(&stream->entries, &last)) {
        return true;
    }
    if (stream_id_compare(numbers->last_id, last) < 0) {
        reply_error(call->reply, "ERR The ID specified in XSETID is smaller than the target stream "
                                 "top item");
        return false;
    }
    if (numbers->entries_added != -1 && stream_length(stream) > (uint64_t)numbers->entries_added) {
        reply_error(call->reply, "ERR The entries_added specified in XSETID is smaller than the "
                                 "target stream length");
        return false;
    }
    return true;
}

static void xsetid(struct call *call) {
    struct numbers numbers;
    struct place place;
    if (!parse_numbers(call, &numbers) ||
        !call_write_typed(call, call->args[1], VALUE_STREAM, &place)) {
        return;
    }
    if (place.cell == NULL) {
        reply_error(call->reply, "ERR no such key");
        return;
    }
    const struct stream_value *stream = stream_at_place(&place);
    if (!check_numbers(call, stream, &numbers)) {
        return;
    }
    struct stream_value becomes = {
        .last_id = numbers.last_id,
        .max_deleted_id = stream_id_is_zero(numbers.max_deleted_id) ? stream->max_deleted_id
                                                                    : numbers.max_deleted_id,
        .entries_added =
            numbers.entries_added == -1 ? stream->entries_added : (uint64_t)numbers.entries_added,
    };
    struct buffer value = BUFFER_EMPTY;
    stream_effect_set(&value, &becomes);
    call_emit(call, &place,
              &(struct effect){.kind = EFFECT_STREAM_PUT,
                               .event = EVENT_XSETID_ID,
                               .value = buffer_span(&value)});
    buffer_free(&value);
    reply_ok(call->reply);
}

/* ---- rows ---- */

/* How a stream is trimmed, with a name for the whole. */
#define TRIM_SYNTAX                                                                                \
    "trim=<strategy=MAXLEN|MINID@6.2.0> [operator==|~] threshold [LIMIT count]@6.2.0"
#define REFERENCES_SYNTAX "[condition=KEEPREF|DELREF|ACKED]@8.2.0"

const struct command stream_commands[] = {
    {
        .name = "xadd",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = {{.flags = KEY_RW | KEY_UPDATE,
                  .begin = 1,
                  .step = 1,
                  .notes = "UPDATE instead of INSERT because of the optional trimming feature"}},
        .run = xadd,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1) to add, O(N) to trim where N is the number of entries removed.",
        .summary = "Adds an entry to a stream and optionally trims the stream.",
        .syntax = "key [NOMKSTREAM]@6.2.0 " REFERENCES_SYNTAX
                  " [idmp=IDMPAUTO pid|<idmp=IDMP pid iid>]@8.6.0 [" TRIM_SYNTAX
                  "] <id-selector=*|id> field value [field value ...]",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "xlen",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .run = xlen,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Returns the number of entries in a stream.",
        .syntax = "key",
    },
    {
        .name = "xsetid",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xsetid,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1)",
        .summary = "Sets the last ID and the entry counters of a stream.",
        .syntax = "key last-id [ENTRIESADDED entries-added(integer)]@7.0.0 "
                  "[MAXDELETEDID max-deleted-id]@7.0.0",
    },
    {
        .name = "xtrim",
        .arity = -4,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = xtrim,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(N) where N is the number of entries removed.",
        .summary = "Removes the oldest entries of a stream.",
        .syntax = "key <" TRIM_SYNTAX "> " REFERENCES_SYNTAX,
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {.name = NULL},
};
