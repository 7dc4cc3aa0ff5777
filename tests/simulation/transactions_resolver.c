/* The resolvers of transactions_simulation.c. They follow node/transactions/resolver.c. */
#include "base/assertion.h"
#include "tests/simulation/transactions_world.h"

#define ROUND_PAUSE_MAX 12
#define SETTLE_PAUSE_MAX 4

static enum record_kind read_name(const struct stored_record *record, struct promise_id *id) {
    enum record_kind kind;
    const bool is_name = promise_name_read(span_of(record->name, PROMISE_NAME_BYTES), &kind, id);
    ASSERT(is_name);
    return kind;
}

/* The shards that a record needs to hear from: a part's decider, or a decision's other writers. */
static unsigned shards_of(const struct stored_record *record) {
    struct promise_id id;
    struct promise_decision decision;
    if (read_name(record, &id) == RECORD_PART) {
        return 1U << id.shard[0];
    }
    const bool is_decision =
        promise_decision_read(span_of(record->value, record->length), &decision);
    ASSERT(is_decision);
    unsigned shards = 0;
    for (size_t at = 0; at < decision.shards.length; at += PROMISE_SHARD_BYTES) {
        shards |= 1U << decision.shards.bytes[at];
    }
    return shards;
}

void resolver_answer(struct world *world, const struct tunnel *tunnel) {
    struct shard *shard = &world->shards[tunnel->shard];
    struct resolver *resolver = tunnel->resolver;
    for (uint32_t i = 0; resolver != NULL && i < resolver->listed.records_count; i++) {
        struct question *question = &resolver->questions[tunnel->shard];
        struct promise_id id;
        if (read_name(&resolver->listed.records[i], &id) == RECORD_DECISION) {
            question->is_open[i] = state_find(state_of(shard), RECORD_PART, &id) != NULL;
        } else if (id.shard[0] == tunnel->shard) {
            uint64_t *holder = &shard->holders[tunnel->member][id.slot];
            question->commits[i] = state_find(state_of(shard), RECORD_DECISION, &id) != NULL;
            if (!question->commits[i] && id.epoch == shard->epoch && *holder == id.holder &&
                world->weakness != WEAKNESS_QUESTION_LEAVES_PIN) {
                *holder = 0;
            }
        }
    }
}

void resolver_reset(struct world *world, struct resolver *resolver) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        tunnel_close(world, &resolver->questions[i].tunnel);
        resolver->questions[i].is_answered = false;
    }
    resolver->is_asking = false;
    resolver->due = within(world, ROUND_PAUSE_MAX);
}

/* Whether the record is a part that a tunnel still holds. */
static bool is_held(const struct shard *shard, const struct stored_record *record) {
    struct promise_part part;
    return record->name[0] == RECORD_PART &&
           promise_part_read(span_of(record->value, record->length), &part) &&
           shard->holders[shard->primary][(unsigned char)part.slots.bytes[0]] != 0;
}

/* Lists the decisions and the parts without a tunnel, and asks the shards that they concern. */
static void ask(struct world *world, uint32_t index) {
    struct shard *shard = &world->shards[index];
    struct resolver *resolver = &shard->resolver;
    unsigned wanted = 0;
    resolver->is_asking = true;
    resolver->known_shards = cluster_known_shards(world, index);
    resolver->listed.records_count = 0;
    for (uint32_t i = 0; i < state_of(shard)->records_count; i++) {
        const struct stored_record *record = &state_of(shard)->records[i];
        if (!is_held(shard, record)) {
            resolver->listed.records[resolver->listed.records_count++] = *record;
            wanted |= shards_of(record);
        }
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (has_bit(wanted & resolver->known_shards, i)) {
            /* A decider comes before the other writers, so only lower shards give verdicts. */
            const enum weakness hurries =
                i < index ? WEAKNESS_VERDICT_IS_NOT_KEPT : WEAKNESS_LIST_IS_NOT_KEPT;
            struct tunnel *tunnel = resolver->questions[i].tunnel = tunnel_open(world, i);
            tunnel->resolver = resolver;
            tunnel->flight = (struct flight){.words = {WORD_ASK, WORD_KEEP},
                                             .count = world->weakness == hurries ? 1 : 2};
            tunnel_send(world, tunnel);
        }
    }
}

/* Takes the answers that have come. Returns whether no question is under way any more. */
static bool take_answers(struct world *world, struct resolver *resolver) {
    bool has_all = true;
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct question *question = &resolver->questions[i];
        const struct tunnel *tunnel = question->tunnel;
        if (tunnel == NULL) {
            continue;
        }
        const bool is_sound = tunnel->front_loses == NEVER;
        if (world->now >= (is_sound ? tunnel->flight.lands : tunnel->front_loses)) {
            question->is_answered = is_sound && !tunnel->flight.has_failed;
            tunnel_close(world, &question->tunnel);
            resolver->due = within(world, SETTLE_PAUSE_MAX);
        }
        has_all = false;
    }
    return has_all;
}

/* Ends the listed record with this index, if the answers allow that. A shard that the map lacks
 * counts as one without records. */
static void settle(struct world *world, uint32_t index, uint32_t item) {
    const struct resolver *resolver = &world->shards[index].resolver;
    const struct stored_record *record = &resolver->listed.records[item];
    const bool is_part = record->name[0] == RECORD_PART;
    const unsigned shards = shards_of(record) & resolver->known_shards;
    bool may_end = true;
    bool commits = false;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct question *question = &resolver->questions[i];
        if (has_bit(shards, i)) {
            may_end &= question->is_answered && (is_part || !question->is_open[item]);
            commits = is_part && question->commits[item];
        }
    }
    may_end |= !is_part && world->weakness == WEAKNESS_FORGETS_WITHOUT_LISTS;
    if (may_end &&
        shard_end_record(world, index, span_of(record->name, PROMISE_NAME_BYTES), commits)) {
        world->totals->resolved[commits] += is_part;
    }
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
    for (uint32_t i = 0; i < resolver->listed.records_count; i++) {
        settle(world, index, i);
    }
    resolver_reset(world, resolver);
}
