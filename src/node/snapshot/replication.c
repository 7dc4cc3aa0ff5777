#include "node/snapshot/replication.h"

#include "base/assertion.h"
#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/cluster/map/map.h"
#include "node/config/parts.h"

#include <string.h>

void replication_init(struct replication *replication) {
    memset(replication, 0, sizeof(*replication));
    replication->lineage_changes = 1;
    replication->needs = RETENTION_NOBODY;
    replication->reserved = RETENTION_NOBODY;
    mutex_init(&replication->mutex, MUTEX_REPLICATION);
}

void replication_destroy(struct replication *replication) {
    map_return(replication->topology);
    buffer_free(&replication->withheld);
    mutex_destroy(&replication->mutex);
}

/* ---- role ---- */

enum replication_role replication_role(struct replication *replication) {
    mutex_lock(&replication->mutex);
    enum replication_role role = replication->role;
    mutex_unlock(&replication->mutex);
    return role;
}

void replication_set_role(struct replication *replication, enum replication_role role) {
    mutex_lock(&replication->mutex);
    replication->role = role;
    replication->has_synced = false;
    mutex_unlock(&replication->mutex);
}

void replication_mark_synced(struct replication *replication) {
    mutex_lock(&replication->mutex);
    replication->has_synced = replication->role == REPLICATION_REPLICA;
    mutex_unlock(&replication->mutex);
}

/* ---- name ---- */

void replication_name(struct replication *replication, unsigned char id[MESSAGE_NODE_ID_BYTES]) {
    mutex_lock(&replication->mutex);
    memcpy(id, replication->is_in_cluster ? replication->cluster_id : replication->node_id,
           MESSAGE_NODE_ID_BYTES);
    mutex_unlock(&replication->mutex);
}

void replication_set_cluster_id(struct replication *replication,
                                const unsigned char id[MESSAGE_NODE_ID_BYTES]) {
    mutex_lock(&replication->mutex);
    memcpy(replication->cluster_id, id, MESSAGE_NODE_ID_BYTES);
    replication->is_in_cluster = true;
    mutex_unlock(&replication->mutex);
}

/* ---- sites ---- */

void replication_set_topology(struct replication *replication, struct map *map) {
    mutex_lock(&replication->mutex);
    struct map *previous = replication->topology;
    replication->topology = map_borrow(map);
    mutex_unlock(&replication->mutex);
    map_return(previous);
}

void replication_withhold(struct replication *replication, struct span node_ids) {
    mutex_lock(&replication->mutex);
    buffer_clear(&replication->withheld);
    buffer_append_span(&replication->withheld, node_ids);
    mutex_unlock(&replication->mutex);
}

struct map_link replication_link_to(struct replication *replication,
                                    const unsigned char node_id[MESSAGE_NODE_ID_BYTES]) {
    mutex_lock(&replication->mutex);
    const struct map_link_ends ends = {.source = replication->cluster_id, .replica = node_id};
    struct map_link link = map_link_of(replication->topology, ends);
    for (size_t at = 0; at < replication->withheld.length; at += MESSAGE_NODE_ID_BYTES) {
        link.is_forbidden |=
            memcmp(replication->withheld.bytes + at, node_id, MESSAGE_NODE_ID_BYTES) == 0;
    }
    mutex_unlock(&replication->mutex);
    return link;
}

/* ---- lineage ---- */

bool replication_lineage_read(struct replication *replication, struct lineage *lineage,
                              uint64_t *changes) {
    mutex_lock(&replication->mutex);
    bool has_changed = *changes != replication->lineage_changes;
    if (has_changed) {
        *lineage = replication->lineage;
        *changes = replication->lineage_changes;
    }
    mutex_unlock(&replication->mutex);
    return has_changed;
}

bool replication_lineage_changes(struct replication *replication, uint64_t *changes) {
    mutex_lock(&replication->mutex);
    bool has_changed = *changes != replication->lineage_changes;
    *changes = replication->lineage_changes;
    mutex_unlock(&replication->mutex);
    return has_changed;
}

void replication_lineage_set(struct replication *replication, const struct lineage *lineage) {
    mutex_lock(&replication->mutex);
    replication->lineage = *lineage;
    replication->lineage_changes++;
    mutex_unlock(&replication->mutex);
}

void replication_lineage_turn(struct replication *replication, const struct history *history,
                              uint64_t begin) {
    mutex_lock(&replication->mutex);
    lineage_add(&replication->lineage, history, begin);
    replication->lineage_changes++;
    mutex_unlock(&replication->mutex);
}

