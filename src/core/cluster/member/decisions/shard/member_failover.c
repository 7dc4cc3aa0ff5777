#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"

/* How an election goes:
 *
 *   the leader misses a shard's primary (silent, or it has started and waits)
 *     -> its pulses ask the shard's nodes to report
 *   a replica that does not hear its primary either, and whose promise to it is over,
 *     -> refuses the epoch for good, also after a restart: it grants no lease, and follows nobody
 *     -> reports, once what it holds does not grow any more
 *   the leader, when enough have reported
 *     -> one entry: the one that holds most succeeds, who holds less leaves the in-sync set
 *
 * If the in-sync set cannot elect anybody, the shard's reserves take part. They have promised
 * nothing, so the primary's lease must be over: the primary has reported itself, or the map has
 * shown it as failed for as long as the voters' lease lasts (member_lease.c).
 *
 * A node that is rolled back (member_watermarks.h) may lack writes that it has acknowledged. Its
 * report counts only as a last resort, when no other member is left to wait for.
 */

/* For this long after a node has yielded, its memory and disk give it no advantage. */
#define YIELD_REMEMBERED_MS 60000

/* ---- a node of the shard ---- */

/* On disk before it reports: after a restart this node could follow that primary again, and confirm
 * writes that the successor lacks. The election does not wait for a disk that takes no writes: with
 * such a disk no process of this node starts. */
static void refusal_set(struct member *member, uint64_t epoch, uint64_t map_index) {
    member->file.refused_epoch = epoch;
    member->file.refused_index = map_index;
    (void)member_file_save(member->plan.disk, &member->file);
}

/* A primary does not wait for its stalled disk: a restart ends its epoch in any case. */
void member_refuse_epoch(struct member *member, uint64_t map_index) {
    if (member->role == MEMBER_PRIMARY && member->disk->is_disk_stalled) {
        member->file.refused_epoch = member->epoch;
        member->file.refused_index = map_index;
    } else if (member->file.refused_epoch != member->epoch) {
        refusal_set(member, member->epoch, map_index);
    }
}

/* The map that this node knows is as new as that one, and has it neither in sync nor as a
 * reserve. */
static bool is_in_no_set(const struct member *member, uint64_t map_index) {
    const struct map *map = member->state.map;
    const struct map_node *me = &map->nodes[member_me(member)];
    return map->index >= map_index && !me->is_in_sync && !me->is_reserve;
}

void member_refusal_settle(struct member *member) {
    if (member->epoch != 0 && member->file.refused_epoch == member->epoch &&
        is_in_no_set(member, member->file.refused_index) &&
        !member->handover->fail_over.is_active) {
        refusal_set(member, 0, 0);
    }
}

/* The leader asks for a report. A reserve waits until the primary has failed, yields or is rolled
 * back: a primary that has only restarted goes on without an election among the reserves. */
void member_reports_asked(struct member *member, const struct member_pulse *pulse) {
    const struct map_shard *shard = member_shard(member);
    if (shard == NULL || pulse->asked_epoch == 0 || pulse->asked_epoch != shard->epoch ||
        shard->primary == member_me(member) || is_in_no_set(member, pulse->asked_index)) {
        return;
    }
    const struct member_node *primary = member_node_at(member, shard->primary);
    bool is_gone = member_is_silent(member, primary, member->timing.silent_ms) ||
                   (primary->pulse.flags & MEMBER_PULSE_WAITS) != 0;
    const struct map_node *nodes = member->state.map->nodes;
    bool is_needed = !nodes[member_me(member)].is_reserve || nodes[shard->primary].has_failed ||
                     (primary->pulse.flags & MEMBER_PULSE_YIELDS) != 0 ||
                     primary->pulse.rollback != ROLLBACK_NONE;
    if (is_gone && is_needed && member->now_ms >= member->lease->promised_until_ms) {
        member_refuse_epoch(member, pulse->asked_index);
    }
}

void member_failover_explain(struct member *member) {
    const struct map *map = member->state.map;
    const struct map_shard *shard = member_shard(member);
    uint16_t me = member_me(member);
    if (shard == NULL || shard->primary == me || !map->nodes[shard->primary].has_failed ||
        map->nodes[me].is_in_sync || map->nodes[me].is_reserve || shard->slots == 0 ||
        map_is_remote(map, me) || member->told->explained_epoch == shard->epoch) {
        return;
    }
    member->told->explained_epoch = shard->epoch;
    member_say(member, MEMBER_WARNING,
               "The primary has failed, and this replica does not take its place because it was "
               "not yet in sync and may be missing acknowledged writes. If the primary is "
               "permanently lost, run tarn-cluster recover.");
}

