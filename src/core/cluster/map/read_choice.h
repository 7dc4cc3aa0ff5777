/* Read choice: which node of a shard serves a read that may use replicas.
 *
 * The first group that has an eligible node is used:
 *
 *  1. The entry node itself, because forwarding a read costs more than serving it.
 *  2. The replicas in the entry node's zone.
 *  3. The primary, if it is in that zone.
 *  4. The other replicas.
 *  5. The primary.
 *
 * Replicas in another site are never used, and a primary there comes last.
 *
 * Without read leases, a client keeps one node of the group, so that its reads do not go back in
 * time. With leases all copies are equally fresh. The choice then varies from request to request,
 * and the primary takes its share with the replicas.
 *
 * A pure function.
 */
#ifndef TARN_MAP_READ_CHOICE_H
#define TARN_MAP_READ_CHOICE_H

#include "core/cluster/map/map.h"

struct read_choice {
    const struct map *map;
    uint16_t entry_node;
    uint16_t shard;
    bool has_leases;
    uint64_t client_id;
    uint64_t request_number; /* the client's count of commands */
    /* Whether the entry node can use a replica that the topology shows as live and in sync. */
    bool (*is_usable)(const void *context, uint16_t node);
    const void *context;
};

/* Returns the chosen node. When a replica drops out, only its own clients change their node. */
uint16_t read_choice_decide(const struct read_choice *choice);

#endif
