#include "node/worker/connection/overflow.h"

#include "base/compare.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_input.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/connection/transit.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/shortage.h"

/* Replaces OVERFLOW_STALL_MS while clients stall one after another. Each of them would otherwise
 * delay the next large reply that long (large_replies.h). */
#define REPEATED_STALL_MS 500
/* The first reactions begin at this fraction of the allowance. */
#define URGENT_PART 4
/* The pushes of a burst may exceed the limit by this multiple of the allowance. */
#define BURST_ALLOWANCES 2
/* A round of disconnections during a burst covers this fraction of the receivers' memory. */
#define BURST_ROUND_PART 4
/* Each period, the peak in worker.overflow.settled_bytes falls by this fraction. */
#define SETTLED_DECAY_PART 8
/* While each worker's clients have less, their growth needs no measurement of its own. */
#define LARGE_BUFFERS_BYTES ((size_t)1024 * 1024)
/* Of a held client. The parser moves all buffered input once for each large value in it. */
#define INPUT_BYTES_MAX ((uint64_t)8 * 1024 * 1024)

/* Returns maxmemory, or the size of the data if that is larger. */
static uint64_t limit_of(const struct node *node) {
    const uint64_t maxmemory = (uint64_t)node->store_options->maxmemory;
    const uint64_t data_bytes = node_heap_bytes(node);
    return data_bytes > maxmemory ? data_bytes : maxmemory;
}

uint64_t overflow_allowance(const struct node *node) {
    return node->store_options->maxmemory == 0
               ? UINT64_MAX
               : limit_of(node) / OVERFLOW_ALLOWANCE_PART + OVERFLOW_ALLOWANCE_BYTES;
}

/* Deleted keys cause pushes at once, but their pages stay resident for a while. */
uint64_t overflow_burst_bytes_max(const struct node *node) {
    if (node->store_options->maxmemory == 0) {
        return UINT64_MAX;
    }
    uint64_t used_bytes = node_heap_bytes(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const uint64_t settled_bytes = atomic_load(&node->workers[i]->overflow.settled_bytes);
        used_bytes = settled_bytes > used_bytes ? settled_bytes : used_bytes;
    }
    const uint64_t allowance = overflow_allowance(node);
    const uint64_t end_bytes = limit_of(node) + BURST_ALLOWANCES * allowance;
    return used_bytes + allowance < end_bytes ? end_bytes - used_bytes : allowance;
}

/* Returns the counted memory, plus the replies that compression keeps from being counted. */
static uint64_t used_bytes_of(const struct node *node) {
    return node_counted_memory(node) +
           (transit_covers_clients(node) ? atomic_load(&node->counters.memory_transit_bytes) : 0);
}

/* Returns how far `used_bytes` exceeds the limit and this part of the allowance, or 0. */
static uint64_t excess_over(const struct node *node, uint64_t used_bytes, uint64_t part) {
    const uint64_t limit = limit_of(node);
    const uint64_t bytes = overflow_allowance(node) / part;
    return used_bytes > limit && used_bytes - limit > bytes ? used_bytes - limit - bytes : 0;
}

uint64_t overflow_urgent_bytes(const struct node *node) {
    return excess_over(node, node_counted_memory(node), URGENT_PART);
}

/* Returns how far the overflow exceeds the allowance, or unsent replies the work budget; or 0. */
static uint64_t excess_of(const struct node *node) {
    const uint64_t counted_excess = excess_over(node, used_bytes_of(node), 1);
    const uint64_t unsent_excess = work_budget_unsent_excess(node);
    return LARGER(counted_excess, unsent_excess);
}

bool overflow_may_exceed_allowance(const struct worker *worker) {
    const struct node *node = worker->node;
    const int64_t growth = node_unmeasured_bytes(node) +
                           memory_thread_bytes(&worker->usage.thread) -
                           atomic_load(&worker->usage.thread_bytes);
    return excess_over(node, used_bytes_of(node) + (growth > 0 ? (uint64_t)growth : 0), 1) > 0 ||
           work_budget_unsent_excess(node) > 0;
}

