#include "core/store/usage/census.h"

#include "base/compare.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/store/cold/cold_store.h"
#include "core/store/hidden_slots.h"
#include "core/store/usage/large_values.h"
#include "core/store/usage/pattern_folding.h"
#include "core/store/usage/value_sample.h"
#include "core/store/value.h"

#include <math.h>
#include <stdlib.h>

#define MAPPED_BYTES ((size_t)16 * 1024 * 1024)
/* The first patterns always get a group. Later ones get it by chance, which adds at most about
 * GROUPS_BY_KEYS + GROUPS_BY_BYTES groups. */
#define GROUPS_CERTAIN 4096
#define GROUPS_BY_KEYS 8192
#define GROUPS_BY_BYTES 16384
#define GROUPS_MAX 32768
#define INDEX_CELLS ((size_t)2 * GROUPS_MAX)

/* In units of about one key or element. */
#define STEP_WORK 64
#define DATABASES_PER_WORK 16
#define COPIED_BYTES_PER_WORK 256
/* Small databases share one part in this many of the sample, in addition to their own share. */
#define SMALL_DATABASES_PART 8
/* The elements from which the size of a collection is extrapolated. */
#define ELEMENT_SAMPLES 5
#define LARGE_ELEMENT_SAMPLES 16
#define HUGE_ELEMENT_SAMPLES 512
/* A hash with at most this many fields is measured completely. */
#define RECORD_FIELDS_MAX 128
/* A recount can take a millisecond, so a census allows only a few. */
#define RECOUNT_ELEMENT_SAMPLES 16384
#define RECOUNTS_MAX 32
/* A listed collection with at most this many elements is measured completely. */
#define LISTED_ELEMENTS_MAX 1024
/* A stream multiplies its samples by those of its groups and consumers. */
#define STREAM_RECOUNT_SAMPLES 64
/* The elements that a census spends on such collections, and again on the largest keys. */
#define EXTRA_ELEMENTS_MAX ((size_t)2 * 1024 * 1024)

/* The position in the current store. */
struct cursor {
    bool has_begun;
    uint32_t listed; /* the next row of the large values */
    uint32_t database;
    uint32_t slot;
    double stride;       /* buckets per sampled bucket; 0 before the database's first one */
    double bucket;       /* the next one to sample, counted from the slot's first bucket */
    uint32_t bucket_end; /* the slot's buckets when the cursor entered it; 0 before that */
};

struct census {
    struct random random;
    uint64_t secret;
    double sample_keys;
    float shards;
    double total_keys;
    double total_bytes;
    double total_databases; /* with keys, counted once in each store */

    const struct store *store; /* during a step */
    size_t work;               /* of that step */
    struct cursor cursor;
    uint32_t recounts;
    size_t listed_elements; /* these two count toward EXTRA_ELEMENTS_MAX */
    size_t ranked_elements;
    uint32_t listed_count;
    struct large_value listed[LARGE_VALUES_MAX]; /* a copy, so that no key counts twice */

    struct census_result result;
    struct value_sample values;
    struct pattern_traffic traffic;
    uint32_t groups_count;
    uint16_t index[INDEX_CELLS]; /* open addressing: a group's number plus 1 */
    struct key_group groups[GROUPS_MAX + PATTERN_TRAFFIC_ROWS];
    struct key_group *order[GROUPS_MAX + PATTERN_TRAFFIC_ROWS];
};
static_assert(sizeof(struct census) <= MAPPED_BYTES, "a census fits its mapping");

struct census *census_new(const struct census_plan *plan) {
    struct census *census = memory_map(MAPPED_BYTES);
    memory_map_huge(census, MAPPED_BYTES, false); /* Most pages are never touched. */
    random_seed(&census->random, plan->seed);
    census->secret = random_next(&census->random);
    census->sample_keys = (double)plan->sample_keys;
    census->shards = (float)plan->shards;
    census->total_keys = census->total_bytes = census->total_databases = 1; /* They are divisors. */
    census->result.is_exact = true;
    return census;
}

