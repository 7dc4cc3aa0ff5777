/* Long reads of KEYS, with one part for each store. A bucket is written before it changes.
 *
 * A part refers to its database by address, so SWAPDB does not concern it. The walk of a slot
 * begins when the part reaches the slot, or at the slot's first change.
 *
 * Each step, and each change of a bucket, has a limit on the work of matching. Keys that exceed the
 * limit are copied to a queue, and later steps match them piece by piece. */
#include "base/block.h"
#include "base/glob.h"
#include "base/headroom.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/long_read/reads.h"
#include "core/store/bucket_walk.h"
#include "core/store/hidden_slots.h"

#define GROUP_SLOTS 128
#define FETCH_BYTES 32
#define FETCH_SLOTS 16
/* An unchanged slot with at most this many buckets is written at once, without a walk. */
#define SMALL_SLOT_BUCKETS 4
/* The work of matching that a writer does before it changes a bucket or a slot. */
#define WRITER_WORK (16 * KEYS_WORK_PER_ELEMENT)

struct slot_walk {
    struct bucket_walk walk;
    struct table dropped; /* the slot's table, once it has been taken out of the database */
};

struct keys_part {
    struct read_part part;
    int64_t now_ms;
    bool takes_any;
    struct block *pattern;         /* shortened, and shared by all parts */
    int64_t work;                  /* that matching may still do in the current step or hook */
    struct buffer queue;           /* of undecided keys, each after its length as a size_t */
    size_t queue_at;               /* where the first one begins */
    struct glob_progress progress; /* of the first one */
    /* Slots are numbered from the store's first one. */
    uint32_t current;
    uint32_t fetched_end;    /* the pending slots before this one have been prefetched */
    struct slot_set pending; /* were visible and had keys, and have not been written completely */
    struct slot_walk **walks[SLOTS / GROUP_SLOTS]; /* groups and walks are allocated on demand */
};

/* ---- keys ---- */

/* Adds a matching key to the output. */
static void add_key(struct keys_part *read, struct span key) {
    if (!reply_is_full(&read->part.output)) {
        reply_bulk(&read->part.output, key);
        read->part.count++;
    }
}

/* Copies an undecided key to the queue. Without memory for it, the reply is cut. */
static void queue_key(struct keys_part *read, struct span key) {
    if (read->part.output.is_cut ||
        !headroom_fits_append(&read->queue, sizeof(key.length) + key.length)) {
        reply_cut(&read->part.output);
        return;
    }
    buffer_append(&read->queue, &key.length, sizeof(key.length));
    buffer_append_span(&read->queue, key);
}

/* Matches queued keys until the work is spent. Returns true if the queue is empty. */
static bool match_queue(struct keys_part *read) {
    while (read->queue_at < read->queue.length) {
        struct span key = {.bytes = read->queue.bytes + read->queue_at + sizeof(key.length)};
        memcpy(&key.length, read->queue.bytes + read->queue_at, sizeof(key.length));
        const enum glob_result result =
            glob_match_step(block_span(read->pattern), key, &read->progress, &read->work);
        if (result == GLOB_UNDECIDED) {
            return false;
        }
        if (result == GLOB_MATCH) {
            add_key(read, key);
        }
        read->work--; /* Some results cost no work, but a step must end. */
        read->progress = (struct glob_progress){0};
        read->queue_at += sizeof(key.length) + key.length;
    }
    buffer_free(&read->queue);
    read->queue_at = 0;
    return true;
}

/* Writes the key of an entry if it matches, or queues it if the work does not suffice. */
static void write_key(void *element, void *context) {
    struct keys_part *read = context;
    const struct span key = entry_key(element);
    const enum glob_result result = read->takes_any
                                        ? GLOB_MATCH
                                        : glob_match_step(block_span(read->pattern), key,
                                                          &(struct glob_progress){0}, &read->work);
    if (result == GLOB_MISMATCH || keys_is_expired_at(element, read->now_ms)) {
        return;
    }
    if (result == GLOB_MATCH) {
        add_key(read, key);
    } else {
        queue_key(read, key);
    }
}

/* ---- slots ---- */

/* Returns whether the slot's walk has begun. */
static bool has_walk(const struct keys_part *read, uint32_t slot) {
    struct slot_walk *const *group = read->walks[slot / GROUP_SLOTS];
    return group != NULL && group[slot % GROUP_SLOTS] != NULL;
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
    if (has_walk(read, slot)) {
        struct slot_walk *walk = read->walks[slot / GROUP_SLOTS][slot % GROUP_SLOTS];
        bucket_walk_end(&walk->walk);
        memory_free(walk);
    }
    slot_set_remove(&read->pending, (uint16_t)slot);
}

/* Writes the next bucket of a pending slot, or ends the slot if it has no more. */
static void write_bucket(struct keys_part *read, uint32_t slot) {
    struct bucket_walk *walk = &walk_of(read, slot)->walk;
    uint32_t index;
    if (bucket_walk_next(walk, &index)) {
        bucket_walk_prefetch(walk, index, FETCH_BYTES);
        table_visit_bucket(walk->table, index, write_key, read);
    } else {
        end_slot(read, slot);
    }
}

