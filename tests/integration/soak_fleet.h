/* The cluster of a soak, and what can happen to its nodes and links.
 *
 * Two shards have three members each: nodes 0 to 2, and 3 to 5. All are in one network namespace of
 * the test's own, so their ports are fixed. Node N speaks to the others from 127.0.0.1N, and nft
 * drops packets between these addresses. Clients come from 127.0.0.1, and reach every node.
 *
 * Only the test's main thread starts and stops nodes: a server ends with the thread that began it.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_FLEET_H
#define TARN_TESTS_INTEGRATION_SOAK_FLEET_H

#define _GNU_SOURCE 1 /* networks.h needs it before any header of the system. */

#include "tests/integration/injection.h"
#include "tests/integration/networks.h"
#include "tests/integration/soak_link.h"
#include "tests/integration/tls.h"

#include <stdatomic.h>

#define SOAK_SHARDS 2
#define SOAK_MEMBERS 3
#define SOAK_NODES (SOAK_SHARDS * SOAK_MEMBERS)
#define SOAK_VOTERS 5
#define SOAK_SLOTS_PER_SHARD 8192
/* Of node 0. Replicas and moves use the ports of clients. */
#define SOAK_PORT 7000
#define SOAK_TLS_PORT 7100
#define SOAK_STANDALONE_PORT 7200
#define SOAK_STANDALONE_TLS_PORT 7300
#define SOAK_METRICS_PORT 7400
#define SOAK_BUS_PORT 17000
#define SOAK_POLL_MS 30
#define SOAK_PROBE_TIMEOUT_MS 1000

/* What each node starts with, and has again before each round. */
#define SOAK_OPTIONS(dashes)                                                                       \
    dashes "write-quorum 2 " dashes "write-quorum-timeout 1000 " dashes                            \
           "cluster-replica-reads lease " dashes "tls-replication yes"

enum soak_state { SOAK_RUNNING, SOAK_FROZEN, SOAK_ENDING, SOAK_DEAD };

struct soak_fleet {
    struct soak_journal journal;
    struct certificates certificates;
    SSL_CTX *tls; /* of clients */
    struct server nodes[SOAK_NODES];
    struct reply_text ids[SOAK_NODES];
    _Atomic enum soak_state states[SOAK_NODES];
    bool is_impaired[SOAK_NODES]; /* by a fault that may keep the node from serving clients */
};

static inline int soak_shard_of(int node) {
    return node / SOAK_MEMBERS;
}

/* The member that comes so many places behind the node in its shard. */
static inline int soak_sibling(int node, int distance) {
    return soak_shard_of(node) * SOAK_MEMBERS + (node + distance) % SOAK_MEMBERS;
}

static inline struct soak_address soak_plain(int node) {
    return (struct soak_address){.port = SOAK_PORT + node};
}

static inline struct soak_address soak_secure(const struct soak_fleet *fleet, int node) {
    return (struct soak_address){.port = SOAK_TLS_PORT + node, .tls = fleet->tls};
}

/* Returns the address of the node's standalone port, with or without TLS. */
static inline struct soak_address soak_standalone(const struct soak_fleet *fleet, int node,
                                                  bool is_secure) {
    return is_secure
               ? (struct soak_address){.port = SOAK_STANDALONE_TLS_PORT + node, .tls = fleet->tls}
               : (struct soak_address){.port = SOAK_STANDALONE_PORT + node};
}

/* Probes the node as a load balancer does: a timeout means that the node is not ready. */
static inline bool soak_is_ready(int node) {
    static const char request[] = "GET /health/ready HTTP/1.1\r\nHost: localhost\r\n\r\n";
    struct soak_link link;
    soak_link_open(&link, (struct soak_address){.port = SOAK_METRICS_PORT + node,
                                                .timeout_ms = SOAK_PROBE_TIMEOUT_MS});
    (void)send(link.fd, request, strlen(request), 0);
    const struct reply_text status = soak_link_read(&link);
    soak_link_close(&link);
    return strstr(status.bytes, " 200 ") != NULL;
}

static inline bool soak_is_running(const struct soak_fleet *fleet, int node) {
    return fleet->states[node] == SOAK_RUNNING;
}

/* ---- nodes ---- */

