#include "node/replication/following/replica.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/protocol/resp_command.h"
#include "core/oplog/epoch_floor.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/saving_rescue.h"
#include "node/snapshot/write_pause.h"
#include "node/worker/connection/gate.h"
#include "node/worker/running/blocking.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/redirection.h"
#include "node/worker/store/recording.h"

#include <stdio.h>

void replica_init(struct replica *replica, struct server *server) {
    replica->server = server;
    atomic_init(&replica->signs, REPLICA_WHOLE);
    mutex_init(&replica->mutex, MUTEX_REPLICA);
    pthread_cond_init(&replica->append_ended, NULL);
}

void replica_lock_for_change(struct replica *replica) {
    mutex_lock(&replica->mutex);
    replica->waiting_changes++;
    while (replica->is_appending) {
        mutex_wait(&replica->append_ended, &replica->mutex);
    }
    replica->waiting_changes--;
}

enum oplog_received replica_append(struct replica *replica,
                                   const struct oplog_received_frame *frame,
                                   struct oplog_batch *batch) {
    ASSERT_HELD(&replica->mutex);
    struct oplog *log = node_state(&replica->server->node)->log;
    if (replica->waiting_changes > 0) {
        /* Keeps the mutex, so that the waiting thread is next woken between two steps. */
        return oplog_append_frame(log, frame, batch);
    }
    replica->is_appending = true;
    mutex_unlock(&replica->mutex);
    const enum oplog_received answer = oplog_append_frame(log, frame, batch);
    mutex_lock(&replica->mutex);
    replica->is_appending = false;
    pthread_cond_broadcast(&replica->append_ended);
    return answer;
}

static void identity_clear(struct replica_identity *words) {
    memory_free(words->user);
    memory_free(words->password);
    memory_free(words->announced_address);
    memory_free(words->source_address);
    memory_free(words->bound_addresses);
    memory_free(words->cluster_secret);
}

bool replica_lend_identity(const struct node *node, struct replica_identity *identity) {
    const struct options *all = node->server->options;
    const struct server_options *options = &all->server;
    const struct tls_options *tls = &all->tls;
    int64_t own_port = tls->replication && tls->port != 0 ? tls->port : options_main_port(all);
    int64_t port = options->replica_announce_port;
    *identity = (struct replica_identity){
        .user = options->masteruser,
        .password = options->masterauth,
        .announced_address = options->replica_announce_ip,
        .source_address = options->bind_source_addr,
        .bound_addresses = node->server->options->server.bound,
        .cluster_secret = all->cluster.secret,
        .announced_port = (uint16_t)(port != 0 ? port : own_port),
        .has_tls = tls_options_are_on(tls),
        .wants_tls = tls->replication,
    };
    return tls->replication || tls->cluster;
}

void replica_configure(struct replica *replica) {
    ASSERT(node_is_stopped(&replica->server->node));
    struct replica_identity identity;
    replica_lend_identity(&replica->server->node, &identity);
    identity.user = memory_copy_string(identity.user);
    identity.password = memory_copy_string(identity.password);
    identity.announced_address = memory_copy_string(identity.announced_address);
    identity.source_address = memory_copy_string(identity.source_address);
    identity.bound_addresses = memory_copy_string(identity.bound_addresses);
    identity.cluster_secret = memory_copy_string(identity.cluster_secret);
    mutex_lock(&replica->mutex);
    identity_clear(&replica->identity);
    replica->identity = identity;
    replica->skips_unsupported = replica->server->options->server.import_skip_unsupported;
    mutex_unlock(&replica->mutex);
}

bool replica_uses_tls(const struct replica *replica) {
    ASSERT_HELD(&replica->mutex);
    return node_dial_uses_tls(
        &replica->identity, replica->identity.wants_tls,
        (struct node_dial_ports){.plain = replica->ports.plain, .tls = replica->ports.tls});
}

void replica_destroy(struct replica *replica) {
    memory_free(replica->slots);
    buffer_free(&replica->import_login);
    identity_clear(&replica->identity);
    saving_change_clear(&replica->change);
    pthread_cond_destroy(&replica->append_ended);
    mutex_destroy(&replica->mutex);
}

