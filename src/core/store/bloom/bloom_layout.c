#include "core/store/bloom/bloom_layout.h"

#include "base/bytes.h"

#include <float.h>
#include <math.h>

/* Redis computes with these rounded values, and stores the results. */
#define REDIS_LN2 0.693147180559945
#define REDIS_LN2_SQUARED 0.480453013918201

#define HEAD_BYTES ((size_t)20)
#define VALKEY_HEAD_BYTES (HEAD_BYTES + 2 * sizeof(double) + BLOOM_SEED_BYTES)

/* ---- sizing ---- */

static struct bloom_layout redis_layout(uint64_t capacity, double error, uint32_t flags) {
    struct bloom_layout layout = {
        .capacity = capacity, .error = error, .bits_per_item = -log(error) / REDIS_LN2_SQUARED};
    const double wanted = fmax(1, (double)capacity * layout.bits_per_item);
    uint64_t bits = (uint64_t)wanted;
    if ((flags & BLOOM_EXACT_SIZE) == 0) {
        layout.exponent = (uint8_t)(ilogb(wanted) + 1);
        bits = (uint64_t)1 << layout.exponent;
        layout.capacity += (uint64_t)(floor((double)bits - wanted) / layout.bits_per_item);
    }
    layout.bits = (bits + 63) / 64 * 64;
    layout.size_bytes = layout.bits / 8;
    layout.hashes = (uint32_t)ceil(REDIS_LN2 * layout.bits_per_item);
    return layout;
}

static struct bloom_layout valkey_layout(uint64_t capacity, double error) {
    const double size_bytes = ceil((double)capacity * log(error) / (-8 * M_LN2 * M_LN2));
    return (struct bloom_layout){
        .capacity = capacity,
        .size_bytes = (uint64_t)size_bytes,
        .bits = 8 * (uint64_t)size_bytes,
        .hashes = (uint32_t)fmax(1, round(8 * size_bytes / (double)capacity * M_LN2)),
    };
}

/* Returns the error rate of the next layer, or 0 if a double cannot hold the rate. */
static double next_error(const struct bloom_growth *growth) {
    const struct bloom_settings *settings = growth->settings;
    if (bloom_is_valkey(settings)) {
        const double error =
            settings->error * __builtin_powi(settings->tightening, (int)growth->layers_count);
        return error > DBL_MIN ? error : 0;
    }
    const double before = growth->layers_count == 0 ? settings->error : growth->last.error;
    return bloom_scales(settings) ? before * BLOOM_REDIS_TIGHTENING : before;
}

enum bloom_sizing bloom_growth_step(struct bloom_growth *growth, uint64_t bytes_max) {
    const struct bloom_settings *settings = growth->settings;
    const uint64_t factor = growth->layers_count == 0 ? 1 : settings->expansion;
    const double error = next_error(growth);
    if (factor == 0 || (growth->layers_count > 0 && !bloom_scales(settings))) {
        return BLOOM_FULL;
    }
    if (!bloom_is_rate(error) || growth->layers_count == BLOOM_LAYERS_MAX) {
        return BLOOM_EXHAUSTED;
    }
    if (growth->last.capacity > BLOOM_CAPACITY_MAX / factor) {
        return BLOOM_TOO_LARGE;
    }
    const uint64_t capacity = growth->last.capacity * factor;
    const struct bloom_layout next = bloom_is_valkey(settings)
                                         ? valkey_layout(capacity, error)
                                         : redis_layout(capacity, error, settings->flags);
    if (!bloom_layout_is_valid(&next, settings) ||
        growth->size_bytes + next.size_bytes > bytes_max) {
        return BLOOM_TOO_LARGE;
    }
    growth->last = next;
    growth->layers_count++;
    growth->size_bytes += next.size_bytes;
    growth->capacity += next.capacity;
    return BLOOM_SIZED;
}

double bloom_error_rate(const struct bloom_settings *settings, const struct bloom_layout *first) {
    if (bloom_is_valkey(settings)) {
        return settings->error;
    }
    return bloom_scales(settings) ? first->error / BLOOM_REDIS_TIGHTENING : first->error;
}

/* ---- checks ---- */

bool bloom_settings_are_valid(const struct bloom_settings *settings) {
    const uint32_t of_redis = BLOOM_NONSCALING | BLOOM_EXACT_SIZE | BLOOM_HASH_64;
    const uint32_t of_valkey =
        BLOOM_NONSCALING | BLOOM_VALKEY | BLOOM_FIXED_SEED | BLOOM_BITS_FIRST;
    if (!bloom_is_valkey(settings)) {
        return (settings->flags & ~of_redis) == 0;
    }
    return (settings->flags & ~of_valkey) == 0 && bloom_is_rate(settings->error) &&
           bloom_is_rate(settings->tightening) &&
           bloom_scales(settings) == (settings->expansion != 0);
}

