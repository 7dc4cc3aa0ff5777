#include "node/config/cluster_options.h"

#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/map_view.h"
#include "core/cluster/member/formats/balance_settings.h"
#include "core/cluster/member/formats/peer_address.h"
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
    buffer_format(error, "The value must be at most %zu bytes long", room - 1);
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

/* Parses the words of cluster-sharded-databases. Returns false if they are invalid or missing. */
static bool parse_sharded(const struct option_list *list, struct database_set *sharded) {
    struct span words[OPTION_ARGUMENTS_MAX];
    ASSERT(list->count <= OPTION_ARGUMENTS_MAX);
    for (size_t i = 0; i < list->count; i++) {
        words[i] = span_of_string(list->items[i]);
    }
    return list->count > 0 && database_set_parse(sharded, words, list->count);
}

/* Accepts a set of databases, or an empty value. */
static bool settle_sharded(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const struct option_list *list = place;
    struct database_set sharded;
    const bool is_valid = list->count == 0 || parse_sharded(list, &sharded);
    if (!is_valid) {
        buffer_append_string(error, "The value must be " DATABASE_SET_SYNTAX);
    }
    return is_valid;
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
            buffer_append_string(error, "The value must not contain control characters");
            return false;
        }
    }
    return true;
}

/* Checks cluster-site, which appears in INFO and in metric labels. */
static bool settle_site(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    char *const *name = place;
    const bool is_valid = map_site_name_is_valid(span_of_string(*name));
    if (!is_valid) {
        buffer_format(error, "A site name has at most %d letters, digits, '-', '_' or '.'",
                      MAP_SITE_BYTES - 1);
    }
    return is_valid;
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
        buffer_append_string(
            error, "The name must be one word of printable ASCII characters, without commas");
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
        buffer_append_string(error, "The number of voters must be 0, 3, 5 or 7");
    }
    return is_valid;
}

