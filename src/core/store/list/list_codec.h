/* List codec: the rows of value_codec.h that are lists. */
#ifndef TARN_STORE_LIST_CODEC_H
#define TARN_STORE_LIST_CODEC_H

#include "core/store/payload/value_codec.h"

/* struct type's `encode`, `encoded_bytes_max`, and its encode_element for RDB_TYPE_LIST. */
uint64_t list_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                           struct buffer *payload);
size_t list_codec_bytes_max(const struct entry *entry);
void list_codec_encode_element(struct span name, struct span value, bool compresses,
                               struct buffer *payload);

/* One for each type byte; body is all behind it. */
enum value_decode_status list_codec_decode_ziplist(struct store *store, struct span body,
                                                   struct value_content *content);
/* These begin to decode in steps: core/store/payload/decoding.h. */
void list_codec_begin_strings(struct decoding *decoding);
void list_codec_begin_ziplists(struct decoding *decoding);
void list_codec_begin_nodes(struct decoding *decoding);

#endif
