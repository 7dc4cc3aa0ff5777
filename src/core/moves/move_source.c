#include "core/moves/move_source.h"

#include "base/memory.h"
#include "core/moves/move_link.h"

#include <stdio.h>

/* The pause before an attempt doubles with each failure. */
#define PAUSE_US_MIN UINT64_C(20000)
#define PAUSE_US_MAX UINT64_C(2000000)
#define REDIAL_US UINT64_C(100000)
/* So often the lag is compared with the lowest one so far. */
#define LOOK_US UINT64_C(200000)
/* Writes are held whatever the lag after so many looks at which it did not shrink. */
#define LOOKS_IN_VAIN_MAX 8
/* A batch is copied anew after so many holds were given up. */
#define RESUMES_MAX 8
/* A slow standby site must not hold up clients for long, so the limit of a hold then doubles only
 * this often. */
#define STANDBY_DOUBLINGS_MAX 2
/* A hold that waits for transactions over shards is given up like any other, but its limit doubles
 * only so often. Writers then run for a multiple of that limit, since a transaction stays open for
 * as long as its decider is down. After the last such hold the attempt ends. */
#define PIN_DOUBLINGS_MAX 3
#define PIN_PAUSE_HOLDS 4
#define PIN_RESUMES_MAX 16
/* While the target is heard, a batch may make no progress for so many times the patience. The
 * digest of a very large slot needs that. */
#define STALL_PATIENCES 24
/* Each so many bytes of the batch add one more: whole databases can fill a node. */
#define STALL_BYTES (UINT64_C(64) * 1024 * 1024)

/* Limits the shift in batch_bytes_max(). */
#define HALVINGS_MAX 32

enum dialling { DIAL_NONE, DIAL_BEGUN, DIAL_CONNECTED, DIAL_GREETED, DIAL_LOST };

struct batch {
    bool is_open; /* between the data's begin() and end() */
    struct slot_set slots;
    uint64_t memory_bytes; /* that the slots took when they were chosen */
    uint64_t sent_bytes;
    uint64_t applied_bytes;
    uint64_t advanced_us; /* the last progress that the current stage waits for */

    bool has_target_digest;
    uint64_t target_digest;
    bool is_compared;

    bool awaits_mark;
    uint64_t mark_bytes; /* sent before the last mark */
    bool has_kept_mark;  /* since the batch began, or a hold was given up */
    uint64_t kept_bytes;

    uint64_t looked_us;
    uint64_t lag_bytes_min; /* at a look */
    uint32_t looks_in_vain;
    uint32_t resumes;
    bool awaits_transactions; /* as the data told last */
    uint32_t pin_resumes;
    uint64_t hold_from_us; /* writes are not held again before then */
    bool is_ready;         /* the target has answered the last end */
};

struct move_source {
    struct move_source_plan plan;
    const struct move_view *view; /* of the current step */
    struct move_fence fence;
    enum move_source_stage stage;
    uint64_t stage_us; /* when it began */

    struct move_link link;
    enum dialling dialling;
    uint64_t dialled_us;
    char cause[MAP_MOVE_ERROR_BYTES]; /* of the link's loss */
    bool is_denied;
    bool is_target_free;
    uint64_t snapshot_bytes; /* that the target saves for each batch; 0: none, or unknown */
    uint32_t data_failures;  /* of this node's stream, such as an overflow of its backlog */
    uint64_t mark;           /* number of the last mark or end */

    struct batch batch;
    struct buffer payload;
    uint64_t left_bytes;
    enum move_hold hold;
    uint64_t held_us; /* since then writes are held */
    uint64_t hold_us_max;

    struct move_failure failure; /* that is proposed; points to `error` */
    char error[MAP_MOVE_ERROR_BYTES];
    uint64_t proposed_us;
};

static uint64_t since_us(const struct move_source *source, uint64_t then_us) {
    return source->view->now_us - then_us;
}

