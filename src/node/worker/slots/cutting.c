#include "node/worker/slots/cutting.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_needs.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/pacer.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/deadlines.h"

#define SLOTS_BYTES (SLOTS * sizeof(struct cutting_slot))

/* Counts memory of images. maxmemory does not limit it: node_counted_memory() leaves it out. */
static void count_memory(struct node *node, size_t bytes) {
    atomic_fetch_add_explicit(&node->counters.cutting_bytes, bytes, memory_order_relaxed);
}

/* Ends the counting of image memory that has been freed. */
static void uncount_memory(struct node *node, size_t bytes) {
    atomic_fetch_add(&node->counters.cutting_freed_bytes, bytes);
    atomic_fetch_sub(&node->counters.cutting_bytes, bytes);
}

/* Tells the pacer how near the cut is to holding writes. */
static void report_memory(const struct cutting *cutting) {
    pacer_set_snapshot_memory(cutting->node->pacer,
                              atomic_load(&cutting->queued) + atomic_load(&cutting->kept),
                              CUTTING_HOLD_BYTES);
}

/* ---- the worker's side ---- */

static uint64_t position_of(void *context) {
    const struct worker *worker = context;
    return node_state(worker->node)->is_replica ? applying_position(worker)
                                                : oplog_end_position(node_state(worker->node)->log);
}

/* With the mutex: until it is let go, nobody frees what was told of. */
static void tell(struct cutting *cutting) {
    ASSERT_HELD(&cutting->mutex);
    if (cutting->is_waiting) {
        pthread_cond_signal(&cutting->changed);
    }
    if (cutting->plan.ready != NULL) {
        cutting->plan.ready(cutting->plan.context);
    }
}

static void chunk_is_full(void *context, struct image_chunk *chunk) {
    const struct worker *worker = context;
    struct cutting *cutting = worker_store_state(worker)->cutting;
    size_t bytes = image_chunk_bytes(chunk);
    mutex_lock(&cutting->mutex);
    atomic_fetch_add(&cutting->queued, bytes);
    count_memory(cutting->node, image_chunk_memory_bytes(chunk));
    list_push_back(&cutting->chunks, &chunk->link);
    tell(cutting);
    mutex_unlock(&cutting->mutex);
}

/* Wakes the workers whose writes wait for room in an image. */
static void wake_calls(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (atomic_load(&worker->cutting.awaits_chunk) &&
            atomic_exchange(&worker->cutting.awaits_chunk, false)) {
            parking_wake_worker(worker, HOLD_SNAPSHOT);
        }
    }
}

/* Notes the slot's image. Writes that waited for this slot can go on. */
static void slot_is_done(void *context, uint16_t slot, uint64_t position, uint64_t keys) {
    struct worker *worker = context;
    struct cutting *cutting = worker_store_state(worker)->cutting;
    if (UNLIKELY(worker_store_state(worker)->cut_holds_writes)) {
        worker_store_state(worker)->cut_holds_writes = false;
        wake_calls(worker->node);
    }
    cutting->slots[slot] =
        (struct cutting_slot){.position = position, .keys = keys & INT64_MAX, .is_done = true};
    atomic_fetch_add_explicit(&cutting->keys_done, keys, memory_order_relaxed);
}

static void part_is_done(struct cutting *cutting) {
    mutex_lock(&cutting->mutex);
    cutting->working--;
    tell(cutting);
    mutex_unlock(&cutting->mutex);
}

/* Says what the worker's cut keeps. */
static void say_kept(struct worker *worker, size_t bytes) {
    struct store_state *state = worker_store_state(worker);
    atomic_fetch_add(&state->cutting->kept, bytes - state->cut_kept);
    state->cut_kept = bytes;
    report_memory(state->cutting);
}

