#include "node/worker/cold/replay_fetch.h"

#include "core/commands/effect_codec.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/spilling.h"

bool replay_fetch_is_needed(const struct node *node) {
    return UNLIKELY(node_cold(node) != NULL) && cold_figure(&node_cold(node)->figures.keys) != 0;
}

bool replay_fetch_is_reading(const struct replay_fetch *fetch) {
    return fetch->batches_count > 0 &&
           !cold_batch_is_read(fetch->batches[fetch->batches_count - 1]);
}

/* Completes a place that has database, slot and key. Returns whether the place is in one of the
 * fetch's stores, and has a cold value. */
static bool find_cold(const struct replay_fetch *fetch, struct place *place) {
    const struct keyspace *keyspace = fetch->node->keyspace;
    if (place->slot >= SLOTS || place->database >= keyspace->database_count ||
        (fetch->stores & node_store_bit(fetch->node, place->slot)) == 0) {
        return false;
    }
    place->store = worker_store(fetch->node->workers[keyspace->owners[place->slot]]);
    place->hash = store_hash(place->store, place->key);
    place_find(place);
    return place_is_on_disk(place);
}

static struct place place_of_effect(const struct effect_record *record) {
    return (struct place){.key = record->key, .database = record->database, .slot = record->slot};
}

static struct place place_of_key(uint32_t database, struct span key) {
    return (struct place){.key = key, .database = database, .slot = slot_of_key(key)};
}

/* ---- listing ---- */

/* Notes the batch that has the key's cold value, or else notes the value as missing. */
static void list_place(struct replay_fetch *fetch, struct place place) {
    struct replay_listing *listing = &fetch->listing;
    if (listing->value_bytes >= REPLAY_FETCH_BYTES_MAX || !find_cold(fetch, &place)) {
        return;
    }
    const struct entry *entry = table_cell_element(*place.cell);
    const struct entry **seen = &listing->seen[place.hash % REPLAY_FETCH_SEEN_MAX];
    if (*seen == entry) {
        return;
    }
    *seen = entry;
    const struct cold_record record = cold_record_of(place.store, entry);
    listing->value_bytes += record.length;
    for (uint32_t i = 0; i < fetch->batches_count; i++) {
        if (cold_batch_find(fetch->batches[i], &record) != NULL) {
            listing->used_batches |= 1U << i;
            return;
        }
    }
    if (listing->missing == NULL) {
        listing->missing = cold_batch_new();
    }
    cold_batch_add(listing->missing, &record);
}

void replay_fetch_list_effects(struct replay_fetch *fetch, struct span effects) {
    struct effect_record record;
    while (fetch->listing.value_bytes < REPLAY_FETCH_BYTES_MAX &&
           effect_read(&effects, &record) == EFFECT_READ_DONE) {
        replay_fetch_list_effect(fetch, &record);
    }
}

void replay_fetch_list_effect(struct replay_fetch *fetch, const struct effect_record *record) {
    fetch->listing.changes++;
    if (effect_needs_value(record->effect.kind)) {
        list_place(fetch, place_of_effect(record));
    }
}

void replay_fetch_list_key(struct replay_fetch *fetch, uint32_t database, struct span key) {
    fetch->listing.changes++;
    list_place(fetch, place_of_key(database, key));
}

bool replay_fetch_is_due(const struct replay_fetch *fetch) {
    return fetch->listing.missing != NULL;
}

bool replay_fetch_wants_more(const struct replay_fetch *fetch) {
    const struct replay_listing *listing = &fetch->listing;
    return listing->missing != NULL && listing->value_bytes < REPLAY_FETCH_AHEAD_BYTES &&
           listing->changes < REPLAY_FETCH_AHEAD_CHANGES;
}

/* ---- reading ---- */

/* Frees all batches but those with these bits. */
static void keep_batches(struct replay_fetch *fetch, uint32_t kept) {
    const uint32_t count = fetch->batches_count;
    fetch->batches_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if ((kept >> i & 1) != 0) {
            fetch->batches[fetch->batches_count++] = fetch->batches[i];
        } else {
            cold_batch_free(fetch->batches[i]);
        }
    }
}

/* Ends the listing. Returns the batch of missing values, which is then the fetch's last one, or
 * NULL. The new batch replaces the batches that no listed change needs, or else the oldest. */
static struct cold_batch *end_listing(struct replay_fetch *fetch) {
    struct cold_batch *missing = fetch->listing.missing;
    const uint32_t used = fetch->listing.used_batches;
    fetch->listing = (struct replay_listing){0};
    if (missing != NULL) {
        keep_batches(fetch, used == (1U << REPLAY_FETCH_BATCHES_MAX) - 1 ? used - 1 : used);
        fetch->batches[fetch->batches_count++] = missing;
    }
    return missing;
}

bool replay_fetch_start(struct replay_fetch *fetch, struct worker *worker) {
    ASSERT(!replay_fetch_is_reading(fetch));
    if (fetch->attempts == REPLAY_FETCH_BATCHES_MAX) {
        cold_batch_free(fetch->listing.missing);
        fetch->listing.missing = NULL;
    }
    struct cold_batch *missing = end_listing(fetch);
    fetch->attempts = missing == NULL ? 0 : fetch->attempts + 1;
    if (missing != NULL) {
        cold_batch_start(worker, missing, fetch->done, fetch->context);
    }
    return missing != NULL;
}

void replay_fetch_read(struct replay_fetch *fetch) {
    struct cold_batch *missing = end_listing(fetch);
    fetch->attempts = 0;
    if (missing != NULL) {
        const size_t count = cold_batch_read(missing);
        if (node_is_stopped(fetch->node)) {
            cold_count(&node_cold(fetch->node)->figures.blocking_reads, (int64_t)count);
        }
    }
}

void replay_fetch_clear(struct replay_fetch *fetch) {
    end_listing(fetch);
    keep_batches(fetch, 0);
    fetch->attempts = 0;
}

/* ---- applying ---- */

/* Warms the key's value if the value is cold, and a batch has it. */
static void warm_place(const struct replay_fetch *fetch, struct place place) {
    if (fetch->batches_count == 0 || !find_cold(fetch, &place)) {
        return;
    }
    for (uint32_t i = 0; i < fetch->batches_count && !cold_batch_warm(fetch->batches[i], &place);
         i++) {
    }
}

/* The slack has room for all fetched values, so an ordinary unit never waits here. */
void replay_fetch_prepare(void *context, const struct effect_record *record) {
    const struct replay_fetch *fetch = context;
    const struct node *node = fetch->node;
    if (!effect_needs_value(record->effect.kind)) {
        return;
    }
    const struct worker *owner = node->workers[node->keyspace->owners[record->slot]];
    const uint64_t published = atomic_load_explicit(&owner->usage.heap_bytes, memory_order_relaxed);
    if (worker_store(owner)->heap.used_bytes > published + COLD_BUFFER_BYTES) {
        intake_bound(fetch->node, fetch->stores,
                     REPLAY_FETCH_BYTES_MAX + (size_t)spilling_margin(node));
    }
    warm_place(fetch, place_of_effect(record));
}

void replay_fetch_warm_key(struct replay_fetch *fetch, uint32_t database, struct span key) {
    warm_place(fetch, place_of_key(database, key));
}
