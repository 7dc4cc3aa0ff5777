#include "core/store/cold/cold_compaction.h"

#include "base/memory.h"
#include "core/store/cold/cold_store.h"

#include <stdlib.h>

/* A pass marks files until they have this part of the store's live bytes. */
#define PASS_PART 24
/* The live records of a file may belong to dropped tables, which no walk finds. The next pass waits
 * so long then. */
#define FRUITLESS_PAUSE_MS 100

/* A value of the batch. */
struct item {
    struct cold_record record; /* holds the file */
    size_t key_at;
    size_t value_at;
    uint32_t key_length;
    uint32_t database;
    uint16_t slot;
};

static size_t items_count(const struct cold_compaction *compaction) {
    return compaction->items.length / sizeof(struct item);
}

static const struct item *item_at(const struct cold_compaction *compaction, size_t index) {
    return (const struct item *)(const void *)compaction->items.bytes + index;
}

void cold_compaction_free(struct cold_compaction *compaction) {
    ASSERT(!compaction->is_submitted || atomic_load(&compaction->is_read));
    for (size_t i = 0; i < items_count(compaction); i++) {
        cold_file_release(item_at(compaction, i)->record.file);
    }
    buffer_free(&compaction->items);
    buffer_free(&compaction->keys);
    memory_free(compaction->values);
    /* A job's memory must not stay in this thread's cache. There it would be subtracted twice from
     * the memory that maxmemory counts, and its later release would look like growth. */
    memory_forget_freed();
    compaction->values = NULL;
    compaction->value_bytes = 0;
    compaction->items_done = 0;
    compaction->is_submitted = false;
}

/* ---- passes ---- */

static bool is_over_share(const struct cold_space *space) {
    return cold_figure(&space->figures.live_bytes) > cold_space_share(space);
}

/* A pass is due when a third of the store's bytes is dead. Near the limit an eighth suffices,
 * because cold_space_room() lets writers wait for so many dead bytes. */
static bool has_too_much_dead(const struct cold_store *cold) {
    const struct cold_space *space = cold->space;
    const uint64_t dead_bytes = cold->record_bytes - cold->live_bytes;
    if (cold_figure(&space->figures.active_bytes) >= cold_space_limit(space) / 20 * 17) {
        return dead_bytes > cold->record_bytes / 8;
    }
    return dead_bytes > cold->record_bytes / 3 && dead_bytes >= space->plan.buffer_bytes;
}

/* The unmarked file with the lowest part of live bytes, if that part is at most `density`. */
static struct cold_file_row *find_sparsest(const struct cold_store *cold, double density) {
    struct cold_file_row *found = NULL;
    for (uint32_t i = 0; i < cold->rows_count; i++) {
        struct cold_file_row *row = &cold->rows[i];
        if (row->file != NULL && !row->is_compacted &&
            (double)row->live_bytes / (double)row->file->end <= density) {
            density = (double)row->live_bytes / (double)row->file->end;
            found = row;
        }
    }
    return found;
}

/* Makes the files with dead records overdue, when the oldest such record has had its time. */
static void age_dead_records(struct store *store) {
    struct cold_store *cold = store->cold;
    struct cold_compaction *compaction = &cold->compaction;
    const int64_t dead_ms_max =
        atomic_load_explicit(&cold->space->dead_ms_max, memory_order_relaxed);
    if (dead_ms_max == 0 || cold->record_bytes == cold->live_bytes) {
        compaction->dead_ms = 0;
    } else if (compaction->dead_ms == 0) {
        compaction->dead_ms = store->now_ms;
    } else if (llabs(store->now_ms - compaction->dead_ms) >= dead_ms_max) {
        compaction->dead_ms = 0;
        compaction->has_overdue = true;
        for (uint32_t i = 0; i < cold->rows_count; i++) {
            struct cold_file_row *row = &cold->rows[i];
            row->is_overdue = row->file != NULL && row->live_bytes < row->file->end;
        }
    }
}

