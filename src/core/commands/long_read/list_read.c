/* Long reads of lists. The read shares the list's sequence, so writers copy what they change. */
#include "core/commands/list/list.h"
#include "core/commands/long_read/reads.h"
#include "core/store/list/list_value.h"

/* Elements of a list are adjacent in memory, so this many cost as much as one of another type. */
#define ELEMENTS_PER_UNIT 4
/* Shorter text between two large elements stays in the buffer, and is copied at the end. */
#define GAP_BYTES_MIN 256

struct list_part {
    struct read_part part;
    struct entry *list;
    struct rank_range range;
};

/* Writes elements within the budget, and takes them off the range. is_part: `reply` is the output
 * of a part, whose text can only be sealed up to the next large element. */
static inline void write_elements(struct reply *reply, const struct entry *entry,
                                  struct rank_range *range, struct read_budget budget,
                                  bool is_part) {
    struct list_reader reader;
    struct sequence_element element;
    uint64_t left = range->count / ELEMENTS_PER_UNIT < budget.elements
                        ? range->count
                        : budget.elements * ELEMENTS_PER_UNIT;
    list_reader_open(&reader, entry, range->next, false);
    for (; left != 0 && reply->buffer.length < budget.text_end && !reply_is_full(reply) &&
           list_reader_next(&reader, &element);
         left--) {
        if (LIKELY(element.bytes.length < BLOCK_BYTES_MIN)) {
            reply_bulk(reply, element.bytes);
            continue;
        }
        if (is_part) {
            const size_t length = reply->buffer.length;
            reply_seal(reply, 0, GAP_BYTES_MIN);
            budget.text_end -= length - reply->buffer.length;
        }
        list_reply_element(reply, &element);
    }
    range->count -= reader.index - range->next;
    range->next = reader.index;
}

static bool write_part(struct read_part *part, struct read_budget budget) {
    struct list_part *read = (struct list_part *)part;
    write_elements(&part->output, read->list, &read->range, budget, true);
    return read->range.count == 0;
}

static void end_part(struct read_part *part) {
    read_part_drop_entry(part, ((struct list_part *)part)->list);
}

static const struct read_part_kind kind = {.write = write_part, .end = end_part};

void list_range_reply(struct call *call, const struct entry *entry, struct rank_range range) {
    const struct reply_mark first = reply_mark_here(call->reply);
    const uint64_t total = range.count;
    write_elements(call->reply, entry, &range, read_budget_of(call, entry), false);
    if (range.count == 0 || call->reply->is_cut) {
        return;
    }
    struct list_part *read = read_part_new(call, &kind, slot_of_key(call->args[1]), sizeof(*read));
    read->list = read_part_hold(&read->part, entry);
    read->range = range;
    read_part_begin(&read->part, call, first);
    read_part_predict(&read->part, total - range.count, total);
}
