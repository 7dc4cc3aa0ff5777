/* The conditions of the health rules. Each function is a health_condition, and takes its threshold
 * from its row in health_rules.c, whose title says what the function tests.
 *
 * Pure functions.
 */
#ifndef TARN_HEALTH_CONDITIONS_H
#define TARN_HEALTH_CONDITIONS_H

#include "core/health/health_rules.h"

/* Thresholds that have a use outside their rows. Rotating a secret takes three restarts. */
#define HEALTH_RESTARTS_MAX 3
#define HEALTH_CONTAINER_PERCENT 90

/* A node with so little free disk could not save its data again, or begin a new file of the WAL. A
 * large share of the disk is always enough, since some nodes never save. */
bool health_disk_is_low(uint64_t free_bytes, uint64_t disk_bytes, uint64_t data_bytes);

health_condition health_field_is_positive, health_field_equals;

health_condition health_awaits_peers, health_has_unowned_slots, health_has_failed_nodes,
    health_has_only_one_host, health_lacks_successor, health_retries_migration,
    health_has_lowered_quorum;

health_condition health_has_stuck_worker, health_has_many_clients, health_has_expiring_certificate,
    health_restarts_often;

health_condition health_fills_container, health_fills_unguarded_container, health_is_unguarded,
    health_exceeds_maxmemory, health_fills_maxmemory, health_exceeds_maxmemory_as_replica,
    health_fills_cold_storage, health_fills_memory_with_keys;

health_condition health_has_failed_rewrite, health_fills_log, health_fills_disk,
    health_lacks_disk_for_data, health_has_replaced_files, health_is_alone_without_log;

health_condition health_lacks_primary, health_cannot_save_sync, health_lags, health_is_syncing,
    health_is_alone_without_replica;

health_condition health_has_stuck_transaction, health_is_refused_by_owner, health_lacks_port;

#endif
