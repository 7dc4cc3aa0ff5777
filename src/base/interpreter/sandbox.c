#include "base/interpreter/sandbox.h"

#include "base/interpreter/libraries.h"
#include "base/numbers.h"

#include <lauxlib.h>
#include <lualib.h>
#include <math.h>

#define READ_ONLY "Attempt to modify a readonly table"
/* A double has each integer of so many digits. */
#define EXACT_DIGITS 15
/* Results of one unpack(), as many as Lua's stack takes. */
#define UNPACKED_MAX 8000

/* ---- stand-ins ---- */

/* Its address marks the metatables of stand-ins. */
static const char mark;

/* Whether the value at the index is a stand-in; then the real table is pushed. */
static bool push_real(lua_State *lua, int index) {
    if (!lua_istable(lua, index) || !lua_getmetatable(lua, index)) {
        return false;
    }
    lua_pushlightuserdata(lua, (void *)(uintptr_t)&mark);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
    if (lua_istable(lua, -1)) {
        return true;
    }
    lua_pop(lua, 1);
    return false;
}

static int refuse_change(lua_State *lua) {
    return luaL_error(lua, READ_ONLY);
}

/* The same from a function that the script calls: without a place, as in Redis. */
static void check_change(lua_State *lua, int index) {
    if (UNLIKELY(push_real(lua, index))) {
        lua_pushliteral(lua, READ_ONLY);
        lua_error(lua);
    }
}

void sandbox_protect(lua_State *lua) {
    lua_newtable(lua);
    lua_createtable(lua, 0, 4);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_pushcfunction(lua, refuse_change);
    lua_setfield(lua, -2, "__newindex");
    lua_pushlightuserdata(lua, (void *)(uintptr_t)&mark);
    lua_pushvalue(lua, -4);
    lua_rawset(lua, -3);
    /* getmetatable() shows the stand-in itself. */
    lua_pushvalue(lua, -2);
    lua_setfield(lua, -2, "__metatable");
    lua_setmetatable(lua, -2);
    lua_remove(lua, -2);
}

static int refuse_global(lua_State *lua) {
    const char *name = lua_isstring(lua, 2) ? lua_tostring(lua, 2) : luaL_typename(lua, 2);
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", name);
}

void sandbox_protect_strictly(lua_State *lua) {
    lua_createtable(lua, 0, 1);
    lua_pushcfunction(lua, refuse_global);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    sandbox_protect(lua);
}

void sandbox_protect_globals(lua_State *lua) {
    lua_pushvalue(lua, -1);
    sandbox_protect_strictly(lua);
    lua_pushvalue(lua, -1);
    lua_setfield(lua, -3, "_G");
    lua_remove(lua, -2);
}

/* ---- functions that would see through a stand-in ---- */

static int raw_get(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    if (push_real(lua, 1)) {
        lua_replace(lua, 1);
    }
    lua_rawget(lua, 1);
    return 1;
}

static int raw_set(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 2);
    luaL_checkany(lua, 3);
    lua_settop(lua, 3);
    check_change(lua, 1);
    lua_rawset(lua, 1);
    return 1;
}

static int next(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_settop(lua, 2);
    if (push_real(lua, 1)) {
        lua_replace(lua, 1);
    }
    if (lua_next(lua, 1)) {
        return 2;
    }
    lua_pushnil(lua);
    return 1;
}

/* upvalue 1: next() */
static int pairs(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
    return 3;
}

