/* A shard whose replicas answer reads under leases (core/replication/read_lease.h). Its links are
 * slow, stall and break, its nodes pause, apply slowly and have clocks that drift, its primary is
 * replaced, and its slots move away.
 *
 * The property: a read that begins after a client has heard of a write, by any reply of any node,
 * shows that write or a later one. No node answers for a slot that another shard has taken.
 *
 * The primary's own lease is taken as given, since cluster_simulation checks it: two primaries
 * never have one at once. So is the write quorum: a successor has all that its predecessor's quorum
 * confirmed.
 */
#include "base/random.h"
#include "core/replication/read_lease.h"

#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS 40
#define NODES 3
#define KEYS 8 /* each in a slot of its own */
#define RUN_MS 20000
#define CALM_MS 2000 /* without faults, at the end */
#define WRITES_MAX (RUN_MS + CALM_MS)
#define QUEUE_MAX 4096
#define PRIMARY_LEASE_MS 400
#define NEVER UINT64_MAX

struct write {
    uint32_t key;
    uint64_t value; /* grows with each write of the run */
};

/* Everything that one side of a link has to say. */
struct packet {
    uint64_t arrives_ms;
    uint64_t log_end;           /* of the sender */
    struct message_grant grant; /* from the primary */
    struct lease_news news;     /* from the replica */
};

struct pipe {
    struct packet packets[QUEUE_MAX];
    uint64_t put;
    uint64_t taken;
    uint64_t stalls_until_ms;
};

struct waiting_reply {
    struct write shown;
    uint64_t position;
    uint64_t least; /* the latest value that anybody had heard of when the request began */
};

struct node {
    uint64_t speed; /* of its clock, in thousandths */
    uint64_t paused_until_ms;
    uint64_t applies_from_ms;
    uint64_t maps_from_ms;
    uint64_t map_index;
    struct write log[WRITES_MAX];
    uint64_t log_end;
    uint64_t applied;
    struct waiting_reply replies[QUEUE_MAX];
    uint32_t replies_count;

    bool is_primary;
    uint64_t leads_until_ms; /* by the true time */
    uint64_t epoch;
    uint64_t confirmed; /* the position that its quorum has */
    struct lease_grantor grantor;
    struct lease_news news[NODES];

    struct node *primary; /* at the other end of its link, or NULL */
    struct pipe down;
    struct pipe up;
    struct lease_holder holder;
};

struct totals {
    uint64_t replica_reads;
    uint64_t writes;
    uint64_t failovers;
    uint64_t moves;
};

struct world {
    struct random random;
    uint64_t now_ms;
    struct node nodes[NODES];
    struct node *primary; /* the newest */
    bool is_deposed;      /* its lease is not renewed any more */
    uint64_t values;
    uint64_t heard[KEYS];
    uint64_t map_index;
    uint64_t leaves_from[KEYS]; /* the index of the map that shows the slot's move, or NEVER */
    bool has_left[KEYS];
    bool has_failed;
    struct totals totals;
};

static uint64_t below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

static uint64_t clock_of(const struct world *world, const struct node *node) {
    return 1000 + world->now_ms * node->speed / 1000;
}

static bool leads(const struct world *world, const struct node *node) {
    return node->is_primary && world->now_ms < node->leads_until_ms;
}

static void fail(struct world *world, const char *what) {
    if (!world->has_failed) {
        printf("at %" PRIu64 " ms: %s\n", world->now_ms, what);
    }
    world->has_failed = true;
}

/* ---- clients ---- */

/* The key's value in the node's data, and the position behind its last change. */
static struct waiting_reply look_up(const struct world *world, const struct node *node,
                                    uint32_t key) {
    uint64_t position = node->applied;
    while (position > 0 && node->log[position - 1].key != key) {
        position--;
    }
    return (struct waiting_reply){
        .shown = position == 0 ? (struct write){.key = key} : node->log[position - 1],
        .position = position,
        .least = world->heard[key],
    };
}

static void serve_request(struct world *world, struct node *node) {
    const uint32_t key = (uint32_t)below(world, KEYS);
    const bool is_leased = node->map_index < world->leaves_from[key] &&
                           clock_of(world, node) < lease_holder_until(&node->holder, node->applied);
    const bool is_served =
        node->is_primary ? leads(world, node) && !world->has_left[key] : is_leased;
    if (!is_served || node->replies_count == QUEUE_MAX) {
        return;
    }
    if (world->has_left[key]) {
        fail(world, "a replica answers for a slot that has left");
    }
    if (node->is_primary && below(world, 4) == 0) {
        node->log[node->log_end++] = (struct write){.key = key, .value = ++world->values};
        node->applied = node->log_end;
    }
    node->replies[node->replies_count++] = look_up(world, node, key);
}

