/* WAL retention across sites. A failover, a new head or a promotion can make any node of a shard
 * the source of a node that it has never fed. So all nodes of a shard exchange their durable WAL
 * offsets. An offset is unknown after a restart, and then the whole WAL is retained. */
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/sites/member_sites.h"

#define OFFSET_PERIOD_MS 1000

void site_retention_take_offset(const struct member *member, struct member_node *node,
                                const struct site_message *message) {
    /* An offset in another history may lie after the fork from which that node will resume. */
    if (history_equal(&message->history, &member->replication.history)) {
        node->site->retained_from = message->synced;
    }
}

uint64_t site_retention_settle(struct member *member) {
    const struct map *map = member->state.map;
    const bool is_due = member->now_ms >= member->sites->offset_due_ms;
    if (is_due) {
        member->sites->offset_due_ms = member->now_ms + OFFSET_PERIOD_MS;
    }
    uint64_t needed = UINT64_MAX;
    MEMBER_FOR_MATES(member, i) {
        struct member_node *node = member_node_at(member, i);
        if (is_due) {
            const struct site_message message = member_sites_describe(member, SITE_OFFSET);
            member_sites_send(member, &node->id, &message);
        }
        /* If this node is promoted, its history forks at its own offset. */
        if (node->site->retained_from > member->replication.position) {
            node->site->retained_from = member->replication.position;
        }
        const bool counts = map_is_remote(map, i) ||
                            (map_is_remote(map, member_me(member)) && map->nodes[i].is_in_sync);
        needed = counts && node->site->retained_from < needed ? node->site->retained_from : needed;
    }
    return needed;
}
