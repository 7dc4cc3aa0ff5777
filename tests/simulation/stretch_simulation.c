/* Clients send long pipelines of reads while keys are written, expire, are flushed, and take part
 * in cross-shard transactions. Messages are delayed, tunnels break, slots migrate, and replies
 * exceed their budget. The read stretch, the read set and the change journal are the server's code.
 *
 * Checks
 *  1. Each command sees all of its keys at one point in time, and these points follow the order of
 *     the pipeline. So no reader sees a later write without an earlier one.
 *  2. Each pipeline ends, and the shards count each of its reads once.
 *  3. In calm seeds, where only other keys are written, a pipeline is a single stretch.
 *
 * The program first removes each safeguard of enum weakness, and fails unless a check notices.
 */
#include "base/assertion.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/transactions/read_set.h"
#include "core/transactions/read_stretch.h"
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SEEDS 48
#define SEEDS_FOR_WEAKNESS_MAX 200
#define SHARDS 3
#define USED_SLOTS 64
#define KEYS 512 /* key i is in slot i % USED_SLOTS */
#define CLIENTS 3
#define PIPELINE_MAX 1000
#define COMMAND_KEYS_MAX 3
#define READS_PER_TICK_MAX 200
#define DELAY_MAX 8
#define JOURNAL_ENTRIES 64
#define LAST_PIPELINE 500
#define RUN_END 1000
#define VERSIONS_MAX 65536
#define NEVER UINT32_MAX

enum weakness {
    WEAKNESS_NONE,
    WEAKNESS_NO_VALIDATION,
    WEAKNESS_EARLY_VALIDATION,
    WEAKNESS_IGNORES_EXPIRY,
    WEAKNESS_IGNORES_LOCKS,
    WEAKNESS_IGNORES_MIGRATION,
    WEAKNESS_IGNORES_FLUSH,
    WEAKNESSES,
};

struct totals {
    uint64_t stretches;
    uint64_t conflicts;
    uint64_t validated; /* commands */
    uint64_t alone;
};

/* A value is current from one write up to another. Writes are numbered in their true order. */
struct version {
    uint32_t from;
    uint32_t until;
};

struct key {
    uint32_t current; /* version */
    uint32_t stored;  /* is older while a committed transaction has yet to run on the key's shard */
    uint32_t expires;
};

struct command {
    uint32_t keys_count;
    uint32_t keys[COMMAND_KEYS_MAX];
    uint32_t legs[COMMAND_KEYS_MAX];
    uint32_t seen[COMMAND_KEYS_MAX]; /* versions */
};

struct leg {
    const struct world *world;
    uint32_t shard;
    uint32_t due;
    bool is_returning;
    struct stretch_result result;
    struct read_set set;
    uint32_t early_verdict;
};

struct client {
    struct command commands[PIPELINE_MAX];
    uint32_t next;
    uint32_t count;
    uint64_t position;
    uint32_t point; /* the earliest write after which the previous command can have run */
    struct stretch_pace pace;
    struct read_stretch stretch;
    struct leg legs[SHARDS];
};

struct world {
    struct random random;
    enum weakness weakness;
    struct totals *totals;
    const char *failure;
    bool is_calm;
    uint32_t write_period;
    uint32_t now;
    uint32_t writes;
    uint32_t versions_count;
    struct version versions[VERSIONS_MAX];
    struct key keys[KEYS];
    uint32_t owners[USED_SLOTS];
    bool has_left[SHARDS][USED_SLOTS];
    uint32_t locked_slots[2]; /* of the transaction in progress */
    uint32_t locked_count;
    struct pins pins;
    struct pins no_pins;
    struct change_journal *journals[SHARDS];
    struct client clients[CLIENTS];
};

/* Returns a random number below the bound. */
static uint32_t below(struct world *world, uint32_t bound) {
    return (uint32_t)random_below(&world->random, bound);
}

/* Whether a fault with this mean period occurs now. */
static bool strikes(struct world *world, uint32_t period) {
    return !world->is_calm && below(world, period) == 0;
}

/* Records the first failure of a run. */
static void expect(struct world *world, bool fact, const char *failure) {
    world->failure = fact || world->failure != NULL ? world->failure : failure;
}

/* ---- writers ---- */

/* Whether the transaction in progress has locked the key's slot. */
static bool is_locked(const struct world *world, uint32_t key) {
    return pins_has(&world->pins, key % USED_SLOTS);
}

