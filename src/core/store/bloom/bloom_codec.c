#include "core/store/bloom/bloom_codec.h"

#include "base/bytes.h"
#include "core/store/bloom/bloom_value.h"
#include "core/store/payload/module_form.h"

/* Only a layer of one piece is compressed: a compressed string begins with its length. */
#define PIECE_BYTES ((uint64_t)64 * 1024)
/* The largest encoded size of the filter's header, or of a layer without its bits. */
#define NUMBERS_BYTES_MAX ((size_t)128)

#define LOAD_HEAD_BYTES ((size_t)30)
#define LOAD_LAYER_BYTES ((size_t)24)

static void append_valkey_head(const struct bloom_settings *settings, uint64_t layers_count,
                               struct buffer *payload) {
    module_append_id(payload, BLOOM_VALKEY_ID);
    module_append_unsigned(payload, layers_count);
    module_append_unsigned(payload, settings->expansion);
    module_append_double(payload, settings->error);
    module_append_double(payload, settings->tightening);
    module_append_unsigned(payload, (settings->flags & BLOOM_FIXED_SEED) == 0);
}

static void append_head(const struct bloom *bloom, struct buffer *payload) {
    if (bloom_is_valkey(&bloom->settings)) {
        append_valkey_head(&bloom->settings, bloom->layers_count, payload);
        return;
    }
    module_append_id(payload, BLOOM_REDIS_ID);
    module_append_unsigned(payload, bloom_items(bloom));
    module_append_unsigned(payload, bloom->layers_count);
    module_append_unsigned(payload, bloom->settings.flags);
    module_append_unsigned(payload, bloom->settings.expansion);
}

static bool is_last(const struct bloom *bloom, const struct bloom_layer *layer) {
    return layer == &bloom->layers[bloom->layers_count - 1];
}

/* Appends the numbers of a layer that stand before its string, or those behind it. */
static void append_numbers(const struct bloom *bloom, const struct bloom_layer *layer,
                           bool is_behind, struct buffer *payload) {
    const struct bloom_layout *layout = &layer->layout;
    if (bloom_is_valkey(&bloom->settings)) {
        if (is_behind == ((bloom->settings.flags & BLOOM_BITS_FIRST) != 0)) {
            module_append_unsigned(payload, layout->capacity);
            if (is_last(bloom, layer)) {
                module_append_unsigned(payload, layout->items);
            }
        }
    } else if (is_behind) {
        module_append_unsigned(payload, layout->items);
    } else {
        module_append_unsigned(payload, layout->capacity);
        module_append_double(payload, layout->error);
        module_append_unsigned(payload, layout->hashes);
        module_append_double(payload, layout->bits_per_item);
        module_append_unsigned(payload, layout->bits);
        module_append_unsigned(payload, layout->exponent);
    }
}

/* Appends one piece of a layer's bits. Returns the piece's length. */
static size_t append_bits(const struct bloom_layer *layer, uint64_t offset, struct buffer *out) {
    const uint64_t left = layer->layout.size_bytes - offset;
    const size_t length = left < PIECE_BYTES ? left : PIECE_BYTES;
    pages_read(&layer->pages, offset, buffer_reserve(out, length), length);
    buffer_commit(out, length);
    return length;
}

/* Appends a layer up to the end of its first piece. Returns the piece's length. */
static size_t begin_layer(const struct bloom *bloom, const struct bloom_layer *layer,
                          bool compresses, struct buffer *payload) {
    struct buffer start = BUFFER_EMPTY;
    if (bloom_is_valkey(&bloom->settings)) {
        char head[BLOOM_VALKEY_BITS_AT] = {1};
        bytes_store_u64(head + BLOOM_VALKEY_SIZE_AT, layer->layout.size_bytes);
        bytes_store_u32(head + BLOOM_VALKEY_HASHES_AT, layer->layout.hashes);
        memcpy(head + BLOOM_VALKEY_SEED_AT, bloom->settings.seed, BLOOM_SEED_BYTES);
        buffer_append(&start, head, sizeof(head));
    }
    const size_t length = append_bits(layer, 0, &start);
    append_numbers(bloom, layer, false, payload);
    if (length == layer->layout.size_bytes) {
        module_append_string(payload, buffer_span(&start), compresses);
    } else {
        module_append_string_head(payload, start.length + layer->layout.size_bytes - length);
        buffer_append_span(payload, buffer_span(&start));
    }
    buffer_free(&start);
    return length;
}

/* A position is an offset in all layers together. */
uint64_t bloom_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                            struct buffer *payload) {
    struct bloom *bloom = bloom_of(entry);
    uint64_t offset = position;
    const struct bloom_layer *layer = bloom_layer_at(bloom, &offset);
    if (position == 0) {
        append_head(bloom, payload);
    }
    const size_t length = offset == 0 ? begin_layer(bloom, layer, compresses, payload)
                                      : append_bits(layer, offset, payload);
    if (offset + length == layer->layout.size_bytes) {
        append_numbers(bloom, layer, true, payload);
        if (is_last(bloom, layer)) {
            module_append_end(payload);
            return 0;
        }
    }
    return position + length;
}

size_t bloom_codec_bytes_max(const struct entry *entry) {
    const struct bloom *bloom = bloom_of(entry);
    return bloom_growth_of(bloom).size_bytes + (1 + bloom->layers_count) * NUMBERS_BYTES_MAX;
}

bool bloom_codec_translate_load(struct span bytes, struct buffer *payload) {
    if (bytes.length < LOAD_HEAD_BYTES || bytes.bytes[0] != 1) {
        return false;
    }
    const struct bloom_settings settings = {
        .expansion = bytes_load_u32(bytes.bytes + 1),
        .error = bytes_load_double(bytes.bytes + 5),
        .tightening = bytes_load_double(bytes.bytes + 13),
        .flags = bytes.bytes[21] == 0 ? BLOOM_FIXED_SEED : 0,
    };
    uint64_t layers_left = bytes_load_u64(bytes.bytes + 22);
    append_valkey_head(&settings, layers_left, payload);
    size_t at = LOAD_HEAD_BYTES;
    for (; layers_left > 0 && bytes.length - at >= LOAD_LAYER_BYTES; layers_left--) {
        const struct span string =
            span_of(bytes.bytes + at + sizeof(uint64_t), bytes_load_u64(bytes.bytes + at));
        if (string.length > bytes.length - at - LOAD_LAYER_BYTES) {
            return false;
        }
        const char *items = string.bytes + string.length;
        module_append_unsigned(payload, bytes_load_u64(items + sizeof(uint64_t)));
        if (layers_left == 1) {
            module_append_unsigned(payload, bytes_load_u64(items));
        }
        module_append_string(payload, string, false);
        at += LOAD_LAYER_BYTES + string.length;
    }
    module_append_end(payload);
    return layers_left == 0 && at == bytes.length;
}
