/* Idempotent producers: XADD with IDMP or IDMPAUTO, XCFGSET, XIDMPRECORD.
 *
 * A message is recognised for the stream's duration, counted from the time in its entry's id. Older
 * messages are forgotten by effects: those of the producer that sends, and those that a bounded
 * sweep finds in each XADD and XIDMPRECORD. Active expiry continues the same sweep, with one pass
 * per duration, so an idle stream frees a message within about twice the duration.
 */
#include "core/commands/stream/stream.h"

#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/units.h"

/* A sweep ends after this many producers without an expired message. A command adds at most one
 * producer, so the sweep gains on the new producers wherever their names sort. */
#define SWEEP_LIVE_PRODUCERS_MAX 4
/* A sweep also ends once it has forgotten this many messages. */
#define SWEEP_MESSAGES_MAX 256

/* The stream's numbers, or those that it would begin with. */
static struct producers_numbers numbers_of(const struct call *call,
                                           const struct stream_value *stream) {
    const struct store_options *options = call->environment->options;
    return stream->producers != NULL
               ? stream->producers->numbers
               : (struct producers_numbers){.duration_s = (uint64_t)options->stream_idmp_duration,
                                            .messages_max = (uint64_t)options->stream_idmp_maxsize};
}

static void emit_numbers(struct call *call, struct place *place,
                         const struct producers_numbers *numbers) {
    struct buffer value = BUFFER_EMPTY;
    stream_effect_producers(&value, numbers);
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_PRODUCERS_PUT, .value = buffer_span(&value)});
    buffer_free(&value);
}

/* ---- forgetting ---- */

uint64_t stream_count_old(const struct call *call, const struct producers *producers,
                          const struct producer *producer) {
    int64_t old_ms = call->now_ms - (int64_t)producers->numbers.duration_s * MS_PER_SECOND;
    uint64_t count = 0;
    for (const struct producer_message *at = producer->oldest;
         at != NULL && old_ms >= 0 && at->id.ms <= (uint64_t)old_ms; at = at->next) {
        count++;
    }
    return count;
}

/* Forgets the expired messages of a producer by an effect, and returns their number. */
static uint64_t forget_old(struct call *call, struct place *place,
                           const struct producer *producer) {
    uint64_t count = stream_count_old(call, stream_at_place(place)->producers, producer);
    if (count == 0) {
        return 0;
    }
    struct buffer name = BUFFER_EMPTY; /* The effect may free the producer. */
    buffer_append_span(&name, producer_name(producer));
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_FORGET,
                               .field = buffer_span(&name),
                               .number = (int64_t)count});
    buffer_free(&name);
    return count;
}

/* Advances the cyclic walk by one producer. Returns the number of messages that it forgot. */
static uint64_t sweep_next(struct call *call, struct place *place, struct producers *producers) {
    if (producers->swept >= producers_count(producers)) {
        producers->swept = 0;
    }
    return forget_old(call, place, producers_at(producers, producers->swept++));
}

/* Continues the cyclic walk over the producers, and visits each at most once. */
void stream_sweep_producers(struct call *call, struct place *place) {
    struct producers *producers = stream_at_place(place)->producers;
    uint32_t live = 0;
    uint64_t forgotten = 0;
    for (uint32_t left = producers_count(producers);
         left > 0 && live < SWEEP_LIVE_PRODUCERS_MAX && forgotten < SWEEP_MESSAGES_MAX; left--) {
        const uint64_t count = sweep_next(call, place, producers);
        live += count == 0;
        forgotten += count;
    }
}

void stream_expire_producers(struct call *call, struct place *place, uint64_t work_max) {
    struct producers *producers = stream_at_place(place)->producers;
    if (producers->pass_left == 0 || producers->pass_left > producers_count(producers)) {
        producers->pass_left = producers_count(producers);
    }
    uint64_t work = 0;
    for (; producers->pass_left > 0 && work < work_max; producers->pass_left--) {
        const uint64_t count = sweep_next(call, place, producers);
        place->store->statistics.swept_producers++;
        place->store->statistics.expired_messages += count;
        work += 1 + count;
    }
    if (producers->pass_left == 0) {
        producers->pass_ms = call->now_ms + (int64_t)producers->numbers.duration_s * MS_PER_SECOND;
    }
}

/* The message of that producer and name, unless it is too old; or NULL. */
static const struct producer_message *recognise(struct call *call, struct place *place,
                                                const struct produced *produced) {
    const struct producers *producers = stream_at_place(place)->producers;
    const struct producer *producer = producers_find(producers, produced->producer);
    if (producer != NULL) {
        forget_old(call, place, producer);
        producer = producers_find(producers, produced->producer);
    }
    return producer == NULL ? NULL : producer_find(place->store, producer, produced->name);
}

