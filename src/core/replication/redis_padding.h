/* Redis padding: keeps the offset of a redis-server equal to the position in the log.
 *
 * Sentinel promotes the replica with the highest offset. A Tarn replica reports its position in the
 * log. A redis-server reports how many bytes of commands it has read, and nothing can set that
 * number. So each frame must have the same size in the log and in the stream (redis_stream.h):
 *
 *   log      | header | effects         | padding note |
 *   stream   | commands                     | PING ... |
 *
 * 1. The writer of a frame adds a padding note, so that the content is at least as long as its
 *    commands. The note is in the frame itself: no replica can have the writes without the note.
 * 2. The stream follows the commands of a frame with PINGs, up to the frame's end.
 * 3. PING and GETACK between frames put the stream ahead of the log. The next frame is padded by
 *    that much more. A frame that was already on its way absorbs the lead with its header's bytes.
 *
 * A replica cannot pad its log. So the offsets of a redis-server below a Tarn replica are equal to
 * positions only while the primary pads the log, too.
 *
 * Any thread.
 */
#ifndef TARN_REPLICATION_REDIS_PADDING_H
#define TARN_REPLICATION_REDIS_PADDING_H

#include "core/oplog/batch.h"

/* The shortest PING. redis_padding_add_pings() can leave up to one byte less than this. */
#define REDIS_PADDING_PING_BYTES 14

/* Makes the batch at least as long as its commands plus `owed_bytes`. For oplog_set_padding(). */
void redis_padding_add_note(struct oplog_batch *batch, uint64_t owed_bytes);

/* Appends PING commands of at most `bytes` in total. From 31 bytes on the total is exact. */
void redis_padding_add_pings(struct buffer *out, uint64_t bytes);

#endif
