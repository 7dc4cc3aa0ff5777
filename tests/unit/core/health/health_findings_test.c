/* The health rules, applied to texts of INFO. Maps: tests/unit/core/cluster/map/maps.h. */
#include "core/health/health_findings.h"

#include "tests/unit/core/cluster/map/maps.h"

#define CONTAINER "tarn_memory_limit:1000\ntarn_memory_limit_used:"
#define FULL "maxmemory:1000\nused_memory:1001\nmem_not_counted_for_evict:100\nmaxmemory_policy:"
#define COLD "tarn_cold_enabled:1\ntarn_cold_share_bytes:1000\ntarn_cold_bytes:"
#define CERTIFICATE "tls_ca_cert_serial:1\ntls_ca_cert_expires_in_seconds:"

static void append_code(void *codes, const struct health_finding *finding) {
    buffer_format(codes, "%s%s%s", ((struct buffer *)codes)->length == 0 ? "" : " ", finding->code,
                  finding->severity == HEALTH_NOTE ? "?" : "");
}

/* The codes of notes end with a question mark. */
static void expect(struct health_facts facts, const char *info, const char *expected) {
    struct buffer codes = BUFFER_EMPTY;
    facts.info = span_of_string(info);
    health_find(&facts, append_code, &codes);
    buffer_append_byte(&codes, '\0');
    ck_assert_msg(strcmp(codes.bytes, expected) == 0, "'%s' for:\n%s", codes.bytes, info);
    buffer_free(&codes);
}

START_TEST(each_rule_of_a_single_server_applies_from_its_threshold) {
    static const char *const cases[][2] = {
        {"", ""},
        {"loading:1\n", "loading"},
        {"maxclients:100\nconnected_clients:91\n", "clients_near_limit"},
        {"maxclients:100\nconnected_clients:91\ntarn_sentinel_clients:1\n", ""},
        {CERTIFICATE "1209599\n", "certificate_expiring"},
        {CERTIFICATE "1209600\n", ""},
        {"tls_ca_cert_serial:none\ntls_ca_cert_expires_in_seconds:0\n", ""},
        {"tarn_cluster_recent_restarts:3\n", ""},
        {"tarn_cluster_recent_restarts:4\n", "restarting?"},
        {CONTAINER "750\n", "maxmemory_missing?"},
        {CONTAINER "751\nmaxmemory:901\n", "container_unguarded maxmemory_missing?"},
        {CONTAINER "900\nmaxmemory:900\n", ""},
        {CONTAINER "901\nmaxmemory:900\n", "container_memory"},
        {FULL "noeviction\n", "memory_low"},
        {"mem_not_counted_for_evict:101\n" FULL "noeviction\n", ""},
        {"role:master\nconnected_slaves:1\nused_memory:1100\n" FULL "noeviction\n", "memory_low"},
        {"role:master\nconnected_slaves:1\nused_memory:1101\n" FULL "noeviction\n", "memory_full"},
        {"role:master\nconnected_slaves:1\nused_memory:1101\n" FULL
         "volatile-lru\ndb0:keys=50,expires=0\n",
         "memory_full"},
        {"role:master\nconnected_slaves:1\nused_memory:1101\n" FULL
         "volatile-lru\ndb0:keys=50,expires=1\n",
         "memory_low"},
        {FULL "allkeys-lru\n", ""},
        {FULL "volatile-lru\ndb0:keys=50,expires=0\ndb1:keys=50,expires=10\n", "memory_low"},
        {FULL "volatile-lru\ndb0:keys=50,expires=0\ndb1:keys=50,expires=11\n", ""},
        {"role:slave\nmaxmemory:100\nused_memory:105\n", ""},
        {"role:slave\nmaxmemory:100\nused_memory:106\n", "replica_too_small?"},
        {FULL "noeviction\n" COLD "900\n", ""},
        {FULL "noeviction\n" COLD "901\n", "cold_low"},
        {FULL "allkeys-lru\n" COLD "1000\ntarn_cold_status:share_full\n", ""},
        {FULL "allkeys-lru\n" COLD "0\ntarn_cold_status:disk_full\n", "cold_low"},
        {FULL "noeviction\n" COLD "0\ntarn_cold_status:memory_full\n", "cold_keys_fill_memory"},
        {"tarn_cold_status:write_error\n", "cold_fails"},
        {"tarn_disk_max_bytes:100\ntarn_disk_log_bytes:75\n", ""},
        {"tarn_disk_max_bytes:100\ntarn_disk_log_bytes:76\n", "log_near_limit"},
        {"tarn_disk_max_bytes:100\ntarn_disk_log_bytes:100\ntarn_log_is_at_max:1\n",
         "writes_refused"},
        {"aof_last_write_status:err\nrdb_last_bgsave_status:err\n", "log_fails snapshot_failed"},
        {"aof_last_bgrewrite_status:err\n", "rewrite_failed?"},
        {"tarn_files_missing:1\ntarn_file_losses:1\n", "files_missing"},
        {"tarn_files_missing:0\ntarn_file_losses:1\n", "files_deleted?"},
        {"aof_enabled:0\nrole:master\nconnected_slaves:0\n", "log_disabled? no_replica?"},
        {"master_link_down_since_seconds:10\n", ""},
        {"master_link_down_since_seconds:11\n", "replica_disconnected"},
        {"master_link_down_since_seconds:11\nmaster_sync_in_progress:1\n", ""},
        {"role:master\nconnected_slaves:1\ntarn_replica_lag_max_ms:5000\n", ""},
        {"role:master\nconnected_slaves:1\ntarn_replica_lag_max_ms:5001\n", "replica_lagging"},
        {"role:master\nconnected_slaves:1\ntarn_site_lag_ms:5001\n", "standby_lagging"},
        {"role:slave\ntarn_site_lag_ms:5001\n", ""},
        {"tarn_rescue_failing:1\ntarn_rescue_snapshots:1\n", "rescue_fails rescue_snapshot?"},
        {"tarn_divergence_effects:2\n", "divergence?"},
        {"tarn_cluster_quorum_lowered_from:3\nconnected_slaves:1\n", ""},
        {"tarn_cluster_quorum_lowered_from:3\nconnected_slaves:2\n", "quorum_lowered?"},
        {"tarn_forward_prepared_age_ms:10000\n", ""},
        {"tarn_forward_prepared_age_ms:10001\n", "transaction_stuck"},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        expect((struct health_facts){}, cases[i][0], cases[i][1]);
    }
    expect((struct health_facts){.stuck_ms = 1}, "", "worker_stuck");
}
END_TEST

