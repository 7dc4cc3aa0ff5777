/* Progress: wakes the workers that wait for the WAL or for replicas, and the thread that sends the
 * WAL to replicas.
 *
 * A worker asks for a wake-up before it tests its condition. Progress between the test and the
 * worker's sleep is therefore never missed. A request lasts until the next wake-up.
 *
 * Thread: any.
 */
#ifndef TARN_WORKER_PROGRESS_H
#define TARN_WORKER_PROGRESS_H

#include "node/worker/state/node.h"

/* Something is there for whoever reads the log, or asks replicas. */
void progress_tell_reader(struct node *node);

/* Somebody may wait for what replicas report, until progress_await_end(). Their links listen at
 * once from now on. */
void progress_await_begin(struct node *node);

void progress_await_end(struct node *node);

/* The log made progress: wakes the workers that wait for it. Any thread. */
void progress_of_log(void *node);

/* Quorum or log advanced: wakes the workers that wait for it. Any thread. */
void progress_of_quorum(void *node);

#endif
