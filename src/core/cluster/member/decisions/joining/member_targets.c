/* Lists the addresses that a node dials. */
#include "base/hash/hash.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/peers/member_peers.h"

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
    for (const struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        add_contact(&list, &meet->contact);
    }
    if (member->state.merge.number != 0) {
        add_contact(&list, &member->state.merge.contact);
    }
    for (size_t i = 0; i < member->search->addresses.count; i++) {
        add_voter(&list, map, &member->search->addresses.voters[i]);
    }
    for (size_t i = 0; i < member->peers->count; i++) {
        if (member_peers_dials(member, &member->peers->list[i])) {
            add_peer(&list, &member->peers->list[i]);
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
    for (const struct member_meet *meet = member->joining->meets; meet != NULL; meet = meet->next) {
        hash = contact_hash(&meet->contact, hash);
    }
    hash = contact_hash(&member->state.merge.contact, hash);
    for (size_t i = 0; i < member->search->addresses.count; i++) {
        hash = contact_hash(&member->search->addresses.voters[i], hash);
    }
    for (size_t i = 0; i < member->peers->count; i++) {
        if (member_peers_dials(member, &member->peers->list[i])) {
            hash = XXH3_64bits_withSeed(member->peers->list[i].id.bytes, RAFT_ID_BYTES, hash + i);
        }
    }
    if (hash != member->joining->targets_hash) {
        member->joining->targets_hash = hash;
        member->plan.outlet.targets(member->plan.outlet.context);
    }
}
