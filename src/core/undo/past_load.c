#include "core/undo/past_load.h"

#include "core/commands/replay.h"

#include <inttypes.h>

/* Freed between two calls of the pace. */
#define BURY_ELEMENTS 1024
/* Of an entry that is fetched into the cache. */
#define FETCH_BYTES 128

static bool has_database(const struct past_load *load, uint32_t database) {
    if (database >= load->store->database_count) {
        buffer_format(load->items->plan.report,
                      "the data at that point in time has a key in database %" PRIu32
                      ", but 'databases' is set to %" PRIu32,
                      database, load->store->database_count);
    }
    return database < load->store->database_count;
}

static bool load_record(const struct past_load *load, const struct image_record *record) {
    const struct past_plan *plan = &load->items->plan;
    if (!has_database(load, record->database)) {
        return false;
    }
    enum image_status status = image_load(load->store, record);
    if (status == IMAGE_NO_MEMORY) {
        buffer_append_string(plan->report, "not enough memory for a value");
    } else if (status != IMAGE_DONE) {
        buffer_format(
            plan->report,
            "snapshot file \"%s\", slot %u: a record is inconsistent with the preceding records",
            plan->moment->reader->name, record->slot);
    }
    return status == IMAGE_DONE;
}

static bool load_effect(const struct past_load *load, const struct effect_record *record) {
    struct effect_record removal;
    if (!has_database(load, record->database)) {
        return false;
    }
    /* The store would never hear of the key again under its new name. */
    if (record->effect.kind == EFFECT_KEY_MOVE &&
        !past_names_is_needed(load->names, record->slot, record->effect.field)) {
        removal = *record;
        removal.effect = (struct effect){.kind = EFFECT_KEY_DELETE, .expiry_ms = ENTRY_NO_EXPIRY};
        record = &removal;
    }
    enum effect_replay_status status = effect_replay_to_store(load->store, record);
    if (status != EFFECT_REPLAY_DONE) {
        buffer_format(load->items->plan.report, "cannot replay a log record in slot %u: %s",
                      record->slot, effect_replay_reason(status));
    }
    return status == EFFECT_REPLAY_DONE;
}

static uint64_t image_position(const void *context, uint16_t slot) {
    return ((const struct tail_positions *)context)->of_slot[slot];
}

static bool load_node_effect(const struct past_load *load, const struct past_item *item) {
    const struct effect *effect = &item->effect->effect;
    /* FLUSHALL names all databases that the node had then, also empty ones. */
    bool is_flush_of_nothing = effect->kind == EFFECT_DATABASE_FLUSH &&
                               (uint64_t)effect->number >= load->store->database_count;
    struct replay replay = {.store = load->store,
                            .image_position = image_position,
                            .context = &load->items->positions,
                            .images_end = load->items->positions.end};
    return is_flush_of_nothing || effect_is_of_definition(effect->kind) ||
           replay_frame(&replay, item->position, item->bytes, load->items->plan.report);
}

static bool bury(const struct past_load *load) {
    while (!list_is_empty(&load->store->graveyard) &&
           !store_bury_step(load->store, BURY_ELEMENTS)) {
        if (!past_items_pace(load->items, PAST_PACE_BYTES)) {
            return false;
        }
    }
    return true;
}

/* A split does not help against one large key, so its bytes do not count. Votes begin at half of
 * the limit, which most parts never reach. */
static bool fits(struct past_load *load, struct span key, size_t before_bytes) {
    size_t used = load->store->heap.used_bytes;
    if (used <= load->bytes_max / 2) {
        load->largest_lead_bytes = 0;
        return true;
    }
    uint64_t hash = store_hash(load->store, key);
    int64_t growth = (int64_t)used - (int64_t)before_bytes;
    int64_t lead = (int64_t)load->largest_lead_bytes;
    if (hash == load->largest_hash) {
        lead = lead + growth < 0 ? 0 : lead + growth;
    } else if (growth > lead) {
        load->largest_hash = hash;
        lead = growth - lead;
    } else if (growth > 0) {
        lead -= growth;
    }
    load->largest_lead_bytes = (size_t)lead < used ? (size_t)lead : used;
    load->is_too_large = used - load->largest_lead_bytes > load->bytes_max;
    return !load->is_too_large;
}

bool past_load_item(void *context, const struct past_item *item) {
    struct past_load *load = context;
    if (item->slot == EFFECT_NODE_SLOT) {
        return load_node_effect(load, item) && bury(load);
    }
    size_t before_bytes = load->store->heap.used_bytes;
    bool is_loaded =
        item->image != NULL ? load_record(load, item->image) : load_effect(load, item->effect);
    return is_loaded && bury(load) && fits(load, item->key, before_bytes);
}

void past_load_look_ahead(void *context, const struct past_item *items, size_t count) {
    const struct store *store = ((const struct past_load *)context)->store;
    struct table_prospect prospects[PAST_ITEMS_AHEAD_MAX];
    uint32_t found = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t database = items[i].effect->database;
        const struct table *table =
            database < store->database_count ? store_table(store, database, items[i].slot) : NULL;
        if (table != NULL) {
            prospects[found++] =
                (struct table_prospect){.table = table, .hash = store_hash(store, items[i].key)};
        }
    }
    table_prefetch(prospects, found, FETCH_BYTES);
}

/* Frees the keys slot by slot, because the entries of a small table can be fetched together. */
static bool free_database(const struct past_pace *pace, struct store *store, uint32_t database) {
    uint64_t paced = store->buried_elements;
    for (uint32_t slot = store_next_slot(store, database, 0); slot < SLOTS;
         slot = store_next_slot(store, database, slot + 1)) {
        const struct table *table = store_table(store, database, (uint16_t)slot);
        for (uint32_t i = 0; table->bucket_count <= TABLE_FLAT_BUCKETS && i < table->bucket_count;
             i++) {
            table_prefetch_bucket(table, i, FETCH_BYTES);
        }
        store_flush_slot(store, database, (uint16_t)slot);
        for (bool is_empty = false; !is_empty;) {
            is_empty = store_bury_step(store, BURY_ELEMENTS);
            if (!is_empty || store->buried_elements - paced >= BURY_ELEMENTS) {
                paced = store->buried_elements;
                if (!past_pace_goes_on(pace)) {
                    return false;
                }
            }
        }
    }
    return true;
}

void past_load_free_store(const struct past_pace *pace, struct store *store) {
    for (uint32_t i = 0; i < store->database_count && free_database(pace, store, i); i++) {
    }
    store_free(store);
}
