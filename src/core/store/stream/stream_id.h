/* The id of a stream's entry: milliseconds and a number that tells apart the entries of one
 * millisecond. People read and write it as "ms-sequence".
 */
#ifndef TARN_STORE_STREAM_ID_H
#define TARN_STORE_STREAM_ID_H

#include "base/compare.h"
#include "base/numbers.h"
#include "base/span.h"

#include <stdint.h>

struct stream_id {
    uint64_t ms;
    uint64_t sequence;
};

#define STREAM_ID_MIN ((struct stream_id){.ms = 0, .sequence = 0})
#define STREAM_ID_MAX ((struct stream_id){.ms = UINT64_MAX, .sequence = UINT64_MAX})
#define STREAM_ID_TEXT_BYTES_MAX (2 * NUMBER_TEXT_BYTES_MAX)

/* Below 0, 0 or above 0, as `one` is smaller, equal or larger. */
static inline int stream_id_compare(struct stream_id one, struct stream_id other) {
    if (one.ms != other.ms) {
        return one.ms < other.ms ? -1 : 1;
    }
    return COMPARE(one.sequence, other.sequence);
}

static inline bool stream_id_is_zero(struct stream_id id) {
    return (id.ms | id.sequence) == 0;
}

/* The next or previous id. False: there is none, and id stays. */
static inline bool stream_id_increment(struct stream_id *id) {
    if (id->sequence == UINT64_MAX && id->ms == UINT64_MAX) {
        return false;
    }
    id->sequence++;
    id->ms += id->sequence == 0;
    return true;
}

static inline bool stream_id_decrement(struct stream_id *id) {
    if (stream_id_is_zero(*id)) {
        return false;
    }
    id->ms -= id->sequence == 0;
    id->sequence--;
    return true;
}

/* Writes "ms-sequence" without a zero; answers its length. */
static inline size_t stream_id_format(char place[STREAM_ID_TEXT_BYTES_MAX], struct stream_id id) {
    size_t length = number_format_unsigned(place, id.ms);
    place[length++] = '-';
    return length + number_format_unsigned(place + length, id.sequence);
}

#endif
