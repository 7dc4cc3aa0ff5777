/* The options of a node in a cluster: cluster-* and what Redis calls them. Rules as in
 * options.h. */
#ifndef TARN_CONFIG_CLUSTER_OPTIONS_H
#define TARN_CONFIG_CLUSTER_OPTIONS_H

#include "base/option.h"

#define LINKS_SECRET_BYTES 256 /* of cluster-secret, with its zero */

enum replica_reads { REPLICA_READS_STALE, REPLICA_READS_LEASE };

struct cluster_options {
    bool enabled;
    struct option_list peers;
    struct option_list remote_peers;
    int64_t copies;
    bool bootstrap;
    bool shared_config;
    bool ignore_overrides;
    int64_t node_timeout_ms;
    int64_t voters;
    int64_t databases; /* this and the next: cluster_options_get_sharded() */
    struct option_list sharded_databases;
    int64_t port; /* for the other nodes; 0: CLUSTER_BUS_PORT_DISTANCE above the clients' */
    char *secret; /* "": there is none */
    char *alternate_secret; /* accepted in addition to `secret`; "": there is none */
    bool allow_unauthenticated_nodes;
    int64_t link_sendbuf_limit; /* 0: LINKS_WAITING_BYTES_MAX */
    char *announce_ip;          /* "": what others see */
    int64_t announce_port;      /* 0: the port itself, likewise the next two */
    int64_t announce_tls_port;
    int64_t announce_bus_port;
    int64_t standalone_port; /* 0: none. The ports with TLS are in struct tls_options */
    int64_t sentinel_port;
    int64_t replica_port;
    int64_t announce_standalone_port; /* 0: the port itself, likewise the next five */
    int64_t announce_standalone_tls_port;
    int64_t announce_sentinel_port;
    int64_t announce_sentinel_tls_port;
    int64_t announce_replica_port;
    int64_t announce_replica_tls_port;
    char *sentinel_name;
    char *sentinel_requirepass; /* "": questions at the Sentinel port need no login */
    char *announce_hostname;
    char *announce_human_nodename;
    char *availability_zone;
    char *site;
    int preferred_endpoint_type; /* enum map_endpoint */
    int64_t migration_barrier;
    bool allow_replica_migration;
    int rebalance; /* enum balance_mode */
    int64_t rebalance_weight;
    int64_t rebalance_threshold; /* percent */
    int64_t rebalance_moves;
    int64_t rebalance_rate; /* bytes per second; 0: no limit */
    int64_t rebalance_period_ms;
    int64_t unsafe_scripts_window_seconds;
    bool require_full_coverage;
    bool allow_reads_when_down;
    bool allow_pubsubshard_when_down;
    bool replica_no_failover;
    bool allow_cross_slot;
    int replica_reads; /* enum replica_reads */
};

extern const struct option_table cluster_option_table;

struct database_set;

/* Computes the sharded databases from cluster-sharded-databases, or else from cluster-databases.
 * Returns false if both options have their defaults. */
bool cluster_options_get_sharded(const struct cluster_options *options,
                                 struct database_set *sharded);
/* Makes both options describe the set. cluster-sharded-databases stays empty if it is empty and
 * cluster-databases suffices, so that earlier versions can read a rewritten config file. */
void cluster_options_set_sharded(struct cluster_options *options,
                                 const struct database_set *sharded);

#endif
