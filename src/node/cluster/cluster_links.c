#include "node/cluster/cluster_links.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/io/stream.h"
#include "base/io/tls/tls_transport.h"
#include "base/list.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/member/bus/bus_publication.h"
#include "core/cluster/member/bus/duplicate.h"
#include "core/cluster/raft/fields.h"
#include "node/cluster/cluster_dials.h"
#include "node/cluster/cluster_link_rows.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define READ_BYTES ((size_t)64 * 1024)
#define READ_BYTES_MAX ((size_t)1024 * 1024) /* of a link in one step */
#define ACCEPTS_MAX 64                       /* in one step */
/* After this time, a step leaves the remaining TLS handshakes to the next step. */
#define HANDSHAKES_US 5000
/* Each turn of a TLS handshake extends its deadline, up to this many times. */
#define HANDSHAKE_EXTENSIONS_MAX 3
#define CHECK_MS 100
#define SHOW_MS 500
#define KEEPALIVE_SECONDS 10
/* A link that lives for a shorter time is not tried again at once. */
#define SERVED_MS 1000

#define NO_SECRET                                                                                  \
    "the peer is on another host and no cluster-secret is set (see also "                          \
    "cluster-allow-unauthenticated-nodes)"
#define NO_LOGIN                                                                                   \
    "authentication failed: without a cluster-secret, a new node needs the cluster's password"

struct link {
    struct list list;   /* in cluster_links.all */
    struct list active; /* in cluster_links.active or .handshakes, while there is work */
    struct cluster_links *links;
    uint64_t number;
    uint64_t turns; /* in serve_handshakes() */
    struct stream stream;
    struct bus_link *bus;
    bool is_connector;
    bool is_connecting;
    bool has_secret;
    bool is_admitted; /* its handshake is complete, and so is the login if one is required */
    struct bus_login login;
    bool is_up;            /* it is the one link to its peer */
    struct raft_id wanted; /* of a connector ... */
    bool is_sure;          /* ... whose process is gone if this address refuses */
    uint64_t peer_name;    /* of its target */
    struct raft_id peer;
    char ip[NETWORK_ADDRESS_BYTES];
    uint16_t port;
    uint64_t began_ms;
    int64_t began_wall_ms;
    uint64_t up_ms;
    uint64_t heard_ms;
    uint64_t read_ms; /* like heard_ms, but a change of the settings does not advance it */
    uint64_t sent_ms;
    uint64_t queued_messages; /* of Pub/Sub, since the send buffer was last empty */
    bool is_refused;          /* it stays open only until the peer has read its BUS_DUPLICATE */
    bool is_ending;
    bool is_told; /* why is for the log */
    const char *why;
    struct trial_peer trial; /* while it is up */
    struct duplicate_watch duplicate;
};

struct cluster_links {
    struct loop *loop;
    struct cluster_traffic *traffic;
    struct raft_id self;
    uint64_t process; /* see struct bus_link_plan */
    bool has_withdrawn;
    struct cluster_links_outlet outlet;
    struct cluster_links_settings settings;
    struct bus_passwords passwords;
    uint64_t peer_ping_ms; /* the ping interval that the peers need; 0: unknown */
    uint64_t now_ms;
    struct cluster_listeners listeners;
    struct list all; /* oldest first */
    struct list active;
    struct list handshakes; /* TLS links whose handshake can continue */
    uint64_t numbers;
    uint64_t dropped_messages; /* see cluster_links_take_dropped() */
    size_t accepted_proving;
    bool has_ended;                    /* a link has */
    struct link *up[LINKS_PROVED_MAX]; /* by the peer's id */
    size_t up_count;
    struct cluster_dials dials;
    uint64_t dials_ms;         /* when they have to be looked at next */
    bool has_node_without_tls; /* among the targets */
    uint64_t check_ms;
    uint64_t told_ms; /* of the log */
    unsigned untold;
    uint64_t shown_ms;
    char *input;
    struct link_rows rows;
};

/* ---- words ---- */

static const char *name_of(const struct link *link, char text[NETWORK_ADDRESS_BYTES]) {
    bool is_six = strchr(link->ip, ':') != NULL;
    snprintf(text, NETWORK_ADDRESS_BYTES, is_six ? "[%.60s]:%u" : "%.60s:%u", link->ip, link->port);
    return text;
}

/* Who knocks again and again fills no log. */
static bool may_tell(struct cluster_links *links) {
    if (links->told_ms != 0 && links->now_ms - links->told_ms < LINKS_TELL_MS) {
        links->untold++;
        return false;
    }
    links->told_ms = links->now_ms;
    return true;
}

static void tell_refusal(struct cluster_links *links, bool is_connector, const char *name,
                         const char *why) {
    if (may_tell(links)) {
        log_warning("Cluster bus: refused the node %s %s: %s%s", is_connector ? "at" : "from", name,
                    why, links->untold == 0 ? "" : " (similar messages were suppressed)");
        links->untold = 0;
    }
}

/* ---- the links that are up ---- */

