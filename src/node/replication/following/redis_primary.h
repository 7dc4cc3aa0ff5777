/* Redis replica: what a node does whose primary is a redis-server: the steps of
 * core/replication/redis_follower.h on the link that primary_link.h has made, and what comes of
 * them for the data.
 *
 * The node changes its data by commands, as a primary does: the log is its own, and other nodes may
 * copy this one. For its clients it is a replica: node_state.follows_redis.
 *
 * The primary's RDB file goes to a file without a name; once it is whole, what the node held goes,
 * and it is loaded. Until then clients see what was there before, from then on LOADING. Commands
 * and pieces of the file are taken under a short stop of all workers, so many at a time.
 *
 * Thread: the replicator's, with the replica's mutex, which is let go while the workers come to
 * stand still: whom to follow may have changed afterwards.
 */
#ifndef TARN_REPLICATOR_REDIS_PRIMARY_H
#define TARN_REPLICATOR_REDIS_PRIMARY_H

#include "core/replication/redis_follower.h"
#include "node/replication/replicator.h"

/* Of the stream or the file, taken under one stop. */
#define REDIS_PRIMARY_READ_BYTES ((size_t)64 * 1024)
#define REDIS_PRIMARY_LOAD_BYTES ((size_t)128 * 1024)

struct redis_primary;

struct redis_primary *redis_primary_new(struct replicator *replicator);
void redis_primary_free(struct redis_primary *redis);

/* A link to a redis-server has come so far that PSYNC is due. False: there is another one to
 * follow. */
bool redis_primary_begin(struct redis_primary *redis);
/* The link has gone, if there was one. */
void redis_primary_end(struct redis_primary *redis);
/* The primary is a node like this one after all: its log will be ours. False: as begin(). */
bool redis_primary_leave(struct redis_primary *redis);

/* Bytes may be taken now; else they wait in the socket. */
bool redis_primary_may_read(const struct redis_primary *redis);
/* False: the link is to be closed; redis_primary_reason() says why, unless there is another
 * primary to follow. */
bool redis_primary_receive(struct redis_primary *redis, struct span bytes);
/* What is to be done beside; likewise. *has_more: again, at once. */
bool redis_primary_step(struct redis_primary *redis, bool *has_more);
/* Appends what is to be sent. */
void redis_primary_fill(struct redis_primary *redis, struct buffer *out);

const char *redis_primary_reason(const struct redis_primary *redis);
/* It sent what this version does not have. */
bool redis_primary_is_refused(const struct redis_primary *redis);
/* The data follows the primary's stream. */
bool redis_primary_is_in_stream(const struct redis_primary *redis);

#endif
