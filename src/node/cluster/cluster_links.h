/* Cluster links: this node's links to other nodes: sockets, the proof of the secret
 * (core/cluster/member/bus/bus_link.h), and who is to be connected.
 *
 *   accepted  ----\                           /---> up() ... receive() ... down()
 *   connected -----> [proving] --- proved ---/
 *                        \---- refused: a line in the log
 *
 * A pair of nodes has one link. Where both have connected, the one that the node with the smaller
 * id began stays; of two that one node began, the younger: both ends decide alike. A link is
 * not replaced by one from another process (core/cluster/member/bus/duplicate.h).
 *
 * Bounds
 *   proving    LINKS_PROVING_MAX that were accepted, or one for each target if these are more; the
 *              oldest makes way. Each ends after LINKS_PROOF_MS and the settings' extra time, and
 *              holds what is read in one go. TLS handshakes get a limited time in each step,
 *              and their progress extends the deadline a few times.
 *   proved     LINKS_PROVED_MAX. What waits to be sent: cluster-link-sendbuf-limit; a link with
 *              more is closed. What is read: one frame.
 *   silent     a link that brings nothing for so long as the settings say is closed; so each end
 *              sends a ping from time to time.
 *
 * Without a secret only peers at loopback addresses are let in, and connected, unless
 * cluster-allow-unauthenticated-nodes says otherwise. If this node has a password, a link then
 * counts as proving until the peer has logged in (core/cluster/member/bus/bus_login.h).
 *
 * TLS. A node with certificates accepts links with and without TLS; the first byte tells which.
 * With tls-cluster it has plain links only while the map has a node without a TLS port, which may
 * know no other way. So a cluster can switch node by node.
 *
 * Thread: the cluster's, but for cluster_links_reply().
 */
#ifndef TARN_CLUSTER_CLUSTER_LINKS_H
#define TARN_CLUSTER_CLUSTER_LINKS_H

#include "base/io/tls/tls.h"
#include "base/protocol/reply.h"
#include "core/cluster/member/bus/bus_login.h"
#include "node/cluster/cluster_listeners.h"
#include "node/cluster/cluster_traffic.h"
#include "node/cluster/link_trials.h"
#include "node/config/cluster_options.h"

#define LINKS_PROVING_MAX 64
#define LINKS_PROVED_MAX (MAP_NODES_MAX - 1)
#define LINKS_PROOF_MS 2000
/* The limit of what waits where cluster-link-sendbuf-limit is 0. */
#define LINKS_WAITING_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* Refusals are told at most so often. */
#define LINKS_TELL_MS 1000

struct cluster_links;

/* Called from within cluster_links_step(); cluster_links_send() and cluster_links_set_targets() may
 * be called from them. */
struct cluster_links_outlet {
    void *context;
    /* A link with another host has been authenticated at this local address. Comes first. */
    void (*outward)(void *context, const char *ip);
    /* A link that this node dialed has been authenticated. Precedes up(). */
    void (*dialed)(void *context, int fd, const struct raft_id *id, uint64_t peer_name);
    /* The link to a node is there, or is another one; ip and port (0: it is not known) as it was
     * connected. */
    void (*up)(void *context, const struct raft_id *id, const char *ip, uint16_t bus_port);
    /* is_dead: the node's address refuses connections. May come where no link was. */
    void (*down)(void *context, const struct raft_id *id, bool is_dead);
    /* False: that is no message of this version; the link is closed. */
    bool (*receive)(void *context, const struct raft_id *id, unsigned kind, struct span body);
    /* Appends the briefing for a process that is refused as a duplicate. */
    void (*brief)(void *context, struct buffer *out);
    /* Whether the node's link gives way to another process with the same ID. */
    bool (*yields)(void *context, const struct raft_id *id);
    struct bus_membership (*membership)(void *context, const struct raft_id *id);
    /* The login on a link that this node dialed has failed, at either end. */
    void (*denied)(void *context, const char *ip, uint16_t bus_port);
};

