/* The cluster of transactions_simulation.c: tunnels, logs that get kept, faults and moves. */
#include "base/assertion.h"
#include "tests/simulation/transactions_world.h"

#define HOP_MAX 2     /* the time of a message */
#define NOTICE_MAX 30 /* the time until an end notices that its tunnel is lost */
#define DELAY_MAX 80
#define DOWN_MAX 20
#define NEWS_MAX 1200 /* the time until a shard's map has the newcomer */

/* ---- tunnels ---- */

struct tunnel *tunnel_open(struct world *world, uint32_t shard) {
    struct tunnel *tunnel = world->tunnels;
    while (tunnel->is_at_front || tunnel->is_at_shard) {
        tunnel++;
        ASSERT(tunnel < world->tunnels + TUNNELS_MAX);
    }
    world->tunnels_count += tunnel == world->tunnels + world->tunnels_count;
    *tunnel = (struct tunnel){.is_at_front = true,
                              .is_at_shard = true,
                              .front_loses = NEVER,
                              .shard_loses = NEVER,
                              .shard = shard,
                              .member = world->shards[shard].primary};
    return tunnel;
}

void tunnel_send(struct world *world, struct tunnel *tunnel) {
    tunnel->flight.arrives = within(world, HOP_MAX);
    tunnel->flight.pin_lands = NEVER;
    tunnel->flight.lands = NEVER;
}

void tunnel_close(struct world *world, struct tunnel **tunnel) {
    if (*tunnel != NULL) {
        (*tunnel)->is_at_front = false;
        (*tunnel)->resolver = NULL;
        if ((*tunnel)->shard_loses == NEVER) {
            (*tunnel)->shard_loses = within(world, HOP_MAX);
        }
        *tunnel = NULL;
    }
}

/* Breaks a tunnel. No reply arrives any more, but the shard runs words until it notices. */
static void tunnel_break(struct world *world, struct tunnel *tunnel) {
    if (tunnel->front_loses == NEVER) {
        tunnel->front_loses = within(world, NOTICE_MAX);
    }
    if (tunnel->shard_loses == NEVER) {
        tunnel->shard_loses = within(world, below(world, 2) == 0 ? 1 : NOTICE_MAX);
    }
}

/* ---- faults ---- */

void cluster_count(struct world *world, uint32_t shard, enum fault fault) {
    for (const struct client *client = world->clients; client < world->clients + CLIENTS;
         client++) {
        if (client->try != 0 && client->tunnels[shard] != NULL) {
            world->totals->met[client->coordinator.phase][fault]++;
        }
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        world->totals->met[PHASE_RESOLVING][fault] +=
            world->shards[i].resolver.questions[shard].tunnel != NULL;
    }
}

/* Counts a fault of one tunnel for the try or the question that uses the tunnel. */
static void count_for_tunnel(struct world *world, const struct tunnel *tunnel, enum fault fault) {
    world->totals->met[PHASE_RESOLVING][fault] += tunnel->resolver != NULL;
    for (const struct client *client = world->clients; client < world->clients + CLIENTS;
         client++) {
        if (client->try != 0 && client->tunnels[tunnel->shard] == tunnel) {
            world->totals->met[client->coordinator.phase][fault]++;
        }
    }
}

/* Ends the process of a shard's primary, with its tunnels and pins. */
static void kill_primary(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        struct tunnel *tunnel = &world->tunnels[i];
        if (tunnel->is_at_shard && tunnel->shard == index && tunnel->member == shard->primary) {
            tunnel_break(world, tunnel);
            tunnel->shard_loses = world->now;
        }
    }
    memset(shard->holders[shard->primary], 0, sizeof(shard->holders[0]));
    shard->last_holder[shard->primary] = 0;
}

/* The primary fails. The shard goes on with all that is kept, and with any start of the rest. */
static void fail_shard(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    cluster_count(world, index, shard->failure);
    if (shard->failure != FAULT_SWITCHOVER) {
        kill_primary(world, index);
    }
    if (shard->has_heirs) {
        shard->primary = (shard->primary + 1) % MEMBERS;
    }
    shard->epoch += shard->has_heirs || world->weakness != WEAKNESS_RESTART_KEEPS_EPOCH;
    shard->kept += below(world, 2) * below(world, shard->end - shard->kept + 1);
    shard->end = shard->kept;
    shard->is_down_until = within(world, DOWN_MAX);
    shard->is_slow_until = 0;
    /* Some failures come in a row, so that a former primary returns while its tunnels last. */
    shard->fails =
        world->now < FAULTS_END && below(world, 2) == 0 ? within(world, NOTICE_MAX) : NEVER;
    resolver_reset(world, &shard->resolver);
    if (world->owners[world->move.slot] == index) {
        world->move.is_unpinned = false;
    }
}

