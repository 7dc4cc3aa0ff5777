#include "node/worker/state/shortage.h"

#include "base/io/clock.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/cold/cold_space.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/eviction_offer.h"
#include "node/worker/state/cluster.h"

bool shortage_store_can_compress(const struct worker *owner) {
    return compression_sweep_promises(
        owner->node->keyspace->stores[owner->index],
        atomic_load_explicit(&owner->usage.heap_bytes, memory_order_relaxed));
}

bool shortage_can_compress(const struct node *node) {
    for (uint32_t i = 0; node_compresses(node) && i < node->worker_count; i++) {
        if (shortage_store_can_compress(node->workers[i])) {
            return true;
        }
    }
    return false;
}

bool shortage_store_can_spill(const struct worker *owner) {
    return !cold_sweep_is_exhausted_at(
        owner->node->keyspace->stores[owner->index],
        atomic_load_explicit(&owner->usage.heap_bytes, memory_order_relaxed));
}

bool shortage_can_spill(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (shortage_store_can_spill(node->workers[i])) {
            return cold_space_room(node_cold(node)) != COLD_NO_ROOM;
        }
    }
    return false;
}

bool shortage_is_tolerated(const struct node *node) {
    return node->store_options->cold_size_max != 0 &&
           (int64_t)node_heap_bytes(node) < node->store_options->maxmemory / 10 * 9 &&
           !node_is_over_memory_by(node, SPILLING_EXCESS_BYTES_MAX);
}

uint64_t shortage_best_other_offer(const struct worker *owner) {
    uint64_t best = EVICTION_OFFER_NONE;
    for (uint32_t i = 0; i < owner->node->worker_count; i++) {
        const uint64_t offer = atomic_load_explicit(&owner->node->workers[i]->removal.eviction_best,
                                                    memory_order_acquire);
        best = i != owner->index && offer > best ? offer : best;
    }
    return best;
}

/* Publishes the sizes of the worker's stores first, because earlier commands may have changed them.
 * With maxmemory, every request calls this function, so its callees are inlined. */
__attribute__((flatten)) bool shortage_exceeds(const struct worker *worker, int64_t bytes) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        worker_publish_heap(worker->node->workers[locks_first(left)]);
    }
    return node_is_over_memory_by(worker->node, bytes);
}

bool shortage_spares_keys(const struct node *node) {
    return shortage_can_compress(node) ||
           (node_cold(node) != NULL && (shortage_can_spill(node) || shortage_is_tolerated(node)));
}

bool shortage_forbids_eviction(const struct worker *worker) {
    const struct node *node = worker->node;
    if (node_has_flag(node, NODE_IS_LOADING) ||
        (node->cluster != nullptr && node->cluster->spares_keys)) {
        return true;
    }
    const bool may_lead_again = node->cluster != NULL && node_has_flag(node, NODE_IS_CUT_OFF) &&
                                !node_has_flag(node, NODE_IS_INCOMPLETE);
    return node_is_led(node) && (node->options->replica_ignore_maxmemory || may_lead_again);
}

/* Whether a slot migration, atomic or key by key, is bringing slots to this node. */
static bool receives_slots(const struct cluster *cluster) {
    const struct map *map = cluster->map;
    struct slot_set arriving = {.bits = {0}};
    map_add_arriving_slots(map, map->nodes[cluster->myself].shard, &arriving);
    bool receives = !slot_set_is_empty(&arriving);
    for (uint32_t slot = 0; !receives && slot < SLOTS; slot++) {
        receives = map->slots[slot].importer == cluster->myself;
    }
    return receives;
}

bool shortage_lacks_slots(const struct node *node) {
    const struct cluster *cluster = node->cluster;
    if (cluster == NULL || cluster->map == NULL || node_is_led(node)) {
        return false;
    }
    const struct map *map = cluster->map;
    return !cluster->is_primary ||
           (map->shards[map->nodes[cluster->myself].shard].slots == 0 && !receives_slots(cluster));
}

bool shortage_has_offer(const struct worker *worker) {
    return atomic_load(&worker->removal.eviction_best) != EVICTION_OFFER_NONE ||
           shortage_best_other_offer(worker) != EVICTION_OFFER_NONE;
}

enum removal_means shortage_means_of(const struct worker *worker) {
    const struct node *node = worker->node;
    if (shortage_spares_keys(node)) {
        return REMOVAL_BY_SHRINKING;
    }
    const bool may_evict = shortage_has_offer(worker) && !worker->is_paused &&
                           !shortage_forbids_eviction(worker) && !shortage_lacks_slots(node);
    return may_evict ? REMOVAL_BY_EVICTING : REMOVAL_IMPOSSIBLE;
}

void node_refresh_memory(struct node *node) {
    int64_t measured_us =
        atomic_load_explicit(&node->counters.memory_measured_us, memory_order_acquire);
    int64_t measured =
        atomic_load_explicit(&node->counters.memory_measured_thread, memory_order_acquire);
    if (node->measure_memory != NULL &&
        (clock_monotonic_us() - measured_us >= NODE_MEMORY_KEPT_US ||
         measured - node_thread_bytes(node) >= NODE_MEMORY_FREED_BYTES)) {
        node->measure_memory(node);
    }
}
