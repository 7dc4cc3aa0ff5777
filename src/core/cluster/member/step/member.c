#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/member/bus/bus_link.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/config/member_scripts.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/decisions/placement/member_placement.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/observation/member_watermarks.h"
#include "core/cluster/member/step/member_hints.h"
#include "core/cluster/member/step/member_step.h"

#include <errno.h>

/* Rounds of settling in one event; what is left then waits for the next. */
#define ROUNDS_MAX 32
/* The longest wait for a successor to apply the entry that made it one. Requests wait meanwhile.
 * They are not refused before ROLE_PATIENCE_MS. */
#define SUCCESSOR_MS 100
/* News that can wait does so for a millisecond per so many nodes. */
#define NODES_PER_MS 20u
/* How often a pending save of the Raft log is checked. */
#define SAVE_POLL_MS 5
#define NODE_TIMEOUT_MS_MIN 200
#define NODE_TIMEOUT_MS_MAX 60000

static_assert(NODE_TIMEOUT_MS_MAX <= UINT16_MAX, "a timeout fits into a hello");
static_assert(MEMBER_ERROR_BYTES == MEMBER_ERROR_MAX + 1, "an error has one longest text");
static_assert(MEMBER_MESSAGE_BYTES_MAX <= MEMBER_RELAYED_BYTES_MAX, "each message can be relayed");

struct member_timing member_timing_of(uint64_t node_timeout_ms) {
    uint64_t timeout_ms = node_timeout_ms == 0 ? MEMBER_NODE_TIMEOUT_MS : node_timeout_ms;
    timeout_ms = timeout_ms < NODE_TIMEOUT_MS_MIN ? NODE_TIMEOUT_MS_MIN : timeout_ms;
    timeout_ms = timeout_ms > NODE_TIMEOUT_MS_MAX ? NODE_TIMEOUT_MS_MAX : timeout_ms;
    const uint64_t extra_ms =
        timeout_ms > MEMBER_NODE_TIMEOUT_MS ? timeout_ms - MEMBER_NODE_TIMEOUT_MS : 0;
    return (struct member_timing){
        .heartbeat_ms = timeout_ms / 20,
        .silent_ms = timeout_ms / 4,
        .lease_ms = timeout_ms * 2 / 5,
        .election_ms = timeout_ms * 3 / 10,
        .raft_heartbeat_ms = timeout_ms * 3 / 40,
        .failed_ms = timeout_ms,
        .hanging_ms = timeout_ms > MEMBER_HANGING_MS_MIN ? timeout_ms : MEMBER_HANGING_MS_MIN,
        .stall_ms = DISK_WATCH_HUNG_MS + extra_ms,
        .extra_ms = extra_ms,
        .dial_extra_ms = extra_ms / 4,
    };
}

/* ---- the heartbeat interval ----
 *
 * Each node judges the others by its own cluster-node-timeout, and announces it in its hellos. All
 * nodes send heartbeats often enough for the shortest timeout, so the values may differ.
 */

/* The earlier of two times, of which the second may be 0: none. */
static uint64_t earlier(uint64_t time_ms, uint64_t other_ms) {
    return other_ms != 0 && other_ms < time_ms ? other_ms : time_ms;
}

/* Records this node's timeout for its hellos. */
static void note_own_timeout(struct member *member) {
    struct member_timeouts *own = &member_self(member)->timeouts;
    own->current_ms = (uint16_t)member->timing.failed_ms;
    own->lowest_ms = (uint16_t)earlier(own->current_ms, own->lowest_ms);
}

/* Adapts the intervals of pulses and Raft heartbeats to the members and the linked nodes. */
static void update_pace(struct member *member) {
    const struct map *map = member->state.map;
    uint64_t current_ms = member->timing.failed_ms;
    uint64_t lowest_ms = member_self(member)->timeouts.lowest_ms;
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->is_linked || (map != NULL && map_find(map, node->id.bytes) != MAP_NOBODY)) {
            current_ms = earlier(current_ms, node->timeouts.current_ms);
            lowest_ms = earlier(lowest_ms, node->timeouts.lowest_ms);
        }
    }
    member->pace = member_timing_of(current_ms);
    member->pace.raft_heartbeat_ms = member_timing_of(lowest_ms).raft_heartbeat_ms;
    if (member->log != NULL) {
        raft_member_set_heartbeat(member->log, member->pace.raft_heartbeat_ms);
    }
}

