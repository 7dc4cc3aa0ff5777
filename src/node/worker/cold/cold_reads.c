#include "node/worker/cold/cold_reads.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/io/read_queue.h"
#include "base/logger.h"
#include "node/worker/state/worker.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

/* The buffer of one read. A reader thread copies and checks larger values. */
#define LANE_BYTES ((size_t)32 * 1024)
#define LANES READ_QUEUE_DEPTH
/* A batch takes at most so many lanes, so that a large batch leaves room for others. */
#define BATCH_LANES_MAX (LANES / 2)
/* A new record is compared with so many earlier ones. So a transaction that uses a few large values
 * many times does not seem large. */
#define RECENT_RECORDS 8
/* From this age on, each tick reports a queued read to the disk watch. */
#define SLOW_READ_US 500000

struct cold_batch {
    struct list link; /* in cold_reads.batches while the batch wants a lane */
    /* Sorted by place once the batch has started. */
    struct cold_read *reads;
    size_t count;
    size_t capacity;
    size_t submitted_count;
    uint32_t lanes_count;
    char *values;
    size_t value_bytes;
    size_t memory_bytes; /* counted in cold_figures.batch_bytes */
    cold_batch_done done;
    void *context;
    atomic_uint references; /* the user's, and the worker's until the reads have ended */
    atomic_bool is_read;
    struct cold_read first_read; /* saves a batch of one record an allocation */
};

/* One read of the disk, for neighbouring records of one batch. */
struct lane {
    struct list link; /* in cold_reads.free_lanes or queued_lanes */
    struct worker *worker;
    struct cold_batch *batch; /* NULL: the lane is free */
    struct cold_read *reads;
    size_t count;
    int64_t began_us;
    struct queued_read direct;
    struct cold_job job; /* for a reader thread ... */
    struct post post;    /* ... and back */
};

struct cold_reads {
    struct cold_space *space;
    struct list batches;
    struct list free_lanes;
    struct list queued_lanes; /* being read by the kernel, oldest first */
    int64_t advanced_us;      /* when the first of them became the oldest */
    struct read_queue *queue; /* NULL: reader threads do all reads */
    struct loop_watch watch;
    bool has_results;
    bool is_unwatched; /* the loop has refused the watch, so each tick looks for results */
    char *buffers;
    struct lane lanes[LANES];
};

/* ---- batches ---- */

struct cold_batch *cold_batch_new(void) {
    struct cold_batch *batch = memory_alloc(sizeof(*batch));
    *batch = (struct cold_batch){.reads = &batch->first_read, .capacity = 1, .references = 1};
    list_init(&batch->link);
    return batch;
}

void cold_batch_add(struct cold_batch *batch, const struct cold_record *record) {
    ASSERT(batch->values == NULL);
    for (size_t i = 1; i <= RECENT_RECORDS && i <= batch->count; i++) {
        const struct cold_record *recent = &batch->reads[batch->count - i].record;
        if (recent->offset == record->offset && recent->file == record->file) {
            return;
        }
    }
    if (batch->count == 1) {
        batch->capacity = REQUESTS_MAX;
        batch->reads = memory_alloc(batch->capacity * sizeof(*batch->reads));
        batch->reads[0] = batch->first_read;
    } else if (batch->count == batch->capacity) {
        batch->capacity *= 2;
        batch->reads = memory_realloc(batch->reads, batch->capacity * sizeof(*batch->reads));
    }
    cold_file_hold(record->file);
    batch->reads[batch->count++] = (struct cold_read){.record = *record};
    batch->value_bytes += record->length;
}

size_t cold_batch_bytes(const struct cold_batch *batch) {
    return batch->value_bytes;
}

/* Sorts the records, drops duplicates, and gives each value its room. */
static void batch_prepare(struct cold_batch *batch) {
    struct cold_read *reads = batch->reads;
    size_t count = 1;
    size_t size_bytes = batch->value_bytes;
    qsort(reads, batch->count, sizeof(*reads), cold_read_compare);
    for (size_t i = 1; i < batch->count; i++) {
        if (cold_read_compare(&reads[count - 1], &reads[i]) != 0) {
            reads[count++] = reads[i];
        } else {
            size_bytes -= reads[i].record.length;
            cold_file_release(reads[i].record.file);
        }
    }
    batch->count = count;
    batch->memory_bytes = memory_class_bytes(size_bytes) + batch->capacity * sizeof(*reads);
    cold_count(&reads->record.file->space->figures.batch_bytes, (int64_t)batch->memory_bytes);
    batch->values = memory_alloc(size_bytes);
    for (size_t i = 0, at = 0; i < count; at += reads[i++].record.length) {
        reads[i].target = batch->values + at;
    }
}

bool cold_batch_is_read(const struct cold_batch *batch) {
    return atomic_load_explicit(&batch->is_read, memory_order_acquire);
}

