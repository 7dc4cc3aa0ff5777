#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"

/* Finds nodes whose addresses have changed.
 *
 * A new address gets into the map by an entry of the group's log. That needs a leader, and a leader
 * needs links between the voters. If these have all moved, the map is of no use to them. So:
 *
 *   a node that knows no leader -- where --> a node that it is linked with
 *                               <-- addresses -- of the voters that this one is linked with
 *   it dials these, too -> the voters elect a leader -> each node proposes its own address
 *
 * So one node that all others reach is enough: one that has stayed, one with a name, or one that
 * was sent CLUSTER MEET with their new addresses.
 *
 * A standby site cannot elect a leader, but still serves reads. Its nodes put the addresses from
 * each other's hellos into a local copy of the topology, which is neither saved nor sent.
 */

/* Between two questions. */
#define ASK_BEATS 10

static bool is_of_group(const struct member *member, const struct member_node *node) {
    return node->is_linked && node->is_greeted && raft_id_equal(&node->group, &member->file.group);
}

struct map *member_located_map(const struct member *member) {
    const struct search_state *search = member->search;
    return search->located_base == member->state.map ? search->located : member->state.map;
}

void member_located_map_drop(struct member *member) {
    map_return(member->search->located);
    map_return(member->search->located_base);
    member->search->located = member->search->located_base = NULL;
}

/* Replaces the local copy of the topology if a node announces another address than it has. */
static void locate_nodes(struct member *member) {
    const struct map *map = member_located_map(member);
    struct map *copy = NULL;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        const bool is_self = node == member_self(member);
        const char *ip = is_self ? member->facts.ip : node->facts.ip;
        if ((is_self || is_of_group(member, node)) && ip[0] != '\0' &&
            strcmp(ip, map->nodes[i].facts.ip) != 0) {
            copy = copy != NULL ? copy : map_copy(map);
            memcpy(copy->nodes[i].facts.ip, ip, MAP_IP_BYTES);
        }
    }
    if (copy != NULL) {
        member_located_map_drop(member);
        member->search->located = copy;
        member->search->located_base = map_borrow(member->state.map);
    }
}

/* The nodes are asked in turn. An election is over sooner than the first question is due. */
void member_addresses_beat(struct member *member) {
    if (member->lost_ms == 0) {
        member->search->addresses.count = 0;
        member_located_map_drop(member);
        return;
    }
    const uint16_t me = member_me(member);
    if (me != MAP_NOBODY && map_is_remote_copy(member->state.map, me)) {
        locate_nodes(member);
    }
    if (member->now_ms - member->lost_ms < member->timing.failed_ms ||
        member->beats % ASK_BEATS != 0) {
        return;
    }
    for (size_t i = 1; i <= member->node_count; i++) {
        size_t place = (member->search->addresses_asked + i) % member->node_count;
        const struct member_node *node = &member->nodes[place];
        if (is_of_group(member, node)) {
            member->search->addresses_asked = place;
            member_send(member, &node->id, &(struct member_message){.kind = MEMBER_WHERE});
            return;
        }
    }
}

/* A voter is where its hello says, or else where its link comes from. */
static void answer(struct member *member, const struct member_node *asker) {
    struct member_message message = {.kind = MEMBER_ADDRESSES};
    struct member_addresses *addresses = &message.addresses;
    for (size_t i = 1; i < member->node_count && addresses->count < RAFT_VOTERS_MAX; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node != asker && is_of_group(member, node) && member_is_voter(member, &node->id)) {
            struct member_contact *voter = &addresses->voters[addresses->count++];
            *voter = (struct member_contact){.id = node->id, .bus_port = node->bus_port};
            memcpy(voter->ip, node->facts.ip[0] != '\0' ? node->facts.ip : node->ip, MAP_IP_BYTES);
        }
    }
    if (addresses->count > 0) {
        member_send(member, &asker->id, &message);
    }
}

/* The new address takes the place of the voter's last one. A full list begins anew. */
static void remember(struct member_addresses *addresses, const struct member_contact *voter) {
    size_t place = 0;
    while (place < addresses->count && !raft_id_equal(&addresses->voters[place].id, &voter->id)) {
        place++;
    }
    if (place == RAFT_VOTERS_MAX) {
        place = addresses->count = 0;
    }
    addresses->voters[place] = *voter;
    addresses->count += place == addresses->count;
}

void member_addresses_received(struct member *member, const struct member_node *node,
                               const struct member_message *message) {
    if (message->kind == MEMBER_WHERE) {
        answer(member, node);
        return;
    }
    for (size_t i = 0; i < message->addresses.count; i++) {
        remember(&member->search->addresses, &message->addresses.voters[i]);
    }
}
