#include "node/worker/slots/applying.h"

#include "base/bytes.h"
#include "base/headroom.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/commands/replay.h"
#include "core/oplog/segment.h"
#include "core/replication/slot_difference.h"
#include "core/store/image/image.h"
#include "node/worker/cold/intake.h"
#include "node/worker/cold/replay_fetch.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/store/locks.h"
#include "node/worker/store/notes.h"
#include "node/worker/tracking/tracking.h"

#include <string.h>

/* Before each frame of a part: position and length. */
#define FRAME_HEAD_BYTES 16
#define LANE_PARTS (APPLYING_PARTS_MAX + APPLYING_RESERVE_PARTS)
/* A store lags if this many parts wait in its lane. */
#define LAGGING_PARTS 16
/* A full sync discards outdated slots once memory exceeds maxmemory by this fraction and size, or
 * less than AVAILABLE_BYTES_MIN are available. */
#define OVER_MEMORY_SHARE 32
#define OVER_MEMORY_BYTES ((uint64_t)8 * 1024 * 1024)
#define AVAILABLE_BYTES_MIN ((size_t)16 * 1024 * 1024)
/* For each byte of a slot snapshot, at most this many bytes of outdated keys are freed. Small
 * elements take several times their serialized size. */
#define DISCARD_FACTOR 8

enum part_kind { PART_FRAMES, PART_IMAGE, PART_SLOTS, PART_AWAIT, PART_KEEP, PART_REPLACE };

struct part {
    struct list link;
    enum part_kind kind;
    bool is_joint;
    bool needs_stop;       /* it is joint, and has effects of node scope */
    bool fetches;          /* it is joint, and has effects that may build on cold values */
    bool decodes;          /* it is joint, and has large values that are decoded ahead */
    bool swaps_databases;  /* it has a SWAPDB */
    atomic_uint remaining; /* workers that have not taken it yet */
    uint64_t workers;      /* bits: whom it concerns */
    uint64_t number;       /* in the order of handing over, from 1 */
    uint64_t end;          /* position behind its frames */
    struct buffer bytes;   /* frames, an image chunk, a set of slots, message_slots, or one
                            * and its image */
    /* How far decoding has come: the frames that it has begun, and the rest of the last one. */
    size_t decoded_bytes;
    struct span undecoded;
};

/* One store's parts, oldest first: the link's thread puts, and a worker that has the store
 * takes. */
struct lane {
    struct applier *applier;
    atomic_size_t taken;
    atomic_size_t put;
    struct part *parts[LANE_PARTS];
    uint64_t position;     /* of the data, the worker's */
    uint64_t end;          /* of the frame that is being applied */
    uint64_t number;       /* of the last part with frames that the store has taken */
    struct worker *worker; /* the store's */
    struct worker *taker;  /* the worker whose thread applies the part, or one that stands still */
    struct slot_set kept;  /* applying_keep() */
    bool keeps;            /* some */
    uint64_t view; /* the frontier for the request that `worker` runs; only that thread uses it */
};

struct applying {
    struct node *node;
    void (*progress)(void *context);
    void (*kept)(void *context, struct applying_kept *kept);
    void *context;
    struct lane *lanes;
    struct visit visit; /* for joint parts */
    atomic_bool is_visiting;
    atomic_uint_least64_t bytes_before_sync; /* in use before the first attempt, or 0 */
    atomic_bool is_over_memory; /* as of the last slot snapshot that a worker has loaded */
    atomic_bool has_discarded;
    atomic_bool is_remote;
    _Atomic(const struct trackers *) trackers; /* the node's, or NULL */
    atomic_bool has_events;                    /* keyspace events are switched on */
    struct mutex handing_over;                 /* a part goes into all its lanes, or into none */
    atomic_uint_least64_t released; /* the number of the last part that is in all its lanes */
    atomic_uint_least64_t frontier;
    struct replay_fetch fetch; /* for joint parts; with the lock of store 0 */

    /* The link's thread. */
    struct list parts; /* handed over, oldest first */
    size_t parts_count;
    uint64_t parts_handed_over; /* so far */
    size_t bytes;
    struct part *open;    /* frames are joined to it */
    uint64_t position;    /* up to which all is applied */
    uint64_t handed_over; /* position behind the last frame in a lane; with handing_over */

    struct mutex mutex; /* of what failed */
    struct slot_set suspects;
    struct buffer report;
    atomic_bool has_failed;
};

/* ---- lifecycle ---- */

/* Does for an effect of the primary what a command does behind its own: counts it, notes its
 * position, and tells listeners. Effects of node scope come once for each lane, under a stop. */
