#include "node/undo/undo_lanes.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/compression/compression_sweep.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/removal.h"
#include "node/worker/slots/store_task.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"
#include "node/worker/store/notes.h"

/* Lanes that wait try again after this time. */
#define RETRY_US 2000
/* Writes leave this part of maxmemory free. Buffers and other workers take memory meanwhile, which
 * would cause evictions. */
#define SPARE_PART 64
#define SPARE_BYTES_MIN ((size_t)512 * 1024)
#define SPARE_BYTES_MAX ((size_t)8 * 1024 * 1024)

struct lane {
    struct store_task task;
    struct undo_lanes *lanes;
    bool is_busy; /* with the job's mutex */

    /* The worker's while the lane is busy. */
    struct difference *difference;
    struct cold_batch *fetched; /* the next cold values to compare, or NULL */
    bool compresses;            /* a write waits for values to be compressed */
    uint64_t asked_stores;      /* for thorough compression, since memory was last promised */
    bool spills;                /* a write waits for values to go to disk */
    uint64_t counts[DIFFERENCE_KINDS];    /* of this step */
    bool has_all_names[DIFFERENCE_KINDS]; /* the job takes no more keys of this kind */
    const char *obstacle;                 /* why this step had to wait */
    int64_t obstacle_since_us;            /* 0: the last step did not */
    uint64_t appended;                    /* the position behind its last write */
    bool has_note;
    bool is_writing; /* this step has written NOTE_UNDO_BEGIN */
};

struct undo_lanes {
    struct undo_job *job;
    struct undo_newer *newer;
    const struct past_part *part; /* NULL: the lanes wait until their writes are safe */
    struct lane *list;
    uint32_t count;
    uint32_t busy_count; /* with the job's mutex */
    bool has_note;       /* likewise */
};

/* ---- what the difference asks and tells ---- */

static enum difference_permit wait_for(struct lane *lane, const char *obstacle) {
    lane->obstacle = obstacle;
    return DIFFERENCE_WAIT;
}

static void leave_slot(struct undo_job *job, uint16_t slot) {
    mutex_lock(&job->mutex);
    slot_set_add(&job->left, slot);
    mutex_unlock(&job->mutex);
}

/* Refuses a slot that is not here or was away, and waits for one that others hold. */
static enum difference_permit enter(void *context, uint16_t slot) {
    struct lane *lane = context;
    const struct node *node = lane->task.worker->node;
    const struct undo_newer *newer = lane->lanes->newer;
    if (!notes_is_whole_slot(node, slot) ||
        (newer != NULL && !undo_newer_knows_slot(newer, slot))) {
        leave_slot(lane->lanes->job, slot);
        return DIFFERENCE_REFUSE;
    }
    if (pins_has(node->keyspace->pins, slot) && lane->lanes->job->request.kind == UNDO_APPLY) {
        return wait_for(lane, "a slot is locked by a cross-shard transaction");
    }
    const bool is_held =
        node->cluster != NULL && node->cluster->holds.levels[slot] != SLOT_HOLD_NONE;
    return is_held && lane->lanes->job->request.kind == UNDO_APPLY
               ? wait_for(lane, "a slot is being migrated")
               : DIFFERENCE_GO;
}

/* Why the node would refuse or hold a client's write now, or NULL. */
static const char *obstacle_of(const struct worker *worker) {
    const struct node *node = worker->node;
    if (worker->is_paused) {
        return "writes are paused";
    }
    if (worker->lease.is_lacking) {
        return "the cluster is down";
    }
    if (worker->log_has_failed || node_log_is_at_max(node)) {
        return "the append-only log is out of disk space or cannot be written";
    }
    if (node_has_flag(node, NODE_REFUSES_WRITES)) {
        return "writes are refused after a failed snapshot";
    }
    return admission_has_replicas(node) ? NULL : "there are not enough good replicas";
}

static size_t spare_bytes(const struct node *node) {
    const size_t part = (size_t)node->store_options->maxmemory / SPARE_PART;
    return part < SPARE_BYTES_MIN   ? SPARE_BYTES_MIN
           : part > SPARE_BYTES_MAX ? SPARE_BYTES_MAX
                                    : part;
}

