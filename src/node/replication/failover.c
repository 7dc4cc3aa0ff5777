#include "node/replication/failover.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/replication/following/replica.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/write_pause.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/maintenance.h"

#include <stdio.h>
#include <string.h>

void failover_init(struct failover *failover) {
    *failover = (struct failover){.step = {.state = FAILOVER_NONE}};
    mutex_init(&failover->mutex, MUTEX_FAILOVER);
}

void failover_destroy(struct failover *failover) {
    mutex_destroy(&failover->mutex);
}

enum failover_state failover_state(struct failover *failover) {
    mutex_lock(&failover->mutex);
    enum failover_state state = failover->step.state;
    mutex_unlock(&failover->mutex);
    return state;
}

const char *failover_state_name(enum failover_state state) {
    static const char *const names[] = {
        [FAILOVER_NONE] = "no-failover",
        [FAILOVER_COPYING] = "waiting-for-sync",
        [FAILOVER_WAITING] = "waiting-for-sync",
        [FAILOVER_RUNNING] = "failover-in-progress",
    };
    return names[state];
}

/* ---- begin and end: under a stop ---- */

/* Answers what it was before. */
static enum failover_state set_state(struct failover *failover, enum failover_state state) {
    mutex_lock(&failover->mutex);
    enum failover_state before = failover->step.state;
    failover->step.state = state;
    mutex_unlock(&failover->mutex);
    return before;
}

/* Holds the clients' writes, and tells those that listen. */
static void hold_writes(struct server *server) {
    write_pause_begin(server->write_pause);
    maintenance_failover_begins(&server->node);
}

/* Begins FAILOVER. Writes are paused now only if a target already follows the log. Otherwise they
 * would wait for a whole sync. */
void failover_begin(struct server *server, const struct failover_plan *plan) {
    ASSERT(node_is_stopped(&server->node));
    struct failover *failover = server->failover;
    struct replication_link links[REPLICATION_LINKS_MAX];
    uint32_t count = replication_links_read(server->replication, links);
    bool has_target = failover_step_has_target(plan, links, count);
    if (has_target) {
        hold_writes(server);
    }
    mutex_lock(&failover->mutex);
    failover_step_begin(&failover->step, plan, has_target);
    mutex_unlock(&failover->mutex);
    loop_wake(server->replicator->loop);
}

/* What CONFIG GET shows, and CONFIG REWRITE keeps, goes with the role. */
static void become_primary(struct server *server) {
    const struct span nobody[] = {span_of_string("no"), span_of_string("one")};
    replica_set_option(server, nobody);
    replica_promote(server->replica, true);
}

bool failover_abort(struct server *server, const char *reason) {
    ASSERT(node_is_stopped(&server->node));
    enum failover_state state = set_state(server->failover, FAILOVER_NONE);
    if (state == FAILOVER_NONE) {
        return false;
    }
    log_notice("Aborting failover: %s", reason);
    if (state == FAILOVER_RUNNING) {
        become_primary(server);
    }
    if (state != FAILOVER_COPYING) {
        maintenance_failover_ends(&server->node, NULL);
        write_pause_end(server->write_pause);
    }
    return true;
}

/* ---- steps ---- */

/* Decided by the replicator, and carried out under a stop if the failover is still on. */
struct course {
    struct server *server;
    struct failover_move move;
};

static bool is_due(const struct course *course) {
    struct failover *failover = course->server->failover;
    mutex_lock(&failover->mutex);
    bool is_due = failover_step_is_due(&failover->step, &course->move);
    mutex_unlock(&failover->mutex);
    return is_due;
}

static void run_hold(void *context) {
    const struct course *course = context;
    if (is_due(course)) {
        hold_writes(course->server);
        set_state(course->server->failover, FAILOVER_WAITING);
    }
}

static void run_abort(void *context) {
    const struct course *course = context;
    if (is_due(course)) {
        failover_abort(course->server, course->move.reason);
    }
}

/* Sends the clients that listen to the primary that this node follows now. */
static void send_clients_on(struct server *server) {
    struct replica *replica = server->replica;
    char host[REPLICA_HOST_BYTES];
    mutex_lock(&replica->mutex);
    memcpy(host, replica->host, sizeof(host));
    const struct maintenance_successor successor = {
        .host = host,
        .port = replica->port,
        .is_tls = replica_uses_tls(replica),
    };
    mutex_unlock(&replica->mutex);
    maintenance_failover_ends(&server->node, &successor);
}

