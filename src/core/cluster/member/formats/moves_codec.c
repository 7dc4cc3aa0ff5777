#include "core/cluster/member/formats/moves_codec.h"

#include "base/memory.h"

static void put_slots(struct buffer *out, const struct slot_set *slots) {
    size_t count_at = out->length;
    uint16_t count = 0;
    fields_put_u16(out, 0);
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; count++) {
        fields_put_u16(out, (uint16_t)slot);
        slot = slot_set_next_missing(slots, slot);
        fields_put_u16(out, (uint16_t)(slot - 1));
    }
    bytes_store_u16(out->bytes + count_at, count);
}

static void put_move(struct buffer *out, const struct map_move *move) {
    buffer_append(out, move->id, MAP_ID_BYTES);
    buffer_append(out, move->source, MAP_ID_BYTES);
    buffer_append(out, move->target, MAP_ID_BYTES);
    buffer_append(out, move->source_node, MAP_ID_BYTES);
    buffer_append(out, move->target_node, MAP_ID_BYTES);
    fields_put_u8(out, move->state);
    fields_put_u8(out, move->is_balancing);
    fields_put_u32(out, move->failures);
    fields_put_u64(out, move->attempt);
    fields_put_u64(out, move->created_ms);
    fields_put_u64(out, move->updated_ms);
    fields_put_u64(out, move->ended_index);
    fields_put_u64(out, move->bytes);
    fields_put_u64(out, move->hold_us_max);
    fields_put_u64(out, move->rate_max);
    fields_put_text(out, move->error);
    put_slots(out, &move->slots);
    put_slots(out, &move->left);
}

void moves_write(const struct map *map, struct buffer *out) {
    put_slots(out, &map->moved);
    fields_put_u16(out, map->moves_count);
    for (uint16_t i = 0; i < map->moves_count; i++) {
        put_move(out, &map->moves[i]);
    }
}

static void take_slots(struct fields *fields, struct slot_set *slots) {
    uint32_t from = 0;
    for (uint16_t count = fields_take_u16(fields); count > 0 && !fields->is_bad; count--) {
        uint32_t first = fields_take_u16(fields);
        uint32_t last = fields_take_u16(fields);
        fields->is_bad |= first < from || last < first || last >= SLOTS;
        for (uint32_t slot = first; slot <= last && !fields->is_bad; slot++) {
            slot_set_add(slots, (uint16_t)slot);
        }
        from = last + 2;
    }
}

static void take_id(struct fields *fields, unsigned char id[MAP_ID_BYTES]) {
    const struct raft_id taken = fields_take_id(fields);
    memcpy(id, taken.bytes, MAP_ID_BYTES);
}

static void take_move(struct fields *fields, struct map_move *move) {
    take_id(fields, move->id);
    take_id(fields, move->source);
    take_id(fields, move->target);
    take_id(fields, move->source_node);
    take_id(fields, move->target_node);
    unsigned state = fields_take_u8(fields);
    unsigned is_balancing = fields_take_u8(fields);
    fields->is_bad |= state < MAP_MOVE_RUNNING || state > MAP_MOVE_CANCELLED || is_balancing > 1;
    move->state = fields->is_bad ? MAP_MOVE_FAILED : (enum map_move_state)state;
    move->is_balancing = is_balancing == 1;
    move->failures = fields_take_u32(fields);
    move->attempt = fields_take_u64(fields);
    move->created_ms = fields_take_u64(fields);
    move->updated_ms = fields_take_u64(fields);
    move->ended_index = fields_take_u64(fields);
    move->bytes = fields_take_u64(fields);
    move->hold_us_max = fields_take_u64(fields);
    move->rate_max = fields_take_u64(fields);
    fields_take_text(fields, move->error, sizeof(move->error));
    take_slots(fields, &move->slots);
    take_slots(fields, &move->left);
}

void moves_read(struct map *map, struct fields *fields) {
    take_slots(fields, &map->moved);
    uint16_t count = fields_take_u16(fields);
    fields->is_bad |= count > MAP_MOVES_RUNNING_MAX + MAP_MOVES_ENDED_MAX;
    if (count == 0 || fields->is_bad) {
        return;
    }
    map->moves = memory_alloc_zeroed(count * sizeof(*map->moves));
    while (map->moves_count < count && !fields->is_bad) {
        struct map_move *move = &map->moves[map->moves_count++];
        take_move(fields, move);
        fields->is_bad |=
            move->state == MAP_MOVE_RUNNING &&
            (map_move_source(map, move) == MAP_NOBODY || map_move_target(map, move) == MAP_NOBODY);
    }
    fields->is_bad |= map_moves_running(map) > MAP_MOVES_RUNNING_MAX;
}
