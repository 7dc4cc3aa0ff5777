/* A filter in chunks. The first chunk is the header, with iterator 1. The iterator of each other
 * chunk is 1 plus the offset at which the chunk ends. No chunk spans two layers.
 */
#include "core/commands/bloom/bloom.h"

#include "base/bytes.h"
#include "core/commands/arguments.h"
#include "core/commands/bloom/bloom_request.h"
#include "core/commands/string/string.h"
#include "core/store/bloom/bloom_codec.h"
#include "core/store/bloom/bloom_type.h"
#include "core/store/slot_memory.h"

#define HEADER_ITERATOR 1
#define CHUNK_BYTES_MAX ((uint64_t)16 * 1024 * 1024)
#define BAD_DATA "ERR received bad data"

/* ---- BF.SCANDUMP ---- */

static void reply_chunk(struct reply *reply, int64_t iterator, struct span bytes) {
    reply_array(reply, 2);
    reply_integer(reply, iterator);
    reply_bulk(reply, bytes);
}

static void reply_bits(struct call *call, struct bloom *bloom, int64_t iterator) {
    uint64_t offset = (uint64_t)iterator - 1;
    const struct bloom_layer *layer = bloom_layer_at(bloom, &offset);
    if (layer == NULL) {
        reply_chunk(call->reply, 0, span_of("", 0));
        return;
    }
    const uint64_t left = layer->layout.size_bytes - offset;
    const size_t length = left < CHUNK_BYTES_MAX ? left : CHUNK_BYTES_MAX;
    struct block *block = block_try_new(length);
    if (block == NULL) {
        string_reply_no_memory(call);
        return;
    }
    pages_read(&layer->pages, offset, block->bytes, length);
    block->length = length;
    reply_array(call->reply, 2);
    reply_integer(call->reply, iterator + (int64_t)length);
    reply_bulk_block(call->reply, block, 0, length);
    call->reply->private_bytes += length;
    block_release(block);
}

static void bf_scandump(struct call *call) {
    struct bloom *bloom = bloom_read_existing(call);
    int64_t iterator;
    if (bloom == NULL || !call_integer(call, 2, &iterator, "Second argument must be numeric")) {
        return;
    }
    if (iterator != 0) {
        reply_bits(call, bloom, iterator);
        return;
    }
    struct buffer header = BUFFER_EMPTY;
    bloom_append_header(bloom, &header);
    reply_chunk(call->reply, HEADER_ITERATOR, buffer_span(&header));
    buffer_free(&header);
}

/* ---- BF.LOADCHUNK ---- */

/* Checks the size of a filter from outside. Returns false after an error reply. */
static bool admit(struct call *call, uint64_t size_bytes) {
    const bool fits = size_bytes <= bloom_bytes_max(call);
    if (!fits) {
        bloom_reply_refusal(call, "ERR could not create filter", BLOOM_TOO_LARGE);
    }
    return fits;
}

static void load_header(struct call *call, struct place *place, struct span chunk) {
    struct bloom_header header;
    if (!bloom_header_read(chunk, &header)) {
        reply_error(call->reply, BAD_DATA);
    } else if (admit(call, header.size_bytes)) {
        arguments_notify_new(call, place);
        call_emit(call, place,
                  &(struct effect){
                      .kind = EFFECT_BLOOM_ELEMENT, .field = chunk, .value = span_of("", 0)});
        reply_ok(call->reply);
    }
}

static void load_bits(struct call *call, struct place *place, int64_t iterator, struct span chunk) {
    struct bloom *bloom = bloom_at(place->cell);
    uint64_t offset = (uint64_t)iterator - chunk.length - 1;
    char name[BLOOM_OFFSET_BYTES];
    bytes_store_u64(name, offset);
    const struct effect effect = {
        .kind = EFFECT_BLOOM_ELEMENT, .field = span_of(name, sizeof(name)), .value = chunk};
    if (iterator <= 0 || (uint64_t)iterator < chunk.length) {
        reply_error(call->reply, BAD_DATA);
    } else if (bloom_layer_at(bloom, &offset) == NULL) {
        reply_error(call->reply, "ERR invalid offset - no link found");
    } else if (!bloom_takes_bits(bloom, effect.field, chunk)) {
        reply_error(call->reply, "ERR invalid chunk - Too big for current filter");
    } else {
        call_emit(call, place, &effect);
        reply_ok(call->reply);
    }
}

static void bf_loadchunk(struct call *call) {
    int64_t iterator;
    struct place place;
    if (!call_integer(call, 2, &iterator, "ERR Second argument must be numeric") ||
        !call_write_typed(call, call->args[1], VALUE_BLOOM, &place)) {
        return;
    }
    if (place.cell != NULL) {
        load_bits(call, &place, iterator, call->args[3]);
    } else if (iterator == HEADER_ITERATOR) {
        load_header(call, &place, call->args[3]);
    } else {
        reply_error(call->reply, BLOOM_NOT_FOUND);
    }
}

/* ---- BF.LOAD ---- */

/* The log gets the filter as the payload of a RESTORE, which a Valkey replica understands. */
static void bf_load(struct call *call) {
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_BLOOM, &place)) {
        return;
    }
    if (place.cell != NULL) {
        reply_error(call->reply, "BUSYKEY Target key name already exists.");
        return;
    }
    if (!admit(call, call->args[2].length)) {
        return;
    }
    struct buffer payload = BUFFER_EMPTY;
    struct value_content content;
    store_charge(place.store, place.slot);
    if (bloom_codec_translate_load(call->args[2], &payload) &&
        value_decode(place.store, buffer_span(&payload), &content) == VALUE_DECODED) {
        arguments_notify_new(call, &place);
        call_emit(call, &place,
                  &(struct effect){.kind = EFFECT_VALUE_RESTORE,
                                   .event = EVENT_BLOOM_RESERVE_ID,
                                   .value = buffer_span(&payload),
                                   .content = &content,
                                   .number = VALUE_ACCESS_NEW,
                                   .expiry_ms = ENTRY_NO_EXPIRY});
        reply_ok(call->reply);
    } else {
        reply_error(call->reply, "ERR bloom object decoding failed");
    }
    buffer_free(&payload);
}

/* ---- rows ---- */

const struct command bloom_transfer_commands[] = {
    {
        .name = "bf.load",
        .arity = 3,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .run = bf_load,
        .since = "8.0.0",
        .complexity = "O(N) where N is the size of the filter.",
        .summary = "Creates a Bloom filter from the serialized form used in Valkey's AOF.",
        .syntax = "key data",
    },
    {
        .name = "bf.loadchunk",
        .arity = 4,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .run = bf_loadchunk,
        .since = "8.0.0",
        .complexity = "O(N) where N is the size of the chunk.",
        .summary = "Restores one chunk of a Bloom filter that BF.SCANDUMP returned.",
        .syntax = "key iterator data",
    },
    {
        .name = "bf.scandump",
        .arity = 3,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .run = bf_scandump,
        .since = "8.0.0",
        .complexity = "O(N) where N is the size of the chunk.",
        .summary = "Returns the next chunk of a Bloom filter, for BF.LOADCHUNK.",
        .syntax = "key iterator",
    },
    {.name = NULL},
};
