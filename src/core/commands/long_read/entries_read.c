/* Long reads of streams. The read shares the runs of entries, so writers copy what they change. */
#include "core/commands/long_read/reads.h"
#include "core/commands/stream/stream.h"
#include "core/store/stream/stream_type.h"

struct entries_part {
    struct read_part part;
    struct stream_value *stream; /* has only entries */
    struct entries_range range;
};

/* Writes entries within the budget, and reduces the range and its limits by them. Returns true if
 * no entry remains. */
static bool write_entries(struct reply *reply, const struct stream_value *stream,
                          struct entries_range *range, struct read_budget *budget) {
    const size_t before = reply->buffer.length;
    struct entries_reader reader;
    entries_open(&reader, &stream->entries, range->next, range->last, range->goes_back);
    while (range->count_max != 0 && reply->buffer.length - before < range->bytes_max &&
           !reply_is_full(reply) && entries_next(&reader)) {
        if (!read_budget_remains(budget, reply)) {
            range->next = reader.id;
            range->bytes_max -= reply->buffer.length - before;
            return false;
        }
        stream_reply_entry(reply, &reader);
        range->count_max--;
        budget->elements--;
    }
    return true;
}

static bool write_part(struct read_part *part, struct read_budget budget) {
    struct entries_part *read = (struct entries_part *)part;
    const uint64_t count_max = read->range.count_max;
    const bool is_done = write_entries(&part->output, read->stream, &read->range, &budget);
    part->count += count_max - read->range.count_max;
    return is_done;
}

static void end_part(struct read_part *part) {
    read_part_drop(part, &stream_type, ((struct entries_part *)part)->stream);
}

static const struct read_part_kind kind = {.write = write_part, .end = end_part};

uint64_t entries_reply(struct call *call, const struct stream_value *stream,
                       struct entries_range range, struct read_budget *budget) {
    const struct reply_mark first = reply_mark_here(call->reply);
    const uint64_t count_max = range.count_max;
    const bool is_done = write_entries(call->reply, stream, &range, budget);
    const uint64_t count = count_max - range.count_max;
    if (is_done) {
        reply_array_at(call->reply, first, count);
        return count;
    }
    struct entries_part *read = read_part_new(call, &kind, slot_of_key(range.key), sizeof(*read));
    read->part.header = PART_HEADER_COUNTED;
    read->part.count = count;
    read->stream = stream_hold_entries(read->part.open.store, stream);
    read->range = range;
    read->range.key = span_of(NULL, 0); /* The argument does not outlive the command. */
    read_part_begin(&read->part, call, first);
    budget->elements = 0;
    return count;
}
