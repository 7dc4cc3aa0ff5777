#include "base/memory.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/group/member_group.h"

/* Heartbeats until the next node of the map looks for failed nodes with new addresses. */
#define LOOK_BEATS UINT64_C(10)

static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    (void)error;
    member->queue->is_facts_proposed = false;
}

static void propose(struct member *member, struct buffer *changes) {
    member->queue->is_facts_proposed = true;
    member_propose_changes(member, changes, propose_done, 0);
}

static void put_facts(const struct raft_id *id, const struct map_facts *facts,
                      struct buffer *changes) {
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    change->kind = MAP_NODE_FACTS;
    change->facts = *facts;
    memcpy(change->node, id->bytes, MAP_ID_BYTES);
    map_change_write(change, changes);
    memory_free(change);
}

/* ---- this node ---- */

static void put_no_failover(const struct member *member, struct buffer *changes) {
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    change->kind = MAP_NO_FAILOVER;
    change->flag = member->plan.settings.no_failover;
    memcpy(change->node, member->file.id.bytes, MAP_ID_BYTES);
    map_change_write(change, changes);
    memory_free(change);
}

static void own_settle(struct member *member, const struct map_node *me) {
    struct map_facts facts = member->facts;
    if (facts.ip[0] == '\0') { /* nobody has said yet since the start: as it was */
        memcpy(facts.ip, me->facts.ip, sizeof(facts.ip));
    }
    if (memcmp(&me->facts, &facts, sizeof(facts)) != 0 ||
        me->no_failover != member->plan.settings.no_failover) {
        struct buffer changes = BUFFER_EMPTY;
        put_facts(&member->file.id, &facts, &changes);
        put_no_failover(member, &changes);
        propose(member, &changes);
    }
}

/* Brings this node's standalone and Sentinel ports into the map. */
static void ports_settle(struct member *member, const struct map_node *me) {
    const struct map_ports *ports = &member->plan.settings.ports;
    if (member->queue->is_facts_proposed || memcmp(&me->ports, ports, sizeof(*ports)) == 0) {
        return;
    }
    struct buffer changes = BUFFER_EMPTY;
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    change->kind = MAP_NODE_PORTS;
    change->ports = *ports;
    memcpy(change->node, me->id, MAP_ID_BYTES);
    map_change_write(change, &changes);
    memory_free(change);
    propose(member, &changes);
}

/* ---- others ---- */

/* A node and the leader that both came back with new addresses do not find each other, so the node
 * cannot propose its address itself. A third node, to which both are linked, does. */
static void other_settle(struct member *member, const struct map_node *place,
                         const struct member_node *node) {
    if (!place->has_failed || !node->is_linked || !node->is_greeted ||
        !raft_id_equal(&node->group, &member->file.group)) {
        return;
    }
    struct map_facts facts = node->facts;
    if (facts.ip[0] == '\0') {
        memcpy(facts.ip, node->ip, sizeof(facts.ip));
    }
    if (facts.bus_port != place->facts.bus_port || strcmp(facts.ip, place->facts.ip) != 0) {
        struct buffer changes = BUFFER_EMPTY;
        put_facts(&node->id, &facts, &changes);
        propose(member, &changes);
    }
}

void member_facts_settle(struct member *member) {
    const struct map *map = member->state.map;
    uint16_t me = member_me(member);
    if (me == MAP_NOBODY || member->queue->is_facts_proposed || member->state.merge.number != 0) {
        return;
    }
    own_settle(member, &map->nodes[me]);
    ports_settle(member, &map->nodes[me]);
    bool is_turn = member->beats % (LOOK_BEATS * map->nodes_count) == LOOK_BEATS * me;
    for (uint16_t i = 0; is_turn && i < map->nodes_count && !member->queue->is_facts_proposed;
         i++) {
        if (i != me) {
            other_settle(member, &map->nodes[i], member_node_at(member, i));
        }
    }
}
