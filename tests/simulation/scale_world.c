#include "tests/simulation/scale_world.h"

#include "base/io/memory_disk.h"
#include "base/memory.h"
#include "base/units.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/member/bus/bus_link.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/cluster/member/formats/member_state.h"
#include "core/store/features.h"
#include "tests/simulation/cluster_defaults.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define FIRST_MS 1000
#define FIRST_PORT 7000
#define FIRST_BUS_PORT 17000
#define ZONES 3
#define HEARTBEAT_MS (MEMBER_NODE_TIMEOUT_MS / 20)
/* As in node/cluster/cluster_links.c: how often links are looked at, and when an idle one gets a
 * ping. */
#define LINK_CHECK_MS 100
#define PING_MS (MEMBER_NODE_TIMEOUT_MS / 2)
#define NUMBER_AT (RAFT_ID_BYTES - 2) /* in an id, of the node that it belongs to */
#define PACKET_HEAD_BYTES 6           /* in an inbox: source 2, length 4 */
#define FOLLOWERS_MAX 16
#define SLOT_BYTES ((uint64_t)16 * 1024 * 1024)

bool scale_that(struct scale_world *world, bool holds, const char *what) {
    if (!holds && world->broken == NULL) {
        world->broken = what;
    }
    return holds;
}

struct scale_node *scale_node_of(const struct scale_world *world, const unsigned char *id) {
    return &world->nodes[bytes_load_u16(id + NUMBER_AT)];
}

bool scale_serves(const struct scale_node *node) {
    return node->member != NULL && node->role == MEMBER_PRIMARY &&
           node->lease_until_ms > node->world->now_ms;
}

struct scale_node *scale_leader(const struct scale_world *world) {
    for (uint16_t i = 0; i < world->count; i++) {
        struct member_status status = {.is_leader = false};
        if (world->nodes[i].member != NULL) {
            member_status_read(world->nodes[i].member, &status);
        }
        if (status.is_leader) {
            return &world->nodes[i];
        }
    }
    return NULL;
}

/* ---- names ---- */

/* The node's id with this number. 0 is the id of its first start. */
static struct raft_id id_of(const struct scale_node *node, uint64_t draw) {
    struct random random;
    struct raft_id id;
    random_seed(&random, node->world->seed ^ (draw * MAP_NODES_MAX + node->number) << 16);
    for (size_t i = 0; i < NUMBER_AT; i++) {
        id.bytes[i] = (unsigned char)random_next(&random);
    }
    bytes_store_u16(id.bytes + NUMBER_AT, node->number);
    return id;
}

static struct map_facts facts_of(const struct scale_node *node) {
    unsigned number = node->number;
    struct map_facts facts = {.port = (uint16_t)(FIRST_PORT + number),
                              .bus_port = (uint16_t)(FIRST_BUS_PORT + number)};
    snprintf(facts.ip, sizeof(facts.ip), "10.0.%u.%u", number / 256, number % 256);
    snprintf(facts.zone, sizeof(facts.zone), "zone%u", number % ZONES);
    return facts;
}

/* ---- the outlet ---- */

static void count_frame(struct scale_node *source, struct scale_node *target, size_t length) {
    source->sent_ms[target->number] = (uint32_t)source->world->now_ms;
    source->traffic.messages++;
    source->traffic.bytes += BUS_FRAME_BYTES + length;
    target->traffic.messages++;
    target->traffic.bytes += BUS_FRAME_BYTES + length;
}

static void outlet_send(void *context, const struct raft_id *id, struct span bytes) {
    struct scale_node *node = context;
    struct scale_node *target = scale_node_of(node->world, id->bytes);
    count_frame(node, target, bytes.length);
    if (target->member != NULL) {
        struct buffer *inbox = &target->inboxes[(node->world->now_ms + 1) % 2];
        char head[PACKET_HEAD_BYTES];
        bytes_store_u16(head, node->number);
        bytes_store_u32(head + 2, (uint32_t)bytes.length);
        buffer_append(inbox, head, sizeof(head));
        buffer_append_span(inbox, bytes);
    }
}

