#include "core/commands/result_size.h"

#include "base/headroom.h"
#include "core/commands/keyspace/preview.h"

/* A new collection is built, serialized, and copied to the WAL. */
#define COLLECTION_COPIES 3
/* A string that grows by this much is checked like a large one: a transaction can repeat that. */
#define STRING_CHECKED_BYTES ((size_t)256 * 1024)

/* Returns `fits`, and writes the error if it is false. */
static bool require_memory(struct call *call, bool fits) {
    if (!fits) {
        reply_error(call->reply, "OOM command not allowed: not enough memory for its result");
    }
    return fits;
}

/* Checks a serialized size against the limit of the environment. */
static bool check_limit(struct call *call, size_t bytes) {
    const size_t limit = call->environment->result_bytes_max;
    return require_memory(call, limit == 0 || bytes <= limit);
}

bool result_size_check(struct call *call, size_t bytes, bool is_one_copy) {
    if (call->is_of_primary) {
        return true;
    }
    if (!is_one_copy) {
        return working_memory_check(call, bytes * COLLECTION_COPIES);
    }
    return bytes < STRING_CHECKED_BYTES ||
           (check_limit(call, bytes) &&
            require_memory(call, headroom_has_pages(bytes + HEADROOM_SMALL_BYTES)));
}

bool result_size_add(struct result_size *size, struct call *call, struct span element,
                     size_t extra_bytes) {
    int64_t number;
    size->bytes += 1 + (number_parse(element, &number) ? 1 : element.length) + extra_bytes;
    if (UNLIKELY(call->is_preview) && !preview_check_size(call, size->bytes)) {
        return false;
    }
    if (LIKELY(size->bytes <= size->checked_bytes)) {
        return true;
    }
    size->checked_bytes = headroom_next_check(size->bytes);
    return check_limit(call, size->bytes) && result_size_check(call, size->bytes, false);
}

bool working_memory_check(struct call *call, size_t bytes) {
    return call->is_of_primary || require_memory(call, headroom_fits(bytes));
}

bool working_memory_add(struct working_memory *memory, size_t bytes) {
    struct result_size *size = &memory->size;
    size->bytes += bytes;
    if (UNLIKELY(size->bytes > size->checked_bytes) && !memory->is_exhausted) {
        size->checked_bytes = headroom_next_check(size->bytes);
        memory->is_exhausted = !working_memory_check(memory->call, size->bytes);
    }
    return !memory->is_exhausted;
}

bool result_reply_check(struct call *call, struct reply_mark mark) {
    if (LIKELY(!result_reply_lacks_memory(call))) {
        return true;
    }
    reply_refuse(call->reply, mark);
    /* A transaction whose reply was cut earlier runs in full: nobody would see the error. */
    return call->reply->is_cut;
}
