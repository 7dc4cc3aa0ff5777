#include "node/worker/slots/long_restore.h"

#include "base/memory.h"
#include "core/commands/keyspace/restoring.h"
#include "core/store/slot_memory.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/removal.h"

#include <string.h>

struct long_restore {
    struct restoring restoring;
    struct post post;
    struct worker *owner; /* of the key's store */
    uint16_t slot;
    size_t decoded_bytes; /* in the store's heap, and in node_counters.copy_clone_bytes */
    struct key_hold hold; /* linked from the end of the first run on */
    char key[];
};

static struct long_restore *restore_new(const struct worker *worker, struct span key) {
    const struct node *node = worker->node;
    struct long_restore *restore = memory_alloc(sizeof(*restore) + key.length);
    restoring_init(&restore->restoring, worker->now_ms);
    restore->slot = slot_of_key(key);
    restore->owner = node->workers[node->keyspace->owners[restore->slot]];
    restore->decoded_bytes = 0;
    memcpy(restore->key, key.bytes, key.length);
    restore->hold = (struct key_hold){.key = span_of(restore->key, key.length), .is_command = true};
    list_init(&restore->hold.link);
    return restore;
}

/* Ends the hold, and wakes the requests that wait for it. */
static void release_key(struct long_restore *restore) {
    if (restore->hold.owner != nullptr) {
        key_holds_remove(restore->owner->node, &restore->hold);
        key_holds_wake(restore->owner->node);
    }
}

/* Frees the state, with the key's store. Other workers must see the garbage before the decoded
 * elements count toward maxmemory. Otherwise they would evict keys to make room for it. */
static void restore_free(struct worker *worker, struct long_restore *restore) {
    struct store *store = worker_store(restore->owner);
    store_charge(store, restore->slot);
    restoring_end(&restore->restoring, store);
    if (restore->decoded_bytes != 0) {
        removal_note_usable_keys(worker);
        atomic_fetch_sub(&worker->node->counters.copy_clone_bytes, restore->decoded_bytes);
    }
    memory_free(restore);
}

static enum long_step run_restore(const struct long_call *run) {
    struct worker *worker = run->worker;
    struct long_command *command = run->command;
    struct long_restore *restore =
        command->state != nullptr ? command->state : restore_new(worker, run->call->args[1]);
    const struct heap *heap = &worker_store(restore->owner)->heap;
    const size_t heap_bytes = heap->used_bytes;
    run->call->restoring = &restore->restoring;
    executor_run(&worker->executor, run->call);
    if (!restore->restoring.is_unfinished) {
        release_key(restore);
        restore_free(worker, restore);
        return LONG_DONE;
    }
    if (heap->used_bytes > heap_bytes) {
        restore->decoded_bytes += heap->used_bytes - heap_bytes;
        atomic_fetch_add(&worker->node->counters.copy_clone_bytes, heap->used_bytes - heap_bytes);
    }
    if (restore->hold.owner == nullptr) {
        restore->hold.owner = restore;
        /* Nobody else holds the key, or the first run would have waited. */
        key_holds_add(worker->node, &restore->hold);
        refusal_refresh(worker);
    }
    command->state = restore;
    command->size_bytes = restore->decoded_bytes + restore->restoring.translated.capacity;
    return LONG_PAUSED;
}

static void drop_run(struct worker *worker, struct post *post) {
    restore_free(worker, LIST_ENTRY(post, struct long_restore, post));
}

/* Ends the hold, and has the worker of the key's store free the state. */
static void drop(void *state) {
    struct long_restore *restore = state;
    release_key(restore);
    restore->post.run = drop_run;
    worker_post_to_store(restore->owner, &restore->post);
}

const struct long_kind long_restore_kind = {
    .run = run_restore, .drop = drop, .turn = WORK_TURN_WRITE};
