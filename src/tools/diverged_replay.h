/* Replays a divergence onto the current primaries, as commands of a client.
 *
 *   diverged_servers.h  reads what the primaries have written since
 *   diverged_changes.h  chooses the keys to restore
 *   diverged_write.h    writes them, unless this is a dry run
 *   diverged_report.h   prints the result
 *
 * Every saved write is restored, superseded, or reported with a nonzero exit code. Restored keys
 * count as written since the divergence, so a second replay changes nothing. Blocks.
 */
#ifndef TARN_TOOLS_DIVERGED_REPLAY_H
#define TARN_TOOLS_DIVERGED_REPLAY_H

#include "tools/primary_log.h"

struct diverged_replay_plan {
    struct resp_client_plan client;   /* any node of a cluster */
    struct lineage_part fork;         /* where the files go on from */
    struct diverged_changes *changes; /* finished */
    bool by_time;
    bool writes;
};

/* Returns the exit code. Unless that is EX_OK, a sentence is in the client's report. What was
 * written before stays. */
int diverged_replay(const struct diverged_replay_plan *plan);

#endif
