/* Link compression: LZ4 over the byte stream of a replication link. The stream is split into
 * blocks, and each block is the body of one MESSAGE_COMPRESSED. A block may refer to the preceding
 * LINK_BLOCK_BYTES of the stream, so even a record batch with a single write compresses well.
 *
 * A zeroed struct is the start of a stream, and serves one end of it. Memory is allocated on first
 * use. One owner, one thread at a time.
 */
#ifndef TARN_REPLICATION_LINK_COMPRESSION_H
#define TARN_REPLICATION_LINK_COMPRESSION_H

#include "base/buffer.h"

/* The maximum uncompressed size of a block, which is also the size of LZ4's dictionary. */
#define LINK_BLOCK_BYTES ((size_t)64 * 1024)

struct link_compression {
    struct buffer window;        /* the latest uncompressed bytes */
    union LZ4_stream_u *encoder; /* NULL at the receiving end */
};

/* Appends messages that carry the bytes. The seed is that of the link's checksums. */
void link_compress(struct link_compression *stream, struct span bytes, uint64_t seed,
                   struct buffer *out);
/* Appends the content of the next block. Returns false if the block is invalid. */
bool link_decompress(struct link_compression *stream, struct span block, struct buffer *out);
void link_compression_free(struct link_compression *stream);

#endif
