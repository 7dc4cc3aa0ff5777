#include "node/cluster/link_trials.h"

#include "base/io/clock.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/member/safety/weakness.h"
#include "node/cluster/cluster.h"
#include "node/cluster/cluster_links.h"
#include "node/config/parts.h"
#include "node/dial/node_greeting.h"

#include <stdio.h>

/* Lets a change that is made on all nodes together reach the peer. */
#define SETTLE_MS 500
#define TIMEOUT_MS 5000
#define RETRY_MS 10000
/* Finds changes that no peer announces. */
#define REPEAT_MS ((int64_t)3600 * 1000)
#define REJECTIONS_TO_WARN 2
/* After a restart, relays can reach a node before its link has been dialed again. */
#define UNLINKED_MS 3000
#define TITLE "New connections between nodes fail"

/* A private copy, because the cluster thread must not wait for the replica's mutex. */
struct credentials {
    struct replica_identity identity;
    struct cluster_links_settings bus; /* only the TLS flags and extra_ms */
    bool can_hide_failure;
    bool is_confined; /* to its own host, for lack of a cluster-secret */
    uint64_t digest;  /* of the secrets, or of the login that replaces them */
};

enum stage { STAGE_BUS, STAGE_REPLICATION };
enum outcome { OUTCOME_PENDING, OUTCOME_ACCEPTED, OUTCOME_REJECTED, OUTCOME_UNKNOWN };

struct link_trials {
    struct cluster_seat *seat;
    _Atomic(struct credentials *) pending; /* from link_trials_configure(), or NULL */
    struct credentials credentials;
    uint64_t tls_version;
    struct list peers;
    int64_t next_ms;
    bool has_unlinked_partner; /* for UNLINKED_MS or longer */
    int64_t all_linked_ms;     /* when it last had none */
    size_t rejecting;          /* peers with a warning, as of the last selection */

    struct trial_peer *peer; /* of the running trial, or NULL */
    struct map_facts facts;  /* of that peer */
    enum stage stage;
    uint16_t port;
    int64_t deadline_ms;
    struct stream stream;
    struct node_dial dial;
    struct node_greeting greeting;
};

/* ---- credentials ---- */

static void credentials_clear(struct credentials *credentials) {
    memory_free(credentials->identity.user);
    memory_free(credentials->identity.password);
    memory_free(credentials->identity.source_address);
    memory_free(credentials->identity.cluster_secret);
}

/* Replaces the credentials that the cluster thread has not taken yet. */
static void set_pending(struct link_trials *trials, struct credentials *fresh) {
    struct credentials *unused = atomic_exchange(&trials->pending, fresh);
    if (unused != NULL) {
        credentials_clear(unused);
        memory_free(unused);
    }
}

/* Returns a digest of the settings with which nodes authenticate to each other. */
static uint64_t login_digest(const struct options *options, const struct users *users) {
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "%s\n%s\n", options->cluster.secret, options->cluster.alternate_secret);
    if (options->cluster.secret[0] == '\0') {
        const struct user *user = users_find(users, span_of_string(options->server.masteruser));
        buffer_format(&text, "%s\n%s\n", options->server.masteruser, options->server.masterauth);
        user_describe(user != NULL ? user : users->default_user, &text);
    }
    const uint64_t digest = profile_digest_of(buffer_span(&text));
    buffer_free(&text);
    return digest;
}

