/* Outgoing: the side of a move that gives slots away. It runs the step of
 * core/moves/move_source.h. */
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "node/moves/batch_feed.h"
#include "node/moves/batch_pins.h"
#include "node/moves/move_catalog.h"
#include "node/moves/move_dial.h"
#include "node/moves/move_libraries.h"
#include "node/replication/feeding/replica_links.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/stop.h"

/* The step may add so many bytes to the link's output, once the socket has taken all before. */
#define FILL_BYTES ((size_t)256 * 1024)
/* A move with a rate catches up on at most so much time in which it sent nothing. */
#define RATE_BURST_US ((uint64_t)2 * MOVE_TICK_MS * 1000)

struct outgoing {
    struct move_side side;
    struct move_source *step;
    struct move_dial dial;
    struct batch_feed *feed; /* NULL: between two batches */
    struct batch_pins pins;
    struct transfer_turn turn;  /* lasts while writes are held */
    uint64_t libraries_version; /* that the batch has sent */
    uint64_t catalog_sent;      /* likewise: move_catalog.h */
    uint64_t image_due_us;      /* when the move's rate allows the next image */
    uint64_t weights[SLOTS];    /* bytes of memory, as last weighed */
    bool has_anchor;            /* the batch has SLOT_ANCHOR */
    bool has_whole_keys;        /* at some look since the side began */
    bool lacks_whole_databases; /* the batch has SLOT_ANCHOR, but not these */
    bool is_final;              /* writes are held, and no transaction has the batch any more */
    bool is_paused;             /* by moves_pause_at() */
};

/* ---- what the step asks for ---- */

struct weighing {
    const struct keyspace *keyspace;
    const struct slot_set *slots;
    uint64_t *bytes;
};

/* Under a stop. */
static void weigh_slots(void *context) {
    struct weighing *weighing = context;
    for (uint32_t i = 0; (i = slot_set_next(weighing->slots, i)) < SLOTS; i++) {
        const uint16_t slot = (uint16_t)i;
        weighing->bytes[slot] = keyspace_owned_bytes(weighing->keyspace, slot);
    }
}

static void data_weigh(void *context, const struct slot_set *slots, uint64_t bytes[SLOTS]) {
    struct outgoing *outgoing = context;
    struct node *node = outgoing->side.moves->node;
    struct weighing weighing = {
        .keyspace = node->keyspace, .slots = slots, .bytes = outgoing->weights};
    stop_visit(node, weigh_slots, &weighing);
    memcpy(bytes, outgoing->weights, sizeof(outgoing->weights));
}

/* Whether the cluster has used whole databases. Until then the target may be of an earlier
 * version. */
static bool uses_whole_databases(const struct outgoing *outgoing) {
    const struct map *map = outgoing->side.moves->view.map;
    return outgoing->has_whole_keys || map_uses_unsharded(map);
}

/* Notes whether whole databases have keys. Under a stop. */
static void look_for_whole_keys(void *context) {
    struct outgoing *outgoing = context;
    outgoing->has_whole_keys |= keyspace_whole_keys(outgoing->side.moves->node->keyspace) > 0;
}

static struct turn_keeper *keeper_of(const struct outgoing *outgoing) {
    return outgoing->side.moves->node->cluster->turn_keeper;
}

static bool data_take_turn(void *context) {
    struct outgoing *outgoing = context;
    return turn_keeper_begin(keeper_of(outgoing), &outgoing->turn, true);
}

/* Replaces the hold on the batch. Each hold waits for transactions over shards anew. */
static void hold_batch(void *context, const struct slot_set *slots, enum move_hold hold) {
    struct outgoing *outgoing = context;
    batch_pins_end(&outgoing->pins, &outgoing->side);
    outgoing->is_final = false;
    move_side_hold(&outgoing->side, slots, hold);
    if (hold == MOVE_HOLD_NONE) {
        turn_keeper_end(keeper_of(outgoing), &outgoing->turn);
    }
}

/* Notes when no write can come any more under the hold. The map learns of the first key in a whole
 * database only after a while. So a batch without these databases looks for such keys then. */
static void await_last_write(struct outgoing *outgoing) {
    outgoing->is_final = batch_pins_are_gone(&outgoing->pins, &outgoing->side);
    if (outgoing->is_final && outgoing->lacks_whole_databases) {
        stop_visit(outgoing->side.moves->node, look_for_whole_keys, outgoing);
    }
}

