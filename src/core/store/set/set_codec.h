/* Set codec: the rows of value_codec.h that are sets. */
#ifndef TARN_STORE_SET_CODEC_H
#define TARN_STORE_SET_CODEC_H

#include "core/store/payload/value_codec.h"

/* struct type's `encode`, and its encode_element for RDB_TYPE_SET. */
uint64_t set_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                          struct buffer *payload);
void set_codec_encode_element(struct span member, struct span value, bool compresses,
                              struct buffer *payload);

/* One for each type byte; body is all behind it. */
enum value_decode_status set_codec_decode_integers(struct store *store, struct span body,
                                                   struct value_content *content);
enum value_decode_status set_codec_decode_pack(struct store *store, struct span body,
                                               struct value_content *content);
/* These begin to decode in steps: core/store/payload/decoding.h. */
void set_codec_begin_strings(struct decoding *decoding);

#endif
