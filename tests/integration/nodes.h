/* Nodes of a cluster for integration tests: real servers that meet.
 *
 *     struct server nodes[3];
 *     nodes_start(nodes, 3);
 *     nodes_meet(nodes, 3);
 *     nodes_stop(nodes, 3);
 */
#ifndef TARN_TESTS_INTEGRATION_NODES_H
#define TARN_TESTS_INTEGRATION_NODES_H

#include "tests/integration/barrier.h"
#include "tests/integration/server.h"

#define NODES_MAX 8
/* A machine with other work may hold a node up for longer than a lease of the default: it would be
 * replaced. */
#define NODE_TIMEOUT "--cluster-node-timeout 2000"

struct reply_text node_ask(const struct server *node, const char *command);

/* Asks until the answer has the part. */
#define node_expect_soon(...) node_expect_soon_with(PATIENCE, __VA_ARGS__)
void node_expect_soon_with(struct patience patience, const struct server *node, const char *part,
                           const char *command);

struct server node_start(const char *option);

void node_restart(struct server *node, const char *option);

/* Starts `count` nodes concurrently. `option` has further options, or is NULL. */
void nodes_start_with(struct server *nodes, size_t count, const char *option);

void nodes_start(struct server *nodes, size_t count);

/* All at once, so that none waits until the others can go on without it. */
void nodes_stop(struct server *nodes, size_t count);

/* The first node's CLUSTER MEET of another. */
void node_meet(const struct server *node, const struct server *other);

/* Each of them knows so many. */
void nodes_expect_count(const struct server *nodes, size_t count, size_t known);

void nodes_meet(const struct server *nodes, size_t count);

/* All of them vote on the map. Nodes become voters one after the other: of three, one can be lost
 * from then on. */
void nodes_expect_voters(const struct server *nodes, size_t count);

/* Its id, which is a text without a "+". */
struct reply_text node_id(const struct server *node);

#endif