static void pass_replies(struct world *world, struct node *node, uint64_t watermark) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < node->replies_count; i++) {
        const struct waiting_reply reply = node->replies[i];
        uint64_t *heard = &world->heard[reply.shown.key];
        if (reply.position >= watermark) {
            node->replies[kept++] = reply;
            continue;
        }
        if (reply.shown.value < reply.least) {
            fail(world, "a read misses a write that a client had heard of");
        }
        world->totals.replica_reads += !node->is_primary;
        world->totals.writes += reply.shown.value > *heard;
        *heard = reply.shown.value > *heard ? reply.shown.value : *heard;
    }
    node->replies_count = kept;
}

/* ---- links ---- */

static void send_packet(struct world *world, struct pipe *pipe, struct packet packet) {
    if (pipe->put - pipe->taken < QUEUE_MAX) {
        packet.arrives_ms = world->now_ms + below(world, 4);
        pipe->packets[pipe->put++ % QUEUE_MAX] = packet;
    }
}

static const struct packet *receive_packet(const struct world *world, struct pipe *pipe) {
    const struct packet *next = &pipe->packets[pipe->taken % QUEUE_MAX];
    if (pipe->taken == pipe->put || next->arrives_ms > world->now_ms ||
        pipe->stalls_until_ms > world->now_ms) {
        return NULL;
    }
    pipe->taken++;
    return next;
}

/* The replica's end closes, or it turns to another primary. Its log keeps what that one has. */
static void link_to(struct world *world, struct node *node, struct node *primary) {
    const uint32_t link = (uint32_t)(node - world->nodes);
    lease_grantor_leave(&primary->grantor, link, clock_of(world, primary));
    primary->news[link] = (struct lease_news){.applied = 0};
    uint64_t common = 0;
    while (common < node->log_end && common < primary->log_end &&
           node->log[common].value == primary->log[common].value) {
        common++;
    }
    node->log_end = common;
    node->applied = node->applied < common ? node->applied : common;
    node->is_primary = false;
    node->primary = primary;
    node->holder = (struct lease_holder){.ask.time_ms = 0};
    node->replies_count = 0;
    node->down.taken = node->down.put;
    node->up.taken = node->up.put;
}

static uint64_t watermark_of(const struct node *node, uint64_t now_ms) {
    const uint64_t watermark = lease_grantor_limits(&node->grantor, now_ms).watermark;
    return watermark <= node->confirmed ? watermark : node->confirmed + 1;
}

static void feed_replica(struct world *world, struct node *node, uint32_t link) {
    struct node *replica = &world->nodes[link];
    const uint64_t now_ms = clock_of(world, node);
    for (const struct packet *packet; (packet = receive_packet(world, &replica->up)) != NULL;) {
        /* A quorum of two. A replica that has helped to elect a successor confirms nothing. */
        if (node == world->primary && packet->log_end > node->confirmed) {
            node->confirmed = packet->log_end;
        }
        node->news[link] = packet->news;
    }
    lease_grantor_hear(&node->grantor, link, &node->news[link], now_ms);
    struct packet packet = {.log_end = node->log_end};
    packet.grant = lease_grantor_grant(&node->grantor, link, node->log_end);
    packet.grant.watermark = watermark_of(node, now_ms);
    send_packet(world, &replica->down, packet);
}

/* ---- nodes ---- */

/* A slot leaves once every holder has a map that shows its move. */
static void commit_moves(struct world *world, const struct node *node, uint64_t holders_index) {
    for (uint32_t key = 0; key < KEYS; key++) {
        if (!world->has_left[key] && node->map_index >= world->leaves_from[key] &&
            holders_index >= node->map_index) {
            world->has_left[key] = true;
            world->totals.moves++;
        }
    }
}

static void step_primary(struct world *world, struct node *node) {
    const uint64_t now_ms = clock_of(world, node);
    if (node == world->primary && !world->is_deposed) {
        node->leads_until_ms = world->now_ms + PRIMARY_LEASE_MS;
    }
    lease_grantor_follow_map(&node->grantor, node->map_index);
    lease_grantor_lead(&node->grantor, leads(world, node) ? now_ms + 1 : 0, node->epoch, now_ms);
    for (uint32_t i = 0; i < NODES; i++) {
        if (world->nodes[i].primary == node) {
            feed_replica(world, node, i);
        }
    }
    serve_request(world, node);
    if (leads(world, node)) {
        commit_moves(world, node, lease_grantor_limits(&node->grantor, now_ms).map_index);
        pass_replies(world, node, watermark_of(node, now_ms));
    }
}

static void step_replica(struct world *world, struct node *node) {
    for (const struct packet *packet; (packet = receive_packet(world, &node->down)) != NULL;) {
        for (; node->log_end < packet->log_end; node->log_end++) {
            node->log[node->log_end] = node->primary->log[node->log_end];
        }
        lease_holder_take(&node->holder, &packet->grant);
    }
    if (world->now_ms >= node->applies_from_ms && below(world, 3) == 0) {
        node->applied = node->log_end;
    }
    lease_holder_ask(&node->holder, node->map_index, clock_of(world, node));
    send_packet(world, &node->up,
                (struct packet){.log_end = node->log_end,
                                .news = {.applied = node->applied, .ask = node->holder.ask}});
    serve_request(world, node);
    pass_replies(world, node, node->holder.grant.watermark);
}

/* ---- faults ---- */