/* Whether spilling can make room for a write that has none yet. Like a client's write, the write
 * may pass maxmemory until the sweep catches up. But a large value that cannot go to disk could
 * then cause evictions, so the lane's own store must make the whole room first. */
static enum difference_permit ask_for_spilling(struct lane *lane,
                                               const struct difference_write *write) {
    struct worker *worker = lane->task.worker;
    const struct node *node = worker->node;
    const size_t cold_bytes = cold_codec_bytes(write->value);
    if (write->growth_bytes <= spare_bytes(node) ||
        (cold_bytes > 0 && cold_space_fits(node_cold(node), cold_bytes))) {
        if (removal_has_room_for(worker, 0)) {
            return DIFFERENCE_GO;
        }
    } else if (cold_sweep_is_exhausted(worker_store(worker))) {
        return DIFFERENCE_REFUSE;
    }
    lane->spills = true;
    return wait_for(lane, "values are being written to cold-dir");
}

/* Permits a write that fits below maxmemory, and waits if room may come. */
static enum difference_permit ask_for_room(struct lane *lane,
                                           const struct difference_write *write) {
    struct worker *worker = lane->task.worker;
    const size_t growth_bytes = write->growth_bytes;
    if (growth_bytes == 0 ||
        removal_has_room_for(worker, growth_bytes + spare_bytes(worker->node))) {
        return DIFFERENCE_GO;
    }
    compression_sweep_note_arrival(worker_store(worker));
    if (shortage_can_compress(worker->node)) {
        lane->asked_stores = 0;
    }
    if (node_compresses(worker->node) && lane->asked_stores != node_all_workers(worker->node)) {
        lane->compresses = true;
        return wait_for(lane, "values are being compressed");
    }
    if (node_cold(worker->node) != NULL && shortage_can_spill(worker->node)) {
        const enum difference_permit permit = ask_for_spilling(lane, write);
        if (permit != DIFFERENCE_REFUSE) {
            return permit;
        }
    }
    return list_is_empty(&worker_store(worker)->graveyard)
               ? DIFFERENCE_REFUSE
               : wait_for(lane, "deleted keys are being freed");
}

/* The mutex keeps other lanes from writing before the note is in the log. */
static void write_note(struct lane *lane) {
    struct undo_lanes *lanes = lane->lanes;
    mutex_lock(&lanes->job->mutex);
    if (!lanes->has_note) {
        notes_write_change(lane->task.worker, &lanes->job->note);
        gate_add(lane->task.worker);
        lanes->has_note = true;
    }
    mutex_unlock(&lanes->job->mutex);
    lane->has_note = true;
}

/* Tells the log and the watch where the undo's own writes begin and end. */
static void set_writing(struct lane *lane, bool is_writing) {
    if (lane->is_writing == is_writing) {
        return;
    }
    lane->is_writing = is_writing;
    notes_write_undo(lane->task.worker, is_writing ? NOTE_UNDO_BEGIN : NOTE_UNDO_END);
    if (lane->lanes->newer != NULL) {
        undo_newer_set_writing(lane->lanes->newer, lane->task.worker, is_writing);
    }
}

/* Permits a write when a client could make it, and prepares the log for it. */
static enum difference_permit permit_write(void *context, const struct difference_write *write) {
    struct lane *lane = context;
    struct worker *worker = lane->task.worker;
    const char *obstacle = obstacle_of(worker);
    if (obstacle != NULL) {
        return wait_for(lane, obstacle);
    }
    if (keyspace_keeps_whole(worker->node->keyspace, write->database) &&
        !databases_are_open(worker->node->cluster)) {
        return wait_for(lane, "slot 16383, which holds the unsharded databases, is being migrated");
    }
    if (key_holds_any(worker->node) && key_holds_has_key(worker->node, write->key)) {
        return wait_for(lane, "a key is locked by MIGRATE, RESTORE, RENAME, COPY or MOVE");
    }
    if (cutting_holds_key(worker, write->slot, write->key)) {
        return wait_for(lane, "a slot snapshot is waiting for the disk or for a replica");
    }
    const enum difference_permit permit = ask_for_room(lane, write);
    if (permit == DIFFERENCE_GO && !lane->has_note) {
        write_note(lane);
    }
    if (permit == DIFFERENCE_GO) {
        set_writing(lane, true);
    }
    gate_begin_group(worker);
    return permit;
}

