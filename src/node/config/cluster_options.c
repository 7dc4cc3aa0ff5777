#include "node/config/cluster_options.h"

#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_view.h"
#include "core/cluster/member/balance/balance_settings.h"
#include "core/store/store.h"

#define DNS_NAME_BYTES 254 /* the longest name, with its zero */

static const struct option_word endpoint_words[] = {
    {"ip", MAP_ENDPOINT_IP},
    {"hostname", MAP_ENDPOINT_HOSTNAME},
    {"unknown-endpoint", MAP_ENDPOINT_UNKNOWN},
    {NULL, 0},
};

static const struct option_word rebalance_words[] = {
    {"off", BALANCE_OFF},
    {"suggest", BALANCE_SUGGEST},
    {"auto", BALANCE_AUTO},
    {NULL, 0},
};

static const struct option_word replica_reads_words[] = {
    {"stale", REPLICA_READS_STALE},
    {"lease", REPLICA_READS_LEASE},
    {NULL, 0},
};

static bool fits(const char *text, size_t room, struct buffer *error) {
    if (strlen(text) < room) {
        return true;
    }
    buffer_format(error, "It may have %zu bytes at most", room - 1);
    return false;
}

/* Valkey takes any number of databases. One beyond our maximum counts as that maximum. */
static bool settle_databases(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    (void)error;
    int64_t *count = place;
    *count = *count < STORE_DATABASES_MAX ? *count : STORE_DATABASES_MAX;
    return true;
}

static bool settle_host_name(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *name = place;
    for (const char *byte = *name; *byte != '\0'; byte++) {
        bool is_letter = (*byte >= 'a' && *byte <= 'z') || (*byte >= 'A' && *byte <= 'Z');
        if (!is_letter && !(*byte >= '0' && *byte <= '9') && *byte != '-' && *byte != '.') {
            buffer_append_string(
                error, "Hostnames may only contain alphanumeric characters, hyphens or dots");
            return false;
        }
    }
    if (strlen(*name) >= MAP_NAME_BYTES) {
        buffer_format(error, "Hostnames must be less than %d characters", MAP_NAME_BYTES);
        return false;
    }
    return true;
}

/* Refuses bytes that have no place in a line of CLUSTER NODES. The map cuts a long name. */
static bool settle_word(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *name = place;
    for (const char *byte = *name; *byte != '\0'; byte++) {
        if (*byte <= ' ' || *byte > '~' ||
            strchr("!#$%&()*+:;<=>?@[]^{|},~/'\"\\", *byte) != NULL) {
            buffer_append_string(error, "Announced human node name contained invalid character");
            return false;
        }
    }
    return true;
}

/* An address, or a name. A long name travels as the hostname (core/cluster/map/map.h), so it must
 * be a valid one.
 */
static bool settle_ip(const struct option *row, void *place, struct buffer *error) {
    char *const *host = place;
    return strlen(*host) < MAP_IP_BYTES ||
           (fits(*host, DNS_NAME_BYTES, error) && settle_host_name(row, place, error));
}

/* Valkey takes any text. The map holds its beginning, which tools print: so no control bytes. */
static bool settle_zone(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *name = place;
    for (const char *byte = *name; *byte != '\0'; byte++) {
        if ((unsigned char)*byte < ' ' || *byte == '\x7f') {
            buffer_append_string(error, "It must not contain control characters");
            return false;
        }
    }
    return true;
}

/* The name is one word of Sentinel's events and of a line of INFO. */
static bool settle_sentinel_name(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *name = place;
    bool is_valid = **name != '\0';
    for (const char *byte = *name; *byte != '\0'; byte++) {
        is_valid = is_valid && *byte > ' ' && *byte <= '~' && *byte != ',';
    }
    if (!is_valid) {
        buffer_append_string(error, "It must be one word of ASCII characters, without a comma");
    }
    return is_valid;
}

static bool settle_secret(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *secret = place;
    return fits(*secret, LINKS_SECRET_BYTES, error);
}

static bool settle_voters(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const int64_t *voters = place;
    bool is_valid = *voters == 0 || (*voters >= 3 && *voters % 2 != 0);
    if (!is_valid) {
        buffer_append_string(error, "It must be 0, 3, 5 or 7");
    }
    return is_valid;
}

#define ROW(row_name, field, row_flags, row_default, row_help)                                     \
    .name = (row_name), .flags = (row_flags), .offset = offsetof(struct cluster_options, field),   \
    .default_text = (row_default), .help = (row_help)
#define BOOL(name, field, flags, normal, help)                                                     \
    { ROW(name, field, flags, normal, help), .type = OPTION_BOOL }
