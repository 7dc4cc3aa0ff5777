/* The resolvers of transactions_simulation.c. They send the steps that the server's
 * core/transactions/resolution.h chooses. */
#include "tests/simulation/transactions_world.h"

#define ROUND_PAUSE_MAX 12
#define SETTLE_PAUSE_MAX 4

void resolver_reset(struct world *world, struct resolver *resolver) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        tunnel_close(world, &resolver->tunnels[i]);
    }
    resolution_end(&resolver->round);
    buffer_free(&resolver->listed);
    resolver->is_asking = false;
    resolver->due = within(world, ROUND_PAUSE_MAX);
}

/* Opens a tunnel to the shard's primary according to the view. A former primary may lead another
 * shard by now. */
static struct tunnel *dial(struct world *world, const struct view *view, uint32_t shard) {
    if (view->primaries[shard] != world->shards[shard].primary && below(world, 4) == 0) {
        return tunnel_open(world, below(world, SHARDS));
    }
    struct tunnel *tunnel = tunnel_open(world, shard);
    tunnel->member = view->primaries[shard];
    return tunnel;
}

/* Lists the shard's records, and sends the round's questions. */
static void ask(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    struct resolver *resolver = &shard->resolver;
    const struct step_topology topology = topology_of(&shard->view);
    struct tunnel own = {.shard = index, .member = shard->primary};
    shard_run(world, &own, STEP_LIST);
    resolver->listed = own.answer;
    resolver->is_asking = true;
    resolution_begin(&resolver->round, buffer_span(&resolver->listed), &topology);
    ASSERT(resolver->round.questions_count <= SHARDS);
    for (size_t i = 0; i < resolver->round.questions_count; i++) {
        const struct resolution_question *question = &resolver->round.questions[i];
        struct tunnel *tunnel = resolver->tunnels[i] =
            dial(world, &shard->view, question->shard[0]);
        tunnel->resolver = resolver;
        tunnel->flight = (struct flight){.steps = {STEP_ASK}, .count = 1, .keeps = true};
        buffer_append(&tunnel->first, question->request.bytes,
                      shard->is_released ? question->ids_count * PROMISE_ID_BYTES
                                         : question->request.length);
        buffer_append(&tunnel->second, question->shard, PROMISE_SHARD_BYTES);
        tunnel_send(world, tunnel);
    }
}

/* Takes the replies that have arrived. Returns whether no question is under way any more. */
static bool take_answers(struct world *world, struct resolver *resolver) {
    bool has_all = true;
    for (size_t i = 0; i < resolver->round.questions_count; i++) {
        const struct tunnel *tunnel = resolver->tunnels[i];
        if (tunnel == NULL) {
            continue;
        }
        const bool is_sound = tunnel->front_loses == NEVER;
        if (is_sound && tunnel->flight.next > 0) {
            resolution_take_answer(&resolver->round, i, buffer_span(&tunnel->answer));
        }
        if (world->now >= (is_sound ? tunnel->flight.lands : tunnel->front_loses)) {
            if (is_sound && !tunnel->flight.has_failed) {
                resolution_take_kept(&resolver->round, i);
            }
            tunnel_close(world, &resolver->tunnels[i]);
            resolver->due = within(world, SETTLE_PAUSE_MAX);
        }
        has_all = false;
    }
    return has_all;
}

/* Runs an action at the resolver's own shard. */
static void settle(struct world *world, uint32_t index, const struct resolution_action *action) {
    struct tunnel own = {.shard = index, .member = world->shards[index].primary};
    const bool is_part = action->step != STEP_FORGET;
    buffer_append_span(&own.first, action->id);
    if (is_part) {
        ASSERT(action->part.commands.length == sizeof(own.queue));
        memcpy(&own.queue, action->part.commands.bytes, sizeof(own.queue));
        buffer_append_span(&own.second, action->slot);
    }
    if (shard_run(world, &own, action->step) && is_part) {
        world->totals->resolved[action->step == STEP_COMMIT]++;
        expect(world, world->tries[own.queue.try].begin < CALM_BEGIN,
               "a resolver ends a part, though all is well");
    }
    tunnel_free(&own);
}

void resolver_step(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    struct resolver *resolver = &shard->resolver;
    if ((resolver->is_asking && !take_answers(world, resolver)) || world->now < resolver->due ||
        world->now < shard->is_down_until) {
        return;
    }
    if (!resolver->is_asking) {
        ask(world, index);
        return;
    }
    struct resolution_action action;
    while (resolution_next(&resolver->round, &action)) {
        settle(world, index, &action);
    }
    resolver_reset(world, resolver);
}