/* Makes the next heartbeat due now if the message announces a shorter timeout. */
static void note_peer_timeout(struct member *member, const struct member_message *message) {
    if (message->kind == MEMBER_HELLO && message->hello.timeouts.current_ms != 0 &&
        message->hello.timeouts.current_ms < member->pace.failed_ms) {
        member->step->beat_ms = member->now_ms;
    }
}

uint64_t member_shortest_timeout_ms(const struct member *member) {
    return member->pace.failed_ms;
}

/* ---- settling ---- */

/* Whether clients that a primary sends to its successor would be sent back: the successor has not
 * applied yet what made it one. */
static bool awaits_successor(struct member *member) {
    const struct map *shown = member->map;
    uint16_t myself = shown == NULL ? (uint16_t)MAP_NOBODY : map_find(shown, member->file.id.bytes);
    const struct map_shard *shard = member_shard(member);
    if (myself == MAP_NOBODY || !map_is_primary(shown, myself) ||
        shard->primary == member_me(member)) {
        return false;
    }
    const struct member_node *successor = member_node_at(member, shard->primary);
    return member_reaches(successor) && successor->pulse.epoch < shard->epoch;
}

/* A node that joins a group again reads old maps of that group first: these are not told. */
static void map_settle(struct member *member) {
    struct map *map = member_located_map(member);
    if (map == NULL || map == member->map || member_me(member) == MAP_NOBODY ||
        !member_has_caught_up(member)) {
        member->map_due_ms = 0;
        return;
    }
    if (awaits_successor(member)) {
        if (member->map_due_ms == 0) {
            member->map_due_ms = member->now_ms + SUCCESSOR_MS;
        }
        if (member->now_ms < member->map_due_ms) {
            return;
        }
    }
    member->map_due_ms = 0;
    member_watermarks_follow(member);
    member_placement_follow(member, member->map, map);
    map_return(member->map);
    member->map = map_borrow(map);
    member_placement_foresee(member);
    member->plan.outlet.map(member->plan.outlet.context, map);
}

void member_settle(struct member *member) {
    member->step->settle_ms = 0;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        member_salvage_save(member);
        bool is_moving = member_group_settle(member);
        if (member_identity_settle(member)) {
            member_history_yielded(member);
        }
        map_settle(member);
        is_moving |= member_role_settle(member);
        is_moving |= member_sync_settle(member);
        is_moving |= member_step_down_settle(member);
        is_moving |= member_handover_settle(member);
        is_moving |= member_yield_settle(member) && member_role_settle(member);
        if (member->state.map != NULL && !member_is_saving(member)) {
            member_failover_explain(member);
            member_failover_lead(member);
            member_voters_lead(member);
        }
        member_features_settle(member);
        member_briefing_settle(member, member_is_stranger(member));
        member_overrides_settle(member);
        is_moving |= member_deletions_settle(member);
        is_moving |= member_proposals_settle(member);
        is_moving |= member_join_settle(member);
        if (site_promotion_settle(member)) {
            is_moving = true;
            member_role_settle(member);
        }
        map_settle(member);
        is_moving |= member_role_settle(member);
        member_sites_settle(member);
        member_recovery_settle(member);
        member_lease_settle(member);
        if (!is_moving) {
            break;
        }
    }
    if (member->is_beating) {
        member->is_beating = false;
        member_detector_beat(member);
        member_lease_settle(member);
    }
    member_refresh_settle(member);
    member_targets_settle(member);
}

/* For news that changes neither this node's role nor its lease. The leader of a thousand nodes gets
 * tens of thousands of such messages in a second, and looks at all nodes when it settles. So a
 * large cluster collects them for some milliseconds. */
static void settle_soon(struct member *member) {
    const struct map *map = member->state.map;
    uint64_t wait_ms =
        map == NULL || member->joining->meets != NULL ? 0 : map->nodes_count / NODES_PER_MS;
    if (wait_ms == 0) {
        member_settle(member);
    } else if (member->step->settle_ms == 0) {
        member->step->settle_ms = member->now_ms + wait_ms;
    }
}

/* Whether the node is in the map, and in another shard than this one. */
static bool is_distant(const struct member *member, const struct raft_id *id) {
    const struct map *map = member->state.map;
    uint16_t place = map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, id->bytes);
    return place != MAP_NOBODY && !member_is_mate(member, place);
}

static void settle_news(struct member *member, bool can_wait) {
    if (can_wait) {
        settle_soon(member);
    } else {
        member_settle(member);
    }
}

/* ---- lifecycle ---- */

