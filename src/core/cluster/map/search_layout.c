#include "core/cluster/map/search_layout.h"

#include "base/hash/hash.h"

static bool is_open(const struct map_slot *slot) {
    return slot->migrating_to != MAP_NOBODY || slot->importer != MAP_NOBODY;
}

void search_layout_add_open_slots(const struct map *map, struct slot_set *slots) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (is_open(&map->slots[slot])) {
            slot_set_add(slots, slot);
        }
    }
}

bool search_layout_imports(const struct map *map, uint16_t shard, uint16_t slot) {
    const uint16_t importer = map->slots[slot].importer;
    return importer != MAP_NOBODY && map->nodes[importer].shard == shard;
}

bool search_layout_imports_any(const struct map *map, uint16_t shard,
                               const struct slot_set *slots) {
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        if (search_layout_imports(map, shard, (uint16_t)slot)) {
            return true;
        }
    }
    return false;
}

int64_t search_layout_digest(const struct map *map, uint16_t shard) {
    struct {
        struct slot_set owned;
        struct slot_set migrating;
        struct slot_set imported;
    } layout = {};
    struct slot_set open = {};
    map_add_slots(map, shard, &layout.owned);
    search_layout_add_open_slots(map, &open);
    for (uint32_t i = 0; (i = slot_set_next(&open, i)) < SLOTS; i++) {
        const uint16_t slot = (uint16_t)i;
        const struct map_slot *marks = &map->slots[slot];
        if (marks->owner == shard && marks->migrating_to != MAP_NOBODY) {
            slot_set_add(&layout.migrating, slot);
        }
        if (marks->owner == shard ? marks->importer != MAP_NOBODY
                                  : search_layout_imports(map, shard, slot)) {
            slot_set_add(&layout.imported, slot);
        }
    }
    const struct span bytes = span_of((const char *)&layout, sizeof(layout));
    return (int64_t)(hash_bytes(bytes, map->shards[shard].epoch) >> 1U);
}

bool search_layout_shows(const struct map *map, uint16_t shard, const struct key_digests *copies,
                         struct span key) {
    const uint16_t slot = slot_of_key(key);
    const uint16_t owner = map->slots[slot].owner;
    if (owner == shard || owner == MAP_NOBODY) {
        return true;
    }
    return search_layout_imports(map, shard, slot) &&
           (copies == nullptr || !key_digests_has(copies, key));
}
