/* The messages between the two sides of a move (move.h), byte by byte.
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     length of the body, up to MOVE_PART_BYTES_MAX
 *   4       4     kind: enum move_message_kind
 *   8       8     XXH3 of the body, seeded with the link's seed XOR bytes 0 to 7
 *   16      ...   body
 *
 *   KIND  NAME     FROM    BODY
 *   1     hello    source  the move's id 20, attempt 8, source's epoch 8, target's epoch 8
 *   2     free     target  move_view.snapshot_bytes 8, omitted if 0: a batch may begin
 *   3     batch    source  a set of slots 2048
 *   4     part     source  bytes of a payload that goes on in the next part or payload
 *   5     payload  source  the last bytes of a payload
 *   6     mark     source  number 8: the target is to tell when it keeps all payloads so far
 *   7     end      source  number 8: a mark behind the last payload, which asks for "ready"
 *   8     resume   source  nothing: the source will never commit for the last "end"
 *   9     ack      target  bytes of the batch's payloads that are applied 8, last kept mark 8
 *   10    digest   target  of the batch 8
 *   11    ready    target  number 8 of the end
 *   12    refusal  target  1 if a retry cannot help, else 0; a sentence (length 1 before it)
 *   13    beat     both    nothing
 *
 * Numbers are little endian. Marks and ends are numbered together, upwards from 1.
 */
#ifndef TARN_MOVE_MOVE_MESSAGE_H
#define TARN_MOVE_MOVE_MESSAGE_H

#include "core/moves/move.h"

#define MOVE_HEADER_BYTES 16
#define MOVE_PART_BYTES_MAX ((size_t)512 * 1024)

/* Permanent. */
enum move_message_kind {
    MOVE_HELLO = 1,
    MOVE_FREE = 2,
    MOVE_BATCH = 3,
    MOVE_PART = 4,
    MOVE_PAYLOAD = 5,
    MOVE_MARK = 6,
    MOVE_END = 7,
    MOVE_RESUME = 8,
    MOVE_ACK = 9,
    MOVE_DIGEST = 10,
    MOVE_READY = 11,
    MOVE_REFUSAL = 12,
    MOVE_BEAT = 13,
};

struct move_message {
    enum move_message_kind kind;
    unsigned char id[MAP_ID_BYTES];   /* hello */
    struct move_fence fence;          /* hello */
    struct span bytes;                /* batch, part, payload */
    uint64_t number;                  /* free, mark, end, ack, digest, ready */
    uint64_t applied_bytes;           /* ack */
    bool is_final;                    /* refusal */
    char error[MAP_MOVE_ERROR_BYTES]; /* refusal */
};

void move_message_write(struct buffer *out, uint64_t seed, const struct move_message *message);

enum move_message_status {
    MOVE_MESSAGE_DONE,
    MOVE_MESSAGE_PARTIAL, /* more bytes must come first */
    MOVE_MESSAGE_DAMAGED,
};

/* Takes the first message off the bytes, if it is whole. The message points into them. */
enum move_message_status move_message_read(struct span *bytes, uint64_t seed,
                                           struct move_message *message);

#endif
