#include "node/transactions/optimistic_reads.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/execute/request_walk.h"
#include "core/store/hash/expiring_value.h"
#include "core/transactions/read_set.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/replica_reads.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/deadlines.h"

/* Validation fails if a store has more changes than this per slot during one round trip. */
#define JOURNAL_ENTRIES_PER_SLOT 2

/* What a read adds to the statistics when it is accepted. */
struct read_counts {
    uint32_t command; /* its number */
    uint32_t hits;
    uint32_t misses;
    uint8_t error_bytes; /* of its text in optimistic_reads.errors; 0: it succeeded */
    bool is_call;
};

struct optimistic_reads {
    struct read_set set;
    struct buffer errors; /* the beginning of each error reply */
    uint64_t map_version;
    int64_t wait_until_ms; /* monotonic; 0 until validation first waits */
    struct {
        uint64_t hits;
        uint64_t misses;
        uint64_t commands;
        size_t reply_bytes;
        bool is_set;
    } before; /* the current read was dispatched */
    uint32_t announced_count;
    uint32_t answered_count;
    uint32_t valid_count;
    struct read_counts counts[];
};

/* ---- reading ---- */

/* Returns when the entry, which may be NULL, changes without a write. A hash that still stores an
 * expired field gets a time in the past, because its next expiry is not known. */
static int64_t expiry_of(const struct entry *entry, int64_t now_ms) {
    const int64_t key_ms =
        entry != NULL && entry_has(entry, ENTRY_FLAG_EXPIRY) ? entry_expiry(entry) : INT64_MAX;
    if (entry == NULL || key_ms <= now_ms) {
        return INT64_MAX;
    }
    const int64_t field_ms =
        entry_is_expiring_hash(entry) ? expiring_value_earliest(entry) : ENTRY_NO_EXPIRY;
    return field_ms != ENTRY_NO_EXPIRY && field_ms < key_ms ? field_ms : key_ms;
}

/* Adds a key to the read set. `known_hash` is its store_hash(), or NULL. */
static void add_key(const struct worker *worker, const struct connection *connection,
                    struct span key, uint16_t slot, const uint64_t *known_hash) {
    struct optimistic_reads *reads = connection->outlet->reads;
    const uint32_t database = connection->database;
    struct store *store = keyspace_store(worker->node->keyspace, slot);
    const uint64_t hash = known_hash != NULL ? *known_hash : store_hash(store, key);
    ASSERT_IN_TESTS(worker_has_slot(worker, slot));
    if (UNLIKELY(store->journal == NULL)) {
        store->journal = change_journal_new(store->slot_count * JOURNAL_ENTRIES_PER_SLOT);
    }
    const struct table_cell *cell = store->expiry_earliest_ms == STORE_NO_EARLIEST
                                        ? NULL
                                        : store_find(store, database, slot, hash, key);
    read_set_add(
        &reads->set, store->journal,
        (struct read_key){
            .key = change_journal_key(database, hash),
            .expiry_ms = expiry_of(cell == NULL ? NULL : table_cell_element(*cell), worker->now_ms),
            .read = reads->answered_count,
            .slot = cluster_owning_slot(worker->node->cluster, database, slot)});
}

/* Adds all keys of the request to the read set. Returns false, and adds none, without memory. */
static bool add_keys(const struct worker *worker, const struct connection *connection,
                     const struct request *request) {
    const struct queued_command command = request_command(connection, request);
    if (LIKELY(request_has_one_key(request))) {
        add_key(worker, connection, command.args[request->first_key], request->first_slot,
                &request->first_hash);
        return true;
    }
    struct key_walk keys;
    for (key_walk_begin(&keys, &command); key_walk_next(&keys);) {
        add_key(worker, connection, keys.key, keys.slot, NULL);
    }
    return !keys.is_unknown;
}

/* Takes the latest dispatch out of the statistics. `text` is its reply. Returns whether the command
 * ran, and then fills in `counts`. */