/* Refuses malformed and repeated entries of cluster-peers. */
static bool settle_peers(const struct option *row, void *place, struct buffer *error) {
    (void)row;
    const struct option_list *list = place;
    uint64_t names[PEER_ADDRESSES_MAX];
    for (size_t i = 0; i < list->count; i++) {
        struct peer_address address;
        const char *reason = peer_address_parse(span_of_string(list->items[i]), &address);
        names[i] = address.name;
        for (size_t j = 0; reason == NULL && j < i; j++) {
            reason = names[j] == names[i] ? "it is listed twice" : NULL;
        }
        if (reason != NULL) {
            buffer_format(error, "Invalid peer '%s': %s", list->items[i], reason);
            return false;
        }
    }
    return true;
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
         "Runs the server in cluster mode. A new node starts as a single-node cluster until it "
         "joins another one."),
    {ROW("cluster-peers", peers, OPTION_IMMUTABLE | OPTION_MULTI | OPTION_NOT_REPEATED, "",
         "Addresses of all nodes of this site, including this one, as HOST:PORT. Append @BUSPORT "
         "for a node that sets cluster-port. Empty nodes with the same list form a cluster by "
         "themselves, added nodes join it, and a node that has lost its disk returns as a replica. "
         "Implies cluster-enabled yes."),
     .type = OPTION_LIST, .max = PEER_ADDRESSES_MAX, .settle = settle_peers},
    {ROW("cluster-remote-peers", remote_peers,
         OPTION_IMMUTABLE | OPTION_MULTI | OPTION_NOT_REPEATED, "",
         "Addresses of some nodes in the other site, in the format of cluster-peers. An empty node "
         "joins their cluster. Changes the default of cluster-bootstrap to no."),
     .type = OPTION_LIST, .max = PEER_ADDRESSES_MAX, .settle = settle_peers},
    INTEGER("cluster-copies", copies, OPTION_IMMUTABLE, "3", 1, 16,
            "Number of nodes per shard in this site, including the primary, when cluster-peers is "
            "set. With fewer peers, all of them form one shard. Lowering it does not change "
            "existing shards."),
    BOOL(
        "cluster-bootstrap", bootstrap, OPTION_IMMUTABLE, "yes",
        "Creates a new cluster when all cluster-peers are empty. With no, an empty node only joins "
        "an existing cluster, so that the loss of all disks is not mistaken for a first start."),
    INTEGER(
        "cluster-node-timeout", node_timeout_ms, OPTION_CRITICAL(11), "1000", 0, INT64_MAX,
        "Time in milliseconds after which an unreachable node is marked as failed. Values are "
        "clamped to the range 200 to 60000. An unreachable primary is replaced after a quarter of "
        "this time. A primary that is busy with one command is replaced after the full time, but "
        "not before 30 seconds. Values above 1000 extend the deadlines for connecting to "
        "other nodes. The lowest value in the cluster sets the heartbeat interval of all nodes."),
    BOOL("cluster-shared-config", shared_config, OPTION_IMMUTABLE, "no",
         "Stores changes to users and shared options in the cluster when they are made at the "
         "standalone port or with tarn-cluster. These overrides take precedence over the "
         "configuration file, survive restarts, and reach nodes that were down or join later. The "
         "default is yes if cluster-peers is set."),
    BOOL("cluster-ignore-overrides", ignore_overrides, OPTION_IMMUTABLE, "no",
         "Starts this node with only its own users and options, without the cluster's overrides. "
         "Pass it on the command line if an override has locked out the administrator. CONFIG "
         "REWRITE does not save it."),
    {ROW("cluster-voters", voters, 0, "0",
         "Number of nodes that vote on failovers and other changes to the cluster topology: 3, 5 "
         "or 7. With 0, the cluster uses the largest of these numbers for which it has enough "
         "nodes. Voters are chosen automatically and distributed across zones and hosts."),
     .type = OPTION_INTEGER, .min = 0, .max = 7, .settle = settle_voters},
    PORT(
        "cluster-port", port, OPTION_IMMUTABLE,
        "TCP port of the cluster bus, which nodes use to communicate with each other. 0 means port "
        "plus 10000, or tls-port plus 10000 if the node starts with tls-cluster yes or port 0."),
    PORT("cluster-standalone-port", standalone_port, OPTION_IMMUTABLE,
         "TCP port for clients without Redis Cluster support. On this port the node acts as a "
         "standalone primary that has all keys, and forwards requests to other shards as needed. 0 "
         "disables the port."),
    PORT("sentinel-port", sentinel_port, OPTION_IMMUTABLE,
         "TCP port on which the node emulates Redis Sentinel. Clients are directed to the "
         "cluster-standalone-port of a primary. 0 disables the port."),
    {ROW("sentinel-name", sentinel_name, OPTION_CRITICAL(10), "mymaster",
         "Master name that Sentinel clients use to look up the primary. Set the same name on all "
         "nodes."),
     .type = OPTION_STRING, .settle = settle_sentinel_name},
    {ROW("sentinel-requirepass", sentinel_requirepass, OPTION_SENSITIVE, "",
         "Password for the Sentinel port. It grants no access to data. Clients may also "
         "authenticate as an ACL user. If it is empty, any client can query that port for node "
         "addresses."),
     .type = OPTION_STRING},
    PORT("sentinel-replica-port", replica_port, OPTION_IMMUTABLE,
         "TCP port for Sentinel clients that require a replica. It works like "
         "cluster-standalone-port, except that the node reports its role as replica. 0 disables "
         "the port."),
    {ROW("cluster-secret", secret, OPTION_SENSITIVE, "",
         "Shared secret that cluster nodes use to authenticate each other. It must be the same on "
         "all nodes, and makes masterauth unnecessary. Changing it does not close existing "
         "connections; rotate it with cluster-alternate-secret. If it is empty, only nodes on the "
         "same machine (127.0.0.1 or ::1) are accepted, and a new node must know the cluster's "
         "password. Only a user with all permissions can read or change it."),
     .type = OPTION_STRING, .settle = settle_secret},
    {ROW("cluster-alternate-secret", alternate_secret, OPTION_SENSITIVE, "",
         "Second secret that this node accepts from other nodes while cluster-secret is being "
         "rotated. Outgoing connections always use cluster-secret. It has no effect if "
         "cluster-secret is empty."),
     .type = OPTION_STRING, .settle = settle_secret},
    BOOL("cluster-allow-unauthenticated-nodes", allow_unauthenticated_nodes, 0, "no",
         "Accepts nodes from other machines when cluster-secret is not set. Without a password, "
         "anyone who can reach the cluster bus port can then join the cluster, and read and modify "
         "all data."),
    {ROW("cluster-link-sendbuf-limit", link_sendbuf_limit, 0, "0",
         "Maximum amount of data queued for another node on the cluster bus. The connection is "
         "closed when the limit is exceeded. 0 means 64 MiB."),
     .type = OPTION_MEMORY, .min = 0, .max = INT64_MAX},
    STRING("cluster-announce-ip", announce_ip, settle_ip,
           "IP address or host name that this node advertises to clients and other nodes. If it is "
           "empty, the address that other nodes observe is used, or one from bind if the node does "
           "not listen on its source address. A name longer than 45 characters also becomes the "
           "node's hostname."),
    PORT("cluster-announce-port", announce_port, 0,
         "Client port that this node advertises, for use behind NAT or in a container. 0 "
         "advertises the listening port."),
    PORT("cluster-announce-tls-port", announce_tls_port, 0,
         "TLS port that this node advertises. 0 advertises tls-port."),
    PORT("cluster-announce-bus-port", announce_bus_port, 0,
         "Cluster bus port that this node advertises. 0 advertises the listening port."),
    PORT("cluster-announce-standalone-port", announce_standalone_port, 0,
         "Port advertised to Sentinel clients instead of this node's cluster-standalone-port, for "
         "use behind NAT or in a container. 0 advertises the listening port."),
    PORT("cluster-announce-standalone-tls-port", announce_standalone_tls_port, 0,
         "Port advertised to Sentinel clients instead of this node's cluster-standalone-tls-port. "
         "0 advertises the listening port."),
    PORT("cluster-announce-sentinel-port", announce_sentinel_port, 0,
         "Port advertised to Sentinel clients instead of this node's sentinel-port. 0 advertises "
         "the listening port."),
    PORT("cluster-announce-sentinel-tls-port", announce_sentinel_tls_port, 0,
         "Port advertised to Sentinel clients instead of this node's sentinel-tls-port. 0 "
         "advertises the listening port."),
    PORT("cluster-announce-sentinel-replica-port", announce_replica_port, 0,
         "Port advertised to Sentinel clients instead of this node's sentinel-replica-port. 0 "
         "advertises the listening port."),
    PORT("cluster-announce-sentinel-replica-tls-port", announce_replica_tls_port, 0,
         "Port advertised to Sentinel clients instead of this node's sentinel-replica-tls-port. 0 "
         "advertises the listening port."),
    STRING("cluster-announce-hostname", announce_hostname, settle_host_name,
           "Host name that this node advertises. Other nodes try this name if the node is "
           "unreachable at its IP address. Clients are redirected to it if "
           "cluster-preferred-endpoint-type is hostname."),
    STRING("cluster-announce-human-nodename", announce_human_nodename, settle_word,
           "Human-readable name that this node advertises. Other nodes see the first 255 bytes."),
    STRING("availability-zone", availability_zone, settle_zone,
           "Name of this node's failure domain, such as a rack or cloud zone. The cluster "
           "distributes voters and automatically placed replicas across zones. Only the first 63 "
           "bytes are significant. INFO and HELLO report it as availability_zone, so that clients "
           "can read from a nearby replica."),
    STRING("cluster-site", site, settle_site,
           "Name of this node's data center. A cluster has at most two. Nodes outside the home "
           "site are asynchronous standby replicas that never vote. A new node without this option "
           "is in the site named default."),
    {ROW("cluster-preferred-endpoint-type", preferred_endpoint_type, 0, "ip",
         "Selects the kind of node address that clients receive in redirections and in CLUSTER "
         "SLOTS."),
     .type = OPTION_ENUM, .words = endpoint_words},
    INTEGER("cluster-migration-barrier", migration_barrier, 0, "1", 0, INT32_MAX,
            "Minimum number of replicas that a primary keeps when one of them is automatically "
            "reassigned to another shard. A primary always keeps at least one."),
    BOOL("cluster-allow-replica-migration", allow_replica_migration, 0, "yes",
         "Allows replicas to be reassigned automatically to a shard that lacks one and, with "
         "cluster-peers, to separate copies that share a zone or host. Both the replica and its "
         "primary must allow it. Also makes a primary that loses its last slot a replica of the "
         "slot's new owner."),
    {ROW("cluster-rebalance", rebalance, OPTION_CRITICAL(15), "off",
         "Controls automatic rebalancing. With auto, the cluster migrates slots to even out data "
         "and load across shards. With suggest, CLUSTER REBALANCE only shows the proposed "
         "migrations. The cluster leader's value applies, so set it on all nodes."),
     .type = OPTION_ENUM, .words = rebalance_words},
    INTEGER("cluster-rebalance-threshold", rebalance_threshold, 0, "10", 1, 100,
            "Percentage by which a shard's data size may deviate from its target before "
            "rebalancing starts. Rebalancing continues until all shards are within a quarter of "
            "this percentage. The cluster leader's value applies."),
    INTEGER(
        "cluster-rebalance-moves", rebalance_moves, 0, "2", 1, MAP_MOVES_RUNNING_MAX,
        "Maximum number of concurrent slot migrations for automatic rebalancing. Each migration "
        "has one source shard and one target shard. The cluster leader's value applies."),
    {ROW("cluster-rebalance-rate", rebalance_rate, 0, "64mb",
         "Maximum combined transfer rate of automatic rebalancing, in bytes per second. 0 means no "
         "limit. Client writes during a migration are not counted, and a running migration keeps "
         "its rate. The cluster leader's value applies."),
     .type = OPTION_MEMORY, .min = 0, .max = INT64_MAX},
    INTEGER("cluster-rebalance-period", rebalance_period_ms, 0, "5000", 100, 3600000,
            "Interval in milliseconds at which the balancer measures the size and load of slots. "
            "Rebalancing starts after three consecutive measurements show an imbalance. The "
            "cluster leader's value applies."),
    INTEGER(
        "cluster-rebalance-weight", rebalance_weight, 0, "100", 0, UINT16_MAX,
        "Relative weight of this node's shard for rebalancing. With 0, the balancer migrates all "
        "slots off the shard. The primary's value applies, so give its replicas the same value."),
    INTEGER("cluster-unsafe-scripts-window", unsafe_scripts_window_seconds, OPTION_CRITICAL(16),
            "1296000", 0, INT32_MAX,
            "Number of seconds for which the node remembers a script that is unsafe to shard, with "
            "sample keys. With cluster-peers, such a script keeps the balancer from giving slots "
            "to a second shard. 0 disables recording. Set it on all nodes."),
    BOOL("cluster-require-full-coverage", require_full_coverage, OPTION_CRITICAL(12), "yes",
         "Stops serving all keys while any slot has no working primary."),
    {ROW("cluster-replica-no-failover", replica_no_failover, 0, "no",
         "Prevents automatic promotion of this replica. CLUSTER FAILOVER can still promote it, and "
         "it still counts toward write-quorum. If this replica might have acknowledged writes that "
         "the other replicas lack, they are not promoted either."),
     .alias = "cluster-slave-no-failover", .type = OPTION_BOOL},
    {ROW("cluster-replica-reads", replica_reads, 0, "stale",
         "Sets the consistency of READONLY reads on replicas. With stale, a replica may return "
         "outdated data, as in Redis. With lease, a replica serves reads only while it is up to "
         "date with its primary, and writes wait for such replicas. Set it on all nodes."),
     .type = OPTION_ENUM, .words = replica_reads_words},
    BOOL("cluster-allow-reads-when-down", allow_reads_when_down, 0, "no",
         "Allows reads while the cluster is down."),
    BOOL("cluster-allow-pubsubshard-when-down", allow_pubsubshard_when_down, 0, "yes",
         "Allows sharded Pub/Sub while the cluster is down."),
    {ROW("cluster-sharded-databases", sharded_databases, OPTION_IMMUTABLE | OPTION_MULTI, "",
         "Databases that are distributed across shards: numbers and ranges such as 0,2,5-9, or "
         "none. If empty, cluster-databases applies; with its default, nodes that have a "
         "standalone or Sentinel port keep all slots on one shard until you rebalance. Every other "
         "database is unsharded: it is "
         "stored entirely on the shard that owns slot 16383, and is available through "
         "cluster-standalone-port. Most cluster clients need database 0 to be sharded. A joining "
         "node adopts the cluster's set, which tarn-cluster databases shows and changes."),
     .type = OPTION_LIST, .max = OPTION_ARGUMENTS_MAX, .settle = settle_sharded},
    {ROW("cluster-databases", databases, OPTION_IMMUTABLE, "1",
         "Number of sharded databases, counted from database 0. With 0, no database is sharded. "
         "Ignored if cluster-sharded-databases is set. Values above 65536 are treated as 65536."),
     .type = OPTION_INTEGER, .min = 0, .max = INT32_MAX, .settle = settle_databases},
    BOOL("cluster-allow-cross-slot", allow_cross_slot, OPTION_CRITICAL(13), "no",
         "Allows commands, transactions and scripts to use keys in different slots of the same "
         "shard. On the standalone port, this matters only for scripts. Such a request stops "
         "working if a slot migration puts its keys on different shards."),
};

const struct option_table cluster_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};

bool cluster_options_get_sharded(const struct cluster_options *options,
                                 struct database_set *sharded) {
    if (parse_sharded(&options->sharded_databases, sharded)) {
        return true;
    }
    database_set_fill(sharded, (uint32_t)options->databases);
    return options->databases != 1;
}

void cluster_options_set_sharded(struct cluster_options *options,
                                 const struct database_set *sharded) {
    options->databases = sharded->prefix;
    if (options->sharded_databases.count == 0 && database_set_threshold(sharded) != 0) {
        return;
    }
    static const struct option list_row = {.type = OPTION_LIST};
    struct buffer text = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    database_set_format(sharded, &text);
    const bool is_set =
        option_parse_text(&list_row, &options->sharded_databases, buffer_span(&text), &error);
    ASSERT(is_set);
    buffer_free(&text);
}
