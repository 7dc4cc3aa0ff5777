#include "node/worker/running/move_work.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/commands/image_effects.h"
#include "core/store/cold/cold_arrivals.h"
#include "core/store/cold/cold_space.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/pinned_slots.h"
#include "core/store/spread_keys.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/replay_fetch.h"
#include "node/worker/connection/gate.h"
#include "node/worker/running/stop_runner.h"
#include "node/worker/slots/memory_warning.h"
#include "node/worker/slots/move_digest.h"
#include "node/worker/slots/move_payload.h"
#include "node/worker/slots/moved_slots.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/slots/removal.h"
#include "node/worker/slots/store_task.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/write_token.h"
#include "node/worker/store/locks.h"
#include "node/worker/store/notes.h"

#include <stdio.h>
#include <string.h>

/* Skipping a slot, bucket or record takes this much of a step's budget. */
#define LOOK_BYTES ((size_t)16)

/* A payload, in the list of those that some lane still needs. */
struct part {
    struct part *next;
    uint32_t lanes; /* that are not done with it */
    enum move_payload_kind kind;
    bool is_joint; /* the first lane applies it to all stores; changed only with their locks */
    size_t counted_bytes; /* 0: it is a check */
    uint64_t number;      /* the seed of a digest, or the batch's memory */
    struct span content;
    char bytes[];
};

struct lane {
    struct store_task task;
    struct move_work *work;
    struct part *part; /* the oldest one that it is not done with, or NULL; with the mutex */
    bool has_begun;
    uint32_t flush_count; /* of the store, when it began */

    /* The lane's position in that part. */
    bool is_inside;
    struct span rest;
    struct image_reader image;
    struct cold_arrivals arrivals;
    bool is_in_string; /* the last record was a part of a string, and not its last */
    struct replay_fetch fetch;
    uint32_t slot;   /* that is being emptied */
    uint32_t bucket; /* in that slot */
    struct move_digest digest;
    struct buffer key;

    /* Of the step that runs. */
    struct call call;
    size_t spent_bytes;
};

struct move_work {
    struct move_work_plan plan;
    struct slot_set slots;
    struct slot_set stored; /* the slots under which the batch's keys can be stored */
    struct lane *lanes;
    uint32_t lanes_count;
    uint64_t stores; /* of the lanes, as bits */
    bool paces_digests;
    atomic_bool is_over;       /* stopped or failed */
    uint64_t positions[SLOTS]; /* of digests; each is written by its slot's lane */

    struct mutex mutex; /* of what follows */
    struct part *first;
    struct part *last;
    uint32_t digests_count;
    uint32_t digests_expected;
    uint32_t checks_count; /* that wait */
    struct move_work_progress progress;
};

/* How a lane's turn at a part ended. */
enum outcome { PART_DONE, PART_GOES_ON, PART_RESTS };

/* The first failure counts. */
static enum outcome fail(struct move_work *work, bool is_final, const char *what,
                         const char *detail) {
    struct move_work_progress *progress = &work->progress;
    mutex_lock(&work->mutex);
    if (!progress->has_failed) {
        progress->has_failed = true;
        progress->is_final = is_final;
        snprintf(progress->error, sizeof(progress->error), "%s%s", what, detail);
    }
    mutex_unlock(&work->mutex);
    atomic_store(&work->is_over, true);
    work->plan.progress(work->plan.context);
    return PART_RESTS;
}

static enum outcome fail_as_damaged(struct move_work *work) {
    return fail(work, false, "received corrupt data", "");
}

static enum outcome fail_to_apply(struct move_work *work, enum effect_replay_status status) {
    return fail(work, status == EFFECT_REPLAY_OUT_OF_MEMORY,
                "cannot apply the data: ", effect_replay_reason(status));
}

static bool has_budget(const struct lane *lane) {
    return lane->spent_bytes + lane->call.changes * MOVE_WORK_EFFECT_BYTES < MOVE_WORK_STEP_BYTES;
}

/* Fails the work unless the keys of this database and slot are of the batch, and are not this
 * shard's own. */
