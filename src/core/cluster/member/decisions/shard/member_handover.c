#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"
#include "core/cluster/member/safety/member_stop.h"

#define ASK_MS 100
/* Writes resume if the successor's replication link has not worked for this time. */
#define UNLINKED_MS 1000
/* CLUSTER FAILOVER waits this long for a replication link: twice the longest reconnect delay. */
#define RECONNECT_MS 4000
#define NO_LINK "ERR The replica has no replication link to its primary"
#define NO_MAJORITY                                                                                \
    "ERR A failover needs a majority of the voters, and they are unreachable. Restart them or, "   \
    "if they are permanently lost, run tarn-cluster recover"
/* Shorter troubles of a disk pass: room that is set aside is given up, or a snapshot lets the log
 * go. */
#define RELIEF_MS 2000
#define RELIEF_RETRY_MS 30000
#define DISK_TRUSTED_MS 30000
/* A primary that is to stop waits so long for a replica without progress: a replica dials again
 * within this time. */
#define COMING_PATIENCE_MS 2000
/* The end of the time to stop is kept for the hand-over itself, and for the votes. */
#define LEAVE_RESERVE_MS 2000

/* CLUSTER FAILOVER, SIGTERM and a disk that takes no writes: a primary makes way
 *
 *   replica -- make way --> primary: its writes wait (role.is_paused)
 *                           the replica holds all of its log
 *                           its lease ends, and it proposes the replica
 *   the entry is applied: the replica serves, the primary follows it and its clients are sent there
 *
 * Until it has proposed, the primary may go on as if nothing had been.
 */

/* ---- the primary ---- */

static const struct map *map_of(const struct member *member) {
    return member->state.map;
}

static uint16_t place_of(const struct member *member, const struct raft_id *id) {
    return map_of(member) == NULL ? (uint16_t)MAP_NOBODY : map_find(map_of(member), id->bytes);
}

void member_hand_begin(struct member *member, const struct raft_id *to) {
    ASSERT(member->role == MEMBER_PRIMARY);
    ASSERT(!member->handover->hand.is_active);
    member->handover->hand = (struct member_wish){
        .is_active = true, .deadline_ms = member->now_ms + member_wish_ms(member)};
    member->handover->hand_to = *to;
    member->handover->hand_asker = RAFT_ID_NONE;
    member->handover->hand_linked_ms = member->now_ms;
}

static void make_way_answer(struct member *member, const struct raft_id *to, uint64_t epoch,
                            const char *error) {
    struct member_message answer = {.kind = MEMBER_MAKE_WAY_ANSWER};
    answer.make_way.epoch = epoch;
    memcpy(answer.make_way.error, error, strnlen(error, MEMBER_ERROR_MAX));
    member_send(member, to, &answer);
}

/* Resumes writes after a temporary failure. A replica that runs CLUSTER FAILOVER gets no error, so
 * it keeps asking. SENTINEL FAILOVER fails with the error. */
static void hand_interrupt(struct member *member, const char *error) {
    member->handover->hand.is_active = false;
    if (!raft_id_is_none(&member->handover->hand_asker)) {
        member_step_down_refuse(member, &member->handover->hand_asker, error);
    }
}

/* Aborts the planned failover, and sends the error to all nodes that wait for it. */
static void hand_end(struct member *member, const char *error) {
    make_way_answer(member, &member->handover->hand_to, member->epoch, error);
    hand_interrupt(member, error);
}

static void hand_done(struct member *member, uint64_t ticket, const char *error) {
    if (error != NULL && member->handover->hand.is_active && ticket == member->epoch) {
        hand_end(member, error);
    }
}

/* Serves no more, and gives its place away. */
static void give_place(struct member *member, const struct member_node *to) {
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    struct buffer changes = BUFFER_EMPTY;
    change->kind = MAP_SUCCEED;
    memcpy(change->node, to->id.bytes, MAP_ID_BYTES);
    memcpy(change->peer, to->pulse.start.bytes, MAP_ID_BYTES);
    change->epoch = member->epoch;
    change->flag = true;
    map_change_write(change, &changes);
    memory_free(change);
    member->handover->hand.is_done = true;
    member_lease_settle(member); /* before anybody hears of it */
    ASSERT(member->lease->lease_until_ms == 0);
    member_propose_changes(member, &changes, hand_done, member->epoch);
}

