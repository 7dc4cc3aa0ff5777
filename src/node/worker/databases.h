/* Databases: which databases the commands of a cluster's clients use, and what the workers tell the
 * cluster's thread about whole databases (core/cluster/map/map_databases.h).
 *
 *   workers --struct anchor--> cluster's thread --a change of the map--> workers
 *
 * A key must never come into a whole database of a shard that is giving SLOT_ANCHOR away.
 *
 *  1. While the anchor stays, a write runs at once. The map learns of the keys a moment later.
 *  2. While a move is to take the anchor, a write waits, and asks for the map to be anchored. That
 *     change ends the move. If the move commits first, the write goes to the new owner.
 *  3. A source never sends the anchor while it has keys of whole databases (node/moves/outgoing.c).
 *     So a write that ran just before the move began is safe, too.
 *
 * Thread: a worker's.
 */
#ifndef TARN_WORKER_DATABASES_H
#define TARN_WORKER_DATABASES_H

#include "core/execute/queued_command.h"

#include <stdatomic.h>

struct cluster;
struct connection;
struct worker;

/* Workers write these fields, and the cluster's thread reads them. */
struct anchor {
    atomic_uint wanted_databases;        /* a write waits for an anchored map with so many; or 0 */
    atomic_uint_least64_t filled_stores; /* bits: stores with keys of whole databases */
};

/* Returns the database that the connection is in behind the command. A SELECT that is going to be
 * refused changes nothing. */
uint32_t databases_behind(const struct connection *connection, const struct queued_command *command,
                          uint32_t database);
/* Returns the database for the next command that joins the connection's open MULTI. */
uint32_t databases_of_queue(const struct connection *connection);

/* Finds the databases in the arguments of SELECT, MOVE, COPY or SWAPDB, and returns how many there
 * are. Returns 0 if the command is going to refuse one of them. */
uint32_t databases_named(const struct connection *connection, const struct queued_command *command,
                         uint32_t databases[2]);
/* Returns the highest of these databases, or 0. */
uint32_t databases_highest_named(const struct connection *connection,
                                 const struct queued_command *command);

enum databases_filling {
    DATABASES_MAY_FILL,
    DATABASES_MUST_WAIT,  /* the cluster's thread has been asked for the change of the map */
    DATABASES_ARE_BARRED, /* CLUSTER SETSLOT has marked the anchor */
};

/* Whether the anchor's primary may add keys to this whole database now. */
enum databases_filling databases_ask_to_fill(struct cluster *cluster, uint32_t database);
/* Returns the number below which all whole databases may be filled. */
uint32_t databases_open_count(const struct cluster *cluster);

/* Notes whether the worker's store has keys of whole databases. Each period, in a cluster. */
void databases_look(struct worker *worker);

#endif
