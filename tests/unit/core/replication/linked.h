/* A feed and a follower, joined by buffers, for tests of what they say to each other. */
#ifndef TARN_TESTS_UNIT_REPLICATION_LINKED_H
#define TARN_TESTS_UNIT_REPLICATION_LINKED_H

#include "core/replication/feed.h"
#include "core/replication/follower.h"

#include "base/memory.h"
#include "core/store/features.h"
#include "tests/unit/core/replication/redis_log.h"

#include <errno.h>

#define SEED 5

struct fixture {
    struct redis_log log;
    struct lineage *lineage; /* of both */
    struct lineage *seen;    /* by the feed, when it last asked */
    struct feed *feed;
    struct follower *follower;
    struct replica_slots *slots;
    struct buffer down;
    struct buffer up;
    uint64_t end; /* of the replica's log */
    struct follower_progress progress;
    size_t frames;
    int images_told; /* chunk, slot, end */
    size_t turns;    /* that the replica was told ... */
    size_t turned;   /* ... the last behind so many frames */
    bool withholds_plan;
    bool gives_held; /* frames that the disk does not take */
    /* The node is promoted, and writes, when the feed asks for this next. */
    bool is_promoted_at_end;
    bool is_promoted_at_frame;
    struct buffer held;
    /* Slots that differ, as the replica was told. */
    struct slot_set differing;
    bool is_outvoted;
    bool keeps_differing; /* until the images are whole */
    size_t awaited;       /* slots that are missing */
    size_t fetches;
    uint64_t fetched;  /* the number of the last fetch ... */
    size_t fetched_at; /* ... that came behind so many frames */
    uint64_t answered; /* the number of the last value */
};

/* ---- the primary ---- */

static inline const struct lineage *source_lineage(void *context) {
    struct fixture *fixture = context;
    *fixture->seen = *fixture->lineage;
    return fixture->seen;
}

static inline uint64_t source_start(void *context) {
    (void)context;
    return 0;
}

static inline void append(struct fixture *fixture) {
    redis_log_set(&fixture->log, 0, "key", "value");
    redis_log_frame(&fixture->log);
}

static inline void turn(struct fixture *fixture) {
    struct history_origin origin = oplog_fork(fixture->log.oplog);
    lineage_add(fixture->lineage, &origin.history, origin.begin);
}

/* Once. */
static inline void promote_if_due(struct fixture *fixture, bool *is_due) {
    if (*is_due) {
        *is_due = false;
        turn(fixture);
        append(fixture);
    }
}

static inline uint64_t source_end(void *context) {
    struct fixture *fixture = context;
    promote_if_due(fixture, &fixture->is_promoted_at_end);
    return redis_log_end(&fixture->log);
}

static inline bool source_held(void *context, uint64_t position, struct oplog_frame *frame) {
    struct fixture *fixture = context;
    promote_if_due(fixture, &fixture->is_promoted_at_frame);
    return fixture->gives_held &&
           oplog_read_held(fixture->log.oplog, position, &fixture->held, frame);
}

static inline bool source_changed(void *context, uint64_t since, struct slot_set *slots) {
    (void)context;
    (void)since;
    (void)slots;
    return false;
}

static inline bool source_images_begin(void *context, const struct slot_set *slots) {
    struct fixture *fixture = context;
    ck_assert_uint_eq(slot_set_count(slots), 1);
    fixture->images_told = 0;
    return true;
}

/* One chunk, its slot, and the end. */
static inline enum feed_image source_images_next(void *context, struct buffer *chunk,
                                                 struct message_slot *slots, size_t *count) {
    struct fixture *fixture = context;
    switch (fixture->images_told++) {
    case 0:
        buffer_append(chunk, "an image", 8);
        return FEED_IMAGE_CHUNK;
    case 1:
        *count = 1;
        slots[0] = (struct message_slot){.slot = 7, .position = source_end(context)};
        return FEED_IMAGE_SLOTS;
    default:
        return FEED_IMAGE_END;
    }
}

static inline void source_images_end(void *context) {
    (void)context;
}

static inline void source_value(void *context, const struct message_value *value) {
    struct fixture *fixture = context;
    ck_assert(span_is(value->part, "a value"));
    fixture->answered = value->number;
}

static inline bool source_admits(void *context, const struct message_hello *hello) {
    (void)hello;
    return !((const struct fixture *)context)->withholds_plan;
}

/* ---- the replica ---- */

static inline void target_log(void *context, struct follower_log *log) {
    const struct fixture *fixture = context;
    log->lineage = *fixture->lineage;
    log->end = fixture->end;
}

static inline enum follower_change target_cut(void *context, const struct message_plan *plan,
                                              struct slot_set *touched, struct buffer *report) {
    (void)context;
    (void)plan;
    (void)touched;
    (void)report;
    return FOLLOWER_CHANGE_FAILED;
}

static inline enum follower_change target_reset(void *context, const struct message_plan *plan,
                                                struct buffer *report) {
    (void)context;
    (void)plan;
    (void)report;
    return FOLLOWER_CHANGE_FAILED;
}

static inline void target_await(void *context, const struct slot_set *slots) {
    struct fixture *fixture = context;
    fixture->awaited = slot_set_count(slots);
}

static inline bool target_heal(void *context, const struct slot_set *slots, bool is_outvoted) {
    struct fixture *fixture = context;
    fixture->differing = *slots;
    fixture->is_outvoted = is_outvoted;
    return fixture->keeps_differing;
}

