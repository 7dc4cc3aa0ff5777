/* Connection parts: the state that each part of node/worker keeps in a connection.
 *
 * Any file may read a part. Only its owner changes it, which tests/structure checks. The owner's
 * header says which thread may do so.
 */
#ifndef TARN_WORKER_CONNECTION_PARTS_H
#define TARN_WORKER_CONNECTION_PARTS_H

#include "base/protocol/reply.h"
#include "core/execute/wait_causes.h"
#include "node/worker/state/parking.h"

struct client_pacing {
    uint64_t recent_bytes; /* logged since the last heavy write was admitted; decays over time */
    int64_t decayed_ms;    /* worker.now_ms of the last decay */

    /* Valid if the next request has `is_heavy`. */
    uint64_t size_bytes;   /* the estimated size of its log records */
    uint64_t due_position; /* the WAL offset of rule 3 */
    int64_t quorum_due_us; /* the deadline of rule 4; 0: replicas have not delayed the request */
};

/* The delay of a connection's next request. Valid if that request has `is_delayed`. */
struct delay {
    int64_t since_ms;
    int64_t due_ms;      /* the timeout of a command that waits for keys; 0: none */
    int64_t failover_ms; /* when the request was first seen waiting for a former primary, or 0 */
    bool was_awaited;    /* see DELAY_AWAITED_MS */
    bool is_outage;      /* the shard is known to be unavailable */
};

#define WAITS_TRAIL_COMMANDS 32
#define WAITS_KEY_BYTES_MAX 64

/* Remembers a connection's latest commands, so that a later wait can be counted for them. The
 * ring's index is connection.commands, the number of commands that have run. */
struct wait_trail {
    uint16_t rows[WAITS_TRAIL_COMMANDS]; /* command_entry.number; a ring */
    uint64_t key_commands;               /* connection.commands when the key was kept */
    uint32_t key_length;                 /* of the whole key */
    char key[WAITS_KEY_BYTES_MAX];       /* the first key of the command that ran last by then */
};

/* Times are those of executor.clock_us(). */
struct wait_span {
    enum wait_cause cause;
    int64_t since_us;
    int64_t until_us;
};

struct client_waits {
    uint64_t answered; /* commands whose replies have passed a gate, or are in a batch */
    uint64_t run_us;   /* of all commands, estimated from the runs that were timed */
    struct wait_trail trail;
    struct wait_span held;      /* of the next request, with CONNECTION_WAITED */
    struct parking_place place; /* of that request */
    int64_t gated_since_us;     /* with is_gated */
    int64_t counted_until_us;
    uint64_t wait_us[WAIT_CAUSES];
};

/* The state of shared_pushes.h. It belongs to the home worker. */
struct push_run {
    struct reply *reply; /* that has the run; NULL: there is none */
    struct reply_mark begin;
    size_t end_bytes; /* reply_bytes() after the run's last push */
    size_t capacity;  /* of the reply before the current push */
};

#endif
