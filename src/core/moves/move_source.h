/* Move source: the side of a move that gives slots away and drives the move (move.h).
 *
 *   PAUSING -> GREETING -> COPYING -> CATCHING_UP -> DRAINING -> ENDING -> COMMITTING
 *      ^          ^                       ^             |          |          |
 *      |          |                       +-- no progress in time -+          |
 *      |          +------------------------ the map shows the commit ---------+
 *      +-- from any stage: the map shows another fence <-- RETRYING <-- trouble before COMMITTING
 *
 *   PAUSING      waits longer after each failure, and until the node acts as the primary
 *   GREETING     dials, and waits until the target and this node's data are free for a batch
 *   COPYING      sends images
 *   CATCHING_UP  sends effects, compares digests, and slows writers if the lag does not shrink
 *   DRAINING     holds writes, waits until transactions over shards have left the batch, and
 *                sends the last effects
 *   ENDING       waits for "ready"
 *   COMMITTING   holds all requests, and waits for the outcome of its commit
 *   RETRYING     has proposed a retry or the move's failure, and holds nothing
 *
 * Lifecycle: move_source_new() for each move that move_source_is_due() names and that has no source
 * yet. Then move_source_step() after each event (bytes, the link, a map, progress of the data, room
 * to send) and every MOVE_TICK_MS, until it returns false. Then move_source_free().
 */
#ifndef TARN_MOVE_MOVE_SOURCE_H
#define TARN_MOVE_MOVE_SOURCE_H

#include "core/moves/move.h"

/* A batch has slots of about so many bytes, or one larger slot. */
#define MOVE_BATCH_BYTES ((uint64_t)16 * 1024 * 1024)
/* If each batch costs the target a snapshot, a batch may have the target's size divided by this.
 * The snapshots then write a small multiple of the migrated data. */
#define MOVE_SNAPSHOT_DIVISOR 4
/* No payload is begun while so many bytes are sent and not applied. */
#define MOVE_WINDOW_BYTES ((uint64_t)4 * 1024 * 1024)
/* Writes are held once the target's shard lacks no more than this. */
#define MOVE_LAG_BYTES ((uint64_t)512 * 1024)
/* A hold without progress is given up after so long. The limit doubles each time. */
#define MOVE_HOLD_MS 250

struct move_source;

/* The state of a batch's data at the source. */
struct move_source_progress {
    bool has_sent_images; /* next() has given all images */
    uint64_t lag_bytes;   /* of the log that next() has not read yet */
    bool is_drained;      /* next() has given every change so far. Read while writes are held */
    /* A transaction over shards may still change the batch, or the shard does not yet keep the end
     * of one. Read while writes are held; is_drained counts only without it. */
    bool awaits_transactions;
    bool has_digest;
    uint64_t digest;
    struct move_failure failure;
};

/* The data of a batch is one stream of payloads, which the target takes whole and in order. The
 * stream empties the slots, and has their images, their effects and the places of digests. All
 * functions get the outlet's context. */
struct move_source_data {
    /* Sets bytes[slot] to the estimated size of each of these slots. */
    void (*weigh)(void *context, const struct slot_set *slots, uint64_t bytes[SLOTS]);
    /* Begins the stream. False: not now; the step asks again. */
    bool (*begin)(void *context, const struct slot_set *batch);
    /* Appends the next payload to the empty buffer. False: there is none for now. */
    bool (*next)(void *context, struct buffer *payload);
    /* Has both sides compute the batch's digest at one place of the stream. Once per batch, after
     * the images. */
    void (*digest)(void *context);
    /* Fills the zeroed struct. Only between begin() and end(). */
    void (*progress)(void *context, struct move_source_progress *progress);
    /* Whether the cutover may begin now, which it then does. Otherwise the step asks again while
     * the batch is ready. May be NULL. */
    bool (*take_turn)(void *context);
    /* Ends the stream. Once for each begin() that returned true. */
    void (*end)(void *context);
};

struct move_source_plan {
    unsigned char id[MAP_ID_BYTES]; /* of the move */
    struct move_outlet outlet;
    struct move_source_data data;
    /* Connects to the node and names the move. Ends with move_source_link_up() or _down(). */
    void (*dial)(void *context, const struct map_node *target);
};

/* Whether the move runs and the map has this node as its source's primary. */
bool move_source_is_due(const struct move_view *view, const struct map_move *move);

struct move_source *move_source_new(const struct move_source_plan *plan);
/* Calls nothing. Before the step has returned false, only for the end of the process. */
void move_source_free(struct move_source *source);

/* These three only note the event for the next step. The seed is that of the link's checksums. */
void move_source_link_up(struct move_source *source, uint64_t seed);
void move_source_link_down(struct move_source *source, const char *cause);
void move_source_receive(struct move_source *source, struct span bytes);
/* As link_down, for a target that refuses the login. The attempt ends at the next step. */
void move_source_link_denied(struct move_source *source, const char *cause);

/* Decides what is due, and appends to `out` what is to be sent on the link. Takes no more payloads
 * once it has appended `room` bytes. Returns false when this node's part is over: then nothing is
 * held, the stream has ended and the link is closed. */
bool move_source_step(struct move_source *source, const struct move_view *view, struct buffer *out,
                      size_t room);

enum move_source_stage {
    MOVE_SOURCE_PAUSING,
    MOVE_SOURCE_GREETING,
    MOVE_SOURCE_COPYING,
    MOVE_SOURCE_CATCHING_UP,
    MOVE_SOURCE_DRAINING,
    MOVE_SOURCE_ENDING,
    MOVE_SOURCE_COMMITTING,
    MOVE_SOURCE_RETRYING,
};

struct move_source_figures {
    enum move_source_stage stage;
    uint64_t sent_bytes;    /* of the batch's payloads */
    uint64_t applied_bytes; /* of these, by the target */
    uint64_t left_bytes;    /* of all slots that are not committed, as weighed last */
    uint64_t hold_us_max;   /* the longest hold of writes that has ended */
    bool target_saves;      /* the target saves a snapshot for each batch */
};
struct move_source_figures move_source_figures(const struct move_source *source);

#endif
