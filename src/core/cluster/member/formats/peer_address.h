/* One entry of cluster-peers: HOST[:PORT[@BUSPORT]], with an IPv6 address in brackets. Pure. */
#ifndef TARN_PEERS_PEER_ADDRESS_H
#define TARN_PEERS_PEER_ADDRESS_H

#include "core/cluster/map/map.h"

/* The longest list. A position must fit in struct map_listing. */
#define PEER_ADDRESSES_MAX UINT8_MAX
/* The client port of an entry that has none. */
#define PEER_DEFAULT_PORT 6379
/* The default distance between a client port and the bus port, as in Redis. */
#define CLUSTER_BUS_PORT_DISTANCE 10000

struct peer_address {
    char host[MAP_NAME_BYTES]; /* in lower case */
    uint16_t bus_port;
    uint64_t name; /* a hash of both, never 0. The topology stores it, so it must not change */
};

/* Returns NULL, or the reason why the text is invalid. */
const char *peer_address_parse(struct span text, struct peer_address *address);

#endif
