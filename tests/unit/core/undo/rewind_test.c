/* Rewinds of random histories, also with a power loss at each disk call. */
#include "core/undo/rewind.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/oplog/recovery.h"
#include "core/replication/applier.h"
#include "node/snapshot/log_cut.h"
#include "tests/simulation/random_commands.h"
#include "tests/unit/core/undo/written_node.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <sys/uio.h>

#define SEGMENT_BYTES 20000
#define SEEDS 24

struct fixture {
    struct written_node *node;
    struct random random;
    struct applier *appliers[WRITTEN_WORKERS];
    struct message_plan primary;
    struct rewind_plan plan;
    struct slot_set touched;
    uint64_t digest_at_fork;
    bool has_flushes;
};

static void target_await(void *context, const struct slot_set *slots) {
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        applier_await(((struct applier **)context)[i], slots);
    }
}

static bool target_image(void *context, struct span chunk, struct buffer *report) {
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        ck_assert(applier_image(((struct applier **)context)[i], chunk, report));
    }
    return true;
}

static bool target_slot(void *context, const struct message_slot *slot, struct buffer *report) {
    (void)report;
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        applier_slot(((struct applier **)context)[i], slot->slot, slot->position);
    }
    return true;
}

static bool target_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    struct applier **appliers = context;
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        ASSERT(applier_frame(appliers[i], frame->position, frame->part, report));
    }
    return true;
}

/* Covers keys, transaction records and the number of function libraries. */
static uint64_t digest_of(const struct fixture *fixture) {
    const struct keyspace *keyspace = fixture->node->dataset->node.keyspace;
    uint64_t digest = dataset_digest(fixture->node->dataset) + keyspace->stores[0]->libraries.count;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct record *record = records_first_in(keyspace_store(keyspace, slot), slot);
        digest = digest * 31 + (record == NULL ? 0 : checksum_bytes(record->value));
    }
    return digest;
}

/* Writes a transaction record, or sometimes a function library. */
static void write_without_key(struct fixture *fixture) {
    const uint64_t number = random_below(&fixture->random, 1000);
    struct effect_record record = {
        .effect = {.kind = EFFECT_RECORD_PUT,
                   .field = SPAN_LITERAL("d1"),
                   .value = span_of((const char *)&number, sizeof(number)),
                   .expiry_ms = ENTRY_NO_EXPIRY},
        .slot = (uint16_t)(number % 4 * 5000)};
    if (number < 100) {
        record.effect.kind = number < 60 ? EFFECT_LIBRARY_PUT : EFFECT_LIBRARY_DELETE;
        record.slot = EFFECT_NODE_SLOT;
    }
    ASSERT(effect_replay(fixture->node->dataset->node.keyspace, &record) == EFFECT_REPLAY_DONE);
    effect_write(&fixture->node->batch.bytes, &record);
}

/* Writes random record batches, and advances the snapshot that is in progress. */
static void write_randomly(struct fixture *fixture, uint64_t count) {
    struct written_node *node = fixture->node;
    for (uint32_t i = 0; i < count; i++) {
        struct dataset_command command = {0};
        random_command_make(&command, &fixture->random, node->now_ms);
        const struct span name = command.args[0];
        if (fixture->has_flushes ||
            !(span_is(name, "flushall") || span_is(name, "flushdb") || span_is(name, "swapdb"))) {
            written_node_run(node, &command);
        }
        dataset_command_clear(&command);
        if (i % 8 == 0) {
            write_without_key(fixture);
        }
        written_node_end_frame(node);
        written_node_set_time(node, node->now_ms + 10);
        if (node->writer != NULL) {
            written_node_step_snapshot(node, i % WRITTEN_WORKERS);
        }
    }
}

static void save_during_writes(struct fixture *fixture, uint64_t count) {
    written_node_begin_snapshot(fixture->node);
    write_randomly(fixture, count);
    written_node_end_snapshot(fixture->node);
}

static bool note_touched(void *context, const struct oplog_frame *frame) {
    struct span content = frame->content;
    struct effect_record record;
    while (effect_read(&content, &record) == EFFECT_READ_DONE) {
        if (record.slot == EFFECT_NODE_SLOT) {
            slot_set_fill(context);
        } else {
            slot_set_add(context, record.slot);
        }
    }
    return true;
}