/* Returns the next file for a pass, or NULL. Files that are overdue come first. */
static struct cold_file_row *find_next(struct cold_store *cold, double density) {
    for (uint32_t i = 0; cold->compaction.has_overdue && i < cold->rows_count; i++) {
        if (cold->rows[i].is_overdue) {
            return &cold->rows[i];
        }
    }
    cold->compaction.has_overdue = false;
    return find_sparsest(cold, density);
}

/* Marks the files of a pass: at least one, and no file that is denser than the store unless it is
 * overdue. */
static void pass_begin(struct cold_store *cold) {
    struct cold_compaction *compaction = &cold->compaction;
    const double density = (double)cold->live_bytes / (double)cold->record_bytes;
    uint64_t marked_bytes = 0;
    compaction->is_running = true;
    compaction->has_walked = false;
    compaction->has_moved = false;
    compaction->slot_min = SLOTS;
    compaction->slot_max = 0;
    struct cold_file_row *row = find_next(cold, 1);
    while (row != NULL && marked_bytes <= cold->live_bytes / PASS_PART) {
        row->is_compacted = true;
        row->is_overdue = false;
        marked_bytes += row->live_bytes;
        if (row->slot_min < compaction->slot_min) {
            compaction->slot_min = row->slot_min;
        }
        if (row->slot_max > compaction->slot_max) {
            compaction->slot_max = row->slot_max;
        }
        row = find_next(cold, density);
    }
    if (cold->has_open_file && cold->rows[cold->open_row].is_compacted) {
        cold_seal(cold);
    }
}

/* A marked file that is still there has a key that the walk missed. A later pass takes the file. */
static void pass_end(struct store *store) {
    struct cold_store *cold = store->cold;
    for (uint32_t i = 0; i < cold->rows_count; i++) {
        cold->rows[i].is_compacted = false;
    }
    cold->compaction.is_running = false;
    if (!cold->compaction.has_moved) {
        cold->compaction.fruitless_ms = store->now_ms;
    }
}

/* ---- listing and reading ---- */

static bool batch_is_full(const struct cold_compaction *compaction) {
    return compaction->value_bytes + compaction->keys.length + compaction->items.length >=
           COLD_BATCH_BYTES;
}

static bool list_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    const struct store *store = context;
    struct cold_compaction *compaction = &store->cold->compaction;
    const struct entry *entry = table_cell_element(*cell);
    if (!entry_is_on_disk(entry) || !store->cold->rows[entry_locator(entry).file].is_compacted) {
        return true;
    }
    const struct item item = {
        .record = cold_record_of(store, entry),
        .key_at = compaction->keys.length,
        .value_at = compaction->value_bytes,
        .key_length = (uint32_t)entry_key(entry).length,
        .database = walk->database,
        .slot = (uint16_t)walk->slot,
    };
    cold_file_hold(item.record.file);
    buffer_append(&compaction->items, &item, sizeof(item));
    buffer_append_span(&compaction->keys, entry_key(entry));
    compaction->value_bytes += item.record.length;
    return !batch_is_full(compaction);
}

/* The job: reads all values of the batch. */
static void batch_read(struct cold_job *job) {
    struct cold_compaction *compaction = LIST_ENTRY(job, struct cold_compaction, job);
    const size_t count = items_count(compaction);
    struct cold_read *reads = memory_alloc(count * sizeof(*reads));
    compaction->values = memory_alloc(compaction->value_bytes);
    for (size_t i = 0; i < count; i++) {
        const struct item *item = item_at(compaction, i);
        reads[i] = (struct cold_read){.record = item->record,
                                      .target = compaction->values + item->value_at};
    }
    cold_read_all(reads, count);
    memory_free(reads);
    atomic_store(&compaction->is_read, true);
}

/* Lists the next values of the marked files, and submits a batch that is complete. */
static void list_step(struct store *store) {
    struct cold_compaction *compaction = &store->cold->compaction;
    const struct cold_walk_plan plan = {.slot_min = compaction->slot_min,
                                        .slot_max = compaction->slot_max,
                                        .visit = list_visit,
                                        .context = store};
    compaction->has_walked = cold_walk_step(&compaction->walk, store, &plan);
    if (batch_is_full(compaction) || (compaction->has_walked && items_count(compaction) > 0)) {
        compaction->is_submitted = true;
        compaction->job.run = batch_read;
        atomic_store(&compaction->is_read, false);
        cold_space_submit(store->cold->space, &compaction->job);
    }
}