void census_free(struct census *census) {
    value_sample_free(&census->values);
    memory_unmap(census, MAPPED_BYTES);
}

void census_count(struct census *census, const struct store *store) {
    census->total_bytes +=
        (double)(store->heap.used_bytes + (store->cold == NULL ? 0 : store->cold->live_bytes));
    for (uint32_t i = 0; i < store->database_count; i++) {
        if (store_keys(store, i) != 0) {
            census->total_keys += (double)store_keys(store, i);
            census->total_databases++;
        }
    }
}

/* ---- counting a key ---- */

/* Adds a key to its group. Once there are many groups, a key opens a new one only with a chance
 * that grows with its size, and its amounts are divided by that chance. Returns the group, or NULL
 * if the key is left out. */
static struct key_group *add_to_group(struct census *census, struct key_group *key) {
    uint64_t at = hash_bytes(key_pattern_text(&key->pattern), census->secret + key->database);
    for (at %= INDEX_CELLS; census->index[at] != 0; at = (at + 1) % INDEX_CELLS) {
        struct key_group *group = &census->groups[census->index[at] - 1];
        if (key_group_compare(group, key) == 0) {
            key_group_add(group, key);
            return group;
        }
    }
    const double chance = GROUPS_BY_KEYS * key->keys / census->total_keys +
                          GROUPS_BY_BYTES * (key->bytes + key->disk_bytes) / census->total_bytes;
    if (census->groups_count >= GROUPS_CERTAIN && chance < 1) {
        census->result.is_exact = false;
        if (random_fraction(&census->random) >= chance) {
            return NULL;
        }
        key_group_scale_keys(key, 1 / chance);
    }
    if (census->groups_count == GROUPS_MAX) {
        key_group_add(&census->result.other, key);
        return &census->result.other;
    }
    key->weight = (float)key->keys;
    if (store_is_sharded(census->store, key->database) &&
        !slot_key_has_tag(key_pattern_text(&key->pattern))) {
        key->shards = census->shards;
    }
    census->groups[census->groups_count++] = *key;
    census->index[at] = (uint16_t)census->groups_count;
    return &census->groups[census->groups_count - 1];
}

struct counted_entry {
    const struct entry *entry;
    uint32_t database;
    size_t bytes;
    size_t listed_bytes; /* of its row among the large values, or 0 */
    bool is_exact;       /* `bytes` is no extrapolation; false if unknown */
    double weight;
};

/* Returns the size by which a key competes for the list of the largest keys. Of many estimates, the
 * highest are mostly errors: a sample has met a collection's one long element. So a collection that
 * may belong in the list is measured again. The sums keep the first estimate, because correcting
 * only the high ones would bias them. */
static size_t ranked_bytes(struct census *census, const struct counted_entry *counted) {
    const struct entry *entry = counted->entry;
    const struct census_result *result = &census->result;
    const struct largest_key *last = &result->largest[CENSUS_LARGEST_KEYS_MAX - 1];
    const uint64_t least = last->bytes + last->disk_bytes; /* 0 until the list is full */
    if (counted->is_exact || !entry_kind_is_large(entry_kind(entry)) ||
        (counted->bytes <= least && counted->listed_bytes <= least)) {
        return counted->bytes;
    }
    const size_t samples = value_type_of(entry) == VALUE_STREAM           ? STREAM_RECOUNT_SAMPLES
                           : census->ranked_elements < EXTRA_ELEMENTS_MAX ? RECOUNT_ELEMENT_SAMPLES
                                                                          : HUGE_ELEMENT_SAMPLES;
    const size_t elements = value_elements(entry) < samples ? value_elements(entry) : samples;
    census->ranked_elements += elements;
    census->work += elements;
    return value_memory_bytes(census->store, entry, samples);
}

