#include "node/worker/slots/long_copy.h"

#include "base/memory.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/connection/transit.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/removal.h"

#include <string.h>

/* One step of a clone can allocate a slab of every size class. transit_add() multiplies this. */
#define RUN_TRANSIT_BYTES (HEAP_SLACK_BYTES_MAX / TRANSIT_COPIES_MAX)

enum { SOURCE, TARGET, KEYS };

static_assert(LONG_COPY_STARTS_MAX <= 3, "request.copies has two bits");

struct long_copy {
    struct copying copying;
    struct node *node;
    int64_t ran_us;
    struct key_hold holds[KEYS];
    /* long_copy_drop() sends one post to the store of each key. The post that runs last frees this
     * struct. */
    struct post posts[KEYS];
    atomic_uint posts_left;
    char names[]; /* the bytes of the source key, and then of the target key */
};

/* ---- lifecycle ---- */

/* Allocates the state for further runs, and moves `copying` into it. The keys are not held yet. */
static struct long_copy *copy_new(struct node *node, const struct copying *copying) {
    const struct span *keys = copying->keys;
    struct long_copy *copy =
        memory_alloc(sizeof(*copy) + keys[SOURCE].length + keys[TARGET].length);
    copy->copying = *copying;
    copy->node = node;
    copy->ran_us = 0;
    char *name = copy->names;
    for (int i = 0; i < KEYS; name += keys[i++].length) {
        memcpy(name, keys[i].bytes, keys[i].length);
        copy->holds[i] = (struct key_hold){
            .key = span_of(name, keys[i].length), .owner = copy, .is_narrow = true};
        list_init(&copy->holds[i].link);
    }
    atomic_fetch_add(&node->counters.long_copies, 1);
    return copy;
}

/* Ends the holds, and wakes the requests that wait for them. */
static void release_keys(struct long_copy *copy) {
    for (int i = 0; i < KEYS; i++) {
        key_holds_remove(copy->node, &copy->holds[i]);
    }
    key_holds_wake(copy->node);
    atomic_fetch_sub(&copy->node->counters.long_copies, 1);
}

/* ---- runs ---- */

/* Whether another worker may compare the memory with maxmemory during a run. Options change only
 * between runs. */
static bool is_measured(const struct node *node) {
    return node->worker_count > 1 && node->store_options->maxmemory != 0;
}

/* Declares the slabs that the run may allocate as transit memory. They are not published as part of
 * a heap until the run ends, so a measurement would count them toward maxmemory. */
static void begin_run(struct node *node) {
    if (is_measured(node)) {
        transit_add(node, RUN_TRANSIT_BYTES);
    }
}

/* Publishes the size of the slabs, and then withdraws the declaration of begin_run(). */
static void end_run(struct worker *worker) {
    if (!is_measured(worker->node)) {
        return;
    }
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        worker_publish_held_heap(worker->node->workers[locks_first(left)]);
    }
    transit_remove(worker->node, RUN_TRANSIT_BYTES);
}

struct copying *long_copy_resume(struct worker *worker, struct request_list *list,
                                 struct copying *first) {
    struct node *node = worker->node;
    begin_run(node);
    /* A replica applies its primary's writes regardless of key holds, so it copies in a single
     * run. */
    const bool may_pause = !node_is_led(node) && node->key_holds != NULL;
    if (list->copy != NULL && may_pause) {
        list->copy->copying.is_unfinished = false;
        return &list->copy->copying;
    }
    long_copy_drop(long_copy_take(list));
    copying_init(first);
    if (may_pause) {
        first->starts_left = LONG_COPY_STARTS_MAX - (unsigned)list->items[list->next].copies;
    }
    if (atomic_load_explicit(&node->counters.long_copies, memory_order_relaxed) <
        LONG_COPY_EXEMPT_MAX) {
        first->payload.memory_bytes = &node->counters.copy_payload_bytes;
        first->clone_bytes = &node->counters.copy_clone_bytes;
    }
    return first;
}

void long_copy_pause(struct worker *worker, struct request_list *list, struct copying *copying,
                     int64_t duration_us) {
    struct request *request = &list->items[list->next];
    request->copies = (LONG_COPY_STARTS_MAX - copying->starts_left) & 3;
    request->tries = 0; /* The request has made progress, so it needs no stop. */
    if (list->copy == NULL) {
        list->copy = copy_new(worker->node, copying);
        const bool has_keys = key_holds_add(worker->node, &list->copy->holds[SOURCE]) &&
                              key_holds_add(worker->node, &list->copy->holds[TARGET]);
        refusal_refresh(worker);
        if (!has_keys) { /* Admission will make the request wait for the other holder. */
            long_copy_end(worker, list, &list->copy->copying);
            return;
        }
    }
    list->copy->ran_us += duration_us;
    end_run(worker);
}

/* Ends the clone, which then counts toward maxmemory. Other workers must first see that it, or the
 * value that it has replaced, is garbage. Otherwise they would evict keys to make room for it. */
static void end_clone(struct worker *worker, struct copying *copying) {
    copying_free_clone(copying);
    if (copying->clone.size_bytes != 0) {
        removal_note_usable_keys(worker);
    }
    copying_end_clone(copying);
}

int64_t long_copy_end(struct worker *worker, struct request_list *list, struct copying *copying) {
    struct long_copy *copy = long_copy_take(list);
    /* A copy that took one run frees as many deleted elements as it has cloned. They are usually
     * those of the replaced value, so the next command of a pipeline reuses their memory while it
     * is in the CPU cache. */
    if (copy == NULL && copying->may_pause && copying->clone.is_complete) {
        store_bury_step(copying->clone.store, copying->clone.elements);
    }
    /* Publish the batch first, so that the payload in it stays exempt from maxmemory. */
    worker_publish_batch(worker);
    copying_end_source(copying);
    end_clone(worker, copying);
    end_run(worker);
    if (copy == NULL) {
        return 0;
    }
    const int64_t ran_us = copy->ran_us;
    release_keys(copy);
    memory_free(copy);
    return ran_us;
}

/* ---- a request that ends without its last run ---- */

/* Frees the state if the other post has already run. */
static void end_post(struct long_copy *copy) {
    if (atomic_fetch_sub(&copy->posts_left, 1) == 1) {
        memory_free(copy);
    }
}

/* Releases the part of the state that belongs to the source's store. */
static void drop_source(struct worker *worker, struct post *post) {
    struct long_copy *copy = LIST_ENTRY(post, struct long_copy, posts[SOURCE]);
    (void)worker;
    copying_end_source(&copy->copying);
    end_post(copy);
}

/* Releases the clone, which belongs to the target's store. */
static void drop_clone(struct worker *worker, struct post *post) {
    struct long_copy *copy = LIST_ENTRY(post, struct long_copy, posts[TARGET]);
    end_clone(worker, &copy->copying);
    end_post(copy);
}

void long_copy_drop(struct long_copy *copy) {
    if (LIKELY(copy == NULL)) {
        return;
    }
    const struct node *node = copy->node;
    release_keys(copy);
    atomic_init(&copy->posts_left, KEYS);
    copy->posts[SOURCE].run = drop_source;
    copy->posts[TARGET].run = drop_clone;
    for (int i = 0; i < KEYS; i++) {
        const uint16_t slot = slot_of_key(copy->holds[i].key);
        worker_post_to_store(node->workers[node->keyspace->owners[slot]], &copy->posts[i]);
    }
}
