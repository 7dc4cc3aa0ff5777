/* Past items: what the data of a moment is made of, in the order in which a store takes it: the
 * records of the base's images, then the effects of its tail and of the log. For past.c.
 *
 * Thread: the past's. A function that answers false has appended a sentence to the plan's report,
 * unless it was the visitor that answered false.
 */
#ifndef TARN_PAST_PAST_ITEMS_H
#define TARN_PAST_PAST_ITEMS_H

#include "core/execute/tail_walk.h"
#include "core/store/image/image.h"
#include "core/undo/open_parts.h"
#include "core/undo/past.h"

/* Exactly one of `image` and `effect` is set. Everything is gone with the next item. */
struct past_item {
    const struct image_record *image;
    const struct effect_record *effect;
    struct span bytes;
    struct span key;
    uint16_t slot;     /* EFFECT_NODE_SLOT for a flush, a swap, or a change of a library or index */
    uint64_t position; /* of the frame, for EFFECT_NODE_SLOT */
};

#define PAST_ITEMS_AHEAD_MAX 32

struct past_visitor {
    bool (*visit)(void *context, const struct past_item *item);
    /* May be told of effects on keys that come next, up to PAST_ITEMS_AHEAD_MAX. Or NULL. */
    void (*look_ahead)(void *context, const struct past_item *items, size_t count);
    void *context;
};

/* The slots from `first` on, up to and without `end`. */
struct past_slots {
    uint32_t first;
    uint32_t end;
};

struct past_items {
    struct past_plan plan;
    struct tail_positions positions;
    struct buffer chunk;          /* room that is kept from chunk to chunk */
    size_t unpaced_bytes;         /* of input since the pace was called */
    struct open_parts open_parts; /* in the chosen slots that have been visited */
};

void past_items_open(struct past_items *items, const struct past_plan *plan);
void past_items_close(struct past_items *items);

/* Counts input, and calls the pace when that is due. */
bool past_items_pace(struct past_items *items, size_t bytes);

/* Adds the function libraries and the index definitions that the base's images have. */
bool past_items_definitions(struct past_items *items, struct libraries *libraries,
                            struct index_catalog *catalog);
/* Visits the records of the chosen ones of these slots. Other chunks are not read. */
bool past_items_images(struct past_items *items, struct past_slots slots,
                       const struct past_visitor *visitor);
/* Visits the effects on the chosen ones of these slots that their images do not have, and those of
 * node scope. Effects that change no data are left out. */
bool past_items_effects(struct past_items *items, struct past_slots slots,
                        const struct past_visitor *visitor);

#endif
