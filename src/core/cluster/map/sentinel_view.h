/* Sentinel view: the map as a Redis Sentinel would tell it. Pure.
 *
 *   Sentinel's word   here
 *   master            the standalone port of the named node: sentinel_view_named()
 *   slave             the sentinel-replica-port of another node in the shard of SLOT_ANCHOR
 *   sentinel          the Sentinel port of another node
 *
 * Every standalone port serves all keys, so an outdated answer only costs a client one more hop.
 * A client with TLS is given ports with TLS. If a node has only the other kind, that port is given.
 *
 * Source: "High availability with Redis Sentinel" and "Sentinel client spec" on redis.io, and the
 * replies of redis-sentinel 8.8.
 */
#ifndef TARN_MAP_SENTINEL_VIEW_H
#define TARN_MAP_SENTINEL_VIEW_H

#include "core/cluster/map/map_view.h"

enum sentinel_role { SENTINEL_PRIMARY, SENTINEL_REPLICA, SENTINEL_WATCHER };

struct sentinel_view {
    struct map_view cluster;    /* events need no peers */
    const char *name;           /* sentinel-name */
    struct map_ports own_ports; /* of this node; the map may not have them yet */
    const char *own_host;       /* for this node, while the map has no address of it */
    bool is_cut_off;            /* this node cannot know whether its map is still true */
    int64_t now_ms;             /* wall clock */
    uint64_t down_after_ms;     /* cluster-node-timeout */
    uint32_t quorum;            /* the majority of the voters */
};

/* Returns the node that clients are sent to: the primary that owns SLOT_ANCHOR. If that primary has
 * no standalone port, the first node with one stands in. MAP_NOBODY: the slot has no owner, or no
 * node has a standalone port. */
uint16_t sentinel_view_named(const struct sentinel_view *view);

/* Returns the address or name under which clients reach the node. */
const char *sentinel_view_host(const struct sentinel_view *view, uint16_t node);
/* Returns the port at which the node plays the role, or 0 if the node has no such port. */
uint16_t sentinel_view_port(const struct sentinel_view *view, uint16_t node,
                            enum sentinel_role role);
/* The same for a replica that must be named somehow: its replica port, else its standalone port. */
uint16_t sentinel_view_copy_port(const struct sentinel_view *view, uint16_t node);

/* Whether the node is in the shard that owns SLOT_ANCHOR. */
bool sentinel_view_has_anchor(const struct sentinel_view *view, uint16_t node);
/* Whether the node is silent, or the cluster has found that it has failed. */
bool sentinel_view_is_down(const struct sentinel_view *view, uint16_t node);
/* Whether SENTINEL MASTERS, REPLICAS or SENTINELS lists the node, according to the role. */
bool sentinel_view_lists(const struct sentinel_view *view, uint16_t node, enum sentinel_role role);
/* Returns how many nodes are listed in the role. */
uint32_t sentinel_view_count(const struct sentinel_view *view, enum sentinel_role role);

/* Writes the map of fields for a node that is listed in the role. */
void sentinel_view_record(const struct sentinel_view *view, uint16_t node, enum sentinel_role role,
                          struct reply *reply);
/* Writes the array of the records of all nodes that are listed in the role. */
void sentinel_view_records(const struct sentinel_view *view, enum sentinel_role role,
                           struct reply *reply);

/* Appends the fields of INFO's section "Sentinel". */
void sentinel_view_info(const struct sentinel_view *view, struct buffer *info);

#endif
