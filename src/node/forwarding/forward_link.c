#include "node/forwarding/forward_link.h"

#include "base/io/clock.h"
#include "base/io/socket_queue.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/link_vacancy.h"
#include "node/forwarding/link_watch.h"
#include "node/forwarding/outlet.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/request/session.h"

#include <inttypes.h>
#include <stdio.h>

#define DAMAGED_FRAME "the node sent a corrupt message"
#define OUTDATED_NODE                                                                              \
    "the node runs an earlier version of Tarn that is too old for this cluster. Upgrade it"
/* Reads of one link in one tick. A tick takes more from a link than it passes on to clients, so
 * large values wait in the queues of their own clients, and not in the socket that all share. */
#define READS_MAX 4

/* ---- lifecycle ---- */

/* Adds a link that is down. */
static struct forward_link *link_new(struct forwarding *forwarding, bool is_dialled) {
    struct forward_link *link = memory_alloc_zeroed(sizeof(*link));
    link->forwarding = forwarding;
    link->is_dialled = is_dialled;
    link->heard_ms = forwarding->worker->steady_ms;
    link->spoke_ms = link->heard_ms;
    mux_init(&link->mux, is_dialled ? &inlet_functions : &outlet_functions, &link->unsent);
    if (is_dialled) {
        struct worker *worker = forwarding->worker;
        node_dial_init(&link->dial, &(struct node_dial_owner){.loop = worker->loop,
                                                              .tls = &worker->node->tls,
                                                              .identity = &link->identity,
                                                              .stream = &link->stream});
    }
    list_push_back(&forwarding->links, &link->link);
    return link;
}

/* Ends the link's tunnels, and closes its socket. */
static void shut(struct forward_link *link) {
    link->state = LINK_DOWN;
    mux_free(&link->mux);
    link_vacancy_step(link);
    link->mux.out = &link->unsent;
    buffer_free(&link->unsent);
    node_greeting_free(&link->greeting);
    if (link->is_dialled) {
        node_dial_hang_up(&link->dial);
    } else {
        stream_end(&link->stream);
    }
}

/* Shuts the link, and forgets it. */
static void link_free(struct forward_link *link) {
    shut(link);
    if (link->is_dialled) {
        node_dial_destroy(&link->dial);
    }
    list_remove(&link->link);
    memory_free(link->user);
    memory_free(link);
}

void forward_link_name(const struct forward_link *link, struct buffer *text) {
    const struct map *map = link->forwarding->map;
    const uint16_t node = map_find(map, link->node);
    char id[MAP_ID_TEXT_BYTES];
    if (node == MAP_NOBODY) {
        buffer_append_string(text, map_id_format(id, link->node));
    } else {
        const struct map_facts *facts = &map->nodes[node].facts;
        buffer_format(text, "%s:%u", map_facts_host(facts), map_facts_port(facts, false));
    }
}

/* Ends a link for a reason. An accepted link is freed. A dialled one rests before its next dial,
 * and the log gets each new reason. */
static void fail(struct forward_link *link, const char *reason, struct span detail) {
    if (!link->is_dialled) {
        log_verbose("Closing a request forwarding connection: %s", reason);
        link_free(link);
        return;
    }
    char trouble[FORWARD_LINK_TROUBLE_BYTES];
    snprintf(trouble, sizeof(trouble), "%s%.*s", reason, (int)detail.length,
             detail.length == 0 ? "" : detail.bytes);
    if (link->forwarding->worker->index == 0 && strcmp(trouble, link->trouble) != 0) {
        struct buffer name = BUFFER_EMPTY;
        forward_link_name(link, &name);
        log_notice("Cannot forward requests to %.*s: %s", (int)name.length, name.bytes, trouble);
        buffer_free(&name);
    }
    memcpy(link->trouble, trouble, sizeof(trouble));
    link->figures.failures++;
    link->rests_until_ms = clock_monotonic_us() / US_PER_MS +
                           (link->is_denied ? FORWARD_LINK_DENIED_MS : FORWARD_LINK_REST_MS);
    shut(link);
}

/* As fail(), without a detail. */
static void end(struct forward_link *link, const char *reason) {
    fail(link, reason, span_of("", 0));
}

void forward_link_end(struct forward_link *link, const char *reason) {
    ASSERT(link->is_dialled);
    end(link, reason);
}

void forward_links_free(struct forwarding *forwarding) {
    while (!list_is_empty(&forwarding->links)) {
        link_free(LIST_ENTRY(forwarding->links.next, struct forward_link, link));
    }
    memory_free(forwarding->by_node);
    forwarding->by_node = NULL;
    map_return(forwarding->map);
    forwarding->map = NULL;
}

