#include "core/cluster/map/map_listing.h"

#include "base/bytes.h"
#include "core/cluster/map/map.h"

#define LISTING_BYTES 12

enum { FLAG_SPARE = 1, FLAG_REPLACED = 2, FLAG_INITIAL = 4, FLAGS_ALL = 7 };

void map_listing_write(const struct map_listing *listing, struct buffer *out) {
    uint8_t bytes[LISTING_BYTES];
    bytes_store_u64(bytes, listing->name);
    bytes[8] = listing->position;
    bytes[9] = listing->peers;
    bytes[10] = listing->copies;
    bytes[11] = (uint8_t)((listing->is_spare ? FLAG_SPARE : 0) |
                          (listing->is_replaced ? FLAG_REPLACED : 0) |
                          (listing->is_initial ? FLAG_INITIAL : 0));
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
                                    .is_initial = (at[11] & FLAG_INITIAL) != 0};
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

void map_listings_settle(struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct map_node *node = &map->nodes[i];
        node->listing.is_initial &= map->slots_owned == 0;
        node->listing.is_replaced &= node->has_failed;
        node->listing.is_spare = node->listing.is_spare && map->shards[node->shard].slots == 0 &&
                                 map_shard_nodes(map, node->shard) == 1;
    }
}
