#include "base/memory.h"

#include "base/assertion.h"
#include "base/buffer.h"
#include "base/crash_context.h"
#include "base/logger.h"
#include "base/numbers.h"
#include "base/paging.h"
#include "base/regions.h"

#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#ifdef HAVE_JEMALLOC
#include <jemalloc/jemalloc.h>
#endif

#ifdef TARN_SANITIZED
/* Where malloc answers NULL, a sanitizer's would end the process: the runtimes ask for this
 * text. */
const char *__asan_default_options(void);
const char *__tsan_default_options(void);

const char *__asan_default_options(void) {
    return "allocator_may_return_null=1";
}

const char *__tsan_default_options(void) {
    return "allocator_may_return_null=1";
}
#endif

#ifdef HAVE_JEMALLOC
/* jemalloc 5.3 has this option. An older one warns on standard error of what it does not know, and
 * keeps up to twenty blocks. */
#if JEMALLOC_VERSION_MAJOR > 5 || (JEMALLOC_VERSION_MAJOR == 5 && JEMALLOC_VERSION_MINOR >= 3)
#define BLOCKS_KEPT ",tcache_nslots_large:8"
#else
#define BLOCKS_KEPT ""
#endif

/* Read by jemalloc when it starts; weak, so that a program may say something else. A thread keeps
 * up to eight freed blocks of each size up to 2 MiB for itself: a large value that is replaced
 * leaves its pages to the next one. Shared ones were given back to the system while others were
 * asked for. */
#define ALLOCATOR_OPTIONS "lg_tcache_max:21" BLOCKS_KEPT
__attribute__((weak)) const char *malloc_conf = ALLOCATOR_OPTIONS;

/* jemalloc normally keeps the addresses of freed memory for the same arena. Under ulimit -v, a few
 * large requests would leave none for other threads or sizes, so it must unmap them instead. */
static void choose_allocator_options(void) {
    if (memory_address_limit() != 0) {
        malloc_conf = ALLOCATOR_OPTIONS ",retain:false";
    }
}

/* Unlike a constructor, this runs before jemalloc starts. */
__attribute__((used, section(".preinit_array"))) static void (*const preinit)(void) =
    choose_allocator_options;
#endif

uint64_t memory_address_limit(void) {
    struct rlimit space = {.rlim_cur = RLIM_INFINITY};
    struct rlimit data = space;
    (void)getrlimit(RLIMIT_AS, &space);
    (void)getrlimit(RLIMIT_DATA, &data);
    const rlim_t bytes = space.rlim_cur < data.rlim_cur ? space.rlim_cur : data.rlim_cur;
    return bytes == RLIM_INFINITY ? 0 : bytes;
}

#define TEXT_OF(token) #token
#define TEXT_OF_VALUE(macro) TEXT_OF(macro)
#define ALL_ARENAS "stats.arenas." TEXT_OF_VALUE(MALLCTL_ARENAS_ALL) "."

/* Written by hand: whoever has no memory cannot format. */
[[noreturn]] static void memory_exhausted(size_t size_bytes) {
    char text[96] = "Out of memory: an allocation of ";
    size_t length = strlen(text);
    length += number_format_unsigned(text + length, size_bytes);
    memcpy(text + length, " bytes failed\n", sizeof(" bytes failed\n"));
    crash_abort(text);
}

/* The C standard lets malloc(0) answer NULL and realloc(block, 0) free: a byte is asked instead. */
static size_t size_at_least_one(size_t size_bytes) {
    return size_bytes + (size_bytes == 0);
}

void *memory_try_alloc(size_t size_bytes) {
    if (UNLIKELY(paging_is_in_use())) {
        return paging_alloc(size_at_least_one(size_bytes), 1);
    }
    return malloc(size_at_least_one(size_bytes));
}

/* A block of this size returns its old pages when it grows, in steps of MOVE_STEP_BYTES. */
#define LARGE_BYTES ((size_t)8 * 1024 * 1024)
#define MOVE_STEP_BYTES ((size_t)1024 * 1024)

/* Moves a large block to a larger allocation, and releases the old pages as they are copied. With
 * realloc(), both copies would be resident for some seconds. Returns NULL if there is no memory. */
static void *grow_in_steps(char *block, size_t size_bytes) {
    char *moved = memory_try_alloc(size_bytes);
    if (moved == NULL) {
        return NULL;
    }
    const size_t old_bytes = memory_block_bytes(block);
    size_t at = -(uintptr_t)block & (memory_page_bytes() - 1);
    memcpy(moved, block, at);
    for (; at + MOVE_STEP_BYTES <= old_bytes; at += MOVE_STEP_BYTES) {
        memcpy(moved + at, block + at, MOVE_STEP_BYTES);
        memory_map_release(block + at, MOVE_STEP_BYTES);
    }
    memcpy(moved + at, block + at, old_bytes - at);
    memory_free(block);
    return moved;
}

