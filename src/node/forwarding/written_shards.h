/* Written shards: where a client that sees one server has written, for WAIT and WAITAOF.
 *
 * A failover may lose a write that no replica has confirmed. One server would have closed the
 * client then. Here the client stays, so its next WAIT must not vouch for that write. The front
 * therefore keeps the shard's epoch with each write.
 *
 * A write that runs on the front directly costs nothing here. It shows in connection.last_change,
 * and is noted at the next WAIT, or when the front becomes a replica.
 *
 * Lifecycle: zeroed, in the client's forwarder; written_shards_free(). Thread: the connection's
 * home, or a stop.
 */
#ifndef TARN_FORWARDING_WRITTEN_SHARDS_H
#define TARN_FORWARDING_WRITTEN_SHARDS_H

#include "core/cluster/map/map.h"

struct connection;
struct inlet;

struct written_shard {
    unsigned char id[MAP_ID_BYTES];
    bool is_confirmed;  /* a WAIT or the quorum has seen the last write on a replica */
    bool is_in_standby; /* WAITSTANDBY has seen it in the other site */
    uint64_t epoch;     /* of the primary that has run the last write */
};

struct written_shards {
    struct written_shard *items;
    unsigned char group[MAP_ID_BYTES]; /* the consensus group of the items' epochs */
    uint16_t count;
    bool may_be_lost;     /* an unconfirmed write has been through a failover */
    bool is_in_doubt;     /* likewise a write that WAITSTANDBY has not acknowledged */
    bool has_delegated;   /* a write has taken the tunnels of a delegate */
    uint64_t last_change; /* the connection's, when that was noted */
};

/* The inlet's node has answered a request that may write. */
void written_shards_note(struct inlet *inlet);
/* Notes the client's direct writes on the front. The client has a forwarder. */
void written_shards_note_front(struct connection *connection);
/* The front has become a replica, and forgets the positions of the client's writes. In a stop. */
void written_shards_note_demotion(struct connection *connection);
/* Notes failovers since the writes, and forgets shards that have left the map. A change of
 * the group counts as a failover, because it renumbers the epochs and may hide one. */
void written_shards_follow(struct written_shards *written, const struct map *map);
/* A replica has the client's writes in the shard with this id. `is_in_standby`: a replica in the
 * other site. */
void written_shards_confirm(struct connection *connection, const unsigned char id[MAP_ID_BYTES],
                            bool is_in_standby);
/* Whether nothing is noted, so that an idle client needs no forwarder. */
static inline bool written_shards_is_empty(const struct written_shards *written) {
    return written->count == 0 && !written->may_be_lost && !written->is_in_doubt;
}
void written_shards_free(struct written_shards *written);

#endif