bool overflow_applies_to(const struct connection *connection) {
    return (connection->flags & CONNECTION_NO_EVICT) == 0 && connection->face != FACE_TUNNEL &&
           (connection->remote.transit.bound == 0 || connection->replies.has_long ||
            transit_covers_clients(connection->home->node));
}

/* Whether the rules apply to a connection of this worker now. */
static bool is_subject(const struct connection *connection) {
    return !connection->is_away && overflow_applies_to(connection);
}

/* Whether the client, for which the server waits, has neither read nor sent for too long. */
static bool has_stalled(const struct connection *connection) {
    const struct worker *home = connection->home;
    const int64_t idle_ms = home->steady_ms - connection->last_active_ms;
    if (connection->watch.is_writable) {
        return idle_ms >= OVERFLOW_STALL_MS;
    }
    const bool is_repeated =
        home->steady_ms - atomic_load(&home->node->counters.last_stall_ms) < OVERFLOW_STALL_MS;
    const int64_t limit_ms = is_repeated ? REPEATED_STALL_MS : OVERFLOW_STALL_MS;
    return idle_ms >= limit_ms && !network_has_sent_within(connection->transport.fd, limit_ms);
}

/* ---- holding ---- */

bool overflow_take_input(struct worker *worker, struct connection *connection) {
    const uint64_t half = overflow_allowance(worker->node) / 2;
    const uint64_t bytes_max = half < INPUT_BYTES_MAX ? half : INPUT_BYTES_MAX;
    const bool is_paced = work_budget_paces(connection);
    const bool is_full = connection->input.length >= bytes_max || connection->input.large != NULL;
    if (!is_full && (connection->input.length < OVERFLOW_CLIENT_BYTES_MIN ||
                     worker->overflow.sender_id == connection->id ||
                     (!is_paced && excess_of(worker->node) < half))) {
        if (connection_buffer_input(connection, bytes_max, false)) {
            connection_resume_reading(connection);
        }
        if (is_paced) {
            transit_declare_input(connection); /* The work budget must not cause evictions. */
        }
        return false;
    }
    if (connection->watch.is_reading) {
        return false; /* A held connection stops watching its socket when input arrives. */
    }
    /* The client waits for the server, so it has not stalled. */
    connection->last_active_ms = worker->steady_ms;
    if (worker->overflow.sender_id == 0 && !transport_peer_has_left(&connection->transport)) {
        worker->overflow.sender_id = connection->id;
    }
    return is_full && worker->overflow.sender_id == connection->id;
}

/* Whether the client has so much to read that its pipeline must wait. */
static bool is_behind(const struct connection *connection) {
    return work_budget_paces(connection) ||
           (connection_output_bytes(connection) >= OVERFLOW_CLIENT_BYTES_MIN &&
            excess_of(connection->home->node) > 0);
}

/* Ends the sender's turn once it has read its replies, has stalled, or has left. */
static void review_sender(struct worker *worker) {
    LIST_FOR_EACH(link, &worker->connections) {
        const struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (connection->id == worker->overflow.sender_id &&
            (connection->is_away ||
             (connection_output_bytes(connection) >= WORK_BUDGET_FREE_BYTES &&
              !has_stalled(connection)))) {
            return;
        }
    }
    worker->overflow.sender_id = 0;
}

/* The output of a gather, and output that forwarding holds, leaves only after the next request. */
bool overflow_holds(struct worker *worker, struct connection *connection) {
    if (connection->home != worker || connection->is_away || connection->gather.store_count != 0 ||
        connection->remote.holds_output) {
        return false;
    }
    if (!overflow_applies_to(connection)) {
        /* Hold a tunnel without buffering its input, because the link is always read. */
        return connection->face == FACE_TUNNEL && work_budget_paces(connection);
    }
    if (!is_behind(connection)) {
        worker->overflow.sender_id =
            worker->overflow.sender_id == connection->id ? 0 : worker->overflow.sender_id;
        return false;
    }
    return !overflow_take_input(worker, connection);
}