static void enter(struct move_source *source, enum move_source_stage stage) {
    source->stage = stage;
    source->stage_us = source->view->now_us;
    source->batch.advanced_us = source->view->now_us;
}

/* Whether the batch has made no progress for longer than its size and the target's explain. */
static bool has_stalled(const struct move_source *source) {
    const uint64_t patiences = STALL_PATIENCES + source->batch.memory_bytes / STALL_BYTES +
                               source->snapshot_bytes / STALL_BYTES;
    return since_us(source, source->batch.advanced_us) >=
           patiences * move_patience_us(source->view);
}

static void send_number(struct move_source *source, enum move_message_kind kind, uint64_t number) {
    move_link_send(&source->link, &(struct move_message){.kind = kind, .number = number});
}

/* ---- holds, and ends ---- */

/* The longest hold of writes, the current one included. */
static uint64_t longest_hold_us(const struct move_source *source) {
    uint64_t hold_us = source->hold >= MOVE_HOLD_WRITES ? since_us(source, source->held_us) : 0;
    return hold_us > source->hold_us_max ? hold_us : source->hold_us_max;
}

static void set_hold(struct move_source *source, enum move_hold hold) {
    if (hold == source->hold) {
        return;
    }
    source->hold_us_max = longest_hold_us(source);
    if (source->hold < MOVE_HOLD_WRITES) {
        source->held_us = source->view->now_us;
    }
    source->hold = hold;
    source->plan.outlet.hold(source->plan.outlet.context, &source->batch.slots, hold);
}

static void end_batch(struct move_source *source) {
    set_hold(source, MOVE_HOLD_NONE);
    if (source->batch.is_open) {
        source->plan.data.end(source->plan.outlet.context);
    }
    source->batch = (struct batch){.is_open = false};
    buffer_free(&source->payload);
}

static void hang_up(struct move_source *source) {
    bool is_there = source->dialling != DIAL_NONE && source->dialling != DIAL_LOST;
    source->dialling = DIAL_NONE;
    source->is_denied = false;
    source->is_target_free = false;
    move_link_close(&source->link);
    if (is_there) {
        source->plan.outlet.hang_up(source->plan.outlet.context);
    }
}

static void propose_failure(struct move_source *source) {
    enum map_change_kind kind = source->failure.is_final ? MAP_MOVE_FAIL : MAP_MOVE_RETRY;
    struct map_change change = move_change(kind, source->plan.id, &source->fence, source->view);
    change.move.hold_us = longest_hold_us(source);
    snprintf(change.move.error, sizeof(change.move.error), "%s", source->failure.error);
    source->proposed_us = source->view->now_us;
    source->plan.outlet.propose(source->plan.outlet.context, &change);
}

/* Gives the attempt up. A commit that is proposed cannot be taken back, so then only the link ends
 * and the hold stays (invariant 1). */
static void fail(struct move_source *source, struct move_failure failure) {
    hang_up(source);
    if (source->stage == MOVE_SOURCE_COMMITTING) {
        return;
    }
    snprintf(source->error, sizeof(source->error), "%s", failure.error);
    source->failure = (struct move_failure){.error = source->error, .is_final = failure.is_final};
    end_batch(source);
    enter(source, MOVE_SOURCE_RETRYING);
    propose_failure(source);
}

static void retry(struct move_source *source, const char *error) {
    fail(source, (struct move_failure){.error = error});
}

static void retry_for_link(struct move_source *source, const char *error) {
    char sentence[2 * MAP_MOVE_ERROR_BYTES];
    snprintf(sentence, sizeof(sentence), "%s%s%s", error, source->cause[0] == '\0' ? "" : ": ",
             source->cause);
    retry(source, sentence);
}

/* ---- messages of the target ---- */

