#define _GNU_SOURCE 1

#include "base/file_heap.h"

#include "base/assertion.h"
#include "base/headroom.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* Disk space is reserved in steps of this size. Freed objects of this size return their space. */
#define STEP_BYTES ((size_t)1024 * 1024)
/* A heap maps up to this multiple of its only object, or else of the machine's memory. */
#define ADDRESS_FACTOR 8
#ifdef TARN_SANITIZED
#define ORDER_MAX 32 /* ThreadSanitizer leaves a program few addresses. */
#else
#define ORDER_MAX 44
#endif
#define ORDER_MIN 24
#define ORDER_MASK ((uintptr_t)63)
/* Size classes for each doubling, as in jemalloc. */
#define CLASS_BITS 2
#define CLASSES (64 << CLASS_BITS)

struct header {
    size_t object_bytes;
    struct header *next_free;
};

static_assert(sizeof(struct header) <= FILE_HEAP_ALIGNMENT_MIN, "a header costs one alignment");
static_assert(FILE_HEAPS_MAX == 64, "a word has a bit for every heap");

struct file_heap {
    /* The mapping's address and, in ORDER_MASK, the logarithm of its size; or 0. One word lets
     * file_heap_find() run while other heaps come and go. */
    atomic_uintptr_t range;
    char *bytes;
    size_t mapped_bytes;
    uint64_t spare_bytes;
    int fd;
    atomic_bool is_private;
    atomic_uint faults;
    struct header *free[CLASSES];
    atomic_size_t references;
    size_t top;
    size_t reserved;
};

atomic_uint_least64_t file_heaps_in_use;
static struct file_heap heaps[FILE_HEAPS_MAX];

/* ---- lifecycle ---- */

/* Returns an unused element of `heaps`, or NULL. */
static struct file_heap *claim(void) {
    for (unsigned i = 0; i < FILE_HEAPS_MAX; i++) {
        const uint64_t bit = UINT64_C(1) << i;
        if ((atomic_fetch_or(&file_heaps_in_use, bit) & bit) == 0) {
            return &heaps[i];
        }
    }
    return NULL;
}

/* Removes the mapping and the file, as far as they exist. */
static void destroy(struct file_heap *heap) {
    if (atomic_exchange(&heap->range, 0) != 0) {
        munmap(heap->bytes, heap->mapped_bytes);
    }
    if (heap->fd >= 0) {
        close(heap->fd);
    }
    atomic_fetch_and(&file_heaps_in_use, ~(UINT64_C(1) << (heap - heaps)));
}

/* Returns the descriptor of a new file without a name, or -1 with errno. */
static int create_file(const char *directory) {
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0 || errno != EOPNOTSUPP) {
        return fd;
    }
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/temp-paging-XXXXXX", directory);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        unlink(path);
    }
    return fd;
}

static unsigned floor_log2(uint64_t number) {
    return 63 - (unsigned)__builtin_clzll(number | 1);
}

/* Maps all addresses that the heap may ever use, because objects cannot move. Under RLIMIT_AS, it
 * leaves most of the free addresses to allocations that must not fail. */
static bool map_file(struct file_heap *heap, size_t object_bytes) {
    const uint64_t machine = (uint64_t)sysconf(_SC_PHYS_PAGES) * memory_page_bytes();
    uint64_t wanted = (object_bytes != 0 ? object_bytes : machine) * ADDRESS_FACTOR;
    struct rlimit limit;
    const bool is_limited = getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
    if (is_limited && limit.rlim_cur / ADDRESS_FACTOR < wanted) {
        wanted = limit.rlim_cur / ADDRESS_FACTOR;
    }
    for (unsigned order = floor_log2(wanted); order >= ORDER_MIN; order--) {
        heap->mapped_bytes = (size_t)1 << order;
        if (order > ORDER_MAX || (is_limited && !headroom_fits(heap->mapped_bytes / 2))) {
            continue;
        }
        heap->bytes =
            mmap(NULL, heap->mapped_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, heap->fd, 0);
        if (heap->bytes != MAP_FAILED) {
            (void)madvise(heap->bytes, heap->mapped_bytes, MADV_DONTDUMP);
            atomic_store(&heap->range, (uintptr_t)heap->bytes | order);
            return true;
        }
    }
    return false;
}

