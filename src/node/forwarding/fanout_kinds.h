/* Fanout kinds: the commands that need several nodes. docs/one-server.md tells what each promises,
 * and command_reach.c chooses the kind for a request.
 */
#ifndef TARN_FORWARDING_FANOUT_KINDS_H
#define TARN_FORWARDING_FANOUT_KINDS_H

#include "node/forwarding/fanout.h"

/* fanout_keys.c: reads of all keys of a spread database. */
extern const struct fanout_kind fanout_dbsize;
extern const struct fanout_kind fanout_keys;
extern const struct fanout_kind fanout_randomkey;
/* Takes one step toward the answers of all shards with slots to a read. `mode` has additional bits.
 * Returns true if all have answered without an error. Otherwise the fanout waits, or has ended. */
bool fanout_gather_shards(struct fanout *fanout, const struct queued_command *command,
                          unsigned mode);

/* fanout_scan.c and fanout_rdb.c */
extern const struct fanout_kind fanout_scan;
extern const struct fanout_kind fanout_rdb;

/* fanout_search.c: FT commands. */
extern const struct fanout_kind fanout_search;

/* fanout_scope.c: commands that cover all nodes, most only with cluster-standalone-scope
 * cluster. */
extern const struct fanout_kind fanout_scope_change;
extern const struct fanout_kind fanout_client_list;
extern const struct fanout_kind fanout_log_get;
extern const struct fanout_kind fanout_log_len;
/* Takes one step toward the answers of all nodes to a read, with a time limit. Returns true once no
 * answer is awaited; the first is then the entry node's. Otherwise the fanout waits, or has
 * ended. */
bool fanout_gather_nodes(struct fanout *fanout);

/* fanout_reports.c: HOTKEYS GET and the reports of LATENCY. */
extern const struct fanout_kind fanout_hot_keys;
extern const struct fanout_kind fanout_latency_latest;
extern const struct fanout_kind fanout_latency_history;
extern const struct fanout_kind fanout_latency_histogram;
extern const struct fanout_kind fanout_latency_text; /* of DOCTOR and of GRAPH */

/* fanout_info.c: INFO with the section "keyspace" or "persistence", or with cluster-wide
 * statistics. */
extern const struct fanout_kind fanout_info;
extern const struct fanout_kind fanout_cluster_info;
/* Sets transaction.saves before EXEC, which is then routed again. */
extern const struct fanout_kind fanout_saves_for_exec;

/* fanout_publish.c: PUBLISH and SPUBLISH. */
extern const struct fanout_kind fanout_publish;

/* fanout_pubsub.c */
extern const struct fanout_kind fanout_channels; /* and SHARDCHANNELS */
extern const struct fanout_kind fanout_numsub;   /* and SHARDNUMSUB */
extern const struct fanout_kind fanout_numpat;

/* fanout_changes.c: commands that every node, or every primary, is to run. */
extern const struct fanout_kind fanout_to_nodes;
extern const struct fanout_kind fanout_to_primaries;
extern const struct fanout_kind fanout_config_set;
extern const struct fanout_kind fanout_acl_deluser;
extern const struct fanout_kind fanout_script_load;
extern const struct fanout_kind fanout_kill; /* of SCRIPT and of FUNCTION */
extern const struct fanout_kind fanout_function_stats;
extern const struct fanout_kind fanout_lastsave;
/* Whether this node is running the client's ACL DELUSER. If the client's own user goes, the fanout
 * closes the client behind the reply. Also under a stop of all workers. */
bool fanout_awaits_deletion(const struct connection *connection);

/* fanout_wait.c: WAIT, WAITAOF and WAITSTANDBY. */
extern const struct fanout_kind fanout_wait;

#endif
