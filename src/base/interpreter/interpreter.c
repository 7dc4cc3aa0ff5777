#include "base/interpreter/interpreter.h"

#include "base/headroom.h"
#include "base/interpreter/libraries.h"
#include "base/interpreter/sandbox.h"
#include "base/interpreter/string_table.h"
#include "base/memory.h"

#include <lauxlib.h>

/* Room that an idle interpreter keeps for encoders. */
#define OUTPUT_KEPT_BYTES ((size_t)64 * 1024)
/* As lrand48() starts. */
#define RANDOM_START UINT64_C(0x1234ABCD330E)

/* A run that takes more than that begins to count its instructions, so that it collects garbage in
 * time. */
#define UNCOUNTED_BYTES_MAX ((size_t)1024 * 1024)

/* Between runs, garbage may exceed the live memory by this much. */
#define IDLE_GARBAGE_BYTES ((size_t)4 * 1024 * 1024)
/* A run whose peak exceeds the live memory by more than this has its spare memory freed. */
#define IDLE_PEAK_BYTES (2 * IDLE_GARBAGE_BYTES)

/* A run is checked again whenever it has grown by this much. */
#define GROWTH_STEP_BYTES ((size_t)4 * 1024 * 1024)
/* The available memory that a step needs, including the allocator's rounding. */
#define GROWTH_HEADROOM_BYTES (GROWTH_STEP_BYTES + GROWTH_STEP_BYTES / 2)
static_assert(GROWTH_HEADROOM_BYTES > HEADROOM_SMALL_BYTES, "smaller sizes always fit");

/* A run may grow by about this much even if no memory is available. Small scripts then still
 * complete, so they neither lose the elements that they have popped, nor fail to delete keys. */
#define ALLOWANCE_BYTES (2 * HEADROOM_SMALL_BYTES)

/* The argument of Lua's collector for an idle step, which usually takes a millisecond. */
#define IDLE_STEP_KIB 128
/* The cycle that is in progress may have marked an object before the last run dropped it. */
#define IDLE_CYCLES 2

/* A collection is repeated while it frees more than this part of the memory. */
#define REPEAT_PART 8

/* Schedules the run's next check for this memory use, or for the limit if that is lower. */
static void look_above(struct interpreter *interpreter, size_t bytes) {
    interpreter->look_above_bytes = bytes < interpreter->max_bytes ? bytes : interpreter->max_bytes;
}

/* Returns whether a new block is within the run's allowance, or the available memory suffices for
 * it and the next step of growth. Asks for a collection if the run has grown by more than the
 * memory that is left. */
static bool check_headroom(struct interpreter *interpreter, size_t block_bytes) {
    const size_t needed = block_bytes + GROWTH_HEADROOM_BYTES + interpreter->spare_bytes;
    const size_t grown = interpreter->used_bytes > interpreter->live_bytes
                             ? interpreter->used_bytes - interpreter->live_bytes
                             : 0;
    if (headroom_has_pages(needed + grown)) {
        return true;
    }
    interpreter->is_memory_short = true;
    return interpreter->used_bytes + block_bytes <= interpreter->begin_bytes + ALLOWANCE_BYTES ||
           headroom_has_pages(needed);
}

/* Checks a run that passes look_above_bytes, and records its peak. Returns false if the run may not
 * resize a block from old_bytes to new_bytes. The whole block must fit: it may be copied. */
static bool may_grow(struct interpreter *interpreter, size_t old_bytes, size_t new_bytes) {
    const size_t used_bytes = interpreter->used_bytes - old_bytes + new_bytes;
    if (used_bytes > interpreter->max_bytes ||
        (interpreter->checks_headroom && !check_headroom(interpreter, new_bytes))) {
        return false;
    }
    if (used_bytes > interpreter->peak_bytes) {
        interpreter->peak_bytes = used_bytes;
    }
    look_above(interpreter, used_bytes + GROWTH_STEP_BYTES);
    interpreter_count(interpreter->lua);
    return true;
}

