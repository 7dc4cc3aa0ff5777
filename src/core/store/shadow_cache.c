#include "core/store/shadow_cache.h"

#include "base/memory.h"
#include "base/units.h"
#include "core/store/eviction.h"
#include "core/store/key_sample.h"

/* The sampling rate doubles if a full cache has fewer records. */
#define RECORDS_MIN (KEY_SAMPLE_RECORDS_MAX * 3 / 8)
/* A record stands for at most 1/RECORD_PARTS_MIN of the cache, unless one key is larger. */
#define RECORD_PARTS_MIN (KEY_SAMPLE_RECORDS_MAX / 8)
#define WEIGHT_BITS_MAX 31
#define VICTIM_CANDIDATES 24
#define NEVER UINT32_MAX

struct shadow_record {
    uint32_t access : 24;
    uint32_t weight_bits : 8; /* the record stands for 2^weight_bits keys */
    uint32_t size_bytes;
    uint32_t expiry_seconds; /* since the epoch, or NEVER */
    uint32_t database;
};

struct shadow_cache {
    uint64_t size_bytes; /* of all keys that the records stand for */
    uint8_t weight_bits_max;
    uint32_t hand; /* the last record that was a candidate for eviction */
    struct key_sample sample;
    struct shadow_record records[KEY_SAMPLE_RECORDS_MAX];
};

/* Returns weight_bits for a key of this size. Large keys are sampled more often, because a few of
 * them can decide how many other keys fit. */
static uint8_t weight_bits_for(const struct store *store, uint64_t size_bytes) {
    uint8_t bits = store->shadow->weight_bits_max;
    while (bits > 0 && size_bytes << bits > store->heap.used_bytes / RECORD_PARTS_MIN) {
        bits--;
    }
    return bits;
}

static uint64_t weighted_bytes(const struct shadow_record *record) {
    return (uint64_t)record->size_bytes << record->weight_bits;
}

static uint32_t saturated(uint64_t number) {
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

static bool has_expired(const struct store *store, const struct shadow_record *record) {
    return (int64_t)record->expiry_seconds * MS_PER_SECOND <= store->now_ms;
}

static void remove_record(struct shadow_cache *cache, uint32_t index) {
    cache->size_bytes -= weighted_bytes(&cache->records[index]);
    key_sample_remove(&cache->sample, index);
    cache->records[index] = cache->records[cache->sample.count];
}

/* Removes the record that the policy ranks first among the next few, or an expired one. */
static void evict_record(struct store *store) {
    struct shadow_cache *cache = store->shadow;
    uint32_t victim = 0;
    uint64_t best = 0;
    for (int i = 0; i < VICTIM_CANDIDATES; i++) {
        cache->hand = cache->hand + 1 < cache->sample.count ? cache->hand + 1 : 0;
        const struct shadow_record *record = &cache->records[cache->hand];
        const struct eviction_traits traits = {
            .access = record->access,
            .size_bytes = record->size_bytes,
            .expiry_ms = (int64_t)record->expiry_seconds * MS_PER_SECOND,
        };
        const uint64_t score =
            has_expired(store, record) ? UINT64_MAX : eviction_score(store, &traits);
        if (score >= best) {
            best = score;
            victim = cache->hand;
        }
    }
    remove_record(cache, victim);
}

/* Halves the sampling rate, and removes the records that are no longer covered. */
static void halve_rate(struct store *store) {
    struct shadow_cache *cache = store->shadow;
    if (cache->weight_bits_max < WEIGHT_BITS_MAX) {
        cache->weight_bits_max++;
    }
    for (uint32_t index = cache->sample.count; index-- > 0;) {
        struct shadow_record *record = &cache->records[index];
        if (record->weight_bits >= weight_bits_for(store, record->size_bytes)) {
            continue;
        }
        cache->size_bytes += weighted_bytes(record);
        record->weight_bits++;
        if (!key_sample_covers_record(&cache->sample, index, UINT32_MAX >> record->weight_bits)) {
            remove_record(cache, index);
        }
    }
}

/* Shrinks the cache to the size of the store's data, and leaves space for another record. */
static void fit(struct store *store) {
    struct shadow_cache *cache = store->shadow;
    while (cache->size_bytes > store->heap.used_bytes) {
        evict_record(store);
        if (cache->sample.count < RECORDS_MIN && cache->weight_bits_max > 0) {
            cache->weight_bits_max--;
        }
    }
    while (cache->sample.count == KEY_SAMPLE_RECORDS_MAX) {
        halve_rate(store);
    }
}

void shadow_cache_add(const struct place *place) {
    struct store *store = place->store;
    if (UNLIKELY(store->shadow == NULL)) {
        atomic_fetch_add(&store->sample_bytes, memory_class_bytes(sizeof(*store->shadow)));
        store->shadow = memory_alloc_zeroed(sizeof(*store->shadow));
    }
    struct shadow_cache *cache = store->shadow;
    const uint64_t identity = key_identity(place->database, place->hash);
    const struct entry *entry = table_cell_element(*place->cell);
    const uint32_t size_bytes = saturated(eviction_size_bytes(store, entry));
    const uint8_t weight_bits = weight_bits_for(store, size_bytes);
    if (!key_sample_covers(UINT32_MAX >> weight_bits, identity)) {
        return;
    }
    shadow_cache_forget(place); /* The key may have returned by a rename or a sync. */
    const int64_t expiry_ms = entry_expiry(entry);
    const struct shadow_record record = {
        .access = entry_access(entry) & ENTRY_ACCESS_MAX,
        .weight_bits = weight_bits,
        .size_bytes = size_bytes,
        .expiry_seconds =
            expiry_ms == ENTRY_NO_EXPIRY ? NEVER : saturated((uint64_t)expiry_ms / MS_PER_SECOND),
        .database = place->database,
    };
    cache->records[key_sample_add(&cache->sample, identity)] = record;
    cache->size_bytes += weighted_bytes(&record);
    fit(store);
}

static uint32_t find(const struct place *place) {
    return key_sample_find(&place->store->shadow->sample,
                           key_identity(place->database, place->hash));
}

void shadow_cache_note_miss(const struct place *place) {
    struct store *store = place->store;
    const uint32_t index = find(place);
    if (index != KEY_SAMPLE_NONE && !has_expired(store, &store->shadow->records[index])) {
        store->statistics.avoidable_misses += UINT64_C(1)
                                              << store->shadow->records[index].weight_bits;
    }
}

void shadow_cache_forget(const struct place *place) {
    const uint32_t index = find(place);
    if (index != KEY_SAMPLE_NONE) {
        remove_record(place->store->shadow, index);
    }
}

void shadow_cache_forget_database(struct store *store, uint32_t database) {
    struct shadow_cache *cache = store->shadow;
    if (cache == NULL) {
        return;
    }
    for (uint32_t index = cache->sample.count; index-- > 0;) {
        if (cache->records[index].database == database) {
            remove_record(cache, index);
        }
    }
    if (cache->sample.count == 0) {
        cache->weight_bits_max = 0;
    }
}

void shadow_cache_free(struct store *store) {
    if (store->shadow != NULL) {
        memory_free(store->shadow);
        store->shadow = NULL;
        atomic_fetch_sub(&store->sample_bytes, memory_class_bytes(sizeof(*store->shadow)));
    }
}
