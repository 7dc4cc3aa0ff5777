#include "tests/simulation/node_world.h"

#include "base/memory.h"
#include "core/store/features.h"
#include "core/undo/rewind.h"

#include <stdio.h>
#include <string.h>

#define LINK_SEED 99
#define ROOM 3000
#define SLOTS_AT_ONCE MESSAGE_SLOTS_MAX

static struct node *primary_of(const struct node *replica) {
    return &replica->world->nodes[replica->follows];
}

/* ---- what a feed asks of the primary ---- */

static const struct lineage *source_lineage(void *context) {
    return &primary_of(context)->lineage;
}

static uint64_t source_start(void *context) {
    struct oplog_figures figures;
    oplog_figures_read(primary_of(context)->oplog, &figures);
    return figures.start;
}

static uint64_t source_end(void *context) {
    return oplog_written_position(primary_of(context)->oplog);
}

/* Any of them may have. */
static bool source_changed(void *context, uint64_t since, struct slot_set *slots) {
    struct world *world = ((struct node *)context)->world;
    (void)since;
    for (int i = 0; i < WORLD_TAGS; i++) {
        slot_set_add(slots, world->slots[i]);
    }
    return world_below(world, 2) == 0;
}

static bool source_images_begin(void *context, const struct slot_set *slots) {
    struct node *replica = context;
    replica->wanted = *slots;
    replica->next_slot = 0;
    replica->has_rows = false;
    return node_is_whole(primary_of(replica));
}

static uint64_t cut_position(void *context) {
    return node_place(primary_of(context)).position;
}

static void cut_chunk(void *context, struct image_chunk *chunk) {
    struct node *replica = context;
    image_chunk_join(chunk, &replica->world->batch.bytes);
    image_chunk_free(chunk);
}

static void cut_slot_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct node *replica = context;
    replica->rows[replica->rows_count++] =
        (struct message_slot){.slot = slot, .position = position, .keys = keys};
}

/* The next run of slots, each run at a position of its own. */
static enum feed_image source_images_next(void *context, struct buffer *chunk,
                                          struct message_slot *slots, size_t *count) {
    struct node *replica = context;
    struct node *primary = primary_of(replica);
    if (replica->has_rows) {
        replica->has_rows = false;
        memcpy(slots, replica->rows, replica->rows_count * sizeof(slots[0]));
        *count = replica->rows_count;
        return FEED_IMAGE_SLOTS;
    }
    if (replica->next_slot == SLOTS) {
        return FEED_IMAGE_END;
    }
    if (primary->taking.cut != NULL || world_below(replica->world, 3) == 0) {
        return FEED_IMAGE_NOT_YET;
    }
    replica->rows_count = 0;
    struct cut *cut = cut_new(&(struct cut_plan){
        .store = primary->store,
        .target = {.context = replica,
                   .position = cut_position,
                   .chunk = cut_chunk,
                   .slot_done = cut_slot_done},
        .slot_first = replica->next_slot,
        .slot_count = SLOTS_AT_ONCE,
        .slots = &replica->wanted,
        .step_bytes = CUT_STEP_BYTES,
    });
    struct cut_work work = {0};
    while (!cut_step(cut, &work)) {
    }
    cut_free(cut);
    replica->next_slot += SLOTS_AT_ONCE;
    buffer_append_span(chunk, buffer_span(&replica->world->batch.bytes));
    buffer_clear(&replica->world->batch.bytes);
    replica->has_rows = replica->rows_count > 0;
    return chunk->length > 0 ? FEED_IMAGE_CHUNK : FEED_IMAGE_NOT_YET;
}

static void source_images_end(void *context) {
    (void)context;
}

static bool source_skips_log(void *context) {
    const bool skips = node_space_skips_log(context);
    if (skips) {
        node_space_note_skip(context);
    }
    return skips;
}

/* ---- what a follower asks of the replica ---- */

static void target_log(void *context, struct follower_log *log) {
    const struct node *node = context;
    if (node->oplog != NULL) {
        log->lineage = node->lineage;
        log->end = node_place(node).position;
    }
}

static enum follower_change change_begin(struct node *node, const struct message_plan *plan) {
    memory_free(node->change);
    node->change = memory_copy(plan, sizeof(*plan));
    node->is_changed = false;
    replica_copy_change(&node->copy);
    saving_step_change(&node->step);
    return FOLLOWER_CHANGE_LATER;
}