/* ---- origins ---- */

const char *forward_link_origin(const struct node *node, char word[FORWARD_LINK_ORIGIN_BYTES]) {
    const struct map *map = node->cluster->map;
    char id[MAP_ID_TEXT_BYTES];
    char group[MAP_ID_TEXT_BYTES];
    snprintf(word, FORWARD_LINK_ORIGIN_BYTES, FORWARD_LINK_ORIGIN "%s%s%" PRIu64,
             map_id_format(id, map->nodes[node->cluster->myself].id),
             map_id_format(group, map->group), map->index);
    return word;
}

/* Parses what forward_link_origin() writes. Returns false if the word is invalid. */
static bool parse_origin(struct span word, struct map_origin *origin) {
    const struct span prefix = span_of_string(FORWARD_LINK_ORIGIN);
    const size_t digits = MAP_ID_TEXT_BYTES - 1;
    const size_t index_at = prefix.length + 2 * digits;
    return word.length > index_at && span_starts_with(word, prefix) &&
           map_id_parse(span_of(word.bytes + prefix.length, digits), origin->node) &&
           map_id_parse(span_of(word.bytes + prefix.length + digits, digits), origin->group) &&
           number_parse_unsigned(span_of(word.bytes + index_at, word.length - index_at),
                                 &origin->index);
}

bool forward_link_check_origin(struct session *session, struct span word,
                               struct map_origin *origin) {
    struct cluster *cluster = session_node(session)->cluster;
    if (!parse_origin(word, origin)) {
        session_reply_syntax_error(session);
        return false;
    }
    if (cluster != NULL && cluster->is_outdated(cluster, origin->node)) {
        reply_error(session->reply, "ERR " OUTDATED_NODE);
        return false;
    }
    if (cluster == NULL || !map_serves_origin(cluster->map, origin)) {
        /* Unlike NOPERM, this error is retried: either node may be about to change its group. */
        reply_error(
            session->reply,
            "ERR the entry node is not a current member of this cluster. Connect to another node");
        return false;
    }
    return true;
}

/* ---- dialling ---- */

/* Borrows the current options for a step of the dial. */
static void read_identity(struct forward_link *link) {
    const struct node *node = link->forwarding->worker->node;
    node->read_identity(node, &link->identity);
}

/* Begins the greeting if the dial has opened the stream, or ends the link for the failure. */
static void follow_dial(struct forward_link *link, const char *failure) {
    if (failure != NULL) {
        end(link, failure);
    } else if (stream_is_open(&link->stream)) {
        read_identity(link);
        link->state = LINK_GREETING;
        char word[FORWARD_LINK_ORIGIN_BYTES];
        const char *origin = forward_link_origin(link->forwarding->worker->node, word);
        node_greeting_begin(&link->greeting, &link->dial,
                            (const char *[]){"REPLCONF", FORWARD_LINK_WORD, FORWARD_LINK_VERSION,
                                             "capa", origin, NULL});
    }
}

struct node_dial_plan forward_link_plan(const struct node *node, const struct map_node *peer,
                                        struct replica_identity *identity) {
    const struct map_facts *facts = &peer->facts;
    const bool wants_tls = node->read_identity(node, identity);
    const bool uses_tls =
        node_dial_uses_tls(identity, wants_tls,
                           (struct node_dial_ports){.plain = facts->port, .tls = facts->tls_port});
    struct node_dial_plan plan = {
        .host = map_facts_host(facts),
        .port = uses_tls ? facts->tls_port : facts->port,
        .uses_tls = uses_tls,
        .timeout_ms = node->options->cluster_forward_timeout,
        .may_open_early = true,
    };
    memcpy(plan.peer.bytes, peer->id, MAP_ID_BYTES);
    return plan;
}

/* Connects to the node's port for clients. */
static void dial(struct forward_link *link, const struct map_node *peer) {
    const struct worker *worker = link->forwarding->worker;
    const struct node_dial_plan plan = forward_link_plan(worker->node, peer, &link->identity);
    link->state = LINK_CONNECTING;
    link->heard_ms = worker->steady_ms;
    link->was_up = false;
    link->is_denied = false;
    link->has_outlasted_failure = false;
    follow_dial(link, node_dial_begin(&link->dial, &plan));
}

