/* Features: what nodes write that earlier versions cannot read: kinds of effects, events, values
 * and changes of the map. Whatever is added to them gets the next level, for ever; who knows a
 * level knows all below it.
 *
 *   LEVEL  FROM   WHAT
 *   0      0.1.0  all that this version wrote
 *   1      0.2.0  the effect probe
 *   2      0.2.0  lists, sets, sorted sets, streams, and hashes with fields that expire; with their
 *                 effects and events; the events of HyperLogLogs and places; messages between
 *                 replicas and their primary by which a damaged primary is healed
 *   3      0.2.0  streams with ids of producers (XADD IDMP) or released entries (XNACK): their
 *                 effects, elements of images and payloads
 *   4      0.2.0  moves of slots: their changes of the map, effects and messages; read leases
 *   5      0.2.0  broken links: relayed messages of the bus; reserves of a shard in the map
 *   6      0.2.0  databases in a cluster; standalone and Sentinel ports in the map; forwarding;
 *                 records of transactions over shards, as effects and in images
 *   7      0.2.0  JSON documents and Bloom filters, with their effects and events
 *   8      0.3.0  overrides of users and options in the Raft log, and their bus message
 *   9      0.3.0  cluster-peers: listings in the map, their changes and messages
 *   10     0.3.0  a set of sharded databases; bus messages for unsafe scripts and batches of
 *                 PUBLISH; probes, subsets, previews and group marks in cross-shard commands
 *   11     0.3.0  sites: their state and changes in the map, their bus message, and compressed
 *                 replication links
 *   12     0.4.0  consumer groups with more than 1,048,576 consumers; removal of deleted users from
 *                 the overrides; the primary's level in the replication handshake, and partial
 *                 bytes in a replica's report; snapshots for slot migrations
 *   13     0.5.0  stand-ins: their flags in the listings, and the change that releases one; a
 *                 replica's report of its disk space
 *   14     0.5.0  definitions of search indexes, as effects and in images; searches over shards
 *   15     0.6.0  the override write-quorum auto
 *
 * A row that needs a level says so: effect_kind_row.features, type.features, command.features. An
 * event has none: it comes with effects of its level or a later one. A cluster writes what is new
 * once every node of its map knows it (core/cluster/member/member.h), a primary without a cluster
 * while all of its replicas do. Until then such a command is refused
 * (node/worker/state/features.h).
 */
#ifndef TARN_STORE_FEATURES_H
#define TARN_STORE_FEATURES_H

enum {
    FEATURES_PROBE = 1,
    FEATURES_COLLECTIONS = 2,
    FEATURES_STREAMS_8_8 = 3,
    FEATURES_MOVES = 4,
    FEATURES_LINKS = 5,
    FEATURES_ONE_SERVER = 6,
    FEATURES_DOCUMENTS = 7,
    FEATURES_OVERRIDES = 8,
    FEATURES_PEERS = 9,
    FEATURES_SHARDING = 10,
    FEATURES_SITES = 11,
    FEATURES_AGING = 12,
    FEATURES_REPAIRS = 13,
    FEATURES_SEARCH = 14,
    FEATURES_DEFAULTS = 15,
    FEATURES_DATA = FEATURES_DOCUMENTS, /* the highest level of a type or of its commands */
    FEATURES_KNOWN = FEATURES_DEFAULTS, /* by this version */
};

#endif
