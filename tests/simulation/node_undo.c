/* Nodes keep earlier snapshots for their undo window, and primaries go back to random moments, in
 * tiny parts and steps. Everything else goes on between two steps.
 *
 *   - A moment that is found has exactly the data that the node's lineage had then.
 *   - A moment in the window is found, unless it lies before a border: see the callers of
 *     node_window_cut(), and is_before_log().
 *   - An undo writes only chosen keys, and only their old values.
 *   - Afterwards each chosen key has its old value, unless a client wrote it during its part.
 */
#include "tests/simulation/node_world.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/undo/difference.h"
#include "node/snapshot/undo_folder.h"
#include "node/snapshot/undo_window.h"

#include <string.h>

#define SCRATCH_NAME "temp-undo"
#define LOOK_BACK_MS 6000

/* Sets of keys have a bit for each. */
static_assert(WORLD_KEYS <= 64, "a set of keys is one word");
#define KEY_BIT(key) (UINT64_C(1) << (key))

struct undoing {
    struct state then;
    struct moment moment;
    struct key_choice choice;
    struct store *names; /* of the choice, or NULL */
    struct past_plan plan;
    struct past *past;
    struct past_part *part; /* NULL: the next one is due */
    struct difference *difference;
    uint64_t waiting; /* chosen keys that no part has covered yet */
    uint64_t covered; /* by this part */
    uint64_t written; /* by clients, since this part began */
    struct keyspace keyspace;
    struct call_environment environment;
};

static bool has_kept_log(const struct node *node) {
    return node->oplog != NULL && node->log_kind == SAVING_LOG_KEPT;
}

static struct past_files files_of(const struct node *node, uint64_t log_end) {
    return (struct past_files){.home = &node->home,
                               .snapshot = node->name,
                               .log = node->log_folder,
                               .log_end = log_end,
                               .started_ms = node->started_ms};
}

/* ---- the window ---- */

void node_window_make(struct node *node) {
    static const int64_t windows_ms[] = {0, 1000, 3000, 100000};
    struct world *world = node->world;
    node->window_ms = windows_ms[world_below(world, 4)];
    node->window_bytes_max = world_below(world, 4) == 0 ? world_below(world, 20000) : UINT64_MAX;
    node->reach_ms = INT64_MAX;
}

void node_window_cut(struct node *node) {
    node->reach_ms = INT64_MAX;
}

void node_window_based(struct node *node) {
    if (has_kept_log(node) && node->reach_ms == INT64_MAX) {
        node->reach_ms = node->world->now_ms;
    }
}

/* An undo that runs needs its base, also without a window. It ends if the disk cannot keep that. */
void node_window_keep(struct node *node) {
    bool is_wanted = has_kept_log(node) && (node->window_ms > 0 || node->undoing != NULL);
    if (!is_wanted || oplog_sync_wait(node->oplog) != 0 ||
        undo_folder_keep(&node->home, node->name) != 0) {
        node_window_cut(node);
        node_undo_end(node);
    }
}

uint64_t node_window_fit(struct node *node, const struct retention *retention) {
    const struct past_files files = files_of(node, OPLOG_READ_ALL);
    struct bases bases;
    if (!bases_list(&files, &bases, &node->world->report)) {
        return 0;
    }
    bool is_read = node->undoing != NULL;
    struct undo_kept kept = undo_window_fit(
        &(struct undo_window){.window_ms = node->window_ms,
                              .now_ms = node->world->now_ms,
                              .keeps_all = is_read,
                              .bytes_max = is_read ? UINT64_MAX : node->window_bytes_max,
                              .needed = retention_position(retention),
                              .segments = retention->segments,
                              .segments_count = retention->segments_count},
        &bases);
    if (kept.is_cut_short) {
        node_window_cut(node);
    }
    undo_folder_clean(&node->home, &bases);
    bases_free(&bases);
    return kept.log_from;
}

/* ---- an undo begins ---- */

static void log_effect(void *context, const struct call *call, const struct place *place,
                       const struct effect *effect) {
    struct world *world = context;
    (void)call;
    struct effect_record record = {.effect = *effect, .key = place->key, .slot = place->slot};
    effect_write(&world->batch.bytes, &record);
}