/* Proposes the successor once it holds the whole log, or gives the hand-over up. Returns true if
 * either happened. */
static bool hand_settle(struct member *member) {
    if (!member->handover->hand.is_active || member->handover->hand.is_done) {
        return false;
    }
    uint16_t place = place_of(member, &member->handover->hand_to);
    if (place == MAP_NOBODY || !member_is_mate(member, place)) {
        /* Writes wait, and other replicas are refused meanwhile. */
        hand_end(member, "ERR The node is no longer a replica of this primary");
        return true;
    }
    if (!map_of(member)->nodes[place].is_in_sync) {
        hand_interrupt(member, "ERR The replica is no longer in sync. Try again");
        return true;
    }
    const struct member_node *to = member_node_find(member, &member->handover->hand_to);
    const struct member_replication *replication = &member->replication;
    if (member_reaches(to) && replication->is_paused && to->replica->is_follower &&
        to->replica->position == replication->position && to->is_heard &&
        to->pulse.epoch == member->epoch && !to->is_pulse_stale &&
        !member->sync->is_sync_proposed) {
        give_place(member, to);
        return true;
    }
    /* A link that has just ended may come back. */
    if (to != NULL && (!member_reaches(to) || map_is_remote(map_of(member), place)) &&
        member_is_silent(member, to, member->timing.silent_ms)) {
        hand_end(member, "ERR The replica is no longer available");
        return true;
    }
    if (to == NULL || !member_lacks_data_link(member, to)) {
        member->handover->hand_linked_ms = member->now_ms;
    } else if (member->now_ms - member->handover->hand_linked_ms >= UNLINKED_MS) {
        hand_interrupt(member, NO_LINK);
        return true;
    }
    if (member->now_ms >= member->handover->hand.deadline_ms) {
        hand_end(member, "ERR Timed out waiting for the replica to catch up with its primary");
        return true;
    }
    return false;
}

/* Begins the requested failover if the replica is in sync and connected. No replica joins the
 * in-sync set while writes are paused, so the pause must not begin earlier. Until then the request
 * is ignored and the replica repeats it, also if this primary has not yet applied the replica's
 * CLUSTER REPLICATE. Only a link that stays down is an error. */
static void hand_begin_if_ready(struct member *member, uint16_t place) {
    struct member_node *node = member_node_at(member, place);
    if (!member_is_mate(member, place)) {
        return;
    }
    if (!member_lacks_data_link(member, node)) {
        node->mate->reconnect_due_ms = 0;
        if (node->replica->is_follower && map_of(member)->nodes[place].is_in_sync) {
            member_hand_begin(member, &node->id);
        }
    } else if (node->mate->reconnect_due_ms == 0 ||
               member->now_ms >= node->mate->reconnect_due_ms + RECONNECT_MS) {
        /* A deadline that passed long ago belongs to an earlier command. */
        node->mate->reconnect_due_ms = member->now_ms + RECONNECT_MS + member->timing.extra_ms;
    } else if (member->now_ms >= node->mate->reconnect_due_ms) {
        node->mate->reconnect_due_ms = 0;
        make_way_answer(member, &node->id, member->epoch, NO_LINK);
    }
}

/* Handles a replica's request for a hand-over, or the primary's refusal. While the replica catches
 * up, writes go on and the replica repeats its request. */
