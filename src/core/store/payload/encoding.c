#include "core/store/payload/encoding.h"

#include "base/memory.h"
#include "base/paging.h"
#include "core/store/payload/value_codec.h"
#include "core/store/value.h"

/* Replaces ENCODING_PIECE_WORK for a compressed piece, whose bytes show less of its work. */
#define COMPRESSED_PIECE_WORK ((size_t)4096)
/* One step copies this much from a full block to a larger one. */
#define MOVED_BYTES ((size_t)1024 * 1024)
/* The payload's size is estimated from the memory of this many elements. */
#define SAMPLED_ELEMENTS 64
/* Most payloads are much smaller than that estimate, so the first block stays below the size at
 * which it could be paged. */
#define FIRST_BLOCK_BYTES_MAX (PAGING_BUFFER_BYTES_MIN / 4 * 3)

/* Sets the encoding's share of *memory_bytes. */
static void count(struct encoding *encoding, size_t size_bytes) {
    if (encoding->memory_bytes != NULL && size_bytes != encoding->counted_bytes) {
        atomic_fetch_add(encoding->memory_bytes, (uint64_t)size_bytes - encoding->counted_bytes);
    }
    encoding->counted_bytes = size_bytes;
}

/* Serializes pieces for one step. A single piece can be huge, so the buffer may be paged.
 *
 * All later writes wait until the payload is in the WAL. So the packs of a stream, which are
 * repetitive, are compressed once the payload has turned out to be large. */
static void add_pieces(struct encoding *encoding, const struct entry *entry) {
    struct paging paging = PAGING_OF_BUFFERS;
    const bool compresses = encoding->block != NULL && value_type_of(entry) == VALUE_STREAM;
    size_t work = 0;
    paging_begin(&paging);
    do {
        encoding->position =
            value_encode_piece(entry, encoding->position, compresses, &encoding->pieces);
        work += compresses ? COMPRESSED_PIECE_WORK : ENCODING_PIECE_WORK;
    } while (encoding->position != 0 && work + encoding->pieces.length < ENCODING_STEP_WORK);
    paging_end(&paging);
    encoding->has_all_pieces = encoding->position == 0;
}

/* Allocates the next block. Returns false if there is no memory. */
static bool add_block(struct encoding *encoding, const struct store *store,
                      const struct entry *entry) {
    const struct block *full = encoding->block;
    const size_t needed = (full == NULL ? 0 : full->length) + encoding->pieces.length;
    size_t estimate = value_memory_bytes(store, entry, SAMPLED_ELEMENTS);
    if (full == NULL && estimate > FIRST_BLOCK_BYTES_MAX) {
        estimate = FIRST_BLOCK_BYTES_MAX;
    }
    const size_t grown = needed + needed / 2;
    const size_t capacity = encoding->has_all_pieces ? needed : estimate > grown ? estimate : grown;
    count(encoding, encoding->counted_bytes + memory_class_bytes(sizeof(*full) + capacity));
    return paging_try_reserve_block(&encoding->larger, capacity);
}

/* Copies a bounded part of the full block to the larger one, which finally replaces it. */
static void move_part(struct encoding *encoding) {
    struct block *larger = encoding->larger;
    const size_t left = encoding->block == NULL ? 0 : encoding->block->length - larger->length;
    const size_t length = left < MOVED_BYTES ? left : MOVED_BYTES;
    if (length != 0) {
        memcpy(larger->bytes + larger->length, encoding->block->bytes + larger->length, length);
        larger->length += length;
    }
    if (length == left) {
        block_release(encoding->block);
        encoding->block = larger;
        encoding->larger = NULL;
        count(encoding, sizeof(*larger) + larger->capacity);
    }
}

/* Frees the unused end of the block, which would count toward the WAL's memory limits until it is
 * synced. A paged block is left alone, because it would be copied. */
static void trim_block(struct encoding *encoding) {
    const size_t size = memory_class_bytes(sizeof(struct block) + encoding->block->length);
    struct block *block =
        file_heap_find(encoding->block) == NULL ? memory_try_realloc(encoding->block, size) : NULL;
    if (block != NULL) {
        block->capacity = size - sizeof(*block);
        encoding->block = block;
        count(encoding, size);
    }
}

static bool is_done(const struct encoding *encoding) {
    return encoding->has_all_pieces && encoding->larger == NULL &&
           (encoding->block == NULL || encoding->pieces.length == 0);
}

enum encoding_status encoding_step(struct encoding *encoding, const struct store *store,
                                   const struct entry *entry) {
    struct buffer *pieces = &encoding->pieces;
    if (!encoding->has_all_pieces && pieces->length == 0) {
        add_pieces(encoding, entry);
    }
    if (is_done(encoding)) {
        return ENCODING_DONE;
    }
    const struct block *block = encoding->block;
    if (encoding->larger == NULL &&
        (block == NULL || block->capacity - block->length < pieces->length) &&
        !add_block(encoding, store, entry)) {
        return ENCODING_NO_MEMORY;
    }
    if (encoding->larger != NULL) {
        move_part(encoding);
    }
    if (encoding->larger != NULL) {
        return ENCODING_UNFINISHED;
    }
    memcpy(encoding->block->bytes + encoding->block->length, pieces->bytes, pieces->length);
    encoding->block->length += pieces->length;
    buffer_clear(pieces);
    if (!encoding->has_all_pieces) {
        return ENCODING_UNFINISHED;
    }
    trim_block(encoding);
    return ENCODING_DONE;
}

struct span encoding_payload(const struct encoding *encoding) {
    return encoding->block != NULL ? block_span(encoding->block) : buffer_span(&encoding->pieces);
}

void encoding_end(struct encoding *encoding) {
    buffer_free(&encoding->pieces);
    block_release(encoding->block);
    block_release(encoding->larger);
    count(encoding, 0);
    *encoding = (struct encoding){.memory_bytes = encoding->memory_bytes};
}