/* Lets a shard keep nothing more for a while. Most such shards fail then. */
static void slow_down(struct world *world, struct shard *shard) {
    shard->is_slow_until = within(world, DELAY_MAX);
    if (below(world, 4) != 0) {
        shard->fails = shard->is_slow_until - 1;
        shard->failure = !shard->has_heirs      ? FAULT_RESTART
                         : below(world, 2) == 0 ? FAULT_FAILOVER
                                                : FAULT_SWITCHOVER;
    }
}

static void begin_move(struct world *world) {
    const uint32_t slot = below(world, USED_SLOTS);
    const uint32_t target = below(world, world->now < world->newcomer_joins ? NEWCOMER : SHARDS);
    if (world->move.held == 0 && target != world->owners[slot]) {
        world->move = (struct move){.held = 1U << slot, .slot = slot, .target = target};
    }
}

static void kill_front(struct world *world, struct client *client) {
    if (client->try != 0) {
        world->totals->met[client->coordinator.phase][FAULT_DEAD_FRONT]++;
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (client->tunnels[i] != NULL) {
            tunnel_break(world, client->tunnels[i]);
        }
    }
    front_die(world, client);
}

static void cause_fault(struct world *world) {
    struct client *client = &world->clients[below(world, CLIENTS)];
    struct tunnel *tunnel = &world->tunnels[below(world, world->tunnels_count + 1) % TUNNELS_MAX];
    const uint32_t choice = below(world, 100);
    if (choice < 12) {
        slow_down(world, &world->shards[below(world, SHARDS)]);
    } else if (choice < 25) {
        begin_move(world);
    } else if (choice < 40) {
        kill_front(world, client);
    } else if (choice < 41) {
        world->stop_phase = (enum coordinator_phase)below(world, COORDINATOR_SUCCEEDED);
    } else if (choice < 70 && tunnel->is_at_front) {
        count_for_tunnel(world, tunnel, FAULT_LOST_TUNNEL);
        tunnel_break(world, tunnel);
    } else if (tunnel->is_at_front && tunnel->flight.count != 0) {
        count_for_tunnel(world, tunnel, FAULT_DELAY);
        struct flight *flight = &tunnel->flight;
        *(flight->lands == NEVER ? &flight->arrives : &flight->lands) = within(world, DELAY_MAX);
    }
}

/* ---- moves ---- */

/* Hands the held slot over when it has no pin, and the log is kept up to there. */
static void move_step(struct world *world) {
    struct move *move = &world->move;
    struct shard *source = &world->shards[world->owners[move->slot]];
    if (!move->is_unpinned && ((shard_pinned(world, source) & move->held) == 0 ||
                               world->weakness == WEAKNESS_MOVE_IGNORES_PINS)) {
        move->is_unpinned = true;
        move->position = world->weakness == WEAKNESS_MOVE_IS_NOT_KEPT ? 0 : source->end;
    }
    if (move->is_unpinned && source->kept >= move->position) {
        cluster_count(world, world->owners[move->slot], FAULT_MOVE);
        for (size_t i = 0; i < UNKEPT_MAX; i++) {
            world->shards[move->target].log[i].last[move->slot] =
                state_of(source)->last[move->slot];
        }
        world->owners[move->slot] = move->target;
        move->held = 0;
    }
}

/* ---- the cluster ---- */

unsigned cluster_known_shards(const struct world *world, uint32_t shard) {
    const bool knows_all =
        shard == NEWCOMER || world->now >= world->shards[shard].learns_of_newcomer;
    return (1U << (knows_all ? SHARDS : NEWCOMER)) - 1;
}

void cluster_begin(struct world *world) {
    world->newcomer_joins = within(world, FAULTS_END - NEWS_MAX);
    world->stop_phase = COORDINATOR_PLANNING;
    world->fault_period = 2 + below(world, 10);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &world->shards[i];
        shard->has_heirs = below(world, 3) != 0;
        shard->epoch = 1;
        shard->fails = NEVER;
        shard->learns_of_newcomer = world->newcomer_joins + (int32_t)below(world, NEWS_MAX);
    }
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        world->owners[slot] = slot % NEWCOMER;
    }
}

void cluster_step(struct world *world) {
    if (world->now < FAULTS_END && below(world, world->fault_period) == 0) {
        cause_fault(world);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &world->shards[i];
        if (world->now >= shard->fails) {
            fail_shard(world, i);
        } else if (shard->kept != shard->end && world->now >= shard->is_slow_until) {
            shard->kept += below(world, shard->end - shard->kept + 1);
        }
    }
    if (world->move.held != 0) {
        move_step(world);
    }
}