/* Some slots, and in them all keys, the lists, or some by name. */
static void choose(struct world *world, struct undoing *undoing) {
    uint64_t dice = world_below(world, 4);
    struct key_choice *choice = &undoing->choice;
    undoing->names = dice == 0 ? world_store_new(world) : NULL;
    *choice = (struct key_choice){.database = KEY_CHOICE_ANY_DATABASE,
                                  .patterns_count = dice == 1 ? 1 : 0,
                                  .patterns = {span_of_string("*l?")},
                                  .names = undoing->names};
    if (world_below(world, 2) == 0) {
        slot_set_fill(&choice->slots);
    }
    for (size_t i = 0; i < WORLD_TAGS; i++) {
        slot_set_add(&choice->slots, world->slots[world_below(world, WORLD_TAGS)]);
    }
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        bool is_chosen = dice == 0 ? world_below(world, 2) == 0 : dice != 1 || key % 2 == 0;
        if (is_chosen && slot_set_has(&choice->slots, world->slots[key / WORLD_KEYS_OF_TAG])) {
            undoing->waiting |= KEY_BIT(key);
        }
        if (is_chosen && undoing->names != NULL) {
            char name[WORLD_NAME_BYTES];
            struct place place = world_key_place(undoing->names, key, name);
            effect_apply(&place, &(struct effect){.kind = EFFECT_VALUE_PUT,
                                                  .value = place.key,
                                                  .expiry_ms = ENTRY_NO_EXPIRY});
        }
    }
}

/* Only a disk that fails excuses it. */
static void fail(struct node *node) {
    world_check(node->world, node->world->may_fail[machine_of(node)],
                "a moment that was found can be rebuilt");
    node_undo_end(node);
}

static void rebuild(struct node *node, const struct moment *moment, const struct state *then) {
    struct world *world = node->world;
    struct undoing *undoing = memory_alloc_zeroed(sizeof(*undoing));
    node->undoing = undoing;
    undoing->then = *then;
    undoing->moment = *moment;
    undoing->keyspace.stores[0] = node->store;
    undoing->keyspace.store_count = 1;
    undoing->keyspace.database_count = 1;
    undoing->environment =
        (struct call_environment){.keyspace = &undoing->keyspace,
                                  .options = &world->options,
                                  .observer = {.context = world, .effect = log_effect}};
    choose(world, undoing);
    undoing->plan = (struct past_plan){
        .moment = &undoing->moment,
        .log = node->log_folder,
        .choice = &undoing->choice,
        .options = &world->options,
        .secret = node->store->secret,
        .databases = 1,
        .scratch = world_below(world, 4) == 0 ? NULL : &node->home,
        .scratch_name = SCRATCH_NAME,
        .part_bytes_max = (size_t)256 << world_below(world, 16),
        .report = &world->report,
    };
    undoing->past = past_new(&undoing->plan);
    if (undoing->past == NULL) {
        fail(node);
    }
}

/* A snapshot at the log's very first position may be a restored backup. So it serves only from the
 * first frame on, or from the node's last start. So does the empty base, which outlives snapshots
 * at offset 0. */
static bool is_before_log(const struct past_files *files, int64_t time_ms, struct buffer *report) {
    struct bases bases;
    bool is_before = false;
    bases_list(files, &bases, report);
    for (size_t i = 0; i < bases.count; i++) {
        const struct base *base = &bases.list[i];
        is_before = is_before || (base->saved_ms <= time_ms && time_ms < base->end_ms);
    }
    bases_free(&bases);
    return is_before;
}

void node_undo_begin(struct node *node) {
    struct world *world = node->world;
    if (!node_takes_writes(node) || !has_kept_log(node) || node->undoing != NULL) {
        return;
    }
    const int64_t back_ms = (int64_t)world_below(world, 1 + world_below(world, LOOK_BACK_MS));
    const struct moment_wish wish = {
        .time_ms = back_ms < world->now_ms ? world->now_ms - back_ms : 1,
        .position = MOMENT_BY_TIME,
    };
    const struct past_files files = files_of(node, oplog_written_position(node->oplog));
    const struct past_pace pace = {.goes_on = NULL};
    const struct state *then = node_state_at(node, wish.time_ms);
    struct moment moment;
    buffer_clear(&world->report);
    enum moment_status status = moment_find(&files, &wish, &pace, &moment, &world->report);
    if (status != MOMENT_FOUND) {
        world_check(world, status == MOMENT_TOO_EARLY, "the search for a moment does not fail");
        world_check(world,
                    wish.time_ms < node->reach_ms || back_ms > node->window_ms ||
                        is_before_log(&files, wish.time_ms, &world->report),
                    "a moment in the window is found");
    } else if (world_check(world, then != NULL, "a moment that is found is of the lineage")) {
        rebuild(node, &moment, then);
    } else {
        moment_close(&moment);
    }
}

