#include "base/regions.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <stdatomic.h>

/* The number of a heap's first pieces that are not populated in advance. */
#define LAZY_PIECES 16
#define ALL_PIECES UINT64_MAX

static_assert(REGION_PIECES == 64, "a word has a bit for every piece");

/* Of the whole process. */
static atomic_size_t taken_bytes;
static atomic_size_t present_bytes;
static atomic_size_t apart_bytes;

#define PIECE ((ptrdiff_t)REGION_PIECE_BYTES)

/* Adds bytes, which may be negative, to a total. */
static void count(atomic_size_t *total, ptrdiff_t bytes) {
    atomic_fetch_add_explicit(total, (size_t)bytes, memory_order_relaxed);
}

/* Adds bytes to the memory that heaps have taken. */
static void count_taken(const struct regions *regions, ptrdiff_t bytes) {
    count(&taken_bytes, bytes);
    if (regions->is_apart) {
        count(&apart_bytes, bytes);
    }
}

void regions_init(struct regions *regions) {
    size_t page_pieces = (memory_page_bytes() + REGION_PIECE_BYTES - 1) / REGION_PIECE_BYTES;
    ASSERT(page_pieces <= REGION_PIECES);
    *regions = (struct regions){
        .spare_pieces = REGION_PIECES, .page_pieces = page_pieces, .is_apart = memory_is_apart()};
    list_init(&regions->open);
}

static struct region *region_new(struct regions *regions) {
    struct region *region = memory_alloc(sizeof(*region));
    *region = (struct region){
        .bytes = memory_map(REGION_BYTES),
        .free = ALL_PIECES,
        .is_huge = regions->count != 0,
    };
    memory_map_huge(region->bytes, REGION_BYTES, region->is_huge);
    list_push_front(&regions->open, &region->link);
    regions->count++;
    return region;
}

static void region_free(struct regions *regions, struct region *region) {
    ASSERT(region->free == ALL_PIECES);
    ASSERT(region->omitted_bytes == 0);
    int idle = __builtin_popcountll(region->idle);
    regions->idle_pieces -= (size_t)idle;
    count(&present_bytes, -idle * PIECE);
    regions->count--;
    list_remove(&region->link);
    memory_unmap(region->bytes, REGION_BYTES);
    memory_free(region);
}

void regions_free_all(struct regions *regions) {
    ASSERT(regions->taken_pieces == 0);
    while (!list_is_empty(&regions->open)) {
        region_free(regions, LIST_ENTRY(regions->open.next, struct region, link));
    }
    ASSERT(regions->count == 0);
}

/* The pieces that share a page of the kernel with the piece at `index`, as bits. */
static uint64_t page_of(const struct regions *regions, size_t index) {
    uint64_t first_page = ALL_PIECES >> (REGION_PIECES - regions->page_pieces);
    return first_page << (index - index % regions->page_pieces);
}

static char *first_piece(const struct region *region, uint64_t pieces) {
    return region->bytes + (size_t)__builtin_ctzll(pieces) * REGION_PIECE_BYTES;
}

/* Gets memory for the free pieces of one page, which become idle. The first pieces of a heap get
 * theirs on first use, because most slabs of a small heap are partly empty. */
static void page_populate(struct regions *regions, struct region *region, uint64_t page) {
    ASSERT((page & ~region->free) == 0);
    if (regions->taken_pieces >= LAZY_PIECES) {
        memory_map_populate(first_piece(region, page), regions->page_pieces * REGION_PIECE_BYTES);
    }
    region->idle |= page;
    regions->idle_pieces += regions->page_pieces;
    count(&present_bytes, (ptrdiff_t)regions->page_pieces * PIECE);
}

/* Returns pages to the system, which must not fill the gap to make a huge page. */
static void release(struct region *region, void *pages, size_t size_bytes) {
    if (region->is_huge) {
        region->is_huge = false;
        memory_map_huge(region->bytes, REGION_BYTES, false);
    }
    memory_map_release(pages, size_bytes);
}