static enum follower_change target_cut(void *context, const struct message_plan *plan,
                                       struct slot_set *touched, struct buffer *report) {
    (void)touched;
    (void)report;
    return change_begin(context, plan);
}

static enum follower_change target_reset(void *context, const struct message_plan *plan,
                                         struct buffer *report) {
    (void)report;
    ((struct node *)context)->world->copies++;
    return change_begin(context, plan);
}

static void target_await(void *context, const struct slot_set *slots) {
    struct node *node = context;
    replica_copy_await(&node->copy);
    saving_step_give_up(&node->step);
    node_links_close(node);
    applier_await(node->applier, slots);
}

static bool target_image(void *context, struct span chunk, struct buffer *report) {
    return applier_image(((struct node *)context)->applier, chunk, report);
}

static bool target_slot(void *context, const struct message_slot *slot, struct buffer *report) {
    (void)report;
    applier_slot(((struct node *)context)->applier, slot->slot, slot->position);
    return true;
}

static bool target_complete(void *context, struct buffer *report) {
    struct node *node = context;
    (void)report;
    replica_copy_complete(&node->copy, 0, &node->slots);
    return true;
}

static bool target_turn(void *context, const struct message_turn *turn, struct buffer *report) {
    struct node *node = context;
    struct history_origin origin = {
        .history = turn->history, .parent = turn->parent, .begin = turn->position};
    if (node->oplog == NULL || oplog_turn(node->oplog, &origin) != OPLOG_RECEIVED) {
        buffer_append_string(report, "a turn from another history");
        return false;
    }
    lineage_add(&node->lineage, &origin.history, origin.begin);
    return true;
}

static void check_data(const struct node *node) {
    struct lineage_part place = node_place(node);
    if (node_is_whole(node)) {
        world_check(node->world, world_is_at(node->world, node->store, &place),
                    "a whole replica holds what its primary held there");
    }
}

static bool target_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    struct node *node = context;
    if (node->oplog == NULL || node_place(node).position != frame->position) {
        buffer_append_string(report, "the frame does not go on where the log ends");
        return false;
    }
    bool fits = applier_frame(node->applier, frame->position, frame->part, report);
    if (!world_check(node->world, fits, "a frame that came fits the data")) {
        return false;
    }
    struct oplog_received_frame received = {.position = frame->position, .time_ms = frame->time_ms};
    buffer_append_span(&node->world->batch.bytes, frame->part);
    oplog_append_frame(node->oplog, &received, &node->world->batch);
    check_data(node);
    return true;
}

void node_changed(struct node *node, bool is_done, bool needs_base) {
    replica_copy_changed(&node->copy, is_done, needs_base);
    slot_set_add_all(&node->slots.missing, &node->touched);
    node->is_changed = true;
    node->change_failed = !is_done;
}

/* ---- rewinds ---- */

static bool rewind_frame(void *context, const struct message_frame *frame, struct buffer *report) {
    return applier_frame(((struct node *)context)->applier, frame->position, frame->part, report);
}

static struct rewind_plan rewind_plan_of(struct node *node) {
    return (struct rewind_plan){
        .files = {.home = &node->home,
                  .snapshot = node->name,
                  .log = node->log_folder,
                  .log_end = OPLOG_READ_ALL,
                  .started_ms = node->started_ms},
        .primary = node->change,
        .target = {.context = node,
                   .await = target_await,
                   .image = target_image,
                   .slot = target_slot,
                   .frame = rewind_frame},
        .report = &node->world->report,
    };
}

bool node_rewind_prepare(struct node *node) {
    char name[WORLD_NAME_BYTES];
    snprintf(name, sizeof(name), "temp-%zu", node->number);
    struct rewind_plan plan = rewind_plan_of(node);
    plan.temporary_name = name;
    return rewind_restore_base(&plan);
}

void node_rewind(struct node *node) {
    struct world *world = node->world;
    const struct rewind_plan plan = rewind_plan_of(node);
    const struct lineage_part fork = {.history = node->change->history,
                                      .position = node->change->position};
    if (!rewind_replay(&plan, &node->touched)) {
        world_check(world, world->may_fail[machine_of(node)], "only a disk fault fails a rewind");
        return;
    }
    world_check(world, world_is_at(world, node->store, &fork),
                "a rewind restores the data at the fork");
    slot_set_clear(&node->touched);
    world->rewinds++;
}

