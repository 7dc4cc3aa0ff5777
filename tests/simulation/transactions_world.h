/* The world of transactions_simulation.c: clients at fronts, shards, and the tunnels between them.
 *
 * Each slot has one key, a list. A write appends the number of its try, and a read sees the last
 * element. A set of slots is a mask. A shard's log is the row of its states. Time is in ticks.
 */
#ifndef TARN_TESTS_SIMULATION_TRANSACTIONS_WORLD_H
#define TARN_TESTS_SIMULATION_TRANSACTIONS_WORLD_H

#include "base/random.h"
#include "core/transactions/coordinator.h"
#include "core/transactions/participation.h"
#include "core/transactions/resolution.h"

#define SHARDS 4
#define MEMBERS 2
#define USED_SLOTS 8
#define CLIENTS 6
#define TUNNELS_MAX 96
#define TRIES_MAX 4096
#define VERSIONS_MAX 16384
#define RECORDS_MAX 64
#define RECORD_VALUE_BYTES_MAX 72
#define UNKEPT_MAX 32
#define STEPS_MAX 2

#define PIN_TIMEOUT 300
#define FAULTS_END 3000
#define CALM_BEGIN (FAULTS_END + 2 * PIN_TIMEOUT)
#define REQUESTS_END (CALM_BEGIN + 600)
#define RUN_END (REQUESTS_END + PIN_TIMEOUT)
#define NEVER INT32_MAX

/* A safeguard outside core/transactions that is removed from the model. */
enum weakness {
    WEAKNESS_NONE,
    WEAKNESS_MOVE_IS_NOT_KEPT,
    WEAKNESS_MOVE_IGNORES_PINS,
    WEAKNESS_PINS_IN_ANY_ORDER,
    WEAKNESSES,
};

enum fault {
    FAULT_FAILOVER,    /* the primary dies, and an heir takes over */
    FAULT_SWITCHOVER,  /* likewise, but the former primary keeps its tunnels */
    FAULT_RESTART,     /* of a shard without heirs */
    FAULT_TAKEOVER,    /* the new primary may lack kept writes, and the former one still answers */
    FAULT_REPLACEMENT, /* a new shard gets the keys of a lost one, but not its records */
    FAULT_OVERRIDE,
    FAULT_MERGE,
    FAULT_LOST_TUNNEL,
    FAULT_DELAY,
    FAULT_MOVE,
    FAULT_DEAD_FRONT,
    FAULT_PIN_TIMEOUT,
    FAULTS,
};

/* The phases that faults meet: those of a coordinator, and then a resolver's question. */
#define PHASE_RESOLVING COORDINATOR_SUCCEEDED
#define PHASES (PHASE_RESOLVING + 1)

struct totals {
    uint64_t met[PHASES][FAULTS];
    uint64_t ends[COORDINATOR_IN_DOUBT + 1]; /* of tries, by phase */
    uint64_t resolved[2];                    /* parts that resolvers have aborted, and committed */
};

/* One try of a request. Number 0 stands for the writer of the empty lists. */
struct try {
    uint32_t request;
    int32_t begin;
    int32_t end;          /* NEVER, unless the client has been answered */
    struct promise_id id; /* once a part has been sent PREPARE */
    bool may_split;       /* an operator's action has lost or hidden one of its records */
    bool has_failed;
    bool has_decision;         /* several shards write */
    bool is_shown_early;       /* the decider has lost the tunnel before the decision was kept */
    unsigned writes;           /* slots */
    unsigned answered;         /* the slots whose part has run and has answered */
    unsigned reads;            /* the slots for which `seen` is set */
    uint32_t seen[USED_SLOTS]; /* the try that had written last */
};

/* An element of a list. */
struct version {
    uint32_t try;
    uint32_t before;
};

/* The commands of a part. */
struct queue {
    uint32_t try;
    unsigned slots;
    unsigned writes;
};

struct stored_record {
    char name[PROMISE_NAME_BYTES];
    char value[RECORD_VALUE_BYTES_MAX];
    size_t length;
    uint16_t slot;
    uint32_t try;
};

struct state {
    uint32_t last[USED_SLOTS]; /* versions */
    unsigned recorded;         /* the slots that records pin */
    uint32_t try;              /* whose step has led to this state, or 0 */
    uint32_t records_count;
    struct stored_record records[RECORDS_MAX];
};

