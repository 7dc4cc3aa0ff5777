#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"

/* Clocks that run apart by less than a part in so many do no harm: a promise lasts longer. */
#define DRIFT_PART 16
/* The lease of the voters is no option: the primary and each later leader must agree on it. */
#define VOTERS_LEASE_MS 750
#define VOTERS_ASK_MS 125

static bool is_required(struct member *member, uint16_t node) {
    return member_is_mate(member, node) && (member->state.map->nodes[node].is_in_sync ||
                                            member_node_at(member, node)->mate->is_joining);
}

/* ---- who promises ----
 *
 * A promise outlives the process that gave it. So what one may last is on disk before it is given:
 * a start keeps still for so long. Once no promise of that length stands, a shorter one may take
 * its place there. A start writes the usual length ahead, so that a disk that is full by then does
 * not keep a successor from its lease.
 */

static uint64_t promise_of(uint64_t lease_ms) {
    return lease_ms + lease_ms / DRIFT_PART;
}

uint64_t member_promise_ms(const struct member *member) {
    return promise_of(member->timing.lease_ms);
}

void member_lease_open(struct member *member) {
    member->lease->promised_until_ms = member->now_ms + member->file.promise_ms;
    member->lease->longest_until_ms = member->lease->promised_until_ms;
}

/* False: it must not be given. A disk that fails is the consensus log's, too, which tells of it. */
static bool promise_keep(struct member *member, uint64_t promise_ms) {
    uint64_t kept_ms = member->file.promise_ms;
    bool is_longer = promise_ms > kept_ms;
    if (promise_ms > MEMBER_PROMISE_MS_MAX) {
        return false;
    }
    if (is_longer || (promise_ms < kept_ms && member->now_ms >= member->lease->longest_until_ms)) {
        member->file.promise_ms = promise_ms;
        if (member_file_save(member->plan.disk, &member->file) != 0) {
            member->file.promise_ms = kept_ms;
            return !is_longer;
        }
    }
    if (promise_ms == member->file.promise_ms) {
        member->lease->longest_until_ms = member->now_ms + promise_ms;
    }
    return true;
}

/* Whoever it promised not to follow a successor has given its place away itself. That is no news of
 * an epoch in which this process has promised nothing: a start reads old entries again. */
void member_lease_release(struct member *member, const struct map *before,
                          const struct member_entry *entry) {
    uint16_t me = member_me(member);
    uint16_t was = map_find(before, member->file.id.bytes);
    if (me == MAP_NOBODY || was == MAP_NOBODY) {
        return;
    }
    uint16_t primary = map_primary_of(before, was);
    uint64_t epoch = before->shards[before->nodes[was].shard].epoch;
    if (member_shard(member)->epoch != epoch && member->lease->promised_epoch == epoch &&
        memcmp(before->nodes[primary].id, entry->asker.bytes, MAP_ID_BYTES) == 0) {
        member->lease->promised_until_ms = 0;
    }
}

/* A primary asks this replica to follow no successor for a while. The time counts from now on: the
 * primary counts from when it asked. */
void member_lease_asked(struct member *member, struct member_node *node,
                        const struct member_pulse *pulse) {
    const struct map_shard *shard = member_shard(member);
    if (pulse->lease_sent_ms == 0 || shard == NULL || pulse->epoch != shard->epoch ||
        member_node_at(member, shard->primary) != node) {
        return;
    }
    struct member_message message = {.kind = MEMBER_PULSE};
    /* Who is to take over by force promises nothing more, so that its promise ends. */
    bool is_forcing = member->handover->fail_over.is_active &&
                      member->handover->fail_over_how != MEMBER_HAND_OVER;
    uint64_t promise_ms = promise_of(pulse->lease_ms);
    member_pulse_own(member);
    message.pulse = member_self(member)->pulse;
    if (member->file.refused_epoch != shard->epoch && !is_forcing && member_fence(member) == NULL &&
        promise_keep(member, promise_ms)) {
        ASSERT(promise_ms <= member->file.promise_ms);
        uint64_t until = member->now_ms + promise_ms;
        member->lease->promised_until_ms =
            until > member->lease->promised_until_ms ? until : member->lease->promised_until_ms;
        member->lease->promised_epoch = shard->epoch;
        message.pulse.granted_ms = pulse->lease_sent_ms;
        message.pulse.lease_ms = pulse->lease_ms;
    }
    member_send(member, &node->id, &message);
}

/* ---- who serves ---- */

bool member_hangs(const struct member *member) {
    return member->role == MEMBER_PRIMARY &&
           member->now_ms > member->replication.workers_ms + member->timing.hanging_ms;
}

static bool may_lease(const struct member *member) {
    return member->role == MEMBER_PRIMARY &&
           !(member->handover->hand.is_active && member->handover->hand.is_done);
}

static bool asks_for_lease(const struct member *member) {
    return may_lease(member) && !member_hangs(member);
}

void member_lease_ask(const struct member *member, const struct member_node *node,
                      struct member_pulse *pulse) {
    uint16_t place = map_find(member->state.map, node->id.bytes);
    if (place != MAP_NOBODY && member_is_mate(member, place) && asks_for_lease(member) &&
        (member->state.map->nodes[place].is_in_sync || node->mate->is_joining ||
         site_copies_may_join(member, place))) {
        pulse->lease_sent_ms = member->now_ms;
        pulse->lease_ms = (uint32_t)member->timing.lease_ms;
    }
}

