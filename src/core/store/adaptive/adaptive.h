/* Adaptive eviction: records how keys are used, and scores them by memory and time per expected
 * hit. README.md in this directory has the design.
 *
 * Invariants
 *  1. store.adaptive exists exactly while a store that serves clients has an adaptive policy
 *     (rebase.h). Its entries then hold usage (usage.h). Scratch stores never have it.
 *  2. All stores of a node share one clock, so their access bits and scores are comparable.
 *  3. The clock advances only when data is added to memory, and by a bounded amount per write.
 *
 * The caller has the store's lock, and store.adaptive is not NULL.
 */
#ifndef TARN_STORE_ADAPTIVE_H
#define TARN_STORE_ADAPTIVE_H

#include "core/store/adaptive/clock.h"
#include "core/store/adaptive/ghosts.h"
#include "core/store/adaptive/hit_model.h"
#include "core/store/place.h"

/* A key that was used less than this many ticks ago is evicted only if no other key is found. */
#define ADAPTIVE_PROTECTED_TICKS 32U
/* The same limit for a key that has been read, and for any new key during a scan. */
#define ADAPTIVE_RECENT_TICKS (USAGE_TURNOVER_TICKS / 6)
/* Scores are logarithmic: twice the cost adds this much. */
#define ADAPTIVE_SCORE_DOUBLING (UINT32_C(1) << 23)

struct adaptive {
    struct adaptive_clock *clock;
    bool is_replaying; /* the store applies a log, and does not see the reads that led to it */
    bool has_evicted;
    uint32_t evicted;      /* the time of the last eviction */
    size_t pending_bytes;  /* added to the store, and not yet converted to time */
    size_t step_bytes;     /* the added bytes that advance the clock by one step */
    size_t reported_bytes; /* the store's part of clock.data_bytes */
    uint64_t keys;         /* of the store */
    size_t victim_bytes;   /* a moving average of the evicted keys' uncompressed sizes */
    size_t mean_bytes;     /* of a key with its value */
    uint32_t reviewed;     /* the time of the last adaptive_review() */
    struct hit_model model;
    struct ghosts ghosts;
};

/* Creates and frees store.adaptive. The clock must outlive it. */
void adaptive_attach(struct store *store, struct adaptive_clock *clock);
void adaptive_detach(struct store *store);
/* Adjusts to the store's size, and updates the model if that is due. Writes call this by
 * themselves. Call it periodically, too, because other stores advance the clock. */
void adaptive_review(struct store *store);

static inline uint32_t adaptive_now(const struct adaptive *adaptive) {
    return adaptive_clock_ticks(adaptive->clock);
}

/* A command has used the key's value. */
void adaptive_note_hit(const struct place *place, struct entry *entry);
/* A command has looked for the key in vain. */
void adaptive_note_miss(const struct place *place);
/* Advances the clock by the growth of the store's heap. */
void adaptive_note_growth(struct store *store, size_t heap_bytes_before);

struct adaptive_change {
    /* Set by the caller. */
    bool is_eviction;
    bool is_rename;   /* the key's counter moves to another name or database */
    bool is_use;      /* the change resets the key's age */
    bool needs_value; /* the change builds on the previous value, if there is one */
    /* Set by adaptive_before_change(). */
    bool existed;
    bool was_evictable;
    uint32_t access_before;
    size_t heap_bytes_before;
};

/* Call these around each creation, change or removal of a key. */
void adaptive_before_change(const struct place *place, struct adaptive_change *change);
void adaptive_after_change(const struct place *place, const struct adaptive_change *change);

/* Returns the score of a key with these access bits and this size, below 64 doublings. The key with
 * the highest score is evicted first. */
uint32_t adaptive_score(const struct adaptive *adaptive, uint32_t access, size_t size_bytes);
/* Like adaptive_score(), but protects keys only for ADAPTIVE_PROTECTED_TICKS. Tiered storage ranks
 * by this score, because spilling a value does not lose it. */
uint32_t adaptive_cost_score(const struct adaptive *adaptive, uint32_t access, size_t size_bytes);

/* Whether the score is that of a protected key. Such scores are linear in the key's age. */
static inline bool adaptive_score_is_protected(uint64_t score) {
    return score < ADAPTIVE_SCORE_DOUBLING;
}

#endif
