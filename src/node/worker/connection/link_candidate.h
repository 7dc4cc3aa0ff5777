/* Link candidate: a connection to `port` or `tls-port` that was accepted although the node is at
 * maxclients, because it may come from another node. Only its first bytes can tell.
 *
 * A candidate becomes a link for replication, forwarding or slot migration, or carries another
 * node's MIGRATE. Otherwise it gets the error for maxclients, and is closed.
 *
 * An administration tool asks for a reserved connection by sending RESERVED_MARK in the same write
 * as its first command. Once authenticated, it may run any command, and has no deadline. Reserved
 * connections take at most half of the budget, so they cannot keep links out.
 *
 * Invariants for all other candidates
 *  1. A candidate runs nothing until its input looks like a node's greeting. So an ordinary client
 *     gets the error in reply to its first command.
 *  2. A candidate runs only AUTH, PING and REPLCONF, and in a cluster SELECT and RESTORE-ASKING.
 *     The usual authentication applies.
 *  3. A candidate has a deadline, which is shorter while the budget is crowded. When the budget is
 *     used up, connections wait in the listen queue. So clients can delay a link, but cannot keep
 *     it out. A MIGRATE connection has a deadline only while the budget is crowded.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_WORKER_LINK_CANDIDATE_H
#define TARN_WORKER_LINK_CANDIDATE_H

#include "node/worker/state/node.h"
#include "node/worker/state/worker.h"

#define MAXCLIENTS_ERROR "-ERR max number of clients reached\r\n"
/* An empty request, which Redis and every version of Tarn ignore. */
#define RESERVED_MARK "*-1\r\n"
#define RESERVED_CLIENTS_MAX 32

/* Whether more than half of the budget for candidates is in use. */
static inline bool link_candidates_are_crowded(const struct node *node, uint64_t budget) {
    return atomic_load(&node->counters.link_candidates) > budget / 2;
}

/* Returns the extra time that a high cluster-node-timeout gives to candidates, unless crowded. */
uint64_t link_candidates_extra_ms(const struct node *node);

/* Makes a new connection a candidate. The caller has counted it in `link_candidates`. */
void link_candidate_begin(struct connection *connection, uint64_t budget);
/* Checks the requests that have just been parsed. Returns false if the connection was refused. */
bool link_candidate_screen(struct connection *connection);
/* Returns the candidate's place to the budget. Call this when the connection is freed. */
void link_candidate_free(struct connection *connection);

#endif