static void drop_cut(struct worker *worker) {
    struct store_state *state = worker_store_state(worker);
    say_kept(worker, 0);
    cut_free(state->cut);
    uncount_memory(worker->node, IMAGE_CHUNK_ROOM_BYTES);
    state->cut = NULL;
    state->cutting = NULL;
}

static void end_part(struct worker *worker) {
    struct cutting *cutting = worker_store_state(worker)->cutting;
    const struct node *node = worker->node;
    atomic_fetch_add(&cutting->early_buckets, cut_early_buckets(worker_store_state(worker)->cut));
    drop_cut(worker);
    part_is_done(cutting);
    wake_calls(node);
}

static size_t step_bytes(struct worker *worker) {
    bool was_idle = worker->cutting.is_idle;
    worker->cutting.is_idle = worker->work.requests == 0;
    if (was_idle && worker->cutting.is_idle) {
        return CUT_STEP_BYTES;
    }
    size_t bytes = worker->work.requests * CUTTING_BYTES_PER_REQUEST;
    if (bytes > CUT_STEP_BYTES) {
        return CUT_STEP_BYTES;
    }
    return bytes < CUTTING_STEP_BYTES_MIN ? CUTTING_STEP_BYTES_MIN : bytes;
}

/* Returns the size of the queue at which the worker's steps wait. A paced snapshot stays far below
 * the size that would end its pacing. A slow receiver must fill the queue to get its spool. */
static size_t queue_limit(const struct store_state *state, const struct pacer_account *account) {
    uint16_t inside;
    if (state->cutting->plan.spares_writers) {
        return CUTTING_QUEUE_BYTES_MAX;
    }
    if (account != NULL && pacer_applies(account->pacer)) {
        return CUTTING_PACED_BYTES;
    }
    return cut_is_inside(state->cut, &inside) ? CUTTING_HOLD_BYTES : CUTTING_QUEUE_BYTES_MAX;
}

/* Whether the worker's next step waits for the CPU budget. A tick is then scheduled. */
static bool awaits_budget(struct worker *worker, struct pacer_account *account) {
    if (!pacer_is_pausing(account) || worker_store_state(worker)->cut_holds_writes ||
        cluster_holds_slots(worker->node->cluster)) {
        return false;
    }
    deadlines_add(worker, account->resume_us);
    return true;
}

/* Cuts a piece of the worker's part of the image. With MINDS_QUEUE, a full queue prevents that.
 * With an ACCOUNT, the step is paced. */
static void step(struct worker *worker, bool minds_queue, struct pacer_account *account) {
    struct store_state *state = worker_store_state(worker);
    const struct cut *open = worker_store(worker)->open_cut;
    if (open != NULL && open != state->cut) {
        return; /* A store has one open cut, and a move's digest is half done. */
    }
    struct cutting *cutting = state->cutting;
    if (atomic_load_explicit(&cutting->is_given_up, memory_order_relaxed)) {
        end_part(worker);
        return;
    }
    report_memory(cutting);
    worker->cutting.waits = awaits_budget(worker, account);
    if (worker->cutting.waits) {
        return;
    }
    const size_t queued_max = queue_limit(state, account);
    if (minds_queue && atomic_load(&cutting->queued) >= queued_max) {
        worker->cutting.waits = true;
        atomic_store(&worker->cutting.awaits_room, true);
        /* Room may have come in between. */
        if (atomic_load(&cutting->queued) >= queued_max) {
            return;
        }
        worker->cutting.waits = false;
    }
    /* An image holds what has been applied: all of that must stand before its position. */
    gate_append(worker);
    struct cut_work work = {0};
    cut_set_step(state->cut, step_bytes(worker));
    cut_set_end(state->cut, state->wants_cut_gap || pacer_slice_is_over(account) ||
                                atomic_load(&cutting->queued) >= CUTTING_QUEUE_BYTES_MAX);
    pacer_step_begin(account);
    const bool is_done = cut_step(state->cut, &work);
    uint16_t inside;
    pacer_step_end(account, cut_is_inside(state->cut, &inside));
    worker->work.buckets += work.buckets;
    worker->work.cut_bytes += work.bytes;
    if (is_done) {
        end_part(worker);
    } else if (state->cut_kept != 0) {
        say_kept(worker, cut_held_bytes(state->cut));
    }
}

