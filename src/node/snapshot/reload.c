#include "node/snapshot/reload.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/effect.h"
#include "core/commands/effect_codec.h"
#include "core/execute/snapshot_save.h"
#include "core/snapshot/snapshot_reader.h"
#include "core/store/cold/cold.h"
#include "core/store/index_catalog.h"
#include "core/store/payload/value_codec.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/slots/loading.h"
#include "node/worker/tracking/tracking.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static void pause_a_moment(void) {
    const struct timespec moment = {.tv_nsec = 1000000};
    nanosleep(&moment, NULL);
}

/* Earlier calls of the same stop left their changes with its executor, whoever owns the slots. */
static void append_all(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
}

/* Completes a move's digest that is half done: the worker's own cut waits for it. */
static void finish_other_cut(const struct worker *worker) {
    while (worker_store(worker)->open_cut != NULL &&
           worker_store(worker)->open_cut != worker_store_state(worker)->cut) {
        cut_step(worker_store(worker)->open_cut, &(struct cut_work){0});
    }
}

/* Completes the image that is being cut. The saving thread takes the chunks of a snapshot
 * meanwhile, or gives the snapshot up. The chunks for a replica or a move stay in memory. */
static void finish_image(struct node *node) {
    digesting_give_up(node);
    append_all(node); /* An image must not have what stands behind its position. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        finish_other_cut(node->workers[i]);
        while (worker_store_state(node->workers[i])->cut != NULL) {
            cutting_step_in_stop(node->workers[i]);
            if (node->workers[i]->cutting.waits) {
                pause_a_moment();
            }
        }
    }
}

/* ---- out ---- */

/* Images of all slots, in a file of this name. 0 or a negative errno. */
static int write_file(const struct server *server, const struct disk *folder, const char *name,
                      struct buffer *report) {
    const struct node *node = &server->node;
    const struct history none = {0};
    char temporary[DISK_NAME_BYTES_MAX];
    saving_temporary_name(server, SAVING_TEMPORARY_RELOAD_PART, temporary);
    struct snapshot_writer_plan plan = {
        .disk = *folder,
        .name = temporary,
        .header = {.history = history_fork(&none),
                   .begin = SNAPSHOT_OWN_POSITION,
                   .begin_ms = clock_wall_ms(),
                   .databases = node->keyspace->database_count},
        .is_compressed = server->options->server.rdbcompression,
        .report = report,
    };
    int error = 0;
    struct snapshot_writer *writer = snapshot_writer_new(&plan, &error);
    if (writer == NULL) {
        return error;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        snapshot_save_store(writer, worker_store(node->workers[i]),
                            server->options->store.maxmemory != 0);
    }
    return snapshot_writer_finish(writer, &(struct snapshot_finish){.name = name,
                                                                    .end = SNAPSHOT_OWN_POSITION,
                                                                    .end_ms = clock_wall_ms()});
}

/* ---- in ---- */

/* Drops the records of transactions over shards, without effects. */
static void clear_records(const struct keyspace *keyspace) {
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        records_clear(keyspace->stores[i]);
    }
}

/* Appends an entry of record_put for each record of a transaction over shards. */
static void save_records(const struct keyspace *keyspace, struct buffer *entries) {
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        LIST_FOR_EACH(link, records_all(keyspace->stores[i])) {
            const struct record *record = LIST_ENTRY(link, struct record, link);
            effect_write(entries, &(struct effect_record){.effect = {.kind = EFFECT_RECORD_PUT,
                                                                     .field = record->name,
                                                                     .value = record->value},
                                                          .slot = record->slot});
        }
    }
}

/* Replaces all records by those that save_records() has written. */
static void restore_records(const struct keyspace *keyspace, struct span entries) {
    struct effect_record entry;
    clear_records(keyspace);
    while (effect_read(&entries, &entry) == EFFECT_READ_DONE) {
        effect_apply_to_record(keyspace_store(keyspace, entry.slot), entry.slot, &entry.effect);
    }
}