/* Inserts a key with this much memory into the list of the largest keys, if it belongs there. */
static void rank_key(struct census_result *result, const struct key_group *key, struct span name,
                     size_t memory_bytes) {
    const uint64_t bytes = memory_bytes + (uint64_t)key->disk_bytes;
    struct largest_key *list = result->largest;
    size_t at = result->largest_count;
    while (at > 0 && list[at - 1].bytes + list[at - 1].disk_bytes < bytes) {
        at--;
    }
    if (at == CENSUS_LARGEST_KEYS_MAX) {
        return;
    }
    result->largest_count += result->largest_count < CENSUS_LARGEST_KEYS_MAX;
    memmove(list + at + 1, list + at, (result->largest_count - at - 1) * sizeof(*list));
    list[at] = (struct largest_key){
        .bytes = memory_bytes,
        .disk_bytes = (uint64_t)key->disk_bytes,
        .database = key->database,
        .type = (enum value_type)__builtin_ctz(key->types),
        .has_ttl = key->keys_without_ttl == 0,
        .is_cut = name.length > CENSUS_NAME_BYTES_MAX,
        .length = name.length > CENSUS_NAME_BYTES_MAX ? CENSUS_NAME_BYTES_MAX : name.length,
    };
    memcpy(list[at].name, name.bytes, list[at].length);
}

/* Adds a key to its group, to the largest keys and to the sample of values. */
static void count_entry(struct census *census, const struct counted_entry *counted) {
    const struct entry *entry = counted->entry;
    const enum value_type type = value_type_of(entry);
    struct key_group key = {
        .keys = 1,
        .keys_without_ttl = !entry_has(entry, ENTRY_FLAG_EXPIRY),
        .bytes = (double)counted->bytes,
        .disk_bytes = entry_is_on_disk(entry) ? entry_locator(entry).length : 0,
        .types = 1U << (type == VALUE_EXPIRING_HASH ? VALUE_HASH : type),
        .samples = 1,
        .database = counted->database,
    };
    if (entry_is_compressed(entry)) {
        key.saved_bytes =
            fmax(0, (double)entry_plain_bytes(entry) - (double)entry_value(entry).length);
    }
    rank_key(&census->result, &key, entry_key(entry), ranked_bytes(census, counted));
    key_pattern_of(entry_key(entry), &key.pattern);
    key_group_scale_keys(&key, counted->weight);
    struct key_group *group = add_to_group(census, &key);
    if (group != NULL) {
        const struct value_offer offer = {
            .store = census->store,
            .entry = entry,
            .database = counted->database,
            .memory_bytes = counted->bytes,
            .weight = key.keys,
            .total_bytes = census->total_bytes,
            .group = group,
        };
        census->work += value_sample_offer(&census->values, &offer) / COPIED_BYTES_PER_WORK;
    }
}

/* ---- walking through a store ---- */

/* Estimates a key's memory from this many of its elements, and counts the work. A small hash is
 * measured completely, because a sample could miss its one long field. */
static size_t measure(struct census *census, const struct entry *entry, size_t samples) {
    if (entry_kind_is_large(entry_kind(entry)) && value_type_of(entry) == VALUE_HASH &&
        value_elements(entry) <= RECORD_FIELDS_MAX) {
        samples = value_elements(entry);
    }
    census->work += entry_kind_is_large(entry_kind(entry)) ? samples : 1;
    return value_memory_bytes(census->store, entry, samples);
}

/* Estimates the memory of a listed key. If the estimate is far from the listed size, a few elements
 * may hold nearly all bytes, so the key is recounted. */
