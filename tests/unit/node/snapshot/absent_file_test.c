#include "node/snapshot/absent_file.h"

#include "base/memory.h"
#include "tests/unit/core/snapshot/memory_disk.h"
#include "tests/unit/unit.h"

static const struct replication_absent two[] = {
    {.node_id = {1, 2, 3}, .position = UINT64_MAX - 1, .since_ms = 1700000000000},
    {.node_id = {4, [19] = 5}},
};

static struct buffer encoded(uint32_t count) {
    struct buffer content = BUFFER_EMPTY;
    absent_file_encode(&content, two, count);
    return content;
}

static bool decodes(struct span content, uint32_t count_max) {
    struct replication_absent found[2];
    uint32_t count = 0;
    return absent_file_decode(content, found, count_max, &count);
}

START_TEST(what_was_encoded_is_decoded) {
    for (uint32_t wanted = 0; wanted <= 2; wanted++) {
        struct buffer content = encoded(wanted);
        struct replication_absent found[2];
        uint32_t count = UINT32_MAX;
        ck_assert(absent_file_decode(buffer_span(&content), found, 2, &count));
        ck_assert_uint_eq(count, wanted);
        for (uint32_t i = 0; i < count; i++) {
            ck_assert_mem_eq(found[i].node_id, two[i].node_id, MESSAGE_NODE_ID_BYTES);
            ck_assert_uint_eq(found[i].position, two[i].position);
            ck_assert_int_eq(found[i].since_ms, two[i].since_ms);
        }
        buffer_free(&content);
    }
}
END_TEST

START_TEST(damaged_cut_or_longer_content_is_refused) {
    struct buffer content = encoded(2);
    ck_assert(!decodes(buffer_span(&content), 1));
    for (size_t i = 0; i < content.length; i++) {
        content.bytes[i] ^= 0x10;
        ck_assert_msg(!decodes(buffer_span(&content), 2), "byte %zu", i);
        content.bytes[i] ^= 0x10;
        ck_assert_msg(!decodes(span_of(content.bytes, i), 2), "length %zu", i);
    }
    ck_assert(decodes(buffer_span(&content), 2));
    buffer_append_byte(&content, '\0');
    ck_assert(!decodes(buffer_span(&content), 2));
    buffer_free(&content);
}
END_TEST

static void expect_file(const struct memory_disk *disk, struct span wanted) {
    struct buffer found = BUFFER_EMPTY;
    ck_assert_int_eq(absent_file_read(&disk->disk, &found), 0);
    ck_assert(span_equal(buffer_span(&found), wanted));
    buffer_free(&found);
}

START_TEST(file_is_the_old_one_until_the_new_one_is_whole) {
    struct memory_disk disk;
    memory_disk_init(&disk);
    struct buffer old = encoded(1);
    struct buffer next = encoded(2);
    ck_assert_int_eq(absent_file_read(&disk.disk, &next), -ENOENT);
    ck_assert_int_eq(absent_file_replace(&disk.disk, buffer_span(&old)), 0);
    /* Opening, writing, syncing and renaming fail in turn. */
    for (int i = 1; i <= 4; i++) {
        disk.fail_at = disk.calls + i;
        disk.fail_error = ENOSPC;
        ck_assert_int_eq(absent_file_replace(&disk.disk, buffer_span(&next)), -ENOSPC);
        expect_file(&disk, buffer_span(&old));
    }
    ck_assert_int_eq(absent_file_replace(&disk.disk, buffer_span(&next)), 0);
    expect_file(&disk, buffer_span(&next));
    ck_assert_int_eq(absent_file_replace(&disk.disk, span_of(NULL, 0)), 0);
    ck_assert_int_eq(absent_file_replace(&disk.disk, span_of(NULL, 0)), 0);
    ck_assert_int_eq(absent_file_read(&disk.disk, &next), -ENOENT);
    buffer_free(&old);
    buffer_free(&next);
    memory_disk_free(&disk);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        what_was_encoded_is_decoded,
        damaged_cut_or_longer_content_is_refused,
        file_is_the_old_one_until_the_new_one_is_whole,
    };
    return unit_run(unit_suite("absent_file", tests, UNIT_COUNT(tests)));
}