static bool defer_counts(struct executor *executor, struct optimistic_reads *reads,
                         struct span text, struct read_counts *counts) {
    struct command_statistics *statistics = &executor->statistics[counts->command];
    const bool has_run = executor->commands_processed != reads->before.commands;
    if (UNLIKELY(text.bytes[0] == '-')) {
        const size_t length = text.length - strlen("-\r\n");
        counts->error_bytes = length < EXECUTOR_ERROR_CODE_BYTES_MAX
                                  ? (uint8_t)length
                                  : EXECUTOR_ERROR_CODE_BYTES_MAX;
        buffer_append(&reads->errors, text.bytes + 1, counts->error_bytes);
        executor_uncount_error(executor, span_of(text.bytes + 1, length));
        statistics->failed -= has_run;
        statistics->rejected -= !has_run;
        executor_correct_error(executor, span_of(text.bytes + 1, length), 1);
        statistics->corrections.failed += has_run;
        statistics->corrections.rejected += !has_run;
    }
    statistics->calls -= has_run;
    statistics->corrections.calls += has_run;
    executor->corrections.commands += has_run;
    counts->hits = (uint32_t)(executor->environment.hits - reads->before.hits);
    counts->misses = (uint32_t)(executor->environment.misses - reads->before.misses);
    executor->commands_processed = reads->before.commands;
    executor->environment.hits = reads->before.hits;
    executor->environment.misses = reads->before.misses;
    return has_run;
}

void optimistic_read_begin(struct worker *worker, struct connection *connection) {
    struct optimistic_reads *reads = connection->outlet->reads;
    reads->before.hits = worker->executor.environment.hits;
    reads->before.misses = worker->executor.environment.misses;
    reads->before.commands = worker->executor.commands_processed;
    reads->before.reply_bytes = reply_bytes(&connection->reply);
    reads->before.is_set = true;
}

/* Returns the largest reply that a stretch accepts. A larger read is forwarded on its own, so that
 * the entry node can discard it (collecting.h). This node's limit stands for the entry node's. */
static size_t reply_bytes_max(const struct node *node, const struct request *request) {
    return (request->command->command->rules & RULES_LONG_REPLY) != 0 &&
                   node->store_options->maxmemory != 0
               ? WORK_BUDGET_FREE_BYTES
               : OPTIMISTIC_REPLY_BYTES_MAX;
}

void optimistic_read_end(struct worker *worker, struct connection *connection,
                         struct reply_mark mark) {
    struct optimistic_reads *reads = connection->outlet->reads;
    struct reply *reply = &connection->reply;
    if (connection->outlet->is_refusing) {
        return;
    }
    const struct request *request = &connection->requests->items[connection->requests->next];
    bool is_usable = reads->before.is_set && request->command != NULL &&
                     reads->answered_count < reads->announced_count &&
                     reply->buffer.length > mark.at;
    reads->before.is_set = false;
    if (LIKELY(is_usable)) {
        struct read_counts *counts = &reads->counts[reads->answered_count];
        const struct span text =
            span_of(reply->buffer.bytes + mark.at, reply->buffer.length - mark.at);
        counts->command = request->command->number;
        is_usable = defer_counts(&worker->executor, reads, text, counts);
    }
    if (LIKELY(is_usable && !reply->is_cut &&
               reply_bytes(reply) - reads->before.reply_bytes <=
                   reply_bytes_max(worker->node, request) &&
               add_keys(worker, connection, request))) {
        reads->answered_count++;
    } else {
        reply_rewind(reply, mark);
        outlet_refuse(connection, is_usable ? FLIGHT_OVER_BUDGET : FLIGHT_NOT_HERE);
    }
}

/* ---- words ---- */

/* Begins a stretch with one read for each flag. */
static void begin(struct connection *connection, struct span flags) {
    optimistic_reads_finish(connection);
    struct optimistic_reads *reads =
        memory_alloc_zeroed(sizeof(*reads) + flags.length * sizeof(reads->counts[0]));
    reads->map_version = connection->home->node->cluster->map_version;
    reads->announced_count = (uint32_t)flags.length;
    for (size_t i = 0; i < flags.length; i++) {
        reads->counts[i].is_call = flags.bytes[i] != 0;
    }
    connection->outlet->reads = reads;
    connection->outlet->is_refusing |= !outlet_has_user(connection);
    connection->flags |= CONNECTION_OPTIMISTIC;
}

/* Whether no other node can have accepted a write to the slot. */
static bool serves(const void *context, uint16_t slot) {
    const struct cluster *cluster = context;
    return slot_set_has(cluster->is_primary ? &cluster->plain : &cluster->staying, slot) &&
           !(cluster_holds_slots(cluster) && cluster->holds.levels[slot] == SLOT_HOLD_ALL);
}

/* Returns how many of the first `count` reads are valid, or READ_SET_WAITS. After a topology change
 * none is, because a slot or the primary role may have left and returned. Replica reads
 * without a lease promise no order, so they are always valid. */
