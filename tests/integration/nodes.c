#include "tests/integration/nodes.h"

struct reply_text node_ask(const struct server *node, const char *command) {
    redisContext *client = server_connect(node);
    struct reply_text text = client_ask(client, command);
    redisFree(client);
    return text;
}

void node_expect_soon_with(struct patience patience, const struct server *node, const char *part,
                           const char *command) {
    redisContext *client = server_connect(node);
    struct reply_text got = {.length = 0};
    for (;;) {
        got = client_ask(client, command);
        if (strstr(got.bytes, part) != NULL) {
            redisFree(client);
            return;
        }
        patience_wait(&patience, "port %d, %s: got '%s', without '%s'", node->port, command,
                      got.bytes, part);
    }
}

struct server node_start(const char *option) {
    return server_start("--cluster-enabled yes", NODE_TIMEOUT, option, NULL);
}

void node_restart(struct server *node, const char *option) {
    server_restart(node, "--cluster-enabled yes", NODE_TIMEOUT, option, NULL);
}

void nodes_start_with(struct server *nodes, size_t count, const char *option) {
    for (size_t i = 0; i < count; i++) {
        nodes[i] = (struct server){.pid = 0};
        server_launch(&nodes[i], "--cluster-enabled yes", NODE_TIMEOUT, option, NULL);
    }
    for (size_t i = 0; i < count; i++) {
        server_wait_ready(&nodes[i]);
    }
}

void nodes_start(struct server *nodes, size_t count) {
    nodes_start_with(nodes, count, NULL);
}

void nodes_stop(struct server *nodes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        kill(nodes[i].pid, SIGTERM);
    }
    for (size_t i = 0; i < count; i++) {
        server_expect_end(&nodes[i]);
    }
}

void node_meet(const struct server *node, const struct server *other) {
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER MEET 127.0.0.1 %d", other->port);
    struct reply_text got = node_ask(node, command);
    ck_assert_msg(strcmp(got.bytes, "+OK") == 0, "%s: %s", command, got.bytes);
}

void nodes_expect_count(const struct server *nodes, size_t count, size_t known) {
    char part[64];
    snprintf(part, sizeof(part), "cluster_known_nodes:%zu\r\n", known);
    for (size_t i = 0; i < count; i++) {
        node_expect_soon(&nodes[i], part, "CLUSTER INFO");
    }
}

void nodes_meet(const struct server *nodes, size_t count) {
    for (size_t i = 1; i < count; i++) {
        node_meet(&nodes[0], &nodes[i]);
    }
    nodes_expect_count(nodes, count, count);
}

void nodes_expect_voters(const struct server *nodes, size_t count) {
    char part[64];
    snprintf(part, sizeof(part), "tarn_cluster_voters:%zu\r\n", count);
    for (size_t i = 0; i < count; i++) {
        node_expect_soon(&nodes[i], part, "INFO cluster");
    }
}

struct reply_text node_id(const struct server *node) {
    return node_ask(node, "CLUSTER MYID");
}
