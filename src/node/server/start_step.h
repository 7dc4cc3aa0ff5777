/* Start step: what a start makes of the data that it finds. Pure.
 *
 *   found                                        becomes
 *   a log that is damaged                        refused; put away if other nodes may have its data
 *   a snapshot, a log                            the data, and a log that goes on from it
 *   nothing, or a file of redis-server           a primary's new data; a replica's primary has it
 */
#ifndef TARN_SERVER_START_STEP_H
#define TARN_SERVER_START_STEP_H

#include <stdbool.h>

struct start_found {
    bool is_replica; /* the option replicaof */
    bool is_clustered;
    bool has_history; /* a snapshot or a log names one */
    bool has_log;     /* there is a folder for it: one was found, or appendonly wants it */
    bool is_shared;   /* replicas may stand where the snapshot ends */
    bool is_imported; /* the data comes from a file of redis-server */
    bool lacks_log;   /* it was damaged, and is put away */
};

/* Whether the node may begin without a log that it cannot read. */
bool start_may_lack_log(const struct start_found *found);
/* Whether the log goes on in the history that was found: a replica's, and that of a node that may
 * become one. In a cluster nobody is a primary before the others have made it one. */
bool start_goes_on(const struct start_found *found);
/* Whether a file of redis-server is looked for. Nothing else was found. */
bool start_may_import(const struct start_found *found);

enum start_log {
    START_NO_LOG, /* none is wanted, or it begins where the primary says */
    START_LOG_ON_DISK,
    START_LOG_IN_MEMORY,    /* for replicas, or of one */
    START_LOG_BEHIND_IMPORT /* on disk, on top of a snapshot of what was imported */
};
enum start_log start_log(const struct start_found *found);

enum start_role {
    START_AS_PRIMARY,
    START_AS_REPLICA,
    START_AND_WAIT,        /* for what the cluster says */
    START_AND_WAIT_LACKING /* likewise, and the node must not be chosen as primary for its data */
};
enum start_role start_role(const struct start_found *found);

#endif