void member_make_way_received(struct member *member, struct member_node *node,
                              const struct member_message *message) {
    uint64_t epoch = message->make_way.epoch;
    if (message->kind == MEMBER_MAKE_WAY_ANSWER) {
        if (member->handover->fail_over.is_active && epoch == member->handover->fail_over_epoch &&
            message->make_way.error[0] != '\0') {
            member_answer(member, &member->handover->fail_over, message->make_way.error);
        }
        return;
    }
    if (epoch != member->epoch) {
        return; /* One of the two is behind. The replica asks again, or hears who took over. */
    }
    uint16_t place = place_of(member, &node->id);
    if (member->role != MEMBER_PRIMARY || place == MAP_NOBODY) {
        make_way_answer(member, &node->id, epoch, "ERR The node is no longer the primary");
    } else if (!member->handover->hand.is_active) {
        hand_begin_if_ready(member, place);
    } else if (!raft_id_equal(&member->handover->hand_to, &node->id)) {
        make_way_answer(member, &node->id, epoch,
                        "ERR A failover to another replica is in progress");
    }
}

/* ---- the replica ---- */

static void put_leavers(const struct member *member, struct map_change *change,
                        struct buffer *changes) {
    const struct map_shard *shard = member_shard(member);
    for (uint16_t i = 0; i < map_of(member)->nodes_count; i++) {
        if (member_is_mate(member, i) && i != shard->primary &&
            map_of(member)->nodes[i].is_in_sync) {
            change->kind = MAP_IN_SYNC;
            memcpy(change->node, map_of(member)->nodes[i].id, MAP_ID_BYTES);
            map_change_write(change, changes);
        }
    }
}

static void force_done(struct member *member, uint64_t ticket, const char *error) {
    if (error != NULL && member->handover->fail_over.is_active &&
        member->handover->fail_over.ticket == ticket) {
        member_answer(member, &member->handover->fail_over, error);
    }
}

/* Nobody is asked but the voters. Others of the set may hold less: they join again. */
static void force(struct member *member) {
    ASSERT(member->now_ms >= member->lease->promised_until_ms);
    ASSERT(member->file.refused_epoch == member->epoch);
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    struct buffer changes = BUFFER_EMPTY;
    change->epoch = member->epoch;
    put_leavers(member, change, &changes);
    memcpy(change->node, member->file.id.bytes, MAP_ID_BYTES);
    if (member->handover->fail_over_how == MEMBER_TAKEOVER) {
        change->kind = MAP_IN_SYNC;
        change->flag = true;
        map_change_write(change, &changes);
    }
    change->kind = MAP_SUCCEED;
    change->flag = false;
    memcpy(change->peer, member->start.bytes, MAP_ID_BYTES);
    map_change_write(change, &changes);
    memory_free(change);
    member->handover->fail_over.is_done = true;
    member_propose_changes(member, &changes, force_done, member->handover->fail_over.ticket);
}

static void force_settle(struct member *member) {
    if (!member->handover->fail_over.is_done &&
        member->now_ms >= member->lease->promised_until_ms) {
        member_refuse_epoch(member, map_of(member)->index);
        const struct member_replication *replication = &member->replication;
        if (member->role == MEMBER_WAITS && replication->is_stopped && replication->is_loaded) {
            force(member);
        }
    }
}

/* Advances CLUSTER FAILOVER on this replica. Returns true if the command was answered. */
static bool fail_over_settle(struct member *member) {
    if (!member->handover->fail_over.is_active) {
        return false;
    }
    if (member->role == MEMBER_PRIMARY) {
        member_answer(member, &member->handover->fail_over, NULL);
        return true;
    }
    if (member->epoch != member->handover->fail_over_epoch) {
        member_answer(member, &member->handover->fail_over,
                      "ERR Another node has become the primary");
        return true;
    }
    if (member->now_ms >= member->handover->fail_over.deadline_ms) {
        const struct raft_id leader = member_leader(member);
        member_answer(member, &member->handover->fail_over,
                      raft_id_is_none(&leader) ? NO_MAJORITY : "ERR The failover timed out");
        return true;
    }
    if (member->handover->fail_over_how != MEMBER_HAND_OVER) {
        force_settle(member);
    } else if (member->handover->make_way_ms == 0 ||
               member->now_ms - member->handover->make_way_ms >= ASK_MS) {
        member->handover->make_way_ms = member->now_ms;
        struct member_message message = {.kind = MEMBER_MAKE_WAY};
        message.make_way.epoch = member->epoch;
        const struct member_node *primary = member_node_at(member, member_shard(member)->primary);
        /* The primary promotes the process that the last pulse names. */
        member_pulse_send(member, primary);
        member_send(member, &primary->id, &message);
    }
    return false;
}