#define PORT(name, field, flags, help)                                                             \
    { ROW(name, field, flags, "0", help), .type = OPTION_INTEGER, .min = 0, .max = UINT16_MAX }
#define INTEGER(name, field, flags, normal, least, most, help)                                     \
    { ROW(name, field, flags, normal, help), .type = OPTION_INTEGER, .min = (least), .max = (most) }
#define STRING(name, field, settler, help)                                                         \
    { ROW(name, field, 0, "", help), .type = OPTION_STRING, .settle = (settler) }

static const struct option rows[] = {
    {.name = NULL, .help = "Cluster"},
    BOOL("cluster-enabled", enabled, OPTION_IMMUTABLE, "no",
         "Takes part in a cluster, at first one of its own."),
    INTEGER("cluster-node-timeout", node_timeout_ms, 0, "1000", 0, INT64_MAX,
            "Milliseconds of silence after which a node is down; what is below 200 or above 60000 "
            "counts as that. A primary whose node is silent for a quarter of it is replaced."),
    {ROW("cluster-voters", voters, 0, "0",
         "Nodes that decide on the map: 3, 5 or 7; 0 is as many of these as there are nodes for. "
         "They are chosen by themselves, over zones and hosts."),
     .type = OPTION_INTEGER, .min = 0, .max = 7, .settle = settle_voters},
    PORT("cluster-port", port, OPTION_IMMUTABLE,
         "Port for the other nodes; 0 is 10000 above port. It is 10000 above tls-port if the node "
         "starts with tls-cluster, or with port 0."),
    PORT("cluster-standalone-port", standalone_port, OPTION_IMMUTABLE,
         "Port for clients that do not know clusters; 0 is none. There the node acts as one "
         "standalone primary that has all keys."),
    PORT("sentinel-port", sentinel_port, OPTION_IMMUTABLE,
         "Port at which the node answers as a Sentinel; 0 is none. The node sends clients to the "
         "cluster-standalone-port of a primary."),
    {ROW("sentinel-name", sentinel_name, 0, "mymaster",
         "Name under which clients ask the Sentinel port for the primary. Set it on all nodes."),
     .type = OPTION_STRING, .settle = settle_sentinel_name},
    {ROW("sentinel-requirepass", sentinel_requirepass, OPTION_SENSITIVE, "",
         "Password for the Sentinel port. It gives no access to data, and a login as a user does "
         "as well. Without it anybody may ask that port for the addresses of the nodes."),
     .type = OPTION_STRING},
    PORT(
        "sentinel-replica-port", replica_port, OPTION_IMMUTABLE,
        "Port for clients that ask a Sentinel for a replica and insist on one; 0 is none. It works "
        "as cluster-standalone-port does, but the node calls itself a replica there."),
    {ROW("cluster-secret", secret, OPTION_SENSITIVE, "",
         "What the nodes of a cluster prove to each other that they know. Links that are there "
         "stay "
         "when it changes. Without one only nodes on this machine are spoken to."),
     .type = OPTION_STRING, .settle = settle_secret},
    BOOL("cluster-allow-unauthenticated-nodes", allow_unauthenticated_nodes, 0, "no",
         "Without a cluster-secret, whoever can reach the bus may join the cluster, read all and "
         "change all."),
    {ROW("cluster-link-sendbuf-limit", link_sendbuf_limit, 0, "0",
         "What may wait to be sent to a node before its link is closed; 0 is 64 MiB."),
     .type = OPTION_MEMORY, .min = 0, .max = INT64_MAX},
    STRING("cluster-announce-ip", announce_ip, settle_ip,
           "Address or name that a node gives of itself; empty is the address that the others see. "
           "A name of more than 45 characters is the node's hostname, too."),
    PORT("cluster-announce-port", announce_port, 0,
         "Port that a node gives of itself; 0 is the port it has, as for the next two."),
    PORT("cluster-announce-tls-port", announce_tls_port, 0,
         "TLS port that a node gives of itself."),
    PORT("cluster-announce-bus-port", announce_bus_port, 0,
         "Bus port that a node gives of itself."),
    PORT(
        "cluster-announce-standalone-port", announce_standalone_port, 0,
        "Port that Sentinel ports name in place of this node's cluster-standalone-port, behind NAT "
        "or in a container. 0 is the port itself, as for the next five."),
    PORT("cluster-announce-standalone-tls-port", announce_standalone_tls_port, 0,
         "Port that is named in place of this node's cluster-standalone-tls-port."),
    PORT("cluster-announce-sentinel-port", announce_sentinel_port, 0,
         "Port that is named in place of this node's sentinel-port."),
    PORT("cluster-announce-sentinel-tls-port", announce_sentinel_tls_port, 0,
         "Port that is named in place of this node's sentinel-tls-port."),
    PORT("cluster-announce-sentinel-replica-port", announce_replica_port, 0,
         "Port that is named in place of this node's sentinel-replica-port."),
    PORT("cluster-announce-sentinel-replica-tls-port", announce_replica_tls_port, 0,
         "Port that is named in place of this node's sentinel-replica-tls-port."),
    STRING(
        "cluster-announce-hostname", announce_hostname, settle_host_name,
        "Host name that a node gives of itself. Other nodes look for it there if it is silent at "
        "its address."),
    STRING("cluster-announce-human-nodename", announce_human_nodename, settle_word,
           "Name for people that a node gives of itself. Other nodes see up to 255 bytes of it."),
    STRING("availability-zone", availability_zone, settle_zone,
           "Where the node stands: what fails together has one name. Its first 63 bytes count."),
    {ROW("cluster-preferred-endpoint-type", preferred_endpoint_type, 0, "ip",
         "What clients are sent to."),
     .type = OPTION_ENUM, .words = endpoint_words},
    INTEGER("cluster-migration-barrier", migration_barrier, 0, "1", 0, INT32_MAX,
            "Replicas that a primary keeps when one moves."),
    BOOL("cluster-allow-replica-migration", allow_replica_migration, 0, "yes",
         "Replicas move to primaries that have none, and a primary to whom its last slot went."),
    {ROW("cluster-rebalance", rebalance, 0, "off",
         "With auto, the cluster moves slots by itself, so that each shard has its share of the "
         "data "
         "and the load. With suggest, CLUSTER REBALANCE only shows the moves. The leader's value "
         "counts, as for the next four, so set them on all nodes."),
     .type = OPTION_ENUM, .words = rebalance_words},
    INTEGER("cluster-rebalance-threshold", rebalance_threshold, 0, "10", 1, 100,
            "Slots move once the data of a shard is so many percent from its share."),
    INTEGER("cluster-rebalance-moves", rebalance_moves, 0, "2", 1, MAP_MOVES_RUNNING_MAX,
            "Moves that the balancer runs at once. A move has one source and one target."),
    {ROW("cluster-rebalance-rate", rebalance_rate, 0, "64mb",
         "Bytes per second that the balancer's moves copy together; 0 is no limit."),
     .type = OPTION_MEMORY, .min = 0, .max = INT64_MAX},
    INTEGER("cluster-rebalance-period", rebalance_period_ms, 0, "5000", 100, 3600000,
            "Milliseconds between two measurements of the slots. Slots move once the cluster was "
            "uneven three times in a row."),
    INTEGER("cluster-rebalance-weight", rebalance_weight, 0, "100", 0, UINT16_MAX,
            "Share of this node's shard beside the others, while the node is its primary. With 0 "
            "the node is leaving: the balancer moves all its slots away."),
    BOOL("cluster-require-full-coverage", require_full_coverage, 0, "yes",
         "Serves nothing while a slot is not covered."),
    {ROW("cluster-replica-no-failover", replica_no_failover, 0, "no",
         "As a replica it takes over by CLUSTER FAILOVER only."),
     .alias = "cluster-slave-no-failover", .type = OPTION_BOOL},
    {ROW("cluster-replica-reads", replica_reads, 0, "stale",
         "With lease, a replica answers a READONLY client only while it is as fresh as its "
         "primary, and writes wait for such replicas. Set it on all nodes."),
     .type = OPTION_ENUM, .words = replica_reads_words},
    BOOL("cluster-allow-reads-when-down", allow_reads_when_down, 0, "no",
         "Answers reads while the cluster is down."),
    BOOL("cluster-allow-pubsubshard-when-down", allow_pubsubshard_when_down, 0, "yes",
         "Serves sharded channels while the cluster is down."),
    {ROW("cluster-databases", databases, OPTION_IMMUTABLE, "1",
         "Databases below this number are spread over the slots. Each other one lies whole on the "
         "shard of slot 16383, for clients of cluster-standalone-port. A node that joins a "
         "cluster takes the cluster's number, which CLUSTER SET-DATABASES changes."),
     .type = OPTION_INTEGER, .min = 1, .max = INT32_MAX, .settle = settle_databases},
    BOOL("cluster-allow-cross-slot", allow_cross_slot, 0, "no",
         "Serves commands, transactions and scripts whose keys are in several slots of one shard. "
         "They are refused again once one of these slots has moved to another shard."),
};

const struct option_table cluster_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
