#include "node/worker/state/connection_state.h"

#include <stdio.h>

#define TO(state) (UINT32_C(1) << CONNECTION_##state)
#define FROM(state, allowed) [CONNECTION_##state] = {.name = #state, .targets = (allowed)}

/* A fanout with a time limit is woken while its questions are outstanding, for example by a change
 * of the topology. An answer can then arrive in any queue on the way back to SENDING. */
#define ON_ANSWER (TO(RUNNABLE) | TO(REMOTE_BLOCKED))

static_assert(CONNECTION_STATES <= 32, "a set of states fits into 32 bits");
static_assert(CONNECTION_IDLE == 0, "a zeroed connection is idle");

/* The legal transitions. In addition, every state can go to DROPPED. */
static const struct {
    const char *name;
    uint32_t targets;
} states[CONNECTION_STATES] = {
    /* RUNNABLE: a link fails under the fanout of a client that is closed but not yet freed. */
    FROM(IDLE, TO(READABLE) | TO(RUNNABLE)),
    /* READABLE: a heavy connection joins the backlog. */
    FROM(READABLE, TO(IDLE) | TO(READABLE) | TO(RUNNABLE)),
    /* GROUPED: a pipeline keeps its place when the time of a tick is over. */
    FROM(RUNNABLE, TO(RUNNING) | TO(GROUPED) | TO(RUNNABLE) | ON_ANSWER),
    FROM(GROUPED, TO(RUNNING) | TO(RUNNABLE) | ON_ANSWER),
    FROM(RUNNING, TO(IDLE) | TO(RUNNABLE) | TO(GROUPED) | TO(HELD) | TO(SUSPENDED) | TO(BLOCKED) |
                      TO(POLLING) | TO(LEAVING) | TO(STOPPING) | TO(PARKING) | TO(DEPARTING)),
    /* HELD: a connection is woken on its own. */
    FROM(HELD, TO(HELD) | TO(RUNNABLE) | ON_ANSWER),
    FROM(SUSPENDED, TO(RUNNABLE)),

    FROM(BLOCKED, TO(RUNNABLE) | TO(OVERDUE)),
    FROM(POLLING, TO(RUNNABLE) | TO(OVERDUE)),
    FROM(OVERDUE, TO(RUNNABLE) | TO(BLOCKED)),

    FROM(LEAVING, TO(TRAVELLING)),
    FROM(TRAVELLING, TO(RUNNABLE) | TO(BLOCKED) | TO(POLLING)),
    /* RUNNABLE: a busy script delays the stop, so the request returns to its home worker. */
    FROM(STOPPING, TO(STOP_QUEUED) | TO(RUNNABLE)),
    FROM(STOP_QUEUED, TO(RUNNING) | TO(RUNNABLE)),

    FROM(PARKING, TO(PARKED) | TO(RUNNABLE)),
    FROM(PARKED, TO(RUNNABLE)),

    /* DEPARTING: several shards answer a cross-shard request in one tick. */
    FROM(DEPARTING, TO(SENDING) | TO(DEPARTING) | ON_ANSWER),
    /* DEPARTING: a transaction step cannot be sent. A closed client remains in SENDING until it is
     * freed, unless a link fails first. */
    FROM(SENDING, TO(RUNNABLE) | TO(HELD) | TO(DEPARTING) | TO(REMOTE_GATED) | TO(REMOTE_WAITING) |
                      TO(REMOTE_PAUSED) | TO(REMOTE_BLOCKED)),
    FROM(REMOTE_GATED, TO(RUNNABLE) | ON_ANSWER),
    FROM(REMOTE_WAITING, TO(DEPARTING) | TO(REMOTE_PAUSED) | ON_ANSWER),
    FROM(REMOTE_PAUSED, TO(RUNNABLE) | ON_ANSWER),
    /* REMOTE_WAITING: a fanout keeps waiting for answers while its client counts as blocked. */
    FROM(REMOTE_BLOCKED, TO(DEPARTING) | TO(REMOTE_WAITING) | TO(REMOTE_PAUSED) | ON_ANSWER),

    /* At shutdown, a worker's remaining messages can still complete a blocked command. */
    FROM(DROPPED, TO(RUNNABLE)),
};

bool connection_state_allows(enum connection_state source, enum connection_state target) {
    return target == CONNECTION_DROPPED || (states[source].targets & (UINT32_C(1) << target)) != 0;
}

void connection_state_check(const struct connection *connection, enum connection_state source,
                            enum connection_state target) {
    const enum connection_state actual = connection_state(connection);
    if (actual != source || !connection_state_allows(source, target)) {
        char fact[128];
        snprintf(fact, sizeof(fact), "a connection in state %s may go from %s to %s",
                 states[actual].name, states[source].name, states[target].name);
        assertion_failed(__FILE__, __LINE__, fact);
    }
}