/* Lua's allocator. Returns NULL if a run exceeds its limit or the available memory. */
static void *allocate(void *context, void *block, size_t old_bytes, size_t new_bytes) {
    struct interpreter *interpreter = context;
    size_t used_bytes = interpreter->used_bytes - old_bytes + new_bytes;
    /* Lua takes it for granted that a block can shrink. */
    if (UNLIKELY(used_bytes > interpreter->look_above_bytes) && new_bytes > old_bytes &&
        interpreter->is_running && !may_grow(interpreter, old_bytes, new_bytes)) {
        return NULL;
    }
    void *resized = pool_resize(&interpreter->pool, block, old_bytes, new_bytes);
    if (LIKELY(resized != NULL || new_bytes == 0)) {
        interpreter->used_bytes = used_bytes;
    }
    return resized;
}

static int panic(lua_State *lua) {
    (void)lua;
    assertion_failed(__FILE__, __LINE__, "an error of Lua outside of interpreter_run()");
}

/* Notes where the error was raised: in a function of Lua, or in one of C that it called. */
static int note_error(lua_State *lua) {
    struct interpreter *interpreter = interpreter_of(lua);
    lua_Debug place;
    interpreter->error_source[0] = '\0';
    for (int level = 1; level <= 2; level++) {
        if (!lua_getstack(lua, level, &place) || !lua_getinfo(lua, "Sl", &place)) {
            break;
        }
        if (place.what[0] != 'C') {
            size_t length = strlen(place.source);
            length = length < INTERPRETER_PLACE_BYTES ? length : INTERPRETER_PLACE_BYTES - 1;
            memcpy(interpreter->error_source, place.source, length);
            interpreter->error_source[length] = '\0';
            interpreter->error_line = place.currentline;
            break;
        }
    }
    return 1;
}

/* Returns the memory use halfway between the live memory and the limit. */
static size_t halfway_bytes(const struct interpreter *interpreter) {
    return interpreter->live_bytes / 2 + interpreter->max_bytes / 2;
}

/* Runs one full cycle of Lua's collector. */
static void collect_once(struct interpreter *interpreter) {
    lua_gc(interpreter->lua, LUA_GCCOLLECT, 0);
    interpreter->live_bytes = interpreter->used_bytes;
    interpreter->is_memory_short = false;
}

/* Lua's collector waits until memory has grown by a factor, and knows no limit. This collects
 * whenever garbage may have taken half of the room that was left after the last time. After Lua has
 * freed memory, the next check comes earlier, because data may take that memory meanwhile. */
static void keep_room(struct interpreter *interpreter) {
    if (UNLIKELY(interpreter->used_bytes > halfway_bytes(interpreter) ||
                 interpreter->is_memory_short)) {
        collect_once(interpreter);
    }
    if (interpreter->used_bytes + GROWTH_STEP_BYTES < interpreter->look_above_bytes) {
        look_above(interpreter, interpreter->used_bytes + GROWTH_STEP_BYTES);
    }
}

/* Whatever catches this error raises it again: interpreter_check_end(). */
static void look_up(lua_State *lua, lua_Debug *place) {
    (void)place;
    struct interpreter *interpreter = interpreter_of(lua);
    keep_room(interpreter);
    if (!interpreter->is_ending &&
        (interpreter->must_end == NULL || !interpreter->must_end(interpreter->context))) {
        return;
    }
    interpreter->is_ending = true;
    interpreter_check_end(lua);
}

void interpreter_check_end(lua_State *lua) {
    if (UNLIKELY(interpreter_of(lua)->is_ending)) {
        lua_pushliteral(lua, "Script killed by user with SCRIPT KILL...");
        lua_error(lua);
    }
}

void interpreter_count(lua_State *lua) {
    if (lua_gethookmask(lua) == 0) { /* Otherwise the count would begin anew. */
        lua_sethook(lua, look_up, LUA_MASKCOUNT, INTERPRETER_INSTRUCTIONS);
    }
}

/* Keeps the count where it begins, so that another thread only has to switch it on. */
static void stop_counting(lua_State *lua) {
    lua_sethook(lua, NULL, 0, INTERPRETER_INSTRUCTIONS);
}

