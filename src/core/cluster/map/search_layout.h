/* Search layout: which shard answers for each key in a cross-shard search.
 *
 * A slot is *open* while CLUSTER SETSLOT has marked it as migrating or importing. A search sees the
 * copy of a key that a client would get:
 *
 *   THE SHARD                 ANSWERS FOR
 *   owns the slot             all of its keys
 *   imports the slot          the keys that the owner lacks. MIGRATE COPY, or a MIGRATE that has
 *                             timed out, leaves a key on both shards
 *   does neither              none. An abandoned import leaves such stray keys
 *
 * Pure functions of a topology.
 */
#ifndef TARN_MAP_SEARCH_LAYOUT_H
#define TARN_MAP_SEARCH_LAYOUT_H

#include "core/cluster/map/map.h"
#include "core/forwarding/key_digests.h"

/* Adds the open slots of all shards to the set. */
void search_layout_add_open_slots(const struct map *map, struct slot_set *slots);
/* Whether the shard imports the slot. */
bool search_layout_imports(const struct map *map, uint16_t shard, uint16_t slot);
/* Whether the shard imports any of these slots. */
bool search_layout_imports_any(const struct map *map, uint16_t shard, const struct slot_set *slots);
/* Returns a digest of the shard's epoch, its slots, and the marks that concern it. */
int64_t search_layout_digest(const struct map *map, uint16_t shard);
/* Whether the shard answers for a key that it stores. `copies` has the keys that the owners of open
 * slots still store, and may be nullptr if there are none. */
bool search_layout_shows(const struct map *map, uint16_t shard, const struct key_digests *copies,
                         struct span key);

#endif
