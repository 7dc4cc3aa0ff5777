#include "node/server/info/tally.h"

#include "base/compare.h"
#include "base/memory.h"
#include "core/store/eviction.h"
#include "core/store/hidden_slots.h"
#include "core/store/index_catalog.h"
#include "core/store/spread_keys.h"
#include "node/cluster/cluster.h"
#include "node/config/parts.h"
#include "node/server/info/memory_figures.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/slots/slot_load.h"

#include <stdlib.h>

/* Of one database, in all stores together. */
#define KEYS_SAMPLED_FOR_TTL 32
/* In a large database, so many of them come from one slot, because finding a slot is slow. */
#define KEYS_SAMPLED_PER_SLOT 4

static uint64_t larger(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

void tally_free(struct tally *tally) {
    for (size_t i = 0; i < tally->commands_count; i++) {
        if (tally->commands[i] != NULL) {
            memory_free(tally->commands[i]->durations_ns);
            memory_free(tally->commands[i]);
        }
    }
    memory_free(tally->commands);
    buffer_free(&tally->errors);
    buffer_free(&tally->databases);
    buffer_free(&tally->error_samples);
    size_t indexes_count = 0;
    const struct tally_index *indexes = tally_indexes(tally, &indexes_count);
    for (size_t i = 0; i < indexes_count; i++) {
        index_definition_release(indexes[i].definition);
    }
    buffer_free(&tally->indexes);
    forward_tally_free(&tally->forwarding);
    client_groups_free(&tally->clients);
    *tally = (struct tally){.commands = NULL};
}

/* ---- commands ---- */

uint64_t tally_command_duration_us(const struct command_statistics *statistics) {
    return statistics->timed_calls == 0
               ? 0
               : (uint64_t)((double)statistics->duration_us * (double)statistics->calls /
                            (double)statistics->timed_calls);
}

void tally_add_statistics(struct command_statistics *sum, const struct command_statistics *one) {
    sum->calls += one->calls;
    sum->duration_us += one->duration_us;
    sum->timed_calls += one->timed_calls;
    sum->rejected += one->rejected;
    sum->failed += one->failed;
    sum->waits += one->waits;
    sum->log_bytes += one->log_bytes;
    for (int cause = 0; cause < WAIT_CAUSES; cause++) {
        sum->wait_us[cause] += one->wait_us[cause];
    }
    if (one->durations_ns != NULL) {
        histogram_merge(sum->durations_ns, one->durations_ns);
    }
}

static void begin_commands(struct tally *tally, size_t count) {
    if (tally->commands == NULL && count != 0) {
        tally->commands = memory_alloc_zeroed(count * sizeof(struct command_statistics *));
        tally->commands_count = count;
    }
}

static void add_command(struct tally *tally, size_t number, const struct command_statistics *one) {
    if (one == NULL || one->calls + one->rejected + one->failed + one->waits == 0) {
        return;
    }
    if (tally->commands[number] == NULL) {
        tally->commands[number] = memory_alloc_zeroed(sizeof(*one));
        tally->commands[number]->durations_ns = memory_alloc_zeroed(sizeof(struct histogram));
    }
    tally_add_statistics(tally->commands[number], one);
}

static void add_waits(struct tally *tally, const struct wait_statistics waits[WAIT_CAUSES]) {
    for (int cause = 0; cause < WAIT_CAUSES; cause++) {
        if (waits[cause].durations_us.total != 0) {
            tally->waits[cause].total_us += waits[cause].total_us;
            histogram_merge(&tally->waits[cause].durations_us, &waits[cause].durations_us);
        }
    }
}

static void add_commands(struct tally *tally, const struct executor *executor) {
    begin_commands(tally, executor->statistics_count);
    for (size_t i = 0; i < executor->statistics_count; i++) {
        add_command(tally, i, &executor->statistics[i]);
    }
    add_waits(tally, executor->waits);
}

/* Adds the time that a worker's commands have taken. */
static void add_duration(struct tally *tally, const struct executor *executor) {
    for (size_t i = 0; i < executor->statistics_count; i++) {
        tally->sums.command_duration_us += tally_command_duration_us(&executor->statistics[i]);
    }
}

/* Adds a worker's errors, except rows that only hold a correction. */
static void add_errors(struct tally *tally, const struct executor *executor) {
    for (uint32_t i = 0; i < executor->errors_count; i++) {
        if (executor->errors[i].count != 0) {
            buffer_append(&tally->errors, &executor->errors[i], sizeof(executor->errors[i]));
        }
    }
}

/* ---- a worker and its store ---- */

/* Adds a store's counters. */
static void add_store(struct tally *tally, const struct store *store) {
    const struct store_statistics *statistics = &store->statistics;
    struct tally_sums *sums = &tally->sums;
    sums->expired_keys += statistics->expired_keys;
    sums->expired_fields += statistics->expired_fields;
    sums->evicted_keys += statistics->evicted_keys;
    sums->avoidable_misses += statistics->avoidable_misses;
    sums->eviction_history_bytes += eviction_history_bytes(store);
    if (store->compression != NULL) {
        const struct compressed_sums totals = compression_totals(store);
        sums->compressed.keys += totals.keys;
        sums->compressed.bytes += totals.bytes;
        sums->compressed.plain_bytes += totals.plain_bytes;
        sums->compression.compressions += store->compression->statistics.compressions;
        sums->compression.failures += store->compression->statistics.failures;
        sums->compression.decompressions += store->compression->statistics.decompressions;
        sums->dictionaries += store->compression->dictionaries.count;
    }
    sums->compaction.hits += statistics->compaction.hits;
    sums->compaction.misses += statistics->compaction.misses;
    sums->compaction.key_hits += statistics->compaction.key_hits;
    sums->compaction.key_misses += statistics->compaction.key_misses;
    sums->compaction.time_ms += statistics->compaction.time_ms;
    sums->indexes += store->slot_first == 0 ? store->catalog->count : 0;
    search_indexes_count(store, &sums->search);
    sums->lazyfreed += statistics->lazyfreed_objects;
    sums->lazyfree_pending += store->graveyard_count;
    sums->shaped_hashes += store->shapes.hashes;
    sums->shapes += store->shapes.count;
    sums->shapes_bytes += store->shapes.size_bytes;
    sums->expired_time_cap_reached += statistics->expired_time_cap_reached;
    sums->watched_keys += store->watches.watched_keys;
    sums->waited_keys += store->watches.queues;
    sums->waited_keys_removal += store->watches.removal_queues;
    if (statistics->expired_stale_percent > tally->expired_stale_percent) {
        tally->expired_stale_percent = statistics->expired_stale_percent;
    }
}

/* Adds a worker's counters. Worker 0 also contributes the node-wide ones. */
static void add_counters(struct tally *tally, const struct worker *worker) {
    const struct executor *executor = &worker->executor;
    struct tally_sums *sums = &tally->sums;
    sums->commands += executor->commands_processed;
    sums->changes += executor->changes;
    sums->error_replies += executor->error_replies;
    sums->hits += executor->environment.hits;
    sums->misses += executor->environment.misses;
    sums->read_bytes += worker->traffic.read_bytes + worker->work.read_bytes;
    sums->written_bytes += worker->traffic.written_bytes + worker->work.written_bytes;
    sums->reads += worker->traffic.reads;
    sums->writes += worker->traffic.writes;
    sums->writes_held += worker->pacing.writes_held;
    sums->ticks += worker->tick.count;
    sums->busy_us += worker->tick.busy_ns / 1000;
    sums->expire_us += worker->tick.expire_us;
    add_store(tally, worker_store(worker));
    if (worker->index == 0) {
        sums->link_read_bytes = atomic_load(&worker->node->counters.link_read_bytes);
        sums->link_written_bytes = atomic_load(&worker->node->counters.link_written_bytes);
        tally->lru_clock = worker_store(worker)->lru_clock;
        tally->samples = *worker->node->server->samples;
    }
}

static void add_connection(struct tally *tally, const struct connection *connection) {
    tally->sums.clients_bytes += connection_memory_bytes(connection);
    tally->sums.subscribers +=
        connection->face != FACE_TUNNEL && pubsub_subscriptions(connection) > 0;
    tally->sums.watching_clients += client_info_watched_keys(connection) > 0;
    tally->input_max = larger(tally->input_max, connection->input.capacity);
    tally->output_max = larger(tally->output_max, connection_output_bytes(connection));
}

/* Adds the remaining lifetimes of random keys to the row. The cache misses overlap. */
static void sample_ttls(struct tally_database *row, struct worker *worker, uint32_t samples) {
    const struct store *store = worker_store(worker);
    const uint32_t per_slot = row->keys > store->slot_count ? KEYS_SAMPLED_PER_SLOT : 1;
    const struct table *tables[KEYS_SAMPLED_FOR_TTL];
    const struct entry *entries[KEYS_SAMPLED_FOR_TTL];
    for (uint32_t i = 0; i < samples; i++) {
        uint16_t slot;
        tables[i] = i % per_slot != 0
                        ? tables[i - 1]
                        : store_random_table(store, row->number, &worker->random, &slot);
        __builtin_prefetch(tables[i]->root);
    }
    for (uint32_t i = 0; i < samples; i++) {
        entries[i] = table_random(tables[i], &worker->random);
        __builtin_prefetch(entries[i]);
    }
    for (uint32_t i = 0; i < samples; i++) {
        const int64_t expiry = entry_expiry(entries[i]);
        if (expiry > store->now_ms) {
            row->sampled_ttl_ms += expiry - store->now_ms;
            row->sampled_keys++;
        }
    }
}

/* Adds a row for the database, if the worker's store has keys of it. A move's copy of a whole
 * database gets no row. Returns the number of keys that it has sampled. parts: enum tally_part. */
static uint32_t add_database(struct tally *tally, struct worker *worker, uint32_t number,
                             unsigned parts) {
    const struct store *store = worker_store(worker);
    const bool hides = (parts & TALLY_VISIBLE) != 0;
    struct tally_database row = {.number = number,
                                 .keys = hides ? store_visible_keys(store, number)
                                               : store_keys(store, number)};
    if (row.keys == 0 || store_hides_whole(store, number)) {
        return 0;
    }
    row.volatile_keys = hides ? store_visible_volatile_keys(store, number)
                              : store->databases[number]->volatile_keys;
    row.expiring_hashes = store->databases[number]->expiring_hashes;
    const uint32_t stores = worker->node->worker_count;
    const uint32_t samples = row.volatile_keys == 0 ? 0 : (KEYS_SAMPLED_FOR_TTL - 1) / stores + 1;
    sample_ttls(&row, worker, samples);
    buffer_append(&tally->databases, &row, sizeof(row));
    return samples;
}

/* ---- under a stop ---- */

/* Brings the memory metrics up to date. Comes first, so that they exclude the tally's own
 * memory. */
static void measure_memory(struct server *server) {
    struct node *node = &server->node;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_publish_heap(node->workers[i]);
        if (locks_is_own_thread(node->workers[i])) {
            worker_publish_memory(node->workers[i]); /* Earlier commands of this tick count. */
        }
    }
    node_measure_memory_if_stale(node);
    figures_note_memory(server->samples, node_used_memory(node));
}