void link_trials_configure(struct link_trials *trials) {
    const struct server *server = trials->seat->server;
    ASSERT(node_is_stopped(&server->node));
    const struct options *options = server->options;
    const struct users *users = &node_state(&server->node)->users;
    const bool has_tls = tls_options_are_on(&options->tls);
    const bool needs_login = options->server.masterauth[0] != '\0' ||
                             !users->default_user->has_no_password ||
                             !users->default_user->is_enabled;
    struct credentials *fresh = memory_alloc(sizeof(*fresh));
    *fresh = (struct credentials){
        .identity = {.user = memory_copy_string(options->server.masteruser),
                     .password = memory_copy_string(options->server.masterauth),
                     .source_address = memory_copy_string(options->server.bind_source_addr),
                     .cluster_secret = memory_copy_string(options->cluster.secret),
                     .has_tls = has_tls,
                     .wants_tls = options->tls.replication},
        .bus = {.wants_tls = options->tls.cluster,
                .has_tls_port = options->tls.port != 0,
                .extra_ms = member_timing_of((uint64_t)options->cluster.node_timeout_ms).extra_ms},
        .can_hide_failure = has_tls || (options->cluster.secret[0] == '\0' && needs_login),
        .is_confined =
            options->cluster.secret[0] == '\0' && !options->cluster.allow_unauthenticated_nodes,
        .digest = login_digest(options, users),
    };
    set_pending(trials, fresh);
}

/* Adopts the current credentials. Returns whether they differ from those of the last call. */
static bool refresh_credentials(struct link_trials *trials) {
    const uint64_t version = tls_version(trials->seat->server->node.tls, clock_wall_ms());
    bool has_changed = version != trials->tls_version;
    trials->tls_version = version;
    struct credentials *fresh = atomic_exchange(&trials->pending, NULL);
    if (fresh != NULL) {
        has_changed |= fresh->digest != trials->credentials.digest ||
                       fresh->is_confined != trials->credentials.is_confined ||
                       fresh->identity.has_tls != trials->credentials.identity.has_tls;
        credentials_clear(&trials->credentials);
        trials->credentials = *fresh;
        memory_free(fresh);
    }
    return has_changed;
}

/* ---- one trial ---- */

/* Makes the peer's next trial due after this delay at the latest. */
static void schedule(const struct link_trials *trials, struct trial_peer *peer, int64_t delay_ms) {
    const int64_t due_ms = trials->seat->now_ms + delay_ms;
    peer->due_ms = due_ms < peer->due_ms ? due_ms : peer->due_ms;
}

/* Records why the current stage was rejected. */
static enum outcome reject(struct link_trials *trials, struct span reason) {
    trials->peer->is_unreachable = false;
    snprintf(trials->peer->reason, sizeof(trials->peer->reason), "%s to %s:%u (%.*s)",
             trials->stage == STAGE_BUS ? "the cluster bus link" : "a replication link",
             map_facts_host(&trials->facts), trials->port, (int)reason.length, reason.bytes);
    /* The peer's text must not end a line of INFO, or a health warning. */
    for (char *at = trials->peer->reason; (at = strpbrk(at, "\r\n|")) != NULL;) {
        *at = ' ';
    }
    return OUTCOME_REJECTED;
}

/* Classifies a failure to connect. It counts as a rejection only between partners, because no
 * other warning covers their connection. */
static enum outcome take_unreachable(struct link_trials *trials, const char *failure) {
    if (!trials->peer->is_partner) {
        return OUTCOME_UNKNOWN;
    }
    reject(trials, span_of_string(failure));
    trials->peer->is_unreachable = true;
    return OUTCOME_REJECTED;
}

/* Starts to connect, with the transport that the real link would use. */
static enum outcome begin_stage(struct link_trials *trials, enum stage stage) {
    const struct credentials *own = &trials->credentials;
    const struct map_facts *facts = &trials->facts;
    struct node_dial_plan plan = {.host = map_facts_host(facts),
                                  .peer = trials->peer->id,
                                  .timeout_ms = TIMEOUT_MS + (int64_t)own->bus.extra_ms};
    if (stage == STAGE_BUS) {
        plan.uses_tls = cluster_links_dials_by_tls(&own->bus, facts->tls_port == 0);
        plan.port = facts->bus_port;
    } else {
        plan.uses_tls = node_dial_uses_tls(
            &own->identity, own->identity.wants_tls,
            (struct node_dial_ports){.plain = facts->port, .tls = facts->tls_port});
        plan.port = plan.uses_tls ? facts->tls_port : facts->port;
    }
    node_dial_hang_up(&trials->dial);
    trials->stage = stage;
    trials->port = plan.port != 0 ? plan.port : facts->tls_port;
    trials->deadline_ms = trials->seat->now_ms + plan.timeout_ms;
    if (stage == STAGE_BUS ? !own->identity.has_tls : !trials->peer->is_in_shard) {
        return OUTCOME_ACCEPTED;
    }
    if (plan.port == 0) {
        return reject(trials, span_of_string("the peer accepts only TLS"));
    }
    const char *failure = node_dial_begin(&trials->dial, &plan);
    return failure == NULL ? OUTCOME_PENDING : take_unreachable(trials, failure);
}