/* Counts a key that differs, and gives its name to the job while the job has room for it. */
static void count_key(void *context, enum difference_kind kind, uint32_t database,
                      struct span key) {
    struct lane *lane = context;
    struct undo_job *job = lane->lanes->job;
    lane->counts[kind]++;
    if (lane->has_all_names[kind]) {
        return;
    }
    struct undo_sample sample = {
        .database = database, .length = (uint32_t)quoted_part(key, UNDO_SAMPLE_BYTES_MAX).length};
    memcpy(sample.key, key.bytes, sample.length);
    mutex_lock(&job->mutex);
    if (job->samples_counts[kind] < UNDO_SAMPLES_MAX) {
        job->samples[kind][job->samples_counts[kind]++] = sample;
    }
    if (kind == DIFFERENCE_LOST && job->lost_keys.length < UNDO_LOST_KEYS_MAX * sizeof(sample)) {
        buffer_append(&job->lost_keys, &sample, sizeof(sample));
    } else {
        lane->has_all_names[kind] = job->samples_counts[kind] == UNDO_SAMPLES_MAX;
    }
    mutex_unlock(&job->mutex);
}

static unsigned marks_of(void *context, const struct place *place) {
    const struct lane *lane = context;
    return undo_newer_marks(lane->lanes->newer, place);
}

/* The value of a chosen name is its index among the request's keys. */
static void note_existing(void *context, const struct entry *name) {
    const struct lane *lane = context;
    struct buffer *existing = &lane->lanes->job->existing;
    ASSERT((size_t)entry_integer(name) < existing->length);
    existing->bytes[entry_integer(name)] = '1';
}

static void fetch_done(struct worker *worker, void *task) {
    (void)worker;
    store_task_wake(task);
}

/* Drops the last cold values, and has the next ones read. */
static void fetch(void *context, const struct cold_record *records, size_t count) {
    struct lane *lane = context;
    cold_batch_free(lane->fetched);
    lane->fetched = cold_batch_new();
    for (size_t i = 0; i < count; i++) {
        cold_batch_add(lane->fetched, &records[i]);
    }
    cold_batch_start(lane->task.worker, lane->fetched, fetch_done, &lane->task);
    lane->obstacle = "values are being read from cold-dir";
    lane->obstacle_since_us = 0;
}

/* The record's value, if the last fetch has it; or NULL. */
static const char *fetched(void *context, const struct cold_record *record) {
    const struct lane *lane = context;
    return lane->fetched == NULL ? NULL : cold_batch_find(lane->fetched, record);
}

/* ---- a step, on the lane's worker ---- */

/* Moves values to disk for the write that waits. Returns true if the lane may try again at once. */
static bool spill(struct lane *lane) {
    struct worker *worker = lane->task.worker;
    lane->spills = false;
    if (!removal_has_room_for(worker, 0)) {
        return spilling_make_room(worker) != REMOVAL_ROOM_COMES;
    }
    if (cold_space_room(node_cold(worker->node)) != COLD_ROOM) {
        return false;
    }
    cold_sweep_step(worker_store(worker));
    return true;
}

/* Names the part's slots that have left meanwhile. The difference does not ask for empty ones. */
static void check_slots(const struct lane *lane) {
    const struct worker *worker = lane->task.worker;
    const struct store *past = lane->lanes->part->store;
    struct undo_job *job = lane->lanes->job;
    const struct slot_set *chosen = key_choice_owning_slots(&job->request.choice);
    for (uint32_t slot = past->slot_first;
         (slot = slot_set_next(chosen, slot)) < past->slot_first + past->slot_count; slot++) {
        if (store_owns(worker_store(worker), (uint16_t)slot) &&
            !notes_is_whole_slot(worker->node, (uint16_t)slot)) {
            leave_slot(job, (uint16_t)slot);
        }
    }
}

