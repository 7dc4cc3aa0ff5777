#include "core/store/adaptive/hit_model.h"

#include <math.h>

/* The sample covers this many of the keys in memory. Its other records follow evicted keys. */
#define RESIDENT_RECORDS (KEY_SAMPLE_RECORDS_MAX / 4)
#define UPDATE_TICKS_MIN 32
#define UPDATE_USES_MIN 384
/* Observations lose half their weight in this many uses of sampled keys. */
#define HALF_LIFE_USES (4.0F * KEY_SAMPLE_RECORDS_MAX)
/* A cell with more hits forgets faster, so that it follows changes of the load. */
#define CELL_HITS_MAX 48.0F
/* The assumed rate has the weight of this many observed hits. */
#define ASSUMED_HITS 8.0F
/* Each new key raises the scan level by 1, and each reuse of one lowers it by SCAN_LEVEL_PER_HIT.
 * Above SCAN_LEVEL_MIN, the cost of new keys doubles with every SCAN_LEVEL_PER_DOUBLING. */
#define SCAN_LEVEL_PER_HIT 128
#define SCAN_LEVEL_MIN 96
#define SCAN_LEVEL_PER_DOUBLING 8
#define SCAN_LEVEL_MAX (SCAN_LEVEL_MIN + 16 * SCAN_LEVEL_PER_DOUBLING)

void hit_model_init(struct hit_model *model, uint32_t now) {
    memset(model, 0, sizeof(*model));
    model->scans[false].factor = 1;
    model->scans[true].factor = 1;
    hit_model_update(model, now, 0);
}

/* ---- observations ---- */

/* Counts the part of a key's stay since the last update. Whole age groups are added by the next
 * update, from open_stays. */
static void count_stay(struct hit_model *model, struct usage usage, uint32_t now) {
    const uint32_t elapsed = (now - model->updated) & USAGE_TIME_MASK;
    const uint32_t from = usage.age > elapsed ? usage.age - elapsed : 0;
    const uint32_t first = usage_age_group(from);
    const uint32_t last = usage_age_group(usage.age);
    struct hit_cell *cells = model->cells[hit_class(usage)];
    cells[first].open_stays++;
    cells[first].ticks -= (float)(from - usage_group_age(first));
    cells[last].open_stays--;
    cells[last].ticks += (float)(usage.age - usage_group_age(last));
}

/* Tracks whether new keys have stopped being reused. The cells alone cannot reveal a scan: while
 * nothing else runs, hot keys get no hits either. */
static void change_scan_level(struct scan_detector *scan, int change) {
    const int level = scan->level + change;
    scan->level = level < 0 ? 0 : level > SCAN_LEVEL_MAX ? SCAN_LEVEL_MAX : level;
    const int doublings = (scan->level - SCAN_LEVEL_MIN) / SCAN_LEVEL_PER_DOUBLING;
    scan->factor = doublings > 0 ? (float)(1 << doublings) : 1;
}

static void remove_record(struct hit_model *model, uint32_t index) {
    key_sample_remove(&model->sample, index);
    model->accesses[index] = model->accesses[model->sample.count];
}

void hit_model_end(struct hit_model *model, uint64_t identity, uint32_t now, bool is_hit) {
    const uint32_t index = key_sample_find(&model->sample, identity);
    if (index != KEY_SAMPLE_NONE) {
        const struct usage usage = usage_unpack(model->accesses[index], now);
        model->cells[hit_class(usage)][usage_age_group(usage.age)].hits += (float)is_hit;
        if (is_hit && usage.counter == 0 && usage.age >= USAGE_BURST_TICKS) {
            change_scan_level(&model->scans[false], -SCAN_LEVEL_PER_HIT);
            /* Reuse of other keys counts a little, so that a past scan is forgotten. */
            change_scan_level(&model->scans[true], usage.was_read ? -SCAN_LEVEL_PER_HIT : -1);
        }
        count_stay(model, usage, now);
        remove_record(model, index);
    }
}

void hit_model_begin(struct hit_model *model, uint64_t identity, uint32_t access,
                     struct random *random) {
    if (model->sample.count == KEY_SAMPLE_RECORDS_MAX) {
        /* A random choice leaves some records for long enough to reveal large loops. */
        const uint32_t index = (uint32_t)random_below(random, KEY_SAMPLE_RECORDS_MAX);
        const uint32_t now = access >> USAGE_TIME_SHIFT;
        count_stay(model, usage_unpack(model->accesses[index], now), now);
        remove_record(model, index);
    }
    model->accesses[key_sample_add(&model->sample, identity)] = access;
    model->uses++;
    if (access % USAGE_COUNTERS == 0) {
        change_scan_level(&model->scans[(access & USAGE_READ_FLAG) != 0], 1);
    }
}

