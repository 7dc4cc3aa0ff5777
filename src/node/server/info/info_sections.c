#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* RUSAGE_THREAD */
#endif

#include "base/build_commit.h"
#include "base/io/clock.h"
#include "base/numbers.h"
#include "base/units.h"
#include "core/commands/redis_version.h"
#include "node/cluster/cluster.h"
#include "node/cluster/member_options.h"
#include "node/config/config_overrides.h"
#include "node/config/process.h"
#include "node/moves/migrate/migrate.h"
#include "node/moves/move_progress.h"
#include "node/replication/link_clients.h"
#include "node/server/info/figures.h"
#include "node/server/info/info.h"
#include "node/server/info/memory_figures.h"
#include "node/server/memory_limit.h"
#include "node/snapshot/replication.h"
#include "node/worker/request/script_evidence.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/state/read_leases.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#define KIB 1024.0

static const char *supervised_name(const struct server_options *options) {
    if (!process_is_supervised(options->supervised)) {
        return "no";
    }
    return getenv("NOTIFY_SOCKET") != NULL ? "systemd" : "upstart";
}

void info_server_as(struct buffer *info, struct server *server, const struct tally *tally,
                    const struct info_identity *identity) {
    const int64_t uptime_s = (clock_monotonic_us() - server->started_us) / US_PER_SECOND;
    struct utsname name;
    char os[256] = "";
    if (uname(&name) == 0) {
        snprintf(os, sizeof(os), "%s %s %s", name.sysname, name.release, name.machine);
    }
    info_text(info, "redis_version", REDIS_VERSION);
    info_text(info, "tarn_version", SERVER_VERSION);
    info_text(info, "tarn_commit", build_commit.name);
    info_text(info, "redis_git_sha1", build_commit.sha);
    info_text(info, "redis_git_dirty", build_commit.is_dirty ? "1" : "0");
    info_text(info, "redis_build_id", "0");
    info_text(info, "redis_mode", identity->mode);
    info_text(info, "os", os);
    info_text(info, "arch_bits", "64");
    info_text(info, "monotonic_clock", "POSIX clock_gettime");
    info_text(info, "multiplexing_api", "epoll");
    info_text(info, "atomicvar_api", "c11-builtin");
    info_text(info, "gcc_version", __VERSION__);
    info_unsigned(info, "process_id", (uint64_t)getpid());
    info_text(info, "process_supervised", supervised_name(&server->options->server));
    info_text(info, "run_id", server->run_id);
    info_signed(info, "tcp_port", identity->port);
    info_signed(info, "server_time_usec", clock_wall_us());
    info_signed(info, "uptime_in_seconds", uptime_s);
    info_signed(info, "uptime_in_days", uptime_s / SECONDS_PER_DAY);
    info_signed(info, "hz", server->options->worker.hz);
    info_signed(info, "configured_hz", server->options->worker.hz);
    info_unsigned(info, "lru_clock", tally->lru_clock);
    info_text(info, "executable", server->executable);
    info_text(info, "config_file", config_file(server->config));
    info_text(info, "io_threads_active", "0");
    if (server->options->cluster.availability_zone[0] != '\0') {
        info_text(info, "availability_zone", server->options->cluster.availability_zone);
    }
    if (atomic_load(&server->shutdown_wait) == SHUTDOWN_WAITS) {
        /* For its replicas, at most. */
        int64_t left_us = atomic_load(&server->shutdown_wait_ends_us) - clock_monotonic_us();
        info_signed(info, "shutdown_in_milliseconds", left_us < 0 ? 0 : left_us / US_PER_MS);
    }
    info_unsigned(info, "workers", server->node.worker_count);
}

void info_server(struct buffer *info, struct server *server, const struct tally *tally) {
    const struct info_identity identity = {
        .mode = server->seat == NULL ? "standalone" : "cluster",
        .port = options_main_port(server->options),
    };
    info_server_as(info, server, tally, &identity);
    info_append_listeners(info, server);
}

void info_clients(struct buffer *info, struct server *server, const struct tally *tally) {
    info_clients_with(info, server, tally, link_clients_counted(server));
}

