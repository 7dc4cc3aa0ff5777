/* The work is a tree of splits, which is walked from left to right. A split divides a scope into
 * smaller ones, and sorts the scope's items into a pile for each.
 *
 *   all chosen slots -> runs of slots -> shorter runs -> one slot -> shares of its names -> ...
 *                       \- piles have effects; images come from the base -/  \- piles have both -/
 *
 * A split whose piles find no room has none. Each of its scopes then reads the base and the log.
 */
#include "core/undo/past.h"

#include "base/memory.h"
#include "core/commands/catalog_changes.h"
#include "core/undo/past_load.h"
#include "core/undo/past_piles.h"

#include <errno.h>

#define FIRST_SPLIT_RUNS 256
#define LATER_SPLIT_RUNS 64
/* A run is planned to have this share of a part's limit as input. A store takes more than its
 * input, and a small one stays in the processor's cache. */
#define RUN_SHARE 8
/* Piles stay in memory up to this share of a part's limit. */
#define PILES_SHARE 3
#define DATABASES_DEFAULT 16

struct scope {
    struct past_slots slots; /* the first one and the last one are chosen */
    struct past_share share;
};

struct split {
    struct split *parent;
    struct scope *scopes; /* in their order; the marked names come last */
    size_t count;
    size_t next;
    struct past_piles *piles; /* or NULL */
};

struct past {
    struct past_items items;
    struct past_names names;
    struct past_budget budget;
    struct libraries libraries;
    struct index_catalog *catalog;
    uint32_t databases;
    struct split *split;     /* the innermost one */
    uint64_t weights[SLOTS]; /* about how many bytes of input each slot has */
};

struct own_part {
    struct past_part part;
    const struct past *past;
    struct past_share share;
};

/* ---- the items of a scope ---- */

struct sieve {
    const struct past_names *names;
    const struct past_share *share;
    const struct past_visitor *visitor;
};

static bool sieve_item(void *context, const struct past_item *item) {
    const struct sieve *sieve = context;
    const struct past_names *names = sieve->names;
    bool passes =
        item->slot == EFFECT_NODE_SLOT ||
        (past_names_is_needed(names, item->slot, item->key) &&
         (sieve->share->kind == PAST_SHARE_ALL ||
          past_names_is_in_share(names, sieve->share, past_names_hash(names, item->key))));
    return !passes || sieve->visitor->visit(sieve->visitor->context, item);
}

/* Visits the items of the split's next scope. */
static bool walk_scope(struct past *past, const struct split *split, bool wants_images,
                       const struct past_visitor *visitor) {
    const struct scope *scope = &split->scopes[split->next];
    struct sieve sieve = {.names = &past->names, .share = &scope->share, .visitor = visitor};
    const struct past_visitor sieved = {.visit = sieve_item, .context = &sieve};
    bool has_piled_images = split->piles != NULL && scope->share.kind != PAST_SHARE_ALL;
    if (wants_images && !has_piled_images &&
        !past_items_images(&past->items, scope->slots, &sieved)) {
        return false;
    }
    return split->piles != NULL ? past_piles_walk(split->piles, split->next, visitor)
                                : past_items_effects(&past->items, scope->slots, &sieved);
}

/* ---- dividing ---- */

static struct scope *add_scope(struct split *split, const struct scope *scope) {
    split->scopes = memory_realloc(split->scopes, (split->count + 1) * sizeof(*scope));
    split->scopes[split->count] = *scope;
    return &split->scopes[split->count++];
}

static bool is_chosen(const struct past *past, uint32_t slot) {
    return slot_set_has(&past->items.plan.choice->slots, (uint16_t)slot);
}

static uint64_t weight_of(const struct past *past, struct past_slots slots) {
    uint64_t weight = 0;
    for (uint32_t slot = slots.first; slot < slots.end; slot++) {
        weight += is_chosen(past, slot) ? past->weights[slot] : 0;
    }
    return weight;
}

/* Makes runs of about this weight. A slot of that weight is a run of its own. */
static void divide_slots(const struct past *past, struct split *split, struct past_slots slots,
                         uint64_t run_weight) {
    struct scope *run = NULL;
    uint64_t weight = 0;
    for (uint32_t slot = slots.first; slot < slots.end; slot++) {
        if (!is_chosen(past, slot)) {
            continue;
        }
        if (run == NULL || weight >= run_weight || past->weights[slot] >= run_weight) {
            run = add_scope(split, &(struct scope){.slots = {.first = slot}});
            weight = 0;
        }
        run->slots.end = slot + 1;
        weight += past->weights[slot];
    }
}

