#include "core/undo/old_value.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "base/paging.h"
#include "core/store/slot_memory.h"

#define SAMPLED_ELEMENTS 1024
#define UNPAGED_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* A payload from this size on gets a block, which the log takes without a copy. */
#define PIECE_BYTES BLOCK_BYTES_MIN

static bool is_string(const struct old_value *value) {
    return value_type_of(value->past) == VALUE_STRING;
}

static struct span payload_of(const struct old_value *value) {
    return value->block != NULL ? block_span(value->block) : buffer_span(&value->piece);
}

size_t old_value_payload_bytes_max(const struct store *store, size_t value_bytes) {
    const bool is_short = store->options->maxmemory != 0 && value_bytes > UNPAGED_BYTES_MAX &&
                          value_bytes > paging_free_bytes();
    return is_short ? UNPAGED_BYTES_MAX : value_bytes;
}

/* Whether this many more bytes would evict no key. */
static bool fits_maxmemory(const struct store *store, size_t bytes) {
    struct memory_totals totals;
    memory_totals_read(&totals);
    return totals.allocated + bytes <= (size_t)store->options->maxmemory + totals.own;
}

/* Allocates the block for a collection's payload. Returns NULL if there is no memory or disk
 * space. */
static struct block *payload_block_new(const struct old_value *value, const struct store *store) {
    const size_t value_bytes = value_memory_bytes(store, value->past, SAMPLED_ELEMENTS);
    const size_t unpaged_bytes = old_value_payload_bytes_max(store, value_bytes);
    struct paging paging = PAGING_OF_BUFFERS;
    paging.budget_bytes = unpaged_bytes < value_bytes ? unpaged_bytes : 0;
    paging_begin(&paging);
    struct block *block = block_try_new(value->size_bytes);
    paging_end(&paging);
    if (paging.error != 0 && !fits_maxmemory(store, value_bytes)) {
        block_release(block);
        return NULL;
    }
    return block;
}

/* Starts to fill the block, which is NULL if there was no memory for it. */
static void begin_copy(struct old_value *value, struct block *block) {
    ASSERT(value->block == NULL);
    value->block = block;
    value->stage = block == NULL ? OLD_VALUE_NO_MEMORY : OLD_VALUE_COPIES;
}

void old_value_begin(struct old_value *value, const struct entry *past) {
    value->past = past;
    value->position = 0;
    value->size_bytes = 0;
    value->content = VALUE_CONTENT_EMPTY;
    value->stage = is_string(value) ? OLD_VALUE_READY : OLD_VALUE_MEASURES;
    if (entry_kind(past) == ENTRY_BLOCK) {
        const size_t length = entry_block(past)->length;
        begin_copy(value, headroom_has_pages(length) ? block_try_new(length) : NULL);
    }
}

/* Makes value->piece the next bytes of the payload. True: they are the last ones. */
static bool encode_piece(struct old_value *value) {
    buffer_clear(&value->piece);
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    do {
        value->position = value_encode_piece(value->past, value->position, false, &value->piece);
    } while (value->position != 0 && value->piece.length < PIECE_BYTES);
    paging_end(&paging);
    return value->position == 0;
}

/* We have encoded the payload ourselves, so only memory can be lacking. */
static void end_decoding(struct old_value *value, enum value_decode_status status) {
    ASSERT(status == VALUE_DECODED || status == VALUE_NO_MEMORY);
    value->stage = status == VALUE_DECODED ? OLD_VALUE_READY : OLD_VALUE_NO_MEMORY;
}

/* Starts to build the value in the live store, if it fits beside the key's current value. */
static void begin_decoding(struct old_value *value, struct store *store) {
    if (value->block != NULL &&
        !headroom_has_pages(value_memory_bytes(store, value->past, SAMPLED_ELEMENTS))) {
        end_decoding(value, VALUE_NO_MEMORY);
    } else if (value_decode_begin(store, payload_of(value), &value->decoding)) {
        value->stage = OLD_VALUE_DECODES;
    } else {
        end_decoding(value, value_decode(store, payload_of(value), &value->content));
    }
}

/* The next three do a piece of their stage, and answer the work that it took. */

static size_t measure(struct old_value *value, struct store *store) {
    const bool is_last = encode_piece(value);
    value->size_bytes += value->piece.length;
    if (is_last && value->size_bytes == value->piece.length) {
        begin_decoding(value, store);
    } else if (is_last) {
        begin_copy(value, payload_block_new(value, store));
    }
    return 2 * value->piece.length;
}

static size_t copy(struct old_value *value, struct store *store) {
    struct block *block = value->block;
    struct span piece;
    bool is_last;
    if (is_string(value)) {
        const struct block *whole = entry_block(value->past);
        const size_t left = whole->length - block->length;
        is_last = left <= PIECE_BYTES;
        piece = span_of(whole->bytes + block->length, is_last ? left : PIECE_BYTES);
    } else {
        is_last = encode_piece(value);
        piece = buffer_span(&value->piece);
    }
    ASSERT(piece.length <= block->capacity - block->length);
    memcpy(block->bytes + block->length, piece.bytes, piece.length);
    block->length += piece.length;
    if (is_last && is_string(value)) {
        value->stage = OLD_VALUE_READY;
    } else if (is_last) {
        begin_decoding(value, store);
    }
    return piece.length;
}

static size_t decode(struct old_value *value) {
    const size_t before = value->decoding.left.length;
    if (!decoding_step(&value->decoding)) {
        return DECODING_STEP_WORK;
    }
    end_decoding(value, decoding_finish(&value->decoding, &value->content));
    return 2 * before;
}

void old_value_step(struct old_value *value, const struct place *live, int64_t *work_left) {
    store_charge(live->store, live->slot);
    while (value->stage < OLD_VALUE_READY) {
        const size_t work = value->stage == OLD_VALUE_MEASURES ? measure(value, live->store)
                            : value->stage == OLD_VALUE_COPIES ? copy(value, live->store)
                                                               : decode(value);
        *work_left -= (int64_t)work;
        if (*work_left <= 0) {
            return;
        }
    }
}

/* Subscribers get the events of a RESTORE with REPLACE. */
void old_value_put(struct old_value *value, struct call *call, struct place *live) {
    ASSERT(value->stage == OLD_VALUE_READY);
    char digits[NUMBER_TEXT_BYTES_MAX];
    struct effect effect = {
        .event = EVENT_RESTORE_ID, .block = value->block, .expiry_ms = entry_expiry(value->past)};
    if (is_string(value)) {
        effect.kind = EFFECT_VALUE_PUT;
        effect.value =
            value->block != NULL ? block_span(value->block) : value_string(value->past, digits);
        effect.is_raw = entry_has(value->past, ENTRY_FLAG_RAW);
    } else {
        effect.kind = EFFECT_VALUE_RESTORE;
        effect.value = payload_of(value);
        effect.content = &value->content;
        effect.number = VALUE_ACCESS_NEW;
    }
    call_notify(call, EVENT_NEW_ID, live->key);
    call_emit(call, live, &effect);
}

void old_value_end(struct old_value *value, const struct place *live) {
    if (!is_string(value)) {
        store_charge(live->store, live->slot);
        if (value->stage == OLD_VALUE_DECODES) {
            decoding_drop(&value->decoding);
        }
        value_content_free(live->store, &value->content);
    }
    block_release(value->block);
    value->block = NULL;
}

void old_value_free(struct old_value *value) {
    buffer_free(&value->piece);
}