/* ---- XADD ---- */

bool stream_parse_message(struct call *call, uint32_t *i, struct stream_message *message) {
    bool is_auto = span_is(call->args[*i], "idmpauto");
    uint32_t values = is_auto ? 1 : 2;
    if ((!is_auto && !span_is(call->args[*i], "idmp")) || *i + values >= call->args_count) {
        return false;
    }
    if (message->produced.producer.length != 0) {
        reply_error(call->reply, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
        return false;
    }
    message->produced.producer = call->args[*i + 1];
    message->produced.name = is_auto ? span_of("", 0) : call->args[*i + 2];
    *i += values;
    if (message->produced.producer.length == 0 || call->args[*i].length == 0) {
        reply_error_format(call->reply, "ERR syntax error, %s requires a non-empty %s ID",
                           is_auto ? "IDMPAUTO" : "IDMP",
                           message->produced.producer.length == 0 ? "producer" : "idempotent");
        return false;
    }
    return true;
}

static uint64_t rotate(uint64_t bits) {
    return bits << 1 | bits >> 63;
}

/* The name that IDMPAUTO gives a message: a digest of its fields in any order. It has the same
 * bytes as in redis-server 8.8, so a message is recognised after a move between the two. */
static void digest_fields(const struct call *call, uint32_t first_field, char *digest) {
    XXH128_hash_t sum = {0, 0};
    XXH128_hash_t parity = {0, 0};
    XXH3_state_t state;
    for (uint32_t i = first_field; i < call->args_count; i += 2) {
        char length[sizeof(uint64_t)];
        bytes_store_u64(length, call->args[i].length);
        XXH3_128bits_reset(&state);
        XXH3_128bits_update(&state, call->args[i].bytes, call->args[i].length);
        XXH3_128bits_update(&state, length, sizeof(length));
        XXH3_128bits_update(&state, call->args[i + 1].bytes, call->args[i + 1].length);
        XXH128_hash_t pair = XXH3_128bits_digest(&state);
        sum.low64 += pair.low64;
        sum.high64 += pair.high64;
        parity.low64 ^= pair.low64;
        parity.high64 ^= pair.high64;
    }
    bytes_store_u64(digest, sum.low64 ^ rotate(parity.high64));
    bytes_store_u64(digest + sizeof(uint64_t), sum.high64 ^ rotate(parity.low64));
}

/* Returns whether the producer exists or can be added. If not, replies with an error. */
static bool has_room(struct call *call, const struct stream_value *stream, struct span producer) {
    return producers_find(stream->producers, producer) != NULL ||
           stream_admits_name(call, producers_count(stream->producers),
                              "ERR the stream has too many producers");
}

/* A redis-server has decided already: it hands on a new message with its id, and a repeated one
 * with "*". */
bool stream_admit_message(struct call *call, struct place *place, struct stream_message *message,
                          uint32_t first_field) {
    const struct stream_value *stream = stream_at_place(place);
    bool is_repeated = call->is_of_primary && span_is(call->args[first_field - 1], "*");
    if (message->produced.name.length == 0) {
        digest_fields(call, first_field, message->digest);
        message->produced.name = span_of(message->digest, sizeof(message->digest));
    }
    const struct producer_message *known =
        stream == NULL ? NULL : recognise(call, place, &message->produced);
    if (call->is_of_primary ? !is_repeated : known == NULL) {
        return stream == NULL || has_room(call, stream, message->produced.producer);
    }
    stream_reply_id(call->reply, known == NULL ? STREAM_ID_MIN : known->id);
    if (stream != NULL) {
        struct producers_numbers numbers = numbers_of(call, stream);
        numbers.duplicates++;
        emit_numbers(call, place, &numbers);
    }
    return false;
}

void stream_remember(struct call *call, struct place *place, const struct produced *produced) {
    const struct stream_value *stream = stream_at_place(place);
    if (stream->producers == NULL) {
        struct producers_numbers numbers = numbers_of(call, stream);
        emit_numbers(call, place, &numbers);
    }
    struct buffer value = BUFFER_EMPTY;
    stream_effect_produced(&value, produced);
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_REMEMBER,
                               .field = produced->producer,
                               .value = buffer_span(&value)});
    buffer_free(&value);
}

/* ---- XCFGSET, XIDMPRECORD ---- */

