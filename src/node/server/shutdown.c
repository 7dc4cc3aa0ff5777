#include "node/server/shutdown.h"

#include "base/io/clock.h"
#include "base/io/logger_thread.h"
#include "base/io/signals.h"
#include "base/logger.h"
#include "node/cluster/cluster.h"
#include "node/config/process.h"
#include "node/replication/following/replica.h"
#include "node/scripts/long_runs.h"
#include "node/server/shutdown_step.h"
#include "node/server/shutdown_watchdog.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/saving_files.h"
#include "node/snapshot/write_pause.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/slot_notices.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

/* Between two looks at what the end waits for. */
#define LOOK_MS 20
/* How long past shutdown-timeout the main thread waits for the result of a planned failover. */
#define FAILOVER_GRACE_US (INT64_C(2) * US_PER_SECOND)

#define INSISTS "You insist... exiting now."

/* Whether SHUTDOWN with these flags has a time limit, like a signal. Otherwise it waits
 * indefinitely. */
static bool has_time_limit(int flags) {
    return (flags & (SHUTDOWN_FLAG_NOSAVE | SHUTDOWN_FLAG_FORCE)) != 0;
}

uint64_t shutdown_request(struct server *server, int flags) {
    /* The main thread may be stuck in an earlier shutdown, so tell the watchdog directly. */
    if ((flags & SHUTDOWN_FLAG_NOSAVE) != 0) {
        shutdown_watchdog_set_flags(server->watchdog, flags);
    }
    if (has_time_limit(flags)) {
        shutdown_watchdog_arm(server->watchdog, true);
    }
    atomic_store(&server->shutdown_flags, flags);
    uint64_t number = atomic_fetch_add(&server->shutdowns_asked, 1) + 1;
    atomic_store(&server->is_shutting_down, true);
    signals_wake_main();
    return number;
}

bool shutdown_is_refused(const struct server *server, uint64_t number) {
    return atomic_load(&server->shutdowns_refused) >= number;
}

/* ---- the wish ---- */

static int announce(struct server *server, int signal_number) {
    if (atomic_load(&server->is_shutting_down)) {
        log_warning("User requested shutdown...");
        return atomic_load(&server->shutdown_flags);
    }
    bool is_sigterm = signal_number == SIGTERM;
    log_warning("Received %s scheduling shutdown...", is_sigterm ? "SIGTERM" : "SIGINT");
    const struct server_options *options = &server->options->server;
    return is_sigterm ? options->shutdown_on_sigterm : options->shutdown_on_sigint;
}

static void begin_pause(void *context) {
    write_pause_begin(((struct server *)context)->write_pause);
}

static void end_pause(void *context) {
    write_pause_end(((struct server *)context)->write_pause);
}

/* ---- replicas that are behind ---- */

struct census {
    struct server *server;
    bool is_told; /* who is behind, to the log */
    uint32_t replicas;
    uint32_t behind;
};

/* Counts the replicas, and those that a shutdown must wait for. Under a stop, since the log may be
 * switched. */
