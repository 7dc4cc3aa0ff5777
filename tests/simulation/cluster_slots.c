#include "tests/simulation/cluster_slots.h"

#define REQUESTS_PER_TURN 3
/* Older writes that nobody has acknowledged are no longer looked at. */
#define UNSURE_MAX 64

void slots_init(struct slots *slots, struct world *world) {
    ASSERT(world->made <= DATA_NODES_MAX);
    *slots = (struct slots){.world = world, .newest = map_borrow(world->nodes[0].map)};
    buffer_append(&slots->values, &(struct slot_value){.depth = 0}, sizeof(struct slot_value));
}

void slots_free(struct slots *slots) {
    map_return(slots->newest);
    buffer_free(&slots->records);
    buffer_free(&slots->values);
    buffer_free(&slots->unsure);
}

bool slots_node_runs(const struct node *node) {
    uint64_t now_ms = node->world->now_ms;
    return node->member != NULL && node->map != NULL && node->paused_until <= now_ms &&
           node->server.tick.stage == TICK_NONE;
}

uint64_t slots_node_epoch(const struct node *node) {
    const struct role_step *role = &node->server.role;
    bool is_primary =
        role->has_reached && role->reached.kind == MEMBER_PRIMARY && !node->server.is_replica;
    return is_primary ? role->reached.epoch : 0;
}

/* ---- values ---- */

static struct slot_value value_at(const struct slots *slots, uint32_t value) {
    struct slot_value found;
    memcpy(&found, slots->values.bytes + value * sizeof(found), sizeof(found));
    return found;
}

static uint32_t value_new(struct slots *slots, uint32_t parent) {
    struct slot_value value = {.parent = parent, .depth = value_at(slots, parent).depth + 1};
    buffer_append(&slots->values, &value, sizeof(value));
    return (uint32_t)(slots->values.length / sizeof(value) - 1);
}

uint32_t slots_parent(const struct slots *slots, uint32_t value) {
    return value_at(slots, value).parent;
}

bool slots_includes(const struct slots *slots, uint32_t value, uint32_t earlier) {
    while (value_at(slots, value).depth > value_at(slots, earlier).depth) {
        value = value_at(slots, value).parent;
    }
    return value == earlier;
}

static void promise(struct slots *slots, uint16_t slot, uint32_t value) {
    if (slots_includes(slots, value, slots->promised[slot])) {
        slots->promised[slot] = value;
    }
    world_that(slots->world, slots_includes(slots, slots->promised[slot], value),
               "the acknowledged writes of a slot are one line");
}

/* ---- logs ---- */

static struct slot_record record_of(const struct slots *slots, uint64_t write) {
    struct slot_record record = {.is_there = false};
    if (write < slots->records.length / sizeof(record)) {
        memcpy(&record, slots->records.bytes + write * sizeof(record), sizeof(record));
    }
    return record;
}

struct slot_record slots_record(const struct slots *slots, const struct node *node, size_t place) {
    return record_of(slots, node->server.copy.writes[place]);
}

uint32_t slots_value(const struct slots *slots, const struct node *node, uint16_t slot,
                     size_t end) {
    for (size_t place = end; place > 0; place--) {
        struct slot_record record = slots_record(slots, node, place - 1);
        if (record.is_there && record.slot == slot) {
            return record.value;
        }
    }
    return 0;
}

static uint32_t value_now(const struct slots *slots, const struct node *node, uint16_t slot) {
    return slots_value(slots, node, slot, node->server.copy.count);
}

uint64_t slots_set(struct slots *slots, struct node *node, uint16_t slot, uint32_t value) {
    uint64_t write = server_append(node);
    struct slot_record record = {.is_there = false};
    while (slots->records.length < write * sizeof(record)) {
        buffer_append(&slots->records, &record, sizeof(record));
    }
    record = (struct slot_record){.is_there = true, .slot = slot, .value = value};
    buffer_append(&slots->records, &record, sizeof(record));
    return write;
}

void slots_repeat(struct slots *slots, struct node *node, uint16_t slot, uint32_t value) {
    uint32_t before = value_now(slots, node, slot);
    slots_set(slots, node, slot,
              before == value_at(slots, value).parent ? value : value_new(slots, before));
}

/* ---- maps ---- */

/* A slot's last commit is the one that counts, since no later fence has the slot left. */
void slots_hand_over(struct slots *slots, const struct node *node, uint64_t move,
                     const struct map_change *commit) {
    uint64_t fence = commit->move.attempt + commit->move.source_epoch + commit->move.target_epoch;
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        struct slot_handover *last = &slots->handovers[slot];
        if (slot_set_has(&commit->slots, slot) &&
            memcmp(node->map->group, slots->newest->group, MAP_ID_BYTES) == 0 &&
            (move > last->move || (move == last->move && fence >= last->fence))) {
            *last = (struct slot_handover){
                .move = move, .fence = fence, .value = value_now(slots, node, slot)};
        }
    }
}

static bool has_same_owner(const struct map *one, const struct map *other, uint16_t slot) {
    return memcmp(one->shards[one->slots[slot].owner].id,
                  other->shards[other->slots[slot].owner].id, MAP_ID_BYTES) == 0;
}

static bool is_in_cluster(const struct slots *slots, const struct node *node) {
    return node->map != NULL && memcmp(node->map->group, slots->newest->group, MAP_ID_BYTES) == 0;
}

static void follow_map(struct slots *slots, struct map *map) {
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        if (!has_same_owner(slots->newest, map, slot)) {
            promise(slots, slot, slots->handovers[slot].value);
            slots->moved++;
        }
    }
    map_return(slots->newest);
    slots->newest = map_borrow(map);
}