static void facts_set(struct member *member, const struct map_facts *facts) {
    struct map_facts old = member->facts;
    member->facts = (struct map_facts){
        .port = facts->port, .tls_port = facts->tls_port, .bus_port = facts->bus_port};
    /* Behind the zeros there is nothing, so that equal facts have equal bytes. */
    memcpy(member->facts.ip, facts->ip, strnlen(facts->ip, MAP_IP_BYTES - 1));
    memcpy(member->facts.hostname, facts->hostname, strnlen(facts->hostname, MAP_NAME_BYTES - 1));
    memcpy(member->facts.human_name, facts->human_name,
           strnlen(facts->human_name, MAP_NAME_BYTES - 1));
    memcpy(member->facts.zone, facts->zone, strnlen(facts->zone, MAP_ZONE_BYTES - 1));
    if (member->facts.ip[0] == '\0') {
        memcpy(member->facts.ip, old.ip, sizeof(old.ip)); /* as others see it */
    }
}

/* Loads or creates the member file, and begins a session. The clock keeps a restored file from
 * repeating a session, whose old answers would be taken for those of new proposals. */
static enum raft_store_status file_open(struct member *member, struct buffer *report) {
    int status = member_file_load(member->plan.disk, &member->file);
    if (status == -ENOENT) {
        member->plan.outlet.draw(member->plan.outlet.context, member->file.id.bytes, RAFT_ID_BYTES);
        member_group_found_alone(member, false, &member_overrides(member)->set);
        member_file_free(&member->file);
        member->file = member->next;
        member->next = MEMBER_FILE_EMPTY;
    } else if (status == -EBADMSG) {
        buffer_append_string(
            report, MEMBER_FILE_NAME
            " is corrupt or from an incompatible version, so the node ID cannot be read. Remove "
            "the directory and add the node to the cluster as a new node.");
        return RAFT_STORE_DAMAGED;
    } else if (status != 0) {
        buffer_format(report, "Cannot read " MEMBER_FILE_NAME ": %s.", strerror(-status));
        return RAFT_STORE_FAILED;
    }
    const uint64_t wall_ms = member->plan.outlet.wall_ms(member->plan.outlet.context);
    member->file.starts = wall_ms > member->file.starts ? wall_ms : member->file.starts + 1;
    uint64_t promise_ms = member_promise_ms(member);
    if (member->file.promise_ms < promise_ms) {
        member->file.promise_ms = promise_ms;
    }
    status = member_file_save(member->plan.disk, &member->file);
    if (status != 0) {
        buffer_format(report, "Cannot write " MEMBER_FILE_NAME ": %s.", strerror(-status));
    }
    return status == 0 ? RAFT_STORE_DONE : RAFT_STORE_FAILED;
}

enum raft_store_status member_open(const struct member_plan *plan, uint64_t now_ms,
                                   struct member **opened, struct buffer *report) {
    struct member *member = member_parts_new();
    *opened = NULL;
    member->plan = *plan;
    member->timing = member_timing_of(plan->settings.node_timeout_ms);
    member->pace = member->timing;
    member->now_ms = now_ms;
    member->ran_ms = now_ms;
    member->replication.workers_ms = now_ms;
    member->step->beat_ms = now_ms;
    member_sites_open(member);
    member->file = MEMBER_FILE_EMPTY;
    member->next = MEMBER_FILE_EMPTY;
    facts_set(member, &plan->facts);
    member_peers_open(member);
    plan->outlet.draw(plan->outlet.context, member->start.bytes, RAFT_ID_BYTES);
    enum raft_store_status status = file_open(member, report);
    const bool has_log = member->file.phase == MEMBER_KEEPS;
    member_lease_open(member);
    member_node_get(member, &member->file.id);
    note_own_timeout(member);
    if (status == RAFT_STORE_DONE) {
        status = (enum raft_store_status)member_group_enter(member, report);
    }
    if (status != RAFT_STORE_DONE) {
        member_close(member);
        return status;
    }
    *opened = member;
    if (has_log) {
        member_identity_open(member);
        member_recovery_open(member);
        member_hints_load(member);
    }
    member_settle(member);
    if (member->map == NULL) {
        member->map = member_group_placeholder(member);
    }
    return status;
}

