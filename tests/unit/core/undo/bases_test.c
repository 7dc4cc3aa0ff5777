/* Which snapshots the log goes on from, and the folder in which earlier ones are kept. */
#include "core/undo/bases.h"

#include "core/oplog/oplog.h"
#include "core/oplog/recovery.h"
#include "core/oplog/segments.h"
#include "core/snapshot/snapshot_writer.h"
#include "node/snapshot/undo_folder.h"
#include "tests/simulation/disk.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <sys/uio.h>

#define NAME "dump.snapshot"
#define FRAME_BYTES UINT64_C(100)

static const struct history first = {.epoch = 1, .id = "first"};
static const struct history second = {.epoch = 2, .id = "second"};

/* Each frame has a segment of its own. */
struct node {
    struct simulated_disk *disk;
    struct disk home;
    struct disk folder;
    struct oplog *log;
    struct past_files files;
};

static void no_progress(void *context) {
    (void)context;
}

static void log_open(struct node *node, struct oplog_plan plan) {
    plan.disk = &node->folder;
    plan.segment_bytes = FRAME_BYTES;
    plan.progress = no_progress;
    plan.is_stepwise = true;
    int error = 0;
    node->log = oplog_open(&plan, &error);
    ck_assert_ptr_nonnull(node->log);
}

static void log_close(struct node *node) {
    ck_assert_int_eq(oplog_close(node->log), 0);
    node->log = NULL;
}

static void node_begin(struct node *node, uint64_t seed, struct oplog_plan plan) {
    node->disk = simulated_disk_new(seed);
    node->home = simulated_disk_interface(node->disk);
    ck_assert_int_eq(disk_make_inside(&node->folder, &node->home, "log"), 0);
    node->files = (struct past_files){
        .home = &node->home, .snapshot = NAME, .log = &node->folder, .log_end = OPLOG_READ_ALL};
    log_open(node, plan);
}

static void node_end(struct node *node) {
    if (node->log != NULL) {
        log_close(node);
    }
    disk_close(&node->folder);
    simulated_disk_free(node->disk);
}

static void write_at(struct node *node, int64_t time_ms) {
    static const char content[FRAME_BYTES - OPLOG_FRAME_HEADER_BYTES] = "a change";
    struct oplog_batch batch = OPLOG_BATCH_EMPTY;
    buffer_append(&batch.bytes, content, sizeof(content));
    oplog_append(node->log, &batch, time_ms);
    oplog_batch_free(&batch);
    ck_assert_int_eq(oplog_sync_wait(node->log), 0);
}

/* As a server does it, at the log's end. 0 or a negative errno. */
static int try_save(struct node *node, const struct history *history, int64_t time_ms) {
    struct buffer report = BUFFER_EMPTY;
    uint64_t end = oplog_end_position(node->log);
    int error = 0;
    struct snapshot_writer *writer = snapshot_writer_new(
        &(struct snapshot_writer_plan){.disk = node->home,
                                       .name = "temporary",
                                       .header = {.history = *history, .databases = 1},
                                       .report = &report},
        &error);
    if (writer != NULL) {
        undo_folder_keep(&node->home, NAME);
        error = snapshot_writer_finish(
            writer, &(struct snapshot_finish){.name = NAME, .end = end, .end_ms = time_ms});
    }
    buffer_free(&report);
    return error;
}

static void save_at(struct node *node, int64_t time_ms) {
    struct history history = oplog_origin(node->log).history;
    ck_assert_int_eq(try_save(node, &history, time_ms), 0);
}

/* Frames at 10, 30 and 50 ms, and a snapshot 10 ms after each. */
static void node_with_three(struct node *node, uint64_t seed) {
    node_begin(node, seed, (struct oplog_plan){.history = first});
    for (int64_t time_ms = 10; time_ms <= 50; time_ms += 20) {
        write_at(node, time_ms);
        save_at(node, time_ms + 10);
    }
}

static struct bases list(const struct node *node) {
    struct bases bases;
    struct buffer report = BUFFER_EMPTY;
    ck_assert(bases_list(&node->files, &bases, &report));
    return bases;
}