/* Compares the next keys of the part, and appends the step's writes to the log. */
static enum difference_status compare(struct lane *lane) {
    struct worker *worker = lane->task.worker;
    const struct undo_job *job = lane->lanes->job;
    if (lane->fetched != NULL && !cold_batch_is_read(lane->fetched)) {
        return DIFFERENCE_WAITS;
    }
    if (lane->difference == NULL) {
        lane->difference = difference_new(&(struct difference_plan){
            .part = lane->lanes->part,
            .choice = &job->request.choice,
            .store = worker_store(worker),
            .moment_ms = job->request.wish.time_ms,
            .writes = job->request.kind == UNDO_APPLY,
            .caller = {.context = lane,
                       .enter = enter,
                       .write = permit_write,
                       .found = count_key,
                       .marks = lane->lanes->newer == NULL ? NULL : marks_of,
                       .name_exists = note_existing,
                       .fetch = fetch,
                       .fetched = fetched},
        });
    }
    struct call call = {.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    const enum difference_status status = difference_step(lane->difference, &call);
    if (lane->is_writing) {
        set_writing(lane, false);
        gate_append(worker);
        worker->executor.changes += call.changes;
        lane->appended = worker->gate.appended;
        lane->obstacle_since_us = 0;
    }
    if (status == DIFFERENCE_DONE) {
        check_slots(lane);
    }
    return status;
}

static enum difference_status confirm(struct lane *lane) {
    const struct node *node = lane->task.worker->node;
    const struct node_state *state = node_state(node);
    if (state->log == NULL || lane->appended == 0) {
        return DIFFERENCE_DONE;
    }
    const bool is_synced = state->log_gates && oplog_syncs_always(state->log);
    if (state->log_gates && oplog_safe_position(state->log) < lane->appended) {
        lane->obstacle = "the append-only log cannot be written";
    } else if (node_quorum_position(node, node_write_quorum(node), is_synced) < lane->appended) {
        lane->obstacle = "too few replicas are acknowledging writes";
    } else {
        return DIFFERENCE_DONE;
    }
    return DIFFERENCE_WAITS;
}

static void time_obstacle(struct lane *lane, enum difference_status status) {
    if (status != DIFFERENCE_WAITS) {
        lane->obstacle_since_us = 0;
    } else if (lane->obstacle_since_us == 0) {
        lane->obstacle_since_us = clock_monotonic_us();
    } else if (clock_monotonic_us() - lane->obstacle_since_us >
               (int64_t)UNDO_WAIT_SECONDS * US_PER_SECOND) {
        undo_job_fail(lane->lanes->job, "gave up after %d seconds: %s", UNDO_WAIT_SECONDS,
                      lane->obstacle);
    }
}

/* Gives the step's counts to the job. The last step frees what the lane holds. */
static void end_step(struct lane *lane, bool is_over) {
    struct undo_job *job = lane->lanes->job;
    uint64_t same_count = 0;
    if (is_over && lane->difference != NULL) {
        same_count = difference_same_count(lane->difference);
        difference_free(lane->difference);
        lane->difference = NULL;
        cold_batch_free(lane->fetched);
        lane->fetched = NULL;
    }
    mutex_lock(&job->mutex);
    for (size_t kind = 0; kind < DIFFERENCE_KINDS; kind++) {
        job->counts[kind] += lane->counts[kind];
        lane->counts[kind] = 0;
    }
    job->same_count += same_count;
    lane->is_busy = !is_over;
    if (is_over && --lane->lanes->busy_count == 0) {
        pthread_cond_broadcast(&job->changed);
    }
    mutex_unlock(&job->mutex);
}

static bool is_busy(const struct lane *lane) {
    mutex_lock(&lane->lanes->job->mutex);
    const bool is_busy = lane->is_busy;
    mutex_unlock(&lane->lanes->job->mutex);
    return is_busy;
}

/* Takes a step of compression in each store. All lanes share maxmemory, so the stores of finished
 * lanes must shrink too. */
static void compress(struct lane *lane) {
    struct worker *worker = lane->task.worker;
    const uint64_t before = node_heap_bytes(worker->node);
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        struct worker *owner = worker->node->workers[i];
        const bool is_usable = (worker->locks.usable & worker_bit(owner)) != 0;
        if (is_usable || locks_begin_visit(worker, owner)) {
            compressing_demand(worker_store(owner));
            worker_publish_heap(owner);
            lane->asked_stores |= worker_bit(owner);
            if (!is_usable) {
                locks_end_visit(worker, owner);
            }
        }
    }
    if (node_heap_bytes(worker->node) < before) {
        lane->obstacle_since_us = 0;
    }
}

