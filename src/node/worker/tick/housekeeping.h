/* Housekeeping: what a worker does for itself, a bounded piece per tick: emptying the graveyard,
 * expiry, idle connections, figures for INFO.
 */
#ifndef TARN_WORKER_HOUSEKEEPING_H
#define TARN_WORKER_HOUSEKEEPING_H

#include <stdint.h>

struct worker;

/* Connections that one period's sweep looks at, at least; a sweep over all takes a second at
 * most. */
#define HOUSEKEEPING_SWEEP_MIN 5

/* Returns the period of the timer. In test builds, the environment variable TARN_TEST_PERIOD_MS
 * overrides it: a long period exposes waits that end only because the timer wakes the worker. */
uint64_t housekeeping_period_ms(void);
/* Starts the timer, before the worker's thread. */
void housekeeping_start(struct worker *worker);
/* Takes note that the timer has fired, and renews worker.steady_ms. */
void housekeeping_begin_period(struct worker *worker);

/* Once per tick, for the worker's own store. If that is busy, it is left out in this tick; if it is
 * urgent, too, the worker is woken when the store is free. */
void housekeeping_of_store(struct worker *worker, bool is_urgent);
/* At the end of each tick, for connections and figures. */
void housekeeping_tick(struct worker *worker);

#endif
