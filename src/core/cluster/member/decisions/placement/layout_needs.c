/* Finds the shards that lack a replica, and chooses between spares and the replicas of others. */
#include "core/cluster/member/decisions/placement/layout.h"

#include <stdlib.h>

/* Each further shard waits this much longer, so that only one acts on an overdue claim. */
#define OVERDUE_STAGGER_MS 250

/* Why a shard may get a replica of another shard. */
enum claim {
    CLAIM_NONE,
    CLAIM_ORPHAN, /* it has no running replica in the site */
    CLAIM_SHORT,  /* it has fewer members than it should, so it gets a surplus one */
    CLAIM_UNEVEN, /* it has two fewer running replicas than the donor */
};

struct need {
    uint16_t shard;
    uint32_t rank; /* the lowest is served first */
    bool takes_spare;
    enum claim claim;
    uint32_t donor_keeps; /* running nodes in the site */
    uint64_t waited_ms;   /* since the claim arose */
    uint64_t delay_ms;    /* until it is due */
    bool is_overdue;
    bool is_forecast; /* a replica also counts if it moves only when the claim is overdue */
};

static uint32_t larger(uint32_t one, uint32_t other) {
    return one > other ? one : other;
}

/* ---- which shards lack a replica ---- */

/* Sets the claim of a shard with slots. A home shard that never had a replica has none, as in
 * Redis, unless the balancer is on. In the standby site it has one, because a promotion needs every
 * shard. */
static void find_claim(const struct layout *layout, struct headcount count, uint32_t running_max,
                       struct need *need) {
    const struct map_shard *shard = &layout->map->shards[need->shard];
    const bool is_home = layout->site == layout->map->sites.home;
    const bool is_advice = layout_is_advice(layout);
    const bool had_replica = count.members > 1 || layout->view->nodes[shard->primary].is_bereft;
    const uint32_t standby_min = larger(shard->quorum, STANDBY_NODES_MIN);
    const uint32_t wanted =
        is_advice && !is_home ? larger(count.wanted, standby_min) : count.wanted;
    const uint32_t surplus_above = is_home ? wanted : larger(count.members + 1, standby_min);
    need->donor_keeps = count.running + 1;
    const bool is_uneven = layout->view->evens_out && running_max > need->donor_keeps;
    if (is_home ? count.running == 1 && (had_replica || is_advice || is_uneven)
                : count.running == 0 && running_max > 1) {
        need->claim = CLAIM_ORPHAN;
    } else if (count.members < wanted && running_max > surplus_above) {
        need->claim = CLAIM_SHORT;
        need->donor_keeps = surplus_above;
    } else if (is_uneven) {
        need->claim = CLAIM_UNEVEN;
    }
    /* An idle standby node has no other use, whereas a spare waits for a new shard. */
    need->takes_spare |= is_advice && (need->claim == CLAIM_ORPHAN ||
                                       (!is_home && layout_spare_copies(layout) == 0));
}

/* Returns how long the shard has had its present claim and primary. */
static uint64_t time_claim(const struct layout *layout, const struct need *need) {
    if (layout_is_advice(layout)) {
        return UINT64_MAX;
    }
    const uint64_t epoch = layout->map->shards[need->shard].epoch;
    struct planner_timer *timer = &layout->planner->timers[layout->site][need->shard];
    if (timer->epoch != epoch || timer->claim != need->claim) {
        *timer = (struct planner_timer){
            .epoch = epoch, .since_ms = layout->view->now_ms, .claim = need->claim};
    }
    return layout->view->now_ms - timer->since_ms;
}

static int need_compare(const void *one, const void *other) {
    const struct need *a = one;
    const struct need *b = other;
    return a->rank != b->rank ? (int)a->rank - (int)b->rank : a->shard - b->shard;
}

/* Lists the needy shards by their running nodes, and returns their number. Shards with slots come
 * first. In the standby site they only win a tie, because a new shard gets no slots before it has a
 * replica there. */
