#include "core/cluster/map/map_databases.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

/* What a node does about the databases of its group (core/cluster/map/map_databases.h).
 *
 *  - Each hello tells how many databases a node has. A group takes no node that has too few.
 *  - A node that starts alone may propose its configured sharded databases. Otherwise the group's
 *    set applies, and the node warns if it differs.
 *  - The anchor's primary keeps the map informed of whether whole databases have keys. */

/* ---- how many the nodes have ---- */

void member_databases_count(struct member *member) {
    const struct map *map = member->state.map;
    member->databases->least_databases = member->plan.databases;
    member->databases->poorest_node = member_me(member);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct raft_id id;
        memcpy(id.bytes, map->nodes[i].id, MAP_ID_BYTES);
        const struct member_node *node = member_node_find(member, &id);
        if (node != NULL && node->databases.own != 0 &&
            node->databases.own < member->databases->least_databases) {
            member->databases->least_databases = node->databases.own;
            member->databases->poorest_node = i;
        }
    }
}

struct member_databases member_databases(const struct member *member) {
    const struct map *map = member->state.map;
    return (struct member_databases){
        .own = member->plan.databases,
        .least = member->databases->least_databases,
        .needed = map == NULL ? 0 : map_needed_databases(map),
    };
}

uint16_t member_databases_poorest(const struct member *member) {
    return member->databases->poorest_node;
}

/* Whether a group with that least number, if it is known, lacks databases. */
static bool lacks(uint32_t least, uint32_t needed) {
    return least != 0 && least < needed;
}

bool member_databases_clash(const struct member *member, const struct member_node *node) {
    const struct member_databases own = member_databases(member);
    return lacks(node->databases.least, own.needed) || lacks(own.least, node->databases.needed);
}

/* ---- proposals ---- */

/* Ends a proposal. If the change is still needed, the next member_databases_tell() repeats it. */
static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error;
    member->databases->is_databases_proposed = false;
}

static void propose(struct member *member, const struct map_change *change) {
    struct buffer changes = BUFFER_EMPTY;
    map_change_write(change, &changes);
    member->databases->is_databases_proposed = true;
    member_propose_changes(member, &changes, propose_done, 0);
}

/* Proposes that unsharded databases below `count` have keys. A count of 0 releases the anchor. */
static void propose_anchor(struct member *member, uint32_t count) {
    struct map_change change = {.kind = MAP_ANCHOR, .epoch = count, .flag = count != 0};
    memcpy(change.node, member->file.id.bytes, MAP_ID_BYTES);
    propose(member, &change);
}

/* Logs that the configured set differs from the cluster's, and the consequence. */
static void warn_of_difference(struct member *member, const char *consequence) {
    struct buffer text = BUFFER_EMPTY;
    database_set_format(member->plan.sharded, &text);
    buffer_append_string(&text, ") differ from the cluster's (");
    database_set_format(&member->state.map->sharded, &text);
    member_say(member, MEMBER_WARNING, "The configured sharded databases (%.*s). %s",
               (int)text.length, text.bytes, consequence);
    buffer_free(&text);
}

/* Whether the configured set replaces the stored one at startup. A node with slots keeps the stored
 * set, which the operator may have chosen by command. The exception is released behavior:
 * cluster-databases replaces one threshold with another. */
static bool applies_configured(const struct member *member) {
    const struct map *map = member->state.map;
    return map->nodes_count == 1 &&
           (map->slots_owned == 0 ||
            (member->plan.is_sharded_by_count && database_set_threshold(&map->sharded) != 0));
}

/* Proposes the configured set once after startup if it applies, and otherwise warns when the
 * cluster's set starts to differ from it. Returns whether it has proposed. */
static bool offer_spread(struct member *member) {
    const struct database_set *wish = member->plan.sharded;
    const bool differs = wish != NULL && !database_set_equal(wish, &member->state.map->sharded);
    if (differs && !member->databases->has_offered_spread && applies_configured(member)) {
        struct map_change change = {.epoch = 0};
        map_change_set_sharded(&change, wish);
        warn_of_difference(member, "The configured set applies, because this node is alone.");
        member->databases->has_offered_spread = true;
        propose(member, &change);
        return true;
    }
    if (differs && !member->databases->has_other_sharded) {
        warn_of_difference(member, "The cluster's set applies. Update cluster-sharded-databases, "
                                   "or change the set with tarn-cluster databases.");
    }
    member->databases->has_other_sharded = differs;
    member->databases->has_offered_spread = true;
    return false;
}

/* Anchors or releases the map if this node is the anchor's primary. Returns whether it has
 * proposed. */
static bool follow_keys(struct member *member, uint32_t filled, uint64_t now_ms) {
    const struct map *map = member->state.map;
    const bool is_owner = map_slot_owner(map, SLOT_ANCHOR) == member_me(member);
    const bool is_filled = filled > 0 && !database_set_has(&map->sharded, filled - 1);
    if (!is_owner || is_filled || !map->is_anchored || member->databases->filled_ms == 0) {
        member->databases->filled_ms = now_ms;
    }
    if (is_owner && is_filled && (!map->is_anchored || filled > map->used_databases)) {
        propose_anchor(member, filled);
        return true;
    }
    const bool is_idle = now_ms - member->databases->filled_ms >= MEMBER_ANCHOR_IDLE_MS;
    if (is_idle) {
        propose_anchor(member, 0);
    }
    return is_idle;
}

bool member_databases_propose(struct member *member, uint32_t filled, uint64_t now_ms) {
    return member_me(member) != MAP_NOBODY && !member->databases->is_databases_proposed &&
           (offer_spread(member) || follow_keys(member, filled, now_ms));
}
