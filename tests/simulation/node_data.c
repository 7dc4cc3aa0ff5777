#include "tests/simulation/node_world.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/store/cold/cold.h"
#include "core/store/image/digest.h"
#include "core/store/value.h"

#include <stdio.h>
#include <string.h>

#define DIGEST_SEED 7

bool world_check(struct world *world, bool fact, const char *sentence) {
    if (!fact && world->broken == NULL) {
        world->broken = sentence;
    }
    return fact;
}

uint64_t world_below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

struct store *world_store_new(struct world *world) {
    return store_new(&(struct store_plan){.options = &world->options,
                                          .secret = 1,
                                          .seed = 1,
                                          .slot_count = SLOTS,
                                          .database_count = 1});
}

uint64_t world_digest(const struct world *world, const struct store *store) {
    uint64_t digest = 0;
    for (int i = 0; i < WORLD_TAGS; i++) {
        digest += digest_slot(store, world->slots[i], DIGEST_SEED);
    }
    return digest;
}

static bool is_list(size_t key) {
    return key % 2 == 0;
}

struct place world_key_place(struct store *store, size_t key, char name[WORLD_NAME_BYTES]) {
    const char bytes[] = {'{', (char)('0' + key / WORLD_KEYS_OF_TAG), '}', is_list(key) ? 'l' : 't',
                          (char)('0' + key % WORLD_KEYS_OF_TAG)};
    memcpy(name, bytes, sizeof(bytes));
    struct place place = {.store = store, .key = span_of(name, sizeof(bytes))};
    place.slot = slot_of_key(place.key);
    place.hash = store_hash(store, place.key);
    if (store_owns(store, place.slot)) {
        place_find(&place);
    }
    return place;
}

uint64_t world_key_digest(struct store *store, size_t key) {
    char name[WORLD_NAME_BYTES];
    struct place place = world_key_place(store, key, name);
    if (place_is_cold(&place)) {
        cold_warm(&place);
    }
    return place_entry(&place) == NULL ? 0 : digest_entry(0, place_entry(&place), DIGEST_SEED);
}

/* ---- what is known ---- */

static const struct state *state_find(const struct world *world, const struct lineage_part *place) {
    for (size_t i = world->states_count; i > 0; i--) {
        const struct state *state = &world->states[i - 1];
        if (state->place.position == place->position &&
            history_equal(&state->place.history, &place->history)) {
            return state;
        }
    }
    return NULL;
}

/* `before` is NULL for data that comes from no known state. */
static void state_add(struct node *node, const struct lineage_part *place,
                      const struct state *before, int64_t since_ms) {
    struct world *world = node->world;
    struct state state = {
        .place = *place,
        .digest = world_digest(world, node->store),
        .since_ms = since_ms,
        .before = before == NULL ? WORLD_NOBODY : (size_t)(before - world->states),
    };
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        state.keys[key] = world_key_digest(node->store, key);
    }
    if (world->states_count == world->states_capacity) {
        world->states_capacity = world->states_capacity * 2 + 256;
        world->states =
            memory_realloc(world->states, world->states_capacity * sizeof(world->states[0]));
    }
    world->states[world->states_count++] = state;
}

/* A history goes on from the place of its branch, unless the data has changed outside of any
 * log. */
void world_note(struct node *node, const struct history *history, uint64_t position) {
    struct world *world = node->world;
    const struct lineage_part place = {.history = *history, .position = position};
    const struct lineage_part *from = &world->branches[world->branches_count - 1].from;
    const struct state *before = state_find(world, from);
    if (world_is_at(world, node->store, from)) {
        state_add(node, &place, before, before == NULL ? 0 : before->since_ms);
    } else {
        state_add(node, &place, NULL, world->now_ms);
    }
}

void world_branch(struct world *world, struct history *history, const struct lineage_part *from) {
    for (size_t i = 0; i < HISTORY_ID_BYTES; i++) {
        history->id[i] = (unsigned char)world_below(world, 256);
    }
    if (world->branches_count == world->branches_capacity) {
        world->branches_capacity = world->branches_capacity * 2 + 64;
        world->branches =
            memory_realloc(world->branches, world->branches_capacity * sizeof(world->branches[0]));
    }
    world->branches[world->branches_count++] = (struct branch){.history = *history, .from = *from};
}

bool world_is_at(const struct world *world, const struct store *store,
                 const struct lineage_part *place) {
    const struct state *state = state_find(world, place);
    uint64_t digest = world_digest(world, store);
    return state == NULL ? history_is_none(&place->history) && digest == 0
                         : state->digest == digest;
}

static bool holds_same(const struct world *world, const struct lineage_part *one,
                       const struct lineage_part *other) {
    const struct state *state = state_find(world, one);
    const struct state *same = state_find(world, other);
    return one->position == other->position && state != NULL && same != NULL &&
           state->digest == same->digest;
}

/* A history is on disk with its first frame. Before that, its place is found under the name of the
 * history before. */
static struct lineage_part oldest_name(const struct world *world, struct lineage_part place) {
    for (size_t i = world->branches_count; i > 0; i--) {
        const struct branch *branch = &world->branches[i - 1];
        if (!history_equal(&branch->history, &place.history)) {
            continue;
        }
        if (holds_same(world, &branch->from, &place)) {
            place = branch->from;
        } else if (place.position < branch->from.position) {
            place.history = branch->from.history;
        }
    }
    return place;
}

