/* File heap: an allocator whose memory is a shared mapping of an unnamed temporary file. The kernel
 * can write that memory back and reclaim it, even without swap space. paging.h decides which
 * allocations come from here.
 *
 *   file: | header | object | header | object | ... top ... reserved
 *
 * Invariants
 *  1. Disk space is reserved before an object is handed out, so a full disk fails an allocation
 *     and not a later store into the object.
 *  2. The owner and each live object hold a reference. The last reference removes the file.
 *  3. Only the owner allocates, and only objects that the owner frees are reused. Any thread may
 *     free an object.
 *
 * Functions that can fail return NULL and set *error to a negative errno.
 */
#ifndef TARN_BASE_FILE_HEAP_H
#define TARN_BASE_FILE_HEAP_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define FILE_HEAPS_MAX 64
#define FILE_HEAP_ALIGNMENT_MIN ((size_t)16)

struct file_heap;

/* One bit for each file heap of the process. */
extern atomic_uint_least64_t file_heaps_in_use;

struct file_heap_plan {
    const char *directory;
    uint64_t spare_bytes; /* of the file system, which the heap never takes */
    size_t object_bytes;  /* of the heap's only object, or 0 if it will have many */
};
struct file_heap *file_heap_open(const struct file_heap_plan *plan, int *error);
/* Drops the owner's reference. Live objects stay valid. */
void file_heap_close(struct file_heap *heap);

/* The alignment is a power of two, and at least FILE_HEAP_ALIGNMENT_MIN. */
void *file_heap_alloc(struct file_heap *heap, size_t size_bytes, size_t alignment, int *error);
/* Makes the object hold size_bytes without moving it. Returns false if that is not possible.
 * is_owner, here and below: the calling thread owns the heap. */
bool file_heap_extend(struct file_heap *heap, void *object, size_t size_bytes, bool is_owner);
void file_heap_free(struct file_heap *heap, void *object, bool is_owner);

/* Returns the heap that contains the address, or NULL. Any thread; takes no lock. */
struct file_heap *file_heap_find(const void *address);
/* The usable size, which is at least memory_class_bytes() of the requested size. */
size_t file_heap_object_bytes(const void *object);

/* Removes the heap's pages from the resident set. Their content stays in the page cache. */
void file_heap_trim(struct file_heap *heap);

/* For the handler of SIGBUS. A file system can refuse a store despite invariant 1, if it copies on
 * write or has become read-only. This makes the mapping private, so that stores go to ordinary
 * memory, and makes further allocations fail with -EIO. Returns whether the access can be retried.
 */
bool file_heap_rescue(const void *address);

#endif
