/* Nodes that have a standalone port and a Sentinel port.
 *
 *     struct server nodes[3];
 *     faces_start(nodes, 3, "--workers 3");
 *     faces_form(nodes, 3, 1);                       one shard: nodes[0] and two replicas
 *     redisContext *client = standalone_connect(&nodes[2]);
 *     nodes_stop(nodes, 3);
 *
 * node_restart() opens the same ports again.
 */
#ifndef TARN_TESTS_INTEGRATION_FACES_H
#define TARN_TESTS_INTEGRATION_FACES_H

#include "tests/integration/nodes.h"

#define FACES_SLOTS 16384

/* Starts a node with both ports. `option` has further options, or is NULL. */
struct server face_start(const char *option);

/* Starts `count` nodes with both ports. The nodes do not know each other yet. */
void faces_start(struct server *nodes, size_t count, const char *option);

/* Makes one cluster of the nodes. The first `shards` nodes become primaries with equal runs of
 * slots, so the last of them owns slot 16383. Each further node i becomes a replica of node
 * i % shards. Ends with barrier_cluster(). */
void faces_form(const struct server *nodes, size_t count, size_t shards);

/* The node as seen at its standalone port, for node_ask(), node_expect_soon() and the like. */
struct server standalone_of(const struct server *node);

/* The node as seen at its Sentinel port. */
struct server sentinel_of(const struct server *node);

/* Connects to the node's standalone port. */
redisContext *standalone_connect(const struct server *node);

/* Connects to the node's Sentinel port. */
redisContext *sentinel_connect(const struct server *node);

#endif
