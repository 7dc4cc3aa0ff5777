/* Checks the memory for what a command computes, before the command changes anything.
 *
 * Admission sees only the request, but SETRANGE, COPY or SORT can make a huge value from a few
 * bytes. Such a result must fit in the available memory (base/headroom.h). It may exceed
 * maxmemory, like any other last write. The result of a preview must also be within its
 * copy limit. Commands from a Redis primary are never refused, because their writes would be lost.
 *
 * If a check returns false, it has written the error reply.
 */
#ifndef TARN_COMMANDS_RESULT_SIZE_H
#define TARN_COMMANDS_RESULT_SIZE_H

#include "core/commands/call.h"

/* Whether the command may add this many bytes to the data. Unless is_one_copy, they are a new
 * collection, which needs temporary copies too. */
bool result_size_check(struct call *call, size_t bytes, bool is_one_copy);

/* The size of a collection so far. Starts zeroed. */
struct result_size {
    size_t bytes; /* a low estimate of its serialized form */
    size_t checked_bytes;
};

/* Counts an element, with `extra_bytes` for its score, and returns whether it may be added. */
bool result_size_add(struct result_size *size, struct call *call, struct span element,
                     size_t extra_bytes);

/* The temporary memory of a command. Starts zeroed, except for `call`. */
struct working_memory {
    struct call *call;
    struct result_size size;
    bool is_exhausted; /* the error reply has been written */
};

/* Whether the command may allocate this much temporary memory at once. */
bool working_memory_check(struct call *call, size_t bytes);
/* Counts bytes before they are allocated. Returns false, now and in later calls, unless as much
 * memory as has been counted is still available. */
bool working_memory_add(struct working_memory *memory, size_t bytes);

/* For a command that removes what it has replied since `mark`: whether it may do so. A reply that
 * did not fit in memory becomes an error, so that the elements are not lost. */
bool result_reply_check(struct call *call, struct reply_mark mark);

/* Whether the reply has been cut for lack of memory, rather than by the client's output limit. */
static inline bool result_reply_lacks_memory(const struct call *call) {
    struct reply *reply = call->reply;
    return reply_is_full(reply) && !call->is_of_primary &&
           (reply->bytes_max == 0 || reply_bytes(reply) < reply->bytes_max);
}

/* Exempts the reply so far from memory checks, because its elements have already been removed. */
static inline void result_reply_keep(struct reply *reply) {
    const size_t bytes = reply->buffer.length + reply->private_bytes;
    reply->checked_bytes = bytes > reply->checked_bytes ? bytes : reply->checked_bytes;
    reply->has_new_blocks = false;
}

#endif
