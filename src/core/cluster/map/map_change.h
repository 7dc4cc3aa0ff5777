/* Changes of the map: what an entry of the consensus log holds. An entry is a list of changes, of
 * which all take place or none: EXEC of several CLUSTER commands is one entry.
 *
 *   propose -> committed -> map_change_apply() on every node -> the same map, the same answer
 *
 * Bytes of a change: kind 1, length 4 of the rest, then the fields that the kind has, in this
 * order; numbers are little endian
 *   FIELD  SIZE  MEANING
 *   node   20    whom it is about
 *   peer   20    the other node, or the shard
 *   epoch  8
 *   slot   2
 *   flag   1     0 or 1
 *   facts  ...   map_facts_write()
 *   slots  2048  a bit each: slot_set.h
 *   move   ...   id 20, time 8, attempt 8, source's epoch 8, target's epoch 8, bytes 8, hold 8,
 *                rate 8, error (length 1 before it): struct map_move_change
 *   ports  12    map_ports_write()
 *   listing 12   map_listing_write()
 *   databases    database_set_write()
 *   site   32    a name, padded with zeros
 *
 *   KIND  NAME          FIELDS
 *   1     node_add      node, peer (its new shard's id), facts
 *   2     node_facts    node, facts
 *   3     node_remove   node, no primary with slots unless it has failed; in place of a primary
 *                       one of its replicas stands
 *   4     node_health   node, flag: it has failed
 *   5     slots_add     node, slots: its shard owns them, nobody did before
 *   6     slots_delete  node (zero: whoever owns them), slots
 *   7     migrating     node (a primary, the owner), peer (the target), slot
 *   8     importing     node (the importer), peer (the source), slot
 *   9     stable        node, slot: its marks of the slot go
 *   10    slot_owner    node (its shard owns it from here on), slot
 *   11    replicate     node, peer (its primary), flag: it is in sync
 *   12    promote       node, epoch (of its shard until now), flag: even if it is not in sync
 *   13    in_sync       node, epoch (as above), flag: it is in the set
 *   14    config_epoch  node, epoch, flag: even if it has one
 *   15    epoch_bump    node
 *   16    quorum        node (a primary), epoch (as above), slot: the number of members
 *   17    succeed       node, peer (the start of its process), epoch (as above), flag: who was the
 *                       primary stays in sync. The node is in the set already
 *   18    no_failover   node, flag: it takes over by hand only
 *   32    move_begin    node (of the source), peer (of the target), flag: the balancer asks,
 *                       slots, move
 *   33    move_commit   slots, move: the target owns them from here on
 *   34    move_retry    move: the slots that are left are copied anew
 *   35    move_fail     move
 *   36    move_cancel   move
 *   40    reserve       node, epoch (as above): a member leaves the in-sync set, and stays
 *                       electable. A primary does so when the same entry replaces it
 *   48    spread        epoch: the number of databases that are spread (map_databases.h)
 *   49    anchor        node (of the anchor's shard), flag: whole databases have keys, epoch: the
 *                       number of databases up to the highest of them
 *   50    node_ports    node, ports: its standalone and Sentinel ports
 *   56    node_listing  node, listing: its entry in cluster-peers
 *   57    expect        peer (a group), epoch (an index): the entry is void for any other map
 *   64    sharded       databases: the set of sharded databases
 *   72    node_site     node, site, flag: the node is new, so it does not name an unnamed site
 *   73    site_head     node, peer (its primary), epoch (of its shard)
 *   74    site_complete node, peer, epoch (as above), flag: the node is complete (map_sites.h)
 *   75    site_switch   site, flag: it becomes the home site; otherwise its switchover has ended
 *   76    site_detach   node (that asks): no node is a head or complete any more
 *   80    release       node (a stand-in that is not electable), peer (its new shard's id): it
 *                       becomes a spare again
 *
 * Every change answers NULL, or Redis' error for whoever asked. Kind numbers are permanent. A new
 * kind needs a new feature level (core/store/features.h).
 */
#ifndef TARN_MAP_MAP_CHANGE_H
#define TARN_MAP_MAP_CHANGE_H

#include "core/cluster/map/map_moves.h"

/* An entry holds no more. */
#define MAP_CHANGES_MAX 4096

enum map_change_kind {
    MAP_NODE_ADD = 1,
    MAP_NODE_FACTS = 2,
    MAP_NODE_REMOVE = 3,
    MAP_NODE_HEALTH = 4,
    MAP_SLOTS_ADD = 5,
    MAP_SLOTS_DELETE = 6,
    MAP_MIGRATING = 7,
    MAP_IMPORTING = 8,
    MAP_STABLE = 9,
    MAP_SLOT_OWNER = 10,
    MAP_REPLICATE = 11,
    MAP_PROMOTE = 12,
    MAP_IN_SYNC = 13,
    MAP_CONFIG_EPOCH = 14,
    MAP_EPOCH_BUMP = 15,
    MAP_QUORUM = 16,
    MAP_SUCCEED = 17,
    MAP_NO_FAILOVER = 18,
    MAP_MOVE_BEGIN = 32,
    MAP_MOVE_COMMIT = 33,
    MAP_MOVE_RETRY = 34,
    MAP_MOVE_FAIL = 35,
    MAP_MOVE_CANCEL = 36,
    MAP_RESERVE = 40,
    MAP_SPREAD = 48,
    MAP_ANCHOR = 49,
    MAP_NODE_PORTS = 50,
    MAP_NODE_LISTING = 56,
    MAP_EXPECT = 57,
    MAP_SHARDED = 64,
    MAP_NODE_SITE = 72,
    MAP_SITE_HEAD = 73,
    MAP_SITE_COMPLETE = 74,
    MAP_SITE_SWITCH = 75,
    MAP_SITE_DETACH = 76,
    MAP_RELEASE = 80,
};

struct map_change {
    enum map_change_kind kind;
    unsigned char node[MAP_ID_BYTES];
    unsigned char peer[MAP_ID_BYTES];
    uint64_t epoch;
    uint16_t slot;
    bool flag;
    struct map_facts facts;
    struct slot_set slots;
    struct map_move_change move;
    struct map_ports ports;
    struct map_listing listing;
    struct database_set databases;
    char site[MAP_SITE_BYTES];
};

/* Makes `change` set the sharded databases, using the oldest kind that can express the set. */
void map_change_set_sharded(struct map_change *change, const struct database_set *sharded);

void map_change_write(const struct map_change *change, struct buffer *out);
/* Takes one from the front. False: there is none that is whole and known. */
bool map_change_read(struct span *entry, struct map_change *change);

/* Applies the entry's changes to a copy of the map. NULL: nothing has changed, the report has the
 * error, with its code word. Otherwise the new map, of that index, the caller's. */
struct map *map_change_apply(const struct map *map, uint64_t index, struct span entry,
                             struct buffer *report);

#endif