START_TEST(a_full_disk_is_a_warning_only_if_the_data_could_not_be_saved) {
    struct health_facts facts = {.disk_size_bytes = 10'000'000'000,
                                 .disk_free_bytes = 1'000'000'000};
    expect(facts, "used_memory:2000000000\n", "");
    facts.disk_free_bytes--;
    expect(facts, "used_memory:1000\n", "disk_space?");
    expect(facts, "used_memory:2000000000\n", "disk_low disk_space?");
}
END_TEST

/* a owns all slots, and b is its replica on another host. */
static struct map *pair(void) {
    for (const char *name = "ab"; *name != '\0'; name++) {
        struct map_change change = maps_node_add(*name);
        snprintf(change.facts.ip, sizeof(change.facts.ip), "10.0.0.%d", *name);
        ck_assert(maps_apply(change));
    }
    ck_assert(maps_apply(maps_slots(MAP_SLOTS_ADD, 'a', 0, SLOTS - 1)));
    struct map_change change = maps_pair(MAP_REPLICATE, 'b', 'a', 0);
    change.flag = true;
    ck_assert(maps_apply(change));
    return maps.map;
}

START_TEST(the_topology_decides_the_rules_of_a_cluster_node) {
    struct map *map = pair();
    const struct health_facts primary = {.map = map, .myself = 0};
    const struct health_facts replica = {.map = map, .myself = 1};
    expect(primary, "aof_enabled:0\n", "");
    map->nodes[1].no_failover = true;
    map->nodes[1].ports.sentinel_tls = 1;
    expect(primary, "", "no_successor port_missing");
    expect(replica, "", "");
    map->nodes[1].has_failed = true;
    expect(primary, "", "node_failed");
    map->nodes[1].has_failed = false;
    map->nodes[1].is_in_sync = false;
    expect(replica, "aof_last_bgrewrite_status:err\n", "sync_unsaved not_in_sync?");
    map->nodes[1].is_in_sync = true;
    map->slots_owned--;
    expect(replica, "", "unowned_slots");
    expect(replica, "cluster_peers_state:waiting\n", "waiting_for_peers");
    map->slots_owned++;
}
END_TEST

START_TEST(one_host_is_only_a_note_if_the_cluster_has_no_other) {
    struct map *map = pair();
    const char *info = "tarn_cluster_weaknesses:one_zone=0,one_host=1\n";
    expect((struct health_facts){.map = map}, info, "one_host");
    map->nodes[1].facts = map->nodes[0].facts;
    expect((struct health_facts){.map = map}, info, "one_host?");
    expect((struct health_facts){.map = map}, "", "one_host?");
    map->nodes[1].facts.zone[0] = 'b';
    expect((struct health_facts){.map = map}, info, "one_host?");
    expect((struct health_facts){.map = map}, "", "");
}
END_TEST

START_TEST(each_sentence_of_the_cluster_member_gets_its_code) {
    const struct health_facts facts = {
        .map = pair(),
        .info = span_of_string("tarn_cluster_problem:fenced\n"
                               "tarn_cluster_weakness:It has a=b. | The disk is nearly full (a:1): "
                               "free it. | New connections between nodes fail: why.\n"
                               "tarn_cluster_weaknesses:no_map=0,disk_low=1,cannot_reconnect=2\n"),
    };
    struct buffer info = BUFFER_EMPTY;
    health_append_info(&facts, &info);
    buffer_append_byte(&info, '\0');
    ck_assert_str_eq(
        strchr(info.bytes, '\n') + 1,
        "tarn_health_disk_low:warning | cluster | The disk is nearly full (a:1) |  | free it\r\n"
        "tarn_health_fenced:critical | node | The node is fenced |  | It has a b.\r\n"
        "tarn_health_cannot_reconnect:warning | node | New connections between nodes fail |  | "
        "why\r\n");
    buffer_free(&info);
}
END_TEST

int main(void) {
    const TTest *tests[] = {each_rule_of_a_single_server_applies_from_its_threshold,
                            a_full_disk_is_a_warning_only_if_the_data_could_not_be_saved,
                            the_topology_decides_the_rules_of_a_cluster_node,
                            one_host_is_only_a_note_if_the_cluster_has_no_other,
                            each_sentence_of_the_cluster_member_gets_its_code};
    return unit_run(maps_suite("health_findings", tests, UNIT_COUNT(tests)));
}
