#include "core/health/health_conditions.h"

#include "base/numbers.h"
#include "base/protocol/info_fields.h"
#include "base/units.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/placement.h"
#include "core/health/cluster_warnings.h"

#include <math.h>

/* Expands to the signature of a health_condition, in which `rule` and `detail` may be unused. */
#define CONDITION(name, rule, facts, detail)                                                       \
    bool name([[maybe_unused]] const struct health_rule *(rule),                                   \
              const struct health_facts *(facts), [[maybe_unused]] struct buffer *(detail))

constexpr double PERCENT = 100;
/* The default of log-segment-size. */
constexpr uint64_t LOG_SEGMENT_BYTES = 64 << 20;
/* A volatile policy can evict too little unless more than this share of the keys expires. */
constexpr double EVICTABLE_SHARE_MIN = 0.1;
constexpr size_t NAMES_MAX = 8;

/* ---- fields ---- */

/* Returns 0 for a missing value, or one that is no number. */
static double number_in(struct span text) {
    double value = 0;
    return text.length > 0 && number_parse_double(text, &value) ? value : 0;
}

static double number_of(const struct health_facts *facts, const char *field) {
    return number_in(info_find(facts->info, field));
}

static bool has_value(const struct health_facts *facts, const char *field, const char *value) {
    return span_is(info_find(facts->info, field), value);
}

static bool has_cluster_warning(const struct health_facts *facts, const char *code) {
    struct span sentence = {};
    return cluster_warning_find(cluster_warnings_read(facts->info), code, &sentence);
}

/* Returns 0 if `whole` is 0, which stands for no limit. */
static double percent_of(double part, double whole) {
    return whole > 0 ? PERCENT * part / whole : 0;
}

CONDITION(health_field_is_positive, rule, facts, detail) {
    return number_of(facts, rule->field) > 0;
}

CONDITION(health_field_equals, rule, facts, detail) {
    return has_value(facts, rule->field, rule->value);
}

/* ---- membership ---- */

CONDITION(health_awaits_peers, rule, facts, detail) {
    if (!has_value(facts, "cluster_peers_state", "waiting")) {
        return false;
    }
    buffer_append_string(detail, "it is waiting for ");
    buffer_append_span(detail, info_find(facts->info, "cluster_peers_waiting_for"));
    return true;
}

/* Assigning slots to a node that waits for its cluster would create a second cluster. */
CONDITION(health_has_unowned_slots, rule, facts, detail) {
    if (facts->map == nullptr || facts->map->slots_owned == SLOTS ||
        has_value(facts, "cluster_peers_state", "waiting") ||
        has_value(facts, "cluster_peers_state", "removed") ||
        has_cluster_warning(facts, "no_map")) {
        return false;
    }
    buffer_format(detail, "%u of %u", SLOTS - facts->map->slots_owned, SLOTS);
    return true;
}

CONDITION(health_has_failed_nodes, rule, facts, detail) {
    size_t count = 0;
    for (uint16_t i = 0; facts->map != nullptr && i < facts->map->nodes_count; i++) {
        const struct map_node *node = &facts->map->nodes[i];
        if (node->has_failed && count++ < NAMES_MAX) {
            buffer_format(detail, "%s%s:%u", count == 1 ? "" : ", ", map_facts_host(&node->facts),
                          map_facts_port(&node->facts, false));
        }
    }
    if (count > NAMES_MAX) {
        buffer_format(detail, " and %zu more", count - NAMES_MAX);
    }
    return count > 0;
}

/* A cluster on a single host is not meant to outlive that host. Nodes in different zones
 * may share only the address of a proxy, so the cluster member decides in that case. */
CONDITION(health_has_only_one_host, rule, facts, detail) {
    const struct map *map = facts->map;
    const struct map_facts *first = nullptr;
    const bool is_reported = has_cluster_warning(facts, rule->code);
    bool has_replica = false;
    for (uint16_t i = 0; map != nullptr && i < map->nodes_count; i++) {
        const struct map_facts *node = &map->nodes[i].facts;
        if (map_is_standby(map, i)) {
            continue;
        }
        first = first == nullptr ? node : first;
        if (!placement_is_one_host(first, node) ||
            (!is_reported && strcmp(first->zone, node->zone) != 0)) {
            return false;
        }
        has_replica |= !map_is_primary(map, i);
    }
    if (has_replica) {
        buffer_format(detail, "all nodes%s are on one host",
                      map_has_standby(map) ? " of the home site" : "");
    }
    return has_replica;
}