/* ---- the leader ---- */

struct election {
    const struct map *map;
    uint16_t shard;
    uint64_t epoch;
    bool has_reserves;    /* they count as members */
    bool has_rolled_back; /* the reports of such nodes count */
    uint32_t members;     /* of the in-sync set */
    uint32_t reports;
    uint32_t above;   /* of these, hold more than the best: they take over by hand only */
    uint32_t awaited; /* could report, and have not */
    bool is_contradicted;
    uint16_t best;
};

static bool is_of_epoch(const struct election *election, const struct member_node *node) {
    return node->is_heard && node->pulse.epoch == election->epoch;
}

static bool has_reported(struct member *member, const struct election *election,
                         const struct member_node *node) {
    return is_of_epoch(election, node) && (node->pulse.flags & MEMBER_PULSE_REPORTS) != 0 &&
           !member_is_silent(member, node, member->timing.silent_ms);
}

/* Whether the election disregards the node's report. */
static bool is_distrusted(const struct election *election, const struct member_node *node) {
    return node->pulse.rollback != ROLLBACK_NONE && !election->has_rolled_back;
}

/* Whom the leader misses: silent, or waiting. */
static bool is_missing(struct member *member, const struct election *election) {
    const struct member_node *primary =
        member_node_at(member, election->map->shards[election->shard].primary);
    return member_is_silent(member, primary, member->timing.silent_ms) ||
           (is_of_epoch(election, primary) && (primary->pulse.flags & MEMBER_PULSE_WAITS) != 0);
}

/* Orders two reports by their data. A restored WAL of another history may belong to another shard,
 * so it is preferred only to a node that has started without data of any epoch. */
static int compare(const struct member_node *a, const struct member_node *b) {
    const int order = (b->pulse.rollback == ROLLBACK_OTHER_HISTORY) -
                      (a->pulse.rollback == ROLLBACK_OTHER_HISTORY);
    if (order != 0 && (a->pulse.history_epoch == 0) == (b->pulse.history_epoch == 0)) {
        return order;
    }
    if (a->pulse.history_epoch != b->pulse.history_epoch) {
        return a->pulse.history_epoch < b->pulse.history_epoch ? -1 : 1;
    }
    return a->pulse.position == b->pulse.position  ? 0
           : a->pulse.position < b->pulse.position ? -1
                                                   : 1;
}

/* Whether electing the node could lose writes merely because the link between the sites is down.
 * Without a write quorum, the primary does not wait for the remote members of a switchover. */
static bool may_be_cut_off(struct member *member, const struct election *election, uint16_t i) {
    const struct map_shard *shard = &election->map->shards[election->shard];
    return shard->quorum <= 1 && map_is_remote(election->map, i) &&
           !has_reported(member, election, member_node_at(member, shard->primary));
}

/* Whether the node's options and site allow it to be elected. */
static bool may_succeed(struct member *member, const struct election *election, uint16_t i) {
    return (!election->map->nodes[i].no_failover ||
            election->map->shards[election->shard].primary == i) &&
           !may_be_cut_off(member, election, i);
}

static bool has_just_yielded(const struct member *member, const struct member_node *node) {
    return node->election->yielded_ms != 0 &&
           member->now_ms - node->election->yielded_ms < YIELD_REMEMBERED_MS;
}

/* Whether candidate `i` is preferred to the best one so far, which has the same data. The node with
 * more memory or the better disk wins, unless it has just yielded: its links may still be broken.
 * Otherwise the primary goes on, or else the node whose last yield is longer ago. */
static bool wins_tie(struct member *member, const struct election *election, uint16_t i) {
    const struct member_node *node = member_node_at(member, i);
    const struct member_node *best = member_node_at(member, election->best);
    const int fitness = fitness_compare(node, best);
    if (fitness != 0 && !has_just_yielded(member, fitness > 0 ? node : best)) {
        return fitness > 0;
    }
    return map_is_primary(election->map, i) ||
           (!map_is_primary(election->map, election->best) &&
            node->election->yielded_ms < best->election->yielded_ms);
}