/* The peer has accepted the link. The frames that have waited follow the greeting. */
static void come_up(struct forward_link *link) {
    link->state = LINK_UP;
    link->was_up = true;
    link->trouble[0] = '\0';
    link->unanswered_ms = 0;
    socket_queue_limit(link->stream.transport.fd);
    /* Any close resets the connection, even if the process is killed. Otherwise TCP would deliver
     * abandoned requests when the network recovers, and they could overwrite newer data. */
    (void)network_set_discarding(link->stream.transport.fd);
    buffer_append_span(&link->stream.out, buffer_span(&link->unsent));
    buffer_free(&link->unsent);
    link->mux.out = &link->stream.out;
    if (!mux_receive(&link->mux, node_greeting_rest(&link->greeting))) {
        end(link, DAMAGED_FRAME);
    }
    node_greeting_free(&link->greeting);
}

/* Takes bytes of the greeting. */
static void take_greeting(struct forward_link *link, struct span bytes) {
    read_identity(link);
    const enum node_greeting_status status = node_greeting_take(&link->greeting, bytes);
    const struct span text = link->greeting.text;
    link->is_denied = status == NODE_GREETING_DENIED;
    if (status == NODE_GREETING_DONE) {
        come_up(link);
    } else if (status == NODE_GREETING_DENIED) {
        fail(link,
             "the node refuses the link. Set cluster-secret on all nodes, or set masteruser and "
             "masterauth to a user with all permissions: ",
             text);
    } else if (status == NODE_GREETING_REFUSED) {
        fail(link, "the node refuses the link: ", text);
    } else if (status != NODE_GREETING_GOES_ON) {
        end(link, "the node at this address has an unexpected node ID");
    }
}

/* Makes both ends of the link to this node itself. */
static void join_twins(struct forward_link *link) {
    link->twin = link_new(link->forwarding, false);
    link->twin->twin = link;
    link->twin->state = LINK_UP;
    link->mux.has_budgets = true; /* Local keys may never open the tunnel that announces this. */
    link->state = LINK_UP;
    link->was_up = true;
}

struct forward_link *forward_link_to(struct forwarding *forwarding, uint16_t node) {
    struct forward_link *link = forwarding->by_node[node];
    if (LIKELY(link != NULL && link->state != LINK_DOWN)) {
        return link;
    }
    const struct map_node *peer = &forwarding->map->nodes[node];
    if (link == NULL) {
        link = link_new(forwarding, true);
        memcpy(link->node, peer->id, MAP_ID_BYTES);
        forwarding->by_node[node] = link;
    }
    struct cluster *cluster = forwarding->worker->node->cluster;
    if (node == cluster->myself) {
        join_twins(link);
    } else if (cluster->is_outdated(cluster, peer->id)) {
        link->is_denied = true;
        snprintf(link->trouble, sizeof(link->trouble), OUTDATED_NODE);
    } else if (peer->has_failed) {
        link->is_denied = false;
        link->is_node_failed = true;
        snprintf(link->trouble, sizeof(link->trouble), "the node has failed");
    } else if (clock_monotonic_us() / US_PER_MS >= link->rests_until_ms) {
        dial(link, peer);
    }
    return link;
}

/* ---- accepting ---- */

struct offer {
    struct detachment detachment;
    struct worker *worker;
    char *user;
    struct map_origin origin;
};

/* Makes a link of the socket, once the answer to REPLCONF has left. */
static void take_socket(struct detachment *detachment, struct transport *transport) {
    struct offer *offer = LIST_ENTRY(detachment, struct offer, detachment);
    if (transport == NULL) {
        memory_free(offer->user);
    } else {
        struct forward_link *link = link_new(forwarding_of(offer->worker), false);
        link->user = offer->user;
        link->origin = offer->origin;
        link->state = LINK_UP;
        link->mux.out = &link->stream.out;
        socket_queue_limit(transport->fd);
        stream_begin(&link->stream,
                     &(struct stream_plan){.loop = offer->worker->loop, .transport = transport});
    }
    memory_free(offer);
}