struct cluster_links_settings {
    char secret[LINKS_SECRET_BYTES]; /* "": there is none */
    char alternate_secret[LINKS_SECRET_BYTES];
    bool allows_anybody; /* without a secret, too */
    struct tls *tls;     /* NULL: this node does not speak TLS */
    bool wants_tls;      /* tls-cluster */
    bool has_tls_port;
    struct link_trials *trials; /* never changes */
    uint64_t silence_ms;
    uint64_t extra_ms; /* added to LINKS_PROOF_MS; see struct member_timing */
    uint64_t dial_extra_ms;
    size_t waiting_bytes_max;
    char source_ip[MAP_IP_BYTES]; /* "": the kernel's choice */
};

struct cluster_links_plan {
    struct loop *loop;
    struct cluster_traffic *traffic;
    struct raft_id self;
    struct cluster_links_outlet outlet;
    const struct cluster_links_settings *settings;
};

struct cluster_links *cluster_links_new(const struct cluster_links_plan *plan);
/* Ends all links, and allows no new ones under this ID. May be called from a link callback. */
void cluster_links_withdraw(struct cluster_links *links);
void cluster_links_free(struct cluster_links *links);
/* As cluster_listeners_take(). */
void cluster_links_listen(struct cluster_links *links, const struct cluster_sockets *sockets);
/* Closes all, listeners too. */
void cluster_links_end(struct cluster_links *links);

/* Links that are there stay, except for plain ones when TLS is switched on. */
void cluster_links_configure(struct cluster_links *links,
                             const struct cluster_links_settings *settings);
const struct cluster_links_settings *cluster_links_settings(const struct cluster_links *links);
/* Sets the passwords that admit a node. Ends the links of other clusters' nodes that lack one. */
void cluster_links_set_passwords(struct cluster_links *links,
                                 const struct bus_passwords *passwords);
/* Pings idle links often enough for a peer with this cluster-node-timeout. */
void cluster_links_set_peer_timeout(struct cluster_links *links, uint64_t timeout_ms);
/* Whether the bus uses TLS when it connects to a node, which may lack a TLS port. */
bool cluster_links_dials_by_tls(const struct cluster_links_settings *settings, bool lacks_tls);
/* This node has another id, or another address: all links begin anew. */
void cluster_links_rename(struct cluster_links *links, const struct raft_id *self);
/* Whom to be linked with. */
void cluster_links_set_targets(struct cluster_links *links, const struct member_target *targets,
                               size_t count);
/* NULL, or why there can be no link to that address: with its code word. */
const char *cluster_links_refusal(const struct cluster_links *links, const char *ip);

/* To a node that is linked; else it is dropped. */
void cluster_links_send(struct cluster_links *links, const struct raft_id *id, enum bus_kind kind,
                        struct span body);
/* Returns the number of Pub/Sub messages since the last call that found no link, or whose link
 * ended before its send buffer was empty. */
uint64_t cluster_links_take_dropped(struct cluster_links *links);

/* What was read, and what is due; then, behind all that was to be said, sends. */
void cluster_links_step(struct cluster_links *links, uint64_t now_ms);
void cluster_links_flush(struct cluster_links *links, uint64_t now_ms);
/* Sends what is there to be said, in between; no link ends by it, so it may be called whenever
 * cluster_links_send() may. */
void cluster_links_hurry(struct cluster_links *links);
/* When the next step is needed, if nothing happens before. */
uint64_t cluster_links_due_ms(const struct cluster_links *links);

/* Nodes that are linked, and what all links hold. */
size_t cluster_links_count(const struct cluster_links *links);
size_t cluster_links_bytes(const struct cluster_links *links);

/* Rows of CLUSTER LINKS; answers how many. Any thread. */
size_t cluster_links_reply(struct cluster_links *links, struct reply *reply);

#endif
