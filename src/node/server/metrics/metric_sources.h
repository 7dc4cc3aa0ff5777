/* Sources: the functions of those rows of the table of metrics whose samples are no fields of
 * INFO. The rows say what the samples mean.
 */
#ifndef TARN_SERVER_METRIC_SOURCES_H
#define TARN_SERVER_METRIC_SOURCES_H

/* A key is listed only with this share of all commands on keys. Under an even load the hottest keys
 * change all the time, and each would be a new series in Prometheus. */
#define METRIC_HOT_KEY_SHARE_MIN 0.01

struct exposition;

void source_start_time(struct exposition *exposition);
void source_clock(struct exposition *exposition);
void source_options(struct exposition *exposition);
void source_figures_age(struct exposition *exposition);
void source_silent_workers(struct exposition *exposition);

void source_command_calls(struct exposition *exposition);
void source_command_seconds(struct exposition *exposition);
void source_command_failures(struct exposition *exposition);
void source_command_rejections(struct exposition *exposition);
void source_command_histograms(struct exposition *exposition);
void source_command_percentiles(struct exposition *exposition);
void source_errors(struct exposition *exposition);
void source_slow_log_length(struct exposition *exposition);
void source_slow_log_last_id(struct exposition *exposition);

void source_wait_histograms(struct exposition *exposition);
void source_command_wait_seconds(struct exposition *exposition);

void source_hot_key_rates(struct exposition *exposition);
void source_hot_key_shares(struct exposition *exposition);

void source_disk_size(struct exposition *exposition);
void source_disk_free(struct exposition *exposition);
void source_disk_seconds_left(struct exposition *exposition);
void source_certificates(struct exposition *exposition);

void source_health(struct exposition *exposition);
void source_weaknesses(struct exposition *exposition);
void source_shard_members(struct exposition *exposition);
void source_shard_members_in_sync(struct exposition *exposition);
void source_is_in_sync(struct exposition *exposition);
void source_is_standby(struct exposition *exposition);
/* An unknown lag has no sample. */
void source_site_lag_seconds(struct exposition *exposition);
void source_site_lag_bytes(struct exposition *exposition);
void source_shard_slots(struct exposition *exposition);
void source_moving_slots(struct exposition *exposition);

#endif
