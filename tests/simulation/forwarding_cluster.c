/* The cluster of forwarding_simulation.c: maps that reach each node late, links, faults and
 * moves. */
#include "core/cluster/map/map_change.h"
#include "tests/simulation/forwarding_world.h"

#include <stdio.h>
#include <stdlib.h>

#define FAULT_EVERY_MS 25
#define FAULT_MS_MAX (3 * FORWARD_TIMEOUT_MS / 2)
#define MAPS_FOR_ENDING 8 /* that are kept free for a migration that has begun */

/* ---- maps ---- */

/* Makes a change about a node. The bytes of a node's id are its number plus one. */
static struct map_change change_of(enum map_change_kind kind, uint32_t node) {
    struct map_change change = {.kind = kind, .flag = true};
    memset(change.node, (int)node + 1, MAP_ID_BYTES);
    return change;
}

/* Appends the map that the change leads to. */
static void apply(struct world *world, struct map_change change, uint32_t peer) {
    struct buffer entry = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    memset(change.peer, (int)peer + 1, MAP_ID_BYTES);
    map_change_write(&change, &entry);
    struct map *map = map_change_apply(world->maps[world->last_map], world->last_map + 1,
                                       buffer_span(&entry), &report);
    ASSERT(map != NULL);
    ASSERT(world->last_map + 1 < MAPS_MAX);
    world->maps[++world->last_map] = map;
    buffer_free(&entry);
    buffer_free(&report);
}

void cluster_begin(struct world *world) {
    world->maps[0] = map_new((const unsigned char[MAP_ID_BYTES]){1});
    world->migrating_slot = USED_SLOTS;
    for (uint16_t node = 0; node < NODES; node++) {
        struct map_change change = change_of(MAP_NODE_ADD, node);
        snprintf(change.facts.ip, sizeof(change.facts.ip), "10.0.0.%d", node + 1);
        change.facts.port = 1;
        change.facts.bus_port = 2;
        apply(world, change, NODES + node);
        if (node >= SHARDS) {
            apply(world, change_of(MAP_REPLICATE, node), node % SHARDS);
        }
    }
    for (uint16_t slot = 0; slot < USED_SLOTS; slot++) {
        struct map_change change = change_of(MAP_SLOTS_ADD, slot % SHARDS);
        slot_set_add(&change.slots, slot);
        apply(world, change, 0);
    }
    for (size_t node = 0; node < NODES; node++) {
        world->nodes[node].map = world->last_map;
    }
}

/* Gives the node the next map, at some time. A new map ends the outages that the node has seen. */
static void follow_maps(struct world *world, struct node *node) {
    if (node->map < world->last_map && world->now_ms >= node->maps_from_ms &&
        below(world, 3) == 0) {
        node->map++;
        memset(node->outages, 0, sizeof(node->outages));
    }
}

/* ---- links ---- */

struct link *cluster_link(struct world *world, uint16_t front, uint16_t owner) {
    struct link **dialled = &world->nodes[front].dialled[owner];
    if (*dialled == NULL && (is_running(world, owner) || !world->nodes[owner].has_crashed)) {
        struct link *link = *dialled = calloc(1, sizeof(*link));
        link->world = world;
        link->front = (struct link_end){.link = link, .node = front, .is_open = true};
        link->owner = (struct link_end){.link = link, .node = owner, .is_open = true};
        link->stalled_until_ms = world->now_ms + below(world, 4);
        mux_init(&link->front.mux, &front_functions, &link->front.out);
        mux_init(&link->owner.mux, &owner_functions, &link->owner.out);
        list_push_back(&world->links, &link->in_world);
    }
    return *dialled;
}

/* Ends one end of a link. Any first part of its queue still reaches the peer. */
static void end_close(struct link_end *end) {
    struct link *link = end->link;
    if (!end->is_open) {
        return;
    }
    end->is_open = false;
    if (end == &link->front) {
        link->world->nodes[end->node].dialled[link->owner.node] = NULL;
    }
    mux_free(&end->mux);
    end->out.length = link->was_up ? below(link->world, end->out.length + 1) : 0;
}

