/* Importer: takes what a redis-server has into a keyspace, a key of an RDB file or a command at a
 * time: for files (import.h), and for the link to a primary.
 *
 * Everything goes in by effects, which the environment's observer is told of. Replies are for
 * nobody; errors are counted. What this version cannot take (types of values, commands and their
 * options, databases) is refused with a report, not left out. core/execute/handed_on.h lists what
 * is. If the plan has a list for skipped data, the importer skips the commands and RESTORE payloads
 * of modules and types that Tarn lacks. It still refuses a command whose result would be wrong.
 *
 * A command runs as it does on a redis-server that is a replica: nothing has expired for it, since
 * what its primary let go comes as a DEL. Times that count from now (SET with EX) count from
 * now_ms.
 *
 * Old redis-servers hand on scripts instead of what these wrote. Only a server can run a script, so
 * it gives the importer a function for that (struct import_scripts).
 *
 * Lifecycle: importer_init(), then keys and commands, importer_free(). Thread: one for whom all
 * owners of the keyspace's stores stand still.
 */
#ifndef TARN_EXECUTE_IMPORTER_H
#define TARN_EXECUTE_IMPORTER_H

#include "core/commands/command.h"
#include "core/execute/handed_on.h"
#include "core/snapshot/aof_reader.h"

#include <stdint.h>

enum import_status {
    IMPORT_DONE,
    IMPORT_TRUNCATED, /* all but a cut off end was imported; the report tells where */
    IMPORT_REFUSED,   /* it holds what this version does not have */
    IMPORT_DAMAGED,
    IMPORT_FAILED, /* memory or disk */
};

/* The first command that failed, as a sentence. */
#define IMPORT_FAILURE_BYTES 256

struct import_result {
    uint64_t keys;            /* taken from RDB files */
    uint64_t expired_keys;    /* left out */
    uint64_t empty_keys;      /* left out */
    uint64_t commands;        /* run */
    uint64_t failed_commands; /* that answered an error */
    char failure[IMPORT_FAILURE_BYTES];
    unsigned left_out;             /* enum left_out */
    uint64_t libraries;            /* of functions, taken */
    struct source_indexes indexes; /* left out */
};

/* Runs EVAL, EVALSHA and SCRIPT. run is NULL where nobody can: then the first two are refused, and
 * SCRIPT is left out. */
struct import_scripts {
    void *context;
    void (*run)(void *context, const struct aof_command *command, struct reply *reply);
};

/* Keeps memory bounded: make is called after each key and command, unless it is NULL. */
struct import_room {
    void *context;
    void (*make)(void *context);
};

struct importer {
    struct call_environment *environment;
    const struct command_table *commands;
    struct import_scripts scripts;
    struct import_room room;
    int64_t now_ms;       /* times of commands count from there */
    bool keeps_expired;   /* keys that have expired are taken: commands that follow may need them */
    bool creates_indexes; /* FT.CREATE runs; otherwise its index is only listed */
    struct skipped *skipped; /* NULL: unsupported data is refused */
    enum dialect dialect;
    struct import_result result;
    enum import_status reason; /* why the last key or command was not taken */
    const struct command *restore;
    struct reply reply;
};

struct importer_plan {
    struct call_environment *environment;
    const struct command_table *commands;
    struct import_scripts scripts;
    struct import_room room;
    int64_t now_ms;
    bool keeps_expired;
    bool creates_indexes;
    struct skipped *skipped;
};

void importer_init(struct importer *importer, const struct importer_plan *plan);
void importer_free(struct importer *importer);
/* Writes a line to the log for each bit of result.left_out. */
void importer_log_left_out(unsigned left_out);

/* Put a key of an RDB file, or run a command. False: this version cannot take it, and it has
 * changed nothing. importer->reason says why, and the report gets a sentence for people. */
bool importer_key(struct importer *importer, const struct rdb_key *key, struct buffer *report);
bool importer_command(struct importer *importer, const struct aof_command *command,
                      struct buffer *report);
/* Whether this version has the command, so that importer_command() can take it. Runs nothing, so
 * its options and values may still be refused. */
bool importer_knows(struct importer *importer, const struct aof_command *command,
                    struct buffer *report);
/* Takes a field of an RDB file's head. The server's version there sets importer->dialect. */
void importer_field(struct importer *importer, struct span name, struct span value);
/* A library of functions: its source. */
void importer_library(struct importer *importer, struct span source);

#endif
