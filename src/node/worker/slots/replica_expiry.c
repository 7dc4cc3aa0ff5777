#include "node/worker/slots/replica_expiry.h"

#include "base/random.h"
#include "core/store/expiry.h"
#include "core/store/value.h"
#include "node/worker/state/worker.h"

static struct store *names_new(const struct worker *worker) {
    const struct store *store = worker_store(worker);
    return store_new(&(struct store_plan){
        .options = store->options,
        .secret = store->secret,
        .seed = random_seed_draw(),
        .slot_first = store->slot_first,
        .slot_count = store->slot_count,
        .database_count = store->database_count,
    });
}

/* Enters the key's name and expiry into its owner's store of names. */
static void note_key(struct node *node, const struct place *place) {
    const struct table_cell *cell =
        store_find(place->store, place->database, place->slot, place->hash, place->key);
    int64_t expiry_ms = cell == NULL ? ENTRY_NO_EXPIRY : entry_expiry(table_cell_element(*cell));
    if (expiry_ms == ENTRY_NO_EXPIRY) {
        return;
    }
    struct worker *owner = node->workers[node->keyspace->owners[place->slot]];
    if (worker_store_state(owner)->replica_names == NULL) {
        worker_store_state(owner)->replica_names = names_new(owner);
    }
    struct place name = *place;
    name.store = worker_store_state(owner)->replica_names;
    place_find(&name);
    value_string_put(name.store, name.database, name.slot, name.hash, name.key, name.cell,
                     &(struct string_put){.bytes = span_of("", 0), .expiry_ms = expiry_ms});
}

void replica_expiry_note(struct node *node, const struct place *place,
                         const struct effect *effect) {
    struct place written = *place;
    if (effect->kind == EFFECT_KEY_MOVE) {
        written.key = effect->field;
        written.hash = store_hash(place->store, effect->field);
        written.database = (uint32_t)effect->number;
    }
    note_key(node, &written);
}

struct step {
    struct worker *worker;
    void (*expire)(struct worker *worker, const struct place *place);
};

static void name_is_due(void *context, uint32_t database, uint16_t slot,
                        const struct entry *entry) {
    const struct step *step = context;
    struct place place = {.store = worker_store(step->worker),
                          .key = entry_key(entry),
                          .database = database,
                          .slot = slot};
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    if (place.cell != NULL &&
        entry_expiry(table_cell_element(*place.cell)) == entry_expiry(entry)) {
        step->expire(step->worker, &place);
    }
    struct place name = place;
    name.store = worker_store_state(step->worker)->replica_names;
    place_find(&name);
    place_remove(&name);
}

void replica_expiry_step(struct worker *worker,
                         void (*expire)(struct worker *worker, const struct place *place)) {
    struct store *names = worker_store_state(worker)->replica_names;
    if (names != NULL && expiry_is_due(names, worker->now_ms)) {
        struct step step = {.worker = worker, .expire = expire};
        store_tick(names, worker->now_ms);
        worker->work.buckets +=
            expiry_step(names, worker->now_ms, TICK_EXPIRE_BUCKETS_MAX, name_is_due, &step).units;
        store_trim_databases(names);
    }
}

void replica_expiry_forget(struct worker *worker) {
    struct store_state *state = worker_store_state(worker);
    if (state->replica_names != NULL) {
        store_free(state->replica_names);
        state->replica_names = NULL;
    }
}