static void outlet_map(void *context, struct map *map) {
    struct scale_node *node = context;
    map_return(node->map);
    node->map = map_borrow(map);
    node->has_map = true;
}

static void outlet_answer(void *context, uint64_t ticket, const char *error) {
    const struct scale_node *node = context;
    (void)ticket;
    node->world->wishes--;
    if (!scale_that(node->world, error == NULL, "a wish is granted")) {
        printf("node %u: %s\n", node->number, error);
    }
}

static void outlet_role(void *context, const struct member_role *role) {
    struct scale_node *node = context;
    node->role = role->kind;
    node->epoch = role->epoch;
    node->primary = role->primary;
    node->has_role = true;
}

static void outlet_lease(void *context, uint64_t until_ms) {
    struct scale_node *node = context;
    node->lease_until_ms = until_ms;
}

static void outlet_targets(void *context) {
    struct scale_node *node = context;
    node->has_targets = true;
}

static void outlet_say(void *context, enum member_weight weight, const char *text) {
    const struct scale_node *node = context;
    (void)weight;
    if (node->world->shows_log) {
        printf("%8llu node %u: %s\n", (unsigned long long)node->world->now_ms, node->number, text);
    }
}

static void outlet_draw(void *context, void *bytes, size_t length) {
    struct scale_node *node = context;
    ASSERT(length == RAFT_ID_BYTES);
    memcpy(bytes, id_of(node, node->draws++).bytes, length);
}

static void outlet_measure(void *context) {
    struct scale_node *node = context;
    node->is_to_be_measured = true;
}

static uint64_t outlet_wall_ms(void *context) {
    const struct scale_node *node = context;
    return node->world->now_ms;
}

/* ---- slots ---- */

void scale_balance(struct scale_world *world, enum balance_mode mode) {
    world->settings.balance.mode = mode;
    for (uint16_t i = 0; i < world->count; i++) {
        member_set_settings(world->nodes[i].member, &world->settings, world->now_ms);
    }
}

static void measure(struct scale_node *node) {
    const struct map *map = node->map;
    struct balance_figure *figures = memory_alloc(SLOTS * sizeof(*figures));
    struct slot_set slots = {.bits = {0}};
    size_t count = 0;
    map_add_slots(map, map->nodes[map_find(map, node->id.bytes)].shard, &slots);
    for (uint32_t slot = 0; (slot = slot_set_next(&slots, slot)) < SLOTS; slot++) {
        figures[count++] = (struct balance_figure){.slot = (uint16_t)slot, .bytes = SLOT_BYTES};
    }
    node->is_to_be_measured = false;
    member_figures_tell(node->member, figures, count, node->world->now_ms);
    memory_free(figures);
}

/* The source of a move commits it at once, one move after the other. */
static void commit_move(struct scale_node *node) {
    const struct map *map = node->map;
    node->has_map = false;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state != MAP_MOVE_RUNNING ||
            memcmp(move->source_node, node->id.bytes, MAP_ID_BYTES) != 0) {
            continue;
        }
        if (memcmp(node->committed, move->id, MAP_ID_BYTES) != 0) {
            struct map_change change = {
                .kind = MAP_MOVE_COMMIT,
                .slots = move->left,
                .move = {.attempt = move->attempt,
                         .source_epoch = map->shards[map_move_source(map, move)].epoch,
                         .target_epoch = map->shards[map_move_target(map, move)].epoch},
            };
            memcpy(change.move.id, move->id, MAP_ID_BYTES);
            memcpy(node->committed, move->id, MAP_ID_BYTES);
            node->world->moves++;
            scale_propose(node, &change);
        }
        return;
    }
}

/* ---- links ---- */

static void link_end_up(struct scale_node *node, const struct scale_node *other) {
    struct map_facts facts = facts_of(other);
    member_link_up(node->member, &other->id, facts.ip, facts.bus_port, node->world->now_ms);
    node->tick_ms = member_tick_ms(node->member);
}

