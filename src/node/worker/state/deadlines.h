/* Deadlines: one timer per worker for the replies at its gates. Who waits keeps its own time; the
 * timer only sees to it that there is a tick when the first of them is due. Times are
 * clock_monotonic_us()'s.
 */
#ifndef TARN_WORKER_DEADLINES_H
#define TARN_WORKER_DEADLINES_H

#include <stdint.h>

struct worker;

#define DEADLINE_NEVER INT64_MAX
/* Looks for what is due come no closer together than this: each goes over all that waits. */
#define DEADLINES_PERIOD_MS 5

/* The time in so many milliseconds; 0: DEADLINE_NEVER. */
int64_t deadline_us_in(int64_t timeout_ms);
/* Something waits until then, or not at all with DEADLINE_NEVER. */
void deadlines_add(struct worker *worker, int64_t due_us);

/* Whether the first deadline has passed. The timer may fire up to DEADLINES_PERIOD_MS later. */
bool deadlines_are_due(const struct worker *worker);

/* Returns whether the timer has fired before this tick. Later deadlines must then be added
 * again. */
bool deadlines_end_tick(struct worker *worker);

#endif
