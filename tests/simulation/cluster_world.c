#include "tests/simulation/cluster_world.h"

#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_briefing.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/store/features.h"
#include "tests/simulation/cluster_defaults.h"

#include <stdio.h>
#include <stdlib.h>

#define ALLOCATE_BYTES 16384
/* Whoever starts nodes tries again when the disk has no room. */
#define START_RETRY_MS 100

uint64_t world_below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

bool world_that(struct world *world, bool holds, const char *what) {
    if (!holds && world->broken == NULL) {
        world->broken = what;
    }
    return holds;
}

static struct machine_reading read_clocks(const struct node *node) {
    uint64_t now_ms = node->world->now_ms;
    return (struct machine_reading){
        .cycles = now_ms * node->clock_rate,
        .boot_us =
            (int64_t)(node->clock_base * 1000 + (now_ms - node->stood_ms) * node->clock_rate),
    };
}

uint64_t world_clock(const struct node *node) {
    struct machine_reading now = read_clocks(node);
    return (uint64_t)machine_anchor_time(&node->gauge.anchor, &now) / 1000;
}

struct node *world_find(const struct world *world, const unsigned char id[MAP_ID_BYTES]) {
    for (size_t i = 0; i < world->count; i++) {
        if (memcmp(world->nodes[i].id.bytes, id, MAP_ID_BYTES) == 0) {
            return &world->nodes[i];
        }
    }
    return NULL;
}

struct node *world_find_from(const struct node *node, const struct raft_id *id) {
    for (size_t i = 0; i < node->world->count; i++) {
        if (node->is_linked[i] && raft_id_equal(&node->world->nodes[i].id, id)) {
            return &node->world->nodes[i];
        }
    }
    return world_find(node->world, id->bytes);
}

/* ---- the outlet ---- */

static void outlet_send(void *context, const struct raft_id *target, struct span bytes) {
    struct node *node = context;
    const struct node *to = world_find_from(node, target);
    const struct member *member = node->member;
    world_that(node->world,
               member == NULL || !member->handover->hand.is_active ||
                   !member->handover->hand.is_done || node->server.lease.until_ms == 0,
               "a primary's lease ends before anybody hears of its successor");
    node->world->route_messages += bytes.bytes[1] >= MEMBER_PROBE;
    if (node->world->observer.sent != NULL && member != NULL) {
        node->world->observer.sent(node->world->observer.context, node, bytes);
    }
    if (to != NULL && to->member != NULL && node->is_linked[to->number] &&
        (node->world->loses == NULL || !node->world->loses(bytes))) {
        network_send(&node->world->network, node->number, to->number, bytes, node->world->now_ms);
    }
}

static void outlet_map(void *context, struct map *map) {
    struct node *node = context;
    struct world *world = node->world;
    if (!node->has_own_history) {
        world_that(world, map_history_add(&world->history, map), "maps of one index are the same");
        world_that(world, map_history_follows(node->map, map), "a node's map does not go back");
    }
    map_return(node->map);
    node->map = map_borrow(map);
}

static void outlet_answer(void *context, uint64_t ticket, const char *error) {
    struct node *node = context;
    if (ticket <= WORLD_ANSWERS_MAX) {
        struct answer *answer = &node->world->answers[ticket];
        answer->is_there = true;
        snprintf(answer->error, sizeof(answer->error), "%s", error == NULL ? "" : error);
    }
}

static void outlet_role(void *context, const struct member_role *role) {
    struct node *node = context;
    bool is_new = role->kind != node->role || role->epoch != node->epoch;
    node->role = role->kind;
    node->epoch = role->epoch;
    server_take(node, role, is_new);
}

static void outlet_lease(void *context, uint64_t until_ms) {
    struct node *node = context;
    server_lease(node, until_ms, node->member != NULL && node->member->handover->hand.is_active);
}

static void outlet_standby(void *context, const struct standby_progress *progress) {
    ((struct node *)context)->server.standby = *progress;
}

static void outlet_targets(void *context) {
    (void)context; /* they are looked at in each turn */
}

