#include "core/cluster/member/decisions/placement/planner.h"

#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/decisions/placement/layout.h"

/* A swap that keeps failing is tried about once a day. */
#define DOUBLINGS_MAX 10
/* A step counts as due for this long before and after its time. That covers the delay between an
 * approval and the stop. */
#define NOTICE_MS (LAYOUT_PATIENT_MS / 2)

/* ---- automatic steps ---- */

/* Marks the replica's offset. Returns true if it is out of sync, or another in-sync replica has
 * reached the mark. Under steady writes, the nearest replica is always slightly ahead. */
static bool mark_and_compare(struct planner *planner, const struct planner_view *view,
                             uint16_t replica) {
    const struct map *map = view->map;
    if (planner->marked_ms == 0 || planner->marked_node != replica ||
        view->now_ms - planner->marked_ms > LAYOUT_URGENT_MS) {
        planner->marked_node = replica;
        planner->mark = view->nodes[replica].position;
        planner->marked_ms = view->now_ms;
    }
    bool is_covered = !map->nodes[replica].is_in_sync;
    MAP_FOR_SHARD(map, map->nodes[replica].shard, i) {
        is_covered |= i != replica && !map_is_primary(map, i) && map->nodes[i].is_in_sync &&
                      !map->nodes[i].has_failed && view->nodes[i].position >= planner->mark;
    }
    return is_covered;
}

/* Appends the changes of a move. Without cluster-peers, some nodes may not know MAP_EXPECT. The
 * precondition is then a change without effect, which is refused once the donor has a new epoch. */
static void put_move(const struct layout *layout, struct planner_move move) {
    const struct map *map = layout->map;
    const struct map_node *node = &map->nodes[move.node];
    const bool is_spare = map_is_primary(map, move.node);
    ASSERT(is_spare ? node->listing.is_spare : layout_keeps_quorum(layout, move.node));
    if (!is_spare && !mark_and_compare(layout->planner, layout->view, move.node)) {
        return;
    }
    if (node->listing.copies == 0) {
        struct map_change guard = {
            .kind = MAP_IN_SYNC, .flag = true, .epoch = map->shards[node->shard].epoch};
        memcpy(guard.node, map->nodes[map_primary_of(map, move.node)].id, MAP_ID_BYTES);
        map_change_write(&guard, layout->changes);
    }
    map_peers_put_replica(map, node, move.primary, layout->changes);
    if (!is_spare) {
        memcpy(layout->planner->proposed, node->id, MAP_ID_BYTES);
    } else if (move.reason == PLANNER_FILLS) {
        layout_note_stand_in(layout, move);
    }
    char id[MAP_ID_TEXT_BYTES];
    char primary[MAP_ID_TEXT_BYTES];
    buffer_format(layout->note, "%s %s to primary %s, %s.",
                  is_spare ? "Assigning spare node" : "Reassigning replica",
                  map_id_format(id, node->id), map_id_format(primary, map->nodes[move.primary].id),
                  move.reason == PLANNER_FILLS       ? "which has too few replicas"
                  : move.reason == PLANNER_EXCHANGES ? "because it gets no data from this node"
                  : is_spare                         ? "whose copies share a zone or host"
                             : "because it shares a zone or host with another copy");
}

/* Takes a step that fills or forms a shard in the site. Returns false if there is none. Replacing a
 * lost member comes last, because that member may return, whereas a new shard cannot form once one
 * of its spares has been used elsewhere. */
static bool fill_site(struct layout *layout, unsigned site) {
    layout_enter_site(layout, site);
    const bool leads = layout->view->donor == MAP_NOBODY;
    struct planner_move move;
    if (!layout_fill(layout, false, &move)) {
        if (leads && layout_form_shard(layout)) {
            return true;
        }
        if (!leads || layout->spare_count == 0 || !layout_fill(layout, true, &move)) {
            return false;
        }
    }
    put_move(layout, move);
    return true;
}

/* Takes the leader's next step in a new cluster, which waits for all of its nodes. */
static void form_cluster(struct layout *layout) {
    const struct map *map = layout->map;
    bool are_present = true;
    bool are_in_sync = true;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        are_present &= layout->view->nodes[i].presence == PLANNER_PRESENT;
        are_in_sync &= map->nodes[i].is_in_sync;
    }
    if (are_present && !fill_site(layout, map->sites.home) && are_in_sync &&
        layout->view->has_voters) {
        layout_assign_slots(layout);
    }
}

