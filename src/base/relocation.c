#include "base/relocation.h"

/* Approximate costs, relative to visiting one object. */
#define MOVE_WORK 4
#define COPIED_BYTES_PER_WORK 64
#define ALLOCATOR_CALL_WORK 8
#define SLAB_RELEASE_WORK 256

/* The largest object that RELOCATE_ALL moves. */
#define TEST_BYTES_MAX ((size_t)128 * 1024)

void relocation_init(struct relocation *relocation, struct heap *heap) {
    *relocation = (struct relocation){.heap = heap};
    memory_mover_init(&relocation->mover);
}

void relocation_free(struct relocation *relocation) {
    buffer_free(&relocation->path);
}

bool relocation_suspend(struct relocation *relocation, uint64_t index) {
    buffer_append(&relocation->path, &index, sizeof(index));
    return false;
}

static void count_visit(struct relocation *relocation, size_t size_bytes) {
    relocation_spend(relocation, 1);
    relocation->visited++;
    relocation->visited_bytes += size_bytes;
}

static void count_move(struct relocation *relocation, size_t size_bytes) {
    relocation_spend(relocation, MOVE_WORK + size_bytes / COPIED_BYTES_PER_WORK);
    relocation->moved++;
    relocation->moved_bytes += size_bytes;
}

/* Visits an object that comes from the allocator. Returns whether it should move. */
static bool visit_allocation(struct relocation *relocation, const void *object, size_t size_bytes) {
    count_visit(relocation, size_bytes);
    if (relocation->scope == RELOCATE_ALL) {
        return size_bytes <= TEST_BYTES_MAX;
    }
    if (relocation->scope == RELOCATE_SLABS || size_bytes > relocation->mover.size_bytes_max) {
        return false;
    }
    relocation_spend(relocation, ALLOCATOR_CALL_WORK);
    return memory_should_move(&relocation->mover, object);
}

static void *move_allocation(struct relocation *relocation, void *object, size_t size_bytes) {
    count_move(relocation, size_bytes);
    relocation_spend(relocation, (size_t)2 * ALLOCATOR_CALL_WORK);
    return memory_move(&relocation->mover, object, size_bytes);
}

bool relocation_visit(struct relocation *relocation, const void *object, size_t size_bytes) {
    if (!heap_is_small(size_bytes)) {
        return visit_allocation(relocation, object, size_bytes);
    }
    count_visit(relocation, size_bytes);
    return heap_is_draining(relocation->heap, object) || relocation->scope == RELOCATE_ALL;
}

void *relocation_move(struct relocation *relocation, void *object, size_t size_bytes) {
    if (!heap_is_small(size_bytes)) {
        return move_allocation(relocation, object, size_bytes);
    }
    count_move(relocation, size_bytes);
    const size_t held_bytes = relocation->heap->held_bytes;
    /* The same size class gives the same alignment. */
    const size_t class_bytes = heap_slab_of(object)->object_bytes;
    void *moved = memcpy(heap_packed_alloc(relocation->heap, class_bytes), object, size_bytes);
    heap_packed_free(relocation->heap, object, class_bytes);
    if (relocation->heap->held_bytes < held_bytes) {
        relocation_spend(relocation, SLAB_RELEASE_WORK);
    }
    return moved;
}

void *relocate(struct relocation *relocation, void *object, size_t size_bytes) {
    return relocation_visit(relocation, object, size_bytes)
               ? relocation_move(relocation, object, size_bytes)
               : object;
}

void *relocate_counted(struct relocation *relocation, void *object, size_t size_bytes,
                       uint32_t references) {
    return relocation_visit(relocation, object, size_bytes) && references == 1
               ? relocation_move(relocation, object, size_bytes)
               : object;
}

struct block *relocate_block(struct relocation *relocation, struct block *block) {
    const size_t size_bytes = block_occupied_bytes(block);
    return visit_allocation(relocation, block, size_bytes) && !block_is_shared(block)
               ? move_allocation(relocation, block, size_bytes)
               : block;
}
