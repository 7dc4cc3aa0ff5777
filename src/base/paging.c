#include "base/paging.h"

#include "base/headroom.h"
#include "base/memory.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define TRIM_BYTES ((size_t)2 * 1024 * 1024)
/* A copy takes at most this fraction of the free memory. The value that is decoded from it can be
 * several times as large. */
#define FREE_SHARE 4
/* The memory bound leaves this fraction of the allocated memory for copies, even at maxmemory. */
#define SLACK_SHARE 16

thread_local struct paging *paging_of_thread;
static atomic_uint_least64_t maxmemory;

void paging_set_maxmemory(uint64_t bytes) {
    atomic_store(&maxmemory, bytes);
}

size_t paging_free_bytes(void) {
    struct memory_totals totals;
    memory_totals_read(&totals);
    const uint64_t limit = atomic_load(&maxmemory);
    size_t bytes =
        (limit > totals.allocated ? limit - totals.allocated : 0) + totals.allocated / SLACK_SHARE;
    while (!headroom_has_pages(bytes)) {
        bytes /= 2;
    }
    return bytes / FREE_SHARE;
}

/* If this is inlined, GCC 14 reports a dangling pointer, although paging_end() clears it. */
__attribute__((noinline)) void paging_begin(struct paging *paging) {
    if (paging_of_thread == NULL) {
        paging_of_thread = paging;
    }
}

static void close_heap(struct paging *paging) {
    if (paging->heap != NULL) {
        file_heap_close(paging->heap);
        paging->heap = NULL;
    }
}

void paging_end(struct paging *paging) {
    if (paging_of_thread == paging) {
        close_heap(paging);
        paging_of_thread = NULL;
    }
}

int paging_error(void) {
    const int error = paging_of_thread == NULL ? 0 : paging_of_thread->error;
    return error == -ENOSPC || error == -EDQUOT || error == -EIO ? error : 0;
}

void paging_note_access(size_t size_bytes) {
    struct paging *paging = paging_of_thread;
    if (paging == NULL || paging->heap == NULL || !paging->trims) {
        return;
    }
    paging->untrimmed_bytes += size_bytes;
    if (paging->untrimmed_bytes >= TRIM_BYTES) {
        paging->untrimmed_bytes = 0;
        file_heap_trim(paging->heap);
    }
}

void *paging_try_realloc_buffer(void *block, size_t size_bytes) {
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    void *moved = memory_try_realloc(block, size_bytes);
    paging_end(&paging);
    return moved;
}

bool paging_try_reserve_block(struct block **block, size_t capacity) {
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    if (*block == NULL) {
        *block = block_try_new(capacity);
    }
    const bool has_memory = *block != NULL && block_try_reserve(block, capacity);
    paging_end(&paging);
    return has_memory;
}

/* ---- the budget ---- */

static bool has_budget(void) {
    return paging_of_thread != NULL && paging_of_thread->budget_bytes != 0;
}

/* The bytes that an ordinary block takes of the thread's budget. */
static size_t cost_of(const void *block) {
    return block != NULL && has_budget() ? memory_block_bytes(block) : 0;
}

static void charge(size_t size_bytes) {
    if (has_budget()) {
        paging_of_thread->used_bytes += size_bytes;
    }
}

/* The thread may free memory that it was never charged for. */
static void refund(size_t size_bytes) {
    if (has_budget()) {
        size_t *used = &paging_of_thread->used_bytes;
        *used -= size_bytes < *used ? size_bytes : *used;
    }
}

/* Whether an allocation belongs in a file. */
static bool is_paged(const struct paging *paging, size_t size_bytes) {
    if (paging->budget_bytes == 0) {
        return size_bytes >= PAGING_BUFFER_BYTES_MIN && size_bytes > paging_free_bytes();
    }
    return paging->error == 0 && paging->used_bytes + size_bytes > paging->budget_bytes;
}

/* ---- allocation ---- */

/* Returns NULL if the allocation has to use ordinary memory. */
static void *alloc_in_file(size_t size_bytes, size_t alignment) {
    struct paging *paging = paging_of_thread;
    if (paging == NULL || !is_paged(paging, size_bytes)) {
        return NULL;
    }
    if (paging->heap == NULL) {
        const struct file_heap_plan plan = {.directory = paging->directory,
                                            .spare_bytes = paging->spare_bytes,
                                            .object_bytes = has_budget() ? 0 : size_bytes};
        paging->heap = file_heap_open(&plan, &paging->error);
    }
    void *object = paging->heap == NULL
                       ? NULL
                       : file_heap_alloc(paging->heap, size_bytes, alignment, &paging->error);
    paging_note_access(size_bytes);
    if (paging->budget_bytes == 0) {
        close_heap(paging);
        paging->error = 0;
    }
    return object;
}

static bool is_owner(const struct file_heap *heap) {
    return paging_of_thread != NULL && paging_of_thread->heap == heap;
}

/* Returns false if the block is ordinary memory. */
static bool free_in_file(void *block) {
    struct file_heap *heap = file_heap_find(block);
    if (heap != NULL) {
        paging_note_access(file_heap_object_bytes(block));
        file_heap_free(heap, block, is_owner(heap));
    }
    return heap != NULL;
}

void *paging_alloc(size_t size_bytes, size_t alignment) {
    const bool is_aligned = alignment > FILE_HEAP_ALIGNMENT_MIN;
    void *block = alloc_in_file(size_bytes, is_aligned ? alignment : FILE_HEAP_ALIGNMENT_MIN);
    if (block != NULL) {
        return block;
    }
    if (alignment <= sizeof(void *)) {
        block = malloc(size_bytes);
    } else if (posix_memalign(&block, alignment, size_bytes) != 0) {
        return NULL;
    }
    charge(cost_of(block));
    return block;
}

void *paging_alloc_zeroed(size_t size_bytes) {
    void *block = alloc_in_file(size_bytes, FILE_HEAP_ALIGNMENT_MIN);
    if (block != NULL) {
        return memset(block, 0, size_bytes);
    }
    block = calloc(1, size_bytes);
    charge(cost_of(block));
    return block;
}

void paging_free(void *block) {
    if (!free_in_file(block)) {
        refund(cost_of(block));
        free(block);
    }
}

void *paging_realloc(void *block, size_t size_bytes) {
    struct file_heap *heap = file_heap_find(block);
    if (heap != NULL && file_heap_extend(heap, block, size_bytes, is_owner(heap))) {
        return block;
    }
    void *moved = heap != NULL ? paging_alloc(size_bytes, 1)
                               : alloc_in_file(size_bytes, FILE_HEAP_ALIGNMENT_MIN);
    if (moved != NULL && block != NULL) {
        const size_t old_bytes =
            heap != NULL ? file_heap_object_bytes(block) : memory_block_bytes(block);
        memcpy(moved, block, old_bytes < size_bytes ? old_bytes : size_bytes);
        paging_free(block);
    } else if (moved == NULL && heap == NULL) {
        const size_t old_cost = cost_of(block);
        moved = realloc(block, size_bytes);
        refund(moved == NULL ? 0 : old_cost);
        charge(cost_of(moved));
    }
    return moved;
}

void *paging_map(size_t size_bytes) {
    void *bytes = alloc_in_file(size_bytes, size_bytes);
    charge(bytes == NULL ? size_bytes : 0);
    return bytes;
}

bool paging_unmap(void *bytes, size_t size_bytes) {
    const bool was_paged = free_in_file(bytes);
    refund(was_paged ? 0 : size_bytes);
    return was_paged;
}
