#include "core/store/eviction.h"

#include "base/memory.h"
#include "core/store/access.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/hidden_slots.h"
#include "core/store/value.h"

/* The usual score is an average over about this many victims. */
#define USUAL_VICTIMS 32
/* A victim with eight times the cost justifies a change of the store. */
#define FAR_BETTER_SCORE (3 * ADAPTIVE_SCORE_DOUBLING)
/* So does an idle time or a TTL that differs by more than one part in this many. */
#define FAR_BETTER_TIME_PARTS 8
/* A turn covers one of this many parts of a store's keys. Each turn samples all stores, so its
 * maximum length grows with their number. */
#define TURN_PARTS 64
#define TURN_EVICTIONS_PER_STORE 16
/* Additional steps of the walk before a protected key is evicted. */
#define EXTRA_WALK_STEPS 4
/* volatile-ttl distinguishes milliseconds up to this time, which is after the year 6000. */
#define EXACT_EXPIRY_MS_MAX (EVICTION_SCORE_MAX / 2)

/* ---- which keys ---- */

static enum maxmemory_policy policy_of(const struct store *store) {
    return store->options->maxmemory_policy;
}

/* Whether the keys of this database and slot must stay for now. */
static bool is_spared(const struct store *store, uint32_t database, uint32_t slot) {
    return store_hides(store, database, slot) || store_pins(store, database, slot);
}

/* Keys of a database that may be evicted. Pinned keys count, too. */
static uint64_t evictable_keys(const struct store *store, uint32_t database) {
    const struct database *found = store->databases[database];
    if (found == NULL || policy_of(store) == MAXMEMORY_NO_EVICTION) {
        return 0;
    }
    return maxmemory_policy_is_volatile(policy_of(store))
               ? store_visible_volatile_keys(store, database)
               : store_visible_keys(store, database);
}

/* The same for all databases. */
static uint64_t all_evictable_keys(const struct store *store) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < store->database_count; i++) {
        keys += evictable_keys(store, i);
    }
    return keys;
}

/* The first slot at or behind `slot` that is not spared and has keys for the policy, or SLOTS. The
 * database has evictable keys. */
static uint32_t next_candidate_slot(const struct store *store, uint32_t database, uint32_t slot) {
    const struct database *found = store->databases[database];
    for (; (slot = store_next_slot(store, database, slot)) < SLOTS; slot++) {
        if (!is_spared(store, database, slot) &&
            (!maxmemory_policy_is_volatile(policy_of(store)) ||
             database_volatile_keys(found, slot - store->slot_first) > 0)) {
            break;
        }
    }
    return slot;
}

bool eviction_is_possible(const struct store *store) {
    for (uint32_t i = 0; i < store->database_count; i++) {
        if (evictable_keys(store, i) > 0 &&
            (!pins_any(store->pins) || next_candidate_slot(store, i, 0) < SLOTS)) {
            return true;
        }
    }
    return false;
}

size_t eviction_size_bytes(const struct store *store, const struct entry *entry) {
    if (LIKELY(entry_kind_bits(entry) == ENTRY_BYTES)) {
        const struct entry_layout layout = entry_layout(entry);
        return (size_t)layout.key_at + layout.key_length + layout.value_length +
               TABLE_ELEMENT_BYTES;
    }
    return value_memory_bytes(store, entry, 1) +
           (entry_is_on_disk(entry) ? entry_locator(entry).length : 0);
}

/* Returns the score of an expiry time under volatile-ttl. */
static uint64_t expiry_score(int64_t expiry_ms) {
    const uint64_t ms = (uint64_t)expiry_ms;
    return ms <= EXACT_EXPIRY_MS_MAX ? EVICTION_SCORE_MAX - ms
                                     : ~ms >> (EVICTION_OFFER_KEYS_BITS + 1);
}

uint64_t eviction_score(const struct store *store, const struct eviction_traits *traits) {
    enum maxmemory_policy policy = policy_of(store);
    if (store->adaptive != NULL) {
        return adaptive_score(store->adaptive, traits->access, traits->size_bytes);
    }
    if (maxmemory_policy_is_lru(policy)) {
        return access_idle_seconds(store, traits->access);
    }
    if (maxmemory_policy_is_lfu(policy)) {
        return UINT8_MAX - (uint64_t)access_frequency(store, traits->access);
    }
    return policy == MAXMEMORY_VOLATILE_TTL ? expiry_score(traits->expiry_ms) : 0;
}

