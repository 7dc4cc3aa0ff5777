#include "node/worker/running/blocking.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/session.h"
#include "node/worker/running/crash_details.h"
#include "node/worker/running/delays.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/running/parsing.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/redirection.h"

/* Somebody was about to finish a wait that is due: it is looked at again then. */
#define AGAIN_MS 1

bool blocking_is_possible(const struct session *session) {
    return (session->connection->flags & CONNECTION_IN_GROUP) == 0;
}

/* ---- the begin ---- */

void blocking_begin(struct connection *connection, struct blocked *blocked) {
    struct node *node = connection->home->node;
    ASSERT(connection->blocked == NULL);
    connection->blocked = blocked;
    if (blocking_is_for_job(blocked)) {
        blocked->due_us = DEADLINE_NEVER;
        return;
    }
    /* The client of a tunnel counts at its front. */
    const bool counts = connection->face != FACE_TUNNEL;
    atomic_fetch_add(&node->counters.blocked_clients, counts);
    atomic_fetch_add(&node->counters.blocked_with_timeout,
                     counts && blocked->due_us != DEADLINE_NEVER);
    if (blocked->kind->is_there != NULL) {
        progress_await_begin(node);
    }
}

struct blocked *blocking_new(const struct blocking_kind *kind, uint64_t number) {
    struct blocked *blocked = memory_alloc_zeroed(sizeof(*blocked));
    blocked->kind = kind;
    blocked->number = number;
    return blocked;
}

void blocking_free(struct blocked *blocked) {
    queued_command_free(&blocked->command);
    memory_free(blocked);
}

static void is_due(void *context) {
    struct connection *connection = context;
    connection_move(connection, CONNECTION_OVERDUE, &connection->home->queues.overdue);
}

static void start_timer(struct connection *connection, int64_t wait_ms) {
    loop_timer_start(connection->home->loop, &connection->blocked->timer,
                     wait_ms < 0 ? 0 : (uint64_t)wait_ms, 0, is_due, connection);
}

/* Until the time is over, or the command looks again. */
static void start_waiting(struct connection *connection) {
    struct blocked *blocked = connection->blocked;
    int64_t look_us = blocked->kind->look == NULL ? DEADLINE_NEVER : blocked->kind->look(blocked);
    int64_t until_us = look_us < blocked->due_us ? look_us : blocked->due_us;
    blocked->looks = look_us < blocked->due_us;
    if (until_us != DEADLINE_NEVER) {
        int64_t wait_us = until_us - clock_monotonic_us();
        start_timer(connection, (wait_us + US_PER_MS - 1) / US_PER_MS);
    }
}

/* Requests a wake-up when the WAL or a replica advances. Call this before checking the command's
 * condition, so that progress between the check and the worker's sleep is not missed. */
static void request_wake_up(struct worker *worker, const struct blocked *blocked) {
    if (blocked->kind->is_there != NULL && !blocking_is_for_job(blocked)) {
        progress_await_quorum(worker);
        progress_await_log(worker);
    }
}

/* Shortens the wait of a command that has just blocked by the time for which it was held. */
static void deduct_delay(struct connection *connection) {
    const struct request_list *list = connection->requests;
    const int64_t due_us = connection->delay.due_ms * US_PER_MS;
    if (due_us != 0 && list->next > 0 && list->items[list->next - 1].is_delayed &&
        due_us < connection->blocked->due_us && !connection->blocked->kind->is_job) {
        connection->blocked->due_us = due_us;
    }
}

void blocking_arrive(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    ASSERT_IN_TESTS(!connection->is_away);
    struct worker *home = connection->home;
    const struct blocked *blocked = connection->blocked;
    const struct request_list *list = connection->requests;
    deduct_delay(connection);
    if (list->next == list->count) {
        connection_requests_done(connection);
    }
    if (connection->face == FACE_TUNNEL && !blocking_is_for_job(blocked)) {
        remote_notify(connection, &(struct remote_event){.kind = REMOTE_BLOCKED});
    }
    connection_take_deferred(connection); /* Pushes of its first run do not wait with it. */
    connection_mark_output(connection);
    if (connection->closes) {
        blocking_abandon(connection);
    }
    request_wake_up(home, blocked);
    if (blocked->kind->is_there == NULL) {
        connection_move(connection, CONNECTION_BLOCKED, &home->queues.blocked);
    } else {
        connection_move(connection, CONNECTION_POLLING,
                        blocking_is_for_job(blocked) ? &home->queues.lookers
                                                     : &home->queues.awaiting);
    }
    /* It may have come while the connection was away. */
    if (blocked->is_over ||
        (blocked->kind->is_there != NULL && blocked->kind->is_there(connection, blocked))) {
        blocking_finish(connection);
        return;
    }
    connection_resume_reading(connection); /* So that the loop tells when the client leaves. */
    start_waiting(connection);
}

/* ---- the end ---- */

void blocking_forget(struct connection *connection) {
    struct blocked *blocked = connection->blocked;
    struct worker *home = connection->home;
    if (blocked == NULL) {
        return;
    }
    if (!blocking_is_for_job(blocked)) {
        const bool counts = connection->face != FACE_TUNNEL;
        atomic_fetch_sub(&home->node->counters.blocked_clients, counts);
        atomic_fetch_sub(&home->node->counters.blocked_with_timeout,
                         counts && blocked->due_us != DEADLINE_NEVER);
        if (blocked->kind->is_there != NULL) {
            progress_await_end(home->node);
        }
    }
    loop_timer_stop(home->loop, &blocked->timer);
    memory_free(blocked->error);
    connection->blocked = NULL;
    blocked->kind->release(blocked);
}