static void dial(struct scale_node *node) {
    struct scale_world *world = node->world;
    node->has_targets = false;
    size_t count = member_targets(node->member, world->targets, MEMBER_TARGETS_MAX);
    for (size_t i = 0; i < count; i++) {
        struct scale_node *other = &world->nodes[world->targets[i].bus_port - FIRST_BUS_PORT];
        if (node->sent_ms[other->number] == 0 && other->member != NULL) {
            node->sent_ms[other->number] = other->sent_ms[node->number] = (uint32_t)world->now_ms;
            link_end_up(other, node);
            link_end_up(node, other);
        }
    }
}

static void ping_idle_links(struct scale_node *node) {
    struct scale_world *world = node->world;
    for (uint16_t i = 0; i < world->count; i++) {
        if (node->sent_ms[i] != 0 && world->now_ms - node->sent_ms[i] >= PING_MS) {
            count_frame(node, &world->nodes[i], 0);
            node->traffic.pings++;
            world->nodes[i].traffic.pings++;
        }
    }
}

/* ---- a node's turn ---- */

static size_t list_followers(const struct scale_node *node, struct member_follower *followers) {
    const struct map *map = node->map;
    size_t count = 0;
    MAP_FOR_SHARD(map, map->nodes[map_find(map, node->id.bytes)].shard, i) {
        const struct scale_node *other = scale_node_of(node->world, map->nodes[i].id);
        if (other->member != NULL && other->role == MEMBER_REPLICA && count < FOLLOWERS_MAX &&
            raft_id_equal(&other->primary, &node->id)) {
            followers[count++] = (struct member_follower){
                .id = other->id, .position = 1, .applied = 1, .heard_ms = node->world->now_ms};
        }
    }
    return count;
}

static void report(struct scale_node *node) {
    uint64_t now_ms = node->world->now_ms;
    struct member_follower followers[FOLLOWERS_MAX];
    const struct member_replication replication = {
        .is_loaded = true,
        .is_whole = true,
        .is_stopped = node->role == MEMBER_WAITS,
        .role_epoch = node->epoch,
        .position = 1,
        .workers_ms = now_ms,
        .followers = followers,
        .follower_count = node->role == MEMBER_PRIMARY ? list_followers(node, followers) : 0,
    };
    node->has_role = false;
    node->report_ms = now_ms + HEARTBEAT_MS;
    member_replication_set(node->member, &replication, now_ms);
}

static void receive_all(struct scale_node *node, struct buffer *inbox) {
    struct scale_world *world = node->world;
    for (size_t at = 0; at < inbox->length;) {
        const char *packet = inbox->bytes + at;
        struct span bytes = span_of(packet + PACKET_HEAD_BYTES, bytes_load_u32(packet + 2));
        const struct raft_id *source = &world->nodes[bytes_load_u16(packet)].id;
        scale_that(world, member_receive(node->member, source, bytes, world->now_ms),
                   "what a node sends is a message");
        at += PACKET_HEAD_BYTES + bytes.length;
    }
    buffer_clear(inbox);
}

static uint64_t processor_ns(const struct scale_node *node) {
    struct timespec time = {.tv_sec = 0};
    if (node->is_timed) {
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    }
    return (uint64_t)time.tv_sec * NS_PER_SECOND + (uint64_t)time.tv_nsec;
}

/* In the order of cluster_member_step(). */
static void node_turn(struct scale_node *node) {
    uint64_t now_ms = node->world->now_ms;
    struct buffer *inbox = &node->inboxes[now_ms % 2];
    if (inbox->length > 0 || node->has_role || now_ms >= node->report_ms ||
        now_ms >= node->tick_ms) {
        uint64_t began_ns = processor_ns(node);
        receive_all(node, inbox);
        if (node->has_role || now_ms >= node->report_ms) {
            report(node);
        }
        if (now_ms >= member_tick_ms(node->member)) {
            member_tick(node->member, now_ms);
        }
        node->tick_ms = member_tick_ms(node->member);
        node->traffic.processor_ns += processor_ns(node) - began_ns;
    }
    if (node->is_to_be_measured) {
        measure(node);
    }
    if (node->has_map) {
        commit_move(node);
    }
    if (node->has_targets) {
        dial(node);
    }
    if ((now_ms + node->number) % LINK_CHECK_MS == 0) {
        ping_idle_links(node);
    }
}

