#include "node/replication/following/primary_link_engine.h"

#include "base/io/network.h"
#include "base/logger.h"
#include "core/oplog/backlog.h"
#include "node/replication/following/redis_primary.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_files.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/read_leases.h"

/* ---- the stream ---- */

/* From here on it is a client in CLIENT LIST. */
static void client_begin(struct primary_link *link) {
    struct client_link *client = &link->replica->client;
    struct node *node = &link->replicator->server->node;
    *client = (struct client_link){
        .id = atomic_fetch_add(&node->counters.next_client_id, 1) + 1,
        .is_primary = true,
        .fd = link->stream.transport.fd,
        .user = "(superuser)",
        .created_ms = link->replicator->now_ms,
    };
    network_peer_address(link->stream.transport.fd, client->peer);
    network_own_address(link->stream.transport.fd, client->own);
}

void replica_stream_begin(struct primary_link *link, const struct handshake_answer *answer) {
    struct server *server = link->replicator->server;
    struct follower_plan plan = {
        .target = replica_target,
        .slots = link->replica->slots,
        .version = answer->version,
        .seed = handshake_seed(span_of_string(link->replica->nonce), answer->nonce),
        .now_ms = link->replicator->now_ms,
    };
    plan.target.context = link->replica;
    replication_name(server->replication, plan.node_id);
    link->follower = follower_new(&plan);
    link->was_in_log = false;
    client_begin(link);
    link->stage = LINK_STREAM;
    following_step_began(&link->step, link->replicator->now_ms);
    link->replica->state = REPLICA_SYNCING;
}

/* Collects the facts that decide whether the replica reads. */
static struct following_room room_of(const struct primary_link *link) {
    const struct node *node = &link->replicator->server->node;
    const struct node_state *state = node_state(node);
    return (struct following_room){
        .stage = follower_stage(link->follower),
        .has_room = applying_has_room(state->applying),
        .log_is_full = state->log != NULL && oplog_is_full(state->log),
        .is_at_max = node_log_is_at_max(node),
        .is_incomplete = node_has_flag(node, NODE_IS_INCOMPLETE),
        .is_disk_full = node_has_flag(node, NODE_DISK_IS_FULL),
        .log_lacks_space = state->log != NULL && oplog_lacks_room(state->log),
        .has_reserve = state->log != NULL &&
                       oplog_end_position(state->log) < atomic_load(&node->deletions_end),
        .has_snapshot_failed = node_has_flag(node, NODE_SNAPSHOT_HAS_FAILED),
        .snapshot_lacked_space = node_has_flag(node, NODE_REFUSES_FOR_ROOM),
        .data_exceeds_disk = node_has_flag(node, NODE_DATA_EXCEEDS_DISK),
        .written = state->log == NULL ? 0 : oplog_written_position(state->log),
    };
}

static bool may_read(const struct primary_link *link) {
    const struct following_room room = room_of(link);
    return following_step_reads(&room);
}

/* False: the link has failed. */
static bool receive(struct primary_link *link, struct span bytes) {
    if (follower_receive(link->follower, bytes, link->replicator->now_ms)) {
        return true;
    }
    primary_link_fail(link, "%s", follower_reason(link->follower));
    return false;
}

/* Receives one step of input. Returns false if the link has failed. */
static bool receive_input(struct primary_link *link) {
    char bytes[PRIMARY_LINK_READ_BYTES];
    if (link->input.length > 0) {
        /* It came behind the handshake. */
        bool is_up = receive(link, buffer_span(&link->input));
        buffer_free(&link->input);
        if (!is_up) {
            return false;
        }
    }
    for (size_t read = 0;
         link->stream.is_readable && read < PRIMARY_LINK_STEP_BYTES && may_read(link);) {
        int64_t got = primary_link_read(link, bytes, sizeof(bytes));
        if (got < 0 || (got > 0 && !receive(link, span_of(bytes, (size_t)got)))) {
            return false;
        }
        read += (size_t)got;
    }
    return true;
}

/* Passes the received records to the workers, even if the link then failed. A snapshot starts after
 * the last record passed on, so a trim could otherwise remove records that it needs. */
static bool receive_some(struct primary_link *link) {
    const bool is_up = receive_input(link);
    applying_flush(node_state(&link->replicator->server->node)->applying);
    return is_up;
}