/* The cluster topology as a primary knows it. */
struct view {
    unsigned char group[STEP_GROUP_BYTES];
    unsigned char ids[SHARDS][PROMISE_SHARD_BYTES];
    uint64_t epochs[SHARDS]; /* 0: the shard is unknown */
    uint32_t primaries[SHARDS];
};

/* The steps that are under way in a tunnel, and their replies. */
struct flight {
    enum step steps[STEPS_MAX];
    uint32_t count; /* 0: nothing is under way */
    bool keeps;     /* `keep` follows the steps */
    uint32_t next;
    int32_t arrives;
    int32_t pin_lands; /* the reply of a PIN that other words follow */
    int32_t lands;
    bool has_failed;
    unsigned reads;
    uint32_t seen[USED_SLOTS];
};

struct tunnel {
    bool is_at_front; /* the tunnel is free when neither end has it */
    bool is_at_shard;
    int32_t front_loses; /* NEVER while the tunnel is sound */
    int32_t shard_loses;
    uint32_t shard;
    uint32_t member;
    struct flight flight;
    struct buffer first; /* the arguments of the flight's steps */
    struct buffer second;
    struct buffer answer;      /* of its PIN, LIST or ASK */
    struct resolver *resolver; /* that has opened the tunnel, or NULL */

    /* The participant. */
    struct queue queue;
    struct participation core;
    unsigned watched;
    uint32_t watched_versions[USED_SLOTS];
    uint32_t watch_failures; /* shard.failures when the keys were watched */
    int32_t stepped;
    int32_t is_silent_until; /* the shard considers the front unreachable */
    uint64_t ticket;         /* of a step that waits for pins, or 0 */
    uint32_t kept_position;
};

struct resolver {
    bool is_asking;
    int32_t due;
    struct buffer listed;
    struct resolution round;
    struct tunnel *tunnels[SHARDS]; /* by question */
};

/* The memory of one node. */
struct process {
    struct pins pins;
    atomic_uint_least64_t last_holder;
};

/* A former primary that has not heard of a TAKEOVER. It still answers resolvers. */
struct deposed {
    int32_t until;
    struct view view;
    struct state state;
};

struct shard {
    bool has_heirs;
    bool is_released; /* the primary speaks the protocol of 2dece86, without tenures */
    unsigned char id[PROMISE_SHARD_BYTES]; /* the first byte is the shard's index */
    uint32_t failures;
    uint32_t primary;
    int32_t is_down_until;
    int32_t is_slow_until; /* nothing more is kept until then */
    int32_t fails;         /* the time of the next failure, or NEVER */
    enum fault failure;
    int32_t returns;   /* if not 0: when the primary comes back after its next switchover */
    int32_t overrides; /* when an OVERRIDE follows that return */
    struct view view;
    int32_t learns; /* when the view is next brought up to date */
    struct process processes[MEMBERS];
    struct deposed deposed;
    struct state log[UNKEPT_MAX]; /* a ring, from `kept` to `end` */
    uint32_t oldest;              /* the earliest state to which a TAKEOVER may go back */
    uint32_t kept;
    uint32_t end;
    struct resolver resolver;
};

struct client {
    int32_t is_stopped_until;
    uint32_t owners[USED_SLOTS]; /* the front's map */

    uint32_t request; /* 0: there is none */
    int32_t request_begin;
    enum coordinator_way way;
    unsigned slots;
    unsigned writes;
    unsigned watched;
    struct try watch; /* what WATCH has seen */

    uint32_t try; /* 0: there is none */
    uint32_t looks_left;
    struct coordinator coordinator;
    struct coordinator_part parts[SHARDS];
    uint32_t shard_of[SHARDS]; /* by part, as is the next one */
    unsigned slots_of[SHARDS];
    struct tunnel *tunnels[SHARDS]; /* by shard */
    struct promise_id ids[SHARDS];  /* likewise */
};

struct move {
    unsigned held; /* the slot as a mask; 0: there is no move */
    uint32_t slot;
    uint32_t target;
    bool is_unpinned;
    uint32_t position;
};

