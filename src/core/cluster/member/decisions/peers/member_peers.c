#include "core/cluster/member/decisions/peers/member_peers.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"

/* Heartbeats between two checks for entries that led to the wrong node. */
#define RECHECK_BEATS 60

/* ---- the list ---- */

static uint8_t copies_of(const struct member *member) {
    const struct member_peers_plan *plan = &member->plan.peers;
    return (uint8_t)(plan->copies < plan->count ? plan->copies : plan->count);
}

void member_peers_open(struct member *member) {
    const struct member_peers_plan *plan = &member->plan.peers;
    struct member_peers *peers = member->peers;
    ASSERT(plan->count <= PEER_ADDRESSES_MAX);
    ASSERT(plan->remote_count <= PEER_ADDRESSES_MAX);
    peers->count = plan->count + plan->remote_count;
    peers->list = memory_alloc_zeroed((peers->count + 1) * sizeof(*peers->list));
    peers->list_hash = copies_of(member);
    for (size_t i = 0; i < peers->count; i++) {
        struct listed_peer *peer = &peers->list[i];
        peer->is_remote = i >= plan->count;
        peer->text = peer->is_remote ? plan->remote_addresses[i - plan->count] : plan->addresses[i];
        const char *error = peer_address_parse(span_of_string(peer->text), &peer->address);
        ASSERT(error == NULL);
        if (!peer->is_remote) {
            peers->list_hash = XXH3_64bits_withSeed(peer->address.host, strlen(peer->address.host),
                                                    peers->list_hash ^ peer->address.name);
        }
    }
}

/* Returns the first entry of cluster-peers at which the node has answered, or NULL. */
static const struct listed_peer *entry_of(const struct member *member, const struct raft_id *id) {
    for (size_t i = 0; i < member->plan.peers.count; i++) {
        if (raft_id_equal(&member->peers->list[i].id, id)) {
            return &member->peers->list[i];
        }
    }
    return NULL;
}

void member_peer_found(struct member *member, uint64_t name, const struct raft_id *id) {
    for (size_t i = 0; i < member->peers->count; i++) {
        if (member->peers->list[i].address.name == name) {
            member->peers->list[i].id = *id;
        }
    }
}

const char *member_listed_host(const struct member *member, const struct map_node *node) {
    const char *host = "";
    for (size_t i = 0; i < member->peers->count; i++) {
        const struct listed_peer *peer = &member->peers->list[i];
        if (peer->address.name == node->listing.name) {
            return peer->address.host;
        }
        /* A remote entry may be a load balancer, which leads to any node. */
        if (!peer->is_remote && memcmp(peer->id.bytes, node->id, MAP_ID_BYTES) == 0) {
            host = peer->address.host;
        }
    }
    return host;
}

struct member_node *member_peers_node_at(const struct member *member,
                                         const struct listed_peer *peer) {
    struct member_node *node = member_node_find(member, &peer->id);
    return node != NULL && node->is_linked && node->has_current_features ? node : NULL;
}

bool member_peers_is_stranger(const struct member *member, const struct member_node *node) {
    const struct member_peering *status = &node->contact->status;
    if (status->condition < PEER_JOINING || status->listing.peers == 0 ||
        status->receiver_name != 0 || !raft_id_is_none(&status->cluster)) {
        return false;
    }
    for (size_t i = 0; i < member->peers->count; i++) {
        const struct listed_peer *peer = &member->peers->list[i];
        if (peer->address.name == status->listing.name ||
            (peer->is_remote && raft_id_equal(&peer->id, &node->id))) {
            return false;
        }
    }
    return true;
}

const struct peer_contact *member_peers_contact_at(const struct member *member,
                                                   const struct listed_peer *peer) {
    const struct member_node *node = member_peers_node_at(member, peer);
    const bool is_recent = node != NULL && node->contact->status_ms != 0 &&
                           member->now_ms - node->contact->status_ms < member->timing.failed_ms;
    return is_recent && !member_peers_is_stranger(member, node) ? node->contact : NULL;
}

void member_peers_query(struct member *member, const struct listed_peer *peer,
                        struct raft_id cluster) {
    const struct member_node *node = member_peers_node_at(member, peer);
    if (node != NULL) {
        struct member_message message = {.kind = MEMBER_PEER_QUERY,
                                         .peering = member_peers_describe(member, &peer->id)};
        message.peering.cluster = cluster;
        member_send_direct(member, &peer->id, &message);
    }
}

/* Whether the node at the entry claims another entry as its own. A member checks only itself and
 * strangers, because a new dial can replace a working link. A remote entry may be any name of a
 * node. */
static bool is_contradicted(const struct member *member, const struct listed_peer *peer) {
    const struct member_node *node = member_node_find(member, &peer->id);
    if (node == member_self(member)) {
        return entry_of(member, &peer->id) != peer;
    }
    if (node != NULL && member_peers_is_stranger(member, node)) {
        return !raft_id_equal(&node->group, &member->file.group);
    }
    if (peer->is_remote) {
        return node != NULL && map_is_vacant(member->map) && entry_of(member, &peer->id) != NULL;
    }
    return node != NULL && map_is_vacant(member->map) && node->contact->status.listing.name != 0 &&
           node->contact->status.listing.name != peer->address.name;
}

/* After a contradiction, dials that entry and this node's own again. A stale DNS record may have
 * led to a node that has taken over the address. */
