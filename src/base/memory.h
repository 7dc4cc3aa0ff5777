/* Memory from jemalloc (the C library's allocator in sanitizer builds).
 *
 * An allocation of a size that is our own cannot fail: memory_alloc() and its kin end the process
 * when the machine has none left. A size that a client chose goes through memory_try_alloc(), which
 * answers NULL, and the client gets an OOM error. Every function may be called by any thread.
 */
#ifndef TARN_BASE_MEMORY_H
#define TARN_BASE_MEMORY_H

#include <stddef.h>
#include <stdint.h>

void *memory_alloc(size_t size_bytes);
void *memory_alloc_zeroed(size_t size_bytes);
void *memory_alloc_aligned(size_t alignment, size_t size_bytes); /* alignment: a power of two */
void *memory_realloc(void *block, size_t size_bytes);            /* a NULL block is an allocation */
void *memory_copy(const void *bytes, size_t size_bytes);
char *memory_copy_string(const char *string);
void memory_free(void *block); /* NULL is allowed */

void *memory_try_alloc(size_t size_bytes);                /* NULL when there is none */
void *memory_try_realloc(void *block, size_t size_bytes); /* NULL: none, and block is unchanged */

/* For data that stays: releases the padding that jemalloc adds to a block of a few pages, which is
 * up to a quarter of its size. Call it right after the block was allocated or resized to
 * size_bytes. Returns the block's address from now on, and keeps the first content_bytes. */
void *memory_unpad(void *block, size_t size_bytes, size_t content_bytes);

/* Bytes that an allocation of size_bytes really occupies: the allocator's size class. */
size_t memory_class_bytes(size_t size_bytes);
/* Bytes that this block really occupies: with jemalloc the class of its size; in sanitizer builds
 * the two need not agree, so a sum keeps to one of them. */
size_t memory_block_bytes(const void *block);

/* The size of the kernel's pages: 4, 16 or 64 KiB. The functions below take only whole pages, since
 * the kernel rounds a length up, and would release the bytes behind the end, too. */
size_t memory_page_bytes(void);
/* Rounds a size or an address up to a multiple of `unit`, which is a power of two. */
static inline size_t memory_round_up(size_t bytes, size_t unit) {
    return (bytes + unit - 1) & ~(unit - 1);
}
/* Memory straight from the system, aligned to its size, which is a power of two and whole pages.
 * Never NULL. */
void *memory_map(size_t size_bytes);
void memory_unmap(void *bytes, size_t size_bytes);
/* Asks the system to make huge pages of this memory, or not to; it need not obey. */
void memory_map_huge(void *bytes, size_t size_bytes, bool is_huge);
/* Has all pages there that are about to be written: a fault for each costs several times as
 * much. */
void memory_map_populate(void *bytes, size_t size_bytes);
/* Gives the memory back and keeps the addresses: the content is zero when it is next touched. */
void memory_map_release(void *bytes, size_t size_bytes);

/* The allocator's view of the whole process, in bytes, regions (regions.h) included. Takes tens of
 * microseconds: not per request.
 * Source: jemalloc's stats.*; in sanitizer builds only `allocated` is known, and is an estimate. */
struct memory_totals {
    size_t allocated; /* handed out to the program */
    size_t own;       /* of that, to threads that called memory_allocate_apart() */
    size_t active;    /* in pages that hold at least one allocation */
    size_t resident;  /* mapped and present */
    size_t retained;  /* virtual memory kept without pages */
    size_t muzzy;     /* freed lazily to the system */
    /* Resident memory of the allocator that the program does not use. */
    size_t slab_waste; /* the free space of its partly used slabs */
    size_t cached;     /* freed blocks that threads keep: memory_forget_freed() */
    size_t dirty;      /* free pages: memory_purge() */
    size_t metadata;   /* including an estimate of the padding of large blocks */
};
void memory_totals_read(struct memory_totals *totals);

/* For a thread that works for the server itself, not for a client: what it allocates from now on is
 * counted apart. */
void memory_allocate_apart(void);
/* The calling thread does so. */
bool memory_is_apart(void);

/* Counters of the bytes that one thread has allocated and freed so far. */
struct memory_thread {
    const uint64_t *allocated; /* NULL: not known, as in sanitizer builds */
    const uint64_t *freed;
};
/* The counters of the calling thread, which are gone when it ends. */
struct memory_thread memory_thread_find(void);
/* On that thread: below 0 if it has freed more than it has allocated. Costs two loads. */
static inline int64_t memory_thread_bytes(const struct memory_thread *thread) {
    return thread->allocated == NULL ? 0 : (int64_t)(*thread->allocated - *thread->freed);
}

/* Resident set of the process, in bytes, from the kernel (/proc/self/statm). */
size_t memory_resident_bytes(void);
/* Returns the lower of the limits on the address space and the data segment, or 0. */
uint64_t memory_address_limit(void);

/* Has unused pages given back to the system by and by, by a thread of the allocator's. Once, after
 * signals_init(). */
void memory_give_back(void);
/* What this thread keeps of what it has freed, for its next allocations, is there for all again. */
void memory_forget_freed(void);
/* Gives unused pages back to the system now (MEMORY PURGE). */
void memory_purge(void);

/* The allocator's interfaces for compaction, looked up once. */
struct memory_mover {
    size_t size_bytes_max; /* larger blocks have their own pages; 0 if no block should ever move */
    size_t utilization_name[3];
    size_t arena_name[2];
};
void memory_mover_init(struct memory_mover *mover);
/* Whether a block of at most size_bytes_max is in a slab that is worth emptying. */
bool memory_should_move(const struct memory_mover *mover, const void *block);
/* Moves a block that was allocated with this size into the slab that the allocator is filling.
 * Returns its new address, or the old one if there is no memory. */
void *memory_move(const struct memory_mover *mover, void *block, size_t size_bytes);

/* "jemalloc-5.3.0" or "libc", for INFO. */
const char *memory_allocator_name(void);

/* The allocator's own report, as text; the caller frees it with memory_free(). */
char *memory_report(void);

#endif