static bool may_succeed(const struct world *world, const struct node *node) {
    const struct node *primary = world->primary;
    const uint64_t last = primary->confirmed - 1;
    return primary->confirmed == 0 ||
           (node->log_end > last && node->log[last].value == primary->log[last].value);
}

/* The successor may be the old primary after a restart, which has forgotten what it granted. */
static void promote(struct world *world, struct node *node) {
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *other = &world->nodes[i];
        if (other->primary == node) {
            other->primary = NULL; /* Its lease runs on: it does not know that the link is dead. */
            other->down.taken = other->down.put;
        }
    }
    node->confirmed = world->primary == NULL ? 0 : world->primary->confirmed;
    node->is_primary = true;
    node->primary = NULL;
    node->applied = node->log_end;
    node->replies_count = 0;
    node->grantor = (struct lease_grantor){.map_index = 0};
    node->epoch = ++world->map_index;
    node->map_index = world->map_index;
    world->primary = node;
    world->is_deposed = false;
    world->totals.failovers++;
}

/* The node hears of the newest primary, and connects to it. */
static void reconnect(struct world *world, struct node *node) {
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *other = &world->nodes[i];
        if (other->primary == node) {
            other->primary = NULL;
            other->down.taken = other->down.put;
        }
    }
    link_to(world, node, world->primary);
}

static void cause_fault(struct world *world) {
    struct node *node = &world->nodes[below(world, NODES)];
    const uint64_t until_ms = world->now_ms + below(world, 3 * (uint64_t)READ_LEASE_MS);
    const uint64_t key = 1 + below(world, KEYS - 1);
    switch (below(world, 10)) {
    case 0:
        node->paused_until_ms = until_ms;
        break;
    case 1:
        node->up.stalls_until_ms = until_ms;
        break;
    case 2:
        node->down.stalls_until_ms = until_ms;
        break;
    case 3:
        node->applies_from_ms = until_ms;
        break;
    case 4:
    case 5:
        node->maps_from_ms = until_ms + READ_LEASE_MS;
        if (world->leaves_from[key] == NEVER && below(world, 3) == 0) {
            world->leaves_from[key] = ++world->map_index;
        }
        break;
    case 6:
        world->is_deposed = true;
        /* In a hand-over the primary gives its lease up at once. */
        world->primary->leads_until_ms *= below(world, 2);
        break;
    case 7:
        lease_grantor_void(&world->primary->grantor, clock_of(world, world->primary));
        break;
    default:
        if (node != world->primary) {
            reconnect(world, node);
        }
    }
}

static void step(struct world *world) {
    if (world->now_ms < RUN_MS && below(world, 200) == 0) {
        cause_fault(world);
    }
    struct node *any = &world->nodes[below(world, NODES)];
    if (world->is_deposed && !leads(world, world->primary) && may_succeed(world, any)) {
        promote(world, any);
    }
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *node = &world->nodes[i];
        if (world->now_ms < node->paused_until_ms) {
            continue;
        }
        if (node != world->primary && node->primary != world->primary && below(world, 100) == 0) {
            reconnect(world, node);
        }
        node->map_index = world->now_ms < node->maps_from_ms ? node->map_index : world->map_index;
        (node->is_primary ? step_primary : step_replica)(world, node);
    }
}

/* After the faults, each replica holds a lease again, and few replies wait. */
static void check_recovery(struct world *world) {
    for (uint32_t i = 0; i < NODES; i++) {
        const struct node *node = &world->nodes[i];
        if (node != world->primary &&
            clock_of(world, node) >= lease_holder_until(&node->holder, node->applied)) {
            fail(world, "a replica gets no lease, though all is well");
        }
        if (node->replies_count > READ_LEASE_MS) {
            fail(world, "replies wait, though all is well");
        }
    }
}

static bool run(uint64_t seed, void *context) {
    struct totals *totals = context;
    struct world *world = calloc(1, sizeof(*world));
    random_seed(&world->random, seed);
    world->totals = *totals;
    for (uint32_t key = 0; key < KEYS; key++) {
        world->leaves_from[key] = NEVER;
    }
    for (uint32_t i = 0; i < NODES; i++) {
        world->nodes[i].speed = 970 + 30 * below(world, 3);
    }
    promote(world, &world->nodes[0]);
    for (; world->now_ms < RUN_MS + CALM_MS && !world->has_failed; world->now_ms++) {
        step(world);
    }
    check_recovery(world);
    const bool has_passed = !world->has_failed;
    *totals = world->totals;
    free(world);
    return has_passed;
}

static void print(const void *context) {
    const struct totals *totals = context;
    printf("%" PRIu64 " reads at replicas, %" PRIu64 " writes, %" PRIu64 " failovers, %" PRIu64
           " moves\n",
           totals->replica_reads, totals->writes, totals->failovers, totals->moves);
}

int main(int count, char **arguments) {
    struct totals totals = {0};
    return seeds_main(count, arguments,
                      &(struct seeds_plan){
                          .count = SEEDS_OF(SEEDS), .run = run, .print = print, .totals = &totals});
}
