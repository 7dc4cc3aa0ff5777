/* Machine: what runs the scripts of one worker: an interpreter, and the functions that it has made
 * of scripts. Used by the worker's thread, or while that stands still.
 *
 * A run is all there is between a command and a script: redis.call() finds it in the machine.
 */
#ifndef TARN_SCRIPTS_MACHINE_H
#define TARN_SCRIPTS_MACHINE_H

#include "base/interpreter/interpreter.h"
#include "node/scripts/argument_table.h"
#include "node/scripts/functions.h"
#include "node/scripts/isolation.h"
#include "node/scripts/script.h"
#include "node/worker/request/session.h"

/* A machine has two LRU caches of compiled scripts. A script whose text the node has not seen
 * before goes into the small one, because it may contain its data and never run again. An evicted
 * script is compiled again at its next call. */
#define MACHINE_FUNCTIONS_MAX 2000 /* in each cache */
#define MACHINE_NEW_BYTES_MAX ((size_t)2 * 1024 * 1024)
#define MACHINE_KNOWN_BYTES_MAX ((size_t)32 * 1024 * 1024)

struct compiled_cache {
    struct list scripts; /* of struct compiled, least recently used first */
    size_t count;
    size_t bytes;
    size_t bytes_max; /* only a single script can exceed it */
};

/* A script, ready to be called. */
struct compiled {
    unsigned char sha[SHA1_BYTES];
    char name[SHA1_TEXT_BYTES + 1];
    unsigned flags; /* enum script_flag */
    int function;   /* a reference */
    struct script *script;
    struct compiled_cache *cache;
    struct list link; /* in the cache */
    size_t bytes;     /* of the function and its text */
    bool has_traits;  /* they are computed at their first use */
    struct script_traits traits;
};

struct script_run {
    struct worker *worker;
    struct connection *connection;
    const char *name; /* in errors */
    int function;
    const struct span *keys;
    uint32_t keys_count;
    const struct span *args;
    uint32_t args_count;
    unsigned flags;    /* enum script_flag */
    bool is_read_only; /* no-writes, or called by EVAL_RO and its like */
    bool is_no_error;  /* the answer is an error that a command inside has counted */
    bool has_written;  /* it has called a command that writes */
    bool is_function;  /* called by FCALL, which FUNCTION KILL ends */
    bool has_ok;       /* it has got the machine's ok_table */
    bool is_busy;      /* it runs for longer than busy-reply-threshold */
    bool is_committed; /* it runs long in a committed cross-shard transaction: long_runs.h */
    bool has_token;    /* it may write beside other workers: isolation.h */
    enum script_retry retry;
    bool is_cut_short;         /* it was killed in such a transaction */
    atomic_uint *stopped_runs; /* its script's, or its function's */
    int64_t began_us;          /* about: when the interpreter first looked up; 0: not yet */
    int64_t served_us;         /* when other clients were last served */
    int protocol;              /* of what redis.call() answers: redis.setresp() */
    int client_protocol;       /* of the script's own answer */
    size_t client_bytes_max;   /* likewise: its commands answer the script whole */
    size_t client_memory_max;  /* likewise */
    int32_t slot;              /* in a cluster: of its keys so far, or -1 */
    struct script_footprint *footprint; /* in a cluster, during the run */
    struct reply_mark mark;
};

/* Places for functions that EVALSHA finds without reading the digits of its SHA-1: a power of
 * two. */
#define MACHINE_RECENT_BITS 6

struct number_text {
    char bytes[NUMBER_DOUBLE_TEXT_BYTES_MAX];
};

struct machine {
    const struct command_table *commands; /* for the traits of functions; or NULL */
    struct interpreter *interpreter;
    struct sha_table functions;                        /* of struct compiled */
    struct compiled *recent[1 << MACHINE_RECENT_BITS]; /* by a hash of the name or text */
    struct compiled_cache new_scripts;
    struct compiled_cache known_scripts;
    struct function_set libraries;
    struct script_run *run;      /* the one that is under way, or NULL */
    struct span *args;           /* of redis.call() */
    struct number_text *numbers; /* the texts of those that are numbers */
    uint32_t args_capacity;
    struct isolation_counts counts;
    struct argument_table keys_table;
    struct argument_table args_table;
    int ok_table;  /* a reference to {ok = "OK"}, once a command has answered it */
    int run_entry; /* references for interpreter_run() */
    int compile_entry;
};

struct machine *machine_new(void);
void machine_free(struct machine *machine);

static inline struct machine *machine_of(lua_State *lua) {
    return interpreter_of(lua)->context;
}

/* The function of a script that was compiled here, or NULL. */
static inline struct compiled *machine_find(const struct machine *machine,
                                            const unsigned char sha[SHA1_BYTES]) {
    return sha_table_find(&machine->functions, sha);
}
/* The same by the text of the SHA-1. */
struct compiled *machine_find_name(struct machine *machine, struct span name);
/* The same by the script's text. A script that ran recently is found without its SHA-1. */
struct compiled *machine_find_source(struct machine *machine, struct span source);
/* Compiles the source into one of the machine's caches, which may evict other scripts. Returns
 * NULL and appends an error on failure. The caller sets the result's `script`. */
struct compiled *machine_compile(struct machine *machine, struct compiled_cache *cache,
                                 const unsigned char sha[SHA1_BYTES], struct span source,
                                 struct buffer *error);
/* Makes the script the most recently used one of its cache. */
static inline void machine_touch(struct compiled *compiled) {
    list_remove(&compiled->link);
    list_push_back(&compiled->cache->scripts, &compiled->link);
}
/* Runs a full collection if there is much garbage. Call it after each use of the interpreter: Lua's
 * own collector ignores what the compiler allocates, and does nothing between runs. */
void machine_limit_garbage(struct machine *machine);
/* Whether the connection's script or library may fail for a lack of available memory. */
bool machine_checks_memory(const struct connection *connection);
/* Between these calls, the available memory limits what the machine compiles, loads and runs,
 * if machine_checks_memory() is true. */
void machine_begin_memory_checks(struct machine *machine, const struct connection *connection);
void machine_end_memory_checks(struct machine *machine);
/* Whether the source can be compiled; if not, the error is appended. */
bool machine_check(struct machine *machine, struct span source, struct buffer *error);
/* Forgets all functions. */
void machine_forget(struct machine *machine);

/* Appends the message of the error on the top of Lua's stack. True: a command inside has counted it
 * already. */
bool machine_append_message(lua_State *lua, struct buffer *text);

/* Calls run->function, and writes its answer to the connection's reply. */
void machine_run(struct machine *machine, struct script_run *run);

#endif
