/* Saving rules: which job begins by itself. Pure: the caller reads the clock and counts.
 *
 *   the option save           a snapshot, after so many changes in so many seconds
 *   writes are refused        a snapshot, since only a good one ends that
 *   auto-aof-rewrite-...      a snapshot for the log's sake, once the log has grown by so much
 *   appendonly                the log is switched again if that failed
 */
#ifndef TARN_SAVING_SAVING_RULES_H
#define TARN_SAVING_SAVING_RULES_H

#include "node/config/options.h"
#include "node/snapshot/saving_step.h"

struct saving_figures {
    int64_t now_ms;       /* the boot clock */
    uint64_t changes;     /* since the last good snapshot began */
    uint64_t store_bytes; /* that the data takes in memory */
    uint64_t grown_bytes; /* of the log, since the last good snapshot */
    bool disk_asks;       /* the log comes near its maximum, and a snapshot would help */
    bool is_replica;
    bool has_log;    /* of any kind */
    bool has_log_on; /* as appendonly wants it */
};

/* SAVING_JOBS: none. */
enum saving_job saving_rules_ask(const struct saving_step *step,
                                 const struct server_options *options,
                                 const struct saving_figures *figures);
/* As redis-server, which does not mind a failed rewrite. */
bool saving_rules_refuse_writes(const struct saving_step *step,
                                const struct server_options *options);

#endif
