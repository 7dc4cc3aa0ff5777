#include "core/replication/link_compression.h"

#include "base/memory.h"
#include "core/replication/message.h"

#include <lz4.h>
#include <string.h>

#define WINDOW_BYTES (4 * LINK_BLOCK_BYTES)
#define COMPRESSED_BYTES_MAX LZ4_COMPRESSBOUND(LINK_BLOCK_BYTES)

/* Returns the place for the next uncompressed block, directly after its dictionary. The encoder
 * points into the window, so the window is allocated once. The encoder's output follows it. */
static char *next_block(struct link_compression *stream) {
    struct buffer *window = &stream->window;
    if (window->bytes == NULL) {
        buffer_reserve(window, WINDOW_BYTES + COMPRESSED_BYTES_MAX);
    }
    const bool is_full = window->length + LINK_BLOCK_BYTES > WINDOW_BYTES;
    if (is_full && stream->encoder != NULL) {
        window->length =
            (size_t)LZ4_saveDict(stream->encoder, window->bytes, (int)LINK_BLOCK_BYTES);
    } else if (is_full) {
        memmove(window->bytes, window->bytes + window->length - LINK_BLOCK_BYTES, LINK_BLOCK_BYTES);
        window->length = LINK_BLOCK_BYTES;
    }
    return window->bytes + window->length;
}

void link_compress(struct link_compression *stream, struct span bytes, uint64_t seed,
                   struct buffer *out) {
    if (stream->encoder == NULL) {
        stream->encoder = LZ4_initStream(memory_alloc(sizeof(LZ4_stream_t)), sizeof(LZ4_stream_t));
    }
    for (size_t done = 0; done < bytes.length; done += LINK_BLOCK_BYTES) {
        const size_t left = bytes.length - done;
        const size_t length = left < LINK_BLOCK_BYTES ? left : LINK_BLOCK_BYTES;
        const char *block = memcpy(next_block(stream), bytes.bytes + done, length);
        char *compressed = stream->window.bytes + WINDOW_BYTES;
        const int stored = LZ4_compress_fast_continue(stream->encoder, block, compressed,
                                                      (int)length, (int)COMPRESSED_BYTES_MAX, 1);
        ASSERT(stored > 0);
        buffer_commit(&stream->window, length);
        message_write(out, seed, MESSAGE_COMPRESSED, span_of(compressed, (size_t)stored));
    }
}

bool link_decompress(struct link_compression *stream, struct span block, struct buffer *out) {
    ASSERT(block.length <= MESSAGE_BODY_BYTES_MAX);
    char *place = next_block(stream);
    const int length =
        LZ4_decompress_safe_usingDict(block.bytes, place, (int)block.length, (int)LINK_BLOCK_BYTES,
                                      stream->window.bytes, (int)stream->window.length);
    if (length <= 0) {
        return false;
    }
    buffer_commit(&stream->window, (size_t)length);
    buffer_append(out, place, (size_t)length);
    return true;
}

void link_compression_free(struct link_compression *stream) {
    buffer_free(&stream->window);
    memory_free(stream->encoder);
}
