/* Sandbox: what a script sees of Lua.
 *
 * Lua 5.1 has no read-only tables. So a script never gets a table that others see, too, but a
 * stand-in: an empty table whose metatable reads from the real one and refuses changes.
 */
#ifndef TARN_INTERPRETER_SANDBOX_H
#define TARN_INTERPRETER_SANDBOX_H

#include "base/interpreter/interpreter.h"

/* Longest pattern of string.find() and its like: the library recurses once for each item. */
#define PATTERN_BYTES_MAX 10000

/* Opens Lua's libraries and ours, and pushes the table of all global variables. */
void sandbox_push_globals(lua_State *lua);

/* Replaces the table on the top of the stack by its stand-in. */
void sandbox_protect(lua_State *lua);

/* The same, and reading what is not there is an error. */
void sandbox_protect_strictly(lua_State *lua);

/* The same for a table of global variables, which gets itself as _G. */
void sandbox_protect_globals(lua_State *lua);

#endif