static void effect_applied(void *context, const struct effect_record *record) {
    struct lane *lane = context;
    struct worker *worker = lane->worker;
    struct node *node = worker->node;
    if (record->effect.kind == EFFECT_SLOT_DIGEST) {
        digesting_begin(worker, &(struct digest_request){
                                    .slot = record->slot,
                                    .has_keys = record->effect.has_keys,
                                    .seed = (uint64_t)record->effect.number,
                                });
        return;
    }
    if (note_is(&record->effect)) {
        notes_learn(node, &record->effect);
        return;
    }
    if (record->effect.kind == EFFECT_MESSAGE) {
        if (worker->index == 0 && lane->taker->has_leaving) {
            notices_exchange(node); /* The message must not overtake earlier keyspace events. */
        }
        pubsub_deliver(worker, record->effect.number == 0 ? PUBSUB_CHANNEL : PUBSUB_SHARD_CHANNEL,
                       record->effect.field, record->effect.value);
        return;
    }
    tracking_applied(lane->taker, worker_store(lane->worker), record);
    if (record->slot == EFFECT_NODE_SLOT) {
        node_state_writable(node)->all_changed = lane->end;
        worker->executor.changes += worker->index == 0;
        return;
    }
    node_slot_writable(node, record->slot)->changed = lane->end;
    lane->taker->executor.changes++;
    compacting_keep_up(node, worker_bit(worker) | lane->taker->locks.usable);
    struct call_environment *environment = &lane->taker->executor.environment;
    /* The WAL is closed only during a rewind, which must not repeat old events. */
    if (UNLIKELY(environment->observer.event_classes != 0) && node_state(node)->log != NULL &&
        !effect_is_of_record(record->effect.kind)) {
        struct call call = {.environment = environment, .database = record->database};
        call_notify_effect(&call, &record->effect, record->key);
    }
}

static void run_joint(void *context);

/* The values of the next joint part have been read. */
static void fetch_done(struct worker *worker, void *context) {
    (void)context;
    worker_ask_chores(worker->node->workers[0]);
}

/* Copies what the link's thread must know of listeners, since that thread does not stand still. */
static void copy_listeners(struct applying *applying, const struct worker *worker) {
    atomic_store(&applying->has_events, worker->executor.environment.observer.event_classes != 0);
    atomic_store(&applying->trackers, node_state(worker->node)->trackers);
}

void applying_note_listeners(const struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    if (node_state(worker->node)->applying != NULL) {
        copy_listeners(node_state(worker->node)->applying, worker);
    }
}

struct applying *applying_new(struct node *node, void (*progress)(void *context), void *context) {
    struct applying *applying = memory_alloc_zeroed(sizeof(*applying));
    applying->node = node;
    applying->progress = progress;
    applying->context = context;
    applying->visit.run = run_joint;
    applying->visit.context = applying;
    applying->fetch =
        (struct replay_fetch){.node = node, .stores = node_all_workers(node), .done = fetch_done};
    copy_listeners(applying, node->workers[0]);
    list_init(&applying->parts);
    mutex_init(&applying->handing_over, MUTEX_HANDING_OVER);
    mutex_init(&applying->mutex, MUTEX_APPLYING);
    applying->lanes = memory_alloc_zeroed(node->worker_count * sizeof(struct lane));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct lane *lane = &applying->lanes[i];
        lane->worker = node->workers[i];
        lane->applier = applier_new(worker_store(lane->worker));
        applier_observe(lane->applier, effect_applied, lane);
    }
    return applying;
}

void applying_on_kept(struct applying *applying,
                      void (*kept)(void *context, struct applying_kept *kept)) {
    applying->kept = kept;
}

static void part_free(struct part *part) {
    buffer_free(&part->bytes);
    memory_free(part);
}

void applying_free(struct applying *applying) {
    if (applying == NULL) {
        return;
    }
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        applier_free(applying->lanes[i].applier);
    }
    replay_fetch_clear(&applying->fetch);
    memory_free(applying->lanes);
    for (struct list *link; (link = list_pop_front(&applying->parts)) != NULL;) {
        part_free(LIST_ENTRY(link, struct part, link));
    }
    if (applying->open != NULL) {
        part_free(applying->open);
    }
    buffer_free(&applying->report);
    mutex_destroy(&applying->handing_over);
    mutex_destroy(&applying->mutex);
    memory_free(applying);
}

/* ---- handing over ---- */

static struct part *part_new(enum part_kind kind, uint64_t workers) {
    struct part *part = memory_alloc_zeroed(sizeof(*part));
    part->kind = kind;
    part->workers = workers;
    return part;
}

/* The bytes that the part counts as, for all limits. */
static size_t part_weight(const struct part *part) {
    return part->bytes.length * (part->fetches ? APPLYING_FETCH_WEIGHT : 1);
}

static void lane_put(struct applying *applying, uint32_t i, struct part *part) {
    struct lane *lane = &applying->lanes[i];
    size_t put = atomic_load_explicit(&lane->put, memory_order_relaxed);
    size_t taken = atomic_load_explicit(&lane->taken, memory_order_acquire);
    ASSERT(put - taken < LANE_PARTS);
    lane->parts[put % LANE_PARTS] = part;
    atomic_store_explicit(&lane->put, put + 1, memory_order_release);
}

/* Puts the part into the lanes of its stores, and wakes their workers. Worker 0 sees to a joint
 * part. */
static void hand_over(struct applying *applying, struct part *part) {
    if (part->is_joint) {
        part->workers = node_all_workers(applying->node);
    }
    uint32_t concerned = (uint32_t)__builtin_popcountll(part->workers);
    atomic_init(&part->remaining, concerned);
    list_push_back(&applying->parts, &part->link);
    applying->parts_count++;
    part->number = ++applying->parts_handed_over;
    applying->bytes += part_weight(part);
    uint64_t workers = part->workers;
    uint64_t woken = part->is_joint ? 1 : workers;
    mutex_lock(&applying->handing_over);
    if (part->kind == PART_FRAMES) {
        applying->handed_over = part->end;
    }
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        if ((workers >> i & 1) != 0) {
            lane_put(applying, i, part);
        }
    }
    atomic_store_explicit(&applying->released, applying->parts_handed_over, memory_order_release);
    mutex_unlock(&applying->handing_over);
    for (; woken != 0; woken &= woken - 1) {
        worker_ask_chores(applying->node->workers[locks_first(woken)]);
    }
}

