#include "node/worker/session/transactions.h"

#include "base/memory.h"
#include "core/forwarding/info_saves.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/connection/batch_memory.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/pubsub/returned_messages.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/session.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/cluster.h"

/* A reply with many blocks is checked at least once in so many commands. */
#define COMMANDS_PER_CHECK 32

/* ---- watched keys ---- */

/* A key changed since WATCH, or its time has come since. */
static bool watch_is_broken(const struct node *node, const struct watched_key *watched,
                            int64_t now_ms) {
    const struct store *store = keyspace_store(node->keyspace, watched->slot);
    if (watch_version(&store->watches, watched->database, watched->key) != watched->version) {
        return true;
    }
    return watched->was_there && !store_has(store, watched->database, watched->key, now_ms);
}

bool transaction_has_lost(const struct worker *worker, const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    for (uint32_t i = 0; transaction != NULL && i < transaction->watched_count; i++) {
        const struct watched_key *watched = &transaction->watched[i];
        if (watch_is_broken(worker->node, watched, worker->now_ms) ||
            (worker->node->cluster != NULL &&
             cluster_lost_watched_key(worker, connection, watched))) {
            return true;
        }
    }
    return transaction != NULL && transaction->has_lost_watch;
}

/* ---- the commands ---- */

static void multi_command(struct session *session) {
    struct connection *connection = session->connection;
    if (connection_in_multi(connection)) {
        reply_error(session->reply, "ERR MULTI calls can not be nested");
        return;
    }
    transaction_of(connection)->is_open = true;
    reply_ok(session->reply);
}

static void discard_command(struct session *session) {
    struct connection *connection = session->connection;
    if (!connection_in_multi(connection)) {
        reply_error(session->reply, "ERR DISCARD without MULTI");
        return;
    }
    transaction_drop(session->worker, connection);
    reply_ok(session->reply);
}

/* Turns the reply of a read that did not fit in memory into an error. Otherwise the client would be
 * disconnected, and lose the replies of the transaction's writes. */
static void refuse_cut_read(struct reply *reply, const struct queued_command *queued,
                            struct reply_mark mark) {
    if ((queued->command->command->flags & COMMAND_READONLY) != 0 &&
        (reply->bytes_max == 0 || reply_bytes(reply) < reply->bytes_max)) {
        reply_refuse(reply, mark);
    }
}

/* Checks the user's rights and the memory for a queued command. If it is refused, replies with the
 * error and returns false. */
static bool admit_queued(struct session *session, const struct queued_command *queued) {
    if (!admission_for_user(session->worker, session->connection, queued)) {
        return false;
    }
    if (!batch_memory_admit(session->worker, queued->command->command)) {
        refusal_reply(session->worker, session->connection, queued->command, BATCH_MEMORY_OOM);
        return false;
    }
    return true;
}

/* The state of check_blocks(), which limits the memory of the values in a transaction's reply. */
struct reply_watch {
    struct reply_mark elements; /* the end of the array's header */
    int64_t thread_bytes;       /* memory_thread_bytes() at the last check */
    uint32_t commands;          /* since the last check */
    bool is_discarded;
};

/* Checks a reply with many blocks after a queued command. Memory can run out although the reply
 * does not grow: later commands displace or overwrite the values that it refers to. The reply is
 * then cut, and releases its blocks at once, so that the remaining writes can run. */
static void check_blocks(struct session *session, struct reply_watch *watch) {
    struct reply *reply = session->reply;
    const int64_t bytes = memory_thread_bytes(&session->worker->usage.thread);
    if (++watch->commands >= COMMANDS_PER_CHECK ||
        bytes - watch->thread_bytes >= (int64_t)REPLY_UNCHECKED_BLOCK_BYTES) {
        watch->commands = 0;
        watch->thread_bytes = bytes;
        reply->has_new_blocks = true;
    }
    if (reply_is_full(reply)) {
        reply_rewind(reply, watch->elements);
        reply_cut(reply);
        session->connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        watch->is_discarded = true;
    }
}

/* Whether the command only reads data, so that it need not run if its reply is discarded. */
static bool only_reads(const struct queued_command *queued) {
    const struct command *row = queued->command->command;
    return row->session == NULL &&
           (row->flags & (COMMAND_READONLY | COMMAND_MAY_REPLICATE)) == COMMAND_READONLY;
}

/* As in Redis, CLIENT REPLY holds from the queued command that it is on: EXEC's header and the
 * replies before it have been given. Nor is there a reply behind that of a command that has killed
 * the connection, or has filled its output. */