/* NULL, or why the writes of this replica's primary need not wait for it. */
static const char *refusal(const struct member *member, enum member_failover how) {
    const uint16_t me = member_me(member);
    if (how != MEMBER_TAKEOVER && me != MAP_NOBODY && map_is_remote_copy(map_of(member), me)) {
        return "ERR This replica is in another site than its primary. Use tarn-cluster site switch";
    }
    if (how != MEMBER_HAND_OVER || member->replication.disk == MEMBER_DISK_WRITES) {
        return NULL;
    }
    return member->replication.disk == MEMBER_DISK_FULL
               ? "ERR This replica cannot be promoted because its disk is full. Free some disk "
                 "space first"
               : "ERR This replica cannot be promoted because its disk is failing. See its server "
                 "log for the error";
}

void member_fail_over_begin(struct member *member, uint64_t ticket, enum member_failover how) {
    const struct map_shard *shard = member_shard(member);
    const char *refused = refusal(member, how);
    if (shard == NULL || shard->primary == member_me(member)) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket,
                                   "ERR You should send CLUSTER FAILOVER to a replica");
    } else if (member->handover->fail_over.is_active) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket,
                                   "ERR A failover is already in progress");
    } else if (refused != NULL) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket, refused);
    } else {
        member_wish_begin(member, &member->handover->fail_over, ticket, 0);
        member->handover->fail_over_how = how;
        member->handover->fail_over_epoch = shard->epoch;
        member->handover->make_way_ms = 0;
    }
}

/* A disk that was in trouble is trusted again after a while. */
static bool is_trusted(const struct member *member, const struct member_node *node) {
    return member_disk_of(node) == MEMBER_DISK_WRITES &&
           (node->mate->trouble_ms == 0 ||
            member->now_ms - node->mate->trouble_ms >= DISK_TRUSTED_MS);
}

bool member_can_hand_to(struct member *member, uint16_t place) {
    const struct member_node *node = member_node_at(member, place);
    return member_is_mate(member, place) && map_of(member)->nodes[place].is_in_sync &&
           !map_of(member)->nodes[place].no_failover && node->replica->is_follower &&
           node->stops_ms == 0 && !member_lacks_data_link(member, node) &&
           !member_is_silent(member, node, member->timing.silent_ms);
}

/* Chooses among the replicas in sync: first by fitness, then by a trusted disk, and then by the WAL
 * offset. A planned failover waits until its successor has all writes. */
static const struct member_node *successor(struct member *member, bool must_be_trusted) {
    const struct member_node *best = NULL;
    for (uint16_t i = 0; map_of(member) != NULL && i < map_of(member)->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        if (!member_can_hand_to(member, i) || (must_be_trusted && !is_trusted(member, node))) {
            continue;
        }
        int order = best == NULL ? 1 : fitness_compare(node, best);
        if (order == 0) {
            order = is_trusted(member, node) - is_trusted(member, best);
        }
        if (order > 0 || (order == 0 && node->replica->position > best->replica->position)) {
            best = node;
        }
    }
    return best;
}

bool member_hand_to_best(struct member *member, const struct raft_id *asker) {
    const struct member_node *to = successor(member, false);
    if (to == NULL || member_disk_of(to) != MEMBER_DISK_WRITES) {
        return false;
    }
    char asker_text[MAP_ID_TEXT_BYTES];
    char to_text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE,
               "SENTINEL FAILOVER requested on node %s: failing over to replica %s.",
               map_id_format(asker_text, asker->bytes), map_id_format(to_text, to->id.bytes));
    member_hand_begin(member, &to->id);
    member->handover->hand_asker = *asker;
    return true;
}

/* ---- a disk that takes no writes ----
 *
 * A primary whose disk has been full, or has failed, for RELIEF_MS hands over by itself to a
 * replica that can write. This cannot go to and fro: see is_trusted(). An attempt that failed is
 * repeated after RELIEF_RETRY_MS.
 */

