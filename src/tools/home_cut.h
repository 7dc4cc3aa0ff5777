/* Home cut: takes a server's folder back to a position of its log.
 *
 *  1. A copy keeps the data as it is (home_copy.h).
 *  2. If the snapshot has changes behind the position, the RDB file is removed. The newest base
 *     before the position then takes the snapshot's place.
 *  3. The log is cut. The next start removes the kept snapshots behind the position.
 *
 * Each step is on the disk before the next one. After a crash a server starts with the data of the
 * log's end, wherever that is by then, and the cut can be run again.
 */
#ifndef TARN_TOOLS_HOME_CUT_H
#define TARN_TOOLS_HOME_CUT_H

#include "tools/log_home.h"

struct home_cut {
    const char *log_folder;
    uint64_t position; /* a frame ends there, and the log is whole up to there */
    bool is_log_end;   /* the log has nothing behind it */
    bool forces;       /* only the log is cut, whatever stands beside it */
    bool keeps_copy;
};

/* The caller has claimed the log. Says what it has done, or why not. Answers an exit code. */
int home_cut_run(const struct log_home *home, const struct home_cut *cut);

#endif