/* Keeps the last warning, and checks that a reported rollback is real. */
static void outlet_say(void *context, enum member_weight weight, const char *text) {
    struct node *node = context;
    if (weight == MEMBER_WARNING) {
        snprintf(node->warning, sizeof(node->warning), "%s", text);
        world_that(node->world, node->was_wiped || strstr(text, "lacks writes that it had") == NULL,
                   "a crash or power failure is no rollback");
    }
    if (getenv("CLUSTER_SIMULATION_LOG") != NULL) {
        printf("%8llu node %zu: %s\n", (unsigned long long)node->world->now_ms, node->number, text);
    }
}

static void outlet_draw(void *context, void *bytes, size_t length) {
    struct node *node = context;
    for (size_t i = 0; i < length; i++) {
        ((unsigned char *)bytes)[i] = (unsigned char)world_below(node->world, 256);
    }
}

static void outlet_measure(void *context) {
    ((struct node *)context)->is_to_be_measured = true;
}

static uint64_t outlet_wall_ms(void *context) {
    const struct world *world = ((const struct node *)context)->world;
    return world->wall_clocks_stand ? 0 : world->now_ms;
}

/* ---- nodes ---- */

static void address_of(const struct node *node, char ip[MAP_IP_BYTES]) {
    size_t hosts = node->world->hosts;
    snprintf(ip, MAP_IP_BYTES, "10.0.%u.%zu", node->subnet,
             hosts == 0 ? node->number : node->number % hosts);
}

/* Holds a save back until the disk's latency has passed. */
static void outlet_offload(void *context, void (*run)(void *argument), void *argument) {
    struct node *node = context;
    node->save =
        (struct pending_save){.run = run, .argument = argument, .began_ms = node->world->now_ms};
}

/* Runs the save if it is due. In a crash it runs on a stopped disk, and is lost. */
static bool outlet_await_offload(void *context, uint64_t wait_ms) {
    struct node *node = context;
    if (wait_ms == UINT64_MAX || node->member == NULL ||
        node->world->now_ms - node->save.began_ms >= node->disk_latency_ms) {
        node->save.run(node->save.argument);
        node->save.run = NULL;
    }
    return node->save.run == NULL;
}

static struct member_plan plan_of(struct node *node) {
    struct world *world = node->world;
    struct member_plan plan = {
        .disk = &node->disk,
        .seed = world->seed * 100000 + node->number * 1000 + node->starts,
        .allocate_bytes = ALLOCATE_BYTES,
        .settings = world->settings,
        .features = node->features,
        .peers = node->peers,
        .shares_config = world->shares_config,
        .outlet = {.context = node,
                   .send = outlet_send,
                   .map = outlet_map,
                   .answer = outlet_answer,
                   .role = outlet_role,
                   .lease = outlet_lease,
                   .standby = outlet_standby,
                   .targets = outlet_targets,
                   .say = outlet_say,
                   .draw = outlet_draw,
                   .measure = outlet_measure,
                   .wall_ms = outlet_wall_ms,
                   .offload = outlet_offload,
                   .await_offload = outlet_await_offload},
    };
    plan.settings.node_timeout_ms = world->node_timeout_ms;
    plan.settings.voters = world->voters;
    plan.settings.quorum = world->quorum;
    plan.settings.awaits_heirs = world_is_auto(world);
    plan.settings.migrates_replicas = world->migrates_replicas;
    plan.settings.balance = world->balance;
    plan.settings.balance.weight = node->weight;
    plan.settings.memory = node->memory.options;
    memcpy(plan.settings.site, node->site, MAP_SITE_BYTES);
    if (!world->names_no_zones) {
        snprintf(plan.facts.zone, sizeof(plan.facts.zone), "zone%zu", node->number % 3);
    }
    if (!world->hides_addresses) {
        address_of(node, plan.facts.ip);
    }
    plan.facts.port = node->port;
    plan.facts.bus_port = (uint16_t)(node->port + 10000);
    return plan;
}

void world_start(struct node *node) {
    struct world *world = node->world;
    node->starts++;
    node->process = world->now_ms * WORLD_NODES_MAX + node->number;
    node->has_left_bus = false;
    struct member_plan plan = plan_of(node);
    node->role = MEMBER_WAITS;
    node->epoch = 0;
    node->hangs_until = 0;
    server_start(node);
    struct buffer report = BUFFER_EMPTY;
    enum raft_store_status status = member_open(&plan, world_clock(node), &node->member, &report);
    bool may_fail = node->state_of_disk != MEMBER_DISK_WRITES && status == RAFT_STORE_FAILED;
    world_that(world, status == RAFT_STORE_DONE || may_fail,
               "a node starts from what its disk holds");
    if (may_fail) {
        node->down_until = world->now_ms + START_RETRY_MS;
    } else if (status == RAFT_STORE_DONE) {
        struct member_status told;
        member_status_read(node->member, &told);
        world_that(world, member_map(node->member) != NULL, "a node starts with a topology");
        node->id = told.id;
    } else {
        printf("%.*s\n", (int)report.length, report.bytes);
    }
    buffer_free(&report);
}