void *memory_try_realloc(void *block, size_t size_bytes) {
    if (UNLIKELY(size_bytes > LARGE_BYTES) && block != NULL && file_heap_find(block) == NULL &&
        memory_block_bytes(block) >= LARGE_BYTES && memory_block_bytes(block) < size_bytes) {
        return grow_in_steps(block, size_bytes);
    }
    if (UNLIKELY(paging_is_in_use())) {
        return paging_realloc(block, size_at_least_one(size_bytes));
    }
    return realloc(block, size_at_least_one(size_bytes));
}

void *memory_alloc(size_t size_bytes) {
    void *block = memory_try_alloc(size_bytes);
    if (UNLIKELY(block == NULL)) {
        memory_exhausted(size_bytes);
    }
    return block;
}

void *memory_alloc_zeroed(size_t size_bytes) {
    void *block = UNLIKELY(paging_is_in_use()) ? paging_alloc_zeroed(size_at_least_one(size_bytes))
                                               : calloc(1, size_at_least_one(size_bytes));
    if (UNLIKELY(block == NULL)) {
        memory_exhausted(size_bytes);
    }
    return block;
}

void *memory_alloc_aligned(size_t alignment, size_t size_bytes) {
    ASSERT(alignment != 0);
    ASSERT((alignment & (alignment - 1)) == 0);
    void *block = paging_alloc(size_at_least_one(size_bytes), alignment);
    if (UNLIKELY(block == NULL)) {
        memory_exhausted(size_bytes);
    }
    return block;
}

void *memory_realloc(void *block, size_t size_bytes) {
    void *moved = memory_try_realloc(block, size_bytes);
    if (UNLIKELY(moved == NULL)) {
        memory_exhausted(size_bytes);
    }
    return moved;
}

void *memory_copy(const void *bytes, size_t size_bytes) {
    void *copy = memory_alloc(size_bytes);
    if (size_bytes != 0) {
        memcpy(copy, bytes, size_bytes);
    }
    return copy;
}

char *memory_copy_string(const char *string) {
    return memory_copy(string, strlen(string) + 1);
}

void memory_free(void *block) {
    if (UNLIKELY(paging_is_in_use())) {
        paging_free(block);
        return;
    }
    free(block);
}

size_t memory_page_bytes(void) {
    return (size_t)sysconf(_SC_PAGESIZE);
}

static bool is_whole_pages(const void *bytes, size_t size_bytes) {
    return (((uintptr_t)bytes | size_bytes) & (memory_page_bytes() - 1)) == 0;
}

