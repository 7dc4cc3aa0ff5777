#include "core/cluster/map/map_databases.h"

#include "base/bytes.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/features.h"

#define DATABASES_BYTES 9

/* Whether a move is running, or CLUSTER SETSLOT has marked a slot. */
static bool has_slots_on_their_way(const struct map *map) {
    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].migrating_to != MAP_NOBODY ||
            map->slots[slot].importer != MAP_NOBODY) {
            return true;
        }
    }
    return map_moves_running(map) > 0;
}

bool map_rests_on_one_shard(const struct map *map) {
    const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
    return owner != MAP_NOBODY && map->shards[owner].slots == SLOTS && !has_slots_on_their_way(map);
}

bool map_awaits_sharding_choice(const struct map *map, const struct database_set *chosen,
                                const struct map_ports *own) {
    if (!database_set_has(&map->sharded, 0) || (chosen != nullptr && database_set_has(chosen, 0))) {
        return false;
    }
    bool has_ports = map_ports_any(own);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        has_ports |= map_ports_any(&map->nodes[i].ports);
    }
    return has_ports && map_owner_count(map) <= 1;
}

uint16_t map_owner_count(const struct map *map) {
    uint16_t count = 0;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        count = (uint16_t)(count + (map->shards[shard].slots > 0));
    }
    return count;
}

uint16_t map_databases_level(const struct map *map) {
    const bool is_default = map->used_databases == 1 && database_set_has(&map->sharded, 0);
    if (is_default) {
        return 0;
    }
    return database_set_threshold(&map->sharded) == 0 ? FEATURES_SHARDING : FEATURES_ONE_SERVER;
}

bool map_unshards_copies(const struct map *map, const struct database_set *sharded) {
    return map->shards_count > 1 && !database_set_includes(sharded, &map->sharded) &&
           !slot_set_is_empty(&map->moved);
}

/* ---- bytes ---- */

void map_databases_write(const struct map *map, struct buffer *out) {
    char *bytes = buffer_reserve(out, DATABASES_BYTES);
    const uint32_t threshold = database_set_threshold(&map->sharded);
    bytes_store_u32(bytes, threshold);
    bytes_store_u32(bytes + 4, map->used_databases);
    bytes[8] = map->is_anchored ? 1 : 0;
    buffer_commit(out, DATABASES_BYTES);
    if (threshold == 0) {
        database_set_write(&map->sharded, out);
    }
}

bool map_databases_read(struct map *map, struct span *bytes) {
    if (bytes->length < DATABASES_BYTES) {
        return false;
    }
    const unsigned char flag = (unsigned char)bytes->bytes[8];
    const uint32_t threshold = bytes_load_u32(bytes->bytes);
    map->used_databases = bytes_load_u32(bytes->bytes + 4);
    map->is_anchored = flag == 1;
    *bytes = span_of(bytes->bytes + DATABASES_BYTES, bytes->length - DATABASES_BYTES);
    if (threshold > STORE_DATABASES_MAX) {
        return false;
    }
    database_set_fill(&map->sharded, threshold);
    return (threshold != 0 || database_set_read(bytes, &map->sharded)) &&
           database_set_threshold(&map->sharded) == threshold && map->used_databases >= 1 &&
           map->sharded.end <= map->used_databases && map->used_databases <= STORE_DATABASES_MAX &&
           (flag == 0 || (flag == 1 && map->slots[SLOT_ANCHOR].owner != MAP_NOBODY));
}

/* ---- changes ---- */

/* Appends the error, and returns false. */
static bool refuse(struct buffer *report, const char *error) {
    buffer_append_string(report, error);
    return false;
}

/* Returns the larger number. */
static uint32_t higher(uint32_t one, uint32_t other) {
    return one > other ? one : other;
}

/* Whether a shard other than the anchor's owns slots. */
static bool has_slots_elsewhere(const struct map *map) {
    const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
    return map->slots_owned != (owner == MAP_NOBODY ? 0 : map->shards[owner].slots);
}

