#include "base/paging.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "base/random.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <pthread.h>

#define MIB ((size_t)1024 * 1024)
#define OBJECTS 200

static bool is_paged(const void *block) {
    return file_heap_find(block) != NULL;
}

static struct paging with_budget(void) {
    return (struct paging){.directory = "/tmp", .budget_bytes = MIB, .trims = true};
}

START_TEST(only_memory_beyond_the_budget_is_paged) {
    struct paging paging = with_budget();
    paging_begin(&paging);
    for (int i = 0; i < 3; i++) {
        void *within = memory_alloc(MIB);
        char *beyond = memory_alloc_zeroed(100);
        void *aligned = memory_alloc_aligned(256, 100);
        void *mapped = memory_map(2 * MIB);
        ck_assert(!is_paged(within) && is_paged(beyond) && is_paged(aligned) && is_paged(mapped));
        ck_assert_uint_eq((uintptr_t)aligned % 256, 0);
        ck_assert_uint_eq((uintptr_t)mapped % (2 * MIB), 0);
        ck_assert_int_eq(beyond[99], 0);
        beyond[99] = 1;
        memory_unmap(mapped, 2 * MIB);
        memory_free(aligned);
        memory_free(beyond);
        memory_free(within);
    }
    paging_end(&paging);
    ck_assert(!paging_is_in_use());
}
END_TEST

START_TEST(objects_keep_their_content_while_they_are_resized) {
    unsigned char *objects[OBJECTS] = {NULL};
    size_t sizes[OBJECTS] = {0};
    struct random random;
    random_seed(&random, 1);
    struct paging paging = with_budget();
    paging_begin(&paging);
    for (int round = 0; round < 5 * OBJECTS; round++) {
        const size_t i = random_next(&random) % OBJECTS;
        const size_t bound = 2 * MIB >> random_next(&random) % 20;
        const size_t size = 1 + random_next(&random) % bound;
        const size_t kept = size < sizes[i] ? size : sizes[i];
        objects[i] = memory_realloc(objects[i], size);
        ck_assert(kept == 0 ||
                  (objects[i][0] == i && memcmp(objects[i], objects[i] + 1, kept - 1) == 0));
        memset(objects[i], (int)i, size);
        sizes[i] = size;
    }
    paging_end(&paging);
    for (size_t i = 0; i < OBJECTS; i++) {
        memory_free(objects[i]);
    }
    ck_assert(!paging_is_in_use());
}
END_TEST

static void *grow_and_free(void *buffer) {
    ck_assert(memory_realloc(buffer, 2 * PAGING_BUFFER_BYTES_MIN) == buffer);
    memory_free(buffer);
    return NULL;
}

START_TEST(another_thread_can_grow_and_free_a_large_buffer) {
    void *buffer = paging_try_realloc_buffer(NULL, PAGING_BUFFER_BYTES_MIN - 1);
    ck_assert(!is_paged(buffer));
    memory_free(buffer);
    buffer = paging_try_realloc_buffer(NULL, PAGING_BUFFER_BYTES_MIN);
    ck_assert(is_paged(buffer));
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, grow_and_free, buffer), 0);
    pthread_join(thread, NULL);
    ck_assert(!paging_is_in_use());
}
END_TEST

static bool pages_a_buffer(void) {
    void *buffer = paging_try_realloc_buffer(NULL, PAGING_BUFFER_BYTES_MIN);
    const bool was_paged = is_paged(buffer);
    memory_free(buffer);
    return was_paged;
}

START_TEST(a_buffer_is_paged_only_if_memory_is_short) {
    paging_set_maxmemory(64 * MIB);
    ck_assert(pages_a_buffer());
    paging_set_maxmemory(1024 * MIB);
    ck_assert(!pages_a_buffer());
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = 64 * MIB});
    ck_assert(pages_a_buffer());
    headroom_set_limits(&(struct headroom_limits){0});
    paging_set_maxmemory(0);
}
END_TEST

START_TEST(a_paged_block_has_no_padding_to_release) {
    struct paging paging = with_budget();
    paging.budget_bytes = 1;
    paging_begin(&paging);
    struct block *block = block_try_new(BLOCK_BYTES_MIN);
    ck_assert(block_try_reserve(&block, block->capacity + 1));
    ck_assert(is_paged(block));
    block_release(block);
    paging_end(&paging);
}
END_TEST

/* Expects that ordinary memory stands in for the file. */
static void expect_fallback(struct paging paging, int error) {
    paging_begin(&paging);
    void *block = memory_alloc(2 * MIB);
    ck_assert(!is_paged(block));
    ck_assert_int_eq(paging_error(), error);
    memory_free(block);
    paging_end(&paging);
    ck_assert(!paging_is_in_use());
}

START_TEST(a_full_disk_is_reported_and_an_unusable_directory_is_not) {
    struct paging paging = with_budget();
    paging.spare_bytes = UINT64_MAX / 2;
    expect_fallback(paging, -ENOSPC);
    paging.directory = "/dev/null/none";
    expect_fallback(paging, 0);
}
END_TEST

START_TEST(a_rescued_heap_keeps_its_content_and_fails_the_work) {
    struct paging paging = with_budget();
    paging_begin(&paging);
    char *block = memory_alloc(2 * MIB);
    block[0] = 'a';
    ck_assert(!file_heap_rescue(&paging));
    ck_assert(file_heap_rescue(block));
    ck_assert(file_heap_rescue(block)); /* Another thread may have faulted at the same time. */
    while (file_heap_rescue(block)) {   /* A fault that persists is fatal in the end. */
    }
    block[1] = 'b';
    memory_free(memory_alloc(4 * MIB));
    ck_assert_int_eq(paging_error(), -EIO);
    ck_assert_mem_eq(block, "ab", 2);
    memory_free(block);
    paging_end(&paging);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        only_memory_beyond_the_budget_is_paged,
        objects_keep_their_content_while_they_are_resized,
        another_thread_can_grow_and_free_a_large_buffer,
        a_buffer_is_paged_only_if_memory_is_short,
        a_paged_block_has_no_padding_to_release,
        a_full_disk_is_reported_and_an_unusable_directory_is_not,
        a_rescued_heap_keeps_its_content_and_fails_the_work,
    };
    return unit_run(unit_suite("paging", tests, UNIT_COUNT(tests)));
}
