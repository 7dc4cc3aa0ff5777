#include "node/worker/request/client_transaction.h"

#include "node/worker/request/blocked.h"
#include "node/worker/request/databases.h"
#include "node/worker/state/worker.h"

struct needs transaction_needs(const struct worker *worker, const struct connection *connection) {
    struct needs needs =
        connection->transaction != NULL ? connection->transaction->needs : (struct needs){0};
    if (LIKELY(!needs.lacks_script_flags)) {
        return needs;
    }
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        if (walk.command->command->command->find_flags != NULL) {
            needs_add_flags(&needs, walk.command, queued_command_flags(worker, walk.command));
        }
    }
    needs.lacks_script_flags = false;
    return needs;
}

unsigned transaction_flags(const struct worker *worker, const struct connection *connection) {
    const struct needs needs = transaction_needs(worker, connection);
    return needs_flags(&needs);
}

bool transaction_watches(const struct connection *connection) {
    return connection->transaction != NULL && connection->transaction->watched_count > 0;
}

struct unwatch {
    struct post post;
    uint32_t database;
    struct span key; /* owned */
};

static void key_free(struct span key) {
    memory_free((void *)(uintptr_t)key.bytes);
}

static void unwatch_run(struct worker *worker, struct post *post) {
    struct unwatch *unwatch = (struct unwatch *)post;
    watch_drop(&worker_store(worker)->watches, &worker_store(worker)->heap, unwatch->database,
               unwatch->key);
    key_free(unwatch->key);
    memory_free(unwatch);
}

void transaction_forget_watched(struct worker *worker, struct transaction *transaction) {
    struct node *node = worker->node;
    for (uint32_t i = 0; i < transaction->watched_count; i++) {
        struct watched_key *watched = &transaction->watched[i];
        struct worker *owner = node->workers[node->keyspace->owners[watched->slot]];
        if (worker_has_slot(worker, watched->slot)) {
            watch_drop(&worker_store(owner)->watches, &worker_store(owner)->heap, watched->database,
                       watched->key);
            continue;
        }
        struct unwatch *unwatch = memory_alloc_zeroed(sizeof(*unwatch));
        unwatch->post.run = unwatch_run;
        unwatch->database = watched->database;
        unwatch->key = watched->key;
        watched->key = span_of(NULL, 0);
        worker_post_to_store(owner, &unwatch->post);
    }
    transaction_unwatch(transaction);
}

void transaction_drop(struct worker *worker, struct connection *connection) {
    blocking_drop_plan(connection);
    transaction_forget_watched(worker, connection->transaction);
    transaction_free(connection->transaction);
    memory_free(connection->transaction);
    connection->transaction = NULL;
}

struct transaction *transaction_of(struct connection *connection) {
    if (connection->transaction == NULL) {
        connection->transaction = memory_alloc(sizeof(struct transaction));
        transaction_init(connection->transaction);
    }
    return connection->transaction;
}
