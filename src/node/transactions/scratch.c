#include "node/transactions/scratch.h"

#include "base/glob.h"
#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/commands/keyspace/carriage.h"
#include "node/forwarding/forwarding.h"
#include "node/worker/access/permission.h"
#include "node/worker/running/crash_details.h"

#define SCRATCH_IDLE_MS 1000
/* A scratch that has held more is not reused. The memory that an emptied store keeps would count
 * toward maxmemory. */
#define SCRATCH_REUSED_BYTES_MAX ((size_t)1024 * 1024)

struct scratch {
    struct worker *worker;
    struct call_environment environment;
    struct store_options options; /* for the running command */
    struct scratch_listener listener;
    struct buffer item;
    enum event told; /* the event of the last effect, which its item has already */
    int64_t used_ms; /* steady_ms */
    int64_t now_ms;  /* scratch_set_time(), as is the next field */
    bool expires;
};

static struct store *store_of(const struct scratch *scratch) {
    return scratch->environment.keyspace->stores[0];
}

/* ---- what commands do ---- */

/* Gives the item that has been put together to the listener. */
static void give_item(struct scratch *scratch, struct scratch_key key, bool writes) {
    if (scratch->listener.item != NULL) {
        scratch->listener.item(scratch->listener.context, key, buffer_span(&scratch->item), writes);
    }
    buffer_clear(&scratch->item);
}

static void give_effect(struct scratch *scratch, const struct place *place,
                        const struct effect *effect) {
    buffer_append_byte(&scratch->item, CARRIAGE_EFFECT);
    carriage_write_effect(&scratch->item, place, effect);
    give_item(scratch, (struct scratch_key){place->database, place->key}, true);
}

/* The other database of a moved key may be on another shard. So the move becomes the value under
 * its new name, and a deletion. */
static void give_move(struct scratch *scratch, const struct place *place,
                      const struct effect *effect) {
    struct place target = {.store = place->store,
                           .key = effect->field,
                           .hash = store_hash(place->store, effect->field),
                           .database = (uint32_t)effect->number,
                           .slot = place->slot};
    place_find(&target);
    give_effect(scratch, &target, &(struct effect){.kind = EFFECT_KEY_DELETE});
    buffer_append_byte(&scratch->item, CARRIAGE_EFFECT);
    carriage_write_value(&scratch->item, &target, place_entry(&target), SIZE_MAX);
    give_item(scratch, (struct scratch_key){target.database, target.key}, true);
    give_effect(scratch, place,
                &(struct effect){.kind = EFFECT_KEY_DELETE, .event = effect->event});
}

/* Observes an effect. A flush has no place, and the shards run it themselves. */
static void note_effect(void *context, const struct call *call, const struct place *place,
                        const struct effect *effect) {
    struct scratch *scratch = context;
    (void)call;
    scratch->told = effect->event;
    if (place != NULL && effect->kind == EFFECT_KEY_MOVE) {
        give_move(scratch, place, effect);
    } else if (place != NULL) {
        give_effect(scratch, place, effect);
    }
}

/* Observes an event. A miss has been told when the key was fetched. */
static void note_event(void *context, const struct call *call, enum event event, struct span key) {
    struct scratch *scratch = context;
    const bool is_told = event == scratch->told || event == EVENT_KEY_MISS_ID;
    scratch->told = EVENT_NONE;
    if (!is_told) {
        buffer_append_byte(&scratch->item, CARRIAGE_EVENT);
        buffer_append_byte(&scratch->item, (char)event);
        give_item(scratch, (struct scratch_key){call->database, key}, false);
    }
}

static void note_read(void *context, const struct call *call, const struct place *place) {
    const struct scratch *scratch = context;
    (void)call;
    scratch->listener.read(scratch->listener.context,
                           (struct scratch_key){place->database, place->key});
}

/* ---- lifecycle ---- */

struct scratch *scratch_begin(struct worker *worker, const struct scratch_listener *listener) {
    const struct node *node = worker->node;
    struct scratch *scratch = worker->forwarding->scratch;
    if (scratch == NULL) {
        const uint64_t seeds[2] = {node->keyspace->secret,
                                   random_below(&worker->random, UINT64_MAX)};
        scratch = worker->forwarding->scratch = memory_alloc_zeroed(sizeof(*scratch));
        scratch->worker = worker;
        scratch->environment = (struct call_environment){
            .keyspace = keyspace_new(node->store_options, 1, node->keyspace->database_count, seeds),
            .options = &scratch->options,
            .random = &worker->random,
            .observer = {.context = scratch,
                         .effect = note_effect,
                         .event = note_event,
                         .read = note_read,
                         .event_classes = ~(unsigned)EVENT_SUBKEYS},
        };
    }
    scratch->listener = *listener;
    scratch->used_ms = worker->steady_ms;
    scratch_set_time(scratch, worker->now_ms, true);
    store_tick(store_of(scratch), worker->now_ms);
    return scratch;
}

