#include "node/moves/batch_pins.h"

#include "core/store/pinned_slots.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/stop.h"

/* The end of a pin wakes nobody, so the thread looks again after this time. */
#define LOOK_MS 1

/* Whether the shard owns no slot beside those that its moves are handing over. Of several moves
 * that empty a shard together, the last one to hold its writes sees this. */
static bool empties_shard(const struct moves *moves) {
    const struct map *map = moves->view.map;
    const uint16_t myself = map_find(map, moves->view.node);
    struct slot_set staying = {{0}};
    if (myself != MAP_NOBODY) {
        map_add_slots(map, map->nodes[myself].shard, &staying);
    }
    LIST_FOR_EACH(link, &moves->sides) {
        const struct move_side *side = LIST_ENTRY(link, struct move_side, link);
        if (side->progress.is_source && side->hold >= MOVE_HOLD_WRITES) {
            slot_set_remove_all(&staying, &side->held);
        }
    }
    return slot_set_is_empty(&staying);
}

/* Whether a pin or a record keeps the side's batch here. Reliable only under a stop. */
static bool is_kept_here(const struct move_side *side) {
    const struct pins *pins = side->moves->node->keyspace->pins;
    return pins_first_needed(pins, &side->held) < SLOTS ||
           (atomic_load(&pins->records) != 0 && empties_shard(side->moves));
}

struct look {
    struct batch_pins *wait;
    struct move_side *side;
};

/* Step 1. Under a stop, so no transaction is half way between its effects and its pins. */
static void look_at_pins(void *context) {
    const struct look *look = context;
    if (!is_kept_here(look->side)) {
        look->wait->is_unpinned = true;
        look->side->held_position = oplog_open_position(look->side->moves->log.log);
    }
}

/* Starts or stops asking the replicas' links to hurry. */
static void set_keeping(struct batch_pins *wait, struct node *node, bool is_keeping) {
    if (is_keeping != wait->is_keeping) {
        (is_keeping ? progress_await_begin : progress_await_end)(node);
    }
    wait->is_keeping = is_keeping;
}

/* Whether the log and all heirs have everything before the side's held position. */
static bool is_durable(const struct move_side *side) {
    struct node *node = side->moves->node;
    const struct oplog *log = side->moves->log.log;
    const bool is_synced = atomic_load(&node_state(node)->log_gates) && oplog_syncs_always(log);
    return oplog_safe_position(log) >= side->held_position &&
           quorum_kept(&node->quorum, is_synced) >= side->held_position;
}

/* Whether an heir may have a record. Only the clients of a standalone port cause records. */
static bool may_have_records(const struct moves *moves) {
    const struct map *map = moves->view.map;
    bool may_have = atomic_load(&moves->node->keyspace->pins->has_had_records);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        may_have |= map_ports_any(&map->nodes[i].ports);
    }
    return may_have;
}

/* The timer only has to end the loop's wait. */
static void look_is_due(void *context) {
    (void)context;
}

bool batch_pins_are_gone(struct batch_pins *wait, struct move_side *side) {
    struct node *node = side->moves->node;
    ASSERT(side->hold >= MOVE_HOLD_WRITES);
    if (!wait->is_unpinned && !is_kept_here(side)) {
        stop_visit(node, look_at_pins, &(struct look){.wait = wait, .side = side});
        set_keeping(wait, node, wait->is_unpinned && may_have_records(side->moves));
    }
    if (wait->is_keeping && is_durable(side)) {
        set_keeping(wait, node, false);
    }
    const bool are_gone = wait->is_unpinned && !wait->is_keeping;
    if (!are_gone) {
        loop_timer_start(side->moves->replicator->loop, &wait->timer, LOOK_MS, 0, look_is_due,
                         NULL);
    }
    return are_gone;
}

void batch_pins_end(struct batch_pins *wait, const struct move_side *side) {
    set_keeping(wait, side->moves->node, false);
    wait->is_unpinned = false;
    if (loop_timer_is_running(&wait->timer)) {
        loop_timer_stop(side->moves->replicator->loop, &wait->timer);
    }
}
