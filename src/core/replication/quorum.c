#include "core/replication/quorum.h"

#include "base/assertion.h"
#include "base/compare.h"
#include "base/io/mutex_ranks.h"

#include <string.h>

/* What is lacking is lacking from the next look on. */
static void forget_lacking(struct quorum *quorum) {
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        atomic_store(&quorum->lacking_ms[i], QUORUM_NOT_LACKING);
    }
    atomic_store(&quorum->looked_at, UINT32_MAX);
}

void quorum_init(struct quorum *quorum, void (*progress)(void *context), void *context) {
    memset(quorum, 0, sizeof(*quorum));
    mutex_init(&quorum->mutex, MUTEX_QUORUM);
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        atomic_init(&quorum->heard_ms[i], QUORUM_NEVER_HEARD);
    }
    forget_lacking(quorum);
    atomic_init(&quorum->with_space, UINT32_MAX);
    quorum->progress = progress;
    quorum->context = context;
    quorum->standby = STANDBY_PROGRESS_NONE;
}

/* ---- reports ---- */

/* What some members know, each column sorted downwards by itself. */
struct columns {
    uint64_t written[QUORUM_MEMBERS_MAX];
    uint64_t synced[QUORUM_MEMBERS_MAX];
    uint64_t answered[QUORUM_MEMBERS_MAX];
    uint64_t expected[QUORUM_MEMBERS_MAX]; /* written, plus the bytes in transit */
    int64_t heard_ms[QUORUM_MEMBERS_MAX];
    uint32_t count;
};

static void insert_position(uint64_t *sorted, uint32_t count, uint64_t position) {
    for (; count > 0 && sorted[count - 1] < position; count--) {
        sorted[count] = sorted[count - 1];
    }
    sorted[count] = position;
}

static void insert_time(int64_t *sorted, uint32_t count, int64_t time_ms) {
    for (; count > 0 && sorted[count - 1] < time_ms; count--) {
        sorted[count] = sorted[count - 1];
    }
    sorted[count] = time_ms;
}

static bool is_peer(const struct quorum *quorum, const struct quorum_member *member) {
    for (uint32_t i = 0; quorum->has_peers && i < quorum->peers_count; i++) {
        if (memcmp(quorum->peers[i], member->node_id, QUORUM_NODE_ID_BYTES) == 0) {
            return true;
        }
    }
    return !quorum->has_peers;
}

static uint64_t at_most(uint64_t position, uint64_t max) {
    return position < max ? position : max;
}

/* Sorts the log positions of connected replicas, highest first. With of_peers, only the replicas
 * that count for write quorums are taken. Otherwise all but remote copies are taken, for WAIT, and
 * each position is capped at the replica's applied position. */
static void columns_sort(const struct quorum *quorum, bool of_peers, struct columns *columns) {
    memset(columns, 0, sizeof(*columns));
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        const struct quorum_member *member = &quorum->members[i];
        if (member->is_connected &&
            (of_peers ? is_peer(quorum, member) : !member->is_remote_copy)) {
            uint64_t max = of_peers ? UINT64_MAX : member->applied;
            insert_position(columns->written, columns->count, at_most(member->written, max));
            insert_position(columns->synced, columns->count, at_most(member->synced, max));
            insert_position(columns->answered, columns->count, member->answered);
            insert_position(columns->expected, columns->count,
                            member->written + member->transit_bytes);
            insert_time(columns->heard_ms, columns->count, member->heard_ms);
            columns->count++;
        }
    }
    for (uint32_t i = columns->count; i < QUORUM_MEMBERS_MAX; i++) {
        columns->heard_ms[i] = QUORUM_NEVER_HEARD;
    }
}

/* True: the place has changed. */
static bool publish_position(atomic_uint_least64_t *place, uint64_t position) {
    if (atomic_load_explicit(place, memory_order_relaxed) == position) {
        return false;
    }
    atomic_store_explicit(place, position, memory_order_release);
    return true;
}

static bool publish_columns(struct quorum_columns *places, const struct columns *columns) {
    bool has_changed = false;
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        has_changed |= publish_position(&places->written[i], columns->written[i]);
        has_changed |= publish_position(&places->synced[i], columns->synced[i]);
        has_changed |= publish_position(&places->answered[i], columns->answered[i]);
    }
    return has_changed;
}