static void commit(struct move_source *source) {
    set_hold(source, MOVE_HOLD_ALL);
    enter(source, MOVE_SOURCE_COMMITTING);
    struct map_change change =
        move_change(MAP_MOVE_COMMIT, source->plan.id, &source->fence, source->view);
    change.slots = source->batch.slots;
    change.move.bytes = source->batch.sent_bytes;
    change.move.hold_us = longest_hold_us(source);
    /* If no outcome comes, a retry forces one. */
    source->failure =
        (struct move_failure){.error = "The cluster did not commit the change of slot ownership"};
    source->proposed_us = source->view->now_us;
    source->plan.outlet.propose(source->plan.outlet.context, &change);
}

static bool take_ack(struct move_source *source, const struct move_message *ack) {
    struct batch *batch = &source->batch;
    if (ack->applied_bytes > batch->sent_bytes || ack->number > source->mark) {
        return false;
    }
    /* Under load, payloads flow also while a digest or a mark never comes. */
    if (ack->applied_bytes > batch->applied_bytes && source->stage != MOVE_SOURCE_CATCHING_UP) {
        batch->advanced_us = source->view->now_us;
    }
    batch->applied_bytes = ack->applied_bytes;
    if (batch->awaits_mark && ack->number == source->mark) {
        batch->awaits_mark = false;
        batch->has_kept_mark = true;
        batch->kept_bytes = batch->mark_bytes;
        batch->advanced_us = source->view->now_us;
    }
    return true;
}

/* Returns false if the message is out of its turn. */
static bool take_message(struct move_source *source, const struct move_message *message) {
    switch (message->kind) {
    case MOVE_FREE:
        /* The target may see the commit first. */
        source->is_target_free = true;
        source->snapshot_bytes = message->number;
        return source->stage == MOVE_SOURCE_GREETING || source->stage == MOVE_SOURCE_COMMITTING;
    case MOVE_ACK:
        return source->batch.is_open && take_ack(source, message);
    case MOVE_DIGEST:
        source->batch.has_target_digest = true;
        source->batch.target_digest = message->number;
        return source->stage == MOVE_SOURCE_CATCHING_UP;
    case MOVE_READY:
        /* A "ready" for an earlier end has crossed its "resume". */
        if (source->stage == MOVE_SOURCE_ENDING && message->number == source->mark) {
            source->batch.is_ready = true;
        }
        return message->number <= source->mark;
    case MOVE_REFUSAL:
        fail(source, (struct move_failure){.error = message->error, .is_final = message->is_final});
        return true;
    default:
        return message->kind == MOVE_BEAT;
    }
}

static void take_messages(struct move_source *source) {
    struct move_message message;
    enum move_message_status status;
    while ((status = move_link_take(&source->link, &message)) != MOVE_MESSAGE_PARTIAL) {
        if (status == MOVE_MESSAGE_DAMAGED) {
            retry(source, "The target sent a corrupt message");
        } else if (!take_message(source, &message)) {
            retry(source, "The target sent an unexpected message");
        }
    }
}

/* ---- before a batch ---- */

/* Returns the size limit of the next batch. A larger batch needs more backlog and a stable link, so
 * failures shrink it. */
static uint64_t batch_bytes_max(const struct move_source *source, const struct map_move *move) {
    const uint32_t halvings = source->data_failures + move->failures;
    const uint64_t bytes =
        halvings < HALVINGS_MAX ? (source->snapshot_bytes / MOVE_SNAPSHOT_DIVISOR) >> halvings : 0;
    return bytes > MOVE_BATCH_BYTES ? bytes : MOVE_BATCH_BYTES;
}

