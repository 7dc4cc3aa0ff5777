#include "core/store/bloom/bloom_codec.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "core/store/bloom/bloom_value.h"
#include "core/store/payload/module_form.h"

/* Bytes that one read copies. A step has DECODING_STEP_WORK / DECODING_ELEMENT_WORK reads. */
#define READ_BYTES ((size_t)256)

/* The first versions of Redis' form that have these items. */
enum { VERSION_WITH_BITS = 1, VERSION_WITH_FLAGS = 2, VERSION_WITH_EXPANSION = 4 };

/* The state between steps, kept in decoding->own. */
struct progress {
    struct module_reader reader;
    unsigned version;
    uint64_t layers_left;
    struct span bits; /* of the last layer, not yet copied */
};

static uint32_t read_small(struct module_reader *reader, uint32_t max) {
    const uint64_t number = module_read_unsigned(reader);
    if (number > max) {
        reader->status = RDB_DAMAGED;
    }
    return (uint32_t)number;
}

/* ---- layers ---- */

static struct bloom_layout read_redis_layer(struct progress *progress,
                                            struct rdb_scratch *scratch) {
    struct module_reader *reader = &progress->reader;
    struct bloom_layout layout = {.capacity = module_read_unsigned(reader)};
    layout.error = module_read_double(reader);
    layout.hashes = read_small(reader, BLOOM_HASHES_MAX);
    layout.bits_per_item = module_read_double(reader);
    if (progress->version >= VERSION_WITH_BITS) {
        layout.bits = module_read_unsigned(reader);
        layout.exponent = (uint8_t)read_small(reader, UINT8_MAX);
    } else {
        const double bits = (double)layout.capacity * layout.bits_per_item;
        layout.bits = bits >= 1 && bits <= 8 * (double)BLOOM_BYTES_MAX ? (uint64_t)bits : 0;
    }
    progress->bits = module_read_string(reader, scratch);
    layout.size_bytes = progress->bits.length;
    layout.items = module_read_unsigned(reader);
    return layout;
}

/* The first layer gives the filter its seed. Returns an invalid layout if the string is bad. */
static struct bloom_layout read_valkey_layer(struct progress *progress, struct rdb_scratch *scratch,
                                             struct bloom *bloom) {
    struct module_reader *reader = &progress->reader;
    const bool has_bits_first = (bloom->settings.flags & BLOOM_BITS_FIRST) != 0;
    struct span string = has_bits_first ? module_read_string(reader, scratch) : span_of("", 0);
    struct bloom_layout layout = {.capacity = module_read_unsigned(reader)};
    layout.items = progress->layers_left == 1 ? module_read_unsigned(reader) : layout.capacity;
    string = has_bits_first ? string : module_read_string(reader, scratch);
    if (string.length < BLOOM_VALKEY_BITS_AT || string.bytes[0] != 1) {
        return layout;
    }
    const char *seed = string.bytes + BLOOM_VALKEY_SEED_AT;
    if (bloom->layers_count == 0) {
        memcpy(bloom->settings.seed, seed, BLOOM_SEED_BYTES);
    }
    progress->bits =
        span_of(string.bytes + BLOOM_VALKEY_BITS_AT, string.length - BLOOM_VALKEY_BITS_AT);
    if (bytes_load_u64(string.bytes + BLOOM_VALKEY_SIZE_AT) == progress->bits.length &&
        memcmp(bloom->settings.seed, seed, BLOOM_SEED_BYTES) == 0) {
        layout.size_bytes = progress->bits.length;
        layout.bits = 8 * layout.size_bytes;
        layout.hashes = bytes_load_u32(string.bytes + BLOOM_VALKEY_HASHES_AT);
    }
    return layout;
}

/* Adds the next layer without its bits, and asks for the reads that copy the bits. */
static enum value_decode_status begin_layer(struct decoding *decoding) {
    struct progress *progress = decoding->own;
    struct bloom *bloom = bloom_at(&decoding->builder.cell);
    const struct bloom_layout layout = bloom_is_valkey(&bloom->settings)
                                           ? read_valkey_layer(progress, decoding->scratches, bloom)
                                           : read_redis_layer(progress, decoding->scratches);
    if (--progress->layers_left == 0) {
        module_read_end(&progress->reader);
    }
    if (progress->reader.status != RDB_DONE || !bloom_takes_layer(bloom, &layout)) {
        return value_decode_failure(progress->reader.status);
    }
    bloom_add_layer(decoding->builder.store, &decoding->builder.cell, &layout);
    decoding->left = progress->reader.left;
    decoding->count += (layout.size_bytes + READ_BYTES - 1) / READ_BYTES;
    return VALUE_DECODED;
}

static enum value_decode_status read_next(struct decoding *decoding) {
    struct span *bits = &((struct progress *)decoding->own)->bits;
    if (bits->length == 0) {
        return begin_layer(decoding);
    }
    struct bloom *bloom = bloom_at(&decoding->builder.cell);
    struct pages *pages = &bloom->layers[bloom->layers_count - 1].pages;
    const size_t length = bits->length < READ_BYTES ? bits->length : READ_BYTES;
    pages_write(decoding->builder.store, pages, pages->size_bytes - bits->length,
                span_of(bits->bytes, length));
    *bits = span_of(bits->bytes + length, bits->length - length);
    return VALUE_DECODED;
}

/* ---- heads ---- */

static void begin(struct decoding *decoding, const struct progress *progress,
                  const struct bloom_settings *settings) {
    if (progress->reader.status != RDB_DONE || progress->layers_left == 0 ||
        !bloom_settings_are_valid(settings)) {
        decoding->status = VALUE_DAMAGED;
        return;
    }
    bloom_reset(decoding->builder.store, &decoding->builder.cell, settings);
    decoding->own = memory_copy(progress, sizeof(*progress));
    decoding->count = progress->layers_left;
    decoding->read = read_next;
}

void bloom_codec_begin_redis(struct decoding *decoding) {
    struct progress progress = {.reader = {.left = decoding->left}};
    struct module_reader *reader = &progress.reader;
    struct bloom_settings settings = {.expansion = 2};
    progress.version = module_read_version(reader);
    module_read_unsigned(reader); /* The sum of the layers' items. */
    progress.layers_left = read_small(reader, BLOOM_LAYERS_MAX);
    if (progress.version >= VERSION_WITH_FLAGS) {
        settings.flags = read_small(reader, BLOOM_VALKEY - 1);
    }
    if (progress.version >= VERSION_WITH_EXPANSION) {
        settings.expansion = read_small(reader, UINT32_MAX);
    }
    begin(decoding, &progress, &settings);
}

void bloom_codec_begin_valkey(struct decoding *decoding) {
    struct progress progress = {.reader = {.left = decoding->left}};
    struct module_reader *reader = &progress.reader;
    struct bloom_settings settings = {.flags = BLOOM_VALKEY};
    progress.version = module_read_version(reader);
    progress.layers_left = read_small(reader, BLOOM_LAYERS_MAX);
    settings.expansion = read_small(reader, UINT32_MAX);
    settings.error = module_read_double(reader);
    settings.tightening = module_read_double(reader);
    settings.flags |= module_read_unsigned(reader) == 1 ? 0 : BLOOM_FIXED_SEED;
    settings.flags |= settings.expansion == 0 ? BLOOM_NONSCALING : 0;
    settings.flags |= module_next_is(reader, MODULE_STRING) ? BLOOM_BITS_FIRST : 0;
    begin(decoding, &progress, &settings);
}