void applying_begin(struct applying *applying, uint64_t position) {
    ASSERT(applying_is_idle(applying));
    applying->position = position;
    applying->handed_over = position;
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        applying->lanes[i].position = position;
    }
}

void applying_forget_images(struct applying *applying) {
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        applier_forget_images(applying->lanes[i].applier);
    }
}

bool applying_has_room(const struct applying *applying) {
    return applying->bytes < APPLYING_BYTES_MAX && applying->parts_count < APPLYING_PARTS_MAX;
}

bool applying_is_idle(const struct applying *applying) {
    return list_is_empty(&applying->parts) && applying->open == NULL;
}

void applying_flush(struct applying *applying) {
    struct part *part = applying->open;
    if (part != NULL) {
        applying->open = NULL;
        hand_over(applying, part);
    }
}

static void hand_over_slots(struct applying *applying, enum part_kind kind,
                            const struct slot_set *slots) {
    applying_flush(applying);
    struct part *part = part_new(kind, node_all_workers(applying->node));
    buffer_append(&part->bytes, slots, sizeof(*slots));
    hand_over(applying, part);
}

void applying_await(struct applying *applying, const struct slot_set *slots) {
    if (atomic_load(&applying->bytes_before_sync) == 0) {
        atomic_store(&applying->bytes_before_sync, node_counted_memory(applying->node));
    }
    hand_over_slots(applying, PART_AWAIT, slots);
}

void applying_keep(struct applying *applying, const struct slot_set *slots) {
    hand_over_slots(applying, PART_KEEP, slots);
}

/* Whom the records of a chunk concern; a chunk with damage or with records of
 * transactions goes to all workers. */
static uint64_t chunk_workers(const struct node *node, struct span chunk) {
    if (node->worker_count == 1) {
        return 1;
    }
    struct image_reader reader;
    struct image_record record;
    uint64_t workers = 0;
    image_reader_init(&reader, chunk);
    enum image_status status;
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        workers |= node_store_bit(node, record.slot);
    }
    workers |= reader.has_libraries || reader.catalog.length > 0 ? node_store_bit(node, 0) : 0;
    return status == IMAGE_END && !reader.has_records ? workers : node_all_workers(node);
}

void applying_image(struct applying *applying, struct span chunk) {
    applying_flush(applying);
    /* The outdated keys that have to give way may be in any store. */
    uint64_t workers = atomic_load(&applying->is_over_memory) || chunk.length > OVER_MEMORY_BYTES
                           ? node_all_workers(applying->node)
                           : chunk_workers(applying->node, chunk);
    if (workers == 0) {
        return;
    }
    struct part *part = part_new(PART_IMAGE, workers);
    buffer_append_span(&part->bytes, chunk);
    hand_over(applying, part);
}

void applying_slot(struct applying *applying, uint16_t slot, uint64_t position) {
    const struct message_slot row = {.slot = slot, .position = position};
    if (applying->open == NULL || applying->open->kind != PART_SLOTS) {
        applying_flush(applying);
        applying->open = part_new(PART_SLOTS, 0);
    }
    applying->open->workers |= node_store_bit(applying->node, slot);
    buffer_append(&applying->open->bytes, &row, sizeof(row));
}

void applying_replace(struct applying *applying, const struct message_slot *slot,
                      struct span image) {
    applying_flush(applying);
    struct part *part = part_new(PART_REPLACE, node_store_bit(applying->node, slot->slot));
    buffer_append(&part->bytes, slot, sizeof(*slot));
    buffer_append_span(&part->bytes, image);
    hand_over(applying, part);
}

struct concern {
    uint64_t workers; /* bits */
    bool is_joint;    /* a group concerns several */
    bool is_of_node;  /* an effect does */
    bool fetches;     /* an effect may build on a cold value */
    bool decodes;     /* an effect has a large value */
    bool swaps_databases;
};

/* Finds the workers that must apply a record batch, and how. Returns false if it is corrupt. */
static bool frame_concerns(const struct node *node, struct span content, struct concern *concern) {
    struct effect_record record;
    enum effect_read_status status;
    const bool has_cold = replay_fetch_is_needed(node);
    uint64_t group = 0;
    while ((status = effect_read(&content, &record)) == EFFECT_READ_DONE) {
        bool is_of_all = record.slot == EFFECT_NODE_SLOT;
        uint64_t bits = is_of_all ? node_all_workers(node) : node_store_bit(node, record.slot);
        group = record.is_joined ? group | bits : bits;
        concern->workers |= bits;
        concern->is_of_node |= is_of_all;
        concern->fetches |= has_cold && effect_needs_value(record.effect.kind);
        concern->decodes |=
            record.effect.kind == EFFECT_VALUE_RESTORE && applier_has_large_value(&record);
        concern->swaps_databases |= record.effect.kind == EFFECT_DATABASE_SWAP;
        concern->is_joint = concern->is_joint || (group & (group - 1)) != 0;
    }
    return status == EFFECT_READ_END;
}

