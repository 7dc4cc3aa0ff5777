#include "node/snapshot/saving_parts.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/snapshot/snapshot_sizes.h"
#include "core/snapshot/snapshot_store.h"
#include "node/snapshot/log_place.h"
#include "node/snapshot/sync_marker.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/applying.h"

#include <errno.h>
#include <time.h>

/* Of the node. */
static void count_keys(struct saving *saving) {
    const struct keyspace *keyspace = saving->server->node.keyspace;
    saving->keys_total = 0;
    buffer_clear(&saving->sizes);
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        struct rdb_database size = {.number = i, .keys = keyspace_keys(keyspace, i)};
        if (size.keys > 0) {
            size.volatile_keys = keyspace_volatile_keys(keyspace, i);
            saving->keys_total += size.keys;
            snapshot_sizes_write(&saving->sizes, &size);
        }
    }
}

/* Under a stop: notes where the log stands, takes the options, and begins the cut. */
static void begin_image(void *context) {
    struct saving *saving = context;
    struct node *node = &saving->server->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    saving->begin_history = oplog_origin(saving->log).history;
    atomic_store(&saving->spool.needed_from, SAVING_SPOOL_UNDECIDED);
    const bool has_own_log =
        saving->job == SAVING_RESCUE && saving->log_kind == SAVING_LOG_OF_SNAPSHOT;
    saving->begin = node_state(node)->is_replica && !has_own_log ? applying_drain(node)
                                                                 : oplog_end_position(saving->log);
    saving_spool_begin(saving);
    const char *dir = saving_options(saving)->dir;
    saving_file_name(saving_options(saving)->dbfilename, saving->name);
    if (saving->job == SAVING_COPY) {
        saving_temporary_name(saving->server, SAVING_TEMPORARY_COPY, saving->name);
    }
    if (saving->job == SAVING_REWRITE) {
        memcpy(saving->name, saving->start_name, sizeof(saving->name));
        dir = saving->start_dir;
    }
    if (saving->job == SAVING_RESCUE) {
        saving_rescue_set_name(saving);
        dir = saving->start_dir;
    }
    memory_free(saving->dir);
    saving->dir = memory_copy_string(dir);
    saving->is_elsewhere =
        !disk_is_at(&saving->place, saving_uses_start_dir(saving->job) ? dir : ".");
    if (saving->job == SAVING_SNAPSHOT) {
        saving_rdb_prepare(saving);
    }
    mutex_lock(&saving->mutex);
    saving_undo_configure(saving);
    mutex_unlock(&saving->mutex);
    saving->is_compressed = saving_options(saving)->rdbcompression;
    /* Other snapshots are read again at once, for the RDB file or by the next start. */
    saving->is_direct =
        saving->job == SAVING_REWRITE && saving_options(saving)->log_direct != LOG_DIRECT_NO;
    saving->changes_at_begin = saving_changes(node);
    saving_erasure_begin(saving);
    count_keys(saving);
    saving->cutting = cutting_begin(node, saving->server->options->store.maxmemory != 0);
}

/* Under a stop: keeps the statistics of the cut, and ends it. */
static void end_image(void *context) {
    struct saving *saving = context;
    saving->captured_job = saving->step.begun;
    saving->early_buckets = atomic_load(&saving->cutting->early_buckets);
    saving->writes_held = atomic_load(&saving->cutting->writes_held);
    cutting_end(saving->cutting);
    saving->cutting = NULL;
}

/* A log that is there for this snapshot alone: when it fails, no snapshot comes of it, and what
 * waits in it would hold writes. The log that is kept gets over an error by itself. */
static int own_log_error(const struct saving *saving) {
    return saving->log_kind == SAVING_LOG_OF_SNAPSHOT ? -oplog_error(saving->log) : 0;
}

/* Writes the chunks of the cut. After a failure, it ends the cut and discards the rest. */
static int write_images(struct saving *saving, struct snapshot_writer *writer,
                        struct buffer *report) {
    struct buffer room = BUFFER_EMPTY;
    struct image_chunk *chunk;
    int error = 0;
    saving->new_raw_bytes = 0;
    while ((chunk = cutting_take(saving->cutting)) != NULL) {
        size_t bytes = image_chunk_bytes(chunk);
        saving->new_raw_bytes += bytes;
        if (error == 0 && saving_gives_up(saving)) {
            error = -ECANCELED;
            cutting_give_up(saving->cutting);
        }
        if (error == 0) {
            error = own_log_error(saving);
            error = error != 0 ? error : saving_spool_error(saving, report);
            error = error != 0 ? error : snapshot_write_chunk(writer, chunk, &room);
            if (error != 0) {
                cutting_give_up(saving->cutting);
            }
        }
        cutting_chunk_free(&saving->server->node, chunk);
        cutting_stored(saving->cutting, bytes);
    }
    cutting_turn_give(&saving->server->node.cutting_turn);
    buffer_free(&room);
    for (uint32_t slot = 0; error == 0 && slot < SLOTS; slot++) {
        const struct cutting_slot *done = &saving->cutting->slots[slot];
        snapshot_writer_slot(writer, (uint16_t)slot, done->position, done->keys);
    }
    cutting_free_slots(saving->cutting);
    return error;
}

/* What a tick appended must be in the file before it is read from there. */
static int wait_until_written(const struct saving *saving, uint64_t position) {
    const struct timespec pause = {.tv_nsec = 1000000};
    while (oplog_written_position(saving->log) < position) {
        int error = oplog_error(saving->log);
        if (error != 0) {
            return -error;
        }
        nanosleep(&pause, NULL);
    }
    return 0;
}

