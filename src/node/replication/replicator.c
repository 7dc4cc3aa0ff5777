#include "node/replication/replicator.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/units.h"
#include "node/moves/moves.h"
#include "node/replication/failover.h"
#include "node/replication/feeding/anti_entropy.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/primary_link.h"
#include "node/replication/following/replica.h"

/* ---- calls from other threads ---- */

/* Lives on the stack of the thread that waits for it. */
struct waited_call {
    void (*run)(void *context);
    void *context;
    struct mutex mutex;
    pthread_cond_t changed;
    bool is_done;
};

/* Runs the function of replicator_call(), and wakes the thread that waits for it. */
static void call_run(void *owner, void *argument) {
    struct waited_call *call = *(void **)argument;
    (void)owner;
    call->run(call->context);
    mutex_lock(&call->mutex);
    call->is_done = true;
    pthread_cond_signal(&call->changed);
    mutex_unlock(&call->mutex);
}

void replicator_call(struct replicator *replicator, void (*run)(void *context), void *context) {
    struct waited_call call = {.run = run, .context = context};
    mutex_init(&call.mutex, MUTEX_REPLICATOR_CALL);
    pthread_cond_init(&call.changed, NULL);
    inbox_send(&replicator->inbox, call_run, &(void *){&call}, sizeof(void *));
    mutex_lock(&call.mutex);
    while (!call.is_done) {
        mutex_wait(&call.changed, &call.mutex);
    }
    mutex_unlock(&call.mutex);
    mutex_destroy(&call.mutex);
    pthread_cond_destroy(&call.changed);
}

struct watching {
    void (*watch)(void *context);
    void *context;
};

/* Installs the function of replicator_watch(), on the thread that will call it. */
static void watch_run(void *owner, void *argument) {
    struct replicator *replicator = owner;
    const struct watching *watching = argument;
    replicator->watch = watching->watch;
    replicator->watch_context = watching->context;
}

void replicator_watch(struct replicator *replicator, void (*watch)(void *context), void *context) {
    struct watching watching = {.watch = watch, .context = context};
    inbox_send(&replicator->inbox, watch_run, &watching, sizeof(watching));
}

struct log_change {
    struct replicator *replicator;
    const struct served_log *log;
};

static void change_log(void *context) {
    const struct log_change *change = context;
    moves_set_log(change->replicator->moves, change->log);
    replica_links_set_log(change->replicator->replica_links, change->log);
}

void replicator_set_log(struct replicator *replicator, const struct served_log *log) {
    struct log_change change = {.replicator = replicator, .log = log};
    replicator_call(replicator, change_log, &change);
}

/* ---- for the saving thread ---- */

/* Implements saving_links.lock. */
static void links_lock(void *context) {
    const struct replicator *replicator = context;
    replica_lock_for_change(replicator->server->replica);
}

/* Implements saving_links.unlock. */
static void links_unlock(void *context) {
    const struct replicator *replicator = context;
    mutex_unlock(&replicator->server->replica->mutex);
}

static bool links_are_whole(void *context) {
    const struct replicator *replicator = context;
    return replica_is_whole(replicator->server->replica);
}

static void links_set_log(void *context, const struct served_log *log) {
    replicator_set_log(context, log);
}

static void links_wake(void *context) {
    const struct replicator *replicator = context;
    loop_wake(replicator->loop);
}

static void links_log_changed(void *context) {
    const struct replicator *replicator = context;
    replica_log_changed(replicator->server->replica);
}

struct saving_links replicator_saving_links(struct replicator *replicator) {
    return (struct saving_links){
        .context = replicator,
        .lock = links_lock,
        .unlock = links_unlock,
        .is_whole = links_are_whole,
        .set_log = links_set_log,
        .wake = links_wake,
        .log_changed = links_log_changed,
    };
}

/* ---- the thread ---- */

/* What is due is looked at behind each iteration. */
static void timer_is_due(void *context) {
    (void)context;
}

void replicator_poll_pacer(struct replicator *replicator) {
    if (!loop_timer_is_running(&replicator->pacing)) {
        loop_timer_start(replicator->loop, &replicator->pacing, PACER_POLL_MS, 0, timer_is_due,
                         replicator);
    }
}

/* A node without links is not woken. */
static void watch_time(struct replicator *replicator) {
    bool wants = replica_links_want_time(replicator->replica_links) ||
                 primary_link_wants_time(replicator->primary_link) ||
                 moves_want_time(replicator->moves) ||
                 failover_state(replicator->server->failover) != FAILOVER_NONE;
    if (wants == replicator->watches_time) {
        return;
    }
    replicator->watches_time = wants;
    if (wants) {
        loop_timer_start(replicator->loop, &replicator->timer, REPLICATOR_PERIOD_MS,
                         REPLICATOR_PERIOD_MS, timer_is_due, replicator);
    } else {
        loop_timer_stop(replicator->loop, &replicator->timer);
    }
}

static bool may_rest(const struct replicator *replicator) {
    return !quorum_is_awaited(&replicator->server->node.quorum) &&
           !primary_link_is_on(replicator->primary_link);
}

