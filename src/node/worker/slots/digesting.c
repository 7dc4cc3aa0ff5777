#include "node/worker/slots/digesting.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/store/image/slot_digest.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/cutting.h"

#include <string.h>

/* A digest that has begun. */
struct run {
    struct slot_digest *digest;
    struct message_digest message;
};

/* A worker's. */
struct part {
    struct run runs[DIGESTING_RUNS_MAX]; /* the oldest first. Only the last can be inside a slot */
    uint32_t runs_count;
    struct mutex mutex; /* of what follows */
    struct digest_request requests[DIGESTING_REQUESTS_MAX];
    uint32_t first;
    uint32_t count;
    atomic_bool is_asked; /* count > 0 */
};

struct digesting {
    struct node *node;
    digesting_done *done;
    void *context;
    struct part *parts;
};

struct digesting *digesting_new(struct node *node, digesting_done *done, void *context) {
    struct digesting *digesting = memory_alloc_zeroed(sizeof(*digesting));
    digesting->node = node;
    digesting->done = done;
    digesting->context = context;
    digesting->parts = memory_alloc_zeroed(node->worker_count * sizeof(struct part));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        mutex_init(&digesting->parts[i].mutex, MUTEX_DIGESTING);
    }
    return digesting;
}

void digesting_free(struct digesting *digesting) {
    if (digesting == NULL) {
        return;
    }
    for (uint32_t i = 0; i < digesting->node->worker_count; i++) {
        for (uint32_t run = 0; run < digesting->parts[i].runs_count; run++) {
            slot_digest_free(digesting->parts[i].runs[run].digest);
        }
        mutex_destroy(&digesting->parts[i].mutex);
    }
    memory_free(digesting->parts);
    memory_free(digesting);
}

static struct part *part_of(const struct worker *worker) {
    struct digesting *digesting = node_state(worker->node)->digesting;
    return digesting == NULL ? NULL : &digesting->parts[worker->index];
}

/* ---- requests ---- */

bool digesting_ask(struct digesting *digesting, const struct digest_request *request) {
    const struct node *node = digesting->node;
    uint32_t index = node->keyspace->owners[request->slot];
    struct part *part = &digesting->parts[index];
    mutex_lock(&part->mutex);
    bool has_room = part->count < DIGESTING_REQUESTS_MAX;
    if (has_room) {
        part->requests[(part->first + part->count++) % DIGESTING_REQUESTS_MAX] = *request;
        atomic_store(&part->is_asked, true);
    }
    mutex_unlock(&part->mutex);
    worker_ask_chores(node->workers[index]);
    return has_room;
}

static struct digest_request request_take(struct part *part) {
    mutex_lock(&part->mutex);
    ASSERT(part->count > 0);
    struct digest_request request = part->requests[part->first];
    part->first = (part->first + 1) % DIGESTING_REQUESTS_MAX;
    atomic_store(&part->is_asked, --part->count > 0);
    mutex_unlock(&part->mutex);
    return request;
}

/* Into the log, in a frame of its own, behind all that the slot holds. */
static void request_write(struct worker *worker, const struct digest_request *request) {
    struct effect_record record = {
        .effect = {.kind = EFFECT_SLOT_DIGEST,
                   .number = (int64_t)request->seed,
                   .has_keys = request->has_keys},
        .slot = request->slot,
    };
    gate_append(worker);
    effect_write(&worker->batch.bytes, &record);
    gate_append(worker);
}

/* ---- digests ---- */

/* Reports the run, as skipped unless its digest is complete, and frees the digest. */
static void tell(struct worker *worker, struct run *run) {
    struct digesting *digesting = node_state(worker->node)->digesting;
    if (run->digest == NULL || !slot_digest_is_done(run->digest)) {
        run->message.flags |= MESSAGE_DIGEST_SKIPPED;
    } else {
        struct slot_digest_result result;
        slot_digest_result(run->digest, &result);
        run->message.sum = result.sum;
        run->message.keys = result.keys;
        run->message.rows = result.rows;
        run->message.flags |= result.is_incomplete ? MESSAGE_DIGEST_INCOMPLETE : 0;
    }
    digesting->done(digesting->context, &run->message);
    slot_digest_free(run->digest);
    run->digest = NULL;
}

static struct message_digest message_of(const struct digest_request *request) {
    return (struct message_digest){
        .slot = request->slot,
        .flags = request->has_keys ? MESSAGE_DIGEST_KEYS : 0,
        .seed = request->seed,
        .rows = span_of("", 0),
    };
}

/* Whether a digest of the worker has its slot half done. */
static bool is_inside(const struct part *part) {
    return part->runs_count > 0 && slot_digest_is_inside(part->runs[part->runs_count - 1].digest);
}

void digesting_begin(struct worker *worker, const struct digest_request *request) {
    struct part *part = part_of(worker);
    if (part == NULL) {
        return;
    }
    struct run run = {.message = message_of(request)};
    if (part->runs_count < DIGESTING_RUNS_MAX && !is_inside(part)) {
        run.digest = slot_digest_new(&(struct slot_digest_plan){
            .store = worker_store(worker),
            .seed = request->seed,
            .step_bytes = DIGESTING_STEP_BYTES,
            .slot = request->slot,
            .has_keys = request->has_keys,
            .waker = cutting_waker(worker),
            .memory_bytes = &worker->node->counters.cutting_bytes,
        });
    }
    if (run.digest == NULL || slot_digest_is_done(run.digest)) {
        tell(worker, &run);
    } else {
        part->runs[part->runs_count++] = run;
        worker_ask_chores(worker);
    }
}

/* The index of the oldest run that does not wait for the disk, or the number of runs. */
static uint32_t next_run(const struct part *part) {
    uint32_t index = 0;
    while (index < part->runs_count && slot_digest_awaits_disk(part->runs[index].digest)) {
        index++;
    }
    return index;
}

/* Reports the run, and removes it from the worker's runs. */
static void end_run(struct worker *worker, struct part *part, uint32_t index) {
    tell(worker, &part->runs[index]);
    part->runs_count--;
    memmove(part->runs + index, part->runs + index + 1,
            (part->runs_count - index) * sizeof(struct run));
}

/* A primary begins a digest only when the last one is complete. */
static bool has_due_request(const struct part *part) {
    return part->runs_count == 0 && atomic_load_explicit(&part->is_asked, memory_order_relaxed);
}

bool digesting_step(struct worker *worker) {
    struct part *part = part_of(worker);
    if (part == NULL) {
        return false;
    }
    const uint32_t index = next_run(part);
    if (index < part->runs_count) {
        struct cut_work work = {0};
        bool is_done = slot_digest_step(part->runs[index].digest, &work);
        worker->work.buckets += work.buckets;
        worker->work.cut_bytes += work.bytes;
        if (is_done) {
            end_run(worker, part, index);
        }
    } else if (has_due_request(part)) {
        struct digest_request request = request_take(part);
        if (node_state(worker->node)->log != NULL && !node_state(worker->node)->is_replica) {
            request_write(worker, &request);
            digesting_begin(worker, &request);
        }
    }
    return is_inside(part);
}

bool digesting_has_work(const struct worker *worker) {
    const struct part *part = part_of(worker);
    return part != NULL && (next_run(part) < part->runs_count || has_due_request(part));
}

void digesting_give_up(struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; node_state(node)->digesting != NULL && i < node->worker_count; i++) {
        struct part *part = &node_state(node)->digesting->parts[i];
        while (part->runs_count > 0) {
            end_run(node->workers[i], part, 0);
        }
    }
}
