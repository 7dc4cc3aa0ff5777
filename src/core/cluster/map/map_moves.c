#include "core/cluster/map/map_moves.h"

#include "base/memory.h"
#include "core/cluster/map/map_change.h"

#include <stdio.h>

/* ---- questions ---- */

const struct map_move *map_move_find(const struct map *map, const unsigned char id[MAP_ID_BYTES]) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        if (memcmp(map->moves[i].id, id, MAP_ID_BYTES) == 0) {
            return &map->moves[i];
        }
    }
    return NULL;
}

const struct map_move *map_move_of_slot(const struct map *map, uint16_t slot) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state == MAP_MOVE_RUNNING && slot_set_has(&move->left, slot)) {
            return move;
        }
    }
    return NULL;
}

uint16_t map_move_source(const struct map *map, const struct map_move *move) {
    return map_find_shard(map, move->source);
}

uint16_t map_move_target(const struct map *map, const struct map_move *move) {
    return map_find_shard(map, move->target);
}

void map_add_arriving_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state == MAP_MOVE_RUNNING && map_move_target(map, move) == shard) {
            slot_set_add_all(slots, &move->left);
        }
    }
}

void map_add_leaving_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state == MAP_MOVE_RUNNING && map_move_source(map, move) == shard) {
            slot_set_add_all(slots, &move->left);
        }
    }
}

/* Adds the slots that the move has committed. */
static void add_committed_slots(const struct map_move *move, struct slot_set *slots) {
    struct slot_set committed = move->slots;
    slot_set_remove_all(&committed, &move->left);
    slot_set_add_all(slots, &committed);
}

void map_add_sent_slots(const struct map *map, uint16_t shard, uint64_t after_index,
                        struct slot_set *slots) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (map_move_source(map, move) == shard &&
            (move->state == MAP_MOVE_RUNNING || move->ended_index > after_index)) {
            add_committed_slots(move, slots);
        }
    }
}

void map_add_retained_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    struct slot_set retained = {.bits = {0}};
    bool is_source = false;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        if (map_move_source(map, &map->moves[i]) == shard) {
            add_committed_slots(&map->moves[i], &retained);
            is_source = true;
        }
    }
    /* After a drain, the sharded databases can change. A copy then spreads from the anchor to all
     * slots, or comes to belong to the anchor. */
    const bool is_drained = is_source && map->shards[shard].slots == 0;
    if (is_drained && slot_set_has(&retained, SLOT_ANCHOR)) {
        slot_set_fill(&retained);
    } else if (is_drained) {
        slot_set_add(&retained, SLOT_ANCHOR);
    }
    slot_set_add_all(slots, &retained);
}

void map_add_unreceived_slots(const struct map *map, uint16_t shard, struct slot_set *slots) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        if (map_move_target(map, &map->moves[i]) == shard) {
            slot_set_add_all(slots, &map->moves[i].left);
        }
    }
}

uint32_t map_moves_running(const struct map *map) {
    uint32_t count = 0;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        count += map->moves[i].state == MAP_MOVE_RUNNING;
    }
    return count;
}

/* ---- the list ---- */

static void add(struct map *map, const struct map_move *move) {
    map->moves = memory_realloc(map->moves, (map->moves_count + 1U) * sizeof(*move));
    map->moves[map->moves_count++] = *move;
}

/* Forgets the moves that ended first, until at most MAP_MOVES_ENDED_MAX are left. So a move that
 * ran for long is still there when its client asks how it ended. */
static void forget_ended(struct map *map) {
    while (map->moves_count - map_moves_running(map) > MAP_MOVES_ENDED_MAX) {
        struct map_move *first = NULL;
        for (struct map_move *move = map->moves; move < map->moves + map->moves_count; move++) {
            if (move->state != MAP_MOVE_RUNNING &&
                (first == NULL || move->ended_index < first->ended_index)) {
                first = move;
            }
        }
        ASSERT(first != NULL);
        map->moves_count--;
        memmove(first, first + 1, (size_t)(map->moves + map->moves_count - first) * sizeof(*first));
    }
}

static void set_error(struct map_move *move, const char *error) {
    snprintf(move->error, sizeof(move->error), "%s", error);
}

