/* Checks of the data that a promotion keeps. After a real promotion, the clients of cluster_slots.h
 * expect every durable value. In between, each turn checks what a promotion would find. */
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "tests/simulation/sites_world.h"

/* The value with which a slot came to its owner. */
struct arrival {
    uint64_t index; /* of a topology that shows the commit */
    uint32_t value;
    uint16_t slot;
};

/* ---- durable values ---- */

void sites_excuse_unsynced(struct sites *sites, const struct node *node) {
    const struct copy *copy = &node->server.copy;
    while (sites->lost_writes.length <= sites->world->writes) {
        buffer_append_byte(&sites->lost_writes, 0);
    }
    for (size_t place = copy->count - copy->unsynced; place < copy->count; place++) {
        const struct slot_record record = slots_record(&sites->slots, node, place);
        sites->lost_writes.bytes[copy->writes[place]] = 1;
        uint32_t *durable = &sites->durable[record.slot];
        if (record.is_request && slots_includes(&sites->slots, *durable, record.value)) {
            *durable = slots_parent(&sites->slots, record.value);
            /* The node may be about to learn that it has been promoted. */
            if (!is_same_group(sites->observed[node->number].map, sites->slots.newest) ||
                sites_primary(sites, sites->slots.newest->slots[record.slot].owner) == node) {
                sites->slots.promised[record.slot] = *durable;
            }
        }
    }
}

/* Notes the writes that the other site has acknowledged, and that no failover can lose. */
static void note_durable(struct sites *sites, const struct node *node) {
    const struct server *server = &node->server;
    size_t *place = &sites->observed[node->number].acknowledged;
    if (server->is_replica || !is_same_group(node->map, sites->slots.newest)) {
        *place = server->copy.count;
        return;
    }
    const size_t kept = server_kept(node);
    for (; *place < server->standby.acknowledged && *place < server->acknowledged && *place < kept;
         ++*place) {
        const struct slot_record record = slots_record(&sites->slots, node, *place);
        const uint64_t write = server->copy.writes[*place];
        const bool was_lost =
            write < sites->lost_writes.length && sites->lost_writes.bytes[write] != 0;
        if (record.is_request && !was_lost &&
            slots_includes(&sites->slots, record.value, sites->durable[record.slot])) {
            sites->durable[record.slot] = record.value;
        }
    }
}

/* ---- a real promotion ---- */

/* Whether the promotion has promised to keep the durable values. A forced one has if it needed
 * FORCE only because the other site was reachable. */
static bool is_safe(const struct sites *sites, const struct node *promoter,
                    const struct map *before) {
    const struct member *member = promoter->member;
    bool has_candidate[SITES_SHARDS] = {false};
    bool have_all_answered = true;
    FOR_NODES(sites, node) {
        const struct map_node *known = &before->nodes[map_find(before, node->id.bytes)];
        const struct site_message *answer = &member_node_find(member, &node->id)->site->site_answer;
        if (answer->attempt == member->sites->attempt) {
            has_candidate[known->shard] |=
                (known->is_complete || known->is_in_sync) && (answer->flags & SITE_IS_WHOLE) != 0;
        } else if (site_of(node) == site_of(promoter)) {
            have_all_answered = false;
            /* Nobody can know that a failed node has returned, and alone has heard the news. */
            if (known->has_failed && !known->is_complete && !known->is_in_sync &&
                sites->observed[node->number].map->index > before->index) {
                return false;
            }
        }
    }
    return is_same_group(before, sites->slots.newest) &&
           (!member->sites->is_forced ||
            (have_all_answered && has_candidate[0] && has_candidate[1]));
}

void sites_note_promotion(struct sites *sites, const struct node *promoter,
                          const struct map *before) {
    struct slots *slots = &sites->slots;
    sites->totals->promotions++;
    if (is_safe(sites, promoter, before)) {
        sites->totals->safe_promotions++;
    } else {
        memset(sites->durable, 0, sizeof(sites->durable));
        sites->was_forced = true;
    }
    memcpy(slots->promised, sites->durable, sizeof(slots->promised));
    memset(slots->handovers, 0, sizeof(slots->handovers));
    buffer_clear(&slots->unsure);
    buffer_clear(&sites->arrivals);
    FOR_NODES(sites, node) {
        sites->observed[node->number].acknowledged = node->server.copy.count;
    }
    map_return(slots->newest);
    slots->newest = map_borrow(promoter->member->state.map);
}

/* ---- a promotion that could happen now ---- */

/* Returns the newest topology of the current generation in the site, or NULL. */
static const struct map *topology_of(const struct sites *sites, unsigned site) {
    const struct map *newest = NULL;
    FOR_NODES(sites, node) {
        const struct map *map = sites->observed[node->number].map;
        if (site_of(node) == site && is_same_group(map, sites->slots.newest) &&
            (newest == NULL || map->index > newest->index)) {
            newest = map;
        }
    }
    return newest;
}

/* Returns the value with which the slot came to its owner in this topology, or 0. */
static uint32_t arrival_of(const struct sites *sites, const struct map *map, uint16_t slot) {
    struct arrival arrival;
    for (size_t end = sites->arrivals.length; end > 0; end -= sizeof(arrival)) {
        memcpy(&arrival, sites->arrivals.bytes + end - sizeof(arrival), sizeof(arrival));
        if (arrival.slot == slot && arrival.index <= map->index) {
            return arrival.value;
        }
    }
    return 0;
}

static void check_slot(const struct sites *sites, const struct map *map, unsigned site,
                       uint16_t slot) {
    const struct slots *slots = &sites->slots;
    bool has_complete = false;
    bool has_durable = false;
    MAP_FOR_SHARD(map, map->slots[slot].owner, i) {
        const struct node *node = world_find(sites->world, map->nodes[i].id);
        const struct copy *copy = &node->server.copy;
        if (map->nodes[i].is_complete && site_of(node) == site) {
            const uint32_t synced = slots_value(slots, node, slot, copy->count - copy->unsynced);
            world_that(sites->world, slots_includes(slots, synced, arrival_of(sites, map, slot)),
                       "a complete node has each migrated slot on disk");
            has_complete = true;
            has_durable |= slots_includes(slots, slots_value(slots, node, slot, copy->count),
                                          sites->durable[slot]);
        }
    }
    world_that(sites->world, !has_complete || has_durable,
               "a complete node has each write that its site has acknowledged");
}

void sites_data_turn(struct sites *sites) {
    struct slots *slots = &sites->slots;
    struct map *before = map_borrow(slots->newest);
    slots_turn(slots);
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        if (before->slots[slot].owner != slots->newest->slots[slot].owner) {
            const struct arrival arrival = {
                .index = slots->newest->index, .value = slots->handovers[slot].value, .slot = slot};
            buffer_append(&sites->arrivals, &arrival, sizeof(arrival));
        }
    }
    map_return(before);
    FOR_NODES(sites, node) {
        note_durable(sites, node);
    }
    for (unsigned site = 0; site < 2; site++) {
        const struct map *map = topology_of(sites, site);
        for (uint16_t slot = (uint16_t)(sites->world->now_ms % 3); map != NULL && slot < DATA_SLOTS;
             slot += 3) {
            check_slot(sites, map, site, slot);
        }
    }
}