void info_clients_with(struct buffer *info, struct server *server, const struct tally *tally,
                       uint64_t links) {
    const struct node *node = &server->node;
    const struct tally_sums sums = tally->sums;
    struct cluster_figures cluster;
    cluster_figures_read(server->seat, &cluster);
    const uint64_t sentinel_clients = atomic_load(&node->counters.sentinel_clients);
    info_unsigned(info, "connected_clients",
                  atomic_load(&node->counters.clients) + sentinel_clients + links);
    info_unsigned(info, "cluster_connections", cluster.links);
    info_signed(info, "maxclients", server->options->worker.maxclients);
    info_unsigned(info, "client_recent_max_input_buffer", tally->input_max);
    info_unsigned(info, "client_recent_max_output_buffer", tally->output_max);
    info_unsigned(info, "blocked_clients", atomic_load(&node->counters.blocked_clients));
    info_unsigned(info, "tracking_clients", tally->tracking.clients);
    info_unsigned(info, "pubsub_clients", sums.subscribers);
    info_unsigned(info, "watching_clients", sums.watching_clients);
    info_unsigned(info, "clients_in_timeout_table",
                  atomic_load(&node->counters.blocked_with_timeout));
    info_unsigned(info, "total_watched_keys", sums.watched_keys);
    info_unsigned(info, "total_blocking_keys", sums.waited_keys);
    info_unsigned(info, "total_blocking_keys_on_nokey", sums.waited_keys_removal);
    info_unsigned(info, "tarn_sentinel_clients", sentinel_clients);
}

/* Appends the field maxmemory_policy. */
static void append_policy(struct buffer *info, const struct server *server) {
    buffer_append_string(info, "maxmemory_policy:");
    option_format(config_row(server->config, span_of_string("maxmemory-policy")),
                  &server->options->store.maxmemory_policy, info);
    buffer_append(info, "\r\n", 2);
}

