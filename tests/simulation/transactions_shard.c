/* The shards of transactions_simulation.c. They follow node/transactions/participant_steps.c. */
#include "base/assertion.h"
#include "base/bytes.h"
#include "tests/simulation/transactions_world.h"

enum outcome { OUTCOME_DONE, OUTCOME_WAITS, OUTCOME_FAILS };

/* ---- states and records ---- */

/* Begins a group of the log, and returns the state that the group changes. */
static struct state *begin_group(struct shard *shard) {
    const struct state *before = state_of(shard);
    shard->end++;
    shard->kept += shard->end - shard->kept == UNKEPT_MAX;
    *state_of(shard) = *before;
    return state_of(shard);
}

/* The index of the record with this name, or the count of records. */
static uint32_t index_of(const struct state *state, struct span name) {
    uint32_t index = 0;
    while (index < state->records_count &&
           memcmp(state->records[index].name, name.bytes, name.length) != 0) {
        index++;
    }
    return index;
}

const struct stored_record *state_find(const struct state *state, enum record_kind kind,
                                       const struct promise_id *id) {
    char name[PROMISE_NAME_BYTES];
    const uint32_t index = index_of(state, promise_name(kind, id, name));
    return index < state->records_count ? &state->records[index] : NULL;
}

/* Adds a record, and frees the value. */
static void add_record(struct world *world, struct state *state, struct span name,
                       struct buffer *value) {
    ASSERT(value->length <= RECORD_VALUE_BYTES_MAX);
    expect(world, state->records_count < RECORDS_MAX, "records pile up");
    if (state->records_count < RECORDS_MAX) {
        const uint32_t index = index_of(state, name);
        struct stored_record *record = &state->records[index];
        state->records_count += index == state->records_count;
        memcpy(record->name, name.bytes, name.length);
        memcpy(record->value, value->bytes, value->length);
        record->length = value->length;
    }
    buffer_free(value);
}

/* Appends the try to the lists that the queue writes. */
static void write_lists(struct world *world, uint32_t index, const struct queue *queue) {
    struct state *state = state_of(&world->shards[index]);
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        if (has_bit(queue->writes, slot)) {
            expect(world, world->owners[slot] == index, "a part writes a slot that has moved");
            ASSERT(world->versions_count < VERSIONS_MAX);
            world->versions[world->versions_count] =
                (struct version){.try = queue->try, .before = state->last[slot]};
            state->last[slot] = world->versions_count++;
        }
    }
}

bool shard_end_record(struct world *world, uint32_t index, struct span name, bool commits) {
    struct shard *shard = &world->shards[index];
    const uint32_t found = index_of(state_of(shard), name);
    if (found == state_of(shard)->records_count) {
        return false;
    }
    struct state *state = begin_group(shard);
    struct stored_record *record = &state->records[found];
    if (name.bytes[0] == RECORD_PART) {
        struct promise_part part;
        struct queue queue;
        const bool is_part = promise_part_read(span_of(record->value, record->length), &part);
        ASSERT(is_part && part.commands.length == sizeof(queue));
        memcpy(&queue, part.commands.bytes, sizeof(queue));
        for (size_t at = 0; at < part.slots.length; at += sizeof(uint16_t)) {
            state->recorded &= ~(1U << bytes_load_u16(part.slots.bytes + at));
        }
        if (commits) {
            write_lists(world, index, &queue);
        }
    }
    memmove(record, &state->records[--state->records_count], sizeof(*record));
    return true;
}

/* ---- pins and watches ---- */

unsigned shard_pinned(const struct world *world, struct shard *shard) {
    unsigned pinned =
        world->weakness == WEAKNESS_RECORD_DOES_NOT_PIN ? 0 : state_of(shard)->recorded;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        pinned |= (unsigned)(shard->holders[shard->primary][slot] != 0) << slot;
    }
    return pinned;
}

/* Ends the tunnel's pin, if there is one. */
static void release(struct shard *shard, struct tunnel *tunnel) {
    for (uint32_t slot = 0; tunnel->pin.holder != 0 && slot < USED_SLOTS; slot++) {
        if (shard->holders[tunnel->member][slot] == tunnel->pin.holder) {
            shard->holders[tunnel->member][slot] = 0;
        }
    }
    tunnel->pin.holder = 0;
}

/* Whether the pin has lasted on each of its slots, under this primary. */
static bool has_pin(const struct world *world, const struct tunnel *tunnel) {
    const struct shard *shard = &world->shards[tunnel->shard];
    bool has_all = tunnel->pin.holder != 0 && (tunnel->pin.epoch == shard->epoch ||
                                               world->weakness == WEAKNESS_PIN_OUTLIVES_EPOCH);
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        has_all &= !has_bit(tunnel->pinned, slot) ||
                   shard->holders[tunnel->member][slot] == tunnel->pin.holder;
    }
    return has_all;
}

static bool has_lost_watch(struct world *world, const struct tunnel *tunnel) {
    struct shard *shard = &world->shards[tunnel->shard];
    bool has_lost = tunnel->watched != 0 && tunnel->watch_epoch != shard->epoch;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        has_lost |= has_bit(tunnel->watched, slot) &&
                    state_of(shard)->last[slot] != tunnel->watched_versions[slot];
    }
    return has_lost;
}