/* ---- roles: under a stop of all workers ---- */

/* Something happened that workers look at with each tick. */
static void applied_further(void *context) {
    const struct server *server = context;
    if (server->replicator != NULL) {
        loop_wake(server->replicator->loop);
    }
}

static void configure_workers(struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        recording_configure(node->workers[i]);
        gate_follow(node->workers[i]);
        loop_wake(node->workers[i]->loop);
    }
}

static bool lacks_base(const struct replica *replica) {
    return replica_copy_lacks_base(&replica->copy, node_state(&replica->server->node)->log_gates);
}

/* Of a node that is promoted. Under a stop, with the mutex. */
static void guard_writes(struct replica *replica, bool is_promoted) {
    ASSERT_HELD(&replica->mutex);
    ASSERT(node_is_stopped(&replica->server->node));
    struct server *server = replica->server;
    bool lacks = is_promoted && lacks_base(replica);
    bool holds = lacks && !replica->copy.has_failed;
    node_set_flag(&server->node, NODE_LACKS_BASE, lacks && !holds);
    if (lacks && !holds) {
        node_set_flag(&server->node, NODE_REFUSES_WRITES, true);
    }
    if (holds && !replica->holds_writes) {
        struct saving *saving = atomic_load(&server->saving);
        if (saving != NULL) {
            saving_give_up(saving); /* A new snapshot follows: replica_copy_fork(). */
        }
        log_notice(
            "Writes are paused until a snapshot of the newly synced data has been saved to disk.");
        write_pause_begin(server->write_pause);
    } else if (!holds && replica->holds_writes) {
        write_pause_end(server->write_pause);
    }
    replica->holds_writes = holds;
}

/* Whether the node is a primary for its cluster and its replicas. */
static bool leads_shard(const struct replica *replica) {
    return replica->state == REPLICA_OFF || replica->is_import;
}

/* Appends the workers' last changes to the log, and creates the parts that a link needs. */
static void prepare_link(struct replica *replica) {
    struct server *server = replica->server;
    struct node *node = &server->node;
    const struct node_state *state = node_state(node);
    for (uint32_t i = 0; state->log != NULL && i < node->worker_count; i++) {
        gate_append(node->workers[i]);
    }
    if (state->applying == NULL) {
        node_state_writable(node)->applying = applying_new(node, applied_further, server);
        applying_on_kept(state->applying, replica_heal_kept);
    }
    if (replica->slots == NULL) {
        replica->slots = memory_alloc_zeroed(sizeof(*replica->slots));
    }
}

void replica_note_missing(struct replica *replica) {
    if (node_has_flag(&replica->server->node, NODE_IS_INCOMPLETE)) {
        slot_set_fill(&replica->slots->missing);
    }
}

/* Turns a primary, or a replica of Redis, into a replica whose history is its own WAL. The data of
 * an unfinished sync from Redis stays incomplete. */
static void begin(struct replica *replica) {
    struct server *server = replica->server;
    struct node *node = &server->node;
    const struct node_state *state = node_state(node);
    guard_writes(replica, false);
    prepare_link(replica);
    node_state_writable(node)->is_replica = true;
    node_state_writable(node)->demotions++;
    replica->began_with_data = saving_rescue_has_data(node);
    quorum_set_primary(&node->quorum, false);
    node_state_writable(node)->follows_redis = false;
    replication_set_role(server->replication, REPLICATION_REPLICA);
    applying_forget_images(state->applying);
    applying_begin(state->applying, state->log == NULL ? 0 : oplog_end_position(state->log));
    memset(replica->slots, 0, sizeof(*replica->slots));
    replica_note_missing(replica);
    replica_copy_begin(&replica->copy,
                       state->log != NULL && !node_has_flag(node, NODE_IS_INCOMPLETE));
    configure_workers(node);
}