void cutting_step(struct worker *worker) {
    if (UNLIKELY(worker_store_state(worker)->cut != NULL)) {
        step(worker, true, pacer_account_of(worker));
    }
}

bool cutting_awaits_disk(const struct worker *worker) {
    const struct cut *open = worker_store(worker)->open_cut;
    return cut_awaits_disk(open != NULL ? open : worker_store_state(worker)->cut);
}

static void ask_chores(void *worker) {
    worker_ask_chores(worker);
}

struct cold_waker cutting_waker(struct worker *worker) {
    return (struct cold_waker){.wake = ask_chores, .context = worker};
}

void cutting_step_in_stop(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    step(worker, worker_store_state(worker)->cutting->plan.bytes_max == 0, NULL);
}

/* ---- writes that wait ---- */

/* What a write does to the slot that a cut has half done. */
struct concern {
    const struct worker *worker; /* whose cut it is */
    size_t bytes;                /* that the cut would keep */
    uint16_t slot;
    bool is_there;
    bool has_script;
};

static void look_at_key(struct concern *concern, uint16_t slot, uint64_t hash) {
    if (slot == concern->slot) {
        concern->is_there = true;
        concern->bytes += cut_change_bytes(worker_store_state(concern->worker)->cut, slot, hash);
    }
}

/* Adds the keys that the command names. Returns false if it has none, or they are unknown. A script
 * may only read a large string, so it does not wait for one (cut_unshare_string()). */
static bool look_at_keys(struct concern *concern, const struct queued_command *call) {
    const struct command *command = call->command->command;
    struct key_walk keys;
    for (key_walk_begin(&keys, call); key_walk_next(&keys);) {
        concern->is_there |= keys.slot == concern->slot;
        if (keys.slot == concern->slot && (command->rules & RULE_RUNS_SCRIPT) == 0) {
            look_at_key(concern, keys.slot, store_hash(worker_store(concern->worker), keys.key));
        }
    }
    return keys.count > 0 && !keys.is_unknown;
}

/* Adds one command. A write without keys, such as FLUSHALL, may change any slot. */
static void look_at_command(struct concern *concern, const struct queued_command *call) {
    const struct command *command = call->command->command;
    if ((command->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) == 0 ||
        (command->flags & COMMAND_PUBSUB) != 0) {
        return;
    }
    const bool has_keys = look_at_keys(concern, call);
    if ((command->rules & RULE_RUNS_SCRIPT) != 0) {
        concern->has_script = true;
    } else if (!has_keys || (command->flags & COMMAND_ALL_WORKERS) != 0) {
        concern->is_there = true;
    }
}

/* Adds the commands that the request runs. */
static void look_at_request(struct concern *concern, const struct connection *connection,
                            const struct request *request) {
    const struct command *command = request->command->command;
    if (request_is_queued(connection, request) || (command->flags & COMMAND_PUBSUB) != 0 ||
        !command_arity_fits(command, request->args_count)) {
        return;
    }
    if (request_has_one_key(request)) {
        look_at_key(concern, request->first_slot, request->first_hash);
        return;
    }
    for (struct request_walk walk = databases_walk(connection, request);
         request_walk_next(&walk);) {
        look_at_command(concern, walk.command);
    }
}

static bool has_no_room(const struct cutting *cutting, size_t bytes) {
    size_t taken = atomic_load(&cutting->queued) + atomic_load(&cutting->kept);
    return taken >= CUTTING_HOLD_BYTES || (bytes != 0 && taken + bytes > CUTTING_HOLD_BYTES);
}

