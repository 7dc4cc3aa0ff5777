/* Assembles a member from its parts. Only this file knows all of their types. */
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/config/member_scripts.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/moves/member_moves.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/decisions/placement/member_placement.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/decisions/voters/member_voters.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_lag.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/observation/member_watermarks.h"
#include "core/cluster/member/step/member_step.h"

/* ---- the state for each node ---- */

struct node_parts {
    struct member_route route;
    struct replica_peer replica;
    struct voter_peer voter;
    struct survey_peer survey;
    struct peer_contact contact;
    struct site_copy copy;
    struct identity_peer identity;
    struct recovery_peer recovery;
    struct site_peer site;
    struct deletions_peer deletions;
    struct member_scripts_sent scripts_sent;
    struct config_peer config;
    struct mate_peer mate;
    struct election_peer election;
    struct joining_peer joining;
};

static void node_added(struct member_node *node) {
    struct node_parts *parts = memory_alloc_zeroed(sizeof(*parts));
    node->parts = parts;
    node->route = &parts->route;
    node->replica = &parts->replica;
    node->voter = &parts->voter;
    node->survey = &parts->survey;
    node->contact = &parts->contact;
    node->copy = &parts->copy;
    node->identity = &parts->identity;
    node->recovery = &parts->recovery;
    node->site = &parts->site;
    node->deletions = &parts->deletions;
    node->scripts_sent = &parts->scripts_sent;
    node->config = &parts->config;
    node->mate = &parts->mate;
    node->election = &parts->election;
    node->joining = &parts->joining;
}

static void node_free(const struct member_node *node) {
    memory_free(node->profile);
    memory_free(node->parts);
}

/* Nodes that are gone make room. The first place is this node's. */
void member_nodes_trim(struct member *member) {
    if (member->node_count <= MEMBER_PEERS_MAX - MAP_NODES_MAX) {
        return;
    }
    size_t kept = 1;
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->is_linked || (member->state.map != NULL &&
                                map_find(member->state.map, node->id.bytes) != MAP_NOBODY)) {
            member->nodes[kept++] = *node;
        } else {
            node_free(node);
        }
    }
    member->node_count = kept;
    member_nodes_index(member);
}

/* ---- events of the lower layers ---- */

/* The hello tells the node's version, which no link may have told yet. */
static void route_opened(struct member *member, const struct member_node *node) {
    member_hello_relay(member, node);
    member_pulse_send(member, node);
}

static void entry_applied(struct member *member, const struct map *before,
                          const struct member_entry *entry, enum member_outcome outcome,
                          const char *error) {
    member_lease_release(member, before, entry);
    member_join_applied(member, entry, outcome, error);
}

static void read_confirmed(struct member *member, uint64_t id) {
    if ((id & MEMBER_READ_OVERRIDES) != 0) {
        member_overrides_confirmed(member, id);
    } else {
        member_lease_confirmed(member, id);
    }
}

static void group_left(struct member *member) {
    member_observations_forget(member);
    member_identity_forget(member);
    member_recovery_forget(member);
    member_deletions_clear(member);
    member_shard_forget(member);
    member_join_forget(member);
}

static void group_entered(struct member *member) {
    for (size_t i = 1; i < member->node_count; i++) {
        if (member->nodes[i].is_linked) {
            member_hello_send(member, &member->nodes[i]);
        }
    }
}

static const struct member_hooks hooks = {
    .node_added = node_added,
    .route_opened = route_opened,
    .entry_applied = entry_applied,
    .read_confirmed = read_confirmed,
    .may_remove = member_retire,
    .group_left = group_left,
    .group_entered = group_entered,
    .latest_overrides = member_overrides_latest,
};

/* ---- the member ---- */

struct member_parts {
    struct member member; /* first, so that both have one address */
    struct member_routes routes;
    struct search_state search;
    struct raft_state raft;
    struct queue_state queue;
    struct levels_state levels;
    struct databases_state databases;
    struct member_profiles profiles;
    struct disk_state disk;
    struct lag_state lag;
    struct watermark_state watermark;
    struct moves_state moves;
    struct member_peers peers;
    struct member_sites sites;
    struct member_identity identity;
    struct member_recovery recovery;
    struct member_overrides overrides;
    struct member_deletions deletions;
    struct member_scripts scripts;
    struct member_balance balance;
    struct placement_state placement;
    struct member_yield yield;
    struct member_step_down step_down;
    struct port_check port_check;
    struct told_state told;
    struct lease_state lease;
    struct sync_state sync;
    struct handover_state handover;
    struct joining_state joining;
    struct step_state step;
    struct warnings_state warnings;
};

struct member *member_parts_new(void) {
    struct member_parts *parts = memory_alloc_zeroed(sizeof(*parts));
    struct member *member = &parts->member;
    member->hooks = &hooks;
    member->nodes = memory_alloc(MEMBER_PEERS_MAX * sizeof(*member->nodes));
    member->routes = &parts->routes;
    member->search = &parts->search;
    member->raft = &parts->raft;
    member->queue = &parts->queue;
    member->levels = &parts->levels;
    member->databases = &parts->databases;
    member->profiles = &parts->profiles;
    member->disk = &parts->disk;
    member->lag = &parts->lag;
    member->watermark = &parts->watermark;
    member->moves = &parts->moves;
    member->peers = &parts->peers;
    member->sites = &parts->sites;
    member->identity = &parts->identity;
    member->recovery = &parts->recovery;
    member->overrides = &parts->overrides;
    member->deletions = &parts->deletions;
    member->scripts = &parts->scripts;
    member->balance = &parts->balance;
    member->placement = &parts->placement;
    member->yield = &parts->yield;
    member->step_down = &parts->step_down;
    member->port_check = &parts->port_check;
    member->told = &parts->told;
    member->lease = &parts->lease;
    member->sync = &parts->sync;
    member->handover = &parts->handover;
    member->joining = &parts->joining;
    member->step = &parts->step;
    member->warnings = &parts->warnings;
    return member;
}

void member_parts_free(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        node_free(&member->nodes[i]);
    }
    memory_free(member->nodes);
    memory_free(member);
}
