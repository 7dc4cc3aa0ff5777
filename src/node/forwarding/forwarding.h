/* Forwarding: a worker's part in the cluster that looks like one server. README.md has the design.
 *
 *   client -> front: forwarder -> inlet -> link -> outlet -> connection at the owner
 *
 * The worker calls these functions through node/worker/state/remote.h: one before each request, and
 * three stages of the tick. A worker that has never forwarded pays one comparison for each.
 *
 * Thread: the worker's, or a thread for which the worker stands still.
 */
#ifndef TARN_FORWARDING_FORWARDING_H
#define TARN_FORWARDING_FORWARDING_H

#include "core/commands/keyspace/carriage.h"
#include "core/forwarding/flight.h"
#include "node/forwarding/window.h"
#include "node/worker/admission/admission.h"

struct destination;
struct forward_link;

/* The number of words in catalog_words.h that run as commands. */
#define CATALOG_COMMANDS 3

/* What a worker has forwarded since it started. */
struct forwarding_figures {
    uint64_t retries;        /* flights that were refused or lost, and routed anew */
    uint64_t timeouts;       /* requests that were answered with an error, since nobody ran them */
    uint64_t fallbacks;      /* flights to replicas that were repeated at the primary */
    uint64_t closed_clients; /* for a write with an unknown outcome */
    uint64_t transactions;   /* atomic requests over several shards that have succeeded */
    uint64_t crossings;      /* requests that were refused for keys of several shards */
    uint64_t served;         /* commands that this worker has run for the clients of other nodes */
};

/* A worker's state. It is made when the worker first needs it. */
struct forwarding {
    struct worker *worker;
    struct list links;             /* dialled and accepted ones */
    struct map *map;               /* borrowed: the map that `by_node` belongs to */
    uint64_t map_version;          /* of that map: cluster.map_version */
    struct forward_link **by_node; /* the dialled link to each node of the map, or NULL */
    struct outage of_nobody;       /* for slots that have no owner */

    /* Connections at the standalone port whose next request does not run here. */
    struct list departing; /* to be sent when the tick has been appended */
    struct list gated;     /* to be sent when their earlier replies have passed the quorum gate */
    struct list waiting;   /* for replies */
    struct list paused;    /* for another try */
    struct loop_timer pause_timer;
    bool pauses_are_due;
    struct loop_timer check_timer; /* overdue.h */
    bool check_is_due;
    uint64_t waits_version; /* of the topology that the waiting requests have followed */

    /* Long pipelines: window.h. */
    size_t window_bytes;      /* the sum of request_list.extension_bytes */
    uint32_t window_requests; /* parsed in this tick */
    struct window_counts window_counts;

    /* Clients that read their replies too slowly: backpressure.h. */
    struct list behind;    /* of struct backpressure */
    struct list throttled; /* the connections among them whose next request has not been sent */

    /* Clients that track, listen to events or monitor: standing.h. */
    struct list standings;
    struct list standings_due;
    uint64_t standings_version; /* of the map that they have followed */

    /* Transactions over shards: node/transactions/. */
    struct list participants;
    struct resolver *resolver;        /* of worker 0, while it is needed */
    const struct command_entry *exec; /* NULL until it is needed, as the next one */
    const struct command_entry *echo;
    struct command_entry carriage[CARRIAGE_COMMANDS]; /* likewise zeroed */
    struct scratch *scratch;
    struct attempt_queue *attempt_queues;  /* attempt_queue.h; NULL until they are needed */
    struct resolver_relay *resolver_relay; /* of worker 0, while it answers a question */

    /* Definitions of search indexes. */
    struct adopter *adopter; /* of worker 0; NULL until it is needed */
    struct command_entry catalog_commands[CATALOG_COMMANDS]; /* zeroed until they are needed */

    struct connection *standby_sender;       /* standby_changes.h; NULL until it is needed */
    struct list rdb_relays;                  /* rdb_relay.h */
    struct list outlets;                     /* that have input for their connection: outlet.h */
    struct reply requests;                   /* room in which a flight is put together */
    char *input;                             /* room into which links are read */
    bool is_over;                            /* the worker is being freed */
    struct ordering_losses *ordering_losses; /* NULL until needed: ordering_meter.h */
    struct forwarding_figures figures;
};

/* How this layer reaches node/transactions, the layer above it. */
struct cross_shard_functions {
    /* On the entry node, for a relaxed client, a pipelined read or DESTINATION_SHARDS: begins an
     * operation for the next request, or refuses the request. Returns false if an ordinary flight
     * must take the request. */
    bool (*begin)(struct connection *connection, const struct destination *destination);

    /* In a tunnel, at home: acts on a word of the transaction protocol, and sets the outcome.
     * Returns false for any other word. */
    bool (*take_word)(struct connection *connection, struct request *request,
                      enum remote_outcome *outcome);
    /* In a tunnel with connection_has_part(): adds the request to that part. */
    void (*queue)(struct connection *connection, const struct request *request);
    /* Called before the connection's outlet is freed. */
    void (*close_outlet)(struct connection *connection);

    /* Called by forwarding_depart(), forwarding_cron() and forwarding_free(). */
    void (*depart)(struct forwarding *forwarding);
    void (*cron)(struct forwarding *forwarding);
    void (*release)(struct forwarding *forwarding);
};

struct forwarding *forwarding_of(struct worker *worker);
/* Creates an internal connection without a socket, whose tunnels have all permissions. */
struct connection *forwarding_connection_new(struct worker *worker, const char *name);
/* Ends all links, before the worker's connections are closed. */
void forwarding_end(struct worker *worker);
void forwarding_free(struct worker *worker);

/* ---- before each request of a connection that sees one server, and each FT command ---- */

/* Decides on the connection's next request, on the worker that has the connection. */
enum remote_outcome forwarding_take(struct worker *worker, struct connection *connection,
                                    struct request *request);
/* Decides again on a request that has waited for a stop: remote_functions.route_stopped. */
enum remote_outcome forwarding_take_stopped(struct worker *worker, struct connection *connection,
                                            const struct request *request);
/* Whether this node may serve the keys of its shard now, as one server would. */
bool forwarding_is_fit(const struct worker *worker);

/* ---- the tick, for a worker that has the state ---- */

/* Follows the map, and reads the links. Before connections are read. */
void forwarding_receive(struct worker *worker);
/* Sends the requests of this tick. After the tick's append and the check of the lease. */
void forwarding_depart(struct worker *worker);
/* Writes the links. After connections are written. */
void forwarding_flush(struct worker *worker);
/* Each housekeeping period. */
void forwarding_cron(struct worker *worker);

/* Lets the connection try again after a pause. At home. */
void forwarding_pause(struct connection *connection, int64_t pause_ms);

#endif
