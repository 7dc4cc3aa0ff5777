/* Long reads of KEYS, with one part for each store. A bucket is written before it changes.
 *
 * A part refers to its database by address, so SWAPDB does not concern it. The walk of a slot
 * begins when the part reaches the slot, or at the slot's first change. */
#include "base/glob.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/long_read/reads.h"
#include "core/store/bucket_walk.h"
#include "core/store/hidden_slots.h"

#define GROUP_SLOTS 128
#define FETCH_BYTES 32

struct slot_walk {
    struct bucket_walk walk;
    struct table dropped; /* the slot's table, once it has been taken out of the database */
};

struct keys_part {
    struct read_part part;
    int64_t now_ms;
    bool takes_any;
    /* Slots are numbered from the store's first one. */
    uint32_t current;
    struct slot_set pending; /* were visible and had keys, and have not been written completely */
    struct slot_walk **walks[SLOTS / GROUP_SLOTS]; /* groups and walks are allocated on demand */
    size_t pattern_length;
    char pattern[];
};

static void write_key(void *element, void *context) {
    struct keys_part *read = context;
    const struct span key = entry_key(element);
    if ((read->takes_any || glob_match(span_of(read->pattern, read->pattern_length), key)) &&
        !keys_is_expired_at(element, read->now_ms) && !reply_is_full(&read->part.output)) {
        reply_bulk(&read->part.output, key);
        read->part.count++;
    }
}

/* Returns the walk of a pending slot, and begins it if necessary. The slot's table is looked up
 * each time, because it can move. A slot whose keys were all deleted may have lost its table. */
static struct slot_walk *walk_of(struct keys_part *read, uint32_t slot) {
    struct slot_walk ***group = &read->walks[slot / GROUP_SLOTS];
    if (*group == NULL) {
        *group = memory_alloc_zeroed(GROUP_SLOTS * sizeof(struct slot_walk *));
    }
    struct slot_walk **walk = &(*group)[slot % GROUP_SLOTS];
    const bool is_new = *walk == NULL;
    if (is_new) {
        *walk = memory_alloc_zeroed(sizeof(**walk));
    }
    struct table *table = database_table(read->part.open.database, slot);
    if (table == NULL || (*walk)->walk.table == &(*walk)->dropped) {
        table = &(*walk)->dropped;
    }
    if (is_new) {
        bucket_walk_begin(&(*walk)->walk, table);
    }
    (*walk)->walk.table = table;
    return *walk;
}

/* Frees the slot's walk, if it has one. */
static void end_slot(struct keys_part *read, uint32_t slot) {
    struct slot_walk **group = read->walks[slot / GROUP_SLOTS];
    if (group != NULL && group[slot % GROUP_SLOTS] != NULL) {
        bucket_walk_end(&group[slot % GROUP_SLOTS]->walk);
        memory_free(group[slot % GROUP_SLOTS]);
    }
    slot_set_remove(&read->pending, (uint16_t)slot);
}

/* Writes buckets of a pending slot until the slot or the budget ends. */
static void write_slot(struct keys_part *read, uint32_t slot, struct read_budget *budget) {
    struct bucket_walk *walk = &walk_of(read, slot)->walk;
    while (read_budget_remains(budget, &read->part.output)) {
        uint32_t index;
        read_budget_spend(budget, READ_BUCKET_ELEMENTS);
        if (!bucket_walk_next(walk, &index)) {
            end_slot(read, slot);
            return;
        }
        bucket_walk_prefetch(walk, index, FETCH_BYTES);
        table_visit_bucket(walk->table, index, write_key, read);
    }
}

static bool write_part(struct read_part *part, struct read_budget budget) {
    struct keys_part *read = (struct keys_part *)part;
    while ((read->current = slot_set_next(&read->pending, read->current)) < SLOTS &&
           read_budget_remains(&budget, &part->output)) {
        write_slot(read, read->current, &budget);
    }
    return read->current == SLOTS;
}

/* Returns the number of a slot if it is pending and its keys are in this table, or else SLOTS. */
static uint32_t find_slot(struct keys_part *read, uint16_t changed, const struct table *table) {
    const struct open_read *open = &read->part.open;
    const uint32_t slot = changed - open->store->slot_first;
    return slot_set_has(&read->pending, (uint16_t)slot) &&
                   database_table(open->database, slot) == table &&
                   walk_of(read, slot)->walk.table == table
               ? slot
               : SLOTS;
}

static void before_keys(struct open_read *open, uint16_t changed, const struct table *table,
                        uint32_t index) {
    struct keys_part *read = (struct keys_part *)open;
    const uint32_t slot = find_slot(read, changed, table);
    if (slot != SLOTS && bucket_walk_claim(&walk_of(read, slot)->walk, index)) {
        table_visit_bucket(table, index, write_key, read);
        read_part_seal(&read->part);
    }
}

/* A dropped table no longer changes, so the walk continues in it. A table moves to another database
 * only if SWAPDB is replayed during a full sync. That slot is written at once. */
static void before_slot(struct open_read *open, uint16_t changed, const struct table *table,
                        bool is_dropped) {
    struct keys_part *read = (struct keys_part *)open;
    const uint32_t slot = find_slot(read, changed, table);
    if (slot != SLOTS && is_dropped) {
        struct slot_walk *walk = walk_of(read, slot);
        walk->dropped = *table;
        walk->walk.table = &walk->dropped;
        open_read_delay_burials(open);
    } else if (slot != SLOTS) {
        write_slot(read, slot, &READ_BUDGET_UNLIMITED);
        read_part_seal(&read->part);
    }
}

static void end_part(struct read_part *part) {
    struct keys_part *read = (struct keys_part *)part;
    while ((read->current = slot_set_next(&read->pending, read->current)) < SLOTS) {
        end_slot(read, read->current);
    }
    for (size_t i = 0; i < SLOTS / GROUP_SLOTS; i++) {
        memory_free(read->walks[i]);
    }
}

static const struct read_part_kind kind = {
    .write = write_part,
    .end = end_part,
    .hooks = {.before_keys = before_keys, .before_slot = before_slot},
};

void keys_reply_later(struct call *call) {
    const struct store *store = call->environment->keyspace->stores[call->gather->store_index];
    const struct database *database = store->databases[call->database];
    const struct span pattern = call->args[1];
    struct keys_part *read =
        read_part_new(call, &kind, (uint16_t)store->slot_first, sizeof(*read) + pattern.length);
    read->part.header = gather_is_first(call->gather) ? PART_HEADER_COUNTED : PART_HEADER_SHARED;
    read->part.open.database = database;
    read->now_ms = call->now_ms;
    read->takes_any = glob_is_any(pattern);
    read->pattern_length = pattern.length;
    memcpy(read->pattern, pattern.bytes, pattern.length);
    if (database != NULL) {
        database_mark_filled_slots(database, &read->pending);
    }
    for (uint32_t slot = store_next_hidden_slot(store, call->database, 0); slot < SLOTS;
         slot = store_next_hidden_slot(store, call->database, slot + 1)) {
        slot_set_remove(&read->pending, (uint16_t)(slot - store->slot_first));
    }
    read_part_begin(&read->part, call, reply_mark_here(call->reply));
}