/* Chooses the first slots that are left, up to batch_bytes_max(). */
static void choose_batch(struct move_source *source, const struct map_move *move) {
    uint64_t *weights = memory_alloc_zeroed(SLOTS * sizeof(*weights));
    source->plan.data.weigh(source->plan.outlet.context, &move->left, weights);
    const uint64_t bytes_max = batch_bytes_max(source, move);
    bool is_full = false;
    source->left_bytes = 0;
    for (uint32_t slot = 0; (slot = slot_set_next(&move->left, slot)) < SLOTS; slot++) {
        is_full |= source->left_bytes > 0 && source->left_bytes + weights[slot] > bytes_max;
        if (!is_full) {
            slot_set_add(&source->batch.slots, (uint16_t)slot);
            source->batch.memory_bytes += weights[slot];
        }
        source->left_bytes += weights[slot];
    }
    memory_free(weights);
}

static void begin_batch(struct move_source *source, const struct map_move *move) {
    struct batch *batch = &source->batch;
    if (slot_set_is_empty(&batch->slots)) {
        choose_batch(source, move);
    }
    if (source->plan.data.begin(source->plan.outlet.context, &batch->slots)) {
        batch->is_open = true;
        source->is_target_free = false;
        struct span slots = span_of((const char *)batch->slots.bits, SLOT_SET_BYTES);
        move_link_send(&source->link, &(struct move_message){.kind = MOVE_BATCH, .bytes = slots});
        enter(source, MOVE_SOURCE_COPYING);
    } else if (has_stalled(source)) {
        retry(source, "The source cannot start copying the slots");
    }
}

/* Until a batch begins, a lost link costs no attempt: it is dialled again. */
static void greet(struct move_source *source, const struct map_move *move) {
    const struct map *map = source->view->map;
    if (source->is_target_free) {
        source->stage_us = source->view->now_us; /* the target has answered */
        begin_batch(source, move);
    } else if (source->is_denied) {
        retry_for_link(source, "The source cannot connect or authenticate to the target");
    } else if (since_us(source, source->stage_us) >= move_patience_us(source->view)) {
        retry_for_link(source, "The target is not responding");
    } else if (source->dialling == DIAL_NONE ||
               (source->dialling == DIAL_LOST &&
                since_us(source, source->dialled_us) >= REDIAL_US)) {
        source->dialling = DIAL_BEGUN;
        source->dialled_us = source->view->now_us;
        uint16_t primary = map->shards[map_move_target(map, move)].primary;
        source->plan.dial(source->plan.outlet.context, &map->nodes[primary]);
    } else if (source->dialling == DIAL_CONNECTED) {
        struct move_message hello = {.kind = MOVE_HELLO, .fence = source->fence};
        memcpy(hello.id, source->plan.id, MAP_ID_BYTES);
        move_link_send(&source->link, &hello);
        source->dialling = DIAL_GREETED;
    }
}

static uint64_t pause_us(const struct map_move *move) {
    uint64_t pause = move->failures == 0 ? 0 : PAUSE_US_MIN;
    for (uint32_t i = 1; i < move->failures && pause < PAUSE_US_MAX; i++) {
        pause *= 2;
    }
    return pause < PAUSE_US_MAX ? pause : PAUSE_US_MAX;
}

/* ---- a batch ---- */

static void send_payload(struct move_source *source, struct span rest) {
    while (rest.length > MOVE_PART_BYTES_MAX) {
        struct span part = span_of(rest.bytes, MOVE_PART_BYTES_MAX);
        move_link_send(&source->link, &(struct move_message){.kind = MOVE_PART, .bytes = part});
        rest = span_of(rest.bytes + part.length, rest.length - part.length);
    }
    move_link_send(&source->link, &(struct move_message){.kind = MOVE_PAYLOAD, .bytes = rest});
}

static void send_payloads(struct move_source *source, size_t room) {
    struct batch *batch = &source->batch;
    uint64_t before = batch->sent_bytes;
    while (batch->sent_bytes - before < room &&
           batch->sent_bytes - batch->applied_bytes < MOVE_WINDOW_BYTES) {
        buffer_clear(&source->payload);
        if (!source->plan.data.next(source->plan.outlet.context, &source->payload)) {
            break;
        }
        send_payload(source, buffer_span(&source->payload));
        batch->sent_bytes += source->payload.length;
    }
}