/* Whether an older step waits for one of the slots. */
static bool has_older_mark(const struct world *world, const struct tunnel *tunnel, unsigned slots) {
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        const struct tunnel *other = &world->tunnels[i];
        if (other->ticket != 0 && other->ticket < tunnel->ticket && other->shard == tunnel->shard &&
            (other->queue.slots & slots) != 0) {
            return true;
        }
    }
    return false;
}

/* Admits READ, CHECK or PIN by the map, the move and the pins. */
static enum outcome admit(struct world *world, struct tunnel *tunnel, enum word word) {
    const unsigned slots = tunnel->queue.slots | tunnel->watched;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        if (has_bit(slots, slot) && world->owners[slot] != tunnel->shard) {
            return OUTCOME_FAILS;
        }
    }
    if (word == WORD_PIN && (world->move.held & slots) != 0) {
        tunnel->ticket = 0; /* The marks are not renewed. */
        return OUTCOME_WAITS;
    }
    if (word == WORD_CHECK && world->weakness == WEAKNESS_CHECK_IGNORES_PINS) {
        return OUTCOME_DONE;
    }
    if (tunnel->ticket == 0) {
        tunnel->ticket = ++world->last_ticket;
    }
    return (shard_pinned(world, &world->shards[tunnel->shard]) & slots) != 0 ||
                   (word == WORD_PIN && has_older_mark(world, tunnel, slots))
               ? OUTCOME_WAITS
               : OUTCOME_DONE;
}

/* ---- steps ---- */

/* Puts the last element of each of the queue's lists into the reply. */
static void read_lists(struct world *world, struct tunnel *tunnel) {
    const struct state *state = state_of(&world->shards[tunnel->shard]);
    tunnel->flight.reads = tunnel->queue.slots;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        tunnel->flight.seen[slot] = world->versions[state->last[slot]].try;
    }
}

static void step_read(struct world *world, struct tunnel *tunnel) {
    struct shard *shard = &world->shards[tunnel->shard];
    tunnel->watched = tunnel->queue.slots;
    tunnel->watch_epoch = shard->epoch;
    memcpy(tunnel->watched_versions, state_of(shard)->last, sizeof(tunnel->watched_versions));
    read_lists(world, tunnel);
}

static void step_pin(struct shard *shard, struct tunnel *tunnel) {
    tunnel->pinned = tunnel->queue.slots | tunnel->watched;
    tunnel->watched = 0;
    tunnel->pin = (struct promise_id){.shard = {(unsigned char)tunnel->shard},
                                      .epoch = shard->epoch,
                                      .holder = ++shard->last_holder[tunnel->member]};
    for (uint16_t slot = USED_SLOTS; slot-- > 0;) {
        if (has_bit(tunnel->pinned, slot)) {
            shard->holders[tunnel->member][slot] = tunnel->pin.holder;
            tunnel->pin.slot = slot;
        }
    }
}

static void step_prepare(struct world *world, const struct tunnel *tunnel) {
    char slots[USED_SLOTS * sizeof(uint16_t)];
    size_t length = 0;
    for (uint16_t slot = 0; slot < USED_SLOTS; slot++) {
        if (has_bit(tunnel->pinned, slot)) {
            bytes_store_u16(slots + length, slot);
            length += sizeof(uint16_t);
        }
    }
    struct buffer value = BUFFER_EMPTY;
    char name[PROMISE_NAME_BYTES];
    promise_part_write(&(struct promise_part){.slots = span_of(slots, length)}, &value);
    buffer_append(&value, &tunnel->queue, sizeof(tunnel->queue));
    struct state *state = begin_group(&world->shards[tunnel->shard]);
    add_record(world, state, promise_name(RECORD_PART, &tunnel->flight.id, name), &value);
    state->recorded |= tunnel->pinned;
}

/* Runs the queue, and logs the decision with it. False: the map lacks one of the other writers. */
static bool step_decide(struct world *world, struct tunnel *tunnel) {
    struct shard *shard = &world->shards[tunnel->shard];
    if ((tunnel->flight.other_writers & ~cluster_known_shards(world, tunnel->shard)) != 0 &&
        world->weakness != WEAKNESS_DECIDES_FOR_UNKNOWN_SHARD) {
        return false;
    }
    char shards[SHARDS * PROMISE_SHARD_BYTES] = {0};
    size_t length = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        if (has_bit(tunnel->flight.other_writers, i)) {
            shards[length] = (char)i;
            length += PROMISE_SHARD_BYTES;
        }
    }
    struct buffer value = BUFFER_EMPTY;
    char name[PROMISE_NAME_BYTES];
    promise_decision_write(&(struct promise_decision){.shards = span_of(shards, length)}, &value);
    read_lists(world, tunnel);
    add_record(world, begin_group(shard), promise_name(RECORD_DECISION, &tunnel->flight.id, name),
               &value);
    write_lists(world, tunnel->shard, &tunnel->queue);
    tunnel->has_decided = true;
    if (world->weakness == WEAKNESS_DECIDER_UNPINS_EARLY) {
        release(shard, tunnel);
    }
    return true;
}

