#include "core/commands/result_size.h"

#include "base/headroom.h"
#include "core/commands/keyspace/preview.h"

/* A new collection is built, serialized, and copied to the WAL. */
#define COLLECTION_COPIES 3

bool result_size_check(struct call *call, size_t bytes, bool is_string) {
    const size_t maxmemory = (size_t)call->environment->options->maxmemory;
    const bool is_too_large = maxmemory != 0 && bytes > maxmemory && bytes > RESULT_TOLERATED_BYTES;
    if (call->is_of_primary ||
        (!is_too_large &&
         (is_string ? headroom_has_pages(bytes) : headroom_fits(bytes * COLLECTION_COPIES)))) {
        return true;
    }
    reply_error(call->reply, is_too_large
                                 ? "OOM command would add more data than 'maxmemory' allows"
                                 : "OOM command not allowed: not enough memory for its result");
    return false;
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
    return result_size_check(call, size->bytes, false);
}
