/* Applies the capacity rule to the targets of a balancer's plan. A target is charged for all slots
 * that it receives, because it may give its own slots away only afterward. Pure.
 */
#ifndef TARN_MEMBER_BALANCE_FIT_H
#define TARN_MEMBER_BALANCE_FIT_H

#include "core/cluster/member/decisions/balance/balance_schedule.h"
#include "core/store/capacity.h"

struct balance_fit {
    bool must_wait;
    /* A clause that names the worst shortage, or an empty string if everything fits. */
    char text[BALANCE_SENTENCE_BYTES];
};

/* The schedule was made for the problem. `capacities` has one element for each node of the map. */
struct balance_fit balance_fit_of(const struct balance_schedule *schedule,
                                  const struct balance_problem *problem, const struct map *map,
                                  const struct capacity *capacities);

#endif
