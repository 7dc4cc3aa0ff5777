#include "node/worker/admission.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/logger.h"
#include "base/units.h"
#include "node/worker/access/login.h"
#include "node/worker/access/permission.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/client_counts.h"
#include "node/worker/cluster.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/redirection.h"
#include "node/worker/feature_admission.h"
#include "node/worker/gate.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/script_needs.h"
#include "node/worker/session/transactions.h"
#include "node/worker/slots/key_holds.h"
#include "node/worker/slots/long_restore.h"

/* ---- refusals ---- */

/* A refused EXEC ends the transaction: the error says so, and why. */
static void reword_exec(struct worker *worker, struct connection *connection, size_t reply_at) {
    struct buffer *buffer = &connection->reply.buffer;
    struct span text = span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 3);
    const size_t general = sizeof("ERR ") - 1;
    if (text.length > general && memcmp(text.bytes, "ERR ", general) == 0) {
        text = span_of(text.bytes + general, text.length - general);
    }
    struct buffer reason = BUFFER_EMPTY;
    buffer_append_span(&reason, text);
    buffer->length = reply_at;
    reply_error_format(&connection->reply, "EXECABORT Transaction discarded because of: %.*s",
                       (int)reason.length, reason.bytes);
    buffer_free(&reason);
    if (connection->transaction != NULL) {
        transaction_drop(worker, connection);
    }
}

/* Counts the refusal, and spoils the open transaction. The error is in the reply already. */
static void count_refusal(struct worker *worker, struct connection *connection,
                          const struct command_entry *command, size_t reply_at) {
    if (connection_in_multi(connection)) {
        connection->transaction->is_aborted = true;
    }
    if (command != NULL) {
        worker->executor.statistics[command->number].rejected++;
    }
    struct request_list *list = connection->requests;
    if (client_counts_are_remote(connection)) {
        client_counts_exclude(worker, &(struct counted_reply){.command = command,
                                                              .reply = &connection->reply,
                                                              .at = reply_at,
                                                              .is_rejected = true});
    } else if (list != NULL && list->next < list->count) {
        list->items[list->next].is_rejected = true;
    }
    const struct buffer *buffer = &connection->reply.buffer;
    executor_count_error(&worker->executor,
                         span_of(buffer->bytes + reply_at + 1, buffer->length - reply_at - 3));
}

/* The same; EXEC says that it was refused, and why. */
static void refused(struct worker *worker, struct connection *connection,
                    const struct command_entry *command, size_t reply_at) {
    if (command != NULL && (command->command->rules & RULE_RUNS_QUEUE) != 0) {
        reword_exec(worker, connection, reply_at);
    }
    count_refusal(worker, connection, command, reply_at);
}

void admission_reject(struct worker *worker, struct connection *connection,
                      const struct command_entry *command, const char *error) {
    size_t reply_at = connection->reply.buffer.length;
    reply_error(&connection->reply, error);
    refused(worker, connection, command, reply_at);
}

/* Answers ADMISSION_HELD, and notes what the request waits for. */
static enum admission held_for(struct worker *worker, enum hold cause) {
    worker->hold_cause = cause;
    return ADMISSION_HELD;
}

/* ---- who asks, and what for ---- */

/* A web browser was made to talk to us: what follows may be commands that somebody wrote into a
 * page. */
static bool is_web_request(struct span word) {
    return span_is(word, "post") || span_is(word, "host:");
}

static void reply_unknown_command(struct reply *reply, const struct span *args,
                                  uint32_t args_count) {
    struct buffer quoted = BUFFER_EMPTY;
    for (uint32_t i = 1; i < args_count && quoted.length < QUOTED_BYTES_MAX; i++) {
        struct span word = quoted_part(args[i], QUOTED_BYTES_MAX - quoted.length);
        buffer_format(&quoted, "'%.*s' ", (int)word.length, word.bytes);
    }
    struct span name = quoted_part(args[0], QUOTED_BYTES_MAX);
    reply_error_format(reply, "ERR unknown command '%.*s', with args beginning with: %.*s",
                       (int)name.length, name.bytes, (int)quoted.length,
                       quoted.bytes == NULL ? "" : quoted.bytes);
    buffer_free(&quoted);
}

/* A command or subcommand that there is not. */
static void reply_unknown(struct worker *worker, struct connection *connection,
                          const struct request *request) {
    const struct span *args = request_args(connection, request);
    if (is_web_request(args[0])) {
        log_warning("Possible SECURITY ATTACK detected: received POST or Host: from %s, which "
                    "indicates an HTTP request to the Redis port. Connection aborted.",
                    connection->peer);
        connection->flags |= CONNECTION_CLOSE_AFTER_REPLY;
        if (connection->home == worker) {
            connection_close(connection); /* With the answers that it did not get yet. */
        }
        return;
    }
    size_t reply_at = connection->reply.buffer.length;
    if (request->container != NULL) {
        struct span word = quoted_part(args[1], QUOTED_BYTES_MAX);
        char container[COMMAND_TITLE_BYTES];
        reply_error_format(&connection->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                           (int)word.length, word.bytes,
                           command_title(request->container, container));
    } else {
        reply_unknown_command(&connection->reply, args, request->args_count);
    }
    refused(worker, connection, NULL, reply_at);
}