/* Notes which disks of the shard take no writes. */
static void note_troubles(struct member *member) {
    const struct map *map = map_of(member);
    MAP_FOR_SHARD(map, map->nodes[member_me(member)].shard, i) {
        struct member_node *node = member_node_at(member, i);
        if (member_disk_of(node) != MEMBER_DISK_WRITES) {
            node->mate->trouble_ms = member->now_ms;
        }
    }
    if (member->role != MEMBER_PRIMARY || member->replication.disk == MEMBER_DISK_WRITES) {
        member->handover->trouble_since_ms = 0;
    } else if (member->handover->trouble_since_ms == 0) {
        member->handover->trouble_since_ms = member->now_ms;
    }
}

/* A leader has to write what it proposes. If its disk fails, it asks another voter once to lead. */
static bool gives_leadership(struct member *member, uint64_t trouble_ms) {
    return member->replication.disk == MEMBER_DISK_FAILS && member_leads(member) &&
           trouble_ms < RELIEF_MS + member->timing.election_ms && member_transfer(member);
}

/* Begins that hand-over when it is due. A hung disk cannot drain its writes: see member_yield.c. */
static bool relief_settle(struct member *member) {
    note_troubles(member);
    uint64_t trouble_ms = member->handover->trouble_since_ms == 0
                              ? 0
                              : member->now_ms - member->handover->trouble_since_ms;
    if (trouble_ms < RELIEF_MS || member->now_ms < member->handover->relief_ms ||
        member->handover->hand.is_active || member->disk->is_disk_hung) {
        return false;
    }
    const struct member_node *to = successor(member, true);
    if (to == NULL || gives_leadership(member, trouble_ms)) {
        return false;
    }
    bool fails = member->replication.disk == MEMBER_DISK_FAILS;
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_WARNING,
               "This primary accepts no writes because its disk %s. Failing over to replica %s.",
               fails ? "is failing" : "is full", map_id_format(text, to->id.bytes));
    member->handover->relief_ms = member->now_ms + RELIEF_RETRY_MS;
    member_hand_begin(member, &to->id);
    return true;
}

/* Returns when the replica last received more of the WAL, even part of a write, or had all of
 * it. */
static uint64_t received_ms(const struct member_node *node) {
    return node->replica->progress.partial_ms > node->replica->moved_ms
               ? node->replica->progress.partial_ms
               : node->replica->moved_ms;
}

bool member_relief_is_stuck(const struct member *member) {
    if (!member->handover->hand.is_active || member->handover->hand.is_done ||
        member->handover->trouble_since_ms == 0 || member->now_ms >= member->handover->relief_ms) {
        return false;
    }
    const uint64_t began_ms = member->handover->relief_ms - RELIEF_RETRY_MS;
    const struct member_node *to = member_node_find(member, &member->handover->hand_to);
    return to != NULL && member->now_ms - began_ms >= member->timing.failed_ms &&
           (to->replica->position >= member->replication.position ||
            member->now_ms - received_ms(to) >= member->timing.failed_ms);
}

/* ---- a switchover of the sites ---- */

/* Begins a planned failover from a primary in the standby site to the fittest in-sync replica in
 * the home site. After a failed attempt, writes run for a while. */
static bool switchover_settle(struct member *member) {
    const struct map *map = map_of(member);
    uint64_t *due_ms = &member->handover->hand_due_ms;
    if (member->handover->hand.is_active) {
        *due_ms = member->now_ms + member_sites_patience_ms(member);
    }
    if (member->role != MEMBER_PRIMARY || !map_is_standby(map, member_me(member)) ||
        member->now_ms < *due_ms) {
        return false;
    }
    const struct member_node *best = NULL;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (!map_is_standby(map, i) && map->nodes[i].is_in_sync && node->replica->is_follower &&
            !node->mate->is_leaving && node->stops_ms == 0 && member_is_heard(member, node) &&
            member_disk_of(node) == MEMBER_DISK_WRITES &&
            (best == NULL || fitness_compare(node, best) > 0)) {
            best = node;
        }
    }
    if (best == NULL) {
        return false;
    }
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_NOTICE, "Failing over to replica %s in the home site, %s.",
               map_id_format(text, best->id.bytes), map_site_name(map, map->sites.home));
    member_hand_begin(member, &best->id);
    return true;
}