/* Drops all keys, records and index definitions, without effects. Frees their memory at once. */
static void flush_all(const struct keyspace *keyspace) {
    clear_records(keyspace);
    index_catalog_load(keyspace_catalog(keyspace), span_of("", 0));
    for (uint32_t database = 0; database < keyspace->database_count; database++) {
        const struct effect flush = {.kind = EFFECT_DATABASE_FLUSH, .number = database};
        for (uint32_t i = 0; i < keyspace->store_count; i++) {
            effect_apply_to_database(keyspace->stores[i], &flush);
        }
    }
    /* The old values must leave their room, in memory and on disk, to the new ones. */
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        struct store *store = keyspace->stores[i];
        while (!list_is_empty(&store->graveyard)) {
            store_bury_step(store, TICK_BURIED_ELEMENTS_MAX);
        }
    }
}

/* Loads the data on this thread. The workers take turns, because they share what they read. */
static bool load(const struct loading_plan *plan, struct buffer *report) {
    struct node *node = plan->node;
    tracking_flushed(node);
    struct loading *loading = loading_begin(plan);
    while (loading->working > 0) {
        for (uint32_t i = 0; i < node->worker_count; i++) {
            loading_step(node->workers[i]);
        }
    }
    bool has_failed = atomic_load(&loading->has_failed);
    buffer_append_span(report, buffer_span(&loading->report));
    loading_end(loading);
    node_set_flag(node, NODE_IS_LOADING, false);
    return !has_failed;
}

static bool open_snapshot(const struct server *server, const struct disk *folder, const char *name,
                          struct snapshot_reader **snapshot, struct buffer *report) {
    if (snapshot_reader_open(folder, name, snapshot, report) != SNAPSHOT_READ_DONE) {
        return false;
    }
    if ((*snapshot)->header.databases > server->node.keyspace->database_count) {
        buffer_format(report, "%s was saved with %u databases, more than this server has", name,
                      (*snapshot)->header.databases);
        snapshot_reader_close(*snapshot);
        return false;
    }
    return true;
}

/* Whether all of it can be read, before what is there goes. */
static bool check_snapshot(const struct snapshot_reader *snapshot, struct buffer *report) {
    struct buffer content = BUFFER_EMPTY;
    enum snapshot_read_status status = SNAPSHOT_READ_DONE;
    for (uint32_t i = 0; status == SNAPSHOT_READ_DONE && i < snapshot->chunks_count; i++) {
        status = snapshot_reader_chunk(snapshot, i, &content, report);
    }
    buffer_free(&content);
    return status == SNAPSHOT_READ_DONE;
}

static bool check_log(const struct loading_plan *plan, struct buffer *report) {
    if (plan->log_from == plan->log_to) {
        return true;
    }
    struct oplog_reader_plan reading = {
        .disk = plan->log,
        .from = plan->log_from,
        .to = plan->log_to,
        .report = report,
    };
    struct oplog_reader *reader = NULL;
    enum oplog_read status = oplog_reader_open(&reading, &reader);
    struct oplog_frame frame;
    if (reader != NULL) {
        do {
            status = oplog_reader_next(reader, &frame);
        } while (status == OPLOG_READ_FRAME);
        oplog_reader_close(reader);
    }
    return status == OPLOG_READ_END;
}

static bool load_file(struct server *server, const struct disk *folder, const char *name,
                      const struct reload_options *options, struct buffer *report) {
    struct snapshot_reader *snapshot = NULL;
    if (!open_snapshot(server, folder, name, &snapshot, report)) {
        return false;
    }
    if (!check_snapshot(snapshot, report)) {
        snapshot_reader_close(snapshot);
        return false;
    }
    struct buffer records = BUFFER_EMPTY;
    if (options->no_save) {
        save_records(server->node.keyspace, &records);
    }
    if (!options->no_flush) {
        flush_all(server->node.keyspace);
    }
    struct loading_plan plan = {
        .node = &server->node,
        .snapshot = snapshot,
        .bytes = snapshot->end.size_bytes,
        .replaces = options->merges,
        .is_in_stop = true,
    };
    bool is_loaded = load(&plan, report);
    if (options->no_save) {
        /* An older snapshot takes keys back, but not what the shard has promised to others. */
        restore_records(server->node.keyspace, buffer_span(&records));
    }
    buffer_free(&records);
    snapshot_reader_close(snapshot);
    return is_loaded;
}