static char *map_bytes(size_t size_bytes) {
    void *bytes =
        mmap(NULL, size_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (UNLIKELY(bytes == MAP_FAILED)) {
        memory_exhausted(size_bytes);
    }
    return bytes;
}

static void unmap_bytes(void *bytes, size_t size_bytes) {
    ASSERT(is_whole_pages(bytes, size_bytes));
    if (UNLIKELY(munmap(bytes, size_bytes) != 0)) {
        /* A hole needs a mapping more, and the system has a limit of them. */
        memory_map_release(bytes, size_bytes);
    }
}

void *memory_map(size_t size_bytes) {
    char *bytes = paging_map(size_bytes);
    bytes = bytes != NULL ? bytes : map_bytes(size_bytes);
    if (((uintptr_t)bytes & (size_bytes - 1)) == 0) {
        return bytes;
    }
    unmap_bytes(bytes, size_bytes);
    /* Twice as much holds an aligned piece. The last one is kept: the system maps downwards, so the
     * next piece comes to stand beside it. */
    bytes = map_bytes(2 * size_bytes);
    size_t before = size_bytes - ((uintptr_t)bytes & (size_bytes - 1));
    unmap_bytes(bytes, before);
    if (before != size_bytes) {
        unmap_bytes(bytes + before + size_bytes, size_bytes - before);
    }
    return bytes + before;
}

void memory_unmap(void *bytes, size_t size_bytes) {
    if (!paging_unmap(bytes, size_bytes)) {
        unmap_bytes(bytes, size_bytes);
    }
}

void memory_map_huge(void *bytes, size_t size_bytes, bool is_huge) {
    /* A system without huge pages says no. */
    (void)madvise(bytes, size_bytes, is_huge ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
}

void memory_map_populate(void *bytes, size_t size_bytes) {
    ASSERT(is_whole_pages(bytes, size_bytes));
#ifdef MADV_POPULATE_WRITE
    /* Linux before 5.14 says no. */
    (void)madvise(bytes, size_bytes, MADV_POPULATE_WRITE);
#endif
}

void memory_map_release(void *bytes, size_t size_bytes) {
    ASSERT(is_whole_pages(bytes, size_bytes));
    (void)madvise(bytes, size_bytes, MADV_DONTNEED);
}

size_t memory_resident_bytes(void) {
    char text[128];
    int descriptor = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) {
        return 0;
    }
    ssize_t length = read(descriptor, text, sizeof(text) - 1);
    close(descriptor);
    if (length <= 0) {
        return 0;
    }
    text[length] = '\0';
    /* The second field counts resident pages. */
    const char *field = strchr(text, ' ');
    if (field == NULL) {
        return 0;
    }
    return (size_t)strtoull(field, NULL, 10) * memory_page_bytes();
}

#ifdef HAVE_JEMALLOC

size_t memory_class_bytes(size_t size_bytes) {
    return nallocx(size_at_least_one(size_bytes), 0);
}

size_t memory_block_bytes(const void *block) {
    return sallocx(block, 0);
}

/* A statistic, or 0 when this jemalloc was built without. */
static size_t statistic_read(const char *name) {
    size_t value = 0;
    size_t value_bytes = sizeof(value);
    return mallctl(name, &value, &value_bytes, NULL, 0) == 0 ? value : 0;
}

/* Unless it was built otherwise, jemalloc adds one page to each block that is too large for its
 * slabs, and starts the block at a random offset. Version 5.3 has no option that turns this off. */
#define SLAB_BLOCK_HALF_PAGES_MAX 7
/* For a larger block, the added page is not worth a system call. */
#define UNPADDED_PAGES_MAX 12

/* Returns the size of that page, or 0 if there is none. */
static size_t padding_bytes(void) {
    static atomic_size_t known = SIZE_MAX;
    if (UNLIKELY(atomic_load_explicit(&known, memory_order_relaxed) == SIZE_MAX)) {
        bool pads = false;
        if (mallctl("opt.cache_oblivious", &pads, &(size_t){sizeof(pads)}, NULL, 0) != 0) {
            mallctl("config.cache_oblivious", &pads, &(size_t){sizeof(pads)}, NULL, 0);
        }
        atomic_store(&known, pads ? statistic_read("arenas.page") : 0);
    }
    return atomic_load_explicit(&known, memory_order_relaxed);
}

/* A block that is aligned to a page has no offset, so its padding is the whole page after it. */
void *memory_unpad(void *block, size_t size_bytes, size_t content_bytes) {
    const size_t page = padding_bytes();
    if (size_bytes <= page / 2 * SLAB_BLOCK_HALF_PAGES_MAX ||
        size_bytes > page * UNPADDED_PAGES_MAX || file_heap_find(block) != NULL) {
        return block;
    }
    if (((uintptr_t)block & (page - 1)) != 0) {
        void *aligned = mallocx(size_bytes, MALLOCX_ALIGN(page));
        if (aligned == NULL) {
            return block;
        }
        memcpy(aligned, block, content_bytes < size_bytes ? content_bytes : size_bytes);
        dallocx(block, MALLOCX_TCACHE_NONE);
        block = aligned;
    } else if (content_bytes == 0) {
        return block; /* Almost certainly an unpadded block from the thread's cache. */
    }
    memory_map_release((char *)block + sallocx(block, 0), page);
    return block;
}

/* The number of jemalloc's arena for threads that called memory_allocate_apart(). 0: it
 * could not be made, so they use the arena that others use, too. */
static atomic_uint arena_apart;

static void arena_apart_make(void) {
    unsigned arena = 0;
    size_t arena_bytes = sizeof(arena);
    if (mallctl("arenas.create", &arena, &arena_bytes, NULL, 0) == 0) {
        atomic_store(&arena_apart, arena);
    }
}

void memory_allocate_apart(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, arena_apart_make);
    unsigned arena = atomic_load(&arena_apart);
    if (arena == 0) {
        return;
    }
    /* A thread's cache mixes blocks of all arenas: a block that a worker has allocated and this
     * thread has freed would be used again here, and count for the worker. */
    bool has_cache = false;
    mallctl("thread.tcache.enabled", NULL, NULL, &has_cache, sizeof(has_cache));
    mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
}

bool memory_is_apart(void) {
    unsigned arena = 0;
    size_t arena_bytes = sizeof(arena);
    return mallctl("thread.arena", &arena, &arena_bytes, NULL, 0) == 0 && arena != 0 &&
           arena == atomic_load(&arena_apart);
}