/* Adds a spare to a crowded shard once the cluster has been calm for a while. No shard loses a
 * copy. */
static void separate_with_spare(struct layout *layout) {
    const struct map *map = layout->map;
    struct planner *planner = layout->planner;
    layout_enter_site(layout, map->sites.home);
    struct planner_move move = {.node = MAP_NOBODY, .reason = PLANNER_SPREADS};
    for (uint16_t shard = 0; move.node == MAP_NOBODY && shard < map->shards_count; shard++) {
        move.node = layout_separating_spare(layout, shard);
        move.primary = map->shards[shard].primary;
    }
    if (move.node == MAP_NOBODY || !layout_is_calm(layout)) {
        planner->spare_since_ms = 0;
    } else if (planner->spare_since_ms == 0) {
        planner->spare_since_ms = layout->view->now_ms;
    } else if (layout->view->now_ms - planner->spare_since_ms >= LAYOUT_PATIENT_MS) {
        put_move(layout, move);
    }
}

/* Notes that the replica whose move was proposed has left this primary's shard. */
static void note_departure(struct planner *planner, const struct planner_view *view) {
    const uint16_t node = map_find(view->map, planner->proposed);
    if (node != MAP_NOBODY && view->map->nodes[node].shard != view->donor) {
        planner->has_sent_back |= planner->has_swapped && planner->stranded_since_ms != 0;
        memcpy(planner->given, planner->proposed, MAP_ID_BYTES);
        memset(planner->proposed, 0, MAP_ID_BYTES);
    }
}

/* Undoes the second half of a swap, once, if the shard is left with a replica that gets no data.
 * The other shard then has a surplus again, and gives a different replica (layout_needs.c). */
static void send_back(const struct layout *layout) {
    const struct map *map = layout->map;
    const struct planner_view *view = layout->view;
    struct planner *planner = layout->planner;
    const uint16_t given = map_find(map, planner->given);
    struct variant variant =
        variant_of(given == MAP_NOBODY ? view->donor : map->nodes[given].shard);
    MAP_FOR_SHARD(map, view->donor, i) {
        if (variant.shard != view->donor && !map->nodes[i].is_in_sync && !map_is_standby(map, i) &&
            view->nodes[i].is_stranded && layout_is_movable(layout, i)) {
            variant.with = i;
        }
    }
    if (variant.with == MAP_NOBODY) {
        planner->stranded_since_ms = 0;
    } else if (planner->stranded_since_ms == 0) {
        planner->stranded_since_ms = view->now_ms;
    } else if (view->now_ms - planner->stranded_since_ms >= LAYOUT_PATIENT_MS &&
               !map->nodes[map_primary_of(map, given)].has_failed &&
               layout_has_memory(layout, variant)) {
        put_move(layout, (struct planner_move){variant.with, map_primary_of(map, given),
                                               PLANNER_EXCHANGES});
    }
}

/* Begins a swap for this primary's shard once the cluster has been calm for a while. If several
 * primaries do so at once, MAP_EXPECT lets only one succeed. */
static void separate(struct layout *layout) {
    const struct planner_view *view = layout->view;
    struct planner *planner = layout->planner;
    layout_enter_site(layout, layout->map->sites.home);
    if (planner->calm_since_ms == 0 || !layout_is_calm(layout)) {
        const struct headcount count = layout_count(layout, view->donor);
        planner->has_swapped |= planner->cost_before != 0 && count.members < count.wanted;
        planner->calm_since_ms = view->now_ms;
        if (planner->has_swapped && !planner->has_sent_back && count.members == count.wanted) {
            send_back(layout);
        }
        return;
    }
    const int64_t cost = layout_cost(layout_safety(layout, variant_of(view->donor)));
    if (planner->has_swapped) {
        planner->failed_swaps =
            cost < planner->cost_before
                ? 0
                : planner->failed_swaps + (planner->failed_swaps < DOUBLINGS_MAX);
        planner->has_swapped = planner->has_sent_back = false;
        planner->stranded_since_ms = 0;
        planner->cost_before = 0;
    }
    struct planner_move moves[2];
    if (view->holds_swap || view->now_ms - planner->calm_since_ms < (uint64_t)LAYOUT_PATIENT_MS
                                                                        << planner->failed_swaps) {
        return;
    }
    if (layout_spread(layout, view->donor, moves) != 2) {
        planner->calm_since_ms = view->now_ms;
        return;
    }
    planner->cost_before = cost;
    put_move(layout, moves[0]);
}

