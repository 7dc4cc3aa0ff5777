#include "node/scripts/argument_table.h"

#include <lauxlib.h>

void argument_table_open(struct argument_table *table, lua_State *lua, const char *name) {
    lua_pushstring(lua, name);
    table->name = luaL_ref(lua, LUA_REGISTRYINDEX);
    lua_pushboolean(lua, 0);
    table->table = luaL_ref(lua, LUA_REGISTRYINDEX);
    table->count = ARGUMENT_TABLE_KEPT_MAX + 1;
}

static void fill(lua_State *lua, const struct span *items, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        lua_pushlstring(lua, items[i].bytes, items[i].length);
        lua_rawseti(lua, -2, (int)i + 1);
    }
}

void argument_table_push(lua_State *lua, const struct span *items, uint32_t count) {
    lua_createtable(lua, (int)count, 0);
    fill(lua, items, count);
}

/* Whether the table on the top of the stack has so many elements in their order, and nothing else:
 * then no script can tell it from a new one. */
static bool is_as_new(lua_State *lua, uint32_t count) {
    if (UNLIKELY(lua_getmetatable(lua, -1) != 0)) {
        lua_pop(lua, 1);
        return false;
    }
    uint32_t found = 0;
    lua_pushnil(lua);
    while (lua_next(lua, -2) != 0) {
        lua_pop(lua, 1);
        found++;
        if (UNLIKELY(lua_type(lua, -1) != LUA_TNUMBER || lua_tonumber(lua, -1) != found)) {
            lua_pop(lua, 1);
            return false;
        }
    }
    return found == count;
}

/* The table of the last run gets the elements. False: a new one is needed. */
static bool fill_again(const struct argument_table *table, lua_State *lua, const struct span *items,
                       uint32_t count) {
    if (count > ARGUMENT_TABLE_KEPT_MAX || table->count != count) {
        return false;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, table->table);
    bool is_usable = is_as_new(lua, count);
    if (LIKELY(is_usable)) {
        fill(lua, items, count);
    }
    lua_pop(lua, 1);
    return is_usable;
}

void argument_table_set(struct argument_table *table, lua_State *lua, const struct span *items,
                        uint32_t count) {
    if (LIKELY(fill_again(table, lua, items, count))) {
        return;
    }
    table->count = ARGUMENT_TABLE_KEPT_MAX + 1; /* If there is no memory for the new one. */
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter_of(lua)->globals);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, table->name);
    argument_table_push(lua, items, count);
    lua_pushvalue(lua, -1);
    lua_rawseti(lua, LUA_REGISTRYINDEX, table->table);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
    table->count = count;
}

void argument_table_clear(struct argument_table *table, lua_State *lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter_of(lua)->globals);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, table->name);
    lua_pushnil(lua);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
    lua_pushboolean(lua, 0);
    lua_rawseti(lua, LUA_REGISTRYINDEX, table->table);
    table->count = ARGUMENT_TABLE_KEPT_MAX + 1;
}