/* The members of a shard have different numbers of workers. The log of an earlier start stays. */
static inline void soak_spawn(struct soak_fleet *fleet, int node) {
    static const int workers[SOAK_NODES] = {3, 2, 3, 1, 3, 2};
    server_launch_in_place(
        &fleet->nodes[node], "--cluster-enabled yes --cluster-secret soak", NODE_TIMEOUT,
        soak_format("--bind 127.0.0.1 127.0.0.1%d --bind-source-addr 127.0.0.1%d", node, node).text,
        soak_format("--cluster-port %d --workers %d", SOAK_BUS_PORT + node, workers[node]).text,
        soak_format(
            "--cluster-standalone-port %d --cluster-standalone-tls-port %d --metrics-port %d",
            SOAK_STANDALONE_PORT + node, SOAK_STANDALONE_TLS_PORT + node, SOAK_METRICS_PORT + node)
            .text,
        tls_arguments(&fleet->certificates, SOAK_TLS_PORT + node, "good").text,
        "--tls-cluster yes --protected-mode no --enable-debug-command yes --shutdown-timeout 2",
        "--cluster-allow-cross-slot yes --cluster-allow-replica-migration no",
        "--log-segment-size 1mb", SOAK_OPTIONS("--"), NULL);
}

/* SIGKILL, SIGSTOP or SIGTERM. Only a running node is signalled. */
static inline void soak_signal(struct soak_fleet *fleet, int node, int signal_number) {
    if (!soak_is_running(fleet, node)) {
        return;
    }
    if (signal_number == SIGKILL) {
        fleet->states[node] = SOAK_DEAD;
        server_kill(&fleet->nodes[node]);
    } else if (signal_number == SIGSTOP) {
        fleet->states[node] = SOAK_FROZEN;
        server_pause(&fleet->nodes[node]);
    } else {
        fleet->states[node] = SOAK_ENDING;
        kill(fleet->nodes[node].pid, SIGTERM);
    }
}

#define SOAK_WAIT PATIENCE_WITH(.timeout_ms = SOAK_PATIENCE_MS / 2, .interval_ms = SOAK_POLL_MS)

/* Like patience_wait(), but also fails the test if a node has exited unexpectedly. */
static inline void soak_poll(const struct soak_fleet *fleet, struct patience *patience,
                             const char *trouble) {
    for (int node = 0; node < SOAK_NODES; node++) {
        int status = 0;
        ck_assert_msg(!soak_is_running(fleet, node) ||
                          waitpid(fleet->nodes[node].pid, &status, WNOHANG) == 0,
                      "node %d has ended by itself, with status %x", node, (unsigned)status);
    }
    patience_wait(patience, "%s", trouble);
}

/* Asks the node until its reply has the part. */
static inline void soak_expect_soon(const struct soak_fleet *fleet, int node, const char *part,
                                    struct soak_text request) {
    for (struct patience patience = SOAK_WAIT;;) {
        const struct reply_text reply = soak_ask(soak_plain(node), request.text);
        if (strstr(reply.bytes, part) != NULL) {
            return;
        }
        soak_poll(fleet, &patience,
                  soak_format("node %d answers %.100s without '%s': %.250s", node, request.text,
                              part, reply.bytes)
                      .text);
    }
}

/* ---- links ---- */

struct soak_cuts {
    bool drops[SOAK_NODES][SOAK_NODES]; /* by sender and receiver */
    bool is_data_only;                  /* the packets of the bus still pass */
    bool resets;                        /* the sender gets a TCP reset */
};

/* All cuts begin at one moment. Earlier cuts stay. */
static inline void soak_cut(const struct soak_cuts *cuts) {
    /* Ranges are needed: some versions of nft merge two adjacent != tests of single ports into one
     * comparison, which also matches the bus. */
    const struct soak_text bus =
        soak_format("%d-%d", SOAK_BUS_PORT, SOAK_BUS_PORT + SOAK_NODES - 1);
    const struct soak_text ports =
        soak_format("tcp sport != %s tcp dport != %s", bus.text, bus.text);
    FILE *nft = popen("nft -f -", "we");
    ck_assert_ptr_nonnull(nft);
    for (int i = 0; i < SOAK_NODES * SOAK_NODES; i++) {
        const int sender = i / SOAK_NODES;
        const int receiver = i % SOAK_NODES;
        if (cuts->drops[sender][receiver]) {
            fprintf(nft, "add rule ip soak cuts ip saddr 127.0.0.1%d ip daddr 127.0.0.1%d %s %s\n",
                    sender, receiver, cuts->is_data_only ? ports.text : "",
                    cuts->resets ? "tcp flags & rst == 0 reject with tcp reset" : "drop");
        }
    }
    ck_assert_msg(pclose(nft) == 0, "nft refuses the rules");
}