/* Upvalue 1 is Lua's own function, which changes the table that is its first argument. */
static int change_table(lua_State *lua) {
    check_change(lua, 1);
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* ---- functions that are unsafe, or too powerful, in the library ---- */

/* unpack(table, first, last) */
static int unpack(lua_State *lua) {
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_Integer first = luaL_optinteger(lua, 2, 1);
    lua_Integer last =
        lua_isnoneornil(lua, 3) ? (lua_Integer)lua_objlen(lua, 1) : luaL_checkinteger(lua, 3);
    if (first > last) {
        return 0;
    }
    uint64_t count = (uint64_t)last - (uint64_t)first + 1;
    if (first < INT32_MIN || last > INT32_MAX || count > UNPACKED_MAX ||
        !lua_checkstack(lua, (int)count)) {
        return luaL_error(lua, "too many results to unpack");
    }
    for (lua_Integer i = first; i <= last; i++) {
        lua_rawgeti(lua, 1, (int)i);
    }
    return (int)count;
}

/* Upvalue 1 is Lua's own function, which matches its second argument as a pattern. */
static int match_pattern(lua_State *lua) {
    if (UNLIKELY(lua_type(lua, 2) == LUA_TSTRING && lua_objlen(lua, 2) > PATTERN_BYTES_MAX)) {
        return luaL_error(lua, "pattern too complex");
    }
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* The function on the top of the stack gets the globals of the function of Lua that has called
 * loadstring() or load(). */
static void inherit_globals(lua_State *lua) {
    lua_Debug caller;
    if (lua_getstack(lua, 1, &caller) && lua_getinfo(lua, "Sf", &caller)) {
        if (caller.what[0] != 'C') {
            lua_getfenv(lua, -1);
            lua_setfenv(lua, -3);
        }
        lua_pop(lua, 1);
    }
}

static int load_source(lua_State *lua, struct span source, const char *name) {
    if (interpreter_load(lua, source, name)) {
        inherit_globals(lua);
        return 1;
    }
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

static int load_string(lua_State *lua) {
    struct span source;
    source.bytes = luaL_checklstring(lua, 1, &source.length);
    return load_source(lua, source, luaL_optstring(lua, 2, source.bytes));
}

/* load(function, name): the function answers the source piece by piece. */
static int load(lua_State *lua) {
    const char *name = luaL_optstring(lua, 2, "=(load)");
    luaL_checktype(lua, 1, LUA_TFUNCTION);
    lua_settop(lua, 2);
    lua_newtable(lua);
    size_t bytes = 0;
    int count = 0;
    for (;; count++) {
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (lua_isnil(lua, -1)) {
            break;
        }
        if (!lua_isstring(lua, -1)) {
            return luaL_error(lua, "reader function must return a string");
        }
        size_t length = lua_objlen(lua, -1);
        bytes += length;
        if (length == 0) {
            break;
        }
        if (bytes > INTERPRETER_SOURCE_BYTES_MAX) {
            return luaL_error(lua, "the script is too long");
        }
        lua_rawseti(lua, 3, count + 1);
    }
    lua_settop(lua, 3);
    luaL_Buffer source;
    luaL_buffinit(lua, &source);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, 3, i);
        luaL_addvalue(&source);
    }
    luaL_pushresult(&source);
    size_t length;
    const char *text = lua_tolstring(lua, -1, &length);
    return load_source(lua, span_of(text, length), name);
}

/* As in Redis: an error that is a table with `err` comes as that text. */
static int protected_call(lua_State *lua) {
    luaL_checkany(lua, 1);
    int status = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0);
    interpreter_check_end(lua);
    if (status == 0) {
        lua_pushboolean(lua, 1);
        lua_insert(lua, 1);
        return lua_gettop(lua);
    }
    if (lua_istable(lua, -1)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, -2);
        if (!lua_isstring(lua, -1)) {
            lua_pop(lua, 1);
        }
    }
    lua_pushboolean(lua, 0);
    lua_insert(lua, -2);
    return 2;
}

/* Upvalue 1 is Lua's own function, which catches errors. */
static int catch_errors(lua_State *lua) {
    int count = lua_tocfunction(lua, lua_upvalueindex(1))(lua);
    interpreter_check_end(lua);
    return count;
}

/* Upvalue 1 is what the script does with its errors. The end of a run is none of them, and may come
 * in the middle of a hook: nobody could end what the script did then. */
static int handle_error(lua_State *lua) {
    if (!interpreter_of(lua)->is_ending) {
        lua_pushvalue(lua, lua_upvalueindex(1));
        lua_insert(lua, 1);
        lua_call(lua, 1, 1);
    }
    return 1;
}

