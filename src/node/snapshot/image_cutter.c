#include "node/snapshot/image_cutter.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/units.h"
#include "node/config/parts.h"
#include "node/snapshot/replication.h"

#include <stdio.h>
#include <time.h>

/* Of a worker's part of a round. */
#define PART_BYTES_MIN ((size_t)256 * 1024)
/* Without maxmemory, a retry needs this many times its extra memory to be available. */
#define HEADROOM_FACTOR 4

/* A chunk, or the slots that are whole with what stands before it. */
struct item {
    struct list link;
    struct image_chunk *chunk;
    bool is_spooled; /* the spool has the chunk */
    struct message_slot *slots;
    size_t count;
};

void image_cutter_init(struct image_cutter *cutter, struct node *node, void (*ready)(void *context),
                       void *context) {
    *cutter = (struct image_cutter){.node = node, .ready = ready, .context = context};
    list_init(&cutter->waiting);
    cutter->spooler = image_spooler_new(node, ready, context);
    list_init(&cutter->spooling);
}

/* ---- a round ---- */

/* Starts a cut of the next slots that the queue wants. The caller has the node's turn. */
static void round_begin(struct image_cutter *cutter, struct image_queue *queue) {
    size_t bytes = IMAGE_ROUND_BYTES / cutter->node->worker_count;
    list_remove(&queue->link);
    cutter->owner = queue;
    cutter->delay_us = 0;
    queue->timed_us = 0;
    queue->taken_us = clock_monotonic_us();
    queue->extra_bytes = 0;
    cutter->cutting = cutting_start(&(struct cutting_plan){
        .node = cutter->node,
        .slots = &queue->wanted,
        .bytes_max = bytes > PART_BYTES_MIN ? bytes : PART_BYTES_MIN,
        .has_access = cutter->node->store_options->maxmemory != 0,
        .spares_writers = true,
        .batch = queue->batch,
        .ready = cutter->ready,
        .context = cutter->context,
    });
}

/* Appends the chunk to the queue, in memory or in its spool. */
static void add_chunk(struct image_queue *queue, struct image_chunk *chunk, bool is_spooled) {
    struct item *item = memory_alloc_zeroed(sizeof(*item));
    item->is_spooled = is_spooled;
    if (is_spooled) {
        image_spool_put(queue->spool, chunk);
        queue->spooled_count++;
    } else {
        item->chunk = chunk;
        queue->bytes += image_chunk_bytes(chunk);
    }
    list_push_back(&queue->items, &item->link);
}

static void add_slots(struct image_queue *queue, const struct message_slot *slots, size_t count) {
    struct item *item = memory_alloc_zeroed(sizeof(*item));
    item->slots = memory_alloc(count * sizeof(slots[0]));
    item->count = count;
    memcpy(item->slots, slots, count * sizeof(slots[0]));
    list_push_back(&queue->items, &item->link);
}

/* All chunks of the round are in the queue: its slots are whole. */
static void tell_slots(struct image_queue *queue, const struct cutting *cutting) {
    struct message_slot slots[MESSAGE_SLOTS_MAX];
    size_t count = 0;
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        const struct cutting_slot *done = &cutting->slots[slot];
        if (!done->is_done) {
            continue;
        }
        slot_set_remove(&queue->wanted, (uint16_t)slot);
        slots[count++] = (struct message_slot){
            .slot = (uint16_t)slot, .position = done->position, .keys = done->keys};
        if (count == MESSAGE_SLOTS_MAX) {
            add_slots(queue, slots, count);
            count = 0;
        }
    }
    if (count > 0) {
        add_slots(queue, slots, count);
    }
}

static void want_round(struct image_queue *queue) {
    if (!slot_set_is_empty(&queue->wanted)) {
        list_push_back(&queue->cutter->waiting, &queue->link);
    }
}

static void round_end(struct image_cutter *cutter) {
    struct image_queue *queue = cutter->owner;
    if (queue != NULL) {
        tell_slots(queue, cutter->cutting);
        want_round(queue);
    }
    cutting_free(cutter->cutting);
    cutter->cutting = NULL;
    cutter->owner = NULL;
    cutting_turn_give(&cutter->node->cutting_turn);
}

static bool is_full(const struct image_queue *queue) {
    return queue->bytes >= IMAGE_QUEUE_BYTES_MAX + queue->extra_bytes;
}

static bool can_spool(const struct image_queue *queue) {
    return queue->spool != NULL && image_spool_write_error(queue->spool) == 0;
}

/* Returns why the queue cannot spool, or 0 if it can or has not tried. */
static int spool_error(const struct image_queue *queue) {
    return queue->spool == NULL ? queue->lost_error : image_spool_write_error(queue->spool);
}

