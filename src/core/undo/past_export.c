#include "core/undo/past_export.h"

#include "base/memory.h"
#include "core/commands/redis_version.h"
#include "core/execute/conversion.h"
#include "core/snapshot/snapshot_sizes.h"
#include "core/snapshot/snapshot_store.h"
#include "core/store/image/cut.h"

#include <stdio.h>

/* Of the snapshot that an RDB file is made of. */
#define SNAPSHOT_SUFFIX ".whole"
/* About what a bucket's entries have, for the pace. */
#define BUCKET_BYTES 512

struct export {
    struct past *past;
    const struct past_plan *plan;
    const struct past_export *wanted;
    struct snapshot_writer *writer;
    int error;                  /* the writer's */
    struct buffer room;         /* for a chunk with blocks */
    struct buffer expired;      /* pointers to entries */
    struct rdb_database *sizes; /* by database */
    uint64_t slot_keys[SLOTS];
};

static bool goes_on(const struct export *export) {
    if (export->error == 0 && !past_pace_goes_on(&export->plan->pace)) {
        buffer_append_string(export->plan->report, PAST_GIVEN_UP);
        return false;
    }
    return export->error == 0;
}

/* ---- keys that had expired ---- */

static void collect_expired(void *element, void *context) {
    struct export *export = context;
    int64_t expiry_ms = entry_expiry(element);
    if (expiry_ms != ENTRY_NO_EXPIRY && expiry_ms <= export->plan->moment->time_ms) {
        buffer_append(&export->expired, (const void *)&element, sizeof(element));
    }
}

static void remove_collected(struct export *export, struct store *store, uint32_t database,
                             uint16_t slot) {
    for (size_t at = 0; at < export->expired.length; at += sizeof(void *)) {
        void *entry;
        memcpy((void *)&entry, export->expired.bytes + at, sizeof(entry));
        struct span key = entry_key(entry);
        uint64_t hash = store_hash(store, key);
        store_remove(store, database, slot, hash, store_find(store, database, slot, hash, key));
    }
    buffer_clear(&export->expired);
}

static bool remove_expired(struct export *export, struct store *store, uint32_t database) {
    uint64_t buckets = 0;
    for (uint32_t slot = store_next_slot(store, database, 0); slot < SLOTS;
         slot = store_next_slot(store, database, slot + 1)) {
        const struct table *table = store_table(store, database, (uint16_t)slot);
        uint64_t position = 0;
        do {
            position = table_scan(table, position, collect_expired, export);
            remove_collected(export, store, database, (uint16_t)slot);
            if (++buckets % (PAST_PACE_BYTES / BUCKET_BYTES) == 0 && !goes_on(export)) {
                return false;
            }
        } while (position != 0);
    }
    return true;
}

/* Drops the keys of a database that belong to other slots than the chosen ones. */
static void remove_foreign(const struct export *export, struct store *store, uint32_t database) {
    const struct key_choice *choice = export->plan->choice;
    for (uint32_t slot = 0;
         choice->sharded != NULL && (slot = store_next_slot(store, database, slot)) < SLOTS;
         slot++) {
        if (!key_choice_owns(choice, database, (uint16_t)slot)) {
            store_flush_slot(store, database, (uint16_t)slot);
        }
    }
}

/* ---- the snapshot ---- */

static uint64_t image_position(void *context) {
    (void)context;
    return SNAPSHOT_OWN_POSITION;
}

static void write_chunk(void *context, struct image_chunk *chunk) {
    struct export *export = context;
    export->error = snapshot_write_chunk(export->writer, chunk, &export->room);
    image_chunk_free(chunk);
}

/* A slot may come in several parts. */
static void count_slot(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct export *export = context;
    (void)position;
    export->slot_keys[slot] += keys;
}

static bool write_store(struct export *export, struct store *store) {
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct database *database = store->databases[i];
        if (database == NULL) {
            continue;
        }
        remove_foreign(export, store, i);
        if (database->earliest_ms <= export->plan->moment->time_ms &&
            !remove_expired(export, store, i)) {
            return false;
        }
        export->sizes[i].keys += database->keys;
        export->sizes[i].volatile_keys += database->volatile_keys;
    }
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = store,
        .target = {.context = export,
                   .position = image_position,
                   .chunk = write_chunk,
                   .slot_done = count_slot},
        .slot_first = store->slot_first,
        .slot_count = store->slot_count,
        .step_bytes = PAST_PACE_BYTES,
        .has_access = export->plan->options->maxmemory != 0,
    });
    struct cut_work work = {0};
    bool is_done = false;
    while (!is_done && goes_on(export)) {
        is_done = cut_step(cut, &work);
    }
    cut_free(cut);
    return is_done && export->error == 0;
}

static bool write_parts(struct export *export) {
    struct past_part *part;
    enum past_status status;
    while ((status = past_next(export->past, &part)) == PAST_PART) {
        const struct store *store = part->store;
        uint32_t slot_end = store->slot_first + (part->is_last ? store->slot_count : 0);
        bool is_written = write_store(export, part->store);
        past_part_free(part);
        if (!is_written) {
            return false;
        }
        if (export->wanted->progress != NULL) {
            export->wanted->progress(export->wanted->context, slot_end);
        }
    }
    return status == PAST_END;
}

