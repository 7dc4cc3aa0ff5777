/* Isolation: lets scripts of several workers run beside each other, and each as if it were alone.
 *
 * A script begins with the locks of the keys that it declares, and keeps all locks to its end. What
 * it does next decides whether the other workers can go on:
 *
 *   next                       it has not written yet      it has written
 *   a key of a free store      locks that store, too       locks that store, too
 *   a write                    takes the write token       goes on
 *   a key of a busy store,     begins anew in a stop       stops the others where it stands
 *     or a command on all
 *   it runs long               takes the write token and stops the others where it stands
 *
 * Only one script of the node has the write token, until its end. Without it, two scripts that have
 * written could each want a store that the other has locked: neither could go on, and neither be
 * undone. A script without the token gives way. It has changed nothing, so it ends and begins anew.
 *
 * The token also keeps cross-shard transactions from locking slots. A script that finds a slot lock
 * before it has the token restarts in a stop, where admission makes it wait.
 *
 * EXEC cannot begin anew. It takes the token before it begins, and its scripts have it from their
 * start.
 *
 * A script that runs long stops the others because their clients are to hear of it, as with Redis:
 * long_runs.h.
 *
 * On a replica, the other stores may have applied more of the log than the script has seen. So a
 * script there never stops the others where it stands. It begins anew in a stop instead, also
 * before its first write. EXEC with a script runs in a stop from its start.
 *
 * With one worker, and in a stop, a script is alone, and all of this costs one comparison.
 */
#ifndef TARN_SCRIPTS_ISOLATION_H
#define TARN_SCRIPTS_ISOLATION_H

#include "node/worker/request/session.h"

struct script_run;

/* A script whose command needed a stop most likely needs one again. So it begins in a stop so many
 * times, and then is tried beside the others again. */
#define ISOLATION_STOPPED_RUNS 100

/* What becomes of a run that was broken off. */
enum script_retry {
    SCRIPT_NO_RETRY,
    SCRIPT_RETRY_IN_STOP,
    SCRIPT_RETRY_LATER, /* when the write token is free */
};

/* Statistics of the worker before a run that may begin anew, which then counts once. */
struct isolation_counts {
    uint64_t hits;
    uint64_t misses;
    uint64_t commands_processed;
    uint64_t error_replies;
    uint32_t errors_count;
    struct error_statistics errors[EXECUTOR_ERROR_CODES_MAX];
    struct buffer commands; /* struct counted_command, one for each that the run has called */
};

/* Makes all other workers stand still until the request ends. False: the session is to run again in
 * a stop. */
bool isolation_stop_others(struct session *session);
/* Before anything of the command has run. False: the session says when it runs again. */
bool isolation_admits(struct session *session);
/* Before the script begins. False: likewise. */
bool isolation_begin(struct session *session, struct script_run *run);
/* Before each of its commands, refused ones included, unless it is alone. */
void isolation_calls(struct script_run *run, const struct command_entry *command);
/* Before each command that it may call, unless it is alone. False: the run ends at once, and
 * run->retry says what becomes of it. */
bool isolation_reaches(struct script_run *run, const struct queued_command *command);
bool isolation_may_write(struct script_run *run);
/* It runs long. False: likewise. */
bool isolation_goes_on(struct script_run *run);
/* Stops all others for a script that runs long. False: another script has the token, or
 * run->retry says that the run ends. */
bool isolation_take_node(struct script_run *run);
/* The script has ended. */
void isolation_end(struct session *session, struct script_run *run);

#endif
