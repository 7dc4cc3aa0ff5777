/* Bus login: decides which peers may use a link if there is no cluster-secret. Pure functions.
 *
 * After the handshake of bus_link.h, each end sends one login: an authentication code for each of
 * its keys. A key is derived either from a user's name and password hash, or from the cluster's ID.
 * So a new node needs a password, and a member stays admitted whatever happens to the passwords.
 *
 *  1. A node requires a login if a user who may run CLUSTER MEET has a password, and no such user
 *     is nopass. It then sends and takes no other frame until one of the peer's codes matches.
 *  2. The connector sends its login first. An acceptor that requires a login answers only a valid
 *     one, so a stranger gets nothing with which to test guesses of a password.
 *  3. A code covers both hellos and the sender's end, so it cannot be replayed or reflected.
 *  4. A node of 0.5.0 sends no login. It is a member if its first message has the cluster's ID.
 *     An empty node also trusts such a node if it has dialed it, so it can join an older cluster.
 *  5. A link that has no current password ends when its peer is no longer a member.
 *
 * A login is the body of a ping, which earlier versions ignore: BUS_PING_LOGIN, and then HMAC_BYTES
 * for each code.
 */
#ifndef TARN_MEMBER_BUS_LOGIN_H
#define TARN_MEMBER_BUS_LOGIN_H

#include "base/hash/sha256.h"
#include "core/cluster/member/bus/bus_link.h"

/* Further passwords do not admit a node. Those of the default user come first. */
constexpr size_t BUS_PASSWORDS_MAX = 256;
constexpr size_t BUS_CLUSTER_IDS_MAX = 16;

#define BUS_PING_LOGIN "login:"
/* The body of the last ping on a link whose login has failed. */
#define BUS_PING_DENIED "denied"
#define BUS_LOGIN_ERROR                                                                            \
    "ERR Node authentication failed. Give both nodes the same password for a user who may run "    \
    "CLUSTER MEET, or the same cluster-secret. Upgrade a new node that runs 0.5.0 first"

struct command_entry;
struct users;

struct bus_key {
    unsigned char bytes[SHA256_BYTES];
};

/* The login from masteruser and masterauth. */
struct bus_own_login {
    struct bus_key key;
    bool is_set;
    bool is_valid_here; /* otherwise it may be outdated, and only an empty node accepts it */
};

/* Zeroed: the node has no passwords, and requires no login. */
struct bus_passwords {
    bool is_required;
    struct bus_own_login own;
    size_t count;
    struct bus_key keys[BUS_PASSWORDS_MAX];
};

/* An empty USER means the default user, and an empty PASSWORD means no login. */
struct bus_own_login bus_own_login_of(const struct users *users, const char *user,
                                      const char *password);
/* MEET is the entry of CLUSTER MEET in the command table. */
void bus_passwords_read(struct bus_passwords *passwords, const struct users *users,
                        const struct command_entry *meet, const struct bus_own_login *own);

/* What this node's cluster means for one peer. */
struct bus_membership {
    struct raft_id ids[BUS_CLUSTER_IDS_MAX]; /* of the cluster, and of those that it succeeds */
    size_t count;
    bool has_peer;  /* in the topology */
    bool is_vacant; /* this node is alone, and has no slots */
};

enum bus_grant : uint8_t {
    BUS_GRANT_MEMBER, /* also of a link that began while no login was required */
    BUS_GRANT_PASSWORD,
    BUS_GRANT_TRUSTED, /* by cluster-secret, or by rule 4 */
};

/* Why a link was admitted. */
struct bus_login {
    enum bus_grant grant;
    struct bus_key key;     /* of BUS_GRANT_PASSWORD */
    struct raft_id cluster; /* the last ID in the peer's messages that was this cluster's */
};

/* The arguments are borrowed for one call. The link has completed its handshake. */
struct bus_login_context {
    const struct bus_link *link;
    const struct bus_passwords *passwords;
    struct bus_membership membership;
    bool is_connector;
};

/* Appends the body of this end's login. */
void bus_login_write(const struct bus_login_context *context, struct buffer *out);
/* Appends the body of a BUS_MEMBER frame that makes the CLUSTER MEET of a 0.5.0 peer fail. */
void bus_login_write_refusal(struct buffer *out);

enum bus_verdict : uint8_t {
    BUS_LOGIN_PENDING, /* the frame is to be dropped */
    BUS_LOGIN_ADMITTED,
    BUS_LOGIN_DENIED,
};

/* Judges a frame from a peer that is not admitted yet. */
[[nodiscard]] enum bus_verdict bus_login_take(struct bus_login *login,
                                              const struct bus_login_context *context,
                                              const struct bus_frame *frame);

/* Rule 5 after a change of the passwords. Returns whether the link may stay. */
[[nodiscard]] bool bus_login_review(struct bus_login *login,
                                    const struct bus_login_context *context);
/* Rule 5 for a frame. The first function is cheap, and tells whether the second must be asked. */
[[nodiscard]] bool bus_login_doubts(const struct bus_login *login,
                                    const struct bus_passwords *passwords,
                                    const struct bus_frame *frame);
[[nodiscard]] bool bus_login_permits(struct bus_login *login,
                                     const struct bus_login_context *context,
                                     const struct bus_frame *frame);

#endif