void replication_lineage_begin(struct replication *replication, const struct history *history,
                               uint64_t begin) {
    mutex_lock(&replication->mutex);
    replication->lineage.count = 0;
    lineage_add(&replication->lineage, history, begin);
    replication->lineage_changes++;
    replication->absent_count = 0; /* They cannot go on. */
    mutex_unlock(&replication->mutex);
}

void replication_lineage_cut(struct replication *replication, const struct history *history) {
    mutex_lock(&replication->mutex);
    lineage_cut(&replication->lineage, history);
    replication->lineage_changes++;
    mutex_unlock(&replication->mutex);
}

struct history replication_history(struct replication *replication) {
    mutex_lock(&replication->mutex);
    struct history history = lineage_current(&replication->lineage);
    mutex_unlock(&replication->mutex);
    return history;
}

/* ---- digests ---- */

void replication_digests_publish(struct replication *replication,
                                 const struct digest_figures *figures, uint64_t healed) {
    mutex_lock(&replication->mutex);
    replication->digests = *figures;
    replication->healed = healed;
    mutex_unlock(&replication->mutex);
}

struct replication_syncs replication_syncs(struct replication *replication) {
    mutex_lock(&replication->mutex);
    struct replication_syncs syncs = {
        .full = replication->full_syncs,
        .partial = replication->partial_syncs,
        .refused = replication->partial_syncs_refused,
        .healed = replication->healed,
    };
    mutex_unlock(&replication->mutex);
    return syncs;
}

struct digest_figures replication_digests(struct replication *replication) {
    mutex_lock(&replication->mutex);
    struct digest_figures figures = replication->digests;
    mutex_unlock(&replication->mutex);
    return figures;
}

/* ---- settings ---- */

void replication_settings_set(struct replication *replication,
                              const struct replication_settings *settings) {
    mutex_lock(&replication->mutex);
    replication->settings = *settings;
    mutex_unlock(&replication->mutex);
}

struct replication_settings replication_settings(struct replication *replication) {
    mutex_lock(&replication->mutex);
    struct replication_settings settings = replication->settings;
    mutex_unlock(&replication->mutex);
    return settings;
}

/* ---- replicas ---- */

void replication_links_publish(struct replication *replication,
                               const struct replication_link *links, uint32_t count,
                               uint64_t needs) {
    ASSERT(count <= REPLICATION_LINKS_MAX);
    mutex_lock(&replication->mutex);
    memcpy(replication->links, links, count * sizeof(links[0]));
    replication->links_count = count;
    replication->needs = needs;
    replication->reserved = RETENTION_NOBODY;
    mutex_unlock(&replication->mutex);
}

uint32_t replication_links_read(struct replication *replication,
                                struct replication_link links[REPLICATION_LINKS_MAX]) {
    mutex_lock(&replication->mutex);
    uint32_t count = 0;
    for (uint32_t i = 0; i < replication->links_count; i++) {
        if (!replication_link_is_killed(replication, replication->links[i].number)) {
            links[count++] = replication->links[i];
        }
    }
    mutex_unlock(&replication->mutex);
    return count;
}

struct replication_demand replication_demand(struct replication *replication) {
    mutex_lock(&replication->mutex);
    struct replication_demand demand = {.needs = replication->needs};
    for (uint32_t i = 0; i < replication->links_count; i++) {
        const struct replication_link *link = &replication->links[i];
        const bool is_syncing = !link->is_backup && link->stage == FEED_IMAGES;
        demand.is_syncing |= is_syncing;
        demand.is_syncing_redis |= is_syncing && link->is_redis;
        if (link->is_remote_copy) {
            demand.feeds_site = true;
            demand.needs = link->needs < demand.needs ? link->needs : demand.needs;
        }
    }
    mutex_unlock(&replication->mutex);
    return demand;
}

bool replication_lacks_replicas(const struct server *server) {
    const struct quorum *quorum = &server->node.quorum;
    return quorum_is_primary(quorum) &&
           (atomic_load(&server->lacks_min_replicas) ||
            quorum_reachable(quorum) + 1 < atomic_load(&server->write_quorum));
}

void replication_client_set(struct replication *replication, uint32_t number,
                            const struct client_link *client) {
    ASSERT(number < REPLICATION_LINKS_MAX);
    mutex_lock(&replication->mutex);
    replication->clients[number] = *client;
    atomic_store(&replication->is_killed[number], false);
    mutex_unlock(&replication->mutex);
}

