#include "tests/unit/core/undo/written_node.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/oplog/oplog.h"
#include "core/snapshot/snapshot_store.h"

#include <sys/uio.h>

#define STEP_BYTES 2000

/* ---- the log ---- */

static void record(void *context, const struct call *call, const struct place *place,
                   const struct effect *effect) {
    struct written_node *node = context;
    (void)call;
    struct effect_record entry = {
        .effect = *effect, .slot = EFFECT_NODE_SLOT, .is_joined = node->is_in_group};
    if (place != NULL) {
        entry.key = place->key;
        entry.database = place->database;
        entry.slot = place->slot;
    }
    node->is_in_group = true;
    if (effect_write(&node->batch.bytes, &entry)) {
        oplog_batch_add_block(&node->batch, effect->block);
    }
}

static void ignore_progress(void *context) {
    (void)context;
}

struct written_node *written_node_new(uint64_t seed, uint64_t segment_bytes) {
    struct written_node *node = memory_alloc_zeroed(sizeof(*node));
    node->dataset = dataset_new(&(struct dataset_plan){
        .workers = WRITTEN_WORKERS, .databases = WRITTEN_DATABASES, .seed = seed});
    for (uint32_t i = 0; i < WRITTEN_WORKERS; i++) {
        struct call_observer *observer =
            &node->dataset->node.workers[i]->executor.environment.observer;
        observer->context = node;
        observer->effect = record;
        observer->databases = NULL; /* It would take the context for a worker. */
    }
    written_node_set_time(node, WRITTEN_BEGIN_MS);
    node->simulated = simulated_disk_new(seed);
    node->home = simulated_disk_interface(node->simulated);
    int error = disk_make_inside(&node->log, &node->home, "log");
    ASSERT(error == 0);
    node->oplog = oplog_open(&(struct oplog_plan){.disk = &node->log,
                                                  .history = history_fork(&(struct history){0}),
                                                  .segment_bytes = segment_bytes,
                                                  .progress = ignore_progress,
                                                  .is_stepwise = true},
                             &error);
    ASSERT(node->oplog != NULL);
    return node;
}

void written_node_free(struct written_node *node) {
    ASSERT(node->writer == NULL);
    if (node->oplog != NULL) {
        oplog_close(node->oplog);
    }
    oplog_batch_free(&node->batch);
    disk_close(&node->log);
    simulated_disk_free(node->simulated);
    dataset_free(node->dataset);
    buffer_free(&node->report);
    memory_free(node);
}

void written_node_set_time(struct written_node *node, int64_t now_ms) {
    node->now_ms = now_ms;
    dataset_set_time(node->dataset, now_ms);
}

void written_node_run(struct written_node *node, const struct dataset_command *command) {
    struct worker *worker = dataset_worker_of(node->dataset, command);
    node->is_in_group = false;
    dataset_run(worker != NULL ? worker : node->dataset->node.workers[0], command);
}

void written_node_say(struct written_node *node, const char *words) {
    struct dataset_command command = {0};
    while (*words != '\0') {
        size_t length = strcspn(words, " ");
        dataset_command_add(&command, span_of(words, length));
        words += length + (words[length] == ' ');
    }
    written_node_run(node, &command);
    dataset_command_clear(&command);
}

void written_node_add(struct written_node *node, const struct effect *of_node_scope) {
    const struct effect_record entry = {.effect = *of_node_scope, .slot = EFFECT_NODE_SLOT};
    enum effect_replay_status status = effect_replay(node->dataset->node.keyspace, &entry);
    ASSERT(status == EFFECT_REPLAY_DONE);
    effect_write(&node->batch.bytes, &entry);
}

uint64_t written_node_group_position(const struct written_node *node) {
    size_t bytes = oplog_batch_bytes(&node->batch);
    return oplog_end_position(node->oplog) + (bytes == 0 ? 0 : OPLOG_FRAME_HEADER_BYTES + bytes);
}

uint64_t written_node_end_frame(struct written_node *node) {
    if (oplog_batch_bytes(&node->batch) > 0) {
        oplog_append(node->oplog, &node->batch, node->now_ms);
    }
    while (oplog_written_position(node->oplog) < oplog_end_position(node->oplog)) {
        bool has_worked = oplog_step_write(node->oplog) || oplog_step_sync(node->oplog);
        ASSERT(has_worked);
    }
    return oplog_end_position(node->oplog);
}

