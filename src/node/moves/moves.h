/* Moves: this node's part in the moves of slots (core/cluster/map/map_moves.h). The steps of
 * core/moves/ decide, and the files of this folder carry out what they decide, on the replicator's
 * thread.
 *
 *   source                                              target
 *   cut images -> batch_feed -> link ---------------> batch_intake -> workers -> log -> replicas
 *   log -> batch_log ---^       (move_dial)
 *
 *   moves.c       the sides that run here, their view of the node, and their holds
 *   outgoing.c    a side that gives slots away; incoming.c: a side that takes slots in
 *
 * Lifecycle: moves_new() before the workers run. moves_end() on the replicator's thread while they
 * still run. moves_free() when no other thread calls any more.
 */
#ifndef TARN_REPLICATOR_MOVES_H
#define TARN_REPLICATOR_MOVES_H

#include "core/cluster/map/map_change.h"
#include "node/replication/replicator.h"
#include "node/worker/state/connection.h"

/* The word of REPLCONF with which a source begins a link: REPLCONF tarn-move MOVE-ID NONCE. The
 * target answers with its own nonce. */
#define MOVE_LINK_WORD "tarn-move"

struct moves;

/* The cluster's map and settings, as the moves get them. */
struct moves_cluster {
    struct map *map;
    unsigned char node[MAP_ID_BYTES];
    uint64_t node_timeout_ms;
    bool wants_tls; /* tls-cluster */
    /* Proposes a change to the group. Called on the replicator's thread; must not wait. */
    void (*propose)(void *context, const struct map_change *change);
    void *context;
};

struct moves *moves_new(struct replicator *replicator);
void moves_end(struct moves *moves);
void moves_free(struct moves *moves);

/* The workers see this map from now on. Borrows the map. Any thread. */
void moves_show(struct moves *moves, const struct moves_cluster *cluster);
/* Returns what connection_detach() needs to make a connection the link of this move. By workers. */
struct detachment *moves_offer(struct moves *moves, const unsigned char id[MAP_ID_BYTES],
                               uint64_t seed);
/* For tests: each source stands still once it has reached this stage: "copying", "catching-up",
 * "ending" or "committing". "off" lets them go on. False: the word is none of these. Any thread. */
bool moves_pause_at(struct moves *moves, struct span stage);

/* ---- on the replicator's thread ---- */

/* True: there is more to do at once. */
bool moves_step(struct moves *moves);
/* Whether a step is due every REPLICATOR_PERIOD_MS. */
bool moves_want_time(const struct moves *moves);
/* Whether the node with this ID is in the topology that moves_show() has passed on. */
bool moves_has_node(struct moves *moves, const unsigned char id[MAP_ID_BYTES]);
/* As replicator_set_log(). */
void moves_set_log(struct moves *moves, const struct served_log *log);
/* From where on the moves need the log, or RETENTION_NOBODY. */
uint64_t moves_need_log(const struct moves *moves);

#endif
