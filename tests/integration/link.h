/* A replica in the test's own process: the handshake and the follower (core/replication/follower.h)
 * over a store of its own, with a log of which only the lineage and the end are kept.
 *
 *     struct replica *replica = replica_new(1);
 *     replica_connect(replica, &server);
 *     replica_catch_up(replica, client);     until its data is the primary's
 *     replica_free(replica);
 */
#ifndef TARN_TESTS_INTEGRATION_LINK_H
#define TARN_TESTS_INTEGRATION_LINK_H

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/oplog/segment.h"
#include "core/replication/applier.h"
#include "core/replication/follower.h"
#include "core/replication/handshake.h"
#include "core/store/image/debug_digest.h"
#include "tests/integration/server.h"

#define REPLICA_DATABASES 16

struct replica {
    struct store_options options;
    struct keyspace *keyspace;
    struct applier *applier;
    struct follower_log log;
    struct replica_slots slots;
    struct follower *follower;   /* NULL: not connected */
    const struct server *server; /* its primary, the last one */
    int fd;
    uint64_t turns;
    uint64_t cuts;
    uint64_t resets;
    uint64_t completes;
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
};

/* ---- lifecycle ---- */

struct replica *replica_new(unsigned char name);

void replica_disconnect(struct replica *replica);

void replica_free(struct replica *replica);

int64_t replica_now_ms(void);

/* Says the handshake; from here on it is a link. */
void replica_connect(struct replica *replica, const struct server *server);

/* ---- the link ---- */

void replica_say(struct replica *replica);

/* Reads what comes within so long, once, at most so many bytes. False: the primary has ended the
 * link. */
bool replica_listen(struct replica *replica, int wait_ms, size_t bytes_max);

struct follower_figures replica_figures(const struct replica *replica);

/* As replica_listen(), and the link goes on. */
void replica_listen_on(struct replica *replica, int wait_ms);

void replica_listen_until(struct replica *replica, enum follower_stage stage);

/* Until it is in the log, and its data is the primary's, which nobody changes any more; what a
 * writer that has ended had sent may be still to come. */
void replica_catch_up(struct replica *replica, redisContext *client);

/* Until the primary has ended the link. */
void replica_expect_end(struct replica *replica);

#endif