/* Takes what the workers have cut, as far as the queue or its spool has space. */
static void round_step(struct image_cutter *cutter) {
    struct image_queue *queue = cutter->owner;
    bool is_done = false;
    while (!is_done) {
        const bool overflows = queue != NULL && is_full(queue);
        const bool spools = overflows && can_spool(queue);
        /* The rest of a finished cut is in memory anyway, and must not keep the turn. */
        if (spools ? !image_spool_accepts(queue->spool)
                   : overflows && !cutting_is_finished(cutter->cutting)) {
            break;
        }
        struct image_chunk *chunk = cutting_try_take(cutter->cutting, &is_done);
        if (chunk == NULL) {
            break;
        }
        cutting_stored(cutter->cutting, image_chunk_bytes(chunk));
        if (queue != NULL) {
            add_chunk(queue, chunk, spools);
        } else {
            cutting_chunk_free(cutter->node, chunk);
        }
    }
    if (is_done) {
        round_end(cutter);
    }
}

/* ---- slow receivers ---- */

static void spool_end(struct image_queue *queue) {
    if (queue->spool != NULL) {
        image_spool_release(queue->spool);
        list_remove(&queue->spool_link);
    }
    queue->spool = NULL;
    queue->spooled_count = 0;
}

/* Ends the queue because of its spool. That releases whatever waits for its round. */
static void fail(struct image_queue *queue, int error) {
    queue->cutter->retry_until_us = clock_monotonic_us() + (int64_t)IMAGE_RETRY_MS * US_PER_MS;
    queue->cutter->lost_error =
        queue->spool == NULL ? queue->lost_error : image_spool_fatal_error(queue->spool);
    image_queue_end(queue);
    (void)snprintf(queue->error, sizeof(queue->error),
                   "cannot buffer a large slot in the data directory for a slow receiver: %s",
                   image_spool_error_text(error));
    queue->cutter->ready(queue->cutter->context);
}

/* Adds the time since the last step to the round's delay, if a write waits for the receiver. */
static void count_delay(struct image_cutter *cutter) {
    for (uint32_t i = 0; cutter->held_up_us != 0 && i < cutter->node->worker_count; i++) {
        if (atomic_load(&cutter->node->workers[i]->cutting.awaits_chunk)) {
            cutter->delay_us += clock_monotonic_us() - cutter->held_up_us;
            return;
        }
    }
}

/* Lets the queue hold more chunks in memory. Returns false if the node cannot spare that. */
static bool try_enlarge(struct image_queue *queue) {
    const size_t bytes = queue->extra_bytes + IMAGE_QUEUE_BYTES_MAX;
    const bool fits = queue->cutter->node->store_options->maxmemory == 0
                          ? headroom_fits(HEADROOM_FACTOR * bytes)
                          : bytes <= paging_free_bytes();
    if (fits) {
        queue->extra_bytes = bytes;
    }
    return fits;
}

/* Whether the transfer continues although it delays others. A shutdown pauses writes without a time
 * limit before it saves. */
static bool must_continue(const struct image_queue *queue, int64_t now_us) {
    struct node *node = queue->cutter->node;
    const bool is_hung = now_us - queue->taken_us > (int64_t)IMAGE_HUNG_MS * US_PER_MS;
    const bool may_delay_shutdown = atomic_load(&node_state(node)->pause_until_ms) == INT64_MAX &&
                                    cutting_turn_is_awaited(&node->cutting_turn);
    return replication_lacks_replicas(node->server) ||
           (queue->is_retry && !is_hung && !may_delay_shutdown);
}

/* Starts a spool, or enlarges or fails the queue, if the receiver holds up the current round. */
static void relieve_round(struct image_cutter *cutter) {
    struct image_queue *queue = cutter->owner;
    if (queue == NULL || !is_full(queue)) {
        return;
    }
    const int64_t now_us = clock_monotonic_us();
    if (queue->timed_us == 0 || queue->timed_bytes >= IMAGE_QUEUE_BYTES_MAX) {
        queue->timed_us = now_us;
        queue->timed_bytes = 0;
    }
    if (!cutting_is_congested(cutter->cutting)) {
        return;
    }
    const bool is_slow = now_us - queue->timed_us > (int64_t)IMAGE_SLOW_MS * US_PER_MS;
    const bool is_awaited = atomic_load(&cutter->cutting->writes_held) > 0 ||
                            cutting_turn_is_awaited(&cutter->node->cutting_turn);
    const int error = spool_error(queue);
    if (queue->spool == NULL && error == 0 && (is_slow || is_awaited)) {
        queue->spool = image_spool_new(cutter->spooler);
        list_push_back(&cutter->spooling, &queue->spool_link);
        round_step(cutter);
    } else if (is_awaited && error != 0 && queue->is_retry && try_enlarge(queue)) {
        round_step(cutter);
    } else if (is_awaited && (is_slow || cutter->delay_us > (int64_t)IMAGE_DELAY_MS * US_PER_MS)) {
        if (error != 0 && !must_continue(queue, now_us)) {
            fail(queue, error);
        }
    }
}