void interpreter_be_watched(struct interpreter *interpreter) {
    interpreter->is_watched = true;
    stop_counting(interpreter->lua);
}

/* Lua is made for hooks that are set at any moment, such as by a signal's handler. */
uint64_t interpreter_watch(struct interpreter *interpreter, uint64_t seen) {
    uint64_t runs = atomic_load(&interpreter->runs);
    if (runs == seen && runs % 2 != 0) {
        interpreter_count(interpreter->lua);
    }
    return runs;
}

/* Only the thread of the runs changes their number. */
static void count_run(struct interpreter *interpreter) {
    uint64_t runs = atomic_load_explicit(&interpreter->runs, memory_order_relaxed);
    atomic_store_explicit(&interpreter->runs, runs + 1, memory_order_relaxed);
}

/* Switches the memory checks on. A watched run begins without counting its instructions. */
static void begin_run(struct interpreter *interpreter) {
    count_run(interpreter);
    interpreter->is_running = true;
    interpreter->begin_bytes = interpreter->used_bytes;
    look_above(interpreter, interpreter->used_bytes + UNCOUNTED_BYTES_MAX);
    if (interpreter->is_watched && UNLIKELY(lua_gethookmask(interpreter->lua) != 0)) {
        stop_counting(interpreter->lua);
    }
}

static void end_run(struct interpreter *interpreter) {
    count_run(interpreter);
    interpreter->is_running = false;
    interpreter->is_ending = false;
}

struct interpreter *interpreter_new(size_t max_bytes) {
    struct interpreter *interpreter = memory_alloc_zeroed(sizeof(*interpreter));
    interpreter->max_bytes = max_bytes;
    interpreter->look_above_bytes = max_bytes;
    interpreter->random = RANDOM_START;
    json_options_reset(&interpreter->json);
    lua_State *lua = lua_newstate(allocate, interpreter);
    ASSERT(lua != NULL);
    interpreter->lua = lua;
#ifdef TARN_HASHES_STRINGS
    ASSERT(string_table_fits(lua));
#endif
    lua_atpanic(lua, panic);
    interpreter->handler = interpreter_add_entry(interpreter, note_error);
    sandbox_push_globals(lua);
    lua_pushvalue(lua, -1);
    interpreter->globals = luaL_ref(lua, LUA_REGISTRYINDEX);
    sandbox_protect_globals(lua);
    lua_pushvalue(lua, -1);
    interpreter->environment = luaL_ref(lua, LUA_REGISTRYINDEX);
    lua_replace(lua, LUA_GLOBALSINDEX);
    interpreter_count(lua);
    return interpreter;
}

void interpreter_free(struct interpreter *interpreter) {
    interpreter_collect(interpreter);
    lua_close(interpreter->lua);
    ASSERT(interpreter->used_bytes == 0);
    pool_empty(&interpreter->pool);
    buffer_free(&interpreter->output);
    memory_free(interpreter);
}

int interpreter_add_entry(struct interpreter *interpreter, lua_CFunction entry) {
    lua_pushcfunction(interpreter->lua, entry);
    return luaL_ref(interpreter->lua, LUA_REGISTRYINDEX);
}

int interpreter_run(struct interpreter *interpreter, int entry, void *argument) {
    lua_State *lua = interpreter->lua;
    ASSERT(lua_gettop(lua) == 0);
    interpreter->error_source[0] = '\0';
    /* None of these takes memory. */
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter->handler);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, entry);
    lua_pushlightuserdata(lua, argument);
    const size_t live_bytes = interpreter->live_bytes;
    begin_run(interpreter);
    int status = lua_pcall(lua, 1, 0, 1);
    end_run(interpreter);
    /* A collection in the run counts its variables, too, so a run can only lower the estimate. */
    interpreter->live_bytes =
        live_bytes < interpreter->used_bytes ? live_bytes : interpreter->used_bytes;
    if (UNLIKELY(interpreter->output.capacity > OUTPUT_KEPT_BYTES)) {
        buffer_free(&interpreter->output);
    }
    return status;
}