/* Slows the batch's writers if the lag does not shrink by itself. While digests are computed it
 * grows anyway, and also while the slot snapshots are on their way to a standby site. */
static void look_at_lag(struct move_source *source, uint64_t lag_bytes) {
    struct batch *batch = &source->batch;
    if (since_us(source, batch->looked_us) < LOOK_US) {
        return;
    }
    batch->looked_us = source->view->now_us;
    if (lag_bytes < batch->lag_bytes_min) {
        batch->advanced_us = source->view->now_us;
    }
    const bool awaits_standby = map_has_standby(source->view->map) && !batch->has_kept_mark;
    if (batch->is_compared && !awaits_standby && lag_bytes > MOVE_LAG_BYTES &&
        lag_bytes >= batch->lag_bytes_min) {
        batch->looks_in_vain++;
        set_hold(source, MOVE_HOLD_SLOW);
    }
    batch->lag_bytes_min = lag_bytes < batch->lag_bytes_min ? lag_bytes : batch->lag_bytes_min;
}

/* Asks whether the cutover may begin. A wait for searches is no stall. */
static bool take_turn(struct move_source *source) {
    const struct move_source_plan *plan = &source->plan;
    source->batch.advanced_us = source->view->now_us;
    return plan->data.take_turn == nullptr || plan->data.take_turn(plan->outlet.context);
}

/* Writes are held only after the digests agree and the target's shard has kept a mark. So neither a
 * large slot nor a slow replica of the target makes clients wait. */
static void catch_up(struct move_source *source, const struct move_source_progress *progress) {
    struct batch *batch = &source->batch;
    if (!batch->is_compared && progress->has_digest && batch->has_target_digest) {
        if (progress->digest != batch->target_digest) {
            retry(source, "The target's copy of the slots differs from the source's");
            return;
        }
        batch->is_compared = true;
        batch->lag_bytes_min = UINT64_MAX;
    }
    uint64_t lag_bytes = progress->lag_bytes + (batch->sent_bytes - batch->kept_bytes);
    bool is_near = lag_bytes <= MOVE_LAG_BYTES || batch->looks_in_vain >= LOOKS_IN_VAIN_MAX;
    if (batch->is_compared && batch->has_kept_mark && is_near &&
        source->view->now_us >= batch->hold_from_us && take_turn(source)) {
        set_hold(source, MOVE_HOLD_WRITES);
        enter(source, MOVE_SOURCE_DRAINING);
        return;
    }
    look_at_lag(source, lag_bytes);
    bool is_behind = batch->sent_bytes - batch->kept_bytes > MOVE_LAG_BYTES / 2;
    if (!batch->awaits_mark && (!batch->has_kept_mark || is_behind)) {
        batch->awaits_mark = true;
        batch->mark_bytes = batch->sent_bytes;
        send_number(source, MOVE_MARK, ++source->mark);
    }
}

static void begin_catching_up(struct move_source *source) {
    struct batch *batch = &source->batch;
    batch->has_kept_mark = false;
    batch->awaits_mark = false;
    batch->looked_us = source->view->now_us;
    batch->lag_bytes_min = UINT64_MAX;
    batch->looks_in_vain = 0;
    enter(source, MOVE_SOURCE_CATCHING_UP);
}

/* Lets the writers go on, and keeps what the target has. */
static void resume(struct move_source *source) {
    if (++source->batch.resumes == RESUMES_MAX) {
        retry(source, "Timed out waiting for the target to apply the final writes");
        return;
    }
    if (source->stage == MOVE_SOURCE_ENDING) {
        send_number(source, MOVE_RESUME, 0);
    }
    set_hold(source, MOVE_HOLD_NONE);
    begin_catching_up(source);
}