/* DEBUG and its like. False: the reply says why not. */
static bool authorise_protected(struct worker *worker, struct connection *connection,
                                const struct command_entry *entry) {
    const struct node *node = worker->node;
    const char *refusal = node->protected_refusal == NULL
                              ? NULL
                              : node->protected_refusal(node, connection, entry->command);
    if (refusal != NULL) {
        admission_reject(worker, connection, entry, refusal);
    }
    return refusal == NULL;
}

static bool needs_login(const struct command_entry *entry) {
    return (entry->command->flags & COMMAND_NO_AUTH) == 0 &&
           (entry->command->rules & RULE_LOGS_IN) == 0;
}

/* Whether another node has run the connection's transaction. Nothing may refuse its EXEC then. */
static bool has_run_elsewhere(const struct connection *connection) {
    return connection->transaction != NULL && connection->transaction->answers != NULL;
}

/* Whether the connection is logged in, and its user may run the request. False: the reply says why
 * not. A gather that has begun runs to its end, since some subscribers have its message. */
static bool authorise_user(struct worker *worker, struct connection *connection,
                           const struct request *request) {
    const struct command_entry *entry = request->command;
    if (!needs_login(entry) || connection->gather.store_count != 0) {
        return true;
    }
    if (UNLIKELY(login_is_missing(connection))) {
        admission_reject(worker, connection, entry, "NOAUTH Authentication required.");
        return false;
    }
    size_t reply_at = connection->reply.buffer.length;
    if (UNLIKELY(!permission_check_request(worker, connection, request))) {
        refused(worker, connection, entry, reply_at);
        return false;
    }
    return true;
}

enum listener_refusal { LISTENER_MAY_RUN, LISTENER_IS_SUBSCRIBED, LISTENER_IS_MONITOR };

/* Why a connection that has subscribed, or a monitor, may not run the command. */
static enum listener_refusal listener_refusal(const struct connection *connection,
                                              const struct command_entry *entry) {
    if (connection->reply.protocol == 2 && connection->face != FACE_TUNNEL &&
        pubsub_subscriptions(connection) > 0 &&
        (entry->command->rules & RULE_WHILE_SUBSCRIBED) == 0) {
        return LISTENER_IS_SUBSCRIBED;
    }
    const unsigned uses_data = COMMAND_READONLY | COMMAND_WRITE | COMMAND_MAY_REPLICATE;
    return (connection->flags & CONNECTION_MONITOR) != 0 && (entry->command->flags & uses_data) != 0
               ? LISTENER_IS_MONITOR
               : LISTENER_MAY_RUN;
}

/* Whether a connection that has subscribed, or a monitor, may run the command. False: the reply
 * says why not. */
static bool authorise_listener(struct worker *worker, struct connection *connection,
                               const struct command_entry *entry) {
    const enum listener_refusal refusal = listener_refusal(connection, entry);
    if (refusal == LISTENER_IS_SUBSCRIBED) {
        size_t reply_at = connection->reply.buffer.length;
        reply_error_format(&connection->reply,
                           "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING "
                           "/ QUIT / RESET are allowed in this context",
                           entry->full_name);
        refused(worker, connection, entry, reply_at);
    } else if (refusal == LISTENER_IS_MONITOR) {
        admission_reject(worker, connection, entry, "ERR Replica can't interact with the keyspace");
    }
    return refusal == LISTENER_MAY_RUN;
}

/* Whether a client of the Sentinel port may run the request. False: the reply says why not. */
static bool authorise_at_sentinel(struct worker *worker, struct connection *connection,
                                  const struct request *request) {
    const char *refusal = sentinel_face_refusal(connection, request);
    if (refusal != NULL) {
        admission_reject(worker, connection, request->command, refusal);
    }
    return refusal == NULL && authorise_listener(worker, connection, request->command);
}

/* Everything that is known without looking at data. False: the reply says why not. */
static bool authorise(struct worker *worker, struct connection *connection,
                      const struct request *request) {
    const struct command_entry *entry = request->command;
    if (UNLIKELY(entry == NULL)) {
        reply_unknown(worker, connection, request);
        return false;
    }
    size_t reply_at = connection->reply.buffer.length;
    if (UNLIKELY(!command_arity_fits(entry->command, request->args_count))) {
        reply_error_format(&connection->reply, "ERR wrong number of arguments for '%s' command",
                           entry->full_name);
        refused(worker, connection, entry, reply_at);
        return false;
    }
    if (UNLIKELY((entry->command->flags & COMMAND_PROTECTED) != 0) &&
        !authorise_protected(worker, connection, entry)) {
        return false;
    }
    if (UNLIKELY(connection->face == FACE_SENTINEL)) {
        return authorise_at_sentinel(worker, connection, request);
    }
    if (LIKELY(admission_has_plain_client(connection))) {
        return true;
    }
    bool is_listener =
        connection->subscriptions != NULL || (connection->flags & CONNECTION_MONITOR) != 0;
    return authorise_user(worker, connection, request) &&
           (!is_listener || authorise_listener(worker, connection, entry));
}