/* Reads the WAL as startup does, and notes the slots that it touches. */
static void recover_from(struct fixture *fixture, uint64_t position) {
    const struct oplog_recovery_plan plan = {.disk = &fixture->node->log,
                                             .from = position,
                                             .history = &fixture->primary.history,
                                             .apply = note_touched,
                                             .context = &fixture->touched};
    struct oplog_recovery recovery;
    ck_assert_int_eq(oplog_recover(&plan, &recovery), OPLOG_DONE);
    ck_assert(!recovery.is_behind);
    oplog_recovery_free(&recovery);
}

/* Makes a diverged node with a closed WAL. The seed's lowest two bits select snapshots before and
 * after the fork. */
static struct fixture *fixture_new(uint64_t seed, uint64_t writes) {
    struct fixture *fixture = memory_alloc_zeroed(sizeof(*fixture));
    struct written_node *node = fixture->node = written_node_new(seed, SEGMENT_BYTES);
    random_seed(&fixture->random, seed);
    fixture->has_flushes = seed % 3 == 1;
    write_randomly(fixture, writes);
    if ((seed & 1) != 0) {
        save_during_writes(fixture, writes / 4);
    }
    write_randomly(fixture, writes / 4);
    fixture->digest_at_fork = digest_of(fixture);
    fixture->primary.mode = PLAN_CUT;
    fixture->primary.position = written_node_end_frame(node);
    fixture->primary.history = oplog_origin(node->oplog).history;
    lineage_add(&fixture->primary.lineage, &fixture->primary.history, 0);
    fixture->has_flushes = seed % 5 == 0;
    write_randomly(fixture, 20);
    if ((seed & 2) != 0) {
        save_during_writes(fixture, 5);
    }
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        fixture->appliers[i] = applier_new(node->dataset->node.keyspace->stores[i]);
    }
    fixture->plan = (struct rewind_plan){.files = written_node_files(node),
                                         .primary = &fixture->primary,
                                         .temporary_name = "temp-rewind",
                                         .target = {.context = fixture->appliers,
                                                    .await = target_await,
                                                    .image = target_image,
                                                    .slot = target_slot,
                                                    .frame = target_frame},
                                         .report = &node->report};
    oplog_close(node->oplog);
    node->oplog = NULL;
    recover_from(fixture, fixture->primary.position);
    return fixture;
}

static void fixture_free(struct fixture *fixture) {
    for (int i = 0; i < WRITTEN_WORKERS; i++) {
        applier_free(fixture->appliers[i]);
    }
    written_node_free(fixture->node);
    memory_free(fixture);
}

static bool change_files(struct fixture *fixture) {
    const struct log_cut_plan plan = {.primary = &fixture->primary,
                                      .home = &fixture->node->home,
                                      .snapshot = WRITTEN_SNAPSHOT,
                                      .log = &fixture->node->log};
    struct log_cut cut;
    return rewind_restore_base(&fixture->plan) && log_cut(&plan, &cut) == 0;
}

static void expect_rewind(struct fixture *fixture) {
    ck_assert_msg(change_files(fixture) && rewind_replay(&fixture->plan, &fixture->touched), "%s",
                  written_node_report(fixture->node));
    ck_assert_uint_eq(digest_of(fixture), fixture->digest_at_fork);
}

/* Where the snapshot that startup would load ends; 0 if there is none. */
static uint64_t snapshot_end(const struct fixture *fixture) {
    struct snapshot_header header;
    struct snapshot_end end;
    return snapshot_reader_peek(&fixture->node->home, WRITTEN_SNAPSHOT, &header, &end) > 0 ? end.end
                                                                                           : 0;
}

START_TEST(a_rewind_restores_the_data_at_the_fork) {
    unsigned partial = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct fixture *fixture = fixture_new(seed, 300);
        expect_rewind(fixture);
        partial += slot_set_count(&fixture->touched) < SLOTS;
        fixture_free(fixture);
    }
    ck_assert_uint_gt(partial, 0);
}
END_TEST

