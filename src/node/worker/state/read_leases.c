#include "node/worker/state/read_leases.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "node/worker/state/progress.h"

#include <string.h>

static_assert(MAP_ID_BYTES == MESSAGE_NODE_ID_BYTES, "names of nodes are alike");

struct read_leases *read_leases_new(struct node *node, const struct machine_clock *clock) {
    struct read_leases *leases = memory_alloc_zeroed(sizeof(*leases));
    leases->node = node;
    leases->clock = clock;
    atomic_init(&leases->watermark, UINT64_MAX);
    atomic_init(&leases->map_index, UINT64_MAX);
    atomic_init(&leases->first_end_ms, UINT64_MAX);
    atomic_init(&leases->term, 1);
    mutex_init(&leases->mutex, MUTEX_READ_LEASES);
    return leases;
}

void read_leases_free(struct read_leases *leases) {
    mutex_destroy(&leases->mutex);
    memory_free(leases);
}

/* Takes the mutex, and returns the time. */
static uint64_t lock(struct read_leases *leases) {
    mutex_lock(&leases->mutex);
    return (uint64_t)machine_clock_ms(leases->clock);
}

static uint32_t count_holders(const struct read_leases *leases, uint64_t now_ms) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        count += now_ms < leases->grantor.links[i].limits.until_ms;
    }
    return count;
}

/* With the mutex: shows the grantor's limits, and wakes the workers that wait for them. */
static void show_limits(struct read_leases *leases, uint64_t now_ms) {
    ASSERT_HELD(&leases->mutex);
    const struct lease_limits limits = lease_grantor_limits(&leases->grantor, now_ms);
    bool has_changed = atomic_exchange(&leases->watermark, limits.watermark) != limits.watermark;
    has_changed |= atomic_exchange(&leases->map_index, limits.map_index) != limits.map_index;
    atomic_store(&leases->first_end_ms, limits.until_ms);
    if (limits.until_ms == UINT64_MAX) {
        atomic_store(&leases->has_granted, false);
    } else if (atomic_load(&leases->is_on)) {
        atomic_store(&leases->has_granted, true);
    }
    if (has_changed && read_leases_are_used(leases->node)) {
        progress_of_quorum(leases->node);
    }
}

/* With the mutex. */
static void end_term(struct read_leases *leases) {
    ASSERT_HELD(&leases->mutex);
    leases->holder = (struct lease_holder){.ask.time_ms = 0};
    atomic_store(&leases->until_ms, 0);
    atomic_store(&leases->told_watermark, 0);
    atomic_fetch_add(&leases->term, 1);
    progress_of_quorum(leases->node); /* The replies of that term are due. */
}

/* ---- under a stop ---- */

bool read_leases_follow_map(const struct cluster *cluster, bool is_on) {
    ASSERT(node_is_stopped(cluster->read_leases->node));
    struct read_leases *leases = cluster->read_leases;
    struct node *node = leases->node;
    const uint16_t primary = map_primary_of(cluster->map, cluster->myself);
    const unsigned char *id = cluster->map->nodes[primary].id;
    const uint64_t now_ms = lock(leases);
    const bool was_on = atomic_exchange(&leases->is_on, is_on);
    lease_grantor_follow_map(&leases->grantor, cluster->map->index);
    if (memcmp(leases->primary_id, id, MAP_ID_BYTES) != 0) {
        memcpy(leases->primary_id, id, MAP_ID_BYTES);
        end_term(leases);
    }
    show_limits(leases, now_ms);
    mutex_unlock(&leases->mutex);
    if (was_on && node->log_grew != NULL) {
        node->log_grew(node); /* The replicator tells the primary of the map: a move may wait. */
    }
    return is_on && !was_on;
}

void read_leases_follow_quorum(const struct node *node) {
    ASSERT(node_is_stopped(node));
    struct read_leases *leases = read_leases_of(node);
    if (leases != NULL) {
        lock(leases);
        leases->quorum = node_write_quorum(node);
        mutex_unlock(&leases->mutex);
    }
}

void read_leases_follow_log(const struct node *node) {
    ASSERT(node_is_stopped(node));
    struct read_leases *leases = read_leases_of(node);
    if (leases == NULL) {
        return;
    }
    const uint64_t now_ms = lock(leases);
    leases->log = node_state(node)->log;
    leases->log_gates = node_state(node)->log_gates;
    leases->quorum = node_write_quorum(node);
    lease_grantor_void(&leases->grantor, now_ms);
    show_limits(leases, now_ms);
    mutex_unlock(&leases->mutex);
}

/* ---- the primary ---- */

void read_leases_lead(struct read_leases *leases, const struct lease *lease) {
    const uint64_t now_ms = lock(leases);
    lease_grantor_lead(&leases->grantor, lease->until_ms, lease->number, now_ms);
    show_limits(leases, now_ms);
    mutex_unlock(&leases->mutex);
}

