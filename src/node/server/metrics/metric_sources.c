#include "node/server/metrics/metric_sources.h"

#include "base/io/clock.h"
#include "base/io/tls/tls.h"
#include "base/numbers.h"
#include "base/protocol/info_fields.h"
#include "base/units.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_sites.h"
#include "core/health/health_findings.h"
#include "node/config/parts.h"
#include "node/server/metrics/disk_trend.h"
#include "node/server/metrics/exposition.h"
#include "node/snapshot/saving.h"
#include "node/worker/connection/slow_log.h"

#include <math.h>

/* The bounds of buckets are powers of two, in microseconds. */
#define COMMAND_BOUND_US_MAX (UINT64_C(1) << 20)
#define WAIT_BOUND_US_MIN (UINT64_C(1) << 7)
#define WAIT_BOUND_US_MAX (UINT64_C(1) << 24)

static void add_labelled(struct exposition *exposition, struct span label, double value) {
    exposition_add(exposition, &(struct metric_sample){.labels = {label}, .value = value});
}

static struct span text_of(char place[NUMBER_TEXT_BYTES_MAX], uint64_t number) {
    return span_of(place, number_format_unsigned(place, number));
}

/* ---- the server ---- */

void source_start_time(struct exposition *exposition) {
    const int64_t started_ms = exposition->input->node->server->started_ms;
    exposition_add_value(exposition, floor((double)started_ms / MS_PER_SECOND));
}

void source_clock(struct exposition *exposition) {
    exposition_add_value(exposition, (double)clock_wall_ms() / MS_PER_SECOND);
}

void source_options(struct exposition *exposition) {
    const struct span prefix = SPAN_LITERAL(SURVEY_OPTION_PREFIX);
    struct span rest = buffer_span(&exposition->input->survey->info);
    for (struct span name, value; info_take_line(&rest, &name, &value);) {
        if (span_starts_with(name, prefix)) {
            name = span_of(name.bytes + prefix.length, name.length - prefix.length);
            exposition_add(exposition,
                           &(struct metric_sample){.labels = {name, value}, .value = 1});
        }
    }
}

void source_figures_age(struct exposition *exposition) {
    const struct metric_input *input = exposition->input;
    const int64_t taken_us =
        input->survey->taken_us != 0 ? input->survey->taken_us : input->node->server->started_us;
    exposition_add_value(exposition, (double)(clock_monotonic_us() - taken_us) / US_PER_SECOND);
}

void source_silent_workers(struct exposition *exposition) {
    const struct metric_input *input = exposition->input;
    for (uint32_t i = 0; i < input->node->worker_count; i++) {
        char number[NUMBER_TEXT_BYTES_MAX];
        add_labelled(exposition, text_of(number, i),
                     (double)input->survey->silent_ms[i] / MS_PER_SECOND);
    }
}

/* ---- histograms ---- */

struct histogram_plan {
    struct span label;
    const struct histogram *histogram;
    uint64_t units_per_us; /* of its values */
    uint64_t sum_us;
    uint64_t bound_us_min;
    uint64_t bound_us_max;
    double us_per_value; /* of the samples */
};

static void add_sum_and_count(struct exposition *exposition, const struct histogram_plan *plan) {
    struct metric_sample sample = {.labels = {plan->label}, .suffix = "_sum"};
    sample.value = (double)plan->sum_us / plan->us_per_value;
    exposition_add(exposition, &sample);
    sample.suffix = "_count";
    sample.value = (double)plan->histogram->total;
    exposition_add(exposition, &sample);
}

/* A bound takes in the whole bucket that it falls into, so it is right within a quarter. */
static void add_histogram(struct exposition *exposition, const struct histogram_plan *plan) {
    struct metric_sample sample = {
        .labels = {plan->label}, .suffix = "_bucket", .bound_name = "le"};
    uint32_t bucket = 0;
    for (uint64_t bound_us = plan->bound_us_min; bound_us <= plan->bound_us_max; bound_us *= 2) {
        for (; bucket <= histogram_bucket(bound_us * plan->units_per_us); bucket++) {
            sample.value += (double)plan->histogram->counts[bucket];
        }
        sample.bound = (double)bound_us / plan->us_per_value;
        exposition_add(exposition, &sample);
    }
    sample.bound = INFINITY;
    sample.value = (double)plan->histogram->total;
    exposition_add(exposition, &sample);
    add_sum_and_count(exposition, plan);
}

