#include "core/store/expiry.h"

#include "core/store/hash/expiring_value.h"
#include "core/store/hidden_slots.h"
#include "core/store/stream/stream_value.h"

/* Percent of volatile entries that may be expired, at an effort of 1. */
#define STALE_PERCENT 10
/* Fields that are due but kept are looked at again after this time. */
#define KEPT_FIELDS_MS 100
/* The walk stays at a stream only while a visit frees this many messages. A pass over live
 * producers would otherwise delay the expiry of all other keys. */
#define FRUITFUL_MESSAGES_MIN (EXPIRY_BUCKET_ENTRIES_MAX / 4)
/* How much of expired_stale_percent a new figure makes up, in percent: as in Redis. */
#define STALE_WEIGHT_PERCENT 5

struct walker {
    struct store *store;
    struct expiry_pace *pace;
    struct expiry_walk *walk;
    int kind;
    int64_t now_ms;
    uint32_t units_max;
    expiry_function *expire;
    void *context;
    struct expiry_work work;
};

/* ---- pace ---- */

static uint32_t rate_max(const struct store *store) {
    return EXPIRY_RATE_MAX +
           EXPIRY_RATE_PER_EFFORT * (uint32_t)(store->options->active_expire_effort - 1);
}

/* Adds the tokens of the time that went by. */
static void pace_fill(struct expiry_pace *pace, int64_t now_ms, uint32_t units_max) {
    if (pace->rate < EXPIRY_RATE_MIN) {
        pace->rate = EXPIRY_RATE_MIN;
    }
    int64_t elapsed_ms = now_ms - pace->filled_ms;
    pace->filled_ms = now_ms;
    if (elapsed_ms < 0) {
        return;
    }
    elapsed_ms = elapsed_ms > units_max ? units_max : elapsed_ms;
    uint64_t tokens = pace->tokens + (uint64_t)elapsed_ms * pace->rate;
    pace->tokens = tokens > units_max ? units_max : (uint32_t)tokens;
}

static void pace_pay(struct expiry_pace *pace, uint32_t units) {
    pace->tokens = pace->tokens > units ? pace->tokens - units : 0;
}

/* Sets the rate by what was found lately. */
static void pace_adapt(struct store *store, struct expiry_pace *pace) {
    double percent = pace->seen == 0 ? 0 : (double)pace->expired * 100 / pace->seen;
    if (pace->seen != 0) {
        double *stale = &store->statistics.expired_stale_percent;
        *stale += (percent - *stale) * STALE_WEIGHT_PERCENT / 100;
    }
    int64_t accepted = STALE_PERCENT + 1 - store->options->active_expire_effort;
    if (percent > (double)accepted) {
        pace->rate = pace->rate * 2 > rate_max(store) ? rate_max(store) : pace->rate * 2;
    } else {
        pace->rate = pace->rate / 2 < EXPIRY_RATE_MIN ? EXPIRY_RATE_MIN : pace->rate / 2;
    }
    pace->seen = 0;
    pace->expired = 0;
}

/* ---- one bucket ---- */

struct bucket {
    struct walker *walker;
    int64_t earliest_ms; /* of what stays */
    struct entry *expired[EXPIRY_BUCKET_ENTRIES_MAX];
    uint32_t expired_count;
    bool is_full;
};

/* Returns when the key expires, or a field of a hash, or when a stream's producers are due. */
static int64_t first_expiry(const struct entry *entry) {
    int64_t expiry_ms = entry_expiry(entry);
    if (LIKELY(!entry_is_expiring_hash(entry) && !entry_is_stream(entry))) {
        return expiry_ms;
    }
    int64_t element_ms = entry_is_stream(entry) ? producers_due_ms(stream_of(entry)->producers)
                                                : expiring_value_earliest(entry);
    return expiry_ms == ENTRY_NO_EXPIRY || (element_ms != ENTRY_NO_EXPIRY && element_ms < expiry_ms)
               ? element_ms
               : expiry_ms;
}

static void lower_bound(struct bucket *bucket, int64_t bound_ms) {
    bucket->earliest_ms = bound_ms < bucket->earliest_ms ? bound_ms : bucket->earliest_ms;
}

static void look_at(void *element, void *context) {
    struct bucket *bucket = context;
    struct entry *entry = element;
    int64_t expiry_ms = first_expiry(entry);
    if (expiry_ms == ENTRY_NO_EXPIRY) {
        return;
    }
    bucket->walker->pace->seen++;
    if (expiry_ms > bucket->walker->now_ms) {
        lower_bound(bucket, store_earliest_of(expiry_ms));
    } else if (bucket->expired_count < EXPIRY_BUCKET_ENTRIES_MAX) {
        bucket->expired[bucket->expired_count++] = entry;
    } else {
        bucket->is_full = true;
    }
}