static size_t measure_listed(struct census *census, const struct entry *entry,
                             const struct large_value *row) {
    /* A stream would multiply its samples by those of its groups and consumers. */
    if (row->bytes < LARGE_VALUE_HUGE_BYTES || !entry_kind_is_large(entry_kind(entry)) ||
        value_type_of(entry) == VALUE_STREAM) {
        return measure(census, entry, LARGE_ELEMENT_SAMPLES);
    }
    const size_t bytes = measure(census, entry, HUGE_ELEMENT_SAMPLES);
    if (census->recounts < RECOUNTS_MAX && (2 * bytes < row->bytes || bytes / 2 > row->bytes)) {
        census->recounts++;
        return measure(census, entry, RECOUNT_ELEMENT_SAMPLES);
    }
    return bytes;
}

/* Counts a listed key. A collection with few elements is measured completely, while the budget for
 * that lasts. */
static void count_listed_entry(struct census *census, const struct entry *entry, uint32_t database,
                               const struct large_value *row) {
    struct counted_entry counted = {
        .entry = entry, .database = database, .listed_bytes = row->bytes, .weight = 1};
    if (entry_kind_is_large(entry_kind(entry)) && value_type_of(entry) != VALUE_STREAM &&
        value_elements(entry) <= LISTED_ELEMENTS_MAX &&
        census->listed_elements < EXTRA_ELEMENTS_MAX) {
        census->listed_elements += value_elements(entry);
        counted.bytes = measure(census, entry, value_elements(entry));
        counted.is_exact = true;
    } else {
        counted.bytes = measure_listed(census, entry, row);
    }
    count_entry(census, &counted);
}

/* Counts the key of the next large value in the next few databases. */
static void count_listed(struct census *census) {
    const struct store *store = census->store;
    struct cursor *cursor = &census->cursor;
    const struct large_value *row = &census->listed[cursor->listed];
    const uint32_t end = row->bytes == 0 ? 0 : store->database_count;
    for (uint32_t i = 0; i < DATABASES_PER_WORK && cursor->database < end; i++) {
        const uint32_t database = cursor->database++;
        const struct entry *entry = large_value_find(store, database, row);
        if (entry != NULL && !store_hides(store, database, row->slot)) {
            count_listed_entry(census, entry, database, row);
            break;
        }
    }
    if (cursor->database >= end) {
        cursor->database = 0;
        cursor->listed++;
    }
}

static void sample_bucket_visit(void *entry, void *context) {
    struct census *census = context;
    if (!large_value_is_possible(entry) ||
        !large_values_have(census->listed, census->listed_count,
                           store_hash(census->store, entry_key(entry)))) {
        count_entry(census,
                    &(struct counted_entry){.entry = entry,
                                            .database = census->cursor.database,
                                            .bytes = measure(census, entry, ELEMENT_SAMPLES),
                                            .weight = census->cursor.stride});
    }
}

/* Chooses the sampling rate of the cursor's database, and a random first bucket. */
static void enter_database(struct census *census) {
    struct cursor *cursor = &census->cursor;
    const double keys = (double)store_keys(census->store, cursor->database);
    const double share =
        fmax(keys / census->total_keys, 1 / (SMALL_DATABASES_PART * census->total_databases));
    cursor->stride = fmax(1, keys / (fmin(share, 1) * census->sample_keys));
    cursor->bucket = cursor->stride * random_fraction(&census->random);
    cursor->slot = census->store->slot_first;
    census->result.is_exact &= cursor->stride == 1;
}

/* Counts the keys of the next sampled bucket, or advances to the next slot or database. */
static void sample_bucket(struct census *census) {
    const struct store *store = census->store;
    struct cursor *cursor = &census->cursor;
    if (cursor->stride == 0) {
        enter_database(census);
    }
    if (cursor->bucket_end == 0) {
        cursor->slot = store_next_slot(store, cursor->database, cursor->slot);
        if (cursor->slot == SLOTS) {
            cursor->database++;
            cursor->stride = 0;
            return;
        }
    }
    const struct table *table = store_table(store, cursor->database, (uint16_t)cursor->slot);
    const uint32_t buckets = table == NULL || store_hides(store, cursor->database, cursor->slot)
                                 ? 0
                                 : table->bucket_count;
    cursor->bucket_end = cursor->bucket_end == 0 ? buckets : cursor->bucket_end;
    if (cursor->bucket >= cursor->bucket_end) {
        cursor->bucket -= cursor->bucket_end;
        cursor->bucket_end = 0;
        cursor->slot++;
        return;
    }
    const uint32_t bucket = (uint32_t)cursor->bucket;
    cursor->bucket += cursor->stride;
    if (bucket < buckets) {
        table_prefetch_bucket(table, bucket, CACHE_LINE_BYTES);
        table_visit_bucket(table, bucket, sample_bucket_visit, census);
    }
}

