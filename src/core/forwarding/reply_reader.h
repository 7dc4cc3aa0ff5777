/* Reply reader: cuts the bytes of a tunnel into whole replies, in RESP2 or RESP3. A client gets no
 * part of a reply before the rest is there. So a read can be sent again if its link fails in the
 * middle of the reply, and pushes never stand inside a reply.
 *
 * A reply that lies within one call's bytes is not copied. Otherwise the reader collects it, with
 * each large string in a block. Every line of an unknown type counts as one value. The reader does
 * not recurse.
 *
 * Lifecycle: zeroed; reply_reader_take() again and again; reply_reader_free(). Thread: one owner's.
 */
#ifndef TARN_FORWARDING_REPLY_READER_H
#define TARN_FORWARDING_REPLY_READER_H

#include "base/protocol/reply.h"

/* The longest string, and the most elements of one collection. */
#define REPLY_READER_COUNT_MAX ((int64_t)1 << 40)

struct reply_reader {
    struct reply *collected; /* the reply's bytes from earlier calls; NULL: there are none */
    struct block *large;     /* the string that is being collected, or NULL */
    int64_t values_left;     /* of the reply; 0: the next byte begins a reply */
    size_t bytes_left;       /* of the current string, with its CR LF */
    /* The current line. */
    int64_t number;
    uint32_t line_length; /* counted for lines with a number */
    char type;            /* its first byte; 0: no line has begun */
    bool is_negative;
    /* The owner may set this between two calls if nobody will parse the elements of the unfinished
     * reply. The reader then calls reply_seal() once, before the next element. */
    bool may_seal;
};

enum reply_reader_status {
    REPLY_READER_INCOMPLETE, /* all bytes are taken */
    REPLY_READER_WHOLE,
    REPLY_READER_BROKEN, /* the bytes are no reply, or there is no memory for a large string */
};

/* Takes bytes from the front of *bytes, up to the end of one reply. With WHOLE, *whole is that
 * reply. It is a loan: it must not be changed or freed, and is valid until the next call, as long
 * as the bytes are. */
enum reply_reader_status reply_reader_take(struct reply_reader *reader, struct span *bytes,
                                           struct reply *whole);
/* Bytes that are collected for the unfinished reply. A large string counts in full. */
size_t reply_reader_bytes(const struct reply_reader *reader);
/* Frees what was collected for a whole reply, which ends the loan. */
void reply_reader_trim(struct reply_reader *reader);
void reply_reader_free(struct reply_reader *reader);

/* ---- the elements of whole replies that are not sealed ---- */

/* Returns the number in the line at *at, such as an integer or an array's count, and moves past the
 * line. Returns 0 if there is no such number. */
int64_t reply_take_number(const struct reply *reply, struct reply_mark *at);
/* Returns the bytes of the string at *at, and moves past it. Any other element counts as empty. */
struct span reply_take_string(const struct reply *reply, struct reply_mark *at);

#endif