bool overflow_hurries(const struct connection *connection) {
    return connection->home->overflow.is_on && connection->watch.is_writable &&
           client_gets_pushes(connection) &&
           connection_output_bytes(connection) >= CONNECTION_OUTPUT_CHECK_BYTES;
}

bool overflow_awaits_writes(const struct worker *worker) {
    LIST_FOR_EACH(link, &worker->writable) {
        const struct connection *receiver = LIST_ENTRY(link, struct connection, write_link);
        if (!receiver->is_away && !receiver->closes && receiver->output.passed_bytes > 0 &&
            overflow_hurries(receiver)) {
            return true;
        }
    }
    return false;
}

/* Each receiver either catches up or fills its socket, so the wait is short. */
bool overflow_holds_writes(struct worker *worker, const struct connection *connection) {
    if (connection->face == FACE_TUNNEL || connection->gather.store_count != 0 ||
        !overflow_awaits_writes(worker)) {
        return false;
    }
    deadlines_add(worker, deadline_us_in(OVERFLOW_RETRY_MS));
    return true;
}

/* ---- disconnecting ---- */

/* Why a client may be disconnected. */
enum fault {
    FAULT_NONE,
    FAULT_STALLED, /* the server has waited for it for OVERFLOW_STALL_MS */
    FAULT_BEHIND,  /* its socket is full, and no hold can stop its pushes */
    FAULT_SENDING, /* it is in the middle of a large request or transaction */
};

/* Judges a connection that takes `bytes` of memory. */
static enum fault fault_of(const struct connection *connection, size_t bytes,
                           enum removal_means means) {
    const enum connection_state state = connection_state(connection);
    const bool is_large = bytes >= OVERFLOW_CLIENT_BYTES_MIN;
    const bool is_sending =
        (connection->input.large != NULL || connection->input.length > connection->input.parsed ||
         connection_in_multi(connection)) &&
        (state == CONNECTION_IDLE || state == CONNECTION_READABLE) &&
        connection_output_bytes(connection) < OVERFLOW_CLIENT_BYTES_MIN;
    const bool is_awaited =
        !connection->watch.is_writable || (is_sending && state == CONNECTION_IDLE);
    if (is_large && is_awaited && has_stalled(connection)) {
        return FAULT_STALLED;
    }
    if (!connection->watch.is_writable && client_gets_pushes(connection)) {
        return FAULT_BEHIND;
    }
    /* Compression and tiered storage will make room for the request. */
    return is_large && is_sending && means == REMOVAL_IMPOSSIBLE ? FAULT_SENDING : FAULT_NONE;
}

/* Whether another worker receives a request of more than `bytes`. The lower index wins a tie. */
static bool is_surpassed(const struct worker *worker, size_t bytes) {
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        const size_t other = atomic_load(&worker->node->workers[i]->overflow.spared_bytes);
        if (i < worker->index ? other >= bytes : i > worker->index && other > bytes) {
            return true;
        }
    }
    return false;
}

/* Offers the worker's connections that have a fault, and returns their memory. Leaves out the
 * node's largest request, so that a single one can have any size. With `only_readers`, offers only
 * connections that have unsent long replies. */
static uint64_t find_suspects(struct worker *worker, enum removal_means means, bool only_readers,
                              struct victims *suspects) {
    uint64_t sum = 0;
    struct victim spared = {.connection = NULL};
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (!is_subject(connection) || (only_readers && !connection->replies.has_long)) {
            continue;
        }
        const size_t bytes = connection_memory_bytes(connection);
        const enum fault fault = fault_of(connection, bytes, means);
        struct victim suspect = {connection, bytes, .has_stalled = fault == FAULT_STALLED};
        if (fault == FAULT_SENDING && bytes > spared.bytes) {
            const struct victim smaller = spared;
            spared = suspect;
            suspect = smaller;
        }
        if (fault != FAULT_NONE && suspect.connection != NULL) {
            victims_offer(suspects, &suspect);
            sum += suspect.bytes;
        }
    }
    if (spared.connection != NULL && is_surpassed(worker, spared.bytes)) {
        victims_offer(suspects, &spared);
        sum += spared.bytes;
        spared.bytes = 0;
    }
    atomic_store(&worker->overflow.spared_bytes, spared.bytes);
    return sum;
}

