#include "node/server/metrics/disk_trend.h"

#include <math.h>

void disk_trend_add(struct disk_trend *trend, int64_t time_ms, uint64_t free_bytes) {
    const struct disk_sample *last = &trend->samples[(trend->added - 1) % DISK_TREND_SAMPLES_MAX];
    if (trend->added == 0 || time_ms - last->time_ms >= DISK_TREND_GAP_MS) {
        trend->samples[trend->added++ % DISK_TREND_SAMPLES_MAX] =
            (struct disk_sample){.time_ms = time_ms, .free_bytes = free_bytes};
    }
}

double disk_trend_seconds_left(const struct disk_trend *trend, uint64_t free_bytes) {
    const uint64_t count =
        trend->added < DISK_TREND_SAMPLES_MAX ? trend->added : DISK_TREND_SAMPLES_MAX;
    if (count < DISK_TREND_SAMPLES_MIN) {
        return INFINITY;
    }
    /* Differences from one sample are small, so the sums lose no precision. */
    const struct disk_sample *base = &trend->samples[0];
    double sum_s = 0;
    double sum_used = 0;
    double sum_products = 0;
    double sum_squares = 0;
    for (uint64_t i = 0; i < count; i++) {
        const double seconds = (double)(trend->samples[i].time_ms - base->time_ms) / 1000;
        const double used = (double)base->free_bytes - (double)trend->samples[i].free_bytes;
        sum_s += seconds;
        sum_used += used;
        sum_products += seconds * used;
        sum_squares += seconds * seconds;
    }
    const double bytes_per_second = ((double)count * sum_products - sum_s * sum_used) /
                                    ((double)count * sum_squares - sum_s * sum_s);
    return bytes_per_second > 0 ? (double)free_bytes / bytes_per_second : INFINITY;
}
