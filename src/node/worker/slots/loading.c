#include "node/worker/slots/loading.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/execute/snapshot_load.h"
#include "core/snapshot/snapshot_section.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/replay_fetch.h"
#include "node/worker/notes.h"
#include "node/worker/slots/compacting.h"

/* Frames of the log that one step applies: so many bytes, and the frame that passes them. */
#define LOADING_STEP_BYTES ((size_t)256 * 1024)

enum stage { STAGE_CHUNKS, STAGE_LOG, STAGE_END };

/* A worker's part. */
struct loader {
    struct loading *loading;
    enum stage stage;
    uint32_t chunk_next;
    struct snapshot_load load;
    struct oplog_reader *reader;
    /* With values on disk, frames wait in load.content, so that their values can be read ahead. */
    struct span frames;
    struct replay_fetch fetch;
    bool waits; /* for the disk; a timer or a read wakes the worker */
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
        oplog_reader_close(loader->reader);
        buffer_free(&loader->load.content);
        buffer_free(&loader->report);
        memory_free(loader);
        worker_store_state(worker)->loader = NULL;
    }
}

static void finish(struct worker *worker, bool has_failed) {
    struct loader *loader = worker_store_state(worker)->loader;
    struct loading *loading = loader->loading;
    mutex_lock(&loading->mutex);
    if (has_failed && !atomic_exchange(&loading->has_failed, true)) {
        buffer_append_span(&loading->report, buffer_span(&loader->report));
        loading->is_unreadable = loader->load.is_unreadable;
    }
    loading->working--;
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

/* Applies the waiting frames, until one has to wait for the disk. */
static bool frames_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    while (loader->frames.length > 0) {
        if (!make_room(worker, false) || !fetch_values(worker, loader)) {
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
    return true;
}

/* Loads the next chunk. With values on disk, the frames of the tail only begin to wait. */
static bool take_chunk(const struct node *node, struct loader *loader, enum snapshot_kind kind) {
    const uint32_t index = loader->chunk_next++;
    if (kind == SNAPSHOT_IMAGE || node_cold(node) == NULL) {
        loader->load.goes_to_disk = intake_goes_to_disk(node);
        return snapshot_load_chunk(&loader->load, index, &loader->report);
    }
    const bool is_read = snapshot_load_read_tail(&loader->load, index, &loader->report);
    loader->frames = buffer_span(&loader->load.content);
    return is_read;
}

/* One chunk. */
static bool chunk_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    const struct snapshot_reader *snapshot = loader->loading->plan.snapshot;
    while (snapshot != NULL && loader->chunk_next < snapshot->chunks_count) {
        const struct snapshot_chunk *chunk = &snapshot->chunks[loader->chunk_next];
        note_progress(worker, chunk->stored_bytes);
        if (concerns(worker, chunk)) {
            return take_chunk(worker->node, loader, chunk->kind);
        }
        loader->chunk_next++;
    }
    loader->stage = STAGE_LOG;
    return true;
}

static bool log_open(struct loader *loader) {
    const struct loading_plan *plan = &loader->loading->plan;
    struct oplog_reader_plan reader = {
        .disk = plan->log,
        .from = plan->log_from,
        .to = plan->log_to,
        .report = &loader->report,
    };
    return oplog_reader_open(&reader, &loader->reader) == OPLOG_READ_END;
}

/* Applies a frame of the log. With values on disk, the frame joins the waiting ones instead. */
static bool take_frame(const struct node *node, struct loader *loader,
                       const struct oplog_frame *frame) {
    if (node_cold(node) == NULL) {
        return snapshot_load_frame(&loader->load, frame->position, frame->content, &loader->report);
    }
    snapshot_frame_write(
        &loader->load.content,
        &(struct snapshot_frame){.position = frame->position, .content = frame->content});
    loader->frames = buffer_span(&loader->load.content);
    return true;
}

/* Takes some frames of the log. */
static bool log_step(struct worker *worker) {
    struct loader *loader = worker_store_state(worker)->loader;
    const struct loading_plan *plan = &loader->loading->plan;
    if (plan->log == NULL || plan->log_from == plan->log_to) {
        loader->stage = STAGE_END;
        return true;
    }
    if (loader->reader == NULL && !log_open(loader)) {
        return false;
    }
    buffer_clear(&loader->load.content);
    for (size_t bytes = 0; bytes < LOADING_STEP_BYTES;) {
        struct oplog_frame frame;
        enum oplog_read status = oplog_reader_next(loader->reader, &frame);
        if (status != OPLOG_READ_FRAME) {
            loader->stage = STAGE_END;
            loader->load.is_unreadable = status == OPLOG_READ_FAILED;
            return status == OPLOG_READ_END;
        }
        if (!take_frame(worker->node, loader, &frame)) {
            return false;
        }
        bytes += frame.content.length;
        note_progress(worker, frame.content.length);
    }
    return true;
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
    if (!is_loaded || (loader->stage == STAGE_END && loader->frames.length == 0)) {
        finish(worker, !is_loaded);
    }
}

bool loading_has_work(const struct worker *worker) {
    const struct loader *loader = worker_store_state(worker)->loader;
    return loader != NULL && !loader->waits;
}
