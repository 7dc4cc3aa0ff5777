#include "core/store/adaptive/adaptive.h"

#include "base/memory.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression.h"
#include "core/store/eviction.h"

/* One write advances the clock by at most this much, so the latest writes are always protected. */
#define WRITE_STEPS_MAX ((size_t)ADAPTIVE_PROTECTED_TICKS * ADAPTIVE_TICK_STEPS / 8)
#define REVIEW_TICKS 16
#define AVERAGED_VICTIMS 16
/* However few keys have a TTL, the clock runs at most this many times faster. */
#define EVICTABLE_PARTS_MAX 128
/* A hit in a burst raises a counter of 0 with a chance of one in this many. The chance halves with
 * each increment. This separates hot keys from others while the clock stands still. The
 * first hit only sets the read flag, or a scan that reads its keys would leave some behind. */
#define BURST_ODDS 8U
/* A key is large if it has this many times the mean size. */
#define LARGE_FACTOR 16
/* The lowest scores of the two classes of keys that are protected during a scan: README.md. */
#define STEADY_SCORE_MIN USAGE_TURNOVER_TICKS
#define SCANNED_SCORE_MIN (2 * USAGE_AGE_MAX)

void adaptive_attach(struct store *store, struct adaptive_clock *clock) {
    atomic_fetch_add(&store->sample_bytes, memory_class_bytes(sizeof(*store->adaptive)));
    store->adaptive = memory_alloc_zeroed(sizeof(*store->adaptive));
    store->adaptive->clock = clock;
    hit_model_init(&store->adaptive->model, adaptive_clock_ticks(clock));
    adaptive_review(store);
}

void adaptive_detach(struct store *store) {
    atomic_fetch_sub(&store->adaptive->clock->data_bytes, store->adaptive->reported_bytes);
    ghosts_clear(&store->adaptive->ghosts);
    memory_free(store->adaptive);
    store->adaptive = NULL;
    atomic_fetch_sub(&store->sample_bytes, memory_class_bytes(sizeof(*store->adaptive)));
}

/* Whether only keys with a TTL can leave memory. Tiered storage takes any value. */
static bool is_volatile(const struct store *store) {
    return maxmemory_policy_is_volatile(store->options->maxmemory_policy) && store->cold == NULL;
}

/* Estimates the memory of the keys that may be evicted. It sets the speed of the clock. Writes
 * advance the clock by their uncompressed size, so the estimate is uncompressed, too. */
static size_t evictable_bytes(const struct store *store, uint64_t evictable_keys) {
    const struct adaptive *adaptive = store->adaptive;
    const size_t all = compression_expanded_bytes(store);
    const size_t bytes = all / EVICTABLE_PARTS_MAX + evictable_keys * adaptive->victim_bytes;
    return evictable_keys < adaptive->keys && bytes < all ? bytes : all;
}

void adaptive_review(struct store *store) {
    struct adaptive *adaptive = store->adaptive;
    uint64_t evictable_keys = 0;
    adaptive->keys = 0;
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct database *database = store->databases[i];
        if (database != NULL) {
            adaptive->keys += database->keys;
            evictable_keys += is_volatile(store) ? database->volatile_keys : database->keys;
        }
    }
    const size_t cold_bytes = store->cold == NULL ? 0 : store->cold->live_bytes;
    adaptive->mean_bytes = (store->heap.used_bytes + cold_bytes) / (adaptive->keys + 1);
    if (!adaptive->has_evicted) {
        adaptive->victim_bytes = compression_expanded_bytes(store) / (adaptive->keys + 1);
    }

    /* The difference may wrap, which the addition undoes. */
    const size_t growth = evictable_bytes(store, evictable_keys) - adaptive->reported_bytes;
    const size_t node_bytes = atomic_fetch_add(&adaptive->clock->data_bytes, growth) + growth;
    adaptive->reported_bytes += growth;
    adaptive->step_bytes = node_bytes / USAGE_TURNOVER_TICKS / ADAPTIVE_TICK_STEPS + 1;

    adaptive->reviewed = adaptive_now(adaptive);
    ghosts_set_limit(&adaptive->ghosts, evictable_keys);
    if (!adaptive->is_replaying && hit_model_is_due(&adaptive->model, adaptive->reviewed)) {
        hit_model_update(&adaptive->model, adaptive->reviewed, evictable_keys);
    }
}

