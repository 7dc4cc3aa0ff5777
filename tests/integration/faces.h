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
static inline struct server face_start(const char *option) {
    struct server node = {
        .port = server_free_port(),
        .standalone_port = server_free_port(),
        .sentinel_port = server_free_port(),
    };
    unit_folder_make(node.folder);
    node_restart(&node, option);
    return node;
}

/* Starts `count` nodes with both ports. The nodes do not know each other yet. */
static inline void faces_start(struct server *nodes, size_t count, const char *option) {
    for (size_t i = 0; i < count; i++) {
        nodes[i] = face_start(option);
    }
}

/* Makes one cluster of the nodes. The first `shards` nodes become primaries with equal runs of
 * slots, so the last of them owns slot 16383. Each further node i becomes a replica of node
 * i % shards. Returns when all nodes serve, and all replicas follow their primaries. */
static inline void faces_form(const struct server *nodes, size_t count, size_t shards) {
    char command[128];
    nodes_meet(nodes, count);
    for (size_t i = 0; i < shards; i++) {
        snprintf(command, sizeof(command), "CLUSTER ADDSLOTSRANGE %zu %zu",
                 i * FACES_SLOTS / shards, (i + 1) * FACES_SLOTS / shards - 1);
        node_expect_soon(&nodes[i], "+OK", command);
    }
    for (size_t i = shards; i < count; i++) {
        snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s",
                 node_id(&nodes[i % shards]).bytes);
        node_expect_soon(&nodes[i], "+OK", command);
    }
    for (size_t i = 0; i < count; i++) {
        node_expect_soon(&nodes[i], "cluster_state:ok", "CLUSTER INFO");
        if (i >= shards) {
            node_expect_soon(&nodes[i], "master_link_status:up", "INFO replication");
        }
    }
}

/* The node as seen at its standalone port, for node_ask(), node_expect_soon() and the like. */
static inline struct server standalone_of(const struct server *node) {
    struct server face = *node;
    face.port = node->standalone_port;
    return face;
}

/* The node as seen at its Sentinel port. */
static inline struct server sentinel_of(const struct server *node) {
    struct server face = *node;
    face.port = node->sentinel_port;
    return face;
}

/* Connects to the node's standalone port. */
static inline redisContext *standalone_connect(const struct server *node) {
    const struct server face = standalone_of(node);
    return server_connect(&face);
}

/* Connects to the node's Sentinel port. */
static inline redisContext *sentinel_connect(const struct server *node) {
    const struct server face = sentinel_of(node);
    return server_connect(&face);
}

#endif
