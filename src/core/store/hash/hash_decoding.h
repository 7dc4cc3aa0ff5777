/* Hash decoding: the row of value_codec.h for hashes that come field by field. */
#ifndef TARN_STORE_HASH_DECODING_H
#define TARN_STORE_HASH_DECODING_H

#include "core/store/payload/decoding.h"

void hash_decoding_begin(struct decoding *decoding);

#endif
