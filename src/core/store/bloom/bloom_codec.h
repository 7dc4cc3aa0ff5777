/* Bloom codec: filters as values of modules (core/store/payload/module_form.h). A filter is written
 * in the form that it came in.
 *
 *   TYPE       ITEMS OF THE FILTER                    ITEMS OF EACH LAYER
 *   MBbloom--  items, layers, flags (from version 2), capacity, error, hashes, bits per item, bits
 *   0 to 4     expansion (from version 4)             and exponent (from version 1), string, items
 *   bloomfltr  layers, expansion, error, tightening,  capacity, items (only of the last layer),
 *   1          1 if the seed is random                string. Earlier code wrote the string first
 *
 * Redis' string has only the bits. Valkey's begins with 45 bytes, little endian: 1 (1 byte), size
 * of the bits (8), hashes (4), seed (32).
 *
 * bloom_codec.c writes, and bloom_decoding.c reads. One thread: the store's.
 */
#ifndef TARN_STORE_BLOOM_CODEC_H
#define TARN_STORE_BLOOM_CODEC_H

#include "core/store/payload/decoding.h"

/* The ids of the versions that are written. */
#define BLOOM_REDIS_ID UINT64_C(0x3016e5a289bef804)
#define BLOOM_VALKEY_ID UINT64_C(0x6e5a2899f96dac01)

/* Offsets in Valkey's string. */
enum {
    BLOOM_VALKEY_SIZE_AT = 1,
    BLOOM_VALKEY_HASHES_AT = 9,
    BLOOM_VALKEY_SEED_AT = 13,
    BLOOM_VALKEY_BITS_AT = 45,
};

/* `encode` and `encoded_bytes_max` of struct type. */
uint64_t bloom_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                            struct buffer *payload);
size_t bloom_codec_bytes_max(const struct entry *entry);

/* Begin to decode a body, which starts with the id. */
void bloom_codec_begin_redis(struct decoding *decoding);
void bloom_codec_begin_valkey(struct decoding *decoding);

/* Appends the argument of BF.LOAD as a payload, whose decoding checks the numbers. Returns false if
 * the argument lacks this structure, little endian: 1 (1 byte), expansion (4), error (8),
 * tightening (8), 1 if the seed is random (1), layers (8); then for each layer the length of its
 * string (8), the string, items (8), capacity (8). */
bool bloom_codec_translate_load(struct span bytes, struct buffer *payload);

#endif