/* ---- costs ---- */

/* What a key that enters an age group can expect there. */
struct prospect {
    float hit_chance;
    float ticks;
};

static float group_ticks(uint32_t group) {
    return (float)(usage_group_age(group + 1) - usage_group_age(group));
}

/* Returns the hits per tick that are assumed without observations. The constants were fitted to
 * traces. */
static float assumed_rate(uint32_t counter, uint32_t group) {
    const float age = (float)usage_group_age(group) + group_ticks(group) / 2;
    return (0.5F + 0.25F * (float)counter) / (age + 32);
}

/* Adds the whole age groups that count_stay() left out. */
static void close_stays(struct hit_cell *cells) {
    int32_t stays = 0;
    for (uint32_t group = 0; group < USAGE_AGE_GROUPS; group++) {
        stays += cells[group].open_stays;
        cells[group].open_stays = 0;
        cells[group].ticks = fmaxf(0, cells[group].ticks + (float)stays * group_ticks(group));
    }
}

/* Estimates the prospects of one class. A cell with few observations relies on the assumed rate.
 * That rate is optimistic, so the policy tries ages that it knows little about. */
static void estimate(const struct hit_cell *cells, uint32_t counter, struct prospect *prospects) {
    for (uint32_t group = 0; group < USAGE_AGE_GROUPS; group++) {
        const struct hit_cell *cell = &cells[group];
        const float assumed = assumed_rate(counter, group);
        const float rate = (cell->hits + ASSUMED_HITS) / (cell->ticks + ASSUMED_HITS / assumed);
        const float hit_chance = -expm1f(-rate * group_ticks(group));
        prospects[group] = (struct prospect){.hit_chance = hit_chance, .ticks = hit_chance / rate};
    }
}

/* Returns the lowest ratio of time to hits over all horizons, for a key in the group `first`. */
static float lowest_cost(const struct prospect *prospects, uint32_t first) {
    const float negligible = 1e-3F;
    float waiting = 1; /* the chance of no hit so far */
    float hits = 0;
    float ticks = 0;
    float cost = INFINITY;
    for (uint32_t group = first; group < USAGE_AGE_GROUPS && waiting > negligible; group++) {
        hits += waiting * prospects[group].hit_chance;
        ticks += waiting * prospects[group].ticks;
        waiting *= 1 - prospects[group].hit_chance;
        if (ticks < cost * hits) {
            cost = ticks / hits;
        }
    }
    return cost;
}

/* Computes the costs of one class, and then lets its observations decay. */
static void update_class(struct hit_model *model, uint32_t key_class) {
    const float decay = exp2f(-(float)model->uses / HALF_LIFE_USES);
    struct hit_cell *cells = model->cells[key_class];
    struct prospect prospects[USAGE_AGE_GROUPS];
    close_stays(cells);
    estimate(cells, key_class == HIT_CLASS_READ_EARLY ? 0 : key_class, prospects);
    for (uint32_t group = 0; group < USAGE_AGE_GROUPS; group++) {
        model->costs[key_class][group] = lowest_cost(prospects, group);
        const float factor = decay * CELL_HITS_MAX / fmaxf(cells[group].hits, CELL_HITS_MAX);
        cells[group].hits *= factor;
        cells[group].ticks *= factor;
    }
}

bool hit_model_is_due(const struct hit_model *model, uint32_t now) {
    return ((now - model->updated) & USAGE_TIME_MASK) >=
           (model->uses >= UPDATE_USES_MIN ? UPDATE_TICKS_MIN : 2 * USAGE_TURNOVER_TICKS);
}

void hit_model_update(struct hit_model *model, uint32_t now, uint64_t keys) {
    model->threshold = keys <= RESIDENT_RECORDS
                           ? UINT32_MAX
                           : (uint32_t)((uint64_t)UINT32_MAX * RESIDENT_RECORDS / keys);
    for (uint32_t index = model->sample.count; index-- > 0;) {
        const struct usage usage = usage_unpack(model->accesses[index], now);
        count_stay(model, usage, now);
        if (usage.age > USAGE_AGE_MAX ||
            !key_sample_covers_record(&model->sample, index, model->threshold)) {
            remove_record(model, index);
        }
    }
    for (uint32_t key_class = 0; key_class < HIT_CLASSES; key_class++) {
        update_class(model, key_class);
    }
    model->updated = now;
    model->uses = 0;
}