/* Returns a counter of the fields and IDMP messages that have expired. */
static uint64_t elements_expired(const struct store_statistics *statistics) {
    return statistics->expired_fields + statistics->expired_messages;
}

/* Hands over the due entries. Returns their number plus that of their expired elements. */
static uint32_t expire_bucket(struct walker *walker, uint32_t database, uint16_t slot,
                              struct bucket *bucket) {
    struct store_statistics *statistics = &walker->store->statistics;
    uint64_t element_count = 0;
    for (uint32_t i = 0; i < bucket->expired_count; i++) {
        const struct entry *entry = bucket->expired[i];
        int64_t expiry_ms = entry_expiry(entry);
        bool is_whole = expiry_ms != ENTRY_NO_EXPIRY && expiry_ms <= walker->now_ms;
        const uint64_t count_min = entry_is_stream(entry) ? FRUITFUL_MESSAGES_MIN : 1;
        const uint64_t before = elements_expired(statistics);
        statistics->expired_keys += is_whole;
        walker->expire(walker->context, database, slot, entry);
        const uint64_t count = elements_expired(statistics) - before;
        if (!is_whole && count < count_min) {
            lower_bound(bucket, walker->now_ms + KEPT_FIELDS_MS);
        } else {
            /* The next visit finds what else is due, and when the others are. */
            bucket->is_full |= !is_whole;
        }
        element_count += count;
        if (element_count >= EXPIRY_BUCKET_ENTRIES_MAX) {
            bucket->is_full = true;
            return i + 1 + EXPIRY_BUCKET_ENTRIES_MAX;
        }
    }
    return bucket->expired_count + (uint32_t)element_count;
}

/* Makes the bound of the walk's slot exact, after the walk has seen all its buckets. */
static void tighten_slot(struct database *database, const struct expiry_walk *walk) {
    struct slot_expiry *expiry = database_expiry(database, walk->slot);
    if (expiry == NULL) {
        return;
    }
    if (walk->earliest_ms == STORE_NO_EARLIEST) {
        expiry->may_have_producers = false;
    }
    expiry->earliest_ms = slot_expiry_is_empty(expiry) ? STORE_NO_EARLIEST : walk->earliest_ms;
    /* The bound can also fall, if the slot was emptied and filled again during the walk. */
    database_lower_bounds(database, walk->slot, expiry->earliest_ms);
}

/* Goes over the bucket that the walk is at, and moves it on. Removing entries may merge buckets:
 * positions mean the same afterwards. */
static void do_bucket(struct walker *walker, uint32_t database_index, struct database *database) {
    struct expiry_walk *walk = walker->walk;
    uint16_t slot = (uint16_t)(walker->store->slot_first + walk->slot);
    struct bucket bucket = {.walker = walker, .earliest_ms = STORE_NO_EARLIEST};
    /* The slot may have lost its keys and its table since the last step. */
    const struct table *table = database_table(database, walk->slot);
    uint64_t next = table == NULL ? 0 : table_scan(table, walk->position, look_at, &bucket);
    const uint64_t swept = walker->store->statistics.swept_producers;
    uint32_t count = expire_bucket(walker, database_index, slot, &bucket);
    walker->work.units += (uint32_t)(walker->store->statistics.swept_producers - swept);
    walk->earliest_ms =
        bucket.earliest_ms < walk->earliest_ms ? bucket.earliest_ms : walk->earliest_ms;
    walker->pace->expired += count;
    walker->work.expired += count;
    walker->work.units += 1 + count;
    if (bucket.is_full) {
        return;
    }
    walk->position = next;
    if (next == 0) {
        tighten_slot(database, walk);
        walk->is_inside = false;
        walk->slot++;
    }
}

/* ---- which slot ---- */

static bool has_work_left(const struct walker *walker) {
    return walker->work.units < walker->units_max;
}

static int kind_of(const struct table *table) {
    return table->bucket_count > EXPIRY_LARGE_BUCKETS ? EXPIRY_LARGE : EXPIRY_SMALL;
}

/* Whether the keys of the slot with this index must stay for now. The slot keeps its bound, so a
 * later round of the walk comes back. The walk's tokens limit how often it looks. */
static bool is_spared(const struct store *store, uint32_t database, uint32_t index) {
    const uint32_t slot = store->slot_first + index;
    return store_hides(store, database, slot) || store_pins(store, database, slot);
}

/* Whether this walk has to visit the slot, which is due. */
static bool is_mine(const struct walker *walker, uint32_t database_index, uint32_t index) {
    const struct database *database = walker->store->databases[database_index];
    return kind_of(database_table(database, index)) == walker->kind &&
           !is_spared(walker->store, database_index, index);
}

