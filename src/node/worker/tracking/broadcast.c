#include "node/worker/tracking/broadcast.h"

#include "base/compare.h"
#include "core/access/permit.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/tracking/invalidation.h"

#include <stdlib.h>
#include <string.h>

/* A flush needs up to this multiple of the collected bytes, for sorting and for the messages. */
#define FLUSH_COPIES 4
/* Changed keys up to this total size are collected without a check of the memory. */
#define UNCHECKED_BYTES ((size_t)64 * 1024)

/* A changed key. In tracking_home.changes, the key's bytes follow it, and key.bytes is not set. */
struct change {
    struct span key;
    struct broadcast_origin origin;
};

/* The changes of one flush, sorted by key. A key is there once for each of its databases. */
struct batch {
    struct buffer memory; /* of `changes` */
    const struct change *changes;
    size_t count;
    struct span *message; /* room for `count` keys */
};

/* ---- collecting ---- */

void broadcast_enlist(struct tracker *tracker) {
    list_remove(&tracker->broadcast_link);
    if ((tracker->modes & TRACKER_BCAST) == 0) {
        return;
    }
    const struct worker *home = tracker_receiver(tracker)->home;
    const struct node *node = home->node;
    list_push_back(&tracking_home_of(home)->broadcasters, &tracker->broadcast_link);
    atomic_fetch_or(&node_state(node)->trackers->broadcast_workers, UINT64_C(1) << home->index);
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        node->keyspace->stores[i]->tracked.is_broadcast = true;
    }
}

/* If one request changes more keys than memory allows, the clients are told to drop everything. */
void broadcast_collect(const struct worker *worker, struct span key, struct span origin) {
    struct tracking_home *home = tracking_home_of(worker);
    struct buffer *changes = &home->changes;
    if (atomic_load(&home->has_changed_all)) {
        return;
    }
    struct change change = {.key.length = key.length};
    memcpy(&change.origin, origin.bytes, sizeof(change.origin));
    buffer_append(changes, &change, sizeof(change));
    buffer_append_span(changes, key);
    if (changes->length > UNCHECKED_BYTES &&
        changes->length >
            overflow_burst_bytes_max(worker->node) / FLUSH_COPIES / worker->node->worker_count) {
        buffer_free(changes);
        atomic_store(&home->has_changed_all, true);
    }
}

void broadcast_send(struct worker *worker, struct span key, struct broadcast_origin origin) {
    const uint64_t workers = atomic_load(&node_state(worker->node)->trackers->broadcast_workers);
    if ((workers >> worker->index & 1) != 0) {
        broadcast_collect(worker, key, span_of(&origin, sizeof(origin)));
    }
    notices_add(worker, workers, NOTICE_BROADCAST, key, span_of(&origin, sizeof(origin)));
}

void broadcast_send_all(const struct node *node, uint64_t workers) {
    workers &= atomic_load(&node_state(node)->trackers->broadcast_workers);
    for (; workers != 0; workers &= workers - 1) {
        const struct worker *worker = node->workers[__builtin_ctzll(workers)];
        if (!atomic_exchange(&tracking_home_of(worker)->has_changed_all, true)) {
            loop_wake(worker->loop);
        }
    }
}

/* ---- a batch ---- */

/* Orders changes by the key's name, then by its database. */
static int compare_changes(const void *a, const void *b) {
    const struct change *first = a;
    const struct change *second = b;
    const int order = span_compare(first->key, second->key);
    return order != 0 ? order : COMPARE(first->origin.database, second->origin.database);
}

/* The batch points into `collected`, which is not empty. A key that several clients have changed
 * has no author, so all of them hear of it. */
static struct batch batch_of(struct span collected) {
    struct batch batch = {.memory = BUFFER_EMPTY};
    for (size_t at = 0; at < collected.length;) {
        struct change change;
        memcpy(&change, collected.bytes + at, sizeof(change));
        change.key.bytes = collected.bytes + at + sizeof(change);
        at += sizeof(change) + change.key.length;
        buffer_append(&batch.memory, &change, sizeof(change));
    }
    struct change *changes = (void *)batch.memory.bytes;
    const size_t count = batch.memory.length / sizeof(*changes);
    qsort(changes, count, sizeof(*changes), compare_changes);
    for (size_t i = 0; i < count; i++) {
        if (batch.count == 0 || compare_changes(&changes[batch.count - 1], &changes[i]) != 0) {
            changes[batch.count++] = changes[i];
        } else if (changes[batch.count - 1].origin.author != changes[i].origin.author) {
            changes[batch.count - 1].origin.author = 0;
        }
    }
    batch.changes = changes;
    batch.message = memory_alloc(batch.count * sizeof(*batch.message));
    return batch;
}

/* The index of the first key that does not sort before the prefix. */
static size_t first_from(const struct batch *batch, struct span prefix) {
    size_t low = 0;
    size_t high = batch->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (span_compare(batch->changes[middle].key, prefix) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Pushes the batch's keys with this prefix to one client, each name once. The client's user must be
 * allowed to read the key in the database where it changed. If the client's REDIRECT target has
 * closed, another worker may have to tell the client so. */
static void push_prefix(struct worker *worker, const struct batch *batch,
                        const struct tracker *tracker, struct span prefix) {
    const struct user *user = atomic_load(&tracker->user);
    size_t count = 0;
    for (size_t i = first_from(batch, prefix);
         i < batch->count && span_starts_with(batch->changes[i].key, prefix); i++) {
        const struct change *change = &batch->changes[i];
        const bool is_named = count > 0 && span_equal(batch->message[count - 1], change->key);
        if (!is_named && change->origin.author != tracker->id &&
            permit_key_name(user, (uint32_t)change->origin.database, change->key, false)) {
            batch->message[count++] = change->key;
        }
    }
    if (count > 0 && invalidation_push(worker, tracker, batch->message, count) != worker) {
        invalidation_send(worker, batch->message[0], &tracker->id, 1);
    }
}

void broadcast_flush(struct worker *worker) {
    struct tracking_home *home = tracking_home_of(worker);
    const bool has_changed_all = atomic_exchange(&home->has_changed_all, false);
    struct batch batch = {.memory = BUFFER_EMPTY};
    if (home->changes.length > 0 && !has_changed_all) {
        batch = batch_of(buffer_span(&home->changes));
    }
    for (struct list *link = home->broadcasters.next; link != &home->broadcasters;) {
        struct tracker *tracker = LIST_ENTRY(link, struct tracker, broadcast_link);
        link = link->next;
        if (!tracker_is_on(tracker)) {
            list_remove(&tracker->broadcast_link);
        } else if (has_changed_all) {
            invalidation_push(worker, tracker, NULL, 0);
        } else {
            for (size_t i = 0; i < tracker->prefixes_count && batch.count > 0; i++) {
                push_prefix(worker, &batch, tracker, tracker->prefixes[i]);
            }
        }
    }
    if (list_is_empty(&home->broadcasters)) {
        atomic_fetch_and(&node_state(worker->node)->trackers->broadcast_workers,
                         ~(UINT64_C(1) << worker->index));
    }
    buffer_free(&batch.memory);
    memory_free(batch.message);
    buffer_free(&home->changes);
}