/* ---- commands ---- */

static void each_command(struct exposition *exposition,
                         void (*add)(struct exposition *exposition, struct span name,
                                     const struct command_statistics *statistics)) {
    const struct tally *tally = &exposition->input->survey->tally;
    for (size_t i = 0; i < tally->commands_count; i++) {
        if (tally->commands[i] != NULL) {
            const char *name = command_table_at(exposition->input->node->commands, i)->full_name;
            add(exposition, span_of_string(name), tally->commands[i]);
        }
    }
}

static void add_calls(struct exposition *exposition, struct span name,
                      const struct command_statistics *statistics) {
    add_labelled(exposition, name, (double)statistics->calls);
}

void source_command_calls(struct exposition *exposition) {
    each_command(exposition, add_calls);
}

/* Not INFO's estimate, which can shrink. Prometheus would take that for a restart. */
static void add_seconds(struct exposition *exposition, struct span name,
                        const struct command_statistics *statistics) {
    add_labelled(exposition, name, (double)statistics->duration_us / US_PER_SECOND);
}

void source_command_seconds(struct exposition *exposition) {
    each_command(exposition, add_seconds);
}

static void add_failures(struct exposition *exposition, struct span name,
                         const struct command_statistics *statistics) {
    add_labelled(exposition, name, (double)statistics->failed);
}

void source_command_failures(struct exposition *exposition) {
    each_command(exposition, add_failures);
}

static void add_rejections(struct exposition *exposition, struct span name,
                           const struct command_statistics *statistics) {
    add_labelled(exposition, name, (double)statistics->rejected);
}

void source_command_rejections(struct exposition *exposition) {
    each_command(exposition, add_rejections);
}

static struct histogram_plan plan_of(struct span name,
                                     const struct command_statistics *statistics) {
    return (struct histogram_plan){
        .label = name,
        .histogram = statistics->durations_ns,
        .units_per_us = NS_PER_US,
        .sum_us = statistics->duration_us,
        .bound_us_min = 1,
        .bound_us_max = COMMAND_BOUND_US_MAX,
        .us_per_value = 1,
    };
}

static void add_durations(struct exposition *exposition, struct span name,
                          const struct command_statistics *statistics) {
    const struct histogram_plan plan = plan_of(name, statistics);
    if (plan.histogram->total != 0) {
        add_histogram(exposition, &plan);
    }
}

void source_command_histograms(struct exposition *exposition) {
    each_command(exposition, add_durations);
}

/* The option may name a percentile twice, but a series must come once. */
static bool is_repeated(const struct latency_percentiles *percentiles, size_t index) {
    for (size_t i = 0; i < index; i++) {
        if (percentiles->values[i] == percentiles->values[index]) {
            return true;
        }
    }
    return false;
}

/* As with redis_exporter, a quantile is in percent. */
static void add_percentiles(struct exposition *exposition, struct span name,
                            const struct command_statistics *statistics) {
    const struct latency_percentiles *percentiles = &exposition->input->survey->percentiles;
    const struct histogram_plan plan = plan_of(name, statistics);
    if (plan.histogram->total == 0) {
        return;
    }
    for (size_t i = 0; i < percentiles->count; i++) {
        if (is_repeated(percentiles, i)) {
            continue;
        }
        const uint64_t ns = histogram_quantile(plan.histogram, percentiles->values[i] / 100);
        exposition_add(exposition, &(struct metric_sample){
                                       .labels = {name},
                                       .value = (double)ns / NS_PER_US,
                                       .bound_name = "quantile",
                                       .bound = percentiles->values[i],
                                   });
    }
    add_sum_and_count(exposition, &plan);
}

void source_command_percentiles(struct exposition *exposition) {
    each_command(exposition, add_percentiles);
}

void source_errors(struct exposition *exposition) {
    size_t count = 0;
    const struct error_statistics *errors = tally_errors(&exposition->input->survey->tally, &count);
    for (size_t i = 0; i < count; i++) {
        add_labelled(exposition, span_of_string(errors[i].code), (double)errors[i].count);
    }
}

