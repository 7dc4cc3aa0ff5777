#include "node/transactions/shard_clocks.h"

#include "base/numbers.h"
#include "node/worker/state/worker.h"

/* Returns the clock of the key's shard. */
static struct shard_clock *clock_of(const struct carrying *carrying, struct scratch_key key) {
    const struct plan *plan = carrying->plan;
    return &carrying->clocks[plan_part_of_key(plan, key.database, key.key) - plan->parts];
}

void shard_clocks_ask(struct carrying *carrying, struct scratch_key key) {
    struct shard_clock *clock = clock_of(carrying, key);
    if (clock->state == SHARD_CLOCK_UNKNOWN) {
        clock->state = SHARD_CLOCK_ASKED;
        carrying_add_view(carrying->plan, key, CARRIAGE_CLOCK, true);
    }
}

void shard_clocks_take(struct carrying *carrying, struct scratch_key key) {
    struct shard_clock *clock = clock_of(carrying, key);
    if (clock->state != SHARD_CLOCK_ASKED) {
        return;
    }
    struct buffer answer = BUFFER_EMPTY;
    plan_take_string(plan_part_of_key(carrying->plan, key.database, key.key), &answer);
    clock->state = SHARD_CLOCK_REPORTED;
    if (answer.length == 0 || !number_parse(buffer_span(&answer), &clock->now_ms)) {
        clock->now_ms = carrying->plan->connection->home->now_ms;
    }
    buffer_free(&answer);
}

/* Returns the slowest of the known clocks. */
static int64_t slowest_of_all(const struct carrying *carrying) {
    int64_t slowest_ms = INT64_MAX;
    for (uint32_t i = 0; i < carrying->plan->parts_count; i++) {
        const struct shard_clock *clock = &carrying->clocks[i];
        if (clock->state != SHARD_CLOCK_UNKNOWN && clock->now_ms < slowest_ms) {
            slowest_ms = clock->now_ms;
        }
    }
    return slowest_ms;
}

void shard_clocks_apply(const struct carrying *carrying, struct scratch *scratch,
                        uint32_t command) {
    const struct mentions *mentions = &carrying->mentions;
    const struct plan_command *planned = &carrying->plan->commands[command];
    const bool sets_ttls = has_strategy(planned, CROSS_SHARD_SETS_TTLS);
    int64_t slowest_ms = INT64_MAX;
    int64_t fastest_ms = 0;
    if (mentions->first[command] == mentions->first[command + 1]) {
        return;
    }
    for (uint32_t i = mentions->first[command]; i < mentions->first[command + 1]; i++) {
        const struct scratch_key key = mentions_key(mentions, mentions->items[i].key);
        const struct shard_clock *clock = clock_of(carrying, key);
        ASSERT(clock->state == SHARD_CLOCK_REPORTED);
        slowest_ms = clock->now_ms < slowest_ms ? clock->now_ms : slowest_ms;
        fastest_ms = clock->now_ms > fastest_ms ? clock->now_ms : fastest_ms;
        if (sets_ttls) {
            scratch_expire(scratch, key, clock->now_ms);
        }
    }
    if (carrying->finds_keys &&
        destination_finds_keys(carrying->plan->connection, planned->database, &planned->command)) {
        slowest_ms = slowest_of_all(carrying);
    }
    scratch_set_time(scratch, sets_ttls ? fastest_ms : slowest_ms, !sets_ttls);
}
