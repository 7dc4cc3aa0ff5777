/* Collecting: keeps the replies of forwarded long reads and searches under the entry node's work
 * budget (node/worker/connection/work_budget.h). When memory is short, it also covers other reads.
 *
 * The size of such a reply is unknown until it arrives. If it does not fit, the entry node discards
 * it, and sends the request again once it has reserved memory. Pausing the tunnel instead would
 * fill the shard's budget with unsent replies, and two entry nodes could then wait for each other.
 *
 * A request is discarded only if nothing is lost with its tunnels: no write, no
 * watched key, and no tracked key. Other requests exceed the budget.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_COLLECTING_H
#define TARN_FORWARDING_COLLECTING_H

#include "node/worker/state/connection.h"

/* Accounts for a reply that has arrived in part. If that discards the request, the inlets that have
 * a flight are freed. */
void collecting_review(struct connection *connection);
/* Accounts for the memory that a search keeps between its rounds: remote_client.operation_bytes. */
void collecting_note(struct connection *connection);
/* Reserves memory for a departing search, or a request that has been discarded. Returns true if
 * the request is parked for that, or has been answered with SEARCH_TIMEOUT. */
[[nodiscard]] bool collecting_hold(struct connection *connection);
/* Gives up the turn, before a wait that may last as long as an outage. */
void collecting_yield(struct connection *connection);
/* The same while no reply is arriving, because a shard may be building its index.
 * Called about once a second. */
void collecting_sweep(struct connection *connection);
/* Ends the share of a request that has one. Its reply counts until it has been sent. */
void collecting_end(struct connection *connection);

#endif