/* Runs a step that has been admitted. False: the reply is nil. */
static bool run_step(struct world *world, struct tunnel *tunnel, enum word word) {
    struct shard *shard = &world->shards[tunnel->shard];
    char name[PROMISE_NAME_BYTES];
    const bool is_trusted = word == WORD_RUN && tunnel->queue.writes == 0 &&
                            world->weakness == WEAKNESS_READER_NEEDS_NO_PIN;
    if (word >= WORD_LOOK && word <= WORD_DECIDE && !is_trusted && !has_pin(world, tunnel)) {
        return false;
    }
    switch (word) {
    case WORD_READ:
        step_read(world, tunnel);
        return true;
    case WORD_CHECK:
        return !has_lost_watch(world, tunnel);
    case WORD_PIN:
        if (has_lost_watch(world, tunnel) && world->weakness != WEAKNESS_PIN_IGNORES_WATCHES) {
            return false;
        }
        step_pin(shard, tunnel);
        tunnel->flight.given_id = tunnel->pin;
        return true;
    case WORD_LOOK:
        read_lists(world, tunnel);
        return true;
    case WORD_RUN:
        read_lists(world, tunnel);
        if (tunnel->queue.writes != 0) {
            begin_group(shard);
            write_lists(world, tunnel->shard, &tunnel->queue);
        }
        release(shard, tunnel);
        return true;
    case WORD_PREPARE:
        step_prepare(world, tunnel);
        return true;
    case WORD_DECIDE:
        return step_decide(world, tunnel);
    case WORD_COMMIT:
        read_lists(world, tunnel);
        release(shard, tunnel);
        return shard_end_record(world, tunnel->shard,
                                promise_name(RECORD_PART, &tunnel->flight.id, name), true);
    default:
        resolver_answer(world, tunnel);
        return true;
    }
}

/* Waits until all that the log has now is kept, under the primary of the last step. */
static enum outcome keep(struct world *world, struct tunnel *tunnel) {
    struct shard *shard = &world->shards[tunnel->shard];
    if (!tunnel->is_keeping) {
        tunnel->is_keeping = true;
        tunnel->kept_position = shard->end;
    }
    if (tunnel->epoch != shard->epoch) {
        return OUTCOME_FAILS;
    }
    if (shard->kept < tunnel->kept_position) {
        return OUTCOME_WAITS;
    }
    if (tunnel->has_decided) {
        release(shard, tunnel);
    }
    return OUTCOME_DONE;
}

static enum outcome take_word(struct world *world, struct tunnel *tunnel, enum word word) {
    const struct shard *shard = &world->shards[tunnel->shard];
    if (tunnel->member != shard->primary || world->now < shard->is_down_until) {
        return OUTCOME_FAILS;
    }
    if (word == WORD_KEEP) {
        return keep(world, tunnel);
    }
    const enum outcome admission = word <= WORD_PIN ? admit(world, tunnel, word) : OUTCOME_DONE;
    if (admission != OUTCOME_DONE) {
        return admission;
    }
    tunnel->epoch = shard->epoch;
    return run_step(world, tunnel, word) ? OUTCOME_DONE : OUTCOME_FAILS;
}

/* Ends a pin whose front is gone or silent. Other clients may then see a decided part that is not
 * kept yet, as they may see any write. */
static void abandon(struct world *world, struct tunnel *tunnel) {
    if (tunnel->has_decided && tunnel->pin.holder != 0) {
        world->tries[tunnel->queue.try].is_shown_early = true;
    }
    release(&world->shards[tunnel->shard], tunnel);
}

void participant_step(struct world *world, struct tunnel *tunnel) {
    struct flight *flight = &tunnel->flight;
    if (world->now >= tunnel->shard_loses) {
        abandon(world, tunnel);
        tunnel->ticket = 0;
        tunnel->is_at_shard = false;
        return;
    }
    if (tunnel->pin.holder != 0 && !tunnel->is_keeping &&
        world->now - tunnel->stepped > PIN_TIMEOUT) {
        expect(world, tunnel->stepped < CALM_BEGIN, "a pin times out, though all is well");
        cluster_count(world, tunnel->shard, FAULT_PIN_TIMEOUT);
        abandon(world, tunnel);
    }
    while (flight->count != 0 && world->now >= flight->arrives && flight->lands == NEVER) {
        const enum word word = flight->words[flight->next];
        const enum outcome outcome = take_word(world, tunnel, word);
        if (outcome == OUTCOME_WAITS) {
            return;
        }
        tunnel->ticket = 0;
        tunnel->is_keeping = false;
        tunnel->stepped = world->now;
        flight->has_failed = outcome == OUTCOME_FAILS;
        flight->next += outcome == OUTCOME_DONE;
        if (flight->has_failed || flight->next == flight->count) {
            flight->lands = within(world, 2);
        } else if (word == WORD_PIN) {
            flight->pin_lands = world->now + 1;
        }
    }
}