bool census_step(struct census *census, const struct store *store) {
    struct cursor *cursor = &census->cursor;
    if (!cursor->has_begun) {
        const struct large_values *list = store->large_values;
        cursor->has_begun = true;
        census->listed_count = 0;
        if (list != NULL) {
            census->listed_count = list->count;
            memcpy(census->listed, list->rows, list->count * sizeof(list->rows[0]));
        }
    }
    census->store = store;
    for (census->work = 0; census->work < STEP_WORK; census->work++) {
        if (cursor->listed < census->listed_count) {
            count_listed(census);
        } else if (cursor->database < store->database_count) {
            sample_bucket(census);
        } else {
            *cursor = (struct cursor){0};
            return true;
        }
    }
    return false;
}

/* ---- the result ---- */

struct pattern_traffic *census_traffic(struct census *census) {
    return &census->traffic;
}

/* Orders groups by descending weight. */
static int compare_weights(const void *a, const void *b) {
    const float first = (*(struct key_group *const *)a)->weight;
    const float second = (*(struct key_group *const *)b)->weight;
    return COMPARE(second, first);
}

/* Orders groups by descending size. */
static int compare_bytes(const void *a, const void *b) {
    const double first = ((const struct key_group *)a)->bytes;
    const double second = ((const struct key_group *)b)->bytes;
    return first == second ? key_group_compare(a, b) : COMPARE(second, first);
}

/* A pattern without a star has one key. The other keys that its sample stands for go to `other`. */
static void limit_to_one_key(struct key_group *group, struct key_group *other) {
    if (group->keys > 1 && memchr(group->pattern.bytes, '*', group->pattern.length) == NULL) {
        struct key_group rest = *group;
        rest.requests = rest.hits = rest.misses = 0;
        key_group_scale_keys(&rest, 1 - 1 / group->keys);
        key_group_scale_keys(group, 1 / group->keys);
        key_group_add(other, &rest);
    }
}

void census_finish(struct census *census, struct census_result *result) {
    value_sample_compress(&census->values);
    value_sample_conclude(&census->result.other);
    size_t count = census->groups_count;
    for (size_t i = 0; i < PATTERN_TRAFFIC_ROWS; i++) {
        count += pattern_traffic_read(&census->traffic, i, &census->groups[count]);
    }
    struct key_group total = {0};
    struct key_group **order = census->order;
    for (size_t i = 0; i < count; i++) {
        order[i] = &census->groups[i];
        key_group_add(&total, order[i]);
    }
    count = pattern_fold(order, count);
    *result = census->result;
    result->seconds = fmax(1, census->traffic.seconds);
    for (size_t i = 0; i < count; i++) {
        value_sample_conclude(order[i]);
        limit_to_one_key(order[i], &result->other);
        order[i]->weight = (float)pattern_share(order[i], &total); /* now the sort key */
    }
    qsort((void *)order, count, sizeof(struct key_group *), compare_weights);
    for (size_t i = 0; i < count; i++) {
        if (i < CENSUS_REPORTED_GROUPS_MAX) {
            result->groups[result->groups_count++] = *order[i];
        } else {
            key_group_add(&result->other, order[i]);
        }
    }
    qsort(result->groups, result->groups_count, sizeof(result->groups[0]), compare_bytes);
}