void member_close(struct member *member) {
    member_group_leave(member);
    member_proposals_free(member);
    member_meets_free(member);
    member_balance_free(member);
    member_overrides_free(member);
    member_deletions_clear(member);
    member_recovery_forget(member);
    member_state_free(&member->state);
    map_return(member->map);
    member_located_map_drop(member);
    member_file_free(&member->file);
    member_file_free(&member->next);
    memory_free((void *)(uintptr_t)member->replication.followers);
    buffer_free(&member->raft->problem);
    buffer_free(&member->warnings->weakness_text);
    buffer_free(&member->warnings->weakness_counts);
    memory_free(member->peers->list);
    member_parts_free(member);
}

/* ---- events ---- */

static void event_begin(struct member *member, uint64_t now_ms) {
    member->now_ms = now_ms > member->now_ms ? now_ms : member->now_ms;
    member_detector_run(member);
    member_nodes_trim(member);
}

void member_tick(struct member *member, uint64_t now_ms) {
    event_begin(member, now_ms);
    member_group_tick(member);
    if (member->now_ms >= member->step->beat_ms) {
        update_pace(member);
        member->step->beat_ms = member->now_ms + member->pace.heartbeat_ms;
        member->beats++;
        member->is_beating = true;
        member_routes_beat(member);
        member_identity_beat(member);
        member_recovery_beat(member);
        for (size_t i = 1; i < member->node_count; i++) {
            if (member_hello_is_due(member, i)) {
                member_hello_relay(member, &member->nodes[i]);
            }
        }
        member_profiles_beat(member);
        member_weakness_beat(member);
        member_addresses_beat(member);
        member_balance_beat(member);
        member_peers_beat(member);
        if (member_placement_update_hello(member)) {
            member_hello_broadcast(member);
        }
        member_placement_beat(member);
    }
    member_settle(member);
}

uint64_t member_tick_ms(const struct member *member) {
    uint64_t raft_ms =
        member->log == NULL ? member->raft->reopen_ms : raft_member_tick_ms(member->log);
    raft_ms = member_is_saving(member) ? member->raft->polled_ms + SAVE_POLL_MS : raft_ms;
    uint64_t tick_ms = raft_ms < member->step->beat_ms ? raft_ms : member->step->beat_ms;
    tick_ms = earlier(tick_ms, member->step->settle_ms);
    tick_ms = earlier(tick_ms, member->lease->voters_ask_ms);
    tick_ms =
        earlier(tick_ms, member->raft->refresh.is_active ? member->raft->refresh.deadline_ms : 0);
    return earlier(tick_ms, member->map_due_ms);
}

void member_link_up(struct member *member, const struct raft_id *id, const char *ip,
                    uint16_t bus_port, uint64_t now_ms) {
    event_begin(member, now_ms);
    if (!raft_id_equal(id, &member->file.id)) {
        struct member_node *node = member_node_get(member, id);
        member_join_link_up(node);
        node->is_linked = true;
        node->is_pulse_stale = true;
        member_scripts_link_up(node);
        member_route_end(member, node);
        node->is_dead = false;
        memset(node->ip, 0, sizeof(node->ip));
        memcpy(node->ip, ip, strnlen(ip, MAP_IP_BYTES - 1));
        node->bus_port = bus_port;
        member_hello_send(member, node);
    }
    member_meets_link_up(member, id, ip, bus_port);
    settle_news(member, is_distant(member, id));
}

void member_link_down(struct member *member, const struct raft_id *id, bool is_dead,
                      uint64_t now_ms) {
    event_begin(member, now_ms);
    struct member_node *node = member_node_find(member, id);
    if (node != NULL && node != member_self(member)) {
        member_route_link_down(member, node);
        node->is_linked = false;
        node->is_greeted = false;
        node->is_dead = is_dead && !node->route->is_used;
    }
    settle_news(member, is_distant(member, id));
}

/* Takes a pulse. The sender gets a hello if it lacks its watermark, or if it is a new process that
 * no link has greeted. */
static void pulse_received(struct member *member, struct member_node *node,
                           struct member_pulse pulse) {
    const bool is_premature = member_report_is_premature(node, &pulse);
    if (is_premature) {
        pulse.flags &= ~(unsigned)MEMBER_PULSE_REPORTS;
    }
    if (is_premature ||
        (node->route->is_used && !raft_id_equal(&node->pulse.start, &pulse.start))) {
        member_hello_relay(member, node);
    }
    member_pulse_received(member, node, &pulse);
}