void planner_next(struct planner *planner, const struct planner_view *view, struct buffer *changes,
                  struct buffer *note) {
    ASSERT(changes->length == 0);
    const struct map *map = view->map;
    const bool leads = view->donor == MAP_NOBODY;
    struct layout layout = {
        .view = view, .map = map, .planner = planner, .changes = changes, .note = note};
    if (!leads) {
        note_departure(planner, view);
    }
    if (leads && (layout_record_stand_ins(&layout) || layout_remove_replaced(&layout))) {
        return;
    }
    if (map_is_forming(map)) {
        if (leads) {
            form_cluster(&layout);
        }
    } else if (map->sites.is_switching) {
        memset(planner, 0, sizeof(*planner));
    } else if (!view->expects_more && !fill_site(&layout, map->sites.home) &&
               !(map_has_standby(map) && fill_site(&layout, !map->sites.home))) {
        if (leads) {
            separate_with_spare(&layout);
        } else {
            separate(&layout);
        }
    }
}

/* ---- forecasts ---- */

/* Whether some shard will have a replica to give once its failed nodes are back. */
static bool has_failed_surplus(const struct layout *layout) {
    for (uint16_t shard = 0; shard < layout->map->shards_count; shard++) {
        const struct headcount count = layout_count(layout, shard);
        if (count.members > count.wanted && count.running < count.members &&
            count.members - 1 > layout->view->nodes[layout->map->shards[shard].primary].barrier) {
            return true;
        }
    }
    return false;
}

/* Returns the prospect of a shard below cluster-copies. A node that has not failed counts as
 * working, because a brief absence only delays the step. */
static enum planner_prospect foresee_replica(struct layout layout) {
    struct planner_node nodes[MAP_NODES_MAX];
    struct planner_view view = *layout.view;
    for (uint16_t i = 0; i < layout.map->nodes_count; i++) {
        nodes[i] = view.nodes[i];
        nodes[i].presence = layout.map->nodes[i].has_failed ? PLANNER_ABSENT : PLANNER_PRESENT;
    }
    view.nodes = nodes;
    layout.view = &view;
    const uint16_t donor = layout_future_donor(&layout, view.donor);
    if (donor == MAP_NOBODY) {
        return has_failed_surplus(&layout) ? PLANNER_GETS_AFTER_SYNC : PLANNER_STAYS;
    }
    return layout_is_settled(&layout, donor) ? PLANNER_GETS : PLANNER_GETS_AFTER_SYNC;
}

/* Returns the step that the shard takes if nothing else changes. A replica that leaves for good is
 * not foreseen, because a stop would be no safer afterwards. */
static enum planner_prospect foresee(struct planner *planner, const struct planner_view *view) {
    const struct map *map = view->map;
    if (map->sites.is_switching || map->shards[view->donor].slots == 0) {
        return PLANNER_STAYS;
    }
    struct layout layout = {.view = view, .map = map, .planner = planner};
    layout_enter_site(&layout, map->sites.home);
    const struct headcount count = layout_count(&layout, view->donor);
    if (count.members < count.wanted) {
        return foresee_replica(layout);
    }
    struct planner_move moves[2];
    return layout_is_calm(&layout) && layout_spread(&layout, view->donor, moves) == 2
               ? PLANNER_SWAPS
               : PLANNER_STAYS;
}