static void count_replicas(void *context) {
    struct census *census = context;
    struct node *node = &census->server->node;
    struct replication_link links[REPLICATION_LINKS_MAX];
    census->replicas = 0;
    census->behind = 0;
    if (node_is_led(node) || node_state(node)->log == NULL) {
        return;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    uint64_t end = oplog_end_position(node_state(node)->log);
    census->replicas = replication_links_read(census->server->replication, links);
    for (uint32_t i = 0; i < census->replicas; i++) {
        const struct feed_figures *figures = &links[i].figures;
        bool is_behind = !links[i].is_remote_copy && !links[i].is_backup &&
                         (links[i].stage != FEED_LOG || figures->applied < end);
        census->behind += is_behind;
        if (is_behind && census->is_told) {
            log_warning("Lagging replica %s:%u reported offset %" PRIu64
                        ", but the primary is at %" PRIu64 ".",
                        links[i].address, links[i].port, figures->applied, end);
        }
    }
}

static int64_t timeout_ms(const struct server *server) {
    return server->options->server.shutdown_timeout * 1000;
}

/* Whether the wait for replicas continues. SHUTDOWN ABORT, SHUTDOWN NOW and signals end it. A
 * signal also arms the watchdog. signal_number is 0 if none has arrived. */
static bool waits_on(struct server *server, int signal_number, uint64_t *asked) {
    if (atomic_load(&server->shutdown_wait) != SHUTDOWN_WAITS) {
        return false;
    }
    if (signal_number == 0) {
        return true;
    }
    uint64_t now_asked = atomic_load(&server->shutdowns_asked);
    bool is_command = now_asked != *asked;
    *asked = now_asked;
    if (!is_command) {
        shutdown_watchdog_arm(server->watchdog, true);
    }
    return is_command && (atomic_load(&server->shutdown_flags) & SHUTDOWN_FLAG_NOW) == 0;
}

/* Begins to wait for replicas, as SHUTDOWN ABORT and INFO see it. Answers when the time is over. */
static int64_t begin_wait(struct server *server) {
    int64_t ends_us = clock_monotonic_us() + timeout_ms(server) * 1000;
    atomic_store(&server->shutdown_wait_ends_us, ends_us);
    atomic_store(&server->shutdown_wait, SHUTDOWN_WAITS);
    return ends_us;
}

static bool end_wait(struct server *server) {
    return atomic_exchange(&server->shutdown_wait, SHUTDOWN_WAITS_NOT) == SHUTDOWN_WAITS;
}

/* In a cluster a replica takes over first, so that nobody misses this node. Clients that were told
 * of it get a moment to finish their requests here. False: SHUTDOWN ABORT. */
static bool make_way(struct server *server, uint64_t *asked) {
    if (server->seat == NULL) {
        return true;
    }
    /* The cluster thread abandons the failover after shutdown-timeout. That thread may itself be
     * blocked by the disk or a worker, so this wait has its own deadline. */
    const int64_t ends_us = begin_wait(server) + FAILOVER_GRACE_US;
    cluster_leave(server, (uint64_t)timeout_ms(server));
    while ((cluster_is_leaving(server) || slot_notices_are_recent(server->node.cluster)) &&
           clock_monotonic_us() < ends_us && waits_on(server, signals_wait_end(LOOK_MS), asked)) {
    }
    return end_wait(server);
}

struct slots_question {
    const struct node *node;
    bool serves_slots;
};

static void answer_slots_question(void *context) {
    struct slots_question *question = context;
    const struct cluster *cluster = question->node->cluster;
    question->serves_slots =
        cluster != NULL && cluster->is_primary && slot_set_count(&cluster->whole) != 0;
}

/* Whether the node is a primary of a cluster, with slots that its end would take down. */
static bool serves_slots(struct server *server) {
    struct slots_question question = {.node = &server->node};
    stop_visit(&server->node, answer_slots_question, &question);
    return question.serves_slots;
}

/* Writes are held. False: SHUTDOWN ABORT. */
static bool wait_for_replicas(struct server *server, uint64_t *asked) {
    struct census census = {.server = server};
    stop_visit(&server->node, count_replicas, &census);
    if (census.behind == 0) {
        return true;
    }
    int64_t ends_us = begin_wait(server);
    log_notice("Waiting for replicas before shutting down.");
    while (census.behind > 0 && clock_monotonic_us() < ends_us &&
           waits_on(server, signals_wait_end(LOOK_MS), asked)) {
        stop_visit(&server->node, count_replicas, &census);
    }
    census.is_told = true;
    stop_visit(&server->node, count_replicas, &census);
    log_notice("%u of %u replicas are in sync when shutting down.", census.replicas - census.behind,
               census.replicas);
    return end_wait(server);
}

bool shutdown_abort(struct server *server) {
    int waits = SHUTDOWN_WAITS;
    return atomic_compare_exchange_strong(&server->shutdown_wait, &waits, SHUTDOWN_ABORTED);
}

/* ---- the last snapshot ---- */

/* Exits without saving, as redis-server does. The next startup recovers as after a crash. The
 * watchdog takes over if a hung disk blocks the removal of the pid file. */
[[noreturn]] static void end_at_once(const struct server *server, int exit_code) {
    shutdown_watchdog_note_done(server->watchdog, exit_code);
    shutdown_watchdog_arm(server->watchdog, true);
    if (server->pid_file != NULL) {
        process_remove_pid_file(server->pid_file);
    }
    logger_thread_exit(exit_code);
}

static void arrive(void *context) {
    atomic_store((atomic_bool *)context, true);
}

/* A script may never end, and then no worker ever comes to what is to be done. */
static void wait_for_workers(struct server *server) {
    atomic_bool has_come = false;
    struct visit visit = {.run = arrive, .context = &has_come};
    stop_post(&server->node, &visit);
    while (!atomic_load(&has_come)) {
        if (signals_take(SIGINT, 1) && long_runs_any(&server->node)) {
            log_warning(INSISTS);
            end_at_once(server, EXIT_FAILURE);
        }
    }
}

void shutdown_at_once(struct server *server) {
    log_warning("User requested shutdown while a script runs: exiting now.");
    end_at_once(server, EXIT_SUCCESS);
}

static bool is_partial(struct server *server) {
    bool is_whole = replica_is_whole(server->replica);
    if (!is_whole) {
        log_warning(
            "Cannot save a snapshot, because this replica has not completed its full sync.");
    }
    return !is_whole;
}

/* Reports progress to the watchdog if every worker has run its event loop since the last report.
 * `ticks` holds each worker's iteration count at that report. */
static void watch_workers(struct server *server, uint64_t *ticks) {
    const struct node *node = &server->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->workers[i]->housekeeping.ticks_seen) == ticks[i]) {
            return;
        }
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        ticks[i] = atomic_load(&node->workers[i]->housekeeping.ticks_seen);
    }
    shutdown_watchdog_note_progress(server->watchdog);
}

