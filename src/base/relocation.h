/* Relocation: moves objects out of sparsely used slabs, so that those slabs can be freed.
 *
 * Objects have no back pointers. The owner of an object passes it to relocate(), and stores the
 * address that is returned. Each structure has a function that does this for all of its parts, and
 * that returns false if it was suspended because the step's work is used up:
 *
 *     for (uint64_t i = relocation_resume(relocation); i < owner->count; i++) {
 *         if (relocation_is_spent(relocation) || !part_relocate(&owner->parts[i], relocation)) {
 *             return relocation_suspend(relocation, i);
 *         }
 *     }
 *     *place = relocate(relocation, owner, sizeof(*owner));
 *     return true;
 *
 * Invariants
 *  1. A suspended walk keeps one index for each nested loop, and no address. The structures may
 *     therefore change freely between steps. The walk may then miss an object, or visit it twice.
 *  2. An owner is visited after its parts. Resuming thus uses no work, and each step makes
 *     progress.
 *  3. An object with several references stays in place. Its unshared parts can still move.
 *
 * One thread at a time, as for the heap.
 */
#ifndef TARN_BASE_RELOCATION_H
#define TARN_BASE_RELOCATION_H

#include "base/block.h"
#include "base/buffer.h"
#include "base/heap.h"
#include "base/memory.h"

/* Visiting an object is one unit of work. This is the work of one search in a large structure. */
#define RELOCATION_SEARCH_WORK 32

enum relocation_scope {
    RELOCATE_SLABS,     /* the objects in the heap's draining slabs */
    RELOCATE_ALLOCATOR, /* also the objects in the allocator's sparse slabs */
    RELOCATE_ALL,       /* every object except very large ones, for tests */
};

struct relocation {
    struct heap *heap;
    enum relocation_scope scope;
    int64_t work_left;
    struct buffer path; /* the indexes of a suspended walk, the outermost loop last */
    struct memory_mover mover;
    /* Running totals. */
    uint64_t visited;
    uint64_t visited_bytes;
    uint64_t moved;
    uint64_t moved_bytes;
};

void relocation_init(struct relocation *relocation, struct heap *heap);
void relocation_free(struct relocation *relocation);

/* Returns the index at which the calling loop was suspended, or 0. */
static inline uint64_t relocation_resume(struct relocation *relocation) {
    uint64_t index = 0;
    if (UNLIKELY(relocation->path.length != 0)) {
        relocation->path.length -= sizeof(index);
        memcpy(&index, relocation->path.bytes + relocation->path.length, sizeof(index));
    }
    return index;
}

/* Saves the index at which the calling loop will resume. Always returns false. */
bool relocation_suspend(struct relocation *relocation, uint64_t index);

/* Counts work. Indexes that no loop has resumed by now belong to a structure that has changed. */
static inline void relocation_spend(struct relocation *relocation, size_t work) {
    relocation->work_left -= (int64_t)work;
    relocation->path.length = 0;
}

static inline bool relocation_is_spent(const struct relocation *relocation) {
    return relocation->work_left <= 0;
}

/* Visits an object of the heap, aligned or packed, and returns its address from now on. size_bytes
 * is the size that it was allocated with. */
void *relocate(struct relocation *relocation, void *object, size_t size_bytes);
/* The same for an object with a reference count. */
void *relocate_counted(struct relocation *relocation, void *object, size_t size_bytes,
                       uint32_t references);
struct block *relocate_block(struct relocation *relocation, struct block *block);

/* The two halves of relocate(), for an owner that must find a second pointer to the object before
 * it moves. relocation_visit() returns whether the object should move. */
bool relocation_visit(struct relocation *relocation, const void *object, size_t size_bytes);
void *relocation_move(struct relocation *relocation, void *object, size_t size_bytes);

#endif