/* Whether the cut has reached its limit for such a write. Dropped data took its memory before the
 * cut, so it does not stop scripts that name no key of the slot. */
static bool is_at_limit(const struct concern *concern) {
    const struct store_state *state = worker_store_state(concern->worker);
    if (concern->is_there) {
        return has_no_room(state->cutting, concern->bytes);
    }
    return atomic_load(&state->cutting->queued) + state->cut_kept >=
           CUTTING_SCRIPT_HOLD_BYTES + cut_dropped_bytes(state->cut);
}

/* Whether the worker's request must wait for room in the owner's cut. The worker asks to be woken
 * before it checks for room again. */
static bool must_wait(struct worker *worker, const struct connection *connection,
                      const struct request *request, struct worker *owner) {
    struct store_state *state = worker_store_state(owner);
    struct concern concern = {.worker = owner};
    if (state->cut == NULL || !cut_is_inside(state->cut, &concern.slot)) {
        return false;
    }
    look_at_request(&concern, connection, request);
    if (!concern.is_there && !concern.has_script) {
        return false;
    }
    say_kept(owner, cut_held_bytes(state->cut));
    if (!is_at_limit(&concern)) {
        return false;
    }
    if (concern.has_script) {
        const struct script_needs needs = script_needs_of(worker, connection, request);
        if (needs.only_reads || !(concern.is_there || needs.any_slot)) {
            return false;
        }
    }
    state->cut_holds_writes = true;
    atomic_store(&worker->cutting.awaits_chunk, true);
    return is_at_limit(&concern);
}

bool cutting_holds_key(struct worker *worker, uint16_t slot, struct span key) {
    struct store_state *state = worker_store_state(worker);
    uint16_t cut_slot;
    if (state->cut == NULL || !cut_is_inside(state->cut, &cut_slot) || cut_slot != slot) {
        return false;
    }
    say_kept(worker, cut_held_bytes(state->cut));
    return has_no_room(state->cutting,
                       cut_change_bytes(state->cut, slot, store_hash(worker_store(worker), key)));
}

/* Counts each held request once, and tells the taker about the first. */
static void count_held(struct cutting *cutting, struct request *request) {
    if (!request->is_held) {
        request->is_held = true;
        if (atomic_fetch_add(&cutting->writes_held, 1) == 0 && cutting->plan.ready != NULL) {
            cutting->plan.ready(cutting->plan.context);
        }
    }
}

bool cutting_holds(struct worker *worker, const struct connection *connection,
                   struct request *request, uint64_t stores) {
    for (uint64_t left = stores; left != 0; left &= left - 1) {
        struct worker *owner = worker->node->workers[locks_first(left)];
        if (must_wait(worker, connection, request, owner)) {
            count_held(worker_store_state(owner)->cutting, request);
            return true;
        }
    }
    return false;
}

/* ---- the other side ---- */

void cutting_turn_init(struct cutting_turn *turn) {
    mutex_init(&turn->mutex, MUTEX_CUTTING_TURN);
    int failed = pthread_cond_init(&turn->changed, NULL);
    ASSERT(failed == 0);
    turn->is_taken = false;
    turn->waiting = 0;
}

void cutting_turn_destroy(struct cutting_turn *turn) {
    ASSERT(!turn->is_taken);
    mutex_destroy(&turn->mutex);
    pthread_cond_destroy(&turn->changed);
}

void cutting_turn_take(struct cutting_turn *turn) {
    mutex_lock(&turn->mutex);
    turn->waiting++;
    while (turn->is_taken) {
        mutex_wait(&turn->changed, &turn->mutex);
    }
    turn->waiting--;
    turn->is_taken = true;
    mutex_unlock(&turn->mutex);
}

bool cutting_turn_try(struct cutting_turn *turn) {
    mutex_lock(&turn->mutex);
    bool is_free = !turn->is_taken && turn->waiting == 0;
    turn->is_taken = turn->is_taken || is_free;
    mutex_unlock(&turn->mutex);
    return is_free;
}

