#include "node/cluster/cluster_claims.h"
#include "node/cluster/cluster_member.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/decisions/placement/planner.h"
#include "core/store/index_catalog.h"
#include "node/cluster/cluster.h"
#include "node/cluster/member_options.h"
#include "node/config/parts.h"

#include <time.h>

/* Nobody waits for the answer: tickets of questions begin with 1. */
#define NO_TICKET 0
/* Limits how long a failing disk delays startup. */
#define STARTUP_CLAIM_MS_MAX 5000

/* Proposes the change to the cluster. The argument is its length, followed by its bytes. */
static void claim_run(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    const size_t *length = argument;
    cluster_member_propose(seat->member, span_of(length + 1, *length), NO_TICKET);
}

void cluster_claims_propose(struct cluster_seat *seat, const struct map_change *change) {
    struct buffer claim = BUFFER_EMPTY;
    size_t length = 0;
    buffer_append(&claim, &length, sizeof(length));
    map_change_write(change, &claim);
    length = claim.length - sizeof(length);
    memcpy(claim.bytes, &length, sizeof(length));
    inbox_send(&seat->inbox, claim_run, claim.bytes, claim.length);
    buffer_free(&claim);
}

/* Proposes a change of the map about this node. */
static void propose(struct cluster_seat *seat, struct map_change *change) {
    memcpy(change->node, seat->id, MAP_ID_BYTES);
    cluster_claims_propose(seat, change);
}

/* ---- slots with keys that nobody owns ---- */

/* Whether the node must first learn that its cluster-peers have no cluster. */
static bool awaits_permission(const struct cluster_seat *seat) {
    return seat->server->options->cluster.peers.count > 0 && map_awaits_peers(seat->face.map) &&
           !atomic_load(&seat->may_claim);
}

/* Proposes to own the free slots that this node has keys of. Keys of whole databases need the
 * anchor, and so do the search indexes of any keys. Returns the number of slots. A removed peer
 * claims none, because its cluster serves them. */
static uint32_t claim_loaded_slots(struct cluster_seat *seat) {
    const struct map *map = seat->face.map;
    if (seat->server->options->cluster.peers.count > 0 && map_marks_removal(map)) {
        return 0;
    }
    const struct keyspace *keyspace = seat->server->node.keyspace;
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    change->kind = MAP_SLOTS_ADD;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner == MAP_NOBODY && cluster_slot_keys(seat->server, slot) > 0) {
            slot_set_add(&change->slots, slot);
        }
    }
    if (map->slots[SLOT_ANCHOR].owner == MAP_NOBODY &&
        (keyspace_whole_keys(keyspace) > 0 ||
         (keyspace_catalog(keyspace)->count > 0 && !slot_set_is_empty(&change->slots)))) {
        slot_set_add(&change->slots, SLOT_ANCHOR);
    }
    uint32_t count = slot_set_count(&change->slots);
    if (count > 0) {
        log_notice("I have keys for %u unassigned slots. Taking responsibility for them.", count);
        propose(seat, change);
    }
    memory_free(change);
    return count;
}

struct startup_claim {
    struct cluster_seat *seat;
    uint32_t slots_wanted; /* the number of owned slots once the claim is published */
    bool is_pending;
};

static uint32_t count_own_slots(const struct cluster *face) {
    return face->map->shards[face->map->nodes[face->myself].shard].slots;
}

/* Proposes the claim if this node is the whole cluster. Index 0 means that it is joining one, and
 * has no topology yet. Under a stop. */
static void startup_claim_begin(void *context) {
    struct startup_claim *claim = context;
    if (claim->seat->face.map->nodes_count == 1 && claim->seat->face.map->index > 0 &&
        !awaits_permission(claim->seat)) {
        const uint32_t count = claim_loaded_slots(claim->seat);
        claim->slots_wanted = count_own_slots(&claim->seat->face) + count;
        claim->is_pending = count > 0;
    }
}

/* Notes whether the workers see the claimed slots. Under a stop. */
static void startup_claim_check(void *context) {
    struct startup_claim *claim = context;
    claim->is_pending = count_own_slots(&claim->seat->face) < claim->slots_wanted;
}

void cluster_claims_at_startup(struct cluster_seat *seat) {
    struct node *node = &seat->server->node;
    struct startup_claim claim = {.seat = seat};
    stop_visit(node, startup_claim_begin, &claim);
    const int64_t deadline_ms = clock_boot_ms() + STARTUP_CLAIM_MS_MAX;
    while (claim.is_pending && clock_boot_ms() < deadline_ms) {
        nanosleep(&(struct timespec){.tv_nsec = (long)NS_PER_US * US_PER_MS}, NULL);
        stop_visit(node, startup_claim_check, &claim);
    }
}

/* ---- a primary that was emptied ---- */

/* Whether the node has keys other than the copies that migrations have left. */
static bool has_own_keys(const struct cluster_seat *seat) {
    const struct keyspace *keyspace = seat->server->node.keyspace;
    for (uint32_t i = 0; i < keyspace->database_count; i++) {
        if (keyspace_visible_keys(keyspace, i) > 0) {
            return true;
        }
    }
    return cluster_strays_remain(seat);
}

/* Makes this node a replica, unless it still has keys or a move is bringing it other slots. A node
 * of the weight 0 is leaving: after a failover, the balancer would drain the shard that it
 * joined. */
static void follow_new_owner(struct cluster_seat *seat) {
    const struct map *map = seat->face.map;
    uint16_t owner = planner_new_primary(map, seat->face.myself, &seat->owned,
                                         member_options_read(seat->server->options).min_replicas);
    struct slot_set arriving = {.bits = {0}};
    map_add_arriving_slots(map, map->nodes[seat->face.myself].shard, &arriving);
    if (owner == MAP_NOBODY || !slot_set_is_empty(&arriving) || has_own_keys(seat) ||
        seat->server->options->cluster.rebalance_weight == 0 ||
        !seat->server->options->cluster.allow_replica_migration) {
        return;
    }
    char text[MAP_ID_TEXT_BYTES];
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    change->kind = MAP_REPLICATE;
    memcpy(change->peer, map->nodes[owner].id, MAP_ID_BYTES);
    log_notice("This node no longer owns any slots. Reconfiguring it as a replica of %s",
               map_id_format(text, change->peer));
    propose(seat, change);
    memory_free(change);
}

/* Records whether the node is empty. Claims the slots of loaded keys the first time, and later
 * follows the new owner once the last slot has left. */
void cluster_claims_look(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    const struct map *map = seat->face.map;
    bool has_slots = map->shards[map->nodes[seat->face.myself].shard].slots > 0;
    atomic_store(&seat->face.is_drained, !has_slots && !has_own_keys(seat));
    if (awaits_permission(seat)) {
        return;
    }
    if (!seat->claims.has_looked) {
        claim_loaded_slots(seat);
    } else if (seat->claims.had_slots && !has_slots) {
        follow_new_owner(seat);
    }
    seat->claims = (struct cluster_claims){.has_looked = true, .had_slots = has_slots};
}

void cluster_claims_end(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    seat->claims = (struct cluster_claims){.has_looked = true};
}
