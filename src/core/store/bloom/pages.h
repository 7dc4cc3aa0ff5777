/* Pages: a byte array of a fixed size, kept as a radix tree of pages with copy-on-write.
 *
 *     root -> branch -> page of PAGES_BYTES        An array of one page has no branch.
 *          -> NULL                                 A missing page or branch reads as zeros.
 *
 * So an array of gigabytes is created and shared in constant time, and freed in bounded steps.
 *
 * Invariants
 *  1. All pages have the same depth. Only the last page and the last branches are short.
 *  2. A node counts the roots and branches that point to the node.
 *  3. pages_change() copies each shared node on its way, so other holders see no change.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_PAGES_H
#define TARN_STORE_PAGES_H

#include "core/store/store.h"

/* A page with its header fills 4 KiB. The number is permanent: digests depend on it. */
#define PAGES_BYTES ((size_t)4088)
#define PAGES_BRANCH_BITS 8
#define PAGES_BRANCH_CHILDREN ((uint64_t)1 << PAGES_BRANCH_BITS)

struct pages_node {
    uint32_t references;
    uint16_t size_bytes;           /* with this header */
    uint16_t children_count;       /* 0 for a page; counts down while a branch is freed */
    struct pages_node *children[]; /* a page has its bytes here */
};

struct pages {
    struct pages_node *root;
    uint64_t size_bytes;
    size_t memory_bytes;  /* of all nodes */
    uint32_t number_bits; /* of a page's number: PAGES_BRANCH_BITS for each level of branches */
};

/* Returns an array of zeros, which has no memory yet. */
struct pages pages_of(uint64_t size_bytes);
/* Makes a copy of the struct a holder of its own, which needs its own pages_free(). */
void pages_hold(struct pages *copy);
/* Frees up to *nodes nodes, and counts *nodes down. Returns true when all nodes are gone. */
bool pages_free(struct store *store, struct pages *pages, size_t *nodes);

static inline uint64_t pages_count(const struct pages *pages) {
    return (pages->size_bytes + PAGES_BYTES - 1) / PAGES_BYTES;
}

/* Returns the address of the byte at this offset, or NULL if the byte's page is missing. */
static inline unsigned char *pages_find(const struct pages *pages, uint64_t offset) {
    const uint64_t number = offset / PAGES_BYTES;
    struct pages_node *node = pages->root;
    for (uint32_t shift = pages->number_bits; shift > 0 && node != NULL;) {
        shift -= PAGES_BRANCH_BITS;
        node = node->children[(number >> shift) % PAGES_BRANCH_CHILDREN];
    }
    return node == NULL ? NULL : (unsigned char *)node->children + offset % PAGES_BYTES;
}

/* Returns the byte's address for writing. Allocates or copies the page if needed. */
unsigned char *pages_change(struct store *store, struct pages *pages, uint64_t offset);

/* Returns the bytes of the page with this number, or an empty span if they are all zeros. */
struct span pages_content(const struct pages *pages, uint64_t number);
/* Copy a range out of the array, and into the array. Zeros allocate no page. */
void pages_read(const struct pages *pages, uint64_t offset, char *target, size_t length);
void pages_write(struct store *store, struct pages *pages, uint64_t offset, struct span bytes);

/* Relocates the node at *link, if there is one, and all nodes below it (base/relocation.h). */
bool pages_relocate(struct pages_node **link, struct relocation *relocation);

#endif
