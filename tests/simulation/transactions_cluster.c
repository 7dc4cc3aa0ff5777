/* The cluster of transactions_simulation.c: tunnels, logs that get kept, faults and moves. */
#include "base/assertion.h"
#include "core/cluster/map/map.h"
#include "tests/simulation/transactions_world.h"

#define HOP_MAX 2     /* the time of a message */
#define NOTICE_MAX 30 /* the time until an end notices that its tunnel is lost */
#define DELAY_MAX 80
#define DOWN_MAX 20
#define INTERRUPT_ODDS 25
#define DEPOSED_MAX 600    /* the time until a former primary hears of a TAKEOVER */
#define LOST_ENTRIES_MAX 4 /* kept entries of the log that a TAKEOVER loses */

/* ---- tunnels ---- */

void tunnel_free(struct tunnel *tunnel) {
    participation_free(&tunnel->core);
    buffer_free(&tunnel->first);
    buffer_free(&tunnel->second);
    buffer_free(&tunnel->answer);
}

struct tunnel *tunnel_open(struct world *world, uint32_t shard) {
    struct tunnel *tunnel = world->tunnels;
    while (tunnel->is_at_front || tunnel->is_at_shard) {
        tunnel++;
        ASSERT(tunnel < world->tunnels + TUNNELS_MAX);
    }
    world->tunnels_count += tunnel == world->tunnels + world->tunnels_count;
    tunnel_free(tunnel);
    *tunnel = (struct tunnel){.is_at_front = true,
                              .is_at_shard = true,
                              .front_loses = NEVER,
                              .shard_loses = NEVER,
                              .shard = shard,
                              .member = world->shards[shard].primary};
    return tunnel;
}

void tunnel_send(struct world *world, struct tunnel *tunnel) {
    buffer_clear(&tunnel->answer);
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
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        world->totals->met[PHASE_RESOLVING][fault] +=
            world->tunnels[i].resolver != NULL && world->tunnels[i].shard == shard;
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

static void start_process(struct world *world, struct process *process) {
    ASSERT(!pins_any(&process->pins));
    process->last_holder = participation_first_holder(random_next(&world->random));
}

/* Returns a random shard that belongs to the cluster. */
static uint32_t some_shard(struct world *world) {
    return (world->newcomer + 1 + below(world, SHARDS - (world->newcomer_map != NULL))) % SHARDS;
}

/* Ends the process of a shard's primary, with its tunnels and pins. */
static void kill_primary(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        struct tunnel *tunnel = &world->tunnels[i];
        if (tunnel->is_at_shard && tunnel->shard == index && tunnel->member == shard->primary) {
            tunnel_break(world, tunnel);
            shard_drop(world, tunnel);
        }
    }
    start_process(world, &shard->processes[shard->primary]);
}

/* Drops kept entries that the replica lacks at a TAKEOVER, and leaves the former primary
 * running. */
static void depose(struct world *world, struct shard *shard) {
    for (uint32_t lost = below(world, 2) * below(world, LOST_ENTRIES_MAX + 1);
         lost > 0 && shard->end > shard->oldest; lost--) {
        world->tries[state_of(shard)->try].may_split = true;
        shard->kept = --shard->end;
    }
    shard->deposed = (struct deposed){
        .until = within(world, DEPOSED_MAX), .view = shard->view, .state = *state_of(shard)};
    /* The manual demands that lost nodes are stopped before the epochs are renumbered. */
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (memcmp(world->shards[i].view.group, world->map->group, MAP_ID_BYTES) != 0) {
            shard->deposed.until = 0;
        }
    }
}

/* Leaves a shard with only its keys, as if a new shard had restored them from a backup. */
static void lose_records(struct world *world, struct shard *shard) {
    struct state *state = state_of(shard);
    store_excuse(world, state, RECORD_PART);
    store_excuse(world, state, RECORD_DECISION);
    state->records_count = 0;
    state->recorded = 0;
    shard->oldest = shard->end;
}

/* Chooses a failure from which the shard recovers by itself. */
static enum fault some_failure(struct world *world, const struct shard *shard) {
    if (!shard->has_heirs) {
        return FAULT_RESTART;
    }
    return below(world, 2) == 0 ? FAULT_FAILOVER : FAULT_SWITCHOVER;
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
    shard->failures++;
    shard->kept += below(world, 2) * below(world, shard->end - shard->kept + 1);
    shard->end = shard->kept;
    shard->deposed.until = 0;
    if (shard->failure == FAULT_TAKEOVER) {
        depose(world, shard);
    } else if (shard->failure == FAULT_REPLACEMENT) {
        lose_records(world, shard);
    }
    topology_promote(world, index);
    if (shard->failure >= FAULT_TAKEOVER) {
        shard->failure = some_failure(world, shard);
    }
    shard->is_released &= world->now < FAULTS_END && below(world, 30) != 0;
    shard->is_down_until = within(world, DOWN_MAX);
    shard->is_slow_until = 0;
    /* Some failures come in a row, so that a former primary returns while its tunnels last. */
    const bool fails_again =
        world->now < FAULTS_END && shard->deposed.until == 0 && below(world, 2) == 0;
    shard->fails = fails_again ? within(world, NOTICE_MAX) : NEVER;
    if (shard->returns >= world->now) {
        shard->fails = shard->returns > world->now ? shard->returns : NEVER;
        shard->is_down_until = world->now + 1;
    }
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
        shard->failure = some_failure(world, shard);
    }
}