/* The target has taken over: writes are held no longer. */
static void run_end(void *context) {
    const struct course *course = context;
    if (is_due(course)) {
        set_state(course->server->failover, FAILOVER_NONE);
        send_clients_on(course->server);
        write_pause_end(course->server->write_pause);
        log_notice("Failover completed: the target is now the primary.");
    }
}

static void hand_over(struct server *server, const char *host, uint16_t port) {
    char digits[8];
    snprintf(digits, sizeof(digits), "%u", port);
    const struct span words[] = {span_of_string(host), span_of_string(digits)};
    replica_set_option(server, words);
    replica_hand_over(server->replica, host, port);
    set_state(server->failover, FAILOVER_RUNNING);
}

/* What workers hold back of the log's end counts, too. */
static void run_hand_over(void *context) {
    const struct course *course = context;
    const struct failover_move *move = &course->move;
    struct server *server = course->server;
    struct node *node = &server->node;
    const struct node_state *state = node_state(node);
    if (!is_due(course)) {
        return;
    }
    for (uint32_t i = 0; state->log != NULL && i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    uint64_t log_end = state->log == NULL ? 0 : oplog_end_position(state->log);
    if (!failover_step_may_hand_over(move, log_end)) {
        return;
    }
    if (move->is_forced) {
        log_warning(
            "Failover timed out and FORCE was given: %s:%u takes over without having all writes.",
            move->host, move->port);
    } else {
        log_notice("Failover target %s:%u is synced, failing over.", move->host, move->port);
    }
    hand_over(server, move->host, move->port);
}

static enum failover_answer answer_of(struct replica *replica) {
    enum replica_hand_over answer = replica_hand_over_answer(replica);
    return answer == HAND_OVER_DONE      ? FAILOVER_ACCEPTED
           : answer == HAND_OVER_REFUSED ? FAILOVER_REFUSED
                                         : FAILOVER_UNANSWERED;
}

static void carry_out(struct course *course) {
    static void (*const runs[])(void *context) = {
        [FAILOVER_RESTS] = NULL,
        [FAILOVER_HOLDS_WRITES] = run_hold,
        [FAILOVER_HANDS_OVER] = run_hand_over,
        [FAILOVER_ENDS] = run_end,
        [FAILOVER_ABORTS] = run_abort,
    };
    if (runs[course->move.action] != NULL) {
        stop_visit(&course->server->node, runs[course->move.action], course);
    }
}

void failover_run(struct server *server) {
    struct failover *failover = server->failover;
    mutex_lock(&failover->mutex);
    struct failover_step step = failover->step;
    mutex_unlock(&failover->mutex);
    if (step.state == FAILOVER_NONE) {
        return; /* The node may be loading its data, and have no log yet. */
    }
    const struct oplog *log = node_state(&server->node)->log;
    struct replication_link links[REPLICATION_LINKS_MAX];
    struct failover_view view = {
        .links = links,
        .links_count = replication_links_read(server->replication, links),
        .has_log = log != NULL,
        .log_end = log == NULL ? 0 : oplog_end_position(log),
        .now_ms = clock_monotonic_us() / 1000,
        .answer = answer_of(server->replica),
    };
    struct course course = {.server = server, .move = failover_step_look(&step, &view)};
    carry_out(&course);
}

/* ---- the target ---- */

const char *failover_refusal(struct server *server, struct span history) {
    struct lineage *lineage = memory_alloc_zeroed(sizeof(*lineage));
    uint64_t changes = 0;
    replication_lineage_read(server->replication, lineage, &changes);
    const char *refusal = failover_step_refusal(lineage, replication_role(server->replication),
                                                replica_is_whole(server->replica), history);
    memory_free(lineage);
    return refusal;
}

static void run_take_over(void *context) {
    struct server *server = context;
    if (replica_is_on(server->replica)) {
        log_notice("MASTER MODE enabled (failover requested by the primary)");
        become_primary(server);
    }
}

void failover_take_over(struct server *server) {
    stop_visit(&server->node, run_take_over, server);
}