bool admission_check_user(struct worker *worker, struct connection *connection,
                          const struct queued_command *command) {
    /* The change was authorized before it was committed, and may have restricted its own user. */
    if (connection->has_override_plan &&
        (command->command->command->rules & RULE_CHANGES_CONFIG) != 0) {
        return true;
    }
    size_t reply_at = connection->reply.buffer.length;
    bool is_in_script = (connection->flags & CONNECTION_IN_SCRIPT) != 0;
    if (!permission_check(worker, connection, command,
                          is_in_script ? PERMISSION_SCRIPT : PERMISSION_EXEC)) {
        count_refusal(worker, connection, command->command, reply_at);
        return false;
    }
    return true;
}

/* ---- the state of node and worker ---- */

#define WRITES (COMMAND_WRITE | COMMAND_MAY_REPLICATE)

/* Whether the command has this need. EXEC has it only if its queue may. */
static bool has_need(const struct connection *connection, const struct command_entry *entry,
                     enum need need) {
    return (needs_of_row(entry->command) & need) != 0 &&
           ((entry->command->rules & RULE_RUNS_QUEUE) == 0 ||
            transaction_may_need(connection, need));
}

/* Its flags (enum command_flag). What EXEC may change, and when, follows from its queue. */
static unsigned flags_of(const struct worker *worker, const struct connection *connection,
                         const struct request *request) {
    const struct queued_command command = {
        .command = request->command,
        .args = request_args(connection, request),
        .args_count = request->args_count,
    };
    unsigned flags = queued_command_flags(worker, &command);
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        const unsigned queued = WRITES | COMMAND_DENY_OOM | NEEDS_COMMON_FLAGS;
        flags = (flags & ~queued) | (transaction_flags(worker, connection) & queued);
    }
    return flags;
}

/* Returns the flags by which a request is refused. PIN is the last chance to refuse a part, so it
 * also counts the commands that the part's scripts may call. */
static unsigned refusal_flags_of(struct worker *worker, const struct connection *connection,
                                 const struct request *request) {
    const unsigned of_scripts =
        request->is_step ? script_needs_of_queue(worker, connection).flags : 0;
    return flags_of(worker, connection, request) | of_scripts;
}

/* CLIENT PAUSE is on, and holds it. */
static bool is_paused_for(const struct worker *worker, unsigned flags) {
    return atomic_load_explicit(&node_state(worker->node)->pause_mode, memory_order_relaxed) ==
               PAUSE_ALL ||
           (flags & WRITES) != 0;
}

static bool is_suspended(const struct worker *worker, const struct connection *connection,
                         const struct request *request) {
    if (LIKELY(!worker->is_paused) || (connection->flags & CONNECTION_MONITOR) != 0) {
        return false;
    }
    return is_paused_for(worker, flags_of(worker, connection, request));
}

#define LOADING "LOADING Redis is loading the dataset in memory"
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

#define SLOT_IS_MIGRATING "TRYAGAIN A slot is being migrated"
#define READ_ONLY "READONLY You can't write against a read only replica."
#define STALE_IN_SCRIPT "ERR Can not execute the command on a stale replica"

/* Most starts are short: who comes then waits for their end instead of being refused. */
static bool waits_for_loading(const struct worker *worker, const struct command_entry *entry) {
    const struct node *node = worker->node;
    return node_has_flag(node, NODE_IS_LOADING) && (entry->command->flags & COMMAND_LOADING) == 0 &&
           clock_monotonic_us() < node_state(node)->loading_refuses_from_us;
}

/* CLIENT CAPA redirect. True: the reply sends the client to the primary. EXEC has that error as its
 * whole answer, and ends the transaction. */
