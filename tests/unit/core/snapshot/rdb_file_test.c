#include "core/snapshot/rdb_file.h"

#include "base/bytes.h"
#include "base/hash/crc64.h"
#include "base/random.h"
#include "core/snapshot/rdb_compression.h"
#include "core/snapshot/rdb_format.h"

#include "core/store/access.h"
#include "tests/unit/core/snapshot/memory_disk.h"
#include "tests/unit/core/snapshot/rdb_fixture.h"
#include "tests/unit/unit.h"

START_TEST(rdb_file_that_was_saved_loads_the_same) {
    static const struct rdb_writer_plan plans[] = {
        {.compresses = true, .has_checksum = true},
        {.compresses = false, .has_checksum = false},
    };
    struct store_fixture fixture;
    rdb_fixture_open(&fixture);
    rdb_fixture_fill(&fixture);
    for (size_t i = 0; i < UNIT_COUNT(plans); i++) {
        struct memory_disk memory;
        memory_disk_init(&memory);
        ck_assert_int_eq(rdb_fixture_save(fixture.store, &memory.disk, &plans[i]), 0);
        struct store_fixture copy;
        rdb_fixture_open(&copy);
        struct rdb_collector collector = {.fixture = &copy};
        ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, NULL), RDB_READ_DONE);
        ck_assert_ptr_nonnull(strstr(rdb_collector_text(&collector.lines), "redis-ver = 7.2.4\n"
                                                                           "redis-bits = 64\n"
                                                                           "ctime = 1700000000\n"
                                                                           "used-mem = 12345\n"
                                                                           "aof-base = 0\n"));
        rdb_fixture_expect_same(fixture.store, &copy);
        rdb_collector_free(&collector);
        store_fixture_close(&copy);
        memory_disk_free(&memory);
    }
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(rdb_file_ends_with_the_checksum_of_all_before) {
    struct store_fixture fixture;
    struct memory_disk memory;
    rdb_fixture_open(&fixture);
    rdb_fixture_fill(&fixture);
    memory_disk_init(&memory);
    const struct rdb_writer_plan plan = {.has_checksum = true};
    ck_assert_int_eq(rdb_fixture_save(fixture.store, &memory.disk, &plan), 0);
    struct span file = buffer_span(memory_disk_content(&memory, "dump.rdb"));
    size_t length = file.length - sizeof(uint64_t);
    ck_assert_uint_eq(bytes_load_u64(file.bytes + length),
                      crc64_add(CRC64_EMPTY, span_of(file.bytes, length)));
    store_fixture_close(&fixture);
    memory_disk_free(&memory);
}
END_TEST

START_TEST(rdb_file_keeps_the_access_data_that_the_policy_looks_at) {
    static const struct {
        enum maxmemory_policy policy;
        const char *line;
    } policies[] = {
        {MAXMEMORY_NO_EVICTION, "0 key: type 0, 7 bytes, expiry -1, idle -1, frequency -1\n"},
        {MAXMEMORY_ALLKEYS_LRU, "0 key: type 0, 7 bytes, expiry -1, idle 100, frequency -1\n"},
        {MAXMEMORY_ALLKEYS_LFU, "0 key: type 0, 7 bytes, expiry -1, idle -1, frequency 77\n"},
    };
    for (size_t i = 0; i < UNIT_COUNT(policies); i++) {
        struct store_fixture fixture;
        struct memory_disk memory;
        rdb_fixture_open(&fixture);
        memory_disk_init(&memory);
        fixture.options.maxmemory_policy = policies[i].policy;
        store_fixture_put(&fixture, 0, "key", ENTRY_NO_EXPIRY);
        entry_set_access(store_fixture_entry(&fixture, 0, "key"),
                         policies[i].policy == MAXMEMORY_ALLKEYS_LFU
                             ? store_access_frequency(fixture.store, 77)
                             : store_access_idle(fixture.store, 100));
        ck_assert_int_eq(
            rdb_fixture_save(fixture.store, &memory.disk, &(struct rdb_writer_plan){0}), 0);
        struct rdb_collector collector = {0};
        ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, NULL), RDB_READ_DONE);
        ck_assert_ptr_nonnull(strstr(rdb_collector_text(&collector.lines), policies[i].line));
        rdb_collector_free(&collector);
        store_fixture_close(&fixture);
        memory_disk_free(&memory);
    }
}
END_TEST

