/* Pipelined reads: runs a read stretch (core/transactions/read_stretch.h) on the entry node of a
 * client with strict order. optimistic_reads.h describes the messages and the shards' side.
 *
 * A stretch never retries and reports no errors of its own. After any failure, the client gets the
 * replies that are valid, and the next command is forwarded in the ordinary way.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_PIPELINED_READS_H
#define TARN_TRANSACTIONS_PIPELINED_READS_H

#include "node/worker/state/connection.h"

/* Begins a stretch with the connection's next request, or returns false. In both cases, requests
 * and their arguments may move: node/forwarding/window.h. */
bool pipelined_reads_begin(struct connection *connection);

#endif