/* A failed replica has a rule of its own, and may be able to take over when it returns. */
CONDITION(health_lacks_successor, rule, facts, detail) {
    const struct map *map = facts->map;
    if (map == nullptr || !map_is_slot_owner(map, facts->myself)) {
        return false;
    }
    bool has_replica = false;
    MAP_FOR_SHARD(map, map->nodes[facts->myself].shard, i) {
        if (i != facts->myself && !map_is_standby(map, i)) {
            if (!map->nodes[i].no_failover || map->nodes[i].has_failed) {
                return false;
            }
            has_replica = true;
        }
    }
    return has_replica;
}

CONDITION(health_retries_migration, rule, facts, detail) {
    for (uint16_t i = 0; facts->map != nullptr && i < facts->map->moves_count; i++) {
        const struct map_move *move = &facts->map->moves[i];
        if (move->state == MAP_MOVE_RUNNING && move->error[0] != '\0' &&
            map_find(facts->map, move->source_node) == facts->myself) {
            buffer_append_string(detail, move->error);
            return true;
        }
    }
    return false;
}

CONDITION(health_has_lowered_quorum, rule, facts, detail) {
    const double intended = number_of(facts, "tarn_cluster_quorum_lowered_from");
    return intended > 0 && intended <= number_of(facts, "connected_slaves") + 1;
}

/* ---- the process ---- */

CONDITION(health_has_stuck_worker, rule, facts, detail) {
    return facts->stuck_ms > 0;
}

CONDITION(health_has_many_clients, rule, facts, detail) {
    const double clients =
        number_of(facts, "connected_clients") - number_of(facts, "tarn_sentinel_clients");
    const double limit = number_of(facts, "maxclients");
    buffer_format(detail, "%.0f of %.0f are in use", clients, limit);
    return percent_of(clients, limit) > rule->threshold;
}

CONDITION(health_has_expiring_certificate, rule, facts, detail) {
    static const struct {
        const char *name;
        const char *serial;
        const char *expiry;
    } uses[] = {
        {"server", "tls_server_cert_serial", "tls_server_cert_expires_in_seconds"},
        {"client", "tls_client_cert_serial", "tls_client_cert_expires_in_seconds"},
        {"CA", "tls_ca_cert_serial", "tls_ca_cert_expires_in_seconds"},
    };
    for (size_t i = 0; i < sizeof(uses) / sizeof(uses[0]); i++) {
        const struct span serial = info_find(facts->info, uses[i].serial);
        const double days = number_of(facts, uses[i].expiry) / SECONDS_PER_DAY;
        if (serial.length > 0 && !span_is(serial, "none") && days < rule->threshold) {
            buffer_format(detail, "%sthe %s certificate has %.1f days left",
                          detail->length > 0 ? ", " : "", uses[i].name, days);
        }
    }
    return detail->length > 0;
}

CONDITION(health_restarts_often, rule, facts, detail) {
    const double restarts = number_of(facts, "tarn_cluster_recent_restarts");
    buffer_format(detail, "it has restarted %.0f times in the past hour", restarts);
    return restarts > rule->threshold;
}

/* ---- memory and tiered storage ---- */

static double container_percent(const struct health_facts *facts) {
    return percent_of(number_of(facts, "tarn_memory_limit_used"),
                      number_of(facts, "tarn_memory_limit"));
}

CONDITION(health_is_unguarded, rule, facts, detail) {
    const double maxmemory = number_of(facts, "maxmemory");
    const double limit = number_of(facts, "tarn_memory_limit");
    return limit > 0 && (maxmemory == 0 || percent_of(maxmemory, limit) > HEALTH_CONTAINER_PERCENT);
}

/* Appends how full the container is, and returns whether that exceeds the threshold. */
static bool fills_container(const struct health_rule *rule, const struct health_facts *facts,
                            struct buffer *detail) {
    const double percent = container_percent(facts);
    buffer_format(detail, "%.0f %% of it is in use", floor(percent));
    return percent > rule->threshold;
}

CONDITION(health_fills_container, rule, facts, detail) {
    return !health_is_unguarded(rule, facts, detail) && fills_container(rule, facts, detail);
}

CONDITION(health_fills_unguarded_container, rule, facts, detail) {
    return health_is_unguarded(rule, facts, detail) && fills_container(rule, facts, detail);
}