struct file_heap *file_heap_open(const struct file_heap_plan *plan, int *error) {
    struct file_heap *heap = claim();
    if (heap == NULL) {
        *error = -EMFILE;
        return NULL;
    }
    heap->fd = create_file(plan->directory);
    if (heap->fd < 0 || !map_file(heap, plan->object_bytes)) {
        *error = heap->fd < 0 ? -errno : -ENOMEM;
        destroy(heap);
        return NULL;
    }
    for (size_t i = 0; i < CLASSES; i++) {
        heap->free[i] = NULL;
    }
    heap->spare_bytes = plan->spare_bytes;
    heap->top = 0;
    heap->reserved = 0;
    atomic_store(&heap->is_private, false);
    atomic_store(&heap->faults, 0);
    atomic_store(&heap->references, 1);
    return heap;
}

void file_heap_close(struct file_heap *heap) {
    if (atomic_fetch_sub(&heap->references, 1) == 1) {
        destroy(heap);
    }
}

struct file_heap *file_heap_find(const void *address) {
    for (uint64_t left = atomic_load(&file_heaps_in_use); left != 0; left &= left - 1) {
        struct file_heap *heap = &heaps[__builtin_ctzll(left)];
        const uintptr_t range = atomic_load(&heap->range);
        const uintptr_t offset = (uintptr_t)address - (range & ~ORDER_MASK);
        if (range != 0 && offset >> (range & ORDER_MASK) == 0) {
            return heap;
        }
    }
    return NULL;
}

/* ---- disk space ---- */

static size_t offset_of(const struct file_heap *heap, const void *address) {
    return (size_t)((const char *)address - heap->bytes);
}

/* Reserves disk space for a range of the file. Returns 0 or a negative errno. */
static int reserve(const struct file_heap *heap, size_t offset, size_t length) {
    struct statvfs disk;
    if (fstatvfs(heap->fd, &disk) == 0 && disk.f_blocks != 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize < heap->spare_bytes + length) {
        return -ENOSPC;
    }
    int error;
    do {
        error = posix_fallocate(heap->fd, (off_t)offset, (off_t)length);
    } while (error == EINTR);
    return -error;
}

/* Takes a range at or above the top. A gap below it stays a hole. Returns 0 or a negative errno. */
static int raise_top(struct file_heap *heap, size_t offset, size_t length) {
    const size_t end = offset + length;
    if (end > heap->mapped_bytes) {
        return -ENOMEM;
    }
    if (end > heap->reserved) {
        const size_t page = offset & ~(memory_page_bytes() - 1);
        const size_t first = page > heap->reserved ? page : heap->reserved;
        const int error = reserve(heap, first, memory_round_up(end, STEP_BYTES) - first);
        if (error != 0) {
            return error;
        }
        heap->reserved = memory_round_up(end, STEP_BYTES);
    }
    heap->top = end;
    return 0;
}

/* Returns the disk space of a freed object's whole pages, which then need no write-back. */
static void punch(const struct file_heap *heap, const void *object) {
    const size_t page = memory_page_bytes();
    const size_t first = memory_round_up(offset_of(heap, object), page);
    const size_t end = (offset_of(heap, object) + file_heap_object_bytes(object)) & ~(page - 1);
    (void)fallocate(heap->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)first,
                    (off_t)(end - first));
}

/* ---- objects ---- */

static size_t class_bytes(size_t size_bytes) {
    const size_t least = memory_round_up(memory_class_bytes(size_bytes), FILE_HEAP_ALIGNMENT_MIN);
    return memory_round_up(least, ((size_t)1 << floor_log2(least)) >> CLASS_BITS);
}

