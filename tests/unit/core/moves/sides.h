/* Both sides of one move, from node a to node b of maps_fill(), with a link and with data that is
 * only counted. A test sets the fields that say what the data does, and lets time pass. */
#ifndef TARN_TESTS_UNIT_MOVE_SIDES_H
#define TARN_TESTS_UNIT_MOVE_SIDES_H

#include "core/moves/move_source.h"
#include "core/moves/move_target.h"

#include "base/hash/hash.h"
#include "tests/unit/core/cluster/map/maps.h"

#define MOVED_SLOTS 4
#define LINK_SEED 77
#define ROOM_BYTES ((size_t)1024 * 1024)
#define TURN_MS 10
#define LIMIT_MS 3000000

struct side {
    unsigned char id[MAP_ID_BYTES];
    struct map *map;
    bool is_frozen;
    bool misses_maps;
    bool is_no_primary;
    enum move_hold hold;
    enum move_hold strongest_hold;
    struct buffer out;
    bool is_open; /* its stream */
    uint32_t batches;
    uint64_t bytes; /* of the stream */
    uint64_t hash;  /* of the stream */
    struct move_failure failure;
    bool proposes; /* `proposal` waits for the group */
    struct map_change proposal;
};

struct sides {
    uint64_t now_us;
    unsigned char id[MAP_ID_BYTES];
    struct move_source *source;
    struct move_target *target;
    struct side giver;
    struct side taker;
    bool is_dialling;
    bool is_linked;
    bool refuses_links;
    bool has_no_leader;
    bool is_unknown;
    struct standby_progress standby;
    uint64_t position; /* of the target's WAL; the last writes of a batch add 1 */

    uint64_t slot_bytes;
    size_t payload_bytes;
    uint32_t images;   /* payloads of each batch */
    uint32_t payloads; /* that are still to be sent */
    uint64_t lag_bytes;
    bool has_asked_digest;
    bool delays_digest;
    bool awaits_snapshot;
    uint64_t snapshot_bytes;
    uint64_t digest_error;
    bool is_stuck;  /* the target applies nothing */
    bool is_unkept; /* a replica of the target lacks the stream */
    bool is_busy;   /* the source's data cannot begin */
    bool is_pinned; /* a transaction over shards has a slot of the batch */
};

static struct sides sides; /* of the test that runs */

/* ---- what the steps call ---- */

static void side_hold(void *context, const struct slot_set *slots, enum move_hold hold) {
    struct side *side = context;
    ck_assert(!slot_set_is_empty(slots));
    side->hold = hold;
    side->strongest_hold = hold > side->strongest_hold ? hold : side->strongest_hold;
}

static void side_propose(void *context, const struct map_change *change) {
    struct side *side = context;
    ck_assert(change->kind != MAP_MOVE_COMMIT || side->hold == MOVE_HOLD_ALL);
    side->proposes = true;
    side->proposal = *change;
}

/* Tells the other side. With NULL, both. */
static void side_hang_up(void *context) {
    if (context != &sides.giver && sides.is_linked && sides.source != NULL) {
        move_source_link_down(sides.source, "Connection reset by peer");
    }
    if (context != &sides.taker && sides.is_linked && sides.target != NULL) {
        move_target_link_down(sides.target);
    }
    sides.is_linked = false;
    sides.is_dialling = false;
    buffer_clear(&sides.giver.out);
    buffer_clear(&sides.taker.out);
}

static void side_begin(void *context, const struct slot_set *batch) {
    struct side *side = context;
    ck_assert(!side->is_open && !slot_set_is_empty(batch));
    side->is_open = true;
    side->batches++;
    side->bytes = 0;
    side->hash = 0;
}

static void side_take(void *context, struct span payload) {
    struct side *side = context;
    ck_assert(side->is_open);
    side->bytes += payload.length;
    side->hash = XXH3_64bits_withSeed(payload.bytes, payload.length, side->hash);
}

static void side_end(void *context) {
    struct side *side = context;
    ck_assert(side->is_open);
    side->is_open = false;
}

static void giver_dial(void *context, const struct map_node *target) {
    (void)context;
    ck_assert(!sides.is_linked && target->id[0] == 'b');
    sides.is_dialling = true;
}

static void giver_weigh(void *context, const struct slot_set *slots, uint64_t bytes[SLOTS]) {
    (void)context;
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        bytes[slot] = sides.slot_bytes;
    }
}

static bool giver_begin(void *context, const struct slot_set *batch) {
    if (!sides.is_busy) {
        side_begin(context, batch);
        sides.payloads = sides.images;
        sides.has_asked_digest = false;
    }
    return !sides.is_busy;
}

static bool giver_next(void *context, struct buffer *payload) {
    if (sides.payloads == 0) {
        return false;
    }
    memset(buffer_reserve(payload, sides.payload_bytes), (int)sides.payloads--,
           sides.payload_bytes);
    buffer_commit(payload, sides.payload_bytes);
    side_take(context, buffer_span(payload));
    return true;
}

static void giver_digest(void *context) {
    (void)context;
    ck_assert(!sides.has_asked_digest);
    sides.has_asked_digest = true;
}

static void giver_progress(void *context, struct move_source_progress *progress) {
    (void)context;
    progress->has_sent_images = sides.payloads == 0;
    progress->lag_bytes = sides.lag_bytes;
    progress->is_drained = sides.payloads == 0;
    progress->awaits_transactions = sides.is_pinned && sides.giver.hold == MOVE_HOLD_WRITES;
    progress->has_digest = sides.has_asked_digest;
    progress->failure = sides.giver.failure;
}

static void taker_keep(void *context) {
    (void)context;
}