/* Returns the share of the keys that maxmemory-policy may evict. */
static double evictable_share(const struct health_facts *facts) {
    const struct span policy = info_find(facts->info, "maxmemory_policy");
    if (!span_starts_with(policy, span_of_string("volatile-"))) {
        return span_is(policy, "noeviction") ? 0 : 1;
    }
    double keys = 0;
    double expiring = 0;
    struct span rest = facts->info;
    for (struct span name, pairs; info_take_line(&rest, &name, &pairs);) {
        if (span_starts_with(name, span_of_string("db"))) {
            keys += number_in(info_find_pair(pairs, "keys"));
            expiring += number_in(info_find_pair(pairs, "expires"));
        }
    }
    return keys > 0 ? expiring / keys : 0;
}

/* Returns whether eviction keeps the node writable. Such a cache is meant to be full. */
static bool can_evict(const struct health_facts *facts) {
    return evictable_share(facts) > EVICTABLE_SHARE_MIN;
}

static double maxmemory_percent(const struct health_facts *facts) {
    return percent_of(number_of(facts, "used_memory") -
                          number_of(facts, "mem_not_counted_for_evict"),
                      number_of(facts, "maxmemory"));
}

/* Appends the share of maxmemory in use, and returns whether that exceeds the threshold. */
static bool fills_maxmemory(const struct health_rule *rule, const struct health_facts *facts,
                            struct buffer *detail) {
    const double percent = maxmemory_percent(facts);
    buffer_format(detail, "it uses %.0f %% of its maxmemory", floor(percent));
    return percent > rule->threshold;
}

/* Memory is meant to be full while values can go to disk. Tiered storage has its own rules. */
static bool is_bound_by_maxmemory(const struct health_facts *facts) {
    return number_of(facts, "tarn_cold_enabled") == 0 && !can_evict(facts);
}

/* A replica ignores maxmemory. */
static bool refuses_for_memory(const struct health_facts *facts) {
    return maxmemory_percent(facts) > PERCENT && has_value(facts, "role", "master") &&
           evictable_share(facts) == 0;
}

CONDITION(health_exceeds_maxmemory, rule, facts, detail) {
    return refuses_for_memory(facts) && fills_maxmemory(rule, facts, detail) &&
           is_bound_by_maxmemory(facts);
}

CONDITION(health_fills_maxmemory, rule, facts, detail) {
    return fills_maxmemory(rule, facts, detail) && !refuses_for_memory(facts) &&
           is_bound_by_maxmemory(facts);
}

CONDITION(health_exceeds_maxmemory_as_replica, rule, facts, detail) {
    return has_value(facts, "role", "slave") && fills_maxmemory(rule, facts, detail);
}

CONDITION(health_fills_cold_storage, rule, facts, detail) {
    const double used = number_of(facts, "tarn_cold_bytes");
    const double capacity = number_of(facts, "tarn_cold_share_bytes");
    const bool is_full =
        has_value(facts, "tarn_cold_status", "share_full") ||
        (number_of(facts, "tarn_cold_enabled") > 0 && percent_of(used, capacity) > rule->threshold);
    buffer_append_string(detail, "it has little room left for values on disk, ");
    info_append_size(detail, (uint64_t)fmax(capacity - used, 0));
    return has_value(facts, "tarn_cold_status", "disk_full") || (is_full && !can_evict(facts));
}

CONDITION(health_fills_memory_with_keys, rule, facts, detail) {
    return has_value(facts, "tarn_cold_status", "memory_full") &&
           fills_maxmemory(rule, facts, detail) && !can_evict(facts);
}

/* ---- persistence ---- */

CONDITION(health_has_failed_rewrite, rule, facts, detail) {
    return has_value(facts, "aof_last_bgrewrite_status", "err") &&
           !health_is_syncing(rule, facts, detail);
}

CONDITION(health_fills_log, rule, facts, detail) {
    return number_of(facts, "tarn_log_is_at_max") == 0 &&
           percent_of(number_of(facts, "tarn_disk_log_bytes"),
                      number_of(facts, "tarn_disk_max_bytes")) > rule->threshold;
}

CONDITION(health_fills_disk, rule, facts, detail) {
    const double percent =
        percent_of((double)facts->disk_free_bytes, (double)facts->disk_size_bytes);
    buffer_format(detail, "%.0f %% is left", floor(percent));
    return facts->disk_size_bytes > 0 && percent < rule->threshold;
}

bool health_disk_is_low(uint64_t free_bytes, uint64_t disk_bytes, uint64_t data_bytes) {
    return disk_bytes > 0 && free_bytes < LOG_SEGMENT_BYTES + data_bytes &&
           percent_of((double)free_bytes, (double)disk_bytes) <
               health_rules[WEAKNESS_DISK_LOW].threshold;
}

