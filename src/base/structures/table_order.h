/* Table order: gives a rebuilt table the order of the original. The code is in table.c.
 *
 * A split keeps the order within a bucket. So a table that gets the elements of another table, in
 * the order of that table's buckets, has the same order once it has as many buckets. But a table
 * that has lost elements has more buckets than a table that has only grown.
 */
#ifndef TARN_STRUCTURES_TABLE_ORDER_H
#define TARN_STRUCTURES_TABLE_ORDER_H

#include "base/structures/table.h"

/* Adds buckets until the table has its elements in the order of their insertion. `hashes` has the
 * hash of each element, in that order. Does nothing if no allowed size gives that order. */
void table_restore_order(struct table *table, struct heap *heap,
                         const struct table_elements *elements, const uint64_t *hashes);

#endif