/* ---- rewriting ---- */

/* Gives the item's key a new record, or its value if `warms`. A key that has changed is left. */
static void rewrite(struct store *store, const struct item *item, bool warms) {
    struct cold_store *cold = store->cold;
    const struct span value =
        span_of(cold->compaction.values + item->value_at, item->record.length);
    struct place place = {
        .store = store,
        .key = item->key_length == 0
                   ? span_of("", 0)
                   : span_of(cold->compaction.keys.bytes + item->key_at, item->key_length),
        .database = item->database,
        .slot = item->slot,
    };
    place.hash = store_hash(store, place.key);
    place_find(&place);
    if (!cold_is_at(&place, &item->record)) {
        return;
    }
    struct entry *entry = table_cell_element(*place.cell);
    const struct cold_locator old = entry_locator(entry);
    if (warms) {
        cold_put_value(&place, value);
    } else {
        struct cold_locator moved = old;
        cold_record_add(cold, item->slot, value, &moved);
        memcpy(entry_content_bytes(entry), &moved, sizeof(moved));
        cold_count(&cold->space->figures.compacted_bytes, (int64_t)value.length);
    }
    cold_record_drop(cold, &old);
    cold->compaction.has_moved = true;
}

/* Rewrites the next values of a batch that has been read. Compaction may queue more buffers than
 * the sweep, so a bulk load cannot starve it. */
static enum cold_compaction_state rewrite_step(struct store *store, bool warms) {
    const struct cold_space *space = store->cold->space;
    struct cold_compaction *compaction = &store->cold->compaction;
    if (!warms && atomic_load(&space->write_error) != 0) {
        /* The batch must not hold files that a full disk needs back. */
        cold_compaction_free(compaction);
        compaction->walk = (struct cold_walk){0};
        compaction->has_walked = true;
        return COLD_COMPACTION_GOES_ON;
    }
    if (!warms && atomic_load(&space->queued_buffers) >= COLD_QUEUED_BUFFERS_MAX * 5 / 4) {
        return COLD_COMPACTION_WAITS;
    }
    for (size_t bytes = 0;
         bytes < COLD_REWRITE_BYTES && compaction->items_done < items_count(compaction);) {
        const struct item *item = item_at(compaction, compaction->items_done++);
        rewrite(store, item, warms);
        bytes += item->record.length + item->key_length + sizeof(*item);
    }
    if (compaction->items_done == items_count(compaction)) {
        cold_compaction_free(compaction);
    }
    return COLD_COMPACTION_GOES_ON;
}

/* Whether a new pass should begin. */
static bool pass_is_due(const struct store *store, bool warms) {
    const struct cold_store *cold = store->cold;
    return cold->keys > 0 &&
           (warms || ((cold->compaction.has_overdue || has_too_much_dead(cold)) &&
                      atomic_load(&cold->space->write_error) == 0)) &&
           llabs(store->now_ms - cold->compaction.fruitless_ms) >= FRUITLESS_PAUSE_MS;
}

enum cold_compaction_state cold_compaction_step(struct store *store, bool has_memory) {
    struct cold_compaction *compaction = &store->cold->compaction;
    const bool warms = has_memory && is_over_share(store->cold->space);
    age_dead_records(store);
    if (!compaction->is_running) {
        if (!pass_is_due(store, warms)) {
            return COLD_COMPACTION_RESTS;
        }
        pass_begin(store->cold);
    }
    if (compaction->is_submitted) {
        return atomic_load(&compaction->is_read) ? rewrite_step(store, warms)
                                                 : COLD_COMPACTION_WAITS;
    }
    if (compaction->has_walked) {
        pass_end(store);
    } else {
        list_step(store);
    }
    return COLD_COMPACTION_GOES_ON;
}