/* ---- it goes on ---- */

/* Notes which keys the part covers, and checks them. */
static void part_check(const struct node *node) {
    struct world *world = node->world;
    struct undoing *undoing = node->undoing;
    struct store *store = undoing->part->store;
    undoing->covered = 0;
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        char name[WORLD_NAME_BYTES];
        struct place place = world_key_place(node->store, key, name);
        if (store_owns(store, place.slot) && slot_set_has(&undoing->choice.slots, place.slot) &&
            past_part_covers(undoing->part, place.slot, place.key, place.hash)) {
            undoing->covered |= KEY_BIT(key);
            world_check(world, world_key_digest(store, key) == undoing->then.keys[key],
                        "a moment has the data that the lineage had then");
        }
    }
    world_check(world, (undoing->covered & ~undoing->waiting) == 0,
                "parts cover only chosen keys, and none twice");
    undoing->waiting &= ~undoing->covered;
}

static void part_begin(struct node *node) {
    struct world *world = node->world;
    struct undoing *undoing = node->undoing;
    enum past_status status = past_next(undoing->past, &undoing->part);
    if (status == PAST_PART) {
        part_check(node);
        undoing->written = 0;
        undoing->difference = difference_new(&(struct difference_plan){
            .part = undoing->part,
            .choice = &undoing->choice,
            .store = node->store,
            .moment_ms = undoing->moment.time_ms,
            .writes = true,
            .step_work = (size_t)16 << world_below(world, 8),
        });
    } else if (status == PAST_END) {
        world_check(world, undoing->waiting == 0, "parts cover each chosen key");
        world->undos++;
        node_undo_end(node);
    } else {
        fail(node);
    }
}

static void part_end(struct undoing *undoing) {
    if (undoing->difference != NULL) {
        difference_free(undoing->difference);
        past_part_free(undoing->part);
    }
    undoing->difference = NULL;
    undoing->part = NULL;
}

/* Appends what a step has written, and checks it. */
static void step_append(struct node *node) {
    struct world *world = node->world;
    const struct undoing *undoing = node->undoing;
    node_append(node);
    const struct state *after = &world->states[world->states_count - 1];
    const struct state *before = &world->states[after->before];
    for (size_t key = 0; key < WORLD_KEYS; key++) {
        bool is_back =
            (undoing->covered & KEY_BIT(key)) != 0 && after->keys[key] == undoing->then.keys[key];
        world_check(world, is_back || after->keys[key] == before->keys[key],
                    "an undo writes only the old values of chosen keys");
    }
}

/* Answers whether the step was the part's last one. */
static bool part_step(struct node *node) {
    struct world *world = node->world;
    struct undoing *undoing = node->undoing;
    struct call call = {.environment = &undoing->environment, .now_ms = world->now_ms};
    bool is_done = difference_step(undoing->difference, &call) == DIFFERENCE_DONE;
    if (world->batch.bytes.length > 0) {
        step_append(node);
    }
    for (size_t key = 0; is_done && key < WORLD_KEYS; key++) {
        if ((undoing->covered & ~undoing->written & KEY_BIT(key)) != 0) {
            world_check(world, world_key_digest(node->store, key) == undoing->then.keys[key],
                        "after an undo each key has the value that it had");
        }
    }
    return is_done;
}

/* Runs some steps. Most steps meet no key, so a pause is more likely behind one that wrote. */
void node_undo_step(struct node *node) {
    bool goes_on = node_takes_writes(node);
    while (goes_on && node->undoing != NULL) {
        struct undoing *undoing = node->undoing;
        if (undoing->part == NULL) {
            part_begin(node);
            continue;
        }
        size_t states_count = node->world->states_count;
        if (part_step(node)) {
            part_end(undoing);
        }
        bool has_written = node->world->states_count > states_count;
        goes_on = undoing->covered == 0 || world_below(node->world, has_written ? 2 : 16) != 0;
    }
}

void node_undo_written(struct node *node, size_t key) {
    if (node->undoing != NULL) {
        node->undoing->written |= KEY_BIT(key);
    }
}

void node_undo_end(struct node *node) {
    struct undoing *undoing = node->undoing;
    if (undoing == NULL) {
        return;
    }
    part_end(undoing);
    past_free(undoing->past);
    moment_close(&undoing->moment);
    if (undoing->names != NULL) {
        store_free(undoing->names);
    }
    memory_free(undoing);
    node->undoing = NULL;
}