static bool redirect(struct worker *worker, struct connection *connection,
                     const struct command_entry *entry, unsigned flags) {
    bool is_exec = (entry->command->rules & RULE_RUNS_QUEUE) != 0;
    if (!connection->follows_redirects || (connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        return false;
    }
    const char *error = redirection_find(worker->node, connection,
                                         is_exec ? transaction_flags(worker, connection) : flags);
    if (error == NULL) {
        return false;
    }
    if (is_exec) {
        transaction_drop(worker, connection);
    }
    size_t reply_at = connection->reply.buffer.length;
    reply_error(&connection->reply, error);
    count_refusal(worker, connection, entry, reply_at);
    return true;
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
    } else if ((flags & COMMAND_STALE) == 0 && admission_is_cut_off(node)) {
        refusal =
            (connection->flags & CONNECTION_IN_SCRIPT) != 0 ? STALE_IN_SCRIPT : ADMISSION_CUT_OFF;
    } else if (node_has_flag(node, NODE_IS_INCOMPLETE) && (flags & COMMAND_LOADING) == 0 &&
               has_need(connection, entry, NEED_ALL_SLOTS)) {
        refusal = LOADING;
    }
    if (refusal != NULL) {
        admission_reject(worker, connection, entry, refusal);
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

static void refuse_for_room(struct worker *worker, struct connection *connection,
                            const struct command_entry *entry) {
    struct buffer reason = BUFFER_EMPTY;
    size_t reply_at = connection->reply.buffer.length;
    worker->node->describe_shortage(worker->node, &reason);
    reply_error_format(&connection->reply, "MISCONF %.*s", (int)reason.length, reason.bytes);
    buffer_free(&reason);
    refused(worker, connection, entry, reply_at);
}

/* Refuses what the node cannot do now: commands that need the data while it is loading or fenced,
 * and writes while they cannot be kept. Returns true if the reply has the error. */
static bool refuse_for_state(struct worker *worker, struct connection *connection,
                             const struct command_entry *entry, unsigned flags) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    bool is_write = (flags & COMMAND_WRITE) != 0;
    if (node_has_flag(node, NODE_IS_LOADING)) {
        if ((flags & COMMAND_LOADING) != 0) {
            return false;
        }
        admission_reject(worker, connection, entry, LOADING);
        return true;
    }
    if (node_is_led(node) && refuse_as_replica(worker, connection, entry, flags)) {
        return true;
    }
    /* Reads without a key, such as SCAN, need no lease. */
    if (worker->lacks_lease && (flags & COMMAND_READONLY) != 0 && node->cluster->state.is_fenced) {
        admission_reject(worker, connection, entry, ADMISSION_DOWN);
        return true;
    }
    if (!is_write && (entry->command->rules & RULE_TELLS_HEALTH) == 0) {
        return false;
    }
    bool deletes = may_delete(worker, connection, entry);
    if (node_has_flag(node, NODE_REFUSES_WRITES) &&
        !(deletes && node_has_flag(node, NODE_REFUSES_FOR_ROOM))) {
        admission_reject(worker, connection, entry, SNAPSHOT_FAILED);
        return true;
    }
    if (node_log_is_at_max(node) && !deletes) {
        refuse_for_room(worker, connection, entry);
        return true;
    }
    if (is_write && !deletes && replicas_lack_space(node, connection)) {
        admission_reject(worker, connection, entry, REPLICAS_LACK_SPACE);
        return true;
    }
    int error = state->log == NULL || !state->log_gates ? 0 : oplog_error(state->log);
    if (error == 0 || (deletes && file_lacks_room(error))) {
        bool is_refused = is_write && !admission_has_replicas(node);
        if (is_refused) {
            admission_reject(worker, connection, entry, NO_REPLICAS);
        } else if (is_write && error != 0 && !is_only_queued(connection, entry)) {
            /* The reply must wait for the WAL even if this deletion changes nothing, because an
             * earlier deletion of the same keys may not have been logged yet. */
            connection->flags |= CONNECTION_HAS_WRITTEN;
        }
        return is_refused;
    }
    size_t reply_at = connection->reply.buffer.length;
    reply_error_format(&connection->reply, "MISCONF Errors writing to the AOF file: %s",
                       strerror(error));
    refused(worker, connection, entry, reply_at);
    return true;
}

/* ---- the cluster ---- */

#define DOWN_FOR_WRITES ADMISSION_DOWN " and only accepts read commands"

/* Whether the command needs the lease of a primary. EXEC also needs it for its watched keys. */
static bool asks_for_lease(const struct connection *connection, const struct command_entry *entry) {
    return has_need(connection, entry, NEED_LEASE) ||
           ((entry->command->rules & RULE_RUNS_QUEUE) != 0 && transaction_watches(connection));
}

bool admission_queue_relies_on_lease(const struct worker *worker,
                                     const struct connection *connection) {
    const bool spares_reads =
        worker->lacks_lease && worker->node->cluster->state.allows_reads_when_down;
    return transaction_watches(connection) ||
           transaction_may_need(connection, spares_reads ? NEED_STRICT_LEASE : NEED_LEASE);
}

/* Admits a command that needs the lease, on a primary without one. The lease may be about to begin,
 * or a successor about to take over. So the request waits a moment before it is refused. */
static enum admission without_lease(struct worker *worker, struct connection *connection,
                                    const struct command_entry *entry) {
    const struct cluster *cluster = worker->node->cluster;
    if (worker->boot_ms < atomic_load(&cluster->refuses_from_ms)) {
        return held_for(worker, HOLD_LEASE);
    }
    if ((entry->command->rules & RULE_RUNS_QUEUE) != 0
            ? !admission_queue_relies_on_lease(worker, connection)
            : cluster_reads_without_lease(worker, entry->command)) {
        return ADMISSION_GRANTED;
    }
    admission_reject(worker, connection, entry,
                     cluster->state.allows_reads_when_down ? DOWN_FOR_WRITES : ADMISSION_DOWN);
    return ADMISSION_REFUSED;
}

/* Makes a request wait while a move hands its slot over. Only the group can end such a hold, so
 * without a leader the request is refused. */
static enum admission for_moves(struct worker *worker, struct connection *connection,
                                const struct request *request) {
    const struct cluster *cluster = worker->node->cluster;
    if (!slot_holds_delay(worker, connection, request)) {
        return ADMISSION_GRANTED;
    }
    if (cluster->state.lacks_leader && cluster->holds.strongest == SLOT_HOLD_ALL) {
        admission_reject(worker, connection, request->command, ADMISSION_DOWN);
        return ADMISSION_REFUSED;
    }
    return held_for(worker, HOLD_SLOT);
}

/* A refusal for missing keys, such as ASK, shows data. So the node must be fit to answer a read,
 * and the refusal waits at the gates like the reply to a read. GRANTED: the refusal may be sent. */
static enum admission for_keyed_refusal(struct worker *worker, struct connection *connection,
                                        const struct request *request) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    const struct command_entry *entry = request->command;
    const bool is_loading = node_has_flag(node, NODE_IS_LOADING);
    if (state->busy_error != NULL) {
        admission_reject(worker, connection, entry, state->busy_error);
        return ADMISSION_REFUSED;
    }
    if (is_loading && clock_monotonic_us() < state->loading_refuses_from_us) {
        return held_for(worker, HOLD_LOADING);
    }
    if (is_loading) {
        admission_reject(worker, connection, entry, LOADING);
        return ADMISSION_REFUSED;
    }
    if (worker->lacks_lease) {
        const enum admission admission = without_lease(worker, connection, entry);
        if (admission != ADMISSION_GRANTED) {
            return admission;
        }
    } else if (node->cluster->is_primary) {
        connection->flags |= CONNECTION_SERVED;
    }
    if (request_has_one_key(request)) {
        gate_note_slot(worker, connection, request->first_slot);
    } else {
        gate_note_data(connection);
    }
    return ADMISSION_GRANTED;
}

