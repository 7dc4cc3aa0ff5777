/* cmsgpack: whatever the bytes are, unpack() raises an error or answers values that pack()
 * takes. */
#include "tests/fuzz/lua.h"

#include "base/interpreter/libraries.h"

#include "base/assertion.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static int run(lua_State *lua) {
    const struct span *text = lua_touserdata(lua, 1);
    lua_settop(lua, 0);
    messages_push_library(lua);
    lua_getfield(lua, 1, "unpack");
    lua_pushlstring(lua, text->bytes, text->length);
    lua_call(lua, 1, LUA_MULTRET);
    int count = lua_gettop(lua) - 1;
    if (count > 0) {
        lua_getfield(lua, 1, "pack");
        lua_insert(lua, 2);
        lua_call(lua, count, 1);
        ASSERT(lua_objlen(lua, -1) > 0);
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    return fuzz_lua(run, bytes, length);
}
