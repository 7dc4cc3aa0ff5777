#include "node/worker/slots/long_copy.h"

#include "base/memory.h"
#include "core/commands/keyspace/copying.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/removal.h"

#include <string.h>

enum { SOURCE, TARGET, KEYS };

static_assert(LONG_COPY_STARTS_MAX <= 3, "request.copies has two bits");

struct long_copy {
    struct copying copying;
    struct node *node;
    struct key_hold holds[KEYS];
    /* drop() sends one post to the store of each key. The post that runs last frees this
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
    char *name = copy->names;
    for (int i = 0; i < KEYS; name += keys[i++].length) {
        memcpy(name, keys[i].bytes, keys[i].length);
        copy->holds[i] = (struct key_hold){.key = span_of(name, keys[i].length),
                                           .owner = copy,
                                           .is_narrow = true,
                                           .is_command = true};
        list_init(&copy->holds[i].link);
    }
    return copy;
}

/* Ends the holds, and wakes the requests that wait for them. */
static void release_keys(struct long_copy *copy) {
    for (int i = 0; i < KEYS; i++) {
        key_holds_remove(copy->node, &copy->holds[i]);
    }
    key_holds_wake(copy->node);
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

/* Ends the holds, and has the workers of both stores free the state. */
static void drop(void *state) {
    struct long_copy *copy = state;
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

/* ---- runs ---- */

/* Returns the state for the next run. For a first run, that is `first`, which it initializes. */
static struct copying *resume(const struct long_call *run, struct copying *first) {
    struct node *node = run->worker->node;
    struct long_copy *copy = run->command->state;
    /* A replica applies its primary's writes regardless of key holds, so it copies in a single
     * run. */
    const bool may_pause = !node_is_led(node) && node->key_holds != NULL;
    if (copy != NULL && may_pause) {
        copy->copying.is_unfinished = false;
        return &copy->copying;
    }
    if (copy != NULL) {
        drop(copy);
        run->command->state = NULL;
    }
    copying_init(first);
    if (may_pause) {
        first->starts_left =
            LONG_COPY_STARTS_MAX - (unsigned)connection_next_request(run->connection)->copies;
    }
    first->payload.memory_bytes = &node->counters.copy_payload_bytes;
    first->clone_bytes = &node->counters.copy_clone_bytes;
    return first;
}

/* Frees the state, while the worker still has the stores of both keys. */
static void end_copy(const struct long_call *run, struct copying *copying) {
    struct long_copy *copy = run->command->state;
    /* A copy that took one run frees as many deleted elements as it has cloned. They are usually
     * those of the replaced value, so the next command of a pipeline reuses their memory while it
     * is in the CPU cache. */
    if (copy == NULL && copying->may_pause && copying->clone.is_complete) {
        store_bury_step(copying->clone.store, copying->clone.elements);
    }
    /* Publish the batch first, so that the payload in it stays exempt from maxmemory. */
    worker_publish_batch(run->worker);
    copying_end_source(copying);
    end_clone(run->worker, copying);
    if (copy != NULL) {
        release_keys(copy);
        memory_free(copy);
    }
    run->command->state = NULL;
    run->command->size_bytes = 0;
}

/* Keeps the state after a run that has left work for the next tick. */
static void pause_copy(const struct long_call *run, struct copying *copying) {
    struct node *node = run->worker->node;
    connection_next_request(run->connection)->copies =
        (LONG_COPY_STARTS_MAX - copying->starts_left) & 3;
    run->command->size_bytes = copying->clone.size_bytes + copying->payload.counted_bytes +
                               copying->payload.pieces.capacity;
    if (run->command->state != NULL) {
        return;
    }
    struct long_copy *copy = copy_new(node, copying);
    run->command->state = copy;
    const bool has_keys =
        key_holds_add(node, &copy->holds[SOURCE]) && key_holds_add(node, &copy->holds[TARGET]);
    refusal_refresh(run->worker);
    if (!has_keys) { /* Admission will make the request wait for the other holder. */
        end_copy(run, &copy->copying);
    }
}

/* Only the first run counts as an access to the keys, and only the last one as a hit. */
static enum long_step run_copy(const struct long_call *run) {
    struct executor *executor = &run->worker->executor;
    const uint64_t hits = executor->environment.hits;
    struct call *call = run->call;
    struct copying first;
    call->no_touch |= run->command->state != NULL;
    call->copying = resume(run, &first);
    executor_run(executor, call);
    if (!call->copying->is_unfinished) {
        end_copy(run, call->copying);
        return LONG_DONE;
    }
    executor->environment.hits = hits;
    pause_copy(run, call->copying);
    return LONG_PAUSED;
}

const struct long_kind long_copy_kind = {.run = run_copy, .drop = drop, .turn = WORK_TURN_WRITE};