/* Restores all links, disks and clocks, and makes all nodes run again. */
static inline void soak_heal(struct soak_fleet *fleet) {
    soak_note(&fleet->journal, "all faults end");
    ck_assert_int_eq(system("nft flush chain ip soak cuts"), 0);
    for (int node = 0; node < SOAK_NODES; node++) {
        injection_heal_disk(&fleet->nodes[node]);
        injection_of(&fleet->nodes[node])->clock_offset_seconds = 0;
        fleet->is_impaired[node] = false;
        if (fleet->states[node] == SOAK_FROZEN) {
            server_resume(&fleet->nodes[node]);
            fleet->states[node] = SOAK_RUNNING;
        }
    }
    for (int node = 0; node < SOAK_NODES; node++) {
        int status = 0;
        if (fleet->states[node] == SOAK_ENDING) {
            ck_assert_int_gt(waitpid(fleet->nodes[node].pid, &status, 0), 0);
            ck_assert_msg(status == 0, "node %d has ended with status %x", node, (unsigned)status);
        }
        if (!soak_is_running(fleet, node)) {
            soak_spawn(fleet, node);
            server_wait_ready(&fleet->nodes[node]);
            fleet->states[node] = SOAK_RUNNING;
        }
    }
}

/* ---- the whole cluster ---- */

/* The first running member that calls itself the shard's primary, or -1. The search begins at any
 * member, since a primary that is cut off does not know of its successor. */
static inline int soak_find_primary(const struct soak_fleet *fleet, int shard, unsigned first) {
    for (int i = 0; i < SOAK_MEMBERS; i++) {
        const int node = soak_sibling(shard * SOAK_MEMBERS, (int)(first % SOAK_MEMBERS) + i);
        if (soak_is_running(fleet, node) &&
            soak_begins(soak_ask(soak_plain(node), "ROLE").bytes, "[master")) {
            return node;
        }
    }
    return -1;
}

/* Describes the primaries of a settled cluster. The replication IDs also reveal a failover that a
 * second one has reversed. */
static inline struct soak_text soak_describe_primaries(const struct soak_fleet *fleet) {
    struct soak_text text = {""};
    for (int shard = 0; shard < SOAK_SHARDS; shard++) {
        const int node = soak_find_primary(fleet, shard, 0);
        ck_assert_msg(node >= 0, "shard %d has no primary", shard);
        const struct reply_text reply = soak_ask(soak_plain(node), "INFO replication");
        const char *field = strstr(reply.bytes, "master_replid:");
        ck_assert_ptr_nonnull(field);
        text = soak_format("%s node %d (%.40s)", text.text, node, strchr(field, ':') + 1);
    }
    return text;
}

/* The leader of the voters; node 0 during an election. */
static inline int soak_find_leader(void) {
    int node = SOAK_NODES - 1;
    while (node > 0 &&
           strstr(soak_ask(soak_plain(node), "INFO cluster").bytes, "is_leader:1") == NULL) {
        node--;
    }
    return node;
}

/* Waits until the members of the shard have the same keys and values. */
static inline void soak_expect_equal_copies(const struct soak_fleet *fleet, int shard) {
    for (struct patience patience = SOAK_WAIT;;) {
        struct reply_text digests[SOAK_MEMBERS];
        bool are_equal = true;
        for (int i = 0; i < SOAK_MEMBERS; i++) {
            digests[i] = soak_ask(soak_plain(shard * SOAK_MEMBERS + i), "DEBUG DIGEST");
            are_equal &= digests[i].bytes[0] == '+';
            are_equal &= strcmp(digests[i].bytes, digests[0].bytes) == 0;
        }
        if (are_equal) {
            return;
        }
        soak_poll(fleet, &patience,
                  soak_format("the copies of shard %d stay different: %.60s, %.60s, %.60s", shard,
                              digests[0].bytes, digests[1].bytes, digests[2].bytes)
                      .text);
    }
}

/* Runs CONFIG SET on all nodes. */
static inline void soak_set_options(const struct soak_fleet *fleet, const char *options) {
    for (int node = 0; node < SOAK_NODES; node++) {
        soak_expect_soon(fleet, node, "+OK", soak_format("CONFIG SET %s", options));
    }
}

