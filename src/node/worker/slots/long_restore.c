#include "node/worker/slots/long_restore.h"

#include "base/memory.h"
#include "core/store/slot_memory.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/request/key_holds.h"

#include <string.h>

struct long_restore {
    struct restoring restoring;
    struct post post;
    struct worker *owner; /* of the key's store */
    uint16_t slot;
    struct key_hold hold; /* linked from the end of the first run on */
    char key[];
};

static struct long_restore *restore_new(const struct worker *worker, struct span key) {
    const struct node *node = worker->node;
    struct long_restore *restore = memory_alloc(sizeof(*restore) + key.length);
    restoring_init(&restore->restoring, worker->now_ms);
    restore->slot = slot_of_key(key);
    restore->owner = node->workers[node->keyspace->owners[restore->slot]];
    memcpy(restore->key, key.bytes, key.length);
    restore->hold = (struct key_hold){.key = span_of(restore->key, key.length)};
    list_init(&restore->hold.link);
    return restore;
}

struct restoring *long_restore_resume(const struct worker *worker, struct connection *connection,
                                      const struct request *request) {
    struct request_list *list = connection->requests;
    if (list->restore == NULL) {
        list->restore = restore_new(worker, request_args(connection, request)[1]);
    }
    return &list->restore->restoring;
}

void long_restore_pause(struct worker *worker, struct long_restore *restore) {
    if (restore->hold.owner == NULL) {
        restore->hold.owner = restore;
        /* Nobody else holds the key, or the first run would have waited. */
        key_holds_add(worker->node, &restore->hold);
        refusal_refresh(worker);
    }
}

static void drop_run(struct worker *worker, struct post *post) {
    struct long_restore *restore = LIST_ENTRY(post, struct long_restore, post);
    struct store *store = worker_store(worker);
    store_charge(store, restore->slot);
    restoring_end(&restore->restoring, store);
    memory_free(restore);
}

void long_restore_drop(struct long_restore *restore) {
    if (restore->hold.owner != NULL) {
        key_holds_remove(restore->owner->node, &restore->hold);
        key_holds_wake(restore->owner->node);
    }
    restore->post.run = drop_run;
    worker_post_to_store(restore->owner, &restore->post);
}
