/* Plans about slots. */
#include "node/cluster/cluster_plans.h"

#include "base/logger.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "core/store/pinned_slots.h"
#include "node/config/parts.h"

/* ---- transactions over shards ---- */

/* Adds the slots to those that the plan releases. Returns false, with an error, if a slot is
 * locked, or if the shard would be left with a decision and no slot. */
static bool plan_release(struct cluster_plan *plan, const struct slot_set *slots) {
    const struct pins *pins = plan->server->node.keyspace->pins;
    const uint32_t pinned = pins_first_needed(pins, slots);
    slot_set_add_all(plan->released, slots);
    if (pinned < SLOTS) {
        plan->is_refused_for_locks = true;
        plan_refuse(plan, "Slot %u is locked by a cross-shard transaction. Try again", pinned);
        return false;
    }
    struct slot_set staying = {{0}};
    map_add_slots(plan->map, plan->map->nodes[plan->myself].shard, &staying);
    slot_set_remove_all(&staying, slots);
    if (atomic_load(&pins->records) != 0 && slot_set_is_empty(&staying)) {
        plan_refuse(plan, "The last slot of a shard cannot be removed until its cross-shard "
                          "transactions have finished. Try again");
        return false;
    }
    return true;
}

/* The same for one slot. */
static bool plan_release_slot(struct cluster_plan *plan, uint16_t slot) {
    struct slot_set slots = {{0}};
    slot_set_add(&slots, slot);
    return plan_release(plan, &slots);
}

/* ---- ADDSLOTS, DELSLOTS and their RANGE forms ---- */

/* A set of slots, as one command names it. */
struct selection {
    struct cluster_plan *plan;
    struct slot_set slots;
    bool is_for_deletion;
};

/* A primary can delete its own slots and the slots of shards that are down. */
static bool may_delete(const struct cluster_plan *plan, uint16_t slot) {
    const struct map *map = plan->map;
    uint16_t owner = map_slot_owner(map, slot);
    return owner == plan->myself ||
           (map->nodes[owner].has_failed && map_is_primary(map, plan->myself));
}

/* `redis-cli --cluster fix` gives a slot to the node that has most of its keys. The tool sends
 * DELSLOTS and ADDSLOTS to that node in one transaction. */
static bool may_take_over(const struct cluster_plan *plan, uint16_t slot) {
    return slot_set_has(plan->disowned, slot) && map_is_primary(plan->map, plan->myself) &&
           map_slot_owner(plan->map, slot) != plan->myself &&
           !slot_set_has(&plan->map->moved, slot) && cluster_slot_keys(plan->server, slot) > 0;
}

/* Adds the slots to the selection. Returns false, with an error for the client, if a slot is named
 * twice or cannot be added or deleted. */
static bool select_range(struct selection *selection, uint16_t first, uint16_t last) {
    const struct map *map = selection->plan->map;
    for (uint32_t slot = first; slot <= last; slot++) {
        bool is_owned = map->slots[slot].owner != MAP_NOBODY;
        if (is_owned != selection->is_for_deletion &&
            !(is_owned && may_take_over(selection->plan, (uint16_t)slot))) {
            plan_refuse(selection->plan, "Slot %u is already %s", slot,
                        is_owned ? "busy" : "unassigned");
            return false;
        }
        if (slot_set_has(&selection->slots, (uint16_t)slot)) {
            plan_refuse(selection->plan, "Slot %u specified multiple times", slot);
            return false;
        }
        slot_set_add(&selection->slots, (uint16_t)slot);
    }
    return true;
}

/* In Redis, DELSLOTS of another node's slot changes only this node's view. Tarn has one map, so
 * the slot keeps its owner. The reply is OK because redis-cli depends on it. The log tells an
 * operator where the command has an effect. */
