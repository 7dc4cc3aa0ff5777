#include "core/store/adaptive/rebase.h"

#include "base/memory.h"
#include "core/store/access.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/shadow_cache.h"

#define PORTABLE_FIRST (ENTRY_ACCESS_MAX + 1 - USAGE_AGE_GROUPS * USAGE_COUNTERS)
/* After a change of the policy, the bits of the previous policy appear at least this old. Converted
 * bits are younger, so the sweep can tell them apart. */
#define FOREIGN_AGE_MIN (2 * USAGE_TURNOVER_TICKS)
/* The highest age after a replay. It also applies to keys from a snapshot: the new model has yet to
 * learn why its predecessor kept the old ones. */
#define REPLAY_AGE_MAX (USAGE_TURNOVER_TICKS / 3)
/* The slow sweep visits every key about once in this time. */
#define ROUND_TICKS (USAGE_AGE_MAX / 4)

/* ---- single keys ---- */

uint32_t rebase_export(const struct store *store, uint32_t access) {
    if (LIKELY(store->adaptive == NULL)) {
        return access;
    }
    access = rebase_apply(store, access);
    const struct usage usage = usage_unpack(access, adaptive_now(store->adaptive));
    return PORTABLE_FIRST + (USAGE_AGE_GROUPS - 1 - usage_age_group(usage.age)) * USAGE_COUNTERS +
           (usage.counter == 0 && usage.was_read ? 1 : usage.counter);
}

/* Converts LRU or LFU bits, roughly in their order. Images do not name the policy that wrote
 * them, so the reading with the shorter idle time is taken. */
static struct usage usage_of_foreign(const struct store *store, uint32_t access) {
    const uint32_t lru_seconds = access_idle_seconds(store, access);
    const uint32_t lfu_seconds = 60 * access_idle_minutes(store, access);
    const bool is_lfu = lfu_seconds < lru_seconds;
    const uint32_t frequency = is_lfu ? access_frequency(store, access) : 0;
    const uint32_t rank = usage_age_group(4 * (is_lfu ? lfu_seconds : lru_seconds));
    struct usage usage = {
        .counter = frequency > ACCESS_FREQUENCY_NEW ? frequency - ACCESS_FREQUENCY_NEW : 0,
        .age = ADAPTIVE_PROTECTED_TICKS + rank * (USAGE_TURNOVER_TICKS / USAGE_AGE_GROUPS),
    };
    /* LRU bits do not distinguish reads from writes, so any recent use may have been a read. */
    usage.was_read = is_lfu ? usage.counter > 0 : usage.age < ADAPTIVE_RECENT_TICKS;
    return usage;
}

/* Converts any bits that do not refer to this node's clock. */
static struct usage usage_of_imported(const struct store *store, uint32_t access) {
    if (access < PORTABLE_FIRST) {
        return usage_of_foreign(store, access);
    }
    return (struct usage){.counter = access % USAGE_COUNTERS,
                          .age = usage_group_age((ENTRY_ACCESS_MAX - access) / USAGE_COUNTERS),
                          .was_read = access % USAGE_COUNTERS > 0};
}

uint32_t rebase_import(const struct store *store, uint32_t access) {
    return LIKELY(store->adaptive == NULL)
               ? access
               : usage_pack(usage_of_imported(store, access), adaptive_now(store->adaptive));
}

/* Corrects the usage of a key that was not written for a part of a replay. The hottest keys look
 * the oldest then, because they never had to be written again. But the longer a key has survived
 * the evictions in the log, the more often it must have been read. A key that was written shortly
 * before the end may have been read since, and is protected as if it had been. */
static struct usage usage_after_replay(const struct store *store, struct usage usage,
                                       uint32_t now) {
    const struct rebase *rebase = store->rebase;
    const uint32_t since = (now - rebase->replay_ended) & USAGE_TIME_MASK;
    const uint32_t duration = rebase->replay_ended - rebase->replay_began;
    const uint32_t age_at_end = usage.age > since ? usage.age - since : 0;
    const uint32_t unseen = age_at_end < duration ? age_at_end : duration;
    usage.was_read |= usage.age >= since && age_at_end < ADAPTIVE_RECENT_TICKS;
    if (age_at_end > REPLAY_AGE_MAX) {
        usage.age = since + REPLAY_AGE_MAX;
    }
    if (unseen > rebase->quiet_ticks) {
        const uint32_t turnovers = (unseen - rebase->quiet_ticks) / USAGE_TURNOVER_TICKS;
        usage.counter += 31 - (uint32_t)__builtin_clz(1 + turnovers);
    }
    return usage;
}

/* ---- the sweep ---- */

