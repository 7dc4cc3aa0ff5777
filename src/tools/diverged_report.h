/* Prints the result of a replay or dry run: a line for each key and function library, for each
 * change that cannot be replayed, and for each unresolved transaction. */
#ifndef TARN_TOOLS_DIVERGED_REPORT_H
#define TARN_TOOLS_DIVERGED_REPORT_H

#include "tools/diverged_replay.h"

/* Returns the exit code. Unless that is EX_OK, appends a sentence to the client's report. */
int diverged_report(const struct diverged_replay_plan *plan);

#endif