/* ---- events ---- */

static bool is_evictable(const struct place *place) {
    return !is_volatile(place->store) ||
           entry_has(table_cell_element(*place->cell), ENTRY_FLAG_EXPIRY);
}

/* Whether the model needs to be told about the key. */
static bool is_observed(const struct adaptive *adaptive, uint64_t identity) {
    return UNLIKELY(key_sample_covers(adaptive->model.threshold, identity)) &&
           !adaptive->is_replaying;
}

/* Ends the model's observation of a key. */
static void observe_end(const struct place *place, bool is_hit) {
    struct adaptive *adaptive = place->store->adaptive;
    const uint64_t identity = key_identity(place->database, place->hash);
    if (is_observed(adaptive, identity)) {
        hit_model_end(&adaptive->model, identity, adaptive_now(adaptive), is_hit);
    }
}

/* Tells the model that a key has just been used, and was given these access bits. */
static void observe_use(const struct place *place, uint32_t access, bool is_hit) {
    struct adaptive *adaptive = place->store->adaptive;
    const uint64_t identity = key_identity(place->database, place->hash);
    if (is_observed(adaptive, identity)) {
        hit_model_end(&adaptive->model, identity, adaptive_now(adaptive), is_hit);
        if (is_evictable(place)) {
            hit_model_begin(&adaptive->model, identity, access, &place->store->random);
        }
    }
}

void adaptive_note_hit(const struct place *place, struct entry *entry) {
    const uint32_t before = rebase_access(place->store, entry);
    const uint32_t now = adaptive_now(place->store->adaptive);
    const struct usage usage = usage_unpack(before, now);
    const bool counts = usage.age >= USAGE_BURST_TICKS ||
                        (usage.was_read && (random_next(&place->store->random) &
                                            ((BURST_ODDS << usage.counter) - 1)) == 0);
    const uint32_t access =
        usage_pack((struct usage){.counter = usage.counter + counts, .was_read = true}, now);
    if (access != entry_access(entry)) {
        entry_set_access(entry, access);
        observe_use(place, access, true);
    }
}

void adaptive_note_miss(const struct place *place) {
    observe_end(place, true);
}

void adaptive_note_growth(struct store *store, size_t heap_bytes_before) {
    struct adaptive *adaptive = store->adaptive;
    if (store->heap.used_bytes <= heap_bytes_before) {
        return;
    }
    adaptive->pending_bytes += store->heap.used_bytes - heap_bytes_before;
    if (adaptive->pending_bytes < adaptive->step_bytes) {
        return;
    }
    const size_t steps = adaptive->pending_bytes / adaptive->step_bytes;
    adaptive->pending_bytes %= adaptive->step_bytes;
    atomic_fetch_add_explicit(&adaptive->clock->steps,
                              steps < WRITE_STEPS_MAX ? steps : WRITE_STEPS_MAX,
                              memory_order_relaxed);
    if (adaptive_now(adaptive) - adaptive->reviewed >= REVIEW_TICKS) {
        adaptive_review(store);
    }
}

void adaptive_before_change(const struct place *place, struct adaptive_change *change) {
    struct adaptive *adaptive = place->store->adaptive;
    change->heap_bytes_before = place->store->heap.used_bytes;
    change->existed = place->cell != NULL;
    if (!change->existed || change->is_eviction) {
        ghosts_prefetch(&adaptive->ghosts, key_identity(place->database, place->hash));
    }
    if (!change->existed) {
        return;
    }
    const struct entry *entry = table_cell_element(*place->cell);
    change->access_before = rebase_access(place->store, entry);
    change->was_evictable = is_evictable(place);
    if (change->is_eviction) {
        size_t bytes = eviction_size_bytes(place->store, entry);
        if (entry_is_compressed(entry)) {
            bytes += entry_plain_bytes(entry) - entry_value(entry).length;
        }
        adaptive->victim_bytes +=
            bytes / AVERAGED_VICTIMS - adaptive->victim_bytes / AVERAGED_VICTIMS;
        adaptive->has_evicted = true;
        adaptive->evicted = adaptive_now(adaptive);
    }
}

