/* An item in a pile, in the machine's byte order:
 *
 *   SIZE  MEANING
 *   8     length of its bytes << KIND_BITS | enum item_kind
 *   8     not for ITEM_EFFECT: the number that its kind names
 *   ...   its bytes
 */
#include "core/undo/past_piles.h"

#include "base/memory.h"
#include "core/snapshot/scratch.h"

#include <errno.h>

#define KIND_BITS 2
#define KIND_MASK ((1U << KIND_BITS) - 1)
#define SLOT_BITS 16

enum item_kind {
    ITEM_EFFECT,
    ITEM_RECORD, /* database << SLOT_BITS | slot */
    ITEM_NODE,   /* the position of its frame */
    ITEM_SHARED, /* so many items of the shared pile stand before the next one */
};

struct pile {
    struct buffer front;
    struct scratch_run rest;
    uint64_t shared_count; /* as its last ITEM_SHARED says */
};

struct past_piles {
    struct past_items *items;
    struct past_budget *budget;
    struct scratch scratch;
    uint64_t disk_bytes; /* taken from the budget */
    struct pile shared;
    size_t count;
    struct pile list[];
};

struct stored_item {
    enum item_kind kind;
    uint64_t number;
    struct span bytes;
};

/* ---- lifecycle ---- */

struct past_piles *past_piles_new(struct past_items *items, struct past_budget *budget,
                                  size_t count) {
    struct past_piles *piles = memory_alloc_zeroed(sizeof(*piles) + count * sizeof(struct pile));
    piles->items = items;
    piles->budget = budget;
    piles->count = count;
    if (items->plan.scratch != NULL) {
        scratch_open(&piles->scratch, items->plan.scratch, items->plan.scratch_name);
    }
    return piles;
}

static void drop(struct past_piles *piles, struct pile *pile) {
    piles->budget->memory_bytes += pile->front.length;
    buffer_free(&pile->front);
    scratch_run_free(&pile->rest);
}

void past_piles_drop(struct past_piles *piles, size_t index) {
    drop(piles, &piles->list[index]);
}

void past_piles_free(struct past_piles *piles) {
    if (piles == NULL) {
        return;
    }
    for (size_t i = 0; i < piles->count; i++) {
        drop(piles, &piles->list[i]);
    }
    drop(piles, &piles->shared);
    piles->budget->disk_bytes += piles->disk_bytes;
    scratch_close(&piles->scratch);
    memory_free(piles);
}

int past_piles_error(const struct past_piles *piles) {
    return piles->scratch.error == -EDQUOT ? -ENOSPC : piles->scratch.error;
}

void past_piles_report(const struct past_piles *piles) {
    buffer_format(piles->items->plan.report, "cannot use the temporary file \"%s\": %s",
                  piles->scratch.name, strerror(-piles->scratch.error));
}

/* ---- writing ---- */

static void put(struct past_piles *piles, struct pile *pile, const struct stored_item *item) {
    const uint64_t words[] = {(uint64_t)item->bytes.length << KIND_BITS | item->kind, item->number};
    struct span head = span_of(words, item->kind == ITEM_EFFECT ? sizeof(words[0]) : sizeof(words));
    size_t bytes = head.length + item->bytes.length;
    struct past_budget *budget = piles->budget;
    if (piles->scratch.error != 0) {
        return;
    }
    if (pile->rest.length == 0 && bytes <= budget->memory_bytes) {
        budget->memory_bytes -= bytes;
        buffer_append_span(&pile->front, head);
        buffer_append_span(&pile->front, item->bytes);
    } else if (bytes <= budget->disk_bytes) {
        budget->disk_bytes -= bytes;
        piles->disk_bytes += bytes;
        scratch_write(&piles->scratch, &pile->rest, head);
        scratch_write(&piles->scratch, &pile->rest, item->bytes);
    } else {
        piles->scratch.error = -ENOSPC;
    }
}

void past_piles_add(struct past_piles *piles, size_t index, const struct past_item *item) {
    struct stored_item stored = {.kind = ITEM_EFFECT, .bytes = item->bytes};
    if (item->slot == EFFECT_NODE_SLOT) {
        stored.kind = ITEM_NODE;
        stored.number = item->position;
        put(piles, &piles->shared, &stored);
        piles->shared.shared_count++;
        return;
    }
    ASSERT(index < piles->count);
    struct pile *pile = &piles->list[index];
    if (pile->shared_count != piles->shared.shared_count) {
        pile->shared_count = piles->shared.shared_count;
        put(piles, pile, &(struct stored_item){.kind = ITEM_SHARED, .number = pile->shared_count});
    }
    if (item->image != NULL) {
        stored.kind = ITEM_RECORD;
        stored.number = (uint64_t)item->image->database << SLOT_BITS | item->slot;
    }
    put(piles, pile, &stored);
}

/* ---- reading ---- */

struct pile_reader {
    struct span piece; /* what is at hand: of the pile's front, or of a block of its rest */
    struct scratch_reader rest;
    struct buffer joined; /* bytes that stand in several blocks */
};

union decoded {
    struct image_record image;
    struct effect_record effect;
};

struct walk {
    struct past_piles *piles;
    const struct past_visitor *visitor;
    struct pile_reader own;
    struct pile_reader shared;
    uint64_t shared_count; /* visited so far */
};

static struct pile_reader reader_of(const struct pile *pile) {
    return (struct pile_reader){.piece = buffer_span(&pile->front), .rest = {.run = &pile->rest}};
}

static void reader_free(struct pile_reader *reader) {
    scratch_reader_free(&reader->rest);
    buffer_free(&reader->joined);
}

