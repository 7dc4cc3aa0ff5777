/* Role step: how a node comes to the role that its cluster gives it. Pure: events and times in,
 * actions out. cluster_role.c carries them out; tests/simulation/cluster_simulation does so on
 * simulated nodes.
 *
 *   role_step_take() -> wanted --[a stop: role_step_visit(), role_step_visited()]--> reached
 *   role_step_lease() -> lease: what workers may see of it
 *
 *  1. A role is reached when it is true of all workers.
 *  2. Writes are held (is_paused) from a stop on. They count as held once no reply to an earlier
 *     write waits, so that a client whose write was acknowledged finds it at the successor.
 *  3. A lease counts only in the role that it was given for, once that is reached.
 *  4. A lease that is given up is followed by one with another number (node/worker/state/lease.h).
 *  5. Before writes are held, transactions over shards that have pins get ROLE_PINS_MS to end. The
 *     successor would finish such a transaction, but its client would never get the reply.
 *
 * One owner, one thread at a time.
 */
#ifndef TARN_CLUSTER_ROLE_STEP_H
#define TARN_CLUSTER_ROLE_STEP_H

#include "core/cluster/member/member.h"
#include "core/replication/quorum.h"
#include "node/worker/state/lease.h"

/* How long a request waits for a lease that has ended. */
#define ROLE_PATIENCE_MS 250
/* How long a request waits for the first lease of a new primary. The other nodes promise it once
 * they have synced the entry that made the node a primary, and a disk may be slow. */
#define ROLE_FIRST_PATIENCE_MS 2000
/* After so many stops the replies to writes of the tick in which writes were held have come to
 * where they wait for the log or for a quorum. */
#define ROLE_DRAINING_VISITS 3
/* How long a hand-over waits for the transactions over shards that are under way. */
#define ROLE_PINS_MS 250

/* Bits: what the caller is to do, in this order. */
enum role_action {
    ROLE_SHOWS_LEASE = 1, /* role_step.lease, to the workers */
    ROLE_WAKES = 2,       /* the workers: requests may wait for the lease */
    ROLE_HOLDS = 4,       /* writes, from this stop on */
    ROLE_RELEASES = 8,    /* them */
    ROLE_TELLS = 16,      /* the member that role_step_read() has news */
    ROLE_VISITS = 32,     /* the workers, in a stop: role_step_visit() */
    ROLE_MAKES_WAY = 64,  /* waits for a stop: no request runs any more under the lease before */
};

/* A role, as far as it concerns the workers. */
struct role {
    enum member_role_kind kind;
    uint64_t epoch;
    bool is_paused;
    bool spares_keys;
    bool has_sites;
    bool is_remote;
    uint16_t quorum;
    struct raft_id primary; /* that a replica follows */
    char host[MAP_NAME_BYTES];
    uint16_t port;
    uint16_t tls_port;
};

struct role_step {
    struct role wanted;
    struct role reached;
    bool has_reached;
    bool is_loaded;
    bool is_visiting;       /* the workers, soon */
    size_t peer_count;      /* of a primary: others of the in-sync set */
    bool awaits_pins;       /* writes are about to be held. No new pin is given meanwhile ... */
    uint64_t pins_until_ms; /* ... until this time at the latest */
    bool holds_writes;
    uint32_t visits; /* since writes are held */
    bool is_drained; /* writes are held, and no reply to one waits */
    uint64_t lease_until_ms;
    bool has_had_lease; /* in the wanted role */
    struct lease lease;
};

/* The cluster gives the node a role. */
unsigned role_step_take(struct role_step *step, const struct member_role *told, uint64_t now_ms);
/* Returns the replicas for which slot migrations and write-quorum auto wait in that role. */
struct quorum_heirs role_heirs_of(const struct member_role *told);
/* The cluster gives, renews or ends (0) the lease of a primary. */
unsigned role_step_lease(struct role_step *step, uint64_t until_ms, uint64_t now_ms);
/* The data is there, and the workers run. */
unsigned role_step_loaded(struct role_step *step);
/* Links, positions or the log may be others than before. */
unsigned role_step_look(struct role_step *step);

/* ---- a stop of all workers ---- */

enum role_work {
    ROLE_KEEPS,    /* what the node is */
    ROLE_WAITS,    /* it follows nobody, and changes nothing */
    ROLE_PROMOTES, /* it becomes a primary */
    ROLE_FOLLOWS,  /* role.host and its ports */
};

struct role_visit {
    enum role_work work;
    struct role role;
    bool has_others; /* ROLE_PROMOTES: other nodes may have the log of this one */
    uint16_t quorum; /* that replies wait for; 0: only for what the node's options say */
};

/* The workers stand still. is_replica: the node is one now, or waits. */
struct role_visit role_step_visit(const struct role_step *step, bool is_replica);

struct role_outcome {
    bool is_done;     /* the role is true of all workers; false: that takes longer */
    bool has_replies; /* that wait for the log or for a quorum */
    bool has_pins;    /* a transaction over shards is under way */
    uint64_t now_ms;
};
unsigned role_step_visited(struct role_step *step, const struct role_visit *visit,
                           const struct role_outcome *outcome);

/* ---- what the member is told ---- */

/* Sets is_loaded, is_paused and role_epoch. *waits: the node has reached that it follows nobody. */
unsigned role_step_read(struct role_step *step, struct member_replication *state, bool *waits);

#endif
