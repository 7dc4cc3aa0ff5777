/* Restoring: a RESTORE with a large payload, which runs once per tick until its value is decoded.
 * Other clients are served in between.
 *
 *   checksum, piece by piece -> elements, step by step -> one effect puts the whole value
 *
 *  1. Only the last run changes data or replies. So the key appears whole or not at all, and the
 *     command counts as having run at that moment.
 *  2. Each run is admitted like a new request, and checks its arguments and the key again.
 *  3. A time to live counts from the first run.
 *
 * Inside EXEC and scripts there is no restoring: RESTORE does everything at once.
 *
 * Lifecycle: restoring_init(), runs of the command while is_unfinished, restoring_end(). Thread:
 * any that has the key's store.
 */
#ifndef TARN_COMMANDS_RESTORING_H
#define TARN_COMMANDS_RESTORING_H

#include "core/store/payload/decoding.h"

/* One run adds so many bytes to the checksum. */
#define RESTORING_CHECKED_BYTES ((size_t)512 * 1024)

struct restoring {
    int64_t begun_ms;
    bool is_of_primary; /* the command comes from a Redis primary or AOF */
    bool is_unfinished; /* the last run has left work for another one */
    size_t checked_bytes;
    uint64_t crc; /* of these */
    bool is_decoding;
    struct decoding decoding;
    struct span payload; /* without its footer, in a form that the log has */
    struct buffer translated;
    unsigned version;
    struct value_content content;
};

void restoring_init(struct restoring *restoring, int64_t now_ms);

enum restoring_status {
    RESTORING_UNFINISHED,
    RESTORING_WRONG_FOOTER, /* the version or the checksum */
    RESTORING_OVER,
};

/* Does a bounded part of the work on `dumped`, the bytes that DUMP answered. With RESTORING_OVER,
 * *decoded tells whether restoring->content has the value. */
enum restoring_status restoring_step(struct restoring *restoring, struct store *store,
                                     struct span dumped, enum value_decode_status *decoded);

/* Frees what was decoded and not put. Does not read the payload any more. */
void restoring_end(struct restoring *restoring, struct store *store);

#endif
