#include "base/memory.h"

#include "base/assertion.h"
#include "base/buffer.h"
#include "base/logger.h"
#include "base/numbers.h"
#include "base/regions.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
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
__attribute__((weak)) const char *malloc_conf = "lg_tcache_max:21" BLOCKS_KEPT;
#endif

#define TEXT_OF(token) #token
#define TEXT_OF_VALUE(macro) TEXT_OF(macro)

/* Written by hand: whoever has no memory cannot format. */
static _Noreturn void memory_exhausted(size_t size_bytes) {
    char text[96] = "Out of memory: an allocation of ";
    size_t length = strlen(text);
    length += number_format_unsigned(text + length, size_bytes);
    memcpy(text + length, " bytes failed\n", sizeof(" bytes failed\n"));
    logger_write_raw(text);
    abort();
}

/* The C standard lets malloc(0) answer NULL and realloc(block, 0) free: a byte is asked instead. */
static size_t size_at_least_one(size_t size_bytes) {
    return size_bytes + (size_bytes == 0);
}

void *memory_try_alloc(size_t size_bytes) {
    return malloc(size_at_least_one(size_bytes));
}

void *memory_try_realloc(void *block, size_t size_bytes) {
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
    void *block = calloc(1, size_at_least_one(size_bytes));
    if (UNLIKELY(block == NULL)) {
        memory_exhausted(size_bytes);
    }
    return block;
}

void *memory_alloc_aligned(size_t alignment, size_t size_bytes) {
    ASSERT(alignment != 0);
    ASSERT((alignment & (alignment - 1)) == 0);
    void *block = NULL;
    size_t least = alignment < sizeof(void *) ? sizeof(void *) : alignment;
    if (UNLIKELY(posix_memalign(&block, least, size_at_least_one(size_bytes)) != 0)) {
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

void *memory_map(size_t size_bytes) {
    char *bytes = map_bytes(size_bytes);
    if (((uintptr_t)bytes & (size_bytes - 1)) == 0) {
        return bytes;
    }
    memory_unmap(bytes, size_bytes);
    /* Twice as much holds an aligned piece. The last one is kept: the system maps downwards, so the
     * next piece comes to stand beside it. */
    bytes = map_bytes(2 * size_bytes);
    size_t before = size_bytes - ((uintptr_t)bytes & (size_bytes - 1));
    memory_unmap(bytes, before);
    if (before != size_bytes) {
        memory_unmap(bytes + before + size_bytes, size_bytes - before);
    }
    return bytes + before;
}

void memory_unmap(void *bytes, size_t size_bytes) {
    ASSERT(is_whole_pages(bytes, size_bytes));
    if (UNLIKELY(munmap(bytes, size_bytes) != 0)) {
        /* A hole needs a mapping more, and the system has a limit of them. */
        memory_map_release(bytes, size_bytes);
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
    size_t kept = statistic_read("stats.arenas." TEXT_OF_VALUE(MALLCTL_ARENAS_ALL) ".tcache_bytes");
    size_t muzzy_pages =
        statistic_read("stats.arenas." TEXT_OF_VALUE(MALLCTL_ARENAS_ALL) ".pmuzzy");
    *totals = (struct memory_totals){
        .allocated = statistic_read("stats.allocated") - kept + regions_taken_bytes(),
        .own = allocated_apart() + regions_apart_bytes(),
        .active = statistic_read("stats.active") + regions_present_bytes(),
        .resident = statistic_read("stats.resident") + regions_present_bytes(),
        .retained = statistic_read("stats.retained"),
        .muzzy = muzzy_pages * statistic_read("arenas.page"),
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

void memory_purge(void) {
    memory_forget_freed();
    mallctl("arena." TEXT_OF_VALUE(MALLCTL_ARENAS_ALL) ".purge", NULL, NULL, NULL, 0);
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
