/* base/regions.h: pieces of huge pages, what is kept of them and what goes back. */
#include "base/regions.h"

#include "base/memory.h"
#include "base/random.h"

#include "tests/unit/unit.h"

#include <string.h>
#include <sys/mman.h>

struct piece {
    char *bytes;
    struct region *region;
};

static struct piece take(struct regions *regions) {
    struct piece piece;
    piece.bytes = regions_take(regions, &piece.region);
    ck_assert_uint_eq((uintptr_t)piece.bytes % REGION_PIECE_BYTES, 0);
    return piece;
}

static void give(struct regions *regions, struct piece *piece) {
    regions_give(regions, piece->region, piece->bytes);
    piece->bytes = NULL;
}

START_TEST(regions_are_aligned_and_their_pieces_lie_beside_each_other) {
    struct regions regions;
    regions_init(&regions);
    struct piece pieces[REGION_PIECES + 1];
    for (int i = 0; i <= REGION_PIECES; i++) {
        pieces[i] = take(&regions);
    }
    ck_assert_uint_eq((uintptr_t)pieces[0].bytes % REGION_BYTES, 0);
    for (int i = 1; i < REGION_PIECES; i++) {
        ck_assert_ptr_eq(pieces[i].bytes, pieces[0].bytes + (size_t)i * REGION_PIECE_BYTES);
    }
    ck_assert_ptr_ne(pieces[REGION_PIECES].region, pieces[0].region);
    ck_assert_uint_eq(regions.count, 2);
    for (int i = 0; i <= REGION_PIECES; i++) {
        give(&regions, &pieces[i]);
    }
    regions_free_all(&regions);
}
END_TEST

START_TEST(regions_go_back_when_they_are_empty_but_for_the_last) {
    enum { PIECES = 5 * REGION_PIECES };
    static struct piece pieces[PIECES];
    struct regions regions;
    regions_init(&regions);
    for (int i = 0; i < PIECES; i++) {
        pieces[i] = take(&regions);
    }
    ck_assert_uint_eq(regions.count, 5);
    for (int i = 0; i < PIECES; i++) {
        give(&regions, &pieces[i]);
    }
    ck_assert_uint_eq(regions.count, 1);
    ck_assert_uint_eq(regions.taken_pieces, 0);
    ck_assert_uint_le(regions.idle_pieces, REGION_PIECES);
    regions_free_all(&regions);
    ck_assert_uint_eq(regions.count, 0);
    ck_assert_uint_eq(regions.idle_pieces, 0);
}
END_TEST

START_TEST(regions_keep_few_pieces_that_nobody_uses_and_say_what_is_there) {
    enum { PIECES = 40 * REGION_PIECES };
    static struct piece pieces[PIECES];
    size_t taken = regions_taken_bytes();
    size_t present = regions_present_bytes();
    struct regions regions;
    regions_init(&regions);
    for (int i = 0; i < PIECES; i++) {
        pieces[i] = take(&regions);
        memset(pieces[i].bytes, i % 251, REGION_PIECE_BYTES);
    }
    ck_assert_uint_eq(regions_taken_bytes() - taken, PIECES * REGION_PIECE_BYTES);
    ck_assert_uint_eq(regions_present_bytes() - present, PIECES * REGION_PIECE_BYTES);
    size_t resident = memory_resident_bytes();
    /* One of each region's pieces stays: no region is empty. */
    for (int i = 0; i < PIECES; i++) {
        if (i % REGION_PIECES != 7) {
            give(&regions, &pieces[i]);
        }
    }
    size_t kept = regions.taken_pieces;
    ck_assert_uint_eq(kept, 40);
    ck_assert_uint_eq(regions.count, 40);
    size_t idle_max = REGION_PIECES + kept / REGION_IDLE_SHARE;
    ck_assert_uint_le(regions.idle_pieces, idle_max);
    ck_assert_uint_eq(regions_taken_bytes() - taken, kept * REGION_PIECE_BYTES);
    ck_assert_uint_eq(regions_present_bytes() - present,
                      (kept + regions.idle_pieces) * REGION_PIECE_BYTES);
    static char content[REGION_PIECE_BYTES];
    /* The system agrees. */
    ck_assert_uint_le(memory_resident_bytes(),
                      resident - (PIECES - kept - idle_max) * REGION_PIECE_BYTES / 2);
    for (int i = 7; i < PIECES; i += REGION_PIECES) {
        memset(content, i % 251, sizeof(content));
        ck_assert_mem_eq(pieces[i].bytes, content, sizeof(content));
        give(&regions, &pieces[i]);
    }
    regions_free_all(&regions);
    ck_assert_uint_eq(regions_taken_bytes(), taken);
    ck_assert_uint_eq(regions_present_bytes(), present);
}
END_TEST