/* Queues the first request. The bus gets no proof, which would make the peer replace its link. */
static void greet(struct link_trials *trials) {
    if (trials->stage == STAGE_BUS) {
        struct bus_link_plan plan = {.is_connector = true, .self = trials->peer->self};
        random_seed_bytes(plan.nonce, sizeof(plan.nonce));
        bus_link_free(bus_link_new(&plan, &trials->stream.out));
    } else {
        node_greeting_begin(&trials->greeting, &trials->dial, (const char *[]){"REPLCONF", NULL});
    }
}

/* Takes a reply at the client port. Errors such as LOADING say nothing about credentials. */
static enum outcome take_reply(struct link_trials *trials, struct span bytes) {
    const enum node_greeting_status status = node_greeting_take(&trials->greeting, bytes);
    const struct span text = trials->greeting.text;
    if (status == NODE_GREETING_GOES_ON || status == NODE_GREETING_DONE) {
        return status == NODE_GREETING_DONE ? OUTCOME_ACCEPTED : OUTCOME_PENDING;
    }
    const bool is_rejected =
        status == NODE_GREETING_DENIED ||
        (status == NODE_GREETING_REFUSED &&
         (span_starts_with(text, span_of_string("ERR AUTH")) ||
          span_starts_with(text, span_of_string("ERR this node has no cluster-secret"))));
    return is_rejected ? reject(trials, text) : OUTCOME_UNKNOWN;
}

/* Classifies a connection that ended before the peer's answer. */
static enum outcome take_close(struct link_trials *trials) {
    const char *failure = tls_transport_failure(&trials->stream.transport);
    if (failure == NULL && trials->stage == STAGE_BUS && !trials->dial.uses_tls) {
        failure = "the peer closed the plaintext connection, possibly because of tls-cluster";
    }
    return failure == NULL ? OUTCOME_UNKNOWN : reject(trials, span_of_string(failure));
}

/* Sends and receives as much of the current stage as the socket allows. */
static enum outcome continue_stage(struct link_trials *trials) {
    struct stream *stream = &trials->stream;
    if (trials->seat->now_ms >= trials->deadline_ms) {
        return stream_is_open(stream) ? OUTCOME_UNKNOWN : take_unreachable(trials, "timed out");
    }
    if (!stream_is_open(stream)) {
        const char *failure = node_dial_poll(&trials->dial);
        if (!stream_is_open(stream)) {
            return failure == NULL ? OUTCOME_PENDING : take_unreachable(trials, failure);
        }
        if (trials->credentials.is_confined && !network_peer_is_local(stream->transport.fd)) {
            return reject(trials, span_of_string("no cluster-secret is set"));
        }
        greet(trials);
    }
    enum outcome outcome = OUTCOME_PENDING;
    if (stream->is_readable) {
        char input[LINK_TRIALS_REASON_BYTES];
        const struct network_result result = stream_read(stream, input, sizeof(input));
        if (result.status == NETWORK_MOVED) {
            outcome = trials->stage == STAGE_BUS ? OUTCOME_ACCEPTED
                                                 : take_reply(trials, span_of(input, result.bytes));
        } else if (result.status != NETWORK_WOULD_BLOCK) {
            outcome = take_close(trials);
        }
    }
    /* After a failed write, the next read finds the reason, which may be a TLS alert. */
    (void)stream_flush(stream);
    return outcome;
}