static void leave_foreign_slots(struct selection *selection) {
    struct cluster_plan *plan = selection->plan;
    bool has_logged = plan->is_repeated;
    for (uint32_t i = 0; (i = slot_set_next(&selection->slots, i)) < SLOTS; i++) {
        const uint16_t slot = (uint16_t)i;
        if (may_delete(plan, slot)) {
            continue;
        }
        slot_set_remove(&selection->slots, slot);
        slot_set_add(plan->disowned, slot);
        if (!has_logged) {
            const struct map_node *owner = &plan->map->nodes[map_slot_owner(plan->map, slot)];
            char id[MAP_ID_TEXT_BYTES];
            log_notice("CLUSTER DELSLOTS cannot remove slots from other nodes. Slot %u belongs to "
                       "node %s at %s:%u",
                       slot, map_id_format(id, owner->id), map_facts_host(&owner->facts),
                       map_facts_port(&owner->facts, false));
            has_logged = true;
        }
    }
}

/* Makes this node the owner of the selected slots that have an owner. The former owner becomes the
 * importer in the same entry. So it keeps its keys until the tool has moved them. */
static void take_over_owned_slots(struct selection *selection) {
    struct cluster_plan *plan = selection->plan;
    for (uint32_t i = 0; (i = slot_set_next(&selection->slots, i)) < SLOTS; i++) {
        const uint16_t slot = (uint16_t)i;
        const uint16_t former = map_slot_owner(plan->map, slot);
        if (former == MAP_NOBODY) {
            continue;
        }
        slot_set_remove(&selection->slots, slot);
        struct map_change *change = plan_change_new(plan, MAP_SLOT_OWNER);
        change->slot = slot;
        plan_change(plan, change);
        change = plan_change_new(plan, MAP_IMPORTING);
        memcpy(change->node, plan->map->nodes[former].id, MAP_ID_BYTES);
        change->slot = slot;
        plan_peer(plan, change, plan->myself);
        plan_change(plan, change);
    }
}

/* Refuses to assign slots while cluster-peers forms the cluster, because the first slot would end
 * that. Returns false if it has refused. */
static bool plan_formed(struct cluster_plan *plan) {
    if (plan->server->seat->face.awaits_peers) {
        plan_refuse(plan, "This node is waiting for its cluster-peers. See CLUSTER INFO");
        return false;
    }
    return true;
}

/* Plans the changes that add or delete the selected slots. */
static void propose_selection(struct selection *selection) {
    struct cluster_plan *plan = selection->plan;
    if (selection->is_for_deletion) {
        leave_foreign_slots(selection);
    } else if (!plan_formed(plan)) {
        return;
    } else {
        take_over_owned_slots(selection);
    }
    if (slot_set_is_empty(&selection->slots) ||
        (selection->is_for_deletion && !map_is_primary(plan->map, plan->myself))) {
        return;
    }
    if (selection->is_for_deletion && !plan_release(plan, &selection->slots)) {
        return;
    }
    if (selection->is_for_deletion && slot_set_has(&selection->slots, SLOT_ANCHOR) &&
        !plan_free_anchor(plan)) {
        return;
    }
    struct map_change *change =
        plan_change_new(plan, selection->is_for_deletion ? MAP_SLOTS_DELETE : MAP_SLOTS_ADD);
    change->slots = selection->slots;
    plan_change(plan, change);
}

static struct selection *selection_new(struct cluster_plan *plan, bool is_for_deletion) {
    struct selection *selection = memory_alloc_zeroed(sizeof(*selection));
    selection->plan = plan;
    selection->is_for_deletion = is_for_deletion;
    return selection;
}

/* As in redis-server, all numbers are read before any slot is looked at. */
static void plan_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count,
                       bool is_for_deletion) {
    uint16_t slot;
    for (uint32_t i = 2; i < args_count; i++) {
        if (!plan_slot(plan, args[i], &slot)) {
            return;
        }
    }
    struct selection *selection = selection_new(plan, is_for_deletion);
    bool is_good = true;
    for (uint32_t i = 2; is_good && i < args_count; i++) {
        is_good = plan_slot(plan, args[i], &slot) && select_range(selection, slot, slot);
    }
    if (is_good) {
        propose_selection(selection);
    }
    memory_free(selection);
}