static void take_worker(struct tally *tally, struct worker *worker, unsigned parts) {
    add_counters(tally, worker);
    if ((parts & TALLY_COMMANDS) != 0) {
        add_commands(tally, &worker->executor);
    }
    if ((parts & TALLY_DURATION) != 0) {
        add_duration(tally, &worker->executor);
    }
    if ((parts & TALLY_ERRORS) != 0) {
        add_errors(tally, &worker->executor);
    }
    if ((parts & TALLY_FORWARDING) != 0) {
        forward_tally_add(&tally->forwarding, worker);
    }
    if ((parts & TALLY_CONNECTIONS) != 0) {
        LIST_FOR_EACH(link, &worker->connections) {
            add_connection(tally, LIST_ENTRY(link, struct connection, link));
        }
    }
    const uint32_t databases = worker->node->keyspace->database_count;
    for (uint32_t i = 0; (parts & TALLY_DATABASES) != 0 && i < databases; i++) {
        add_database(tally, worker, i, parts);
    }
    for (uint32_t i = 0; (parts & TALLY_MEMORY) != 0 && i < databases; i++) {
        tally->sums.keys += store_keys(worker_store(worker), i);
        tally->sums.table_bytes += memory_figures_tables(worker_store(worker), i);
    }
}

void tally_take(struct tally *tally, struct server *server, unsigned parts) {
    ASSERT(node_is_stopped(&server->node));
    struct node *node = &server->node;
    if ((parts & TALLY_MEMORY) != 0) {
        measure_memory(server);
        scripts_read_figures(node->workers[0], &tally->scripts);
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        take_worker(tally, node->workers[i], parts);
    }
    if ((parts & TALLY_TOPICS) != 0) {
        for (enum pubsub_kind kind = 0; kind < PUBSUB_KINDS; kind++) {
            tally->sums.topics[kind] = pubsub_topics(node, kind);
        }
    }
    if ((parts & TALLY_SCRIPTS) != 0) {
        tally->evicted_scripts = atomic_load(&node->scripts->store.evicted);
    }
    if ((parts & TALLY_TRACKING) != 0) {
        tally->tracking = trackers_figures(node);
    }
    tally_settle(tally);
}