static void run_queue(struct session *session, const struct transaction *transaction) {
    struct connection *connection = session->connection;
    struct reply_mark mark = reply_mark_here(session->reply);
    reply_array(session->reply, transaction->commands_count);
    struct reply_watch watch = {.elements = reply_mark_here(session->reply),
                                .thread_bytes =
                                    memory_thread_bytes(&session->worker->usage.thread)};
    struct reply_mark answered = {.at = 0};
    struct span messages = buffer_span(&transaction->messages);
    bool was_killed = false;
    for (uint32_t i = 0;; i++) {
        if (UNLIKELY(connection_is_silent(connection) || was_killed)) {
            reply_rewind(session->reply, mark);
        }
        if (i == transaction->commands_count) {
            break;
        }
        mark = reply_mark_here(session->reply);
        was_killed = (connection->flags & CONNECTION_CLOSE_AFTER_REPLY) != 0;
        const struct queued_command *queued = &transaction->commands[i];
        connection->remote.queue_index = i;
        if (UNLIKELY(queued->args_count == 0)) { /* Another node has run it: forwarded_exec.h. */
            const struct reply_mark begin = answered;
            answered = reply_skip(transaction->answers, begin);
            reply_append_part(session->reply, transaction->answers, begin, answered);
            returned_messages_pass(session->worker, session->connection, &messages, i + 1);
        } else if (UNLIKELY(watch.is_discarded) && only_reads(queued)) {
            continue;
        } else if (transaction->is_part || admit_queued(session, queued)) {
            dispatch_queued(session->worker, connection, queued);
            if (UNLIKELY(session->reply->is_cut) && !transaction->is_part) {
                refuse_cut_read(session->reply, queued, mark);
            }
            if (UNLIKELY(transaction->saves != NULL)) {
                const struct info_saves_command command = {
                    .name = queued->command->full_name,
                    .mark = mark,
                    .ran_on_primary = session_node(session)->cluster->is_primary};
                info_saves_correct(transaction->saves, &command, session->reply);
            }
        }
        if (UNLIKELY(session->reply->blocks_bytes > HEADROOM_SMALL_BYTES) &&
            session->reply->blocks_count > watch.elements.blocks_count && !was_killed) {
            check_blocks(session, &watch);
            mark = watch.is_discarded ? watch.elements : mark;
        }
        connection_check_reply(session->worker, connection);
    }
    if (connection_is_silent(connection)) {
        connection->flags |= CONNECTION_REPLY_SETTLED;
    }
}

void transaction_run(struct session *session) {
    struct connection *connection = session->connection;
    struct transaction *transaction = connection->transaction;
    connection->transaction = NULL; /* The commands run outside of MULTI. */
    connection->flags |= CONNECTION_IN_EXEC;
    session->worker->time_us = 0;
    run_queue(session, transaction);
    connection->flags &= ~(unsigned)CONNECTION_IN_EXEC;
    session->worker->redacted_args = 0; /* Theirs are not EXEC's. */
    connection->transaction = transaction;
}

/* Runs the queue if its writes fit in memory. A transaction that has run on another node needs no
 * checks. Nor does one that runs inside a busy script, whose checks must stay as they are. */
static void run_checked(struct session *session, struct transaction *transaction) {
    struct worker *worker = session->worker;
    const bool is_checked =
        transaction->answers == NULL && node_state(worker->node)->busy_error == NULL;
    if (is_checked) {
        batch_memory_begin(worker);
    }
    if (is_checked && !batch_memory_reserve(worker, session->connection)) {
        reply_error(session->reply,
                    "EXECABORT Transaction discarded because of: " BATCH_MEMORY_OOM);
    } else {
        transaction_forget_watched(worker, transaction);
        transaction_run(session);
    }
    if (is_checked) {
        batch_memory_end(worker);
    }
}

/* Runs the queue, unless a command was refused, a watched key has changed or memory is lacking. For
 * a part of a cross-shard transaction, EXEC takes the next step instead. */
static void exec_command(struct session *session) {
    struct connection *connection = session->connection;
    struct transaction *transaction = connection->transaction;
    if (!connection_in_multi(connection)) {
        reply_error(session->reply, "ERR EXEC without MULTI");
        return;
    }
    if (UNLIKELY(transaction->is_part)) {
        session_node(session)->remote->run_step(session);
        return;
    }
    if (transaction->is_aborted) {
        reply_error(session->reply, "EXECABORT Transaction discarded because of previous errors.");
    } else if (transaction_has_lost(session->worker, connection)) {
        reply_null_array(session->reply);
    } else {
        connection->replies.exec_commands = transaction->commands_count;
        const size_t bytes_before = reply_own_bytes(session->reply);
        run_checked(session, transaction);
        if (transaction_has_rule(connection, RULES_LONG_REPLY)) {
            work_budget_add_quick_reply(connection, reply_own_bytes(session->reply) - bytes_before);
        }
    }
    transaction_drop(session->worker, connection);
}