/* Refuses a request that another node has to serve, or that none can. As in Redis, the error is
 * EXEC's whole answer. */
static enum admission for_slots(struct worker *worker, struct connection *connection,
                                const struct request *request) {
    if (LIKELY(cluster_serves(worker->node->cluster, connection, request))) {
        return ADMISSION_GRANTED;
    }
    /* EXEC was let through before its own commands changed the map. */
    if (connection->plan != NULL) {
        return ADMISSION_GRANTED;
    }
    struct buffer error = BUFFER_EMPTY;
    const enum cluster_admission admission = cluster_admit(worker, connection, request, &error);
    if (LIKELY(admission == CLUSTER_SERVED || admission == CLUSTER_HELD)) {
        return admission == CLUSTER_HELD ? held_for(worker, HOLD_READ_LEASES) : ADMISSION_GRANTED;
    }
    const enum admission of_refusal = admission == CLUSTER_REFUSED_FOR_KEYS
                                          ? for_keyed_refusal(worker, connection, request)
                                          : ADMISSION_GRANTED;
    if (of_refusal != ADMISSION_GRANTED) {
        buffer_free(&error);
        return of_refusal;
    }
    buffer_append_byte(&error, '\0');
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        transaction_drop(worker, connection);
    }
    size_t reply_at = connection->reply.buffer.length;
    reply_error(&connection->reply, error.bytes);
    count_refusal(worker, connection, request->command, reply_at);
    buffer_free(&error);
    return ADMISSION_REFUSED;
}

/* ---- what nodes of earlier versions cannot read ---- */

/* Admits a request by the feature level and the databases that it needs. */
static inline enum admission for_features(struct worker *worker, struct connection *connection,
                                          const struct request *request) {
    const struct command *command = request->command->command;
    bool needs_level = command->features != 0 || command->find_features != NULL ||
                       command->databases.first != 0 || (command->rules & RULE_RUNS_QUEUE) != 0;
    return UNLIKELY(needs_level) ? feature_admission_decide(worker, connection, request)
                                 : ADMISSION_GRANTED;
}

/* ---- the decision ---- */

/* Causes of refusals that change only under a stop, or on the worker's own thread. */
static bool has_steady_cause(const struct worker *worker) {
    const struct node *node = worker->node;
    return node_is_led(node) || node_state(node)->busy_error != NULL ||
           node->options->min_replicas_to_write > 0 || worker->lacks_lease;
}

/* Causes that another thread may bring about at any moment. */
static bool has_sudden_cause(const struct node *node) {
    return node_flags_refuse(node) || node_log_is_at_max(node) ||
           (node_state(node)->log != NULL && oplog_error(node_state(node)->log) != 0) ||
           quorum_lacks_space(&node->quorum, QUORUM_MEMBERS_MAX) || key_holds_any(node);
}

void admission_refresh(struct worker *worker) {
    worker->private_may_refuse = has_steady_cause(worker) || has_sudden_cause(worker->node);
}

bool admission_is_fresh(const struct worker *worker) {
    return worker->private_may_refuse || !has_steady_cause(worker);
}