/* Returns the value for quorum.with_space. */
static uint32_t count_with_space(const struct quorum *quorum) {
    uint32_t count = 0;
    bool is_any_lacking = false;
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        const struct quorum_member *member = &quorum->members[i];
        if ((member->is_connected || member->lacks_space) && is_peer(quorum, member)) {
            count += !member->lacks_space;
            is_any_lacking |= member->lacks_space;
        }
    }
    return is_any_lacking ? count : UINT32_MAX;
}

/* With the mutex. Returns what that replica holds, or 0 if it is not connected. */
static uint64_t position_of(const struct quorum *quorum, const unsigned char *node_id,
                            bool is_synced) {
    ASSERT_HELD(&quorum->mutex);
    uint64_t most = 0; /* a replica that has connected anew may have two links for a moment */
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        const struct quorum_member *member = &quorum->members[i];
        uint64_t position = is_synced ? member->synced : member->written;
        if (member->is_connected && position > most &&
            memcmp(member->node_id, node_id, QUORUM_NODE_ID_BYTES) == 0) {
            most = position;
        }
    }
    return most;
}

/* Returns the position that the first `count` heirs hold. `synced` has a bit for each heir that
 * must also have synced it. With the mutex. */
static uint64_t kept_by(const struct quorum *quorum, uint32_t count, uint32_t synced) {
    static_assert(QUORUM_MEMBERS_MAX <= UINT32_WIDTH, "each heir has a bit");
    uint64_t kept = UINT64_MAX;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t position = position_of(quorum, quorum->heirs.ids[i], (synced >> i & 1) != 0);
        kept = SMALLER(kept, position);
    }
    return kept;
}

/* Publishes the position of QUORUM_HEIRS, and returns whether it has changed. With the mutex. */
static bool publish_kept(struct quorum *quorum, bool is_synced) {
    struct quorum_kept *kept = &quorum->kept[is_synced];
    const struct quorum_heirs *heirs = &quorum->heirs;
    const uint64_t position =
        heirs->is_of_primary ? kept_by(quorum, heirs->local_count, is_synced ? ~heirs->unsynced : 0)
                             : 0;
    if (position == UINT64_MAX) {
        return publish_position(&kept->position, UINT64_MAX);
    }
    kept->highest = LARGER(kept->highest, position);
    return publish_position(&kept->position, kept->highest);
}

/* Publishes the members' positions to readers that take no mutex. Returns whether a position or the
 * number of members has changed. With the mutex. */
static bool publish(struct quorum *quorum) {
    ASSERT_HELD(&quorum->mutex);
    struct columns columns;
    columns_sort(quorum, true, &columns);
    for (uint32_t i = 0; i < columns.count; i++) {
        publish_position(&quorum->transit_bytes[i], columns.expected[i] - columns.written[i]);
    }
    bool has_changed = publish_columns(&quorum->of_peers, &columns);
    has_changed |= atomic_exchange(&quorum->reachable, columns.count) != columns.count;
    has_changed |= publish_kept(quorum, false);
    has_changed |= publish_kept(quorum, true);
    columns_sort(quorum, false, &columns);
    has_changed |= publish_columns(&quorum->all, &columns);
    has_changed |= atomic_load(&quorum->connected) != columns.count;
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        atomic_store_explicit(&quorum->heard_ms[i], columns.heard_ms[i], memory_order_relaxed);
    }
    atomic_store(&quorum->connected, columns.count);
    atomic_store(&quorum->with_space, count_with_space(quorum));
    return has_changed;
}

/* With the mutex, of which it lets go. */
static void tell(struct quorum *quorum) {
    ASSERT_HELD(&quorum->mutex);
    bool has_changed = publish(quorum);
    mutex_unlock(&quorum->mutex);
    if (has_changed && quorum->progress != NULL) {
        quorum->progress(quorum->context);
    }
}

void quorum_report(struct quorum *quorum, uint32_t member, const struct quorum_member *state) {
    ASSERT(member < QUORUM_MEMBERS_MAX);
    mutex_lock(&quorum->mutex);
    quorum->members[member] = *state;
    tell(quorum);
}

void quorum_set_peers(struct quorum *quorum, const unsigned char (*peers)[QUORUM_NODE_ID_BYTES],
                      uint32_t count) {
    mutex_lock(&quorum->mutex);
    quorum->has_peers = true;
    quorum->peers_count = count < QUORUM_MEMBERS_MAX ? count : QUORUM_MEMBERS_MAX;
    if (quorum->peers_count > 0) {
        memcpy(quorum->peers, peers, quorum->peers_count * sizeof(quorum->peers[0]));
    }
    tell(quorum);
}

