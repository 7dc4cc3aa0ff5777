/* Search question: the binary argument with which an entry node asks a shard for its part of
 * FT.SEARCH or FT.AGGREGATE (search_merge.h). search_part.h has the answers.
 *
 * ASK_WHOLE is the form of 0.5.0. It consists of the counts for scores over all shards, as
 * varints. The other kinds need feature level 15:
 *
 *   SIZE     MEANING
 *   2        the bytes 0x80 and 0, which begin no varint that a node writes
 *   varint   the kind
 *   varint   the length of the counts
 *   ...      the counts, and then the rest
 *
 * The counts are empty if the search needs none, or if the entry node does not have them yet.
 */
#ifndef TARN_SEARCH_QUESTION_H
#define TARN_SEARCH_QUESTION_H

#include "base/buffer.h"

/* These numbers are sent between nodes. */
enum search_ask : uint8_t {
    ASK_WHOLE,  /* the best hits with their contents */
    ASK_SCAN,   /* the best hits, with the contents that the shard chooses to offer */
    ASK_RESCAN, /* the same, with the contents in the window (page_window.h) that is the rest */
    ASK_FETCH,  /* those of the hits in the rest that still have their ranks, with contents */
};

/* Its strings point into the argument. */
struct search_question {
    enum search_ask kind;
    struct span counts;
    struct span rest;
};

/* Appends a question, except for its rest. */
void search_question_write(struct buffer *bytes, enum search_ask kind, const uint64_t *counts,
                           size_t counts_length);
/* Returns false if the argument is invalid. */
[[nodiscard]] bool search_question_read(struct span argument, struct search_question *question);

#endif