/* With the mutex: from now on that one is followed; "": nobody. */
static void set_source(struct replica *replica, const char *host, struct replica_ports ports,
                       const struct raft_id *id) {
    ASSERT_HELD(&replica->mutex);
    replica->primary = *id;
    replica->redis_stand.id[0] = '\0';
    replica->reason[0] = '\0';
    snprintf(replica->host, sizeof(replica->host), "%s", host);
    replica->ports = ports;
    replica->port = replica_uses_tls(replica) ? ports.tls : ports.plain;
    redirection_set(&replica->server->node, host, replica->port);
    replica->generation++;
    replica->promotes = false;
    replica->hand_over = HAND_OVER_NONE;
    replica->state = REPLICA_WAITING;
    replica->down_since_ms = clock_monotonic_us() / 1000;
    replica->attempts = (struct replica_attempts){.total = 0};
    memset(&replica->figures, 0, sizeof(replica->figures));
    node_set_flag(&replica->server->node, NODE_IS_CUT_OFF, true);
    replica_give_signs(replica);
    blocking_end_all(&replica->server->node); /* As in Redis, with each new primary. */
}

/* A machine that crashes closes no connection, and may lose the end of its log. No machine is back
 * within this time, so a primary that was heard since then still has all. */
#define FORMER_SILENCE_MS 3000

/* Whether the map shows the node with this id as a replica that has not failed. */
static bool is_living_replica(const struct map *map, const struct raft_id *id) {
    const uint16_t found = map_find(map, id->bytes);
    return found != MAP_NOBODY && !map_is_primary(map, found) && !map->nodes[found].has_failed;
}

/* While the link is up, the primary has all of this log: nothing is lost if the replica leaves.
 * In a standby site the source may be a head. It has no epoch as a primary, but it also has all of
 * this log, so it counts like a primary that has stepped down. */
static void note_former(struct replica *replica) {
    struct server *server = replica->server;
    const struct node *node = &server->node;
    int64_t silence_ms = clock_monotonic_us() / 1000 - replica->figures.heard_ms;
    memset(&replica->former, 0, sizeof(replica->former));
    if (replica->state != REPLICA_CONNECTED || silence_ms > FORMER_SILENCE_MS ||
        node->cluster == NULL || node_state(node)->log == NULL) {
        return;
    }
    replica->former.epoch = map_primary_epoch(node->cluster->map, replica->primary.bytes);
    replica->former.has_stepped_down = is_living_replica(node->cluster->map, &replica->primary);
    replica->former.end.history = replication_history(server->replication);
    replica->former.end.position = oplog_end_position(node_state(node)->log);
    memcpy(replica->former.id, replica->primary.bytes, sizeof(replica->former.id));
}

static bool is_primary(const struct replica *replica) {
    return replica->state == REPLICA_OFF || node_state(&replica->server->node)->follows_redis;
}

void replica_follow(struct replica *replica, const char *host, uint16_t port) {
    replica_follow_node(replica, host, (struct replica_ports){.plain = port, .tls = port},
                        &RAFT_ID_NONE);
}

void replica_follow_node(struct replica *replica, const char *host, struct replica_ports ports,
                         const struct raft_id *id) {
    ASSERT(node_is_stopped(&replica->server->node));
    replica_import_end(replica);
    replica_lock_for_change(replica);
    note_former(replica);
    if (is_primary(replica)) {
        begin(replica);
    }
    set_source(replica, host, ports, id);
    mutex_unlock(&replica->mutex);
    logger_set_role('S');
    applied_further(replica->server);
}

void replica_wait(struct replica *replica) {
    replica_import_end(replica);
    replica_lock_for_change(replica);
    if (is_primary(replica)) {
        begin(replica);
        replica->copy.is_complete = true; /* What there is, is all that it is to hold. */
    }
    set_source(replica, "", (struct replica_ports){0}, &RAFT_ID_NONE);
    mutex_unlock(&replica->mutex);
    logger_set_role('S');
    applied_further(replica->server);
}

void replica_lacks(struct replica *replica) {
    replica_lock_for_change(replica);
    replica->copy.is_complete = false;
    replica_give_signs(replica);
    mutex_unlock(&replica->mutex);
}

void replica_resume_sync(struct replica *replica) {
    replica_lock_for_change(replica);
    replica->copy.needs_base = true;
    mutex_unlock(&replica->mutex);
    replica_lacks(replica);
}