/* Returns an entry's score. Only the adaptive policies need its size. */
static inline uint64_t score_of(const struct store *store, const struct entry *entry) {
    if (store->adaptive != NULL) {
        return adaptive_score(store->adaptive, rebase_access(store, entry),
                              eviction_size_bytes(store, entry));
    }
    return eviction_score(store, &(struct eviction_traits){.access = entry_access(entry),
                                                           .expiry_ms = entry_expiry(entry)});
}

/* ---- samples ---- */

/* Returns the index of the first slot at or after `index` that has volatile keys and is not spared,
 * or SLOTS. */
static uint32_t next_volatile_slot(const struct store *store, uint32_t database, uint32_t index) {
    while ((index = database_next_volatile_slot(store->databases[database], index)) < SLOTS &&
           is_spared(store, database, store->slot_first + index)) {
        index++;
    }
    return index;
}

struct search {
    struct random *random;
    struct entry *found;
    uint32_t seen;
};

/* Each volatile entry of a bucket with equal chance. */
static void look_at(void *element, void *context) {
    struct search *search = context;
    if (entry_has(element, ENTRY_FLAG_EXPIRY) &&
        random_below(search->random, ++search->seen) == 0) {
        search->found = element;
    }
}

/* A volatile entry where they are few, or NULL: of any slot that has some. */
static struct entry *search(struct store *store, uint32_t database_index, uint16_t *slot) {
    const struct database *database = store->databases[database_index];
    uint32_t from = (uint32_t)random_below(&store->random, store->slot_count);
    uint32_t index = next_volatile_slot(store, database_index, from);
    index = index < SLOTS ? index : next_volatile_slot(store, database_index, 0);
    if (index == SLOTS) {
        return NULL;
    }
    *slot = (uint16_t)(store->slot_first + index);
    struct eviction_pool *pool = store->eviction_pool;
    struct search search = {.random = &store->random};
    for (int i = 0; i < EVICTION_BUCKETS_MAX && search.found == NULL; i++) {
        pool->position =
            table_scan(database_table(database, index), pool->position, look_at, &search);
        pool->buckets++;
    }
    return search.found;
}

/* Whether the policy may evict this entry of this slot. */
static bool is_allowed(const struct store *store, uint32_t database, uint16_t slot,
                       const struct entry *entry) {
    return !is_spared(store, database, slot) &&
           (!maxmemory_policy_is_volatile(policy_of(store)) || entry_has(entry, ENTRY_FLAG_EXPIRY));
}

/* For a database whose keys are mostly pinned: an entry of the first slot that is not spared, from
 * a random slot on and round the end. NULL: there is no such slot. */
static struct entry *sample_unpinned(struct store *store, uint32_t database, uint16_t *slot) {
    const uint32_t from =
        store->slot_first + (uint32_t)random_below(&store->random, store->slot_count);
    uint32_t found = next_candidate_slot(store, database, from);
    found = found < SLOTS ? found : next_candidate_slot(store, database, 0);
    if (found == SLOTS) {
        return NULL;
    }
    *slot = (uint16_t)found;
    return table_random(store_table(store, database, *slot), &store->random);
}

/* An entry of the database that may be evicted, by chance; NULL: none was found. */
static struct entry *sample(struct store *store, uint32_t database, uint16_t *slot) {
    for (int i = 0; i < EVICTION_TRIES_MAX; i++) {
        struct entry *entry = store_random(store, database, &store->random, slot);
        store->eviction_pool->buckets++;
        if (is_allowed(store, database, *slot, entry)) {
            return entry;
        }
    }
    if (maxmemory_policy_is_volatile(policy_of(store))) {
        return search(store, database, slot);
    }
    struct entry *entry = store_random_visible(store, database, &store->random);
    *slot = entry == NULL ? 0 : slot_of_key(entry_key(entry));
    return store_pins(store, database, *slot) ? sample_unpinned(store, database, slot) : entry;
}

/* ---- the pool ---- */

