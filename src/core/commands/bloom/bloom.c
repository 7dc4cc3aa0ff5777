#include "core/commands/bloom/bloom.h"

#include "core/commands/arguments.h"
#include "core/commands/bloom/bloom_request.h"

#define FIRST_ITEM 2
/* The number of items that are hashed and prefetched together, ahead of their lookups. */
#define BATCH_ITEMS 8

/* ---- many items ---- */

struct batch {
    struct bloom_hash hashes[BATCH_ITEMS];
    uint32_t end; /* index of the first argument that is not hashed yet */
};

/* Returns the hash of argument i. The calls must name one argument after the other. */
static struct bloom_hash batch_hash(struct batch *batch, const struct call *call,
                                    const struct bloom *bloom, uint32_t i) {
    if (i >= batch->end) {
        batch->end = i + BATCH_ITEMS < call->args_count ? i + BATCH_ITEMS : call->args_count;
        for (uint32_t next = i; next < batch->end; next++) {
            batch->hashes[next % BATCH_ITEMS] = bloom_hash(bloom, call->args[next]);
            bloom_prefetch(bloom, batch->hashes[next % BATCH_ITEMS]);
        }
    }
    return batch->hashes[i % BATCH_ITEMS];
}

/* ---- looking up ---- */

/* Returns the key's filter, or NULL. As in Redis, a key of another type has no items. */
static const struct bloom *read_filter(struct call *call) {
    const struct entry *entry = call_read(call, call->args[1]);
    return entry != NULL && value_type_of(entry) == VALUE_BLOOM ? bloom_of(entry) : NULL;
}

static void bf_exists(struct call *call) {
    const struct bloom *bloom = read_filter(call);
    reply_boolean(call->reply,
                  bloom != NULL && bloom_has(bloom, bloom_hash(bloom, call->args[FIRST_ITEM])));
}

static void bf_mexists(struct call *call) {
    const struct bloom *bloom = read_filter(call);
    struct batch batch = {.end = 0};
    reply_array(call->reply, call->args_count - FIRST_ITEM);
    for (uint32_t i = FIRST_ITEM; i < call->args_count; i++) {
        reply_boolean(call->reply,
                      bloom != NULL && bloom_has(bloom, batch_hash(&batch, call, bloom, i)));
    }
}

/* ---- creating ---- */

/* Creates a filter at an empty place. Returns false after an error reply. */
static bool create(struct call *call, struct place *place, const struct bloom_request *request) {
    struct bloom_growth growth = {.settings = &request->settings,
                                  .last = {.capacity = (uint64_t)request->capacity}};
    const enum bloom_sizing sizing = bloom_growth_step(&growth, bloom_bytes_max(call));
    if (sizing != BLOOM_SIZED) {
        bloom_reply_refusal(call, "ERR could not create filter", sizing);
        return false;
    }
    struct buffer header = BUFFER_EMPTY;
    bloom_header_append(&header,
                        &(struct bloom_header){.settings = request->settings, .layers_count = 1});
    bloom_layout_append(&header, &growth.last);
    arguments_notify_new(call, place);
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_BLOOM_CREATE,
                               .event = EVENT_BLOOM_RESERVE_ID,
                               .field = buffer_span(&header)});
    buffer_free(&header);
    return true;
}

/* Finds the key's filter, or creates one with the defaults. Returns false after an error reply. */
static bool find_or_create(struct call *call, struct place *place) {
    if (!call_write_typed(call, call->args[1], VALUE_BLOOM, place)) {
        return false;
    }
    if (LIKELY(place->cell != NULL)) {
        return true;
    }
    const struct bloom_request request = bloom_request_default(call);
    return create(call, place, &request);
}

static void bf_reserve(struct call *call) {
    struct bloom_request request;
    struct place place;
    if (!bloom_request_of_reserve(call, &request) ||
        !call_write_typed(call, call->args[1], VALUE_BLOOM, &place)) {
        return;
    }
    if (place.cell != NULL) {
        reply_error(call->reply, "ERR item exists");
    } else if (create(call, &place, &request)) {
        reply_ok(call->reply);
    }
}

/* ---- adding ---- */

/* Gives a full filter another layer. If that fails, writes the reply for the item. */
static enum bloom_sizing grow(struct call *call, struct place *place) {
    struct bloom_growth growth = bloom_growth_of(bloom_at(place->cell));
    const enum bloom_sizing sizing = bloom_growth_step(&growth, bloom_bytes_max(call));
    if (sizing == BLOOM_SIZED) {
        struct buffer layout = BUFFER_EMPTY;
        bloom_layout_append(&layout, &growth.last);
        call_emit(call, place,
                  &(struct effect){.kind = EFFECT_BLOOM_GROW, .value = buffer_span(&layout)});
        buffer_free(&layout);
    } else if (call->is_of_primary && sizing != BLOOM_TOO_LARGE) {
        /* Redis also replicates the adds that it refused. An error would end an import. */
        reply_boolean(call->reply, false);
    } else {
        bloom_reply_refusal(call, "ERR problem inserting into filter", sizing);
    }
    return sizing;
}