bool admission_lets_leave(const struct worker *worker, const struct connection *connection,
                          const struct request *request) {
    const struct command_entry *entry = request->command;
    if (entry == NULL || !command_arity_fits(entry->command, request->args_count) ||
        UNLIKELY(connection->has_override_plan || startup_logins_are_provisional(worker->node))) {
        return false;
    }
    if (LIKELY(admission_has_plain_client(connection) && !worker->is_paused)) {
        return true;
    }
    return has_run_elsewhere(connection) ||
           (!is_suspended(worker, connection, request) &&
            listener_refusal(connection, entry) == LISTENER_MAY_RUN &&
            (!needs_login(entry) ||
             (!login_is_missing(connection) && permission_allows_request(connection, request))));
}

/* Whether the request is an EXEC that only reports the failure of its transaction on the entry
 * node. */
static bool is_failed_exec(const struct connection *connection, const struct request *request) {
    return request->is_for_node && (request->command->command->rules & RULE_RUNS_QUEUE) != 0 &&
           connection_in_multi(connection) &&
           (connection->transaction->has_lost_watch || connection->transaction->is_aborted);
}

/* Whether the node's role and disk are no reason to refuse a request that needs no shard. The
 * client takes this node for a primary, and the owner of the keys judges what MULTI queues. A
 * node that loads can forward, so it answers PING, with which many clients begin. */
static bool ignores_state(const struct worker *worker, const struct connection *connection,
                          const struct request *request) {
    const struct node *node = worker->node;
    if (!request->is_for_node) {
        return false;
    }
    const struct command *row = request->command->command;
    const bool is_of_connection =
        (row->categories & CATEGORY_CONNECTION) != 0 && (row->flags & COMMAND_FAST) != 0;
    return request_is_queued(connection, request) ||
           (node_state(node)->busy_error == NULL &&
            (is_failed_exec(connection, request) ||
             (node_is_led(node) && (row->flags & (COMMAND_WRITE | COMMAND_READONLY)) == 0) ||
             (node_has_flag(node, NODE_IS_LOADING) && is_of_connection)));
}

/* Makes a request wait while a transaction over shards has pinned one of its slots. A replica
 * without a lease promises no order, so it holds nothing. PIN also waits for a hand-over, and for a
 * move that holds writes, and takes no slot that CLUSTER SETSLOT has marked. While a release of
 * slots is pending, PIN neither takes these slots nor reserves the shard. */
static enum admission for_pins(struct worker *worker, struct connection *connection,
                               const struct request *request) {
    const struct cluster *cluster = worker->node->cluster;
    const bool will_pin = request->is_step && remote_step_of(connection).will_pin;
    const struct pin_slots slots =
        will_pin ? pin_waits_check_slots(connection) : (struct pin_slots){.is_held = false};
    if (will_pin && cluster->holds_pins_back) {
        return held_for(worker, HOLD_HANDOVER);
    }
    if (slots.is_held) {
        return held_for(worker, HOLD_SLOT);
    }
    if (slots.is_marked) {
        admission_reject(worker, connection, request->command, SLOT_IS_MIGRATING);
        return ADMISSION_REFUSED;
    }
    if (request_is_queued(connection, request) ||
        !(will_pin || request->awaits_pins || pins_any(worker->node->keyspace->pins)) ||
        !(cluster->is_primary || cluster_reads_under_lease(cluster))) {
        return ADMISSION_GRANTED;
    }
    const enum pin_wait wait = pin_waits_admit(worker, connection, request, will_pin);
    if (wait == PIN_WAIT_IS_TOO_LONG) {
        admission_reject(worker, connection, request->command, PIN_WAITS_TOO_LONG);
        return ADMISSION_REFUSED;
    }
    /* A reservation blocks CLUSTER SETSLOT. New ones are refused while that command waits, so that
     * they cannot starve it. */
    if (will_pin && request->needs_shard && atomic_load(&cluster->has_pending_release)) {
        admission_reject(worker, connection, request->command, SLOT_IS_MIGRATING);
        return ADMISSION_REFUSED;
    }
    if (will_pin && request->needs_shard && cluster->holds.strongest >= SLOT_HOLD_WRITES) {
        return held_for(worker, HOLD_SLOT);
    }
    return wait == PIN_WAIT_NONE ? ADMISSION_GRANTED : held_for(worker, HOLD_PINS);
}

/* Admits a request by the cluster's map, moves and pins. A pause of an entry node or a delegate
 * comes first, since its request may be for another shard. */
static enum admission for_cluster(struct worker *worker, struct connection *connection,
                                  const struct request *request) {
    if (UNLIKELY(connection_sees_one_server(connection)) &&
        (connection->face == FACE_STANDALONE ||
         (connection->forwarder != NULL && !request->is_step)) &&
        is_suspended(worker, connection, request)) {
        return ADMISSION_SUSPENDED;
    }
    const enum admission admission = cluster_holds_slots(worker->node->cluster)
                                         ? for_moves(worker, connection, request)
                                         : ADMISSION_GRANTED;
    if (admission != ADMISSION_GRANTED) {
        return admission;
    }
    const enum admission of_slots = for_slots(worker, connection, request);
    return of_slots == ADMISSION_GRANTED && (pins_any(worker->node->keyspace->pins) ||
                                             request->is_step || request->awaits_pins)
               ? for_pins(worker, connection, request)
               : of_slots;
}

