/* Transit memory: large requests and replies that pass through this node on their way to or from
 * another one. They are not this node's data, so they must not cause evictions or OOM errors.
 * The same holds for messages that wait for the cluster bus or for another worker, for replies on
 * a node with value compression, and for the memory of long commands (work_budget.h).
 *
 * maxmemory applies to what the allocator reports, and a value in transit is copied several times.
 * The copies are not tracked one by one. Each connection declares an upper bound, and the counted
 * memory does not rise for growth that these bounds can explain. A bound never lowers the counted
 * memory, so a generous bound makes no room for additional keys.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_TRANSIT_H
#define TARN_WORKER_TRANSIT_H

#include "node/worker/state/worker.h"

/* Smaller buffers count like those of any client. */
#define TRANSIT_BYTES_MIN ((size_t)64 * 1024)
/* A bound is this multiple of the declared bytes. A reply is collected, kept for merging and copied
 * to the output, in buffers with spare capacity. */
#define TRANSIT_COPIES_MAX 4

/* Raises the bound of a tunnel, or of a client of the standalone port, to cover its buffers and
 * `more_bytes` that it is about to allocate. Ignores other connections. */
void transit_declare(struct connection *connection, size_t more_bytes);
/* The same for any connection. */
void transit_declare_any(struct connection *connection, size_t more_bytes);
/* Declares the input buffer of any connection, at its present size. Its other buffers still
 * count. */
void transit_declare_input(struct connection *connection);
/* Whether the large replies of all clients are transit memory, because of value compression. */
bool transit_covers_clients(const struct node *node);
/* Whether the connection's large replies are transit memory. */
bool transit_covers_replies(const struct connection *connection);
/* Lowers the bound to what the connection still holds. Called about once a second. */
void transit_review(struct connection *connection);
/* Withdraws the bound of a connection whose buffers have been freed. */
void transit_forget(struct connection *connection);

/* Declares bytes that belong to no connection, before they are allocated, and withdraws them after
 * they are freed or published as part of a heap. Any thread. */
void transit_add(struct node *node, size_t bytes);
void transit_remove(struct node *node, size_t bytes);

/* Estimates the size of the data in transit, without its copies. Any thread. */
uint64_t transit_declared_bytes(const struct node *node);
/* Returns the sum of all bounds, or UINT64_MAX while a worker has undeclared memory. Any thread. */
uint64_t transit_bound(const struct node *node);

#endif