/* Whether a client may be listening to the keyspace events or invalidations of several stores. */
static bool pushes_need_order(const struct applying *applying) {
    const struct node *node = applying->node;
    const struct trackers *trackers = atomic_load(&applying->trackers);
    return node->worker_count > 1 &&
           ((trackers != NULL && atomic_load(&trackers->open_count) != 0) ||
            (atomic_load(&applying->has_events) &&
             atomic_load(&node->counters.subscriber_workers) != 0));
}

/* Whether another record batch may join the open part. A part's cold values are looked up before
 * any of it is applied, so after a SWAPDB they would be looked up in the wrong database. */
static bool accepts_frame(const struct part *part) {
    return part != NULL && part->kind == PART_FRAMES && !part->swaps_databases &&
           part_weight(part) < APPLYING_JOINED_BYTES;
}

bool applying_frame(struct applying *applying, const struct message_frame *frame,
                    struct buffer *report) {
    struct concern concern = {0};
    if (!frame_concerns(applying->node, frame->part, &concern)) {
        buffer_format(report, "corrupt record batch at WAL offset %llu",
                      (unsigned long long)frame->position);
        return false;
    }
    struct part *part = applying->open;
    if (!accepts_frame(part)) {
        applying_flush(applying);
        part = part_new(PART_FRAMES, 0);
        applying->open = part;
    }
    part->workers |= concern.workers;
    part->fetches |= concern.fetches;
    part->swaps_databases |= concern.swaps_databases;
    part->decodes |= concern.decodes;
    part->is_joint |=
        concern.is_joint || concern.fetches || concern.decodes || pushes_need_order(applying);
    part->needs_stop |= concern.is_joint && concern.is_of_node;
    char *head = buffer_reserve(&part->bytes, FRAME_HEAD_BYTES);
    bytes_store_u64(head, frame->position);
    bytes_store_u64(head + 8, frame->part.length);
    buffer_commit(&part->bytes, FRAME_HEAD_BYTES);
    buffer_append_span(&part->bytes, frame->part);
    part->end = frame->position + OPLOG_FRAME_HEADER_BYTES + frame->part.length;
    return true;
}

uint64_t applying_reap(struct applying *applying) {
    while (!list_is_empty(&applying->parts)) {
        struct part *part = LIST_ENTRY(applying->parts.next, struct part, link);
        if (atomic_load_explicit(&part->remaining, memory_order_acquire) > 0) {
            break;
        }
        list_remove(&part->link);
        applying->parts_count--;
        applying->bytes -= part_weight(part);
        if (part->kind == PART_FRAMES) {
            applying->position = part->end;
        }
        part_free(part);
    }
    return applying->position;
}

/* ---- what does not fit ---- */

static void suspect(struct applying *applying, const struct slot_set *slots,
                    const struct buffer *report) {
    mutex_lock(&applying->mutex);
    slot_set_add_all(&applying->suspects, slots);
    if (applying->report.length == 0) {
        buffer_append_span(&applying->report, buffer_span(report));
    }
    atomic_store(&applying->has_failed, true);
    mutex_unlock(&applying->mutex);
}

static void suspect_frame(const struct lane *lane, struct span content, struct slot_set *slots) {
    struct effect_record record;
    while (effect_read(&content, &record) == EFFECT_READ_DONE) {
        for (uint16_t slot = 0; record.slot == EFFECT_NODE_SLOT && slot < SLOTS; slot++) {
            if (store_owns(worker_store(lane->worker), slot)) {
                slot_set_add(slots, slot);
            }
        }
        if (record.slot < SLOTS && store_owns(worker_store(lane->worker), record.slot)) {
            slot_set_add(slots, record.slot);
        }
    }
}

/* Records behind damage cannot be told: all of the store's slots are. */
static void suspect_chunk(const struct lane *lane, struct span chunk, struct slot_set *slots) {
    struct image_reader reader;
    struct image_record record;
    enum image_status status;
    image_reader_init(&reader, chunk);
    while ((status = image_read(&reader, &record)) == IMAGE_DONE) {
        slot_set_add(slots, record.slot);
    }
    const struct store *store = worker_store(lane->worker);
    for (uint32_t i = 0; status != IMAGE_END && i < store->slot_count; i++) {
        slot_set_add(slots, (uint16_t)(store->slot_first + i));
    }
}

uint64_t applying_mark(struct applying *applying) {
    applying_flush(applying);
    return applying->parts_handed_over;
}

bool applying_has_passed(const struct applying *applying, uint64_t mark) {
    return applying->parts_handed_over - applying->parts_count >= mark;
}

bool applying_take_failure(struct applying *applying, struct slot_set *suspects,
                           struct buffer *report) {
    if (!atomic_load(&applying->has_failed)) {
        return false;
    }
    mutex_lock(&applying->mutex);
    slot_set_add_all(suspects, &applying->suspects);
    slot_set_clear(&applying->suspects);
    buffer_append_span(report, buffer_span(&applying->report));
    buffer_clear(&applying->report);
    atomic_store(&applying->has_failed, false);
    mutex_unlock(&applying->mutex);
    return true;
}

/* ---- taking ---- */

static void raise_frontier(struct applying *applying, uint64_t number) {
    uint64_t frontier = atomic_load(&applying->frontier);
    while (frontier < number &&
           !atomic_compare_exchange_weak(&applying->frontier, &frontier, number)) {
    }
}