/* Begins a batch once there is a log, and no replica reads its slots under a lease any more. */
static bool data_begin(void *context, const struct slot_set *batch) {
    struct outgoing *outgoing = context;
    struct moves *moves = outgoing->side.moves;
    if (moves->log.log == NULL || !read_leases_know_map(moves->node)) {
        return false;
    }
    uint64_t memory_bytes = 0;
    for (uint32_t slot = 0; (slot = slot_set_next(batch, slot)) < SLOTS; slot++) {
        memory_bytes += outgoing->weights[slot];
    }
    const bool has_anchor = slot_set_has(batch, SLOT_ANCHOR);
    const bool has_whole_databases = has_anchor && uses_whole_databases(outgoing);
    outgoing->feed = batch_feed_new(moves, batch, memory_bytes, has_whole_databases);
    if (move_source_figures(outgoing->step).target_saves) {
        batch_feed_keep_writes_whole(outgoing->feed);
    }
    outgoing->libraries_version = 0;
    outgoing->catalog_sent = MOVE_CATALOG_UNSENT;
    outgoing->has_anchor = has_anchor;
    outgoing->lacks_whole_databases = has_anchor && !has_whole_databases;
    return true;
}

/* Moves the time of the next image by what these bytes take at the move's rate. */
static void count_image(struct outgoing *outgoing, size_t bytes) {
    const struct move_view *view = &outgoing->side.moves->view;
    const struct map_move *move = map_move_find(view->map, outgoing->side.progress.id);
    if (move == NULL || move->rate_max == 0) {
        return;
    }
    if (outgoing->image_due_us + RATE_BURST_US < view->now_us) {
        outgoing->image_due_us = view->now_us - RATE_BURST_US;
    }
    outgoing->image_due_us += (uint64_t)bytes * 1000000 / move->rate_max;
}

/* Whether the batch has yet to send the current definitions of search indexes. */
static bool lacks_catalog(const struct outgoing *outgoing) {
    return outgoing->has_anchor &&
           move_catalog_is_due(outgoing->side.moves->node, outgoing->catalog_sent);
}

static bool data_next(void *context, struct buffer *payload) {
    struct outgoing *outgoing = context;
    struct moves *moves = outgoing->side.moves;
    if (move_libraries_write(moves->node, &outgoing->libraries_version, payload)) {
        return true;
    }
    if (lacks_catalog(outgoing)) {
        move_catalog_write(moves->node, &outgoing->catalog_sent, payload);
        return true;
    }
    if (batch_feed_has_sent_images(outgoing->feed)) {
        return batch_feed_next(outgoing->feed, payload);
    }
    if (moves->view.now_us < outgoing->image_due_us || !batch_feed_next(outgoing->feed, payload)) {
        return false;
    }
    count_image(outgoing, payload->length);
    return true;
}

static void data_digest(void *context) {
    const struct outgoing *outgoing = context;
    batch_feed_digest(outgoing->feed);
}

static void data_progress(void *context, struct move_source_progress *progress) {
    struct outgoing *outgoing = context;
    const struct move_side *side = &outgoing->side;
    /* Without its images the feed has failed, and the log may be gone. */
    if (side->hold == MOVE_HOLD_WRITES && !outgoing->is_final &&
        batch_feed_has_sent_images(outgoing->feed)) {
        await_last_write(outgoing);
        progress->awaits_transactions = !outgoing->is_final;
    }
    if (outgoing->lacks_whole_databases && uses_whole_databases(outgoing)) {
        progress->failure.error =
            "The cluster started using unsharded databases during the slot migration";
        return;
    }
    batch_feed_progress(outgoing->feed,
                        side->hold >= MOVE_HOLD_WRITES ? side->held_position : UINT64_MAX,
                        progress);
    progress->is_drained &= !lacks_catalog(outgoing);
    /* One step may pass several stages, so a pause hides the fact that ends its stage. */
    const int paused_stage = atomic_load(&side->moves->paused_stage);
    progress->has_sent_images &= paused_stage != MOVE_SOURCE_COPYING;
    progress->has_digest &= paused_stage != MOVE_SOURCE_CATCHING_UP;
}

static void data_end(void *context) {
    struct outgoing *outgoing = context;
    batch_feed_free(outgoing->feed);
    outgoing->feed = NULL;
}

static void dial_target(void *context, const struct map_node *target) {
    struct outgoing *outgoing = context;
    move_dial_begin(&outgoing->dial, target);
}

static void hang_up(void *context) {
    struct outgoing *outgoing = context;
    move_dial_give_up(&outgoing->dial);
}

/* ---- the link ---- */

static void receive(void *step, struct span bytes) {
    move_source_receive(step, bytes);
}

/* Tells the step that the link has ended, if there is a cause. */
static void check_link(struct outgoing *outgoing, const char *cause) {
    if (cause != NULL) {
        move_source_link_down(outgoing->step, cause);
        move_dial_give_up(&outgoing->dial);
        outgoing->side.moves->has_more = true;
    }
}