/* Emits `add` if the item is new, and writes the item's reply. Only the first new item of a command
 * has an event. Returns false if a nonscaling filter is full: Redis ends the command there. */
static bool add_item(struct call *call, struct place *place, struct effect *add,
                     struct bloom_hash hash) {
    const struct bloom *bloom = bloom_at(place->cell);
    if (bloom_has(bloom, hash)) {
        reply_boolean(call->reply, false);
        return true;
    }
    const enum bloom_sizing sizing = bloom_is_full(bloom) ? grow(call, place) : BLOOM_SIZED;
    if (LIKELY(sizing == BLOOM_SIZED)) {
        call_emit(call, place, add);
        add->event = EVENT_NONE;
        reply_boolean(call->reply, true);
    }
    return sizing != BLOOM_FULL;
}

/* Adds the arguments from index `first` on, and replies with an array. */
static void add_items(struct call *call, struct place *place, uint32_t first) {
    const struct reply_mark mark = reply_mark_here(call->reply);
    struct effect add = {.kind = EFFECT_BLOOM_ADD, .event = EVENT_BLOOM_ADD_ID};
    struct batch batch = {.end = 0};
    uint32_t i = first;
    for (bool goes_on = true; goes_on && i < call->args_count; i++) {
        add.field = call->args[i];
        goes_on = add_item(call, place, &add, batch_hash(&batch, call, bloom_at(place->cell), i));
    }
    reply_array_at(call->reply, mark, i - first);
}

static void bf_add(struct call *call) {
    struct place place;
    if (find_or_create(call, &place)) {
        struct effect add = {
            .kind = EFFECT_BLOOM_ADD, .event = EVENT_BLOOM_ADD_ID, .field = call->args[FIRST_ITEM]};
        add_item(call, &place, &add, bloom_hash(bloom_at(place.cell), add.field));
    }
}

static void bf_madd(struct call *call) {
    struct place place;
    if (find_or_create(call, &place)) {
        add_items(call, &place, FIRST_ITEM);
    }
}

static void bf_insert(struct call *call) {
    struct bloom_request request;
    struct place place;
    if (!bloom_request_of_insert(call, &request) ||
        !call_write_typed(call, call->args[1], VALUE_BLOOM, &place)) {
        return;
    }
    if (place.cell == NULL && !request.may_create) {
        reply_error(call->reply, BLOOM_NOT_FOUND);
    } else if (place.cell != NULL || create(call, &place, &request)) {
        add_items(call, &place, request.first_item);
    }
}

/* ---- rows ---- */

const struct command bloom_commands[] = {
    {
        .name = "bf.add",
        .arity = 3,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .element = FIRST_ITEM,
        .run = bf_add,
        .since = "8.0.0",
        .complexity = "O(K) where K is the number of hashes in all sub-filters.",
        .summary = "Adds an item to a Bloom filter. Creates the filter if the key is missing.",
        .syntax = "key item",
    },
    {
        .name = "bf.exists",
        .arity = 3,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .element = FIRST_ITEM,
        .run = bf_exists,
        .since = "8.0.0",
        .complexity = "O(K) where K is the number of hashes in all sub-filters.",
        .summary = "Checks whether an item may have been added to a Bloom filter.",
        .syntax = "key item",
    },
    {
        .name = "bf.insert",
        .arity = -4,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .run = bf_insert,
        .since = "8.0.0",
        .complexity = "O(N*K) for N items where K is the number of hashes in all sub-filters.",
        .summary = "Adds items to a Bloom filter. The options apply if the filter is new.",
        .syntax =
            "key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] "
            "[SEED seed] [TIGHTENING ratio] [VALIDATESCALETO total] ITEMS item [item ...]",
    },
    {
        .name = "bf.madd",
        .arity = -3,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .run = bf_madd,
        .since = "8.0.0",
        .complexity = "O(N*K) for N items where K is the number of hashes in all sub-filters.",
        .summary = "Adds items to a Bloom filter. Creates the filter if the key is missing.",
        .syntax = "key item [item ...]",
    },
    {
        .name = "bf.mexists",
        .arity = -3,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .run = bf_mexists,
        .since = "8.0.0",
        .complexity = "O(N*K) for N items where K is the number of hashes in all sub-filters.",
        .summary = "Checks for each item whether it may have been added to a Bloom filter.",
        .syntax = "key item [item ...]",
    },
    {
        .name = "bf.reserve",
        .arity = -4,
        BLOOM_WRITING_ROW,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .categories = CATEGORY_FAST,
        .run = bf_reserve,
        .since = "8.0.0",
        .complexity = "O(1)",
        .summary = "Creates an empty Bloom filter.",
        .syntax = "key error_rate capacity [EXPANSION expansion] [NONSCALING]",
    },
    {.name = NULL},
};
