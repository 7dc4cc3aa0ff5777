/* Interpreter: a Lua 5.1 state that runs the scripts of strangers.
 *
 * The system's liblua5.1 has errors that redis-server fixed in its own copy of Lua. They are closed
 * from outside:
 *
 *   error of the library                         closed by
 *   the parser frees the name of what it reads   interpreter_load(): holds the name, no collection
 *   the lexer overflows on 2 GiB of source       INTERPRETER_SOURCE_BYTES_MAX
 *   bytecode is not checked                      interpreter_load() refuses it
 *   unpack() overflows                           our own (sandbox.c)
 *   patterns recurse without end                 PATTERN_BYTES_MAX (sandbox.c)
 *   scripts change what all scripts share        stand-ins that are read only (sandbox.c)
 *   finalizers run while a state is closed       a full collection before, and no newproxy()
 *   a script may take all memory                 an allocator with a limit
 *   long strings are found slowly                a hash of all characters (string_table.h)
 *   cjson, cmsgpack, struct and bit              our own (libraries.h)
 *
 * Whatever can raise an error of Lua runs inside interpreter_run(). One owner, one thread at a
 * time.
 */
#ifndef TARN_INTERPRETER_INTERPRETER_H
#define TARN_INTERPRETER_INTERPRETER_H

#include "base/buffer.h"
#include "base/interpreter/pool.h"

#include <lua.h>
#include <stdatomic.h>
#include <stdint.h>

/* Memory of one state. Garbage counts until it is collected, which a run does in time unless it
 * makes very much of it within INTERPRETER_INSTRUCTIONS. */
#define INTERPRETER_BYTES_MAX ((size_t)256 * 1024 * 1024)
/* Longest source text. */
#define INTERPRETER_SOURCE_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* Longest result of an encoder. */
#define INTERPRETER_OUTPUT_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* A running script is asked whether it goes on after so many instructions. */
#define INTERPRETER_INSTRUCTIONS 100000
#define INTERPRETER_PLACE_BYTES 64

/* Options of cjson, such as cjson.encode_max_depth(), for one run. */
struct json_options {
    int sparse_ratio;
    int sparse_safe;
    int encode_depth_max;
    int decode_depth_max;
    int precision;
    bool converts_sparse;
    bool encodes_invalid_numbers;
    bool encodes_invalid_as_null;
    bool refuses_invalid_numbers;
    bool marks_arrays; /* cjson.decode_array_with_array_mt() */
};

struct interpreter {
    lua_State *lua;
    struct pool pool;
    size_t used_bytes;
    size_t live_bytes;  /* an estimate: what the last full collection left */
    size_t peak_bytes;  /* about the most that a run has used since interpreter_collect() */
    size_t begin_bytes; /* used_bytes when the current run began */
    size_t max_bytes;
    size_t look_above_bytes;   /* in a run: more memory than this needs a check */
    struct buffer output;      /* what an encoder writes */
    size_t output_check_bytes; /* a longer output needs a check of the available memory */
    struct json_options json;
    uint64_t random; /* of math.random() */
    /* Called in a run after each INTERPRETER_INSTRUCTIONS; true: the run is to end; or NULL. */
    bool (*must_end)(void *context);
    void *context;              /* the owner's */
    bool is_running;            /* then the memory has a limit */
    bool is_watched;            /* interpreter_be_watched() */
    atomic_uint_least64_t runs; /* twice those that have ended, and one for one under way */
    uint64_t idle_runs;         /* `runs` at the last interpreter_idle_step() */
    uint32_t idle_cycles;       /* cycles of the collector that those steps have yet to complete */
    bool is_ending;
    size_t spare_bytes;   /* set by the owner: the available memory that a checked run must leave */
    bool checks_headroom; /* set by the owner: the available memory limits a run, too */
    bool is_memory_short; /* little memory is available, so garbage must be collected */
    /* Where the last error of a run was raised: "@user_script" and a line; "": unknown. */
    char error_source[INTERPRETER_PLACE_BYTES];
    int error_line;
    int handler; /* references to functions that a run needs */
    int environment;
    int globals;
};

struct interpreter *interpreter_new(size_t max_bytes);
void interpreter_free(struct interpreter *interpreter);

static inline struct interpreter *interpreter_of(lua_State *lua) {
    void *interpreter;
    lua_getallocf(lua, &interpreter);
    return interpreter;
}

/* Memory of the interpreter and its scripts. */
static inline size_t interpreter_bytes(const struct interpreter *interpreter) {
    return interpreter->used_bytes + interpreter->pool.kept_bytes;
}

/* A reference to a function in C, for interpreter_run(). */
int interpreter_add_entry(struct interpreter *interpreter, lua_CFunction entry);

/* Calls the entry with `argument` as its light userdata. 0, or Lua's status: then the error is on
 * the top of the stack, which the caller clears. */
int interpreter_run(struct interpreter *interpreter, int entry, void *argument);

/* A run counts its instructions, to look up after each INTERPRETER_INSTRUCTIONS. Lua's loops are a
 * tenth faster without. So another thread can take over to find the runs that take long, by calling
 * interpreter_watch() again and again, and runs count only from then on, or from where they take
 * much memory or make coroutines. */
void interpreter_be_watched(struct interpreter *interpreter);
/* Any thread. seen: what the last call answered, at first 0. */
uint64_t interpreter_watch(struct interpreter *interpreter, uint64_t seen);
/* The run counts from now on, and so do coroutines that this one makes. */
void interpreter_count(lua_State *lua);

/* Pushes the function that the source makes, or the error's text: then it answers false. Inside a
 * run. `name` as Lua takes it: "@file", "=name", or the source itself. */
bool interpreter_load(lua_State *lua, struct span source, const char *name);

/* The buffer for an encoder's result, empty. */
static inline struct buffer *interpreter_output(lua_State *lua) {
    struct buffer *output = &interpreter_of(lua)->output;
    buffer_clear(output);
    interpreter_of(lua)->output_check_bytes = 0;
    return output;
}
/* Raises an error if the result exceeds its limit or the available memory. */
void interpreter_check_output(lua_State *lua, const struct buffer *output);

/* Raises an error if the run is to end: behind whatever catches errors. */
void interpreter_check_end(lua_State *lua);

/* Collects all garbage between runs, and frees the spare memory that large runs have left. */
void interpreter_collect(struct interpreter *interpreter);
/* Returns whether there may be enough garbage to justify a full collection between runs. The
 * threshold grows with the live memory, so collections cost a constant time per allocated byte. */
bool interpreter_wants_collection(const struct interpreter *interpreter);
/* Takes a step of Lua's collector if it has much memory and no run came since the last call.
 * For an owner whose runs can drop live memory, which no threshold of growth notices. */
void interpreter_idle_step(struct interpreter *interpreter);
/* Reports that the owner has dropped its references to at most so many bytes. */
void interpreter_note_garbage(struct interpreter *interpreter, size_t bytes);

#endif