static inline void target_fetch(void *context, const struct message_fetch *fetch) {
    struct fixture *fixture = context;
    fixture->fetches++;
    fixture->fetched = fetch->number;
    fixture->fetched_at = fixture->frames;
}

static inline bool target_image(void *context, struct span chunk, struct buffer *report) {
    (void)context;
    (void)report;
    return span_is(chunk, "an image");
}

static inline bool target_slot(void *context, const struct message_slot *slot,
                               struct buffer *report) {
    (void)context;
    (void)report;
    return slot->slot == 7;
}

static inline bool target_complete(void *context, struct buffer *report) {
    (void)context;
    (void)report;
    return true;
}

static inline bool target_turn(void *context, const struct message_turn *turn,
                               struct buffer *report) {
    struct fixture *fixture = context;
    (void)report;
    fixture->turns++;
    fixture->turned = fixture->frames;
    return turn->position == fixture->end;
}

static inline bool target_frame(void *context, const struct message_frame *frame,
                                struct buffer *report) {
    struct fixture *fixture = context;
    (void)report;
    fixture->end = frame->position + OPLOG_FRAME_HEADER_BYTES + frame->length;
    fixture->frames++;
    return true;
}

/* ---- both ---- */

/* The versions are what each end was told in the handshake. */
static inline void fixture_begin_with(struct fixture *fixture, int64_t now_ms, bool misses_slot,
                                      const uint32_t versions[2]) {
    *fixture = (struct fixture){.down = BUFFER_EMPTY, .up = BUFFER_EMPTY};
    redis_log_open(&fixture->log, 0);
    struct history_origin origin = oplog_origin(fixture->log.oplog);
    fixture->lineage = memory_alloc_zeroed(sizeof(*fixture->lineage));
    fixture->seen = memory_alloc_zeroed(sizeof(*fixture->seen));
    lineage_add(fixture->lineage, &origin.history, 0);
    fixture->slots = memory_alloc_zeroed(sizeof(*fixture->slots));
    if (misses_slot) {
        slot_set_add(&fixture->slots->missing, 7);
    }
    fixture->feed = feed_new(&(struct feed_plan){
        .source = {.context = fixture,
                   .log = &fixture->log.disk,
                   .lineage = source_lineage,
                   .start = source_start,
                   .end = source_end,
                   .held = source_held,
                   .changed = source_changed,
                   .images_begin = source_images_begin,
                   .images_next = source_images_next,
                   .images_end = source_images_end,
                   .value = source_value,
                   .admits = source_admits},
        .node_id = {1},
        .features = FEATURES_KNOWN,
        .version = versions[0],
        .seed = SEED,
        .now_ms = now_ms,
    });
    fixture->follower = follower_new(&(struct follower_plan){
        .target = {.context = fixture,
                   .log = target_log,
                   .cut = target_cut,
                   .reset = target_reset,
                   .await = target_await,
                   .heal = target_heal,
                   .fetch = target_fetch,
                   .image = target_image,
                   .slot = target_slot,
                   .complete = target_complete,
                   .turn = target_turn,
                   .frame = target_frame},
        .slots = fixture->slots,
        .node_id = {2},
        .version = versions[1],
        .seed = SEED,
        .now_ms = now_ms,
    });
}

static inline void fixture_begin(struct fixture *fixture, int64_t now_ms, bool misses_slot) {
    fixture_begin_with(fixture, now_ms, misses_slot,
                       (uint32_t[]){MESSAGE_VERSION, MESSAGE_VERSION});
}

static inline void fixture_end(struct fixture *fixture) {
    feed_free(fixture->feed);
    follower_free(fixture->follower);
    buffer_free(&fixture->down);
    buffer_free(&fixture->up);
    buffer_free(&fixture->held);
    memory_free(fixture->lineage);
    memory_free(fixture->seen);
    memory_free(fixture->slots);
    redis_log_close(&fixture->log);
}

/* Bytes that the replica says. */
static inline size_t replica_speaks(struct fixture *fixture, int64_t now_ms) {
    follower_fill(fixture->follower, &fixture->up, &fixture->progress, now_ms);
    size_t length = fixture->up.length;
    ck_assert_msg(feed_receive(fixture->feed, buffer_span(&fixture->up), now_ms), "%s",
                  feed_reason(fixture->feed));
    buffer_clear(&fixture->up);
    return length;
}

static inline size_t primary_speaks(struct fixture *fixture, int64_t now_ms) {
    ck_assert_msg(feed_fill(fixture->feed, &fixture->down, 100000, now_ms), "%s",
                  feed_reason(fixture->feed));
    size_t length = fixture->down.length;
    ck_assert_msg(follower_receive(fixture->follower, buffer_span(&fixture->down), now_ms), "%s",
                  follower_reason(fixture->follower));
    buffer_clear(&fixture->down);
    return length;
}

/* Until both are in the log. */
static inline void link_up(struct fixture *fixture, int64_t now_ms) {
    for (int i = 0; i < 10; i++) {
        replica_speaks(fixture, now_ms);
        primary_speaks(fixture, now_ms);
    }
    ck_assert_int_eq(feed_stage(fixture->feed), FEED_LOG);
    ck_assert_int_eq(follower_stage(fixture->follower), FOLLOWER_LOG);
}

static inline struct feed_figures figures_of(const struct fixture *fixture) {
    struct feed_figures figures;
    feed_figures_read(fixture->feed, &figures);
    return figures;
}

#endif
