#include "core/cluster/member/decisions/joining/member_login.h"

#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/joining/member_join.h"

/* A site promotion and a recovery both change the cluster's ID. Nodes that missed them must still
 * connect in order to be fenced, so the IDs that they know count, too. */
struct bus_membership member_login_membership(const struct member *member,
                                              const struct raft_id *peer) {
    const struct map *map = member->state.map != nullptr ? member->state.map : member->map;
    struct bus_membership membership = {
        .ids = {member->file.group},
        .count = 1,
        .has_peer = map_find(map, peer->bytes) != MAP_NOBODY,
        .is_vacant = map_is_vacant(map),
    };
    const uint64_t sites = site_generation(member).cluster;
    if (sites != 0) {
        bytes_store_u64(membership.ids[membership.count++].bytes, sites);
    }
    for (size_t i = member->state.absorbed_count;
         i-- > 0 && membership.count < BUS_CLUSTER_IDS_MAX;) {
        if (member->state.absorbed[i].number == 0) {
            membership.ids[membership.count++] = member->state.absorbed[i].group;
        }
    }
    return membership;
}

void member_login_denied(struct member *member, const char *ip, uint16_t bus_port) {
    for (struct member_meet *meet = member->joining->meets; meet != nullptr; meet = meet->next) {
        meet->is_denied |= meet->contact.bus_port == bus_port && strcmp(meet->contact.ip, ip) == 0;
    }
}
