#include "tests/integration/faces.h"

struct server face_start(const char *option) {
    struct server node;
    faces_start(&node, 1, option);
    return node;
}

void faces_start(struct server *nodes, size_t count, const char *option) {
    for (size_t i = 0; i < count; i++) {
        nodes[i] = (struct server){.standalone_port = server_free_port(),
                                   .sentinel_port = server_free_port()};
        server_launch(&nodes[i], "--cluster-enabled yes", NODE_TIMEOUT, option, NULL);
    }
    for (size_t i = 0; i < count; i++) {
        server_wait_ready(&nodes[i]);
    }
}

void faces_form(const struct server *nodes, size_t count, size_t shards) {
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
    barrier_cluster(nodes, count);
}

struct server standalone_of(const struct server *node) {
    struct server face = *node;
    face.port = node->standalone_port;
    return face;
}

struct server sentinel_of(const struct server *node) {
    struct server face = *node;
    face.port = node->sentinel_port;
    return face;
}

redisContext *standalone_connect(const struct server *node) {
    const struct server face = standalone_of(node);
    return server_connect(&face);
}

redisContext *sentinel_connect(const struct server *node) {
    const struct server face = sentinel_of(node);
    return server_connect(&face);
}
