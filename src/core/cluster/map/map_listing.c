#include "core/cluster/map/map_listing.h"

#include "base/bytes.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"

#define LISTING_BYTES 12

enum {
    FLAG_SPARE = 1,
    FLAG_REPLACED = 2,
    FLAG_INITIAL = 4,
    FLAG_STAND_IN = 8,
    FLAG_RELEASED = 16,
    FLAGS_ALL = 31,
};

void map_listing_write(const struct map_listing *listing, struct buffer *out) {
    uint8_t bytes[LISTING_BYTES];
    bytes_store_u64(bytes, listing->name);
    bytes[8] = listing->position;
    bytes[9] = listing->peers;
    bytes[10] = listing->copies;
    bytes[11] = (uint8_t)((listing->is_spare ? FLAG_SPARE : 0) |
                          (listing->is_replaced ? FLAG_REPLACED : 0) |
                          (listing->is_initial ? FLAG_INITIAL : 0) |
                          (listing->is_stand_in ? FLAG_STAND_IN : 0) |
                          (listing->is_released ? FLAG_RELEASED : 0));
    buffer_append(out, bytes, sizeof(bytes));
}

bool map_listing_read(struct span *bytes, struct map_listing *listing) {
    if (bytes->length < LISTING_BYTES) {
        return false;
    }
    const uint8_t *at = (const uint8_t *)bytes->bytes;
    *bytes = span_of(bytes->bytes + LISTING_BYTES, bytes->length - LISTING_BYTES);
    *listing = (struct map_listing){.name = bytes_load_u64(at),
                                    .position = at[8],
                                    .peers = at[9],
                                    .copies = at[10],
                                    .is_spare = (at[11] & FLAG_SPARE) != 0,
                                    .is_replaced = (at[11] & FLAG_REPLACED) != 0,
                                    .is_initial = (at[11] & FLAG_INITIAL) != 0,
                                    .is_stand_in = (at[11] & FLAG_STAND_IN) != 0,
                                    .is_released = (at[11] & FLAG_RELEASED) != 0};
    return at[11] <= FLAGS_ALL && (listing->copies > 0 || !listing->is_spare);
}

void map_listings_write(const struct map *map, struct buffer *out) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        map_listing_write(&map->nodes[i].listing, out);
    }
}

bool map_listings_read(struct map *map, struct span *bytes) {
    bool is_valid = true;
    for (uint16_t i = 0; is_valid && i < map->nodes_count; i++) {
        is_valid = map_listing_read(bytes, &map->nodes[i].listing);
    }
    return is_valid;
}

bool map_listings_have_stand_ins(const struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].listing.is_stand_in || map->nodes[i].listing.is_released) {
            return true;
        }
    }
    return false;
}

bool map_listing_is_surplus(const struct map *map, uint16_t node) {
    uint32_t members = 0;
    MAP_FOR_SHARD(map, map->nodes[node].shard, i) {
        members += map_same_site(map, i, node) && !map->nodes[i].listing.is_replaced;
    }
    return map->nodes[node].listing.copies != 0 && members > map->nodes[node].listing.copies;
}

/* Whether a slot migration of either kind is bringing keys to the node. */
static bool receives_keys(const struct map *map, uint16_t node) {
    struct slot_set arriving = {.bits = {0}};
    map_add_arriving_slots(map, map->nodes[node].shard, &arriving);
    bool receives = !slot_set_is_empty(&arriving);
    for (uint32_t slot = 0; !receives && slot < SLOTS; slot++) {
        receives = map->slots[slot].importer == node;
    }
    return receives;
}

void map_listings_settle(struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_node *node = &map->nodes[i];
        node->listing.is_initial &= map->slots_owned == 0;
        node->listing.is_replaced &= node->has_failed;
        node->listing.is_spare = node->listing.is_spare && map->shards[node->shard].slots == 0 &&
                                 map_shard_nodes(map, node->shard) == 1;
        node->listing.is_released =
            node->listing.is_released && node->listing.is_spare && !receives_keys(map, i);
    }
    /* This needs the final is_replaced of all nodes. */
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_listing *listing = &map->nodes[i].listing;
        listing->is_stand_in = listing->is_stand_in && map_listing_is_surplus(map, i);
    }
}
