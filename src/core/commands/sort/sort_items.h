/* Sort items: the elements that SORT puts in order, each with its weight. They are copies: what
 * they came from may change.
 *
 *     sort_items_load(&items, call, entry, &range)
 *     each item's weight is set
 *     sort_items_order(&items, by, first, count, random)
 *     sort_items_free(&items)
 */
#ifndef TARN_COMMANDS_SORT_ITEMS_H
#define TARN_COMMANDS_SORT_ITEMS_H

#include "base/buffer.h"
#include "base/random.h"
#include "core/commands/call.h"
#include "core/store/type.h"

struct sort_item {
    struct span element;
    union {
        double number;
        struct span text; /* bytes NULL: there is none; before all others */
    } weight;
    uint64_t place; /* decides between items that are equal otherwise */
};

struct sort_items {
    struct sort_item *items;
    size_t count;
    struct buffer elements; /* that the spans point into */
};

/* A part of a list or sorted set in its own order, or the other way round; of a set in any. */
struct sort_range {
    uint64_t first;
    uint64_t count; /* there are so many */
    bool goes_back; /* first counts from the end */
};

/* Weights are unset, and places those in the range. Returns false, with an error reply, if the
 * items do not fit in memory. They must be freed in either case. */
bool sort_items_load(struct sort_items *items, struct call *call, const struct entry *entry,
                     const struct sort_range *range);
void sort_items_free(struct sort_items *items);

enum sort_by {
    SORT_BY_NUMBER, /* equal ones by the bytes of the element */
    SORT_BY_TEXT,
    SORT_BY_DISTANCE, /* a number, too; equal ones by their places */
};

/* Brings so many items from the index `first` on to where they are when all are in order; the
 * others are before or behind them in any order. */
void sort_items_order(struct sort_items *items, enum sort_by by, const struct sort_range *wanted,
                      struct random *random);

#endif
