/* Payload translation: rewrites values in forms of later servers into the oldest form that can hold
 * them, so that earlier versions of Tarn read the log (core/store/features.h).
 *
 *   FROM                       BODY                                              TO
 *   22 of Valkey 9, a hash     count, then per field: field, value, 8 bytes:     24
 *                              its expiry in ms, little endian, or -1
 *   22 of Dragonfly, a hash    the same                                          24
 *   31 of Dragonfly, a hash    count, then per field three strings: field,       24
 *                              value, and its expiry in seconds since
 *                              2023-02-01 UTC, or -1
 *   30 of Dragonfly, JSON      string: the text                                  7
 *   26 and 27, streams of      core/store/stream/stream_codec.h                  21
 *   Redis 8.6 and 8.8
 *
 * A stream with producers or released ids keeps its form.
 *
 * Source: the answers of redis-server 8.6 and 8.8 and of valkey-server 9.0 and 9.1 to DUMP,
 * and Dragonfly's rdb_save.cc.
 */
#ifndef TARN_STORE_PAYLOAD_TRANSLATION_H
#define TARN_STORE_PAYLOAD_TRANSLATION_H

#include "core/store/payload/value_codec.h"

/* Appends the payload for a body, which may be hostile. DONE, DAMAGED or NO_MEMORY. */
enum rdb_status translate_valkey_hash(struct span body, struct buffer *payload);
enum rdb_status translate_dragonfly_hash(struct span body, struct buffer *payload);
enum rdb_status translate_dragonfly_json(struct span body, struct buffer *payload);
enum rdb_status translate_stream_8_6(struct span body, struct buffer *payload);
enum rdb_status translate_stream_8_8(struct span body, struct buffer *payload);

/* The other direction, for data that is sent to a Valkey: as value_encode_piece(), but hashes whose
 * fields expire get the form that Valkey reads. Valkey has no producers and no released ids. A
 * stream with them is one piece: without the former, and the latter go to the consumer without a
 * name, where XCLAIM and XAUTOCLAIM find them. */
uint64_t valkey_encode_piece(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload);
/* Whether that differs from value_encode_piece(). */
bool valkey_has_other_form(const struct entry *entry);
/* A field of such a hash: struct type's encode_element. */
void valkey_hash_encode_element(struct span name, struct span stamped, bool compresses,
                                struct buffer *payload);

#endif
