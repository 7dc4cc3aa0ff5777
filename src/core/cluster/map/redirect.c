#include "core/cluster/map/redirect.h"

#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"

/* For a slot of that primary. While a shard is held up, a node sends no client elsewhere: its own
 * slots depend on its lease. */
static bool is_down(const struct redirect_plan *plan, uint16_t owner) {
    const struct redirect_state *state = &plan->state;
    bool is_ours = map_primary_of(plan->map, plan->myself) == owner;
    bool is_lost = is_ours ? state->lacks_primary : state->lacks_leader;
    return !state->is_ok || is_lost || (state->is_held_up && owner != plan->myself) ||
           (state->lacks_primaries && plan->map->nodes[owner].has_failed);
}

static enum redirect_kind down(const struct redirect_plan *plan,
                               const struct redirect_request *request, uint16_t owner) {
    const struct redirect_state *state = &plan->state;
    if (!is_down(plan, owner) || (request->is_sharded_pubsub && state->allows_pubsub_when_down)) {
        return REDIRECT_NONE;
    }
    if (!state->allows_reads_when_down || request->is_sharded_pubsub) {
        return REDIRECT_DOWN;
    }
    return request->writes ? REDIRECT_DOWN_FOR_WRITES : REDIRECT_NONE;
}

/* Decides for a slot that is migrating from this node. Missing keys belong to the target, unless
 * the slot is locked: the lock's holder may still create them here. */
static enum redirect_kind while_migrating(const struct redirect_plan *plan,
                                          const struct map_slot *slot, uint16_t *target) {
    struct redirect_keys keys = {.here = 0};
    plan->count(plan->context, &keys);
    if (keys.missing == 0) {
        return REDIRECT_NONE;
    }
    *target = slot->migrating_to;
    return keys.here > 0 || keys.is_locked ? REDIRECT_TRY_AGAIN : REDIRECT_ASK;
}

/* The slot is on its way to us, and the client was sent here. */
static enum redirect_kind while_importing(const struct redirect_plan *plan,
                                          const struct redirect_request *request) {
    struct redirect_keys keys = {.here = 0};
    if (request->has_many_keys) {
        plan->count(plan->context, &keys);
    }
    return keys.missing > 0 ? REDIRECT_TRY_AGAIN : REDIRECT_NONE;
}

/* The request has keys in several of our slots, and one of these is migrating. The importer does
 * not have the other slots, so ASK cannot help. A blocked command could wake after MIGRATE has
 * taken one of its keys, and BLMOVE would then make a second copy of that key here. */
static enum redirect_kind across_migrating_slot(const struct redirect_plan *plan,
                                                const struct redirect_request *request) {
    if (request->may_block) {
        return REDIRECT_TRY_AGAIN;
    }
    struct redirect_keys keys = {.here = 0};
    plan->count(plan->context, &keys);
    return keys.missing > 0 ? REDIRECT_TRY_AGAIN : REDIRECT_NONE;
}

/* Whether this primary has the request's keys, though another shard owns their slot. The map has
 * one importer for a slot, but `redis-cli --cluster fix` collects keys from several nodes. */
static bool has_stray_keys(const struct redirect_plan *plan,
                           const struct redirect_request *request) {
    const struct map *map = plan->map;
    if (!map_is_primary(map, plan->myself) || slot_set_has(&map->moved, request->slot) ||
        map_move_of_slot(map, request->slot) != NULL) {
        return false; /* Such keys are copies. */
    }
    struct redirect_keys keys = {.here = 0};
    plan->count(plan->context, &keys);
    return keys.here > 0;
}

enum redirect_kind redirect_decide(const struct redirect_plan *plan,
                                   const struct redirect_request *request, uint16_t *target) {
    const struct map *map = plan->map;
    const struct map_slot *slot = &map->slots[request->slot];
    uint16_t owner = map_slot_owner(map, request->slot);
    if (owner == MAP_NOBODY) {
        return REDIRECT_NOT_SERVED;
    }
    if (plan->state.is_fenced && !request->is_admitted) {
        return REDIRECT_DOWN;
    }
    const bool is_replica = map_primary_of(map, plan->myself) == owner;
    if (plan->state.has_site_copy && is_replica && request->client_is_readonly &&
        !request->writes) {
        return REDIRECT_NONE;
    }
    enum redirect_kind refusal = request->is_admitted ? REDIRECT_NONE : down(plan, request, owner);
    if (refusal != REDIRECT_NONE) {
        return refusal;
    }
    if (owner == plan->myself && request->has_migrating_slot) {
        return across_migrating_slot(plan, request);
    }
    bool is_migrating = owner == plan->myself && slot->migrating_to != MAP_NOBODY;
    bool is_importing = slot->importer == plan->myself && !request->crosses_slots;
    if ((is_migrating || is_importing) && request->is_migrate) {
        return REDIRECT_NONE;
    }
    if (is_migrating) {
        return while_migrating(plan, slot, target);
    }
    if (is_importing && request->is_asking) {
        return while_importing(plan, request);
    }
    bool suits_replica = (request->client_is_readonly && !map_is_remote(map, plan->myself)) ||
                         request->is_sharded_pubsub;
    if (owner == plan->myself || (is_replica && suits_replica && !request->writes)) {
        return REDIRECT_NONE;
    }
    if (request->is_migrate && has_stray_keys(plan, request)) {
        return REDIRECT_NONE;
    }
    *target = owner;
    return REDIRECT_MOVED;
}

void redirect_format(const struct map_view *view, enum redirect_kind kind, uint16_t slot,
                     uint16_t target, struct buffer *out) {
    switch (kind) {
    case REDIRECT_MOVED:
    case REDIRECT_ASK:
        buffer_format(out, "%s %u ", kind == REDIRECT_ASK ? "ASK" : "MOVED", slot);
        map_view_endpoint(view, target, out);
        return;
    case REDIRECT_TRY_AGAIN:
        buffer_append_string(out, "TRYAGAIN Multiple keys request during rehashing of slot");
        return;
    case REDIRECT_NOT_SERVED:
        buffer_append_string(out, "CLUSTERDOWN Hash slot not served");
        return;
    case REDIRECT_DOWN:
        buffer_append_string(out, "CLUSTERDOWN The cluster is down");
        return;
    case REDIRECT_DOWN_FOR_WRITES:
        buffer_append_string(out, "CLUSTERDOWN The cluster is down and only accepts read commands");
        return;
    case REDIRECT_NONE:
        break;
    }
    ASSERT(kind != REDIRECT_NONE);
}
