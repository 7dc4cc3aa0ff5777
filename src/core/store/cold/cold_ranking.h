/* Ranking: tells a sweep which of the values that it passes are the idlest quarter.
 *
 * A value's score is its idle time on a logarithmic scale, or its eviction score under the LFU and
 * adaptive policies. A histogram of the recently passed scores gives the threshold.
 *
 * A zeroed ranking is ready for use. One thread: the store's.
 */
#ifndef TARN_STORE_COLD_RANKING_H
#define TARN_STORE_COLD_RANKING_H

#include "core/store/store.h"

#define COLD_SCORES 256

struct cold_ranking {
    uint64_t score_bytes[COLD_SCORES]; /* halved each second and each round */
    uint64_t samples;                  /* values in the histogram, halved with it */
    int64_t halved_ms;
    bool has_few_values; /* the store has too few warm values to fill the histogram */
};

/* Whether the policy records idle times in seconds. */
bool cold_has_idle_times(const struct store *store);
unsigned cold_score_of_idle(uint64_t seconds);
/* Returns the shortest idle time with this score, in seconds. */
int64_t cold_idle_of_score(unsigned score);
/* Returns a score below COLD_SCORES. Values with higher scores are taken first. */
unsigned cold_score_of(const struct store *store, const struct entry *entry);

/* Ages the histogram before a step. Returns the lowest score that the step should take, or
 * COLD_SCORES if there are too few samples. */
unsigned cold_ranking_renew(struct cold_ranking *ranking, int64_t now_ms);
/* Adds a value of this size to the histogram, and returns its score. */
unsigned cold_ranking_add(struct cold_ranking *ranking, const struct store *store,
                          const struct entry *entry, size_t bytes);
/* The same for a score that the caller has computed. */
void cold_ranking_add_score(struct cold_ranking *ranking, unsigned score, size_t bytes);
void cold_ranking_end_round(struct cold_ranking *ranking);

#endif
