#include "core/cluster/member/decisions/sites/member_sites.h"
#include "base/compare.h"
#include "base/hash/hash.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/shard_safety.h"

#include <stdio.h>

/* Added to cluster-node-timeout. It covers several TCP retransmissions on a long link. */
#define EXTRA_PATIENCE_MS 2000
/* A remote node reports its progress this often, because migrations and clients wait for it. */
#define REPORT_MS 20
/* A rejected cluster-site is proposed again after this time. */
#define NAME_RETRY_MS 10000

void member_sites_open(struct member *member) {
    member->sites->told = STANDBY_PROGRESS_NONE;
}

uint64_t member_sites_patience_ms(const struct member *member) {
    return member->timing.failed_ms + EXTRA_PATIENCE_MS;
}

/* Whether this node is not in the site of its primary. */
static bool is_remote(const struct member *member) {
    const uint16_t me = member_me(member);
    return me != MAP_NOBODY && map_is_remote(member->state.map, me);
}

uint64_t member_reading_period_ms(const struct member *member) {
    const uint64_t needed_ms = is_remote(member) ? REPORT_MS : member_lag_reading_ms(member);
    return SMALLER(needed_ms, member->timing.heartbeat_ms);
}

/* ---- messages ---- */

/* Whether the node is in the other site, and this one hears it. */
static bool hears_across(const struct member *member, const struct raft_id *id) {
    const struct member_node *node = member_node_find(member, id);
    const uint16_t place = map_find(member->state.map, id->bytes);
    return node != NULL && place != MAP_NOBODY && member_is_heard(member, node) &&
           !map_same_site(member->state.map, place, member_me(member));
}

/* Whether this node hears a leader in the other site. During a switchover the leader may be in this
 * site, so a primary that has already moved counts too. */
static bool hears_other_site(const struct member *member) {
    const struct map *map = member->state.map;
    const struct raft_id leader = member_leader(member);
    struct raft_id primary;
    memcpy(primary.bytes, map->nodes[member_shard(member)->primary].id, MAP_ID_BYTES);
    return hears_across(member, &leader) ||
           (map->sites.is_switching && hears_across(member, &primary));
}

struct site_message member_sites_describe(const struct member *member,
                                          enum site_message_kind kind) {
    const struct member_replication *replication = &member->replication;
    return (struct site_message){
        .kind = kind,
        .flags = (replication->is_loaded && replication->is_whole ? SITE_IS_WHOLE : 0U) |
                 (replication->lacks_base ? 0U : SITE_HAS_BASE) |
                 (hears_other_site(member) ? SITE_HEARS_OTHER : 0U),
        .attempt = member->sites->attempt,
        .start = member->start,
        .map_index = member->state.map->index,
        .history = replication->history,
        .position = replication->position,
        .written = replication->written,
        .synced = replication->synced,
    };
}

