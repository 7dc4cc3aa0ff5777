#include "node/forwarding/written_shards.h"

#include "base/memory.h"
#include "node/forwarding/delegation.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/worker/state/cluster.h"

/* The entry of the shard with this id, or NULL. */
static struct written_shard *find(const struct written_shards *written,
                                  const unsigned char id[MAP_ID_BYTES]) {
    for (uint16_t i = 0; i < written->count; i++) {
        if (memcmp(written->items[i].id, id, MAP_ID_BYTES) == 0) {
            return &written->items[i];
        }
    }
    return NULL;
}

/* Notes a write that this node of the map has run. The node may have been replaced since. */
static void note(struct written_shards *written, const struct map *map, uint16_t node) {
    written_shards_follow(written, map);
    if (node == MAP_NOBODY || !map_is_primary(map, node)) {
        written->may_be_lost = true;
        written->is_in_doubt = true;
    }
    if (node == MAP_NOBODY) {
        return;
    }
    const struct map_shard *shard = &map->shards[map->nodes[node].shard];
    struct written_shard *entry = find(written, shard->id);
    if (entry == NULL) {
        written->items = memory_realloc(written->items, (written->count + 1U) * sizeof(*entry));
        entry = &written->items[written->count++];
        memcpy(entry->id, shard->id, MAP_ID_BYTES);
    }
    entry->is_confirmed = shard->quorum > 1;
    entry->is_in_standby = false;
    entry->epoch = shard->epoch;
}

/* Notes a delegated write. Only the delegate knows which shards have run it, so all count. */
static void note_delegated(struct forwarder *forwarder, const struct map *map) {
    forwarder->written.has_delegated = true;
    if (forwarder->delegated_digest != delegation_digest(map)) {
        note(&forwarder->written, map, MAP_NOBODY);
    }
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (map->shards[shard].slots > 0) {
            note(&forwarder->written, map, map->shards[shard].primary);
        }
    }
}

void written_shards_note(struct inlet *inlet) {
    const struct map *map = inlet->to->forwarding->map;
    const uint64_t version = inlet->to->forwarding->map_version;
    inlet->connection->forwarder->wrote_ms = inlet->connection->home->steady_ms;
    if (UNLIKELY((inlet->mode & TUNNEL_DELEGATED) != 0)) {
        note_delegated(inlet->connection->forwarder, map);
    } else if (UNLIKELY(inlet->written_version != version) &&
               (inlet->mode & TUNNEL_ANY_NODE) == 0) {
        inlet->written_version = version;
        note(&inlet->connection->forwarder->written, map, map_find(map, inlet->to->node));
    }
}

void written_shards_note_front(struct connection *connection) {
    struct written_shards *written = &connection->forwarder->written;
    const struct cluster *cluster = connection->home->node->cluster;
    if (connection->last_change != written->last_change && connection->last_change != 0) {
        written->last_change = connection->last_change;
        note(written, cluster->map, cluster->myself);
    }
}

void written_shards_note_demotion(struct connection *connection) {
    if (connection->last_change == 0 && (connection->flags & CONNECTION_WROTE) == 0) {
        return;
    }
    forwarder_make(connection);
    struct written_shards *written = &connection->forwarder->written;
    const bool is_new = connection->last_change != written->last_change ||
                        (connection->flags & CONNECTION_WROTE) != 0;
    written->may_be_lost |= is_new && connection->home->node->cluster->quorum <= 1;
    written->is_in_doubt |= is_new;
    written->last_change = 0;
    connection->last_change = 0;
}

void written_shards_follow(struct written_shards *written, const struct map *map) {
    const bool is_new_group = memcmp(written->group, map->group, MAP_ID_BYTES) != 0;
    memcpy(written->group, map->group, MAP_ID_BYTES);
    uint16_t kept = 0;
    for (uint16_t i = 0; i < written->count; i++) {
        struct written_shard entry = written->items[i];
        const uint16_t shard = map_find_shard(map, entry.id);
        const bool has_changed =
            shard == MAP_NOBODY || is_new_group || entry.epoch != map->shards[shard].epoch;
        written->is_in_doubt |= has_changed && !entry.is_in_standby;
        if (shard != MAP_NOBODY) {
            /* Replicas in a lost site do not preserve a write. */
            const bool is_kept = is_new_group && map->sites.generation.number > 0
                                     ? entry.is_in_standby
                                     : entry.is_confirmed;
            written->may_be_lost |= has_changed && !is_kept;
            entry.epoch = map->shards[shard].epoch;
            written->items[kept++] = entry;
        }
    }
    written->count = kept;
}

void written_shards_confirm(struct connection *connection, const unsigned char id[MAP_ID_BYTES],
                            bool is_in_standby) {
    struct written_shard *entry = find(&connection->forwarder->written, id);
    if (entry != NULL) {
        entry->is_confirmed = true;
        entry->is_in_standby |= is_in_standby;
    }
    LIST_FOR_EACH(link, &connection->forwarder->inlets) {
        LIST_ENTRY(link, struct inlet, link)->written_version = 0;
    }
}

void written_shards_free(struct written_shards *written) {
    memory_free(written->items);
}