/* Passes a message of this node's group to the part that it is for. */
static void own_received(struct member *member, struct member_node *node,
                         const struct member_message *message) {
    switch (message->kind) {
    case MEMBER_PULSE:
        pulse_received(member, node, message->pulse);
        break;
    case MEMBER_FORWARD:
        if (!member_sync_must_drop(member, message->bytes)) {
            member_forward_received(member, message->bytes, node->pulse.map_index);
        }
        break;
    case MEMBER_RAFT:
        member_raft_received(member, message->bytes);
        break;
    case MEMBER_MAKE_WAY:
    case MEMBER_MAKE_WAY_ANSWER:
        member_make_way_received(member, node, message);
        break;
    case MEMBER_STEP_DOWN:
    case MEMBER_STEP_DOWN_ANSWER:
        member_step_down_received(member, &node->id, message);
        break;
    case MEMBER_CENSUS:
        member_census_received(member, message);
        break;
    case MEMBER_PORT_PROBE:
        member_port_received(member, &node->id, &message->port_probe);
        break;
    case MEMBER_BALANCE:
    case MEMBER_FIGURES:
        member_balance_received(member, node, message);
        break;
    case MEMBER_PROFILE:
        member_profile_received(member, node, message->bytes);
        break;
    case MEMBER_OVERRIDES:
        member_overrides_received(member, node, message->bytes);
        break;
    case MEMBER_DELETIONS:
        member_deletions_received(member, node, message->bytes);
        break;
    case MEMBER_SCRIPTS:
        member_scripts_received(member, message->bytes);
        break;
    case MEMBER_SITE:
        member_sites_received(member, node, message->bytes);
        break;
    case MEMBER_RECOVERY:
        member_recovery_received(member, node, message);
        break;
    case MEMBER_WHERE:
    case MEMBER_ADDRESSES:
        member_addresses_received(member, node, message);
        break;
    default:
        member_join_received(member, node, message);
        break;
    }
}

/* A number that changes with all that the other parts read of the consensus. */
static uint64_t consensus_mark(const struct member *member) {
    if (member->log == NULL || raft_member_problem(member->log) != NULL) {
        return 0;
    }
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    const uint64_t facts[] = {status.role,         status.term,       status.applied,
                              status.commit_heard, status.last_index, status.config_index};
    return XXH3_64bits_withSeed(facts, sizeof(facts), bytes_load_u64(status.leader.bytes)) | 1;
}

/* Whether the message, which has been taken in, was one of those that come all the time. */
static bool is_routine(const struct member *member, const struct raft_id *source,
                       const struct member_message *message, uint64_t mark_before) {
    if (!raft_id_equal(&message->group, &member->file.group)) {
        return false;
    }
    switch (message->kind) {
    case MEMBER_RAFT:
        return mark_before == consensus_mark(member);
    case MEMBER_PULSE:
        return message->pulse.asked_epoch == 0 && is_distant(member, source);
    case MEMBER_HELLO:
    case MEMBER_CENSUS:
        return is_distant(member, source);
    default:
        return false;
    }
}

/* Takes in a frame that has come through relays. A frame that makes no sense is dropped: the
 * relay's link is not to blame. Of a hello only the version, timeline and watermark count; the rest
 * is about a link. */
static void relayed_received(struct member *member, const struct member_node *sender,
                             struct member_node *source, struct member_message *message) {
    const struct member_outlet *outlet = &member->plan.outlet;
    const struct member_relay frame = message->relay;
    if (frame.kind != BUS_MEMBER) {
        if (outlet->relayed != NULL && member->map != NULL &&
            map_find(member->map, sender->id.bytes) != MAP_NOBODY) {
            outlet->relayed(outlet->context, &source->id, frame.kind, frame.body);
        }
        return;
    }
    if (!member_message_read(frame.body, message) ||
        !member_message_may_be_relayed(message->kind) ||
        !raft_id_equal(&message->group, &member->file.group)) {
        return;
    }
    uint64_t mark = consensus_mark(member);
    note_peer_timeout(member, message);
    if (message->kind == MEMBER_HELLO) {
        member_features_told(member, source, &message->hello);
        member_history_compare(member, source, &message->hello.timeline);
        if (!source->has_diverged) {
            member_watermark_told(member, message->hello.watermark);
        }
    } else if (!source->has_diverged) {
        own_received(member, source, message);
    }
    settle_news(member, is_routine(member, &source->id, message, mark));
}

