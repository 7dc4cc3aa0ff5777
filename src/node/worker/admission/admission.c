#include "node/worker/admission/admission.h"

#include "base/io/clock.h"
#include "node/worker/access/permission.h"
#include "node/worker/access/sentinel_face.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/admission/feature_admission.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/admission/slot_holds.h"
#include "node/worker/admission/write_pacing.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/expansion.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/subscriptions.h"

/* An open KEYS slows every write, and keeps state for each changed slot. That can exceed 1 MB even
 * if no key matches. */
#define KEYS_READS_MAX 2

/* The situations in which a command is checked. */
enum context {
    REQUEST = 1 << 0,   /* the request is about to run */
    QUEUED = 1 << 1,    /* it is about to join the queue of MULTI */
    SCRIPT = 1 << 2,    /* a script calls the command, which cannot wait */
    WOKEN = 1 << 3,     /* the command is blocked, and its key is ready. It cannot be refused */
    FORWARDED = 1 << 4, /* the request may leave for another node. The row must write nothing */
    STOPPED = 1 << 5,   /* the stop has begun for which the request has waited */
    RETRIED = 1 << 6,   /* the request was held, and has not been routed again */
    BINDS = 1 << 7,     /* no context: the row also applies after ADMISSION_EXEMPT */
};

/* The command under admission and its circumstances, as passed to each check. */
struct applicant {
    enum context context;
    unsigned command_bit; /* ACTIVE_COMMAND or 0, which climb() tests once for all rows */
    bool is_stopped;
    bool has_effects; /* for backlogs: the request or its queue may write or publish */
    struct worker *worker;
    struct connection *connection;         /* NULL if WOKEN */
    const struct request *request;         /* NULL if SCRIPT or WOKEN ... */
    const struct queued_command *command;  /* ... which have this instead */
    uint32_t database;                     /* if WOKEN */
    const struct route *route;             /* if REQUEST or QUEUED */
    const struct script_admission *script; /* if SCRIPT */
};

/* ---- verdicts ---- */

/* Answers ADMISSION_HELD, and notes what the request waits for. */
static enum admission held_for(struct worker *worker, enum hold cause) {
    worker->hold_cause = cause;
    return ADMISSION_HELD;
}

/* Refuses the applicant with an error. */
static enum admission refuse(const struct applicant *applicant, const char *error) {
    refusal_reply(applicant->worker, applicant->connection,
                  applicant->request != NULL ? applicant->request->command
                                             : applicant->command->command,
                  error);
    return ADMISSION_REFUSED;
}

/* Grants the applicant, or holds it for this cause. A woken command stays blocked instead. */
static enum admission hold_if(bool waits, const struct applicant *applicant, enum hold cause) {
    return !waits                        ? ADMISSION_GRANTED
           : applicant->context == WOKEN ? ADMISSION_HELD
                                         : held_for(applicant->worker, cause);
}

/* ---- backlogs ---- */

/* Clients that wait for a ready key come first. The run stage has served those that need no
 * stop. */
static enum admission for_ready_keys(const struct applicant *applicant) {
    return hold_if(applicant->worker->serving.needs_stop, applicant, HOLD_READY_KEYS);
}

/* While memory runs out, a stop runs no further request before clients have been evicted. */
static enum admission for_client_eviction(const struct applicant *applicant) {
    return hold_if(client_eviction_is_urgent(applicant->worker), applicant, HOLD_MEMORY);
}

/* During an overflow, a pipeline waits until its client has read the earlier replies. A long
 * command goes on, because other clients may be waiting for its keys or its memory. */
static enum admission for_unread_replies(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    return hold_if(worker->overflow.is_on &&
                       applicant->connection->requests->long_command == NULL &&
                       overflow_holds(worker, applicant->connection),
                   applicant, HOLD_OUTPUT);
}

/* During an overflow, large replies are built one at a time. */
static enum admission for_large_replies(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    return hold_if((worker->overflow.is_on || applicant->context == STOPPED) &&
                       large_replies_hold(worker, applicant->connection, applicant->request),
                   applicant, HOLD_LARGE_REPLY);
}

/* During an overflow, writers and publishers wait until earlier pushes have been written. */
static enum admission for_unsent_pushes(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    return hold_if(applicant->has_effects && worker->overflow.is_on &&
                       overflow_holds_writes(worker, applicant->connection),
                   applicant, HOLD_RECEIVERS);
}

/* A write waits for space in the WAL buffer. */
static enum admission for_log_space(const struct applicant *applicant) {
    if (!applicant->has_effects || !gate_awaits_space(applicant->worker)) {
        return ADMISSION_GRANTED;
    }
    write_pacing_count_held(applicant->worker, connection_next_request(applicant->connection));
    return held_for(applicant->worker, HOLD_LOG_SPACE);
}

/* A heavy write waits until the backlogs of the WAL and the quorum are short. */
static enum admission for_write_pacing(const struct applicant *applicant) {
    struct connection *connection = applicant->connection;
    const enum wait_cause cause =
        applicant->has_effects
            ? write_pacing_cause(applicant->worker, connection, connection_next_request(connection))
            : WAIT_FOR_NOTHING;
    return hold_if(cause != WAIT_FOR_NOTHING, applicant,
                   cause == WAIT_FOR_LOG ? HOLD_LOG_BACKLOG : HOLD_QUORUM_BACKLOG);
}

/* A write waits while a slot snapshot has no memory for the old value. */
static enum admission for_snapshot(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    const struct connection *connection = applicant->connection;
    struct request *request = connection_next_request(connection);
    const uint64_t usable = worker->locks.usable;
    const bool waits =
        applicant->has_effects &&
        (applicant->context == STOPPED
             ? cutting_holds(connection->home, connection, request, usable)
             : cutting_holds_back(worker, request) ||
                   cutting_holds(worker, connection, request, applicant->route->stores & usable));
    return hold_if(waits, applicant, HOLD_SNAPSHOT);
}

/* ---- the client and its command ---- */

static bool needs_login(const struct command_entry *entry) {
    return (entry->command->flags & COMMAND_NO_AUTH) == 0 &&
           (entry->command->rules & RULE_LOGS_IN) == 0;
}

