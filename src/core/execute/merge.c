#include "core/execute/merge.h"

#include "base/memory.h"
#include "core/commands/catalog_changes.h"
#include "core/execute/merge_parts.h"
#include "core/store/slot_set.h"

struct merge {
    struct merge_plan plan;
    struct merge_parts parts;
    struct tail_positions positions;
    struct slot_set slots;   /* that the tail changes behind their images */
    struct slot_set flushed; /* likewise, as a whole */
    uint64_t *filter;        /* bits, by the hashes of keys that it changes */
    uint64_t filter_bits;    /* a power of two */
    uint64_t secret;         /* of tokens */
    bool has_expiring;       /* the tail brings hashes with fields that expire */
    bool has_later_streams;  /* and streams with producers or released ids */
    struct store *names;     /* tokens of keys that are not the hashes of their names */
};

/* ---- which keys the tail concerns ---- */

static uint64_t hash_of(const struct merge *merge, struct span key) {
    return hash_bytes(key, merge->secret);
}

static void mark(struct merge *merge, struct span key) {
    uint64_t bit = hash_of(merge, key) & (merge->filter_bits - 1);
    merge->filter[bit / 64] |= UINT64_C(1) << bit % 64;
}

static bool is_marked(const struct merge *merge, struct span key) {
    uint64_t bit = hash_of(merge, key) & (merge->filter_bits - 1);
    return (merge->filter[bit / 64] >> bit % 64 & 1) != 0;
}

/* A flush or a swap, for those slots that do not hold it yet. */
static void mark_slots(struct merge *merge, uint64_t position) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (position >= merge->positions.of_slot[slot]) {
            slot_set_add(&merge->slots, (uint16_t)slot);
            slot_set_add(&merge->flushed, (uint16_t)slot);
        }
    }
}

static bool mark_effect(void *context, const struct tail_effect *effect) {
    struct merge *merge = context;
    rdb_output_count_item(merge->plan.output);
    const struct effect_record *record = effect->record;
    if (effect_is_of_definition(record->effect.kind)) {
        return true;
    }
    if (record->slot == EFFECT_NODE_SLOT) {
        mark_slots(merge, effect->position);
        return true;
    }
    slot_set_add(&merge->slots, record->slot);
    mark(merge, record->key);
    merge->has_expiring |= merge_parts_is_expiring(&record->effect);
    merge->has_later_streams |= record->effect.kind == EFFECT_VALUE_RESTORE
                                    ? value_payload_needs_8_8(record->effect.value)
                                    : effect_kind_find(record->effect.kind)->needs_redis_8_8;
    if (record->effect.kind == EFFECT_KEY_MOVE) {
        mark(merge, record->effect.field);
    }
    return true;
}

unsigned merge_rdb_version(const struct merge *merge) {
    return merge->has_later_streams ? RDB_VERSION_8_8
           : merge->has_expiring    ? RDB_VERSION_7_4
                                    : RDB_VERSION_7_0;
}

bool merge_wants(const struct merge *merge, const struct image_record *record) {
    bool is_elements = record->kind == IMAGE_ELEMENTS;
    if (!slot_set_has(&merge->slots, record->slot)) {
        return is_elements && value_types[record->key.type]->rdb_elements == 0;
    }
    /* Pieces of a value may stand apart where the slot was written to while it was cut. */
    bool is_piece = is_elements || record->kind == IMAGE_STRING_PART;
    return is_piece || slot_set_has(&merge->flushed, record->slot) ||
           is_marked(merge, record->key.key);
}

void merge_add(struct merge *merge, const struct image_record *record, struct span bytes) {
    const struct merge_item item = {
        .token = hash_of(merge, record->key.key),
        .database = record->database,
        .slot = record->slot,
        .kind = record->kind == IMAGE_ELEMENTS && value_types[record->key.type]->has_names
                    ? MERGE_ELEMENTS_RECORD
                    : MERGE_RECORD,
    };
    merge->parts.may_expire |= record->key.type == VALUE_EXPIRING_HASH;
    merge_parts_add(&merge->parts, &item, bytes);
}

/* ---- tokens ---- */

static struct place place_of(const struct merge *merge, uint32_t database, uint16_t slot,
                             struct span key) {
    struct place place = {.store = merge->names,
                          .key = key,
                          .hash = store_hash(merge->names, key),
                          .database = database,
                          .slot = slot};
    place_find(&place);
    return place;
}

static uint64_t token_of(const struct merge *merge, const struct effect_record *record) {
    struct place place = place_of(merge, record->database, record->slot, record->key);
    return place.cell == NULL ? hash_of(merge, record->key)
                              : (uint64_t)entry_integer(place_entry(&place));
}

static void set_token(const struct merge *merge, const struct effect_record *record,
                      uint64_t token) {
    struct place place = place_of(merge, record->database, record->slot, record->key);
    effect_apply(&place, &(struct effect){.kind = EFFECT_INTEGER_PUT, .number = (int64_t)token});
}

/* ---- the tail's effects, behind the images ---- */

/* It changes one element, whose name is its field. */
static bool is_of_element(const struct effect_kind_row *row) {
    if ((row->parts & EFFECT_PART_FIELD) == 0 || row->types == 0) {
        return false;
    }
    const struct type *type = value_types[__builtin_ctz(row->types)];
    return type != NULL && type->has_names;
}

