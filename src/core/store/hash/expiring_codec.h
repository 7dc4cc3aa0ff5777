/* Expiring codec: the rows of value_codec.h that are hashes with fields that expire, as Redis 7.4
 * and later write them.
 *
 *   TYPE  BODY
 *   22    count, then per field: its expiry as a length, or 0; field; value
 *   23    string: a list pack of field, value and expiry, or 0
 *   24    8 bytes: a moment, little endian; then as 22, but that expiries are counted from the
 *         millisecond before it
 *   25    8 bytes; then as 23
 *
 * Only 24 is written, always with the same moment: so elements can be encoded one by one.
 */
#ifndef TARN_STORE_EXPIRING_CODEC_H
#define TARN_STORE_EXPIRING_CODEC_H

#include "core/store/payload/value_codec.h"

/* The moment 1: so expiries are counted from 0. */
#define EXPIRING_CODEC_FRONT SPAN_LITERAL("\1\0\0\0\0\0\0\0")

/* struct type's `encode` and encode_element. */
uint64_t expiring_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                               struct buffer *payload);
void expiring_codec_encode_element(struct span name, struct span stamped, bool compresses,
                                   struct buffer *payload);

/* One for each type byte; body is all behind it. */
enum value_decode_status expiring_codec_decode_pack(struct store *store, struct span body,
                                                    struct value_content *content);
enum value_decode_status expiring_codec_decode_late_pack(struct store *store, struct span body,
                                                         struct value_content *content);
/* These begin to decode in steps: core/store/payload/decoding.h. */
void expiring_codec_begin_absolute(struct decoding *decoding);
void expiring_codec_begin_relative(struct decoding *decoding);

#endif
