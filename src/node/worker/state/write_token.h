/* Write token: its holder may make all other workers stand still in the middle of a request
 * (stop_take_over()). One worker of the node has it at a time: for a script that has written, or
 * for an EXEC with scripts.
 *
 * Thread: any worker.
 */
#ifndef TARN_WORKER_WRITE_TOKEN_H
#define TARN_WORKER_WRITE_TOKEN_H

#include <stdatomic.h>
#include <stdint.h>

struct worker;

struct write_token {
    atomic_uint_least64_t holder;  /* bit of the worker that has it, or 0 */
    atomic_uint_least64_t waiting; /* bits of the workers that are woken when it is free */
};

/* True: it was free, and is the worker's now. */
bool write_token_try(struct worker *worker);
/* The same, after a short wait. False: the worker is woken when it is free. */
bool write_token_take(struct worker *worker);
/* The worker was refused, and others may have gone before it since. */
bool write_token_is_awaited(const struct worker *worker);
void write_token_give_back(struct worker *worker);

#endif