bool world_includes(const struct world *world, const struct lineage_part *place,
                    const struct lineage_part *promised) {
    struct lineage_part at = *place;
    struct lineage_part name = oldest_name(world, *promised);
    const struct lineage_part *earlier = &name;
    size_t i = world->branches_count;
    if (history_is_none(&earlier->history)) {
        return true;
    }
    /* A history is younger than the one that it comes from. */
    while (!history_equal(&at.history, &earlier->history) && i > 0) {
        i--;
        if (history_equal(&world->branches[i].history, &at.history)) {
            at = world->branches[i].from;
        }
    }
    return history_equal(&at.history, &earlier->history) && at.position >= earlier->position;
}

struct lineage_part node_place(const struct node *node) {
    if (node->oplog == NULL) {
        return (struct lineage_part){.history = node->before.origin.history,
                                     .position = node->before.end};
    }
    return (struct lineage_part){.history = oplog_origin(node->oplog).history,
                                 .position = oplog_end_position(node->oplog)};
}

const struct state *node_state_at(const struct node *node, int64_t time_ms) {
    const struct world *world = node->world;
    const struct lineage_part place = node_place(node);
    const uint64_t written = oplog_written_position(node->oplog);
    const struct state *state = state_find(world, &place);
    while (state != NULL && (state->since_ms > time_ms || state->place.position > written)) {
        state = state->before == WORLD_NOBODY ? NULL : &world->states[state->before];
    }
    return state;
}

/* ---- clients ---- */

static void emit(struct node *node, struct place *place, const struct effect *effect) {
    struct effect_record record = {.effect = *effect, .key = place->key, .slot = place->slot};
    effect_write(&node->world->batch.bytes, &record);
    effect_apply(place, effect);
}

static void flush(struct node *node) {
    const struct effect effect = {.kind = EFFECT_DATABASE_FLUSH};
    effect_write(&node->world->batch.bytes,
                 &(struct effect_record){.effect = effect, .slot = EFFECT_NODE_SLOT});
    effect_apply_to_database(node->store, &effect);
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        node_undo_written(node, key);
    }
}

static void change(struct node *node) {
    struct world *world = node->world;
    char name[WORLD_NAME_BYTES];
    char text[WORLD_NAME_BYTES];
    size_t key = world_below(world, WORLD_KEYS);
    struct place place = world_key_place(node->store, key, name);
    int length =
        snprintf(text, sizeof(text), "%llx", (unsigned long long)random_next(&world->random));
    struct effect effect = {.kind = is_list(key) ? EFFECT_LIST_PUSH_LAST : EFFECT_VALUE_PUT,
                            .value = span_of(text, (size_t)length),
                            .expiry_ms = ENTRY_NO_EXPIRY};
    uint64_t dice = place_entry(&place) == NULL ? UINT64_MAX : world_below(world, 12);
    if (dice < 2) {
        effect = (struct effect){.kind = EFFECT_KEY_DELETE};
    } else if (dice == 2) {
        /* To another key of the same slot and type. */
        size_t target = key - key % WORLD_KEYS_OF_TAG + (key + 2) % WORLD_KEYS_OF_TAG;
        effect = (struct effect){.kind = EFFECT_KEY_MOVE,
                                 .field = world_key_place(node->store, target, text).key};
        node_undo_written(node, target);
    }
    emit(node, &place, &effect);
    node_undo_written(node, key);
}

bool node_takes_writes(const struct node *node) {
    return node->is_up && !node->holds_writes && node->follows == WORLD_NOBODY &&
           (node->oplog == NULL || oplog_error(node->oplog) == 0) &&
           !replica_copy_lacks_base(&node->copy, node->log_kind == SAVING_LOG_KEPT);
}

void node_append(struct node *node) {
    struct world *world = node->world;
    if (node->oplog == NULL) {
        oplog_batch_clear(&world->batch);
        return;
    }
    struct lineage_part place = node_place(node);
    const struct state *before = state_find(world, &place);
    place.position = oplog_append(node->oplog, &world->batch, world->now_ms);
    node->has_written = true;
    state_add(node, &place, before, world->now_ms);
}

void node_push(struct node *node, size_t size_bytes) {
    char name[WORLD_NAME_BYTES];
    char *value = memory_alloc(size_bytes);
    for (size_t i = 0; i < size_bytes; i++) {
        value[i] = (char)random_next(&node->world->random);
    }
    const size_t list = 2 * world_below(node->world, WORLD_KEYS / 2);
    struct place place = world_key_place(node->store, list, name);
    emit(node, &place,
         &(struct effect){.kind = EFFECT_LIST_PUSH_LAST,
                          .value = span_of(value, size_bytes),
                          .expiry_ms = ENTRY_NO_EXPIRY});
    node_append(node);
    memory_free(value);
}

void node_delete(struct node *node, size_t key) {
    char name[WORLD_NAME_BYTES];
    if (key == WORLD_NOBODY) {
        flush(node);
    } else {
        struct place place = world_key_place(node->store, key, name);
        if (place_entry(&place) == NULL) {
            return;
        }
        emit(node, &place, &(struct effect){.kind = EFFECT_KEY_DELETE});
    }
    node_append(node);
}

uint64_t node_data_bytes(const struct node *node) {
    char name[WORLD_NAME_BYTES];
    uint64_t bytes = 1; /* An empty store takes memory, too. */
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        struct place place = world_key_place(node->store, key, name);
        bytes +=
            place_entry(&place) == NULL ? 0 : value_content_bytes(place_entry(&place), SIZE_MAX);
    }
    return bytes;
}

void node_write(struct node *node) {
    if (!node_takes_writes(node)) {
        return;
    }
    if (world_below(node->world, 60) == 0) {
        flush(node);
    }
    for (uint64_t i = 1 + world_below(node->world, 3); i > 0; i--) {
        change(node);
    }
    node_append(node);
}