static void pool_remove(struct eviction_pool *pool, uint32_t index) {
    pool->count--;
    memmove(&pool->candidates[index], &pool->candidates[index + 1],
            (pool->count - index) * sizeof(pool->candidates[0]));
}

/* Returns false if the pool is full of better candidates, so most samples are rejected before their
 * keys are hashed. Otherwise removes an earlier sample of the entry, whose score may be
 * outdated. */
static bool pool_admit(struct eviction_pool *pool, const struct eviction_candidate *candidate) {
    if (pool->count == EVICTION_POOL_SIZE && pool->candidates[0].score >= candidate->score) {
        return false;
    }
    for (uint32_t i = 0; i < pool->count; i++) {
        if (pool->candidates[i].entry == candidate->entry) {
            pool_remove(pool, i);
            break;
        }
    }
    return true;
}

/* Takes in a candidate that was admitted, in place of the worst one when the pool is full. */
static void pool_offer(struct eviction_pool *pool, const struct eviction_candidate *candidate) {
    struct eviction_candidate *candidates = pool->candidates;
    uint32_t place = 0;
    while (place < pool->count && candidates[place].score < candidate->score) {
        place++;
    }
    if (pool->count < EVICTION_POOL_SIZE) {
        memmove(&candidates[place + 1], &candidates[place],
                (pool->count - place) * sizeof(*candidates));
        pool->count++;
    } else {
        place--;
        memmove(&candidates[0], &candidates[1], place * sizeof(*candidates));
    }
    candidates[place] = *candidate;
}

struct samples {
    struct eviction_candidate candidates[MAXMEMORY_SAMPLES_MAX];
    uint32_t count;
    uint32_t database;
    uint16_t slot;
};

static void take_sample(void *element, void *context) {
    struct samples *samples = context;
    if (samples->count < MAXMEMORY_SAMPLES_MAX) {
        __builtin_prefetch(element);
        samples->candidates[samples->count++] = (struct eviction_candidate){
            .entry = element,
            .database = samples->database,
            .slot = samples->slot,
        };
    }
}

/* A whole bucket costs hardly more than one entry of it, as they come from memory together. Keys
 * are neighbours by their hashes, which tell nothing of their use. */
static void take_bucket(struct store *store, struct samples *samples) {
    const struct table *table =
        store_random_table(store, samples->database, &store->random, &samples->slot);
    uint32_t index = (uint32_t)random_below(&store->random, table->bucket_count);
    table_visit_bucket(table, index, take_sample, samples);
    store->eviction_pool->buckets++;
}

/* Moves the best samples to the pool. Returns false if none of them may be evicted. */
static bool offer_samples(struct store *store, struct samples *samples) {
    bool is_any = false;
    for (uint32_t i = 0; i < samples->count; i++) {
        struct eviction_candidate *candidate = &samples->candidates[i];
        if (!is_allowed(store, candidate->database, candidate->slot, candidate->entry)) {
            continue;
        }
        is_any = true;
        candidate->score = score_of(store, candidate->entry);
        if (pool_admit(store->eviction_pool, candidate)) {
            candidate->hash = store_hash(store, entry_key(candidate->entry));
            pool_offer(store->eviction_pool, candidate);
        }
    }
    samples->count = 0;
    return is_any;
}

static void fill_from(struct store *store, uint32_t database) {
    struct samples samples;
    samples.count = 0;
    samples.database = database;
    int64_t wanted = store->options->maxmemory_samples;
    for (int64_t i = 0; i < wanted && samples.count < wanted; i++) {
        take_bucket(store, &samples);
    }
    if (offer_samples(store, &samples)) {
        return;
    }
    for (int64_t i = 0; i < wanted; i++) {
        struct entry *entry = sample(store, database, &samples.slot);
        if (entry != NULL) {
            take_sample(entry, &samples);
        }
    }
    offer_samples(store, &samples);
}

static bool is_same_address(const void *element, const void *sought) {
    return element == sought;
}