/* Remembers the counter of a removed key. Ghosts take no memory before the first eviction. */
static void note_removal(const struct place *place, const struct adaptive_change *change) {
    struct adaptive *adaptive = place->store->adaptive;
    if (!change->is_eviction) {
        observe_end(place, false); /* No policy could prevent the next miss. */
    }
    if (adaptive->has_evicted && change->was_evictable && !change->is_rename) {
        ghosts_add(&adaptive->ghosts, key_identity(place->database, place->hash),
                   change->access_before % USAGE_COUNTERS);
    }
}

/* A write resets the age, but is no hit: replacing a value works as well after its eviction.
 * Commands that read before they write have called adaptive_note_hit(). */
void adaptive_after_change(const struct place *place, const struct adaptive_change *change) {
    struct adaptive *adaptive = place->store->adaptive;
    adaptive_note_growth(place->store, change->heap_bytes_before);
    if (place->cell == NULL && change->existed) {
        note_removal(place, change);
    }
    if (place->cell == NULL || !change->is_use) {
        return;
    }
    struct usage usage = {0};
    if (change->existed) {
        usage.counter = change->access_before % USAGE_COUNTERS;
        usage.was_read = (change->access_before & USAGE_READ_FLAG) != 0;
    } else if (ghosts_take(&adaptive->ghosts, key_identity(place->database, place->hash),
                           &usage.counter)) {
        usage.counter++;
    }
    const uint32_t access = usage_pack(usage, adaptive_now(adaptive));
    entry_set_access(table_cell_element(*place->cell), access);
    if (!change->was_evictable || access != change->access_before) {
        observe_use(place, access, !change->existed && change->needs_value);
    }
}

/* ---- scores ---- */

/* Whether the key is in steady use. The tolerated pause grows with the counter. */
static bool is_steady(struct usage usage) {
    return usage.age < (ADAPTIVE_PROTECTED_TICKS << 2 * usage.counter);
}

/* Whether a scan is running that must not displace the key. A key that has returned after its
 * eviction and has yet to be read qualifies only up to the mean size. */
static bool resists_scan(const struct adaptive *adaptive, struct usage usage, size_t size_bytes) {
    return (hit_model_sees_scan(&adaptive->model, false) ||
            hit_model_sees_scan(&adaptive->model, true)) &&
           is_steady(usage) && (usage.was_read || size_bytes <= adaptive->mean_bytes);
}

/* Returns about log2(value) * ADAPTIVE_SCORE_DOUBLING, from the bits of an IEEE 754 number. */
static uint32_t logarithm(float value) {
    const float limited = value < 0x1p63F ? value + 2 : 0x1p63F;
    uint32_t bits;
    memcpy(&bits, &limited, sizeof(bits));
    return bits - 127 * ADAPTIVE_SCORE_DOUBLING;
}

/* Scores a key by its size and its time per expected hit, unless it has only just been used. */
static inline uint32_t cost_score(const struct adaptive *adaptive, struct usage usage,
                                  size_t size_bytes) {
    if (usage.age < ADAPTIVE_PROTECTED_TICKS) {
        return usage.age;
    }
    /* By hits per byte alone, a large value would lose to small ones however often it is read. */
    if (UNLIKELY(size_bytes > LARGE_FACTOR * adaptive->mean_bytes) &&
        usage.age < USAGE_TURNOVER_TICKS && is_steady(usage)) {
        size_bytes = adaptive->mean_bytes / 2;
    }
    return logarithm(hit_model_cost(&adaptive->model, usage) * (float)size_bytes);
}

uint32_t adaptive_cost_score(const struct adaptive *adaptive, uint32_t access, size_t size_bytes) {
    return cost_score(adaptive, usage_unpack(access, adaptive_now(adaptive)), size_bytes);
}

uint32_t adaptive_score(const struct adaptive *adaptive, uint32_t access, size_t size_bytes) {
    const struct usage usage = usage_unpack(access, adaptive_now(adaptive));
    if (usage.age < ADAPTIVE_PROTECTED_TICKS) {
        return usage.age;
    }
    if (usage.age < ADAPTIVE_RECENT_TICKS) {
        /* During a scan, the model would evict all new keys first, including the few that are about
         * to be read. */
        if (usage.counter == 0 && hit_model_sees_scan(&adaptive->model, usage.was_read)) {
            return SCANNED_SCORE_MIN + usage.age;
        }
        if (usage.was_read) {
            return usage.age;
        }
    }
    if (resists_scan(adaptive, usage, size_bytes)) {
        return STEADY_SCORE_MIN + usage.age;
    }
    return cost_score(adaptive, usage, size_bytes);
}