void scale_turn(struct scale_world *world) {
    world->now_ms++;
    for (uint16_t i = 0; i < world->count; i++) {
        if (world->nodes[i].member != NULL) {
            node_turn(&world->nodes[i]);
        }
    }
}

/* ---- start and end of a node ---- */

/* The others notice that their links to the node's former process are gone. */
static void unlink_node(struct scale_node *node) {
    struct scale_world *world = node->world;
    for (uint16_t i = 0; i < world->count; i++) {
        struct scale_node *other = &world->nodes[i];
        if (other->member != NULL && other->sent_ms[node->number] != 0) {
            member_link_down(other->member, &node->id, false, world->now_ms);
        }
        other->sent_ms[node->number] = node->sent_ms[i] = 0;
    }
}

void scale_start(struct scale_node *node) {
    struct scale_world *world = node->world;
    const struct member_plan plan = {
        .disk = &node->disk,
        .seed = random_next(&world->random),
        .facts = facts_of(node),
        .settings = world->settings,
        .features = FEATURES_KNOWN,
        .outlet = {.context = node,
                   .send = outlet_send,
                   .map = outlet_map,
                   .answer = outlet_answer,
                   .role = outlet_role,
                   .lease = outlet_lease,
                   .targets = outlet_targets,
                   .say = outlet_say,
                   .draw = outlet_draw,
                   .measure = outlet_measure,
                   .wall_ms = outlet_wall_ms},
    };
    unlink_node(node);
    struct buffer report = BUFFER_EMPTY;
    enum raft_store_status status = member_open(&plan, world->now_ms, &node->member, &report);
    ASSERT(status == RAFT_STORE_DONE);
    buffer_free(&report);
    node->tick_ms = 0;
}

void scale_stop(struct scale_node *node) {
    if (node->member != NULL) {
        member_close(node->member);
    }
    map_return(node->map);
    node->member = NULL;
    node->map = NULL;
    node->role = MEMBER_WAITS;
    buffer_free(&node->inboxes[0]);
    buffer_free(&node->inboxes[1]);
}

/* ---- wishes ---- */

void scale_meet(struct scale_node *node, const struct scale_node *other) {
    struct map_facts facts = facts_of(other);
    node->world->wishes++;
    member_meet(node->member, 1,
                &(struct member_meeting){.ip = facts.ip, .bus_port = facts.bus_port},
                node->world->now_ms);
}

void scale_propose(struct scale_node *node, const struct map_change *change) {
    struct buffer bytes = BUFFER_EMPTY;
    map_change_write(change, &bytes);
    node->world->wishes++;
    member_propose(node->member, 1, buffer_span(&bytes), node->world->now_ms);
    buffer_free(&bytes);
}

/* ---- the cluster at the begin ---- */

static void put_change(struct map_change *change, enum map_change_kind kind,
                       const struct raft_id *peer, struct buffer *entry) {
    change->kind = kind;
    memcpy(change->peer, peer->bytes, MAP_ID_BYTES);
    map_change_write(change, entry);
}

/* Adds the node. The first of a shard gets its share of the slots, and is the primary in its first
 * start. */