/* Removes the first frame from the rest of a part's bytes, and returns its content. */
static struct span next_frame(struct span *rest) {
    const size_t length = (size_t)bytes_load_u64(rest->bytes + 8);
    const struct span content = span_of(rest->bytes + FRAME_HEAD_BYTES, length);
    *rest = span_of(content.bytes + length, rest->length - FRAME_HEAD_BYTES - length);
    return content;
}

/* Applies the part's frames to the stores of so many lanes: of one, or of all in one pass. The
 * frontier moves first, so it is there before a client can see an effect. */
static void take_frames(struct applying *applying, struct lane *lanes, uint32_t count,
                        const struct part *part) {
    const uint8_t *owners = count == 1 ? NULL : applying->node->keyspace->owners;
    struct replay *replays[KEYSPACE_STORES_MAX];
    raise_frontier(applying, part->number);
    for (uint32_t i = 0; i < count; i++) {
        replays[i] = applier_replay(lanes[i].applier);
        replays[i]->prepare = part->fetches ? replay_fetch_prepare : NULL;
        replays[i]->prepare_context = &applying->fetch;
        if (!part->fetches && node_compresses(applying->node)) {
            replays[i]->prepare = intake_prepare_effect;
            replays[i]->prepare_context = applying->node;
        }
        lanes[i].number = part->number;
    }
    struct span rest = buffer_span(&part->bytes);
    while (rest.length > 0) {
        uint64_t position = bytes_load_u64(rest.bytes);
        struct span content = next_frame(&rest);
        struct buffer report = BUFFER_EMPTY;
        for (uint32_t i = 0; i < count; i++) {
            lanes[i].end = position + OPLOG_FRAME_HEADER_BYTES + content.length;
        }
        if (UNLIKELY(!replay_frame_to_stores(replays, count, owners, position, content, &report))) {
            struct slot_set slots = {{0}};
            for (uint32_t i = 0; i < count; i++) {
                suspect_frame(&lanes[i], content, &slots);
            }
            suspect(applying, &slots, &report);
        }
        buffer_free(&report);
    }
    for (uint32_t i = 0; i < count; i++) {
        lanes[i].position = part->end;
    }
}

bool applying_has_discarded(const struct applying *applying) {
    return atomic_load(&applying->has_discarded);
}

void applying_forget_discarded(struct applying *applying) {
    atomic_store(&applying->has_discarded, false);
    atomic_store(&applying->bytes_before_sync, 0);
}

void applying_set_remote(struct applying *applying, bool is_remote) {
    atomic_store(&applying->is_remote, is_remote);
}

/* Invalidates the slot in client-side caches, and warns once per sync. */
static void slot_discarded(void *context, uint16_t slot) {
    const struct lane *lane = context;
    tracking_slot_replaced(lane->taker, slot);
    if (!atomic_exchange(&node_state(lane->worker->node)->applying->has_discarded, true)) {
        log_warning("Not enough memory for both the old and the new data: deleting old keys before "
                    "their replacements arrive. Do not promote this replica until the sync ends.");
    }
}

uint64_t applying_memory_limit(const struct applying *applying) {
    const uint64_t maxmemory = (uint64_t)applying->node->store_options->maxmemory;
    const uint64_t before = atomic_load(&applying->bytes_before_sync);
    const uint64_t allowed = before > maxmemory ? before : maxmemory;
    return allowed + allowed / OVER_MEMORY_SHARE + OVER_MEMORY_BYTES;
}

/* Returns how much memory must be freed before a chunk of this size is loaded. */
static size_t shortage_bytes(const struct applying *applying, size_t chunk_bytes) {
    const size_t most = chunk_bytes * DISCARD_FACTOR;
    if (!headroom_fits(AVAILABLE_BYTES_MIN + chunk_bytes)) {
        return most;
    }
    const uint64_t maxmemory = (uint64_t)applying->node->store_options->maxmemory;
    const uint64_t limit = applying_memory_limit(applying);
    const uint64_t needed = node_counted_memory(applying->node) + chunk_bytes;
    if (maxmemory == 0 || needed <= limit || atomic_load(&applying->is_remote)) {
        return 0;
    }
    return needed - limit < most ? needed - limit : most;
}

/* Loads a chunk of a full sync. If memory is short, it first frees outdated keys. */
static void take_image(struct applying *applying, struct lane *lane, const struct part *part) {
    struct buffer report = BUFFER_EMPTY;
    const struct applier_discard discard = {
        .bytes = shortage_bytes(applying, part->bytes.length),
        .kept = &lane->kept,
        .discarded = slot_discarded,
        .context = lane,
    };
    atomic_store(&applying->is_over_memory, discard.bytes > 0);
    if (discard.bytes > 0) {
        applier_discard_outdated(lane->applier, &discard);
        worker_publish_heap(lane->worker);
    }
    if (UNLIKELY(!applier_image(lane->applier, buffer_span(&part->bytes), &report))) {
        struct slot_set slots = {{0}};
        suspect_chunk(lane, buffer_span(&part->bytes), &slots);
        suspect(applying, &slots, &report);
    }
    buffer_free(&report);
}

