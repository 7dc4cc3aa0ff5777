/* Trackers: the connections that take part in client tracking, as all workers see them. A
 * connection gets its tracker when it first switches tracking on, or is named by REDIRECT. It keeps
 * the tracker until it closes.
 *
 * Invariants
 *  1. The table of trackers and their options change only under a stop of all workers. So any
 *     worker reads them without a lock.
 *  2. Between stops, a tracker can only be switched off, get another user, or lose its
 *     connection. These fields are atomic.
 *  3. A tracker whose connection has closed stays in the table until the next CLIENT TRACKING.
 *
 * node_state.trackers is NULL until the first client tracks.
 */
#ifndef TARN_WORKER_TRACKERS_H
#define TARN_WORKER_TRACKERS_H

#include "base/units.h"
#include "node/worker/state/worker.h"

enum tracker_mode {
    TRACKER_BCAST = 1 << 0,
    TRACKER_OPTIN = 1 << 1,
    TRACKER_OPTOUT = 1 << 2,
    TRACKER_NOLOOP = 1 << 3,
};

struct tracker {
    uint64_t id; /* the connection's */
    struct worker *home;
    struct connection *_Atomic connection; /* NULL: it has closed. Only home follows the pointer */
    const struct user *_Atomic user;       /* the connection's, valid while is_on */
    bool sees_one_server;                  /* as the connection does */
    bool is_tunnel;                        /* so INFO does not count it as a client */
    bool is_target;                        /* a client has named it in REDIRECT */
    atomic_bool is_on;
    atomic_bool is_broken; /* an invalidation has found that its REDIRECT target has closed */
    unsigned modes;        /* enum tracker_mode */
    uint64_t author_id;    /* whom NOLOOP spares: `id`, or the client of a tunnel to this node */
    uint64_t redirect_id;  /* 0: none */
    int64_t flush_id; /* the last flush that needs no further push; used by home or under a stop */
    struct span *prefixes; /* sorted; one allocation with their bytes */
    size_t prefixes_count;
    size_t prefixes_bytes;      /* of that allocation */
    struct list broadcast_link; /* with BCAST: at the home of its receiver */
    struct list closed_link;
};

/* One worker's part. Other threads touch only the atomic fields. */
struct tracking_home {
    struct tracked_wait *wait; /* of the blocked command that the worker is running, or NULL */
    alignas(CACHE_LINE_BYTES) struct list closed; /* trackers to be freed, by closed_link */
    struct list broadcasters;    /* trackers with BCAST whose receivers are at home here */
    struct buffer changes;       /* keys that they are still to be told of: broadcast.c */
    atomic_bool has_changed_all; /* they are to drop everything */
    atomic_size_t table_bytes;   /* of the tracked keys in the worker's store, as last published */
};

struct trackers {
    struct heap heap;
    struct table table; /* of struct tracker, by id */
    uint64_t secret;
    atomic_size_t open_count;                /* trackers that have their connection */
    atomic_uint_least64_t broadcast_workers; /* bits of the workers that have broadcasters */
    /* freshness.h */
    atomic_bool may_be_cached; /* the node has answered reads since it invalidated all caches */
    atomic_bool is_visiting;   /* `visit` waits for its stop */
    struct visit visit;
    struct tracking_home homes[KEYSPACE_STORES_MAX];
};

static inline struct tracking_home *tracking_home_of(const struct worker *worker) {
    return &node_state(worker->node)->trackers->homes[worker->index];
}

/* NULL: no such connection has a tracker. It may have closed. */
struct tracker *trackers_find(const struct trackers *trackers, uint64_t id);
/* Calls `visit` with each struct tracker. */
void trackers_each(const struct trackers *trackers, void (*visit)(void *tracker, void *context),
                   void *context);

/* Notes that the node answers reads, so that clients may cache them. Any worker. */
static inline void freshness_note_reads(const struct node *node) {
    struct trackers *trackers = node_state(node)->trackers;
    if (trackers != NULL && !atomic_load(&trackers->may_be_cached)) {
        atomic_store(&trackers->may_be_cached, true);
    }
}

static inline bool tracker_is_on(const struct tracker *tracker) {
    return atomic_load_explicit(&tracker->is_on, memory_order_relaxed);
}

/* The connection's tracker if it has tracking switched on, else NULL. */
static inline const struct tracker *tracker_if_on(const struct connection *connection) {
    const struct tracker *tracker = connection->tracker;
    return tracker != NULL && tracker_is_on(tracker) ? tracker : NULL;
}

/* The connection tracks, and has one of these modes. */
static inline bool tracker_has_mode(const struct connection *connection, unsigned modes) {
    const struct tracker *tracker = tracker_if_on(connection);
    return tracker != NULL && (tracker->modes & modes) != 0;
}

/* The connection tracks, and has lost its REDIRECT target. */
static inline bool tracker_is_broken(const struct connection *connection) {
    return tracker_if_on(connection) != NULL && atomic_load(&connection->tracker->is_broken);
}

/* What CLIENT GETREDIR answers: an id, 0 without REDIRECT, -1 without tracking. */
static inline int64_t tracker_redirect_id(const struct connection *connection) {
    const struct tracker *tracker = tracker_if_on(connection);
    return tracker == NULL ? -1 : (int64_t)tracker->redirect_id;
}

/* The tracker whose connection gets this one's invalidations. NULL: its REDIRECT target has
 * closed. */
const struct tracker *tracker_receiver(const struct tracker *tracker);

/* The connection has another user. */
static inline void tracker_follow_user(const struct connection *connection) {
    if (connection->tracker != NULL) {
        atomic_store(&connection->tracker->user, connection->user);
    }
}

/* Ends the connection's tracking: CLIENT TRACKING OFF and RESET. At home, or under a stop. */
void tracker_switch_off(struct connection *connection);
/* The connection closes. At home. */
void tracker_close(struct connection *connection);

/* ---- under a stop of all workers ---- */

/* The connection's tracker, which is made if it has none. */
struct tracker *tracker_of(struct connection *connection);
/* Replaces its prefixes by a copy of these, which may point into the old ones. False: there is no
 * memory, and nothing has changed. */
bool tracker_set_prefixes(struct tracker *tracker, const struct span *prefixes, size_t count);
/* Sorts prefixes as a tracker keeps them. */
void tracker_sort_prefixes(struct span *prefixes, size_t count);
/* Frees the trackers of connections that have closed. */
void trackers_sweep(struct node *node);
/* All connections have closed. */
void trackers_free(struct node *node);

/* What INFO tells. */
struct tracking_figures {
    uint64_t clients;
    uint64_t keys;
    uint64_t items;    /* pairs of a key and a reader */
    uint64_t prefixes; /* different ones */
};
struct tracking_figures trackers_figures(const struct node *node);

#endif