bool cutting_turn_is_awaited(struct cutting_turn *turn) {
    mutex_lock(&turn->mutex);
    const bool is_awaited = turn->waiting > 0;
    mutex_unlock(&turn->mutex);
    return is_awaited;
}

void cutting_turn_give(struct cutting_turn *turn) {
    mutex_lock(&turn->mutex);
    turn->is_taken = false;
    pthread_cond_signal(&turn->changed);
    mutex_unlock(&turn->mutex);
}

/* The struct is large, so it is declared as image memory before the allocator counts it. */
static struct cutting *cutting_new(const struct cutting_plan *plan) {
    count_memory(plan->node, sizeof(struct cutting) + SLOTS_BYTES);
    struct cutting *cutting = memory_alloc_zeroed(sizeof(*cutting));
    cutting->slots = memory_alloc_zeroed(SLOTS_BYTES);
    cutting->plan = *plan;
    cutting->node = plan->node;
    cutting->working = plan->node->worker_count;
    if (plan->slots != NULL) {
        cutting->slots_wanted = *plan->slots;
        cutting->plan.slots = &cutting->slots_wanted;
    }
    if (plan->batch != NULL) {
        cutting->batch = *plan->batch;
        cutting->plan.batch = &cutting->batch;
    }
    list_init(&cutting->chunks);
    mutex_init(&cutting->mutex, MUTEX_CUTTING);
    pthread_cond_init(&cutting->changed, NULL);
    return cutting;
}

/* On the worker's thread, or while it stands still. */
static void begin_part(struct cutting *cutting, struct worker *worker) {
    struct store_state *state = worker_store_state(worker);
    ASSERT(state->cut == NULL && node_state(cutting->node)->log != NULL);
    worker->cutting.waits = false;
    state->cut_kept = 0;
    state->cutting = cutting;
    count_memory(worker->node, IMAGE_CHUNK_ROOM_BYTES); /* The chunk that is being filled. */
    state->cut = cut_new(&(struct cut_plan){
        .store = worker_store(worker),
        .target = {.context = worker,
                   .position = position_of,
                   .chunk = chunk_is_full,
                   .slot_done = slot_is_done},
        .slot_first = worker_store(worker)->slot_first,
        .slot_count = worker_store(worker)->slot_count,
        .slots = cutting->plan.slots,
        .bytes_max = cutting->plan.bytes_max,
        .step_bytes = CUT_STEP_BYTES,
        .has_access = cutting->plan.has_access,
        .batch = cutting->plan.batch,
        .waker = cutting_waker(worker),
        .memory_bytes = &worker->node->counters.cutting_bytes,
    });
}

struct cutting *cutting_begin(struct node *node, bool has_access) {
    ASSERT(node_state(node)->cutting == NULL);
    struct cutting *cutting =
        cutting_new(&(struct cutting_plan){.node = node, .has_access = has_access});
    node_state_writable(node)->cutting = cutting;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        begin_part(cutting, node->workers[i]);
        loop_wake(node->workers[i]->loop);
    }
    return cutting;
}

/* Tells one worker to begin; the cutting's. */
struct cutting_post {
    struct post post;
    struct cutting *cutting;
};

static void start_part(struct worker *worker, struct post *post) {
    struct cutting *cutting = ((struct cutting_post *)post)->cutting;
    if (atomic_load(&cutting->is_given_up)) {
        part_is_done(cutting);
    } else {
        begin_part(cutting, worker);
    }
}

struct cutting *cutting_start(const struct cutting_plan *plan) {
    struct node *node = plan->node;
    struct cutting *cutting = cutting_new(plan);
    cutting->posts = memory_alloc_zeroed(node->worker_count * sizeof(*cutting->posts));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        cutting->posts[i] = (struct cutting_post){.post = {.run = start_part}, .cutting = cutting};
        worker_post_to_store(node->workers[i], &cutting->posts[i].post);
    }
    return cutting;
}

