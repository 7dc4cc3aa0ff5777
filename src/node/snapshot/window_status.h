/* The file undo-status in `dir` records the undo-window with which the history was kept. Startup
 * can then tell that the configuration shortens the window, as CONFIG SET can.
 *
 *   TARN undo-window 3600
 *
 * The file is not synced. Without it, startup takes the configuration as it is. Blocks.
 */
#ifndef TARN_SAVING_WINDOW_STATUS_H
#define TARN_SAVING_WINDOW_STATUS_H

#include "base/io/disk.h"

/* Returns the recorded seconds, or -1. */
[[nodiscard]] int64_t window_status_read(const struct disk *home);
/* Returns 0 or a negative errno. */
[[nodiscard]] int window_status_write(const struct disk *home, int64_t window_s);

#endif