/* Returns the table of a pending slot if it is small and has not changed, or else NULL. */
static const struct table *small_table(const struct keys_part *read, uint32_t slot) {
    const struct table *table =
        has_walk(read, slot) ? NULL : database_table(read->part.open.database, slot);
    return table != NULL && table->bucket_count <= SMALL_SLOT_BUCKETS ? table : NULL;
}

/* Prefetches the keys of the next small slots, so that their cache misses overlap. */
static void prefetch_slots(struct keys_part *read) {
    const struct table *tables[FETCH_SLOTS];
    size_t count = 0;
    uint32_t slot = read->current;
    for (int i = 0; i < FETCH_SLOTS && slot < SLOTS; i++) {
        const struct table *table = small_table(read, slot);
        for (uint32_t j = 0; table != NULL && j < table->bucket_count; j++) {
            __builtin_prefetch(table_bucket(table, j));
        }
        tables[count] = table;
        count += table != NULL;
        slot = slot_set_next(&read->pending, slot + 1);
    }
    for (size_t i = 0; i < count; i++) {
        for (uint32_t j = 0; j < tables[i]->bucket_count; j++) {
            table_prefetch_bucket(tables[i], j, FETCH_BYTES);
        }
    }
    read->fetched_end = slot;
}

/* Writes the current slot if it is small, or else one bucket. Returns the cost in elements. */
static size_t write_current(struct keys_part *read) {
    if (read->current >= read->fetched_end) {
        prefetch_slots(read);
    }
    const struct table *table = small_table(read, read->current);
    if (table == NULL) {
        write_bucket(read, read->current);
        return READ_BUCKET_ELEMENTS;
    }
    for (uint32_t i = 0; i < table->bucket_count; i++) {
        table_visit_bucket(table, i, write_key, read);
    }
    slot_set_remove(&read->pending, (uint16_t)read->current);
    return table->element_count + 1U;
}

/* Takes one step. The queue comes first, so that only writers can make it long. */
static bool write_part(struct read_part *part, struct read_budget budget) {
    struct keys_part *read = (struct keys_part *)part;
    read->work = (int64_t)budget.elements * KEYS_WORK_PER_ELEMENT;
    if (!match_queue(read)) {
        return false;
    }
    while ((read->current = slot_set_next(&read->pending, read->current)) < SLOTS &&
           read->work > 0 && read_budget_remains(&budget, &part->output)) {
        read_budget_spend(&budget, write_current(read));
    }
    return read->current == SLOTS && read->queue.length == 0;
}

/* ---- changes ---- */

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

/* Writes a bucket that is about to change, unless it has been written. */
static void before_keys(struct open_read *open, uint16_t changed, const struct table *table,
                        uint32_t index) {
    struct keys_part *read = (struct keys_part *)open;
    const uint32_t slot = find_slot(read, changed, table);
    if (slot != SLOTS && bucket_walk_claim(&walk_of(read, slot)->walk, index)) {
        read->work = WRITER_WORK;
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
        read->work = WRITER_WORK;
        while (slot_set_has(&read->pending, (uint16_t)slot)) {
            write_bucket(read, slot);
        }
        read_part_seal(&read->part);
    }
}

/* ---- lifecycle ---- */

/* Frees what the part holds. */
static void end_part(struct read_part *part) {
    struct keys_part *read = (struct keys_part *)part;
    while ((read->current = slot_set_next(&read->pending, read->current)) < SLOTS) {
        end_slot(read, read->current);
    }
    for (size_t i = 0; i < SLOTS / GROUP_SLOTS; i++) {
        memory_free(read->walks[i]);
    }
    buffer_free(&read->queue);
    block_release(read->pattern);
}

static const struct read_part_kind kind = {
    .write = write_part,
    .end = end_part,
    .hooks = {.before_keys = before_keys, .before_slot = before_slot},
};

/* Begins the part for the store with this index. */
static void begin_part(struct call *call, uint32_t store_index, struct block *pattern) {
    const struct store *store = call->environment->keyspace->stores[store_index];
    const struct database *database = store->databases[call->database];
    struct keys_part *read = read_part_new(call, &kind, (uint16_t)store->slot_first, sizeof(*read));
    read->part.header = store_index == 0 ? PART_HEADER_COUNTED : PART_HEADER_SHARED;
    read->part.open.database = database;
    read->now_ms = call->now_ms;
    read->takes_any = glob_is_any(call->args[1]);
    read->pattern = block_hold(pattern);
    if (database != NULL) {
        database_mark_filled_slots(database, &read->pending);
    }
    for (uint32_t slot = store_next_hidden_slot(store, call->database, 0); slot < SLOTS;
         slot = store_next_hidden_slot(store, call->database, slot + 1)) {
        slot_set_remove(&read->pending, (uint16_t)(slot - store->slot_first));
    }
    read_part_begin(&read->part, call, reply_mark_here(call->reply));
}

void keys_reply_later(struct call *call) {
    struct block *pattern = glob_shorten(call->args[1]);
    if (pattern == NULL) {
        reply_error(call->reply, "OOM command not allowed: not enough memory for the pattern");
        return;
    }
    for (uint32_t i = 0; i < call->environment->keyspace->store_count; i++) {
        begin_part(call, i, pattern);
    }
    block_release(pattern);
}
