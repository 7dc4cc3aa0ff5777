/* Progress: wakes the workers that wait for the WAL or for replicas, and the thread that sends the
 * WAL to replicas.
 *
 * A worker asks for a wake-up before it tests its condition. Progress between the test and the
 * worker's sleep is therefore never missed. A request lasts until the next wake-up. Ticks without
 * progress skip the replies and commands that wait. While the WAL grows, each tick tests them all.
 *
 * Thread: any.
 */
#ifndef TARN_WORKER_PROGRESS_H
#define TARN_WORKER_PROGRESS_H

#include "node/worker/state/node.h"
#include "node/worker/state/worker.h"

/* Asks for a wake-up when the WAL advances. */
static inline void progress_await_log(struct worker *worker) {
    atomic_store(&worker->progress.awaits_log, true);
}

/* Asks for a wake-up when a replica reports. */
static inline void progress_await_quorum(struct worker *worker) {
    atomic_store(&worker->progress.awaits_quorum, true);
}

/* Withdraws the request of progress_await_log(). Other waits of the worker then renew theirs. */
static inline void progress_ignore_log(struct worker *worker) {
    atomic_store(&worker->progress.awaits_log, false);
    worker->progress.is_new = true;
}

/* Makes the next tick test all waits, after a change that no report announces. Does not wake the
 * worker. */
static inline void progress_note_change(struct worker *worker) {
    atomic_store(&worker->progress.has_advanced, true);
}

/* Sets worker.progress.is_new, which tells whether this tick must test the replies and commands
 * that wait. On the worker's thread. */
void progress_begin_tick(struct worker *worker);

/* Wakes the thread that sends the WAL to replicas, if it is waiting. Call it after an append, or
 * when there is a question for the replicas. */
void progress_tell_reader(struct node *node);

/* Announces that a client may wait for the reports of replicas, until progress_await_end().
 * Meanwhile the replication links read each report at once. */
void progress_await_begin(struct node *node);

void progress_await_end(struct node *node);

/* The log made progress: wakes the workers that wait for it. Any thread. */
void progress_of_log(void *node);

/* A replica has reported, or the read leases have changed: wakes the workers that wait for that. */
void progress_of_quorum(void *node);

#endif