bool plan_range(struct cluster_plan *plan, const struct span *args, uint16_t *first,
                uint16_t *last) {
    if (!plan_slot(plan, args[0], first) || !plan_slot(plan, args[1], last)) {
        return false;
    }
    if (*first > *last) {
        plan_refuse(plan, "start slot number %u is greater than end slot number %u", *first, *last);
        return false;
    }
    return true;
}

static void plan_ranges(struct cluster_plan *plan, const struct span *args, uint32_t args_count,
                        bool is_for_deletion) {
    if (args_count % 2 == 1) {
        plan_refuse(plan, "wrong number of arguments for 'cluster|%s' command",
                    is_for_deletion ? "delslotsrange" : "addslotsrange");
        return;
    }
    struct selection *selection = selection_new(plan, is_for_deletion);
    uint16_t first;
    uint16_t last;
    bool is_good = true;
    for (uint32_t i = 2; is_good && i < args_count; i += 2) {
        is_good = plan_range(plan, &args[i], &first, &last) && select_range(selection, first, last);
    }
    if (is_good) {
        propose_selection(selection);
    }
    memory_free(selection);
}

void plan_add_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    plan_slots(plan, args, args_count, false);
}

void plan_delete_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    plan_slots(plan, args, args_count, true);
}

void plan_add_ranges(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    plan_ranges(plan, args, args_count, false);
}

void plan_delete_ranges(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    plan_ranges(plan, args, args_count, true);
}

void plan_flush_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    (void)args;
    (void)args_count;
    if (plan_keys(plan) > 0) {
        plan_refuse(plan, "DB must be empty to perform CLUSTER FLUSHSLOTS.");
        return;
    }
    uint16_t shard = plan->map->nodes[plan->myself].shard;
    struct selection *selection = selection_new(plan, true);
    map_add_slots(plan->map, shard, &selection->slots);
    propose_selection(selection);
    memory_free(selection);
}

/* ---- SETSLOT ---- */

/* The other node of a mark, or MAP_NOBODY: that is refused. */
static uint16_t plan_target(struct cluster_plan *plan, struct span id, const char *unknown) {
    uint16_t node = map_find_text(plan->map, id);
    if (node == MAP_NOBODY) {
        plan_refuse(plan, "%s %.*s", unknown, (int)id.length, id.bytes);
        return MAP_NOBODY;
    }
    if (!map_is_primary(plan->map, node)) {
        plan_refuse(plan, "Target node is not a master");
        return MAP_NOBODY;
    }
    return node;
}

static void plan_mark(struct cluster_plan *plan, uint16_t slot, struct span id, bool is_import) {
    bool is_ours = map_slot_owner(plan->map, slot) == plan->myself;
    if (is_ours == is_import) {
        plan_refuse(plan,
                    is_import ? "I'm already the owner of hash slot %u"
                              : "I'm not the owner of hash slot %u",
                    slot);
        return;
    }
    uint16_t node = plan_target(plan, id, "I don't know about node");
    if (node == MAP_NOBODY || (is_ours && !plan_release_slot(plan, slot)) ||
        (slot == SLOT_ANCHOR && !plan_free_anchor(plan))) {
        return;
    }
    struct map_change *change = plan_change_new(plan, is_import ? MAP_IMPORTING : MAP_MIGRATING);
    change->slot = slot;
    plan_peer(plan, change, node);
    plan_change(plan, change);
}

/* The slot has that owner, and no marks that would go: redis-cli tells each node. */
static bool is_settled(const struct map *map, uint16_t slot, uint16_t node) {
    const struct map_slot *place = &map->slots[slot];
    return map_slot_owner(map, slot) == node && place->migrating_to == MAP_NOBODY &&
           place->importer != node;
}

