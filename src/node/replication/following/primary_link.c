#include "node/replication/following/primary_link_engine.h"

#include "base/io/network.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/replication/feeding/anti_entropy.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/redis_primary.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/read_leases.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static void drop(struct primary_link *link) {
    node_dial_hang_up(&link->dial);
    if (link->follower != NULL) {
        read_leases_drop(&link->replicator->server->node);
    }
    follower_free(link->follower);
    link->follower = NULL;
    replica_heal_end(link->replica);
    redis_primary_end(link->redis);
    link->is_of_redis = false;
    link->replica->client.id = 0;
    buffer_free(&link->input);
    link->stage = LINK_WAITING;
}

/* Whether the node that this one follows is in the other site. */
static bool crosses_sites(const struct primary_link *link) {
    const struct replica *replica = link->replica;
    return replication_link_to(replica->server->replication, replica->primary.bytes).crosses_sites;
}

void primary_link_fail(struct primary_link *link, const char *format, ...) {
    struct replica *replica = link->replica;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(replica->reason, sizeof(replica->reason), format, arguments);
    va_end(arguments);
    log_warning("%s MASTER %s:%u: %s",
                link->stage >= LINK_STREAM ? "Connection lost with" : "Cannot sync with",
                replica->host, replica->port, replica->reason);
    if (replica->state == REPLICA_CONNECTED) {
        replica->down_since_ms = link->replicator->now_ms;
        replica->attempts.current = 0;
    }
    replica->state = REPLICA_WAITING;
    node_set_flag(&link->replicator->server->node, NODE_IS_CUT_OFF, true);
    drop(link);
    /* A head serves its replicas only while it has its own link, which may be briefly. */
    if (crosses_sites(link) || atomic_load(&replica->is_remote)) {
        following_step_hurry(&link->step);
    }
    following_step_failed(&link->step, link->replicator->now_ms);
}

/* ---- the socket ---- */

void primary_link_listen(struct primary_link *link, bool wants_to_read) {
    stream_listen(&link->stream, wants_to_read && !link->stream.is_readable);
}

bool primary_link_write(struct primary_link *link) {
    if (!stream_flush(&link->stream)) {
        primary_link_fail(link, "%s",
                          tls_transport_explain(&link->stream.transport, link->stream.error));
        return false;
    }
    return true;
}

int64_t primary_link_read(struct primary_link *link, char *bytes, size_t length) {
    struct network_result result = stream_read(&link->stream, bytes, length);
    switch (result.status) {
    case NETWORK_MOVED:
        atomic_fetch_add_explicit(&link->replicator->server->node.counters.link_read_bytes,
                                  result.bytes, memory_order_relaxed);
        return (int64_t)result.bytes;
    case NETWORK_WOULD_BLOCK:
        return 0;
    case NETWORK_CLOSED:
        primary_link_fail(link, "the primary closed the connection");
        return -1;
    case NETWORK_ERROR:
        primary_link_fail(link, "%s", tls_transport_explain(&link->stream.transport, result.error));
        return -1;
    }
    return -1;
}

/* ---- from one link to the next ---- */

/* Acts on a step of the dial: fails the link, or leaves RESOLVING if the stream is open. */
static void follow_dial(struct primary_link *link, const char *failure) {
    if (failure != NULL) {
        primary_link_fail(link, "%s", failure);
    } else if (stream_is_open(&link->stream)) {
        link->stage = LINK_CONNECTING;
        following_step_linked(&link->step, link->replicator->now_ms);
        log_notice("MASTER <-> REPLICA sync started");
    }
}

/* The name of a cluster's node may get another address at any time. It is looked up again if the
 * address has not answered for so long. */
#define NODE_CONNECT_MS 3000

/* Begins to connect to the primary, at its port with or without TLS. */
static void connect_now(struct primary_link *link) {
    struct replica *replica = link->replica;
    const bool uses_tls = replica_uses_tls(replica);
    replica->port = uses_tls ? replica->ports.tls : replica->ports.plain;
    if (replica->identity.wants_tls && !uses_tls) {
        log_warning("The primary has no TLS port, so replication is not encrypted even though "
                    "tls-replication is enabled.");
    }
    replica->attempts.total++;
    replica->attempts.current++;
    log_notice("Connecting to MASTER %s:%u", replica->host, replica->port);
    struct node_dial_plan plan = {
        .host = replica->host,
        .port = replica->port,
        .uses_tls = uses_tls,
        .peer = replica->primary,
        .timeout_ms = link->replicator->settings.timeout_ms,
        .may_open_early = true,
    };
    const int64_t connect_ms = NODE_CONNECT_MS + link->replicator->settings.dial_extra_ms;
    if (!raft_id_is_none(&replica->primary) && plan.timeout_ms > connect_ms) {
        plan.timeout_ms = connect_ms;
    }
    link->stage = LINK_RESOLVING;
    replica->state = REPLICA_CONNECTING;
    follow_dial(link, node_dial_begin(&link->dial, &plan));
}