void world_settings(struct node *node) {
    struct member_plan plan = plan_of(node);
    member_set_settings(node->member, &plan.settings, world_clock(node));
}

/* Its links to others are gone; it, too, is told so while it is there. */
static void unlink_node(struct node *node, bool is_dead) {
    struct world *world = node->world;
    for (size_t i = 0; i < world->count; i++) {
        struct node *other = &world->nodes[i];
        if (!other->is_linked[node->number] && !node->is_linked[i]) {
            continue;
        }
        other->is_linked[node->number] = false;
        node->is_linked[i] = false;
        if (other->member != NULL) {
            member_link_down(other->member, &node->id, is_dead, world_clock(other));
        }
        if (node->member != NULL) {
            member_link_down(node->member, &other->id, false, world_clock(node));
        }
    }
}

/* A hard reset: links are made anew under the new name. */
static void rename_node(struct node *node, const struct raft_id *id) {
    unlink_node(node, false);
    node->id = *id;
}

void world_stop(struct node *node, bool loses_power) {
    if (node->member == NULL) {
        return;
    }
    simulated_disk_stop(node->simulated);
    member_close(node->member);
    member_file_free(&node->hints.file);
    node->hints = (struct member_hints){.due_ms = 0};
    node->member = NULL;
    node->role = MEMBER_WAITS;
    map_return(node->map);
    node->map = NULL;
    simulated_disk_start(node->simulated);
    if (loses_power) {
        simulated_disk_lose_power(node->simulated);
    }
    unlink_node(node, world_below(node->world, 2) == 0);
}

void world_wipe(struct node *node) {
    struct world *world = node->world;
    simulated_disk_free(node->simulated);
    node->simulated = simulated_disk_new(world_below(world, UINT64_MAX));
    node->disk = simulated_disk_interface(node->simulated);
    node->id = RAFT_ID_NONE;
    node->was_wiped = true;
    node->server.copy.count = 0;
    node->server.copy.history = (struct history){.epoch = 0};
    for (size_t i = 0; i < world->count; i++) {
        world->nodes[i].server.follower_heard[node->number] = 0;
    }
    /* Messages of the old links must not arrive on new ones. No node has a link to itself. */
    for (size_t i = 0; i < world->network.count; i++) {
        struct packet *packet = &world->network.packets[i];
        if (packet->source == node->number || packet->target == node->number) {
            packet->source = packet->target;
        }
    }
}

/* Makes these the settings of all nodes that start later. */
static void adopt_settings(struct world *world, struct member_settings settings) {
    world->settings = settings;
    world->node_timeout_ms = settings.node_timeout_ms;
    world->voters = settings.voters;
    world->quorum = settings.quorum;
    world->is_asynchronous = !settings.awaits_heirs;
    world->migrates_replicas = settings.migrates_replicas;
    world->balance = settings.balance;
}

struct world *world_new(uint64_t seed, size_t count) {
    struct world *world = memory_alloc_zeroed(sizeof(*world));
    world->seed = seed;
    world->count = count;
    world->now_ms = 1000;
    world->made = count;
    world->nodes = memory_alloc_zeroed(count * sizeof(*world->nodes));
    random_seed(&world->random, seed);
    network_init(&world->network, seed);
    adopt_settings(world, defaults_read());
    for (size_t i = 0; i < count; i++) {
        struct node *node = &world->nodes[i];
        node->world = world;
        node->number = i;
        node->weight = world->balance.weight;
        node->port = (uint16_t)(7000 + i);
        node->features = FEATURES_KNOWN;
        node->clock_base = world_below(world, 100000);
        node->clock_rate = 985 + world_below(world, 31);
        node->simulated = simulated_disk_new(seed + i);
        node->disk = simulated_disk_interface(node->simulated);
    }
    return world;
}

