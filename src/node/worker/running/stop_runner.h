/* Stop runner: halts the other workers, and runs the calls and visits that wait for a stop.
 * state/stop.h has the rules, and queues that work.
 *
 * Thread: any worker.
 */
#ifndef TARN_WORKER_STOP_RUNNER_H
#define TARN_WORKER_STOP_RUNNER_H

#include "node/worker/state/worker.h"

/* To be called by each worker when it holds nothing that is not appended. Runs the waiting calls as
 * executor, or stands still while another does. Returns false if no stop was wanted. */
bool stop_serve(struct worker *worker);

/* Makes all other workers stand still in the middle of a request, and waits for that. Only for who
 * has the write token (write_token.h): two workers at once would wait for each other. */
void stop_take_over(struct worker *worker);

/* Behind that request: serves those who wait for keys that it changed, appends, and lets the others
 * go on. */
void stop_give_back(struct worker *worker);

#endif