bool interpreter_load(lua_State *lua, struct span source, const char *name) {
    if (source.length > INTERPRETER_SOURCE_BYTES_MAX) {
        lua_pushliteral(lua, "the script is too long");
        return false;
    }
    if (source.length > 0 && source.bytes[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "bytecode is not allowed");
        return false;
    }
    /* The parser makes a string of the name and holds it nowhere. Equal strings are one in Lua, so
     * ours keeps it. */
    lua_pushstring(lua, name);
    lua_gc(lua, LUA_GCSTOP, 0);
    int status = luaL_loadbuffer(lua, source.bytes, source.length, name);
    lua_gc(lua, LUA_GCRESTART, 0);
    lua_remove(lua, -2);
    return status == 0;
}

void interpreter_check_output(lua_State *lua, const struct buffer *output) {
    if (LIKELY(output->length <= HEADROOM_SMALL_BYTES)) {
        return;
    }
    struct interpreter *interpreter = interpreter_of(lua);
    const bool is_due =
        interpreter->checks_headroom && output->length > interpreter->output_check_bytes;
    /* The same length must fit again: the buffer may be copied, and it becomes a Lua string. */
    if (output->length > INTERPRETER_OUTPUT_BYTES_MAX ||
        (is_due && !headroom_fits(output->length))) {
        luaL_error(lua, "not enough memory");
    }
    if (is_due) {
        interpreter->output_check_bytes = headroom_next_check(output->length);
    }
}

/* Frees the spare memory that is left after a large amount of garbage has been collected. */
static void release_spare_memory(struct interpreter *interpreter) {
    /* Each cycle only halves Lua's string table, stack and concatenation buffer. */
    size_t before;
    do {
        before = interpreter->used_bytes;
        collect_once(interpreter);
    } while (interpreter->used_bytes < before - before / REPEAT_PART);
    /* Lua frees strings in hash order. So each block that the pool or the thread's cache has kept
     * may be the last one in a slab of the allocator, and keep all of its pages resident. */
    pool_empty(&interpreter->pool);
    memory_forget_freed();
}

void interpreter_collect(struct interpreter *interpreter) {
    const size_t peak_bytes = interpreter->peak_bytes > interpreter->used_bytes
                                  ? interpreter->peak_bytes
                                  : interpreter->used_bytes;
    collect_once(interpreter);
    if (peak_bytes > interpreter->live_bytes + IDLE_PEAK_BYTES) {
        release_spare_memory(interpreter);
    }
    interpreter->peak_bytes = 0;
}

bool interpreter_wants_collection(const struct interpreter *interpreter) {
    /* The peak counts even if Lua has freed most of it: the rest is spread over all its pages. */
    return interpreter->used_bytes > 2 * interpreter->live_bytes + IDLE_GARBAGE_BYTES ||
           interpreter->peak_bytes > 2 * interpreter->live_bytes + IDLE_PEAK_BYTES ||
           interpreter->used_bytes > halfway_bytes(interpreter) || interpreter->is_memory_short;
}

void interpreter_idle_step(struct interpreter *interpreter) {
    const uint64_t runs = atomic_load_explicit(&interpreter->runs, memory_order_relaxed);
    if (runs != interpreter->idle_runs) {
        interpreter->idle_runs = runs;
        interpreter->idle_cycles = interpreter->used_bytes > IDLE_PEAK_BYTES ? IDLE_CYCLES : 0;
        return; /* The owner is busy. A cycle started now would slow down the next runs. */
    }
    if (interpreter->idle_cycles == 0) {
        return;
    }
    if (interpreter->peak_bytes < interpreter->used_bytes) {
        interpreter->peak_bytes = interpreter->used_bytes;
    }
    if (lua_gc(interpreter->lua, LUA_GCSTEP, IDLE_STEP_KIB) != 0) {
        interpreter->idle_cycles--;
        interpreter->live_bytes = interpreter->used_bytes;
    }
}

void interpreter_note_garbage(struct interpreter *interpreter, size_t bytes) {
    interpreter->live_bytes -= bytes < interpreter->live_bytes ? bytes : interpreter->live_bytes;
}
