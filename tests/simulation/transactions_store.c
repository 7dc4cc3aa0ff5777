/* The lists and records of transactions_simulation.c, on which the participant's steps run. */
#include "tests/simulation/transactions_world.h"

/* Returns the state that the step changes. All changes of one step are one entry of the log. */
static struct state *writable(struct store_access *access) {
    struct shard *shard = &access->world->shards[access->tunnel->shard];
    const struct state *before = access->state;
    ASSERT(before == state_of(shard));
    if (!access->has_written) {
        shard->end++;
        shard->kept += shard->end - shard->kept == UNKEPT_MAX;
        shard->oldest += shard->end - shard->oldest == UNKEPT_MAX;
        access->has_written = true;
        access->state = state_of(shard);
        memcpy(access->state, before,
               offsetof(struct state, records) +
                   before->records_count * sizeof(before->records[0]));
        access->state->try = access->tunnel->queue.try;
    }
    return access->state;
}

/* ---- records ---- */

/* Returns the index of the record, or the number of records if there is none. */
static uint32_t index_of(const struct state *state, uint16_t slot, struct span name) {
    uint32_t index = 0;
    while (index < state->records_count &&
           (state->records[index].slot != slot ||
            memcmp(state->records[index].name, name.bytes, name.length) != 0)) {
        index++;
    }
    return index;
}

static bool find_record(void *host, uint16_t slot, struct span name, struct span *value) {
    const struct state *state = ((const struct store_access *)host)->state;
    const uint32_t index = index_of(state, slot, name);
    if (index < state->records_count) {
        *value = span_of(state->records[index].value, state->records[index].length);
    }
    return index < state->records_count;
}

static void each_record(void *host, participation_record_visit *visit, void *context) {
    const struct state *state = ((const struct store_access *)host)->state;
    for (uint32_t i = 0; i < state->records_count; i++) {
        const struct stored_record *record = &state->records[i];
        visit(context, &(struct record){.name = span_of(record->name, PROMISE_NAME_BYTES),
                                        .value = span_of(record->value, record->length),
                                        .slot = record->slot});
    }
}

static void change_record(void *host, uint16_t slot, struct span name, const struct span *value) {
    struct store_access *access = host;
    struct state *state = writable(access);
    const uint32_t index = index_of(state, slot, name);
    const unsigned locked = (unsigned)record_name_pins(name) << slot;
    if (index < state->records_count) {
        memmove(&state->records[index], &state->records[--state->records_count],
                sizeof(state->records[0]));
        state->recorded &= ~locked;
    }
    expect(access->world, state->records_count < RECORDS_MAX, "records pile up");
    if (value != NULL && state->records_count < RECORDS_MAX) {
        ASSERT(value->length <= RECORD_VALUE_BYTES_MAX);
        struct stored_record *record = &state->records[state->records_count++];
        *record = (struct stored_record){.length = value->length, .slot = slot, .try = state->try};
        memcpy(record->name, name.bytes, name.length);
        memcpy(record->value, value->bytes, value->length);
        state->recorded |= locked;
    }
}

void store_excuse(struct world *world, const struct state *state, enum record_kind kind) {
    for (uint32_t i = 0; i < state->records_count; i++) {
        world->tries[state->records[i].try].may_split |= state->records[i].name[0] == (char)kind;
    }
}

/* ---- the queue ---- */

static void each_slot(void *host, participation_slot_visit *visit, void *context) {
    const struct tunnel *tunnel = ((const struct store_access *)host)->tunnel;
    for (uint16_t slot = USED_SLOTS; slot-- > 0;) {
        if (has_bit(tunnel->queue.slots | tunnel->watched, slot)) {
            visit(context, slot);
        }
    }
}

static enum participation_watches watches(void *host) {
    const struct store_access *access = host;
    const struct tunnel *tunnel = access->tunnel;
    if (tunnel->watched == 0) {
        return WATCHES_NONE;
    }
    bool has_changed = tunnel->watch_failures != access->world->shards[tunnel->shard].failures;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        has_changed |= has_bit(tunnel->watched, slot) &&
                       access->state->last[slot] != tunnel->watched_versions[slot];
    }
    return has_changed ? WATCHES_CHANGED : WATCHES_UNCHANGED;
}

static void append_queue(void *host, struct buffer *out) {
    const struct store_access *access = host;
    buffer_append(out, &access->tunnel->queue, sizeof(struct queue));
}

/* Replies with the last element of each of the queue's lists, and appends the try to the lists that
 * the queue writes. */
static void run_queue(void *host) {
    struct store_access *access = host;
    struct world *world = access->world;
    struct tunnel *tunnel = access->tunnel;
    tunnel->flight.reads = tunnel->queue.slots;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        const uint32_t last = access->state->last[slot];
        tunnel->flight.seen[slot] = world->versions[last].try;
        if (has_bit(tunnel->queue.writes, slot)) {
            expect(world, world->owners[slot] == tunnel->shard,
                   "a part writes a slot that has moved");
            ASSERT(world->versions_count < VERSIONS_MAX);
            world->versions[world->versions_count] =
                (struct version){.try = tunnel->queue.try, .before = last};
            writable(access)->last[slot] = world->versions_count++;
        }
    }
}

static void read_queue(void *host) {
    const struct store_access *access = host;
    struct tunnel *tunnel = access->tunnel;
    tunnel->watched = tunnel->queue.slots;
    tunnel->watch_failures = access->world->shards[tunnel->shard].failures;
    memcpy(tunnel->watched_versions, access->state->last, sizeof(tunnel->watched_versions));
    run_queue(host);
}

const struct participation_host store_host = {
    .find_record = find_record,
    .each_record = each_record,
    .change_record = change_record,
    .each_slot = each_slot,
    .watches = watches,
    .append_queue = append_queue,
    .read_queue = read_queue,
    .run_queue = run_queue,
};
