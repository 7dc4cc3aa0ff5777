/* Scripts of a node: the texts that all workers share, and a machine for each worker.
 *
 * Lifecycle: scripts_new() before the workers run, scripts_free() after they have ended.
 */
#ifndef TARN_SCRIPTS_SCRIPTS_H
#define TARN_SCRIPTS_SCRIPTS_H

#include "node/scripts/machine.h"
#include "node/scripts/script.h"
#include "node/scripts/watch.h"

struct scripts {
    struct script_store store;
    struct machine *machines[KEYSPACE_STORES_MAX]; /* NULL until the worker's first script */
    struct watch *watch;                           /* of the only worker's machine, or NULL */
    struct script_run *busy;                       /* the one that is busy: long_runs.h; or NULL */
    const atomic_bool *must_end;                   /* set while a shutdown is overdue; or NULL */
    atomic_uint long_runs[KEYSPACE_STORES_MAX];    /* enum long_run, of each worker */
    struct mutex copies_mutex;                     /* guards the next field */
    struct long_run_copy *copies[KEYSPACE_STORES_MAX]; /* of each worker's last long run, or NULL */
};

struct scripts *scripts_new(void);
void scripts_free(struct scripts *scripts);

/* The worker's machine, on its thread or while it stands still. */
struct machine *scripts_machine(struct worker *worker);
/* Frees the memory of deleted libraries, and of library variables that functions have cleared. An
 * idle worker would otherwise keep it. Called periodically on the worker's thread. */
void scripts_release_memory(struct worker *worker);
/* Checks the available memory before a new script is compiled and stored. If it does not suffice,
 * replies with an error and returns false. */
bool scripts_admit_source(struct session *session, struct span source, bool is_loaded);
/* The command's flags as a script with these (enum script_flag) declares them. */
unsigned scripts_command_flags(const struct command *command, unsigned script_flags);
/* The same for a script with this source. */
unsigned scripts_source_flags(const struct command *command, struct span source);
/* Why the script may not begin now, or NULL. by_ro: EVAL_RO and its like call it. */
const char *scripts_refusal(const struct script_run *run, bool by_ro);
/* The node's libraries, of which all machines make their functions. While all workers stand still,
 * but for their version. */
static inline const struct libraries *scripts_libraries(const struct node *node) {
    return &keyspace_store(node->keyspace, 0)->libraries;
}
/* Whether the worker's functions are those of the node's libraries now. False: the session needs a
 * stop, in which all machines make them anew. */
bool scripts_follow_libraries(struct session *session);
/* Implements script_texts.load_libraries. */
void scripts_load_libraries(const struct node *node);
/* Looks up the traits of a function. Changed libraries are loaded only while the worker is
 * alone. */
enum script_lookup scripts_function_traits(struct worker *worker, struct span name,
                                           struct script_traits *traits);
/* Reads the number of keys in argument i, the keys and the other arguments. False: the reply says
 * what is wrong. wrong_number: what it says of text that is no number, or NULL. */
bool scripts_read_keys(struct session *session, uint32_t i, struct script_run *run,
                       const char *wrong_number);
/* MONITOR shows the script before the commands that it calls. */
void scripts_tell_monitors(struct session *session);
/* Runs what is prepared, unless it may not begin now. */
void scripts_run(struct session *session, struct machine *machine, struct script_run *run,
                 bool by_ro);
/* FLUSH [ASYNC|SYNC]: the arguments are right. */
bool scripts_may_flush(const struct session *session);
/* Forgets all scripts. While all workers stand still. */
void scripts_flush(struct scripts *scripts);

/* Figures for INFO and MEMORY STATS. While all workers stand still. */
struct scripts_figures {
    uint64_t count;
    uint64_t script_bytes;  /* of their texts */
    uint64_t machine_bytes; /* of the interpreters */
    uint64_t libraries;
    uint64_t functions;
    uint64_t library_bytes;
};
void scripts_read_figures(struct worker *worker, struct scripts_figures *figures);

/* Flags and keys of commands that run a script: EVAL, FCALL and their like. */
#define SCRIPT_RUN_FLAGS                                                                           \
    (COMMAND_NO_SCRIPT | COMMAND_STALE | COMMAND_SKIP_MONITOR | COMMAND_NO_MANDATORY_KEYS |        \
     COMMAND_MOVABLE_KEYS | COMMAND_BY_KEYS)

#define SCRIPT_RUN_KEYS(flags_of_keys, notes_on_keys)                                              \
    {                                                                                              \
        {                                                                                          \
            .flags = (flags_of_keys), .begin = 2, .keynum_index = 0, .keynum_first = 1,            \
            .keynum_step = 1, .notes = (notes_on_keys)                                             \
        }                                                                                          \
    }

/* For node.script_texts. */
extern const struct script_texts eval_script_texts;

extern const struct command eval_commands[];     /* EVAL, EVALSHA, EVAL_RO, EVALSHA_RO */
extern const struct command script_commands[];   /* SCRIPT */
extern const struct command function_commands[]; /* FUNCTION */
extern const struct command fcall_commands[];    /* FCALL, FCALL_RO */

#endif