START_TEST(a_power_loss_at_any_step_leaves_a_snapshot_with_its_wal) {
    bool is_done = false;
    for (uint64_t calls = 0; !is_done; calls++) {
        struct fixture *fixture = fixture_new(3, 20);
        struct written_node *node = fixture->node;
        simulated_disk_fail(node->simulated, calls, UINT32_MAX, EIO);
        is_done = change_files(fixture);
        disk_close(&node->log);
        simulated_disk_heal(node->simulated);
        simulated_disk_lose_power(node->simulated);
        ck_assert_int_eq(disk_open_inside(&node->log, &node->home, "log"), 0);
        node->home.remove(node->home.context, fixture->plan.temporary_name);
        ck_assert_uint_gt(snapshot_end(fixture), 0);
        recover_from(fixture, snapshot_end(fixture));
        expect_rewind(fixture);
        fixture_free(fixture);
    }
}
END_TEST

/* Overwrites the start of a snapshot's first chunk. */
static void corrupt_snapshot(const struct disk *disk, const char *name) {
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    char garbage[] = "garbage";
    disk->write(file, &(struct iovec){.iov_base = garbage, .iov_len = sizeof(garbage)}, 1,
                SNAPSHOT_HEADER_BYTES + SNAPSHOT_CHUNK_HEADER_BYTES);
    disk->close(file);
}

START_TEST(a_corrupt_snapshot_leaves_the_data_in_memory) {
    struct fixture *fixture = fixture_new(1, 20);
    const uint64_t digest = digest_of(fixture);
    ck_assert(change_files(fixture));
    corrupt_snapshot(&fixture->node->home, WRITTEN_SNAPSHOT);
    slot_set_fill(&fixture->touched);
    ck_assert(!rewind_replay(&fixture->plan, &fixture->touched));
    ck_assert_uint_eq(digest_of(fixture), digest);
    fixture_free(fixture);
}
END_TEST

START_TEST(a_corrupt_snapshot_is_not_restored) {
    struct fixture *fixture = fixture_new(3, 20);
    struct bases bases;
    struct disk kept;
    ck_assert_int_eq(disk_open_inside(&kept, &fixture->node->home, BASES_FOLDER), 0);
    ck_assert(bases_list(&fixture->plan.files, &bases, fixture->plan.report));
    corrupt_snapshot(&kept, bases.list[1].name);
    disk_close(&kept);
    bases_free(&bases);
    expect_rewind(fixture);
    ck_assert_uint_eq(snapshot_end(fixture), 0);
    fixture_free(fixture);
}
END_TEST

static bool has_memory_for_all_slots(void *context, bool is_partial) {
    (void)context;
    return !is_partial;
}

static bool has_no_memory(void *context, bool is_partial) {
    (void)context;
    (void)is_partial;
    return false;
}

START_TEST(a_lack_of_memory_extends_a_rewind_to_all_slots_and_then_ends_it) {
    for (uint64_t seed = 2; seed <= 3; seed++) {
        struct fixture *fixture = fixture_new(seed, 300);
        expect_rewind(fixture);
        ck_assert_uint_lt(slot_set_count(&fixture->touched), SLOTS);
        fixture->plan.has_memory = has_memory_for_all_slots;
        fixture->plan.memory_check_bytes = 200;
        expect_rewind(fixture);
        ck_assert_uint_eq(slot_set_count(&fixture->touched), SLOTS);
        fixture->plan.has_memory = has_no_memory;
        ck_assert(!rewind_replay(&fixture->plan, &fixture->touched));
        ck_assert_ptr_nonnull(strstr(written_node_report(fixture->node), "available memory"));
        fixture_free(fixture);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_rewind_restores_the_data_at_the_fork,
        a_power_loss_at_any_step_leaves_a_snapshot_with_its_wal,
        a_corrupt_snapshot_leaves_the_data_in_memory,
        a_corrupt_snapshot_is_not_restored,
        a_lack_of_memory_extends_a_rewind_to_all_slots_and_then_ends_it,
    };
    return unit_run(unit_suite("rewind", tests, UNIT_COUNT(tests)));
}