const char *cold_batch_find(const struct cold_batch *batch, const struct cold_record *record) {
    if (!cold_batch_is_read(batch)) {
        return NULL;
    }
    const struct cold_read *read = bsearch(&(struct cold_read){.record = *record}, batch->reads,
                                           batch->count, sizeof(*read), cold_read_compare);
    return read == NULL ? NULL : read->target;
}

bool cold_batch_warm(const struct cold_batch *batch, const struct place *place) {
    if (!place_is_on_disk(place)) {
        return false;
    }
    const struct cold_record record =
        cold_record_of(place->store, table_cell_element(*place->cell));
    const char *value = cold_batch_find(batch, &record);
    if (value != NULL) {
        cold_warm_with(place, span_of(value, record.length));
    }
    return value != NULL;
}

void cold_batch_free(struct cold_batch *batch) {
    if (batch == NULL || atomic_fetch_sub(&batch->references, 1) > 1) {
        return;
    }
    if (batch->values != NULL) {
        memory_free(batch->values);
        cold_count(&batch->reads->record.file->space->figures.batch_bytes,
                   -(int64_t)batch->memory_bytes);
    }
    for (size_t i = 0; i < batch->count; i++) {
        cold_file_release(batch->reads[i].record.file);
    }
    if (batch->reads != &batch->first_read) {
        memory_free(batch->reads);
    }
    memory_free(batch);
}

/* Whether the user of a started batch has not freed it, and the worker still runs. */
static bool batch_is_wanted(const struct worker *worker, const struct cold_batch *batch) {
    return atomic_load(&batch->references) > 1 && !worker->tick.is_stopping;
}

/* Queues the batch for its next lane, or ends the batch if no read is left. */
static void batch_advance(struct worker *worker, struct cold_batch *batch) {
    const bool is_wanted = batch_is_wanted(worker, batch);
    if (is_wanted && batch->submitted_count < batch->count) {
        if (batch->lanes_count < BATCH_LANES_MAX && !list_is_linked(&batch->link)) {
            list_push_back(&worker->cold_reads->batches, &batch->link);
        }
    } else if (batch->lanes_count == 0) {
        list_remove(&batch->link);
        if (is_wanted) {
            atomic_store_explicit(&batch->is_read, true, memory_order_release);
            batch->done(worker, batch->context);
        }
        cold_batch_free(batch);
    }
}

/* ---- reading without a worker ---- */

/* cold_batch_read() uses so many reader threads at most. */
#define PORTIONS_MAX 16

/* The records of a batch that one reader thread reads. */
struct portion {
    struct cold_job job;
    struct cold_read *reads;
    size_t count;
    sem_t *ended;
};

static void portion_run(struct cold_job *job) {
    const struct portion *portion = LIST_ENTRY(job, struct portion, job);
    cold_read_all(portion->reads, portion->count);
    sem_post(portion->ended);
}

size_t cold_batch_read(struct cold_batch *batch) {
    ASSERT(batch->count > 0);
    struct cold_space *space = batch->reads->record.file->space;
    struct portion portions[PORTIONS_MAX];
    sem_t ended;
    sem_init(&ended, 0, 0);
    batch_prepare(batch);
    const size_t count = batch->count < PORTIONS_MAX ? batch->count : PORTIONS_MAX;
    for (size_t i = 0; i < count; i++) {
        const size_t first = batch->count * i / count;
        portions[i] = (struct portion){.job.run = portion_run,
                                       .reads = batch->reads + first,
                                       .count = batch->count * (i + 1) / count - first,
                                       .ended = &ended};
        cold_space_submit(space, &portions[i].job);
    }
    for (size_t left = count; left > 0;) {
        left -= sem_wait(&ended) == 0;
    }
    sem_destroy(&ended);
    atomic_store_explicit(&batch->is_read, true, memory_order_release);
    return batch->count;
}

/* ---- lanes ---- */

/* The end of the last block that has a part of the record. */
static uint64_t block_end(const struct cold_record *record) {
    return (cold_record_end(record) + COLD_BLOCK_BYTES - 1) / COLD_BLOCK_BYTES * COLD_BLOCK_BYTES;
}

/* Gives a free lane the batch's next record, and the following records that fit the same read. */
static struct lane *lane_take(struct cold_reads *reads, struct cold_batch *batch) {
    struct lane *lane = LIST_ENTRY(list_pop_front(&reads->free_lanes), struct lane, link);
    struct cold_read *run = batch->reads + batch->submitted_count;
    const uint64_t offset = run->record.offset / COLD_BLOCK_BYTES * COLD_BLOCK_BYTES;
    size_t count = 1;
    while (batch->submitted_count + count < batch->count &&
           run[count].record.file == run->record.file &&
           block_end(&run[count].record) - offset <= LANE_BYTES) {
        count++;
    }
    lane->batch = batch;
    lane->reads = run;
    lane->count = count;
    lane->direct.offset = offset;
    lane->direct.length = block_end(&run[count - 1].record) - offset;
    batch->submitted_count += count;
    batch->lanes_count++;
    return lane;
}