/* Takes in a message that has come over the link of the node. */
static void direct_received(struct member *member, struct member_node *node,
                            struct member_message *message) {
    member_route_heard(member, node);
    if (member_message_is_about_routes(message->kind)) {
        struct member_node *source = member_route_received(member, node, message);
        if (source != NULL) {
            relayed_received(member, node, source, message);
        }
        return;
    }
    struct raft_id id = node->id;
    uint64_t mark = consensus_mark(member);
    note_peer_timeout(member, message);
    if (member_message_is_about_joining(message->kind)) {
        member_join_received(member, node, message);
    } else if (raft_id_equal(&message->group, &member->file.group)) {
        node->group = message->group;
        node->is_greeted = true;
        own_received(member, node, message);
    } else if (message->kind == MEMBER_RECOVERY) {
        member_recovery_received(member, node, message);
    } else {
        member_foreign_received(member, node, message);
    }
    settle_news(member, is_routine(member, &id, message, mark));
}

bool member_receive(struct member *member, const struct raft_id *source, struct span bytes,
                    uint64_t now_ms) {
    event_begin(member, now_ms);
    struct member_node *node = member_node_find(member, source);
    struct member_message *message = memory_alloc(sizeof(*message));
    bool is_known = member_message_read(bytes, message);
    if (is_known && node != NULL && node->is_linked &&
        !member_is_excluded(member, node, message->kind)) {
        direct_received(member, node, message);
    } else {
        member_settle(member);
    }
    memory_free(message);
    if (!is_known && member_message_is_unknown(bytes)) {
        member->step->unknown_messages++;
        is_known = true;
    }
    return is_known;
}

void member_replication_set(struct member *member, const struct member_replication *replication,
                            uint64_t now_ms) {
    event_begin(member, now_ms);
    struct member_replication old = member->replication;
    bool is_news = replication->is_stopped != old.is_stopped ||
                   replication->is_loaded != old.is_loaded ||
                   replication->role_epoch != old.role_epoch;
    member->replication = *replication;
    member_progress_judge_disk(member);
    member_watermark_update(member);
    member->readings++;
    member->replication.followers = NULL;
    if (replication->follower_count > 0) {
        member->replication.followers = memory_copy(
            replication->followers, replication->follower_count * sizeof(*replication->followers));
    }
    memory_free((void *)(uintptr_t)old.followers);
    member->is_beating |= is_news && member->role == MEMBER_WAITS;
    member_settle(member);
}

void member_set_facts(struct member *member, const struct map_facts *facts, uint64_t now_ms) {
    event_begin(member, now_ms);
    facts_set(member, facts);
    member_settle(member);
}

/* Applies new options, and announces those that other nodes need. Raft keeps the election timeout
 * that it was opened with. */
void member_set_settings(struct member *member, const struct member_settings *settings,
                         uint64_t now_ms) {
    event_begin(member, now_ms);
    const uint16_t barrier = member_placement_barrier(member);
    const uint32_t memory_mib = member_memory_mib(member);
    member->plan.settings = *settings;
    const struct member_timing timing = member_timing_of(settings->node_timeout_ms);
    if (timing.heartbeat_ms < member->timing.heartbeat_ms) {
        /* The other nodes keep the longer heartbeat interval until they get the hello. */
        const uint64_t until_ms = member->now_ms + 2 * member->timing.heartbeat_ms;
        if (until_ms > member->grace_until_ms) {
            member->grace_until_ms = until_ms;
        }
        member->step->beat_ms = member->now_ms;
    }
    const bool has_new_timeout = timing.failed_ms != member->timing.failed_ms;
    member->timing = timing;
    note_own_timeout(member);
    if (has_new_timeout || barrier != member_placement_barrier(member) ||
        memory_mib != member_memory_mib(member)) {
        member_hello_broadcast(member);
    }
    member_settle(member);
}

/* ---- wishes ---- */

/* A client sees its own change. */
static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    if (member->map_due_ms != 0) {
        member->map_due_ms = member->now_ms;
        map_settle(member);
    }
    member->plan.outlet.answer(member->plan.outlet.context, ticket, error);
}

void member_propose(struct member *member, uint64_t ticket, struct span changes, uint64_t now_ms) {
    event_begin(member, now_ms);
    /* It has left, but its disk does not take that yet: the change is not for its next cluster. */
    if (member->next.phase == MEMBER_FOUNDS) {
        propose_done(member, ticket, MEMBER_IS_LEAVING);
        member_settle(member);
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    struct member_entry entry = {.kind = MEMBER_ENTRY_CHANGES};
    buffer_append_span(&bytes, changes);
    if (!member_propose_entry(member, &entry, &bytes, propose_done, ticket,
                              member_wish_ms(member))) {
        propose_done(member, ticket,
                     "ERR Too many cluster topology changes are pending. Try again later");
    }
    member_settle(member);
}
