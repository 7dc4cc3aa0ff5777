/* Past piles: items (past_items.h) that are sorted aside, in one pile for each later part.
 *
 * A pile keeps the order of its items. Its first items stay in memory while the budget lasts; the
 * rest goes to a scratch file. An item of node scope belongs to all piles, and is stored once:
 *
 *   shared   flush, swap, flush
 *   pile 0   effect, [2 shared items], effect           the third one follows at its end
 *
 * Lifecycle: past_piles_new(), past_piles_add() for all items, then past_piles_walk() and
 * past_piles_drop() for each pile, past_piles_free(). Thread: the past's.
 */
#ifndef TARN_PAST_PAST_PILES_H
#define TARN_PAST_PAST_PILES_H

#include "core/undo/past_items.h"

/* The memory and disk space that are left for all piles of one rebuild. */
struct past_budget {
    uint64_t memory_bytes;
    uint64_t disk_bytes;
};

struct past_piles;

struct past_piles *past_piles_new(struct past_items *items, struct past_budget *budget,
                                  size_t count);
void past_piles_free(struct past_piles *piles); /* NULL is allowed */

/* The index does not count for an item of node scope. After an error nothing is added. */
void past_piles_add(struct past_piles *piles, size_t index, const struct past_item *item);
/* 0, or a negative errno. -ENOSPC also stands for a quota, and for the end of the budget. */
int past_piles_error(const struct past_piles *piles);
/* Appends the sentence about that error to the plan's report. */
void past_piles_report(const struct past_piles *piles);

/* Visits a pile's items, as past_items_effects() does. */
bool past_piles_walk(struct past_piles *piles, size_t index, const struct past_visitor *visitor);
/* Frees the memory of a pile that is not walked again. */
void past_piles_drop(struct past_piles *piles, size_t index);

#endif