/* ---- step by step ---- */

/* Rotates the worker's connections so that the one with this id comes first, if it is still open.
 * The housekeeping's sweep may have moved it to the end since the last step. The tally would then
 * miss the swept connections, and count others twice. */
static void resume_at(struct worker *worker, uint64_t id) {
    struct list *head = &worker->connections;
    if (list_is_empty(head) || LIST_ENTRY(head->next, struct connection, link)->id == id) {
        return;
    }
    for (struct list *link = head->previous; link != head; link = link->previous) {
        if (LIST_ENTRY(link, struct connection, link)->id == id) {
            list_remove(head);
            list_insert_before(link, head);
            return;
        }
    }
}

/* Moves each connection that it has counted to the end of the list, as the housekeeping's sweep
 * does. So the cursor needs no pointer to a connection that may close. True: some are left. */
static bool step_connections(struct tally *tally, struct worker *worker,
                             struct tally_cursor *cursor) {
    if (cursor->connections > 0 && cursor->connections < worker->connections_count) {
        resume_at(worker, cursor->next_id);
    }
    for (uint32_t i = 0; cursor->connections < worker->connections_count; i++) {
        if (i == TALLY_STEP_CONNECTIONS_MAX) {
            cursor->next_id = LIST_ENTRY(worker->connections.next, struct connection, link)->id;
            return true;
        }
        struct list *link = list_pop_front(&worker->connections);
        list_push_back(&worker->connections, link);
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (!connection->is_away) { /* Otherwise another worker is using its buffers. */
            add_connection(tally, connection);
            client_groups_measure(connection);
        }
        if (cursor->groups_clients) {
            client_groups_add_connection(&tally->clients, connection);
        }
        cursor->connections++;
    }
    cursor->connections = UINT32_MAX;
    return false;
}