/* Admits a step of a transaction over shards that has its pins, or one of a resolver. Such a step
 * is never refused. */
static enum admission for_later_step(struct worker *worker, const struct connection *connection,
                                     const struct request *request) {
    if (node_state(worker->node)->busy_error != NULL) {
        return held_for(worker, HOLD_SCRIPT);
    }
    return is_suspended(worker, connection, request) ||
                   (worker->is_paused && remote_step_of(connection).writes_records)
               ? ADMISSION_SUSPENDED
               : ADMISSION_GRANTED;
}

/* A Sentinel answers whatever the state of the data is. Only a busy script keeps the commands from
 * running that need a stop or wait for the cluster. */
static bool runs_at_sentinel(const struct worker *worker, const struct request *request) {
    return node_state(worker->node)->busy_error == NULL ||
           (request->command->command->flags & (COMMAND_ALL_WORKERS | COMMAND_WAITS)) == 0;
}

/* Holds or refuses a request until the node has the cluster's users: startup_logins.h. */
static enum admission without_users(struct worker *worker, struct connection *connection,
                                    const struct command_entry *entry) {
    if (node_has_flag(worker->node, NODE_AWAITS_USERS)) {
        return held_for(worker, HOLD_USERS);
    }
    admission_reject(worker, connection, entry, STARTUP_LOGINS_ERROR);
    return ADMISSION_REFUSED;
}

enum admission admission_decide(struct worker *worker, struct connection *connection,
                                const struct request *request) {
    const struct command_entry *entry = request->command;
    if (UNLIKELY(has_run_elsewhere(connection) || connection->has_override_plan)) {
        return node_state(worker->node)->busy_error == NULL ? ADMISSION_GRANTED
                                                            : held_for(worker, HOLD_SCRIPT);
    }
    if (UNLIKELY(request->is_step) && !remote_step_of(connection).needs_admission) {
        return for_later_step(worker, connection, request);
    }
    if (UNLIKELY(startup_logins_are_provisional(worker->node)) && entry != NULL &&
        !startup_logins_allow(connection, entry)) {
        return without_users(worker, connection, entry);
    }
    if (UNLIKELY(!request->is_trusted && !authorise(worker, connection, request))) {
        return ADMISSION_REFUSED;
    }
    if (UNLIKELY(connection->face == FACE_SENTINEL) && runs_at_sentinel(worker, request)) {
        return ADMISSION_GRANTED;
    }
    if (UNLIKELY(worker->node->cluster != NULL) && !request->is_for_node) {
        const enum admission admission = for_cluster(worker, connection, request);
        if (UNLIKELY(admission != ADMISSION_GRANTED)) {
            return admission;
        }
    }
    if (UNLIKELY(is_suspended(worker, connection, request))) {
        return ADMISSION_SUSPENDED;
    }
    connection->has_write_permit = false;
    if (LIKELY(!admission_may_refuse(worker)) || ignores_state(worker, connection, request)) {
        return for_features(worker, connection, request);
    }
    const char *busy_error = node_state(worker->node)->busy_error;
    if (UNLIKELY(busy_error != NULL)) {
        if (!has_need(connection, entry, NEED_IDLE)) {
            return ADMISSION_GRANTED;
        }
        admission_reject(worker, connection, entry, busy_error);
        return ADMISSION_REFUSED;
    }
    if (waits_for_loading(worker, entry)) {
        return held_for(worker, HOLD_LOADING);
    }
    if (UNLIKELY(worker->lacks_lease) && !request->is_for_node &&
        asks_for_lease(connection, entry) && !node_has_flag(worker->node, NODE_IS_LOADING)) {
        enum admission admission = without_lease(worker, connection, entry);
        if (admission != ADMISSION_GRANTED) {
            return admission;
        }
    }
    const unsigned flags = refusal_flags_of(worker, connection, request);
    if (refuse_for_state(worker, connection, entry, flags)) {
        return ADMISSION_REFUSED;
    }
    connection->has_write_permit = (flags & COMMAND_WRITE) != 0;
    return key_holds_wait(worker->node, connection, request) &&
                   !long_restore_has_begun(connection, request)
               ? held_for(worker, HOLD_KEY)
               : for_features(worker, connection, request);
}