void replica_hand_over(struct replica *replica, const char *host, uint16_t port) {
    replica_follow(replica, host, port);
    replica_lock_for_change(replica);
    replica->hand_over = HAND_OVER_ASKED;
    mutex_unlock(&replica->mutex);
}

enum replica_hand_over replica_hand_over_answer(struct replica *replica) {
    mutex_lock(&replica->mutex);
    enum replica_hand_over answer = replica->hand_over;
    mutex_unlock(&replica->mutex);
    return answer;
}

static struct replica_copy_progress progress_of(const struct replica *replica, uint64_t applied) {
    return (struct replica_copy_progress){
        .lacks_slots = !slot_set_is_empty(&replica->slots->missing),
        .has_passed = applying_has_passed(node_state(&replica->server->node)->applying,
                                          replica->copy.complete),
        .applied = applied,
    };
}

/* Whether the data may be saved and copied. */
static bool is_whole(const struct replica *replica, uint64_t applied) {
    if (leads_shard(replica)) {
        return true;
    }
    struct replica_copy_progress progress = progress_of(replica, applied);
    return replica_copy_is_whole(&replica->copy, &progress);
}

/* In the middle of a sync the slots are of different moments, which is what no log makes of them.
 * So whoever holds the primary's log, all of it perhaps, does not go on with this node's as if both
 * were the same; and what is on disk is of no use without a snapshot of what there is. */
static void part_from_primary(struct replica *replica) {
    struct server *server = replica->server;
    struct node *node = &server->node;
    const struct node_state *state = node_state(node);
    uint32_t missing = slot_set_count(&replica->slots->missing);
    log_warning("Promoted in the middle of a sync: %u slots still have data from before the sync, "
                "and %u have data from the primary.",
                missing, SLOTS - missing);
    struct history_origin origin = oplog_part(state->log);
    replication_lineage_begin(server->replication, &origin.history, origin.begin);
    applying_forget_images(state->applying);
    replica_copy_part(&replica->copy, state->log_gates);
}

/* The primary that was may come back with what it wrote alone, and others with their logs; what was
 * cut off there is compared with what has been written here since. So the log is kept from the fork
 * on, as for a replica that is away: under the name of the history that was left. No returning
 * replica ends this retention, because divergent writes are replayed only after that return.
 * Erasure does: see replication_absent_release(). */
static void expect_others(struct server *server, const struct history_origin *fork) {
    struct saving *saving = atomic_load(&server->saving);
    struct replication_absent others = {.position = fork->begin, .since_ms = clock_wall_ms()};
    static_assert(sizeof(others.node_id) == sizeof(fork->parent.id), "names are alike");
    memcpy(others.node_id, fork->parent.id, sizeof(others.node_id));
    replication_absent_add(server->replication, &others);
    replication_set_backlog(server->replication, true);
    if (saving != NULL) {
        saving_want_log(saving, true);
    }
}

/* Begins the promoted node's history. Replaying the other site's lost writes needs the WAL from
 * here on, even after that site has caught up. */
static void fork_history(struct replica *replica) {
    struct server *server = replica->server;
    struct history_origin origin = oplog_fork(node_state(&server->node)->log);
    replica_copy_fork(&replica->copy);
    replication_lineage_turn(server->replication, &origin.history, origin.begin);
    if (replica->has_others || atomic_load(&replica->has_sites)) {
        expect_others(server, &origin);
    }
}

static enum replica_copy_promotion next_of_promotion(const struct replica *replica) {
    struct applying *applying = node_state(&replica->server->node)->applying;
    struct replica_copy_progress progress = progress_of(replica, applying_reap(applying));
    return replica_copy_promotion(&replica->copy, &progress, applying_is_idle(applying));
}

