/* Match plan: chooses the conditions whose rows are worth gathering, and gathers them into the
 * matcher's sets. The plan affects only the speed of a walk, never its result.
 */
#ifndef TARN_SEARCH_MATCH_PLAN_H
#define TARN_SEARCH_MATCH_PLAN_H

#include "core/search/index/matcher_parts.h"

/* Goes on until the phase is MATCH_WALKING, which it returns. */
bool match_plan_step(struct matcher *matcher, int64_t *work_left);
/* Frees the sets, and returns to MATCH_IDLE. */
void match_plan_reset(struct matcher *matcher);

#endif
