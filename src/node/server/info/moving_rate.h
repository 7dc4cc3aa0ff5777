/* Moving rate: the recent growth of a counter per second, as an exponential moving average. The
 * tables of the web UI use it, so that their rows do not change places with every survey. */
#ifndef TARN_SERVER_MOVING_RATE_H
#define TARN_SERVER_MOVING_RATE_H

#include <math.h>
#include <stdint.h>

/* The time constant. */
#define MOVING_RATE_SECONDS 5.0
/* A rate over a shorter time would be noise. */
#define MOVING_RATE_INTERVAL_MS_MIN 1000
/* Per second. A lower rate counts as zero. */
#define MOVING_RATE_MIN 0.001

/* Returns the weight of a new interval in the average of a counter that has been watched for
 * `watched_ms`, including that interval. Early intervals weigh more, or the average would rise
 * slowly from zero. */
static inline double moving_rate_weight(int64_t interval_ms, int64_t watched_ms) {
    return fmin(1, (double)interval_ms / fmin((double)watched_ms, MOVING_RATE_SECONDS * 1000));
}

/* Returns the new average. It drops to zero at last, because it would otherwise stay at a subnormal
 * number, with which arithmetic is slow. */
static inline double moving_rate_next(double rate, double weight, double per_second) {
    const double next = rate + weight * (per_second - rate);
    return next < MOVING_RATE_MIN ? 0 : next;
}

#endif