static void connect_step(struct primary_link *link) {
    if (link->stream.is_full) {
        return;
    }
    int error = network_connect_result(link->stream.transport.fd);
    if (error == EINPROGRESS) {
        return;
    }
    if (error != 0) {
        primary_link_fail(link, "%s", strerror(error));
    } else {
        log_notice("Non blocking connect for SYNC fired the event.");
        replica_handshake_begin(link);
        replica_handshake_step(link);
    }
}

/* A node of a cluster is heard several times a second. If one with a name is silent for so long,
 * the name is looked up again: its address may have changed while the node ran. */
#define NAMED_SILENCE_MS 10000

/* The kernel repeats a lost SYN at doubling intervals, so it would notice a mended network late. A
 * node of a cluster dials anew instead, because its shard may take no writes without this link. */
#define NODE_DIAL_MS 1500

/* Retransmissions back off in the same way, so a silent link to the other site is replaced. */
#define SITE_SILENCE_MS 5000

/* Returns whether a link to a node of the cluster has been silent for this long. A high
 * cluster-node-timeout adds time until the sync has ended, because it needs round trips. */
static bool is_node_silent(const struct primary_link *link, int64_t limit_ms) {
    const struct replicator *replicator = link->replicator;
    if (link->stage == LINK_CONNECTING) {
        limit_ms += replicator->settings.dial_extra_ms;
    } else if (link->replica->state != REPLICA_CONNECTED) {
        limit_ms += replicator->settings.extra_ms;
    }
    return !raft_id_is_none(&link->replica->primary) &&
           following_step_is_silent(&link->step, limit_ms, replicator->now_ms);
}

/* Ends a link that brings nothing any more, or that does not come about. */
static void check_silence(struct primary_link *link) {
    int64_t timeout_ms = link->replicator->settings.timeout_ms;
    if (link->stage > LINK_RESOLVING &&
        following_step_is_silent(&link->step, timeout_ms, link->replicator->now_ms)) {
        primary_link_fail(link, "the primary did not respond within repl-timeout");
    } else if (link->stage == LINK_CONNECTING && is_node_silent(link, NODE_DIAL_MS)) {
        primary_link_fail(link,
                          "the primary is not responding. Check that its client port is reachable");
    } else if (link->stage > LINK_RESOLVING && is_node_silent(link, NAMED_SILENCE_MS) &&
               !network_is_address(link->replica->host)) {
        primary_link_fail(link, "the primary is not responding, and its host name may now resolve "
                                "to a different address");
    } else if (link->stage > LINK_RESOLVING && is_node_silent(link, SITE_SILENCE_MS) &&
               crosses_sites(link)) {
        primary_link_fail(link, "the primary in the other site is unreachable, or has not chosen "
                                "this node to receive its WAL");
    }
}

/* A node of a cluster knows both ports of its primary, so tls-replication counts at once. */
static void check_transport(struct primary_link *link) {
    const struct replica *replica = link->replica;
    if (link->stage != LINK_WAITING && replica->ports.plain != replica->ports.tls &&
        link->dial.uses_tls != replica_uses_tls(replica)) {
        primary_link_fail(link, "tls-replication has changed");
    }
}

/* Ends the link if another primary is to be followed, or none. An import does not change the
 * log's history, so the node's own replicas keep their links. */
static void check_generation(struct primary_link *link) {
    const struct replica *replica = link->replica;
    struct replica_links *links = link->replicator->replica_links;
    enum following_turn turn = following_step_turn(
        &link->step, replica->generation, replica->state == REPLICA_OFF, link->replicator->now_ms);
    if (turn != FOLLOWING_GOES_ON) {
        drop(link);
    }
    if (replica->is_import) {
        return;
    }
    if (turn == FOLLOWING_LEADS) {
        replica_links_expect(links);
    } else if (turn == FOLLOWING_TURNS) {
        replica_links_close_all(links, "this node has switched to a different primary");
    }
}

/* Begins the next link once the pause has ended and the node is ready. A change of
 * import-skip-unsupported ends the pause, which is long after the node has refused data. */
