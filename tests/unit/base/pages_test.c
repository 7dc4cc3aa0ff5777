/* base/regions.h on kernels with pages of 4, 16 and 64 KiB. The linker sends this program's calls
 * of sysconf(), mmap() and madvise() to functions that obey the rules of such a kernel. */
#include "base/memory.h"
#include "base/random.h"
#include "base/regions.h"

#include "tests/unit/unit.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PIECES (8 * REGION_PIECES)

/* ---- the kernel ---- */

static size_t page_bytes; /* 0: as on this machine */
static int refused_calls;

long real_sysconf(int name) __asm__("__real_sysconf");
long other_sysconf(int name) __asm__("__wrap_sysconf");
int real_madvise(void *bytes, size_t size_bytes, int advice) __asm__("__real_madvise");
int other_madvise(void *bytes, size_t size_bytes, int advice) __asm__("__wrap_madvise");
/* With 64-bit file offsets, the C library's header renames mmap() to mmap64(). */
typeof(mmap) real_mmap __asm__("__real_mmap64");
typeof(mmap) other_mmap __asm__("__wrap_mmap64");

long other_sysconf(int name) {
    return name == _SC_PAGESIZE && page_bytes != 0 ? (long)page_bytes : real_sysconf(name);
}

/* Returns an anonymous mapping that begins at a pretended page, by trimming a larger one. */
void *other_mmap(void *address, size_t size_bytes, int protection, int flags, int file,
                 off_t offset) {
    const size_t extra_bytes = address == NULL && file == -1 ? page_bytes : 0;
    char *bytes = real_mmap(address, size_bytes + extra_bytes, protection, flags, file, offset);
    if (bytes == MAP_FAILED || extra_bytes == 0) {
        return bytes;
    }
    const size_t skipped = -(uintptr_t)bytes % page_bytes;
    ck_assert(skipped == 0 || munmap(bytes, skipped) == 0);
    ck_assert_int_eq(munmap(bytes + skipped + size_bytes, extra_bytes - skipped), 0);
    return bytes + skipped;
}

/* The address must begin a page, and the length is rounded up to whole pages. */
int other_madvise(void *bytes, size_t size_bytes, int advice) {
    size_t page = (size_t)other_sysconf(_SC_PAGESIZE);
    if ((uintptr_t)bytes % page != 0) {
        refused_calls++;
        errno = EINVAL;
        return -1;
    }
    return real_madvise(bytes, (size_bytes + page - 1) / page * page, advice);
}

/* Pretends pages of 4, 16 or 64 KiB, but none that are smaller than those of this machine. */
static void use_pages(int choice) {
    size_t wanted = (size_t)4096 << (2 * choice);
    page_bytes = wanted > (size_t)real_sysconf(_SC_PAGESIZE) ? wanted : 0;
}

/* ---- pieces with a content ---- */

struct piece {
    char *bytes;
    struct region *region;
};

static struct piece pieces[PIECES];

static char filling_of(int i) {
    return (char)(1 + i % 100);
}

static void take(struct regions *regions, int i) {
    pieces[i].bytes = regions_take(regions, &pieces[i].region);
    memset(pieces[i].bytes, filling_of(i), REGION_PIECE_BYTES);
}

static void check_and_give(struct regions *regions, int i) {
    ck_assert_int_eq(pieces[i].bytes[0], filling_of(i));
    ck_assert_int_eq(pieces[i].bytes[REGION_PIECE_BYTES - 1], filling_of(i));
    regions_give(regions, pieces[i].region, pieces[i].bytes);
    pieces[i].bytes = NULL;
}

static void give_all(struct regions *regions) {
    for (int i = 0; i < PIECES; i++) {
        if (pieces[i].bytes != NULL) {
            check_and_give(regions, i);
        }
    }
    regions_free_all(regions);
    ck_assert_uint_eq(regions_present_bytes(), 0);
    ck_assert_int_eq(refused_calls, 0);
}

START_TEST(a_piece_keeps_its_content_when_its_neighbours_are_released) {
    struct regions regions;
    struct random random;
    use_pages(_i);
    regions_init(&regions);
    random_seed(&random, 1);
    for (int step = 0; step < 12 * PIECES; step++) {
        bool grows = step / (2 * PIECES) % 2 == 0;
        int i = (int)random_below(&random, (uint64_t)PIECES);
        if (grows && pieces[i].bytes == NULL) {
            take(&regions, i);
        } else if (!grows && pieces[i].bytes != NULL) {
            check_and_give(&regions, i);
        }
    }
    give_all(&regions);
}
END_TEST

START_TEST(pages_without_a_taken_piece_go_back_to_the_system) {
    struct regions regions;
    use_pages(_i);
    regions_init(&regions);
    for (int i = 0; i < PIECES; i++) {
        take(&regions, i);
    }
    for (int i = 0; i < PIECES; i++) {
        if (i % REGION_PIECES != 5) {
            check_and_give(&regions, i);
        }
    }
    size_t present = regions_present_bytes() / REGION_PIECE_BYTES;
    ck_assert_uint_eq(present, regions.taken_pieces + regions.idle_pieces);
    ck_assert_uint_le(present, PIECES / 3);
    give_all(&regions);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("pages");
    TCase *sizes = tcase_create("sizes");
    tcase_set_timeout(sizes, 60);
    tcase_add_loop_test(sizes, a_piece_keeps_its_content_when_its_neighbours_are_released, 0, 3);
    tcase_add_loop_test(sizes, pages_without_a_taken_piece_go_back_to_the_system, 0, 3);
    suite_add_tcase(suite, sizes);
    return unit_run(suite);
}
