#include "core/store/access.h"

#include "core/store/adaptive/adaptive.h"
#include "core/store/shadow_cache.h"

/* A time of use up to this far ahead comes from another node's clock, or from before a clock
 * correction. It must not look almost a whole cycle old, or the hottest keys are evicted first. */
#define AHEAD_MINUTES_MAX 10U

static uint32_t lfu_minutes(const struct store *store) {
    return (uint32_t)(store->now_ms / 60000) & 0xffff;
}

static uint32_t lfu_pack(uint32_t minutes, uint32_t counter) {
    return minutes << 8 | counter;
}

uint32_t access_idle_seconds(const struct store *store, uint32_t access) {
    const uint32_t seconds = (store->lru_clock - access) & ENTRY_ACCESS_MAX;
    return seconds > ENTRY_ACCESS_MAX - 60 * AHEAD_MINUTES_MAX ? 0 : seconds;
}

uint32_t access_idle_minutes(const struct store *store, uint32_t access) {
    const uint32_t minutes = (lfu_minutes(store) - (access >> 8)) & 0xffff;
    return minutes > 0xffff - AHEAD_MINUTES_MAX ? 0 : minutes;
}

uint8_t access_frequency(const struct store *store, uint32_t access) {
    uint32_t counter = access & 0xff;
    uint32_t elapsed = access_idle_minutes(store, access);
    if (store->options->lfu_decay_time == 0) {
        return (uint8_t)counter;
    }
    int64_t periods = elapsed / store->options->lfu_decay_time;
    return (uint8_t)(periods >= counter ? 0 : counter - (uint32_t)periods);
}

uint32_t store_access_new(const struct store *store) {
    if (store->adaptive != NULL) {
        return usage_pack((struct usage){0}, adaptive_now(store->adaptive));
    }
    if (maxmemory_policy_is_lfu(store->options->maxmemory_policy)) {
        return lfu_pack(lfu_minutes(store), ACCESS_FREQUENCY_NEW);
    }
    return store->lru_clock;
}

/* Longer than half a round of the clock would look like the future. */
uint32_t store_access_idle(const struct store *store, uint64_t idle_seconds) {
    uint64_t most = ENTRY_ACCESS_MAX / 2;
    uint64_t idle = idle_seconds < most ? idle_seconds : most;
    return (store->lru_clock - (uint32_t)idle) & ENTRY_ACCESS_MAX;
}

uint32_t store_access_frequency(const struct store *store, uint8_t frequency) {
    return lfu_pack(lfu_minutes(store), frequency);
}

/* Morris counter: the larger the count, the less likely it rises. */
static uint32_t lfu_raised(struct store *store, uint32_t counter) {
    if (counter == UINT8_MAX) {
        return counter;
    }
    uint64_t base = counter > ACCESS_FREQUENCY_NEW ? counter - ACCESS_FREQUENCY_NEW : 0;
    uint64_t odds = base * (uint64_t)store->options->lfu_log_factor + 1;
    return counter + (random_below(&store->random, odds) == 0);
}

void store_touch(const struct place *place, struct entry *entry) {
    struct store *store = place->store;
    if (store->adaptive != NULL) {
        adaptive_note_hit(place, entry);
        return;
    }
    if (UNLIKELY(maxmemory_policy_is_lfu(store->options->maxmemory_policy))) {
        uint32_t counter = lfu_raised(store, access_frequency(store, entry_access(entry)));
        entry_set_access(entry, lfu_pack(lfu_minutes(store), counter));
        return;
    }
    /* Under LRM only effect_apply() sets the time. */
    if (LIKELY(!maxmemory_policy_is_lrm(store->options->maxmemory_policy))) {
        entry_set_access(entry, store->lru_clock);
    }
}

void access_note_miss(const struct place *place, bool touches) {
    if (place->store->adaptive != NULL && touches) {
        adaptive_note_miss(place);
    }
    if (place->store->shadow != NULL) {
        shadow_cache_note_miss(place);
    }
}