/* Adds the next databases of the worker's store. Returns true if some are left. */
static bool step_databases(struct tally *tally, struct worker *worker,
                           struct tally_cursor *cursor) {
    const struct store *store = worker_store(worker);
    for (uint32_t work = 0; cursor->database < worker->node->keyspace->database_count; work++) {
        if (work >= TALLY_STEP_DATABASES_MAX) {
            return true;
        }
        tally->sums.keys += store_keys(store, cursor->database);
        tally->sums.table_bytes += memory_figures_tables(store, cursor->database);
        work += add_database(tally, worker, cursor->database, 0);
        cursor->database++;
    }
    return false;
}

/* True: some slots are left. */
static bool step_groups(struct tally *tally, struct worker *worker, struct tally_cursor *cursor) {
    const struct node *node = worker->node;
    struct store *store = worker_store(worker);
    for (uint32_t i = 0; node->cluster != NULL && cursor->grouped_slots < store->slot_count; i++) {
        if (i == TALLY_STEP_SLOTS_MAX) {
            return true;
        }
        const struct map *map = node->cluster->map;
        const uint16_t slot = (uint16_t)(store->slot_first + cursor->grouped_slots++);
        if (map->slots[slot].owner == map->nodes[node->cluster->myself].shard) {
            const struct slot_load load = slot_load_read(node, slot);
            struct tally_slots *group = &tally->groups[slot / TALLY_GROUP_SLOTS];
            group->keys += cluster_slot_keys(node->server, slot);
            group->bytes += store_spread_bytes(store, slot);
            group->operations += load.operations;
            group->cpu_us += load.cpu_us;
        }
    }
    return false;
}