/* ---- clients ---- */

/* Returns the node that a serving primary names as the slot's owner, which may be itself. NULL: the
 * node does not answer now. */
static struct node *route(const struct slots *slots, const struct node *node, uint16_t slot) {
    if (!world_may_serve(node) || !is_in_cluster(slots, node) ||
        slots->holds[node->number][slot] == MOVE_HOLD_ALL) {
        return NULL;
    }
    const struct map_node *owner = &node->map->nodes[map_slot_owner(node->map, slot)];
    for (size_t i = 0; i < slots->world->count; i++) {
        if (memcmp(slots->world->nodes[i].id.bytes, owner->id, MAP_ID_BYTES) == 0) {
            return &slots->world->nodes[i];
        }
    }
    return NULL;
}

static void check_routes(const struct slots *slots, const struct node *node) {
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        const struct node *owner = route(slots, node, slot);
        if (owner == node) {
            world_that(slots->world, has_same_owner(node->map, slots->newest, slot),
                       "a slot is served only by the shard that owns it");
        } else if (owner != NULL) {
            world_that(slots->world, route(slots, owner, slot) != node,
                       "no client bounces between two primaries");
        }
    }
}

static void read_slot(struct slots *slots, const struct node *node, uint16_t slot) {
    slots->reads++;
    world_that(slots->world,
               slots_includes(slots, value_now(slots, node, slot), slots->promised[slot]),
               "a read of a slot shows what was acknowledged or moved");
}

static bool can_write(const struct node *node) {
    return slots_node_epoch(node) != 0 && !node->server.holds_writes &&
           node->state_of_disk == MEMBER_DISK_WRITES;
}

static void request(struct slots *slots, struct node *node, uint16_t slot) {
    enum move_hold hold = slots->holds[node->number][slot];
    read_slot(slots, node, slot);
    if (can_write(node) && hold < MOVE_HOLD_WRITES &&
        world_below(slots->world, hold == MOVE_HOLD_SLOW ? 16 : 2) == 0) {
        uint32_t value = value_new(slots, value_now(slots, node, slot));
        uint64_t write = slots_set(slots, node, slot, value);
        const struct slot_record record = {
            .is_there = true, .is_request = true, .slot = slot, .value = value};
        memcpy(slots->records.bytes + write * sizeof(record), &record, sizeof(record));
        buffer_append(&slots->unsure, &write, sizeof(write));
    }
}

/* Whether the node's shard neither owns nor awaits the slot. */
static bool is_stale(const struct node *node, uint16_t slot) {
    const struct map *map = node->map;
    uint16_t shard = map->nodes[map_find(map, node->id.bytes)].shard;
    const struct map_move *move = map_move_of_slot(map, slot);
    return map->slots[slot].owner != shard && (move == NULL || map_move_target(map, move) != shard);
}

/* Notes since which topology each slot has been stale on a primary. */
static void note_stale(struct slots *slots, const struct node *node) {
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        uint64_t *index = &slots->stale_indexes[node->number][slot];
        if (!is_in_cluster(slots, node) || node->server.is_replica || !is_stale(node, slot)) {
            *index = 0;
        } else if (*index == 0) {
            *index = node->map->index;
        }
    }
}

/* A primary drops a stale copy once the standby site knows that, as moved_slots.h does. */
static void drop_copy(struct slots *slots, struct node *node, uint16_t slot) {
    const uint64_t index = slots->stale_indexes[node->number][slot];
    if (can_write(node) && index != 0 && node->server.standby.map_index >= index &&
        value_now(slots, node, slot) != 0) {
        slots_set(slots, node, slot, 0);
    }
}

static void note_acknowledged(struct slots *slots) {
    size_t count = slots->unsure.length / sizeof(uint64_t);
    size_t kept_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t write;
        memcpy(&write, slots->unsure.bytes + i * sizeof(write), sizeof(write));
        if (server_has_promised(slots->world, write)) {
            struct slot_record record = record_of(slots, write);
            promise(slots, record.slot, record.value);
        } else if (i + UNSURE_MAX >= count) {
            memcpy(slots->unsure.bytes + kept_bytes, &write, sizeof(write));
            kept_bytes += sizeof(write);
        }
    }
    slots->unsure.length = kept_bytes;
}

void slots_turn(struct slots *slots) {
    struct world *world = slots->world;
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        if (is_in_cluster(slots, node) && node->map->index > slots->newest->index) {
            follow_map(slots, node->map);
        }
    }
    note_acknowledged(slots);
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        note_stale(slots, node);
        if (!slots_node_runs(node) || !is_in_cluster(slots, node) || !world_may_serve(node)) {
            continue;
        }
        check_routes(slots, node);
        for (int j = 0; j < REQUESTS_PER_TURN; j++) {
            uint16_t slot = (uint16_t)world_below(world, DATA_SLOTS);
            if (route(slots, node, slot) == node) {
                request(slots, node, slot);
            } else if (world_below(world, 8) == 0) {
                drop_copy(slots, node, slot);
            }
        }
    }
}

void slots_read_all(struct slots *slots) {
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        size_t servers = 0;
        for (size_t i = 0; i < slots->world->count; i++) {
            const struct node *node = &slots->world->nodes[i];
            if (route(slots, node, slot) == node) {
                read_slot(slots, node, slot);
                servers++;
            }
        }
        world_that(slots->world, servers == 1, "when the faults stop, each slot is served");
    }
}