void member_sites_send(struct member *member, const struct raft_id *target,
                       const struct site_message *message) {
    struct buffer bytes = BUFFER_EMPTY;
    fields_put_u8(&bytes, message->kind);
    fields_put_u8(&bytes, message->flags);
    fields_put_u64(&bytes, message->attempt);
    fields_put_id(&bytes, &message->start);
    fields_put_u64(&bytes, message->map_index);
    fields_put_u64(&bytes, message->history.epoch);
    buffer_append(&bytes, message->history.id, HISTORY_ID_BYTES);
    fields_put_u64(&bytes, message->position);
    fields_put_u64(&bytes, message->written);
    fields_put_u64(&bytes, message->synced);
    member_send(member, target,
                &(struct member_message){.kind = MEMBER_SITE, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
}

bool site_message_read(struct span bytes, struct site_message *message) {
    struct fields fields = {.rest = bytes};
    *message = (struct site_message){.kind = (enum site_message_kind)fields_take_u8(&fields)};
    message->flags = fields_take_u8(&fields);
    message->attempt = fields_take_u64(&fields);
    message->start = fields_take_id(&fields);
    message->map_index = fields_take_u64(&fields);
    message->history.epoch = fields_take_u64(&fields);
    const char *history_id = fields_take(&fields, HISTORY_ID_BYTES);
    if (history_id != NULL) {
        memcpy(message->history.id, history_id, HISTORY_ID_BYTES);
    }
    message->position = fields_take_u64(&fields);
    message->written = fields_take_u64(&fields);
    message->synced = fields_take_u64(&fields);
    return !fields.is_bad;
}

void member_sites_received(struct member *member, struct member_node *node, struct span bytes) {
    struct site_message message;
    if (!site_message_read(bytes, &message) || member_me(member) == MAP_NOBODY) {
        return;
    }
    if (message.kind == SITE_REPORT) {
        site_copies_take_report(member, node, &message);
    } else if (message.kind == SITE_OFFSET) {
        site_retention_take_offset(member, node, &message);
    } else {
        site_promotion_received(member, node, &message);
    }
}

/* ---- a remote node ---- */

/* Reports to the primary after progress, and with each heartbeat. */
static void report(struct member *member, const struct member_node *primary) {
    const struct site_message message = member_sites_describe(member, SITE_REPORT);
    const uint64_t news[] = {member->beats, message.map_index, message.written, message.synced};
    const uint64_t hash = XXH3_64bits(news, sizeof(news));
    if (hash != member->sites->reported_hash && member->now_ms >= member->sites->muted_until_ms) {
        member->sites->reported_hash = hash;
        member_sites_send(member, &primary->id, &message);
    }
}

/* Measures this node's lag against the primary's pulses, so that it is known without the
 * primary. */
static void measure_lag(struct member *member, const struct member_node *primary) {
    const struct member_replication *replication = &member->replication;
    const struct member_pulse *pulse = &primary->pulse;
    struct member_sites *sites = member->sites;
    if (pulse->epoch != member->epoch || (pulse->flags & MEMBER_PULSE_WAITS) != 0 ||
        pulse->history_epoch != replication->history.epoch || !replication->is_whole) {
        return;
    }
    const bool is_behind = replication->position < pulse->position;
    sites->lacking_bytes = is_behind ? pulse->position - replication->position : 0;
    struct lag *lag = &sites->epoch.lag;
    lag_note(lag, pulse->position, (int64_t)primary->heard_ms);
    /* A mark that has not been reached says nothing about the writes made during a partition. */
    for (uint32_t i = 0; i < lag->count && lag->marks[i].position <= replication->position; i++) {
        sites->current_ms = (uint64_t)lag->marks[i].at_ms;
    }
    (void)lag_since(lag, replication->position);
}

/* ---- this node's site ---- */

/* Logs why the cluster has rejected this node's cluster-site. If the topology has changed since the
 * proposal, the node decides again at once. */
static void propose_name_done(struct member *member, uint64_t map_index, const char *error) {
    const bool is_rejected =
        error != NULL && member->state.map != NULL && member->state.map->index == map_index;
    member->sites->name_due_ms = is_rejected ? member->now_ms + NAME_RETRY_MS : 0;
    if (is_rejected) {
        member_say(member, MEMBER_WARNING, "The cluster rejected this node's cluster-site: %s.",
                   error);
    }
}

/* Brings cluster-site into the topology. A node without the option stays in its site, and so does
 * one that the home site needs. */
static void propose_name(struct member *member, uint16_t me) {
    const struct map *map = member->state.map;
    const char *name = member->plan.settings.site;
    if (name[0] == '\0' || strcmp(name, map->sites.names[map->nodes[me].site]) == 0 ||
        member->now_ms < member->sites->name_due_ms) {
        return;
    }
    const char *objection =
        shard_safety_site_objection(map, me, name, member->plan.settings.min_replicas);
    if (objection != NULL) {
        propose_name_done(member, map->index, objection);
        return;
    }
    struct map_change change = {.kind = MAP_EXPECT, .epoch = map->index};
    struct buffer changes = BUFFER_EMPTY;
    memcpy(change.peer, map->group, MAP_ID_BYTES);
    map_change_write(&change, &changes);
    change.kind = MAP_NODE_SITE;
    memcpy(change.node, member->file.id.bytes, MAP_ID_BYTES);
    memcpy(change.site, name, MAP_SITE_BYTES);
    map_change_write(&change, &changes);
    member->sites->name_due_ms = UINT64_MAX;
    member_propose_changes(member, &changes, propose_name_done, map->index);
}

/* ---- the leader during a switchover ---- */

/* Whether no standby node votes, or is in the in-sync set of a shard with slots. */
static bool has_switched(struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map_is_standby(map, i) && member_is_voter(member, &member_node_at(member, i)->id)) {
            return false;
        }
    }
    return map_shards_are_home(map);
}

/* Proposes the end of a switchover that has nothing left to move. */
static void end_switch(struct member *member) {
    const struct map *map = member->state.map;
    if (!map->sites.is_switching || member->leads_since_ms == 0 || member_is_saving(member) ||
        member->now_ms < member->sites->end_due_ms || !has_switched(member)) {
        return;
    }
    struct map_change change = {.kind = MAP_EXPECT, .epoch = map->index};
    struct buffer changes = BUFFER_EMPTY;
    memcpy(change.peer, map->group, MAP_ID_BYTES);
    map_change_write(&change, &changes);
    change.kind = MAP_SITE_SWITCH;
    memcpy(change.site, map->sites.names[map->sites.home], MAP_SITE_BYTES);
    map_change_write(&change, &changes);
    member->sites->end_due_ms = member->now_ms + member->timing.election_ms;
    member_lead_changes(member, &changes);
}