static void add_index(void *context, uint32_t database, const struct search_index *index) {
    struct tally *tally = context;
    struct tally_index row = {.database = database,
                              .definition = index_definition_hold(search_index_definition(index))};
    search_index_count(index, &row.statistics);
    buffer_append(&tally->indexes, &row, sizeof(row));
}

bool tally_step(struct tally *tally, struct worker *worker, struct tally_cursor *cursor) {
    if (step_connections(tally, worker, cursor) || step_databases(tally, worker, cursor) ||
        step_groups(tally, worker, cursor)) {
        return true;
    }
    add_counters(tally, worker);
    add_duration(tally, &worker->executor);
    add_commands(tally, &worker->executor);
    add_errors(tally, &worker->executor);
    error_samples_append(worker, &tally->error_samples);
    search_indexes_visit(worker_store(worker), add_index, tally);
    forward_tally_add(&tally->forwarding, worker);
    for (enum pubsub_kind kind = 0; kind < PUBSUB_KINDS; kind++) {
        tally->sums.topics[kind] += pubsub_own_topics(worker, kind);
    }
    worker_publish_heap(worker);
    return false;
}

/* ---- several tallies ---- */

static void add_sums(struct tally_sums *sums, const struct tally_sums *other) {
    uint64_t own[sizeof(*sums) / sizeof(uint64_t)];
    uint64_t more[sizeof(*sums) / sizeof(uint64_t)];
    memcpy(own, sums, sizeof(own));
    memcpy(more, other, sizeof(more));
    for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++) {
        own[i] += more[i];
    }
    memcpy(sums, own, sizeof(own));
}

void tally_merge(struct tally *tally, const struct tally *other) {
    add_sums(&tally->sums, &other->sums);
    if (other->expired_stale_percent > tally->expired_stale_percent) {
        tally->expired_stale_percent = other->expired_stale_percent;
    }
    tally->input_max = larger(tally->input_max, other->input_max);
    tally->output_max = larger(tally->output_max, other->output_max);
    if (other->samples.last_us != 0) {
        tally->lru_clock = other->lru_clock;
        tally->samples = other->samples;
    }
    for (size_t i = 0; i < TALLY_GROUPS; i++) {
        tally->groups[i].keys += other->groups[i].keys;
        tally->groups[i].bytes += other->groups[i].bytes;
        tally->groups[i].operations += other->groups[i].operations;
        tally->groups[i].cpu_us += other->groups[i].cpu_us;
    }
    begin_commands(tally, other->commands_count);
    for (size_t i = 0; i < other->commands_count; i++) {
        add_command(tally, i, other->commands[i]);
    }
    add_waits(tally, other->waits);
    forward_tally_merge(&tally->forwarding, &other->forwarding);
    client_groups_merge(&tally->clients, &other->clients);
    buffer_append_span(&tally->errors, buffer_span(&other->errors));
    buffer_append_span(&tally->databases, buffer_span(&other->databases));
    buffer_append_span(&tally->error_samples, buffer_span(&other->error_samples));
    size_t indexes_count = 0;
    const struct tally_index *indexes = tally_indexes(other, &indexes_count);
    for (size_t i = 0; i < indexes_count; i++) {
        index_definition_hold(indexes[i].definition);
    }
    buffer_append_span(&tally->indexes, buffer_span(&other->indexes));
}

static int compare_errors(const void *a, const void *b) {
    return strcmp(((const struct error_statistics *)a)->code,
                  ((const struct error_statistics *)b)->code);
}