/* Takes the final snapshot, and waits for it. */
static enum shutdown_result take_snapshot(struct server *server) {
    struct saving *saving = atomic_load(&server->saving);
    if (saving == NULL) {
        return SHUTDOWN_IS_DONE;
    }
    saving_give_up(saving); /* Writes wait: nobody needs the one that is under way. */
    uint64_t number = saving_request(saving, SAVING_SNAPSHOT);
    bool has_failed = false;
    uint64_t ticks[KEYSPACE_STORES_MAX] = {0};
    while (!saving_is_done(saving, number, &has_failed)) {
        watch_workers(server, ticks);
        if (signals_take(SIGINT, LOOK_MS)) {
            log_warning(INSISTS);
            end_at_once(server, EXIT_FAILURE);
        }
    }
    if (!has_failed) {
        return SHUTDOWN_IS_DONE;
    }
    return saving_lacks_only_rdb(saving) ? SHUTDOWN_LACKS_RDB : SHUTDOWN_HAS_FAILED;
}

struct copies_question {
    struct server *server;
    struct shutdown_copies copies;
};

/* Collects the facts for shutdown_step_loses_nothing(). A WAL that lacks disk space still counts,
 * because this node has not acknowledged the unwritten records. Under a stop. */
static void answer_copies_question(void *context) {
    struct copies_question *question = context;
    const struct node *node = &question->server->node;
    const struct node_state *state = node_state(node);
    const bool has_base = (replica_signs(question->server->replica) & REPLICA_LACKS_BASE) == 0;
    question->copies = (struct shutdown_copies){
        .is_replica = replica_is_on(question->server->replica),
        .is_writable = !node->options->replica_read_only,
        .is_linked = !node_has_flag(node, NODE_IS_CUT_OFF),
        .has_wal = state->log != NULL && state->log_gates && has_base && !state->follows_redis &&
                   (oplog_error(state->log) == 0 || oplog_lacks_room(state->log)),
    };
}

/* Whether the node is a replica whose data is safe without a final snapshot. */
static bool loses_nothing(struct server *server) {
    struct copies_question question = {.server = server};
    stop_visit(&server->node, answer_copies_question, &question);
    question.copies.has_wal &= !saving_files_need_snapshot(atomic_load(&server->saving));
    return shutdown_step_loses_nothing(&question.copies);
}

/* Tries the final snapshot, and tells whether a failure matters. */
static enum shutdown_result save(struct server *server) {
    if (is_partial(server)) {
        return SHUTDOWN_IS_PARTIAL;
    }
    log_notice("Saving the final snapshot before exiting.");
    enum shutdown_result result = take_snapshot(server);
    if (result != SHUTDOWN_HAS_FAILED) {
        return result;
    }
    if (is_partial(server)) {
        return SHUTDOWN_IS_PARTIAL; /* A sync has begun meanwhile. */
    }
    return loses_nothing(server) ? SHUTDOWN_IS_REDUNDANT : result;
}