struct image_chunk *cutting_take(struct cutting *cutting) {
    mutex_lock(&cutting->mutex);
    cutting->is_waiting = true;
    while (list_is_empty(&cutting->chunks) && cutting->working > 0) {
        mutex_wait(&cutting->changed, &cutting->mutex);
    }
    cutting->is_waiting = false;
    struct list *link = list_pop_front(&cutting->chunks);
    mutex_unlock(&cutting->mutex);
    return link == NULL ? NULL : LIST_ENTRY(link, struct image_chunk, link);
}

struct image_chunk *cutting_try_take(struct cutting *cutting, bool *is_done) {
    mutex_lock(&cutting->mutex);
    struct list *link = list_pop_front(&cutting->chunks);
    *is_done = link == NULL && cutting->working == 0;
    mutex_unlock(&cutting->mutex);
    return link == NULL ? NULL : LIST_ENTRY(link, struct image_chunk, link);
}

bool cutting_is_finished(struct cutting *cutting) {
    mutex_lock(&cutting->mutex);
    const bool is_finished = cutting->working == 0;
    mutex_unlock(&cutting->mutex);
    return is_finished;
}

bool cutting_is_congested(const struct cutting *cutting) {
    return atomic_load(&cutting->queued) >= CUTTING_QUEUE_BYTES_MAX / 2;
}

static void wake_workers(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        if (atomic_load(&worker->cutting.awaits_room) &&
            atomic_exchange(&worker->cutting.awaits_room, false)) {
            loop_wake(worker->loop);
        }
    }
}

void cutting_stored(struct cutting *cutting, size_t bytes) {
    size_t before = atomic_fetch_sub(&cutting->queued, bytes);
    ASSERT(before >= bytes);
    report_memory(cutting);
    if (before - bytes < CUTTING_QUEUE_BYTES_MAX / 2) {
        wake_workers(cutting->node);
    }
    wake_calls(cutting->node);
}

void cutting_chunk_free(struct node *node, struct image_chunk *chunk) {
    size_t bytes = image_chunk_memory_bytes(chunk);
    image_chunk_free(chunk);
    uncount_memory(node, bytes); /* Last: until it is freed, the allocator counts it, too. */
}

void cutting_free_slots(struct cutting *cutting) {
    if (cutting->slots != NULL) {
        memory_free(cutting->slots);
        cutting->slots = NULL;
        uncount_memory(cutting->node, SLOTS_BYTES);
    }
}

void cutting_give_up(struct cutting *cutting) {
    atomic_store(&cutting->is_given_up, true);
    for (uint32_t i = 0; i < cutting->node->worker_count; i++) {
        loop_wake(cutting->node->workers[i]->loop);
    }
}

void cutting_end(struct cutting *cutting) {
    struct node *node = cutting->node;
    ASSERT(node_state(node)->cutting == cutting);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (worker_store_state(node->workers[i])->cutting == cutting) {
            drop_cut(node->workers[i]);
        }
    }
    wake_calls(node);
    node_state_writable(node)->cutting = NULL;
    cutting_free(cutting);
}

void cutting_free(struct cutting *cutting) {
    struct node *node = cutting->node;
    for (struct list *link; (link = list_pop_front(&cutting->chunks)) != NULL;) {
        struct image_chunk *chunk = LIST_ENTRY(link, struct image_chunk, link);
        cutting_stored(cutting, image_chunk_bytes(chunk));
        cutting_chunk_free(node, chunk);
    }
    report_memory(cutting); /* Threads report concurrently, so their last word may be stale. */
    cutting_free_slots(cutting);
    memory_free(cutting->posts);
    mutex_destroy(&cutting->mutex);
    pthread_cond_destroy(&cutting->changed);
    memory_free(cutting);
    uncount_memory(node, sizeof(struct cutting));
}
