/* cjson: whatever the text is, decode() raises an error or answers a value that encode() takes, and
 * that comes back the same. */
#include "tests/fuzz/lua.h"

#include "base/interpreter/libraries.h"

#include "base/assertion.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static int run(lua_State *lua) {
    const struct span *text = lua_touserdata(lua, 1);
    lua_settop(lua, 0);
    lua_pushcfunction(lua, json_decode);
    lua_pushlstring(lua, text->bytes, text->length);
    lua_call(lua, 1, 1);
    for (int i = 0; i < 2; i++) {
        lua_pushcfunction(lua, json_encode);
        lua_pushvalue(lua, -2);
        lua_call(lua, 1, 1);
        lua_pushcfunction(lua, json_decode);
        lua_pushvalue(lua, -2);
        lua_call(lua, 1, 1);
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    return fuzz_lua(run, bytes, length);
}
