/* Slot admission: finds the slots that a request names, and decides whether this node serves it.
 * core/cluster/map/redirect.h makes the decision.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_SLOT_ADMISSION_H
#define TARN_WORKER_SLOT_ADMISSION_H

#include "node/worker/state/cluster.h"

struct script_admission;

/* Calls `visit` with the slot of each key and shard channel of the command. */
void cluster_each_slot(const struct queued_command *command,
                       void (*visit)(void *context, uint16_t slot), void *context);

/* Calls `visit` with each slot whose owner the command needs, if the connection runs it in that
 * database: cluster_owning_slot(). It follows MOVE, COPY and SWAPDB to their other database. A
 * script in an unsharded database needs SLOT_ANCHOR, also without keys. */
void cluster_each_owning_slot(const struct connection *connection, uint32_t database,
                              const struct queued_command *command,
                              void (*visit)(void *context, uint16_t slot), void *context);

/* For a client that sees one server, and names keys of several shards. */
#define CLUSTER_CROSSES_SHARDS                                                                     \
    "CROSSSLOT Keys in request belong to different shards. Give them a common hash tag, or use "   \
    "an unsharded database"

enum cluster_admission {
    CLUSTER_SERVED,           /* here, or it has no keys */
    CLUSTER_REFUSED,          /* the error is appended */
    CLUSTER_REFUSED_FOR_KEYS, /* the same, and the error tells which keys are here */
    CLUSTER_HELD, /* ask again: replicas with a read lease do not know yet that its slot moves */
};

/* The request of a connection, whose arguments fit. If the answer depends on a store that the
 * worker has not locked, it is SERVED, and is asked for again later. On the connection's worker. */
enum cluster_admission cluster_admit(struct worker *worker, const struct connection *connection,
                                     const struct request *request, struct buffer *error);

/* The store (a bit) that MULTI needs to queue the request, or 0. While the slot is on its way, its
 * keys decide whether the client is to go elsewhere. */
uint64_t cluster_stores_to_queue(const struct worker *worker, const struct connection *connection,
                                 const struct request *request);

/* If it may cross slots, EXEC need not name the slot of a watched key. Returns true if
 * another node may have changed the key since: its slot has left this shard, or the key is missing
 * here while its slot is migrating. The worker has locked the key's store. */
bool cluster_lost_watched_key(const struct worker *worker, const struct connection *connection,
                              const struct watched_key *watched);

/* Returns the error if the request is a script, or an EXEC with one, that may not begin by the
 * rules of core/execute/script_reach.h. Otherwise returns nullptr. */
[[nodiscard]] const char *cluster_refuses_scripts_of(struct worker *worker,
                                                     const struct connection *connection,
                                                     const struct request *request);

/* On a replica: true if another node serves writes to the slot. Then the error is appended. */
bool cluster_moves_script(const struct connection *connection, uint16_t slot, struct buffer *error);

/* Why a script may not call the command, with these keys, in a cluster; or NULL. Updates the
 * script's slot and footprint. An error that names the command is written to `text`. */
const char *cluster_refuses_script(struct worker *worker, const struct connection *connection,
                                   const struct queued_command *command,
                                   const struct script_admission *script, struct buffer *text);

/* For a blocked command whose key has gone. If the slot is being moved to another node, appends the
 * ASK error that sends the client there, and answers true. */
bool cluster_sends_after_key(const struct cluster *cluster, bool is_tls, uint16_t slot,
                             struct buffer *error);

/* Whether the connection's blocked command would be refused if it were a new request. If so, writes
 * the error to the empty buffer. */
bool cluster_refuses_blocked(const struct connection *connection, struct buffer *error);

#endif
