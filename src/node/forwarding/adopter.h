/* Adopter: keeps the definitions of search indexes equal on all shards, without any client. Worker
 * 0 runs the steps of core/forwarding/adoption.h, and sends the words of catalog_words.h.
 *
 * Like the resolver, the adopter has a connection without a socket, and reaches its own node
 * through a tunnel. A node creates it when it first has or hears of a definition. Replicas get the
 * definitions from their primary's WAL.
 *
 * Thread: worker 0, except as noted.
 */
#ifndef TARN_FORWARDING_ADOPTER_H
#define TARN_FORWARDING_ADOPTER_H

#include "node/forwarding/forwarding.h"

/* Passes on a digest that is said to be the deciding shard's. Any worker. */
void adopter_tell(const struct node *node, int64_t digest);
/* Runs in each housekeeping period, in a cluster. */
void adopter_cron(struct worker *worker);
/* Runs in each tick when flights leave, if forwarding.adopter is set. */
void adopter_step(struct forwarding *forwarding);
/* Call this for each connection that is freed, because it may be the adopter's. */
void adopter_forget(const struct connection *connection);
/* Frees the adopter, if there is one. Its connection has been freed before. */
void adopter_free(struct forwarding *forwarding);

#endif