/* Lets the writers go on for a while, if transactions over shards have kept the hold too long. */
static void check_transactions(struct move_source *source) {
    struct batch *batch = &source->batch;
    const uint32_t doublings =
        batch->pin_resumes < PIN_DOUBLINGS_MAX ? batch->pin_resumes : PIN_DOUBLINGS_MAX;
    const uint64_t limit_us = (MOVE_HOLD_MS * UINT64_C(1000)) << doublings;
    batch->advanced_us = source->view->now_us; /* The target is not to blame. */
    if (since_us(source, source->stage_us) < limit_us) {
        return;
    }
    if (++batch->pin_resumes == PIN_RESUMES_MAX) {
        retry(source, "Timed out waiting for a cross-shard transaction on the source");
        return;
    }
    batch->hold_from_us = source->view->now_us + PIN_PAUSE_HOLDS * limit_us;
    set_hold(source, MOVE_HOLD_NONE);
    begin_catching_up(source);
}

/* Gives up a hold or an attempt that makes no progress. */
static void check_stall(struct move_source *source) {
    struct batch *batch = &source->batch;
    if (source->stage == MOVE_SOURCE_COPYING && batch->applied_bytes == batch->sent_bytes) {
        batch->advanced_us = source->view->now_us; /* a rate limit may leave long pauses */
    }
    if (source->stage == MOVE_SOURCE_DRAINING && batch->awaits_transactions) {
        check_transactions(source);
    } else if (source->hold >= MOVE_HOLD_WRITES) {
        const bool is_capped =
            map_has_standby(source->view->map) && batch->resumes > STANDBY_DOUBLINGS_MAX;
        const uint32_t doublings = is_capped ? STANDBY_DOUBLINGS_MAX : batch->resumes;
        if (since_us(source, batch->advanced_us) >= (MOVE_HOLD_MS * UINT64_C(1000)) << doublings) {
            resume(source);
        }
    } else if (has_stalled(source)) {
        retry(source, "The slot migration has stalled on the target shard");
    }
}

/* Sends what is there, and goes to the next stage if this one is done. */
static void advance_batch(struct move_source *source, size_t room) {
    if (source->stage != MOVE_SOURCE_ENDING) {
        send_payloads(source, room);
    }
    struct move_source_progress progress = {.has_sent_images = false};
    source->plan.data.progress(source->plan.outlet.context, &progress);
    source->batch.awaits_transactions = progress.awaits_transactions;
    if (progress.failure.error != NULL) {
        source->data_failures++;
        fail(source, progress.failure);
    } else if (source->stage == MOVE_SOURCE_COPYING && progress.has_sent_images) {
        source->plan.data.digest(source->plan.outlet.context);
        begin_catching_up(source);
    } else if (source->stage == MOVE_SOURCE_CATCHING_UP) {
        catch_up(source, &progress);
    } else if (source->stage == MOVE_SOURCE_DRAINING && progress.is_drained &&
               !progress.awaits_transactions) {
        source->batch.awaits_mark = false;
        send_number(source, MOVE_END, ++source->mark);
        enter(source, MOVE_SOURCE_ENDING);
    } else if (source->stage == MOVE_SOURCE_ENDING && source->batch.is_ready) {
        commit(source);
    }
}

/* ---- the step ---- */

static void run_batch(struct move_source *source, size_t room) {
    if (source->dialling == DIAL_LOST) {
        retry_for_link(source, "The connection to the target was lost");
        return;
    }
    enum move_source_stage stage = source->stage;
    advance_batch(source, room);
    if (source->stage == stage) {
        check_stall(source);
    }
}

static void run_stage(struct move_source *source, const struct map_move *move, size_t room) {
    switch (source->stage) {
    case MOVE_SOURCE_PAUSING:
        if (source->view->epoch == source->fence.source_epoch &&
            since_us(source, source->stage_us) >= pause_us(move)) {
            source->cause[0] = '\0';
            enter(source, MOVE_SOURCE_GREETING);
        }
        break;
    case MOVE_SOURCE_GREETING:
        greet(source, move);
        break;
    case MOVE_SOURCE_COMMITTING:
    case MOVE_SOURCE_RETRYING:
        if (since_us(source, source->proposed_us) >= move_patience_us(source->view)) {
            propose_failure(source);
        }
        break;
    default:
        run_batch(source, room);
        break;
    }
}

