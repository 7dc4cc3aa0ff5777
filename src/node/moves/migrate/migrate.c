#include "node/moves/migrate/migrate.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/store/spread_keys.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/state/cluster.h"

#include <string.h>

/* Idle threads look so often at the connections that are kept. */
#define SWEEP_MS 1000
/* A job that may not change anything asks again so often. */
#define PAUSE_LOOK_MS 10

#define GIVEN_UP "-IOERR error or timeout reading to target instance"
#define READ_ONLY "-READONLY You can't write against a read only replica."

static int64_t now_ms(void) {
    return clock_monotonic_us() / 1000;
}

/* ---- jobs ---- */

static struct span text_copy(char **place, struct span text, bool is_ended) {
    if (text.bytes == NULL) {
        return text;
    }
    char *copy = *place;
    memcpy(copy, text.bytes, text.length);
    *place += text.length;
    if (is_ended) {
        *(*place)++ = '\0';
    }
    return span_of(copy, text.length);
}

static size_t bytes_of(const struct span *keys, uint32_t count) {
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += keys[i].length;
    }
    return bytes;
}

void migrate_job_set_keys(struct migrate_job *job, const struct span *keys, uint32_t count) {
    const struct keyspace *keyspace = job->migrate->node->keyspace;
    memory_free(job->keys);
    memory_free(job->key_texts);
    job->keys = memory_alloc_zeroed((count + 1) * sizeof(*job->keys));
    job->key_texts = memory_alloc(bytes_of(keys, count) + 1);
    job->plan.keys_count = count;
    char *place = job->key_texts;
    for (uint32_t i = 0; i < count; i++) {
        struct migrate_key *key = &job->keys[i];
        key->hold = (struct key_hold){.key = text_copy(&place, keys[i], false), .owner = job};
        key->hold.is_unsharded = keyspace_keeps_whole(keyspace, job->plan.database);
        list_init(&key->hold.link);
        key->version = WATCH_NO_MEMORY;
        key->slot = slot_of_key(key->hold.key);
        job->owners |= UINT64_C(1) << keyspace->owners[key->slot];
    }
}

/* Copies the plan, its texts and its keys. */
struct migrate_job *migrate_job_new(struct migrate *migrate, const struct migrate_plan *plan) {
    struct migrate_job *job = memory_alloc_zeroed(sizeof(*job));
    size_t bytes =
        plan->host.length + plan->port.length + plan->user.length + plan->password.length + 4;
    atomic_init(&job->is_answered, false);
    atomic_init(&job->holders, 1);
    list_init(&job->run_link);
    job->migrate = migrate;
    job->plan = *plan;
    job->texts = memory_alloc(bytes);
    char *place = job->texts;
    job->plan.host = text_copy(&place, plan->host, true);
    job->plan.port = text_copy(&place, plan->port, true);
    job->plan.user = text_copy(&place, plan->user, true);
    job->plan.password = text_copy(&place, plan->password, true);
    job->plan.keys = NULL;
    migrate_job_set_keys(job, plan->keys, plan->keys_count);
    job->asks = migrate->node->cluster != NULL;
    return job;
}

void migrate_job_return(struct migrate_job *job) {
    if (atomic_fetch_sub(&job->holders, 1) > 1) {
        return;
    }
    buffer_free(&job->piece.head);
    buffer_free(&job->piece.part);
    buffer_free(&job->piece.tail);
    block_release(job->piece.block);
    buffer_free(&job->answer);
    memory_free(job->keys);
    memory_free(job->key_texts);
    memory_free(job->texts);
    memory_free(job);
}

/* ---- steps ---- */

/* Lets the client have job->answer, which nobody else touches from here on. */
static void answer_client(struct migrate_job *job) {
    atomic_store(&job->is_answered, true);
    if (job->home != NULL) {
        loop_wake(job->home->loop);
    }
}

