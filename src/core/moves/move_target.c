#include "core/moves/move_target.h"

#include "base/memory.h"
#include "core/moves/move_link.h"

#include <stdio.h>

/* After the link is lost, a commit that is on its way gets so long before a retry fences it. */
#define COMMIT_GRACE_US UINT64_C(500000)
#define STANDBY_IS_BEHIND                                                                          \
    "The standby site is not following the target shard. Restore it, or run tarn-cluster site "    \
    "detach"

enum greeting {
    GREETING_AWAITED,
    GREETING_RECEIVED, /* the map or the role does not fit the hello yet */
    GREETING_ACCEPTED,
    GREETING_REFUSED, /* the link stays until the source has read why, and closes it */
};

struct batch {
    bool is_open; /* between the data's begin() and end() */
    struct slot_set slots;
    uint64_t applied_bytes; /* as acknowledged */
    uint64_t mark;          /* the last mark or end that came */
    uint64_t kept_mark;
    bool has_sent_digest;
    bool is_held;
    uint64_t standby_synced; /* at the last look */
    uint64_t standby_us;     /* when the standby site last advanced, or was not awaited */
};

struct move_target {
    struct move_target_plan plan;
    const struct move_view *view; /* of the current step */
    enum move_target_stage stage;
    struct move_fence fence;     /* from FREE on */
    bool has_announced_snapshot; /* in the last offer, so that the source keeps writes whole */

    struct move_link link;
    bool has_lost_link; /* since the last step */
    enum greeting greeting;
    uint64_t greeting_us; /* when the hello came, or was refused */
    struct move_fence hello;
    uint64_t hello_index; /* of the first map that fitted the hello; 0: none has */

    struct batch batch;
    struct buffer parts; /* of a payload */
    /* In READY: when a retry is proposed, and why. */
    uint64_t retry_us;
    char error[MAP_MOVE_ERROR_BYTES];
};

static void send_number(struct move_target *target, enum move_message_kind kind, uint64_t number) {
    move_link_send(&target->link, &(struct move_message){.kind = kind, .number = number});
}

/* ---- holds, and ends ---- */

static void set_held(struct move_target *target, bool is_held) {
    if (is_held != target->batch.is_held) {
        target->batch.is_held = is_held;
        target->plan.outlet.hold(target->plan.outlet.context, &target->batch.slots,
                                 is_held ? MOVE_HOLD_ALL : MOVE_HOLD_NONE);
    }
}

static void end_batch(struct move_target *target) {
    set_held(target, false);
    if (target->batch.is_open) {
        target->plan.data.end(target->plan.outlet.context);
    }
    target->batch = (struct batch){.is_open = false};
    buffer_free(&target->parts);
    target->stage = MOVE_TARGET_UNLINKED;
}

/* Gives the batch up. After "ready" only the map can end it (invariant 2), so then a retry is
 * proposed, unless the outcome comes within the delay. */
static void abandon(struct move_target *target, const char *error, uint64_t delay_us) {
    if (target->stage != MOVE_TARGET_READY) {
        end_batch(target);
    } else if (target->error[0] == '\0') {
        snprintf(target->error, sizeof(target->error), "%s", error);
        target->retry_us = target->view->now_us + delay_us;
    }
}

static void hang_up(struct move_target *target) {
    if (target->link.is_open) {
        move_link_close(&target->link);
        target->plan.outlet.hang_up(target->plan.outlet.context);
    }
}

static void refuse(struct move_target *target, struct move_failure failure) {
    struct move_message refusal = {.kind = MOVE_REFUSAL, .is_final = failure.is_final};
    snprintf(refusal.error, sizeof(refusal.error), "%s", failure.error);
    if (target->greeting != GREETING_REFUSED) {
        move_link_send(&target->link, &refusal);
        target->greeting = GREETING_REFUSED;
        target->greeting_us = target->view->now_us;
    }
    abandon(target, refusal.error, 0);
}

