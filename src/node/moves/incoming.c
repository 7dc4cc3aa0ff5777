/* Incoming: the side of a move that takes slots in. It runs the step of
 * core/moves/move_target.h. */
#include "base/memory.h"
#include "node/moves/batch_intake.h"

struct incoming {
    struct move_side side;
    struct move_target *step;
    struct batch_intake *intake; /* NULL: between two batches */
};

/* ---- what the step asks for ---- */

static void data_begin(void *context, const struct slot_set *batch) {
    struct incoming *incoming = context;
    incoming->intake = batch_intake_new(incoming->side.moves, batch);
}

static void data_take(void *context, struct span payload) {
    const struct incoming *incoming = context;
    batch_intake_take(incoming->intake, payload);
}

static void data_keep(void *context) {
    const struct incoming *incoming = context;
    batch_intake_keep(incoming->intake);
}

static void data_progress(void *context, struct move_target_progress *progress) {
    struct incoming *incoming = context;
    batch_intake_progress(incoming->intake, progress);
    incoming->side.progress.batch_bytes = progress->applied_bytes;
}

static void data_end(void *context) {
    struct incoming *incoming = context;
    batch_intake_free(incoming->intake);
    incoming->intake = NULL;
    incoming->side.progress.batch_bytes = 0;
}

static void hang_up(void *context) {
    struct incoming *incoming = context;
    stream_end(&incoming->side.stream);
}

/* ---- the link ---- */

void incoming_link(struct move_side *side, struct transport *transport, uint64_t seed) {
    const struct incoming *incoming = (struct incoming *)side;
    stream_end(&side->stream);
    stream_begin(&side->stream, &(struct stream_plan){.loop = side->moves->replicator->loop,
                                                      .transport = transport});
    move_target_link_up(incoming->step, seed);
}

static void receive(void *step, struct span bytes) {
    move_target_receive(step, bytes);
}

/* Tells the step that the link has ended, if there is a cause. */
static void check_link(struct incoming *incoming, const char *cause) {
    if (cause != NULL) {
        move_target_link_down(incoming->step);
        hang_up(incoming);
        incoming->side.moves->has_more = true;
    }
}

/* ---- the side ---- */

bool incoming_step(struct move_side *side) {
    struct incoming *incoming = (struct incoming *)side;
    if (stream_is_open(&side->stream)) {
        check_link(incoming, move_side_read(side, receive, incoming->step));
    }
    if (!move_target_step(incoming->step, &side->moves->view, &side->stream.out)) {
        return false;
    }
    check_link(incoming, move_side_write(side));
    return true;
}

struct move_side *incoming_new(const unsigned char id[MAP_ID_BYTES]) {
    struct incoming *incoming = memory_alloc_zeroed(sizeof(*incoming));
    struct move_target_plan plan = {
        .outlet = {.context = incoming,
                   .hold = move_side_hold,
                   .propose = move_side_propose,
                   .hang_up = hang_up},
        .data = {.begin = data_begin,
                 .take = data_take,
                 .keep = data_keep,
                 .progress = data_progress,
                 .end = data_end},
    };
    memcpy(plan.id, id, MAP_ID_BYTES);
    incoming->step = move_target_new(&plan);
    return &incoming->side;
}

void incoming_free(struct move_side *side) {
    struct incoming *incoming = (struct incoming *)side;
    if (incoming->intake != NULL) {
        data_end(incoming);
    }
    move_target_free(incoming->step);
    memory_free(incoming);
}