/* After FINISH: answers the client. Without an error of the target, it learns why its keys were not
 * deleted here, if they were not. */
static void answer_finished(struct migrate_job *job) {
    if (!job->plan.copies && job->answer.length == 0 && (job->gives_up || job->is_led)) {
        buffer_append_string(&job->answer, job->gives_up ? GIVEN_UP : READ_ONLY);
    }
    answer_client(job);
}

/* Gives the step's result to the job's thread. On the worker that has run the step. */
static void step_done(struct migrate_job *job, enum migrate_result result) {
    struct migrate *migrate = job->migrate;
    if (job->step == MIGRATE_FINISH && result == MIGRATE_DONE && job->home != NULL) {
        answer_finished(job);
    }
    mutex_lock(&migrate->mutex);
    job->result = result;
    job->step_is_done = true;
    pthread_cond_broadcast(&migrate->changed);
    mutex_unlock(&migrate->mutex);
}

static void post_run(struct worker *worker, struct post *post) {
    struct migrate_job *job = LIST_ENTRY(post, struct migrate_job, post);
    enum migrate_result result = migrate_keys_step(job, worker);
    if (result == MIGRATE_UNFINISHED) {
        worker_post_to_store(worker, post);
    } else {
        step_done(job, result);
    }
}

static void visit_run(void *context) {
    struct migrate_job *job = context;
    struct node *node = job->migrate->node;
    enum migrate_result result = migrate_keys_step(job, node->stop.executor);
    if (result == MIGRATE_UNFINISHED) {
        stop_post(node, &job->visit);
    } else {
        step_done(job, result);
    }
}

/* A script of another worker may be under way, and come to keys that it does not name. */
static bool must_stop_scripts(const struct migrate_job *job) {
    return job->step == MIGRATE_START && job->migrate->node->worker_count > 1;
}

/* Keys of one worker: it takes the step in a tick; else all stand still. */
static void step_begin(struct migrate_job *job) {
    struct node *node = job->migrate->node;
    if ((job->owners & (job->owners - 1)) == 0 && !must_stop_scripts(job)) {
        job->post.run = post_run;
        worker_post_to_store(node->workers[job->owners == 0 ? 0 : __builtin_ctzll(job->owners)],
                             &job->post);
    } else {
        job->visit = (struct visit){.run = visit_run, .context = job};
        list_init(&job->visit.link);
        stop_post(node, &job->visit);
    }
}

enum migrate_result migrate_step(struct migrate_job *job, enum migrate_step step) {
    struct migrate *migrate = job->migrate;
    job->step = step;
    if (job->worker != NULL) {
        enum migrate_result result;
        do {
            result = migrate_keys_step(job, job->worker);
        } while (result == MIGRATE_UNFINISHED);
        return result;
    }
    job->step_is_done = false;
    step_begin(job);
    mutex_lock(&migrate->mutex);
    while (!job->step_is_done) {
        mutex_wait(&migrate->changed, &migrate->mutex);
    }
    mutex_unlock(&migrate->mutex);
    return job->result;
}

/* ---- a job's life ---- */

/* Sleeps until slot locks and key holds are due to be checked again. Returns false at shutdown. */
static bool wait_for_retry(struct migrate *migrate) {
    const int64_t until_us = clock_monotonic_us() + PIN_WAITS_LOOK_MS * US_PER_MS;
    mutex_lock(&migrate->mutex);
    while (clock_monotonic_us() < until_us) {
        clock_condition_wait(&migrate->changed, &migrate->mutex, until_us);
    }
    mutex_unlock(&migrate->mutex);
    return !atomic_load(&migrate->is_stopping);
}

/* Whether one of the job's keys is held. The job itself holds none between its attempts. */
static bool has_held_key(const struct migrate_job *job) {
    for (uint32_t i = 0; i < job->plan.keys_count; i++) {
        if (key_holds_has_key(job->migrate->node, job->keys[i].hold.key)) {
            return true;
        }
    }
    return false;
}

