/* Parsing: turns a connection's input into a list of requests. A connection borrows the list from
 * its home worker while it has requests.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_PARSING_H
#define TARN_WORKER_PARSING_H

#include "node/worker/state/connection.h"

/* Returns an empty list from the worker's spares. connection_requests_done() gives it back. */
struct request_list *worker_borrow_list(struct worker *worker);

/* Fills the request list from the input. True if there is a request to run. */
bool connection_parse(struct connection *connection);

/* Appends up to REQUESTS_MAX requests to a list whose requests have not all run. Reads the socket
 * if necessary, while the input is below `input_bytes_max`. `*total_bytes` includes the size of the
 * new requests until the list is cleared. Requests and arguments may move. Call this on the
 * connection's home worker, while none of its requests is running. */
void connection_extend_requests(struct connection *connection, size_t input_bytes_max,
                                size_t *total_bytes);

/* All requests have run: gives back the list, and the input if it is empty. */
void connection_requests_done(struct connection *connection);

/* Gives back the unused room of the input, while parsed requests wait for long. At home. */
void connection_shrink_input(struct connection *connection);

void request_list_free(struct request_list *list);

#endif