/* The log has been changed, or could not be. False: the link has failed. */
static bool tell_change(struct primary_link *link) {
    struct replica *replica = link->replica;
    /* A promotion that has waited for the change must come before the first slot is replaced. */
    if (follower_stage(link->follower) != FOLLOWER_CHANGE || replica->copy.is_changing ||
        replica->promotes) {
        return true;
    }
    const struct saving_change *change = &replica->change;
    if (follower_changed(link->follower, change->is_done, &change->touched,
                         buffer_span(&change->report))) {
        return true;
    }
    primary_link_fail(link, "%s", follower_reason(link->follower));
    return false;
}

/* What did not fit the data is asked for anew, on another link. */
static bool check_applied(struct primary_link *link) {
    struct buffer report = BUFFER_EMPTY;
    bool has_failed = applying_take_failure(node_state(&link->replicator->server->node)->applying,
                                            &link->replica->slots->missing, &report);
    if (has_failed) {
        primary_link_fail(link, "%.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    return !has_failed;
}

static void note_stage(struct primary_link *link) {
    struct replica *replica = link->replica;
    enum follower_stage stage = follower_stage(link->follower);
    if (!link->was_in_log && stage == FOLLOWER_IMAGES) {
        link->was_in_log = true;
        if (replica->hand_over == HAND_OVER_ASKED) {
            replica->hand_over = HAND_OVER_DONE;
        }
        if (replica->figures.mode == PLAN_GO_ON || replica->figures.mode == PLAN_CUT) {
            replica->partial_syncs++;
            log_notice("MASTER <-> REPLICA sync: partial sync, resuming from the last WAL offset");
        }
    }
    /* Who reads of a link that is up may ask for data at once. */
    const struct following_room room = room_of(link);
    if (replica->state == REPLICA_SYNCING && following_step_is_up(&room)) {
        replica_mark_connected(replica, link->replicator->now_ms);
    }
}

/* Updates the link's metrics, and publishes the lag. The previous link's values apply until the
 * primary reports the end of its WAL. */
static void read_figures(struct primary_link *link) {
    struct follower_figures *figures = &link->replica->figures;
    const struct follower_figures before = *figures;
    follower_figures_read(link->follower, figures);
    if (!figures->knows_end && before.primary_end > figures->primary_end) {
        figures->primary_end = before.primary_end;
        figures->applied = before.applied;
        figures->behind_ms = before.behind_ms;
    }
    atomic_store_explicit(&link->replicator->server->node.counters.replica_current_ms,
                          figures->behind_ms != 0 ? figures->behind_ms : figures->heard_ms,
                          memory_order_relaxed);
}

/* Shows the primary's last grant to the workers, and asks for the next one when it is due. */
static void renew_read_lease(struct primary_link *link, uint64_t applied) {
    const struct follower_figures *figures = &link->replica->figures;
    struct message_ask ask;
    if (figures->has_grant && read_leases_hold(&link->replicator->server->node, figures->node_id,
                                               &figures->grant, applied, &ask)) {
        follower_ask(link->follower, &ask);
    }
}

/* Tells the primary whether slot migrations need a snapshot on this node. */
static void announce_persistence(const struct primary_link *link) {
    struct server *server = link->replicator->server;
    if (server->node.cluster != NULL) {
        follower_announce_persistence(link->follower,
                                      saving_files_rely_on_snapshots(atomic_load(&server->saving)));
    }
}

/* Returns the size of what this node fails to store: its data, or unwritten records of data that
 * was deleted since. */
static uint64_t unstored_bytes(const struct node *node) {
    const struct oplog *log = node_state(node)->log;
    const uint64_t data_bytes = cold_status_data_bytes(node);
    const uint64_t unwritten_bytes = log == NULL ? 0 : backlog_unwritten_bytes(log);
    return data_bytes > unwritten_bytes ? data_bytes : unwritten_bytes;
}

/* Tells the primary whether this node lacks disk space. */
static void announce_space(struct primary_link *link) {
    struct following_room room = room_of(link);
    if (room.is_disk_full || room.is_at_max) {
        room.data_bytes = unstored_bytes(&link->replicator->server->node);
    }
    struct message_space space = {
        .level = following_step_space(&link->step, &room, link->replicator->now_ms)};
    space.data_bytes = link->step.peak_bytes;
    follower_announce_space(link->follower, &link->stream.out, &space);
}

/* Takes the primary's snapshot request, and answers it when the snapshot has ended. */
static void answer_save(const struct primary_link *link) {
    if (link->replica->figures.save.id != 0) {
        shard_save_request(link->replicator, link->replica->figures.save.id);
        follower_saved(link->follower, &link->replicator->save.result);
    }
}

void replica_stream_step(struct primary_link *link, uint64_t applied) {
    struct replica *replica = link->replica;
    struct follower_progress progress;
    if (!check_applied(link) || !tell_change(link) || !receive_some(link)) {
        return;
    }
    read_figures(link);
    /* WAIT counts the report, so a complete copy must serve clients before the report leaves. */
    replica_settle(replica, applied, link->replicator->now_ms);
    note_stage(link);
    replica_progress(replica, applied, &progress);
    renew_read_lease(link, progress.applied);
    announce_persistence(link);
    announce_space(link);
    answer_save(link);
    follower_fill(link->follower, &link->stream.out, &progress, link->replicator->now_ms);
    if (!primary_link_write(link)) {
        return;
    }
    bool reads = may_read(link);
    following_step_heard(&link->step, replica->figures.heard_ms, reads, link->replicator->now_ms);
    following_step_lasts(&link->step, link->replicator->now_ms);
    primary_link_listen(link, reads);
    /* What is there already brings no event. */
    if (link->stream.is_readable && reads) {
        loop_wake(link->replicator->loop);
    }
}

/* ---- the stream of a redis-server ---- */

/* Whom to follow may have changed while the workers came to stand still: then the link is dropped
 * with the next step. */
static bool is_outdated(const struct primary_link *link) {
    return !following_step_counts(&link->step, link->replica->generation);
}

static void redis_fail(struct primary_link *link) {
    if (is_outdated(link)) {
        return;
    }
    if (redis_primary_is_refused(link->redis)) {
        following_step_refused(&link->step);
    }
    primary_link_fail(link, "%s", redis_primary_reason(link->redis));
}

/* False: the link has failed. */
static bool redis_receive_some(struct primary_link *link) {
    char bytes[REDIS_PRIMARY_READ_BYTES];
    if (link->input.length > 0) {
        /* It came behind the handshake. */
        bool is_up = redis_primary_receive(link->redis, buffer_span(&link->input));
        buffer_free(&link->input);
        if (!is_up) {
            redis_fail(link);
            return false;
        }
    }
    for (size_t read = 0; link->stream.is_readable && read < PRIMARY_LINK_STEP_BYTES &&
                          redis_primary_may_read(link->redis);) {
        int64_t got = primary_link_read(link, bytes, sizeof(bytes));
        if (got < 0) {
            return false;
        }
        if (got > 0 && !redis_primary_receive(link->redis, span_of(bytes, (size_t)got))) {
            redis_fail(link);
            return false;
        }
        read += (size_t)got;
    }
    return true;
}

/* Reports the link as up once it streams commands. A full sync has already done that. */
static void redis_note_stage(struct primary_link *link) {
    struct replica *replica = link->replica;
    if (!redis_primary_is_in_stream(link->redis)) {
        return;
    }
    following_step_succeeded(&link->step);
    if (replica->state == REPLICA_SYNCING) {
        replica_mark_connected(replica, link->replicator->now_ms);
    }
}

void replica_redis_step(struct primary_link *link) {
    bool has_more = false;
    if (!redis_receive_some(link)) {
        return;
    }
    if (!redis_primary_step(link->redis, &has_more)) {
        redis_fail(link);
        return;
    }
    if (is_outdated(link)) {
        return;
    }
    redis_note_stage(link);
    redis_primary_fill(link->redis, &link->stream.out);
    if (!primary_link_write(link)) {
        return;
    }
    bool may_read = redis_primary_may_read(link->redis);
    following_step_heard(&link->step, link->replica->figures.heard_ms, may_read,
                         link->replicator->now_ms);
    primary_link_listen(link, may_read);
    if (has_more || (link->stream.is_readable && may_read)) {
        loop_wake(link->replicator->loop);
    }
}

void replica_redis_begin(struct primary_link *link) {
    link->is_of_redis = false;
    log_notice("The primary is a Redis-protocol server (Redis or Valkey)");
    if (redis_primary_begin(link->redis)) {
        client_begin(link);
        link->stage = LINK_REDIS;
        replica_redis_step(link);
    }
}