/* ---- all of it ---- */

/* Tells the outlet what the other site has, if that has changed. A fenced node retains its whole
 * WAL, also after a restart, because it has yet to learn where it diverged. */
static void tell_progress(struct member *member) {
    struct standby_progress progress = STANDBY_PROGRESS_NONE;
    if (member_me(member) == MAP_NOBODY) {
        progress = site_generation(member).number > 0
                       ? (struct standby_progress){.retained_from = 0}
                       : member->sites->told;
    } else if (map_has_standby(member->state.map)) {
        progress = member->role == MEMBER_PRIMARY ? site_copies_measure(member)
                                                  : (struct standby_progress){.synced = 0};
        progress.retained_from = site_retention_settle(member);
    }
    const struct member_outlet *outlet = &member->plan.outlet;
    if (outlet->standby != NULL && memcmp(&progress, &member->sites->told, sizeof(progress)) != 0) {
        member->sites->told = progress;
        outlet->standby(outlet->context, &progress);
    }
}

/* Logs once why no primary is elected after a restart. */
static void explain_wait(struct member *member) {
    if (member->role == MEMBER_WAITS && !member->sites->has_explained_wait &&
        member->now_ms - member->sites->epoch.began_ms >= member_sites_patience_ms(member) &&
        site_may_be_superseded(member)) {
        member->sites->has_explained_wait = true;
        member_say(member, MEMBER_WARNING,
                   "This site has restarted and cannot reach the other site, which may have been "
                   "promoted. No primary is elected until it can. If the other site was not "
                   "promoted, run tarn-cluster site detach.");
    }
}

void member_sites_settle(struct member *member) {
    const uint16_t me = member_me(member);
    tell_progress(member);
    if (me == MAP_NOBODY) {
        return;
    }
    site_rescue_settle(member);
    propose_name(member, me);
    explain_wait(member);
    if (is_remote(member)) {
        const struct member_node *primary = member_node_at(member, member_shard(member)->primary);
        measure_lag(member, primary);
        report(member, primary);
    } else {
        member->sites->current_ms = 0;
    }
    end_switch(member);
}

/* Fills in the lag, which only primaries and remote nodes know. */
static void read_lag(struct member *member, struct member_site_status *status) {
    struct member_sites *sites = member->sites;
    const uint64_t position = member->replication.position;
    if (member->role == MEMBER_PRIMARY && sites->epoch.has_acknowledged) {
        const uint64_t acknowledged = sites->epoch.acknowledged;
        const int64_t since_ms = lag_since(&sites->epoch.lag, acknowledged);
        status->lag_ms = since_ms == 0 ? 0 : (int64_t)member->now_ms - since_ms;
        status->lag_bytes = position > acknowledged ? (int64_t)(position - acknowledged) : 0;
    } else if (sites->current_ms != 0) {
        status->lag_ms = (int64_t)(member->now_ms - sites->current_ms);
        status->lag_bytes = (int64_t)sites->lacking_bytes;
    }
}

static void copy_name(char copy[MAP_SITE_BYTES], const char *name) {
    (void)snprintf(copy, MAP_SITE_BYTES, "%s", name);
}

void member_site_status_read(struct member *member, struct member_site_status *status) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    *status = (struct member_site_status){
        .generation = site_generation(member).number, .lag_ms = -1, .lag_bytes = -1};
    if (me == MAP_NOBODY) {
        const char *name = member->plan.settings.site;
        copy_name(status->site, name[0] == '\0' ? MAP_SITE_DEFAULT : name);
        status->is_fenced = status->generation > 0;
        return;
    }
    const struct map_node *node = &map->nodes[me];
    copy_name(status->site, map_site_name(map, node->site));
    /* The next generation may not be stored yet, or its topology not published. */
    status->is_fenced = member->next.generation.number != 0 ||
                        member->map->sites.generation.number < status->generation;
    copy_name(status->home, map_site_name(map, map->sites.home));
    if (!map_has_standby(map)) {
        return;
    }
    copy_name(status->standby, map_site_name(map, !map->sites.home));
    status->is_switching = map->sites.is_switching;
    status->is_candidate = (node->is_complete || node->is_in_sync) &&
                           member->replication.is_loaded && member->replication.is_whole;
    status->is_promotable = map_is_promotable(map) && !site_copies_are_syncing(member);
    status->awaits_other_site = !map_is_remote_copy(map, me) && site_may_be_superseded(member);
    read_lag(member, status);
}