static size_t list_needs(const struct layout *layout, bool replaces_lost, struct need *needs) {
    const struct map *map = layout->map;
    const uint32_t slotless_rank = layout->site == map->sites.home ? 2 * MAP_NODES_MAX : 1;
    const uint64_t turn = layout->view->donor == MAP_NOBODY ? 0 : layout->view->donor + 1U;
    struct headcount counts[MAP_NODES_MAX];
    uint32_t running_max = 0;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        counts[shard] = layout_count(layout, shard);
        running_max = larger(running_max, counts[shard].running);
    }
    size_t length = 0;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        const struct map_node *primary = &map->nodes[map->shards[shard].primary];
        const struct headcount count = counts[shard];
        const bool has_slots = map->shards[shard].slots > 0;
        /* A node that CLUSTER MEET has just added may be about to declare itself a spare. */
        const bool is_placed =
            has_slots || (!layout_is_advice(layout) && primary->listing.copies != 0 &&
                          !primary->listing.is_spare);
        struct need need = {
            .shard = shard,
            .rank = 2 * count.running + (has_slots ? 0 : slotless_rank),
            .takes_spare =
                is_placed && !primary->has_failed &&
                (replaces_lost ? count.expected : count.members) < layout_spare_copies(layout),
        };
        if (has_slots && !primary->has_failed) {
            find_claim(layout, count, running_max, &need);
        }
        need.waited_ms = time_claim(layout, &need);
        need.delay_ms = need.claim == CLAIM_ORPHAN && layout->site == map->sites.home
                            ? LAYOUT_URGENT_MS
                            : LAYOUT_PATIENT_MS;
        need.is_overdue =
            !layout_is_advice(layout) &&
            need.waited_ms >= LAYOUT_OVERDUE_FACTOR * need.delay_ms + turn * OVERDUE_STAGGER_MS;
        if (need.takes_spare || need.claim != CLAIM_NONE) {
            needs[length++] = need;
        }
    }
    qsort(needs, length, sizeof(*needs), need_compare);
    return length;
}

/* ---- which node goes there ---- */

/* A node that could move. */
struct offer {
    uint16_t node;
    int64_t cost;       /* the change of layout_cost() in the shards concerned */
    uint32_t running;   /* in its shard */
    bool weakens_donor; /* its shard would then need all remaining nodes */
};

/* Returns by how much the variant costs more than its shard does now. */
static int64_t added_cost(const struct layout *layout, struct variant variant) {
    return layout_cost(layout_safety(layout, variant)) -
           layout_cost(layout_safety(layout, variant_of(variant.shard)));
}

/* Lists the movable replicas, each with the cost to its own shard, and returns their number. Advice
 * leaves a shard without slots alone, because the operator may be about to use it. */
static size_t list_offers(const struct layout *layout, struct offer *offers) {
    size_t count = 0;
    for (uint16_t i = 0; i < layout->map->nodes_count; i++) {
        const struct variant rest = {layout->map->nodes[i].shard, MAP_NOBODY, i};
        if (layout_is_movable(layout, i) &&
            (layout->map->shards[rest.shard].slots > 0 || !layout_is_advice(layout))) {
            const struct shard_safety now = layout_safety(layout, variant_of(rest.shard));
            const struct shard_safety then = layout_safety(layout, rest);
            offers[count++] = (struct offer){.node = i,
                                             .cost = layout_cost(then) - layout_cost(now),
                                             .running = layout_count(layout, rest.shard).running,
                                             .weakens_donor = !then.has_spare_copy};
        }
    }
    return count;
}

/* Whether this primary gave the replica away last, so that its move was undone. */
static bool has_come_back(const struct layout *layout, const struct map_node *node) {
    return !layout_is_advice(layout) && node->shard == layout->view->donor &&
           memcmp(node->id, layout->planner->given, MAP_ID_BYTES) == 0;
}

/* Prefers a donor that can still lose a node, then the lower cost, then the larger donor, and then
 * the replica with less of the WAL. Offsets decide only within a shard, so that all nodes choose
 * the same donor. There, a surplus replica that has come back is the last choice. */
static bool is_better(const struct layout *layout, const struct need *need, struct offer one,
                      struct offer other) {
    const struct map_node *a = &layout->map->nodes[one.node];
    const struct map_node *b = &layout->map->nodes[other.node];
    if (one.weakens_donor != other.weakens_donor) {
        return other.weakens_donor;
    }
    if (need->claim == CLAIM_SHORT && a->shard == b->shard &&
        has_come_back(layout, a) != has_come_back(layout, b)) {
        return has_come_back(layout, b);
    }
    if (one.cost != other.cost || one.running != other.running) {
        return one.cost != other.cost ? one.cost < other.cost : one.running > other.running;
    }
    if (a->is_in_sync != b->is_in_sync) {
        return b->is_in_sync;
    }
    return a->shard == b->shard &&
           layout->view->nodes[one.node].position < layout->view->nodes[other.node].position;
}

/* Whether the donor's replicas count for the claim. Once it is overdue, each donor considers only
 * its own. The leader then uses a spare, unless the full sync of a swap is still running. */
static bool considers(const struct layout *layout, const struct need *need, uint16_t donor) {
    if (!need->is_overdue || donor == layout->view->donor) {
        return true;
    }
    return layout->view->donor == MAP_NOBODY &&
           (need->claim == CLAIM_ORPHAN ||
            (need->waited_ms < LAYOUT_SYNC_MS_MAX && !layout_is_settled(layout, donor)));
}

/* Whether the replica can serve the claim. If a swap is overdue, its first replica goes back only
 * if it is getting no data, so that a long full sync is not wasted. */
