#include "core/commands/keyspace/dump.h"

#include "base/headroom.h"
#include "core/commands/arguments.h"
#include "core/commands/keyspace/restoring.h"
#include "core/commands/string/string.h"
#include "core/commands/value_needs.h"
#include "core/store/access.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/json/json_import.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "core/store/slot_memory.h"
#include "core/store/stream/stream_value.h"

/* ---- DUMP ---- */

static void append_dump(const struct entry *entry, struct buffer *bytes) {
    value_encode(entry, true, bytes);
    dump_footer_append(bytes, value_payload_version(buffer_span(bytes)));
}

/* A large one is made in a block, which goes to the client without a copy. */
static void reply_large_dump(struct call *call, const struct entry *entry, size_t bytes_max) {
    struct block *block =
        call->is_of_primary || headroom_has_pages(bytes_max) ? block_try_new(bytes_max) : NULL;
    if (block == NULL) {
        string_reply_no_memory(call);
        return;
    }
    struct buffer bytes = {.bytes = block->bytes, .capacity = block->capacity};
    append_dump(entry, &bytes);
    ASSERT(bytes.bytes == block->bytes);
    block->length = bytes.length;
    reply_bulk_block(call->reply, block, 0, block->length);
    call->reply->private_bytes += block->length;
    block_release(block);
}

