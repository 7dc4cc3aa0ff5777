/* Disk trend: how fast a disk fills, from samples of its free space. Pure functions.
 *
 * The rate is the slope of the least-squares line through the samples of the last hour. A log that
 * grows and is trimmed again within that time hardly moves it. A zeroed trend is empty.
 */
#ifndef TARN_SERVER_DISK_TREND_H
#define TARN_SERVER_DISK_TREND_H

#include <stdint.h>

#define DISK_TREND_GAP_MS 10000
#define DISK_TREND_SAMPLES_MAX 360
/* Fewer samples give no rate. */
#define DISK_TREND_SAMPLES_MIN 6

struct disk_trend {
    struct disk_sample {
        int64_t time_ms;
        uint64_t free_bytes;
    } samples[DISK_TREND_SAMPLES_MAX];
    uint64_t added; /* so far; the oldest sample is replaced first */
};

/* Ignores a sample that comes less than DISK_TREND_GAP_MS after the last one. */
void disk_trend_add(struct disk_trend *trend, int64_t time_ms, uint64_t free_bytes);
/* The seconds in which `free_bytes` will be used up. INFINITY: the disk does not fill. */
double disk_trend_seconds_left(const struct disk_trend *trend, uint64_t free_bytes);

#endif