static uint64_t range_width(const struct past_share *share) {
    return share->kind == PAST_SHARE_ALL ? TABLE_SCAN_END : share->scan_end - share->scan_first;
}

static void divide_names(const struct past *past, struct split *split, const struct scope *whole) {
    uint64_t width = range_width(&whole->share) / LATER_SPLIT_RUNS;
    for (uint64_t i = 0; i < LATER_SPLIT_RUNS; i++) {
        uint64_t first = whole->share.scan_first + i * width;
        add_scope(split, &(struct scope){.slots = whole->slots,
                                         .share = {.kind = PAST_SHARE_RANGE,
                                                   .scan_first = first,
                                                   .scan_end = first + width}});
    }
    if (whole->share.kind == PAST_SHARE_ALL && past->names.filter != NULL) {
        add_scope(split,
                  &(struct scope){.slots = whole->slots, .share = {.kind = PAST_SHARE_MARKED}});
    }
}

static bool can_split(const struct scope *scope) {
    return range_width(&scope->share) >= LATER_SPLIT_RUNS;
}

/* ---- sorting ---- */

/* The index of the scope that an item on a key belongs to, in the innermost split. */
static size_t scope_of(const struct past *past, const struct past_item *item) {
    const struct split *split = past->split;
    const struct past_share *first = &split->scopes[0].share;
    if (first->kind == PAST_SHARE_RANGE) {
        uint64_t hash = past_names_hash(&past->names, item->key);
        return past_names_is_marked(&past->names, hash)
                   ? split->count - 1
                   : (size_t)((table_scan_position(hash) - first->scan_first) / range_width(first));
    }
    size_t index = 0;
    for (size_t left = split->count; left > 1; left -= left / 2) {
        index += split->scopes[index + left / 2].slots.first <= item->slot ? left / 2 : 0;
    }
    return index;
}

/* Piles that find no room are given up at once, so that the disk has that room again. */
static bool sort_item(void *context, const struct past_item *item) {
    struct past *past = context;
    struct split *split = past->split;
    if (split->piles == NULL) {
        return true;
    }
    past_piles_add(split->piles, item->slot == EFFECT_NODE_SLOT ? 0 : scope_of(past, item), item);
    int error = past_piles_error(split->piles);
    if (error == -ENOSPC) {
        past_piles_free(split->piles);
        split->piles = NULL;
    } else if (error != 0) {
        past_piles_report(split->piles);
        return false;
    }
    return true;
}

static struct split *push_split(struct past *past) {
    struct split *split = memory_alloc_zeroed(sizeof(*split));
    split->parent = past->split;
    past->split = split;
    return split;
}

static void pop_split(struct past *past) {
    struct split *split = past->split;
    past->split = split->parent;
    past_piles_free(split->piles);
    memory_free(split->scopes);
    memory_free(split);
}

static void finish_scope(struct split *split) {
    if (split->piles != NULL) {
        past_piles_drop(split->piles, split->next);
    }
    split->next++;
}

/* Splits the next scope, which is too large. */
static bool split_scope(struct past *past) {
    struct split *parent = past->split;
    const struct scope *whole = &parent->scopes[parent->next];
    struct split *split = push_split(past);
    bool is_one_slot = whole->slots.end - whole->slots.first == 1;
    if (is_one_slot) {
        divide_names(past, split, whole);
    } else {
        divide_slots(past, split, whole->slots, weight_of(past, whole->slots) / LATER_SPLIT_RUNS);
    }
    split->piles = past_piles_new(&past->items, &past->budget, split->count);
    bool is_done = walk_scope(past, parent, is_one_slot,
                              &(struct past_visitor){.visit = sort_item, .context = past});
    finish_scope(parent);
    return is_done;
}

/* ---- the pass over the log ---- */

static void need_database(struct past *past, uint64_t database) {
    if (past->items.plan.databases == 0 && database >= past->databases &&
        database < STORE_DATABASES_MAX) {
        past->databases = (uint32_t)database + 1;
    }
}