static struct header **free_list(struct file_heap *heap, size_t object_bytes) {
    const unsigned order = floor_log2(object_bytes);
    const size_t step = ((object_bytes << CLASS_BITS) >> order) & ((1U << CLASS_BITS) - 1);
    return &heap->free[(order << CLASS_BITS) + step];
}

size_t file_heap_object_bytes(const void *object) {
    return ((const struct header *)object - 1)->object_bytes;
}

/* Returns 0 if the heap can try to provide this size, and otherwise a negative errno. */
static int check_request(const struct file_heap *heap, size_t size_bytes) {
    if (atomic_load(&heap->is_private)) {
        return -EIO;
    }
    return size_bytes > heap->mapped_bytes ? -ENOMEM : 0;
}

void *file_heap_alloc(struct file_heap *heap, size_t size_bytes, size_t alignment, int *error) {
    ASSERT(alignment >= FILE_HEAP_ALIGNMENT_MIN);
    *error = check_request(heap, size_bytes);
    if (*error != 0) {
        return NULL;
    }
    const size_t size = class_bytes(size_bytes);
    struct header **list = free_list(heap, size);
    struct header *header = *list;
    if (header != NULL && (uintptr_t)(header + 1) % alignment == 0) {
        *error = size < STEP_BYTES ? 0 : reserve(heap, offset_of(heap, header + 1), size);
        *list = *error == 0 ? header->next_free : header;
    } else {
        const uintptr_t lowest = (uintptr_t)heap->bytes + heap->top + sizeof(*header);
        const size_t offset = heap->top + (memory_round_up(lowest, alignment) - lowest);
        header = (void *)(heap->bytes + offset);
        *error = raise_top(heap, offset, sizeof(*header) + size);
    }
    if (*error != 0) {
        return NULL;
    }
    header->object_bytes = size;
    atomic_fetch_add(&heap->references, 1);
    return header + 1;
}

bool file_heap_extend(struct file_heap *heap, void *object, size_t size_bytes, bool is_owner) {
    struct header *header = (struct header *)object - 1;
    if (size_bytes <= header->object_bytes) {
        return size_bytes > header->object_bytes / 2;
    }
    /* The holder of the last reference is as exclusive as the owner. */
    if ((!is_owner && atomic_load(&heap->references) != 1) || size_bytes < STEP_BYTES ||
        check_request(heap, size_bytes) != 0 ||
        offset_of(heap, object) + header->object_bytes != heap->top ||
        raise_top(heap, heap->top, class_bytes(size_bytes) - header->object_bytes) != 0) {
        return false;
    }
    header->object_bytes = class_bytes(size_bytes);
    return true;
}

void file_heap_free(struct file_heap *heap, void *object, bool is_owner) {
    if (is_owner) {
        struct header *header = (struct header *)object - 1;
        struct header **list = free_list(heap, header->object_bytes);
        if (header->object_bytes >= STEP_BYTES) {
            punch(heap, object);
        }
        header->next_free = *list;
        *list = header;
    }
    file_heap_close(heap);
}

/* ---- the mapping ---- */

void file_heap_trim(struct file_heap *heap) {
    if (!atomic_load(&heap->is_private)) {
        memory_map_release(heap->bytes, heap->reserved);
    }
}

/* Other threads can fault while the first one replaces the mapping. They retry this often, once per
 * millisecond. */
#define FAULTS_MAX 1000

bool file_heap_rescue(const void *address) {
    struct file_heap *heap = file_heap_find(address);
    if (heap == NULL) {
        return false;
    }
    if (atomic_exchange(&heap->is_private, true)) {
        (void)poll(NULL, 0, 1);
        return atomic_fetch_add(&heap->faults, 1) < FAULTS_MAX;
    }
    return mmap(heap->bytes, heap->reserved, PROT_READ | PROT_WRITE,
                MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE, heap->fd, 0) != MAP_FAILED;
}