/* Counts one member, and makes it the best candidate if it has the most data. */
static void look_at(struct member *member, struct election *election, uint16_t i) {
    struct member_node *node = member_node_at(member, i);
    election->members++;
    if (has_reported(member, election, node)) {
        if (is_distrusted(election, node)) {
            return;
        }
        election->reports++;
        if ((node->pulse.flags & MEMBER_PULSE_YIELDS) != 0) {
            node->election->yielded_ms = member->now_ms;
            return;
        }
        if (!may_succeed(member, election, i)) {
            return;
        }
        if (election->best == MAP_NOBODY) {
            election->best = i;
            return;
        }
        const int order = compare(node, member_node_at(member, election->best));
        if (order > 0 || (order == 0 && wins_tie(member, election, i))) {
            election->best = i;
        }
    } else if (is_of_epoch(election, node) &&
               !member_is_silent(member, node, member->timing.silent_ms) &&
               (node->pulse.flags & MEMBER_PULSE_LOADING) == 0) {
        election->awaited += !member_disk_hangs(node);
        election->is_contradicted |= (node->pulse.flags & MEMBER_PULSE_HEARS_PRIMARY) != 0;
    } else if (!is_of_epoch(election, node) &&
               !member_is_silent(member, node, member->timing.silent_ms)) {
        /* A new leader has yet to hear this node. A primary that has restarted may have an old WAL,
         * so its report must not decide the election first. */
        const uint16_t primary = election->map->shards[election->shard].primary;
        election->awaited += has_reported(member, election, member_node_at(member, primary));
    }
}

static bool is_of_set(const struct election *election, uint16_t i) {
    const struct map_node *node = &election->map->nodes[i];
    return node->is_in_sync || (election->has_reserves && node->is_reserve);
}

/* Counts the members' reports, and finds the best candidate. A candidate without a synced WAL may
 * have lost its data unnoticed, so it is rejected if a rolled-back node holds more. */
static void election_hold(struct member *member, struct election *election) {
    const struct map *map = election->map;
    MAP_FOR_SHARD(map, election->shard, i) {
        if (is_of_set(election, i)) {
            look_at(member, election, i);
        }
    }
    MAP_FOR_SHARD(map, election->shard, i) {
        const struct member_node *node = member_node_at(member, i);
        if (election->best == MAP_NOBODY || !is_of_set(election, i) ||
            !has_reported(member, election, node) ||
            compare(node, member_node_at(member, election->best)) <= 0) {
            continue;
        }
        if (!is_distrusted(election, node)) {
            election->above++;
        } else if (member_node_at(member, election->best)->pulse.watermark.position == 0) {
            election->best = MAP_NOBODY;
        }
    }
}

/* Every acknowledged write is held by `quorum` members, or by all; so of this many one holds it,
 * and if none of them holds more than the best, that does. */
uint32_t member_reports_needed(const struct map_shard *shard, uint32_t members) {
    if (shard->lacks_member) {
        return members;
    }
    return shard->quorum <= 1 || shard->quorum > members ? 1 : members - shard->quorum + 1;
}

static bool has_result(const struct election *election) {
    return election->best != MAP_NOBODY &&
           election->reports - election->above >=
               member_reports_needed(&election->map->shards[election->shard], election->members);
}

static void put_change(const struct election *election, struct map_change *change, uint16_t node,
                       struct buffer *changes) {
    memcpy(change->node, election->map->nodes[node].id, MAP_ID_BYTES);
    change->epoch = election->epoch;
    map_change_write(change, changes);
}

/* Whether the node is in the successor's in-sync set: it has reported as much of the log. A node
 * with a hung disk would only hold up the successor. */
static bool stays_in_sync(struct member *member, const struct election *election, uint16_t i) {
    const struct member_node *node = member_node_at(member, i);
    return is_of_set(election, i) && has_reported(member, election, node) &&
           compare(node, member_node_at(member, election->best)) == 0 &&
           (i == election->best || !member_disk_hangs(node));
}

/* Whether the members that leave the set become reserves. An old primary that reports may have
 * yielded to a network fault that will also isolate its successor. With a quorum above two, the
 * reserves can hold an election even without both the old primary and its successor. */
static bool leaves_reserves(struct member *member, const struct election *election) {
    const struct map_shard *shard = &election->map->shards[election->shard];
    uint32_t staying = 0;
    MAP_FOR_SHARD(election->map, election->shard, i) {
        staying += stays_in_sync(member, election, i);
    }
    return staying < shard->quorum && staying < election->members && shard->slots > 0 &&
           (shard->quorum > 2 ||
            has_reported(member, election, member_node_at(member, shard->primary)));
}