/* The client must be logged in, and its user must be allowed to run the request. */
static enum admission for_user(const struct applicant *applicant) {
    struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    if (connection->face == FACE_SENTINEL || !needs_login(request->command)) {
        return ADMISSION_GRANTED;
    }
    if (applicant->context == FORWARDED) {
        return !login_is_missing(connection) && permission_allows_request(connection, request)
                   ? ADMISSION_GRANTED
                   : ADMISSION_REFUSED;
    }
    if (request->is_trusted) {
        return ADMISSION_GRANTED;
    }
    if (UNLIKELY(login_is_missing(connection))) {
        return refuse(applicant, "NOAUTH Authentication required.");
    }
    size_t reply_at = connection->reply.buffer.length;
    if (UNLIKELY(!permission_check_request(applicant->worker, connection, request))) {
        refusal_end(applicant->worker, connection, request->command, reply_at);
        return ADMISSION_REFUSED;
    }
    return ADMISSION_GRANTED;
}

/* A subscriber with RESP2 may run only a few commands, and a monitor none that uses data. */
static enum admission for_listener(const struct applicant *applicant) {
    struct connection *connection = applicant->connection;
    const struct command_entry *entry = applicant->request->command;
    const unsigned uses_data = COMMAND_READONLY | COMMAND_WRITE | COMMAND_MAY_REPLICATE;
    const bool is_subscribed = connection->subscriptions != NULL &&
                               connection->reply.protocol == 2 && connection->face != FACE_TUNNEL &&
                               pubsub_subscriptions(connection) > 0 &&
                               (entry->command->rules & RULE_WHILE_SUBSCRIBED) == 0;
    if (!is_subscribed && ((connection->flags & CONNECTION_MONITOR) == 0 ||
                           (entry->command->flags & uses_data) == 0)) {
        return ADMISSION_GRANTED;
    }
    if (applicant->context == FORWARDED) {
        return ADMISSION_REFUSED;
    }
    if (applicant->request->is_trusted) {
        return ADMISSION_GRANTED;
    }
    if (!is_subscribed) {
        return refuse(applicant, "ERR Replica can't interact with the keyspace");
    }
    refusal_format(applicant->worker, connection, entry,
                   "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING "
                   "/ QUIT / RESET are allowed in this context",
                   entry->full_name);
    return ADMISSION_REFUSED;
}

/* The Sentinel port has its own login and its own set of commands. */
static enum admission for_sentinel_login(const struct applicant *applicant) {
    const char *refusal = applicant->connection->face == FACE_SENTINEL
                              ? sentinel_face_refusal(applicant->connection, applicant->request)
                              : NULL;
    return refusal == NULL ? ADMISSION_GRANTED : refuse(applicant, refusal);
}

/* The command must exist, fit its arity, and be enabled if it is protected, as DEBUG is. */
static enum admission for_command(const struct applicant *applicant) {
    const struct node *node = applicant->worker->node;
    struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    const struct command_entry *entry = request->command;
    if (request->is_trusted) {
        return ADMISSION_GRANTED;
    }
    if (UNLIKELY(entry == NULL)) {
        refusal_reply_unknown(applicant->worker, connection, request);
        return ADMISSION_REFUSED;
    }
    if (UNLIKELY(!command_arity_fits(entry->command, request->args_count))) {
        refusal_format(applicant->worker, connection, entry,
                       "ERR wrong number of arguments for '%s' command", entry->full_name);
        return ADMISSION_REFUSED;
    }
    const char *refusal =
        (entry->command->flags & COMMAND_PROTECTED) != 0 && node->protected_refusal != NULL
            ? node->protected_refusal(node, connection, entry->command)
            : NULL;
    return refusal == NULL ? ADMISSION_GRANTED : refuse(applicant, refusal);
}

bool admission_check_user(struct worker *worker, struct connection *connection,
                          const struct queued_command *command) {
    /* The change was authorized before it was committed, and may have restricted its own user. */
    if (connection->plan.has_overrides &&
        (command->command->command->rules & RULE_CHANGES_CONFIG) != 0) {
        return true;
    }
    size_t reply_at = connection->reply.buffer.length;
    bool is_in_script = (connection->flags & CONNECTION_IN_SCRIPT) != 0;
    if (!permission_check(worker, connection, command,
                          is_in_script ? PERMISSION_SCRIPT : PERMISSION_EXEC)) {
        refusal_count(worker, connection, command->command, reply_at);
        return false;
    }
    return true;
}

/* ---- the state of node and worker ---- */

#define WRITES (COMMAND_WRITE | COMMAND_MAY_REPLICATE)

/* Returns the request's flags (enum command_flag). For EXEC, the flags that say whether it writes
 * and when it may run come from its queue. */