static void taker_progress(void *context, struct move_target_progress *progress) {
    (void)context;
    progress->applied_bytes = sides.is_stuck ? 0 : sides.taker.bytes;
    progress->is_kept = !sides.is_stuck && !sides.is_unkept;
    progress->kept_position = sides.position + (sides.taker.hold == MOVE_HOLD_ALL);
    progress->has_digest = sides.has_asked_digest && !sides.delays_digest;
    progress->awaits_snapshot = sides.awaits_snapshot;
    progress->digest = sides.digest_error;
    progress->failure = sides.taker.failure;
}

static inline struct move_outlet side_outlet(struct side *side) {
    return (struct move_outlet){
        .context = side, .hold = side_hold, .propose = side_propose, .hang_up = side_hang_up};
}

/* ---- turns ---- */

static inline const struct map_move *the_move(void) {
    return map_move_find(maps.map, sides.id);
}

static inline struct move_view side_view(struct side *side) {
    if (!side->misses_maps) {
        map_return(side->map);
        side->map = map_borrow(maps.map);
    }
    return (struct move_view){
        .map = side->map,
        .node = side->id,
        .epoch = side->is_no_primary ? 0 : map_primary_epoch(side->map, side->id),
        .is_known = !sides.is_unknown,
        .now_us = sides.now_us,
        .standby = sides.standby,
        .snapshot_bytes = sides.snapshot_bytes,
    };
}

static inline void link_begin(void) {
    if (sides.target == NULL) {
        struct move_target_plan plan = {.outlet = side_outlet(&sides.taker),
                                        .data = {.begin = side_begin,
                                                 .take = side_take,
                                                 .keep = taker_keep,
                                                 .progress = taker_progress,
                                                 .end = side_end}};
        memcpy(plan.id, sides.id, MAP_ID_BYTES);
        sides.target = move_target_new(&plan);
    }
    sides.is_linked = true;
    move_target_link_up(sides.target, LINK_SEED);
}

static inline void giver_turn(void) {
    struct move_view view = side_view(&sides.giver);
    move_source_receive(sides.source, buffer_span(&sides.taker.out));
    buffer_clear(&sides.taker.out);
    if (!move_source_step(sides.source, &view, &sides.giver.out, ROOM_BYTES)) {
        ck_assert(sides.giver.hold == MOVE_HOLD_NONE && !sides.giver.is_open);
        move_source_free(sides.source);
        sides.source = NULL;
    } else if (sides.is_dialling && sides.refuses_links) {
        move_source_link_down(sides.source, "Connection refused");
    } else if (sides.is_dialling) {
        link_begin();
        move_source_link_up(sides.source, LINK_SEED);
    }
    sides.is_dialling = false;
}

static inline void taker_turn(void) {
    struct move_view view = side_view(&sides.taker);
    move_target_receive(sides.target, buffer_span(&sides.giver.out));
    buffer_clear(&sides.giver.out);
    if (!move_target_step(sides.target, &view, &sides.taker.out)) {
        ck_assert(sides.taker.hold == MOVE_HOLD_NONE && !sides.taker.is_open);
        move_target_free(sides.target);
        sides.target = NULL;
    }
}

static inline void group_turn(struct side *side) {
    if (side->proposes && !sides.has_no_leader) {
        side->proposes = false;
        maps_apply(side->proposal);
    }
}

static inline void turn(void) {
    sides.now_us += TURN_MS * UINT64_C(1000);
    group_turn(&sides.giver);
    group_turn(&sides.taker);
    if (sides.source != NULL && !sides.giver.is_frozen) {
        giver_turn();
    }
    if (sides.target != NULL && !sides.taker.is_frozen) {
        taker_turn();
    }
}

static inline void pass_ms(uint64_t ms) {
    for (uint64_t i = 0; i < ms / TURN_MS; i++) {
        turn();
    }
}

#define AWAIT(condition)                                                                           \
    do {                                                                                           \
        for (int await_ms = 0; !(condition) && await_ms < LIMIT_MS; await_ms += TURN_MS) {         \
            turn();                                                                                \
        }                                                                                          \
        ck_assert(condition);                                                                      \
    } while (0)

static inline enum move_source_stage source_stage(void) {
    return move_source_figures(sides.source).stage;
}

/* ---- lifecycle ---- */

static inline void sides_begin(void) {
    maps_begin();
    maps_fill();
    sides = (struct sides){.now_us = 1000000, .payload_bytes = 1000, .images = 3};
    memset(sides.id, 'm', MAP_ID_BYTES);
    memset(sides.giver.id, 'a', MAP_ID_BYTES);
    memset(sides.taker.id, 'b', MAP_ID_BYTES);
    sides.taker.map = map_borrow(maps.map);
    struct map_change change = maps_slots(MAP_MOVE_BEGIN, 'a', 0, MOVED_SLOTS - 1);
    memset(change.peer, 'b', MAP_ID_BYTES);
    memcpy(change.move.id, sides.id, MAP_ID_BYTES);
    ck_assert(maps_apply(change));
    struct move_source_plan plan = {.outlet = side_outlet(&sides.giver),
                                    .data = {.weigh = giver_weigh,
                                             .begin = giver_begin,
                                             .next = giver_next,
                                             .digest = giver_digest,
                                             .progress = giver_progress,
                                             .end = side_end},
                                    .dial = giver_dial};
    memcpy(plan.id, sides.id, MAP_ID_BYTES);
    sides.source = move_source_new(&plan);
}

static inline void sides_end(void) {
    if (sides.source != NULL) {
        move_source_free(sides.source);
    }
    if (sides.target != NULL) {
        move_target_free(sides.target);
    }
    map_return(sides.giver.map);
    map_return(sides.taker.map);
    buffer_free(&sides.giver.out);
    buffer_free(&sides.taker.out);
    maps_end();
}

#endif