static void dump(struct call *call) {
    const struct entry *entry = call_read(call, call->args[1]);
    if (entry == NULL) {
        reply_null(call->reply);
        return;
    }
    size_t bytes_max = value_encoded_bytes_max(entry) + DUMP_FOOTER_BYTES;
    if (bytes_max >= BLOCK_BYTES_MIN) {
        reply_large_dump(call, entry, bytes_max);
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    append_dump(entry, &bytes);
    reply_bulk(call->reply, buffer_span(&bytes));
    buffer_free(&bytes);
}

/* ---- RESTORE ---- */

enum { KEY = 1, TTL = 2, DUMPED = 3, FIRST_OPTION = 4 };

/* An error shows at most so many bytes of a key. */
#define SHOWN_KEY_BYTES_MAX ((size_t)64)

struct restore_options {
    bool replaces;
    bool is_absolute;
    int64_t idle_seconds; /* -1: not given */
    int64_t frequency;    /* -1: not given */
};

/* Parses the number behind option i. False: the reply says what is wrong. */
static bool parse_access(struct call *call, uint32_t i, struct restore_options *options) {
    if (span_is(call->args[i], "idletime")) {
        if (!call_integer(call, i + 1, &options->idle_seconds, NULL)) {
            return false;
        }
        if (options->idle_seconds < 0) {
            reply_error(call->reply, "ERR Invalid IDLETIME value, must be >= 0");
            return false;
        }
        return true;
    }
    if (!call_integer(call, i + 1, &options->frequency, NULL)) {
        return false;
    }
    if (options->frequency < 0 || options->frequency > UINT8_MAX) {
        reply_error(call->reply, "ERR Invalid FREQ value, must be >= 0 and <= 255");
        return false;
    }
    return true;
}

/* As in redis-server: of IDLETIME and FREQ only one may be given, but that several times. */
static bool parse_restore_options(struct call *call, struct restore_options *options) {
    *options = (struct restore_options){.idle_seconds = -1, .frequency = -1};
    for (uint32_t i = FIRST_OPTION; i < call->args_count; i++) {
        bool has_more = i + 1 < call->args_count;
        if (span_is(call->args[i], "replace")) {
            options->replaces = true;
        } else if (span_is(call->args[i], "absttl")) {
            options->is_absolute = true;
        } else if (has_more && ((span_is(call->args[i], "idletime") && options->frequency == -1) ||
                                (span_is(call->args[i], "freq") && options->idle_seconds == -1))) {
            if (!parse_access(call, i++, options)) {
                return false;
            }
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* Reads the expiry from argument TTL: 0 is none. A time to live counts from the command's first
 * run. A sum that does not fit wraps round, as in redis-server, and has passed then. */
static bool parse_expiry(struct call *call, const struct restoring *restoring, bool is_absolute,
                         int64_t *expiry_ms) {
    int64_t ttl;
    if (!call_integer(call, TTL, &ttl, NULL)) {
        return false;
    }
    if (ttl < 0) {
        reply_error(call->reply, "ERR Invalid TTL value, must be >= 0");
        return false;
    }
    *expiry_ms = ttl;
    if (ttl != 0 && !is_absolute) {
        *expiry_ms = (int64_t)((uint64_t)ttl + (uint64_t)restoring->begun_ms);
    }
    return true;
}

/* Names the type and the key behind Redis' words, since MIGRATE shows this error at the source,
 * where one command may send many keys. */
static void refuse_type(struct call *call, struct span payload, unsigned version) {
    struct buffer type = BUFFER_EMPTY;
    struct span key = call->args[KEY];
    rdb_type_describe((uint8_t)payload.bytes[0], version,
                      span_of(payload.bytes + 1, payload.length - 1), &type);
    reply_error_format(
        call->reply,
        "ERR Bad data format: key \"%.*s\" is a %.*s, which this version does not support",
        (int)(key.length < SHOWN_KEY_BYTES_MAX ? key.length : SHOWN_KEY_BYTES_MAX), key.bytes,
        (int)type.length, type.bytes);
    buffer_free(&type);
}

/* Replies that the payload is invalid. For a JSON document, the error names the key and the reason,
 * because the source server may consider the document valid. */
static void refuse_payload(struct call *call, struct span payload) {
    struct buffer reason = BUFFER_EMPTY;
    const struct span key = call->args[KEY];
    if (json_import_explain(payload, &reason)) {
        reply_error_format(
            call->reply, "ERR Bad data format: key \"%.*s\": %.*s",
            (int)(key.length < SHOWN_KEY_BYTES_MAX ? key.length : SHOWN_KEY_BYTES_MAX), key.bytes,
            (int)reason.length, reason.bytes);
    } else {
        reply_error(call->reply, "ERR Bad data format");
    }
    buffer_free(&reason);
}

/* Decodes the payload: a part of it if the command may run again, else all. True: the value is
 * there. False: the reply says what is wrong with the bytes, or the restoring is unfinished. */
static bool decode(struct call *call, const struct place *place, struct restoring *restored) {
    enum value_decode_status status = VALUE_DAMAGED;
    enum restoring_status progress;
    restored->is_of_primary = call->is_of_primary;
    store_charge(place->store, place->slot);
    do {
        progress = restoring_step(restored, place->store, call->args[DUMPED], &status);
    } while (progress == RESTORING_UNFINISHED && call->restoring == NULL);
    if (progress == RESTORING_UNFINISHED) {
        restored->is_unfinished = true;
        return false;
    }
    if (progress == RESTORING_WRONG_FOOTER) {
        reply_error(call->reply, "ERR DUMP payload version or checksum are wrong");
        return false;
    }
    switch (status) {
    case VALUE_DECODED:
        return true;
    case VALUE_NO_MEMORY:
        string_reply_no_memory(call);
        return false;
    case VALUE_UNSUPPORTED:
        refuse_type(call, restored->payload, restored->version);
        return false;
    default:
        refuse_payload(call, restored->payload);
        return false;
    }
}

/* The entry's access data, from whichever option fits the policy. Adaptive policies use both. */
static int64_t access_of(const struct call *call, const struct store *store,
                         const struct restore_options *options) {
    const enum maxmemory_policy policy = call->environment->options->maxmemory_policy;
    if (maxmemory_policy_is_lfu(policy) ||
        (maxmemory_policy_is_adaptive(policy) && options->frequency >= 0)) {
        return options->frequency < 0
                   ? VALUE_ACCESS_NEW
                   : (int64_t)store_access_frequency(store, (uint8_t)options->frequency);
    }
    return options->idle_seconds < 0
               ? VALUE_ACCESS_NEW
               : (int64_t)store_access_idle(store, (uint64_t)options->idle_seconds);
}

/* Deletes the key's old value, and puts nothing in its place: the restored one has expired. */
static void restore_expired(struct call *call, struct place *place) {
    if (place->cell != NULL) {
        call_emit(call, place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
}

/* Answers the block of a large payload, with the footer cut off, so that the log takes it without a
 * copy. NULL: there is no such block. */
static struct block *take_block(const struct call *call, struct span payload) {
    struct block *block = call->restoring == NULL ? NULL : call_block(call, DUMPED);
    if (block == NULL || block->bytes != payload.bytes || block_is_shared(block)) {
        return NULL;
    }
    block->length = payload.length;
    return block;
}

/* Puts the value at the key, or only removes what the key had if the value has expired already. */
static void put_restored(struct call *call, struct place *place, struct restoring *restored,
                         const struct restore_options *options, int64_t expiry_ms) {
    if (expiry_ms != 0 && call_is_past(call, expiry_ms)) {
        value_content_free(place->store, &restored->content);
        restore_expired(call, place);
        return;
    }
    if (restored->content.is_rounded) {
        json_import_warn_rounded(place->key, call->database);
    }
    struct replacement types = {.before = arguments_type_at(place)};
    /* The event "new" comes even if REPLACE overwrites a key: Redis deletes the old key first. */
    call_notify(call, EVENT_NEW_ID, place->key);
    call_emit(call, place,
              &(struct effect){
                  .kind = EFFECT_VALUE_RESTORE,
                  .event = EVENT_RESTORE_ID,
                  .value = restored->payload,
                  .block = take_block(call, restored->payload),
                  .content = &restored->content,
                  .number = access_of(call, place->store, options),
                  .expiry_ms = expiry_ms == 0 ? ENTRY_NO_EXPIRY : expiry_ms,
              });
    compression_sweep_note_arrival(place->store);
    types.after = arguments_type_at(place);
    arguments_notify_replaced(call, place->key, types);
}

/* One run of RESTORE. It replies, unless it leaves the restoring unfinished. */
static void restore_run(struct call *call, struct restoring *restoring) {
    struct restore_options options;
    restoring->is_unfinished = false;
    if (!parse_restore_options(call, &options)) {
        return;
    }
    struct place place;
    call_place(call, call->args[KEY], &place);
    if (!options.replaces && place.cell != NULL) {
        reply_error(call->reply, "BUSYKEY Target key name already exists.");
        return;
    }
    int64_t expiry_ms;
    if (parse_expiry(call, restoring, options.is_absolute, &expiry_ms) &&
        decode(call, &place, restoring)) {
        put_restored(call, &place, restoring, &options, expiry_ms);
        reply_ok(call->reply);
    }
}

/* RESTORE. Without a restoring from its caller, it does everything in this run. */
static void restore(struct call *call) {
    if (call->restoring != NULL) {
        restore_run(call, call->restoring);
        return;
    }
    struct restoring restoring;
    restoring_init(&restoring, call->now_ms);
    restore_run(call, &restoring);
    restoring_end(&restoring, call_store(call, slot_of_key(call->args[KEY])));
}

/* ---- rows ---- */

static const char *const tips_of_dump[] = {"nondeterministic_output", NULL};

#define RESTORE_ROW                                                                                \
    .arity = -4, .rules = RULE_RESTORES, .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,     \
    .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = KEY, .step = 1}}, .run = restore,             \
    .skips_value = value_skip_all,                                                                 \
    .complexity = "O(N) where N is the number of bytes in the value",                              \
    .syntax = "key ttl(integer) serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] "           \
              "[FREQ frequency(integer)]"

const struct command dump_commands[] = {
    {
        .name = "dump",
        .arity = 2,
        .flags = COMMAND_READONLY,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = KEY, .step = 1}},
        .run = dump,
        .group = "generic",
        .since = "2.6.0",
        .complexity = "O(N) where N is the number of bytes in the value",
        .summary = "Serializes the value of a key for RESTORE.",
        .syntax = "key",
        .tips = tips_of_dump,
    },
    {
        .name = "restore",
        RESTORE_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .group = "generic",
        .since = "2.6.0",
        .summary = "Creates a key from a value serialized by DUMP.",
    },
    {
        .name = "restore-asking",
        RESTORE_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_ASKING | COMMAND_SYSTEM,
        .group = "server",
        .since = "3.0.0",
        .summary = "Runs RESTORE in a slot that this node is importing. Used by MIGRATE.",
    },
    {.name = NULL},
};
