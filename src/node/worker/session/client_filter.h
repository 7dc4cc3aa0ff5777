/* Client filters: the arguments by which CLIENT LIST and CLIENT KILL choose clients. They are those
 * of Valkey 9, which include those of Redis.
 *
 * A client fits if it meets every condition. A condition that is given twice has its last value.
 * A filter points into the session's arguments. Thread: one for which all workers stand still.
 */
#ifndef TARN_WORKER_CLIENT_FILTER_H
#define TARN_WORKER_CLIENT_FILTER_H

#include "node/worker/connection/client_info.h"
#include "node/worker/request/session.h"

/* A connection, or a link. */
struct client {
    uint64_t id;
    enum client_type type;
    const char *peer;
    const char *own;
    const char *user;
    struct connection *connection; /* or NULL */
    const struct client_link *link;
};

enum client_trait {
    CLIENT_ID,
    CLIENT_TYPE,
    CLIENT_ADDRESS,
    CLIENT_OWN_ADDRESS,
    CLIENT_IP,
    CLIENT_USER,
    CLIENT_NAME,
    CLIENT_LIBRARY_NAME,
    CLIENT_LIBRARY_VERSION,
    CLIENT_DATABASE,
    CLIENT_FLAGS,
    CLIENT_CAPABILITIES,
    CLIENT_AGE,
    CLIENT_IDLE,
    CLIENT_TRAITS,
};

struct client_condition {
    const struct span *value; /* an argument; NULL: the condition is not given */
    int64_t number;           /* what the value means, or how many ids there are */
    int64_t *ids;             /* ID: sorted; owned */
};

struct client_filter {
    struct client_condition conditions[CLIENT_TRAITS][2]; /* the second one: with NOT- */
    bool skips_me;
};

/* Whether the word begins a condition. */
bool client_filter_knows(struct span word);
/* Adds the conditions from argument 2 on. False: the reply says what is wrong. */
bool client_filter_parse(struct session *session, struct client_filter *filter);
bool client_filter_fits(const struct client_filter *filter, const struct session *session,
                        const struct client *client);
void client_filter_free(struct client_filter *filter);

/* Whether the client has sent the running command, either directly or, for a cluster-wide command,
 * through its tunnel to this node. */
bool client_is_caller(const struct session *session, const struct client *client);

#endif