static bool may_change(const struct lane *lane, uint32_t database, uint32_t slot) {
    const struct cluster *cluster = lane->work->plan.node->cluster;
    const struct store *store = worker_store(lane->task.worker);
    if (slot >= SLOTS || !slot_set_has(&lane->work->stored, (uint16_t)slot)) {
        fail_as_damaged(lane->work);
        return false;
    }
    const uint16_t owning = store_owning_slot(store, database, (uint16_t)slot);
    if (database >= store->database_count || !slot_set_has(&lane->work->slots, owning)) {
        fail_to_apply(lane->work, EFFECT_REPLAY_WRONG_DATABASE);
        return false;
    }
    if (cluster->map->slots[owning].owner == cluster->map->nodes[cluster->myself].shard) {
        fail(lane->work, false, "already owns the slots", "");
        return false;
    }
    return true;
}

/* ---- emptying ---- */

static void note_entry(void *element, void *context) {
    *(const struct entry **)context = element;
}

/* Deletes a key of the lane's bucket, or goes on to the next bucket. */
static void delete_one(struct lane *lane, uint32_t database) {
    const struct table *table =
        store_table(worker_store(lane->task.worker), database, (uint16_t)lane->slot);
    const struct entry *entry = NULL;
    lane->bucket %= table->bucket_count;
    table_visit_bucket(table, lane->bucket, note_entry, (void *)&entry);
    if (entry == NULL) {
        lane->bucket++;
        return;
    }
    buffer_clear(&lane->key);
    buffer_append_span(&lane->key, entry_key(entry));
    lane->spent_bytes += lane->key.length;
    gate_begin_group(lane->task.worker);
    const enum effect_replay_status status = image_effects_replay(
        &lane->call, &(struct effect_record){.effect = {.kind = EFFECT_KEY_DELETE},
                                             .key = buffer_span(&lane->key),
                                             .database = database,
                                             .slot = (uint16_t)lane->slot});
    ASSERT(status == EFFECT_REPLAY_DONE);
}

/* Finds the first database in which the lane's slot has keys of the batch. False: there is none. */
static bool find_filled_database(const struct lane *lane, uint32_t *database) {
    const struct store *store = worker_store(lane->task.worker);
    const uint16_t slot = (uint16_t)lane->slot;
    const unsigned kinds = store_batch_kinds(&lane->work->slots, slot);
    for (*database = 0; store_seek_database(store, kinds, database); ++*database) {
        const struct table *table = store_table(store, *database, slot);
        if (table != NULL && table->element_count > 0) {
            return true;
        }
    }
    return false;
}

/* Deletes this node's keys of the batch, as far as the budget goes. */
static enum outcome empty_slots(struct lane *lane) {
    const struct store *store = worker_store(lane->task.worker);
    for (; has_budget(lane); lane->spent_bytes += LOOK_BYTES) {
        uint32_t database = 0;
        lane->slot = slot_set_next(&lane->work->stored, lane->slot);
        if (lane->slot >= store->slot_first + store->slot_count) {
            return PART_DONE;
        }
        if (!find_filled_database(lane, &database)) {
            lane->slot++;
        } else if (may_change(lane, database, lane->slot)) {
            delete_one(lane, database);
        } else {
            return PART_RESTS;
        }
    }
    return PART_GOES_ON;
}

/* ---- images and effects ---- */

/* Loads the next records of the lane's image, as far as the budget goes. */
static enum outcome load_image(struct lane *lane) {
    struct worker *worker = lane->task.worker;
    lane->arrivals.go_to_disk = intake_goes_to_disk(worker->node);
    while (has_budget(lane)) {
        struct image_record record;
        const enum image_status status = image_read(&lane->image, &record);
        if (status != IMAGE_DONE) {
            return status == IMAGE_END ? PART_DONE : fail_as_damaged(lane->work);
        }
        if (!may_change(lane, record.database, record.slot)) {
            return PART_RESTS;
        }
        if (!store_owns(worker_store(worker), record.slot)) {
            lane->spent_bytes += LOOK_BYTES;
            continue;
        }
        lane->spent_bytes += record.key.key.length + record.value.length;
        gate_begin_group(worker);
        const enum effect_replay_status loaded = image_effects_load(&lane->call, &record);
        if (loaded != EFFECT_REPLAY_DONE) {
            return fail_to_apply(lane->work, loaded);
        }
        cold_arrivals_note(&lane->arrivals, worker_store(worker), &record);
        lane->is_in_string =
            record.kind == IMAGE_STRING_PART && record.offset + record.value.length < record.total;
    }
    return PART_GOES_ON;
}