/* Writes the changes that make the successor's in-sync set. */
static void put_members(struct member *member, const struct election *election,
                        struct map_change *change, struct buffer *changes) {
    const struct map *map = election->map;
    const struct map_shard *shard = &map->shards[election->shard];
    bool makes_reserves = leaves_reserves(member, election);
    MAP_FOR_SHARD(map, election->shard, i) {
        bool stays = stays_in_sync(member, election, i);
        bool is_reserve = !stays && makes_reserves;
        if (stays != map->nodes[i].is_in_sync && (i != shard->primary || is_reserve)) {
            change->kind = is_reserve ? MAP_RESERVE : MAP_IN_SYNC;
            change->flag = stays;
            put_change(election, change, i, changes);
        }
    }
}

/* Proposes the result of the election. */
static void decide(struct member *member, const struct election *election) {
    ASSERT(member->leads_since_ms != 0);
    ASSERT(is_of_set(election, election->best));
    ASSERT(has_reported(member, election, member_node_at(member, election->best)));
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    struct buffer changes = BUFFER_EMPTY;
    uint16_t was = election->map->shards[election->shard].primary;
    struct member_node *primary = member_node_at(member, was);
    const struct member_node *best = member_node_at(member, election->best);
    put_members(member, election, change, &changes);
    if (member_is_silent(member, primary, member->timing.silent_ms)) {
        change->kind = MAP_NODE_HEALTH;
        change->flag = true;
        put_change(election, change, was, &changes);
    }
    change->kind = MAP_SUCCEED;
    memcpy(change->peer, best->pulse.start.bytes, MAP_ID_BYTES);
    change->flag = has_reported(member, election, primary) && compare(primary, best) == 0 &&
                   (primary == best || !member_disk_hangs(primary));
    put_change(election, change, election->best, &changes);
    memory_free(change);
    primary->election->proposed_ms = member->now_ms;
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, election->has_rolled_back ? MEMBER_WARNING : MEMBER_NOTICE,
               "Promoting node %s to primary of its shard: %u of %u nodes reported their "
               "replication offset.%s",
               map_id_format(text, best->id.bytes), election->reports, election->members,
               election->has_rolled_back
                   ? " Some were restored or damaged, so acknowledged writes may be lost."
                   : "");
    member_lead_changes(member, &changes);
}

/* Notes since when the map shows the primary as failed, while this node leads. */
static void note_failure(const struct member *member, struct member_node *primary,
                         bool has_failed) {
    if (!has_failed) {
        primary->election->failed_ms = 0;
    } else if (primary->election->failed_ms < member->leads_since_ms) {
        primary->election->failed_ms = member->now_ms;
    }
}

/* Whether the primary has no lease of the voters, and cannot get one before the next entry. An
 * entry that is not applied yet may say that the primary is heard again. */
static bool has_lost_voters(struct member *member, const struct election *election,
                            const struct member_node *primary) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    return status.applied == status.last_index &&
           (has_reported(member, election, primary) ||
            (primary->election->failed_ms != 0 &&
             member->now_ms - primary->election->failed_ms >= member_voters_promise_ms()));
}

/* Holds the election in the in-sync set, and also among the reserves if that yields no intact
 * winner. */
static struct election count_reports(struct member *member, const struct election *blank,
                                     const struct member_node *primary) {
    struct election election = *blank;
    election_hold(member, &election);
    if ((has_result(&election) &&
         member_node_at(member, election.best)->pulse.rollback == ROLLBACK_NONE) ||
        !map_has_reserves(election.map, election.shard)) {
        return election;
    }
    struct election wider = *blank;
    if (!has_lost_voters(member, &election, primary)) {
        return wider;
    }
    wider.has_reserves = true;
    election_hold(member, &wider);
    return has_result(&wider) ? wider : election;
}

/* Notes whether a member or reserve is down or loading. Returns true if one may still report. A
 * node that runs without reporting, as in an unfinished full sync, is awaited only for a while. */
static bool await_members(struct member *member, const struct election *election,
                          struct election_peer *primary) {
    bool lacks_report = false;
    MAP_FOR_SHARD(election->map, election->shard, i) {
        const struct map_node *place = &election->map->nodes[i];
        const struct member_node *node = member_node_at(member, i);
        if ((place->is_in_sync || place->is_reserve) && !place->listing.is_replaced &&
            !has_reported(member, election, node)) {
            lacks_report = true;
            if (!member_is_heard(member, node) || (node->pulse.flags & MEMBER_PULSE_LOADING) != 0) {
                primary->incomplete_ms = member->now_ms;
            }
        }
    }
    return lacks_report && member->now_ms - primary->incomplete_ms < member_wish_ms(member);
}

/* Returns a possible candidate that is loading data which the best one lacks, or NULL. This matters
 * only if the best one has no synced WAL: after a restart it is ready first, but with an old
 * snapshot or with nothing. */