struct world *world_new_varied(uint64_t seed, size_t count) {
    struct world *world = world_new(seed, count);
    adopt_settings(world, defaults_vary(seed));
    return world;
}

void world_free(struct world *world) {
    for (size_t i = 0; i < world->made; i++) {
        world_stop(&world->nodes[i], false);
        simulated_disk_free(world->nodes[i].simulated);
        memory_free(world->nodes[i].server.copy.writes);
    }
    network_free(&world->network);
    memory_free(world->promised);
    buffer_free(&world->histories);
    map_history_free(&world->history);
    memory_free(world->nodes);
    memory_free(world);
}

/* ---- links ---- */

bool world_is_cut(const struct world *world, size_t a, size_t b) {
    return world->network.is_cut[a][b] || world->network.is_cut[b][a];
}

bool world_is_data_cut(const struct world *world, size_t a, size_t b) {
    return world_is_cut(world, a, b) || world->is_data_cut[a][b] || world->is_data_cut[b][a];
}

/* Ends the node's links that are cut. TCP does not outlive the loss of one direction either. */
static void links_end(struct node *node) {
    struct world *world = node->world;
    for (size_t i = 0; i < world->count; i++) {
        struct node *other = &world->nodes[i];
        if (!world_is_cut(world, node->number, i)) {
            node->whole_ms[i] = world->now_ms;
        } else if (world->refuses_cut_links ||
                   (node->is_linked[i] &&
                    world->now_ms - node->whole_ms[i] >= WORLD_LINK_SILENCE_MS)) {
            if (other->is_linked[node->number]) {
                other->is_linked[node->number] = false;
                member_link_down(other->member, &node->id, false, world_clock(other));
            }
            node->is_linked[i] = false;
            member_link_down(node->member, &other->id, world->refuses_cut_links, world_clock(node));
        }
    }
}

/* Refuses the newcomer if the node is linked with another process of its ID, unless that link
 * yields. The bus does the same. */
static bool refuse_duplicate(struct node *node, struct node *newcomer) {
    const struct world *world = node->world;
    const size_t old = world_find_from(node, &newcomer->id)->number;
    if (!node->is_linked[old]) {
        return false;
    }
    if (old != newcomer->number && member_link_yields(node->member, &newcomer->id)) {
        struct node *other = &world->nodes[old];
        node->is_linked[old] = other->is_linked[node->number] = false;
        member_link_down(node->member, &other->id, false, world_clock(node));
        member_link_down(other->member, &node->id, false, world_clock(other));
        return false;
    }
    const struct duplicate_claim claim = {.process = newcomer->process,
                                          .now_ms = world->now_ms,
                                          .heard_ms = node->whole_ms[old],
                                          .drain_ms = WORLD_LINK_SILENCE_MS};
    const unsigned flags = duplicate_judge(&node->watches[old], &claim);
    if (flags != 0) {
        struct buffer briefing = BUFFER_EMPTY;
        member_briefing_write(node->member, &briefing);
        member_briefing_take(newcomer->member, buffer_span(&briefing));
        buffer_free(&briefing);
    }
    if (flags != 0 && member_duplicate_told(newcomer->member, flags)) {
        newcomer->has_left_bus = true;
        unlink_node(newcomer, false);
    }
    return flags != 0;
}

/* Links two nodes, unless one of them is a duplicate. */
static void link_make(struct node *a, struct node *b) {
    if (a->has_left_bus || b->has_left_bus || raft_id_equal(&a->id, &b->id) ||
        refuse_duplicate(a, b) || refuse_duplicate(b, a)) {
        return;
    }
    char ip[MAP_IP_BYTES];
    a->watches[b->number] = (struct duplicate_watch){.process = b->process};
    b->watches[a->number] = (struct duplicate_watch){.process = a->process};
    a->is_linked[b->number] = true;
    b->is_linked[a->number] = true;
    address_of(a, ip);
    member_link_up(b->member, &a->id, ip, (uint16_t)(a->port + 10000), world_clock(b));
    address_of(b, ip);
    member_link_up(a->member, &b->id, ip, (uint16_t)(b->port + 10000), world_clock(a));
}

void world_greet(struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        struct member *member = world->nodes[i].member;
        for (size_t j = 1; member != NULL && j < member->node_count; j++) {
            member_hello_send(member, &member->nodes[j]);
        }
    }
}

