/* struct: the first line is a format, the rest the bytes to unpack; the values are packed again. */
#include "tests/fuzz/lua.h"

#include "base/interpreter/libraries.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static int run(lua_State *lua) {
    const struct span *text = lua_touserdata(lua, 1);
    const char *line_end = text->length == 0 ? NULL : memchr(text->bytes, '\n', text->length);
    size_t format = line_end == NULL ? text->length : (size_t)(line_end - text->bytes);
    size_t data = line_end == NULL ? format : format + 1;
    lua_settop(lua, 0);
    structures_push_library(lua);
    lua_pushlstring(lua, text->bytes, format);
    lua_getfield(lua, 1, "unpack");
    lua_pushvalue(lua, 2);
    lua_pushlstring(lua, text->bytes + data, text->length - data);
    lua_call(lua, 2, LUA_MULTRET);
    lua_getfield(lua, 1, "pack");
    lua_replace(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, 1);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    return fuzz_lua(run, bytes, length);
}
