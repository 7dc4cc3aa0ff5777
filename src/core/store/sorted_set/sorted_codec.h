/* Sorted codec: the rows of value_codec.h that are sorted sets. */
#ifndef TARN_STORE_SORTED_CODEC_H
#define TARN_STORE_SORTED_CODEC_H

#include "core/store/payload/value_codec.h"

/* struct type's `encode`, and its encode_element for RDB_TYPE_SORTED_SET. */
uint64_t sorted_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload);
void sorted_codec_encode_element(struct span member, struct span score, bool compresses,
                                 struct buffer *payload);

/* One for each type byte; body is all behind it. */
enum value_decode_status sorted_codec_decode_ziplist(struct store *store, struct span body,
                                                     struct value_content *content);
enum value_decode_status sorted_codec_decode_pack(struct store *store, struct span body,
                                                  struct value_content *content);
/* These begin to decode in steps: core/store/payload/decoding.h. */
void sorted_codec_begin_texts(struct decoding *decoding);
void sorted_codec_begin_scores(struct decoding *decoding);

#endif
