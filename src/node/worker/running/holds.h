/* Holds: one row for each cause in parking.h, and the step of a tick that decides which parked
 * requests are retried. A cause ends in one of two ways:
 *
 *  - An event: the code that ends the cause calls parking_wake().
 *  - A condition, such as a time that has come. The row names a function, which each tick calls
 *    once for all requests in the queue.
 *
 * All parked requests are retried after a stop or a change of the node's state, because they may
 * be refused or redirected now. They are also retried once a second, which turns a missing wake-up
 * into a delay.
 *
 * In a test build, TARN_TEST_WAKE_UPS=yes retries the requests that wait only for an event in every
 * tick. If one of them runs without a wake-up, that wake-up may still be on its way from another
 * thread. The process aborts if it does not arrive within two seconds, or before the worker is
 * freed. Conditions are not checked, because one can hold briefly between two of its tests.
 *
 * Thread: the worker's.
 */
#ifndef TARN_WORKER_HOLDS_H
#define TARN_WORKER_HOLDS_H

#include "core/execute/wait_causes.h"
#include "node/worker/state/parking.h"

/* Returns the cause under which the statistics count the wait. */
enum wait_cause holds_wait_cause(enum hold hold);

/* Makes the parked requests runnable that may go on. Called at the start of a tick in which
 * parking.occupied is not empty, after the tick has read the node's state. */
void holds_step(struct worker *worker);

/* For test builds: a request has run that was at `place` before. */
void holds_check_run(struct worker *worker, struct parking_place place);
/* For test builds: no thread can wake the worker any more. */
void holds_check_end(const struct worker *worker);

#endif