/* Disconnects clients that take `bytes` together. The overflow may have another cause, such as one
 * large reply, so clients that have not stalled keep the worker's share of half the allowance. */
static void disconnect(struct worker *worker, enum removal_means means, bool only_readers,
                       uint64_t bytes) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    const uint64_t kept_bytes = overflow_allowance(worker->node) / 2 / worker->node->worker_count;
    struct victims suspects = {.count = 0};
    const uint64_t sum = find_suspects(worker, means, only_readers, &suspects);
    uint64_t freed_bytes = 0;
    for (uint32_t i = 0; i < suspects.count && freed_bytes < bytes; i++) {
        const struct victim *suspect = &suspects.items[i];
        if (suspect->has_stalled) {
            atomic_store(&worker->node->counters.last_stall_ms, worker->steady_ms);
        }
        if (suspect->has_stalled || sum - freed_bytes > kept_bytes) {
            victim_evict(suspect);
            freed_bytes += suspect->bytes;
        }
    }
}

/* Renews worker.overflow.settled_bytes, and lets it decay if a period has passed. */
static void note_settled(struct worker *worker, bool decays) {
    const uint64_t counted_bytes = node_counted_memory(worker->node);
    const uint64_t burst_bytes = shared_pushes_bytes(worker);
    const uint64_t bytes = counted_bytes > burst_bytes ? counted_bytes - burst_bytes : 0;
    uint64_t peak_bytes = atomic_load(&worker->overflow.settled_bytes);
    peak_bytes -= decays ? peak_bytes / SETTLED_DECAY_PART : 0;
    atomic_store(&worker->overflow.settled_bytes, bytes > peak_bytes ? bytes : peak_bytes);
}

/* Renews worker.overflow.has_large_buffers. */
static void note_buffers(struct worker *worker) {
    size_t bytes = 0;
    for (const struct list *link = worker->connections.next;
         link != &worker->connections && bytes < LARGE_BUFFERS_BYTES; link = link->next) {
        const struct connection *connection = LIST_ENTRY(link, struct connection, link);
        bytes += connection->is_away ? 0 : connection_memory_bytes(connection);
    }
    atomic_store(&worker->overflow.has_large_buffers, bytes >= LARGE_BUFFERS_BYTES);
}

/* Whether client buffers can explain a worker's allocations, which are mostly log records
 * otherwise. Any worker's clients can: a write may replace a value that their replies refer to. */
static bool has_large_buffers(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->workers[i]->overflow.has_large_buffers)) {
            return true;
        }
    }
    return false;
}

/* Returns what can end an excess. No key is evicted or refused for replies that are not counted. */
static enum removal_means means_against_excess(const struct worker *worker) {
    const struct node *node = worker->node;
    return excess_over(node, node_counted_memory(node), 1) > 0 ? shortage_means_of(worker)
                                                               : REMOVAL_BY_SHRINKING;
}

/* Measuring here also starts eviction and compaction, which would otherwise learn of the growth
 * only at the end of the period. */