/* ---- links ---- */

void node_link_close(struct node *replica) {
    if (replica->feed != NULL) {
        feed_free(replica->feed);
        follower_free(replica->follower);
        replica->feed = NULL;
        replica->follower = NULL;
    }
    replica->is_cut_off = replica->follows != WORLD_NOBODY;
    buffer_clear(&replica->down);
    buffer_clear(&replica->up);
}

void node_links_close(struct node *node) {
    for (size_t i = 0; i < WORLD_NODES; i++) {
        if (node->world->nodes[i].follows == node->number) {
            node_link_close(&node->world->nodes[i]);
        }
    }
}

/* Both ends begin at once. */
static bool may_link(const struct node *replica) {
    const struct node *primary = primary_of(replica);
    if (!primary->is_up) {
        return false;
    }
    const struct following_wait following = {
        .has_primary = true,
        .has_applied = true,
        .is_changing = replica->copy.is_changing,
        .now_ms = replica->world->now_ms,
    };
    const struct feeding_wait feeding = {.timeout_ms = INT64_MAX};
    const struct feeding_source source = {
        .has_log = primary->oplog != NULL,
        .is_whole = node_is_whole(primary),
        .is_cut_off = primary->is_cut_off,
    };
    return following_step_connects(&replica->following, &following) &&
           feeding_step_begin(&feeding, &source).action == FEEDING_GOES_ON;
}

static void link_open(struct node *replica) {
    struct node *primary = primary_of(replica);
    replica->feed = feed_new(&(struct feed_plan){
        .source = {.context = replica,
                   .log = primary->log_folder,
                   .lineage = source_lineage,
                   .start = source_start,
                   .end = source_end,
                   .changed = source_changed,
                   .images_begin = source_images_begin,
                   .images_next = source_images_next,
                   .images_end = source_images_end,
                   .skips_log = source_skips_log},
        .version = MESSAGE_VERSION,
        .features = FEATURES_KNOWN,
        .seed = LINK_SEED,
        .now_ms = replica->world->now_ms,
    });
    replica->follower = follower_new(&(struct follower_plan){
        .target = {.context = replica,
                   .log = target_log,
                   .cut = target_cut,
                   .reset = target_reset,
                   .await = target_await,
                   .image = target_image,
                   .slot = target_slot,
                   .complete = target_complete,
                   .turn = target_turn,
                   .frame = target_frame},
        .slots = &replica->slots,
        .version = MESSAGE_VERSION,
        .seed = LINK_SEED,
        .now_ms = replica->world->now_ms,
    });
}

/* The base of what was copied: replica.h. */
static void take_base(struct node *node) {
    struct replica_copy *copy = &node->copy;
    enum replica_copy_step step =
        node_is_whole(node) ? replica_copy_step(copy, node->world->now_ms) : REPLICA_COPY_RESTS;
    bool has_failed;
    if (step == REPLICA_COPY_SWITCHES) {
        replica_copy_switched(copy);
        if (node->appendonly) {
            saving_step_ask(&node->step, SAVING_LOG_ON);
        }
    } else if (step == REPLICA_COPY_ASKS) {
        replica_copy_asked(copy, saving_step_ask(&node->step, SAVING_REWRITE));
    } else if (step == REPLICA_COPY_LOOKS &&
               saving_step_is_done(&node->step, copy->base_job, &has_failed)) {
        replica_copy_saved(copy, has_failed, node->world->now_ms);
    }
}

static struct following_room room_of(const struct node *replica) {
    struct following_room room = {
        .stage = follower_stage(replica->follower),
        .has_room = true,
        .is_incomplete = !node_is_whole(replica),
    };
    if (replica->world->has_small_disks) {
        node_space_describe(replica, &room);
    }
    return room;
}

/* Whether the replica leaves its input unread for lack of disk space. */
static bool is_stopped(const struct node *replica) {
    const struct following_room room = room_of(replica);
    return replica->world->has_small_disks && !following_step_reads(&room);
}

static void announce_space(struct node *replica) {
    const struct following_room room = room_of(replica);
    struct message_space space = {
        .level = following_step_space(&replica->following, &room, replica->world->now_ms)};
    space.data_bytes = space.level == SPACE_ENOUGH ? 0 : node_data_bytes(replica);
    follower_announce_space(replica->follower, &replica->up, &space);
}