void planner_foresee(struct planner *planner, const struct planner_view *view,
                     struct planner_forecast *forecast) {
    ASSERT(view->donor < view->map->shards_count);
    const enum planner_prospect prospect = foresee(planner, view);
    if (prospect != forecast->prospect) {
        *forecast = (struct planner_forecast){.prospect = prospect, .since_ms = view->now_ms};
    }
    const uint64_t waited_ms = view->now_ms - forecast->since_ms;
    if (prospect == PLANNER_SWAPS) {
        /* A swap that has not begun in time waits again, so that it cannot block stops forever. */
        const uint64_t wait_ms = (uint64_t)LAYOUT_PATIENT_MS << planner->failed_swaps;
        const uint64_t phase_ms = waited_ms % (wait_ms + NOTICE_MS);
        forecast->is_due = phase_ms >= wait_ms - NOTICE_MS;
        forecast->allows_swap = phase_ms >= wait_ms;
    } else if (prospect == PLANNER_GETS) {
        forecast->is_due = waited_ms < LAYOUT_OVERDUE_FACTOR * LAYOUT_PATIENT_MS + NOTICE_MS;
    } else if (prospect == PLANNER_GETS_AFTER_SYNC) {
        forecast->is_due = waited_ms < LAYOUT_SYNC_MS_MAX;
    }
}

/* ---- advice ---- */

/* Carries out a move on a private copy of the topology. Nodes keep their indexes. */
static void pretend(struct map *map, struct planner_move move) {
    struct map_node *node = &map->nodes[move.node];
    node->shard = map->nodes[move.primary].shard;
    node->is_in_sync = node->is_complete = node->listing.is_spare = false;
    map_lookup_renew(map);
}

size_t planner_advise(const struct planner_view *view,
                      struct planner_move moves[PLANNER_ADVICE_MAX]) {
    const struct map *map = view->map;
    if (map->sites.is_switching) {
        return 0;
    }
    struct map *copy = map_copy(map);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        copy->nodes[i].has_failed |= view->nodes[i].presence != PLANNER_PRESENT;
    }
    struct layout layout = {.view = view, .map = copy};
    size_t count = 0;
    for (unsigned other = 0; other <= map_has_standby(map); other++) {
        layout_enter_site(&layout, map->sites.home ^ other);
        while (count < PLANNER_ADVICE_MAX && layout_fill(&layout, false, &moves[count])) {
            layout_drop_spare(&layout, moves[count].node);
            pretend(copy, moves[count++]);
        }
    }
    /* Missing replicas come first, and must not be moved a second time. */
    const bool spreads = count == 0;
    layout_enter_site(&layout, map->sites.home);
    for (uint16_t shard = 0;
         spreads && shard < map->shards_count && count + 2 <= PLANNER_ADVICE_MAX;) {
        const size_t found = layout_spread(&layout, shard, &moves[count]);
        for (size_t i = 0; i < found; i++) {
            layout_drop_spare(&layout, moves[count].node);
            pretend(copy, moves[count++]);
        }
        if (found == 0) {
            shard++;
        }
    }
    map_return(copy);
    return count;
}

/* ---- a primary without slots ---- */

uint16_t planner_new_primary(const struct map *map, uint16_t node, const struct slot_set *given,
                             uint16_t min_replicas) {
    bool is_receiver[MAP_NODES_MAX] = {false};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner != MAP_NOBODY && slot_set_has(given, slot)) {
            is_receiver[map->slots[slot].owner] = true;
        }
    }
    uint16_t best = MAP_NOBODY;
    int lowest = INT32_MAX;
    bool has_receiver = false;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (map->shards[shard].slots == 0 || shard == map->nodes[node].shard) {
            continue;
        }
        struct copies copies;
        copies_begin(&copies, map, shard, min_replicas);
        for (uint16_t i = 0; i < map->nodes_count; i++) {
            const uint16_t from = map->nodes[i].shard;
            if ((from == shard || from == map->nodes[node].shard) && !map->nodes[i].has_failed &&
                map_same_site(map, i, node)) {
                copies_add(&copies, i);
            }
        }
        has_receiver |= is_receiver[shard];
        const int cost = layout_risk(shard_safety_of(&copies)) * (MAP_NODES_MAX + 1) +
                         (is_receiver[shard] ? 0 : copies.count);
        if (cost < lowest && !map->nodes[map->shards[shard].primary].has_failed) {
            lowest = cost;
            best = map->shards[shard].primary;
        }
    }
    return has_receiver ? best : MAP_NOBODY;
}
