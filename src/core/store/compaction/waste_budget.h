/* Waste budget: decides from a node's memory figures how hard compaction must work, and when the
 * allocator must release its free pages. README.md derives the bound on resident memory.
 */
#ifndef TARN_STORE_WASTE_BUDGET_H
#define TARN_STORE_WASTE_BUDGET_H

#include <stdint.h>

/* A store that compresses has chosen memory over CPU time, and its sizes change all the time. Its
 * fixed allowances are divided by this number. */
#define WASTE_THRIFT 8

/* The memory of a whole node, in bytes. */
struct waste_figures {
    uint64_t maxmemory;       /* 0: no limit */
    uint64_t used;            /* by the objects of all stores */
    uint64_t held;            /* the same, with the free space of their slabs */
    uint64_t recently_used;   /* waste_budget_recent_use() */
    uint64_t slab_overhead;   /* the part of that free space that no move can release */
    uint64_t counted;         /* other memory that maxmemory counts */
    uint64_t metadata;        /* of the allocator */
    uint64_t allocator_waste; /* the free space of the allocator's slabs */
    uint64_t cached;          /* freed blocks that threads keep for reuse */
    uint64_t dirty;           /* free pages that the allocator keeps for reuse */
    uint64_t resting_buffers; /* recently freed buffers, which are likely to be needed again */
    bool is_thrifty;          /* WASTE_THRIFT applies */
    bool has_just_released;   /* exempts free pages from WASTE_THRIFT */
};

struct waste_budget {
    double passes_per_byte;       /* the price that writes pay for allocating memory */
    uint64_t review_growth_bytes; /* the figures are read again after so much was allocated */
    double allocator_waste;       /* for each used byte; 0 if too little to look for */
    bool flushes_caches;
    bool releases_pages;
};

struct waste_budget waste_budget_of(const struct waste_figures *figures);

/* Returns the next value of recently_used, which follows the size of the data down only as fast as
 * memory is released, or else slowly. Writes are thus not charged for a mass deletion. */
uint64_t waste_budget_recent_use(const struct waste_figures *figures, uint64_t elapsed_ms);

/* Returns the waste at which a store with these used bytes and slots starts to compact. */
uint64_t waste_budget_threshold(uint64_t used_bytes, uint32_t slot_count);

#endif
