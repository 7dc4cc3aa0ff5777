/* Node dial: connects to another node's port for clients, and logs in there. A replica reaches its
 * primary this way, the source of a move its target, and a front the owner of a client's keys.
 *
 *   1. node_dial_begin(), then node_dial_poll() until the owner's stream is open.
 *   2. With a cluster secret, both sides prove that they know it (node_proof.h):
 *      node_dial_send_nonce(), node_dial_send_proof(), node_dial_peer_has_proved().
 *      Without one, node_dial_send_auth() logs in with masteruser and masterauth.
 *
 * Requests are appended to the stream. The owner sends them, reads the replies, and words errors.
 * Thread: the loop's. The identity must not change during a call: the replicator holds the
 * replica's mutex for that.
 */
#ifndef TARN_DIAL_NODE_DIAL_H
#define TARN_DIAL_NODE_DIAL_H

#include "base/io/lookup.h"
#include "base/io/stream.h"
#include "node/dial/node_proof.h"

struct tls;

/* How this node presents itself to other nodes, as its options say. */
struct replica_identity {
    char *user;
    char *password;
    char *announced_address;
    char *source_address;
    char *bound_addresses; /* base/io/bound_addresses.h */
    char *cluster_secret;  /* "": there is none */
    uint16_t announced_port;
    bool has_tls;   /* certificates are loaded */
    bool wants_tls; /* tls-replication */
};

/* A peer's ports for clients. 0: it has no such port. */
struct node_dial_ports {
    uint16_t plain;
    uint16_t tls;
};

/* Whether a link to these ports uses TLS. It does so unasked if the peer accepts nothing else. */
static inline bool node_dial_uses_tls(const struct replica_identity *identity, bool wants_tls,
                                      struct node_dial_ports ports) {
    return identity->has_tls && ports.tls != 0 && (wants_tls || ports.plain == 0);
}

/* What a dial borrows for its whole life. */
struct node_dial_owner {
    struct loop *loop;
    struct tls *const *tls; /* where the node has its certificates */
    const struct replica_identity *identity;
    struct stream *stream;
};

struct node_dial {
    struct loop *loop;
    struct tls *const *tls;
    const struct replica_identity *identity;
    struct stream *stream; /* the owner's */
    struct lookup *lookup;
    char host[NETWORK_HOST_BYTES]; /* for TLS, which checks the peer's name */
    bool uses_tls;
    struct raft_id peer;
    char nonce[HANDSHAKE_NONCE_BYTES];
    char peer_nonce[HANDSHAKE_NONCE_BYTES];
};

struct node_dial_plan {
    const char *host;
    uint16_t port;
    bool uses_tls;
    struct raft_id peer; /* the node that has to prove the secret */
    int64_t timeout_ms;  /* for each address of the host */
    /* If no name has to be resolved, node_dial_begin() opens the stream at once, on a socket that
     * is still connecting. The owner then watches the time. */
    bool may_open_early;
};

void node_dial_init(struct node_dial *dial, const struct node_dial_owner *owner);
void node_dial_destroy(struct node_dial *dial);

/* Both return NULL, or why there is no connection. The loop is woken when a poll is due. */
const char *node_dial_begin(struct node_dial *dial, const struct node_dial_plan *plan);
const char *node_dial_poll(struct node_dial *dial);
/* Gives up connecting, and closes the stream. */
void node_dial_hang_up(struct node_dial *dial);

/* Appends a request to a buffer, or to the stream. NULL ends WORDS. */
void node_dial_format(struct buffer *out, const char *const *words);
void node_dial_send(struct node_dial *dial, const char *const *words);
void node_dial_send_auth(struct node_dial *dial);
/* Returns the text of an error reply to AUTH, or a substitute if it may repeat the password. The
 * substitute keeps the code of an authentication error. */
struct span node_dial_redact(struct span reply, struct span password);
void node_dial_send_nonce(struct node_dial *dial);
/* REPLY is the text of the reply to the nonce. Returns false, and sends nothing, if the text is no
 * nonce or this node has no secret any more. */
bool node_dial_send_proof(struct node_dial *dial, struct span reply);
/* REPLY is the text of the reply to this node's proof. */
bool node_dial_peer_has_proved(const struct node_dial *dial, struct span reply);

#endif