/* Releases the spools that have delivered their round, or cannot deliver it. */
static void check_spools(struct image_cutter *cutter) {
    for (struct list *link = cutter->spooling.next; link != &cutter->spooling;) {
        struct image_queue *queue = LIST_ENTRY(link, struct image_queue, spool_link);
        const int error = image_spool_fatal_error(queue->spool);
        link = link->next;
        if (queue->spooled_count == 0 && (cutter->owner != queue || error != 0)) {
            spool_end(queue);
        } else if (error != 0) {
            fail(queue, error);
        }
    }
}

/* ---- the cutter ---- */

/* The first in turn that has room for a round. */
static struct image_queue *next_queue(const struct image_cutter *cutter) {
    LIST_FOR_EACH(link, &cutter->waiting) {
        struct image_queue *queue = LIST_ENTRY(link, struct image_queue, link);
        if (queue->bytes < IMAGE_QUEUE_BYTES_MAX / 2 && queue->spool == NULL) {
            return queue;
        }
    }
    return NULL;
}

void image_cutter_step(struct image_cutter *cutter) {
    if (cutter->cutting != NULL) {
        count_delay(cutter);
        round_step(cutter);
        relieve_round(cutter);
        const bool is_held_up = cutter->owner != NULL && image_queue_holds_up(cutter->owner);
        cutter->held_up_us = is_held_up ? clock_monotonic_us() : 0;
    }
    check_spools(cutter);
    image_spooler_step(cutter->spooler);
    struct image_queue *queue = cutter->cutting != NULL ? NULL : next_queue(cutter);
    if (queue != NULL && cutting_turn_try(&cutter->node->cutting_turn)) {
        round_begin(cutter, queue);
    }
}

bool image_cutter_is_busy(const struct image_cutter *cutter) {
    return cutter->cutting != NULL || !image_spooler_is_idle(cutter->spooler);
}

void image_cutter_stop(struct image_cutter *cutter) {
    const struct timespec moment = {.tv_nsec = 1000000};
    while (cutter->cutting != NULL) {
        ASSERT(cutter->owner == NULL);
        round_step(cutter);
        nanosleep(&moment, NULL);
    }
    image_spooler_free(cutter->spooler);
}

/* ---- a queue ---- */

void image_queue_init(struct image_queue *queue, struct image_cutter *cutter) {
    memset(queue, 0, sizeof(*queue));
    queue->cutter = cutter;
    list_init(&queue->link);
    list_init(&queue->spool_link);
    list_init(&queue->items);
}

void image_queue_begin(struct image_queue *queue, const struct slot_set *slots) {
    ASSERT(!queue->is_on);
    queue->is_on = true;
    queue->is_retry = clock_monotonic_us() < queue->cutter->retry_until_us;
    queue->lost_error = queue->is_retry ? queue->cutter->lost_error : 0;
    queue->wanted = *slots;
    want_round(queue);
}

static void item_free(struct image_queue *queue, struct item *item) {
    if (item->chunk != NULL) {
        queue->bytes -= image_chunk_bytes(item->chunk);
        cutting_chunk_free(queue->cutter->node, item->chunk);
    }
    memory_free(item->slots);
    memory_free(item);
}

enum feed_image image_queue_next(struct image_queue *queue, struct buffer *chunk,
                                 struct message_slot *slots, size_t *count) {
    if (queue->error[0] != '\0') {
        return FEED_IMAGE_FAILED;
    }
    if (list_is_empty(&queue->items)) {
        return slot_set_is_empty(&queue->wanted) ? FEED_IMAGE_END : FEED_IMAGE_NOT_YET;
    }
    struct item *item = LIST_ENTRY(queue->items.next, struct item, link);
    const size_t length = chunk->length;
    enum feed_image kind = FEED_IMAGE_CHUNK;
    if (item->is_spooled) {
        if (!image_spool_take(queue->spool, chunk)) {
            return FEED_IMAGE_NOT_YET;
        }
        queue->spooled_count--;
    } else if (item->chunk != NULL) {
        image_chunk_join(item->chunk, chunk);
    } else {
        kind = FEED_IMAGE_SLOTS;
        memcpy(slots, item->slots, item->count * sizeof(slots[0]));
        *count = item->count;
    }
    queue->taken_us = clock_monotonic_us();
    queue->timed_bytes += chunk->length - length;
    list_remove(&item->link);
    item_free(queue, item);
    return kind;
}

void image_queue_end(struct image_queue *queue) {
    struct image_cutter *cutter = queue->cutter;
    list_remove(&queue->link);
    if (cutter->owner == queue) {
        cutter->owner = NULL;
        cutting_give_up(cutter->cutting);
    }
    for (struct list *link; (link = list_pop_front(&queue->items)) != NULL;) {
        item_free(queue, LIST_ENTRY(link, struct item, link));
    }
    spool_end(queue);
    queue->is_on = false;
}

bool image_queue_holds_up(const struct image_queue *queue) {
    return queue->cutter->owner == queue && is_full(queue) && spool_error(queue) != 0;
}
