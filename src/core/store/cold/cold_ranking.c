#include "core/store/cold/cold_ranking.h"

#include "base/units.h"
#include "core/store/access.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/eviction.h"

#include <stdlib.h>

/* The sweep only looks until the histogram has so many values, or those of a whole round. */
#define SAMPLES_MIN 32
/* Scores for each doubling of the idle time. */
#define SCORE_STEPS 4

unsigned cold_score_of_idle(uint64_t seconds) {
    unsigned score = 0;
    for (; seconds >= (uint64_t)2 * SCORE_STEPS; seconds /= 2) {
        score += SCORE_STEPS;
    }
    return score + (unsigned)seconds;
}

int64_t cold_idle_of_score(unsigned score) {
    return score < SCORE_STEPS
               ? score
               : (int64_t)(SCORE_STEPS + score % SCORE_STEPS) << (score / SCORE_STEPS - 1);
}

bool cold_has_idle_times(const struct store *store) {
    return store->adaptive == NULL && !maxmemory_policy_is_lfu(store->options->maxmemory_policy);
}

unsigned cold_score_of(const struct store *store, const struct entry *entry) {
    if (store->adaptive != NULL) {
        return adaptive_cost_score(store->adaptive, rebase_access(store, entry),
                                   eviction_size_bytes(store, entry)) /
               (ADAPTIVE_SCORE_DOUBLING / SCORE_STEPS);
    }
    return cold_has_idle_times(store) ? cold_score_of_idle(store_idle_seconds(store, entry))
                                      : UINT8_MAX - (unsigned)store_frequency(store, entry);
}

/* Halves the weight of all earlier samples so many times. */
static void fade(struct cold_ranking *ranking, int64_t halvings) {
    const int shift = halvings < 63 ? (int)halvings : 63;
    for (size_t i = 0; i < COLD_SCORES; i++) {
        ranking->score_bytes[i] >>= shift;
    }
    ranking->samples >>= shift;
}

/* The lowest score of the idlest quarter of the bytes. One score can hold most bytes, such as all
 * values that were used in this second. The higher scores then suffice if they have a sixteenth. */
static unsigned find_threshold(const struct cold_ranking *ranking) {
    uint64_t total = 0;
    for (size_t i = 0; i < COLD_SCORES; i++) {
        total += ranking->score_bytes[i];
    }
    unsigned score = COLD_SCORES - 1;
    uint64_t above = 0;
    while (score > 0 && above + ranking->score_bytes[score] <= total / 4) {
        above += ranking->score_bytes[score--];
    }
    const bool is_coarse = above + ranking->score_bytes[score] > total / 2;
    return is_coarse && above > total / 16 ? score + 1 : score;
}

unsigned cold_ranking_renew(struct cold_ranking *ranking, int64_t now_ms) {
    const int64_t seconds = llabs(now_ms - ranking->halved_ms) / MS_PER_SECOND;
    if (seconds > 0) {
        fade(ranking, seconds);
        ranking->halved_ms = now_ms;
    }
    return ranking->samples >= SAMPLES_MIN || ranking->has_few_values ? find_threshold(ranking)
                                                                      : COLD_SCORES;
}

unsigned cold_ranking_add(struct cold_ranking *ranking, const struct store *store,
                          const struct entry *entry, size_t bytes) {
    const unsigned score = cold_score_of(store, entry);
    cold_ranking_add_score(ranking, score, bytes);
    return score;
}

void cold_ranking_add_score(struct cold_ranking *ranking, unsigned score, size_t bytes) {
    ASSERT(score < COLD_SCORES);
    ranking->score_bytes[score] += bytes;
    ranking->samples++;
}

void cold_ranking_end_round(struct cold_ranking *ranking) {
    fade(ranking, 1);
    ranking->has_few_values = ranking->samples < SAMPLES_MIN;
}