/* Tells the source that a batch may begin. */
static void offer(struct move_target *target) {
    target->has_announced_snapshot = target->view->snapshot_bytes != 0;
    target->stage = MOVE_TARGET_FREE;
    send_number(target, MOVE_FREE, target->view->snapshot_bytes);
}

/* ---- messages of the source ---- */

/* Starts to take these slots. Returns false if the move does not have them left. */
static bool begin_batch(struct move_target *target, struct span bytes) {
    const struct map_move *move = move_find_running(target->view->map, target->plan.id);
    struct batch *batch = &target->batch;
    memcpy(batch->slots.bits, bytes.bytes, SLOT_SET_BYTES);
    if (slot_set_is_empty(&batch->slots) || !move_has_left(move, &batch->slots)) {
        return false;
    }
    batch->is_open = true;
    batch->standby_us = target->view->now_us;
    target->stage = MOVE_TARGET_TAKING;
    target->plan.data.begin(target->plan.outlet.context, &batch->slots);
    return true;
}

static void take_payload(struct move_target *target, struct span last) {
    if (target->parts.length == 0) {
        target->plan.data.take(target->plan.outlet.context, last);
        return;
    }
    buffer_append_span(&target->parts, last);
    target->plan.data.take(target->plan.outlet.context, buffer_span(&target->parts));
    buffer_free(&target->parts);
}

static bool take_mark(struct move_target *target, const struct move_message *message) {
    if (message->number <= target->batch.mark || target->parts.length > 0) {
        return false;
    }
    target->batch.mark = message->number;
    target->plan.data.keep(target->plan.outlet.context);
    if (message->kind == MOVE_END) {
        target->stage = MOVE_TARGET_ENDING;
        set_held(target, true);
    }
    return true;
}

static bool take_of_batch(struct move_target *target, const struct move_message *message) {
    switch (message->kind) {
    case MOVE_PART:
        buffer_append_span(&target->parts, message->bytes);
        return true;
    case MOVE_PAYLOAD:
        take_payload(target, message->bytes);
        return true;
    case MOVE_MARK:
    case MOVE_END:
        return take_mark(target, message);
    default:
        return false;
    }
}

/* Returns false if the message is out of its turn. */
static bool take_message(struct move_target *target, const struct move_message *message) {
    if (message->kind == MOVE_BEAT) {
        return true;
    }
    if (target->greeting == GREETING_AWAITED && message->kind == MOVE_HELLO) {
        target->greeting = GREETING_RECEIVED;
        target->greeting_us = target->view->now_us;
        target->hello = message->fence;
        target->hello_index = 0;
        return memcmp(message->id, target->plan.id, MAP_ID_BYTES) == 0;
    }
    if (target->greeting != GREETING_ACCEPTED) {
        return false;
    }
    if (target->stage == MOVE_TARGET_FREE) {
        return message->kind == MOVE_BATCH && begin_batch(target, message->bytes);
    }
    if (target->stage == MOVE_TARGET_TAKING) {
        return take_of_batch(target, message);
    }
    if (message->kind == MOVE_RESUME) {
        set_held(target, false);
        target->stage = MOVE_TARGET_TAKING;
    }
    return message->kind == MOVE_RESUME;
}

static void take_messages(struct move_target *target) {
    struct move_message message;
    enum move_message_status status;
    while (target->greeting != GREETING_REFUSED &&
           (status = move_link_take(&target->link, &message)) != MOVE_MESSAGE_PARTIAL) {
        if (status == MOVE_MESSAGE_DAMAGED) {
            refuse(target, (struct move_failure){.error = "The source sent a corrupt message"});
        } else if (!take_message(target, &message)) {
            refuse(target, (struct move_failure){.error = "The source sent an unexpected message"});
        }
    }
}

/* ---- the hello ---- */