/* Each base as the first letter of its place, its position and its time. */
static bool has_bases(const struct node *node, const char *wanted) {
    struct bases bases = list(node);
    struct buffer text = BUFFER_EMPTY;
    for (size_t i = 0; i < bases.count; i++) {
        const struct base *base = &bases.list[i];
        buffer_format(&text, "%s%c%d@%d", i == 0 ? "" : " ", "EKL"[base->place], (int)base -> end,
                      (int)base -> end_ms);
    }
    bool answer = span_equal(buffer_span(&text), span_of_string(wanted));
    buffer_free(&text);
    bases_free(&bases);
    return answer;
}

static void put_file(const struct disk *folder, const char *name, char *content) {
    int error = 0;
    struct disk_file *file = folder->open(folder->context, name, true, &error);
    ck_assert_ptr_nonnull(file);
    const struct iovec part = {.iov_base = content, .iov_len = strlen(content)};
    ck_assert_int_eq(folder->write(file, &part, 1, 0), 0);
    folder->close(file);
}

static void count_name(void *context, const char *name) {
    (void)name;
    ++*(int *)context;
}

START_TEST(bases_are_listed_oldest_first_as_far_as_the_log_reaches) {
    struct node node;
    node_with_three(&node, 1);
    ck_assert(has_bases(&node, "E0@9 K100@20 K200@40 L300@60"));
    node.files.log_end = 200;
    ck_assert(has_bases(&node, "E0@9 K100@20 K200@40"));
    node.files.log_end = 300;
    ck_assert_int_eq(oplog_trim(node.log, 200), 2);
    ck_assert(has_bases(&node, "K200@49 L300@60"));
    node_end(&node);
}
END_TEST

START_TEST(an_empty_node_reaches_back_to_its_start_or_its_first_frame) {
    struct node node;
    node_begin(&node, 1, (struct oplog_plan){.history = first});
    ck_assert(has_bases(&node, ""));
    node.files.started_ms = 5;
    ck_assert(has_bases(&node, "E0@5"));
    oplog_fork(node.log);
    write_at(&node, 10);
    ck_assert(has_bases(&node, "E0@5"));
    node.files.started_ms = 70;
    ck_assert(has_bases(&node, "E0@9"));
    node_end(&node);
}
END_TEST

START_TEST(a_log_on_top_of_data_has_no_empty_base) {
    const struct oplog_plan plans[] = {
        {.history = first, .begin = 1},
        {.history = second, .parent = first},
        {.history = first, .is_continued = true, .is_unrelated = true},
    };
    for (size_t i = 0; i < UNIT_COUNT(plans); i++) {
        struct node node;
        node_begin(&node, 1, plans[i]);
        write_at(&node, 10);
        ck_assert(has_bases(&node, ""));
        node_end(&node);
    }
}
END_TEST

START_TEST(a_restored_backup_serves_no_time_before_its_log_began) {
    struct node node;
    node_with_three(&node, 1);
    log_close(&node);
    ck_assert_int_eq(oplog_remove(&node.folder), 0);
    log_open(&node, (struct oplog_plan){.history = second, .parent = first, .begin = 300});
    node.files.started_ms = 900;
    ck_assert(has_bases(&node, "L300@900"));
    node_end(&node);
}
END_TEST

START_TEST(snapshots_behind_a_cut_are_no_bases_though_the_log_grows_again) {
    struct node node;
    node_with_three(&node, 1);
    log_close(&node);
    ck_assert_int_eq(oplog_cut(&node.folder, 100), 0);
    ck_assert(has_bases(&node, "E0@9 K100@20"));
    log_open(&node, (struct oplog_plan){.history = second, .parent = first, .begin = 100});
    write_at(&node, 70);
    write_at(&node, 80);
    ck_assert(has_bases(&node, "E0@9 K100@20"));
    node_end(&node);
}
END_TEST

START_TEST(an_unrelated_history_ends_all_bases_before_it) {
    struct node node;
    node_with_three(&node, 1);
    oplog_fork(node.log);
    write_at(&node, 70);
    save_at(&node, 80);
    ck_assert(has_bases(&node, "E0@9 K100@20 K200@40 K300@60 L400@80"));
    oplog_part(node.log);
    write_at(&node, 90);
    ck_assert(has_bases(&node, ""));
    save_at(&node, 100);
    write_at(&node, 110);
    ck_assert(has_bases(&node, "L500@100"));
    node_end(&node);
}
END_TEST

