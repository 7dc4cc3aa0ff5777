/* Imported scripts: runs the EVAL, EVALSHA and SCRIPT commands in the stream or append only file of
 * a redis-server, which up to 6.2 could hand on a script instead of its writes.
 *
 * The script must do again what it did there. So it runs under the rules of that time and place:
 *  1. Nothing has expired for it, since the server that ran it hands on a DEL.
 *  2. No state of this node refuses its commands: a replica, loading, maxmemory.
 *  3. SMEMBERS and the like answer in the order of the bytes, as in scripts of Redis before 7.0.
 *  4. No client can end it, and none is served meanwhile.
 *
 * Each script that came stays known for EVALSHA, as on that server.
 *
 * Lifecycle: {.node = node}, runs, imported_scripts_end(). Thread: one for whom all workers stand
 * still.
 */
#ifndef TARN_SCRIPTS_IMPORTED_SCRIPTS_H
#define TARN_SCRIPTS_IMPORTED_SCRIPTS_H

#include "core/execute/importer.h"
#include "node/scripts/machine.h"

struct imported_scripts {
    struct node *node;
    /* Without a socket: commands of scripts write their replies to it. */
    struct connection *connection;
};

/* For struct import_scripts; context: a struct imported_scripts. */
void imported_scripts_run(void *context, const struct aof_command *command, struct reply *reply);
void imported_scripts_end(struct imported_scripts *scripts);

/* ---- for redis.call() ---- */

static inline bool script_is_imported(const struct script_run *run) {
    return (run->connection->flags & CONNECTION_IMPORTS) != 0;
}
/* Runs one command of an imported script, and then spills if memory is short. Under a stop. */
void imported_script_call(struct script_run *run, const struct queued_command *command);
/* Sorts the reply of SMEMBERS and its like, which is on the top of the stack, as Redis before 7.0
 * did for scripts (rule 3 above). Leaves the replies of other commands as they are. */
void imported_script_sort(lua_State *lua, struct span command);

#endif
