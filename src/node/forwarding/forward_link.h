/* Forward link: a connection between two nodes that carries tunnels (core/forwarding/mux.h). Each
 * worker of a front dials one link to each node that it needs. The worker that accepts the
 * connection at the owner keeps the link, and is the home of its tunnels.
 *
 *   down -> connecting -> greeting -> up -> down
 *
 *  1. Tunnels may be used at once. Their frames wait until the link is up. If it never is, no
 *     request has run.
 *  2. A link ends when its socket fails, when the map calls its node failed, or when the peer is
 *     asked for a sign of life and is silent for cluster-forward-timeout. link_watch.h may end it
 *     sooner. Each end pings when it has not heard or sent anything for a fifth of the node
 *     timeout.
 *  3. A worker reaches its own node by a pair of links without a socket. So every request that
 *     cannot simply run here takes the same way, whoever owns its keys.
 *  4. A tunnel acts as any user. So the owner accepts a link only from a peer that has proved
 *     cluster-secret, or, without a secret, from a user with all rights, for as long as it has
 *     them.
 *  5. The entry node names its origin, and the owner serves only members (map_origin.h).
 *  6. Neither end accepts a node whose version is too old. The bus tells the versions.
 *
 * Thread: the worker's.
 */
#ifndef TARN_FORWARDING_FORWARD_LINK_H
#define TARN_FORWARDING_FORWARD_LINK_H

#include "core/cluster/map/map_origin.h"
#include "core/forwarding/mux.h"
#include "node/dial/node_greeting.h"
#include "node/forwarding/forwarding.h"

#define FORWARD_LINK_WORD "tarn-forward" /* of REPLCONF; the version follows */
#define FORWARD_LINK_VERSION "1"
/* A value of REPLCONF capa. The node ID, the group ID and the index follow without separators. */
#define FORWARD_LINK_ORIGIN "tarn-origin-"
#define FORWARD_LINK_ORIGIN_BYTES 128
#define FORWARD_LINK_READ_BYTES ((size_t)256 * 1024) /* in one read */
#define FORWARD_LINK_REST_MS 20                      /* between two dials */
#define FORWARD_LINK_DENIED_MS 250 /* between two dials if the node has refused the link */
#define FORWARD_LINK_PING_MS 1000  /* at most */
#define FORWARD_LINK_PINGS_PER_TIMEOUT 5
#define FORWARD_LINK_TROUBLE_BYTES 256

enum forward_link_state { LINK_DOWN, LINK_CONNECTING, LINK_GREETING, LINK_UP };

/* What a worker has sent to one node. */
struct forward_link_figures {
    uint64_t requests; /* that were answered */
    uint64_t flights;  /* that have landed ... */
    uint64_t timed;    /* ... so many of which were timed, and ... */
    uint64_t timed_us; /* ... took this long together. Blocking commands are left out */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t failures; /* dials that failed, and links that ended */
};

struct forward_link {
    struct list link;
    struct forwarding *forwarding;
    enum forward_link_state state;
    bool is_dialled; /* this end is the front */
    struct mux mux;
    struct stream stream;
    struct buffer unsent;      /* frames, while the link is not up or has no socket */
    struct forward_link *twin; /* the other end of a link to this node itself, or NULL */
    int64_t heard_ms;          /* steady_ms of the peer's last bytes, or of the dial */
    int64_t pinged_ms;         /* likewise, of this end's last question */
    int64_t unanswered_ms;     /* for how long the link has not worked: link_watch.h */
    int64_t spoke_ms;          /* steady_ms of this end's last bytes */

    /* Of an accepted link. */
    char *user;    /* whose rights it has; NULL: the peer has proved the secret */
    bool is_bound; /* it counts in node_counters.vacancy_promises */
    struct map_origin origin;

    /* Of a dialled link. */
    unsigned char node[MAP_ID_BYTES];
    struct node_dial dial;
    struct node_greeting greeting;
    struct replica_identity identity; /* borrowed from the options for each step of the dial */
    int64_t rests_until_ms;           /* monotonic: no dial before then */
    int64_t avoided_until_ms;         /* steady_ms: no replica reads before then */
    struct outage outage;
    bool is_late;   /* the node has missed a fanout's time limit, and has sent nothing since */
    bool was_up;    /* since the last dial */
    bool is_denied; /* the last dial was refused, and waiting does not help */
    bool has_outlasted_failure; /* the node has failed and recovered since the last dial */
    bool is_node_failed;        /* in the last topology */
    char trouble[FORWARD_LINK_TROUBLE_BYTES]; /* why the link is down, or "" */
    struct forward_link_figures figures;
};

static inline struct forward_link *forward_link_of(const struct tunnel *tunnel) {
    return LIST_ENTRY(tunnel->mux, struct forward_link, mux);
}

/* Whether a dialled link has failed, and has not come up since. A first dial is not a failure. */
static inline bool forward_link_has_failed(const struct forward_link *link) {
    return UNLIKELY(link->state != LINK_UP) && link->trouble[0] != '\0';
}

/* The link to this node of the worker's map. It is dialled if it is down and may be. No tunnel can
 * be opened while it stays down. */
struct forward_link *forward_link_to(struct forwarding *forwarding, uint16_t node);
/* Returns how to dial a peer, and fills `identity` from the node's current options. */
struct node_dial_plan forward_link_plan(const struct node *node, const struct map_node *peer,
                                        struct replica_identity *identity);
/* Ends a dialled link and its tunnels. The server log gets the reason. */
void forward_link_end(struct forward_link *link, const char *reason);
/* Appends the address of the link's node, as errors name it. */
void forward_link_name(const struct forward_link *link, struct buffer *text);

/* Writes this node's origin, and returns `word`. */
const char *forward_link_origin(const struct node *node, char word[FORWARD_LINK_ORIGIN_BYTES]);
/* Parses a peer's origin. Replies with an error and returns false unless this node serves it. */
bool forward_link_check_origin(struct session *session, struct span word,
                               struct map_origin *origin);
/* Runs REPLCONF tarn-forward VERSION capa ORIGIN. After the reply, the connection is a link. */
void forward_link_offer(struct session *session, bool has_secret);

/* ---- all links of a worker ---- */

/* Ends the links to nodes that have failed or left. True: the map is another one than at the last
 * call. */
bool forward_links_follow_map(struct forwarding *forwarding);
void forward_links_read(struct forwarding *forwarding);
void forward_links_write(struct forwarding *forwarding);
/* Asks for signs of life, and ends links that are silent or have lost their rights. */
void forward_links_cron(struct forwarding *forwarding);
void forward_links_free(struct forwarding *forwarding);

#endif