/* Carries some bytes to the target. The target notices the source's end behind the last byte. */
static void carry(struct link_end *source, struct link_end *target) {
    struct world *world = source->link->world;
    struct buffer *out = &source->out;
    if (!target->is_open || !is_running(world, target->node)) {
        return;
    }
    if (out->length > 0) {
        const size_t length = below(world, 2) == 0 ? out->length : 1 + below(world, out->length);
        source->link->was_up = true;
        expect(world, mux_receive(&target->mux, span_of(out->bytes, length)), "a frame is refused");
        buffer_consume(out, length);
    } else if (!source->is_open) {
        end_close(target);
    }
    if (source->is_open && is_running(world, source->node)) {
        mux_refill(&source->mux, out->length);
    }
}

/* Moves the bytes of all links, and frees the links that have ended at both ends. */
static void step_links(struct world *world) {
    for (struct list *at = world->links.next; at != &world->links;) {
        struct link *link = LIST_ENTRY(at, struct link, in_world);
        at = at->next;
        if (!link->front.is_open && !link->owner.is_open) {
            list_remove(&link->in_world);
            buffer_free(&link->front.out);
            buffer_free(&link->owner.out);
            free(link);
        } else if (world->now_ms >= link->stalled_until_ms) {
            carry(&link->front, &link->owner);
            carry(&link->owner, &link->front);
        }
    }
}

/* Closes the node's clients, and its ends of all links. */
static void crash(struct world *world, uint16_t node) {
    for (size_t i = 0; i < CLIENTS; i++) {
        if (world->clients[i].front == node) {
            front_close(&world->clients[i]);
        }
    }
    LIST_FOR_EACH(at, &world->links) {
        struct link *link = LIST_ENTRY(at, struct link, in_world);
        if (link->front.node == node) {
            end_close(&link->front);
        }
        if (link->owner.node == node) {
            end_close(&link->owner);
        }
    }
}

void cluster_end(struct world *world) {
    for (uint16_t node = 0; node < NODES; node++) {
        crash(world, node);
    }
    step_links(world);
    for (uint32_t i = 0; i <= world->last_map; i++) {
        map_return(world->maps[i]);
    }
}

/* ---- failovers and moves ---- */

/* Makes the other node of this node's shard the primary. The former primary has lost its lease by
 * then, however late it learns of that. */
static void fail_over(struct world *world, uint16_t node) {
    const struct map *map = world->maps[world->last_map];
    const uint16_t former = map_primary_of(map, node);
    const uint16_t heir = (uint16_t)((former + SHARDS) % NODES);
    struct map_change change = change_of(MAP_PROMOTE, heir);
    change.epoch = map->shards[map->nodes[node].shard].epoch;
    apply(world, change, 0);
    world->nodes[former].fit_from = world->last_map;
    world->nodes[heir].fit_from = world->last_map;
    world->totals->failovers++;
}

/* The two primaries between which a slot moves. */
struct move {
    uint16_t slot;
    uint16_t source;
    uint16_t target;
};

static struct move move_of(const struct world *world, uint32_t slot) {
    const struct map *map = world->maps[world->last_map];
    const uint16_t source = map_slot_owner(map, (uint16_t)slot);
    return (struct move){(uint16_t)slot, source,
                         map_primary_of(map, (uint16_t)((source + 1) % NODES))};
}

/* Moves the first key of the slot that the source has. Returns false if it has none. */
static bool move_key(struct world *world, struct move move) {
    for (uint32_t key = move.slot; key < KEYS; key += USED_SLOTS) {
        struct key_list *list = &world->lists[move.source % SHARDS][key];
        if (list->length > 0) {
            expect(world, world->lists[move.target % SHARDS][key].length == 0,
                   "two shards have one key");
            world->lists[move.target % SHARDS][key] = *list;
            list->length = 0;
            return true;
        }
    }
    return false;
}