/* Counts the time of the lane's read, and frees the lane. The last freed lane is used first, so few
 * buffers are resident. */
static void lane_end(struct lane *lane, int64_t now_us) {
    struct cold_reads *reads = lane->worker->cold_reads;
    struct cold_figures *figures = &reads->space->figures;
    struct cold_batch *batch = lane->batch;
    cold_count(&figures->read_us, now_us - lane->began_us);
    cold_count(&figures->read_us_counts[histogram_bucket((uint64_t)(now_us - lane->began_us))], 1);
    lane->batch = NULL;
    list_push_front(&reads->free_lanes, &lane->link);
    batch->lanes_count--;
    batch_advance(lane->worker, batch);
}

void cold_reads_durations(const struct cold_space *space, struct histogram *durations_us) {
    *durations_us = (struct histogram){.total = 0};
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        const uint64_t count = cold_figure(&space->figures.read_us_counts[i]);
        if (count != 0) {
            histogram_add(durations_us, histogram_bucket_max(i), count);
        }
    }
}

/* On a reader thread: reads the lane's values, and sends the lane back to its worker. */
static void lane_job_run(struct cold_job *job) {
    struct lane *lane = LIST_ENTRY(job, struct lane, job);
    cold_read_all(lane->reads, lane->count);
    worker_post(lane->worker, &lane->post);
}

/* On the worker: a reader thread has read the lane's values. */
static void lane_job_done(struct worker *worker, struct post *post) {
    (void)worker;
    lane_end(LIST_ENTRY(post, struct lane, post), clock_monotonic_us());
}

/* Whether the kernel's queue can do the lane's read. */
static bool lane_is_direct(const struct cold_reads *reads, const struct lane *lane) {
    const struct cold_record *last = &lane->reads[lane->count - 1].record;
    return reads->queue != NULL && !reads->is_unwatched && lane->direct.length <= LANE_BYTES &&
           cold_record_is_written(last) && last->file->is_direct;
}

/* Checks the records that the kernel has read, and copies their values to the batch. False: the
 * read has to be repeated. */
static bool lane_unpack(const struct lane *lane, struct cold_figures *figures) {
    const struct queued_read *direct = &lane->direct;
    if (direct->result == -EAGAIN || direct->result == -EOPNOTSUPP) {
        return false;
    }
    cold_count(&figures->reads, 1);
    cold_count(&figures->read_bytes, (int64_t)direct->length);
    for (size_t i = 0; i < lane->count; i++) {
        const struct cold_record *record = &lane->reads[i].record;
        const char *bytes = (const char *)direct->bytes + (record->offset - direct->offset);
        /* A read that would block in its middle ends short. That is no error. */
        if (direct->result != (int64_t)direct->length || !cold_record_is_sound(record, bytes)) {
            cold_count(&figures->read_errors,
                       direct->result < 0 || direct->result == (int64_t)direct->length);
            return false;
        }
        memcpy(lane->reads[i].target, bytes, record->length);
    }
    return true;
}

/* ---- the worker ---- */

/* The loop tells that the kernel has ended a read. */
static void queue_ready(void *context, unsigned events) {
    struct cold_reads *reads = context;
    reads->has_results = true;
    reads->is_unwatched |= (events & LOOP_FAILED) != 0;
}

/* Makes the worker's lanes, and asks the kernel for a queue. */
static struct cold_reads *reads_new(struct worker *worker) {
    struct cold_reads *reads = memory_alloc_zeroed(sizeof(*reads));
    reads->space = node_cold(worker->node);
    reads->buffers = memory_map(LANES * LANE_BYTES);
    memory_map_huge(reads->buffers, LANES * LANE_BYTES, false);
    list_init(&reads->batches);
    list_init(&reads->free_lanes);
    list_init(&reads->queued_lanes);
    for (size_t i = 0; i < LANES; i++) {
        reads->lanes[i] = (struct lane){.worker = worker,
                                        .direct.bytes = reads->buffers + i * LANE_BYTES,
                                        .job.run = lane_job_run,
                                        .post.run = lane_job_done};
        list_push_back(&reads->free_lanes, &reads->lanes[i].link);
    }
    reads->queue = read_queue_new(reads->space->plan.disk);
    if (reads->queue == NULL) {
        log_notice("Worker %u cannot use Linux AIO: %s. Falling back to threads for tiered storage "
                   "reads, which uses more CPU time.",
                   worker->index,
                   errno == EAGAIN ? "the fs.aio-max-nr limit has been reached" : strerror(errno));
    } else {
        loop_watch_start(worker->loop, &reads->watch, read_queue_fd(reads->queue), LOOP_READ,
                         queue_ready, reads);
    }
    return reads;
}

