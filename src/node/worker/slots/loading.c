#include "node/worker/slots/loading.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/paging.h"
#include "core/execute/snapshot_load.h"
#include "core/snapshot/snapshot_section.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/replay_fetch.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/store/notes.h"

/* Frames of the log that one step applies: so many bytes, and the frame that passes them. */
#define LOADING_STEP_BYTES ((size_t)256 * 1024)

enum stage { STAGE_CHUNKS, STAGE_LOG, STAGE_END };

/* A worker's part. */
struct loader {
    struct loading *loading;
    enum stage stage;
    uint32_t chunk_next;
    struct snapshot_load load;
    uint64_t batch;     /* of the queue: the number of the current one, or else of the next */
    struct span frames; /* the rest of the current batch */
    struct replay_fetch fetch;
    bool waits; /* for the disk or the queue; a timer, a read or a worker wakes this one */
    struct buffer report;
};

void loading_announce(struct node *node) {
    if (!node_has_flag(node, NODE_IS_LOADING)) {
        node_state_writable(node)->loading_refuses_from_us =
            clock_monotonic_us() + LOADING_PATIENCE_MS * 1000;
        node_set_flag(node, NODE_IS_LOADING, true);
    }
}

/* Follows each log record of the worker's store. Worker 0 also reads the notes for the node. */
static void effect_loaded(void *context, const struct effect_record *record) {
    const struct worker *worker = context;
    if (UNLIKELY(record->effect.kind == EFFECT_MESSAGE) && worker->index == 0) {
        notes_learn(worker->node, &record->effect);
    }
    compacting_keep_up(worker->node, worker_bit(worker));
}

static void fetch_done(struct worker *worker, void *context) {
    (void)context;
    worker_ask_chores(worker);
}

struct loading *loading_begin(const struct loading_plan *plan) {
    struct loading *loading = memory_alloc_zeroed(sizeof(*loading));
    struct node *node = plan->node;
    loading->plan = *plan;
    loading->working = node->worker_count;
    loading->started_us = clock_monotonic_us();
    mutex_init(&loading->mutex, MUTEX_LOADING);
    clock_condition_init(&loading->changed);
    loading_queue_init(&loading->queue, node);
    node_state_writable(node)->loading = loading;
    loading_announce(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct loader *loader = memory_alloc_zeroed(sizeof(*loader));
        loader->loading = loading;
        loader->load = (struct snapshot_load){.reader = plan->snapshot,
                                              .store = worker_store(node->workers[i]),
                                              .replaces = plan->replaces,
                                              .applied = effect_loaded,
                                              .applied_context = node->workers[i],
                                              .content = BUFFER_EMPTY};
        loader->fetch = (struct replay_fetch){
            .node = node, .stores = worker_bit(node->workers[i]), .done = fetch_done};
        loader->load.prepare = node_cold(node) == NULL ? NULL : replay_fetch_prepare;
        loader->load.prepare_context = &loader->fetch;
        if (node_cold(node) == NULL && node_compresses(node)) {
            loader->load.prepare = intake_prepare_effect;
            loader->load.prepare_context = node;
        }
        worker_store_state(node->workers[i])->loader = loader;
    }
    return loading;
}

bool loading_wait(struct loading *loading, int64_t timeout_ms) {
    int64_t until_us = clock_monotonic_us() + timeout_ms * 1000;
    mutex_lock(&loading->mutex);
    while (loading->working > 0 && !atomic_load(&loading->has_failed) &&
           clock_condition_wait(&loading->changed, &loading->mutex, until_us)) {
    }
    bool is_done = loading->working == 0 || atomic_load(&loading->has_failed);
    mutex_unlock(&loading->mutex);
    return is_done;
}

void loading_end(struct loading *loading) {
    node_state_writable(loading->plan.node)->loading = NULL;
    loading_queue_free(&loading->queue);
    oplog_reader_close(loading->reader);
    buffer_free(&loading->reader_report);
    buffer_free(&loading->report);
    mutex_destroy(&loading->mutex);
    pthread_cond_destroy(&loading->changed);
    memory_free(loading);
}

/* ---- a worker's part ---- */

void loading_forget(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    if (loader != NULL) {
        replay_fetch_clear(&loader->fetch);
        buffer_free(&loader->load.content);
        buffer_free(&loader->report);
        memory_free(loader);
        worker_store_state(worker)->loader = NULL;
    }
}

/* Ends the worker's part. The last worker closes the reader, because the log's directory may be
 * closed before loading_end(). */