/* ---- before the node stops ---- */

/* The others may need this vote: member_voters.c. */
static bool is_needed(const struct member *member) {
    return member_votes_with(member) > 0 && !member->handover->is_spared;
}

/* Passes this node's leadership and vote on before shutdown. In a cluster of two nodes, the other
 * node becomes the only voter. Returns true while the shutdown must wait for such a change. */
static bool leave_vote(struct member *member) {
    if (!member_leads(member)) {
        return is_needed(member);
    }
    if (member->leads_since_ms == 0) {
        return true; /* Just elected, it may not have heard those that it can hand over to. */
    }
    if (member_votes_with(member) > 2) {
        member->handover->leave.is_done =
            member->handover->leave.is_done || member_transfer(member);
        /* If only nodes without a vote stay, one of them gets a vote first. */
        return member->handover->leave.is_done || member_can_retire(member, &member->file.id);
    }
    if (member_can_retire(member, &member->file.id)) {
        member_retire(member, &member->file.id);
        member->handover->leave.is_done = true;
    } else if (member_votes_with(member) == 1) {
        /* No node is left that could take the only vote, so waiting cannot help. */
        member->handover->leave.is_done = false;
    }
    return member->handover->leave.is_done;
}

/* Most of the voters are gone, perhaps all are told to end: nothing can be handed over. */
static bool nobody_leads(const struct member *member) {
    return member_lacks_votes(member) ||
           (member->lost_ms != 0 &&
            member->now_ms - member->lost_ms >= 2 * member->timing.election_ms);
}

/* Whether the replica could succeed this primary once it is in sync. The last pulse of a silent
 * replica may be of an earlier process, so then only its link to the log counts. */
static bool may_come(struct member *member, uint16_t place) {
    const struct member_node *node = member_node_at(member, place);
    if (map_of(member)->nodes[place].no_failover || !site_copies_may_join(member, place)) {
        return false;
    }
    if (member_is_silent(member, node, member->timing.silent_ms)) {
        return node->replica->is_follower || member->replication.is_copying;
    }
    return node->stops_ms == 0 && member_disk_of(node) == MEMBER_DISK_WRITES;
}

uint64_t member_coming_ms(const struct member *member, const struct member_node *node) {
    if (member_is_silent(member, node, member->timing.silent_ms)) {
        return 0;
    }
    if (node->replica->is_follower) {
        bool is_behind =
            node->replica->position < node->mate->mark || !member_lag_admits(member, node, true) ||
            (node->mate->heir_reading != 0 && node->replica->position < node->mate->heir_mark);
        /* After a full copy, a replica reports no position until its snapshot is on disk. */
        return !is_behind ? 0 : node->replica->position == 0 ? member->now_ms : received_ms(node);
    }
    bool loads = (node->pulse.flags & MEMBER_PULSE_LOADING) != 0;
    return loads || member->replication.is_copying ? member->now_ms : 0;
}

/* Notes the progress of replicas on their way into the in-sync set. Returns true if this primary is
 * to serve on and wait for one of them. If `ready` could take over now, only a replica that spares
 * the shard an eviction is awaited. */
