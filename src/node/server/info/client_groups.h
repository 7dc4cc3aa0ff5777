/* Client groups: the open connections of a survey, added up by application. Connections form a
 * group if they have the same host, user, client name and library.
 *
 *  1. The sums are exact for up to about 500 groups. Beyond that, a busier group can replace a less
 *     busy one, which then counts toward `others`.
 *  2. A forwarded client counts only on its entry node.
 *
 * Lifecycle: a zeroed struct is empty; add and merge; client_groups_settle(); client_groups_free().
 * The groups point to nothing of a worker, so any thread may read them.
 */
#ifndef TARN_SERVER_CLIENT_GROUPS_H
#define TARN_SERVER_CLIENT_GROUPS_H

#include "base/buffer.h"
#include "node/worker/connection/client_identity.h"

#define CLIENT_GROUPS_LISTED_MAX 64

struct command_entry;
struct connection;

struct client_group {
    uint64_t hash; /* of the identity */
    double commands_per_second;
    uint64_t connections;
    uint64_t blocked;
    uint64_t memory_bytes;
    bool sent_unknown; /* instead of last_command: that command does not exist */
    const struct command_entry *last_command; /* of the busiest connection, or NULL */
    struct client_identity identity;
};

struct client_groups {
    struct buffer rows;            /* of struct client_group */
    struct client_bucket *buckets; /* the index of the rows by hash; NULL without rows */
    struct client_group others;
};

/* Renews a connection's rate of commands, unless the last measurement is too recent. Call it on the
 * connection's home worker, and not while the connection is away. */
void client_groups_measure(struct connection *connection);
/* Adds a connection with its last measured rate. Call it on the connection's home worker. */
void client_groups_add_connection(struct client_groups *groups,
                                  const struct connection *connection);
void client_groups_merge(struct client_groups *groups, const struct client_groups *other);
/* Keeps the CLIENT_GROUPS_LISTED_MAX most important groups, and adds the rest to `others`. Nothing
 * may be added afterwards. */
void client_groups_settle(struct client_groups *groups);
void client_groups_free(struct client_groups *groups);

/* Returns the groups in no particular order, and sets their number. */
static inline struct client_group *client_groups_rows(const struct client_groups *groups,
                                                      size_t *count) {
    *count = groups->rows.length / sizeof(struct client_group);
    return (void *)groups->rows.bytes;
}

#endif