void read_leases_expire(const struct node *node) {
    struct read_leases *leases = read_leases_of(node);
    const uint64_t end_ms = leases == NULL ? UINT64_MAX : atomic_load(&leases->first_end_ms);
    if (end_ms != UINT64_MAX && (uint64_t)machine_clock_ms(leases->clock) >= end_ms) {
        show_limits(leases, lock(leases));
        mutex_unlock(&leases->mutex);
    }
}

bool read_leases_have(const struct node *node, uint64_t position) {
    if (!read_leases_are_used(node)) {
        return true;
    }
    const struct read_leases *leases = read_leases_of(node);
    if (position >= atomic_load(&leases->watermark)) {
        read_leases_expire(node);
    }
    return position < atomic_load(&leases->watermark);
}

bool read_leases_know_map(const struct node *node) {
    if (!read_leases_are_used(node)) {
        return true;
    }
    struct read_leases *leases = read_leases_of(node);
    show_limits(leases, lock(leases));
    const bool is_known = atomic_load(&leases->map_index) >= leases->grantor.map_index;
    mutex_unlock(&leases->mutex);
    return is_known;
}

/* With the mutex. */
static uint64_t watermark_to_tell(const struct read_leases *leases, const struct oplog *log) {
    ASSERT_HELD(&leases->mutex);
    const struct quorum *quorum = &leases->node->quorum;
    const bool is_synced = leases->log_gates && oplog_syncs_always(log);
    const uint64_t own = leases->log_gates ? oplog_safe_position(log) : oplog_end_position(log);
    const uint64_t others = quorum_position(quorum, leases->quorum - 1, is_synced);
    const uint64_t confirmed = (own < others ? own : others) + 1;
    const uint64_t watermark = atomic_load(&leases->watermark);
    return confirmed < watermark ? confirmed : watermark;
}

uint64_t read_leases_watermark_to_tell(const struct node *node, const struct oplog *log) {
    if (!read_leases_are_used(node)) {
        return 0;
    }
    struct read_leases *leases = read_leases_of(node);
    lock(leases);
    const uint64_t watermark =
        log != NULL && log == leases->log ? watermark_to_tell(leases, log) : 0;
    mutex_unlock(&leases->mutex);
    return watermark;
}

bool read_leases_grant(const struct node *node, uint32_t link, const struct oplog *log,
                       const struct lease_news *news, struct message_grant *grant) {
    if (!read_leases_are_used(node)) {
        return false;
    }
    struct read_leases *leases = read_leases_of(node);
    const uint64_t now_ms = lock(leases);
    const bool is_of_log = log == leases->log;
    if (is_of_log) {
        struct lease_news heard = *news;
        if (!atomic_load(&leases->is_on)) {
            heard.ask = leases->grantor.links[link].ask; /* Leases run out. */
        }
        lease_grantor_hear(&leases->grantor, link, &heard, now_ms);
        show_limits(leases, now_ms);
        *grant = lease_grantor_grant(&leases->grantor, link, oplog_end_position(log));
        grant->watermark = grant->time_ms == 0 ? 0 : watermark_to_tell(leases, log);
    }
    mutex_unlock(&leases->mutex);
    return is_of_log;
}

void read_leases_link_ended(const struct node *node, uint32_t link) {
    struct read_leases *leases = read_leases_of(node);
    if (leases != NULL) {
        const uint64_t now_ms = lock(leases);
        lease_grantor_leave(&leases->grantor, link, now_ms);
        show_limits(leases, now_ms);
        mutex_unlock(&leases->mutex);
    }
}

uint32_t read_leases_granted(struct read_leases *leases) {
    const uint32_t count = count_holders(leases, lock(leases));
    mutex_unlock(&leases->mutex);
    return count;
}

/* ---- the replica ---- */

bool read_leases_hold(const struct node *node, const unsigned char *primary_id,
                      const struct message_grant *grant, uint64_t applied,
                      struct message_ask *ask) {
    struct read_leases *leases = read_leases_of(node);
    if (leases == NULL) {
        return false;
    }
    const uint64_t now_ms = lock(leases);
    struct lease_holder *holder = &leases->holder;
    bool asks = false;
    if (memcmp(primary_id, leases->primary_id, MAP_ID_BYTES) == 0) {
        lease_holder_take(holder, grant);
        atomic_store(&leases->until_ms, lease_holder_until(holder, applied));
        if (atomic_exchange(&leases->told_watermark, holder->grant.watermark) !=
            holder->grant.watermark) {
            progress_of_quorum(leases->node);
        }
        asks = atomic_load(&leases->is_on) &&
               lease_holder_ask(holder, leases->grantor.map_index, now_ms);
        *ask = holder->ask;
    }
    mutex_unlock(&leases->mutex);
    return asks;
}

void read_leases_drop(const struct node *node) {
    struct read_leases *leases = read_leases_of(node);
    if (leases != NULL) {
        lock(leases);
        end_term(leases);
        mutex_unlock(&leases->mutex);
    }
}