/* A new primary may ask before another node has heard of the epoch, and then gets no promise. It
 * asks again as soon as that node knows the epoch: with cluster-node-timeout 15000 the next
 * heartbeat is 750 ms away, and clients would be refused. */
void member_lease_epoch_heard(struct member *member, const struct member_node *node) {
    if (member->state.map != NULL && node->pulse.epoch == member->epoch &&
        node->pulse.granted_ms == 0 && asks_for_lease(member)) {
        member_pulse_send(member, node);
    }
}

void member_lease_granted(struct member *member, struct member_node *node,
                          const struct member_pulse *pulse) {
    /* Without a map the group's log cannot be read, since the disk fails. */
    if (member->role != MEMBER_PRIMARY || pulse->epoch != member->epoch ||
        member->state.map == NULL) {
        return;
    }
    uint16_t place = map_find(member->state.map, node->id.bytes);
    if (place == MAP_NOBODY || !member_is_mate(member, place)) {
        return;
    }
    if ((pulse->flags & MEMBER_PULSE_REFUSES) != 0) {
        if (is_required(member, place) || member->state.map->nodes[place].is_reserve) {
            member_refuse_epoch(member, member->state.map->index);
        }
    } else if (pulse->granted_ms != 0 && pulse->granted_ms <= member->now_ms) {
        uint64_t until = pulse->granted_ms + pulse->lease_ms;
        node->mate->granted_until_ms =
            until > node->mate->granted_until_ms ? until : node->mate->granted_until_ms;
    }
}

/* The node is heard, but its last promise has ended: perhaps its disk cannot store a longer one. A
 * node that takes over by force lets its promise end, too, and then refuses at once. */
bool member_holds_up_lease(const struct member *member, const struct member_node *node) {
    uint64_t since_ms = member->lease->asks_since_ms > member->woke_ms
                            ? member->lease->asks_since_ms
                            : member->woke_ms;
    uint64_t until_ms = since_ms + member->timing.lease_ms;
    until_ms = node->mate->granted_until_ms > until_ms ? node->mate->granted_until_ms : until_ms;
    return member->lease->asks_since_ms != 0 &&
           member->now_ms >= until_ms + member->timing.silent_ms;
}

/* ---- the lease of the voters ----
 *
 * A reserve is out of the primary's reach, so it promises nothing, and yet it may be elected. That
 * happens only after the map has shown the primary as failed for member_voters_promise_ms(). So the
 * primary may serve for VOTERS_LEASE_MS from a moment at which the newest map did not show that. A
 * read of the group's log proves such a moment.
 */

static bool has_reserves(const struct member *member) {
    uint16_t me = member_me(member);
    return me != MAP_NOBODY &&
           map_has_reserves(member->state.map, member->state.map->nodes[me].shard);
}

uint64_t member_voters_promise_ms(void) {
    return promise_of(VOTERS_LEASE_MS);
}

static void voters_ask(struct member *member) {
    if (!asks_for_lease(member) || member->log == NULL || !has_reserves(member)) {
        member->lease->voters_ask_ms = 0;
    } else if (member->now_ms >= member->lease->voters_ask_ms) {
        member->lease->voters_ask_ms = member->now_ms + VOTERS_ASK_MS;
        raft_member_read(member->log, member->now_ms);
    }
}

void member_lease_confirmed(struct member *member, uint64_t asked_ms) {
    const struct map_shard *shard = member_shard(member);
    if (shard != NULL && shard->epoch == member->epoch && shard->primary == member_me(member) &&
        !member->state.map->nodes[shard->primary].has_failed &&
        asked_ms + VOTERS_LEASE_MS > member->lease->voters_until_ms) {
        member->lease->voters_until_ms = asked_ms + VOTERS_LEASE_MS;
    }
}

/* ---- all leases together ---- */

/* The end of the shortest promise that this primary needs. */
static uint64_t lease_until(struct member *member) {
    if (!may_lease(member)) {
        return 0;
    }
    uint64_t until = has_reserves(member) ? member->lease->voters_until_ms : UINT64_MAX;
    MEMBER_FOR_MATES(member, i) {
        if (is_required(member, i)) {
            uint64_t granted = member_node_at(member, i)->mate->granted_until_ms;
            until = granted < until ? granted : until;
        }
    }
    return until;
}

void member_lease_settle(struct member *member) {
    if (!asks_for_lease(member)) {
        member->lease->asks_since_ms = 0;
    } else if (member->lease->asks_since_ms == 0) {
        member->lease->asks_since_ms = member->now_ms;
    }
    voters_ask(member);
    /* On its way into another group, what it was promised in the old one still counts. */
    uint64_t until =
        member_me(member) == MAP_NOBODY ? member->lease->lease_until_ms : lease_until(member);
    /* A fenced primary keeps collecting promises, so it can serve as soon as the fence ends. */
    until = member_recovery_fence(member) != NULL ? 0 : until;
    ASSERT(until == 0 || member->role == MEMBER_PRIMARY);
    if (until != member->lease->lease_until_ms) {
        member->lease->lease_until_ms = until;
        member->plan.outlet.lease(member->plan.outlet.context, until);
    }
}
