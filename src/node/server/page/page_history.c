#include "node/server/page/page_history.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/units.h"
#include "node/server/page/json.h"
#include "node/snapshot/replication.h"

#include <math.h>
#include <stdio.h>

/* The load of slots is a moving average, in which a new sample has this weight. */
#define SLOT_LOAD_WEIGHT 0.25
/* Rates over a shorter time would be noise. */
#define SAMPLE_US_MIN (PAGE_PERIOD_MS * 1000 / 4)
#define COLUMN_NAME_BYTES 32

/* The figures of a sample. Those before RATES are the growth of a counter per second. */
enum column {
    COLUMN_COMMANDS,
    COLUMN_ERRORS,
    COLUMN_HITS,
    COLUMN_MISSES,
    COLUMN_EVICTED,
    COLUMN_BUSY_US,
    COLUMN_FORWARDED,
    COLUMN_COLD_HITS,
    COLUMN_COLD_READS,
    COLUMN_COLD_TIMED_READS,
    COLUMN_COLD_READ_US,
    COLUMN_WAITS,   /* per minute: the mean wait needs rates below one per second, too */
    COLUMN_WAIT_US, /* one for each cause */
    RATES = COLUMN_WAIT_US + WAIT_CAUSES,
    COLUMN_PERIOD = RATES,
    COLUMN_P50_US,
    COLUMN_P99_US,
    COLUMN_MEMORY_BYTES,
    COLUMN_KEYS,
    COLUMN_CLIENTS,
    COLUMN_BLOCKED,
    COLUMN_WORKERS,
    COLUMN_IS_REPLICA,
    COLUMN_REPLICAS,
    COLUMN_LAG_MS,
    COLUMNS,
};

static const char *const column_names[COLUMNS] = {
    [COLUMN_COMMANDS] = "commands",
    [COLUMN_ERRORS] = "errors",
    [COLUMN_HITS] = "hits",
    [COLUMN_MISSES] = "misses",
    [COLUMN_EVICTED] = "evicted",
    [COLUMN_BUSY_US] = "busy_us",
    [COLUMN_FORWARDED] = "forwarded",
    [COLUMN_COLD_HITS] = "cold_hits",
    [COLUMN_COLD_READS] = "cold_reads",
    [COLUMN_COLD_TIMED_READS] = "cold_timed_reads",
    [COLUMN_COLD_READ_US] = "cold_read_us",
    [COLUMN_WAITS] = "waits_per_minute",
    [COLUMN_PERIOD] = "period",
    [COLUMN_P50_US] = "p50_us",
    [COLUMN_P99_US] = "p99_us",
    [COLUMN_MEMORY_BYTES] = "memory_bytes",
    [COLUMN_KEYS] = "keys",
    [COLUMN_CLIENTS] = "clients",
    [COLUMN_BLOCKED] = "blocked",
    [COLUMN_WORKERS] = "workers",
    [COLUMN_IS_REPLICA] = "is_replica",
    [COLUMN_REPLICAS] = "replicas",
    [COLUMN_LAG_MS] = "lag_ms",
};

/* The running totals of a survey. */
struct totals {
    int64_t taken_us; /* 0: there was no survey yet */
    uint64_t counters[RATES];
    struct histogram durations_ns;
    struct tally_slots groups[TALLY_GROUPS];
};

/* Per second. */
struct group_load {
    double operations;
    double cpu_us;
};

struct page_history {
    struct server *server;
    uint64_t period;      /* of the last sample */
    struct totals totals; /* likewise */
    struct group_load loads[TALLY_GROUPS];
    uint64_t samples[PAGE_SAMPLES_MAX][COLUMNS]; /* a ring */
    uint64_t samples_taken;
};

/* ---- a sample ---- */

static uint64_t number_of(const struct survey *survey, const char *field) {
    uint64_t number = 0;
    return number_parse_unsigned(survey_field(survey, field), &number) ? number : 0;
}

