#include "node/cluster/role_step.h"

#include "base/compare.h"

#include <string.h>

static bool role_equal(const struct role *one, const struct role *other) {
    return one->kind == other->kind && one->epoch == other->epoch &&
           one->is_paused == other->is_paused && one->quorum == other->quorum &&
           one->spares_keys == other->spares_keys && one->has_sites == other->has_sites &&
           one->is_remote == other->is_remote && raft_id_equal(&one->primary, &other->primary) &&
           strcmp(one->host, other->host) == 0 && one->port == other->port &&
           one->tls_port == other->tls_port;
}

/* ---- the lease ---- */

static bool lease_counts(const struct role_step *step) {
    return step->has_reached && step->reached.kind == MEMBER_PRIMARY &&
           step->wanted.kind == MEMBER_PRIMARY && step->reached.epoch == step->wanted.epoch;
}

/* Until when requests wait for a lease. */
static uint64_t refuses_from(const struct role_step *step, uint64_t until_ms, uint64_t now_ms) {
    uint64_t from_ms = until_ms > now_ms ? until_ms : now_ms;
    if (step->wanted.kind == MEMBER_WAITS) {
        return 0;
    }
    if (step->wanted.is_paused || from_ms == UINT64_MAX) {
        return UINT64_MAX; /* They go to the successor, if there is one. */
    }
    return from_ms + (step->has_had_lease ? ROLE_PATIENCE_MS : ROLE_FIRST_PATIENCE_MS);
}

static unsigned show_lease(struct role_step *step, uint64_t now_ms) {
    bool counts = lease_counts(step);
    uint64_t before_ms = step->lease.until_ms;
    uint64_t until_ms = counts ? step->lease_until_ms : 0;
    bool is_given_up = !counts || (until_ms == 0 && step->wanted.is_paused);
    step->lease.until_ms = until_ms;
    step->lease.refuses_from_ms = refuses_from(step, until_ms, now_ms);
    step->lease.number += is_given_up;
    bool wakes = before_ms <= now_ms || until_ms <= now_ms;
    return ROLE_SHOWS_LEASE | (wakes ? (unsigned)ROLE_WAKES : 0);
}

unsigned role_step_lease(struct role_step *step, uint64_t until_ms, uint64_t now_ms) {
    step->lease_until_ms = until_ms;
    step->has_had_lease |= until_ms > now_ms;
    bool makes_way = until_ms == 0 && step->is_loaded && step->has_reached &&
                     step->reached.kind == MEMBER_PRIMARY && step->wanted.is_paused;
    return show_lease(step, now_ms) | (makes_way ? (unsigned)ROLE_MAKES_WAY : 0);
}

/* ---- taking a role ---- */

static unsigned visit(struct role_step *step) {
    if (!step->is_loaded || step->is_visiting) {
        return 0;
    }
    step->is_visiting = true;
    return ROLE_VISITS;
}

unsigned role_step_take(struct role_step *step, const struct member_role *told, uint64_t now_ms) {
    struct role *wanted = &step->wanted;
    step->has_had_lease &= wanted->kind == told->kind && wanted->epoch == told->epoch;
    *wanted = (struct role){
        .kind = told->kind,
        .epoch = told->epoch,
        .is_paused = told->is_paused,
        .spares_keys = told->spares_keys,
        .has_sites = told->has_sites,
        .is_remote = told->is_remote,
        .quorum = told->quorum,
    };
    if (told->kind == MEMBER_REPLICA) {
        wanted->primary = told->primary;
        const char *host = map_facts_host(&told->facts);
        memcpy(wanted->host, host, strnlen(host, MAP_NAME_BYTES - 1));
        wanted->port = told->facts.port;
        wanted->tls_port = told->facts.tls_port;
    }
    step->peer_count = told->kind == MEMBER_PRIMARY ? told->peer_count : 0;
    unsigned actions = show_lease(step, now_ms);
    return actions | visit(step);
}

struct quorum_heirs role_heirs_of(const struct member_role *told) {
    struct quorum_heirs heirs = {
        .count = (uint32_t)SMALLER(told->heir_count, QUORUM_MEMBERS_MAX),
        .local_count = (uint32_t)SMALLER(told->local_heir_count, QUORUM_MEMBERS_MAX),
        .unsynced = told->unsynced_heirs,
        .is_of_primary = told->kind == MEMBER_PRIMARY,
    };
    for (uint32_t i = 0; i < heirs.count; i++) {
        memcpy(heirs.ids[i], told->heirs[i].bytes, QUORUM_NODE_ID_BYTES);
    }
    return heirs;
}