void source_slow_log_length(struct exposition *exposition) {
    struct slow_log *log = &exposition->input->node->slow_log;
    exposition_add_value(exposition, (double)slow_log_count(log, SLOW_DURATION));
}

void source_slow_log_last_id(struct exposition *exposition) {
    struct slow_log *log = &exposition->input->node->slow_log;
    mutex_lock(&log->mutex);
    const int64_t next_id = log->lists[SLOW_DURATION].next_id;
    mutex_unlock(&log->mutex);
    exposition_add_value(exposition, next_id == 0 ? 0 : (double)(next_id - 1));
}

/* ---- waits ---- */

void source_wait_histograms(struct exposition *exposition) {
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        const struct wait_statistics *waits = &exposition->input->survey->tally.waits[cause];
        add_histogram(exposition, &(struct histogram_plan){
                                      .label = span_of_string(wait_cause_name(cause)),
                                      .histogram = &waits->durations_us,
                                      .units_per_us = 1,
                                      .sum_us = waits->total_us,
                                      .bound_us_min = WAIT_BOUND_US_MIN,
                                      .bound_us_max = WAIT_BOUND_US_MAX,
                                      .us_per_value = US_PER_SECOND,
                                  });
    }
}

static void add_wait_seconds(struct exposition *exposition, struct span name,
                             const struct command_statistics *statistics) {
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        if (statistics->wait_us[cause] != 0) {
            exposition_add(exposition,
                           &(struct metric_sample){
                               .labels = {name, span_of_string(wait_cause_name(cause))},
                               .value = (double)statistics->wait_us[cause] / US_PER_SECOND,
                           });
        }
    }
}

void source_command_wait_seconds(struct exposition *exposition) {
    each_command(exposition, add_wait_seconds);
}

/* ---- hot keys ---- */

/* No label has the key's name: it can be a secret, and Prometheus shows labels to all its users. */
static void add_hot_keys(struct exposition *exposition, bool is_share) {
    const struct survey *survey = exposition->input->survey;
    for (size_t i = 0; i < survey->hot_keys_count; i++) {
        const struct hot_key *key = &survey->hot_keys[i];
        if (key->share < METRIC_HOT_KEY_SHARE_MIN) {
            return;
        }
        char rank[NUMBER_TEXT_BYTES_MAX];
        char database[2 + NUMBER_TEXT_BYTES_MAX] = "db";
        char slot[NUMBER_TEXT_BYTES_MAX];
        const struct metric_sample sample = {
            .labels =
                {
                    text_of(rank, i + 1),
                    span_of(database, 2 + text_of(database + 2, key->database).length),
                    text_of(slot, key->slot),
                },
            .value = is_share ? key->share : key->per_second,
        };
        exposition_add(exposition, &sample);
    }
}

void source_hot_key_rates(struct exposition *exposition) {
    add_hot_keys(exposition, false);
}

void source_hot_key_shares(struct exposition *exposition) {
    add_hot_keys(exposition, true);
}

/* ---- the disk, and certificates ---- */

/* The working directory is the option dir. Some file systems do not tell their size. */
static void add_of_disk(struct exposition *exposition, double value) {
    if (exposition->input->disk_space.size_bytes != 0) {
        exposition_add_value(exposition, value);
    }
}

void source_disk_size(struct exposition *exposition) {
    add_of_disk(exposition, (double)exposition->input->disk_space.size_bytes);
}

void source_disk_free(struct exposition *exposition) {
    add_of_disk(exposition, (double)exposition->input->disk_space.free_bytes);
}

void source_disk_seconds_left(struct exposition *exposition) {
    const struct metric_input *input = exposition->input;
    uint64_t free_bytes =
        saving_free_bytes(atomic_load(&input->node->server->saving), input->disk_space.free_bytes);
    add_of_disk(exposition, disk_trend_seconds_left(input->disk_trend, free_bytes));
}