/* Ends the running trial, logs a change of the warning, and schedules the peer's next trial. */
static void finish(struct link_trials *trials, enum outcome outcome) {
    struct trial_peer *peer = trials->peer;
    trials->peer = NULL;
    node_dial_hang_up(&trials->dial);
    node_greeting_free(&trials->greeting);
    schedule(trials, peer, outcome == OUTCOME_ACCEPTED ? REPEAT_MS : RETRY_MS);
    if (outcome == OUTCOME_ACCEPTED) {
        if (peer->rejections >= REJECTIONS_TO_WARN) {
            log_notice("Resolved: the failure to open %s.", peer->reason);
        }
        peer->rejections = 0;
    } else if (outcome == OUTCOME_REJECTED && ++peer->rejections < REJECTIONS_TO_WARN) {
        schedule(trials, peer, SETTLE_MS);
    } else if (outcome == OUTCOME_REJECTED && peer->rejections == REJECTIONS_TO_WARN) {
        log_warning(TITLE
                    ": after a restart or failover, this node would fail to open %s. Check the "
                    "certificates, TLS options, cluster-secret and masterauth of both nodes, "
                    "and the network between them.",
                    peer->reason);
    }
}

/* ---- scheduling ---- */

bool link_trials_are_partners(const struct map *map, uint16_t node, uint16_t other) {
    return node != other && map->nodes[node].shard == map->nodes[other].shard &&
           !map_is_primary(map, node) && !map_is_primary(map, other) &&
           map->nodes[node].is_in_sync && map->nodes[other].is_in_sync;
}

/* Schedules the trials that changes require, and selects a due peer, if there is one. A rejection
 * is confirmed first, so that the warning does not wait for all peers of a large cluster. */
static void select_peer(struct link_trials *trials) {
    const bool has_changed = refresh_credentials(trials);
    int64_t first_ms = INT64_MAX;
    trials->rejecting = trials->has_unlinked_partner;
    mutex_lock(&trials->seat->mutex);
    const struct map *map = trials->seat->peers_map;
    LIST_FOR_EACH(at, &trials->peers) {
        struct trial_peer *peer = LIST_ENTRY(at, struct trial_peer, list);
        const uint16_t self = map_find(map, peer->self.bytes);
        const uint16_t node = map_find(map, peer->id.bytes);
        const bool is_member = self != MAP_NOBODY && node != MAP_NOBODY;
        const bool is_in_shard = is_member && map->nodes[node].shard == map->nodes[self].shard;
        if (has_changed ||
            (is_in_shard != peer->is_in_shard && trials->credentials.can_hide_failure)) {
            schedule(trials, peer, SETTLE_MS);
        }
        peer->is_partner = is_member && link_trials_are_partners(map, self, node);
        if (peer->is_partner) {
            schedule(trials, peer, RETRY_MS);
        } else if (peer->is_unreachable) {
            peer->rejections = 0;
        }
        peer->owes_request |= has_changed;
        peer->is_in_shard = is_in_shard;
        const int64_t rank_ms = peer->rejections == 1 ? 0 : peer->due_ms;
        if (!is_member || map_facts_host(&map->nodes[node].facts)[0] == '\0') {
            peer->rejections = 0;
        } else if (peer->due_ms <= trials->seat->now_ms && rank_ms < first_ms) {
            first_ms = rank_ms;
            trials->peer = peer;
            trials->facts = map->nodes[node].facts;
        }
        peer->is_rejecting = peer->rejections >= REJECTIONS_TO_WARN;
        trials->rejecting += peer->is_rejecting;
    }
    mutex_unlock(&trials->seat->mutex);
}

void link_trials_step(struct link_trials *trials) {
    enum outcome outcome = OUTCOME_PENDING;
    if (trials->peer != NULL) {
        outcome = continue_stage(trials);
    } else if (trials->seat->now_ms >= trials->next_ms) {
        trials->next_ms = trials->seat->now_ms + LINK_TRIALS_PERIOD_MS;
        select_peer(trials);
        if (trials->peer != NULL) {
            trials->peer->due_ms = INT64_MAX;
            outcome = begin_stage(trials, STAGE_BUS);
        }
    }
    if (outcome == OUTCOME_ACCEPTED && trials->stage == STAGE_BUS) {
        outcome = begin_stage(trials, STAGE_REPLICATION);
    }
    if (outcome != OUTCOME_PENDING) {
        finish(trials, outcome);
    }
}

