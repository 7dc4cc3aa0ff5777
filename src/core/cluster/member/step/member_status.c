/* Collects the state of all parts for member_status_read(). */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/observation/member_watermarks.h"
#include "core/cluster/member/step/member_step.h"

static bool misses_primary(const struct member *member) {
    const struct map_shard *shard = member_shard(member);
    if (shard == NULL || shard->primary == member_me(member)) {
        return false;
    }
    const struct member_node *primary = member_node_at((struct member *)member, shard->primary);
    return member_is_silent(member, primary, member->timing.failed_ms);
}

/* The map may show them as well: nobody can change it. */
static bool misses_owner(const struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        if (i != member_me(member) && map_is_primary(map, i) &&
            map->shards[map->nodes[i].shard].slots > 0 &&
            member_is_silent(member, member_node_at((struct member *)member, i),
                             member->timing.failed_ms)) {
            return true;
        }
    }
    return false;
}

/* An owner of slots needs the promise of each member in sync. If a suspected node is still a
 * member, the group cannot decide, and these slots are not served. */
static bool is_held_up(const struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        if (map->nodes[i].is_in_sync && map->shards[map->nodes[i].shard].slots > 0 &&
            member_is_suspected(member, member_node_at((struct member *)member, i))) {
            return true;
        }
    }
    return false;
}

/* Returns why this node takes no part in its cluster or serves no keys, or a warning about a drill,
 * or NULL. `code` becomes the code of that health rule, or NULL. */
static const char *problem_of(const struct member *member, const char **code) {
    if (member->raft->problem.length != 0) {
        *code = "raft_log_fails";
        return member->raft->problem.bytes;
    }
    const char *problem = member_identity_problem(member);
    *code = "fenced";
    return problem != NULL ? problem : member_recovery_problem(member, code);
}

void member_status_read(const struct member *member, struct member_status *status) {
    bool lacks_leader =
        member->lost_ms != 0 && member->now_ms - member->lost_ms >= member->timing.failed_ms;
    struct raft_config none = RAFT_CONFIG_EMPTY;
    struct raft_status log = {.role = RAFT_FOLLOWER, .config = &none};
    if (member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &log);
    }
    const struct map_shard *shard = member_shard(member);
    const struct profile_verdict *verdict = &member_self(member)->verdict;
    const char *problem_code = NULL;
    const char *problem = problem_of(member, &problem_code);
    *status = (struct member_status){
        .id = member->file.id,
        .group = member->file.group,
        .leader = member_leader(member),
        .is_leader = log.role == RAFT_LEADER && !member_has_withdrawn(member),
        .is_voter = raft_config_has_voter(log.config, &member->file.id),
        .is_rolled_back = member_rollback(member) != ROLLBACK_NONE,
        .is_refilled = member->identity->is_refilled && !log.is_contradicted,
        .lacks_leader = lacks_leader,
        .lacks_primary = lacks_leader && misses_primary(member),
        .lacks_owner = lacks_leader && misses_owner(member),
        .is_held_up = is_held_up(member),
        .voters = (uint16_t)raft_config_voters(log.config),
        .term = log.term,
        .applied = log.applied,
        .lease_until_ms = member->lease->lease_until_ms,
        .unknown_messages = member->step->unknown_messages,
        .problem = problem,
        .problem_code = problem_code,
        .quorum = shard == NULL ? 0 : shard->quorum,
        .weakness = member->warnings->weakness_text.length <= 1
                        ? NULL
                        : member->warnings->weakness_text.bytes,
        .weakness_counts = member->warnings->weakness_counts.length == 0
                               ? ""
                               : member->warnings->weakness_counts.bytes,
        .has_other_config = verdict->has_other_users || verdict->has_other_options,
        .outlook = member->outlook,
        .peers_state = member_peers_state(member),
        .may_claim = member->peers->may_claim,
        .waiting_for = member->peers->waiting_for,
    };
}

struct map *member_map(const struct member *member) {
    return member->map;
}