static void end(const struct map *map, struct map_move *move, enum map_move_state state) {
    move->state = state;
    move->ended_index = map->index;
}

/* ---- fitting the map ---- */

/* Returns the first slot of the set that the shard does not own, or SLOTS. */
static uint32_t first_foreign_slot(const struct map *map, uint16_t shard,
                                   const struct slot_set *slots) {
    uint32_t slot = slot_set_next(slots, 0);
    while (slot < SLOTS && map->slots[slot].owner == shard) {
        slot = slot_set_next(slots, slot + 1);
    }
    return slot;
}

/* Returns why a running move cannot go on in this map, or NULL. */
static const char *find_obstacle(const struct map *map, const struct map_move *move) {
    uint16_t source = map_move_source(map, move);
    if (source == MAP_NOBODY) {
        return "The source shard has left the cluster";
    }
    if (map_move_target(map, move) == MAP_NOBODY) {
        return "The target shard has left the cluster";
    }
    return first_foreign_slot(map, source, &move->left) < SLOTS
               ? "The source no longer owns all of the slots"
               : NULL;
}

static void copy_primary_id(unsigned char id[MAP_ID_BYTES], const struct map *map, uint16_t shard) {
    memcpy(id, map->nodes[map->shards[shard].primary].id, MAP_ID_BYTES);
}

void map_moves_settle(struct map *map) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        struct map_move *move = &map->moves[i];
        if (move->state != MAP_MOVE_RUNNING) {
            continue;
        }
        const char *obstacle = find_obstacle(map, move);
        if (obstacle != NULL) {
            set_error(move, obstacle);
            end(map, move, MAP_MOVE_FAILED);
        } else {
            copy_primary_id(move->source_node, map, map_move_source(map, move));
            copy_primary_id(move->target_node, map, map_move_target(map, move));
        }
    }
    forget_ended(map);
}

void map_moves_abandon(struct map *map, const char *error) {
    for (uint16_t i = 0; i < map->moves_count; i++) {
        struct map_move *move = &map->moves[i];
        if (move->state == MAP_MOVE_RUNNING) {
            set_error(move, error);
            move->state = MAP_MOVE_FAILED;
        }
        move->ended_index = 0;
    }
    slot_set_clear(&map->moved);
    forget_ended(map);
}

void map_moves_adopt(struct map *map, const struct map *other) {
    slot_set_add_all(&map->moved, &other->moved);
    for (uint16_t i = 0; i < other->moves_count; i++) {
        const struct map_move *move = &other->moves[i];
        if (move->state == MAP_MOVE_RUNNING && map_move_find(map, move->id) == NULL &&
            map_moves_running(map) < MAP_MOVES_RUNNING_MAX) {
            add(map, move);
        }
    }
    map_moves_settle(map);
}

/* ---- changes ---- */

__attribute__((format(printf, 2, 3))) static bool refuse(struct buffer *report, const char *format,
                                                         ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(report, format, arguments);
    va_end(arguments);
    return false;
}

/* Checks that the shard owns the slots, and that none of them is on its way already. */
static bool can_leave(const struct map *map, uint16_t shard, const struct slot_set *slots,
                      struct buffer *report) {
    struct slot_set busy = {.bits = {0}};
    map_add_leaving_slots(map, shard, &busy);
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        const struct map_slot *place = &map->slots[slot];
        if (place->owner != shard) {
            return refuse(report, "ERR Slot %u is not served by the source node", slot);
        }
        if (slot_set_has(&busy, (uint16_t)slot)) {
            return refuse(report, "ERR Slot %u is already being migrated", slot);
        }
        if (place->migrating_to != MAP_NOBODY || place->importer != MAP_NOBODY) {
            return refuse(report,
                          "ERR Slot %u is being migrated with CLUSTER SETSLOT: finish that first",
                          slot);
        }
    }
    return !slot_set_is_empty(slots) || refuse(report, "ERR No slots were specified");
}