static void follow_map(struct move_source *source, const struct map_move *move) {
    struct move_fence fence = move_fence_of(source->view->map, move);
    bool awaits_map =
        source->stage == MOVE_SOURCE_COMMITTING || source->stage == MOVE_SOURCE_RETRYING;
    if (!move_fence_equal(&fence, &source->fence) ||
        (!awaits_map && source->view->epoch != fence.source_epoch)) {
        end_batch(source);
        hang_up(source);
        source->fence = fence;
        enter(source, MOVE_SOURCE_PAUSING);
    } else if (source->stage == MOVE_SOURCE_COMMITTING &&
               !move_has_left(move, &source->batch.slots)) {
        end_batch(source);
        enter(source, MOVE_SOURCE_GREETING);
    }
}

bool move_source_is_due(const struct move_view *view, const struct map_move *move) {
    return move->state == MAP_MOVE_RUNNING &&
           memcmp(move->source_node, view->node, MAP_ID_BYTES) == 0;
}

bool move_source_step(struct move_source *source, const struct move_view *view, struct buffer *out,
                      size_t room) {
    source->view = view;
    move_link_begin(&source->link, out, view->now_us);
    const struct map_move *move = map_move_find(view->map, source->plan.id);
    if (move == NULL || !move_source_is_due(view, move)) {
        end_batch(source);
        hang_up(source);
        return false;
    }
    follow_map(source, move);
    take_messages(source);
    if (move_link_is_silent(&source->link, move_patience_us(view))) {
        retry(source, "The target is not responding");
    }
    enum move_source_stage stage;
    do {
        stage = source->stage;
        uint64_t sent_bytes = source->batch.sent_bytes;
        run_stage(source, move, room);
        if (source->batch.sent_bytes > sent_bytes) {
            uint64_t used = source->batch.sent_bytes - sent_bytes;
            room = used < room ? room - (size_t)used : 0;
        }
    } while (source->stage != stage);
    if (source->dialling == DIAL_GREETED) {
        move_link_beat(&source->link);
    }
    return true;
}

/* ---- lifecycle and events ---- */

struct move_source *move_source_new(const struct move_source_plan *plan) {
    struct move_source *source = memory_alloc_zeroed(sizeof(*source));
    source->plan = *plan;
    return source;
}

void move_source_free(struct move_source *source) {
    move_link_close(&source->link);
    buffer_free(&source->payload);
    memory_free(source);
}

void move_source_link_up(struct move_source *source, uint64_t seed) {
    ASSERT(source->dialling == DIAL_BEGUN);
    source->dialling = DIAL_CONNECTED;
    source->cause[0] = '\0';
    move_link_open(&source->link, seed);
}

void move_source_link_down(struct move_source *source, const char *cause) {
    source->dialling = DIAL_LOST;
    source->is_target_free = false;
    snprintf(source->cause, sizeof(source->cause), "%s", cause);
    move_link_close(&source->link);
}

void move_source_link_denied(struct move_source *source, const char *cause) {
    move_source_link_down(source, cause);
    source->is_denied = true;
}

void move_source_receive(struct move_source *source, struct span bytes) {
    move_link_receive(&source->link, bytes);
}

struct move_source_figures move_source_figures(const struct move_source *source) {
    return (struct move_source_figures){
        .stage = source->stage,
        .sent_bytes = source->batch.sent_bytes,
        .applied_bytes = source->batch.applied_bytes,
        .left_bytes = source->left_bytes,
        .hold_us_max = source->hold_us_max,
        .target_saves = source->snapshot_bytes != 0,
    };
}