/* Whether the host is an IP address that the node no longer has. Names follow the node. */
static bool has_moved_from(const struct node *node, const char *host) {
    if (node->subnet == 0 || strncmp(host, "10.", 3) != 0) {
        return false;
    }
    char ip[MAP_IP_BYTES];
    address_of(node, ip);
    return strcmp(host, ip) != 0;
}

/* Dials the node's targets. A wiped peer refuses a dial that is meant for its former ID. */
static void links_make(struct node *node) {
    struct world *world = node->world;
    struct member_target targets[2 * WORLD_NODES_MAX];
    size_t count = member_targets(node->member, targets, 2 * WORLD_NODES_MAX);
    for (size_t i = 0; i < count && i < 2 * WORLD_NODES_MAX; i++) {
        size_t number = (size_t)(targets[i].bus_port - 17000) % 1000;
        struct node *other = number < world->count ? &world->nodes[number] : NULL;
        if (other == NULL || other->member == NULL || other->port + 10000 != targets[i].bus_port ||
            world_is_cut(world, node->number, number) || other->paused_until > world->now_ms ||
            has_moved_from(other, targets[i].host) ||
            (other->peers.count > 0 && !raft_id_is_none(&targets[i].id) &&
             !raft_id_equal(&targets[i].id, &other->id))) {
            continue;
        }
        if (other == world->stale_entry && targets[i].peer_name != 0) {
            other = world->stale_target;
        }
        member_peer_found(node->member, targets[i].peer_name, &other->id);
        if (other != node && !node->is_linked[other->number]) {
            link_make(node, other);
        }
    }
}

/* ---- checks ---- */

uint64_t world_shard(const struct node *node) {
    uint16_t me = map_find(node->map, node->id.bytes);
    uint64_t name = 0;
    memcpy(&name, node->map->shards[node->map->nodes[me].shard].id, sizeof(name));
    return name | 1;
}

bool world_may_serve(const struct node *node) {
    return server_may_serve(node);
}

struct member_status world_status(const struct node *node) {
    struct member_status status = {.is_leader = false};
    if (node->member != NULL) {
        member_status_read(node->member, &status);
    }
    return status;
}

struct node *world_leader(const struct world *world) {
    for (size_t i = 0; i < world->count; i++) {
        if (world_status(&world->nodes[i]).is_leader) {
            return &world->nodes[i];
        }
    }
    return NULL;
}

/* So what was answered while this role lasted may leave, even if its lease had ended for a
 * while. */
static void check_successors(struct world *world, const struct node *node, uint64_t shard) {
    for (size_t i = 0; i < world->count; i++) {
        const struct node *other = &world->nodes[i];
        bool succeeds = other->member != NULL && other->role == MEMBER_PRIMARY &&
                        other->epoch > node->epoch && world_shard(other) == shard;
        world_that(world, !succeeds, "while a lease holds, nobody has succeeded");
    }
}

static void check_node(struct world *world, struct node *node) {
    if (!world_may_serve(node) || world->is_split) {
        return;
    }
    uint64_t shard = world_shard(node);
    for (size_t i = node->number + 1; i < world->count; i++) {
        const struct node *other = &world->nodes[i];
        world_that(world, !world_may_serve(other) || world_shard(other) != shard,
                   "of a shard, one node serves at a time");
    }
    if (!world->is_overridden) {
        check_successors(world, node, shard);
    }
}

/* ---- turns ---- */

static void deliver(struct world *world, const struct packet *packet) {
    struct node *node = &world->nodes[packet->target];
    const struct node *source = &world->nodes[packet->source];
    if (node->member != NULL && node->is_linked[source->number]) {
        bool is_known = member_receive(node->member, &source->id,
                                       span_of(packet->bytes, packet->length), world_clock(node));
        world_that(world, is_known, "what a node sends is a message");
        if (world->observer.received != NULL) {
            world->observer.received(world->observer.context, node,
                                     span_of(packet->bytes, packet->length));
        }
    }
}

/* Delivers the messages that are due, as far as the turn has time for them. The others wait. */
static void receive_all(struct world *world) {
    const uint64_t limit = world->messages_per_turn == 0
                               ? UINT64_MAX
                               : world->network.delivered + world->messages_per_turn;
    struct packet packet;
    while (world->network.delivered < limit &&
           network_take(&world->network, world->now_ms, &packet)) {
        struct node *node = &world->nodes[packet.target];
        if (node->member != NULL && node->paused_until > world->now_ms) {
            network_put_back(&world->network, &packet, node->paused_until);
            continue;
        }
        deliver(world, &packet);
        memory_free(packet.bytes);
    }
}