/* ---- what came from elsewhere goes into the log ---- */

/* Bytes of effects that one frame takes, and the effect that passes them. */
#define RECORD_FRAME_BYTES ((size_t)1024 * 1024)

struct recording {
    struct worker *worker; /* records for all */
    const struct oplog *log;
    struct store *store;
    struct place place; /* database and slot of what is visited */
    struct buffer payload;
};

static void record(const struct recording *recording, const struct place *place,
                   const struct effect *effect) {
    struct call_environment *environment = &recording->worker->executor.environment;
    const struct call call = {.environment = environment}; /* of no command */
    gate_begin_group(recording->worker);
    environment->observer.effect(environment->observer.context, &call, place, effect);
    if (oplog_batch_bytes(&recording->worker->batch) >= RECORD_FRAME_BYTES) {
        gate_append(recording->worker);
        while (oplog_is_full(recording->log) && oplog_error(recording->log) == 0) {
            pause_a_moment();
        }
    }
}

/* Logs one key with its whole value. */
static void record_visit(void *element, void *context) {
    const struct entry *entry = element;
    struct recording *recording = context;
    buffer_clear(&recording->payload);
    const struct entry *warm = cold_borrow(recording->store, entry);
    value_encode(warm, false, &recording->payload);
    cold_give_back(recording->store, entry, warm);
    recording->place.key = entry_key(entry);
    const struct effect effect = {
        .kind = EFFECT_VALUE_RESTORE,
        .value = buffer_span(&recording->payload),
        .number = VALUE_ACCESS_NEW,
        .expiry_ms = entry_expiry(entry),
    };
    record(recording, &recording->place, &effect);
}

/* Logs the store's keys in the database of recording->place. */
static void record_store(struct recording *recording, struct store *store) {
    recording->store = store;
    uint32_t database = recording->place.database;
    for (uint32_t slot = store_next_slot(store, database, store->slot_first); slot < SLOTS;
         slot = store_next_slot(store, database, slot + 1)) {
        const struct table *table = store_table(store, database, (uint16_t)slot);
        recording->place.slot = (uint16_t)slot;
        for (uint32_t i = 0; i < table->bucket_count; i++) {
            table_visit_bucket(table, i, record_visit, recording);
        }
    }
}

/* Logs the removal or the creation of each definition in a serialized catalog. */
static void record_definitions(const struct recording *recording, struct span serialized,
                               bool removes) {
    for (struct catalog_item item; catalog_read(&serialized, &item);) {
        const struct effect change = {.kind = EFFECT_INDEX_CHANGE,
                                      .field = item.name,
                                      .value = removes ? span_of("", 0) : item.source,
                                      .number = item.database};
        record(recording, NULL, &change);
    }
}

/* Logs all data, in place of what the log has told so far, which includes `old_catalog`. That takes
 * several record batches, so a crash meanwhile leaves a part of the data. */
static void record_all(const struct server *server, struct span old_catalog) {
    const struct node *node = &server->node;
    const struct keyspace *keyspace = node->keyspace;
    struct recording recording = {
        .worker = node->workers[0], .log = node_state(node)->log, .payload = BUFFER_EMPTY};
    for (uint32_t database = 0; database < keyspace->database_count; database++) {
        const struct effect flush = {.kind = EFFECT_DATABASE_FLUSH, .number = database};
        record(&recording, NULL, &flush);
        recording.place.database = database;
        for (uint32_t i = 0; i < keyspace->store_count; i++) {
            record_store(&recording, keyspace->stores[i]);
        }
    }
    record_definitions(&recording, old_catalog, true);
    buffer_clear(&recording.payload);
    index_catalog_write(keyspace_catalog(keyspace), &recording.payload);
    record_definitions(&recording, buffer_span(&recording.payload), false);
    gate_append(recording.worker);
    buffer_free(&recording.payload);
}