void forward_link_offer(struct session *session, bool has_secret) {
    struct connection *connection = session->connection;
    const bool has_proved = connection->user == &user_superuser;
    struct map_origin origin = {.index = 0};
    if (session_node(session)->cluster == NULL || connection->face != FACE_OWN) {
        reply_error(session->reply, "ERR This instance has cluster support disabled");
    } else if (has_secret && !has_proved) {
        reply_error(session->reply,
                    "NOPERM only a node authenticated with cluster-secret may forward requests");
    } else if (!connection->user->is_unrestricted) {
        reply_error(session->reply, "NOPERM only a user with all permissions may forward requests");
    } else if (!span_is(session->args[2], FORWARD_LINK_VERSION)) {
        reply_error(
            session->reply,
            "ERR this node only supports forwarding protocol version " FORWARD_LINK_VERSION);
    } else if (!connection_is_at_last_request(connection)) {
        reply_error(session->reply,
                    "ERR REPLCONF " FORWARD_LINK_WORD " must be the last request in a pipeline");
    } else if (session->args_count == 3) { /* Versions before 0.4.0 name no origin. */
        reply_error(session->reply, "ERR " OUTDATED_NODE);
    } else if (forward_link_check_origin(session, session->args[4], &origin)) {
        struct offer *offer = memory_alloc(sizeof(*offer));
        *offer = (struct offer){
            .detachment.take = take_socket,
            .worker = connection->home,
            .user = has_proved ? NULL : memory_copy_string(connection->user->name),
            .origin = origin,
        };
        reply_ok(session->reply);
        connection_detach(connection, &offer->detachment);
    }
}

/* ---- the map ---- */

bool forward_links_follow_map(struct forwarding *forwarding) {
    const struct cluster *cluster = forwarding->worker->node->cluster;
    struct map *map = cluster->map;
    if (LIKELY(forwarding->map == map)) {
        return false;
    }
    map_return(forwarding->map);
    forwarding->map = map_borrow(map);
    forwarding->map_version = cluster->map_version;
    forwarding->of_nobody.since_ms = 0;
    memory_free(forwarding->by_node);
    forwarding->by_node = memory_alloc_zeroed(map->nodes_count * sizeof(struct forward_link *));
    for (struct list *at = forwarding->links.next; at != &forwarding->links;) {
        struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        const uint16_t node = link->is_dialled ? map_find(map, link->node) : MAP_NOBODY;
        link->outage.since_ms = 0;
        if (link->is_dialled && link->twin != NULL) {
            /* CLUSTER RESET HARD gives this node another id. */
            memcpy(link->node, map->nodes[cluster->myself].id, MAP_ID_BYTES);
            forwarding->by_node[cluster->myself] = link;
        } else if (node != MAP_NOBODY) {
            forwarding->by_node[node] = link;
            link->has_outlasted_failure |= link->is_node_failed && !map->nodes[node].has_failed;
            link->is_node_failed = map->nodes[node].has_failed;
            if (map->nodes[node].has_failed && link->state != LINK_DOWN) {
                end(link, "the node has failed");
            }
        }
        at = at->next;
        if (link->is_dialled && link->twin == NULL && node == MAP_NOBODY) {
            link_free(link);
        }
    }
    return true;
}

/* ---- bytes ---- */

/* Hands what the twin has written to the link's tunnels. */
static void read_twin(struct forward_link *link) {
    struct buffer *frames = &link->twin->unsent;
    const bool is_right = mux_receive(&link->mux, buffer_span(frames));
    ASSERT(is_right);
    buffer_clear(frames);
}

/* Reads the link's socket once. Returns true if more input may be waiting. Otherwise the link may
 * have been freed. */
static bool read_socket(struct forward_link *link) {
    struct worker *worker = link->forwarding->worker;
    char *input = link->forwarding->input;
    const struct network_result result = stream_read(&link->stream, input, FORWARD_LINK_READ_BYTES);
    if (result.status == NETWORK_WOULD_BLOCK) {
        return false;
    }
    if (result.status != NETWORK_MOVED) {
        end(link, result.status == NETWORK_CLOSED ? "the node closed the connection"
                                                  : strerror(result.error));
        return false;
    }
    link->heard_ms = worker->steady_ms;
    link->is_late = false;
    link->figures.received_bytes += result.bytes;
    if (link->state == LINK_GREETING) {
        take_greeting(link, span_of(input, result.bytes));
        return false;
    }
    link->unanswered_ms = 0;
    if (!mux_receive(&link->mux, span_of(input, result.bytes))) {
        end(link, DAMAGED_FRAME);
        return false;
    }
    return link->stream.is_readable;
}

/* Reads the link's socket up to READS_MAX times, for a bounded time. The link may be freed. */
static void drain_socket(struct forward_link *link) {
    bool has_more = read_socket(link);
    const int64_t end_us = has_more ? clock_monotonic_us() + TICK_COMMANDS_US : 0;
    for (int reads = 1; has_more && reads < READS_MAX && clock_monotonic_us() < end_us; reads++) {
        has_more = read_socket(link);
    }
}

