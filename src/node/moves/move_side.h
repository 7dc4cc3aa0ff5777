/* Move side: what the source and the target of a move have in common on this node: a link and a
 * hold. For the files of this folder. Thread: the replicator's.
 */
#ifndef TARN_REPLICATOR_MOVE_SIDE_H
#define TARN_REPLICATOR_MOVE_SIDE_H

#include "base/io/mutex.h"
#include "base/io/stream.h"
#include "node/moves/move_progress.h"
#include "node/moves/moves.h"
#include "node/worker/running/move_work.h"

/* A step reads no more from one link, so that other links get their turn. */
#define MOVE_SIDE_READ_BYTES_MAX ((size_t)1024 * 1024)
#define MOVE_SIDE_INPUT_BYTES ((size_t)128 * 1024)
/* Links that name moves of which the map knows nothing count, too. */
#define MOVE_SIDES_MAX (4 * MAP_MOVES_RUNNING_MAX)

struct moves {
    struct replicator *replicator;
    struct node *node;
    struct moves_cluster cluster; /* its map is NULL until there is one */
    struct move_view view;        /* of this step */
    struct served_log log;
    uint64_t log_changes; /* so far */
    struct list sides;
    uint32_t sides_count;
    struct list stopping; /* work that the workers have not let go of yet */
    int64_t woken_ms;     /* when resting work was last woken */
    bool is_waking;       /* in this step */
    bool has_more;        /* the next step is due at once */
    bool has_ended;
    char *input; /* MOVE_SIDE_INPUT_BYTES, for reads */

    atomic_int paused_stage; /* of moves_pause_at(); MOVE_SOURCE_PAUSING: none */

    struct mutex mutex;         /* of what follows */
    struct moves_cluster shown; /* for the next step; its map is NULL if there is nothing new */
    struct move_progress published[MOVE_SIDES_MAX];
    uint32_t published_count;
    struct move_totals totals;
};

/* The first member of a source's or a target's struct. */
struct move_side {
    struct list link;
    struct moves *moves;
    struct move_progress progress; /* names the move, and the kind of side */
    struct stream stream;
    struct slot_set held;
    enum move_hold hold;
    int64_t hold_began_us;  /* of writes */
    uint64_t held_position; /* the log's end when writes were held, or pins were gone */
};

/* For struct move_outlet. The context is the side. */
void move_side_hold(void *context, const struct slot_set *slots, enum move_hold hold);
void move_side_propose(void *context, const struct map_change *change);

/* Reads what has come, and passes it to `receive`. Returns NULL, or why the link has ended. */
const char *move_side_read(struct move_side *side,
                           void (*receive)(void *context, struct span bytes), void *context);
/* Sends what the socket takes of stream.out. Returns NULL, or why the link has ended. */
const char *move_side_write(struct move_side *side);

/* Whether this node or a connected replica needs a snapshot to make received slots durable. */
bool moves_need_snapshots(const struct moves *moves);
/* Begins work on these slots. The thread is woken for its progress. */
struct move_work *moves_begin_work(struct moves *moves, const struct slot_set *slots);
/* Takes the work over, and frees it once it has stopped. NULL is allowed. */
void moves_end_work(struct moves *moves, struct move_work *work);

/* ---- the two kinds. A step returns false when the side is over ---- */

struct move_side *outgoing_new(struct moves *moves, const unsigned char id[MAP_ID_BYTES]);
bool outgoing_step(struct move_side *side);
/* The log is about to be another one. */
void outgoing_leave_log(struct move_side *side);
uint64_t outgoing_needs_log(const struct move_side *side);
void outgoing_free(struct move_side *side);

struct move_side *incoming_new(const unsigned char id[MAP_ID_BYTES]);
/* Takes the transport as the side's link, in place of the one before. */
void incoming_link(struct move_side *side, struct transport *transport, uint64_t seed);
bool incoming_step(struct move_side *side);
void incoming_free(struct move_side *side);

#endif