uint32_t rebase_apply(const struct store *store, uint32_t access) {
    const struct rebase *rebase = store->rebase;
    const uint32_t now = adaptive_now(store->adaptive);
    struct usage usage = usage_unpack(access, now);
    if (rebase->changes_policy && usage.age >= now - rebase->policy_changed + FOREIGN_AGE_MIN) {
        usage = usage_of_imported(store, access);
        usage.age = usage.age < FOREIGN_AGE_MIN ? usage.age : FOREIGN_AGE_MIN - 1;
    } else if (rebase->ends_replay) {
        usage = usage_after_replay(store, usage, now);
    }
    usage.age = usage.age < USAGE_AGE_MAX ? usage.age : USAGE_AGE_MAX;
    return usage_pack(usage, now);
}

static bool sweep_visit(void *context, const struct cold_walk *walk, struct table_cell *cell) {
    (void)walk;
    const struct store *store = context;
    struct entry *entry = table_cell_element(*cell);
    entry_set_access(entry, store->adaptive == NULL ? store_access_new(store)
                                                    : rebase_apply(store, entry_access(entry)));
    return true;
}

/* Visits the next keys. The end of a round completes its tasks. */
static void sweep(struct store *store) {
    const struct cold_walk_plan plan = cold_walk_plan_all(store, sweep_visit, store);
    if (cold_walk_step(&store->rebase->walk, store, &plan)) {
        store->rebase->changes_policy = false;
        store->rebase->ends_replay = false;
    }
}

/* Notes the beginning or the end of a replay. */
static void set_replaying(struct store *store, bool is_replaying) {
    struct rebase *rebase = store->rebase;
    const uint32_t now = adaptive_now(store->adaptive);
    store->adaptive->is_replaying = is_replaying;
    rebase->ends_replay = !is_replaying;
    if (is_replaying) {
        rebase->replay_began = now;
        return;
    }
    rebase->replay_ended = now;
    rebase->quiet_ticks =
        store->adaptive->has_evicted ? now - store->adaptive->evicted : UINT32_MAX;
    rebase->walk = (struct cold_walk){0};
    hit_model_init(&store->adaptive->model, now);
}

/* Whether the slow sweep must take a step to finish its round in time. */
static bool is_step_due(const struct store *store) {
    const uint64_t elapsed = adaptive_now(store->adaptive) - store->rebase->stepped;
    return elapsed * (store->adaptive->keys + COLD_WALK_CELLS) >=
           (uint64_t)ROUND_TICKS * COLD_WALK_CELLS;
}

bool rebase_step(struct store *store, bool is_replaying) {
    struct rebase *rebase = store->rebase;
    if (LIKELY(rebase == NULL)) {
        return false;
    }
    if (store->adaptive != NULL && store->adaptive->is_replaying != is_replaying) {
        set_replaying(store, is_replaying);
    }
    if (rebase_is_pending(rebase)) {
        sweep(store);
    } else if (store->adaptive != NULL && is_step_due(store)) {
        rebase->stepped = adaptive_now(store->adaptive);
        sweep(store);
    }
    return rebase_is_pending(rebase);
}

/* ---- changes of the policy ---- */

/* Starts the clock far enough after the newest bits that the previous policy can have written. */
static void start_clock(struct keyspace *keyspace, enum maxmemory_policy previous) {
    const struct store *store = keyspace->stores[0];
    const uint32_t newest = maxmemory_policy_is_lfu(previous)
                                ? store_access_frequency(store, UINT8_MAX)
                                : store_access_idle(store, 0);
    atomic_store(&keyspace->adaptive_clock.steps,
                 (uint64_t)((newest >> USAGE_TIME_SHIFT) + 2 * FOREIGN_AGE_MIN) *
                     ADAPTIVE_TICK_STEPS);
}

void rebase_follow_policy(struct keyspace *keyspace) {
    const enum maxmemory_policy previous = keyspace->policy;
    keyspace->policy = keyspace->stores[0]->options->maxmemory_policy;
    const bool is_adaptive = maxmemory_policy_is_adaptive(keyspace->policy);
    for (uint32_t i = 0; i < keyspace->store_count && keyspace->policy != previous; i++) {
        shadow_cache_free(keyspace->stores[i]); /* Its records have the previous policy's bits. */
    }
    if (is_adaptive == maxmemory_policy_is_adaptive(previous)) {
        return;
    }
    if (is_adaptive) {
        start_clock(keyspace, previous);
    }
    const uint32_t now = adaptive_clock_ticks(&keyspace->adaptive_clock);
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        struct store *store = keyspace->stores[i];
        if (is_adaptive) {
            adaptive_attach(store, &keyspace->adaptive_clock);
        } else {
            adaptive_detach(store);
        }
        store->rebase = memory_realloc(store->rebase, sizeof(*store->rebase));
        *store->rebase =
            (struct rebase){.stepped = now, .changes_policy = true, .policy_changed = now};
        sweep(store);
    }
}