START_TEST(rdb_file_is_the_old_one_until_the_new_one_is_safe) {
    const struct rdb_writer_plan plan = {.has_checksum = true};
    struct store_fixture fixture;
    rdb_fixture_open(&fixture);
    store_fixture_put(&fixture, 0, "key", ENTRY_NO_EXPIRY);
    int failures = 0;
    for (int fail_at = 1;; fail_at++) {
        struct memory_disk memory;
        memory_disk_init(&memory);
        ck_assert_int_eq(rdb_fixture_save(fixture.store, &memory.disk, &plan), 0);
        memory.calls = 0;
        memory.fail_at = fail_at;
        memory.fail_error = ENOSPC;
        int error = rdb_fixture_save(fixture.store, &memory.disk, &plan);
        ck_assert(error == 0 || error == -ENOSPC);
        memory.fail_at = 0;
        struct rdb_collector collector = {0};
        ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, NULL), RDB_READ_DONE);
        ck_assert_uint_eq(collector.keys, 1);
        rdb_collector_free(&collector);
        memory_disk_free(&memory);
        if (error == 0) {
            break;
        }
        failures++;
    }
    ck_assert_int_ge(failures, 4);
    store_fixture_close(&fixture);
}
END_TEST

START_TEST(rdb_file_with_more_behind_its_end_is_damaged_unless_that_is_asked_for) {
    struct store_fixture fixture;
    struct memory_disk memory;
    rdb_fixture_open(&fixture);
    memory_disk_init(&memory);
    store_fixture_put(&fixture, 0, "key", ENTRY_NO_EXPIRY);
    ck_assert_int_eq(rdb_fixture_save(fixture.store, &memory.disk, &(struct rdb_writer_plan){0}),
                     0);
    struct memory_file *file = memory_disk_find(&memory, "dump.rdb");
    uint64_t whole = file->content.length;
    buffer_append_string(&file->content, "*1\r\n");
    struct rdb_collector collector = {0};
    uint64_t length;
    ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, &length), RDB_READ_DONE);
    ck_assert_uint_eq(length, whole);
    ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, NULL), RDB_READ_DAMAGED);
    ck_assert_ptr_nonnull(strstr(rdb_collector_text(&collector.report), "found 4 bytes"));
    rdb_collector_free(&collector);
    store_fixture_close(&fixture);
    memory_disk_free(&memory);
}
END_TEST

START_TEST(rdb_file_is_synced_on_the_way_so_that_no_sync_is_long) {
    /* At 1, 2, 4, 8, 16, 32, 48 and 64 MiB. */
    enum { PIECE_BYTES = 1024 * 1024, PIECES = 70, SYNCS_EXPECTED = 8 };
    struct memory_disk memory;
    struct rdb_file file;
    memory_disk_init(&memory);
    ck_assert_int_eq(rdb_file_open(&file, &memory.disk, "temporary.rdb"), 0);
    struct rdb_target target = rdb_file_target(&file);
    char *piece = memory_alloc_zeroed(PIECE_BYTES);
    for (int i = 0; i < PIECES; i++) {
        ck_assert_int_eq(target.write(target.context, span_of(piece, PIECE_BYTES)), 0);
    }
    ck_assert_int_eq(memory.syncs, SYNCS_EXPECTED);
    memory_free(piece);
    rdb_file_abandon(&file);
    memory_disk_free(&memory);
}
END_TEST

START_TEST(rdb_file_that_is_not_there_is_reported) {
    struct memory_disk memory;
    memory_disk_init(&memory);
    struct rdb_collector collector = {0};
    ck_assert_int_eq(rdb_fixture_load(&collector, &memory.disk, NULL), RDB_READ_FAILED);
    ck_assert_ptr_nonnull(strstr(rdb_collector_text(&collector.report), "cannot open"));
    rdb_collector_free(&collector);
    memory_disk_free(&memory);
}
END_TEST

