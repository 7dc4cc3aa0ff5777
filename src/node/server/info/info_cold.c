/* INFO's section on values on disk. */
#include "core/store/cold/cold_space.h"
#include "node/server/info/info.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/cold_status.h"

/* The figures that CONFIG RESETSTAT sets to 0. */
static const struct {
    const char *field;
    size_t offset;
} counters[] = {
    {"tarn_cold_hits", offsetof(struct cold_figures, warmings)},
    {"tarn_cold_reads", offsetof(struct cold_figures, reads)},
    {"tarn_cold_read_bytes", offsetof(struct cold_figures, read_bytes)},
    {"tarn_cold_blocking_reads", offsetof(struct cold_figures, blocking_reads)},
    {"tarn_cold_spills", offsetof(struct cold_figures, spills)},
    {"tarn_cold_returns", offsetof(struct cold_figures, returns)},
    {"tarn_cold_written_bytes", offsetof(struct cold_figures, written_bytes)},
    {"tarn_cold_compacted_bytes", offsetof(struct cold_figures, compacted_bytes)},
    {"tarn_cold_read_errors", offsetof(struct cold_figures, read_errors)},
    {"tarn_cold_write_errors", offsetof(struct cold_figures, write_errors)},
};

#define COUNTERS_COUNT (sizeof(counters) / sizeof(counters[0]))

static atomic_uint_least64_t *counter_at(struct cold_space *space, size_t index) {
    return (atomic_uint_least64_t *)(void *)((char *)&space->figures + counters[index].offset);
}

/* Appends how long the workers' reads have taken. */
static void info_durations(struct buffer *info, const struct cold_space *space) {
    struct histogram durations_us;
    cold_reads_durations(space, &durations_us);
    info_unsigned(info, "tarn_cold_timed_reads", durations_us.total);
    info_unsigned(info, "tarn_cold_read_usec", cold_figure(&space->figures.read_us));
    info_unsigned(info, "tarn_cold_read_p50_usec", histogram_quantile(&durations_us, 0.5));
    info_unsigned(info, "tarn_cold_read_p99_usec", histogram_quantile(&durations_us, 0.99));
}

void info_cold(struct buffer *info, struct server *server) {
    const struct node *node = &server->node;
    struct cold_space empty = {.last_serial = 0};
    struct cold_space *space = node_cold(node) != NULL ? node_cold(node) : &empty;
    info_bool(info, "tarn_cold_enabled", cold_figure(&space->size_max) != 0);
    info_text(info, "tarn_cold_status", cold_status_name(cold_status_of(node)));
    info_unsigned(info, "tarn_cold_keys", cold_figure(&space->figures.keys));
    info_unsigned(info, "tarn_cold_bytes", cold_figure(&space->figures.live_bytes));
    info_unsigned(info, "tarn_cold_share_bytes", cold_space_share(space));
    info_unsigned(info, "tarn_cold_dead_bytes", cold_space_dead_bytes(space));
    info_unsigned(info, "tarn_cold_file_bytes", cold_figure(&space->figures.file_bytes));
    info_unsigned(info, "tarn_cold_files", cold_figure(&space->figures.files));
    info_unsigned(info, "tarn_cold_limit_bytes", cold_space_limit(space));
    info_unsigned(info, "tarn_cold_fetched_bytes", cold_figure(&space->figures.batch_bytes));
    for (size_t i = 0; i < COUNTERS_COUNT; i++) {
        info_unsigned(info, counters[i].field, cold_figure(counter_at(space, i)));
    }
    info_durations(info, space);
}

void info_cold_reset(const struct node *node) {
    struct cold_space *space = node_cold(node);
    if (space == NULL) {
        return;
    }
    for (size_t i = 0; i < COUNTERS_COUNT; i++) {
        atomic_store(counter_at(space, i), 0);
    }
    atomic_store(&space->figures.read_us, 0);
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        atomic_store(&space->figures.read_us_counts[i], 0);
    }
}