static const struct member_node *find_loading_copy(struct member *member,
                                                   const struct election *election) {
    const struct member_node *best = member_node_at(member, election->best);
    const bool is_empty = best->pulse.history_epoch == 0;
    if (best->pulse.watermark.position != 0) {
        return NULL;
    }
    MAP_FOR_SHARD(election->map, election->shard, i) {
        const struct member_node *node = member_node_at(member, i);
        const bool is_loading = member_is_heard(member, node) &&
                                (node->pulse.flags & MEMBER_PULSE_LOADING) != 0 &&
                                !member_disk_hangs(node);
        if (is_loading && is_of_set(election, i) && may_succeed(member, election, i) &&
            (is_empty || node->watermark.position > best->pulse.position)) {
            return node;
        }
    }
    return NULL;
}

/* Returns true if an election that has a result must wait for a loading node, and logs that once.
 * The time allowed for that node's report begins when it has loaded. */
static bool await_loading(struct member *member, const struct election *election,
                          struct election_peer *primary) {
    const struct member_node *node = find_loading_copy(member, election);
    if (node == NULL) {
        return false;
    }
    if (primary->loading_epoch != election->epoch) {
        primary->loading_epoch = election->epoch;
        char text[MAP_ID_TEXT_BYTES];
        member_say(member, MEMBER_NOTICE,
                   "A failover is waiting for node %s, which is loading and may have newer data.",
                   map_id_format(text, node->id.bytes));
    }
    primary->missing_ms = member->now_ms;
    return true;
}

/* Replaces the shard's primary if it is missing, and enough members have reported. A leader that
 * receives nothing decides nothing: its entries may still arrive, and the next leader would commit
 * them. */
static void lead_shard(struct member *member, uint16_t shard) {
    struct election election = {.map = member->state.map,
                                .shard = shard,
                                .epoch = member->state.map->shards[shard].epoch,
                                .best = MAP_NOBODY};
    struct member_node *primary = member_node_at(member, election.map->shards[shard].primary);
    note_failure(member, primary,
                 election.map->nodes[election.map->shards[shard].primary].has_failed);
    if (!is_missing(member, &election)) {
        primary->election->missing_epoch = 0;
        return;
    }
    if (primary->election->missing_epoch != election.epoch) {
        primary->election->missing_epoch = election.epoch;
        primary->election->missing_ms = member->now_ms;
        primary->election->incomplete_ms = member->now_ms;
        primary->election->proposed_ms = 0;
        member->is_beating = true;
    }
    struct election blank = election;
    election = count_reports(member, &blank, primary);
    if (!has_result(&election) && !await_members(member, &blank, primary->election)) {
        blank.has_rolled_back = true;
        election = count_reports(member, &blank, primary);
    }
    if (has_result(&election) && await_loading(member, &election, primary->election)) {
        return;
    }
    bool waits = election.awaited > 0 &&
                 member->now_ms - primary->election->missing_ms < 2 * member->timing.lease_ms;
    bool was_proposed =
        primary->election->proposed_ms != 0 &&
        member->now_ms - primary->election->proposed_ms < member->timing.election_ms;
    if (has_result(&election) && !waits && !election.is_contradicted && !was_proposed &&
        member_hears_voters(member) && !site_may_be_superseded(member)) {
        decide(member, &election);
    }
}

uint64_t member_epoch_asked(struct member *member, const struct member_node *node) {
    uint16_t place = map_find(member->state.map, node->id.bytes);
    if (member->leads_since_ms == 0 || place == MAP_NOBODY ||
        (map_is_remote_copy(member->state.map, place) &&
         !member->state.map->nodes[place].is_reserve)) {
        return 0;
    }
    const struct map_shard *shard =
        &member->state.map->shards[member->state.map->nodes[place].shard];
    const struct member_node *primary = member_node_at(member, shard->primary);
    return primary->election->missing_epoch == shard->epoch ? shard->epoch : 0;
}

void member_failover_lead(struct member *member) {
    if (member->leads_since_ms == 0 || member->state.merge.number != 0) {
        return;
    }
    member_pulse_own(member);
    const struct map *map = map_borrow(member->state.map);
    for (uint16_t shard = 0; shard < map->nodes_count && member->state.map == map; shard++) {
        if (map->shards[shard].epoch != 0) {
            lead_shard(member, shard);
        }
    }
    /* The leader may be one of those that are asked. */
    struct member_pulse own = {.asked_epoch = member_epoch_asked(member, member_self(member)),
                               .asked_index = map->index};
    member_reports_asked(member, &own);
    map_return((struct map *)map);
}