/* The stream of argument 1. NULL: the reply is an error. */
static const struct stream_value *find_stream(struct call *call, struct place *place) {
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, place)) {
        return NULL;
    }
    if (place->cell == NULL) {
        reply_error(call->reply, "ERR no such key");
    }
    return stream_at_place(place);
}

struct setting {
    const char *word;
    const char *name;
    const char *unit;
    int64_t max;
    uint64_t *number;
    bool is_given;
};

/* Takes the value in argument i. False: the reply says what is wrong. */
static bool parse_setting(struct call *call, uint32_t i, struct setting *setting) {
    int64_t number;
    if (setting->is_given) {
        reply_error_format(call->reply, "ERR %s specified multiple times", setting->name);
        return false;
    }
    if (!call_integer(call, i, &number, NULL)) {
        return false;
    }
    if (number < 1 || number > setting->max) {
        reply_error_format(call->reply, "ERR %s must be between 1 and %lld %s", setting->name,
                           (long long)setting->max, setting->unit);
        return false;
    }
    *setting->number = (uint64_t)number;
    setting->is_given = true;
    return true;
}

static void xcfgset(struct call *call) {
    struct place place;
    const struct stream_value *stream = find_stream(call, &place);
    if (stream == NULL) {
        return;
    }
    if (call->args_count == 2) {
        reply_error(call->reply, "ERR At least one parameter must be specified");
        return;
    }
    struct producers_numbers numbers = numbers_of(call, stream);
    struct setting duration = {"idmp-duration",          "IDMP-DURATION",     "seconds",
                               PRODUCERS_DURATION_MAX_S, &numbers.duration_s, false};
    struct setting size = {"idmp-maxsize",         "IDMP-MAXSIZE",        "entries",
                           PRODUCERS_MESSAGES_MAX, &numbers.messages_max, false};
    for (uint32_t i = 2; i < call->args_count; i += 2) {
        struct setting *setting = span_is(call->args[i], size.word) ? &size : &duration;
        if (i + 1 == call->args_count || !span_is(call->args[i], setting->word)) {
            call_reply_syntax_error(call);
            return;
        }
        if (!parse_setting(call, i + 1, setting)) {
            return;
        }
    }
    emit_numbers(call, &place, &numbers);
    reply_ok(call->reply);
}

/* XIDMPRECORD records which entry a producer's message created, so XADD IDMP detects a repeat. If
 * the command comes from a primary, the entry need not exist: it may have been deleted since.
 * The command can add a producer, so it sweeps as XADD does. */
static void xidmprecord(struct call *call) {
    struct produced produced = {.producer = call->args[2], .name = call->args[3]};
    struct place place;
    const struct stream_value *stream = find_stream(call, &place);
    if (stream == NULL || !stream_argument_id(call, 4, 0, &produced.id)) {
        return;
    }
    if (produced.producer.length == 0 || produced.name.length == 0) {
        reply_error_format(call->reply, "ERR %s ID must be non-empty",
                           produced.producer.length == 0 ? "producer" : "idempotent");
        return;
    }
    if (!call->is_of_primary && !entries_has(&stream->entries, produced.id)) {
        reply_error(call->reply, "ERR No such message in stream");
        return;
    }
    if (stream->producers != NULL) {
        stream_sweep_producers(call, &place);
    }
    const struct producer_message *known = recognise(call, &place, &produced);
    bool is_same = known != NULL && stream_id_compare(known->id, produced.id) == 0;
    if (known != NULL && !is_same && !call->is_of_primary) {
        reply_error(call->reply,
                    "ERR IID already exists for this producer with a different stream ID");
    } else if (has_room(call, stream, produced.producer)) {
        if (!is_same) {
            stream_remember(call, &place, &produced);
        }
        reply_ok(call->reply);
    }
}

/* ---- rows ---- */

const struct command stream_idempotence_commands[] = {
    {
        .name = "xcfgset",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xcfgset,
        .group = "stream",
        .since = "8.6.0",
        .complexity = "O(1)",
        .summary = "Sets how many XADD IDMP message IDs a stream remembers, and for how long.",
        .syntax = "key [IDMP-DURATION idmp-duration(integer)] [IDMP-MAXSIZE idmp-maxsize(integer)]",
    },
    {
        .name = "xidmprecord",
        .arity = 5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = xidmprecord,
        .group = "stream",
        .since = "8.6.2",
        .complexity = "O(1)",
        .summary = "Associates an XADD IDMP message ID with an entry. Used by replication.",
        .syntax = "key pid iid stream-id",
    },
    {.name = NULL},
};
