/* The world of forwarding_simulation.c: nodes that are fronts and owners, their links, and clients.
 *
 *   forwarding_cluster.c   maps, links, and all faults and moves
 *   forwarding_front.c     clients and their flights, after node/forwarding/forwarder.c
 *   forwarding_owner.c     outlets and data, after node/forwarding/outlet_requests.c
 *
 * The members of a shard share one copy of its data, as if write-quorum let no write be lost. Each
 * key is a list, which exists while it has elements.
 *
 *   request   *2 :number $padding       "go on"   :is_asking
 *   reply     *3 :number :run $padding  refusal   as in core/forwarding/flight.h
 */
#ifndef TARN_TESTS_SIMULATION_FORWARDING_WORLD_H
#define TARN_TESTS_SIMULATION_FORWARDING_WORLD_H

#include "base/random.h"
#include "core/cluster/map/map.h"
#include "core/forwarding/flight.h"
#include "core/forwarding/outbox.h"
#include "core/forwarding/reply_reader.h"

#define SHARDS 2
#define NODES (2 * SHARDS) /* node i is in shard i % SHARDS */
#define USED_SLOTS 3
#define KEYS (2 * USED_SLOTS + 1) /* key i is in slot i % USED_SLOTS */
#define EMPTY_KEY (KEYS - 1)      /* gets no element, so a pop of it waits for ever */
#define CLIENTS 8                 /* the first one only pops EMPTY_KEY */
#define PIPELINE_MAX 6
#define REQUESTS_IN_ALL_MAX 16384
#define MAPS_MAX 256
#define PADDING_BYTES_MAX (MUX_QUEUE_BYTES + 2 * MUX_FRAME_BYTES_MAX)
#define FORWARD_TIMEOUT_MS INT64_C(150)
#define POP_TIMEOUT_MS 20
#define FAULTS_MS INT64_C(1500) /* no fault or move begins later; pipelines do for as long again */

/* A safeguard of the modelled front or owner that a run leaves out, to see the checks fail. */
enum weakness {
    WEAKNESS_NONE,
    WEAKNESS_RUNS_BEHIND_REFUSAL,
    WEAKNESS_NEVER_SAYS_GO,
    WEAKNESS_REPEATS_LOST_WRITES,
    WEAKNESS_MIXES_SHARDS,
    WEAKNESS_IGNORES_LEASE,
    WEAKNESS_TRUSTS_FRONT,
    WEAKNESS_ALWAYS_ASKS,
    WEAKNESSES,
};

enum request_kind { REQUEST_LENGTH, REQUEST_PUSH, REQUEST_POP, REQUEST_KINDS };

/* A request's number is its place in world.requests. A push adds its number as the element. */
struct request {
    enum request_kind kind;
    uint32_t key;
    size_t padding_bytes; /* of the request, and of its reply */
    bool has_predecessor; /* the request before it is of the same pipeline */
    uint32_t runs;
    bool has_given_up;     /* its client was told that it has not run */
    uint32_t next_element; /* of a push: in its list, or 0 */
    bool is_popped;        /* of a push */
};

struct key_list {
    uint32_t first;
    uint32_t last;
    uint32_t length;
};

/* One end of a link. Bytes that it has queued may still arrive after it has ended. */
struct link_end {
    struct mux mux;
    struct buffer out;
    struct link *link;
    uint16_t node;
    bool is_open;
};

struct link {
    struct list in_world;
    struct world *world;
    struct link_end front;
    struct link_end owner;
    int64_t stalled_until_ms;
    bool was_up;                              /* bytes have left the front */
    uint16_t routed_map[REQUESTS_IN_ALL_MAX]; /* the entry node's map when it sent each request */
};

struct inlet {
    struct tunnel tunnel; /* without a mux while the inlet is not in use */
    struct client *client;
    struct link *link;
    struct flight flight;
    struct outbox outbox;
    struct reply_reader reader;
    bool needs_go;
    bool is_asking;
};

struct client {
    struct world *world;
    uint16_t front;
    uint32_t next; /* of its requests; `end` if all are answered */
    uint32_t end;
    uint32_t last_run; /* that has answered one of its requests */
    bool is_flying;
    int64_t paused_until_ms;
    enum flight_refusal refusal;
    struct flight_owner owner; /* see flight_note_owner() */
    struct outage outage;
    struct inlet inlets[NODES];
};

struct node {
    uint32_t map;      /* the one of world.maps that it knows */
    uint32_t fit_from; /* it has no lease, or holds a slot, until it knows this map */
    int64_t maps_from_ms;
    int64_t stopped_until_ms;
    bool has_crashed; /* for as long as it is stopped */
    struct link *dialled[NODES];
    struct outage outages[NODES];
};

struct totals {
    uint64_t answers;
    uint64_t refusals;
    uint64_t asks;
    uint64_t repeats; /* of lost flights */
    uint64_t closings;
    uint64_t timeouts;
    uint64_t failovers;
    uint64_t moves;
    uint64_t migrations;
};

struct world {
    struct random random;
    enum weakness weakness;
    int64_t now_ms;
    const char *failure; /* the first one, or NULL */
    struct totals *totals;

    struct map *maps[MAPS_MAX];
    uint32_t last_map;
    uint16_t migrating_slot;        /* or USED_SLOTS */
    uint32_t moved_map[USED_SLOTS]; /* the map of each slot's last change of owner */
    struct node nodes[NODES];
    struct list links;
    struct list outlets;
    struct block *padding;

    struct client clients[CLIENTS];
    struct request requests[REQUESTS_IN_ALL_MAX];
    uint32_t requests_count; /* the number 0 is not used */
    uint32_t runs;
    struct key_list lists[SHARDS][KEYS];
    uint32_t lengths[KEYS]; /* on one server that has run the same requests */
};

static inline uint32_t below(struct world *world, size_t bound) {
    return (uint32_t)random_below(&world->random, bound);
}

/* Fails the run unless the fact holds. */
static inline void expect(struct world *world, bool fact, const char *failure) {
    world->failure = fact || world->failure != NULL ? world->failure : failure;
}

static inline const struct map *map_of(const struct world *world, uint16_t node) {
    return world->maps[world->nodes[node].map];
}

static inline bool is_running(const struct world *world, uint16_t node) {
    return world->now_ms >= world->nodes[node].stopped_until_ms;
}

/* ---- forwarding_cluster.c ---- */

void cluster_begin(struct world *world);
/* One millisecond of maps, links, faults and moves. */
void cluster_step(struct world *world);
/* Returns the front's link to a node, which is dialled if need be, or NULL if the node is gone. */
struct link *cluster_link(struct world *world, uint16_t front, uint16_t owner);
void cluster_end(struct world *world);

/* ---- forwarding_front.c ---- */

extern const struct mux_functions front_functions;
/* Lets the client begin a pipeline, or its front go on with the pipeline. */
void front_step(struct client *client);
/* Ends the client's connection. A new client takes its place. */
void front_close(struct client *client);

/* ---- forwarding_owner.c ---- */

extern const struct mux_functions owner_functions;
/* Whether the node may serve the keys of its shard now. */
bool owner_is_fit(const struct world *world, uint16_t node);
/* Runs a request on the data of the node's shard. Returns the number of the run. */
uint32_t owner_run(struct world *world, uint16_t node, struct request *request);
/* Lets each outlet run some requests. */
void owners_step(struct world *world);

#endif
