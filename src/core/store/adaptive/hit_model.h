/* Hit model: learns how long a key must stay in memory to earn a hit, from its counter and age.
 *
 * The model follows a sample of keys from one use to the next, also after their eviction. What it
 * learns therefore does not depend on what the policy chose to keep. For each class and age
 * group, it counts the hits and the time that keys spent there. Their ratio is the hit rate, and
 * both decay. A key's cost is its expected time in memory divided by its expected hits, for the
 * best age at which to give up on it. Source: Beckmann, Chen and Cidon, LHD, NSDI 2018.
 *
 * Times are ticks, and keys are identities (key_sample.h). One thread at a time.
 */
#ifndef TARN_STORE_HIT_MODEL_H
#define TARN_STORE_HIT_MODEL_H

#include "base/random.h"
#include "core/store/adaptive/usage.h"
#include "core/store/key_sample.h"

/* Each counter is a class of keys. Keys that were read only right after their creation still have a
 * counter of 0, and form one more class. */
#define HIT_CLASS_READ_EARLY USAGE_COUNTERS
#define HIT_CLASSES (USAGE_COUNTERS + 1)

static inline uint32_t hit_class(struct usage usage) {
    return usage.counter == 0 && usage.was_read ? HIT_CLASS_READ_EARLY : usage.counter;
}

/* The observations for one class and age group. */
struct hit_cell {
    float hits;
    float ticks;
    /* Since the last update: the stays that began in this group, less those that ended in it. */
    int32_t open_stays;
};

/* Detects that a class of new keys has stopped being reused. */
struct scan_detector {
    int level;    /* rises while the keys are not reused */
    float factor; /* for their cost */
};

struct hit_model {
    uint32_t threshold; /* of the sample */
    uint32_t updated;   /* the time of the last update */
    uint32_t uses;      /* of sampled keys since then */
    /* For keys whose counter is 0, by usage.was_read. A scan of keys that are never read says
     * nothing about keys that were read right after their creation. */
    struct scan_detector scans[2];
    struct key_sample sample;
    uint32_t accesses[KEY_SAMPLE_RECORDS_MAX]; /* each record's access bits at its last use */
    struct hit_cell cells[HIT_CLASSES][USAGE_AGE_GROUPS];
    float costs[HIT_CLASSES][USAGE_AGE_GROUPS];
};

/* Starts without observations. The initial costs favor recent and frequent use. */
void hit_model_init(struct hit_model *model, uint32_t now);

/* Ends the observation of a key, if there is one. `is_hit`: a client needed the key's value. */
void hit_model_end(struct hit_model *model, uint64_t identity, uint32_t now, bool is_hit);
/* Begins to observe a key that has just been used and given these access bits. Call
 * hit_model_end() first. The threshold must cover the key. */
void hit_model_begin(struct hit_model *model, uint64_t identity, uint32_t access,
                     struct random *random);

/* Whether enough has happened to justify an update, which takes some tens of microseconds. */
bool hit_model_is_due(const struct hit_model *model, uint32_t now);
/* Computes the costs, and adjusts the sampling rate to the number of keys in memory. */
void hit_model_update(struct hit_model *model, uint32_t now, uint64_t keys);

/* Whether new keys have stopped being reused. `was_read` selects the keys that were read right
 * after their creation. */
static inline bool hit_model_sees_scan(const struct hit_model *model, bool was_read) {
    return model->scans[was_read].factor > 1;
}

/* Returns the ticks in memory per expected hit. */
static inline float hit_model_cost(const struct hit_model *model, struct usage usage) {
    return model->costs[hit_class(usage)][usage_age_group(usage.age)] *
           (usage.counter == 0 ? model->scans[usage.was_read].factor : 1);
}

#endif