void source_certificates(struct exposition *exposition) {
    static const char *const names[TLS_CERTIFICATE_USES] = {
        [TLS_OF_SERVER] = "server",
        [TLS_OF_CLIENT] = "client",
        [TLS_OF_AUTHORITY] = "ca",
    };
    for (enum tls_certificate_use use = 0; use < TLS_CERTIFICATE_USES; use++) {
        const struct tls_certificate certificate =
            tls_certificate(exposition->input->node->tls, use);
        if (certificate.serial[0] != '\0') {
            add_labelled(exposition, span_of_string(names[use]),
                         floor((double)(certificate.expires_ms - clock_wall_ms()) / MS_PER_SECOND));
        }
    }
}

/* ---- the cluster ---- */

static void add_finding(void *exposition, const struct health_finding *finding) {
    exposition_add(
        exposition,
        &(struct metric_sample){.labels = {span_of_string(finding->code),
                                           span_of_string(health_severity_name(finding->severity))},
                                .value = 1});
}

void source_health(struct exposition *exposition) {
    const struct metric_input *input = exposition->input;
    const struct health_facts facts = survey_health_facts(input->survey, input->disk_space);
    health_find(&facts, add_finding, exposition);
}

void source_weaknesses(struct exposition *exposition) {
    struct span rest = survey_field(exposition->input->survey, "tarn_cluster_weaknesses");
    for (struct span kind, text; info_take_pair(&rest, &kind, &text);) {
        double count = 0;
        number_parse_double(text, &count);
        add_labelled(exposition, kind, count);
    }
}

static uint16_t own_shard(const struct survey *survey) {
    return survey->map->nodes[survey->myself].shard;
}

void source_shard_members(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map != NULL) {
        uint32_t count = 0;
        MAP_FOR_SHARD(survey->map, own_shard(survey), node) {
            count += !map_is_remote_copy(survey->map, node);
        }
        exposition_add_value(exposition, count);
    }
}

void source_shard_members_in_sync(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map != NULL) {
        uint32_t count = 0;
        MAP_FOR_SHARD(survey->map, own_shard(survey), node) {
            count += survey->map->nodes[node].is_in_sync;
        }
        exposition_add_value(exposition, count);
    }
}

void source_is_in_sync(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map != NULL && !map_is_remote_copy(survey->map, survey->myself)) {
        exposition_add_value(exposition, survey->map->nodes[survey->myself].is_in_sync);
    }
}

void source_is_standby(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map != NULL && map_has_standby(survey->map)) {
        exposition_add_value(exposition, map_is_standby(survey->map, survey->myself));
    }
}

/* Adds a field of INFO, unless it is missing or -1. */
static void add_if_known(struct exposition *exposition, const char *field, double units_per_value) {
    const struct span text = survey_field(exposition->input->survey, field);
    uint64_t units = 0;
    if (text.bytes != NULL && number_parse_unsigned(text, &units)) {
        exposition_add_value(exposition, (double)units / units_per_value);
    }
}

void source_site_lag_seconds(struct exposition *exposition) {
    add_if_known(exposition, "tarn_site_lag_ms", 1e3);
}

void source_site_lag_bytes(struct exposition *exposition) {
    add_if_known(exposition, "tarn_site_lag_bytes", 1);
}

void source_shard_slots(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map != NULL) {
        exposition_add_value(exposition, survey->map->shards[own_shard(survey)].slots);
    }
}

/* Counts the slots that arrive at or leave this shard, atomically or key by key. */
void source_moving_slots(struct exposition *exposition) {
    const struct survey *survey = exposition->input->survey;
    if (survey->map == NULL) {
        return;
    }
    const uint16_t shard = own_shard(survey);
    struct slot_set arriving;
    struct slot_set leaving;
    slot_set_clear(&arriving);
    slot_set_clear(&leaving);
    map_add_arriving_slots(survey->map, shard, &arriving);
    map_add_leaving_slots(survey->map, shard, &leaving);
    uint32_t arriving_count = slot_set_count(&arriving);
    uint32_t leaving_count = slot_set_count(&leaving);
    for (uint32_t i = 0; i < SLOTS; i++) {
        const struct map_slot *slot = &survey->map->slots[i];
        arriving_count +=
            slot->importing_from != MAP_NOBODY && survey->map->nodes[slot->importer].shard == shard;
        leaving_count += slot->migrating_to != MAP_NOBODY && slot->owner == shard;
    }
    add_labelled(exposition, span_of_string("in"), arriving_count);
    add_labelled(exposition, span_of_string("out"), leaving_count);
}