static bool await_successor(struct member *member, const struct member_node *ready) {
    uint64_t began_ms = member_self(member)->stops_ms;
    uint64_t reserve_ms = (member->handover->leave.deadline_ms - began_ms) / 4;
    reserve_ms = reserve_ms < LEAVE_RESERVE_MS ? reserve_ms : LEAVE_RESERVE_MS;
    bool is_any_coming = false;
    uint64_t last_ms =
        member->handover->coming_ms != 0 ? member->handover->coming_ms : member->now_ms;
    MEMBER_FOR_MATES(member, i) {
        const struct member_node *node = member_node_at(member, i);
        if (may_come(member, i) &&
            (ready == NULL || member_stop_is_worth_waiting(member, ready, node))) {
            uint64_t ms = member_coming_ms(member, node);
            last_ms = ms > last_ms ? ms : last_ms;
            is_any_coming = true;
        }
    }
    if (!is_any_coming || member->now_ms + reserve_ms >= member->handover->leave.deadline_ms) {
        return false;
    }
    if (member->handover->coming_ms == 0) {
        member_say(member, MEMBER_NOTICE,
                   "No replica %scan take over yet. This primary keeps serving clients while a "
                   "replica catches up.",
                   ready == NULL ? "" : "with enough memory ");
    }
    member->handover->coming_ms = last_ms;
    /* A replica needs a heartbeat to promise, and another one to be seen in the set. */
    return member->now_ms - last_ms < COMING_PATIENCE_MS + 2 * member->timing.heartbeat_ms;
}

/* Takes the next step before the node stops: a successor for its shard, then its vote. */
static bool leave_settle(struct member *member) {
    if (!member->handover->leave.is_active) {
        return false;
    }
    if (nobody_leads(member) && !member->identity->needs_mark) {
        member_answer(member, &member->handover->leave, "ERR The cluster no longer has a leader");
        return true;
    }
    if (member->now_ms >= member->handover->leave.deadline_ms) {
        bool lacks_votes = member->role != MEMBER_PRIMARY && is_needed(member);
        member_answer(member, &member->handover->leave,
                      lacks_votes ? "ERR Too few voters are left: without this node the cluster "
                                    "loses its majority, and primaries may return CLUSTERDOWN"
                                  : "ERR The planned failover timed out");
        return true;
    }
    if (member->handover->hand.is_active) {
        return false;
    }
    const struct member_node *to = member->role == MEMBER_PRIMARY ? successor(member, false) : NULL;
    if (member->role == MEMBER_PRIMARY && await_successor(member, to)) {
        return false;
    }
    if (to != NULL) {
        member_hand_begin(member, &to->id);
        return true;
    }
    if (leave_vote(member)) {
        return false;
    }
    member_answer(member, &member->handover->leave, NULL);
    return true;
}

void member_leave_begin(struct member *member, uint64_t ticket, uint64_t timeout_ms) {
    member_wish_begin(member, &member->handover->leave, ticket, timeout_ms);
    member->handover->is_spared = false;
    member->handover->coming_ms = 0;
    member_self(member)->stops_ms = member->now_ms;
    member->is_beating = true;
}

void member_leave_cancel(struct member *member) {
    member_self(member)->stops_ms = 0;
    if (member->handover->leave.is_active) {
        member_answer(member, &member->handover->leave,
                      "ERR The shutdown of this node was canceled");
    }
}

/* Ends the requests of a node that is joining a group, whose map may never arrive. Only a primary
 * or a voter delays its shutdown for the map. Returns true if a request was answered. */
static bool settle_without_map(struct member *member) {
    static const char error[] = "ERR Timed out waiting for the cluster topology";
    const bool has_duties = member->role == MEMBER_PRIMARY || member_votes_with(member) > 0;
    if (member->handover->leave.is_active &&
        (!has_duties || member->now_ms >= member->handover->leave.deadline_ms)) {
        member_answer(member, &member->handover->leave, has_duties ? error : NULL);
        return true;
    }
    if (member->handover->fail_over.is_active &&
        member->now_ms >= member->handover->fail_over.deadline_ms) {
        member_answer(member, &member->handover->fail_over, error);
        return true;
    }
    return false;
}

bool member_handover_settle(struct member *member) {
    if (member->state.map == NULL || member_me(member) == MAP_NOBODY) {
        return settle_without_map(member);
    }
    bool has_fail_over = fail_over_settle(member);
    bool has_leave = leave_settle(member);
    bool has_relief = relief_settle(member) || switchover_settle(member);
    has_relief |= member_memory_settle(member);
    return hand_settle(member) || has_fail_over || has_leave || has_relief;
}