static void connect_if_ready(struct primary_link *link) {
    struct replica *replica = link->replica;
    struct applying *applying = node_state(&link->replicator->server->node)->applying;
    const struct following_wait wait = {
        .has_primary = replica->host[0] != '\0',
        .has_applied = applying_is_idle(applying),
        .is_changing = replica->copy.is_changing,
        .is_ending = atomic_load(&link->replicator->server->saving) == NULL,
        .now_ms = link->replicator->now_ms,
    };
    if (link->skips_unsupported != replica->skips_unsupported) {
        following_step_end_pause(&link->step, wait.now_ms);
    }
    if (following_step_connects(&link->step, &wait)) {
        link->skips_unsupported = replica->skips_unsupported;
        applying_take_failure(applying, &replica->slots->missing, &link->input);
        buffer_free(&link->input);
        connect_now(link);
    }
}

/* Advances the link to the primary, and ends it if it has become unusable. With the mutex. */
static void step(struct primary_link *link) {
    ASSERT_HELD(&link->replica->mutex);
    struct replica *replica = link->replica;
    struct applying *applying = node_state(&link->replicator->server->node)->applying;
    check_generation(link);
    replica->link_generation = link->step.generation;
    link->wants_time = replica->state != REPLICA_OFF || replica->copy.needs_base;
    if (replica->state == REPLICA_OFF) {
        /* What was copied has a base to come, whatever the node is now. */
        replica_settle(replica, 0, link->replicator->now_ms);
        return;
    }
    atomic_store(&link->replicator->has_replicated, true);
    /* What a link that broke had brought counts, too. */
    applying_flush(applying);
    uint64_t applied = applying_reap(applying);
    switch (link->stage) {
    case LINK_WAITING:
        connect_if_ready(link);
        break;
    case LINK_RESOLVING:
        follow_dial(link, node_dial_poll(&link->dial));
        break;
    case LINK_CONNECTING:
        connect_step(link);
        break;
    case LINK_SHAKING:
        replica_handshake_step(link);
        if (link->stage == LINK_SHAKING && link->is_of_redis) {
            replica_redis_begin(link);
        }
        break;
    case LINK_REDIS:
        replica_redis_step(link);
        break;
    case LINK_STREAM:
        replica_stream_step(link, applied);
        break;
    }
    /* The step may have released the mutex. Failing an outdated link would undo a promotion. */
    if (replica->generation == replica->link_generation) {
        check_silence(link);
        check_transport(link);
    }
    replica_settle(replica, applying_reap(applying), link->replicator->now_ms);
}

bool primary_link_is_on(const struct primary_link *link) {
    return link->stage != LINK_WAITING;
}

bool primary_link_has_left(const struct primary_link *link) {
    return stream_is_open(&link->stream) && transport_peer_has_left(&link->stream.transport);
}

bool primary_link_wants_time(const struct primary_link *link) {
    return link->wants_time;
}

void primary_link_step(struct primary_link *link) {
    struct replica *replica = link->replica;
    mutex_lock(&replica->mutex);
    step(link);
    replica_give_signs(replica);
    bool is_in_stream = link->stage == LINK_STREAM;
    mutex_unlock(&replica->mutex);
    if (is_in_stream) {
        /* Before anything of the stream is read; whoever holds the workers still for it may want
         * the mutex. */
        anti_entropy_attach(link->replicator->anti_entropy);
    }
}

void primary_link_digest(struct primary_link *link, const struct message_digest *digest) {
    struct replica *replica = link->replica;
    mutex_lock(&replica->mutex);
    if (link->stage == LINK_STREAM && following_step_counts(&link->step, replica->generation)) {
        follower_digest(link->follower, digest);
    }
    mutex_unlock(&replica->mutex);
}

void primary_link_value(struct primary_link *link, const struct message_value *value) {
    struct replica *replica = link->replica;
    mutex_lock(&replica->mutex);
    if (link->stage == LINK_STREAM && following_step_counts(&link->step, replica->generation)) {
        follower_value(link->follower, value);
    }
    mutex_unlock(&replica->mutex);
}

void primary_link_kill(struct primary_link *link, uint64_t client_id) {
    struct replica *replica = link->replica;
    mutex_lock(&replica->mutex);
    if (replica->client.id == client_id &&
        following_step_counts(&link->step, replica->generation)) {
        primary_link_fail(link, "%s", "closed by CLIENT KILL");
    }
    mutex_unlock(&replica->mutex);
}

/* ---- lifecycle ---- */

struct primary_link *primary_link_new(struct replicator *replicator) {
    struct primary_link *link = memory_alloc_zeroed(sizeof(*link));
    link->replicator = replicator;
    link->replica = replicator->server->replica;
    replicator_init_dial(replicator, &link->dial, &link->stream);
    link->redis = redis_primary_new(replicator);
    following_step_init(&link->step);
    return link;
}

void primary_link_free(struct primary_link *link) {
    if (link != NULL) {
        drop(link);
        node_dial_destroy(&link->dial);
        redis_primary_free(link->redis);
        memory_free(link);
    }
}