static void answer(struct connection *connection) {
    const struct blocked *blocked = connection->blocked;
    if (blocked->error != NULL) {
        reply_error(&connection->reply, blocked->error);
    } else {
        blocked->kind->answer(connection, blocked);
    }
}

void blocking_finish(struct connection *connection) {
    ASSERT_IN_TESTS(worker_may_touch(connection->home));
    struct worker *home = connection->home;
    struct blocked *blocked = connection->blocked;
    if (connection->is_away || (connection->is_gated && blocked->error == NULL)) {
        loop_timer_stop(home->loop, &blocked->timer);
        blocked->is_over = true;
        return;
    }
    struct crash_context context;
    crash_context_enter(&context, crash_details_request, connection);
    dispatch_answer(home, connection, answer);
    crash_context_leave(&context);
    blocking_forget(connection);
    connection_move(connection, CONNECTION_RUNNABLE, &home->queues.runnable);
    connection_mark_output(connection);
}

bool blocking_end(struct connection *connection, const char *error) {
    struct blocked *blocked = connection->blocked;
    if (blocked->is_over || connection->closes || blocking_is_for_job(blocked) ||
        (blocked->kind->withdraw != NULL && !blocked->kind->withdraw(blocked))) {
        return false;
    }
    blocked->error = error == NULL ? NULL : memory_copy_string(error);
    blocking_finish(connection);
    return true;
}

/* Whether the command waits for keys in a cluster. Then the map decides where it belongs:
 * blocking_redirect_all(). The map knows nothing of CLUSTER FOLLOW, and a command that went on
 * waiting then would take elements out of the copy. */
static bool follows_map(const struct node *node, const struct blocked *blocked) {
    return node->cluster != NULL && !node_state(node)->follows_redis &&
           blocked->command.command->command->keys[0].flags != 0;
}

void blocking_redirect_all(const struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            struct buffer error = BUFFER_EMPTY;
            if (connection->blocked != NULL && !blocking_is_for_job(connection->blocked) &&
                cluster_refuses_blocked(connection, &error)) {
                buffer_append_byte(&error, '\0');
                blocking_end(connection, error.bytes);
            }
            buffer_free(&error);
        }
    }
}

void blocking_end_all(struct node *node) {
    ASSERT(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            const struct blocked *blocked = connection->blocked;
            if (blocked == NULL || follows_map(node, blocked)) {
                continue;
            }
            const char *redirection =
                connection->client.follows_redirects
                    ? redirection_find(node, connection, blocked->command.command->command->flags)
                    : NULL;
            if (redirection != NULL) {
                blocking_end(connection, redirection);
            } else if (blocking_end(connection, "UNBLOCKED force unblock from blocking operation, "
                                                "instance state changed (master -> replica?)")) {
                connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
            }
        }
    }
}

/* ---- the worker ---- */

/* Looks at each command that waits for replicas, the log or a job, and answers it if that is
 * there. The answer of a job may use the data, so it waits for the end of a busy script. */
static void look(struct worker *worker, const struct list *queue) {
    const bool is_busy = node_state(worker->node)->busy_error != NULL;
    for (struct list *link = queue->next; link != queue;) {
        struct connection *connection = connection_at(link);
        const struct blocked *blocked = connection->blocked;
        link = link->next;
        request_wake_up(worker, blocked);
        if (!blocked->is_over && !connection->closes &&
            !(is_busy && blocking_is_for_job(blocked)) &&
            blocked->kind->is_there(connection, blocked)) {
            blocking_finish(connection);
        }
    }
}

/* Without its lease a primary may not answer that a key is empty. While new requests wait for the
 * lease or for a successor, a command whose time is over waits too, but at most DELAY_STALL_MS. */
static bool awaits_lease(const struct worker *worker, const struct blocked *blocked) {
    return worker->lease.is_lacking && follows_map(worker->node, blocked) &&
           clock_monotonic_us() - blocked->due_us < (int64_t)DELAY_STALL_MS * US_PER_MS &&
           worker->lease.boot_ms < atomic_load(&worker->node->cluster->refuses_from_ms);
}

bool blocking_time_out(struct connection *connection) {
    const struct blocked *blocked = connection->blocked;
    const bool lacks_lease = connection->home->lease.is_lacking &&
                             blocked->due_us != DEADLINE_NEVER &&
                             follows_map(connection->home->node, blocked);
    return blocking_end(connection, lacks_lease ? "CLUSTERDOWN The cluster is down" : NULL);
}

/* Answers the commands whose time is over, or whose reply has waited behind gated output. One that
 * cannot end now is looked at again soon. */
static void end_overdue(struct worker *worker) {
    while (!list_is_empty(&worker->queues.overdue)) {
        struct connection *connection = connection_at(worker->queues.overdue.next);
        /* The connection also stays blocked if its reply must wait behind gated output. */
        connection_move(connection, CONNECTION_BLOCKED, &worker->queues.blocked);
        if (connection->blocked->is_over) {
            blocking_finish(connection);
        } else if (connection->blocked->looks) {
            start_waiting(connection);
        } else if (awaits_lease(worker, connection->blocked) || !blocking_time_out(connection)) {
            start_timer(connection, AGAIN_MS);
        }
    }
}

void blocking_step(struct worker *worker) {
    if (UNLIKELY(!list_is_empty(&worker->queues.lookers))) {
        look(worker, &worker->queues.lookers);
    }
    if (UNLIKELY(!list_is_empty(&worker->queues.awaiting)) && worker->progress.is_new) {
        look(worker, &worker->queues.awaiting);
    }
    if (UNLIKELY(!list_is_empty(&worker->queues.overdue))) {
        end_overdue(worker);
    }
}