/* Gives the key a new value as part of the latest write, and returns that version. */
static uint32_t commit_key(struct world *world, uint32_t key) {
    ASSERT(world->versions_count < VERSIONS_MAX);
    world->versions[world->keys[key].current].until = world->writes;
    world->versions[world->versions_count] = (struct version){world->writes, NEVER};
    world->keys[key].expires = NEVER;
    world->keys[key].current = world->versions_count++;
    return world->keys[key].current;
}

/* Stores the key's committed value on its shard. */
static void store_key(struct world *world, uint32_t key) {
    world->keys[key].stored = world->keys[key].current;
    change_journal_add(world->journals[world->owners[key % USED_SLOTS]],
                       change_journal_key(0, key));
}

/* Locks and commits a transaction on two slots, or runs one part of the transaction in progress. */
static void step_transaction(struct world *world) {
    if (world->locked_count > 0 && below(world, DELAY_MAX) == 0) {
        const uint32_t slot = world->locked_slots[--world->locked_count];
        for (uint32_t key = slot; key < KEYS; key += USED_SLOTS) {
            store_key(world, key);
        }
        world->pins.holders[slot] = 0;
    } else if (world->locked_count == 0 && strikes(world, 8 * world->write_period)) {
        world->writes++;
        for (uint32_t slot = below(world, USED_SLOTS - 1); world->locked_count < 2; slot++) {
            world->locked_slots[world->locked_count++] = slot;
            world->pins.holders[slot] = 1;
            for (uint32_t key = slot; key < KEYS; key += USED_SLOTS) {
                commit_key(world, key);
            }
        }
    }
    world->pins.count = world->locked_count;
}

/* Replaces all keys of a shard without naming them in its journal. */
static void flush_shard(struct world *world, uint32_t shard) {
    world->writes++;
    for (uint32_t key = 0; key < KEYS; key++) {
        if (world->owners[key % USED_SLOTS] == shard) {
            world->keys[key].stored = commit_key(world, key);
        }
    }
    change_journal_add_all(world->weakness == WEAKNESS_IGNORES_FLUSH ? NULL
                                                                     : world->journals[shard]);
}

/* Moves a quarter of the slots to the shard. A slot that returns outdates all reads of the shard,
 * as any topology change does in the server. */
static void migrate_slots(struct world *world, uint32_t shard) {
    for (uint32_t slot = below(world, 4); slot < USED_SLOTS; slot += 4) {
        if (world->has_left[shard][slot]) {
            change_journal_add_all(world->journals[shard]);
        }
        world->has_left[world->owners[slot]][slot] = true;
        world->has_left[shard][slot] = false;
        world->owners[slot] = shard;
    }
}

/* Runs one tick of everything that changes data. In calm seeds, only odd keys are written. */
static void step_writers(struct world *world) {
    for (uint32_t key = 0; key < KEYS; key++) {
        if (world->keys[key].expires <= world->now) {
            world->writes++;
            world->keys[key].stored = commit_key(world, key);
        }
    }
    const uint32_t key = below(world, KEYS) | world->is_calm;
    if (below(world, world->write_period) == 0 && !is_locked(world, key)) {
        world->writes++;
        commit_key(world, key);
        store_key(world, key);
        world->keys[key].expires = strikes(world, 2) ? world->now + 1 + below(world, 50) : NEVER;
    }
    step_transaction(world);
    const uint32_t shard = below(world, SHARDS);
    if (strikes(world, 200) && world->locked_count == 0) {
        flush_shard(world, shard);
    } else if (strikes(world, 50) && world->locked_count == 0) {
        migrate_slots(world, shard);
        if (below(world, 2) == 0) {
            flush_shard(world, shard);
        }
    }
}

/* ---- shards ---- */

/* Whether the leg's shard still owns the slot. */
static bool serves(const void *context, uint16_t slot) {
    const struct leg *leg = context;
    return leg->world->owners[slot] == leg->shard ||
           leg->world->weakness == WEAKNESS_IGNORES_MIGRATION;
}

/* Validates the leg's first reads, and returns the result of read_set_validate(). */
static uint32_t validate(const struct world *world, struct leg *leg, uint32_t count) {
    const struct read_validation validation = {
        .reads_count = count,
        .now_ms = world->weakness == WEAKNESS_IGNORES_EXPIRY ? 0 : world->now,
        .pins = world->weakness == WEAKNESS_IGNORES_LOCKS ? &world->no_pins : &world->pins,
        .may_wait = world->now < leg->due + DELAY_MAX,
        .serves = serves,
        .context = leg};
    return world->weakness == WEAKNESS_NO_VALIDATION ? count
                                                     : read_set_validate(&leg->set, &validation);
}

