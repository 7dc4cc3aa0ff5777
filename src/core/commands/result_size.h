/* Checks the size of a value that a command computes, before the value is built.
 *
 * Admission sees only the request, but SETRANGE, COPY or SORT can make a huge value from a few
 * bytes. Such a result must fit in the available memory (base/headroom.h), and must not by itself
 * exceed maxmemory. The result of a preview must also be within its copy limit. Commands from a
 * Redis primary are never refused, because their writes would be lost.
 *
 * If a function returns false, it has written the error reply.
 */
#ifndef TARN_COMMANDS_RESULT_SIZE_H
#define TARN_COMMANDS_RESULT_SIZE_H

#include "core/commands/call.h"

/* A result of up to this size may exceed maxmemory, like any other last write. */
#define RESULT_TOLERATED_BYTES ((size_t)32 * 1024 * 1024)

/* Whether the command may add this many bytes to a string, or else to a collection. */
bool result_size_check(struct call *call, size_t bytes, bool is_string);

/* The size of a collection so far. Starts zeroed. */
struct result_size {
    size_t bytes; /* a low estimate of its serialized form */
    size_t checked_bytes;
};

/* Counts an element, with `extra_bytes` for its score, and returns whether it may be added. */
bool result_size_add(struct result_size *size, struct call *call, struct span element,
                     size_t extra_bytes);

#endif