static uint32_t count_valid(const struct worker *worker, const struct outlet *outlet,
                            uint32_t count) {
    const struct node *node = worker->node;
    struct optimistic_reads *reads = outlet->reads;
    if ((outlet->mode & (TUNNEL_REPLICA | TUNNEL_LEASED)) == TUNNEL_REPLICA) {
        return count;
    }
    if (!(forwarding_is_fit(worker) || replica_reads_may_serve(worker, outlet->mode)) ||
        reads->map_version != node->cluster->map_version) {
        return 0;
    }
    return read_set_validate(
        &reads->set, &(struct read_validation){
                         .reads_count = count,
                         .now_ms = clock_wall_ms(),
                         .pins = node->keyspace->pins,
                         .may_wait = node_state(node)->busy_error == NULL &&
                                     (reads->wait_until_ms == 0 ||
                                      clock_monotonic_us() / US_PER_MS < reads->wait_until_ms),
                         .serves = serves,
                         .context = node->cluster});
}

/* Answers `validate`, or holds the connection until a slot is unlocked. */
static enum remote_outcome validate(struct connection *connection, uint32_t count) {
    struct worker *worker = connection->home;
    struct optimistic_reads *reads = connection->outlet->reads;
    const uint32_t valid_count = count_valid(worker, connection->outlet, count);
    connection->flags &= ~(unsigned)CONNECTION_OPTIMISTIC;
    if (valid_count == READ_SET_WAITS) {
        if (reads->wait_until_ms == 0) {
            reads->wait_until_ms = clock_monotonic_us() / US_PER_MS + OPTIMISTIC_WAIT_MS;
        }
        deadlines_add(worker, deadline_us_in(PIN_WAITS_LOOK_MS));
        parking_park(worker, connection, HOLD_VALIDATION);
        return REMOTE_TAKEN;
    }
    const struct reply_mark mark = reply_mark_here(&connection->reply);
    reads->valid_count = valid_count;
    if (valid_count > 0 && worker->node->cluster->is_primary) {
        connection->flags |= CONNECTION_SERVED; /* The reply needs the lease. */
    }
    reply_integer(&connection->reply, valid_count);
    dispatch_end_reply(worker, connection, mark);
    return REMOTE_DONE;
}

void optimistic_reads_finish(struct connection *connection) {
    struct optimistic_reads *reads = connection->outlet->reads;
    struct executor *executor = &connection->home->executor;
    if (reads == NULL) {
        return;
    }
    size_t error_at = 0;
    for (uint32_t i = 0; i < reads->valid_count; i++) {
        const struct read_counts *counts = &reads->counts[i];
        executor->environment.hits += counts->hits;
        executor->environment.misses += counts->misses;
        executor->commands_processed += counts->is_call;
        executor->statistics[counts->command].calls += counts->is_call;
        /* For the cluster, the entry node counts the call: node/worker/request/client_counts.h. */
        executor->corrections.commands -= counts->is_call;
        executor->statistics[counts->command].corrections.calls -= counts->is_call;
        if (UNLIKELY(counts->error_bytes != 0) && counts->is_call) {
            executor->statistics[counts->command].failed++;
            executor->statistics[counts->command].corrections.failed--;
            const struct span error = span_of(reads->errors.bytes + error_at, counts->error_bytes);
            executor_count_error(executor, error);
            executor_correct_error(executor, error, -1);
        }
        error_at += counts->error_bytes;
    }
    read_set_free(&reads->set);
    buffer_free(&reads->errors);
    memory_free(reads);
    connection->outlet->reads = NULL;
    connection->flags &= ~(unsigned)CONNECTION_OPTIMISTIC;
}

bool optimistic_reads_take_word(struct connection *connection, const struct request *request,
                                enum remote_outcome *outcome) {
    const struct span *args = request_args(connection, request);
    struct optimistic_reads *reads = connection->outlet->reads;
    uint64_t number = 0;
    *outcome = REMOTE_DONE;
    if (request->args_count != 3) {
        return false;
    }
    if (span_is(args[1], TUNNEL_OPTIMISTIC) && args[2].length <= UINT16_MAX) {
        begin(connection, args[2]);
        return true;
    }
    if (reads == NULL || !number_parse_unsigned(args[2], &number)) {
        return false;
    }
    /* A reply barrier may have replaced a refusal with an error, which looks like an answer. */
    const uint32_t count =
        number < reads->answered_count ? (uint32_t)number : reads->answered_count;
    if (span_is(args[1], TUNNEL_VALIDATE)) {
        *outcome = validate(connection, count);
        return true;
    }
    if (!span_is(args[1], TUNNEL_ACCEPT)) {
        return false;
    }
    reads->valid_count = count;
    optimistic_reads_finish(connection);
    connection_take_deferred(connection); /* There is no reply that pushes could follow. */
    return true;
}