/* Sleeps until none of the job's keys is held, because an attempt can stop all workers. Returns
 * false at shutdown. */
static bool wait_for_keys(const struct migrate_job *job) {
    while (wait_for_retry(job->migrate)) {
        if (!has_held_key(job)) {
            return true;
        }
    }
    return false;
}

enum migrate_result migrate_begin(struct migrate_job *job, enum migrate_step step) {
    job->ticket_us = clock_monotonic_us();
    for (;;) {
        const enum migrate_result result = migrate_step(job, step);
        if (result == MIGRATE_CLASH && job->worker == NULL && wait_for_keys(job)) {
            job->ticket_us = clock_monotonic_us();
        } else if (result != MIGRATE_LOCKED || !wait_for_retry(job->migrate)) {
            return result;
        }
    }
}

void migrate_finish(struct migrate_job *job) {
    struct migrate *migrate = job->migrate;
    while (migrate_step(job, MIGRATE_FINISH) == MIGRATE_PAUSED) {
        mutex_lock(&migrate->mutex);
        job->gives_up = atomic_load(&migrate->is_stopping);
        if (!job->gives_up) {
            clock_condition_wait(&migrate->changed, &migrate->mutex,
                                 clock_monotonic_us() + PAUSE_LOOK_MS * 1000);
        }
        mutex_unlock(&migrate->mutex);
    }
}

/* Records the end of one job of a rescue. */
static void end_rescue_job(const struct migrate_job *job, bool is_saved) {
    struct migrate *migrate = job->migrate;
    mutex_lock(&migrate->mutex);
    ASSERT(migrate->rescue_jobs > 0);
    migrate->rescue_jobs--;
    if (!is_saved) {
        slot_set_add(&migrate->rescue_failed, job->slot);
    }
    mutex_unlock(&migrate->mutex);
}

/* Runs one job of a rescue, unless another has failed. A broken disk then causes a few warnings,
 * and not one for each slot. */
static void run_rescue_job(struct migrate_job *job) {
    struct migrate *migrate = job->migrate;
    mutex_lock(&migrate->mutex);
    const bool is_skipped = !slot_set_is_empty(&migrate->rescue_failed);
    mutex_unlock(&migrate->mutex);
    end_rescue_job(job, !is_skipped && migrate_leftovers(job));
}

/* Runs the job of a MIGRATE command, and answers its client. */
static void run_command(struct migrate_job *job) {
    switch (migrate_begin(job, MIGRATE_START)) {
    case MIGRATE_DONE:
        migrate_transfer(job);
        migrate_finish(job);
        if (job->home == NULL) {
            answer_finished(job);
        }
        return;
    case MIGRATE_NO_KEYS:
        buffer_append_string(&job->answer, "NOKEY");
        break;
    case MIGRATE_LOCKED:
    case MIGRATE_STUCK:
        buffer_append_string(&job->answer, "-" PIN_WAITS_TOO_LONG);
        break;
    case MIGRATE_NO_MEMORY:
        buffer_append_string(&job->answer, "-OOM there is not enough memory to move these keys");
        break;
    default:
        buffer_append_string(&job->answer,
                             "-TRYAGAIN One of the keys is locked by another MIGRATE command");
        break;
    }
    answer_client(job);
}

/* Waits for the cross-shard searches that have their turn, and then runs the job. Inside EXEC it
 * cannot wait, and the searches restart. */
static void run_in_turn(struct migrate_job *job, struct turn_keeper *keeper) {
    struct transfer_turn turn = {};
    bool may_wait = job->worker == nullptr;
    while (!turn_keeper_begin(keeper, &turn, may_wait)) {
        may_wait = wait_for_retry(job->migrate);
    }
    run_command(job);
    turn_keeper_end(keeper, &turn);
}

