/* Ordering meter: times the flights that hold back a pipelined command for another shard, which
 * relaxed order would have sent at once. Other flights are not timed. The sums go to the worker's
 * table (core/forwarding/ordering_losses.h) about once a second, and when the client disconnects.
 *
 * Lifecycle: zeroed, in the client's forwarder. Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_ORDERING_METER_H
#define TARN_FORWARDING_ORDERING_METER_H

#include "core/forwarding/ordering_losses.h"

struct connection;
struct request;

/* The most that one flight counts. A longer wait has another cause, such as a pause. */
#define ORDERING_WAIT_US_MAX 100000

struct ordering_meter {
    int64_t started_us;        /* monotonic; 0 unless a flight is being timed */
    struct ordering_cost cost; /* not yet in the worker's table */
};

/* The flight that is being built ends before `held`, which is for another shard. */
void ordering_meter_start(struct connection *connection, const struct request *held);
/* The timed flight is over. It counts only if it was answered. */
void ordering_meter_stop(struct ordering_meter *meter, bool is_answered);
/* Moves the client's sums to the worker's table. */
void ordering_meter_flush(struct connection *connection);

#endif
