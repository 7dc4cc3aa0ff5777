/* The file undo-status in `dir` carries the undo window across a restart. It records:
 *
 * 1. The undo-window with which the history was kept. Startup can then tell that the configuration
 *    shortens the window, as CONFIG SET can.
 * 2. For how long the server has run since it got each snapshot and former log. Otherwise a server
 *    that often restarts would never delete them. Downtime does not count, because the wall clock
 *    may be wrong, and an operator may stop the server in order to preserve its history.
 *
 *   TARN undo-window 3600
 *   1799524800000 900000       a line for each age: id_ms, age_ms
 *
 * The file is not synced. Without it, startup takes the configuration as it is, and all ages begin
 * at 0. Blocks.
 */
#ifndef TARN_SAVING_WINDOW_STATUS_H
#define TARN_SAVING_WINDOW_STATUS_H

#include "base/io/disk.h"

constexpr size_t WINDOW_STATUS_AGES_MAX = 64;

struct window_age {
    int64_t id_ms; /* base.saved_ms or former_log.id */
    int64_t age_ms;
};

struct window_status {
    int64_t window_s; /* -1: nothing is recorded */
    size_t count;
    struct window_age ages[WINDOW_STATUS_AGES_MAX];
};

[[nodiscard]] struct window_status window_status_read(const struct disk *home);
/* Returns the recorded age, or 0. */
[[nodiscard]] int64_t window_status_age_ms(const struct window_status *status, int64_t id_ms);
/* Adds an age, unless the status is full. */
void window_status_add(struct window_status *status, struct window_age age);
/* Overwrites the file in place, which also works on a full disk. Returns 0 or a negative errno. */
[[nodiscard]] int window_status_write(const struct disk *home, const struct window_status *status);

#endif
