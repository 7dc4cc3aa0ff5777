/* Pool: the memory of one Lua state.
 *
 * Scripts make many small strings and tables, which the collector frees soon. A small block that is
 * freed is kept for the next one of its size: this takes a few instructions, where the allocator
 * takes some fifty. At most POOL_KEPT_BYTES_MAX are kept.
 *
 * Lifecycle: all zero, then pool_resize(), then pool_empty(). One thread at a time. In sanitizer
 * builds nothing is kept, so that they see each use of freed memory.
 */
#ifndef TARN_INTERPRETER_POOL_H
#define TARN_INTERPRETER_POOL_H

#include <stddef.h>

#define POOL_STEP_BYTES ((size_t)16)
#define POOL_SMALL_BYTES_MAX ((size_t)256)
#define POOL_KEPT_BYTES_MAX ((size_t)512 * 1024)

struct pool {
    void *kept[POOL_SMALL_BYTES_MAX / POOL_STEP_BYTES + 1]; /* by size; each holds the next */
    size_t kept_bytes;
};

/* As lua_Alloc wants it: a NULL block is an allocation, no new bytes free it. NULL: there is no
 * memory, which a block that shrinks never needs. */
void *pool_resize(struct pool *pool, void *block, size_t old_bytes, size_t new_bytes);

/* Frees all that is kept. */
void pool_empty(struct pool *pool);

#endif
