/* The spool, which holds the first part of a snapshot's tail. */
#include "core/snapshot/snapshot_store.h"
#include "tests/unit/core/undo/written_node.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <sys/uio.h>

#define SPOOL "spool"
#define CHUNKS 2

struct fixture {
    struct written_node *node;
    struct snapshot_spool spool;
};

/* Fills a spool with chunks of equal size. */
static void fixture_open(struct fixture *fixture) {
    struct written_node *node = written_node_new(1, UINT64_C(1) << 20);
    int error = 0;
    *fixture = (struct fixture){
        .node = node,
        .spool = {.disk = &node->home,
                  .file = node->home.open(node->home.context, SPOOL, true, &error)}};
    ck_assert_int_eq(error, 0);
    for (int i = 0; i < CHUNKS; i++) {
        struct snapshot_tail tail = {
            .log = &node->log, .begin = written_node_end_frame(node), .report = &node->report};
        written_node_say(node, "SET key value");
        tail.end = written_node_end_frame(node);
        ck_assert_int_eq(snapshot_spool_append(&fixture->spool, &tail), 0);
    }
    ck_assert_int_eq(node->home.sync(fixture->spool.file), 0);
}

static void fixture_close(const struct fixture *fixture) {
    fixture->node->home.close(fixture->spool.file);
    written_node_free(fixture->node);
}

/* Copies the spool to a new snapshot, and returns the error. */
static int copy_spool(const struct fixture *fixture) {
    struct written_node *node = fixture->node;
    const struct snapshot_writer_plan plan = {.disk = node->home,
                                              .name = "temporary",
                                              .header = {.databases = WRITTEN_DATABASES},
                                              .report = &node->report};
    int error = 0;
    struct snapshot_writer *writer = snapshot_writer_new(&plan, &error);
    ck_assert_ptr_nonnull(writer);
    buffer_clear(&node->report);
    error = snapshot_write_spool(writer, &fixture->spool, &node->report);
    snapshot_writer_abandon(writer);
    return error;
}

static void expect_corrupt(const struct fixture *fixture) {
    ck_assert_int_eq(copy_spool(fixture), -EBADMSG);
    ck_assert_ptr_nonnull(strstr(written_node_report(fixture->node), "invalid length"));
}

static bool count_pause(void *count) {
    ++*(unsigned *)count;
    return true;
}

/* Writes a snapshot with chunks of many sizes, and returns its bytes. PAUSES is a counter, or
 * NULL. */
static struct buffer write_chunks(struct written_node *node, void *pauses) {
    static char content[1024 * 1024];
    const struct snapshot_writer_plan plan = {.disk = node->home,
                                              .name = "temporary",
                                              .header = {.databases = WRITTEN_DATABASES},
                                              .report = &node->report,
                                              .pause = pauses == NULL ? NULL : count_pause,
                                              .pause_context = pauses};
    for (size_t i = 0; i < sizeof(content); i++) {
        content[i] = (char)(i % 251);
    }
    int error = 0;
    struct snapshot_writer *writer = snapshot_writer_new(&plan, &error);
    for (size_t length = 1; length <= sizeof(content); length *= 4) {
        const struct snapshot_content chunk = {SNAPSHOT_NODE, .raw = span_of(content, length)};
        ck_assert_int_eq(snapshot_writer_add(writer, &chunk), 0);
    }
    const char *name = pauses == NULL ? "plain" : "paced";
    ck_assert_int_eq(snapshot_writer_finish(writer, &(struct snapshot_finish){.name = name}), 0);
    struct disk_file *file = node->home.open(node->home.context, name, false, &error);
    const size_t size = (size_t)node->home.size(file);
    struct buffer bytes = BUFFER_EMPTY;
    buffer_commit(&bytes, (size_t)node->home.read(file, buffer_reserve(&bytes, size), size, 0));
    node->home.close(file);
    return bytes;
}

START_TEST(a_paced_writer_pauses_within_large_chunks_and_writes_the_same_file) {
    struct written_node *node = written_node_new(1, UINT64_C(1) << 20);
    unsigned pauses = 0;
    struct buffer plain = write_chunks(node, NULL);
    struct buffer paced = write_chunks(node, &pauses);
    ck_assert(span_equal(buffer_span(&plain), buffer_span(&paced)));
    ck_assert_uint_ge(pauses, 11 + paced.length / SNAPSHOT_PACED_WRITE_BYTES);
    buffer_free(&plain);
    buffer_free(&paced);
    written_node_free(node);
}
END_TEST

START_TEST(every_flipped_bit_of_a_spool_fails_the_snapshot) {
    struct fixture fixture;
    fixture_open(&fixture);
    ck_assert_uint_gt(fixture.spool.size_bytes, 0);
    for (uint64_t bit = 0; bit < 8 * fixture.spool.size_bytes; bit++) {
        simulated_disk_flip_bit_at(fixture.node->simulated, SPOOL, bit);
        expect_corrupt(&fixture);
        simulated_disk_flip_bit_at(fixture.node->simulated, SPOOL, bit);
    }
    ck_assert_int_eq(copy_spool(&fixture), 0);
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_chunk_in_another_place_fails_the_snapshot) {
    struct fixture fixture;
    fixture_open(&fixture);
    const struct disk *disk = fixture.spool.disk;
    char bytes[256];
    const struct iovec first = {bytes, fixture.spool.size_bytes / CHUNKS};
    ck_assert_uint_le(first.iov_len, sizeof(bytes));
    ck_assert_int_eq(disk->read(fixture.spool.file, bytes, first.iov_len, 0),
                     (int64_t)first.iov_len);
    ck_assert_int_eq(disk->write(fixture.spool.file, &first, 1, first.iov_len), 0);
    expect_corrupt(&fixture);
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_truncated_spool_fails_the_snapshot) {
    struct fixture fixture;
    fixture_open(&fixture);
    for (uint64_t size = fixture.spool.size_bytes; size-- > 0;) {
        ck_assert_int_eq(fixture.spool.disk->truncate(fixture.spool.file, size), 0);
        expect_corrupt(&fixture);
    }
    fixture_close(&fixture);
}
END_TEST

START_TEST(a_log_that_lacks_the_frames_leaves_the_spool_unchanged) {
    struct fixture fixture;
    fixture_open(&fixture);
    struct written_node *node = fixture.node;
    struct disk empty;
    ck_assert_int_eq(disk_make_inside(&empty, &node->home, "empty"), 0);
    const uint64_t size_bytes = fixture.spool.size_bytes;
    const struct snapshot_tail tail = {
        .log = &empty, .end = written_node_end_frame(node), .report = &node->report};
    ck_assert_int_eq(snapshot_spool_append(&fixture.spool, &tail), -EIO);
    ck_assert_uint_eq(fixture.spool.size_bytes, size_bytes);
    ck_assert_int_eq(copy_spool(&fixture), 0);
    disk_close(&empty);
    fixture_close(&fixture);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("snapshot_store");
    TCase *tcase = tcase_create("spool");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(tcase, every_flipped_bit_of_a_spool_fails_the_snapshot);
    tcase_add_test(tcase, a_chunk_in_another_place_fails_the_snapshot);
    tcase_add_test(tcase, a_truncated_spool_fails_the_snapshot);
    tcase_add_test(tcase, a_log_that_lacks_the_frames_leaves_the_spool_unchanged);
    tcase_add_test(tcase, a_paced_writer_pauses_within_large_chunks_and_writes_the_same_file);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
