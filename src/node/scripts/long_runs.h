/* Long runs: scripts that run for more than a moment, which SCRIPT KILL and FUNCTION KILL can end.
 *
 * After busy-reply-threshold the script is busy: it stops all other workers, and serves the clients
 * of all of them in between (node/worker/tick/busy.h). So each client gets the answers that
 * Redis gives then, whichever worker it is connected to.
 *
 * A script that has written cannot be killed, except in a committed cross-shard transaction. A
 * restart would not end that script, because its part is logged and runs again. The script's writes
 * remain, and the rest of the transaction runs. The client's reply and the server log say so.
 *
 * Thread: that of the script. KILL comes from any worker, and long_runs_copy() from any thread.
 */
#ifndef TARN_SCRIPTS_LONG_RUNS_H
#define TARN_SCRIPTS_LONG_RUNS_H

#include "node/worker/connection/client_identity.h"
#include "node/worker/request/session.h"

constexpr size_t LONG_RUN_SOURCE_BYTES_MAX = 256;
constexpr size_t LONG_RUN_NAME_BYTES = 128; /* with the zero */

struct script_run;

/* The script that a worker runs. */
enum long_run {
    LONG_RUN_NONE, /* or one that has only begun */
    LONG_RUN_SCRIPT,
    LONG_RUN_FUNCTION,
    LONG_RUN_WRITES, /* it has written, and cannot be killed any more */
    LONG_RUN_KILLED,
};

/* A description of a long run, for the web UI. */
struct long_run_copy {
    int64_t began_us; /* monotonic clock */
    bool is_function;
    bool is_killable;
    char name[LONG_RUN_NAME_BYTES]; /* the function's name, or the script's SHA-1 */
    size_t source_length;           /* of the whole script; 0 for a function */
    char source[LONG_RUN_SOURCE_BYTES_MAX];
    char address[CLIENT_IDENTITY_TEXT_BYTES]; /* of the client, as in CLIENT LIST */
    struct client_identity client;
};

/* To be called again and again while it runs. True: it is to end. */
bool long_run_look_up(struct script_run *run);
/* It is about to write for the first time. False: it has been killed, and is to end. */
bool long_run_may_write(struct script_run *run);
void long_run_end(struct script_run *run);

/* A script runs long on some worker. */
bool long_runs_any(const struct node *node);
/* Copies the name, source and client of the long-running script on the worker with this index.
 * Returns false if that worker runs no such script. */
[[nodiscard]] bool long_runs_copy(const struct node *node, uint32_t worker,
                                  struct long_run_copy *copy);
/* SCRIPT KILL and FUNCTION KILL: ends the script, if it can be killed. Answers "OK" or an
 * error. */
void long_runs_kill(struct session *session, bool is_function);

#endif
