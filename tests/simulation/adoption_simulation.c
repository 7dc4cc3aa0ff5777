/* Shards that adopt the definitions of search indexes (core/forwarding/adoption.h). Messages are
 * delayed, reordered and lost, topologies arrive late, primaries go down and are replaced by ones
 * with older definitions, and slot 16383 migrates. There are few possible catalogs, so digests
 * repeat.
 *
 * Properties
 *  1. A migration never changes the deciding shard's definitions.
 *  2. A follower never adopts a state that is older than its own.
 *  3. Once the faults have ended, all shards have the deciding shard's definitions.
 *  4. If those are empty, the shards then fall silent.
 */
#include "base/random.h"
#include "core/forwarding/adoption.h"

#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>

#define SEEDS 300
#define SHARDS 3
#define CATALOGS 3 /* their digests are 0, 1 and so on */
#define TICK_MS 10
#define RUN_MS 30000
#define DELAY_MS_MAX 600
/* Covers outages, messages that are under way, and one failed fetch. */
#define CALM_MS (2 * ADOPTION_SILENCE_MS + 2 * ADOPTION_PERIOD_MS + 5 * DELAY_MS_MAX)
#define QUIET_MS (2 * ADOPTION_SILENCE_MS)
#define MESSAGES_MAX 256
#define NOBODY SHARDS

/* A catalog, and when the deciding shard had it. */
struct state {
    int64_t digest;
    uint64_t serial;
};

struct shard {
    struct adoption adoption;
    struct state state;
    struct state replica; /* what a failover or a restore would bring back */
    uint64_t changes;
    uint64_t process;
    uint32_t known_decider;
    uint64_t map_version;
    int64_t down_until_ms;
};

enum message_kind { MESSAGE_HINT, MESSAGE_FETCH, MESSAGE_ANSWER, MESSAGE_FAILURE };

struct message {
    enum message_kind kind;
    int64_t arrives_ms;
    uint32_t source; /* of a fetch */
    uint32_t target;
    uint64_t process; /* of the shard that fetches */
    struct state state;
};

struct totals {
    uint64_t adoptions;
    uint64_t rejections;
    uint64_t migrations;
};

struct world {
    struct random random;
    int64_t now_ms;
    struct shard shards[SHARDS];
    uint32_t decider;
    uint64_t map_version;
    uint64_t serial;
    uint32_t move_target; /* or NOBODY */
    bool is_held;         /* the target has the last catalog, and the commit is under way */
    struct message messages[MESSAGES_MAX];
    uint32_t messages_count;
    struct totals *totals;
    bool has_failed;
};

static uint32_t below(struct world *world, uint32_t limit) {
    return (uint32_t)random_below(&world->random, limit);
}

/* Whether a fault with this mean interval happens in this tick. */
static bool happens(struct world *world, uint32_t interval_ms) {
    return world->now_ms < RUN_MS && below(world, interval_ms / TICK_MS) == 0;
}

static void check(struct world *world, bool holds, const char *violation) {
    if (!holds && !world->has_failed) {
        printf("At %" PRId64 " ms, %s\n", world->now_ms, violation);
        world->has_failed = true;
    }
}

static bool is_up(const struct world *world, uint32_t index) {
    return world->now_ms >= world->shards[index].down_until_ms;
}

static struct adoption_view view_of(const struct world *world, uint32_t index) {
    const struct shard *shard = &world->shards[index];
    return (struct adoption_view){
        .now_ms = world->now_ms,
        .role = !is_up(world, index)            ? ADOPTION_PASSIVE
                : shard->known_decider == index ? ADOPTION_DECIDES
                                                : ADOPTION_FOLLOWS,
        .map_version = shard->map_version,
        .changes = shard->changes,
        .digest = shard->state.digest,
    };
}

static void set_state(struct shard *shard, struct state state) {
    shard->state = state;
    shard->changes++;
}

/* ---- messages ---- */

static void post(struct world *world, struct message message) {
    check(world,
          world->now_ms < RUN_MS + CALM_MS || world->shards[world->decider].state.digest != 0,
          "shards without definitions still send messages");
    check(world, world->messages_count < MESSAGES_MAX, "too many messages are under way");
    message.arrives_ms = world->now_ms + below(world, below(world, 2) == 0 ? DELAY_MS_MAX : 30);
    if (!world->has_failed) {
        world->messages[world->messages_count++] = message;
    }
}

/* The deciding shard answers a fetch. Any other shard refuses it. */
static void take_fetch(struct world *world, struct message fetch, bool is_lost) {
    const struct shard *shard = &world->shards[fetch.target];
    const bool answers = !is_lost && fetch.target == world->decider &&
                         view_of(world, fetch.target).role == ADOPTION_DECIDES;
    post(world, (struct message){.kind = answers ? MESSAGE_ANSWER : MESSAGE_FAILURE,
                                 .target = fetch.source,
                                 .process = fetch.process,
                                 .state = shard->state});
}