/* The lane's part of a tick. True: the next tick is to take another step. */
static bool lane_step(struct store_task *task) {
    struct lane *lane = (struct lane *)task;
    struct undo_job *job = lane->lanes->job;
    if (!is_busy(lane)) {
        return false;
    }
    if (job->request.kind == UNDO_APPLY &&
        node_state(task->worker->node)->demotions != job->demotions) {
        undo_job_fail(job, "the node became a replica while the job was running");
    }
    enum difference_status status = DIFFERENCE_DONE;
    if (undo_job_goes_on(job)) {
        status = lane->lanes->part == NULL ? confirm(lane) : compare(lane);
        time_obstacle(lane, status);
    }
    end_step(lane, status == DIFFERENCE_DONE);
    if (lane->compresses) {
        lane->compresses = false;
        compress(lane);
        return true;
    }
    return status == DIFFERENCE_GOES_ON || (lane->spills && spill(lane));
}

/* ---- the job's thread ---- */

struct undo_lanes *undo_lanes_new(struct undo_job *job, struct undo_newer *newer) {
    const struct node *node = &job->server->node;
    struct undo_lanes *lanes = memory_alloc_zeroed(sizeof(*lanes));
    lanes->job = job;
    lanes->newer = newer;
    lanes->count = node->worker_count;
    lanes->list = memory_alloc_zeroed(lanes->count * sizeof(*lanes->list));
    for (uint32_t i = 0; i < lanes->count; i++) {
        lanes->list[i].lanes = lanes;
        store_task_init(&lanes->list[i].task, node->workers[i], lane_step);
    }
    return lanes;
}

/* Waits until no worker has a step of a lane queued, and frees the lanes. A late wake-up can queue
 * one after the lane has finished. */
void undo_lanes_free(struct undo_lanes *lanes) {
    const struct timespec pause = {.tv_nsec = 100000};
    for (uint32_t i = 0; i < lanes->count; i++) {
        while (!store_task_is_idle(&lanes->list[i].task)) {
            nanosleep(&pause, NULL);
        }
    }
    memory_free(lanes->list);
    memory_free(lanes);
}

/* With the job's mutex. */
static void wake_busy(struct undo_lanes *lanes) {
    for (uint32_t i = 0; i < lanes->count; i++) {
        if (lanes->list[i].is_busy) {
            store_task_wake(&lanes->list[i].task);
        }
    }
}

void undo_lanes_begin(struct undo_lanes *lanes, const struct past_part *part) {
    const uint8_t *owners = lanes->job->server->node.keyspace->owners;
    const struct store *past = part == NULL ? NULL : part->store;
    const uint32_t first = past == NULL ? 0 : owners[past->slot_first];
    const uint32_t last =
        owners[past == NULL ? SLOTS - 1 : past->slot_first + past->slot_count - 1];
    mutex_lock(&lanes->job->mutex);
    lanes->part = part;
    lanes->busy_count = last - first + 1;
    for (uint32_t i = first; i <= last; i++) {
        lanes->list[i].is_busy = true;
    }
    mutex_unlock(&lanes->job->mutex);
    for (uint32_t i = first; i <= last; i++) {
        store_task_wake(&lanes->list[i].task);
    }
}

void undo_lanes_wait(struct undo_lanes *lanes) {
    struct undo_job *job = lanes->job;
    mutex_lock(&job->mutex);
    while (lanes->busy_count > 0) {
        if (!clock_condition_wait(&job->changed, &job->mutex, clock_monotonic_us() + RETRY_US)) {
            wake_busy(lanes);
        }
    }
    mutex_unlock(&job->mutex);
}

void undo_lanes_confirm(struct undo_lanes *lanes) {
    struct node *node = &lanes->job->server->node;
    progress_await_begin(node);
    undo_lanes_begin(lanes, NULL);
    undo_lanes_wait(lanes);
    progress_await_end(node);
}
