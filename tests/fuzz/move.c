/* The messages of a move. Each one that can be read is written again as the same bytes. Then both
 * steps get it from their peer: whatever the order, a stream gets payloads only while it is open,
 * the target takes only slots of the move, and the source commits only under a hold.
 *
 * The input: frames, each: kind 1, length of the body 2, body. Header and checksum are added here.
 * Kind 0 lets 10 ms pass for each byte of its body. The input is also read as it is. */
#include "base/bytes.h"
#include "base/hash/hash.h"
#include "core/moves/move_message.h"
#include "core/moves/move_source.h"
#include "core/moves/move_target.h"

#define FRAME_HEAD_BYTES 3
#define FRAMES_MAX 64

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

struct side {
    unsigned char id[MAP_ID_BYTES];
    bool is_open;
    bool is_dialling;
    enum move_hold hold;
};

static void hold(void *context, const struct slot_set *slots, enum move_hold level) {
    struct side *side = context;
    ASSERT(side->is_open && !slot_set_is_empty(slots));
    side->hold = level;
}

static void propose(void *context, const struct map_change *change) {
    const struct side *side = context;
    ASSERT(change->kind != MAP_MOVE_COMMIT || side->hold == MOVE_HOLD_ALL);
}

static void do_nothing(void *context) {
    (void)context;
}

static void dial(void *context, const struct map_node *target) {
    (void)target;
    ((struct side *)context)->is_dialling = true;
}

/* The move has slot 0 only. */
static void begin(void *context, const struct slot_set *batch) {
    struct side *side = context;
    ASSERT(!side->is_open && slot_set_has(batch, 0) && slot_set_count(batch) == 1);
    side->is_open = true;
}

static void end(void *context) {
    struct side *side = context;
    ASSERT(side->is_open);
    side->is_open = false;
}

static void weigh(void *context, const struct slot_set *slots, uint64_t bytes[SLOTS]) {
    (void)context;
    bytes[slot_set_next(slots, 0)] = 1;
}

static bool source_begin(void *context, const struct slot_set *batch) {
    begin(context, batch);
    return true;
}

static bool next(void *context, struct buffer *payload) {
    ASSERT(((struct side *)context)->is_open && payload->length == 0);
    return false;
}

static void source_progress(void *context, struct move_source_progress *progress) {
    ASSERT(((struct side *)context)->is_open);
    *progress = (struct move_source_progress){
        .has_sent_images = true, .is_drained = true, .has_digest = true};
}

static void take(void *context, struct span payload) {
    const struct side *side = context;
    ASSERT(side->is_open && side->hold == MOVE_HOLD_NONE);
    (void)payload;
}

static void target_progress(void *context, struct move_target_progress *progress) {
    ASSERT(((struct side *)context)->is_open);
    *progress = (struct move_target_progress){.is_kept = true, .has_digest = true};
}

/* Returns a map of index 1 with nodes a and b, and the move m of slot 0 from a to b. */
static struct map *make_map(void) {
    static const enum map_change_kind kinds[] = {MAP_NODE_ADD, MAP_NODE_ADD, MAP_SLOTS_ADD,
                                                 MAP_MOVE_BEGIN};
    struct buffer entry = BUFFER_EMPTY;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        struct map_change change = {.kind = kinds[i], .facts = {.ip = "::1", .port = 1}};
        memset(change.node, "abaa"[i], MAP_ID_BYTES);
        memset(change.peer, "ABbb"[i], MAP_ID_BYTES);
        memset(change.move.id, 'm', MAP_ID_BYTES);
        slot_set_add(&change.slots, 0);
        map_change_write(&change, &entry);
    }
    struct buffer report = BUFFER_EMPTY;
    struct map *empty = map_new((unsigned char[MAP_ID_BYTES]){'g'});
    struct map *map = map_change_apply(empty, 1, buffer_span(&entry), &report);
    ASSERT(map != NULL);
    map_return(empty);
    buffer_free(&entry);
    buffer_free(&report);
    return map;
}