/* Returns the memory of one page, whose pieces are all idle, to the system. */
static void page_release(struct regions *regions, struct region *region, uint64_t page) {
    release(region, first_piece(region, page), regions->page_pieces * REGION_PIECE_BYTES);
    region->idle &= ~page;
    regions->idle_pieces -= regions->page_pieces;
    count(&present_bytes, -(ptrdiff_t)regions->page_pieces * PIECE);
}

/* Moves a region with free pieces to its end of the open list (invariant 1). */
static void region_sort(struct regions *regions, struct region *region) {
    list_remove(&region->link);
    (region->idle != 0 ? list_push_front : list_push_back)(&regions->open, &region->link);
}

/* Releases idle pages of the first regions while there are too many (invariant 3). */
static void release_excess(struct regions *regions) {
    while (regions->idle_pieces >
           regions->spare_pieces + regions->taken_pieces / REGION_IDLE_SHARE) {
        struct region *region = LIST_ENTRY(regions->open.next, struct region, link);
        ASSERT(region->idle != 0);
        uint64_t page = 0;
        for (uint64_t left = region->idle; page == 0 || (page & ~region->idle) != 0;
             left &= ~page) {
            if (left == 0) {
                return; /* Invariant 4. */
            }
            page = page_of(regions, (size_t)__builtin_ctzll(left));
        }
        page_release(regions, region, page);
        region_sort(regions, region);
    }
}

/* Asks for a huge page if all of the region is in use. */
static void offer_huge_page(struct region *region) {
    if (!region->is_huge && region->free == 0 && region->omitted_bytes == 0) {
        region->is_huge = true;
        memory_map_huge(region->bytes, REGION_BYTES, true);
    }
}

void *regions_take(struct regions *regions, struct region **taken_from) {
    struct region *region = list_is_empty(&regions->open)
                                ? region_new(regions)
                                : LIST_ENTRY(regions->open.next, struct region, link);
    if (region->idle == 0) {
        page_populate(regions, region, page_of(regions, (size_t)__builtin_ctzll(region->free)));
    }
    uint64_t bit = UINT64_C(1) << __builtin_ctzll(region->idle);
    region->idle &= ~bit;
    regions->idle_pieces--;
    region->free &= ~bit;
    if (region->free == 0) {
        list_remove(&region->link);
        offer_huge_page(region);
    } else if (region->idle == 0 && regions->idle_pieces != 0) {
        region_sort(regions, region);
    }
    regions->taken_pieces++;
    count_taken(regions, PIECE);
    *taken_from = region;
    return first_piece(region, bit);
}

void regions_give(struct regions *regions, struct region *region, void *piece) {
    size_t index = (size_t)((char *)piece - region->bytes) / REGION_PIECE_BYTES;
    uint64_t bit = UINT64_C(1) << index;
    ASSERT((region->free & bit) == 0);
    region->free |= bit;
    region->idle |= bit;
    regions->idle_pieces++;
    regions->taken_pieces--;
    count_taken(regions, -PIECE);
    region_sort(regions, region);
    if (region->free == ALL_PIECES && regions->open.next != regions->open.previous) {
        region_free(regions, region);
    }
    release_excess(regions);
}

/* Adds a part of a piece to the counts of taken and present memory. */
static void count_part(const struct regions *regions, ptrdiff_t bytes) {
    count_taken(regions, bytes);
    count(&present_bytes, bytes);
}

void regions_omit(struct regions *regions, struct region *region, void *pages, size_t size_bytes) {
    release(region, pages, size_bytes);
    region->omitted_bytes += size_bytes;
    count_part(regions, -(ptrdiff_t)size_bytes);
}

void regions_restore(struct regions *regions, struct region *region, size_t size_bytes) {
    ASSERT(region->omitted_bytes >= size_bytes);
    region->omitted_bytes -= size_bytes;
    count_part(regions, (ptrdiff_t)size_bytes);
    offer_huge_page(region);
}

size_t regions_taken_bytes(void) {
    return atomic_load_explicit(&taken_bytes, memory_order_relaxed);
}

size_t regions_apart_bytes(void) {
    return atomic_load_explicit(&apart_bytes, memory_order_relaxed);
}

size_t regions_present_bytes(void) {
    return atomic_load_explicit(&present_bytes, memory_order_relaxed);
}
