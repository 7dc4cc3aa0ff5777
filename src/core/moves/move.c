#include "core/moves/move.h"

/* A proposal is given up after so many node timeouts (member_wish_ms()). */
#define PATIENCE_NODE_TIMEOUTS 5
#define PATIENCE_MS_MAX 300000

const struct map_move *move_find_running(const struct map *map,
                                         const unsigned char id[MAP_ID_BYTES]) {
    const struct map_move *move = map_move_find(map, id);
    return move != NULL && move->state == MAP_MOVE_RUNNING ? move : NULL;
}

struct move_fence move_fence_of(const struct map *map, const struct map_move *move) {
    return (struct move_fence){
        .attempt = move->attempt,
        .source_epoch = map->shards[map_move_source(map, move)].epoch,
        .target_epoch = map->shards[map_move_target(map, move)].epoch,
    };
}

bool move_fence_equal(const struct move_fence *one, const struct move_fence *other) {
    return one->attempt == other->attempt && one->source_epoch == other->source_epoch &&
           one->target_epoch == other->target_epoch;
}

bool move_has_left(const struct map_move *move, const struct slot_set *slots) {
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        if ((slots->bits[i] & ~move->left.bits[i]) != 0) {
            return false;
        }
    }
    return true;
}

uint64_t move_patience_us(const struct move_view *view) {
    if (view->node_timeout_ms > PATIENCE_MS_MAX / PATIENCE_NODE_TIMEOUTS) {
        return PATIENCE_MS_MAX * UINT64_C(1000);
    }
    uint64_t patience_ms = PATIENCE_NODE_TIMEOUTS * view->node_timeout_ms;
    return (patience_ms > MOVE_PATIENCE_MS_MIN ? patience_ms : MOVE_PATIENCE_MS_MIN) * 1000;
}

struct map_change move_change(enum map_change_kind kind, const unsigned char id[MAP_ID_BYTES],
                              const struct move_fence *fence, const struct move_view *view) {
    struct map_change change = {
        .kind = kind,
        .move = {.time_ms = view->wall_ms,
                 .attempt = fence->attempt,
                 .source_epoch = fence->source_epoch,
                 .target_epoch = fence->target_epoch},
    };
    memcpy(change.move.id, id, MAP_ID_BYTES);
    return change;
}