void cold_batch_start(struct worker *worker, struct cold_batch *batch, cold_batch_done done,
                      void *context) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    ASSERT(batch->count > 0);
    if (worker->cold_reads == NULL) {
        worker->cold_reads = reads_new(worker);
    }
    batch_prepare(batch);
    batch->done = done;
    batch->context = context;
    atomic_store_explicit(&batch->references, 2, memory_order_relaxed);
    list_push_back(&worker->cold_reads->batches, &batch->link);
}

/* Whether a batch waits for a lane, and one is free. */
static bool can_submit(const struct cold_reads *reads) {
    return !list_is_empty(&reads->batches) && !list_is_empty(&reads->free_lanes);
}

/* The batches take turns, one lane each. */
void cold_reads_submit(struct worker *worker) {
    struct cold_reads *reads = worker->cold_reads;
    if (!can_submit(reads)) {
        return;
    }
    struct queued_read *direct[TICK_COLD_READS_MAX];
    size_t count = 0;
    const int64_t now_us = clock_monotonic_us();
    for (size_t i = 0; i < TICK_COLD_READS_MAX && can_submit(reads); i++) {
        struct cold_batch *batch =
            LIST_ENTRY(list_pop_front(&reads->batches), struct cold_batch, link);
        if (batch_is_wanted(worker, batch)) {
            struct lane *lane = lane_take(reads, batch);
            lane->began_us = now_us;
            if (lane_is_direct(reads, lane)) {
                lane->direct.file = lane->reads->record.file->handle;
                direct[count++] = &lane->direct;
            } else {
                cold_space_submit(reads->space, &lane->job);
            }
        }
        batch_advance(worker, batch);
    }
    const size_t started = count == 0 ? 0 : read_queue_start(reads->queue, direct, count);
    reads->advanced_us = list_is_empty(&reads->queued_lanes) ? now_us : reads->advanced_us;
    for (size_t i = 0; i < started; i++) {
        list_push_back(&reads->queued_lanes, &LIST_ENTRY(direct[i], struct lane, direct)->link);
    }
    for (size_t i = started; i < count; i++) {
        cold_space_submit(reads->space, &LIST_ENTRY(direct[i], struct lane, direct)->job);
    }
    if (can_submit(reads)) {
        loop_wake(worker->loop);
    }
}

/* Returns how long the oldest read in the kernel's queue has been the oldest. */
static int64_t queue_stall_us(const struct cold_reads *reads) {
    return list_is_empty(&reads->queued_lanes) ? 0 : clock_coarse_us() - reads->advanced_us;
}

/* Ends the reads that the kernel has completed. A reader thread repeats those that failed. */
static void collect_results(struct cold_reads *reads) {
    reads->has_results = reads->is_unwatched;
    struct queued_read *ended[READ_QUEUE_DEPTH];
    const size_t count = read_queue_collect(reads->queue, ended);
    const int64_t now_us = clock_monotonic_us();
    for (size_t i = 0; i < count; i++) {
        struct lane *lane = LIST_ENTRY(ended[i], struct lane, direct);
        reads->advanced_us = reads->queued_lanes.next == &lane->link ? now_us : reads->advanced_us;
        list_remove(&lane->link);
        if (lane_unpack(lane, &reads->space->figures)) {
            lane_end(lane, now_us);
        } else {
            cold_space_submit(reads->space, &lane->job);
        }
    }
}

/* Also reports reads that do not complete. The kernel is asked first, because this worker may just
 * have been too busy to notice their results. */
void cold_reads_collect(struct worker *worker) {
    struct cold_reads *reads = worker->cold_reads;
    if (reads->has_results || queue_stall_us(reads) >= SLOW_READ_US) {
        collect_results(reads);
        disk_watch_set_queue_stall(queue_stall_us(reads));
    }
}

void cold_reads_free(struct worker *worker) {
    struct cold_reads *reads = worker->cold_reads;
    if (reads == NULL) {
        return;
    }
    ASSERT(worker->tick.is_stopping);
    loop_watch_stop(worker->loop, &reads->watch);
    read_queue_free(reads->queue);
    for (size_t i = 0; i < LANES; i++) {
        if (reads->lanes[i].batch != NULL) {
            list_remove(&reads->lanes[i].link);
            lane_end(&reads->lanes[i], clock_monotonic_us());
        }
    }
    for (struct list *link; (link = list_pop_front(&reads->batches)) != NULL;) {
        cold_batch_free(LIST_ENTRY(link, struct cold_batch, link));
    }
    memory_unmap(reads->buffers, LANES * LANE_BYTES);
    memory_free(reads);
    worker->cold_reads = NULL;
}