static void fetch_done(struct worker *worker, void *task) {
    (void)worker;
    store_task_wake(task);
}

/* Whether the first of these log records belongs to the same write as the record before it. */
static bool continues_write(struct span records) {
    struct effect_record record;
    return effect_read(&records, &record) == EFFECT_READ_DONE && record.is_joined;
}

/* Starts to read the cold values of the next write, along with those of later writes. Returns false
 * if the lane must wait for fetch_done(). */
static bool fetch_values(struct lane *lane) {
    if (replay_fetch_is_reading(&lane->fetch)) {
        return false;
    }
    struct span rest = lane->rest;
    struct effect_record record;
    while (effect_read(&rest, &record) == EFFECT_READ_DONE) {
        replay_fetch_list_effect(&lane->fetch, &record);
        if (!replay_fetch_wants_more(&lane->fetch) && !continues_write(rest)) {
            break;
        }
    }
    return !replay_fetch_start(&lane->fetch, lane->task.worker);
}

/* Makes the stores of all lanes usable. If one stays busy, pauses the other workers until
 * resume_workers(). Returns false if a script prevents that. */
static bool lock_stores(const struct lane *lane) {
    struct worker *worker = lane->task.worker;
    if (worker->is_alone || locks_try(worker, lane->work->stores)) {
        return true;
    }
    if (!write_token_take(worker)) {
        return false;
    }
    stop_take_over(worker);
    write_token_give_back(worker);
    return true;
}

/* Ends the pause of lock_stores(), if there is one. */
static void resume_workers(struct worker *worker) {
    if (worker->is_alone) {
        stop_give_back(worker);
    }
}

/* Applies the next writes of the lane's part, as far as the budget goes. A step never ends inside a
 * write, because a snapshot or a recovered WAL can end after any step. */
static enum outcome replay_effects(struct lane *lane, const struct part *part) {
    struct worker *worker = lane->task.worker;
    if (part->is_joint && !lock_stores(lane)) {
        return PART_GOES_ON;
    }
    /* change_slots() has done this for the first lane. */
    for (uint32_t i = 1; part->is_joint && i < lane->work->lanes_count; i++) {
        compression_sweep_note_arrival(worker_store(lane->work->lanes[i].task.worker));
    }
    lane->fetch.stores = part->is_joint ? lane->work->stores : worker_bit(worker);
    for (bool is_in_write = false; is_in_write || has_budget(lane);
         is_in_write = continues_write(lane->rest)) {
        if (!is_in_write && replay_fetch_is_needed(worker->node) && !fetch_values(lane)) {
            return PART_RESTS;
        }
        struct effect_record record;
        const enum effect_read_status status = effect_read(&lane->rest, &record);
        if (status != EFFECT_READ_DONE) {
            return status == EFFECT_READ_END ? PART_DONE : fail_as_damaged(lane->work);
        }
        if (!may_change(lane, record.database, record.slot)) {
            return PART_RESTS;
        }
        if ((!part->is_joint && !store_owns(worker_store(worker), record.slot)) ||
            !effect_changes_data(record.effect.kind)) {
            lane->spent_bytes += LOOK_BYTES;
            continue;
        }
        lane->spent_bytes += record.key.length + record.effect.value.length;
        replay_fetch_prepare(&lane->fetch, &record);
        gate_begin_group(worker);
        const enum effect_replay_status replayed = image_effects_replay(&lane->call, &record);
        if (replayed != EFFECT_REPLAY_DONE) {
            return fail_to_apply(lane->work, replayed);
        }
    }
    return PART_GOES_ON;
}

/* Whether the node could not hold so many bytes even without any key of its own. Only an attempt
 * shows how well the data compresses, so a node that evicts nothing makes one. */
static bool is_too_small(const struct node *node, uint64_t bytes) {
    if (node->store_options->value_compression &&
        node->store_options->maxmemory_policy == MAXMEMORY_NO_EVICTION) {
        return false;
    }
    const uint64_t limit = (uint64_t)node->store_options->maxmemory;
    const uint64_t share = node_cold(node) == NULL ? 0 : cold_space_share(node_cold(node));
    return limit != 0 && bytes > limit + share;
}