/* Makes the node a primary in a new history, unless it must wait. The caller holds the mutex. */
static void promote(struct replica *replica) {
    ASSERT_HELD(&replica->mutex);
    struct server *server = replica->server;
    struct node *node = &server->node;
    const struct node_state *state = node_state(node);
    enum replica_copy_promotion next;
    while ((next = next_of_promotion(replica)) == REPLICA_COPY_APPLIES) {
        applying_flush(state->applying);
        applying_drain(node);
    }
    replica->promotes = next == REPLICA_COPY_WAITS;
    if (replica->promotes) {
        return;
    }
    if (state->log != NULL) {
        oplog_set_epoch_floor(state->log, atomic_load(&server->replication->epoch_floor));
    }
    if (state->log != NULL && next == REPLICA_COPY_PARTS) {
        part_from_primary(replica);
    } else if (state->log != NULL) {
        fork_history(replica);
    }
    node_state_writable(node)->is_replica = false;
    quorum_set_primary(&node->quorum, true);
    node_state_writable(node)->follows_redis = false;
    replica->redis_stand.id[0] = '\0';
    replica->reason[0] = '\0';
    replication_set_role(server->replication, REPLICATION_PRIMARY);
    slot_set_clear(&replica->slots->missing);
    if (next == REPLICA_COPY_PARTS && applying_has_discarded(state->applying)) {
        log_warning("Promoted during a sync that had deleted old keys to free memory. Some slots "
                    "may be empty. Restore them from another node or from a backup.");
    }
    applying_forget_discarded(state->applying);
    node_set_flag(node, NODE_IS_INCOMPLETE, false);
    node_set_flag(node, NODE_IS_CUT_OFF, false);
    replica->state = REPLICA_OFF;
    replica->hand_over = HAND_OVER_NONE;
    replica->generation++;
    replica_give_signs(replica);
    configure_workers(node);
    guard_writes(replica, true);
    logger_set_role('M');
}

/* Promotes a replica, and releases the mutex. */
static void promote_and_unlock(struct replica *replica, bool has_others) {
    replica->has_others = has_others;
    if (replica->state != REPLICA_OFF) {
        promote(replica);
    }
    mutex_unlock(&replica->mutex);
    applied_further(replica->server);
}

void replica_promote(struct replica *replica, bool has_others) {
    replica_lock_for_change(replica);
    promote_and_unlock(replica, has_others);
}

bool replica_promote_if_complete(struct replica *replica) {
    replica_lock_for_change(replica);
    /* The link sets this flag with the mutex, so no sync can begin before the promotion. */
    if (node_has_flag(&replica->server->node, NODE_IS_INCOMPLETE) &&
        !atomic_load(&replica->is_untouched)) {
        mutex_unlock(&replica->mutex);
        return false;
    }
    promote_and_unlock(replica, true);
    return true;
}

/* ---- imports ---- */

/* Turns the import on or off for the workers. */
static void set_import(struct replica *replica, bool is_import) {
    ASSERT_HELD(&replica->mutex);
    struct node *node = &replica->server->node;
    prepare_link(replica);
    buffer_free(&replica->import_login);
    replica->is_import = is_import;
    node_state_writable(node)->follows_redis = is_import;
    configure_workers(node);
    applied_further(replica->server);
}

void replica_import_begin(struct replica *replica, const struct replica_import *source) {
    replica_lock_for_change(replica);
    ASSERT(leads_shard(replica));
    set_import(replica, true);
    if (source->user.length > 0) {
        const struct span words[] = {SPAN_LITERAL("AUTH"), source->user, source->password};
        resp_command_append(&replica->import_login, words, 3);
        replica->import_password_bytes = source->password.length;
    }
    set_source(replica, source->host, source->ports, &RAFT_ID_NONE);
    log_notice("This shard is now replicating from %s:%u and is read-only for clients.",
               replica->host, replica->port);
    mutex_unlock(&replica->mutex);
}

void replica_import_end(struct replica *replica) {
    replica_lock_for_change(replica);
    if (replica->is_import) {
        log_notice("This shard is no longer replicating from %s:%u.", replica->host, replica->port);
        replica->state = REPLICA_OFF;
        replica->generation++;
        node_set_flag(&replica->server->node, NODE_IS_CUT_OFF, false);
        set_import(replica, false);
    }
    mutex_unlock(&replica->mutex);
}

/* ---- questions ---- */

bool replica_is_on(struct replica *replica) {
    mutex_lock(&replica->mutex);
    bool is_on = !leads_shard(replica);
    mutex_unlock(&replica->mutex);
    return is_on;
}