/* Replaces the set. may_hide: hidden copies on drained shards do not prevent the change. */
static bool change_sharded(struct map *map, const struct database_set *sharded, bool may_hide,
                           struct buffer *report) {
    if (database_set_equal(sharded, &map->sharded)) {
        return true;
    }
    if (map->shards_count > 1 && (has_slots_elsewhere(map) || has_slots_on_their_way(map))) {
        return refuse(report, "ERR The sharded databases can change only while one shard owns all "
                              "slots and no slot migration is running");
    }
    const uint16_t owner = map->slots[SLOT_ANCHOR].owner;
    const bool has_copies = map_unshards_copies(map, sharded);
    if (has_copies && (!may_hide || owner == MAP_NOBODY)) {
        return refuse(report, "ERR cluster-databases can be lowered only after the shards without "
                              "slots have been removed");
    }
    /* A copy that a migration left on another shard is hidden by its owning slot. That slot changes
     * with the kind of the database, so the new owning slot must be hidden there too. */
    if (has_copies || (map->shards_count > 1 && slot_set_has(&map->moved, SLOT_ANCHOR))) {
        map_add_slots(map, owner, &map->moved);
    }
    /* Until the anchor's primary has looked, the databases that become whole may have keys. */
    map->is_anchored |= !database_set_includes(sharded, &map->sharded) && owner != MAP_NOBODY;
    map->sharded = *sharded;
    map->used_databases = higher(map->used_databases, sharded->end);
    return true;
}

bool map_databases_shard(struct map *map, const struct database_set *sharded,
                         struct buffer *report) {
    return change_sharded(map, sharded, true, report);
}

bool map_databases_spread(struct map *map, uint64_t count, struct buffer *report) {
    if (count < 1 || count > STORE_DATABASES_MAX) {
        return refuse(report, "ERR The number of databases is out of range");
    }
    struct database_set sharded;
    database_set_fill(&sharded, (uint32_t)count);
    return change_sharded(map, &sharded, false, report);
}

bool map_databases_anchor(struct map *map, uint64_t count, struct buffer *report) {
    if (count == 0 || count > STORE_DATABASES_MAX ||
        database_set_has(&map->sharded, (uint32_t)count - 1)) {
        return refuse(report, "ERR The database does not exist or is not an unsharded database");
    }
    map->is_anchored = true;
    map->used_databases = higher(map->used_databases, (uint32_t)count);
    return true;
}

/* Returns the map whose sharded databases a merge keeps, or NULL if they conflict. If neither map
 * has slots, any set overrides the default, and the higher of two thresholds wins. */
static const struct map *prevailing_map(const struct map *one, const struct map *other) {
    if (database_set_equal(&one->sharded, &other->sharded)) {
        return one;
    }
    if (one->slots_owned > 0 && other->slots_owned > 0) {
        return NULL;
    }
    if (one->slots_owned > 0 || other->slots_owned > 0) {
        return one->slots_owned > 0 ? one : other;
    }
    const uint32_t first = database_set_threshold(&one->sharded);
    const uint32_t second = database_set_threshold(&other->sharded);
    if (first == 1 || second == 1) {
        return first == 1 ? other : one;
    }
    if (first == 0 || second == 0) {
        return NULL;
    }
    return first > second ? one : other;
}

bool map_databases_merge(struct map *merged, const struct map *one, const struct map *other,
                         struct buffer *report) {
    const struct map *prevailing = prevailing_map(one, other);
    if (prevailing == NULL) {
        buffer_append_string(report, "ERR The set of sharded databases is ");
        database_set_format(&one->sharded, report);
        buffer_append_string(report, " in one cluster and ");
        database_set_format(&other->sharded, report);
        return refuse(report, " in the other");
    }
    merged->sharded = prevailing->sharded;
    merged->used_databases = higher(map_needed_databases(one), map_needed_databases(other));
    merged->used_databases = higher(merged->used_databases, merged->sharded.end);
    merged->is_anchored =
        (one->is_anchored || other->is_anchored) && merged->slots[SLOT_ANCHOR].owner != MAP_NOBODY;
    return true;
}