static void write_libraries(struct export *export) {
    LIST_FOR_EACH(link, &past_libraries(export->past)->list) {
        struct image_chunk *chunk = image_chunk_new();
        image_write_slot(chunk, 0, 0);
        image_write_library(chunk, LIST_ENTRY(link, struct library, link));
        write_chunk(export, chunk);
    }
}

static void write_catalog(struct export *export) {
    struct buffer serialized = BUFFER_EMPTY;
    past_write_catalog(export->past, &serialized);
    if (serialized.length > 0) {
        struct image_chunk *chunk = image_chunk_new();
        image_write_slot(chunk, 0, 0);
        image_write_catalog(chunk, buffer_span(&serialized));
        write_chunk(export, chunk);
    }
    buffer_free(&serialized);
}

/* Writes how many keys each chosen slot and each database has. Keys of whole databases may be in
 * further slots. Answers how many keys there are. */
static uint64_t write_counts(struct export *export) {
    uint64_t keys = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (slot_set_has(key_choice_owning_slots(export->plan->choice), (uint16_t)slot) ||
            export->slot_keys[slot] > 0) {
            snapshot_writer_slot(export->writer, (uint16_t)slot, SNAPSHOT_OWN_POSITION,
                                 export->slot_keys[slot]);
            keys += export->slot_keys[slot];
        }
    }
    buffer_clear(&export->room);
    for (uint32_t i = 0; i < past_databases(export->past); i++) {
        export->sizes[i].number = i;
        if (export->sizes[i].keys > 0) {
            snapshot_sizes_write(&export->room, &export->sizes[i]);
        }
    }
    if (keys > 0) {
        const struct snapshot_content content = {.kind = SNAPSHOT_NODE,
                                                 .raw = buffer_span(&export->room)};
        snapshot_writer_add(export->writer, &content);
    }
    return keys;
}

static bool write_snapshot(struct export *export, const char *name, uint64_t *keys) {
    const int64_t time_ms = export->plan->moment->time_ms;
    const struct history none = {0};
    struct snapshot_writer_plan plan = {
        .disk = *export->wanted->target,
        .name = export->wanted->temporary_name,
        .header = {.history = history_fork(&none),
                   .begin = SNAPSHOT_OWN_POSITION,
                   .begin_ms = time_ms,
                   .databases = past_databases(export->past)},
        .is_compressed = export->wanted->compresses,
        .report = export->plan->report,
    };
    random_seed_bytes(plan.header.node_id, sizeof(plan.header.node_id));
    int error = 0;
    export->writer = snapshot_writer_new(&plan, &error);
    if (export->writer == NULL) {
        return false;
    }
    write_libraries(export);
    write_catalog(export);
    if (export->error != 0 || !write_parts(export)) {
        snapshot_writer_abandon(export->writer);
        return false;
    }
    *keys = write_counts(export);
    return snapshot_writer_finish(export->writer,
                                  &(struct snapshot_finish){.name = name,
                                                            .end = SNAPSHOT_OWN_POSITION,
                                                            .end_ms = time_ms}) == 0;
}

/* ---- the RDB file ---- */

struct paced {
    const struct past_pace *pace;
    bool is_given_up;
};

static bool conversion_goes_on(void *context) {
    struct paced *paced = context;
    paced->is_given_up = paced->is_given_up || !past_pace_goes_on(paced->pace);
    return !paced->is_given_up;
}

static bool write_rdb(const struct past_plan *plan, const struct past_export *wanted,
                      const char *snapshot) {
    struct paced paced = {.pace = &plan->pace};
    const struct conversion_plan conversion = {
        .source = wanted->target,
        .source_name = snapshot,
        .target = wanted->target,
        .target_name = wanted->name,
        .temporary_name = wanted->temporary_name,
        .options = plan->options,
        .now_ms = plan->moment->time_ms,
        .compresses = wanted->compresses,
        .redis_version = REDIS_VERSION,
        .has_room = conversion_goes_on,
        .context = &paced,
    };
    size_t reported = plan->report->length;
    uint64_t position;
    uint64_t keys;
    bool is_done = conversion_to_rdb(&conversion, &position, &keys, plan->report) == IMPORT_DONE;
    if (!is_done && paced.is_given_up) {
        plan->report->length = reported; /* Drops its wrong "no space" text. */
        buffer_append_string(plan->report, PAST_GIVEN_UP);
    }
    return is_done;
}

bool past_export(struct past *past, const struct past_plan *plan, const struct past_export *wanted,
                 uint64_t *keys) {
    char snapshot[DISK_NAME_BYTES_MAX];
    snprintf(snapshot, sizeof(snapshot), "%s" SNAPSHOT_SUFFIX, wanted->temporary_name);
    struct export *export = memory_alloc_zeroed(sizeof(*export));
    export->past = past;
    export->plan = plan;
    export->wanted = wanted;
    export->sizes = memory_alloc_zeroed(past_databases(past) * sizeof(*export->sizes));
    bool is_done = write_snapshot(export, wanted->is_rdb ? snapshot : wanted->name, keys);
    buffer_free(&export->room);
    buffer_free(&export->expired);
    memory_free(export->sizes);
    memory_free(export);
    if (wanted->is_rdb) {
        is_done = is_done && write_rdb(plan, wanted, snapshot);
        wanted->target->remove(wanted->target->context, snapshot);
    }
    return is_done;
}