static struct span take_at_hand(struct pile_reader *reader, size_t length) {
    struct span taken =
        span_of(reader->piece.bytes, length < reader->piece.length ? length : reader->piece.length);
    reader->piece = span_of(taken.bytes + taken.length, reader->piece.length - taken.length);
    return taken;
}

/* The bytes stay until the next call. False: the disk fails, or the pile has not so many. */
static bool take(struct scratch *scratch, struct pile_reader *reader, size_t length,
                 struct span *bytes) {
    if (length <= reader->piece.length) {
        *bytes = take_at_hand(reader, length);
        return true;
    }
    buffer_clear(&reader->joined);
    while (reader->joined.length < length && scratch->error == 0) {
        if (reader->piece.length > 0) {
            buffer_append_span(&reader->joined,
                               take_at_hand(reader, length - reader->joined.length));
        } else if (scratch_is_at_end(&reader->rest)) {
            scratch->error = -EIO;
        } else {
            reader->piece = scratch_take(scratch, &reader->rest);
        }
    }
    *bytes = buffer_span(&reader->joined);
    return scratch->error == 0;
}

static bool take_word(struct scratch *scratch, struct pile_reader *reader, uint64_t *word) {
    struct span bytes;
    if (!take(scratch, reader, sizeof(*word), &bytes)) {
        return false;
    }
    memcpy(word, bytes.bytes, sizeof(*word));
    return true;
}

static bool take_item(struct scratch *scratch, struct pile_reader *reader,
                      struct stored_item *item) {
    uint64_t head;
    if (!take_word(scratch, reader, &head)) {
        return false;
    }
    item->kind = (enum item_kind)(head & KIND_MASK);
    item->number = 0;
    return (item->kind == ITEM_EFFECT || take_word(scratch, reader, &item->number)) &&
           take(scratch, reader, (size_t)(head >> KIND_BITS), &item->bytes);
}

/* Reads an item's bytes again. They were sound when they were added. */
static bool decode(struct scratch *scratch, const struct stored_item *stored,
                   union decoded *decoded, struct past_item *item) {
    bool is_sound;
    if (stored->kind == ITEM_RECORD) {
        struct image_reader images = {.rest = stored->bytes,
                                      .database = (uint32_t)(stored->number >> SLOT_BITS),
                                      .slot = (uint16_t)stored->number,
                                      .has_slot = true};
        is_sound = image_read(&images, &decoded->image) == IMAGE_DONE;
        *item = (struct past_item){.image = &decoded->image};
    } else {
        struct span rest = stored->bytes;
        is_sound = effect_read(&rest, &decoded->effect) == EFFECT_READ_DONE;
        *item = (struct past_item){.effect = &decoded->effect, .position = stored->number};
    }
    if (!is_sound) {
        scratch->error = -EIO;
        return false;
    }
    item->bytes = stored->bytes;
    item->key = item->image != NULL ? item->image->key.key : item->effect->key;
    item->slot = item->image != NULL ? item->image->slot : item->effect->slot;
    return true;
}

/* Whether the next item is an effect on a key, and all of it is in memory. */
static bool has_effect_at_hand(const struct pile_reader *reader) {
    uint64_t head;
    if (reader->piece.length < sizeof(head)) {
        return false;
    }
    memcpy(&head, reader->piece.bytes, sizeof(head));
    return (head & KIND_MASK) == ITEM_EFFECT &&
           head >> KIND_BITS <= reader->piece.length - sizeof(head);
}

/* Visits the item that was just taken. Behind an effect, it visits the next effects at hand,
 * too. */
static bool visit_from(const struct walk *walk, struct pile_reader *reader,
                       struct stored_item *stored) {
    const struct past_visitor *visitor = walk->visitor;
    struct scratch *scratch = &walk->piles->scratch;
    union decoded decoded[PAST_ITEMS_AHEAD_MAX];
    struct past_item items[PAST_ITEMS_AHEAD_MAX];
    size_t count = 0;
    do {
        if (!decode(scratch, stored, &decoded[count], &items[count])) {
            return false;
        }
    } while (++count < PAST_ITEMS_AHEAD_MAX && stored->kind == ITEM_EFFECT &&
             has_effect_at_hand(reader) && take_item(scratch, reader, stored));
    if (count > 1 && visitor->look_ahead != NULL) {
        visitor->look_ahead(visitor->context, items, count);
    }
    for (size_t i = 0; i < count; i++) {
        if (!past_items_pace(walk->piles->items, items[i].bytes.length) ||
            !visitor->visit(visitor->context, &items[i])) {
            return false;
        }
    }
    return true;
}

static bool visit_shared(struct walk *walk, uint64_t count) {
    struct stored_item item;
    for (; walk->shared_count < count; walk->shared_count++) {
        if (!take_item(&walk->piles->scratch, &walk->shared, &item) ||
            !visit_from(walk, &walk->shared, &item)) {
            return false;
        }
    }
    return true;
}

bool past_piles_walk(struct past_piles *piles, size_t index, const struct past_visitor *visitor) {
    struct walk walk = {.piles = piles,
                        .visitor = visitor,
                        .own = reader_of(&piles->list[index]),
                        .shared = reader_of(&piles->shared)};
    struct stored_item item;
    bool goes_on = true;
    while (goes_on && (walk.own.piece.length > 0 || !scratch_is_at_end(&walk.own.rest))) {
        goes_on = take_item(&piles->scratch, &walk.own, &item) &&
                  (item.kind == ITEM_SHARED ? visit_shared(&walk, item.number)
                                            : visit_from(&walk, &walk.own, &item));
    }
    goes_on = goes_on && visit_shared(&walk, piles->shared.shared_count);
    reader_free(&walk.own);
    reader_free(&walk.shared);
    if (piles->scratch.error != 0) {
        past_piles_report(piles);
    }
    return goes_on;
}
