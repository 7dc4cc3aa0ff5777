/* Search part: the format of a shard's answer to a question (search_question.h). All numbers are
 * varints. An answer has its kind, the length and the bytes of the definition's source, and then:
 *
 *   KIND          CONTENT
 *   PART_COUNTS   the shard's counts for scores. Only a question without them gets this answer
 *   PART_HITS     the number of matches, and the best hits (hits.h) up to the end
 *   PART_ROWS     the part of the pipeline (pipeline.h)
 *   PART_SUMS     the last failure's time, key and cause, and the sums (index_report.h)
 */
#ifndef TARN_SEARCH_PART_H
#define TARN_SEARCH_PART_H

#include "base/varint.h"
#include "core/search/index/search_index.h"

/* These numbers are sent between nodes. */
enum part_kind { PART_COUNTS, PART_HITS, PART_ROWS, PART_SUMS };

/* Appends the beginning of an answer. */
static inline void search_part_begin(struct buffer *part, enum part_kind kind,
                                     const struct index_definition *definition) {
    varint_append(part, kind);
    varint_append(part, definition->source.length);
    buffer_append_span(part, definition->source);
}

static inline void search_part_write_failure(struct buffer *part,
                                             const struct index_failure *failure) {
    varint_append(part, (uint64_t)failure->time_ms);
    varint_append(part, failure->key.length);
    buffer_append_span(part, failure->key);
    varint_append(part, failure->cause.length);
    buffer_append_span(part, failure->cause);
}

/* Takes a failure off `rest`, into which its strings point. Returns false if it is incomplete. */
static inline bool search_part_read_failure(struct span *rest, struct index_failure *failure) {
    uint64_t time_ms = 0;
    const bool is_complete = varint_read(rest, &time_ms) && varint_read_span(rest, &failure->key) &&
                             varint_read_span(rest, &failure->cause);
    failure->time_ms = (int64_t)time_ms;
    return is_complete;
}

static inline void search_part_write_counts(struct buffer *part, const uint64_t *counts,
                                            size_t length) {
    for (size_t i = 0; i < length; i++) {
        varint_append(part, counts[i]);
    }
}

/* Adds the written numbers to `counts`. Returns false unless there are exactly `length` of them. */
static inline bool search_part_add_counts(struct span written, uint64_t *counts, size_t length) {
    for (size_t i = 0; i < length; i++) {
        uint64_t count;
        if (!varint_read(&written, &count)) {
            return false;
        }
        counts[i] += count;
    }
    return written.length == 0;
}

#endif
