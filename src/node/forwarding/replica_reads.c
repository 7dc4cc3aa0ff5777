#include "node/forwarding/replica_reads.h"

#include "core/cluster/map/read_choice.h"
#include "core/cluster/map/site_scope.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/overdue.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/session/transactions.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/trackers.h"
#include "node/worker/tracking/invalidation.h"

/* Whether cluster-replica-reads is `lease` on this node. */
static bool has_leases(const struct worker *worker) {
    const struct read_leases *leases = read_leases_of(worker->node);
    return leases != NULL && atomic_load(&leases->is_on);
}

/* Returns the mode of this node's flights to replicas. */
static unsigned mode_of(const struct worker *worker) {
    return TUNNEL_REPLICA | (has_leases(worker) ? TUNNEL_LEASED : 0U);
}

/* Whether this node's READONLY clients read from a standby site. */
static bool reads_locally(const struct worker *worker) {
    return site_scope_reads_locally(worker->node->cluster->map, worker->node->cluster->myself);
}

/* ---- on the replica ---- */

/* Whether a replica in its primary's site is recent enough, and is not about to lose slots. */
static bool is_current(const struct worker *worker) {
    const struct node *node = worker->node;
    const struct cluster *cluster = node->cluster;
    return cluster->keeps_all_slots && cluster->map->nodes[cluster->myself].is_in_sync &&
           !cluster->state.lacks_primary && !cluster->state.is_held_up &&
           !cluster->state.is_fenced && !node_has_flag(node, NODE_IS_CUT_OFF) &&
           worker->steady_ms - atomic_load(&node->counters.replica_current_ms) <=
               REPLICA_READS_LAG_MS_MAX;
}

bool replica_reads_may_serve(const struct worker *worker, unsigned mode) {
    const struct node *node = worker->node;
    const struct cluster *cluster = node->cluster;
    if ((mode & TUNNEL_REPLICA) == 0 || cluster->is_primary ||
        node_state(node)->busy_error != NULL || node_has_flag(node, NODE_IS_LOADING) ||
        node_has_flag(node, NODE_IS_INCOMPLETE) ||
        !(reads_locally(worker) ? cluster->state.has_site_copy : is_current(worker))) {
        return false;
    }
    /* Admission checks the lease only for named keys, but validating a read needs it, too. */
    return has_leases(worker) ? read_leases_is_held(cluster->read_leases)
                              : (mode & TUNNEL_LEASED) == 0;
}

/* ---- routing ---- */

bool replica_reads_suit(const struct connection *connection, const struct request *request) {
    const struct command_entry *entry = request->command;
    const struct command *row = entry->command;
    const unsigned excluded = COMMAND_WRITE | COMMAND_MAY_REPLICATE | COMMAND_BY_CURSOR;
    /* TOUCH, OBJECT and MEMORY concern the primary's copy. SORT_RO may read keys of any slot. */
    if (!replica_reads_are_wanted(connection) ||
        (row->flags & (COMMAND_READONLY | excluded)) != COMMAND_READONLY ||
        row->keys[0].flags == 0 || row->reads_any_key != NULL ||
        strcmp(entry->full_name, "touch") == 0 ||
        (entry->parent != NULL && (row->categories & CATEGORY_STREAM) == 0)) {
        return false;
    }
    const struct span *args = request_args(connection, request);
    if ((row->rules & RULE_RUNS_SCRIPT) != 0) {
        return !span_is(args[2], "0"); /* A read lease covers only requests with keys. */
    }
    for (uint32_t i = 1; (row->flags & COMMAND_BLOCKING) != 0 && i < request->args_count; i++) {
        if (span_is(args[i], "block")) {
            return false;
        }
    }
    return true;
}

/* Whether the client's state allows replica reads now. Watches, tracking and read quorums depend on
 * the primary, and a subscriber's tunnels carry events that a cut would lose. */