/* Spills or evicts. A long string can go to disk only when it is whole, so the rest of the string
 * may exceed maxmemory, as a client's SET may. */
static enum removal_room make_room(const struct lane *lane) {
    struct worker *worker = lane->task.worker;
    const struct cold_space *space = node_cold(worker->node);
    if (lane->is_in_string && space != NULL && cold_space_room(space) != COLD_NO_ROOM) {
        return intake_make_room(worker, false) ? REMOVAL_ROOM : REMOVAL_ROOM_COMES;
    }
    return worker_make_room(worker);
}

/* Whether emptying the batch's slots would delete stray keys that are not saved yet. */
static bool has_unsaved_keys(const struct move_work *work) {
    struct slot_set unsaved = work->plan.node->cluster->unsaved;
    slot_set_keep(&unsaved, &work->slots);
    return !slot_set_is_empty(&unsaved);
}

/* Takes the part's data in, if the node may write now and has memory for it. The slots are emptied
 * only after their stray keys have been saved. */
static enum outcome change_slots(struct lane *lane, const struct part *part) {
    struct worker *worker = lane->task.worker;
    ASSERT_IN_TESTS(!node_is_led(worker->node));
    const enum move_payload_kind kind = part->kind;
    if (worker->is_paused || worker->log_has_failed || node_log_is_at_max(worker->node) ||
        pins_first_of(worker->node->keyspace->pins, &lane->work->slots) < SLOTS) {
        return PART_RESTS;
    }
    if (kind == MOVE_PAYLOAD_EMPTY || kind == MOVE_PAYLOAD_ANCHOR) {
        if (has_unsaved_keys(lane->work)) {
            return worker->node->cluster->cannot_save_strays
                       ? fail(lane->work, false,
                              "cannot save its stray keys of these slots; see its server log", "")
                       : PART_RESTS;
        }
        /* Otherwise the target would evict all of its own keys in vain. */
        if (is_too_small(worker->node, part->number)) {
            return fail(lane->work, true, "cannot fit the slots within its maxmemory", "");
        }
        const enum outcome outcome = empty_slots(lane);
        if (outcome == PART_DONE) {
            memory_warning_before_arrival(worker, part->number);
        }
        return outcome;
    }
    const bool needs_disk = kind == MOVE_PAYLOAD_IMAGE ? intake_goes_to_disk(worker->node)
                                                       : node_is_over_memory(worker->node);
    if (needs_disk && intake_disk_is_behind(worker->node)) {
        return PART_RESTS;
    }
    switch (make_room(lane)) {
    case REMOVAL_NO_ROOM:
        return moved_slots_will_free_memory(worker)
                   ? PART_RESTS
                   : fail(lane->work, true, "has reached its maxmemory", "");
    case REMOVAL_ROOM_COMES:
        return PART_GOES_ON;
    default:
        compression_sweep_note_arrival(worker_store(worker));
        return kind == MOVE_PAYLOAD_IMAGE ? load_image(lane) : replay_effects(lane, part);
    }
}

/* ---- digests ---- */

/* Notes where the log is. All changes of the store so far stand before that position. */
static bool begin_digest(struct lane *lane, uint16_t slot, uint64_t seed) {
    struct worker *worker = lane->task.worker;
    const struct oplog *log = node_state(worker->node)->log;
    gate_append(worker);
    lane->work->positions[slot] = log == NULL ? 0 : oplog_end_position(log);
    lane->digest.waker =
        (struct cold_waker){.wake = store_task_wake_callback, .context = &lane->task};
    return move_digest_begin(&lane->digest, worker, &lane->work->slots, slot, seed);
}

/* Adds the lane's complete digests to those of the work. */
static void add_digests(struct lane *lane) {
    struct move_work *work = lane->work;
    if (lane->digest.slots_count == 0) {
        return;
    }
    mutex_lock(&work->mutex);
    work->progress.digest += lane->digest.sum;
    work->digests_count += lane->digest.slots_count;
    work->progress.has_digest = work->digests_count == work->digests_expected;
    mutex_unlock(&work->mutex);
    lane->digest.sum = 0;
    lane->digest.slots_count = 0;
}