bool bloom_layout_is_valid(const struct bloom_layout *layout,
                           const struct bloom_settings *settings) {
    if (layout->size_bytes == 0 || layout->size_bytes > BLOOM_BYTES_MAX || layout->capacity == 0 ||
        layout->capacity > BLOOM_CAPACITY_MAX || layout->items > layout->capacity ||
        layout->hashes == 0 || layout->hashes > BLOOM_HASHES_MAX || layout->exponent >= 64) {
        return false;
    }
    const uint64_t room = 8 * layout->size_bytes;
    if (bloom_is_valkey(settings)) {
        return layout->bits == room && layout->exponent == 0 && layout->error == 0 &&
               layout->bits_per_item == 0;
    }
    /* Early versions of RedisBloom left `bits` 0 beside an exponent, or did not round `bits`. */
    return (layout->bits != 0 || layout->exponent != 0) && layout->bits <= room &&
           (uint64_t)1 << layout->exponent <= room && bloom_is_rate(layout->error) &&
           layout->hashes == ceil(REDIS_LN2 * layout->bits_per_item);
}

/* ---- the header ---- */

void bloom_header_append(struct buffer *out, const struct bloom_header *header) {
    const struct bloom_settings *settings = &header->settings;
    char *bytes = buffer_reserve(out, VALKEY_HEAD_BYTES);
    bytes_store_u64(bytes, header->items);
    bytes_store_u32(bytes + 8, header->layers_count);
    bytes_store_u32(bytes + 12, settings->flags);
    bytes_store_u32(bytes + 16, settings->expansion);
    bytes_store_double(bytes + 20, settings->error);
    bytes_store_double(bytes + 28, settings->tightening);
    memcpy(bytes + 36, settings->seed, BLOOM_SEED_BYTES);
    buffer_commit(out, bloom_is_valkey(settings) ? VALKEY_HEAD_BYTES : HEAD_BYTES);
}

void bloom_layout_append(struct buffer *out, const struct bloom_layout *layout) {
    char *bytes = buffer_reserve(out, BLOOM_LAYER_HEADER_BYTES);
    bytes_store_u64(bytes, layout->size_bytes);
    bytes_store_u64(bytes + 8, layout->bits);
    bytes_store_u64(bytes + 16, layout->items);
    bytes_store_double(bytes + 24, layout->error);
    bytes_store_double(bytes + 32, layout->bits_per_item);
    bytes_store_u32(bytes + 40, layout->hashes);
    bytes_store_u64(bytes + 44, layout->capacity);
    bytes[52] = (char)layout->exponent;
    buffer_commit(out, BLOOM_LAYER_HEADER_BYTES);
}

struct bloom_layout bloom_layout_read(const char *bytes) {
    struct bloom_layout layout = {
        .size_bytes = bytes_load_u64(bytes),
        .bits = bytes_load_u64(bytes + 8),
        .items = bytes_load_u64(bytes + 16),
        .hashes = bytes_load_u32(bytes + 40),
        .capacity = bytes_load_u64(bytes + 44),
        .exponent = (uint8_t)bytes[52],
    };
    layout.error = bytes_load_double(bytes + 24);
    layout.bits_per_item = bytes_load_double(bytes + 32);
    return layout;
}

/* Checks the header's layers, and sums their sizes. */
static bool read_layers(struct bloom_header *header) {
    uint64_t items = 0;
    for (uint32_t i = 0; i < header->layers_count; i++) {
        const struct bloom_layout layout =
            bloom_layout_read(header->layers + i * BLOOM_LAYER_HEADER_BYTES);
        /* Valkey's payload has a count of items only for the last layer. */
        const bool must_be_full =
            bloom_is_valkey(&header->settings) && i + 1 < header->layers_count;
        if (!bloom_layout_is_valid(&layout, &header->settings) ||
            (must_be_full && layout.items != layout.capacity)) {
            return false;
        }
        items += layout.items;
        header->size_bytes += layout.size_bytes;
    }
    return items == header->items && header->size_bytes <= BLOOM_BYTES_MAX;
}

bool bloom_header_read(struct span bytes, struct bloom_header *header) {
    if (bytes.length < HEAD_BYTES) {
        return false;
    }
    *header = (struct bloom_header){
        .items = bytes_load_u64(bytes.bytes),
        .layers_count = bytes_load_u32(bytes.bytes + 8),
        .settings = {.flags = bytes_load_u32(bytes.bytes + 12),
                     .expansion = bytes_load_u32(bytes.bytes + 16)},
    };
    struct bloom_settings *settings = &header->settings;
    const size_t head_bytes = bloom_is_valkey(settings) ? VALKEY_HEAD_BYTES : HEAD_BYTES;
    if (header->layers_count == 0 || header->layers_count > BLOOM_LAYERS_MAX ||
        bytes.length != head_bytes + header->layers_count * BLOOM_LAYER_HEADER_BYTES) {
        return false;
    }
    if (bloom_is_valkey(settings)) {
        settings->error = bytes_load_double(bytes.bytes + 20);
        settings->tightening = bytes_load_double(bytes.bytes + 28);
        memcpy(settings->seed, bytes.bytes + 36, BLOOM_SEED_BYTES);
    }
    header->layers = bytes.bytes + head_bytes;
    return bloom_settings_are_valid(settings) && read_layers(header);
}