START_TEST(a_missing_segment_ends_all_bases_before_it) {
    struct node node;
    node_with_three(&node, 1);
    const struct segment_found middle = {.name = {.first = 100, .epoch = first.epoch}};
    ck_assert_int_eq(segment_remove(&middle, &node.folder), 0);
    ck_assert(has_bases(&node, "K200@49 L300@60"));
    node_end(&node);
}
END_TEST

START_TEST(a_base_opens_after_a_newer_snapshot_has_replaced_it) {
    struct node node;
    node_with_three(&node, 1);
    struct bases bases = list(&node);
    struct buffer report = BUFFER_EMPTY;
    struct snapshot_reader *reader;
    write_at(&node, 70);
    save_at(&node, 80);
    ck_assert(base_open(&node.files, &bases.list[3], &reader, &report));
    ck_assert_uint_eq(reader->end.end, 300);
    snapshot_reader_close(reader);
    ck_assert_int_eq(undo_folder_clean(&node.home, &(struct bases){.count = 0}), 0);
    ck_assert(!base_open(&node.files, &bases.list[3], &reader, &report));
    ck_assert_uint_gt(report.length, 0);
    buffer_free(&report);
    bases_free(&bases);
    node_end(&node);
}
END_TEST

START_TEST(cleaning_removes_only_our_files_that_are_no_bases) {
    struct node node;
    struct disk kept;
    node_with_three(&node, 1);
    ck_assert_int_eq(undo_folder_keep(&node.home, NAME), 0);
    ck_assert_int_eq(disk_open_inside(&kept, &node.home, BASES_FOLDER), 0);
    put_file(&kept, "mine.snapshot", (char[]){"TARNSNAP"});
    put_file(&kept, "00000000000000000001-00000000000000000001.snapshot", (char[]){"a letter"});
    put_file(&kept, "00000000000000000002-00000000000000000002.snapshot", (char[]){"TARNSNAP"});
    struct bases bases = list(&node);
    const struct bases newer = {.list = bases.list + 2, .count = 2};
    ck_assert_int_eq(undo_folder_clean(&node.home, &newer), 0);
    ck_assert(has_bases(&node, "E0@9 K200@40 L300@60"));
    int names = 0;
    ck_assert_int_eq(kept.list(kept.context, count_name, &names), 0);
    ck_assert_int_eq(names, 4); /* Two of others, one base, and the last snapshot's second name. */
    bases_free(&bases);
    disk_close(&kept);
    node_end(&node);
}
END_TEST

START_TEST(a_loss_of_power_at_any_point_of_a_save_loses_no_base) {
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct node node;
        node_with_three(&node, seed);
        write_at(&node, 70);
        simulated_disk_fail(node.disk, seed % 10, UINT64_MAX, EIO);
        try_save(&node, &first, 80);
        simulated_disk_heal(node.disk);
        log_close(&node);
        disk_close(&node.folder);
        simulated_disk_lose_power(node.disk);
        ck_assert_int_eq(disk_open_inside(&node.folder, &node.home, "log"), 0);
        ck_assert(has_bases(&node, "E0@9 K100@20 K200@40 L300@60") ||
                  has_bases(&node, "E0@9 K100@20 K200@40 K300@60 L400@80"));
        node_end(&node);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        bases_are_listed_oldest_first_as_far_as_the_log_reaches,
        an_empty_node_reaches_back_to_its_start_or_its_first_frame,
        a_log_on_top_of_data_has_no_empty_base,
        a_restored_backup_serves_no_time_before_its_log_began,
        snapshots_behind_a_cut_are_no_bases_though_the_log_grows_again,
        an_unrelated_history_ends_all_bases_before_it,
        a_missing_segment_ends_all_bases_before_it,
        a_base_opens_after_a_newer_snapshot_has_replaced_it,
        cleaning_removes_only_our_files_that_are_no_bases,
        a_loss_of_power_at_any_point_of_a_save_loses_no_base,
    };
    return unit_run(unit_suite("bases", tests, UNIT_COUNT(tests)));
}