/* Later parts wait, since the digest of the next slot must not see their effects. */
static enum outcome take_digests(struct lane *lane, uint64_t seed) {
    struct worker *worker = lane->task.worker;
    struct move_digest *digest = &lane->digest;
    if (digest->is_busy) {
        if (!move_digest_step(digest)) {
            return PART_RESTS;
        }
        lane->spent_bytes += digest->bytes;
    }
    for (; !digest->is_busy && lane->rest.length > 0 && has_budget(lane);
         lane->spent_bytes += LOOK_BYTES) {
        const uint16_t slot = bytes_load_u16(lane->rest.bytes);
        if (slot >= SLOTS || !slot_set_has(&lane->work->stored, slot)) {
            return fail_as_damaged(lane->work);
        }
        if (store_owns(worker_store(worker), slot)) {
            if (!begin_digest(lane, slot, seed)) {
                return worker_store_state(worker)->cut != NULL && worker->cutting.waits
                           ? PART_RESTS
                           : PART_GOES_ON;
            }
            lane->spent_bytes += digest->bytes;
        }
        lane->rest = span_of(lane->rest.bytes + sizeof(slot), lane->rest.length - sizeof(slot));
    }
    if (lane->rest.length == 0) {
        move_digest_close(digest);
    }
    if (lane->rest.length > 0 || digest->is_busy) {
        return PART_GOES_ON;
    }
    add_digests(lane);
    return PART_DONE;
}

/* ---- a lane's step ---- */

static enum outcome take_part(struct lane *lane, const struct part *part) {
    if (!lane->is_inside) {
        lane->is_inside = true;
        lane->rest = part->content;
        lane->arrivals = (struct cold_arrivals){0};
        lane->slot = worker_store(lane->task.worker)->slot_first;
        image_reader_init(&lane->image, part->content);
    }
    if (part->kind == MOVE_PAYLOAD_DIGEST) {
        return take_digests(lane, part->number);
    }
    return change_slots(lane, part);
}

/* Returns the lane's next part, or NULL if there is none or the lane must wait for other lanes. */
static struct part *part_of(struct lane *lane) {
    mutex_lock(&lane->work->mutex);
    struct part *part = lane->part;
    if (part != NULL && part->is_joint &&
        (lane != lane->work->lanes || part != lane->work->first)) {
        part = NULL;
    }
    mutex_unlock(&lane->work->mutex);
    return part;
}

/* Wakes the lanes that apply a joint part, or those that apply any other part. */
static void wake_lanes(struct move_work *work, bool is_joint) {
    if (is_joint) {
        store_task_wake(&work->lanes[0].task);
    } else {
        move_work_wake(work);
    }
}

/* Moves the other lanes past a joint part. Log records that wait after it become joint too, which
 * is cheaper than switching threads for each payload. */
static void pass_joint_part(struct move_work *work, struct part *part) {
    ASSERT_HELD(&work->mutex);
    for (; part->lanes > 1; part->lanes--) {
        ASSERT_IN_TESTS(work->lanes[part->lanes - 1].part == part);
        work->lanes[part->lanes - 1].part = part->next;
    }
    if (part->next != NULL && part->next->kind == MOVE_PAYLOAD_EFFECTS) {
        part->next->is_joint = true;
    }
}

/* The last lane frees the part, which is then the oldest one. A check leaves a slots note behind
 * the lane's data, so whoever has the data knows that the slots were not the shard's yet. */
static void leave_part(struct lane *lane, struct part *part) {
    struct move_work *work = lane->work;
    gate_append(lane->task.worker);
    if (part->counted_bytes == 0) {
        notes_write_slots(work->plan.node);
    }
    lane->is_inside = false;
    replay_fetch_clear(&lane->fetch);
    mutex_lock(&work->mutex);
    ASSERT_IN_TESTS(lane->part == part);
    lane->part = part->next;
    if (part->is_joint) {
        pass_joint_part(work, part);
    }
    const bool is_last = --part->lanes == 0;
    if (is_last) {
        ASSERT_IN_TESTS(work->first == part);
        work->first = part->next;
        work->progress.done_bytes += part->counted_bytes;
        work->checks_count -= part->counted_bytes == 0;
        if (part->next != NULL && part->next->is_joint != part->is_joint &&
            !atomic_load(&work->is_over)) {
            wake_lanes(work, part->next->is_joint);
        }
    }
    mutex_unlock(&work->mutex);
    if (is_last) {
        memory_free(part);
        work->plan.progress(work->plan.context);
    }
}