static bool apply_begin(struct map *map, const struct map_change *change, struct buffer *report) {
    uint16_t source = map_find(map, change->node);
    uint16_t target = map_find(map, change->peer);
    char text[MAP_ID_TEXT_BYTES];
    if (source == MAP_NOBODY || target == MAP_NOBODY) {
        return refuse(report, "ERR Unknown node %s",
                      map_id_format(text, source == MAP_NOBODY ? change->node : change->peer));
    }
    source = map->nodes[source].shard;
    target = map->nodes[target].shard;
    if (source == target) {
        return refuse(report, "ERR Source and target are the same shard");
    }
    if (map_move_find(map, change->move.id) != NULL) {
        return refuse(report, "ERR Slot migration %s already exists",
                      map_id_format(text, change->move.id));
    }
    if (map_moves_running(map) == MAP_MOVES_RUNNING_MAX) {
        return refuse(report,
                      "ERR %d migrations are running, which is the maximum. Wait for one to finish",
                      MAP_MOVES_RUNNING_MAX);
    }
    if (!can_leave(map, source, &change->slots, report)) {
        return false;
    }
    struct map_move move = {
        .state = MAP_MOVE_RUNNING,
        .is_balancing = change->flag,
        .created_ms = change->move.time_ms,
        .updated_ms = change->move.time_ms,
        .rate_max = change->move.rate_max,
        .slots = change->slots,
        .left = change->slots,
    };
    memcpy(move.id, change->move.id, MAP_ID_BYTES);
    memcpy(move.source, map->shards[source].id, MAP_ID_BYTES);
    memcpy(move.target, map->shards[target].id, MAP_ID_BYTES);
    add(map, &move);
    slot_set_add_all(&map->moved, &change->slots);
    return true;
}

static bool apply_commit(const struct map *map, struct map_move *move,
                         const struct map_change *change, struct buffer *report) {
    struct slot_set others = change->slots;
    slot_set_remove_all(&others, &move->left);
    if (!slot_set_is_empty(&others) || slot_set_is_empty(&change->slots)) {
        return refuse(report, "ERR These slots are not among the remaining slots of the migration");
    }
    if (map->shards[map_move_source(map, move)].epoch != change->move.source_epoch ||
        map->shards[map_move_target(map, move)].epoch != change->move.target_epoch) {
        return refuse(report, "ERR A primary has changed since the slots were copied");
    }
    slot_set_remove_all(&move->left, &change->slots);
    move->bytes += change->move.bytes;
    move->failures = 0;
    if (slot_set_is_empty(&move->left)) {
        end(map, move, MAP_MOVE_COMPLETED);
    }
    return true;
}

static void apply_retry(const struct map *map, struct map_move *move, const char *error) {
    set_error(move, error);
    move->attempt++;
    if (++move->failures >= MAP_MOVE_RETRIES_MAX) {
        end(map, move, MAP_MOVE_FAILED);
    }
}

bool map_moves_apply(struct map *map, const struct map_change *change, struct buffer *report) {
    map_moves_settle(map); /* after the entry's earlier changes */
    if (change->kind == MAP_MOVE_BEGIN) {
        return apply_begin(map, change, report);
    }
    const struct map_move *found = map_move_find(map, change->move.id);
    if (found == NULL || found->state != MAP_MOVE_RUNNING) {
        /* Cancelling a move that has ended is no error, so that the other changes of the same entry
         * are applied. */
        return change->kind == MAP_MOVE_CANCEL ||
               refuse(report, "ERR The slot migration is no longer running");
    }
    struct map_move *move = &map->moves[found - map->moves];
    bool is_of_attempt = change->kind == MAP_MOVE_COMMIT || change->kind == MAP_MOVE_RETRY;
    if (is_of_attempt && change->move.attempt != move->attempt) {
        return refuse(report,
                      "ERR The request is out of date: the slot migration has been restarted");
    }
    if (move->updated_ms < change->move.time_ms) {
        move->updated_ms = change->move.time_ms;
    }
    if (move->hold_us_max < change->move.hold_us) {
        move->hold_us_max = change->move.hold_us;
    }
    if (change->kind == MAP_MOVE_COMMIT) {
        return apply_commit(map, move, change, report);
    }
    if (change->kind == MAP_MOVE_RETRY) {
        apply_retry(map, move, change->move.error);
    } else if (change->kind == MAP_MOVE_FAIL) {
        set_error(move, change->move.error);
        end(map, move, MAP_MOVE_FAILED);
    } else {
        end(map, move, MAP_MOVE_CANCELLED);
    }
    return true;
}
