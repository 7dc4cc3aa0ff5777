/* A listing is what the topology records about a node's entry in cluster-peers (map_peers.h). It is
 * all zeros for a node that has never had the option.
 *
 *   OFFSET  SIZE  MEANING
 *   0       8     name
 *   8       1     position
 *   9       1     peers
 *   10      1     copies
 *   11      1     flags (1: spare, 2: replaced, 4: initial, 8: stand-in, 16: released)
 *
 */
#ifndef TARN_MAP_MAP_LISTING_H
#define TARN_MAP_MAP_LISTING_H

#include "base/buffer.h"

struct map;

struct map_listing {
    uint64_t name;    /* a hash of the node's entry; 0: its list does not include it */
    uint8_t position; /* of that entry */
    uint8_t peers;    /* the length of the node's list */
    uint8_t copies;   /* its cluster-copies */
    bool is_spare;    /* the node is empty, and waits for a place in a shard */
    bool is_replaced; /* an empty node has joined under its name */
    bool is_initial;  /* it belongs to a new cluster that has no slots yet */
    bool is_stand_in; /* it is a former spare in a shard that has more than `copies` members */
    bool is_released; /* it is a spare again, and any keys that it has are its former shard's */
};

void map_listing_write(const struct map_listing *listing, struct buffer *out);
/* Takes a listing from the front of the bytes. Returns false if it is incomplete or invalid. */
bool map_listing_read(struct span *bytes, struct map_listing *listing);

/* Write and read the listings of all nodes, in the order of the topology. */
void map_listings_write(const struct map *map, struct buffer *out);
bool map_listings_read(struct map *map, struct span *bytes);

/* Whether any listing has one of the last two flags. */
bool map_listings_have_stand_ins(const struct map *map);
/* Whether the node's shard has more members in the node's site than the node's cluster-copies.
 * Replaced members do not count. */
bool map_listing_is_surplus(const struct map *map, uint16_t node);

/* Clears the flags that a change has outdated, whether the cluster or an operator made it. */
void map_listings_settle(struct map *map);

#endif