static void put_node(const struct scale_node *node, uint16_t members, struct buffer *entry) {
    struct map_change change = {.facts = facts_of(node), .flag = true, .epoch = 1};
    memcpy(change.node, node->id.bytes, MAP_ID_BYTES);
    put_change(&change, MAP_NODE_ADD, &node->id, entry);
    const struct scale_node *primary = node - node->number % SCALE_SHARD_NODES;
    if (node != primary) {
        put_change(&change, MAP_REPLICATE, &primary->id, entry);
        return;
    }
    struct raft_id start = id_of(node, 0);
    put_change(&change, MAP_SUCCEED, &start, entry);
    for (uint32_t slot = node->number * (uint32_t)SLOTS / members;
         slot < (node->number + (uint32_t)SCALE_SHARD_NODES) * SLOTS / members; slot++) {
        slot_set_add(&change.slots, (uint16_t)slot);
    }
    put_change(&change, MAP_SLOTS_ADD, &start, entry);
}

/* What each member's log begins with. The first nodes vote. */
static void found(const struct scale_world *world, uint16_t members, const struct raft_id *group,
                  struct raft_saved *saved) {
    struct raft_config config = RAFT_CONFIG_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    for (uint16_t i = 0; i < members; i++) {
        const struct raft_id *id = &world->nodes[i].id;
        put_node(&world->nodes[i], members, &bytes);
        raft_config_change(&config, &(struct raft_change){.kind = RAFT_CHANGE_ADD, .id = *id});
        raft_config_change(&config, &(struct raft_change){.kind = RAFT_CHANGE_PROMOTE, .id = *id});
    }
    struct map *empty = map_new(group->bytes);
    struct member_state state = {.map = map_change_apply(empty, 1, buffer_span(&bytes), &report),
                                 .features = FEATURES_KNOWN};
    ASSERT(state.map != NULL);
    buffer_clear(&bytes);
    member_state_write(&state, &bytes);
    raft_found(saved, &config, buffer_span(&bytes));
    member_state_free(&state);
    map_return(empty);
    buffer_free(&bytes);
    buffer_free(&report);
    raft_config_free(&config);
}

static void fill_disks(struct scale_world *world, uint16_t members) {
    const struct raft_id group = {.bytes = "a large cluster"};
    struct raft_saved saved;
    struct buffer report = BUFFER_EMPTY;
    found(world, members, &group, &saved);
    for (uint16_t i = 0; i < members; i++) {
        struct scale_node *node = &world->nodes[i];
        const struct member_file file = {.phase = MEMBER_KEEPS, .id = node->id, .group = group};
        const struct raft_store_plan plan = {.disk = &node->disk, .self = node->id};
        int status = member_file_save(&node->disk, &file);
        enum raft_store_status made = raft_store_create(&plan, &group, &saved, &report);
        ASSERT(status == 0 && made == RAFT_STORE_DONE);
    }
    buffer_free(&report);
    raft_saved_free(&saved);
}

struct scale_world *scale_new(uint64_t seed, uint16_t members, uint16_t count) {
    struct scale_world *world = memory_alloc_zeroed(sizeof(*world));
    world->seed = seed;
    world->settings = defaults_vary(seed);
    world->settings.voters = 0; /* as on the prepared disks */
    world->settings.balance.moves_max = 8;
    world->settings.balance.period_ms = 250;
    random_seed(&world->random, seed);
    world->now_ms = FIRST_MS;
    world->count = count;
    world->shows_log = getenv("CLUSTER_SIMULATION_LOG") != NULL;
    world->nodes = memory_alloc_zeroed(count * sizeof(*world->nodes));
    for (uint16_t i = 0; i < count; i++) {
        struct scale_node *node = &world->nodes[i];
        node->world = world;
        node->number = i;
        node->id = id_of(node, 1); /* A node without a file draws its start, and then its id. */
        node->sent_ms = memory_alloc_zeroed(count * sizeof(*node->sent_ms));
        memory_disk_open(&node->disk);
    }
    fill_disks(world, members);
    for (uint16_t i = 0; i < count; i++) {
        scale_start(&world->nodes[i]);
    }
    return world;
}

void scale_free(struct scale_world *world) {
    for (uint16_t i = 0; i < world->count; i++) {
        scale_stop(&world->nodes[i]);
        memory_disk_close(&world->nodes[i].disk);
        memory_free(world->nodes[i].sent_ms);
    }
    memory_free(world->nodes);
    memory_free(world);
}
