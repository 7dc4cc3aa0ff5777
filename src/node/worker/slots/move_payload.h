/* Move payloads: the pieces in which the data of a batch of slots travels from the source of a move
 * to its target (core/moves/move_source.h). The first byte is the kind. Numbers are little endian.
 *
 *   KIND  NAME       BEHIND THE FIRST BYTE
 *   1     empty      the memory that the batch takes (8 bytes). The target deletes its keys of the
 *                    batch's slots
 *   2     image      a chunk of core/store/image/image.h
 *   3     effects    entries of core/commands/effect_codec.h, each on a key of the batch
 *   4     digest     a seed (8 bytes), then slots (2 bytes each) whose digests are due here
 *   5     libraries  entries of the kind library_put: all libraries of the source
 *   6     anchor     as "empty", for a batch that carries the whole databases. Their keys are
 *                    stored under all slots, so the digests of all slots will be due
 *   7     catalog    the serialized form of core/store/index_catalog.h
 *
 * The numbers are permanent.
 */
#ifndef TARN_WORKER_MOVE_PAYLOAD_H
#define TARN_WORKER_MOVE_PAYLOAD_H

#include "base/buffer.h"
#include "base/bytes.h"

enum move_payload_kind {
    MOVE_PAYLOAD_EMPTY = 1,
    MOVE_PAYLOAD_IMAGE = 2,
    MOVE_PAYLOAD_EFFECTS = 3,
    MOVE_PAYLOAD_DIGEST = 4,
    MOVE_PAYLOAD_LIBRARIES = 5,
    MOVE_PAYLOAD_ANCHOR = 6,
    MOVE_PAYLOAD_CATALOG = 7,
};

static inline void move_payload_begin(struct buffer *payload, enum move_payload_kind kind) {
    buffer_append_byte(payload, (char)kind);
}

/* Begins a payload of the kind empty, anchor or digest. */
static inline void move_payload_begin_with(struct buffer *payload, enum move_payload_kind kind,
                                           uint64_t number) {
    move_payload_begin(payload, kind);
    bytes_store_u64(buffer_reserve(payload, sizeof(number)), number);
    buffer_commit(payload, sizeof(number));
}

static inline void move_payload_add_slot(struct buffer *payload, uint16_t slot) {
    bytes_store_u16(buffer_reserve(payload, sizeof(slot)), slot);
    buffer_commit(payload, sizeof(slot));
}

#endif
