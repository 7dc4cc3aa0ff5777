#include "base/interpreter/pool.h"

#include "tests/unit/unit.h"

#include <string.h>

static struct pool pool;

static void *take(size_t bytes) {
    void *block = pool_resize(&pool, NULL, 0, bytes);
    ck_assert_ptr_nonnull(block);
    memset(block, (int)bytes, bytes);
    return block;
}

static void give(void *block, size_t bytes) {
    ck_assert_ptr_null(pool_resize(&pool, block, bytes, 0));
}

START_TEST(pool_keeps_the_content_of_a_block_that_changes_its_size) {
    static const size_t sizes[] = {1, 16, 17, 256, 257, 5000, 300, 256, 40, 8};
    char *block = take(sizes[0]);
    for (size_t i = 1; i < UNIT_COUNT(sizes); i++) {
        size_t before = sizes[i - 1];
        memset(block, (int)i, before);
        block = pool_resize(&pool, block, before, sizes[i]);
        size_t kept = before < sizes[i] ? before : sizes[i];
        for (size_t at = 0; at < kept; at++) {
            ck_assert_int_eq(block[at], (int)i);
        }
    }
    give(block, sizes[UNIT_COUNT(sizes) - 1]);
    pool_empty(&pool);
}
END_TEST

START_TEST(pool_keeps_no_more_than_its_maximum) {
    static void *blocks[POOL_KEPT_BYTES_MAX / POOL_SMALL_BYTES_MAX * 2];
    for (size_t i = 0; i < UNIT_COUNT(blocks); i++) {
        blocks[i] = take(POOL_SMALL_BYTES_MAX);
    }
    for (size_t i = 0; i < UNIT_COUNT(blocks); i++) {
        give(blocks[i], POOL_SMALL_BYTES_MAX);
        ck_assert_uint_le(pool.kept_bytes, POOL_KEPT_BYTES_MAX);
    }
    pool_empty(&pool);
    ck_assert_uint_eq(pool.kept_bytes, 0);
}
END_TEST

#ifndef TARN_SANITIZED
START_TEST(pool_gives_a_freed_block_to_the_next_of_its_size) {
    void *block = take(40);
    void *other = take(100);
    give(block, 40);
    give(other, 100);
    ck_assert_ptr_eq(take(33), block);
    ck_assert_uint_eq(pool.kept_bytes, 112);
    give(block, 33);
    pool_empty(&pool);
}
END_TEST
#endif

int main(void) {
    const TTest *tests[] = {
        pool_keeps_the_content_of_a_block_that_changes_its_size,
        pool_keeps_no_more_than_its_maximum,
#ifndef TARN_SANITIZED
        pool_gives_a_freed_block_to_the_next_of_its_size,
#endif
    };
    return unit_run(unit_suite("pool", tests, UNIT_COUNT(tests)));
}