/* Moves the slot's remaining keys, and gives the slot to the target. The source serves nothing
 * until it knows that. */
static void hand_over(struct world *world, struct move move) {
    while (move_key(world, move)) {
    }
    struct map_change change = change_of(MAP_SLOT_OWNER, move.target);
    change.slot = move.slot;
    apply(world, change, 0);
    world->nodes[move.source].fit_from = world->last_map;
    world->moved_map[move.slot] = world->last_map;
    if (move.slot != world->migrating_slot) {
        /* This models an atomic slot migration, which also raises the target's config epoch. */
        struct map *map = world->maps[world->last_map];
        map->shards[map->nodes[move.target].shard].config_epoch = ++map->current_epoch;
    }
}

/* Marks a slot as importing and migrating. */
static void begin_migration(struct world *world, struct move move) {
    struct map_change change = change_of(MAP_IMPORTING, move.target);
    change.slot = move.slot;
    apply(world, change, move.source);
    change = change_of(MAP_MIGRATING, move.source);
    change.slot = move.slot;
    apply(world, change, move.target);
    world->migrating_slot = move.slot;
    world->totals->migrations++;
}

/* Runs one MIGRATE, or ends the migration, once both primaries know the marks. */
static void step_migration(struct world *world) {
    const struct move move = move_of(world, world->migrating_slot);
    if (world->nodes[move.source].map == world->last_map &&
        world->nodes[move.target].map == world->last_map && !move_key(world, move)) {
        hand_over(world, move);
        world->migrating_slot = USED_SLOTS;
    }
}

/* ---- faults ---- */

/* Begins one fault or move. Faults end by themselves. */
static void cause_fault(struct world *world) {
    const uint16_t node = (uint16_t)below(world, NODES);
    const int64_t until_ms = world->now_ms + below(world, 1 + below(world, FAULT_MS_MAX));
    const struct move move = move_of(world, below(world, USED_SLOTS));
    const bool may_change = world->last_map + MAPS_FOR_ENDING < MAPS_MAX;
    struct link *link = world->nodes[node].dialled[below(world, NODES)];
    const uint32_t kind = below(world, 10);
    if (kind <= 1 && link != NULL) {
        end_close(kind == 0 ? &link->front : &link->owner);
    } else if (kind == 2 && link != NULL) {
        link->stalled_until_ms = until_ms;
    } else if (kind == 3) {
        world->nodes[node].maps_from_ms = until_ms;
    } else if (kind == 4 && is_running(world, node)) {
        world->nodes[node].stopped_until_ms = until_ms;
        world->nodes[node].has_crashed = below(world, 2) == 0;
        if (world->nodes[node].has_crashed) {
            crash(world, node);
        }
    } else if (kind == 5) {
        front_close(&world->clients[below(world, CLIENTS)]);
    } else if (kind == 6 && may_change) {
        fail_over(world, node);
    } else if (kind == 7 && may_change && move.slot != world->migrating_slot) {
        hand_over(world, move);
        world->totals->moves++;
    } else if (kind == 8 && may_change && world->migrating_slot == USED_SLOTS) {
        begin_migration(world, move);
    }
}

void cluster_step(struct world *world) {
    if (world->now_ms < FAULTS_MS && below(world, FAULT_EVERY_MS) == 0) {
        cause_fault(world);
    }
    if (world->migrating_slot != USED_SLOTS &&
        (below(world, FAULT_EVERY_MS) == 0 || world->now_ms >= FAULTS_MS)) {
        step_migration(world);
    }
    for (uint16_t node = 0; node < NODES; node++) {
        if (is_running(world, node)) {
            follow_maps(world, &world->nodes[node]);
        }
    }
    step_links(world);
}