/* Returns the candidate's entry, or NULL if it is gone or may no longer be evicted. */
static struct entry *candidate_entry(const struct store *store,
                                     const struct eviction_candidate *candidate) {
    const struct table *table = store_table(store, candidate->database, candidate->slot);
    const struct table_cell *cell =
        table == NULL ? NULL
                      : table_find(table, candidate->hash, is_same_address, candidate->entry);
    if (cell == NULL) {
        return NULL;
    }
    struct entry *entry = table_cell_element(*cell);
    return is_allowed(store, candidate->database, candidate->slot, entry) ? entry : NULL;
}

/* Takes out the best candidate whose score has not fallen since it entered the pool. */
static bool pool_take(struct store *store, struct eviction_victim *victim) {
    struct eviction_pool *pool = store->eviction_pool;
    while (pool->count > 0) {
        const struct eviction_candidate *best = &pool->candidates[--pool->count];
        victim->entry = candidate_entry(store, best);
        victim->database = best->database;
        victim->slot = best->slot;
        if (victim->entry != NULL && score_of(store, victim->entry) >= best->score) {
            pool->usual_score += best->score / USUAL_VICTIMS - pool->usual_score / USUAL_VICTIMS;
            return true;
        }
    }
    return false;
}

/* ---- samples for the adaptive policies ---- */

/* Scores the best candidates again until one has a current score. Adaptive scores can fall without
 * a use of the key, and outdated candidates would keep better ones out of the pool. */
static void pool_refresh(struct store *store) {
    struct eviction_pool *pool = store->eviction_pool;
    /* The scores of the newest keys rise with each tick, so such keys must be sampled again. */
    while (pool->count > 0 && pool->candidates[0].score < ADAPTIVE_PROTECTED_TICKS) {
        pool_remove(pool, 0);
    }
    while (pool->count > 0) {
        struct eviction_candidate best = pool->candidates[pool->count - 1];
        const struct entry *entry = candidate_entry(store, &best);
        const uint64_t score = entry == NULL ? 0 : score_of(store, entry);
        if (entry != NULL && score >= best.score) {
            return;
        }
        pool->count--;
        if (entry != NULL) {
            best.score = score;
            pool_offer(pool, &best);
        }
    }
}

static bool walk_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    struct samples *samples = context;
    samples->database = walk->database;
    samples->slot = (uint16_t)walk->slot;
    take_sample(table_cell_element(*cell), samples);
    return samples->count < EVICTION_WALK_SAMPLES;
}

/* Offers the next keys of the walk to the pool. */
static void walk_step(struct store *store) {
    struct eviction_pool *pool = store->eviction_pool;
    struct samples samples;
    samples.count = 0;
    cold_walk_step(&pool->walk, store,
                   &(struct cold_walk_plan){
                       .slot_min = (uint16_t)store->slot_first,
                       .slot_max = (uint16_t)(store->slot_first + store->slot_count - 1),
                       .visit = walk_visit,
                       .context = &samples,
                   });
    while (samples.count > 0 &&
           samples.candidates[samples.count - 1].database >= store->database_count) {
        samples.count--; /* Keys of an unfinished sync cannot be evicted. */
        pool->walk = (struct cold_walk){0};
    }
    offer_samples(store, &samples);
}

/* Whether the pool has candidates, and all of them are protected. */
static bool pool_is_protected(const struct eviction_pool *pool) {
    return pool->count > 0 && adaptive_score_is_protected(pool->candidates[pool->count - 1].score);
}

/* Fills the pool from the walk. Returns false if the best candidate is protected, or clearly worse
 * than usual: the walk may be in a database or hash tag with only hot keys, so random samples are
 * needed. */
static bool fill_from_walk(struct store *store) {
    struct eviction_pool *pool = store->eviction_pool;
    /* A longer search is futile if the recent victims were all protected, too. */
    int extra_steps = adaptive_score_is_protected(pool->usual_score) ? 0 : EXTRA_WALK_STEPS;
    pool_refresh(store);
    do {
        walk_step(store);
    } while (pool_is_protected(pool) && extra_steps-- > 0);
    return pool->count > 0 && !pool_is_protected(pool) &&
           pool->candidates[pool->count - 1].score + ADAPTIVE_SCORE_DOUBLING / 2 >
               pool->usual_score;
}

/* ---- picking ---- */

