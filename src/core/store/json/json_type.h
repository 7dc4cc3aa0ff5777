/* The row of JSON documents, and their payload. json_pieces.h describes their elements.
 *
 * The payload is the module value "ReJSON-RL" in version 3: one string with the document's text.
 */
#ifndef TARN_STORE_JSON_TYPE_H
#define TARN_STORE_JSON_TYPE_H

#include "core/store/payload/decoding.h"

#define JSON_MODULE_ID UINT64_C(0x45e25238df912c03)

extern const struct type json_type;

/* Decodes a body that begins with this id. The text is parsed in one step. */
void json_codec_begin(struct decoding *decoding);

#endif
