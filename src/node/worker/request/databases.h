/* Databases: which databases the commands of a cluster's clients use, and what the workers tell the
 * cluster's thread about whole databases (core/cluster/map/map_databases.h).
 *
 *   workers --struct anchor--> cluster's thread --a change of the map--> workers
 *
 * An atomic move of SLOT_ANCHOR carries the whole databases. A move key by key does not, so:
 *
 *  1. The anchor's primary refuses CLUSTER SETSLOT and DELSLOTS while it has such keys. Other nodes
 *     go by the map, which learns of the keys a moment after the first write.
 *  2. While CLUSTER SETSLOT has marked the anchor, unsharded databases take no new keys, except
 *     from a cross-shard transaction that has locked the anchor.
 *
 * Thread: a worker's.
 */
#ifndef TARN_WORKER_DATABASES_H
#define TARN_WORKER_DATABASES_H

#include "core/execute/request_walk.h"
#include "node/worker/state/cluster_parts.h"

#include <stdatomic.h>

struct cluster;
struct connection;
struct request;
struct worker;

/* Returns a walk over the commands that the request runs: its own, or the queue if it is EXEC. */
struct request_walk databases_walk(const struct connection *connection,
                                   const struct request *request);
/* Returns a walk over the connection's queue, which may be absent. */
struct request_walk databases_walk_queue(const struct connection *connection);

/* Returns the database that the connection is in behind the command. A SELECT that is going to be
 * refused changes nothing. */
uint32_t databases_behind(const struct connection *connection, const struct queued_command *command,
                          uint32_t database);
/* Returns the database for the next command that joins the connection's open MULTI. */
uint32_t databases_of_queue(const struct connection *connection);

/* database_view_named() for this connection. */
uint32_t databases_named(const struct connection *connection, const struct queued_command *command,
                         uint32_t databases[2]);
/* Returns the highest of these databases, or 0. */
uint32_t databases_highest_named(const struct connection *connection,
                                 const struct queued_command *command);

/* Whether a node of the cluster lacks this database. Then the error, which names the node, is
 * appended. */
bool databases_is_lacking(const struct cluster *cluster, uint32_t database, struct buffer *error);

/* Notes whether the worker's store has keys of whole databases. Each period, in a cluster. The
 * store must be usable. */
void databases_look(struct worker *worker);
/* For the cluster's thread: finds the argument of member_databases_tell(). False: a worker has not
 * looked at its store yet. */
bool databases_read_filled(const struct anchor *anchor, uint32_t store_count, uint32_t *filled);

#endif
