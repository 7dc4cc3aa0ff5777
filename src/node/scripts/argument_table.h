/* KEYS and ARGV: tables among the globals of scripts.
 *
 * Making a table takes longer than filling one. So the next run with as many elements gets the same
 * table, unless a script has changed more than its elements. No script can keep a table for later
 * runs, since all that outlives a run is read-only.
 *
 * Inside of a run of the interpreter, but for argument_table_open().
 */
#ifndef TARN_SCRIPTS_ARGUMENT_TABLE_H
#define TARN_SCRIPTS_ARGUMENT_TABLE_H

#include "base/interpreter/interpreter.h"

/* A longer one is made anew for each run. */
#define ARGUMENT_TABLE_KEPT_MAX 4

struct argument_table {
    int name;  /* references to the name */
    int table; /* and to the table of the last run */
    uint32_t count;
};

void argument_table_open(struct argument_table *table, lua_State *lua, const char *name);

/* The global variable has these elements. */
void argument_table_set(struct argument_table *table, lua_State *lua, const struct span *items,
                        uint32_t count);

/* Pushes a new table with these elements. */
void argument_table_push(lua_State *lua, const struct span *items, uint32_t count);

/* Drops the table of the last run, so that its strings can be collected. Between runs. */
void argument_table_clear(struct argument_table *table, lua_State *lua);

#endif