static void finish(struct worker *worker, bool has_failed) {
    struct loader *loader = worker_store_state(worker)->loader;
    struct loading *loading = loader->loading;
    mutex_lock(&loading->mutex);
    if (has_failed && !atomic_exchange(&loading->has_failed, true)) {
        buffer_append_span(&loading->report, buffer_span(&loader->report));
        loading->is_unreadable = loader->load.is_unreadable;
    }
    if (--loading->working == 0) {
        oplog_reader_close(loading->reader);
        loading->reader = NULL;
    }
    pthread_cond_broadcast(&loading->changed);
    mutex_unlock(&loading->mutex);
    loading_forget(worker);
}

/* ---- steps ---- */

static bool concerns(const struct worker *worker, const struct snapshot_chunk *chunk) {
    const struct store *store = worker_store(worker);
    if (chunk->kind == SNAPSHOT_TAIL) {
        return true;
    }
    return chunk->kind == SNAPSHOT_IMAGE && chunk->slot_last >= store->slot_first &&
           chunk->slot_first < store->slot_first + store->slot_count;
}

static void note_progress(const struct worker *worker, uint64_t bytes) {
    if (worker->index == 0) {
        atomic_fetch_add_explicit(&worker_store_state(worker)->loader->loading->bytes_done, bytes,
                                  memory_order_relaxed);
    }
}

/* Spills values if memory is full. False: the worker has to wait. DEBUG loads in a stop, and waits
 * here. */
static bool make_room(struct worker *worker, bool is_image) {
    if (worker_store_state(worker)->loader->loading->plan.is_in_stop) {
        intake_wait(worker->node);
        return true;
    }
    return intake_make_room(worker, is_image);
}

/* Has the cold values of the first waiting frame read, and with them those of later frames. False:
 * the worker has to wait. */
static bool fetch_values(struct worker *worker, struct loader *loader) {
    struct span rest = loader->frames;
    struct snapshot_frame frame;
    bool lists = replay_fetch_is_needed(worker->node);
    while (lists && snapshot_frame_read(&rest, &frame) == SNAPSHOT_SECTION_DONE) {
        replay_fetch_list_effects(&loader->fetch, frame.content);
        lists = replay_fetch_wants_more(&loader->fetch);
    }
    if (loader->loading->plan.is_in_stop) {
        replay_fetch_read(&loader->fetch);
        return true;
    }
    return !replay_fetch_start(&loader->fetch, worker);
}

/* Applies the current batch and releases it, unless a frame has to wait for the disk. */
static bool frames_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    while (loader->frames.length > 0) {
        if (node_cold(worker->node) != NULL &&
            (!make_room(worker, false) || !fetch_values(worker, loader))) {
            loader->waits = true;
            return true;
        }
        struct snapshot_frame frame;
        const enum snapshot_section_status status = snapshot_frame_read(&loader->frames, &frame);
        ASSERT(status == SNAPSHOT_SECTION_DONE);
        if (!snapshot_load_frame(&loader->load, frame.position, frame.content, &loader->report)) {
            return false;
        }
    }
    loading_queue_release(&loader->loading->queue, loader->batch++);
    return true;
}

/* Points loader->frames to the worker's next batch in the queue. The first worker that needs a
 * batch reads it with `fill`. If the batch is not available yet, only loader->waits is set. An
 * empty batch is released here, because no later step would apply it. Returns false on failure. */
static bool take_batch(struct worker *worker, bool (*fill)(struct loader *, struct buffer *)) {
    struct loader *loader = worker_store_state(worker)->loader;
    struct loading_queue *queue = &loader->loading->queue;
    struct buffer *frames;
    const enum loading_turn turn = loading_queue_take(queue, worker, loader->batch, &frames);
    if (turn == LOADING_WAIT) {
        loader->waits = true;
        return true;
    }
    if (turn == LOADING_FILL) {
        if (!fill(loader, frames)) {
            return false;
        }
        loading_queue_publish(queue);
    }
    loader->frames = buffer_span(frames);
    return loader->frames.length > 0 || frames_step(worker);
}

/* Fills a batch with the next chunk, which is part of the snapshot's tail. */
static bool read_tail(struct loader *loader, struct buffer *frames) {
    struct snapshot_load load = {.reader = loader->load.reader, .content = *frames};
    const bool is_read = snapshot_load_read_tail(&load, loader->chunk_next, &loader->report);
    loader->load.is_unreadable = load.is_unreadable;
    *frames = load.content;
    return is_read;
}

/* Loads the next chunk if it is an image, or else takes it as a batch. */
static bool take_chunk(struct worker *worker, enum snapshot_kind kind) {
    struct loader *loader = worker_store_state(worker)->loader;
    if (kind == SNAPSHOT_TAIL) {
        return take_batch(worker, read_tail);
    }
    loader->load.goes_to_disk = intake_goes_to_disk(worker->node);
    return snapshot_load_images(&loader->load, loader->chunk_next, &loader->report);
}