/* Returns why no batch can be taken under this fence, or NULL. */
static const char *find_obstacle(const struct move_target *target, const struct move_fence *fence) {
    const struct move_view *view = target->view;
    const struct map_move *move = move_find_running(view->map, target->plan.id);
    if (move == NULL) {
        return "The slot migration is missing from the target's cluster topology";
    }
    struct move_fence own = move_fence_of(view->map, move);
    if (!move_fence_equal(&own, fence)) {
        return "The source and the target disagree on the cluster topology";
    }
    if (memcmp(move->target_node, view->node, MAP_ID_BYTES) != 0 ||
        view->epoch != fence->target_epoch) {
        return "The target is not currently the primary of its shard";
    }
    return NULL;
}

/* Whether the standby site knows of the move. In an earlier topology, this shard may still own the
 * slots that it is about to empty. */
static bool check_standby_topology(struct move_target *target) {
    const struct move_view *view = target->view;
    if (target->hello_index == 0) {
        target->hello_index = view->map->index;
    }
    return !map_has_standby(view->map) || view->standby.map_index >= target->hello_index;
}

/* The two maps may differ for a moment, so a hello waits. It is refused before the source gives up,
 * so that the move's error names the cause. */
static void answer_hello(struct move_target *target) {
    const char *obstacle = find_obstacle(target, &target->hello);
    if (obstacle == NULL && !target->view->is_known) {
        obstacle = "Some cluster nodes have not learned about the target node yet";
    }
    if (obstacle == NULL && !check_standby_topology(target)) {
        obstacle = STANDBY_IS_BEHIND;
    }
    if (obstacle == NULL) {
        target->greeting = GREETING_ACCEPTED;
        target->fence = target->hello;
        offer(target);
    } else if (target->view->now_us - target->greeting_us >= move_patience_us(target->view) / 2) {
        refuse(target, (struct move_failure){.error = obstacle});
    }
}

/* ---- the step ---- */

static void follow_link(struct move_target *target) {
    uint64_t patience_us = move_patience_us(target->view);
    bool is_overdue = target->greeting == GREETING_REFUSED &&
                      target->view->now_us - target->greeting_us >= patience_us;
    if (is_overdue || move_link_is_silent(&target->link, patience_us)) {
        hang_up(target);
        abandon(target, "The source is not responding", 0);
    }
    if (target->has_lost_link) {
        target->has_lost_link = false;
        abandon(target, "The connection to the source was lost before the migration was committed",
                COMMIT_GRACE_US);
    }
}

static void follow_map(struct move_target *target) {
    if (target->stage < MOVE_TARGET_FREE) {
        return;
    }
    bool is_greeted = target->link.is_open && target->greeting == GREETING_ACCEPTED;
    if (target->stage == MOVE_TARGET_READY) {
        const struct map_move *move = move_find_running(target->view->map, target->plan.id);
        if (move != NULL && move_has_left(move, &target->batch.slots)) {
            struct move_fence fence = move_fence_of(target->view->map, move);
            if (move_fence_equal(&fence, &target->fence)) {
                return;
            }
        }
        end_batch(target);
    }
    if (find_obstacle(target, &target->fence) != NULL) {
        end_batch(target);
        if (is_greeted) {
            hang_up(target);
        }
    } else if (target->stage == MOVE_TARGET_UNLINKED && is_greeted) {
        offer(target);
    }
}

/* Withholds is_kept until the standby site has the batch. Fails the attempt if that site stalls. */
static void await_standby(struct move_target *target, struct move_target_progress *progress) {
    const struct move_view *view = target->view;
    struct batch *batch = &target->batch;
    const bool waits = progress->is_kept && map_has_standby(view->map) &&
                       view->standby.synced < progress->kept_position;
    progress->is_kept &= !waits;
    if (!waits || view->standby.synced > batch->standby_synced) {
        batch->standby_us = view->now_us;
    } else if (view->now_us - batch->standby_us >= move_patience_us(view) &&
               progress->failure.error == NULL) {
        progress->failure.error = STANDBY_IS_BEHIND;
    }
    batch->standby_synced = view->standby.synced;
}

/* Whether the shard began to need snapshots too late for this attempt, as when a replica with save
 * rules reconnects. After the digest, waiting for a snapshot could block the source's writes.
 * Before it, a source that was not told of the snapshot may split writes. */