/* Returns the machine's memory. Without a cgroup limit, that needs no system call. */
static uint64_t system_memory(const struct memory_limit *limit) {
    return atomic_load(&limit->limit_bytes) == 0
               ? atomic_load(&limit->available_bytes)
               : (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* Appends the totals of the server and of the allocator. */
static void append_used_memory(struct buffer *info, const struct memory_figures *memory,
                               int64_t peak_ms) {
    info_unsigned(info, "used_memory", memory->used);
    info_size(info, "used_memory_human", memory->used);
    info_unsigned(info, "used_memory_rss", memory->resident);
    info_size(info, "used_memory_rss_human", memory->resident);
    info_unsigned(info, "used_memory_peak", memory->peak);
    info_size(info, "used_memory_peak_human", memory->peak);
    info_signed(info, "used_memory_peak_time", peak_ms / 1000);
    info_percent(info, "used_memory_peak_perc",
                 100 * memory_figures_ratio(memory->used, memory->peak));
    info_unsigned(info, "used_memory_overhead", memory->overhead);
    info_unsigned(info, "used_memory_startup", memory->startup);
    info_unsigned(info, "used_memory_dataset", memory->dataset);
    info_percent(info, "used_memory_dataset_perc", memory->dataset_share);
    info_unsigned(info, "allocator_allocated", memory->allocator.allocated);
    info_unsigned(info, "allocator_active", memory->allocator.active);
    info_unsigned(info, "allocator_resident", memory->allocator.resident);
    info_unsigned(info, "allocator_muzzy", memory->allocator.muzzy);
}

/* Appends the memory and the numbers of scripts and functions. */
static void append_script_memory(struct buffer *info, const struct scripts_figures *scripts) {
    info_unsigned(info, "used_memory_lua", scripts->machine_bytes);
    info_unsigned(info, "used_memory_vm_eval", scripts->machine_bytes);
    info_size(info, "used_memory_lua_human", scripts->machine_bytes);
    info_unsigned(info, "used_memory_scripts_eval", scripts->script_bytes);
    info_unsigned(info, "number_of_cached_scripts", scripts->count);
    info_unsigned(info, "number_of_functions", scripts->functions);
    info_unsigned(info, "number_of_libraries", scripts->libraries);
    info_text(info, "used_memory_vm_functions", "0");
    info_unsigned(info, "used_memory_vm_total", scripts->machine_bytes);
    info_size(info, "used_memory_vm_total_human", scripts->machine_bytes);
    info_unsigned(info, "used_memory_functions", scripts->library_bytes);
    info_unsigned(info, "used_memory_scripts", scripts->script_bytes);
    info_size(info, "used_memory_scripts_human", scripts->script_bytes);
}

/* Appends the overhead at each level between used and resident memory. */
static void append_fragmentation(struct buffer *info, const struct memory_figures *memory) {
    const struct memory_totals *allocator = &memory->allocator;
    info_ratio(info, "allocator_frag_ratio",
               memory_figures_ratio(allocator->active, allocator->allocated));
    info_signed(info, "allocator_frag_bytes",
                (int64_t)allocator->active - (int64_t)allocator->allocated);
    info_ratio(info, "allocator_rss_ratio",
               memory_figures_ratio(allocator->resident, allocator->active));
    info_signed(info, "allocator_rss_bytes",
                (int64_t)allocator->resident - (int64_t)allocator->active);
    info_ratio(info, "rss_overhead_ratio",
               memory_figures_ratio(memory->resident, allocator->resident));
    info_signed(info, "rss_overhead_bytes",
                (int64_t)memory->resident - (int64_t)allocator->resident);
    info_ratio(info, "mem_fragmentation_ratio",
               memory_figures_ratio(memory->resident, memory->used));
    info_signed(info, "mem_fragmentation_bytes", (int64_t)memory->resident - (int64_t)memory->used);
}

/* Appends the fields of value compression. */
static void append_compression(struct buffer *info, const struct tally_sums *sums,
                               bool is_enabled) {
    info_bool(info, "tarn_compression_enabled", is_enabled);
    info_unsigned(info, "tarn_compression_saved_bytes",
                  sums->compressed.plain_bytes > sums->compressed.bytes
                      ? sums->compressed.plain_bytes - sums->compressed.bytes
                      : 0);
    info_unsigned(info, "tarn_compressed_keys", sums->compressed.keys);
    info_unsigned(info, "tarn_compressed_bytes", sums->compressed.bytes);
    info_unsigned(info, "tarn_compressed_original_bytes", sums->compressed.plain_bytes);
    info_unsigned(info, "tarn_compression_dictionaries", sums->dictionaries);
    info_unsigned(info, "tarn_compressions", sums->compression.compressions);
    info_unsigned(info, "tarn_compression_failures", sums->compression.failures);
    info_unsigned(info, "tarn_decompressions", sums->compression.decompressions);
}

/* Appends the section "Memory". */
void info_memory(struct buffer *info, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    const struct tally_sums *sums = &tally->sums;
    const uint64_t maxmemory = (uint64_t)server->options->store.maxmemory;
    struct cluster_figures cluster;
    struct memory_figures memory;
    cluster_figures_read(server->seat, &cluster);
    memory_figures_of(server, tally, &memory);
    const uint64_t system = system_memory(server->memory_limit);
    append_used_memory(info, &memory, tally->samples.memory_peak_ms);
    info_unsigned(info, "total_system_memory", system);
    info_size(info, "total_system_memory_human", system);
    append_script_memory(info, &memory.scripts);
    info_unsigned(info, "maxmemory", maxmemory);
    info_size(info, "maxmemory_human", maxmemory);
    append_policy(info, server);
    append_fragmentation(info, &memory);
    info_unsigned(info, "mem_not_counted_for_evict", memory.own);
    info_unsigned(info, "mem_replication_backlog", memory.backlog);
    info_unsigned(info, "mem_total_replication_buffers", memory.replication);
    info_text(info, "mem_replica_full_sync_buffer", "0");
    info_unsigned(info, "mem_clients_slaves", memory.links);
    info_unsigned(info, "mem_clients_normal", memory.clients);
    info_text(info, "mem_cluster_slot_migration_output_buffer", "0");
    info_text(info, "mem_cluster_slot_migration_input_buffer", "0");
    info_text(info, "mem_cluster_slot_migration_input_buffer_peak", "0");
    info_unsigned(info, "mem_cluster_links", cluster.links_bytes);
    info_unsigned(info, "mem_aof_buffer", memory.log);
    info_text(info, "mem_allocator", memory_allocator_name());
    info_text(info, "mem_overhead_db_hashtable_rehashing", "0");
    info_unsigned(info, "active_defrag_running", compacting_running_ms(node) >= 0);
    info_unsigned(info, "lazyfree_pending_objects",
                  background_pending(node->background) + sums->lazyfree_pending);
    info_unsigned(info, "lazyfreed_objects", sums->lazyfreed);
    info_unsigned(info, "tarn_shaped_hashes", sums->shaped_hashes);
    info_unsigned(info, "tarn_hash_shapes", sums->shapes);
    info_unsigned(info, "tarn_hash_shapes_bytes", sums->shapes_bytes);
    info_unsigned(info, "tarn_eviction_history_bytes", sums->eviction_history_bytes);
    append_compression(info, sums, server->options->store.value_compression);
    memory_limit_append_info(server->memory_limit, info);
}

/* Appends the fields that Redis has for active defragmentation. */
static void append_compaction(struct buffer *info, const struct node *node,
                              const struct compaction_statistics *statistics) {
    const int64_t running_ms = compacting_running_ms(node);
    const uint64_t current_ms = running_ms < 0 ? 0 : (uint64_t)running_ms;
    info_unsigned(info, "active_defrag_hits", statistics->hits);
    info_unsigned(info, "active_defrag_misses", statistics->misses);
    info_unsigned(info, "active_defrag_key_hits", statistics->key_hits);
    info_unsigned(info, "active_defrag_key_misses", statistics->key_misses);
    info_unsigned(info, "total_active_defrag_time", statistics->time_ms + current_ms);
    info_unsigned(info, "current_active_defrag_time", current_ms);
}

/* How long memory has been over maxmemory by now. */
static uint64_t over_memory(const struct figures_samples *samples) {
    return samples->over_since_us == 0
               ? 0
               : (uint64_t)(clock_monotonic_us() - samples->over_since_us) / US_PER_MS;
}

/* Appends the estimate for twice the memory. It comes from a sample, so it needs an upper limit. */
static void append_avoidable_misses(struct buffer *info, const struct tally_sums *sums) {
    const uint64_t avoidable =
        sums->avoidable_misses < sums->misses ? sums->avoidable_misses : sums->misses;
    info_unsigned(info, "tarn_misses_recently_evicted", avoidable);
    info_ratio(info, "tarn_misses_recently_evicted_perc",
               100 * memory_figures_ratio(avoidable, sums->misses));
    info_ratio(info, "tarn_double_memory_hit_perc",
               100 * memory_figures_ratio(sums->hits + avoidable, sums->hits + sums->misses));
}

/* Appends the totals and rates of network traffic. */
static void append_traffic(struct buffer *info, const struct tally_sums *sums,
                           const struct figures_samples *samples) {
    info_unsigned(info, "total_net_input_bytes", sums->read_bytes + sums->link_read_bytes);
    info_unsigned(info, "total_net_output_bytes", sums->written_bytes + sums->link_written_bytes);
    info_unsigned(info, "total_net_repl_input_bytes", sums->link_read_bytes);
    info_unsigned(info, "total_net_repl_output_bytes", sums->link_written_bytes);
    info_ratio(info, "instantaneous_input_kbps", (double)figures_rate(&samples->read_bytes) / KIB);
    info_ratio(info, "instantaneous_output_kbps",
               (double)figures_rate(&samples->written_bytes) / KIB);
    info_ratio(info, "instantaneous_input_repl_kbps",
               (double)figures_rate(&samples->link_read_bytes) / KIB);
    info_ratio(info, "instantaneous_output_repl_kbps",
               (double)figures_rate(&samples->link_written_bytes) / KIB);
}

/* Appends the counters of expiry and eviction. */
static void append_removals(struct buffer *info, const struct node *node,
                            const struct tally *tally) {
    const struct tally_sums *sums = &tally->sums;
    const uint64_t over_memory_ms = over_memory(&tally->samples);
    info_unsigned(info, "expired_keys", sums->expired_keys);
    info_unsigned(info, "expired_subkeys", sums->expired_fields);
    info_ratio(info, "expired_stale_perc", tally->expired_stale_percent);
    info_unsigned(info, "expired_time_cap_reached_count", sums->expired_time_cap_reached);
    info_unsigned(info, "expire_cycle_cpu_milliseconds", sums->expire_us / US_PER_MS);
    info_unsigned(info, "evicted_keys", sums->evicted_keys);
    info_unsigned(info, "evicted_clients", atomic_load(&node->counters.evicted_clients));
    info_unsigned(info, "evicted_scripts", tally->evicted_scripts);
    info_unsigned(info, "total_eviction_exceeded_time",
                  tally->samples.over_us / US_PER_MS + over_memory_ms);
    info_unsigned(info, "current_eviction_exceeded_time", over_memory_ms);
}

/* Appends the totals and rates of the workers' event loops. */
static void append_event_loop(struct buffer *info, const struct tally_sums *sums,
                              const struct figures_samples *samples) {
    const uint64_t ticks_per_second = figures_rate(&samples->ticks);
    info_unsigned(info, "eventloop_cycles", sums->ticks);
    info_unsigned(info, "eventloop_duration_sum", sums->busy_us);
    info_unsigned(info, "eventloop_duration_cmd_sum", sums->command_duration_us);
    info_unsigned(info, "instantaneous_eventloop_cycles_per_sec", ticks_per_second);
    info_unsigned(info, "instantaneous_eventloop_duration_usec",
                  ticks_per_second == 0 ? 0 : figures_rate(&samples->busy_us) / ticks_per_second);
}

/* Appends how often access was denied, by reason. */
static void append_denials(struct buffer *info, const struct node *node) {
    info_unsigned(info, "acl_access_denied_auth", atomic_load(&node->denials.totals[DENIED_LOGIN]));
    info_unsigned(info, "acl_access_denied_cmd",
                  atomic_load(&node->denials.totals[DENIED_COMMAND]));
    info_unsigned(info, "acl_access_denied_key", atomic_load(&node->denials.totals[DENIED_KEY]));
    info_unsigned(info, "acl_access_denied_channel",
                  atomic_load(&node->denials.totals[DENIED_CHANNEL]));
    info_unsigned(info, "acl_access_denied_tls_cert",
                  atomic_load(&node->denials.totals[DENIED_CERTIFICATE]));
    info_unsigned(info, "acl_access_denied_db",
                  atomic_load(&node->denials.totals[DENIED_DATABASE]));
}

/* Appends the section "Stats". */
void info_stats(struct buffer *info, struct server *server, const struct tally *tally) {
    const struct node *node = &server->node;
    const struct figures_samples *samples = &tally->samples;
    const struct tally_sums *sums = &tally->sums;
    const struct replication_syncs syncs = replication_syncs(server->replication);
    info_unsigned(info, "total_connections_received",
                  atomic_load(&node->counters.connections_received));
    info_unsigned(info, "total_commands_processed", sums->commands);
    info_unsigned(info, "instantaneous_ops_per_sec", figures_rate(&samples->commands));
    append_traffic(info, sums, samples);
    info_unsigned(info, "rejected_connections", atomic_load(&node->counters.connections_rejected));
    info_unsigned(info, "sync_full", syncs.full);
    info_unsigned(info, "sync_partial_ok", syncs.partial);
    info_unsigned(info, "sync_partial_err", syncs.refused);
    append_removals(info, node, tally);
    info_unsigned(info, "keyspace_hits", sums->hits);
    info_unsigned(info, "keyspace_misses", sums->misses);
    append_avoidable_misses(info, sums);
    info_unsigned(info, "pubsub_channels", sums->topics[PUBSUB_CHANNEL]);
    info_unsigned(info, "pubsub_patterns", sums->topics[PUBSUB_PATTERN]);
    info_unsigned(info, "pubsubshard_channels", sums->topics[PUBSUB_SHARD_CHANNEL]);
    info_text(info, "latest_fork_usec", "0");
    info_text(info, "total_forks", "0");
    info_unsigned(info, "migrate_cached_sockets", atomic_load(&server->migrate->targets.count));
    info_text(info, "slave_expires_tracked_keys", "0");
    append_compaction(info, node, &sums->compaction);
    const struct tracking_figures tracking = tally->tracking;
    info_unsigned(info, "tracking_total_keys", tracking.keys);
    info_unsigned(info, "tracking_total_items", tracking.items);
    info_unsigned(info, "tracking_total_prefixes", tracking.prefixes);
    info_text(info, "unexpected_error_replies", "0");
    info_unsigned(info, "total_error_replies", sums->error_replies);
    info_text(info, "dump_payload_sanitizations", "0");
    info_unsigned(info, "total_reads_processed", sums->reads);
    info_unsigned(info, "total_writes_processed", sums->writes);
    info_text(info, "io_threaded_reads_processed", "0");
    info_text(info, "io_threaded_writes_processed", "0");
    info_text(info, "io_threaded_total_prefetch_batches", "0");
    info_text(info, "io_threaded_total_prefetch_entries", "0");
    info_unsigned(info, "client_query_buffer_limit_disconnections",
                  atomic_load(&node->counters.clients_over_query));
    info_unsigned(info, "client_output_buffer_limit_disconnections",
                  atomic_load(&node->counters.clients_over_output));
    info_text(info, "reply_buffer_shrinks", "0");
    info_text(info, "reply_buffer_expands", "0");
    append_event_loop(info, sums, samples);
    append_denials(info, node);
    info_unsigned(info, "quorum_timeouts", atomic_load(&node->counters.quorum_timeouts));
    info_unsigned(info, "quorum_messages_lost", atomic_load(&node->counters.quorum_messages_lost));
    info_unsigned(info, "tarn_pubsub_dropped_messages",
                  atomic_load(&node->counters.dropped_messages));
    info_unsigned(info, "tarn_stops", stop_count(&server->node.stop));
}

static double seconds_of(struct timeval time) {
    return (double)time.tv_sec + (double)time.tv_usec / US_PER_SECOND;
}

void info_cpu(struct buffer *info, struct server *server) {
    struct rusage own;
    struct rusage children;
    struct rusage thread;
    (void)server;
    getrusage(RUSAGE_SELF, &own);
    getrusage(RUSAGE_CHILDREN, &children);
    getrusage(RUSAGE_THREAD, &thread);
    info_seconds(info, "used_cpu_sys", seconds_of(own.ru_stime));
    info_seconds(info, "used_cpu_user", seconds_of(own.ru_utime));
    info_seconds(info, "used_cpu_sys_children", seconds_of(children.ru_stime));
    info_seconds(info, "used_cpu_user_children", seconds_of(children.ru_utime));
    info_seconds(info, "used_cpu_sys_main_thread", seconds_of(thread.ru_stime));
    info_seconds(info, "used_cpu_user_main_thread", seconds_of(thread.ru_utime));
}

/* Appends the bytes that moves of slots have sent and received, and the times of their holds. */
static void info_moves(struct buffer *info, const struct server *server) {
    struct move_totals totals;
    move_totals_read(server, &totals);
    info_unsigned(info, "tarn_move_sent_bytes", totals.sent_bytes);
    info_unsigned(info, "tarn_move_received_bytes", totals.received_bytes);
    info_unsigned(info, "tarn_move_slowdowns", totals.slowdowns);
    info_unsigned(info, "tarn_move_holds", totals.holds_us.total);
    info_unsigned(info, "tarn_move_hold_p50_usec", histogram_quantile(&totals.holds_us, 0.5));
    info_unsigned(info, "tarn_move_hold_max_usec", totals.holds_us.max);
}

/* Writes the sites as this node sees them. A lag of -1 is unknown. */
static void info_sites(struct buffer *info, const struct member_site_status *sites,
                       const struct server *server) {
    const struct replication *replication = server->replication;
    struct oplog *log = node_state(&server->node)->log;
    info_text(info, "tarn_site", sites->site);
    info_text(info, "tarn_site_home", sites->home);
    info_text(info, "tarn_site_standby", sites->standby);
    info_unsigned(info, "tarn_site_generation", sites->generation);
    info_bool(info, "tarn_site_fenced", sites->is_fenced);
    if (sites->standby[0] != '\0') {
        info_bool(info, "tarn_site_switching", sites->is_switching);
        info_bool(info, "tarn_site_candidate", sites->is_candidate);
        info_bool(info, "tarn_site_promotable", sites->is_promotable);
        info_bool(info, "tarn_site_awaits_contact", sites->awaits_other_site);
        info_unsigned(info, "tarn_site_history_epoch",
                      log == NULL ? 0 : oplog_origin(log).history.epoch);
        info_signed(info, "tarn_site_lag_ms", sites->lag_ms);
        info_signed(info, "tarn_site_lag_bytes", sites->lag_bytes);
        info_unsigned(info, "tarn_site_link_wal_bytes",
                      atomic_load(&replication->site_plain_bytes));
        info_unsigned(info, "tarn_site_link_sent_bytes",
                      atomic_load(&replication->site_sent_bytes));
    }
}

/* Stores the value of an integer option for config_get(). */
static void take_integer(void *number, struct span name, struct span value) {
    (void)name;
    (void)number_parse(value, number);
}

/* Returns the value that the configuration file or the command line gives an integer option. */
static int64_t own_integer(const struct config *config, const char *name) {
    int64_t number = 0;
    (void)number_parse(config_own_value(config, config_row(config, span_of_string(name))), &number);
    return number;
}

/* Returns how many nodes a write needed before write-quorum or min-replicas-to-write was lowered,
 * or 0 if neither is lowered. */
static int64_t quorum_lowered_from(const struct server *server) {
    const struct worker_options *options = &server->options->worker;
    const struct span name = span_of_string("write-quorum-intended");
    int64_t intended = 0;
    config_get(server->config, &name, 1, take_integer, &intended);
    const int64_t quorum = intended != 0 ? intended : own_integer(server->config, "write-quorum");
    if (quorum > worker_options_quorum(options)) {
        return quorum;
    }
    const int64_t replicas = own_integer(server->config, "min-replicas-to-write");
    return replicas > options->min_replicas_to_write ? replicas + 1 : 0;
}

void info_cluster(struct buffer *info, struct server *server) {
    struct cluster_figures cluster;
    info_bool(info, "cluster_enabled", server->seat != NULL);
    if (server->seat == NULL) {
        return;
    }
    cluster_figures_read(server->seat, &cluster);
    info_text(info, "tarn_cluster_leader", cluster.leader);
    info_bool(info, "tarn_cluster_is_leader", cluster.is_leader);
    info_bool(info, "tarn_cluster_is_voter", cluster.is_voter);
    info_bool(info, "tarn_cluster_is_rolled_back", cluster.is_rolled_back);
    info_unsigned(info, "tarn_cluster_voters", cluster.voters);
    info_unsigned(info, "tarn_cluster_quorum", cluster.quorum);
    info_bool(info, "tarn_cluster_quorum_is_auto",
              member_options_read(server->options).awaits_heirs);
    info_signed(info, "tarn_cluster_quorum_lowered_from", quorum_lowered_from(server));
    info_unsigned(info, "tarn_cluster_recent_restarts",
                  restarts_count_recent(&server->seat->restarts, clock_wall_ms()));
    info_unsigned(info, "tarn_cluster_topology_index", cluster.map_index);
    info_unsigned(info, "tarn_cluster_links", cluster.links);
    info_unsigned(info, "tarn_cluster_messages_unknown", cluster.unknown_messages);
    info_unsigned(info, "tarn_cluster_databases", cluster.sharded_prefix);
    struct buffer sharded = BUFFER_EMPTY;
    cluster_format_sharded(server->seat, &sharded);
    buffer_append_byte(&sharded, '\0');
    info_text(info, "tarn_cluster_sharded_databases", sharded.bytes);
    buffer_free(&sharded);
    info_unsigned(info, "tarn_cluster_databases_used", cluster.used_databases);
    info_bool(info, "tarn_cluster_is_anchored", cluster.is_anchored);
    info_bool(info, "tarn_cluster_config_differs", cluster.has_other_config);
    const struct script_evidence *evidence = server->seat->face.evidence;
    info_unsigned(info, "tarn_cluster_unsafe_scripts", atomic_load(&evidence->at_risk_count));
    info_unsigned(info, "tarn_cluster_failing_scripts", atomic_load(&evidence->failing_count));
    info_unsigned(info, "tarn_cluster_script_failures", atomic_load(&evidence->failures));
    if (server->seat->face.awaits_peers && cluster.waiting_for[0] != '\0') {
        info_text(info, "cluster_peers_waiting_for", cluster.waiting_for);
    }
    info_moves(info, server);
    info_sites(info, &cluster.sites, server);
    struct read_leases *leases = read_leases_of(&server->node);
    if (leases != NULL) {
        info_unsigned(info, "tarn_read_leases_granted", read_leases_granted(leases));
        info_bool(info, "tarn_read_lease_held", read_leases_is_held(leases));
    }
    if (cluster.problem_code != NULL) {
        info_text(info, "tarn_cluster_problem", cluster.problem_code);
    }
    if (cluster.has_weakness) {
        info_text(info, "tarn_cluster_weakness", cluster.weakness);
    }
    info_text(info, "tarn_cluster_weaknesses", cluster.weaknesses);
}