bool scratch_load(struct scratch *scratch, struct span effects) {
    struct effect_record record;
    enum effect_read_status status;
    while ((status = effect_read(&effects, &record)) == EFFECT_READ_DONE) {
        if ((effect_kind_find(record.effect.kind)->parts & EFFECT_PART_KEY) == 0 ||
            effect_replay_to_store(store_of(scratch), &record) != EFFECT_REPLAY_DONE) {
            return false;
        }
    }
    return status == EFFECT_READ_END;
}

const struct entry *scratch_find(const struct scratch *scratch, struct scratch_key key) {
    const struct store *store = store_of(scratch);
    const struct table_cell *cell =
        store_find(store, key.database, slot_of_key(key.key), store_hash(store, key.key), key.key);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

void scratch_set_time(struct scratch *scratch, int64_t now_ms, bool expires) {
    scratch->now_ms = now_ms;
    scratch->expires = expires;
}

void scratch_expire(struct scratch *scratch, struct scratch_key key, int64_t now_ms) {
    struct call call = {
        .environment = &scratch->environment, .database = key.database, .now_ms = now_ms};
    struct place place;
    call_place(&call, key.key, &place);
}

/* Whether a reply is an error for lack of memory. That of a Bloom filter has the code ERR. */
static bool lacks_memory(struct span reply) {
    return span_starts_with(reply, span_of_string("-OOM ")) ||
           glob_match(span_of_string("-ERR * would exceed maxmemory *"), reply);
}

/* Describes a struct scratch_run in a crash report. */
static void describe_run(struct fixed_text *text, const void *subject) {
    const struct scratch_run *run = subject;
    crash_details_nested(text, run->command);
    crash_details_request(text, run->connection);
}

bool scratch_run(struct scratch *scratch, const struct scratch_run *run) {
    scratch->options = *scratch->worker->node->store_options;
    scratch->options.maxmemory = (int64_t)run->result_bytes_max;
    scratch->environment.result_bytes_max = run->result_bytes_max;
    struct call call = {
        .environment = &scratch->environment,
        .command = run->command->command->command,
        .args = run->command->args,
        .blocks = run->command->blocks,
        .args_count = run->command->args_count,
        .database = run->database,
        .reply = run->reply,
        .now_ms = scratch->now_ms,
        .is_of_primary = !scratch->expires,
        .is_confined = permission_confines(run->connection, run->command),
        .sees_all_databases = true,
        .reader = scratch->listener.read != NULL,
        .waiting = run->waiting,
    };
    scratch->told = EVENT_NONE;
    scratch->environment.hits = 0;
    scratch->environment.misses = 0;
    struct crash_context context;
    crash_context_enter(&context, describe_run, run);
    call.command->run(&call);
    crash_context_leave(&context);
    if (run->waiting == NULL) { /* These lookups replace those of the shards: client_counts.h. */
        scratch->worker->executor.corrections.hits += (int64_t)scratch->environment.hits;
        scratch->worker->executor.corrections.misses += (int64_t)scratch->environment.misses;
    }
    return !run->reply->is_cut && !lacks_memory(buffer_span(&run->reply->buffer));
}

size_t scratch_bytes(const struct scratch *scratch) {
    return store_of(scratch)->heap.used_bytes;
}

void scratch_end(struct scratch *scratch) {
    struct store *store = store_of(scratch);
    const bool was_large = store->heap.held_bytes > SCRATCH_REUSED_BYTES_MAX;
    for (uint32_t database = 0; database < store->database_count; database++) {
        for (uint32_t slot = 0; store_keys(store, database) != 0; slot++) {
            slot = store_next_slot(store, database, slot);
            store_flush_slot(store, database, (uint16_t)slot);
        }
    }
    store_bury_step(store, SIZE_MAX);
    buffer_free(&scratch->item);
    if (was_large) {
        scratch_trim(scratch->worker->forwarding, true);
    }
}

void scratch_trim(struct forwarding *forwarding, bool is_final) {
    struct scratch *scratch = forwarding->scratch;
    if (scratch != NULL &&
        (is_final || forwarding->worker->steady_ms - scratch->used_ms >= SCRATCH_IDLE_MS)) {
        keyspace_free(scratch->environment.keyspace);
        memory_free(scratch);
        forwarding->scratch = NULL;
    }
}
