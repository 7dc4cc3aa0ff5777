#include "node/worker/running/mail.h"

#include "base/units.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/running/blocking.h"
#include "node/worker/running/long_commands.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/worker.h"

/* It is home: its next request runs, unless the last one is blocked. */
static void arrive(struct worker *worker, struct connection *connection) {
    connection_arrived(connection);
    if (connection->requests != NULL && UNLIKELY(connection->requests->long_command != NULL)) {
        long_commands_watch_client(connection);
    }
    if (UNLIKELY(connection->blocked != NULL)) {
        blocking_arrive(connection);
    } else {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
    }
}

void mail_send(struct worker *worker, struct connection *connection, uint32_t target) {
    if (connection->home == worker) {
        if (target != worker->index) {
            connection_leave(connection);
        } else if (connection->is_away) {
            arrive(worker, connection);
            return;
        }
    }
    if (target == worker->index) {
        connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
    } else {
        connection_move(connection, CONNECTION_LEAVING, &worker->queues.leaving[target]);
        worker->has_leaving = true;
    }
}

/* What travellers bring lies in another core's cache: it is asked for all at once. */
static void fetch_travellers(struct mailbox_node *first) {
    for (struct mailbox_node *node = first; node != NULL; node = node->next) {
        const char *connection = (const char *)MAILBOX_ENTRY(node, struct connection, mail);
        for (size_t at = CACHE_LINE_BYTES; at < offsetof(struct connection, link);
             at += CACHE_LINE_BYTES) {
            __builtin_prefetch(connection + at);
        }
        __builtin_prefetch(MAILBOX_ENTRY(node, struct connection, mail)->requests);
    }
    for (struct mailbox_node *node = first; node != NULL; node = node->next) {
        const struct connection *connection = MAILBOX_ENTRY(node, struct connection, mail);
        const struct request_list *list = connection->requests;
        __builtin_prefetch(connection->reply.buffer.bytes + connection->reply.buffer.length, 1);
        if (list != NULL && list->next < list->count) {
            __builtin_prefetch(&list->items[list->next]);
            __builtin_prefetch(&list->items[list->next + 1]);
            __builtin_prefetch(list->spans + list->items[list->next].args_at);
            __builtin_prefetch(list->spans[list->items[list->next].args_at].bytes);
        }
    }
}

static void run_all(struct worker *worker, struct mailbox_node *first) {
    for (struct mailbox_node *node = first; node != NULL;) {
        struct post *post = MAILBOX_ENTRY(node, struct post, mail);
        node = node->next;
        post->run(worker, post);
    }
}

/* Newcomers that came before a post are let in before it runs: CLIENT KILL finds them. */
void mail_run_posts(struct worker *worker) {
    struct mailbox_node *posts = mailbox_take_all(&worker->mail.posts);
    run_all(worker, mailbox_take_all(&worker->mail.newcomers));
    run_all(worker, posts);
    gate_follow(worker);
}

void mail_run_store_posts(struct worker *worker) {
    if (!mailbox_is_empty(&worker->mail.store_posts)) {
        run_all(worker, mailbox_take_all(&worker->mail.store_posts));
    }
}

void mail_receive_travellers(struct worker *worker) {
    if (UNLIKELY(!mailbox_is_empty(&worker->mail.newcomers))) {
        run_all(worker, mailbox_take_all(&worker->mail.newcomers));
    }
    if (mailbox_is_empty(&worker->mail.travellers)) {
        return;
    }
    struct mailbox_node *first = mailbox_take_all(&worker->mail.travellers);
    fetch_travellers(first);
    for (struct mailbox_node *node = first; node != NULL;) {
        struct connection *connection = MAILBOX_ENTRY(node, struct connection, mail);
        node = node->next;
        if (connection->home == worker) {
            arrive(worker, connection);
        } else {
            connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
        }
    }
}

void mail_receive_stage(struct worker *worker) {
    /* Travellers first, since what they run here must not overtake the posts that left before
     * them. */
    mail_receive_travellers(worker);
    notices_receive(worker);
    if (UNLIKELY(!mailbox_is_empty(&worker->mail.posts))) {
        mail_run_posts(worker);
    }
}

void mail_send_stage(struct worker *worker) {
    if (!worker->has_leaving) {
        return;
    }
    worker->has_leaving = false;
    /* All notices first: a connection may go on from its next worker before this loop is
     * through. */
    notices_send(worker);
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        struct worker *target = worker->node->workers[i];
        bool must_wake = false;
        while (!list_is_empty(&worker->queues.leaving[i])) {
            struct connection *connection = connection_dequeue(
                &worker->queues.leaving[i], CONNECTION_LEAVING, CONNECTION_TRAVELLING);
            gate_carry(worker, connection);
            cluster_may_leave(worker, connection); /* Else its home sees to it. */
            must_wake |= mailbox_push(&target->mail.travellers, &connection->mail);
        }
        if (must_wake) {
            loop_wake(target->loop);
        }
    }
}