static unsigned flags_of(const struct worker *worker, const struct connection *connection,
                         const struct request *request) {
    const struct queued_command command = request_command(connection, request);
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

/* Whether the running CLIENT PAUSE holds a command with these flags. */
static bool is_paused_for(const struct worker *worker, unsigned flags) {
    return atomic_load_explicit(&node_state(worker->node)->pause_mode, memory_order_relaxed) ==
               PAUSE_ALL ||
           (flags & WRITES) != 0;
}

/* Whether CLIENT PAUSE holds the request. */
static bool is_suspended(const struct worker *worker, const struct connection *connection,
                         const struct request *request) {
    if (LIKELY(!worker->is_paused) || (connection->flags & CONNECTION_MONITOR) != 0) {
        return false;
    }
    return is_paused_for(worker, flags_of(worker, connection, request));
}

/* ---- the cluster ---- */

#define SLOT_IS_MIGRATING "TRYAGAIN A slot is being migrated"
#define DOWN_FOR_WRITES ADMISSION_DOWN " and only accepts read commands"

/* Whether the command needs the lease of a primary. EXEC also needs it for its watched keys. */
static bool asks_for_lease(const struct connection *connection, const struct command_entry *entry) {
    return request_has_need(connection, entry, NEED_LEASE) ||
           ((entry->command->rules & RULE_RUNS_QUEUE) != 0 && transaction_watches(connection));
}

bool admission_queue_relies_on_lease(const struct worker *worker,
                                     const struct connection *connection) {
    const bool spares_reads =
        worker->lease.is_lacking && worker->node->cluster->state.allows_reads_when_down;
    return transaction_watches(connection) ||
           transaction_may_need(connection, spares_reads ? NEED_STRICT_LEASE : NEED_LEASE);
}

/* Admits a command that needs the lease, on a primary without one. The lease may be about to begin,
 * or a successor about to take over. So the request waits a moment before it is refused. */
__attribute__((noinline)) static enum admission without_lease(struct worker *worker,
                                                              struct connection *connection,
                                                              const struct command_entry *entry) {
    const struct cluster *cluster = worker->node->cluster;
    if (worker->lease.boot_ms < atomic_load(&cluster->refuses_from_ms)) {
        return held_for(worker, HOLD_LEASE);
    }
    if ((entry->command->rules & RULE_RUNS_QUEUE) != 0
            ? !admission_queue_relies_on_lease(worker, connection)
            : cluster_reads_without_lease(worker, entry->command)) {
        return ADMISSION_GRANTED;
    }
    refusal_reply(worker, connection, entry,
                  cluster->state.allows_reads_when_down ? DOWN_FOR_WRITES : ADMISSION_DOWN);
    return ADMISSION_REFUSED;
}

/* A request waits during the cutover of its slot. Only a change of the topology ends that wait, so
 * the request is refused if the cluster has no leader. */
static enum admission for_moves(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    const struct cluster *cluster = worker->node->cluster;
    if (applicant->context == WOKEN) {
        return hold_if(cluster_holds_slots(cluster) &&
                           slot_holds_keep_blocked(worker, applicant->database, applicant->command),
                       applicant, HOLD_SLOT);
    }
    if (applicant->request->is_for_node ||
        !slot_holds_delay(worker, applicant->connection, applicant->request)) {
        return ADMISSION_GRANTED;
    }
    return cluster->state.lacks_leader && cluster->holds.strongest == SLOT_HOLD_ALL
               ? refuse(applicant, ADMISSION_DOWN)
               : held_for(worker, HOLD_SLOT);
}

/* A refusal for missing keys, such as ASK, shows data. So the node must be fit to answer a read,
 * and the refusal waits at the gates like the reply to a read. GRANTED: the refusal may be sent. */
__attribute__((noinline)) static enum admission for_keyed_refusal(struct worker *worker,
                                                                  struct connection *connection,
                                                                  const struct request *request) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    const struct command_entry *entry = request->command;
    const bool is_loading = node_has_flag(node, NODE_IS_LOADING);
    if (state->busy_error != NULL) {
        refusal_reply(worker, connection, entry, state->busy_error);
        return ADMISSION_REFUSED;
    }
    if (is_loading && clock_monotonic_us() < state->loading_refuses_from_us) {
        return held_for(worker, HOLD_LOADING);
    }
    if (is_loading) {
        refusal_reply(worker, connection, entry, ADMISSION_LOADING);
        return ADMISSION_REFUSED;
    }
    if (worker->lease.is_lacking) {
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

/* Refuses a request that another node must serve, or that no node can serve. */
static enum admission for_slots(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    /* With a plan, EXEC was admitted before its own commands changed the topology. */
    if (request->is_for_node || connection->plan.wait != NULL) {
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
    if (of_refusal == ADMISSION_GRANTED) {
        buffer_append_byte(&error, '\0');
        refusal_redirect(worker, connection, request->command, error.bytes);
    }
    buffer_free(&error);
    return of_refusal == ADMISSION_GRANTED ? ADMISSION_REFUSED : of_refusal;
}

/* Refuses a script, or a transaction with one, that sharding could stop halfway. */
static enum admission for_script_reach(const struct applicant *applicant) {
    const struct request *request = applicant->request;
    const char *error =
        request->is_for_node || applicant->connection->plan.wait != NULL
            ? nullptr
            : cluster_refuses_scripts_of(applicant->worker, applicant->connection, request);
    if (LIKELY(error == nullptr)) {
        return ADMISSION_GRANTED;
    }
    refusal_reply(applicant->worker, applicant->connection, request->command, error);
    return ADMISSION_REFUSED;
}

/* ---- feature levels ---- */

/* Admits a request by the feature level and the databases that it needs. */
static enum admission for_features(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    if (applicant->context == SCRIPT) {
        return feature_admission_for_script(worker, applicant->connection, applicant->command)
                   ? ADMISSION_GRANTED
                   : ADMISSION_REFUSED;
    }
    const enum admission admission =
        feature_admission_decide(worker, applicant->connection, applicant->request);
    return admission == ADMISSION_HELD ? held_for(worker, HOLD_FEATURES) : admission;
}

/* ---- pauses, and rows for the state of the node ---- */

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

/* A request waits while a cross-shard transaction has locked one of its slots. A replica without a
 * lease promises no order, so it holds nothing. PIN, the step that locks slots, also waits for a
 * planned failover and for a slot migration that holds writes. It is refused for a slot that
 * CLUSTER SETSLOT has marked. While a release of slots is pending, PIN neither locks these slots
 * nor reserves the shard. */
static enum admission for_pins(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    const struct cluster *cluster = worker->node->cluster;
    const bool has_pins = pins_any(worker->node->keyspace->pins);
    if (applicant->context == WOKEN) {
        return hold_if(
            has_pins && pin_waits_bar(worker->node, NULL, applicant->database, applicant->command),
            applicant, HOLD_PINS);
    }
    if (cluster == NULL || request->is_for_node ||
        !(has_pins || request->is_step || request->awaits_pins)) {
        return ADMISSION_GRANTED;
    }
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
        return refuse(applicant, SLOT_IS_MIGRATING);
    }
    if (request_is_queued(connection, request) || !(will_pin || request->awaits_pins || has_pins) ||
        !(cluster->is_primary || cluster_reads_under_lease(cluster))) {
        return ADMISSION_GRANTED;
    }
    const enum pin_wait wait = pin_waits_admit(worker, connection, request, will_pin);
    if (wait == PIN_WAIT_IS_TOO_LONG) {
        return refuse(applicant, PIN_WAITS_TOO_LONG);
    }
    /* A reservation blocks CLUSTER SETSLOT. New ones are refused while that command waits, so that
     * they cannot starve it. */
    if (will_pin && request->needs_shard && atomic_load(&cluster->has_pending_release)) {
        return refuse(applicant, SLOT_IS_MIGRATING);
    }
    if (will_pin && request->needs_shard && cluster->holds.strongest >= SLOT_HOLD_WRITES) {
        return held_for(worker, HOLD_SLOT);
    }
    return wait == PIN_WAIT_NONE ? ADMISSION_GRANTED : held_for(worker, HOLD_PINS);
}

/* Whether the only pause is a CLIENT PAUSE of the whole cluster. */
static bool is_cluster_pause(const struct worker *worker) {
    const struct node_state *state = node_state(worker->node);
    return !state->has_own_pause && state->client_pause.covers_cluster;
}

/* Suspends the request if a pause applies to it. If the only pause covers the whole cluster, a
 * cross-shard transaction that asks for a slot lock gets TRYAGAIN instead. It then releases its
 * locks on other shards, which would block reads, and waits at its entry node. */
static enum admission for_pause(const struct applicant *applicant) {
    const struct worker *worker = applicant->worker;
    const bool waits = applicant->context == WOKEN
                           ? worker->is_paused &&
                                 is_paused_for(worker, applicant->command->command->command->flags)
                           : is_suspended(worker, applicant->connection, applicant->request);
    if (waits && applicant->context != WOKEN && applicant->request->is_step &&
        remote_step_of(applicant->connection).will_pin && is_cluster_pause(worker)) {
        return refuse(applicant, "TRYAGAIN The cluster is paused");
    }
    return waits ? ADMISSION_SUSPENDED : ADMISSION_GRANTED;
}

/* The pause of an entry node or a delegate comes before the slots, because its request may be for
 * another shard. */
static enum admission for_entry_pause(const struct applicant *applicant) {
    const struct connection *connection = applicant->connection;
    const bool is_entry =
        connection->face == FACE_STANDALONE ||
        (connection->face == FACE_TUNNEL && connection->forwarder != NULL &&
         !applicant->request->is_step) ||
        search_reach_forwards(applicant->worker->node->cluster, connection, applicant->request);
    return is_entry && applicant->worker->node->cluster != NULL && !applicant->request->is_for_node
               ? for_pause(applicant)
               : ADMISSION_GRANTED;
}

/* Whether a pause holds a step of a transaction that has its slot locks. A pause of the whole
 * cluster does not, or it would leave transactions half committed. The server's own pause needs a
 * WAL that stands still. */
static bool is_step_suspended(const struct applicant *applicant) {
    const struct worker *worker = applicant->worker;
    return worker->is_paused && !is_cluster_pause(worker) &&
           (is_suspended(worker, applicant->connection, applicant->request) ||
            remote_step_of(applicant->connection).writes_records);
}

/* Nothing may refuse a request that has begun: a gather, a transaction that another node has run, a
 * committed override, or a cross-shard step that has its slot locks or comes from a resolver. */
static enum admission for_begun(const struct applicant *applicant) {
    const struct worker *worker = applicant->worker;
    const struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    const bool is_committed = connection->gather.store_count != 0 ||
                              connection_has_exec_answers(connection) ||
                              connection->plan.has_overrides;
    if (LIKELY(!is_committed &&
               (!request->is_step || remote_step_of(connection).needs_admission))) {
        return ADMISSION_GRANTED;
    }
    if (node_state(worker->node)->busy_error != NULL) {
        return held_for(applicant->worker, HOLD_SCRIPT);
    }
    return !is_committed && is_step_suspended(applicant) ? ADMISSION_SUSPENDED : ADMISSION_EXEMPT;
}

/* The Sentinel port answers regardless of the state of the data. During a busy script, it refuses
 * only the commands that need a stop or wait for the cluster. */
static enum admission for_sentinel(const struct applicant *applicant) {
    const bool runs = applicant->connection->face == FACE_SENTINEL &&
                      (node_state(applicant->worker->node)->busy_error == NULL ||
                       (applicant->request->command->command->flags &
                        (COMMAND_ALL_WORKERS | COMMAND_WAITS)) == 0);
    return runs ? ADMISSION_EXEMPT : ADMISSION_GRANTED;
}

/* Holds or refuses a request until the node has the cluster's users: startup_logins.h. */
static enum admission for_cluster_users(const struct applicant *applicant) {
    const struct node *node = applicant->worker->node;
    const struct command_entry *entry = applicant->request->command;
    if (LIKELY(!startup_logins_are_provisional(node)) || entry == NULL ||
        startup_logins_allow(applicant->connection, entry)) {
        return ADMISSION_GRANTED;
    }
    return node_has_flag(node, NODE_AWAITS_USERS) ? held_for(applicant->worker, HOLD_USERS)
                                                  : refuse(applicant, STARTUP_LOGINS_ERROR);
}

/* Whether the node's state counts for the request. */
static bool meets_state(const struct applicant *applicant) {
    return refusal_is_possible(applicant->worker) &&
           !ignores_state(applicant->worker, applicant->connection, applicant->request);
}

/* While a script is busy, a few commands run regardless, and all others are refused. */
static enum admission for_busy_script(const struct applicant *applicant) {
    const char *error = node_state(applicant->worker->node)->busy_error;
    if (LIKELY(error == NULL) || !meets_state(applicant)) {
        return ADMISSION_GRANTED;
    }
    return request_has_need(applicant->connection, applicant->request->command, NEED_IDLE)
               ? refuse(applicant, error)
               : ADMISSION_EXEMPT;
}

/* Startup is usually short, so early requests wait for its end instead of being refused. */
static enum admission for_loading(const struct applicant *applicant) {
    const struct node *node = applicant->worker->node;
    const bool waits = node_has_flag(node, NODE_IS_LOADING) && meets_state(applicant) &&
                       (applicant->request->command->command->flags & COMMAND_LOADING) == 0 &&
                       clock_monotonic_us() < node_state(node)->loading_refuses_from_us;
    return hold_if(waits, applicant, HOLD_LOADING);
}

/* A primary in a cluster serves data only under its lease. */
static enum admission for_lease(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    const struct request *request = applicant->request;
    if (applicant->context == WOKEN || !worker->lease.is_lacking) {
        return hold_if(worker->lease.is_lacking, applicant, HOLD_LEASE);
    }
    return !request->is_for_node && asks_for_lease(applicant->connection, request->command) &&
                   !node_has_flag(worker->node, NODE_IS_LOADING)
               ? without_lease(worker, applicant->connection, request->command)
               : ADMISSION_GRANTED;
}

/* Applies node_refusals_apply(), and notes the result for the scripts of a transaction. */
static enum admission for_state(const struct applicant *applicant) {
    struct connection *connection = applicant->connection;
    connection->permit.may_write = false;
    if (!meets_state(applicant)) {
        return ADMISSION_GRANTED;
    }
    const unsigned flags = refusal_flags_of(applicant->worker, connection, applicant->request);
    if (node_refusals_apply(applicant->worker, connection, applicant->request->command, flags)) {
        return ADMISSION_REFUSED;
    }
    connection->permit.may_write = (flags & COMMAND_WRITE) != 0;
    return ADMISSION_GRANTED;
}

/* A blocked write stays blocked while the WAL accepts no records. On a former primary of a cluster,
 * it stays blocked until the topology names the successor. */
static enum admission for_woken_write(const struct applicant *applicant) {
    const struct worker *worker = applicant->worker;
    const bool has_made_way = worker->node->cluster != NULL && node_state(worker->node)->is_replica;
    const bool writes = (applicant->command->command->command->flags & WRITES) != 0;
    return hold_if(writes && (worker->log_has_failed || has_made_way), applicant, HOLD_LOG_SPACE);
}

/* A write waits for a key that MIGRATE, a repair or a long command holds. */
static enum admission for_held_keys(const struct applicant *applicant) {
    const struct node *node = applicant->worker->node;
    if (!key_holds_any(node)) {
        return ADMISSION_GRANTED;
    }
    if (applicant->context == WOKEN) {
        return hold_if(key_holds_has(node, applicant->command), applicant, HOLD_KEY);
    }
    const struct connection *connection = applicant->connection;
    const bool holds_keys = long_command_has_begun(connection) &&
                            connection->requests->long_command->kind->turn == WORK_TURN_WRITE;
    const enum key_holder holder = meets_state(applicant) && !holds_keys
                                       ? key_holds_wait(node, connection, applicant->request)
                                       : KEY_HOLDER_NONE;
    return hold_if(holder != KEY_HOLDER_NONE, applicant,
                   holder == KEY_HOLDER_COMMAND ? HOLD_LONG_COMMAND : HOLD_KEY);
}

/* ---- resources for the run ---- */

/* The request goes to the worker of a busy store, or waits for that store here. */
static enum admission for_route(const struct applicant *applicant) {
    const enum route_kind kind = applicant->route->kind;
    return kind == ROUTE_TRAVEL ? ADMISSION_TRAVELS
                                : hold_if(kind == ROUTE_WAIT, applicant, HOLD_STORE);
}

/* Frees memory before a command, unless a script is busy: keys must not vanish under it. No plain
 * command runs then, so the shortcut does not test for that. */
static enum removal_room make_room(const struct applicant *applicant) {
    return applicant->command_bit != 0 && node_state(applicant->worker->node)->busy_error != NULL
               ? REMOVAL_ROOM
               : worker_make_room(applicant->worker);
}

/* A full server refuses to queue only commands that need memory, as it does outside of MULTI.
 * client-query-buffer-limit bounds the queue itself. */
static enum admission for_queue(const struct applicant *applicant) {
    const struct request *request = applicant->request;
    if ((request->command->command->flags & COMMAND_NO_MULTI) != 0) {
        return refuse(applicant, "ERR Command not allowed inside a transaction");
    }
    const bool is_refused =
        !request->is_for_node && UNLIKELY(make_room(applicant) == REMOVAL_NO_ROOM) &&
        (flags_of(applicant->worker, applicant->connection, request) & COMMAND_DENY_OOM) != 0;
    return is_refused ? refuse(applicant, ADMISSION_OUT_OF_MEMORY) : ADMISSION_GRANTED;
}

/* Commits the topology changes of a transaction before EXEC runs, so that no stop has to wait for
 * them. Returns false until the cluster has answered. */
static bool plan_queue(struct worker *worker, struct connection *connection) {
    const struct node *node = worker->node;
    if (connection->plan.wait == NULL) {
        if (node->plan_queue == NULL || !connection_in_multi(connection) ||
            connection->transaction->is_aborted ||
            !transaction_has_rule(connection, RULE_CHANGES_MAP)) {
            return true;
        }
        connection->plan.wait = node->plan_queue(worker, connection);
    }
    return connection->plan.wait->kind->is_there(connection, connection->plan.wait);
}

/* Commits the overrides that a command or EXEC changes, before it runs. Returns false until the
 * cluster has answered. */
static bool plan_overrides(struct worker *worker, struct connection *connection,
                           const struct request *request) {
    const struct node *node = worker->node;
    if (connection->plan.wait == NULL && node->plan_overrides != NULL) {
        const struct queued_command command = request_command(connection, request);
        const struct transaction *queue = connection->transaction;
        if (!connection_in_multi(connection)) {
            connection->plan.wait = node->plan_overrides(worker, connection, &command, 1);
        } else if (node->cluster->shares_config && !queue->is_aborted && !queue->has_lost_watch) {
            connection->plan.wait =
                node->plan_overrides(worker, connection, queue->commands, queue->commands_count);
        }
        connection->plan.has_overrides = connection->plan.wait != NULL;
    }
    return connection->plan.wait == NULL ||
           connection->plan.wait->kind->is_there(connection, connection->plan.wait);
}

/* A request that changes overrides or the topology waits until the cluster has committed that. */
static enum admission for_plan(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    struct connection *connection = applicant->connection;
    const struct request *request = applicant->request;
    const bool waits =
        (request->command->command->rules & (RULE_RUNS_QUEUE | RULE_CHANGES_CONFIG)) != 0 &&
        !(plan_overrides(worker, connection, request) && plan_queue(worker, connection));
    return hold_if(waits, applicant, HOLD_PLAN);
}

/* Whether the request has a script that must wait for eviction or spilling, like any write. A
 * running script cannot wait, so scripts could otherwise add keys faster than ticks evict them. */
static bool script_needs_room(const struct node *node, const struct connection *connection,
                              const struct request *request, unsigned flags) {
    return (flags & WRITES) != 0 && !node_is_read_only(node) &&
           transaction_runs_script(connection, request->command->command);
}

/* Decides on a request for which worker_make_room() has not found free memory. */
__attribute__((noinline)) static enum admission at_maxmemory(struct worker *worker,
                                                             struct connection *connection,
                                                             const struct request *request,
                                                             enum removal_room room) {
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
    /* A RESTORE that has begun is not refused for the memory of its own payload. */
    if ((request->command->command->rules & RULE_RESTORES) != 0 &&
        long_command_has_begun(connection)) {
        return ADMISSION_GRANTED;
    }
    refusal_reply(worker, connection, request->command, ADMISSION_OUT_OF_MEMORY);
    return ADMISSION_REFUSED;
}

/* Evicts or spills before any command. Only a command that can take more memory is refused. A
 * request that runs in a stop has passed this row before, and is not held again. */
static enum admission for_memory(const struct applicant *applicant) {
    const enum removal_room room = make_room(applicant);
    applicant->connection->permit.had_memory = room != REMOVAL_NO_ROOM;
    if (LIKELY(room == REMOVAL_ROOM)) {
        return ADMISSION_GRANTED;
    }
    const enum admission admission =
        at_maxmemory(applicant->worker, applicant->connection, applicant->request, room);
    return admission == ADMISSION_HELD && applicant->is_stopped ? ADMISSION_GRANTED : admission;
}

/* A request that concerns the whole node or shard waits for a stop. */
static enum admission for_stop(const struct applicant *applicant) {
    const bool stops = applicant->route->kind == ROUTE_STOP ||
                       (applicant->request->needs_shard && !worker_is_alone(applicant->worker));
    return stops ? ADMISSION_STOPS : ADMISSION_GRANTED;
}

/* Has the next request's values read from the disk, and checks that they fit in memory. */
__attribute__((noinline)) static enum admission
prepare_values(struct worker *worker, struct connection *connection, bool is_stopped) {
    bool is_cold = false;
    const enum fetching_outcome outcome =
        worker->may_fetch ? fetching_prepare(worker, connection, is_stopped, &is_cold)
                          : FETCHING_READY;
    if (outcome != FETCHING_READY) {
        return outcome == FETCHING_PARKED ? ADMISSION_FETCHES : held_for(worker, HOLD_MEMORY);
    }
    const struct queued_command command =
        request_command(connection, connection_next_request(connection));
    return (!worker->may_expand && !is_cold) || expansion_admit(worker, connection, &command)
               ? ADMISSION_GRANTED
               : ADMISSION_REFUSED;
}

/* This row follows for_memory(), which may compress or spill. A read in steps checks each key
 * itself. */
static enum admission for_cold_values(const struct applicant *applicant) {
    return applicant->route->kind == ROUTE_IN_STEPS
               ? ADMISSION_GRANTED
               : prepare_values(applicant->worker, applicant->connection, applicant->is_stopped);
}

/* Whether a KEYS may begin beside the unfinished ones. These may be waiting for the work budget, so
 * a pattern that none of them has gets the chance to finish with a small reply. */
static bool keys_may_begin(const struct connection *connection, const struct request *request) {
    struct node *node = connection->home->node;
    return atomic_load(&connection->home->keys_reads) < KEYS_READS_MAX ||
           (work_budget_is_tight(node) && request->args_count > 1 &&
            atomic_load(node_keys_pattern(node, request_args(connection, request)[1])) == 0);
}

/* KEYS waits while its worker has too many unfinished ones. */
static enum admission for_keys_reads(const struct applicant *applicant) {
    const struct connection *connection = applicant->connection;
    const bool waits = command_is_keys(applicant->request->command) &&
                       !keys_may_begin(connection, applicant->request);
    connection_next_request(connection)->awaits_store |= waits;
    return hold_if(waits, applicant, HOLD_KEYS_READ);
}

bool admission_takes_token(const struct worker *worker, const struct connection *connection,
                           const struct request *request) {
    return (request->command->command->rules & RULE_RUNS_QUEUE) != 0 && !worker_is_alone(worker) &&
           (transaction_has_rule(connection, RULE_RUNS_SCRIPT) ||
            (request->is_step && remote_step_of(connection).will_pin));
}

/* EXEC with a script, and PIN, take the write token. So this row must be the last one. */
static enum admission for_write_token(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    struct connection *connection = applicant->connection;
    if (!admission_takes_token(worker, connection, applicant->request)) {
        return ADMISSION_GRANTED;
    }
    if (worker->node->cluster != NULL && script_needs_of_queue(worker, connection).stop) {
        return ADMISSION_STOPS;
    }
    if (!write_token_take(worker)) {
        /* The holder may become busy, and the request is then answered with BUSY. */
        connection_next_request(connection)->awaits_store = true;
        return held_for(worker, HOLD_TOKEN);
    }
    if (pin_waits_is_overtaken(worker, connection)) {
        write_token_give_back(worker);
        return ADMISSION_STOPS;
    }
    return ADMISSION_GRANTED;
}

/* ---- commands of scripts ---- */

bool admission_script_lacks_memory(struct worker *worker, const struct connection *connection) {
    return worker_make_room(worker) == REMOVAL_NO_ROOM &&
           !((connection->flags & CONNECTION_IN_EXEC) != 0 && connection->permit.had_memory) &&
           !remote_step_of(connection).runs_part;
}

/* Applies node_refusals_apply() to a command of a script that has not written yet, unless a refusal
 * would split the transaction around the script. */
static enum admission for_script_state(const struct applicant *applicant) {
    struct worker *worker = applicant->worker;
    struct connection *connection = applicant->connection;
    const struct command_entry *entry = applicant->command->command;
    if (LIKELY(!refusal_is_possible(worker)) || applicant->script->has_written) {
        return ADMISSION_GRANTED;
    }
    const bool has_permit = (connection->flags & CONNECTION_IN_EXEC) != 0 &&
                            connection->permit.may_write && !node_is_led(worker->node);
    if (has_permit || remote_step_of(connection).runs_part) {
        return ADMISSION_GRANTED;
    }
    if (node_refusals_apply(worker, connection, entry, entry->command->flags)) {
        return ADMISSION_REFUSED;
    }
    connection->permit.may_write |= (entry->command->flags & COMMAND_WRITE) != 0;
    return ADMISSION_GRANTED;
}

/* Only the first write of a script is refused for lack of memory. */
static enum admission for_script_memory(const struct applicant *applicant) {
    const bool is_refused = (applicant->command->command->command->flags & COMMAND_DENY_OOM) != 0 &&
                            !applicant->script->allows_oom && !applicant->script->has_written &&
                            admission_script_lacks_memory(applicant->worker, applicant->connection);
    return is_refused ? refuse(applicant, ADMISSION_OUT_OF_MEMORY) : ADMISSION_GRANTED;
}

/* The script's keys must be served here, and not be locked. Its request has waited for the locks,
 * unless the script only reads, an earlier version prepared this part, or the source hides what the
 * script does. */
static enum admission for_script_slots(const struct applicant *applicant) {
    const struct node *node = applicant->worker->node;
    const struct connection *connection = applicant->connection;
    if (node->cluster == NULL) {
        return ADMISSION_GRANTED;
    }
    if (pins_any(node->keyspace->pins) && node->cluster->is_primary &&
        pin_waits_bar(node, connection, connection->database, applicant->command)) {
        return refuse(applicant,
                      "PINNED The script accessed a key that is not declared in KEYS and is "
                      "currently locked by a cross-shard transaction");
    }
    struct buffer text = BUFFER_EMPTY;
    const char *error = cluster_refuses_script(applicant->worker, connection, applicant->command,
                                               applicant->script, &text);
    if (LIKELY(error == NULL)) {
        return ADMISSION_GRANTED;
    }
    refuse(applicant, error);
    buffer_free(&text);
    return ADMISSION_REFUSED;
}

/* ---- the ladder ---- */

#define CLIENT (REQUEST | QUEUED)

/* Every reason to refuse or hold a command, in the order in which they are checked. The first
 * answer other than ADMISSION_GRANTED decides. The activity bits spare CLIENT and FORWARDED the
 * rows that cannot apply. The other contexts climb all their rows. */
static const struct row {
    enum admission (*check)(const struct applicant *applicant);
    unsigned activity; /* enum activity */
    unsigned contexts; /* enum context */
} ladder[] = {
    /* clang-format off */
    /* Backlogs. */
    {for_ready_keys,      ACTIVE_BACKLOG,                  CLIENT},
    {for_client_eviction, 0,                               STOPPED},
    {for_unread_replies,  ACTIVE_BACKLOG,                  CLIENT},
    {for_large_replies,   ACTIVE_BACKLOG,                  CLIENT | STOPPED},
    {for_unsent_pushes,   ACTIVE_BACKLOG,                  CLIENT},
    {for_log_space,       ACTIVE_BACKLOG,                  CLIENT},
    {for_write_pacing,    ACTIVE_BACKLOG,                  CLIENT},
    {for_snapshot,        ACTIVE_BACKLOG,                  CLIENT | STOPPED},
    /* These rows check the client's login and permissions, and the command itself. */
    {for_begun,           ACTIVE_COMMAND,                  CLIENT},
    {for_cluster_users,   ACTIVE_COMMAND | ACTIVE_CLIENT | ACTIVE_STATE, CLIENT},
    {for_command,         ACTIVE_COMMAND,                  CLIENT},
    {for_sentinel_login,  ACTIVE_COMMAND,                  CLIENT},
    {for_user,            ACTIVE_CLIENT,                   CLIENT | FORWARDED},
    {for_listener,        ACTIVE_CLIENT,                   CLIENT | FORWARDED},
    {for_sentinel,        ACTIVE_COMMAND,                  CLIENT},
    /* The slots, in a cluster. */
    {for_entry_pause,     ACTIVE_PAUSE,                    CLIENT},
    {for_moves,           ACTIVE_MOVES,                    CLIENT | WOKEN},
    {for_slots,           ACTIVE_SLOTS,                    CLIENT},
    {for_script_reach,    ACTIVE_SLOTS,                    REQUEST},
    {for_pins,            ACTIVE_COMMAND | ACTIVE_PINS,    CLIENT | WOKEN},
    /* The state of the node. */
    {for_pause,           ACTIVE_PAUSE,                    CLIENT | WOKEN | FORWARDED},
    {for_busy_script,     ACTIVE_STATE,                    CLIENT},
    {for_loading,         ACTIVE_STATE,                    CLIENT},
    {for_lease,           ACTIVE_STATE,                    CLIENT | WOKEN},
    {for_state,           ACTIVE_COMMAND | ACTIVE_STATE,   CLIENT},
    {for_woken_write,     0,                               WOKEN},
    {for_held_keys,       ACTIVE_STATE,                    REQUEST | WOKEN},
    {for_script_state,    0,                               SCRIPT},
    {for_script_memory,   0,                               SCRIPT},
    {for_script_slots,    0,                               SCRIPT},
    {for_features,        ACTIVE_COMMAND | ACTIVE_FEATURES | ACTIVE_SLOTS, CLIENT | SCRIPT},
    /* These rows obtain the resources for running the command, such as stores and memory. */
    {for_route,           ACTIVE_ROUTE,                    BINDS | CLIENT},
    {for_queue,           ACTIVE_MULTI,                    BINDS | QUEUED},
    {for_plan,            ACTIVE_COMMAND,                  BINDS | REQUEST},
    {for_memory,          ACTIVE_COMMAND | ACTIVE_MEMORY,  BINDS | REQUEST},
    {for_stop,            ACTIVE_COMMAND | ACTIVE_ROUTE,   BINDS | REQUEST},
    {for_cold_values,     ACTIVE_COLD,                     BINDS | REQUEST},
    {for_keys_reads,      ACTIVE_COMMAND,                  BINDS | REQUEST | RETRIED},
    {for_write_token,     ACTIVE_COMMAND,                  BINDS | REQUEST},
    /* clang-format on */
};

#define ROWS (sizeof(ladder) / sizeof(ladder[0]))

/* Applies one row, unless an earlier one has decided. Returns the answer so far. */
__attribute__((always_inline)) static inline enum admission
step(size_t index, enum admission before, const struct applicant applicant,
     const struct applicant *shown, unsigned bits) {
    if (index >= ROWS) {
        return before;
    }
    const struct row *row = &ladder[index];
    const bool is_open = LIKELY(before == ADMISSION_GRANTED) ||
                         (before == ADMISSION_EXEMPT && (row->contexts & BINDS) != 0);
    if (!is_open || (row->contexts & applicant.context) == 0) {
        return before;
    }
    const unsigned asked = row->activity & bits;
    if ((applicant.context & (CLIENT | FORWARDED)) != 0 && (asked & applicant.command_bit) == 0 &&
        !admission_is_active(asked & ~(unsigned)ACTIVE_COMMAND, applicant.worker,
                             applicant.connection, applicant.request, applicant.route)) {
        return before;
    }
    const enum admission admission = row->check(shown);
    return LIKELY(admission == ADMISSION_GRANTED) ? before : admission;
}

/* Constant indexes let the compiler drop the rows of other contexts, and inline the rest into a
 * caller with `flatten`. An unrolled loop calls each row, which makes PING a third slower. */
#define STEPS_4(step, first) step(first) step((first) + 1) step((first) + 2) step((first) + 3)
#define STEPS_16(step, first)                                                                      \
    STEPS_4(step, first)                                                                           \
    STEPS_4(step, (first) + 4) STEPS_4(step, (first) + 8) STEPS_4(step, (first) + 12)
static_assert(ROWS <= 64, "climb() must reach every row");

/* Runs the checks of the applicant's context in order. For CLIENT and FORWARDED, only the activity
 * bits in `bits` count. The applicant is a copy, so the compiler can treat its context as fixed. */
__attribute__((always_inline)) static inline enum admission climb(struct applicant applicant,
                                                                  unsigned bits) {
    if ((applicant.context & (CLIENT | FORWARDED)) != 0 &&
        admission_is_active(bits & ACTIVE_COMMAND, applicant.worker, applicant.connection,
                            applicant.request, applicant.route)) {
        applicant.command_bit = ACTIVE_COMMAND;
    }
    const struct applicant shown = applicant;
    enum admission admission = ADMISSION_GRANTED;
#define STEP(index) admission = step((index), admission, applicant, &shown, bits);
    STEPS_16(STEP, 0)
    STEPS_16(STEP, 16)
    STEPS_16(STEP, 32)
    STEPS_16(STEP, 48)
#undef STEP
    return admission == ADMISSION_EXEMPT ? ADMISSION_GRANTED : admission;
}

/* Returns REQUEST or QUEUED. */
static inline enum context context_of(const struct connection *connection,
                                      const struct request *request) {
    return request->command != NULL && request_is_queued(connection, request) ? QUEUED : REQUEST;
}

/* Whether the connection's next request, or the queue before it, may have effects. A script always
 * may. */
static bool has_effects(const struct worker *worker, const struct connection *connection) {
    const struct command_entry *entry = connection_next_request(connection)->command;
    return entry != NULL &&
           ((needs_access(entry->command, entry->command->flags) & ACCESS_EFFECTS) != 0 ||
            (entry->command->session != NULL &&
             (transaction_needs(worker, connection).access & ACCESS_EFFECTS) != 0));
}

/* Climbs rows that can only hold the connection's next request. Returns whether one does. */
__attribute__((always_inline)) static inline bool is_held(enum context context,
                                                          struct worker *worker,
                                                          struct connection *connection,
                                                          const struct route *route) {
    return climb((struct applicant){.context = context,
                                    .has_effects =
                                        context != RETRIED && has_effects(worker, connection),
                                    .worker = worker,
                                    .connection = connection,
                                    .request = connection_next_request(connection),
                                    .route = route},
                 ACTIVE_BACKLOG) != ADMISSION_GRANTED;
}

__attribute__((flatten)) bool admission_holds_for_backlog(struct worker *worker,
                                                          struct connection *connection,
                                                          const struct route *route) {
    return is_held(context_of(connection, connection_next_request(connection)), worker, connection,
                   route);
}

bool admission_holds_in_stop(struct worker *worker, struct connection *connection) {
    return is_held(STOPPED, worker, connection, NULL);
}

bool admission_holds_retry(struct worker *worker, struct connection *connection) {
    return is_held(RETRIED, worker, connection, NULL);
}

__attribute__((flatten)) enum admission
admission_decide(struct worker *worker, struct connection *connection,
                 const struct request *request, const struct route *route, bool is_stopped) {
    return climb((struct applicant){.context = context_of(connection, request),
                                    .is_stopped = is_stopped,
                                    .worker = worker,
                                    .connection = connection,
                                    .request = request,
                                    .route = route},
                 ~(unsigned)ACTIVE_BACKLOG);
}

__attribute__((flatten)) enum admission
admission_decide_plain(struct worker *worker, struct connection *connection,
                       const struct request *request, const struct route *route, bool is_stopped) {
    return climb((struct applicant){.context = REQUEST,
                                    .is_stopped = is_stopped,
                                    .worker = worker,
                                    .connection = connection,
                                    .request = request,
                                    .route = route},
                 ACTIVE_IN_SHORTCUT);
}

/* The casts here and in admission_may_serve() are safe, because these contexts write nothing. */
__attribute__((flatten)) bool admission_lets_leave(const struct worker *worker,
                                                   const struct connection *connection,
                                                   const struct request *request) {
    const struct command_entry *entry = request->command;
    if (entry == NULL || !command_arity_fits(entry->command, request->args_count) ||
        UNLIKELY(connection->plan.has_overrides || startup_logins_are_provisional(worker->node))) {
        return false;
    }
    return connection_has_exec_answers(connection) ||
           climb((struct applicant){.context = FORWARDED,
                                    .worker = (struct worker *)(uintptr_t)worker,
                                    .connection = (struct connection *)(uintptr_t)connection,
                                    .request = request},
                 ~0U) == ADMISSION_GRANTED;
}

bool admission_may_serve(const struct worker *worker, uint32_t database,
                         const struct queued_command *command) {
    return climb((struct applicant){.context = WOKEN,
                                    .worker = (struct worker *)(uintptr_t)worker,
                                    .command = command,
                                    .database = database},
                 0) == ADMISSION_GRANTED;
}

__attribute__((flatten)) bool admission_for_script(struct worker *worker,
                                                   struct connection *connection,
                                                   const struct queued_command *command,
                                                   const struct script_admission *script) {
    return climb((struct applicant){.context = SCRIPT,
                                    .worker = worker,
                                    .connection = connection,
                                    .command = command,
                                    .script = script},
                 0) == ADMISSION_GRANTED;
}