static void recheck_entries(struct member *member) {
    struct member_peers *peers = member->peers;
    bool has_doubt = false;
    for (size_t i = 0; i < peers->count; i++) {
        if (is_contradicted(member, &peers->list[i])) {
            peers->list[i].id = RAFT_ID_NONE;
            has_doubt |= !peers->list[i].is_remote;
        }
    }
    for (size_t i = 0; has_doubt && i < peers->count; i++) {
        if (raft_id_equal(&peers->list[i].id, &member->file.id)) {
            peers->list[i].id = RAFT_ID_NONE;
        }
    }
}

bool member_peers_dials(const struct member *member, const struct listed_peer *peer) {
    const struct member_node *node = member_node_find(member, &peer->id);
    return (node == NULL || (node != member_self(member) && !node->is_linked)) &&
           member_peers_state(member) != MEMBER_PEERS_REMOVED;
}

/* ---- this node's state ---- */

enum member_peers_state member_peers_state(const struct member *member) {
    const struct map *map = member->map;
    if (member->peers->count == 0) {
        return MEMBER_PEERS_OFF;
    }
    if (map != NULL && map_marks_removal(map)) {
        return MEMBER_PEERS_REMOVED;
    }
    return map == NULL || map_awaits_peers(map) ? MEMBER_PEERS_WAITING : MEMBER_PEERS_MEMBER;
}

bool member_peers_forbid_merge(const struct member *member, const struct member_node *node) {
    return member_peers_state(member) == MEMBER_PEERS_WAITING && map_is_vacant(member->map) &&
           node->group_nodes == 1 && node->contact->status.condition < PEER_JOINING;
}

static enum peer_condition condition_of(const struct member *member) {
    const struct map *map = member->state.map;
    if (member->next.phase != 0 || member->state.merge.number != 0 ||
        !member->replication.is_loaded) {
        return PEER_UNDECIDED;
    }
    if (member_me(member) == MAP_NOBODY || !map_is_vacant(map)) {
        const struct raft_id leader = member_leader(member);
        if (raft_id_is_none(&leader) || member_me(member) == MAP_NOBODY) {
            return member_peers_state(member) == MEMBER_PEERS_WAITING ? PEER_JOINING
                                                                      : PEER_LEADERLESS;
        }
        return PEER_MEMBER;
    }
    if (map_marks_removal(map)) {
        return PEER_REMOVED;
    }
    /* A node that leads its own group has applied its whole Raft log. */
    if (!member->replication.is_empty || member->leads_since_ms == 0) {
        return PEER_UNDECIDED;
    }
    return member->plan.peers.may_create ? PEER_EMPTY : PEER_JOIN_ONLY;
}

struct member_peering member_peers_describe(const struct member *member,
                                            const struct raft_id *receiver) {
    const struct member_peers *peers = member->peers;
    const struct listed_peer *own = entry_of(member, &member->file.id);
    const struct listed_peer *other = entry_of(member, receiver);
    const size_t count = member->plan.peers.count;
    struct member_peering peering = {
        .condition = condition_of(member),
        .list_hash = peers->list_hash,
        .listing = {.name = own == NULL ? 0 : own->address.name,
                    .position = (uint8_t)(own == NULL ? count : (size_t)(own - peers->list)),
                    .peers = (uint8_t)count,
                    .copies = copies_of(member)},
        .receiver_name = other == NULL ? 0 : other->address.name,
        .is_remote = other == NULL,
    };
    memcpy(peering.site, member->plan.settings.site, MAP_SITE_BYTES);
    return peering;
}

/* ---- events ---- */

struct map_node member_peers_newcomer(const struct member_node *node) {
    struct map_node newcomer = {.facts = node->facts, .listing = node->contact->status.listing};
    memcpy(newcomer.id, node->id.bytes, MAP_ID_BYTES);
    if (newcomer.facts.ip[0] == '\0') {
        memcpy(newcomer.facts.ip, node->ip, MAP_IP_BYTES);
    }
    return newcomer;
}

void member_peers_received(struct member *member, struct member_node *node,
                           const struct member_message *message) {
    node->contact->status = message->peering;
    node->contact->group = message->group;
    node->contact->status_ms = member->now_ms;
    /* A node cannot always reach itself by its name, for example behind NAT. */
    if (entry_of(member, &member->file.id) == NULL) {
        member_peer_found(member, message->peering.receiver_name, &member->file.id);
    }
    if (message->kind != MEMBER_PEER_QUERY) {
        return;
    }
    struct member_message answer = {.kind = MEMBER_PEER_STATUS,
                                    .peering = member_peers_describe(member, &node->id)};
    if (member->state.map != NULL && map_find(member->state.map, node->id.bytes) != MAP_NOBODY) {
        answer.peering.cluster = member->file.group;
    } else if (answer.peering.condition == PEER_MEMBER) {
        answer.peering.rejects_site = !peers_upkeep_admit(member, node);
    }
    member_send_direct(member, &node->id, &answer);
}

void member_peers_beat(struct member *member) {
    if (member->beats % RECHECK_BEATS == 0) {
        recheck_entries(member);
    }
    if (member_peers_state(member) == MEMBER_PEERS_WAITING) {
        peers_waiting_beat(member);
    }
    peers_provisional_beat(member);
    if (member_me(member) != MAP_NOBODY && !map_is_vacant(member->state.map) &&
        member->state.merge.number == 0) {
        peers_upkeep_beat(member);
    }
}
