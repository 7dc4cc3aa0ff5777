/* Long reads of sorted sets. The reply has an order, so a member cannot be written early. The read
 * shares the sequence of the members' addresses, and copies a member before it changes.
 *
 * An address may be reused by a new member. The first copy for an address is the right one, because
 * the member that had the address when the read began was freed before. */
#include "core/commands/long_read/reads.h"
#include "core/commands/sorted_set/sorted.h"
#include "core/store/fields.h"

struct sorted_part {
    struct read_part part;
    void *order; /* sorted_value_hold_order() */
    struct rank_range range;
    double scores[2];     /* bounds of the members that remain: on the side of the next, the last */
    struct table *copies; /* fields from an address to the old content of that allocation */
};

static inline void write_member(struct reply *reply, const struct sorted_member *member,
                                bool has_score) {
    if (has_score) {
        sorted_reply_pair(reply, member, reply->protocol != 2);
    } else {
        reply_bulk(reply, member->name);
    }
}

/* Returns the copy of the member at this address, or NULL. */
static const void *find_copy(const struct sorted_part *read, const void *allocation) {
    if (read->copies->element_count == 0) {
        return NULL;
    }
    const struct span address = span_of(&allocation, sizeof(allocation));
    const struct table_cell *cell =
        fields_find(read->copies, fields_hash(read->part.open.store, address), address);
    return cell == NULL ? NULL : field_read(table_cell_element(*cell)).value.bytes;
}

static void before_member(struct open_read *open, const void *allocation) {
    struct sorted_part *read = (struct sorted_part *)open;
    const double score = score_read(field_read(allocation).value);
    const bool goes_back = read->range.goes_back;
    if (score >= read->scores[goes_back] && score <= read->scores[!goes_back] &&
        find_copy(read, allocation) == NULL) {
        fields_put(open->store, read->copies,
                   &(struct field){.name = span_of(&allocation, sizeof(allocation)),
                                   .value = span_of(allocation, field_bytes(allocation))});
    }
}

static bool write_part(struct read_part *part, struct read_budget budget) {
    struct sorted_part *read = (struct sorted_part *)part;
    struct rank_range *range = &read->range;
    const int step = range->goes_back ? -1 : 1;
    struct sequence_run run;
    run.count = 0;
    while (range->count != 0 && read_budget_remains(&budget, &part->output) &&
           !reply_is_full(&part->output)) {
        const void *allocation = sorted_order_address(read->order, &run, range->next, step);
        const void *copy = find_copy(read, allocation);
        const struct field field = field_read(copy != NULL ? copy : allocation);
        const struct sorted_member member = {.name = field.name, .score = score_read(field.value)};
        write_member(&part->output, &member, range->has_scores);
        read->scores[0] = member.score;
        range->next += (uint64_t)(int64_t)step;
        range->count--;
        budget.elements--;
    }
    return range->count == 0;
}

static void end_part(struct read_part *part) {
    const struct sorted_part *read = (struct sorted_part *)part;
    read_part_drop(part, &sorted_type, read->order);
    read_part_drop(part, &hash_type, read->copies);
}

static const struct read_part_kind kind = {
    .write = write_part, .end = end_part, .hooks.before_member = before_member};

static double score_at(const struct entry *entry, uint64_t rank) {
    struct sorted_reader reader;
    struct sorted_member member;
    sorted_reader_open(&reader, entry, rank, false);
    const bool is_found = sorted_reader_next(&reader, &member);
    ASSERT(is_found);
    return member.score;
}

/* Returns a part for a range that is not empty. */
static struct read_part *part_new(const struct call *call, const struct entry *entry,
                                  struct rank_range range) {
    struct sorted_part *read =
        read_part_new(call, &kind, slot_of_key(call->args[1]), sizeof(*read));
    struct store *store = read->part.open.store;
    const uint64_t others = range.count - 1;
    read->part.open.fields = sorted_value_table(entry);
    read->order = sorted_value_hold_order(store, entry);
    read->range = range;
    read->scores[0] = score_at(entry, range.next);
    read->scores[1] = score_at(entry, range.goes_back ? range.next - others : range.next + others);
    read->copies = heap_alloc(&store->heap, sizeof(*read->copies));
    *read->copies = TABLE_EMPTY;
    return &read->part;
}

void sorted_range_reply(struct call *call, const struct entry *entry, struct rank_range range) {
    struct reply *reply = call->reply;
    const struct reply_mark first = reply_mark_here(reply);
    struct read_budget budget = read_budget_of(call, entry);
    const uint64_t total = range.count;
    struct sorted_reader reader;
    struct sorted_member member;
    sorted_reader_open(&reader, entry, range.next, range.goes_back);
    while (range.count != 0 && read_budget_remains(&budget, reply) && !reply_is_full(reply) &&
           sorted_reader_next(&reader, &member)) {
        write_member(reply, &member, range.has_scores);
        range.count--;
        budget.elements--;
    }
    if (range.count != 0 && !reply->is_cut) {
        range.next = reader.rank;
        struct read_part *part = part_new(call, entry, range);
        read_part_begin(part, call, first);
        read_part_predict(part, total - range.count, total);
    }
}