/* Fails the work if the store's data is no longer what the payloads so far have made of it. */
static void check_store(struct lane *lane) {
    const struct worker *worker = lane->task.worker;
    if (!lane->has_begun) {
        lane->has_begun = true;
        lane->flush_count = worker_store(worker)->flush_count;
    }
    if (node_is_led(worker->node)) {
        fail(lane->work, false, "is no longer a primary", "");
    } else if (lane->flush_count != worker_store(worker)->flush_count) {
        fail(lane->work, false, "was flushed", "");
    }
}

/* Whether the lane rests until the CPU budget allows more of this part. Log records never wait,
 * because a cutover needs them. */
static bool awaits_budget(const struct lane *lane, const struct part *part) {
    const struct worker *worker = lane->task.worker;
    const bool is_paced = part->kind == MOVE_PAYLOAD_IMAGE ||
                          (part->kind == MOVE_PAYLOAD_DIGEST && lane->work->paces_digests);
    return is_paced && !cluster_holds_slots(worker->node->cluster) &&
           pacer_is_pausing(pacer_account_of(worker));
}

/* Takes one bounded step through the lane's parts. Returns whether another step is due at once. */
static bool lane_step(struct store_task *task) {
    struct lane *lane = (struct lane *)task;
    struct worker *worker = task->worker;
    enum outcome outcome = PART_DONE;
    lane->call =
        (struct call){.environment = &worker->executor.environment, .now_ms = worker->now_ms};
    lane->spent_bytes = 0;
    check_store(lane);
    pacer_step_begin(pacer_account_of(worker));
    for (struct part *part; outcome == PART_DONE && !atomic_load(&lane->work->is_over) &&
                            (part = part_of(lane)) != NULL;) {
        if (!part->is_joint) {
            resume_workers(worker);
        }
        outcome = awaits_budget(lane, part) ? PART_RESTS : take_part(lane, part);
        if (outcome == PART_DONE) {
            leave_part(lane, part);
        }
    }
    pacer_step_end(pacer_account_of(worker), false);
    gate_append(worker);
    worker->executor.changes += lane->call.changes;
    resume_workers(worker);
    if (atomic_load(&lane->work->is_over)) {
        replay_fetch_clear(&lane->fetch);
        move_digest_end(&lane->digest, worker);
        return false;
    }
    return outcome == PART_GOES_ON;
}

/* ---- the owner ---- */

struct move_work *move_work_new(const struct move_work_plan *plan) {
    const struct node *node = plan->node;
    struct move_work *work = memory_alloc_zeroed(sizeof(*work));
    work->plan = *plan;
    work->slots = *plan->slots;
    work->stored = *plan->slots;
    if (slot_set_has(plan->slots, SLOT_ANCHOR)) {
        slot_set_fill(&work->stored);
    }
    work->digests_expected = slot_set_count(plan->slots);
    work->lanes = memory_alloc_zeroed(node->worker_count * sizeof(*work->lanes));
    mutex_init(&work->mutex, MUTEX_MOVE_WORK);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct store *store = node->keyspace->stores[i]; /* Its slots are constant. */
        if (slot_set_next(&work->stored, store->slot_first) <
            store->slot_first + store->slot_count) {
            struct lane *lane = &work->lanes[work->lanes_count++];
            lane->work = work;
            work->stores |= worker_bit(node->workers[i]);
            lane->fetch = (struct replay_fetch){.node = node->workers[i]->node,
                                                .stores = worker_bit(node->workers[i]),
                                                .done = fetch_done,
                                                .context = &lane->task};
            store_task_init(&lane->task, node->workers[i], lane_step);
        }
    }
    return work;
}

void move_work_wake(struct move_work *work) {
    for (uint32_t i = 0; i < work->lanes_count; i++) {
        store_task_wake(&work->lanes[i].task);
    }
}

void move_work_expect_all_digests(struct move_work *work) {
    mutex_lock(&work->mutex);
    work->digests_expected = SLOTS;
    mutex_unlock(&work->mutex);
}