static void read_link(struct outgoing *outgoing) {
    struct move_dial *dial = &outgoing->dial;
    if (!move_dial_is_on(dial)) {
        if (stream_is_open(&outgoing->side.stream)) {
            check_link(outgoing, move_side_read(&outgoing->side, receive, outgoing->step));
        }
    } else if (!move_dial_step(dial)) {
        return;
    } else if (dial->is_denied) {
        move_source_link_denied(outgoing->step, dial->error);
    } else if (dial->error[0] != '\0') {
        move_source_link_down(outgoing->step, dial->error);
    } else {
        move_source_link_up(outgoing->step, dial->seed);
        move_source_receive(outgoing->step, node_greeting_rest(&dial->greeting));
    }
}

/* ---- the side ---- */

static void note_progress(struct outgoing *outgoing) {
    const struct move_source_figures figures = move_source_figures(outgoing->step);
    struct move_progress *progress = &outgoing->side.progress;
    progress->source_stage = figures.stage;
    progress->batch_bytes = figures.applied_bytes;
    progress->left_bytes = figures.left_bytes;
    progress->hold_us_max = figures.hold_us_max;
}

/* A side that copies pauses only once the target has some of the data. */
static void follow_pause(struct outgoing *outgoing) {
    const struct move_progress *progress = &outgoing->side.progress;
    const int stage = atomic_load(&outgoing->side.moves->paused_stage);
    const bool was_paused = outgoing->is_paused;
    char id[MAP_ID_TEXT_BYTES];
    outgoing->is_paused = stage != MOVE_SOURCE_PAUSING && (int)progress->source_stage >= stage &&
                          progress->batch_bytes > 1;
    if (outgoing->is_paused && !was_paused) {
        log_notice("DEBUG PAUSE-MOVES has stopped migration %s", map_id_format(id, progress->id));
    }
}

bool outgoing_step(struct move_side *side) {
    struct outgoing *outgoing = (struct outgoing *)side;
    struct moves *moves = side->moves;
    struct stream *stream = &side->stream;
    /* Without appendonly there is a log only while replicas are expected. */
    replica_links_expect(moves->replicator->replica_links);
    moves->has_more |= moves->log.log == NULL && moves->is_waking;
    read_link(outgoing);
    check_link(outgoing, move_side_write(side));
    follow_pause(outgoing);
    if (outgoing->is_paused) {
        return true;
    }
    const size_t room = stream->out.length == 0 ? FILL_BYTES : 0;
    if (!move_source_step(outgoing->step, &moves->view, &stream->out, room)) {
        return false;
    }
    const bool is_filled = stream->out.length >= FILL_BYTES;
    check_link(outgoing, move_side_write(side));
    moves->has_more |= (is_filled || room == 0) && stream->out.length == 0;
    note_progress(outgoing);
    return true;
}

void outgoing_leave_log(struct move_side *side) {
    const struct outgoing *outgoing = (struct outgoing *)side;
    if (outgoing->feed != NULL) {
        batch_feed_leave_log(outgoing->feed);
    }
}

uint64_t outgoing_needs_log(const struct move_side *side) {
    const struct outgoing *outgoing = (const struct outgoing *)side;
    return outgoing->feed == NULL ? RETENTION_NOBODY : batch_feed_needs_log(outgoing->feed);
}

struct move_side *outgoing_new(struct moves *moves, const unsigned char id[MAP_ID_BYTES]) {
    struct outgoing *outgoing = memory_alloc_zeroed(sizeof(*outgoing));
    struct move_source_plan plan = {
        .outlet = {.context = outgoing,
                   .hold = hold_batch,
                   .propose = move_side_propose,
                   .hang_up = hang_up},
        .data = {.weigh = data_weigh,
                 .begin = data_begin,
                 .next = data_next,
                 .digest = data_digest,
                 .progress = data_progress,
                 .take_turn = data_take_turn,
                 .end = data_end},
        .dial = dial_target,
    };
    memcpy(plan.id, id, MAP_ID_BYTES);
    outgoing->step = move_source_new(&plan);
    move_dial_init(&outgoing->dial, &outgoing->side, moves->replicator);
    return &outgoing->side;
}

void outgoing_free(struct move_side *side) {
    struct outgoing *outgoing = (struct outgoing *)side;
    if (outgoing->feed != NULL) {
        data_end(outgoing);
    }
    batch_pins_end(&outgoing->pins, side);
    move_dial_destroy(&outgoing->dial);
    move_source_free(outgoing->step);
    memory_free(outgoing);
}
