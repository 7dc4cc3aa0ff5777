#include "base/interpreter/pool.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <string.h>

static size_t class_of(size_t bytes) {
    return (bytes + POOL_STEP_BYTES - 1) / POOL_STEP_BYTES;
}

static bool is_small(size_t bytes) {
#ifdef TARN_SANITIZED
    (void)bytes;
    return false;
#else
    return bytes <= POOL_SMALL_BYTES_MAX;
#endif
}

static void *take(struct pool *pool, size_t bytes) {
    if (UNLIKELY(!is_small(bytes))) {
        return memory_try_alloc(bytes);
    }
    size_t class = class_of(bytes);
    void *block = pool->kept[class];
    if (UNLIKELY(block == NULL)) {
        return memory_try_alloc(class * POOL_STEP_BYTES);
    }
    memcpy(&pool->kept[class], block, sizeof(block));
    pool->kept_bytes -= class * POOL_STEP_BYTES;
    return block;
}

static void give(struct pool *pool, void *block, size_t bytes) {
    if (block == NULL) {
        return;
    }
    if (UNLIKELY(!is_small(bytes) || pool->kept_bytes >= POOL_KEPT_BYTES_MAX)) {
        memory_free(block);
        return;
    }
    size_t class = class_of(bytes);
    memcpy(block, &pool->kept[class], sizeof(block));
    pool->kept[class] = block;
    pool->kept_bytes += class * POOL_STEP_BYTES;
}

static void *move(struct pool *pool, void *block, size_t old_bytes, size_t new_bytes) {
    if (!is_small(old_bytes) && !is_small(new_bytes)) {
        void *moved = memory_try_realloc(block, new_bytes);
        return moved == NULL && new_bytes <= old_bytes ? block : moved;
    }
    if (is_small(old_bytes) && is_small(new_bytes) && class_of(old_bytes) == class_of(new_bytes)) {
        return block;
    }
    void *moved = take(pool, new_bytes);
    if (moved == NULL) {
        /* One that shrinks stays where it is: it is large enough for its new size, too. */
        return new_bytes <= old_bytes ? block : NULL;
    }
    memcpy(moved, block, old_bytes < new_bytes ? old_bytes : new_bytes);
    give(pool, block, old_bytes);
    return moved;
}

void *pool_resize(struct pool *pool, void *block, size_t old_bytes, size_t new_bytes) {
    if (new_bytes == 0) {
        give(pool, block, old_bytes);
        return NULL;
    }
    return LIKELY(block == NULL) ? take(pool, new_bytes) : move(pool, block, old_bytes, new_bytes);
}

void pool_empty(struct pool *pool) {
    for (size_t i = 0; i < sizeof(pool->kept) / sizeof(pool->kept[0]); i++) {
        for (void *block; (block = pool->kept[i]) != NULL;) {
            memcpy(&pool->kept[i], block, sizeof(block));
            memory_free(block);
        }
    }
    pool->kept_bytes = 0;
}
