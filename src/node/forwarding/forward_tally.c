#include "node/forwarding/forward_tally.h"

#include "base/memory.h"
#include "node/forwarding/forward_link.h"

static_assert(FORWARD_TALLY_TROUBLE_BYTES == FORWARD_LINK_TROUBLE_BYTES, "no trouble is cut");

/* Adds each figure of `more` to the sum. */
static void add_traffic(struct forward_traffic *sum, const struct forward_traffic *more) {
    sum->requests += more->requests;
    sum->flights += more->flights;
    sum->timed_flights += more->timed_flights;
    sum->timed_us += more->timed_us;
    sum->sent_bytes += more->sent_bytes;
    sum->received_bytes += more->received_bytes;
    sum->link_failures += more->link_failures;
    sum->tunnels += more->tunnels;
}

/* Adds a row to the tally's row of the same node, or inserts the row at its place. */
static void add_peer(struct forward_tally *tally, const struct forward_peer *peer) {
    size_t count = 0;
    const struct forward_peer *known = forward_tally_peers(tally, &count);
    size_t at = 0;
    while (at < count && memcmp(known[at].id, peer->id, MAP_ID_BYTES) < 0) {
        at++;
    }
    const bool is_new = at == count || memcmp(known[at].id, peer->id, MAP_ID_BYTES) != 0;
    add_traffic(&tally->traffic, &peer->traffic);
    if (is_new) {
        buffer_append(&tally->peers, peer, sizeof(*peer));
    }
    struct forward_peer *row = (struct forward_peer *)(void *)tally->peers.bytes + at;
    if (is_new) {
        memmove(row + 1, row, (count - at) * sizeof(*row));
        *row = *peer;
        return;
    }
    add_traffic(&row->traffic, &peer->traffic);
    if (peer->state > row->state) {
        row->state = peer->state;
        memcpy(row->trouble, peer->trouble, sizeof(row->trouble));
    }
}

/* Whether the link's last error is outdated, because its node has since failed and recovered. */
static bool is_trouble_outdated(const struct forward_link *link) {
    return link->has_outlasted_failure && !link->is_node_failed;
}

/* The state of one dialled link. */
static enum forward_peer_state state_of(const struct forward_link *link) {
    if (link->state == LINK_UP) {
        return FORWARD_PEER_UP;
    }
    if (link->state == LINK_DOWN) {
        return link->is_denied && !is_trouble_outdated(link) ? FORWARD_PEER_REFUSED
                                                             : FORWARD_PEER_DOWN;
    }
    return FORWARD_PEER_CONNECTING;
}

/* Adds a link that the worker has dialled. */
static void add_dialled(struct forward_tally *tally, const struct forward_link *link) {
    const struct forward_link_figures *figures = &link->figures;
    struct forward_peer peer = {
        .state = state_of(link),
        .traffic = {.requests = figures->requests,
                    .flights = figures->flights,
                    .timed_flights = figures->timed,
                    .timed_us = figures->timed_us,
                    .sent_bytes = figures->sent_bytes,
                    .received_bytes = figures->received_bytes,
                    .link_failures = figures->failures,
                    .tunnels = link->mux.tunnels_count},
    };
    memcpy(peer.id, link->node, MAP_ID_BYTES);
    if (!is_trouble_outdated(link)) {
        memcpy(peer.trouble, link->trouble, strlen(link->trouble));
    }
    add_peer(tally, &peer);
}

void forward_tally_add(struct forward_tally *tally, const struct worker *worker) {
    const struct forwarding *forwarding = worker->forwarding;
    if (forwarding == NULL) {
        return;
    }
    tally->retries += forwarding->figures.retries;
    tally->timeouts += forwarding->figures.timeouts;
    tally->closed_clients += forwarding->figures.closed_clients;
    tally->transactions += forwarding->figures.transactions;
    tally->crossings += forwarding->figures.crossings;
    tally->served_requests += forwarding->figures.served;
    tally->fallbacks += forwarding->figures.fallbacks;
    if (forwarding->ordering_losses != NULL) {
        ordering_losses_collect(forwarding->ordering_losses, worker->steady_ms,
                                &tally->ordering_losses);
    }
    LIST_FOR_EACH(at, &forwarding->links) {
        const struct forward_link *link = LIST_ENTRY(at, struct forward_link, link);
        if (link->twin == NULL && link->is_dialled) {
            add_dialled(tally, link);
        } else if (link->twin == NULL) {
            tally->served_links++;
            tally->served_tunnels += link->mux.tunnels_count;
        }
    }
}

void forward_tally_merge(struct forward_tally *tally, const struct forward_tally *other) {
    tally->retries += other->retries;
    tally->timeouts += other->timeouts;
    tally->closed_clients += other->closed_clients;
    tally->transactions += other->transactions;
    tally->crossings += other->crossings;
    tally->served_requests += other->served_requests;
    tally->served_links += other->served_links;
    tally->served_tunnels += other->served_tunnels;
    tally->fallbacks += other->fallbacks;
    buffer_append_span(&tally->ordering_losses, buffer_span(&other->ordering_losses));
    size_t count = 0;
    const struct forward_peer *peers = forward_tally_peers(other, &count);
    for (size_t i = 0; i < count; i++) {
        add_peer(tally, &peers[i]);
    }
}

void forward_tally_free(struct forward_tally *tally) {
    buffer_free(&tally->peers);
    buffer_free(&tally->ordering_losses);
}

const char *forward_peer_state_name(enum forward_peer_state state) {
    static const char *const names[] = {
        [FORWARD_PEER_DOWN] = "down",
        [FORWARD_PEER_CONNECTING] = "connecting",
        [FORWARD_PEER_REFUSED] = "refused",
        [FORWARD_PEER_UP] = "up",
    };
    return names[state];
}

void forward_tally_reset(struct worker *worker) {
    struct forwarding *forwarding = worker->forwarding;
    if (forwarding == NULL) {
        return;
    }
    forwarding->figures = (struct forwarding_figures){.retries = 0};
    memory_free(forwarding->ordering_losses);
    forwarding->ordering_losses = NULL;
    LIST_FOR_EACH(at, &forwarding->links) {
        LIST_ENTRY(at, struct forward_link, link)->figures =
            (struct forward_link_figures){.requests = 0};
    }
}