START_TEST(a_small_heap_has_no_memory_for_pages_that_it_has_not_used) {
    struct regions regions;
    regions_init(&regions);
    struct piece piece = take(&regions);
    unsigned char is_resident = 1;
    ck_assert_int_eq(mincore(piece.bytes, 1, &is_resident), 0);
    ck_assert_uint_eq(is_resident & 1, 0);
    give(&regions, &piece);
    regions_free_all(&regions);
}
END_TEST

START_TEST(regions_give_no_piece_twice_whatever_the_order) {
    enum { PIECES = 12 * REGION_PIECES, STEPS = 20000 };
    static struct piece pieces[PIECES];
    memset(pieces, 0, sizeof(pieces));
    struct regions regions;
    regions_init(&regions);
    struct random random;
    random_seed(&random, 5);
    size_t taken = 0;
    for (int step = 0; step < STEPS; step++) {
        /* Mostly growing, then mostly shrinking, again and again. */
        bool grows = random_below(&random, 10) < (step / 2500 % 2 == 0 ? 8 : 2);
        size_t i = (size_t)random_below(&random, PIECES);
        if (pieces[i].bytes == NULL && grows) {
            pieces[i] = take(&regions);
            memcpy(pieces[i].bytes, &i, sizeof(i));
            memcpy(pieces[i].bytes + REGION_PIECE_BYTES - sizeof(i), &i, sizeof(i));
            taken++;
        } else if (pieces[i].bytes != NULL && !grows) {
            ck_assert_mem_eq(pieces[i].bytes, &i, sizeof(i));
            ck_assert_mem_eq(pieces[i].bytes + REGION_PIECE_BYTES - sizeof(i), &i, sizeof(i));
            give(&regions, &pieces[i]);
            taken--;
        }
        ck_assert_uint_eq(regions.taken_pieces, taken);
        ck_assert_uint_ge(regions.count * REGION_PIECES, taken + regions.idle_pieces);
    }
    for (size_t i = 0; i < PIECES; i++) {
        if (pieces[i].bytes != NULL) {
            ck_assert_mem_eq(pieces[i].bytes, &i, sizeof(i));
            give(&regions, &pieces[i]);
        }
    }
    regions_free_all(&regions);
}
END_TEST

START_TEST(memory_that_is_mapped_is_aligned_to_its_size) {
    void *maps[6];
    for (int i = 0; i < 6; i++) {
        /* What lies between makes the system's next place an odd one. */
        size_t size = REGION_BYTES << (i % 3);
        maps[i] = memory_map(size);
        ck_assert_uint_eq((uintptr_t)maps[i] % size, 0);
        memset(maps[i], 1, size);
        memory_map_release(maps[i], size);
        ck_assert_int_eq(*(char *)maps[i], 0);
    }
    for (int i = 0; i < 6; i++) {
        memory_unmap(maps[i], REGION_BYTES << (i % 3));
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        regions_are_aligned_and_their_pieces_lie_beside_each_other,
        regions_go_back_when_they_are_empty_but_for_the_last,
        regions_keep_few_pieces_that_nobody_uses_and_say_what_is_there,
        a_small_heap_has_no_memory_for_pages_that_it_has_not_used,
        regions_give_no_piece_twice_whatever_the_order,
        memory_that_is_mapped_is_aligned_to_its_size,
    };
    return unit_run(unit_suite("regions", tests, UNIT_COUNT(tests)));
}
