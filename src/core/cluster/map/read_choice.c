#include "core/cluster/map/read_choice.h"

#include "base/hash/hash.h"
#include "core/cluster/map/site_scope.h"

/* The groups of read_choice.h. A higher value is preferred. */
enum rank {
    RANK_OTHER_SITE,
    RANK_FAR_PRIMARY,
    RANK_FAR,
    RANK_NEAR_PRIMARY,
    RANK_NEAR,
    RANK_ENTRY_NODE
};

/* Returns the node's group. An entry node without a zone is near no other node. */
static enum rank rank_of(const struct read_choice *choice, uint16_t node) {
    const struct map *map = choice->map;
    const char *zone = map->nodes[choice->entry_node].facts.zone;
    const bool is_spared = map_is_primary(map, node) && !choice->has_leases;
    if (node == choice->entry_node) {
        return RANK_ENTRY_NODE;
    }
    if (!map_same_site(map, choice->entry_node, node)) {
        return RANK_OTHER_SITE;
    }
    if (zone[0] != '\0' && strcmp(zone, map->nodes[node].facts.zone) == 0) {
        return is_spared ? RANK_NEAR_PRIMARY : RANK_NEAR;
    }
    return is_spared ? RANK_FAR_PRIMARY : RANK_FAR;
}

/* Returns the node's score for rendezvous hashing (Thaler and Ravishankar, 1998). */
static uint64_t score_of(const struct read_choice *choice, uint16_t node) {
    const uint64_t reader[] = {choice->client_id, choice->has_leases ? choice->request_number : 0};
    return hash_bytes(span_of(reader, sizeof(reader)),
                      hash_bytes(span_of(choice->map->nodes[node].id, MAP_ID_BYTES), 0));
}

uint16_t read_choice_decide(const struct read_choice *choice) {
    const struct map *map = choice->map;
    const uint16_t primary = map->shards[choice->shard].primary;
    uint16_t best = primary;
    enum rank best_rank = rank_of(choice, primary);
    MAP_FOR_SHARD(map, choice->shard, node) {
        if (node == primary || !site_scope_offers(map, choice->entry_node, node)) {
            continue;
        }
        const enum rank rank = rank_of(choice, node);
        const bool is_better =
            rank == best_rank ? score_of(choice, node) > score_of(choice, best) : rank > best_rank;
        if (is_better && choice->is_usable(choice->context, node)) {
            best = node;
            best_rank = rank;
        }
    }
    return best;
}