static bool client_allows(const struct worker *worker, const struct connection *connection) {
    const struct forwarder *forwarder = connection->forwarder;
    const struct transaction *transaction = connection->transaction;
    if (!(worker->node->options->standalone_replica_reads || reads_locally(worker)) ||
        connection_in_multi(connection) ||
        (transaction != NULL && transaction->watched_count + transaction->tunnels_count != 0) ||
        tracker_if_on(connection) != NULL || pubsub_subscriptions(connection) != 0 ||
        quorum_gate_choice(connection).readers > 1) {
        return false;
    }
    return forwarder == NULL || (!forwarder->attempt.needs_primary &&
                                 (has_leases(worker) || worker->steady_ms - forwarder->wrote_ms >
                                                            REPLICA_READS_AFTER_WRITE_MS));
}

/* For read_choice_decide(): whether the worker in `context` has no reason to avoid the replica. */
static bool is_usable(const void *context, uint16_t node) {
    const struct worker *worker = context;
    const struct forward_link *link = worker->forwarding->by_node[node];
    if (link != NULL && worker->steady_ms < link->avoided_until_ms) {
        return false;
    }
    if (node == worker->node->cluster->myself) {
        return replica_reads_may_serve(worker, mode_of(worker));
    }
    return link == NULL || link->state == LINK_DOWN ||
           (!forward_link_has_failed(link) && link->unanswered_ms < REPLICA_READS_STALL_MS);
}

struct read_route replica_reads_route(const struct connection *connection, uint16_t shard,
                                      bool is_suited) {
    const struct worker *worker = connection->home;
    struct forwarding *forwarding = worker->forwarding;
    const uint16_t primary = forwarding->map->shards[shard].primary;
    while (UNLIKELY(is_suited) && client_allows(worker, connection)) {
        const uint16_t node = read_choice_decide(&(struct read_choice){
            .map = forwarding->map,
            .entry_node = worker->node->cluster->myself,
            .shard = shard,
            .has_leases = has_leases(worker),
            .client_id = connection->id,
            .request_number = connection->commands,
            .is_usable = is_usable,
            .context = worker,
        });
        if (node == primary) {
            break;
        }
        struct forward_link *link = forward_link_to(forwarding, node);
        if (!forward_link_has_failed(link)) {
            return (struct read_route){.link = link, .mode = mode_of(worker)};
        }
        /* No request waits while a failed link is dialled again. */
        link->avoided_until_ms = worker->steady_ms + REPLICA_READS_REFUSED_MS;
    }
    return (struct read_route){.link = forward_link_to(forwarding, primary)};
}

/* Whether a reply might have to wait for this node's disk. */
static bool awaits_disk(const struct node *node) {
    const struct node_state *state = node_state(node);
    return state->log != NULL && state->log_gates &&
           oplog_safe_position(state->log) < oplog_end_position(state->log);
}

/* Only a tunnel can fall back. So a read takes one if it could still fail because of a lease, the
 * disk, or MASTERDOWN. */
bool replica_reads_run_here(const struct worker *worker, const struct connection *connection,
                            const struct request *request, const struct destination *destination) {
    const struct cluster *cluster = worker->node->cluster;
    return destination->kind == DESTINATION_SHARD &&
           destination->shard == cluster->map->nodes[cluster->myself].shard &&
           request->command->is_plain && !has_leases(worker) && !cluster->state.lacks_primaries &&
           worker->node->options->replica_serve_stale_data && !awaits_disk(worker->node) &&
           replica_reads_may_serve(worker, TUNNEL_REPLICA) &&
           replica_reads_suit(connection, request) && client_allows(worker, connection);
}

/* ---- falling back ---- */

/* Leaves the replica out for `rest_ms`, and makes the next try go to the primary. A standby site
 * first tries its other replicas, because the primary is distant or unreachable. */