static size_t allocated_apart(void) {
    unsigned arena = atomic_load(&arena_apart);
    if (arena == 0) {
        return 0;
    }
    char small[64];
    char large[64];
    snprintf(small, sizeof(small), "stats.arenas.%u.small.allocated", arena);
    snprintf(large, sizeof(large), "stats.arenas.%u.large.allocated", arena);
    return statistic_read(small) + statistic_read(large);
}

void memory_totals_read(struct memory_totals *totals) {
    /* The statistics are those of the last epoch; a new one gathers them anew. */
    uint64_t epoch = 1;
    size_t epoch_bytes = sizeof(epoch);
    mallctl("epoch", &epoch, &epoch_bytes, &epoch, epoch_bytes);
    size_t kept = statistic_read(ALL_ARENAS "tcache_bytes");
    size_t muzzy_pages = statistic_read(ALL_ARENAS "pmuzzy");
    size_t dirty_pages = statistic_read(ALL_ARENAS "pdirty");
    size_t allocated = statistic_read("stats.allocated");
    size_t active = statistic_read("stats.active");
    size_t page_bytes = statistic_read("arenas.page");
    size_t padding = padding_bytes() * (statistic_read(ALL_ARENAS "large.nmalloc") -
                                        statistic_read(ALL_ARENAS "large.ndalloc"));
    size_t resident_padding_max = statistic_read(ALL_ARENAS "large.allocated") / UNPADDED_PAGES_MAX;
    *totals = (struct memory_totals){
        .allocated = allocated - kept + regions_taken_bytes(),
        .own = allocated_apart() + regions_apart_bytes(),
        .active = active + regions_present_bytes(),
        .resident = statistic_read("stats.resident") + regions_present_bytes(),
        .retained = statistic_read("stats.retained"),
        .muzzy = muzzy_pages * page_bytes,
        .slab_waste = active > allocated + padding ? active - allocated - padding : 0,
        .cached = kept,
        .dirty = dirty_pages * page_bytes,
        .metadata = statistic_read("stats.metadata") +
                    (padding < resident_padding_max ? padding : resident_padding_max),
    };
}

struct memory_thread memory_thread_find(void) {
    uint64_t *allocated = NULL;
    uint64_t *freed = NULL;
    size_t bytes = sizeof(allocated);
    if (mallctl("thread.allocatedp", &allocated, &bytes, NULL, 0) != 0 ||
        mallctl("thread.deallocatedp", &freed, &bytes, NULL, 0) != 0) {
        return (struct memory_thread){.allocated = NULL};
    }
    return (struct memory_thread){.allocated = allocated, .freed = freed};
}

void memory_give_back(void) {
    bool is_on = true;
    if (mallctl("background_thread", NULL, NULL, &is_on, sizeof(is_on)) != 0) {
        log_verbose("The allocator cannot return unused memory to the operating system "
                    "automatically. Use MEMORY PURGE to release it.");
    }
}

void memory_forget_freed(void) {
    mallctl("thread.tcache.flush", NULL, NULL, NULL, 0);
}

#define PURGE_TRIES_MAX 20
#define PURGE_RETRY_US 500
#define PURGE_LEFT_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* jemalloc silently skips an arena that another thread is purging. The flag excludes our threads,
 * and the retries outlast jemalloc's own. */
void memory_purge(void) {
    static atomic_flag is_purging = ATOMIC_FLAG_INIT;
    memory_forget_freed();
    while (atomic_flag_test_and_set(&is_purging)) {
        usleep(PURGE_RETRY_US);
    }
    for (int tries = 0; tries < PURGE_TRIES_MAX; tries++) {
        struct memory_totals totals;
        mallctl("arena." TEXT_OF_VALUE(MALLCTL_ARENAS_ALL) ".purge", NULL, NULL, NULL, 0);
        memory_totals_read(&totals);
        if (totals.dirty <= PURGE_LEFT_BYTES_MAX) {
            break;
        }
        usleep(PURGE_RETRY_US);
    }
    atomic_flag_clear(&is_purging);
}

#define NAME_PARTS(name) (sizeof(name) / sizeof((name)[0]))

void memory_mover_init(struct memory_mover *mover) {
    *mover = (struct memory_mover){0};
    if (mallctlnametomib("arenas.lookup", mover->arena_name,
                         &(size_t){NAME_PARTS(mover->arena_name)}) == 0 &&
        mallctlnametomib("experimental.utilization.query", mover->utilization_name,
                         &(size_t){NAME_PARTS(mover->utilization_name)}) == 0) {
        mover->size_bytes_max = statistic_read("arenas.lextent.0.size") - 1;
    }
}

