/* Hash codec: the rows of value_codec.h that are hashes.
 *
 * A zipmap, which Redis 2.4 wrote:
 *
 *   OFFSET  SIZE  MEANING
 *   0       1     number of fields; 254: unknown
 *   1       ...   per field: length and bytes of the field, length of the value, a byte that says
 *                 how many bytes behind the value are unused, the value, the unused bytes
 *   last    1     0xFF
 *
 * where a length is one byte below 254, or 254 and 4 bytes, little endian.
 */
#ifndef TARN_STORE_HASH_CODEC_H
#define TARN_STORE_HASH_CODEC_H

#include "core/store/payload/value_codec.h"

/* struct type's `encode`. */
uint64_t hash_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                           struct buffer *payload);

/* struct type's encode_element, for RDB_TYPE_HASH. */
void hash_codec_encode_element(struct span field, struct span value, bool compresses,
                               struct buffer *payload);

/* One for each type byte; body is all behind it. */
enum value_decode_status hash_codec_decode_pack(struct store *store, struct span body,
                                                struct value_content *content);
enum value_decode_status hash_codec_decode_ziplist(struct store *store, struct span body,
                                                   struct value_content *content);
enum value_decode_status hash_codec_decode_zipmap(struct store *store, struct span body,
                                                  struct value_content *content);

#endif
