#include "node/worker/state/trackers.h"

#include "base/units.h"

#include <stdlib.h>
#include <string.h>

/* ---- the table ---- */

static uint64_t hash_of_id(const struct trackers *trackers, uint64_t id) {
    return hash_bytes(span_of(&id, sizeof(id)), trackers->secret);
}

static uint64_t hash_of_tracker(const void *element, const void *context) {
    return hash_of_id(context, ((const struct tracker *)element)->id);
}

static bool has_id(const void *element, const void *sought) {
    return ((const struct tracker *)element)->id == *(const uint64_t *)sought;
}

static struct table_cell *cell_of(const struct trackers *trackers, uint64_t id) {
    return table_find(&trackers->table, hash_of_id(trackers, id), has_id, &id);
}

static void take_steps(struct trackers *trackers) {
    const struct table_elements elements = {.hash = hash_of_tracker, .context = trackers};
    while (table_wants_step(&trackers->table)) {
        table_step(&trackers->table, &trackers->heap, &elements);
    }
}

struct tracker *trackers_find(const struct trackers *trackers, uint64_t id) {
    const struct table_cell *cell = cell_of(trackers, id);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

void trackers_each(const struct trackers *trackers, void (*visit)(void *tracker, void *context),
                   void *context) {
    for (uint32_t i = 0; i < trackers->table.bucket_count; i++) {
        table_visit_bucket(&trackers->table, i, visit, context);
    }
}

static struct trackers *trackers_new(void) {
    struct trackers *trackers = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*trackers));
    memset(trackers, 0, sizeof(*trackers));
    heap_init(&trackers->heap);
    trackers->secret = random_seed_draw();
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        list_init(&trackers->homes[i].closed);
        list_init(&trackers->homes[i].broadcasters);
    }
    return trackers;
}

void trackers_sweep(struct node *node) {
    ASSERT(node_is_stopped(node));
    struct trackers *trackers = node_state(node)->trackers;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        for (struct list *link; (link = list_pop_front(&trackers->homes[i].closed)) != NULL;) {
            struct tracker *tracker = LIST_ENTRY(link, struct tracker, closed_link);
            table_remove(&trackers->table, &trackers->heap, hash_of_id(trackers, tracker->id),
                         cell_of(trackers, tracker->id));
            take_steps(trackers);
            list_remove(&tracker->broadcast_link);
            memory_free(tracker->prefixes);
            memory_free(tracker);
        }
    }
}

void trackers_free(struct node *node) {
    struct trackers *trackers = node_state(node)->trackers;
    if (trackers == NULL) {
        return;
    }
    trackers_sweep(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        buffer_free(&trackers->homes[i].changes);
    }
    heap_free_all(&trackers->heap);
    memory_free(trackers);
    node_state_writable(node)->trackers = NULL;
}

/* ---- one tracker ---- */

struct tracker *tracker_of(struct connection *connection) {
    ASSERT(node_is_stopped(connection->home->node));
    if (connection->tracker != NULL) {
        return connection->tracker;
    }
    struct node *node = connection->home->node;
    if (node_state(node)->trackers == NULL) {
        node_state_writable(node)->trackers = trackers_new();
    }
    struct trackers *trackers = node_state(node)->trackers;
    struct tracker *tracker = memory_alloc_zeroed(sizeof(*tracker));
    tracker->id = connection->id;
    tracker->home = connection->home;
    tracker->is_tunnel = connection->face == FACE_TUNNEL;
    tracker->sees_one_server = connection_sees_one_server(connection);
    atomic_init(&tracker->connection, connection);
    atomic_init(&tracker->user, connection->user);
    list_init(&tracker->broadcast_link);
    table_insert(&trackers->table, &trackers->heap, hash_of_id(trackers, tracker->id), tracker);
    take_steps(trackers);
    atomic_fetch_add(&trackers->open_count, 1);
    connection->tracker = tracker;
    return tracker;
}

const struct tracker *tracker_receiver(const struct tracker *tracker) {
    if (tracker->redirect_id == 0) {
        return tracker;
    }
    const struct tracker *target =
        trackers_find(node_state(tracker->home->node)->trackers, tracker->redirect_id);
    return target != NULL && atomic_load(&target->connection) != NULL ? target : NULL;
}

static int compare_spans(const void *a, const void *b) {
    return span_compare(*(const struct span *)a, *(const struct span *)b);
}

void tracker_sort_prefixes(struct span *prefixes, size_t count) {
    if (count > 1) {
        qsort(prefixes, count, sizeof(*prefixes), compare_spans);
    }
}

bool tracker_set_prefixes(struct tracker *tracker, const struct span *prefixes, size_t count) {
    ASSERT(node_is_stopped(tracker->home->node));
    size_t bytes = count * sizeof(*prefixes);
    for (size_t i = 0; i < count; i++) {
        bytes += prefixes[i].length;
    }
    struct span *copies = count == 0 ? NULL : memory_try_alloc(bytes);
    if (count != 0 && copies == NULL) {
        return false;
    }
    for (size_t i = 0, at = count * sizeof(*prefixes); i < count; at += prefixes[i++].length) {
        char *text = (char *)copies + at;
        memcpy(text, prefixes[i].bytes, prefixes[i].length);
        copies[i] = span_of(text, prefixes[i].length);
    }
    tracker_sort_prefixes(copies, count);
    memory_free(tracker->prefixes);
    tracker->prefixes = copies;
    tracker->prefixes_count = count;
    tracker->prefixes_bytes = bytes;
    return true;
}

void tracker_switch_off(struct connection *connection) {
    connection->flags &= ~(unsigned)CONNECTION_CACHING;
    if (connection->tracker != NULL) {
        atomic_store(&connection->tracker->is_on, false);
    }
}

void tracker_close(struct connection *connection) {
    struct tracker *tracker = connection->tracker;
    if (tracker != NULL) {
        tracker_switch_off(connection);
        atomic_store(&tracker->connection, NULL);
        list_push_back(&tracking_home_of(tracker->home)->closed, &tracker->closed_link);
        atomic_fetch_sub(&node_state(tracker->home->node)->trackers->open_count, 1);
    }
}

/* ---- figures ---- */

struct census {
    uint64_t clients;
    struct buffer prefixes; /* of struct span */
};

static void count_tracker(void *element, void *context) {
    const struct tracker *tracker = element;
    struct census *census = context;
    if (tracker_is_on(tracker) && !tracker->is_tunnel) {
        census->clients++;
        buffer_append(&census->prefixes, tracker->prefixes,
                      tracker->prefixes_count * sizeof(struct span));
    }
}

struct tracking_figures trackers_figures(const struct node *node) {
    struct census census = {.prefixes = BUFFER_EMPTY};
    if (node_state(node)->trackers != NULL) {
        trackers_each(node_state(node)->trackers, count_tracker, &census);
    }
    struct tracking_figures figures = {.clients = census.clients};
    struct span *prefixes = (void *)census.prefixes.bytes;
    const size_t count = census.prefixes.length / sizeof(*prefixes);
    tracker_sort_prefixes(prefixes, count);
    for (size_t i = 0; i < count; i++) {
        figures.prefixes += i == 0 || !span_equal(prefixes[i - 1], prefixes[i]);
    }
    buffer_free(&census.prefixes);
    for (uint32_t i = 0; i < node->keyspace->store_count; i++) {
        figures.keys += tracked_keys_count(&node->keyspace->stores[i]->tracked);
        figures.items += node->keyspace->stores[i]->tracked.readers_count;
    }
    return figures;
}