static void keep_slot(const struct applying *applying, struct lane *lane,
                      const struct message_slot *row) {
    if (LIKELY(!lane->keeps) || !slot_set_has(&lane->kept, row->slot) ||
        !store_owns(worker_store(lane->worker), row->slot)) {
        return;
    }
    struct applying_kept kept = {.slot = row->slot, .position = row->position};
    kept.keys = slot_difference(worker_store(lane->worker), row->slot, &kept.effects);
    slot_set_remove(&lane->kept, row->slot);
    lane->keeps = !slot_set_is_empty(&lane->kept);
    if (kept.keys > 0 && applying->kept != NULL) {
        applying->kept(applying->context, &kept);
    } else {
        buffer_free(&kept.effects);
    }
}

static void take_slot(const struct applying *applying, struct lane *lane,
                      const struct message_slot *row) {
    keep_slot(applying, lane, row);
    applier_slot(lane->applier, row->slot, row->position);
    /* Who copies this node's changed slots is to have this one. */
    if (store_owns(worker_store(lane->worker), row->slot)) {
        node_slot_writable(lane->worker->node, row->slot)->changed = row->position;
        tracking_slot_replaced(lane->taker, row->slot);
    }
}

static void take_slots(const struct applying *applying, struct lane *lane,
                       const struct part *part) {
    for (size_t at = 0; at < part->bytes.length; at += sizeof(struct message_slot)) {
        struct message_slot row;
        memcpy(&row, part->bytes.bytes + at, sizeof(row));
        take_slot(applying, lane, &row);
    }
}

static void take_replace(struct applying *applying, struct lane *lane, const struct part *part) {
    struct buffer report = BUFFER_EMPTY;
    struct message_slot row;
    struct slot_set slots = {{0}};
    memcpy(&row, part->bytes.bytes, sizeof(row));
    struct span image = span_of(part->bytes.bytes + sizeof(row), part->bytes.length - sizeof(row));
    slot_set_add(&slots, row.slot);
    applier_await(lane->applier, &slots);
    if (UNLIKELY(!applier_image(lane->applier, image, &report))) {
        suspect(applying, &slots, &report);
    } else {
        take_slot(applying, lane, &row);
    }
    lane->taker->executor.changes++;
    buffer_free(&report);
}

/* The lane is done with its first part, which may be freed from here on. The part's invalidations
 * leave first, because the primary may confirm its writes as soon as they count as applied. */
static void pass(struct applying *applying, struct lane *lane, struct part *part) {
    if (lane->taker->has_leaving && node_state(applying->node)->trackers != NULL) {
        notices_send(lane->taker);
    }
    atomic_fetch_add_explicit(&lane->taken, 1, memory_order_release);
    if (atomic_fetch_sub_explicit(&part->remaining, 1, memory_order_acq_rel) == 1) {
        applying->progress(applying->context);
    }
}

static bool has_image(const struct part *part) {
    return part->kind == PART_IMAGE || part->kind == PART_REPLACE;
}

/* Applies the lane's first part to its store, which is usable. */
static void take(struct applying *applying, struct lane *lane, struct part *part) {
    applier_send_to_disk(lane->applier, has_image(part) && intake_goes_to_disk(applying->node));
    switch (part->kind) {
    case PART_FRAMES:
        take_frames(applying, lane, 1, part);
        break;
    case PART_IMAGE:
        take_image(applying, lane, part);
        break;
    case PART_SLOTS:
        take_slots(applying, lane, part);
        break;
    case PART_REPLACE:
        take_replace(applying, lane, part);
        break;
    case PART_KEEP: {
        struct slot_set slots;
        memcpy(&slots, part->bytes.bytes, sizeof(slots));
        slot_set_add_all(&lane->kept, &slots);
        lane->keeps = true;
        break;
    }
    case PART_AWAIT: {
        struct slot_set slots;
        memcpy(&slots, part->bytes.bytes, sizeof(slots));
        applier_await(lane->applier, &slots);
        break;
    }
    }
    pass(applying, lane, part);
}

/* The lane's first part, or NULL if the lane is empty. A part counts once it is in all its lanes,
 * because the other stores must be able to catch up with it. */
static struct part *lane_next(const struct lane *lane) {
    size_t taken = atomic_load_explicit(&lane->taken, memory_order_relaxed);
    size_t put = atomic_load_explicit(&lane->put, memory_order_acquire);
    if (taken == put) {
        return NULL;
    }
    struct part *part = lane->parts[taken % LANE_PARTS];
    const atomic_uint_least64_t *released = &node_state(lane->worker->node)->applying->released;
    return part->number <= atomic_load_explicit(released, memory_order_acquire) ? part : NULL;
}

/* Whether the worker, whose store is usable, has a part to apply. */
static bool has_work(const struct worker *worker) {
    const struct applying *applying = node_state(worker->node)->applying;
    if (LIKELY(applying == NULL)) {
        return false;
    }
    const struct part *part = lane_next(&applying->lanes[worker->index]);
    return part != NULL &&
           (!part->is_joint || (worker->index == 0 && !atomic_load(&applying->is_visiting)));
}

/* ---- what requests see ---- */

/* The lane's first part if its number is at most `number`, or else NULL. */
static struct part *lane_next_up_to(const struct lane *lane, uint64_t number) {
    struct part *part = lane_next(lane);
    return part != NULL && part->number <= number ? part : NULL;
}