/* xpcall(function, handler) */
static int catch_by_handler(lua_State *lua) {
    if (lua_gettop(lua) > 1 && lua_isfunction(lua, 2)) {
        lua_settop(lua, 2);
        lua_pushcclosure(lua, handle_error, 1);
    }
    return catch_errors(lua);
}

/* Upvalue 1 is Lua's own function, which makes a coroutine. It counts its instructions if its maker
 * does, and nobody can have it begin later. */
static int make_coroutine(lua_State *lua) {
    interpreter_count(lua);
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* Options that would change the collector for all later scripts do nothing. */
static int collect_garbage(lua_State *lua) {
    static const char *const words[] = {"collect", "count",    "step",       "stop",
                                        "restart", "setpause", "setstepmul", NULL};
    int word = luaL_checkoption(lua, 1, "collect", words);
    switch (word) {
    case 0:
        lua_gc(lua, LUA_GCCOLLECT, 0);
        lua_pushinteger(lua, 0);
        break;
    case 1:
        lua_pushnumber(lua, (double)interpreter_of(lua)->used_bytes / 1024);
        break;
    case 2:
        lua_pushboolean(lua, lua_gc(lua, LUA_GCSTEP, 0));
        break;
    default:
        lua_pushinteger(lua, 0);
    }
    return 1;
}

/* ---- functions that the library makes slow for integers ---- */

/* Upvalue 1 is Lua's own function, which reads any text twice by strtod(). */
static int to_number(lua_State *lua) {
    if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) {
        struct span text;
        int64_t number;
        text.bytes = lua_tolstring(lua, 1, &text.length);
        if (text.length <= EXACT_DIGITS && number_parse(text, &number)) {
            lua_pushnumber(lua, (double)number);
            return 1;
        }
    }
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* Upvalue 1 is Lua's own function, which formats any number by "%.14g". */
static int to_string(lua_State *lua) {
    if (lua_type(lua, 1) == LUA_TNUMBER) {
        double number = lua_tonumber(lua, 1);
        if (number > -1e14 && number < 1e14 && number == (double)(int64_t)number && number != 0) {
            char text[NUMBER_TEXT_BYTES_MAX];
            lua_pushlstring(lua, text, number_format(text, (int64_t)number));
            return 1;
        }
    }
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* ---- random numbers, by the generator of lrand48() as in Redis ---- */

#define RANDOM_MAX 2147483647

static double draw(lua_State *lua) {
    struct interpreter *interpreter = interpreter_of(lua);
    interpreter->random = (interpreter->random * UINT64_C(0x5DEECE66D) + 11) & 0xFFFFFFFFFFFF;
    return (double)((interpreter->random >> 17) % RANDOM_MAX) / RANDOM_MAX;
}

static int math_random(lua_State *lua) {
    double number = draw(lua);
    int count = lua_gettop(lua);
    if (count == 0) {
        lua_pushnumber(lua, number);
        return 1;
    }
    if (count > 2) {
        return luaL_error(lua, "wrong number of arguments");
    }
    int low = count == 1 ? 1 : luaL_checkint(lua, 1);
    int high = luaL_checkint(lua, count);
    luaL_argcheck(lua, low <= high, count, "interval is empty");
    lua_pushnumber(lua, floor(number * ((double)high - low + 1)) + low);
    return 1;
}

static int math_random_seed(lua_State *lua) {
    interpreter_of(lua)->random = ((uint64_t)(uint32_t)luaL_checkint(lua, 1) << 16) + 0x330E;
    return 0;
}

/* ---- the globals ---- */

static void set_function(lua_State *lua, const char *name, lua_CFunction function) {
    lua_pushcfunction(lua, function);
    lua_setfield(lua, -2, name);
}

/* Has the table's function called by `guard`. */
static void guard_function(lua_State *lua, const char *name, lua_CFunction guard) {
    lua_getfield(lua, -1, name);
    lua_pushcclosure(lua, guard, 1);
    lua_setfield(lua, -2, name);
}

static void open_library(lua_State *lua, const char *name, lua_CFunction library) {
    lua_pushcfunction(lua, library);
    lua_pushstring(lua, name);
    lua_call(lua, 1, 0);
}

/* Takes over a library from Lua's globals; its table is pushed, to be changed. */
static void begin_library(lua_State *lua, const char *name) {
    lua_getfield(lua, LUA_GLOBALSINDEX, name);
}

static void end_library(lua_State *lua, const char *name) {
    sandbox_protect(lua);
    lua_setfield(lua, -2, name);
}

static void add_libraries(lua_State *lua) {
    static const char *const changers[] = {"insert", "remove", "sort", "setn"};
    static const char *const matchers[] = {"find", "match", "gmatch", "gfind", "gsub"};
    begin_library(lua, "table");
    for (size_t i = 0; i < sizeof(changers) / sizeof(changers[0]); i++) {
        guard_function(lua, changers[i], change_table);
    }
    end_library(lua, "table");
    begin_library(lua, "string");
    for (size_t i = 0; i < sizeof(matchers) / sizeof(matchers[0]); i++) {
        guard_function(lua, matchers[i], match_pattern);
    }
    end_library(lua, "string");
    begin_library(lua, "math");
    set_function(lua, "random", math_random);
    set_function(lua, "randomseed", math_random_seed);
    end_library(lua, "math");
    begin_library(lua, "coroutine");
    guard_function(lua, "resume", catch_errors);
    guard_function(lua, "create", make_coroutine);
    guard_function(lua, "wrap", make_coroutine);
    end_library(lua, "coroutine");
    json_push_library(lua);
    end_library(lua, "cjson");
    messages_push_library(lua);
    end_library(lua, "cmsgpack");
    structures_push_library(lua);
    end_library(lua, "struct");
    bits_push_library(lua);
    end_library(lua, "bit");
}

/* The metatable that all strings share: getmetatable("") shows a copy that nobody can change. */
static void hide_string_metatable(lua_State *lua) {
    lua_pushliteral(lua, "");
    int has_one = lua_getmetatable(lua, -1);
    ASSERT(has_one);
    lua_newtable(lua);
    lua_getfield(lua, -4, "string");
    lua_setfield(lua, -2, "__index");
    sandbox_protect(lua);
    lua_setfield(lua, -2, "__metatable");
    lua_pop(lua, 2);
}

void sandbox_push_globals(lua_State *lua) {
    static const char *const kept[] = {"_VERSION",     "assert",   "error",    "gcinfo",
                                       "getmetatable", "ipairs",   "rawequal", "select",
                                       "tonumber",     "tostring", "type",     "xpcall"};
    open_library(lua, "", luaopen_base);
    open_library(lua, LUA_TABLIBNAME, luaopen_table);
    open_library(lua, LUA_STRLIBNAME, luaopen_string);
    open_library(lua, LUA_MATHLIBNAME, luaopen_math);
    lua_newtable(lua);
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        lua_getfield(lua, LUA_GLOBALSINDEX, kept[i]);
        lua_setfield(lua, -2, kept[i]);
    }
    lua_getfield(lua, LUA_GLOBALSINDEX, "setmetatable");
    lua_setfield(lua, -2, "setmetatable");
    guard_function(lua, "setmetatable", change_table);
    guard_function(lua, "xpcall", catch_by_handler);
    guard_function(lua, "tonumber", to_number);
    guard_function(lua, "tostring", to_string);
    set_function(lua, "collectgarbage", collect_garbage);
    set_function(lua, "load", load);
    set_function(lua, "loadstring", load_string);
    set_function(lua, "next", next);
    lua_getfield(lua, -1, "next");
    lua_pushcclosure(lua, pairs, 1);
    lua_setfield(lua, -2, "pairs");
    set_function(lua, "pcall", protected_call);
    set_function(lua, "rawget", raw_get);
    set_function(lua, "rawset", raw_set);
    set_function(lua, "unpack", unpack);
    add_libraries(lua);
    hide_string_metatable(lua);
}