/* What is appended from here on is told, even if the step does not see it. */
static void await_log(struct replicator *replicator) {
    bool rests = loop_timer_is_running(&replicator->rest) && may_rest(replicator);
    if (!rests && (replica_links_are_on(replicator->replica_links) ||
                   primary_link_is_on(replicator->primary_link))) {
        atomic_store(&replicator->server->node.log_is_awaited, true);
    }
}

/* What was appended since await_log() is seen when the rest is over. */
static void rest(struct replicator *replicator) {
    if (!loop_timer_is_running(&replicator->rest) && may_rest(replicator)) {
        atomic_store(&replicator->server->node.log_is_awaited, false);
        loop_timer_start(replicator->loop, &replicator->rest, REPLICATOR_REST_MS, 0, timer_is_due,
                         replicator);
    }
}

static uint64_t sent_bytes(const struct replicator *replicator) {
    return atomic_load_explicit(&replicator->server->node.counters.link_written_bytes,
                                memory_order_relaxed);
}

/* Closes all links, and stops the timers. */
static void close_links(struct replicator *replicator) {
    loop_timer_stop(replicator->loop, &replicator->rest);
    loop_timer_stop(replicator->loop, &replicator->pacing);
    moves_end(replicator->moves);
    replica_links_free(replicator->replica_links);
    replicator->replica_links = NULL;
    primary_link_free(replicator->primary_link);
    replicator->primary_link = NULL;
    anti_entropy_free(replicator->anti_entropy);
    replicator->anti_entropy = NULL;
    if (replicator->watches_time) {
        loop_timer_stop(replicator->loop, &replicator->timer);
    }
}

/* Runs one iteration of the loop. The pacing timer bounds the wait, so it shows late wake-ups. The
 * loop rounds its timers up to whole milliseconds. */
static void wait_for_events(struct replicator *replicator, bool has_more) {
    const bool is_timed = loop_timer_is_running(&replicator->pacing);
    const int64_t due_us =
        is_timed ? clock_monotonic_us() + (int64_t)(PACER_POLL_MS + 1) * US_PER_MS : 0;
    loop_run(replicator->loop, has_more ? 0 : LOOP_WAIT_FOREVER);
    if (is_timed) {
        pacer_note_wake_up(replicator->account.pacer, due_us);
    }
}

/* Runs all links. Record batches and slot snapshots are copied several times on their way, and can
 * be as large as a key, so large buffers are paged. */
static void thread_main(void *context) {
    struct replicator *replicator = context;
    bool has_more = true; /* Whom to follow may have been said before. */
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    while (!replicator->is_stopping) {
        wait_for_events(replicator, has_more);
        replicator->now_ms = clock_monotonic_us() / 1000;
        replicator->settings = replication_settings(replicator->server->replication);
        inbox_run(&replicator->inbox);
        await_log(replicator);
        uint64_t sent = sent_bytes(replicator);
        shard_save_step(replicator);
        primary_link_step(replicator->primary_link);
        has_more = replica_links_step(replicator->replica_links);
        has_more |= moves_step(replicator->moves);
        failover_run(replicator->server);
        if (replicator->watch != NULL) {
            replicator->watch(replicator->watch_context);
        }
        anti_entropy_step(replicator->anti_entropy,
                          replica_links_following(replicator->replica_links));
        watch_time(replicator);
        if (!has_more && sent_bytes(replicator) != sent) {
            rest(replicator);
        }
    }
    close_links(replicator);
    paging_end(&paging);
}

/* ---- lifecycle ---- */

struct replicator *replicator_new(struct server *server) {
    struct replicator *replicator = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*replicator));
    memset(replicator, 0, sizeof(*replicator));
    replicator->server = server;
    replicator->account.pacer = server->node.pacer;
    replicator->now_ms = clock_monotonic_us() / 1000;
    replicator->loop = loop_new();
    if (replicator->loop == NULL) {
        memory_free(replicator);
        return NULL;
    }
    inbox_init(&replicator->inbox, replicator->loop, replicator);
    replicator->replica_links = replica_links_new(replicator);
    replicator->primary_link = primary_link_new(replicator);
    replicator->anti_entropy = anti_entropy_new(replicator);
    replicator->moves = moves_new(replicator);
    return replicator;
}

int replicator_start(struct replicator *replicator) {
    const int error = thread_start(&replicator->thread, THREAD_REPLICATOR, thread_main, replicator);
    replicator->has_thread = error == 0;
    return error;
}

static void stop_running(void *context) {
    struct replicator *replicator = context;
    replicator->is_stopping = true;
}

void replicator_end(struct replicator *replicator) {
    if (replicator->is_stopping) {
        return;
    }
    if (replicator->has_thread) {
        replicator_call(replicator, stop_running, replicator);
        thread_join(&replicator->thread);
    } else {
        stop_running(replicator);
        close_links(replicator);
    }
}

void replicator_free(struct replicator *replicator) {
    inbox_run(&replicator->inbox);
    moves_free(replicator->moves);
    loop_free(replicator->loop);
    memory_free(replicator);
}

void replicator_init_dial(struct replicator *replicator, struct node_dial *dial,
                          struct stream *stream) {
    node_dial_init(dial,
                   &(struct node_dial_owner){.loop = replicator->loop,
                                             .tls = &replicator->server->node.tls,
                                             .identity = &replicator->server->replica->identity,
                                             .stream = stream});
}