struct past_files written_node_files(struct written_node *node) {
    return (struct past_files){.home = &node->home,
                               .snapshot = WRITTEN_SNAPSHOT,
                               .log = &node->log,
                               .log_end = written_node_end_frame(node),
                               .started_ms = WRITTEN_BEGIN_MS};
}

const char *written_node_report(struct written_node *node) {
    *buffer_reserve(&node->report, 1) = '\0';
    return node->report.bytes;
}

/* ---- snapshots ---- */

static uint64_t log_end(void *context) {
    return oplog_end_position(((struct written_node *)context)->oplog);
}

static void take_chunk(void *context, struct image_chunk *chunk) {
    const struct written_node *node = context;
    struct buffer joined = BUFFER_EMPTY;
    int error = snapshot_write_chunk(node->writer, chunk, &joined);
    ASSERT(error == 0);
    image_chunk_free(chunk);
    buffer_free(&joined);
}

static void take_slot(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    snapshot_writer_slot(((struct written_node *)context)->writer, slot, position, keys);
}

void written_node_begin_snapshot(struct written_node *node) {
    node->snapshot_begin = written_node_end_frame(node);
    const struct snapshot_writer_plan plan = {
        .disk = node->home,
        .name = "temporary",
        .header = {.history = oplog_origin(node->oplog).history,
                   .begin = node->snapshot_begin,
                   .begin_ms = node->now_ms,
                   .databases = WRITTEN_DATABASES},
        .is_compressed = true,
        .report = &node->report};
    int error;
    node->writer = snapshot_writer_new(&plan, &error);
    ASSERT(node->writer != NULL);
    for (uint32_t i = 0; i < WRITTEN_WORKERS; i++) {
        struct store *store = worker_store(node->dataset->node.workers[i]);
        node->cuts[i] = cut_new(&(struct cut_plan){
            .store = store,
            .target =
                {.context = node, .position = log_end, .chunk = take_chunk, .slot_done = take_slot},
            .slot_first = store->slot_first,
            .slot_count = store->slot_count,
            .step_bytes = STEP_BYTES,
        });
    }
}

void written_node_step_snapshot(struct written_node *node, uint32_t worker) {
    written_node_end_frame(node);
    cut_step(node->cuts[worker], &(struct cut_work){0});
}

/* Copies the last snapshot, if there is one, to where a server keeps it. */
static void keep_last(struct written_node *node) {
    struct snapshot_reader *last;
    struct buffer bytes = BUFFER_EMPTY;
    if (snapshot_reader_open(&node->home, WRITTEN_SNAPSHOT, &last, &bytes) == SNAPSHOT_READ_DONE) {
        char name[DISK_NAME_BYTES_MAX];
        base_kept_name(&(struct base){.end = last->end.end, .saved_ms = last->end.end_ms}, name);
        struct iovec whole = {.iov_base = buffer_reserve(&bytes, last->end.size_bytes),
                              .iov_len = last->end.size_bytes};
        node->home.read(last->file, whole.iov_base, whole.iov_len, 0);
        snapshot_reader_close(last);
        struct disk kept;
        int error = disk_make_inside(&kept, &node->home, BASES_FOLDER);
        ASSERT(error == 0);
        struct disk_file *file = kept.open(kept.context, name, true, &error);
        if (file != NULL) {
            kept.write(file, &whole, 1, 0);
            kept.sync(file);
            kept.sync_names(kept.context);
            kept.close(file);
        }
        disk_close(&kept);
    }
    buffer_free(&bytes);
}

void written_node_end_snapshot(struct written_node *node) {
    const struct snapshot_tail tail = {.log = &node->log,
                                       .begin = node->snapshot_begin,
                                       .end = written_node_end_frame(node),
                                       .report = &node->report};
    for (uint32_t i = 0; i < WRITTEN_WORKERS; i++) {
        while (!cut_step(node->cuts[i], &(struct cut_work){0})) {
        }
        cut_free(node->cuts[i]);
    }
    keep_last(node);
    int error = snapshot_write_tail(node->writer, &tail);
    ASSERT(error == 0);
    error = snapshot_writer_finish(node->writer, &(struct snapshot_finish){.name = WRITTEN_SNAPSHOT,
                                                                           .end = tail.end,
                                                                           .end_ms = node->now_ms});
    ASSERT(error == 0);
    node->writer = NULL;
}
