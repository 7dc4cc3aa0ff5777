#include "node/worker/admission/node_refusals.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/redirection.h"

#include <string.h>

#define SNAPSHOT_FAILED                                                                            \
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to "  \
    "disk. Commands that may modify the data set are disabled, because this instance is "          \
    "configured to report errors during writes if RDB snapshotting fails "                         \
    "(stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB " \
    "error."
#define NO_REPLICAS "NOREPLICAS Not enough good replicas to write."
#define REPLICAS_LACK_SPACE                                                                        \
    "MISCONF A replica that the write quorum needs is out of disk space. Only commands that "      \
    "delete data are accepted until a snapshot frees disk space: delete data, or free disk "       \
    "space or raise log-size-max on the replica."
#define READ_ONLY "READONLY You can't write against a read only replica."
#define STALE_IN_SCRIPT "ERR Can not execute the command on a stale replica"

/* Whether the connection's write quorum needs a replica that has space only for deletions. */
static bool replicas_lack_space(const struct node *node, const struct connection *connection) {
    const uint32_t members = quorum_gate_members_of(connection);
    return members > 1 && quorum_lacks_space(&node->quorum, members - 1);
}

bool admission_has_replicas(const struct node *node) {
    const struct worker_options *options = node->options;
    int64_t wanted = options->min_replicas_to_write;
    if (wanted == 0 || options->min_replicas_max_lag == 0 || !quorum_is_primary(&node->quorum)) {
        return true;
    }
    return wanted <= QUORUM_MEMBERS_MAX &&
           quorum_heard_ms(&node->quorum, (uint32_t)wanted) >= admission_heard_from_ms(node);
}

int64_t admission_heard_from_ms(const struct node *node) {
    return clock_monotonic_us() / US_PER_MS - node->options->min_replicas_max_lag * MS_PER_SECOND;
}

/* Sends a client with CLIENT CAPA redirect to the primary. Returns true if it has done so. */
static bool redirect(struct worker *worker, struct connection *connection,
                     const struct command_entry *entry, unsigned flags) {
    bool is_exec = (entry->command->rules & RULE_RUNS_QUEUE) != 0;
    if (!connection->client.follows_redirects || (connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        return false;
    }
    const char *error = redirection_find(worker->node, connection,
                                         is_exec ? transaction_flags(worker, connection) : flags);
    if (error != NULL) {
        refusal_redirect(worker, connection, entry, error);
    }
    return error != NULL;
}

/* Refuses what a replica cannot do: writes, and reads while its data is stale or incomplete.
 * Returns true if the reply has the error. */
static bool refuse_as_replica(struct worker *worker, struct connection *connection,
                              const struct command_entry *entry, unsigned flags) {
    const struct node *node = worker->node;
    const char *refusal = NULL;
    if (redirect(worker, connection, entry, flags)) {
        return true;
    }
    if (node->options->replica_read_only && (flags & COMMAND_WRITE) != 0) {
        refusal = READ_ONLY;
    } else if ((flags & COMMAND_READONLY) != 0 && node->cluster != NULL &&
               node->cluster->state.is_fenced) {
        refusal = ADMISSION_DOWN;
    } else if ((flags & COMMAND_STALE) == 0 && node_is_cut_off(node)) {
        refusal =
            (connection->flags & CONNECTION_IN_SCRIPT) != 0 ? STALE_IN_SCRIPT : ADMISSION_CUT_OFF;
    } else if (node_has_flag(node, NODE_IS_INCOMPLETE) && (flags & COMMAND_LOADING) == 0 &&
               request_has_need(connection, entry, NEED_ALL_SLOTS)) {
        refusal = ADMISSION_LOADING;
    }
    if (refusal != NULL) {
        refusal_reply(worker, connection, entry, refusal);
    }
    return refusal != NULL;
}

/* Whether the command has the rule. EXEC has the rules that all of its queued writes have. */
static bool writes_have_rule(const struct connection *connection, const struct command_entry *entry,
                             unsigned rule) {
    return (entry->command->rules & RULE_RUNS_QUEUE) != 0
               ? connection->transaction == NULL ||
                     (connection->transaction->needs.lacked_write_rules & rule) == 0
               : (entry->command->rules & rule) != 0;
}

/* Whether the command only deletes, and the log still has room for deletions. FLUSHALL always
 * fits. */
static bool may_delete(struct worker *worker, const struct connection *connection,
                       const struct command_entry *entry) {
    const struct node *node = worker->node;
    if ((entry->command->rules & RULE_RUNS_QUEUE) != 0 &&
        script_needs_of_queue(worker, connection).adds_data) {
        return false;
    }
    return writes_have_rule(connection, entry, RULE_DELETES) &&
           (writes_have_rule(connection, entry, RULE_FLUSHES_ALL) ||
            node_state(node)->log == NULL ||
            oplog_end_position(node_state(node)->log) < atomic_load(&node->deletions_end));
}

/* Whether the write does not run now, because it joins a transaction. */
static bool is_only_queued(const struct connection *connection, const struct command_entry *entry) {
    return connection_in_multi(connection) && (entry->command->rules & RULE_RUNS_QUEUE) == 0;
}

bool node_refusals_apply(struct worker *worker, struct connection *connection,
                         const struct command_entry *entry, unsigned flags) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    bool is_write = (flags & COMMAND_WRITE) != 0;
    if (node_has_flag(node, NODE_IS_LOADING)) {
        if ((flags & COMMAND_LOADING) != 0) {
            return false;
        }
        refusal_reply(worker, connection, entry, ADMISSION_LOADING);
        return true;
    }
    if (node_is_led(node) && refuse_as_replica(worker, connection, entry, flags)) {
        return true;
    }
    /* Reads without a key, such as SCAN, need no lease. */
    if (worker->lease.is_lacking && (flags & COMMAND_READONLY) != 0 &&
        node->cluster->state.is_fenced) {
        refusal_reply(worker, connection, entry, ADMISSION_DOWN);
        return true;
    }
    if (!is_write && (entry->command->rules & RULE_TELLS_HEALTH) == 0) {
        return false;
    }
    bool deletes = may_delete(worker, connection, entry);
    if (node_has_flag(node, NODE_REFUSES_WRITES) &&
        !(deletes && node_has_flag(node, NODE_REFUSES_FOR_ROOM))) {
        refusal_reply(worker, connection, entry, SNAPSHOT_FAILED);
        return true;
    }
    if (node_log_is_at_max(node) && !deletes) {
        struct buffer reason = BUFFER_EMPTY;
        node->describe_shortage(worker->node, &reason);
        refusal_format(worker, connection, entry, "MISCONF %.*s", (int)reason.length, reason.bytes);
        buffer_free(&reason);
        return true;
    }
    if (is_write && !deletes && replicas_lack_space(node, connection)) {
        refusal_reply(worker, connection, entry, REPLICAS_LACK_SPACE);
        return true;
    }
    int error = state->log == NULL || !state->log_gates ? 0 : oplog_error(state->log);
    if (error != 0 && !(deletes && file_lacks_room(error))) {
        refusal_format(worker, connection, entry, "MISCONF Errors writing to the AOF file: %s",
                       strerror(error));
        return true;
    }
    if (is_write && !admission_has_replicas(node)) {
        refusal_reply(worker, connection, entry, NO_REPLICAS);
        return true;
    }
    if (is_write && error != 0 && !is_only_queued(connection, entry)) {
        /* The reply must wait for the WAL even if this deletion changes nothing, because an
         * earlier deletion of the same keys may not have been logged yet. */
        connection->flags |= CONNECTION_HAS_WRITTEN;
    }
    return false;
}
