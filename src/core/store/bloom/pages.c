#include "core/store/bloom/pages.h"

#include "base/relocation.h"
#include "core/store/image/cut.h"

static uint64_t least(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

struct pages pages_of(uint64_t size_bytes) {
    struct pages pages = {.size_bytes = size_bytes};
    while (pages_count(&pages) > (uint64_t)1 << pages.number_bits) {
        pages.number_bits += PAGES_BRANCH_BITS;
    }
    return pages;
}

void pages_hold(struct pages *copy) {
    if (copy->root != NULL) {
        copy->root->references++;
    }
}

/* Returns the last link to a node that is shared or has no children. */
static struct pages_node **last_link(struct pages *pages) {
    struct pages_node **link = &pages->root;
    while ((*link)->references == 1 && (*link)->children_count > 0) {
        struct pages_node **child = &(*link)->children[(*link)->children_count - 1];
        if (*child == NULL) {
            (*link)->children_count--;
        } else {
            link = child;
        }
    }
    return link;
}

bool pages_free(struct store *store, struct pages *pages, size_t *nodes) {
    for (; pages->root != NULL && *nodes > 0; --*nodes) {
        struct pages_node **link = last_link(pages);
        if (--(*link)->references == 0) {
            heap_free(&store->heap, *link, (*link)->size_bytes);
        }
        *link = NULL;
    }
    return pages->root == NULL;
}

/* ---- changing ---- */

static size_t page_length(const struct pages *pages, uint64_t number) {
    return least(PAGES_BYTES, pages->size_bytes - number * PAGES_BYTES);
}

/* Allocates the empty node that covers 2^shift pages, among them the page with this number. */
static struct pages_node *node_new(struct store *store, struct pages *pages, uint64_t number,
                                   uint32_t shift) {
    const uint64_t last = pages_count(pages) - 1 - (number >> shift << shift);
    const size_t children =
        shift == 0 ? 0 : least(PAGES_BRANCH_CHILDREN, (last >> (shift - PAGES_BRANCH_BITS)) + 1);
    const size_t size_bytes = sizeof(struct pages_node) +
                              (shift == 0 ? page_length(pages, number) : children * sizeof(void *));
    struct pages_node *node = memset(heap_alloc(&store->heap, size_bytes), 0, size_bytes);
    node->references = 1;
    node->size_bytes = (uint16_t)size_bytes;
    node->children_count = (uint16_t)children;
    pages->memory_bytes += heap_class_bytes(size_bytes);
    return node;
}

/* Trades one reference to a shared node for a copy of the node. */
static struct pages_node *node_copy(struct store *store, struct pages_node *shared) {
    struct pages_node *copy = heap_alloc(&store->heap, shared->size_bytes);
    memcpy(copy, shared, shared->size_bytes);
    shared->references--;
    copy->references = 1;
    for (size_t i = 0; i < copy->children_count; i++) {
        if (copy->children[i] != NULL) {
            copy->children[i]->references++;
        }
    }
    cut_after_copy(store, copy->size_bytes);
    return copy;
}

unsigned char *pages_change(struct store *store, struct pages *pages, uint64_t offset) {
    ASSERT(offset < pages->size_bytes);
    const uint64_t number = offset / PAGES_BYTES;
    struct pages_node **link = &pages->root;
    for (uint32_t shift = pages->number_bits;;) {
        if (*link == NULL) {
            *link = node_new(store, pages, number, shift);
        } else if ((*link)->references > 1) {
            *link = node_copy(store, *link);
        }
        if (shift == 0) {
            return (unsigned char *)(*link)->children + offset % PAGES_BYTES;
        }
        shift -= PAGES_BRANCH_BITS;
        link = &(*link)->children[(number >> shift) % PAGES_BRANCH_CHILDREN];
    }
}

/* ---- ranges ---- */

static bool is_zeros(struct span bytes) {
    return bytes.bytes[0] == 0 && memcmp(bytes.bytes, bytes.bytes + 1, bytes.length - 1) == 0;
}

struct span pages_content(const struct pages *pages, uint64_t number) {
    const struct span page =
        span_of(pages_find(pages, number * PAGES_BYTES), page_length(pages, number));
    return page.bytes == NULL || is_zeros(page) ? span_of("", 0) : page;
}

void pages_read(const struct pages *pages, uint64_t offset, char *target, size_t length) {
    ASSERT(offset + length <= pages->size_bytes);
    for (size_t done = 0; done < length;) {
        const size_t part = least(length - done, PAGES_BYTES - (offset + done) % PAGES_BYTES);
        const unsigned char *source = pages_find(pages, offset + done);
        if (source == NULL) {
            memset(target + done, 0, part);
        } else {
            memcpy(target + done, source, part);
        }
        done += part;
    }
}

void pages_write(struct store *store, struct pages *pages, uint64_t offset, struct span bytes) {
    ASSERT(offset + bytes.length <= pages->size_bytes);
    for (size_t done = 0; done < bytes.length;) {
        const uint64_t at = offset + done;
        const struct span part =
            span_of(bytes.bytes + done, least(bytes.length - done, PAGES_BYTES - at % PAGES_BYTES));
        if (pages_find(pages, at) != NULL || !is_zeros(part)) {
            memcpy(pages_change(store, pages, at), part.bytes, part.length);
        }
        done += part.length;
    }
}

/* ---- compaction ---- */

/* NOLINTNEXTLINE(misc-no-recursion): the height of the tree bounds the recursion. */
bool pages_relocate(struct pages_node **link, struct relocation *relocation) {
    struct pages_node *node = *link;
    if (node == NULL) {
        return true;
    }
    if (relocation_is_spent(relocation)) {
        return false;
    }
    for (uint64_t i = relocation_resume(relocation); i < node->children_count; i++) {
        if (!pages_relocate(&node->children[i], relocation)) {
            return relocation_suspend(relocation, i);
        }
    }
    *link = relocate_counted(relocation, node, node->size_bytes, node->references);
    return true;
}