/* Takes the counters of a survey. */
static void read_totals(const struct survey *survey, struct totals *totals) {
    const struct tally *tally = &survey->tally;
    *totals = (struct totals){
        .taken_us = survey->taken_us,
        .counters = {[COLUMN_COMMANDS] = tally->sums.commands,
                     [COLUMN_ERRORS] = tally->sums.error_replies,
                     [COLUMN_HITS] = tally->sums.hits,
                     [COLUMN_MISSES] = tally->sums.misses,
                     [COLUMN_EVICTED] = tally->sums.evicted_keys,
                     [COLUMN_BUSY_US] = tally->sums.busy_us,
                     [COLUMN_FORWARDED] = tally->forwarding.traffic.requests,
                     [COLUMN_COLD_HITS] = number_of(survey, "tarn_cold_hits"),
                     [COLUMN_COLD_READS] = number_of(survey, "tarn_cold_reads"),
                     [COLUMN_COLD_TIMED_READS] = number_of(survey, "tarn_cold_timed_reads"),
                     [COLUMN_COLD_READ_US] = number_of(survey, "tarn_cold_read_usec")},
    };
    memcpy(totals->groups, tally->groups, sizeof(totals->groups));
    for (size_t i = 0; i < tally->commands_count; i++) {
        const struct command_statistics *command = tally->commands[i];
        if (command != NULL) {
            histogram_merge(&totals->durations_ns, command->durations_ns);
            totals->counters[COLUMN_WAITS] += command->waits * SECONDS_PER_MINUTE;
            for (size_t cause = 0; cause < WAIT_CAUSES; cause++) {
                totals->counters[COLUMN_WAIT_US + cause] += command->wait_us[cause];
            }
        }
    }
}

/* CONFIG RESETSTAT, or a slot that has left, makes a total smaller. */
static uint64_t growth(uint64_t now, uint64_t before) {
    return now > before ? now - before : 0;
}

static void sample_latency(uint64_t *sample, const struct histogram *now,
                           const struct histogram *before) {
    struct histogram recent = {.max = now->max};
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        recent.counts[i] = growth(now->counts[i], before->counts[i]);
        recent.total += recent.counts[i];
    }
    sample[COLUMN_P50_US] = recent.total == 0 ? 0 : histogram_quantile(&recent, 0.5) / NS_PER_US;
    sample[COLUMN_P99_US] = recent.total == 0 ? 0 : histogram_quantile(&recent, 0.99) / NS_PER_US;
}

uint64_t page_lag_ms(const struct feed_figures *feed) {
    return (uint64_t)feed_lag_ms(feed, clock_monotonic_us() / 1000);
}

static void sample_replicas(uint64_t *sample, struct replication *replication) {
    struct replication_link *links = memory_alloc(REPLICATION_LINKS_MAX * sizeof(*links));
    sample[COLUMN_REPLICAS] = replication_links_read(replication, links);
    sample[COLUMN_LAG_MS] = 0;
    for (uint64_t i = 0; i < sample[COLUMN_REPLICAS]; i++) {
        const uint64_t lag_ms = page_lag_ms(&links[i].figures);
        sample[COLUMN_LAG_MS] = lag_ms > sample[COLUMN_LAG_MS] ? lag_ms : sample[COLUMN_LAG_MS];
    }
    memory_free(links);
}

/* Adds the sample of one period to the ring. */
static void add_sample(struct page_history *history, const struct survey *survey,
                       const struct totals *now, double seconds) {
    const struct totals *before = &history->totals;
    const struct node *node = &history->server->node;
    uint64_t *sample = history->samples[history->samples_taken++ % PAGE_SAMPLES_MAX];
    for (size_t i = 0; i < RATES; i++) {
        /* Rounded up, so that a single error or wait does not vanish. */
        sample[i] = (uint64_t)ceil((double)growth(now->counters[i], before->counters[i]) / seconds);
    }
    sample_latency(sample, &now->durations_ns, &before->durations_ns);
    sample_replicas(sample, history->server->replication);
    sample[COLUMN_PERIOD] = history->period;
    sample[COLUMN_MEMORY_BYTES] = number_of(survey, "used_memory");
    sample[COLUMN_KEYS] = survey->tally.sums.keys;
    /* connected_clients also counts replication links, which the table of clients does not list. */
    sample[COLUMN_CLIENTS] =
        atomic_load(&node->counters.clients) + atomic_load(&node->counters.sentinel_clients);
    sample[COLUMN_BLOCKED] = number_of(survey, "blocked_clients");
    sample[COLUMN_WORKERS] = node->worker_count;
    sample[COLUMN_IS_REPLICA] = node_shows_as_replica(node);
}