static bool is_suitable(const struct layout *layout, const struct need *need, struct offer offer) {
    const struct map_node *node = &layout->map->nodes[offer.node];
    const struct planner_node *seen = &layout->view->nodes[offer.node];
    if (offer.running <= need->donor_keeps || !considers(layout, need, node->shard)) {
        return false;
    }
    if (need->claim != CLAIM_SHORT || layout->site != layout->map->sites.home) {
        return seen->presence == PLANNER_PRESENT;
    }
    if (offer.running <= layout_count(layout, node->shard).wanted) {
        return false;
    }
    if (need->is_overdue && node->shard == layout->view->donor &&
        !layout_is_settled(layout, node->shard)) {
        return !node->is_in_sync && seen->is_stranded;
    }
    const struct variant variant = {need->shard, offer.node, MAP_NOBODY};
    return seen->presence == PLANNER_PRESENT && !seen->is_doubtful &&
           (!node->no_failover || need->is_overdue || need->is_forecast) &&
           layout_has_memory(layout, variant) && layout_has_disk(layout, variant, true);
}

/* Returns the best replica for the claim. Its node is MAP_NOBODY if there is none. */
static struct offer best_offer(const struct layout *layout, const struct need *need,
                               const struct offer *offers, size_t count) {
    struct offer best = {.node = MAP_NOBODY};
    for (size_t i = 0; need->claim != CLAIM_NONE && i < count; i++) {
        struct offer offer = offers[i];
        if (is_suitable(layout, need, offer)) {
            ASSERT(layout->map->nodes[offer.node].shard != need->shard);
            offer.cost += added_cost(layout, (struct variant){need->shard, offer.node, MAP_NOBODY});
            best = best.node == MAP_NOBODY || is_better(layout, need, offer, best) ? offer : best;
        }
    }
    return best;
}

/* Whether the claim has lasted long enough. A surplus replica that separates copies is the second
 * half of a swap. It follows soon, but not before its own replacement is in sync. */
static bool is_due(const struct layout *layout, const struct need *need, struct offer offer) {
    const struct map_node *node = &layout->map->nodes[offer.node];
    if (need->claim != CLAIM_SHORT || !node->is_in_sync) {
        return need->waited_ms >= need->delay_ms;
    }
    return need->waited_ms >= (offer.cost < 0 ? LAYOUT_URGENT_MS : need->delay_ms) &&
           layout_is_settled(layout, node->shard);
}

/* Returns the node that goes to the shard now, or MAP_NOBODY. A spare comes before a replica,
 * unless that is surplus and placed as well. */
static uint16_t choose(const struct layout *layout, const struct need *need, struct offer offer) {
    const uint16_t replica =
        offer.node != MAP_NOBODY && is_due(layout, need, offer) ? offer.node : MAP_NOBODY;
    if (layout->spare_count == 0 ||
        !(need->takes_spare || (need->claim == CLAIM_ORPHAN && replica != MAP_NOBODY))) {
        return replica;
    }
    const uint16_t spare = layout_best_spare(layout, need->shard);
    const bool prefers_replica =
        need->claim == CLAIM_SHORT && offer.node != MAP_NOBODY &&
        offer.cost <= added_cost(layout, (struct variant){need->shard, spare, MAP_NOBODY});
    return prefers_replica ? replica : spare;
}

bool layout_fill(const struct layout *layout, bool replaces_lost, struct planner_move *move) {
    const struct map *map = layout->map;
    struct need needs[MAP_NODES_MAX];
    struct offer offers[MAP_NODES_MAX];
    const size_t need_count = list_needs(layout, replaces_lost, needs);
    size_t offer_count = need_count == 0 ? 0 : list_offers(layout, offers);
    for (const struct need *need = needs; need < needs + need_count; need++) {
        const uint64_t wait_ms = need->claim == CLAIM_SHORT ? LAYOUT_URGENT_MS : need->delay_ms;
        if (!need->takes_spare && need->waited_ms < wait_ms) {
            continue;
        }
        const uint16_t node = choose(layout, need, best_offer(layout, need, offers, offer_count));
        if (node == MAP_NOBODY) {
            continue;
        }
        const uint16_t donor = map_is_primary(map, node) ? MAP_NOBODY : map->nodes[node].shard;
        if (layout_is_advice(layout) || donor == layout->view->donor) {
            *move = (struct planner_move){node, map->shards[need->shard].primary, PLANNER_FILLS};
            return true;
        }
        /* Another node takes this step. No further replica moves until it has done so. */
        offer_count = 0;
    }
    return false;
}

uint16_t layout_future_donor(const struct layout *layout, uint16_t shard) {
    struct offer offers[MAP_NODES_MAX];
    const size_t count = list_offers(layout, offers);
    uint32_t running_max = 0;
    for (size_t i = 0; i < count; i++) {
        running_max = larger(running_max, offers[i].running);
    }
    struct need need = {.shard = shard, .is_forecast = true};
    find_claim(layout, layout_count(layout, shard), running_max, &need);
    const uint16_t node = best_offer(layout, &need, offers, count).node;
    return node == MAP_NOBODY ? MAP_NOBODY : layout->map->nodes[node].shard;
}
