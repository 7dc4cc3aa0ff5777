/* Streams in RDB form. All numbers but the last three kinds are written as lengths are.
 *
 *   count of runs, then per run
 *     string           its first id, as two numbers of 8 bytes, big endian
 *     string           a list pack: see below
 *   numbers            entries; last id (2); from Redis 7.0 on: first id (2), largest deleted id
 *                      (2), entries added
 *   count of groups, then per group
 *     string, numbers  name; last id (2); from Redis 7.0 on: entries read, or -1
 *     count of pending ids, then per id
 *       id, 8 bytes, number          time and count of deliveries
 *     count of consumers, then per consumer
 *       string, 8 bytes              name, when seen; from Redis 7.2 on 8 bytes more: when active
 *       count of pending ids, then the ids
 *     from Redis 8.8 on: count of released ids, then the ids, in the order of their release
 *   from Redis 8.6 on
 *     numbers          IDMP-DURATION, IDMP-MAXSIZE
 *     count of producers, then per producer
 *       string, count of messages, then per message its name and the id of its entry (2 numbers)
 *     numbers          messages added, duplicates
 *
 * An id here is 16 bytes, as above; a time is in ms, little endian.
 *
 *   list pack  entries, deleted ones, count of fields, their names, 0; then per entry
 *              flags (1: deleted, 2: it has the fields of the run), ms and sequence since the run's
 *              id, [count of fields], [name,] value ..., how many elements the entry has
 *
 * Source: the answers of redis-server 7 and 8, and the public descriptions of the format.
 */
#ifndef TARN_STORE_STREAM_CODEC_H
#define TARN_STORE_STREAM_CODEC_H

#include "core/store/payload/value_codec.h"

/* Piece by piece: struct type's `encode`. As Redis 7.0 does, or 8.8 if stream_needs_8_8(). */
uint64_t stream_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload);

/* These begin to decode in steps: core/store/payload/decoding.h. */
void stream_codec_begin_5_0(struct decoding *decoding);
void stream_codec_begin_7_0(struct decoding *decoding);
void stream_codec_begin_7_2(struct decoding *decoding);
void stream_codec_begin_8_6(struct decoding *decoding);
void stream_codec_begin_8_8(struct decoding *decoding);

struct runs;
/* Returns the most bytes that the entries take in a payload, without visiting each. */
size_t stream_codec_entries_bytes_max(const struct runs *entries);

#endif