/* Does all of a job, and answers its client if it has one. */
static void run(struct migrate_job *job) {
    const struct cluster *cluster = job->migrate->node->cluster;
    if (job->is_leftover && job->plan.copies) {
        run_rescue_job(job);
    } else if (job->is_leftover) {
        migrate_leftovers(job);
    } else if (cluster != nullptr) {
        run_in_turn(job, cluster->turn_keeper);
    } else {
        run_command(job);
    }
}

void migrate_run_here(struct migrate_job *job, struct worker *worker) {
    job->worker = worker;
    run(job);
}

/* ---- threads ---- */

/* With the mutex. */
static struct migrate_job *next_job(struct migrate *migrate) {
    ASSERT_HELD(&migrate->mutex);
    struct list *link = list_pop_front(&migrate->queue);
    migrate->queue_count -= link != NULL;
    return link == NULL ? NULL : LIST_ENTRY(link, struct migrate_job, run_link);
}

static void wait_for_jobs(struct migrate *migrate) {
    migrate->idle_count++;
    mutex_unlock(&migrate->mutex);
    bool has_targets = migrate_targets_sweep(&migrate->targets, now_ms());
    mutex_lock(&migrate->mutex);
    if (list_is_empty(&migrate->queue) && !atomic_load(&migrate->is_stopping)) {
        int64_t until_us = has_targets ? clock_monotonic_us() + SWEEP_MS * 1000 : INT64_MAX;
        clock_condition_wait(&migrate->changed, &migrate->mutex, until_us);
    }
    migrate->idle_count--;
}

/* A thread of the pool: runs one job after the other. */
static void thread_main(void *context) {
    struct migrate *migrate = context;
    mutex_lock(&migrate->mutex);
    for (;;) {
        struct migrate_job *job = next_job(migrate);
        if (job == NULL) {
            if (atomic_load(&migrate->is_stopping)) {
                break;
            }
            wait_for_jobs(migrate);
            continue;
        }
        mutex_unlock(&migrate->mutex);
        run(job);
        migrate_job_return(job);
        mutex_lock(&migrate->mutex);
    }
    mutex_unlock(&migrate->mutex);
}

/* Starts one more thread, unless MIGRATE_THREADS_MAX run already. The caller holds the mutex. */
static void start_thread(struct migrate *migrate) {
    ASSERT_HELD(&migrate->mutex);
    if (migrate->threads_count == MIGRATE_THREADS_MAX) {
        return;
    }
    struct thread *thread = &migrate->threads[migrate->threads_count];
    if (thread_start(thread, THREAD_MIGRATE, thread_main, migrate) == 0) {
        migrate->threads_count++;
    }
}

/* ---- asking ---- */

/* With the mutex. False: there is nobody to run it. */
static bool queue_job(struct migrate *migrate, struct migrate_job *job) {
    ASSERT_HELD(&migrate->mutex);
    if (atomic_load(&migrate->is_stopping)) {
        return false;
    }
    list_push_back(&migrate->queue, &job->run_link);
    migrate->queue_count++;
    if (migrate->queue_count > migrate->idle_count) {
        start_thread(migrate);
    }
    if (migrate->threads_count == 0) {
        next_job(migrate);
        return false;
    }
    pthread_cond_broadcast(&migrate->changed);
    return true;
}

void migrate_submit(struct migrate_job *job, struct worker *home) {
    struct migrate *migrate = job->migrate;
    job->home = home;
    atomic_fetch_add(&job->holders, 1);
    mutex_lock(&migrate->mutex);
    bool is_queued = queue_job(migrate, job);
    mutex_unlock(&migrate->mutex);
    if (!is_queued) {
        buffer_append_string(&job->answer, "-IOERR error or timeout connecting to the client");
        answer_client(job);
        migrate_job_return(job);
    }
}

