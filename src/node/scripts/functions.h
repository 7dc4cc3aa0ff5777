/* Functions: what a machine makes of the libraries that the node has (core/store/libraries.h).
 *
 * A library is a script that calls redis.register_function(). It runs once in each machine, when a
 * function is called there for the first time since the libraries have changed. While it runs, it
 * can call no commands.
 */
#ifndef TARN_SCRIPTS_FUNCTIONS_H
#define TARN_SCRIPTS_FUNCTIONS_H

#include "base/buffer.h"
#include "base/list.h"
#include "core/execute/script_traits.h"
#include "core/store/libraries.h"

#include <lua.h>

struct machine;

/* Longest run of a library's source for FUNCTION LOAD and FUNCTION RESTORE. Nobody is served
 * meanwhile. */
#define FUNCTIONS_LOADING_MS_MAX 500

struct function {
    struct list link; /* of its library */
    char *name;
    char *description;           /* or NULL */
    unsigned flags;              /* enum script_flag */
    int function;                /* a reference */
    atomic_uint stopped_runs;    /* as of a script */
    struct script_traits traits; /* of its whole library */
};

struct function_library {
    struct list link;
    char *name;
    struct list functions;
    size_t bytes; /* the Lua memory that loading took, less any older garbage that it freed */
};

struct function_set {
    struct list libraries;
    struct function_library *loading; /* while its source runs, or NULL */
    uint64_t version;                 /* of the libraries that it was made of */
    bool is_known;                    /* version counts */
    bool is_following;                /* loads what was loaded before: without time limit */
    bool is_late;                     /* `loading` was ended by its time limit */
    int64_t loading_began_us;         /* about; 0: not known yet */
    int environment;                  /* references: the globals of libraries, their stand-in, */
    int globals;
    int table; /* and the two forms of their table `redis` */
    int loading_table;
    int load_entry;
};

void functions_open(struct machine *machine);
void functions_close(struct machine *machine);

/* The libraries have not changed since the machine has made functions of them. Any thread. */
bool functions_are_current(const struct machine *machine, const struct libraries *libraries);
/* Drops the machine's functions if the libraries have changed. Their variables become garbage. */
void functions_drop_outdated(struct machine *machine, const struct libraries *libraries);
/* Makes the machine's functions anew if they have. */
void functions_follow(struct machine *machine, const struct libraries *libraries);
struct function *functions_find(const struct machine *machine, struct span name);

/* Runs the source. NULL: the error is appended. `replaced`: the name of a library whose functions
 * may have the same names, or empty. The library is the caller's: functions_keep() or
 * functions_drop(). */
struct function_library *functions_load(struct machine *machine, struct span source,
                                        struct span replaced, struct buffer *error);
/* True: the source that runs has reached its time limit, and is to end. */
bool functions_end_loading(struct function_set *set);
void functions_keep(struct machine *machine, struct function_library *library);
void functions_drop(struct machine *machine, struct function_library *library);

/* Whether all of these libraries can be loaded beside each other. If not, the error is appended. */
bool functions_try(struct machine *machine, const struct libraries *libraries,
                   struct buffer *error);

#endif
