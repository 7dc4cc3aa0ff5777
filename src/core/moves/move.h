/* The protocol between the two sides of a move (core/cluster/map/map_moves.h). The source's primary
 * (move_source.h) dials the target's primary (move_target.h), and sends the slots in batches.
 *
 *   source                                       target
 *   hello: the move and its fence          ->
 *                                          <-    free: its map has the same fence
 *   batch; payloads of images and effects  ->    applies them
 *                                          <-    ack, digest
 *   mark                                   ->
 *                                          <-    ack: the shard keeps all before the mark
 *   holds writes; last payloads; end       ->    holds all requests
 *                                          <-    ready: the shard keeps everything
 *   holds all requests; proposes the commit
 *   the map shows the outcome: releases          the map shows the outcome: releases
 *                                          <-    free, for the next batch
 *
 * Invariants
 *  1. The source proposes a commit only after "ready", and only while it holds all requests for the
 *     batch. It releases them only when its map shows the commit or another fence.
 *  2. From "ready" on, the target holds all requests for the batch and leaves its data alone. This
 *     lasts until its map shows the commit or another fence, or the source says "resume".
 *  3. The target takes a batch only if its own map has these slots left in the move.
 *  4. With a standby site, the target empties no slot before its complete nodes know of the move,
 *     and is not "ready" before they have synced the batch. So a promotion loses no whole slot.
 *  5. A target that relies on snapshots sends its digest only after its shard has saved the batch.
 *     The source neither slows nor holds writes before it has that digest.
 *
 * Both sides are pure steps. They never block, and have one owner and one thread. A callback must
 * not call the step that called it.
 */
#ifndef TARN_MOVE_MOVE_H
#define TARN_MOVE_MOVE_H

#include "core/cluster/map/map_change.h"
#include "core/cluster/map/map_sites.h"
#include "core/replication/standby_progress.h"

/* The longest pause between two steps of a side. */
#define MOVE_TICK_MS 50
/* A side sends something at least so often. */
#define MOVE_BEAT_MS 200
#define MOVE_PATIENCE_MS_MIN 5000

/* The node's state, as a side gets it for one step. */
struct move_view {
    const struct map *map;           /* the one that the workers see, or an earlier one */
    const unsigned char *node;       /* this node's id */
    uint64_t epoch;                  /* in which the workers act as a primary; 0: they do not */
    bool is_known;                   /* member_role.is_known: clients can be sent to this node */
    uint64_t now_us;                 /* a steady clock */
    uint64_t wall_ms;                /* since 1970 */
    uint64_t node_timeout_ms;        /* cluster-node-timeout, or 0 */
    struct standby_progress standby; /* read only if the map has a standby site */
    /* The size of the data that this shard must save for each batch that it receives. 0 if it does
     * not rely on snapshots. */
    uint64_t snapshot_bytes;
};

/* The levels of holding back requests for a batch's slots. Each level includes those before it. */
enum move_hold {
    MOVE_HOLD_NONE,
    MOVE_HOLD_SLOW,   /* writes are delayed by a bounded time */
    MOVE_HOLD_WRITES, /* writes wait */
    MOVE_HOLD_ALL,    /* all requests wait, also on a node that is not the owner */
};

/* The callbacks by which either side acts on its node. */
struct move_outlet {
    void *context;
    /* Replaces this step's hold. The new one is in force when the call returns. Two steps may hold
     * one slot for a moment, so the node applies the strongest hold of all its steps. */
    void (*hold)(void *context, const struct slot_set *slots, enum move_hold hold);
    /* Proposes the change to the cluster. The side reads the outcome from a later map. */
    void (*propose)(void *context, const struct map_change *change);
    /* Closes the link or stops dialling, and drops unsent bytes. The step expects no link_down. */
    void (*hang_up)(void *context);
};

/* Why the data of a batch cannot go on. */
struct move_failure {
    const char *error; /* a sentence without a full stop; NULL: nothing has failed */
    bool is_final;     /* a retry cannot help, so the move fails */
};

/* A commit counts only while the map has the fence under which its slots were copied. */
struct move_fence {
    uint64_t attempt;
    uint64_t source_epoch;
    uint64_t target_epoch;
};

/* Returns the move if the map has it and it runs, else NULL. */
const struct map_move *move_find_running(const struct map *map,
                                         const unsigned char id[MAP_ID_BYTES]);
/* The move must be running. */
struct move_fence move_fence_of(const struct map *map, const struct map_move *move);
bool move_fence_equal(const struct move_fence *one, const struct move_fence *other);
/* Whether all of these slots are still to be moved. */
bool move_has_left(const struct map_move *move, const struct slot_set *slots);

/* How long a side waits for a silent peer, and for the outcome of a proposal. */
uint64_t move_patience_us(const struct move_view *view);

/* Returns a change of this move under this fence. The caller adds what the kind needs. */
struct map_change move_change(enum map_change_kind kind, const unsigned char id[MAP_ID_BYTES],
                              const struct move_fence *fence, const struct move_view *view);

#endif