static bool is_snapshot_too_late(const struct move_target *target,
                                 const struct move_target_progress *progress) {
    if (target->batch.has_sent_digest) {
        return progress->awaits_snapshot;
    }
    return !target->has_announced_snapshot && target->view->snapshot_bytes != 0;
}

/* Tells the source how far the batch has come, or why it has failed. */
static void report(struct move_target *target) {
    struct batch *batch = &target->batch;
    struct move_target_progress progress = {.is_kept = false};
    target->plan.data.progress(target->plan.outlet.context, &progress);
    await_standby(target, &progress);
    if (progress.failure.error == NULL && is_snapshot_too_late(target, &progress)) {
        progress.failure.error = MOVE_NEEDS_SNAPSHOT;
    }
    if (progress.failure.error != NULL) {
        refuse(target, progress.failure);
        return;
    }
    if (target->stage == MOVE_TARGET_READY) {
        return;
    }
    if (progress.has_digest && !progress.awaits_snapshot && !batch->has_sent_digest) {
        batch->has_sent_digest = true;
        send_number(target, MOVE_DIGEST, progress.digest);
    }
    uint64_t kept_mark = progress.is_kept ? batch->mark : batch->kept_mark;
    if (progress.applied_bytes != batch->applied_bytes || kept_mark != batch->kept_mark) {
        batch->applied_bytes = progress.applied_bytes;
        batch->kept_mark = kept_mark;
        move_link_send(&target->link, &(struct move_message){.kind = MOVE_ACK,
                                                             .applied_bytes = batch->applied_bytes,
                                                             .number = kept_mark});
    }
    if (target->stage == MOVE_TARGET_ENDING && progress.is_kept) {
        target->stage = MOVE_TARGET_READY;
        target->error[0] = '\0';
        send_number(target, MOVE_READY, batch->mark);
    }
}

static void propose_retry(struct move_target *target) {
    struct map_change change =
        move_change(MAP_MOVE_RETRY, target->plan.id, &target->fence, target->view);
    memcpy(change.move.error, target->error, sizeof(change.move.error));
    target->retry_us = target->view->now_us + move_patience_us(target->view);
    target->plan.outlet.propose(target->plan.outlet.context, &change);
}

bool move_target_step(struct move_target *target, const struct move_view *view,
                      struct buffer *out) {
    target->view = view;
    move_link_begin(&target->link, out, view->now_us);
    follow_link(target);
    follow_map(target);
    take_messages(target);
    if (target->batch.is_open) {
        report(target);
    }
    if (target->stage != MOVE_TARGET_READY) {
        if (target->link.is_open && target->greeting == GREETING_RECEIVED) {
            answer_hello(target);
        }
    } else if (target->error[0] != '\0' && view->now_us >= target->retry_us) {
        propose_retry(target);
    }
    move_link_beat(&target->link);
    return target->link.is_open || target->stage == MOVE_TARGET_READY;
}

/* ---- lifecycle and events ---- */

struct move_target *move_target_new(const struct move_target_plan *plan) {
    struct move_target *target = memory_alloc_zeroed(sizeof(*target));
    target->plan = *plan;
    return target;
}

void move_target_free(struct move_target *target) {
    move_link_close(&target->link);
    buffer_free(&target->parts);
    memory_free(target);
}

void move_target_link_up(struct move_target *target, uint64_t seed) {
    move_target_link_down(target);
    move_link_open(&target->link, seed);
}

void move_target_link_down(struct move_target *target) {
    target->has_lost_link |= target->link.is_open;
    target->greeting = GREETING_AWAITED;
    move_link_close(&target->link);
}

void move_target_receive(struct move_target *target, struct span bytes) {
    if (target->greeting != GREETING_REFUSED) {
        move_link_receive(&target->link, bytes);
    }
}

enum move_target_stage move_target_stage(const struct move_target *target) {
    bool greets = target->link.is_open && target->greeting != GREETING_REFUSED;
    return target->stage == MOVE_TARGET_UNLINKED && greets ? MOVE_TARGET_GREETING : target->stage;
}
