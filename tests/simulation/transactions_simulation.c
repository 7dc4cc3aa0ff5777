/* Clients send writes, reads in two rounds, WATCH with EXEC, and requests that look first, over any
 * shards. Primaries fail over or restart, and lose what is not kept. Tunnels break or are slow,
 * fronts die or stop until their pins time out, and slots move. Operators run CLUSTER OVERRIDE and
 * TAKEOVER, merge clusters, replace lost shards, and upgrade nodes.
 *
 * The decisions of the coordinator, the participant and the resolver are the server's. Keys, logs,
 * tunnels and admission are a model: transactions_world.h.
 *
 * Checks
 *  1. At rest, a transaction is in all lists that it writes, or in none. An answered one that
 *     writes several shards is never lost. A failed try has written nothing. Only a transaction
 *     whose own record an operator has given up may be split or lost.
 *  2. No request runs twice, and no part writes a slot that has moved.
 *  3. The transactions have a serial order that agrees with all replies and with real time.
 *  4. When the faults end, no pin times out and no request starves. No pin or record stays.
 *
 * The program also runs each enum weakness, and fails if the checks do not notice one. It fails
 * unless each fault has met each phase. The script `safeguards` weakens the server's code.
 */
#include "tests/simulation/seeds.h"
#include "tests/simulation/transactions_world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS 200
#define SEEDS_FOR_WEAKNESS_MAX 1000

/* Checks the world after the last request has had its time. */
static void check_rest(struct world *world) {
    expect(world, world->move.held == 0, "a move does not end");
    for (size_t i = 0; i < CLIENTS; i++) {
        expect(world, world->clients[i].request == 0, "a request does not end");
    }
    for (struct shard *shard = world->shards; shard < world->shards + SHARDS; shard++) {
        expect(world, shard_pinned(shard) == 0, "a pin stays");
        expect(world, state_of(shard)->records_count == 0, "a record stays");
    }
    history_check(world);
}

static void world_step(struct world *world) {
    cluster_step(world);
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        if (world->tunnels[i].is_at_shard) {
            participant_step(world, &world->tunnels[i]);
        }
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        resolver_step(world, i);
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        front_step(world, &world->clients[i]);
    }
}

static void world_free(struct world *world) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        resolver_reset(world, &world->shards[i].resolver);
    }
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        shard_drop(world, &world->tunnels[i]);
        tunnel_free(&world->tunnels[i]);
    }
    topology_end(world);
    free(world);
}

/* Runs one world. Returns its failure, or NULL. */
static const char *run_world(uint64_t seed, struct totals *totals, enum weakness weakness) {
    struct world *world = calloc(1, sizeof(*world));
    random_seed(&world->random, seed);
    world->weakness = weakness;
    world->totals = totals;
    world->tries_count = 1;
    world->versions_count = 1;
    cluster_begin(world);
    for (world->now = 1; world->now < RUN_END && world->failure == NULL; world->now++) {
        world_step(world);
    }
    if (world->failure == NULL) {
        check_rest(world);
    }
    const char *failure = world->failure;
    world_free(world);
    return failure;
}

static bool run(uint64_t seed, void *totals) {
    const char *failure = run_world(seed, totals, WEAKNESS_NONE);
    if (failure != NULL) {
        printf("seed %" PRIu64 ": %s\n", seed, failure);
        fflush(stdout); /* `safeguards` stops at the first failure. */
    }
    return failure == NULL;
}

/* Whether some seed fails with the weakness. */
static bool is_noticed(enum weakness weakness) {
    struct totals totals = {0};
    for (uint64_t seed = 1; seed <= SEEDS_FOR_WEAKNESS_MAX; seed++) {
        const char *failure = run_world(seed, &totals, weakness);
        if (failure != NULL) {
            printf("weakness %d, seed %" PRIu64 ": %s\n", (int)weakness, seed, failure);
            return true;
        }
    }
    printf("no seed fails with weakness %d\n", (int)weakness);
    return false;
}

/* Whether the fault can meet the phase. Planning takes no time, and a resolver has neither a
 * front nor a pin. */
static bool can_meet(int phase, int fault) {
    return phase != COORDINATOR_PLANNING && (phase != PHASE_RESOLVING || fault < FAULT_DEAD_FRONT);
}

/* Whether each fault has met each phase, and resolvers have ended parts in both ways. */
static bool is_covered(const struct totals *totals) {
    bool has_all = totals->resolved[false] != 0 && totals->resolved[true] != 0;
    for (int phase = 0; phase < PHASES; phase++) {
        for (int fault = 0; fault < FAULTS; fault++) {
            has_all &= !can_meet(phase, fault) || totals->met[phase][fault] != 0;
        }
    }
    return has_all;
}

static void print(const void *context) {
    static const char *const phases[PHASES] = {"reading",  "checking",   "pinning",
                                               "planning", "looking",    "voting",
                                               "deciding", "committing", "resolving"};
    const struct totals *totals = context;
    printf("%-10s  failover  switch restart takeovr replace overrid   merge"
           "  tunnel   delay    move   front timeout\n",
           "");
    for (int phase = 0; phase < PHASES; phase++) {
        if (phase != COORDINATOR_PLANNING) {
            printf("%-12s", phases[phase]);
            for (int fault = 0; fault < FAULTS; fault++) {
                printf("%8" PRIu64, totals->met[phase][fault]);
            }
            printf("\n");
        }
    }
    printf("%" PRIu64 " tries succeeded, %" PRIu64 " failed, %" PRIu64
           " ended in doubt; resolvers committed %" PRIu64 " parts and aborted %" PRIu64 "\n",
           totals->ends[COORDINATOR_SUCCEEDED], totals->ends[COORDINATOR_FAILED],
           totals->ends[COORDINATOR_IN_DOUBT], totals->resolved[true], totals->resolved[false]);
}

int main(int count, char **arguments) {
    /* With a sanitizer or with chosen seeds, only the invariants are checked. */
    const bool checks_itself = count == 1 && SEEDS_PART == 1;
    bool notices_all = true;
    for (int weakness = WEAKNESS_NONE + 1; checks_itself && weakness < WEAKNESSES; weakness++) {
        notices_all &= is_noticed((enum weakness)weakness);
    }
    struct totals totals = {0};
    const int status =
        seeds_main(count, arguments,
                   &(struct seeds_plan){
                       .count = SEEDS_OF(SEEDS), .run = run, .print = print, .totals = &totals});
    if (checks_itself && (!notices_all || !is_covered(&totals))) {
        printf("a weakness was not noticed, or a fault has not met a phase\n0 passed, 1 failed\n");
        return EXIT_FAILURE;
    }
    return status;
}