/* Queues a job that saves the slot's keys of one database. A rescue does not delete them. */
static void queue_leftovers_of(struct migrate *migrate, uint32_t database, uint16_t slot,
                               bool is_rescue) {
    struct migrate_job *job =
        migrate_job_new(migrate, &(struct migrate_plan){.database = database, .copies = is_rescue});
    job->is_leftover = true;
    job->sends_moments = true;
    job->is_unsharded = keyspace_keeps_whole(migrate->node->keyspace, database);
    job->slot = slot;
    mutex_lock(&migrate->mutex);
    migrate->rescue_jobs += is_rescue;
    const bool is_queued = queue_job(migrate, job);
    mutex_unlock(&migrate->mutex);
    if (is_queued) {
        return;
    }
    if (is_rescue) {
        end_rescue_job(job, false);
    }
    migrate_job_return(job);
}

/* Queues a job for each sharded database that has keys in the slot. */
static void queue_leftovers(struct migrate *migrate, uint16_t slot, bool is_rescue) {
    const struct store *store = keyspace_store(migrate->node->keyspace, slot);
    for (uint32_t database = 0; store_seek_database(store, DATABASES_SHARDED, &database);
         database++) {
        const struct table *table = store_table(store, database, slot);
        if (table != NULL && table->element_count > 0) {
            queue_leftovers_of(migrate, database, slot, is_rescue);
        }
    }
}

/* Queues a rescue job for each unsharded database that has keys. */
static void queue_unsharded_databases(struct migrate *migrate) {
    const struct keyspace *keyspace = migrate->node->keyspace;
    for (uint32_t database = 0; database < keyspace->stores[0]->database_count; database++) {
        if (keyspace_keeps_whole(keyspace, database) && keyspace_keys(keyspace, database) > 0) {
            queue_leftovers_of(migrate, database, SLOT_ANCHOR, true);
        }
    }
}

void migrate_keep_leftovers(struct migrate *migrate, uint16_t slot) {
    queue_leftovers(migrate, slot, false);
}

void migrate_rescue_begin(struct migrate *migrate, const struct slot_set *slots) {
    mutex_lock(&migrate->mutex);
    ASSERT(migrate->rescue_jobs == 0);
    slot_set_clear(&migrate->rescue_failed);
    mutex_unlock(&migrate->mutex);
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        queue_leftovers(migrate, (uint16_t)slot, true);
    }
    if (slot_set_has(slots, SLOT_ANCHOR)) {
        queue_unsharded_databases(migrate);
    }
}

bool migrate_rescue_is_done(struct migrate *migrate, struct slot_set *failed) {
    mutex_lock(&migrate->mutex);
    const bool is_done = migrate->rescue_jobs == 0;
    *failed = migrate->rescue_failed;
    mutex_unlock(&migrate->mutex);
    return is_done;
}

/* ---- lifecycle ---- */

struct migrate *migrate_new(struct node *node) {
    struct migrate *migrate = memory_alloc_zeroed(sizeof(*migrate));
    mutex_init(&migrate->mutex, MUTEX_MIGRATE);
    clock_condition_init(&migrate->changed);
    migrate->node = node;
    list_init(&migrate->queue);
    atomic_init(&migrate->is_stopping, false);
    migrate_targets_init(&migrate->targets, &migrate->is_stopping);
    node->key_holds = key_holds_new();
    return migrate;
}

void migrate_end(struct migrate *migrate) {
    mutex_lock(&migrate->mutex);
    atomic_store(&migrate->is_stopping, true);
    pthread_cond_broadcast(&migrate->changed);
    mutex_unlock(&migrate->mutex);
    for (uint32_t i = 0; i < migrate->threads_count; i++) {
        thread_join(&migrate->threads[i]);
    }
}

void migrate_free(struct migrate *migrate) {
    migrate_targets_free(&migrate->targets);
    key_holds_free(migrate->node->key_holds);
    pthread_cond_destroy(&migrate->changed);
    mutex_destroy(&migrate->mutex);
    memory_free(migrate);
}