static void join_errors(void *row, const void *other) {
    ((struct error_statistics *)row)->count += ((const struct error_statistics *)other)->count;
}

static int compare_databases(const void *a, const void *b) {
    return (int)((const struct tally_database *)a)->number -
           (int)((const struct tally_database *)b)->number;
}

static void join_databases(void *row, const void *other) {
    struct tally_database *sum = row;
    const struct tally_database *one = other;
    sum->keys += one->keys;
    sum->volatile_keys += one->volatile_keys;
    sum->expiring_hashes += one->expiring_hashes;
    sum->sampled_ttl_ms += one->sampled_ttl_ms;
    sum->sampled_keys += one->sampled_keys;
}

/* Orders indexes by database and name. While the stores adopt a changed catalog, two definitions
 * can have one name. They stay apart, because their prefixes need different permissions. */
static int compare_indexes(const void *a, const void *b) {
    const struct tally_index *one = a;
    const struct tally_index *other = b;
    if (one->database != other->database) {
        return COMPARE(one->database, other->database);
    }
    if (one->definition == other->definition) {
        return 0;
    }
    const int order = span_compare(one->definition->name, other->definition->name);
    return order != 0 ? order : span_compare(one->definition->source, other->definition->source);
}

static void join_indexes(void *row, const void *other) {
    struct index_statistics *sum = &((struct tally_index *)row)->statistics;
    const struct tally_index *one = other;
    sum->documents += one->statistics.documents;
    sum->terms += one->statistics.terms;
    sum->records += one->statistics.records;
    sum->failures += one->statistics.failures;
    sum->bytes += one->statistics.bytes;
    sum->vector_bytes += one->statistics.vector_bytes;
    sum->keys_to_scan += one->statistics.keys_to_scan;
    sum->paused += one->statistics.paused;
    index_definition_release(one->definition);
}

static int compare_sample_kinds(const void *a, const void *b) {
    return COMPARE(((const struct error_sample *)a)->kind, ((const struct error_sample *)b)->kind);
}

static int compare_sample_ages(const void *a, const void *b) {
    return COMPARE(((const struct error_sample *)b)->last_ms,
                   ((const struct error_sample *)a)->last_ms);
}

/* Keeps the more recent sample, with the sum of the counts. */
static void join_samples(void *row, const void *other) {
    struct error_sample *kept = row;
    const struct error_sample *one = other;
    const uint64_t count = kept->count + one->count;
    if (one->last_ms > kept->last_ms) {
        *kept = *one;
    }
    kept->count = count;
}

/* Sorts the rows, and joins equal ones. */
static void settle_rows(struct buffer *rows, size_t row_bytes,
                        int (*compare)(const void *a, const void *b),
                        void (*join)(void *row, const void *other)) {
    if (rows->length == 0) {
        return;
    }
    qsort(rows->bytes, rows->length / row_bytes, row_bytes, compare);
    size_t last = 0;
    for (size_t at = row_bytes; at < rows->length; at += row_bytes) {
        if (compare(rows->bytes + last, rows->bytes + at) == 0) {
            join(rows->bytes + last, rows->bytes + at);
        } else {
            last += row_bytes;
            memmove(rows->bytes + last, rows->bytes + at, row_bytes);
        }
    }
    rows->length = last + row_bytes;
}

void tally_settle(struct tally *tally) {
    settle_rows(&tally->errors, sizeof(struct error_statistics), compare_errors, join_errors);
    settle_rows(&tally->databases, sizeof(struct tally_database), compare_databases,
                join_databases);
    settle_rows(&tally->indexes, sizeof(struct tally_index), compare_indexes, join_indexes);
    settle_rows(&tally->error_samples, sizeof(struct error_sample), compare_sample_kinds,
                join_samples);
    size_t samples_count = 0;
    struct error_sample *samples = tally_error_samples(tally, &samples_count);
    if (samples_count > 0) {
        qsort(samples, samples_count, sizeof(*samples), compare_sample_ages);
    }
    client_groups_settle(&tally->clients);
}