/* Whether the primary ends the link, so that the next one can skip the WAL. */
static bool is_ended_for_space(const struct node *replica) {
    const struct feeding_link link = {.stage = feed_stage(replica->feed),
                                      .is_of_log = true,
                                      .skips_log = node_space_skips_log(replica)};
    return feeding_step_end(&link) != NULL;
}

static bool link_deliver(struct node *replica) {
    struct world *world = replica->world;
    size_t length = is_stopped(replica) ? 0 : world_below(world, replica->down.length + 1);
    if (length > 0 &&
        !follower_receive(replica->follower, span_of(replica->down.bytes, length), world->now_ms)) {
        return false;
    }
    buffer_consume(&replica->down, length);
    if (replica->is_changed) {
        replica->is_changed = false;
        if (!follower_changed(replica->follower, !replica->change_failed, &replica->touched,
                              span_of("", 0))) {
            return false;
        }
    }
    struct follower_progress progress = node_report(replica);
    announce_space(replica);
    follower_fill(replica->follower, &replica->up, &progress, world->now_ms);
    length = replica->up.length;
    bool is_up = length == 0 ||
                 feed_receive(replica->feed, span_of(replica->up.bytes, length), world->now_ms);
    buffer_clear(&replica->up);
    return is_up && (replica->down.length > ROOM ||
                     feed_fill(replica->feed, &replica->down, ROOM, world->now_ms));
}

void node_link_step(struct node *replica) {
    if (!replica->is_up) {
        return;
    }
    take_base(replica);
    if (replica->follows == WORLD_NOBODY) {
        return;
    }
    primary_of(replica)->step.is_log_wanted = true;
    if (replica->feed != NULL && (!link_deliver(replica) || is_ended_for_space(replica))) {
        node_link_close(replica);
        following_step_failed(&replica->following, replica->world->now_ms);
    } else if (replica->feed != NULL) {
        const struct following_room room = room_of(replica);
        replica->is_cut_off = replica->is_cut_off && !following_step_is_up(&room);
    } else if (may_link(replica)) {
        link_open(replica);
    }
}

/* ---- roles ---- */

/* The node follows another primary, or none. */
static void turn(struct node *node) {
    enum following_turn turn = following_step_turn(
        &node->following, ++node->generation, node->follows == WORLD_NOBODY, node->world->now_ms);
    node_link_close(node);
    if (turn == FOLLOWING_TURNS) {
        node_links_close(node);
    }
}

void node_follow(struct node *node, size_t primary) {
    node_undo_end(node);
    if (node->follows == WORLD_NOBODY) {
        replica_copy_begin(&node->copy, node->oplog != NULL);
        memset(&node->slots, 0, sizeof(node->slots));
        applier_forget_images(node->applier);
    }
    node->follows = primary;
    turn(node);
}

void node_promote(struct node *node) {
    struct world *world = node->world;
    struct replica_copy_progress progress = node_progress(node);
    enum replica_copy_promotion next = replica_copy_promotion(&node->copy, &progress, true);
    if (node->follows == WORLD_NOBODY || next == REPLICA_COPY_WAITS) {
        return;
    }
    bool is_whole = next == REPLICA_COPY_FORKS;
    if (node->oplog != NULL) {
        struct lineage_part place = node_place(node);
        struct history_origin origin = {.history = {.epoch = place.history.epoch + 1},
                                        .parent = place.history,
                                        .begin = place.position,
                                        .is_unrelated = !is_whole};
        world_branch(world, &origin.history, &place);
        world_check(world, oplog_turn(node->oplog, &origin) == OPLOG_RECEIVED,
                    "the log of who is promoted turns");
        replica_copy_fork(&node->copy);
        origin.begin = oplog_origin(node->oplog).begin;
        node->lineage.count = is_whole ? node->lineage.count : 0;
        lineage_add(&node->lineage, &origin.history, origin.begin);
        world_note(node, &origin.history, origin.begin);
    }
    if (!is_whole) {
        node_window_cut(node);
        applier_forget_images(node->applier);
        replica_copy_part(&node->copy, node->oplog != NULL && node->log_kind == SAVING_LOG_KEPT);
    }
    slot_set_clear(&node->slots.missing);
    node->follows = WORLD_NOBODY;
    node->has_written = false;
    node->is_saved = false; /* A shutdown does not pause replication after its snapshot. */
    turn(node);
}