/* Learns from an effect what the parts must know beforehand, and sorts it aside. */
static bool survey_effect(void *context, const struct past_item *item) {
    struct past *past = context;
    const struct effect *effect = &item->effect->effect;
    need_database(past, item->effect->database);
    if (effect_is_of_library(effect->kind)) {
        libraries_change(&past->libraries, effect->field,
                         effect->kind == EFFECT_LIBRARY_PUT ? &effect->value : NULL);
        return true;
    }
    if (effect->kind == EFFECT_INDEX_CHANGE) {
        catalog_apply(past->catalog, effect);
        return true;
    }
    if (effect->kind == EFFECT_DATABASE_SWAP) {
        need_database(past, (uint64_t)effect->number >> 32);
        need_database(past, (uint32_t)effect->number);
    } else if (effect->kind == EFFECT_KEY_MOVE) {
        need_database(past, (uint64_t)effect->number);
        past_names_rename(&past->names, item->slot, item->key, effect->field);
    }
    if (item->slot != EFFECT_NODE_SLOT) {
        if (!past_names_is_needed(&past->names, item->slot, item->key)) {
            return true;
        }
        past->weights[item->slot] += item->bytes.length;
    }
    return sort_item(past, item);
}

/* Gives each slot its part of the base's images. Answers the bytes of the base's tail. */
static uint64_t weigh_base(struct past *past) {
    const struct snapshot_reader *reader = past->items.plan.moment->reader;
    uint64_t tail_bytes = 0;
    memset(past->weights, 0, sizeof(past->weights));
    /* First each slot gets the difference to the slot before it. */
    for (uint32_t i = 0; reader != NULL && i < reader->chunks_count; i++) {
        const struct snapshot_chunk *chunk = &reader->chunks[i];
        uint32_t end = chunk->slot_last + 1U;
        uint64_t weight =
            chunk->kind == SNAPSHOT_IMAGE ? chunk->raw_bytes / (end - chunk->slot_first) : 0;
        tail_bytes += chunk->kind == SNAPSHOT_TAIL ? chunk->raw_bytes : 0;
        past->weights[chunk->slot_first] += weight;
        if (end < SLOTS) {
            past->weights[end] -= weight;
        }
    }
    past->weights[0]++; /* No slot weighs nothing. */
    for (uint32_t slot = 1; slot < SLOTS; slot++) {
        past->weights[slot] += past->weights[slot - 1];
    }
    return tail_bytes;
}

static void add_to_weights(struct past *past, uint64_t bytes) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        past->weights[slot] += bytes;
    }
}

/* Makes the first split. Its runs are planned as if the log changed all slots alike. */
static bool sort_log(struct past *past, uint64_t log_bytes) {
    const struct past_slots all = {.first = 0, .end = SLOTS};
    const size_t part_bytes_max = past->items.plan.part_bytes_max;
    struct split *split = push_split(past);
    weigh_base(past);
    add_to_weights(past, log_bytes / SLOTS);
    uint64_t least = weight_of(past, all) / FIRST_SPLIT_RUNS;
    uint64_t wanted = part_bytes_max / RUN_SHARE;
    divide_slots(past, split, all, wanted > least ? wanted : least);
    weigh_base(past);
    split->piles = past_piles_new(&past->items, &past->budget, split->count);
    if (!past_items_effects(&past->items, all,
                            &(struct past_visitor){.visit = survey_effect, .context = past})) {
        return false;
    }
    if (split->piles == NULL) {
        /* Each run will cost a pass over the log, so they are as long as may fit. */
        split->count = 0;
        divide_slots(past, split, all, part_bytes_max / 2 > least ? part_bytes_max / 2 : least);
    }
    return true;
}

/* ---- lifecycle ---- */

static void past_open(struct past *past, const struct past_plan *plan) {
    const struct snapshot_reader *reader = plan->moment->reader;
    past_items_open(&past->items, plan);
    if (plan->part_bytes_max == 0) {
        past->items.plan.part_bytes_max = PAST_PART_BYTES_MAX;
    }
    past->budget.memory_bytes = past->items.plan.part_bytes_max / PILES_SHARE;
    if (plan->scratch != NULL) {
        past->budget.disk_bytes =
            plan->scratch_bytes_max == 0 ? UINT64_MAX : plan->scratch_bytes_max;
    }
    past->databases = plan->databases != 0 ? plan->databases
                      : reader != NULL     ? reader->header.databases
                                           : DATABASES_DEFAULT;
    libraries_init(&past->libraries);
    past->catalog = index_catalog_new();
}

struct past *past_new(const struct past_plan *plan) {
    struct past *past = memory_alloc_zeroed(sizeof(*past));
    past_open(past, plan);
    uint64_t log_bytes = weigh_base(past);
    log_bytes += plan->log == NULL ? 0 : plan->moment->position - plan->moment->base.end;
    past_names_open(&past->names, plan->choice, plan->secret, log_bytes);
    bool is_done = past_items_definitions(&past->items, &past->libraries, past->catalog) &&
                   sort_log(past, log_bytes);
    if (is_done && past->names.needs_marked && past->split->piles != NULL) {
        /* The pass has left out effects on names that a later rename has made necessary. The
         * libraries and the catalog come to the same when their changes are applied again. */
        pop_split(past);
        is_done = sort_log(past, log_bytes);
    }
    if (!is_done) {
        past_free(past);
        return NULL;
    }
    return past;
}

