/* A table of things that begin with their SHA-1. It holds pointers and owns none.
 *
 * Lifecycle: all zero, then additions, then sha_table_free().
 */
#ifndef TARN_SCRIPTS_SHA_TABLE_H
#define TARN_SCRIPTS_SHA_TABLE_H

#include "base/hash/sha1.h"

#include <stddef.h>

struct sha_table {
    unsigned char **cells; /* a power of two, a quarter of them empty at least */
    size_t capacity;
    size_t count;
};

void sha_table_free(struct sha_table *table);
/* The element with this SHA-1, or NULL. */
void *sha_table_find(const struct sha_table *table, const unsigned char sha[SHA1_BYTES]);
/* It is not there yet. */
void sha_table_add(struct sha_table *table, void *added);
/* It is there. */
void sha_table_remove(struct sha_table *table, const void *removed);
/* The next one from the cell `*at` on, or NULL at the end. Begins with 0. */
void *sha_table_next(const struct sha_table *table, size_t *at);

#endif
