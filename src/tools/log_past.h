/* Log past: `tarn-log history` and `tarn-log export`. Both change nothing in the server's folder,
 * and work beside a running server. They answer an exit code.
 */
#ifndef TARN_TOOLS_LOG_PAST_H
#define TARN_TOOLS_LOG_PAST_H

#include "tools/log_home.h"

/* Prints how far back the files reach, the notes of large changes, and the sums of each minute. */
int log_past_history(const struct log_home *home, int64_t since_ms);

/* Writes the data as of the wish to a new file: an RDB file if its name ends in .rdb, a snapshot if
 * it ends in .snapshot. */
int log_past_export(const struct log_home *home, const struct moment_wish *wish, const char *file);

#endif