static void learn_name(struct node *node) {
    struct member_status status;
    member_status_read(node->member, &status);
    if (!raft_id_equal(&status.id, &node->id)) {
        rename_node(node, &status.id);
    }
    node->group = status.group;
}

static void node_turn(struct node *node) {
    struct world *world = node->world;
    if (node->member == NULL || node->paused_until > world->now_ms) {
        return;
    }
    struct machine_reading now = read_clocks(node);
    machine_gauge_step(&node->gauge, &now);
    learn_name(node);
    if (world->now_ms % 50 == 0) {
        if (world->ends_silent_links) {
            links_end(node);
        }
        links_make(node);
    }
    if (world_clock(node) >= member_tick_ms(node->member)) {
        member_tick(node->member, world_clock(node));
    }
    learn_name(node);
    server_turn(node);
    if (node->server.synced_ms == world->now_ms &&
        member_hints_collect(node->member, &node->hints)) {
        member_hints_save(&node->disk, &node->hints);
    }
}

void world_turn(struct world *world) {
    world->now_ms += WORLD_TURN_MS;
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        node->stands = node->stands && node->paused_until > world->now_ms;
        node->stood_ms += node->stands ? WORLD_TURN_MS : 0;
    }
    for (size_t i = 0; i < world->count; i++) {
        struct node *node = &world->nodes[i];
        if (node->member == NULL && node->down_until != 0 && node->down_until <= world->now_ms) {
            node->down_until = 0;
            world_start(node);
        }
    }
    receive_all(world);
    for (size_t i = 0; i < world->count; i++) {
        node_turn(&world->nodes[i]);
    }
    for (size_t i = 0; i < world->count; i++) {
        check_node(world, &world->nodes[i]);
    }
}

/* ---- wishes ---- */

void world_meet(struct node *node, const struct node *other, uint64_t ticket) {
    char ip[MAP_IP_BYTES];
    address_of(other, ip);
    node->world->answers[ticket].is_there = false;
    member_meet(node->member, ticket,
                &(struct member_meeting){.ip = ip, .bus_port = (uint16_t)(other->port + 10000)},
                world_clock(node));
}

void world_propose(struct node *node, const struct map_change *changes, size_t count,
                   uint64_t ticket) {
    struct buffer bytes = BUFFER_EMPTY;
    for (size_t i = 0; i < count; i++) {
        map_change_write(&changes[i], &bytes);
    }
    node->world->answers[ticket].is_there = false;
    member_propose(node->member, ticket, buffer_span(&bytes), world_clock(node));
    buffer_free(&bytes);
}

void world_print(struct world *world) {
    static const char *const roles[] = {"waits", "primary", "replica"};
    for (size_t i = 0; i <= WORLD_ANSWERS_MAX; i++) {
        if (world->answers[i].error[0] != '\0') {
            printf("  answer %zu: %s\n", i, world->answers[i].error);
        }
    }
    for (size_t i = 0; i < world->count; i++) {
        const struct node *node = &world->nodes[i];
        if (node->member == NULL) {
            printf("  node %zu is down\n", i);
            continue;
        }
        char id[MAP_ID_TEXT_BYTES];
        char group[MAP_ID_TEXT_BYTES];
        struct member_status status;
        member_status_read(node->member, &status);
        printf("  node %zu %.8s group %.8s %s%s %s epoch %llu lease %lld position %zu index %llu "
               "nodes %u paused %d problem %s\n",
               i, map_id_format(id, status.id.bytes), map_id_format(group, status.group.bytes),
               status.is_leader ? "leader" : "", status.is_voter ? " voter" : "", roles[node->role],
               (unsigned long long)node->epoch,
               node->server.lease.until_ms == UINT64_MAX
                   ? -1LL
                   : (long long)node->server.lease.until_ms - (long long)world_clock(node),
               node->server.copy.count,
               node->map == NULL ? 0ULL : (unsigned long long)node->map->index,
               node->map == NULL ? 0u : node->map->nodes_count, node->server.holds_writes,
               status.problem == NULL ? "-" : status.problem);
    }
}
