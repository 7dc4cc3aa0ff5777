/* Move target: the side of a move that takes slots in (move.h). It outlives its links, because
 * "ready" binds it until the map shows the outcome.
 *
 *   UNLINKED -> GREETING -> FREE -> TAKING -> ENDING -> READY
 *                            ^        ^         |        | |
 *                            |        +----- "resume" ---+ |
 *                            +--- the map shows the commit +
 *
 *   UNLINKED  has no link, or has refused it
 *   GREETING  waits for the hello, and until its own map and role fit that
 *   FREE      waits for a batch
 *   TAKING    passes payloads on, and tells how far they are applied and kept
 *   ENDING    holds all requests, and waits until the shard keeps everything
 *   READY     holds all requests, and waits for the outcome. Without the source it proposes a retry
 *
 * Another fence ends every stage. A lost link or a failure ends every stage but READY.
 *
 * Lifecycle: move_target_new() when a link names a move that has no target here yet. The map need
 * not have the move. Then move_target_step() after each event (bytes, the link, a map, progress of
 * the data) and every MOVE_TICK_MS, until it returns false. Then move_target_free().
 */
#ifndef TARN_MOVE_MOVE_TARGET_H
#define TARN_MOVE_MOVE_TARGET_H

#include "core/moves/move.h"

/* Why an attempt fails whose batch began without snapshots. */
#define MOVE_NEEDS_SNAPSHOT "A node of the target's shard now needs a snapshot of the batch"

struct move_target;

/* The state of a batch's data at the target. */
struct move_target_progress {
    uint64_t applied_bytes; /* of the payloads since begin() */
    /* All payloads before the last keep() are applied, as durable as this node can make them, and
     * at every replica that could succeed this node (quorum_kept(), core/replication/quorum.h). */
    bool is_kept;
    uint64_t kept_position; /* with is_kept: the WAL offset after those payloads */
    bool awaits_snapshot;   /* the shard relies on snapshots, and has not saved the batch yet */
    bool has_digest;
    uint64_t digest;
    struct move_failure failure;
};

/* Takes the stream of move_source_data. All functions get the outlet's context. */
struct move_target_data {
    void (*begin)(void *context, const struct slot_set *batch);
    /* The bytes are valid during the call. They may be applied later, in their order. */
    void (*take)(void *context, struct span payload);
    /* Asks for is_kept, which is false from now until it holds for the payloads so far. */
    void (*keep)(void *context);
    /* Fills the zeroed struct. Only between begin() and end(). */
    void (*progress)(void *context, struct move_target_progress *progress);
    /* Ends the stream, once for each begin(). Payloads that still wait must be dropped, or be
     * applied before those of any later stream. */
    void (*end)(void *context);
};

struct move_target_plan {
    unsigned char id[MAP_ID_BYTES]; /* of the move */
    struct move_outlet outlet;
    struct move_target_data data;
};

struct move_target *move_target_new(const struct move_target_plan *plan);
/* Calls nothing. Before the step has returned false, only for the end of the process. */
void move_target_free(struct move_target *target);

/* These three only note the event for the next step. A new link replaces the one before, which the
 * caller closes. The seed is that of the link's checksums. */
void move_target_link_up(struct move_target *target, uint64_t seed);
void move_target_link_down(struct move_target *target);
void move_target_receive(struct move_target *target, struct span bytes);

/* Decides what is due, and appends to `out` what is to be sent on the link. Returns false when
 * nothing is left to do: then nothing is held, the stream has ended and the link is closed. */
bool move_target_step(struct move_target *target, const struct move_view *view, struct buffer *out);

enum move_target_stage {
    MOVE_TARGET_UNLINKED,
    MOVE_TARGET_GREETING,
    MOVE_TARGET_FREE,
    MOVE_TARGET_TAKING,
    MOVE_TARGET_ENDING,
    MOVE_TARGET_READY,
};
enum move_target_stage move_target_stage(const struct move_target *target);

#endif
