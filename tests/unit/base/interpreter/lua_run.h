/* Runs sources in a state of their own, and compares what they answer. */
#ifndef TARN_TESTS_UNIT_INTERPRETER_LUA_RUN_H
#define TARN_TESTS_UNIT_INTERPRETER_LUA_RUN_H

#include "base/interpreter/interpreter.h"

#include "tests/unit/unit.h"

#include <lauxlib.h>

struct lua_run {
    struct span source;
    struct buffer answer; /* the text that it returns, or the error's */
    bool has_failed;
};

static inline int lua_run_entry(lua_State *lua) {
    struct lua_run *run = lua_touserdata(lua, 1);
    bool is_loaded = interpreter_load(lua, run->source, "@user_script");
    if (is_loaded) {
        lua_call(lua, 0, 1);
    }
    run->has_failed = !is_loaded;
    size_t length;
    const char *text = lua_tolstring(lua, -1, &length);
    buffer_append_string(&run->answer, text == NULL ? luaL_typename(lua, -1) : "");
    buffer_append(&run->answer, text, text == NULL ? 0 : length);
    return 0;
}

static inline void lua_run(struct interpreter *interpreter, struct lua_run *run) {
    int entry = interpreter_add_entry(interpreter, lua_run_entry);
    if (interpreter_run(interpreter, entry, run) != 0) {
        run->has_failed = true;
        buffer_append_string(&run->answer, lua_tostring(interpreter->lua, -1));
    }
    lua_settop(interpreter->lua, 0);
    luaL_unref(interpreter->lua, LUA_REGISTRYINDEX, entry);
}

/* The source returns this text; an error's text begins with "!". */
static inline void expect_lua(struct interpreter *interpreter, const char *source,
                              const char *expected) {
    struct lua_run run = {.source = span_of_string(source)};
    lua_run(interpreter, &run);
    buffer_append_byte(&run.answer, '\0');
    bool should_fail = expected[0] == '!';
    ck_assert_msg(run.has_failed == should_fail, "%s: %s", source, run.answer.bytes);
    ck_assert_str_eq(run.answer.bytes, expected + should_fail);
    buffer_free(&run.answer);
}

#endif