static struct snapshot_writer *writer_new(struct saving *saving, const struct disk *folder,
                                          struct buffer *report, int *error) {
    char name[DISK_NAME_BYTES_MAX];
    saving_temporary_name(saving->server, SAVING_TEMPORARY_SNAPSHOT, name);
    struct snapshot_writer_plan plan = {
        .disk = *folder,
        .name = name,
        .header =
            {
                .history = saving->begin_history,
                .begin = saving->begin,
                .begin_ms = clock_wall_ms(),
                .databases = saving->server->node.keyspace->database_count,
                .is_shared = saving->log_kind == SAVING_LOG_MEMORY,
            },
        .is_compressed = saving->is_compressed,
        .is_direct = saving->is_direct,
        .report = report,
        .pause = pacer_pause,
        .pause_context = &saving->account,
    };
    memcpy(plan.header.node_id, saving->node_id, sizeof(plan.header.node_id));
    return snapshot_writer_new(&plan, error);
}

/* All positions of a file are of one history. */
static bool has_turned(const struct saving *saving) {
    struct history history = oplog_origin(saving->log).history;
    return !history_equal(&history, &saving->begin_history);
}

/* Removes the sync marker after a snapshot has been published. Outside a cluster, the replicator
 * can begin another load at any moment. The marker then belongs to that load, and stays. */
static int remove_sync_marker(struct saving *saving) {
    if (saving->server->node.cluster != NULL) {
        return sync_marker_remove(&saving->place);
    }
    int error = 0;
    mutex_lock(&saving->marker_mutex);
    if (atomic_load(&saving->has_sync_marker) && !saving_gives_up(saving)) {
        error = sync_marker_remove(&saving->place);
        atomic_store(&saving->has_sync_marker, error != 0);
    }
    mutex_unlock(&saving->marker_mutex);
    return error;
}

/* Writes the slot snapshots and the WAL that was appended meanwhile, then publishes the file. The
 * WAL shares the disk during the first part, because every delay there adds WAL to copy. */
static int write_file(struct saving *saving, struct snapshot_writer *writer,
                      struct buffer *report) {
    oplog_share_disk(saving->log, true);
    int error = write_images(saving, writer, report);
    oplog_share_disk(saving->log, false);
    saving_spool_stop(saving);
    uint64_t end = oplog_end_position(saving->log);
    /* This check comes after `end` is read, because a full sync from Redis logs its flush. */
    if (error == 0 && saving_gives_up(saving)) {
        error = -ECANCELED;
    }
    if (error == 0 && has_turned(saving)) {
        buffer_append_string(report,
                             "the replication ID changed while the snapshot was being saved");
        error = -EAGAIN;
    }
    if (error == 0 && saving->sizes.length > 0) {
        error = snapshot_writer_add(
            writer,
            &(struct snapshot_content){.kind = SNAPSHOT_NODE, .raw = buffer_span(&saving->sizes)});
    }
    if (error == 0) {
        error = wait_until_written(saving, end);
    }
    if (error == 0) {
        error = saving_spool_write_tail(saving, writer, end, report);
    }
    if (error == 0) {
        error = log_settle(saving->log);
    }
    if (error != 0) {
        saving_spool_end(saving); /* Writes must not wait while the file is deleted. */
        snapshot_writer_abandon(writer);
        return error;
    }
    struct snapshot_finish finish = {.name = saving->name, .end = end, .end_ms = clock_wall_ms()};
    saving->new_end = end;
    saving->new_file_bytes = snapshot_writer_bytes(writer);
    saving->new_is_for_start = strcmp(saving->name, saving->start_name) == 0 &&
                               strcmp(saving->dir, saving->start_dir) == 0;
    if (saving->new_is_for_start) {
        saving_undo_keep(saving);
    }
    error = snapshot_writer_finish(writer, &finish);
    return error == 0 && saving->new_is_for_start ? remove_sync_marker(saving) : error;
}

/* Nobody wants the chunks. */
static void drop_images(struct saving *saving) {
    cutting_give_up(saving->cutting);
    for (struct image_chunk *chunk; (chunk = cutting_take(saving->cutting)) != NULL;) {
        cutting_stored(saving->cutting, image_chunk_bytes(chunk));
        cutting_chunk_free(&saving->server->node, chunk);
    }
    cutting_turn_give(&saving->server->node.cutting_turn);
}

/* Lets the new snapshot reuse the page cache of the old one. This precedes the cut, during which
 * writes may wait for this thread. */
static void uncache_old_snapshot(const struct saving *saving) {
    if (saving->job == SAVING_SNAPSHOT && saving->place.uncache != NULL) {
        saving->place.uncache(saving->place.context, saving->start_name);
    }
}

int saving_write_snapshot(struct saving *saving, struct buffer *report) {
    saving->account = (struct pacer_account){.pacer = saving->server->node.pacer};
    uncache_old_snapshot(saving);
    cutting_turn_take(&saving->server->node.cutting_turn);
    stop_visit(&saving->server->node, begin_image, saving);
    int error = saving->is_elsewhere ? -EAGAIN : 0; /* Its log is where dir was before. */
    struct snapshot_writer *writer =
        error == 0 ? writer_new(saving, &saving->place, report, &error) : NULL;
    if (writer != NULL) {
        error = write_file(saving, writer, report);
    } else {
        drop_images(saving);
    }
    saving_spool_end(saving);
    stop_visit(&saving->server->node, end_image, saving);
    return error;
}
