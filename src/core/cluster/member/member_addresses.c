#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/member/member_core.h"
#include "core/store/features.h"

/* Lists the addresses that a node dials, and finds nodes whose addresses have changed.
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
 */

/* Between two questions. */
#define ASK_BEATS 10

/* ---- targets ---- */

struct target_list {
    struct member_target *targets;
    size_t room;
    size_t count;
};

/* Counts the target, and adds it if the list has room. The host is shorter than MAP_NAME_BYTES. */
static void list_add(struct target_list *list, const struct member_target *target,
                     const char *host) {
    if (list->count < list->room) {
        struct member_target *added = &list->targets[list->count];
        *added = *target;
        memcpy(added->host, host, strlen(host));
    }
    list->count++;
}

static const struct map *map_of(const struct member *member) {
    return member->state.map != NULL ? member->state.map : member->map;
}

/* A node of the map is looked for at its hostname, too. */
static void add_node(struct target_list *list, const struct map_node *node) {
    const struct map_facts *facts = &node->facts;
    struct member_target target = {.bus_port = facts->bus_port, .lacks_tls = facts->tls_port == 0};
    memcpy(target.id.bytes, node->id, MAP_ID_BYTES);
    list_add(list, &target, map_facts_host(facts));
    if (facts->hostname[0] != '\0' && strcmp(facts->hostname, map_facts_host(facts)) != 0) {
        target.is_guess = true;
        list_add(list, &target, facts->hostname);
    }
}

static void add_contact(struct target_list *list, const struct member_contact *contact) {
    list_add(list, &(struct member_target){.id = contact->id, .bus_port = contact->bus_port},
             contact->ip);
}

/* Adds the address that was told of a voter, unless the map has the same. */
static void add_voter(struct target_list *list, const struct map *map,
                      const struct member_contact *voter) {
    uint16_t place = map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, voter->id.bytes);
    const struct map_facts *facts = place == MAP_NOBODY ? NULL : &map->nodes[place].facts;
    if (facts == NULL || facts->bus_port != voter->bus_port ||
        strcmp(map_facts_host(facts), voter->ip) != 0) {
        struct member_target target = {.id = voter->id,
                                       .bus_port = voter->bus_port,
                                       .lacks_tls = facts != NULL && facts->tls_port == 0,
                                       .is_guess = true};
        list_add(list, &target, voter->ip);
    }
}

/* Adds an entry of cluster-peers. A known node is first given time to return at its own address. */
static void add_peer(struct target_list *list, const struct listed_peer *peer) {
    const struct member_target target = {.bus_port = peer->address.bus_port,
                                         .is_guess = !raft_id_is_none(&peer->id),
                                         .peer_name = peer->address.name};
    list_add(list, &target, peer->address.host);
}

size_t member_targets(const struct member *member, struct member_target *targets, size_t room) {
    struct target_list list = {.targets = targets, .room = room};
    const struct map *map = map_of(member);
    for (uint16_t i = 0; map != NULL && i < map->nodes_count; i++) {
        if (memcmp(map->nodes[i].id, member->file.id.bytes, MAP_ID_BYTES) != 0) {
            add_node(&list, &map->nodes[i]);
        }
    }
    for (const struct member_meet *meet = member->meets; meet != NULL; meet = meet->next) {
        add_contact(&list, &meet->contact);
    }
    if (member->state.merge.number != 0) {
        add_contact(&list, &member->state.merge.contact);
    }
    for (size_t i = 0; i < member->addresses.count; i++) {
        add_voter(&list, map, &member->addresses.voters[i]);
    }
    for (size_t i = 0; i < member->peers.count; i++) {
        if (member_peers_dials(member, &member->peers.list[i])) {
            add_peer(&list, &member->peers.list[i]);
        }
    }
    return list.count;
}

static uint64_t contact_hash(const struct member_contact *contact, uint64_t hash) {
    hash = XXH3_64bits_withSeed(contact->id.bytes, RAFT_ID_BYTES, hash + contact->bus_port);
    return XXH3_64bits_withSeed(contact->ip, strlen(contact->ip), hash);
}

/* Tells the outlet if the addresses to dial may have changed, by comparing a hash. The group and
 * the index identify a map, so its nodes are not hashed. */
void member_targets_settle(struct member *member) {
    const struct map *map = map_of(member);
    uint64_t hash = map == NULL ? 0 : XXH3_64bits_withSeed(map->group, MAP_ID_BYTES, map->index);
    for (const struct member_meet *meet = member->meets; meet != NULL; meet = meet->next) {
        hash = contact_hash(&meet->contact, hash);
    }
    hash = contact_hash(&member->state.merge.contact, hash);
    for (size_t i = 0; i < member->addresses.count; i++) {
        hash = contact_hash(&member->addresses.voters[i], hash);
    }
    for (size_t i = 0; i < member->peers.count; i++) {
        if (member_peers_dials(member, &member->peers.list[i])) {
            hash = XXH3_64bits_withSeed(member->peers.list[i].id.bytes, RAFT_ID_BYTES, hash + i);
        }
    }
    if (hash != member->targets_hash) {
        member->targets_hash = hash;
        member->plan.outlet.targets(member->plan.outlet.context);
    }
}

/* ---- where the voters are ---- */

static bool is_of_group(const struct member *member, const struct member_node *node) {
    return node->is_linked && node->is_greeted && raft_id_equal(&node->group, &member->file.group);
}

/* The nodes are asked in turn. An election is over sooner than the first question is due. */
void member_addresses_beat(struct member *member) {
    if (member->lost_ms == 0) {
        member->addresses.count = 0;
        return;
    }
    if (member->now_ms - member->lost_ms < member->timing.failed_ms ||
        member->beats % ASK_BEATS != 0 || member->plan.features < FEATURES_MOVES) {
        return;
    }
    for (size_t i = 1; i <= member->node_count; i++) {
        size_t place = (member->addresses_asked + i) % member->node_count;
        const struct member_node *node = &member->nodes[place];
        if (is_of_group(member, node) && node->features.known >= FEATURES_MOVES) {
            member->addresses_asked = place;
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
        remember(&member->addresses, &message->addresses.voters[i]);
    }
}