static void plan_stable(struct cluster_plan *plan, uint16_t slot) {
    const struct map_slot *place = &plan->map->slots[slot];
    bool is_ours = map_slot_owner(plan->map, slot) == plan->myself;
    if (is_ours ? place->migrating_to == MAP_NOBODY : place->importer != plan->myself) {
        return;
    }
    struct map_change *change = plan_change_new(plan, MAP_STABLE);
    change->slot = slot;
    plan_change(plan, change);
}

/* SETSLOT NODE. If an importer is told the owner that the slot already has, the import ends:
 * `redis-cli --cluster fix` sends no STABLE to a former owner (take_over_owned_slots()). */
static void plan_owner(struct cluster_plan *plan, uint16_t slot, struct span id) {
    uint16_t node = plan_target(plan, id, "Unknown node");
    if (node == MAP_NOBODY || !plan_formed(plan)) {
        return;
    }
    bool is_given_away = map_slot_owner(plan->map, slot) == plan->myself && node != plan->myself;
    if (is_given_away &&
        (!plan_release_slot(plan, slot) || (slot == SLOT_ANCHOR && !plan_free_anchor(plan)))) {
        return;
    }
    if (is_given_away && cluster_slot_keys(plan->server, slot) > 0) {
        plan->is_refused_for_keys = true;
        plan_refuse(plan,
                    "Can't assign hashslot %u to a different node while I still hold keys for this "
                    "hash slot.",
                    slot);
        return;
    }
    if (is_settled(plan->map, slot, node)) {
        plan_stable(plan, slot);
        return;
    }
    struct map_change *change = plan_change_new(plan, MAP_SLOT_OWNER);
    memcpy(change->node, plan->map->nodes[node].id, MAP_ID_BYTES);
    change->slot = slot;
    plan_change(plan, change);
}

/* redis-cli tells all that were primaries when it began: one that was emptied since is none. */
static bool is_told_again(const struct map *map, const struct span *args) {
    int64_t slot;
    uint16_t node = map_find_text(map, args[4]);
    return span_is(args[3], "node") && node != MAP_NOBODY && number_parse(args[2], &slot) &&
           slot >= 0 && slot < SLOTS && is_settled(map, (uint16_t)slot, node);
}

/* SETSLOT IMPORTING, the first step of a key-by-key migration. Other tools migrate at most the
 * databases below cluster-databases, so they would leave the keys of any further sharded database
 * behind. A tool that migrates those too says so with ALL-DATABASES. */
static void plan_import(struct cluster_plan *plan, uint16_t slot, struct span id,
                        bool covers_all_databases) {
    const struct database_set *sharded = &plan->map->sharded;
    if (sharded->prefix < sharded->end && !covers_all_databases) {
        plan_refuse(plan,
                    "Key-by-key migration would omit sharded database %u. Migrate the slot with "
                    "tarn-cluster reshard or CLUSTER MIGRATION IMPORT",
                    sharded->end - 1);
        return;
    }
    plan_mark(plan, slot, id, true);
}

/* Plans CLUSTER SETSLOT. */
void plan_set_slot(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    uint16_t slot;
    bool names_node = args_count == 5;
    const bool covers_all_databases = args_count == 6 && span_is(args[5], "all-databases");
    if (!map_is_primary(plan->map, plan->myself)) {
        if (!names_node || !is_told_again(plan->map, args)) {
            plan_refuse(plan, "Please use SETSLOT only with masters.");
        }
        return;
    }
    if (!plan_slot(plan, args[2], &slot)) {
        return;
    }
    if (names_node && span_is(args[3], "migrating")) {
        plan_mark(plan, slot, args[4], false);
    } else if ((names_node || covers_all_databases) && span_is(args[3], "importing")) {
        plan_import(plan, slot, args[4], covers_all_databases);
    } else if (names_node && span_is(args[3], "node")) {
        plan_owner(plan, slot, args[4]);
    } else if (args_count == 4 && span_is(args[3], "stable")) {
        plan_stable(plan, slot);
    } else {
        plan_refuse(plan,
                    "Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP");
    }
}