static void take_answer(struct world *world, struct message answer, bool is_lost) {
    struct shard *shard = &world->shards[answer.target];
    const struct adoption_view view = view_of(world, answer.target);
    const bool is_answered = answer.kind == MESSAGE_ANSWER && !is_lost;
    const bool applies =
        is_answered && adoption_may_apply(view.changes, shard->adoption.asked_changes);
    if (applies && answer.state.digest != view.digest) {
        check(world, answer.state.serial >= shard->state.serial, "a shard adopts an older state");
        set_state(shard, answer.state);
        world->totals->adoptions++;
    }
    world->totals->rejections += is_answered && !applies;
    adoption_end_fetch(&shard->adoption, world->now_ms, applies);
}

static void deliver(struct world *world, struct message message) {
    struct shard *shard = &world->shards[message.target];
    const bool is_lost =
        !is_up(world, message.target) || (world->now_ms < RUN_MS && below(world, 4) == 0);
    if (message.kind == MESSAGE_FETCH) {
        take_fetch(world, message, is_lost);
    } else if (message.kind == MESSAGE_HINT && !is_lost) {
        const struct adoption_view view = view_of(world, message.target);
        adoption_hear(&shard->adoption, &view, message.state.digest);
    } else if (message.kind != MESSAGE_HINT && message.process == shard->process) {
        take_answer(world, message, is_lost);
    }
}

/* ---- one tick ---- */

static void step_shard(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    if (world->now_ms >= RUN_MS || below(world, 10) == 0) {
        shard->known_decider = world->decider;
        shard->map_version = world->map_version;
    }
    if (happens(world, 2000)) {
        shard->replica = shard->state;
    }
    const struct adoption_view view = view_of(world, index);
    const enum adoption_action action = adoption_step(&shard->adoption, &view);
    for (uint32_t i = 0; action == ADOPTION_ANNOUNCE && i < SHARDS; i++) {
        if (i != index) {
            post(world, (struct message){.kind = MESSAGE_HINT, .target = i, .state = shard->state});
        }
    }
    if (action == ADOPTION_FETCH) {
        post(world, (struct message){.kind = MESSAGE_FETCH,
                                     .source = index,
                                     .target = shard->known_decider,
                                     .process = shard->process});
    }
}

/* Replaces a primary by one that may have older definitions. A migration of its shard ends. */
static void replace_primary(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    shard->adoption = (struct adoption){.is_pending = false};
    shard->process++;
    shard->down_until_ms = world->now_ms + below(world, ADOPTION_SILENCE_MS);
    set_state(shard, below(world, 2) == 0 ? shard->state : shard->replica);
    if (index == world->decider) {
        shard->state.serial = ++world->serial;
    }
    if (index == world->decider || index == world->move_target) {
        world->move_target = NOBODY;
        world->is_held = false;
    }
    world->map_version += below(world, 2); /* A quick restart leaves the topology as it is. */
}

/* Changes the definitions, or advances a migration of slot 16383. */
static void step_decider(struct world *world) {
    struct shard *decider = &world->shards[world->decider];
    const uint32_t target = world->move_target;
    if (view_of(world, world->decider).role != ADOPTION_DECIDES) {
        return;
    }
    if (!world->is_held && happens(world, 500)) {
        set_state(decider, (struct state){below(world, CATALOGS), ++world->serial});
    } else if (target == NOBODY && happens(world, 1500)) {
        world->move_target = (world->decider + 1 + below(world, SHARDS - 1)) % SHARDS;
    } else if (target != NOBODY && !world->is_held && is_up(world, target) && happens(world, 200)) {
        set_state(&world->shards[target], decider->state);
        world->is_held = true;
    } else if (world->is_held && happens(world, 200)) {
        check(world, world->shards[target].state.digest == decider->state.digest,
              "a migration changes the definitions");
        world->shards[target].state.serial = ++world->serial;
        world->decider = target;
        world->map_version++;
        world->move_target = NOBODY;
        world->is_held = false;
        world->totals->migrations++;
    }
}

static void step(struct world *world) {
    for (uint32_t i = world->messages_count; i-- > 0;) {
        const struct message message = world->messages[i];
        if (message.arrives_ms <= world->now_ms) {
            world->messages[i] = world->messages[--world->messages_count];
            deliver(world, message);
        }
    }
    if (happens(world, 3000)) {
        replace_primary(world, below(world, SHARDS));
    }
    step_decider(world);
    for (uint32_t i = 0; i < SHARDS; i++) {
        step_shard(world, i);
        check(world,
              world->now_ms < RUN_MS + CALM_MS ||
                  world->shards[i].state.digest == world->shards[world->decider].state.digest,
              "a shard still has other definitions");
    }
}

static bool run(uint64_t seed, void *context) {
    struct world world = {.move_target = NOBODY, .totals = context};
    random_seed(&world.random, seed);
    for (; world.now_ms < RUN_MS + CALM_MS + QUIET_MS && !world.has_failed;
         world.now_ms += TICK_MS) {
        step(&world);
    }
    return !world.has_failed;
}

static void print(const void *context) {
    const struct totals *totals = context;
    printf("%" PRIu64 " adoptions, %" PRIu64 " outdated answers, %" PRIu64 " migrations\n",
           totals->adoptions, totals->rejections, totals->migrations);
}

int main(int count, char **arguments) {
    struct totals totals = {0};
    return seeds_main(count, arguments,
                      &(struct seeds_plan){
                          .count = SEEDS_OF(SEEDS), .run = run, .print = print, .totals = &totals});
}