struct run {
    struct map *map;
    uint64_t now_us;
    struct side giver;
    struct side taker;
    struct move_source *source;
    struct move_target *target;
};

static struct move_view view_of(const struct run *run, const struct side *side) {
    return (struct move_view){.map = run->map,
                              .node = side->id,
                              .epoch = map_primary_epoch(run->map, side->id),
                              .is_known = true,
                              .now_us = run->now_us};
}

static void step(struct run *run, struct span bytes) {
    struct buffer out = BUFFER_EMPTY;
    struct move_view view = view_of(run, &run->giver);
    move_source_receive(run->source, bytes);
    move_source_step(run->source, &view, &out, 1);
    if (run->giver.is_dialling) {
        run->giver.is_dialling = false;
        move_source_link_up(run->source, 0);
        move_source_step(run->source, &view, &out, 1);
    }
    view = view_of(run, &run->taker);
    move_target_receive(run->target, bytes);
    if (!move_target_step(run->target, &view, &out)) {
        ASSERT(!run->taker.is_open && run->taker.hold == MOVE_HOLD_NONE);
        move_target_link_up(run->target, 0);
    }
    buffer_free(&out);
}

static void run_begin(struct run *run) {
    static struct map *map; /* it costs more to make than a run */
    map = map == NULL ? make_map() : map;
    *run = (struct run){.map = map, .now_us = 1};
    memset(run->giver.id, 'a', MAP_ID_BYTES);
    memset(run->taker.id, 'b', MAP_ID_BYTES);
    struct move_source_plan source = {
        .outlet = {&run->giver, hold, propose, do_nothing},
        .data = {weigh, source_begin, next, do_nothing, source_progress, nullptr, end},
        .dial = dial};
    struct move_target_plan target = {.outlet = {&run->taker, hold, propose, do_nothing},
                                      .data = {begin, take, do_nothing, target_progress, end}};
    memset(source.id, 'm', MAP_ID_BYTES);
    memset(target.id, 'm', MAP_ID_BYTES);
    run->source = move_source_new(&source);
    run->target = move_target_new(&target);
    step(run, span_of(NULL, 0));
}

static void check_round_trip(struct span bytes) {
    struct span rest = bytes;
    struct move_message message;
    if (move_message_read(&rest, 0, &message) == MOVE_MESSAGE_DONE) {
        struct buffer again = BUFFER_EMPTY;
        move_message_write(&again, 0, &message);
        ASSERT(span_equal(buffer_span(&again), span_of(bytes.bytes, bytes.length - rest.length)));
        buffer_free(&again);
    }
}

static void run_frame(struct run *run, unsigned kind, struct span body) {
    struct buffer message = BUFFER_EMPTY;
    if (kind == 0) {
        run->now_us += body.length * 10000;
    } else {
        char header[MOVE_HEADER_BYTES];
        bytes_store_u32(header, (uint32_t)body.length);
        bytes_store_u32(header + 4, kind);
        bytes_store_u64(header + 8,
                        XXH3_64bits_withSeed(body.bytes, body.length, bytes_load_u64(header)));
        buffer_append(&message, header, sizeof(header));
        buffer_append_span(&message, body);
        check_round_trip(buffer_span(&message));
    }
    step(run, buffer_span(&message));
    buffer_free(&message);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct span rest = span_of(bytes, length);
    check_round_trip(rest);
    struct run run;
    run_begin(&run);
    for (int i = 0; i < FRAMES_MAX && rest.length >= FRAME_HEAD_BYTES; i++) {
        size_t wanted = bytes_load_u16(rest.bytes + 1);
        size_t there = rest.length - FRAME_HEAD_BYTES;
        struct span body = span_of(rest.bytes + FRAME_HEAD_BYTES, wanted < there ? wanted : there);
        run_frame(&run, (unsigned char)rest.bytes[0], body);
        rest = span_of(body.bytes + body.length, there - body.length);
    }
    move_source_free(run.source);
    move_target_free(run.target);
    return 0;
}