bool replica_is_whole(struct replica *replica) {
    struct applying *applying = node_state(&replica->server->node)->applying;
    mutex_lock(&replica->mutex);
    bool answer = applying == NULL || is_whole(replica, applying_reap(applying));
    mutex_unlock(&replica->mutex);
    return answer;
}

struct lineage_part replica_data_stamp(const struct replica *replica) {
    ASSERT_HELD(&replica->mutex);
    return (struct lineage_part){.history.epoch = replica->generation,
                                 .position = replica->full_syncs};
}

static bool stands_still(const struct replica *replica) {
    return replica->state != REPLICA_OFF && replica->host[0] == '\0' &&
           replica->link_generation == replica->generation && !replica->copy.is_changing &&
           applying_is_idle(node_state(&replica->server->node)->applying);
}

void replica_give_signs(struct replica *replica) {
    ASSERT_HELD(&replica->mutex);
    struct applying *applying = node_state(&replica->server->node)->applying;
    uint64_t applied = applying == NULL ? 0 : applying_reap(applying);
    unsigned signs = is_whole(replica, applied) ? (unsigned)REPLICA_WHOLE : 0;
    signs |= stands_still(replica) ? (unsigned)REPLICA_STILL : 0;
    signs |= replica->copy.needs_base ? (unsigned)REPLICA_LACKS_BASE : 0;
    atomic_store(&replica->signs, signs);
}

unsigned replica_signs(const struct replica *replica) {
    return atomic_load(&replica->signs);
}

bool replica_is_itself(struct replica *replica, struct span nonce) {
    mutex_lock(&replica->mutex);
    bool is_itself = span_equal(span_of_string(replica->nonce), nonce);
    mutex_unlock(&replica->mutex);
    return is_itself;
}

int64_t replica_offset(struct replica *replica) {
    const struct node *node = &replica->server->node;
    const struct node_state *state = node_state(node);
    if ((state->log == NULL && !state->follows_redis) || !replica_is_whole(replica)) {
        return -1;
    }
    mutex_lock(&replica->mutex);
    int64_t offset = state->follows_redis ? (int64_t)replica->redis_stand.offset
                                          : (int64_t)oplog_end_position(state->log);
    mutex_unlock(&replica->mutex);
    return offset;
}

/* A primary counts as unreachable after this time: ten of its heartbeats. */
#define UNREACHABLE_MS 1000

int64_t replica_visible_offset(const struct replica *replica, int64_t received) {
    ASSERT_HELD(&replica->mutex);
    const struct node_state *state = node_state(&replica->server->node);
    const int64_t silence_ms = clock_monotonic_us() / 1000 - replica->figures.heard_ms;
    /* Ignore the primary's silence during a WAL append, because the link is not read then. */
    const bool is_unreachable = silence_ms > UNREACHABLE_MS && !replica->is_appending;
    if (replica->state != REPLICA_CONNECTED || is_unreachable || state->follows_redis) {
        return received;
    }
    const int64_t applied = (int64_t)applying_reap(state->applying);
    return applied < received ? applied : received;
}

void replica_mark_connected(struct replica *replica, int64_t now_ms) {
    ASSERT_HELD(&replica->mutex);
    if (replica->attempts.up_since_ms != 0) {
        replica->attempts.down_ms += now_ms - replica->down_since_ms;
    }
    replica->attempts.up_since_ms = now_ms;
    replica->state = REPLICA_CONNECTED;
    replication_mark_synced(replica->server->replication);
    node_set_flag(&replica->server->node, NODE_IS_CUT_OFF, false);
}

/* ---- the base ---- */

/* Images that replaced the data on disk, too, count once a snapshot holds them. */
static void take_base(struct replica *replica, int64_t now_ms) {
    struct saving *saving = atomic_load(&replica->server->saving);
    if (saving == NULL) {
        return;
    }
    struct replica_copy *copy = &replica->copy;
    enum replica_copy_step step = replica_copy_step(copy, now_ms);
    if (step == REPLICA_COPY_SWITCHES) {
        replica_copy_switched(copy);
        if (replica->server->options->server.appendonly) {
            saving_request(saving, SAVING_LOG_ON); /* Does nothing if it is on. */
        }
        step = replica_copy_step(copy, now_ms);
    }
    bool has_failed;
    if (step == REPLICA_COPY_ASKS) {
        replica_copy_asked(copy, saving_request(saving, SAVING_REWRITE));
    } else if (step == REPLICA_COPY_LOOKS && saving_is_done(saving, copy->base_job, &has_failed)) {
        replica_copy_saved(copy, has_failed, now_ms);
    }
}

