#include "core/cluster/member/decisions/config/member_scripts.h"

#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"

static_assert(sizeof(struct unsafe_scripts) <= RAFT_MESSAGE_BODY_BYTES_MAX,
              "a table is one message");

/* Returns the period in which this node keeps entries. */
static struct unsafe_window window_of(const struct member *member) {
    const struct member_outlet *outlet = &member->plan.outlet;
    return (struct unsafe_window){.now_ms = outlet->wall_ms(outlet->context),
                                  .length_ms = member->scripts->window_ms};
}

/* Warns when a second shard gets slots, whichever tool migrated them. Forgets the entries when the
 * node leaves its cluster, so that they do not reach another one. */
static void follow_owners(struct member *member, struct unsafe_scripts *local) {
    struct member_scripts *scripts = member->scripts;
    const struct map *map = member->map;
    const uint16_t before = scripts->owner_count;
    scripts->owner_count = map_owner_count(map);
    if (before > 0 && scripts->owner_count == 0 && map->nodes_count == 1) {
        const struct unsafe_window nothing = {.length_ms = 0};
        unsafe_scripts_expire(&scripts->table, nothing);
        unsafe_scripts_expire(local, nothing);
    } else if (before == 1 && scripts->owner_count > 1 &&
               unsafe_scripts_find_risk(local, map) != NULL) {
        member_say(member, MEMBER_WARNING,
                   "A second shard now owns slots, so scripts that use several slots can fail. Run "
                   "tarn-cluster scripts to list them and the remedy.");
    }
}

void member_scripts_exchange(struct member *member, struct unsafe_scripts *local,
                             uint64_t window_ms) {
    struct unsafe_scripts *table = &member->scripts->table;
    member->scripts->window_ms = window_ms;
    const struct unsafe_window window = window_of(member);
    unsafe_scripts_expire(table, window);
    unsafe_scripts_expire(local, window);
    unsafe_scripts_merge(table, local, window);
    unsafe_scripts_merge(local, table, window);
    follow_owners(member, local);
}

/* Sends the table to one node, if that is due. A node that was unreachable may have restarted, so
 * it gets the table again. */
static void send_to(struct member *member, struct member_node *node, bool is_forced) {
    const struct unsafe_scripts *table = &member->scripts->table;
    struct member_scripts_sent *sent = node->scripts_sent;
    if (node == member_self(member) || !member_reaches(node) || !node->is_heard) {
        sent->repeat_ms = 0;
        return;
    }
    if (!is_forced && sent->version == table->version && member->now_ms < sent->repeat_ms) {
        return;
    }
    sent->version = table->version;
    sent->repeat_ms = member->now_ms + MEMBER_SCRIPTS_REPEAT_MS;
    struct buffer bytes = BUFFER_EMPTY;
    unsafe_scripts_write(table, &bytes);
    member_send(member, &node->id,
                &(struct member_message){.kind = MEMBER_SCRIPTS, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
}

void member_scripts_send(struct member *member, bool is_forced) {
    const struct map *map = member->state.map;
    if (member->scripts->table.count == 0 || map == NULL) {
        return;
    }
    const struct raft_id leader = member_leader(member);
    const bool leads = member_leads(member);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (leads || memcmp(map->nodes[i].id, leader.bytes, MAP_ID_BYTES) == 0) {
            send_to(member, member_node_at(member, i), is_forced);
        }
    }
}

void member_scripts_received(struct member *member, struct span bytes) {
    struct unsafe_scripts *received = memory_alloc(sizeof(*received));
    if (unsafe_scripts_read(received, bytes)) {
        unsafe_scripts_merge(&member->scripts->table, received, window_of(member));
    }
    memory_free(received);
}

bool member_scripts_hold_balancer(const struct member *member) {
    const struct map *map = member->state.map;
    if (unsafe_scripts_find_risk(&member->scripts->table, map) == NULL ||
        map_owner_count(map) != 1) {
        return false;
    }
    bool has_peers = member->plan.peers.count > 0;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        has_peers |= map->nodes[i].listing.peers > 0;
    }
    return has_peers;
}

void member_scripts_link_up(struct member_node *node) {
    node->scripts_sent->repeat_ms = 0;
}
