/* JSON as CBOR (RFC 8949): the part of that format which Redis 8.8 writes.
 *
 * An item begins with a byte of three bits for its major type and five for its argument. From 24
 * to 27 these five bits say that the argument follows in 1, 2, 4 or 8 bytes, big endian. Lengths
 * are always definite. An array of numbers of one kind may be a tag on a string of bytes, little
 * endian (RFC 8746).
 */
#ifndef TARN_STORE_JSON_CBOR_H
#define TARN_STORE_JSON_CBOR_H

#include "core/store/payload/json_text.h"

/* Writes the document. Returns false unless the bytes are exactly one such item. */
bool json_cbor_translate(struct span cbor, struct json_text *text);

#endif
