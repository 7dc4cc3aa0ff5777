#include "tests/integration/barrier.h"

#include "tests/integration/nodes.h"

#define VOTERS_MAX 7 /* the meaning of cluster-voters 0 */

/* The text between `name` and the end of its line. */
static struct reply_text value_of(const struct reply_text *reply, const char *name) {
    const char *found = strstr(reply->bytes, name);
    ck_assert_msg(found != NULL, "no '%s' in '%.2000s'", name, reply->bytes);
    found += strlen(name);
    struct reply_text value = {.length = 0};
    reply_text_append(&value, found, strcspn(found, "\r\n"));
    return value;
}

static long long number_of(const struct reply_text *reply, const char *name) {
    return strtoll(value_of(reply, name).bytes, NULL, 10);
}

/* CLUSTER NODES without the fields that depend on the node that is asked. */
static struct reply_text topology_of(const struct server *node) {
    struct reply_text reply = node_ask(node, "CLUSTER NODES");
    ck_assert_msg(reply.length < sizeof(reply.bytes) - 1, "the topology is too long to compare");
    struct reply_text topology = {.length = 0};
    char *save = NULL;
    for (char *line = strtok_r(reply.bytes, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        char id[41];
        char primary[41];
        char epoch[21];
        int end = 0;
        ck_assert_msg(
            sscanf(line, "%40s %*s %*s %40s %*s %*s %20s %*s%n", id, primary, epoch, &end) == 3,
            "CLUSTER NODES: %s", line);
        char *migrations = strstr(line + end, " [");
        if (migrations != NULL) {
            *migrations = '\0';
        }
        char text[SERVER_REPLY_TEXT_BYTES];
        snprintf(text, sizeof(text), "%s %s %s%s\n", id, primary, epoch, line + end);
        reply_text_append(&topology, text, strlen(text));
    }
    return topology;
}

/* A node shows a change before it acknowledges it, so an agreed topology has all such changes. */
static void await_topology(struct patience *patience, const struct server *nodes, size_t count) {
    struct reply_text first = topology_of(&nodes[0]);
    for (size_t i = 1; i < count; i++) {
        const struct reply_text other = topology_of(&nodes[i]);
        if (strcmp(first.bytes, other.bytes) != 0) {
            patience_wait(patience, "the topologies differ: port %d has\n%sand port %d has\n%s",
                          nodes[0].port, first.bytes, nodes[i].port, other.bytes);
            first = topology_of(&nodes[0]);
            i = 0;
        }
    }
}

static long long offset_at_port(const struct server *servers, size_t count, long long port) {
    size_t i = 0;
    while (i < count && servers[i].port != port) {
        i++;
    }
    ck_assert_msg(i < count, "the primary at port %lld was not given to the barrier", port);
    const struct reply_text reply = node_ask(&servers[i], "INFO replication");
    return number_of(&reply, "\nmaster_repl_offset:");
}

static void await_replicas(struct patience *patience, const struct server *servers, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct reply_text reply = node_ask(&servers[i], "INFO replication");
        if (strstr(reply.bytes, "role:master") != NULL) {
            continue;
        }
        const long long offset =
            offset_at_port(servers, count, number_of(&reply, "\nmaster_port:"));
        while (strstr(reply.bytes, "master_link_status:up") == NULL ||
               number_of(&reply, "\nslave_repl_offset:") < offset) {
            patience_wait(patience, "the replica at port %d has not applied offset %lld:\n%s",
                          servers[i].port, offset, reply.bytes);
            reply = node_ask(&servers[i], "INFO replication");
        }
    }
}

/* The largest odd number that neither exceeds cluster-voters nor the number of nodes. */
static long long final_voters(const struct server *nodes, size_t count) {
    const struct reply_text reply = node_ask(&nodes[0], "CONFIG GET cluster-voters");
    const long long option = number_of(&reply, "cluster-voters ");
    const long long configured = option == 0 ? VOTERS_MAX : option;
    const long long most = configured < (long long)count ? configured : (long long)count;
    return most % 2 == 1 ? most : most - 1;
}

static void await_counters(struct patience *patience, const struct server *nodes, size_t count) {
    const long long voters = final_voters(nodes, count);
    struct reply_text first = {.length = 0};
    for (size_t i = 0; i < count;) {
        const struct reply_text reply = node_ask(&nodes[i], "INFO cluster");
        const struct reply_text leader = value_of(&reply, "tarn_cluster_leader:");
        first = i == 0 ? leader : first;
        if (leader.length > 0 && strcmp(leader.bytes, first.bytes) == 0 &&
            number_of(&reply, "tarn_cluster_voters:") == voters) {
            i++;
        } else {
            patience_wait(patience, "port %d does not report %lld voters and the leader '%s':\n%s",
                          nodes[i].port, voters, first.bytes, reply.bytes);
            i = 0;
        }
    }
}

static void await_service(struct patience *patience, const struct server *node) {
    redisContext *client = server_connect(node);
    while (!patience_try_text(patience, client_ask(client, "CLUSTER INFO").bytes, TEXT_CONTAINS,
                              "cluster_state:ok") ||
           !patience_try_text(patience, client_ask(client, "CLUSTER SHARDS").bytes, TEXT_LACKS,
                              "health loading")) {
    }
    redisFree(client);
}

void barrier_topology_with(struct patience patience, const struct server *nodes, size_t count) {
    await_topology(&patience, nodes, count);
}

void barrier_replicas_with(struct patience patience, const struct server *servers, size_t count) {
    await_replicas(&patience, servers, count);
}

void barrier_counters_with(struct patience patience, const struct server *nodes, size_t count) {
    await_counters(&patience, nodes, count);
}

void barrier_cluster_with(struct patience patience, const struct server *nodes, size_t count) {
    await_topology(&patience, nodes, count);
    if (count >= 3) {
        await_counters(&patience, nodes, count);
    }
    for (size_t i = 0; i < count; i++) {
        await_service(&patience, &nodes[i]);
    }
    await_replicas(&patience, nodes, count);
}