unsigned role_step_loaded(struct role_step *step) {
    step->is_loaded = true;
    return visit(step);
}

/* Whether the wanted role needs no further stop. */
static bool is_reached(const struct role_step *step) {
    return step->has_reached && !step->awaits_pins && role_equal(&step->wanted, &step->reached) &&
           step->is_drained == step->holds_writes;
}

unsigned role_step_look(struct role_step *step) {
    if (!is_reached(step)) {
        return visit(step);
    }
    bool is_awaited = step->holds_writes || step->reached.kind == MEMBER_WAITS;
    return is_awaited ? (unsigned)ROLE_TELLS : 0;
}

/* ---- a stop of all workers ---- */

static bool follows_already(const struct role_step *step) {
    const struct role *wanted = &step->wanted;
    const struct role *reached = &step->reached;
    return step->has_reached && reached->kind == MEMBER_REPLICA && wanted->port == reached->port &&
           wanted->tls_port == reached->tls_port && strcmp(wanted->host, reached->host) == 0 &&
           raft_id_equal(&wanted->primary, &reached->primary);
}

static enum role_work work_of(const struct role_step *step, bool is_replica) {
    switch (step->wanted.kind) {
    case MEMBER_WAITS:
        return step->has_reached && step->reached.kind == MEMBER_WAITS ? ROLE_KEEPS : ROLE_WAITS;
    case MEMBER_PRIMARY:
        return is_replica ? ROLE_PROMOTES : ROLE_KEEPS;
    case MEMBER_REPLICA:
        return follows_already(step) ? ROLE_KEEPS : ROLE_FOLLOWS;
    }
    return ROLE_KEEPS;
}

struct role_visit role_step_visit(const struct role_step *step, bool is_replica) {
    /* A start that finds the node alone in its shard goes on with its own log. */
    bool has_followed = step->has_reached && step->reached.kind == MEMBER_REPLICA;
    struct role_visit visit = {
        .work = work_of(step, is_replica),
        .has_others = has_followed || step->peer_count > 0,
        .quorum = step->wanted.kind == MEMBER_PRIMARY ? step->wanted.quorum : 0,
        .role = step->wanted,
    };
    return visit;
}

/* Writes are held before a primary makes way, and until it is a replica: so those that were held go
 * on to the successor. */
static unsigned hold_writes(struct role_step *step, bool holds) {
    if (holds == step->holds_writes) {
        return 0;
    }
    step->holds_writes = holds;
    step->visits = 0;
    return holds ? ROLE_HOLDS : ROLE_RELEASES;
}

/* Decides whether a hand-over still waits for pins, before it holds writes. */
static void await_pins(struct role_step *step, bool hands_over,
                       const struct role_outcome *outcome) {
    if (!step->awaits_pins) {
        step->pins_until_ms = outcome->now_ms + ROLE_PINS_MS;
    }
    step->awaits_pins = hands_over && !step->holds_writes && outcome->has_pins &&
                        outcome->now_ms < step->pins_until_ms;
}

static unsigned drain(struct role_step *step, bool has_replies) {
    step->visits += step->holds_writes;
    bool has_settled = step->visits >= ROLE_DRAINING_VISITS;
    step->is_drained = has_settled && !has_replies;
    return step->is_drained || !has_settled ? (unsigned)ROLE_TELLS : 0;
}

unsigned role_step_visited(struct role_step *step, const struct role_visit *visited,
                           const struct role_outcome *outcome) {
    const struct role *role = &visited->role;
    step->is_visiting = false;
    const bool hands_over = role->kind == MEMBER_PRIMARY && role->is_paused;
    await_pins(step, hands_over, outcome);
    unsigned actions = hold_writes(step, hands_over && !step->awaits_pins);
    step->has_reached = outcome->is_done;
    if (outcome->is_done) {
        step->reached = *role;
        actions |= show_lease(step, outcome->now_ms) | ROLE_TELLS;
    }
    actions |= drain(step, outcome->has_replies);
    if (!role_equal(role, &step->wanted)) {
        actions |= visit(step);
    }
    return actions;
}

/* ---- what the member is told ---- */

unsigned role_step_read(struct role_step *step, struct member_replication *state, bool *waits) {
    state->is_loaded = step->is_loaded;
    state->is_paused = step->is_drained;
    state->role_epoch = step->reached.epoch;
    *waits = step->has_reached && step->reached.kind == MEMBER_WAITS &&
             step->wanted.kind == MEMBER_WAITS;
    return is_reached(step) ? 0 : visit(step);
}