/* A cluster applies the same test to each of its nodes. */
CONDITION(health_lacks_disk_for_data, rule, facts, detail) {
    const double data_bytes = number_of(facts, "used_memory") + number_of(facts, "tarn_cold_bytes");
    return facts->map == nullptr &&
           health_disk_is_low(facts->disk_free_bytes, facts->disk_size_bytes, (uint64_t)data_bytes);
}

CONDITION(health_has_replaced_files, rule, facts, detail) {
    return number_of(facts, "tarn_file_losses") > 0 && number_of(facts, "tarn_files_missing") == 0;
}

CONDITION(health_is_alone_without_log, rule, facts, detail) {
    return facts->map == nullptr && has_value(facts, "aof_enabled", "0");
}

/* ---- replication ---- */

/* A replica that is new, or has a new primary, needs a moment. A standby node that is cut off has
 * a rule with better advice. */
CONDITION(health_lacks_primary, rule, facts, detail) {
    return number_of(facts, "master_link_down_since_seconds") > rule->threshold &&
           number_of(facts, "master_sync_in_progress") == 0 &&
           !has_cluster_warning(facts, "home_unreachable");
}

CONDITION(health_is_syncing, rule, facts, detail) {
    const struct map *map = facts->map;
    return map != nullptr && !map->nodes[facts->myself].is_in_sync &&
           !map_is_standby(map, facts->myself) &&
           map->shards[map->nodes[facts->myself].shard].slots > 0;
}

CONDITION(health_cannot_save_sync, rule, facts, detail) {
    return has_value(facts, "aof_last_bgrewrite_status", "err") &&
           health_is_syncing(rule, facts, detail);
}

CONDITION(health_lags, rule, facts, detail) {
    const double seconds = number_of(facts, rule->field) / MS_PER_SECOND;
    buffer_format(detail, "it is %.0f s behind", seconds);
    return seconds > rule->threshold && has_value(facts, "role", "master");
}

CONDITION(health_is_alone_without_replica, rule, facts, detail) {
    return facts->map == nullptr && has_value(facts, "role", "master") &&
           number_of(facts, "connected_slaves") == 0;
}

/* ---- the standalone and Sentinel ports ---- */

CONDITION(health_has_stuck_transaction, rule, facts, detail) {
    const double seconds = number_of(facts, "tarn_forward_prepared_age_ms") / MS_PER_SECOND;
    buffer_format(detail, "a transaction over shards has pinned slots for %.0f s", seconds);
    return seconds > rule->threshold;
}

/* Detects a slot owner that refuses this node's forwarding link. Refusals by other nodes are
 * ignored, because commands on keys need only the slot owner. */
CONDITION(health_is_refused_by_owner, rule, facts, detail) {
    struct span rest = facts->map == nullptr ? span_of_string("") : facts->info;
    for (struct span name, pairs; info_take_line(&rest, &name, &pairs);) {
        if (!span_starts_with(name, span_of_string("tarn_forward_peer")) ||
            !span_is(info_find_pair(pairs, "state"), "refused")) {
            continue;
        }
        const uint16_t node = map_find_text(facts->map, info_find_pair(pairs, "id"));
        if (node != MAP_NOBODY && map_is_slot_owner(facts->map, node)) {
            const struct map_facts *owner = &facts->map->nodes[node].facts;
            buffer_format(detail, "it cannot forward requests to %s:%u: ", map_facts_host(owner),
                          map_facts_port(owner, false));
            buffer_append_span(detail, info_find_pair(pairs, "trouble"));
            return true;
        }
    }
    return false;
}

/* Appends the option's name if a running node has such a port, and this node has none. */
static void append_if_missing(const struct health_facts *facts, const char *option,
                              bool (*has_port)(const struct map_ports *), struct buffer *detail) {
    const struct map_node *nodes = facts->map->nodes;
    if (has_port(&nodes[facts->myself].ports)) {
        return;
    }
    for (uint16_t i = 0; i < facts->map->nodes_count; i++) {
        if (!nodes[i].has_failed && has_port(&nodes[i].ports)) {
            buffer_format(detail, "%s%s", detail->length > 0 ? " and " : "", option);
            return;
        }
    }
}

CONDITION(health_lacks_port, rule, facts, detail) {
    if (facts->map != nullptr) {
        append_if_missing(facts, "cluster-standalone-port", map_ports_have_standalone, detail);
        append_if_missing(facts, "sentinel-port", map_ports_have_sentinel, detail);
    }
    return detail->length > 0;
}