/* Waits until the cluster is whole: each node is ready and knows the quorum and all voters, each
 * replica is in sync, and the copies are equal. */
static inline void soak_settle(const struct soak_fleet *fleet) {
    for (int node = 0; node < SOAK_NODES; node++) {
        soak_expect_soon(fleet, node, "cluster_state:ok", soak_format("CLUSTER INFO"));
        soak_expect_soon(fleet, node, "tarn_cluster_quorum:2", soak_format("INFO cluster"));
        soak_expect_soon(fleet, node, soak_format("tarn_cluster_voters:%d", SOAK_VOTERS).text,
                         soak_format("INFO cluster"));
        soak_expect_soon(fleet, node, fleet->ids[node].bytes, soak_format("CLUSTER SLOTS"));
        for (struct patience patience = SOAK_WAIT; !soak_is_ready(node);) {
            soak_poll(fleet, &patience, soak_format("node %d does not become ready", node).text);
        }
    }
    for (int shard = 0; shard < SOAK_SHARDS; shard++) {
        soak_expect_equal_copies(fleet, shard);
    }
}

static inline void soak_fleet_join(struct soak_fleet *fleet) {
    for (int node = 0; node < SOAK_NODES; node++) {
        server_wait_ready(&fleet->nodes[node]);
        fleet->ids[node] = node_id(&fleet->nodes[node]);
    }
    for (int node = 1; node < SOAK_NODES; node++) {
        soak_expect_soon(fleet, 0, "+OK",
                         soak_format("CLUSTER MEET 127.0.0.1%d %d %d", node, SOAK_PORT + node,
                                     SOAK_BUS_PORT + node));
    }
    nodes_expect_count(fleet->nodes, SOAK_NODES, SOAK_NODES);
    for (int node = 0; node < SOAK_NODES; node++) {
        const int primary = soak_shard_of(node) * SOAK_MEMBERS;
        const int slot = soak_shard_of(node) * SOAK_SLOTS_PER_SHARD;
        soak_expect_soon(
            fleet, node, "+OK",
            node == primary
                ? soak_format("CLUSTER ADDSLOTSRANGE %d %d", slot, slot + SOAK_SLOTS_PER_SHARD - 1)
                : soak_format("CLUSTER REPLICATE %.40s", fleet->ids[primary].bytes));
    }
    barrier_topology(fleet->nodes, SOAK_NODES);
}

/* Enters a new network. False: this machine does not allow that, and the test counts as skipped. */
static inline bool soak_network_make(void) {
    const int network = networks_begin();
    if (network < 0) {
        unit_skip("no network of its own is allowed here");
        return false;
    }
    close(network);
    if (system("nft 'add table ip soak; "
               "add chain ip soak cuts { type filter hook input priority 0; }'") != 0) {
        unit_skip("nft is missing, or the kernel has no nftables");
        return false;
    }
    return true;
}

/* The thread must be in the network of soak_network_make(). */
static inline void soak_fleet_start(struct soak_fleet *fleet, FILE *journal) {
    *fleet = (struct soak_fleet){.journal = soak_journal_open(journal),
                                 .certificates = certificates_make(),
                                 .tls = SSL_CTX_new(TLS_client_method())};
    signal(SIGPIPE, SIG_IGN);
    injection_begin();
    SSL_CTX_use_certificate_chain_file(fleet->tls,
                                       certificates_path(&fleet->certificates, "good", "crt").text);
    SSL_CTX_use_PrivateKey_file(
        fleet->tls, certificates_path(&fleet->certificates, "good", "key").text, SSL_FILETYPE_PEM);
    for (int node = 0; node < SOAK_NODES; node++) {
        fleet->nodes[node].port = SOAK_PORT + node;
        unit_folder_make(fleet->nodes[node].folder);
        soak_note(&fleet->journal, "node %d is in %s", node, fleet->nodes[node].folder);
        soak_spawn(fleet, node);
    }
    soak_fleet_join(fleet);
    soak_settle(fleet);
}

static inline void soak_fleet_stop(struct soak_fleet *fleet) {
    nodes_stop(fleet->nodes, SOAK_NODES);
    SSL_CTX_free(fleet->tls);
    certificates_remove(&fleet->certificates);
}

#endif
