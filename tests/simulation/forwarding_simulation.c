/* Clients send pipelines of pushes, blocking pops and reads through fronts with old maps. Links
 * break at either end, stall, and cut their bytes anywhere. Nodes stop, crash and fail over, and
 * slots move as a whole and key by key.
 *
 * The mux, the outbox, the reply reader, flights, the map and redirect_decide() are the server's.
 * The rest is a model: forwarding_world.h.
 *
 * Checks
 *  1. The history is that of one server. Each run sees the list that one server would have, and a
 *     client's replies come from runs in the order of its requests.
 *  2. No write runs twice, after its error, or before an earlier write of its pipeline. Nothing
 *     runs on a tunnel between "not run" and "go on". Only an unknown write closes a client.
 *  3. When the faults end, each request and move ends, and no request gets an error. A pop that
 *     waits for ever delays no other tunnel.
 *  4. At rest, each key is at its slot's owner. Each pushed element is in its list, or was popped
 *     once.
 *
 * The program first runs each enum weakness, and fails if the checks do not notice one.
 */
#include "tests/simulation/forwarding_world.h"
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS 100
#define SEEDS_FOR_WEAKNESS_MAX 100
#define RUN_MS (2 * FAULTS_MS + 500)

/* Checks the world after the last pipeline has had its time. */
static void check_rest(struct world *world) {
    bool *is_listed = calloc(world->requests_count, sizeof(*is_listed));
    expect(world, world->migrating_slot == USED_SLOTS, "a migration does not end");
    for (size_t i = 1; i < CLIENTS; i++) {
        expect(world, world->clients[i].next == world->clients[i].end, "a request does not end");
    }
    for (uint32_t key = 0; key < KEYS; key++) {
        const uint16_t owner =
            map_slot_owner(world->maps[world->last_map], (uint16_t)(key % USED_SLOTS));
        const struct key_list *list = &world->lists[owner % SHARDS][key];
        expect(world, list->length == world->lengths[key], "a key is not at its owner");
        for (uint32_t i = 0, element = list->first; i < list->length; i++) {
            is_listed[element] = true;
            element = world->requests[element].next_element;
        }
    }
    for (uint32_t i = 1; i < world->requests_count; i++) {
        const struct request *request = &world->requests[i];
        expect(world,
               request->kind != REQUEST_PUSH ||
                   request->runs == (uint32_t)is_listed[i] + request->is_popped,
               "an element is lost, or is there twice");
    }
    free(is_listed);
}

/* Makes the bytes that requests and replies carry. */
static struct block *padding_new(void) {
    struct block *padding = block_try_new(PADDING_BYTES_MAX);
    for (; padding->length < PADDING_BYTES_MAX; padding->length++) {
        padding->bytes[padding->length] = (char)(padding->length % 251);
    }
    return padding;
}

/* Runs one world. Returns its failure, or NULL. */
static const char *run_world(uint64_t seed, struct totals *totals, enum weakness weakness) {
    struct world *world = calloc(1, sizeof(*world));
    random_seed(&world->random, seed);
    world->weakness = weakness;
    world->totals = totals;
    world->requests_count = 1;
    world->padding = padding_new();
    list_init(&world->links);
    list_init(&world->outlets);
    cluster_begin(world);
    for (size_t i = 0; i < CLIENTS; i++) {
        world->clients[i] = (struct client){.world = world, .front = i % NODES};
    }
    for (world->now_ms = 1; world->now_ms < RUN_MS && world->failure == NULL; world->now_ms++) {
        cluster_step(world);
        owners_step(world);
        for (size_t i = 0; i < CLIENTS; i++) {
            if (is_running(world, world->clients[i].front)) {
                front_step(&world->clients[i]);
            }
        }
    }
    check_rest(world);
    const char *failure = world->failure;
    cluster_end(world);
    block_release(world->padding);
    free(world);
    return failure;
}

static bool run(uint64_t seed, void *totals) {
    const char *failure = run_world(seed, totals, WEAKNESS_NONE);
    if (failure != NULL) {
        printf("%s\n", failure);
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
    return false;
}

static void print(const void *context) {
    const struct totals *totals = context;
    printf("%" PRIu64 " answers, %" PRIu64 " refusals, %" PRIu64 " tries at importers, %" PRIu64
           " lost flights sent again, %" PRIu64 " clients closed, %" PRIu64 " timeouts, %" PRIu64
           " failovers, %" PRIu64 " moves, %" PRIu64 " migrations\n",
           totals->answers, totals->refusals, totals->asks, totals->repeats, totals->closings,
           totals->timeouts, totals->failovers, totals->moves, totals->migrations);
}

int main(int count, char **arguments) {
    for (int weakness = WEAKNESS_NONE + 1; count == 1 && weakness < WEAKNESSES; weakness++) {
        if (!is_noticed((enum weakness)weakness)) {
            printf("no seed fails with weakness %d\n0 passed, 1 failed\n", weakness);
            return EXIT_FAILURE;
        }
    }
    struct totals totals = {0};
    return seeds_main(count, arguments,
                      &(struct seeds_plan){
                          .count = SEEDS_OF(SEEDS), .run = run, .print = print, .totals = &totals});
}