/* Takes the next chunk that concerns the worker. */
static bool chunk_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    const struct snapshot_reader *snapshot = loader->loading->plan.snapshot;
    while (snapshot != NULL && loader->chunk_next < snapshot->chunks_count) {
        const struct snapshot_chunk *chunk = &snapshot->chunks[loader->chunk_next];
        const bool is_needed = concerns(worker, chunk);
        if (is_needed && !take_chunk(worker, chunk->kind)) {
            return false;
        }
        if (!loader->waits) {
            note_progress(worker, chunk->stored_bytes);
            loader->chunk_next++;
        }
        if (is_needed) {
            return true;
        }
    }
    buffer_free(&loader->load.content);
    loader->stage = STAGE_LOG;
    return true;
}

/* Reads the next frame of the log, which is opened on the first call. Reports a failure. */
static enum oplog_read read_frame(struct loader *loader, struct oplog_frame *frame) {
    struct loading *loading = loader->loading;
    enum oplog_read status = OPLOG_READ_END;
    if (loading->reader == NULL) {
        const struct oplog_reader_plan plan = {
            .disk = loading->plan.log,
            .from = loading->plan.log_from,
            .to = loading->plan.log_to,
            .report = &loading->reader_report,
        };
        status = oplog_reader_open(&plan, &loading->reader);
    }
    if (status == OPLOG_READ_END) {
        status = oplog_reader_next(loading->reader, frame);
    }
    if (status == OPLOG_READ_FRAME) {
        atomic_fetch_add_explicit(&loading->bytes_done, frame->content.length,
                                  memory_order_relaxed);
    } else if (status != OPLOG_READ_END) {
        buffer_append_span(&loader->report, buffer_span(&loading->reader_report));
        loader->load.is_unreadable = status == OPLOG_READ_FAILED;
    }
    return status;
}

/* Fills a batch from the log. At the end of the log, the batch stays empty. */
static bool read_log(struct loader *loader, struct buffer *frames) {
    while (frames->length < LOADING_STEP_BYTES) {
        struct oplog_frame frame;
        const enum oplog_read status = read_frame(loader, &frame);
        if (status != OPLOG_READ_FRAME) {
            return status == OPLOG_READ_END;
        }
        struct paging paging = PAGING_OF_BUFFERS;
        paging_begin(&paging);
        snapshot_frame_write(
            frames, &(struct snapshot_frame){.position = frame.position, .content = frame.content});
        paging_end(&paging);
    }
    return true;
}

/* Applies some frames of the log without copying them to the queue. */
static bool apply_log(struct loader *loader) {
    for (size_t bytes = 0; bytes < LOADING_STEP_BYTES;) {
        struct oplog_frame frame;
        const enum oplog_read status = read_frame(loader, &frame);
        if (status != OPLOG_READ_FRAME) {
            loader->stage = STAGE_END;
            return status == OPLOG_READ_END;
        }
        if (!snapshot_load_frame(&loader->load, frame.position, frame.content, &loader->report)) {
            return false;
        }
        bytes += frame.content.length;
    }
    return true;
}

/* Takes some frames of the log. A single worker needs the queue only to read cold values ahead. */
static bool log_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    const struct loading_plan *plan = &loader->loading->plan;
    if (plan->log == NULL || plan->log_from == plan->log_to) {
        loader->stage = STAGE_END;
        return true;
    }
    if (worker->node->worker_count == 1 && node_cold(worker->node) == NULL) {
        return apply_log(loader);
    }
    const bool is_read = take_batch(worker, read_log);
    if (!loader->waits && loader->frames.length == 0) {
        loader->stage = STAGE_END;
    }
    return is_read;
}

void loading_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    if (LIKELY(loader == NULL)) {
        return;
    }
    if (atomic_load(&loader->loading->has_failed)) {
        finish(worker, false);
        return;
    }
    loader->waits = replay_fetch_is_reading(&loader->fetch) ||
                    !make_room(worker, loader->stage == STAGE_CHUNKS);
    if (loader->waits) {
        return;
    }
    uint64_t keys = loader->load.keys;
    uint64_t effects = loader->load.effects;
    bool is_loaded = loader->frames.length > 0       ? frames_step(worker)
                     : loader->stage == STAGE_CHUNKS ? chunk_step(worker)
                                                     : log_step(worker);
    atomic_fetch_add(&loader->loading->keys, loader->load.keys - keys);
    atomic_fetch_add(&loader->loading->effects, loader->load.effects - effects);
    if (!is_loaded || loader->stage == STAGE_END) {
        finish(worker, !is_loaded);
    }
}

bool loading_has_work(const struct worker *worker) {
    const struct loader *loader = worker_store_state(worker)->loader;
    return loader != NULL && !loader->waits;
}