void forward_links_read(struct forwarding *forwarding) {
    for (struct list *at = forwarding->links.next; at != &forwarding->links;) {
        struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        at = at->next;
        if (link->twin != NULL) {
            read_twin(link);
        } else if (link->state == LINK_CONNECTING) {
            follow_dial(link, node_dial_poll(&link->dial));
        } else if (link->state != LINK_DOWN && link->stream.has_failed) {
            end(link, "cannot add the socket to the event loop");
        } else if (link->state != LINK_DOWN && link->stream.is_readable) {
            drain_socket(link);
        }
    }
}

/* Sends what the socket takes, and gives waiting tunnels their turn. The link may be freed. */
static void write_socket(struct forward_link *link) {
    struct stream *stream = &link->stream;
    const uint64_t sent_before = stream->sent_bytes;
    if (!stream_flush(stream)) {
        end(link, strerror(stream->error));
        return;
    }
    link->figures.sent_bytes += stream->sent_bytes - sent_before;
    if (stream->sent_bytes != sent_before) {
        link->spoke_ms = link->forwarding->worker->steady_ms;
    }
    /* A queue that never runs empty would keep all that it has sent. */
    if (stream->sent >= MUX_QUEUE_BYTES) {
        buffer_consume(&stream->out, stream->sent);
        stream->sent = 0;
    }
    if (link->state == LINK_UP) {
        mux_refill(&link->mux, stream_waiting_bytes(stream));
    }
    if (!stream->is_full && stream_waiting_bytes(stream) > 0) {
        loop_wake(link->forwarding->worker->loop);
    }
}

void forward_links_write(struct forwarding *forwarding) {
    for (struct list *at = forwarding->links.next; at != &forwarding->links;) {
        struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        at = at->next;
        if (link->twin != NULL) {
            mux_refill(&link->mux, link->unsent.length);
            if (link->unsent.length > 0) {
                loop_wake(forwarding->worker->loop);
            }
        } else if (link->state == LINK_GREETING || link->state == LINK_UP) {
            link_vacancy_step(link);
            write_socket(link);
        }
    }
}

/* ---- housekeeping ---- */

/* Whether the user of an accepted link may still act for all others. */
static bool has_rights(const struct forward_link *link) {
    if (link->user == NULL) {
        return true;
    }
    const struct users *users = &node_state(link->forwarding->worker->node)->users;
    const struct user *user = users_find(users, span_of_string(link->user));
    return user != NULL && user->is_unrestricted;
}

void forward_links_cron(struct forwarding *forwarding) {
    const struct worker *worker = forwarding->worker;
    const int64_t timeout_ms = worker->node->options->cluster_forward_timeout;
    const int64_t share_ms = link_watch_timeout_ms(forwarding) / FORWARD_LINK_PINGS_PER_TIMEOUT;
    const int64_t ping_ms = share_ms < FORWARD_LINK_PING_MS ? share_ms : FORWARD_LINK_PING_MS;
    link_watch_cron(forwarding);
    for (struct list *at = forwarding->links.next; at != &forwarding->links;) {
        struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        /* An end that only receives pings too: the peer's ping may be stuck behind a large
         * value. */
        const int64_t silent_ms =
            worker->steady_ms - (link->spoke_ms < link->heard_ms ? link->spoke_ms : link->heard_ms);
        at = at->next;
        if (link->twin != NULL || link->state == LINK_DOWN) {
            continue;
        }
        /* The time counts from the question, since this worker itself may have stood still. */
        const bool awaits_pong = link->state != LINK_UP || link->pinged_ms > link->heard_ms;
        const int64_t asked_ms = link->state == LINK_UP ? link->pinged_ms : link->heard_ms;
        if (!has_rights(link)) {
            end(link, "the connection's ACL user no longer has the required permissions");
        } else if (!link->is_dialled &&
                   !map_serves_origin(worker->node->cluster->map, &link->origin)) {
            end(link, "the entry node is no longer a member of this cluster");
        } else if (!link->is_dialled &&
                   worker->node->cluster->is_outdated(worker->node->cluster, link->origin.node)) {
            end(link, OUTDATED_NODE);
        } else if (awaits_pong && worker->steady_ms - asked_ms > timeout_ms) {
            end(link, "the node is not responding");
        } else if (!awaits_pong && silent_ms >= ping_ms) {
            link->pinged_ms = worker->steady_ms;
            mux_ping(&link->mux);
        }
    }
}
