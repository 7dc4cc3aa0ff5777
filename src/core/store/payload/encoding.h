/* Encoding: serializes a large collection in steps, for a log record. A payload that takes several
 * steps ends up in a block, which the WAL takes without a copy. A very large one may be paged
 * (base/paging.h).
 *
 *     struct encoding encoding = {.memory_bytes = counter or NULL}
 *     while (encoding_step(&encoding, store, entry) == ENCODING_UNFINISHED) { other work }
 *     encoding_payload(&encoding), encoding.block
 *     encoding_end(&encoding)
 *
 * Only a position is kept between steps, so compaction may move the collection. The caller must
 * make sure that it neither changes nor becomes cold. Thread: any that has the store;
 * encoding_end() needs none.
 */
#ifndef TARN_STORE_ENCODING_H
#define TARN_STORE_ENCODING_H

#include "base/block.h"
#include "core/store/type.h"

/* The work of one step. A byte of the payload counts 1, and each piece this much more. */
#define ENCODING_STEP_WORK ((size_t)128 * 1024)
#define ENCODING_PIECE_WORK ((size_t)256)

struct encoding {
    /* Set by the caller, or NULL. Counts the blocks from before their allocation. */
    atomic_uint_least64_t *memory_bytes;

    uint64_t position; /* of the next piece */
    bool has_all_pieces;
    struct buffer pieces; /* the end of the payload so far, which is not in the block yet */
    struct block *block;  /* the payload so far, or NULL while it is short */
    struct block *larger; /* replaces a full `block` once its content has been copied; or NULL */
    size_t counted_bytes; /* in *memory_bytes */
};

enum encoding_status {
    ENCODING_UNFINISHED,
    ENCODING_DONE,
    ENCODING_NO_MEMORY,
};

/* Does a bounded part of the work. Further steps after ENCODING_DONE do nothing. */
enum encoding_status encoding_step(struct encoding *encoding, const struct store *store,
                                   const struct entry *entry);
/* Returns the payload after ENCODING_DONE. It is empty before the first step. */
struct span encoding_payload(const struct encoding *encoding);
/* Releases the payload. The encoding can then begin again. */
void encoding_end(struct encoding *encoding);

#endif