/* Moves the walk to its next due slot inside the group it is in. False: it has none any more, and
 * the walk is at the next group. */
static bool seek_in_group(struct walker *walker, uint32_t database_index) {
    struct database *database = walker->store->databases[database_index];
    struct expiry_walk *walk = walker->walk;
    const uint32_t end = database_group_end(database, walk->slot);
    if (database_group_earliest_ms(database, walk->slot) <= walker->now_ms) {
        walker->work.units += EXPIRY_GROUP_UNITS;
        for (uint32_t index = walk->slot;
             index < end && (index = database_next_due_slot(database, index, walker->now_ms)) < end;
             index++) {
            if (is_mine(walker, database_index, index)) {
                walk->slot = index;
                return true;
            }
        }
        database_tighten_group(database, walk->slot);
    }
    walk->slot = end;
    return false;
}

/* Goes on in a database. False: its end is reached. *is_fruitful: a bucket was looked at. */
static bool walk_database(struct walker *walker, uint32_t database_index, bool *is_fruitful) {
    struct database *database = walker->store->databases[database_index];
    if (database == NULL || database->earliest_ms > walker->now_ms) {
        return false;
    }
    struct expiry_walk *walk = walker->walk;
    while (has_work_left(walker)) {
        if (walk->is_inside && is_spared(walker->store, database_index, walk->slot)) {
            walk->is_inside = false;
        } else if (walk->is_inside) {
            do_bucket(walker, database_index, database);
            *is_fruitful = true;
        } else if (walk->slot >= walker->store->slot_count) {
            database_tighten(database);
            return false;
        } else if (seek_in_group(walker, database_index)) {
            walk->is_inside = true;
            walk->position = 0;
            walk->earliest_ms = STORE_NO_EARLIEST;
        }
    }
    return true;
}

static void tighten_store(struct store *store) {
    store->expiry_earliest_ms = STORE_NO_EARLIEST;
    for (uint32_t i = 0; i < store->database_count; i++) {
        const struct database *database = store->databases[i];
        if (database != NULL && database->earliest_ms < store->expiry_earliest_ms) {
            store->expiry_earliest_ms = database->earliest_ms;
        }
    }
}

/* Goes round the databases until the units are used up, or a whole round, begun at a database's
 * start, finds nothing. */
static void walk_databases(struct walker *walker) {
    struct store *store = walker->store;
    struct expiry_pace *pace = walker->pace;
    uint32_t fruitless = 0;
    while (has_work_left(walker) && fruitless <= store->database_count) {
        bool is_fruitful = false;
        if (!walk_database(walker, pace->database, &is_fruitful)) {
            *walker->walk = (struct expiry_walk){.slot = 0};
            pace->database = pace->database + 1 < store->database_count ? pace->database + 1 : 0;
            fruitless = is_fruitful ? 0 : fruitless + 1;
        }
        if (pace->seen >= EXPIRY_WINDOW_ENTRIES) {
            pace_adapt(store, pace);
        }
    }
    if (fruitless > store->database_count) {
        pace_adapt(store, pace);
    } else if (pace->rate == rate_max(store)) {
        store->statistics.expired_time_cap_reached++;
    }
    tighten_store(store);
}

/* ---- the step ---- */

struct expiry_work expiry_step(struct store *store, int64_t now_ms, uint32_t units_max,
                               expiry_function *expire, void *context) {
    struct expiry_work sum = {.units = 0};
    if (!expiry_is_due(store, now_ms)) {
        return sum;
    }
    for (int kind = 0; kind < EXPIRY_WALKS; kind++) {
        struct expiry_pace *pace = &store->paces[kind];
        pace_fill(pace, now_ms, units_max);
        uint32_t batch = units_max < EXPIRY_BATCH_UNITS ? units_max : EXPIRY_BATCH_UNITS;
        if (pace->tokens < batch || sum.units >= units_max) {
            continue;
        }
        uint32_t left = units_max - sum.units;
        struct walker walker = {
            .store = store,
            .pace = pace,
            .walk = &store->walks[kind],
            .kind = kind,
            .now_ms = now_ms,
            .units_max = left < pace->tokens ? left : pace->tokens,
            .expire = expire,
            .context = context,
        };
        walk_databases(&walker);
        pace_pay(pace, walker.work.units);
        sum.units += walker.work.units;
        sum.expired += walker.work.expired;
    }
    return sum;
}

uint32_t expiry_wait_ms(const struct store *store, uint32_t units_max) {
    uint32_t rate = EXPIRY_RATE_MIN;
    for (int kind = 0; kind < EXPIRY_WALKS; kind++) {
        rate = store->paces[kind].rate > rate ? store->paces[kind].rate : rate;
    }
    return units_max > rate ? units_max / rate : 1;
}
