/* Paging: bounds the anonymous memory of background work, whatever the size of a key.
 *
 * Between paging_begin() and paging_end(), some of the thread's allocations (memory.h) come from
 * temporary files (file_heap.h). The code in between needs no change, so every data type is
 * covered.
 *
 *   with a budget      all allocations beyond the budget, in one file
 *   without a budget   only buffers of PAGING_BUFFER_BYTES_MIN or more, each in a file of its own,
 *                      and only if they exceed paging_free_bytes()
 *
 * Any thread may use, resize and free such memory, also after paging_end(). An access may wait for
 * the disk, so the data of a live store must never be allocated while paging is on.
 *
 * If the file cannot provide an allocation, ordinary memory does. Work that should fail instead
 * checks paging_error().
 */
#ifndef TARN_BASE_PAGING_H
#define TARN_BASE_PAGING_H

#include "base/block.h"
#include "base/file_heap.h"

#define PAGING_BUFFER_BYTES_MIN ((size_t)32 * 1024 * 1024)
/* The usual free disk space to leave for the WAL. */
#define PAGING_SPARE_BYTES ((uint64_t)128 * 1024 * 1024)

struct paging {
    /* Set by the caller; all other fields start as zero. */
    const char *directory;
    size_t budget_bytes;  /* 0: none */
    uint64_t spare_bytes; /* of free disk space, which the files leave alone */
    /* Keeps the file out of the resident set. This suits sequential access by one thread. */
    bool trims;

    struct file_heap *heap;
    size_t used_bytes; /* of the budget */
    size_t untrimmed_bytes;
    int error;
};

/* Pages large buffers to the working directory, which is a server's data directory. */
#define PAGING_OF_BUFFERS ((struct paging){.directory = ".", .spare_bytes = PAGING_SPARE_BYTES})

/* Sets the server's maxmemory, or 0 for none. */
void paging_set_maxmemory(uint64_t bytes);
/* Returns how much ordinary memory one temporary copy may take within the server's memory bound.
 * Takes tens of microseconds. */
size_t paging_free_bytes(void);

/* Calls may nest. The outermost one decides. */
void paging_begin(struct paging *paging);
void paging_end(struct paging *paging);

/* Returns -ENOSPC, -EDQUOT or -EIO if the disk has made this thread exceed its budget, else 0. */
int paging_error(void);
/* Notes that the thread has read this many bytes, which may be paged. See `trims`. */
void paging_note_access(size_t size_bytes);

/* memory_try_realloc() under PAGING_OF_BUFFERS. */
void *paging_try_realloc_buffer(void *block, size_t size_bytes);
/* block_try_reserve() likewise, or block_try_new() if *block is NULL. */
bool paging_try_reserve_block(struct block **block, size_t capacity);

/* ---- for memory.c ---- */

extern thread_local struct paging *paging_of_thread;

/* Whether the functions below must replace the allocator's. */
static inline bool paging_is_in_use(void) {
    return ((uintptr_t)paging_of_thread |
            atomic_load_explicit(&file_heaps_in_use, memory_order_relaxed)) != 0;
}

/* These return NULL if there is no memory. Sizes are above 0. */
void *paging_alloc(size_t size_bytes, size_t alignment);
void *paging_alloc_zeroed(size_t size_bytes);
void *paging_realloc(void *block, size_t size_bytes);
void paging_free(void *block);
/* These return NULL or false if the caller has to map or unmap anonymous memory. */
void *paging_map(size_t size_bytes);
bool paging_unmap(void *bytes, size_t size_bytes);

#endif
