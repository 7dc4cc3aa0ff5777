/* Lua scopes: distinguishes a global variable from local variables and table fields of the same
 * name, by the visibility rules of Lua 5.1 (reference manual, section 2.6).
 *
 * Any bytes are accepted. The result is meaningful only if the source compiles.
 *
 * No state, any thread.
 */
#ifndef TARN_EXECUTE_LUA_SCOPES_H
#define TARN_EXECUTE_LUA_SCOPES_H

#include "base/span.h"

/* Whether the source reads the global variable by its name. Access through _G does not count. */
bool lua_scopes_reads_global(struct span source, const char *name);

#endif