void quorum_set_heirs(struct quorum *quorum, const struct quorum_heirs *heirs, bool is_known) {
    ASSERT(heirs->local_count <= heirs->count);
    ASSERT(heirs->count <= QUORUM_MEMBERS_MAX);
    mutex_lock(&quorum->mutex);
    quorum->heirs = *heirs;
    atomic_store(&quorum->is_known, is_known);
    tell(quorum);
}

void quorum_forget_kept(struct quorum *quorum) {
    mutex_lock(&quorum->mutex);
    for (int is_synced = 0; is_synced <= 1; is_synced++) {
        struct quorum_kept *kept = &quorum->kept[is_synced];
        kept->highest = 0;
        if (atomic_load(&kept->position) != UINT64_MAX) {
            publish_position(&kept->position, 0);
        }
    }
    mutex_unlock(&quorum->mutex);
}

void quorum_set_standby(struct quorum *quorum, const struct standby_progress *progress) {
    mutex_lock(&quorum->mutex);
    quorum->standby = *progress;
    mutex_unlock(&quorum->mutex);
    if (quorum->progress != NULL && quorum_is_awaited(quorum)) {
        quorum->progress(quorum->context);
    }
}

struct standby_progress quorum_standby(struct quorum *quorum) {
    mutex_lock(&quorum->mutex);
    const struct standby_progress progress = quorum->standby;
    mutex_unlock(&quorum->mutex);
    return progress;
}

uint64_t quorum_kept(struct quorum *quorum, bool is_synced) {
    mutex_lock(&quorum->mutex);
    const uint64_t kept = kept_by(quorum, quorum->heirs.count, is_synced ? UINT32_MAX : 0);
    mutex_unlock(&quorum->mutex);
    return kept;
}

uint64_t quorum_demand_kept(struct quorum *quorum, struct quorum_demand demand) {
    const uint64_t kept = quorum_kept(quorum, demand.is_synced);
    if (kept < demand.position) {
        mutex_lock(&quorum->mutex);
        quorum->demand = demand.position > quorum->demand.position ? demand : quorum->demand;
        mutex_unlock(&quorum->mutex);
    }
    return kept;
}

struct quorum_demand quorum_take_demand(struct quorum *quorum) {
    mutex_lock(&quorum->mutex);
    const struct quorum_demand demand = quorum->demand;
    quorum->demand.position = 0;
    mutex_unlock(&quorum->mutex);
    return demand;
}

/* Returns one replica's result for a snapshot request. */
static enum quorum_save save_of(const struct quorum *quorum, const unsigned char *node_id,
                                uint64_t id) {
    ASSERT_HELD(&quorum->mutex);
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        const struct quorum_member *member = &quorum->members[i];
        if (member->is_connected && member->save_id == id &&
            memcmp(member->node_id, node_id, QUORUM_NODE_ID_BYTES) == 0) {
            return member->has_save_failed ? QUORUM_SAVE_FAILED : QUORUM_SAVE_DONE;
        }
    }
    return QUORUM_SAVE_PENDING;
}

enum quorum_save quorum_saved(struct quorum *quorum, uint64_t id) {
    enum quorum_save state = QUORUM_SAVE_DONE;
    mutex_lock(&quorum->mutex);
    for (uint32_t i = 0; i < quorum->heirs.count && state == QUORUM_SAVE_DONE; i++) {
        state = save_of(quorum, quorum->heirs.ids[i], id);
    }
    mutex_unlock(&quorum->mutex);
    return state;
}

bool quorum_is_known(const struct quorum *quorum) {
    return atomic_load(&quorum->is_known);
}

void quorum_set_primary(struct quorum *quorum, bool is_primary) {
    mutex_lock(&quorum->mutex);
    atomic_store(&quorum->is_replica, !is_primary);
    forget_lacking(quorum); /* Its replicas need a moment to come. */
    mutex_unlock(&quorum->mutex);
    if (quorum->progress != NULL) {
        quorum->progress(quorum->context);
    }
}

bool quorum_is_primary(const struct quorum *quorum) {
    return !atomic_load_explicit(&quorum->is_replica, memory_order_relaxed);
}

/* ---- questions ---- */

