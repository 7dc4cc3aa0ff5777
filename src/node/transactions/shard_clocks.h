/* The time at which the coordinator runs a command in its scratch keyspace.
 *
 * Only a key's primary decides that the key has expired. So each shard reports its clock with the
 * first value that it sends, and TTLs and stream IDs do not depend on the coordinator's clock.
 *
 *   keys of the command   time
 *   on one shard          that shard's clock
 *   on several shards     the slowest of their clocks, by which no fetched key has expired
 *   MSETEX                each key expires by its own shard's clock. The new TTL counts from the
 *                         fastest clock, so that it ends early on no shard
 *
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_SHARD_CLOCKS_H
#define TARN_TRANSACTIONS_SHARD_CLOCKS_H

#include "node/transactions/carrying_parts.h"

/* Adds a request for the clock of the key's shard to a look, unless that has been requested. */
void shard_clocks_ask(struct carrying *carrying, struct scratch_key key);
/* Takes the answer to that request, if one is due. Call it in the order of shard_clocks_ask(). */
void shard_clocks_take(struct carrying *carrying, struct scratch_key key);
/* Sets the time of the scratch for the plan's command with this index. */
void shard_clocks_apply(const struct carrying *carrying, struct scratch *scratch, uint32_t command);

#endif
