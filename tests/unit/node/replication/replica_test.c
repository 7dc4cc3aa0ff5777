/* What a node is while it copies another one, with workers that a test ticks by hand and a log in
 * memory. Nobody else runs, so all workers stand still. */
#include "node/replication/following/replica.h"

#include "base/io/memory_disk.h"
#include "base/io/mutex_ranks.h"
#include "core/commands/effect_codec.h"
#include "core/store/value.h"
#include "node/config/parts.h"
#include "node/moves/moves.h"
#include "node/replication/feeding/changed_slots.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_parts.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/progress.h"
#include "tests/unit/node/worker/workers.h"

#define WORKERS 2

struct bench {
    struct server server;
    struct worker_options options;
    struct store_options store_options;
    struct replication replication;
    struct replica replica;
    struct disk disk;
};

static struct bench *bench_new(void) {
    struct bench *bench = memory_alloc_zeroed(sizeof(*bench));
    struct node *node = &bench->server.node;
    workers_begin(node, &bench->options, &bench->store_options, WORKERS);
    memory_disk_open(&bench->disk);
    struct history none = {0};
    struct oplog_plan plan = {
        .disk = &bench->disk,
        .history = history_fork(&none),
        .segment_bytes = 1024 * 1024,
        .progress = progress_of_log,
        .context = node,
        .is_stepwise = true,
    };
    int error = 0;
    node_state_writable(node)->log = oplog_open(&plan, &error);
    ck_assert_ptr_nonnull(node_state(node)->log);
    replication_init(&bench->replication);
    bench->server.replication = &bench->replication;
    bench->server.replica = &bench->replica;
    replica_init(&bench->replica, &bench->server);
    replica_follow(&bench->replica, "127.0.0.1", 1);
    return bench;
}

static void bench_free(struct bench *bench) {
    struct node *node = &bench->server.node;
    struct oplog *log = node_state(node)->log;
    replica_destroy(&bench->replica);
    applying_free(node_state(node)->applying);
    node_state_writable(node)->log = NULL;
    ck_assert_int_eq(oplog_close(log), 0);
    workers_end(node, &bench->options, &bench->store_options);
    replication_destroy(&bench->replication);
    memory_disk_close(&bench->disk);
    memory_free(bench);
}

/* The primary sets the key to this number. Like the replicator, this holds the replica's mutex. */
static void receive(struct bench *bench, const char *key, int64_t number) {
    struct buffer content = BUFFER_EMPTY;
    struct effect_record record = {
        .effect = {.kind = EFFECT_INTEGER_PUT, .number = number, .expiry_ms = ENTRY_NO_EXPIRY},
        .key = span_of_string(key),
        .slot = slot_of_key(span_of_string(key)),
    };
    effect_write(&content, &record);
    struct message_frame frame = {
        .position = oplog_end_position(node_state(&bench->server.node)->log),
        .length = content.length,
        .part = buffer_span(&content),
    };
    struct buffer report = BUFFER_EMPTY;
    mutex_lock(&bench->replica.mutex);
    ck_assert_msg(replica_target.frame(&bench->replica, &frame, &report), "%.*s",
                  (int)report.length, report.bytes);
    mutex_unlock(&bench->replica.mutex);
    buffer_free(&report);
    buffer_free(&content);
}

/* -1: it is not there. */
static int64_t number_of(const struct bench *bench, const char *name) {
    struct span key = span_of_string(name);
    uint16_t slot = slot_of_key(key);
    struct store *store = keyspace_store(bench->server.node.keyspace, slot);
    const struct table_cell *cell = store_find(store, 0, slot, store_hash(store, key), key);
    int64_t number = -1;
    if (cell != NULL) {
        char scratch[NUMBER_TEXT_BYTES_MAX];
        number_parse(value_string(table_cell_element(*cell), scratch), &number);
    }
    return number;
}

/* Else it would answer with old values, and change them. */
START_TEST(a_promoted_node_has_applied_all_of_its_log) {
    struct bench *bench = bench_new();
    receive(bench, "one", 1);
    receive(bench, "two", 2);
    receive(bench, "one", 3);
    ck_assert_int_eq(number_of(bench, "one"), -1); /* No worker has had a tick. */
    replica_promote(&bench->replica, false);
    ck_assert_int_eq(number_of(bench, "one"), 3);
    ck_assert_int_eq(number_of(bench, "two"), 2);
    ck_assert(!node_state(&bench->server.node)->is_replica);
    bench_free(bench);
}
END_TEST