enum reload_status reload_snapshot(struct server *server, const struct reload_options *options,
                                   struct buffer *report) {
    struct node *node = &server->node;
    struct disk folder;
    int error = disk_open(&folder, ".");
    if (error != 0) {
        buffer_append_string(report, strerror(-error));
        return RELOAD_NOT_SAVED;
    }
    finish_image(node);
    char name[DISK_NAME_BYTES_MAX];
    if (options->no_save) {
        saving_file_name(server->options->server.dbfilename, name);
    } else {
        saving_temporary_name(server, SAVING_TEMPORARY_RELOAD, name);
        error = write_file(server, &folder, name, report);
    }
    enum reload_status status = RELOAD_NOT_SAVED;
    struct buffer old_catalog = BUFFER_EMPTY;
    index_catalog_write(keyspace_catalog(node->keyspace), &old_catalog);
    if (error == 0) {
        status =
            load_file(server, &folder, name, options, report) ? RELOAD_DONE : RELOAD_NOT_LOADED;
    }
    if (error == 0 && !options->no_save) {
        folder.remove(folder.context, name);
    } else if (error == 0 && node_state(node)->log != NULL) {
        record_all(server, buffer_span(&old_catalog));
    }
    buffer_free(&old_catalog);
    disk_close(&folder);
    return status;
}

/* ---- the log ---- */

/* Up to where the data is the log's. A replica's log goes on meanwhile, and ahead of the data: what
 * comes behind this place is still to be applied, once. */
static uint64_t data_end(struct node *node) {
    return node_state(node)->is_replica ? applying_drain(node)
                                        : oplog_end_position(node_state(node)->log);
}

/* What was appended must be in the files before it is read from there. */
static int wait_until_written(const struct oplog *oplog, uint64_t end) {
    while (oplog_written_position(oplog) < end) {
        if (oplog_error(oplog) != 0) {
            return oplog_error(oplog);
        }
        pause_a_moment();
    }
    return 0;
}

/* The snapshot must be of what the log goes on from. */
static bool belongs(struct server *server, const struct snapshot_reader *snapshot,
                    struct buffer *report) {
    struct lineage *own = memory_alloc_zeroed(sizeof(*own));
    uint64_t changes = 0;
    replication_lineage_read(server->replication, own, &changes);
    const struct lineage_part end = {.history = snapshot->header.history,
                                     .position = snapshot->end.end};
    bool answer = lineage_holds(own, &end);
    memory_free(own);
    if (!answer) {
        buffer_format(report, "the snapshot %s does not match the append-only log", snapshot->name);
    }
    return answer;
}

static bool load_log(struct server *server, const struct disk *folder,
                     const struct saving_start *start, uint64_t end, struct buffer *report) {
    struct snapshot_reader *snapshot = NULL;
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", start->dir, start->name);
    if (access(path, F_OK) == 0 && !open_snapshot(server, folder, start->name, &snapshot, report)) {
        return false;
    }
    struct loading_plan plan = {
        .node = &server->node,
        .snapshot = snapshot,
        .log = start->log,
        .log_from = snapshot == NULL ? 0 : snapshot->end.end,
        .log_to = end,
        .is_in_stop = true,
    };
    bool is_loaded = (snapshot == NULL ||
                      (belongs(server, snapshot, report) && check_snapshot(snapshot, report))) &&
                     check_log(&plan, report);
    if (is_loaded) {
        flush_all(server->node.keyspace);
        is_loaded = load(&plan, report);
    }
    if (snapshot != NULL) {
        snapshot_reader_close(snapshot);
    }
    return is_loaded;
}

enum reload_status reload_log(struct server *server, struct buffer *report) {
    struct node *node = &server->node;
    append_all(node);
    uint64_t end = data_end(node);
    int error = wait_until_written(node_state(node)->log, end);
    if (error != 0) {
        buffer_append_string(report, strerror(error));
        return RELOAD_NOT_SAVED;
    }
    struct saving_start start;
    saving_start_read(atomic_load(&server->saving), &start);
    struct disk folder;
    error = disk_open(&folder, start.dir);
    if (error != 0) {
        buffer_append_string(report, strerror(-error));
        return RELOAD_NOT_SAVED;
    }
    bool is_loaded = load_log(server, &folder, &start, end, report);
    disk_close(&folder);
    return is_loaded ? RELOAD_DONE : RELOAD_NOT_LOADED;
}