void past_free(struct past *past) {
    if (past == NULL) {
        return;
    }
    while (past->split != NULL) {
        pop_split(past);
    }
    libraries_clear(&past->libraries);
    index_catalog_free(past->catalog);
    past_names_close(&past->names);
    past_items_close(&past->items);
    memory_free(past);
}

bool past_needs_log(const struct past *past) {
    for (const struct split *split = past->split; split != NULL; split = split->parent) {
        if (split->piles == NULL) {
            return true;
        }
    }
    return false;
}

uint32_t past_databases(const struct past *past) {
    return past->databases;
}

const struct libraries *past_libraries(const struct past *past) {
    return &past->libraries;
}

void past_write_catalog(const struct past *past, struct buffer *serialized) {
    index_catalog_write(past->catalog, serialized);
}

void past_format_open_parts(const struct past *past, struct buffer *lines) {
    open_parts_format(&past->items.open_parts, lines);
}

/* ---- parts ---- */

static bool is_last_of_its_slots(const struct past *past) {
    const struct split *split = past->split;
    bool is_last = split->next == split->count;
    while (split->scopes[0].share.kind != PAST_SHARE_ALL && is_last) {
        split = split->parent;
        is_last = split->next == split->count;
    }
    return split->scopes[0].share.kind == PAST_SHARE_ALL;
}

static struct past_part *make_part(struct past *past, struct store *store) {
    const struct past_share *share = &past->split->scopes[past->split->next].share;
    struct own_part *own = memory_alloc(sizeof(*own));
    finish_scope(past->split);
    *own = (struct own_part){
        .part = {.store = store,
                 .scan_first = share->scan_first,
                 .scan_end = share->scan_end == TABLE_SCAN_END ? 0 : share->scan_end,
                 .is_last = is_last_of_its_slots(past)},
        .past = past,
        .share = *share,
    };
    return &own->part;
}

/* The names of a range agree in those bits of their hashes that choose a bucket. With the same
 * secret they would crowd into a few buckets of the part's table. */
static struct store *new_store(const struct past *past, const struct scope *scope) {
    const struct past_plan *plan = &past->items.plan;
    const struct past_slots slots = scope->slots;
    const uint64_t secret = scope->share.kind == PAST_SHARE_RANGE
                                ? hash_bytes(span_of_string("range"), plan->secret)
                                : plan->secret;
    struct store *store = store_new(&(struct store_plan){.options = plan->options,
                                                         .secret = secret,
                                                         .seed = plan->secret,
                                                         .slot_first = slots.first,
                                                         .slot_count = slots.end - slots.first,
                                                         .database_count = past->databases});
    store_tick(store, plan->moment->time_ms);
    return store;
}

enum past_status past_next(struct past *past, struct past_part **part) {
    *part = NULL;
    while (past->split != NULL) {
        if (past->split->next == past->split->count) {
            pop_split(past);
            continue;
        }
        const struct scope *scope = &past->split->scopes[past->split->next];
        struct past_load load = {
            .items = &past->items,
            .names = &past->names,
            .store = new_store(past, scope),
            .bytes_max = can_split(scope) ? past->items.plan.part_bytes_max : SIZE_MAX,
        };
        const struct past_visitor visitor = {
            .visit = past_load_item, .look_ahead = past_load_look_ahead, .context = &load};
        if (walk_scope(past, past->split, true, &visitor)) {
            *part = make_part(past, load.store);
            return PAST_PART;
        }
        past_load_free_store(&past->items.plan.pace, load.store);
        if (!load.is_too_large || !split_scope(past)) {
            return PAST_FAILED;
        }
    }
    return PAST_END;
}

void past_part_free(struct past_part *part) {
    if (part != NULL) {
        const struct own_part *own = (const struct own_part *)part;
        past_load_free_store(&own->past->items.plan.pace, part->store);
        memory_free(part);
    }
}

bool past_part_covers(const struct past_part *part, uint16_t slot, struct span name,
                      uint64_t hash) {
    const struct own_part *own = (const struct own_part *)part;
    const struct past_names *names = &own->past->names;
    return past_names_is_in_share(names, &own->share, hash) &&
           key_choice_has_name(names->choice, slot, name, hash);
}
