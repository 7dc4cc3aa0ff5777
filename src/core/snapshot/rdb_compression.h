/* RDB compression: writes the strings of an RDB file, and stops compressing those that gain little.
 *
 * An RDB file compresses each string separately, so most short strings do not shrink, even text.
 * Strings of similar length form a class. While a class saves less than 1/32 of its bytes, only a
 * sample of its strings is compressed. Each sample that shrinks pays for further attempts, so a
 * minority of compressible strings keeps compression on.
 *
 * A zeroed struct compresses everything. The output depends only on the sequence of strings.
 */
#ifndef TARN_SNAPSHOT_RDB_COMPRESSION_H
#define TARN_SNAPSHOT_RDB_COMPRESSION_H

#include "base/buffer.h"

#include <stdint.h>

/* A class for each power of two. Strings of 4 KiB or more are always tried: LZF passes over
 * incompressible ones quickly, and one missed string could cost much space. */
#define RDB_COMPRESSION_CLASSES 12

struct rdb_compression_class {
    int32_t debt_bytes; /* input of the compressor that no savings have paid for */
    uint32_t skipped;   /* strings since the last attempt */
};

struct rdb_compression {
    struct rdb_compression_class classes[RDB_COMPRESSION_CLASSES];
};

/* Like rdb_string_append(). */
void rdb_compression_append(struct rdb_compression *compression, struct buffer *target,
                            struct span string, bool compresses);

#endif