void overflow_review(struct worker *worker, bool has_grown) {
    struct node *node = worker->node;
    if (worker->overflow.sender_id != 0) {
        review_sender(worker);
    }
    if (node->store_options->maxmemory == 0) {
        worker->overflow.is_on = false;
        atomic_store(&worker->overflow.spared_bytes, 0);
        return;
    }
    note_settled(worker, !has_grown);
    if (has_grown || atomic_load(&worker->overflow.has_large_buffers)) {
        note_buffers(worker);
    }
    if ((has_grown && has_large_buffers(node)) || excess_of(node) > 0) {
        node_refresh_memory(node);
        if (node_is_over_memory(node)) {
            worker_ask_chores(worker);
        }
    }
    const uint64_t used_bytes = used_bytes_of(node);
    const uint64_t counted_excess = excess_over(node, used_bytes, 1);
    const uint64_t unsent_excess = work_budget_unsent_excess(node);
    worker->overflow.is_on =
        work_budget_is_filling(node) || excess_over(node, used_bytes, URGENT_PART) > 0;
    const enum removal_means means =
        counted_excess > 0 ? means_against_excess(worker) : REMOVAL_BY_EVICTING;
    const bool only_readers = means == REMOVAL_BY_EVICTING;
    const uint64_t bytes = LARGER(only_readers ? 0 : counted_excess, unsent_excess);
    if (bytes > 0) {
        disconnect(worker, means, only_readers, bytes);
    } else {
        atomic_store(&worker->overflow.spared_bytes, 0);
    }
}

/* ---- bursts of pushes ---- */

/* Disconnects slow clients if the worker's growth since the last step of client eviction, which has
 * not been measured yet, exceeds the allowance. */
static void disconnect_slow(struct worker *worker) {
    const struct node *node = worker->node;
    const int64_t growth = memory_thread_bytes(&worker->usage.thread) -
                           (worker->client_eviction.due_bytes - worker->client_eviction.step_bytes);
    if (growth <= worker->client_eviction.step_bytes) {
        return;
    }
    const enum removal_means means = shortage_means_of(worker);
    const uint64_t bytes = node_counted_memory(node) + (uint64_t)growth;
    const uint64_t bytes_max =
        limit_of(node) + overflow_allowance(node) * (means == REMOVAL_BY_EVICTING ? 2 : 1);
    if (bytes > bytes_max) {
        /* In a cache, any remainder would evict keys, whose events can refill the buffers. */
        disconnect(worker, means, false,
                   bytes - (means == REMOVAL_BY_EVICTING ? limit_of(node) : bytes_max));
    }
}

/* Whether the client may be disconnected for a burst of pushes: it receives them, and has much
 * unsent output. Only the connection's own worker may call this. */
static bool is_receiver(const struct connection *connection) {
    return is_subject(connection) && shared_pushes_has_run(connection) &&
           connection_output_bytes(connection) + reply_bytes(&connection->deferred) >=
               CONNECTION_OUTPUT_CHECK_BYTES;
}

/* Whether the current bursts exceed their limit. */
static bool burst_is_too_large(const struct worker *worker) {
    return shared_pushes_bytes(worker) > overflow_burst_bytes_max(worker->node);
}

/* Disconnects some of the worker's largest receivers. Returns false if it has no large one. */
static bool disconnect_receivers(struct worker *worker) {
    struct victims receivers = {.count = 0};
    uint64_t sum = 0;
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (is_receiver(connection)) {
            const size_t bytes = connection_memory_bytes(connection);
            victims_offer(&receivers, &(struct victim){connection, .bytes = bytes});
            sum += bytes;
        }
    }
    uint64_t freed_bytes = 0;
    for (uint32_t i = 0; i < receivers.count && freed_bytes <= sum / BURST_ROUND_PART; i++) {
        victim_evict(&receivers.items[i]);
        freed_bytes += receivers.items[i].bytes;
    }
    return receivers.count > 0;
}

/* Shared pushes are freed only with their last receiver, so each round is measured again. */
void overflow_check_pushes(struct worker *worker) {
    if (worker->node->store_options->maxmemory == 0) {
        return;
    }
    disconnect_slow(worker);
    if (burst_is_too_large(worker)) {
        do {
            shared_pushes_sweep(worker);
        } while (burst_is_too_large(worker) && disconnect_receivers(worker));
    }
}