/* The n-th from above. */
static uint64_t nth(const atomic_uint_least64_t *sorted, uint32_t n) {
    if (n == 0) {
        return UINT64_MAX;
    }
    return n > QUORUM_MEMBERS_MAX ? 0 : atomic_load_explicit(&sorted[n - 1], memory_order_acquire);
}

static uint64_t position_in(const struct quorum_columns *columns, uint32_t replicas,
                            bool is_synced) {
    return nth(is_synced ? columns->synced : columns->written, replicas);
}

uint64_t quorum_position(const struct quorum *quorum, uint32_t peers, bool is_synced) {
    return peers == QUORUM_HEIRS
               ? atomic_load_explicit(&quorum->kept[is_synced].position, memory_order_acquire)
               : position_in(&quorum->of_peers, peers, is_synced);
}

uint64_t quorum_transit_bytes(const struct quorum *quorum, uint32_t peers) {
    ASSERT(peers > 0);
    /* The slowest peer stands for the heirs. */
    const uint32_t count = peers == QUORUM_HEIRS ? quorum_reachable(quorum) : peers;
    return nth(quorum->transit_bytes, LARGER(count, 1));
}

uint32_t quorum_reachable(const struct quorum *quorum) {
    return (uint32_t)atomic_load(&quorum->reachable);
}

bool quorum_is_in_reach(const struct quorum *quorum, uint32_t peers) {
    return peers == QUORUM_HEIRS || quorum_reachable(quorum) >= peers;
}

void quorum_look(struct quorum *quorum, int64_t now_ms) {
    if (atomic_load(&quorum->reachable) == atomic_load(&quorum->looked_at)) {
        return;
    }
    mutex_lock(&quorum->mutex);
    uint32_t reachable = quorum_reachable(quorum);
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        if (i < reachable) {
            atomic_store(&quorum->lacking_ms[i], QUORUM_NOT_LACKING);
        } else if (atomic_load(&quorum->lacking_ms[i]) == QUORUM_NOT_LACKING) {
            atomic_store(&quorum->lacking_ms[i], now_ms);
        }
    }
    atomic_store(&quorum->looked_at, reachable);
    mutex_unlock(&quorum->mutex);
}

int64_t quorum_lacking_ms(const struct quorum *quorum, uint32_t peers) {
    if (peers == 0) {
        return QUORUM_NOT_LACKING;
    }
    uint32_t place = peers < QUORUM_MEMBERS_MAX ? peers - 1 : QUORUM_MEMBERS_MAX - 1;
    return atomic_load(&quorum->lacking_ms[place]);
}

uint64_t quorum_ask(struct quorum *quorum) {
    return atomic_fetch_add(&quorum->asked, 1) + 1;
}

uint64_t quorum_asked(const struct quorum *quorum) {
    return atomic_load(&quorum->asked);
}

uint64_t quorum_answered(const struct quorum *quorum, uint32_t peers) {
    return nth(quorum->of_peers.answered, peers);
}

uint32_t quorum_count(const struct quorum *quorum, uint64_t position, bool is_synced) {
    uint32_t connected = quorum_connected(quorum);
    uint32_t count = 0;
    while (count < connected && position_in(&quorum->all, count + 1, is_synced) >= position) {
        count++;
    }
    return count;
}

uint32_t quorum_connected(const struct quorum *quorum) {
    return (uint32_t)atomic_load_explicit(&quorum->connected, memory_order_relaxed);
}

uint32_t quorum_heard_since(const struct quorum *quorum, int64_t since_ms) {
    uint32_t connected = quorum_connected(quorum);
    uint32_t count = 0;
    while (count < connected && quorum_heard_ms(quorum, count + 1) >= since_ms) {
        count++;
    }
    return count;
}

int64_t quorum_heard_ms(const struct quorum *quorum, uint32_t replicas) {
    if (replicas == 0) {
        return INT64_MAX;
    }
    return replicas > QUORUM_MEMBERS_MAX
               ? QUORUM_NEVER_HEARD
               : atomic_load_explicit(&quorum->heard_ms[replicas - 1], memory_order_relaxed);
}

void quorum_await_begin(struct quorum *quorum) {
    atomic_fetch_add(&quorum->waiters, 1);
}

void quorum_await_end(struct quorum *quorum) {
    ASSERT(atomic_load(&quorum->waiters) > 0);
    atomic_fetch_sub(&quorum->waiters, 1);
}