static void fall_back(struct inlet *inlet, int64_t rest_ms) {
    struct connection *connection = inlet->connection;
    struct attempt *attempt = &connection->forwarder->attempt;
    const int64_t until_ms = connection->home->steady_ms + rest_ms;
    if (until_ms > inlet->to->avoided_until_ms) {
        inlet->to->avoided_until_ms = until_ms;
    }
    connection->home->forwarding->figures.fallbacks++;
    attempt->needs_primary = rest_ms == 0 || !reads_locally(connection->home);
    attempt->skips_pause = true;
    connection->is_diverted = true;
}

void replica_reads_take_loss(struct inlet *inlet) {
    const struct forward_link *link = inlet->to;
    const int64_t quiet_ms = inlet->connection->home->steady_ms - link->heard_ms;
    const bool responds =
        link->twin != NULL || (link->state == LINK_UP && quiet_ms < REPLICA_READS_STALL_MS / 2);
    fall_back(inlet, responds ? REPLICA_READS_REFUSED_MS : REPLICA_READS_LOST_MS);
}

/* Errors that the primary might not return. Some concern only one request, and not the node. */
static const struct {
    const char *prefix;
    int64_t rest_ms;
} replica_errors[] = {
    {"MOVED ", REPLICA_READS_REFUSED_MS},
    {"LOADING ", REPLICA_READS_REFUSED_MS},
    {"MASTERDOWN ", REPLICA_READS_REFUSED_MS},
    {"MISCONF ", REPLICA_READS_LOST_MS},
    {"BUSY ", REPLICA_READS_REFUSED_MS},
    {"TRYAGAIN ", 0},
    {"PINNED ", 0},
    {"NOPERM ", 0},
    {"OOM ", 0},
    {TRANSACTION_REFUSED, 0},
    {"ERR Function not found", 0},
    {"ERR Can not execute the command on a stale replica", 0},
};

enum flight_refusal replica_reads_take_reply(struct inlet *inlet, const struct reply *reply,
                                             enum flight_refusal refusal) {
    if (inlet->flight.refusal != FLIGHT_NOT_REFUSED) {
        return refusal;
    }
    if (refusal == FLIGHT_NOT_HERE || refusal == FLIGHT_UNFIT) {
        fall_back(inlet, refusal == FLIGHT_UNFIT ? REPLICA_READS_REFUSED_MS : 0);
        return FLIGHT_NOT_HERE;
    }
    if (reply->buffer.bytes[0] == '-') {
        const struct span text = span_of(reply->buffer.bytes + 1, reply->buffer.length - 1);
        for (size_t i = 0; i < sizeof(replica_errors) / sizeof(replica_errors[0]); i++) {
            if (span_starts_with(text, span_of_string(replica_errors[i].prefix))) {
                fall_back(inlet, replica_errors[i].rest_ms);
                return FLIGHT_NOT_HERE;
            }
        }
    }
    return refusal;
}

/* Whether an unanswered request of the flight is a script. Operations send none to replicas. */
static bool awaits_script(const struct inlet *inlet) {
    const struct connection *connection = inlet->connection;
    const struct request *requests = &connection->requests->items[connection->requests->next];
    for (uint32_t i = 0; connection->remote.operation == NULL && i < inlet->flight.requests; i++) {
        if ((requests[i].command->command->rules & RULE_RUNS_SCRIPT) != 0) {
            return true;
        }
    }
    return false;
}

/* A long script looks like a stall, and repeating it would block the primary. So a script waits for
 * the failure detector. */
void replica_reads_check_stall(struct inlet *inlet, int64_t now_ms) {
    if (inlet->quiet_since_ms == 0 || inlet->tunnel.is_paused) {
        inlet->quiet_since_ms = now_ms;
    } else if (now_ms - inlet->quiet_since_ms >= REPLICA_READS_STALL_MS &&
               !(inlet->to->was_up && awaits_script(inlet))) {
        overdue_cut(inlet);
    }
}