/* Runs the leg's share of a command, unless it must wait for a lock or is refused. */
static void run_read(struct world *world, struct leg *leg, struct command *command) {
    for (uint32_t i = 0; i < command->keys_count; i++) {
        if (command->legs[i] == leg->result.leg) {
            leg->is_returning = world->owners[command->keys[i] % USED_SLOTS] != leg->shard;
            if (leg->is_returning || is_locked(world, command->keys[i])) {
                return;
            }
        }
    }
    for (uint32_t i = 0; i < command->keys_count; i++) {
        const uint32_t key = command->keys[i];
        if (command->legs[i] == leg->result.leg) {
            command->seen[i] = world->keys[key].stored;
            read_set_add(&leg->set, world->journals[leg->shard],
                         (struct read_key){.key = change_journal_key(0, key),
                                           .expiry_ms = world->keys[key].expires,
                                           .read = leg->result.reads_count,
                                           .slot = key % USED_SLOTS});
        }
    }
    leg->result.reads_count++;
}

/* Lets the shard work on the leg's current step. */
static void step_shard(struct world *world, struct client *client, struct leg *leg) {
    const struct stretch_leg *planned = &client->stretch.legs[leg->result.leg];
    if (client->stretch.phase == STRETCH_VALIDATING) {
        leg->result.reads_count =
            world->weakness == WEAKNESS_EARLY_VALIDATION
                ? leg->early_verdict
                : validate(world, leg, read_stretch_reads(&client->stretch, leg->result.leg));
        leg->is_returning = leg->result.reads_count != READ_SET_WAITS;
        return;
    }
    leg->result.is_over_budget = strikes(world, 100);
    leg->is_returning = leg->result.is_over_budget;
    for (uint32_t left = below(world, READS_PER_TICK_MAX); left > 0 && !leg->is_returning; left--) {
        const uint32_t index = read_stretch_command(planned, leg->result.reads_count);
        run_read(world, leg, &client->commands[client->next + index]);
        leg->is_returning |= leg->result.reads_count * sizeof(index) == planned->commands.length;
    }
    if (leg->is_returning && world->weakness == WEAKNESS_EARLY_VALIDATION) {
        const uint32_t verdict = validate(world, leg, leg->result.reads_count);
        leg->early_verdict = verdict == READ_SET_WAITS ? 0 : verdict;
    }
}

/* ---- entry nodes ---- */

/* Gives the client the reply to its next command, and checks the order. */
static void answer(struct world *world, struct client *client) {
    const struct command *command = &client->commands[client->next++];
    uint32_t until = NEVER;
    for (uint32_t i = 0; i < command->keys_count; i++) {
        const struct version *seen = &world->versions[command->seen[i]];
        client->point = seen->from > client->point ? seen->from : client->point;
        until = seen->until < until ? seen->until : until;
    }
    expect(world, client->point < until, "a reader sees a later write without an earlier one");
    client->position++;
}

/* Gives the client a new pipeline. In calm seeds, only even keys are read. */
static void begin_pipeline(struct world *world, struct client *client) {
    client->next = 0;
    client->count = 1 + below(world, PIPELINE_MAX >> below(world, 4));
    client->point = world->writes;
    for (uint32_t i = 0; i < client->count; i++) {
        struct command *command = &client->commands[i];
        command->keys_count = below(world, 4) == 0 ? COMMAND_KEYS_MAX : 1;
        for (uint32_t j = 0; j < command->keys_count; j++) {
            command->keys[j] = below(world, KEYS) & ~(uint32_t)world->is_calm;
        }
    }
}

/* Plans a stretch for the rest of the pipeline. */
static void begin_stretch(struct world *world, struct client *client) {
    for (uint32_t i = client->next; i < client->count; i++) {
        struct command *command = &client->commands[i];
        for (uint32_t j = 0; j < command->keys_count; j++) {
            const uint32_t shard = world->owners[command->keys[j] % USED_SLOTS];
            uint32_t leg = 0;
            while (leg < client->stretch.legs_count && client->legs[leg].shard != shard) {
                leg++;
            }
            client->legs[leg].world = world;
            client->legs[leg].shard = shard;
            command->legs[j] = leg;
            read_stretch_add(&client->stretch, i - client->next, leg);
        }
    }
}

/* Frees the client's stretch, on the entry node and on the shards. */
static void free_stretch(struct client *client) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        read_set_free(&client->legs[i].set);
    }
    read_stretch_free(&client->stretch);
}