static void begin_move(struct world *world) {
    const uint32_t slot = below(world, USED_SLOTS);
    const uint32_t target = some_shard(world);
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
        slow_down(world, &world->shards[some_shard(world)]);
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

/* Kills a front whose tunnels never report the loss, so only a timeout releases its locks. */
static void silence_front(struct world *world, struct client *client) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (client->tunnels[i] != NULL) {
            client->tunnels[i]->shard_loses = RUN_END;
        }
    }
    kill_front(world, client);
}

/* Replaces the shard's primary now, and reinstates it before the given time. If the epoch is 1, an
 * OVERRIDE then restores that number as well. */
static void switch_and_return(struct world *world, uint32_t index, int32_t time) {
    struct shard *shard = &world->shards[index];
    shard->failure = FAULT_SWITCHOVER;
    shard->fails = world->now;
    shard->returns = time - 2;
    shard->overrides = shard->view.epochs[index] == 1 ? time - 1 : 0;
}

/* Whether the tunnel's next step is a COMMIT that a resolver with an outdated topology would have
 * to repeat. */
static bool is_risky_commit(const struct world *world, const struct tunnel *tunnel) {
    const struct promise_id *id = &world->tries[tunnel->queue.try].id;
    const struct shard *writer = &world->shards[tunnel->shard];
    const struct view *of_decider = &world->shards[id->shard[0]].view;
    return tunnel->flight.steps[0] == STEP_COMMIT &&
           (writer->view.epochs[id->shard[0]] != id->epoch ||
            memcmp(of_decider->ids[tunnel->shard], writer->id, PROMISE_SHARD_BYTES) != 0);
}

bool cluster_interrupt(struct world *world, struct tunnel *tunnel) {
    if (world->now >= FAULTS_END || tunnel->core.state == PARTICIPATION_IDLE ||
        tunnel->core.is_keeping) {
        return false;
    }
    if (is_risky_commit(world, tunnel)) {
        tunnel_break(world, tunnel);
        tunnel->flight.arrives = NEVER;
        return true;
    }
    if (below(world, INTERRUPT_ODDS) != 0) {
        return false;
    }
    tunnel->flight.arrives = within(world, DELAY_MAX / 2) + DELAY_MAX / 4;
    const uint32_t choice = below(world, 5);
    if (choice < 2 && world->shards[tunnel->shard].has_heirs) {
        switch_and_return(world, tunnel->shard, tunnel->flight.arrives);
        return true;
    }
    /* The transaction loses its locks at this shard, or at all of the others. */
    for (struct tunnel *other = world->tunnels; other < world->tunnels + world->tunnels_count;
         other++) {
        if (other->queue.try == tunnel->queue.try && (other == tunnel) == (choice != 2)) {
            other->is_silent_until = tunnel->flight.arrives;
        }
    }
    return true;
}

/* ---- operators ---- */

/* Runs CLUSTER OVERRIDE or a merge. */
static void renumber(struct world *world, enum fault fault) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        cluster_count(world, i, fault);
        world->shards[i].deposed.until = 0;
    }
    (fault == FAULT_MERGE ? topology_merge : topology_override)(world);
}

static void operate(struct world *world) {
    struct shard *shard = &world->shards[some_shard(world)];
    const uint32_t choice = below(world, 100);
    if (choice < 30) {
        renumber(world, choice < 4 ? FAULT_MERGE : FAULT_OVERRIDE);
    } else if (choice < 40 || shard->has_heirs) {
        shard->failure = choice < 40 ? FAULT_REPLACEMENT : FAULT_TAKEOVER;
        shard->fails = world->now;
    }
}

/* ---- moves ---- */

/* Hands the held slot over when it has no pin, and the log is kept up to there. */
static void move_step(struct world *world) {
    struct move *move = &world->move;
    struct shard *source = &world->shards[world->owners[move->slot]];
    if (!move->is_unpinned && ((shard_pinned(source) & move->held) == 0 ||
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
        source->oldest = source->kept;
        world->owners[move->slot] = move->target;
        move->held = 0;
    }
}

/* ---- the cluster ---- */

void cluster_begin(struct world *world) {
    const bool is_mixed = below(world, 2) == 0;
    world->newcomer = below(world, SHARDS);
    world->newcomer_joins = within(world, FAULTS_END / 2);
    world->operator_period = 50U << below(world, 5);
    world->stop_phase = COORDINATOR_PLANNING;
    world->fault_period = 3U << below(world, 5);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &world->shards[i];
        shard->has_heirs = below(world, 3) != 0;
        shard->is_released = is_mixed && below(world, 2) == 0;
        shard->fails = NEVER;
        for (uint32_t member = 0; member < MEMBERS; member++) {
            start_process(world, &shard->processes[member]);
        }
    }
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        world->owners[slot] = (world->newcomer + 1 + slot % (SHARDS - 1)) % SHARDS;
    }
    topology_begin(world);
}

void cluster_step(struct world *world) {
    if (world->now < FAULTS_END && below(world, world->fault_period) == 0) {
        cause_fault(world);
    }
    if (world->now < FAULTS_END && below(world, world->operator_period) == 0) {
        operate(world);
    }
    if (world->now == world->newcomer_joins && world->newcomer_map != NULL) {
        renumber(world, FAULT_MERGE);
    }
    if (world->now == FAULTS_END - PIN_TIMEOUT / 2) {
        silence_front(world, &world->clients[0]);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &world->shards[i];
        if (world->now == shard->overrides) {
            renumber(world, FAULT_OVERRIDE);
            shard->learns = world->now;
        }
        if (world->now >= shard->learns) {
            topology_learn(world, i);
        }
        if (world->now == FAULTS_END && shard->is_released) {
            shard->failure = some_failure(world, shard); /* The upgrade ends. */
            shard->fails = world->now;
        }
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