const char *link_trials_take_ping(const struct link_trials *trials, struct trial_peer *peer) {
    if (peer->owes_request) {
        peer->owes_request = false;
        return BUS_PING_TRIAL;
    }
    /* A rejection by the peer itself is left out, because its restart may be the fix. */
    const bool is_rejected = trials->rejecting > (size_t)peer->is_rejecting;
    if (is_rejected == peer->knows_of_rejection) {
        return NULL;
    }
    peer->knows_of_rejection = is_rejected;
    return is_rejected ? BUS_PING_REJECTED : BUS_PING_ACCEPTED;
}

void link_trials_receive_ping(const struct link_trials *trials, struct trial_peer *peer,
                              struct span body) {
    if (span_is(body, BUS_PING_TRIAL)) {
        schedule(trials, peer, SETTLE_MS);
    } else if (span_is(body, BUS_PING_REJECTED) || span_is(body, BUS_PING_ACCEPTED)) {
        peer->is_rejected = span_is(body, BUS_PING_REJECTED);
    }
}

void link_trials_add(struct link_trials *trials, struct trial_peer *peer) {
    list_push_back(&trials->peers, &peer->list);
    peer->due_ms = INT64_MAX;
    if (trials->credentials.can_hide_failure) {
        schedule(trials, peer, SETTLE_MS);
        peer->owes_request = true; /* The peer's own settings may give it no reason for a trial. */
    }
}

void link_trials_remove(struct link_trials *trials, struct trial_peer *peer) {
    if (trials->peer == peer) {
        finish(trials, OUTCOME_UNKNOWN);
    }
    list_remove(&peer->list);
}

void link_trials_report(struct link_trials *trials, struct cluster_figures *figures) {
    if (!figures->has_unlinked_partner) {
        trials->all_linked_ms = trials->seat->now_ms;
    }
    trials->has_unlinked_partner = trials->seat->now_ms - trials->all_linked_ms >= UNLINKED_MS;
    size_t count = trials->has_unlinked_partner;
    const char *reason = "a link to another replica of its shard (only relays reach that node)";
    LIST_FOR_EACH(at, &trials->peers) {
        const struct trial_peer *peer = LIST_ENTRY(at, struct trial_peer, list);
        figures->cannot_reconnect |= peer->is_in_shard && peer->is_rejected;
        if (peer->rejections >= REJECTIONS_TO_WARN) {
            figures->cannot_reconnect |= !peer->is_unreachable;
            count++;
            reason = peer->reason;
        }
    }
    if (count > 0) {
        const size_t used = strlen(figures->weakness);
        snprintf(figures->weakness + used, sizeof(figures->weakness) - used,
                 "%s" TITLE ": after a restart or failover, this node would fail to open %s.",
                 used == 0 ? "" : WEAKNESS_SEPARATOR, reason);
        figures->has_weakness = true;
    }
    const size_t used = strlen(figures->weaknesses);
    snprintf(figures->weaknesses + used, sizeof(figures->weaknesses) - used,
             "%scannot_reconnect=%zu", used == 0 ? "" : ",", count);
}

/* ---- lifecycle ---- */

struct link_trials *link_trials_new(struct cluster_seat *seat) {
    struct link_trials *trials = memory_alloc_zeroed(sizeof(*trials));
    trials->seat = seat;
    list_init(&trials->peers);
    node_dial_init(&trials->dial,
                   &(struct node_dial_owner){.loop = seat->loop,
                                             .tls = &seat->server->node.tls,
                                             .identity = &trials->credentials.identity,
                                             .stream = &trials->stream});
    link_trials_configure(trials);
    refresh_credentials(trials);
    return trials;
}

void link_trials_free(struct link_trials *trials) {
    ASSERT(list_is_empty(&trials->peers));
    node_dial_destroy(&trials->dial);
    set_pending(trials, NULL);
    credentials_clear(&trials->credentials);
    memory_free(trials);
}