/* ---- all of it ---- */

/* False: the server goes on. */
static bool end(struct server *server, const struct shutdown_step *step,
                enum shutdown_action action, uint64_t asked) {
    if (action == SHUTDOWN_END) {
        if (step->lacks_rdb) {
            log_warning("Exiting without a new %s. That file is outdated, but the snapshot "
                        "contains all data.",
                        server->options->server.dbfilename);
        }
        if (step->lacks_snapshot) {
            log_warning("Exiting without a final snapshot. This replica's append-only log or its "
                        "primary has every write that this replica has acknowledged.");
        }
        return true;
    }
    if (action == SHUTDOWN_END_UNSAVED) {
        log_warning("Error trying to save the DB. Exit anyway.");
        return true;
    }
    if (action == SHUTDOWN_ABORT) {
        log_notice("Shutdown manually aborted.");
    } else if (step->keeps_slots) {
        log_warning("A safe shutdown is refused: this primary still has slots, and no replica has "
                    "taken over.");
    } else {
        log_warning("Error trying to save the DB, can't exit.");
    }
    if (!atomic_exchange(&server->is_shutting_down, false)) {
        log_warning("The shutdown requested by a signal was canceled. See the previous messages "
                    "for the reason.");
    }
    shutdown_watchdog_arm(server->watchdog, false);
    shutdown_watchdog_set_flags(server->watchdog, 0);
    cluster_stay(server);
    atomic_store(&server->shutdowns_refused, asked);
    if (step->holds_writes) {
        stop_visit(&server->node, end_pause, server);
    }
    for (uint32_t i = 0; i < server->node.worker_count; i++) {
        loop_wake(server->node.workers[i]->loop); /* SHUTDOWN waits for its error. */
    }
    return false;
}

static enum shutdown_result carry_out(struct server *server, enum shutdown_action action,
                                      uint64_t *asked) {
    switch (action) {
    case SHUTDOWN_HAND_OVER:
        return make_way(server, asked) ? SHUTDOWN_IS_DONE : SHUTDOWN_IS_CALLED_OFF;
    case SHUTDOWN_CHECK_SLOTS:
        return serves_slots(server) ? SHUTDOWN_HAS_FAILED : SHUTDOWN_IS_DONE;
    case SHUTDOWN_HOLD_WRITES:
        stop_visit(&server->node, begin_pause, server);
        return SHUTDOWN_IS_DONE;
    case SHUTDOWN_AWAIT_REPLICAS:
        return wait_for_replicas(server, asked) ? SHUTDOWN_IS_DONE : SHUTDOWN_IS_CALLED_OFF;
    default:
        return save(server);
    }
}

/* Suspended save rules count until the log is on, because only a save keeps the data until then. */
static bool has_save_rules(const struct server *server) {
    const struct server_options *options = &server->options->server;
    return node_state(&server->node)->log_gates ? options_have_save_rules(options)
                                                : options->save.count > 0;
}

bool shutdown_prepare(struct server *server, int signal_number) {
    const struct server_options *options = &server->options->server;
    uint64_t asked = atomic_load(&server->shutdowns_asked);
    int flags = announce(server, signal_number);
    shutdown_watchdog_set_flags(server->watchdog, flags);
    if (!atomic_load(&server->is_shutting_down) || has_time_limit(flags)) {
        shutdown_watchdog_arm(server->watchdog, true);
    }
    wait_for_workers(server);
    const bool lacks_files = (flags & SHUTDOWN_FLAG_NOSAVE) == 0 && !has_save_rules(server) &&
                             saving_files_need_snapshot(atomic_load(&server->saving));
    struct shutdown_step step;
    shutdown_step_init(&step, &(struct shutdown_wish){
                                  .flags = flags,
                                  .has_save_rules = has_save_rules(server) || lacks_files,
                                  .has_timeout = options->shutdown_timeout > 0,
                                  .may_follow = server->seat != NULL || node_is_led(&server->node),
                              });
    for (;;) {
        shutdown_watchdog_note_progress(server->watchdog);
        enum shutdown_action action = shutdown_step_next(&step);
        if (action >= SHUTDOWN_END) {
            return end(server, &step, action, asked);
        }
        shutdown_step_done(&step, action, carry_out(server, action, &asked));
    }
}
