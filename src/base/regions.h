/* Regions: where the slabs of one heap come from. A region is cut into pieces of one slab each, and
 * is one huge page of the system's if the process may have those (disable-thp no): then millions of
 * small objects, and the buckets that point at them, are reached through few entries of the
 * processor's address translation.
 *
 *   region: REGION_BYTES, aligned to its size
 *   +---------+---------+---------+-----
 *   | piece 0 | piece 1 | piece 2 | ...        free: one bit per piece that nobody has taken
 *   +---------+---------+---------+-----       idle: of those, the ones whose memory is present
 *
 * Invariants
 *  1. A region stands in the list of open ones exactly while it has a free piece. Regions with
 *     idle pieces come first, so those pieces are reused before new memory is requested.
 *  2. A region without a taken piece goes back to the system, unless no other is open.
 *  3. At most spare_pieces, plus one for every REGION_IDLE_SHARE taken pieces, are idle. A piece
 *     beyond that loses its memory at once. The system is asked not to make a huge page of its
 *     region again before all its pieces are taken.
 *  4. Pieces that share a page of the kernel get and lose their memory together. With pages of
 *     64 KiB, a free piece therefore stays idle while its neighbour is taken, also beyond rule 3.
 *  5. The owner of a piece may do without its last pages. Such a region is no huge page.
 *
 * The first region is no huge page: an empty server stays small. The first pieces count as present,
 * but their pages get memory only on first use. One thread at a time.
 */
#ifndef TARN_BASE_REGIONS_H
#define TARN_BASE_REGIONS_H

#include "base/list.h"

#include <stddef.h>
#include <stdint.h>

#define REGION_BYTES ((size_t)2 * 1024 * 1024)
#define REGION_PIECES 64
#define REGION_PIECE_BYTES (REGION_BYTES / REGION_PIECES)
#define REGION_IDLE_SHARE 256

struct region {
    struct list link;
    char *bytes;
    uint64_t free;
    uint64_t idle;
    size_t omitted_bytes; /* at the ends of taken pieces */
    bool is_huge;         /* asked for as a huge page */
};

struct regions {
    struct list open;
    size_t count;
    size_t taken_pieces;
    size_t idle_pieces;
    size_t spare_pieces; /* REGION_PIECES, unless the owner lowers it */
    size_t page_pieces;  /* how many pieces share a page of the kernel; at least 1 */
    bool is_apart;       /* made by a thread that allocates apart: memory.h */
};

void regions_init(struct regions *regions);
/* Every piece must have been given back. */
void regions_free_all(struct regions *regions);

/* A piece of REGION_PIECE_BYTES, aligned to its size, of undefined content; *region is what
 * regions_give() needs. Never NULL. */
void *regions_take(struct regions *regions, struct region **region);
void regions_give(struct regions *regions, struct region *region, void *piece);

/* Releases these pages at the end of a taken piece, which then no longer count as taken. */
void regions_omit(struct regions *regions, struct region *region, void *pages, size_t size_bytes);
/* Counts omitted pages as taken again. A piece must be whole before it is given back. */
void regions_restore(struct regions *regions, struct region *region, size_t size_bytes);

/* Of all regions of the process, in bytes: pieces that are taken, and pieces that are present. Any
 * thread. */
size_t regions_taken_bytes(void);
size_t regions_present_bytes(void);
/* The part of the taken bytes that is in regions of threads that called memory_allocate_apart(). */
size_t regions_apart_bytes(void);

#endif