void replication_client_kill(struct replication *replication, uint64_t client_id) {
    mutex_lock(&replication->mutex);
    for (uint32_t number = 0; number < REPLICATION_LINKS_MAX; number++) {
        if (replication->clients[number].id == client_id) {
            atomic_store(&replication->is_killed[number], true);
        }
    }
    mutex_unlock(&replication->mutex);
}

bool replication_link_is_killed(const struct replication *replication, uint32_t number) {
    ASSERT(number < REPLICATION_LINKS_MAX);
    return atomic_load(&replication->is_killed[number]);
}

uint32_t replication_clients_read(struct replication *replication,
                                  struct client_link clients[REPLICATION_LINKS_MAX]) {
    mutex_lock(&replication->mutex);
    uint32_t count = 0;
    for (uint32_t i = 0; i < replication->links_count; i++) {
        const struct replication_link *link = &replication->links[i];
        if (replication_link_is_killed(replication, link->number)) {
            continue;
        }
        struct client_link *client = &clients[count++];
        *client = replication->clients[link->number];
        client->heard_ms = link->waits ? link->began_ms : link->figures.heard_ms;
        client->output_bytes = link->held_bytes;
    }
    mutex_unlock(&replication->mutex);
    return count;
}

bool replication_has_room(struct replication *replication) {
    mutex_lock(&replication->mutex);
    bool has_room = replication->links_count < REPLICATION_LINKS_MAX;
    mutex_unlock(&replication->mutex);
    return has_room;
}

/* With the mutex. */
static void absent_take_out(struct replication *replication, uint32_t at) {
    ASSERT_HELD(&replication->mutex);
    replication->absent_count--;
    memmove(replication->absent + at, replication->absent + at + 1,
            (replication->absent_count - at) * sizeof(replication->absent[0]));
}

/* With the mutex. */
static void absent_forget(struct replication *replication,
                          const unsigned char node_id[MESSAGE_NODE_ID_BYTES]) {
    ASSERT_HELD(&replication->mutex);
    for (uint32_t i = 0; i < replication->absent_count; i++) {
        if (memcmp(replication->absent[i].node_id, node_id, MESSAGE_NODE_ID_BYTES) == 0) {
            absent_take_out(replication, i);
            return;
        }
    }
}

void replication_absent_add(struct replication *replication,
                            const struct replication_absent *absent) {
    mutex_lock(&replication->mutex);
    absent_forget(replication, absent->node_id);
    if (replication->absent_count == REPLICATION_ABSENT_MAX) {
        absent_take_out(replication, 0);
    }
    replication->absent[replication->absent_count++] = *absent;
    mutex_unlock(&replication->mutex);
}

void replication_absent_remove(struct replication *replication,
                               const unsigned char node_id[MESSAGE_NODE_ID_BYTES]) {
    mutex_lock(&replication->mutex);
    absent_forget(replication, node_id);
    mutex_unlock(&replication->mutex);
}

/* Whether the entry retains the WAL since this node's promotion. Such an entry has the ID of the
 * previous history, whereas other entries have a replica's node ID. */