/* Lets the writes go that have waited for a snapshot. Under a stop. */
static void settle_writes(void *context) {
    struct replica *replica = context;
    replica_lock_for_change(replica);
    replica->has_writes_visit = false;
    guard_writes(replica, leads_shard(replica));
    mutex_unlock(&replica->mutex);
}

/* The snapshot that a promoted node's writes wait for has ended. */
static void visit_writes(struct replica *replica) {
    struct node *node = &replica->server->node;
    if (!lacks_base(replica)) {
        node_set_flag(node, NODE_LACKS_BASE, false);
    }
    if (replica->holds_writes && !replica->has_writes_visit &&
        (!lacks_base(replica) || replica->copy.has_failed)) {
        replica->has_writes_visit = true;
        replica->writes_visit = (struct visit){.run = settle_writes, .context = replica};
        stop_post(node, &replica->writes_visit);
    }
}

void replica_settle(struct replica *replica, uint64_t applied, int64_t now_ms) {
    ASSERT_HELD(&replica->mutex);
    struct node *node = &replica->server->node;
    if (!is_whole(replica, applied)) {
        return;
    }
    if (node_has_flag(node, NODE_IS_INCOMPLETE)) {
        applying_forget_discarded(node_state(node)->applying);
        node_set_flag(node, NODE_IS_INCOMPLETE, false);
        log_notice("MASTER <-> REPLICA sync: Finished with success");
        applied_further(replica->server);
    }
    replica_heal_settle(replica);
    take_base(replica, now_ms);
    visit_writes(replica);
}

void replica_progress(struct replica *replica, uint64_t applied,
                      struct follower_progress *progress) {
    ASSERT_HELD(&replica->mutex);
    const struct node *node = &replica->server->node;
    const struct node_state *state = node_state(node);
    struct replica_copy_progress applying = progress_of(replica, applied);
    struct replica_copy_log log = {.is_kept = state->log_gates};
    if (state->log != NULL) {
        log.written = oplog_written_position(state->log);
        log.synced = oplog_synced_position(state->log);
    }
    *progress = replica_copy_report(&replica->copy, &applying, state->log == NULL ? NULL : &log);
}

/* ---- the log has been changed ---- */

/* Updates the metrics. A remote node also counts a loss of which nothing could be saved. */
static void count_divergence(struct replica *replica) {
    const struct saving_change *change = &replica->change;
    struct replica_divergence *divergence = &replica->divergence;
    if (change->effects == 0 && !(change->is_remote && change->is_unlisted)) {
        return;
    }
    divergence->count++;
    divergence->bytes += change->bytes;
    divergence->effects += change->effects;
    divergence->keys += change->keys;
    divergence->slots += change->slots;
    divergence->unlisted += change->is_unlisted;
}

static void promote_late(void *context) {
    struct replica *replica = context;
    replica_lock_for_change(replica);
    if (replica->promotes) {
        promote(replica);
    }
    mutex_unlock(&replica->mutex);
}

void replica_log_changed(struct replica *replica) {
    struct server *server = replica->server;
    replica_lock_for_change(replica);
    count_divergence(replica);
    /* Known also where the link has gone meanwhile. */
    slot_set_add_all(&replica->slots->missing, &replica->change.touched);
    replica_copy_changed(&replica->copy, replica->change.is_done, replica->change.needs_base);
    if (replica->change.is_done) {
        applying_begin(node_state(&server->node)->applying, replica->change.plan->position);
    }
    bool promotes = replica->promotes;
    replica_give_signs(replica);
    mutex_unlock(&replica->mutex);
    if (promotes) {
        stop_visit(&server->node, promote_late, replica);
    }
    applied_further(server);
}