/* Where the peer's link is, or would be. */
static size_t place_of(const struct cluster_links *links, const struct raft_id *peer) {
    size_t low = 0;
    size_t high = links->up_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (raft_id_compare(&links->up[middle]->peer, peer) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct link *find(const struct cluster_links *links, const struct raft_id *peer) {
    size_t place = place_of(links, peer);
    return place < links->up_count && raft_id_equal(&links->up[place]->peer, peer)
               ? links->up[place]
               : NULL;
}

/* Makes this the one link to its peer. */
static void up_add(struct cluster_links *links, struct link *link) {
    size_t place = place_of(links, &link->peer);
    memmove(&links->up[place + 1], &links->up[place],
            (links->up_count - place) * sizeof(links->up[0]));
    links->up[place] = link;
    links->up_count++;
    link->is_up = true;
    link->up_ms = links->now_ms;
    link->trial = (struct trial_peer){.self = links->self, .id = link->peer};
    link_trials_add(links->settings.trials, &link->trial);
}

/* Reverses up_add(). */
static void up_remove(struct cluster_links *links, struct link *link) {
    size_t place = place_of(links, &link->peer);
    ASSERT(links->up[place] == link);
    links->up_count--;
    memmove(&links->up[place], &links->up[place + 1],
            (links->up_count - place) * sizeof(links->up[0]));
    link->is_up = false;
    link_trials_remove(links->settings.trials, &link->trial);
}

/* ---- begin and end ---- */

static void activate(struct link *link) {
    if (!list_is_linked(&link->active)) {
        list_push_back(&link->links->active, &link->active);
    }
}

static void link_is_ready(void *context) {
    activate(context);
}

/* It is closed at the end of the step. */
static void link_end(struct link *link, const char *why, bool is_told) {
    if (!link->is_ending) {
        link->is_ending = true;
        link->is_told = is_told;
        link->why = why;
        link->links->has_ended = true;
    }
}

/* Begins the link's stream on the transport, which it takes. */
static void link_watch(struct link *link, struct transport transport) {
    tls_transport_defer_handshake(&transport);
    stream_begin(&link->stream, &(struct stream_plan){.loop = link->links->loop,
                                                      .transport = &transport,
                                                      .is_connecting = link->is_connecting,
                                                      .ready = link_is_ready,
                                                      .context = link});
}

/* A node without a TLS port of its own always uses TLS: if all nodes are like that, the topology
 * cannot tell which of them have certificates. */
bool cluster_links_dials_by_tls(const struct cluster_links_settings *settings, bool lacks_tls) {
    return settings->wants_tls && !(lacks_tls && settings->has_tls_port);
}

/* Makes a link to the target, or an accepted one if that is NULL. */
static struct link *link_new(struct cluster_links *links, int fd,
                             const struct member_target *target) {
    bool is_connector = target != NULL;
    struct link *link = memory_alloc_zeroed(sizeof(*link));
    link->links = links;
    link->number = ++links->numbers;
    link->is_connector = is_connector;
    link->is_connecting = is_connector;
    link->began_ms = links->now_ms;
    link->began_wall_ms = clock_wall_ms();
    link->heard_ms = links->now_ms;
    link->sent_ms = links->now_ms;
    list_init(&link->active);
    list_push_back(&links->all, &link->list);
    struct transport transport;
    transport_open(&transport, fd);
    if (is_connector && cluster_links_dials_by_tls(&links->settings, target->lacks_tls)) {
        tls_dial(links->settings.tls, &transport, target->host);
    }
    link_watch(link, transport);
    return link;
}

/* Starts the bus handshake on a connected socket. */
static void bus_begin(struct link *link) {
    struct cluster_links *links = link->links;
    struct bus_link_plan plan = {
        .is_connector = link->is_connector,
        .self = links->self,
        .process = links->process,
        .wanted = link->wanted,
        .secret = span_of_string(links->settings.secret),
        .alternate_secret = span_of_string(links->settings.alternate_secret),
    };
    link->has_secret = plan.secret.length != 0;
    random_seed_bytes(plan.nonce, sizeof(plan.nonce));
    network_set_no_delay(link->stream.transport.fd);
    network_set_keepalive(link->stream.transport.fd, KEEPALIVE_SECONDS);
    link->bus = bus_link_new(&plan, &link->stream.out);
}

static bool is_proving(const struct link *link) {
    return !link->is_admitted;
}

static void link_free(struct link *link) {
    list_remove(&link->list);
    list_remove(&link->active);
    stream_end(&link->stream);
    bus_link_free(link->bus);
    memory_free(link);
}

static void link_close(struct link *link) {
    struct cluster_links *links = link->links;
    char name[NETWORK_ADDRESS_BYTES];
    bool was_up = link->is_up;
    struct raft_id peer = link->peer;
    bool had_served = link->up_ms != 0 && links->now_ms - link->up_ms >= SERVED_MS;
    struct dial *dial = dials_find(&links->dials, link->number);
    if (dial != NULL) {
        dial_link_ended(dial, had_served, links->now_ms);
    }
    if (link->is_told && is_proving(link)) {
        tell_refusal(links, link->is_connector, name_of(link, name), link->why);
    } else if (link->is_told) {
        log_notice("Cluster bus: the connection to the node at %s was closed: %s",
                   name_of(link, name), link->why);
    }
    if (was_up) {
        up_remove(links, link);
        dials_node_lost(&links->dials, &peer, links->now_ms);
    }
    if (was_up || dial != NULL) {
        links->dials_ms = 0;
    }
    links->accepted_proving -= !link->is_connector && is_proving(link) ? 1 : 0;
    links->dropped_messages += stream_waiting_bytes(&link->stream) > 0 ? link->queued_messages : 0;
    link_free(link);
    if (was_up) {
        links->outlet.down(links->outlet.context, &peer, false);
    }
}

static void close_ended(struct cluster_links *links) {
    while (links->has_ended) {
        links->has_ended = false;
        for (struct list *at = links->all.next; at != &links->all;) {
            struct link *link = LIST_ENTRY(at, struct link, list);
            at = at->next;
            if (link->is_ending) {
                link_close(link); /* what it calls ends others, perhaps, and frees none */
            }
        }
    }
}

/* ---- accepting ---- */

void cluster_links_listen(struct cluster_links *links, const struct cluster_sockets *sockets) {
    cluster_listeners_take(&links->listeners, links->loop, sockets);
}

/* The oldest of those that prove makes way for a younger one: who is honest is quick. After a
 * start all other nodes may come at once. */
static void make_room(struct cluster_links *links) {
    size_t room = links->dials.count > LINKS_PROVING_MAX ? links->dials.count : LINKS_PROVING_MAX;
    if (links->accepted_proving < room) {
        return;
    }
    size_t over = links->accepted_proving - room + 1;
    LIST_FOR_EACH(at, &links->all) {
        struct link *link = LIST_ENTRY(at, struct link, list);
        if (over > 0 && !link->is_connector && !link->is_ending && is_proving(link)) {
            link_end(link, "too many connections are waiting to authenticate", true);
            over--;
        }
    }
}

/* Begins a link on an accepted socket, or closes the socket. */
static void link_accept(struct cluster_links *links, int fd) {
    if (links->has_withdrawn) {
        network_close(fd);
        return;
    }
    if (links->settings.secret[0] == '\0' && !links->settings.allows_anybody &&
        !network_peer_is_local(fd)) {
        char name[NETWORK_ADDRESS_BYTES];
        network_peer_address(fd, name);
        tell_refusal(links, false, name, NO_SECRET);
        network_close(fd);
        return;
    }
    make_room(links);
    close_ended(links);
    struct link *link = link_new(links, fd, NULL);
    network_peer_host(fd, link->ip, &link->port);
    links->accepted_proving++;
}

static bool accepts_plain(const struct cluster_links *links) {
    return !links->settings.wants_tls || links->has_node_without_tls;
}

/* Looks at the first byte of an accepted link, and begins its bus with or without TLS. */
static void link_choose_transport(struct link *link) {
    unsigned char first = 0;
    enum network_status status = network_peek(link->stream.transport.fd, &first).status;
    bool is_tls = tls_is_first_byte(first);
    if (status == NETWORK_WOULD_BLOCK) {
        link->stream.is_readable = false;
    } else if (status != NETWORK_MOVED) {
        link_end(link, "", false); /* it has looked whether somebody listens */
    } else if (is_tls && link->links->settings.tls == NULL) {
        link_end(link, "the peer uses TLS, but tls-cluster is not enabled on this node", true);
    } else if (!is_tls && !accepts_plain(link->links)) {
        link_end(link, "the peer does not use TLS, but this node has tls-cluster yes", true);
    } else {
        if (is_tls) {
            struct transport transport = transport_take(&link->stream.transport);
            tls_begin(link->links->settings.tls, &transport, TLS_ACCEPTS_NODE);
            link_watch(link, transport);
        }
        bus_begin(link);
    }
}

static void accept_all(struct cluster_links *links) {
    for (int count = 0; count < ACCEPTS_MAX; count++) {
        int fd = cluster_listeners_accept(&links->listeners);
        if (fd == -1) {
            return;
        }
        link_accept(links, fd);
    }
}

/* ---- connecting ---- */

const char *cluster_links_refusal(const struct cluster_links *links, const char *ip) {
    bool may =
        links->settings.secret[0] != '\0' || links->settings.allows_anybody || dial_is_loopback(ip);
    return may ? NULL
               : "ERR Without a cluster-secret, only nodes on the same host can form a cluster. "
                 "Set the same cluster-secret on every node, or set "
                 "cluster-allow-unauthenticated-nodes yes";
}

/* Begins a link to the dial's next address. */
static void connect_to(struct cluster_links *links, struct dial *dial) {
    struct dial_address address = dial_address(dial);
    if (cluster_links_refusal(links, address.ip) != NULL) {
        tell_refusal(links, true, address.ip, NO_SECRET);
        dial_link_ended(dial, false, links->now_ms);
        return;
    }
    int fd = network_connect_start(&(struct network_connect_options){
        .host = address.ip, .port = address.port, .source_host = links->settings.source_ip});
    if (fd < 0) {
        dial_link_ended(dial, false, links->now_ms);
        return;
    }
    struct link *link = link_new(links, fd, &dial->target);
    dial->link = link->number;
    link->wanted = dial->target.id;
    link->peer_name = dial->target.peer_name;
    link->is_sure = address.is_sure;
    link->port = address.port;
    snprintf(link->ip, sizeof(link->ip), "%s", address.ip);
}

/* Whether the target is to be dialed. */
static bool lacks_link(const struct cluster_links *links, const struct member_target *target) {
    return !links->has_withdrawn && target->bus_port != 0 && target->host[0] != '\0' &&
           !raft_id_equal(&target->id, &links->self) &&
           (raft_id_is_none(&target->id) || find(links, &target->id) == NULL);
}

/* Looks up and dials the nodes without a link, as far as that is due. */
static void dial_all(struct cluster_links *links) {
    if (links->now_ms < links->dials_ms) {
        return;
    }
    links->dials_ms = UINT64_MAX;
    for (size_t i = 0; i < links->dials.count; i++) {
        struct dial *dial = &links->dials.dials[i];
        bool is_wanted = lacks_link(links, &dial->target);
        const char *failure = dial_look_up(&links->dials, dial, is_wanted, links->now_ms);
        if (failure != NULL) {
            log_warning("Cluster bus: cannot look up the name %s: %s. Retrying.", dial->target.host,
                        failure);
        }
        if (is_wanted && dial_is_due(dial, links->now_ms)) {
            connect_to(links, dial);
        }
        uint64_t due_ms = dial_due_ms(dial, is_wanted, links->now_ms);
        links->dials_ms = due_ms < links->dials_ms ? due_ms : links->dials_ms;
    }
}

static void connected(struct link *link) {
    struct cluster_links *links = link->links;
    int error = network_connect_result(link->stream.transport.fd);
    if (error == EINPROGRESS) {
        return;
    }
    if (error == 0) {
        link->is_connecting = false;
        bus_begin(link);
        return;
    }
    link_end(link, strerror(error), false);
    if (error == ECONNREFUSED && link->is_sure && !raft_id_is_none(&link->wanted) &&
        find(links, &link->wanted) == NULL) {
        links->outlet.down(links->outlet.context, &link->wanted, true);
    }
}

/* ---- a link is proved ---- */

static const struct raft_id *connector_of(const struct link *link) {
    return link->is_connector ? &link->links->self : &link->peer;
}

static bool stays(const struct link *old, const struct link *young) {
    return raft_id_compare(connector_of(old), connector_of(young)) < 0;
}

/* Refuses the young link if it comes from another process than the old one. The ping ends the old
 * link at once if its host has rebooted. */
static bool refuse_duplicate(struct link *old, struct link *young) {
    struct cluster_links *links = old->links;
    const struct duplicate_claim claim = {.process = young->duplicate.process,
                                          .now_ms = links->now_ms,
                                          .heard_ms = old->read_ms,
                                          .drain_ms = links->settings.silence_ms};
    const uint8_t flags = (uint8_t)duplicate_judge(&old->duplicate, &claim);
    if (flags == 0) {
        return false;
    }
    cluster_links_send(links, &old->peer, BUS_PING, span_of(NULL, 0));
    struct buffer notice = BUFFER_EMPTY;
    fields_put_u8(&notice, flags);
    links->outlet.brief(links->outlet.context, &notice);
    bus_link_send(young->bus, BUS_DUPLICATE, buffer_span(&notice), &young->stream.out);
    buffer_free(&notice);
    young->is_refused = true;
    young->sent_ms = links->now_ms;
    if ((flags & DUPLICATE_IS_CERTAIN) != 0) {
        char name[NETWORK_ADDRESS_BYTES];
        tell_refusal(links, young->is_connector, name_of(young, name),
                     "another running node has the same ID, so a data directory was copied");
    }
    return true;
}

/* Adopts an authenticated link, unless the node already has one that takes precedence. */
static void link_proved(struct link *link) {
    struct cluster_links *links = link->links;
    link->is_admitted = true;
    char own_ip[NETWORK_ADDRESS_BYTES];
    if (network_outward_host(link->stream.transport.fd, own_ip)) {
        links->outlet.outward(links->outlet.context, own_ip);
    }
    if (link->is_connector) {
        links->outlet.dialed(links->outlet.context, link->stream.transport.fd, &link->peer,
                             link->peer_name);
    } else {
        links->accepted_proving--;
    }
    struct link *old = find(links, &link->peer);
    link->duplicate.process = bus_link_peer_process(link->bus);
    const bool yields = old != NULL && old->duplicate.process != link->duplicate.process &&
                        links->outlet.yields(links->outlet.context, &link->peer);
    if (old != NULL && !old->is_ending && !yields && refuse_duplicate(old, link)) {
        return;
    }
    bool is_self = raft_id_equal(&link->peer, &links->self);
    if (is_self || (old != NULL && !yields && stays(old, link))) {
        link_end(link, "", false);
        if (!link->is_connector) {
            return;
        }
    } else if (old == NULL && links->up_count == LINKS_PROVED_MAX) {
        link_end(link, "too many cluster bus connections", true);
        return;
    } else {
        if (old != NULL) {
            up_remove(links, old);
            link_end(old, "", false);
            links->outlet.down(links->outlet.context, &link->peer, false);
        }
        up_add(links, link);
        links->shown_ms = 0;
    }
    /* A node that was dialed by its address is known by its name now. */
    links->outlet.up(links->outlet.context, &link->peer, link->ip,
                     link->is_connector ? link->port : 0);
}

/* ---- logins ---- */

static struct bus_login_context login_context(const struct link *link) {
    const struct cluster_links *links = link->links;
    return (struct bus_login_context){
        .link = link->bus,
        .passwords = &links->passwords,
        .membership = links->outlet.membership(links->outlet.context, &link->peer),
        .is_connector = link->is_connector,
    };
}

static void login_send(struct link *link) {
    const struct bus_login_context context = login_context(link);
    struct buffer body = BUFFER_EMPTY;
    bus_login_write(&context, &body);
    bus_link_send(link->bus, BUS_PING, buffer_span(&body), &link->stream.out);
    buffer_free(&body);
}

/* Ends a link whose login has failed at either end. */
static void login_fail(struct link *link) {
    struct cluster_links *links = link->links;
    char name[NETWORK_ADDRESS_BYTES];
    tell_refusal(links, link->is_connector, name_of(link, name), NO_LOGIN);
    link_end(link, "", false);
    if (link->is_connector) {
        links->outlet.denied(links->outlet.context, link->ip, link->port);
    }
}

/* Whether both ends close this link at once, because it leads to this node or to a process whose
 * link stays. The peer may then send no login. */
static bool is_redundant(const struct link *link) {
    const struct link *old = find(link->links, &link->peer);
    return raft_id_equal(&link->peer, &link->links->self) ||
           (old != nullptr && old->duplicate.process == bus_link_peer_process(link->bus) &&
            stays(old, link));
}

/* Adopts a link after its handshake, unless the peer must log in first. */
static void login_begin(struct link *link) {
    link->peer = *bus_link_peer(link->bus);
    link->login.grant = link->has_secret ? BUS_GRANT_TRUSTED : BUS_GRANT_MEMBER;
    const bool is_required = !link->has_secret && link->links->passwords.is_required;
    if (!link->has_secret && (link->is_connector || !is_required)) {
        login_send(link);
    }
    if (!is_required || (link->is_connector && is_redundant(link))) {
        link_proved(link);
    }
}

/* Takes a frame from a peer that must still log in. */
static void login_continue(struct link *link, const struct bus_frame *frame) {
    const struct bus_login_context context = login_context(link);
    const enum bus_verdict verdict = bus_login_take(&link->login, &context, frame);
    if (verdict == BUS_LOGIN_ADMITTED) {
        if (!link->is_connector) {
            login_send(link);
        }
        link_proved(link);
    } else if (verdict == BUS_LOGIN_DENIED) {
        struct buffer refusal = BUFFER_EMPTY;
        bus_login_write_refusal(&refusal);
        bus_link_send(link->bus, BUS_PING, span_of_string(BUS_PING_DENIED), &link->stream.out);
        bus_link_send(link->bus, BUS_MEMBER, buffer_span(&refusal), &link->stream.out);
        buffer_free(&refusal);
        login_fail(link);
    }
    stream_flush(&link->stream); /* The link may be closed before the next flush. */
}

/* Applies the rules of the login to a frame. Returns whether the frame may be passed on. */
static bool login_passes(struct link *link, const struct bus_frame *frame) {
    if (frame->kind == BUS_PING && span_is(frame->body, BUS_PING_DENIED)) {
        login_fail(link);
    } else if (!link->is_admitted) {
        login_continue(link, frame);
    } else if (bus_login_doubts(&link->login, &link->links->passwords, frame)) {
        const struct bus_login_context context = login_context(link);
        if (!bus_login_permits(&link->login, &context, frame)) {
            link_end(link, "", false); /* The peer must log in on a new link. */
        }
    }
    return link->is_admitted && !link->is_ending;
}

void cluster_links_set_passwords(struct cluster_links *links,
                                 const struct bus_passwords *passwords) {
    const struct bus_passwords *old = &links->passwords;
    if (old->is_required == passwords->is_required &&
        memcmp(&old->own, &passwords->own, sizeof(old->own)) == 0 &&
        memcmp(old->keys, passwords->keys, sizeof(old->keys)) == 0) {
        return;
    }
    links->passwords = *passwords;
    for (size_t i = 0; i < links->up_count; i++) {
        struct link *link = links->up[i];
        const struct bus_login_context context = login_context(link);
        if (!bus_login_review(&link->login, &context)) {
            link_end(link, "", false);
        }
    }
}

/* ---- bytes ---- */

/* Counts a received frame and passes it on, or gives a ping to the link trials. */
static void link_frame(struct link *link, const struct bus_frame *frame) {
    struct cluster_links *links = link->links;
    if (frame->kind == BUS_PING) {
        if (link->is_up) {
            link_trials_receive_ping(links->settings.trials, &link->trial, frame->body);
        }
        return;
    }
    cluster_traffic_count(links->traffic->received, frame->kind, frame->body);
    if (link->is_up &&
        !links->outlet.receive(links->outlet.context, &link->peer, frame->kind, frame->body)) {
        link_end(link, "the peer sent a message that this version cannot decode", true);
    } else if (frame->kind == BUS_DUPLICATE) {
        link_end(link, "the peer is connected to another process with this node's ID", true);
    }
}

/* Nodes may have exchanged their addresses. If another one has answered a dial, it is dialed
 * there. */
static void note_other_node(const struct link *link) {
    const struct raft_id *peer = bus_link_peer(link->bus);
    if (link->is_connector && !raft_id_is_none(peer) && !raft_id_equal(peer, &link->wanted)) {
        dials_node_seen(&link->links->dials, peer,
                        (struct dial_address){.ip = link->ip, .port = link->port});
    }
}

static void link_drain(struct link *link) {
    struct bus_frame frame;
    while (!link->is_ending) {
        switch (bus_link_next(link->bus, &frame, &link->stream.out)) {
        case BUS_NOTHING:
            return;
        case BUS_PROVED:
            login_begin(link);
            stream_flush(
                &link->stream); /* before it is closed, perhaps: the other end decides too */
            break;
        case BUS_FRAME:
            if (login_passes(link, &frame)) {
                link_frame(link, &frame);
            }
            break;
        case BUS_REFUSED:
            note_other_node(link);
            link_end(link, bus_link_refusal(link->bus), true);
            return;
        }
    }
}

/* Ends a link whose connection is gone, with the likely reason. */
static void link_left(struct link *link) {
    const char *tls_failure = tls_transport_failure(&link->stream.transport);
    bool is_greeted = link->bus != NULL && !raft_id_is_none(bus_link_peer(link->bus));
    if (tls_failure != NULL) {
        link_end(link, tls_failure, true);
    } else if (!is_proving(link)) {
        link_end(link, "closed by the peer", !link->is_refused);
    } else if (is_greeted && link->is_connector && !bus_link_is_proved(link->bus)) {
        link_end(
            link,
            "the peer closed the connection, possibly because it has a different cluster-secret",
            true);
    } else {
        link_end(link, "", false); /* it has looked whether somebody listens */
    }
}

/* Does what an event of the socket asks for: the next step of a new link, or reading. */
static void link_read(struct link *link) {
    struct cluster_links *links = link->links;
    size_t budget = READ_BYTES_MAX;
    if (link->stream.has_failed) {
        link_end(link, "cannot add the socket to the event loop", true);
    } else if (link->is_connecting) {
        connected(link);
    } else if (link->bus == NULL && !link->is_ending) {
        link_choose_transport(link);
    }
    while (link->stream.is_readable && !link->is_ending && link->bus != NULL && budget > 0) {
        struct network_result result = stream_read(&link->stream, links->input, READ_BYTES);
        if (result.status == NETWORK_WOULD_BLOCK) {
            return;
        }
        if (result.status != NETWORK_MOVED) {
            link_left(link);
            return;
        }
        link->heard_ms = links->now_ms;
        link->read_ms = links->now_ms;
        budget -= result.bytes < budget ? result.bytes : budget;
        bus_link_receive(link->bus, span_of(links->input, result.bytes));
        link_drain(link);
    }
}

/* Queues a frame, and ends the link if its send buffer cannot grow or has become too large. */
static void frame_send(struct link *link, enum bus_kind kind, struct span body) {
    struct cluster_links *links = link->links;
    const uint64_t messages = bus_publication_count(kind, body);
    if (stream_waiting_bytes(&link->stream) == 0) {
        link->queued_messages = 0;
    }
    if (!headroom_fits_append(&link->stream.out, body.length + BUS_FRAME_BYTES)) {
        links->dropped_messages += messages;
        atomic_fetch_add(&links->traffic->links_over_limit, 1);
        link_end(link, "there is not enough memory for its send buffer", true);
        return;
    }
    bus_link_send(link->bus, kind, body, &link->stream.out);
    link->queued_messages += messages;
    link->sent_ms = links->now_ms;
    activate(link);
    if (stream_waiting_bytes(&link->stream) > links->settings.waiting_bytes_max) {
        atomic_fetch_add(&links->traffic->links_over_limit, 1);
        link_end(link, "the send buffer limit was exceeded", true);
    }
}

void cluster_links_send(struct cluster_links *links, const struct raft_id *id, enum bus_kind kind,
                        struct span body) {
    struct link *link = find(links, id);
    if (link != NULL && !link->is_ending) {
        cluster_traffic_count(links->traffic->sent, kind, body);
        frame_send(link, kind, body);
    } else {
        links->dropped_messages += bus_publication_count(kind, body);
    }
}

uint64_t cluster_links_take_dropped(struct cluster_links *links) {
    const uint64_t count = links->dropped_messages;
    links->dropped_messages = 0;
    return count;
}

/* ---- time ---- */

/* Ends a link that has missed its deadline, sends news of the trials, and pings an idle link. */
static void link_check(struct link *link) {
    struct cluster_links *links = link->links;
    uint64_t now_ms = links->now_ms;
    const char *ping =
        link->is_up ? link_trials_take_ping(links->settings.trials, &link->trial) : NULL;
    if (is_proving(link)) {
        const uint64_t extra_ms =
            link->is_connecting ? links->settings.dial_extra_ms : links->settings.extra_ms;
        const uint64_t extensions =
            link->turns < HANDSHAKE_EXTENSIONS_MAX ? link->turns : HANDSHAKE_EXTENSIONS_MAX;
        if (now_ms - link->began_ms >= (1 + extensions) * LINKS_PROOF_MS + extra_ms) {
            link_end(link, "the handshake timed out", !link->is_connecting);
        }
    } else if (link->is_refused) {
        if (now_ms - link->sent_ms >= links->settings.silence_ms) {
            link_end(link, "", false);
        }
    } else if (now_ms - link->heard_ms >= links->settings.silence_ms) {
        link_end(link, "the node is not responding", true);
    } else if (ping != NULL) {
        frame_send(link, BUS_PING, span_of_string(ping));
    } else if (now_ms - link->sent_ms >= links->settings.silence_ms / 4 ||
               (links->peer_ping_ms != 0 && now_ms - link->sent_ms >= links->peer_ping_ms)) {
        frame_send(link, BUS_PING, span_of(NULL, 0));
    }
}

static void show(struct cluster_links *links) {
    struct link_row *rows = memory_alloc((links->up_count + 1) * sizeof(*rows));
    for (size_t i = 0; i < links->up_count; i++) {
        const struct link *link = links->up[i];
        rows[i] = (struct link_row){
            .is_full = link->stream.is_full,
            .peer = link->peer,
            .began_wall_ms = link->began_wall_ms,
            .allocated_bytes = link->stream.out.capacity,
            .used_bytes = stream_waiting_bytes(&link->stream),
        };
    }
    links->shown_ms = links->now_ms;
    link_rows_set(&links->rows, rows, links->up_count);
}

/* Returns the approximate number of messages that the ends of a TLS handshake have handled. */
static uint64_t progress_of(const struct link *link) {
    return 2 * link->turns + link->is_connector;
}

/* Removes the waiting handshake that has come furthest, and among equals the newest, because its
 * peer will wait longest. If all advanced together, a node that is short of CPU time would miss
 * every deadline, and the redials would keep it overloaded. */
static struct link *take_handshake(struct cluster_links *links) {
    struct link *best = LIST_ENTRY(links->handshakes.next, struct link, active);
    LIST_FOR_EACH(at, &links->handshakes) {
        struct link *link = LIST_ENTRY(at, struct link, active);
        if (progress_of(link) > progress_of(best) ||
            (progress_of(link) == progress_of(best) && link->number > best->number)) {
            best = link;
        }
    }
    list_remove(&best->active);
    return best;
}

/* Continues at least one waiting handshake. The time limit keeps heartbeats flowing. */
static void serve_handshakes(struct cluster_links *links) {
    const int64_t until_us = clock_monotonic_us() + HANDSHAKES_US;
    do {
        struct link *link = take_handshake(links);
        if (progress_of(link) == 0 && network_peer_has_left(link->stream.transport.fd)) {
            link_end(link, "", false); /* A signature would be wasted. */
        }
        link->turns++;
        activate(link); /* to be flushed */
        link_read(link);
    } while (!list_is_empty(&links->handshakes) && clock_monotonic_us() < until_us);
}

void cluster_links_step(struct cluster_links *links, uint64_t now_ms) {
    links->now_ms = now_ms;
    accept_all(links);
    struct list ready;
    list_init(&ready);
    for (struct list *at; (at = list_pop_front(&links->active)) != NULL;) {
        list_push_back(&ready, at);
    }
    for (struct list *at; (at = list_pop_front(&ready)) != NULL;) {
        struct link *link = LIST_ENTRY(at, struct link, active);
        if (is_proving(link) && !link->is_connecting && transport_is_tls(&link->stream.transport)) {
            list_push_back(&links->handshakes, at);
        } else {
            activate(link); /* to be flushed */
            link_read(link);
        }
    }
    if (!list_is_empty(&links->handshakes)) {
        serve_handshakes(links);
    }
    if (now_ms >= links->check_ms) {
        links->check_ms = now_ms + CHECK_MS;
        cluster_listeners_resume(&links->listeners);
        LIST_FOR_EACH(at, &links->all) {
            link_check(LIST_ENTRY(at, struct link, list));
        }
    }
    close_ended(links);
    dial_all(links);
}

void cluster_links_flush(struct cluster_links *links, uint64_t now_ms) {
    links->now_ms = now_ms;
    struct list written;
    list_init(&written);
    for (struct list *at; (at = list_pop_front(&links->active)) != NULL;) {
        struct link *link = LIST_ENTRY(at, struct link, active);
        if (!link->is_ending && !link->is_connecting && !stream_flush(&link->stream)) {
            link_left(link);
        }
        if (link->stream.is_readable) {
            list_push_back(&written, &link->active);
        }
    }
    for (struct list *at; (at = list_pop_front(&written)) != NULL;) {
        list_push_back(&links->active, at);
    }
    close_ended(links);
    if (now_ms - links->shown_ms >= SHOW_MS || links->shown_ms == 0) {
        show(links);
    }
}

/* What fails here fails again when the links are flushed, where they may end. */
void cluster_links_hurry(struct cluster_links *links) {
    LIST_FOR_EACH(at, &links->active) {
        struct link *link = LIST_ENTRY(at, struct link, active);
        if (!link->is_ending && !link->is_connecting) {
            (void)stream_flush(&link->stream);
        }
    }
}

uint64_t cluster_links_due_ms(const struct cluster_links *links) {
    const bool is_idle = list_is_empty(&links->active) && list_is_empty(&links->handshakes);
    uint64_t due_ms = is_idle ? links->check_ms : links->now_ms;
    return links->dials_ms < due_ms ? links->dials_ms : due_ms;
}

/* ---- whom, and how ---- */

/* Ends the links without TLS. They are dialed again at once. */
static void end_plain(struct cluster_links *links) {
    LIST_FOR_EACH(at, &links->all) {
        struct link *link = LIST_ENTRY(at, struct link, list);
        if ((link->is_connector || link->bus != NULL) &&
            !transport_is_tls(&link->stream.transport)) {
            link_end(link, "", false);
        }
    }
}

void cluster_links_set_targets(struct cluster_links *links, const struct member_target *targets,
                               size_t count) {
    dials_set(&links->dials, targets, count, links->now_ms);
    links->dials_ms = 0;
    links->has_node_without_tls = false;
    for (size_t i = 0; i < count; i++) {
        links->has_node_without_tls |= targets[i].lacks_tls;
    }
    if (!accepts_plain(links)) {
        end_plain(links);
    }
}

void cluster_links_configure(struct cluster_links *links,
                             const struct cluster_links_settings *settings) {
    if (settings->wants_tls && !links->settings.wants_tls) {
        end_plain(links);
    }
    if (settings->silence_ms < links->settings.silence_ms) {
        /* The peers sent pings for the longer limit, so their silence so far means nothing. */
        LIST_FOR_EACH(at, &links->all) {
            LIST_ENTRY(at, struct link, list)->heard_ms = links->now_ms;
        }
    }
    links->settings = *settings;
}

void cluster_links_set_peer_timeout(struct cluster_links *links, uint64_t timeout_ms) {
    links->peer_ping_ms = timeout_ms / 2;
}

const struct cluster_links_settings *cluster_links_settings(const struct cluster_links *links) {
    return &links->settings;
}

static void end_all(struct cluster_links *links) {
    LIST_FOR_EACH(at, &links->all) {
        link_end(LIST_ENTRY(at, struct link, list), "", false);
    }
}

void cluster_links_withdraw(struct cluster_links *links) {
    links->has_withdrawn = true;
    end_all(links);
}

void cluster_links_rename(struct cluster_links *links, const struct raft_id *self) {
    links->has_withdrawn &= raft_id_equal(self, &links->self);
    links->self = *self;
    links->dials_ms = 0;
    end_all(links);
}

/* ---- CLUSTER LINKS ---- */

size_t cluster_links_count(const struct cluster_links *links) {
    return links->up_count;
}

size_t cluster_links_bytes(const struct cluster_links *links) {
    size_t bytes = 0;
    LIST_FOR_EACH(at, &links->all) {
        const struct link *link = LIST_ENTRY(at, struct link, list);
        bytes += sizeof(*link) + link->stream.out.capacity;
        bytes += link->bus == NULL ? 0 : bus_link_bytes(link->bus);
    }
    return bytes;
}

size_t cluster_links_reply(struct cluster_links *links, struct reply *reply) {
    return link_rows_reply(&links->rows, reply);
}

/* ---- lifecycle ---- */

struct cluster_links *cluster_links_new(const struct cluster_links_plan *plan) {
    struct cluster_links *links = memory_alloc_zeroed(sizeof(*links));
    links->loop = plan->loop;
    links->traffic = plan->traffic;
    links->self = plan->self;
    links->process = (uint64_t)clock_wall_us();
    links->outlet = plan->outlet;
    links->settings = *plan->settings;
    list_init(&links->all);
    list_init(&links->active);
    list_init(&links->handshakes);
    link_rows_init(&links->rows);
    links->input = memory_alloc(READ_BYTES);
    return links;
}

void cluster_links_end(struct cluster_links *links) {
    cluster_listeners_close(&links->listeners);
    dials_free(&links->dials);
    end_all(links);
    close_ended(links);
}

void cluster_links_free(struct cluster_links *links) {
    cluster_links_end(links);
    link_rows_free(&links->rows);
    memory_free(links->input);
    memory_free(links);
}