static bool is_fork(const struct replication *replication,
                    const struct replication_absent *absent) {
    ASSERT_HELD(&replication->mutex);
    const struct lineage *lineage = &replication->lineage;
    for (size_t i = 0; i < lineage->count; i++) {
        if (memcmp(lineage->parts[i].history.id, absent->node_id, sizeof(absent->node_id)) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the topology shows that the replica does not belong to this node's shard. */
static bool has_left(const struct replication *replication,
                     const struct replication_absent *absent) {
    ASSERT_HELD(&replication->mutex);
    const struct map *map = replication->topology;
    const uint16_t me = map == nullptr ? MAP_NOBODY : map_find(map, replication->cluster_id);
    if (me == MAP_NOBODY) {
        return false;
    }
    const uint16_t node = map_find(map, absent->node_id);
    return node == MAP_NOBODY || map->nodes[node].shard != map->nodes[me].shard;
}

void replication_absent_release(struct replication *replication, uint64_t passed, bool is_cluster) {
    mutex_lock(&replication->mutex);
    const struct map *map = replication->topology;
    /* Once a site has been promoted, keep the WAL since each failover: the old site may return
     * hours later, and the replay of its divergent writes needs that WAL. A cluster node also keeps
     * it until the topology is loaded. */
    const bool keeps_forks = map == nullptr ? is_cluster : map->sites.generation.number > 0;
    for (uint32_t i = replication->absent_count; i > 0; i--) {
        struct replication_absent *absent = &replication->absent[i - 1];
        if (absent->position >= passed) {
            continue;
        }
        if (is_fork(replication, absent)) {
            if (!keeps_forks || replication->has_synced) {
                absent_take_out(replication, i - 1);
            }
        } else if (replication->has_synced || has_left(replication, absent)) {
            absent->position = passed; /* After a restart it was 0, and the replica may be ahead. */
        }
    }
    mutex_unlock(&replication->mutex);
}

uint32_t replication_expected(struct replication *replication,
                              struct replication_absent expected[REPLICATION_EXPECTED_MAX]) {
    static const unsigned char nobody[MESSAGE_NODE_ID_BYTES];
    mutex_lock(&replication->mutex);
    uint32_t count = replication->absent_count;
    memcpy(expected, replication->absent, count * sizeof(expected[0]));
    for (uint32_t i = 0; i < replication->links_count; i++) {
        const unsigned char *node_id = replication->links[i].figures.node_id;
        if (memcmp(node_id, nobody, sizeof(nobody)) != 0 && !replication->links[i].is_remote_copy) {
            expected[count] = (struct replication_absent){.position = 0};
            memcpy(expected[count++].node_id, node_id, MESSAGE_NODE_ID_BYTES);
        }
    }
    mutex_unlock(&replication->mutex);
    return count;
}

void replication_set_backlog(struct replication *replication, bool has_backlog) {
    mutex_lock(&replication->mutex);
    replication->has_backlog = has_backlog;
    mutex_unlock(&replication->mutex);
}

/* ---- the log ---- */

void replication_set_log(struct replication *replication, const struct oplog *log) {
    mutex_lock(&replication->mutex);
    replication->log = log;
    replication->trimmed = 0; /* The new log may begin at a lower position. */
    mutex_unlock(&replication->mutex);
}

uint64_t replication_log_end(struct replication *replication) {
    mutex_lock(&replication->mutex);
    uint64_t end = replication->log == NULL ? 0 : oplog_end_position(replication->log);
    mutex_unlock(&replication->mutex);
    return end;
}

struct follower_progress replication_log_progress(struct replication *replication,
                                                  bool wants_sync) {
    struct follower_progress progress = {.written = 0};
    mutex_lock(&replication->mutex);
    if (replication->log != NULL) {
        progress.synced = oplog_synced_position(replication->log);
        progress.written = oplog_written_position(replication->log);
        if (wants_sync && progress.synced < progress.written) {
            oplog_sync_soon((struct oplog *)replication->log);
        }
    }
    mutex_unlock(&replication->mutex);
    return progress;
}

/* The first position of the oldest segment that no trim has released. */
static uint64_t backlog_start(const struct replication *replication, struct oplog *log) {
    ASSERT_HELD(&replication->mutex);
    size_t count;
    struct oplog_segment *segments = oplog_segments(log, &count);
    uint64_t start = segments[0].first;
    for (size_t i = 1; i < count && segments[i].first <= replication->trimmed; i++) {
        start = segments[i].first;
    }
    memory_free(segments);
    return start;
}

uint64_t replication_backlog_start(struct replication *replication, struct oplog *log) {
    mutex_lock(&replication->mutex);
    uint64_t start = backlog_start(replication, log);
    mutex_unlock(&replication->mutex);
    return start;
}

uint64_t replication_log_start(struct replication *replication, struct oplog *log) {
    mutex_lock(&replication->mutex);
    uint64_t start = backlog_start(replication, log);
    replication->reserved = start;
    mutex_unlock(&replication->mutex);
    return start;
}

/* With the mutex: the least that one who is away needs. Who is away for too long is forgotten. */
static uint64_t absent_needs(struct replication *replication, const struct retention *retention) {
    ASSERT_HELD(&replication->mutex);
    uint64_t needs = RETENTION_NOBODY;
    for (uint32_t i = replication->absent_count; i > 0; i--) {
        const struct replication_absent *absent = &replication->absent[i - 1];
        if (retention->absent_ms_max != RETENTION_NO_LIMIT &&
            retention->now_ms - absent->since_ms > retention->absent_ms_max) {
            absent_take_out(replication, i - 1);
        } else if (absent->position < needs) {
            needs = absent->position;
        }
    }
    return needs;
}

/* While less memory than this is available, a WAL in memory keeps no more than this. */
#define SCARCE_MEMORY_BYTES ((uint64_t)32 * 1024 * 1024)

/* Returns how much of the WAL is kept at most for connected replicas, which need `wanted`. */
static uint64_t bytes_kept(const struct replication *replication, uint64_t wanted, bool is_memory) {
    const struct replication_settings *settings = &replication->settings;
    uint64_t backlog = replication->has_backlog ? settings->backlog_bytes : 0;
    if (!is_memory) {
        return UINT64_MAX;
    }
    const uint64_t bytes = wanted > SCARCE_MEMORY_BYTES &&
                                   settings->memory_bytes_max > SCARCE_MEMORY_BYTES &&
                                   !headroom_fits(SCARCE_MEMORY_BYTES)
                               ? SCARCE_MEMORY_BYTES
                               : settings->memory_bytes_max;
    return bytes > backlog ? bytes : backlog;
}

/* Adds the needs of connected remote copies. A WAL in memory has the same limits for the sites as
 * for other replicas. */
static void retain_for_sites(const struct replication *replication, struct retention *retention,
                             bool is_memory) {
    ASSERT_HELD(&replication->mutex);
    struct retention_sites *sites = &retention->sites;
    sites->connected = RETENTION_NOBODY;
    sites->bytes_max = is_memory ? replication->settings.backlog_bytes : sites->bytes_max;
    uint64_t *needs = is_memory ? &retention->connected : &sites->connected;
    for (uint32_t i = 0; i < replication->links_count; i++) {
        const struct replication_link *link = &replication->links[i];
        *needs = link->is_remote_copy && link->needs < *needs ? link->needs : *needs;
    }
}

uint64_t replication_trim(struct replication *replication, struct retention *retention,
                          bool is_memory) {
    mutex_lock(&replication->mutex);
    const struct replication_settings *settings = &replication->settings;
    retention->now_ms = clock_wall_ms();
    retention->backlog_bytes = replication->has_backlog ? settings->backlog_bytes : 0;
    retention->absent_bytes_max = is_memory ? retention->backlog_bytes : settings->absent_bytes;
    retention->absent_ms_max = settings->absent_ms;
    retention->connected =
        replication->needs < replication->reserved ? replication->needs : replication->reserved;
    retention->absent = absent_needs(replication, retention);
    retain_for_sites(replication, retention, is_memory);
    replication->is_short = retention->is_short;
    if (is_memory && replication->trimmed > retention->snapshot) {
        retention->snapshot = RETENTION_NOBODY; /* That snapshot is failing. */
    }
    uint64_t position = retention_position(retention);
    uint64_t held_max = bytes_kept(replication, retention->end - position, is_memory);
    if (retention->end > held_max && position < retention->end - held_max) {
        position = retention->end - held_max;
    }
    /* A running snapshot loses its WAL only when memory runs out. */
    if (position > retention->snapshot && headroom_fits(SCARCE_MEMORY_BYTES)) {
        position = retention->snapshot;
    }
    if (replication->trimmed < position) {
        replication->trimmed = position;
    }
    mutex_unlock(&replication->mutex);
    return position;
}

uint64_t replication_trimmed(struct replication *replication) {
    mutex_lock(&replication->mutex);
    uint64_t trimmed = replication->trimmed;
    mutex_unlock(&replication->mutex);
    return trimmed;
}

bool replication_is_short(struct replication *replication) {
    mutex_lock(&replication->mutex);
    bool is_short = replication->is_short;
    mutex_unlock(&replication->mutex);
    return is_short;
}

/* ---- how replicas go on ---- */

void replication_count_sync(struct replication *replication, enum plan_mode mode, bool had_place) {
    mutex_lock(&replication->mutex);
    bool is_partial = mode == PLAN_GO_ON || mode == PLAN_CUT;
    replication->partial_syncs += is_partial;
    replication->full_syncs += mode == PLAN_RESET;
    replication->partial_syncs_refused += !is_partial && had_place;
    mutex_unlock(&replication->mutex);
}

const char *replication_plan_name(enum plan_mode mode) {
    switch (mode) {
    case PLAN_GO_ON:
        return "is resuming from its last WAL offset (partial sync)";
    case PLAN_CUT:
        return "is rolling back writes that this node does not have, then resuming (partial sync)";
    case PLAN_CHANGED:
        return "is syncing only the slots that changed since its last WAL offset";
    case PLAN_RESET:
        break;
    }
    return "is starting a full sync";
}