/* The result of experimental.utilization.query. A bin has all slabs of one size class. */
struct utilization {
    uintptr_t filling_slab;
    size_t slab_free;
    size_t slab_blocks;
    size_t slab_bytes;
    size_t bin_free;
    size_t bin_blocks;
};

bool memory_should_move(const struct memory_mover *mover, const void *block) {
    ASSERT_IN_TESTS(file_heap_find(block) == NULL);
    struct utilization found;
    if (mallctlbymib(mover->utilization_name, NAME_PARTS(mover->utilization_name), &found,
                     &(size_t){sizeof(found)}, (void *)&block, sizeof(block)) != 0) {
        return false;
    }
    const bool is_filling = (uintptr_t)block - found.filling_slab < found.slab_bytes;
    const bool is_sparse = found.slab_free * found.bin_blocks >= found.bin_free * found.slab_blocks;
    return found.slab_free != 0 && found.bin_free >= found.slab_blocks && is_sparse && !is_filling;
}

/* The thread's cache would reuse the slab that is being emptied, and another arena would need new
 * slabs. */
void *memory_move(const struct memory_mover *mover, void *block, size_t size_bytes) {
    ASSERT(file_heap_find(block) == NULL);
    unsigned arena = 0;
    if (mallctlbymib(mover->arena_name, NAME_PARTS(mover->arena_name), &arena,
                     &(size_t){sizeof(arena)}, (void *)&block, sizeof(block)) != 0) {
        return block;
    }
    void *moved = mallocx(size_bytes, MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE);
    if (moved == NULL) {
        return block;
    }
    memcpy(moved, block, size_bytes);
    dallocx(block, MALLOCX_TCACHE_NONE);
    return moved;
}

const char *memory_allocator_name(void) {
    return "jemalloc-" TEXT_OF_VALUE(JEMALLOC_VERSION_MAJOR) "." TEXT_OF_VALUE(
        JEMALLOC_VERSION_MINOR) "." TEXT_OF_VALUE(JEMALLOC_VERSION_BUGFIX);
}

static void report_append(void *report, const char *text) {
    buffer_append_string(report, text);
}

char *memory_report(void) {
    struct buffer report = BUFFER_EMPTY;
    malloc_stats_print(report_append, &report, NULL);
    buffer_append_byte(&report, '\0');
    return report.bytes;
}

#else

/* An estimate: what the C library adds is its own secret. Rounded, so that growth steps stay
 * sane. */
size_t memory_class_bytes(size_t size_bytes) {
    size_t rounded = (size_at_least_one(size_bytes) + 15) & ~(size_t)15;
    return rounded < size_bytes ? size_bytes : rounded;
}

size_t memory_block_bytes(const void *block) {
    union {
        const void *lent;
        void *asked;
    } same = {.lent = block};
    return malloc_usable_size(same.asked);
}

void memory_totals_read(struct memory_totals *totals) {
    struct mallinfo2 allocator = mallinfo2();
    size_t resident = memory_resident_bytes();
    *totals = (struct memory_totals){
        .allocated = allocator.uordblks + allocator.hblkhd,
        .active = allocator.arena + allocator.hblkhd,
        .resident = resident,
    };
}

void *memory_unpad(void *block, size_t size_bytes, size_t content_bytes) {
    (void)size_bytes;
    (void)content_bytes;
    return block;
}

void memory_allocate_apart(void) {
}

bool memory_is_apart(void) {
    return false;
}

struct memory_thread memory_thread_find(void) {
    return (struct memory_thread){.allocated = NULL};
}

void memory_give_back(void) {
}

void memory_forget_freed(void) {
}

void memory_purge(void) {
    malloc_trim(0);
}

void memory_mover_init(struct memory_mover *mover) {
    *mover = (struct memory_mover){0};
}

bool memory_should_move(const struct memory_mover *mover, const void *block) {
    (void)mover;
    (void)block;
    return false;
}

void *memory_move(const struct memory_mover *mover, void *block, size_t size_bytes) {
    (void)mover;
    ASSERT(file_heap_find(block) == NULL);
    void *moved = memory_copy(block, size_bytes);
    memory_free(block);
    return moved;
}

const char *memory_allocator_name(void) {
    return "libc";
}

char *memory_report(void) {
    struct memory_totals totals;
    memory_totals_read(&totals);
    struct buffer report = BUFFER_EMPTY;
    buffer_format(&report, "libc allocator: %zu bytes allocated, %zu active, %zu resident\n",
                  totals.allocated, totals.active, totals.resident);
    buffer_append_byte(&report, '\0');
    return report.bytes;
}

#endif