void applying_catch_up(struct worker *worker, uint64_t stores) {
    struct applying *applying = node_state(worker->node)->applying;
    ASSERT((stores & ~worker->locks.usable) == 0);
    if (applying == NULL) {
        return;
    }
    const uint64_t frontier = atomic_load(&applying->frontier);
    if (applying->lanes[worker->index].view != frontier) { /* Spares a shared cache line. */
        applying->lanes[worker->index].view = frontier;
    }
    for (; stores != 0; stores &= stores - 1) {
        struct lane *lane = &applying->lanes[locks_first(stores)];
        for (struct part *part; (part = lane_next_up_to(lane, frontier)) != NULL;) {
            ASSERT(!part->is_joint); /* No store passes a joint part before the others. */
            lane->taker = worker;
            take(applying, lane, part);
        }
    }
}

/* Whether each of the stores has taken its parts up to this number, and no later frames. */
static bool stores_are_at(const struct applying *applying, uint64_t stores, uint64_t number) {
    for (; stores != 0; stores &= stores - 1) {
        const struct lane *lane = &applying->lanes[locks_first(stores)];
        if (lane->number > number || lane_next_up_to(lane, number) != NULL) {
            return false;
        }
    }
    return true;
}

bool applying_is_in_view(const struct worker *worker, uint64_t stores) {
    const struct applying *applying = node_state(worker->node)->applying;
    return LIKELY(!node_state(worker->node)->is_replica) || applying == NULL ||
           stores_are_at(applying, stores, applying->lanes[worker->index].view);
}

bool applying_is_caught_up(const struct node *node, uint64_t stores) {
    const struct applying *applying = node_state(node)->applying;
    return applying == NULL || stores_are_at(applying, stores, atomic_load(&applying->frontier));
}

/* ---- values on disk ---- */

/* Spills if memory is full. Returns whether the worker can go on with the part. If not, a timer or
 * the end of a read gives the worker, or worker 0, another tick. */
static bool make_room(const struct applying *applying, struct worker *worker,
                      const struct part *part) {
    return !(part->fetches && replay_fetch_is_reading(&applying->fetch)) &&
           intake_make_room(worker, has_image(part));
}

/* Lists the cold values of the joint part that all lanes have come to, and of later parts. */
static void list_values(struct applying *applying) {
    const struct lane *lane = &applying->lanes[0];
    const size_t put = atomic_load_explicit(&lane->put, memory_order_acquire);
    size_t next = atomic_load_explicit(&lane->taken, memory_order_relaxed);
    do {
        const struct part *part = lane->parts[next++ % LANE_PARTS];
        for (struct span rest = buffer_span(&part->bytes); part->fetches && rest.length > 0;) {
            replay_fetch_list_effects(&applying->fetch, next_frame(&rest));
        }
    } while (next != put && replay_fetch_wants_more(&applying->fetch));
}

/* Whether a part in the lane may still use fetched values. */
static bool has_fetching_part(const struct lane *lane) {
    const size_t put = atomic_load_explicit(&lane->put, memory_order_acquire);
    size_t next = atomic_load_explicit(&lane->taken, memory_order_relaxed);
    while (next != put && !lane->parts[next % LANE_PARTS]->fetches) {
        next++;
    }
    return next != put;
}

/* How the lanes are drained. */
struct draining {
    struct worker *worker; /* whose thread runs; NULL: the drain must not leave a part waiting */
    bool is_stopped;       /* all workers stand still. Otherwise `worker` has locked all stores */
    bool waits;            /* a part was left because of the disk, or to be decoded */
};

/* Takes one step of decoding the part's next large value. Returns false if none is left. All stores
 * are usable. */
static bool decode_step(struct applying *applying, struct part *part) {
    while (part->undecoded.length != 0 || part->decoded_bytes < part->bytes.length) {
        if (part->undecoded.length == 0) {
            struct span frames = span_of(part->bytes.bytes + part->decoded_bytes,
                                         part->bytes.length - part->decoded_bytes);
            part->undecoded = next_frame(&frames);
            part->decoded_bytes = part->bytes.length - frames.length;
            continue;
        }
        struct span rest = part->undecoded;
        struct effect_record record;
        const enum effect_read_status status = effect_read(&rest, &record);
        ASSERT(status == EFFECT_READ_DONE); /* frame_concerns() has read it. */
        if (applier_has_large_value(&record)) {
            struct lane *lane = &applying->lanes[applying->node->keyspace->owners[record.slot]];
            part->undecoded = applier_decode_step(lane->applier, &record) ? rest : part->undecoded;
            return true;
        }
        part->undecoded = rest;
    }
    return false;
}

/* Decodes the part's large values: one step in each tick, or all if the drain cannot wait. Returns
 * false if the part has to wait for the next tick. */
static bool decode_values(struct applying *applying, struct draining *draining, struct part *part) {
    while (part->decodes && decode_step(applying, part)) {
        if (draining->worker != NULL) {
            draining->waits = true;
            worker_ask_chores(applying->node->workers[0]);
            return false;
        }
    }
    return true;
}

/* Makes room for a part, decodes its large values, and has its cold values read. False: the part
 * has to wait. */
static bool prepare(struct applying *applying, struct draining *draining, struct part *part) {
    if (draining->worker != NULL && !make_room(applying, draining->worker, part)) {
        draining->waits = true;
        return false;
    }
    if (!decode_values(applying, draining, part)) {
        return false;
    }
    if (!part->fetches) {
        return true;
    }
    list_values(applying);
    if (draining->worker == NULL) {
        replay_fetch_read(&applying->fetch);
        return true;
    }
    draining->waits = replay_fetch_start(&applying->fetch, draining->worker);
    return !draining->waits;
}