void move_work_pace_digests(struct move_work *work) {
    work->paces_digests = true;
}

/* Takes the part over. */
static void add_part(struct move_work *work, struct part *part) {
    if (work->lanes_count == 0 || atomic_load(&work->is_over)) {
        memory_free(part);
        return;
    }
    const bool is_joint = part->is_joint;
    part->lanes = work->lanes_count;
    mutex_lock(&work->mutex);
    *(work->first == NULL ? &work->first : &work->last->next) = part;
    work->last = part;
    work->checks_count += part->counted_bytes == 0;
    for (uint32_t i = 0; i < work->lanes_count; i++) {
        if (work->lanes[i].part == NULL) {
            work->lanes[i].part = part;
        }
    }
    mutex_unlock(&work->mutex);
    wake_lanes(work, is_joint);
}

static bool is_payload(struct span payload) {
    switch (payload.length == 0 ? 0 : payload.bytes[0]) {
    case MOVE_PAYLOAD_EMPTY:
    case MOVE_PAYLOAD_ANCHOR:
        return payload.length == 1 + sizeof(uint64_t);
    case MOVE_PAYLOAD_IMAGE:
    case MOVE_PAYLOAD_EFFECTS:
        return true;
    case MOVE_PAYLOAD_DIGEST:
        return payload.length > sizeof(uint64_t) && (payload.length - 1) % sizeof(uint16_t) == 0;
    default:
        return false;
    }
}

void move_work_add(struct move_work *work, struct span payload, bool is_joint) {
    if (!is_payload(payload)) {
        fail_as_damaged(work);
        return;
    }
    ASSERT(!is_joint || payload.bytes[0] == MOVE_PAYLOAD_EFFECTS);
    if (payload.bytes[0] == MOVE_PAYLOAD_ANCHOR) {
        move_work_expect_all_digests(work);
    }
    const bool has_number =
        payload.bytes[0] != MOVE_PAYLOAD_IMAGE && payload.bytes[0] != MOVE_PAYLOAD_EFFECTS;
    const size_t head_bytes = has_number ? 1 + sizeof(uint64_t) : 1;
    struct part *part = memory_alloc(sizeof(*part) + payload.length);
    *part = (struct part){
        .kind = (enum move_payload_kind)payload.bytes[0],
        .is_joint = is_joint && work->lanes_count > 1,
        .counted_bytes = payload.length,
        .number = has_number ? bytes_load_u64(payload.bytes + 1) : 0,
        .content = span_of(part->bytes + head_bytes, payload.length - head_bytes),
    };
    memcpy(part->bytes, payload.bytes, payload.length);
    add_part(work, part);
}

/* Each step looks for a flush, so a digest of no slots is enough. */
void move_work_check(struct move_work *work) {
    struct part *part = memory_alloc_zeroed(sizeof(*part));
    part->kind = MOVE_PAYLOAD_DIGEST;
    add_part(work, part);
}

void move_work_read(struct move_work *work, struct move_work_progress *progress) {
    mutex_lock(&work->mutex);
    *progress = work->progress;
    progress->is_done = work->first == NULL;
    progress->has_checked = work->checks_count == 0;
    mutex_unlock(&work->mutex);
}

uint64_t move_work_digest_position(const struct move_work *work, uint16_t slot) {
    return work->positions[slot];
}

void move_work_stop(struct move_work *work) {
    /* With the mutex, so that no lane wakes another that the owner has already seen idle. */
    mutex_lock(&work->mutex);
    atomic_store(&work->is_over, true);
    mutex_unlock(&work->mutex);
    move_work_wake(work);
}

bool move_work_has_stopped(const struct move_work *work) {
    for (uint32_t i = 0; i < work->lanes_count; i++) {
        if (!store_task_is_idle(&work->lanes[i].task)) {
            return false;
        }
    }
    return true;
}

void move_work_free(struct move_work *work) {
    while (work->first != NULL) {
        struct part *part = work->first;
        work->first = part->next;
        memory_free(part);
    }
    for (uint32_t i = 0; i < work->lanes_count; i++) {
        replay_fetch_clear(&work->lanes[i].fetch);
        buffer_free(&work->lanes[i].key);
    }
    mutex_destroy(&work->mutex);
    memory_free(work->lanes);
    memory_free(work);
}