bool transaction_watch_key(struct session *session, uint32_t database, struct span key) {
    struct transaction *transaction = session->connection->transaction;
    struct watched_key watched = {.key = key, .database = database, .slot = slot_of_key(key)};
    struct store *store = keyspace_store(session_node(session)->keyspace, watched.slot);
    watched.version = watch_add(&store->watches, &store->heap, watched.database, watched.key);
    if (watched.version == WATCH_NO_MEMORY) {
        return false;
    }
    watched.was_there = store_has(store, watched.database, watched.key, session->worker->now_ms);
    if (!transaction_watch(transaction, &watched)) {
        watch_drop(&store->watches, &store->heap, watched.database, watched.key);
        return false;
    }
    return true;
}

static void watch_command(struct session *session) {
    struct connection *connection = session->connection;
    if (connection_in_multi(connection)) {
        reply_error(session->reply, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    struct transaction *transaction = transaction_of(connection);
    for (uint32_t i = 1; i < session->args_count; i++) {
        if (transaction_watched(transaction, connection->database, session->args[i]) == NULL &&
            !transaction_watch_key(session, connection->database, session->args[i])) {
            reply_error(session->reply, TRANSACTION_WATCH_OOM);
            return;
        }
    }
    reply_ok(session->reply);
}

static void unwatch_command(struct session *session) {
    struct connection *connection = session->connection;
    if (connection->transaction != NULL && !connection->transaction->is_open) {
        transaction_drop(session->worker, connection);
    }
    reply_ok(session->reply);
}

const struct command transaction_commands[] = {
    {
        .name = "multi",
        .arity = 1,
        .flags =
            COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_ALLOW_BUSY,
        .rules = RULE_NEVER_QUEUED,
        .categories = CATEGORY_TRANSACTION,
        .session = multi_command,
        .group = "transactions",
        .since = "1.2.0",
        .complexity = "O(1)",
        .summary = "Starts a transaction. Subsequent commands are queued until EXEC.",
        .syntax = "",
    },
    {
        .name = "exec",
        .arity = 1,
        .flags = COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_SKIP_SLOWLOG,
        .rules = RULE_NEVER_QUEUED | RULE_RUNS_QUEUE,
        .categories = CATEGORY_TRANSACTION,
        .session = exec_command,
        .group = "transactions",
        .since = "1.2.0",
        .complexity = "Depends on commands in the transaction",
        .summary = "Runs the queued commands atomically, unless a watched key has changed.",
        .syntax = "",
    },
    {
        .name = "discard",
        .arity = 1,
        .flags =
            COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_ALLOW_BUSY,
        .rules = RULE_NEVER_QUEUED,
        .categories = CATEGORY_TRANSACTION,
        .session = discard_command,
        .group = "transactions",
        .since = "2.0.0",
        .complexity = "O(N), when N is the number of queued commands",
        .summary = "Discards the queued commands and ends the transaction.",
        .syntax = "",
    },
    {
        .name = "watch",
        .arity = -2,
        .flags = COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST |
                 COMMAND_ALLOW_BUSY | COMMAND_BY_KEYS,
        .rules = RULE_NEVER_QUEUED,
        .categories = CATEGORY_TRANSACTION,
        .keys = {{.flags = KEY_RO, .begin = 1, .last = -1, .step = 1}},
        .session = watch_command,
        .cross_shard = CROSS_SHARD_SPLIT_WATCH,
        .group = "transactions",
        .since = "2.2.0",
        .complexity = "O(1) for every key.",
        .summary = "Makes the next EXEC fail if any of the given keys changes first.",
        .syntax = "key [key ...]",
    },
    {
        .name = "unwatch",
        .arity = 1,
        .flags =
            COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_ALLOW_BUSY,
        .categories = CATEGORY_TRANSACTION,
        .session = unwatch_command,
        .group = "transactions",
        .since = "2.2.0",
        .complexity = "O(1)",
        .summary = "Stops watching all keys.",
        .syntax = "",
    },
    {0},
};
