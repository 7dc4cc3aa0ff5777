/* Long reads of hashes and sets. A bucket is written before it changes. The integers of a set are
 * in a sequence, which the read shares. */
#include "core/commands/long_read/reads.h"
#include "core/store/bucket_walk.h"
#include "core/store/fields.h"
#include "core/store/hash/expiring_value.h"

/* The most integers in one piece of a set's walk, roughly. */
#define LEAF_ELEMENTS 128

struct table_part {
    struct read_part part;
    element_visit *visit;
    int64_t past_ms; /* fields up to this time have expired; ENTRY_NO_EXPIRY if none can */
    struct bucket_walk walk;
    struct entry *integers; /* or NULL */
    uint64_t position;      /* of the walk over `integers` */
};

/* Writes one bucket. This needs no entry, because the hash may since have changed its form. */
static void write_bucket(struct table_part *read, uint32_t index) {
    if (read->past_ms == ENTRY_NO_EXPIRY) {
        fields_walk(read->walk.table, index, read->visit, &read->part.output);
    } else {
        expiring_fields_walk(read->walk.table, index, read->past_ms, read->visit,
                             &read->part.output);
    }
}

static bool write_part(struct read_part *part, struct read_budget budget) {
    struct table_part *read = (struct table_part *)part;
    while (read_budget_remains(&budget, &part->output)) {
        uint32_t index;
        if (bucket_walk_next(&read->walk, &index)) {
            write_bucket(read, index);
            read_budget_spend(&budget, READ_BUCKET_ELEMENTS);
            continue;
        }
        if (read->integers != NULL) {
            read->position =
                set_type.walk(read->integers, read->position, read->visit, &part->output);
            read_budget_spend(&budget, LEAF_ELEMENTS);
        }
        if (read->position == 0) {
            return true;
        }
    }
    return false;
}

static void before_bucket(struct open_read *open, const struct table *table, uint32_t index) {
    struct table_part *read = (struct table_part *)open;
    if (table == open->fields && bucket_walk_claim(&read->walk, index)) {
        write_bucket(read, index);
        read_part_seal(&read->part);
    }
}

static void end_part(struct read_part *part) {
    struct table_part *read = (struct table_part *)part;
    bucket_walk_end(&read->walk);
    read_part_drop_entry(part, read->integers);
}

static const struct read_part_kind kind = {
    .write = write_part, .end = end_part, .hooks.before_bucket = before_bucket};

/* Returns a part that continues the collection's walk at this position. */
static struct read_part *part_new(const struct call *call, const struct entry *entry,
                                  element_visit *visit, uint64_t position) {
    struct table_part *read = read_part_new(call, &kind, slot_of_key(call->args[1]), sizeof(*read));
    struct table *table = type_of(entry)->table(entry);
    const bool is_in_table = position < table->bucket_count;
    read->part.open.fields = table;
    read->visit = visit;
    read->past_ms = entry_is_expiring_hash(entry) ? call_past_ms(call) : ENTRY_NO_EXPIRY;
    bucket_walk_begin(&read->walk, table);
    read->walk.next = is_in_table ? (uint32_t)position : table->bucket_count;
    read->integers = read_part_hold(&read->part, entry);
    read->position = is_in_table ? 0 : position;
    return &read->part;
}

void table_reply(struct call *call, const struct entry *entry, element_visit *visit) {
    const struct type *type = type_of(entry);
    struct reply *reply = call->reply;
    if (!entry_kind_is_large(entry_kind(entry))) {
        if (type->view == NULL) {
            type->walk(entry, 0, visit, reply);
        } else {
            type->view->each(entry, call_past_ms(call), visit, reply);
        }
        return;
    }
    const struct table *table = type->table(entry);
    const struct reply_mark first = reply_mark_here(reply);
    struct read_budget budget = read_budget_of(call, entry);
    uint64_t position = 0;
    do {
        read_budget_spend(&budget,
                          position < table->bucket_count ? READ_BUCKET_ELEMENTS : LEAF_ELEMENTS);
        position = type->view == NULL
                       ? type->walk(entry, position, visit, reply)
                       : expiring_fields_walk(table, position, call_past_ms(call), visit, reply);
    } while (position != 0 && read_budget_remains(&budget, reply));
    if (position != 0 && !reply->is_cut) {
        struct read_part *part = part_new(call, entry, visit, position);
        read_part_begin(part, call, first);
        read_part_predict(part, position < table->bucket_count ? position : 0, table->bucket_count);
    }
}