bool admission_may_serve(const struct worker *worker, uint32_t database,
                         const struct queued_command *command) {
    const struct command *row = command->command->command;
    /* A former primary of a cluster keeps its blocked writes until a map names the successor. */
    const bool has_made_way = worker->node->cluster != NULL && node_state(worker->node)->is_replica;
    bool is_held = worker->lacks_lease ||
                   (worker->is_paused && is_paused_for(worker, row->flags)) ||
                   ((worker->log_has_failed || has_made_way) && (row->flags & WRITES) != 0) ||
                   (key_holds_any(worker->node) && key_holds_has(worker->node, command)) ||
                   (cluster_holds_slots(worker->node->cluster) &&
                    slot_holds_keep_blocked(worker, database, command));
    return !is_held && !(pins_any(worker->node->keyspace->pins) &&
                         pin_waits_bar(worker->node, NULL, database, command));
}

/* Whether the request has a script that must wait for eviction or spilling, like any write. A
 * running script cannot wait, so scripts could otherwise add keys faster than ticks evict them. */
static bool script_needs_room(const struct node *node, const struct connection *connection,
                              const struct request *request, unsigned flags) {
    return (flags & WRITES) != 0 && !node_is_read_only(node) &&
           transaction_runs_script(connection, request->command->command);
}

enum admission admission_at_maxmemory(struct worker *worker, struct connection *connection,
                                      const struct request *request, enum removal_room room) {
    connection->had_memory = room != REMOVAL_NO_ROOM;
    if (is_failed_exec(connection, request) ||
        (request->is_step && !remote_step_of(connection).needs_admission)) {
        return ADMISSION_GRANTED;
    }
    const unsigned flags = refusal_flags_of(worker, connection, request);
    if ((flags & COMMAND_DENY_OOM) == 0) {
        /* A message can be copied to many subscribers, so publishers must not outrun eviction. */
        const bool may_publish = (flags & COMMAND_MAY_REPLICATE) != 0 && !request->is_step;
        if (room == REMOVAL_ROOM_COMES &&
            script_needs_room(worker->node, connection, request, flags)) {
            return held_for(worker, HOLD_MEMORY);
        }
        const bool waits =
            room == REMOVAL_ROOM_COMES && may_publish && overflow_urgent_bytes(worker->node) > 0;
        return waits ? held_for(worker, HOLD_PUBLISH) : ADMISSION_GRANTED;
    }
    if (room == REMOVAL_ROOM_COMES) {
        return compressing_exempts(worker, connection, request) ? ADMISSION_GRANTED
                                                                : held_for(worker, HOLD_MEMORY);
    }
    /* A RESTORE that has begun is not refused for the memory that it has taken itself. */
    if (long_restore_has_begun(connection, request)) {
        return ADMISSION_GRANTED;
    }
    admission_reject(worker, connection, request->command, ADMISSION_OUT_OF_MEMORY);
    return ADMISSION_REFUSED;
}

/* ---- commands of scripts ---- */

bool admission_script_lacks_memory(struct worker *worker, const struct connection *connection) {
    return worker_make_room(worker) == REMOVAL_NO_ROOM &&
           !((connection->flags & CONNECTION_IN_EXEC) != 0 && connection->had_memory) &&
           !remote_step_of(connection).runs_part;
}

/* Applies refuse_for_state() to a command of a script that has not written yet, unless a refusal
 * would split the transaction around the script. */
static bool refuse_script_for_state(struct worker *worker, struct connection *connection,
                                    const struct command_entry *entry) {
    const bool has_permit = (connection->flags & CONNECTION_IN_EXEC) != 0 &&
                            connection->has_write_permit && !node_is_led(worker->node);
    if (has_permit || remote_step_of(connection).runs_part) {
        return false;
    }
    if (refuse_for_state(worker, connection, entry, entry->command->flags)) {
        return true;
    }
    connection->has_write_permit |= (entry->command->flags & COMMAND_WRITE) != 0;
    return false;
}

bool admission_for_script(struct worker *worker, struct connection *connection,
                          const struct queued_command *command,
                          const struct script_admission *script) {
    if (UNLIKELY(admission_may_refuse(worker)) && !script->has_written &&
        refuse_script_for_state(worker, connection, command->command)) {
        return false;
    }
    if ((command->command->command->flags & COMMAND_DENY_OOM) != 0 && !script->allows_oom &&
        !script->has_written && UNLIKELY(admission_script_lacks_memory(worker, connection))) {
        admission_reject(worker, connection, command->command, ADMISSION_OUT_OF_MEMORY);
        return false;
    }
    /* Admission has waited for the locks, unless the script only reads, an earlier version
     * prepared this part, or the source hides what the script does. */
    if (pins_any(worker->node->keyspace->pins) && worker->node->cluster->is_primary &&
        pin_waits_bar(worker->node, connection, connection->database, command)) {
        admission_reject(worker, connection, command->command,
                         "PINNED The script accessed a key that is not declared in KEYS and is "
                         "currently locked by a cross-shard transaction");
        return false;
    }
    struct buffer text = BUFFER_EMPTY;
    const char *error = worker->node->cluster == NULL
                            ? NULL
                            : cluster_refuses_script(worker, connection, command, script, &text);
    if (UNLIKELY(error != NULL)) {
        admission_reject(worker, connection, command->command, error);
        buffer_free(&text);
    }
    return error == NULL && feature_admission_for_script(worker, connection, command);
}