/* Answers the valid commands of a stretch that has ended. */
static void end_stretch(struct world *world, struct client *client) {
    const struct read_stretch *stretch = &client->stretch;
    const bool is_complete = stretch->valid_count == stretch->commands_count;
    uint32_t uncounted = 0;
    expect(world, is_complete || !world->is_calm, "a write to another key causes a conflict");
    world->totals->stretches++;
    world->totals->conflicts += !is_complete;
    world->totals->validated += stretch->valid_count;
    read_stretch_pace(stretch, client->position, &client->pace);
    for (uint32_t i = 0; i < stretch->valid_count; i++) {
        const struct command *command = &client->commands[client->next];
        unsigned legs = 0;
        for (uint32_t j = 0; j < command->keys_count; j++) {
            legs |= 1U << command->legs[j];
        }
        uncounted += (uint32_t)__builtin_popcount(legs);
        answer(world, client);
    }
    for (uint32_t i = 0; i < stretch->legs_count; i++) {
        uncounted -= read_stretch_reads(stretch, i);
    }
    expect(world, uncounted == 0, "the shards count other reads than the client gets");
    free_stretch(client);
}

/* Moves the messages of the client's stretch. */
static void step_stretch(struct world *world, struct client *client) {
    struct read_stretch *stretch = &client->stretch;
    for (uint32_t i = 0; i < stretch->legs_count; i++) {
        struct leg *leg = &client->legs[i];
        if (!stretch->legs[i].is_busy || world->now < leg->due) {
            continue;
        }
        if (strikes(world, 300)) {
            read_stretch_take(stretch, (struct stretch_result){.leg = i});
        } else if (leg->is_returning) {
            read_stretch_take(stretch, leg->result);
        } else {
            step_shard(world, client, leg);
            leg->due = leg->is_returning ? world->now + below(world, DELAY_MAX) : leg->due;
        }
    }
    for (uint32_t i; read_stretch_next(stretch, &i);) {
        client->legs[i].due = world->now + below(world, DELAY_MAX);
        client->legs[i].is_returning = false;
        client->legs[i].result = (struct stretch_result){.leg = i};
    }
    if (stretch->phase == STRETCH_ENDED) {
        end_stretch(world, client);
    }
}

/* Runs one tick of a client. Commands that run alone are atomic; other simulations show that. */
static void step_client(struct world *world, struct client *client) {
    while (client->position < client->pace.resumes_at) {
        struct command *command = &client->commands[client->next];
        for (uint32_t i = 0; i < command->keys_count; i++) {
            command->seen[i] = world->keys[command->keys[i]].current;
        }
        world->totals->alone++;
        answer(world, client);
    }
    if (client->next == client->count && world->now < LAST_PIPELINE) {
        begin_pipeline(world, client);
    }
    if (client->stretch.legs_count == 0) {
        begin_stretch(world, client);
    }
    if (client->stretch.legs_count > 0) {
        step_stretch(world, client);
    }
}

/* ---- runs ---- */

/* Runs one world. Returns its failure, or NULL. */
static const char *run_world(uint64_t seed, struct totals *totals, enum weakness weakness) {
    struct world *world = memory_alloc_zeroed(sizeof(*world));
    random_seed(&world->random, seed);
    world->weakness = weakness;
    world->totals = totals;
    world->is_calm = seed % 8 == 0;
    world->write_period = 1U << below(world, 6);
    world->versions_count = 1;
    for (uint32_t key = 0; key < KEYS; key++) {
        world->keys[key].stored = commit_key(world, key);
        world->keys[key].expires = seed % 4 == 1 ? below(world, LAST_PIPELINE) : NEVER;
        world->owners[key % USED_SLOTS] = key % SHARDS;
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        world->journals[i] = change_journal_new(strikes(world, 4) ? 2 : JOURNAL_ENTRIES);
    }
    for (world->now = 1; world->now < RUN_END && world->failure == NULL; world->now++) {
        step_writers(world);
        for (uint32_t i = 0; i < CLIENTS; i++) {
            step_client(world, &world->clients[i]);
        }
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        expect(world, world->clients[i].next == world->clients[i].count, "a pipeline does not end");
        free_stretch(&world->clients[i]);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        memory_free(world->journals[i]);
    }
    const char *failure = world->failure;
    memory_free(world);
    return failure;
}

/* Runs one seed with all safeguards. */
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

/* Prints the totals of all seeds. */
static void print(const void *context) {
    const struct totals *totals = context;
    printf("%" PRIu64 " stretches, %" PRIu64 " ended early, %" PRIu64
           " commands validated, %" PRIu64 " ran alone\n",
           totals->stretches, totals->conflicts, totals->validated, totals->alone);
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