struct world {
    struct random random;
    enum weakness weakness;
    struct totals *totals;
    const char *failure;
    int32_t now;
    struct map *map;          /* the newest topology, without slots */
    uint32_t newcomer;        /* the shard that starts in a cluster of its own */
    struct map *newcomer_map; /* NULL after the merge */
    int32_t newcomer_joins;
    uint32_t operator_period;          /* the mean time between two actions of an operator */
    enum coordinator_phase stop_phase; /* the next front in this phase stops. PLANNING: none */
    uint32_t fault_period;             /* the mean time between two faults */
    uint32_t requests_count;
    uint32_t tries_count;
    uint32_t versions_count;
    uint32_t tunnels_count; /* no tunnel from this index on has been used */
    uint64_t last_ticket;
    uint32_t owners[USED_SLOTS];
    struct move move;
    struct client clients[CLIENTS];
    struct shard shards[SHARDS];
    struct tunnel tunnels[TUNNELS_MAX];
    struct try tries[TRIES_MAX];
    struct version versions[VERSIONS_MAX];
};

/* Notes the first failure of a run. */
static inline void expect(struct world *world, bool holds, const char *failure) {
    if (!holds && world->failure == NULL) {
        world->failure = failure;
    }
}

static inline uint32_t below(struct world *world, uint32_t bound) {
    return (uint32_t)random_below(&world->random, bound);
}

/* A time between the next tick and so many ticks from now. */
static inline int32_t within(struct world *world, uint32_t ticks) {
    return world->now + 1 + (int32_t)below(world, ticks);
}

static inline bool has_bit(unsigned mask, uint32_t index) {
    return (mask >> index & 1U) != 0;
}

/* The state that the shard's primary has now. */
static inline struct state *state_of(struct shard *shard) {
    return &shard->log[shard->end % UNKEPT_MAX];
}

/* transactions_cluster.c */
void cluster_begin(struct world *world);
void cluster_step(struct world *world);
/* Counts the fault for each try and each question that is under way at the shard. */
void cluster_count(struct world *world, uint32_t shard, enum fault fault);
/* Sometimes delays the tunnel's next word, and causes a fault meanwhile. Faults at random times
 * rarely fall between two steps of one transaction. Returns whether the word is delayed. */
bool cluster_interrupt(struct world *world, struct tunnel *tunnel);
struct tunnel *tunnel_open(struct world *world, uint32_t shard);
/* Sends the words that the caller has put into the tunnel's flight. */
void tunnel_send(struct world *world, struct tunnel *tunnel);
/* The front lets go of the tunnel, which may be NULL, and clears the pointer. */
void tunnel_close(struct world *world, struct tunnel **tunnel);
/* Frees the tunnel's memory. The tunnel holds no slot lock. */
void tunnel_free(struct tunnel *tunnel);

/* transactions_topology.c. A change reaches each shard's view after a delay. */
void topology_begin(struct world *world);
void topology_end(struct world *world);
/* Starts a new epoch for the shard's primary after a failure of the kind `shard.failure`. */
void topology_promote(struct world *world, uint32_t index);
void topology_override(struct world *world);
/* Merges the cluster with the newcomer's in either direction, or later into an empty cluster. */
void topology_merge(struct world *world);
/* Brings the shard's view up to date. */
void topology_learn(struct world *world, uint32_t index);
struct step_topology topology_of(const struct view *view);

/* transactions_front.c */
void front_step(struct world *world, struct client *client);
void front_die(struct world *world, struct client *client);

/* transactions_shard.c */
void participant_step(struct world *world, struct tunnel *tunnel);
/* The slots that have a holder at the primary, or a record that pins. */
unsigned shard_pinned(struct shard *shard);
/* Runs an admitted step with the tunnel's queue and arguments. Returns false if it is refused. */
bool shard_run(struct world *world, struct tunnel *tunnel, enum step step);
/* Ends the tunnel at its shard. */
void shard_drop(struct world *world, struct tunnel *tunnel);

/* transactions_store.c: a shard's lists and records, as the host of one step. */
struct store_access {
    struct world *world;
    struct tunnel *tunnel;
    struct state *state;
    bool has_written;
};
extern const struct participation_host store_host;
/* Allows the transactions that have a record of this kind in the state to be split. */
void store_excuse(struct world *world, const struct state *state, enum record_kind kind);

/* transactions_resolver.c */
void resolver_step(struct world *world, uint32_t index);
/* Gives up the round that is under way. */
void resolver_reset(struct world *world, struct resolver *resolver);

/* transactions_history.c: checks the lists at rest against what the clients were told. */
void history_check(struct world *world);

#endif
