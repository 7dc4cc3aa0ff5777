/* Bloom layout: the numbers that describe a filter, and how they follow from capacity and error.
 *
 * A filter is a list of layers, which Redis calls sub-filters. New items go to the last layer. A
 * full layer is followed by a larger one with a lower error rate (Almeida and others, "Scalable
 * Bloom Filters"). A filter has the form of Redis or of Valkey. The forms differ in sizes and
 * hashes, so neither can be converted to the other.
 *
 * The header has these numbers as bytes, little endian. Logs and images store it. For Redis' form
 * it equals the first chunk of Redis' BF.SCANDUMP.
 *
 *   SIZE     MEANING
 *   8        items in all layers
 *   4, 4, 4  number of layers, flags, expansion
 *   8, 8, 32 only with BLOOM_VALKEY: error rate, tightening, seed
 *   then for each layer:
 *   8, 8, 8  bytes, bits, items
 *   8, 8     error rate and bits per item, as doubles
 *   4, 8, 1  hashes, capacity, exponent
 *
 * No state, any thread.
 */
#ifndef TARN_STORE_BLOOM_LAYOUT_H
#define TARN_STORE_BLOOM_LAYOUT_H

#include "base/buffer.h"

#include <stdint.h>

#define BLOOM_SEED_BYTES 32
#define BLOOM_LAYER_HEADER_BYTES ((size_t)53)

/* Limits of any filter, whatever the options say. */
#define BLOOM_BYTES_MAX ((uint64_t)1 << 36)
#define BLOOM_CAPACITY_MAX ((uint64_t)1 << 48) /* of one layer */
#define BLOOM_LAYERS_MAX 4096
#define BLOOM_HASHES_MAX 2048

/* The limits of Redis. A higher error rate is lowered. Larger values of the others are refused. */
#define BLOOM_REDIS_ERROR_MAX 0.25
#define BLOOM_REDIS_CAPACITY_MAX (1 << 30)
#define BLOOM_REDIS_EXPANSION_MAX 32768

#define BLOOM_REDIS_TIGHTENING 0.5

/* Permanent. The first three have the values that Redis stores. */
enum bloom_flag {
    BLOOM_EXACT_SIZE = 1 << 0, /* sizes are not rounded up to a power of two */
    BLOOM_HASH_64 = 1 << 2,    /* otherwise the hashes have 32 bits */
    BLOOM_NONSCALING = 1 << 3,
    BLOOM_VALKEY = 1 << 16,
    BLOOM_FIXED_SEED = 1 << 17, /* Valkey marked the seed as its built-in one */
    BLOOM_BITS_FIRST = 1 << 18, /* came in the earlier order of Valkey's payloads */
};

struct bloom_settings {
    uint32_t flags;
    uint32_t expansion; /* capacity of a layer, divided by that of the layer before */
    /* Only Valkey's form stores these three. */
    double error;
    double tightening; /* error rate of a layer, divided by that of the layer before */
    char seed[BLOOM_SEED_BYTES];
};

/* The numbers of one layer. */
struct bloom_layout {
    uint64_t size_bytes;
    uint64_t bits;
    uint64_t items;
    uint64_t capacity;
    double error;         /* 0 in Valkey's form */
    double bits_per_item; /* likewise */
    uint32_t hashes;
    uint8_t exponent; /* if not 0, only the first 2^exponent bits are used */
};

static inline bool bloom_is_valkey(const struct bloom_settings *settings) {
    return (settings->flags & BLOOM_VALKEY) != 0;
}

static inline bool bloom_scales(const struct bloom_settings *settings) {
    return (settings->flags & BLOOM_NONSCALING) == 0;
}

static inline bool bloom_is_rate(double rate) {
    return rate > 0 && rate < 1;
}

/* ---- sizing ---- */

enum bloom_sizing {
    BLOOM_SIZED,
    BLOOM_FULL,      /* the filter does not scale */
    BLOOM_TOO_LARGE, /* in bytes */
    BLOOM_EXHAUSTED, /* the error rate would be 0, or the layers too many */
};

/* A filter without its bits: enough to compute the next layer. */
struct bloom_growth {
    const struct bloom_settings *settings;
    struct bloom_layout last; /* without layers: only the capacity of the first one */
    uint32_t layers_count;
    uint64_t size_bytes; /* of all layers */
    uint64_t capacity;   /* likewise */
};

/* Adds a layer, if all layers together stay within bytes_max. Otherwise nothing changes. The result
 * depends on the C library's logarithm, so the log stores it, and replicas do not compute it. */
enum bloom_sizing bloom_growth_step(struct bloom_growth *growth, uint64_t bytes_max);
/* Returns the error rate that the filter with this first layer was created with. */
double bloom_error_rate(const struct bloom_settings *settings, const struct bloom_layout *first);

/* ---- the header ---- */

struct bloom_header {
    struct bloom_settings settings;
    uint64_t items;
    uint32_t layers_count;
    /* Set by bloom_header_read(). */
    uint64_t size_bytes;
    const char *layers;
};

bool bloom_settings_are_valid(const struct bloom_settings *settings);
bool bloom_layout_is_valid(const struct bloom_layout *layout,
                           const struct bloom_settings *settings);

/* Appends the start of a header. One bloom_layout_append() for each layer must follow. */
void bloom_header_append(struct buffer *out, const struct bloom_header *header);
void bloom_layout_append(struct buffer *out, const struct bloom_layout *layout);
/* Reads bytes from outside. Returns false unless they are a whole header with valid numbers. */
bool bloom_header_read(struct span bytes, struct bloom_header *header);
/* Reads BLOOM_LAYER_HEADER_BYTES, and checks nothing. */
struct bloom_layout bloom_layout_read(const char *bytes);

#endif