static enum merge_kind kind_of(const struct effect_record *record) {
    return record->slot == EFFECT_NODE_SLOT                       ? MERGE_NODE_EFFECT
           : is_of_element(effect_kind_find(record->effect.kind)) ? MERGE_ELEMENT_EFFECT
                                                                  : MERGE_EFFECT;
}

static void add_effect(struct merge *merge, const struct tail_effect *effect, uint64_t token) {
    const struct merge_item item = {
        .token = token, .position = effect->position, .kind = (uint16_t)kind_of(effect->record)};
    merge_parts_add(&merge->parts, &item, effect->bytes);
}

/* The key keeps its token under its new name. A key that had that name is
 * deleted, by its own token. A later key with the old name is a new one. */
static void add_move(struct merge *merge, const struct tail_effect *effect) {
    const struct effect_record *record = effect->record;
    const struct effect_record target = {.effect = {.kind = EFFECT_KEY_DELETE},
                                         .key = record->effect.field,
                                         .database = (uint32_t)record->effect.number,
                                         .slot = record->slot};
    uint64_t token = token_of(merge, record);
    bool stays = target.database == record->database && span_equal(target.key, record->key);
    if (!stays) {
        struct buffer bytes = BUFFER_EMPTY;
        effect_write(&bytes, &target);
        add_effect(merge,
                   &(struct tail_effect){.position = effect->position,
                                         .record = &target,
                                         .bytes = buffer_span(&bytes)},
                   token_of(merge, &target));
        buffer_free(&bytes);
        set_token(merge, &target, token);
        set_token(merge, record, random_next(&merge->names->random));
    }
    add_effect(merge, effect, token);
}

static bool is_in_range(const struct merge *merge, const struct effect_record *record) {
    uint64_t count = merge->names->database_count;
    uint64_t number = (uint64_t)record->effect.number;
    switch (record->effect.kind) {
    case EFFECT_DATABASE_FLUSH:
        return number < count;
    case EFFECT_DATABASE_SWAP:
        return number >> 32 < count && (number & UINT32_MAX) < count;
    case EFFECT_KEY_MOVE:
        return number < count && record->database < count &&
               slot_of_key(record->effect.field) == record->slot;
    default:
        return record->database < count;
    }
}

/* What does not fit is put there as it is: the store that it comes to says so. */
static bool take_effect(void *context, const struct tail_effect *effect) {
    struct merge *merge = context;
    const struct effect_record *record = effect->record;
    rdb_output_count_item(merge->plan.output);
    if (effect_is_of_library(record->effect.kind)) {
        libraries_change(merge->plan.libraries, record->effect.field,
                         record->effect.kind == EFFECT_LIBRARY_PUT ? &record->effect.value : NULL);
    } else if (record->effect.kind == EFFECT_INDEX_CHANGE) {
        catalog_apply(merge->plan.catalog, &record->effect);
    } else if (!is_in_range(merge, record)) {
        add_effect(merge, effect, 0);
    } else if (record->slot == EFFECT_NODE_SLOT) {
        effect_apply_to_database(merge->names, &record->effect);
        store_bury_step(merge->names, SIZE_MAX);
        add_effect(merge, effect, 0);
    } else if (record->effect.kind == EFFECT_KEY_MOVE) {
        add_move(merge, effect);
    } else {
        add_effect(merge, effect, token_of(merge, record));
    }
    return true;
}

/* ---- lifecycle ---- */

static uint64_t tail_bytes(const struct snapshot_reader *reader) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < reader->chunks_count; i++) {
        bytes += reader->chunks[i].kind == SNAPSHOT_TAIL ? reader->chunks[i].raw_bytes : 0;
    }
    return bytes;
}

struct merge *merge_new(const struct merge_plan *plan) {
    struct merge *merge = memory_alloc_zeroed(sizeof(*merge));
    merge->plan = *plan;
    merge->parts = (struct merge_parts){.reader = plan->reader,
                                        .positions = &merge->positions,
                                        .output = plan->output,
                                        .report = plan->report};
    tail_positions_read(plan->reader, &merge->positions);
    merge_parts_open(&merge->parts);
    merge->secret = random_seed_draw();
    merge->filter_bits = MERGE_FILTER_BITS_MIN;
    uint64_t wanted = tail_bytes(plan->reader) / MERGE_TAIL_BYTES_PER_BIT;
    while (merge->filter_bits < wanted && merge->filter_bits < MERGE_FILTER_BITS_MAX) {
        merge->filter_bits *= 2;
    }
    merge->filter = memory_alloc_zeroed((size_t)merge->filter_bits / 8);
    merge->names = store_new(&(struct store_plan){
        .options = plan->output->plan->options,
        .secret = merge->secret,
        .seed = random_seed_draw(),
        .slot_count = SLOTS,
        .database_count = plan->reader->header.databases,
    });
    if (!tail_walk(plan->reader, &merge->positions, mark_effect, merge, plan->report)) {
        merge_free(merge);
        return NULL;
    }
    merge->parts.may_expire = merge->has_expiring;
    return merge;
}

void merge_free(struct merge *merge) {
    merge_parts_close(&merge->parts);
    store_free(merge->names);
    memory_free(merge->filter);
    memory_free(merge);
}

bool merge_finish(struct merge *merge) {
    return tail_walk(merge->plan.reader, &merge->positions, take_effect, merge,
                     merge->plan.report) &&
           merge_parts_write(&merge->parts);
}
