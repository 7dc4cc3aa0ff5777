#include "core/cluster/member/decisions/balance/balance_schedule.h"

#include "core/cluster/map/map_moves.h"

#include <stdlib.h>

static uint64_t pair_of(const struct scheduled_slot *slot) {
    return (uint64_t)slot->source << 16 | slot->target;
}

static int compare_slots(const void *a, const void *b) {
    const struct scheduled_slot *one = a;
    const struct scheduled_slot *other = b;
    if (pair_of(one) != pair_of(other)) {
        return pair_of(one) < pair_of(other) ? -1 : 1;
    }
    return (int)one->slot - (int)other->slot;
}

/* The index behind the slots of the move that begins at `first`. */
static uint32_t move_end(const struct balance_schedule *schedule, uint32_t first) {
    uint32_t end = first;
    while (end < schedule->slot_count &&
           pair_of(&schedule->slots[end]) == pair_of(&schedule->slots[first])) {
        end++;
    }
    return end;
}

void balance_schedule_make(struct balance_schedule *schedule,
                           const struct balance_problem *problem) {
    uint16_t after[SLOTS];
    balance_plan(problem, after);
    schedule->slot_count = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct balance_slot *given = &problem->slots[slot];
        if (after[slot] != given->holder) {
            schedule->slots[schedule->slot_count++] =
                (struct scheduled_slot){.source = given->holder,
                                        .target = after[slot],
                                        .slot = slot,
                                        .bytes = given->bytes};
        }
    }
    qsort(schedule->slots, schedule->slot_count, sizeof(schedule->slots[0]), compare_slots);
    schedule->move_count = 0;
    for (uint32_t first = 0; first < schedule->slot_count; first = move_end(schedule, first)) {
        schedule->move_count++;
    }
}

/* The slots that the shard has once its running moves have taken theirs. */
static uint32_t staying_slots(const struct map *map, uint16_t shard) {
    struct slot_set leaving = {0};
    map_add_leaving_slots(map, shard, &leaving);
    return map->shards[shard].slots - slot_set_count(&leaving);
}

bool balance_schedule_take(struct balance_schedule *schedule, const struct map *map,
                           const struct balance_holder *holders, struct scheduled_move *move) {
    struct scheduled_slot *slots = schedule->slots;
    for (uint32_t first = 0, end; first < schedule->slot_count; first = end) {
        end = move_end(schedule, first);
        uint16_t source = slots[first].source;
        if (holders[source].weight > 0 && end - first >= staying_slots(map, source)) {
            continue;
        }
        *move = (struct scheduled_move){.source = source, .target = slots[first].target};
        for (uint32_t i = first; i < end; i++) {
            slot_set_add(&move->slots, slots[i].slot);
        }
        memmove(slots + first, slots + end, (schedule->slot_count - end) * sizeof(*slots));
        schedule->slot_count -= end - first;
        return true;
    }
    return false;
}

uint64_t balance_schedule_bytes(const struct balance_schedule *schedule) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < schedule->slot_count; i++) {
        bytes += schedule->slots[i].bytes;
    }
    return bytes;
}

static struct raft_id primary_id(const struct map *map, uint16_t shard) {
    struct raft_id id;
    memcpy(id.bytes, map->nodes[map->shards[shard].primary].id, MAP_ID_BYTES);
    return id;
}

/* Appends the ranges of the slots, up to `bytes_max`. Returns the bytes of the slots in them. */
static uint64_t list_ranges(const struct scheduled_slot *slot, const struct scheduled_slot *end,
                            size_t bytes_max, struct buffer *ranges) {
    uint64_t bytes = 0;
    while (slot < end && ranges->length + BALANCE_RANGE_BYTES <= bytes_max) {
        fields_put_u16(ranges, slot->slot);
        do {
            bytes += slot++->bytes;
        } while (slot < end && slot->slot == slot[-1].slot + 1);
        fields_put_u16(ranges, slot[-1].slot);
    }
    return bytes;
}

void balance_schedule_list(const struct balance_schedule *schedule, const struct map *map,
                           size_t bytes_max, struct buffer *moves) {
    const struct scheduled_slot *slots = schedule->slots;
    for (uint32_t first = 0, end; first < schedule->slot_count; first = end) {
        if (moves->length + BALANCE_MOVE_BYTES + BALANCE_RANGE_BYTES > bytes_max) {
            return;
        }
        end = move_end(schedule, first);
        struct buffer ranges = BUFFER_EMPTY;
        struct balance_report_move move = {.source = primary_id(map, slots[first].source),
                                           .target = primary_id(map, slots[first].target)};
        move.bytes = list_ranges(slots + first, slots + end,
                                 bytes_max - moves->length - BALANCE_MOVE_BYTES, &ranges);
        move.ranges = buffer_span(&ranges);
        balance_report_put_move(&move, moves);
        buffer_free(&ranges);
    }
}