/* ---- all lanes together ---- */

/* Applies the joint part that is first in all lanes, in the order of the log. */
static void take_joint(struct applying *applying, struct part *joint) {
    const uint32_t count = applying->node->worker_count;
    take_frames(applying, applying->lanes, count, joint);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(lane_next(&applying->lanes[i]) == joint);
        applier_drop_decoded(applying->lanes[i].applier);
        pass(applying, &applying->lanes[i], joint);
    }
}

/* Applies the next part of each lane that has one of its own, or else the joint part that all have
 * come to. Answers the bytes and one more for each part, or 0 if nothing could be applied. */
static size_t take_round(struct applying *applying, struct draining *draining) {
    struct part *joint = NULL;
    bool is_everywhere = true;
    size_t bytes = 0;
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        struct part *part = lane_next(&applying->lanes[i]);
        if (part != NULL && part->is_joint) {
            joint = part;
            continue;
        }
        is_everywhere = false;
        if (part != NULL && prepare(applying, draining, part)) {
            bytes += part->bytes.length + 1;
            take(applying, &applying->lanes[i], part);
        }
    }
    if (joint != NULL && is_everywhere && (draining->is_stopped || !joint->needs_stop) &&
        prepare(applying, draining, joint)) {
        bytes += part_weight(joint) + 1;
        take_joint(applying, joint);
    }
    return bytes;
}

/* Applies what stands in all lanes: so many bytes, and the round that passes them. Wakes the other
 * workers for whom something is left. Answers the bytes. */
static size_t drain(struct applying *applying, struct draining *draining, size_t bytes_max) {
    const struct node *node = applying->node;
    struct worker *taker = draining->is_stopped ? NULL : draining->worker;
    size_t bytes = 0;
    if (taker == NULL) {
        notices_exchange(node); /* Earlier notices are delivered first. */
    }
    /* One worker sends the notices of all stores, because only its own notices keep their order. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        applying->lanes[i].taker = taker == NULL ? node->workers[0] : taker;
    }
    for (size_t more = 1; more != 0 && bytes < bytes_max; bytes += more) {
        more = take_round(applying, draining);
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (node->workers[i] != taker && has_work(node->workers[i])) {
            worker_ask_chores(node->workers[i]);
        }
    }
    return bytes;
}

/* The visit of a stop: for a joint part that worker 0 could not apply with locks. */
static void run_joint(void *context) {
    struct applying *applying = context;
    atomic_store(&applying->is_visiting, false);
    struct draining draining = {.is_stopped = true};
    for (uint32_t i = 0; i < applying->node->worker_count; i++) {
        if (applying->node->workers[i]->is_alone) {
            draining.worker = applying->node->workers[i];
        }
    }
    drain(applying, &draining, TICK_APPLY_BYTES_MAX);
}

/* Returns the bytes after which a tick takes no further part. Short ticks favor the replica's
 * clients. Long ticks let the replica catch up, however busy those clients keep it. */
static size_t tick_bytes_max(const struct lane *lane) {
    const size_t parts = atomic_load(&lane->put) - atomic_load(&lane->taken);
    return parts < LAGGING_PARTS ? APPLYING_JOINED_BYTES : TICK_APPLY_BYTES_MAX;
}

/* Worker 0 has come to a joint part. It applies that with the locks of all stores, or has a stop do
 * it. */
static void step_joint(struct applying *applying, struct worker *worker) {
    struct draining draining = {.worker = worker};
    if (locks_take(worker, node_all_workers(worker->node)) != 0 ||
        (drain(applying, &draining, tick_bytes_max(applying->lanes)) == 0 && !draining.waits)) {
        atomic_store(&applying->is_visiting, true);
        stop_post(worker->node, &applying->visit);
    } else if (!draining.waits && has_work(worker)) {
        atomic_store(&worker->has_chores, true);
    }
}

void applying_step(struct worker *worker) {
    struct applying *applying = node_state(worker->node)->applying;
    if (LIKELY(applying == NULL)) {
        return;
    }
    struct lane *lane = &applying->lanes[worker->index];
    lane->taker = worker;
    for (size_t bytes = 0; has_work(worker);) {
        struct part *part = lane_next(lane);
        if (bytes >= tick_bytes_max(lane)) {
            atomic_store(&worker->has_chores, true);
            break;
        }
        if (!make_room(applying, worker, part)) {
            break;
        }
        if (part->is_joint) {
            step_joint(applying, worker);
            break;
        }
        bytes += part->bytes.length;
        take(applying, lane, part);
    }
    if (worker->index == 0 && applying->fetch.batches_count > 0 && !has_fetching_part(lane)) {
        replay_fetch_clear(&applying->fetch);
    }
}

uint64_t applying_drain(struct node *node) {
    ASSERT(node_is_stopped(node));
    struct applying *applying = node_state(node)->applying;
    mutex_lock(&applying->handing_over);
    drain(applying, &(struct draining){.is_stopped = true}, SIZE_MAX);
    uint64_t position = applying->handed_over;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        applying->lanes[i].position = position;
    }
    mutex_unlock(&applying->handing_over);
    return position;
}

uint64_t applying_position(const struct worker *worker) {
    return node_state(worker->node)->applying->lanes[worker->index].position;
}