static bool pick_random(struct store *store, struct eviction_victim *victim) {
    struct eviction_pool *pool = store->eviction_pool;
    for (uint32_t i = 0; i < store->database_count; i++) {
        pool->database = pool->database + 1 < store->database_count ? pool->database + 1 : 0;
        if (evictable_keys(store, pool->database) > 0) {
            victim->database = pool->database;
            victim->entry = sample(store, pool->database, &victim->slot);
            if (victim->entry != NULL) {
                return true;
            }
        }
    }
    return false;
}

/* Returns the pool, which starts empty under each policy. */
static struct eviction_pool *pool_of(struct store *store) {
    if (store->eviction_pool == NULL) {
        store->eviction_pool = memory_alloc_zeroed(sizeof(struct eviction_pool));
    }
    if (store->eviction_pool->policy != policy_of(store)) {
        store->eviction_pool->policy = policy_of(store);
        store->eviction_pool->count = 0;
        store->eviction_pool->turn_left = 0;
        store->eviction_pool->usual_score = UINT32_MAX; /* above all adaptive scores */
    }
    return store->eviction_pool;
}

void eviction_look(struct store *store) {
    enum maxmemory_policy policy = policy_of(store);
    pool_of(store);
    if (store->adaptive != NULL && fill_from_walk(store)) {
        return;
    }
    for (uint32_t i = 0; i < store->database_count && !maxmemory_policy_is_random(policy); i++) {
        if (evictable_keys(store, i) > 0) {
            fill_from(store, i);
        }
    }
}

bool eviction_pick(struct store *store, struct eviction_victim *victim) {
    struct eviction_pool *pool = pool_of(store);
    /* Much of a small key's memory is its share of the database. Without trimming, further keys
     * would be evicted for memory that is no longer in use. */
    store_trim_database(store, pool->victim_database);
    eviction_look(store);
    const bool is_found = maxmemory_policy_is_random(policy_of(store)) ? pick_random(store, victim)
                                                                       : pool_take(store, victim);
    pool->victim_database = is_found ? victim->database : 0;
    return is_found;
}

/* ---- several stores ---- */

uint64_t eviction_best(struct store *store) {
    const uint64_t keys = all_evictable_keys(store);
    if (keys == 0 || (pins_any(store->pins) && !eviction_is_possible(store))) {
        return EVICTION_OFFER_NONE;
    }
    if (maxmemory_policy_is_random(policy_of(store))) {
        return eviction_offer(0, keys);
    }
    const struct eviction_pool *pool = pool_of(store);
    if (pool->count == 0) {
        eviction_look(store);
    }
    return eviction_offer(pool->count == 0 ? 0 : pool->candidates[pool->count - 1].score, keys);
}

/* Returns how far another store's score must exceed this one to justify taking that store's
 * lock. */
static uint64_t score_margin(const struct store *store, uint64_t score) {
    if (store->adaptive != NULL && !adaptive_score_is_protected(score)) {
        return FAR_BETTER_SCORE;
    }
    if (policy_of(store) == MAXMEMORY_VOLATILE_TTL) {
        const uint64_t expired = expiry_score(store->now_ms);
        return score < expired ? (expired - score) / FAR_BETTER_TIME_PARTS : 0;
    }
    return maxmemory_policy_is_lfu(policy_of(store)) ? 0 : score / FAR_BETTER_TIME_PARTS;
}

bool eviction_defers(const struct store *store, const struct eviction_victim *victim,
                     uint64_t other_offer) {
    const uint64_t score = score_of(store, victim->entry);
    return eviction_offer_score(other_offer) > score + score_margin(store, score);
}

bool eviction_ends_turn(struct store *store, uint32_t store_count) {
    struct eviction_pool *pool = pool_of(store);
    if (pool->turn_left > 0) {
        pool->turn_left--;
        return false;
    }
    const uint64_t share = all_evictable_keys(store) / TURN_PARTS + 1;
    const uint32_t most = TURN_EVICTIONS_PER_STORE * store_count;
    pool->turn_left = share < most ? (uint32_t)share : most;
    return true;
}

size_t eviction_history_bytes(const struct store *store) {
    const struct adaptive *adaptive = store->adaptive;
    return atomic_load(&store->sample_bytes) + (adaptive == NULL ? 0 : adaptive->ghosts.size_bytes);
}