static void average_loads(struct page_history *history, const struct totals *now, double seconds) {
    /* The first samples weigh more, or the average would rise slowly from zero. */
    const double weight = fmax(SLOT_LOAD_WEIGHT, 1 / (double)history->samples_taken);
    for (size_t i = 0; i < TALLY_GROUPS; i++) {
        const struct tally_slots *before = &history->totals.groups[i];
        const uint64_t operations = growth(now->groups[i].operations, before->operations);
        const uint64_t cpu_us = growth(now->groups[i].cpu_us, before->cpu_us);
        struct group_load *load = &history->loads[i];
        load->operations += weight * ((double)operations / seconds - load->operations);
        load->cpu_us += weight * ((double)cpu_us / seconds - load->cpu_us);
    }
}

void page_history_add(struct page_history *history, const struct survey *survey, int64_t wall_ms) {
    const uint64_t period = (uint64_t)wall_ms / PAGE_PERIOD_MS;
    const int64_t elapsed_us = survey->taken_us - history->totals.taken_us;
    if (period == history->period || elapsed_us < SAMPLE_US_MIN) {
        return;
    }
    struct totals now;
    read_totals(survey, &now);
    history->period = period;
    if (history->totals.taken_us != 0) {
        add_sample(history, survey, &now, (double)elapsed_us / US_PER_SECOND);
        average_loads(history, &now, (double)elapsed_us / US_PER_SECOND);
    }
    history->totals = now;
}

/* ---- as JSON ---- */

static void write_columns(struct buffer *out) {
    json_open(out, "columns", '[');
    for (size_t column = 0; column < COLUMNS; column++) {
        char wait[COLUMN_NAME_BYTES];
        const char *name = column_names[column];
        if (name == NULL) {
            snprintf(wait, sizeof(wait), "wait_%s_us",
                     wait_cause_name((enum wait_cause)(column - COLUMN_WAIT_US)));
            name = wait;
        }
        json_text(out, NULL, name);
    }
    json_close(out, ']');
}

void page_history_write_samples(const struct page_history *history, uint32_t count,
                                struct buffer *out) {
    const uint64_t end = history->samples_taken;
    const uint64_t first = growth(end, count < PAGE_SAMPLES_MAX ? count : PAGE_SAMPLES_MAX);
    write_columns(out);
    json_open(out, "samples", '[');
    for (uint64_t i = first; i < end; i++) {
        json_open(out, NULL, '[');
        for (size_t column = 0; column < COLUMNS; column++) {
            json_number(out, NULL, history->samples[i % PAGE_SAMPLES_MAX][column]);
        }
        json_close(out, ']');
    }
    json_close(out, ']');
}

void page_history_write_slots(const struct page_history *history, struct buffer *out) {
    json_open(out, "slots", '[');
    for (size_t i = 0; i < TALLY_GROUPS; i++) {
        const struct tally_slots *group = &history->totals.groups[i];
        const uint64_t operations = (uint64_t)llround(history->loads[i].operations);
        if (group->keys > 0 || operations > 0) {
            json_open(out, NULL, '[');
            json_number(out, NULL, i);
            json_number(out, NULL, group->keys);
            json_number(out, NULL, group->bytes);
            json_number(out, NULL, operations);
            json_number(out, NULL, (uint64_t)llround(history->loads[i].cpu_us));
            json_close(out, ']');
        }
    }
    json_close(out, ']');
}

/* ---- lifecycle ---- */

struct page_history *page_history_new(struct server *server) {
    struct page_history *history = memory_alloc_zeroed(sizeof(*history));
    history->server = server;
    return history;
}

void page_history_free(struct page_history *history) {
    memory_free(history);
}