/* Else a replica of this one would lack them. */
START_TEST(changes_that_wait_to_be_applied_count_for_a_replica_of_a_replica) {
    struct bench *bench = bench_new();
    struct node *node = &bench->server.node;
    struct slot_set slots = {{0}};
    receive(bench, "one", 1);
    uint64_t since = oplog_end_position(node_state(node)->log);
    receive(bench, "two", 2);
    applying_flush(node_state(node)->applying);
    ck_assert(changed_slots_add(node, since, &slots));
    ck_assert_uint_eq(slot_set_count(&slots), 1);
    ck_assert(slot_set_has(&slots, slot_of_key(span_of_string("two"))));
    node_state_writable(node)->all_changed = since + 1;
    ck_assert(!changed_slots_add(node, since, &slots));
    bench_free(bench);
}
END_TEST

/* What came as images is in memory alone until then. */
START_TEST(a_copied_node_reports_nothing_written_before_its_snapshot) {
    struct bench *bench = bench_new();
    struct node *node = &bench->server.node;
    receive(bench, "one", 1);
    while (oplog_step_write(node_state(node)->log)) {
    }
    node_state_writable(node)->log_gates = true;
    struct follower_progress progress;
    bench->replica.copy.needs_base = true;
    mutex_lock(&bench->replica.mutex);
    replica_progress(&bench->replica, 0, &progress);
    mutex_unlock(&bench->replica.mutex);
    ck_assert_uint_eq(progress.written, 0);
    ck_assert_uint_eq(progress.synced, 0);
    bench->replica.copy.needs_base = false;
    mutex_lock(&bench->replica.mutex);
    replica_progress(&bench->replica, 0, &progress);
    mutex_unlock(&bench->replica.mutex);
    ck_assert_uint_eq(progress.written, oplog_end_position(node_state(node)->log));
    bench_free(bench);
}
END_TEST

START_TEST(a_node_that_lacks_data_is_not_whole) {
    struct bench *bench = bench_new();
    ck_assert(replica_is_whole(&bench->replica));
    replica_lacks(&bench->replica);
    ck_assert(!replica_is_whole(&bench->replica));
    ck_assert_uint_eq(replica_signs(&bench->replica) & (unsigned)REPLICA_WHOLE, 0);
    ck_assert_int_eq(replica_offset(&bench->replica), -1);
    bench_free(bench);
}
END_TEST

/* Images of a history that ended are imaged again, at earlier positions perhaps. */
START_TEST(a_replica_waits_only_for_images_that_it_still_has) {
    struct bench *bench = bench_new();
    struct replica *replica = &bench->replica;
    struct buffer report = BUFFER_EMPTY;
    replica->slots->positions[5] = 1000;
    ck_assert(replica_target.complete(replica, &report));
    ck_assert(!replica_is_whole(replica));
    replica->slots->positions[5] = 0;
    ck_assert(replica_target.complete(replica, &report));
    ck_assert(replica_is_whole(replica));
    bench_free(bench);
}
END_TEST

/* Its images would be of two moments. */
START_TEST(a_snapshot_under_way_is_given_up_when_slots_are_copied_anew) {
    static struct replicator replicator; /* Its inbox wants its own place in memory. */
    struct bench *bench = bench_new();
    struct saving *saving = memory_alloc_zeroed(sizeof(*saving));
    mutex_init(&saving->mutex, MUTEX_SAVING);
    atomic_store(&bench->server.saving, saving);
    replicator.server = &bench->server;
    replicator.loop = loop_new();
    inbox_init(&replicator.inbox, replicator.loop, &replicator);
    replicator.moves = moves_new(&replicator);
    replicator.replica_links = replica_links_new(&replicator);
    bench->server.replicator = &replicator;
    struct slot_set slots = {{0}};
    slot_set_add(&slots, 5);
    replica_target.await(&bench->replica, &slots);
    ck_assert(saving_gives_up(saving));
    ck_assert(!replica_is_whole(&bench->replica));
    replica_links_free(replicator.replica_links);
    moves_free(replicator.moves);
    loop_free(replicator.loop);
    bench->server.replicator = NULL;
    mutex_destroy(&saving->mutex);
    memory_free(saving);
    bench_free(bench);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_promoted_node_has_applied_all_of_its_log,
        changes_that_wait_to_be_applied_count_for_a_replica_of_a_replica,
        a_copied_node_reports_nothing_written_before_its_snapshot,
        a_node_that_lacks_data_is_not_whole,
        a_replica_waits_only_for_images_that_it_still_has,
        a_snapshot_under_way_is_given_up_when_slots_are_copied_anew,
    };
    return unit_run(unit_suite("replica", tests, UNIT_COUNT(tests)));
}