static int append_to_buffer(void *buffer, struct span bytes) {
    buffer_append_span(buffer, bytes);
    return 0;
}

START_TEST(rdb_writer_aligns_its_writes_again_after_a_large_value) {
    const size_t large = RDB_WRITER_PIECE_BYTES + 5;
    const size_t small = 1001;
    struct buffer source = BUFFER_EMPTY;
    for (size_t i = 0; i < large + 1000 * small; i++) {
        buffer_append_byte(&source, (char)(i % 251));
    }
    struct buffer file = BUFFER_EMPTY;
    struct rdb_writer *writer = rdb_writer_new(&(struct rdb_writer_plan){
        .target = {.context = &file, .write = append_to_buffer}, .has_checksum = true});
    rdb_writer_bytes(writer, span_of(source.bytes, large));
    for (size_t at = large; at < source.length; at += small) {
        rdb_writer_bytes(writer, span_of(source.bytes + at, small));
    }
    ck_assert_uint_eq(file.length % RDB_WRITER_PIECE_BYTES, 0);
    ck_assert_int_eq(rdb_writer_finish(writer), 0);
    const size_t end = RDB_HEADER_BYTES + source.length + 1;
    ck_assert_uint_eq(file.length, end + RDB_CHECKSUM_BYTES);
    ck_assert_mem_eq(file.bytes + RDB_HEADER_BYTES, source.bytes, source.length);
    ck_assert_uint_eq(bytes_load_u64(file.bytes + end),
                      crc64_add(CRC64_EMPTY, span_of(file.bytes, end)));
    rdb_writer_free(writer);
    buffer_free(&file);
    buffer_free(&source);
}
END_TEST

/* Writes strings of which PERCENT are compressible. Returns their size in percent of the size that
 * they have if each one is tried. */
static size_t relative_size(struct rdb_compression *compression, size_t length, unsigned percent,
                            unsigned count) {
    struct buffer sampled = BUFFER_EMPTY;
    struct buffer tried = BUFFER_EMPTY;
    struct random random;
    random_seed(&random, percent);
    for (unsigned i = 0; i < count; i++) {
        char bytes[200];
        const uint64_t letters = random_below(&random, 100) < percent ? 1 : 256;
        for (size_t at = 0; at < length; at++) {
            bytes[at] = (char)random_below(&random, letters);
        }
        rdb_compression_append(compression, &sampled, span_of(bytes, length), true);
        rdb_string_append(&tried, span_of(bytes, length), true);
    }
    const size_t size = sampled.length * 100 / tried.length;
    buffer_free(&sampled);
    buffer_free(&tried);
    return size;
}

START_TEST(rdb_compression_pauses_only_for_lengths_that_do_not_shrink) {
    struct rdb_compression compression = {0};
    relative_size(&compression, 100, 0, 1000);
    ck_assert_uint_gt(relative_size(&compression, 100, 100, 1), 100);
    ck_assert_uint_eq(relative_size(&compression, 200, 100, 1), 100);
}
END_TEST

START_TEST(rdb_compression_resumes_for_mixed_strings) {
    static const unsigned percents[] = {1, 3, 5, 10, 50, 100};
    for (size_t i = 0; i < UNIT_COUNT(percents); i++) {
        struct rdb_compression compression = {0};
        relative_size(&compression, 100, 0, 1000);
        ck_assert_uint_le(relative_size(&compression, 100, percents[i], 10000), 103);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        rdb_file_that_was_saved_loads_the_same,
        rdb_file_ends_with_the_checksum_of_all_before,
        rdb_file_keeps_the_access_data_that_the_policy_looks_at,
        rdb_file_is_the_old_one_until_the_new_one_is_safe,
        rdb_file_with_more_behind_its_end_is_damaged_unless_that_is_asked_for,
        rdb_file_is_synced_on_the_way_so_that_no_sync_is_long,
        rdb_file_that_is_not_there_is_reported,
        rdb_writer_aligns_its_writes_again_after_a_large_value,
        rdb_compression_pauses_only_for_lengths_that_do_not_shrink,
        rdb_compression_resumes_for_mixed_strings,
    };
    return unit_run(unit_suite("rdb_file", tests, UNIT_COUNT(tests)));
}
